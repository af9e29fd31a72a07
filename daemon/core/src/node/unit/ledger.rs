//! The agent's ledger: its assignment, the starts of tasks and their statuses. This module defines the records; the
//! agent reads and writes the file.
//!
//! ```text
//!     ┌────────── Started (adopted) ──────────┐
//!     │       Starting            Started     ▼      Status (terminal)
//!  NotStarted ─────────▶ Starting ───────▶ Started ───────────────────▶ Terminated ── acknowledged and unassigned ──▶ TaskRemoved
//!     ├──────────────────────┴──── Status (terminal) ──────────────────────▲                                               ▲
//!     └─────────────────────────────────────────── unassigned before its start ────────────────────────────────────────────┘
//! ```
//!
//! A [restart](crate::model::apps::restarts) is another `Starting`, after a status with the exit that is not terminal.

use crate::model::apps::app::Backoff;
use crate::model::cluster::assignment::{AssignedInstance, GENERATIONS_LOST, TaskAssignment};
use crate::model::frameworks::reservation::VolumeKey;
use crate::model::ids::{AgentId, TaskId};
use crate::model::tasks::health::Verdict;
use crate::model::tasks::task::{Reason, Restarts, TaskSpec, TaskState, TaskStatus};
use crate::model::time::Timestamp;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Newest version of the format of [`Record`]. An agent rejects a ledger of a newer version. A file only has the one that it
/// [needs](Ledger::format), so that a node can return to an earlier release.
pub const FORMAT: u32 = 2;

/// Maximum number of statuses of a task in an executor that the masters have not acknowledged. A further one replaces the
/// newest, as at the masters.
const UNACKNOWLEDGED_MAX: usize = 16;

/// Number of updates of an executor whose ids are remembered for each task.
const UPDATE_IDS_MAX: usize = 32;

/// A line of the ledger.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "record", rename_all = "kebab-case", rename_all_fields = "camelCase")]
pub enum Record {
    /// First line: the agent to which the ledger belongs.
    Opened {
        /// See [`FORMAT`]. A later record of this kind can raise it.
        format: u32,
        /// The agent.
        agent: AgentId,
    },
    /// An assignment was received.
    Assigned {
        /// Generation of the assignment.
        generation: u64,
        /// Whether `tasks` is complete.
        full: bool,
        /// New and changed tasks.
        tasks: Vec<TaskAssignment>,
        /// Tasks that are no longer assigned.
        removed: Vec<TaskId>,
        /// All volumes, if they have changed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        volumes: Option<BTreeSet<VolumeKey>>,
    },
    /// The task is about to be started. Written before systemd is called.
    Starting {
        /// The task.
        task: TaskId,
        /// The run of the service manager in which it is started ([`NodeFacts::manager_run`](super::NodeFacts::manager_run)).
        #[serde(rename = "boot")]
        manager_run: String,
    },
    /// The task's unit was started.
    Started {
        /// The task.
        task: TaskId,
        /// The run of the service manager in which it was started.
        #[serde(rename = "boot")]
        manager_run: String,
        /// Invocation id of the unit.
        invocation: String,
    },
    /// A new status. Written before it is sent, and before an exited unit is unloaded.
    Status(Box<TaskStatus>),
    /// The masters have recorded this status and all before it.
    Acknowledged {
        /// The task.
        task: TaskId,
        /// Number of the status.
        seq: u64,
    },
    /// The task was removed from the ledger. Its directory is kept for inspection.
    #[serde(rename = "forgotten")]
    TaskRemoved {
        /// The task.
        task: TaskId,
        /// Time of the removal.
        at: Timestamp,
    },
    /// Removed tasks whose directories still exist. Only in a compacted ledger.
    #[serde(rename = "unswept")]
    Uncollected {
        /// Tasks with the time of their removal.
        tasks: BTreeMap<TaskId, Timestamp>,
    },
    /// Directories of removed tasks and of destroyed volumes were deleted.
    #[serde(rename = "swept")]
    GarbageCollected {
        /// The tasks.
        tasks: Vec<TaskId>,
        /// The volumes.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        volumes: Vec<VolumeKey>,
    },
    /// The complete state of a task. Only in a compacted ledger.
    Task {
        /// Its id.
        id: TaskId,
        /// Its state.
        task: Box<LedgerTask>,
    },
}

