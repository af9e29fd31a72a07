//! The node's copy of the cluster's [services](drover_core::decide::services). The leader keeps it up to date, the disk keeps
//! it for times without a leader, and the node's edge, DNS server and cluster network read it.
//!
//! ```text
//!  leader ─▶ session ─▶ this copy ─▶ Discovery::services ─▶ HAProxy, DNS
//!     ▲                   │    └──▶ disk ─▶ resolver       │
//!     └───── session ◀────┴───────── Discovery::applied ◀───────┘
//! ```

use crate::inspect::edge_counters::EdgeCounters;
use crate::services_file::{ServicesFile, names_directory};
use crate::{asked_topics, last_contact};
use drover_api::agent::{AgentMessage, MasterMessage};
use drover_api::membership_status::MembershipStatus;
use drover_core::decide::services::{EdgeReport, Inventory, ServiceChange, Services, ServicesRevision, Topic};
use drover_core::model::json::json_bytes;
use drover_telemetry::Instrument;
use std::collections::BTreeSet;
use std::fmt;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tracing::{debug, info, warn};

/// A file in the agent's runtime directory. It exists once the copy on disk is from a leader, and not from before the boot.
pub const SERVICES_CONFIRMED: &str = "services-confirmed";

/// Updates of the leader that wait to be handled. The session waits when the channel is full.
const UPDATES_MAX: usize = 64;

/// Shortest time between two syncs of the file on an edge.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);

/// The same on another node. It only matters after a loss of power, which no task survives.
const SYNC_INTERVAL_OF_OTHERS: Duration = Duration::from_secs(30);

/// How long an assignment waits for the file at most. The session reads no message meanwhile.
const STORE_TIMEOUT: Duration = Duration::from_millis(500);

/// The edge or DNS server of this node, as [`run`](crate::run) sees it.
pub struct Discovery {
    /// Receives the services whenever they change.
    pub services: watch::Sender<ServicesRevision>,
    /// What the edge has applied. The leader waits for that before it stops an instance or gives its port to another
    /// app. `None`: this node only answers DNS queries, for which the leader does not wait.
    pub applied: Option<watch::Receiver<EdgeReport>>,
    /// `None` as for `applied`.
    pub counters: Option<EdgeCounters>,
    /// Receives whether the masters say that this node was removed from the cluster.
    pub is_removed: watch::Sender<bool>,
    /// Whether the node has neither, so that only the cluster network needs the services.
    pub is_only_for_network: bool,
    /// Its metrics, which this agent's `/metrics` includes.
    pub metrics: &'static [&'static dyn Instrument],
}

impl fmt::Debug for Discovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Discovery").field("applied", &self.applied).finish_non_exhaustive()
    }
}

/// The copy, as the session sees it.
#[derive(Debug)]
pub struct Follower {
    /// Gets the updates of the leader.
    pub updates: mpsc::Sender<FromSession>,
    /// Whether it needs updates although the node has no subnet.
    pub is_needed: bool,
    /// What the node's programs have asked for. `None`: they cannot ask, so the node needs all services.
    pub topics: Option<watch::Receiver<BTreeSet<Topic>>>,
}

impl Follower {
    /// Describes the copy once it has all updates of earlier sessions.
    pub(crate) async fn inventory(&self) -> Option<Inventory> {
        let (sender, inventory) = oneshot::channel();
        self.updates.send(FromSession::List(sender)).await.ok()?;
        inventory.await.ok()
    }

    /// Returns the message for a leader that accepts `bytes_max`.
    pub(crate) fn used_services(&mut self, inventory: Option<Inventory>, bytes_max: u64) -> AgentMessage {
        let mut topics = self.topics.as_mut().map(|topics| topics.borrow_and_update().clone()).unwrap_or_default();
        // Only a limit far below the default is too small.
        while json_bytes(&topics) > bytes_max / 2
            && let Some(longest) = topics.iter().map(|topic| topic.as_str().len()).max()
        {
            topics.retain(|topic| topic.as_str().len() < longest);
        }
        AgentMessage::UsedServices { topics, inventory: inventory.filter(|inventory| json_bytes(inventory) < bytes_max / 4) }
    }

    /// Returns that message when the topics change. `None`: they never will. Cancel safe.
    pub(crate) async fn next_topics(follower: &mut Option<Self>, bytes_max: u64) -> Option<AgentMessage> {
        let follower = follower.as_mut()?;
        follower.topics.as_mut()?.changed().await.ok()?;
        Some(follower.used_services(None, bytes_max))
    }
}

/// What the session passes on from the leader.
#[derive(Debug)]
pub enum FromSession {
    /// The services have changed.
    Update(Update),
    /// A new session starts from this inventory.
    List(oneshot::Sender<Inventory>),
}

