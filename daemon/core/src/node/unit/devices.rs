//! Which of its node's devices a task gets, and how its unit reaches them.
//!
//! A unit has the paths of its devices in a journal field. So systemd knows which are taken, whatever happens to the agent and its ledger,
//! and a device is free when the last process of that unit has exited.
//!
//! A task gets a copy of each device node that everybody may open, in a `/dev` of its own. The node's own often belong to a group, and
//! neither a dynamic user nor a user namespace has that.

use super::facts::NodeFacts;
use super::ledger::{LedgerTask, Phase};
use super::name::unit_name;
use super::observed::ObservedUnit;
use crate::model::cluster::permissions::is_within;
use crate::model::ids::TaskId;
use crate::model::tasks::device::{self, GPUS, NodeDevice};
use crate::model::tasks::sandbox::{self, Manager, PropertyValue};
use crate::model::tasks::task::TaskSpec;
use itertools::Itertools;
use std::collections::BTreeMap;

/// Journal field with the paths of a task's devices, separated by commas.
pub const FIELD_DEVICES: &str = "DROVER_DEVICES";

/// The directory with the copies of device nodes for tasks without an image, each under its whole path. Only root can enter it. It is in
/// `/dev`, because devices cannot be opened in `/run`.
pub const DEVICE_COPIES: &str = "/dev/.drover";

/// The devices that a task gets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeviceGrant {
    /// Their paths, as the node's configuration has them.
    pub paths: Vec<String>,
    /// The variables that name them.
    pub variables: Vec<(String, String)>,
}

/// Why a task does not get its devices.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum NoGrant {
    /// Another task still has one. With the message.
    Taken(String),
    /// The node's configuration has changed since the task was placed. With the message.
    Missing(String),
}

/// The unit that has each path of a device.
pub(super) type Holders = BTreeMap<String, String>;

/// The properties that let a unit without an image open these device nodes, once their copies exist.
pub fn device_properties(nodes: &[String]) -> [(String, PropertyValue); 2] {
    let binds = nodes.iter().map(|node| (format!("{DEVICE_COPIES}{node}"), node.clone(), false)).collect();
    let allowed = nodes.iter().map(|node| (node.clone(), "rw".to_owned())).collect();
    [("BindPaths".to_owned(), PropertyValue::Binds(binds)), ("DeviceAllow".to_owned(), PropertyValue::Pairs(allowed))]
}

/// Whether a task wants a device.
pub(super) fn wants_devices(spec: &TaskSpec) -> bool {
    device::wanted(&spec.options.devices, &spec.resources).next().is_some()
}

/// The paths that units have, or may have. `tasks`: the other tasks of the node, without those whose unit is known not to exist.
pub(super) fn holders<'a>(
    tasks: impl Iterator<Item = (&'a TaskId, &'a LedgerTask)>,
    units: &BTreeMap<String, ObservedUnit>,
    facts: &NodeFacts,
) -> Holders {
    let mut holders = Holders::new();
    let is_started = |task: &LedgerTask| matches!(task.phase, Phase::Starting { .. } | Phase::Started { .. });
    for (id, task) in tasks.filter(|(_, task)| is_started(task) && task.spec.runs_in().is_none() && wants_devices(&task.spec)) {
        let name = unit_name(id);
        // Also a unit that is not loaded: it may be about to be created.
        let paths: Vec<&String> = match units.get(&name) {
            Some(unit) => unit.devices.iter().collect_vec(),
            None => {
                let wanted = device::wanted(&task.spec.options.devices, &task.spec.resources);
                wanted.filter_map(|(device, _)| facts.devices.get(device)).flat_map(NodeDevice::paths).collect_vec()
            }
        };
        holders.extend(paths.into_iter().map(|path| (path.clone(), name.clone())));
    }
    for unit in units.values().filter(|unit| unit.is_loaded && !unit.has_exited()) {
        holders.extend(unit.devices.iter().map(|path| (path.clone(), unit.name.clone())));
    }
    holders
}

