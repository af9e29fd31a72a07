//! Reads `everyNode`, and rejects what such an app cannot have.

use super::error::ValidationErrors;
use crate::read::{Dialect, JsonField};
use drover_core::model::apps::app::{App, Operator, UpgradeStrategy};

/// A new version replaces a tenth of the instances together, and at least one.
const UPGRADE_DEFAULT: UpgradeStrategy = UpgradeStrategy { min_health_milli: 900, max_over_milli: 0 };

pub(super) fn read(at: &JsonField<'_>, app: &mut App, errors: &mut ValidationErrors) {
    let Some(every_node) = at.boolean(errors) else { return };
    if every_node && !app.every_node {
        app.upgrade = UPGRADE_DEFAULT;
    }
    app.every_node = every_node;
}

/// Rejects `instances`. Clients of Marathon's API may send back the number that they have read.
pub(super) fn check_instances(
    at: &JsonField<'_>,
    instances: Option<u32>,
    existing: Option<&App>,
    errors: &mut ValidationErrors,
) {
    let current = existing.filter(|app| app.every_node && !at.is_own()).map(|app| app.instances);
    if instances.is_some() && instances != current {
        let why = "must be left out: with everyNode, the app has one instance on each node that fits its constraints. For fewer, \
                   change the constraints. To stop it, delete it, or set everyNode to false and instances to 0";
        errors.push(&format!("{}/instances", at.path), why);
    }
}

/// Validates the other members.
pub(super) fn check(app: &App, path: &str, errors: &mut ValidationErrors) {
    if !app.every_node {
        return;
    }
    for (index, constraint) in app.constraints.iter().enumerate().filter(|(_, constraint)| constraint.operator.counts_tasks()) {
        let remedy = match constraint.operator {
            Operator::Cluster => "select the nodes with IS",
            _ => "remove it, and select the nodes with IS, LIKE or UNLIKE",
        };
        let why = format!(
            "must not be {} with everyNode, which puts one instance on each node: {remedy}",
            constraint.operator.as_str()
        );
        errors.push(&Dialect::Marathon.item_path(&format!("{path}/constraints"), index), why);
    }
    if app.backoff.is_success_final || app.backoff.restarts_max.is_some() {
        errors.push(&format!("{path}/restart"), "must be 'always' with everyNode: write a job with everyNode instead");
    }
    if !app.options.volumes.is_empty() {
        let why = "must be left out with everyNode, because a volume is on one node: mount a path of each node instead";
        errors.push(&format!("{path}/volumes"), why);
    }
    if app.labels.get("MARATHON_SINGLE_INSTANCE_APP").is_some_and(|value| value == "true") {
        errors.push(&format!("{path}/everyNode"), "must be false with the label MARATHON_SINGLE_INSTANCE_APP");
    }
}
