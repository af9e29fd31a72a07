//! Tests of the conversions.

use super::*;
use crate::json;
use drover_core::leader::frameworks::LaunchError;
use drover_core::leader::offers::Offer;
use drover_core::model::cluster::agent::Agent;
use drover_core::model::frameworks::framework::{Framework, StatusUpdate, StatusUpdates, TaskInfo};
use drover_core::model::frameworks::reservation::{ReservationAction, pool_of};
use drover_core::model::ids::{AgentId, OfferId, TaskId};
use drover_core::model::tasks::health::{AddressKind, Endpoint, HealthCheck, HttpRequest, PortRef, Probe};
use drover_core::model::tasks::resources::Scalars;
use drover_core::model::tasks::task::{Program, Reason, Task, TaskState};
use drover_core::model::time::Timestamp;
use serde_json::{Value, json};
use std::time::Duration;

mod containers;

const NOW: Timestamp = Timestamp(1_704_103_200_005);

fn framework(capabilities: impl IntoIterator<Item = Capability>) -> Framework {
    let info = wire::FrameworkInfo { name: "demo".into(), ..wire::FrameworkInfo::default() };
    let info = FrameworkInfo { capabilities: capabilities.into_iter().collect(), ..framework_info(&info).unwrap() };
    Framework { id: FrameworkId::new("demo-1"), info, registered_at: NOW, subscribed_at: NOW, disconnected: None }
}

fn offered(capabilities: impl IntoIterator<Item = Capability>) -> wire::Offer {
    let amounts = |cpus: u32, mem: u32| json!({ "cpus_milli": cpus, "mem_bytes": mem, "disk_bytes": 0, "gpus": 0 });
    let agent: Agent = serde_json::from_value(json!({
        "info": {
            "id": "a1", "host": "n1", "address": "10.0.0.7", "boot_id": "b", "systemd": 252, "version": "1", "enforces": [],
            "attributes": { "region": "eu", "zone": "b" },
            "resources": {
                "scalars": { "*": amounts(1500, (101 << 20) - 1), "db": amounts(500, 0) },
                "ports": { "*": [[31000, 31001]] },
            },
        },
        "reachability": "up", "generation": 1, "admitted_at": 0,
    }))
    .unwrap();
    let offer_of_db = Offer {
        id: OfferId::new("O1"),
        framework: FrameworkId::new("demo-1"),
        role: Role::new("db"),
        agent: AgentId::new("a1"),
        resources: agent.info.resources.clone().into(),
        made_at: Duration::ZERO,
    };
    offer::of_agent(&offer_of_db, &agent, &framework(capabilities))
}

#[test]
fn custom_resources_are_read_as_they_are_written() {
    let given = json!([
        { "name": "disks", "type": "SET", "set": { "item": ["b", "c"] }, "role": "*" },
        { "name": "licences", "type": "SCALAR", "scalar": { "value": 2.5 }, "role": "*" },
        { "name": "vlans", "type": "RANGES", "ranges": { "range": [{ "begin": 3, "end": 9 }] }, "role": "*" },
    ]);
    let read = |list: Value| named_resources(&serde_json::from_value::<Vec<wire::Resource>>(list).unwrap());
    let pools =
        drover_core::model::cluster::agent::unreserved(read(given.clone()).unwrap().remove(0).scalars, Default::default());
    let info = json!({ "id": "a", "host": "n", "boot_id": "b", "systemd": 252, "version": "1", "enforces": [], "attributes": {}, "resources": pools });
    let agent =
        serde_json::from_value(json!({ "info": info, "reachability": "up", "generation": 1, "admitted_at": 0 })).unwrap();
    assert_eq!(serde_json::to_value(resources(&pools, &agent, false, None)).unwrap(), given);

    let number = |name: &str| json!({ "name": name, "type": "SCALAR", "scalar": { "value": 1 } });
    for (list, error) in [
        (json!([given[0], number("disks")]), "resources.disks must have the same type each time"),
        (json!([number("a b")]), "resources.a b has a name that must have 1 to 64"),
        ((0..40).map(|n| number(&format!("n{n}"))).collect(), "resources.n32 is one too many"),
        ((0..65).map(|_| number("n")).collect(), "resources must have at most 64 entries"),
    ] {
        assert!(read(list).unwrap_err().starts_with(error), "{error}");
    }
}

