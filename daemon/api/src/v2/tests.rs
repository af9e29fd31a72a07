//! Tests of requests and responses as JSON.

use super::app::App as AppOut;
use super::definition::{AppUpdate, Mode, read_app, read_apps};
use super::embed::Embed;
use super::{Error, event};
use crate::members::Search;
use drover_core::decide::change::{self, Edit, Request};
use drover_core::model::apps::app::App;
use drover_core::model::event::{Event, EventKind};
use drover_core::model::ids::{AppId, DeploymentId};
use drover_core::model::tasks::task::Task;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::ClusterState;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

mod containers;
mod egress;
mod every_node;
mod leniency;
mod networks;
mod own_defaults;
mod sidecars;
mod volumes;

const NOW: Timestamp = Timestamp(1_704_103_200_000);

fn read(body: &Value, mode: Mode, current: Option<&App>) -> Result<App, Error> {
    let update = read_app(body, None, mode, |id| current.filter(|app| app.id == *id), &mut Search::default())?;
    match update {
        AppUpdate::Definition(app) => Ok(*app),
        AppUpdate::Version(id, version) => panic!("a definition was expected, not {id} at {version}"),
    }
}

fn out(app: &App) -> Value {
    crate::secret::reveal(true, || serde_json::to_value(AppOut::definition(app, &Embed::default()))).unwrap()
}

/// The validation errors of a definition, as `path: text`.
fn validation_errors(error: &Error) -> Vec<String> {
    let body = error.body();
    let details = body["details"].as_array().expect("validation errors have details");
    let lines = details.iter().flat_map(|detail| {
        let path = detail["path"].as_str().unwrap();
        detail["errors"].as_array().unwrap().iter().map(move |text| format!("{path}: {}", text.as_str().unwrap()))
    });
    lines.collect()
}

#[test]
fn an_app_with_an_image_needs_no_command_and_can_be_sent_back() {
    let docker = json!({ "image": "nginx:1.27", "network": "HOST", "forcePullImage": true, "portMappings": [] });
    let app = read(&json!({ "id": "/a", "user": "7:web", "container": { "docker": docker } }), Mode::Apply, None).unwrap();
    let shown = out(&app);
    let docker = json!({ "image": "nginx:1.27", "forcePullImage": true, "parameters": [], "privileged": false });
    assert_eq!(shown["container"], json!({ "type": "DOCKER", "docker": docker, "volumes": [] }));
    assert_eq!(read(&shown, Mode::Full, Some(&app)).unwrap(), app);
    let scaled = read(&json!({ "id": "/a", "instances": 2 }), Mode::Partial, Some(&app)).unwrap();
    assert_eq!(scaled.container, app.container);
    let without = read(&json!({ "id": "/a", "user": "web", "container": {} }), Mode::Partial, Some(&app)).unwrap_err();
    assert!(validation_errors(&without)[0].contains("must either contain one of 'cmd' or 'args'"), "{without:?}");
}

#[test]
fn a_minimal_app_is_returned_in_canonical_form() {
    let app = read(&json!({ "id": "demo", "cmd": "sleep 600", "cpus": 0.1, "mem": 32 }), Mode::Full, None).unwrap();
    let state = ClusterState::at_newest_version();
    let request = Request {
        edits: BTreeMap::from([(app.id.clone(), Edit::Put(Box::new(app)))]),
        force: false,
        kill_first: BTreeSet::new(),
        deployment: DeploymentId::new("d"),
        now: NOW,
    };
    let plan = change::plan(&state, request).unwrap();
    let app = plan.app(&AppId::parse("/demo").unwrap()).unwrap();
    let text = serde_json::to_string(&AppOut::accepted(app, &plan.deployment.id)).unwrap();
    assert_eq!(
        text,
        concat!(
            r#"{"id":"/demo","cmd":"sleep 600","instances":1,"cpus":0.1,"mem":32,"disk":0,"gpus":0,"executor":"","#,
            r#""backoffSeconds":1,"backoffFactor":1.15,"maxLaunchDelaySeconds":300,"killSelection":"YOUNGEST_FIRST","#,
            r#""labels":{},"networks":[{"mode":"host"}],"requirePorts":false,"#,
            r#""portDefinitions":[{"port":10000,"protocol":"tcp","name":"default"}],"#,
            r#""upgradeStrategy":{"minimumHealthCapacity":1,"maximumOverCapacity":1},"#,
            r#""unreachableStrategy":{"inactiveAfterSeconds":0,"expungeAfterSeconds":0},"role":"*","#,
            r#""version":"2024-01-01T10:00:00.000Z","#,
            r#""versionInfo":{"lastScalingAt":"2024-01-01T10:00:00.000Z","lastConfigChangeAt":"2024-01-01T10:00:00.000Z"},"#,
            r#""tasksStaged":0,"tasksRunning":0,"tasksHealthy":0,"tasksUnhealthy":0,"deployments":[{"id":"d"}],"tasks":[]}"#,
        )
    );
}

/// An object with `count` members, whose keys and values have the given lengths.
fn strings(count: usize, key_bytes: usize, value_bytes: usize) -> Value {
    (0..count).map(|n| (format!("{n:0>key_bytes$}"), json!("x".repeat(value_bytes)))).collect::<serde_json::Map<_, _>>().into()
}

