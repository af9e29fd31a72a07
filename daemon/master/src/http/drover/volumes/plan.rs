//! What a request about a volume changes, or why it cannot. Pure functions of the state.

use super::names;
use crate::http::problem::ProblemResponse;
use drover_consensus::ProposeError;
use drover_core::decide::matcher::NoMatchReason;
use drover_core::decide::transfers;
use drover_core::decide::volume_moves::{companions, instances_with, room};
use drover_core::leader::disks::Disks;
use drover_core::leader::placement_preview::for_move;
use drover_core::model::cluster::ability::Ability;
use drover_core::model::cluster::agent::Agent;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::principal::Grant;
use drover_core::model::ids::{AgentId, AppId, VolumeId};
use drover_core::model::tasks::resources::Scalars;
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::volume::{Volume, VolumeOwner};
use drover_core::model::volumes::volume_change::{VolumeChange, VolumeConflict};
use drover_core::model::volumes::volume_transfer::{Phase, Transfer};
use drover_core::requests::access::{self, Forbidden, Object, Verb};
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Number of nodes whose reasons are in an error.
const NODES_SHOWN: usize = 5;

/// Number of dependent apps that a warning names.
const DEPENDENTS_SHOWN: usize = 20;

/// A request for a move or an import.
pub(super) struct Request<'a> {
    pub(super) grant: &'a Grant,
    pub(super) volume: &'a str,
    /// The name or id of the node that is to get it.
    pub(super) node: Option<&'a str>,
    /// A new UUID.
    pub(super) id: String,
    pub(super) now: Timestamp,
    pub(super) disks: Arc<Disks>,
}

impl Request<'_> {
    fn transfer(&self, to: &Agent, is_first: bool) -> Transfer {
        Transfer { is_first, ..Transfer::new(&self.id, &to.info, self.now) }
    }
}

/// The volume that a text names, if the grant allows to write its owner.
pub(super) fn writable<'a>(state: &'a ClusterState, grant: &Grant, text: &str) -> Result<&'a Volume, ProblemResponse> {
    let volume = names::find(state, text)?;
    check_grant(grant, volume).map(|()| volume)
}

pub(super) fn export<'a>(state: &'a ClusterState, grant: &Grant, text: &str) -> Result<&'a Volume, ProblemResponse> {
    let volume = writable(state, grant, text)?;
    let why = match state.agents.get(&volume.agent) {
        None => format!("{} was removed", volume.host),
        Some(agent) if !agent.is_up() => format!("{} is not up", volume.host),
        Some(_) if volume.is_new => "no task has started with it yet".to_owned(),
        Some(_) if volume.phase.is_being_replaced() && !volume.phase.allows_tasks() => format!("it {}", volume.phase),
        Some(_) => return Ok(volume),
    };
    Err(ProblemResponse::conflict(format!("{volume} cannot be exported")).because(why))
}

/// The volumes that move, and where to. `used`: the bytes in a volume, as far as they are known.
pub(super) fn start_move<'a>(
    state: &'a ClusterState,
    request: &Request<'_>,
    used: &dyn Fn(&Volume) -> u64,
) -> Result<(Vec<&'a Volume>, Transfer), ProblemResponse> {
    let volume = writable(state, request.grant, request.volume)?;
    reject_copy(state, volume)?;
    let mut volumes = companions(state, &volume.owner, volume.instance);
    // After the loss of a node they can be apart, and their tasks wait until they are together.
    let apart = volumes.extract_if(.., |other| other.agent != volume.agent).collect_vec();
    let beside = apart.iter().filter_map(|other| state.agents.get(&other.agent)).find(|agent| agent.is_up());
    let wanted = request.node.map(|node| find_node(state, node)).transpose()?.or(beside);
    if wanted.is_some_and(|wanted| wanted.info.id == volume.agent) {
        return Err(ProblemResponse::conflict(format!("{volume} is on {} already", volume.host)));
    }
    let to =
        choose_node(state, &volumes, &room(state, &volumes, used), wanted, Some(&volume.agent), &request.disks, request.now)
            .map_err(|why| ProblemResponse::conflict(format!("{volume} cannot be moved")).because(why))?;
    Ok((volumes, request.transfer(to, false)))
}

