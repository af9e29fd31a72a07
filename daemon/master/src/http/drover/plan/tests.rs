//! Plans for a cluster with two small nodes.

use super::super::tests::{NOW, cluster};
use super::*;
use drover_core::model::cluster::agent::unreserved;
use drover_core::model::cluster::ownership::Ownership;
use drover_core::model::frameworks::quota::{Limit, Quota};
use drover_core::model::ids::{OwnerName, Role};
use drover_core::model::tasks::resources::{Ports, Scalars};
use drover_core::model::time::{Millis, Timestamp};
use serde_json::{Value, json};

const LATER: Timestamp = Timestamp(NOW.0 + 60_000);

fn with_nodes(jobs: &[(&str, &str)]) -> ClusterState {
    let mut state = cluster(jobs);
    for host in ["n1", "n2"] {
        let scalars = Scalars { cpus_milli: 4000, mem_bytes: 1 << 30, disk_bytes: 10 << 30, ..Scalars::default() };
        let info = json!({
            "id": host, "host": host, "boot_id": host, "resources": unreserved(scalars, Ports::from_ranges([(31000, 31999)])),
            "attributes": {}, "systemd": 257, "version": "0.1.0", "enforces": [], "runs_checks": true,
            "abilities": ["one-offs"],
        });
        let info = serde_json::from_value(info).unwrap();
        state.apply(&Command::AdmitAgent { info, at: NOW }).result.unwrap();
    }
    state
}

fn plan(state: &ClusterState, request: &Value) -> Plan {
    // The time is also the id of the deployment, which must be new.
    let decision =
        drover_api::secret::reveal(true, || apply::plan_on(state, request.to_string().as_bytes(), LATER + Millis(1)));
    describe(state, &decision.unwrap_or_else(|ProblemResponse { problem, .. }| panic!("{problem:?}")))
}

/// Applies a request and lets the leader launch the tasks. There are no agents that start them.
fn apply_to(state: &mut ClusterState, request: &Value) {
    for command in apply::plan_on(state, request.to_string().as_bytes(), LATER).unwrap().commands {
        assert_eq!(state.apply(&command).result, Ok(()));
    }
    let clock = drover_core::model::time::Now { time: LATER, monotonic: std::time::Duration::from_secs(100) };
    let mut scheduler = drover_core::leader::Scheduler::new(Millis::from_secs(15), Millis::from_secs(1), clock);
    for round in 0..4 {
        let mut ids = 0;
        let mut new_id = || {
            ids += 1;
            format!("{round}-{ids}")
        };
        let decision = scheduler.decide(state, &|_| Some(clock.monotonic), clock, &mut new_id);
        decision.commands.iter().for_each(|command| assert_eq!(state.apply(command).result, Ok(())));
    }
}

fn lines(plan: &Plan) -> Vec<String> {
    let mut lines = Vec::new();
    for change in &plan.changes {
        lines.push(format!("{} {}", change.change.label(), change.name));
        let value = |value: &Option<Value>| value.as_ref().map_or_else(|| "-".to_owned(), Value::to_string);
        lines.extend(
            change.fields.iter().map(|field| format!("  {} {} {}", field.path, value(&field.before), value(&field.after))),
        );
        lines.extend(change.effect.iter().map(|effect| format!("  {effect}")));
    }
    lines
}

fn web(more: &Value) -> Value {
    let mut app = json!({"id": "/web", "cmd": "run", "instances": 2, "cpus": 0.1, "mem": 200});
    app.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    json!({"apps": [app], "force": true})
}

/// The effects and the warnings of the change from one definition of `/web` to another.
fn said_about(state: &mut ClusterState, before: &Value, after: &Value) -> String {
    apply_to(state, &web(before));
    let plan = plan(state, &web(after));
    [plan.changes[0].effect.clone(), plan.warnings].concat().join("\n")
}

