//! Tasks with images.

use super::*;
use drover_core::model::tasks::container::{HostVolume, Network, PortMapping};

fn docker(fields: &Value) -> Value {
    let mut container = json!({ "type": "DOCKER", "docker": fields });
    container["docker"]["image"] = json!("nginx");
    container
}

fn mesos() -> Value {
    json!({ "type": "MESOS", "mesos": { "image": { "type": "DOCKER", "docker": { "name": "nginx" }, "cached": false } } })
}

fn ports() -> Value {
    json!([{ "name": "ports", "type": "RANGES", "ranges": { "range": [{ "begin": 31000, "end": 31001 }] } }])
}

#[test]
fn the_command_has_the_meaning_that_the_type_of_its_container_gives_it() {
    let (docker, mesos) = (docker(&json!({})), mesos());
    let with_value = json!({ "shell": false, "value": "run", "arguments": ["a", "b"] });
    let without_value = json!({ "shell": false, "arguments": ["a", "b"] });
    for (container, command, arguments, replaces_entrypoint) in [
        (&docker, &Value::Null, "", false),
        (&docker, &json!({ "value": "run", "arguments": ["a"] }), "/bin/sh -c run", true),
        (&docker, &with_value, "run a b", false),
        (&docker, &without_value, "a b", false),
        (&mesos, &with_value, "run b", true),
        (&mesos, &without_value, "a b", false),
    ] {
        let task = task(json!({ "container": container, "command": command })).unwrap();
        let image = task.image.unwrap();
        assert_eq!(
            (image.arguments.join(" ").as_str(), image.replaces_entrypoint),
            (arguments, replaces_entrypoint),
            "{command}"
        );
        assert_eq!((task.program, image.source.force_pull), (Program::Argv(Vec::new()), *container == mesos));
    }
    assert_eq!(task(json!({ "container": { "type": "MESOS" } })), task(json!({})));
}

#[test]
fn the_options_of_a_container_are_read() {
    let mut container = docker(&json!({
        "network": "BRIDGE", "port_mappings": [{ "host_port": 31001, "container_port": 80 }], "privileged": true,
        "parameters": [{ "key": "shm-size", "value": "1k" }],
    }));
    container["hostname"] = json!("web");
    container["volumes"] = json!([
        { "container_path": "/a", "mode": "RO", "host_path": "/srv/a" },
        { "container_path": "/b", "mode": "RW", "source": { "type": "HOST_PATH", "host_path": { "path": "/srv/b" } } },
        { "container_path": "/c", "mode": "RW", "source": { "type": "SANDBOX_PATH", "sandbox_path": { "type": "SELF", "path": "c" } } },
    ]);
    let (command, check) = (json!({ "shell": false, "user": "7:web" }), json!({ "type": "TCP", "tcp": { "port": 80 } }));
    let task =
        task(json!({ "container": container, "command": command, "resources": ports(), "health_check": check })).unwrap();
    let image = task.image.unwrap();
    assert_eq!((task.user, image.user.as_deref(), image.options.is_privileged), (None, Some("7:web"), true));
    let mapping = PortMapping { host_port: 31001, container_port: 80, protocol: "tcp".into() };
    assert_eq!(image.options.network, Network::Bridge(vec![mapping]));
    let volumes = [("/a", "/srv/a", false), ("/b", "/srv/b", true), ("/c", "c", true)];
    let volume = |(inside, outside, is_writable): (&str, &str, bool)| HostVolume {
        container_path: inside.into(),
        host_path: outside.into(),
        is_writable,
    };
    assert_eq!(image.options.volumes, volumes.map(volume));
    let options = image.options.run_options().unwrap();
    assert_eq!((options.hostname.as_deref(), options.shm_bytes), (Some("web"), 1024));
}

#[test]
fn fields_that_ask_for_nothing_change_nothing() {
    let plain = docker(&json!({ "network": "HOST" }));
    let mut full = docker(&json!({
        "network": "HOST", "volume_driver": "local", "parameters": [{ "key": "volume-driver", "value": "local" }],
    }));
    let idle = json!({
        "linux_info": { "share_cgroups": true, "share_pid_namespace": false }, "rlimit_info": {}, "hostname": "",
        "network_infos": [{ "name": "default" }],
    });
    idle.as_object().unwrap().iter().for_each(|(name, value)| full[name] = value.clone());
    assert_eq!(task(json!({ "container": full })).unwrap(), task(json!({ "container": plain })).unwrap());
    let empty = json!({ "type": "MESOS", "mesos": {}, "linux_info": {}, "network_infos": [{}] });
    assert_eq!(task(json!({ "container": empty })).unwrap(), task(json!({})).unwrap());
    assert_eq!(task(json!({ "container": empty, "command": null, "executor": executor(json!({})) })).err(), None);
    let check = |command: Value| task(json!({ "health_check": { "type": "COMMAND", "command": command } })).unwrap();
    assert_eq!(check(json!({ "value": "true", "environment": {}, "user": "" })), check(json!({ "value": "true" })));
}