/// An app with all members, in canonical form.
fn full() -> Value {
    json!({
        "id": "/prod/web", "args": ["/bin/web", "--fast", ""], "user": "www", "instances": 4, "cpus": 1.5, "mem": 64.5, "disk": 10,
        "gpus": 0, "executor": "", "env": { "A": "1", "B-C": "" },
        "constraints": [["hostname", "UNIQUE"], ["rack", "GROUP_BY", "3"], ["rack", "LIKE", "r[0-9]+"], ["os", "IS", "linux"],
            ["zone", "CLUSTER"], ["zone", "MAX_PER", "2"], ["rack", "UNLIKE", "r9"]],
        "dependencies": ["/prod/db", "/shared"], "acceptedResourceRoles": ["*", "web"],
        "backoffSeconds": 0.5, "backoffFactor": 2, "maxLaunchDelaySeconds": 60, "taskKillGracePeriodSeconds": 30,
        "killSelection": "OLDEST_FIRST", "labels": { "HAPROXY_GROUP": "x" }, "networks": [{ "mode": "host" }], "requirePorts": true,
        "portDefinitions": [{ "port": 8080, "protocol": "tcp", "name": "http", "labels": { "VIP_0": "/a:80" } },
            { "port": 8081, "protocol": "udp,tcp" }],
        "upgradeStrategy": { "minimumHealthCapacity": 0.5, "maximumOverCapacity": 0 },
        "unreachableStrategy": { "inactiveAfterSeconds": 60, "expungeAfterSeconds": 120 }, "role": "web",
        "version": "1970-01-01T00:00:00.000Z",
        "versionInfo": { "lastScalingAt": "1970-01-01T00:00:00.000Z", "lastConfigChangeAt": "1970-01-01T00:00:00.000Z" }
    })
}

#[test]
fn an_app_is_returned_as_it_was_defined() {
    let app = read(&full(), Mode::Full, None).unwrap();
    assert_eq!(out(&app), full());
    // Updating the app with its own JSON, including the read-only members, changes nothing.
    let mut again = full();
    for (key, value) in
        [("tasks", json!([])), ("tasksRunning", json!(3)), ("deployments", json!([])), ("unknownMember", json!({}))]
    {
        again[key] = value;
    }
    again.as_object_mut().unwrap().remove("version");
    assert_eq!(read(&again, Mode::Partial, Some(&app)).unwrap(), app);

    for (given, member, expect) in [
        (json!({ "unreachableStrategy": "disabled" }), "unreachableStrategy", json!("disabled")),
        (json!({ "upgradeStrategy": {} }), "upgradeStrategy", json!({ "minimumHealthCapacity": 1, "maximumOverCapacity": 1 })),
        (
            json!({ "upgradeStrategy": { "minimumHealthCapacity": 0.666_666_666_666_666_6 } }),
            "upgradeStrategy",
            json!({ "minimumHealthCapacity": 0.666, "maximumOverCapacity": 1 }),
        ),
        (json!({ "cpus": 0.333_333_3 }), "cpus", json!(0.333)),
        (
            json!({ "ports": [0, 9000] }),
            "portDefinitions",
            json!([{ "port": 0, "protocol": "tcp" }, { "port": 9000, "protocol": "tcp" }]),
        ),
        (json!({ "portDefinitions": [] }), "portDefinitions", json!([])),
        (
            json!({ "portDefinitions": [{ "protocol": "tcp,udp" }] }),
            "portDefinitions",
            json!([{ "port": 0, "protocol": "udp,tcp" }]),
        ),
        (json!({ "instances": 2.0 }), "instances", json!(2)),
        (json!({ "cmd": "x", "args": [] }), "cmd", json!("x")),
        (json!({ "cmd": "x" }), "args", Value::Null),
        (json!({ "dependencies": ["db", "../shared", "."] }), "dependencies", json!(["/prod", "/prod/db", "/shared"])),
        (json!({ "labels": { "a": null, "b": "1" } }), "labels", json!({ "b": "1" })),
    ] {
        let mut body = given.clone();
        body["id"] = json!("/prod/web");
        let changed = read(&body, Mode::Partial, Some(&app)).unwrap();
        assert_eq!(out(&changed).get(member).cloned().unwrap_or_default(), expect, "{given}");
    }
}

#[test]
fn ports_in_both_forms_are_accepted_if_they_agree() {
    // Marathon up to 1.4 returns apps like this, and so do backups of them.
    let both = json!({ "id": "/a", "cmd": "x", "ports": [10000, 0], "portDefinitions": [{ "port": 10000, "name": "web" }, { "port": 0 }] });
    let app = read(&both, Mode::Full, None).unwrap();
    assert_eq!(
        app.ports.iter().map(|port| (port.port, port.name.as_deref())).collect::<Vec<_>>(),
        [(10000, Some("web")), (0, None)]
    );
}

#[test]
fn null_and_blank_members_are_ignored() {
    let body = json!({
        "id": "/a", "cmd": "x", "args": null, "user": null, "instances": null, "env": null, "container": null, "healthChecks": [],
        "fetch": [], "uris": [], "secrets": {}, "gpus": 0, "tty": false, "residency": null, "executor": "//cmd", "storeUrls": ["x"],
        "taskRateLimit": 1.5, "networks": [], "readinessChecks": null, "ipAddress": null, "acceptedResourceRoles": null, "role": null
    });
    let empty = json!({ "id": "/a", "cmd": "x", "role": "", "user": "" });
    assert_eq!(read(&empty, Mode::Full, None), read(&json!({ "id": "a", "cmd": "x" }), Mode::Full, None));
    let app = read(&body, Mode::Full, None).unwrap();
    assert_eq!(app, read(&json!({ "id": "a", "cmd": "x" }), Mode::Full, None).unwrap());
}

#[test]
fn an_app_with_0_mib_gets_the_default_memory() {
    for mode in [Mode::Full, Mode::Partial] {
        let app = read(&json!({ "id": "/a", "cmd": "x", "mem": 0 }), mode, None).unwrap();
        assert_eq!(out(&app)["mem"], 32, "{mode:?}");
    }
}

fn applied(apps: &[Value], current: Option<&App>) -> Result<Vec<AppUpdate>, Vec<String>> {
    let (updates, errors) = super::definition::read_applied(apps, |id| current.filter(|app| app.id == *id));
    let errors: Vec<String> = errors.iter().map(|(path, why)| format!("{path}: {why}")).collect();
    if errors.is_empty() { Ok(updates) } else { Err(errors) }
}

