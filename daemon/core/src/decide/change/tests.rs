//! Tests for deployment plans. They describe plans as text: `Start /a /b | Scale /b | Restart /a`.

use super::*;
use crate::model::apps::app::PortDefinition;
use crate::model::tasks::task::Program;

const NOW: Timestamp = Timestamp(1_704_103_200_000);

fn id(text: &str) -> AppId {
    AppId::parse(text).unwrap()
}

/// An app: `/a` without dependencies, `/a<-/b,/c` with two.
fn app(text: &str) -> App {
    let (path, dependencies) = text.split_once("<-").unwrap_or((text, ""));
    let mut app = App::new(id(path), Program::Shell("true".into()));
    app.dependencies = dependencies.split(',').filter(|dependency| !dependency.is_empty()).map(str::to_owned).collect();
    app
}

fn with_ports(mut app: App, ports: &[u16]) -> App {
    let port = |port: &u16| PortDefinition { port: *port, protocol: "tcp".into(), name: None, labels: BTreeMap::new() };
    app.ports = ports.iter().map(port).collect();
    app
}

fn put(app: App) -> (AppId, Edit) {
    (app.id.clone(), Edit::Put(Box::new(app)))
}

fn request(edits: impl IntoIterator<Item = (AppId, Edit)>, deployment: &str) -> Request {
    Request {
        edits: edits.into_iter().collect(),
        force: false,
        kill_first: BTreeSet::new(),
        deployment: DeploymentId::new(deployment),
        now: NOW,
    }
}

/// Applies a plan and completes its deployment.
fn deploy(state: &mut ClusterState, plan: &Plan) {
    assert_eq!(state.apply(&plan.command()).result, Ok(()));
    for from_step in 0..plan.deployment.steps.len() {
        let id = plan.deployment.id.clone();
        assert_eq!(state.apply(&Command::AdvanceDeployment { id, from_step, at: NOW }).result, Ok(()));
    }
}

fn state_with(apps: impl IntoIterator<Item = App>) -> ClusterState {
    let mut state = ClusterState::at_newest_version();
    let plan = plan(&state, request(apps.into_iter().map(put), "first")).unwrap();
    deploy(&mut state, &plan);
    state
}

fn describe(plan: &Plan) -> String {
    let step = |actions: &Vec<Action>| {
        let name = |kind| format!("{kind:?}").replace("Application", "");
        let mut words: Vec<String> = Vec::new();
        for action in actions {
            let kind = name(action.kind);
            if !words.contains(&kind) {
                words.push(kind);
            }
            words.push(action.app.to_string());
        }
        words.join(" ")
    };
    plan.deployment.steps.iter().map(step).collect::<Vec<_>>().join(" | ")
}

fn ports(plan: &Plan, app: &str) -> Vec<u16> {
    plan.app(&id(app)).unwrap().ports.iter().map(|port| port.port).collect()
}

#[test]
fn steps_follow_the_dependencies() {
    let many = |texts: &[&str]| -> Vec<App> { texts.iter().map(|text| app(text)).collect() };
    for (before, after, expect) in [
        (vec![], vec!["/a"], "Start /a | Scale /a"),
        (vec![], vec!["/web<-/db", "/db"], "Start /db /web | Scale /db | Scale /web"),
        // A dependency on a group includes all its apps.
        (
            vec![],
            vec!["/p/db/x<-/p/base", "/p/base", "/p/web<-/p/db"],
            "Start /p/base /p/db/x /p/web | Scale /p/base | Scale /p/db/x | Scale /p/web",
        ),
        // Unchanged apps also determine the order, but have no actions.
        (vec!["/b<-/c", "/c"], vec!["/a<-/b"], "Start /a | Scale /a"),
        (vec!["/b<-/c", "/c"], vec!["/a<-/b", "/c2", "/d<-/c2"], "Start /a /c2 /d | Scale /c2 | Scale /d | Scale /a"),
        // Missing dependencies have no effect.
        (vec![], vec!["/a<-/none", "/b"], "Start /a /b | Scale /a /b"),
        // `/gg` is not in the group `/g`.
        (vec![], vec!["/a<-/g", "/gg/x", "/g/x"], "Start /a /g/x /gg/x | Scale /g/x /gg/x | Scale /a"),
    ] {
        let state = state_with(many(&before));
        let plan = plan(&state, request(many(&after).into_iter().map(put), "d")).unwrap();
        assert_eq!(describe(&plan), expect, "{after:?}");
    }
}

