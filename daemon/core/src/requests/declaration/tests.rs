//! Tests for the owners after an apply, and for the warnings about other changes.

use super::*;
use crate::decide::change::{self, Edit, Request};
use crate::model::apps::app::App;
use crate::model::cluster::principal::Grant;
use crate::model::ids::{DeploymentId, GroupId};
use crate::model::tasks::task::Program;
use crate::requests::access::check_all;
use crate::requests::job_change::{DefinitionRules, plan_put};
use crate::state::JobEntry;
use crate::state::tests::jobs::job;
use std::collections::BTreeSet;

const NOW: Timestamp = Timestamp(1_714_564_800_000);

fn owner(name: &str) -> OwnerName {
    OwnerName::parse(name).unwrap()
}

/// A state with apps and jobs and their owners: `/a`, `/b:ci`, `etl:ops`. `!` after an owner: its files declare the scale.
fn cluster(definitions: &[&str]) -> ClusterState {
    let mut state = ClusterState::at_newest_version();
    for definition in definitions {
        let (name, of) = definition.split_once(':').map_or((*definition, None), |(name, of)| (name, Some(of)));
        let ownership = of.map(|of| Ownership { owner: owner(of.trim_end_matches('!')), declares_scale: of.ends_with('!') });
        if name.starts_with('/') {
            assert_eq!(state.apply(&put(&state, name, |_| ())).result, Ok(()));
            state.apps.get_mut(name).unwrap().ownership = ownership;
        } else {
            assert_eq!(state.apply(&put_job(&state, name, |_| ())).result, Ok(()));
            state.jobs.get_mut(name).unwrap().record.ownership = ownership;
        }
    }
    state
}

fn edit(state: &ClusterState, id: &str, edit: Edit) -> Command {
    let request = Request {
        edits: BTreeMap::from([(AppId::parse(id).unwrap(), edit)]),
        force: true,
        kill_first: BTreeSet::new(),
        deployment: DeploymentId::new(format!("d{}", state.definitions_changed_at.0)),
        now: NOW,
    };
    change::plan(state, request).unwrap().command()
}

fn put(state: &ClusterState, id: &str, change: impl Fn(&mut App)) -> Command {
    let new = || App::new(AppId::parse(id).unwrap(), Program::Shell("true".into()));
    let mut app = state.apps.get(id).map_or_else(new, |record| record.app.clone());
    change(&mut app);
    edit(state, id, Edit::Put(Box::new(app)))
}

fn put_job(state: &ClusterState, name: &str, change: impl Fn(&mut crate::model::jobs::job::Job)) -> Command {
    let new = || job(&format!("{name}=R//PT1H"));
    let mut job = state.jobs.get(name).map_or_else(new, |JobEntry { job, .. }| job.clone());
    change(&mut job);
    plan_put(state, job, DefinitionRules::chronos(100), NOW).unwrap()
}

fn declaration(files: &[&str], take_over: bool) -> Declaration {
    let (apps, jobs): (Vec<&str>, Vec<&str>) = files.iter().partition(|name| name.starts_with('/'));
    Declaration {
        notifiers: Default::default(),
        owner: owner("me"),
        take_over,
        apps: apps.iter().map(|id| (AppId::parse(id).unwrap(), false)).collect(),
        jobs: jobs.iter().map(|name| (JobName::parse(name).unwrap(), false)).collect(),
    }
}

