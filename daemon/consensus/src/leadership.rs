//! Watches which master is the leader.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::network::Network;
use crate::read_index::read_index;
use crate::settings::Settings;
use crate::state_machine::Raft;
use crate::types::Master;
use crate::view::{self, View};

/// The current leader, as far as this master knows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The current term.
    pub term: u64,
    /// The leader. This master appears here only after it has applied everything that earlier leaders acknowledged.
    pub leader: Option<Master>,
    /// Whether this master is the leader, and a majority follows it.
    pub is_me: bool,
}

/// The master that has to handle a request for the leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Leader {
    /// This master.
    Me,
    /// Another master, to which the request has to be forwarded. Only once: two masters that each believe the other leads would
    /// otherwise forward it for ever.
    Other(Master),
}

/// Starts the task that watches the leader.
pub(crate) fn watch(
    raft: &Raft,
    network: &Network,
    settings: &Settings,
    view: watch::Receiver<View>,
    is_handing_over: watch::Receiver<bool>,
    tracker: &TaskTracker,
    stop: CancellationToken,
) -> watch::Receiver<Leadership> {
    let (sender, receiver) = watch::channel(Leadership::default());
    let watcher = Watcher { raft: raft.clone(), network: network.clone(), settings: *settings, sender };
    tracker.spawn(async move {
        tokio::select! {
            () = watcher.run(view, is_handing_over) => {}
            () = stop.cancelled() => {}
        }
        // Consensus stops, so this master does not lead any more.
        watcher.sender.send_modify(|now| *now = Leadership { term: now.term, ..Leadership::default() });
    });
    receiver
}

/// ```text
/// another leader ◄──► no leader ◄──► elected ──a majority confirms, all is applied──► this master leads
///                                       ▲                                               │
///                                       └─────────── no response from a majority ◄──────┘
/// ```
/// In openraft, a leader that has lost its majority still reports itself as the leader. It could commit nothing, but agents would stay
/// connected to it, and the new leader would mark them unreachable. So this task checks the majority itself.
struct Watcher {
    raft: Raft,
    network: Network,
    settings: Settings,
    sender: watch::Sender<Leadership>,
}

impl Watcher {
    async fn run(&self, mut view: watch::Receiver<View>, mut is_handing_over: watch::Receiver<bool>) {
        loop {
            let known = view.borrow_and_update().clone();
            let (term, leader) = (known.term, known.leading_master());
            let is_me = leader.as_ref().is_some_and(|leader| leader.id == *self.raft.node_id());
            // Removed masters that are started again may be a majority of their old membership, and elect one of them.
            if is_me && (*is_handing_over.borrow_and_update() || *self.network.removed().borrow()) {
                publish(&self.sender, Leadership { term, leader: None, is_me: false });
                tokio::select! {
                    changed = view.changed() => if changed.is_err() { return },
                    Ok(()) = is_handing_over.changed() => {}
                }
                continue;
            }
            if is_me && !self.is_confirmed(term) {
                publish(&self.sender, Leadership { term, leader: None, is_me: false });
                tokio::select! {
                    confirmed = self.confirm() => if !confirmed { continue },
                    changed = view.changed() => match changed {
                        Ok(()) => continue,
                        Err(_) => return,
                    },
                }
            }
            publish(&self.sender, Leadership { term, leader, is_me });
            tokio::select! {
                changed = view.changed() => if changed.is_err() { return },
                Ok(()) = is_handing_over.changed() => {}
                () = tokio::time::sleep(self.settings.heartbeat_interval), if is_me => {}
            }
        }
    }

    fn is_confirmed(&self, term: u64) -> bool {
        let was = self.sender.borrow().clone();
        was.is_me
            && was.term == term
            && view::has_majority(&self.raft.metrics().borrow_watched(), openraft::Instant::now(), self.settings.peer_timeout())
    }

    /// Checks with a majority that this master leads, and waits until everything acknowledged is applied. After a failure it waits for a
    /// heartbeat interval, and returns false.
    async fn confirm(&self) -> bool {
        if read_index(&self.raft, Duration::MAX).await.is_ok() {
            return true;
        }
        tokio::time::sleep(self.settings.heartbeat_interval).await;
        false
    }
}

fn publish(sender: &watch::Sender<Leadership>, now: Leadership) {
    let mut must_log = false;
    sender.send_if_modified(|known| {
        let changed = *known != now;
        // A candidate that wins no election tries again in a new term. That is not logged.
        must_log = changed && (known.leader.is_some() || now.leader.is_some());
        if changed {
            known.clone_from(&now);
        }
        changed
    });
    if !must_log {
        return;
    }
    match &now.leader {
        Some(_) if now.is_me => tracing::info!(term = now.term, "this master is the leader"),
        Some(leader) => {
            tracing::info!(term = now.term, leader = %leader.name, address = %leader.address, "another master is the leader")
        }
        None => tracing::info!(term = now.term, "no leader"),
    }
}