#[test]
fn scaling_down_is_never_locked() {
    let with = |id: &str, instances: u32, program: &str| {
        let mut app = app(id);
        (app.instances, app.program) = (instances, Program::Shell(program.into()));
        app
    };
    let mut state = state_with([with("/a", 6, "true"), with("/b", 2, "true")]);
    let grow = plan(&state, request([put(with("/a", 200, "true"))], "grow")).unwrap();
    assert_eq!(state.apply(&grow.command()).result, Ok(()));
    let locked = Err(ChangeError::Locked(vec![DeploymentId::new("grow")]));
    for (apps, expect) in [
        (vec![with("/a", 3, "true")], Ok(("", "grow"))),
        (vec![with("/a", 0, "true")], Ok(("", "grow"))),
        (vec![with("/a", 3, "true"), with("/b", 3, "true")], Ok(("Scale /b", "d"))),
        (vec![with("/a", 201, "true")], locked.clone()),
        (vec![with("/a", 3, "false")], locked.clone()),
    ] {
        let planned = plan(&state, request(apps.clone().into_iter().map(put), "d"));
        let actual = planned.as_ref().map(|plan| (describe(plan), plan.awaited_deployment().to_string()));
        let expect = expect.map(|(steps, watched): (&str, &str)| (steps.to_owned(), watched.to_owned()));
        assert_eq!(actual.map_err(Clone::clone), expect, "{apps:?}");
        if let Ok(planned) = planned {
            let mut state = state.clone();
            assert_eq!(state.apply(&planned.command()).result, Ok(()));
            assert_eq!(state.apps["/a"].app.instances, apps[0].instances);
            assert!(state.deployments.contains_key("grow"), "the deployment that has locked the app scales it down");
        }
    }
    let restart = plan(&state, request([(id("/a"), Edit::Restart)], "d"));
    assert_eq!(restart.map(|_| ()), locked.map(|(_, _): (&str, &str)| ()));
    let forced = plan(&state, Request { force: true, ..request([put(with("/a", 3, "true"))], "d") }).unwrap();
    assert_eq!(
        (describe(&forced).as_str(), forced.awaited_deployment().as_str()),
        ("Scale /a", "d"),
        "with force the result is as in Marathon"
    );
}

#[test]
fn cycles_are_rejected() {
    for (before, after) in [
        (vec![], vec!["/a<-/a"]),
        (vec![], vec!["/a<-/b", "/b<-/a"]),
        (vec!["/a<-/b"], vec!["/b<-/a"]),
        (vec!["/a<-/g"], vec!["/g/x<-/a"]),
        (vec![], vec!["/g/x<-/g"]),
        (vec![], vec!["/x<-/"]),
    ] {
        let state = state_with(before.iter().map(|text| app(text)));
        let refused = plan(&state, request(after.iter().map(|text| put(app(text))), "d"));
        assert!(matches!(refused, Err(ChangeError::Cycle(_))), "{before:?} {after:?}: {refused:?}");
    }
}

#[test]
fn a_long_chain_of_dependencies_does_not_exhaust_the_stack() {
    let chain = (0..20_000).map(|n| put(app(&format!("/a{n}<-/a{}", n + 1))));
    let plan = plan(&ClusterState::at_newest_version(), request(chain, "d")).unwrap();
    assert_eq!(plan.deployment.steps.len(), 20_001);
}

