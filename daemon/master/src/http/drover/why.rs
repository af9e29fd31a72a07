//! `GET /drover/v1/why/…`: why an app, a job or a task is not running. For a launch in the queue, the response contains every
//! node that cannot take it, with all reasons, and every node where it failed lately. They are computed for the request, with
//! the free resources at the leader's last decision.

use super::{egress, images, network_test, secrets};
use crate::clock;
use crate::http::api::Api;
use crate::http::listing::count;
use crate::http::problem::ProblemResponse;
use crate::views::{
    ClosestMatch, DATA_WAY_OUT, JobStates, VOLUME_WAY_OUT, blocked_warning, certificate_warnings, closed_warning, failovers,
    forced_stop, given_up, job_notes, lost_volumes, routing_errors, standbys, way_out_of,
};
use drover_api::drover::{
    ApiVersion, End, NodeReason, NodeReasons, RolloutStatus, Subject, SubjectKind, TaskHealth, Waiting, Why, health_cause,
};
use drover_core::decide::canary_errors::CanaryErrors;
use drover_core::decide::every_node;
use drover_core::decide::matcher::NoMatchReason;
use drover_core::decide::runs::{self, Wait};
use drover_core::decide::scaling;
use drover_core::decide::services::routed_ports;
use drover_core::decide::settling;
use drover_core::leader::{self, LaunchKey, LaunchQueue, recent_failures};
use drover_core::model::apps::app::{App, Failures};
use drover_core::model::apps::route::{Route, RoutePort};
use drover_core::model::frameworks::quota::QuotaReason;
use drover_core::model::ids::{AgentId, AppId, JobName, TaskId};
use drover_core::model::jobs::job::{Cause, Job, Run, RunState};
use drover_core::model::jobs::job_policies::RunOn;
use drover_core::model::tasks::health::Verdict;
use drover_core::model::tasks::resources::Scalars;
use drover_core::model::tasks::run_spec;
use drover_core::model::tasks::system::Condition;
use drover_core::model::tasks::task::{Task, TaskState, Workload};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::requests::job_change::parents_of;
use drover_core::state::{AppRecord, ClusterState, JobEntry};
use itertools::Itertools;
use std::cell::LazyCell;
use std::collections::BTreeMap;

/// An older failure does not explain why an instance is starting.
const RECENT: Millis = Millis::from_secs(60);

/// Most queued runs of a job that are explained. Each has reasons for all nodes, and a job may have a run for each node.
const LAUNCHES_MAX: usize = 20;

/// Most nodes that are named because they lack the instance of an app with `everyNode`, and most apps that are waited for.
const LEFT_OUT_MAX: usize = 5;

pub(super) async fn app(api: &Api, path: &str, parameters: &[(String, String)]) -> Result<Why, ProblemResponse> {
    let missing = || ProblemResponse::not_found(format!("app {path}")).remedy("drover apps list");
    let id = AppId::parse(path).map_err(|_| missing())?;
    let queue = api.launch_queue.borrow().clone();
    let edges = api.agents.edges();
    let mut staging_task = None;
    let why = api.read(|state| {
        let record = state.apps.get(&id)?;
        let reports = edges.reports().map(|(edge, applied, _)| (edge, applied)).collect_vec();
        let mut why = of_app(state, &queue, record, clock::now(), &mut staging_task);
        let errors = CanaryErrors::of(state, record, &|task| edges.requests(task), &|edge| edges.is_counting(edge));
        why.summary.extend(errors.map(|errors| format!("; so far {errors}")));
        why.warnings.extend(standbys::warnings_of(state, &id, clock::now()));
        why.warnings.extend(certificate_warnings(api, &id));
        let entrances = queue.entrances(state);
        why.warnings.extend(closed_warning(state, &entrances, &record.app, clock::now()));
        if let Some(blocked) = entrances.keeps_out(state, &record.app, clock::now()) {
            why.summary.push_str(if why.summary.is_empty() { "nobody can reach it" } else { "; nobody can reach it" });
            why.warnings.insert(0, blocked_warning(&id, &blocked));
        }
        Some(Why { not_served: routing_errors(state, &entrances, &record.app, &reports), ..why })
    });
    Ok(with_progress(api, why.ok_or_else(missing)?, staging_task, parameters).await)
}

