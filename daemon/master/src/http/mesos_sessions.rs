//! The nested container sessions of Mesos' agent API at this leader. A client sends the input and waits for the exit in further
//! requests, which find the session here. Only the token that has launched it does.

use super::caller::Caller;
use bytes::Bytes;
use hyper::header::HeaderValue;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::{Semaphore, mpsc, watch};

/// Number of sessions that are kept. Fewer can run, so the oldest one that has closed makes way for a new one.
const SESSIONS_MAX: usize = 1024;

/// The sessions, the oldest first.
#[derive(Default)]
pub(super) struct Sessions(Mutex<VecDeque<Arc<Session>>>);

/// A command in a task.
pub(super) struct Session {
    /// See [`Caller::to_header`].
    pub(super) owner: HeaderValue,
    pub(super) id: String,
    /// Takes encoded frames while the command runs.
    pub(super) input: mpsc::WeakSender<Bytes>,
    /// One permit for each byte of input that the agent has room for.
    pub(super) window: Semaphore,
    /// The exit code, or why there is none. Its sender is dropped when the session closes.
    pub(super) exit: watch::Receiver<Result<u8, String>>,
}

impl Session {
    fn is_closed(&self) -> bool {
        self.exit.has_changed().is_err()
    }

    /// Waits until it is closed.
    pub(super) async fn result(&self) -> Result<u8, String> {
        let mut exit = self.exit.clone();
        while exit.changed().await.is_ok() {}
        self.exit.borrow().clone()
    }
}

impl Sessions {
    fn all(&self) -> MutexGuard<'_, VecDeque<Arc<Session>>> {
        self.0.lock().expect("nothing panics while it holds the sessions")
    }

    /// Adds a session. `None`: one with its owner and id is open.
    pub(super) fn add(&self, new: Session) -> Option<Arc<Session>> {
        let mut all = self.all();
        if all.iter().any(|one| one.id == new.id && one.owner == new.owner && !one.is_closed()) {
            return None;
        }
        if all.len() >= SESSIONS_MAX
            && let Some(oldest) = all.iter().position(|one| one.is_closed())
        {
            all.remove(oldest);
        }
        all.push_back(Arc::new(new));
        all.back().cloned()
    }

    /// Removes a session whose launch was rejected.
    pub(super) fn remove(&self, session: &Arc<Session>) {
        self.all().retain(|one| !Arc::ptr_eq(one, session));
    }

    /// The caller's latest session with this id.
    pub(super) fn find(&self, caller: &Caller, id: &str) -> Option<Arc<Session>> {
        let owner = caller.to_header();
        self.all().iter().rfind(|one| one.id == id && one.owner == owner).cloned()
    }
}