#[test]
fn each_kind_of_change_has_its_steps_and_versions() {
    let state = state_with([app("/a"), app("/b")]);
    let first = state.apps["/a"].app.clone();
    let changed = |edit: &dyn Fn(&mut App)| {
        let mut app = first.clone();
        edit(&mut app);
        put(app)
    };
    let stamps = |plan: &Plan| {
        let version = plan.deployment.version;
        plan.app(&id("/a"))
            .map(|app| (app.version == version, app.last_scaling_at == version, app.last_config_change_at == version))
    };
    for (edit, expect_words, expect_stamps) in [
        (changed(&|_| {}), "", None),
        (changed(&|app| app.instances = 3), "Scale /a", Some((true, true, false))),
        (changed(&|app| app.user = Some("x".into())), "Restart /a", Some((true, true, true))),
        (changed(&|app| (app.user, app.instances) = (Some("x".into()), 0)), "Scale /a", Some((true, true, true))),
        ((id("/a"), Edit::Restart), "Restart /a", Some((true, false, true))),
        ((id("/a"), Edit::Remove), "Stop /a", None),
    ] {
        let plan = plan(&state, request([edit.clone()], "d")).unwrap();
        assert_eq!((describe(&plan).as_str(), stamps(&plan)), (expect_words, expect_stamps), "{edit:?}");
        assert!(plan.deployment.version > state.definitions_changed_at);
    }
    for edit in [Edit::Remove, Edit::Restart] {
        assert_eq!(plan(&state, request([(id("/none"), edit)], "d")), Err(ChangeError::Unknown(id("/none"))));
    }
}

/// An app with ports such as `http`, `-` (unnamed), `http=10005` (with a service port) and `-:80` (with a port in a container).
fn with_named_ports(text: &str) -> App {
    use crate::model::tasks::container::{ContainerOptions, Network, PortMapping};
    use crate::model::tasks::image::{Container, ContainerKind, ImageSource};
    let (mut app, mut mappings) = (app("/a"), Vec::new());
    for word in text.split(' ') {
        let (word, inner) = word.split_once(':').map_or((word, None), |(word, port)| (word, port.parse().ok()));
        let (name, port) = word.split_once('=').map_or((word, 0), |(name, port)| (name, port.parse().unwrap()));
        let name = (name != "-").then(|| name.to_owned());
        app.ports.push(PortDefinition { port, protocol: "tcp".into(), name, labels: BTreeMap::new() });
        mappings.extend(inner.map(|container_port| PortMapping { host_port: 0, container_port, protocol: "tcp".into() }));
    }
    app.container = (!mappings.is_empty()).then(|| {
        let options = ContainerOptions { network: Network::Bridge(mappings), ..ContainerOptions::default() };
        let source = ImageSource::new("web");
        Box::new(Container { source, kind: ContainerKind::Docker, options })
    });
    app
}

#[test]
fn a_port_keeps_its_service_port_when_it_moves() {
    for (before, after, expect) in [
        ("http admin", "admin http", &[10001, 10000][..]),
        ("http", "admin http", &[10001, 10000]),
        ("http admin metrics", "http metrics", &[10000, 10002]),
        ("http admin", "web admin", &[10000, 10001]),
        ("http admin", "admin=10000 http", &[10000, 10002]),
        ("http -", "- http", &[10001, 10000]),
        ("- -", "admin - -", &[10002, 10000, 10001]),
        ("- -", "http -", &[10000, 10001]),
        ("http:80 admin:81", "admin:80 http:81", &[10001, 10000]),
        ("-:80 -:81", "-:81 -:80", &[10001, 10000]),
        ("-:80 -:81", "-:8080 -:81", &[10000, 10001]),
    ] {
        let planned = plan(&state_with([with_named_ports(before)]), request([put(with_named_ports(after))], "d")).unwrap();
        assert_eq!(ports(&planned, "/a"), expect, "{before} -> {after}");
    }
}

#[test]
fn service_ports_are_unique_and_kept_by_position() {
    let mut state = state_with([with_ports(app("/a"), &[0, 0]), with_ports(app("/b"), &[10003])]);
    assert_eq!(state.apps["/a"].app.ports.iter().map(|port| port.port).collect::<Vec<_>>(), [10000, 10001]);

    // Ports are kept by position. The third gets the lowest free one, considering the whole request.
    let more = plan(&state, request([put(with_ports(app("/a"), &[0, 0, 0, 0])), put(with_ports(app("/c"), &[10002, 0]))], "d"));
    let more = more.unwrap();
    assert_eq!(ports(&more, "/a"), [10000, 10001, 10004, 10005]);
    assert_eq!(ports(&more, "/c"), [10002, 10006]);

    // A port that is requested by number is not assigned to the position that had it.
    let moved = plan(&state, request([put(with_ports(app("/a"), &[0, 10000]))], "d")).unwrap();
    assert_eq!(ports(&moved, "/a"), [10002, 10000]);

    // Requesting the current ports changes nothing.
    for same in [[0, 0], [10000, 10001], [0, 10001]] {
        assert_eq!(plan(&state, request([put(with_ports(app("/a"), &same))], "d")).unwrap().changes, []);
    }

    deploy(&mut state, &more);
    let all = usize::from(SERVICE_PORTS.end() - SERVICE_PORTS.start()) + 1;
    let rest = vec![0; all - 7];
    let full = plan(&state, request([put(with_ports(app("/full"), &rest))], "e")).unwrap();
    deploy(&mut state, &full);
    let none = plan(&state, request([put(with_ports(app("/none"), &[0]))], "f"));
    assert_eq!(none, Err(ChangeError::NoServicePort(id("/none"))));
}