/// An update of the leader.
#[derive(Debug)]
pub struct Update {
    pub(crate) revision: u64,
    /// Whether the changes start from an empty set. Otherwise they change the current services.
    pub is_full: bool,
    /// In the order in which they apply.
    pub changes: Vec<ServiceChange>,
    /// Whether the next update belongs to this one.
    pub has_more: bool,
    /// Dropped when the update is published and written.
    pub(crate) _stored: Option<oneshot::Sender<()>>,
}

/// Keeps assignments from overtaking the updates before them, so that a new task finds the names that the leader has sent for it.
#[derive(Debug, Default)]
pub(crate) struct Stored(Option<oneshot::Receiver<()>>);

impl Stored {
    /// Returns [`Update::_stored`] for the next update.
    pub(crate) fn next(&mut self) -> oneshot::Sender<()> {
        let (sender, receiver) = oneshot::channel();
        self.0 = Some(receiver);
        sender
    }

    /// Waits for the last update if `message` needs it.
    pub(crate) async fn wait_before(&mut self, message: &MasterMessage) {
        if let MasterMessage::Assign { tasks, .. } = message
            && tasks.iter().any(|task| task.spec.uses_cluster_resolver())
            && let Some(stored) = self.0.take()
            && tokio::time::timeout(STORE_TIMEOUT, stored).await.is_err()
        {
            debug!("tasks start before the newest services are saved");
        }
    }
}

/// Publishes the copy on disk, if there is one, and returns the channel for updates.
pub(crate) fn open(discovery: Discovery, directory: &Path) -> (ServiceCopy, Follower) {
    let (file, services) = ServicesFile::open(directory);
    discovery.services.send_replace(ServicesRevision { number: 0, services: Arc::clone(&services) });
    let (updates, from_session) = mpsc::channel(UPDATES_MAX);
    let topics = asked_topics::listen(&names_directory(directory), discovery.services.subscribe());
    let topics = topics.inspect_err(|error| warn!("cannot listen for the names in use, so this node gets all: {error}")).ok();
    // A node must also learn that it has lost its subnet.
    let follower = Follower { updates, is_needed: !discovery.is_only_for_network || services.subnet.is_some(), topics };
    let file = Arc::new(Mutex::new(file));
    let confirmation = Some(last_contact::directory(directory.to_owned()).join(SERVICES_CONFIRMED));
    let synced_at = Instant::now();
    (ServiceCopy { discovery, file, services, revision: 0, from_session, is_synced: true, synced_at, confirmation }, follower)
}

/// The copy; see the module's diagram.
pub(crate) struct ServiceCopy {
    discovery: Discovery,
    file: Arc<Mutex<ServicesFile>>,
    services: Arc<Services>,
    revision: u64,
    from_session: mpsc::Receiver<FromSession>,
    is_synced: bool,
    synced_at: Instant,
    /// The file [`SERVICES_CONFIRMED`], until it is created.
    confirmation: Option<PathBuf>,
}

impl ServiceCopy {
    /// Runs until the agent or the edge stops, also without a leader. `leader` is the address of the leading master.
    pub(crate) async fn run(
        mut self,
        to_leader: mpsc::Sender<AgentMessage>,
        mut leader: watch::Receiver<Option<IpAddr>>,
        mut membership: watch::Receiver<MembershipStatus>,
    ) {
        let sync_interval = if self.discovery.applied.is_some() { SYNC_INTERVAL } else { SYNC_INTERVAL_OF_OTHERS };
        let (mut messages, mut updates) = (Vec::new(), Vec::new());
        loop {
            tokio::select! {
                count = self.from_session.recv_many(&mut messages, UPDATES_MAX) => {
                    if count == 0 {
                        break;
                    }
                    for message in messages.drain(..) {
                        match message {
                            FromSession::Update(update) if update.is_full => updates = vec![update],
                            FromSession::Update(update) => updates.push(update),
                            FromSession::List(reply) => {
                                self.apply_updates(&mut updates).await;
                                // The last session has ended before the rest was complete.
                                updates.clear();
                                reply.send(Inventory::of(&self.services)).ok();
                            }
                        }
                    }
                    self.apply_updates(&mut updates).await;
                    // A new leader also needs to know what was applied before, or why nothing is.
                    if let Some(applied) = &mut self.discovery.applied
                        && updates.is_empty()
                        && (applied.borrow().revision >= self.revision || applied.borrow().error.is_some())
                    {
                        applied.mark_changed();
                    }
                }
                Ok(()) = leader.changed() => {
                    let leader = *leader.borrow_and_update();
                    if leader != self.services.leader {
                        self.publish(Services { leader, ..Services::clone(&self.services) }, None).await;
                    }
                }
                Ok(()) = membership.changed() => {
                    let is_removed = matches!(*membership.borrow_and_update(), MembershipStatus::Removed(_));
                    self.discovery.is_removed.send_replace(is_removed);
                }
                applied = next_applied(&mut self.discovery.applied) => {
                    let Some(applied) = applied else { break };
                    debug!(revision = applied.revision, idle = applied.drained.len(), "the edge has applied these services");
                    if to_leader.send(AgentMessage::ServicesApplied(applied)).await.is_err() {
                        break;
                    }
                }
                () = tokio::time::sleep_until(self.synced_at + sync_interval), if !self.is_synced => {
                    self.with_file(ServicesFile::sync).await;
                    (self.is_synced, self.synced_at) = (true, Instant::now());
                }
            }
        }
        self.with_file(ServicesFile::close).await;
    }

