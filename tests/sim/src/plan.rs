//! The plan of a run: size of the cluster, client requests and faults, with their times. It is generated from a seed before the
//! run starts, so that a failing run can be shrunk by removing parts of its plan.

mod frameworks;
mod operators;
mod policies;
mod random;
mod rollouts;
mod spread;
mod steps;
mod volumes;

pub(crate) use operators::QUOTA_ROLES;

use crate::rng::Rng;
use drover_core::model::apps::rollout::RolloutPolicy;
use drover_core::model::ids::JobName;
use drover_core::model::jobs::job::Job;
use drover_core::model::jobs::job_policies::Policies;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Milliseconds of virtual time.
pub type Ms = u64;

/// Converts to milliseconds, rounded up.
pub(crate) fn millis(span: Duration) -> Ms {
    u64::try_from(span.as_nanos().div_ceil(1_000_000)).expect("runs are short")
}

/// Everything that determines a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// Seed for the random choices during the run, such as delays and timeouts.
    pub seed: u64,
    /// Number of masters: 1, 3 or 5.
    pub masters: usize,
    /// Number of agents.
    pub agents: usize,
    /// When the last fault is over and the cluster must start to recover.
    #[serde(rename = "calm_at")]
    pub faults_end_at: Ms,
    /// Client requests, in order of time.
    #[serde(rename = "wishes")]
    pub requests: Vec<(Ms, Request)>,
    /// Injected faults, in order of time.
    pub faults: Vec<(Ms, Fault)>,
    /// Actions of registered frameworks, in order of time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub frameworks: Vec<(Ms, FrameworkAction)>,
}

/// Behaviour of a task's program.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Program {
    /// Runs until it receives SIGTERM.
    Forever,
    /// Runs until it receives SIGKILL; ignores SIGTERM.
    Stubborn,
    /// Exits by itself.
    #[serde(rename = "Ends")]
    Exits {
        /// After so long.
        after: Ms,
        /// With this status.
        status: i32,
    },
    /// Exits by itself, and leaves another process running.
    #[serde(rename = "Leaves")]
    LeavesProcess {
        /// After so long.
        after: Ms,
        /// With this status.
        status: i32,
        /// Whether the other process ignores SIGTERM.
        stubborn: bool,
    },
    /// Cannot be executed.
    Missing,
    /// systemd rejects the unit.
    #[serde(rename = "Refused")]
    Rejected,
}

impl Program {
    /// The command line, which the simulated systemd parses.
    pub(crate) fn command_line(self) -> String {
        match self {
            Program::Forever => "forever".into(),
            Program::Stubborn => "stubborn".into(),
            Program::Exits { after, status } => format!("exit {status} after {after}"),
            Program::LeavesProcess { after, status, stubborn } => {
                format!("exit {status} after {after} leaving{}", if stubborn { " stubborn" } else { "" })
            }
            Program::Missing => "missing".into(),
            Program::Rejected => "refused".into(),
        }
    }

    fn random(rng: &mut Rng) -> Self {
        match rng.range(0, 9) {
            0..=4 => Program::Forever,
            5 => Program::Stubborn,
            6 => Program::Exits { after: rng.range(10, 20_000), status: 0 },
            7 | 8 => Program::Exits { after: rng.range(10, 20_000), status: rng.range(1, 3) as i32 },
            _ => rng.pick(&[Program::Missing, Program::Rejected]),
        }
    }
}

/// Result of an app's health check, the same for all instances. After the last fault, every check passes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Checker {
    /// Passes for each running instance.
    #[serde(rename = "Right")]
    Passes,
    /// Fails from this time on, even for healthy instances.
    #[serde(rename = "Broken")]
    FailsFrom(Ms),
    /// Passes or fails at random.
    Flapping,
}

impl Checker {
    /// The command line, which the simulated agent parses.
    pub(crate) fn command_line(self) -> String {
        match self {
            Checker::Passes => "right".into(),
            Checker::FailsFrom(at) => format!("broken {at}"),
            Checker::Flapping => "flapping".into(),
        }
    }
}

