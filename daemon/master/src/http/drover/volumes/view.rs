//! A volume as clients see it.

use crate::clock;
use crate::http::api::Api;
use crate::http::listing::{Listed, contains};
use crate::views::{standbys, way_out_of};
use drover_api::drover::{self as api, VolumeState, VolumeTransfer};
use drover_core::model::tasks::task::Task;
use drover_core::model::volumes::volume::{Volume, VolumeOwner};
use drover_core::model::volumes::volume_transfer::{Phase, Source, Transfer};
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::cmp::Ordering;

/// `volume` may also be a copy, or a discarded directory.
pub(super) fn view(api: &Api, state: &ClusterState, volume: &Volume) -> api::Volume {
    let tasks: Vec<String> = state.tasks_of_volume(&volume.id).map(|task| task.id.to_string()).collect_vec();
    let agent = state.agents.get(&volume.agent);
    let volume_state = state_of(state, volume);
    // It is for one of the apps whose instances follow the volume.
    let is_fetch = |task: &Task| {
        let is_user = |user: &Task| user.spec.workload.name() == task.spec.workload.name();
        task.spec.prefetched().is_some() && state.tasks_of_volume(&volume.id).any(is_user)
    };
    let transfer = |transfer: &Transfer| {
        let step = match volume.phase {
            Phase::Importing(_) => "receiving",
            Phase::Copying(_) if volume.phase.is_being_replaced() => "receiving",
            Phase::Finishing(_) if tasks.is_empty() => "finishing",
            Phase::Finishing(_) => "stopping",
            _ if state.tasks_of_agent(&transfer.to).any(is_fetch) => "fetching",
            _ => "copying",
        };
        let progress = api.volume_transfers.progress_of(&transfer.copy_of(&volume.id));
        let progress = progress.filter(|_| step != "stopping").unwrap_or_default();
        let (to, since) = (transfer.host.clone(), transfer.since.into());
        let source = match volume.phase.source() {
            _ if transfer.keeping.is_some() => "keep",
            Some(Source::Backup(_)) => "backup",
            Some(Source::Archive) => "archive",
            Some(Source::Node) | None => "node",
        };
        VolumeTransfer {
            to,
            source: source.to_owned(),
            step: step.to_owned(),
            since,
            bytes: progress.bytes,
            total_bytes: progress.bytes_total,
        }
    };
    let (app, job, instances) = match &volume.owner {
        VolumeOwner::App(id) => (Some(id.to_string()), None, state.apps.get(id).map_or(0, |record| record.app.instances)),
        VolumeOwner::Job { name, .. } => (None, Some(name.to_string()), 1),
    };
    let usage = api.agents.volume_usage(&volume.agent, &volume.id);
    let tag = if volume_state.is_copy() { format!("@{}", volume.tag()) } else { String::new() };
    let kept = state.copies.kept.get(&volume.id);
    api::Volume {
        id: format!("{}{tag}", volume.id.stem()),
        reference: format!("{volume}{tag}"),
        app,
        job,
        name: volume.name.clone(),
        instance: volume.instance,
        is_orphaned: !state.is_volume_named(volume) || (1..=volume.instance).contains(&instances),
        node: agent.map_or(&volume.host, |agent| &agent.info.host).clone(),
        node_id: volume.agent.to_string(),
        directory: volume.id.to_string(),
        state: volume_state,
        size_bytes: volume.size,
        used_bytes: usage.map(|usage| usage.used_bytes),
        is_size_enforced: usage.filter(|_| volume.size.is_some()).map(|usage| usage.is_enforced),
        created_at: volume.created_at.into(),
        written_at: usage.and_then(|usage| usage.written_at).map(Into::into),
        version: volume.version.map(Into::into),
        standby: standbys::of_volume(state, volume, clock::now()),
        kept_until: kept.map(|kept| kept.until.into()),
        kept_for: kept.map(|kept| api::KeptFor { app: kept.app.to_string(), version: kept.version.into() }),
        transfer: volume.phase.transfer().map(transfer),
        last_error: if let Phase::Aborted(why) = &volume.phase { Some(why.clone()) } else { None },
        way_out: way_out(state, volume),
        tasks,
    }
}

pub(super) fn state_of(state: &ClusterState, volume: &Volume) -> VolumeState {
    match (&volume.phase, state.agents.get(&volume.agent)) {
        _ if state.discarded.contains_key(&volume.id) => VolumeState::Deleting,
        _ if state.copies.found.contains_key(&volume.id) => VolumeState::Found,
        _ if state.copies.superseded.contains_key(&volume.id) => VolumeState::Superseded,
        (phase, _) if phase.is_being_replaced() => VolumeState::Importing,
        (phase, _) if phase.changes_directory() => VolumeState::Moving,
        (_, None) => VolumeState::Lost,
        (_, Some(agent)) if !agent.tasks_count_as_running() => VolumeState::Unreachable,
        (_, Some(agent)) if state.is_awaited(agent) => VolumeState::Awaited,
        _ if state.tasks_of_volume(&volume.id).next().is_none() => VolumeState::Unused,
        _ => VolumeState::InUse,
    }
}

pub(super) fn way_out(state: &ClusterState, volume: &Volume) -> Option<String> {
    match state_of(state, volume) {
        VolumeState::Lost | VolumeState::Unreachable => way_out_of(&state.wait_of_lost(volume)),
        VolumeState::Found => way_out_of(&state.wait_of_copy(volume)),
        _ => None,
    }
}

#[allow(clippy::misnamed_getters, reason = "a list sorts volumes by their reference, and only their directory is unique")]
impl Listed for api::Volume {
    const STATES: &'static [&'static str] =
        &["lost", "unreachable", "found", "awaited", "moving", "importing", "deleting", "superseded", "unused", "in-use"];
    const ORDERS: &'static [&'static str] = &["node", "used"];

    fn state(&self) -> &'static str {
        self.state.label()
    }

    fn name(&self) -> &str {
        &self.reference
    }

    fn id(&self) -> &str {
        &self.directory
    }

    fn matches(&self, search: &str) -> bool {
        contains(&self.reference, search) || self.directory == search || self.id == search
    }

    fn compare(&self, other: &Self, order: &str) -> Ordering {
        if order == "node" { self.node.cmp(&other.node) } else { self.used_bytes.cmp(&other.used_bytes) }
    }
}
