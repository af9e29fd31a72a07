//! The leader's decisions about [standbys](crate::model::volumes::standby): when a round is due, which node gets it, and how it ends.
//! [`wanted`](super::work::wanted) calls the first part, and the task of a round the rest.

use super::disks::Disks;
use super::placement_preview::for_move;
use crate::decide::volume_moves::room;
use crate::model::cluster::ability::Ability;
use crate::model::cluster::agent::{Agent, AgentInfo, Reachability};
use crate::model::cluster::reflinks;
use crate::model::ids::{AgentId, VolumeId};
use crate::model::time::{Millis, Timestamp};
use crate::model::volumes::standby::{MISSED_ROUNDS_MAX, Round, Standby, StandbyId, StandbyPolicy, StandbyStep};
use crate::model::volumes::volume::Volume;
use crate::state::ClusterState;
use itertools::Itertools;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Most rounds at a time. They all pass through the leader.
const ROUNDS_MAX: usize = 32;

/// Most rounds at a time with the volumes of one node. Each of them freezes an instance and reads the disk.
const ROUNDS_PER_NODE_MAX: usize = 3;

/// The pause after the first failed round. It doubles with each further one, up to `every`.
const RETRY_PAUSE: Millis = Millis::from_secs(5);

/// For how long a node comes last after a round has failed there.
const AVOIDED_FOR: Millis = Millis::from_secs(3600);

/// Number of nodes whose reasons are in a failure.
const NODES_SHOWN: usize = 3;

/// What the node of a standby fetches, so that its instance can start there without a registry or a cache.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Fetch {
    /// The instance.
    pub of: StandbyId,
    /// The node.
    pub agent: AgentId,
    /// The version that the instance runs.
    pub version: Timestamp,
}

/// What the leader has measured.
pub struct Measured<'a> {
    /// The disks of the nodes.
    pub disks: &'a Disks,
    /// The bytes in a volume, as far as they are known.
    pub used: &'a dyn Fn(&Volume) -> u64,
}

/// The step that a standby needs without any work: its end, or that of a round which can no longer become whole.
pub(super) fn step_without_work(state: &ClusterState, standby: &Standby) -> Option<StandbyStep> {
    if state.is_standby_over(standby) {
        return Some(StandbyStep::End);
    }
    let round = standby.begun.as_ref()?;
    Some(StandbyStep::Fail { why: obstacle(state, &standby.id, round)?, round: Some(round.id.clone()) })
}

/// The instances whose next round starts now, beside the `running` ones. Those that have waited longest come first.
pub(super) fn due(
    state: &ClusterState,
    running: &BTreeSet<StandbyId>,
    is_connected: &dyn Fn(&AgentId) -> bool,
    now: Timestamp,
) -> Vec<StandbyId> {
    let source = |of: &StandbyId| state.volumes_of_round(of).first().map(|volume| volume.agent.clone());
    let mut counts: BTreeMap<AgentId, usize> = BTreeMap::new();
    running.iter().filter_map(source).for_each(|agent| *counts.entry(agent).or_default() += 1);
    let due = state.instances_with_standby().filter(|(of, policy)| {
        !running.contains(of)
            && state.standby(of).is_none_or(|standby| is_due(state, standby, *policy, now))
            && state.may_copy_for_standby(of)
    });
    let due = due.map(|(of, _)| of).sorted_by_cached_key(|of| state.standby(of).map(|standby| standby.tried_at));
    let has_turn = |of: &StandbyId| {
        source(of).filter(|agent| is_connected(agent)).is_some_and(|agent| {
            let count = counts.entry(agent).or_default();
            *count += 1;
            *count <= ROUNDS_PER_NODE_MAX
        })
    };
    due.filter(has_turn).take(ROUNDS_MAX.saturating_sub(running.len())).collect_vec()
}

