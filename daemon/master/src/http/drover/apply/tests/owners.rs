//! Applies files of several owners to one cluster.

use super::{Cluster, app, daily, errors, job};
use drover_core::model::apps::deployment::Action;
use drover_core::state::{ClusterState, ClusterVersion, Command};
use proptest::prelude::*;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// A request with these apps and jobs. `report<etl` is a job with the parent `etl`.
fn files(owner: Option<&str>, names: &[&str]) -> Value {
    let (apps, jobs): (Vec<&str>, Vec<&str>) = names.iter().partition(|name| name.starts_with('/'));
    let job = |name: &&str| match name.split_once('<') {
        Some((name, parents)) => job(name, json!({"parents": parents.split('+').collect::<Vec<_>>()})),
        None => daily(name),
    };
    let mut request = json!({
        "apps": apps.iter().map(|id| app(id, json!({}))).collect::<Vec<_>>(),
        "jobs": jobs.iter().map(job).collect::<Vec<_>>(),
    });
    if let Some(owner) = owner {
        request["owner"] = json!(owner);
    }
    request
}

/// All apps and jobs with their owners: `/a:nixos etl`.
fn owners(state: &ClusterState) -> String {
    let apps = state.apps.iter().map(|(id, record)| (id.as_str(), &record.ownership));
    let jobs = state.jobs.iter().map(|(name, entry)| (name.as_str(), &entry.record.ownership));
    let shown = apps.chain(jobs).map(|(name, ownership)| match ownership {
        Some(ownership) => format!("{name}:{}", ownership.owner),
        None => name.to_owned(),
    });
    shown.collect::<Vec<_>>().join(" ")
}

#[test]
fn the_cluster_has_what_the_files_of_each_owner_contain() {
    let mut cluster = Cluster::new();
    // The owner, the contents of the files, and the resulting state or errors.
    for (owner, names, expect) in [
        (None, &["/hand", "/web"][..], Ok("/hand /web")),
        (Some("n1"), &["/web", "/db", "etl", "report<etl"], Ok("/db:n1 /hand /web:n1 etl:n1 report:n1")),
        (Some("n2"), &["/x"], Ok("/db:n1 /hand /web:n1 /x:n2 etl:n1 report:n1")),
        (
            Some("n2"),
            &["/x", "/web", "etl"],
            Err(
                "/apps/1: belongs to n1, not to n2: take it out of the files of one of them, or give it to n2 with --take-over; \
                 /jobs/0: belongs to n1, not to n2: take it out of the files of one of them, or give it to n2 with --take-over",
            ),
        ),
        // Requests without an owner can change everything, but not the owner.
        (None, &["/db", "mail<etl"], Ok("/db:n1 /hand /web:n1 /x:n2 etl:n1 mail report:n1")),
        (
            Some("n1"),
            &["/web", "report<etl"],
            Err(
                "/jobs/0/parents: unknown parents: etl; define them first; /jobs: etl is not among them any more and cannot be removed: others depend on it: mail",
            ),
        ),
        (Some("n1"), &["/web"], Err("/jobs: etl is not among them any more and cannot be removed: others depend on it: mail")),
        (Some("n1"), &["/web", "etl"], Ok("/hand /web:n1 /x:n2 etl:n1 mail")),
        (Some("n2"), &[], Ok("/hand /web:n1 etl:n1 mail")),
        // A path that was an app becomes a group.
        (Some("n1"), &["/web/a", "etl"], Ok("/hand /web/a:n1 etl:n1 mail")),
    ] {
        let request = files(owner, names);
        let before = cluster.state.clone();
        let result = cluster.apply_request(&request).map(|_| owners(&cluster.state)).map_err(|error| errors(error).join("; "));
        assert_eq!(result.as_deref().map_err(String::as_str), expect, "{owner:?} {names:?}");
        cluster.settle();
        match expect {
            Ok(_) => assert_eq!(cluster.plan(&request).unwrap().commands, [], "the same again changes nothing"),
            Err(_) => assert!(cluster.state == before),
        }
    }
}

#[test]
fn taking_over_changes_only_the_owner() {
    let mut cluster = Cluster::new();
    cluster.apply_request(&files(Some("old"), &["/web", "etl", "/other"])).unwrap();
    cluster.settle();
    let mut request = files(Some("new"), &["/web", "etl"]);
    request["takeOver"] = json!(true);
    let decision = cluster.plan(&request).unwrap();
    assert!(matches!(decision.commands.as_slice(), [Command::SetOwners { .. }]), "{:?}", decision.commands);
    let applied = cluster.apply_request(&request).unwrap();
    let owner = applied.apps[0].owner.as_ref().unwrap();
    assert_eq!((owner.before.as_deref(), owner.after.as_str(), applied.deployment), (Some("old"), "new", None));
    assert_eq!(owners(&cluster.state), "/other:old /web:new etl:new");
    // Files of the previous owner do not remove what was taken over.
    cluster.apply_request(&files(Some("old"), &["/other"])).unwrap();
    assert_eq!(owners(&cluster.state), "/other:old /web:new etl:new");
}