#[test]
fn applying_a_file_without_instances_keeps_their_number() {
    let app = read(&full(), Mode::Full, None).unwrap();
    let one = |body: Value, current: Option<&App>| match applied(&[body], current).unwrap().remove(0) {
        AppUpdate::Definition(app) => (app.instances, app.env.len(), app.kill_grace.is_some()),
        other => panic!("{other:?}"),
    };
    let body = |more: Value| {
        let mut body = json!({ "id": "/prod/web", "cmd": "x", "role": "web" });
        body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        body
    };
    assert_eq!(one(body(json!({})), Some(&app)), (4, 0, false), "the other members get their defaults");
    assert_eq!(one(body(json!({ "instances": 2 })), Some(&app)), (2, 0, false));
    let stopped = App { instances: 0, ..app.clone() };
    assert_eq!(one(body(json!({ "instances": null })), Some(&stopped)).0, 0);
    assert_eq!(one(body(json!({})), None).0, 1);
    // A definition returned by the API can be applied, whatever its version; a version alone restores its configuration.
    assert_eq!(one(full(), Some(&stopped)).0, 4);
    let version = json!({ "id": "/prod/web", "version": "2024-01-01T10:00:00.000Z" });
    assert_eq!(applied(&[version], Some(&app)), Ok(vec![AppUpdate::Version(app.id.clone(), NOW)]));
}

#[test]
fn a_file_with_an_unknown_member_is_rejected() {
    let files = [
        json!({ "id": "/a", "cmd": "x", "instnaces": 3, "memory": 64 }),
        json!({ "id": "/b", "cmd": "x", "mem": 0, "upgradeStrategy": { "minimumHealthCapacty": 1 } }),
        json!({ "id": "/B", "cpus": -1 }),
        json!(7),
    ];
    assert_eq!(
        applied(&files, None).unwrap_err(),
        [
            "/apps/0/instnaces: is unknown; did you mean 'instances'?",
            "/apps/0/memory: is unknown; did you mean 'mem'?",
            "/apps/1/mem: must be greater than 0: a task needs memory",
            "/apps/1/upgradeStrategy/minimumHealthCapacty: is unknown; did you mean 'minimumHealthCapacity'?",
            "/apps/2: AppDefinition must either contain one of 'cmd' or 'args', and/or a 'container'.",
            "/apps/2/cpus: must be from 0 to 1000000",
            "/apps/2/id: must consist of lower-case letters, digits, inner hyphens and dots between them; 'B' does not",
            "/apps/3: must be an object",
        ]
    );
}

#[test]
fn a_typing_error_at_any_depth_is_an_error_in_files_and_a_warning_in_v2() {
    let volume = json!({ "containerPath": "/x", "hostPath": "/srv/x", "mode": "RO", "redaOnly": true });
    let docker = json!({ "image": "a", "parameters": [{ "key": "shm-size", "value": "1g", "vaule": "2g" }] });
    let app = json!({
        "id": "/a", "container": { "docker": docker, "volumes": [volume] }, "env": { "any": "name" }, "tasksUp": 1,
        "healthChecks": [{ "protocol": "COMMAND", "command": { "value": "true", "vlaue": "false" } }],
    });
    let expect = [
        "/container/docker/parameters(0)/vaule: is unknown; did you mean 'value'?",
        "/container/volumes(0)/redaOnly: is unknown",
        "/healthChecks(0)/command/vlaue: is unknown; did you mean 'value'?",
    ];
    assert_eq!(applied(std::slice::from_ref(&app), None).unwrap_err(), expect.map(|error| format!("/apps/0{error}")));
    let mut search = Search::default();
    read_app(&app, None, Mode::Full, |_| None, &mut search).unwrap();
    assert_eq!(search.ignored.len(), 3);
    // An error does not make the members after it unknown.
    let ports = json!([{ "port": -1, "protocol": "tcp", "name": "a", "labels": {} }]);
    let app = json!({ "id": "/a", "cmd": "x", "portDefinitions": ports, "networks": [{ "mode": "x", "name": "n" }] });
    assert_eq!(applied(&[app], None).unwrap_err().len(), 2);
}

#[test]
fn errors_are_limited_in_number_and_size() {
    let errors = applied(&vec![json!({}); 100_000], None).unwrap_err();
    assert_eq!((errors.len(), errors[0].as_str()), (501, "/: has more errors than these 500"));
    let errors = applied(&[json!({ "id": "/a", "cmd": "x", "constraints": [["a", "ü".repeat(100_000)]] })], None).unwrap_err();
    assert!(errors[0].len() < 1100 && errors[0].ends_with("' is not"), "{errors:?}");
}

#[test]
fn restart_has_never_and_a_number() {
    let definition = |restart: Value| json!({ "id": "/a", "cmd": "x", "restart": restart });
    for (text, expected) in [
        ("on-failure", (true, None)),
        ("never", (true, Some(0))),
        ("on-failure:3", (true, Some(3))),
        ("always:1", (false, Some(1))),
    ] {
        let app = read(&definition(text.into()), Mode::Full, None).unwrap();
        assert_eq!(((app.backoff.is_success_final, app.backoff.restarts_max), &out(&app)["restart"]), (expected, &json!(text)));
        let always = read(&json!({ "id": "/a", "restart": "always" }), Mode::Partial, Some(&app)).unwrap();
        assert_eq!((always.backoff.restart().as_str(), &out(&always)["restart"]), ("always", &Value::Null));
    }
    for bad in
        json!(["no", false, 3, "never:1", "on-failure:0", "on-failure:", "always:-1", "always:4294967296"]).as_array().unwrap()
    {
        let errors = applied(&[definition(bad.clone())], None).unwrap_err();
        assert!(
            errors.len() == 1 && errors[0].contains("restart: must be 'always', 'on-failure' or 'never'"),
            "{bad}: {errors:?}"
        );
    }
}

#[test]
fn a_stored_app_beyond_the_limits_can_be_scaled() {
    let mut app = read(&json!({ "id": "/a", "args": ["x"] }), Mode::Full, None).unwrap();
    app.program = drover_core::model::tasks::task::Program::Argv(vec!["x".to_owned(); 5000]);
    app.labels = (0..5000).map(|n| (n.to_string(), String::new())).collect();
    let scaled = read(&json!({ "id": "/a", "instances": 3 }), Mode::Partial, Some(&app)).unwrap();
    assert_eq!(scaled, App { instances: 3, ..app });
}

