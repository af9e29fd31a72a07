//! Jobs whose new definition waits for the apps of the same apply. The leader is lost after every step.

use super::*;
use crate::decide::pending_jobs::{self, Status};
use crate::decide::rollout_steps;
use crate::model::apps::one_off::OneOffCommand;
use crate::model::apps::rollout::RolloutStep;
use crate::model::cluster::secret::{SealedValue, SecretRef};
use crate::model::ids::{GroupId, JobName, OwnerName, SecretKeyId, SecretName};
use crate::requests::declaration::Declaration;
use crate::requests::definition_change::{self, Request};
use crate::requests::job_change::{self, Children, DefinitionRules};
use crate::requests::secret_change;

const LIMITS: change::Limits = change::Limits { apps: 9, instances: 9, instances_total: 99, kill_grace: Millis(u64::MAX) };

fn app(id: &str, version: &str) -> App {
    let migrate = OneOffCommand { program: Program::Shell("migrate".into()), timeout: Millis(60_000) };
    let (program, before_deploy) = (Program::Shell(version.into()), Some(Box::new(migrate)));
    App { program, before_deploy, instances: 2, ..web(&AppId::parse(id).unwrap()) }
}

fn name(text: &str) -> JobName {
    JobName::parse(text).unwrap()
}

fn invoices(version: &str) -> Job {
    let mut job = Job { program: Program::Shell(version.into()), ..job("invoices", "@yearly", Timestamp(0)) };
    job.options.group = Some(GroupId::parse("/shop").unwrap());
    job
}

fn after(parent: &str, job: Job) -> Job {
    Job { trigger: Trigger::Parents([name(parent)].into()), ..job }
}

/// A job without a group.
fn other(text: &str, version: &str) -> Job {
    Job { program: Program::Shell(version.into()), ..job(text, "@yearly", Timestamp(0)) }
}

fn settle(sim: &mut Sim) {
    sim.new_leader();
    while sim.step() {
        sim.new_leader();
    }
}

/// Applies files with an owner. Returns whether that has changed anything.
fn apply(sim: &mut Sim, apps: &[App], jobs: &[Job]) -> bool {
    sim.pass(1000);
    let declaration = Declaration {
        owner: OwnerName::parse("git").unwrap(),
        take_over: false,
        apps: apps.iter().map(|app| (app.id.clone(), true)).collect(),
        jobs: jobs.iter().map(|job| (job.name.clone(), false)).collect(),
        notifiers: BTreeSet::new(),
    };
    let request = Request {
        apps: apps.to_vec(),
        has_all_apps: true,
        rollbacks: Vec::new(),
        jobs: Some(jobs.to_vec()),
        says_disabled: BTreeSet::new(),
        notifiers: Some(Vec::new()),
        declaration: Some(declaration),
        force: false,
        waited: None,
        now: sim.now,
    };
    let id = DeploymentId::new(sim.now.to_string());
    let commands = definition_change::plan(&sim.state, &request, &BTreeMap::new(), LIMITS, 9, id).unwrap().commands;
    for command in commands.iter().cloned() {
        let by = Command::By { principal: "ci".into(), planned_on: None, command: Box::new(command) };
        assert_eq!(sim.apply(by).result, Ok(()));
    }
    settle(sim);
    !commands.is_empty()
}

fn migrate(sim: &mut Sim, id: &str, state: TaskState) {
    let is_migration = |task: &&Task| task.spec.options.one_off.is_some() && task.spec.workload.name() == id;
    let task = sim.state.tasks.values().find(is_migration).expect("a migration runs").clone();
    sim.report(&task.agent, &task.id, task.seq + 1, state);
    settle(sim);
}

fn running() -> Sim {
    let mut sim = Sim::new(&["a1", "a2", "a3"]);
    apply(&mut sim, &[app("/shop/web", "1")], &[invoices("1")]);
    migrate(&mut sim, "/shop/web", TaskState::Finished);
    sim
}

/// Version 2 of the job waits for the migration of version 2 of the app.
fn waiting() -> Sim {
    let mut sim = running();
    apply(&mut sim, &[app("/shop/web", "2")], &[invoices("2")]);
    sim
}

/// The program of a job, whether it is disabled, and the status of its pending definition.
fn seen(sim: &Sim, job: &str) -> String {
    let entry = &sim.state.jobs[job];
    let Program::Shell(program) = &entry.job.program else { panic!("{:?}", entry.job) };
    let status = entry.record.pending.as_deref().map(|pending| match pending_jobs::status(&sim.state, pending, sim.now) {
        Status::Waits(apps) => format!(" until {}", apps.iter().map(|id| id.as_str()).collect::<Vec<_>>().join(" ")),
        Status::Stopped(why) => format!(": {why}"),
        Status::Ready => " ready".to_owned(),
    });
    format!("{program}{}{}", if entry.job.disabled { " disabled" } else { "" }, status.unwrap_or_default())
}

