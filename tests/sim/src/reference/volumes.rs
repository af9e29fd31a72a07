//! The invariants about volumes. They follow the data, which exists from the start of a unit on, and use nothing of drover's rules
//! for launches.

use super::Violation;
use drover_core::model::cluster::agent::Agent;
use drover_core::model::frameworks::framework::Launch;
use drover_core::model::ids::{AgentId, TaskId, VolumeId};
use drover_core::model::volumes::kept_data::KeepChange;
use drover_core::model::volumes::volume_change::VolumeChange;
use drover_core::state::{ClusterState, Command};
use std::collections::{BTreeMap, BTreeSet};

/// The owner of a volume, the number of its instance, and its name.
type Name = (String, String, String);

/// Which data exists, and which tasks mount it.
#[derive(Debug, Default)]
pub(crate) struct Volumes {
    /// For each launched task its volumes: name, directory, and whether the task writes it.
    mounts: BTreeMap<TaskId, Vec<(Name, VolumeId, bool)>>,
    /// Where the data is that tasks have written.
    data: BTreeMap<Name, (AgentId, VolumeId)>,
    /// The volumes that clients have deleted, by the part of their id that moves keep.
    deleted: BTreeSet<String>,
    /// The directories with data that restores have replaced.
    copies: BTreeSet<VolumeId>,
    /// The replaced directories on lost nodes. A task may still write there, and what it writes is not the volume's data.
    given_up: BTreeSet<VolumeId>,
    /// Number of launches that have found data, and of volumes with data that were moved or deleted.
    pub(crate) counts: (u64, u64, u64),
}

impl Volumes {
    /// A command was applied, and has changed the state from `before` to `after`.
    pub(super) fn committed(
        &mut self,
        command: &Command,
        before: &ClusterState,
        after: &ClusterState,
    ) -> Result<(), Violation> {
        command.launches().try_for_each(|launch| self.no_empty_volume_stands_in(launch))?;
        for member in command.members() {
            let Command::ChangeVolumes { change, .. } = member else { continue };
            match &**change {
                VolumeChange::DeleteVolume { volume, .. } | VolumeChange::Wipe { volume } => {
                    let count = self.data.len();
                    self.data.retain(|_, (_, id)| id != volume);
                    self.counts.2 += (count - self.data.len()) as u64;
                    self.deleted.insert(volume.stem().to_owned());
                    // A client has asked for that, just before a restore made the volume a copy.
                    self.copies.remove(volume);
                }
                VolumeChange::Keep(KeepChange::ReturnData { app, set, .. }) => {
                    for copy in before.usable_set(app, set).into_iter().flat_map(|set| set.copies) {
                        let replaced = self.data.values_mut().filter(|(_, id)| id.stem() == copy.id.stem());
                        replaced.for_each(|data| *data = (copy.agent.clone(), copy.id.clone()));
                    }
                }
                VolumeChange::Switch { transfer } => {
                    for old in before.volumes_in_transfer(transfer).filter(|old| old.phase.is_being_replaced()) {
                        if !before.agents.get(&old.agent).is_some_and(Agent::is_up) {
                            self.given_up.insert(old.id.clone());
                        }
                        self.copies.extend(self.data.values().map(|(_, id)| id).filter(|id| **id == old.id).cloned());
                    }
                    for (agent, id) in self.data.values_mut() {
                        let current = before.volumes.get(&*id).and_then(|volume| volume.phase.transfer());
                        if let Some(current) = current.filter(|current| current.id == *transfer) {
                            (*agent, *id) = (current.to.clone(), current.copy_of(id));
                            self.counts.1 += 1;
                        }
                    }
                }
                // Unlike a restore, a failover gives up no directory: its writer must have stopped.
                VolumeChange::Promote(promotion) => {
                    let round = before.standby(&promotion.of).and_then(|standby| standby.whole.as_ref());
                    for directory in round.iter().flat_map(|round| &round.directories) {
                        if let Some(data) = self.data.values_mut().find(|(_, id)| *id == directory.source) {
                            *data = (directory.copy.agent.clone(), directory.copy.id.clone());
                            self.copies.insert(directory.source.clone());
                        }
                    }
                }
                _ => {}
            }
        }
        if let Some(id) = self.copies.iter().find(|id| after.copies.get(id).is_none() || after.discarded.contains_key(*id)) {
            return Err(("no copy is lost", format!("a restore has replaced {id}")));
        }
        match self.data.iter().find(|(_, (_, id))| !after.volumes.contains_key(id) || after.discarded.contains_key(id)) {
            Some((name, _)) => Err(("data is only deleted on request", format!("{name:?}"))),
            None => Ok(()),
        }
    }

    /// A leader orders the deletion of a directory.
    pub(crate) fn only_unused_directories_are_deleted(&self, directory: &VolumeId) -> Result<(), Violation> {
        match self.copies.contains(directory) || self.data.values().any(|(_, id)| id == directory) {
            true => Err(("only unused directories are deleted", directory.to_string())),
            false => Ok(()),
        }
    }

    fn no_empty_volume_stands_in(&mut self, Launch { task, agent, spec, .. }: &Launch) -> Result<(), Violation> {
        const NAME: &str = "no empty volume stands in for one with data";
        for mount in &spec.options.volumes {
            let bound = mount.bound.as_ref().ok_or_else(|| (NAME, format!("{task} has no volume {}", mount.name)))?;
            let (owner, number) = match &mount.of {
                Some(of) => (of.trim_start_matches('/'), "0"),
                None => (spec.workload.name().trim_start_matches('/'), spec.env.get("DROVER_INSTANCE").unwrap_or_default()),
            };
            let name = (owner.to_owned(), number.to_owned(), mount.name.clone());
            if let Some(data) = self.data.get(&name) {
                if bound.is_new || (agent, &bound.id) != (&data.0, &data.1) {
                    return Err((NAME, format!("{task} gets {bound:?} on {agent}, and {name:?} is {data:?}")));
                }
                self.counts.0 += 1;
            }
            self.mounts.entry(task.clone()).or_default().push((name, bound.id.clone(), !mount.is_read_only));
        }
        Ok(())
    }

    /// `agent` has started a unit for `task`. `others`: the tasks whose units run, on all machines.
    pub(crate) fn a_volume_has_one_writer<'a>(
        &mut self,
        agent: &AgentId,
        task: &TaskId,
        others: impl Iterator<Item = &'a TaskId>,
    ) -> Result<(), Violation> {
        let written = |task: &TaskId| {
            self.mounts.get(task).into_iter().flatten().filter(|(_, id, writes)| *writes && !self.given_up.contains(id))
        };
        let own: Vec<_> = written(task).filter(|(_, id, _)| !self.deleted.contains(id.stem())).cloned().collect();
        for other in others.filter(|other| *other != task) {
            if written(other).any(|(_, id, _)| own.iter().any(|(_, own, _)| own.stem() == id.stem())) {
                return Err(("a volume has one writer", format!("{task} starts while {other} runs")));
            }
        }
        // A start in a directory that a move has left shows as data without a record.
        self.data.extend(own.into_iter().map(|(name, id, _)| (name, (agent.clone(), id))));
        Ok(())
    }
}
