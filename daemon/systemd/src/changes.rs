//! Receives systemd's signals immediately, and merges them by unit until the agent reads them.
//!
//! A thousand starts cause sixteen thousand signals. Merged, they are at most a thousand patches with the newest state of each
//! unit.

use crate::names::{SYSTEMD, may_be_own_unit, may_be_task_unit, unit_of};
use crate::value::{self, Properties};
use drover_core::node::unit::{ActiveState, UnitPatch};
use futures_util::{Stream, StreamExt};
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::{Notify, mpsc};
use zbus::message::Message;

/// Most units whose changes are stored, more than any node runs. Beyond that, all units must be listed again.
pub const UNITS_CHANGED_MAX: usize = 65_536;

/// Converts the changed properties of either interface of a unit.
pub(crate) fn patch_of(properties: &Properties) -> UnitPatch {
    UnitPatch {
        active: value::text(properties, "ActiveState").map(ActiveState::parse),
        sub: value::text(properties, "SubState").map(str::to_owned),
        result: value::text(properties, "Result").map(str::to_owned),
        exec_main_code: value::i32(properties, "ExecMainCode"),
        exec_main_status: value::i32(properties, "ExecMainStatus"),
        main_started_at: value::time(properties, "ExecMainStartTimestamp"),
        main_exited_at: value::time(properties, "ExecMainExitTimestamp"),
        was_active: value::u64(properties, "ActiveEnterTimestampMonotonic").map(|at| at > 0),
        has_job: value::has_job(properties),
        invocation: value::invocation(properties),
        is_loaded: None,
        status_text: value::text(properties, "StatusText").map(str::to_owned),
    }
}

/// Changes of units since the previous read.
#[derive(Debug, Default)]
pub struct UnitChanges {
    /// Changes by unit.
    pub units: BTreeMap<String, UnitPatch>,
    /// Whether all units must be listed again, because signals were lost or systemd has reloaded its configuration.
    pub must_relist: bool,
    /// Whether the connection is closed. There will be no further changes.
    pub is_disconnected: bool,
}

impl UnitChanges {
    fn is_empty(&self) -> bool {
        self.units.is_empty() && !self.must_relist && !self.is_disconnected
    }
}

/// The receiver of a connection's changes. There is one for each connection.
#[derive(Debug)]
pub struct UnitChangeReceiver {
    shared: Arc<Shared>,
}

impl UnitChangeReceiver {
    /// Waits for changes and takes all of them. Do not call this again after `is_disconnected`.
    ///
    /// Cancel safe: changes are only taken when they are returned.
    pub async fn next(&mut self) -> UnitChanges {
        loop {
            if let Some(changes) = self.take() {
                return changes;
            }
            // `Notify` stores a notification that arrives before this call, because there is only one waiter.
            self.shared.arrived.notified().await;
        }
    }

    /// Takes the changes so far, without waiting. After a call that waits for a unit job, this includes all signals that
    /// systemd sent before the job finished.
    pub fn take(&mut self) -> Option<UnitChanges> {
        let mut changes = self.shared.changes();
        (!changes.is_empty()).then(|| std::mem::take(&mut *changes))
    }
}

/// A signal for a caller that waits for a job of a unit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum UnitSignal {
    /// The job with this object path has finished.
    JobRemoved { path: String, result: String },
    /// The unit has changed. Only for the agent's own units (`droverd-…`); changes of tasks are merged instead.
    Changed(Box<UnitPatch>),
}

/// State that `read_signals` writes and others read.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    changes: Mutex<UnitChanges>,
    arrived: Notify,
    /// Senders for callers that wait for a job, by unit. A unit has few signals meanwhile, so the channels are unbounded.
    job_senders: Mutex<HashMap<String, Vec<mpsc::UnboundedSender<UnitSignal>>>>,
}

impl Shared {
    pub(crate) fn new() -> (Arc<Self>, UnitChangeReceiver) {
        let shared = Arc::new(Self::default());
        (shared.clone(), UnitChangeReceiver { shared })
    }

    /// Receives the signals about `unit` from now on. The channel is closed if signals were lost.
    pub(crate) fn subscribe_to_unit(&self, unit: &str) -> mpsc::UnboundedReceiver<UnitSignal> {
        let (sender, receiver) = mpsc::unbounded_channel();
        let mut job_senders = self.job_senders.lock().expect("no holder of this lock panics");
        let senders_of_unit = job_senders.entry(unit.to_owned()).or_default();
        senders_of_unit.retain(|sender| !sender.is_closed());
        senders_of_unit.push(sender);
        receiver
    }