#[test]
fn an_owner_replaces_only_deployments_of_its_own_apps() {
    let change = |owner: Option<&str>, names: &[&str], cpus: u32| {
        let mut request = files(owner, names);
        request["apps"].as_array_mut().unwrap().iter_mut().for_each(|app| app["cpus"] = json!(cpus));
        request
    };
    let mut cluster = Cluster::new();
    cluster.apply_request(&files(Some("me"), &["/a", "/b"])).unwrap();
    // Fixes a version that never becomes healthy, and leaves out one of its apps.
    cluster.apply_request(&change(Some("me"), &["/a", "/b"], 2)).unwrap();
    cluster.apply_request(&change(Some("me"), &["/a"], 3)).unwrap();
    assert_eq!(cluster.state.deployments.len(), 1);
    cluster.settle();

    cluster.apply_request(&change(None, &["/a", "/hand"], 4)).unwrap();
    let locked = cluster.apply_request(&change(Some("me"), &["/a"], 5)).unwrap_err();
    assert!(locked.problem.remedy.is_some_and(|remedy| remedy.contains("--force")));
    let mut forced = change(Some("me"), &["/a"], 5);
    forced["force"] = json!(true);
    cluster.apply_request(&forced).unwrap();
}

#[test]
fn apps_of_a_replaced_deployment_keep_their_order() {
    // `/web` depends on `/db`; `/old` is in the first request only. `cpus` has the CPUs of the others.
    let files = |cpus: [u32; 3], has_old: bool| {
        let mut apps = json!([
            app("/db", json!({"cpus": cpus[0]})),
            app("/web", json!({"cpus": cpus[1], "dependencies": ["/db"]})),
            app("/cache", json!({"cpus": cpus[2]})),
        ]);
        apps.as_array_mut().unwrap().extend(has_old.then(|| app("/old", json!({}))));
        json!({"owner": "me", "apps": apps})
    };
    let steps = |state: &ClusterState| -> Vec<Vec<String>> {
        let deployment = state.deployments.values().next().unwrap();
        let shown = |action: &Action| format!("{:?} {}", action.kind, action.app).replace("Application", "");
        deployment.steps.iter().map(|step| step.iter().map(shown).collect()).collect()
    };
    for (done, next, expect) in [
        // The fixed app is the dependency, and then the dependent.
        (0, [3, 2, 2], &[&["Stop /old"][..], &["Restart /db", "Restart /cache"], &["Restart /web"]][..]),
        (0, [2, 3, 2], &[&["Stop /old"], &["Restart /cache", "Restart /db"], &["Restart /web"]]),
        // Apps that are healthy already need no further step.
        (1, [2, 2, 3], &[&["Restart /cache", "Restart /db"], &["Restart /web"]]),
        (2, [2, 2, 3], &[&["Restart /cache"], &["Restart /web"]]),
    ] {
        let mut cluster = Cluster::new();
        cluster.apply_request(&files([1, 1, 1], true)).unwrap();
        cluster.settle();
        cluster.apply_request(&files([2, 2, 2], false)).unwrap();
        (0..done).for_each(|_| cluster.advance());
        cluster.apply_request(&files(next, false)).unwrap();
        let mut steps = steps(&cluster.state);
        steps.iter_mut().for_each(|step| step.sort());
        let mut expect: Vec<Vec<&str>> = expect.iter().map(|step| step.to_vec()).collect();
        expect.iter_mut().for_each(|step| step.sort());
        assert_eq!(steps, expect, "{next:?} after {done} steps");
        cluster.settle();
        assert_eq!(cluster.plan(&files(next, false)).unwrap().commands, []);
    }
}

#[test]
fn files_that_waited_do_not_revert_newer_files_of_their_owner() {
    let old = |waited_ms: u64, names: &[&str]| {
        let mut request = files(Some("me"), names);
        request["waitedMs"] = json!(waited_ms);
        request
    };
    // Newer files that change an app, only a job, or the owner, or that remove something. Each request comes a second after the last.
    for newer in [&["/a", "/b", "etl"][..], &["/a", "etl", "new"], &["/a", "/hand", "etl"], &["/a"], &["etl"]] {
        let mut cluster = Cluster::new();
        cluster.apply_request(&files(None, &["/hand"])).unwrap();
        cluster.apply_request(&files(Some("me"), &["/a", "etl"])).unwrap();
        cluster.settle();
        cluster.apply_request(&files(Some("me"), newer)).unwrap();
        cluster.settle();
        let error = cluster.plan(&old(1500, &["/a", "etl", "late"])).unwrap_err();
        assert_eq!(error.problem.code, "D1013", "{newer:?}");
        assert!(error.problem.error.starts_with("newer files of me were applied at 2024-05-01T"), "{}", error.problem.error);
        // Files with the same contents, and files of other owners, are accepted however old they are.
        assert_eq!(cluster.plan(&old(5000, newer)).unwrap().commands, []);
        let mut others = old(60_000, &["/x"]);
        others["owner"] = json!("other");
        cluster.apply_request(&others).unwrap();
        cluster.settle();
        cluster.apply_request(&old(500, &["/a", "etl", "late"])).unwrap();
    }
}

