//! The resource usage of tasks, from the last report of each agent. The leader keeps it in memory while the agent's session is open.

use drover_api::agent::{CgroupUsage, NodeCondition, UsageReport, VolumeUsage};
use drover_api::drover::{FileSystem, Use};
use drover_core::leader::disks::Disks;
use drover_core::model::ids::{AgentId, TaskId, VolumeId};
use drover_core::model::json::json_bytes;
use drover_core::model::tasks::task::Task;
use drover_core::model::volumes::volume::Volume;
use drover_core::node::unit::is_volume_id;
use drover_core::state::ClusterState;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

/// The resource usage on all connected agents. Cheap to clone: the values are shared.
#[derive(Debug, Clone, Default)]
pub(crate) struct UsageOfNodes(BTreeMap<AgentId, Arc<NodeUsage>>);

/// The resource usage on one agent.
#[derive(Debug, Clone, Default)]
struct NodeUsage {
    /// The session of the report.
    session: u64,
    /// The sum over all tasks.
    all: CgroupUsage,
    condition: Option<NodeCondition>,
    tasks: BTreeMap<TaskId, CgroupUsage>,
    /// Also copies that are not recorded yet, because the agent reports only changes.
    volumes: BTreeMap<VolumeId, VolumeUsage>,
}

impl UsageOfNodes {
    /// The usage of a task. `None` if its agent has not reported it.
    pub(crate) fn of_task(&self, task: &Task) -> Option<Use> {
        self.0.get(&task.agent)?.tasks.get(&task.id)?.to_use()
    }

    /// The usage of all tasks on an agent.
    pub(crate) fn of_node(&self, agent: &AgentId) -> CgroupUsage {
        self.0.get(agent).map(|node| node.all).unwrap_or_default()
    }

    /// The usage of all tasks that agents have reported.
    pub(crate) fn of_all(&self) -> Option<Use> {
        sum(self.0.values().filter_map(|node| node.all.to_use()))
    }

    /// The total usage of some tasks, as far as their agents have reported it.
    pub(crate) fn of_tasks<'a>(&self, tasks: impl Iterator<Item = &'a Task>) -> Option<Use> {
        sum(tasks.filter_map(|task| self.of_task(task)))
    }

    /// The usage of a volume. `None` if its agent has not reported it.
    pub(crate) fn of_volume(&self, volume: &Volume) -> Option<VolumeUsage> {
        self.0.get(&volume.agent)?.volumes.get(&volume.id).copied()
    }

    /// The condition of a machine. `None` if its agent has not reported it.
    pub(crate) fn condition_of(&self, agent: &AgentId) -> Option<&NodeCondition> {
        self.0.get(agent)?.condition.as_ref()
    }

    /// What placement needs. A disk is full if at least `limit` percent of it are used.
    pub(crate) fn disks(&self, state: &ClusterState, limit: u64) -> Disks {
        let is_full = |condition: &NodeCondition| condition.file_systems.iter().any(|disk| percent_of(disk) >= limit);
        let full = self.0.iter().filter(|(_, node)| node.condition.as_ref().is_some_and(is_full)).map(|(id, _)| id.clone());
        let copies = state.copies.all().chain(state.standby_directories());
        let copies = copies.filter_map(|copy| Some((copy.id.clone(), self.of_volume(copy)?.used_bytes)));
        Disks { full: full.collect(), copies: copies.collect() }
    }
}

/// The used part of a disk's space or inodes, whichever is larger.
pub(crate) fn percent_of(disk: &FileSystem) -> u64 {
    percent(disk.used_bytes, disk.total_bytes).max(percent(disk.used_inodes, disk.total_inodes))
}

pub(crate) fn percent(used: u64, total: u64) -> u64 {
    used.saturating_mul(100).checked_div(total).unwrap_or(0).min(100)
}

fn sum(all: impl Iterator<Item = Use>) -> Option<Use> {
    all.fold(None, |sum: Option<Use>, usage| {
        let sum = sum.unwrap_or_default();
        let cpus = sum.cpus.into_iter().chain(usage.cpus).reduce(|a, b| a + b);
        let mem_bytes = sum.mem_bytes.into_iter().chain(usage.mem_bytes).reduce(u64::saturating_add);
        Some(Use { cpus, mem_bytes, mem_pressure: None })
    })
}

/// Maximum number of tasks, and of volumes, in a report. Further ones are ignored; no agent runs that many tasks.
pub(super) const TASKS_MAX: usize = 20_000;

/// A larger condition of a node is ignored.
const CONDITION_BYTES_MAX: u64 = 8 << 10;

/// The last report of each agent.
#[derive(Default)]
pub(crate) struct Reports(Mutex<UsageOfNodes>);