/// Progress of a task on this node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "phase", rename_all = "kebab-case")]
pub enum Phase {
    /// Assigned but not started.
    #[serde(rename = "assigned")]
    NotStarted,
    /// systemd may have been called to start it.
    Starting {
        /// The run of the service manager in which it is started ([`NodeFacts::manager_run`](super::NodeFacts::manager_run)).
        #[serde(rename = "boot")]
        manager_run: String,
    },
    /// Its unit was started.
    Started {
        /// The run of the service manager in which it was started.
        #[serde(rename = "boot")]
        manager_run: String,
        /// Invocation id.
        invocation: String,
    },
    /// It has a terminal status.
    #[serde(rename = "ended")]
    Terminated {
        /// Invocation id of its unit, if the start was recorded. A unit can exit before that.
        invocation: Option<String>,
    },
}

impl Phase {
    /// Invocation id of the task's unit, if its start was recorded.
    pub(crate) fn invocation(&self) -> Option<&str> {
        match self {
            Self::Started { invocation, .. } => Some(invocation),
            Self::Terminated { invocation } => invocation.as_deref(),
            Self::NotStarted | Self::Starting { .. } => None,
        }
    }
}

/// The state of a task in the ledger.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedgerTask {
    /// What to run.
    pub spec: Arc<TaskSpec>,
    /// Reason for killing the task, if it is to be killed.
    pub kill: Option<String>,
    /// Whether the newest assignment contains it.
    #[serde(rename = "is_wanted")]
    pub is_assigned: bool,
    /// Its progress.
    pub phase: Phase,
    /// Its newest status.
    pub status: Option<TaskStatus>,
    /// Number of the newest status that the masters have recorded.
    #[serde(rename = "acknowledged")]
    pub acknowledged_seq: u64,
    /// Generation of the assignment that added it. Older tasks are started first.
    #[serde(default, rename = "since")]
    pub assigned_generation: u64,
    /// Host ports assigned by the masters. The environment also contains them, but the app's definition can override
    /// it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<u16>,
    /// The statuses before the newest that the masters have not acknowledged, the oldest first. Only of a task in an executor,
    /// because each of them can contain data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<TaskStatus>,
    /// The ids of the last updates that its executor has sent, because it may repeat them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub update_ids: Vec<String>,
    /// See [`TaskAssignment::backoff`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backoff: Option<Backoff>,
    /// Whether its resources have changed, so that its unit may have been started with others.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_resized: bool,
}

impl LedgerTask {
    /// Why the task is to be stopped, if it is.
    pub fn kill_reason(&self) -> Option<&str> {
        let by_masters = self.kill.as_deref().or((!self.is_assigned).then_some("it is no longer assigned to this node"));
        by_masters.or_else(|| self.status.as_ref().filter(|_| self.is_killed_by_node()).map(|status| status.message.as_str()))
    }

    /// Whether the node itself stops the task: it had no leader for longer than the task's lease, or the task is an executor
    /// that is not connected. This is recorded before the task is stopped, and is not undone.
    pub fn is_killed_by_node(&self) -> bool {
        let has_expired_lease =
            |status: &TaskStatus| status.state == TaskState::Killing && status.reason == Reason::AgentUnreachable;
        self.kill.is_none() && self.status.as_ref().is_some_and(has_expired_lease)
    }

    /// Its newest status, unless the masters have acknowledged it.
    pub fn unacknowledged(&self) -> Option<&TaskStatus> {
        self.status.as_ref().filter(|status| status.seq > self.acknowledged_seq)
    }

