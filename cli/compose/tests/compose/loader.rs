//! What Compose accepts and drover cannot take as it is. `tests/compose/cases.py` has what both read alike.

use drover_compose::{Input, Source, Translation, read_variables, translate};
use serde_json::json;

/// A project whose service `web` has these keys, and the file `other` beside it.
fn web(keys: &str, other: &str) -> Translation {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("other"), other).unwrap();
    let text = format!("services: {{db: &db {{image: a}}, web: {{<<: *db, {keys}}}}}\nnetworks: {{lan: {{driver: macvlan}}}}");
    translate(&Input {
        files: vec![Source { name: "compose.yaml".to_owned(), text }],
        directory: directory.path().to_owned(),
        name: Some("shop".to_owned()),
        profiles: Vec::new(),
        env_files: Vec::new(),
        environment: [].into(),
        paths_as_volumes: false,
        read_text: |path| std::fs::read_to_string(path),
    })
}

#[test]
fn values_mean_what_they_mean_to_docker() {
    for (keys, pointer, value) in [
        ("user: '1000:'", "/user", json!("1000")),
        ("user: '${UID}:${GID}'", "/user", json!("0")),
        ("user: ':5'", "/user", json!("0:5")),
        ("mem_limit: -1, cpus: '-1', ipc: private, cgroup: private", "/resourceLimits", json!({"mem": "unlimited"})),
        ("pids_limit: 99999999", "/unit/TasksMax", json!("4194304")),
        ("pid: host, privileged: true", "/container/docker/parameters/0", json!({"key": "pid", "value": "host"})),
        ("devices: [/dev/net/tun, '/dev/ttyUSB0:/dev/ttyUSB0:rwm']", "/devices", json!(["net-tun", "ttyusb0"])),
    ] {
        let translation = web(keys, "");
        assert_eq!((translation.refusals, translation.apps["web"].pointer(pointer)), (vec![], Some(&value)), "{keys}");
    }
}

#[test]
fn a_difference_is_reported_or_refused() {
    for (keys, other, is_refused, part) in [
        ("environment: {A: 2020-01-02}", "", false, "services.web.environment.A: Compose would rewrite"),
        ("environment: {A: 12e34}", "", false, "put it in quotes"),
        ("env_file: other", r#"A="c:\bin""#, false, r"write \\ for a backslash"),
        ("env_file: other", "A='a\r\nb'", false, "other:1: the lines of the value"),
        ("cap_add: [SYS_MODULE]", "", false, "load them on the nodes"),
        ("command: []", "", false, "that of the image is used"),
        ("build: .", "", false, "docker compose build web && docker compose push web"),
        ("build: ., image: null", "", true, "docker compose push web"),
        ("devices: [/dev/kvm]", "", false, "[agent.devices.kvm]"),
        ("devices: ['/dev/sda:/dev/sda:r']", "", true, "write only /dev/NAME"),
        ("devices: ['/dev/sda:/dev/sdb']", "", true, "write only /dev/NAME"),
        ("links: ['db:a.b'], command: a.bc", "", false, "without a dot; use db in place of a.b"),
        ("links: ['db:a.b'], environment: ['A=pg://me@a.b:5432']", "", true, "use db in place of a.b"),
        ("links: ['db:sql'], hostname: sql, command: sql", "", true, "the name also means another service"),
        ("links: ['db:web'], command: web", "", true, "the name also means another service"),
        ("volumes_from: [db]", "", true, "give db named volumes"),
        ("volumes_from: ['db:z']", "", true, "must be SERVICE or SERVICE:ro"),
        ("volumes_from: ['container:old']", "", true, "there is no service container"),
        ("networks: {default: {ipv4_address: 10.0.0.2}}, command: 10.0.0.20", "", false, "use the name web"),
        ("networks: {default: {ipv4_address: 10.0.0.2}}, command: '10.0.0.2:53'", "", true, "use the name web"),
        ("networks: {default: {ipv6_address: 'fd::2'}}, command: '[fd::2]:53'", "", true, "use the name web"),
        ("networks: {lan: {ipv4_address: 10.0.0.2}}", "", true, "a published port"),
        ("extends: {file: 'oci://shop.test/a', service: a}", "", true, "download it"),
        ("extends: {file: other, service: a}", "name: a\n---\nservices: {a: {}}", true, "must have one document"),
    ] {
        let Translation { reports, refusals, .. } = web(keys, other);
        assert_eq!(refusals.len(), usize::from(is_refused), "{keys}: {refusals:?}");
        let findings = if is_refused { refusals } else { reports };
        assert!(findings.iter().any(|finding| finding.to_string().contains(part)), "{keys}: {findings:?}");
    }
}

#[test]
fn a_difference_from_compose_is_no_mistake_in_other_files_of_variables() {
    assert_eq!(read_variables(r#"A="c:\bin""#, "a").unwrap()["A"], r"c:\bin");
}
