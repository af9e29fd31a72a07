//! The labels of a service. Those of Traefik that route host names become routes, with middlewares as their options.

use crate::app::App;
use crate::field::Field;
use crate::network::listening;
use middlewares::Middlewares;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

mod middlewares;
mod redirects;

/// Most routes of an app, and so the most alternatives of a rule.
const ROUTES_MAX: usize = 100;

/// Deepest nesting of parentheses in a rule.
const DEPTH_MAX: usize = 16;

const SECURE_ENTRY_POINTS: [&str; 3] = ["websecure", "https", "web-secure"];

const TLS_OPTIONS: &str = "TLS options can demand client certificates, which edges do not check; if these do, give the routers a basicauth \
                           middleware. Then replace this with tls=true in the routers";

/// What a route has until the port of the image is known.
const PORT_ASSUMED: u16 = 80;

/// The labels that start with `traefik.`, by the rest of their names in lower case.
type Labels<'a> = BTreeMap<String, Field<'a>>;

/// One alternative of a rule.
#[derive(Debug, Clone, Default)]
struct Match {
    host: Option<String>,
    path: Option<String>,
}

/// What the routers for one host name and path do.
#[derive(Default)]
struct Route {
    port: u16,
    /// Whether a router serves it with TLS, and whether one does without.
    tls: BTreeSet<bool>,
    options: Value,
    /// The highest priority of the routers.
    priority: i64,
}

/// The middlewares of all services, because a router can use any of them.
pub(crate) fn middlewares<'a>(project: &Field<'a>) -> Middlewares<'a> {
    let mut all = Middlewares::default();
    project.member("services").members().iter().for_each(|(_, service)| all.add(&labels(service).0));
    all
}

/// What a service of Traefik sets for an entry point protects all its routers, and their routes would lack it.
pub(crate) fn check_entry_points(service: &Field<'_>, app: &App) {
    let arguments = app.0["args"].as_array().into_iter().flatten().filter_map(|word| word.as_str()?.strip_prefix("--"));
    let variables = app.0["env"].as_object().into_iter().flatten().filter_map(|(name, _)| name.strip_prefix("TRAEFIK_"));
    for (key, setting) in arguments.map(|word| ("command", word)).chain(variables.map(|name| ("environment", name))) {
        let name = setting.split(['=', '[']).next().unwrap_or_default();
        match name.to_ascii_lowercase().split(['.', '_']).collect::<Vec<_>>()[..] {
            ["entrypoints", .., "http", "middlewares"] => {
                service.member(key).refuse(format!("{name}: routes do not get these; move them to the labels of each router"))
            }
            ["entrypoints", .., "http", "tls", "options"] => service.member(key).refuse(format!("{name}: {TLS_OPTIONS}")),
            _ => {}
        }
    }
}

