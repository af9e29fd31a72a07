use super::{Config, ConfigError, Machine};
use drover_agent::{ApiListen, MetricsListen};
use drover_core::model::ids::Role;
use drover_core::state::Bounds;
use drover_discovery::dns::DnsConfig;
use drover_discovery::dns::Domain;
use drover_master::{Anonymous, Protection};
use drover_pki::Identity;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

/// Parses a configuration on a machine with these identities.
fn parse(content: &str, identities: &[Identity]) -> Result<Config, ConfigError> {
    let identity = |_: &Path, role| Ok(identities.iter().find(|identity| identity.role == role).cloned());
    Config::parse(content, &Machine { host: "n1", identity: &identity }, Path::new("drover.toml"))
}

fn errors_in(content: &str) -> Vec<String> {
    match parse(content, &[]) {
        Ok(_) => Vec::new(),
        Err(ConfigError::Invalid { errors, .. }) => {
            errors.iter().map(|error| format!("{}: {}", error.path, error.reason)).collect()
        }
        Err(other) => vec![other.to_string()],
    }
}

#[test]
fn a_node_opts_in_to_upgrades_with_a_command_or_a_unit() {
    let command = |text: &str| parse(text, &[]).unwrap().agent.unwrap().upgrade.command;
    assert_eq!(command("[agent]"), None);
    assert_eq!(command("[agent.upgrade]\ncommand = 'apt-get upgrade'").as_deref(), Some("apt-get upgrade"));
    assert!(command("[agent.upgrade]\nunit = 'a@b.service'").unwrap().contains("systemctl start --wait -- 'a@b.service'"));
    for (text, expect) in [
        ("command = ' '", "agent.upgrade.command: must be a command line"),
        ("unit = \"a'; reboot; '.service\"", "agent.upgrade.unit: must be the name of a service"),
        ("unit = 'a.service'\ncommand = 'true'", "agent.upgrade.unit: must not be set together"),
    ] {
        let errors = errors_in(&format!("[agent.upgrade]\n{text}"));
        assert!(matches!(&errors[..], [error] if error.starts_with(expect)), "{errors:?}");
    }
}

#[test]
fn devices_are_counted_as_resources() {
    let text = "[agent.devices]\nfuse.shared = ['/dev/fuse']\nfpga.exclusive = ['/dev/f0', ['/dev/f1', '/dev/f1-ctl']]\n\
                gpus = { exclusive = ['/dev/g0'], shared = ['/dev/fuse'], for = ['/ml'] }";
    let agent = parse(text, &[]).unwrap().agent.unwrap();
    let counted: Vec<String> = agent.resources.custom.iter().map(|(name, value)| format!("{name} {value}")).collect();
    assert_eq!((counted.join(", ").as_str(), agent.resources.gpus), ("device/fpga 2, device/fuse 1500", Some(1)));
    assert_eq!(agent.devices["fpga"].exclusive, [vec!["/dev/f0"], vec!["/dev/f1", "/dev/f1-ctl"]]);
    assert_eq!(agent.permissions.devices, [("gpus".to_owned(), ["/ml".to_owned()].into())].into());
    for (text, expect) in [
        ("devices.a = {}", "agent.devices.a.shared: is missing"),
        ("devices.A.shared = ['/dev/a']", "agent.devices.A: must be a name"),
        ("devices.a.shared = ['/dev/../etc']", "must be a path below /dev"),
        ("devices.a.shared = ['/dev/shm']", "cannot be granted"),
        ("devices.a.exclusive = []", "must be a list of 1 to 1024 items"),
        ("devices.a.exclusive = ['/dev/dri/card0']\ndevices.b.shared = ['/dev/dri']", "two tasks could have it"),
        ("devices.gpus.shared = ['/dev/dri']", "needs `exclusive`"),
        ("devices.gpus.exclusive = ['/dev/g0']\nresources.gpus = 2", "agent.resources.gpus: must be left out, or be 1"),
        ("devices.a.shared = ['/dev/a']\nresources.custom.'device/a' = 1", "remove that from [agent.resources.custom]"),
    ] {
        let errors = errors_in(&format!("[agent]\n{text}"));
        assert!(errors.len() == 1 && errors[0].contains(expect), "{text}: {errors:?}");
    }
}

