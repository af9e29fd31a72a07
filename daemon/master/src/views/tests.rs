//! Apps, nodes and warnings as clients see them, in small clusters that the leader's decision logic controls.

use super::app_states::AppStates;
use super::problem_list::Problems;
use super::status::summary;
use super::{progress, routing_errors, usage_warnings, warnings, words};
use crate::agents::Reports;
use crate::http::drover::tests as jobs;
use crate::http::drover::{drains, why};
use crate::http::listing::Listed;
use crate::http::task_index::TaskIndex;
use drover_api::drover::{AppItem, DrainedApp, Master, MasterRole, NextRun, Rollout, Severity, Warning};
use drover_core::decide::change::{self, Edit};
use drover_core::decide::services::EdgeReport;
use drover_core::leader::edges::Edges;
use drover_core::leader::{LaunchKey, LaunchQueue, QueuedLaunch, Scheduler};
use drover_core::model::apps::app::{App, Constraint, Operator, UnreachableStrategy, UpgradeStrategy};
use drover_core::model::cluster::ability::Ability;
use drover_core::model::cluster::agent::{Cordon, Drain, unreserved};
use drover_core::model::cluster::network::{NetworkSettings, NodeNetwork};
use drover_core::model::cluster::notice::{self, Notice};
use drover_core::model::ids::{AgentId, AppId, DeploymentId, JobName, RunId, TaskId};
use drover_core::model::jobs::job::{Cause, Job, JobRecord, Run, RunState, Trigger};
use drover_core::model::tasks::health::{AddressKind, CheckResult, Endpoint, Health, HealthCheck, PortRef, Probe, Verdict};
use drover_core::model::tasks::resources::{Ports, Scalars};
use drover_core::model::tasks::task::{Program, Reason, Task, TaskState, TaskStatus, Workload};
use drover_core::model::time::{Millis, Now, Timestamp};
use drover_core::model::volumes::volume::VolumeRequest;
use drover_core::state::{ClusterState, Command, JobEntry};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

mod closed_routes;
mod ends;
mod recovery;
mod reflinks;
mod spread;
mod waits;

/// Nodes with 4 CPUs and 8 GiB. The program `false` fails immediately, every other one runs.
struct Cluster {
    state: ClusterState,
    scheduler: Scheduler,
    queue: LaunchQueue,
    /// Updated after each step.
    task_index: TaskIndex,
    last_contact: BTreeMap<AgentId, Duration>,
    now: Now,
    ids: u32,
    /// Nodes without a network connection.
    cut: BTreeSet<AgentId>,
    /// Whether every program fails.
    is_broken: bool,
}

impl Cluster {
    fn new(hosts: &[&str]) -> Self {
        let now = Now { time: Timestamp(1_000_000_000), monotonic: Duration::from_secs(1000) };
        let mut cluster = Self {
            state: ClusterState::at_newest_version(),
            scheduler: Scheduler::new(Millis::from_secs(15), Millis::from_secs(1), now),
            queue: LaunchQueue::default(),
            task_index: TaskIndex::default(),
            last_contact: BTreeMap::new(),
            now,
            ids: 0,
            cut: BTreeSet::new(),
            is_broken: false,
        };
        hosts.iter().for_each(|host| cluster.admit(host, host));
        cluster
    }

    fn admit(&mut self, id: &str, host: &str) {
        let scalars = Scalars { cpus_milli: 4000, mem_bytes: 8 << 30, ..Scalars::default() };
        let info = json!({
            "id": id, "host": host, "boot_id": id, "resources": unreserved(scalars, Ports::default()),
            "attributes": {}, "systemd": 257, "version": "0.1.0", "enforces": [], "runs_checks": true,
        });
        self.apply(Command::AdmitAgent { info: serde_json::from_value(info).unwrap(), at: self.now.time });
    }

    fn apply(&mut self, command: Command) {
        assert_eq!(self.state.apply(&command).result, Ok(()), "{command:?}");
    }

    fn put(&mut self, path: &str, edit: impl FnOnce(&mut App)) {
        self.pass(1000);
        let id = AppId::parse(path).unwrap();
        let existing = self.state.apps.get(&id).map(|record| record.app.clone());
        let mut app = existing.unwrap_or_else(|| App::new(id.clone(), Program::Shell("true".into())));
        edit(&mut app);
        self.ids += 1;
        let request = change::Request {
            edits: [(id, Edit::Put(Box::new(app)))].into(),
            force: true,
            kill_first: BTreeSet::new(),
            deployment: DeploymentId::new(format!("d{}", self.ids)),
            now: self.now.time,
        };
        let command = change::plan(&self.state, request).expect("the change can be planned").command();
        self.apply(command);
    }

    fn pass(&mut self, millis: u64) {
        self.now = Now { time: self.now.time + Millis(millis), monotonic: self.now.monotonic + Duration::from_millis(millis) };
    }

