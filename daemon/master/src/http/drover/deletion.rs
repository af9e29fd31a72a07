//! `POST /drover/v1/delete`: deletes the definitions that a client's files name, and lists their data. [`stack_deletion`] plans that.

use crate::clock;
use crate::config::Limits;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::decision::Decision;
use crate::http::problem::{ProblemResponse, parse};
use drover_api::drover::{ApiVersion, DeleteRequest, Deletion, StackPart, ValidationError};
use drover_core::model::cluster::principal::Grant;
use drover_core::model::ids::{AppId, BadName, DeploymentId, GroupId, JobName, NotifierName, OwnerName, SecretName};
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::volume::VolumeOwner;
use drover_core::requests::stack_deletion::{self, Part, Stack};
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::BTreeSet;

/// Most errors in a response.
const LISTED_MAX: usize = 100;

pub(super) async fn delete(api: &Api, caller: &Caller, body: &[u8]) -> Result<Deletion, ProblemResponse> {
    let request: DeleteRequest = parse(body)?;
    let stack = read(&request)?;
    let planned = |state: &ClusterState| plan(state, &stack, &caller.grant, api.config.limits, clock::new_id(), clock::now());
    if request.dry_run {
        let (commands, response) = planned(&api.consensus.copy().1)?;
        api.check_access(caller, &commands)?;
        return Ok(response);
    }
    let decide = |state: &ClusterState| {
        let (commands, response) = planned(state)?;
        Ok::<_, ProblemResponse>(if commands.is_empty() {
            Decision::Respond(response)
        } else {
            Decision::Propose { commands, response }
        })
    };
    Ok(api.decide_exclusively(caller, decide).await?)
}

/// For the fuzzer and tests: plans the request in `body`.
pub(super) fn plan_on(state: &ClusterState, body: &[u8], now: Timestamp) -> Result<(Vec<Command>, Deletion), ProblemResponse> {
    plan(state, &read(&parse(body)?)?, &Grant::Admin, Limits::default(), format!("d{}", now.0), now)
}

fn plan(
    state: &ClusterState,
    stack: &Stack,
    grant: &Grant,
    limits: Limits,
    deployment: String,
    now: Timestamp,
) -> Result<(Vec<Command>, Deletion), ProblemResponse> {
    let plan =
        stack_deletion::plan(state, stack, grant, limits.of_apps(), DeploymentId::new(deployment), now).map_err(|errors| {
            ProblemResponse::conflict("what the files define cannot be deleted; nothing was changed")
                .because(errors.iter().take(LISTED_MAX).join(". "))
                .remedy("change or delete what needs it first")
        })?;
    let shown = |parts: &[Part<'_>]| parts.iter().map(|part| to_api(state, part)).collect_vec();
    let response = Deletion {
        api_version: ApiVersion,
        definitions: shown(&plan.definitions),
        data: shown(&plan.data),
        kept: plan.kept.iter().map(|(part, why)| StackPart { reason: Some(why.clone()), ..to_api(state, part) }).collect_vec(),
        tasks: plan.tasks as u64,
    };
    Ok((plan.commands, response))
}

fn read(request: &DeleteRequest) -> Result<Stack, ProblemResponse> {
    fn all<T: Ord>(
        path: &str,
        names: impl Iterator<Item = Result<T, BadName>>,
        errors: &mut Vec<ValidationError>,
    ) -> BTreeSet<T> {
        let error = |bad: BadName| ValidationError { path: path.to_owned(), message: bad.0 };
        names.filter_map(|name| name.map_err(|bad| errors.push(error(bad))).ok()).collect()
    }
    let job = |(name, group): (&String, &String)| {
        let group = Some(GroupId::parse(group)?).filter(|group| *group != GroupId::root());
        Ok(VolumeOwner::Job { name: JobName::parse(name)?, group })
    };
    let mut errors = Vec::new();
    let mut workloads = all("/apps", request.apps.iter().map(|id| AppId::parse(id).map(VolumeOwner::App)), &mut errors);
    workloads.extend(all("/jobs", request.jobs.iter().map(job), &mut errors));
    let stack = Stack {
        workloads,
        notifiers: all("/notifiers", request.notifiers.iter().map(|name| NotifierName::parse(name)), &mut errors),
        secrets: all("/secrets", request.secrets.iter().map(|name| SecretName::resolve(name, &GroupId::root())), &mut errors),
        groups: all("/groups", request.groups.iter().map(|id| GroupId::parse(id)), &mut errors),
        owner: all("/owner", request.owner.iter().map(|name| OwnerName::parse(name)), &mut errors).pop_first(),
    };
    errors.truncate(LISTED_MAX);
    if errors.is_empty() { Ok(stack) } else { Err(ProblemResponse::invalid(errors)) }
}

fn to_api(state: &ClusterState, part: &Part<'_>) -> StackPart {
    let named = |kind: &str, name: &str| StackPart {
        kind: kind.to_owned(),
        name: name.to_owned(),
        id: name.to_owned(),
        ..StackPart::default()
    };
    match part {
        Part::App(id) => named("app", id.as_str()),
        Part::Job(name) => named("job", name.as_str()),
        Part::Notifier(name) => named("notifier", name.as_str()),
        Part::Secret(name) => named("secret", name.as_str()),
        Part::Volume(volume) => {
            let tag = state.copies.get(&volume.id).map(|_| format!("@{}", volume.tag())).unwrap_or_default();
            let (id, node) = (format!("{}{tag}", volume.id.stem()), Some(volume.host.clone()));
            StackPart { id, node, ..named("volume", &format!("{volume}{tag}")) }
        }
        Part::Backups(record) => StackPart {
            id: record.subject.key(),
            count: Some(record.all().count() as u64),
            ..named("backups", &record.subject.to_string())
        },
    }
}
