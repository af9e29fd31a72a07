//! The handler of each route of drover's own API.

use super::operations::{raise_version, remove_framework, remove_master, remove_node, run_job, start_run, stop_task};
use super::{
    agent_details, apply, backups, certificates, closures, data_rollbacks, deletion, drains, files, graph, history, images,
    join_tokens, logs, machines, network_test, notifiers, one_offs, plan, principals, rebalance, rehearsals, repairs, roles,
    rollouts, rotation, runs, schedule, secrets, services, settings, state, traffic, upgrades, volumes, why, why_framework,
};
use crate::clock;
use crate::http::access::session;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::preconditions::Preconditions;
use crate::http::problem::{ProblemResponse, parse};
use crate::http::request::{prefers, query};
use crate::http::response::json;
use crate::http::routing::PathParameters;
use crate::views;
use bytes::Bytes;
use drover_api::routes::{self as r, Call, Drover};
use drover_consensus::computing;
use drover_core::leader::LaunchQueue;
use drover_core::model::cluster::principal::Grant;
use drover_core::model::ids::FrameworkId;
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, Command};
use drover_transport::client::Body;
use hyper::http::request::Parts;
use hyper::{Response, StatusCode};
use serde::Serialize;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;

/// Handles a request that the rule of its route allows.
pub(in crate::http) async fn handle(
    api: &Arc<Api>,
    caller: &Caller,
    route: Drover,
    path: &PathParameters,
    head: &Parts,
    body: Bytes,
) -> Response<Body> {
    respond(api, caller, route, path, head, body).await.unwrap_or_else(Response::from)
}

/// Handles the routes whose body is read while it arrives.
pub(in crate::http) async fn upload(
    api: &Api,
    caller: &Caller,
    route: r::Id,
    [id, _]: &PathParameters,
    head: &Parts,
    body: Body,
) -> Response<Body> {
    if route == r::UploadClosures::ID {
        let receipt = closures::upload(api, caller, body).await;
        return receipt.and_then(|receipt| ok::<r::UploadClosures>(&receipt)).unwrap_or_else(Response::from);
    }
    let imported = volumes::import(api, caller, id, &query(head), body).await;
    imported.and_then(|volume| ok::<r::ImportVolume>(&volume)).unwrap_or_else(Response::from)
}

