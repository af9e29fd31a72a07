use super::*;
use crate::decide::services::ServiceRoute;
use crate::model::apps::route::Route;

fn read(labels: &[(&str, &str)]) -> Labels {
    let port = |port| ServicePort { port, name: None, tcp: true, udp: false, has_http_check: false, labels: BTreeMap::new() };
    let labels = labels.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    Labels::read(&ServiceDefinition { labels, ports: vec![port(10_000), port(10_001)], ..ServiceDefinition::default() })
}

fn check(labels: &[(&str, &str)], expect: &str) {
    let Labels { rules, errors, .. } = read(labels);
    let served: Vec<String> = rules.iter().map(|rule| rule.origin.to_string().replace("port ", "")).collect();
    let served = format!("serves [{}]", served.join(", "));
    let actual = errors.iter().map(ToString::to_string).chain([served]).collect::<Vec<_>>().join("\n");
    assert!(actual.contains(expect), "{labels:?}: {actual}");
}

#[test]
fn which_ports_are_served() {
    check(&[], "serves []");
    check(&[("OTHER", "x")], "serves []");
    check(&[("HAPROXY_GROUP", "external")], "serves [0, 1]");
    check(&[("HAPROXY_0_VHOST", "a.example.org")], "serves [0]");
    check(&[("HAPROXY_GROUP", "external"), ("HAPROXY_1_ENABLED", "false")], "serves [0]");
    // An error disables its port, and one that belongs to no port disables all.
    check(&[("HAPROXY_GROUP", "external"), ("HAPROXY_1_AUTH", "x")], "serves [0]");
    check(&[("HAPROXY_GROUP", "external"), ("HAPROXY_AUTH", "x")], "serves []");
    // An idle label changes nothing.
    for idle in [
        ("HAPROXY_0_PATH", "/a"),
        ("HAPROXY_0_STICKY", "true"),
        ("HAPROXY_0_REDIRECT_TO_HTTPS", "true"),
        ("HAPROXY_2_PORT", "1"),
    ] {
        let Labels { rules, errors, .. } = read(&[("HAPROXY_GROUP", "external"), idle]);
        assert_eq!(rules, read(&[("HAPROXY_GROUP", "external")]).rules, "{idle:?}");
        assert!(errors.len() == 1 && errors[0].tolerance == Tolerance::Idle, "{errors:?}");
    }
    let groups = |labels: &[(&str, &str)]| -> Vec<String> {
        read(labels).rules.iter().map(|rule| rule.groups.iter().cloned().collect::<Vec<_>>().join("+")).collect()
    };
    assert_eq!(groups(&[("HAPROXY_GROUP", "external, inner"), ("HAPROXY_1_GROUP", "inner")]), ["external+inner", "inner"]);
    assert_eq!(groups(&[("HAPROXY_0_VHOST", "a.example.org")]), [""]);
}

#[test]
fn two_ports_of_an_app_cannot_request_the_same() {
    let host = ("HAPROXY_0_VHOST", "a.example.org,b.example.org");
    let same = "/labels/HAPROXY_1_VHOST: b.example.org/ belongs to port 0 of this app: choose another host name";
    check(&[host, ("HAPROXY_1_VHOST", "b.example.org")], same);
    check(&[host, ("HAPROXY_1_VHOST", "b.example.org"), ("HAPROXY_1_PATH", "/b")], "serves [0, 1]");
    check(&[host, ("HAPROXY_1_PORT", "10000")], "/labels/HAPROXY_1_PORT: port 10000 belongs to port 0 of this app");
    let many = |count| (0..count).map(|n| format!("h{n}")).collect::<Vec<_>>().join(" ");
    let (half, rest) = (many(HOSTS_MAX / 2), many(HOSTS_MAX / 2 + 1));
    let split = |hosts| [("HAPROXY_0_VHOST", half.as_str()), ("HAPROXY_1_VHOST", hosts), ("HAPROXY_1_PATH", "/x")];
    check(&split(&half), "serves [0, 1]");
    check(&split(&rest), "/labels/HAPROXY_1_VHOST: has too many host names");
    let all = many(HOSTS_MAX + 1);
    check(&[("HAPROXY_0_VHOST", all.as_str()), ("HAPROXY_1_MODE", "tcp")], "serves [1]");
}

#[test]
fn a_route_has_the_settings_of_its_port() {
    let read = |labels: &[(&str, &str)]| {
        let port =
            ServicePort { port: 10_000, name: None, tcp: true, udp: false, has_http_check: false, labels: BTreeMap::new() };
        let route =
            |path: &str, target| ServiceRoute { route: Route { path: path.into(), ..Route::new("a.org".into()) }, target };
        let routes = vec![route("/api", Target::Declared(0)), route("/", Target::Number(80))];
        let labels = labels.iter().map(|(name, value)| (format!("HAPROXY_{name}"), (*value).to_owned())).collect();
        let Labels { rules, errors, .. } =
            Labels::read(&ServiceDefinition { labels, ports: vec![port], routes, earlier: Vec::new() });
        let rules = rules.iter().map(|rule| format!("{} {} {}", rule.origin, rule.port(), rule.is_sticky));
        rules.chain(errors.into_iter().map(|error| error.reason)).collect::<Vec<_>>().join(", ")
    };
    assert_eq!(read(&[]), "route 0 0 false, route 1 0 false");
    assert_eq!(read(&[("0_STICKY", "true")]), "route 0 0 true, route 1 0 false, port 0 10000 true");
    assert_eq!(read(&[("0_STICKY", "true"), ("0_ENABLED", "false")]), "route 0 0 true, route 1 0 false");
    assert_eq!(read(&[("0_AUTH", "x")]), "route 1 0 false, does not have three parts");
    assert_eq!(read(&[("AUTH", "x")]), "is not known");
    for path in ["/api", "/api/"] {
        let expect = format!("route 0 0 false, route 1 0 false, a.org{path} belongs to route 0 of this app");
        assert_eq!(read(&[("0_VHOST", "a.org"), ("0_PATH", path)]), expect);
    }
}

