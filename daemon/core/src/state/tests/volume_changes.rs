//! Tests for deleting, moving, importing and restoring volumes.

use crate::decide::change::{self, Edit, Request};
use crate::decide::transfers::{self, Need};
use crate::decide::volume_moves::companions;
use crate::model::apps::app::App;
use crate::model::cluster::ability::Ability;
use crate::model::cluster::agent::{AgentInfo, test_agent};
use crate::model::cluster::principal::Grant;
use crate::model::cluster::secret::SecretRef;
use crate::model::event::EventKind;
use crate::model::frameworks::framework::Launch;
use crate::model::ids::{AgentId, AppId, DeploymentId, GroupId, SecretName, TaskId, VolumeId};
use crate::model::tasks::resources::{Allocation, Scalars};
use crate::model::tasks::task::{Program, TaskState};
use crate::model::time::Timestamp;
use crate::model::volumes::backup::{BackupSubject, Generation};
use crate::model::volumes::restore::{Restore, RestoreStep};
use crate::model::volumes::volume::{BoundVolume, INSTANCE_VARIABLE, Volume, VolumeOwner, VolumeRequest};
use crate::model::volumes::volume_change::VolumeChange;
use crate::model::volumes::volume_copy::Directory;
use crate::model::volumes::volume_transfer::{Phase, Transfer};
use crate::requests::access::check_all;
use crate::state::{ClusterState, ClusterVersion, Command};
use std::collections::BTreeSet;
use std::sync::Arc;

const NOW: Timestamp = Timestamp(1_704_103_200_000);

fn app_id(text: &str) -> AppId {
    AppId::parse(text).unwrap()
}

/// `volumes`: `name`, or `name@of`.
fn define(state: &mut ClusterState, id: &str, volumes: &[&str]) {
    let request = |text: &&str| {
        let (name, of) = text.split_once('@').map_or((*text, None), |(name, of)| (name, Some(of.to_owned())));
        VolumeRequest { name: name.into(), path: name.into(), is_read_only: of.is_some(), of, ..VolumeRequest::default() }
    };
    let mut app = App { resources: Scalars::ZERO, ports: Vec::new(), ..App::new(app_id(id), Program::Shell("true".into())) };
    app.options.volumes = volumes.iter().map(request).collect();
    let (edits, deployment) = ([(app_id(id), Edit::Put(Box::new(app)))].into(), DeploymentId::new(id));
    let request = Request { edits, force: false, kill_first: BTreeSet::new(), deployment, now: NOW };
    let command = change::plan(state, request).unwrap().command();
    assert_eq!(state.apply(&command).result, Ok(()));
}

fn record(id: &str, owner: &str, name: &str, instance: u32, host: &str) -> Volume {
    Volume {
        id: VolumeId::new(id),
        owner: VolumeOwner::App(app_id(owner)),
        name: name.into(),
        instance,
        agent: AgentId::new(host),
        host: host.into(),
        size: None,
        created_at: NOW,
        is_new: false,
        version: None,
        phase: Phase::Ready,
    }
}

/// The nodes a, b and c. The app /db has the volume `v` on a, and no task.
fn cluster() -> ClusterState {
    let mut state = ClusterState::at_newest_version();
    ["up a", "up b", "up c"].iter().for_each(|step| assert!(apply(&mut state, step)));
    define(&mut state, "/db", &["data"]);
    state.insert_volume(record("v", "/db", "data", 0, "a"));
    state
}

fn directory(id: &str, volume: &str) -> Directory {
    Directory {
        id: VolumeId::new(id),
        volume: volume.into(),
        group: "/shop".into(),
        created_at: NOW,
        standby: None,
        is_kept: false,
    }
}