/// A client's request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the fields say themselves what they are; each variant is documented")]
pub enum Request {
    /// Defines or redefines an app.
    PutApp {
        app: u8,
        instances: u32,
        program: Program,
        cpus_milli: u64,
        min_health: u32,
        #[serde(rename = "over")]
        max_over: u32,
        /// Inactive and expunge times of the unreachable strategy.
        #[serde(rename = "patience")]
        unreachable: Option<(Ms, Ms)>,
        unique: bool,
        force: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        checker: Option<Checker>,
        /// Whether its instances write a directory of their node.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        writes: bool,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        mounts: Vec<Mount>,
        /// Whether its tasks are on the cluster network.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        on_network: bool,
        /// Whether it has one instance on each node.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        every_node: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        release: Option<Box<Release>>,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        steps: Vec<Step>,
    },
    /// Does something with the rollout of an app.
    Rollout { app: u8, action: RolloutAction },
    /// Changes the number of instances.
    Scale { app: u8, instances: u32 },
    /// Replaces the instances of an app.
    Restart { app: u8 },
    /// Rolls back the deployment of an app.
    Rollback { app: u8 },
    /// Does something with the group of the simulation.
    Group(GroupAction),
    /// Moves instances so that all apps are spread better.
    Rebalance,
    /// Deletes an app.
    DeleteApp { app: u8 },
    /// Kills a task of an app.
    KillTask { app: u8, nth: usize },
    /// Defines or redefines a job, with a schedule or with parents.
    PutJob {
        job: u8,
        times: Option<u32>,
        every_s: u64,
        parents: Vec<u8>,
        program: Program,
        retries: u32,
        epsilon_s: u64,
        concurrent: bool,
        disabled: bool,
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        mounts: Vec<Mount>,
        /// Whether its tasks are on the cluster network.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        on_network: bool,
        #[serde(default)]
        policies: Box<Policies>,
    },
    /// Defines or redefines these jobs together. Only for [scripted](crate::Options::is_scripted) runs: nothing deletes them.
    PutJobs(Vec<Job>),
    /// Continues the chain of a job from what has failed.
    Rerun { job: JobName },
    /// Runs the slots of a job in the last `span` milliseconds again, with its chain.
    Backfill { job: JobName, span: Ms },
    /// Skips the next slot of a job.
    SkipSlot { job: JobName },
    /// Starts a run of a job.
    Trigger { job: u8 },
    /// Deletes a job.
    DeleteJob { job: u8 },
    /// A linearizable read.
    Read,
    /// Raises the cluster version to the newest that the leader supports.
    #[serde(rename = "Raise")]
    RaiseVersion,
    /// Defines a notifier. The apps and jobs that are defined afterwards name it.
    PutNotifier,
    /// Sets the quota of a role. `role`: an index of `QUOTA_ROLES`.
    SetQuota { role: usize, guarantee_milli: u64, limit_milli: Option<u64> },
    /// Nothing is launched on an agent any more. `drain_within`: its tasks are moved to other agents, or killed after this
    /// time.
    Cordon { agent: usize, drain_within: Option<Ms> },
    /// Tasks can be launched on an agent again.
    Resume { agent: usize },
    /// Does something with one of the volumes.
    Volume { nth: usize, action: VolumeAction },
    /// Gives an app a standby with this `failover`. Only for [scripted](crate::Options::is_scripted) runs: nothing renews it.
    SetFailover { app: u8, failover: Ms },
    /// Records a whole round of the standby of an app's first instance, on another agent.
    RenewStandby { app: u8 },
    /// A request about backups or keys.
    Backups(BackupAction),
}

/// A further program of each instance of an app.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// An entry of `init`. It must exit, because the model of systemd has no timeouts.
    Init(Program),
    /// An entry of `sidecars`.
    Sidecar(Program),
}

/// A version of an app, and how it is rolled out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release {
    /// Its tasks have this in the variable `RELEASE`, so another number is another program.
    pub number: u8,
    /// Its `rollout`.
    pub rollout: RolloutPolicy,
    /// The program of its `beforeDeploy`. It must exit, because the model of systemd has no timeouts.
    pub before_deploy: Option<Program>,
}

