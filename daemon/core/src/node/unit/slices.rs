//! The settings of the slices above the units of tasks. The agent keeps them up to date.
//!
//! A weight only counts among siblings, and the kernel only protects the memory that each control group on the way protects. So each slice
//! has the sums of the tasks below it. The slice of all tasks has limits instead, which keep the rest of the node working.

use super::facts::NodeMemory;
use super::ledger::Ledger;
use super::limits::{MILLI_CPUS_PER_WEIGHT, WEIGHT_MAX};
use super::name::unit_name;
use super::observed::ObservedUnit;
use crate::model::tasks::task::TaskSpec;
use std::collections::BTreeMap;

const MIB: u64 = 1 << 20;

/// systemd's `IOWeight=` of a unit without one.
const IO_WEIGHT_DEFAULT: u64 = 100;

/// For the units that work for tasks and have no reservation: pulls, checks, copies of volumes and shells.
const UNRESERVED_BYTES: u64 = 256 * MIB;

/// This much and a thirty-second of the machine's memory stay free, for the kernel and for the page cache of the node's programs.
const KEPT_FREE_BYTES: u64 = 128 * MIB;

/// The limit of all tasks changes in steps of this size, so that it rarely changes.
const STEP_BYTES: u64 = 32 * MIB;

/// Numeric properties of a slice, by their names.
pub type SliceSettings = [(&'static str, u64); 3];

/// The properties in [`SliceSums::settings`].
pub const SUMMED_PROPERTIES: [&str; 3] = ["CPUWeight", "IOWeight", "MemoryLow"];

/// What running tasks have reserved.
#[derive(Debug, Clone, Copy, Default)]
struct Sums {
    cpus_milli: u64,
    io_weight: u64,
    mem_bytes: u64,
}

impl Sums {
    fn of(spec: &TaskSpec) -> Self {
        let own = spec.properties.get("IOWeight").and_then(|weight| weight.trim().parse().ok());
        // A task in an executor adds resources to that unit, but no weight for IO.
        let io_weight = if spec.runs_in().is_some() { 0 } else { own.unwrap_or(IO_WEIGHT_DEFAULT) };
        Self { cpus_milli: spec.resources.cpus_milli, io_weight, mem_bytes: spec.resources.mem_bytes }
    }

    fn merge(&mut self, other: Self, with: fn(u64, u64) -> u64) {
        self.cpus_milli = with(self.cpus_milli, other.cpus_milli);
        self.io_weight = with(self.io_weight, other.io_weight);
        self.mem_bytes = with(self.mem_bytes, other.mem_bytes);
    }
}

/// The reservations of a node's running tasks, by slice.
#[derive(Debug)]
pub struct SliceSums<'a> {
    /// The slices below that of all tasks, without the suffix `.slice`.
    slices: BTreeMap<&'a str, Sums>,
    all: Sums,
}

impl<'a> SliceSums<'a> {
    /// Adds up the tasks whose units are starting or running below `task_slice`.
    pub fn new(ledger: &Ledger, units: &'a BTreeMap<String, ObservedUnit>, task_slice: &str) -> Self {
        let below = format!("{}-", stem(task_slice));
        let mut sums = Self { slices: BTreeMap::new(), all: Sums::default() };
        for (id, task) in ledger.tasks.iter().filter(|(_, task)| !task.is_terminal() && !task.spec.is_step_of_drover()) {
            let name = unit_name(task.spec.runs_in().map_or(id, |(executor, _)| executor));
            let Some(unit) = units.get(&name).filter(|unit| unit.is_loaded && !unit.has_exited()) else { continue };
            let own = Sums::of(&task.spec);
            sums.all.merge(own, u64::saturating_add);
            let upwards = std::iter::successors(Some(stem(&unit.slice)), |slice| parent(slice));
            for slice in upwards.take_while(|slice| slice.starts_with(&below)) {
                sums.slices.entry(slice).or_default().merge(own, u64::saturating_add);
            }
        }
        sums
    }

    /// The memory that all of them have reserved.
    pub fn reserved_bytes(&self) -> u64 {
        self.all.mem_bytes
    }

    /// The settings of each slice below that of all tasks.
    pub fn settings(&self) -> BTreeMap<String, SliceSettings> {
        let mut largest_child: BTreeMap<Option<&str>, Sums> = BTreeMap::new();
        for (slice, sums) in &self.slices {
            largest_child.entry(parent(slice)).or_default().merge(*sums, u64::max);
        }
        let settings_of = |(slice, sums): (&&str, &Sums)| {
            let largest = largest_child[&parent(slice)];
            let cpu = weight(sums.cpus_milli / MILLI_CPUS_PER_WEIGHT, largest.cpus_milli / MILLI_CPUS_PER_WEIGHT);
            let io = weight(sums.io_weight, largest.io_weight);
            let [cpu_weight, io_weight, memory_low] = SUMMED_PROPERTIES;
            (format!("{slice}.slice"), [(cpu_weight, cpu), (io_weight, io), (memory_low, sums.mem_bytes)])
        };
        self.slices.iter().map(settings_of).collect()
    }
}

/// What a node's memory is used for, in bytes, without what the kernel can reclaim.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MemoryUse {
    /// By all tasks.
    pub tasks: u64,
    /// The part of that in shared memory and tmpfs. Files in `/dev/shm` still count when their task has exited.
    pub shared: u64,
    /// By all other programs.
    pub others: u64,
    /// The present limit of all tasks.
    pub limit: Option<u64>,
}