#[test]
fn an_owner_adopts_what_has_none_and_removes_only_what_it_declared() {
    // The state, the files, the new apps and jobs of the owner (with the previous owner), the removed ones.
    for (existing, files, take_over, taken, removed) in [
        (&["/a", "j"][..], &["/a", "j", "/new", "new"][..], false, "/a j", ""),
        (&["/a:me", "j:me"], &["/a", "j"], false, "", ""),
        (&["/a:me!", "j:me"], &["/a", "j"], false, "/a(me)", ""),
        (&["/a:me", "/b:me", "/c", "/d:you", "j:me", "k", "l:you"], &["/b"], false, "", "/a j"),
        (&["/a:me", "j:me", "/d:you"], &[], false, "", "/a j"),
        (&["/a:you", "j:you", "/b:you"], &["/a", "j"], true, "/a(you) j(you)", ""),
    ] {
        let state = cluster(existing);
        let declaration = declaration(files, take_over);
        let from = |name: &str, change: &OwnerChange| match &change.from {
            Some(from) => format!("{name}({from})"),
            None => name.to_owned(),
        };
        let changed = match declaration.set_owners_command(&state, NOW) {
            Some(Command::SetOwners { apps, jobs, .. }) => {
                let apps = apps.iter().map(|(id, change)| from(id.as_str(), change));
                apps.chain(jobs.iter().map(|(name, change)| from(name.as_str(), change))).collect::<Vec<_>>().join(" ")
            }
            Some(other) => panic!("{other:?}"),
            None => String::new(),
        };
        assert_eq!(changed, taken, "{existing:?} {files:?}");
        let apps = declaration.removed_apps(&state).map(AppId::as_str);
        let gone = apps.chain(declaration.removed_jobs(&state).map(JobName::as_str)).collect::<Vec<_>>().join(" ");
        assert_eq!(gone, removed, "{existing:?} {files:?}");
    }
}

#[test]
fn another_owner_is_a_conflict_unless_it_is_taken_over() {
    let of = |name| Ownership { owner: owner(name), declares_scale: false };
    for (current, take_over, expect) in [
        (None, false, None),
        (Some(of("me")), false, None),
        (Some(of("you")), false, Some(owner("you"))),
        (Some(of("you")), true, None),
    ] {
        assert_eq!(declaration(&[], take_over).conflict(current.as_ref()), expect.as_ref(), "{current:?}");
    }
}

#[test]
fn a_manual_change_causes_a_warning_if_the_next_apply_reverts_it() {
    type Change = fn(&ClusterState) -> Command;
    let scale: Change = |state| put(state, "/a", |app| app.instances = 7);
    let configure: Change = |state| put(state, "/a", |app| app.user = Some("www".into()));
    let restart: Change = |state| edit(state, "/a", Edit::Restart);
    let remove: Change = |state| edit(state, "/a", Edit::Remove);
    let disable: Change = |state| put_job(state, "j", |job| job.disabled = true);
    let redefine: Change = |state| put_job(state, "j", |job| job.retries = 9);
    let delete: Change =
        |_| Command::RemoveJob { name: JobName::parse("j").unwrap(), children: Vec::new(), owner: None, at: NOW };
    for (what, change, without_scale, with_scale) in [
        ("scale", scale, false, true),
        ("configure", configure, true, true),
        ("restart", restart, false, false),
        ("remove", remove, true, true),
        ("disable", disable, false, true),
        ("redefine", redefine, true, true),
        ("delete", delete, true, true),
    ] {
        for (existing, expect) in
            [(["/a", "j"], false), (["/a:nixos", "j:nixos"], without_scale), (["/a:nixos!", "j:nixos!"], with_scale)]
        {
            let state = cluster(&existing);
            let warning = warn_if_owned(&state, &[change(&state)]);
            assert_eq!(warning.is_some(), expect, "{what} {existing:?}: {warning:?}");
            assert!(warning.is_none_or(|text| text.contains("belongs to nixos")));
        }
    }
    let state = cluster(&["a:x", "b:y", "c:x", "d:x", "e:x"]);
    let all: Vec<Command> = ["a", "b", "c", "d", "e"].iter().map(|name| put_job(&state, name, |job| job.retries = 9)).collect();
    assert_eq!(
        warn_if_owned(&state, &all).unwrap(),
        "job a belongs to x, job b belongs to y, job c belongs to x, and 2 more have owners: the next apply of the owner's files undoes \
         this change, so make it in the files"
    );
}

#[test]
fn a_client_must_be_allowed_to_write_everything_of_the_owner() {
    let state = cluster(&["/shop/a:shop", "/shop/b:ci", "/x:ci", "etl:ops"]);
    let grant = Grant::Deployer { path: GroupId::parse("/shop").unwrap(), exec: false, resource_roles: [].into() };
    let is_allowed = |name: &str| {
        let declaration = Declaration {
            owner: owner(name),
            take_over: false,
            apps: BTreeMap::new(),
            jobs: BTreeMap::new(),
            notifiers: Default::default(),
        };
        check_all(&grant, [&declaration.all_of_owner(&state, NOW)], &state).is_ok()
    };
    assert_eq!(["shop", "ci", "ops", "new"].map(is_allowed), [true, false, false, true]);
}
