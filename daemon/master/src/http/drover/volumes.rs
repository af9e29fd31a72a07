//! `/drover/v1/volumes`. The handlers start moves and deletions, and [`crate::work::volume_transfers`] carries them out. Exports and imports pass
//! through their handlers.

use crate::agents::transfers::TransferError;
use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::listing::ListQuery;
use crate::http::problem::{ProblemResponse, parse};
use crate::work::volume_transfers::{ImportError, place_of, place_of_copy};
use drover_api::agent::{NodeReply, VolumeFilesQuery};
use drover_api::drover::{self as api, ApiVersion, CONSISTENCY_HEADER, MoveRequest, TAR, VolumeDetail, Volumes, code};
use drover_consensus::ProposeError;
use drover_core::decide::transfers::start_import;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::principal::Grant;
use drover_core::model::ids::AgentId;
use drover_core::model::tasks::task::Task;
use drover_core::model::volumes::volume::Volume;
use drover_core::model::volumes::volume_change::VolumeChange;
use drover_core::model::volumes::volume_transfer::Phase;
use drover_core::state::{ClusterState, Command};
use drover_transport::client::Body;
use http_body_util::BodyExt;
use hyper::header::{CONTENT_DISPOSITION, CONTENT_TYPE, HeaderValue};
use hyper::{Response, StatusCode};
use itertools::Itertools;
use plan::Request;
use tracing::{info, warn};
use view::view;

mod archive;
mod names;
mod plan;
mod promotion;
mod view;

pub(super) use names::instance_named;
pub(super) use plan::{interrupted_dependents, node_for_restore, to_restore};

#[cfg(test)]
mod tests;

type Parameters = [(String, String)];

pub(super) fn list(api: &Api, parameters: &Parameters) -> Result<Volumes, ProblemResponse> {
    let query = ListQuery::read::<api::Volume>(parameters)?;
    // Programs that move or export each row of the list must not get them.
    let has_copies = flag(parameters, "copies")?;
    let is_wanted = |volume: &&Volume| {
        let allows = |names: &[&str], values: &[&str]| {
            let mut wanted = parameters.iter().filter(|(name, _)| names.contains(&name.as_str())).peekable();
            wanted.peek().is_none() || wanted.any(|(_, value)| values.contains(&value.as_str()))
        };
        allows(&["app", "job"], &[volume.owner.as_str()]) && allows(&["node"], &[volume.agent.as_str(), &volume.host])
    };
    api.read(|state| {
        let copies = state.copies.all().filter(|_| has_copies);
        let mut found: Vec<&Volume> =
            state.volumes.values().chain(copies).chain(state.discarded.values()).filter(is_wanted).collect_vec();
        found.sort_by_key(|volume| (&volume.owner, volume.instance, &volume.name));
        let (volumes, counts) = query.select(found.into_iter().map(|volume| view(api, state, volume)));
        Ok(Volumes { api_version: ApiVersion, volumes, counts, warnings: Vec::new() })
    })
}

pub(super) fn show(api: &Api, text: &str) -> Result<VolumeDetail, ProblemResponse> {
    api.read(|state| Ok(detail(api, state, names::find(state, text)?)))
}

pub(super) async fn only_file(api: &Api, caller: &Caller, text: &str) -> Result<api::OnlyFile, ProblemResponse> {
    let volume = api.read(|state| plan::writable(state, &caller.grant, text).cloned())?;
    match super::writable_files::ask(api, &volume, VolumeFilesQuery::OnlyFile).await.map_err(ProblemResponse::conflict)? {
        NodeReply::OnlyFile { name } => Ok(api::OnlyFile { api_version: ApiVersion, name }),
        _ => Err(ProblemResponse::internal(format!("node {} sent an invalid reply", volume.host))),
    }
}

pub(super) async fn delete(
    api: &Api,
    caller: &Caller,
    text: &str,
    parameters: &Parameters,
) -> Result<VolumeDetail, ProblemResponse> {
    let (is_forced, is_dry_run) = (flag(parameters, "force")?, flag(parameters, "dryRun")?);
    let (_, state) = api.consensus.copy();
    let volume = plan::writable(&state, &caller.grant, text)?;
    let (change, shown) = (VolumeChange::DeleteVolume { volume: volume.id.clone(), is_forced }, detail(api, &state, volume));
    submit(api, caller, &state, change, is_dry_run).await?;
    Ok(shown)
}