async fn respond(
    api: &Arc<Api>,
    caller: &Caller,
    route: Drover,
    [id, second_id]: &PathParameters,
    head: &Parts,
    body: Bytes,
) -> Result<Response<Body>, ProblemResponse> {
    let parameters = query(head);
    match route {
        Drover::ShowStatus => ok::<r::ShowStatus>(&run_blocking(api, views::status).await),
        Drover::ListApps => {
            let has_progress = volumes::flag(&parameters, "progress")?;
            ok::<r::ListApps>(&run_blocking(api, move |api| views::apps(api, &parameters, has_progress)).await?)
        }
        Drover::ShowApp => {
            let mut app = views::app(api, &app_id(id), volumes::flag(&parameters, "progress")?)?;
            images::add_progress_to_rollout(api, app.rollout.as_mut()).await;
            ok::<r::ShowApp>(&app)
        }
        Drover::ChangeRollout => ok::<r::ChangeRollout>(&rollouts::handle(api, caller, &app_id(id), &body).await?),
        Drover::RollBackData => ok::<r::RollBackData>(&data_rollbacks::handle(api, caller, &app_id(id), &body).await?),
        Drover::QueueOneOff => ok::<r::QueueOneOff>(&one_offs::handle(api, caller, &app_id(id), &body).await?),
        Drover::Rebalance => ok::<r::Rebalance>(&rebalance::handle(api, caller, &body).await?),
        Drover::ShowLosses | Drover::PlanLosses => {
            let (caller, body) = (caller.clone(), (route == Drover::PlanLosses).then_some(body));
            let losses = move |api: &Api| plan::node_losses::handle(api, &caller, &parameters, body.as_deref());
            ok::<r::ShowLosses>(&run_alone(api, &api.loss_query_lock, losses).await?)
        }
        Drover::ListNodes => ok::<r::ListNodes>(&run_blocking(api, move |api| views::nodes(api, &parameters)).await?),
        Drover::ListTasks => ok::<r::ListTasks>(&run_blocking(api, move |api| views::tasks(api, &parameters)).await?),
        Drover::ShowTask => ok::<r::ShowTask>(&agent_details::task_detail(api, caller, id).await?),
        Drover::ShowUsage => ok::<r::ShowUsage>(&agent_details::usage_history(api, &parameters).await?),
        Drover::ShowTraffic => ok::<r::ShowTraffic>(&traffic::of_app(api, &app_id(id)).await?),
        Drover::StopTask => ok::<r::StopTask>(&stop_task(api, caller, id).await?),
        Drover::Apply => {
            let preconditions = Preconditions::from_headers(&head.headers);
            let mut apply = pin!(apply::apply(api, caller, &preconditions, &body));
            // It computes between all its waits.
            let applied = poll_fn(|context| computing(body.len(), || apply.as_mut().poll(context))).await?;
            ok::<r::Apply>(&if prefers(&head.headers, "return=minimal") { apply::without_unchanged(applied) } else { applied })
        }
        Drover::ShowFiles => ok::<r::ShowFiles>(&api.read(|state| files::show(state, &caller.grant, &parameters))?),
        Drover::Plan => ok::<r::Plan>(&plan::plan(api, caller, &body).await?),
        Drover::ListRehearsals => ok::<r::ListRehearsals>(&api.read(|state| rehearsals::list(state, &caller.grant))),
        Drover::StartRehearsal => ok::<r::StartRehearsal>(&rehearsals::start(api, caller, &body).await?),
        Drover::ChangeRehearsal => ok::<r::ChangeRehearsal>(&rehearsals::step(api, caller, id, &body).await?),
        Drover::DeleteStack => ok::<r::DeleteStack>(&deletion::delete(api, caller, &body).await?),
        Drover::ListJobs => ok::<r::ListJobs>(&run_blocking(api, move |api| views::jobs(api, &parameters)).await?),
        Drover::ShowJob => ok::<r::ShowJob>(&views::job(api, id)?),
        Drover::ShowHistory => {
            let (id, filter) = (id.clone(), history::run_filter(&parameters, clock::now())?);
            ok::<r::ShowHistory>(&query_jobs(api, move |api| history::of_job(api, &id, &filter)).await?)
        }
        Drover::ListChanges => {
            let filter = history::change_filter(&parameters)?;
            let mut found = run_blocking(api, move |api| api.history.reader().changes(&filter, clock::now())).await;
            found.changes.iter_mut().for_each(|change| drover_api::earlier_releases::add_version(&mut change.event));
            ok::<r::ListChanges>(&found)
        }
        Drover::RunJob => ok::<r::RunJob>(&run_job(api, caller, id, &body).await?),
        Drover::RerunJob => ok::<r::RerunJob>(&repairs::carry_out(api, caller, id, &body, repairs::rerun).await?),
        Drover::SkipJob => ok::<r::SkipJob>(&repairs::carry_out(api, caller, id, &body, repairs::skip).await?),
        Drover::BackfillJob => ok::<r::BackfillJob>(&repairs::carry_out(api, caller, id, &body, repairs::backfill).await?),
        Drover::CancelRepair => ok::<r::CancelRepair>(&repairs::carry_out(api, caller, id, &body, repairs::cancel).await?),
        Drover::ShowSchedule => ok::<r::ShowSchedule>(&api.read(|state| schedule::upcoming(state, &parameters, clock::now()))?),
        Drover::ListRuns => {
            let timeline = runs::TimelineQuery::new(&parameters, clock::now())?;
            // Each batch of jobs is read from a new copy of the state.
            ok::<r::ListRuns>(
                &query_jobs(api, move |api| {
                    timeline.run(&api.history.reader(), |read_batch| api.read(|state| read_batch(state)))
                })
                .await,
            )
        }
        Drover::ShowGraph => {
            let graph = move |api: &Api| graph::find(&api.consensus.copy().1, &parameters, clock::now());
            ok::<r::ShowGraph>(&query_jobs(api, move |api| graph(api).map(graph::Graph::lay_out)).await?)
        }
        Drover::ListSecrets => ok::<r::ListSecrets>(&run_blocking(api, secrets::list).await),
        Drover::SetSecret => ok::<r::SetSecret>(&secrets::set(api, caller, id, &body).await?),
        Drover::GenerateSecret => ok::<r::GenerateSecret>(&secrets::generate(api, caller, id, &body).await?),
        Drover::DeleteSecret => ok::<r::DeleteSecret>(&secrets::delete(api, caller, id).await?),
        Drover::ListNotifiers => ok::<r::ListNotifiers>(&run_blocking(api, notifiers::list).await),
        Drover::ShowNotifier => ok::<r::ShowNotifier>(&notifiers::show(api, id)?),
        Drover::TestNotifier => ok::<r::TestNotifier>(&notifiers::test(api, caller, id).await?),
        Drover::DeleteNotifier => ok::<r::DeleteNotifier>(&notifiers::delete(api, caller, id).await?),
        Drover::ListFrameworks => ok::<r::ListFrameworks>(&run_blocking(api, views::frameworks).await),
        Drover::RemoveFramework => ok::<r::RemoveFramework>(&remove_framework(api, caller, id).await?),
        Drover::ListOffers => ok::<r::ListOffers>(&run_blocking(api, views::offers).await),
        Drover::ListRoles => ok::<r::ListRoles>(&run_blocking(api, views::roles).await),
        Drover::ChangeRoles => {
            roles::change(api, caller, &body).await?;
            ok::<r::ChangeRoles>(&run_blocking(api, views::roles).await)
        }
        Drover::ListServices => services::services(api, &parameters),
        Drover::ShowNetwork => {
            ok::<r::ShowNetwork>(&run_blocking(api, |api| api.read(|state| views::network(state, &api.config.network))).await)
        }
        Drover::TestNetwork => ok::<r::TestNetwork>(&network_test::run(api, &parameters).await?),
        Drover::ListEdges => ok::<r::ListEdges>(&services::edges(api)),
        Drover::AdmitEdge => ok::<r::AdmitEdge>(&services::admit_edge(api, caller, id, true).await?),
        Drover::WithdrawEdge => ok::<r::WithdrawEdge>(&services::admit_edge(api, caller, id, false).await?),
        Drover::ListUrls => ok::<r::ListUrls>(&run_blocking(api, move |api| views::urls(api, &parameters)).await),
        Drover::ShowSettings => ok::<r::ShowSettings>(&settings::show(api).await),
        Drover::ChangeSettings => ok::<r::ChangeSettings>(&settings::change(api, caller, &body).await?),
        Drover::ListCertificates => ok::<r::ListCertificates>(&run_blocking(api, views::certificates).await),
        Drover::RetryCertificate => {
            certificates::retry(api, caller, id).await?;
            ok::<r::RetryCertificate>(&run_blocking(api, views::certificates).await)
        }
        Drover::ListTargets => ok::<r::ListTargets>(&services::prometheus(api, &parameters)?),
        Drover::ListMasters => ok::<r::ListMasters>(&views::masters(api)),
        Drover::ShowState => ok::<r::ShowState>(&state::digest(api).await),
        Drover::Snapshot => state::snapshot(api).await,
        Drover::RemoveNode => ok::<r::RemoveNode>(&remove_node(api, caller, id, &body).await?),
        Drover::CordonNode => ok::<r::CordonNode>(&drains::change(api, caller, id, route, &body).await?),
        Drover::DrainNode => ok::<r::DrainNode>(&drains::change(api, caller, id, route, &body).await?),
        Drover::ResumeNode => ok::<r::ResumeNode>(&drains::change(api, caller, id, route, &body).await?),
        Drover::PreviewDrain => {
            let id = id.clone();
            let preview = move |api: &Api| api.read(|state| drains::preview(state, &id, &parameters, clock::now()));
            ok::<r::PreviewDrain>(&run_blocking(api, preview).await?)
        }
        Drover::ShowUpgrade => ok::<r::ShowUpgrade>(&run_blocking(api, upgrades::show).await),
        Drover::StartUpgrade => ok::<r::StartUpgrade>(&upgrades::start(api, caller, &body).await?),
        Drover::CancelUpgrade => ok::<r::CancelUpgrade>(&upgrades::cancel(api, caller, &body).await?),
        Drover::ListImages => ok::<r::ListImages>(&images::list(api, id).await?),
        Drover::PullImage => ok::<r::PullImage>(&images::pull(api, id, &body).await?),
        Drover::PruneImages => ok::<r::PruneImages>(&images::prune(api, id).await?),
        Drover::ShowImageOperation => ok::<r::ShowImageOperation>(&images::operation(api, id, second_id).await?),
        Drover::ListBackups => {
            ok::<r::ListBackups>(&run_blocking(api, move |api| views::backups::list(api, &parameters)).await)
        }
        Drover::SetDestination => ok::<r::SetDestination>(&backups::destination::set(api, caller, &body).await?),
        Drover::MakeRecoveryKey => ok::<r::MakeRecoveryKey>(&backups::destination::new_key()),
        Drover::RemoveDestination => ok::<r::RemoveDestination>(&backups::destination::remove(api, caller).await?),
        Drover::CreateBackups => ok::<r::CreateBackups>(&backups::create(api, caller, &body)?),
        Drover::CheckBackups => ok::<r::CheckBackups>(&backups::check(api, caller, &body)?),
        Drover::CancelBackups => ok::<r::CancelBackups>(&backups::cancel(api, caller, &body).await?),
        Drover::DeleteBackups => ok::<r::DeleteBackups>(&backups::deletion::start(api, caller, &body)?),
        Drover::RestoreBackup => ok::<r::RestoreBackup>(&backups::restore::start(api, caller, &body).await?),
        Drover::ListVolumes => ok::<r::ListVolumes>(&run_blocking(api, move |api| volumes::list(api, &parameters)).await?),
        Drover::ShowVolume => ok::<r::ShowVolume>(&volumes::show(api, id)?),
        Drover::DeleteVolume => ok::<r::DeleteVolume>(&volumes::delete(api, caller, id, &parameters).await?),
        Drover::MoveVolume => ok::<r::MoveVolume>(&volumes::start_move(api, caller, id, &body).await?),
        Drover::AdoptVolume => ok::<r::AdoptVolume>(&volumes::adopt(api, caller, id).await?),
        Drover::PromoteStandby => ok::<r::PromoteStandby>(&volumes::promote(api, caller, id, &parameters).await?),
        Drover::CancelMove => ok::<r::CancelMove>(&volumes::cancel(api, caller, id).await?),
        Drover::ShowOnlyFile => ok::<r::ShowOnlyFile>(&volumes::only_file(api, caller, id).await?),
        Drover::ExportVolume => volumes::export(api, caller, id).await,
        Drover::ImportVolume | Drover::UploadClosures => Err(ProblemResponse::internal("an upload is not read into memory")),
        Drover::ListClosures => ok::<r::ListClosures>(&closures::list(api).await?),
        Drover::OfferClosures => ok::<r::OfferClosures>(&closures::offer(api, &body).await?),
        Drover::RemoveMaster => ok::<r::RemoveMaster>(&remove_master(api, caller, id).await?),
        Drover::ShowMachine => ok::<r::ShowMachine>(&machines::show(api, id)?),
        Drover::RetireMachine => ok::<r::RetireMachine>(&machines::retire(api, caller, id, &body).await?),
        Drover::RaiseVersion => ok::<r::RaiseVersion>(&raise_version(api, caller, &body).await?),
        Drover::ShowRotation => ok::<r::ShowRotation>(&run_blocking(api, views::rotation::status).await),
        Drover::RotateKeys => ok::<r::RotateKeys>(&rotation::rotate(api, caller, &body).await?),
        Drover::RemoveCompromised => ok::<r::RemoveCompromised>(
            &rotation::remove_compromised(api, caller, id, volumes::flag(&parameters, "force")?).await?,
        ),
        Drover::TakeRecoveryKey => ok::<r::TakeRecoveryKey>(&rotation::take_recovery_key(api, caller, &body).await?),
        Drover::WhyApp => ok::<r::WhyApp>(&why::app(api, &app_id(id), &parameters).await?),
        Drover::WhyJob => ok::<r::WhyJob>(&why::job(api, id, &parameters).await?),
        Drover::WhyTask => ok::<r::WhyTask>(&why::task(api, id, &parameters).await?),
        Drover::WhyFramework => {
            let id = FrameworkId::new(id.as_str());
            ok::<r::WhyFramework>(&run_blocking(api, move |api| why_framework::explain(api, &id)).await?)
        }
        Drover::ListTokens => ok::<r::ListTokens>(&api.read(join_tokens::list)),
        Drover::CreateToken => ok::<r::CreateToken>(&join_tokens::create(api, caller, &body).await?),
        Drover::RevokeToken => ok::<r::RevokeToken>(&join_tokens::revoke(api, caller, id).await?),
        Drover::Logs | Drover::ResumeLogs => logs::stream(api, &parameters, &body),
        Drover::WhoAmI => ok::<r::WhoAmI>(&caller.who_am_i()),
        Drover::CreateLink => ok::<r::CreateLink>(&session::create_link(api, caller, parse(&body)?)?),
        Drover::RedeemLink => ok::<r::RedeemLink>(&session::redeem_link(api, &parse(&body)?)?),
        Drover::ListAccess => ok::<r::ListAccess>(&api.read(principals::list)),
        Drover::GrantAccess => ok::<r::GrantAccess>(&principals::create(api, caller, &body).await?),
        Drover::ListCreatedTokens => ok::<r::ListCreatedTokens>(&api.read(|state| principals::created(state, id))),
        Drover::RevokeAccess => {
            ok::<r::RevokeAccess>(&principals::revoke(api, caller, id, volumes::flag(&parameters, "recursive")?).await?)
        }
    }
}

