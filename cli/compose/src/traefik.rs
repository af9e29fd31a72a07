//! The labels of a service. Those of Traefik that route host names become routes.

use crate::app::App;
use crate::field::Field;
use crate::network::listening;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Most routes of an app, and so the most alternatives of a rule.
const ROUTES_MAX: usize = 100;

/// Deepest nesting of parentheses in a rule.
const DEPTH_MAX: usize = 16;

const SECURE_ENTRY_POINTS: [&str; 3] = ["websecure", "https", "web-secure"];

/// The labels that start with `traefik.`, by the rest of their names in lower case.
type Labels<'a> = BTreeMap<String, Field<'a>>;

/// One alternative of a rule.
#[derive(Debug, Clone, Default)]
struct Match {
    host: Option<String>,
    path: Option<String>,
}

pub(crate) fn translate(service: &Field<'_>, app: &mut App) {
    let mut labels = Labels::new();
    for (name, value) in service.member("labels").members().into_iter().chain(service.at("deploy.labels").members()) {
        match name.to_ascii_lowercase().strip_prefix("traefik.") {
            Some(rest) => _ = labels.insert(rest.to_owned(), value),
            None => app.0["labels"][name] = value.text().unwrap_or_default().into(),
        }
    }
    if labels.get("enable").and_then(Field::boolean) == Some(false) {
        return;
    }
    let ports: BTreeMap<&str, &Field<'_>> = labels
        .iter()
        .filter_map(|(name, port)| {
            Some((name.strip_prefix("http.services.")?.strip_suffix(".loadbalancer.server.port")?, port))
        })
        .collect();
    // By host and path: the port, and whether a router serves it with and without TLS.
    let mut routes: BTreeMap<(String, String), (u16, BTreeSet<bool>)> = BTreeMap::new();
    let listening = listening(service);
    for (name, label) in &labels {
        match name.split('.').collect::<Vec<_>>()[..] {
            ["http", "routers", router, "rule"] => {
                let option = |option: &str| labels.get(&format!("http.routers.{router}.{option}"));
                let port = match option("service").and_then(Field::word) {
                    Some(name) => ports.get(name.to_ascii_lowercase().trim_end_matches("@docker").trim_end_matches("@swarm")),
                    None => ports.values().next().filter(|_| ports.len() == 1),
                };
                let only = listening.first().copied().filter(|_| listening.len() == 1 && ports.is_empty());
                let Some(port) = port.and_then(|port| port.parsed("a port", |text| text.parse().ok())).or(only) else {
                    label.refuse("needs a port: add the label traefik.http.services.NAME.loadbalancer.server.port");
                    continue;
                };
                let is_secure = |name: &str| SECURE_ENTRY_POINTS.contains(&name.trim());
                let has_tls = option("tls").is_some_and(Field::is_true)
                    || option("tls.certresolver").is_some()
                    || option("entrypoints").and_then(Field::word).is_some_and(|all| all.split(',').any(is_secure));
                let is_redirected = option("middlewares").is_some();
                for Match { host, path } in matches(label) {
                    let route = routes.entry((host.unwrap_or_default(), path.unwrap_or_default())).or_default();
                    if !route.1.is_empty() && route.0 != port {
                        label.refuse("another router leads the same host name and path to another port");
                    }
                    route.0 = port;
                    route.1.insert(has_tls || is_redirected);
                }
            }
            ["http", "routers", _, "entrypoints"] => {
                let is_public =
                    |name: &str| SECURE_ENTRY_POINTS.contains(&name.trim()) || ["web", "http"].contains(&name.trim());
                if !label.text().unwrap_or_default().split(',').all(is_public) {
                    label.refuse("every edge serves a route, on its ports 80 and 443; if that is right, name web or websecure");
                }
            }
            ["http", "routers", _, "middlewares"] => {
                let redirects = |name: &str| {
                    let name = name.trim().split('@').next().unwrap_or_default().to_ascii_lowercase();
                    labels.contains_key(&format!("http.middlewares.{name}.redirectscheme.scheme"))
                        || name == "redirect-to-https"
                };
                if !label.text().unwrap_or_default().split(',').all(redirects) {
                    label.refuse(
                        "only redirectscheme is supported; for passwords, networks and prefixes use the labels HAPROXY_…",
                    );
                }
            }
            ["enable"]
            | ["docker" | "swarm", "network"]
            | ["http", "routers", _, "service" | "tls"]
            | ["http", "routers", _, "tls", "certresolver"]
            | ["http", "middlewares", _, "redirectscheme", _]
            | ["http", "services", _, "loadbalancer", "server", "port"] => {}
            ["http", "services", _, "loadbalancer", "server", "scheme"] if label.value == "http" => {}
            ["tcp" | "udp", ..] | ["frontend", ..] | ["http", "services", _, "loadbalancer", "server", _] => {
                label.refuse("is not supported: a route leads a host name to a port with plain HTTP; publish the port");
            }
            _ => label.report("has no effect: drover's edges serve the routes"),
        }
    }
    if routes.is_empty()
        && let Some(enable) = labels.get("enable")
    {
        enable.report("has no effect without a rule such as Host(`shop.example.org`)");
    }
    for ((host, path), (port, tls)) in routes {
        let mut route = App(json!({"host": host, "port": port}));
        route.set("path", Some(path).filter(|path| !path.is_empty()));
        route.set(
            if tls.contains(&true) { "redirect" } else { "https" },
            if tls.contains(&false) { false.into() } else { Value::Null },
        );
        app.push("routes", route.0);
    }
}