#[test]
fn a_path_is_an_app_or_a_group() {
    let state = state_with([app("/prod/web"), app("/a")]);
    let check = |texts: &[&str]| plan(&state, request(texts.iter().map(|text| put(app(text))), "d"));
    assert!(check(&["/prod/db", "/prod-2", "/pro"]).is_ok());
    for (texts, taken) in [(vec!["/prod"], "/prod"), (vec!["/a/b/c"], "/a"), (vec!["/x/y", "/x"], "/x")] {
        let refused = check(&texts);
        assert!(matches!(&refused, Err(ChangeError::AppAndGroup { taken: path, .. }) if path.as_str() == taken), "{refused:?}");
    }
    // A removed app can be replaced by a group in the same request.
    assert!(plan(&state, request([put(app("/a/b")), (id("/a"), Edit::Remove)], "d")).is_ok());
}

#[test]
fn a_deployment_locks_its_apps() {
    let mut state = state_with([app("/a"), app("/b")]);
    let mut bigger = app("/a");
    bigger.instances = 2;
    let scale = plan(&state, request([put(bigger.clone())], "scale")).unwrap();
    assert_eq!(state.apply(&scale.command()).result, Ok(()));

    bigger.instances = 3;
    assert_eq!(plan(&state, request([put(bigger.clone())], "d")), Err(ChangeError::Locked(vec![DeploymentId::new("scale")])));
    assert!(plan(&state, request([(id("/b"), Edit::Restart)], "d")).is_ok(), "other apps are not locked");
    // A request that changes nothing needs no lock.
    bigger.instances = 2;
    assert!(plan(&state, request([put(bigger)], "d")).is_ok());
    assert!(plan(&state, Request { force: true, ..request([(id("/a"), Edit::Remove)], "d") }).is_ok());
}

#[test]
fn a_rollback_only_reverts_the_changes_of_its_deployment() {
    let mut state = state_with([app("/a"), app("/gone"), app("/other")]);
    let original = state.apps["/a"].app.clone();
    let mut changed = app("/a");
    changed.user = Some("x".into());
    let change = plan(&state, request([put(changed), put(app("/new")), (id("/gone"), Edit::Remove)], "change")).unwrap();
    assert_eq!(describe(&change), "Stop /gone | Start /new | Restart /a Scale /new");
    assert_eq!(state.apply(&change.command()).result, Ok(()));
    let other = plan(&state, request([(id("/other"), Edit::Restart)], "other")).unwrap();
    deploy(&mut state, &other);

    let edits = edits_to_revert(&state, &state.deployments["change"]);
    let back = plan(&state, Request { force: true, ..request(edits, "back") }).unwrap();
    assert_eq!(describe(&back), "Stop /new | Start /gone | Restart /a Scale /gone");
    let events = state.apply(&back.command()).events;
    assert!(
        matches!(&events[0].kind, crate::model::event::EventKind::DeploymentFailed(failed) if failed.id.as_str() == "change")
    );
    assert!(state.apps["/a"].app.same_config(&original));
    assert!(state.apps["/a"].app.version > original.version, "a restored definition is a new version");
}

/// `/a web.example.org/shop 10000`: an app with labels for the host name with path, and for the port.
fn served(text: &str) -> App {
    let mut words = text.split(' ');
    let mut app = with_ports(app(words.next().unwrap()), &[0]);
    for word in words {
        let (host, path) = word.split_at(word.find('/').unwrap_or(word.len()));
        let mut set = |name: &str, value: &str| app.labels.insert(format!("HAPROXY_0_{name}"), value.to_owned());
        match word.parse::<u16>() {
            Ok(_) => drop(set("PORT", word)),
            Err(_) => {
                set("VHOST", host);
                if !path.is_empty() {
                    set("PATH", path);
                }
            }
        }
    }
    app
}

