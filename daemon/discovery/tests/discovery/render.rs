//! What apps' labels become, as the real HAProxy reads it.

use drover_core::decide::services::{
    InstanceState, RoutingError, Service, ServiceInstance, ServicePort, ServiceRoute, Services, Target,
};
use drover_core::model::ids::{AppId, TaskId};
use drover_discovery::{Certificate, Configuration, EdgeConfig, LabelPermissions, NodeConditions, render};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// An app, its service ports, its labels, and the states of its instances.
type App<'a> = (&'a str, &'a [u16], &'a [(&'a str, &'a str)], &'a [InstanceState]);

fn services(apps: &[App<'_>]) -> Services {
    let mut services = Services::default();
    for (at, (app, ports, labels, instances)) in apps.iter().enumerate() {
        let mut service = Service::default();
        service.definition.labels = labels.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        service.definition.ports = ports.iter().map(|port| port_of(*port)).collect();
        for (nth, state) in instances.iter().enumerate() {
            let ports = (0..ports.len()).map(|index| 31_000 + u16::try_from(at * 100 + nth * 10 + index).unwrap()).collect();
            let instance = ServiceInstance::new("10.0.0.7".parse().unwrap(), ports, *state);
            service.instances.insert(TaskId::new(format!("{app}.{nth}")), instance);
        }
        services.apps.insert(AppId::parse(app).unwrap(), Arc::new(service));
    }
    services
}

fn port_of(port: u16) -> ServicePort {
    ServicePort { port, name: None, tcp: true, udp: false, has_http_check: false, labels: Default::default() }
}

fn config(directory: &Path) -> EdgeConfig {
    EdgeConfig { user: None, directory: directory.to_owned(), ..EdgeConfig::default() }
}

fn routing_errors(configuration: &Configuration) -> Vec<String> {
    let of_app =
        |(app, errors): (&AppId, &Vec<RoutingError>)| errors.iter().map(|error| format!("{app} {error}")).collect::<Vec<_>>();
    configuration.routing_errors.iter().flat_map(of_app).collect()
}

/// What HAProxy says against a configuration.
fn refusal(configuration: &Configuration, directory: &Path) -> Option<String> {
    for (name, content) in &configuration.files {
        std::fs::write(directory.join(name), content).unwrap();
    }
    let path = directory.join("haproxy.cfg");
    std::fs::write(&path, configuration.text()).unwrap();
    let checked = Command::new("haproxy").args(["-W", "-c", "-f"]).arg(path).output().expect("haproxy is installed");
    let said = String::from_utf8_lossy(&checked.stderr).into_owned();
    // HAProxy 3.4 measures how long it takes to verify a password, and warns on a slow machine.
    let has_warning = said.lines().any(|line| line.contains("WARNING") && !line.contains("hash algorithm"));
    (!checked.status.success() || has_warning).then(|| format!("{said}\n{}", configuration.text()))
}

const HASH: &str = "$6$saltsalt$abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789./abcdefghijklmnopqrstuv";

#[test]
fn every_label_makes_what_haproxy_takes() {
    let auth = format!("The shop:ann:{HASH}");
    let networks = (0..80).map(|n| format!("10.{n}.0.0/16")).collect::<Vec<_>>().join(" ");
    let host = ("HAPROXY_0_VHOST", "Web.example.org,www.example.org");
    let cases: &[&[(&str, &str)]] = &[
        &[("HAPROXY_GROUP", "external")],
        &[host],
        &[host, ("HAPROXY_0_PATH", "/shop /cart"), ("HAPROXY_0_HTTP_BACKEND_PROXYPASS_PATH", "/shop/")],
        &[host, ("HAPROXY_0_HTTP_BACKEND_REVPROXY_PATH", "/shop"), ("HAPROXY_0_HTTP_BACKEND_REDIR", "/start")],
        &[host, ("HAPROXY_0_REDIRECT_TO_HTTPS", "true"), ("HAPROXY_0_USE_HSTS", "true"), ("HAPROXY_0_STICKY", "true")],
        &[host, ("HAPROXY_0_AUTH", &auth)],
        &[host, ("HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", &networks)],
        &[("HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", "::1/128 127.0.0.1"), ("HAPROXY_0_PORT", "10005")],
        &[("HAPROXY_0_MODE", "http"), ("HAPROXY_0_BALANCE", "source")],
        &[host, ("HAPROXY_0_INSTANCE_PROTOCOL", "https"), ("HAPROXY_0_TIMEOUT", "10m")],
        &[("HAPROXY_0_MODE", "http"), ("HAPROXY_0_INSTANCE_PROTOCOL", "h2")],
        &[("HAPROXY_0_TIMEOUT", "24h")],
        &[("HAPROXY_0_BALANCE", "leastconn"), ("HAPROXY_0_BIND_OPTIONS", "accept-proxy maxconn 10")],
    ];
    for labels in cases {
        let directory = tempfile::tempdir().unwrap();
        let allowed = LabelPermissions { bind_options: true, certificate_paths: true };
        let config = EdgeConfig {
            permissions: allowed,
            listen: vec!["0.0.0.0".parse().unwrap(), "::".parse().unwrap()],
            proxies: ["10.0.0.0/8".to_owned(), "::1/128".to_owned()].into(),
            acme_challenges: Some("127.0.0.1:8402".parse().unwrap()),
            log_requests: true,
            ..config(directory.path())
        };
        let services = services(&[("/shop/web", &[10_000], labels, &[InstanceState::Ready, InstanceState::Draining])]);
        let certificate = directory.path().join("a.pem");
        let made = rcgen::generate_simple_self_signed(["web.example.org".to_owned()]).unwrap();
        std::fs::write(&certificate, made.cert.pem() + &made.signing_key.serialize_pem()).unwrap();
        let certificates = vec![Certificate { path: certificate.display().to_string(), ..Certificate::default() }];
        for node in [NodeConditions { certificates, ..NodeConditions::default() }, NodeConditions::default()] {
            let made = render(&services, &config, &node);
            assert_eq!(routing_errors(&made), [""; 0], "{labels:?}");
            assert_eq!(refusal(&made, directory.path()), None, "{labels:?}");
            // In the agent's sandbox, `haproxy -c` cannot compile a regular expression.
            assert!(!["replace-", "regsub", "_reg", "-m reg"].iter().any(|word| made.text().contains(word)), "{labels:?}");
            let redirects = labels.iter().any(|(name, _)| name.ends_with("TO_HTTPS")) && !node.certificates.is_empty();
            assert_eq!(made.text().contains("redirect prefix https://"), redirects, "only to where there is an answer");
        }
    }
}

#[test]
fn no_backend_has_the_name_of_a_frontend() {
    let directory = tempfile::tempdir().unwrap();
    let cases = [
        ("/port", 10_000, "port__10000"),
        ("/http", 80, "http__80"),
        ("/https", 443, "https__443"),
        ("/statistics", 9090, "statistics__9090"),
        ("/http", 10_000, "http_10000"),
        ("/shop/port", 10_000, "shop_port_10000"),
    ];
    for (app, port, backend) in cases {
        let services = services(&[(app, &[port], &[("HAPROXY_0_VHOST", "web.example.org")], &[])]);
        let made = render(&services, &config(directory.path()), &NodeConditions::default());
        assert_eq!(made.backends.keys().collect::<Vec<_>>(), [backend]);
        assert_eq!(refusal(&made, directory.path()), None);
    }
}

#[test]
fn instances_come_and_go_without_a_reload() {
    use InstanceState::{Draining, NotReady, Ready};
    let directory = tempfile::tempdir().unwrap();
    let made = |states: &[InstanceState]| {
        let services = services(&[("/web", &[10_000], &[("HAPROXY_GROUP", "x")], states)]);
        render(&services, &config(directory.path()), &NodeConditions::default())
    };
    let (one, many) = (made(&[Ready]), made(&[Ready, Draining, NotReady, Ready, Ready]));
    assert_eq!(one.digest, many.digest);
    assert!(
        one.text().contains("    server s1 10.0.0.7:31000\n    server-template s 2-8 127.0.0.1:1 disabled\n"),
        "{}",
        one.text()
    );
    assert!(many.text().contains("    server s3 10.0.0.7:31040\n    server-template s 4-10 "), "{}", many.text());
    let none = made(&[]);
    assert!(none.text().contains("frontend port_10000\n") && none.text().contains("server-template s 1-8 "), "answers 503");
    assert_eq!(refusal(&none, directory.path()), None);
    assert_eq!(one, made(&[Ready]));
}

#[test]
fn what_follows_instances_is_what_would_be_made_anew() {
    use InstanceState::{Draining, NotReady, Ready};
    let config = config(Path::new("/edge"));
    let group = [("HAPROXY_DEPLOYMENT_GROUP", "web"), ("HAPROXY_0_VHOST", "example.org")];
    let state = |label, a: &[InstanceState], b: &[InstanceState], c: &[InstanceState]| {
        services(&[
            ("/a", &[10_000, 10_001], &[("HAPROXY_GROUP", label)], a),
            ("/b-blue", &[10_002], &group, b),
            ("/b-green", &[10_003], &group, c),
        ])
    };
    let first = state("x", &[Ready], &[Ready], &[]);
    let mut made = render(&first, &config, &NodeConditions::default());
    let mut before = first.clone();
    for next in [
        state("x", &[Ready, Ready], &[Ready], &[]),
        state("x", &[Draining, Ready], &[Ready, NotReady], &[Ready]),
        state("x", &[], &[], &[Draining; 9]),
        first.clone(),
    ] {
        assert!(made.update_instances(&before, &next));
        assert_eq!(made, render(&next, &config, &NodeConditions::default()));
        before = next;
    }
    let mut fewer = first.clone();
    fewer.apps.pop_last();
    for other in [state("y", &[Ready], &[Ready], &[]), fewer] {
        assert!(!made.update_instances(&first, &other), "it has another structure");
    }
}

/// What masters refuse today may be in the cluster from a time before.
#[test]
fn what_two_apps_ask_for_belongs_to_one() {
    let directory = tempfile::tempdir().unwrap();
    let host = ("HAPROXY_0_VHOST", "example.org");
    let services = services(&[
        ("/a", &[10_000], &[host], &[]),
        ("/b", &[10_001], &[host, ("HAPROXY_0_PORT", "10002")], &[]),
        ("/c", &[10_002], &[host, ("HAPROXY_0_PATH", "/c")], &[]),
        ("/d", &[10_003], &[("HAPROXY_GROUP", "x")], &[]),
        ("/e", &[22], &[("HAPROXY_GROUP", "x")], &[]),
        ("/f", &[23], &[("HAPROXY_0_VHOST", "f.example.org")], &[]),
        ("/g", &[10_004], &[("HAPROXY_0_PORT", "80")], &[]),
        // Its port is nobody's, because it does not ask to be served.
        ("/closed", &[10_000], &[], &[]),
    ]);
    let config = EdgeConfig {
        ports: drover_core::model::tasks::resources::Ports::from_ranges([(80, 80), (10_000, 10_100)]),
        ..config(directory.path())
    };
    let node = NodeConditions { taken_ports: [10_003].into(), ..NodeConditions::default() };
    let made = render(&services, &config, &node);
    let expected = [
        "/b /labels/HAPROXY_0_VHOST: example.org/ belongs to /a: choose another host name, or another path (HAPROXY_0_PATH)",
        "/c /portDefinitions/0: port 10002 belongs to /b: choose another port (HAPROXY_0_PORT)",
        "/d /portDefinitions/0: another program on this node uses port 10003: stop that program, or choose another port",
        "/e /portDefinitions/0: port 22 is not among those that this edge may listen on: use one of 80-80, 10000-10100, or have the operator open more ([edge] ports)",
        "/g /labels/HAPROXY_0_PORT: port 80 is used by the edge itself: use one of 80-80, 10000-10100, or have the operator open more ([edge] ports)",
    ];
    assert_eq!(routing_errors(&made), expected);
    let hosts = made.files.values().next().unwrap();
    assert_eq!(hosts, "example.org/ a_10000\nexample.org/c c_10002\nf.example.org/ f_23\n");
    assert!(made.ports.contains(&10_003) && !made.text().contains(":10003\n"), "{}", made.text());
    assert_eq!(refusal(&made, directory.path()), None);
}

#[test]
fn what_the_operator_decides_closes_a_port_that_asks_for_it() {
    let check = |config: &EdgeConfig, labels: &[(&str, &str)], served: &[usize], expect: &str| {
        let services = services(&[("/web", &[10_000, 10_001], labels, &[])]);
        let made = render(&services, config, &NodeConditions::default());
        assert_eq!(
            made.backends.values().map(|backend| backend.apps[0].1).collect::<Vec<_>>(),
            served.iter().map(|index| Target::Declared(*index)).collect::<Vec<_>>(),
            "{labels:?}"
        );
        assert!(routing_errors(&made).concat().contains(expect), "{labels:?}: {:?}", routing_errors(&made));
    };
    let group = ("HAPROXY_GROUP", "external");
    let every = config(Path::new("/edge"));
    check(&every, &[group, ("HAPROXY_0_SSL_CERT", "/etc/shadow")], &[1], "/labels/HAPROXY_0_SSL_CERT: only the operator");
    check(
        &every,
        &[group, ("HAPROXY_1_BIND_OPTIONS", "accept-proxy")],
        &[0],
        "/labels/HAPROXY_1_BIND_OPTIONS: only the operator",
    );
    let inner = EdgeConfig { haproxy_groups: Some(["inner".to_owned()].into()), ..every };
    check(&inner, &[group], &[], "");
    check(&inner, &[("HAPROXY_GROUP", "external, inner")], &[0, 1], "");
    check(&inner, &[group, ("HAPROXY_1_GROUP", "inner")], &[1], "");
    check(&inner, &[("HAPROXY_0_VHOST", "a.example.org")], &[], "");
}

#[test]
fn blue_and_green_are_one_for_visitors() {
    use InstanceState::Ready;
    let directory = tempfile::tempdir().unwrap();
    let common = [("HAPROXY_DEPLOYMENT_GROUP", "web"), ("HAPROXY_0_PORT", "10000"), ("HAPROXY_0_VHOST", "example.org")];
    let labels = |started_at| [common.as_slice(), &[("HAPROXY_DEPLOYMENT_STARTED_AT", started_at)]].concat();
    let (old, new) = (labels("2026-01-01T10:00:00"), labels("2026-02-01T10:00:00"));
    let new = [new.as_slice(), &[("HAPROXY_0_BALANCE", "source")]].concat();
    let made = |apps: &[App<'_>]| {
        let made = render(&services(apps), &config(directory.path()), &NodeConditions::default());
        assert_eq!((routing_errors(&made), refusal(&made, directory.path())), (Vec::new(), None));
        let ready =
            made.backends.iter().map(|(name, backend)| (name.clone(), backend.instances.ready.len())).collect::<Vec<_>>();
        (ready, made.text().contains("balance source"), made.digest)
    };
    let (blue, green) = ("/shop/web-blue", "/shop/web-green");
    let name = || "shop_web:web:0".to_owned();
    // The older says how, whatever its id.
    let both = made(&[(blue, &[10_001], &new, &[Ready]), (green, &[10_000], &old, &[Ready, Ready])]);
    assert_eq!((both.0, both.1), (vec![(name(), 3)], false));
    let last = made(&[(blue, &[10_001], &new, &[Ready])]);
    assert_eq!((last.0, last.1), (vec![(name(), 1)], true));
    assert_eq!(made(&[(blue, &[10_001], &old, &[Ready])]).2, both.2, "the last step needs no reload");
}

#[test]
fn blue_and_green_share_the_ports_of_the_same_name() {
    let labels = [("HAPROXY_DEPLOYMENT_GROUP", "web"), ("HAPROXY_GROUP", "x")];
    let ready = &[InstanceState::Ready];
    let mut services = services(&[("/web-blue", &[10_000], &labels, ready), ("/web-green", &[10_001, 10_002], &labels, ready)]);
    let ports = services.apps.values_mut().flat_map(|service| &mut Arc::make_mut(service).definition.ports);
    ports.zip(["http", "admin", "http"]).for_each(|(port, name)| port.name = Some(name.to_owned()));
    let made = render(&services, &config(Path::new("/edge")), &NodeConditions::default());
    let ports = |name: &str| made.backends[name].instances.ready.iter().map(|at| at.port()).collect::<Vec<_>>();
    assert_eq!((ports("web:web:0"), ports("web-green_10001")), (vec![31_000, 31_101], vec![31_100]));
}

#[test]
fn a_timeout_never_shortens_the_life_of_a_quiet_websocket() {
    for (mode, timeout, expect) in [("http", "5m", None), ("http", "2h", Some("7200s")), ("tcp", "5m", Some("300s"))] {
        let services = services(&[("/web", &[10_000], &[("HAPROXY_0_MODE", mode), ("HAPROXY_0_TIMEOUT", timeout)], &[])]);
        let text = render(&services, &config(Path::new("/edge")), &NodeConditions::default()).text();
        let mut backend = text.lines().skip_while(|line| !line.starts_with("backend web_10000"));
        assert_eq!(backend.find_map(|line| line.strip_prefix("    timeout tunnel ")), expect, "{mode} {timeout}");
    }
}

/// First words of all lines that may be written.
const DIRECTIVES: &[&str] = &[
    "#",
    ".else",
    ".endif",
    ".if",
    "acl",
    "backend",
    "balance",
    "bind",
    "cookie",
    "default-server",
    "default_backend",
    "defaults",
    "description",
    "dynamic-cookie-key",
    "frontend",
    "global",
    "group",
    "hard-stop-after",
    "http-after-response",
    "http-request",
    "http-response",
    "log",
    "mode",
    "monitor-uri",
    "mworker-max-reloads",
    "no",
    "option",
    "retries",
    "retry-on",
    "server",
    "server-template",
    "spread-checks",
    "ssl-default-bind-options",
    "stats",
    "tcp-request",
    "timeout",
    "use_backend",
    "user",
    "userlist",
];

const NAMES: &[&str] = &[
    "VHOST",
    "PATH",
    "PORT",
    "MODE",
    "BALANCE",
    "INSTANCE_PROTOCOL",
    "TIMEOUT",
    "STICKY",
    "AUTH",
    "BACKEND_NETWORK_ALLOWED_ACL",
    "HTTP_BACKEND_PROXYPASS_PATH",
    "HTTP_BACKEND_REVPROXY_PATH",
    "HTTP_BACKEND_REDIR",
    "SSL_CERT",
    "BIND_OPTIONS",
    "BIND_ADDR",
    "GROUP",
    "BACKEND_HEAD",
];

/// Labels as they are meant.
const GOOD: &[(&str, &str)] = &[
    ("VHOST", "a.example.org"),
    ("MODE", "http"),
    ("BALANCE", "source"),
    ("INSTANCE_PROTOCOL", "h2"),
    ("TIMEOUT", "5m"),
    ("BACKEND_NETWORK_ALLOWED_ACL", "10.0.0.0/8"),
    ("HTTP_BACKEND_REDIR", "/shop"),
    ("GROUP", "external"),
];

/// Half of them as they are meant, so that there is something to serve.
fn labels(count: std::ops::Range<usize>) -> impl Strategy<Value = BTreeMap<String, String>> {
    let good = prop::sample::select(GOOD).prop_map(|(name, value)| (name, value.to_owned()));
    let label = prop_oneof![good, (prop::sample::select(NAMES), hostile())];
    let full = |(name, value): (&str, String)| (format!("HAPROXY_0_{name}"), value);
    prop::collection::vec(label, count).prop_map(move |labels| labels.into_iter().map(full).collect())
}

/// Values that begin as good ones do and go on as somebody would who wants more.
fn hostile() -> impl Strategy<Value = String> {
    let good = prop::sample::select(vec![
        "",
        "a.example.org",
        "/shop",
        "http",
        "tcp",
        "true",
        "10001",
        "source",
        "10.0.0.0/8",
        "realm:ann:$6$salt$",
    ]);
    let parts = prop::sample::select(vec![
        "\n",
        "\r\n",
        "\n    ",
        "evil",
        "evil on",
        " ",
        "\t",
        "\"",
        "'",
        "\\",
        "#",
        "%[env(HOME)]",
        "${HOME}",
        "{ ",
        " }",
        " if TRUE",
        ",",
        "/",
        ":",
        "\0",
        "\u{85}",
        "\u{2028}",
        "é",
        "-f /etc/shadow",
        "..",
        "$",
        "%",
        "a",
    ]);
    (good, prop::collection::vec(parts, 0..4)).prop_map(|(good, parts)| format!("{good}{}", parts.concat()))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_label_s_text_becomes_a_directive(labels in labels(1..5)) {
        let labels: Vec<(&str, &str)> = labels.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        let services = services(&[("/web", &[10_000], &labels, &[])]);
        let made = render(&services, &config(Path::new("/edge")), &NodeConditions::default());
        for line in made.text().lines().filter(|line| !line.is_empty()) {
            let first = line.split_whitespace().next().unwrap_or_default();
            prop_assert!(DIRECTIVES.contains(&first), "{line:?} of {labels:?}");
            prop_assert!(!line.contains("env(") && !line.contains("${"), "{line:?} of {labels:?}");
            prop_assert!(line.bytes().all(|byte| (b' '..=b'~').contains(&byte)), "{line:?} of {labels:?}");
        }
        for line in made.files.values().flat_map(|file| file.lines()) {
            prop_assert_eq!(line.split(' ').count(), 2, "{:?} of {:?}", line, labels);
        }
    }
}

#[test]
fn whatever_the_labels_haproxy_takes_the_rest() {
    let mut runner = proptest::test_runner::TestRunner::deterministic();
    let labels = labels(1..4);
    // Many apps in one file: a program's start costs more than they do.
    for _ in 0..10 {
        let app = |app| (format!("/app{app}"), labels.new_tree(&mut runner).unwrap().current());
        let of_apps: Vec<(String, BTreeMap<String, String>)> = (0..200).map(app).collect();
        let mut all = Services::default();
        for (at, (app, labels)) in of_apps.iter().enumerate() {
            let labels: Vec<(&str, &str)> = labels.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
            all.apps.extend(services(&[(app, &[10_000 + u16::try_from(at).unwrap()], &labels, &[InstanceState::Ready])]).apps);
        }
        let directory = tempfile::tempdir().unwrap();
        let made = render(&all, &config(directory.path()), &NodeConditions::default());
        assert!(made.backends.len() > 10, "some labels are good: {}", made.backends.len());
        assert_eq!(refusal(&made, directory.path()), None);
    }
}

#[test]
fn proofs_of_who_has_a_name_reach_their_client_whatever_the_name() {
    let directory = tempfile::tempdir().unwrap();
    let answer = |listener: TcpListener, name: &'static str| {
        std::thread::spawn(move || {
            for stream in listener.incoming() {
                let mut stream = stream.unwrap();
                if stream.read(&mut [0; 4096]).is_ok_and(|n| n > 0) {
                    let text = format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{name}", name.len());
                    stream.write_all(text.as_bytes()).unwrap();
                }
            }
        })
    };
    let listen = || TcpListener::bind("127.0.0.1:0").unwrap();
    let (client, instance, http) = (listen(), listen(), listen());
    let port = http.local_addr().unwrap().port();
    drop(http);
    let config = EdgeConfig {
        http_port: Some(port),
        https_port: None,
        statistics: None,
        user: None,
        listen: vec!["127.0.0.1".parse().unwrap()],
        acme_challenges: Some(client.local_addr().unwrap()),
        ..config(directory.path())
    };
    let mut services = services(&[("/web", &[10_000], &[("HAPROXY_0_VHOST", "web.example.org")], &[InstanceState::Ready])]);
    let service = Arc::make_mut(services.apps.values_mut().next().unwrap());
    let place = service.instances.values_mut().next().unwrap();
    (place.address, place.ports) = ("127.0.0.1".parse().unwrap(), vec![instance.local_addr().unwrap().port()]);
    answer(client, "proof");
    answer(instance, "web");
    let made = render(&services, &config, &NodeConditions { taken_ports: [10_000].into(), ..NodeConditions::default() });
    assert_eq!(refusal(&made, directory.path()), None);
    let mut haproxy = Command::new("haproxy").arg("-db").arg("-f").arg(directory.path().join("haproxy.cfg")).spawn().unwrap();
    let get = |host: &str, path: &str| {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
        stream.write_all(format!("GET {path} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n\r\n").as_bytes()).ok()?;
        let mut text = String::new();
        stream.read_to_string(&mut text).ok()?;
        Some(text.lines().next_back().unwrap_or_default().to_owned())
    };
    let until = Instant::now() + Duration::from_secs(30);
    while get("web.example.org", "/").as_deref() != Some("web") && Instant::now() < until {
        std::thread::sleep(Duration::from_millis(20));
    }
    let challenge = "/.well-known/acme-challenge/abc";
    let asked =
        [("web.example.org", "/"), ("WEB.example.org.", "/"), ("web.example.org", challenge), ("new.example.org", challenge)];
    let answers = asked.map(|(host, path)| get(host, path));
    let nobody_s = get("new.example.org", "/");
    haproxy.kill().unwrap();
    haproxy.wait().unwrap();
    assert_eq!(answers, ["web", "web", "proof", "proof"].map(|name| Some(name.to_owned())));
    assert_eq!(nobody_s.as_deref(), Some("No app has this host name and path."));
}