/// All that follows from the state and the queue. `named`: as for [`staging`].
pub(crate) fn of_app(
    state: &ClusterState,
    queue: &LaunchQueue,
    record: &AppRecord,
    now: Timestamp,
    named: &mut Option<TaskId>,
) -> Why {
    let (app, id) = (&record.app, &record.app.id);
    let running = count(state.instances_of_app(id).filter(|instance| instance.is_running()));
    let up = settling::count_up(state, app, now);
    // During a restore, nothing that a node has or lacks is a reason.
    let launch =
        ExplainedLaunch::find(state, queue, LaunchKey::App(id.clone()), now).filter(|_| state.restored_volume_of(id).is_none());
    let lost = ExplainedLaunch::find(state, queue, LaunchKey::Lost(id.clone()), now).zip(state.definition_of_replacement(id));
    let needs = |app: &App| requirements(&app.template().room(), app.ports.len(), &app.constraints);
    let summary = if let Some(wait) = dependency_wait(state, id) {
        wait
    } else if let Some(given_up) = given_up(record) {
        let restart = format!("`drover apps restart {id}` starts it again");
        [Some(given_up), last_failure(record), Some(restart)].into_iter().flatten().join("; ")
    } else if let Some(volume) = state.restored_volume_of(id) {
        format!(
            "the volume {volume} {}. Its instances start again when all data has arrived; until then no task starts with it, and changes \
             wait. `drover backups cancel {id}` ends the restore.",
            volume.phase
        )
    } else if let Some(unreachable) = unreachable_volume(state, state.tasks_of_app(id)) {
        unreachable
    } else if let Some(left_out) = left_out(state, app).filter(|_| up == 0 || state.deployments_of(id).next().is_none()) {
        left_out
    } else if app.every_node && app.instances == 0 && running == 0 {
        "it has everyNode, and no node that is not drained fits its constraints".to_owned()
    } else if let Some(launch) = &launch {
        let last_failure = last_failure(record).filter(|_| launch.entry.delayed_until.is_some());
        [Some(launch.explanation()), last_failure].into_iter().flatten().collect_vec().join("; ")
    } else if let Some((task, reasons)) = queue.kept_instance(state, id) {
        let resume = match reasons.contains(&NoMatchReason::Cordoned) {
            true => format!(" `drover nodes resume {}` ends the cordon.", task.host),
            false => String::new(),
        };
        let reasons = reasons.iter().map(ToString::to_string).collect_vec().join("; ");
        let (because, way_out) = match () {
            () if app.every_node || !(app.has_own_volumes() || app.stays_on_its_nodes()) => ("", String::new()),
            () if app.has_own_volumes() => (", which has its volumes", format!(" {VOLUME_WAY_OUT}")),
            () => (", which has its data", format!(" {DATA_WAY_OUT}")),
        };
        format!(
            "{} keeps running the old version, because the new one does not fit on {}{because} ({reasons}).{resume}{way_out} \
                 `drover apps rollback {id}` undoes the change.",
            task.id, task.host
        )
    } else if let Some(task) = state.awaited_tasks_of(id).next() {
        format!(
            "{} has not connected since the masters were restored, so it is unknown whether {} still runs",
            task.host, task.id
        )
    } else if let Some(unhealthy) = unhealthy(state, app) {
        unhealthy
    } else if drover_core::decide::deployment_steps::is_fully_up(state, id, now) {
        let runs = match app.instances {
            n if app.every_node => format!("it runs on every node that fits its constraints ({n})"),
            _ if record.has_finished() => format!("it has finished; `drover apps restart {id}` runs it again"),
            n if n > record.wanted() => format!("{} of its {n} instances finished, and the rest run", record.finished.len()),
            0 if record.is_rerun_due => {
                "its volume was deleted, so its beforeDeploy runs again when the apps around it run".to_owned()
            }
            0 => "it is scaled to 0 instances".to_owned(),
            1 => "its instance runs".to_owned(),
            n => format!("all {n} instances run"),
        };
        [runs].into_iter().chain(last_restart(state, app)).collect_vec().join("; ")
    } else {
        let is_recent = record.failures.count > 0 && now.since(record.failures.last_at) < RECENT;
        let prefetches = state.prefetches_of(id);
        let reason = staging(state.tasks_of_app(id).chain(prefetches), named).or_else(|| stopping_or_unreachable(state, app));
        let reason = reason.or_else(|| old_instance_first(state, record));
        reason.or_else(|| last_failure(record).filter(|_| is_recent)).unwrap_or_else(|| in_progress(state, record, up))
    };
    // A held rollout is the whole reason, unless one of its instances is missing.
    let is_idle = record.held().is_some_and(|held| state.present_instances(record) == held);
    let summary = match RolloutStatus::of(record) {
        // It would repeat the failure.
        Some(_) if record.given_up() > 0 => summary,
        Some(RolloutStatus { summary, continue_with: Some(command), .. }) if is_idle => format!("{summary}: `{command}`"),
        Some(status)
            if is_idle && !matches!(status.state.as_str(), "canary" | "waiting") && state.awaited_by(id).next().is_none() =>
        {
            status.summary
        }
        Some(status) => format!("{}; {}", summary.trim_end_matches('.'), status.summary),
        None => summary,
    };
    let notes = [
        lost.as_ref().map(|(launch, _)| {
            format!("a lost instance of the old version waits for its replacement: {}", launch.explanation())
        }),
        failovers::outlook(state, app, now),
        lost_volumes(state, record),
        one_off_wait(state, queue, record, now),
        drover_core::decide::kept_data::explain(state, record),
        state.tasks_of_app(id).find_map(|task| container_warning(&app.routes, task)),
        new_secret(state, record),
    ];
    let summary = notes.iter().flatten().fold(summary, |summary, note| format!("{}; {note}", summary.trim_end_matches('.')));
    Why {
        api_version: ApiVersion,
        subject: Subject { kind: SubjectKind::App, name: id.to_string() },
        wanted: record.wanted(),
        running,
        up,
        waiting: launch
            .map(|launch| (launch, app))
            .into_iter()
            .chain(lost)
            .map(|(launch, app)| launch.to_api(needs(app)))
            .collect_vec(),
        not_served: Vec::new(),
        warnings: forced_stop(record).into_iter().chain(failovers::warnings(state, app, now)).collect_vec(),
        ends: End::of_app(record).collect_vec(),
        refused: Vec::new(),
        summary,
    }
}

