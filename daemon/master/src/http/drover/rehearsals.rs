//! `/drover/v1/rehearsals`: starts a rehearsal, and makes the steps that its client requests. [`rehearsal_steps`] plans them.

use super::apply::rehearsed::{check_current, find};
use super::apply::{self, ApplyPlan};
use crate::clock;
use crate::config::Limits;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::decision::Decision;
use crate::http::preconditions::Preconditions;
use crate::http::problem::{ProblemResponse, parse};
use drover_api::drover::{
    ApiVersion, ApplyRequest, Rehearsal, RehearsalAction, RehearsalChanged, RehearsalRequest, RehearsalStep, Rehearsals,
    ValidationError,
};
use drover_consensus::{ProposeError, computing};
use drover_core::decide::change::Edit;
use drover_core::model::apps::rehearsal::{self, KEEP_MAX, LEASE, REPORT_BYTES_MAX, RehearsalChange, RehearsalStage, Report};
use drover_core::model::apps::rehearsal_path::{ID_DIGITS, group_of};
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::network::{EGRESS_MAX, Egress};
use drover_core::model::cluster::principal::Grant;
use drover_core::model::ids::{AppId, DeploymentId};
use drover_core::model::json;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::requests::access::{self, Object, Verb};
use drover_core::requests::rehearsal_steps::{self, StartError};
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;
use std::cmp::Reverse;

/// What a request has planned: its command, unless it changes nothing, and its response.
type Planned = (Option<Command>, RehearsalChanged);

pub(super) fn list(state: &ClusterState, grant: &Grant) -> Rehearsals {
    let records = state.rehearsals.values().sorted_by_key(|record| Reverse(record.started_at));
    let mut rehearsals = records.map(Rehearsal::from).collect_vec();
    // A viewer sees no command lines, and the output can have any data.
    if access::check(grant, Verb::Read, Object::Environments).is_err() {
        for test in rehearsals.iter_mut().filter_map(|one| one.report.as_mut()?.test.as_mut()) {
            (test.command, test.output) = (String::new(), String::new());
        }
    }
    Rehearsals { api_version: ApiVersion, rehearsals }
}

pub(super) async fn start(api: &Api, caller: &Caller, body: &[u8]) -> Result<RehearsalChanged, ProblemResponse> {
    let request: RehearsalRequest = parse(body)?;
    if request.has_test {
        access::check(&caller.grant, Verb::Write, Object::Exec)
            .map_err(|missing| ProblemResponse::forbidden(format!("a test runs a command in a task: {missing}")))?;
    }
    let production = plan_for_production(api, caller, &request.change)?;
    let id: String = clock::new_id().chars().take(ID_DIGITS).collect();
    carry_out(api, caller, |state| plan_start(state, &request, &production, &id, clock::now())).await
}

pub(super) async fn step(api: &Api, caller: &Caller, id: &str, body: &[u8]) -> Result<RehearsalChanged, ProblemResponse> {
    let step: RehearsalStep = parse(body)?;
    let production = step.change.as_ref().map(|change| plan_for_production(api, caller, change)).transpose()?;
    let plan = |state: &ClusterState| {
        let (commands, deployment) = (production.as_ref().map(|plan| plan.commands.as_slice()), clock::new_id());
        plan_step(state, find(state, id)?, &step, commands, api.config.limits, deployment, clock::now())
    };
    carry_out(api, caller, plan).await
}

/// For the fuzzer: plans the request in `body`, for the rehearsal with this id or for a new one.
pub(super) fn plan_on(state: &ClusterState, id: Option<&str>, body: &[u8], now: Timestamp) -> Result<Planned, ProblemResponse> {
    let for_production = |change: &ApplyRequest| apply::plan_on(state, &json::to_vec(change), now);
    let Some(id) = id else {
        let request: RehearsalRequest = parse(body)?;
        return plan_start(state, &request, &for_production(&request.change)?, &format!("{:08x}", now.0 & 0xffff_ffff), now);
    };
    let step: RehearsalStep = parse(body)?;
    let production = step.change.as_ref().map(for_production).transpose()?;
    let commands = production.as_ref().map(|plan| plan.commands.as_slice());
    plan_step(state, find(state, id)?, &step, commands, Limits::default(), format!("r{}", now.0), now)
}

