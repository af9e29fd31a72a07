//! `GET /urls`: the URLs at which visitors reach apps now, and why others do not work.

use super::certificates;
use super::routing_errors::remedy_for;
use crate::clock;
use crate::http::api::Api;
use drover_api::drover::{ApiVersion, AppUrl, CertificateItem, CertificateState, Urls};
use drover_core::decide::alarms;
use drover_core::decide::entrances::Entrances;
use drover_core::decide::services::labels::{Labels, Mode, Origin, Rule};
use drover_core::decide::services::{ServiceDefinition, WebPorts};
use drover_core::leader::edges::Edges;
use drover_core::model::apps::app::App;
use drover_core::model::ids::{AgentId, AppId};
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// The ports of an edge that does not report them.
const DEFAULT_PORTS: WebPorts = WebPorts { http: Some(80), https: Some(443) };

struct Survey<'a> {
    state: &'a ClusterState,
    edges: &'a Edges,
    entrances: Entrances,
    certificates: BTreeMap<String, CertificateItem>,
}

pub(crate) fn urls(api: &Api, parameters: &[(String, String)]) -> Urls {
    let named =
        parameters.iter().filter(|(name, _)| name == "app").map(|(_, id)| AppId::parse(id).ok()).collect::<BTreeSet<_>>();
    let ((_, state), edges) = (api.consensus.copy(), api.agents.edges());
    let certificates = certificates::items(api, None).into_iter().map(|item| (item.host.clone(), item)).collect();
    let entrances = Entrances::new(&state, state.agents.values(), |id| edges.report(id));
    let survey = Survey { state: &state, edges: &edges, entrances, certificates };
    let apps = state.apps.values().map(|record| &record.app);
    let apps = apps.filter(|app| (named.is_empty() || named.contains(&Some(app.id.clone()))) && state.wanted(app) > 0);
    Urls { api_version: ApiVersion, urls: apps.flat_map(|app| survey.of_app(app)).collect() }
}

impl Survey<'_> {
    fn of_app(&self, app: &App) -> Vec<AppUrl> {
        let service = ServiceDefinition::of(app);
        let Labels { rules, errors, .. } = Labels::read(&service);
        let why = format!("drover why {}", app.id);
        if !rules.is_empty() && alarms::is_down(self.state, app) {
            return vec![broken(app, "no instance is up".to_owned(), why)];
        }
        if !rules.is_empty() {
            return rules.iter().flat_map(|rule| self.of_rule(app, rule)).dedup().collect();
        }
        if let Some(error) = errors.first() {
            return vec![broken(app, error.message(), why)];
        }
        let unpublished = |port: u16| {
            let no_edge = self.entrances.lack().map(|why| format!(", and {why}")).unwrap_or_default();
            let reason = format!("only edges open its service port {port}, but it has no route and no label for them{no_edge}");
            let remedy = "drover services   # the addresses of its instances".to_owned();
            AppUrl { is_published: false, ..broken(app, reason, remedy) }
        };
        service.ports.iter().find(|port| port.tcp).map(|port| unpublished(port.port)).into_iter().collect()
    }

    fn of_rule(&self, app: &App, rule: &Rule) -> Vec<AppUrl> {
        let edge = match self.edge_for(app, rule) {
            Ok(edge) => edge,
            Err(url) => return vec![*url],
        };
        if rule.hosts.is_empty() {
            let info = self.state.agents.get(edge).map(|agent| &agent.info);
            let scheme = match rule.mode {
                Mode::Http if rule.certificate.is_some() => "https",
                Mode::Http => "http",
                Mode::Tcp => "tcp",
            };
            let port = rule.other_port.unwrap_or(rule.service_port);
            return Vec::from_iter(info.map(|info| working(app, format!("{scheme}://{}:{port}", info.host))));
        }
        let closed = self.entrances.closed_routes(self.state, app);
        if let Some(route) = closed.iter().find(|route| rule.origin == Origin::Route(route.index)) {
            return vec![broken(app, route.to_string(), format!("drover why {}", app.id))];
        }
        let ports = self.edges.report(edge).and_then(|report| report.ports).unwrap_or(DEFAULT_PORTS);
        let route = match rule.origin {
            Origin::Route(index) => app.routes.get(index),
            Origin::Labels(_) => None,
        };
        let path = route.map(|route| &route.path).or(rule.paths.first()).map_or("/", String::as_str);
        let wants_https =
            |host: &str| route.map_or(rule.redirects_to_https || self.has_certificate(edge, host), |route| route.https);
        rule.hosts.iter().map(|host| of_host(app, host, path, ports, wants_https(host), self.certificates.get(host))).collect()
    }

    /// Whether an edge has a valid certificate for a name: a file of its own, or one that a route has asked for.
    fn has_certificate(&self, edge: &AgentId, host: &str) -> bool {
        let file = self.edges.report(edge).and_then(|report| report.certificates.as_ref()?.file_of(host));
        let is_valid = |item: &CertificateItem| item.not_after.is_some() && item.state != CertificateState::Expired;
        file.is_some_and(|file| file.not_after > clock::now()) || self.certificates.get(host).is_some_and(is_valid)
    }

    /// An edge that serves the rule now.
    fn edge_for(&self, app: &App, rule: &Rule) -> Result<&AgentId, Box<AppUrl>> {
        let serving = self.entrances.serving(rule).map_err(|why| broken(app, why.to_string(), remedy_for(&why)))?;
        let reports = self.edges.reports().filter(|(id, ..)| serving.contains(id)).collect_vec();
        let own_path = match rule.origin {
            Origin::Route(index) => format!("/routes/{index}/"),
            Origin::Labels(index) => format!("/portDefinitions/{index}/"),
        };
        let mut reason = None;
        for (id, report, is_current) in reports {
            let mut errors = report.routing_errors.get(&app.id).into_iter().flatten();
            let error = errors.find(|error| format!("{}/", error.path).starts_with(&own_path) || error.path == "/network");
            match error.map(|error| error.message()).or_else(|| report.error.clone()) {
                None if is_current => return Ok(id),
                error => reason = reason.or(error),
            }
        }
        let is_pending = reason.is_none();
        let reason = reason.unwrap_or_else(|| "no edge has applied its newest change yet".to_owned());
        Err(Box::new(AppUrl { is_pending, ..broken(app, reason, "drover proxy show".to_owned()) }))
    }
}

