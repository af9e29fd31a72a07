use super::*;
use crate::model::apps::app::{App, PortDefinition};
use crate::model::apps::deployment::{Action, ActionKind, Deployment};
use crate::model::apps::route::Route;
use crate::model::cluster::join_token::NodeRole;
use crate::model::cluster::principal::Principal;
use crate::model::frameworks::framework::FrameworkInfo;
use crate::model::ids::{DeploymentId, FrameworkId, PrincipalName, TaskId};
use crate::model::tasks::task::Program;
use crate::model::time::Timestamp;
use crate::state::{AppChange, Rejection};
use std::collections::BTreeMap;

fn app(id: &str) -> AppId {
    AppId::parse(id).unwrap()
}

fn group(path: &str) -> GroupId {
    GroupId::parse(path).unwrap()
}

pub(crate) fn deployer(path: &str) -> Grant {
    Grant::Deployer { path: GroupId::parse(path).unwrap(), exec: false, resource_roles: BTreeSet::new() }
}

fn deployer_with_roles(path: &str, roles: &[&str]) -> Grant {
    Grant::Deployer {
        path: GroupId::parse(path).unwrap(),
        exec: false,
        resource_roles: roles.iter().map(|role| Role::new(*role)).collect(),
    }
}

#[test]
fn each_grant_allows_its_verbs_and_objects() {
    use Object::{AnyApp, AnyJob, App, Cluster, Environments, Job, State};
    use Verb::{Read, Write};
    let (web, shopping, shop, job) = (app("/shop/web"), app("/shopping"), app("/shop"), JobName::parse("etl").unwrap());
    let grants = [Grant::Viewer, deployer("/shop"), deployer("/"), Grant::Admin];
    for (verb, object, expect) in [
        (Read, State, [true, true, true, true]),
        (Read, Environments, [false, true, true, true]),
        (Read, Cluster, [false, false, false, true]),
        (Read, App(&web), [false, true, true, true]),
        (Write, AnyApp, [false, true, true, true]),
        (Write, App(&web), [false, true, true, true]),
        (Write, App(&shop), [false, true, true, true]),
        (Write, App(&shopping), [false, false, true, true]),
        (Write, AnyJob, [false, true, true, true]),
        (Write, Job(&job, None), [false, false, true, true]),
        (Write, Job(&job, Some(&group("/shop"))), [false, true, true, true]),
        (Write, Job(&job, Some(&group("/shop/db"))), [false, true, true, true]),
        (Write, Job(&job, Some(&group("/shopping"))), [false, false, true, true]),
        (Write, State, [false, false, false, true]),
        (Write, Cluster, [false, false, false, true]),
    ] {
        for (grant, expect) in grants.iter().zip(expect) {
            assert_eq!(check(grant, verb, object).is_ok(), expect, "{grant}: {verb:?} {object:?}");
        }
    }
}

fn deployment(id: &str, apps: &[&str]) -> Deployment {
    let action = |id: &&str| Action { kind: ActionKind::ScaleApplication, app: app(id) };
    Deployment {
        id: DeploymentId::new(id),
        version: Timestamp(1),
        started_at: Timestamp(1),
        steps: vec![apps.iter().map(action).collect()].into(),
        current: 0,
        order: None,
        originals: BTreeMap::new().into(),
        kill_first: BTreeSet::new(),
        completes: Default::default(),
        failure: None,
    }
}

fn change(apps: &[&str], force: bool) -> Command {
    let changes = apps
        .iter()
        .map(|id| AppChange { id: app(id), based_on: None, to: None, ownership: None, notifies_rollback: false })
        .collect();
    Command::ChangeApps { changes, deployment: Box::new(deployment("new", apps)), force, at: Timestamp(2) }
}

