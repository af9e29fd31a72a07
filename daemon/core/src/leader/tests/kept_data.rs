//! `rollout.keepData`. The leader is lost after every step, and its copies take no time unless a test holds them.

use super::*;
use crate::decide::kept_data::expirations;
use crate::decide::transfers::{Need, have_tasks_stopped, need};
use crate::decide::ways_back::{NEWER_DATA, newer_data_in};
use crate::model::apps::one_off::OneOffCommand;
use crate::model::apps::rollout::RolloutPolicy;
use crate::model::cluster::notice::{Cause, Notice, Subject};
use crate::model::cluster::principal::Grant;
use crate::model::cluster::reflinks::REFLINKS;
use crate::model::ids::{GroupId, VolumeId};
use crate::model::tasks::image::{Container, ContainerKind, ImageSource};
use crate::model::volumes::kept_data::{DataOutcome, KeepChange, OFF};
use crate::model::volumes::standby::{Round, Standby, StandbyId, StandbyPolicy, StandbyStep};
use crate::model::volumes::volume::{Volume, VolumeOwner, VolumeRequest};
use crate::model::volumes::volume_change::VolumeChange;
use crate::model::volumes::volume_copy::Directory;
use crate::model::volumes::volume_transfer::Transfer;
use crate::requests::{access, data_rollback};

const DAY: u64 = 86_400_000;

const POLICY: RolloutPolicy = RolloutPolicy {
    deadline: Some(Millis(10_000)),
    canary: 0,
    promote: None,
    rollback: true,
    max_errors: None,
    keep_data: Some(Millis(DAY)),
};

type Operation = fn(&mut Nodes);

/// A cluster whose directories have contents: the programs that have been launched with them, in order.
struct Nodes {
    sim: Sim,
    contents: BTreeMap<VolumeId, Vec<String>>,
    /// Whether transfers stay as they are.
    is_stalled: bool,
}

fn line(program: &Program) -> String {
    let Program::Shell(line) = program else { panic!("{program:?}") };
    line.clone()
}

fn with_volume(app: &mut App) {
    app.options.volumes = vec![VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() }];
    (app.instances, app.program) = (1, Program::Shell("v1".into()));
}

impl Nodes {
    fn new(has_reflinks: bool, edit: impl FnOnce(&mut App)) -> Self {
        let mut nodes = Self { sim: Sim::new(&["b1"]), contents: BTreeMap::new(), is_stalled: false };
        let mut info = AgentInfo::clone(&nodes.sim.state.agents["b1"].info);
        info.abilities.extend(has_reflinks.then(|| REFLINKS.to_owned()));
        nodes.sim.apply(Command::AdmitAgent { info: Box::new(info), at: nodes.sim.now }).result.unwrap();
        nodes.sim.put(edit);
        nodes.pass(1);
        nodes
    }

    fn database() -> Self {
        Self::new(false, |app| {
            with_volume(app);
            app.rollout = POLICY;
        })
    }

    /// `/web` migrates `/db`.
    fn shop() -> Self {
        Self::shop_with(with_volume)
    }

    fn shop_with(database: fn(&mut App)) -> Self {
        let mut nodes = Self::new(false, |app| (app.program, app.rollout) = (Program::Shell("v1".into()), POLICY));
        nodes.sim.put_app("/db", database, false);
        nodes.pass(1);
        nodes.change(|app| {
            app.before_deploy = Some(Box::new(OneOffCommand { program: Program::Shell("m".into()), timeout: Millis(60_000) }));
            (app.program, app.dependencies) = (Program::Shell("v2".into()), ["/db".to_owned()].into());
        });
        nodes
    }

    fn step(&mut self) -> bool {
        // A leader that has only just been elected fails no rollout.
        let leading_since = self.sim.scheduler.leading_since;
        self.sim.new_leader();
        self.sim.scheduler.leading_since = leading_since;
        let has_decided = self.sim.decide_and_apply();
        for task in self.sim.state.tasks.values().filter(|task| task.state == TaskState::Staging) {
            for id in task.spec.volume_ids() {
                let content = self.contents.entry(id.clone()).or_default();
                content.push(line(&task.spec.program));
                content.dedup();
            }
        }
        let transfers: Vec<String> = self.sim.state.transfers().cloned().collect();
        let has_worked = transfers.iter().filter(|id| self.work(id)).count() > 0;
        self.sim.agents_act() || has_decided || has_worked
    }