#[test]
fn offers_have_the_format_that_the_framework_supports() {
    let offer = serde_json::to_value(offered([])).unwrap();
    let ranges = json!({ "range": [{ "begin": 31000, "end": 31001 }] });
    let text = |name: &str, value: &str| json!({ "name": name, "type": "TEXT", "text": { "value": value } });
    let expected = json!({
        "id": { "value": "O1" }, "framework_id": { "value": "demo-1" }, "agent_id": { "value": "a1" }, "hostname": "n1",
        "url": { "scheme": "http", "address": { "hostname": "n1", "ip": "10.0.0.7", "port": 5051 }, "path": "/slave(1)" },
        "domain": { "fault_domain": { "region": { "name": "eu" }, "zone": { "name": "b" } } },
        "attributes": [text("region", "eu"), text("zone", "b")],
        "resources": [
            { "name": "cpus", "type": "SCALAR", "scalar": { "value": 1.5 }, "role": "*" },
            { "name": "mem", "type": "SCALAR", "scalar": { "value": 100.0 }, "role": "*" },
            { "name": "cpus", "type": "SCALAR", "scalar": { "value": 0.5 }, "role": "db" },
            { "name": "ports", "type": "RANGES", "ranges": ranges, "role": "*" },
        ],
    });
    assert_eq!(offer, expected);

    let offer = serde_json::to_value(offered([Capability::MultiRole, Capability::ReservationRefinement])).unwrap();
    let allocation = json!({ "role": "db" });
    let reservations = json!([{ "type": "STATIC", "role": "db" }]);
    let cpus =
        |value: f64| json!({ "name": "cpus", "type": "SCALAR", "scalar": { "value": value }, "allocation_info": allocation });
    let mut reserved = cpus(0.5);
    reserved["reservations"] = reservations;
    assert_eq!((&offer["resources"][0], &offer["resources"][2]), (&cpus(1.5), &reserved));
    assert_eq!(offer["allocation_info"], allocation);
}

/// Reads a small task with some fields replaced.
fn task(fields: Value) -> Result<TaskInfo, String> {
    let mut document = json!({
        "name": "t", "task_id": { "value": "t1" }, "agent_id": { "value": "a1" }, "command": { "value": "true" },
        "resources": [{ "name": "cpus", "type": "SCALAR", "scalar": { "value": 0.1 } }],
    });
    for (name, value) in fields.as_object().unwrap() {
        document[name] = value.clone();
    }
    task_info(&json::read(document.to_string().as_bytes()).unwrap())
}

#[test]
fn offered_resources_can_be_used_in_both_formats() {
    for capabilities in [vec![], vec![Capability::MultiRole, Capability::ReservationRefinement]] {
        let task = task(json!({ "resources": offered(capabilities).resources })).unwrap();
        assert_eq!(task.resources, Scalars { cpus_milli: 2000, mem_bytes: 100 << 20, ..Scalars::default() });
        assert_eq!(task.ports, [31000, 31001]);
    }
}

/// An agent with a static reservation for `eng`, a dynamic one of a part of it, and a volume in an unreserved dynamic one.
fn reserving_agent() -> Agent {
    let amounts = |cpus: u32, disk: u32| json!({ "cpus_milli": cpus, "mem_bytes": 0, "disk_bytes": disk, "gpus": 0 });
    let volume = json!({ "disk_bytes": (3 << 20) / 2, "principal": "ann", "container_path": "data", "created_at": 5 });
    let labels = json!([["id", "7"], ["empty", null]]);
    serde_json::from_value(json!({
        "info": {
            "id": "a1", "host": "n1", "boot_id": "b", "systemd": 252, "version": "1", "enforces": [], "attributes": {},
            "resources": { "scalars": { "*": amounts(1000, 4 << 20), "eng": amounts(500, 0) }, "ports": {} },
            "supports_volumes": true,
        },
        "reachability": "up", "generation": 1, "admitted_at": 0,
        "reservations": {
            "1": { "role": "eng/web", "source": "eng", "scalars": amounts(200, 0) },
            "2": {
                "role": "eng", "source": "*", "principal": "ann", "labels": labels, "scalars": amounts(100, 3 << 20),
                "volumes": { "db": volume },
            },
        },
    }))
    .unwrap()
}

