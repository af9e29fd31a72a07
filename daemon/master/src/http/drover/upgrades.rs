//! `/drover/v1/upgrade`: starts, shows and cancels the upgrade of nodes.

use super::time_span;
use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::problem::{ProblemResponse, parse};
use drover_api::drover::{
    self as d, ApiVersion, REBOOTS, UpgradeCancellation, UpgradeRequest, UpgradeStatus, ValidationError, code,
};
use drover_core::leader::upgrades::{self, Voter};
use drover_core::model::cluster::agent::Agent;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::node_upgrade::{
    PARALLEL_MAX, Reboot, Upgrade, UpgradeChange, UpgradeSettings, UpgradeStep, UpgradedNode,
};
use drover_core::model::ids::AgentId;
use drover_core::model::tasks::store_paths::is_whole_path;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::{ClusterState, Command};
use hyper::StatusCode;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

const DEADLINE_DEFAULT: Millis = Millis::from_secs(3600);
const TIMEOUT_DEFAULT: Millis = Millis::from_secs(1800);

/// The longest deadline, and the longest timeout.
const SPAN_MAX: Millis = Millis::from_secs(7 * 86_400);

/// Most nodes in a request.
const NODES_MAX: usize = 10_000;

/// Most names in a warning.
const NAMES_MAX: usize = 10;

pub(super) fn show(api: &Api) -> UpgradeStatus {
    let upgrade = api.read(|state| state.upgrade.as_deref().map(|upgrade| view(api, state, upgrade)));
    UpgradeStatus { api_version: ApiVersion, upgrade, warnings: Vec::new() }
}

pub(super) async fn start(api: &Api, caller: &Caller, body: &[u8]) -> Result<UpgradeStatus, ProblemResponse> {
    let (state, at) = (api.consensus.copy().1, clock::now());
    let (upgrade, is_dry_run) = plan(&state, body, uuid::Uuid::new_v4().simple().to_string(), at)?;
    let warnings = warnings(&state, &upgrade, &api.node_upgrades.voters());
    let status = UpgradeStatus { api_version: ApiVersion, upgrade: Some(view(api, &state, &upgrade)), warnings };
    drop(state);
    if !is_dry_run {
        api.propose(caller, Command::ChangeUpgrade { change: Box::new(UpgradeChange::StartUpgrade { upgrade }), at }).await?;
    }
    Ok(status)
}

pub(super) async fn cancel(api: &Api, caller: &Caller, body: &[u8]) -> Result<UpgradeStatus, ProblemResponse> {
    let command = api.read(|state| plan_cancellation(state, body, clock::now()))?;
    api.propose(caller, command).await?;
    Ok(show(api))
}

pub(super) fn plan_cancellation(state: &ClusterState, body: &[u8], at: Timestamp) -> Result<Command, ProblemResponse> {
    let UpgradeCancellation { force } = if body.is_empty() { UpgradeCancellation::default() } else { parse(body)? };
    let none = || ProblemResponse::conflict("no upgrade is in progress").remedy("drover nodes upgrade --status");
    let id = state.upgrade.as_deref().filter(|upgrade| upgrade.is_in_progress()).ok_or_else(none)?.id.clone();
    Ok(Command::ChangeUpgrade { change: Box::new(UpgradeChange::CancelUpgrade { id, force }), at })
}