    fn work(&mut self, id: &str) -> bool {
        let (state, transfer) = (&self.sim.state, id.to_owned());
        let volumes: Vec<Volume> = state.volumes_in_transfer(id).cloned().collect();
        let stops = volumes[0].phase.keeping().is_none_or(|keeping| keeping.stops);
        let change = match need(state, id, &|_| false) {
            Some(Need::End(change)) => return self.propose(*change),
            _ if self.is_stalled => return false,
            _ if stops && !have_tasks_stopped(state, id) => return self.propose(VolumeChange::StopTasks { transfer }),
            Some(Need::Keep) => VolumeChange::Keep(KeepChange::FinishCopy { set: transfer, moment: self.sim.now }),
            _ => VolumeChange::Switch { transfer },
        };
        for volume in volumes {
            self.contents.insert(volume.phase.transfer().unwrap().copy_of(&volume.id), self.contents[&volume.id].clone());
        }
        self.propose(change)
    }

    fn propose(&mut self, change: VolumeChange) -> bool {
        self.sim.apply(Command::ChangeVolumes { change: Box::new(change), at: self.sim.now }).result.is_ok()
    }

    fn pass(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.sim.pass(1000);
            assert!((0..100).any(|_| !self.step()), "it never settles");
            // The version to which a rollback returns works.
            self.sim.crashing &= self.record().failed_rollout.is_none();
        }
    }

    fn change(&mut self, edit: impl FnOnce(&mut App)) {
        self.sim.put_by_force(edit);
        self.pass(1);
    }

    fn deploy(&mut self, version: &str, crashes: bool) {
        self.sim.crashing = crashes;
        self.change(|app| app.program = Program::Shell(version.into()));
    }

    fn record(&self) -> &crate::state::AppRecord {
        &self.sim.state.apps["/web"]
    }

    fn volume(&self) -> Volume {
        self.sim.state.volumes.values().next().unwrap().clone()
    }

    fn abort(&mut self) {
        let transfer = self.sim.state.transfers().next().unwrap().clone();
        assert!(self.propose(VolumeChange::Abort { transfer, why: "the disk is full".into() }));
    }

    fn start_move(&mut self) {
        self.sim.connect("a1");
        let transfer = Transfer::new("move", &self.sim.state.agents["a1"].info, self.sim.now);
        assert!(self.propose(VolumeChange::StartMove { volumes: vec![self.volume().id], transfer }));
    }

    /// The next instance terminates with this status, and the masters get no other.
    fn end_next(&mut self, is_cut: bool, edit: fn(&mut TaskStatus)) {
        let task = loop {
            self.sim.pass(1000);
            self.sim.decide_and_apply();
            if let Some(task) = self.sim.state.tasks.values().next() {
                break task.clone();
            }
        };
        if is_cut {
            self.sim.apply(Command::MarkAgentUnreachable { agent: task.agent.clone(), at: self.sim.now }).result.unwrap();
            self.sim.connect("b1");
        }
        let mut status = TaskStatus { invocation: Some("1".into()), ..self.sim.status(&task.id, 5, TaskState::Failed) };
        edit(&mut status);
        self.sim.apply(Command::RecordStatus { agent: task.agent, status: Box::new(status), at: self.sim.now }).result.unwrap();
    }

    fn end_migration(&mut self) {
        let task = self.sim.state.tasks.values().find(|task| task.is_migration()).unwrap().clone();
        self.contents.get_mut(&self.volume().id).unwrap().push("m".into());
        self.sim.report(&task.agent, &task.id, task.seq + 1, TaskState::Finished);
        self.pass(2);
    }

    fn rollback(&self) -> Result<(Command, Vec<String>), data_rollback::Error> {
        self.rollback_with(false)
    }

    fn rollback_with(&self, force: bool) -> Result<(Command, Vec<String>), data_rollback::Error> {
        let limits = change::Limits { apps: 9, instances: 9, instances_total: 9, kill_grace: Millis(DAY) };
        let (deployment, now) = (DeploymentId::new(format!("r{}", self.sim.entry)), self.sim.now);
        let request = data_rollback::Request { version: None, set: None, force, deployment, now };
        data_rollback::plan(&self.sim.state, self.record(), limits, request).map(|plan| (plan.command, plan.warnings))
    }

    fn roll_back(&mut self) {
        self.sim.crashing = false;
        self.sim.apply(self.rollback().unwrap().0).result.unwrap();
    }

    fn expire(&mut self, after: u64) {
        for command in expirations(&self.sim.state, self.sim.now + Millis(after)) {
            self.sim.apply(command).result.unwrap();
        }
    }

    /// `DEFINITION: DATA | COPY | …`. A copy without an end has a `!`.
    fn summary(&self) -> String {
        let state = &self.sim.state;
        let mark = |copy: &Volume| if state.copies.kept.contains_key(&copy.id) { "" } else { "!" };
        let mut copies: Vec<String> =
            state.copies.all().map(|copy| format!(" | {}{}", self.contents[&copy.id].join(" "), mark(copy))).collect();
        copies.sort();
        let data = state.volumes.values().map(|volume| self.contents[&volume.id].join(" ")).collect::<String>();
        format!("{}: {data}{}", line(&self.record().app.program), copies.concat())
    }
}

