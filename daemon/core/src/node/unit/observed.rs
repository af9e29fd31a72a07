//! A unit's state as the agent reads it from systemd.

use crate::model::health::cut;
use crate::model::ids::TaskId;
use crate::model::task::Usage;
use crate::model::time::{Millis, Timestamp};

/// How long processes may continue after the main process has exited. The last one of a pipe may still have lines to
/// write.
pub const LEFTOVER_PROCESSES_GRACE: Millis = Millis(250);

/// Maximum length of a `STATUS=` text. Longer ones are cut.
const STATUS_TEXT_BYTES_MAX: usize = 256;

/// systemd's `ActiveState`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ActiveState {
    /// Running; or exited successfully and kept (`SubState=exited`).
    Active,
    /// Running and reloading its configuration (`reloading`, `refreshing`).
    Reloading,
    /// Stopped or not loaded.
    #[default]
    Inactive,
    /// Failed and kept.
    Failed,
    /// Starting.
    Activating,
    /// Stopping.
    Deactivating,
}

impl ActiveState {
    /// Parses systemd's value. An unknown one is treated as a transitional state, from which nothing is concluded.
    pub fn parse(word: &str) -> Self {
        match word {
            "active" => Self::Active,
            "inactive" => Self::Inactive,
            "failed" => Self::Failed,
            "activating" => Self::Activating,
            "deactivating" => Self::Deactivating,
            _ => Self::Reloading,
        }
    }
}

/// A unit as last observed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ObservedUnit {
    /// Its name.
    pub name: String,
    /// Whether systemd still has the unit. If not, the other fields are the last known ones.
    pub is_loaded: bool,
    /// `ActiveState`.
    pub active: ActiveState,
    /// `SubState`.
    pub sub: String,
    /// `Result`, `success` unless something went wrong.
    pub result: String,
    /// `ExecMainCode`: 1 exited, 2 killed, 3 dumped core, 0 still running.
    pub exec_main_code: i32,
    /// `ExecMainStatus`: exit status or signal.
    pub exec_main_status: i32,
    /// `ExecMainStartTimestamp`: start of the main process.
    pub main_started_at: Option<Timestamp>,
    /// `ExecMainExitTimestamp`: exit of the main process.
    pub main_exited_at: Option<Timestamp>,
    /// Whether it was active in this invocation, which means that its program was executed.
    pub was_active: bool,
    /// Whether it has a queued or running unit job.
    pub has_job: bool,
    /// `InvocationID`, in hex.
    pub invocation: Option<String>,
    /// That of the unloaded unit which had its name before. systemd's last signals about that one may arrive during the start.
    pub earlier_invocation: Option<String>,
    /// The task in its journal fields, which all units of drover have.
    pub task: Option<TaskId>,
    /// The paths of the devices in its journal fields.
    pub devices: Vec<String>,
    /// `Slice`.
    pub slice: String,
    /// What it has used. Only read for the task of a job, after it has exited.
    pub usage: Option<Usage>,
    /// Whether a fork failed at its `TasksMax=`.
    pub hit_tasks_max: bool,
    /// Whether its node had less memory than its tasks had reserved, when it last ran.
    pub node_lacks_memory: bool,
    /// `StatusText`: the start of its `STATUS=` text (sd_notify(3)).
    pub status_text: String,
}

impl ObservedUnit {
    /// Whether its main process has exited while others are still running.
    pub fn has_leftover_processes(&self) -> bool {
        self.is_loaded && self.was_active && self.exec_main_code != 0 && !self.has_exited()
    }

    /// Whether its main process has exited so recently that the others may still exit by themselves.
    pub fn has_recent_leftover_processes(&self, now: Timestamp) -> bool {
        self.has_leftover_processes() && self.main_exited_at.is_some_and(|at| at <= now && now < at + LEFTOVER_PROCESSES_GRACE)
    }

    /// Whether it has exited or failed and no process is left.
    pub fn has_exited(&self) -> bool {
        match self.active {
            ActiveState::Failed => true,
            ActiveState::Active => self.sub == "exited",
            ActiveState::Inactive => !self.has_job,
            ActiveState::Reloading | ActiveState::Activating | ActiveState::Deactivating => false,
        }
    }

    /// Whether systemd has the start with this invocation id, or any start if `None`. A manual restart has another id;
    /// the exit of the start before it is only in the journal.
    pub fn is_start(&self, invocation: Option<&str>) -> bool {
        self.is_loaded && invocation.is_none_or(|invocation| self.invocation.as_deref() == Some(invocation))
    }
}