pub(super) fn warnings_of_move(state: &ClusterState, volumes: &[&Volume], to: &str) -> Vec<String> {
    let owners = instances_with(state, volumes).into_iter().map(|(owner, _)| owner).dedup();
    let interrupted = owners.filter_map(|owner| match owner {
        VolumeOwner::App(app) => interrupted_dependents(state, &app),
        VolumeOwner::Job { .. } => None,
    });
    new_host_names(state, volumes, to).into_iter().chain(interrupted).collect_vec()
}

/// The warning for an app whose instance stops before the next one starts. Only edges hold requests meanwhile.
pub(in crate::http::drover) fn interrupted_dependents(state: &ClusterState, app: &AppId) -> Option<String> {
    let dependents = state.served_by(app).collect_vec();
    let more = dependents.len().saturating_sub(DEPENDENTS_SHOWN);
    let named = dependents.iter().take(DEPENDENTS_SHOWN).map(ToString::to_string);
    let named = named.chain((more > 0).then(|| format!("and {more} more"))).join(", ");
    (!dependents.is_empty())
        .then(|| format!("while an instance of {app} is stopped, requests can fail in the apps that depend on it: {named}"))
}

/// Programs such as RabbitMQ store their data under their host name, and start empty with another.
fn new_host_names(state: &ClusterState, volumes: &[&Volume], to: &str) -> Vec<String> {
    let moved =
        volumes.iter().filter(|volume| !volume.is_new && volume.host != to && state.has_host_name_of_node(&volume.owner));
    let warning = |volume: &&Volume| {
        format!(
            "{} has the host name of its node, which changes from {} to {to}: if its program stores data under that name, it will not \
             find that data",
            volume.owner, volume.host
        )
    };
    moved.map(warning).unique().collect_vec()
}

/// The volumes that a node takes over as they are, if the request is to move one of a removed node. `has`: whether an agent reports
/// the directory of a volume. No other directory ever gets that name, so it is the volume's data.
pub(super) fn reattach<'a>(
    state: &'a ClusterState,
    request: &Request<'_>,
    has: &dyn Fn(&AgentId, &Volume) -> bool,
) -> Result<Option<(Vec<&'a Volume>, Transfer)>, ProblemResponse> {
    let volume = writable(state, request.grant, request.volume)?;
    reject_copy(state, volume)?;
    let Some(node) = request.node.filter(|_| !state.agents.contains_key(&volume.agent)) else { return Ok(None) };
    let to = find_node(state, node)?;
    if !to.is_up() || !has(&to.info.id, volume) {
        let host = &to.info.host;
        let why = if to.is_up() { format!("does not report its directory {}", volume.id) } else { "is not up".to_owned() };
        return Err(ProblemResponse::conflict(format!("{volume} cannot be moved"))
            .because(format!("its node was removed, and {host} {why}"))
            .remedy(format!(
                "the same command, once {host} has joined with that disk and has measured it; without the disk, see `drover volumes \
                 show {volume}`"
            )));
    }
    let mut volumes = companions(state, &volume.owner, volume.instance);
    volumes.retain(|other| other.agent == volume.agent && has(&to.info.id, other));
    Ok(Some((volumes, request.transfer(to, false))))
}