#[test]
fn reservations_and_volumes_are_shown_and_understood_in_both_formats() {
    let agent = reserving_agent();
    let show = |is_new_format| -> Vec<Value> {
        let resources = resources(&agent.pools(), &agent, is_new_format, None);
        let named = named_resources(&resources).unwrap();
        // What is shown can be named.
        let pools: Vec<String> = named.iter().map(|part| pool_of(&agent, &part.reservations).unwrap().to_string()).collect();
        let all = ["*", "eng", "eng 2", "eng 2", "eng/web 1"];
        assert_eq!(pools, if is_new_format { &all[..] } else { &all[..4] }, "the older format has no refined reservations");
        let volume = named.iter().find_map(|part| Some((part.volume.as_ref()?, part.scalars.disk_bytes))).unwrap();
        assert_eq!((volume.0.id.as_str(), volume.0.container_path.as_str(), volume.1), ("db", "data", (3 << 20) / 2));
        resources.iter().map(|resource| serde_json::to_value(resource).unwrap()).collect()
    };
    let labels = json!({ "labels": [{ "key": "id", "value": "7" }, { "key": "empty" }] });
    let disk = json!({
        "persistence": { "id": "db", "principal": "ann" }, "volume": { "mode": "RW", "container_path": "data" },
    });
    let scalar = |name: &str, value: f64| json!({ "name": name, "type": "SCALAR", "scalar": { "value": value } });
    let with = |mut resource: Value, fields: Value| {
        fields.as_object().unwrap().iter().for_each(|(name, value)| resource[name] = value.clone());
        resource
    };
    let old = json!({ "role": "eng", "reservation": { "principal": "ann", "labels": labels } });
    assert_eq!(
        show(false),
        [
            with(scalar("cpus", 0.9), json!({ "role": "*" })),
            with(scalar("disk", 1.0), json!({ "role": "*" })),
            with(scalar("cpus", 0.3), json!({ "role": "eng" })),
            with(scalar("cpus", 0.1), old.clone()),
            with(scalar("disk", 1.0), old.clone()),
            with(with(scalar("disk", 1.5), old), json!({ "disk": disk })),
        ]
    );
    let new = show(true);
    let dynamic = json!([{ "type": "DYNAMIC", "role": "eng", "principal": "ann", "labels": labels }]);
    assert_eq!(new[5], with(scalar("disk", 1.5), json!({ "reservations": dynamic, "disk": disk })));
    let refined = json!([{ "type": "STATIC", "role": "eng" }, { "type": "DYNAMIC", "role": "eng/web" }]);
    assert_eq!(new[6], with(scalar("cpus", 0.2), json!({ "reservations": refined })));
}

#[test]
fn operations_are_read() {
    let read = |document: Value| operation(&json::read(document.to_string().as_bytes()).unwrap());
    let cpus = json!({
        "name": "cpus", "type": "SCALAR", "scalar": { "value": 1 }, "role": "eng", "reservation": { "principal": "ann" },
    });
    let request = read(json!({ "type": "RESERVE", "id": { "value": "r" }, "reserve": { "resources": [cpus, cpus] } })).unwrap();
    assert_eq!((request.id.as_deref(), request.action), (Some("r"), ReservationAction::Reserve));
    assert_eq!((request.resources.len(), request.resources[0].scalars.cpus_milli), (1, 2000));
    for (document, error) in [
        (json!({ "type": "RESERVE" }), "the operation needs the field"),
        (json!({ "type": "RESERVE", "reserve": { "source": [cpus], "resources": [cpus] } }), "reserve.source must not be set"),
        (json!({ "type": "UNRESERVE", "unreserve": {} }), "resources must not be empty"),
        (json!({ "type": "CREATE", "id": { "value": "a/b" }, "create": { "volumes": [cpus] } }), "id must not contain"),
        (json!({ "type": "GROW_VOLUME" }), "operations of the type GROW_VOLUME are not supported"),
        (json!({ "type": "CREATE_DISK" }), "operations of the type CREATE_DISK are not supported"),
    ] {
        assert!(read(document).unwrap_err().starts_with(error), "{error}");
    }
    let labelled = |number: usize| {
        let mut cpus = cpus.clone();
        cpus["reservation"]["principal"] = json!(number.to_string());
        cpus
    };
    let many: Vec<Value> = (0..300).map(labelled).collect();
    let error = read(json!({ "type": "UNRESERVE", "unreserve": { "resources": many } })).unwrap_err();
    assert_eq!(error, "resources must not have more reservations and volumes than an agent");
}

#[test]
fn results_of_operations_need_no_acknowledgement() {
    let agent = AgentId::new("a1");
    for (result, state) in [
        (Ok(()), wire::OperationState::OperationFinished),
        (Err(LaunchError::Invalid("why".into())), wire::OperationState::OperationError),
        (Err(LaunchError::InvalidOffers), wire::OperationState::OperationError),
        (Err(LaunchError::Rejected("why".into())), wire::OperationState::OperationDropped),
    ] {
        let status = operation_status("r", Some(&agent), &result);
        assert_eq!((status.state(), status.message.is_some()), (state, result.is_err()));
        let status = serde_json::to_value(status).unwrap();
        assert_eq!((&status["operation_id"]["value"], status.get("uuid")), (&json!("r"), None));
    }
}

