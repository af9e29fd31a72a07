//! The member `standby` of an app, an extension of drover.

use crate::field::Read::Any;
use crate::field::{self, Field};
use crate::read::{JsonField, set};
use crate::schema::parts;
use crate::template::backup::duration;
use crate::units;
use crate::validation::ValidationErrors;
use drover_core::model::apps::app::App;
use drover_core::model::time::Millis;
use drover_core::model::volumes::standby::{EVERY_MAX, EVERY_MIN, FAILOVER_MAX, FAILOVER_MIN, StandbyPolicy};
use serde::Serialize;
use serde_json::{Value, json};

/// The default of `every`.
const EVERY_DEFAULT: Millis = Millis::from_secs(60);

/// The copy of its volumes that another node keeps.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "StandbyPolicy"))]
pub(super) struct StandbyView {
    every: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    failover: Option<String>,
}

impl StandbyView {
    pub(super) fn of(StandbyPolicy { every, failover }: StandbyPolicy) -> Self {
        Self { every: units::period(every), failover: failover.map(units::period) }
    }
}

#[rustfmt::skip]
const FIELDS: &[Field<StandbyPolicy>] = &[
    ("every", parts::duration, "The time between two rounds, each of which renews the standby. Default: 1min.",
        Any(|at, policy, errors| set(&mut policy.every, duration(at, EVERY_MIN..=EVERY_MAX, "from 5s to 1d", errors)))),
    ("failover", parts::duration, "After how long without contact with the node of an instance the leader promotes its standby. The instance then also stops when its node reaches no leader for that long. Default: never.",
        Any(|at, policy, errors| policy.failover = duration(at, FAILOVER_MIN..=FAILOVER_MAX, "from 30s to 1d", errors))),
];

pub(super) fn schema() -> Value {
    json!({ "anyOf": [parts::boolean(), field::schema(FIELDS)] })
}

/// With `false`, a partial update removes the member.
pub(super) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<StandbyPolicy> {
    let mut policy = StandbyPolicy { every: EVERY_DEFAULT, failover: None };
    if !at.value.is_object() {
        if !at.value.is_boolean() {
            at.error(errors, "must be false, or an object such as { every = \"1min\" }");
        }
        return (at.value == true).then_some(policy);
    }
    // In Marathon's API too: a misspelt member would go unnoticed until a node is lost.
    at.reject_unknown();
    field::read(FIELDS, at, &mut policy, errors);
    Some(policy)
}

/// Checks that an instance of the complete app at `path` could start on another node with nothing but its standby.
pub(super) fn check(app: &App, path: &str, errors: &mut ValidationErrors) {
    if app.standby.is_none() {
        return;
    }
    let (path, volumes) = (format!("{path}/standby"), &app.options.volumes);
    if !app.has_own_volumes() {
        errors.push(&path, "needs a volume of its own: add one to 'volumes', or leave it out");
    } else if volumes.iter().any(|volume| volume.is_shared || !volume.is_own() || volume.is_for_placement()) {
        errors
            .push(&path, "is not possible with volumes that have 'shared' or 'of', because they tie the instance to its node");
    }
    if app.is_exclusive() {
        errors.push(
            &path,
            "does not copy the paths of the node that the app writes: use volumes in their place, or leave it out",
        );
    }
}

#[cfg(test)]
mod tests {
    use super::super::definition::{AppUpdate, read_applied};
    use super::*;

    /// What the API shows, or the errors.
    fn shown(standby: &Value, volumes: &Value) -> Result<Value, String> {
        let app = json!({"id": "/db", "cmd": "true", "volumes": volumes, "standby": standby});
        match read_applied(&[app], |_| None) {
            (_, errors) if !errors.is_empty() => Err(format!("{errors:?}")),
            (updates, _) => match &updates[0] {
                AppUpdate::Definition(app) => Ok(json!(app.standby.map(StandbyView::of))),
                AppUpdate::Version(..) => unreachable!(),
            },
        }
    }

    #[test]
    fn a_standby_is_shown_as_it_is_read() {
        let volumes = json!([{"name": "data", "path": "data"}]);
        for (standby, expected) in [
            (json!(false), Value::Null),
            (json!({}), json!({"every": "PT60S"})),
            (json!({"every": 10, "failover": "2min"}), json!({"every": "PT10S", "failover": "PT2M"})),
        ] {
            assert_eq!(shown(&standby, &volumes).as_ref(), Ok(&expected));
            assert_eq!(shown(&expected, &volumes).as_ref(), Ok(&expected));
        }
    }

    #[test]
    fn all_mistakes_of_a_standby_are_reported_together() {
        let errors = shown(&json!({"every": "1s", "failover": "soon", "evry": 1}), &json!([])).unwrap_err();
        for expected in ["standby/every", "standby/failover", "standby/evry", "needs a volume"] {
            assert!(errors.contains(expected), "{expected}: {errors}");
        }
        let shared = json!([{"name": "data", "path": "data", "shared": true}]);
        assert!(shown(&json!({}), &shared).unwrap_err().contains("tie the instance to its node"));
    }
}