#[test]
fn data_only_returns_by_itself_if_the_new_version_has_certainly_never_been_ready() {
    const RETURNED: &str = "v1: v1 | v1 v2!";
    const HELD: &str = "v2: v1 v2 | v1";
    #[rustfmt::skip]
    let cases: [(&str, Operation, &str); 12] = [
        ("it only crashes", |_| {}, RETURNED),
        ("its node loses power", |it| it.end_next(true, |status| status.reason = Reason::Reboot), RETURNED),
        ("its agent has seen it ready", |it| it.end_next(false, |status| status.health.was_ready = true), HELD),
        ("it has run out of contact", |it| it.end_next(true, |_| {}), HELD),
        ("its end is unknown", |it| it.end_next(false, |status| status.state = TaskState::Lost), HELD),
        ("its volume is moved", Nodes::start_move, HELD),
        ("its agent is downgraded", |it| {
            let mut info = AgentInfo::clone(&it.sim.state.agents["b1"].info);
            assert!(info.abilities.remove("local-copies"));
            it.sim.apply(Command::AdmitAgent { info: Box::new(info), at: it.sim.now }).result.unwrap();
        }, HELD),
        ("its repair fails too", |it| it.deploy("v3", true), "v1: v1 | v1 v2 v3!"),
        ("its repair works", |it| it.deploy("v3", false), "v3: v1 v2 v3 | v1"),
        ("the old definition is applied", |it| it.deploy("v1", false), "v1: v1 v2 v1 | v1"),
        ("it has no rollback", |it| it.change(|app| app.rollout.rollback = false), HELD),
        ("its copy is deleted", |it| {
            let volume = it.sim.state.copies.all().next().unwrap().id.clone();
            assert!(it.propose(VolumeChange::DeleteVolume { volume, is_forced: false }));
        }, "v2: v1 v2"),
    ];
    for (name, operation, expected) in cases {
        let mut nodes = Nodes::database();
        nodes.deploy("v2", true);
        assert_eq!(nodes.summary(), HELD, "{name}");
        operation(&mut nodes);
        nodes.pass(40);
        assert_eq!(nodes.summary(), expected, "{name}");
        assert_eq!(nodes.sim.really_running(), 1, "{name}");
    }
}

#[test]
fn restored_masters_do_not_give_data_that_may_be_migrated_to_the_old_version() {
    let mut nodes = Nodes::database();
    nodes.sim.put_by_force(|app| app.program = Program::Shell("v2".into()));
    assert!(nodes.record().policy().rollback);
    nodes.sim.apply(Command::RecoverCluster { lost: Vec::new(), at: nodes.sim.now }).result.unwrap();
    assert!(!nodes.record().policy().rollback);
}

#[test]
fn restored_masters_start_no_old_version_without_kept_data_either() {
    for has_command in [false, true] {
        let mut nodes = Nodes::new(false, |app| {
            with_volume(app);
            app.rollout = RolloutPolicy { keep_data: None, ..POLICY };
        });
        let command = OneOffCommand { program: Program::Shell("m".into()), timeout: Millis(60_000) };
        nodes.sim.put_by_force(|app| {
            (app.program, app.before_deploy) = (Program::Shell("v2".into()), has_command.then(|| Box::new(command)));
        });
        nodes.sim.apply(Command::RecoverCluster { lost: Vec::new(), at: nodes.sim.now }).result.unwrap();
        nodes.sim.connect("b1");
        // The lost masters have replaced the old instance, and all that starts now fails.
        for _ in 0..60 {
            for task in nodes.sim.state.tasks.values().cloned().collect::<Vec<_>>() {
                let status = Box::new(nodes.sim.status(&task.id, 9, TaskState::Failed));
                nodes.sim.apply(Command::RecordStatus { agent: task.agent, status, at: nodes.sim.now }).result.unwrap();
            }
            nodes.sim.pass(1000);
            nodes.sim.decide_and_apply();
            assert!(nodes.sim.state.tasks.values().all(|task| line(&task.spec.program) != "v1"), "{has_command}");
        }
        assert!(nodes.record().has_failed_rollout() && line(&nodes.record().app.program) == "v2", "{has_command}");
    }
}