/// Makes all checks of `apply`, so a rehearsal starts only for a change that its caller could make.
fn plan_for_production(api: &Api, caller: &Caller, change: &ApplyRequest) -> Result<ApplyPlan, ProblemResponse> {
    let (_, state) = api.consensus.copy();
    computing(usize::MAX, || apply::preview(api, caller, change, &Preconditions::default(), &state))
}

async fn carry_out(
    api: &Api,
    caller: &Caller,
    plan: impl Fn(&ClusterState) -> Result<Planned, ProblemResponse>,
) -> Result<RehearsalChanged, ProblemResponse> {
    let decide = |state: &ClusterState| {
        let (command, response) = plan(state)?;
        let Some(command) = command else { return Ok(Decision::Respond(response)) };
        Ok::<_, ProblemResponse>(Decision::Propose { commands: vec![command], response })
    };
    Ok(api.decide_exclusively(caller, decide).await?)
}

fn plan_start(
    state: &ClusterState,
    request: &RehearsalRequest,
    production: &ApplyPlan,
    id: &str,
    now: Timestamp,
) -> Result<Planned, ProblemResponse> {
    ProposeError::require(state.version, Feature::Rehearsals)?;
    let group = group_of(id).ok_or_else(|| ProblemResponse::internal("the id of the rehearsal is invalid"))?;
    let (mut egress, mut errors) = (Egress::default(), Vec::new());
    for entry in request.allow.iter().take(EGRESS_MAX) {
        errors.extend(egress.allow(entry).err().map(|why| invalid("/allow", format!("{entry}: {why}"))));
    }
    errors.extend(
        (request.allow.len() > EGRESS_MAX).then(|| invalid("/allow", format!("must have at most {EGRESS_MAX} entries"))),
    );
    errors.extend(production.response.secrets.iter().map(|name| {
        invalid("/secrets", format!("{name} would get a new value, and a rehearsal uses those of production; set it first with `drover secrets set {name}`"))
    }));
    let named: Vec<AppId> = request.change.apps.iter().filter_map(|app| AppId::parse(app["id"].as_str()?).ok()).collect_vec();
    let command = match rehearsal_steps::start(state, &named, &production.commands, group, egress, now) {
        Ok(command) if errors.is_empty() => command,
        Err(StartError::Volume(conflict)) if errors.is_empty() => {
            let problem = ProblemResponse::conflict("the data cannot be copied for a rehearsal now; nothing was changed");
            return Err(problem.because(conflict.to_string()).remedy("drover volumes list"));
        }
        Err(StartError::Cordoned(host)) if errors.is_empty() => {
            let problem = ProblemResponse::conflict("the copies of a rehearsal could not start now; nothing was changed");
            let because = format!("{host} has a volume that they need, and is cordoned or drained");
            return Err(problem.because(because).remedy(format!("drover nodes resume {host}")));
        }
        Ok(_) | Err(StartError::Volume(_) | StartError::Cordoned(_)) => return Err(ProblemResponse::invalid(errors)),
        Err(StartError::NoApps) => {
            errors.push(invalid("/apps", "must have an app: a rehearsal runs no jobs".to_owned()));
            return Err(ProblemResponse::invalid(errors));
        }
        Err(StartError::Obstacles(obstacles)) => {
            errors.extend(obstacles.into_iter().map(|(app, why)| match named.iter().position(|other| *other == app) {
                Some(index) => invalid(&format!("/apps/{index}"), format!("cannot be rehearsed: {why}")),
                None => invalid("/apps", format!("need a copy of {app}, which cannot be rehearsed: {why}")),
            }));
            return Err(ProblemResponse::invalid(errors));
        }
    };
    with_response(state, id, Some(command))
}

