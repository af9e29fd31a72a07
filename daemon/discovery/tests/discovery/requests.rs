//! What a real HAProxy does with requests: what it forwards, redirects and rewrites, and which certificate it shows.

use drover_core::decide::services::{EarlierDefinition, EarlierPorts};
use drover_core::decide::services::{InstanceState, Service, ServiceInstance, ServicePort, ServiceRoute, Services, Target};
use drover_core::model::apps::route::Route;
use drover_core::model::ids::{AppId, TaskId};
use drover_core::model::time::Timestamp;
use drover_discovery::{Certificate, EdgeConfig, NodeConditions, render};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

/// An app with its labels, without `HAPROXY_0_`. `ROUTE` is a route to its port instead, and `PLAIN` one without the redirect.
/// `OPTIONS` has those of the route before it, as JSON. `NEXT` starts a new version, which has no instance yet.
type App<'a> = (&'a str, &'a [(&'a str, &'a str)]);

const WEB: (&str, &str) = ("VHOST", "web.example,www.example");

/// A port below those that the kernel gives to clients.
fn free_port() -> u16 {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    loop {
        let port = u16::try_from(21_000 + (std::process::id() * 100 + NEXT.fetch_add(1, Ordering::SeqCst)) % 10_000).unwrap();
        if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            return port;
        }
    }
}

/// Starts an instance and returns its port. It responds with its port, with the path and the headers of the request, each with
/// `got-` before its name, with the header `go-to` as `location`, and with each `keep` as `set-cookie`.
/// Then it reads the body of the request, and sends `done`.
/// `/large/TYPE` is 100 kB of that type instead. `/busy` waits for 5 s before it reads the body.
fn instance() -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let serve = move |mut stream: TcpStream| {
        let mut reader = BufReader::new(stream.try_clone().ok()?);
        let head: Vec<String> = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
        let path = head.first()?.split(' ').nth(1)?;
        let mut lines = vec![format!("instance: {port}"), format!("got-path: {path}")];
        lines.extend(head[1..].iter().map(|line| format!("got-{line}")));
        lines.extend(head.iter().filter_map(|line| Some(format!("location:{}", line.strip_prefix("go-to:")?))));
        lines.extend(head.iter().filter_map(|line| Some(format!("set-cookie:{}", line.strip_prefix("keep:")?))));
        if let Some(kind) = path.strip_prefix("/large/") {
            let body = "text ".repeat(20_000);
            let head =
                format!("HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-type: {kind}\r\ncontent-length: {}", body.len());
            return stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).ok();
        }
        if path == "/busy" {
            std::thread::sleep(Duration::from_secs(5));
        }
        let lines = lines.join("\r\n");
        write!(stream, "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 4\r\n{lines}\r\n\r\n").ok()?;
        let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        reader.read_exact(&mut vec![0; length.unwrap_or(0)]).ok()?;
        stream.write_all(b"done").ok()
    };
    std::thread::spawn(move || {
        listener.incoming().flatten().for_each(|stream| drop(std::thread::spawn(move || serve(stream))))
    });
    port
}

/// A certificate whose organisation is the name of its file.
fn certificate(directory: &Path, file: &str, names: &[&str], is_valid: bool) -> Certificate {
    let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
    let (mut params, key) = (rcgen::CertificateParams::new(names.clone()).unwrap(), rcgen::KeyPair::generate().unwrap());
    params.distinguished_name.push(rcgen::DnType::OrganizationName, file);
    let path = directory.join(file);
    std::fs::write(&path, params.self_signed(&key).unwrap().pem() + &key.serialize_pem()).unwrap();
    Certificate {
        file: file.to_owned(),
        path: path.display().to_string(),
        names: names.into_iter().collect(),
        is_ecdsa: true,
        is_valid,
        ..Certificate::default()
    }
}

/// A running HAProxy. Each app has two instances. The default timeouts are 1 s instead of 30 s.
struct Edge {
    haproxy: Child,
    http: u16,
    https: u16,
    /// Takes plain HTTP, and forwards it to `https` with the header `sni` as the server name. Adds the organisation of the
    /// certificate to the response, as `shown`.
    tls: u16,
    service_ports: Vec<u16>,
}

