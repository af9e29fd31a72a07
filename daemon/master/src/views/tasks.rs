//! `GET /tasks`: the tasks that are running, or may be on an unreachable node.

use crate::agents::UsageOfNodes;
use crate::clock;
use crate::http::api::Api;
use crate::http::listing::{ListQuery, Listed, contains};
use crate::http::problem::ProblemResponse;
use drover_api::drover::{
    Amounts, ApiVersion, Task, TaskHealth, TaskState, TaskVolume, Tasks, Use, ValidationError, health_cause,
};
use drover_core::decide::settling::Settling;
use drover_core::model::apps::instance::Instance;
use drover_core::model::ids::{AgentId, AppId, JobName};
use drover_core::model::tasks::health::Verdict;
use drover_core::model::tasks::task::{self, Workload};
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::volume::VolumeRequest;
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// The state of a running task whose health checks fail.
const FAILING: &str = "failing";

pub(crate) fn tasks(api: &Api, parameters: &[(String, String)]) -> Result<Tasks, ProblemResponse> {
    let query = ListQuery::read::<&task::Task>(parameters)?;
    let parameters = &with_app_ids(parameters)?;
    let (now, usage) = (clock::now(), api.agents.usage());
    let has_filter = parameters.iter().any(|(name, _)| ["app", "job", "framework", "node"].contains(&name.as_str()));
    Ok(api.read(|state| {
        let sorted = || {
            let mut index = api.task_index.lock();
            let (selected, counts) = query.select_sorted::<&task::Task, _>(index.update(state, now).by_state())?;
            Some((selected.into_iter().map(|id| &state.tasks[id]).collect_vec(), counts))
        };
        let selected = if has_filter { None } else { sorted() };
        let (selected, counts) = selected.unwrap_or_else(|| query.select(requested(state, parameters)));
        Tasks { api_version: ApiVersion, tasks: tasks_with_usage(state, selected, now, &usage), counts }
    }))
}

/// One task, and the agent that it runs on.
pub(crate) fn task(api: &Api, id: &str) -> Result<(AgentId, Task), ProblemResponse> {
    let usage = api.agents.usage();
    let found = api.read(|state| {
        let task = state.tasks.get(id)?;
        Some((task.agent.clone(), tasks_with_usage(state, vec![task], clock::now(), &usage).pop()?))
    });
    found.ok_or_else(|| ProblemResponse::not_found(format!("task {id}")).remedy("drover tasks list"))
}

/// Completes each `app` to an id, `web` to `/web`. Rejects names that no app or job can have; one that was removed just has no tasks.
fn with_app_ids(parameters: &[(String, String)]) -> Result<Vec<(String, String)>, ProblemResponse> {
    let (mut read, mut errors) = (Vec::new(), Vec::new());
    for (name, value) in parameters {
        let value = match name.as_str() {
            "app" => AppId::parse(value).map(|id| id.to_string()).map_err(|error| error.to_string()),
            "job" => JobName::parse(value).map(|job| job.to_string()).map_err(|error| error.to_string()),
            _ => Ok(value.clone()),
        };
        match value {
            Ok(value) => read.push((name.clone(), value)),
            Err(message) => errors.push(ValidationError { path: format!("/query/{name}"), message }),
        }
    }
    if errors.is_empty() { Ok(read) } else { Err(ProblemResponse::invalid(errors)) }
}

/// The tasks that match the parameters `app`, `job`, `framework` and `node`. Each can be repeated, or left out.
fn requested<'a>(state: &'a ClusterState, parameters: &[(String, String)]) -> Vec<&'a task::Task> {
    let values = |key: &str| -> Vec<&str> {
        parameters.iter().filter(|(name, _)| name == key).map(|(_, value)| value.as_str()).collect_vec()
    };
    let (apps, jobs, frameworks, nodes) = (values("app"), values("job"), values("framework"), values("node"));
    let is_requested = |task: &&task::Task| {
        let (app, job, framework) = match &task.spec.workload {
            Workload::App { .. } => (task.spec.instance_of().map(AppId::as_str), None, None),
            Workload::Run { job, .. } => (None, Some(job.as_str()), None),
            Workload::Framework { framework, .. } => (None, None, Some(framework.as_str())),
        };
        let has = |wanted: &[&str], is: Option<&str>| wanted.is_empty() || is.is_some_and(|is| wanted.contains(&is));
        has(&apps, app)
            && has(&jobs, job)
            && has(&frameworks, framework)
            && (has(&nodes, Some(&task.host)) || nodes.contains(&task.agent.as_str()))
    };
    match apps.as_slice() {
        // The common case, because the page of an app reloads its tasks often.
        [app] => {
            AppId::parse(app).map_or_else(|_| Vec::new(), |app| state.tasks_of_app(&app).filter(is_requested).collect_vec())
        }
        _ => state.tasks.values().filter(is_requested).collect_vec(),
    }
}