/// The apps that an app waits for in its deployment, and the one that they wait for in the end.
fn dependency_wait(state: &ClusterState, id: &AppId) -> Option<String> {
    let deployment = state.deployments_of(id).find(|deployment| deployment.is_waiting(id))?;
    let mut awaited = deployment.awaited_by(id);
    let named = awaited.by_ref().take(LEFT_OUT_MAX).collect_vec();
    let Some(first) = named.first() else { return Some(format!("deployment {} is about to reach it", deployment.id)) };
    let more = Some(awaited.count()).filter(|more| *more > 0).map(|more| format!(" and {more} more")).unwrap_or_default();
    let stops =
        |app: &&AppId| state.apps.get(*app).is_none_or(|record| record.app.instances == 0 && record.preparation().is_none());
    let goal = if named.iter().all(stops) { "have stopped" } else { "be deployed" };
    let has_failed = |app: &AppId| state.apps.get(app).is_some_and(|record| record.failures.count > 0);
    let cause =
        deployment.held_up(&has_failed).remove(id).or_else(|| deployment.held_up(&|_| true).remove(id)).unwrap_or(first);
    let behind = if named.contains(&cause) { String::new() } else { format!(", and so for {cause}") };
    let next = if state.apps.contains_key(cause) { format!(": `drover why {cause}`") } else { String::new() };
    Some(format!("it waits for {}{more} to {goal}{behind}{next}", named.iter().join(", ")))
}

/// The secret whose new value may be why a new version fails.
fn new_secret(state: &ClusterState, record: &AppRecord) -> Option<String> {
    let healthy = record.healthy_version().filter(|_| record.failures.count > 0 || record.has_failed_rollout())?;
    let name =
        state.replaced_secrets(&healthy.options).find(|name| record.app.options.secrets().any(|own| own.name == **name))?;
    Some(format!("the secret {name} has a new value, which `drover secrets rollback {name}` undoes"))
}

/// The notes of the start of a running task. For a system, what keeps it from serving.
fn container_warning(routes: &[Route], task: &Task) -> Option<String> {
    match task.condition() {
        None => Some(task.start_notes().join("; ")).filter(|notes| task.is_running() && !notes.is_empty()),
        Some(Condition::Runs(on_loopback)) => {
            let routed = routes.iter().filter_map(|route| match route.port {
                Some(RoutePort::Number(port)) => Some(port),
                _ => None,
            });
            let of_cluster = task.spec.options.network.iter().flat_map(|network| &network.mappings);
            let of_bridge = task.spec.image.iter().flat_map(|image| image.options.network.mappings());
            let mut ports = routed.chain(of_cluster.chain(of_bridge).map(|mapping| mapping.container_port));
            let port = ports.find(|port| on_loopback.contains(port))?;
            Some(format!(
                "port {port} only listens on loopback, which nothing outside reaches: let its service listen on 0.0.0.0"
            ))
        }
        Some(condition) => Some(condition.to_string()),
    }
}

/// What a one-off task of an app waits for: its unreachable node, or else what the oldest needs that could be launched.
fn one_off_wait(state: &ClusterState, queue: &LaunchQueue, record: &AppRecord, now: Timestamp) -> Option<String> {
    let mut launched = record.one_offs.iter().filter_map(|one| state.tasks.get(&one.task));
    if let Some(task) = launched.find(|task| task.unreachable_since.is_some()) {
        return Some(format!("{} is on {}, which does not answer, and may still run there", task.id, task.host));
    }
    let task = &record.one_offs.iter().find(|one| record.may_launch(one))?.task;
    if let Some(former) = state.former_before_deploy(record) {
        return Some(format!("it waits until {} of the deleted app has stopped on {}", former.id, former.host));
    }
    match ExplainedLaunch::find(state, queue, LaunchKey::OneOff(record.app.id.clone(), task.clone()), now) {
        Some(launch) => Some(format!("{task} waits for a node: {}", launch.explanation())),
        None => drover_core::decide::one_off_steps::dependency_down(state, &record.app, now.into()).map(|app| {
            match state.restored_volume_of(app) {
                Some(_) => format!("it waits until {app} is restored"),
                None => format!("it waits for {app} to be up"),
            }
        }),
    }
}

/// Adds to the summary how far the pull is that `task` waits for, and whether the key of a secret is missing. Adds what `egress` has refused.
/// Tests the cluster network if the `parameters` ask for that.
async fn with_progress(api: &Api, mut why: Why, task: Option<TaskId>, parameters: &[(String, String)]) -> Why {
    if let Some(task) = task {
        images::add_progress(api, task.as_str(), &mut why.summary).await;
    }
    secrets::explain_missing_key(api, &mut why);
    egress::explain(api, &mut why).await;
    if parameters.iter().any(|(name, value)| name == "test" && value == "true") {
        why.warnings.extend(network_test::of_subject(api, &why.subject).await);
    }
    why
}