fn edit(sim: &mut Sim, change: impl FnOnce(&mut Job)) {
    sim.pass(1000);
    let mut job = sim.state.jobs["invoices"].job.clone();
    change(&mut job);
    let command = job_change::plan_put(&sim.state, job, DefinitionRules::chronos(9), sim.now).unwrap();
    assert_eq!(sim.apply(command).result, Ok(()));
}

#[test]
fn a_job_follows_its_app_and_stays_behind_a_rollback() {
    let mut sim = waiting();
    assert_eq!(seen(&sim, "invoices"), "1 until /shop/web");
    assert!(!apply(&mut sim, &[app("/shop/web", "2")], &[invoices("2")]), "the same files change nothing");
    migrate(&mut sim, "/shop/web", TaskState::Failed);
    assert_eq!(seen(&sim, "invoices"), "1: /shop/web was rolled back");

    apply(&mut sim, &[App { instances: 1, ..app("/shop/web", "1") }], &[invoices("1")]);
    assert_eq!((seen(&sim, "invoices").as_str(), &sim.state.apps["/shop/web"].failed_rollout), ("1", &None));

    apply(&mut sim, &[app("/shop/web", "3")], &[invoices("3")]);
    sim.events.clear();
    migrate(&mut sim, "/shop/web", TaskState::Finished);
    assert_eq!(seen(&sim, "invoices"), "3");
    let defined = sim.events.iter().position(|event| matches!(event.kind, EventKind::JobChanged(_))).unwrap();
    assert_eq!(sim.events[defined].by.as_deref(), Some("ci"));
    assert!(sim.events[defined..].iter().any(|event| matches!(event.kind, EventKind::DeploymentSucceeded(_))));
}

#[test]
fn a_new_job_is_disabled_until_the_first_migration_has_succeeded_and_loses_no_run() {
    let mut sim = Sim::new(&["a1", "a2", "a3"]);
    let once = |sim: &Sim, version| {
        let trigger = job("invoices", "R1//P1D", sim.now + Millis(1000)).trigger;
        Job { trigger, ..invoices(version) }
    };
    let first = once(&sim, "1");
    apply(&mut sim, &[app("/shop/web", "1")], &[first]);
    migrate(&mut sim, "/shop/web", TaskState::Failed);
    assert_eq!(seen(&sim, "invoices"), "1 disabled: the rollout of /shop/web has failed");
    let second = once(&sim, "2");
    apply(&mut sim, &[app("/shop/web", "2")], &[second]);
    sim.pass_with_decisions(5);
    assert_eq!((seen(&sim, "invoices").as_str(), sim.run_starts.len()), ("2 disabled until /shop/web", 0));
    migrate(&mut sim, "/shop/web", TaskState::Finished);
    assert_eq!((seen(&sim, "invoices").as_str(), sim.run_starts.len()), ("2", 1));
}

#[test]
fn a_job_waits_for_all_apps_of_its_group_and_for_their_promotion() {
    let worker = |version| {
        let mut app = App { before_deploy: None, ..app("/shop/back/worker", version) };
        app.rollout.canary = 1;
        app
    };
    let files = |version| [app("/shop/web", version), worker(version), app("/blog/web", version)];
    let mut sim = Sim::new(&["a1", "a2", "a3", "a4", "a5", "a6"]);
    apply(&mut sim, &files("1"), &[invoices("1"), other("tidy", "1")]);
    ["/shop/web", "/blog/web"].into_iter().for_each(|id| migrate(&mut sim, id, TaskState::Finished));
    apply(&mut sim, &files("2"), &[invoices("2"), other("tidy", "2")]);
    assert_eq!([seen(&sim, "invoices"), seen(&sim, "tidy")], ["1 until /shop/back/worker /shop/web", "2"]);
    migrate(&mut sim, "/shop/web", TaskState::Finished);
    assert_eq!(seen(&sim, "invoices"), "1 until /shop/back/worker");
    let promote = rollout_steps::command(&sim.state.apps["/shop/back/worker"], RolloutStep::Promote, sim.now);
    assert_eq!(sim.apply(promote).result, Ok(()));
    settle(&mut sim);
    assert_eq!(seen(&sim, "invoices"), "2");
}

