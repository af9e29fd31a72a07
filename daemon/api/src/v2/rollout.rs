//! The member `rollout` of an app, an extension of drover.

use super::error::ValidationErrors;
use crate::field::Read::Any;
use crate::field::{self, Field};
use crate::read::{JsonField, set};
use crate::schema::parts::{boolean, duration, whole};
use crate::units::period;
use drover_core::model::apps::app::App;
use drover_core::model::apps::rollout::{BasisPoints, RolloutPolicy};
use drover_core::model::time::Millis;
use drover_core::model::volumes::kept_data::OFF;
use serde::Serialize;
use serde_json::{Value, json};

/// Most canaries of an app.
const CANARIES_MAX: u32 = 1000;

/// Canaries, and when a rollout has failed.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "RolloutPolicy"))]
pub(super) struct RolloutView {
    #[serde(skip_serializing_if = "Option::is_none")]
    deadline: Option<String>,
    canary: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    promote: Option<String>,
    #[serde(rename = "maxErrors", skip_serializing_if = "Option::is_none")]
    max_errors: Option<String>,
    rollback: bool,
    #[serde(rename = "keepData", skip_serializing_if = "Option::is_none")]
    keep_data: Option<KeepData>,
}

/// A period, or `false`.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
enum KeepData {
    Period(String),
    Off(bool),
}

impl RolloutView {
    pub(super) fn of(policy: RolloutPolicy) -> Option<Self> {
        let RolloutPolicy { deadline, canary, promote, rollback, max_errors, keep_data } = policy;
        let keep_data = keep_data.map(|time| if time == OFF { KeepData::Off(false) } else { KeepData::Period(period(time)) });
        let max_errors = max_errors.map(|share| share.to_string());
        let view =
            || Self { deadline: deadline.map(period), canary, promote: promote.map(period), max_errors, rollback, keep_data };
        (policy != RolloutPolicy::default()).then(view)
    }
}

#[rustfmt::skip]
const FIELDS: &[Field<RolloutPolicy>] = &[
    ("deadline", duration, "The rollout fails if no further new instance comes up for this time.",
        Any(|at, policy, errors| policy.deadline = at.timeout(errors))),
    ("canary", whole, "How many instances of a new version run in addition to the old ones until they are promoted.",
        Any(|at, policy, errors| set(&mut policy.canary, at.whole(errors, 0..=CANARIES_MAX)))),
    ("promote", duration, "Canaries are promoted when they have been up for this time. Default: by drover apps promote.",
        Any(|at, policy, errors| policy.promote = at.timeout(errors))),
    ("rollback", boolean, "Whether a failed rollout restores the last healthy version.",
        Any(|at, policy, errors| set(&mut policy.rollback, at.boolean(errors)))),
    ("maxErrors", || json!({ "type": "string", "pattern": "^[0-9.]+ *%$" }), "A share such as 5%. The rollout fails if more than this share of the requests that the proxies send to canaries get a 5xx status or no response.",
        Any(|at, policy, errors| policy.max_errors = share(at, errors))),
    ("keepData", || json!({ "anyOf": [duration(), { "const": false }] }), "For how long the data from before each new version is kept, so that a rollback can bring it back. false turns off the default of systems.",
        Any(|at, policy, errors| policy.keep_data = kept_time(at, errors))),
];

pub(super) fn schema() -> Value {
    field::schema(FIELDS)
}

pub(super) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<RolloutPolicy> {
    if !at.is_object(errors) {
        return None;
    }
    let mut policy = RolloutPolicy::default();
    field::read(FIELDS, at, &mut policy, errors);
    let lacks_canary = at.get("canary").is_none_or(|value| value.as_number() == Some(0.0));
    for (member, is_set) in [("promote", policy.promote.is_some()), ("maxErrors", policy.max_errors.is_some())] {
        if is_set && lacks_canary {
            errors.push(&format!("{}/{member}", at.path), "must be left out without canaries, or set canary to 1 or more");
        }
    }
    if policy.rollback && lacks_canary && at.get("deadline").is_none() {
        errors.push(&format!("{}/rollback", at.path), "needs a deadline or a canary, because nothing else fails a rollout");
    }
    Some(policy)
}

/// Rejects canaries of an app that cannot have an additional instance.
pub(super) fn check(app: &App, path: &str, errors: &mut ValidationErrors) {
    if app.rollout.canary > 0 && app.stops_first() {
        let is_shared = !app.is_exclusive() && app.options.volumes.iter().all(|volume| volume.is_shared);
        let cause = match () {
            () if app.every_node => "each node has one instance",
            () if is_shared => "an instance with a shared volume stops before its replacement starts",
            () => "its data has one writer",
        };
        let why =
            format!("must be 0, because a canary is an additional instance, and {cause}; use deadline and rollback instead");
        errors.push(&format!("{path}/rollout/canary"), why);
    }
}

fn kept_time(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Millis> {
    match at.value {
        Value::Bool(false) => Some(OFF),
        Value::Bool(true) => {
            at.error(errors, "must be a time such as \"3d\", or false");
            None
        }
        _ => at.timeout(errors),
    }
}

/// A number without the sign is an error: 0.5 could be a half, or half a percent.
fn share(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<BasisPoints> {
    let text = if at.as_number().is_some() { "" } else { at.text(errors)? };
    let points = text.strip_suffix('%').and_then(|number| number.trim_end().parse::<f64>().ok()).map(|percent| percent * 100.0);
    let points = points.filter(|points| (0.0..9_999.5).contains(points) && (points - points.round()).abs() < 1e-6);
    if points.is_none() {
        at.error(errors, "must be a percentage from 0% to 99.99% with at most two decimals, such as \"5%\"");
    }
    points.map(|points| BasisPoints(points.round() as u16))
}
