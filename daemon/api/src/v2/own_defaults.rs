//! The defaults of apps in drover's own formats that differ from Marathon's.
//!
//! An app that has got Marathon's default from `/v2` or from an earlier release keeps it until its file names another value. So a file
//! that these have read still describes its app, and applying it restarts nothing. If a file has set that value, the app records that.

use super::error::ValidationErrors;
use crate::read::JsonField;
use drover_core::model::apps::app::{App, NamedDefaults};
use drover_core::model::cluster::feature::Feature;
use drover_core::model::tasks::health::HealthCheck;
use drover_core::model::time::Millis;

const CPUS_MILLI: u64 = 100;

const MARATHONS_CPUS_MILLI: u64 = 1000;
const MARATHONS_DELAY: Millis = Millis::from_secs(15);

/// Replaces Marathon's defaults in `app`, which was read from `at`. `before` is the app that it replaces.
pub(super) fn set(app: &mut App, before: Option<&App>, at: &JsonField<'_>) {
    let has_cpus = |app: &App| app.resources.cpus_milli == MARATHONS_CPUS_MILLI;
    // An app has at most one check that is delayed.
    let has_delay = |app: &App| app.checks.health.iter().map(HealthCheck::first_after).max() == Some(MARATHONS_DELAY);
    let keeps_cpus = before.is_some_and(|before| has_cpus(before) && !before.named_defaults.cpus);
    let keeps_delay = before.is_some_and(|before| has_delay(before) && !before.named_defaults.delay);
    // Without the member, `app` has Marathon's default.
    if at.get("cpus").is_none() && !keeps_cpus {
        app.resources.cpus_milli = CPUS_MILLI;
    }
    let items = at.get("healthChecks").and_then(|list| list.list(&mut ValidationErrors::default())).unwrap_or_default();
    for (check, item) in app.checks.health.iter_mut().zip(items) {
        if item.get("delaySeconds").is_none() && !check.is_run_by_marathon() && !keeps_delay {
            // No failure counts during the time that Marathon would wait.
            (check.grace, check.delay) = (check.grace.max(check.delay), Millis(0));
        }
    }
    if at.cluster_has(Feature::NamedDefaults) {
        app.named_defaults = NamedDefaults { cpus: has_cpus(app) && !keeps_cpus, delay: has_delay(app) && !keeps_delay };
    }
}
