//! The names of backends.

use crate::config::EdgeConfig;
use drover_core::decide::services::labels::{Origin, Rule};
use drover_core::decide::services::{ServicePort, Target};
use drover_core::model::ids::AppId;

/// Name of the backend for ACME challenges. The names of apps' backends end with `_` and a number or contain `:`, so they cannot be the
/// same.
pub(crate) const ACME: &str = "acme_challenges";

/// The name of the backend for a rule, without suffixes, and its [identity](crate::Backend::identity) unless it is for routes. `group`: the key
/// of the app's deployment group, and the ports of its oldest app.
pub(super) fn name_of(
    app: &AppId,
    ports: &[ServicePort],
    group: Option<(&str, &Vec<ServicePort>)>,
    rule: &Rule,
    config: &EdgeConfig,
) -> (String, Option<String>) {
    let owner = group.map_or(app.as_str(), |(key, _)| key);
    let shared = |index| group.and_then(|(_, oldest)| index_in(oldest, ports, index));
    if let Origin::Labels(index) = rule.origin {
        let shared = shared(index).map(|index| format!("{}:{index}", haproxy_name(owner)));
        let port = ports[index].name.as_deref().or((ports.len() == 1).then_some(""));
        return (
            shared.unwrap_or_else(|| backend_name(app, ports[index].port, config)),
            port.map(|port| format!("{owner} {port}")),
        );
    }
    let (owner, port) = match rule.target {
        Target::Number(number) => (owner, number.to_string()),
        Target::Declared(index) => match shared(index) {
            Some(index) => (owner, format!("port{index}")),
            None => (app.as_str(), format!("port{index}")),
        },
    };
    (format!("{}{port}{}", routes_prefix(owner), if rule.redirects_to_https { "" } else { "-plain" }), None)
}

/// The start of the names of the backends for the routes of an app or a deployment group.
pub(crate) fn routes_prefix(owner: &str) -> String {
    format!("{}:route-", haproxy_name(owner))
}

/// The index that the port `index` of `ports` has in the oldest app of its deployment group: that of the same name, or else the
/// same index. `None` if that index belongs to another of `ports`.
fn index_in(oldest: &[ServicePort], ports: &[ServicePort], index: usize) -> Option<usize> {
    let find = |ports: &[ServicePort], port: &ServicePort| {
        ports.iter().position(|other| port.name.is_some() && other.name == port.name)
    };
    find(oldest, &ports[index]).or_else(|| oldest.get(index).and_then(|port| find(ports, port)).is_none().then_some(index))
}

/// The name of the backend for a service port of an app. HAProxy 3.3 and newer reject a backend with the name of a frontend, so
/// such a name gets a second `_`. No other app has that name, because the segments of an id are not empty and have no `_`.
fn backend_name(app: &AppId, port: u16, config: &EdgeConfig) -> String {
    let name = haproxy_name(app.as_str());
    let is_frontend = match name.as_str() {
        "port" => true,
        "http" => config.http_port == Some(port),
        "https" => config.https_port == Some(port),
        "statistics" => config.statistics.is_some_and(|address| address.port() == port),
        _ => false,
    };
    format!("{name}{}{port}", if is_frontend { "__" } else { "_" })
}

/// Replaces characters that HAProxy does not allow in names.
fn haproxy_name(id: &str) -> String {
    let plain = |char: char| if char.is_ascii_alphanumeric() || ".-:".contains(char) { char } else { '_' };
    id.trim_start_matches('/').chars().map(plain).collect()
}