    /// Whether the assignment gives it other resources or limits.
    pub(crate) fn is_resized_by(&self, assigned: &TaskAssignment) -> bool {
        self.spec.resources != assigned.spec.resources || self.spec.options.limits != assigned.spec.options.limits
    }

    /// Its restarts, if it has any.
    pub fn restarts(&self) -> Option<&Restarts> {
        self.status.as_ref()?.restarts.as_deref()
    }

    /// What to start after it has exited. It may have written its volumes, so the node must not make them again.
    pub fn spec_for_restart(&self) -> Arc<TaskSpec> {
        let mut spec = Arc::clone(&self.spec);
        if !spec.options.volumes.is_empty() {
            let volumes = Arc::make_mut(&mut spec).options.volumes.iter_mut();
            volumes.filter_map(|request| request.bound.as_mut()).for_each(|bound| bound.is_new = false);
        }
        spec
    }

    /// Whether it uses a volume.
    pub fn uses(&self, volume: &VolumeKey) -> bool {
        self.spec.volumes.iter().any(|mount| mount.volume == *volume)
    }

    /// Whether its own program has not started, but a [step](TaskSpec::steps) may have.
    pub(super) fn waits_for_steps(&self) -> bool {
        self.phase == Phase::NotStarted && self.status.as_ref().is_some_and(|status| status.state != TaskState::Staging)
    }

    /// Whether systemd may have been asked to start it or one of its steps.
    pub(crate) fn has_begun(&self) -> bool {
        self.phase != Phase::NotStarted || self.waits_for_steps()
    }

    /// Whether it is a [step](TaskSpec::steps). The masters do not know it: it counts as assigned while the ledger has its instance,
    /// and its statuses as acknowledged.
    pub fn is_step(&self) -> bool {
        self.spec.options.step_of.is_some()
    }

    /// Whether it has terminated.
    pub fn is_terminal(&self) -> bool {
        matches!(self.phase, Phase::Terminated { .. })
    }
}

/// The state that results from applying all records in order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ledger {
    /// The agent whose ledger it is; `None` before the first line.
    pub agent: Option<AgentId>,
    /// Generation of the newest assignment.
    pub generation: u64,
    /// All tasks that were not removed.
    pub tasks: BTreeMap<TaskId, LedgerTask>,
    /// Removed tasks whose directories still exist, with the time of their removal.
    pub kept_directories: BTreeMap<TaskId, Timestamp>,
    /// The volumes that exist according to the newest assignment.
    pub volumes: BTreeSet<VolumeKey>,
    /// Destroyed volumes whose directories may still exist.
    pub destroyed_volumes: BTreeSet<VolumeKey>,
}

/// A ledger that was read from disk.
#[derive(Debug)]
pub struct LedgerText {
    /// Its state.
    pub ledger: Ledger,
    /// Version of its format. If it is newer than [`FORMAT`], the rest was not read, and the ledger must not be used.
    pub format: u32,
    /// Number of records.
    pub lines: usize,
    /// Length of the valid records in bytes. Shorter than the file if the last write was incomplete.
    pub valid_bytes: usize,
}

/// A ledger that is corrupt before its end.
#[derive(Debug, thiserror::Error)]
#[error("line {line} is corrupt")]
pub struct CorruptLedger {
    /// Line number, from 1.
    pub line: usize,
    /// The parse error.
    pub source: serde_json::Error,
}

/// Serializes records in the format of the file, one per line.
pub fn ledger_text(records: &[Record]) -> Vec<u8> {
    let mut text = Vec::new();
    for record in records {
        serde_json::to_writer(&mut text, record).expect("plain data can be encoded");
        text.push(b'\n');
    }
    text
}

