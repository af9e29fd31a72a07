//! Networks, port mappings, volumes and parameters.

use super::{App, Mode, Value, json, out, read, validation_errors};
use drover_core::decide::services::ServiceDefinition;

/// An app with an image. `members` are added to it: each key is a path, such as `container/docker/network`.
pub(super) fn document(members: &Value) -> Value {
    let mut document = json!({ "id": "/a", "container": { "docker": { "image": "nginx" } } });
    for (path, value) in members.as_object().unwrap() {
        *path.split('/').fold(&mut document, |parent, name| &mut parent[name]) = value.clone();
    }
    document
}

fn app(members: &Value) -> App {
    read(&document(members), Mode::Full, None).unwrap_or_else(|error| panic!("{members}: {error:?}"))
}

/// The network, and for each port its name, its service port and its mapping.
fn ports(app: &App) -> String {
    let shown = out(app);
    for mode in [Mode::Full, Mode::Apply] {
        assert_eq!(read(&shown, mode, Some(app)).as_ref(), Ok(app), "{shown}");
    }
    let mut words = vec![shown["networks"][0]["mode"].as_str().unwrap_or("none").to_owned()];
    for (index, port) in app.ports.iter().enumerate() {
        words.push(format!("{}:{}", port.name.as_deref().unwrap_or_default(), port.port));
        words.extend(app.network().mappings().get(index).map(|to| format!("{}>{}", to.host_port, to.container_port)));
    }
    words.join(" ")
}

fn bridge() -> Value {
    json!([{ "mode": "container/bridge" }])
}

fn web() -> Value {
    json!([{ "containerPort": 80, "servicePort": 10080, "name": "web" }])
}

#[test]
fn the_older_form_is_returned_in_the_newer_one() {
    let volumes = json!([
        { "containerPath": "/a", "hostPath": "/srv/a", "mode": "RO" }, { "containerPath": "b", "hostPath": "c", "mode": "RW" },
    ]);
    let parameters = json!([{ "key": "shm-size", "value": "1g" }]);
    let mappings = json!([{ "containerPort": 53, "hostPort": 31053, "protocol": "tcp,udp", "labels": { "a": "b" } }]);
    let docker =
        json!({ "image": "a", "network": "BRIDGE", "portMappings": mappings, "privileged": true, "parameters": parameters });
    let app = app(&json!({ "container/docker": docker, "container/volumes": volumes, "requirePorts": true }));
    let shown = out(&app);
    let expect = json!({
        "type": "DOCKER", "volumes": volumes,
        "docker": { "image": "a", "forcePullImage": false, "privileged": true, "parameters": parameters },
        "portMappings": [{ "containerPort": 53, "hostPort": 31053, "servicePort": 0, "protocol": "udp,tcp", "labels": { "a": "b" } }],
    });
    assert_eq!((&shown["container"], &shown["requirePorts"], shown.get("portDefinitions")), (&expect, &json!(false), None));
    assert_eq!(ports(&app), "container/bridge :0 31053>53");
}

#[test]
fn defaults_and_what_clients_send_for_nothing() {
    let on_bridge = "container/bridge web:10080 0>80";
    for (members, expect) in [
        (json!({ "networks": bridge() }), "container/bridge default:0 0>0"),
        (json!({ "networks": bridge(), "container/portMappings": [], "ports": [0] }), "container/bridge"),
        (json!({ "networks": bridge(), "container/portMappings": web(), "container/docker/portMappings": [] }), on_bridge),
        (json!({ "networks": bridge(), "container/portMappings": [], "container/docker/portMappings": web() }), on_bridge),
        (json!({ "networks": bridge(), "container/portMappings": web(), "portDefinitions": [] }), on_bridge),
        (
            json!({ "networks": bridge(), "container/portMappings": web(), "portDefinitions": [{ "name": "default" }] }),
            on_bridge,
        ),
        (
            json!({ "networks": [], "container/docker/network": "BRIDGE", "container/portMappings": web(), "ports": [10080] }),
            on_bridge,
        ),
        (json!({ "container/docker/network": "NONE", "ports": [0] }), "none"),
        (json!({ "container/portMappings": [] }), "host default:0"),
    ] {
        assert_eq!(ports(&app(&members)), expect, "{members}");
    }
}