/// Generated clients also send the first slash, percent-encoded.
fn app_id(parameter: &str) -> String {
    format!("/{}", parameter.trim_start_matches('/'))
}

/// The response with the type and the status of a row.
fn ok<C: Call<Response: Serialize>>(body: &C::Response) -> Result<Response<Body>, ProblemResponse> {
    Ok(json(StatusCode::from_u16(C::ID.route().statuses[0]).expect("rows have valid statuses"), body))
}

/// Runs a query that looks at all jobs. These take long, so only one runs at a time.
async fn query_jobs<T: Send + 'static>(api: &Arc<Api>, query: impl FnOnce(&Api) -> T + Send + 'static) -> T {
    run_alone(api, &api.job_query_lock, query).await
}

/// Runs a query after the others with this lock, also those whose clients have left.
async fn run_alone<T: Send + 'static>(
    api: &Arc<Api>,
    lock: &Arc<tokio::sync::Mutex<()>>,
    query: impl FnOnce(&Api) -> T + Send + 'static,
) -> T {
    let guard = Arc::clone(lock).lock_owned().await;
    let query = move |api: &Api| {
        let result = query(api);
        drop(guard);
        result
    };
    run_blocking(api, query).await
}

/// Runs a query that takes milliseconds in a large cluster on a blocking thread, so that other requests do not wait for it.
async fn run_blocking<T: Send + 'static>(api: &Arc<Api>, query: impl FnOnce(&Api) -> T + Send + 'static) -> T {
    let api = Arc::clone(api);
    tokio::task::spawn_blocking(move || query(&api)).await.expect("queries do not panic")
}