impl Edge {
    fn start(apps: &[App<'_>], configure: impl FnOnce(&mut EdgeConfig, &mut NodeConditions)) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let (http, https, tls) = (free_port(), free_port(), free_port());
        let mut config = EdgeConfig {
            directory: directory.path().to_owned(),
            listen: vec!["127.0.0.1".parse().unwrap()],
            http_port: Some(http),
            https_port: Some(https),
            ports: drover_core::model::tasks::resources::Ports::from_ranges([(1, u16::MAX)]),
            statistics: None,
            user: None,
            ..EdgeConfig::default()
        };
        let certificates = vec![certificate(directory.path(), "web.pem", &["web.example"], true)];
        let mut node = NodeConditions { certificates, ..NodeConditions::default() };
        configure(&mut config, &mut node);
        let (mut services, mut service_ports) = (Services::default(), Vec::new());
        services.thumbprint = Some("Thumb-print_1".to_owned());
        services.certificates.insert("web.example".to_owned(), 7);
        services.certificates.insert("new.example".to_owned(), 0);
        for (app, labels) in apps {
            let (mut service, port, mut old_routes) = (Service::default(), free_port(), None);
            for (name, value) in *labels {
                if ["ROUTE", "PLAIN"].contains(name) {
                    let (host, path) = value.split_at(value.find('/').unwrap());
                    let route = Route { path: path.to_owned(), redirect: *name == "ROUTE", ..Route::new(host.to_owned()) };
                    service.definition.routes.push(ServiceRoute { route, target: Target::Declared(0) });
                } else if *name == "NEXT" {
                    old_routes = Some(std::mem::take(&mut service.definition.routes));
                } else if *name == "OPTIONS" {
                    service.definition.routes.last_mut().unwrap().route.options = serde_json::from_str(value).unwrap();
                } else {
                    service.definition.labels.insert(format!("HAPROXY_0_{name}"), (*value).to_owned());
                }
            }
            service.definition.ports.push(ServicePort {
                port,
                name: None,
                tcp: true,
                udp: false,
                has_http_check: true,
                labels: BTreeMap::new(),
            });
            for task in ["one", "two"] {
                let instance = ServiceInstance::new(config.listen[0], vec![instance()], InstanceState::Ready);
                service.instances.insert(TaskId::new(task), instance);
            }
            if let Some(routes) = old_routes {
                let (version, mut definition) = (Timestamp(1), service.definition.clone());
                definition.routes = routes;
                service.definition.earlier.push(EarlierDefinition { version, definition, same_ports: vec![Some(0)] });
                for instance in service.instances.values_mut() {
                    instance.earlier = Some(Box::new(EarlierPorts { version, ports: instance.ports.clone(), own: None }));
                }
            }
            services.apps.insert(AppId::parse(app).unwrap(), Arc::new(service));
            service_ports.push(port);
        }
        let made = render(&services, &config, &node);
        assert_eq!(made.routing_errors, BTreeMap::new());
        made.files.iter().for_each(|(name, content)| std::fs::write(directory.path().join(name), content).unwrap());
        let mut text = made.text().replace(" 30s\n", " 1s\n").replace(",30000)", ",1000)");
        text += &format!(
            "listen client\n mode http\n bind 127.0.0.1:{tls}\n timeout client 30s\n timeout server 30s\n http-reuse never\n \
             http-response set-header shown %[ssl_s_s_dn(O)]\n \
             server edge 127.0.0.1:{https} no-check ssl verify none no-ssl-reuse sni req.hdr(sni)\n"
        );
        let file = directory.path().join("haproxy.cfg");
        std::fs::write(&file, &text).unwrap();
        let haproxy = Command::new("haproxy").arg("-db").arg("-f").arg(file).stdout(Stdio::null()).spawn();
        let mut edge = Self { haproxy: haproxy.expect("haproxy is installed"), http, https, tls, service_ports };
        let until = Instant::now() + Duration::from_secs(30);
        while TcpStream::connect(("127.0.0.1", tls)).is_err() {
            assert!(Instant::now() < until && edge.haproxy.try_wait().unwrap().is_none(), "HAProxy has not started:\n{text}");
            std::thread::sleep(Duration::from_millis(20));
        }
        edge
    }
}

impl Drop for Edge {
    fn drop(&mut self) {
        drop(self.haproxy.kill());
        drop(self.haproxy.wait());
    }
}

struct Response(String);

impl Response {
    /// All values of a header, separated by `, `.
    fn header(&self, name: &str) -> String {
        let values =
            self.0.lines().filter_map(|line| line.split_once(": ")).filter(|(found, _)| found.eq_ignore_ascii_case(name));
        values.map(|(_, value)| value).collect::<Vec<_>>().join(", ")
    }

    /// What the app was told about its client.
    fn forwarded(&self) -> String {
        let headers = ["x-forwarded-proto", "x-forwarded-port", "x-forwarded-host", "x-forwarded-for", "forwarded"];
        headers.map(|name| self.header(&format!("got-{name}"))).join(" ").trim().to_owned()
    }
}

fn exchange(port: u16, request: &str) -> Response {
    let (mut stream, mut bytes) = (TcpStream::connect(("127.0.0.1", port)).unwrap(), Vec::new());
    stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    stream.read_to_end(&mut bytes).unwrap();
    Response(String::from_utf8_lossy(&bytes).into_owned())
}

/// `target` is a host with a path. `headers` are separated by `|`.
fn request(target: &str, headers: &str) -> String {
    let (host, path) = target.split_once('/').unwrap();
    let headers = headers.split_terminator('|').flat_map(|header| [header, "\r\n"]).collect::<String>();
    format!("GET /{path} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n{headers}\r\n")
}

fn get(port: u16, target: &str, headers: &str) -> Response {
    exchange(port, &request(target, headers))
}

fn networks(networks: &[&str]) -> BTreeSet<String> {
    networks.iter().map(|network| (*network).to_owned()).collect()
}

const CLAIMS: &str = "x-forwarded-proto: https|x-forwarded-port: 444|x-forwarded-host: other.example|x-forwarded-for: 192.0.2.1|\
                      forwarded: for=192.0.2.1|x-forwarded-ssl: on";

#[test]
fn an_upload_waits_for_an_app_that_does_not_read() {
    let timeout = ("TIMEOUT", "29s");
    let edge = Edge::start(&[("/web", &[WEB, timeout]), ("/db", &[("MODE", "tcp")])], |_, _| {});
    let body = "x".repeat(1 << 20);
    let upload = format!("POST /busy HTTP/1.1\r\nhost: a\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    std::thread::scope(|scope| {
        for port in &edge.service_ports {
            scope.spawn(|| assert!(exchange(*port, &upload).0.ends_with("done")));
        }
    });
}