/// Chooses the devices of a task. A resource for which the node has no device is only counted.
pub(super) fn grant(spec: &TaskSpec, facts: &NodeFacts, holders: &Holders) -> Result<DeviceGrant, NoGrant> {
    let mut grant = DeviceGrant::default();
    for (name, count) in device::wanted(&spec.options.devices, &spec.resources) {
        let missing =
            || NoGrant::Missing(format!("devices: this node has fewer than {count} of {name} ([agent.devices.{name}])"));
        let NodeDevice { shared, exclusive } = match facts.devices.get(name) {
            Some(device) => device,
            None if spec.options.devices.contains_key(name) => return Err(missing()),
            None => continue,
        };
        let count = if exclusive.is_empty() { 0 } else { usize::try_from(count).unwrap_or(usize::MAX) };
        let holder = |paths: &Vec<String>| paths.iter().find_map(|path| holders.get(path));
        let mut chosen = exclusive.iter().enumerate().filter(|(_, paths)| holder(paths).is_none()).collect_vec();
        // One that is broken or missing must not keep tasks from the others.
        chosen.sort_by_key(|(_, paths)| facts.failed_devices.iter().rposition(|failed| paths.contains(failed)));
        chosen.truncate(count);
        chosen.sort_by_key(|(number, _)| *number);
        if chosen.len() < count {
            return Err(match exclusive.iter().filter_map(holder).map(String::as_str).collect_vec() {
                _ if count > exclusive.len() => missing(),
                units => NoGrant::Taken(format!("waiting for the device {name}, which is still used by {}", units.join(", "))),
            });
        }
        let paths: Vec<String> = chosen.iter().flat_map(|(_, paths)| *paths).chain(shared).cloned().collect_vec();
        grant.variables.push((format!("DROVER_DEVICE_{}", name.to_ascii_uppercase().replace('-', "_")), paths.join(",")));
        if name == GPUS {
            // CUDA numbers the GPUs that a process can open, so the node's numbers are only right for one that can open all.
            let opens_all =
                facts.manager == Manager::User || spec.image.as_ref().is_some_and(|image| image.options.is_privileged);
            let numbers = chosen.iter().enumerate().map(|(own, (of_node, _))| if opens_all { *of_node } else { own });
            let numbers: Vec<String> = numbers.map(|number| number.to_string()).collect();
            grant.variables.push(("CUDA_VISIBLE_DEVICES".to_owned(), numbers.join(",")));
        }
        grant.paths.extend(paths);
    }
    grant.paths.sort();
    grant.paths.dedup();
    Ok(grant)
}

/// Records the devices in the unit. If the task has the node's `/dev`, hides those that it has not got.
pub(super) fn add(properties: &mut BTreeMap<String, PropertyValue>, grant: &DeviceGrant, facts: &NodeFacts) {
    if let (false, Some(PropertyValue::ByteTexts(fields))) = (grant.paths.is_empty(), properties.get_mut("LogExtraFields")) {
        fields.push(format!("{FIELD_DEVICES}={}", grant.paths.join(",")).into_bytes());
    }
    if facts.manager == Manager::System && properties.get("PrivateDevices") == Some(&PropertyValue::Bool(false)) {
        let is_got = |path: &String| grant.paths.iter().any(|own| is_within(own, path) || is_within(path, own));
        let others = facts.devices.values().flat_map(NodeDevice::paths).filter(|path| !is_got(path));
        let others: Vec<String> = others.map(|path| format!("-{path}")).collect_vec();
        sandbox::append(properties, "InaccessiblePaths", others);
    }
}

#[cfg(test)]
mod tests {
    use super::super::{ActiveState, Ledger, Record, UnitsPerSlice, plan_with_devices};
    use super::*;
    use crate::model::cluster::assignment::TaskAssignment;
    use crate::model::ids::AppId;
    use crate::model::tasks::task::{Program, Workload};
    use crate::model::time::Timestamp;

    fn facts() -> NodeFacts {
        let exclusive = ["/dev/g0", "/dev/g1", "/dev/g2"].map(|path| vec![path.to_owned()]).into();
        let gpus = NodeDevice { shared: vec!["/dev/ctl".into()], exclusive };
        let fuse = NodeDevice { shared: vec!["/dev/fuse".into()], exclusive: Vec::new() };
        NodeFacts { devices: [("gpus".into(), gpus), ("my-fuse".into(), fuse)].into(), ..NodeFacts::example() }
    }

    fn spec(gpus: u64, named: &[&str]) -> TaskSpec {
        let workload = Workload::App { app: AppId::parse("/ml").unwrap(), version: Timestamp(1) };
        let mut spec = TaskSpec::new(workload, Program::Shell("true".into()));
        spec.resources.gpus = gpus;
        spec.options.devices = named.iter().map(|name| ((*name).to_owned(), 1)).collect();
        spec
    }