    fn changes(&self) -> MutexGuard<'_, UnitChanges> {
        self.changes.lock().expect("no holder of this lock panics")
    }

    fn update(&self, change: impl FnOnce(&mut UnitChanges)) {
        let mut changes = self.changes();
        change(&mut changes);
        drop(changes);
        self.arrived.notify_one();
    }

    fn patch(&self, unit: String, patch: UnitPatch) {
        let mut overflows = false;
        self.update(|changes| {
            overflows = changes.units.len() >= UNITS_CHANGED_MAX && !changes.units.contains_key(&unit);
            if overflows {
                changes.units.clear();
                changes.must_relist = true;
            } else {
                changes.units.entry(unit).or_default().merge(patch);
            }
        });
        if overflows {
            self.job_senders.lock().expect("no holder of this lock panics").clear();
        }
    }

    fn forward(&self, unit: &str, signal: &UnitSignal) {
        let mut job_senders = self.job_senders.lock().expect("no holder of this lock panics");
        if let Some(senders_of_unit) = job_senders.get_mut(unit) {
            senders_of_unit.retain(|sender| sender.send(signal.clone()).is_ok());
            if senders_of_unit.is_empty() {
                job_senders.remove(unit);
            }
        }
    }

    fn disconnect(&self) {
        self.job_senders.lock().expect("no holder of this lock panics").clear();
        self.update(|changes| changes.is_disconnected = true);
    }
}

/// Reads signals until the connection closes.
///
/// Any request about a unit that does not exist causes `UnitNew` and, as the next message, `UnitRemoved`. Both are ignored.
/// Otherwise the agent would believe in that unit for a moment, and its query of it would cause the same signals again.
pub(crate) async fn read_signals(mut stream: impl Stream<Item = zbus::Result<Message>> + Unpin, shared: Arc<Shared>) {
    let handle = |message: &Message| {
        if let Err(error) = handle_signal(message, &shared) {
            tracing::debug!(%error, "cannot read a signal, listing everything again");
            shared.update(|changes| changes.must_relist = true);
        }
    };
    let mut new_unit: Option<(String, Message)> = None;
    while let Some(message) = stream.next().await {
        let Ok(message) = message.inspect_err(|error| tracing::debug!(%error, "the bus connection failed")) else { continue };
        match new_unit.take() {
            Some((unit, _)) if announced_unit(&message, "UnitRemoved").as_ref() == Some(&unit) => continue,
            Some((_, announcement)) => handle(&announcement),
            None => {}
        }
        match announced_unit(&message, "UnitNew") {
            Some(unit) => new_unit = Some((unit, message)),
            None => handle(&message),
        }
    }
    shared.disconnect();
}

/// The unit of a signal `UnitNew` or `UnitRemoved`; `None` if the message is not a valid `member`.
fn announced_unit(message: &Message, member: &str) -> Option<String> {
    message.header().member().filter(|name| name.as_str() == member)?;
    message.body().deserialize().ok().map(|(unit, _): (String, zbus::OwnedObjectPath)| unit)
}

/// The changes that one signal reports. If the signal is invalid, all units must be listed again.
pub(crate) fn changes_in(message: &Message) -> zbus::Result<UnitChanges> {
    let (shared, mut changes) = Shared::new();
    handle_signal(message, &shared)?;
    Ok(changes.take().unwrap_or_default())
}