/// What a client does with the group `/shop`. Its subgroup `front` depends on its subgroup `data`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the fields say themselves what they are; each variant is documented")]
pub enum GroupAction {
    /// Defines it, with these numbers of apps in its subgroups. Another `release` is another program, and 2 adds the group `side`.
    Define { data: u8, front: u8, instances: u32, release: u8 },
    /// Restores one of its versions.
    Restore { nth: usize },
    /// Reverts a deployment.
    Revert,
    /// Deletes it.
    Remove,
}

/// What a client does with a rollout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum RolloutAction {
    /// Promotes its canaries.
    Promote,
    /// Pauses it.
    Pause,
    /// Ends its pause.
    Resume,
    /// Applies the definition again, without what can hold or fail a rollout.
    Insist,
}

/// A volume in the definition of an app or a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    /// Its name, which is also its path.
    pub name: String,
    /// Its owner, if that is another app or job.
    pub of: Option<String>,
    /// Whether the tasks only read it.
    pub is_read_only: bool,
}

/// What is done with backups and keys. `nth` selects one of the subjects that exist then.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the fields say themselves what they are; each variant is documented")]
pub enum BackupAction {
    /// Backups get a destination, and the cluster a secret. From then on the leader does its long work.
    Init,
    /// A backup is requested.
    Create { nth: usize },
    /// The newest backup of an instance is restored: on this agent, or else on its own.
    Restore { nth: usize, agent: Option<usize> },
    /// The keys are replaced.
    Rotate { with_recovery_key: bool },
    /// A machine is removed as compromised, so that the leader replaces the keys.
    Expose,
}

/// What is done with a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the fields say themselves what they are; each variant is documented")]
pub enum VolumeAction {
    /// It is deleted, unless a task uses it.
    Delete { is_forced: bool },
    /// It is deleted, and its tasks are killed.
    Wipe,
    /// The move of its instance starts.
    Move { agent: usize },
    /// The tasks of a move are stopped.
    Stop,
    /// A move is completed.
    Switch,
    /// A move is aborted.
    Abort,
}

/// A machine, named by the process that it runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Place {
    /// The machine of a master.
    Master(usize),
    /// The machine of an agent.
    Agent(usize),
}

/// When a process crashes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Crash {
    /// Immediately.
    Now,
    /// At the agent's next write to its ledger, before it writes anything.
    BeforeWrite,
    /// During that write, when this many thousandths of it are on disk.
    TornWrite(u64),
    /// After that write, when the agent has started this many of the effects.
    AfterWrite(usize),
}