    /// Lets the leader and the agents work for this time, second by second.
    fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            while self.step() {}
            self.pass(1000);
        }
        while self.step() {}
    }

    fn step(&mut self) -> bool {
        let connected = self.state.agents.keys().filter(|id| !self.cut.contains(*id)).cloned();
        self.last_contact.extend(connected.map(|id| (id, self.now.monotonic)));
        let mut ids = self.ids;
        let mut new_id = || {
            ids += 1;
            format!("t{ids}")
        };
        let last_contact = |id: &AgentId| self.last_contact.get(id).copied();
        let decision = self.scheduler.decide(&self.state, &last_contact, self.now, &mut new_id);
        (self.ids, self.queue) = (ids, decision.queue);
        let has_decided = !decision.commands.is_empty();
        decision.commands.into_iter().for_each(|command| self.apply(command));
        let ends = |task: &&Task| {
            let changes = task.kill.is_some() || task.state != TaskState::Running || self.is_broken;
            changes && !self.cut.contains(&task.agent)
        };
        let changing: Vec<Task> = self.state.tasks.values().filter(ends).cloned().collect();
        changing.iter().for_each(|task| self.report(task));
        let mut computed = TaskIndex::default();
        computed.update(&self.state, self.now.time);
        assert_eq!(self.task_index.update(&self.state, self.now.time), &computed);
        has_decided || !changing.is_empty()
    }

    fn report(&mut self, task: &Task) {
        let is_broken = self.is_broken || task.spec.program == Program::Shell("false".into());
        let (state, reason, message) = match task.kill {
            Some(_) => (TaskState::Killed, Reason::KillRequested, ""),
            None if is_broken => (TaskState::Failed, Reason::ExitCode, "exited with status 1; see its log"),
            None => (TaskState::Running, Reason::Normal, ""),
        };
        self.record(task, state, reason, message, task.health.clone());
    }

    /// Sets the result of the checks of every instance.
    fn check(&mut self, verdict: Verdict) {
        let running: Vec<Task> = self.state.tasks.values().cloned().collect();
        for task in running {
            let result =
                CheckResult { verdict, last_failure_cause: Some("connection refused".into()), ..CheckResult::default() };
            let health = Health { checks: vec![result], ..Health::default() };
            self.record(&task, TaskState::Running, Reason::Normal, "", health);
        }
    }

    fn record(&mut self, task: &Task, state: TaskState, reason: Reason, message: &str, health: Health) {
        let status = TaskStatus {
            task: task.id.clone(),
            seq: task.seq + 1,
            state,
            reason,
            message: message.to_owned(),
            at: self.now.time,
            exit: None,
            invocation: None,
            usage: None,
            health,
            update: None,
            restarts: None,
            is_provisional: false,
        };
        self.apply(Command::RecordStatus { agent: task.agent.clone(), status: Box::new(status), at: self.now.time });
    }

    fn queue(&self) -> LaunchQueue {
        self.queue.clone()
    }

    fn app(&self, path: &str) -> (AppItem, Option<Warning>, Option<Rollout>) {
        let queue = self.queue();
        let states = AppStates::new(&self.state, &queue, self.now.time);
        let record = &self.state.apps[&AppId::parse(path).unwrap()];
        let row = states.one(record);
        let all = states.all(&mut TaskIndex::default());
        let same = all.iter().find(|other| other.record.app.id == record.app.id).unwrap();
        assert_eq!(states.to_api(same), states.to_api(&row), "alone and among others an app is the same");
        (states.to_api(&row), warnings::app_warning(&states, &row), progress::rollout(&states, &row, Millis::from_secs(1)))
    }

    fn warnings(&self) -> Vec<Warning> {
        summary(&self.state, &mut TaskIndex::default(), &self.queue(), Problems::default(), self.now.time).warnings
    }
}

/// The message, cause, next step and command of a warning, one per line.
fn text(warning: &Warning) -> String {
    let Warning { message, detail, because, next, remedy, .. } = warning;
    let lines = [Some(message), detail.as_ref(), because.as_ref(), next.as_ref(), remedy.as_ref()];
    lines.into_iter().flatten().map(|line| format!("{line}\n")).collect()
}

fn two(app: &mut App) {
    app.instances = 2;
    app.resources = Scalars { cpus_milli: 500, mem_bytes: 1 << 30, ..Scalars::default() };
    app.upgrade = UpgradeStrategy { min_health_milli: 500, max_over_milli: 0 };
}

fn tcp_check(max_failures: u32) -> HealthCheck {
    HealthCheck {
        probe: Probe::Tcp(Endpoint { port: PortRef::Number(80), address: AddressKind::Node }),
        grace: Millis(0),
        interval: Millis(1000),
        timeout: Millis(1000),
        max_failures,
        delay: Millis(0),
    }
}

/// What happens in a cluster after the app `/shop/web` has been created.
type Story = fn(&mut Cluster);