fn command(state: &ClusterState, step: &str) -> Command {
    let at = NOW;
    let transfer = |id: &str, to: &str, is_first| Transfer {
        id: id.into(),
        to: AgentId::new(to),
        host: to.into(),
        since: at,
        is_first,
        restore: None,
        keeping: None,
    };
    let change = match step.split(' ').collect::<Vec<_>>()[..] {
        ["up", host] => return Command::AdmitAgent { info: Box::new(test_agent(host)), at },
        ["able", host] => {
            let info = AgentInfo { abilities: Ability::names_of_this_release(), ..test_agent(host) };
            return Command::AdmitAgent { info: Box::new(info), at };
        }
        ["lose", host] => return Command::MarkAgentUnreachable { agent: AgentId::new(host), at },
        ["remove", host] => return Command::RemoveAgent { agent: AgentId::new(host), at },
        ["recover"] => return Command::RecoverCluster { lost: Vec::new(), at },
        ["launch", volume, host] => {
            let (app, task) = (&state.apps[&app_id("/db")].app, TaskId::new("db.1"));
            let mut spec = crate::model::apps::app_spec::task_spec(app, &task, &[], host);
            spec.options.volumes[0].bound = Some(BoundVolume { id: VolumeId::new(volume), is_new: false });
            spec.env.extend([(INSTANCE_VARIABLE.to_owned(), "0".to_owned())]);
            let launch = Launch { task, agent: AgentId::new(host), allocation: Allocation::default(), spec: Arc::new(spec) };
            return Command::LaunchTask { launch: Box::new(launch), at };
        }
        ["expunge"] => {
            return Command::ExpungeTask { task: TaskId::new("db.1"), state: TaskState::Gone, message: String::new(), at };
        }
        ["delete", volume] => VolumeChange::DeleteVolume { volume: VolumeId::new(volume), is_forced: false },
        ["force", volume] => VolumeChange::DeleteVolume { volume: VolumeId::new(volume), is_forced: true },
        ["wipe", volume] => VolumeChange::Wipe { volume: VolumeId::new(volume) },
        ["confirm", volume] => VolumeChange::ConfirmDeletion { volume: VolumeId::new(volume) },
        ["move", volume, to, id] => {
            VolumeChange::StartMove { volumes: vec![VolumeId::new(volume)], transfer: transfer(id, to, false) }
        }
        ["reattach", volume, to] => VolumeChange::Reattach { volumes: vec![VolumeId::new(volume)], to: AgentId::new(to) },
        ["import", volume, to, id] => {
            VolumeChange::StartImport { volume: VolumeId::new(volume), transfer: transfer(id, to, false) }
        }
        ["restore", volume, to, id] => {
            let (generation, source) = (Generation { at, bytes: 1 }, BackupSubject::Masters);
            let restore =
                Restore { source, key_id: "r".into(), generation, archives: [].into(), is_privileged: true, warnings: None };
            transfers::start_restore(state, &state.volumes[&VolumeId::new(volume)], transfer(id, to, false), &Arc::new(restore))
        }
        ["create", name, to, id] => {
            VolumeChange::StartFirstImport { volume: record("w", "/db", name, 0, to), transfer: transfer(id, to, true) }
        }
        ["list", host, ref ids @ ..] => {
            let listed: Vec<Directory> = ids.iter().map(|id| directory(id, "/db:data:0")).collect();
            state.plan_listing(&AgentId::new(host), Some(&listed)).unwrap()
        }
        ["old", host] => state.plan_listing(&AgentId::new(host), None).unwrap(),
        ["adopt", volume] => VolumeChange::Adopt { volume: VolumeId::new(volume) },
        ["stop", id] => VolumeChange::StopTasks { transfer: id.into() },
        ["switch", id] => VolumeChange::Switch { transfer: id.into() },
        ["abort", id] => VolumeChange::Abort { transfer: id.into(), why: "no room".into() },
        _ => panic!("{step} is no step"),
    };
    Command::ChangeVolumes { change: Box::new(change), at }
}

/// Returns whether the step was applied, and checks the invariants.
fn apply(state: &mut ClusterState, step: &str) -> bool {
    if step == "exit" {
        return state.take_task(&TaskId::new("db.1")).is_some();
    }
    let (before, command) = (state.clone(), command(state, step));
    let applied = state.apply(&command);
    assert!(applied.result.is_ok() || *state == before, "{step} was rejected, and has changed something");
    assert!(state.volumes.keys().all(|id| !state.discarded.contains_key(id)), "after {step}, a directory in use is deleted");
    assert!(state.copies.all().all(|copy| !state.volumes.contains_key(&copy.id) && !state.discarded.contains_key(&copy.id)));
    let has_event = applied.events.iter().any(|event| matches!(event.kind, EventKind::VolumeChanged { .. }));
    // A launch only records its version, and has the event of its task.
    let is_silent = step == "recover" || step.starts_with("launch");
    assert!(has_event || state.volumes == before.volumes || is_silent, "{step} has no event");
    applied.result.is_ok()
}