/// Parses a ledger. Of an incomplete batch at the end, only the complete records are kept. It is the result of a power
/// failure, and nothing was done on its basis, because effects wait for the sync.
///
/// # Errors
/// A valid record follows an invalid one, so the file is corrupt and not merely incomplete.
pub fn read_ledger(bytes: &[u8]) -> Result<LedgerText, CorruptLedger> {
    let mut read = LedgerText { ledger: Ledger::default(), format: 1, lines: 0, valid_bytes: 0 };
    let mut bad: Option<CorruptLedger> = None;
    for (number, line) in bytes.split_inclusive(|byte| *byte == b'\n').enumerate() {
        // Without a line break the line is incomplete, even if it parses.
        let Some(text) = line.strip_suffix(b"\n") else { break };
        match (serde_json::from_slice::<Record>(text), bad.take()) {
            (Ok(record), None) => {
                if let Record::Opened { format, .. } = &record {
                    read.format = read.format.max(*format);
                }
                read.ledger.apply(&record);
                read.lines += 1;
                read.valid_bytes += line.len();
                // Records of a newer format may be unknown here, but are not corrupt.
                if read.format > FORMAT {
                    break;
                }
            }
            (Ok(_), Some(corrupt)) => return Err(corrupt),
            (Err(_), Some(first)) => bad = Some(first),
            (Err(source), None) => bad = Some(CorruptLedger { line: number + 1, source }),
        }
    }
    Ok(read)
}

impl Ledger {
    /// Whether to accept an assignment. An older one comes from a master that no longer leads and does not know it yet.
    /// One of the same generation may contain the kill of an instance that was delayed until its connections were
    /// drained.
    pub fn accepts(&self, generation: u64) -> bool {
        generation >= self.generation
    }

    /// The instances of apps in the newest assignment.
    pub fn instances(&self) -> Vec<AssignedInstance> {
        let describe = |(id, task): (&TaskId, &LedgerTask)| {
            let serves = |status: &&TaskStatus| {
                let (checks, health) = (&task.spec.checks, &status.health);
                (status.state == TaskState::Running && !status.is_provisional && task.kill.is_none())
                    && (health.checks.len() == checks.health.len() && health.verdict() == Verdict::Healthy)
                    && (checks.readiness.is_none()
                        || health.readiness.as_ref().is_some_and(|it| it.verdict == Verdict::Healthy))
            };
            Some(AssignedInstance {
                task: id.clone(),
                app: task.spec.instance_of()?.clone(),
                serving: task.status.as_ref().filter(serves).map(|status| status.seq),
                resources: task.spec.resources.clone(),
                limits: task.spec.options.limits,
                ports: task.ports.clone(),
                address: task.spec.cluster_address(),
            })
        };
        self.tasks.iter().filter(|(_, task)| task.is_assigned && !task.is_step()).filter_map(describe).collect_vec()
    }

    /// Applies a record. Never fails: a record of an unknown task has no effect.
    pub fn apply(&mut self, record: &Record) {
        match record {
            Record::Opened { agent, .. } => self.agent = Some(agent.clone()),
            Record::Assigned { generation, full, tasks, removed, volumes } => {
                if let Some(volumes) = volumes {
                    self.set_volumes(*generation, volumes);
                }
                self.assign(*generation, *full, tasks, removed);
            }
            Record::Starting { task, manager_run } => {
                self.set_phase(task, Phase::Starting { manager_run: manager_run.clone() })
            }
            Record::Started { task, manager_run, invocation } => {
                self.set_phase(task, Phase::Started { manager_run: manager_run.clone(), invocation: invocation.clone() });
            }
            Record::Status(status) => self.record_status(status),
            Record::Acknowledged { task, seq } => {
                if let Some(task) = self.tasks.get_mut(task) {
                    task.acknowledged_seq = task.acknowledged_seq.max(*seq);
                    task.earlier.retain(|status| status.seq > *seq);
                }
            }
            Record::TaskRemoved { task, at } => {
                let Some(removed) = self.tasks.remove(task) else { return };
                if (removed.phase != Phase::NotStarted || !removed.spec.options.downloads.is_empty())
                    && removed.spec.runs_in().is_none()
                {
                    self.kept_directories.insert(task.clone(), *at);
                }
                self.kept_directories.extend(removed.spec.scratch_holder(task).map(|holder| (holder, *at)));
                for (step, _) in removed.spec.steps(task) {
                    self.tasks.entry(step).and_modify(|step| step.is_assigned = false);
                }
            }
            Record::Uncollected { tasks } => self.kept_directories.clone_from(tasks),
            Record::GarbageCollected { tasks, volumes } => {
                self.kept_directories.retain(|task, _| !tasks.contains(task));
                self.destroyed_volumes.retain(|volume| !volumes.contains(volume));
            }
            Record::Task { id, task } => {
                self.tasks.insert(id.clone(), (**task).clone());
            }
        }
    }