#[test]
fn the_cluster_network_is_configured_or_has_all_its_errors() {
    let text = "[master.network]\nrange = '172.20.0.0/16'\nnode_prefix = 24\ntransport = 'routes'\nport = 51820\nmtu = 1400";
    let network = parse(text, &[]).unwrap().master.unwrap().network;
    assert_eq!(network.to_string(), "range 172.20.0.0/16, node_prefix 24, transport routes, port 51820, mtu 1400");
    let errors =
        errors_in("[master.network]\nrange = '127.0.0.0/24'\nnode_prefix = 30\ntransport = 'vxlan'\nport = 0\nmtu = 9");
    let keys: Vec<&str> = errors.iter().filter_map(|error| error.strip_prefix("master.network.")?.split(':').next()).collect();
    assert_eq!(keys, ["node_prefix", "transport", "port", "mtu", "range", "range"], "{errors:?}");
}

#[test]
fn certificates_need_a_contact_and_an_authority_with_tls() {
    let acme = |text: &str| parse(&format!("[master.acme]\n{text}"), &[]).unwrap().master.unwrap().acme;
    assert_eq!(acme(""), None);
    assert_eq!(acme("contact = 'ops@example.org'").unwrap().directory, drover_core::model::cluster::certificate::LETS_ENCRYPT);
    for contact in ["", "contact = 'mailto:ops@example.org'"] {
        let errors = errors_in(&format!("[master.acme]\n{contact}\ndirectory = 'http://ca.test/dir'\ntrust = 'ca.pem'"));
        let keys: Vec<&str> = errors.iter().filter_map(|error| error.strip_prefix("master.acme.")?.split(':').next()).collect();
        assert_eq!(keys, ["contact", "directory", "trust"], "{errors:?}");
    }
    let zones = acme("contact = 'ops@a.org'\ndns.'a.org'.provider = 'outer'\ndns.'in.a.org'.provider = 'inner'").unwrap();
    let providers = ["a.org", "*.in.a.org", "ba.org"].map(|host| zones.zone_of(host).map(|(_, zone)| zone.provider.as_str()));
    assert_eq!(providers, [Some("outer"), Some("inner"), None]);
    let errors = errors_in("[master.acme.dns.'*.a']\nenvironment_file = 'dns.env'");
    let keys: Vec<&str> = errors.iter().filter_map(|error| error.strip_prefix("master.acme.")?.split(':').next()).collect();
    assert_eq!(keys, ["contact", "dns.*.a.provider", "dns.*.a.environment_file", "dns.*.a"]);
}

#[test]
fn images_are_configured_or_disabled() {
    let images = |text: &str| parse(&format!("[agent.images]\n{text}"), &[]).unwrap().agent.unwrap().images;
    assert_eq!(images("enable = false"), None);
    let config =
        images("max_unused_seconds = '2h'\nlimits.max_download_bytes = '1G'\nregistries.'r.example:5000'.insecure = true")
            .unwrap();
    assert_eq!((config.policy.max_unused_seconds, config.settings.limits.max_download_bytes), (7200, 1 << 30));
    assert!(config.settings.registries["r.example:5000"].insecure);
    let proxy = "proxy = 'http://p:3128'\nno_proxy = ['m.example', '10.0.0.0/8']\nproxy_credentials_file = '/p'";
    let settings = images(&format!("{proxy}\nregistries.'docker.io'.mirrors = ['m.example/hub']")).unwrap().settings;
    assert_eq!((settings.proxy.as_deref(), settings.no_proxy.len()), (Some("http://p:3128"), 2));
    assert!(errors_in("[agent.images]\nproxy = 'p:3128'")[0].starts_with("agent.images.proxy: must be a URL"));
    let errors = errors_in(
        "[agent.images]\nid_base = 1000\nbridge.subnet = '10.0.0.1/8'\nlimits.idle_timeout_seconds = '48h'\nregistries.'https://r'.insecure = true",
    );
    let paths: Vec<&str> = errors.iter().map(|error| error.split(':').next().unwrap()).collect();
    assert_eq!(
        paths,
        ["id_base", "limits.idle_timeout_seconds", "registries", "bridge.subnet"].map(|key| format!("agent.images.{key}"))
    );
}