/// The record of the volume, which is new if the transfer is its first, and where it is unpacked.
pub(super) fn start_import(
    state: &ClusterState,
    request: &Request<'_>,
    replaces: bool,
) -> Result<(Volume, Transfer), ProblemResponse> {
    ProposeError::require(state.version, Feature::Volumes)?;
    let (volume, is_first) = match names::find(state, request.volume) {
        Ok(volume) => (volume.clone(), false),
        Err(error) if names::is_unknown(&error) && request.volume.contains(':') => (new_volume(state, request)?, true),
        Err(error) => return Err(error),
    };
    check_grant(request.grant, &volume)?;
    reject_copy(state, &volume)?;
    let cannot = |why: String| ProblemResponse::conflict(format!("{volume} cannot be imported")).because(why);
    // The operator expects to overwrite something, so the name is probably misspelt.
    if is_first && replaces && !state.is_volume_named(&volume) {
        return Err(ProblemResponse::not_found(format!("volume {volume} to replace"))
            .because(format!("no definition of {} names it either", volume.owner))
            .remedy("drover volumes list   # or leave out --replace, to fill it before its app is defined"));
    }
    if !is_first && !replaces {
        return Err(cannot(format!("it exists on {}, and its data would be replaced", volume.host))
            .remedy("the same command with --replace"));
    }
    let up = |id: &AgentId| state.agents.get(id).filter(|agent| agent.is_up());
    let takes_volumes = |agent: &Agent| agent.is_up() && agent.cordon.is_none() && agent.info.can(Ability::Volumes);
    let wanted = request.node.map(|node| find_node(state, node)).transpose()?;
    let companions = companions(state, &volume.owner, volume.instance);
    let beside = companions.iter().filter(|other| other.id != volume.id).find_map(|other| Some((other, up(&other.agent)?)));
    let to = match (wanted, beside, up(&volume.agent)) {
        (Some(wanted), Some((other, agent)), _) if wanted.info.id != agent.info.id => {
            return Err(cannot(format!("it must be beside {other}, which is on {}", agent.info.host))
                .remedy(format!("the same command with --node {}; they can be moved together afterwards", agent.info.host)));
        }
        (_, Some((_, agent)), _) | (None, None, Some(agent)) => agent,
        (Some(wanted), None, Some(own)) if wanted.info.id == own.info.id => own,
        // Its task may still run there, so only the user can decide that the node is lost.
        (None, None, None) if state.agents.contains_key(&volume.agent) => {
            return Err(cannot(format!("it is on {}, which is not up", volume.host))
                .remedy("start that node; if it is lost, the same command with --node NODE"));
        }
        // The definition is about to change, and the present one may fit no node.
        (Some(wanted), None, _) if is_first && !state.is_volume_named(&volume) && takes_volumes(wanted) => wanted,
        (wanted, None, _) => {
            choose_node(state, &[&volume], &room(state, &[&volume], &|_| 0), wanted, None, &request.disks, request.now)
                .map_err(cannot)?
        }
    };
    let transfer = request.transfer(to, is_first);
    Ok((if is_first { Volume { agent: transfer.to.clone(), host: transfer.host.clone(), ..volume } } else { volume }, transfer))
}

/// The node on which the volumes of an instance are restored from a backup of `bytes`. `node`: the one that the request names.
pub(in crate::http::drover) fn node_for_restore<'a>(
    state: &'a ClusterState,
    owner: &VolumeOwner,
    instance: u32,
    node: Option<&str>,
    bytes: u64,
    disks: &Disks,
    now: Timestamp,
) -> Result<&'a Agent, ProblemResponse> {
    let cannot = |why: String| ProblemResponse::conflict(format!("{owner} cannot be restored")).because(why);
    let wanted = node.map(|node| find_node(state, node)).transpose()?;
    let is_wanted = |agent: &&Agent| wanted.is_none_or(|wanted| wanted.info.id == agent.info.id);
    let site = |volume: &Volume| state.agents.get(volume.phase.target().unwrap_or(&volume.agent)).filter(|agent| agent.is_up());
    let companions = companions(state, owner, instance).into_iter();
    let (own, others): (Vec<&Volume>, Vec<&Volume>) =
        companions.partition(|one| (&one.owner, one.instance) == (owner, instance));
    if let Some((other, agent)) = others.iter().find_map(|other| Some((other, site(other)?))) {
        let apart = || cannot(format!("it must be beside {other}, which is on {}", agent.info.host));
        return Some(agent).filter(is_wanted).ok_or_else(|| apart().remedy("the same command without --node"));
    }
    if let Some(agent) = own.iter().find_map(|volume| site(volume)).filter(is_wanted) {
        return Ok(agent);
    }
    let stand_in = unplaced(state, VolumeId::new(""), (owner.clone(), "", instance), Timestamp(0));
    let volumes = if own.is_empty() { vec![&stand_in] } else { own };
    let used = |volume: &Volume| if volumes.contains(&volume) { bytes / volumes.len() as u64 } else { 0 };
    let choose = |volumes: &[&Volume]| choose_node(state, volumes, &room(state, volumes, &used), wanted, None, disks, now);
    // The others are lost too, and have to follow.
    choose(&[&volumes[..], &others].concat()).or_else(|_| choose(&volumes)).map_err(|why| {
        cannot(why).remedy(format!("add a node that fits, or apply {owner} with constraints and resources that do"))
    })
}