/// `steps` are separated by commas; one with `!` must be rejected. `expected`: the records, `-` before discarded directories, `?` before
/// found and `~` before superseded copies, and the task.
#[track_caller]
fn check(steps: &str, expected: &str) -> ClusterState {
    let mut state = cluster();
    for step in steps.split(", ") {
        assert_eq!(apply(&mut state, step.trim_start_matches('!')), !step.starts_with('!'), "{step} of {steps}");
    }
    let phase = |volume: &Volume| format!("{:?}", volume.phase).split('(').next().unwrap().to_lowercase();
    let records = state.volumes.values().map(|volume| format!("{}@{} {}", volume.id, volume.host, phase(volume)));
    let discarded = state.discarded.values().map(|volume| format!("-{}@{}", volume.id, volume.host));
    let tasks = state.tasks.values().map(|task| if task.kill.is_some() { "killed" } else { "runs" }.to_owned());
    let mark = |copy: &Volume| if state.copies.found.contains_key(&copy.id) { '?' } else { '~' };
    let copies = state.copies.all().map(|copy| format!("{}{}@{}", mark(copy), copy.id, copy.host));
    assert_eq!(records.chain(discarded).chain(copies).chain(tasks).collect::<Vec<_>>().join(", "), expected, "{steps}");
    state
}

#[test]
fn a_volume_is_only_deleted_if_nothing_uses_it_or_its_node_is_given_up() {
    check("delete v, !delete v", "-v@a");
    check("!confirm v, delete v, confirm v", "");
    check("launch v a, !delete v, !force v, exit, delete v", "-v@a");
    check("launch v a, lose a, !delete v, !expunge, force v", "-v@a, killed");
    check("launch v a, lose a, force v, expunge", "-v@a");
    check("launch v a, lose a, up a, !force v", "v@a ready, runs");
    check("remove a, !delete v, force v", "");
    check("delete v, remove a", "");
    check("move v b 1, !delete v, !force v", "v@a copying");
    check("launch v a, move v b 1, wipe v", "-v@a, -v--1@b, killed");
}

#[test]
fn a_move_switches_only_after_its_tasks_have_stopped() {
    check("launch v a, move v b 1, !switch 1", "v@a copying, runs");
    check("move v b 1, launch v a, stop 1, !stop 1, !switch 1", "v@a finishing, killed");
    check("launch v a, move v b 1, stop 1, exit, !launch v a, !launch v--1 b, switch 1", "v--1@b ready, -v@a");
    check("move v b 1, stop 1, switch 1, !launch v a, launch v--1 b", "v--1@b ready, -v@a, runs");
    check("launch v a, move v b 1, stop 1, lose a, !switch 1", "v@a finishing, killed");
    check("move v b 1, stop 1, lose b, !switch 1, abort 1, launch v a", "v@a aborted, -v--1@b, runs");
    check("!move v a 1, lose b, !move v b 1, lose a, !move v c 1", "v@a ready");
    check("move v b 1, !move v c 2, !import v c 2", "v@a copying");
}

#[test]
fn only_a_volume_of_a_removed_agent_is_reattached() {
    check("launch v a, remove a, reattach v b, !reattach v c, launch v b", "v@b ready, runs");
    check("!reattach v b, lose a, !reattach v b", "v@a ready");
    check("remove a, lose b, !reattach v b, import v c 1, !reattach v c, switch 1, !reattach v c", "v--1@c ready, ~v@a");
}

