//! Tests for lists of commands that are applied wholly or not at all.

use super::jobs::job;
use crate::decide::change::{self, Edit, Request};
use crate::model::apps::app::App;
use crate::model::cluster::principal::Grant;
use crate::model::ids::{AppId, DeploymentId, GroupId, JobName, OwnerName};
use crate::model::jobs::job::Job;
use crate::model::json::json_bytes;
use crate::model::tasks::task::Program;
use crate::model::time::Timestamp;
use crate::requests::access::check_all;
use crate::requests::declaration::Declaration;
use crate::requests::job_change::{DefinitionRules, plan_put};
use crate::state::{Applied, ClusterState, ClusterVersion, Command, Rejection};
use std::collections::{BTreeMap, BTreeSet};

const NOW: Timestamp = Timestamp(1_714_564_800_000);

fn padding(kib: usize) -> BTreeMap<String, String> {
    [("X".to_owned(), "x".repeat(kib << 10))].into()
}

/// Defines an app without instances, whose definition has this size.
fn put_app(state: &ClusterState, id: &str, kib: usize) -> Command {
    let app = App { instances: 0, env: padding(kib), ..App::new(AppId::parse(id).unwrap(), Program::Shell("true".into())) };
    let deployment = DeploymentId::new(format!("d{id}{kib}"));
    let edits = [(app.id.clone(), Edit::Put(Box::new(app)))].into();
    change::plan(state, Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now: NOW }).unwrap().command()
}

fn put_job(state: &ClusterState, name: &str, kib: usize) -> Command {
    let job = Job { env: padding(kib), ..job(&format!("{name}=R//PT1H")) };
    plan_put(state, job, DefinitionRules::chronos(100), Timestamp(NOW.0 + 5)).unwrap()
}

fn remove_job(name: &str) -> Command {
    Command::RemoveJob { name: JobName::parse(name).unwrap(), children: Vec::new(), owner: None, at: NOW }
}

fn by(command: Command) -> Command {
    Command::By { principal: "c".into(), planned_on: None, command: Box::new(command) }
}

/// A state with the job `old`, which takes about 200 KiB. `free_kib` more fit into it.
fn cluster(free_kib: u64) -> ClusterState {
    let mut state = ClusterState::at_newest_version();
    state.apply(&put_job(&state, "old", 100)).result.unwrap();
    state.bounds.state_bytes = Some(state.size().needed + (free_kib << 10));
    state
}

/// Applies a list for a principal and an owner. Returns the kind of its rejection.
fn check(before: &ClusterState, mut commands: Vec<Command>) -> Option<&'static str> {
    let owner = OwnerName::parse("me").unwrap();
    let apps = [(AppId::parse("/a").unwrap(), false)].into();
    Declaration { owner, take_over: false, apps, jobs: BTreeMap::new(), notifiers: Default::default() }
        .add_owner_to(&mut commands[..1]);
    let mut state = before.clone();
    let Applied { result, events } = state.apply(&by(Command::Atomic(commands.clone())));
    if let Err(rejection) = result {
        assert!(state == *before && events.is_empty(), "{rejection} has left a trace");
        return Some(match rejection {
            Rejection::Full(_) => "full",
            Rejection::Stale(_) => "stale",
            Rejection::NotFound(_) => "not found",
            Rejection::LimitReached(_) => "nested",
            other => panic!("{other}"),
        });
    }
    let mut expected = before.clone();
    expected.bounds.state_bytes = None;
    let expected_events: Vec<_> = commands.into_iter().flat_map(|command| expected.apply(&by(command)).events).collect();
    expected.bounds = before.bounds;
    assert!(state == expected && events == expected_events, "the result is that of the commands, one by one");
    assert!(state.declared.contains_key("me") && events.iter().all(|event| event.by.as_deref() == Some("c")));
    None
}

#[test]
fn a_list_is_applied_wholly_or_leaves_no_trace() {
    let state = cluster(100);
    let app = |kib| put_app(&state, "/a", kib);
    let job = |name, kib| put_job(&state, name, kib);
    for (case, commands, expect) in [
        ("all apply", vec![app(1), job("new", 1), remove_job("old")], None),
        ("a command sees the earlier ones", vec![app(1), job("new", 1), remove_job("new")], None),
        ("the last is rejected", vec![app(1), remove_job("old"), remove_job("other")], Some("not found")),
        ("one in the middle is rejected", vec![app(1), job("new", 1), job("new", 2), remove_job("old")], Some("stale")),
        ("each fits, but not both", vec![app(30), job("new", 30)], Some("full")),
        ("a later command frees enough", vec![app(100), job("old", 1)], None),
        ("a later command frees too little", vec![app(100), job("old", 90)], Some("full")),
        ("a list in a list", vec![app(1), Command::Atomic(vec![job("new", 1)])], Some("nested")),
        ("a principal in a list", vec![app(1), by(job("new", 1))], Some("nested")),
    ] {
        assert_eq!(check(&state, commands), expect, "{case}");
    }
}

#[test]
fn checks_before_the_proposal_see_each_command_of_a_list() {
    let state = cluster(100);
    let list = |commands| [by(Command::Atomic(commands))];
    assert!(state.check_size_limit(&list(vec![put_app(&state, "/a", 1), put_job(&state, "new", 1)])).is_ok());
    assert!(state.check_size_limit(&list(vec![put_app(&state, "/a", 1), put_job(&state, "new", 60)])).is_err());

    let grant = Grant::Deployer { path: GroupId::parse("/shop").unwrap(), exec: false, resource_roles: BTreeSet::new() };
    let forbidden = |commands| check_all(&grant, &list(commands), &state).err().map(|forbidden| forbidden.objects);
    assert_eq!(forbidden(vec![put_app(&state, "/shop/a", 1), put_app(&state, "/shop/b", 1)]), None);
    assert_eq!(forbidden(vec![put_app(&state, "/shop/a", 1), remove_job("old")]), Some(vec!["job old".to_owned()]));

    let raise = Command::RaiseVersion { to: ClusterVersion(99), at: NOW };
    assert_eq!(state.version_after(&list(vec![remove_job("old"), raise])), ClusterVersion(99));
}

#[test]
fn only_clusters_that_support_lists_get_one_and_it_is_never_larger() {
    let mut state = cluster(100);
    let commands = vec![remove_job("a"), remove_job("b")];
    let bytes = |commands: Vec<Command>| json_bytes(&commands.into_iter().map(by).collect::<Vec<_>>());
    let list = state.atomic(commands.clone());
    assert_eq!(list, [Command::Atomic(commands.clone())]);
    assert!(bytes(list.clone()) < bytes(commands.clone()));
    assert_eq!(state.atomic(vec![remove_job("a")]), [remove_job("a")]);

    state.version = ClusterVersion(11);
    assert_eq!(state.atomic(commands.clone()), commands);
    assert!(!state.supports(&by(Command::Atomic(commands))));
}