#[test]
fn labels_of_a_udp_port_are_errors_unless_they_disable_it() {
    let port = |tcp| ServicePort { port: 10_000, name: None, tcp, udp: !tcp, has_http_check: false, labels: BTreeMap::new() };
    for (name, value, expect) in [
        ("HAPROXY_1_PORT", "53", &["/labels/HAPROXY_1_PORT: belongs to a port for UDP only, which edges do not serve"][..]),
        ("HAPROXY_1_ENABLED", "false", &[]),
        ("HAPROXY_0_PORT", "53", &[]),
    ] {
        let labels = [("HAPROXY_GROUP", "external"), (name, value)].map(|(name, value)| (name.to_owned(), value.to_owned()));
        let read = Labels::read(&ServiceDefinition {
            labels: labels.into(),
            ports: vec![port(true), port(false)],
            ..ServiceDefinition::default()
        });
        assert_eq!((read.rules.len(), read.rules[0].origin), (1, Origin::Labels(0)), "{name}");
        let errors: Vec<String> = read.errors.iter().map(|error| format!("{}: {}", error.path, error.reason)).collect();
        assert_eq!(errors, expect, "{name}");
    }
}

#[test]
fn every_error_has_a_path_and_a_fix() {
    let check = |name: &str, value: &str, expect: &str| {
        check(&[("HAPROXY_0_MODE", "http"), ("HAPROXY_1_VHOST", "b.example.org"), (name, value)], expect);
    };
    check("HAPROXY_0_VHOST", "a.example.org:80", "/labels/HAPROXY_0_VHOST: \"a.example.org:80\" is not a host name: use");
    check("HAPROXY_0_VHOST", "*.example.org", "list each host name");
    check("HAPROXY_0_VHOST", "a\nfrontend x", "is not a host name");
    check("HAPROXY_0_PATH", "/a", "/labels/HAPROXY_0_PATH: has no effect without a host name: set HAPROXY_n_VHOST");
    check("HAPROXY_1_PATH", "api", "\"api\" is not a path");
    check("HAPROXY_1_PATH", "-i /api", "leave out -i");
    check("HAPROXY_1_PATH", "/%[env(HOME)]", "is not a path");
    check("HAPROXY_0_PORT", "x", "is not a port");
    check("HAPROXY_0_BALANCE", "rdp-cookie", "use one of roundrobin");
    check("HAPROXY_0_STICKY", "ture", "neither true nor false");
    check("HAPROXY_0_SSL_CERT", "/etc/a b", "not a plain absolute path");
    check("HAPROXY_0_BIND_OPTIONS", "accept-proxy\nuser root", "no option of bind needs");
    check("HAPROXY_0_BIND_ADDR", "10.0.0.1", "only the operator");
    check("HAPROXY_0_BACKEND_HTTP_OPTIONS", "  option x", "is text of HAProxy's configuration");
    check("HAPROXY_HTTP_FRONTEND_HEAD", "x", "is text of HAProxy's configuration");
    check("HAPROXY_DEPLOYMENT_GROUP", "x\nuser root", "/labels/HAPROXY_DEPLOYMENT_GROUP: is not a name");
    check("HAPROXY_DEPLOYMENT_COLOR", "blue", "is not known");
    check("HAPROXY_0_VHSOT", "x", "is not known");
    check("HAPROXY_2_VHOST", "a.example.org", "the app has no port 2: ports count from 0, and this app has 2");
    check("HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", "10.0.0.0/33", "is not a network");
    check("HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL", " ", "names no network");
    check("HAPROXY_0_AUTH", "realm:user:secret", "is not encrypted");
    check("HAPROXY_0_AUTH", "realm:user", "does not have three parts");
    super::tests::check(
        &[("HAPROXY_0_INSTANCE_PROTOCOL", "h2")],
        "is for HTTP, and this port is served as plain TCP: set HAPROXY_n_MODE",
    );
}

#[test]
fn password_hashes_that_block_haproxy_are_rejected() {
    let hash = "a".repeat(86);
    assert!(values::is_hash(&format!("$6$salt${hash}")));
    assert!(!values::is_hash(&format!("$6$rounds=999999999$salt${hash}")));
    assert!(!values::is_hash("$2y$31$abcdefghijklmnopqrstuv"));
    assert!(!values::is_hash("secret"));
}