#[test]
fn a_task_with_volumes_on_two_nodes_waits_for_the_lost_one() {
    for (steps, expected) in [
        (&[][..], "`drover volumes move /db:data:0 --to b`"),
        (&["lose b"], "start b; if it is lost, restore it on another node with `drover volumes import /db:log:0"),
        (&["lose a"], "start a; if it is lost, restore it on another node with `drover volumes import /db:data:0"),
        (&["remove b"], "`drover volumes move /db:log:0 --to b`, if that machine has joined again"),
    ] {
        let (mut state, owner) = (cluster(), VolumeOwner::App(app_id("/db")));
        state.insert_volume(record("w", "/db", "log", 0, "b"));
        steps.iter().for_each(|step| assert!(apply(&mut state, step)));
        let requests = ["data", "log"].map(|name| VolumeRequest { name: name.into(), ..VolumeRequest::default() });
        let way_out = state.volume_site(&owner, &requests, 0, &|_| false).wait.unwrap().way_out().unwrap();
        assert!(way_out.contains(expected), "{steps:?}: {way_out}");
    }
}

#[test]
fn late_and_repeated_steps_change_nothing() {
    check("move v b 1, stop 1, switch 1, !switch 1, !abort 1, !stop 1, !delete v", "v--1@b ready, -v@a");
    check("move v b 1, abort 1, move v b 2, !stop 1, stop 2, !switch 1, !abort 1", "v@a finishing, -v--1@b");
    check("move v b 1, abort 1, !move v b 1", "v@a aborted, -v--1@b");
    // The way back has another directory than the one that the node still has to delete.
    check("move v b 1, stop 1, switch 1, move v--1 a 2, stop 2, switch 2", "v--2@a ready, -v@a, -v--1@b");
    check("move v b 1, stop 1, recover, !switch 1", "v@a aborted");
}

#[test]
fn no_volume_is_made_beside_one_that_moves_or_after_a_recovery() {
    let mut state = cluster();
    assert!(apply(&mut state, "move v b 1"));
    let owner = VolumeOwner::App(app_id("/db"));
    let requests =
        ["data", "log"].map(|name| VolumeRequest { name: name.into(), path: name.into(), ..VolumeRequest::default() });
    assert_eq!(state.volume_site(&owner, &requests[..1], 0, &|_| false).wait, None);
    let wait = state.volume_site(&owner, &requests, 0, &|_| false).wait.unwrap();
    assert!(wait.to_string().contains("moved to b"), "{wait}");

    state.insert_volume(Volume { is_new: true, ..record("w", "/db", "data", 1, "a") });
    assert!(apply(&mut state, "recover"));
    assert!(state.volumes.values().all(|volume| !volume.is_new));
}

#[test]
fn an_import_needs_the_right_to_the_secrets_of_the_owner() {
    let grant = Grant::Deployer { path: GroupId::parse("/db").unwrap(), exec: false, resource_roles: BTreeSet::new() };
    let mut state = cluster();
    let import = command(&state, "import v a 1");
    assert!(check_all(&grant, [&import], &state).is_ok());
    let name = SecretName::resolve("/ops/key", &GroupId::root()).unwrap();
    state.apps.get_mut(&app_id("/db")).unwrap().app.options.pull_secret = Some(SecretRef { name, version: 1 });
    assert!(check_all(&grant, [&import], &state).is_err());
}

#[test]
fn an_import_replaces_a_volume_only_when_it_is_complete() {
    check("launch v a, import v a 1, !stop 1, !switch 1, exit, !launch v a, switch 1", "v--1@a ready, ~v@a");
    check("import v a 1, abort 1, launch v a", "v@a aborted, -v--1@a, runs");
    check("launch v a, lose a, import v b 1, switch 1, expunge, launch v--1 b", "v--1@b ready, ~v@a, runs");
    check("remove a, import v b 1, switch 1", "v--1@b ready, ~v@a");
    check("!create data b 1, create log a 1, switch 1", "v@a ready, w--1@a ready");
    check("create log a 1, abort 1", "v@a ready, -w--1@a");
}

