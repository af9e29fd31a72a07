//! The state of each app and the reason for it, from its tasks and the leader's launch queue.

use super::closest_match::ClosestMatch;
use super::routing_errors::closed_warning;
use super::words;
use crate::http::listing::{Listed, contains};
use crate::http::tally::Tally;
use crate::http::task_index::TaskIndex;
use drover_api::drover::{AppCells, AppItem, AppState, RolloutStatus, Warning};
use drover_core::decide::entrances::{Entrances, NoEntrance};
use drover_core::decide::every_node::{LeftOut, left_out};
use drover_core::decide::matcher::NoMatchReason;
use drover_core::decide::scaling;
use drover_core::leader::{LaunchKey, LaunchQueue, QueuedLaunch};
use drover_core::model::ids::{AgentId, AppId};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::state::{AppRecord, ClusterState};
use itertools::Itertools;
use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

/// How long an instance may be queued before the app counts as waiting: the leader launches most with its next decision.
const LAUNCH_TIMEOUT: Millis = Millis::from_secs(10);

/// Number of consecutive failures from which an app counts as failing.
const REPEATED_FAILURES: u32 = 2;

/// After repeated failures, an app counts as failing until its instances have run for this long.
const RECOVERY_TIME: Millis = Millis::from_secs(60);

/// Computes the states of apps.
pub(super) struct AppStates<'a> {
    pub(super) state: &'a ClusterState,
    pub(super) now: Timestamp,
    queue: &'a LaunchQueue,
    entrances: Arc<Entrances>,
    /// Whether restored masters wait for a node. Usually not, and then no task has to be examined.
    awaits_nodes: bool,
}

/// An app with its state.
pub(super) struct AppRow<'a> {
    pub(super) record: &'a AppRecord,
    pub(super) state: AppState,
    pub(super) tasks: Tally,
    /// Its entry in the launch queue.
    pub(super) waiting: Option<&'a QueuedLaunch>,
}

impl<'a> AppStates<'a> {
    pub(super) fn new(state: &'a ClusterState, queue: &'a LaunchQueue, now: Timestamp) -> Self {
        Self { state, now, queue, entrances: queue.entrances(state), awaits_nodes: state.awaited_agents().next().is_some() }
    }

