//! `/drover/v1/settings`: the settings of the cluster, and where they have no effect.
//!
//! The configuration of a master is not replicated, so the leader asks each master for its [`Report`].

use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::decision::Decision;
use crate::http::problem::{ProblemResponse, parse};
use drover_api::drover::{ApiVersion, Setting, Settings, SettingsRequest, ValidationError};
use drover_consensus::Member;
use drover_core::model::cluster::ability::Ability;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::settings::{ACME_CONTACT, REGISTRIES, SETTINGS_MAX};
use drover_core::model::json;
use drover_core::model::time::Timestamp;
use drover_core::requests::settings_change;
use drover_core::state::{ClusterState, Command};
use drover_pki::tls::Expect;
use drover_transport::client::{Body, ClusterClient, full};
use futures_util::future::join_all;
use hyper::body::Incoming;
use hyper::{Request, Response};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Path of the request for a [`Report`]. Its query is the leader's `api_listen`.
pub(crate) const REPORT_PATH: &str = "/settings/v1";

/// How long a master waits until it has acted on the leader's `api_listen`. The leader waits twice as long for the report.
const REPORT_TIMEOUT: Duration = Duration::from_millis(1500);

/// How often the leader asks for reports while the cluster has an `api_listen`.
const REPORT_INTERVAL: Duration = Duration::from_secs(15);

/// The `listen_error` of a master that has not acted on the leader's `api_listen` yet.
const BEHIND: &str = "it has not caught up with the leader";

const REPORT_BYTES_MAX: usize = 1 << 20;

/// Most nodes that a warning names.
const NAMED_MAX: usize = 10;

/// What the settings do on one master.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Report {
    /// The keys that its configuration sets.
    own_settings: BTreeSet<String>,
    /// Why it does not listen on the cluster's `api_listen`.
    listen_error: Option<String>,
}

pub(super) async fn show(api: &Api) -> Settings {
    let (_, state) = api.consensus.copy();
    describe(&state, &ask_all(api, state.settings.api_listen()).await)
}

/// Keeps [`Api::listen_errors`] current while this master leads. Never returns.
pub(crate) async fn watch_listeners(api: Arc<Api>) {
    loop {
        let is_leader = api.consensus.leadership().borrow().is_me;
        let setting = api.consensus.read(|state| state.settings.api_listen());
        if is_leader && setting.is_some() {
            ask_all(&api, setting).await;
        } else {
            api.listen_errors.send_replace(BTreeMap::new());
        }
        sleep(REPORT_INTERVAL).await;
    }
}

pub(super) async fn change(api: &Api, caller: &Caller, body: &[u8]) -> Result<Settings, ProblemResponse> {
    let decide = |state: &ClusterState| -> Result<_, ProblemResponse> {
        let commands = plan(state, body, clock::now())?;
        Ok(if commands.is_empty() { Decision::Respond(()) } else { Decision::Propose { commands, response: () } })
    };
    api.decide_exclusively(caller, decide).await?;
    Ok(show(api).await)
}

pub(super) fn plan(state: &ClusterState, body: &[u8], now: Timestamp) -> Result<Vec<Command>, ProblemResponse> {
    let SettingsRequest { set, unset } = parse(body)?;
    if set.len().max(unset.len()) > SETTINGS_MAX {
        let message = format!("must set and unset at most {SETTINGS_MAX} keys");
        return Err(ProblemResponse::invalid(vec![ValidationError { path: "/".to_owned(), message }]));
    }
    let command = settings_change::plan(state, &set, &unset, now).map_err(|errors| {
        let to_api = |(key, message)| ValidationError { path: format!("/{key:.400}"), message };
        ProblemResponse::invalid(errors.into_iter().map(to_api).collect())
    })?;
    if command.is_some() && !state.has(Feature::Settings) {
        return Err(ProblemResponse::conflict("the cluster's version has no settings yet")
            .remedy("drover cluster raise-version   # when all masters are upgraded"));
    }
    Ok(Vec::from_iter(command))
}