#[test]
fn a_partial_update_keeps_what_it_does_not_name() {
    let on_bridge = app(&json!({ "networks": bridge(), "container/portMappings": web() }));
    let on_host = app(&json!({ "portDefinitions": [{ "port": 31080, "name": "web" }], "requirePorts": true }));
    let isolated = app(&json!({ "container/docker/network": "NONE" }));
    let (host, plain) = (json!([{ "mode": "host" }]), json!({ "docker": { "image": "other" } }));
    for (before, mut update, expect) in [
        (&on_bridge, json!({ "instances": 2, "networks": [], "portDefinitions": [] }), "container/bridge web:10080 0>80"),
        (&on_bridge, json!({ "networks": bridge() }), "container/bridge web:10080 0>80"),
        (&on_bridge, document(&json!({ "container/portMappings": [{ "containerPort": 81 }] })), "container/bridge :0 0>81"),
        (&on_bridge, json!({ "container": plain }), "container/bridge default:0 0>0"),
        (&on_bridge, json!({ "container": plain, "networks": host }), "host web:10080"),
        (&on_bridge, json!({ "networks": host }), "/container/portMappings"),
        (&on_bridge, json!({ "container": {}, "cmd": "x" }), "/networks"),
        (&on_host, json!({ "networks": bridge() }), "container/bridge web:31080 31080>0"),
        (&isolated, json!({ "container": plain }), "none"),
        (&isolated, json!({ "networks": host, "ports": [0] }), "host :0"),
    ] {
        update["id"] = json!("/a");
        let result = read(&update, Mode::Partial, Some(before));
        assert_eq!(result.map_or_else(|error| paths(&error), |app| ports(&app)), expect, "{update}");
    }
}

pub(super) fn paths(error: &super::Error) -> String {
    validation_errors(error).iter().map(|line| line.split(':').next().unwrap()).collect::<Vec<_>>().join(" ")
}

#[test]
fn what_a_container_cannot_have_is_rejected_by_name() {
    let volume = |kind: &str| json!([{ "containerPath": "a", "mode": "RW", kind: { "size": 1 } }]);
    let mapped = |mappings: Value| json!({ "networks": bridge(), "container/portMappings": mappings });
    let checked = |check: Value| json!({ "networks": bridge(), "container/portMappings": web(), "healthChecks": [check] });
    let sysctl = json!([{ "key": "label", "value": "a" }, { "key": "sysctl", "value": "net.a=1" }]);
    for (members, expect) in [
        (json!({ "container/type": "RKT", "container/docker/imag": "a" }), "/container/type"),
        (json!({ "unit": { "PrivateTmp": "no" } }), "/unit/PrivateTmp"),
        (json!({ "container/pullConfig": { "secret": "s" } }), "/container/pullConfig"),
        (json!({ "container/docker/parameters": sysctl }), "/container/docker/parameters(1)"),
        (json!({ "container/docker/network": "OVERLAY" }), "/container/docker/network"),
        (json!({ "container/docker/network": "HOST", "networks": bridge() }), "/container/docker/network"),
        (json!({ "networks": [{ "mode": "container/bridge", "name": "n" }, {}] }), "/networks /networks(0)/name"),
        (json!({ "networks": bridge(), "container": null, "cmd": "x" }), "/networks"),
        (
            json!({ "networks": bridge(), "container/portMappings": web(), "container/docker/portMappings": [{}] }),
            "/container/docker/portMappings",
        ),
        (mapped(json!([7, { "hostPort": 1 }, { "hostPort": 1 }])), "/container/portMappings(0) /container/portMappings(2)"),
        (mapped(json!([{ "hostPort": 1 }, { "hostPort": 1, "protocol": "udp" }])), "/container/portMappings(1)"),
        (mapped(json!([{ "servicePort": 1 }, { "servicePort": 1 }])), "/container/portMappings"),
        (mapped(json!([{ "networkNames": ["n", "m"], "port": 1 }])), "/container/portMappings(0)/networkNames"),
        (json!({ "container/volumes": volume("external") }), "/container/volumes(0)/external"),
        (json!({ "container/volumes": volume("secret") }), "/container/volumes(0)/secret"),
        (
            json!({ "container/volumes": [{ "containerPath": "/", "hostPath": "../a" }] }),
            "/container/volumes(0)/containerPath /container/volumes(0)/hostPath /container/volumes(0)/mode",
        ),
        (
            json!({ "cmd": "x", "container": { "type": "MESOS", "volumes": [{ "containerPath": "/etc/a", "hostPath": "/a", "mode": "RO" }] } }),
            "/container/volumes",
        ),
        (checked(json!({ "protocol": "MESOS_TCP", "port": 81 })), "/healthChecks(0)/port"),
        (checked(json!({ "protocol": "MESOS_TCP", "ipProtocol": "IPv6" })), "/healthChecks(0)/ipProtocol"),
        (checked(json!({ "portIndex": 1 })), "/healthChecks(0)/portIndex"),
        (json!({ "container/docker/network": "NONE", "healthChecks": [{ "port": 80 }] }), "/healthChecks(0)/protocol"),
    ] {
        assert_eq!(paths(&read(&document(&members), Mode::Full, None).unwrap_err()), expect, "{members}");
    }
}

