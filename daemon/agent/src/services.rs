//! The node's copy of the cluster's [services](drover_core::services). The leader keeps it up to date, the disk keeps
//! it for times without a leader, and the node's edge and DNS server read it.
//!
//! ```text
//!  leader ─▶ session ─▶ this copy ─▶ Discovery::services ─▶ HAProxy, DNS
//!     ▲                   │    └──▶ disk                   │
//!     └───── session ◀────┴───────── Discovery::applied ◀───────┘
//! ```

use crate::background;
use drover_api::agent::AgentMessage;
use drover_core::services::{EdgeReport, ServiceChange, Services, ServicesRevision};
use drover_telemetry::Instrument;
use std::fmt;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tracing::{debug, warn};

/// Updates of the leader that wait to be handled. The session waits when the channel is full.
const UPDATES_MAX: usize = 64;

/// Shortest time between two writes to disk on an edge.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);

/// The same on a node that only answers DNS queries. Any node may do so, and the copy takes several megabytes in a
/// large cluster.
const SAVE_INTERVAL_OF_NAMES: Duration = Duration::from_secs(30);

/// The edge or DNS server of this node, as [`run`](crate::run) sees it.
pub struct Discovery {
    /// Receives the services whenever they change.
    pub services: watch::Sender<ServicesRevision>,
    /// What the edge has applied. The leader waits for that before it stops an instance or gives its port to another
    /// app. `None`: this node only answers DNS queries, for which the leader does not wait.
    pub applied: Option<watch::Receiver<EdgeReport>>,
    /// Its metrics, which this agent's `/metrics` includes.
    pub metrics: &'static [&'static dyn Instrument],
}

impl fmt::Debug for Discovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Discovery").field("applied", &self.applied).finish_non_exhaustive()
    }
}

/// An update of the leader.
#[derive(Debug)]
pub(crate) struct Update {
    pub(crate) revision: u64,
    /// Whether the changes start from an empty set. Otherwise they change the current services.
    pub(crate) is_full: bool,
    pub(crate) changes: Vec<ServiceChange>,
    /// Whether the next update belongs to this one.
    pub(crate) has_more: bool,
}

/// Publishes the copy on disk, if there is one, and returns the channel for updates.
pub(crate) fn open(discovery: Discovery, directory: &Path) -> (ServiceCopy, mpsc::Sender<Update>) {
    let path = directory.join("services.json");
    let services = match std::fs::read(&path) {
        Ok(text) => serde_json::from_slice(&text).unwrap_or_else(|error| {
            warn!("cannot read the saved services from {}: {error}", path.display());
            Services::default()
        }),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Services::default(),
        Err(error) => {
            warn!("cannot read the saved services from {}: {error}", path.display());
            Services::default()
        }
    };
    let services = Arc::new(services);
    discovery.services.send_replace(ServicesRevision { number: 0, services: Arc::clone(&services) });
    let (updates, from_session) = mpsc::channel(UPDATES_MAX);
    (ServiceCopy { discovery, path, services, revision: 0, from_session, is_saved: true, saved_at: Instant::now() }, updates)
}

/// The copy; see the module's diagram.
pub(crate) struct ServiceCopy {
    discovery: Discovery,
    path: PathBuf,
    services: Arc<Services>,
    revision: u64,
    from_session: mpsc::Receiver<Update>,
    is_saved: bool,
    saved_at: Instant,
}

impl ServiceCopy {
    /// Runs until the agent or the edge stops, also without a leader. `leader` is the address of the leading master.
    pub(crate) async fn run(mut self, to_leader: mpsc::Sender<AgentMessage>, mut leader: watch::Receiver<Option<IpAddr>>) {
        let save_interval = if self.discovery.applied.is_some() { SAVE_INTERVAL } else { SAVE_INTERVAL_OF_NAMES };
        loop {
            tokio::select! {
                update = self.from_session.recv() => {
                    let Some(update) = update else { break };
                    if self.apply_updates(update).await.is_none() {
                        break;
                    }
                    // A new leader also needs to know what was applied before, or why nothing is.
                    if let Some(applied) = &mut self.discovery.applied
                        && (applied.borrow().revision >= self.revision || applied.borrow().error.is_some())
                    {
                        applied.mark_changed();
                    }
                }
                Ok(()) = leader.changed() => {
                    let leader = *leader.borrow_and_update();
                    self.publish(Services { leader, ..Services::clone(&self.services) });
                }
                applied = next_applied(&mut self.discovery.applied) => {
                    let Some(applied) = applied else { break };
                    debug!(revision = applied.revision, idle = applied.drained.len(), "the edge has applied these services");
                    if to_leader.send(AgentMessage::ServicesApplied(applied)).await.is_err() {
                        break;
                    }
                }
                () = tokio::time::sleep_until(self.saved_at + save_interval), if !self.is_saved => self.save().await,
            }
        }
        if !self.is_saved {
            self.save().await;
        }
    }