#[test]
fn a_failed_rollout_replaces_a_lost_instance_whose_data_the_healthy_version_must_not_get() {
    for keep_data in [None, POLICY.keep_data] {
        let mut nodes = Nodes::new(false, |app| {
            with_volume(app);
            app.rollout = RolloutPolicy { rollback: false, keep_data, ..POLICY };
        });
        nodes.deploy("v2", true);
        while nodes.sim.state.tasks.is_empty() {
            nodes.sim.pass(1000);
            nodes.sim.decide_and_apply();
        }
        let task = nodes.sim.state.tasks.values().next().unwrap().clone();
        nodes.sim.cut.insert(task.agent.clone());
        nodes.sim.apply(Command::MarkAgentUnreachable { agent: task.agent.clone(), at: nodes.sim.now }).result.unwrap();
        nodes.deploy("v3", false);
        nodes.pass(30);
        assert!(nodes.record().has_failed_rollout() && line(&task.spec.program) == "v2");

        nodes.sim.cut.clear();
        nodes.sim.connect("b1");
        nodes.sim.report(&task.agent, &task.id, 9, TaskState::Lost);
        nodes.pass(30);
        assert_eq!(nodes.contents[&nodes.volume().id].join(" "), "v1 v2 v3", "{keep_data:?}");
    }
}

#[test]
fn the_masters_are_saved_again_when_a_rollout_has_finished() {
    use crate::model::cluster::secret::SealedValue;
    use crate::model::volumes::backup::{BackupChange, Destination};
    let mut nodes = Nodes::database();
    let settings = SealedValue { key: crate::model::ids::SecretKeyId::new("k"), sealed: String::new(), is_binary: false };
    let destination = Destination { address: "/mnt".into(), key_id: "r".into(), settings, since: nodes.sim.now };
    let change = Box::new(BackupChange::SetDestination { destination, key_before: nodes.sim.state.secret_key.clone() });
    nodes.sim.apply(Command::ChangeBackups { change, at: nodes.sim.now }).result.unwrap();
    nodes.sim.put_by_force(|app| app.program = Program::Shell("v2".into()));
    let at_start = nodes.sim.state.last_change();
    nodes.pass(5);
    assert!(nodes.record().rollout.is_none() && at_start.is_some() && nodes.sim.state.last_change() > at_start);
}

#[test]
fn the_last_status_of_the_stopped_instance_decides() {
    for (was_ready, expected) in [(false, "v1: v1 | v1 v2!"), (true, "v2: v1 v2 | v1")] {
        let mut nodes = Nodes::database();
        nodes.deploy("v2", true);
        // The agent reports nothing until the deadline is over, and is not yet taken for unreachable.
        for _ in 0..30 {
            nodes.sim.pass(1000);
            nodes.sim.decide_and_apply();
        }
        assert!(nodes.record().is_ending_trial() && nodes.record().failed_rollout.is_none());
        let task = nodes.sim.state.tasks.values().next().unwrap().clone();
        let mut status = nodes.sim.status(&task.id, 5, TaskState::Killed);
        status.health.was_ready = was_ready;
        nodes
            .sim
            .apply(Command::RecordStatus { agent: task.agent, status: Box::new(status), at: nodes.sim.now })
            .result
            .unwrap();
        nodes.pass(40);
        assert_eq!(nodes.summary(), expected);
    }
}

#[test]
fn the_old_instance_serves_until_its_copy_is_nearly_made() {
    #[rustfmt::skip]
    let cases: [(&str, Operation, &str, bool); 6] = [
        ("it takes longer than the deadline", |it| it.pass(30), "v2: v1 v2 | v1", false),
        ("it does not fit", Nodes::abort, "v1: v1", true),
        ("another version is applied", |it| it.deploy("v3", false), "v3: v1 v3 | v1", false),
        ("the change is taken back", |it| it.deploy("v1", false), "v1: v1", true),
        ("it is turned off", |it| it.change(|app| app.rollout.keep_data = Some(OFF)), "v2: v1 v2", false),
        ("its node is lost for a while", |it| {
            it.sim.cut.insert(AgentId::new("b1"));
            it.sim.apply(Command::MarkAgentUnreachable { agent: AgentId::new("b1"), at: it.sim.now }).result.unwrap();
            it.pass(2);
            it.sim.cut.clear();
            it.sim.connect("b1");
        }, "v2: v1 v2 | v1", false),
    ];
    for (name, operation, expected, stays) in cases {
        let mut nodes = Nodes::database();
        let old = nodes.sim.state.tasks.keys().next().unwrap().clone();
        nodes.is_stalled = true;
        nodes.deploy("v2", false);
        assert!(nodes.volume().phase.keeping().is_some() && nodes.sim.state.tasks[&old].is_running(), "{name}");
        operation(&mut nodes);
        nodes.is_stalled = false;
        nodes.pass(5);
        assert_eq!((nodes.summary().as_str(), nodes.sim.state.tasks.contains_key(&old)), (expected, stays), "{name}");
        assert!(nodes.record().rollout.is_none() && nodes.sim.state.transfers().next().is_none(), "{name}");
    }
}

