//! Warnings about notifiers whose notices are not delivered.

use super::problem_list::warning;
use super::words;
use crate::clock;
use crate::http::api::Api;
use drover_api::drover::{Severity, SubjectKind, Warning};
use drover_core::model::time::Millis;
use itertools::Itertools;

/// A notice leads to a warning at this age if the last attempt has failed.
const FAILING_WARNING: Millis = Millis::from_secs(30);

/// It does at this age in any case: a job may not start, and only the leader has the errors.
const WAITING_WARNING: Millis = Millis::from_secs(300);

pub(super) fn of_notifiers(api: &Api) -> Vec<Warning> {
    let now = clock::now();
    api.read(|state| {
        let warnings = state.outbox.queues.iter().filter_map(|(name, queue)| {
            let since = queue.notices.values().next()?.at;
            let record = api.deliveries.record(name);
            let error = record.last_error.filter(|_| record.is_failing);
            let is_old = now.since(since) >= if error.is_some() { FAILING_WARNING } else { WAITING_WARNING };
            is_old.then(|| Warning {
                since: Some(since.into()),
                detail: Some(words::count(queue.notices.len() as u64, "notice")),
                because: error.map(|error| format!("The last attempt: {}.", error.response.trim_end_matches('.'))),
                next: Some("The leader keeps the notices and tries again.".to_owned()),
                remedy: Some(format!("drover notifiers show {name}")),
                ..warning(SubjectKind::Notifier, name.as_str(), Severity::Error, format!("notifier {name} does not deliver"))
            })
        });
        warnings.collect_vec()
    })
}
