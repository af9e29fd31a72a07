//! Simulates whole drover clusters in one process under virtual time. The replicated state and the decision logic of leader,
//! sessions and agents are drover's own, and consensus is openraft; network, disks, clocks and systemd are models with injected faults.
//! Invariants are checked after every event. After the last fault, the cluster must recover within a fixed time.
//!
//! ```text
//!  seed ─▶ Plan (requests, faults) ─▶ World (event queue) ─▶ masters: openraft ─▶ ClusterState, Session, Scheduler (drover)
//!                                       │    ▲               agents:  AgentState, MasterDetector (drover) ─▶ systemd (model)
//!                                       ▼    │
//!                                     Reference: all commits, starts and stops; checks the invariants
//! ```
//!
//! The same seed gives the same run. [`shrink`] reduces the plan of a failing run by removing requests, faults and actions
//! of frameworks.

mod agent;
mod client;
mod framework;
mod keys;
mod master;
mod mutated_apply;
mod plan;
mod raft;
mod reference;
mod rng;
mod run;
mod shrink;
mod systemd;
mod world;

pub use plan::{
    BackupAction, Crash, Fault, FrameworkAction, FrameworkBehaviour, GroupAction, Mount, Ms, Place, Plan, Program, Release,
    Request, RolloutAction, Step, VolumeAction,
};
pub use run::run;
pub use shrink::shrink;
pub use world::EPOCH;

use drover_core::leader::LaunchQueue;
use drover_core::model::event::Event;
use drover_core::model::ids::TaskId;
use drover_core::state::ClusterState;
use std::collections::BTreeMap;

/// An error built into the simulation on purpose, to test that the invariants detect it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutant {
    /// An agent executes effects before their ledger records are on disk.
    ActsFirst,
    /// An agent never syncs its ledger.
    NeverSyncs,
    /// An agent accepts assignments of any generation.
    TakesOldAssignments,
    /// A leader acknowledges statuses before they are applied.
    AcknowledgesEarly,
    /// A former leader keeps its sessions with agents.
    ClingsToSessions,
    /// A master votes and replies before its log is on disk.
    VotesUnsynced,
    /// A master writes entries at the newest version that it supports, whatever the cluster version is.
    WritesNewest,
    /// A leader raises the cluster version without waiting for the replies of the other masters.
    RaisesUnasked,
    /// systemd treats a unit as inactive when its main process has exited, even if other processes still run.
    CountsMainOnly,
    /// An agent ignores the leases of runs.
    IgnoresLeases,
    /// A leader promotes a standby when the term of a write lease is over, without waiting for the stop of its task.
    FailsOverEarly,
    /// A leader acknowledges status updates for the frameworks.
    AcknowledgesUnread,
    /// A leader acknowledges notices that their receiver has not got.
    AcknowledgesUnsent,
    /// A leader does not notice that the stream of a framework has ended.
    KeepsSubscriptions,
    /// Leaders and agents treat every path as one that may be shared.
    SharesPaths,
    /// `apply` deletes the volumes of an app with the app.
    DeletesOrphans,
    /// `apply` never records that a volume has been used, so an agent may make it again.
    RemakesVolumes,
    /// `apply` records each task as one that only reads its volumes.
    SharesVolumes,
    /// `apply` frees the address of a task when it is expunged.
    FreesLostAddresses,
    /// `apply` makes the backlog of a job an hour longer.
    ExtendsBacklogs,
    /// `apply` lets a rollout continue as soon as its canaries are up.
    SkipsPromotion,
    /// `apply` lets a rollout continue as soon as its `beforeDeploy` is launched.
    SkipsBeforeDeploy,
    /// A leader stops the tasks of a restore before its backup has been read.
    SwitchesUnread,
    /// `apply` keeps no copy of what a restore replaces.
    DropsReplaced,
    /// `apply` drops the backups of a former recovery key from the list.
    ForgetsFormerBackups,
}

impl Mutant {
    /// All mutants with their names on the command line.
    pub const ALL: [(&'static str, Mutant); 25] = [
        ("acts-first", Mutant::ActsFirst),
        ("never-syncs", Mutant::NeverSyncs),
        ("takes-old-assignments", Mutant::TakesOldAssignments),
        ("acknowledges-early", Mutant::AcknowledgesEarly),
        ("clings-to-sessions", Mutant::ClingsToSessions),
        ("votes-unsynced", Mutant::VotesUnsynced),
        ("writes-newest", Mutant::WritesNewest),
        ("raises-unasked", Mutant::RaisesUnasked),
        ("counts-main-only", Mutant::CountsMainOnly),
        ("ignores-leases", Mutant::IgnoresLeases),
        ("fails-over-early", Mutant::FailsOverEarly),
        ("acknowledges-unread", Mutant::AcknowledgesUnread),
        ("acknowledges-unsent", Mutant::AcknowledgesUnsent),
        ("keeps-subscriptions", Mutant::KeepsSubscriptions),
        ("shares-paths", Mutant::SharesPaths),
        ("deletes-orphans", Mutant::DeletesOrphans),
        ("remakes-volumes", Mutant::RemakesVolumes),
        ("shares-volumes", Mutant::SharesVolumes),
        ("frees-lost-addresses", Mutant::FreesLostAddresses),
        ("extends-backlogs", Mutant::ExtendsBacklogs),
        ("skips-promotion", Mutant::SkipsPromotion),
        ("skips-before-deploy", Mutant::SkipsBeforeDeploy),
        ("switches-unread", Mutant::SwitchesUnread),
        ("drops-replaced", Mutant::DropsReplaced),
        ("forgets-former-backups", Mutant::ForgetsFormerBackups),
    ];
}

/// Options of a run.
#[derive(Debug, Clone, Copy, Default)]
pub struct Options {
    /// Record a trace: one line for each notable event.
    pub trace: bool,
    /// Error to build in.
    pub mutant: Option<Mutant>,
    /// The leader loses the wake-ups of every third decision, at random.
    pub drops_wakeups: bool,
    /// End the run with its faults, and report its events, so that a test can compare them with what it expects.
    pub is_scripted: bool,
    /// The leader's `spread_after`. It ends with the faults, so that the cluster becomes idle.
    pub spread_after: Option<Ms>,
}

/// An invariant that did not hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// Name of the invariant.
    pub invariant: &'static str,
    /// How it was violated.
    pub details: String,
    /// Virtual time of the violation.
    pub at: Ms,
}

