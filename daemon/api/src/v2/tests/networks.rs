//! The cluster network, and routes.

use super::containers::paths;
use super::{App, Mode, Value, json, out, read};
use crate::chronos::{self, Kind, Version};
use crate::v2::definition::{AppUpdate, read_applied_for};
use drover_core::model::jobs::job::Job;
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterVersion;
use drover_core::state::JobEntry;

fn with(mut document: Value, members: &Value) -> Value {
    document.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
    document
}

fn document(members: &Value) -> Value {
    with(json!({ "id": "/shop/a", "image": "nginx" }), members)
}

fn app(members: &Value, before: Option<&App>) -> App {
    read(&document(members), Mode::Apply, before).unwrap_or_else(|error| panic!("{members}: {error:?}"))
}

/// The mode of the network and the port mappings. The app does not change when a client sends it back.
fn network(app: &App) -> String {
    let shown = out(app);
    let mut without_version = shown.clone();
    without_version["version"].take();
    for mode in [Mode::Full, Mode::Partial, Mode::Apply] {
        assert_eq!(read(&without_version, mode, Some(app)).as_ref(), Ok(app), "{shown}");
    }
    let mappings = shown["container"]["portMappings"].as_array().into_iter().flatten();
    let words: Vec<String> = mappings.map(|to| format!(" {}>{}", to["hostPort"], to["containerPort"])).collect();
    format!("{}{}", shown["networks"][0]["mode"].as_str().unwrap_or("none"), words.concat())
}

#[test]
fn a_new_app_with_an_image_is_on_the_cluster_network_with_the_ports_that_it_declares_or_uses() {
    let discovery = json!({ "discovery": { "ports": [{ "number": 80, "name": "web", "protocol": "tcp" }] } });
    for (members, expect) in [
        (json!({}), "container"),
        (json!({ "healthChecks": [{ "port": 8000 }], "routes": [{ "host": "a.org", "port": 8000 }] }), "container"),
        (json!({ "cmd": "serve $PORT $PORTAL", "env": { "PORT": "80" } }), "container"),
        (json!({ "cmd": "serve ${PORT0}" }), "container 0>0"),
        (json!({ "args": ["sh", "-c", "serve :$PORT"] }), "container 0>0"),
        (json!({ "healthChecks": [{ "path": "/" }] }), "container 0>0"),
        (json!({ "healthChecks": [{ "protocol": "COMMAND", "command": { "value": "ask $PORT0" } }] }), "container 0>0"),
        (json!({ "labels": { "HAPROXY_0_VHOST": "a.org" } }), "container 0>0"),
        (json!({ "cmd": "serve $PORT0", "portDefinitions": [] }), "container"),
        (json!({ "portDefinitions": [{ "port": 80 }], "requirePorts": true }), "container 80>0"),
        (json!({ "container": { "portMappings": [{ "containerPort": 80 }, { "hostPort": 0 }] } }), "container null>80 0>0"),
        (json!({ "ipAddress": discovery }), "container null>80"),
        (json!({ "healthChecks": [{ "protocol": "MESOS_TCP", "ipProtocol": "IPv6" }] }), "host"),
        (json!({ "network": "host" }), "host"),
        (json!({ "network": "bridge" }), "container/bridge 0>0"),
        (json!({ "network": "none" }), "none"),
        (json!({ "image": null, "cmd": "x" }), "host"),
        (json!({ "image": null, "cmd": "x", "network": "cluster", "reachableFrom": ["/"] }), "container"),
        (json!({ "image": null, "container": { "docker": { "image": "nginx" } } }), "host"),
    ] {
        let first = app(&members, None);
        assert_eq!(network(&first), expect, "{members}");
        assert_eq!(app(&members, Some(&first)), first, "applied again: {members}");
    }
}

#[test]
fn an_app_that_a_cluster_without_the_network_has_created_stays_in_the_network_of_its_node() {
    let (mut updates, _) = read_applied_for(&[document(&json!({}))], &|_| None, ClusterVersion(11));
    let AppUpdate::Definition(old) = updates.remove(0) else { panic!("not a definition") };
    assert_eq!((network(&old).as_str(), old.ports.len()), ("host", 1));
    assert_eq!(app(&json!({}), Some(&old)), *old);
    assert_eq!(network(&app(&json!({ "image": "nginx:2" }), Some(&old))), "host");
    assert_eq!(network(&app(&json!({ "network": "cluster" }), Some(&old))), "container");
}

