//! Tests for quotas, and for what counts for them.

use crate::decide::change::{self, Edit, Request};
use crate::model::apps::app::App;
use crate::model::apps::app_spec::task_spec;
use crate::model::cluster::agent::{Agent, AgentInfo, test_agent};
use crate::model::frameworks::framework::Launch;
use crate::model::frameworks::quota::{Limit, Quota, unreserved_part};
use crate::model::ids::{AgentId, AppId, DeploymentId, Role, TaskId};
use crate::model::tasks::health::Health;
use crate::model::tasks::resources::{Pool, Pools, Scalars};
use crate::model::tasks::task::{Program, Reason, TaskState, TaskStatus};
use crate::model::time::{Millis, Timestamp};
use crate::state::{Applied, ClusterState, ClusterVersion, Command, Rejection};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const NOW: Timestamp = Timestamp(1_704_103_200_000);

/// A cluster, and the role of each app when its tasks were launched.
struct Cluster {
    state: ClusterState,
    ids: u32,
    roles: BTreeMap<TaskId, Role>,
}

impl Cluster {
    /// Each agent has ten CPUs, of which two are reserved.
    fn new(version: u32) -> Self {
        let state = ClusterState { version: ClusterVersion(version), ..ClusterState::default() };
        let mut cluster = Self { state, ids: 0, roles: BTreeMap::new() };
        cluster.admit("a", 8000, ("eng", 2000));
        cluster.admit("b", 8000, ("ops/db", 2000));
        cluster
    }

    /// Applies a command, and compares the indexes with those of a decoded state.
    fn apply(&mut self, command: &Command) -> Result<(), Rejection> {
        let Applied { result, .. } = self.state.apply(command);
        let mut rebuilt = self.state.clone();
        rebuilt.rebuild_indexes();
        assert!(rebuilt == self.state, "the indexes are wrong after {command:?}");
        result
    }

    fn admit(&mut self, name: &str, unreserved: u64, (role, reserved): (&str, u64)) {
        let pools = [(Pool::unreserved(), unreserved), (Pool::of_role(Role::new(role)), reserved)];
        let scalars = pools.into_iter().map(|(pool, cpus_milli)| (pool, cpus(cpus_milli))).collect();
        let info = AgentInfo { resources: Pools { scalars, ..Pools::default() }, ..test_agent(name) };
        assert_eq!(self.apply(&Command::AdmitAgent { info: Box::new(info), at: NOW }), Ok(()));
    }

    /// `role`: `None` removes the app.
    fn put(&mut self, path: &str, role: Option<&str>) {
        self.ids += 1;
        let id = AppId::parse(path).unwrap();
        let edit = role.map(|role| {
            let app = App::new(id.clone(), Program::Shell("true".into()));
            Edit::Put(Box::new(App { role: Role::new(role), instances: 100, resources: cpus(1000), ..app }))
        });
        let request = Request {
            edits: [(id, edit.unwrap_or(Edit::Remove))].into(),
            force: true,
            kill_first: BTreeSet::new(),
            deployment: DeploymentId::new(self.ids.to_string()),
            now: NOW,
        };
        if let Ok(plan) = change::plan(&self.state, request) {
            assert_eq!(self.apply(&plan.command()), Ok(()));
        }
    }

    /// Launches an instance, if the agent has resources for it.
    fn launch(&mut self, path: &str, agent: &str) -> Option<Result<(), Rejection>> {
        self.ids += 1;
        let (app, agent) = (self.state.apps.get(path)?.app.clone(), AgentId::new(agent));
        let role = if app.role.is_any() { Role::new(Role::APPS) } else { app.role.clone() };
        let allocation = self.state.free_on(&agent).allocate(&role, &app.resources, &[])?;
        let task = TaskId::of_app(&app.id, &self.ids.to_string());
        let spec = Arc::new(task_spec(&app, &task, &[], agent.as_str()));
        let launch = Launch { task: task.clone(), agent, allocation, spec };
        let result = self.apply(&Command::LaunchTask { launch: Box::new(launch), at: NOW });
        if result.is_ok() {
            self.roles.insert(task, role);
        }
        Some(result)
    }

