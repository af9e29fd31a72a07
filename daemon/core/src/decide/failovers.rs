//! When the leader promotes a [standby](crate::model::volumes::standby) without a command, and who holds a
//! [write lease](crate::model::volumes::write_lease) for that.
//!
//! ```text
//! the last request   the node is   this leader                                           the promotion
//! that is granted    recorded as   sees that
//!       │            not up          ├────── term ──────┼── grace ──┼── drift, slack ──┤
//!       ├─────────── term ──────────┼── grace ──┤ no process is left
//! ```
//! A leader only renews leases of an agent that is up, in a state that a majority has confirmed after the request. So each granted request
//! is older than the log entry that has recorded the loss of the agent, whichever leader has granted it. A leader that sees this entry
//! counts from then, by its own monotonic clock, and `apply` rejects its promotion if the agent has been up since. No time of day and no
//! memory of another leader is involved.

use crate::model::cluster::ability::Ability;
use crate::model::cluster::agent::{Agent, AgentInfo};
use crate::model::cluster::feature::Feature;
use crate::model::ids::{AgentId, TaskId};
use crate::model::tasks::task::TaskSpec;
use crate::model::time::{Millis, Timestamp};
use crate::model::volumes::standby::{Fence, MISSED_ROUNDS_MAX, Promotion, Round, StandbyId, StandbyPolicy};
use crate::model::volumes::volume::{VolumeOwner, VolumeRequest};
use crate::model::volumes::volume_change::{VolumeChange, VolumeConflict};
use crate::model::volumes::write_lease::WriteLease;
use crate::state::{ClusterState, Command};

/// The wait is longer by one part in so many, for clocks with different speeds. chrony slews a clock by up to a twelfth.
const DRIFT_PARTS: u64 = 10;

/// Reserve for a slow systemd, and for the kernel to remove killed processes.
const SLACK: Millis = Millis::from_secs(5);

/// An instance with `failover` whose node is not up.
#[derive(Debug, Clone)]
pub struct Failover<'a> {
    /// The instance.
    pub of: StandbyId,
    /// The agent with its volumes.
    pub agent: &'a Agent,
    /// When the masters have recorded that the agent is not up.
    pub lost_since: Timestamp,
    /// How long a leader must have known that before it promotes.
    pub wait: Millis,
    /// The promotion, or why only an operator can decide on one.
    pub promotion: Result<Promotion, Obstacle>,
}

/// Why an instance does not fail over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// Its agent does not enforce leases.
    OldAgent,
    /// The node with this name would keep its connections to the old instance, which could then accept writes.
    OldPeer(String),
    /// This task writes its volumes and was launched without a lease.
    NoLease(TaskId),
    /// A drain has stopped it, and has left its volumes on the node. The last round may lack its last writes.
    Drained,
    /// No round has been completed, or restored masters have only found one.
    NoRound,
    /// The last whole round began before a `beforeDeploy` had succeeded.
    Migrated,
    /// The last whole round was older than the [bound](age_max) when the node was lost.
    TooOld {
        /// Its age then.
        age: Millis,
        /// The bound.
        max: Millis,
    },
    /// The instance could not start on the node of the standby. Contains the reason.
    Misfit(String),
    /// `apply` would reject the promotion.
    Conflict(VolumeConflict),
}

/// The lease of a task whose volumes are bound, and that is about to be launched on `agent`. It is the shortest that the owner of a
/// written volume has.
pub fn lease_of(state: &ClusterState, spec: &TaskSpec, agent: &AgentInfo) -> Option<WriteLease> {
    let term_of = |mount: &VolumeRequest| {
        let owner = match state.volumes.get(mount.id()?) {
            Some(volume) => volume.owner.clone(),
            None => mount.created_for(&VolumeOwner::of_task(spec)?, 0)?.0,
        };
        let VolumeOwner::App(app) = owner else { return None };
        state.apps.get(&app)?.app.standby?.failover
    };
    let term = spec.options.volumes.iter().filter(|mount| mount.may_write()).filter_map(term_of).min()?;
    (state.has(Feature::Failovers) && agent.can(Ability::WriteLeases)).then(|| WriteLease::new(term, spec.kill_grace))
}

/// Whether the leader renews the lease of a task for the agent that requests it.
pub fn may_renew(state: &ClusterState, agent: &AgentId, task: &TaskId) -> bool {
    let Some(task) = state.tasks.get(task).filter(|task| task.agent == *agent) else { return false };
    state.agents.get(agent).is_some_and(Agent::is_up) && task.spec.volume_ids().all(|id| state.volumes.contains_key(id))
}

/// How long a leader waits for the end of a lease.
pub fn wait_for(lease: WriteLease) -> Millis {
    let span = lease.term.0.saturating_add(lease.grace.0);
    Millis(span.saturating_add(span / DRIFT_PARTS).saturating_add(SLACK.0))
}

/// The oldest round that is promoted, by its age when the node was lost. `failover` covers the time until the masters notice the loss, and
/// the election of a leader.
pub fn age_max(every: Millis, failover: Millis) -> Millis {
    Millis(every.0 * MISSED_ROUNDS_MAX + failover.0)
}