fn handle_signal(message: &Message, shared: &Shared) -> zbus::Result<()> {
    let header = message.header();
    let (Some(interface), Some(member)) = (header.interface(), header.member()) else { return Ok(()) };
    match (interface.as_str(), member.as_str()) {
        ("org.freedesktop.DBus.Properties", "PropertiesChanged") => {
            let path = header.path().map_or("", |path| path.as_str());
            let is_of_task = may_be_task_unit(path);
            let Some(unit) = (is_of_task || may_be_own_unit(path)).then_some(path).and_then(unit_of) else { return Ok(()) };
            let body = message.body();
            let (_, properties, _): (String, Properties, Vec<String>) = body.deserialize()?;
            let patch = patch_of(&properties);
            if !is_of_task {
                shared.forward(&unit, &UnitSignal::Changed(Box::new(patch)));
            } else if patch != UnitPatch::default() {
                shared.patch(unit, patch);
            }
        }
        ("org.freedesktop.systemd1.Manager", "JobRemoved") => {
            let body = message.body();
            let (_, job, unit, result): (u32, zbus::OwnedObjectPath, String, String) = body.deserialize()?;
            shared.forward(&unit, &UnitSignal::JobRemoved { path: job.as_str().to_owned(), result });
        }
        ("org.freedesktop.systemd1.Manager", "UnitNew" | "UnitRemoved") => {
            let body = message.body();
            let (unit, _): (String, zbus::OwnedObjectPath) = body.deserialize()?;
            if drover_core::node::unit::is_unit_of_a_task(&unit) {
                let is_loaded = Some(member.as_str() == "UnitNew");
                shared.patch(unit, UnitPatch { is_loaded, ..UnitPatch::default() });
            }
        }
        ("org.freedesktop.systemd1.Manager", "Reloading") => {
            let is_starting: bool = message.body().deserialize()?;
            if !is_starting {
                shared.update(|changes| changes.must_relist = true);
            }
        }
        // systemd left the bus or returned to it, and may have lost the subscription.
        ("org.freedesktop.DBus", "NameOwnerChanged") => {
            let body = message.body();
            let (name, _, new): (String, String, String) = body.deserialize()?;
            if name == SYSTEMD && !new.is_empty() {
                shared.update(|changes| changes.must_relist = true);
            }
        }
        _ => {}
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::node::unit::ObservedUnit;

    fn active(state: ActiveState) -> UnitPatch {
        UnitPatch { active: Some(state), ..UnitPatch::default() }
    }

    #[tokio::test]
    async fn changes_of_a_unit_are_merged() {
        let (shared, mut changes) = Shared::new();
        shared.patch("a".into(), active(ActiveState::Activating));
        shared.patch("b".into(), active(ActiveState::Active));
        shared.patch("a".into(), UnitPatch { sub: Some("failed".into()), ..active(ActiveState::Failed) });
        let changes = changes.next().await;
        assert_eq!(changes.units.len(), 2);
        let mut unit = ObservedUnit::default();
        assert!(changes.units["a"].clone().apply_to(&mut unit));
        assert_eq!((unit.active, unit.sub.as_str()), (ActiveState::Failed, "failed"));
        assert!(!changes.units["a"].clone().apply_to(&mut unit), "the same change again has no effect");
    }

    #[tokio::test]
    async fn too_many_changes_cause_a_listing_and_close_the_job_channels() {
        let (shared, mut changes) = Shared::new();
        let mut jobs = shared.subscribe_to_unit("unit 1");
        for n in 0..=UNITS_CHANGED_MAX {
            shared.patch(format!("unit {n}"), active(ActiveState::Active));
        }
        let changes = changes.next().await;
        assert!(changes.must_relist && changes.units.is_empty());
        assert_eq!(jobs.recv().await, None);
    }

    #[tokio::test]
    async fn a_unit_that_is_only_loaded_for_a_request_is_ignored() {
        let (a, b) = ("drover-a.service", "drover-b.service");
        let (new, removed) = ("UnitNew", "UnitRemoved");
        for (signals, expected) in [
            (vec![(new, a), (removed, a)], vec![]),
            (vec![(new, a), (removed, b)], vec![(a, true), (b, false)]),
            (vec![(new, a), (new, b), (removed, b)], vec![(a, true)]),
            (vec![(removed, a), (new, a), (removed, a)], vec![(a, false)]),
            // systemd has not yet sent the second signal.
            (vec![(new, a)], vec![]),
        ] {
            let messages = signals.iter().map(|&(member, unit)| {
                let path = crate::names::path_of(unit);
                let body = (unit, zbus::ObjectPath::try_from(path.as_str()).unwrap());
                Ok(Message::signal("/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager", member)
                    .build(&body)
                    .unwrap())
            });
            let (shared, mut changes) = Shared::new();
            read_signals(futures_util::stream::iter(messages), shared).await;
            let units = changes.next().await.units;
            let found: Vec<_> = units.iter().map(|(unit, patch)| (unit.as_str(), patch.is_loaded.unwrap())).collect();
            assert_eq!(found, expected, "{signals:?}");
        }
    }

    #[tokio::test]
    async fn job_results_reach_all_subscribers() {
        let (shared, mut changes) = Shared::new();
        let mut one = shared.subscribe_to_unit("a");
        let mut other = shared.subscribe_to_unit("a");
        let removed = |path: &str| UnitSignal::JobRemoved { path: path.into(), result: "failed".into() };
        shared.forward("b", &removed("/job/1"));
        shared.forward("a", &removed("/job/2"));
        assert_eq!(one.recv().await, Some(removed("/job/2")));
        assert_eq!(other.recv().await, Some(removed("/job/2")));
        shared.disconnect();
        assert_eq!(one.recv().await, None);
        assert!(changes.next().await.is_disconnected);
    }
}