/// Counts what happened during a run. Tests use it to make sure that every kind of event occurs.
#[derive(Debug, Clone, Default)]
#[allow(missing_docs, reason = "the names are sufficient")]
pub struct Coverage {
    pub events: u64,
    pub virtual_ms: u64,
    pub entries: u64,
    pub leaders: u64,
    pub decisions: u64,
    /// Apps and jobs for which only the sweep has found work.
    pub missed_wakeups: u64,
    pub sessions: u64,
    pub snapshots: u64,
    pub snapshots_installed: u64,
    pub unsupported_versions: u64,
    pub version_raises: u64,
    pub rejected_raises: u64,
    pub acknowledged: u64,
    pub reads: u64,
    pub fired_slots: u64,
    pub skipped_slots: u64,
    pub stopped_runs: u64,
    pub repaired_runs: u64,
    pub agent_starts: u64,
    pub goodbyes: u64,
    pub crashes_during_writes: u64,
    pub disk_failures: u64,
    pub stale_assignments: u64,
    pub starts: u64,
    pub executed: u64,
    pub left_processes: u64,
    pub stops: u64,
    pub journal_queries: u64,
    pub fetches: u64,
    pub lost_messages: u64,
    pub recovered_node_losses: u64,
    pub kept_instances: u64,
    pub launches_on_every_node: u64,
    pub moved_instances: u64,
    pub resizes: u64,
    pub canaries: u64,
    pub promotions: u64,
    pub paused_rollouts: u64,
    pub failed_rollouts: u64,
    pub rollbacks: u64,
    pub before_deploys: u64,
    pub successful_before_deploys: u64,
    /// Programs that started after their `init` and `sidecars`.
    pub starts_after_steps: u64,
    /// Programs that were stopped because a sidecar had exited.
    pub stops_for_sidecars: u64,
    /// Entries after which the leader was killed.
    pub fatal_entries: u64,
    /// Instances that their node has started again.
    pub restarts: u64,
    /// Tasks with an address of the cluster network.
    pub addresses: u64,
    pub returns_to_volumes: u64,
    pub moved_volumes: u64,
    pub deleted_volumes: u64,
    pub backups: u64,
    pub restores: u64,
    /// Restores that another leader has finished.
    pub continued_restores: u64,
    pub rotations: u64,
    pub probes: u64,
    pub notices: u64,
    pub unhealthy: u64,
    pub drained_tasks: u64,
    pub offers: u64,
    pub rescinds: u64,
    pub framework_tasks: u64,
    pub not_launched: u64,
    pub group_kills: u64,
    pub updates: u64,
    pub removed_frameworks: u64,
    pub longest_recovery_ms: Ms,
    pub faults: BTreeMap<&'static str, u64>,
}

impl Coverage {
    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Coverage) {
        macro_rules! sum {
            ($($field:ident)*) => { $(self.$field += other.$field;)* };
        }
        sum!(events virtual_ms entries leaders decisions sessions snapshots snapshots_installed acknowledged reads);
        sum!(unsupported_versions version_raises rejected_raises fired_slots agent_starts goodbyes crashes_during_writes);
        sum!(disk_failures stale_assignments starts executed left_processes stops journal_queries fetches lost_messages);
        sum!(recovered_node_losses kept_instances addresses probes notices unhealthy drained_tasks);
        sum!(resizes restarts canaries promotions paused_rollouts failed_rollouts rollbacks fatal_entries);
        sum!(starts_after_steps stops_for_sidecars missed_wakeups);
        sum!(before_deploys successful_before_deploys);
        sum!(launches_on_every_node moved_instances backups restores continued_restores rotations);
        sum!(returns_to_volumes moved_volumes deleted_volumes skipped_slots stopped_runs repaired_runs);
        sum!(offers rescinds framework_tasks not_launched group_kills updates removed_frameworks);
        self.longest_recovery_ms = self.longest_recovery_ms.max(other.longest_recovery_ms);
        for (name, count) in &other.faults {
            *self.faults.entry(name).or_default() += count;
        }
    }
}

/// Result of a run.
#[derive(Debug, Clone)]
pub struct Report {
    /// The first violated invariant.
    pub failure: Option<Failure>,
    /// What happened during the run.
    pub coverage: Coverage,
    /// Hash of all events and of the final state: equal for equal plans.
    pub hash: u64,
    /// The trace, if [`Options::trace`] is set.
    pub trace: Vec<String>,
    /// The events of all committed commands, if [`Options::is_scripted`] is set.
    pub events: Vec<Event>,
    /// The tasks whose units were started, in this order, if [`Options::is_scripted`] is set.
    pub starts: Vec<TaskId>,
    /// The tasks whose units run at the end.
    pub running: Vec<TaskId>,
    /// The committed state at the end.
    pub state: ClusterState,
    /// The leader's queue at the end.
    pub queue: LaunchQueue,
}