#[test]
fn an_app_learns_only_what_the_edge_has_seen_of_a_client() {
    let edge = Edge::start(&[("/web", &[WEB])], |config, _| config.trusted_balancers = Some(networks(&["192.0.2.0/24"])));
    let own = edge.service_ports[0];
    for (port, protocol, seen) in [(edge.http, "http", edge.http), (edge.tls, "https", edge.https), (own, "http", own)] {
        for headers in ["", CLAIMS] {
            let response = get(port, "WEB.example.:8/", headers);
            assert_eq!(response.forwarded(), format!("{protocol} {seen} WEB.example.:8 127.0.0.1"));
            assert_eq!(response.header("got-x-forwarded-ssl"), "");
        }
    }
}

#[test]
fn an_app_learns_what_a_trusted_balancer_has_seen() {
    let edge = Edge::start(&[("/web", &[WEB])], |_, _| {});
    for (host, headers, expect) in [
        ("web.example", CLAIMS, "https 444 other.example 192.0.2.1, 127.0.0.1 for=192.0.2.1"),
        ("web.example", "x-forwarded-proto: https", "https 443 web.example 127.0.0.1"),
        ("web.example", "x-forwarded-proto: http", "http 80 web.example 127.0.0.1"),
        ("web.example:8443", "x-forwarded-proto: https", "https 8443 web.example:8443 127.0.0.1"),
        ("web.example", "x-forwarded-proto: https, http", "https, http 443 web.example 127.0.0.1"),
        ("web.example", "forwarded: by=_a;proto=\"https\"", "https 443 web.example 127.0.0.1 by=_a;proto=\"https\""),
        ("web.example", "", &format!("http {} web.example 127.0.0.1", edge.http)),
    ] {
        assert_eq!(get(edge.http, &format!("{host}/"), headers).forwarded(), expect, "{headers}");
    }
}

#[test]
fn a_balancer_with_the_proxy_protocol_is_trusted_unless_the_operator_names_others() {
    let (passed, replaced) =
        ("https 444 other.example 192.0.2.1, 203.0.113.9 for=192.0.2.1", "http 80 web.example 203.0.113.9");
    for (trusted, expect) in [(None, passed), (Some(networks(&["127.0.0.1/32"])), passed), (Some(networks(&[])), replaced)] {
        let edge = Edge::start(&[("/web", &[WEB])], |config, _| {
            (config.proxies, config.trusted_balancers) = (networks(&["127.0.0.1/32"]), trusted);
        });
        let ask = |port: u16, headers| {
            exchange(
                edge.http,
                &format!("PROXY TCP4 203.0.113.9 203.0.113.1 5000 {port}\r\n{}", request("web.example/", headers)),
            )
        };
        assert_eq!(ask(80, CLAIMS).forwarded(), expect);
        assert_eq!(ask(443, "").forwarded(), "https 443 web.example 203.0.113.9", "the balancer has ended TLS");
    }
}

#[test]
fn only_clients_without_tls_are_redirected_to_it() {
    let app: App<'_> = ("/web", &[WEB, ("REDIRECT_TO_HTTPS", "true"), ("USE_HSTS", "true")]);
    let edge = Edge::start(&[app], |_, _| {});
    let check = |port, host: &str, headers, location: &str, has_hsts| {
        let response = get(port, &format!("{host}/a?b"), headers);
        assert_eq!(response.header("location"), location, "{host} {headers}");
        assert_eq!(response.header("instance").is_empty(), !location.is_empty(), "{}", response.0);
        assert_eq!(!response.header("strict-transport-security").is_empty(), has_hsts, "{host} {headers}");
    };
    check(edge.http, &format!("Web.Example.:{}", edge.http), "", &format!("https://web.example:{}/a?b", edge.https), false);
    check(edge.tls, "web.example", "", "", true);
    check(edge.service_ports[0], "web.example", "", "", false);
    check(edge.http, "web.example", "x-forwarded-proto: https", "", true);
    check(edge.http, "web.example", "x-forwarded-proto: http", "https://web.example/a?b", false);
    check(edge.tls, "web.example", "x-forwarded-proto: http", "https://web.example/a?b", false);

    let edge = Edge::start(&[app], |config, node| {
        (config.trusted_balancers, node.certificates) = (Some(networks(&["127.0.0.1/32"])), Vec::new());
    });
    check(edge.http, "web.example", "x-forwarded-proto: http", "https://web.example/a?b", false);
    check(edge.http, "web.example", "x-forwarded-proto: https", "", true);
    check(edge.http, "web.example", "", "", false);
}