#[test]
fn every_object_of_a_command_is_checked() {
    let mut state = ClusterState::default();
    let other = deployment("other", &["/shop/web", "/db/main"]);
    state.deployments.insert(other.id.clone(), other);
    state.rebuild_indexes();
    let at = Timestamp(2);
    let cancel = Command::CancelDeployment { id: DeploymentId::new("other"), at };
    let token = Command::UseJoinToken { hash: String::new(), role: NodeRole::Agent, node: None, at };
    let success = Command::MarkJobSuccess { job: JobName::parse("etl").unwrap(), at };
    let gone = Command::KillTask { task: TaskId::new("gone"), why: String::new(), at };
    let by_client = Command::By { principal: "x".into(), planned_on: None, command: Box::new(change(&["/db/main"], false)) };
    for (commands, forbidden) in [
        (vec![change(&["/shop/web", "/shop/db"], false)], vec![]),
        (vec![change(&["/shop/web", "/a", "/b"], false), change(&["/c"], false)], vec!["app /a", "app /b", "app /c"]),
        // It would cancel a deployment that also changes another owner's app.
        (vec![change(&["/shop/web"], true)], vec!["app /db/main"]),
        (vec![cancel], vec!["app /db/main"]),
        (vec![by_client], vec!["app /db/main"]),
        (vec![success, token], vec!["job etl", "the cluster"]),
        (vec![gone], vec![]),
    ] {
        let got = check_all(&deployer("/shop"), &commands, &state).map_or_else(|forbidden| forbidden.objects, |()| vec![]);
        assert_eq!(got, forbidden, "{commands:?}");
        assert_eq!(check_all(&Grant::Admin, &commands, &state), Ok(()));
    }
    let forbidden = check_all(&deployer("/shop"), &[change(&["/a"], false)], &state).unwrap_err();
    assert_eq!(forbidden.to_string(), "a deployer of /shop may not write app /a: this takes a path that the app is in");
}

/// Defines an app from `ID route|shared|label HOST/PATH`.
fn publish(text: &str) -> Command {
    let (id, how, at) = text.split(' ').collect_tuple().unwrap();
    let (host, path) = at.split_at(at.find('/').unwrap());
    let mut to = App::new(app(id), Program::Shell("true".into()));
    to.ports = vec![PortDefinition { port: 0, protocol: "tcp".into(), name: None, labels: BTreeMap::new() }];
    match how {
        "label" => to.labels.extend([("HAPROXY_0_VHOST".into(), host.into()), ("HAPROXY_0_PATH".into(), path.into())]),
        _ => to.routes.push(Route { path: path.into(), shared: how == "shared", ..Route::new(host.into()) }),
    }
    let changes = vec![AppChange { id: app(id), based_on: None, to: Some(to), ownership: None, notifies_rollback: false }];
    Command::ChangeApps { changes, deployment: Box::new(deployment(id, &[id])), force: false, at: Timestamp(2) }
}

#[test]
fn a_deployer_of_a_group_adds_no_low_port() {
    for (path, host_port, exists, is_allowed) in [
        ("/a", 80, false, false),
        ("/a", 80, true, true),
        ("/", 80, false, true),
        ("/a", 1024, false, true),
        ("/a", 0, false, true),
    ] {
        let (mut state, mut command) = (ClusterState::at_newest_version(), publish("/a/web route a.org/"));
        let Command::ChangeApps { changes, .. } = &mut command else { unreachable!() };
        let mapping = crate::model::tasks::container::PortMapping { host_port, container_port: 80, protocol: "tcp".into() };
        changes[0].to.as_mut().unwrap().options.network.get_or_insert_default().mappings.push(mapping);
        if exists {
            state.apply(&command).result.unwrap();
        }
        let missing = check_all(&deployer(path), [&command], &state).err().map(|forbidden| forbidden.missing);
        assert_eq!(missing, (!is_allowed).then_some(RequiredGrant::LowPort), "{path} {host_port}");
    }
}