/// The upgrade that a request asks for, and whether it is only to be shown.
pub(super) fn plan(state: &ClusterState, body: &[u8], id: String, now: Timestamp) -> Result<(Upgrade, bool), ProblemResponse> {
    let request: UpgradeRequest = parse(body)?;
    if !state.has(Feature::NodeUpgrades) {
        let error = format!("upgrades of nodes need cluster version {}", Feature::NodeUpgrades.version());
        return Err(ProblemResponse::new(StatusCode::CONFLICT, code::VERSION, error).remedy("drover cluster raise-version"));
    }
    if state.upgrade.as_deref().is_some_and(Upgrade::is_in_progress) {
        return Err(
            ProblemResponse::conflict("an upgrade is in progress").remedy("drover nodes upgrade --follow   # or --cancel")
        );
    }
    let mut errors = Vec::new();
    let mut error = |path: String, message: String| errors.push(ValidationError { path, message });
    let (settings, nodes) = (read_settings(&request, &mut error), read_nodes(state, &request, &mut error));
    match upgrades::plan(state, id, &nodes, settings, now) {
        Ok(upgrade) if errors.is_empty() => return Ok((upgrade, request.dry_run)),
        Ok(_) => {}
        Err(nodes) => {
            errors.extend(nodes.into_iter().map(|(host, message)| ValidationError { path: format!("/nodes/{host}"), message }))
        }
    }
    Err(ProblemResponse::invalid(errors))
}

fn read_settings(request: &UpgradeRequest, error: &mut dyn FnMut(String, String)) -> UpgradeSettings {
    let parallel = request.parallel.unwrap_or(1);
    if !(1..=PARALLEL_MAX).contains(&parallel) {
        error("/parallel".into(), format!("must be from 1 to {PARALLEL_MAX}"));
    }
    let reboot = REBOOTS.iter().find(|(name, _)| *name == request.reboot.as_deref().unwrap_or("needed"));
    if reboot.is_none() {
        error("/reboot".into(), "must be needed, always or never".into());
    }
    let mut span = |path: &str, text: Option<&str>, default: Millis, seconds_min: u64| {
        let is_valid = |span: &Millis| (Millis::from_secs(seconds_min)..=SPAN_MAX).contains(span);
        text.map_or(Some(default), time_span::parse).filter(is_valid).unwrap_or_else(|| {
            error(path.into(), format!("must be a span of time such as 30min, from {seconds_min}s to 7 days"));
            default
        })
    };
    UpgradeSettings {
        parallel,
        reboot: reboot.map_or(Reboot::Needed, |(_, reboot)| *reboot),
        deadline: span("/deadline", request.deadline.as_deref(), DEADLINE_DEFAULT, 0),
        timeout: span("/timeout", request.timeout.as_deref(), TIMEOUT_DEFAULT, 1),
    }
}

/// The requested nodes with their closures.
fn read_nodes<'a>(
    state: &'a ClusterState,
    request: &UpgradeRequest,
    error: &mut dyn FnMut(String, String),
) -> Vec<(&'a Agent, Option<String>)> {
    if request.nodes.len().max(request.closures.len()) > NODES_MAX {
        error("/nodes".into(), format!("must be at most {NODES_MAX}: upgrade the others afterwards"));
        return Vec::new();
    }
    let mut all: Vec<&Agent> = state.agents.values().collect_vec();
    all.sort_by(|a, b| a.info.host.cmp(&b.info.host));
    let by_host: BTreeMap<&str, &Agent> = all.iter().map(|&agent| (agent.info.host.as_str(), agent)).collect();
    let find = |name: &str| state.agents.get(name).or_else(|| state.agent_by_host(name)).or_else(|| by_host.get(name).copied());
    let unknown = || "there is no such node: see `drover nodes list`".to_owned();
    let mut nodes: Vec<&Agent> = Vec::new();
    for name in &request.nodes {
        match find(name) {
            Some(agent) => nodes.push(agent),
            None => error(format!("/nodes/{name}"), unknown()),
        }
    }
    let named: BTreeSet<AgentId> = nodes.iter().map(|agent| agent.info.id.clone()).collect();
    let mut closures = BTreeMap::new();
    for (name, closure) in &request.closures {
        let path = format!("/closures/{name}");
        if !is_whole_path(closure) {
            error(path.clone(), "must be a path such as /nix/store/HASH-nixos-system-…, not a link to one".into());
        }
        match find(name) {
            None => error(path, unknown()),
            Some(agent) if !request.nodes.is_empty() && !named.contains(&agent.info.id) => {
                error(path, "is not among the nodes to upgrade: add it there".into());
            }
            Some(agent) => {
                closures.insert(agent.info.id.clone(), closure.clone());
                nodes.push(agent);
            }
        }
    }
    if request.nodes.is_empty() && request.closures.is_empty() {
        if all.is_empty() {
            error("/nodes".into(), "the cluster has no nodes".into());
        }
        nodes = all;
    }
    let mut seen = BTreeSet::new();
    nodes.retain(|agent| seen.insert(agent.info.id.clone()));
    nodes.into_iter().map(|agent| (agent, closures.remove(&agent.info.id))).collect_vec()
}