#[test]
fn a_restore_stops_running_tasks_only_for_the_switch_and_lets_no_others_start() {
    check("launch v a, restore v a 1, !switch 1", "v@a copying, runs");
    check("launch v a, restore v a 1, stop 1, !stop 1, !switch 1", "v@a finishing, killed");
    check("launch v a, restore v a 1, stop 1, exit, !launch v a, switch 1, launch v--1 a", "v--1@a ready, ~v@a, runs");
    check("launch v a, restore v a 1, exit, !launch v a", "v@a copying");
    check("launch v a, restore v b 1, abort 1", "v@a aborted, -v--1@b, runs");
    check("restore v a 1, !launch v a, !switch 1, stop 1, switch 1", "v--1@a ready, ~v@a");
    check("launch v a, lose a, restore v b 1", "v@a importing, killed");
    check("launch v a, restore v b 1, stop 1, lose a, switch 1", "v--1@b ready, ~v@a, killed");
}

#[test]
fn a_restore_kills_a_migration_immediately() {
    let mut state = check("launch v a", "v@a ready, runs");
    let mut migration = state.tasks[&TaskId::new("db.1")].clone();
    migration.id = TaskId::new("db.2");
    Arc::make_mut(&mut migration.spec).options.one_off = Some(crate::model::apps::one_off::OneOffKind::BeforeDeploy);
    state.tasks.insert(migration.id.clone(), migration);
    state.rebuild_indexes();
    assert!(apply(&mut state, "restore v a 1"));
    assert_eq!(state.tasks.values().map(|task| task.kill.is_some()).collect::<Vec<_>>(), [false, true]);
}

#[test]
fn no_migration_runs_against_a_dependency_that_is_being_restored() {
    let mut state = cluster();
    // Otherwise it is down, because no instance runs.
    state.apps.get_mut(&app_id("/db")).unwrap().app.instances = 0;
    let web = App { dependencies: ["/db".to_owned()].into(), ..App::new(app_id("/web"), Program::Shell("true".into())) };
    for (step, expected) in
        [("move v b 1", None), ("abort 1", None), ("restore v a 2", Some(&app_id("/db"))), ("abort 2", None)]
    {
        assert!(apply(&mut state, step));
        assert_eq!(crate::decide::one_off_steps::dependency_down(&state, &web, NOW.into()), expected, "{step}");
    }
}

#[test]
fn the_state_has_the_result_of_a_restore() {
    for (steps, expected) in [
        ("restore v a 1", &[RestoreStep::Reading][..]),
        ("restore v a 1, stop 1", &[RestoreStep::Stopping]),
        ("restore v a 1, stop 1, switch 1", &[RestoreStep::Switched]),
        ("restore v a 1, abort 1, restore v a 2", &[RestoreStep::Aborted("no room".into()), RestoreStep::Reading]),
        ("import v a 1, switch 1", &[]),
    ] {
        let mut state = cluster();
        steps.split(", ").for_each(|step| assert!(apply(&mut state, step)));
        assert_eq!(state.restores().map(|status| status.step).collect::<Vec<_>>(), expected, "{steps}");
    }
}

#[test]
fn a_restore_is_an_import_until_the_version_is_raised() {
    let mut state = cluster();
    assert!(apply(&mut state, "launch v a"));
    assert_eq!(command(&state, "restore v a 1").since(), 14);
    state.version = ClusterVersion(13);
    assert_eq!(command(&state, "restore v a 1"), command(&state, "import v a 1"));
}

#[test]
fn any_leader_knows_what_a_transfer_needs() {
    for (steps, is_being_written, expected) in [
        ("move v b 1", false, "copy"),
        ("move v b 1, stop 1", false, "copy"),
        ("move v b 1, lose a", false, "transfer 1 is aborted: a became unreachable"),
        ("move v b 1, remove b", false, "transfer 1 is aborted: b was removed"),
        ("import v b 1, lose a", true, ""),
        ("import v b 1, lose b", true, "transfer 1 is aborted: b became unreachable"),
        ("import v b 1", false, "transfer 1 is aborted: the upload was interrupted, or the leader has changed"),
        ("restore v b 1, lose a", false, "read"),
        ("launch v a, restore v a 1", false, "read"),
        ("launch v a, restore v b 1, lose a", false, "transfer 1 is aborted: a became unreachable"),
        ("launch v a, restore v a 1, stop 1", false, ""),
        ("launch v a, restore v a 1, stop 1, exit", false, "transfer 1 is complete"),
        ("restore v b 1, stop 1, lose b", false, "transfer 1 is aborted: b became unreachable"),
    ] {
        let mut state = cluster();
        steps.split(", ").for_each(|step| assert!(apply(&mut state, step)));
        let need = match transfers::need(&state, "1", &|_| is_being_written) {
            Some(Need::Copy) => "copy".to_owned(),
            Some(Need::ReadBackups) => "read".to_owned(),
            Some(Need::Keep) => "keep".to_owned(),
            Some(Need::End(change)) => change.to_string(),
            None => String::new(),
        };
        assert_eq!(need, expected, "{steps}");
    }
}