#[test]
fn a_route_matches_whole_segments_and_a_label_any_prefix() {
    let marked = |host, path| [host, ("PATH", path), ("HTTP_BACKEND_PROXYPASS_PATH", "/api")];
    let apps: [App<'_>; 3] = [
        ("/route", &[("PLAIN", "web.example/api"), ("PLAIN", "www.example/")]),
        ("/below", &marked(WEB, "/api/v")),
        ("/closed", &[("PLAIN", "web.example/in"), ("BACKEND_NETWORK_ALLOWED_ACL", "192.0.2.1")]),
    ];
    let edge = Edge::start(&apps, |_, _| {});
    for (target, expect) in [
        ("web.example/api", "200 /api"),
        ("web.example/api?a", "200 /api?a"),
        ("web.example/api/", "200 /api/"),
        ("web.example/api/x", "200 /api/x"),
        ("web.example/api/v2", "200 /v2"),
        ("web.example/apis", "404 "),
        ("web.example/", "404 "),
        ("www.example/apis", "200 /apis"),
        ("web.example/in", "403 "),
    ] {
        let response = get(edge.http, target, "");
        assert_eq!(format!("{} {}", &response.0[9..12], response.header("got-path")), expect, "{target}");
    }
}

#[test]
fn a_wildcard_matches_one_label_of_names_that_no_app_has() {
    let apps: [App<'_>; 2] = [
        ("/all", &[("PLAIN", "*.all.example/"), ("ROUTE", "*.all.example/safe"), ("ROUTE", "*.bare.example/")]),
        ("/own", &[("PLAIN", "own.all.example/in"), ("BACKEND_NETWORK_ALLOWED_ACL", "192.0.2.1")]),
    ];
    let edge = Edge::start(&apps, |config, node| {
        node.certificates.push(certificate(&config.directory, "all.pem", &["*.all.example"], true));
    });
    for (target, status) in [
        ("a.all.example/", "200"),
        ("B.All.example.:80/x", "200"),
        ("a.all.example/safe", "301"),
        ("a.bare.example/", "200"),
        ("own.all.example/in", "403"),
        ("own.all.example/", "404"),
        ("all.example/", "404"),
        (".all.example/", "404"),
        ("a.b.all.example/", "404"),
        ("a.all.example.org/", "404"),
        ("example/", "404"),
    ] {
        assert_eq!(&get(edge.http, target, "").0[9..12], status, "{target}");
    }
}

#[test]
fn a_route_redirects_once_all_edges_can_have_its_certificate() {
    let routes = ["web.example/", "none.example/", "new.example/", "a.all.example/", "old.example/"].map(|at| ("ROUTE", at));
    let edge = Edge::start(&[("/web", &[&routes[..], &[("PLAIN", "web.example/plain")]].concat())], |config, node| {
        let made = |name: &str, is_valid| certificate(&config.directory, &name.replace('*', "x"), &[name], is_valid);
        let new = Certificate { is_managed: true, is_new: true, ..made("new.example", true) };
        node.certificates.extend([new, made("*.all.example", true), made("old.example", false)]);
    });
    for (target, redirects) in [
        ("web.example/", true),
        ("a.all.example/", true),
        ("old.example/", true),
        ("web.example/plain", false),
        ("none.example/", false),
        ("new.example/", false),
    ] {
        let expect =
            if redirects { format!("https://{}:{}/", target.trim_end_matches('/'), edge.https) } else { String::new() };
        let response = get(edge.http, target, "");
        assert_eq!((response.header("location"), response.header("instance").is_empty()), (expect, redirects), "{target}");
        assert_ne!(get(edge.tls, target, "").header("instance"), "", "{target}");
    }
    assert_eq!(get(edge.tls, "new.example/", "sni: new.example").header("shown"), "new.example");
}

#[test]
fn only_challenges_for_the_names_of_the_cluster_get_its_thumbprint() {
    let token = "0123456789-abcdefghij_ABCDEFGHIJ";
    for has_client in [false, true] {
        let edge = Edge::start(&[("/web", &[("ROUTE", "web.example/")])], |config, _| {
            config.acme_challenges = has_client.then(|| ([127, 0, 0, 1], instance()).into());
        });
        let responds = |host: &str, token: &str| {
            let response = get(edge.http, &format!("{host}/.well-known/acme-challenge/{token}"), "");
            assert_eq!(response.0.contains("Thumb"), response.0.ends_with(&format!("\r\n\r\n{token}.Thumb-print_1")));
            response.0.contains("Thumb")
        };
        assert!(responds("new.example", token) && responds("NEW.example:80", token));
        assert_eq!(responds("web.example", token), !has_client, "the operator's client renews the operator's certificate");
        assert!(!responds("other.example", token));
        for wrong in ["", "short", &format!("{token}<b>"), &format!("{token}/x")] {
            assert!(!responds("new.example", wrong), "{wrong}");
        }
    }
}