/// Responds to the leader's request for a report.
pub(crate) async fn serve_report(api: &Api, request: Request<Incoming>) -> Response<Body> {
    let setting = request.uri().query().and_then(|query| query.parse().ok());
    Response::new(full(json::to_vec(&report(api, setting).await)))
}

async fn report(api: &Api, setting: Option<SocketAddr>) -> Report {
    let mut listening = api.listening.subscribe();
    let acted = async { listening.wait_for(|listening| listening.setting == setting).await.ok().map(|it| it.error.clone()) };
    let listen_error = timeout(REPORT_TIMEOUT, acted).await.ok().flatten();
    let listen_error = listen_error.unwrap_or_else(|| Some(BEHIND.to_owned()));
    Report { own_settings: api.config.own_settings.clone(), listen_error }
}

/// The name and the report of each master. Updates [`Api::listen_errors`].
async fn ask_all(api: &Api, setting: Option<SocketAddr>) -> Vec<(String, Option<Report>)> {
    let members = api.consensus.members();
    let reports = join_all(members.iter().map(|member| ask(api, member, setting))).await;
    let masters = members.into_iter().map(|member| member.name).zip(reports).collect_vec();
    let errors = masters.iter().filter_map(|(name, report)| Some((name.clone(), report.as_ref()?.listen_error.clone())));
    api.listen_errors.send_replace(errors.filter(|(_, error)| error.as_deref() != Some(BEHIND)).collect());
    masters
}

/// `None`: the master does not respond, or is of a release without settings.
async fn ask(api: &Api, member: &Member, setting: Option<SocketAddr>) -> Option<Report> {
    if member.id == api.consensus.local_master().id {
        return Some(report(api, setting).await);
    }
    let client = ClusterClient::new(&api.credentials, member.address.as_str(), Expect::Master(member.id));
    let query = setting.map(|address| format!("?{address}")).unwrap_or_default();
    let request = Request::get(format!("{REPORT_PATH}{query}")).body(full(String::new())).ok()?;
    let response = timeout(REPORT_TIMEOUT * 2, client.call(request, REPORT_BYTES_MAX)).await;
    client.disconnect();
    serde_json::from_slice(response.ok()?.ok().filter(|response| response.status().is_success())?.body()).ok()
}

fn describe(state: &ClusterState, masters: &[(String, Option<Report>)]) -> Settings {
    let mut machines: BTreeMap<&String, BTreeSet<&String>> =
        state.settings.0.keys().map(|key| (key, BTreeSet::new())).collect();
    let of_masters = masters.iter().filter_map(|(name, report)| Some((name, &report.as_ref()?.own_settings)));
    for (name, keys) in of_masters.chain(state.agents.values().map(|agent| (&agent.info.host, &agent.info.own_settings))) {
        for key in keys {
            machines.entry(key).or_default().insert(name);
        }
    }
    let of_master = |(name, report): &(String, Option<Report>)| match report {
        Some(report) => report.listen_error.as_ref().map(|why| format!("api_listen has no effect on master {name}: {why}")),
        None => Some(format!("master {name} does not respond or is too old, so its drover.toml is unknown")),
    };
    let mut warnings = masters.iter().filter_map(of_master).collect_vec();
    if machines.keys().any(|key| key.starts_with("acme.")) && !machines.keys().any(|key| *key == ACME_CONTACT) {
        warnings.push(format!("without {ACME_CONTACT}, the cluster orders no certificates"));
    }
    let old = state.agents.values().filter(|agent| agent.info.runs_images && !agent.info.can(Ability::RegistrySettings));
    let old = old.map(|agent| &agent.info.host).take(NAMED_MAX).join(", ");
    if !old.is_empty() && state.settings.names_in(REGISTRIES).next().is_some() {
        warnings.push(format!("nodes ignore the settings for registries until they are upgraded, such as {old}"));
    }
    let setting = |(key, machines): (&String, BTreeSet<&String>)| Setting {
        key: key.clone(),
        value: state.settings.get(key).map(str::to_owned),
        overridden_on: machines.into_iter().cloned().collect(),
    };
    Settings { api_version: ApiVersion, settings: machines.into_iter().map(setting).collect(), warnings }
}
