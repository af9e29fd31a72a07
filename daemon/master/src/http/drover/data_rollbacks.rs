//! `POST /drover/v1/rollbacks/{id}`: returns an app to kept data, and to the version that belongs to it. [`data_rollback`] plans that.

use crate::clock;
use crate::config::Limits;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::decision::Decision;
use crate::http::problem::{ProblemResponse, parse};
use drover_api::drover::{ApiVersion, DataRollback, DataRollbackRequest, KeptData};
use drover_consensus::ProposeError;
use drover_core::decide::change::ChangeError;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::ids::{AppId, DeploymentId};
use drover_core::model::time::Timestamp;
use drover_core::requests::data_rollback::{self, Error, Request};
use drover_core::state::{ClusterState, Command, KeptSet};
use itertools::Itertools;

pub(super) async fn handle(api: &Api, caller: &Caller, path: &str, body: &[u8]) -> Result<DataRollback, ProblemResponse> {
    let request: DataRollbackRequest = parse(body)?;
    let planned = |state: &ClusterState| plan(state, path, &request, api.config.limits, clock::new_id(), clock::now());
    if request.dry_run {
        let (command, response) = planned(&api.consensus.copy().1)?;
        api.check_access(caller, &[command])?;
        return Ok(DataRollback { version: None, deployment: None, ..response });
    }
    let decide = |state: &ClusterState| {
        planned(state).map(|(command, response)| Decision::Propose { commands: vec![command], response })
    };
    Ok(api.decide_exclusively(caller, decide).await?)
}

/// For the fuzzer and tests: plans the request in `body`.
pub(super) fn plan_on(state: &ClusterState, path: &str, body: &[u8], now: Timestamp) -> Result<Command, ProblemResponse> {
    Ok(plan(state, path, &parse(body)?, Limits::default(), format!("d{}", now.0), now)?.0)
}

fn plan(
    state: &ClusterState,
    path: &str,
    request: &DataRollbackRequest,
    limits: Limits,
    deployment: String,
    now: Timestamp,
) -> Result<(Command, DataRollback), ProblemResponse> {
    ProposeError::require(state.version, Feature::KeptData)?;
    let record = AppId::parse(path).ok().and_then(|id| state.apps.get(&id));
    let record = record.ok_or_else(|| ProblemResponse::not_found(format!("app {path}")).remedy("drover apps list"))?;
    let (version, set, force) = (request.version.as_deref(), request.data.as_deref(), request.force);
    let request = Request { version, set, force, deployment: DeploymentId::new(deployment), now };
    let id = &record.app.id;
    let plan = data_rollback::plan(state, record, limits.of_apps(), request).map_err(|error| problem(id, error))?;
    let is_redefined = !plan.apps.changes.is_empty();
    let response = DataRollback {
        api_version: ApiVersion,
        data: view(&plan.set),
        others: plan.others.iter().map(view).collect_vec(),
        warnings: plan.warnings,
        version: is_redefined.then(|| plan.apps.deployment.version.into()),
        deployment: is_redefined.then(|| plan.apps.awaited_deployment().to_string()),
    };
    Ok((plan.command, response))
}

fn view(KeptSet { kept, copies }: &KeptSet<'_>) -> KeptData {
    let volumes = copies.iter().map(ToString::to_string).sorted().collect_vec();
    KeptData { id: kept.set.clone(), version: kept.version.into(), at: kept.at.into(), until: kept.until.into(), volumes }
}

fn problem(id: &AppId, error: Error) -> ProblemResponse {
    let unchanged = ProblemResponse::conflict(format!("{id} cannot return to kept data; nothing was changed"));
    match error {
        Error::NoData(kept) if kept.is_empty() => unchanged
            .because("it has none: rollout.keepData was not set before its last new version, a rollback has used the copy, or it has expired")
            .remedy(format!("drover backups list {id}")),
        Error::NoData(kept) => {
            let kept = kept.iter().map(|(set, version)| format!("{set} of version {version}")).join(", and ");
            unchanged.because(format!("it only has the data {kept}"))
        }
        Error::Cordoned(ref host) => unchanged.because(error.to_string()).remedy(format!("drover nodes resume {host}")),
        Error::MayRun(why) => unchanged.because(why).remedy("wait until that node is up, or repeat the command with --force"),
        Error::Volume(conflict) => unchanged.because(conflict.to_string()).remedy("drover volumes list"),
        Error::Apps(ChangeError::Locked(deployments)) => unchanged
            .because(format!("the deployment {} is at work there", deployments.iter().join(", ")))
            .remedy("repeat the command with --force, which cancels that deployment"),
        Error::Apps(error) => unchanged.because(format!("its definition cannot be restored: {error}")),
    }
}