#[test]
fn a_prefix_is_removed_once_and_added_to_the_redirects_of_the_app() {
    let prefixes = [("HTTP_BACKEND_PROXYPASS_PATH", "/shop"), ("HTTP_BACKEND_REVPROXY_PATH", "/shop")];
    let edge = Edge::start(&[("/web", &[WEB, prefixes[0], prefixes[1], ("HTTP_BACKEND_REDIR", "/")])], |_, _| {});
    for (path, expect) in
        [("/shop", "/"), ("/shop?a", "/?a"), ("/shop/a?b", "/a?b"), ("/shop/shop", "/shop"), ("/shops", "/shops"), ("/", "/")]
    {
        assert_eq!(get(edge.http, &format!("web.example{path}"), "").header("got-path"), expect, "{path}");
    }
    let own_tls = format!("https://web.example:{}", edge.https);
    for (port, host, location, expect) in [
        (edge.http, "web.example", "/in?a,b", "/shop/in?a,b"),
        (edge.http, "web.example", "/shop/in", "/shop/in"),
        (edge.http, "web.example", "in", "in"),
        (edge.http, "web.example", "//else.example/in", "//else.example/in"),
        (edge.http, "web.example", "http://else.example/in", "http://else.example/in"),
        (edge.http, "web.example", "http://web.example:9000/in", "http://web.example:9000/in"),
        (edge.http, "web.example", "http://web.example/in", "/shop/in"),
        (edge.http, "web.example", "http://web.example:80/in", "/shop/in"),
        (edge.tls, "web.example", "https://web.example:443/in", "/shop/in"),
        (edge.tls, "web.example", "HTTP://web.example:80?a", "/shop/?a"),
        (edge.http, "web.example:80", "http://web.example:80/in", "/shop/in"),
        (edge.service_ports[0], "[fd00::1]", "http://[fd00::1]:80/in", "/shop/in"),
        (edge.http, "web.example", "https://web.example:443/in", "https://web.example:443/shop/in"),
        (edge.http, "web.example", "http://www.example:80/in", "http://www.example:80/shop/in"),
        (edge.http, "web.example", "http://else.example:80/in", "http://else.example:80/in"),
        (edge.http, "web.example", "http://web.example:8080/in", "http://web.example:8080/in"),
        (edge.http, "web.example", "http://web.example:443/in", "http://web.example:443/in"),
        (edge.http, "web.example", "http://web.example", "/shop/"),
        (edge.http, "web.example", "http://web.example?to=/a?b", "/shop/?to=/a?b"),
        (edge.http, "web.example", "http://web.example//else.example/in", "/shop/else.example/in"),
        (edge.http, "web.example", "http://www.example?to=/a", "http://www.example/shop/?to=/a"),
        (edge.http, "web.example", "http://www.example", "http://www.example/shop/"),
        (edge.http, "Web.example:8080", "http://WEB.example:8080/In", "/shop/In"),
        (edge.http, "web.example:8080", "http://web.example/in", "/shop/in"),
        (edge.service_ports[0], "10.0.0.1:10000", "http://10.0.0.1:10000/in", "/shop/in"),
        (edge.tls, "web.example", "http://web.example/in", "/shop/in"),
        (edge.tls, "web.example", "https://web.example/in", "/shop/in"),
        (edge.http, "web.example", "https://web.example/in", "https://web.example/shop/in"),
        (edge.http, "web.example", &format!("{own_tls}/in"), &format!("{own_tls}/shop/in")),
        (edge.http, "web.example", "http://www.example/in", "http://www.example/shop/in"),
        (edge.http, "web.example", "http://www.example/shop/in", "http://www.example/shop/in"),
    ] {
        assert_eq!(
            get(port, &format!("{host}/shop/"), &format!("go-to: {location}")).header("location"),
            expect,
            "{host} {location}"
        );
    }
}