#[test]
fn a_file_with_all_settings_is_read() {
    let content = r#"
        name = "m1"
        data_dir = "/srv/drover"
        [master]
        api_listen = "0.0.0.0:7070"
        heartbeat_interval = "100ms"
        spread_after = "never"
        agent_timeout = 20
        api_socket = "off"
        [master.api]
        anonymous = "viewer"
        names = ["drover.example.org"]
        certificate = "/etc/drover/api.pem"
        key = "/etc/drover/api.key"
        [master.limits]
        body = "1M"
        stall_timeout = "7s"
        run_history = 3
        state = "64M"
        restart_pause = "250ms"
        [master.roles.apps]
        weight = 2.5
        [agent]
        masters = ["m1:7071", "m2:7071"]
        address = "10.0.0.7"
        absence = "1h"
        metrics_listen = "0.0.0.0:9100"
        attributes = { rack = "a", slots = 3 }
        [agent.resources]
        cpus = 1.5
        mem = "4G"
        ports = ["31000-31010", "8080"]
        custom = { licences = 2.5, disks = { set = ["b", "c"] }, vlans = { ranges = ["1-4", "9"] } }
        [agent.reserved.db]
        mem = "1G"
        [agent.limits]
        tasks = 200
        [agent.tasks]
        users = ["backup", "*"]
        writable = ["/srv/backup"]
        credentials = { "/shop" = ["/run/secrets/shop"], backup = ["/etc/backup.key"] }
        [edge]
        listen = ["10.0.0.7", "::1"]
        https_port = "off"
        groups = ["external"]
        proxies = ["10.9.0.0/16", "10.0.0.9"]
        trusted_balancers = ["203.0.113.7"]
        acme_challenges = "127.0.0.1:8402"
        log_requests = true
        hard_stop_after = "1h"
        allow.bind_options = true
        [dns]
        listen = "10.0.0.7:8653"
        domain = "apps.example.org"
        mesos_domain = "off"
        api_port = 5050
    "#;
    let config = parse(content, &[]).unwrap();
    let (master, agent) = (config.master.unwrap(), config.agent.unwrap());
    assert_eq!(master.advertise, "m1:7071");
    assert_eq!(master.heartbeat_interval, Duration::from_millis(100));
    assert_eq!((master.agent_timeout.0, master.silence_timeout, master.spread_after), (20_000, None, None));
    assert_eq!((master.api_socket, master.api_listen), (None, Some("0.0.0.0:7070".parse().unwrap())));
    assert_eq!((master.api.anonymous, &master.api.names[..]), (Anonymous::Viewer, &["drover.example.org".to_owned()][..]));
    let (certificate, key) = ("/etc/drover/api.pem".into(), "/etc/drover/api.key".into());
    assert_eq!(master.api.protection, Protection::Certificate { certificate, key });
    assert_eq!(master.limits.body, 1 << 20);
    assert_eq!(master.limits.stall_timeout, Duration::from_secs(7));
    assert_eq!(master.limits.restart_pause.0, 250);
    assert_eq!(master.limits.bounds, Bounds { run_history: 3, state_bytes: Some(64 << 20), ..Bounds::default() });
    assert_eq!(agent.metrics_listen, MetricsListen::At("0.0.0.0:9100".parse().unwrap()));
    assert_eq!((agent.address, agent.absence.0), (Some("10.0.0.7".parse().unwrap()), 3_600_000));
    assert_eq!(agent.limits, drover_agent::Limits { tasks: 200, ..drover_agent::Limits::default() });
    assert_eq!(agent.permissions.users, ["*".to_owned(), "backup".into()].into());
    assert_eq!(agent.permissions.writable, ["/srv/backup".to_owned()].into());
    assert_eq!(agent.permissions.credentials["/shop"], ["/run/secrets/shop".to_owned()].into());
    assert_eq!(agent.permissions.credentials["backup"], ["/etc/backup.key".to_owned()].into());
    assert_eq!(master.weights_milli[&Role::new("apps")], 2500);
    assert_eq!(agent.data_dir, Path::new("/srv/drover"));
    assert_eq!(agent.attributes["slots"], "3");
    assert_eq!(agent.resources.mem_bytes, Some(4 << 30));
    assert_eq!(agent.resources.ports.unwrap().len(), 12);
    let custom: Vec<String> = agent.resources.custom.iter().map(|(name, value)| format!("{name} {value}")).collect();
    assert_eq!(custom, ["disks {b, c}", "licences 2.5", "vlans [1-4, 9-9]"]);
    let edge = config.edge.unwrap();
    assert_eq!(edge.listen, ["10.0.0.7".parse::<IpAddr>().unwrap(), "::1".parse().unwrap()]);
    assert_eq!((edge.http_port, edge.https_port, edge.haproxy_groups), (Some(80), None, Some(["external".to_owned()].into())));
    assert_eq!(edge.proxies, ["10.9.0.0/16".to_owned(), "10.0.0.9/32".to_owned()].into());
    assert_eq!((edge.acme_challenges, edge.log_requests), (Some("127.0.0.1:8402".parse().unwrap()), true));
    assert_eq!(edge.trusted_balancers, Some(["203.0.113.7/32".to_owned()].into()));
    assert_eq!(edge.hard_stop_after, Duration::from_secs(3600));
    assert!(edge.permissions.bind_options && !edge.permissions.certificate_paths);
    let domain = Domain::parse("apps.example.org").unwrap();
    assert_eq!(
        config.dns,
        Some(DnsConfig { listen: "10.0.0.7:8653".parse().unwrap(), domain, mesos_domain: None, api_port: 5050 })
    );
    assert_eq!(agent.reserved[&Role::new("db")].mem_bytes, Some(1 << 30));
}