#[test]
fn tasks_are_read() {
    let small = task(json!({})).unwrap();
    assert_eq!(small.resources, Scalars { cpus_milli: 100, mem_bytes: 32 << 20, ..Scalars::default() });
    assert_eq!((&small.program, &small.user), (&Program::Shell("true".into()), &None));
    assert_eq!((small.kill_grace, small.run_time_max), (Millis(3000), None));
    assert!(small.checks.is_empty() && small.env.is_empty());

    let scalar = |name: &str, value: f64| json!({ "name": name, "type": "SCALAR", "scalar": { "value": value } });
    let task = task(json!({
        "command": {
            "value": "/bin/server", "shell": false, "arguments": ["server", "-v"], "user": "www",
            "environment": { "variables": [{ "name": "A", "value": "1" }, { "name": "B", "value": "2", "type": "VALUE" }] },
        },
        "resources": [scalar("cpus", 0.30000000000000004), scalar("mem", 0.5), scalar("disk", 1.0), scalar("gpus", 2.0)],
        "kill_policy": { "grace_period": { "nanoseconds": 1_500_000_000 } },
        "max_completion_time": { "nanoseconds": 60_000_000_000_u64 },
        "health_check": { "http": { "port": 8080, "path": "/up" }, "timeout_seconds": 0, "delay_seconds": 0.5 },
        "labels": { "labels": [{ "key": "a" }] },
    }))
    .unwrap();
    assert_eq!(task.program, Program::Argv(vec!["/bin/server".into(), "-v".into()]));
    assert_eq!((task.user.as_deref(), task.env.get("A"), task.env.get("B")), (Some("www"), Some("1"), Some("2")));
    assert_eq!(
        task.resources,
        Scalars { cpus_milli: 300, mem_bytes: 1 << 19, disk_bytes: 1 << 20, gpus: 2, ..Scalars::default() }
    );
    assert_eq!((task.kill_grace, task.run_time_max), (Millis(1500), Some(Millis(60_000))));
    let endpoint = Endpoint { port: PortRef::Number(8080), address: AddressKind::Loopback };
    let request = HttpRequest { is_tls: false, path: Some("/up".into()), endpoint };
    let check = HealthCheck {
        probe: Probe::Http { request, ignores_1xx: false },
        grace: Millis(10_000),
        interval: Millis(10_000),
        timeout: Millis(86_400_000),
        max_failures: 3,
        delay: Millis(500),
    };
    assert_eq!(task.checks.health, [check]);
}

#[test]
fn limits_are_read_and_must_suit_the_resources() {
    let read = |limits: Value| {
        task(json!({ "limits": limits })).map(|task| (task.options.limits.cpus_milli, task.options.limits.mem_bytes))
    };
    assert_eq!(read(json!({ "cpus": { "value": "Infinity" }, "mem": { "value": 64 } })), Ok((Some(u64::MAX), Some(64 << 20))));
    assert_eq!(read(json!({ "cpus": { "value": 0.1 } })), Ok((Some(100), None)));
    for (limits, expect) in [
        (json!({ "mem": { "value": 16 } }), "limits.mem must not be below the reservation, which is 32"),
        (json!({ "cpus": { "value": "NaN" } }), "limits.cpus must be from 0 to 1000000, or Infinity"),
        (json!({ "cpus": { "value": "-Infinity" } }), "limits.cpus must be from 0 to 1000000, or Infinity"),
    ] {
        assert_eq!(read(limits), Err(expect.to_owned()));
    }
    let container = json!({ "type": "MESOS", "linux_info": { "share_cgroups": false } });
    assert_eq!(task(json!({ "container": container })).err(), None);
}

#[test]
fn no_health_check_occupies_its_agent_for_more_than_a_day() {
    let check = json!({ "type": "TCP", "tcp": { "port": 1 }, "timeout_seconds": 1e9 });
    assert_eq!(task(json!({ "health_check": check })).unwrap().checks.health[0].timeout, Millis(86_400_000));
}

#[test]
fn no_task_has_so_many_arguments_or_variables_that_it_holds_up_its_node() {
    let with = |count: usize| {
        let variables: Vec<Value> = (0..count).map(|number| json!({ "name": format!("V{number}"), "value": "" })).collect();
        let environment = json!({ "variables": variables });
        task(
            json!({ "command": { "shell": false, "value": "/bin/true", "arguments": vec!["a"; count], "environment": environment } }),
        )
    };
    assert_eq!(with(4096).err(), None);
    let error = with(4097).unwrap_err();
    for field in ["arguments", "environment"] {
        assert!(error.contains(&format!("command.{field} must have at most 4096 items, and has 4097")), "{error}");
    }
}

