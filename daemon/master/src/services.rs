//! Sends changes of the cluster's [services](drover_core::decide::services) to edges and other agents, on the leader, and to API clients, on any master.
//!
//! There are few edges, and each gets every change immediately, from a [`ServiceWatcher`] of its own. The others may be all
//! agents of the cluster: they share one watcher ([`ServicePublisher`]), and each gets the changes of its [`Selection`] once in
//! [`PUBLISH_INTERVAL`], or immediately if it asks for more. The cluster network
//! makes three exceptions: an agent gets them before a task that needs them, all agents get a new peer soon, and few agents get
//! every change soon.
//! Large updates are sent to few of them at a time, so that assignments and heartbeats do not wait behind gigabytes of changes. Unless a task
//! or a query needs them, they also wait while many agents connect ([`Rush`]): a new leader has little time to admit thousands, and until
//! then each has its previous copy.

use crate::clock;
use crate::rush::Rush;
use drover_api::agent::EncodedChanges;
use drover_consensus::{Consensus, EventSubscriber};
use drover_core::decide::services::{
    ChangedObjects, Holdings, Interest, Inventory, Part, Parts, Selection, ServiceChange, Services, Tracker,
};
use drover_core::model::cluster::network::Subnet;
use drover_core::model::ids::AgentId;
use drover_core::model::json;
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterState;
use drover_pki::own_agent::is_agent_of;
use itertools::Itertools;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore, oneshot, watch};
use tokio_util::sync::ReusableBoxFuture;

/// Maximum time between two checks whether an instance has become ready for traffic. It becomes ready at a time of the system
/// clock, which may be set in the meantime.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Shortest time between two updates of an agent, and between two revisions while the cluster network is not in use.
const PUBLISH_INTERVAL: Duration = Duration::from_secs(1);

/// Shortest time between two updates of an agent if a peer has changed. Packets of an unknown peer are dropped.
const PEER_INTERVAL: Duration = Duration::from_millis(100);

/// On the cluster network, the time between two updates of an agent is this for each agent, from [`PEER_INTERVAL`] to
/// [`PUBLISH_INTERVAL`]. The clients of an app that was restarted wait for its name.
const INTERVAL_PER_AGENT: Duration = Duration::from_millis(5);

/// Shortest time between two revisions while the cluster network is in use. Starts of tasks wait for them.
const REVISION_INTERVAL: Duration = Duration::from_millis(5);

/// The pause after a revision is at least this many times as long as its computation.
const PAUSE_FACTOR: u32 = 10;

/// Total size of the updates that agents have not confirmed yet, once for urgent ones and once for the others. Other messages of the
/// leader wait behind them: for about 70 ms each on a network with 1 Gbit/s.
const UNCONFIRMED_BYTES_MAX: usize = 8 << 20;

/// How much of an update counts for [`UNCONFIRMED_BYTES_MAX`]: the HTTP/2 window of a session. The leader sends no more until
/// the agent reads. So 32 agents can receive large updates at the same time.
const COUNTED_BYTES_MAX: usize = 256 << 10;

/// Updates up to this size are sent immediately and need no confirmation. For ten thousand agents, they are 40 MB.
const SMALL_UPDATE_BYTES: usize = 4 << 10;

/// How long an update counts if its agent does not confirm it.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(5);

/// How long an update still counts after its confirmation or this timeout. It limits the rate to 1000 updates of [`COUNTED_BYTES_MAX`] or
/// more per second, also for agents that cannot confirm them.
const PERMIT_PAUSE: Duration = Duration::from_millis(32);

/// The window of the [`Rush`] for which large updates wait.
const RUSH_WINDOW: Duration = Duration::from_secs(1);

/// How long large updates wait for the end of a [`Rush`].
const RUSH_MAX: Duration = Duration::from_secs(30);

/// Changes of the services.
#[derive(Debug)]
pub(crate) struct Update {
    /// Whether `changes` describe all services, and not only the difference.
    pub(crate) is_full: bool,
    /// Empty if later entries were applied that do not change the services.
    pub(crate) changes: Vec<ServiceChange>,
    /// Index of the last log entry whose events are taken into account.
    pub(crate) index: u64,
}

