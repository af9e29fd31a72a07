//! The rules of HTTP backends: what an app learns about its client, and what the labels redirect and rewrite.
//!
//! The rules of [`forwarding`] run first. They set `txn.secure` if the client uses TLS, and `txn.forwarded` if a load balancer
//! has named the client's protocol. `txn.host` is only set on the ports for host names.

use super::options::Options;
use crate::certificate_list::Coverage;
use crate::config::EdgeConfig;
use crate::files::digest_of;
use drover_core::decide::services::labels::Rule;
use drover_core::model::apps::route::is_wildcard;

/// Networks whose load balancers are trusted, unless the operator names others.
const PRIVATE_NETWORKS: [&str; 7] =
    ["10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "::1/128", "fc00::/7"];

/// Headers from which web frameworks take the client's address, protocol, host name, port or prefix.
const FORWARDING_HEADERS: [&str; 8] = [
    "Forwarded",
    "X-Forwarded-For",
    "X-Forwarded-Host",
    "X-Forwarded-Port",
    "X-Forwarded-Prefix",
    "X-Forwarded-Proto",
    "X-Forwarded-Scheme",
    "X-Forwarded-Ssl",
];

/// Completes the headers of a trusted load balancer. If it has sent none, they describe the connection to this edge. In a list,
/// the first value is from the balancer that is nearest to the client.
const COMPLETION: &str = r#"acl has_proto req.hdr(x-forwarded-proto) -m found
acl has_port req.hdr(x-forwarded-port) -m found
acl secure req.hdr(x-forwarded-proto,1) -m str -i https wss
http-request set-header X-Forwarded-Host %[req.fhdr(host)] if { req.fhdr(host) -m found } !{ req.hdr(x-forwarded-host) -m found }
http-request set-header X-Forwarded-Proto https if !has_proto { req.hdr(forwarded,1) -m sub -i proto=https 'proto="https' }
http-request set-header X-Forwarded-Proto http if !has_proto { req.hdr(forwarded,1) -m sub -i proto=http 'proto="http' }
http-request set-var(txn.forwarded) bool(true) if has_proto
http-request set-header X-Forwarded-Port %[req.hdr(x-forwarded-host,1),port_only] if has_proto !has_port { req.hdr(x-forwarded-host,1),port_only -m int gt 0 }
http-request set-header X-Forwarded-Port 443 if secure !has_port
http-request set-header X-Forwarded-Port 80 if has_proto !has_port
http-request set-header X-Forwarded-Port %[dst_port] unless has_port
http-request set-header X-Forwarded-Proto https if !has_proto { ssl_fc } || !has_proto { fc_rcvd_proxy } { dst_port 443 }
http-request set-header X-Forwarded-Proto http unless has_proto
http-request set-var(txn.secure) bool(true) if secure
option forwardfor"#;

/// The rules that all HTTP backends share.
pub(super) fn forwarding(config: &EdgeConfig) -> Vec<String> {
    let (networks, trusts_proxies): (Vec<&str>, bool) = match &config.trusted_balancers {
        Some(named) => (named.iter().map(String::as_str).collect(), config.proxies.is_subset(named)),
        None => (PRIVATE_NETWORKS.into(), true),
    };
    let mut lines = vec!["acl balancer always_false".to_owned()];
    // With the PROXY protocol, `src` is the address of the balancer's client.
    lines.extend(networks.iter().map(|network| format!("acl balancer src {network}")));
    lines.extend((trusts_proxies && !config.proxies.is_empty()).then(|| "acl balancer fc_rcvd_proxy".to_owned()));
    lines.extend(FORWARDING_HEADERS.map(|header| format!("http-request del-header {header} unless balancer")));
    lines.extend(COMPLETION.lines().map(str::to_owned));
    lines
}

/// The rules of the backend `name`. `https` is the TLS port for host names, if it is open, and `certified` has the names for which
/// clients can use it.
pub(super) fn rules(
    name: &str,
    rule: &Rule,
    options: &Options<'_>,
    config: &EdgeConfig,
    https: Option<u16>,
    certified: &Coverage<'_>,
) -> Vec<String> {
    let mut lines = Vec::new();
    // An instance may close a connection while a request is being sent on it.
    lines.push("retry-on conn-failure empty-response".to_owned());
    lines.push("http-request disable-l7-retry unless { method GET HEAD OPTIONS }".to_owned());
    if !rule.networks.is_empty() {
        lines.push("http-request deny unless allowed".to_owned());
    }
    if rule.redirects_to_https && rule.is_route() {
        // A route is served over plain HTTP until its host name has a certificate.
        let hosts: Vec<&String> = rule.hosts.iter().filter(|host| https.is_some() && certified.get(host).is_some()).collect();
        if !hosts.is_empty() {
            let variable = |host| if is_wildcard(host) { "wildcard" } else { "host" };
            lines.extend(hosts.iter().map(|host| format!("acl certified var(txn.{}) -m str {host}", variable(host))));
            lines.extend(redirect_to_https(config, https).into_iter().flat_map(|line| keeping_method(line + " certified")));
        }
        lines.extend(redirect_to_https(config, None).into_iter().flat_map(keeping_method));
    } else if rule.redirects_to_https {
        lines.extend(redirect_to_https(config, https));
    }
    lines.extend(options.preflight(rule));
    if let Some(auth) = &rule.auth {
        lines.push(format!("http-request auth realm \"{}\" unless {{ http_auth({name}) }}", auth.realm));
    }
    lines.extend(options.rules());
    if let Some(home) = rule.home.as_ref().filter(|home| *home != "/") {
        lines.push(format!("http-request redirect location {home} code 301 if {{ path / }}"));
    }
    if let Some(strip) = options.strip_prefix().or(rule.strip.as_ref()) {
        // In the other order, `/shop/shop` would lose the prefix twice.
        lines.push(format!("http-request set-path / if {{ path {strip} }}"));
        lines.push(format!("http-request set-path %[path,bytes({})] if {{ path_beg {strip}/ }}", strip.len()));
    }
    match (&rule.prepend, options.strip_prefix()) {
        (Some(prefix), _) => lines.extend(prefix_redirects(rule, prefix, "", https)),
        (None, Some(prefix)) => lines.extend(prefix_redirects(rule, prefix, " { var(txn.stripped) -m found }", https)),
        (None, None) => {}
    }
    if rule.has_hsts {
        lines.push(
            "http-after-response set-header Strict-Transport-Security max-age=15768000 if { var(txn.secure) -m found }"
                .to_owned(),
        );
    }
    if rule.is_sticky {
        lines.extend(sticky(name));
    }
    lines
}

/// Redirects only if something serves HTTPS: this edge, or a balancer that the operator has named.
fn redirect_to_https(config: &EdgeConfig, https: Option<u16>) -> Vec<String> {
    let redirect = |port: &str, condition: &str| {
        format!(
            "http-request redirect prefix https://%[var(txn.host)]{port} code 301 \
             if {{ var(txn.host) -m found }} !{{ var(txn.secure) -m found }}{condition}"
        )
    };
    match (config.http_port, https) {
        // A client that has used another port than the edge's has come through a balancer, and cannot reach the edge's TLS port.
        (Some(http), Some(https)) if https != 443 => {
            vec![redirect(&format!(":{https}"), &format!(" {{ req.hdr(x-forwarded-port,1) -m str {http} }}")), redirect("", "")]
        }
        (_, Some(_)) => vec![redirect("", "")],
        (_, None) if config.trusted_balancers.is_some() => vec![redirect("", " { var(txn.forwarded) -m found }")],
        (_, None) => Vec::new(),
    }
}

/// After a 301, a browser would repeat a POST as a GET without its body.
fn keeping_method(redirect: String) -> [String; 2] {
    [redirect.replace(" code 301 ", " code 308 ") + " !METH_GET", redirect]
}

/// Adds `prefix` to the path of each redirect that leads to the app itself, if `condition` holds.
///
/// A redirect to the host of the request becomes relative, because the app may not know the client's protocol and port. One to
/// another of its host names, or from HTTP to HTTPS, keeps its origin: without that it would be a loop.
///
/// No rule has a regular expression: HAProxy compiles those to machine code, which the agent's sandbox forbids during the validation.
fn prefix_redirects(rule: &Rule, prefix: &str, condition: &str, https: Option<u16>) -> Vec<String> {
    let location = "res.fhdr(location)";
    let mut lines = vec![
        "http-request set-var(txn.authority) req.fhdr(host),lower".to_owned(),
        "http-request set-var(txn.name) req.fhdr(host),host_only,rtrim(.)".to_owned(),
        format!(
            "http-response set-var(txn.target) {location},field(3,/?),lower if {{ {location} -m beg -i http:// https:// }}{condition}"
        ),
        "acl same_host var(txn.target),strcmp(txn.authority) -m int eq 0".to_owned(),
        "acl same_host var(txn.target),strcmp(txn.name) -m int eq 0".to_owned(),
    ];
    // The default port of a scheme is the same as none.
    lines.extend([("http", 80), ("https", 443)].map(|(scheme, port)| {
        format!(
            "http-response set-var(txn.target) var(txn.target),host_only \
             if !same_host {{ {location} -m beg -i {scheme}:// }} {{ var(txn.target) -m end :{port} }}"
        )
    }));
    for host in &rule.hosts {
        let with_port = https.map(|port| format!(" {host}:{port}")).unwrap_or_default();
        lines.push(format!("acl own_host var(txn.target) -m str {host}{with_port}"));
    }
    lines.extend([
        "acl own_host var(txn.target),strcmp(txn.authority) -m int eq 0".to_owned(),
        // What follows the authority, without the first slash.
        format!("http-response set-var(txn.rest) {location},field(4,/,0)"),
        format!("http-response set-var-fmt(txn.rest) ?%[{location},field(2,?,0)] if {{ {location},field(3,/) -m sub ? }}"),
        format!(
            "http-response set-header Location /%[var(txn.rest),ltrim(/)] \
             if same_host {{ var(txn.secure) -m found }} || same_host {{ {location} -m beg -i http:// }}"
        ),
        format!(
            "http-response set-header Location %[{location},field(1,/)]//%[{location},field(3,/?)]{prefix}/%[var(txn.rest)] \
             if own_host !{{ {location} -m beg / }} !{{ str(/),concat(,txn.rest) -m beg {prefix}/ }}"
        ),
        format!(
            "http-response set-header Location {prefix}%[{location}] \
             if {{ {location} -m beg / }} !{{ {location} -m beg // {prefix}/ {prefix}? }} !{{ {location} -m str {prefix} }}{condition}"
        ),
    ]);
    lines
}

/// Each backend has a cookie of its own, because a browser has one value of a cookie for all paths and ports of a host. The
/// value is derived from address, port and key, so it is the same on all edges.
fn sticky(name: &str) -> [String; 3] {
    let cookie = format!("drover_{}", digest_of(name.as_bytes()));
    [
        // Earlier releases set the same value in the cookie `drover`.
        format!(
            "http-request add-header Cookie {cookie}=%[req.cook(drover)] \
             if {{ req.cook(drover) -m found }} !{{ req.cook({cookie}) -m found }}"
        ),
        format!("cookie {cookie} insert indirect nocache httponly dynamic"),
        format!("dynamic-cookie-key {name}"),
    ]
}