/// `production`: the commands of the step's `change`.
fn plan_step(
    state: &ClusterState,
    record: &rehearsal::Rehearsal,
    step: &RehearsalStep,
    production: Option<&[Command]>,
    limits: Limits,
    deployment: String,
    now: Timestamp,
) -> Result<Planned, ProblemResponse> {
    let (view, group) = (Rehearsal::from(record), record.group.clone());
    let respond = |change: Option<RehearsalChange>| {
        with_response(state, &view.id, change.map(|change| Command::ChangeRehearsal { change: Box::new(change), at: now }))
    };
    let missing = |path: &str| ProblemResponse::invalid(vec![invalid(path, "is required for this action".to_owned())]);
    let (edits, production) = match step.action {
        RehearsalAction::Renew => {
            let is_due = record.is_active() && record.report.is_none();
            return respond(is_due.then(|| RehearsalChange::ExtendRehearsal { group, until: now + LEASE, report: None }));
        }
        RehearsalAction::End => {
            let why = "a client has ended it".to_owned();
            return respond(record.is_active().then_some(RehearsalChange::EndRehearsal { group, why }));
        }
        RehearsalAction::Report => {
            let (given, keep) = (step.report.as_ref().ok_or_else(|| missing("/report"))?, Millis(step.keep_ms.unwrap_or(0)));
            let report = Report { has_passed: given.passed, json: json::to_string(given) };
            let too_large = invalid("/report", format!("must have at most {REPORT_BYTES_MAX} bytes"));
            let too_long = invalid("/keepMs", format!("must be at most {}", KEEP_MAX.0));
            let errors = [(report.json.len() > REPORT_BYTES_MAX, too_large), (keep > KEEP_MAX, too_long)];
            let errors = errors.into_iter().filter(|(applies, _)| *applies).map(|(_, error)| error).collect_vec();
            if !errors.is_empty() {
                return Err(ProblemResponse::invalid(errors));
            }
            let change = RehearsalChange::ExtendRehearsal { group, until: now + keep, report: Some(report) };
            return respond(record.report.is_none().then_some(change));
        }
        RehearsalAction::Start => (rehearsal_steps::copies(state, record), [].as_slice()),
        RehearsalAction::Change => {
            let production = production.ok_or_else(|| missing("/change"))?;
            (rehearsal_steps::edits(state, record, production), production)
        }
    };
    if record.stage != RehearsalStage::Open {
        let problem = ProblemResponse::conflict(format!("rehearsal {} is {}", view.id, view.state));
        return Err(if record.is_active() { problem } else { problem.because(record.why.clone()) });
    }
    check_current(state, record, production)?;
    let ids = |is_removed: bool| {
        edits.iter().filter(|(_, edit)| matches!(edit, Edit::Remove) == is_removed).map(|(id, _)| id.to_string()).collect_vec()
    };
    let (apps, removed) = (ids(false), ids(true));
    let plan = rehearsal_steps::deploy(state, edits, limits.of_apps(), DeploymentId::new(deployment), now)
        .map_err(|error| ProblemResponse::conflict("the copies cannot be deployed").because(error.to_string()))?;
    let is_change = !plan.changes.is_empty();
    let response = RehearsalChanged {
        deployment: is_change.then(|| plan.awaited_deployment().to_string()),
        version: is_change.then(|| plan.deployment.version.to_string()),
        apps,
        removed,
        test_in: step.change.as_ref().and(rehearsal_steps::tested_app(state, record, production)).map(|id| id.to_string()),
        ..response_with(view.clone())
    };
    // The contents of new files come with the commands for production.
    let contents =
        production.iter().flat_map(Command::members).filter(|command| matches!(command, Command::PutContents { .. }));
    let command = is_change.then(|| Command::Atomic(contents.cloned().chain([plan.command()]).collect_vec()));
    Ok((command, response))
}

/// The response has the rehearsal as it is after the command.
fn with_response(state: &ClusterState, id: &str, command: Option<Command>) -> Result<Planned, ProblemResponse> {
    let mut after = state.clone();
    if let Some(command) = &command {
        after.apply(command).result.map_err(ProposeError::Rejected)?;
    }
    Ok((command, response_with(Rehearsal::from(find(&after, id)?))))
}

fn response_with(rehearsal: Rehearsal) -> RehearsalChanged {
    let (apps, removed) = (Vec::new(), Vec::new());
    RehearsalChanged { api_version: ApiVersion, rehearsal, deployment: None, version: None, apps, removed, test_in: None }
}