/// The volume with this name that a restore replaces or creates, and its `transfer`. `volume_id` is a new UUID, for a volume that does not exist.
pub(in crate::http::drover) fn to_restore(
    state: &ClusterState,
    owner: &VolumeOwner,
    instance: u32,
    name: &str,
    transfer: Transfer,
    volume_id: String,
) -> Result<(Volume, Transfer), ProblemResponse> {
    let known = state.volume_of(owner, instance, name);
    let volume = known.cloned().unwrap_or_else(|| {
        let new = unplaced(state, VolumeId::new(volume_id), (owner.clone(), name, instance), transfer.since);
        Volume { agent: transfer.to.clone(), host: transfer.host.clone(), ..new }
    });
    let transfer = Transfer { is_first: known.is_none(), ..transfer };
    check(state, &transfers::start_import(&volume, transfer.clone())).map(|()| (volume, transfer))
}

/// The `size` in the definition of the owner; `None` if that does not name the volume.
pub(super) fn defined_size(state: &ClusterState, owner: &VolumeOwner, name: &str) -> Option<Option<u64>> {
    state.requests_of(owner).iter().find(|request| request.is_own() && request.name == name).map(|request| request.size)
}

/// Why `apply` would reject a change, with a remedy.
pub(super) fn check(state: &ClusterState, change: &VolumeChange) -> Result<(), ProblemResponse> {
    let Err(conflict) = state.check_volume_change(change) else { return Ok(()) };
    let problem = ProblemResponse::conflict(conflict.to_string());
    Err(match conflict {
        VolumeConflict::InUse { task, .. } => match state.tasks.get(&task).and_then(|task| VolumeOwner::of_task(&task.spec)) {
            Some(VolumeOwner::App(app)) => problem.remedy(format!("drover apps stop {app}   # or scale it down")),
            _ => problem.remedy(format!("drover tasks stop {task}   # or wait for the run")),
        },
        VolumeConflict::NodeLost { host, .. } => {
            remedy_of_lost(state, change, &host).into_iter().fold(problem, ProblemResponse::remedy)
        }
        VolumeConflict::Busy { volume, .. } => problem.remedy(format!("drover volumes move {volume} --cancel   # or wait")),
        VolumeConflict::NoDirectory { volume, .. } | VolumeConflict::InDoubt { volume, .. } => {
            problem.remedy(format!("drover volumes list {volume}   # adopt a copy, with its @TAG"))
        }
        VolumeConflict::Outdated
        | VolumeConflict::NodeUp { .. }
        | VolumeConflict::CannotCopy { .. }
        | VolumeConflict::TargetLost { .. }
        | VolumeConflict::TooMany => problem,
    })
}

/// For a deletion or a move that is rejected because `host` is not up.
fn remedy_of_lost(state: &ClusterState, change: &VolumeChange, host: &str) -> Option<String> {
    let way_out = |id: &VolumeId| state.wait_of_lost(state.volumes.get(id)?).way_out();
    match change {
        VolumeChange::DeleteVolume { volume, .. } => {
            let name =
                state.copies.get(volume).map(Volume::name_as_copy).or_else(|| Some(state.volumes.get(volume)?.to_string()))?;
            let give_up = format!("drover volumes delete {name} --force   # gives up what is on the disk of {host}");
            let is_needed = state.volumes.get(volume).is_some_and(|volume| state.is_volume_named(volume));
            Some(match way_out(volume).filter(|_| is_needed) {
                Some(way_out) => format!("{way_out}. Only if the instance may start empty: {give_up}"),
                None => give_up,
            })
        }
        VolumeChange::StartMove { volumes, .. } => way_out(volumes.first()?),
        _ => None,
    }
}

fn reject_copy(state: &ClusterState, volume: &Volume) -> Result<(), ProblemResponse> {
    let Some(copy) = state.copies.get(&volume.id).map(Volume::name_as_copy) else { return Ok(()) };
    Err(ProblemResponse::conflict(format!("{copy} is a copy, which can only be exported, adopted or deleted"))
        .remedy(format!("the same command with {volume}")))
}

fn check_grant(grant: &Grant, volume: &Volume) -> Result<(), ProblemResponse> {
    let forbidden = |missing| Forbidden { grant: grant.clone(), objects: vec![format!("volume {volume}")], missing };
    access::check(grant, Verb::Write, Object::of_volume(volume))
        .map_err(|missing| ProposeError::from(forbidden(missing)).into())
}