    /// All apps, in the order of their ids.
    pub(super) fn all(&self, index: &mut TaskIndex) -> Vec<AppRow<'a>> {
        let index = index.update(self.state, self.now);
        self.state.apps.iter().map(|(id, record)| self.row(record, index.tally(id))).collect_vec()
    }

    /// One app.
    pub(super) fn one(&self, record: &'a AppRecord) -> AppRow<'a> {
        self.row(record, Tally::new(self.state, &record.app, self.now))
    }

    fn row(&self, record: &'a AppRecord, tasks: Tally) -> AppRow<'a> {
        let waiting = self.queue.get(&LaunchKey::App(record.app.id.clone()));
        let state = self.state_of(record, &tasks, waiting);
        AppRow { record, state, tasks, waiting }
    }

    fn state_of(&self, record: &AppRecord, tasks: &Tally, waiting: Option<&QueuedLaunch>) -> AppState {
        let wanted = record.wanted();
        let is_waiting = |queued: &QueuedLaunch| queued.fits_nowhere && self.now.since(queued.since) >= LAUNCH_TIMEOUT;
        match () {
            () if record.has_finished() && tasks.is_empty() => AppState::Finished,
            () if wanted == 0 && tasks.is_empty() => AppState::Suspended,
            () if record.given_up() > 0 => AppState::Failing,
            () if tasks.unhealthy > 0 || record.has_failed_rollout() || self.failing_for(record, waiting).is_some() => {
                AppState::Failing
            }
            () if let Some(node) = self.left_out(record) => match node.agent.is_up() {
                true => AppState::Waiting,
                false => AppState::Unreachable,
            },
            () if waiting.is_some_and(is_waiting) && self.state.restored_volume_of(&record.app.id).is_none() => {
                AppState::Waiting
            }
            () if tasks.unreachable > 0 && tasks.up() < wanted => AppState::Unreachable,
            () if self.awaits_nodes && self.state.awaited_tasks_of(&record.app.id).next().is_some() => AppState::Unreachable,
            () if self.state.restored_volume_of(&record.app.id).is_some() => AppState::Deploying,
            () if self.state.deployments_of(&record.app.id).next().is_some() || !tasks.are_all(wanted) => AppState::Deploying,
            () if self.blocked(record).is_some() => AppState::Unreachable,
            () => AppState::Healthy,
        }
    }

    /// Why no edge leads visitors to an app.
    pub(super) fn blocked(&self, record: &AppRecord) -> Option<NoEntrance> {
        self.entrances.keeps_out(self.state, &record.app, self.now)
    }

    /// The warning about an app of which some routes are closed.
    pub(super) fn partly_closed(&self, record: &AppRecord) -> Option<Warning> {
        closed_warning(self.state, &self.entrances, &record.app, self.now)
    }

    /// The first node of an app with `everyNode` that a deployment has left out.
    pub(super) fn left_out<'b>(&'b self, record: &'b AppRecord) -> Option<LeftOut<'b>> {
        let is_deployed = record.app.every_node && self.state.deployments_of(&record.app.id).next().is_none();
        is_deployed.then(|| left_out(self.state, &record.app).next()).flatten()
    }

    /// If the instances of an app have failed repeatedly, how much longer it counts as failing.
    pub(super) fn failing_for(&self, record: &AppRecord, waiting: Option<&QueuedLaunch>) -> Option<Millis> {
        let failures = record.failures;
        let next = waiting.and_then(|entry| entry.delayed_until).or(scaling::delayed_until(failures, record.app.backoff));
        let until = next.filter(|_| failures.count >= REPEATED_FAILURES)?.max(failures.last_at) + RECOVERY_TIME;
        (self.now < until).then(|| until.since(self.now))
    }

    /// Converts an app to its API type.
    pub(super) fn to_api(&self, row: &AppRow<'_>) -> AppItem {
        let AppRow { record: AppRecord { app, ownership, .. }, state, tasks, .. } = row;
        let resources = app.template().summed_resources();
        AppItem {
            id: app.id.to_string(),
            state: *state,
            reason: self.reason(row),
            since: self.since(row).map(Into::into),
            instances: app.instances,
            every_node: app.every_node,
            running: tasks.running,
            up: tasks.up(),
            cells: self.cells(row),
            cpus: resources.cpus_milli as f64 / 1000.0,
            mem_bytes: resources.mem_bytes,
            resource_limits: drover_api::drover::ResourceLimits::of(&app.options.limits),
            usage: None,
            progress: None,
            version: app.version.into(),
            owner: ownership.as_ref().map(|ownership| ownership.owner.to_string()),
        }
    }

    /// Since when an app has its state, if that is known.
    pub(super) fn since(&self, row: &AppRow<'_>) -> Option<Timestamp> {
        match row.state {
            AppState::Waiting => row.waiting.map(|entry| entry.since),
            AppState::Unreachable => row.tasks.first_unreachable.as_ref()?.unreachable_since,
            AppState::Deploying => self.state.deployments_of(&row.record.app.id).next().map(|deployment| deployment.started_at),
            _ => None,
        }
    }

    fn cells(&self, row: &AppRow<'_>) -> AppCells {
        let tasks = &row.tasks;
        let mut cells = AppCells {
            healthy: tasks.up(),
            failing: tasks.failing + row.record.given_up(),
            waiting: 0,
            unreachable: tasks.unreachable,
            starting: tasks.starting,
        };
        let existing = cells.healthy + cells.failing + cells.unreachable + cells.starting;
        match row.waiting {
            Some(entry) if entry.delayed_until.is_some() => cells.failing += entry.count,
            Some(entry) if row.state == AppState::Waiting => cells.waiting += entry.count,
            // Followers have no launch queue.
            _ => cells.starting += row.record.wanted().saturating_sub(existing),
        }
        cells
    }

    /// A short reason for the state of an app.
    pub(super) fn reason(&self, row: &AppRow<'_>) -> Option<String> {
        let AppRow { record, tasks, .. } = row;
        let wanted = record.wanted();
        match row.state {
            AppState::Failing if record.given_up() > 0 => Some(format!("{}, not started again", in_short(record))),
            AppState::Failing if record.has_failed_rollout() => Some("its rollout has failed".to_owned()),
            AppState::Deploying
                if let Some(RolloutStatus { summary, continue_with: Some(_), .. }) = RolloutStatus::of(record) =>
            {
                Some(summary)
            }
            AppState::Failing => Some(match self.next_attempt(row) {
                Some(wait) => format!("{}, again in {}", in_short(record), words::span(wait)),
                None if tasks.failing > 0 => format!("{} of {} fail their health checks", tasks.failing, tasks.running),
                None => in_short(record),
            }),
            AppState::Deploying if let Some(volume) = self.state.restored_volume_of(&record.app.id) => {
                Some(format!("it {}", volume.phase))
            }
            AppState::Suspended if record.app.every_node => Some("no node fits its constraints".to_owned()),
            AppState::Healthy if !record.finished.is_empty() => Some(format!("{} finished", record.finished.len())),
            _ if let Some(node) = self.left_out(record) => Some(node.to_string()),
            AppState::Waiting => {
                let reasons = self.no_match_reasons(&record.app.id);
                ClosestMatch::new(self.state, &reasons).map(|closest| closest.summary())
            }
            AppState::Unreachable if let Some(task) = self.state.awaited_tasks_of(&record.app.id).next() => {
                Some(format!("{} has not connected since the masters were restored", task.host))
            }
            AppState::Unreachable if let Some(why) = self.blocked(record).filter(|_| tasks.up() >= wanted) => {
                Some(why.to_string())
            }
            AppState::Unreachable => {
                let first = tasks.first_unreachable.as_ref()?;
                let replaced_at =
                    record.app.unreachable_strategy().inactive_at(first.unreachable_since?).filter(|at| *at > self.now);
                let then = replaced_at.map(|at| format!(", replaced in {}", words::span(at.since(self.now))));
                Some(format!("{} on {}{}", tasks.unreachable, first.host, then.unwrap_or_default()))
            }
            AppState::Deploying => {
                let is_changed = self.state.deployments_of(&record.app.id).next().is_some();
                Some(match self.state.awaited_by(&record.app.id).next() {
                    Some(first) => format!("waits for {first}"),
                    // Usually its node is drained.
                    None if tasks.up_old > 0 && !is_changed => {
                        format!("replaces {}", words::count(tasks.up_old.into(), "instance"))
                    }
                    None if tasks.up_old > 0 => format!("{} of {wanted} replaced", tasks.up_new),
                    None => format!("{} of {wanted} up", tasks.up()),
                })
            }
            _ => None,
        }
    }

    /// Why no node matches another instance of a waiting app.
    pub(super) fn no_match_reasons(&self, app: &AppId) -> BTreeMap<AgentId, Vec<NoMatchReason>> {
        self.queue.no_match_reasons(self.state, &LaunchKey::App(app.clone()))
    }

    /// The time until the next attempt, if the app is in back-off after failures.
    pub(super) fn next_attempt(&self, row: &AppRow<'_>) -> Option<Millis> {
        row.waiting?.delayed_until.filter(|until| *until > self.now).map(|until| until.since(self.now))
    }
}

impl Listed for AppRow<'_> {
    const STATES: &'static [&'static str] =
        &["failing", "waiting", "unreachable", "deploying", "suspended", "finished", "healthy"];
    const ORDERS: &'static [&'static str] = &["instances", "cpus", "memory", "changed"];

    fn state(&self) -> &'static str {
        self.state.label()
    }

    fn name(&self) -> &str {
        self.record.app.id.as_str()
    }

    fn matches(&self, search: &str) -> bool {
        let has_label = |(name, value): (&String, &String)| contains(&format!("{name}={value}"), search);
        contains(self.name(), search) || self.record.app.labels.iter().any(has_label)
    }

    fn compare(&self, other: &Self, order: &str) -> Ordering {
        let (a, b) = (&self.record.app, &other.record.app);
        match order {
            "instances" => a.instances.cmp(&b.instances),
            "cpus" => a.resources.cpus_milli.cmp(&b.resources.cpus_milli),
            "memory" => a.resources.mem_bytes.cmp(&b.resources.mem_bytes),
            _ => a.version.cmp(&b.version),
        }
    }
}

/// The message of the last failure, up to the first semicolon.
fn in_short(record: &AppRecord) -> String {
    let failure = record.current_failure();
    let message = failure.as_ref().and_then(|end| end.message.split(';').next()).filter(|message| !message.is_empty());
    message.unwrap_or("ended by itself").to_owned()
}

/// How many instances are [given up](AppRecord::given_up), and why.
pub(crate) fn given_up(record: &AppRecord) -> Option<String> {
    let what = match record.given_up() {
        0 => return None,
        1 if record.app.instances == 1 => "its instance has failed and is".to_owned(),
        1 => "1 instance has failed and is".to_owned(),
        count => format!("{count} instances have failed and are"),
    };
    Some(format!("{what} not started again, because `restart` is {}", record.app.backoff.restart()))
}