#[test]
fn volumes_that_a_task_mounts_together_move_together() {
    let mut state = cluster();
    define(&mut state, "/index", &["own", "data@db"]);
    define(&mut state, "/report", &["own@index", "files@web"]);
    for (id, owner, name, instance) in
        [("log", "/db", "log", 0), ("second", "/db", "data", 1), ("own", "/index", "own", 0), ("files", "/web", "files", 0)]
    {
        state.insert_volume(record(id, owner, name, instance, "a"));
    }
    let together = |owner, instance| {
        let found = companions(&state, &VolumeOwner::App(app_id(owner)), instance);
        found.iter().map(|volume| volume.id.as_str()).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(together("/db", 0), "v log own files");
    assert_eq!(together("/web", 0), "v log own files");
    assert_eq!(together("/db", 1), "second");
}

#[test]
fn a_replaced_directory_stays_until_it_is_deleted() {
    check("lose a, import v b 1, switch 1, !adopt v, !delete v, up a, launch v--1 b", "v--1@b ready, ~v@a, runs");
    check("import v b 1, switch 1, launch v--1 b, delete v, !adopt v", "v--1@b ready, -v@a, runs");
    check("import v b 1, switch 1, delete v--1", "-v--1@b, ~v@a");
    check("import v b 1, switch 1, launch v--1 b, adopt v, !delete v--1, exit, launch v a", "v@a ready, ~v--1@b, runs");
    check("import v b 1, switch 1, move v--1 c 2, !adopt v", "v--1@b copying, ~v@a");
    check("remove a, import v b 1, switch 1, list c v", "v--1@b ready, ~v@c");
    check("list b w, launch v a", "v@a ready, ~w@b, runs");

    let mut state = cluster();
    state.version = ClusterVersion(12);
    ["import v b 1", "switch 1", "recover"].iter().for_each(|step| assert!(apply(&mut state, step)));
    assert!(crate::is_default(&state.copies), "masters of the previous release must have the same state");
}

#[test]
fn after_a_recovery_an_instance_gets_its_only_directory_or_waits() {
    for (steps, expected, way_out) in [
        ("recover, list a v, !launch v a", "v@a ready", "start b"),
        ("recover, list a v, lose b, old c", "v@a ready", ""),
        // Made since the backup, also on a node that has joined since.
        ("delete v, confirm v, recover, list a, list b w, list c", "w@b ready", ""),
        ("delete v, confirm v, recover, list a, list b, list c, up d, list d w", "w@d ready", ""),
        ("delete v, confirm v, recover, list a, list b, lose c", "", "start c"),
        ("delete v, confirm v, recover, list a, list b w, lose c", "?w@b", "adopt /db:data:0@w`"),
        ("delete v, confirm v, recover, list a, list b w, remove c", "w@b ready", ""),
        // An agent of 0.1.0 may have any directory, and lists none until it is upgraded.
        ("able a, recover, old a, list b, list c", "v@a ready", ""),
        ("able b, delete v, confirm v, recover, list a, old b, list c", "", "start b, and upgrade its agent"),
        ("able b, delete v, confirm v, recover, list a, old b, list c, list b w", "w@b ready", ""),
        ("delete v, confirm v, recover, list a, list b, list c, able d", "", "start d, and upgrade its agent"),
        ("delete v, confirm v, recover, list a, old b, list c", "", ""),
        // Moved since, or during the backup.
        ("launch v a, recover, list a, list b v--1, list c, exit", "v--1@b ready", ""),
        ("move v b 1, recover, list b v--1, list a, list c", "v--1@b ready", ""),
        ("recover, list a, lose b, list c", "v@a ready", "start b"),
        ("recover, old a, list b v--1, list c", "v@a ready, ?v--1@b", "adopt /db:data:0@v--1`"),
        // Imported since.
        ("recover, list a v v--1, list b, list c, !launch v a", "v@a ready, ?v--1@a", "keep the data on a"),
        ("recover, lose a, list b v--1, list c", "v@a ready, ?v--1@b", "adopt /db:data:0@v--1`"),
        ("recover, list a, list b v--1, list c v--2", "v@a ready, ?v--1@b, ?v--2@c", "adopt"),
        ("recover, list a v, list b v--1, list c v--2, adopt v--2", "v--2@c ready, ~v@a, ~v--1@b", ""),
        ("recover, list a v, list b v--1, list c, adopt v", "v@a ready, ~v--1@b", ""),
        ("recover, list a v, list b v--1, list c, import v a 2, switch 2", "v--2@a ready, ~v@a, ~v--1@b", ""),
        ("recover, list a v, list b v--1, list c, remove b", "v@a ready, ~v--1@b", ""),
        // A superseded copy may have been adopted or deleted since.
        ("import v b 1, switch 1, recover, list a v, list b, list c", "v--1@b ready, ?v@a", "adopt /db:data:0@v`"),
        ("import v b 1, switch 1, recover, list a, list b v--1, list c", "v--1@b ready", ""),
        // A disk that is mounted after the first listing.
        ("recover, list a v, list b, list c, list b w", "v@a ready, ?w@b", "keep the data on a"),
        ("recover, list a, list b w, lose c, !adopt v, list a v, adopt v", "v@a ready, ~w@b", ""),
    ] {
        let (state, owner) = (check(steps, expected), VolumeOwner::App(app_id("/db")));
        let wait = state.volume_site(&owner, state.requests_of(&owner), 0, &|_| false).wait;
        assert_eq!(wait.is_none(), way_out.is_empty(), "{steps}: {wait:?}");
        let said = wait.and_then(|wait| wait.way_out()).unwrap_or_default();
        assert!(said.contains(way_out) && !said.contains("delete"), "{steps}: {said}");
    }
}

#[test]
fn the_removal_of_the_node_with_the_newest_data_leaves_a_lost_volume() {
    for (steps, expected) in [
        ("delete v, confirm v, recover, list a, list b w, remove b, list c", "w@b ready"),
        ("import v b 1, switch 1, remove b", "v--1@b ready, ~v@a"),
    ] {
        let (state, owner) = (check(steps, expected), VolumeOwner::App(app_id("/db")));
        let wait = state.volume_site(&owner, state.requests_of(&owner), 0, &|_| false).wait;
        assert!(wait.unwrap().way_out().unwrap().starts_with("get its data back"), "{steps}");
    }
}

#[test]
fn a_listing_names_the_owners_of_unknown_directories_only() {
    let state = check("import v a 1, switch 1, move v--1 b 2, abort 2, move v--1 b 3", "v--1@a copying, -v--2@b, ~v@a");
    let plan = |id: &str, volume: &str| state.plan_listing(&AgentId::new("b"), Some(&[directory(id, volume)]));
    assert_eq!(["v", "v--1", "v--2", "v--3"].map(|id| plan(id, "")), [None, None, None, None]);
    for (id, volume, expected) in [
        ("v--9", "", "/db:data:0 of /"),
        ("w", "/shop/queue:log:2", "/shop/queue:log:2 of /shop"),
        ("w", "backup:dumps", "backup:dumps of /shop"),
        ("w--1", "", "lost-and-found:w of /"),
    ] {
        let Some(VolumeChange::RecordListing { copies, .. }) = plan(id, volume) else { panic!("{id} is not recorded") };
        assert_eq!(format!("{} of {}", copies[0], copies[0].owner.group()), expected);
    }
}