/// An [`Update`] for an agent.
#[derive(Debug)]
pub(crate) struct EncodedUpdate {
    /// Whether `changes` describe all services, and not only the difference.
    pub(crate) is_full: bool,
    /// One element for each message to the agent. Empty if there is nothing to send.
    pub(crate) changes: Vec<EncodedChanges>,
    /// As in [`Update`].
    pub(crate) index: u64,
    /// Must be dropped when the agent has received the update. `None` if nothing waits for that.
    pub(crate) unconfirmed: Option<Unconfirmed>,
}

/// An update that an agent has not confirmed yet. It delays those of other agents until this is dropped, but at most for
/// [`CONFIRM_TIMEOUT`], and then for [`PERMIT_PAUSE`].
#[derive(Debug)]
pub(crate) struct Unconfirmed {
    _dropped: oneshot::Sender<()>,
}

impl Unconfirmed {
    fn new(permit: OwnedSemaphorePermit, timeout: Duration) -> Self {
        let (sender, dropped) = oneshot::channel();
        tokio::spawn(async move {
            // Nothing is ever sent: this ends when the sender is dropped, or after the timeout.
            tokio::time::timeout(timeout, dropped).await.ok();
            // Agents of earlier releases cannot confirm, so the sender is dropped when the update is sent.
            tokio::time::sleep(PERMIT_PAUSE).await;
            drop(permit);
        });
        Self { _dropped: sender }
    }
}

impl From<Update> for EncodedUpdate {
    fn from(Update { is_full, changes, index }: Update) -> Self {
        let changes = if is_full || !changes.is_empty() { EncodedChanges::encode(&changes) } else { Vec::new() };
        Self { is_full, changes, index, unconfirmed: None }
    }
}

/// Watches the services.
pub(crate) struct ServiceWatcher {
    consensus: Consensus,
    /// The edges whose HAProxy is not running, as far as this master knows.
    down_edges: watch::Receiver<BTreeSet<AgentId>>,
    /// `None` before the first update, and after events were missed.
    position: Option<(EventSubscriber, Tracker)>,
    new_tracker: fn(&ClusterState, Timestamp) -> Tracker,
    /// When it started to compute the last update.
    woken_at: Instant,
}

impl ServiceWatcher {
    pub(crate) fn new(consensus: Consensus, down_edges: watch::Receiver<BTreeSet<AgentId>>) -> Self {
        Self { consensus, down_edges, position: None, new_tracker: Tracker::new, woken_at: Instant::now() }
    }

    /// Includes what only edges need, see [`Tracker::for_edges`].
    pub(crate) fn for_edge(self, serves_versions: bool) -> Self {
        Self { new_tracker: if serves_versions { Tracker::for_edges } else { Tracker::for_earlier_edges }, ..self }
    }

    /// See [`Tracker::for_clients`].
    pub(crate) fn for_client(self) -> Self {
        Self { new_tracker: Tracker::for_clients, ..self }
    }

    /// Returns all services at first, and then each change. Cancel safe.
    pub(crate) async fn next(&mut self) -> Update {
        loop {
            let Some((events, tracker)) = &mut self.position else { return self.start() };
            let until_ready = tracker.next_at().map(|at| at.since(clock::now()).to_duration().min(CHECK_INTERVAL));
            let mut changed = ChangedObjects::default();
            let first = tokio::select! {
                entry = events.next() => entry.map(Some),
                Ok(()) = self.down_edges.changed() => Ok(None),
                () = tokio::time::sleep(until_ready.unwrap_or_default()), if until_ready.is_some() => Ok(None),
            };
            self.woken_at = Instant::now();
            let complete = first.and_then(|mut entry| {
                while let Some(events_of_entry) = entry {
                    events_of_entry.events.iter().for_each(|event| changed.add(event));
                    entry = events.try_next()?;
                }
                Ok(())
            });
            if complete.is_err() {
                self.position = None;
                continue;
            }
            return self.update(changed);
        }
    }

    fn start(&mut self) -> Update {
        let events = self.consensus.events();
        // No entry is applied in the meantime, so the three match.
        let (events, state, index) =
            self.consensus.read(|state: &ClusterState| (events.subscribe(), state.clone(), events.last_index()));
        let mut changed = ChangedObjects::default();
        let mut tracker = (self.new_tracker)(&state, clock::now());
        tracker.set_down_edges(self.down_edges.borrow_and_update().clone(), &mut changed);
        tracker.update(&state, changed, clock::now());
        let changes = Services::default().changes_to(tracker.services());
        self.position = Some((events, tracker));
        Update { is_full: true, changes, index }
    }