#[test]
fn a_deployer_takes_no_requests_from_another_group_without_consent() {
    let with_guest = "/shop/web label a.org/, /blog/web label a.org/blog";
    for (existing, path, new, is_allowed) in [
        ("/shop/web label a.org/", "/blog", "/blog/web label a.org/pay", false),
        ("/shop/web label a.org/", "/blog", "/blog/web shared a.org/pay", false),
        ("/shop/web label a.org/api", "/blog", "/blog/web label a.org/", false),
        ("/shop/web label a.org/", "/blog", "/blog/web label b.org/pay", true),
        ("/shop/web label a.org/", "/", "/blog/web label a.org/pay", true),
        ("/shop/web shared a.org/", "/blog", "/blog/web label a.org/blog", true),
        ("/shop/web route a.org/", "/shop/api", "/shop/api route a.org/api", true),
        ("/teams/a/web route a.org/", "/teams/b", "/teams/b/web route a.org/pay", false),
        ("/web route a.org/", "/blog", "/blog route a.org/pay", false),
        (with_guest, "/blog", "/blog/web label a.org/blog", true),
        (with_guest, "/blog", "/blog/feed label a.org/blog/feed", true),
        (with_guest, "/blog", "/blog/web label a.org/pay", false),
        (with_guest, "/shop", "/shop/pay label a.org/pay", true),
        ("/shop/web label a.org/, /blog/web shared a.org/p", "/blog", "/blog/web label a.org/p", false),
        ("/shop/web route *.a.org/", "/blog", "/blog/web route x.a.org/", false),
        ("/shop/web shared *.a.org/", "/blog", "/blog/web route x.a.org/", true),
        ("/shop/web route *.a.org/", "/blog", "/blog/web route a.org/", true),
        ("/shop/web route x.a.org/", "/blog", "/blog/web route *.a.org/", false),
        ("/shop/web route *.a.org/, /blog/web route x.a.org/", "/blog", "/blog/api route x.a.org/api", true),
    ] {
        let mut state = ClusterState::at_newest_version();
        for one in existing.split(", ") {
            // They all have the same version.
            state.definitions_changed_at = Timestamp(0);
            state.apply(&publish(one)).result.unwrap();
        }
        let missing = check_all(&deployer(path), [&publish(new)], &state).err().map(|forbidden| forbidden.missing);
        assert_eq!(missing, (!is_allowed).then_some(RequiredGrant::Consent), "{new} beside {existing}");
    }
}

#[test]
fn options_of_routes_need_their_cluster_version_and_an_edge_that_has_them() {
    use crate::decide::services::{Tracker, labels::Labels};
    let (mut command, mut state) = (publish("/web route a.org/"), ClusterState::at_newest_version());
    let Command::ChangeApps { changes, .. } = &mut command else { unreachable!() };
    let auth = crate::model::apps::route_options::BasicAuth { realm: "a".into(), users: vec!["ann:hash".into()] };
    changes[0].to.as_mut().unwrap().routes[0].options.basic_auth = Some(auth);
    assert_eq!(command.since(), 13);
    state.apply(&command).result.unwrap();
    let [for_edges, for_others] = [Tracker::for_edges(&state, Timestamp(2)), Tracker::new(&state, Timestamp(2))]
        .map(|tracker| tracker.services().apps["/web"].definition.clone());
    assert_eq!([&for_edges, &for_others].map(|definition| format!("{definition:?}").contains("ann:hash")), [true, false]);
    assert!(for_edges.labels.contains_key("HAPROXY_ROUTES_NEED_A_NEWER_EDGE"));
    assert_eq!(Labels::read(&for_edges).rules.len(), 1);
}

#[test]
fn a_wildcard_needs_its_cluster_version() {
    assert_eq!(["/web route a.org/", "/web route *.a.org/"].map(|text| publish(text).since()), [12, 13]);
}