#[test]
fn a_browser_stays_with_one_instance_of_each_sticky_app() {
    let sticky = ("STICKY", "true");
    let edge = Edge::start(&[("/web", &[WEB, sticky]), ("/api", &[WEB, sticky, ("PATH", "/api")])], |_, _| {});
    let by_path = [(edge.http, "web.example/"), (edge.http, "web.example/api")];
    for targets in [by_path, [(edge.service_ports[0], "edge/"), (edge.service_ports[1], "edge/")]] {
        let (mut jar, mut instances) = (BTreeMap::new(), BTreeSet::new());
        for (port, target) in targets.repeat(4) {
            let cookies: Vec<String> = jar.iter().map(|(name, value)| format!("{name}={value}")).collect();
            let response = get(port, target, &format!("cookie: a=1; {}", cookies.join("; ")));
            let set = response.header("set-cookie");
            jar.extend(set.split(';').next().unwrap().split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned())));
            instances.insert(response.header("instance"));
        }
        assert_eq!((instances.len(), jar.len()), (2, 2), "{jar:?}");
    }

    let first = get(edge.http, "web.example/", "");
    let value = first.header("set-cookie").split(['=', ';']).nth(1).unwrap().to_owned();
    for _ in 0..3 {
        let response = get(edge.http, "web.example/", &format!("cookie: a=1; drover={value}"));
        assert_eq!(response.header("instance"), first.header("instance"), "the cookie of earlier releases counts");
        assert_eq!(response.header("got-cookie"), format!("a=1; drover={value}"));
    }
}

#[test]
fn a_client_may_pause_as_long_as_the_timeout_of_its_app() {
    let edge = Edge::start(&[("/slow", &[("VHOST", "slow.example"), ("TIMEOUT", "5m")]), ("/web", &[WEB])], |_, _| {});
    let start = |port: u16, host: &str| {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        write!(stream, "POST / HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\ncontent-length: 2\r\n\r\na").unwrap();
        stream
    };
    let paused = [edge.http, edge.tls, edge.service_ports[0]].map(|port| start(port, "slow.example"));
    // The pause lasts until the clients of another app have timed out, one after the other.
    for port in [edge.http, edge.service_ports[1]] {
        let mut text = String::new();
        let result = start(port, "web.example").read_to_string(&mut text);
        assert!(
            !result.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock) && !text.ends_with("done"),
            "{text}"
        );
    }
    for mut stream in paused {
        let mut text = String::new();
        stream.write_all(b"b").unwrap();
        stream.read_to_string(&mut text).unwrap();
        assert!(text.ends_with("done"), "{text}");
    }
}

#[test]
fn certificates_are_chosen_in_the_documented_order() {
    let edge = |files: &[(&str, &[&str], bool)]| {
        Edge::start(&[], |config, node| {
            let made = files.iter().map(|(file, names, is_valid)| certificate(&config.directory, file, names, *is_valid));
            node.certificates = made.rev().collect();
        })
    };
    let shown = |edge: &Edge, name: &str| {
        let header = if name.is_empty() { String::new() } else { format!("sni: {name}") };
        get(edge.tls, "edge/", &header).header("shown")
    };
    let many = edge(&[
        ("a-expired.pem", &["old.shop.example", "both.example", "only.example"], false),
        ("b-wildcard.pem", &["*.shop.example"], true),
        ("c-wildcard.pem", &["*.shop.example", "shop.example"], true),
        ("d-exact.pem", &["www.shop.example", "both.example"], true),
        ("e-exact.pem", &["www.shop.example"], true),
    ]);
    for (name, expect) in [
        ("", "b-wildcard.pem"),
        ("unknown.example", "b-wildcard.pem"),
        ("www.shop.example", "d-exact.pem"),
        ("WWW.Shop.example", "d-exact.pem"),
        ("new.shop.example", "b-wildcard.pem"),
        ("old.shop.example", "b-wildcard.pem"),
        ("shop.example", "c-wildcard.pem"),
        ("both.example", "d-exact.pem"),
        ("only.example", "a-expired.pem"),
    ] {
        assert_eq!(shown(&many, name), expect, "{name}");
    }
    let with_default = edge(&[("a.pem", &["a.example"], true), ("default.pem", &["a.example", "b.example"], true)]);
    assert_eq!(["", "a.example", "b.example"].map(|name| shown(&with_default, name)), ["default.pem", "a.pem", "default.pem"]);
}

/// The password of both is `open`.
const ANN: &str = "ann:$2y$05$aaaaaaaaaaaaaaaaaaaaaeJtygZhJmLdKN.pUc/sWYByjX95RpUYa";
const BOB: &str = "bob:$6$abc$132.ZssFECJbteOErdsJBapap5T2lJpxN9gaXW4Gda/OJ7OuODHLLjlk3EFMD.7m0jvKSRJUeUfHQ7dyDrH2A.";