    /// The oldest format that its file may have. 0.2.0 only reads format 1, and would run tasks without their `egress`.
    pub fn format(&self) -> u32 {
        let is_limited = |task: &LedgerTask| task.spec.options.egress.is_some();
        if self.tasks.values().any(is_limited) { FORMAT } else { 1 }
    }

    /// Returns the shortest list of records with the same result.
    pub fn compacted(&self) -> Vec<Record> {
        let opened = self.agent.iter().map(|agent| Record::Opened { format: self.format(), agent: agent.clone() });
        // Assignments without tasks set the generation and the volumes. They precede the tasks and therefore remove none. The
        // first one has the destroyed volumes, and the second one has not.
        let assigned = |volumes| Record::Assigned {
            generation: self.generation,
            full: false,
            tasks: Vec::new(),
            removed: Vec::new(),
            volumes,
        };
        let volumes = [self.volumes.union(&self.destroyed_volumes).cloned().collect::<BTreeSet<_>>(), self.volumes.clone()];
        let needed = &volumes[usize::from(self.destroyed_volumes.is_empty())..];
        let has_volumes = |volumes: &BTreeSet<VolumeKey>| !volumes.is_empty() || !self.destroyed_volumes.is_empty();
        let assigned = needed.iter().map(|volumes| assigned(has_volumes(volumes).then(|| volumes.clone())));
        let tasks = self.tasks.iter().map(|(id, task)| Record::Task { id: id.clone(), task: Box::new(task.clone()) });
        let kept = (!self.kept_directories.is_empty()).then(|| Record::Uncollected { tasks: self.kept_directories.clone() });
        opened.chain(assigned).chain(kept).chain(tasks).collect_vec()
    }

    /// Must be called before the generation is set.
    fn set_volumes(&mut self, generation: u64, volumes: &BTreeSet<VolumeKey>) {
        // Masters that were recovered from a backup do not know the volumes that were created after it, and a removed agent has
        // an empty assignment. In both cases the directories stay, for the node's operator.
        if generation.saturating_sub(self.generation) < GENERATIONS_LOST / 2 {
            self.destroyed_volumes.extend(self.volumes.difference(volumes).cloned());
        }
        // A backup may contain volumes that were destroyed after it.
        self.destroyed_volumes.retain(|volume| !volumes.contains(volume));
        self.volumes.clone_from(volumes);
    }

    fn assign(&mut self, generation: u64, full: bool, tasks: &[TaskAssignment], removed: &[TaskId]) {
        self.generation = generation;
        if full {
            self.tasks.values_mut().filter(|task| !task.is_step()).for_each(|task| task.is_assigned = false);
        }
        for assigned in tasks {
            let new = |spec, acknowledged_seq| LedgerTask {
                spec,
                kill: None,
                is_assigned: true,
                phase: Phase::NotStarted,
                status: None,
                acknowledged_seq,
                assigned_generation: generation,
                ports: assigned.ports.clone(),
                earlier: Vec::new(),
                update_ids: Vec::new(),
                backoff: None,
                is_resized: false,
            };
            if !self.tasks.contains_key(&assigned.id) {
                for (id, spec) in assigned.spec.steps(&assigned.id) {
                    self.tasks.entry(id).or_insert_with(|| new(Arc::new(spec), 0)).is_assigned = true;
                }
            }
            let task =
                self.tasks.entry(assigned.id.clone()).or_insert_with(|| new(assigned.spec.clone(), assigned.committed_seq));
            task.is_assigned = true;
            task.backoff = assigned.backoff;
            if task.is_resized_by(assigned) {
                (task.spec, task.is_resized) = (Arc::clone(&assigned.spec), true);
            }
            // A kill is never revoked.
            if task.kill.is_none() {
                task.kill.clone_from(&assigned.kill);
            }
        }
        for id in removed {
            if let Some(task) = self.tasks.get_mut(id) {
                task.is_assigned = false;
            }
        }
    }

