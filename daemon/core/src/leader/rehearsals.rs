//! Ends [rehearsals](crate::model::apps::rehearsal), and removes what they have. A rehearsal ends when it expires, when a disk that it uses
//! is nearly full, and when a launch of production would fit without its tasks.

use super::Scheduler;
use super::launch::LaunchKey;
use super::placement::LaunchRequest;
use crate::decide::change::{self, Edit};
use crate::decide::matcher::fits;
use crate::decide::preparations;
use crate::model::apps::rehearsal::{Rehearsal, RehearsalChange, RehearsalStage};
use crate::model::apps::rehearsal_path::{id_of, is_copy};
use crate::model::frameworks::quota::unreserved_part;
use crate::model::ids::{AgentId, DeploymentId, GroupId};
use crate::model::tasks::resources::{Pools, Scalars};
use crate::model::tasks::task::Task;
use crate::model::time::Timestamp;
use crate::model::volumes::volume_change::VolumeChange;
use crate::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// Most waiting launches that one decision compares with a rehearsal.
const COMPARED_MAX: usize = 100;

impl Scheduler {
    /// The next steps of all rehearsals. Must be called after the launches of a decision.
    pub(super) fn tend_rehearsals(
        &self,
        state: &ClusterState,
        at: Timestamp,
        new_id: &mut dyn FnMut() -> String,
    ) -> Vec<Command> {
        let mut commands = Vec::new();
        for rehearsal in state.rehearsals.values() {
            let group = &rehearsal.group;
            match rehearsal.stage {
                RehearsalStage::Copying | RehearsalStage::Open => {
                    let end = |why| Box::new(RehearsalChange::EndRehearsal { group: group.clone(), why });
                    let why = self.reason_to_end(state, rehearsal, at);
                    commands.extend(why.map(|why| Command::ChangeRehearsal { change: end(why), at }));
                }
                RehearsalStage::Ending => commands.extend(removals(state, group, at, new_id)),
                RehearsalStage::Ended => {}
            }
        }
        commands
    }

    fn reason_to_end(&self, state: &ClusterState, rehearsal: &Rehearsal, now: Timestamp) -> Option<String> {
        let group = &rehearsal.group;
        if rehearsal.until <= now {
            return Some(if rehearsal.report.is_some() { "its time is over" } else { "its client has stopped" }.to_owned());
        }
        let copied = || state.volumes_in_transfer(id_of(group));
        if rehearsal.stage == RehearsalStage::Copying && copied().next().is_none() {
            return Some("the copy of its volumes was aborted".to_owned());
        }
        let tasks = state.tasks_of_rehearsal(group).collect_vec();
        if !self.disks.full.is_empty() {
            let volumes = copied().chain(state.volumes_of_rehearsal(group)).map(|volume| (&volume.agent, &volume.host));
            let mut nodes = volumes.chain(tasks.iter().map(|task| (&task.agent, &task.host)));
            if let Some((_, host)) = nodes.find(|(agent, _)| self.disks.full.contains(*agent)) {
                return Some(format!("a disk of {host} is nearly full"));
            }
        }
        self.displaced_by(state, &tasks, now).map(|name| format!("{name} needs its resources"))
    }

    /// An app or a job of production that only waits because of these tasks.
    fn displaced_by(&self, state: &ClusterState, tasks: &[&Task], now: Timestamp) -> Option<String> {
        if tasks.is_empty() {
            return None;
        }
        let is_of_production = |key: &LaunchKey| match key {
            LaunchKey::App(id) | LaunchKey::Lost(id) | LaunchKey::OneOff(id, _) => !is_copy(id.as_str()),
            LaunchKey::Run(_) => true,
        };
        let waiting = self.queue_state.entries.iter().filter(|(key, entry)| entry.fits_nowhere && is_of_production(key));
        let queued = waiting.filter_map(|(key, _)| Some((self.request(state, key, now)?, None)));
        // An instance that stops first stays until its replacement will fit on its node.
        let outdated = self.outdated.iter().filter(|(id, _)| !is_copy(id.as_str()));
        let outdated = outdated.flat_map(|(id, old)| old.iter().filter_map(move |old| Some((id, state.tasks.get(old)?))));
        let replacements = outdated.filter(|(_, old)| old.kill.is_none()).filter_map(|(id, old)| {
            let (key, is_gone) = (LaunchKey::App(id.clone()), |other: &Task| other.id == old.id);
            Some((LaunchRequest::new(state, &self.capacities, &key, 1, &self.released_ports, None, is_gone)?, Some(old)))
        });
        let mut all = queued.chain(replacements).take(COMPARED_MAX);
        let found = all.find(|(request, old)| {
            self.fits_without(state, request, *old, tasks) && !self.fits_without(state, request, *old, &[])
        });
        found.map(|(request, _)| request.workload().name().to_owned())
    }

