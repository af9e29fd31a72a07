//! Decides when each recipient gets its next attempt, and acknowledges what was delivered. Each recipient has at most one attempt in
//! progress, in a task of its own, so a slow receiver delays no other.

use super::compose::{self, Details};
use super::outcome::{Failure, FailureKind, Outcome};
use super::reduce;
use super::sender::Sender;
use crate::clock;
use crate::config::MasterConfig;
use crate::metrics;
use crate::secret_keys::SecretKeys;
use crate::work::proposals::propose_until_decided;
use drover_api::drover::DeliveryAttempt;
use drover_consensus::Consensus;
use drover_core::decide::outbox::{self, Batch, Recipient};
use drover_core::model::cluster::notice::Notice;
use drover_core::model::cluster::notifier::{Channel, Notifier};
use drover_core::model::ids::NotifierName;
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, Command};
use futures_util::future::BoxFuture;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt, TryFutureExt};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use tracing::{debug, info, warn};

/// The shortest time between two looks at the outbox, and the longest while it has notices.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);
const LOOK_INTERVAL_MAX: Duration = Duration::from_millis(500);

/// The pause after a failure doubles up to the first limit. After some minutes of failures it grows slowly to the second.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_EARLY_MAX: Duration = Duration::from_secs(10);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// After each such number of failures, one attempt finds out whether a notice causes the errors of the server.
const SUSPECT_AFTER: u32 = 10;

/// Number of connections to one watchdog, and to one mail server for the owners of jobs.
const CONNECTIONS_MAX: usize = 8;

/// Finds the details of a notice. It takes a few seconds at most.
pub(crate) type Explain = Arc<dyn Fn(Notice) -> BoxFuture<'static, Details> + Send + Sync>;

/// The deliveries of this master.
pub(crate) struct Deliveries {
    consensus: Consensus,
    sender: Sender,
    records: Mutex<HashMap<NotifierName, Record>>,
    /// By server.
    connections: Mutex<HashMap<String, Arc<Semaphore>>>,
}

/// The attempts for a notifier since this master became the leader.
#[derive(Debug, Clone, Default)]
pub(crate) struct Record {
    pub(crate) last_delivery: Option<DeliveryAttempt>,
    pub(crate) last_error: Option<DeliveryAttempt>,
    /// Whether a recipient waits for another attempt.
    pub(crate) is_failing: bool,
}

/// A finished attempt, with [`changed_at`] before it.
type Attempt = (Recipient, Option<Timestamp>, Result<(), Failure>);

/// A recipient whose last attempt has failed.
struct Retry {
    since: Instant,
    failures: u32,
    not_before: Instant,
    /// [`changed_at`] before that attempt. A correction ends the pause.
    changed_at: Option<Timestamp>,
}

impl Deliveries {
    pub(crate) fn new(consensus: Consensus, keys: Arc<SecretKeys>, config: Arc<MasterConfig>, cluster: uuid::Uuid) -> Self {
        Self { consensus, sender: Sender::new(keys, config, cluster), records: Mutex::default(), connections: Mutex::default() }
    }

    pub(crate) fn record(&self, name: &NotifierName) -> Record {
        self.records().get(name).cloned().unwrap_or_default()
    }

    /// Sends a notice once, without the outbox. Returns the response of the receiver, as an error unless it has accepted the message.
    pub(crate) async fn test(&self, state: &ClusterState, notifier: &Notifier, notice: Notice) -> Result<String, String> {
        let items = self.sender.items(state, &[notice], BTreeMap::new());
        let outcome = self.sender.send(state, notifier, None, items, 0).await;
        self.note(&notifier.name, &outcome);
        outcome.map_err(|failure| failure.message)
    }

    /// This master no longer leads.
    pub(crate) fn end_term(&self) {
        self.records().clear();
    }