    fn update(&mut self, mut changed: ChangedObjects) -> Update {
        let (events, tracker) = self.position.as_mut().expect("`start` has set it");
        tracker.set_down_edges(self.down_edges.borrow_and_update().clone(), &mut changed);
        // The state may already contain later entries, whose events have not been read.
        let state = self.consensus.read(ClusterState::clone);
        let changes = tracker.update(&state, changed, clock::now());
        Update { is_full: false, changes, index: events.position() }
    }
}

/// Publishes the services to all agents that are no edges.
pub(crate) struct ServicePublisher {
    latest: watch::Sender<Arc<Revision>>,
    /// The last log entry whose events `latest` takes into account.
    entry: watch::Sender<u64>,
    /// Notified of each revision that changes a peer or the settings of the cluster network.
    peers: watch::Sender<()>,
    /// What the agents hold, for the next revision. It outlasts their sessions, as their tasks do.
    holdings: watch::Sender<Holdings>,
    /// Whether the Tokio task that publishes revisions is running.
    is_running: Mutex<bool>,
    /// A permit for each byte of [`UNCONFIRMED_BYTES_MAX`]. Agents get them in the order in which they start to wait.
    unconfirmed_bytes: Arc<Semaphore>,
    /// The same for updates that a task or a query waits for. A rush does not delay these.
    urgent_bytes: Arc<Semaphore>,
    rush: Mutex<Rush>,
    /// Whether a Tokio task waits for the end of a rush.
    is_deferring: AtomicBool,
    /// See [`Selection::next`].
    whole_copies_max: u64,
}

impl ServicePublisher {
    pub(crate) fn new(whole_copies_max: u64) -> Self {
        let [unconfirmed_bytes, urgent_bytes] = [(); 2].map(|()| Arc::new(Semaphore::new(UNCONFIRMED_BYTES_MAX)));
        let (rush, is_deferring, entry, peers) = Default::default();
        Self {
            latest: watch::Sender::default(),
            holdings: watch::Sender::default(),
            entry,
            peers,
            is_running: Mutex::default(),
            unconfirmed_bytes,
            urgent_bytes,
            rush,
            is_deferring,
            whole_copies_max,
        }
    }
}

/// The services at one point in time.
#[derive(Debug, Default)]
struct Revision {
    /// 0 before the first revision.
    number: u64,
    parts: Parts,
    index: u64,
}

/// An agent's subscription.
pub(crate) struct ServiceSubscription {
    publisher: Arc<ServicePublisher>,
    latest: watch::Receiver<Arc<Revision>>,
    /// Number of the last revision that was sent. 0 for none.
    sent: u64,
    /// What the agent has, once a revision was sent.
    selection: Selection,
    /// What it had before, if it has said so.
    inventory: Option<Inventory>,
    interest: Option<Interest>,
    /// Set if the agent is on the cluster network.
    subnet: Option<Subnet>,
    /// Whether these two have changed since the last update.
    has_new_interest: bool,
    /// Whether a task or a query waits for the next update.
    is_urgent: bool,
    /// When it was sent, if the next one has to wait. Without the cluster network, revisions are rare enough.
    sent_at: Option<tokio::time::Instant>,
    peers: watch::Receiver<()>,
    /// Whether a peer has changed since.
    has_new_peers: bool,
    /// Waits for permission to send a large update. Kept when [`ServiceSubscription::next`] is cancelled, because a new wait
    /// would start at the end of the queue.
    next_permit: Option<ReusableBoxFuture<'static, Result<OwnedSemaphorePermit, AcquireError>>>,
}

impl ServicePublisher {
    /// Subscribes an agent. The first subscription starts the task that publishes revisions.
    pub(crate) fn subscribe(self: &Arc<Self>, watcher: impl FnOnce() -> ServiceWatcher) -> ServiceSubscription {
        let subscription = ServiceSubscription::new(self);
        let mut is_running = self.is_running.lock().expect("nothing panics while it holds this");
        if !std::mem::replace(&mut *is_running, true) {
            tokio::spawn(Arc::clone(self).run(watcher()));
        }
        self.rush().add(clock::time_and_monotonic().monotonic);
        if self.is_rush() && !self.is_deferring.swap(true, Ordering::Relaxed) {
            tokio::spawn(Arc::clone(self).defer_large_updates());
        }
        subscription
    }