#[test]
fn a_change_without_the_owner_leads_to_a_warning() {
    let mut cluster = Cluster::new();
    cluster.apply_request(&files(Some("nixos"), &["/a", "/b"])).unwrap();
    cluster.settle();
    let mut by_hand = files(None, &["/a", "/b"]);
    by_hand["apps"][0]["instances"] = json!(3);
    assert_eq!(cluster.apply_request(&by_hand).unwrap().warnings, [""; 0], "the files do not say how many");
    cluster.settle();
    by_hand["apps"][1]["mem"] = json!(300);
    let warnings = cluster.apply_request(&by_hand).unwrap().warnings;
    assert!(warnings.len() == 1 && warnings[0].starts_with("app /b belongs to nixos: "), "{warnings:?}");
    cluster.settle();
    // The next apply reverts only this change.
    cluster.apply_request(&files(Some("nixos"), &["/a", "/b"])).unwrap();
    assert_eq!(cluster.state.apps["/a"].app.instances, 3);
    assert_eq!(cluster.state.apps["/b"].app.resources.mem_bytes, 128 << 20);
}

#[test]
fn invalid_owners_are_rejected() {
    let mut cluster = Cluster::new();
    for (request, place) in [
        (json!({"owner": ""}), "/owner: must not be empty"),
        (json!({"owner": "x".repeat(65)}), "/owner: must have at most 64 bytes"),
        (json!({"owner": "a b"}), "/owner: must consist of"),
        (json!({"takeOver": true}), "/takeOver: needs an owner"),
    ] {
        let errors = errors(cluster.apply_request(&request).unwrap_err());
        assert!(errors.len() == 1 && errors[0].starts_with(place), "{errors:?}");
    }
    cluster.state.version = ClusterVersion(4);
    let early = cluster.apply_request(&files(Some("me"), &["/a"])).unwrap_err();
    assert!(early.problem.error.contains("raise-version"), "{}", early.problem.error);
}

/// Apps, and jobs with their parents.
const NAMES: [&str; 8] = ["/a", "/b", "/c", "j", "k", "k<j", "l<j", "l<j+k"];

proptest! {
    /// A request changes only what its files contain and what its owner has. Afterwards the owner has exactly the contents of the files.
    #[test]
    fn an_apply_changes_nothing_that_is_not_its_owners(
        applies in proptest::collection::vec((0..4_usize, any::<u8>(), 1..3_u32, any::<bool>(), any::<bool>()), 1..12)
    ) {
        let mut cluster = Cluster::new();
        for (who, chosen, cpus, take_over, is_settled) in applies {
            let owner = [None, Some("x"), Some("y"), Some("z")][who];
            let names = (0..NAMES.len()).filter(|at| chosen & (1 << at) != 0).map(|at| NAMES[at]);
            let by_name: BTreeMap<&str, &str> = names.map(|name| (name.split('<').next().unwrap(), name)).collect();
            let mut request = files(owner, &by_name.values().copied().collect::<Vec<_>>());
            request["apps"].as_array_mut().unwrap().iter_mut().for_each(|app| app["cpus"] = json!(cpus));
            if take_over && owner.is_some() {
                request["takeOver"] = json!(true);
            }
            let before = cluster.state.clone();
            if cluster.apply_request(&request).is_err() {
                prop_assert!(cluster.state == before);
                continue;
            }
            let after = &cluster.state;
            let is_owners = |ownership: &Option<drover_core::model::cluster::ownership::Ownership>| {
                owner.is_some() && ownership.as_ref().map(|ownership| ownership.owner.as_str()) == owner
            };
            for (id, record) in before.apps.iter().filter(|(id, record)| !by_name.contains_key(id.as_str()) && !is_owners(&record.ownership)) {
                prop_assert_eq!(after.apps.get(id), Some(record));
            }
            for (name, entry) in before.jobs.iter().filter(|(name, entry)| !by_name.contains_key(name.as_str()) && !is_owners(&entry.record.ownership)) {
                prop_assert_eq!(after.jobs.get(name), Some(entry));
            }
            if owner.is_some() {
                let apps = after.apps.iter().filter(|(_, record)| is_owners(&record.ownership)).map(|(id, _)| id.as_str());
                let jobs = after.jobs.iter().filter(|(_, entry)| is_owners(&entry.record.ownership)).map(|(name, _)| name.as_str());
                let owned: BTreeSet<&str> = apps.chain(jobs).collect();
                prop_assert_eq!(owned, by_name.keys().copied().collect::<BTreeSet<_>>());
            }
            if is_settled {
                cluster.settle();
            }
        }
    }
}