#[test]
fn a_task_without_an_image_names_directories_of_its_node() {
    let with = |volumes: &[(&str, &str)]| {
        let volume = |(inside, outside): &(&str, &str)| json!({ "container_path": inside, "host_path": outside, "mode": "RW" });
        task(json!({ "container": { "type": "MESOS", "volumes": volumes.iter().map(volume).collect::<Vec<_>>() } }))
    };
    let volume = HostVolume { container_path: "data".into(), host_path: "/srv/a".into(), is_writable: true };
    assert_eq!(with(&[("data", "/srv/a/")]).unwrap().options.host_volumes, [volume]);
    for (volumes, expect) in [
        (&[("data", "a")][..], "container.volumes[0].host_path without an image"),
        (&[("/etc/a", "/srv/a")], "container.volumes[0].container_path without an image"),
        (&[("data", "/srv/a"), ("data", "/srv/b")], "container.volumes[1].container_path must not overlap"),
        (&[("/data/l/new", "/srv/a"), ("/data", "/srv/a")], "container.volumes[1].container_path must not overlap"),
        (&[("data", "/srv/a"); 65], "container.volumes must have at most 64"),
    ] {
        let error = with(volumes).unwrap_err();
        assert!(error.starts_with(expect), "{error}");
    }
}

#[test]
fn an_executor_runs_in_an_image_in_the_network_of_its_node() {
    let with = |container: Value| task(json!({ "command": null, "executor": executor(json!({ "container": container })) }));
    for container in [docker(&json!({})), mesos()] {
        let task = with(container).unwrap();
        let process = task.executor.unwrap().process;
        assert_eq!((task.image, process.image.unwrap().source.reference.as_str()), (None, "nginx"));
    }
    let error = with(docker(&json!({ "network": "BRIDGE" }))).unwrap_err();
    assert!(error.starts_with("executor.container.docker.network must be HOST"), "{error}");
}

#[test]
fn every_named_network_is_the_cluster_network() {
    let mappings = json!([{ "host_port": 31001, "container_port": 80 }]);
    let sysctl = json!([{ "key": "sysctl", "value": "net.a=1" }]);
    let of_docker = docker(&json!({ "network": "USER", "port_mappings": mappings, "parameters": sysctl }));
    let without_image =
        json!({ "type": "MESOS", "network_infos": [{ "name": "n", "ip_addresses": [{}], "port_mappings": mappings }] });
    for (container, of_image) in [(of_docker, Some(Network::Host)), (without_image, None)] {
        let check = json!({ "type": "TCP", "tcp": { "port": 8000 } });
        let task = task(json!({ "container": container, "resources": ports(), "health_check": check })).unwrap();
        let mapping = PortMapping { host_port: 31001, container_port: 80, protocol: "tcp".into() };
        assert_eq!(task.options.network.unwrap().mappings, [mapping]);
        assert_eq!(task.image.map(|image| image.options.network), of_image);
    }
}

#[test]
fn the_fields_of_a_container_have_the_numbers_of_mesos() {
    let volumes = json!([
        { "container_path": "a", "mode": "RO", "source": { "host_path": { "path": "/" } } },
        { "container_path": "a", "mode": "RW", "source": { "sandbox_path": { "type": "SELF", "path": "b" } } },
    ]);
    let docker = json!({
        "image": "i", "network": "BRIDGE", "port_mappings": [{ "host_port": 7, "container_port": 8, "protocol": "p" }],
        "privileged": true, "parameters": [{ "key": "k", "value": "v" }], "force_pull_image": false,
    });
    for (document, bytes) in [
        (
            json!({ "type": "DOCKER", "docker": docker, "hostname": "h" }),
            &b"\x08\x01\x1a\x1a\x0a\x01i\x10\x02\x1a\x07\x08\x07\x10\x08\x1a\x01p\x20\x01\x2a\x06\x0a\x01k\x12\x01v\x30\x00\x22\x01h"[..],
        ),
        (
            json!({ "network_infos": [{
                "groups": ["g"], "ip_addresses": [{ "protocol": "IPv4", "ip_address": "a" }], "name": "n",
                "port_mappings": [{ "host_port": 7, "container_port": 8 }],
            }] }),
            b"\x3a\x13\x1a\x01g\x2a\x05\x08\x01\x12\x01a\x32\x01n\x3a\x04\x08\x07\x10\x08",
        ),
        (mesos(), b"\x08\x02\x2a\x0f\x0a\x0d\x08\x02\x1a\x07\x0a\x05nginx\x20\x00"),
        (
            json!({ "volumes": volumes }),
            b"\x12\x0c\x0a\x01a\x18\x02\x2a\x05\x2a\x03\x0a\x01/\x12\x0e\x0a\x01a\x18\x01\x2a\x07\x1a\x05\x08\x01\x12\x01b",
        ),
    ] {
        let expect: wire::ContainerInfo = json::read(document.to_string().as_bytes()).unwrap();
        assert_eq!(wire::ContainerInfo::decode(bytes), Ok(expect));
    }
}