    fn finish(&mut self, index: usize) {
        let Some(task) = self.state.tasks.values().nth(index) else { return };
        let status = TaskStatus {
            task: task.id.clone(),
            seq: task.seq + 1,
            state: TaskState::Finished,
            reason: Reason::Normal,
            message: String::new(),
            at: NOW,
            exit: None,
            invocation: None,
            usage: None,
            health: Health::default(),
            update: None,
            restarts: None,
            is_provisional: false,
        };
        let command = Command::RecordStatus { agent: task.agent.clone(), status: Box::new(status), at: NOW };
        assert_eq!(self.apply(&command), Ok(()));
    }

    fn used_by(&self, role: &str) -> u64 {
        self.state.consumed_by(&Role::new(role)).cpus_milli
    }

    /// The same, computed from all agents and tasks.
    fn computed(&self, role: &str) -> u64 {
        let role = Role::new(role);
        let agents = || self.state.agents.values().filter(|agent| agent.tasks_count_as_running());
        let reserved = |agent: &Agent| -> u64 {
            let pools = agent.pools();
            let own = pools.scalars.iter().filter(|(pool, _)| !pool.is_unreserved() && pool.role().is_within(&role));
            own.map(|(_, part)| part.cpus_milli).sum()
        };
        let tasks = agents().flat_map(|agent| self.state.tasks_of_agent(&agent.info.id));
        let own = tasks.filter(|task| self.roles[&task.id].is_within(&role));
        let used: u64 = own.map(|task| unreserved_part(&task.allocation.scalars).cpus_milli).sum();
        used + agents().map(reserved).sum::<u64>()
    }
}

fn cpus(cpus_milli: u64) -> Scalars {
    Scalars { cpus_milli, ..Scalars::default() }
}

fn set_quota(role: &str, guarantee: u64, limit: Option<u64>) -> Command {
    let quota = Quota { guarantee: cpus(guarantee), limit: Limit { cpus_milli: limit, ..Limit::default() } };
    Command::SetQuotas { quotas: [(Role::new(role), Some(quota))].into(), at: NOW }
}

#[test]
fn a_launch_that_would_exceed_the_limit_of_its_role_is_rejected() {
    let mut cluster = Cluster::new(8);
    cluster.put("/web", Some("eng/web"));
    cluster.put("/other", Some("*"));
    assert_eq!(cluster.apply(&set_quota("eng", 0, Some(4500))), Ok(()));
    // Two CPUs are reserved for the role, and count from the start.
    assert_eq!(cluster.used_by("eng"), 2000);
    for used in [2000, 2000, 3000, 4000] {
        assert_eq!(cluster.launch("/web", "a"), Some(Ok(())));
        assert_eq!(cluster.used_by("eng"), used);
    }
    let why = "role eng has reached its quota: it uses 4 of 4.5 CPUs, and the task needs 1";
    for agent in ["a", "b"] {
        assert_eq!(cluster.launch("/web", agent), Some(Err(Rejection::LimitReached(why.into()))));
    }
    assert_eq!(cluster.launch("/other", "a"), Some(Ok(())));
    assert_eq!(cluster.apply(&set_quota("eng", 0, Some(5000))), Ok(()));
    assert_eq!(cluster.launch("/web", "b"), Some(Ok(())));
    // The tasks of a removed app still use the quota.
    cluster.put("/web", None);
    assert_eq!(cluster.used_by("eng"), 5000);
}