#[test]
fn another_spelling_of_its_image_does_not_move_an_app() {
    let before = app(&json!({}), None);
    assert_eq!(app(&json!({ "image": null, "container": { "docker": { "image": "nginx" } } }), Some(&before)), before);
}

#[test]
fn a_change_of_routes_or_of_who_reaches_an_app_keeps_its_instances() {
    let before = app(&json!({}), None);
    let after = app(&json!({ "reachableFrom": ["../b", "/a"], "routes": [{ "host": "A.org", "port": 80 }] }), Some(&before));
    assert!(after.can_keep_instances(&before) && !app(&json!({ "network": "host" }), None).can_keep_instances(&before));
    let scaled = read(&json!({ "id": "/shop/a", "instances": 2 }), Mode::Partial, Some(&after)).unwrap();
    let route = json!({ "host": "a.org", "path": "/", "port": 80, "https": true, "redirect": true });
    assert_eq!((&out(&scaled)["routes"], &out(&scaled)["reachableFrom"]), (&json!([route]), &json!(["/a", "/b"])));
}

#[test]
fn routes_lead_to_apps_in_each_network() {
    for members in [
        json!({ "network": "host", "routes": [{ "host": "a.org" }, { "host": "b.org", "port": 80 }] }),
        json!({ "network": "host", "routes": [{ "host": "a.org", "port": "default" }, { "host": "b.org", "portIndex": 0 }] }),
        json!({
            "network": "bridge", "container": { "portMappings": [{ "containerPort": 80 }] },
            "routes": [{ "host": "a.org", "port": 80 }, { "host": "a.org", "path": "/b", "https": false }],
        }),
    ] {
        let app = app(&members, None);
        network(&app);
        assert_eq!(drover_core::decide::services::ServiceDefinition::of(&app).routes.len(), 2, "{members}");
    }
}

#[test]
fn options_of_routes_are_returned_as_written_or_rejected() {
    let route = |options: &Value| {
        let plain = json!({ "host": "a.org", "path": "/", "port": 80, "https": true, "redirect": true });
        json!({ "routes": [with(plain, options)] })
    };
    let bcrypt = |name: &str, cost: &str| format!("{name}:$2y${cost}${}", "a".repeat(53));
    let all = route(&json!({
        "basicAuth": { "realm": "Ann's", "users": [bcrypt("ann", "05"), format!("bob:$6$salt${}", "a".repeat(86))] },
        "redirects": [{ "from": "/*", "to": "https://b.org/*", "permanent": true }], "stripPrefix": "/a", "compress": true,
        "requestHeaders": { "X-User": "" }, "responseHeaders": { "X-Policy": "'self' 100%" },
    }));
    assert_eq!(crate::secret::reveal(true, || out(&app(&all, None)))["routes"], all["routes"]);
    let users = |users: &[&str]| json!({ "basicAuth": { "users": users } });
    let redirect = |from: &str, to: &str| json!({ "redirects": [{ "from": from, "to": to }] });
    for (options, path) in [
        (json!({ "basicAuth": {} }), "basicAuth/users"),
        (json!({ "basicAuth": "" }), "basicAuth"),
        (users(&["ann:$apr1$salt$aaaaaaaaaaaaaaaaaaaaaa"]), "basicAuth/users(0)"),
        (users(&["ann:open"]), "basicAuth/users(0)"),
        (users(&[&bcrypt("ann", "10")]), "basicAuth/users(0)"),
        (users(&[&bcrypt("a\nb", "05")]), "basicAuth/users(0)"),
        (users(&[&bcrypt("ann", "05"), &bcrypt("ann", "04")]), "basicAuth/users(1)"),
        (json!({ "basicAuth": { "users": [bcrypt("ann", "05")], "realm": "a\n" } }), "basicAuth/realm"),
        (redirect("/a }", "/"), "redirects(0)/from"),
        (redirect("/a", "/\n"), "redirects(0)/to"),
        (redirect("/a", "/*"), "redirects(0)/to"),
        (redirect("/*", "//*"), "redirects(0)/to"),
        (redirect("/*", "https://b.org*"), "redirects(0)/to"),
        (json!({ "stripPrefix": "/a b" }), "stripPrefix"),
        (json!({ "requestHeaders": { "A": "a\r\nB: b" } }), "requestHeaders/A"),
        (json!({ "requestHeaders": { "A@": "a" } }), "requestHeaders/A@"),
        (json!({ "requestHeaders": { "Content-Length": "0" } }), "requestHeaders/Content-Length"),
        (json!({ "responseHeaders": { "A": "a".repeat(4096) } }), "responseHeaders"),
    ] {
        let errors = read(&document(&route(&options)), Mode::Apply, None).unwrap_err();
        assert_eq!(paths(&errors), format!("/routes(0)/{path}"), "{options}");
    }
}