/// The first nodes of an app with `everyNode` that cannot get its current version.
fn left_out(state: &ClusterState, app: &App) -> Option<String> {
    let mut nodes = every_node::left_out(state, app);
    let named: Vec<String> = nodes.by_ref().take(LEFT_OUT_MAX).map(|node| format!("{node}. ")).collect_vec();
    let more = Some(nodes.count()).filter(|more| *more > 0).map(|more| format!("{more} more nodes lack it. "));
    (!named.is_empty()).then(|| format!("{}{}It starts there as soon as it can.", named.concat(), more.unwrap_or_default()))
}

/// What one of these tasks waits for that holds a volume on a node that does not answer.
fn unreachable_volume<'a>(state: &ClusterState, mut tasks: impl Iterator<Item = &'a Task>) -> Option<String> {
    let wait = tasks.find_map(|task| state.wait_of_unreachable(task))?;
    Some(format!("It waits, because {wait}. {}", way_out_of(&wait).unwrap_or_default()).trim_end().to_owned())
}

/// The instance that an app waits for that stops first, because no other can take its place yet.
fn stopping_or_unreachable(state: &ClusterState, app: &App) -> Option<String> {
    let is_awaited = |task: &&Task| task.kill.is_some() || task.unreachable_since.is_some();
    let task = state.tasks_of_app(&app.id).find(is_awaited).filter(|_| app.stops_first())?;
    Some(match &task.kill {
        Some(kill) if app.every_node => format!("{} on {} is being stopped: {}", task.id, task.host, kill.why),
        None if app.every_node => format!("{} does not answer, and no other node takes over its instance", task.host),
        Some(_) => format!("{} on {} must stop before the next instance may write its data", task.id, task.host),
        None => format!("Its data is on {}, which does not answer. {DATA_WAY_OUT}", task.host),
    })
}

/// The old instance of a held rollout that a missing new one waits for. If the old one must stop first, neither is in
/// the launch queue.
fn old_instance_first(state: &ClusterState, record: &AppRecord) -> Option<String> {
    let held = record.held().filter(|_| !record.app.every_node && state.launches_old(record))?;
    let old = state.instances_of_app(&record.app.id).filter(|&instance| !settling::is_current(&record.app, instance));
    let task = old.map(|instance| instance.task()).find(|task| state.is_leaving(task))?;
    let is_missing = state.present_instances(record).new < held.new;
    is_missing.then(|| format!("a new instance waits until {}, which is to leave {}, has been replaced", task.id, task.host))
}

/// The instance that its node has restarted last.
fn last_restart(state: &ClusterState, app: &App) -> Option<String> {
    let restarted = state.tasks_of_app(&app.id).filter_map(|task| Some((task, task.restarts.as_deref()?)));
    let (task, restarts) = restarted.max_by_key(|(_, restarts)| restarts.at)?;
    Some(format!("{} on {}: {restarts}", task.id, task.host))
}

fn last_failure(record: &AppRecord) -> Option<String> {
    Some(format!("the last failure: {}", record.current_failure()?))
}

/// What happens to an app without a problem, of which `up` instances are up.
fn in_progress(state: &ClusterState, record: &AppRecord, up: u32) -> String {
    let app = &record.app;
    let old = count(state.instances_of_app(&app.id).filter(|it| it.is_running() && !settling::is_current(app, *it)));
    let wanted = record.held().map_or(record.wanted(), |held| held.new + held.old.saturating_sub(old));
    let stopping = count(state.instances_of_app(&app.id).filter(|instance| instance.is_being_killed()));
    let moving = count(state.tasks_of_app(&app.id).filter(|task| task.is_moving));
    let (number, what) = match wanted.saturating_sub(up) {
        0 if stopping == 0 && moving > 0 => (moving, "moved to another node"),
        0 => (stopping.max(1), "stopped"),
        missing => (missing, "started"),
    };
    if number == 1 { format!("1 instance is being {what}") } else { format!("{number} instances are being {what}") }
}

/// What a staging task waits for on its node. `None` if none of these tasks waits. Sets `named` to that task.
fn staging<'a>(mut tasks: impl Iterator<Item = &'a Task>, named: &mut Option<TaskId>) -> Option<String> {
    let task = tasks.find(|task| task.is_fetching() || task.waits_for_step())?;
    *named = Some(task.id.clone());
    Some(format!("{} on {}: {}", task.id, task.host, task.message))
}

pub(super) async fn job(api: &Api, name: &str, parameters: &[(String, String)]) -> Result<Why, ProblemResponse> {
    let missing = || ProblemResponse::not_found(format!("job {name}")).remedy("drover jobs list");
    let id = JobName::parse(name).map_err(|_| missing())?;
    let queue = api.launch_queue.borrow().clone();
    let mut staging_task = None;
    let why = api.read(|state| Some(of_job(state, &queue, state.jobs.get(&id)?, clock::now(), &mut staging_task)));
    Ok(with_progress(api, why.ok_or_else(missing)?, staging_task, parameters).await)
}