#[test]
fn every_spelling_of_a_protected_path_needs_its_password() {
    let [ann, bob] = [ANN, BOB].map(|user| json!({"basicAuth": {"realm": "Ann's #1 $A 5%", "users": [user]}}).to_string());
    let open = ["web.example/", "web.example/admin/open", "www.example/", "*.all.example/open"].map(|at| ("PLAIN", at));
    let closed = [("web.example/admin", &ann), ("web.example/bob", &bob), ("*.all.example/", &ann)];
    let closed = closed.map(|(at, options)| [("PLAIN", at), ("OPTIONS", options.as_str())]).concat();
    let tls = [("ROUTE", "web.example/tls"), ("OPTIONS", &ann)];
    let edge = Edge::start(&[("/web", &[&open[..], &closed].concat()), ("/tls", &tls)], |_, _| {});
    // No password, a wrong one, Ann's and Bob's.
    let logins =
        ["", "authorization: Basic YW5uOm5v", "authorization: Basic YW5uOm9wZW4=", "authorization: Basic Ym9iOm9wZW4="];
    for (host, paths, expect) in [
        ("web.example", "/ /a%20b /100%25 /a?//../admin /admin/open /admin/open/a", "200 200 200 200"),
        ("web.example", "/admin /admin/a /admin?a /ADMIN /%61dmin /admin%2fa /admin.php /admin/opens", "401 401 200 401"),
        ("web.example", "/bob", "401 401 401 200"),
        (
            "web.example",
            r"//admin /./admin /a/%2e%2e/admin /a/..;/admin /\admin /%61dmin/%zz /a%00/../admin",
            "401 401 401 401",
        ),
        ("web.example", "/admin/open/.. /admin/open/%252e%252e/a /bob/../admin", "401 401 401 401"),
        ("web.example", "/tls", "301 301 301 301"),
        ("www.example", "/admin //a", "200 200 200 200"),
        ("a.all.example", "/open /open/a", "200 200 200 200"),
        ("a.all.example", "/ /open/../a", "401 401 200 401"),
        ("web.example,www.example", "/admin", "400 400 400 400"),
    ] {
        for path in paths.split(' ') {
            let statuses = logins.map(|login| get(edge.http, &format!("{host}{path}"), login).0[9..12].to_owned());
            assert_eq!(statuses.join(" "), expect, "{host}{path}");
        }
    }
    assert_eq!(&exchange(edge.http, "GET /admin HTTP/1.0\r\nhost: web.example/a\r\n\r\n").0[9..12], "400");
    assert_eq!(get(edge.tls, "web.example/tls", "").header("www-authenticate"), "Basic realm=\"Ann's #1 $A 5%\"");
}