    fn check(spec: &TaskSpec, facts: &NodeFacts, taken: &[&str], expect: &str) {
        let holders = taken.iter().map(|path| ((*path).to_owned(), "old".to_owned())).collect();
        let found = match grant(spec, facts, &holders) {
            Ok(grant) => grant.variables.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(" "),
            Err(NoGrant::Taken(why) | NoGrant::Missing(why)) => why,
        };
        assert_eq!(found, expect);
    }

    #[test]
    fn a_task_gets_free_devices_and_learns_which() {
        let (node, of_user) = (facts(), NodeFacts { manager: Manager::User, ..facts() });
        check(&spec(0, &[]), &node, &[], "");
        check(&spec(0, &["my-fuse"]), &node, &["/dev/fuse"], "DROVER_DEVICE_MY_FUSE=/dev/fuse");
        let taken = ["/dev/g0", "/dev/ctl"];
        check(&spec(2, &[]), &node, &taken, "DROVER_DEVICE_GPUS=/dev/g1,/dev/g2,/dev/ctl CUDA_VISIBLE_DEVICES=0,1");
        check(&spec(1, &[]), &of_user, &taken, "DROVER_DEVICE_GPUS=/dev/g1,/dev/ctl CUDA_VISIBLE_DEVICES=1");
        check(&spec(3, &[]), &node, &taken, "waiting for the device gpus, which is still used by old");
        check(&spec(4, &[]), &node, &taken, "devices: this node has fewer than 4 of gpus ([agent.devices.gpus])");
        check(&spec(0, &["kvm"]), &node, &[], "devices: this node has fewer than 1 of kvm ([agent.devices.kvm])");
        check(&spec(2, &[]), &NodeFacts::example(), &[], "");
        let of_framework = TaskSpec { resources: device::as_resources([("my-fuse", 1), ("other", 1)]), ..spec(0, &[]) };
        check(&of_framework, &node, &[], "DROVER_DEVICE_MY_FUSE=/dev/fuse");
    }

    #[test]
    fn a_device_is_taken_while_a_process_may_have_it() {
        let id = TaskId::new("ml.1");
        let unit =
            |is_loaded, active| ObservedUnit { is_loaded, active, devices: vec!["/dev/g1".into()], ..Default::default() };
        for (is_in_ledger, unit, expect) in [
            (true, Some(unit(true, ActiveState::Active)), "/dev/g1"),
            (true, Some(unit(false, ActiveState::Inactive)), "/dev/g1"),
            (true, None, "/dev/ctl /dev/g0 /dev/g1 /dev/g2"),
            (false, Some(unit(true, ActiveState::Deactivating)), "/dev/g1"),
            (false, Some(unit(true, ActiveState::Failed)), ""),
        ] {
            let mut ledger = Ledger::default();
            if is_in_ledger {
                let task = TaskAssignment {
                    id: id.clone(),
                    spec: spec(1, &[]).into(),
                    kill: None,
                    committed_seq: 0,
                    backoff: None,
                    ports: vec![],
                };
                ledger.apply(&Record::Assigned {
                    generation: 1,
                    full: true,
                    tasks: vec![task],
                    removed: vec![],
                    volumes: None,
                });
                ledger.apply(&Record::Starting { task: id.clone(), manager_run: String::new() });
            }
            let units = unit.into_iter().map(|unit| (unit_name(&id), unit)).collect();
            let taken: Vec<String> = holders(ledger.tasks.iter(), &units, &facts()).into_keys().collect();
            assert_eq!(taken.join(" "), expect, "{is_in_ledger} {units:?}");
        }
    }

    #[test]
    fn a_task_with_the_devices_of_the_node_cannot_reach_those_that_it_has_not_got() {
        let mut spec = spec(1, &[]);
        spec.properties.insert("PrivateDevices".into(), "no".into());
        let grant = grant(&spec, &facts(), &Holders::new()).unwrap();
        let unit = plan_with_devices(&TaskId::new("ml.1"), &spec, &facts(), &UnitsPerSlice::new(), &grant).unwrap();
        let properties: BTreeMap<_, _> = unit.properties.into_iter().collect();
        let PropertyValue::Texts(hidden) = &properties["InaccessiblePaths"] else { panic!() };
        assert_eq!(
            hidden.iter().filter(|path| path.starts_with("-/dev")).collect::<Vec<_>>(),
            ["-/dev/g1", "-/dev/g2", "-/dev/fuse"]
        );
        let PropertyValue::ByteTexts(fields) = &properties["LogExtraFields"] else { panic!() };
        assert!(fields.contains(&b"DROVER_DEVICES=/dev/ctl,/dev/g0".to_vec()));
    }
}
