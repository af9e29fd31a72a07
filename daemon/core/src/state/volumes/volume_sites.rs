//! Where its volumes let the next task of an instance run, and what it waits for. The leader plans a launch with
//! [`ClusterState::volume_site`], and `apply` checks the launch with the same function. So no leader can start a second writer, or an
//! instance without its data.
//!
//! `apply` uses these rules, so a change of them needs a new cluster version.

use super::volume_copies::UNKNOWN_OWNER;
use crate::model::cluster::agent::Agent;
use crate::model::cluster::feature::Feature;
use crate::model::frameworks::framework::Launch;
use crate::model::ids::{AgentId, AppId, VolumeId};
use crate::model::tasks::container::Network;
use crate::model::tasks::image::Container;
use crate::model::tasks::task::{Task, Workload};
use crate::model::time::Timestamp;
use crate::model::volumes::standby::StandbyId;
use crate::model::volumes::volume::{BoundVolume, VOLUMES_MAX, Volume, VolumeOwner, VolumeRequest};
use crate::model::volumes::volume_transfer::Phase;
use crate::state::{ClusterState, Rejection};
use itertools::Itertools;
use std::collections::BTreeSet;
use std::fmt;

/// What the volumes of an instance mean for its next task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeSite<'a> {
    /// For each entry of the definition its volume; `None`: that does not exist yet.
    pub volumes: Vec<Option<&'a Volume>>,
    /// The volume on whose node the task must run; `None`: any node.
    pub anchor: Option<&'a Volume>,
    /// Why it cannot be launched now.
    pub wait: Option<VolumeWait>,
}

/// Why a task waits for a volume. Volumes are named as users write them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "the names of the fields explain them; each variant is documented")]
pub enum VolumeWait {
    /// The node with the volume does not answer, or has stopped.
    Unreachable { volume: String, host: String, backup: Option<Box<Restorable>>, standby: Option<Box<Promotable>> },
    /// The same, and another node that is up has its name. That may be the same machine, with the same disk.
    NameTaken { volume: String, host: String, backup: Option<Box<Restorable>>, standby: Option<Box<Promotable>> },
    /// An operator has removed the node with the volume.
    Removed { volume: String, host: String, backup: Option<Box<Restorable>>, standby: Option<Box<Promotable>> },
    /// The task needs volumes of two nodes that are up.
    Apart { volume: String, host: String, other: String, other_host: String },
    /// No task of the owner that `of` names has made the volume.
    Missing { name: String, of: String },
    /// The volume is moved or imported.
    Busy { volume: String, phase: String },
    /// Another task writes the volume, has the number of the instance, or has a version that the return to kept data has undone.
    Used { task: String },
    /// A writable `of` waits as long as the app that owns the volume has instances.
    Wanted { volume: String, app: String },
    /// The cluster has [`VOLUMES_MAX`] volumes.
    Limit,
    /// The masters were recovered, and a node may have directories that they do not know.
    Unlisted { host: String, is_name_taken: bool },
    /// A [copy](crate::model::volumes::volume_copy) may have the newest data. `current`: the node of the volume, if it has its directory.
    /// `backup` is only set if no node that is up has that directory.
    Copy { volume: String, copy: String, host: String, current: Option<String>, backup: Option<Box<Restorable>> },
}

/// The backups from which a volume may come back.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Restorable {
    /// The argument of `drover backups restore`.
    argument: String,
    /// The last one that the masters know. The destination can have later ones, above all after the masters were restored.
    last_at: Option<Timestamp>,
}

/// The standby from which a volume may come back.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Promotable {
    of: StandbyId,
    /// The name of its node.
    pub host: String,
    /// The moment of its data.
    pub at: Timestamp,
    /// Whether its app has `failover`.
    has_failover: bool,
}