/// `named`: as for [`staging`].
fn of_job(state: &ClusterState, queue: &LaunchQueue, entry: &JobEntry, now: Timestamp, named: &mut Option<TaskId>) -> Why {
    let (job, name) = (&entry.job, &entry.job.name);
    let live: Vec<&Run> = state.runs_of_job(name).collect_vec();
    let find = |run: &&Run| ExplainedLaunch::find(state, queue, LaunchKey::Run(run.id.clone()), now);
    let launches: Vec<ExplainedLaunch<'_>> = live.iter().filter_map(find).take(LAUNCHES_MAX).collect_vec();
    let requirements = requirements(&job.template().room(), 0, &job.constraints);
    let has_failed = live.is_empty() && entry.record.errors_since_success > 0;
    let is_no_failure = |run: &Run| matches!(run.state, RunState::Done { state: TaskState::Finished | TaskState::Killed, .. });
    let on_nodes = live.iter().filter(|run| run.node.is_some()).count();
    let queued = live.iter().find(|run| matches!(run.state, RunState::Queued { .. }));
    let deadline = queued.filter(|run| run.cause == Cause::Slot && run.attempt == 0).zip(job.policies.start_deadline);
    let parts = [
        match entry.record.history.last().filter(|_| live.is_empty()) {
            Some(run) if has_failed && !run.message.is_empty() && !is_no_failure(run) => {
                Some(format!("its last run failed: {}", job_notes::result_of(run)))
            }
            _ if has_failed => Some("its last run failed".to_owned()),
            Some(run) if !run.notes.is_empty() => Some(format!("its last run: {}", job_notes::result_of(run))),
            _ => None,
        },
        (on_nodes > 0).then(|| format!("it runs on every node, and {on_nodes} of these runs are not over")),
        Some(launches.first().map_or_else(|| job_summary(state, entry, &live, now, named), ExplainedLaunch::explanation)),
        deadline.map(|(run, deadline)| format!("its slot is skipped unless it is launched by {}", run.due() + deadline)),
        live.is_empty().then(|| fits_nowhere(state, job)).flatten(),
        job_notes::skipped(entry).map(job_notes::describe_skipped),
    ];
    let rerun = has_failed.then(|| continue_chain(state, name)).flatten();
    let parts: Vec<String> = parts.into_iter().flatten().chain(job_notes::repairs(state, name)).chain(rerun).collect_vec();
    let (last, others) = parts.split_last().expect("one part is always there");
    Why {
        api_version: ApiVersion,
        subject: Subject { kind: SubjectKind::Job, name: name.to_string() },
        wanted: count(live.iter()),
        running: count(live.iter().filter(|run| run.started_at.is_some())),
        up: 0,
        waiting: launches.iter().map(|launch| launch.to_api(requirements.clone())).collect_vec(),
        not_served: Vec::new(),
        warnings: Vec::new(),
        ends: Vec::new(),
        refused: Vec::new(),
        summary: others.iter().map(|part| part.trim_end_matches('.')).chain([last.as_str()]).collect_vec().join("; "),
    }
}

fn continue_chain(state: &ClusterState, failed: &JobName) -> Option<String> {
    Some(format!("`{}` continues the chain", job_notes::rerun_command(state, failed)?))
}

/// Why the next run of a job will wait however empty the nodes are.
fn fits_nowhere(state: &ClusterState, job: &Job) -> Option<String> {
    let is_lasting = |reason: &&NoMatchReason| {
        use NoMatchReason::{Lacks, Nix, Privilege, Seal, Systemd};
        reason.excludes_node() || matches!(reason, Privilege { .. } | Lacks(_) | Seal(_) | Systemd { .. } | Nix)
    };
    let nodes = leader::placement_preview::for_job(state, job);
    let lasting = nodes.iter().map(|(agent, reasons)| {
        let reason = reasons.iter().filter(is_lasting).max_by_key(|reason| reason.excludes_node())?;
        Some((&agent.info.host, reason))
    });
    let (host, reason) = lasting.collect::<Option<Vec<_>>>()?.into_iter().min_by_key(|(_, reason)| reason.excludes_node())?;
    Some(format!("no node can run it ({host}: {reason})"))
}

/// What a job without queued launches does or waits for. `live`: its runs that have not finished. `named`: as for [`staging`].
fn job_summary(state: &ClusterState, entry: &JobEntry, live: &[&Run], now: Timestamp, named: &mut Option<TaskId>) -> String {
    // A disabled job can still be run on request.
    if !live.is_empty() {
        let tasks = live.iter().filter_map(|run| state.tasks.get(&run_spec::task_id(run)));
        unreachable_volume(state, tasks.clone())
            .or_else(|| staging(tasks, named))
            .or_else(|| live.iter().find_map(|run| runs::wait_of(state, run)).map(|wait| wait.to_string()))
            .unwrap_or_else(|| "a run is in progress".to_owned())
    } else if let Some(disabled) = job_notes::disabled_after(entry) {
        format!("it is {disabled} (`disableAfter`); `drover jobs enable {}` enables it", entry.job.name)
    } else if entry.job.disabled {
        "the job is disabled".to_owned()
    } else if let Some(next) = entry.record.next {
        format!("the next run is due at {}", entry.job.due_at(next))
    } else if entry.job.is_on_request() {
        "it only runs on request".to_owned()
    } else if entry.record.parent_successes.is_empty() {
        "its schedule has no more slots".to_owned()
    } else if let Some(repair) = state.repair_awaited_by(entry) {
        format!("waits for {repair}, which runs it for the same slot")
    } else if entry.job.policies.run_on == RunOn::Failure {
        let parents: Vec<&str> = parents_of(&entry.job).into_iter().map(JobName::as_str).collect_vec();
        format!("it has nothing to do: it runs when {} fails", parents.join(" or "))
    } else {
        let result = if entry.job.policies.run_on == RunOn::Always { "end" } else { "success" };
        let parents: Vec<&str> = entry.record.parents_awaited().map(JobName::as_str).collect_vec();
        let failed = JobStates::new(state, now).failed_ancestor(&entry.job.name);
        let parts = [
            Some(format!("waits for the {result} of {}", parents.join(", "))),
            failed.map(|job| format!("{job} has failed")),
            failed.filter(|_| entry.record.errors_since_success == 0).and_then(|job| continue_chain(state, job)),
        ];
        parts.into_iter().flatten().collect_vec().join("; ")
    }
}

