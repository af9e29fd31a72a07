//! The defaults of apps in drover's own formats that differ from Marathon's.
//!
//! An app that has Marathon's default keeps it until its file names another value. So a file that `/v2` or release 0.1.0 has read
//! still describes its app, and applying it restarts nothing.

use super::error::ValidationErrors;
use crate::read::JsonField;
use drover_core::model::apps::app::App;
use drover_core::model::tasks::health::HealthCheck;
use drover_core::model::time::Millis;

const CPUS_MILLI: u64 = 100;

/// Replaces Marathon's defaults in `app`, which was read from `at`. `before` is the app that it replaces.
pub(super) fn set(app: &mut App, before: Option<&App>, at: &JsonField<'_>) {
    // Without the member, `app` has Marathon's default.
    if at.get("cpus").is_none() && before.is_none_or(|before| before.resources.cpus_milli != app.resources.cpus_milli) {
        app.resources.cpus_milli = CPUS_MILLI;
    }
    // An app has at most one check that is delayed.
    let delay_before = before.and_then(|before| before.checks.health.iter().map(HealthCheck::first_after).max());
    let items = at.get("healthChecks").and_then(|list| list.list(&mut ValidationErrors::default())).unwrap_or_default();
    for (check, item) in app.checks.health.iter_mut().zip(items) {
        if item.get("delaySeconds").is_none() && !check.is_run_by_marathon() && delay_before != Some(check.delay) {
            // No failure counts during the time that Marathon would wait.
            (check.grace, check.delay) = (check.grace.max(check.delay), Millis(0));
        }
    }
}