    /// Never returns. Dropping it stops all attempts.
    pub(crate) async fn deliver_all(self: &Arc<Self>, explain: &Explain) {
        // The log may have acknowledgements of the former leader that are not applied yet.
        while self.consensus.read_index().await.is_err() {
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
        let mut applied = self.consensus.applied();
        let (mut attempts, mut finished) = (FuturesUnordered::<BoxFuture<'static, Attempt>>::new(), Vec::new());
        let mut busy: BTreeSet<Recipient> = BTreeSet::new();
        let mut retries: BTreeMap<Recipient, Retry> = BTreeMap::new();
        loop {
            // Before the state is copied, so that the copy has their acknowledgements.
            finished.extend(std::iter::from_fn(|| attempts.next().now_or_never()?));
            for (to, changed_at, result) in finished.drain(..) {
                busy.remove(&to);
                let former = retries.remove(&to);
                if let Err(failure) = result {
                    let retry = Retry::after(former, &failure, changed_at, Instant::now());
                    if retry.failures.is_power_of_two() {
                        warn!(failures = retry.failures, "{} has failed, and is tried again: {}", label(&to), failure.message);
                    }
                    retries.insert(to, retry);
                }
            }
            applied.borrow_and_update();
            let (_, state) = self.consensus.copy();
            let due = outbox::due(&state, clock::now());
            let is_idle = due.batches.is_empty() && due.wake_at.is_none() && attempts.is_empty();
            let now = Instant::now();
            // A recipient is missing from `due` for a moment while further notices are gathered.
            retries.retain(|to, retry| {
                !is_idle && now < retry.not_before + PAUSE_MAX && changed_at(&state, to) == retry.changed_at
            });
            self.mark_failing(&state, &retries);
            for batch in due.batches {
                if retries.get(&batch.to).is_none_or(|retry| retry.not_before <= now) && busy.insert(batch.to.clone()) {
                    let (to, changed_at) = (batch.to.clone(), changed_at(&state, &batch.to));
                    let is_suspect = retries.get(&to).is_some_and(|retry| retry.failures.is_multiple_of(SUSPECT_AFTER));
                    let attempt = Arc::clone(self).deliver(batch, is_suspect, Arc::clone(explain));
                    let task = AbortOnDropHandle::new(tokio::spawn(attempt));
                    let result = task.unwrap_or_else(|error| Err(Failure::temporary(error.to_string())));
                    attempts.push(result.map(move |result| (to, changed_at, result)).boxed());
                }
            }
            drop(state);
            if let Some(command) = due.stale {
                self.propose(command).await;
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
            tokio::select! {
                Some(attempt) = attempts.next() => finished.push(attempt),
                _ = tokio::time::timeout(if is_idle { Duration::MAX } else { LOOK_INTERVAL_MAX }, applied.changed()) => {}
            }
        }
    }

    /// Makes one attempt, and removes the notices from the outbox unless they need another one.
    async fn deliver(self: Arc<Self>, mut batch: Batch, is_suspect: bool, explain: Explain) -> Result<(), Failure> {
        let to = batch.to.clone();
        let (kind, outcome) = match &to {
            Recipient::Ping(job) => {
                let url = self.sender.watchdog(&self.consensus.copy().1, job)?;
                let Some(notice) = batch.notices.first() else { return Ok(()) };
                let connection = self.connection(url.origin().ascii_serialization());
                let Some(_connection) = while_recent(notice, connection).await else { return Ok(()) };
                ("ping", self.sender.ping(&url, notice.cause).await)
            }
            Recipient::Notifier(name) => self.send(name, None, &mut batch, is_suspect, &explain).await?,
            Recipient::Owner(name, address) => {
                let _connection = self.connection(name.to_string()).await;
                self.send(name, Some(address), &mut batch, is_suspect, &explain).await?
            }
        };
        metrics::NOTIFICATIONS.inc([kind, if outcome.is_ok() { "delivered" } else { "failed" }]);
        let command = match outcome {
            Ok(response) => {
                match to {
                    Recipient::Ping(_) => debug!("{} is delivered: {response}", label(&to)),
                    _ => info!(notices = batch.notices.len(), "{} is delivered: {response}", label(&to)),
                }
                batch.acknowledge(clock::now())
            }
            Err(Failure { message, kind: FailureKind::Partial }) => {
                warn!("{} is delivered, but {message}", label(&to));
                batch.acknowledge(clock::now())
            }
            // The notices of a notifier wait until an administrator has corrected it.
            Err(failure) if failure.is_permanent() && !matches!(to, Recipient::Notifier(_)) => {
                warn!("{} is rejected, and not repeated: {}", label(&to), failure.message);
                batch.give_up(clock::now())
            }
            Err(failure) => return Err(failure),
        };
        self.propose(command).await;
        Ok(())
    }

    /// Sends a batch, and leaves in it the notices that the outcome is about. Returns the kind of the notifier too.
    async fn send(
        &self,
        name: &NotifierName,
        owner: Option<&str>,
        batch: &mut Batch,
        is_suspect: bool,
        explain: &Explain,
    ) -> Result<(&'static str, Outcome), Failure> {
        let positions = compose::to_explain(&batch.notices);
        let details = join_all(positions.iter().map(|position| explain(batch.notices[*position].clone()))).await;
        let (_, state) = self.consensus.copy();
        let notifier = state.notifiers.get(name).ok_or_else(|| Failure::temporary("the notifier has been deleted"))?;
        let items = self.sender.items(&state, &batch.notices, positions.into_iter().zip(details).collect::<BTreeMap<_, _>>());
        let dropped = batch.dropped;
        let send = |items, rejected: u64| self.sender.send(&state, notifier, owner, items, dropped + rejected);
        let (count, outcome) = reduce::until_accepted(items, is_suspect, send).await;
        batch.notices.truncate(count);
        self.note(name, &outcome);
        Ok((if matches!(notifier.channel, Channel::Mail(_)) { "mail" } else { "webhook" }, outcome))
    }

    /// Proposes a command until it is applied or rejected.
    async fn propose(&self, command: Command) {
        if !propose_until_decided(&self.consensus, PAUSE_MIN, || command.clone()).await {
            // If the notices are still there, they are sent again.
            tokio::time::sleep(PAUSE_MIN).await;
        }
    }

    /// Waits until a server has fewer than [`CONNECTIONS_MAX`] connections.
    async fn connection(&self, server: String) -> OwnedSemaphorePermit {
        let permits = {
            let mut all = self.connections.lock().expect("nothing panics while it holds this");
            all.retain(|_, permits| Arc::strong_count(permits) > 1);
            Arc::clone(all.entry(server).or_insert_with(|| Arc::new(Semaphore::new(CONNECTIONS_MAX))))
        };
        permits.acquire_owned().await.expect("it is never closed")
    }

    fn note(&self, name: &NotifierName, outcome: &Outcome) {
        let attempt = |response: &String| Some(DeliveryAttempt { at: clock::now().into(), response: response.clone() });
        let mut records = self.records();
        let record = records.entry(name.clone()).or_default();
        match outcome {
            Ok(response) => record.last_delivery = attempt(response),
            Err(failure) => record.last_error = attempt(&failure.message),
        }
    }

    fn mark_failing(&self, state: &ClusterState, retries: &BTreeMap<Recipient, Retry>) {
        self.records().retain(|name, record| {
            record.is_failing = retries.keys().any(|to| notifier_of(to) == Some(name));
            state.notifiers.contains_key(name)
        });
    }

    fn records(&self) -> MutexGuard<'_, HashMap<NotifierName, Record>> {
        self.records.lock().expect("nothing panics while it holds this")
    }
}

impl Retry {
    fn after(former: Option<Self>, failure: &Failure, changed_at: Option<Timestamp>, now: Instant) -> Self {
        let (since, failures) = former.map_or((now, 1), |former| (former.since, former.failures.saturating_add(1)));
        let limit = ((now - since) / 20).clamp(PAUSE_EARLY_MAX, PAUSE_MAX);
        let pause = PAUSE_MIN.saturating_mul(2_u32.saturating_pow(failures - 1)).min(limit);
        let requested = if let FailureKind::Temporary(requested) = failure.kind { requested } else { Duration::ZERO };
        Self { since, failures, not_before: now + pause.max(requested), changed_at }
    }
}

/// Waits for the connection for a ping, until that is outdated.
async fn while_recent(ping: &Notice, connection: impl Future<Output = OwnedSemaphorePermit>) -> Option<OwnedSemaphorePermit> {
    tokio::time::timeout((ping.at + outbox::PING_AGE_MAX).since(clock::now()).to_duration(), connection).await.ok()
}

fn notifier_of(to: &Recipient) -> Option<&NotifierName> {
    match to {
        Recipient::Notifier(name) | Recipient::Owner(name, _) => Some(name),
        Recipient::Ping(_) => None,
    }
}

/// When the notifier of a recipient, or one of its secrets, was last changed.
fn changed_at(state: &ClusterState, to: &Recipient) -> Option<Timestamp> {
    let notifier = state.notifiers.get(notifier_of(to)?)?;
    notifier.secrets().filter_map(|name| Some(state.secrets.get(name)?.changed_at)).chain([notifier.changed_at]).max()
}

/// A message to this recipient, in the log.
fn label(to: &Recipient) -> String {
    match to {
        Recipient::Notifier(name) => format!("a message of the notifier {name}"),
        Recipient::Owner(name, address) => format!("a message of the notifier {name} to {address}"),
        Recipient::Ping(job) => format!("a ping of the job {job}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::cluster::notice::{Cause, Subject};
    use drover_core::model::time::Millis;

    #[tokio::test]
    async fn a_ping_is_dropped_if_it_gets_too_old_while_it_waits_for_a_connection() {
        let ping = |left| Notice::new(Subject::Node("n1".into()), Cause::Started, clock::now() + left - outbox::PING_AGE_MAX);
        let (old, recent) = (ping(Millis(10)), ping(Millis::from_secs(60)));
        let dropped = tokio::time::timeout(Duration::from_secs(10), while_recent(&old, std::future::pending())).await;
        assert!(matches!(dropped, Ok(None)));
        let connection = async {
            tokio::task::yield_now().await;
            Arc::new(Semaphore::new(1)).acquire_owned().await.unwrap()
        };
        assert!(while_recent(&recent, connection).await.is_some());
    }

    #[test]
    fn the_pause_stays_short_for_minutes_and_is_as_long_as_the_receiver_asks() {
        let (start, mut former, mut pauses) = (Instant::now(), None, Vec::new());
        let mut now = start;
        while now - start < Duration::from_secs(3600) {
            let retry = Retry::after(former, &Failure::temporary(""), None, now);
            pauses.push((retry.not_before - now).as_secs());
            (now, former) = (retry.not_before, Some(retry));
        }
        assert_eq!((&pauses[..5], pauses[20], pauses.last()), (&[1, 2, 4, 8, 10][..], 10, Some(&60)));
        let busy = Failure { message: String::new(), kind: FailureKind::Temporary(Duration::from_secs(90)) };
        assert_eq!(Retry::after(None, &busy, None, now).not_before - now, Duration::from_secs(90));
    }
}