fn invalid(path: &str, message: String) -> ValidationError {
    ValidationError { path: path.to_owned(), message }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    struct Cluster {
        state: ClusterState,
        now: Timestamp,
    }

    impl Cluster {
        fn apply(&mut self, request: &Value) -> Result<(), String> {
            self.now = self.now + Millis(1000);
            let plan = apply::plan_on(&self.state, request.to_string().as_bytes(), self.now).map_err(text)?;
            plan.commands.iter().for_each(|command| self.state.apply(command).result.unwrap());
            Ok(())
        }

        fn request(&mut self, id: Option<&str>, body: &Value) -> Result<RehearsalChanged, String> {
            self.now = self.now + Millis(1000);
            let (command, response) = plan_on(&self.state, id, body.to_string().as_bytes(), self.now).map_err(text)?;
            command.iter().for_each(|command| self.state.apply(command).result.unwrap());
            Ok(response)
        }
    }

    fn text(ProblemResponse { problem, .. }: ProblemResponse) -> String {
        let errors = problem.validation_errors.iter().map(|error| format!("{}: {}", error.path, error.message));
        [problem.error.clone()].into_iter().chain(errors).join("\n")
    }

    fn files(cmd: &str) -> Value {
        let file = json!({"path": "shop.ini", "text": cmd});
        json!({"force": true, "apps": [{"id": "/shop/web", "cmd": cmd, "network": "cluster", "files": [file]}]})
    }

    fn shop() -> Cluster {
        let mut cluster = Cluster { state: ClusterState::at_newest_version(), now: Timestamp(1_714_564_800_000) };
        cluster.apply(&files("v1")).unwrap();
        cluster
    }

    #[test]
    fn all_that_prevents_a_rehearsal_is_named_together() {
        let mut cluster = shop();
        cluster.apply(&json!({"apps": [{"id": "/shop/proxy", "cmd": "run"}]})).unwrap();
        let change = json!({"force": true, "apps": [{"id": "/shop/web", "cmd": "v2", "network": "host"}]});
        let errors = cluster.request(None, &json!({"change": change, "allow": ["example.org"]})).unwrap_err();
        for part in ["/allow: example.org: must be", "/apps: need a copy of /shop/proxy", "/apps/0: cannot be rehearsed"] {
            assert!(errors.contains(part), "{errors}");
        }
        assert!(cluster.state.rehearsals.is_empty());
    }

    #[test]
    fn production_gets_a_change_that_has_passed_unless_it_has_changed_meanwhile() {
        for (passed, meanwhile, expected) in
            [(true, None, None), (false, None, Some("has not passed")), (true, Some("v3"), Some("production has changed"))]
        {
            let (mut cluster, mut change) = (shop(), files("v2"));
            let Rehearsal { id, group, .. } = cluster.request(None, &json!({"change": change})).unwrap().rehearsal;
            let copy = format!("{group}/shop/web");
            assert_eq!(cluster.request(Some(&id), &json!({"action": "start"})).unwrap().apps, [copy.as_str()]);
            let changed = cluster.request(Some(&id), &json!({"action": "change", "change": change})).unwrap();
            assert_eq!((changed.deployment.is_some(), changed.test_in), (true, Some(copy)));
            assert_eq!(cluster.state.apps["/shop/web"].versions.len(), 1);

            let test = json!({"app": "/shop/web", "command": "psql", "elapsedMs": 1, "output": "rows"});
            let report = json!({"action": "report", "report": {"passed": passed, "elapsedMs": 1, "test": test}});
            cluster.request(Some(&id), &report).unwrap();
            let shows_output = |grant: &Grant| json::to_string(&list(&cluster.state, grant)).contains("rows");
            assert_eq!((shows_output(&Grant::Admin), shows_output(&Grant::Viewer)), (true, false));

            meanwhile.into_iter().for_each(|cmd| cluster.apply(&files(cmd)).unwrap());
            change["rehearsal"] = id.into();
            let error = cluster.apply(&change).err();
            assert_eq!(error.is_some(), expected.is_some(), "{error:?}");
            assert!(error.iter().zip(expected).all(|(error, part)| error.contains(part)), "{error:?}");
        }
    }
}