    /// Applies an update and all that are queued or belong to it, and publishes the result. Returns `None` if the agent stopped in between.
    async fn apply_updates(&mut self, mut update: Update) -> Option<()> {
        // Changes a clone, because the edge holds the published copy.
        let mut services = Services::clone(&self.services);
        loop {
            if update.is_full {
                services = Services { leader: services.leader, ..Services::default() };
            }
            update.changes.into_iter().for_each(|change| services.apply(change));
            self.revision = update.revision;
            update = match self.from_session.try_recv() {
                Ok(next) => next,
                Err(_) if update.has_more => self.from_session.recv().await?,
                Err(_) => break,
            };
        }
        self.publish(services);
        Some(())
    }

    fn publish(&mut self, services: Services) {
        self.services = Arc::new(services);
        self.discovery.services.send_replace(ServicesRevision { number: self.revision, services: Arc::clone(&self.services) });
        self.is_saved = false;
    }

    async fn save(&mut self) {
        let (path, services) = (self.path.clone(), Arc::clone(&self.services));
        let saved = background::blocking(move || write(&path, &services)).await;
        if let Ok(Err(error)) = saved {
            warn!("cannot save the services to {}: {error}", self.path.display());
        }
        (self.is_saved, self.saved_at) = (true, Instant::now());
    }
}

/// Returns what the edge applies next, or `None` once it has stopped. Pending for ever without an edge. Cancel safe.
async fn next_applied(applied: &mut Option<watch::Receiver<EdgeReport>>) -> Option<EdgeReport> {
    match applied {
        Some(applied) => applied.changed().await.ok().map(|()| applied.borrow_and_update().clone()),
        None => std::future::pending().await,
    }
}

fn write(path: &Path, services: &Services) -> io::Result<()> {
    let new = path.with_extension("new");
    let mut file = BufWriter::new(File::create(&new)?);
    serde_json::to_writer(&mut file, services)?;
    file.flush()?;
    file.get_ref().sync_all()?;
    std::fs::rename(&new, path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::ids::AppId;
    use drover_core::services::ServiceDefinition;

    fn define(name: &str) -> ServiceChange {
        ServiceChange::Define { app: AppId::parse(name).unwrap(), definition: ServiceDefinition::default() }
    }

    fn names(current: &ServicesRevision) -> Vec<String> {
        current.services.apps.keys().map(ToString::to_string).collect()
    }

    struct Handles {
        services: watch::Receiver<ServicesRevision>,
        applied: watch::Sender<EdgeReport>,
        updates: mpsc::Sender<Update>,
        to_leader: mpsc::Receiver<AgentMessage>,
        leader: watch::Sender<Option<IpAddr>>,
        copy: tokio::task::JoinHandle<()>,
    }

    fn start(directory: &Path) -> Handles {
        let (offered, services) = watch::channel(ServicesRevision::default());
        let (applied, from_edge) = watch::channel(EdgeReport::default());
        let (copy, updates) = open(Discovery { services: offered, applied: Some(from_edge), metrics: &[] }, directory);
        let (sender, to_leader) = mpsc::channel(8);
        let (leader, found) = watch::channel(None);
        Handles { services, applied, updates, to_leader, leader, copy: tokio::spawn(copy.run(sender, found)) }
    }

    #[tokio::test]
    async fn the_services_are_kept_across_restarts_and_always_consistent() {
        let directory = tempfile::tempdir().unwrap();
        let mut handles = start(directory.path());
        let update =
            |revision, is_full, name: &str, has_more| Update { revision, is_full, changes: vec![define(name)], has_more };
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
