//! Warnings about rollouts and upgrades of machines that wait for an operator, or have ended without their result.

use super::problem_list::{Kind, Problems, warning};
use super::words::{sentence, span};
use drover_api::drover::{RolloutStatus, Severity, SubjectKind, Warning};
use drover_core::model::cluster::node_upgrade::UpgradedNode;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::model::volumes::kept_data::DataOutcome;
use drover_core::state::{AppRecord, ClusterState};
use itertools::Itertools;

/// How long a failure that has left nothing behind leads to a warning.
const REMEMBERED: Millis = Millis::from_secs(86_400);

pub(super) fn add(state: &ClusterState, now: Timestamp, problems: &mut Problems) {
    for (kind, warning) in state.apps.values().filter_map(|record| of_rollout(record, now)) {
        problems.add(kind, vec![warning], Some);
    }
    let nodes = state.upgrade.iter().flat_map(|upgrade| &upgrade.nodes);
    problems.add(Kind::UpgradeFailed, nodes.filter_map(|node| of_upgrade(state, node, now)).collect_vec(), Some);
}

fn of_rollout(record: &AppRecord, now: Timestamp) -> Option<(Kind, Warning)> {
    let (id, status) = (record.app.id.as_str(), RolloutStatus::of(record)?);
    let build = |message| warning(SubjectKind::App, id, Severity::Warning, message);
    if status.continue_with.is_some() {
        let because = Some(sentence(&status.summary));
        let held = build(format!("the rollout of {id} waits for you"));
        return Some((Kind::RolloutHeld, Warning { because, remedy: status.continue_with, ..held }));
    }
    let failure = record.failed_rollout.as_ref().filter(|it| it.restored.is_some() && now.since(it.at) < REMEMBERED)?;
    let data = status.warning.map(|warning| format!(" {}", sentence(&warning))).unwrap_or_default();
    let data = match failure.data {
        Some(DataOutcome::Returned) => " Its data has returned too.".to_owned(),
        Some(DataOutcome::Kept) => format!("{data} `drover apps rollback {id} --with-data` returns to the data from before."),
        None => data,
    };
    let rolled_back = Warning {
        since: Some(failure.at.into()),
        because: Some(sentence(&failure.reason)),
        next: Some(format!(
            "It has its last healthy definition.{data} This warning ends when that or another one is applied, or in {}.",
            span((failure.at + REMEMBERED).since(now))
        )),
        remedy: Some(format!("drover why {id}")),
        ..build(format!("{id} was rolled back"))
    };
    Some((Kind::RolloutFailed, rolled_back))
}

fn of_upgrade(state: &ClusterState, node: &UpgradedNode, now: Timestamp) -> Option<Warning> {
    let (host, failure) = (&node.host, node.failure.as_ref()?);
    let is_drained = node.current_drain(state.agents.get(&node.agent)?).is_some();
    (is_drained || now.since(node.since) < REMEMBERED).then(|| Warning {
        since: Some(node.since.into()),
        because: Some(sentence(&failure.why)),
        next: is_drained.then(|| "It stays drained until it is upgraded again or resumed.".to_owned()),
        remedy: Some("drover nodes upgrade --status".to_owned()),
        ..warning(SubjectKind::Node, host, Severity::Warning, format!("the upgrade of node {host} has failed"))
    })
}