#[test]
fn an_agent_on_a_master_uses_that_master_by_default() {
    let config = parse("[master]\n[agent]\n", &[]).unwrap();
    assert_eq!(config.agent.unwrap().masters, ["127.0.0.1:7071"]);
}

#[test]
fn an_agent_serves_the_api_unless_a_master_on_its_machine_does() {
    let (usual, other) = ("127.0.0.1:7070".parse().unwrap(), "127.0.0.1:80".parse().unwrap());
    for (content, expected) in [
        ("[agent]", ApiListen::Default(usual)),
        ("[agent]\napi_listen = \"127.0.0.1:80\"", ApiListen::At(other)),
        ("[agent]\n[master]", ApiListen::AtMaster(usual)),
        ("[agent]\napi_listen = \"127.0.0.1:80\"\n[master]\napi_listen = \"0.0.0.0:80\"", ApiListen::AtMaster(other)),
        ("[agent]\napi_listen = \"127.0.0.1:80\"\n[master]", ApiListen::At(other)),
        ("[agent]\napi_listen = \"off\"\n[master]", ApiListen::Off),
        ("[agent]\n[master]\napi_listen = \"10.0.0.7:7070\"", ApiListen::Default(usual)),
    ] {
        assert_eq!(parse(content, &[]).unwrap().agent.unwrap().api_listen, expected, "{content:?}");
    }
    // The agent's unit cannot read the directory of the master.
    let unreadable = |path: &Path, _| {
        let source = std::io::ErrorKind::PermissionDenied.into();
        Err(drover_pki::Error::Io { doing: "read", path: path.to_owned(), source })
    };
    let config = Config::parse("[agent]", &Machine { host: "n1", identity: &unreadable }, Path::new("drover.toml")).unwrap();
    assert_eq!(config.agent.unwrap().api_listen, ApiListen::AtMaster(usual));
    assert!(config.master.is_none());
}