#[test]
fn a_route_redirects_strips_its_prefix_sets_headers_and_compresses() {
    let (text, long) = (r#"'self'  "a" \n #1 ${HOME} %[src] 5% if { x } \"#, "a".repeat(4000));
    let redirects = [("/", "/start#'%20"), ("/old/*", "https://b.example/%20/*"), ("/up/*", "/*"), ("/gone*", "/")];
    let options = json!({
        "redirects": redirects.map(|(from, to)| json!({"from": from, "to": to, "permanent": from == "/"})),
        "stripPrefix": "/api", "compress": true,
        "requestHeaders": {"X-Text": text, "X-User": "", "X-Word": "if"},
        "responseHeaders": {"X-Text": text, "Instance": "", "X-Long": long},
    });
    let routes = [("PLAIN", "www.example/"), ("PLAIN", "web.example/"), ("OPTIONS", &options.to_string())];
    let edge = Edge::start(&[("/web", &routes)], |_, _| {});
    let seen = |target| {
        let response = get(edge.http, target, "x-user: root|x-text: own");
        let headers = ["got-path", "got-x-text", "got-x-user", "got-x-word", "x-text"].map(|name| response.header(name));
        (headers.join("|"), response.header("instance").is_empty())
    };
    assert_eq!(seen("web.example/api/api?a"), (format!("/api?a|{text}||if|{text}"), true));
    assert_eq!(seen("www.example/api"), ("/api|own|root||".to_owned(), false));
    for (path, expect) in [
        ("/", "308 /start#'%20"),
        ("/old/", "307 https://b.example/%20/"),
        ("/old/a/b?c", "307 https://b.example/%20/a/b?c"),
        ("/up/", "307 /"),
        (r"/up//\/b.example", "307 /b.example"),
        ("/gone/a", "307 /"),
        ("/older", "200 "),
    ] {
        let response = get(edge.http, &format!("web.example{path}"), "");
        assert_eq!(format!("{} {}", &response.0[9..12], response.header("location")), expect, "{path}");
    }
    let gzip = "accept-encoding: gzip";
    for (kind, headers, encoding) in [("text/html", gzip, "gzip"), ("text/html", "", ""), ("text/event-stream", gzip, "")] {
        let response = get(edge.http, &format!("web.example/large/{kind}"), headers);
        assert_eq!(
            (response.header("content-encoding").as_str(), response.header("x-long").len()),
            (encoding, long.len()),
            "{kind}"
        );
        assert_eq!(response.0.len() > 100_000, encoding.is_empty(), "{kind}");
    }
}

fn send(port: u16, method: &str, target: &str, headers: &str) -> Response {
    exchange(port, &request(target, headers).replacen("GET", method, 1))
}

#[test]
fn the_routes_of_an_old_version_are_no_way_around_a_password() {
    let ann = json!({"basicAuth": {"realm": "a", "users": [ANN]}}).to_string();
    let (at, closed, next) = (|route| ("PLAIN", route), ("OPTIONS", ann.as_str()), ("NEXT", ""));
    let moved = [at("web.example/"), at("web.example/admin"), closed, next, at("web.example/"), at("web.example/new"), closed];
    let widened = [at("a.all.example/"), next, at("*.all.example/"), closed];
    let left = [at("shop.example/api"), at("old.example/"), next, at("api.example/")];
    let apps: [App<'_>; 4] =
        [("/moved", &moved), ("/widened", &widened), ("/left", &left), ("/shop", &[at("shop.example/"), closed])];
    let edge = Edge::start(&apps, |_, _| {});
    for (targets, expect) in [
        ("web.example/ old.example/", "200"),
        ("web.example/admin web.example/%61dmin web.example/ADMIN a.all.example/ shop.example/api", "401"),
    ] {
        targets.split(' ').for_each(|target| assert_eq!(&get(edge.http, target, "").0[9..12], expect, "{target}"));
    }
}

#[test]
fn a_page_of_an_allowed_origin_can_use_a_route_with_a_password() {
    let auth = json!({"realm": "a", "users": [ANN]});
    let allowing =
        json!({"basicAuth": auth, "responseHeaders": {"Access-Control-Allow-Origin": "https://a.example"}}).to_string();
    let closed = json!({"basicAuth": auth}).to_string();
    let routes = [("PLAIN", "web.example/"), ("OPTIONS", &allowing), ("PLAIN", "www.example/"), ("OPTIONS", &closed)];
    let edge = Edge::start(&[("/web", &routes)], |_, _| {});
    let preflight =
        "origin: https://a.example|access-control-request-method: PUT|access-control-request-headers: authorization, x-a";
    let response = send(edge.http, "OPTIONS", "web.example/", preflight);
    let allowed = ["origin", "methods", "headers"].map(|name| response.header(&format!("access-control-allow-{name}")));
    assert_eq!((&response.0[9..12], allowed.join("|").as_str()), ("204", "https://a.example|PUT|authorization, x-a"));
    assert_eq!(response.header("instance"), "", "the app gets nothing without a password");
    for (method, target, headers) in
        [("OPTIONS", "web.example/", ""), ("GET", "web.example/", preflight), ("OPTIONS", "www.example/", preflight)]
    {
        assert_eq!(&send(edge.http, method, target, headers).0[9..12], "401", "{method} {target}");
    }
}

#[test]
fn an_app_works_in_a_browser_below_a_stripped_prefix() {
    let routes = [("PLAIN", "web.example/"), ("OPTIONS", r#"{"stripPrefix": "/tool"}"#)];
    let edge = Edge::start(&[("/web", &routes)], |config, _| config.trusted_balancers = Some(networks(&[])));
    for (method, path, headers, expect) in [
        ("GET", "/tool", "", "301 /tool/  "),
        ("GET", "/tool?a=1", "", "301 /tool/?a=1  "),
        ("POST", "/tool", "", "200  / /tool"),
        ("GET", "/tool", "upgrade: websocket", "200  / /tool"),
        ("GET", "/tool/a", "x-forwarded-prefix: /forged", "200  /a /tool"),
        ("GET", "/tools", "x-forwarded-prefix: /forged|go-to: /in", "200 /in /tools "),
        ("GET", "/tools", "go-to: http://web.example/in", "200 http://web.example/in /tools "),
        ("GET", "/tool/a", "go-to: /in?b", "200 /tool/in?b /a /tool"),
        ("GET", "/tool/a", "go-to: /", "200 /tool/ /a /tool"),
        ("GET", "/tool/a", "go-to: http://web.example/in", "200 /tool/in /a /tool"),
        ("GET", "/tool/a", "go-to: /tool/in", "200 /tool/in /a /tool"),
        ("GET", "/tool/a", "go-to: /tool", "200 /tool /a /tool"),
        ("GET", "/tool/a", "go-to: https://else.example/in", "200 https://else.example/in /a /tool"),
    ] {
        let response = send(edge.http, method, &format!("web.example{path}"), headers);
        let seen = ["location", "got-path", "got-x-forwarded-prefix"].map(|name| response.header(name)).join(" ");
        assert_eq!(format!("{} {seen}", &response.0[9..12]), expect, "{method} {path} {headers}");
    }
    let cookies =
        ["a=1; Path=/", "b=2", "c=3; path=/admin; Expires=Thu, 01 Jan 2099 00:00:00 GMT", "d=4; Path=/tool/x", "e=path=/x"];
    let kept = cookies.map(|cookie| format!("keep: {cookie}")).join("|");
    assert_eq!(
        get(edge.http, "web.example/tool/", &kept).header("set-cookie"),
        format!("{}, {}; Path=/tool", cookies.join(", "), cookies[2])
    );
    assert_eq!(get(edge.http, "web.example/", &kept).header("set-cookie"), cookies.join(", "));
}

#[test]
fn the_redirect_to_https_keeps_the_method_of_a_form() {
    let edge = Edge::start(&[("/web", &[("ROUTE", "web.example/")])], |_, _| {});
    assert_eq!(["GET", "POST"].map(|method| send(edge.http, method, "web.example/", "").0[9..12].to_owned()), ["301", "308"]);
}