#[test]
fn all_that_a_task_cannot_have_is_named() {
    let resource = |fields: Value| {
        let mut resource = json!({ "name": "cpus", "type": "SCALAR", "scalar": { "value": 1 } });
        fields.as_object().unwrap().iter().for_each(|(name, value)| resource[name] = value.clone());
        json!({ "resources": [resource] })
    };
    let volume = |path: &str, mode: &str| {
        let disk = json!({ "persistence": { "id": "db" }, "volume": { "container_path": path, "mode": mode } });
        resource(json!({ "name": "disk", "disk": disk }))
    };
    let ports = |begin: u64, end: u64| {
        resource(json!({ "name": "ports", "type": "RANGES", "ranges": { "range": [{ "begin": begin, "end": end }] } }))
    };
    let command = |fields: Value| json!({ "command": fields });
    let check = |fields: Value| json!({ "health_check": fields });
    for (fields, error) in [
        (
            json!({ "task_id": { "value": "a/b" }, "container": { "type": "DOCKER" }, "limits": { "disk": { "value": 2 } } }),
            "task_id must not contain '/'; limits must only have cpus and mem; container must have the type DOCKER and 'docker'",
        ),
        (json!({ "executor": executor(json!({})) }), "command must not be set with 'executor'"),
        (
            json!({ "command": null, "executor": executor(json!({ "type": "DEFAULT", "command": null, "container": {} })) }),
            "executor.type must be CUSTOM; executor.container must have the type DOCKER and 'docker', or the type MESOS and no 'docker'; executor.command is missing",
        ),
        (
            json!({ "command": null, "executor": executor(json!({ "executor_id": { "value": "a/b" } })) }),
            "executor.executor_id must not contain '/'",
        ),
        (
            json!({ "command": null, "executor": executor(json!({ "data": "AAAA".repeat(100_000) })) }),
            "executor must have at most 262144 bytes",
        ),
        (
            json!({ "command": null, "data": "AAAA".repeat(100_000), "executor": executor(json!({})) }),
            "the task must have at most 262144 bytes",
        ),
        (json!({ "agent_id": { "value": "a".repeat(256) } }), "agent_id is not that of an agent"),
        (json!({ "command": null }), "command is missing"),
        (json!({ "check": { "type": "TCP" } }), "check is not supported"),
        (json!({ "kill_policy": { "grace_period": { "nanoseconds": -1 } } }), "kill_policy.grace_period must not be negative"),
        (json!({ "resources": [] }), "resources must not be empty"),
        (resource(json!({ "scalar": { "value": -1 } })), "resources.cpus must be from 0 to 1073741824"),
        (resource(json!({ "scalar": { "value": "nan" } })), "resources.cpus must be from 0 to 1073741824"),
        (resource(json!({ "name": "gpus", "scalar": { "value": 0.5 } })), "resources.gpus must be a whole number"),
        (resource(json!({ "name": "bugs", "type": "SET" })), "resources.bugs must be a scalar, ranges or a set"),
        (resource(json!({ "disk": {} })), "resources.cpus.disk must have 'persistence' and 'volume'"),
        (resource(json!({ "shared": {} })), "resources.cpus.shared is not supported"),
        (resource(json!({ "reservations": [{ "type": "DYNAMIC" }] })), "resources.cpus.role must not be empty"),
        (resource(json!({ "reservations": [{ "role": "eng" }] })), "resources.cpus.reservations need the type"),
        (volume("..", "RW"), "resources.disk.disk.volume.container_path must be a name"),
        (volume("data", "RO"), "resources.disk.disk.volume.mode must be RW"),
        (ports(0, 5), "resources.ports must be ranges from 1 to 65535"),
        (ports(1, 65_536), "resources.ports must be ranges from 1 to 65535"),
        (command(json!({ "value": " " })), "command.value must not be empty"),
        (
            command(json!({ "value": "a", "uris": [{ "value": "http://x" }] })),
            "command.uris.0.value does not end with the name of a file",
        ),
        (
            command(json!({ "value": "a", "user": "a b" })),
            "command.user must be an account's name or number: letters, digits, '_', '.' and '-', at most 31; \"a b\" is not",
        ),
        (
            command(json!({ "value": "a", "environment": { "variables": [{ "name": "A", "type": "SECRET" }] } })),
            "command.environment.A is a secret, which is not supported",
        ),
        (check(json!({ "type": "TCP" })), "health_check must have a type and the field for this type"),
        (check(json!({ "tcp": { "port": 0 }, "type": "TCP" })), "health_check must have a port from 1 to 65535"),
        (check(json!({ "http": { "port": 1, "path": "/ HTTP/1.1" } })), "health_check must have a path"),
        (
            check(json!({ "command": { "value": "a" }, "interval_seconds": -1 })),
            "health_check.interval_seconds must not be negative",
        ),
    ] {
        let found = task(fields).unwrap_err();
        assert!(found.starts_with(error) && found.matches("; ").count() == error.matches("; ").count(), "{found}");
    }
}