#[test]
fn errors_of_networks_and_routes_have_their_paths() {
    let routes = json!([{ "host": "a.*.org", "path": "b", "port": 0 }, { "port": 80, "tls": true }, { "host": "a.org" }]);
    for (members, expect) in [
        (json!({ "network": "shop" }), "/network"),
        (json!({ "network": "host", "networks": [{ "mode": "container" }] }), "/network"),
        (json!({ "network": "bridge", "image": null, "cmd": "x" }), "/network"),
        (json!({ "network": "host", "aliases": ["db"] }), "/aliases"),
        (json!({ "network": "cluster", "aliases": ["../db"] }), "/aliases(0)"),
        (json!({ "network": "host", "stableAddress": true }), "/stableAddress"),
        (json!({ "network": "host", "reachableFrom": ["/a"] }), "/reachableFrom"),
        (json!({ "reachableFrom": ["a b", 1] }), "/reachableFrom(0) /reachableFrom(1)"),
        (
            json!({ "network": "cluster", "image": null, "cmd": "x", "unit": { "PrivateNetwork": "yes" } }),
            "/unit/PrivateNetwork",
        ),
        (json!({ "network": "none", "routes": [{ "host": "a.org", "port": 80 }] }), "/routes(0)/port"),
        (json!({ "network": "host", "routes": [{ "host": "a.org", "portIndex": 1 }] }), "/routes(0)/portIndex"),
        (
            json!({ "routes": routes }),
            "/routes(0)/host /routes(0)/path /routes(0)/port /routes(1)/host /routes(1)/tls /routes(2)/port",
        ),
    ] {
        assert_eq!(paths(&read(&document(&members), Mode::Apply, None).unwrap_err()), expect, "{members}");
    }
}

#[test]
fn a_job_keeps_its_network_when_it_is_applied_again_or_a_client_of_chronos_sends_it_back() {
    let job = |members: &Value, before: Option<&Job>, has_network: bool| {
        let document = with(json!({ "name": "a", "group": "/shop", "schedule": "@daily", "cmd": "x" }), members);
        chronos::read_applied_for(&[document], &|_| before, ClusterVersion(if has_network { 12 } else { 11 }), Timestamp(0))
            .0
            .remove(0)
            .job
    };
    for (members, has_network, is_on_network) in [
        (json!({ "image": "alpine" }), false, false),
        (json!({ "image": "alpine", "reachableFrom": ["/a"] }), true, true),
        (json!({ "network": "cluster", "reachableFrom": ["/a"] }), true, true),
        (json!({}), true, false),
    ] {
        let entry = JobEntry { job: job(&members, None, has_network), record: Default::default() };
        assert_eq!(entry.job.options.network.is_some(), is_on_network, "{members}");
        let shown = serde_json::to_value(chronos::job(&entry, Version::Three)).unwrap();
        let read = chronos::read_job(&shown, Kind::Scheduled, Timestamp(0));
        let sent_back = chronos::keep_own_members(read, &shown, Kind::Scheduled, &entry, Timestamp(0)).unwrap();
        for again in [job(&members, Some(&entry.job), true), sent_back] {
            assert_eq!(again.options, entry.job.options, "{members}");
        }
    }
}