#[test]
fn a_plan_says_what_happens_to_data_and_what_will_wait() {
    let writer = |instances: u32, host: &str| json!({"instances": instances, "unit": {"ReadWritePaths": "/srv/db"}, "constraints": [["hostname", "LIKE", host]]});
    let fixed = |mem: u32| json!({"mem": mem, "requirePorts": true, "ports": [31005]});
    let ports =
        |first: &str, second: &str| json!({"portDefinitions": [{"port": 0, "name": first}, {"port": 0, "name": second}]});
    let with = |mut app: Value, key: &str, value: Value| {
        app[key] = value;
        app
    };
    let public = |ports: Value, label: &str| with(ports, "labels", json!({ label: "shop.example.org" }));
    let mut shared = writer(2, "n1");
    shared["labels"] = json!({"DROVER_SHARED_PATHS": "/srv"});
    let runs = |cmd: &str, app: Value| with(app, "cmd", json!(cmd));
    let spread = |instances: u32| json!({"instances": instances, "constraints": [["hostname", "GROUP_BY", "2"]]});
    for (before, after, said, not_said) in [
        (spread(1), spread(4), "its next instance fits on 1 of 2 nodes", "it fits"),
        (writer(1, "n1"), runs("new", writer(1, "n1")), "stays down if that does not come up", "at least"),
        (writer(1, "n1"), runs("new", writer(1, "n1")), "the old code gets whatever a newer version has written", "/web: a"),
        (
            writer(1, "n1"),
            runs("new", with(writer(1, "n1"), "rollout", json!({"deadline": "3min", "rollback": true}))),
            "or until it is rolled back",
            "stays down",
        ),
        (json!({}), json!({"beforeDeploy": {"cmd": "migrate"}}), "the old code gets whatever", "stays down"),
        (json!({"instances": 1}), json!({"instances": 1, "cmd": "new"}), "at least 1 stays up", "rollback"),
        (
            writer(1, "n2"),
            writer(1, "n."),
            "because it writes /srv/db\nit is down until the new instance is up, and stays down if that does not come up\nit fits on 1 of 2 nodes: n2",
            "behind",
        ),
        (writer(1, "n2"), writer(1, "n1"), "/web leaves its data in /srv/db behind on n2: its constraints move it", "together"),
        (writer(1, "n1"), writer(2, "n1"), "instances on the same node write /srv/db together", "stops before"),
        (json!({}), with(shared, "backup", json!(false)), "2 instances are replaced", "/srv/db"),
        (fixed(100), fixed(200), "n1, n2: its own old instance holds what it needs", "not offered"),
        (ports("http", "admin"), ports("web", "admin"), "the old ones have no port named web", "admin"),
        (ports("http", "admin"), ports("admin", "http"), "2 instances are replaced", "serves nobody"),
        (
            public(ports("http", "admin"), "HAPROXY_0_VHOST"),
            public(ports("admin", "http"), "HAPROXY_0_VHOST"),
            "HAPROXY_0_VHOST now applies to the port admin, not http: for http, write HAPROXY_1_VHOST",
            "nobody",
        ),
        (
            public(ports("http", "admin"), "HAPROXY_0_VHOST"),
            public(ports("admin", "http"), "HAPROXY_1_VHOST"),
            "2 instances are replaced",
            "now applies",
        ),
        (writer(1, "n1"), with(writer(1, "n1"), "mem", json!(256_000)), "/web stops and cannot start again (n1: mem", "behind"),
        (writer(1, "n1"), with(writer(1, "n1"), "mem", json!(300)), "it fits", "cannot start"),
        (
            writer(1, "n1"),
            with(writer(1, "n1"), "unit", json!({"ReadWritePaths": "/srv/db/new"})),
            "/web leaves its data in /srv/db behind on n1: it writes /srv/db/new now",
            "same node",
        ),
        (writer(1, "n1"), with(writer(1, "n1"), "unit", json!({"ReadWritePaths": "/srv"})), "1 instance is replaced", "behind"),
        (json!({}), json!({"dependencies": ["migrate"]}), "/web does not wait for /migrate: ", "more"),
    ] {
        let text = said_about(&mut with_nodes(&[]), &before, &after);
        assert!(text.contains(said) && !text.contains(not_said), "{after}: {text}");
    }
}

#[test]
fn a_plan_names_another_app_that_writes_the_same_path_of_a_node() {
    let app = |id: &str, path: &str, host: &str| json!({"id": id, "cmd": "db", "unit": {"ReadWritePaths": path}, "constraints": [["hostname", "LIKE", host]]});
    for (path, host, is_named) in [
        ("/srv/db", "n1", true),
        ("/srv", "n.", true),
        ("/srv/db/wal", "n1", true),
        ("/srv/db", "n2", false),
        ("/srv/db2", "n1", false),
    ] {
        let mut state = with_nodes(&[]);
        apply_to(&mut state, &json!({"apps": [app("/db", "/srv/db", "n1")]}));
        let warnings = plan(&state, &json!({"apps": [app("/copy", path, host)]})).warnings.concat();
        assert_eq!(
            warnings.contains(&format!("/copy and /db can write {path} on the same node")),
            is_named,
            "{path} {host}: {warnings}"
        );
    }
}