#[test]
fn quotas_are_set_together_and_keep_the_weights() {
    let mut state = ClusterState::at_newest_version();
    let [eng, web] = ["eng", "eng/web"].map(Role::new);
    let quota = Quota { limit: Limit { cpus_milli: Some(1), ..Limit::default() }, ..Quota::default() };
    let set = |quotas: &[(&Role, Option<Quota>)]| {
        let quotas = quotas.iter().map(|(role, quota)| ((*role).clone(), quota.clone())).collect();
        Command::SetQuotas { quotas, at: NOW }
    };
    let weight = |weight_milli| Command::SetRoleWeight { role: eng.clone(), weight_milli, at: NOW };
    let impossible = Quota { guarantee: cpus(2), ..quota.clone() };
    for (command, is_applied, expected) in [
        (set(&[(&eng, Some(quota.clone())), (&web, Some(quota.clone()))]), false, None),
        (set(&[(&eng, Some(impossible))]), false, None),
        (set(&[(&eng, None)]), true, None),
        (set(&[(&eng, Some(quota.clone())), (&web, None)]), true, Some((1000, Some(quota.clone())))),
        (weight(2000), true, Some((2000, Some(quota.clone())))),
        (set(&[(&eng, Some(Quota::default()))]), true, Some((2000, None))),
        (weight(1000), true, None),
        (set(&[(&eng, Some(quota.clone()))]), true, Some((1000, Some(quota)))),
        (set(&[(&eng, None)]), true, None),
    ] {
        assert_eq!(state.apply(&command).result.is_ok(), is_applied, "{command:?}");
        let record = state.roles.get(&eng).map(|record| (record.weight_milli, record.quota.clone()));
        assert_eq!((record, state.roles.contains_key(&web)), (expected, false), "{command:?}");
    }
}

#[test]
fn masters_of_earlier_releases_keep_the_records_of_roles() {
    let mut cluster = Cluster::new(7);
    for weight_milli in [2000, 1000] {
        let command = Command::SetRoleWeight { role: Role::new("eng"), weight_milli, at: NOW };
        assert_eq!(cluster.apply(&command), Ok(()));
        assert_eq!(cluster.state.roles["eng"].weight_milli, weight_milli);
    }
    assert_eq!(cluster.apply(&Command::RaiseVersion { to: ClusterVersion(8), at: NOW }), Ok(()));
    assert!(cluster.state.roles.is_empty());
}

#[test]
fn tasks_from_before_version_8_get_the_role_of_their_app() {
    let mut cluster = Cluster::new(7);
    cluster.put("/web", Some("ops"));
    assert_eq!(cluster.launch("/web", "a"), Some(Ok(())));
    assert!(cluster.state.tasks.values().all(|task| task.app_role.is_none()), "masters of the previous release have no role");
    assert_eq!((cluster.used_by("ops"), cluster.used_by("apps")), (2000, 1000));
    assert_eq!(cluster.apply(&Command::RaiseVersion { to: ClusterVersion(8), at: NOW }), Ok(()));
    assert_eq!((cluster.used_by("ops"), cluster.used_by("apps")), (3000, 0));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn what_counts_for_a_quota_is_the_same_as_computed_from_all_agents_and_tasks(
        steps in prop::collection::vec((0usize..14, 0usize..4, 0u64..9000), 1..60),
    ) {
        let mut cluster = Cluster::new(8);
        for (what, which, amount) in steps {
            let (agent, path) = (["a", "b"][which % 2], ["/web", "/api"][which / 2]);
            let id = AgentId::new(agent);
            match what {
                0 => cluster.put(path, Some(["eng/web", "ops", "*", "eng"][amount as usize % 4])),
                1 => cluster.put(path, None),
                2 => cluster.finish(amount as usize % 20),
                3 => cluster.admit(agent, amount, (["eng", "eng/web", "ops"][which % 3], amount / 3)),
                4 => _ = cluster.apply(&Command::MarkAgentUnreachable { agent: id, at: NOW }),
                5 => _ = cluster.apply(&Command::MarkAgentAbsent { agent: id, absence: Some(Millis(1)), at: NOW }),
                6 if amount < 2000 => _ = cluster.apply(&Command::RemoveAgent { agent: id, at: NOW }),
                _ => _ = cluster.launch(path, agent),
            }
            for role in ["apps", "eng", "ops"] {
                prop_assert_eq!(cluster.used_by(role), cluster.computed(role), "{} after {:?}", role, (what, which, amount));
            }
        }
    }
}