#[test]
fn what_a_container_cannot_have_is_named() {
    let with = |field: &str, value: Value| {
        let mut container = mesos();
        container[field] = value;
        json!({ "container": container })
    };
    let of_docker = |fields: Value| json!({ "container": docker(&fields), "resources": ports() });
    let mapped = |host: u32, inside: u32, network: &str| {
        of_docker(json!({ "network": network, "port_mappings": [{ "host_port": host, "container_port": inside }] }))
    };
    let checked = |mut task: Value, tcp: Value| {
        task["health_check"] = json!({ "type": "TCP", "tcp": tcp });
        task
    };
    let source = |source: Value| with("volumes", json!([{ "container_path": "/a", "mode": "RW", "source": source }]));
    let disk = json!({ "persistence": { "id": "db" }, "volume": { "container_path": "db", "mode": "RW" } });
    let disk = json!({ "name": "disk", "type": "SCALAR", "scalar": { "value": 1 }, "disk": disk });
    for (fields, expect) in [
        (with("network_infos", json!([{ "name": "a" }, { "name": "b" }])), "container.network_infos must have at most one"),
        (with("network_infos", json!([{ "groups": ["a"] }])), "container.network_infos[0] must not have groups"),
        (
            with("network_infos", json!([{ "ip_addresses": [{ "ip_address": "10.208.0.9" }] }])),
            "container.network_infos[0].ip_addresses must",
        ),
        (
            with("network_infos", json!([{ "ip_addresses": [{ "protocol": "IPv6" }] }])),
            "container.network_infos[0].ip_addresses must",
        ),
        (
            with("network_infos", json!([{ "port_mappings": [{ "host_port": 22, "container_port": 80 }] }])),
            "container.network_infos[0].port_mappings[0].host_port must be among",
        ),
        (
            checked(mapped(31000, 80, "USER"), json!({ "port": 80, "protocol": "IPv6" })),
            "health_check must have the protocol IPv4:",
        ),
        (with("linux_info", json!({ "effective_capabilities": {} })), "container.linux_info is not supported"),
        (with("linux_info", json!({ "share_pid_namespace": true })), "container.linux_info is not supported"),
        (with("rlimit_info", json!({ "rlimits": [{ "type": "RLMT_CORE" }] })), "container.rlimit_info is not supported"),
        (with("docker", json!({ "image": "a" })), "container must have the type"),
        (with("hostname", json!("a b")), "container.hostname must have"),
        (with("mesos", json!({ "image": { "type": "APPC" } })), "container.mesos.image must have the type DOCKER"),
        (
            with("mesos", json!({ "image": { "docker": { "name": "a", "config": {} } } })),
            "container.mesos.image.docker must not",
        ),
        (json!({ "container": { "type": "MESOS", "hostname": "a" } }), "container.hostname needs an image"),
        (source(json!({ "type": "SECRET" })), "container.volumes[0] must have one of"),
        (source(json!({ "sandbox_path": { "type": "PARENT", "path": "a" } })), "container.volumes[0] must have one of"),
        (source(json!({ "sandbox_path": { "type": "SELF", "path": "/etc" } })), "container.volumes[0] must have one of"),
        (
            source(json!({ "sandbox_path": { "type": "SELF", "path": "../a" } })),
            "container.volumes[0].host_path must be a path",
        ),
        (
            of_docker(
                json!({ "parameters": [{ "key": "volume-driver", "value": "local" }, { "key": "pid", "value": "host" }] }),
            ),
            "container.docker.parameters[1] pid is not",
        ),
        (of_docker(json!({ "parameters": [{ "key": "pid", "value": "host" }] })), "container.docker.parameters[0] pid is not"),
        (mapped(22, 80, "BRIDGE"), "container.docker.port_mappings[0].host_port must be among"),
        (mapped(31000 + 65536, 80, "BRIDGE"), "container.docker.port_mappings[0].host_port must be among"),
        (mapped(31000, 0, "BRIDGE"), "container.docker.port_mappings[0].container_port must be"),
        (mapped(31000, 80, "HOST"), "container.docker.port_mappings need the network BRIDGE"),
        (checked(mapped(31000, 80, "BRIDGE"), json!({ "port": 31000 })), "health_check must have the protocol IPv4 and"),
        (
            checked(mapped(31000, 80, "BRIDGE"), json!({ "port": 80, "protocol": "IPv6" })),
            "health_check must have the protocol",
        ),
        (checked(of_docker(json!({ "network": "NONE" })), json!({ "port": 80 })), "health_check must be a command"),
        (json!({ "container": mesos(), "command": {} }), "command.value must not be empty, unless"),
        (json!({ "container": mesos(), "command": { "value": "a", "user": "a b" } }), "command.user must be"),
        (json!({ "container": mesos(), "resources": [disk] }), "resources.disk.disk is not supported in a task with an image"),
        (
            json!({ "container": mesos(), "command": null, "executor": executor(json!({})) }),
            "container is not supported in a task",
        ),
    ] {
        let error = task(fields).unwrap_err();
        assert!(error.starts_with(expect), "{expect}: {error}");
    }
}

