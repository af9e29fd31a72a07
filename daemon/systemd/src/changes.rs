//! Receives systemd's signals immediately, and merges them by unit until the agent reads them.
//!
//! A thousand starts cause sixteen thousand signals. Merged, they are at most a thousand changes with the newest state of each
//! unit.

use crate::names::{SYSTEMD, UNIT, may_be_own_unit, may_be_task_unit, unit_of};
use crate::value::{self, Properties};
use drover_core::model::ids::TaskId;
use drover_core::node::unit::{ActiveState, FIELD_DEVICES, FIELD_TASK, ObservedUnit, UnitChange};
use futures_util::{Stream, StreamExt};
use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::{Notify, mpsc};
use zbus::message::Message;

/// Most units whose changes are stored, more than any node runs. Beyond that, all units must be listed again.
pub const UNITS_CHANGED_MAX: usize = 65_536;

/// Converts the properties of a unit's interfaces, from a reply or from a pair of signals, to its state.
pub(crate) fn observed(unit: &str, properties: &Properties) -> ObservedUnit {
    let text = |name| value::text(properties, name).unwrap_or_default().to_owned();
    let devices = value::journal_field(properties, FIELD_DEVICES);
    ObservedUnit {
        name: unit.to_owned(),
        is_loaded: true,
        active: value::text(properties, "ActiveState").map(ActiveState::parse).unwrap_or_default(),
        sub: text("SubState"),
        result: text("Result"),
        exec_main_code: value::i32(properties, "ExecMainCode").unwrap_or_default(),
        exec_main_status: value::i32(properties, "ExecMainStatus").unwrap_or_default(),
        main_started_at: value::time(properties, "ExecMainStartTimestamp"),
        active_since: value::time(properties, "ActiveEnterTimestamp"),
        main_exited_at: value::time(properties, "ExecMainExitTimestamp"),
        was_active: value::u64(properties, "ActiveEnterTimestampMonotonic").is_some_and(|at| at > 0),
        has_job: value::has_job(properties).unwrap_or_default(),
        invocation: value::invocation(properties).flatten(),
        task: value::journal_field(properties, FIELD_TASK).map(TaskId::new),
        devices: devices.iter().flat_map(|paths| paths.split(',')).map(str::to_owned).collect(),
        slice: text("Slice"),
        status_text: text("StatusText"),
        ..ObservedUnit::default()
    }
}

/// Changes of units since the previous read.
#[derive(Debug, Default)]
pub struct UnitChanges {
    /// Changes by unit.
    pub units: BTreeMap<String, UnitChange>,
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
    Changed(Box<ObservedUnit>),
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