impl ClusterState {
    /// The site of an instance of `user`, whose definition has these `requests` and need not be the current one. `is_gone`:
    /// whether a task is taken to have terminated.
    pub fn volume_site(
        &self,
        user: &VolumeOwner,
        requests: &[VolumeRequest],
        instance: u32,
        is_gone: &dyn Fn(&Task) -> bool,
    ) -> VolumeSite<'_> {
        let find = |request: &VolumeRequest| match request.is_own() && !request.is_shared {
            true => self.volume_of(user, instance, &request.name),
            false => self.borrowed_volume(user, request),
        };
        let volumes: Vec<Option<&Volume>> = requests.iter().map(find).collect_vec();
        let has_own = requests.iter().any(VolumeRequest::is_own);
        // A volume that is added lands beside the others of its instance, also those that the definition no longer names.
        let earlier = || self.volumes_of_instance(user, instance).next().filter(|_| has_own);
        let sharing = || requests.iter().filter_map(|request| request.sharing_owner(user));
        let of_owner = || sharing().find_map(|owner| self.volumes_of_instance(&owner, 0).next());
        let anchor = volumes.iter().flatten().next().copied().or_else(of_owner).or_else(earlier);

        let of_node = || anchor.and_then(|anchor| self.wait_for_node(anchor, &volumes));
        let of_volumes =
            || requests.iter().zip(&volumes).find_map(|(request, volume)| self.wait_for(request, *volume, is_gone));
        let of_number = || {
            let task = self.task_of_instance(user, instance).filter(|task| has_own && !is_gone(task))?;
            Some(VolumeWait::Used { task: task.id.to_string() })
        };
        // A volume that was made now would be left behind.
        let of_move = || {
            let anchor = anchor.filter(|anchor| anchor.phase.transfer().is_some() && volumes.contains(&None))?;
            Some(VolumeWait::Busy { volume: anchor.to_string(), phase: anchor.phase.to_string() })
        };
        let of_copies = requests.iter().zip(&volumes).find_map(|(request, volume)| match volume {
            Some(volume) => self.wait_for_copies(volume.slot(), Some(volume)),
            None => {
                let (owner, instance) = request.created_for(user, instance)?;
                self.wait_for_copies((&owner, instance, &request.name), None)
            }
        });
        let of_return = || {
            let task = volumes.iter().flatten().find_map(|volume| self.undone_task(volume, is_gone))?;
            Some(VolumeWait::Used { task: task.id.to_string() })
        };
        let wait = of_copies.or_else(of_node).or_else(of_volumes).or_else(of_move).or_else(of_number).or_else(of_return);
        VolumeSite { volumes, anchor, wait }
    }

    /// What a task waits for whose node does not answer. `None`: it holds no volume.
    pub fn wait_of_unreachable(&self, task: &Task) -> Option<VolumeWait> {
        let volume = task.spec.volume_ids().filter(|_| task.unreachable_since.is_some()).find_map(|id| self.volumes.get(id))?;
        Some(self.wait_of_lost(volume))
    }

    /// What the tasks of a volume wait for whose node is not up.
    pub fn wait_of_lost(&self, volume: &Volume) -> VolumeWait {
        if volume.phase.is_being_replaced() {
            return VolumeWait::Busy { volume: volume.to_string(), phase: volume.phase.to_string() };
        }
        if let Some(copy) = self.newest_found(volume.slot()) {
            return self.wait_of_copy(copy);
        }
        let (name, backup) = (volume.to_string(), self.restorable(volume));
        let standby = self.whole_round_of(volume).zip(StandbyId::of(volume));
        let standby = standby.map(|(round, of)| {
            let has_failover = self.standby_policy(&of).is_some_and(|policy| policy.failover.is_some());
            Box::new(Promotable { of, host: round.host.clone(), at: round.at, has_failover })
        });
        match self.agents.get(&volume.agent).map(|agent| (agent.info.host.clone(), self.is_name_taken(agent))) {
            None => VolumeWait::Removed { volume: name, host: volume.host.clone(), backup, standby },
            Some((host, true)) => VolumeWait::NameTaken { volume: name, host, backup, standby },
            Some((host, false)) => VolumeWait::Unreachable { volume: name, host, backup, standby },
        }
    }

    /// The decision that a copy needs.
    pub fn wait_of_copy(&self, copy: &Volume) -> VolumeWait {
        let current = self.volume_of(&copy.owner, copy.instance, &copy.name).filter(|volume| self.has_directory(volume));
        // A copy can be much older than the last backup.
        let backup = self.restorable(copy).filter(|_| !current.is_some_and(|volume| self.is_available(volume)));
        let current = current.map(|volume| volume.host.clone());
        VolumeWait::Copy { volume: copy.to_string(), copy: copy.name_as_copy(), host: copy.host.clone(), current, backup }
    }

    /// Whether the directory of a volume is on a node that is up, as far as the masters know.
    pub fn is_available(&self, volume: &Volume) -> bool {
        self.has_directory(volume)
            && self.agents.get(&volume.agent).is_some_and(|agent| agent.is_up() && !self.is_awaited(agent))
    }

    /// Whether restored masters still take a node for up that has not connected to them.
    pub fn awaits_nodes(&self) -> bool {
        self.awaited_agents().any(Agent::is_up)
    }

    /// Whether the tasks of an agent count as running only because the backup of restored masters has them so.
    pub fn is_awaited(&self, agent: &Agent) -> bool {
        agent.tasks_count_as_running() && self.has_not_connected(&agent.info.id)
    }

    /// The agents that [are awaited](Self::is_awaited).
    pub fn awaited_agents(&self) -> impl Iterator<Item = &Agent> {
        self.copies.unlisted.keys().filter_map(|id| self.agents.get(id)).filter(|agent| self.is_awaited(agent))
    }

    /// The running instances of an app on these agents.
    pub fn awaited_tasks_of(&self, app: &AppId) -> impl Iterator<Item = &Task> {
        let is_awaited = |task: &&Task| self.agents.get(&task.agent).is_some_and(|agent| self.is_awaited(agent));
        self.instances_of_app(app).map(|instance| instance.task()).filter(|task| task.is_running()).filter(is_awaited)
    }

    /// Whether restored masters only know an agent from their backup.
    pub fn has_not_connected(&self, agent: &AgentId) -> bool {
        self.copies.unlisted.get(agent) == Some(&false)
    }

    fn is_name_taken(&self, agent: &Agent) -> bool {
        !agent.is_up() && self.agent_by_host(&agent.info.host).is_some()
    }

    /// `None` also for a volume that no definition names: a restore would only replace the others of its instance.
    fn restorable(&self, volume: &Volume) -> Option<Box<Restorable>> {
        let subject = volume.backup_subject();
        let last_at = self.backups.record_of(&subject).and_then(|record| Some(record.newest()?.at));
        let may_exist = last_at.is_some() || (self.backups.destination.is_some() && !self.backup_policy(&subject).is_off);
        // Apps that share volumes only start when all these are back.
        let is_tied = self.requests_of(&volume.owner).iter().any(|request| request.is_shared);
        let argument = if is_tied { "--all".to_owned() } else { subject.to_string() };
        (may_exist && self.is_volume_named(volume)).then(|| Box::new(Restorable { argument, last_at }))
    }

    fn newest_found(&self, slot: (&VolumeOwner, u32, &str)) -> Option<&Volume> {
        self.copies.found.values().filter(|copy| copy.slot() == slot).max_by_key(|copy| self.copies.age_rank(copy))
    }

    fn has_directory(&self, volume: &Volume) -> bool {
        self.agents.contains_key(&volume.agent) && !self.copies.missing.contains_key(&volume.id)
    }

    /// An empty volume waits for the listings of all nodes. One with data does not wait for a node that is lost, or cannot list.
    fn wait_for_copies(&self, slot: (&VolumeOwner, u32, &str), volume: Option<&Volume>) -> Option<VolumeWait> {
        if volume.is_some_and(|volume| volume.phase.is_being_replaced()) {
            return None;
        }
        let unlisted = |all: bool| {
            let mut agents = self.copies.unlisted.keys().filter_map(|id| self.agents.get(id));
            let agent = agents.find(|agent| all || self.is_awaited(agent))?;
            Some(VolumeWait::Unlisted { host: agent.info.host.clone(), is_name_taken: self.is_name_taken(agent) })
        };
        let of_copy = || self.newest_found(slot).map(|copy| self.wait_of_copy(copy));
        let has_no_data = volume.is_none_or(|volume| self.copies.missing.contains_key(&volume.id));
        unlisted(false).or_else(of_copy).or_else(|| unlisted(has_no_data))
    }

    fn wait_for_node(&self, anchor: &Volume, volumes: &[Option<&Volume>]) -> Option<VolumeWait> {
        let host_of = |volume: &Volume| self.agents.get(&volume.agent).map_or(&volume.host, |agent| &agent.info.host).clone();
        let all = || [anchor].into_iter().chain(volumes.iter().flatten().copied());
        // A lost node comes first, because no volume can be moved from it or to it.
        let lost = all().find(|volume| !self.agents.get(&volume.agent).is_some_and(|agent| agent.is_up()));
        let other = lost.or_else(|| all().find(|volume| volume.agent != anchor.agent))?;
        // An import or a restore is the way out of all these.
        if let Some(volume) = all().find(|volume| volume.phase.is_being_replaced()) {
            return Some(VolumeWait::Busy { volume: volume.to_string(), phase: volume.phase.to_string() });
        }
        Some(lost.map_or_else(
            || VolumeWait::Apart {
                volume: anchor.to_string(),
                host: host_of(anchor),
                other: other.to_string(),
                other_host: host_of(other),
            },
            |lost| self.wait_of_lost(lost),
        ))
    }

    fn wait_for(
        &self,
        request: &VolumeRequest,
        volume: Option<&Volume>,
        is_gone: &dyn Fn(&Task) -> bool,
    ) -> Option<VolumeWait> {
        if let Some(of) = request.of.as_ref().filter(|_| !request.is_shared && volume.is_none_or(|volume| volume.is_new)) {
            return Some(VolumeWait::Missing { name: request.name.clone(), of: of.clone() });
        }
        let Some(volume) = volume else { return (self.volumes.len() >= VOLUMES_MAX).then_some(VolumeWait::Limit) };
        if !volume.phase.allows_launches() {
            return Some(VolumeWait::Busy { volume: volume.to_string(), phase: volume.phase.to_string() });
        }
        if !request.may_write() {
            return None;
        }
        let defined = self.requests_of(&volume.owner).iter().find(|own| own.is_own() && own.name == volume.name);
        let is_shared = defined.is_some_and(|own| own.is_shared);
        // A held rollout would keep the others from it with an instance of an earlier version.
        if is_shared && request.is_own() && !request.is_shared && self.is_rollout_held(&volume.owner) {
            return Some(VolumeWait::Busy { volume: volume.to_string(), phase: "is shared in the new version".to_owned() });
        }
        // Otherwise the task would get the volume between two tasks of its owner, and keep that from restarting.
        if let (Some(_), VolumeOwner::App(app)) = (&request.of, &volume.owner)
            && self.apps.get(app).is_some_and(|record| record.app.instances > 0)
            && defined.is_some_and(|own| !own.is_read_only)
            && !(is_shared && request.is_shared)
        {
            return Some(VolumeWait::Wanted { volume: volume.to_string(), app: app.to_string() });
        }
        let excludes =
            |mount: &VolumeRequest| if request.is_shared { mount.may_write() && !mount.is_shared } else { !mount.is_read_only };
        let writes = |task: &&Task| {
            task.spec.options.volumes.iter().any(|mount| excludes(mount) && mount.id() == Some(&volume.id)) && !is_gone(task)
        };
        self.tasks_of_volume(&volume.id).find(writes).map(|task| VolumeWait::Used { task: task.id.to_string() })
    }

    fn is_rollout_held(&self, owner: &VolumeOwner) -> bool {
        self.apps.get(owner.as_str()).is_some_and(|record| record.held().is_some())
    }

    /// Rejects a launch unless it has exactly the volumes of its instance, on their node, and may use them now.
    pub(in crate::state) fn check_volumes(&self, launch: &Launch) -> Result<(), Rejection> {
        let requests = &launch.spec.options.volumes;
        if requests.is_empty() {
            return Ok(());
        }
        let stale = || Rejection::Stale(format!("a volume of {}", launch.spec.workload.name()));
        let user = VolumeOwner::of_task(&launch.spec).ok_or_else(stale)?;
        let instances = match &user {
            VolumeOwner::App(id) if launch.spec.options.one_off.is_none() => {
                self.apps.get(id).map_or(0, |record| record.app.instances)
            }
            _ => 1,
        };
        let instance = if requests.iter().any(VolumeRequest::is_own) { launch.spec.instance_number() } else { Some(0) };
        let site =
            self.volume_site(&user, requests, instance.filter(|number| *number < instances).ok_or_else(stale)?, &|_| false);
        let is_bound = |(request, volume): (&VolumeRequest, &Option<&Volume>)| match (&request.bound, volume) {
            (Some(BoundVolume { id, is_new }), Some(volume)) => *id == volume.id && *is_new == volume.is_new,
            (Some(BoundVolume { id, is_new }), None) => *is_new && !self.volumes.contains_key(id),
            (None, _) => false,
        };
        let ids: BTreeSet<&VolumeId> = launch.spec.volume_ids().collect();
        let is_valid = site.wait.is_none()
            && site.agent().is_none_or(|agent| *agent == launch.agent)
            && ids.len() == requests.len()
            && requests.iter().zip(&site.volumes).all(is_bound);
        if is_valid { Ok(()) } else { Err(stale()) }
    }

    /// Whether the tasks of an app or a job have the host name of their node, which changes when their volumes move.
    pub fn has_host_name_of_node(&self, owner: &VolumeOwner) -> bool {
        let container = match owner {
            VolumeOwner::App(id) => self.apps.get(id).and_then(|record| record.app.container.as_deref()),
            VolumeOwner::Job { name, .. } => self.jobs.get(name).and_then(|entry| entry.job.container.as_deref()),
        };
        let Some(options) = self.options_of(owner) else { return false };
        container.is_none_or(|Container { options: own, .. }| {
            let is_named = own.parameters.iter().any(|parameter| ["h", "hostname"].contains(&parameter.key.as_str()));
            options.network.is_none() && own.network == Network::Host && !is_named
        })
    }

    /// Creates the records of the volumes that a launched task is the first to have, and records the sizes and the version of the others.
    pub(in crate::state) fn record_volumes(&mut self, task: &Task, at: Timestamp) {
        let Some(user) = VolumeOwner::of_task(&task.spec) else { return };
        let number = task.spec.instance_number().unwrap_or(0);
        let version = match task.spec.workload {
            Workload::App { version, .. } if self.has(Feature::DataVersions) => Some(version),
            _ => None,
        };
        for request in &task.spec.options.volumes {
            let Some((id, (owner, instance))) = request.id().zip(request.created_for(&user, number)) else { continue };
            let volume = match self.volumes.get(id) {
                Some(known) if (known.size, known.version) == (request.size, version) || !request.is_own() => continue,
                Some(known) => Volume { size: request.size, version, ..known.clone() },
                None => Volume {
                    id: id.clone(),
                    owner,
                    name: request.name.clone(),
                    instance,
                    agent: task.agent.clone(),
                    host: task.host.clone(),
                    size: request.size,
                    created_at: at,
                    version: version.filter(|_| request.is_own()),
                    is_new: true,
                    phase: Phase::Ready,
                },
            };
            self.insert_volume(volume);
        }
    }
}