/// Returns whether the routes lead to the only port of the image, because the service names none.
pub(crate) fn translate(service: &Field<'_>, middlewares: &Middlewares<'_>, app: &mut App) -> bool {
    let (labels, others) = labels(service);
    for (name, value) in others {
        app.0["labels"][name] = value.text().unwrap_or_default().into();
    }
    if labels.get("enable").and_then(Field::boolean) == Some(false) {
        return false;
    }
    let ports: BTreeMap<&str, &Field<'_>> = labels
        .iter()
        .filter_map(|(name, port)| {
            Some((name.strip_prefix("http.services.")?.strip_suffix(".loadbalancer.server.port")?, port))
        })
        .collect();
    let mut routes: BTreeMap<(String, String), Route> = BTreeMap::new();
    let listening = listening(service);
    let is_portless = listening.is_empty() && ports.is_empty();
    for (name, label) in &labels {
        match name.split('.').collect::<Vec<_>>()[..] {
            ["http", "routers", router, "rule"] => {
                let option = |option: &str| labels.get(&format!("http.routers.{router}.{option}"));
                let port = match option("service").and_then(Field::word) {
                    Some(name) => ports.get(name.to_ascii_lowercase().trim_end_matches("@docker").trim_end_matches("@swarm")),
                    None => ports.values().next().filter(|_| ports.len() == 1),
                };
                let only = listening.first().copied().filter(|_| listening.len() == 1 && ports.is_empty());
                // Another provider defines where that service leads.
                let is_foreign = option("service").and_then(Field::word).is_some_and(|name| {
                    name.split_once('@').is_some_and(|(_, provider)| !["docker", "swarm"].contains(&provider))
                });
                let only = only.or((is_portless && !is_foreign).then_some(PORT_ASSUMED));
                if is_portless && !is_foreign {
                    label.report(
                        "names no port, so drover apply takes the only one that the image exposes; a conversion assumes 80",
                    );
                }
                let Some(port) = port.and_then(|port| port.parsed("a port", |text| text.parse().ok())).or(only) else {
                    label.refuse("needs a port: add the label traefik.http.services.NAME.loadbalancer.server.port");
                    continue;
                };
                let is_secure = |name: &str| SECURE_ENTRY_POINTS.contains(&name.trim());
                let of_tls = format!("http.routers.{router}.tls.");
                let has_tls = option("tls").is_some_and(Field::is_true)
                    || labels.range(of_tls.clone()..).next().is_some_and(|(name, _)| name.starts_with(&of_tls))
                    || option("entrypoints").and_then(Field::word).is_some_and(|all| all.split(',').any(is_secure));
                let effects = option("middlewares").map(|list| middlewares.effects(list)).unwrap_or_default();
                let length = || label.text().and_then(|rule| rule.len().try_into().ok()).unwrap_or_default();
                let priority = option("priority").and_then(Field::integer).filter(|set| *set != 0).unwrap_or_else(length);
                for Match { host, path } in matches(label) {
                    let (host, path) = (host.unwrap_or_default(), path.unwrap_or_default());
                    let (options, is_redirected) = effects.of_route(label, &host, &path, has_tls);
                    let route = routes.entry((host, path)).or_default();
                    if !route.tls.is_empty() && route.port != port {
                        label.refuse("another router leads the same host name and path to another port");
                    }
                    route.tls.insert(has_tls || is_redirected);
                    if route.tls.len() > 1 && route.options != options {
                        label.report("HTTP and HTTPS have one route, which gets the middlewares of both routers");
                    }
                    if !unite(&mut route.options, options) {
                        label.refuse("another router has the same host name and path; give both the same middlewares");
                    }
                    (route.port, route.priority) = (port, route.priority.max(priority));
                    if routes.len() > ROUTES_MAX {
                        label.refuse(format!("a service may have {ROUTES_MAX} host names with paths; split it"));
                        return false;
                    }
                }
            }
            ["http", "routers", _, "entrypoints"] => {
                let is_public =
                    |name: &str| SECURE_ENTRY_POINTS.contains(&name.trim()) || ["web", "http"].contains(&name.trim());
                if !label.text().unwrap_or_default().split(',').all(is_public) {
                    label.refuse("every edge serves a route, on its ports 80 and 443; if that is right, name web or websecure");
                }
            }
            // Only Traefik's own files define the options. A router without the label has the default ones too.
            ["http", "routers", _, "tls", "options"] if label.word().is_some_and(|name| name != "default") => {
                label.refuse(TLS_OPTIONS);
            }
            ["tls", "options", _, "clientauth", ..] => label.refuse(TLS_OPTIONS),
            ["http", "routers", _, parents, ..] if parents.starts_with("parentrefs") => {
                label.refuse("a route does not get the middlewares of another router; list them in this one, and remove this");
            }
            ["enable"]
            | ["docker" | "swarm", "network"]
            | ["http", "routers", _, "service" | "tls" | "middlewares"]
            | ["http", "routers", _, "tls", "certresolver"]
            | ["http", "middlewares", _, _, ..]
            | ["http", "services", _, "loadbalancer", "server", "port"] => {}
            ["http", "services", _, "loadbalancer", "server", "scheme"] if label.value == "http" => {}
            ["tcp" | "udp", ..] | ["frontend", ..] | ["http", "services", _, "loadbalancer", "server", _] => {
                label.refuse("is not supported: a route leads a host name to a port with plain HTTP; publish the port");
            }
            [.., last] if last.starts_with("middleware") => {
                label.refuse("is not supported; list them in traefik.http.routers.NAME.middlewares, separated by commas");
            }
            _ => label.report("has no effect: drover's edges serve the routes"),
        }
    }
    if routes.is_empty()
        && let Some(enable) = labels.get("enable")
    {
        enable.report("has no effect without a rule such as Host(`shop.example.org`)");
    }
    check_passwords(&service.member("labels"), &routes);
    let has_routes = !routes.is_empty();
    for ((host, path), Route { port, tls, options, .. }) in routes {
        let mut route = App(json!({"host": host, "port": port}));
        unite(&mut route.0, options);
        route.set("path", Some(path).filter(|path| !path.is_empty()));
        route.set(
            if tls.contains(&true) { "redirect" } else { "https" },
            if tls.contains(&false) { false.into() } else { Value::Null },
        );
        app.push("routes", route.0);
    }
    is_portless && has_routes
}

/// The labels of Traefik, and the others.
fn labels<'a>(service: &Field<'a>) -> (Labels<'a>, Vec<(&'a str, Field<'a>)>) {
    let (mut labels, mut others) = (Labels::new(), Vec::new());
    for (name, value) in service.member("labels").members().into_iter().chain(service.at("deploy.labels").members()) {
        match name.to_ascii_lowercase().strip_prefix("traefik.") {
            Some(rest) => _ = labels.insert(rest.to_owned(), value),
            None => others.push((name, value)),
        }
    }
    (labels, others)
}

/// Adds the members of `more`, and returns whether none contradicts those that are there.
fn unite(options: &mut Value, more: Value) -> bool {
    match more {
        Value::Null => true,
        Value::Object(members) => members.into_iter().all(|(name, value)| unite(&mut options[name], value)),
        _ if options.is_null() => {
            *options = more;
            true
        }
        _ => *options == more,
    }
}

/// Traefik chooses a router by its priority, and edges choose the longest path. That must not open a protected path.
fn check_passwords(labels: &Field<'_>, routes: &BTreeMap<(String, String), Route>) {
    for ((host, path), route) in routes {
        let Some(auth) = route.options.get("basicAuth") else { continue };
        if route.tls.contains(&false) {
            labels.report(format!("{host}{path} asks for passwords without TLS; set tls=true for its routers"));
        }
        let below = routes.iter().filter(|((other, longer), _)| other == host && longer.starts_with(path));
        for ((_, longer), other) in below {
            if other.priority <= route.priority && other.options["basicAuth"] != *auth {
                labels.refuse(format!(
                    "{host}{longer} would lose the password of {host}{path}, because the longest path wins; give its router that \
                     middleware, or a higher priority"
                ));
            }
        }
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
