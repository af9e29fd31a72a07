//! What the [routes](crate::model::apps::route) of an app mean: the ports to which they lead, and the host names that need a certificate.

use super::labels::{Labels, has_any, has_labels};
use super::{RoutingError, ServiceDefinition, Target};
use crate::model::apps::app::App;
use crate::model::apps::route::{Route, RoutePort};
use crate::model::tasks::container::Network;
use crate::model::tasks::health::ROUTED_PORTS_MAX;
use crate::model::tasks::task::TaskSpec;
use std::collections::BTreeSet;

/// The errors of an app's routes that their fields alone do not show: a port that the app lacks, a redirect without HTTPS, and
/// a host name with a path that the app already has.
pub fn route_errors(app: &App) -> Vec<RoutingError> {
    let mut errors = Vec::new();
    for (index, route) in app.routes.iter().enumerate() {
        if let Err((reason, remedy)) = target(app, route) {
            errors.push(RoutingError::of_route(index, "port", reason, remedy));
        }
        if route.redirect && !route.https {
            errors.push(RoutingError::of_route(index, "redirect", "needs https", "leave it out, or set https = true"));
        }
        if let Some(first) = app.routes[..index].iter().position(|other| other.host == route.host && other.path == route.path) {
            let reason = format!("{}{} belongs to route {first} of this app", route.host, route.path);
            errors.push(RoutingError::of_route(index, "host", reason, "choose another host name, or another path"));
        }
    }
    errors
}

/// The host names of an app that get a certificate if the cluster orders any: those of its routes with `https`, and those of
/// its labels.
pub fn certified_hosts(app: &App) -> BTreeSet<String> {
    let rules = Labels::read(&ServiceDefinition::of(app)).rules;
    let of_labels = rules.into_iter().filter(|rule| !rule.is_route()).flat_map(|rule| rule.hosts);
    let of_routes = app.routes.iter().filter(|route| route.https).map(|route| route.host.clone());
    of_labels.chain(of_routes).collect()
}

/// The ports of an instance to which edges lead requests, as its agent reaches them. `host_ports`: those that it has got.
pub fn routed_ports(app: &App, spec: &TaskSpec, host_ports: &[u16]) -> Vec<u16> {
    if app.routes.is_empty() && !has_any(&app.labels) {
        return Vec::new();
    }
    let rules = Labels::read(&ServiceDefinition::of(app)).rules;
    let ports: BTreeSet<u16> = rules.iter().filter_map(|rule| routed_port(rule.target, spec, host_ports)).collect();
    ports.into_iter().take(ROUTED_PORTS_MAX).collect()
}

/// One of the [`routed_ports`].
pub(crate) fn routed_port(target: Target, spec: &TaskSpec, host_ports: &[u16]) -> Option<u16> {
    match (target, &spec.options.network) {
        (Target::Number(number), _) => Some(number),
        (Target::Declared(index), Some(network)) => Some(network.mappings.get(index)?.container_port),
        (Target::Declared(index), None) => host_ports.get(index).copied(),
    }
}

/// The port of `app` that a route means; otherwise the reason and the remedy.
pub(super) fn target(app: &App, route: &Route) -> Result<Target, (String, &'static str)> {
    let index = match (&route.port, app.network()) {
        (_, Network::None) => return Err(("the app has no network".to_owned(), "choose another network, or remove the route")),
        (None, _) if app.ports.is_empty() => {
            return Err(("is required, because the app declares no port".to_owned(), "name the port on which it listens"));
        }
        (None, _) => 0,
        (Some(RoutePort::Index(index)), _) if usize::from(*index) < app.ports.len() => usize::from(*index),
        (Some(RoutePort::Index(index)), _) => {
            return Err((format!("the app declares no port with the index {index}"), "count from 0, or use a number in port"));
        }
        (Some(RoutePort::Name(name)), _) => app
            .ports
            .iter()
            .position(|port| port.name.as_ref() == Some(name))
            .ok_or_else(|| (format!("the app declares no port {name:?}"), "use the name of a declared port, or a number"))?,
        (Some(RoutePort::Number(0)), _) => return Err(("0 is not a port".to_owned(), "use a number from 1 to 65535")),
        (Some(RoutePort::Number(number)), Network::Bridge(mappings)) => mappings
            .iter()
            .position(|mapping| mapping.container_port == *number && mapping.protocols().any(|name| name == "tcp"))
            .ok_or_else(|| (format!("no TCP port of the node leads to port {number} on the bridge"), "declare that port"))?,
        (Some(RoutePort::Number(number)), _) => match declared(app, *number) {
            // The labels of the port may restrict access to it.
            Some(index) if has_labels(&app.labels, index) => index,
            _ => return Ok(Target::Number(*number)),
        },
    };
    match app.ports.get(index).is_some_and(|port| port.protocol.contains("tcp")) {
        true => Ok(Target::Declared(index)),
        false => Err(("is a port for UDP only".to_owned(), "name a port for TCP")),
    }
}

/// The index of the declared TCP port on which the program listens under this number.
fn declared(app: &App, number: u16) -> Option<usize> {
    let inner = |index: usize| match app.mappings().get(index) {
        Some(mapping) if mapping.container_port == 0 => Some(mapping.host_port),
        Some(mapping) => Some(mapping.container_port),
        None => app.require_ports.then_some(app.ports[index].port),
    };
    (0..app.ports.len()).find(|index| inner(*index) == Some(number) && app.ports[*index].protocol.contains("tcp"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::apps::app::PortDefinition;
    use crate::model::cluster::network::ClusterNetwork;
    use crate::model::ids::AppId;
    use crate::model::tasks::container::PortMapping;
    use crate::model::tasks::task::Program;

    #[test]
    fn a_number_does_not_bypass_the_labels_of_its_port() {
        for (host_port, container_port, expect) in
            [(0, 8080, Target::Declared(0)), (8080, 0, Target::Declared(0)), (8080, 80, Target::Number(8080))]
        {
            let mut app = App::new(AppId::parse("/web").unwrap(), Program::Shell("true".into()));
            app.ports = vec![PortDefinition { port: 0, protocol: "tcp".into(), name: None, labels: Default::default() }];
            app.labels.insert("HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL".into(), "10.0.0.0/8".into());
            let mappings = vec![PortMapping { host_port, container_port, protocol: "tcp".into() }];
            app.options.network = Some(ClusterNetwork { mappings, ..ClusterNetwork::default() });
            let route = Route { port: Some(RoutePort::Number(8080)), ..Route::new("a.org".into()) };
            assert_eq!(target(&app, &route), Ok(expect));
        }
    }
}