/// For the fuzzer: the result of a request on a given state, for routes that need no more than that. It is the error if the request
/// is rejected, otherwise the commands that it proposes. Those of `POST tokens` and `POST access` are left out: they contain the
/// hash of a random token.
pub(in crate::http) fn decide_on(
    state: &ClusterState,
    route: Drover,
    [id, _]: &PathParameters,
    head: &Parts,
    body: &[u8],
    now: Timestamp,
) -> (StatusCode, Vec<u8>, Vec<Command>) {
    let repair = repairs::Input { state, history: &drover_history::Reader::default(), name: id, body, now };
    #[rustfmt::skip]
    let result = match route {
        Drover::CreateToken => join_tokens::read_request(body).map(|_| Vec::new()),
        Drover::GrantAccess => principals::read_request(body).map(|_| Vec::new()),
        Drover::SetSecret => secrets::read_value(body).map(|_| Vec::new()),
        Drover::RunJob => start_run(state, id, body, now).map(|command| vec![command]),
        Drover::RerunJob => repairs::rerun(&repair).map(|planned| Vec::from_iter(planned.command)),
        Drover::SkipJob => repairs::skip(&repair).map(|planned| Vec::from_iter(planned.command)),
        Drover::BackfillJob => repairs::backfill(&repair).map(|planned| Vec::from_iter(planned.command)),
        Drover::CancelRepair => repairs::cancel(&repair).map(|planned| Vec::from_iter(planned.command)),
        Drover::Apply => apply::plan_on(state, body, now).map(|plan| plan.commands),
        Drover::Plan => apply::plan_on(state, body, now).map(|plan| plan::describe(state, &plan)).map(|_| Vec::new()),
        Drover::StartRehearsal => rehearsals::plan_on(state, None, body, now).map(|(command, _)| Vec::from_iter(command)),
        Drover::ChangeRehearsal => rehearsals::plan_on(state, Some(id.as_str()), body, now).map(|(command, _)| Vec::from_iter(command)),
        Drover::DeleteStack => deletion::plan_on(state, body, now).map(|(commands, _)| commands),
        Drover::ShowFiles => files::show(state, &Grant::Admin, &query(head)).map(|_| Vec::new()),
        Drover::ChangeRollout => rollouts::plan(state, &app_id(id), body, now).map(|(command, _)| Vec::from_iter(command)),
        Drover::RollBackData => data_rollbacks::plan_on(state, &app_id(id), body, now).map(|command| vec![command]),
        Drover::QueueOneOff => one_offs::plan(state, &app_id(id), body, "0", now).map(|(command, _)| vec![command]),
        Drover::Rebalance => rebalance::plan(state, &Grant::Admin, body, now).map(|(command, _)| Vec::from_iter(command)),
        Drover::ShowLosses => plan::node_losses::describe(state, &LaunchQueue::default(), &[], &[], &query(head), now).map(|_| Vec::new()),
        Drover::PlanLosses => apply::plan_on(state, body, now)
            .and_then(|plan| plan::node_losses::describe(state, &LaunchQueue::default(), &plan.commands, &[], &query(head), now)).map(|_| Vec::new()),
        Drover::ChangeRoles => roles::plan_on(state, body, now),
        Drover::ChangeSettings => settings::plan(state, body, now),
        Drover::CordonNode | Drover::DrainNode | Drover::ResumeNode => {
            drains::plan(state, id, route, body, now).map(|command| vec![command])
        }
        Drover::PreviewDrain => drains::preview(state, id, &query(head), now).map(|_| Vec::new()),
        Drover::StartUpgrade => upgrades::plan(state, body, String::new(), now).map(|_| Vec::new()),
        Drover::CancelUpgrade => upgrades::plan_cancellation(state, body, now).map(|command| vec![command]),
        Drover::SetDestination => backups::destination::read_request(body).map(|_| Vec::new()),
        Drover::RotateKeys => rotation::read_request(body).map(|_| Vec::new()),
        Drover::RestoreBackup => parse(body).and_then(|request| backups::restore::pairs(state, &request)).map(|_| Vec::new()),
        Drover::DeleteBackups => parse(body).and_then(|request| backups::deletion::plan(state, &request)).map(|_| Vec::new()),
        Drover::OfferClosures => closures::read_offer(body).map(|_| Vec::new()),
        Drover::PullImage => images::read_request(body).map(|_| Vec::new()),
        Drover::ShowSchedule => schedule::upcoming(state, &query(head), now).map(|_| Vec::new()),
        Drover::ListRuns => {
            let timeline = runs::TimelineQuery::new(&query(head), now);
            timeline.map(|timeline| timeline.run(&drover_history::Reader::default(), |read_batch| read_batch(state))).map(|_| Vec::new())
        }
        Drover::ShowHistory => history::run_filter(&query(head), now).map(|_| Vec::new()),
        Drover::ListChanges => history::change_filter(&query(head)).map(|_| Vec::new()),
        Drover::ShowGraph => graph::find(state, &query(head), now).map(graph::Graph::lay_out).map(|_| Vec::new()),
        Drover::Logs | Drover::ResumeLogs => logs::parse(&query(head), body).map(|_| Vec::new()),
        // Their handlers need a running master.
        Drover::ShowStatus | Drover::ListApps | Drover::ShowApp | Drover::ListNodes | Drover::ListTasks | Drover::ShowTask
        | Drover::ShowUsage | Drover::StopTask | Drover::ListJobs | Drover::ShowJob | Drover::ListFrameworks
        | Drover::RemoveFramework | Drover::ListOffers | Drover::ListRoles | Drover::ListServices | Drover::ListEdges
        | Drover::AdmitEdge | Drover::WithdrawEdge | Drover::ListUrls | Drover::ShowSettings
        | Drover::ListTargets | Drover::ListMasters | Drover::ShowState | Drover::Snapshot | Drover::RemoveNode
        | Drover::ListImages | Drover::PruneImages | Drover::ShowImageOperation | Drover::RemoveMaster | Drover::RaiseVersion
        | Drover::ListVolumes | Drover::ShowVolume | Drover::DeleteVolume | Drover::MoveVolume | Drover::CancelMove | Drover::PromoteStandby | Drover::AdoptVolume
        | Drover::ShowRotation | Drover::RemoveCompromised | Drover::TakeRecoveryKey
        | Drover::ListBackups | Drover::CreateBackups | Drover::CheckBackups | Drover::RemoveDestination | Drover::CancelBackups
        | Drover::ListClosures | Drover::UploadClosures | Drover::ShowTraffic | Drover::MakeRecoveryKey
        | Drover::ShowMachine | Drover::RetireMachine | Drover::ListRehearsals
        | Drover::ShowOnlyFile | Drover::ExportVolume | Drover::ImportVolume | Drover::ShowNetwork | Drover::ShowUpgrade | Drover::TestNetwork
        | Drover::ListSecrets | Drover::GenerateSecret | Drover::DeleteSecret | Drover::ListCertificates | Drover::RetryCertificate
        | Drover::ListNotifiers | Drover::ShowNotifier | Drover::TestNotifier | Drover::DeleteNotifier
        | Drover::WhyApp | Drover::WhyJob | Drover::WhyTask | Drover::WhyFramework | Drover::ListTokens | Drover::RevokeToken
        | Drover::WhoAmI | Drover::CreateLink | Drover::RedeemLink | Drover::ListAccess | Drover::ListCreatedTokens | Drover::RevokeAccess => Err(ProblemResponse::not_found(head.uri.path())),
    };
    match result {
        Ok(commands) => (StatusCode::OK, Vec::new(), commands),
        Err(ProblemResponse { status, problem }) => (status, drover_core::model::json::to_vec(&problem), Vec::new()),
    }
}