#[test]
fn every_error_is_reported_with_its_path() {
    let long = "x".repeat(131_072);
    for (member, expect) in [
        (json!({ "id": null }), "/id: must not be empty"),
        (json!({ "id": 7 }), "/id: must be a string"),
        (
            json!({ "id": "/A" }),
            "/id: must consist of lower-case letters, digits, inner hyphens and dots between them; 'A' does not",
        ),
        (json!({ "id": "/" }), "/id: must not be the root path"),
        (json!({ "id": "/a/tasks" }), "/id: must not end in the reserved word 'tasks'"),
        (json!({ "cmd": null }), "/: AppDefinition must either contain one of 'cmd' or 'args', and/or a 'container'."),
        (json!({ "args": ["a"] }), "/: AppDefinition must either contain one of 'cmd' or 'args', and/or a 'container'."),
        (json!({ "cmd": "" }), "/cmd: must not be empty"),
        (json!({ "cmd": ["x"] }), "/cmd: must be a string"),
        (json!({ "cmd": "a\u{0}b" }), "/cmd: must not contain a zero byte"),
        (json!({ "cmd": long }), "/cmd: must have at most 131071 bytes: the limit of the kernel"),
        (json!({ "cmd": null, "args": [] }), "/args: must not be empty"),
        (json!({ "cmd": null, "args": ["a", 1] }), "/args(1): must be a string"),
        (
            json!({ "user": "a b" }),
            "/user: must be an account's name or number: letters, digits, '_', '.' and '-', at most 31; \"a b\" is not",
        ),
        (json!({ "instances": -1 }), "/instances: must be a whole number from 0 to 100000"),
        (json!({ "instances": 1.5 }), "/instances: must be a whole number from 0 to 100000"),
        (json!({ "instances": "3" }), "/instances: must be a whole number from 0 to 100000"),
        (json!({ "instances": 4_294_967_297_u64 }), "/instances: must be at most [master.limits] instances"),
        (json!({ "cpus": -0.1 }), "/cpus: must be from 0 to 1000000"),
        (json!({ "cpus": 1e300 }), "/cpus: must be from 0 to 1000000"),
        (json!({ "cpus": 0.0001 }), "/cpus: must be 0 or at least 0.001"),
        (json!({ "cpus": "1" }), "/cpus: must be a number"),
        (json!({ "mem": -1 }), "/mem: must be from 0 to 1073741824"),
        (json!({ "disk": 1e12 }), "/disk: must be from 0 to 1073741824"),
        (json!({ "env": { "A": 1 } }), "/env/A: must be a string"),
        (json!({ "env": { "A=B": "1" } }), "/env/A=B: a variable's name must contain neither '=' nor a null character"),
        (json!({ "env": { "A": { "source": "s" } } }), "/env/A: must have the name of a `secret`"),
        (json!({ "env": [] }), "/env: must be an object"),
        (json!({ "labels": { "a": 1 } }), "/labels/a: must be a string"),
        // Arguments and environment beyond the limits of the kernel, including the variables that drover adds.
        (json!({ "labels": strings(4000, 4, 500) }), "/labels: must be smaller: 2"),
        (json!({ "labels": strings(300, 500, 1) }), "/labels: make MARATHON_APP_LABELS longer than 128 KiB"),
        (json!({ "env": strings(3000, 4, 500) }), "/env: must be smaller: 1"),
        (json!({ "cmd": null, "args": vec!["x".repeat(300); 4096] }), "/args: must be smaller: "),
        (json!({ "cmd": null, "args": vec!["x"; 4097] }), "/args: must have at most 4096 items, and has 4097"),
        (json!({ "labels": strings(4097, 4, 1) }), "/labels: must have at most 4096 items"),
        (json!({ "env": strings(4097, 4, 1) }), "/env: must have at most 4096 items"),
        (json!({ "constraints": vec![["a", "LIKE", "("]; 101] }), "/constraints: must have at most 100 items"),
        (json!({ "labels": strings(1, 1, (1 << 20) + 1) }), "/labels/0: must be shorter"),
        (
            json!({ "ports": [1], "portDefinitions": [] }),
            "/ports: must have the same ports as 'portDefinitions', or be left out",
        ),
        (json!({ "ports": [70000] }), "/ports(0): must be a whole number from 0 to 65535"),
        (
            json!({ "portDefinitions": [{ "port": 1 }, { "port": 1 }] }),
            "/portDefinitions: Ports must be unique; 1 is used twice",
        ),
        (
            json!({ "portDefinitions": [{ "name": "a" }, { "name": "a" }] }),
            "/portDefinitions: Port names must be unique; 'a' is used twice",
        ),
        (
            json!({ "portDefinitions": [{ "name": "A" }] }),
            "/portDefinitions(0)/name: must consist of lower-case letters, digits and inner hyphens",
        ),
        (
            json!({ "portDefinitions": [{ "protocol": "sctp" }] }),
            "/portDefinitions(0)/protocol: must be 'tcp', 'udp' or 'udp,tcp'",
        ),
        (json!({ "portDefinitions": [8080] }), "/portDefinitions(0): must be an object"),
        (json!({ "requirePorts": "yes" }), "/requirePorts: must be true or false"),
        (json!({ "networks": [{ "mode": "x" }] }), "/networks(0)/mode: must be 'host', 'container' or 'container/bridge'"),
        (json!({ "networks": [{ "mode": "host", "name": "x" }] }), "/networks(0)/name: must not be given for the host network"),
        (
            json!({ "container": { "type": "DOCKER" } }),
            "/container/docker/image: must be [REGISTRY/]NAME[:TAG][@DIGEST], such as nginx:1.27 or registry.example/shop/web:3",
        ),
        (json!({ "check": { "tcp": {}, "http": {} } }), "/check: must have exactly one of http, tcp and exec"),
        (json!({ "check": { "tcp": { "portIndex": 1 } } }), "/check/tcp/portIndex: must be 0: the app has one port"),
        (json!({ "check": { "http": { "scheme": "FTP" } } }), "/check/http/scheme: must be HTTP or HTTPS"),
        (
            json!({ "check": { "exec": { "command": { "argv": ["a"] } } } }),
            "/check/exec/command/shell: must be the command line",
        ),
        (
            json!({ "fetch": [{ "uri": "x" }] }),
            "/fetch(0)/uri: must start with http://, https://, file:/// or /: for other protocols use the task's own command",
        ),
        (
            json!({ "uris": ["x"] }),
            "/uris(0): must start with http://, https://, file:/// or /: for other protocols use the task's own command",
        ),
        (json!({ "secrets": { "s": "x" } }), "/secrets/s: must have the path of a secret in `source`"),
        (json!({ "residency": { "x": 1 } }), "/residency: must be left out, or the app needs a persistent volume"),
        (json!({ "tty": true }), "/tty: needs an image"),
        (json!({ "executor": "/x" }), "/executor: must be '' or '//cmd': drover has no custom executors"),
        (json!({ "constraints": [["a"]] }), "/constraints(0): must consist of a field, an operator and at most one value"),
        (json!({ "constraints": ["a"] }), "/constraints(0): must be a list"),
        (
            json!({ "constraints": [["a", "IN", "b"]] }),
            "/constraints(0): the operator must be one of UNIQUE, CLUSTER, GROUP_BY, MAX_PER, LIKE, UNLIKE, IS; 'IN' is not",
        ),
        (json!({ "constraints": [["a", "MAX_PER", 2]] }), "/constraints(0)(2): must be a string"),
        (json!({ "constraints": [["a", "MAX_PER"]] }), "/constraints(0): MAX_PER needs a value"),
        (
            json!({ "constraints": [["a", "MAX_PER", "0"]] }),
            "/constraints(0): the value of MAX_PER must be a whole number above 0",
        ),
        (
            json!({ "constraints": [["a", "GROUP_BY", "x"]] }),
            "/constraints(0): the value of GROUP_BY must be a whole number above 0",
        ),
        (json!({ "constraints": [["a", "UNIQUE", "x"]] }), "/constraints(0): UNIQUE takes no value"),
        (json!({ "constraints": [["", "UNIQUE"]] }), "/constraints(0): the field must not be empty"),
        (json!({ "backoffSeconds": -1 }), "/backoffSeconds: must be from 0 to 3153600000"),
        (json!({ "backoffFactor": 0.9 }), "/backoffFactor: must be from 1 to 1000"),
        (json!({ "maxLaunchDelaySeconds": 1e20 }), "/maxLaunchDelaySeconds: must be from 0 to 3153600000"),
        (json!({ "settlingSeconds": -1 }), "/settlingSeconds: must be from 0 to 3153600000"),
        (json!({ "taskKillGracePeriodSeconds": "1" }), "/taskKillGracePeriodSeconds: must be a number"),
        (json!({ "killSelection": "RANDOM" }), "/killSelection: must be 'YOUNGEST_FIRST' or 'OLDEST_FIRST'"),
        (
            json!({ "upgradeStrategy": { "minimumHealthCapacity": 1.1 } }),
            "/upgradeStrategy/minimumHealthCapacity: must be from 0 to 1",
        ),
        (json!({ "upgradeStrategy": 1 }), "/upgradeStrategy: must be an object"),
        (json!({ "unreachableStrategy": "never" }), "/unreachableStrategy: must be 'disabled' or an object"),
        (
            json!({ "unreachableStrategy": { "inactiveAfterSeconds": 2, "expungeAfterSeconds": 1 } }),
            "/unreachableStrategy: 'inactiveAfterSeconds' must not be greater than 'expungeAfterSeconds'",
        ),
        (json!({ "dependencies": ["../../x"] }), "/dependencies(0): '../../x' leads above the root"),
        (json!({ "acceptedResourceRoles": [] }), "/acceptedResourceRoles: must not be empty: leave it out to accept any"),
        (json!({ "role": "a b" }), "/role: must be a valid role: not empty, without spaces, slashes or a leading '-'"),
        (json!({ "unit": { "Nonsense": "1" } }), "/unit/Nonsense: "),
        (json!({ "unit": { "LimitNOFILE": 5 } }), "/unit/LimitNOFILE: must be a string"),
        (
            json!({ "labels": { "MARATHON_SINGLE_INSTANCE_APP": "true" }, "instances": 2, "upgradeStrategy": { "minimumHealthCapacity": 0, "maximumOverCapacity": 0 } }),
            "/instances: must be at most 1 with the label MARATHON_SINGLE_INSTANCE_APP",
        ),
    ] {
        let mut body = json!({ "id": "/g/a", "cmd": "x" });
        for (key, value) in member.as_object().unwrap() {
            body[key] = value.clone();
        }
        let error = read(&body, Mode::Full, None).expect_err(expect);
        assert_eq!(error.status(), 422);
        let errors = validation_errors(&error);
        assert!(errors.len() == 1 && errors[0].starts_with(expect), "{member}: {errors:#?}");
    }
}