impl<'a> VolumeSite<'a> {
    /// The agent on which the task must run; `None`: any.
    pub fn agent(&self) -> Option<&'a AgentId> {
        self.anchor.map(|volume| &volume.agent)
    }
}

impl VolumeWait {
    /// The time of the last backup that the masters know, if the [way out](Self::way_out) names one.
    pub fn last_backup_at(&self) -> Option<Timestamp> {
        self.backup()?.last_at
    }

    /// The standby that the [way out](Self::way_out) names.
    pub fn standby(&self) -> Option<&Promotable> {
        match self {
            Self::Unreachable { standby, .. } | Self::NameTaken { standby, .. } | Self::Removed { standby, .. } => {
                standby.as_deref()
            }
            _ => None,
        }
    }

    fn backup(&self) -> Option<&Restorable> {
        match self {
            Self::Unreachable { backup, .. }
            | Self::NameTaken { backup, .. }
            | Self::Removed { backup, .. }
            | Self::Copy { backup, .. } => backup.as_deref(),
            _ => None,
        }
    }

    /// What an operator can do about it, first the step that keeps the most data; `None`: it passes by itself.
    pub fn way_out(&self) -> Option<String> {
        let restore = |volume: &str| {
            let import = format!("`drover volumes import {volume} FILE --replace --node NODE`");
            let with = match self.backup() {
                Some(Restorable { argument, last_at: Some(_) }) => format!("`drover backups restore {argument}`"),
                Some(Restorable { argument, last_at: None }) => format!(
                    "`drover backups restore {argument}` if the destination has a backup that the masters do not know, or with {import}"
                ),
                None => import,
            };
            let force = if matches!(self, Self::Removed { .. }) { "" } else { " --force" };
            let promote = |Promotable { of, host, .. }: &Promotable| {
                format!("start the instance from its standby on {host} with `drover volumes promote {of}{force}`, or ")
            };
            format!("{}restore it on another node with {with}", self.standby().map(promote).unwrap_or_default())
        };
        match self {
            // A promotion by an operator would not wait until the old instance has stopped.
            Self::Unreachable { volume, host, standby: Some(standby), .. } if standby.has_failover => Some(format!(
                "start {host}, or wait for the failover. Only if `drover why {}` says that this is blocked, {}",
                standby.of.app,
                restore(volume)
            )),
            Self::Unreachable { volume, host, .. } => Some(format!("start {host}; if it is lost, {}", restore(volume))),
            Self::NameTaken { volume, host, .. } => Some(format!(
                "if the new {host} has the former disk, get its data back with `drover nodes remove {host}` and `drover volumes move \
                 {volume} --to {host}`; if that disk is lost, {}",
                restore(volume)
            )),
            Self::Removed { volume, host, .. } => {
                let last_resort = format!(
                    ", or adopt an older copy from `drover volumes list`. If none of these is left, `drover volumes delete {volume} \
                     --force` lets the instance start empty"
                );
                Some(format!(
                    "get its data back with `drover volumes move {volume} --to {host}`, if that machine has joined again; otherwise {}{}",
                    restore(volume),
                    if self.last_backup_at().is_some() || self.standby().is_some() { "" } else { &last_resort }
                ))
            }
            Self::Unlisted { host, is_name_taken: true } => {
                Some(format!("if its disk is lost, or the new {host} has it, run `drover nodes remove {host}`"))
            }
            Self::Unlisted { host, .. } => Some(format!(
                "start {host}, and upgrade its agent if that is older than 0.2.0; if its disk is lost, run `drover nodes remove {host}`"
            )),
            Self::Copy { copy, .. } if copy.starts_with(UNKNOWN_OWNER) => {
                Some(format!("its owner is unknown: read it with `drover volumes export {copy} FILE`, and import that"))
            }
            Self::Copy { volume, copy, current, backup, .. } => {
                let keep = |host: &String| format!("keep the data on {host} with `drover volumes adopt {volume}`, or ");
                let newer = |backup: &Restorable| {
                    format!("; a backup may be newer than the copy: see `drover backups restore {} --dry-run`", backup.argument)
                };
                Some(format!(
                    "{}use the copy with `drover volumes adopt {copy}`{}",
                    current.as_ref().map(keep).unwrap_or_default(),
                    backup.as_deref().map(newer).unwrap_or_default()
                ))
            }
            Self::Apart { volume, other_host, .. } => {
                Some(format!("bring them together with `drover volumes move {volume} --to {other_host}`"))
            }
            Self::Missing { name, of } => {
                Some(format!("let {of} run once, or fill the volume {name} with `drover volumes import`"))
            }
            Self::Wanted { app, .. } => {
                Some(format!("scale {app} to 0, mount the volume with readOnly, or set shared in both"))
            }
            Self::Limit => Some("remove some with `drover volumes delete`".to_owned()),
            Self::Busy { .. } | Self::Used { .. } => None,
        }
    }
}