    fn set_phase(&mut self, id: &TaskId, phase: Phase) {
        if let Some(task) = self.tasks.get_mut(id).filter(|task| !task.is_terminal()) {
            task.phase = phase;
        }
    }

    fn record_status(&mut self, status: &TaskStatus) {
        let Some(task) = self.tasks.get_mut(&status.task).filter(|task| !task.is_terminal()) else { return };
        if status.state.is_terminal() {
            task.phase = Phase::Terminated { invocation: task.phase.invocation().map(str::to_owned) };
        }
        if task.is_step() {
            task.acknowledged_seq = status.seq;
        }
        if let Some(update) = &status.update {
            task.update_ids.push(update.id.clone());
            task.update_ids.drain(..task.update_ids.len().saturating_sub(UPDATE_IDS_MAX));
        }
        let before = task.status.replace(status.clone()).filter(|before| before.seq > task.acknowledged_seq);
        if task.spec.runs_in().is_some() && task.earlier.len() + 1 < UNACKNOWLEDGED_MAX {
            task.earlier.extend(before);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_destroyed_volumes_are_deleted() {
        let volume = |id: &str| VolumeKey { reservation: 1, id: id.to_owned(), created_at: Timestamp(1) };
        let assign = |ledger: &mut Ledger, generation, ids: &[&str]| {
            let volumes = Some(ids.iter().map(|id| volume(id)).collect());
            ledger.apply(&Record::Assigned { generation, full: true, tasks: vec![], removed: vec![], volumes });
            let mut compacted = Ledger::default();
            ledger.compacted().iter().for_each(|record| compacted.apply(record));
            assert_eq!(compacted, *ledger);
            ledger.destroyed_volumes.iter().map(|volume| volume.id.clone()).collect::<Vec<_>>().concat()
        };
        let mut ledger = Ledger::default();
        assert_eq!(assign(&mut ledger, 7, &["a", "b", "c"]), "");
        assert_eq!(assign(&mut ledger, 8, &["b", "c"]), "a");
        ledger.apply(&Record::GarbageCollected { tasks: vec![], volumes: vec![volume("a")] });
        assert_eq!(assign(&mut ledger, 9, &["c"]), "b");
        assert_eq!(assign(&mut ledger, 3 + GENERATIONS_LOST, &[]), "b", "the masters have lost the others");
        assert_eq!(assign(&mut ledger, 4 + GENERATIONS_LOST, &["d"]), "b");
        assert_eq!(assign(&mut ledger, u64::MAX / 2, &["b", "d"]), "", "it exists again");
        assert_eq!(assign(&mut ledger, u64::MAX, &[]), "", "the agent was removed");
    }

    #[test]
    fn unknown_records_of_a_newer_format_are_not_corrupt() {
        let opened = Record::Opened { format: FORMAT + 1, agent: AgentId::new("a1") };
        let known = Record::Acknowledged { task: TaskId::new("t1"), seq: 1 };
        let text = [ledger_text(&[opened]), b"{\"record\":\"unknown\"}\n".to_vec(), ledger_text(&[known])].concat();
        assert_eq!(read_ledger(&text).expect("it is newer, not corrupt").format, FORMAT + 1);
    }
}