#[test]
fn all_errors_are_reported_together() {
    let body = json!({ "id": "/A", "instances": -1, "cpus": "x", "container": { "type": "DOCKER" }, "constraints": [["a", "LIKE", "("]] });
    let errors = validation_errors(&read(&body, Mode::Full, None).unwrap_err());
    let paths: Vec<&str> = errors.iter().filter_map(|error| error.split_once(": ").map(|(path, _)| path)).collect();
    assert_eq!(paths, ["/constraints(0)", "/container/docker/image", "/cpus", "/id", "/instances"], "{errors:#?}");

    // This includes conflicts between members, even if the id is invalid.
    let body = json!({ "id": "/A", "cmd": "x", "residency": { "x": 1 }, "unit": { "Nonsense": "1" } });
    let errors = validation_errors(&read(&body, Mode::Full, None).unwrap_err());
    let paths: Vec<&str> = errors.iter().filter_map(|error| error.split_once(": ").map(|(path, _)| path)).collect();
    assert_eq!(paths, ["/id", "/residency", "/unit/Nonsense"], "{errors:#?}");

    let list = json!([{ "id": "/a", "cmd": "x" }, { "cmd": "x", "mem": -1 }, { "id": "/a", "cmd": "y" }]);
    let error = read_apps(&list, Mode::Full, |_| None, &mut Search::default()).unwrap_err();
    assert_eq!(
        validation_errors(&error),
        ["/(1)/id: must not be empty", "/(1)/mem: must be from 0 to 1073741824", "/(2)/id: must not be in the list twice"]
    );
}