/// The settings of the slice of all tasks. `processes_max`: the kernel's limit for the whole node.
///
/// Its weights stay at systemd's default, so under load the node's services together get as much as all tasks.
pub fn task_slice_settings(memory: NodeMemory, used: MemoryUse, reserved_bytes: u64, processes_max: u64) -> SliceSettings {
    [
        ("MemoryMax", memory_limit(memory, used, reserved_bytes)),
        ("TasksMax", processes_max / 4 * 3),
        // Release 0.1.0 has set it. The kernel would drop the programs of the daemons before the page cache of tasks.
        ("MemoryLow", 0),
    ]
}

/// With this limit, the kernel kills a task when memory runs out. Without one, it first drops the pages of all programs on the node, again
/// and again, and nothing responds for minutes.
fn memory_limit(memory: NodeMemory, used: MemoryUse, reserved_bytes: u64) -> u64 {
    let usable = memory.total_bytes.saturating_sub(KEPT_FREE_BYTES + memory.total_bytes / 32);
    let offered = memory.offered_bytes.max(reserved_bytes.saturating_add(used.shared));
    let left = usable.saturating_sub(used.others).min(offered.saturating_add(UNRESERVED_BYTES));
    // A program of the node that keeps growing must not take the reservations away.
    let wanted = left.max(reserved_bytes.saturating_add(STEP_BYTES).min(usable));
    // A limit below the present use would kill a task.
    let lowest_safe = (used.tasks + used.tasks / 8 + 2 * STEP_BYTES).min(used.limit.unwrap_or(u64::MAX));
    let limit = wanted.max(lowest_safe);
    used.limit.filter(|present| present.abs_diff(limit) < STEP_BYTES).unwrap_or(limit / MIB * MIB)
}

/// Why the running tasks cannot all get the memory that is reserved for them; `None` if they can.
/// `shared_by_running`: their part of [`MemoryUse::shared`], which is costly to read.
pub fn memory_shortage(
    memory: NodeMemory,
    used: MemoryUse,
    reserved_bytes: u64,
    shared_by_running: impl FnOnce() -> u64,
) -> Option<String> {
    let limit = used.limit?;
    let room = limit.min(memory.total_bytes.saturating_sub(used.others));
    if room.saturating_sub(used.shared) >= reserved_bytes {
        return None;
    }
    let abandoned = used.shared.saturating_sub(shared_by_running());
    let [reserved, left, limit, others, abandoned] =
        [reserved_bytes, room.saturating_sub(abandoned), limit, used.others, abandoned].map(|bytes| bytes / MIB);
    (left < reserved).then(|| {
        format!(
            "tasks have reserved {reserved} MiB, but only {left} MiB are left for them: their slice is limited to {limit} MiB, \
             other programs use {others} MiB, and earlier tasks have left {abandoned} MiB in /dev/shm or another tmpfs"
        )
    })
}

/// A sum as a weight. All siblings are halved until the largest fits the kernel's range.
fn weight(sum: u64, largest: u64) -> u64 {
    (sum / largest.div_ceil(WEIGHT_MAX).next_power_of_two()).max(1)
}

fn stem(slice: &str) -> &str {
    slice.strip_suffix(".slice").unwrap_or(slice)
}

fn parent(stem: &str) -> Option<&str> {
    stem.rsplit_once('-').map(|(parent, _)| parent)
}

#[cfg(test)]
mod tests {
    use super::super::{ActiveState, Record};
    use super::*;
    use crate::model::cluster::assignment::TaskAssignment;
    use crate::model::ids::{AppId, TaskId};
    use crate::model::tasks::task::{Program, Workload};
    use crate::model::time::Timestamp;