    /// Makes the node with this subnet a peer of the hosts of the parts that it holds.
    pub(crate) fn set_held(&self, subnet: Option<Subnet>, held: impl FnOnce() -> BTreeSet<Part>) {
        if let Some((subnet, held)) = subnet.map(|subnet| (subnet, held())) {
            self.holdings.send_if_modified(|holdings| holdings.set(subnet, held));
        }
    }

    /// Publishes revisions until there are no more subscriptions.
    async fn run(self: Arc<Self>, mut watcher: ServiceWatcher) {
        let mut holdings = self.holdings.subscribe();
        while self.has_subscriptions() {
            let (update, woken_at) = tokio::select! {
                // The first update has all services.
                biased;
                update = watcher.next() => (update, watcher.woken_at),
                Ok(()) = holdings.changed() => {
                    (Update { is_full: false, changes: Vec::new(), index: *self.entry.borrow() }, Instant::now())
                }
                () = tokio::time::sleep(PUBLISH_INTERVAL) => continue,
            };
            holdings.mark_unchanged();
            let (entry, consensus) = (update.index, update.is_full.then_some(&watcher.consensus));
            self.publish(update, consensus);
            self.entry.send_replace(entry);
            let shortest = if self.latest.borrow().parts.has_network() { REVISION_INTERVAL } else { PUBLISH_INTERVAL };
            // The next update contains everything that happens in the meantime.
            tokio::time::sleep((woken_at.elapsed() * PAUSE_FACTOR).clamp(shortest, PUBLISH_INTERVAL)).await;
        }
    }

    fn rush(&self) -> MutexGuard<'_, Rush> {
        self.rush.lock().expect("nothing panics while it holds this")
    }

    fn is_rush(&self) -> bool {
        self.rush().continues(RUSH_WINDOW, clock::time_and_monotonic().monotonic)
    }

    /// Has all permits for large updates until the rush is over.
    async fn defer_large_updates(self: Arc<Self>) {
        let all = u32::try_from(UNCONFIRMED_BYTES_MAX).expect("it is a few megabytes");
        let permits = Arc::clone(&self.unconfirmed_bytes).acquire_many_owned(all).await;
        let latest_end = Instant::now() + RUSH_MAX;
        while self.is_rush() && Instant::now() < latest_end {
            tokio::time::sleep(RUSH_WINDOW).await;
        }
        self.is_deferring.store(false, Ordering::Relaxed);
        drop(permits);
    }

    fn has_subscriptions(&self) -> bool {
        let mut is_running = self.is_running.lock().expect("nothing panics while it holds this");
        *is_running = self.latest.receiver_count() > 0;
        if !*is_running {
            self.latest.send_replace(Arc::default());
            self.entry.send_replace(0);
            self.holdings.send_replace(Holdings::default());
        }
        *is_running
    }

    /// `consensus`: set if the update has all services.
    fn publish(&self, update: Update, consensus: Option<&Consensus>) {
        let before = Arc::clone(&self.latest.borrow());
        let mut parts = if update.is_full { Parts::default() } else { before.parts.clone() };
        let new = update.changes.into_iter().map(without_labels).filter(|change| parts.apply(change)).collect_vec();
        if let Some(consensus) = consensus {
            let (state, masters) = (consensus.read(ClusterState::clone), consensus.members());
            let is_of_master = |agent: &AgentId| masters.iter().any(|master| is_agent_of(agent.as_str(), master.id));
            let expected = Holdings::expected(&state, &parts, &is_of_master, self.whole_copies_max);
            self.holdings.send_modify(|holdings| holdings.complete(expected));
        }
        let holdings = self.holdings.borrow().clone();
        if !parts.set_holdings(&holdings) && new.is_empty() && !update.is_full {
            return;
        }
        self.latest.send_replace(Arc::new(Revision { number: before.number + 1, parts, index: update.index }));
        let is_of_peers = |change: &ServiceChange| match change {
            ServiceChange::SetNode { node, .. } => node.peer.is_some(),
            other => matches!(other, ServiceChange::SetNetwork { .. }),
        };
        if new.iter().any(is_of_peers) {
            self.peers.send_replace(());
        }
    }
}

/// Only edges get the routes, and the labels, which may contain passwords.
fn without_labels(mut change: ServiceChange) -> ServiceChange {
    if let ServiceChange::Define { definition, .. } = &mut change {
        definition.labels.clear();
        definition.routes.clear();
        definition.ports.iter_mut().for_each(|port| port.labels.clear());
    }
    change
}