#[test]
fn a_deployer_with_resource_roles_writes_nothing_of_other_roles() {
    let (mut state, at) = (ClusterState::at_newest_version(), Timestamp(2));
    let subscribe = |id: &str, roles: &[&str]| {
        let info = FrameworkInfo { roles: roles.iter().map(|role| Role::new(*role)).collect(), ..FrameworkInfo::default() };
        Command::SubscribeFramework { id: FrameworkId::new(id), info: Box::new(info), at }
    };
    assert_eq!(state.apply(&subscribe("database", &["db"])).result, Ok(()));
    let deploy = |role: &str| {
        let to = Some(App { role: Role::new(role), ..App::new(app("/shop/web"), Program::Shell("true".into())) });
        let changes = vec![AppChange { id: app("/shop/web"), based_on: None, to, ownership: None, notifies_rollback: false }];
        Command::ChangeApps { changes, deployment: Box::new(deployment("new", &[])), force: false, at }
    };
    let job = || Command::MarkJobSuccess { job: JobName::parse("etl").unwrap(), at };
    let eng = || deployer_with_roles("/shop", &["eng"]);
    for (grant, command, forbidden) in [
        (eng(), subscribe("new", &["eng", "eng/web"]), vec![]),
        (eng(), subscribe("new", &["eng", "engine", "db", "*"]), vec!["role *", "role db", "role engine"]),
        (deployer_with_roles("/", &["eng/web"]), subscribe("new", &["eng"]), vec!["role eng"]),
        (deployer_with_roles("/", &["*"]), subscribe("new", &["*", "db"]), vec!["role db"]),
        (eng(), subscribe("database", &["eng"]), vec!["role db"]),
        (deployer("/"), subscribe("database", &["eng"]), vec![]),
        (deployer("/shop"), subscribe("new", &["eng"]), vec!["frameworks"]),
        (eng(), deploy("eng/web"), vec![]),
        (eng(), deploy("db"), vec!["role db"]),
        (eng(), deploy("*"), vec!["role *"]),
        (deployer("/shop"), deploy("db"), vec![]),
        (deployer_with_roles("/", &["eng"]), job(), vec!["job etl"]),
        (deployer_with_roles("/", &["jobs"]), job(), vec![]),
    ] {
        let got = check_all(&grant, [&command], &state).map_or_else(|forbidden| forbidden.objects, |()| vec![]);
        assert_eq!(got, forbidden, "{grant:?}: {command:?}");
    }
}

/// An earlier release would ignore them, and allow all roles.
#[test]
fn resource_roles_need_cluster_version_9() {
    for (grant, since) in [(deployer("/"), 3), (deployer_with_roles("/", &["eng"]), 9)] {
        let (name, at) = (PrincipalName::parse("ci").unwrap(), Timestamp(0));
        let principal =
            Box::new(Principal { grant, token_hash: String::new(), created_at: at, expires_at: at, creators: Vec::new() });
        assert_eq!(Command::PutPrincipal { name, principal, at }.since(), since);
    }
}

#[test]
fn a_token_is_valid_until_it_expires_or_is_revoked() {
    let mut state = ClusterState::at_newest_version();
    let name = |text: &str| PrincipalName::parse(text).unwrap();
    let put = |text: &str, hash: &str, at: i64| {
        let principal = Principal {
            grant: Grant::Viewer,
            token_hash: hash.into(),
            created_at: Timestamp(at),
            expires_at: Timestamp(at + 10),
            creators: Vec::new(),
        };
        Command::PutPrincipal { name: name(text), principal: Box::new(principal), at: Timestamp(at) }
    };
    let holder = |state: &ClusterState, hash: &str, now: i64| {
        state.principal_of_token(hash, Timestamp(now)).map(|(name, _)| name.to_string())
    };
    assert_eq!(state.apply(&put("ci", "h1", 0)).result, Ok(()));
    assert_eq!(holder(&state, "h1", 9).as_deref(), Some("ci"));
    assert_eq!((holder(&state, "h1", 10), holder(&state, "h2", 0)), (None, None));
    assert_eq!(state.apply(&put("ci", "h2", 5)).result, Err(Rejection::Exists("principal ci".into())));
    assert_eq!(holder(&state, "h2", 5), None, "a rejected command changed something");
    // An expired name is free again, and its old token stays invalid.
    assert_eq!(state.apply(&put("ci", "h3", 10)).result, Ok(()));
    assert_eq!((holder(&state, "h1", 9), holder(&state, "h3", 11).as_deref()), (None, Some("ci")));
    let mut read: ClusterState = serde_json::from_value(serde_json::to_value(&state).unwrap()).unwrap();
    read.rebuild_indexes();
    assert_eq!(read, state);
    let remove = Command::RemovePrincipal { name: name("ci"), at: Timestamp(12) };
    assert_eq!(state.apply(&remove).result, Ok(()));
    assert_eq!(holder(&state, "h3", 12), None);
    assert!(matches!(state.apply(&remove).result, Err(Rejection::NotFound(_))));
}