/// A small executor with some fields replaced.
fn executor(fields: Value) -> Value {
    let mut executor = json!({ "executor_id": { "value": "e1" }, "command": { "value": "./run", "user": "www" } });
    fields.as_object().unwrap().iter().for_each(|(name, value)| executor[name] = value.clone());
    executor
}

#[test]
fn the_uris_of_a_task_and_of_an_executor_become_downloads() {
    use drover_core::model::tasks::download::Download;
    let uri = json!({ "value": " http://a/b", "executable": true, "extract": false, "cache": true, "output_file": "c" });
    let command = json!({ "value": "./c", "uris": [uri, { "value": "/d" }] });
    let first = Download { path: Some("c".into()), is_executable: true, is_cached: true, ..Download::new("http://a/b") };
    let expected = [Download { is_extracted: false, ..first }, Download::new("/d")];
    assert_eq!(task(json!({ "command": command })).unwrap().options.downloads, expected);
    let in_executor = task(json!({ "command": null, "executor": executor(json!({ "command": command })) })).unwrap();
    assert_eq!(in_executor.executor.unwrap().process.options.downloads, expected);
    let decoded: wire::Uri = prost::Message::decode(&b"\x0a\x0b http://a/b\x10\x01\x18\x00\x20\x01\x2a\x01c"[..]).unwrap();
    assert_eq!(decoded, json::read::<wire::Uri>(uri.to_string().as_bytes()).unwrap());
}

#[test]
fn a_task_has_the_executor_that_its_framework_has_chosen() {
    let cpus = |value: f64| json!([{ "name": "cpus", "type": "SCALAR", "scalar": { "value": value } }]);
    let grace = json!({ "nanoseconds": 1_500_000_000 });
    let with = |fields: Value| task(json!({ "command": null, "data": "AQI=", "executor": executor(fields) })).unwrap();
    let small = with(json!({}));
    assert_eq!(small.resources, Scalars { cpus_milli: 100, ..Scalars::default() }, "its memory is that of the executor");
    let small = small.executor.unwrap();
    let process = &small.process;
    assert_eq!((process.task.as_str(), process.agent.as_str(), process.user.as_deref()), ("e1", "a1", Some("www")));
    assert_eq!((&process.program, process.kill_grace), (&Program::Shell("./run".into()), Millis(5000)));
    assert_eq!(process.resources, Scalars { mem_bytes: 32 << 20, ..Scalars::default() });

    let large = with(json!({ "resources": cpus(0.5), "shutdown_grace_period": grace })).executor.unwrap();
    assert_eq!((large.process.resources.cpus_milli, large.process.kill_grace), (500, Millis(1500)));
    assert_eq!(large.task_info, small.task_info);
    assert_ne!(large.info, small.info);
    // What the leader adds does not distinguish executors.
    let mut allocated = cpus(0.5);
    allocated[0]["allocation_info"] = json!({ "role": "eng" });
    let framework = json!({ "value": "demo-1" });
    let same = with(json!({ "resources": allocated, "shutdown_grace_period": grace, "framework_id": framework }));
    assert_eq!(same.executor.unwrap().info, large.info);
}

#[test]
fn frameworks_are_read() {
    let read = |fields: Value| {
        let mut document = json!({ "user": "ann", "name": "demo" });
        fields.as_object().unwrap().iter().for_each(|(name, value)| document[name] = value.clone());
        framework_info(&json::read(document.to_string().as_bytes()).unwrap())
    };
    let small = read(json!({})).unwrap();
    assert_eq!((small.name.as_str(), small.user.as_str(), small.failover_timeout), ("demo", "ann", Millis(0)));
    assert_eq!(small.roles, BTreeSet::from([Role::any()]));

    let multi_role = json!([{ "type": "MULTI_ROLE" }, { "type": "NEW" }]);
    let large = read(json!({
        "roles": ["eng/web", "db"], "capabilities": multi_role, "failover_timeout": 1.5, "id": { "value": "demo-1" },
        "labels": { "labels": [{ "key": "a", "value": "1" }, { "key": "b" }] },
    }));
    let large = large.unwrap();
    assert_eq!(large.roles, BTreeSet::from([Role::new("db"), Role::new("eng/web")]));
    assert_eq!((large.failover_timeout, large.capabilities), (Millis(1500), BTreeSet::from([Capability::MultiRole])));
    assert_eq!(large.labels, [("a".to_owned(), Some("1".to_owned())), ("b".to_owned(), None)]);

    let many_roles: Vec<String> = (0..101).map(|number| format!("r{number}")).collect();
    for (fields, error) in [
        (json!({ "roles": ["db"] }), "roles must not be set without the capability MULTI_ROLE"),
        (json!({ "role": "db", "capabilities": multi_role }), "role must not be set with the capability MULTI_ROLE"),
        (json!({ "roles": ["a", "a"], "capabilities": multi_role }), "roles must not contain a role twice"),
        (json!({ "role": "a//b" }), "roles must be valid; \"a//b\" is not"),
        (
            json!({ "role": "-a", "failover_timeout": -1 }),
            "roles must be valid; \"-a\" is not; failover_timeout must not be negative",
        ),
        (json!({ "id": { "value": "apps" } }), "id must not be that of a framework of drover"),
        (json!({ "id": { "value": "a/b" } }), "id must not contain '/'"),
        (json!({ "hostname": "x".repeat(64 << 10) }), "framework_info must have at most 65536 bytes"),
        (json!({ "roles": many_roles, "capabilities": multi_role }), "roles must not be more than 100"),
    ] {
        assert!(read(fields).unwrap_err().starts_with(error), "{error}");
    }
}

