//! Resource usage of tasks: CPU, memory, I/O and pressure (the time they wait for each). Read from the cgroups of their
//! units, kept for a day and reported to the leader in short form.
//!
//! ```text
//!  control group ─▶ Counters ─▶ Point ─▶ History ─┬─▶ last minute, if changed ─▶ UsageReport
//!                                                 └─▶ NodeReply, on request
//! ```
//! Owned by the driver. Nothing is saved to disk.

mod ring;

use drover_api::agent::{CgroupUsage, NodeReply, TaskCounters, UsageReport};
use drover_api::drover::UsageSeries;
use drover_core::model::ids::TaskId;
use drover_core::model::time::{Millis, Now};
use drover_core::node::unit::{Ledger, ObservedUnit};
use drover_systemd::cgroup::{Counters, Tree, group_of_slice};
use itertools::Itertools;
use ring::{History, Ring};
use std::collections::BTreeMap;
use std::time::Duration;

/// Number of parts of an interval. The tasks are divided into as many batches, and one batch is read in each part.
const PARTS: u32 = 10;

/// Changes below a twentieth or below these amounts are not reported.
const SMALL_CPU_MILLI: u64 = 10;
const SMALL_MEM_BYTES: u64 = 1 << 20;
const SMALL_PRESSURE_PERMILLE: u64 = 10;

/// Number of values in a [`Point`]. They are in the order of the fields of [`UsageSeries`].
const SERIES: usize = 6;
type Point = ring::Point<SERIES>;

/// Measures what the tasks of this node use.
#[derive(Debug)]
pub(crate) struct UsageMeter {
    /// The cgroup tree, or why nothing is measured.
    tree: Result<Tree, &'static str>,
    /// Time between two readings of a cgroup.
    interval: Duration,
    /// Control group of the tasks' service manager, empty for PID 1.
    manager: String,
    /// The slice that contains all tasks.
    node: CgroupMeter,
    tasks: BTreeMap<TaskId, CgroupMeter>,
    /// Number of calls of [`UsageMeter::measure`].
    round: u64,
    /// How often the leader wants a report, and when the last one was sent.
    report_every: Option<Duration>,
    reported_at: Option<Duration>,
}

#[derive(Debug)]
struct CgroupMeter {
    /// Path, as in systemd's `ControlGroup`.
    path: String,
    /// Time of the next reading.
    next_read_at: Duration,
    /// The last reading.
    last_reading: Option<(Duration, Counters)>,
    /// Whether a process waited for a CPU or for memory between the last two readings.
    has_waited: bool,
    history: History<SERIES>,
    /// Values that were reported to the leader last.
    reported: CgroupUsage,
    /// The last round in which the unit existed.
    round: u64,
}

impl UsageMeter {
    /// Measures once per `interval`, or never if it is `None`. `manager` is the control group of the tasks' service
    /// manager, `slice` the slice that contains all tasks.
    pub(crate) fn new(tree: Option<Tree>, interval: Option<Millis>, manager: String, slice: &str) -> Self {
        let tree = match interval {
            None => Err("it is not to measure what tasks use ([agent.limits] usage_interval)"),
            Some(_) => tree.ok_or("its kernel has no control groups of version 2"),
        };
        let interval = interval.map_or(Duration::MAX, Millis::to_duration);
        let node = CgroupMeter::new(format!("{manager}{}", group_of_slice(slice)), interval);
        let (tasks, round) = (BTreeMap::new(), 0);
        Self { tree, interval, manager, node, tasks, round, report_every: None, reported_at: None }
    }