pub(super) async fn task(api: &Api, id: &str, parameters: &[(String, String)]) -> Result<Why, ProblemResponse> {
    let id = TaskId::new(id);
    let why = api.read(|state| {
        let task = state.tasks.get(&id)?;
        let mut summary =
            format!("{} on {} since {}", task.state.as_str(), task.host, task.started_at.unwrap_or(task.staged_at));
        if !task.message.is_empty() {
            summary = format!("{summary}: {}", task.message);
        }
        if let Some(cause) = health_cause(task) {
            summary = format!("{summary}; its checks say {}: {cause}", TaskHealth::of(task).label());
        }
        if let Some(note) = container_warning(&[], task) {
            summary = format!("{summary}; {note}");
        }
        if task.is_moving && task.kill.is_none() {
            summary = format!("{summary}; an instance on another node is about to replace it");
        }
        if let Some(kill) = &task.kill {
            summary = format!("{summary}; it is being ended: {}", kill.why);
        }
        if let Workload::Framework { framework: id, .. } = &task.spec.workload {
            let name = state.frameworks.get(id).map_or(id.as_str(), |framework| framework.info.name.as_str());
            summary = format!("{summary}; its framework {name} decides whether another task replaces it");
        }
        Some(Why {
            api_version: ApiVersion,
            subject: Subject { kind: SubjectKind::Task, name: id.to_string() },
            wanted: u32::from(task.kill.is_none()),
            running: u32::from(task.is_running()),
            up: 0,
            waiting: Vec::new(),
            not_served: Vec::new(),
            warnings: Vec::new(),
            ends: Vec::new(),
            refused: Vec::new(),
            summary,
        })
    });
    let why = why.ok_or_else(|| ProblemResponse::not_found(format!("task {id}")).remedy("drover tasks list"))?;
    Ok(with_progress(api, why, Some(id), parameters).await)
}

/// A summary of the failing checks of an app's running instances. `None` if all pass.
fn unhealthy(state: &ClusterState, app: &App) -> Option<String> {
    let running: Vec<&Task> = state.tasks_of_app(&app.id).filter(|task| task.is_running()).collect_vec();
    let failing = |task: &&Task| task.verdict() >= Verdict::Failing;
    let example = |task: &Task| {
        let cause = health_cause(task).map(|cause| format!(": {cause}")).unwrap_or_default();
        let address = task.spec.cluster_address().filter(|_| cause.contains("Connection refused"));
        let hint = address.map(|address| format!("; it must listen on 0.0.0.0 or {address}, not only on 127.0.0.1"));
        format!("{} on {}{cause}{}", task.id, task.host, hint.unwrap_or_default())
    };
    if let Some(worst) = running.iter().copied().filter(|task| failing(task)).max_by_key(|task| task.verdict()) {
        let count = running.iter().copied().filter(|task| failing(task)).count();
        let policy = match scaling::unhealthy_replaced_max(app) {
            1 => "one at a time, the next once its replacement is healthy".to_owned(),
            n => format!("at most {n} at a time, the next once their replacements are healthy"),
        };
        let policy = if worst.verdict() == Verdict::Failed { format!("; they are replaced {policy}") } else { String::new() };
        return Some(format!(
            "{count} of {} running instances fail their health checks ({}){policy}",
            running.len(),
            example(worst)
        ));
    }
    let waiting = running.iter().copied().filter(|task| !task.passes_checks());
    // Prefer a task whose cause is known.
    let Some(first) = waiting.clone().max_by_key(|task| health_cause(task).is_some()) else {
        return closed_port(app, &running);
    };
    let count = waiting.count();
    Some(format!("{count} of {} running instances have not passed their checks yet ({})", running.len(), example(first)))
}

/// Names an instance that gets no requests, because it does not listen on a routed port.
fn closed_port(app: &App, running: &[&Task]) -> Option<String> {
    // A system reports that itself.
    running.iter().filter(|task| task.condition().is_none()).find_map(|task| {
        let routed = LazyCell::new(|| routed_ports(app, &task.spec, &task.allocation.ports));
        let port = task.health.closed_ports.iter().find(|port| routed.contains(port))?;
        Some(format!(
            "{} on {} does not listen on port {port}, so edges send no requests there; it must listen on 0.0.0.0, not only on 127.0.0.1",
            task.id, task.host
        ))
    })
}