impl ServiceSubscription {
    fn new(publisher: &Arc<ServicePublisher>) -> Self {
        let (publisher, latest, peers) = (Arc::clone(publisher), publisher.latest.subscribe(), publisher.peers.subscribe());
        Self {
            publisher,
            latest,
            sent: 0,
            selection: Selection::default(),
            inventory: None,
            interest: None,
            subnet: None,
            has_new_interest: false,
            is_urgent: false,
            sent_at: None,
            peers,
            has_new_peers: false,
            next_permit: None,
        }
    }

    /// Makes the first update continue the copy of an earlier session.
    pub(crate) fn resume(&mut self, inventory: Inventory) {
        (self.selection, self.inventory) = (inventory.extent(), Some(inventory));
    }

    /// Without this call, the agent gets all services.
    pub(crate) fn set_interest(&mut self, interest: Interest) {
        let lacks_any = self.inventory.as_ref().is_some_and(|copy| !interest.asked.iter().all(|topic| copy.covers(topic)));
        if self.interest.as_ref().map_or(lacks_any, |before| before.asked != interest.asked) {
            self.hurry();
        }
        if self.interest.as_ref() != Some(&interest) {
            (self.interest, self.has_new_interest, self.sent_at) = (Some(interest), true, None);
        }
    }

    /// Gives the agent its peers on the cluster network.
    pub(crate) fn set_subnet(&mut self, subnet: Option<Subnet>) {
        if std::mem::replace(&mut self.subnet, subnet) != subnet {
            (self.has_new_interest, self.sent_at) = (true, None);
        }
    }

    fn hurry(&mut self) {
        if !std::mem::replace(&mut self.is_urgent, true) {
            self.next_permit = None;
        }
    }

    /// Whether the agent may still lack something that it uses.
    pub(crate) fn has_new_interest(&self) -> bool {
        self.has_new_interest
    }

    /// Returns what the agent lacks, which can be nothing. Large updates wait if too many agents have not confirmed theirs. Cancel
    /// safe.
    pub(crate) async fn next(&mut self) -> EncodedUpdate {
        while let Some(sent_at) = self.sent_at {
            let agents = u32::try_from(self.publisher.latest.receiver_count()).unwrap_or(u32::MAX);
            let longest = if self.has_new_peers { PEER_INTERVAL } else { PUBLISH_INTERVAL };
            let interval = (INTERVAL_PER_AGENT * agents).clamp(PEER_INTERVAL, longest);
            tokio::select! {
                () = tokio::time::sleep_until(sent_at + interval) => self.sent_at = None,
                Ok(()) = self.peers.changed(), if !self.has_new_peers => self.has_new_peers = true,
            }
        }
        let sent = if self.has_new_interest { 0 } else { self.sent };
        drop(self.latest.wait_for(|revision| revision.number > sent).await.expect("`publisher` holds the sender"));
        self.update().await
    }

    /// Like [`ServiceSubscription::next`], but returns as soon as the events of the log entry `entry` are taken into account, even
    /// without changes.
    pub(crate) async fn up_to(&mut self, entry: u64) -> EncodedUpdate {
        self.hurry();
        let mut published = self.publisher.entry.subscribe();
        drop(published.wait_for(|published| *published >= entry).await.expect("`publisher` holds the sender"));
        let update = self.update().await;
        EncodedUpdate { index: update.index.max(entry), ..update }
    }