#[test]
fn host_names_and_ports_belong_to_the_first_app() {
    let state = state_with(["/b x.org", "/c x.org/c 12000", "/d"].map(served));
    for (apps, expect) in [
        (vec!["/a y.org"], ""),
        (vec!["/a x.org"], "/a /labels/HAPROXY_0_VHOST: x.org/ belongs to /b: choose another host name, or another path"),
        (vec!["/a x.org/shop"], ""),
        (vec!["/a x.org/c"], "x.org/c belongs to /c"),
        (vec!["/a 12000"], "/a /labels/HAPROXY_0_PORT: port 12000 belongs to /c: choose another port"),
        // If two new apps request the same, the first by id gets it.
        (vec!["/y new.org", "/z new.org"], "/z /labels/HAPROXY_0_VHOST: new.org/ belongs to /y"),
        // The current owner keeps it, even if an app before it in the request wants the same.
        (vec!["/b x.org 12001"], ""),
        (vec!["/a x.org", "/b x.org 12001"], "/a /labels/HAPROXY_0_VHOST: x.org/ belongs to /b"),
        // A host name that is released in the same request is free.
        (vec!["/a x.org", "/b y.org"], ""),
        (vec!["/b x.org/c", "/c x.org"], ""),
    ] {
        let planned = plan(&state, request(apps.iter().map(|text| put(served(text))), "d"));
        let errors = match planned {
            Ok(_) => String::new(),
            Err(ChangeError::Taken(errors)) => {
                let each = errors.iter().flat_map(|(app, errors)| errors.iter().map(move |error| format!("{app} {error}")));
                each.collect::<Vec<_>>().join("\n")
            }
            Err(other) => panic!("{apps:?}: {other}"),
        };
        assert!(errors.contains(expect) && errors.is_empty() == expect.is_empty(), "{apps:?}: {errors}");
    }
    assert!(plan(&state, request([(id("/b"), Edit::Remove), put(served("/a x.org"))], "d")).is_ok());
}

#[test]
fn routes_and_labels_compete_for_host_names_and_only_shared_ones_cross_groups() {
    use crate::model::apps::route::Route;
    let routed = |id: &str, host: &str, path: &str, shared| App {
        routes: vec![Route { path: path.into(), shared, ..Route::new(host.into()) }],
        ..with_ports(app(id), &[0])
    };
    let state = state_with([
        routed("/shop/web", "shop.org", "/api", false),
        routed("/wiki/web", "all.org", "/wiki", true),
        routed("/blog/web", "all.org", "/blog", true),
        served("/old/web old.org/a"),
    ]);
    for (app, expect) in [
        (routed("/shop/new", "shop.org", "/", false), ""),
        (routed("/shop/new", "shop.org", "/api", false), "/routes/0/host: shop.org/api belongs to /shop/web"),
        (served("/shop/new shop.org/api/"), "/labels/HAPROXY_0_VHOST: shop.org/api/ belongs to /shop/web"),
        (routed("/old/new", "old.org", "/a", false), "/routes/0/host: old.org/a belongs to /old/web"),
        (routed("/x/new", "shop.org", "/api/login", true), "/routes/0/host: shop.org is used by /shop/web, of another"),
        (served("/x/new shop.org/x"), "/labels/HAPROXY_0_VHOST: shop.org is used by /shop/web"),
        (routed("/x/new", "all.org", "/x", true), ""),
        (routed("/x/new", "old.org", "/x", true), ""),
        (routed("/x/new", "old.org", "/x", false), "old.org is used by /old/web"),
        (routed("/wiki/web", "all.org", "/wiki", false), "all.org is used by /blog/web"),
    ] {
        let errors = match plan(&state, request([put(app)], "d")) {
            Err(ChangeError::Taken(errors)) => errors.values().flatten().map(ToString::to_string).collect(),
            other => other.map(|_| Vec::new()).unwrap(),
        };
        assert!(errors.concat().contains(expect) && errors.len() == usize::from(!expect.is_empty()), "{expect}: {errors:?}");
    }
}