    /// Takes the updates that are complete, publishes their result and writes it.
    async fn apply_updates(&mut self, updates: &mut Vec<Update>) {
        let Some(last) = updates.iter().rposition(|update| !update.has_more) else { return };
        let mut complete: Vec<Update> = updates.drain(..=last).collect();
        // Changes a clone, because the edge holds the published copy.
        let mut services = Services::clone(&self.services);
        let mut difference = Some(Vec::new());
        for update in &mut complete {
            if update.is_full {
                (services, difference) = (Services { leader: services.leader, ..Services::default() }, None);
            }
            difference.iter_mut().for_each(|difference| difference.extend_from_slice(&update.changes));
            update.changes.drain(..).for_each(|change| services.apply(change));
            self.revision = update.revision;
        }
        match (self.services.is_partial, services.is_partial) {
            (false, true) => info!("this node now only gets the names that it uses, because the cluster is large"),
            (true, false) => info!("this node gets all names again"),
            _ => {}
        }
        self.publish(services, difference).await;
        if let Some(path) = self.confirmation.take()
            && let Err(error) = std::fs::write(&path, "")
        {
            warn!("cannot create {}, so local units that need apps start later: {error}", path.display());
        }
    }

    /// `difference` leads from the last services to these, if it is known.
    async fn publish(&mut self, services: Services, difference: Option<Vec<ServiceChange>>) {
        self.services = Arc::new(services);
        self.discovery.services.send_replace(ServicesRevision { number: self.revision, services: Arc::clone(&self.services) });
        self.is_synced = false;
        self.with_file(|file, services| file.write(services, difference)).await;
    }

    async fn with_file(&mut self, write: impl FnOnce(&mut ServicesFile, &Services) -> io::Result<()> + Send + 'static) {
        let (file, services) = (Arc::clone(&self.file), Arc::clone(&self.services));
        let written =
            tokio::task::spawn_blocking(move || write(&mut file.lock().expect("writing does not panic"), &services)).await;
        if let Ok(Err(error)) = written {
            warn!("cannot save the services, so the names of this node's tasks may be outdated: {error}");
        }
    }
}