/// An injected fault. `span` and `down` are its duration in milliseconds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the fields say themselves what they are; each variant is documented")]
pub enum Fault {
    /// The network loses and duplicates messages, each with a probability in thousandths, and delays them by up to `delay`.
    #[serde(rename = "Weather")]
    BadNetwork {
        loss: u64,
        #[serde(rename = "double")]
        duplication: u64,
        delay: Ms,
        span: Ms,
    },
    /// No message gets from one machine to another. The other direction still works.
    Cut { from: Place, to: Place, span: Ms },
    /// A machine is disconnected from all others.
    Isolate { place: Place, span: Ms },
    /// A network partition: the first `masters` masters and the first `agents` agents are on one side, all others on the other.
    #[serde(rename = "Split")]
    Partition { masters: usize, agents: usize, span: Ms },
    /// An agent's connection to its master breaks.
    #[serde(rename = "Break")]
    Disconnect { agent: usize },
    /// A process is killed, and started again after `down`.
    Kill { place: Place, crash: Crash, down: Ms },
    /// The master that leads is killed, and started again after `down`.
    KillLeader { down: Ms },
    /// The same, `delay` after this many further entries are committed. Without a delay, nobody learns of the last one from it.
    KillLeaderAfter { entries: u64, delay: Ms, down: Ms },
    /// An agent is stopped, alone or with its machine. It reports that to the leader before it exits.
    StopAgent { agent: usize, is_shutdown: bool, down: Ms },
    /// A machine loses power, and with it all unsynced data.
    PowerCut { place: Place, crash: Crash, down: Ms },
    /// All machines lose power at the same time.
    Blackout { down: Ms },
    /// A process is paused.
    Pause { place: Place, span: Ms },
    /// The leader is paused until another master leads. When it continues, it has not noticed that yet, and all agents
    /// reconnect.
    Deposed { span: Ms },
    /// Writes to disk fail.
    DiskFails { place: Place, span: Ms },
    /// Each sync of a master's disk takes `sync` milliseconds.
    DiskSlow { master: usize, sync: Ms, span: Ms },
    /// A machine's wall clock is changed by this many milliseconds.
    ClockStep { place: Place, by: i64 },
    /// An agent's machine stands still, with its monotonic clock, for `lost` milliseconds of each second. With 1000 it is a paused virtual
    /// machine.
    SlowClock { agent: usize, lost: Ms, span: Ms },
    /// `systemctl daemon-reload`, during which systemd does not respond.
    Reload { agent: usize, span: Ms },
    /// The agent has no connection to D-Bus.
    #[serde(rename = "BusAway")]
    BusLost { agent: usize, span: Ms },
    /// Signals from systemd are lost.
    SignalsLost { agent: usize, span: Ms },
    /// The journal cannot be read.
    #[serde(rename = "JournalAway")]
    JournalUnavailable { agent: usize, span: Ms },
    /// An operator stops a unit.
    #[serde(rename = "StopByHand")]
    StopUnit { agent: usize, nth: usize },
    /// An operator kills a unit's processes.
    #[serde(rename = "KillByHand")]
    KillUnit { agent: usize, nth: usize },
    /// An operator restarts a unit.
    #[serde(rename = "RestartByHand")]
    RestartUnit { agent: usize, nth: usize },
    /// An operator freezes a unit.
    #[serde(rename = "FreezeByHand")]
    FreezeUnit { agent: usize, nth: usize, span: Ms },
    /// A master is replaced by one of the next version.
    Upgrade { master: usize },
    /// A master is replaced by one of the first version, though the cluster's may be raised: then it cannot go on.
    Downgrade { master: usize },
}

/// How a framework uses its offers, and how fast it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct FrameworkBehaviour {
    /// Its role, as an index of `ROLES`.
    pub role: usize,
    /// Number of tasks that it launches.
    pub tasks: u32,
    /// Program of its tasks.
    pub program: Program,
    /// CPUs of each task, in thousandths.
    pub cpus_milli: u64,
    /// How long it refuses offers that it does not need; 0: without a filter. `None`: it does not respond to them.
    pub refuse: Option<Ms>,
    /// Time until it acknowledges a status update. `None`: it acknowledges nothing.
    pub acknowledge_after: Option<Ms>,
    /// How long it may be disconnected before it is removed.
    pub failover_timeout: Ms,
}

/// The roles of frameworks.
pub(crate) const ROLES: [&str; 4] = ["*", "eng", "eng/web", "ops"];

/// An action of a framework.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the fields say themselves what they are; each variant is documented")]
pub enum FrameworkAction {
    /// Its scheduler starts and subscribes.
    Start { framework: u8, behaviour: FrameworkBehaviour },
    /// Another scheduler of the framework takes over.
    FailOver { framework: u8 },
    /// Its scheduler is killed.
    Stop { framework: u8 },
    /// It loses its stream, and subscribes again.
    LoseStream { framework: u8 },
    /// It wants no more offers.
    Suppress { framework: u8 },
    /// It wants offers again.
    Revive { framework: u8 },
    /// It kills one of its tasks.
    Kill { framework: u8, nth: usize },
    /// It removes itself from the cluster.
    TearDown { framework: u8 },
}

impl FrameworkAction {
    /// The framework that acts.
    pub(crate) fn framework(&self) -> u8 {
        match self {
            Self::Start { framework, .. }
            | Self::FailOver { framework }
            | Self::Stop { framework }
            | Self::LoseStream { framework }
            | Self::Suppress { framework }
            | Self::Revive { framework }
            | Self::Kill { framework, .. }
            | Self::TearDown { framework } => *framework,
        }
    }
}