/// What a task needs: `cpus 0.5, mem 128M, 1 ports`.
fn requirements(scalars: &Scalars, ports: usize, constraints: &[drover_core::model::apps::app::Constraint]) -> String {
    let mut requirements =
        vec![format!("cpus {}", scalars.cpus_milli as f64 / 1000.0), format!("mem {}M", scalars.mem_bytes >> 20)];
    if scalars.disk_bytes > 0 {
        requirements.push(format!("disk {}M", scalars.disk_bytes >> 20));
    }
    if scalars.gpus > 0 {
        requirements.push(format!("gpus {}", scalars.gpus));
    }
    requirements
        .extend(drover_core::model::tasks::device::named_in(scalars).map(|(name, count)| format!("device {name} {count}")));
    if ports > 0 {
        requirements.push(format!("{ports} ports"));
    }
    for constraint in constraints {
        let value = constraint.value.as_deref().unwrap_or_default();
        requirements.push(format!("{} {} {value}", constraint.field, constraint.operator.as_str()).trim_end().to_owned());
    }
    requirements.join(", ")
}

/// A queued launch, with the reasons why it waits.
struct ExplainedLaunch<'a> {
    state: &'a ClusterState,
    entry: &'a leader::QueuedLaunch,
    /// What a policy lets a run wait for.
    wait: Option<Wait>,
    quota_reason: Option<QuotaReason>,
    no_match_reasons: BTreeMap<AgentId, Vec<NoMatchReason>>,
    recent_failures: BTreeMap<AgentId, Failures>,
}

impl<'a> ExplainedLaunch<'a> {
    fn find(state: &'a ClusterState, queue: &'a LaunchQueue, key: LaunchKey, now: Timestamp) -> Option<Self> {
        let entry = queue.get(&key)?;
        let (quota_reason, no_match_reasons) = (queue.quota_reason(state, &key), queue.no_match_reasons(state, &key));
        // An app that stays with its data prefers no other node.
        let is_bound =
            matches!(&key, LaunchKey::App(id) if state.apps.get(id).is_some_and(|record| record.app.stays_on_its_nodes()));
        let recent_failures = if is_bound { BTreeMap::new() } else { recent_failures(state, &key, now) };
        let run = if let LaunchKey::Run(id) = &key { state.runs.get(id) } else { None };
        let wait = run.and_then(|run| runs::wait_of(state, run)).filter(|wait| !matches!(wait, Wait::Run(_)));
        let wait = wait.filter(|wait| entry.is_blocked || !matches!(wait, Wait::Pool { kept_for: Some(_), .. }));
        Some(Self { state, entry, wait, quota_reason, no_match_reasons, recent_failures })
    }

    /// Why the leader does not look for a node yet.
    fn delay_reason(&self) -> Option<String> {
        match self.entry.delayed_until {
            Some(until) => Some(format!("back-off after failures: the next attempt is made at {until}")),
            None if self.wait.is_some() => self.wait.as_ref().map(ToString::to_string),
            None if self.entry.is_blocked => Some("another run of the job is not over yet".to_owned()),
            None if self.state.agents.is_empty() => Some("no node has joined the cluster".to_owned()),
            // No quota helps if the constraints exclude every node.
            None if ClosestMatch::new(self.state, &self.no_match_reasons).is_some_and(|closest| closest.is_excluded()) => None,
            None => self.quota_reason.as_ref().map(ToString::to_string),
        }
    }

    fn to_api(&self, request: String) -> Waiting {
        let mut by_agent: BTreeMap<&AgentId, Vec<NodeReason>> = self
            .no_match_reasons
            .iter()
            .map(|(agent, reasons)| (agent, reasons.iter().map(to_node_reason).collect_vec()))
            .collect();
        for (agent, failures) in &self.recent_failures {
            by_agent.entry(agent).or_default().push(preference(*failures));
        }
        let host = |agent: &AgentId| match self.state.agents.get(agent) {
            Some(agent) => agent.info.host.clone(),
            None => agent.to_string(),
        };
        let nodes = by_agent.into_iter().filter(|(_, reasons)| !reasons.is_empty());
        Waiting {
            request,
            count: self.entry.count,
            since: self.entry.since.into(),
            held: self.delay_reason(),
            nodes: nodes.map(|(agent, reasons)| NodeReasons { node: host(agent), reasons }).collect_vec(),
        }
    }

    /// Why the launch waits, in a sentence.
    fn explanation(&self) -> String {
        match (self.delay_reason(), ClosestMatch::new(self.state, &self.no_match_reasons)) {
            (Some(reason), _) => reason,
            (None, Some(closest)) => {
                [Some(closest.explanation()), closest.way_out()].into_iter().flatten().collect_vec().join(" ")
            }
            (None, None) => "it is about to be started".to_owned(),
        }
    }
}

/// Not a reason against a node, but why the leader prefers others.
fn preference(failures: Failures) -> NodeReason {
    let times = if failures.count == 1 { "once".to_owned() } else { format!("{} times", failures.count) };
    let message = format!("it failed there {times} lately, other nodes are preferred");
    NodeReason { kind: "failures".to_owned(), message }
}