impl Reports {
    fn lock(&self) -> MutexGuard<'_, UsageOfNodes> {
        self.0.lock().expect("nothing panics while it holds the reports")
    }

    /// Stores a report. Only tasks that run on the agent are kept, so the memory of the leader is limited whatever the agent sends.
    pub(crate) fn record(&self, agent: &AgentId, session: u64, report: UsageReport, state: &ClusterState) {
        let is_own = |task: &TaskId| state.tasks.get(task).is_some_and(|task| task.agent == *agent);
        let UsageOfNodes(nodes) = &mut *self.lock();
        if !state.agents.contains_key(agent) || nodes.get(agent).is_some_and(|node| node.session > session) {
            return;
        }
        let node = Arc::make_mut(nodes.entry(agent.clone()).or_default());
        if node.session != session {
            *node = NodeUsage { session, ..NodeUsage::default() };
        }
        node.all = report.node.unwrap_or(node.all);
        if let Some(condition) = report.condition.filter(|condition| json_bytes(condition) <= CONDITION_BYTES_MAX) {
            node.condition = Some(condition);
        }
        node.tasks.retain(|task, _| is_own(task));
        node.tasks.extend(report.tasks.into_iter().filter(|(task, _)| is_own(task)));
        if let Some(volumes) = report.volumes {
            node.volumes = volumes.into_iter().filter(|(id, _)| is_volume_id(id)).take(TASKS_MAX).collect();
        }
    }

    /// The usage of a volume. `None` if its agent has not reported it.
    pub(crate) fn of_volume(&self, agent: &AgentId, volume: &VolumeId) -> Option<VolumeUsage> {
        self.lock().0.get(agent)?.volumes.get(volume).copied()
    }

    /// Removes the report of a session that was closed.
    pub(crate) fn remove(&self, agent: &AgentId, session: u64) {
        let UsageOfNodes(nodes) = &mut *self.lock();
        if nodes.get(agent).is_some_and(|node| node.session == session) {
            nodes.remove(agent);
        }
    }

    /// All current reports.
    pub(crate) fn now(&self) -> UsageOfNodes {
        self.lock().clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::cluster::agent::unreserved;
    use drover_core::model::tasks::resources::{Ports, Scalars};
    use drover_core::model::time::Timestamp;
    use drover_core::state::Command;
    use serde_json::json;

    fn state() -> ClusterState {
        let mut state = ClusterState::at_newest_version();
        for id in ["a1", "a2"] {
            let info = json!({
                "id": id, "host": id, "boot_id": id, "resources": unreserved(Scalars::default(), Ports::default()),
                "attributes": {}, "systemd": 257, "version": "0.1.0", "enforces": [],
            });
            let info = serde_json::from_value(info).unwrap();
            state.apply(&Command::AdmitAgent { info, at: Timestamp(1) }).result.unwrap();
        }
        for (id, agent) in [("web.1", "a1"), ("web.2", "a1"), ("web.3", "a2")] {
            let task = json!({
                "id": id, "agent": agent, "host": agent, "allocation": {"scalars": {}, "ports": []}, "state": "RUNNING",
                "reason": "normal", "message": "", "seq": 1, "staged_at": 1, "started_at": 1, "invocation": null, "kill": null,
                "unreachable_since": null, "exit": null,
                "spec": {
                    "owner": {"app": {"app": "/web", "version": 1}}, "program": {"shell": "true"}, "user": null, "env": {},
                    "resources": Scalars::default(), "kill_grace": 1, "run_time_max": null, "properties": {}, "lease": null,
                },
            });
            state.tasks.insert(TaskId::new(id), serde_json::from_value(task).unwrap());
        }
        state
    }

    fn report(tasks: &[(&str, u32)]) -> UsageReport {
        let usage = |cpu_milli| CgroupUsage { cpu_milli: Some(cpu_milli), ..CgroupUsage::default() };
        UsageReport {
            node: Some(usage(9)),
            tasks: tasks.iter().map(|(id, cpu)| (TaskId::new(*id), usage(*cpu))).collect(),
            ..UsageReport::default()
        }
    }

    fn tasks_in(reports: &Reports, agent: &str) -> Vec<(String, u32)> {
        let UsageOfNodes(nodes) = reports.now();
        let tasks = nodes.get(&AgentId::new(agent)).into_iter().flat_map(|node| &node.tasks);
        tasks.map(|(id, usage)| (id.to_string(), usage.cpu_milli.unwrap())).collect()
    }

    #[test]
    fn only_reports_of_open_sessions_about_own_tasks_are_kept() {
        let (mut state, reports) = (state(), Reports::default());
        let agent = AgentId::new("a1");
        reports.record(&agent, 1, report(&[("web.1", 1), ("web.2", 2), ("web.3", 3), ("moon", 4)]), &state);
        reports.record(&AgentId::new("nobody"), 1, report(&[("web.1", 1)]), &state);
        assert_eq!(tasks_in(&reports, "a1"), [("web.1".into(), 1), ("web.2".into(), 2)]);
        assert_eq!(reports.now().0.len(), 1);

        state.tasks.remove(&TaskId::new("web.1"));
        reports.record(&agent, 1, UsageReport::default(), &state);
        assert_eq!(tasks_in(&reports, "a1"), [("web.2".into(), 2)], "an agent sends only what has changed");
        assert_eq!(reports.now().of_node(&agent).cpu_milli, Some(9));
        reports.record(&AgentId::new("a2"), 1, report(&[]), &state);
        assert_eq!(reports.now().of_all(), Some(Use { cpus: Some(0.018), ..Use::default() }));

        reports.record(&agent, 2, report(&[]), &state);
        assert_eq!(tasks_in(&reports, "a1"), [], "the first report of a session is complete");
        reports.record(&agent, 1, report(&[("web.2", 5)]), &state);
        assert_eq!(tasks_in(&reports, "a1"), [], "an earlier session is ignored");
        reports.remove(&agent, 1);
        assert_eq!(reports.now().0.len(), 2);
        reports.remove(&agent, 2);
        assert_eq!(reports.now().0.len(), 1);
    }
}