#[test]
fn a_plan_says_that_an_app_stays_with_its_latest_data() {
    let writer = |host: &str| json!({"instances": 1, "unit": {"ReadWritePaths": "/srv/db"}, "constraints": [["hostname", "LIKE", host]]});
    let mut state = with_nodes(&[]);
    apply_to(&mut state, &web(&writer("n2")));
    let first = state.agents.values().find(|agent| agent.info.host == "n1").unwrap().info.id.clone();
    state.apps.get_mut("/web").unwrap().data_nodes.push(first);
    let warnings = plan(&state, &web(&writer("n."))).warnings.concat();
    assert!(warnings.contains("/web stays on n2, and does not return to its older data on n1"), "{warnings}");
}

#[test]
fn a_plan_knows_quotas() {
    let stops_first = json!({"mem": 100, "upgradeStrategy": {"minimumHealthCapacity": 0.5}});
    for (after, waits) in [(json!({"mem": 100}), true), (json!({"instances": 3}), true), (stops_first, false)] {
        let mut state = with_nodes(&[]);
        let quota = Quota { limit: Limit { cpus_milli: Some(200), ..Limit::default() }, ..Quota::default() };
        state.apply(&Command::SetQuotas { quotas: [(Role::new(Role::APPS), Some(quota))].into(), at: NOW }).result.unwrap();
        let text = said_about(&mut state, &json!({}), &after);
        assert_eq!(text.contains("it will wait for a quota: "), waits, "{after}: {text}");
    }
}

#[test]
fn before_deploy_needs_its_resources_beside_the_old_instances() {
    let app = |mem: u32| json!({"mem": mem, "cmd": "new", "beforeDeploy": {"cmd": "migrate"}, "upgradeStrategy": {"minimumHealthCapacity": 0}});
    for (cpus_milli, mem, said) in [
        (300, 200, "beforeDeploy runs first\n2 instances are replaced"),
        (300, 900, "beforeDeploy: n1, n2: mem: 900 MiB needed, 824 MiB free"),
        (200, 200, "beforeDeploy: it will wait for a quota"),
    ] {
        let mut state = with_nodes(&[]);
        let quota = Quota { limit: Limit { cpus_milli: Some(cpus_milli), ..Limit::default() }, ..Quota::default() };
        state.apply(&Command::SetQuotas { quotas: [(Role::new(Role::APPS), Some(quota))].into(), at: NOW }).result.unwrap();
        let text = said_about(&mut state, &json!({}), &app(mem));
        assert!(text.contains(said) && text.contains("\nit fits on all 2 nodes\na rollback restores"), "{text}");
    }
    let text = said_about(&mut with_nodes(&[]), &app(200), &app(300));
    assert!(!text.contains("beforeDeploy"), "it does not run again for other resources: {text}");
}

#[test]
fn new_apps_are_started_in_their_order() {
    let apps = json!([
        {"id": "/shop/db", "cmd": "run", "mem": 2000},
        {"id": "/shop/web", "cmd": "run", "instances": 3, "dependencies": ["/shop/db"]},
        {"id": "/idle", "cmd": "run", "instances": 0},
    ]);
    assert_eq!(
        lines(&plan(&with_nodes(&[]), &json!({"apps": apps}))),
        [
            "create /shop/db",
            "  1 instance is started",
            "  it waits, because it does not fit on any of 2 nodes now",
            "  n1, n2: mem: 2000 MiB needed, 1024 MiB free",
            "create /shop/web",
            "  3 instances are started",
            "  that begins once /shop/db is up",
            "  it fits on all 2 nodes",
            "create /idle",
            "  no instance is started until it is scaled up",
        ]
    );
    let nobody = plan(&cluster(&[]), &json!({"apps": [{"id": "/web", "cmd": "run"}]}));
    assert_eq!(nobody.changes[0].effect, ["1 instance is started", "it waits: the cluster has no nodes"]);
}