#[test]
fn the_rules_for_passwords_grow_with_their_number_and_not_faster() {
    let directory = tempfile::tempdir().unwrap();
    for is_nested in [false, true] {
        let [few, many] = [10, 100].map(|count| {
            let route = |n: usize| {
                let path = if is_nested { "/a".repeat(n + 1) } else { format!("/a{n}") };
                let options = serde_json::json!({"basicAuth": {"realm": "a", "users": [format!("u{n}:{HASH}")]}});
                let route =
                    serde_json::json!({"host": "a.org", "path": path, "https": true, "redirect": true, "options": options});
                serde_json::from_value(serde_json::json!({"route": route, "target": {"number": 80}})).unwrap()
            };
            let mut services = services(&[("/web", &[], &[], &[])]);
            Arc::make_mut(services.apps.get_mut("/web").unwrap()).definition.routes = (0..count).map(route).collect();
            render(&services, &config(directory.path()), &NodeConditions::default())
        });
        let bytes = [&few, &many].map(|made| made.text().len());
        assert!(bytes[1] < 12 * bytes[0] && bytes[1] < 200_000, "{bytes:?}");
        assert_eq!(refusal(&few, directory.path()), None);
    }
}

#[test]
fn blue_and_green_share_a_route_whatever_its_options() {
    let (labels, ready) = ([("HAPROXY_DEPLOYMENT_GROUP", "web")], &[InstanceState::Ready]);
    let mut services = services(&[("/web-blue", &[10_000], &labels, ready), ("/web-green", &[10_001], &labels, ready)]);
    for (service, compress) in services.apps.values_mut().zip([false, true]) {
        let mut route = drover_core::model::apps::route::Route::new("a.org".into());
        route.options.compress = compress;
        Arc::make_mut(service).definition.routes = vec![ServiceRoute { route, target: Target::Declared(0) }];
    }
    let made = render(&services, &config(Path::new("/edge")), &NodeConditions::default());
    assert_eq!(made.backends.values().map(|backend| backend.instances.ready.len()).collect::<Vec<_>>(), [2]);
    assert_eq!(routing_errors(&made), [""; 0]);
}