impl fmt::Display for VolumeWait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreachable { volume, host, .. } => write!(f, "the volume {volume} is on {host}, which does not answer"),
            Self::NameTaken { volume, host, .. } => {
                write!(f, "the volume {volume} is on the former {host}, whose name a new node has taken")
            }
            Self::Removed { volume, host, .. } => {
                write!(f, "the volume {volume} is on {host}, which was removed from the cluster")
            }
            Self::Apart { volume, host, other, other_host } => {
                write!(f, "the volume {volume} is on {host}, but {other} is on {other_host}")
            }
            Self::Missing { name, of } => write!(f, "{of} has not made its volume {name} yet"),
            Self::Busy { volume, phase } => write!(f, "the volume {volume} {phase}"),
            Self::Used { task } => write!(f, "the task {task} still uses its volume"),
            Self::Wanted { volume, app } => write!(f, "the volume {volume} has one writer at a time, and {app} has instances"),
            Self::Limit => write!(f, "the cluster has {VOLUMES_MAX} volumes, the most it takes"),
            Self::Unlisted { host, is_name_taken } => {
                let former = if *is_name_taken { "the former " } else { "" };
                write!(f, "{former}{host} has not reported its volumes since the masters were restored, and may have its data")
            }
            Self::Copy { volume, host, .. } => {
                write!(f, "{host} has a copy of the volume {volume}, which may be its newest data")
            }
        }
    }
}