#[test]
fn labels_for_edges_are_validated() {
    let labels =
        json!({ "HAPROXY_0_VHOST": "a b:80", "HAPROXY_0_PORT": "x", "HAPROXY_0_BACKEND_HEAD": "user root", "team": "/" });
    let error = read(&json!({ "id": "/a", "cmd": "x", "mem": -1, "labels": labels }), Mode::Full, None).unwrap_err();
    let paths =
        validation_errors(&error).iter().filter_map(|error| Some(error.split_once(": ")?.0.to_owned())).collect::<Vec<_>>();
    assert_eq!(paths, ["/labels/HAPROXY_0_PORT", "/labels/HAPROXY_0_VHOST", "/mem"], "templates of marathon-lb are accepted");
    assert!(
        validation_errors(&error)[0].ends_with("\"x\" is not a port: use a number from 1 to 65535"),
        "{:?}",
        validation_errors(&error)
    );

    let udp = json!([{ "port": 0, "protocol": "udp" }]);
    let body = json!({ "id": "/a", "cmd": "x", "portDefinitions": udp, "labels": { "HAPROXY_0_PORT": "53" } });
    assert!(read(&body, Mode::Full, None).is_ok(), "marathon-lb ignores the protocol");

    // An app that already has invalid labels can be changed in other ways.
    let mut app = read(&json!({ "id": "/a", "cmd": "x" }), Mode::Full, None).unwrap();
    app.labels.insert("HAPROXY_0_PORT".into(), "x".into());
    for (update, is_accepted) in [
        (json!({ "id": "/a", "instances": 3 }), true),
        (json!({ "id": "/a", "labels": { "HAPROXY_0_PORT": "x" } }), true),
        (json!({ "id": "/a", "labels": { "HAPROXY_0_PORT": "x", "team": "b" } }), false),
        // The label becomes idle.
        (json!({ "id": "/a", "ports": [] }), true),
        (json!({ "id": "/a", "labels": {} }), true),
    ] {
        assert_eq!(read(&update, Mode::Partial, Some(&app)).is_ok(), is_accepted, "{update}");
    }
}

#[test]
fn invalid_json_and_wrong_types_have_different_errors() {
    let read = |body: &str| {
        super::parse(body.as_bytes())
            .and_then(|document| read_app(&document, None, Mode::Full, |_| None, &mut Search::default()))
            .unwrap_err()
    };
    let error = read("{\"id\":");
    assert_eq!((error.status(), error.body()["message"].as_str()), (400, Some("Invalid JSON")));
    assert!(error.body()["details"].as_str().unwrap().contains("EOF"));
    assert_eq!(read("").status(), 400);
    assert_eq!(read("{\"id\":\"/a\",\"cpus\":NaN}").status(), 400);
    assert_eq!(read("{\"id\":\"/a\",\"cpus\":1e999}").status(), 400);
    assert_eq!(read(&"[".repeat(100_000)).status(), 400, "deep nesting must not exhaust the stack");
    let error = read("[]");
    assert_eq!((error.status(), validation_errors(&error)), (400, vec!["/: must be an object".to_owned()]));
    let error = read_apps(&json!({}), Mode::Full, |_| None, &mut Search::default()).unwrap_err();
    assert_eq!((error.status(), validation_errors(&error)), (400, vec!["/: must be a list of apps".to_owned()]));
    let error = read_apps(&json!([1]), Mode::Full, |_| None, &mut Search::default()).unwrap_err();
    assert_eq!((error.status(), validation_errors(&error)), (400, vec!["/(0): must be an object".to_owned()]));
}

#[test]
fn a_document_with_only_a_version_is_a_rollback() {
    let app = read(&json!({ "id": "/a", "cmd": "x" }), Mode::Full, None).unwrap();
    let url = app.id.clone();
    let read = |body: Value, mode| read_app(&body, Some(&url), mode, |_| Some(&app), &mut Search::default());
    for body in [
        json!({ "version": "2024-01-01T10:00:00.000Z" }),
        json!({ "id": "/a", "version": "2024-01-01T10:00:00Z", "tasks": [] }),
    ] {
        assert_eq!(read(body, Mode::Partial), Ok(AppUpdate::Version(url.clone(), NOW)));
    }
    let both = json!({ "version": "2024-01-01T10:00:00.000Z", "instances": 2 });
    let error = read(both.clone(), Mode::Partial).unwrap_err();
    assert_eq!(validation_errors(&error), ["/version: The 'version' field may only be combined with the 'id' field."]);
    let mut whole = both;
    whole["cmd"] = json!("y");
    assert!(
        matches!(read(whole, Mode::Full), Ok(AppUpdate::Definition(_))),
        "a whole definition may name the version it came from"
    );
    let error = read(json!({ "version": "yesterday" }), Mode::Partial).unwrap_err();
    assert_eq!(validation_errors(&error), ["/version: must be a version of this app, such as 2024-01-01T10:00:00.000Z"]);
    let error = read(json!({ "id": "/b", "cmd": "x" }), Mode::Partial).unwrap_err();
    assert_eq!(validation_errors(&error), ["/id: must be the id in the URL, /a, or be left out"]);
}

