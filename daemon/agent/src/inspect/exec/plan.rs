//! Decides whether a stream may be opened into a task, and plans its unit.

use crate::companion::{Companion, RunningTask};
use drover_api::exec::{NodeExec, Open};
use drover_core::model::tasks::container::Network;
use drover_core::model::tasks::sandbox::has_private_network;
use drover_core::model::tasks::task::Program;
use drover_core::node::unit::{LedgerTask, NodeFacts, ObservedUnit, Phase, PropertyValue, container_name};
use itertools::Itertools;
use std::net::IpAddr;

/// A unit has the task's limit of memory, but at least this, because it also runs droverd and a shell.
const MEMORY_MIN: u64 = 256 << 20;

/// Its limit if the task has none.
const MEMORY_DEFAULT: u64 = 1 << 30;

/// Bounds of its limit of processes and threads, which is otherwise the task's.
const TASKS_MIN: u64 = 64;
const TASKS_MAX: u64 = 4096;

/// Time in which `droverd exec` stops its command, in microseconds.
const STOP_TIMEOUT_US: u64 = 2_000_000;

/// Plans the unit that runs `droverd`. `node`: the address of this node.
///
/// # Errors
/// A sentence for the client.
pub(super) fn plan(
    order: &NodeExec,
    task: Option<&LedgerTask>,
    unit: Option<&ObservedUnit>,
    droverd: &str,
    node: IpAddr,
    facts: &NodeFacts,
) -> Result<Companion, String> {
    use PropertyValue as V;
    let id = &order.task;
    order.open.check()?;
    if let Some((executor, _)) = task.and_then(|task| task.spec.runs_in()) {
        return Err(format!("the task {id} has no unit of its own: use that of its executor, {executor}"));
    }
    let task = task.filter(|task| matches!(task.phase, Phase::Starting { .. } | Phase::Started { .. }));
    let unit = unit.filter(|unit| unit.is_loaded && !unit.has_exited() && !unit.slice.is_empty());
    let (task, unit) = task.zip(unit).ok_or_else(|| format!("the task {id} does not run"))?;
    let has_own_network = task.spec.options.network.is_some()
        || has_private_network(&task.spec.properties)
        || task.spec.image.as_ref().is_some_and(|image| image.options.network != Network::Host);
    if let Open::Forward { port } = &order.open
        && !has_own_network
        && !task.ports.contains(port)
    {
        let ports: Vec<String> = task.ports.iter().map(u16::to_string).collect_vec();
        let own = if ports.is_empty() { "it has none".to_owned() } else { ports.join(", ") };
        return Err(format!(
            "the task {id} is in the network of its node, where only its own ports can be forwarded ({own}), and not {port}"
        ));
    }
    // The command is not an argument, because every user of the node can read those of a unit.
    let address = task.spec.cluster_address().map(IpAddr::from).or((!has_own_network).then_some(node));
    let address = address.map(|address| format!("--address={address}"));
    let words: Vec<&str> = ["exec"].into_iter().chain(address.as_deref()).collect_vec();
    let program = Program::Argv([droverd].iter().chain(&words).map(|word| (*word).to_owned()).collect_vec());
    let container = container_name(id);
    let in_image = [&words[..], &["--", container.as_str(), unit.name.as_str()][..]].concat();
    let running = RunningTask { id, spec: &task.spec, slice: &unit.slice, devices: &unit.devices };
    let mut companion = Companion::new(running, program, &in_image, facts)?;
    let limit = |name: &str| match companion.properties.get(name) {
        Some(V::U64(limit)) if *limit != u64::MAX => Some(*limit),
        _ => None,
    };
    let (memory, tasks) = (limit("MemoryMax").unwrap_or(MEMORY_DEFAULT), limit("TasksMax").unwrap_or(TASKS_MAX));
    companion.properties.remove("MemoryHigh");
    companion.set(vec![
        ("Type", V::Text("simple".to_owned())),
        ("Description", V::Text(format!("drover {} in {id}", verb(&order.open)))),
        ("MemoryMax", V::U64(memory.max(MEMORY_MIN))),
        ("MemorySwapMax", V::U64(0)),
        ("TasksMax", V::U64(tasks.clamp(TASKS_MIN, TASKS_MAX))),
        // No memory is reserved for it, so on a full node the kernel must kill it before any task.
        ("OOMScoreAdjust", V::I32(1000)),
    ]);
    companion.stop_in_order(STOP_TIMEOUT_US);
    Ok(companion)
}