#[test]
fn an_update_has_the_number_of_instances_that_stay_up() {
    let mut state = with_nodes(&[]);
    apply_to(&mut state, &web(&json!({})));
    assert_eq!(state.tasks.len(), 2);
    let upgrade = |minimum: f64, over: f64| json!({"minimumHealthCapacity": minimum, "maximumOverCapacity": over});
    let deployment = state.deployments.keys().next().unwrap().to_string();
    let cancelled = format!("  deployment {deployment}, which changes it now, is cancelled");
    for (more, expect) in [
        (json!({}), vec!["none /web"]),
        (
            json!({"mem": 900, "upgradeStrategy": upgrade(0.5, 0.0)}),
            vec![
                "update /web",
                "  /mem 200 900",
                "  /upgradeStrategy/maximumOverCapacity 1 0",
                "  /upgradeStrategy/minimumHealthCapacity 1 0.5",
                &cancelled,
                "  2 instances are replaced, at most 1 at a time; at least 1 stays up",
                "  it fits on all 2 nodes",
            ],
        ),
        (
            json!({"mem": 900}),
            vec![
                "update /web",
                "  /mem 200 900",
                &cancelled,
                "  2 instances are replaced, at most 2 at a time; at least 2 stay up",
                "  it waits, because it does not fit on any of 2 nodes now",
                "  n1, n2: its own old instance holds what it needs, and upgradeStrategy keeps that until a new one is up; \
                 mem: 900 MiB needed, 824 MiB free",
            ],
        ),
        (
            json!({"instances": 1, "backoffSeconds": 9}),
            vec![
                "update /web",
                "  /backoffSeconds 1 9",
                "  /instances 2 1",
                &cancelled,
                "  no instance is replaced: the changed settings only affect how drover schedules the app",
                "  1 instance is ended",
            ],
        ),
        (
            json!({"instances": 4}),
            vec!["update /web", "  /instances 2 4", &cancelled, "  2 more instances are started", "  it fits on all 2 nodes"],
        ),
    ] {
        assert_eq!(lines(&plan(&state, &web(&more))), expect, "{more}");
    }
}

#[test]
fn jobs_have_their_next_runs() {
    let state = with_nodes(&[("etl", ""), ("report", "etl")]);
    let job = |name: &str, more: Value| {
        let mut job = json!({"name": name, "command": "true"});
        job.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        job
    };
    let jobs = json!([
        job("etl", json!({"schedule": "0 3 * * mon-fri", "environmentVariables": [{"name": "DAY", "value": "1"}]})),
        job("report", json!({"parents": ["etl"], "disabled": true})),
        job("mail", json!({"parents": ["report"], "mem": 4000})),
    ]);
    let lines = lines(&plan(&state, &json!({"jobs": jobs})));
    assert_eq!(
        lines,
        [
            "update etl",
            "  /environmentVariables/DAY - \"1\"",
            "  /schedule \"R/2024-05-01T12:00:00.000Z/PT1H\" \"0 3 * * mon-fri\"",
            "  it runs at 03:00 on Monday to Friday",
            "  it fits on all 2 nodes",
            "update report",
            "  /disabled false true",
            "  it is disabled: it only runs manually",
            "create mail",
            "  it runs when report succeeded since they last started",
            "  it waits, because it does not fit on any of 2 nodes now",
            "  n1, n2: mem: 4000 MiB needed, 1024 MiB free",
        ]
    );
}

#[test]
fn a_plan_has_what_an_owner_takes_over_and_removes() {
    let mut state = with_nodes(&[("etl", "")]);
    let app = |id: &str, cpus: f64| json!({"id": id, "cmd": "run", "instances": 2, "cpus": cpus, "mem": 200});
    let owners = [("/gone", Some("old")), ("/kept", Some("old")), ("/hand", None), ("/mine", Some("new"))];
    apply_to(&mut state, &json!({"apps": owners.map(|(id, _)| app(id, 0.1))}));
    for (id, owner) in owners {
        let ownership = |owner| Ownership { owner: OwnerName::parse(owner).unwrap(), declares_scale: true };
        state.apps.get_mut(id).unwrap().ownership = owner.map(ownership);
    }
    let deployment = state.deployments.keys().next().unwrap();
    let cancelled = format!("  deployment {deployment}, which changes it now, is cancelled");
    let request = json!({"owner": "old", "force": true, "apps": [app("/hand", 0.1), app("/kept", 0.1)]});
    assert_eq!(
        lines(&plan(&state, &request)),
        [
            "update /hand",
            "  it had no owner: old adopts it",
            "none /kept",
            "remove /gone",
            &cancelled,
            "  2 instances are ended",
        ]
    );
    let request = json!({"owner": "new", "takeOver": true, "force": true, "apps": [app("/kept", 0.1)]});
    assert_eq!(
        lines(&plan(&state, &request)),
        ["update /kept", "  new takes it over from old", "remove /mine", &cancelled, "  2 instances are ended"]
    );
}