#[test]
fn events_name_the_client_that_requested_a_command() {
    let mut state = ClusterState::at_newest_version();
    let command = Command::By { principal: "ci".into(), planned_on: None, command: Box::new(change(&[], false)) };
    assert_eq!((command.since(), command.at()), (3, Timestamp(2)));
    let events = state.apply(&command).events;
    assert!(!events.is_empty() && events.iter().all(|event| event.by.as_deref() == Some("ci")), "{events:?}");
}

#[test]
fn a_deployer_takes_no_job_of_another_group_and_starts_none() {
    let (name, at) = (|name: &str| JobName::parse(name).unwrap(), Timestamp(1));
    let put = |job: &str, path: Option<&str>, parent: &str| {
        let mut job = Job::new(
            name(job),
            crate::model::jobs::job::Trigger::Parents([name(parent)].into()),
            Program::Shell("true".into()),
        );
        job.options.group = path.map(group);
        Command::PutJob { job: Box::new(job), next: None, remaining: None, based_on: None, ownership: None, pending: None, at }
    };
    let mut state = ClusterState::at_newest_version();
    for command in [put("own", Some("/shop"), "a"), put("pay", Some("/bank"), "audit"), put("plain", None, "pay")] {
        state.apply(&command).result.unwrap();
    }
    let remove = |job| Command::RemoveJob { name: name(job), children: Vec::new(), owner: None, at };
    for (command, forbidden) in [
        (put("new", Some("/shop/db"), "own"), ""),
        (put("own", Some("/shop/db"), "a"), ""),
        (remove("own"), ""),
        (Command::MarkJobSuccess { job: name("own"), at }, ""),
        (put("new", None, "own"), "job new"),
        (put("own", None, "a"), "job own"),
        (put("own", Some("/bank"), "a"), "job own"),
        (put("pay", Some("/shop"), "a"), "job pay"),
        (put("pay", Some("/mail"), "a"), "job pay"),
        (put("plain", Some("/shop"), "a"), "job plain"),
        (put("audit", Some("/shop"), "a"), "job pay"),
        (put("new", Some("/shop"), "pay"), "job pay"),
        (remove("pay"), "job pay"),
        (Command::MarkJobSuccess { job: name("pay"), at }, "job pay"),
    ] {
        let objects = check_all(&deployer("/shop"), [&command], &state).err().map(|error| error.objects.join(", "));
        assert_eq!(objects.unwrap_or_default(), forbidden, "{command:?}");
        assert_eq!(check_all(&deployer("/"), [&command], &state), Ok(()));
    }
}

#[test]
fn a_token_for_one_app_does_not_reach_the_volumes_of_its_group() {
    let mut web = App::new(app("/shop/web"), Program::Shell("true".into()));
    web.options.volumes.push(crate::model::volumes::volume::VolumeRequest { of: Some("db".into()), ..Default::default() });
    let changes =
        vec![AppChange { id: web.id.clone(), based_on: None, to: Some(web), ownership: None, notifies_rollback: false }];
    let command = Command::ChangeApps { changes, deployment: Box::new(deployment("d", &[])), force: false, at: Timestamp(0) };
    let state = ClusterState::at_newest_version();
    let forbidden = |path| check_all(&deployer(path), [&command], &state).err().map(|error| error.objects);
    assert_eq!((forbidden("/shop"), forbidden("/shop/web")), (None, Some(vec!["the volumes of group /shop".to_owned()])));
}
