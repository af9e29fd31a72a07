//! Where the next tasks of an app or a job with [volumes](crate::model::volumes::volume) may run, and which volumes they get.
//!
//! An app with N instances has the numbers 0 to N - 1. Each number without a task is a place: on the node of its volumes, or on any
//! node if it has none yet. A job has one place. So has an app that only mounts volumes of others.

use crate::decide::data_nodes::names;
use crate::model::cluster::agent::Agent;
use crate::model::ids::{AgentId, VolumeId};
use crate::model::tasks::task::{Task, TaskSpec};
use crate::model::tasks::template::Template;
use crate::model::volumes::volume::{BoundVolume, INSTANCE_VARIABLE, Volume, VolumeOwner, VolumeRequest};
use crate::state::{ClusterState, Seats, VolumeWait};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The places of the missing tasks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct VolumePlaces {
    /// Those on the node of their volumes, the lowest number first. No list is empty.
    returning: BTreeMap<AgentId, VecDeque<Place>>,
    /// Those without volumes.
    fresh: VecDeque<Place>,
    /// What the others wait for, with their node if it is part of the cluster.
    waits: Vec<(Option<AgentId>, VolumeWait)>,
    /// Nodes on which an instance without volumes could keep one that waits from returning, because of a constraint.
    kept: BTreeSet<AgentId>,
    /// The only nodes for those without volumes; `None`: all.
    fresh_nodes: Option<BTreeSet<AgentId>>,
    /// The owners of the volumes that the tasks write or create.
    written: BTreeSet<VolumeOwner>,
    /// Whether any number of tasks can take the one place, because they only read or share.
    is_shared: bool,
    /// Whether only one place can be taken, because each task writes the same volume of another owner, or would create the same shared one.
    is_single: bool,
    /// The names of the nodes of the places or, if there are none, of the volumes.
    hosts: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Place {
    number: u32,
    /// For each entry of the definition its volume with the size; `None`: the launch creates it.
    volumes: Vec<Option<(BoundVolume, Option<u64>)>>,
}

impl VolumePlaces {
    /// `None` unless the definition has volumes. It need not be the current one. `instances`: 1 for a job. `is_gone`: whether a task is
    /// taken to have terminated.
    pub fn of(
        state: &ClusterState,
        user: &VolumeOwner,
        template: Template<'_>,
        instances: u32,
        is_gone: &dyn Fn(&Task) -> bool,
    ) -> Option<Self> {
        let requests = Some(&template.options.volumes).filter(|requests| !requests.is_empty())?;
        let has_own = requests.iter().any(VolumeRequest::is_own);
        let is_single = requests.iter().any(|request| !request.is_own() && !request.is_read_only && !request.is_shared);
        let mut places = Self { is_shared: !has_own && !is_single, is_single, ..Self::default() };
        let stays = |task: &Task| matches!(user, VolumeOwner::App(_)) && task.kill.is_none() && !is_gone(task);
        let is_vacant = |number: &u32| {
            !has_own || !(state.task_of_instance(user, *number).is_some_and(stays) || state.skips_instance(user, *number))
        };
        let counts_tasks = template.constraints.iter().any(|constraint| constraint.operator.counts_tasks());
        let mut agents = BTreeSet::new();
        for number in (0..if has_own { instances } else { 1 }).filter(is_vacant) {
            let site = state.volume_site(user, requests, number, is_gone);
            let agent = site.agent().filter(|agent| state.agents.contains_key(*agent));
            agents.extend(agent);
            if let Some(wait) = site.wait {
                places.kept.extend(agent.filter(|_| counts_tasks).cloned());
                places.waits.push((agent.cloned(), wait));
                continue;
            }
            let written = requests.iter().zip(&site.volumes).filter(|(request, _)| request.may_write());
            places.written.extend(written.map(|(_, volume)| volume.map_or(user, |volume| &volume.owner).clone()));
            let missing = requests.iter().zip(&site.volumes).filter(|(_, volume)| volume.is_none());
            for owner in missing.filter_map(|(request, _)| request.sharing_owner(user)) {
                places.is_single = true;
                places.written.insert(owner);
            }
            let bound = |volume: &Volume| (BoundVolume { id: volume.id.clone(), is_new: volume.is_new }, volume.size);
            let place = Place { number, volumes: site.volumes.iter().map(|volume| volume.map(bound)).collect() };
            match agent {
                Some(agent) => places.returning.entry(agent.clone()).or_default().push_back(place),
                None => places.fresh.push_back(place),
            }
        }
        if agents.is_empty() {
            agents.extend(state.volumes_of(user).map(|volume| &volume.agent));
        }
        places.hosts = names(&Vec::from_iter(agents.into_iter().filter_map(|id| state.agents.get(id))));
        Some(places)
    }

    /// Removes the places that a rollout keeps for another version.
    pub fn limit_to(&mut self, seats: &Seats) {
        self.fresh.retain(|place| seats.allows_number(place.number));
        self.returning.retain(|agent, places| {
            for place in places.iter().filter(|place| !seats.allows_number(place.number)) {
                let (volume, phase) =
                    (format!("of instance {}", place.number), "is kept for another version until the rollout continues");
                self.waits.push((Some(agent.clone()), VolumeWait::Busy { volume, phase: phase.to_owned() }));
            }
            places.retain(|place| seats.allows_number(place.number));
            !places.is_empty()
        });
    }

    /// Whether the next task may run on this node.
    pub fn allows(&self, agent: &AgentId) -> bool {
        let is_open = !self.kept.contains(agent) && self.fresh_nodes.as_ref().is_none_or(|nodes| nodes.contains(agent));
        self.returns_to(agent) || (self.has_fresh() && is_open)
    }

    /// Lets a task without volumes choose the node of these `apps`: one of `nodes`, unless there is none.
    pub(crate) fn choose_for(&mut self, apps: impl Iterator<Item = VolumeOwner>, nodes: &[&Agent]) {
        self.written.extend(apps);
        if !nodes.is_empty() {
            self.fresh_nodes = Some(nodes.iter().map(|agent| agent.info.id.clone()).collect());
            self.hosts = names(nodes);
        }
    }

    /// Whether this node has the volumes of a task that can be launched.
    pub fn returns_to(&self, agent: &AgentId) -> bool {
        self.returning.contains_key(agent)
    }

    /// The nodes for which that is true.
    pub fn returning(&self) -> impl Iterator<Item = &AgentId> {
        self.returning.keys()
    }

    /// Whether a task without volumes can be launched.
    pub fn has_fresh(&self) -> bool {
        !self.fresh.is_empty()
    }

    /// What the tasks wait for that cannot be launched, the lowest number first.
    pub fn waits(&self) -> impl Iterator<Item = &VolumeWait> {
        self.waits.iter().map(|(_, wait)| wait)
    }

    /// What a task waits for that would run on this node, or that has no node.
    pub fn wait_on(&self, agent: &AgentId) -> Option<&VolumeWait> {
        let on = |node: Option<&AgentId>| self.waits.iter().find(|(own, _)| own.as_ref() == node);
        on(Some(agent)).or_else(|| on(None).filter(|_| self.returning.is_empty())).map(|(_, wait)| wait)
    }

    /// The names of the nodes with the volumes.
    pub fn hosts(&self) -> &str {
        &self.hosts
    }

    /// The owners of the volumes that the tasks write.
    pub fn written(&self) -> &BTreeSet<VolumeOwner> {
        &self.written
    }

    /// Gives the description of a task that is launched on an [allowed](Self::allows) node its volumes and its number.
    pub fn bind(&mut self, agent: &AgentId, spec: &mut TaskSpec, new_id: &mut dyn FnMut() -> String) {
        let places = self.returning.get_mut(agent).unwrap_or(&mut self.fresh);
        let Some(place) = (if self.is_shared { places.front().cloned() } else { places.pop_front() }) else { return };
        if places.is_empty() {
            self.returning.remove(agent);
        }
        if self.is_single {
            self.returning.clear();
            self.fresh.clear();
        }
        for (request, volume) in spec.options.volumes.iter_mut().zip(place.volumes) {
            let (bound, size) = volume.unwrap_or_else(|| (BoundVolume { id: VolumeId::new(new_id()), is_new: true }, None));
            request.bound = Some(bound);
            if !request.is_own() {
                request.size = size;
            }
        }
        if spec.options.volumes.iter().any(VolumeRequest::is_own) {
            spec.env.extend([(INSTANCE_VARIABLE.to_owned(), place.number.to_string())]);
        }
    }
}