/// What the node of a standby is to have.
pub(super) fn fetch(state: &ClusterState, standby: &Standby) -> Option<Fetch> {
    let (of, agent) = (&standby.id, &standby.whole.as_ref()?.agent);
    let task = state.task_of_instance(&of.owner(), of.instance).filter(|task| task.is_running() && task.agent != *agent)?;
    state.agents.get(agent).filter(|agent| agent.is_schedulable())?;
    Some(Fetch { of: of.clone(), agent: agent.clone(), version: task.app_version()? })
}

/// The first step of a round: it begins on the best node, or fails because there is none. `uuid` is new.
pub fn begin(state: &ClusterState, of: &StandbyId, measured: &Measured<'_>, uuid: &str, now: Timestamp) -> StandbyStep {
    match choose_node(state, of, measured, now) {
        Ok((to, misfit)) => {
            StandbyStep::Begin(Round { misfit, ..Round::new(uuid, &state.volumes_of_round(of), &to.info, now) })
        }
        Err(why) => StandbyStep::Fail { round: None, why },
    }
}

/// The last step of a round whose directories are written. The `empty` ones contain nothing.
pub fn conclude(state: &ClusterState, of: &StandbyId, round: &str, moment: Timestamp, empty: Vec<VolumeId>) -> StandbyStep {
    let Some(volume) = state.standby(of).and_then(|standby| standby.emptied_volume(&empty)) else {
        return StandbyStep::Complete { round: round.to_owned(), moment, empty };
    };
    let why = format!(
        "{volume} is empty, and its standby is not. If the data is lost, run `drover volumes promote {of} --force`. If the volume is \
         meant to be empty, put a file into it"
    );
    StandbyStep::Fail { round: Some(round.to_owned()), why }
}

/// Why an instance could not start on each other node than that of its volumes. An empty list: it could.
pub fn misfits<'a>(state: &'a ClusterState, of: &StandbyId, used: &dyn Fn(&Volume) -> u64) -> Vec<(&'a Agent, Vec<String>)> {
    let volumes = state.volumes_of_round(of);
    let nodes = for_move(state, &of.owner(), of.instance, &room(state, &volumes, used)).into_iter();
    let others = nodes.filter(|(agent, _)| volumes.iter().all(|volume| volume.agent != agent.info.id));
    others.map(|(agent, reasons)| (agent, reasons.iter().map(ToString::to_string).collect_vec())).collect_vec()
}

/// Why a node can neither send nor receive rounds.
pub fn unfit_for_rounds(node: &AgentInfo) -> Option<String> {
    if !node.can(Ability::LocalCopies) {
        return Some(Ability::LocalCopies.to_string());
    }
    (!node.has_reflinks()).then(|| reflinks::missing_on([node.host.as_str()]))
}

fn is_due(state: &ClusterState, standby: &Standby, policy: StandbyPolicy, now: Timestamp) -> bool {
    if standby.begun.is_some() {
        return false;
    }
    let node = standby.whole.as_ref().and_then(|round| state.agents.get(&round.agent));
    // Another node would need all of the data.
    let restarts = node.is_some_and(|agent| matches!(agent.reachability, Reachability::Absent(_)));
    if restarts && !state.is_standby_late(standby, now) {
        return false;
    }
    let is_apart = |agent: &Agent| state.volumes_of_round(&standby.id).iter().all(|volume| volume.agent != agent.info.id);
    let protects = standby.whole.as_ref().is_some_and(|round| !round.is_found && state.has_all_volumes(&standby.id, round))
        && node.is_some_and(|agent| agent.tasks_count_as_running() && agent.drain().is_none() && is_apart(agent));
    let pause = match standby.failures {
        0 if protects => policy.every,
        0 => Millis(0),
        failures => Millis(RETRY_PAUSE.0 << (failures - 1).min(20)).min(policy.every),
    };
    // A time in the future is from a clock that was ahead.
    standby.tried_at + pause <= now || standby.tried_at > now + pause
}