    /// Reads the cgroups that are due. Called about once a second.
    /// An instance with steps is measured as a whole.
    pub(crate) fn measure(&mut self, units: &BTreeMap<String, ObservedUnit>, ledger: &Ledger, now: Duration) {
        let Ok(tree) = &self.tree else { return };
        self.round += 1;
        self.node.measure(tree, self.interval, self.interval / PARTS, now);
        for unit in units.values().filter(|unit| unit.is_loaded && !unit.has_exited() && !unit.slice.is_empty()) {
            let Some(task) = &unit.task else { continue };
            let of_several = ledger.tasks.get(task).map(|known| &known.spec).filter(|spec| spec.is_one_of_several());
            let task = of_several.map_or(task, |spec| spec.assigned_task(task));
            if !self.tasks.contains_key(task) {
                let slice = format!("{}{}", self.manager, group_of_slice(&unit.slice));
                let path = if of_several.is_some() { slice } else { format!("{slice}/{}", unit.name) };
                self.tasks.insert(task.clone(), CgroupMeter::new(path, self.interval));
            }
            let part = self.tasks.len() as u32 % PARTS + 1;
            let meter = self.tasks.get_mut(task).expect("it was just put there");
            meter.round = self.round;
            meter.measure(tree, self.interval, self.interval * part / PARTS, now);
        }
        self.tasks.retain(|_, meter| meter.round == self.round);
    }

    /// Prepares a complete report for a leader that has just admitted this agent. It is due immediately.
    pub(crate) fn connected(&mut self, report_every: Option<Millis>) {
        (self.report_every, self.reported_at) = (report_every.map(Millis::to_duration), None);
        self.tasks.values_mut().chain([&mut self.node]).for_each(|meter| meter.reported = CgroupUsage::default());
    }

    /// Whether the leader wants a report now.
    pub(crate) fn is_report_due(&self, now: Duration) -> bool {
        self.report_every.is_some_and(|every| self.reported_at.is_none_or(|at| now >= at + every))
    }

    /// Returns the next report to the leader, if one is due, and records it as sent.
    pub(crate) fn take_report(&mut self, now: Duration) -> Option<UsageReport> {
        if !self.is_report_due(now) {
            return None;
        }
        self.reported_at = Some(now);
        let node = self.node.take_change(|usage| usage);
        // Lists of tasks show only the memory pressure of a task.
        let of_task = |usage| CgroupUsage { cpu_pressure: None, io_pressure: None, ..usage };
        let tasks = self.tasks.iter_mut().filter_map(|(id, meter)| Some((id.clone(), meter.take_change(of_task)?)));
        let report = UsageReport { node, tasks: tasks.collect_vec(), ..UsageReport::default() };
        (report != UsageReport::default()).then_some(report)
    }

    /// Returns the last reading of each task.
    pub(crate) fn counters(&self, now: Now) -> NodeReply {
        if let Err(reason) = self.tree {
            return NodeReply::Failed { reason: reason.to_owned() };
        }
        let tasks = self.tasks.iter().filter_map(|(task, meter)| {
            let (at, Counters { cpu_user_us, cpu_system_us, mem_bytes, .. }) = meter.last_reading?;
            Some(TaskCounters { task: task.clone(), at_ms: time_ms(at, now), cpu_user_us, cpu_system_us, mem_bytes })
        });
        NodeReply::Counters { tasks: tasks.collect_vec() }
    }

    /// Returns the usage history of a task, or of all tasks together.
    pub(crate) fn history(&self, task: Option<&TaskId>, range: Millis, now: Now) -> NodeReply {
        let failed = |reason: &str| NodeReply::Failed { reason: reason.to_owned() };
        if let Err(reason) = self.tree {
            return failed(reason);
        }
        let meter = task.map_or(Some(&self.node), |task| self.tasks.get(task));
        let Some(meter) = meter.filter(|meter| meter.last_reading.is_some()) else {
            return failed("it has no measurements of it");
        };
        let ring = meter.history.over(range.to_duration());
        NodeReply::Usage {
            from_ms: time_ms(ring.start(), now),
            step: Millis(ring.step().as_millis() as u64),
            series: series(ring),
        }
    }
}

impl CgroupMeter {
    fn new(path: String, interval: Duration) -> Self {
        Self {
            path,
            next_read_at: Duration::ZERO,
            last_reading: None,
            has_waited: false,
            history: History::new(interval),
            reported: CgroupUsage::default(),
            round: 0,
        }
    }

