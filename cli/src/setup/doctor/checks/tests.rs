use super::*;
use crate::exit::{Exit, Failure};
use crate::setup::doctor::facts::Node;
use crate::setup::service::UnitState;
use drover_api::drover::Masters;
use drover_transport::client::ClientError;
use serde_json::json;
use std::time::SystemTime;

fn node(role: Role) -> Node {
    let identity = json!({
        "format": 1, "cluster": "00000000-0000-0000-0000-000000000007", "role": role, "id": "2", "name": "n2",
        "advertise": "n2:7071", "peers": ["n1:7071"],
    });
    let text = |text: &str| text.to_owned();
    Node {
        role,
        identity: Ok((serde_json::from_value(identity).unwrap(), SystemTime::UNIX_EPOCH + Duration::from_secs(1_900_000_000))),
        unit: Some(UnitState {
            load: text("loaded"),
            active: text("active"),
            sub: text("running"),
            file: text("enabled"),
            status: text("follows n1, term 2"),
        }),
        foreign_file: None,
    }
}

fn master(address: &str, clock_ahead: Result<i64, ClientError>) -> Master {
    Master { address: address.to_owned(), is_required: false, clock_ahead }
}

fn connection_refused() -> Result<i64, ClientError> {
    let source = std::io::ErrorKind::ConnectionRefused.into();
    Err(ClientError::Unreachable { address: "n3:7071".to_owned(), source })
}

fn members(own: serde_json::Value) -> Option<Result<Masters, Failure>> {
    let mut own = own;
    own["id"] = json!(2);
    own["name"] = json!("n2");
    own["address"] = json!("n2:7071");
    let leader = json!({"id": 1, "name": "n1", "address": "n1:7071", "role": "leader", "seenAgoMs": 0});
    Some(Ok(serde_json::from_value(json!({"apiVersion": "drover/v1", "term": 2, "masters": [leader, own]})).unwrap()))
}

/// A table that drops forwarded packets, as nft prints it.
fn forward_table(name: &str, rule: &str) -> String {
    format!(
        "table {name} {{\n\tchain forward {{\n\t\ttype filter hook forward priority filter; policy drop;\n\t\t{rule}\n\t}}\n}}\n"
    )
}

/// Of a master without any problem.
fn healthy() -> Facts {
    Facts {
        systemd: Ok("252.39-1~deb12u1".to_owned()),
        is_nixos: false,
        journal_error: None,
        memory_shortage: None,
        key_error: None,
        ruleset: Some(forward_table("ip filter", "iifname \"drover0\" accept") + &forward_table("ip6 filter", "")),
        controllers: Some(CONTROLLERS.map(str::to_owned).to_vec()),
        has_group: true,
        nsswitch: Some("# passwd: files\npasswd:   files systemd\n".to_owned()),
        private: Some((0o040_700, 0, 0)),
        free_bytes: Some(50 << 30),
        volumes: Some(Ok(Volumes::WithoutReflinks)),
        needs_reflinks: Ok(Vec::new()),
        data_dir: "/var/lib/droverd".into(),
        nodes: vec![node(Role::Master)],
        name: Some(("n2".to_owned(), Ok(()))),
        masters: vec![master("n1:7071", Ok(0)), master("n3:7071", Ok(-1))],
        api: members(json!({"role": "follower", "seenAgoMs": 100})),
        agent_api: None,
        network: None,
        network_warnings: String::new(),
        now: SystemTime::UNIX_EPOCH + Duration::from_secs(1_790_000_000),
    }
}

/// Changes one fact, and expects exactly one finding.
#[track_caller]
fn check(change: impl FnOnce(&mut Facts), status: Status, check: &str, message: &str, remedy: &str) {
    let mut facts = healthy();
    change(&mut facts);
    let mut found = run_all(&facts);
    found.retain(|finding| finding.status != Status::Ok);
    let [finding] = &found[..] else { panic!("not one finding: {found:#?}") };
    let remedy_found = finding.remedy.as_deref().unwrap_or_default();
    let is_it = finding.status == status
        && finding.check == check
        && finding.message.contains(message)
        && remedy_found.contains(remedy);
    assert!(is_it, "{finding:#?}");
}

