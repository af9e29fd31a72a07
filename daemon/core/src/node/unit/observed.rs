//! A unit's state as the agent reads it from systemd.

use crate::model::ids::TaskId;
use crate::model::tasks::health::cut;
use crate::model::tasks::task::Usage;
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
    /// `ActiveEnterTimestamp`: the end of the start. Before it, the main process may only have set up its sandbox.
    pub active_since: Option<Timestamp>,
    /// `ExecMainExitTimestamp`: exit of the main process.
    pub main_exited_at: Option<Timestamp>,
    /// Whether it was active in this invocation, which means that its program was executed.
    pub was_active: bool,
    /// Whether it has a queued or running unit job.
    pub has_job: bool,
    /// `InvocationID`, in hex.
    pub invocation: Option<String>,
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

    /// Replaces it by a newer observation. Of the same invocation, it keeps what systemd's properties do not contain.
    /// Returns whether anything other than the `STATUS=` text has changed, which a program may change a thousand times a
    /// second.
    pub(crate) fn update(&mut self, mut newer: Self) -> bool {
        if self.invocation == newer.invocation {
            (newer.hit_tasks_max, newer.node_lacks_memory) = (self.hit_tasks_max, self.node_lacks_memory);
            newer.usage = newer.usage.or(self.usage);
        }
        newer.status_text = cut(&newer.status_text, STATUS_TEXT_BYTES_MAX).to_owned();
        self.status_text.clone_from(&newer.status_text);
        std::mem::replace(self, newer) != *self
    }
}

/// What systemd's signals report about a unit. It contains a state only with the invocation that this state is about.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UnitChange {
    /// The newest state with an invocation.
    state: Option<Box<ObservedUnit>>,
    /// Whether a signal without an invocation has followed.
    must_query: bool,
}

impl UnitChange {
    /// A signal without an invocation, such as `UnitRemoved`. systemd also sends that one for every unit during a
    /// daemon-reload, and after each request about a unit that does not exist.
    pub const UNKNOWN: Self = Self { state: None, must_query: true };

    /// A signal with this state. Its task, devices and slice are ignored, because signals do not contain them.
    pub fn of(state: ObservedUnit) -> Self {
        match state.invocation {
            Some(_) => Self { state: Some(Box::new(state)), must_query: false },
            None => Self::UNKNOWN,
        }
    }

    /// Adds a newer change.
    pub fn merge(&mut self, newer: Self) {
        *self = Self { state: newer.state.or(self.state.take()), must_query: newer.must_query };
    }

    /// The newest state with an invocation, and whether a signal without one has followed.
    pub(crate) fn into_parts(self) -> (Option<ObservedUnit>, bool) {
        (self.state.map(|state| *state), self.must_query)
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
    fn merged_changes_keep_the_newest_state_with_an_invocation() {
        let state = |invocation: &str| ObservedUnit { invocation: Some(invocation.into()), ..ObservedUnit::default() };
        let mut change = UnitChange::default();
        for (newer, expected) in [
            (UnitChange::of(ObservedUnit::default()), (None, true)),
            (UnitChange::of(state("i1")), (Some(state("i1")), false)),
            (UnitChange::UNKNOWN, (Some(state("i1")), true)),
            (UnitChange::of(state("i2")), (Some(state("i2")), false)),
        ] {
            change.merge(newer);
            assert_eq!(change.clone().into_parts(), expected);
        }
    }
}