/// The command of the client.
pub(super) fn verb(open: &Open) -> &'static str {
    match open {
        Open::Command { .. } => "exec",
        Open::Forward { .. } => "forward",
        Open::CopyFrom { .. } | Open::CopyTo { .. } => "cp",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::prober;
    use drover_core::model::cluster::network::ClusterNetwork;
    use drover_core::model::tasks::health::Probe;
    use drover_core::node::unit::{ActiveState, UnitsPerSlice};
    use std::sync::Arc;

    fn planned(open: Open, change: impl FnOnce(&mut LedgerTask, &mut ObservedUnit)) -> Result<Companion, String> {
        let (id, mut task) = prober::ledger(1, &Probe::Command("true".into())).tasks.into_iter().next().unwrap();
        task.ports = vec![31000];
        let mut unit =
            ObservedUnit { is_loaded: true, active: ActiveState::Active, slice: "a.slice".into(), ..ObservedUnit::default() };
        change(&mut task, &mut unit);
        let order = NodeExec { task: id, open, by: "ada".into() };
        plan(&order, Some(&task), Some(&unit), "/bin/droverd", [10, 0, 0, 1].into(), &prober::facts())
    }

    fn command() -> Open {
        Open::Command { command: vec!["psql".into(), "s3cret".into()], terminal: None }
    }

    #[test]
    fn the_unit_has_the_sandbox_of_its_task_and_limits_of_its_own() {
        for (mem_bytes, expect) in [(0, MEMORY_DEFAULT), (32 << 20, MEMORY_MIN), (4 << 30, 4 << 30)] {
            let own = planned(command(), |task, _| Arc::make_mut(&mut task.spec).resources.mem_bytes = mem_bytes).unwrap();
            assert_eq!(own.properties["MemoryMax"], PropertyValue::U64(expect));
        }
        let own = planned(command(), |_, _| {}).unwrap().properties;
        assert!(!format!("{own:?}").contains("s3cret"));
        let id = drover_core::model::ids::TaskId::new("t");
        let of_task = drover_core::node::unit::plan(&id, &prober::spec(), &prober::facts(), &UnitsPerSlice::new()).unwrap();
        let is_of_sandbox =
            |name: &str| ["Protect", "Private", "Restrict", "Capa", "NoNew"].iter().any(|it| name.starts_with(it));
        let sandbox: Vec<_> = of_task.properties.iter().filter(|(name, _)| is_of_sandbox(name)).collect();
        assert!(sandbox.len() > 10 && sandbox.iter().all(|(name, value)| own.get(name) == Some(value)));
    }

    #[test]
    fn only_the_ports_of_the_task_are_forwarded() {
        for (port, has_own_network, is_allowed) in [(31000, false, true), (22, false, false), (22, true, true)] {
            let network = ClusterNetwork { address: Some([10, 208, 0, 3].into()), ..ClusterNetwork::default() };
            let result = planned(Open::Forward { port }, |task, _| {
                Arc::make_mut(&mut task.spec).options.network = has_own_network.then_some(network);
            });
            assert_eq!(result.is_ok(), is_allowed, "{port}: {result:?}");
        }
    }

    #[test]
    fn a_task_that_does_not_run_gets_no_unit() {
        assert!(planned(command(), |task, _| task.phase = Phase::NotStarted).unwrap_err().ends_with("does not run"));
        assert!(planned(command(), |_, unit| unit.active = ActiveState::Failed).unwrap_err().ends_with("does not run"));
    }
}