#[test]
fn every_check_reports_on_a_healthy_machine() {
    let found = run_all(&healthy());
    assert!(found.iter().all(|finding| finding.status == Status::Ok), "{found:#?}");
    for (name, _) in CHECKS.iter().filter(|(name, _)| {
        !["files", "tasks", "reflinks", "secrets", "journal", "memory", "users", "firewall", "network"].contains(name)
    }) {
        assert!(found.iter().any(|finding| finding.check == *name), "{name}");
    }
}

#[test]
fn only_a_machine_with_tasks_needs_the_names_of_dynamic_users() {
    let users =
        |role, nsswitch: &str| users(&Facts { nodes: vec![node(role)], nsswitch: Some(nsswitch.to_owned()), ..healthy() });
    let lacking = "passwd:\tfiles # systemd\r\ngroup: files systemd\r\n";
    assert_eq!(users(Role::Agent, lacking)[0].2.as_deref(), Some("apt install libnss-systemd"));
    assert!(users(Role::Master, lacking).is_empty() && users(Role::Agent, &healthy().nsswitch.unwrap()).is_empty());
}

#[test]
fn only_root_may_enter_the_directory_of_dynamic_users() {
    let agent = |private| move |facts: &mut Facts| (facts.nodes, facts.private) = (vec![node(Role::Agent)], Some(private));
    check(agent((0o040_755, 0, 0)), Status::Error, "tasks", "has mode 755", "chmod 700 /var/lib/private");
    check(agent((0o040_700, 0, 100)), Status::Error, "tasks", "belongs to 0:100", "chown root:root");
    check(agent((0o120_777, 0, 0)), Status::Error, "tasks", "is not a directory", "bind mount");
    assert!(tasks(&Facts { nodes: vec![node(Role::Agent)], ..healthy() }).is_empty());
    assert!(tasks(&Facts { private: Some((0o040_755, 0, 0)), ..healthy() }).is_empty());
}

#[test]
fn reflinks_are_only_missed_where_an_app_needs_them() {
    let needs = vec![("n3".to_owned(), vec!["/shop/db".to_owned()])];
    check(|facts| facts.needs_reflinks = Ok(needs), Status::Warning, "reflinks", "/shop/db", "volume-file SIZE   # on n3");
    let with = |volumes| move |facts: &mut Facts| facts.volumes = Some(volumes);
    check(with(Ok(Volumes::Unmounted)), Status::Error, "volumes", "is not mounted", "drover node volume-file");
    check(with(Ok(Volumes::Overcommitted(1 << 30))), Status::Warning, "volumes", "lacks 1G", "drover node volume-file");
    check(with(Err("denied".to_owned())), Status::Warning, "volumes", "denied", "sudo");
}

#[test]
fn each_problem_is_found_with_its_remedy() {
    use Status::{Error, Warning};
    let systemd = |version: &'static str| move |facts: &mut Facts| facts.systemd = Ok(version.to_owned());
    check(systemd("247.3-7+deb11u5"), Error, "systemd", "too old", "newer system");
    check(systemd("252.6-1"), Warning, "systemd", "252.13 corrects this", "apt");
    check(systemd("252-1"), Warning, "systemd", "may hang", "apt");
    check(systemd("253.5"), Warning, "systemd", "253.7 corrects this", "apt");
    check(|facts| facts.systemd = Err("no bus".into()), Error, "systemd", "no bus", "systemd");
    check(|facts| facts.controllers = None, Warning, "cgroups", "cgroup v1", "unified_cgroup_hierarchy=1");
    for (missing, remedy) in [
        ("cpu", "remove cgroup_disable=cpu from the kernel's command line, or install a kernel with CONFIG_CGROUP_SCHED"),
        ("memory", "add cgroup_enable=memory to the kernel's command line"),
        ("pids", "remove cgroup_disable=pids from the kernel's command line, or install a kernel with CONFIG_CGROUP_PIDS"),
        ("io", "remove cgroup_disable=io from the kernel's command line, or install a kernel with CONFIG_BLK_CGROUP"),
    ] {
        let remove = |facts: &mut Facts| facts.controllers.as_mut().unwrap().retain(|name| name != missing);
        check(remove, Warning, "cgroups", &format!("for {missing}:"), remedy);
    }
    check(|facts| facts.key_error = Some("lacks the key".into()), Status::Error, "secrets", "lacks the key", "restore-key");
    check(|facts| facts.journal_error = Some("no entry".into()), Warning, "journal", "no entry", "restart droverd-agent");
    let filters = |facts: &mut Facts| facts.ruleset.as_mut().unwrap().push_str(&forward_table("inet nixos-fw", ""));
    check(filters, Warning, "firewall", "the table inet nixos-fw of", "iifname \"drover0\" accept");
    check(|facts| facts.network_warnings = "cut off\tfirewall-cmd\n".into(), Warning, "network", "cut off", "firewall-cmd");
    check(|facts| facts.has_group = false, Error, "group", "no group drover", "systemd-sysusers");
    check(|facts| facts.free_bytes = Some(1 << 20), Error, "disk", "1M free", "vacuum");
    check(|facts| facts.free_bytes = Some(500 << 20), Warning, "disk", "500M free", "vacuum");
    check(
        |facts| facts.nodes[0].foreign_file = Some("/var/lib/droverd/master/pki/node.key".into()),
        Error,
        "files",
        "node.key does not belong to droverd-master",
        "chown --recursive --reference=/var/lib/droverd/master /var/lib/droverd/master",
    );
    check(|facts| facts.name = Some(("n2".into(), Err("unknown".into()))), Error, "name", "n2 does not resolve", "DNS");
    check(
        |facts| facts.now += Duration::from_secs(100_000_000),
        Warning,
        "certificate",
        "2030-03-17",
        "restart droverd-master",
    );
}