#[test]
fn states_depend_on_the_capabilities() {
    let (aware, killing) = ([Capability::PartitionAware], [Capability::TaskKillingState]);
    let task = TaskId::new("web.1");
    let updates = StatusUpdates {
        framework: FrameworkId::new("demo-1"),
        task: FrameworkTaskId::parse("t1").unwrap(),
        agent: AgentId::new("a1"),
        executor: None,
        count: 3,
        unacknowledged: vec![],
    };
    let show = |state: TaskState, reason: Reason, healthy: Option<bool>, framework: Framework| {
        let update = StatusUpdate {
            number: 3,
            state,
            reason,
            message: "why".into(),
            at: NOW,
            healthy,
            data: None,
            details: None,
            container: None,
        };
        let status = status(&task, None, &updates, &update, &framework);
        assert_eq!((status.agent_id, status.timestamp), (Some("a1".into()), Some(1_704_103_200.005)));
        assert_eq!(status.uuid.unwrap(), 0x8c76_da51_a84f_f78d_e62d_91b3_ca90_9dca_u128.to_be_bytes());
        let reason = status.reason.map(|reason| wire::Reason::try_from(reason).unwrap());
        (wire::TaskState::try_from(status.state).unwrap(), reason, status.unreachable_time.is_some())
    };
    for (found, expected) in [
        (show(TaskState::Running, Reason::Normal, None, framework([])), (wire::TaskState::TaskRunning, None, false)),
        (
            show(TaskState::Running, Reason::Normal, Some(false), framework([])),
            (wire::TaskState::TaskRunning, Some(wire::Reason::ReasonTaskHealthCheckStatusUpdated), false),
        ),
        (show(TaskState::Killing, Reason::KillRequested, None, framework([])), (wire::TaskState::TaskRunning, None, false)),
        (
            show(TaskState::Killing, Reason::KillRequested, None, framework(killing)),
            (wire::TaskState::TaskKilling, None, false),
        ),
        (
            show(TaskState::Failed, Reason::OutOfMemory, None, framework(aware)),
            (wire::TaskState::TaskFailed, Some(wire::Reason::ReasonContainerLimitationMemory), false),
        ),
        (
            show(TaskState::Unreachable, Reason::AgentUnreachable, None, framework([])),
            (wire::TaskState::TaskLost, Some(wire::Reason::ReasonAgentRemoved), true),
        ),
        (
            show(TaskState::Unreachable, Reason::AgentUnreachable, None, framework(aware)),
            (wire::TaskState::TaskUnreachable, Some(wire::Reason::ReasonAgentRemoved), true),
        ),
        (
            show(TaskState::Lost, Reason::AgentUnreachable, None, framework(aware)),
            (wire::TaskState::TaskGone, Some(wire::Reason::ReasonAgentRemoved), false),
        ),
        (
            show(TaskState::GoneByOperator, Reason::AgentGone, None, framework([])),
            (wire::TaskState::TaskLost, Some(wire::Reason::ReasonAgentRemovedByOperator), false),
        ),
    ] {
        assert_eq!(found, expected);
    }
}

