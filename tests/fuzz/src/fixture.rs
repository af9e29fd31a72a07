//! The small cluster that processes the inputs: one agent, two apps with their tasks, a scheduled job and a dependent job.

use drover_core::leader::Scheduler;
use drover_core::model::cluster::agent::{AgentInfo, TASKS_MAX, unreserved};
use drover_core::model::ids::AgentId;
use drover_core::model::tasks::resources::{Ports, Scalars};
use drover_core::model::time::{Millis, Now, Timestamp};
use drover_core::node::unit::NodeFacts;
use drover_core::state::{ClusterState, Command};
use drover_master::inputs::{FuzzRequest, respond};
use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::Duration;

/// 2024-05-01T12:00:00Z.
pub(crate) const NOW: Timestamp = Timestamp(1_714_564_800_000);

/// Returns the id of the agent.
pub(crate) fn agent() -> AgentId {
    AgentId::new("agent-1")
}

/// Returns the time `millis` after the start.
pub(crate) fn after(millis: u64) -> Now {
    Now { time: NOW + Millis(millis), monotonic: Duration::from_secs(3600) + Duration::from_millis(millis) }
}

/// Returns the agent's description of itself.
pub(crate) fn info() -> AgentInfo {
    let total = Scalars { cpus_milli: 64_000, mem_bytes: 64 << 30, disk_bytes: 64 << 30, ..Scalars::default() };
    AgentInfo {
        resources: unreserved(total, Ports::from_ranges([(31000, 32000)])),
        attributes: BTreeMap::from([("zone".into(), "z1".into())]),
        systemd: 257,
        version: "0.1.0".into(),
        tasks_max: TASKS_MAX,
        runs_checks: true,
        runs_framework_tasks: true,
        supports_volumes: true,
        runs_executors: true,
        runs_executor_groups: true,
        ..AgentInfo::new(agent(), "n1".into())
    }
}

/// Returns the agent's facts about its machine.
pub(crate) fn facts() -> NodeFacts {
    NodeFacts { systemd: 257, nix_store: Some("/usr/bin/nix-store".into()), ..NodeFacts::example() }
}

/// Returns the cluster state.
pub(crate) fn cluster() -> ClusterState {
    static CLUSTER: OnceLock<ClusterState> = OnceLock::new();
    CLUSTER.get_or_init(build).clone()
}

fn build() -> ClusterState {
    let mut state = ClusterState::at_newest_version();
    apply(&mut state, &[Command::AdmitAgent { info: Box::new(info()), at: NOW }]);
    let requests = [
        ("/v2/apps", r#"{"id":"/web","cmd":"sleep 1","instances":2,"ports":[0]}"#),
        (
            "/v2/apps",
            r#"{"id":"/shop/db","args":["/bin/db"],"labels":{"tier":"back"},"upgradeStrategy":{"minimumHealthCapacity":0.5}}"#,
        ),
        ("/v1/scheduler/iso8601", r#"{"name":"backup","command":"backup","schedule":"R/2024-05-01T13:00:00Z/PT1H"}"#),
        ("/v1/scheduler/dependency", r#"{"name":"report","command":"report","parents":["backup"]}"#),
    ];
    for ((target, body), at) in requests.into_iter().zip((0..).map(|n| NOW - Millis(5000 - 1000 * n))) {
        let request = FuzzRequest { method: b"POST", target: target.as_bytes(), headers: &[], body: body.as_bytes() };
        let response = respond(request, &state, at).expect("the request is valid");
        assert!(response.status < 300, "{}", String::from_utf8_lossy(&response.body));
        apply(&mut state, &response.commands);
    }
    lead(&mut state, after(0));
    assert_eq!(state.tasks.len(), 3, "the apps have their tasks");
    state
}

/// Applies commands that were planned on this state. None may be rejected.
pub(crate) fn apply(state: &mut ClusterState, commands: &[Command]) {
    for command in commands {
        let applied = state.apply(command);
        assert!(applied.result.is_ok(), "{command:?} is rejected: {:?}", applied.result);
    }
}

/// Runs the scheduler as a leader does and applies its commands, until there are none.
pub(crate) fn lead(state: &mut ClusterState, now: Now) {
    Leader::new(now).decide(state, now);
}

/// A leader whose commands are applied immediately.
pub(crate) struct Leader {
    pub(crate) scheduler: Scheduler,
    ids: u64,
}

impl Leader {
    pub(crate) fn new(now: Now) -> Self {
        Self { scheduler: Scheduler::new(Millis(15_000), Millis(1000), now), ids: 0 }
    }

    /// Decides until there are no more commands.
    pub(crate) fn decide(&mut self, state: &mut ClusterState, now: Now) {
        for _ in 0..8 {
            let ids = &mut self.ids;
            let mut new_id = || {
                *ids += 1;
                format!("{}-{ids}", now.time.0)
            };
            let decision = self.scheduler.decide(state, &|_| Some(now.monotonic), now, &mut new_id);
            if decision.commands.is_empty() {
                break;
            }
            // A command can make a later one of the same batch obsolete. A rejection is fine, a panic is not.
            let results: Vec<Result<(), String>> =
                decision.commands.iter().map(|command| state.apply(command).result.map_err(|why| why.to_string())).collect();
            self.scheduler.finish_operations(|position| results.get(position).cloned());
        }
    }
}