#[test]
fn an_identity_that_cannot_be_used_is_reported() {
    use Status::{Error, Warning};
    let broken = |error: fn() -> directory::Error| move |facts: &mut Facts| facts.nodes[0].identity = Err(error());
    let unreadable = || directory::Error::Io {
        doing: "read",
        path: "/var/lib/droverd/master/pki".into(),
        source: std::io::ErrorKind::PermissionDenied.into(),
    };
    check(broken(unreadable), Error, "identity", "cannot read /var/lib", "sudo drover doctor");
    let over = || directory::Error::NotValidNow { path: "node.pem".into(), dir: "pki".into() };
    check(broken(over), Error, "identity", "is not valid now", "timedatectl");
    let no_cluster = |facts: &mut Facts| (facts.nodes, facts.masters, facts.api) = (vec![], vec![], None);
    check(no_cluster, Warning, "identity", "belongs to no cluster", "drover doctor --master HOST");
    let mut joining = healthy();
    (joining.nodes, joining.api) = (vec![], None);
    let found = run_all(&joining);
    assert!(found.iter().any(|finding| finding.message.contains("can join")), "{found:#?}");
}

#[test]
fn a_node_that_was_removed_needs_a_new_identity() {
    let removed = |facts: &mut Facts| {
        let unit = facts.nodes[0].unit.as_mut().unwrap();
        unit.status = "waiting: it was removed from the cluster".to_owned();
    };
    check(removed, Status::Error, "daemon", "this master was removed", "rm -r /var/lib/droverd/master");
}

#[test]
fn connections_to_the_leader_are_not_reported() {
    let mut facts = healthy();
    facts.api = members(json!({"role": "leader", "seenAgoMs": 0}));
    let found = run_all(&facts);
    assert!(!found.iter().any(|finding| finding.message.contains("reach this one")), "{found:#?}");
}

#[test]
fn masters_that_cannot_be_reached_are_reported() {
    use Status::{Error, Warning};
    // Of several masters one may be off.
    let unresponsive = |facts: &mut Facts| facts.masters[1].clock_ahead = connection_refused();
    check(unresponsive, Warning, "masters", "n3:7071 cannot be reached: connection refused", "# on n3; and its port");
    let wanted =
        |facts: &mut Facts| (facts.masters[1].clock_ahead, facts.masters[1].is_required) = (connection_refused(), true);
    check(wanted, Error, "masters", "n3:7071 cannot be reached", "droverd-master");
    check(
        |facts| facts.masters = vec![master("n3:7071", connection_refused())],
        Error,
        "masters",
        "cannot be reached",
        "droverd-master",
    );
    let nameless = ClientError::NoAddress { address: "n3:7071".to_owned(), source: std::io::Error::other("unknown") };
    let nameless = |facts: &mut Facts| facts.masters[1].clock_ahead = Err(nameless);
    check(nameless, Warning, "masters", "the name in n3:7071 has no address: unknown", "getent hosts n3");

    check(|facts| facts.masters[0].clock_ahead = Ok(-340), Error, "clock", "340 s behind the clock of n1:7071", "timedatectl");
    check(|facts| facts.masters[0].clock_ahead = Ok(7), Warning, "clock", "7 s ahead of the clock of n1:7071", "timedatectl");
    let expired = rustls::Error::InvalidCertificate(rustls::CertificateError::Expired);
    let source = std::io::Error::new(std::io::ErrorKind::InvalidData, expired);
    let expired = ClientError::Handshake { address: "n1:7071".to_owned(), source };
    check(
        |facts| facts.masters[0].clock_ahead = Err(expired),
        Error,
        "clock",
        "the certificate of n1:7071 is not valid now",
        "timedatectl",
    );
}