/// A task with 32 MiB and these parameters.
fn with_parameters(line: &str) -> Result<drover_core::model::frameworks::framework::TaskInfo, String> {
    let pairs = line.split(' ').map(|pair| pair.split_once('=').unwrap());
    let parameters: Vec<Value> = pairs.map(|(key, value)| json!({ "key": key, "value": value })).collect();
    task(json!({ "container": docker(&json!({ "parameters": parameters })), "resources": ports() }))
}

#[test]
fn parameters_become_properties_and_volumes() {
    for (line, expect) in [
        ("ulimit=nofile=9:10 ulimit=core=-1 ulimit=nproc=5:7", "LimitCORE=infinity LimitNOFILE=9:10 TasksMax=7"),
        ("cpus=1.5 stop-signal=int pids-limit=-1", "CPUQuota=150% KillSignal=INT TasksMax=4194304"),
        ("cpu-quota=500 cpu-period=2000 memory-swap=65m memory=64m", "CPUQuota=25% MemorySwapMax=1048576"),
        ("volume=/srv/a:/a v=logs:/b:z,ro", "/srv/a:/a:true /mnt/drover-external/logs/data:/b:false"),
        ("mount=type=bind,src=/srv/a,dst=/a,readonly", "/srv/a:/a:false"),
        ("group-add=7 log-driver=syslog log-opt=tag=a ipc=private restart=no", ""),
    ] {
        let task = with_parameters(line).unwrap();
        let options = &task.image.as_ref().unwrap().options;
        let properties = task.template().properties.iter().map(|(name, value)| format!("{name}={value}"));
        let volumes = options.volumes.iter().map(|it| format!("{}:{}:{}", it.host_path, it.container_path, it.is_writable));
        assert_eq!((properties.chain(volumes).join(" ").as_str(), options.parameters.len()), (expect, 0));
    }
}

#[test]
fn parameters_override_the_fields_that_they_stand_for() {
    let mapping = json!({ "host_port": 31000, "container_port": 53, "protocol": "udp" });
    let container = docker(&json!({ "network": "BRIDGE", "privileged": true, "port_mappings": [mapping] }));
    let meant = task(json!({ "container": container, "resources": ports(), "limits": { "mem": { "value": 1024 } } }));
    assert_eq!(with_parameters("net=bridge privileged= publish=31000:53/udp memory=1g").unwrap(), meant.unwrap());
}

#[test]
fn each_wrong_parameter_is_named_by_its_position() {
    let line = "ulimit=nofile=9:8 ulimit=rtprio=1 v=../a:/a v=/a/../b:/a v=/a:/a:shared v=/a:ro mount=type=tmpfs cpus=nan \
                ipc=host net=container:a p=80 memory=much";
    let error = with_parameters(line).unwrap_err();
    for index in 0..line.split(' ').count() {
        assert_eq!(error.matches(&format!("container.docker.parameters[{index}] ")).count(), 1, "{index}: {error}");
    }
}

#[test]
fn a_volume_of_docker_is_a_path_of_the_node() {
    let path = |name: &str| {
        let source = json!({ "type": "DOCKER_VOLUME", "docker_volume": { "driver": "local", "name": name } });
        let mut container = docker(&json!({}));
        container["volumes"] = json!([{ "container_path": "/a/", "mode": "RW", "source": source }]);
        task(json!({ "container": container })).map(|task| task.image.unwrap().options.volumes.remove(0).host_path)
    };
    assert_eq!(["/srv/a", "logs"].map(|name| path(name).unwrap()), ["/srv/a", "/mnt/drover-external/logs/data"]);
    assert!(path("../a").unwrap_err().starts_with("container.volumes[0].source.docker_volume.name must be"));
}

#[test]
fn only_a_task_with_an_image_gets_a_terminal() {
    for (mut container, expect) in [(mesos(), true), (json!({ "type": "MESOS" }), false)] {
        container["tty_info"] = json!({});
        assert_eq!(task(json!({ "container": container })).unwrap().options.has_terminal, expect);
    }
}