#[test]
fn all_errors_are_reported_together() {
    let content = r#"
        nmae = "m1"
        data_dir = "relative"
        [master]
        api_listen = "localhost"
        heartbeat_interval = "soon"
        election_timeout = "300ms"
        [master.api]
        anonymous = "everybody"
        names = ["a:1"]
        certificate = "/etc/drover/api.pem"
        [master.limits]
        body = "7"
        connections = 0
        [master.roles.apps]
        weight = 0
        [agent]
        masters = ["m1"]
        address = "0.0.0.0"
        manager = "runit"
        absence = "169h"
        metrics_listen = "7072"
        api_listen = "0.0.0.0:7070"
        [agent.tasks]
        users = ["a b"]
        capabilities = ["CAP_SYS_ADMIN"]
        writable = ["/srv/"]
        [agent.tasks.credentials]
        "/Shop" = ["/run/secrets"]
        "/a" = ["/nix/store/x"]
        "/b" = ["secrets"]
        "/c" = "/run/secrets"
        [agent.resources]
        mem = "lots"
        ports = ["9-3"]
        custom = { cpus = 1, disks = ["b"] }
        [agent.reserved."db 1"]
        [edge]
        listen = ["host"]
        http_port = 9090
        https_port = "none"
        groups = ["a,b"]
        certificates = "here"
        allow.bind_options = "yes"
        [dns]
        listen = "localhost"
        domain = "Drover.internal"
        mesos_domain = "drover.internal"
    "#;
    assert_eq!(
        errors_in(content),
        [
            "data_dir: must be an absolute path",
            "master.api_listen: must be an address and a port such as \"127.0.0.1:7070\", or \"off\"",
            "master.api.anonymous: must be \"none\", \"viewer\" or \"admin\"",
            "master.api.names: \"a:1\" must be a host name without a port",
            "master.api.key: is required with certificate",
            "master.heartbeat_interval: must be a duration such as \"250ms\", \"15s\" or \"5min 20s\"",
            "master.limits.connections: must be a whole number from 1 to 1000000",
            "master.limits.body: must be a size from 1K to 1G",
            "master.roles.apps.weight: must be a number greater than 0",
            "master.election_timeout: must be at least four times heartbeat_interval, or followers start elections although the leader is up",
            "agent.masters: \"m1\" must be a host and a port such as \"n1:7071\"",
            "agent.address: must be an IP address of this machine such as \"10.0.0.7\"",
            "agent.manager: must be \"system\" or \"user\"",
            "agent.metrics_listen: must be \"off\", or an address and a port such as \"127.0.0.1:7072\"",
            "agent.api_listen: must be \"off\", or a loopback address and a port such as \"127.0.0.1:7070\"",
            "agent.absence: must be at most 168h",
            "agent.tasks.users: must be an account's name or number: letters, digits, '_', '.' and '-', at most 31; \"a b\" is not",
            "agent.tasks.capabilities: may not name CAP_SYS_ADMIN, which mounts file systems and so undoes the sandbox: whoever holds it owns the machine",
            "agent.tasks.writable: \"/srv/\" must be an absolute path without '..' and without a trailing '/'",
            "agent.tasks.credentials./Shop: must be below the path of an app or of a group, such as \"/shop\", or the name of a job",
            "agent.tasks.credentials./a: \"/nix/store/x\" must be outside /nix/store, which everybody can read: let a secret store such as sops-nix put the file below /run/secrets",
            "agent.tasks.credentials./b: \"secrets\" must be an absolute path without '..', spaces, quotes and '/' at its end",
            "agent.tasks.credentials./c: must be a list of texts",
            "agent.resources.mem: must be a size such as \"512M\", \"4G\" or a number of bytes",
            "agent.resources.ports: \"9-3\" must be a port or a range such as \"31000-32000\"",
            "agent.resources.custom.cpus: has a name that must not be the name of a standard resource",
            "agent.resources.custom.disks: must be a number, { set = [\"a\", \"b\"] } or { ranges = [\"1-10\"] }",
            "agent.reserved.db 1: must be the name of a role, such as \"db\" or \"eng/web\"",
            "edge.listen: \"host\" must be an IP address of this machine, or \"0.0.0.0\" or \"::\" for all",
            "edge.https_port: must be a port, or \"off\"",
            "edge.groups: \"a,b\" must be one group, without commas and spaces",
            "edge.certificates: must be an absolute path",
            "edge.allow.bind_options: must be true or false",
            "edge.http_port: must differ from https_port and from the port of statistics",
            "dns.listen: must be an address and a port such as \"127.0.0.1:7070\", or \"off\"",
            "dns.domain: must be at most 36 lower-case letters, digits, hyphens and dots, such as \"drover.internal\"",
            "dns.mesos_domain: must differ from domain",
            "nmae: unknown key; did you mean name?",
        ]
    );
    let links = "[agent.tasks]\nwritable = [\"/\", \"/srv/a\"]\ncredentials.\"/\" = [\"/srv\"]";
    let path = "agent.tasks.credentials./: \"/srv\"";
    let why = "overlaps with \"/srv/a\", in which a task could create a link to any file";
    assert!(errors_in(links).contains(&format!("{path} {why}")), "{:?}", errors_in(links));
    let trees = "[agent.tasks]\nwritable_volumes.a = [\"/srv/a\", \"/srv/a/b\"]\nvolumes.b = [\"/srv/a\", \"/srv/a/c\"]";
    let nested = [("volumes.b", "/srv/a/c"), ("writable_volumes", "/srv/a/b")];
    assert_eq!(errors_in(trees), nested.map(|(key, path)| format!("agent.tasks.{key}: {path:?} {why}")));
    let below = "[agent.tasks]\nwritable = [\"/srv/a/b\"]\nwritable_volumes.a = [\"/srv/a\"]";
    assert_eq!(errors_in(below), [format!("agent.tasks.writable: \"/srv/a/b\" {why}")]);
    let shared = "[agent.tasks.shared]\neng = [\"/srv/a\"]\n'*' = [\"/srv/a/b\"]";
    assert_eq!(errors_in(shared), [format!("agent.tasks.shared: \"/srv/a/b\" {why}")]);
    let errors = errors_in("[agent.tasks.shared]\n'/shop' = [\"/srv/a\"]\neng = [\"/etc\"]");
    assert!(errors[0].contains("name of a role") && errors[1].contains("cannot be in or above /etc/drover"), "{errors:?}");
    assert!(errors_in("[master")[0].contains("is not TOML"));
    let one = parse("nmae = 1", &[]).unwrap_err().to_string();
    assert_eq!(one, "drover.toml has an error");
}