fn matches(label: &Field<'_>) -> Vec<Match> {
    let text = label.text().unwrap_or_default();
    let mut rest = text.as_str();
    let found = any(&mut rest, 0).filter(|all| rest.trim().is_empty() && all.iter().all(|each| each.host.is_some()));
    found.unwrap_or_else(|| {
        label.refuse("only Host(`…`), with && PathPrefix(`…`) and ||, is supported");
        Vec::new()
    })
}

fn skip(rest: &mut &str, token: &str) -> bool {
    rest.trim_start().strip_prefix(token).map(|after| *rest = after).is_some()
}

/// `A || B`.
fn any(rest: &mut &str, depth: usize) -> Option<Vec<Match>> {
    let mut found = all(rest, depth)?;
    while found.len() <= ROUTES_MAX && skip(rest, "||") {
        found.extend(all(rest, depth)?);
    }
    Some(found)
}

/// `A && B`.
fn all(rest: &mut &str, depth: usize) -> Option<Vec<Match>> {
    let mut found = term(rest, depth)?;
    while skip(rest, "&&") {
        let more = term(rest, depth).filter(|more| more.len() * found.len() <= ROUTES_MAX)?;
        let both = |(a, b): (&Match, &Match)| {
            let is_twice = (a.host.is_some() && b.host.is_some()) || (a.path.is_some() && b.path.is_some());
            (!is_twice).then(|| Match { host: a.host.clone().or(b.host.clone()), path: a.path.clone().or(b.path.clone()) })
        };
        found = found.iter().flat_map(|a| more.iter().map(move |b| (a, b))).map(both).collect::<Option<_>>()?;
    }
    Some(found)
}

fn term(rest: &mut &str, depth: usize) -> Option<Vec<Match>> {
    if depth < DEPTH_MAX && skip(rest, "(") {
        return any(rest, depth + 1).filter(|_| skip(rest, ")"));
    }
    let is_host = skip(rest, "Host(");
    let (arguments, after) = (is_host || skip(rest, "PathPrefix(")).then(|| rest.split_once(')'))??;
    *rest = after;
    let one = |argument: &str| {
        let value = argument.trim().strip_prefix(['`', '"'])?.strip_suffix(['`', '"'])?;
        Some(match is_host {
            true => Match { host: Some(value.to_ascii_lowercase()), path: None },
            false => Match { host: None, path: Some(value.trim_end_matches('/').to_owned()) },
        })
    };
    arguments.split(',').map(one).collect()
}