/// The record of a first import, without its node.
fn new_volume(state: &ClusterState, request: &Request<'_>) -> Result<Volume, ProblemResponse> {
    Ok(unplaced(state, VolumeId::new(request.id.as_str()), names::of_new(state, request.volume)?, request.now))
}

fn unplaced(
    state: &ClusterState,
    id: VolumeId,
    (owner, name, instance): (VolumeOwner, &str, u32),
    created_at: Timestamp,
) -> Volume {
    Volume {
        id,
        size: defined_size(state, &owner, name).flatten(),
        owner,
        name: name.to_owned(),
        instance,
        agent: AgentId::new(""),
        host: String::new(),
        created_at,
        // If the masters ever lose the end of the import, no task gets an empty directory in its place.
        is_new: false,
        version: None,
        phase: Phase::Ready,
    }
}

fn find_node<'a>(state: &'a ClusterState, text: &str) -> Result<&'a Agent, ProblemResponse> {
    let by_name = || state.agent_by_host(text).or_else(|| state.agents.values().find(|agent| agent.info.host == text));
    let unknown = || ProblemResponse::not_found(format!("node {text}")).remedy("drover nodes list");
    state.agents.get(text).or_else(by_name).ok_or_else(unknown)
}

/// `wanted`, or else the best node, if it has the `room` and takes the instances of these volumes. The error has the reasons.
fn choose_node<'a>(
    state: &'a ClusterState,
    volumes: &[&Volume],
    room: &Scalars,
    wanted: Option<&Agent>,
    source: Option<&AgentId>,
    disks: &Disks,
    now: Timestamp,
) -> Result<&'a Agent, String> {
    let is_candidate = |id: &AgentId| Some(id) != source && wanted.is_none_or(|wanted| wanted.info.id == *id);
    let size = room.disk_bytes;
    let free_disk = |agent: &Agent| state.free_on(&agent.info.id).total().disk_bytes;
    let mut nodes: BTreeMap<&AgentId, (&Agent, BTreeSet<NoMatchReason>)> = BTreeMap::new();
    let instances = instances_with(state, volumes);
    for (agent, reasons) in instances.into_iter().flat_map(|(owner, instance)| for_move(state, &owner, instance, room)) {
        if is_candidate(&agent.info.id) {
            nodes.entry(&agent.info.id).or_insert_with(|| (agent, BTreeSet::new())).1.extend(reasons);
        }
    }
    // A volume needs this even if no definition names it.
    for (agent, reasons) in nodes.values_mut().filter(|(_, reasons)| reasons.is_empty()) {
        reasons.extend((!agent.is_up()).then_some(NoMatchReason::Unreachable));
        reasons.extend(agent.cordon.is_some().then_some(NoMatchReason::Cordoned));
        reasons.extend((!agent.info.can(Ability::Volumes)).then_some(NoMatchReason::Lacks(Ability::Volumes)));
        let free = free_disk(agent);
        reasons.extend((agent.is_up() && free < size).then_some(NoMatchReason::Disk { wanted: size, free }));
    }
    let mut counts: BTreeMap<&AgentId, usize> = BTreeMap::new();
    for volume in state.volumes.values() {
        *counts.entry(volume.phase.target().unwrap_or(&volume.agent)).or_default() += 1;
    }
    let mut nodes: Vec<(&Agent, BTreeSet<NoMatchReason>)> = nodes.into_values().collect_vec();
    let copies = disks.copies_by_agent(state);
    // The moves of a drain spread over the nodes.
    nodes.sort_by_cached_key(|(agent, reasons)| {
        let free = free_disk(agent).saturating_sub(copies.get(&agent.info.id).copied().unwrap_or(0));
        (reasons.len(), agent.is_in_maintenance(now), free < size, counts.get(&agent.info.id).copied(), Reverse(free))
    });
    let describe = |(agent, reasons): &(&Agent, BTreeSet<NoMatchReason>)| {
        format!("{}: {}", agent.info.host, reasons.iter().map(ToString::to_string).collect_vec().join("; "))
    };
    match nodes.first() {
        None => Err("there is no other node".to_owned()),
        Some((agent, reasons)) if reasons.is_empty() => Ok(agent),
        Some(_) => Err(nodes.iter().take(NODES_SHOWN).map(describe).collect_vec().join("\n")),
    }
}