/// Changes of a unit. `None` means unchanged.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnitPatch {
    /// `ActiveState`.
    pub active: Option<ActiveState>,
    /// `SubState`.
    pub sub: Option<String>,
    /// `Result`.
    pub result: Option<String>,
    /// `ExecMainCode`.
    pub exec_main_code: Option<i32>,
    /// `ExecMainStatus`.
    pub exec_main_status: Option<i32>,
    /// `ExecMainStartTimestamp`.
    pub main_started_at: Option<Timestamp>,
    /// `ExecMainExitTimestamp`.
    pub main_exited_at: Option<Timestamp>,
    /// Whether it was active in this invocation.
    pub was_active: Option<bool>,
    /// Whether it has a queued or running unit job.
    pub has_job: Option<bool>,
    /// `InvocationID`; `Some(None)` if it was cleared.
    pub invocation: Option<Option<String>>,
    /// Whether systemd has the unit.
    pub is_loaded: Option<bool>,
    /// `StatusText`.
    pub status_text: Option<String>,
}

impl UnitPatch {
    /// Updates a unit. Returns whether anything other than the `STATUS=` text has changed, which a program may change a
    /// thousand times a second.
    pub fn apply_to(self, unit: &mut ObservedUnit) -> bool {
        fn set<T: PartialEq>(place: &mut T, value: Option<T>) -> bool {
            match value {
                Some(value) if *place != value => {
                    *place = value;
                    true
                }
                Some(_) | None => false,
            }
        }
        if let Some(text) = self.status_text {
            cut(&text, STATUS_TEXT_BYTES_MAX).clone_into(&mut unit.status_text);
        }
        let invocation = self.invocation.flatten().filter(|invocation| unit.earlier_invocation.as_ref() != Some(invocation));
        [
            set(&mut unit.active, self.active),
            set(&mut unit.sub, self.sub),
            set(&mut unit.result, self.result),
            set(&mut unit.exec_main_code, self.exec_main_code),
            set(&mut unit.exec_main_status, self.exec_main_status),
            self.main_started_at.is_some_and(|at| set(&mut unit.main_started_at, Some(Some(at)))),
            self.main_exited_at.is_some_and(|at| set(&mut unit.main_exited_at, Some(Some(at)))),
            set(&mut unit.was_active, self.was_active),
            set(&mut unit.has_job, self.has_job),
            // A unit that is unloaded loses its invocation id first. The old one is kept, to identify the start that
            // has exited.
            invocation.is_some_and(|invocation| set(&mut unit.invocation, Some(Some(invocation)))),
            set(&mut unit.is_loaded, self.is_loaded),
        ]
        .contains(&true)
    }

    /// Adds the changes of a newer patch.
    pub fn merge(&mut self, newer: UnitPatch) {
        fn take<T>(place: &mut Option<T>, newer: Option<T>) {
            if newer.is_some() {
                *place = newer;
            }
        }
        take(&mut self.active, newer.active);
        take(&mut self.sub, newer.sub);
        take(&mut self.result, newer.result);
        take(&mut self.exec_main_code, newer.exec_main_code);
        take(&mut self.exec_main_status, newer.exec_main_status);
        take(&mut self.main_started_at, newer.main_started_at);
        take(&mut self.main_exited_at, newer.main_exited_at);
        take(&mut self.was_active, newer.was_active);
        take(&mut self.has_job, newer.has_job);
        take(&mut self.invocation, newer.invocation);
        take(&mut self.is_loaded, newer.is_loaded);
        take(&mut self.status_text, newer.status_text);
    }
}

/// An entry of systemd's list of units.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedUnit {
    /// Its name.
    pub name: String,
    /// `ActiveState`.
    pub active: String,
    /// `SubState`.
    pub sub: String,
}

/// What the journal contains about a unit that systemd no longer has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum JournalResult {
    /// It became inactive without a failure, usually because drover or an operator stopped it.
    Stopped,
    /// It failed.
    Failed {
        /// `UNIT_RESULT`.
        result: String,
        /// `EXIT_CODE`, as in [`ObservedUnit::exec_main_code`]; 0 if unknown.
        code: i32,
        /// `EXIT_STATUS`: exit status or signal.
        status: i32,
        /// Whether its start job failed, so that it was never active.
        during_start: bool,
    },
    /// Nothing about its exit.
    Nothing,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manual_restart_is_a_different_start() {
        let unit = ObservedUnit { is_loaded: true, invocation: Some("i2".into()), ..ObservedUnit::default() };
        assert!(unit.is_start(Some("i2")) && unit.is_start(None));
        assert!(!unit.is_start(Some("i1")), "otherwise the journal is never queried about the first start");
        assert!(!ObservedUnit { is_loaded: false, ..unit }.is_start(Some("i2")));
    }

    #[test]
    fn a_collected_unit_keeps_its_invocation() {
        let mut unit = ObservedUnit { invocation: Some("i1".into()), ..ObservedUnit::default() };
        UnitPatch { invocation: Some(None), is_loaded: Some(false), ..UnitPatch::default() }.apply_to(&mut unit);
        assert_eq!(unit.invocation.as_deref(), Some("i1"));
    }
}