#[test]
fn only_other_code_gets_a_copy_and_waits_for_a_move() {
    #[rustfmt::skip]
    let cases: [(Operation, &str); 6] = [
        (|it| it.sim.edit(Edit::Restart), "v1: v1"),
        (|it| it.change(|app| app.resources.mem_bytes /= 2), "v1: v1"),
        (|it| it.change(|app| (app.program, app.resources.cpus_milli) = (Program::Shell("v2".into()), 100_000)), "v1: v1"),
        (|it| it.change(|app| (app.program, app.instances) = (Program::Shell("v2".into()), 2)), "v2: v1 v2v2"),
        (|it| {
            it.change(|app| (app.program, app.instances) = (Program::Shell("v2".into()), 0));
            it.change(|app| app.instances = 1);
        }, "v2: v1 v2 | v1"),
        (|it| {
            it.is_stalled = true;
            it.start_move();
            it.deploy("v2", false);
            it.pass(30);
            it.is_stalled = false;
        }, "v2: v1 v2 | v1"),
    ];
    for (number, (operation, expected)) in cases.into_iter().enumerate() {
        let mut nodes = Nodes::database();
        operation(&mut nodes);
        nodes.pass(40);
        assert_eq!(nodes.summary(), expected, "case {number}");
    }
}

#[test]
fn an_operator_returns_to_the_data_of_a_version_that_has_served() {
    #[rustfmt::skip]
    let cases: [Operation; 3] = [
        |it| it.deploy("v2", false),
        |it| {
            it.deploy("v2", true);
            it.end_next(false, |status| status.health.was_ready = true);
            it.pass(2);
        },
        |it| {
            it.deploy("v2", false);
            it.change(|app| app.instances = 0);
        },
    ];
    for (number, operation) in cases.into_iter().enumerate() {
        let mut nodes = Nodes::database();
        assert_eq!(nodes.rollback().err(), Some(data_rollback::Error::NoData(Vec::new())));
        operation(&mut nodes);
        nodes.roll_back();
        assert_eq!(nodes.summary(), "v1: v1 | v1 v2!", "case {number}");
        nodes.change(|app| app.instances = 1);
        nodes.pass(5);
        nodes.expire(9 * DAY);
        assert_eq!((nodes.summary().as_str(), nodes.sim.really_running()), ("v1: v1 | v1 v2!", 1), "case {number}");
    }
}

#[test]
fn two_sets_stay_until_their_end_unless_they_may_be_the_only_data() {
    let lose_node: Operation =
        |it| it.sim.apply(Command::MarkAgentUnreachable { agent: AgentId::new("b1"), at: it.sim.now }).result.unwrap();
    #[rustfmt::skip]
    let cases: [(Operation, u64, &str); 7] = [
        (|_| {}, DAY - 10_000, "v3: v1 v2 v3 | v1 | v1 v2"),
        (|_| {}, DAY, "v3: v1 v2 v3"),
        (|it| it.deploy("v4", false), 0, "v4: v1 v2 v3 v4 | v1 v2 | v1 v2 v3"),
        (|it| it.deploy("v4", true), 2 * DAY, "v4: v1 v2 v3 v4 | v1 v2 v3"),
        (lose_node, 2 * DAY, "v3: v1 v2 v3 | v1 | v1 v2"),
        (|it| assert!(it.propose(VolumeChange::Wipe { volume: it.volume().id })), 2 * DAY, "v3:  | v1 | v1 v2"),
        (|it| it.sim.apply(Command::RecoverCluster { lost: Vec::new(), at: it.sim.now }).result.unwrap(), 2 * DAY, "v3: v1 v2 v3 | v1 v2! | v1!"),
    ];
    for (number, (operation, after, expected)) in cases.into_iter().enumerate() {
        let mut nodes = Nodes::database();
        nodes.deploy("v2", false);
        nodes.deploy("v3", false);
        operation(&mut nodes);
        nodes.expire(after);
        assert_eq!(nodes.summary(), expected, "case {number}");
    }
}