#[test]
fn a_master_that_the_leader_cannot_reach_is_reported() {
    use Status::Error;
    let unreached = json!({"role": "learner", "reason": "n2:7071 cannot be reached: Connection refused"});
    check(
        |facts| facts.api = members(unreached),
        Error,
        "api",
        "at n2:7071: n2:7071 cannot be reached: Connection",
        "open its port",
    );
    check(
        |facts| facts.api = members(json!({"role": "follower", "seenAgoMs": 60_000})),
        Error,
        "api",
        "no response",
        "advertise",
    );
    let unreachable = Failure::new(Exit::Unavailable, "no master can be reached").because("refused").remedy("drover status");
    check(|facts| facts.api = Some(Err(unreachable)), Error, "api", "no master can be reached: refused", "drover status");
}

#[test]
fn a_node_without_a_master_serves_the_api() {
    let mut facts = healthy();
    (facts.nodes, facts.api, facts.agent_api) = (vec![node(Role::Agent)], None, Some(Ok(())));
    let found = run_all(&facts);
    assert!(found.iter().any(|finding| finding.check == "api" && finding.status == Status::Ok), "{found:#?}");
    let closed = Failure::new(Exit::Unavailable, "no master can be reached").because("refused");
    let closed = |facts: &mut Facts| (facts.api, facts.agent_api) = (None, Some(Err(closed)));
    check(closed, Status::Warning, "api", "no master can be reached: refused", "droverd-agent");
}

#[test]
fn a_daemon_must_run_and_be_enabled() {
    use Status::Error;
    let unit = |change: fn(&mut UnitState)| move |facts: &mut Facts| change(facts.nodes[0].unit.as_mut().unwrap());
    check(unit(|unit| unit.load = "not-found".into()), Error, "daemon", "not installed", "apt install");
    check(unit(|unit| unit.file = "disabled".into()), Error, "daemon", "after a reboot", "systemctl enable droverd-master");
    let stopped = unit(|unit| (unit.active, unit.sub) = ("inactive".into(), "dead".into()));
    check(stopped, Error, "daemon", "does not run", "systemctl start droverd-master");
    let failed = unit(|unit| (unit.active, unit.sub) = ("failed".into(), "failed".into()));
    check(failed, Error, "daemon", "it is failed", "droverd --check-config");
    check(
        unit(|unit| unit.status = "waiting: no master leads".into()),
        Error,
        "daemon",
        "waits: no master leads",
        "journalctl",
    );
}

#[test]
fn remedies_on_nixos_name_its_configuration() {
    let on_nixos = |change: fn(&mut Facts)| {
        move |facts: &mut Facts| {
            facts.is_nixos = true;
            change(facts);
        }
    };
    let no_unit = on_nixos(|facts| facts.nodes[0].unit.as_mut().unwrap().load = "not-found".into());
    check(no_unit, Status::Error, "daemon", "not installed", "services.drover.master.enable");
    check(on_nixos(|facts| facts.has_group = false), Status::Error, "group", "no group", "services.drover.master.enable");
    check(on_nixos(|facts| facts.systemd = Ok("253.5".into())), Status::Warning, "systemd", "may hang", "nixos-rebuild");
}

#[test]
fn a_closed_port_between_nodes_is_an_error_and_a_missing_token_is_not() {
    let closed = json!({"message": "no packet passes", "state": "bad", "because": "It is at n3:7072.", "next": "Open it."});
    let test = serde_json::from_value(json!({"apiVersion": "drover/v1", "paths": [], "warnings": [closed]})).unwrap();
    let found = |result| network(&Facts { network: Some(result), ..healthy() });
    assert_eq!(found(Ok(test)), [problem("no packet passes. It is at n3:7072.", "Open it.")]);
    assert_eq!(found(Err(Failure::new(Exit::Failed, "no token")))[0].0, Status::Ok);
}