#[test]
fn an_external_volume_is_a_path_of_the_node_with_one_writer() {
    let external = json!({ "name": "db", "provider": "dvdi", "size": 10, "options": { "dvdi/driver": "rexray" } });
    let volumes = json!([
        { "containerPath": "vol", "external": external, "mode": "RW" },
        { "containerPath": "/rows", "hostPath": "vol/rows", "mode": "RO" },
    ]);
    let meant = json!([
        { "containerPath": "vol", "hostPath": "/mnt/drover-external/db/data", "mode": "RW" },
        { "containerPath": "/rows", "hostPath": "/mnt/drover-external/db/data/rows", "mode": "RO" },
    ]);
    let without_image = json!({ "cmd": "x", "container": { "type": "MESOS", "volumes": volumes } });
    for members in [json!({ "container/volumes": volumes }), without_image] {
        let app = app(&members);
        assert_eq!(out(&app)["container"]["volumes"], meant);
        assert!(app.is_exclusive() && ports(&app).starts_with("host"), "{members}");
        assert_eq!(paths(&read(&document(&members), Mode::Apply, None).unwrap_err()), "/container/volumes(0)/external");
        let update = |members: Value| read(&members, Mode::Partial, Some(&app));
        assert_eq!(paths(&update(json!({ "id": "/a", "instances": 2 })).unwrap_err()), "/instances");
        assert!(update(json!({ "id": "/a", "cpus": 2 })).unwrap().is_exclusive());
        assert!(!update(json!({ "id": "/a", "container": { "docker": { "image": "b" } } })).unwrap().is_exclusive());
    }
    let outside = json!([{ "containerPath": "/a", "external": { "name": "../a", "provider": "dvdi" }, "mode": "RW" }]);
    let error = read(&document(&json!({ "container/volumes": outside })), Mode::Full, None).unwrap_err();
    assert_eq!(paths(&error), "/container/volumes(0)/external/name");
}

#[test]
fn an_edge_knows_which_mapped_port_has_an_http_check() {
    let mappings =
        json!([{ "containerPort": 80, "protocol": "udp" }, { "containerPort": 80, "hostPort": 31080 }, { "hostPort": 31081 }]);
    for (check, expect) in [
        (json!({ "portIndex": 2 }), Some(2)),
        (json!({ "protocol": "MESOS_HTTP", "port": 80 }), Some(1)),
        (json!({ "protocol": "MESOS_HTTP", "port": 31081 }), Some(2)),
        (json!({ "port": 31080 }), Some(1)),
        (json!({ "port": 80 }), None),
    ] {
        let app = app(&json!({ "networks": bridge(), "container/portMappings": mappings, "healthChecks": [check] }));
        assert_eq!(ServiceDefinition::of(&app).ports.iter().position(|port| port.has_http_check), expect, "{check}");
    }
}
