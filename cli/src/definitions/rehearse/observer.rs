//! Waits for a deployment of a rehearsal, and measures it for the report.

use crate::client::EventStream;
use crate::context::CommandContext;
use crate::exit::Failure;
use crate::follow::{Pace, poll_with_events};
use crate::progress::{Apps, ProgressReader};
use crate::text;
use crate::wait::{Change, WaitArgs, Watch};
use drover_api::drover::{DeployProgress, Event, EventType, RehearsalChanged};
use drover_api::routes;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// Interval between two reads without events. No event shows the end of a settling time.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// After a failure, the time in which its last events arrive.
const LAST_EVENTS: Duration = Duration::from_millis(500);

/// What a deployment has done to one app.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Measured {
    pub(super) start_ms: Option<i64>,
    pub(super) migration_ms: Option<i64>,
    pub(super) old_version_passed: Option<bool>,
    /// When the first new instance was seen, by the time of the observer.
    launched_ms: Option<i64>,
    /// When the task of the migration has last changed before it ran, and when it has begun to run, by the leader's clock.
    prepared_at: Option<i64>,
    migrating_since: Option<i64>,
    /// The instances before the deployment, and at the last read.
    before: BTreeSet<String>,
    instances: BTreeSet<String>,
    /// The task that has failed its rollout, or else the instance that has failed last.
    cause: Option<String>,
    last_failed: Option<String>,
}

/// The same for all apps, by the ids of the copies.
#[derive(Debug, Default)]
pub(super) struct Observed(BTreeMap<String, Measured>);

/// Subscribes to events before a step is requested, because a short migration may be over before the response arrives.
pub(super) struct Observer<'a> {
    context: &'a CommandContext,
    timeout: Duration,
    events: Option<EventStream>,
    watch: Watch,
}

impl<'a> Observer<'a> {
    pub(super) async fn open(context: &'a CommandContext, timeout: Duration) -> Self {
        let events = context.client.open_events(routes::Events::at(), None).await.ok();
        Self { context, timeout, events, watch: Watch::open(context, &WaitArgs { no_block: false, timeout }).await }
    }

    /// Waits until a step is deployed. `before` is the result of the step before.
    pub(super) async fn follow(self, step: &RehearsalChanged, before: &Observed) -> (Observed, Result<(), Failure>) {
        let Self { context, timeout, events, watch } = self;
        let change = Change {
            deployment: step.deployment.clone(),
            version: step.version.clone(),
            apps: step.apps.clone(),
            removed: step.removed.clone(),
            ..Change::default()
        };
        let apps = step.apps.iter().map(|id| (id.clone(), Measured { before: before.of(id).instances, ..Measured::default() }));
        let (mut observed, began) = (Observed(apps.collect()), Instant::now());
        let mut reader = ProgressReader::new(&context.client, step.apps.iter());
        let concerns = |event: &Event| event.app.as_ref().is_some_and(|app| step.apps.contains(app));
        let pace = Pace { interval: POLL_INTERVAL, events, concerns: &concerns, is_eager: !reader.reads_all() };
        let observe = async |events: Vec<Event>| {
            events.iter().for_each(|event| observed.note_event(event));
            // The wait reports errors.
            if let Ok(apps) = reader.read().await {
                observed.note(&apps, text::millis(began.elapsed()));
            }
            Ok(None::<Apps>)
        };
        let wait = async {
            let result = watch.wait_until_deployed(context, &change, timeout).await;
            if result.is_err() {
                tokio::time::sleep(LAST_EVENTS).await;
            }
            result
        };
        let result = tokio::select! {
            result = wait => result,
            result = poll_with_events(&context.screen, pace, observe) => result,
        };
        let result = result.map(|apps| observed.note(&apps, text::millis(began.elapsed())));
        (observed, result)
    }
}

impl Observed {
    pub(super) fn of(&self, copy: &str) -> Measured {
        self.0.get(copy).cloned().unwrap_or_default()
    }