#[test]
fn a_migration_waits_for_the_copy_of_its_dependencies_and_only_an_operator_undoes_it() {
    let mut nodes = Nodes::shop();
    let database = nodes.sim.state.task_of_instance(&VolumeOwner::App(AppId::parse("/db").unwrap()), 0).unwrap().id.clone();
    nodes.end_migration();
    nodes.is_stalled = true;
    nodes.deploy("v3", false);
    nodes.pass(30);
    assert!(!nodes.sim.state.tasks.values().any(Task::is_migration));
    nodes.is_stalled = false;
    nodes.pass(1);
    nodes.end_migration();
    assert_eq!(nodes.summary(), "v3: v1 m m | v1 | v1 m");
    assert!(nodes.sim.state.tasks[&database].is_running());

    let (command, warnings) = nodes.rollback().unwrap();
    assert_eq!(warnings, Vec::<String>::new());
    let deployer = |path| Grant::Deployer { path: GroupId::parse(path).unwrap(), exec: false, resource_roles: BTreeSet::new() };
    let redefinition =
        edit_app(&nodes.sim.state, "/web", |app| app.program = Program::Shell("v4".into()), true, 0, nodes.sim.now);
    for command in [&command, &redefinition] {
        assert_eq!(access::check_all(&deployer("/"), [command], &nodes.sim.state), Ok(()));
        let forbidden = access::check_all(&deployer("/web"), [command], &nodes.sim.state).unwrap_err();
        assert!(forbidden.objects.concat().contains("/db"), "{forbidden}");
    }

    nodes.roll_back();
    assert!(nodes.sim.state.tasks.values().all(|task| task.kill.is_some()), "no newer code writes the old data");
    nodes.pass(3);
    assert_eq!(nodes.summary(), "v2: v1 m v1 | v1 | v1 m m!");
    let launched = nodes.sim.state.tasks_of_app(&nodes.record().app.id).map(|task| line(&task.spec.program));
    assert_eq!(launched.collect::<String>(), "v2v2v2");
    nodes.deploy("v3", false);
    assert!(nodes.sim.state.tasks.values().any(Task::is_migration), "its migration was undone");
}

#[test]
fn a_database_starts_on_its_returned_data_only_after_the_newer_version_has_stopped() {
    for is_stopping in [false, true] {
        let mut nodes = Nodes::shop();
        nodes.end_migration();
        if is_stopping {
            nodes.sim.put_by_force(|app| app.instances = 0);
            nodes.sim.decide_and_apply();
        }
        nodes.roll_back();
        let owner = VolumeOwner::App(AppId::parse("/db").unwrap());
        let old = nodes.sim.state.task_of_instance(&owner, 0).unwrap().clone();
        nodes.sim.report(&old.agent, &old.id, old.seq + 1, TaskState::Killed);
        for _ in 0..3 {
            nodes.sim.pass(1000);
            nodes.sim.decide_and_apply();
        }
        assert!(nodes.sim.state.task_of_instance(&owner, 0).is_none(), "{is_stopping}");
        nodes.pass(3);
        assert!(nodes.sim.state.task_of_instance(&owner, 0).is_some_and(Task::is_running), "{is_stopping}");
    }
}

#[test]
fn a_system_with_reflinks_heals_by_default_and_never_fails_for_its_copy() {
    let slow: Operation = |it| {
        it.deploy("v2", true);
        it.end_next(false, |status| status.health.was_ready = true);
    };
    let full: Operation = |it| {
        it.is_stalled = true;
        it.deploy("v2", true);
        it.abort();
    };
    let bad: Operation = |it| it.deploy("v2", true);
    for (has_reflinks, keep_data, operation, expected) in [
        (true, None, bad, "v1: v1 | v1 v2!"),
        (true, None, slow, "v2: v1 v2 | v1"),
        (true, None, full, "v2: v1 v2"),
        (true, Some(OFF), bad, "v2: v1 v2"),
        (false, None, bad, "v2: v1 v2"),
    ] {
        let mut nodes = Nodes::new(has_reflinks, with_volume);
        let source = ImageSource { is_system: true, ..ImageSource::new("/nix/store/system") };
        let system = Container { source, kind: ContainerKind::Mesos, options: Default::default() };
        let mut app = App { container: Some(Box::new(system)), ..nodes.record().app.clone() };
        (app.program, app.rollout.keep_data) = (Program::Shell("v2".into()), keep_data);
        let (id, based_on) = (app.id.clone(), Some(app.version));
        let change = crate::state::AppChange { id, based_on, to: Some(app), ownership: None, notifies_rollback: false };
        // These agents boot no systems, so a plain app gets the guard that the system would have.
        let guard = nodes.sim.state.guard_for(&change).map(Box::new);
        nodes.sim.put(|app| app.program = Program::Shell("v2".into()));
        nodes.sim.state.apps.get_mut("/web").unwrap().rollout.as_mut().unwrap().guard = guard;
        operation(&mut nodes);
        nodes.pass(320);
        assert_eq!(nodes.summary(), expected, "{has_reflinks} {keep_data:?}");
        assert_eq!(nodes.record().failed_rollout.is_some(), expected.starts_with("v1"));
    }
}