/// What the operator should know before the upgrade starts.
fn warnings(state: &ClusterState, upgrade: &Upgrade, voters: &[Voter]) -> Vec<String> {
    let mut warnings = Vec::new();
    let mut warn = |names: &mut dyn Iterator<Item = &str>, text: &str| {
        let names: Vec<&str> = names.collect::<BTreeSet<_>>().into_iter().collect_vec();
        let more = if names.len() > NAMES_MAX { format!(" and {} more", names.len() - NAMES_MAX) } else { String::new() };
        if !names.is_empty() {
            warnings.push(format!("{}{more}: {text}", names[..names.len().min(NAMES_MAX)].join(", ")));
        }
    };
    let has = |name: &str| upgrade.nodes.iter().any(|node| node.host.eq_ignore_ascii_case(name));
    let has_master = voters.iter().any(|voter| has(&voter.name));
    warn(
        &mut voters.iter().map(|voter| voter.name.as_str()).filter(|name| voters.len() < 3 && has(name)),
        "with fewer than three masters, the cluster has no leader while one restarts. Tasks keep running, and the upgrade continues afterwards",
    );
    warn(
        &mut voters.iter().filter(|voter| has_master && !voter.is_current).map(|voter| voter.name.as_str()),
        "no other master is upgraded until this one responds and has caught up",
    );
    warn(
        &mut voters.iter().map(|voter| voter.name.as_str()).filter(|name| state.agent_by_host(name).is_none() && !has(name)),
        "a master without an agent is not upgraded. Do that manually, before or afterwards",
    );
    let agents = || upgrade.nodes.iter().filter_map(|node| Some((node, state.agents.get(&node.agent)?)));
    warn(
        &mut agents()
            .filter(|(node, agent)| agent.cordon.is_some() && node.own_drain.is_none())
            .map(|(node, _)| node.host.as_str()),
        "stays cordoned after its upgrade",
    );
    warn(
        &mut upgrade.nodes.iter().flat_map(|node| upgrades::apps_with_data(state, &node.agent)).map(|app| app.as_str()),
        "instances with data on their node are down during its upgrade",
    );
    warn(
        &mut upgrade.unhealthy.keys().map(|app| app.as_str()),
        "not healthy now. The upgrade does not wait for the instances that are missing, and also stops the others",
    );
    warnings
}

fn view(api: &Api, state: &ClusterState, upgrade: &Upgrade) -> d::Upgrade {
    let mut waits = api.node_upgrades.waits(upgrade);
    let mut nodes: Vec<&UpgradedNode> = upgrade.nodes.iter().filter(|node| node.step != UpgradeStep::Pending).collect_vec();
    nodes.sort_by_key(|node| node.since);
    nodes.extend(upgrades::queue(upgrade, &api.node_upgrades.voters()));
    let convert = |node: &UpgradedNode| {
        let is_drained = state.agents.get(&node.agent).is_some_and(|agent| node.current_drain(agent).is_some());
        d::UpgradedNode::new(node, waits.remove(&node.agent), is_drained)
    };
    d::Upgrade::new(upgrade, nodes.into_iter().map(convert).collect_vec())
}