    /// The task whose log shows why the deployment has failed.
    pub(super) fn failed_task(&self) -> Option<&str> {
        let causes = self.0.values().filter_map(|app| app.cause.as_deref());
        causes.chain(self.0.values().filter_map(|app| app.last_failed.as_deref())).next()
    }

    fn note(&mut self, apps: &Apps, now_ms: i64) {
        for (id, progress) in apps {
            self.0.get_mut(id).into_iter().for_each(|app| app.note(progress, now_ms));
        }
    }

    fn note_event(&mut self, event: &Event) {
        let is_migration = event.kind == EventType::TaskChanged && event.one_off.as_deref() == Some("before-deploy");
        let Some(app) = event.app.as_ref().filter(|_| is_migration).and_then(|id| self.0.get_mut(id)) else { return };
        match event.state.as_deref() {
            Some("running") => _ = app.migrating_since.get_or_insert(event.at.millis()),
            // The agent only reports its newest status, so a short command may never be seen running.
            Some("finished" | "failed" | "killed") => {
                app.migration_ms = app.migrating_since.or(app.prepared_at).map(|since| event.at.millis() - since);
            }
            _ => app.prepared_at = Some(event.at.millis()),
        }
    }
}

impl Measured {
    fn note(&mut self, progress: &DeployProgress, now_ms: i64) {
        let new = || progress.instances.iter().filter(|one| one.is_current && !self.before.contains(&one.task));
        let (launched, up) = (new().count(), new().filter(|one| one.is_up).count());
        if launched > 0 {
            let since = *self.launched_ms.get_or_insert(now_ms);
            if up >= progress.wanted as usize {
                self.start_ms.get_or_insert(now_ms - since);
            }
        }
        let status = progress.rollout_status.as_ref();
        // A rehearsal only has canaries after a migration, to keep the old instance for its checks.
        if status.is_some_and(|status| matches!(status.state.as_str(), "canary" | "canary-up")) {
            let is_up = |task: &String| progress.instances.iter().any(|one| one.task == *task && one.is_up);
            self.old_version_passed = Some(self.old_version_passed != Some(false) && self.before.iter().all(is_up));
        }
        self.instances = progress.instances.iter().map(|one| one.task.clone()).collect();
        self.cause = status.and_then(|status| status.failed_task.clone());
        self.last_failed = progress.last_failure.as_ref().map(|failure| failure.task.clone());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_api::drover::InstanceProgress;
    use serde_json::json;

    #[test]
    fn the_reads_give_the_time_of_the_start_and_the_health_of_the_old_version() {
        // A read each second: the state of the rollout, and the instances. `o` is the old one and `n` the new one; capitals are up.
        for (reads, expected) in [
            (
                &[("before-deploy", "O"), ("canary", "On"), ("canary-up", "ON"), ("replacing", "N")][..],
                (Some(1000), Some(true)),
            ),
            (&[("canary", "On"), ("canary", "on"), ("canary-up", "ON"), ("replacing", "N")], (Some(2000), Some(false))),
            (&[("canary", "On"), ("canary-up", "N")], (Some(1000), Some(false))),
            (&[("replacing", "On"), ("replacing", "oN")], (Some(1000), None)),
            (&[("before-deploy", "O"), ("failed", "O")], (None, None)),
        ] {
            let mut app = Measured { before: ["o".to_owned()].into(), ..Measured::default() };
            for (second, (state, instances)) in (0..).zip(reads) {
                let instance = |one: char| InstanceProgress {
                    task: one.to_ascii_lowercase().to_string(),
                    node: String::new(),
                    is_current: one.eq_ignore_ascii_case(&'n'),
                    is_up: one.is_uppercase(),
                };
                let rollout_status = Some(serde_json::from_value(json!({"state": state, "summary": ""})).unwrap());
                let instances = instances.chars().map(instance).collect();
                app.note(&DeployProgress { wanted: 1, instances, rollout_status, ..DeployProgress::default() }, second * 1000);
            }
            assert_eq!((app.start_ms, app.old_version_passed), expected, "{reads:?}");
        }
    }
}