#[test]
fn unit_properties_are_returned_only_on_request() {
    let app = read(&json!({ "id": "/a", "cmd": "x", "unit": { "LimitNOFILE": "1024" } }), Mode::Full, None).unwrap();
    assert_eq!(out(&app).get("unit"), None);
    for embed in ["apps.unit", "app.unit", "unit"] {
        let shown = serde_json::to_value(AppOut::definition(&app, &Embed::default().with([embed]))).unwrap();
        assert_eq!(shown["unit"], json!({ "LimitNOFILE": "1024" }), "{embed}");
    }
}

#[test]
fn a_deployment_causes_the_events_of_marathon() {
    let app = read(&json!({ "id": "/a", "cmd": "x" }), Mode::Full, None).unwrap();
    let request = Request {
        edits: BTreeMap::from([(app.id.clone(), Edit::Put(Box::new(app)))]),
        force: false,
        kill_first: BTreeSet::new(),
        deployment: DeploymentId::new("d"),
        now: NOW,
    };
    let mut state = ClusterState::at_newest_version();
    let plan = change::plan(&state, request).unwrap();
    let mut events = state.apply(&plan.command()).events;
    let deployment = Box::new(plan.deployment.clone());
    events.push(Event { at: NOW, by: None, kind: EventKind::DeploymentStepSucceeded(deployment.clone()) });
    events.push(Event { at: NOW, by: None, kind: EventKind::DeploymentSucceeded(deployment.clone()) });
    events.push(Event { at: NOW, by: None, kind: EventKind::DeploymentFailed(deployment) });
    let rendered: Vec<_> = events.iter().flat_map(event::render).collect();
    let kinds: Vec<&str> = rendered.iter().map(|(kind, _)| *kind).collect();
    assert_eq!(
        kinds,
        [
            "api_post_event",
            "group_change_success",
            "deployment_info",
            "deployment_step_success",
            "deployment_success",
            "deployment_step_failure",
            "deployment_failed"
        ]
    );
    assert!(rendered.iter().all(|(kind, data)| data["eventType"] == *kind && data["timestamp"] == "2024-01-01T10:00:00.000Z"));
    assert_eq!(rendered[0].1["appDefinition"]["id"], "/a");
    assert_eq!(
        rendered[2].1,
        json!({
            "eventType": "deployment_info", "timestamp": "2024-01-01T10:00:00.000Z",
            "plan": {
                "id": "d", "version": "2024-01-01T10:00:00.000Z", "original": {}, "target": {},
                "steps": [{ "actions": [{ "action": "StartApplication", "app": "/a" }] },
                    { "actions": [{ "action": "ScaleApplication", "app": "/a" }] }]
            },
            "currentStep": { "actions": [{ "action": "StartApplication", "app": "/a" }] }
        })
    );
}

#[test]
fn the_settling_time_is_returned_only_on_request() {
    let app = read(&json!({ "id": "/a", "cmd": "x", "settlingSeconds": 2.5 }), Mode::Full, None).unwrap();
    assert_eq!((app.settling, out(&app).get("settlingSeconds")), (Some(Millis(2_500)), None));
    let embed = Embed::default().with(["apps.settling"]);
    assert_eq!(serde_json::to_value(AppOut::definition(&app, &embed)).unwrap()["settlingSeconds"], json!(2.5));
    let kept = read(&json!({ "instances": 3, "id": "/a" }), Mode::Partial, Some(&app)).unwrap();
    assert_eq!(kept.settling, Some(Millis(2_500)), "an update keeps members that it does not contain");
}

#[test]
fn checks_are_returned_in_marathons_format() {
    let checks = json!([
        { "path": "/health", "portIndex": 1, "gracePeriodSeconds": 5, "intervalSeconds": 2.5, "ignoreHttp1xx": true },
        { "protocol": "TCP", "port": 5432, "maxConsecutiveFailures": 0 },
        { "protocol": "MESOS_HTTPS", "ipProtocol": "IPv6", "timeoutSeconds": 3, "delaySeconds": 1 },
    ]);
    let ports = json!([{ "name": "http-api" }, {}]);
    let body = json!({
        "id": "/a", "cmd": "x", "portDefinitions": ports, "healthChecks": checks,
        "readinessChecks": [{ "path": "/ready", "httpStatusCodesForReady": [200, 204] }],
    });
    let app = read(&body, Mode::Full, None).unwrap();
    let shown = out(&app);
    assert_eq!(
        shown["healthChecks"],
        json!([
            {
                "protocol": "HTTP", "path": "/health", "portIndex": 1, "gracePeriodSeconds": 5, "intervalSeconds": 2.5,
                "timeoutSeconds": 20, "maxConsecutiveFailures": 3, "delaySeconds": 15, "ignoreHttp1xx": true
            },
            {
                "protocol": "TCP", "port": 5432, "gracePeriodSeconds": 300, "intervalSeconds": 60, "timeoutSeconds": 20,
                "maxConsecutiveFailures": 0, "delaySeconds": 15
            },
            {
                "protocol": "MESOS_HTTPS", "portIndex": 0, "gracePeriodSeconds": 300, "intervalSeconds": 60, "timeoutSeconds": 3,
                "maxConsecutiveFailures": 3, "delaySeconds": 1, "ignoreHttp1xx": false, "ipProtocol": "IPv6"
            },
        ])
    );
    assert_eq!(
        shown["readinessChecks"],
        json!([{
            "name": "readinessCheck", "protocol": "HTTP", "path": "/ready", "portName": "http-api", "intervalSeconds": 30,
            "timeoutSeconds": 10, "httpStatusCodesForReady": [200, 204], "preserveLastResponse": false
        }])
    );
    assert_eq!(read(&shown, Mode::Full, None).unwrap().checks, app.checks, "the returned checks can be posted again");
    let mut other = body;
    other["healthChecks"] = json!([{ "protocol": "COMMAND", "command": { "value": "true" } }]);
    let changed = read(&other, Mode::Full, None).unwrap();
    assert_eq!(out(&changed)["healthChecks"][0]["command"], json!({ "value": "true" }));
    let kept = read(&json!({ "id": "/a", "instances": 3 }), Mode::Partial, Some(&app)).unwrap();
    assert_eq!(kept.checks, app.checks);
    let gone = read(&json!({ "id": "/a", "healthChecks": [], "readinessChecks": [] }), Mode::Partial, Some(&app)).unwrap();
    assert!(gone.checks.is_empty() && out(&gone).get("healthChecks").is_none());
}