/// `certificate`: what the cluster has on the name, if a route asks for one.
fn of_host(
    app: &App,
    host: &str,
    path: &str,
    ports: WebPorts,
    wants_https: bool,
    certificate: Option<&CertificateItem>,
) -> AppUrl {
    let url = |scheme: &str, port: u16, default: u16| match port == default {
        true => format!("{scheme}://{host}{path}"),
        false => format!("{scheme}://{host}:{port}{path}"),
    };
    let lacking =
        certificate.filter(|item| wants_https && (item.not_after.is_none() || item.state == CertificateState::Expired));
    let https = ports.https.filter(|_| wants_https && lacking.is_none()).map(|port| url("https", port, 443));
    // With an expired certificate, plain HTTP may still be redirected.
    let http = ports.http.filter(|_| lacking.is_none_or(|item| item.not_after.is_none())).map(|port| url("http", port, 80));
    match (https.or(http), lacking) {
        (url, Some(item)) => AppUrl {
            url,
            reason: Some(item.message.clone()),
            remedy: item.remedy.clone(),
            is_pending: item.state == CertificateState::Pending,
            ..working(app, String::new())
        },
        (Some(url), None) => working(app, url),
        (None, None) => broken(app, format!("the edge's port for {host} is off"), "drover proxy show".to_owned()),
    }
}

fn working(app: &App, url: String) -> AppUrl {
    AppUrl { app: app.id.to_string(), url: Some(url), reason: None, remedy: None, is_pending: false, is_published: true }
}

fn broken(app: &App, reason: String, remedy: String) -> AppUrl {
    AppUrl { url: None, reason: Some(reason), remedy: Some(remedy), ..working(app, String::new()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use CertificateState::{Expired, Pending, Valid};
    use drover_core::model::tasks::task::Program;
    use drover_core::model::time::Timestamp;

    #[test]
    fn a_url_has_https_only_with_a_certificate_and_the_port_of_the_edge() {
        let app = App::new(AppId::parse("/web").unwrap(), Program::Shell("true".into()));
        let own = WebPorts { http: None, https: Some(8443) };
        for (state, ports, url, has_reason) in [
            (Valid, DEFAULT_PORTS, Some("https://a.test/api"), false),
            (Valid, own, Some("https://a.test:8443/api"), false),
            (Pending, DEFAULT_PORTS, Some("http://a.test/api"), true),
            (Pending, own, None, true),
            (Expired, DEFAULT_PORTS, None, true),
        ] {
            let item = CertificateItem {
                host: "a.test".into(),
                apps: Vec::new(),
                state,
                not_after: (state != Pending).then(|| Timestamp(1).into()),
                renew_at: None,
                retry_at: None,
                last_error: None,
                message: "why".into(),
                remedy: None,
            };
            let found = of_host(&app, "a.test", "/api", ports, true, Some(&item));
            assert_eq!((found.url.as_deref(), found.reason.is_some(), found.is_pending), (url, has_reason, state == Pending));
        }
    }
}
