//! Codes for what release 0.2.0 only says in a sentence. Callers ask here only if a code is missing, directly after they have read the
//! message. A function can go when its sender is no longer supported.
//!
//! Two crates that cannot import this one have such a fallback too: `RolloutFailure::is_consequence` in `core`, and `rejection` in
//! `transport::join`.

use crate::drover::{Event, EventType, Problem, ProblemReason, RolloutStatus, code};
use crate::restic::errors::Fault;
use drover_core::model::apps::rollout::NOT_UPDATED;

/// The code of an error in the format of Marathon or Chronos that has no [header](crate::drover::CODE_HEADER) for it.
pub fn code_of(message: &str) -> Option<&'static str> {
    message.contains("[master.limits]").then_some(code::LIMIT)
}

/// [`Problem::reason`].
pub fn reason_of(problem: &Problem) -> Option<ProblemReason> {
    match problem.because.as_deref() {
        Some("the upload was interrupted, or the leader has changed") => Some(ProblemReason::LeaderChanged),
        _ => is_removal(&problem.error).then_some(ProblemReason::Removed),
    }
}

/// Whether the rejection of an agent, or the status of a daemon, says that the node was removed.
pub fn is_removal(text: &str) -> bool {
    text.contains("was removed from the cluster")
}

/// [`RolloutStatus::is_consequence`].
pub fn is_consequence(status: &RolloutStatus) -> bool {
    status.failed_task.is_none() && status.summary.contains(NOT_UPDATED)
}

/// Adds the apps of a deployment, which its message lists: `step 1 of 2: /db, /web`.
pub fn add_apps(event: &mut Event) {
    if event.deployment.is_some() && event.app.is_none() && event.apps.is_empty() {
        let list = event.message.split(": ").find(|part| part.starts_with('/'));
        event.apps.extend(list.into_iter().flat_map(|list| list.split(", ")).map(str::to_owned));
    }
}

/// Adds the version to a change of an app in the history, whose message starts with `version 2026-11-22T10:00:00.000Z,`.
pub fn add_version(event: &mut Event) {
    if event.kind == EventType::AppChanged && event.app_version.is_none() {
        let version = event.message.strip_prefix("version ").and_then(|rest| rest.split(',').next());
        event.app_version = version.and_then(|version| serde_json::from_value(version.into()).ok());
    }
}

/// The fault of an order for restic. Such an agent passes on restic's own words.
pub fn fault_of_restic(reason: &str) -> Fault {
    Fault::of(reason)
}

/// [`LogLine::is_lasting`](crate::agent::LogLine::is_lasting).
pub fn is_journal_unreadable(reason: &str) -> bool {
    reason.starts_with("its journal cannot be read")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn events_get_what_their_messages_say() {
        let event = |kind: &str, message: &str| {
            let event =
                json!({"apiVersion": "drover/v1", "index": 1, "at": "2026-11-22T10:00:01Z", "type": kind, "deployment": "d"});
            let mut event = Event { message: message.to_owned(), ..serde_json::from_value(event).unwrap() };
            add_apps(&mut event);
            add_version(&mut event);
            (event.apps, event.app_version.map(|version| version.to_string()))
        };
        assert_eq!(event("deployment-step-succeeded", "step 1 of 2: /db, /web"), (vec!["/db".into(), "/web".into()], None));
        let version = "2026-11-22T10:00:00.000Z";
        assert_eq!(event("app-changed", &format!("version {version}, 3 instances wanted")), (vec![], Some(version.into())));
    }
}