    async fn update(&mut self) -> EncodedUpdate {
        loop {
            let mut permit = None;
            if let Some(next_permit) = &mut self.next_permit {
                permit = Some(next_permit.await.expect("the semaphore is never closed"));
                self.next_permit = None;
            }
            self.peers.mark_unchanged();
            let revision = Arc::clone(&self.latest.borrow());
            // When the network starts, sessions see their subnets before a revision has its settings. Each would get all nodes meanwhile.
            let subnet = self.subnet.filter(|_| revision.parts.has_network());
            let next = self.selection.next(&revision.parts, self.interest.as_ref(), subnet, self.publisher.whole_copies_max);
            // Before any wait, because the agent may have these parts from an earlier leader.
            self.publisher.set_held(subnet, || next.held(&revision.parts));
            let resumed = self.inventory.as_ref().map(|inventory| next.found_in(inventory, &revision.parts));
            let (before, first) = resumed.unwrap_or_else(|| (self.selection.clone(), Vec::new()));
            let changes =
                || first.chunks(1).map(|change| Arc::from(json::to_raw_value(change))).chain(next.changes_since(&before));
            let bytes =
                changes().try_fold(0, |sum, change| Some(sum + change.get().len()).filter(|sum| *sum < COUNTED_BYTES_MAX));
            let bytes = bytes.unwrap_or(COUNTED_BYTES_MAX);
            // There may be newer revisions since the wait started. If they make the update much larger, it waits once more.
            let permitted = permit.as_ref().map_or(SMALL_UPDATE_BYTES, |permit| 2 * permit.num_permits());
            if bytes <= permitted {
                let is_full = self.inventory.take().is_none() && self.sent == 0;
                let changes = if is_full || bytes > 0 { EncodedChanges::pack(changes()) } else { Vec::new() };
                (self.sent, self.selection, self.has_new_interest, self.is_urgent) = (revision.number, next, false, false);
                (self.sent_at, self.has_new_peers) = (revision.parts.has_network().then(tokio::time::Instant::now), false);
                let unconfirmed = permit.map(|permit| Unconfirmed::new(permit, CONFIRM_TIMEOUT));
                return EncodedUpdate { is_full, changes, index: revision.index, unconfirmed };
            }
            let bytes = u32::try_from(bytes).expect("it is at most COUNTED_BYTES_MAX");
            let permits = if self.is_urgent { &self.publisher.urgent_bytes } else { &self.publisher.unconfirmed_bytes };
            self.next_permit = Some(ReusableBoxFuture::new(Arc::clone(permits).acquire_many_owned(bytes)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rush::RUSH_AGENTS;
    use drover_core::decide::services::{Service, ServiceDefinition, Topic};
    use drover_core::model::cluster::network::NetworkSettings;
    use drover_core::model::ids::AppId;
    use futures_util::FutureExt;
    use serde_json::json;

    fn publish(publisher: &ServicePublisher, apps: &[&str]) {
        let service = |app: &&str| (AppId::parse(app).unwrap(), Arc::<Service>::default());
        let services = Services { apps: apps.iter().map(service).collect(), ..Services::default() };
        publisher.publish(Update { is_full: true, changes: Services::default().changes_to(&services), index: 1 }, None);
    }

    fn subscription(publisher: &Arc<ServicePublisher>) -> ServiceSubscription {
        ServiceSubscription::new(publisher)
    }

    #[tokio::test]
    async fn changes_wait_for_the_interval_unless_a_task_or_a_peer_needs_them() {
        let publisher = Arc::new(ServicePublisher::new(0));
        let publish = |change: serde_json::Value, index| {
            publisher.publish(Update { is_full: false, changes: vec![serde_json::from_value(change).unwrap()], index }, None);
            publisher.entry.send_replace(index);
        };
        let define = |app: &str| json!({"type": "define", "app": app, "definition": {"ports": []}});
        publish(json!({"type": "set-network", "settings": NetworkSettings::default()}), 1);
        let others: Vec<_> = (0..200).map(|_| subscription(&publisher)).collect();
        let mut subscription = subscription(&publisher);
        assert!(subscription.next().await.is_full);

        publish(define("/a"), 2);
        publish(define("/b"), 3);
        assert!(subscription.next().now_or_never().is_none(), "it has just had an update");
        assert!(subscription.up_to(4).now_or_never().is_none(), "that entry is not published yet");
        let update = subscription.up_to(3).now_or_never().unwrap();
        let [message] = &update.changes[..] else { panic!("small revisions share a message: {update:?}") };
        assert_eq!((serde_json::from_str::<Vec<ServiceChange>>(message.json()).unwrap().len(), update.index), (2, 3));
        publish(define("/b"), 4);
        let update = subscription.up_to(4).now_or_never().unwrap();
        assert_eq!((update.changes.len(), update.index), (0, 4));

        let node = json!({"name": "n2", "address": "10.0.0.2", "peer": {"subnet": "10.208.2.0/23"}});
        publish(json!({"type": "set-node", "agent": "n2", "node": node}), 5);
        subscription.sent_at = Some(tokio::time::Instant::now() - PEER_INTERVAL);
        assert_eq!(tokio::time::timeout(PUBLISH_INTERVAL / 2, subscription.next()).await.unwrap().index, 5);

        publish(define("/c"), 6);
        subscription.sent_at = Some(tokio::time::Instant::now() - 2 * PEER_INTERVAL);
        assert!(subscription.next().now_or_never().is_none());
        drop(others);
        assert_eq!(
            tokio::time::timeout(PUBLISH_INTERVAL / 2, subscription.next()).await.unwrap().index,
            6,
            "few agents wait less"
        );
    }

    #[tokio::test]
    async fn a_subnet_that_comes_before_the_settings_of_the_network_does_not_bring_all_nodes() {
        let publisher = Arc::new(ServicePublisher::new(0));
        let node = json!([{"type": "set-node", "agent": "n2", "node": {"name": "n2", "address": "10.0.0.2"}}]);
        publisher.publish(Update { is_full: true, changes: serde_json::from_value(node).unwrap(), index: 1 }, None);
        let (mut subscription, mut copy) = (subscription(&publisher), Services::default());
        subscription.set_interest(Interest::default());
        subscription.set_subnet(Some(NetworkSettings::default().subnet(0)));
        apply(&subscription.next().await, &mut copy);
        assert_eq!((copy.is_partial, copy.nodes.len()), (true, 0));
    }

    #[tokio::test]
    async fn an_agent_gets_only_the_result_of_the_revisions_that_it_missed() {
        let publisher = Arc::new(ServicePublisher::new(0));
        let (mut subscription, mut copy) = (subscription(&publisher), Services::default());
        let many = [&["/a", "/b"][..], &["/e"]].repeat(3001);
        for (revisions, is_full, count) in [
            (vec![&["/a", "/b"][..]], true, 2),
            (vec![&["/b", "/c"]], false, 2),
            (vec![&["/c"], &["/d"], &["/d", "/e"]], false, 4),
            (many, false, 1),
        ] {
            revisions.iter().for_each(|apps| publish(&publisher, apps));
            let update = subscription.next().await;
            assert_eq!((update.is_full, apply(&update, &mut copy)), (is_full, count));
            assert_eq!(copy.apps.keys().map(AppId::as_str).collect_vec(), *revisions.last().unwrap());
        }
    }

    #[tokio::test]
    async fn an_agent_gets_a_name_as_soon_as_it_asks_and_not_again_in_its_next_session() {
        let publisher = Arc::new(ServicePublisher::new(0));
        publish(&publisher, &["/a", "/b"]);
        let node = json!({"type": "set-node", "agent": "n2", "node": {"name": "n2", "address": "10.0.0.2"}});
        let changes = json!([node, {"type": "set-network", "settings": NetworkSettings::default()}]);
        publisher.publish(Update { is_full: false, changes: serde_json::from_value(changes).unwrap(), index: 2 }, None);
        let (mut first, mut copy, mut interest) = (subscription(&publisher), Services::default(), Interest::default());
        for (name, apps) in [("c", 0), ("a", 1)] {
            interest.asked.insert(Topic::app(name));
            first.set_interest(interest.clone());
            apply(&first.next().now_or_never().unwrap(), &mut copy);
            assert!(copy.apps.len() == apps && copy.covers(&Topic::app(name)) && !copy.covers(&Topic::app("b")));
        }
        let (mut second, before) = (subscription(&publisher), copy.clone());
        second.resume(Inventory::of(&copy));
        second.set_interest(interest);
        let update = second.next().await;
        assert_eq!((update.is_full, apply(&update, &mut copy), copy), (false, 1, before));
    }

    #[tokio::test]
    async fn what_a_task_or_a_query_waits_for_overtakes_a_rush() {
        let publisher = Arc::new(ServicePublisher::new(0));
        let names = (0..200).map(|number| format!("/app{number}")).collect_vec();
        publish(&publisher, &names.iter().map(String::as_str).collect_vec());
        publisher.unconfirmed_bytes.forget_permits(UNCONFIRMED_BYTES_MAX);
        let [mut of_task, mut of_query] = [(); 2].map(|()| subscription(&publisher));
        of_query.set_interest(Interest::default());
        assert!(of_task.next().now_or_never().is_none() && of_query.next().now_or_never().is_none());
        of_query.set_interest(Interest { asked: [Topic::app("app1")].into(), ..Interest::default() });
        assert!(of_task.up_to(0).now_or_never().is_some() && of_query.next().now_or_never().is_some());

        // The names were asked for while there was no leader.
        let mut resumed = subscription(&publisher);
        resumed.resume(Inventory::of(&Services { is_partial: true, ..Services::default() }));
        resumed
            .set_interest(Interest { asked: names.iter().map(|name| Topic::app(&name[1..])).collect(), ..Interest::default() });
        assert!(resumed.next().now_or_never().is_some());
    }

    /// Returns the number of changes.
    fn apply(update: &EncodedUpdate, copy: &mut Services) -> usize {
        let changes = update.changes.iter().flat_map(|part| serde_json::from_str::<Vec<ServiceChange>>(part.json()).unwrap());
        changes.map(|change| copy.apply(change)).count()
    }

    /// Whether an agent has to wait for others, and not only for [`PERMIT_PAUSE`]. Cancels `next`, as a session does when something else
    /// happens.
    async fn must_wait(subscription: &mut ServiceSubscription) -> bool {
        tokio::time::timeout(PERMIT_PAUSE * 2, subscription.next()).await.is_err()
    }

    #[tokio::test]
    async fn few_agents_receive_large_updates_at_the_same_time() {
        let publisher = Arc::new(ServicePublisher::new(0));
        let names: Vec<String> = (0..5000).map(|number| format!("/app{number}")).collect();
        let mut names: Vec<&str> = names.iter().map(String::as_str).collect();
        publish(&publisher, &names);
        let mut current = subscription(&publisher);
        let mut received = vec![current.next().await];
        while received.len() < UNCONFIRMED_BYTES_MAX / COUNTED_BYTES_MAX {
            received.push(subscription(&publisher).next().await);
        }
        let (mut first, mut second) = (subscription(&publisher), subscription(&publisher));
        assert!(must_wait(&mut first).await && must_wait(&mut second).await);
        names.push("/new");
        publish(&publisher, &names);
        assert!(!current.next().await.is_full, "a small update does not wait");
        let changes = names.iter().map(|app| ServiceChange::Remove { app: AppId::parse(app).unwrap() }).collect();
        let for_edge = EncodedUpdate::from(Update { is_full: true, changes, index: 1 });
        assert!(for_edge.unconfirmed.is_none(), "edges neither wait nor delay others");

        drop(received.pop());
        assert!(must_wait(&mut second).await, "the other one has waited for longer");
        let update = first.next().await;
        assert!(update.is_full && must_wait(&mut second).await);
        drop(update);
        assert!(second.next().await.is_full);
    }

    #[tokio::test]
    async fn large_updates_wait_while_many_agents_connect() {
        let publisher = Arc::new(ServicePublisher::new(0));
        *publisher.is_running.lock().unwrap() = true;
        let names: Vec<String> = (0..5000).map(|number| format!("/app{number}")).collect();
        publish(&publisher, &names.iter().map(String::as_str).collect::<Vec<_>>());
        let subscribe = |_| publisher.subscribe(|| unreachable!("it runs already"));
        let mut subscriptions: Vec<ServiceSubscription> = (0..RUSH_AGENTS).map(subscribe).collect();
        tokio::task::yield_now().await;
        assert!(must_wait(&mut subscriptions[0]).await);
        let update = tokio::time::timeout(Duration::from_secs(60), subscriptions[0].next()).await;
        assert!(update.is_ok_and(|update| update.is_full));
    }

    #[tokio::test]
    async fn an_agent_that_does_not_confirm_delays_others_for_a_limited_time() {
        let bytes = Arc::new(Semaphore::new(1));
        let permit = Arc::clone(&bytes).try_acquire_owned().unwrap();
        let unconfirmed = Unconfirmed::new(permit, Duration::from_millis(10));
        let next = tokio::time::timeout(Duration::from_secs(60), bytes.acquire()).await;
        assert!(next.is_ok_and(|permit| permit.is_ok()));
        drop(unconfirmed);
    }

    #[test]
    fn only_edges_get_labels() {
        let labels = || [("HAPROXY_0_AUTH".to_owned(), "secret".to_owned())].into();
        let definition = ServiceDefinition { labels: labels(), ..ServiceDefinition::default() };
        let change = without_labels(ServiceChange::Define { app: AppId::parse("/a").unwrap(), definition });
        assert!(matches!(change, ServiceChange::Define { definition, .. } if definition.labels.is_empty()));
    }
}