    fn add(&self, unit: String, change: UnitChange) {
        let mut overflows = false;
        self.update(|changes| {
            overflows = changes.units.len() >= UNITS_CHANGED_MAX && !changes.units.contains_key(&unit);
            if overflows {
                changes.units.clear();
                changes.must_relist = true;
            } else {
                changes.units.entry(unit).or_default().merge(change);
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
pub(crate) async fn read_signals(mut stream: impl Stream<Item = zbus::Result<Message>> + Unpin, shared: Arc<Shared>) {
    let mut first_of_pair = None;
    while let Some(message) = stream.next().await {
        let Ok(message) = message.inspect_err(|error| tracing::debug!(%error, "the bus connection failed")) else { continue };
        if let Err(error) = handle_signal(&message, &mut first_of_pair, &shared) {
            tracing::debug!(%error, "cannot read a signal, listing everything again");
            shared.update(|changes| changes.must_relist = true);
        }
    }
    shared.disconnect();
}

/// The changes that one signal reports. If the signal is invalid, all units must be listed again.
pub(crate) fn changes_in(message: &Message) -> zbus::Result<UnitChanges> {
    let (shared, mut changes) = Shared::new();
    handle_signal(message, &mut None, &shared)?;
    Ok(changes.take().unwrap_or_default())
}

/// For each change of a unit, systemd sends `PropertiesChanged` for the interface of its type and then for `Unit`, each with all
/// properties that are ever signalled (`send_changed_signal` in its dbus-unit.c). Only the second has the invocation, so the first
/// waits in `first_of_pair`.
fn handle_signal(message: &Message, first_of_pair: &mut Option<(String, Properties)>, shared: &Shared) -> zbus::Result<()> {
    let header = message.header();
    let (Some(interface), Some(member)) = (header.interface(), header.member()) else { return Ok(()) };
    match (interface.as_str(), member.as_str()) {
        ("org.freedesktop.DBus.Properties", "PropertiesChanged") => {
            let path = header.path().map_or("", |path| path.as_str());
            let is_of_task = may_be_task_unit(path);
            let Some(unit) = (is_of_task || may_be_own_unit(path)).then_some(path).and_then(unit_of) else { return Ok(()) };
            let body = message.body();
            let (changed_interface, mut properties, _): (String, Properties, Vec<String>) = body.deserialize()?;
            if changed_interface != UNIT {
                *first_of_pair = Some((unit, properties));
                return Ok(());
            }
            let first = first_of_pair.take().filter(|(first_unit, _)| *first_unit == unit);
            properties.extend(first.into_iter().flat_map(|(_, properties)| properties));
            let state = observed(&unit, &properties);
            if !is_of_task {
                shared.forward(&unit, &UnitSignal::Changed(Box::new(state)));
            } else if ["ActiveState", "Result"].iter().all(|name| properties.contains_key(*name)) {
                shared.add(unit, UnitChange::of(state));
            } else {
                shared.add(unit, UnitChange::UNKNOWN);
            }
        }
        ("org.freedesktop.systemd1.Manager", "JobRemoved") => {
            let body = message.body();
            let (_, job, unit, result): (u32, zbus::OwnedObjectPath, String, String) = body.deserialize()?;
            shared.forward(&unit, &UnitSignal::JobRemoved { path: job.as_str().to_owned(), result });
        }
        ("org.freedesktop.systemd1.Manager", "UnitRemoved") => {
            let body = message.body();
            let (unit, _): (String, zbus::OwnedObjectPath) = body.deserialize()?;
            if drover_core::node::unit::is_unit_of_a_task(&unit) {
                shared.add(unit, UnitChange::UNKNOWN);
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
    use zbus::Variant;

    #[tokio::test]
    async fn too_many_changes_cause_a_listing_and_close_the_job_channels() {
        let (shared, mut changes) = Shared::new();
        let mut jobs = shared.subscribe_to_unit("unit 1");
        for n in 0..=UNITS_CHANGED_MAX {
            shared.add(format!("unit {n}"), UnitChange::UNKNOWN);
        }
        let changes = changes.next().await;
        assert!(changes.must_relist && changes.units.is_empty());
        assert_eq!(jobs.recv().await, None);
    }

    #[tokio::test]
    async fn only_a_pair_of_signals_with_an_invocation_reports_a_state() {
        let (a, b) = ("drover-a.service", "drover-b.service");
        let changed = |unit: &str, interface: &str, properties: Vec<(&str, Variant<'_>)>| {
            let (path, properties) = (crate::names::path_of(unit), properties.into_iter().collect::<HashMap<_, _>>());
            let signal = Message::signal(path.as_str(), "org.freedesktop.DBus.Properties", "PropertiesChanged");
            signal.build(&(interface, properties, Vec::<&str>::new())).unwrap()
        };
        let service =
            |unit, result: &str| changed(unit, "org.freedesktop.systemd1.Service", vec![("Result", Variant::from(result))]);
        let general = |unit, id: Vec<u8>| {
            changed(unit, UNIT, vec![("ActiveState", Variant::from("failed")), ("InvocationID", Variant::from(id))])
        };
        let removed = Message::signal("/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager", "UnitRemoved")
            .build(&(a, zbus::ObjectPath::from_static_str_unchecked("/a")))
            .unwrap();
        let failed = UnitChange::of(ObservedUnit {
            name: a.into(),
            is_loaded: true,
            active: ActiveState::Failed,
            result: "signal".into(),
            invocation: Some("01".into()),
            ..ObservedUnit::default()
        });
        for (name, signals, expected) in [
            ("a pair", vec![service(a, "signal"), general(a, vec![1])], failed.clone()),
            ("half of the next pair", vec![service(a, "signal"), general(a, vec![1]), service(a, "success")], failed),
            ("no invocation", vec![service(a, "signal"), general(a, vec![])], UnitChange::UNKNOWN),
            ("halves of two units", vec![service(b, "signal"), general(a, vec![1])], UnitChange::UNKNOWN),
            ("a removal", vec![removed], UnitChange::UNKNOWN),
        ] {
            let (shared, mut changes) = Shared::new();
            read_signals(futures_util::stream::iter(signals.into_iter().map(Ok)), shared).await;
            assert_eq!(changes.next().await.units, BTreeMap::from([(a.to_owned(), expected)]), "{name}");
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