/// Why a round in progress cannot become whole. An agent that only restarts is waited for.
fn obstacle(state: &ClusterState, of: &StandbyId, round: &Round) -> Option<String> {
    let volumes = state.volumes_of_round(of);
    let mut nodes = volumes.iter().map(|volume| (&volume.agent, &volume.host)).chain([(&round.agent, &round.host)]);
    let lost = nodes.find(|(agent, _)| !state.agents.get(*agent).is_some_and(Agent::tasks_count_as_running));
    let busy = || volumes.iter().find(|volume| !volume.phase.allows_launches());
    lost.map(|(_, host)| format!("{host} became unreachable"))
        .or_else(|| busy().map(|volume| format!("{volume} {}", volume.phase)))
        .or_else(|| (!state.has_all_volumes(of, round)).then(|| "the instance has got another volume".to_owned()))
}

/// The best node, and why the instance could not start there. If it could start nowhere, the standby stays where it is: its data must not
/// get old because that node is busy.
fn choose_node<'a>(
    state: &'a ClusterState,
    of: &StandbyId,
    measured: &Measured<'_>,
    now: Timestamp,
) -> Result<(&'a Agent, Option<String>), String> {
    let source = state.volumes_of_round(of).first().and_then(|volume| state.agents.get(&volume.agent));
    let source = source.ok_or_else(|| "its node was removed".to_owned())?;
    if let Some(why) = unfit_for_rounds(&source.info) {
        return Err(format!("its volumes are on {}: {why}", source.info.host));
    }
    let standby = state.standby(of);
    let has_it = |agent: &Agent| standby.and_then(|it| it.whole.as_ref()).is_some_and(|round| round.agent == agent.info.id);
    let is_avoided = |agent: &Agent| {
        let failure = standby.and_then(|it| it.last_failure.as_ref()).filter(|failure| now.since(failure.at) < AVOIDED_FOR);
        failure.is_some_and(|failure| failure.agent.as_ref() == Some(&agent.info.id))
            && (!has_it(agent) || standby.is_some_and(|it| u64::from(it.failures) >= MISSED_ROUNDS_MAX))
    };
    let mut nodes = misfits(state, of, measured.used);
    for (agent, reasons) in &mut nodes {
        reasons.extend(unfit_for_rounds(&agent.info));
        let is_full = !has_it(agent) && measured.disks.full.contains(&agent.info.id);
        reasons.extend(is_full.then(|| "its disk is nearly full".to_owned()));
    }
    let (copies, mut counts) = (measured.disks.copies_by_agent(state), BTreeMap::<&AgentId, usize>::new());
    for round in state.standbys.values().filter_map(|other| other.begun.as_ref().or(other.whole.as_ref())) {
        *counts.entry(&round.agent).or_default() += 1;
    }
    nodes.sort_by_cached_key(|(agent, reasons)| {
        let id = &agent.info.id;
        let free = state.free_on(id).total().disk_bytes.saturating_sub(copies.get(id).copied().unwrap_or(0));
        let is_near = agent.attribute("@zone") == source.attribute("@zone");
        let load = (counts.get(id).copied(), Reverse(free));
        (reasons.len(), is_avoided(agent), is_near, agent.is_in_maintenance(now), !has_it(agent), load)
    });
    if let Some((agent, _)) = nodes.first().filter(|(_, reasons)| reasons.is_empty()) {
        return Ok((*agent, None));
    }
    let may_keep = |agent: &Agent| agent.is_up() && agent.drain().is_none() && unfit_for_rounds(&agent.info).is_none();
    if let Some((agent, reasons)) = nodes.iter().find(|(agent, _)| has_it(agent) && may_keep(agent)) {
        return Ok((*agent, Some(reasons.join("; "))));
    }
    let describe = |(agent, reasons): &(&Agent, Vec<String>)| format!("{}: {}", agent.info.host, reasons.join("; "));
    Err(match nodes.iter().take(NODES_SHOWN).map(describe).join(". ") {
        none if none.is_empty() => "there is no other node".to_owned(),
        reasons => format!("no other node could run the instance. {reasons}"),
    })
}

#[cfg(test)]
mod tests;