#[test]
fn the_path_of_a_check_may_lack_its_slash_as_in_marathon() {
    for (given, shown) in [("health", "/health"), ("?url=http://x", "/?url=http://x"), ("/a", "/a"), ("", "")] {
        let app = read(&json!({ "id": "/a", "cmd": "x", "healthChecks": [{ "path": given }] }), Mode::Full, None).unwrap();
        assert_eq!(out(&app)["healthChecks"][0]["path"], shown, "{given:?}");
    }
}

#[test]
fn all_errors_of_all_checks_are_reported() {
    let body = json!({
        "id": "/a", "cmd": "x", "portDefinitions": [{ "name": "web" }, { "protocol": "udp", "name": "dns" }],
        "healthChecks": [
            { "protocol": "GRPC" },
            { "protocol": "TCP", "path": "/x", "port": 80, "portIndex": 0, "intervalSeconds": 0, "timeoutSeconds": -1 },
            { "path": "x y", "portIndex": 2, "ipProtocol": "IPv6" },
            { "protocol": "MESOS_TCP", "portIndex": 1 },
            { "protocol": "COMMAND", "port": 1 },
            { "path": "/?q=<x>" },
            { "path": "http://n1/health" },
        ],
        "readinessChecks": [{ "protocol": "TCP", "timeoutSeconds": 30, "httpStatusCodesForReady": [] }, {}],
    });
    let error = read(&body, Mode::Full, None).unwrap_err();
    let mut errors = validation_errors(&error);
    errors.sort();
    assert_eq!(
        errors,
        [
            "/healthChecks(0)/protocol: must be one of HTTP, HTTPS, TCP, MESOS_HTTP, MESOS_HTTPS, MESOS_TCP, COMMAND; 'GRPC' is not",
            "/healthChecks(1)/intervalSeconds: must be from 1 to 86400",
            "/healthChecks(1)/port: must not be combined with 'portIndex'",
            "/healthChecks(1)/timeoutSeconds: must be from 0.1 to 86400",
            "/healthChecks(2)/ipProtocol: must be IPv4, or the protocol MESOS_HTTP, MESOS_HTTPS or MESOS_TCP",
            "/healthChecks(2)/path: must be percent-encoded, as in a request: spaces, quotes, '#', '<', '>' and non-ASCII characters",
            "/healthChecks(2)/portIndex: must be the index of one of the app's ports, from 0 to 1",
            "/healthChecks(3)/portIndex: must be a TCP port; 'dns' is a UDP port",
            "/healthChecks(4)/command/value: must be the command line to run",
            "/healthChecks(5)/path: must be percent-encoded, as in a request: spaces, quotes, '#', '<', '>' and non-ASCII characters",
            "/healthChecks(6)/path: must be only the path, such as /health, without the host",
            "/healthChecks: must have at most one check with the protocols MESOS_HTTP, MESOS_HTTPS, MESOS_TCP and COMMAND",
            "/readinessChecks(0)/httpStatusCodesForReady: must have at least one status code",
            "/readinessChecks(0)/portName: must be the name of one of the app's ports (web, dns); 'http-api' is not",
            "/readinessChecks(0)/protocol: must be HTTP or HTTPS",
            "/readinessChecks(0)/timeoutSeconds: must be less than 'intervalSeconds'",
            "/readinessChecks: must have at most one check",
        ]
    );
}

#[test]
fn a_change_of_health_causes_the_events_of_marathon() {
    let checks = read(&json!({ "id": "/a", "cmd": "x", "healthChecks": [{}] }), Mode::Full, None).unwrap().checks;
    let task = |health: Value, kill: Value| -> Box<Task> {
        let spec = json!({
            "owner": { "app": { "app": "/a", "version": NOW } }, "program": { "shell": "x" }, "env": {}, "properties": {},
            "resources": { "cpus_milli": 1, "mem_bytes": 1, "disk_bytes": 0, "gpus": 0 }, "kill_grace": 1, "checks": checks,
        });
        let task = json!({
            "id": "a.1", "agent": "a1", "host": "n1", "spec": spec, "allocation": { "scalars": {}, "ports": [31000] },
            "state": "RUNNING", "reason": "normal", "message": "", "seq": 3, "staged_at": NOW, "health": health, "kill": kill,
        });
        Box::new(serde_json::from_value(task).unwrap())
    };
    let health = |verdict: &str| json!({ "checks": [{ "verdict": verdict, "consecutiveFailures": 1 }] });
    let kinds = |kind: EventKind| -> Vec<&'static str> {
        event::render(&Event { at: NOW, by: None, kind }).into_iter().map(|(kind, _)| kind).collect()
    };
    let changed = |from: &str, to: &str| {
        let before = Box::new(task(health(from), Value::Null).health.clone());
        kinds(EventKind::HealthChanged { task: task(health(to), Value::Null), before })
    };
    assert_eq!(changed("unknown", "healthy"), ["health_status_changed_event", "instance_health_changed_event"]);
    let failing = ["failed_health_check_event", "health_status_changed_event", "instance_health_changed_event"];
    assert_eq!(changed("healthy", "failing"), failing);
    assert_eq!(changed("failing", "failed"), ["failed_health_check_event"]);
    let kill = json!({ "at": NOW, "why": "Task was killed since health check failed. Reason: x", "is_for_health": true });
    assert_eq!(
        kinds(EventKind::TaskChanged(task(health("failed"), kill))),
        ["unhealthy_instance_kill_event", "status_update_event", "instance_changed_event"]
    );
}