pub(super) async fn start_move(api: &Api, caller: &Caller, text: &str, body: &[u8]) -> Result<Volumes, ProblemResponse> {
    let MoveRequest { to, dry_run } = if body.is_empty() { MoveRequest::default() } else { parse(body)? };
    let (_, state) = api.consensus.copy();
    let used = |volume: &Volume| api.agents.volume_usage(&volume.agent, &volume.id).map_or(0, |usage| usage.used_bytes);
    let has = |agent: &AgentId, volume: &Volume| api.agents.volume_usage(agent, &volume.id).is_some();
    let request = request(api, caller, text, to.as_deref());
    let (is_lost, (volumes, transfer)) = match plan::reattach(&state, &request, &has)? {
        Some(found) => (true, found),
        None => (false, plan::start_move(&state, &request, &used)?),
    };
    let moving = |volume: &&Volume| Volume { phase: Phase::Copying(Box::new(transfer.clone())), ..(*volume).clone() };
    let shown = volumes.iter().map(|volume| view(api, &state, &moving(volume)));
    let (shown, counts) = ListQuery::default().select(shown);
    let warnings = plan::warnings_of_move(&state, &volumes, &transfer.host);
    let volumes = volumes.iter().map(|volume| volume.id.clone()).collect_vec();
    let change = match is_lost {
        true => VolumeChange::Reattach { volumes, to: transfer.to },
        false => VolumeChange::StartMove { volumes, transfer },
    };
    submit(api, caller, &state, change, dry_run).await?;
    Ok(Volumes { api_version: ApiVersion, volumes: shown, counts, warnings })
}

pub(super) async fn adopt(api: &Api, caller: &Caller, text: &str) -> Result<VolumeDetail, ProblemResponse> {
    let (_, state) = api.consensus.copy();
    let volume = plan::writable(&state, &caller.grant, text)?;
    ProposeError::require(state.version, Feature::VolumeCopies)?;
    let is_cordoned = state.agents.get(&volume.agent).is_some_and(|agent| agent.cordon.is_some());
    if is_cordoned && state.copies.get(&volume.id).is_some() {
        let host = &volume.host;
        return Err(ProblemResponse::conflict(format!(
            "{host} is cordoned, so no task could start: run `drover nodes resume {host}` first"
        )));
    }
    submit(api, caller, &state, VolumeChange::Adopt { volume: volume.id.clone() }, false).await?;
    let is_new = |copy: &&Volume| {
        copy.slot() == volume.slot() && (state.copies.found.contains_key(&copy.id) || state.copies.get(&copy.id).is_none())
    };
    let superseded =
        api.read(|now| now.copies.superseded.values().filter(is_new).map(|copy| view(api, now, copy)).collect_vec());
    Ok(VolumeDetail { superseded, ..show(api, volume.id.as_str())? })
}

pub(super) async fn promote(
    api: &Api,
    caller: &Caller,
    text: &str,
    parameters: &Parameters,
) -> Result<api::Promotion, ProblemResponse> {
    let (is_forced, is_dry_run) = (flag(parameters, "force")?, flag(parameters, "dryRun")?);
    let (_, state) = api.consensus.copy();
    let (change, response) = promotion::plan(&state, plan::writable(&state, &caller.grant, text)?, is_forced)?;
    submit(api, caller, &state, change, is_dry_run).await?;
    Ok(response)
}

pub(super) async fn cancel(api: &Api, caller: &Caller, text: &str) -> Result<VolumeDetail, ProblemResponse> {
    let (_, state) = api.consensus.copy();
    let volume = plan::writable(&state, &caller.grant, text)?;
    let Some(transfer) = volume.phase.transfer() else {
        return Err(ProblemResponse::conflict(format!(
            "{volume} is neither being moved nor imported; it is on {}",
            volume.host
        )));
    };
    let change = VolumeChange::Abort { transfer: transfer.id.clone(), why: format!("{} has cancelled it", caller.name) };
    submit(api, caller, &state, change, false).await?;
    // Nothing is left of a volume whose first import is cancelled.
    Ok(show(api, volume.id.stem()).unwrap_or_else(|_| detail(api, &state, &Volume { phase: Phase::Ready, ..volume.clone() })))
}

pub(super) async fn export(api: &Api, caller: &Caller, text: &str) -> Result<Response<Body>, ProblemResponse> {
    let volume = api.read(|state| plan::export(state, &caller.grant, text).cloned())?;
    let export = api.agents.export_volume(&place_of(&volume)).await;
    let export = export.map_err(|error| failure(format!("{volume} cannot be exported"), &error))?;
    info!(%volume, "{} exports the volume {volume}", caller.name);
    let mut consistency = export.consistency;
    let has_several = |task: &Task| !task.spec.options.volumes.iter().map(|it| (&it.of, &it.name)).all_equal();
    if api.read(|state| state.tasks_of_volume(&volume.id).any(has_several)) {
        consistency.push_str(
            "; the other volumes of its tasks are exported at other moments, so a database on several may not start from the \
             archives: stop the app first, or use a backup",
        );
    }
    let file = format!("attachment; filename=\"{}-{}.tar\"", volume.name, volume.instance);
    let body = export.body.map_err(move |error| {
        warn!(%volume, "the export of {volume} has failed: {error}");
        error
    });
    let mut response = Response::new(body.boxed_unsync());
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(TAR));
    // With this header, the response ends when the caller's token does.
    headers.insert(CONTENT_DISPOSITION, HeaderValue::try_from(file).unwrap_or(HeaderValue::from_static("attachment")));
    if let Ok(consistency) = HeaderValue::try_from(consistency) {
        headers.insert(CONSISTENCY_HEADER, consistency);
    }
    Ok(response)
}

