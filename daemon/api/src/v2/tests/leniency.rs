//! What Marathon accepts and what has no effect: a warning in its API, and an error in drover's own.

use super::containers::{document, paths};
use super::{App, AppUpdate, Mode, Search, Value, json, out, read, read_app};

/// The app, and the paths of its warnings.
fn with_warnings(document: &Value, mode: Mode, current: Option<&App>) -> (App, String) {
    let mut search = Search::default();
    let update = read_app(document, None, mode, |_| current, &mut search);
    let Ok(AppUpdate::Definition(app)) = update else { panic!("{document}: {update:?}") };
    (*app, search.ignored.iter().map(|one| one.path.as_str()).collect::<Vec<_>>().join(" "))
}

#[test]
fn a_member_without_effect_is_dropped_with_a_warning_and_rejected_in_files() {
    let bridged = |mappings: Value| json!({ "container/docker/network": "BRIDGE", "container/portMappings": mappings });
    let and = |mut members: Value, path: &str, value: Value| {
        members[path] = value;
        members
    };
    let (web, uri) = (json!([{ "containerPort": 80 }]), "http://127.0.0.1/a");
    let (roles, command) = ("acceptedResourceRoles", json!({ "value": "true" }));
    for (given, meant, path) in [
        (json!({ roles: ["*", "slave_public"] }), json!({ roles: ["*"] }), "/acceptedResourceRoles"),
        (json!({ roles: ["slave_public"] }), json!({ roles: ["*"] }), "/acceptedResourceRoles"),
        (json!({ roles: ["db", "web"], "role": "web" }), json!({ roles: ["web"], "role": "web" }), "/acceptedResourceRoles"),
        (json!({ "container/docker/forcePull": true }), json!({}), "/container/docker/forcePull"),
        (json!({ "executorResources": { "cpus": 1 } }), json!({}), "/executorResources"),
        (json!({ "fetch": [{ "uri": uri, "note": 1 }] }), json!({ "fetch": [{ "uri": uri }] }), "/fetch(0)/note"),
        (
            json!({ "fetch": [{ "uri": "file:///etc/docker.tar.gz" }, { "uri": uri }] }),
            json!({ "fetch": [{ "uri": uri }] }),
            "/fetch",
        ),
        (
            json!({ "container/docker/parameters": [{ "key": "name", "value": "a" }, { "key": "label", "value": "b" }] }),
            json!({ "container/docker/parameters": [{ "key": "label", "value": "b" }] }),
            "/container/docker/parameters(0)",
        ),
        (
            json!({ "container/docker/parameters": [{ "key": "volume", "value": "/srv/a:/a:ro" }] }),
            json!({ "container/volumes": [{ "containerPath": "/a", "hostPath": "/srv/a", "mode": "RO" }] }),
            "/container/docker/parameters(0)",
        ),
        (json!({ "networks": [{ "mode": "host", "labels": { "a": "b" } }] }), json!({}), "/networks(0)/labels"),
        (
            json!({ "healthChecks": [{ "path": "/ui/#/start" }] }),
            json!({ "healthChecks": [{ "path": "/ui/" }] }),
            "/healthChecks(0)/path",
        ),
        (json!({ "container/portMappings": web }), json!({}), "/container/portMappings"),
        (bridged(json!([{ "containerPort": 80, "port": 1 }])), bridged(web.clone()), "/container/portMappings(0)/port"),
        (and(bridged(web.clone()), "ports", json!([10008])), bridged(web.clone()), "/portDefinitions"),
        (and(bridged(web.clone()), "ports", json!([1, 2])), bridged(json!([web[0], {}])), "/portDefinitions"),
        (
            and(bridged(web.clone()), "container/docker/portMappings", web.clone()),
            bridged(web.clone()),
            "/container/docker/portMappings",
        ),
        (
            json!({ "healthChecks": [{ "protocol": "TCP", "path": "/" }] }),
            json!({ "healthChecks": [{ "protocol": "TCP" }] }),
            "/healthChecks(0)/path",
        ),
        (
            json!({ "healthChecks": [{ "protocol": "COMMAND", "command": command, "portIndex": 1 }] }),
            json!({ "healthChecks": [{ "protocol": "COMMAND", "command": command }] }),
            "/healthChecks(0)/portIndex",
        ),
        (
            json!({ "healthChecks": [{ "protocol": "COMMAND", "command": command, "intervalSeconds": 0 }] }),
            json!({ "healthChecks": [{ "protocol": "COMMAND", "command": command, "intervalSeconds": 1 }] }),
            "/healthChecks(0)/intervalSeconds",
        ),
    ] {
        let (given, meant) = (document(&given), with_warnings(&document(&meant), Mode::Full, None));
        let (app, warned) = with_warnings(&given, Mode::Full, None);
        assert_eq!((&app, warned.as_str(), meant.1.as_str()), (&meant.0, path, ""), "{given}");
        assert_eq!(paths(&read(&given, Mode::Apply, None).unwrap_err()), path, "{given}");
        assert_eq!(with_warnings(&given, Mode::Partial, Some(&app)).0, app, "{given}");
        for mode in [Mode::Full, Mode::Apply] {
            assert_eq!(with_warnings(&out(&app), mode, Some(&app)), meant, "{given}");
        }
    }
}