    /// Reads the cgroup if it is due: on the first call, then after `first`, and from then on once per `interval`.
    fn measure(&mut self, tree: &Tree, interval: Duration, first: Duration, now: Duration) {
        if now < self.next_read_at {
            return;
        }
        self.next_read_at = if self.last_reading.is_none() { now + first } else { (self.next_read_at + interval).max(now) };
        let before = self.last_reading.map(|(_, counters)| counters).unwrap_or_default();
        let counters = tree.counters(&self.path, &before, self.has_waited);
        if counters == Counters::default() {
            // The cgroup does not exist, or has no counters.
            self.last_reading = None;
            return;
        }
        self.has_waited = (counters.cpu_stall_us, counters.mem_stall_us) != (before.cpu_stall_us, before.mem_stall_us);
        let elapsed = self.last_reading.map_or(Duration::ZERO, |(at, _)| now.saturating_sub(at));
        self.history.add(now, &point(&before, &counters, elapsed));
        self.last_reading = Some((now, counters));
    }

    /// Returns the part of the last minute's usage that `select` returns, if it differs from the last report.
    fn take_change(&mut self, select: impl Fn(CgroupUsage) -> CgroupUsage) -> Option<CgroupUsage> {
        let usage = self.last_reading.map(|_| select(usage(&self.history.last_minute()))).unwrap_or_default();
        let has_changed = !is_similar(&self.reported, &usage);
        if has_changed {
            self.reported = usage;
        }
        has_changed.then_some(usage)
    }
}

/// Converts a past time of the monotonic clock to milliseconds since 1970.
fn time_ms(at: Duration, now: Now) -> i64 {
    now.time.0.saturating_sub(i64::try_from(now.monotonic.saturating_sub(at).as_millis()).unwrap_or(i64::MAX))
}

/// Converts the difference of two readings to rates.
fn point(before: &Counters, after: &Counters, elapsed: Duration) -> Point {
    // NaN stands for an unknown value.
    let seconds = elapsed.as_secs_f32();
    let rate = |before: Option<u64>, after: Option<u64>| match (before, after) {
        (Some(before), Some(after)) if after >= before && seconds > 0.0 => (after - before) as f32 / seconds,
        _ => f32::NAN,
    };
    // The counters are read shortly after the time that is recorded for them, so a constant wait may give slightly more than 1.
    let share = |before, after| match rate(before, after) / 1e6 {
        share if share > 1.0 => 1.0,
        share => share,
    };
    [
        rate(before.cpu_us, after.cpu_us) / 1e6,
        after.mem_bytes.map_or(f32::NAN, |bytes| bytes as f32),
        rate(before.io_bytes, after.io_bytes),
        share(before.cpu_stall_us, after.cpu_stall_us),
        share(before.mem_stall_us, after.mem_stall_us),
        share(before.io_stall_us, after.io_stall_us),
    ]
}

fn usage([cpus, mem_bytes, _io_bytes, cpu_pressure, mem_pressure, io_pressure]: &Point) -> CgroupUsage {
    let known = |value: &f32| Some(*value).filter(|value| !value.is_nan());
    let permille = |share: &f32| known(share).map(|share| (share * 1000.0).round() as u16);
    CgroupUsage {
        cpu_milli: known(cpus).map(|cpus| (cpus * 1000.0).round() as u32),
        mem_bytes: known(mem_bytes).map(|bytes| bytes as u64),
        cpu_pressure: permille(cpu_pressure),
        mem_pressure: permille(mem_pressure),
        io_pressure: permille(io_pressure),
    }
}