/// Returns what the edge applies next, or `None` once it has stopped. Pending for ever without an edge. Cancel safe.
async fn next_applied(applied: &mut Option<watch::Receiver<EdgeReport>>) -> Option<EdgeReport> {
    match applied {
        Some(applied) => applied.changed().await.ok().map(|()| applied.borrow_and_update().clone()),
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::services_file::ServicesReader;
    use drover_core::decide::services::ServiceDefinition;
    use drover_core::model::ids::AppId;

    fn define(name: &str) -> ServiceChange {
        ServiceChange::Define { app: AppId::parse(name).unwrap(), definition: ServiceDefinition::default() }
    }

    fn names(current: &ServicesRevision) -> Vec<String> {
        current.services.apps.keys().map(ToString::to_string).collect()
    }

    struct Handles {
        services: watch::Receiver<ServicesRevision>,
        applied: watch::Sender<EdgeReport>,
        updates: mpsc::Sender<FromSession>,
        topics: watch::Receiver<BTreeSet<Topic>>,
        to_leader: mpsc::Receiver<AgentMessage>,
        leader: watch::Sender<Option<IpAddr>>,
        copy: tokio::task::JoinHandle<()>,
    }

    fn start(directory: &Path) -> Handles {
        let (offered, services) = watch::channel(ServicesRevision::default());
        let (applied, from_edge) = watch::channel(EdgeReport::default());
        let discovery = Discovery {
            services: offered,
            applied: Some(from_edge),
            counters: None,
            is_removed: watch::Sender::new(false),
            is_only_for_network: false,
            metrics: &[],
        };
        let (copy, Follower { updates, topics, .. }) = open(discovery, directory);
        let (sender, to_leader) = mpsc::channel(8);
        let (leader, found) = watch::channel(None);
        Handles {
            services,
            applied,
            updates,
            topics: topics.unwrap(),
            to_leader,
            leader,
            copy: tokio::spawn(copy.run(sender, found, watch::channel(MembershipStatus::Member(String::new())).1)),
        }
    }

    #[tokio::test]
    async fn the_resolver_has_an_update_once_it_counts_as_stored() {
        let directory = tempfile::tempdir().unwrap();
        let handles = start(directory.path());
        let mut reader = ServicesReader::new(names_directory(directory.path()).join("services.json"));
        for (count, name) in (1..).zip(["/a", "/b", "/c"]) {
            let (sender, stored) = oneshot::channel();
            let update = Update {
                revision: 7,
                is_full: count == 1,
                changes: vec![define(name)],
                has_more: false,
                _stored: Some(sender),
            };
            handles.updates.send(FromSession::Update(update)).await.unwrap();
            stored.await.unwrap_err();
            assert_eq!(reader.read().unwrap().apps.len(), count);
        }
    }

    #[tokio::test]
    async fn a_new_session_starts_from_complete_updates_and_a_new_agent_from_the_same_topics() {
        let (directory, topic) = (tempfile::tempdir().unwrap(), Topic::app("a"));
        let mut handles = start(directory.path());
        assert!(asked_topics::Asker::new(&names_directory(directory.path())).ask(&topic));
        drop(handles.topics.wait_for(|topics| topics.contains(&topic)).await.unwrap());
        let follower = Follower { updates: handles.updates, is_needed: true, topics: None };
        let send = async |change, has_more| {
            let update = Update { revision: 7, is_full: false, changes: vec![change], has_more, _stored: None };
            follower.updates.send(FromSession::Update(update)).await.unwrap();
        };
        send(ServiceChange::SetTopic { topic: topic.clone(), exists: Some(true) }, false).await;
        send(define("/a"), false).await;
        send(define("/interrupted"), true).await;
        let inventory = follower.inventory().await.unwrap();
        assert_eq!(inventory, Inventory::of(&handles.services.borrow().services));
        send(define("/b"), false).await;
        drop(follower);
        handles.copy.await.unwrap();
        let again = start(directory.path());
        assert_eq!(names(&again.services.borrow()), ["/a", "/b"]);
        assert_eq!(*again.topics.borrow(), [topic].into());
    }

    #[tokio::test]
    async fn the_services_are_kept_across_restarts_and_always_consistent() {
        let directory = tempfile::tempdir().unwrap();
        let mut handles = start(directory.path());
        let update = |revision, is_full, name: &str, has_more| {
            FromSession::Update(Update { revision, is_full, changes: vec![define(name)], has_more, _stored: None })
        };
        handles.updates.send(update(7, true, "/a", true)).await.unwrap();
        handles.updates.send(update(7, false, "/b", false)).await.unwrap();
        drop(handles.services.wait_for(|current| current.number == 7).await.unwrap());
        assert_eq!((names(&handles.services.borrow()), handles.services.borrow().number), (vec!["/a".into(), "/b".into()], 7));

        let applied = EdgeReport { revision: 7, ..EdgeReport::default() };
        handles.applied.send_replace(applied.clone());
        assert_eq!(handles.to_leader.recv().await, Some(AgentMessage::ServicesApplied(applied.clone())));
        // The next leader sends the same and gets a reply although nothing has changed.
        handles.updates.send(update(7, true, "/b", false)).await.unwrap();
        assert_eq!(handles.to_leader.recv().await, Some(AgentMessage::ServicesApplied(applied)));
        // An edge that is stuck never applies what the next leader sends.
        let stuck = EdgeReport { revision: 7, error: Some("stuck".to_owned()), ..EdgeReport::default() };
        handles.applied.send_replace(stuck.clone());
        assert_eq!(handles.to_leader.recv().await, Some(AgentMessage::ServicesApplied(stuck.clone())));
        handles.updates.send(update(8, true, "/b", false)).await.unwrap();
        assert_eq!(handles.to_leader.recv().await, Some(AgentMessage::ServicesApplied(stuck)));
        let leader = Some([10, 0, 0, 7].into());
        handles.leader.send_replace(leader);
        drop(handles.services.wait_for(|current| current.services.leader == leader).await.unwrap());
        drop(handles.updates);
        handles.copy.await.unwrap();

        let again = start(directory.path());
        assert_eq!((names(&again.services.borrow()), again.services.borrow().number), (vec!["/b".to_owned()], 0));
        assert_eq!(again.services.borrow().services.leader, leader);
    }
}