fn to_node_reason(reason: &NoMatchReason) -> NodeReason {
    let kind = match reason {
        NoMatchReason::Unreachable => "unreachable",
        NoMatchReason::Cordoned => "cordoned",
        NoMatchReason::Constraint { .. } => "constraint",
        NoMatchReason::DataElsewhere { .. } | NoMatchReason::DataHeld => "data",
        NoMatchReason::VolumeElsewhere { .. } | NoMatchReason::Volume(_) => "volume",
        NoMatchReason::OldInstance { .. } => "old-instance",
        NoMatchReason::Offered => "offers",
        NoMatchReason::Role { .. } => "role",
        NoMatchReason::Cpus { .. } => "cpus",
        NoMatchReason::Memory { .. } => "mem",
        NoMatchReason::Disk { .. } => "disk",
        NoMatchReason::Gpus { .. } => "gpus",
        NoMatchReason::Device { .. } => "device",
        NoMatchReason::Ports { .. }
        | NoMatchReason::PortsNotOffered { .. }
        | NoMatchReason::PortsKept { .. }
        | NoMatchReason::PortsUsed { .. }
        | NoMatchReason::PortsReleased { .. } => "ports",
        NoMatchReason::Systemd { .. } => "systemd",
        NoMatchReason::Privilege { .. } => "permission",
        NoMatchReason::Lacks(ability) => ability.as_str(),
        NoMatchReason::Network(_) => "cluster-network",
        NoMatchReason::Seal(_) => "seal",
        NoMatchReason::Nix => "nix",
        NoMatchReason::Tasks { .. } => "tasks",
        NoMatchReason::Quota { .. } => "quota",
    };
    NodeReason { kind: kind.to_owned(), message: reason.to_string() }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{NOW, cluster, fail};
    use super::*;
    use drover_core::decide::runs::manual_run;

    #[test]
    fn a_disabled_job_may_have_a_run_in_progress() {
        let mut state = cluster(&[("a", "")]);
        state.jobs.get_mut("a").unwrap().job.disabled = true;
        let summary = |state: &ClusterState| {
            let live: Vec<&Run> = state.runs.values().collect();
            job_summary(state, &state.jobs["a"], &live, NOW, &mut None)
        };
        assert_eq!(summary(&state), "the job is disabled");
        let run = manual_run(&state, &JobName::parse("a").unwrap(), Vec::new(), NOW).unwrap();
        assert_eq!(state.apply(&run).result, Ok(()));
        assert_eq!(summary(&state), "a run is in progress");
    }

    #[test]
    fn the_end_of_a_chain_names_the_job_that_failed() {
        let mut state = cluster(&[("dump", ""), ("upload", "dump"), ("check", "upload")]);
        fail(&mut state, "dump");
        let summary = job_summary(&state, &state.jobs["check"], &[], NOW, &mut None);
        assert_eq!(summary, "waits for the success of upload; dump has failed; `drover jobs rerun dump` continues the chain");
    }

    #[test]
    fn policies_and_repairs_are_explained() {
        use drover_core::model::jobs::job::{SkipReason, Skipped};
        use drover_core::model::jobs::repair::{Repair, RepairEnd, RepairKind, RepairSlot, RepairTag};
        let mut state = cluster(&[("dump", ""), ("alarm", "dump"), ("off", ""), ("late", "")]);
        let [dump, late] = ["dump", "late"].map(|name| JobName::parse(name).unwrap());
        state.jobs.get_mut("alarm").unwrap().job.policies.run_on = RunOn::Failure;
        fail(&mut state, "dump");
        let off = state.jobs.get_mut("off").unwrap();
        (off.job.disabled, off.record.disabled_after) = (true, Some(3));
        let skipped = Skipped { job: late, first: NOW, last: NOW, count: 1, reason: SkipReason::Deadline };
        state.jobs.get_mut("late").unwrap().record.last_skipped = Some(Box::new(skipped));
        let repair = Repair {
            tag: RepairTag { kind: RepairKind::Backfill, job: dump.clone(), at: NOW },
            chain: [(dump.clone(), [].into())].into(),
            slots: vec![RepairSlot { at: NOW, horizon: NOW, steps: BTreeMap::new() }],
            slots_planned: 5,
            slots_done: 2,
            end: Some((RepairEnd::Failed(dump.clone()), NOW)),
        };
        state.repairs.insert(dump, repair);
        for (job, end) in [
            ("alarm", "it has nothing to do: it runs when dump fails"),
            ("off", "it is disabled after 3 failed runs in a row (`disableAfter`); `drover jobs enable off` enables it"),
            ("late", "; the slot 2024-05-01T12:00:00.000Z was skipped after `startDeadline`"),
            ("dump", "with 2 of 5 slots complete: dump has not succeeded"),
        ] {
            let summary = of_job(&state, &LaunchQueue::default(), &state.jobs[job], NOW, &mut None).summary;
            assert!(summary.ends_with(end), "{summary}");
        }
    }

    #[test]
    fn requirements_contain_everything_that_a_task_needs() {
        let scalars = Scalars { cpus_milli: 500, mem_bytes: 128 << 20, disk_bytes: 1 << 20, gpus: 2, ..Scalars::default() };
        assert_eq!(requirements(&scalars, 1, &[]), "cpus 0.5, mem 128M, disk 1M, gpus 2, 1 ports");
    }
}