#[test]
fn of_two_concurrent_requests_one_must_be_planned_again() {
    let mut state = state_with([]);
    let [first, second] = ["/b x.org", "/a x.org"].map(|text| plan(&state, request([put(served(text))], text)).unwrap());
    assert_eq!(state.apply(&first.command()).result, Ok(()));
    assert!(matches!(state.apply(&second.command()).result, Err(crate::state::Rejection::Stale(_))));
}

#[test]
fn apps_that_already_violate_these_rules_can_be_changed() {
    let mut state = state_with([served("/a x.org"), served("/b y.org")]);
    state.apps.get_mut("/b").unwrap().app.labels.insert("HAPROXY_0_VHOST".into(), "x.org".into());
    let b = state.apps["/b"].app.clone();
    let mut relabelled = b.clone();
    relabelled.labels.insert("HAPROXY_0_PATH".into(), "/ /b".into());
    for edit in [put(App { instances: 3, ..b }), put(relabelled), (id("/b"), Edit::Restart), (id("/b"), Edit::Remove)] {
        assert!(plan(&state, request([edit], "d")).is_ok());
    }
}

#[test]
fn ports_in_labels_are_not_assigned_as_service_ports() {
    let state = state_with([served("/a 10001")]);
    let more = plan(&state, request([put(served("/b 10002")), put(with_ports(app("/c"), &[0, 0]))], "d")).unwrap();
    assert_eq!((ports(&more, "/b"), ports(&more, "/c")), (vec![10003], vec![10004, 10005]));
}

#[test]
fn apps_of_a_blue_green_deployment_share_their_host_names() {
    let colour = |text: &str, group: &str| {
        let mut app = served(text);
        app.labels.insert("HAPROXY_DEPLOYMENT_GROUP".into(), group.into());
        put(app)
    };
    let mut state = ClusterState::at_newest_version();
    let blue = plan(&state, request([colour("/shop/web-blue x.org 12000", "web")], "blue")).unwrap();
    deploy(&mut state, &blue);
    for (edit, may_join) in [
        (colour("/shop/web-green x.org 12000", "web"), true),
        (colour("/shop/web-green x.org 12000", "other"), false),
        (put(served("/shop/web-green x.org")), false),
        // The name of the group is not sufficient.
        (colour("/web-green x.org", "web"), false),
        (colour("/shop/evil x.org", "web"), false),
    ] {
        assert_eq!(plan(&state, request([edit.clone()], "d")).is_ok(), may_join, "{edit:?}");
    }
}

#[test]
fn an_optional_user_has_the_meaning_of_the_clusters_version() {
    let mut web = App { user: Some("www".into()), ..app("/web") };
    web.options.is_user_optional = true;
    for (version, expect) in [(11, (Some("www"), false)), (12, (None, false)), (13, (Some("www"), true))] {
        let mut state = ClusterState::default();
        state.version.0 = version;
        let planned = plan(&state, request([put(web.clone())], "d")).unwrap();
        let stored = planned.app(&web.id).unwrap();
        assert_eq!((stored.user.as_deref(), stored.options.is_user_optional), expect);
        assert!(state.supports(&planned.command()));
    }
}

#[test]
fn dependents_stop_first() {
    let state = state_with(["/db", "/api<-/db", "/web<-/api", "/other"].map(app));
    let stop = |text| put(App { instances: 0, ..app(text) });
    let remove = |text| (id(text), Edit::Remove);
    for (edits, expect) in [
        (vec![stop("/db"), stop("/api<-/db"), stop("/web<-/api")], "Scale /web | Scale /api | Scale /db"),
        (vec![remove("/db"), remove("/web")], "Stop /web | Stop /db"),
        (vec![remove("/db"), stop("/api<-/db"), remove("/web")], "Stop /web | Scale /api | Stop /db"),
        // The database may never come up.
        (vec![(id("/db"), Edit::Restart), stop("/api<-/db")], "Scale /api | Restart /db"),
        (vec![remove("/db"), stop("/other"), put(app("/new"))], "Stop /db | Start /new | Scale /new /other"),
    ] {
        assert_eq!(describe(&plan(&state, request(edits, "d")).unwrap()), expect);
    }
}