/// Whether the difference is too small to be reported.
fn is_similar(before: &CgroupUsage, now: &CgroupUsage) -> bool {
    let is_small = |before: Option<u64>, now: Option<u64>, small: u64| match (before, now) {
        (Some(before), Some(now)) => before.abs_diff(now) <= small.max(before / 20),
        (before, now) => before == now,
    };
    let pressures = |usage: &CgroupUsage| [usage.cpu_pressure, usage.mem_pressure, usage.io_pressure];
    is_small(before.cpu_milli.map(u64::from), now.cpu_milli.map(u64::from), SMALL_CPU_MILLI)
        && is_small(before.mem_bytes, now.mem_bytes, SMALL_MEM_BYTES)
        && pressures(before)
            .into_iter()
            .zip(pressures(now))
            .all(|(before, now)| is_small(before.map(u64::from), now.map(u64::from), SMALL_PRESSURE_PERMILLE))
}

fn series(ring: &Ring<SERIES>) -> UsageSeries {
    let values = |number: usize, scale: f32| {
        let values = ring.points().map(|point| Some((point[number] * scale).round() / scale).filter(|value| !value.is_nan()));
        Some(values.collect_vec()).filter(|values| values.iter().any(Option::is_some)).unwrap_or_default()
    };
    UsageSeries {
        cpus: values(0, 1e3),
        mem_bytes: values(1, 1.0),
        io_bytes: values(2, 1.0),
        cpu_pressure: values(3, 1e4),
        mem_pressure: values(4, 1e4),
        io_pressure: values(5, 1e4),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::time::Timestamp;
    use drover_core::node::unit::ActiveState;
    use std::path::{Path, PathBuf};

    const SECOND: Duration = Duration::from_secs(1);

    /// A node whose cgroup files are in a temporary directory.
    struct Kernel {
        mount: tempfile::TempDir,
        meter: UsageMeter,
        units: BTreeMap<String, ObservedUnit>,
        now: Duration,
    }

    impl Kernel {
        fn new() -> Self {
            let mount = tempfile::tempdir().unwrap();
            let tree = Tree::in_mount(mount.path(), Path::new(""));
            let meter = UsageMeter::new(Some(tree), Some(Millis::from_secs(10)), String::new(), "drover.slice");
            Self { mount, meter, units: BTreeMap::new(), now: 1000 * SECOND }
        }

        fn directory(&self, task: &str) -> PathBuf {
            self.mount.path().join(format!("drover.slice/drover-apps.slice/drover-{task}.service"))
        }

        /// Adds a task, or sets its total CPU time and its memory.
        fn has(&mut self, task: &str, cpu_us: u64, mem_bytes: u64) {
            let unit = format!("drover-{task}.service");
            let directory = self.directory(task);
            std::fs::create_dir_all(&directory).unwrap();
            std::fs::write(directory.join("cpu.stat"), format!("usage_usec {cpu_us}\nuser_usec {cpu_us}\n")).unwrap();
            std::fs::write(directory.join("memory.current"), mem_bytes.to_string()).unwrap();
            let (task, slice) = (Some(TaskId::new(task)), "drover-apps.slice".to_owned());
            let (is_loaded, active) = (true, ActiveState::Active);
            let seen = ObservedUnit { name: unit.clone(), is_loaded, active, task, slice, ..ObservedUnit::default() };
            self.units.insert(unit, seen);
        }

        fn pass(&mut self, seconds: u32) {
            for _ in 0..seconds {
                self.now += SECOND;
                self.meter.measure(&self.units, &Ledger::default(), self.now);
            }
        }

        fn report(&mut self) -> Vec<(String, Option<u32>, Option<u64>)> {
            let report = self.meter.take_report(self.now).unwrap_or_default();
            report.tasks.into_iter().map(|(id, usage)| (id.to_string(), usage.cpu_milli, usage.mem_bytes)).collect()
        }
    }

    #[test]
    fn only_changes_are_reported_to_the_leader() {
        let mut kernel = Kernel::new();
        kernel.has("a", 0, 100 << 20);
        kernel.has("b", 0, 100 << 20);
        kernel.pass(1);
        assert_eq!(kernel.report(), [], "no leader has requested reports");
        kernel.meter.connected(Some(Millis::from_secs(10)));
        let both = [("a".into(), None, Some(100 << 20)), ("b".into(), None, Some(100 << 20))];
        assert_eq!(kernel.report(), both, "a rate takes two readings");
        kernel.has("a", 5_000_000, 101 << 20);
        assert_eq!(kernel.report(), [], "the interval has not passed");
        kernel.pass(10);
        let [(task, Some(cpu_milli), Some(_))] = &kernel.report()[..2][..1] else { panic!() };
        assert!(task == "a" && *cpu_milli > 400, "{cpu_milli}");
        kernel.pass(10);
        assert!(kernel.report().iter().all(|(task, ..)| task == "a"), "b has not changed");
        kernel.meter.connected(Some(Millis::from_secs(10)));
        assert_eq!(kernel.report().len(), 2, "a new leader needs all values, and waits for no interval");
        kernel.units.clear();
        kernel.pass(10);
        assert_eq!(kernel.report(), []);
    }

    #[test]
    fn a_task_that_waits_without_using_a_cpu_has_pressure() {
        let mut kernel = Kernel::new();
        for second in 0..60_u64 {
            kernel.has("a", second.min(5), 1 << 20);
            let pressure = format!("some avg10=50.00 avg60=50.00 avg300=50.00 total={}\n", 500_000 * second);
            std::fs::write(kernel.directory("a").join("memory.pressure"), pressure).unwrap();
            kernel.pass(1);
        }
        kernel.meter.connected(Some(Millis::from_secs(10)));
        let report = kernel.meter.take_report(kernel.now).unwrap();
        assert_eq!(report.tasks[0].1.mem_pressure, Some(500), "it waited half of each interval");
    }

    #[test]
    fn the_history_can_be_queried() {
        let mut kernel = Kernel::new();
        for second in 0..60 {
            kernel.has("a", 250_000 * second, 1 << 20);
            kernel.pass(1);
        }
        let now = Now { time: Timestamp(5_000_000), monotonic: kernel.now };
        let NodeReply::Usage { from_ms, step, series } =
            kernel.meter.history(Some(&TaskId::new("a")), Millis::from_secs(300), now)
        else {
            panic!()
        };
        assert_eq!((from_ms, step), (5_000_000 - 60_000, Millis::from_secs(10)));
        let known: Vec<f32> = series.cpus.iter().flatten().copied().collect();
        assert!(known.len() >= 5 && known.iter().all(|cpus| (cpus - 0.25).abs() < 0.01), "{series:?}");
        assert_eq!(series.mem_bytes.last(), Some(&Some(1048576.0)));
        assert!(series.io_bytes.is_empty() && series.mem_pressure.is_empty(), "this kernel does not measure them");
        for task in [None, Some(TaskId::new("b"))] {
            assert!(matches!(kernel.meter.history(task.as_ref(), Millis(1), now), NodeReply::Failed { .. }), "{task:?}");
        }
    }

    #[test]
    fn counters_have_the_time_of_their_reading() {
        let mut kernel = Kernel::new();
        kernel.has("a", 7, 9);
        kernel.pass(1);
        let now = Now { time: Timestamp(5_000_000), monotonic: kernel.now + 3 * SECOND };
        let task = TaskId::new("a");
        let counters = TaskCounters { task, at_ms: 4_997_000, cpu_user_us: Some(7), cpu_system_us: None, mem_bytes: Some(9) };
        assert_eq!(kernel.meter.counters(now), NodeReply::Counters { tasks: vec![counters] });
    }

    #[test]
    fn rates_are_computed_between_two_readings() {
        let before = Counters { cpu_us: Some(1_000_000), io_bytes: Some(10), mem_stall_us: Some(0), ..Counters::default() };
        let after =
            Counters { cpu_us: Some(3_000_000), io_bytes: Some(4), mem_stall_us: Some(9_000_000), ..Counters::default() };
        let point = point(&before, &after, 4 * SECOND);
        assert_eq!((point[0], point[4]), (0.5, 1.0), "a share is at most 1");
        assert!(point[2].is_nan(), "a counter that was reset has no rate");
        assert!(point[1].is_nan() && point[3].is_nan() && point[5].is_nan());
    }
}