#[test]
fn arguments_that_were_part_of_the_command_line_are_a_difference() {
    let mut state = with_nodes(&[]);
    let request = json!({"jobs": [{"name": "old", "command": "echo", "arguments": ["$HOME"], "schedule": "@daily"}]});
    let mut command = apply::plan_on(&state, request.to_string().as_bytes(), NOW).unwrap().commands.remove(0);
    let Command::PutJob { job, .. } = &mut command else { panic!("{command:?}") };
    job.program = drover_core::model::tasks::task::Program::Shell("echo $HOME".into());
    assert_eq!(state.apply(&command).result, Ok(()));
    let expected = ["update old", r#"  /arguments - ["$HOME"]"#, r#"  /command "echo $HOME" "echo""#];
    assert_eq!(lines(&plan(&state, &request))[..3], expected);
}

#[test]
fn a_plan_places_everything_together() {
    let app = |id: &str, instances: u32, more: Value| {
        let mut app = json!({"id": id, "cmd": "run", "instances": instances, "cpus": 2});
        app.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        app
    };
    let plain = |id, instances| app(id, instances, json!({}));
    let canaries =
        |cmd: &str, count: u32| app("/a", 3, json!({"cmd": cmd, "rollout": {"canary": count}, "healthChecks": [{}]}));
    let after_a = |instances| app("/b", instances, json!({"dependencies": ["/a"], "beforeDeploy": {"cmd": "migrate"}}));
    let unique = app("/a", 3, json!({"constraints": [["hostname", "UNIQUE"]]}));
    // Four instances fill the nodes.
    for (before, after, expect) in [
        (vec![], vec![plain("/a", 2), after_a(1)], vec![]),
        (vec![], vec![plain("/a", 2), after_a(2)], vec!["etl: its runs"]),
        (vec![], vec![plain("/a", 3), after_a(3)], vec!["/b: 2 of its 3 instances", "etl: its runs"]),
        (vec![], vec![plain("/a", 5), after_a(1)], vec!["/a: 1 of its 5 instances", "/b: beforeDeploy: it", "etl: its runs"]),
        (vec![], vec![unique], vec!["/a: 1 of its 3 instances"]),
        (vec![], vec![canaries("run", 2)], vec!["/a: the canaries of its next version"]),
        (vec![plain("/a", 3)], vec![canaries("new", 1)], vec![]),
        (vec![plain("/a", 3)], vec![canaries("new", 2)], vec!["/a: 1 canary", "etl: its runs"]),
        (vec![plain("/a", 4)], vec![plain("/b", 3)], vec![]),
    ] {
        let request = |apps: &[Value]| json!({"owner": "site", "apps": apps, "jobs": [{"name": "etl", "cmd": "run", "schedule": "@daily"}]});
        let mut state = with_nodes(&[]);
        if !before.is_empty() {
            let commands = apply::plan_on(&state, request(&before).to_string().as_bytes(), NOW).unwrap().commands;
            state = drover_core::requests::dry_run::DryRun::of(&state, &commands, NOW).unwrap().state().clone();
        }
        let plan = plan(&state, &request(&after));
        let effects =
            plan.changes.iter().flat_map(|change| change.effect.iter().map(|line| format!("{}: {line}", change.name)));
        let unplaced: Vec<String> = effects
            .filter(|line| line.contains("not fit"))
            .map(|line| line.replace(" will not fit when everything is placed together", ""))
            .collect();
        assert_eq!(unplaced, expect, "{:#?}", lines(&plan));
        assert_eq!(plan.warnings, [""; 0]);
        let names = expect.iter().filter(|line| !line.contains("next version")).filter_map(|line| line.split(':').next());
        assert_eq!((plan.fits, &plan.unplaced), (Some(plan.unplaced.is_empty()), &names.map(str::to_owned).collect_vec()));
    }
}

#[test]
fn a_plan_names_the_nodes_of_new_volumes() {
    for host in ["n1", "n2"] {
        let mut state = with_nodes(&[]);
        for id in ["n1", "n2"] {
            let info = std::sync::Arc::make_mut(&mut state.agents.get_mut(id).unwrap().info);
            info.abilities = drover_core::model::cluster::ability::Ability::names_of_this_release();
        }
        let (volumes, rules) = (json!([{"name": "data", "path": "data"}]), json!([["hostname", "LIKE", host]]));
        let request = json!({"apps": [{"id": "/db", "cmd": "x", "volumes": volumes, "constraints": rules}]});
        assert_eq!(json!(plan(&state, &request).new_volumes), json!({"/db:data:0": host}));
    }
}

#[test]
fn a_plan_says_whether_the_next_version_can_start() {
    let unique = json!([["hostname", "UNIQUE"]]);
    for (more, waits) in [
        (json!({"mem": 500}), false),
        (json!({"mem": 600}), true),
        (json!({"constraints": unique}), true),
        (json!({"mem": 600, "upgradeStrategy": {"minimumHealthCapacity": 0.5}}), false),
    ] {
        let plan = plan(&with_nodes(&[]), &web(&more));
        let is_said = plan.changes[0].effect.iter().any(|line| line.starts_with("its next version will wait"));
        assert_eq!((plan.fits, plan.unplaced_next == ["/web"], is_said), (Some(true), waits, waits), "{more}");
    }
}

#[test]
fn an_unchanged_app_that_waits_does_not_fit() {
    let (mut state, request) = (with_nodes(&[]), web(&json!({"mem": 600, "instances": 3})));
    apply_to(&mut state, &request);
    let plan = plan(&state, &request);
    assert_eq!((plan.changes[0].change, plan.fits, plan.unplaced), (ChangeKind::None, Some(false), vec!["/web".to_owned()]));
}

#[test]
fn a_loss_has_its_outcome() {
    let losses = |masters: &[&str], app: Value, query: &[(&str, &str)]| {
        let mut state = with_nodes(&[]);
        for id in ["n1", "n2"] {
            let info = std::sync::Arc::make_mut(&mut state.agents.get_mut(id).unwrap().info);
            info.abilities = drover_core::model::cluster::ability::Ability::names_of_this_release();
        }
        let master = |name| serde_json::from_value(json!({"id": 1, "name": name, "address": "", "role": "follower"})).unwrap();
        let commands = apply::plan_on(&state, web(&app).to_string().as_bytes(), NOW).unwrap().commands;
        let query = query.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect_vec();
        let queue = drover_core::leader::LaunchQueue::default();
        let found = node_losses::describe(&state, &queue, &commands, &masters.iter().map(master).collect_vec(), &query, NOW);
        found.map(|found| json!(found.nodes)).map_err(|problem| problem.status.as_u16())
    };
    let three = ["m1", "n1", "n2"];
    let volume = json!({"volumes": [{"name": "data", "path": "data"}]});
    let on_n1 = json!({"constraints": [["hostname", "LIKE", "n1"]]});
    for (masters, app, outcome, pointer, value) in [
        (&three[..], json!({}), "recovers", "/apps/0/moves", json!({"n2": 1})),
        (&three, json!({"mem": 600}), "fails", "/apps/0/because", json!("n2: mem: 600 MiB needed, 424 MiB free")),
        (&three, volume, "waits", "/volumes", json!([{"volume": "/web:data:0"}])),
        (
            &three,
            json!({"everyNode": true, "instances": null, "constraints": on_n1["constraints"]}),
            "fails",
            "/apps/0/unplaced",
            json!(1),
        ),
        (&three, on_n1, "fails", "/apps/0/remaining", json!(0)),
        (&three[1..], json!({}), "fails", "/apps/0/because", json!("the masters have no majority")),
    ] {
        let loss = losses(masters, app, &[("node", "N1")]).unwrap()[0].clone();
        assert_eq!((&loss["outcome"], loss.pointer(pointer)), (&json!(outcome), Some(&value)), "{loss}");
    }
    let names =
        |query| losses(&three, json!({}), query).map(|all| all.as_array().unwrap().iter().map(|one| &one["node"]).join(" "));
    assert_eq!(names(&[]), Ok(r#""m1" "n1" "n2""#.to_owned()));
    assert_eq!(names(&[("offset", "2")]), Ok(r#""n2""#.to_owned()));
    assert_eq!((names(&[("node", "n9")]), names(&[("offset", "-1")])), (Err(404), Err(422)));
}