#[test]
fn a_later_change_of_the_app_only_stops_the_job_if_it_takes_the_code_away() {
    type Change = fn(&mut App);
    for (change, expect) in [
        ((|app| app.instances = 3) as Change, "1 until /shop/web"),
        (|app| app.resources.mem_bytes *= 2, "1 until /shop/web"),
        (|app| app.program = Program::Shell("1".into()), "1: /shop/web was rolled back"),
        (|app| app.program = Program::Shell("3".into()), "1: /shop/web was changed again"),
    ] {
        let mut sim = waiting();
        sim.pass(1000);
        sim.put_app("/shop/web", change, true);
        settle(&mut sim);
        assert_eq!(seen(&sim, "invoices"), expect);
    }
    let mut sim = waiting();
    let (edits, deployment) = ([(AppId::parse("/shop/web").unwrap(), Edit::Remove)].into(), DeploymentId::new("removal"));
    let request = change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now: sim.now };
    assert_eq!(sim.apply(change::plan(&sim.state, request).unwrap().command()).result, Ok(()));
    settle(&mut sim);
    assert_eq!(seen(&sim, "invoices"), "1: /shop/web was deleted");
}

#[test]
fn an_edit_replaces_the_pending_definition_but_disabling_does_not() {
    type Change = fn(&mut Job);
    for (change, expect) in
        [((|job| job.disabled = true) as Change, "2 disabled"), (|job| job.program = Program::Shell("own".into()), "own")]
    {
        let mut sim = waiting();
        edit(&mut sim, change);
        migrate(&mut sim, "/shop/web", TaskState::Finished);
        assert_eq!(seen(&sim, "invoices"), expect);
    }
    let mut sim = waiting();
    let removal = job_change::plan_remove(&sim.state, &name("invoices"), Children::Refuse, sim.now).unwrap();
    assert_eq!(sim.apply(removal).result, Ok(()));
    migrate(&mut sim, "/shop/web", TaskState::Finished);
    assert!(sim.state.jobs.is_empty());
}

#[test]
fn a_chain_changes_as_a_whole_and_can_lose_a_parent() {
    let mut sim = running();
    apply(
        &mut sim,
        &[app("/shop/web", "1")],
        &[after("mail", invoices("1")), after("old", other("mail", "1")), other("old", "1")],
    );
    // One half of this would be a cycle.
    apply(&mut sim, &[app("/shop/web", "2")], &[invoices("2"), after("invoices", other("mail", "2"))]);
    assert_eq!([seen(&sim, "invoices"), seen(&sim, "mail")], ["1 until /shop/web"; 2]);
    assert!(sim.state.jobs["mail"].job.is_on_request() && !sim.state.jobs.contains_key("old"));
    migrate(&mut sim, "/shop/web", TaskState::Finished);
    assert_eq!([seen(&sim, "invoices"), seen(&sim, "mail")], ["2"; 2]);
    assert_eq!(sim.state.children_of(&name("invoices")).count(), 1);
}

#[test]
fn a_definition_whose_new_parent_was_deleted_does_not_take_effect() {
    let mut sim = running();
    apply(&mut sim, &[app("/shop/web", "2")], &[after("load", invoices("2")), other("load", "2")]);
    let removal = job_change::plan_remove(&sim.state, &name("load"), Children::Refuse, sim.now).unwrap();
    assert_eq!(sim.apply(removal).result, Ok(()));
    migrate(&mut sim, "/shop/web", TaskState::Finished);
    assert_eq!(seen(&sim, "invoices"), "1: load, a new parent of invoices, was deleted");
}

#[test]
fn a_secret_of_the_pending_definition_stays_and_may_get_another_value() {
    let (mut sim, key) = (running(), SecretName::resolve("/shop/key", &GroupId::root()).unwrap());
    let set = |sim: &mut Sim| {
        sim.pass(1000);
        let value = SealedValue { key: SecretKeyId::new("k"), sealed: "x".into(), is_binary: false };
        let plan = secret_change::plan(&sim.state, &key, value, DeploymentId::new(sim.now.to_string()), sim.now).unwrap();
        plan.commands.into_iter().for_each(|command| assert_eq!(sim.apply(command).result, Ok(())));
    };
    set(&mut sim);
    let mut job = invoices("2");
    job.options.pull_secret = Some(SecretRef { name: key.clone(), version: 0 });
    apply(&mut sim, &[app("/shop/web", "2")], &[job]);
    assert!(sim.apply(Command::RemoveSecret { name: key.clone(), at: sim.now }).result.is_err());
    set(&mut sim);
    migrate(&mut sim, "/shop/web", TaskState::Finished);
    assert_eq!(sim.state.jobs["invoices"].job.options.pull_secret, Some(SecretRef { name: key.clone(), version: 2 }));
}

#[test]
fn nothing_waits_below_cluster_version_14() {
    let mut sim = running();
    sim.state.version = ClusterVersion(13);
    apply(&mut sim, &[app("/shop/web", "2")], &[invoices("2")]);
    assert_eq!(seen(&sim, "invoices"), "2");
}
