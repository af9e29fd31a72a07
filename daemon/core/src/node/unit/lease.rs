//! The unit that represents a [write lease](crate::model::volumes::write_lease) in systemd. All units of the task are bound to it, so systemd
//! stops them when it ends, and starts none of them without it.
//!
//! ```text
//!  agent ─▶ file with the end ─▶ droverd lease ── exits at the end, or misses its watchdog ─▶ systemd stops the bound units
//!                                                                                          └▶ droverd lease --ended kills what is left
//! ```
//! The file has a point in time and not a duration, so a late write prolongs nothing. The names and the command line must stay the same in
//! all releases, because the unit outlives upgrades.

use super::exec_start::exec;
use super::facts::NodeFacts;
use super::name::hash;
use crate::model::ids::TaskId;
use crate::model::tasks::sandbox::{self, GUARD_CAPABILITY, Manager, PropertyValue};
use crate::model::tasks::task::TaskSpec;
use crate::model::time::Millis;
use itertools::Itertools;
use std::collections::BTreeMap;

/// Directory below [`NodeFacts::runtime`] with the ends of leases. It does not survive a reboot, and neither do units.
pub const LEASES: &str = "leases";

/// How long after the grace period `droverd lease --ended` keeps trying.
const KILL_TIMEOUT: Millis = Millis::from_secs(60);

const SIGKILL: i32 = 9;

/// What its write lease means for a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseState {
    /// No leader has granted it yet, so the task must not start.
    Awaited,
    /// The task may run.
    Held,
    /// The task must stop. It is never renewed again.
    Ended,
}

/// Returns the unit of the lease of a task and its steps, such as `droverd-lease-8a1c….service`.
pub fn lease_unit_name(task: &TaskId) -> String {
    format!("droverd-lease-{:016x}.service", hash(task.as_str()))
}

/// Returns the path of the file with the end of a task's lease.
pub fn lease_file(task: &TaskId, runtime: &str) -> String {
    format!("{runtime}/{LEASES}/{:016x}", hash(task.as_str()))
}

/// The name and the properties of the unit that must be started before that of a task; `None`: it has no lease. `droverd` is the program.
pub fn plan_lease(
    own: &TaskId,
    spec: &TaskSpec,
    facts: &NodeFacts,
    droverd: &str,
) -> Option<(String, Vec<(String, PropertyValue)>)> {
    use PropertyValue as V;
    let (lease, task) = (spec.options.write_lease?, spec.assigned_task(own));
    let (unit, file, is_system) = (lease_unit_name(task), lease_file(task, &facts.runtime), facts.manager == Manager::System);
    let text = |text: &str| V::Text(text.to_owned());
    let micros = |span: Millis| V::U64(span.0.saturating_mul(1000));
    let hold = vec![droverd.to_owned(), "lease".to_owned(), file];
    let ended = [format!("--ended={unit}"), format!("--grace-ms={}", lease.grace.0)];
    let end = hold.iter().cloned().chain(ended).chain((!is_system).then(|| "--user".to_owned())).collect_vec();
    let mut properties = vec![
        ("Description", V::Text(format!("drover lease of {task}"))),
        ("Type", text("notify")),
        ("ExecStart", exec(hold)),
        ("ExecStopPost", exec(end)),
        // The program replaces it with the time that is left.
        ("WatchdogUSec", micros(lease.term)),
        ("WatchdogSignal", V::I32(SIGKILL)),
        ("TimeoutStopUSec", micros(Millis(lease.grace.0.saturating_add(KILL_TIMEOUT.0)))),
        ("After", V::Texts(vec!["dbus.service".to_owned()])),
        // After an upgrade, tools such as needrestart restart the units with an old program. That would restart the task too.
        ("RefuseManualStop", V::Bool(true)),
        ("CollectMode", text("inactive-or-failed")),
    ];
    if is_system {
        properties.extend([
            ("OOMScoreAdjust", V::I32(-900)),
            ("CapabilityBoundingSet", V::U64(GUARD_CAPABILITY)),
            ("NoNewPrivileges", V::Bool(true)),
            ("ProtectSystem", text("strict")),
            ("RestrictAddressFamilies", V::Filter(true, vec!["AF_UNIX".to_owned()])),
        ]);
    }
    Some((unit, properties.into_iter().map(|(name, value)| (name.to_owned(), value)).collect_vec()))
}

/// Binds the unit of a task to its lease. Checks and `drover exec` have its properties, so they are bound too.
pub(super) fn bind(properties: &mut BTreeMap<String, PropertyValue>, own: &TaskId, spec: &TaskSpec) {
    if spec.options.write_lease.is_some() {
        let unit = lease_unit_name(spec.assigned_task(own));
        sandbox::append(properties, "BindsTo", vec![unit.clone()]);
        sandbox::append(properties, "After", vec![unit]);
    }
}