impl Listed for &task::Task {
    const STATES: &'static [&'static str] = &[
        "failed",
        "error",
        "lost",
        "dropped",
        "gone",
        "gone-by-operator",
        "unknown",
        FAILING,
        "unreachable",
        "killing",
        "starting",
        "staging",
        "running",
        "finished",
        "killed",
    ];
    const ORDERS: &'static [&'static str] = &["node", "started", "cpus", "memory"];

    fn state(&self) -> &'static str {
        let is_failing = self.is_running() && self.verdict() >= Verdict::Failing;
        if is_failing { FAILING } else { TaskState::from(self.state).label() }
    }

    fn name(&self) -> &str {
        self.id.as_str()
    }

    fn matches(&self, search: &str) -> bool {
        let framework = match &self.spec.workload {
            Workload::App { .. } | Workload::Run { .. } => "",
            Workload::Framework { framework, .. } => framework.as_str(),
        };
        [self.id.as_str(), self.spec.workload.name(), framework, &self.host].into_iter().any(|text| contains(text, search))
    }

    fn compare(&self, other: &Self, order: &str) -> Ordering {
        let resources = |task: &Self| task.spec.template().summed_resources();
        match order {
            "node" => self.host.cmp(&other.host),
            "cpus" => resources(self).cpus_milli.cmp(&resources(other).cpus_milli),
            "memory" => resources(self).mem_bytes.cmp(&resources(other).mem_bytes),
            _ => self.staged_at.cmp(&other.staged_at),
        }
    }
}

/// Converts tasks to API types, with their usage.
pub(super) fn tasks_with_usage(
    state: &ClusterState,
    tasks: Vec<&task::Task>,
    now: Timestamp,
    usage: &UsageOfNodes,
) -> Vec<Task> {
    let used: Vec<Option<Use>> = tasks.iter().map(|task| usage.of_task(task)).collect_vec();
    to_api(state, tasks, now).into_iter().zip(used).map(|(task, usage)| Task { usage, ..task }).collect_vec()
}

/// Converts tasks to API types. `up` depends on the settling time of the app, which is computed once for each.
fn to_api(state: &ClusterState, tasks: Vec<&task::Task>, now: Timestamp) -> Vec<Task> {
    let mut settling: BTreeMap<&AppId, Option<Settling>> = BTreeMap::new();
    let mut is_up = |task: &task::Task, app| {
        let settling = settling.entry(app).or_insert_with(|| Some(Settling::of(state, &state.apps.get(app)?.app)));
        settling.is_some_and(|settling| settling.is_up(Instance::of(task), now))
    };
    let tasks =
        tasks.into_iter().map(|task| task_to_api(state, task, task.spec.instance_of().is_some_and(|app| is_up(task, app))));
    tasks.collect_vec()
}

fn task_to_api(state: &ClusterState, task: &task::Task, up: bool) -> Task {
    let (mut app, mut version, mut job, mut run, mut attempt) = (None, None, None, None, None);
    let (mut framework, mut framework_name, mut framework_task) = (None, None, None);
    match &task.spec.workload {
        Workload::App { app: id, .. } => {
            app = Some(id.to_string());
            version = task.app_version().map(Into::into);
        }
        Workload::Run { job: name, run: id, attempt: number } => {
            job = Some(name.to_string());
            run = Some(id.to_string());
            attempt = Some(*number);
        }
        Workload::Framework { framework: id, task: name, .. } => {
            framework = Some(id.to_string());
            framework_name = state.frameworks.get(id).map(|framework| framework.info.name.clone());
            framework_task = Some(name.to_string());
        }
    }
    let executor = task.spec.runs_in().map(|(executor, _)| executor);
    let volume = |mount: &VolumeRequest| {
        let id = mount.id()?;
        let reference = state.volumes.get(id).map_or_else(|| mount.name.clone(), ToString::to_string);
        Some(TaskVolume { id: id.stem().to_owned(), reference, path: mount.path.clone(), read_only: mount.is_read_only })
    };
    Task {
        id: task.id.to_string(),
        app,
        one_off: task.spec.options.one_off.map(drover_api::drover::one_off_kind),
        version,
        instance: task.spec.instance_number(),
        volumes: task.spec.options.volumes.iter().filter_map(volume).collect_vec(),
        job,
        run,
        attempt,
        framework,
        framework_name,
        framework_task,
        is_executor: task.spec.is_executor(),
        executor: executor.map(ToString::to_string),
        node: task.host.clone(),
        state: task.state.into(),
        reason: serde_json::to_value(task.reason).ok().and_then(|v| v.as_str().map(str::to_owned)).unwrap_or_default(),
        message: task.message.clone(),
        ending: task.kill.as_ref().map(|kill| kill.why.clone()),
        unit: format!("drover-{}.service", executor.unwrap_or(&task.id)),
        invocation_id: task.invocation.as_deref().map(str::to_owned),
        address: task.reachable_address().into_owned(),
        cluster_address: task.spec.cluster_address().map(|address| address.to_string()),
        ports: task.allocation.ports.clone(),
        limits: Some(Amounts::from(task.spec.template().summed_resources())),
        resource_limits: drover_api::drover::ResourceLimits::of(&task.spec.options.limits),
        usage: None,
        staged_at: task.staged_at.into(),
        started_at: task.started_at.map(Into::into),
        restarts: task.restarts.as_ref().map(|restarts| restarts.count),
        up,
        health: (!task.spec.checks.is_empty() && task.is_running()).then(|| TaskHealth::of(task)),
        health_cause: health_cause(task).filter(|_| task.is_running()).map(str::to_owned),
        status_text: task.health.status_text.to_string(),
        unreachable_since: task.unreachable_since.map(Into::into),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::tasks::task::TaskState as CoreState;

    #[test]
    fn every_state_is_listed() {
        use CoreState as S;
        for state in [
            S::Staging,
            S::Starting,
            S::Running,
            S::Killing,
            S::Finished,
            S::Failed,
            S::Killed,
            S::Error,
            S::Lost,
            S::Dropped,
            S::Unreachable,
            S::Gone,
            S::GoneByOperator,
            S::Unknown,
        ] {
            let word = TaskState::from(state).label();
            assert!(<&task::Task>::STATES.contains(&word), "{word}");
        }
    }
}