    /// Whether the next task of a request fits once these tasks have terminated, and the `old` instance that it replaces on its node.
    fn fits_without(&self, state: &ClusterState, request: &LaunchRequest<'_>, old: Option<&Task>, gone: &[&Task]) -> bool {
        let (role, requirements) = (&request.role, &request.requirements);
        let (mut freed, mut released, mut of_role) = (BTreeMap::<&AgentId, (Pools, u32)>::new(), Scalars::ZERO, Scalars::ZERO);
        for task in gone {
            let (pools, count) = freed.entry(&task.agent).or_default();
            pools.add(&Pools { scalars: task.allocation.scalars.clone(), ..Pools::default() });
            *count += 1;
        }
        for task in gone.iter().copied().chain(old) {
            let part = unreserved_part(&task.allocation.scalars);
            released = released.plus(&part);
            if state.apps.get(task.spec.workload.name()).is_some_and(|record| record.app.charged_role() == *role) {
                of_role = of_role.plus(&part);
            }
        }
        let unreserved = self.capacities.unreserved().plus(&released);
        let uses_unreserved = self.quotas.allowance_without(role, &of_role, &unreserved).allows(&requirements.scalars);
        let is_due = |id: &AgentId| match old {
            Some(old) => old.agent == *id,
            None => !requirements.every_node || request.due_nodes.contains(id),
        };
        self.capacities.iter().filter(|(id, _)| is_due(id)).any(|(id, capacity)| {
            let (free, count) = capacity.offered_to(role, requirements.returning_to(id));
            let (mut free, mut count) = match old {
                Some(old) => (capacity.free_after(&old.allocation).offered_to(role).into_owned(), 1),
                None => (free.into_owned(), count),
            };
            if let Some((pools, more)) = freed.get(id) {
                free.add(&pools.offered_to(role));
                count += more;
            }
            if !uses_unreserved {
                free.scalars.retain(|pool, _| !pool.is_unreserved());
            }
            fits(requirements, &request.counts, &capacity.agent, &free, count)
        })
    }
}

/// Removes the apps of a rehearsal, then each volume that no task uses any more, and then records that nothing is left.
fn removals(state: &ClusterState, group: &GroupId, at: Timestamp, new_id: &mut dyn FnMut() -> String) -> Vec<Command> {
    let edits: BTreeMap<_, _> = state.apps_below(group.as_str()).map(|record| (record.app.id.clone(), Edit::Remove)).collect();
    if !edits.is_empty() {
        let deployment = DeploymentId::new(new_id());
        let request = change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now: at };
        return preparations::plan(state, request).iter().map(change::Plan::command).collect_vec();
    }
    if !state.has_rest_of_rehearsal(group) {
        let change = Box::new(RehearsalChange::ClearRehearsal { group: group.clone() });
        return vec![Command::ChangeRehearsal { change, at }];
    }
    let volumes = state.volumes_of_rehearsal(group).map(|volume| volume.id.clone());
    let deletions = volumes.map(|volume| VolumeChange::DeleteVolume { volume, is_forced: true });
    let possible = deletions.filter(|change| state.check_volume_change(change).is_ok());
    possible.map(|change| Command::ChangeVolumes { change: Box::new(change), at }).collect_vec()
}