/// If the client disconnects, the future is dropped. Then the [runner](crate::work::runner) aborts the import.
pub(super) async fn import(
    api: &Api,
    caller: &Caller,
    text: &str,
    parameters: &Parameters,
    archive: Body,
) -> Result<VolumeDetail, ProblemResponse> {
    let (replaces, is_dry_run) = (flag(parameters, "replace")?, flag(parameters, "dryRun")?);
    let discards = flag(parameters, "discard")?;
    if discards && !replaces {
        let error = api::ValidationError { path: "/query/discard".to_owned(), message: "needs `replace`".to_owned() };
        return Err(ProblemResponse::invalid(vec![error]));
    }
    let node = parameters.iter().find(|(name, _)| name == "node").map(|(_, node)| node.as_str());
    let (_, state) = api.consensus.copy();
    let (volume, transfer) = plan::start_import(&state, &request(api, caller, text, node), replaces)?;
    let (transfers, to) = (&api.volume_transfers, place_of_copy(&volume, &transfer));
    let (change, not_imported) =
        (start_import(&volume, transfer.clone()), format!("{volume} was not imported, and is unchanged"));
    submit(api, caller, &state, change.clone(), true).await?;
    let archive = archive::checked(archive, is_dry_run).await;
    let archive = archive.map_err(|why| ProblemResponse::conflict(not_imported.clone()).because(why))?;
    if is_dry_run {
        return Ok(detail(api, &state, &Volume { phase: Phase::Importing(Box::new(transfer)), ..volume }));
    }
    let progress = transfers.track(to.volume.clone());
    submit(api, caller, &state, change, false).await?;
    // The definition may have another size than the last task had.
    let size = plan::defined_size(&state, &volume.owner, &volume.name).unwrap_or(volume.size);
    drop(state);
    let receive =
        async { api.agents.import_volume(&to, size, caller.grant == Grant::Admin, archive, &progress).await.map(drop) };
    match transfers.import(&volume.id, &transfer, discards, receive).await {
        Ok(()) => show(api, to.volume.as_str()),
        Err(ImportError::Transfer(error)) => Err(failure(not_imported, &error)),
        Err(ImportError::Aborted(why)) => {
            let aborted = ProblemResponse::conflict(not_imported).because(why).remedy("drover events");
            // A new leader aborts the uploads that the former one receives.
            let is_leader = api.consensus.leadership().borrow().is_me;
            Err(if is_leader { aborted } else { aborted.reason(api::ProblemReason::LeaderChanged) })
        }
    }
}

fn request<'a>(api: &Api, caller: &'a Caller, volume: &'a str, node: Option<&'a str>) -> Request<'a> {
    Request {
        grant: &caller.grant,
        volume,
        node,
        id: clock::new_id(),
        now: clock::now(),
        disks: api.launch_queue.borrow().disks(),
    }
}

/// Checks a change that was planned on `state`, and proposes it.
async fn submit(
    api: &Api,
    caller: &Caller,
    state: &ClusterState,
    change: VolumeChange,
    is_dry_run: bool,
) -> Result<(), ProblemResponse> {
    plan::check(state, &change)?;
    let command = Command::ChangeVolumes { change: Box::new(change), at: clock::now() };
    api.check_access(caller, std::slice::from_ref(&command))?;
    if !is_dry_run {
        api.propose(caller, command).await?;
    }
    Ok(())
}

fn detail(api: &Api, state: &ClusterState, volume: &Volume) -> VolumeDetail {
    VolumeDetail { api_version: ApiVersion, volume: view(api, state, volume), superseded: Vec::new() }
}

fn failure(what: String, error: &TransferError) -> ProblemResponse {
    let problem = match error {
        TransferError::Interrupted(_) | TransferError::Stalled(_) => {
            ProblemResponse::new(StatusCode::BAD_GATEWAY, code::NODE_SILENT, what)
        }
        TransferError::Failed(_) | TransferError::Repository(..) => ProblemResponse::conflict(what),
    };
    problem.because(error.to_string())
}

/// A value that is misspelt must not count as `false`: a dry run would change something.
pub(super) fn flag(parameters: &Parameters, name: &str) -> Result<bool, ProblemResponse> {
    match parameters.iter().find(|(other, _)| other == name).map(|(_, value)| value.as_str()) {
        None | Some("false" | "0") => Ok(false),
        Some("true" | "1" | "") => Ok(true),
        Some(_) => {
            let error = api::ValidationError { path: format!("/query/{name}"), message: "must be true or false".to_owned() };
            Err(ProblemResponse::invalid(vec![error]))
        }
    }
}