    /// Each task has a slice below `x-d.slice` or no unit, milli-CPUs, perhaps an `IOWeight`, and 1 byte of memory.
    #[track_caller]
    fn check(tasks: &[(&str, u64, Option<&str>)], expect: &[&str]) {
        let (mut assigned, mut units) = (Vec::new(), BTreeMap::new());
        for (number, (slice, cpus_milli, io_weight)) in tasks.iter().enumerate() {
            let id = TaskId::new(format!("t{number}"));
            let workload = Workload::App { app: AppId::parse("/web").unwrap(), version: Timestamp(1) };
            let mut spec = TaskSpec::new(workload, Program::Shell("true".into()));
            (spec.resources.cpus_milli, spec.resources.mem_bytes) = (*cpus_milli, 1);
            spec.properties.extend(io_weight.map(|weight| ("IOWeight".to_owned(), weight.to_owned())));
            let (is_loaded, slice) = (!slice.is_empty(), format!("x-d-{slice}.slice"));
            units.insert(unit_name(&id), ObservedUnit { is_loaded, active: ActiveState::Active, slice, ..Default::default() });
            assigned.push(TaskAssignment { id, spec: spec.into(), kill: None, committed_seq: 0, backoff: None, ports: vec![] });
        }
        let mut ledger = Ledger::default();
        ledger.apply(&Record::Assigned { generation: 1, full: true, tasks: assigned, removed: vec![], volumes: None });
        let settings = SliceSums::new(&ledger, &units, "x-d.slice").settings();
        let line = |(slice, values): (&String, &SliceSettings)| format!("{} {:?}", &stem(slice)[4..], values.map(|(_, n)| n));
        assert_eq!(settings.iter().map(line).collect::<Vec<_>>(), expect);
    }

    #[test]
    fn each_slice_has_the_sums_of_the_running_tasks_below_it() {
        check(
            &[("apps-web", 100, None), ("apps-web-_1", 800, Some("30")), ("jobs-etl", 0, None), ("", 500, None)],
            &[
                "apps-web-_1 [80, 30, 1]",
                "apps-web [90, 130, 2]",
                "apps [90, 130, 2]",
                "jobs-etl [1, 100, 1]",
                "jobs [1, 100, 1]",
            ],
        );
    }

    #[test]
    fn siblings_keep_their_ratio_above_the_largest_weight() {
        check(
            &[("apps-a", 80_000, Some("10000")), ("apps-b", 80_000, Some("10000")), ("jobs-c", 20_000, None)],
            &[
                "apps-a [8000, 10000, 1]",
                "apps-b [8000, 10000, 1]",
                "apps [8000, 10000, 2]",
                "jobs-c [2000, 100, 1]",
                "jobs [1000, 50, 1]",
            ],
        );
    }

    #[test]
    fn the_limit_leaves_the_node_what_it_uses_and_kills_nothing() {
        // Of 4096 MiB, 3840 are usable.
        for (case, offered, reserved, tasks, others, limit, expect) in [
            ("the default offer", 3686, 0, 0, 100, None, 3740),
            ("a large master", 3686, 500, 400, 1500, Some(3740), 2340),
            ("it has shrunk again", 3686, 500, 400, 100, Some(2340), 3740),
            ("a small change", 3686, 500, 400, 120, Some(3740), 3740),
            ("a small offer", 1000, 1000, 900, 100, None, 1256),
            ("an offer above the machine's memory", 16_000, 9000, 400, 100, None, 3840),
            ("reservations come first", 3686, 3000, 400, 1500, Some(3740), 3032),
            ("tasks use more at an upgrade", 1000, 100, 2000, 100, None, 2314),
            ("they do not raise it by growing", 1000, 100, 2300, 100, Some(2314), 2314),
            ("it follows them down", 1000, 100, 1600, 100, Some(2314), 1864),
        ] {
            let memory = NodeMemory { offered_bytes: offered * MIB, total_bytes: 4096 * MIB };
            let used =
                MemoryUse { tasks: tasks * MIB, shared: 0, others: others * MIB, limit: limit.map(|limit: u64| limit * MIB) };
            assert_eq!(memory_limit(memory, used, reserved * MIB) / MIB, expect, "{case}");
        }
    }

    #[test]
    fn files_of_earlier_tasks_take_no_reservation_while_the_node_has_memory() {
        let memory = NodeMemory { offered_bytes: 1000 * MIB, total_bytes: 4096 * MIB };
        for (shared, expect) in [(100, 1256), (700, 1856), (3000, 3740)] {
            let used = MemoryUse { tasks: shared * MIB, shared: shared * MIB, others: 100 * MIB, limit: Some(1256 * MIB) };
            assert_eq!(memory_limit(memory, used, 900 * MIB) / MIB, expect);
        }
    }

    #[test]
    fn a_shortage_is_what_keeps_running_tasks_from_their_reservations() {
        let memory = NodeMemory { offered_bytes: 3686 * MIB, total_bytes: 4096 * MIB };
        for (case, limit, others, shared, by_running, left) in [
            ("enough", 3740, 100, 0, 0, None),
            ("the buffers of a database", 3740, 100, 2000, 2000, None),
            ("files of earlier tasks", 3740, 100, 2000, 500, Some("2240")),
            ("an operator's limit", 1024, 100, 0, 0, Some("1024")),
            ("other programs", 3032, 1500, 0, 0, Some("2596")),
        ] {
            let used = MemoryUse { tasks: shared * MIB, shared: shared * MIB, others: others * MIB, limit: Some(limit * MIB) };
            let found = memory_shortage(memory, used, 3000 * MIB, || by_running * MIB);
            assert_eq!(found.as_deref().and_then(|text| text.split_once("only ")?.1.split(' ').next()), left, "{case}");
        }
    }
}