#[test]
fn a_status_has_what_its_executor_has_sent_and_where_its_task_ran() {
    use crate::executor::{Request, decode_call, request};
    let passed_on = |executor: Option<&str>, sent: &Value| -> Value {
        let mut all = json!({
            "task_id": { "value": "t1" }, "state": "TASK_FAILED", "source": "SOURCE_EXECUTOR", "uuid": "AAECAwQFBgcICQoLDA0ODw==",
        });
        sent.as_object().unwrap().iter().for_each(|(name, value)| all[name] = value.clone());
        let call = json!({
            "type": "UPDATE", "executor_id": { "value": "e1" }, "framework_id": { "value": "demo-1" }, "update": { "status": all },
        });
        let call = decode_call(crate::Encoding::Json, call.to_string().as_bytes()).unwrap();
        let Ok(Request::Update(read)) = request(&call) else { panic!("no update") };
        let updates: StatusUpdates = serde_json::from_value(json!({
            "framework": "demo-1", "task": "t1", "agent": "a1", "executor": executor, "count": 1,
            "unacknowledged": [{
                "number": 1, "state": read.state, "reason": "normal", "message": read.message, "at": 5, "data": read.update.data,
                "healthy": read.update.healthy, "details": read.update.details, "container": { "id": "c1", "address": "10.0.0.7" },
            }],
        }))
        .unwrap();
        let status = status(&TaskId::new("t1.1"), None, &updates, &updates.unacknowledged[0], &framework([]));
        serde_json::from_slice(&json::write(&status)).unwrap()
    };
    let networks = |address: &str| json!([{ "ip_addresses": [{ "protocol": "IPv4", "ip_address": address }] }]);
    let mut sent = json!({
        "data": "AQI=", "message": "why", "healthy": false, "reason": "REASON_CONTAINER_LIMITATION_DISK",
        "labels": { "labels": [{ "key": "wallTime", "value": "1.5" }, { "key": "alone" }] },
        "check_status": { "type": "HTTP", "http": { "status_code": 503 } },
        "limitation": { "resources": [{ "name": "disk", "type": "SCALAR", "scalar": { "value": 1.5 } }] },
        "container_status": { "network_infos": networks("192.168.0.2") },
    });
    let whole = passed_on(Some("e1"), &sent);
    sent["container_status"]["container_id"] = json!({ "value": "c1" });
    sent["executor_id"] = json!({ "value": "e1" });
    sent.as_object().unwrap().iter().for_each(|(name, value)| assert_eq!(&whole[name], value, "{name}"));

    let of_command = passed_on(None, &json!({}));
    assert_eq!((&of_command["executor_id"], &of_command["labels"]), (&json!({ "value": "t1" }), &Value::Null));
    let container = json!({ "container_id": { "value": "c1" }, "network_infos": networks("10.0.0.7") });
    assert_eq!(of_command["container_status"], container);
}

#[test]
fn statuses_of_the_master_need_no_acknowledgement() {
    let aware = framework([Capability::PartitionAware]);
    let name = FrameworkTaskId::parse("t1").unwrap();
    let spec = json!({
        "owner": { "framework": { "framework": "demo-1", "task": "t1", "role": "*" } }, "program": { "shell": "x" }, "env": {},
        "properties": {}, "resources": { "cpus_milli": 1, "mem_bytes": 1, "disk_bytes": 0, "gpus": 0 }, "kill_grace": 1,
    });
    let running: Task = serde_json::from_value(json!({
        "id": "t1.1", "agent": "a1", "host": "n1", "spec": spec, "allocation": { "scalars": {}, "ports": [] },
        "state": "RUNNING", "reason": "normal", "message": "", "seq": 3, "staged_at": NOW,
    }))
    .unwrap();
    let agent = AgentId::new("a1");
    let not_launched = |error: LaunchError| not_launched(&name, &agent, &error, &aware, NOW);
    for (status, state, reason) in [
        (reconciled(&running, &name, &aware, NOW), wire::TaskState::TaskRunning, wire::Reason::ReasonReconciliation),
        (unknown("t1", None, &aware, NOW), wire::TaskState::TaskUnknown, wire::Reason::ReasonReconciliation),
        (unknown("t1", Some("a1"), &aware, NOW), wire::TaskState::TaskGone, wire::Reason::ReasonReconciliation),
        (unknown("t1", None, &framework([]), NOW), wire::TaskState::TaskLost, wire::Reason::ReasonReconciliation),
        (not_launched(LaunchError::InvalidOffers), wire::TaskState::TaskDropped, wire::Reason::ReasonInvalidOffers),
        (not_launched(LaunchError::Invalid("why".into())), wire::TaskState::TaskError, wire::Reason::ReasonTaskInvalid),
        (
            not_launched(LaunchError::InvalidGroup("why".into())),
            wire::TaskState::TaskError,
            wire::Reason::ReasonTaskGroupInvalid,
        ),
    ] {
        assert_eq!((status.state(), status.reason(), status.source()), (state, reason, wire::Source::SourceMaster));
        assert_eq!((status.task_id, status.uuid), ("t1".into(), None));
    }
}