#[test]
fn after_a_restore_of_the_masters_only_a_copy_that_a_task_has_had_keeps_its_volume_waiting() {
    for (is_in_backup, is_kept) in [(true, true), (false, true), (true, false), (false, false)] {
        let mut nodes = Nodes::database();
        let earlier = nodes.sim.state.clone();
        nodes.deploy("v2", false);
        let (volume, copy, at) = (nodes.volume(), nodes.sim.state.copies.all().next().unwrap().clone(), nodes.sim.now);
        let mut state = if is_in_backup { nodes.sim.state.clone() } else { earlier };
        state.apply(&Command::RecoverCluster { lost: Vec::new(), at }).result.unwrap();
        let listed = [(&volume, false), (&copy, is_kept)].map(|(one, is_kept)| Directory {
            id: one.id.clone(),
            volume: one.to_string(),
            group: "/".into(),
            created_at: at,
            standby: None,
            is_kept,
        });
        for _ in 0..2 {
            let mut changes = state.plan_found_kept(&volume.agent, &listed);
            changes.extend(state.plan_listing(&volume.agent, Some(listed.as_slice())));
            for change in changes {
                state.apply(&Command::ChangeVolumes { change: Box::new(change), at }).result.unwrap();
            }
        }
        assert!(state.copies.get(&copy.id).is_some() && state.copies.kept.is_empty(), "{is_in_backup} {is_kept}");
        assert_eq!(state.copies.found.is_empty(), is_kept, "{is_in_backup}");
    }
}

#[test]
fn attempts_at_a_migration_do_not_displace_the_data_from_before_the_first() {
    let mut nodes = Nodes::shop();
    nodes.end_migration();
    for attempt in 1..=3 {
        nodes.deploy("v3", false);
        let task = nodes.sim.state.tasks.values().find(|task| task.is_migration()).unwrap().clone();
        nodes.contents.get_mut(&nodes.volume().id).unwrap().push(format!("h{attempt}"));
        nodes.sim.report(&task.agent, &task.id, task.seq + 1, TaskState::Failed);
        nodes.pass(5);
        nodes.expire(0);
    }
    assert_eq!(nodes.summary(), "v2: v1 m h1 h2 h3 | v1 m | v1 m h1 h2");
}

#[test]
fn a_return_needs_force_while_a_task_that_it_must_stop_is_on_a_node_that_is_not_up() {
    let moved: fn() -> Nodes = || {
        let mut nodes = Nodes::database();
        nodes.deploy("v2", false);
        nodes.pass(10);
        nodes.start_move();
        nodes.pass(10);
        assert_eq!(nodes.rollback().unwrap().1, ["/web returns to b1, which has the copy"]);
        nodes
    };
    let beside_database: fn() -> Nodes = || {
        let mut nodes = Nodes::shop();
        nodes.sim.connect("a1");
        nodes.end_migration();
        assert!(nodes.sim.hosts().contains(&"a1") && nodes.rollback().is_ok());
        nodes
    };
    for (make, is_absent) in [(moved, false), (moved, true), (beside_database, false), (beside_database, true)] {
        let mut nodes = make();
        let (agent, at) = (AgentId::new("a1"), nodes.sim.now);
        let loss = match is_absent {
            true => Command::MarkAgentAbsent { agent, absence: Some(Millis(DAY)), at },
            false => Command::MarkAgentUnreachable { agent, at },
        };
        nodes.sim.apply(loss).result.unwrap();
        let Err(data_rollback::Error::MayRun(why)) = nodes.rollback() else { panic!("it is not rejected: {is_absent}") };
        assert!(why.starts_with("/web may still run on a1"), "{why}");
        assert!(nodes.rollback_with(true).unwrap().1.contains(&why));
    }
}

#[test]
fn a_return_names_the_jobs_that_may_be_newer_than_its_data() {
    for (is_newer, disabled, is_named) in [(true, false, true), (false, false, false), (true, true, false)] {
        let mut nodes = Nodes::database();
        let at = if is_newer { nodes.sim.now } else { nodes.record().app.version };
        let job = Box::new(Job { disabled, ..job("invoices", "@yearly", at) });
        let put = Command::PutJob { job, next: None, remaining: None, based_on: None, ownership: None, pending: None, at };
        nodes.sim.apply(put).result.unwrap();
        nodes.deploy("v2", false);
        assert_eq!(nodes.rollback().unwrap().1.concat().contains("version: invoices."), is_named, "{is_newer} {disabled}");
    }
}