#[test]
fn missing_settings_come_from_the_identity() {
    let identity = |role, advertise: Option<&str>| Identity {
        format: Identity::FORMAT,
        cluster: uuid::Uuid::nil(),
        role,
        id: "7".into(),
        name: "m7".into(),
        advertise: advertise.map(str::to_owned),
        peers: vec!["m1:7071".into()],
        bootstrap: false,
        has_pending_tokens: false,
        has_log: false,
    };
    let no_identity = parse("", &[]).unwrap();
    assert!(no_identity.master.is_none() && no_identity.agent.is_none());
    let agent = parse("", &[identity(drover_pki::Role::Agent, None)]).unwrap();
    assert!(agent.master.is_none());
    assert_eq!(agent.agent.unwrap().name, "m7");

    for (content, advertised, listens, advertises) in [
        ("", "m7.example.org:8000", "0.0.0.0:8000", "m7.example.org:8000"),
        ("", "[fd00::7]:7071", "[::]:7071", "[fd00::7]:7071"),
        ("[agent]", "m7:7071", "0.0.0.0:7071", "m7:7071"),
        ("[master]\ncluster_listen = \"10.0.0.7:9000\"", "m7.example.org:7071", "10.0.0.7:9000", "m7.example.org:9000"),
        ("[master]\nadvertise = \"outside:1\"", "m7:7071", "0.0.0.0:7071", "outside:1"),
    ] {
        let config = parse(content, &[identity(drover_pki::Role::Master, Some(advertised))]).unwrap();
        let master = config.master.unwrap();
        let actual = (master.name.as_str(), master.cluster_listen.to_string(), master.advertise.as_str());
        assert_eq!(actual, ("m7", listens.to_owned(), advertises), "{content:?}");
    }
    let named = parse("name = \"other\"", &[identity(drover_pki::Role::Master, Some("m7:7071"))]).unwrap();
    assert_eq!(named.master.unwrap().name, "other");
}

#[test]
fn values_that_are_probably_wrong_get_a_warning() {
    for (content, expect) in [
        ("agent.resources.mem = 8192", "agent.resources.mem: 8192 means 8192 bytes; for megabytes write \"8192M\""),
        ("agent.reserved.db.disk = '50000'", "agent.reserved.db.disk: 50000 means 50000 bytes"),
        ("master.election_timeout = 1000", "master.election_timeout: 1000 means 1000 seconds; write \"1000ms\""),
        ("agent.masters = ['n0:7071', 'n1:7071,n2:7071']", "agent.masters: \"n1:7071,n2:7071\" has several addresses"),
        ("agent.masters = [' n1:7071']", "agent.masters: \" n1:7071\" contains a space"),
        ("master.advertise = 'http://n1:7071'", "master.advertise: \"http://n1:7071\" is a URL"),
        ("master.advertise = '[::]:7071'", "master.advertise: \"[::]:7071\" is for listening"),
    ] {
        let warnings = parse(content, &[]).unwrap().warnings;
        assert!(warnings.len() == 1 && warnings[0].starts_with(expect), "{warnings:?}");
    }
    let content = "[agent]\nmasters = ['[::1]:7071']\nabsence = '1d'\nresources = { mem = '8g', disk = 8589934592 }";
    let Config { agent, warnings, .. } = parse(content, &[]).unwrap();
    let agent = agent.unwrap();
    assert_eq!(warnings, [""; 0]);
    assert_eq!((agent.absence.0, agent.resources.mem_bytes), (86_400_000, Some(8 << 30)));
}