#[test]
fn an_app_has_a_state_and_a_reason() {
    let rows: [(Story, &str, &str); 10] = [
        (|cluster| cluster.run(5), "healthy", ""),
        (|cluster| _ = cluster.step(), "deploying: 0 of 2 up", ""),
        (
            |cluster| {
                cluster.run(5);
                cluster.put("/shop/web", |app| app.instances = 0);
                cluster.run(5);
            },
            "suspended",
            "",
        ),
        (
            |cluster| {
                cluster.run(5);
                cluster.put("/shop/web", |app| app.resources.mem_bytes = 16 << 30);
                cluster.run(20);
            },
            "waiting: needs 16 GiB, n1 has 8 GiB",
            "/shop/web waits for memory\n\
             It needs 16 GiB of memory on one node. The most that is free is 8 GiB, on n1.\n\
             Starts when 16 GiB of memory are free on one node. With 8 GiB it would start now.\n\
             drover why /shop/web\n",
        ),
        (
            |cluster| {
                cluster.run(10);
                cluster.put("/shop/web", |app| app.program = Program::Shell("false".into()));
                cluster.run(5);
            },
            "failing: exited with status 1, again in 2 s",
            "/shop/web does not get past 0 of 2\n\
             new version, ended 4 times, the last 1 s ago\n\
             shop_web.t8 on n2: exited with status 1; see its log.\n\
             Tried again in 2 s. Or go back to the version before.\n\
             drover apps rollback /shop/web\n",
        ),
        (
            |cluster| {
                cluster.run(10);
                cluster.is_broken = true;
                cluster.run(5);
            },
            "failing: exited with status 1, again in 2 s",
            "/shop/web does not stay up\n\
             ended 6 times, the last 1 s ago\n\
             shop_web.t7 on n2: exited with status 1; see its log.\n\
             Tried again in 2 s.\n\
             drover logs /shop/web\n",
        ),
        (
            |cluster| {
                cluster.run(10);
                cluster.is_broken = true;
                cluster.run(5);
                cluster.is_broken = false;
                cluster.run(20);
            },
            "failing: exited with status 1",
            "/shop/web runs again after repeated failures\n\
             ended 6 times, the last 21 s ago\n\
             shop_web.t7 on n2: exited with status 1; see its log.\n\
             It counts as healthy in 42 s, unless it ends again.\n\
             drover logs /shop/web\n",
        ),
        (
            |cluster| {
                cluster.put("/shop/web", |app| app.checks.health = vec![tcp_check(3)]);
                cluster.run(5);
                cluster.check(Verdict::Healthy);
                cluster.run(5);
                cluster.check(Verdict::Failed);
            },
            "failing: 2 of 2 fail their health checks",
            "/shop/web does not get past 0 of 2\n\
             new version, 2 of 2 fail their health checks\n\
             shop_web.t4 on n2: connection refused.\n\
             They are replaced one at a time.\n\
             drover logs /shop/web\n",
        ),
        (
            |cluster| {
                cluster.put("/shop/web", |app| app.checks.health = vec![tcp_check(0)]);
                cluster.run(5);
                cluster.check(Verdict::Healthy);
                cluster.run(10);
                cluster.check(Verdict::Failing);
            },
            "failing: 2 of 2 fail their health checks",
            "/shop/web does not get past 0 of 2\n\
             new version, 2 of 2 fail their health checks\n\
             shop_web.t4 on n2: connection refused.\n\
             They are not replaced: maxConsecutiveFailures is 0.\n\
             drover logs /shop/web\n",
        ),
        (
            |cluster| {
                let later = UnreachableStrategy::After { inactive: Millis::from_secs(300), expunge: Millis::from_secs(600) };
                cluster.put("/shop/web", |app| app.unreachable = later);
                cluster.run(10);
                cluster.cut.insert(AgentId::new("n1"));
                cluster.run(30);
            },
            "unreachable: 1 on n1, replaced in 4 min 45 s",
            "an instance of /shop/web is on a node that does not answer\n\
             n1 does not answer.\n\
             In 4 min 45 s its instances start elsewhere, if it is not back.\n\
             drover nodes show n1\n",
        ),
    ];
    let mut wrong = String::new();
    for (story, expect, warning) in rows {
        let mut cluster = Cluster::new(&["n1", "n2"]);
        cluster.put("/shop/web", two);
        story(&mut cluster);
        let (item, warned, _) = cluster.app("/shop/web");
        let reason = item.reason.map(|reason| format!(": {reason}")).unwrap_or_default();
        let is = format!("{}{reason}", item.state.label());
        let warned = warned.as_ref().map(text).unwrap_or_default();
        if (is.as_str(), warned.as_str()) != (expect, warning) {
            wrong.push_str(&format!("{is}\n{warned}instead of\n{expect}\n{warning}\n"));
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn an_app_is_found_by_its_labels_and_has_those_that_are_not_served() {
    let mut cluster = Cluster::new(&["n1"]);
    cluster
        .put("/web", |app| app.labels = [("team".into(), "Shop".into()), ("HAPROXY_GROUP_X".into(), "external".into())].into());
    let queue = cluster.queue();
    let states = AppStates::new(&cluster.state, &queue, cluster.now.time);
    let record = &cluster.state.apps["/web"];
    let found = ["web", "team=shop", "SHOP", "team=s", "shop=team"].map(|search| states.one(record).matches(search));
    assert_eq!(found, [true, true, true, true, false]);
    let routing_errors = routing_errors(&cluster.state, &queue.entrances(&cluster.state), &record.app, &[]);
    let warned = warnings::routing_warning(&record.app.id, &routing_errors).map(|warning| text(&warning)).unwrap_or_default();
    assert!(warned.starts_with("/web is not served as its labels ask\n/labels/HAPROXY_GROUP_X: "), "{warned}");
    assert_eq!(warnings::routing_warning(&record.app.id, &[]), None);
}

#[test]
fn a_rollout_has_the_replacement_of_each_instance() {
    let mut cluster = Cluster::new(&["n1", "n2"]);
    cluster.put("/shop/web", two);
    cluster.run(10);
    cluster.put("/shop/web", |app| app.program = Program::Shell("false".into()));
    cluster.run(5);
    let rollout = serde_json::to_value(cluster.app("/shop/web").2).unwrap();
    assert_eq!(
        rollout["steps"],
        json!([{"state": "stuck", "apps": [{"app": "/shop/web", "action": "restart", "up": 0, "instances": 2}]}])
    );
    assert_eq!(
        rollout["instances"],
        json!([
            {"new": {"task": "shop_web.t8", "node": "n2", "state": "failed"}, "waitsFor": "2 s, then a fifth attempt"},
            {"old": {"task": "shop_web.t3", "node": "n2", "state": "running"}, "waitsFor": "others to be up: 1 of 2 stay up"},
        ])
    );
}

#[test]
fn a_waiting_canary_and_a_rollback_lead_to_warnings() {
    let messages = |cluster: &Cluster| cluster.warnings().into_iter().map(|warning| warning.message).collect::<Vec<_>>();
    let mut cluster = Cluster::new(&["n1", "n2"]);
    cluster.put("/web", |app| (app.rollout.canary, app.rollout.rollback) = (1, true));
    cluster.run(10);
    assert!(messages(&cluster).is_empty());
    cluster.put("/web", |app| app.program = Program::Shell("new".into()));
    cluster.run(10);
    assert_eq!(
        cluster.warnings().iter().map(text).collect::<String>(),
        "the rollout of /web waits for you\nIts canaries are up, and wait to be promoted.\ndrover apps promote /web\n"
    );
    cluster.put("/web", |app| app.program = Program::Shell("false".into()));
    cluster.run(120);
    assert_eq!(messages(&cluster), ["/web was rolled back"]);
    cluster.put("/web", |_| {});
    assert!(
        text(&cluster.warnings()[0]).contains("ends when that or another one is applied, or in 23 h"),
        "{:?}",
        cluster.warnings()
    );
    cluster.pass(86_400_000);
    assert!(messages(&cluster).is_empty());
}

#[test]
fn why_counts_only_the_canary_as_starting() {
    let mut cluster = Cluster::new(&["n1", "n2"]);
    cluster.put("/web", |app| (app.instances, app.rollout.canary) = (3, 1));
    cluster.run(10);
    cluster.put("/web", |app| app.program = Program::Shell("new".into()));
    cluster.run(0);
    let why = why::of_app(&cluster.state, &cluster.queue, &cluster.state.apps["/web"], cluster.now.time, &mut None);
    assert_eq!(why.summary, "1 instance is being started; its canaries are not up yet");
}

#[test]
fn why_names_the_draining_old_instance_that_a_missing_canary_waits_for() {
    // The canary needs a node of its own.
    for (hosts, is_missing) in [(&["n1"][..], true), (&["n1", "n2"], false)] {
        let mut cluster = Cluster::new(hosts);
        cluster.put("/web", |app| (app.rollout.canary, app.upgrade.min_health_milli, app.upgrade.max_over_milli) = (1, 0, 0));
        cluster.run(10);
        let old = cluster.state.tasks.values().next().unwrap().clone();
        cluster.put("/web", |app| (app.program, app.resources.cpus_milli) = (Program::Shell("new".into()), 4000));
        cluster.run(10);
        let now = cluster.now.time;
        let cordon = Cordon { since: now, drain: Some(Drain { since: now, deadline: now + Millis::from_secs(600) }) };
        cluster.apply(Command::CordonAgent { agent: old.agent.clone(), cordon: Some(Box::new(cordon)), at: now });
        // The old instance does not stop yet.
        cluster.cut.insert(old.agent.clone());
        cluster.run(1);
        let why = why::of_app(&cluster.state, &cluster.queue, &cluster.state.apps["/web"], cluster.now.time, &mut None);
        let wait = format!("a new instance waits until {}, which is to leave {}, has been replaced", old.id, old.host);
        assert_eq!((why.summary.starts_with(&wait), why.waiting.len()), (is_missing, 0), "{}", why.summary);
    }
}

#[test]
fn a_failed_upgrade_leads_to_a_warning_for_a_day() {
    let mut cluster = Cluster::new(&["n1"]);
    let at = cluster.now.time;
    let upgrade = json!({
        "id": "u", "revision": 2, "started_at": at, "changed_at": at, "unhealthy": {}, "is_cancelled": false,
        "settings": {"parallel": 1, "reboot": "needed", "deadline": 1000, "timeout": 1000},
        "nodes": [{
            "agent": "n1", "host": "n1", "step": "failed", "since": at,
            "failure": {"step": "upgrading", "why": "its unit exited with 1", "log": ["secret"]},
        }],
    });
    cluster.state.upgrade = Some(Arc::new(serde_json::from_value(upgrade).unwrap()));
    assert_eq!(
        cluster.warnings().iter().map(text).collect::<String>(),
        "the upgrade of node n1 has failed\nIts unit exited with 1.\ndrover nodes upgrade --status\n"
    );
    cluster.pass(86_400_000);
    assert_eq!(cluster.warnings(), []);
}

#[test]
fn nodes_that_are_not_up_lead_to_warnings() {
    let mut cluster = Cluster::new(&["n1", "n2"]);
    cluster.put("/web", two);
    cluster.run(5);
    assert_eq!(cluster.warnings(), []);
    cluster.cut.insert(AgentId::new("n1"));
    cluster.run(20);
    let warnings = cluster.warnings();
    assert_eq!(
        warnings.iter().map(text).collect::<String>(),
        "node n1 does not answer\nThe machine, its agent or its network is down.\n\
         What ran there runs elsewhere, or is about to.\ndrover nodes show n1\n"
    );
    cluster.admit("n1-again", "n1");
    assert_eq!(
        cluster.warnings().iter().map(text).collect::<String>(),
        "node n1 is registered twice\nIts machine was reinstalled or replaced, and the former node is still listed.\n\
         Remove the one that does not answer.\ndrover nodes remove n1   # removes the one that does not answer\n"
    );
}

/// An app that only runs on `n1`, and one that runs on both nodes.
fn with_n1_to_drain() -> Cluster {
    let mut cluster = Cluster::new(&["n1", "n2"]);
    let only = Constraint { field: "hostname".into(), operator: Operator::Like, value: Some("n1".into()) };
    cluster.put("/db", |app| (app.instances, app.constraints) = (1, vec![only]));
    cluster.run(10);
    cluster.put("/web", two);
    cluster.run(10);
    cluster
}

fn drain(cluster: &mut Cluster, within: Millis) {
    let now = cluster.now.time;
    let cordon = Cordon { since: now, drain: Some(Drain { since: now, deadline: now + within }) };
    cluster.apply(Command::CordonAgent { agent: AgentId::new("n1"), cordon: Some(Box::new(cordon)), at: now });
}

#[test]
fn the_preview_of_a_drain_contains_what_fits_on_no_other_node() {
    let cluster = with_n1_to_drain();
    let preview = |id: &str, with: &str| {
        let parameters = [("with".to_owned(), with.to_owned())];
        drains::preview(&cluster.state, id, if with.is_empty() { &[] } else { &parameters }, cluster.now.time)
    };
    let text = |with: &str| {
        let apps = preview("n1", with).unwrap().apps;
        let line = |app: &DrainedApp| {
            let DrainedApp { app: id, instances, immovable, because, remaining, minimum, .. } = app;
            format!("{id} {immovable}/{instances} {remaining}/{minimum} {}\n", because.as_deref().unwrap_or_default())
        };
        apps.iter().map(line).collect::<String>()
    };
    assert_eq!(text(""), "/db 1/1 0/1 no node satisfies its constraints\n/web 0/1 2/1 \n");
    let none = "there is no other node that is not cordoned";
    assert_eq!(text("n2"), format!("/db 1/1 0/1 {none}\n/web 1/1 0/1 {none}\n"));
    assert!(preview("n3", "").is_err() && preview("n1", "n3").is_err());
}

#[test]
fn a_drain_names_the_apps_that_depend_on_an_instance_that_stops() {
    let mut cluster = Cluster::new(&["n1"]);
    let mut info = (*cluster.state.agents["n1"].info).clone();
    info.abilities = Ability::names_of_this_release();
    cluster.apply(Command::AdmitAgent { info: Box::new(info), at: cluster.now.time });
    let volume = VolumeRequest { name: "data".into(), path: "data".into(), ..Default::default() };
    cluster.put("/data/db", |app| (app.instances, app.options.volumes) = (1, vec![volume]));
    cluster.run(10);
    for (path, dependency, instances) in
        [("/api", "/data/db", 1), ("/www", "/data", 1), ("/off", "/data/db", 0), ("/far", "/api", 1)]
    {
        cluster.put(path, |app| (app.instances, app.dependencies) = (instances, [dependency.to_owned()].into()));
        cluster.run(10);
    }
    cluster.admit("n2", "n2");
    let preview = drains::preview(&cluster.state, "n1", &[], cluster.now.time).unwrap();
    let warnings: Vec<_> = preview.apps.into_iter().filter_map(|app| app.warning).collect();
    assert_eq!(
        warnings,
        ["while an instance of /data/db is stopped, requests can fail in the apps that depend on it: /api, /www"]
    );
}

#[test]
fn a_cordoned_node_leads_to_a_warning_if_it_is_forgotten_or_not_empty_in_time() {
    let of_node = |cluster: &Cluster| {
        let warnings = cluster.warnings();
        let of_node = warnings.iter().filter(|warning| warning.message.starts_with("node "));
        of_node.map(text).collect::<String>()
    };
    let mut cluster = with_n1_to_drain();
    drain(&mut cluster, Millis(600_000));
    cluster.pass(60_000);
    assert_eq!(
        of_node(&cluster),
        "node n1 is not drained yet\nIt waits for /web to start on another node.\n\
         What is left there is stopped in 9 min.\ndrover nodes show n1\n"
    );
    cluster.run(20);
    assert_eq!((cluster.state.task_count_of_agent(&AgentId::new("n1")), of_node(&cluster).as_str()), (0, ""));
    cluster.pass(86_400_000);
    assert_eq!(
        of_node(&cluster),
        "node n1 is cordoned\nNothing is started there, because an operator has requested that.\n\
         If its maintenance is over, let it run tasks again.\ndrover nodes resume n1\n"
    );

    let mut cluster = with_n1_to_drain();
    cluster.cut.insert(AgentId::new("n1"));
    drain(&mut cluster, Millis(0));
    cluster.step();
    cluster.pass(61_000);
    assert_eq!(
        of_node(&cluster),
        "node n1 still has 2 tasks after its drain\nThey take long to stop.\n\
         Each is killed when its grace period is over.\ndrover nodes show n1\n"
    );
}

#[test]
fn the_advice_for_a_volume_on_a_cordoned_node_is_to_resume_it() {
    for (hosts, is_running) in [(&["n1", "n2"][..], true), (&["n1", "n2"], false), (&["n1"], true), (&["n1"], false)] {
        let mut cluster = Cluster::new(hosts);
        let mut info = (*cluster.state.agents["n1"].info).clone();
        info.abilities = Ability::names_of_this_release();
        cluster.apply(Command::AdmitAgent { info: Box::new(info), at: cluster.now.time });
        let volume = VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() };
        cluster.put("/db", |app| (app.instances, app.options.volumes) = (1, vec![volume]));
        cluster.run(10);
        if is_running {
            let cordon = Some(Box::new(Cordon { since: cluster.now.time, drain: None }));
            cluster.apply(Command::CordonAgent { agent: AgentId::new("n1"), cordon, at: cluster.now.time });
            cluster.put("/db", |app| app.program = Program::Shell("new".into()));
        } else {
            drain(&mut cluster, Millis(0));
        }
        cluster.run(20);
        let why = why::of_app(&cluster.state, &cluster.queue, &cluster.state.apps["/db"], cluster.now.time, &mut None).summary;
        assert!(why.contains("`drover nodes resume n1`") && why.contains("keeps running") == is_running, "{hosts:?}: {why}");
    }
}

#[test]
fn an_app_waits_for_the_node_that_it_may_run_on_and_names_the_way_out() {
    let of_db = |cluster: &mut Cluster| {
        cluster.run(20);
        cluster.warnings().iter().filter(|warning| warning.message.starts_with("/db")).map(text).collect::<String>()
    };
    let mut cluster = with_n1_to_drain();
    drain(&mut cluster, Millis(0));
    let warning = of_db(&mut cluster);
    assert!(warning.contains("The closest match is n1: the node is cordoned.\n"), "{warning}");

    let mut cluster = Cluster::new(&["n1", "n2"]);
    cluster.put("/db", |app| (app.instances, app.properties) = (1, [("ReadWritePaths".into(), "/srv/db".into())].into()));
    cluster.run(10);
    let preview = drains::preview(&cluster.state, "n1", &[], cluster.now.time).unwrap();
    assert_eq!(preview.apps[0].because.as_deref(), Some("its data is in /srv/db, so it waits for the node"));
    drain(&mut cluster, Millis(600_000));
    let warning = of_db(&mut cluster);
    let expected =
        "/db waits for the node with its data\nit is down\nIts data is on n1: the node is cordoned.\n`drover nodes resume n1`";
    assert!(warning.starts_with(expected), "{warning}");
    let data_of = |node| drains::preview(&cluster.state, node, &[], cluster.now.time).unwrap().data_of;
    assert_eq!((data_of("n1"), data_of("n2")), (vec!["/db".to_owned()], vec![]), "also without an instance");

    let mut cluster = with_n1_to_drain();
    let unique = Constraint { field: "hostname".into(), operator: Operator::Unique, value: None };
    cluster.put("/db", |app| app.constraints.push(unique));
    assert_eq!(
        of_db(&mut cluster),
        "/db waits for its old instance\nOn n1, its own old instance holds what it needs, and upgradeStrategy keeps that until a new \
         one is up (constraint hostname UNIQUE: an instance with hostname n1 exists).\n\
         Lower upgradeStrategy.minimumHealthCapacity, so that an old instance stops first.\ndrover why /db\n"
    );
}

/// `/db` runs on n1, with a volume of 100 bytes.
fn with_database() -> Cluster {
    let mut cluster = Cluster::new(&["n1"]);
    let mut info = (*cluster.state.agents["n1"].info).clone();
    info.abilities = Ability::names_of_this_release();
    cluster.apply(Command::AdmitAgent { info: Box::new(info), at: cluster.now.time });
    let data = VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() };
    cluster.put("/db", |app| (app.instances, app.options.volumes) = (1, vec![data]));
    cluster.run(10);
    let id = cluster.state.volumes.keys().next().unwrap().clone();
    cluster.state.volumes.get_mut(&id).unwrap().size = Some(100);
    cluster
}

#[test]
fn what_a_lost_node_takes_down_comes_before_it() {
    let codes = |cluster: &Cluster| cluster.warnings().into_iter().filter_map(|warning| warning.code).collect::<Vec<_>>();
    let mut cluster = with_database();
    cluster.admit("n2", "n2");
    let mut job = Job::new(JobName::parse("dump").unwrap(), Trigger::Parents([].into()), Program::Shell("true".into()));
    let data = cluster.state.apps["/db"].app.options.volumes[0].clone();
    job.options.volumes = vec![VolumeRequest { of: Some("db".into()), is_read_only: true, ..data }];
    cluster.state.jobs.insert(job.name.clone(), JobEntry { job, record: JobRecord::default() });
    assert_eq!(cluster.warnings(), []);
    cluster.cut.insert(AgentId::new("n1"));
    for seconds in [17, 60] {
        cluster.run(seconds);
        assert_eq!(codes(&cluster), ["app_down", "job_blocked", "node_lost"]);
    }
}

#[test]
fn an_app_that_runs_after_a_power_cut_is_healthy() {
    let mut cluster = Cluster::new(&["n1"]);
    cluster.put("/web", two);
    cluster.run(10);
    for task in cluster.state.tasks.clone().values() {
        cluster.record(task, TaskState::Gone, Reason::Reboot, "the node rebooted", Health::default());
    }
    cluster.run(10);
    assert_eq!((cluster.app("/web").0.state.label(), cluster.warnings()), ("healthy", vec![]));
}

#[test]
fn instances_that_never_pass_their_check_are_a_problem() {
    let mut cluster = Cluster::new(&["n1"]);
    cluster.put("/web", |app| (app.instances, app.checks.health) = (1, vec![tcp_check(3)]));
    cluster.run(59);
    assert_eq!(cluster.warnings(), []);
    cluster.run(1);
    assert_eq!(cluster.warnings().iter().map(text).collect::<String>(), "/web is down\n0 of 1 up.\ndrover why /web\n");
    cluster.check(Verdict::Healthy);
    cluster.run(10);
    cluster.put("/web", |app| app.instances = 3);
    cluster.run(299);
    assert_eq!(cluster.warnings(), []);
    cluster.run(1);
    assert_eq!(cluster.warnings()[0].message, "/web has only 1 of 3 instances up");
}

#[test]
fn what_agents_measure_leads_to_problems() {
    let disk = |bytes: u64, inodes: u64, has_volumes: bool| {
        json!({"fileSystems": [{
            "path": "/d", "hasVolumes": has_volumes, "usedBytes": bytes, "totalBytes": 100, "usedInodes": inodes, "totalInodes": 100,
        }]})
    };
    let keys = ["volume_full /db:data:0", "disk_full n1 /d"];
    let both = "volume /db:data:0 is nearly full; the disk of node n1 is nearly full";
    let state = with_database().state;
    // The condition of the node, what the volume uses, and whether both have had their notice.
    for (condition, used, is_notified, expected) in [
        (disk(89, 89, true), 89, false, ""),
        (disk(90, 0, true), 0, false, both),
        (disk(0, 90, true), 0, false, both),
        (disk(85, 0, true), 0, true, both),
        (disk(84, 0, true), 84, true, ""),
        (disk(0, 0, true), 100, false, "volume /db:data:0 is full"),
        (disk(100, 0, false), 90, false, "the disk of node n1 is full; volume /db:data:0 is nearly full"),
        (json!({"cutOff": ["a", "b"]}), 0, false, "the tasks of node n1 have no way out"),
        (json!({"unmeasured": "a"}), 0, false, "node n1 cannot measure a disk or a volume"),
        (json!({"takenPorts": "80"}), 0, false, "node n1 does not publish ports of its tasks: 80"),
        (json!({"memoryShortage": "a"}), 0, false, "node n1 has less memory than its tasks have reserved"),
    ] {
        let (mut state, reports) = (state.clone(), Reports::default());
        for key in keys.into_iter().filter(|_| is_notified) {
            state.problems.insert(key.to_owned(), Notice::new(notice::Subject::Cluster, notice::Cause::Problem, Timestamp(0)));
        }
        let find = || {
            let mut problems = Problems::default();
            usage_warnings::add(&state, &reports.now(), &[], 90, &mut problems);
            let messages: Vec<_> = problems.to_api().into_iter().map(|warning| warning.message).collect();
            (messages.join("; "), keys.map(|key| problems.is_kept_open(key)))
        };
        assert_eq!(find(), ("node n1 has not reported any measurements yet".to_owned(), [true; 2]), "for a new leader");
        let volume = json!([state.volumes.keys().next(), {"usedBytes": used, "isEnforced": true}]);
        let report = serde_json::from_value(json!({"condition": condition, "volumes": [volume]})).unwrap();
        reports.record(&AgentId::new("n1"), 1, report, &state);
        let are_full = [":0 is full", "n1 is full"].map(|end| expected.contains(end));
        assert_eq!(find(), (expected.to_owned(), are_full), "{condition}");
    }
}

#[test]
fn a_loopback_address_is_a_problem_if_there_are_other_nodes() {
    for (hosts, address, count) in [
        (&["n1"][..], "127.0.0.1", 0),
        (&["n1", "n2"], "127.0.1.1", 1),
        (&["n1", "n2"], "::1", 1),
        (&["n1", "n2"], "10.0.0.1", 0),
    ] {
        let mut cluster = Cluster::new(hosts);
        let mut info = cluster.state.agents.values().next().unwrap().info.as_ref().clone();
        info.address = address.parse().ok();
        cluster.apply(Command::AdmitAgent { info: Box::new(info), at: cluster.now.time });
        let messages: Vec<String> = cluster.warnings().into_iter().map(|warning| warning.message).collect();
        assert_eq!(messages, vec![format!("node n1 publishes the loopback address {address}"); count]);
        cluster.apply(Command::RecoverCluster { lost: Vec::new(), at: cluster.now.time });
        assert!(cluster.warnings().iter().all(|warning| !warning.message.contains("loopback")), "no node has connected");
    }
}

#[test]
fn an_app_waits_for_what_no_node_has_before_what_is_only_in_use() {
    let mut cluster = Cluster::new(&["n1"]);
    cluster.put("/busy", |app| (app.instances, app.resources.cpus_milli) = (1, 4000));
    cluster.run(10);
    cluster.put("/huge", |app| (app.instances, app.resources.cpus_milli, app.resources.mem_bytes) = (1, 1000, 100 << 30));
    cluster.run(20);
    assert_eq!(cluster.warnings()[0].message, "/huge waits for memory");
}

#[test]
fn a_cluster_without_nodes_can_run_nothing() {
    let warnings = Cluster::new(&[]).warnings();
    assert_eq!(warnings.len(), 1);
    assert_eq!(warnings[0].message, "the cluster has no nodes: nothing can run");
}

#[test]
fn edges_that_are_stuck_or_down_lead_to_warnings() {
    let cluster = Cluster::new(&["n1"]);
    let check = |report: EdgeReport, expected: &str| {
        let (mut edges, edge) = (Edges::default(), cluster.state.agents.keys().next().unwrap());
        edges.sent(edge, 1, 7, 0);
        edges.received(edge, 1, report);
        let mut problems = Problems::default();
        warnings::add_edges(&cluster.state, &edges, &mut problems);
        assert_eq!(problems.to_api().iter().map(text).collect::<String>(), expected);
    };
    check(EdgeReport::default(), "");
    check(
        EdgeReport { error: Some("cannot run haproxy".to_owned()), ..EdgeReport::default() },
        "edge n1 cannot apply changes\nCannot run haproxy.\n\
         It tries again. Until then it may not serve new apps and instances.\n\
         journalctl -e -u droverd-agent -u droverd-haproxy   # on n1\n",
    );
    check(
        EdgeReport { is_down: true, ..EdgeReport::default() },
        "HAProxy is not running on edge n1\nThe edge accepts no connection until HAProxy is started. After a planned stop, it first finishes its requests.\n\
         systemctl status droverd-haproxy   # on n1\n",
    );
}

#[test]
fn a_broken_network_is_an_error_on_an_edge() {
    for (is_edge, expected) in [(false, Severity::Warning), (true, Severity::Error)] {
        let (mut cluster, settings) = (Cluster::new(&["n1"]), NetworkSettings::default());
        cluster.apply(Command::SetNetwork { settings, at: cluster.now.time });
        let mut info = Box::new(cluster.state.agents["n1"].info.as_ref().clone());
        (info.is_edge, info.network) = (is_edge, Some(NodeNetwork { problem: Some("no wg".into()), ..NodeNetwork::default() }));
        cluster.apply(Command::AdmitAgent { info, at: cluster.now.time });
        assert_eq!(super::network::network_warnings(&cluster.state, &settings)[0].severity, Some(expected));
    }
}

#[test]
fn unresponsive_masters_lead_to_warnings() {
    let master = |name: &str, role, seen_ago_ms, reason: Option<&str>| {
        let (address, reason) = (format!("{name}:7071"), reason.map(str::to_owned));
        Master { id: 1, name: name.into(), address, role, lag: None, seen_ago_ms, knows: None, release: None, reason }
    };
    let masters = [
        master("n1", MasterRole::Leader, Some(0), None),
        master("n2", MasterRole::Learner, None, Some("n2:7071 cannot be reached: no such host")),
        master("n3", MasterRole::Follower, Some(6_000), None),
        master("n4", MasterRole::Follower, Some(900), Some("n4:7071 did not answer in time")),
        master("n5", MasterRole::Learner, Some(90), Some("it is catching up: 7 log entries to go")),
        master("n6", MasterRole::Follower, None, None),
    ];
    let mut warnings = Problems::default();
    warnings::add_masters(&masters, &mut warnings);
    let texts: Vec<String> = warnings.to_api().iter().map(text).collect();
    assert_eq!(
        texts,
        [
            "master n3 does not answer\nIf one more fails, nothing can be changed.\ndrover masters list\n",
            "master n2 cannot join\nn2:7071 cannot be reached: no such host.\n\
             It gets a vote once it answers and has caught up.\ndrover masters list\n",
        ]
    );
    for (unresponsive, next) in [
        (1, "If one more fails, nothing can be changed."),
        (2, "Nothing can be changed until a majority of the masters responds."),
    ] {
        let seen_ago_ms = |n: usize| if n < unresponsive { 6_000 } else { 0 };
        let masters = [0, 1, 2].map(|n| master("n", MasterRole::Follower, Some(seen_ago_ms(n)), None));
        let mut warnings = Problems::default();
        warnings::add_masters(&masters, &mut warnings);
        let all: Vec<Option<&str>> = warnings.by_harm().map(|row| row.warning.next.as_deref()).collect();
        assert_eq!(all, vec![Some(next); unresponsive]);
    }
}

#[test]
fn failed_jobs_lead_to_warnings() {
    let mut state = jobs::cluster(&[("free", ""), ("load", ""), ("report", "load")]);
    jobs::fail(&mut state, "load");
    let status = summary(&state, &mut TaskIndex::default(), &LaunchQueue::default(), Problems::default(), jobs::NOW);
    let run = |run: &NextRun| {
        let after = if run.after.is_empty() { String::new() } else { format!(" after {}", run.after.join(", ")) };
        format!("{} {}{after}", &run.at.to_string()[11..13], run.job)
    };
    assert_eq!(status.jobs.next_of_each.iter().map(run).collect::<Vec<_>>(), ["12 free", "12 load", "12 report after load"]);
    assert_eq!(
        status.jobs.upcoming.iter().map(run).collect::<Vec<_>>(),
        ["12 free", "12 load", "12 report after load", "13 free", "13 load", "14 free", "14 load", "15 free"]
    );
    assert_eq!(status.jobs.cells.iter().map(|cell| cell.state.as_str()).collect::<Vec<_>>(), ["failed", "waiting", "idle"]);
    let failed = status.warnings.iter().find(|warning| warning.message == "load failed").map(text).unwrap_or_default();
    assert_eq!(
        failed,
        "load failed\nOne dependent job is waiting.\n\
         Due again in 1 s. Continue its chain once the cause is gone.\ndrover jobs rerun load\n"
    );
}

#[test]
fn a_failed_job_has_the_message_of_the_run_that_failed() {
    let mut state = jobs::cluster(&[("load", "")]);
    let failed_at = jobs::fail(&mut state, "load");
    let load = JobName::parse("load").unwrap();
    let run = |state, at: Timestamp, attempt, message: &str| {
        let run = Run::new(&load, RunId::of(&load, at.0), at, Cause::Slot, at);
        Run { state: RunState::Done { state, at }, attempt, message: message.to_owned(), ..run }
    };
    state.jobs.get_mut("load").unwrap().record.history = [
        run(TaskState::Failed, failed_at, 2, "exited with status 1"),
        run(TaskState::Killed, failed_at + Millis(1000), 0, "killed on request"),
    ]
    .into_iter()
    .collect();
    let warnings = summary(&state, &mut TaskIndex::default(), &LaunchQueue::default(), Problems::default(), jobs::NOW).warnings;
    let failed = warnings.iter().find(|warning| warning.message == "load failed").unwrap();
    let texts = (failed.detail.as_deref(), failed.because.as_deref());
    assert_eq!(texts, (Some("after 3 attempts"), Some("Exited with status 1.")));
}

#[test]
fn a_run_waits_for_resources_or_for_the_previous_run() {
    let job = JobName::parse("etl").unwrap();
    let entry = |is_blocked, delayed_until| QueuedLaunch {
        since: Timestamp(0),
        count: 1,
        job: Some(job.clone()),
        delayed_until,
        is_blocked,
        fits_nowhere: true,
    };
    let minute = Timestamp(60_000);
    for (behind, delayed_until, now, expect) in [
        (false, None, minute, vec!["etl waits for a node"]),
        (true, None, minute, vec!["etl waits for the run before it to end"]),
        (false, Some(minute), minute, vec![]),
        (false, None, Timestamp(1), vec![]),
    ] {
        let queued = |slot| (LaunchKey::Run(RunId::of(&job, slot)), entry(behind, delayed_until));
        let queue: LaunchQueue = [1, 2].into_iter().map(queued).collect();
        let mut warnings = Problems::default();
        warnings::add_runs(&ClusterState::default(), &queue, now, &mut warnings);
        let messages: Vec<&str> = warnings.by_harm().map(|row| row.warning.message.as_str()).collect();
        assert_eq!(messages, expect, "one line for both runs");
    }
}

#[test]
fn the_status_of_a_large_cluster_is_short() {
    const NODES: u32 = 10_000;
    const APPS: u32 = 5_000;
    const TASKS: u32 = 100_000;
    let mut small = Cluster::new(&["n1"]);
    small.put("/web", |app| app.instances = 1);
    small.run(10);
    let (agent, record) = (&small.state.agents[&AgentId::new("n1")], &small.state.apps["/web"]);
    let task = small.state.tasks.values().next().unwrap();
    let mut state = ClusterState::at_newest_version();
    for n in 0..NODES {
        let mut agent = agent.clone();
        let info = std::sync::Arc::make_mut(&mut agent.info);
        (info.id, info.host) = (AgentId::new(uuid::Uuid::from_u128(n.into()).to_string()), format!("n{n}"));
        state.agents.insert(agent.info.id.clone(), agent);
    }
    for n in 0..APPS {
        let mut record = record.clone();
        record.app.id = AppId::parse(&format!("/group-{}/app-{n}", n % 50)).unwrap();
        record.app.instances = TASKS / APPS + u32::from(n % 100 == 0);
        state.apps.insert(record.app.id.clone(), record);
    }
    let (apps, agents): (Vec<AppId>, Vec<AgentId>) =
        (state.apps.keys().cloned().collect(), state.agents.keys().cloned().collect());
    for n in 0..TASKS {
        let app = &apps[(n % APPS) as usize];
        let mut task = task.clone();
        (task.id, task.agent) = (TaskId::of_app(app, &n.to_string()), agents[(n % NODES) as usize].clone());
        let Workload::App { version, .. } = task.spec.workload else { panic!("it is an app's") };
        Arc::make_mut(&mut task.spec).workload = Workload::App { app: app.clone(), version };
        state.tasks.insert(task.id.clone(), task);
    }
    state.rebuild_indexes();
    let mut index = TaskIndex::default();
    index.update(&state, small.now.time);
    let started_at = Instant::now();
    let status = summary(&state, &mut index, &LaunchQueue::default(), Problems::default(), small.now.time);
    let took = started_at.elapsed();
    let text = serde_json::to_string(&status).unwrap();
    eprintln!("the status of {NODES} nodes and {TASKS} tasks takes {took:?} and {}", words::bytes(text.len() as u64));
    assert_eq!((status.apps.total, status.apps.healthy, status.apps.states["deploying"]), (APPS, APPS - 50, 50));
    assert_eq!(status.apps.instances.unwrap().up, TASKS);
    assert!(text.len() < 16_384, "{} bytes", text.len());
}

/// The agent reports what its node grants.
fn grant(cluster: &mut Cluster, host: &str, permissions: &serde_json::Value) {
    let mut info = serde_json::to_value(&cluster.state.agents[&AgentId::new(host)].info).unwrap();
    info["permissions"] = permissions.clone();
    cluster.apply(Command::AdmitAgent { info: serde_json::from_value(info).unwrap(), at: cluster.now.time });
}

#[test]
fn an_app_that_runs_and_could_not_start_again_has_a_warning() {
    let needs = [
        (Some("nobody"), None, json!({"users": ["nobody"]}), "tasks may not run as nobody"),
        (None, Some(("AmbientCapabilities", "CAP_NET_ADMIN")), json!({"capabilities": ["CAP_NET_ADMIN"]}), "CAP_NET_ADMIN"),
        (None, Some(("LoadCredential", "key:/run/key")), json!({"credentials": {"/web": ["/run/key"]}}), "/run/key"),
    ];
    for (user, property, granted, cause) in needs {
        let mut cluster = Cluster::new(&["n1"]);
        cluster.put("/web", |app| {
            app.user = user.map(Into::into);
            app.properties.extend(property.map(|(name, value)| (name.to_owned(), value.to_owned())));
        });
        cluster.run(30);
        cluster.admit("n2", "n2");
        assert_eq!(cluster.warnings(), [], "agents of a release without grants");

        grant(&mut cluster, "n1", &json!({}));
        grant(&mut cluster, "n2", &json!({}));
        let warnings: String = cluster.warnings().iter().map(text).collect();
        assert!(warnings.starts_with("/web could not start again\nn1: ") && warnings.contains(cause), "{warnings}");
        grant(&mut cluster, "n2", &granted);
        assert_eq!(cluster.warnings(), [], "it would start on n2");

        let pin = Constraint { field: "hostname".into(), operator: Operator::Is, value: Some("n1".into()) };
        cluster.put("/web", |app| app.constraints = vec![pin]);
        assert!(cluster.warnings().iter().any(|warning| warning.message == "/web could not start again"), "it is tied to n1");
    }
}

#[test]
fn an_app_is_deployed_when_its_unreachable_instance_has_been_replaced() {
    let mut cluster = Cluster::new(&["n1", "n2"]);
    let kept = UnreachableStrategy::After { inactive: Millis::from_secs(60), expunge: Millis::from_secs(600) };
    cluster.put("/web", |app| (app.instances, app.unreachable) = (2, kept));
    cluster.run(10);
    cluster.cut.insert(AgentId::new("n1"));
    for (seconds, expected) in [(30, (2, false)), (60, (3, true))] {
        cluster.run(seconds);
        let progress = drover_api::drover::DeployProgress::of(&cluster.state, &cluster.state.apps["/web"], cluster.now.time);
        assert_eq!((progress.instances.len(), progress.is_deployed), expected);
    }
}