#[test]
fn a_return_gives_up_the_standby_of_the_replaced_data_and_warns_of_that() {
    let mut nodes = Nodes::shop();
    nodes.end_migration();
    nodes.sim.connect("a1");
    let (volume, now) = (nodes.volume(), nodes.sim.now);
    let (of, round) = (StandbyId::of(&volume).unwrap(), Round::new("r", &[&volume], &nodes.sim.state.agents["a1"].info, now));
    nodes.sim.state.standbys.insert(of.to_string(), Standby { whole: Some(round), ..Standby::new(of.clone(), now) });
    assert_eq!(nodes.rollback().unwrap().1, ["/db has no standby until a new round has copied the returned data"]);
    nodes.roll_back();
    assert!(nodes.sim.state.standby(&of).unwrap().whole.is_none());
}

#[test]
fn a_round_is_due_after_a_migration_even_if_one_was_in_progress() {
    for is_in_progress in [false, true] {
        let mut nodes = Nodes::shop_with(|app| {
            with_volume(app);
            app.standby = Some(StandbyPolicy { every: Millis::from_secs(600), failover: None });
        });
        nodes.sim.connect("a1");
        let (volume, now) = (nodes.volume(), nodes.sim.now);
        let change = |step| VolumeChange::ChangeStandby { of: StandbyId::of(&volume).unwrap(), step };
        let due = |it: &Nodes| crate::leader::standbys::due(&it.sim.state, &BTreeSet::new(), &|_| true, it.sim.now).len();
        let round = Round::new("r", &[&volume], &nodes.sim.state.agents["a1"].info, now);
        let complete = change(StandbyStep::Complete { round: round.id.clone(), moment: now, empty: Vec::new() });
        assert!(nodes.propose(change(StandbyStep::Begin(round))));
        if is_in_progress {
            nodes.end_migration();
            assert_eq!(due(&nodes), 0);
            assert!(nodes.propose(complete));
        } else {
            assert!(nodes.propose(complete));
            assert_eq!(due(&nodes), 0);
            nodes.end_migration();
        }
        assert_eq!(due(&nodes), 1, "{is_in_progress}");
    }
}

#[test]
fn only_a_round_that_began_after_a_migration_fails_over() {
    for (steps, fails_over) in [
        ("begin r1, end r1", true),
        ("begin r1, end r1, migrate", false),
        ("begin r1, end r1, begin r2, migrate, end r2", false),
        ("begin r1, end r1, migrate, begin r2", false),
        ("begin r1, end r1, migrate, begin r2, end r2", true),
    ] {
        let mut nodes = Nodes::shop_with(|app| {
            with_volume(app);
            app.standby = Some(StandbyPolicy { every: Millis::from_secs(600), failover: Some(Millis::from_secs(30)) });
        });
        nodes.sim.connect("a1");
        for words in steps.split(", ") {
            let (volume, now) = (nodes.volume(), nodes.sim.now);
            let step = match words.split_once(' ') {
                Some(("begin", id)) => StandbyStep::Begin(Round::new(id, &[&volume], &nodes.sim.state.agents["a1"].info, now)),
                Some((_, id)) => StandbyStep::Complete { round: id.to_owned(), moment: now, empty: Vec::new() },
                None => {
                    nodes.end_migration();
                    continue;
                }
            };
            assert!(nodes.propose(VolumeChange::ChangeStandby { of: StandbyId::of(&volume).unwrap(), step }), "{steps}");
        }
        nodes.sim.cut.insert(AgentId::new("b1"));
        nodes.sim.apply(Command::MarkAgentUnreachable { agent: AgentId::new("b1"), at: nodes.sim.now }).result.unwrap();
        nodes.sim.pass_with_decisions(60);
        assert_eq!(nodes.volume().host == "a1", fails_over, "{steps}");
    }
}

#[test]
fn the_notice_of_a_failed_rollout_warns_of_newer_data_unless_its_own_data_has_returned() {
    let mut nodes = Nodes::database();
    nodes.deploy("v2", true);
    nodes.pass(40);
    let at = nodes.record().failed_rollout.as_ref().unwrap().at;
    let notice = Notice::new(Subject::App(nodes.record().app.id.clone()), Cause::RolledBack, at);
    assert_eq!(newer_data_in(&nodes.sim.state, &notice), None);
    // This is the record of an app that the same command has rolled back as a dependent.
    nodes.sim.state.apps.get_mut("/web").unwrap().failed_rollout.as_mut().unwrap().data = Some(DataOutcome::Kept);
    assert_eq!(newer_data_in(&nodes.sim.state, &notice), Some(NEWER_DATA));
}