#[test]
fn marathons_api_ignores_the_case_of_keywords() {
    let spelled = |spell: fn(&str) -> String| {
        document(&json!({
            "container/type": spell("MESOS"), "container/docker/network": spell("HOST"),
            "container/volumes": [
                { "containerPath": "/a", "hostPath": "/srv/a", "mode": spell("RW") },
                { "containerPath": "b", "persistent": { "size": 1, "type": spell("root") }, "mode": spell("RO") },
            ],
            "portDefinitions": [{ "name": "http-api", "protocol": spell("udp,tcp") }], "killSelection": spell("OLDEST_FIRST"),
            "healthChecks": [{ "protocol": spell("MESOS_TCP"), "ipProtocol": spell("IPv6"), "delaySeconds": 1 }], "cpus": 2,
            "readinessChecks": [{ "protocol": spell("HTTPS") }],
        }))
    };
    let meant = read(&spelled(str::to_owned), Mode::Apply, None).unwrap();
    for given in [spelled(str::to_lowercase), spelled(str::to_uppercase)] {
        assert_eq!(with_warnings(&given, Mode::Full, None), (meant.clone(), String::new()));
        assert!(read(&given, Mode::Apply, None).is_err(), "{given}");
    }
}

#[test]
fn idle_labels_for_edges_stay_with_a_warning() {
    for (label, value) in [("HAPROXY_0_PATH", "/a"), ("HAPROXY_2_ENABLED", "true"), ("HAPROXY_0_STICKY", "true")] {
        let (given, path) = (document(&json!({ "labels": { label: value } })), format!("/labels/{label}"));
        let (app, warned) = with_warnings(&given, Mode::Full, None);
        assert_eq!((app.labels[label].as_str(), &warned), (value, &path));
        assert_eq!(paths(&read(&given, Mode::Apply, None).unwrap_err()), path);
        assert_eq!(read(&out(&app), Mode::Apply, Some(&app)).unwrap(), app);
    }
}

#[test]
fn what_would_change_the_behaviour_of_a_program_is_rejected() {
    for (members, expect) in [
        (json!({ "fetch": [{ "uri": "http://127.0.0.1/a", "sha265": "0" }] }), "/fetch(0)/sha265"),
        (json!({ "healthChecks": [{ "command": { "value": "true" } }] }), "/healthChecks(0)/command"),
        (json!({ "labels": { "HAPROXY_0_VHOST": "http://a" } }), "/labels/HAPROXY_0_VHOST"),
        (json!({ "container/docker/network": "NONE", "ports": [80] }), "/portDefinitions"),
    ] {
        assert_eq!(paths(&read(&document(&members), Mode::Full, None).unwrap_err()), expect, "{members}");
    }
    let app = read(&document(&json!({ "role": "web", "acceptedResourceRoles": ["web"] })), Mode::Full, None).unwrap();
    let error = read(&json!({ "id": "/a", "role": "db" }), Mode::Partial, Some(&app)).unwrap_err();
    assert_eq!(paths(&error), "/acceptedResourceRoles");
}

#[test]
fn only_marathons_api_makes_the_user_of_a_docker_container_optional() {
    let given = |user: &str, kind: &str| document(&json!({ "user": user, "container/type": kind }));
    let [required, optional] = [Mode::Apply, Mode::Full].map(|mode| read(&given("web", "DOCKER"), mode, None).unwrap());
    let on_node = read(&json!({ "id": "/a", "cmd": "x", "user": "web" }), Mode::Full, None).unwrap();
    for (document, mode, before, expect) in [
        (given("web", "DOCKER"), Mode::Full, None, ("web", true, "/user")),
        (given("33:33", "DOCKER"), Mode::Full, None, ("33:33", false, "")),
        (given("web", "MESOS"), Mode::Full, None, ("web", false, "")),
        (given("web", "DOCKER"), Mode::Partial, Some(&on_node), ("web", true, "/user")),
        (given("web", "DOCKER"), Mode::Apply, None, ("web", false, "")),
        (given("other", "DOCKER"), Mode::Apply, Some(&optional), ("other", false, "")),
        (out(&optional), Mode::Apply, Some(&optional), ("web", true, "")),
        (out(&required), Mode::Full, Some(&required), ("web", false, "")),
        (json!({ "id": "/a", "instances": 2 }), Mode::Partial, Some(&optional), ("web", true, "")),
    ] {
        let (app, warned) = with_warnings(&document, mode, before);
        assert_eq!((app.user.as_deref().unwrap(), app.options.is_user_optional, warned.as_str()), expect, "{document}");
    }
}

#[test]
fn check_and_tty_are_returned_kept_and_removed() {
    for (kind, given, shown) in [
        ("http", json!({ "path": "up" }), json!({ "path": "/up", "portIndex": 0, "scheme": "HTTP" })),
        ("http", json!({ "port": 81, "scheme": "HTTPS" }), json!({ "path": "/", "port": 81, "scheme": "HTTPS" })),
        ("tcp", json!({}), json!({ "portIndex": 0 })),
        ("exec", json!({ "command": { "shell": "exit 3" } }), json!({ "command": { "shell": "exit 3" } })),
    ] {
        let app =
            read(&document(&json!({ "check": { kind: given, "delaySeconds": 0 }, "tty": true })), Mode::Full, None).unwrap();
        let expect = json!({ kind: shown, "intervalSeconds": 60, "timeoutSeconds": 20, "delaySeconds": 0 });
        assert_eq!((&out(&app)["check"], &out(&app)["tty"], app.checks.is_empty()), (&expect, &json!(true), true));
        assert_eq!(read(&out(&app), Mode::Apply, Some(&app)).unwrap(), app);
        assert_eq!(read(&json!({ "id": "/a", "instances": 1 }), Mode::Partial, Some(&app)).unwrap(), app);
        let without = read(&json!({ "id": "/a", "check": {}, "tty": false }), Mode::Partial, Some(&app));
        assert_eq!(without, read(&document(&json!({})), Mode::Full, None));
    }
}