/// The failover of an instance. `None`: it is not to fail over, or its node is up or was removed.
pub fn plan<'a>(state: &'a ClusterState, of: &StandbyId) -> Option<Failover<'a>> {
    let (agent, StandbyPolicy { every, .. }, failover) = node_of(state, of)?;
    let lost_since = agent.reachability.since()?;
    // Also without a task, the node gets the time that the definition names.
    let leases = state.writers_of(of).filter_map(|task| task.spec.options.write_lease);
    let wait = leases.map(wait_for).fold(failover, Millis::max);
    let promotion = match unleased(state, of, agent) {
        Some(obstacle) => Err(obstacle),
        None if is_stopped_by_drain(state, of, agent) => Err(Obstacle::Drained),
        None => promotion(state, of, lost_since, age_max(every, failover)),
    };
    Some(Failover { of: of.clone(), agent, lost_since, wait, promotion })
}

/// Why an instance whose node is up would not fail over, however new its standby is. Also returns the agent.
pub fn unprepared<'a>(state: &'a ClusterState, of: &StandbyId) -> Option<(&'a Agent, Obstacle)> {
    let (agent, ..) = node_of(state, of).filter(|(agent, ..)| agent.is_up())?;
    Some((agent, unleased(state, of, agent)?))
}

/// Whether an instance would fail over if its node were lost at `now`.
pub fn would_fail_over(state: &ClusterState, of: &StandbyId, now: Timestamp) -> bool {
    node_of(state, of).is_some_and(|(agent, policy, failover)| {
        let lost_since = agent.reachability.since().unwrap_or(now);
        let round = usable_round(state, of, lost_since, age_max(policy.every, failover));
        let is_up = |round: &Round| state.agents.get(&round.agent).is_some_and(Agent::is_up);
        unleased(state, of, agent).is_none() && !is_stopped_by_drain(state, of, agent) && round.is_ok_and(is_up)
    })
}

impl Failover<'_> {
    /// The command to propose after the wait.
    pub fn command(&self, at: Timestamp) -> Option<Command> {
        let end = VolumeChange::EndLeases { of: self.of.clone(), lost_since: self.lost_since };
        let changes = [end, VolumeChange::Promote(self.promotion.clone().ok()?)];
        Some(Command::Atomic(changes.map(|change| Command::ChangeVolumes { change: Box::new(change), at }).into()))
    }
}

/// The agent with the volumes of a wanted instance that has `failover`, with its policy and that time.
fn node_of<'a>(state: &'a ClusterState, of: &StandbyId) -> Option<(&'a Agent, StandbyPolicy, Millis)> {
    let app = &state.apps.get(&of.app).filter(|record| of.instance < record.app.instances)?.app;
    let (policy, failover) = (app.standby?, app.standby?.failover?);
    let volume = state.volumes_with_standby(of).next()?;
    Some((state.agents.get(&volume.agent)?, policy, failover))
}

/// An agent that was downgraded may have started a task without the lease that it was launched with.
fn unleased(state: &ClusterState, of: &StandbyId, agent: &Agent) -> Option<Obstacle> {
    if !agent.info.can(Ability::WriteLeases) {
        return Some(Obstacle::OldAgent);
    }
    let writer = state.writers_of(of).find(|task| task.spec.options.write_lease.is_none());
    writer.map(|task| Obstacle::NoLease(task.id.clone())).or_else(|| old_peer(state, of))
}

/// Nodes of the releases without leases do not close their connections to a lost instance.
fn old_peer(state: &ClusterState, of: &StandbyId) -> Option<Obstacle> {
    let is_on_network = state.apps.get(&of.app)?.app.options.network.is_some();
    let connects = |agent: &&Agent| agent.info.is_edge || (is_on_network && agent.addresses.is_some());
    let old = state.agents.values().filter(connects).find(|agent| agent.is_up() && !agent.info.can(Ability::WriteLeases))?;
    Some(Obstacle::OldPeer(old.info.host.clone()))
}

fn is_stopped_by_drain(state: &ClusterState, of: &StandbyId, agent: &Agent) -> bool {
    agent.drain().is_some() && state.writers_of(of).next().is_none()
}

/// The round to promote if the node of the instance was lost at `lost_since`.
fn usable_round<'a>(
    state: &'a ClusterState,
    of: &StandbyId,
    lost_since: Timestamp,
    max: Millis,
) -> Result<&'a Round, Obstacle> {
    let whole = state.standby(of).and_then(|standby| standby.whole.as_ref());
    let round = whole.filter(|round| !round.is_found).ok_or(Obstacle::NoRound)?;
    let age = lost_since.since(round.at);
    if age > max {
        return Err(Obstacle::TooOld { age, max });
    }
    if round.precedes_migration {
        return Err(Obstacle::Migrated);
    }
    // A promotion gives up the newest data, which is only worth it if the instance starts.
    let is_cordoned = state.agents.get(&round.agent).is_some_and(|agent| agent.cordon.is_some());
    let misfit = round.misfit.clone().or_else(|| is_cordoned.then(|| format!("{} is cordoned", round.host)));
    misfit.map_or(Ok(round), |why| Err(Obstacle::Misfit(why)))
}

fn promotion(state: &ClusterState, of: &StandbyId, lost_since: Timestamp, max: Millis) -> Result<Promotion, Obstacle> {
    let round = usable_round(state, of, lost_since, max)?;
    let promotion = Promotion { of: of.clone(), round: round.id.clone(), fence: Fence::LeaseEnded { lost_since } };
    match state.check_volume_change(&VolumeChange::Promote(promotion.clone())) {
        // The end of the leases removes those tasks.
        Ok(()) | Err(VolumeConflict::InUse { .. }) => Ok(promotion),
        Err(conflict) => Err(Obstacle::Conflict(conflict)),
    }
}
