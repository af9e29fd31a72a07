//! Simulated clients, and the apps and jobs that they define. A leader plans their requests with drover's own functions.

mod backups;
mod failovers;
mod groups;
mod requests;
mod volumes;

use crate::Mutant;
use crate::agent::agent_id;
use crate::plan::{Checker, Program, QUOTA_ROLES, Request, RolloutAction, Step};
use drover_core::decide::change::{self, Edit};
use drover_core::decide::rollout_steps;
use drover_core::decide::runs;
use drover_core::leader::rebalance;
use drover_core::model::apps::app::{App, Constraint, Operator, PortDefinition, UnreachableStrategy, UpgradeStrategy};
use drover_core::model::apps::one_off::{OneOffCommand, TIMEOUT_DEFAULT};
use drover_core::model::apps::rollout::{RolloutPolicy, RolloutStep};
use drover_core::model::apps::sidecar::Sidecar;
use drover_core::model::cluster::agent::{Cordon, Drain};
use drover_core::model::cluster::network::ClusterNetwork;
use drover_core::model::cluster::notifier::{Channel, Format, Notifier, Notify, Setting};
use drover_core::model::frameworks::quota::{Limit, Quota};
use drover_core::model::ids::{AppId, DeploymentId, JobName, NotifierName, Role};
use drover_core::model::jobs::job::{EPSILON_DEFAULT, JOB_RESOURCES_DEFAULT, Job, Trigger};
use drover_core::model::jobs::repair::{RepairChange, RepairKind};
use drover_core::model::jobs::schedule;
use drover_core::model::tasks::container::PortMapping;
use drover_core::model::tasks::health::{Checks, HealthCheck, Probe};
use drover_core::model::tasks::resources::Scalars;
use drover_core::model::tasks::task;
use drover_core::model::tasks::task_options::TaskOptions;
use drover_core::model::tasks::written_paths::SHARED_LABEL;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::requests::job_change::{self, Children};
use drover_core::requests::notifier_change;
use drover_core::requests::repair_plan;
use drover_core::state::{ClusterState, Command, Rejection};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// A client with one request.
#[derive(Debug, Clone)]
pub(crate) struct Client {
    pub(crate) request: Option<Request>,
    /// Index of the request in the plan.
    number: usize,
    tries: u32,
    replans: u32,
    /// Whether it retries until it succeeds. Used for the requests that clean up after the faults.
    pub(crate) is_persistent: bool,
}

/// The response to a client's request.
#[derive(Debug)]
pub(crate) enum Response {
    /// Index of the log entry, and the result of each command.
    Decided(u64, Vec<Result<(), Rejection>>),
    NotLeader,
    Unavailable,
}

impl Client {
    pub(crate) fn new(number: usize) -> Self {
        Self { request: None, number, tries: 0, replans: 0, is_persistent: false }
    }

    /// A client that retries until it succeeds.
    pub(crate) fn persistent(request: Request) -> Self {
        Self { request: Some(request), number: 0, tries: 0, replans: 0, is_persistent: true }
    }
}

pub(crate) fn app_id(app: u8) -> AppId {
    AppId::parse(&format!("/app{app}")).expect("the name is valid")
}

pub(crate) fn job_name(job: u8) -> JobName {
    JobName::parse(&format!("job{job}")).expect("the name is valid")
}

/// Returns the commands for a request: none if it changes nothing or is invalid.
fn plan(state: &ClusterState, request: &Request, now: Timestamp, id: u64, mutant: Option<Mutant>) -> Vec<Command> {
    let change_all = |edits: BTreeMap<AppId, Edit>, force: bool| {
        let request =
            change::Request { edits, force, kill_first: BTreeSet::new(), deployment: DeploymentId::new(format!("d{id}")), now };
        change::plan(state, request).map(|plan| vec![plan.command()]).unwrap_or_default()
    };
    let change = |app: u8, edit: Edit, force: bool| change_all(BTreeMap::from([(app_id(app), edit)]), force);
    let notifiers: BTreeSet<NotifierName> = state.notifiers.keys().cloned().collect();
    let notify = Notify { after: (!notifiers.is_empty()).then_some(NOTIFY_AFTER), notifiers, ping: None };
    match request {
        Request::PutApp { app, force, .. } => {
            let labels = (mutant == Some(Mutant::SharesPaths)).then(|| (SHARED_LABEL.to_owned(), "/".to_owned()));
            change(
                *app,
                Edit::Put(Box::new(App { labels: labels.into_iter().collect(), notify, ..define_app(request) })),
                *force,
            )
        }
        Request::Scale { app, instances } => match state.apps.get(&app_id(*app)) {
            Some(record) => change(*app, Edit::Put(Box::new(App { instances: *instances, ..record.app.clone() })), true),
            None => Vec::new(),
        },
        Request::Restart { app } => change(*app, Edit::Restart, true),
        Request::Rollback { app } => match state.deployments_of(&app_id(*app)).next() {
            Some(deployment) => change_all(change::edits_to_revert(state, deployment), true),
            None => Vec::new(),
        },
        Request::Rollout { app, action } => {
            let Some(record) = state.apps.get(&app_id(*app)) else { return Vec::new() };
            let step = match action {
                RolloutAction::Promote => RolloutStep::Promote,
                RolloutAction::Pause => RolloutStep::Pause,
                RolloutAction::Resume => RolloutStep::Resume,
                RolloutAction::Insist => {
                    let plain = App { rollout: RolloutPolicy::default(), before_deploy: None, ..record.app.clone() };
                    return change(*app, Edit::Put(Box::new(plain)), true);
                }
            };
            // `apply` rejects a step that the rollout cannot make.
            vec![rollout_steps::command(record, step, now)]
        }
        Request::Group(action) => groups::plan(state, *action, now, id).into_iter().collect(),
        Request::Rebalance => {
            let apps: Vec<&App> = state.apps.values().map(|record| &record.app).collect();
            rebalance::plan(state, &apps, now).commands(now)
        }
        Request::DeleteApp { app } => change(*app, Edit::Remove, true),
        Request::KillTask { app, nth } => {
            let id = app_id(*app);
            let tasks: Vec<_> = state.tasks_of_app(&id).filter(|task| task.kill.is_none()).collect();
            let task = tasks.get(nth % tasks.len().max(1));
            task.map(|task| Command::KillTask { task: task.id.clone(), why: "requested by a client".into(), at: now })
                .into_iter()
                .collect()
        }
        Request::PutJob { .. } => {
            let job = Job { notify: notify.into(), ..define_job(request, now) };
            job_change::plan_put(state, job, job_change::DefinitionRules::chronos(100), now).into_iter().collect()
        }
        Request::PutJobs(jobs) => {
            let commands = job_change::plan_set(state, jobs.clone(), &BTreeSet::new(), 100, now);
            commands.expect("a plan has valid jobs").into_iter().flatten().collect()
        }
        Request::SkipSlot { job } => runs::skip_next(state, job, None, now).into_iter().collect(),
        Request::Rerun { job } => repair(state, RepairKind::Rerun, job, None, now),
        Request::Backfill { job, span } => repair(state, RepairKind::Backfill, job, Some(now - Millis(*span)..=now), now),
        Request::PutNotifier => {
            let name = NotifierName::parse("ops").expect("the name is valid");
            let channel = Channel::Webhook { url: Setting::Plain("http://receiver".to_owned()), format: Format::Json };
            let notifier =
                Notifier { name: name.clone(), channel, nodes: true, covers: [].into(), owner: None, changed_at: now };
            notifier_change::plan(state, &name, Some(notifier), now).unwrap_or_default()
        }
        Request::Trigger { job } => runs::manual_run(state, &job_name(*job), Vec::new(), now).into_iter().collect(),
        Request::DeleteJob { job } => {
            job_change::plan_remove(state, &job_name(*job), Children::Inherit, now).into_iter().collect()
        }
        Request::Read | Request::RaiseVersion => Vec::new(),
        Request::SetQuota { role, guarantee_milli, limit_milli } => {
            let quota = Quota {
                guarantee: Scalars { cpus_milli: *guarantee_milli, ..Scalars::default() },
                limit: Limit { cpus_milli: *limit_milli, ..Limit::default() },
            };
            let role = Role::new(QUOTA_ROLES[role % QUOTA_ROLES.len()]);
            vec![Command::SetQuotas { quotas: BTreeMap::from([(role, Some(quota))]), at: now }]
        }
        Request::Cordon { agent, drain_within } => {
            let drain = drain_within.map(|time| Drain { since: now, deadline: now + Millis(time) });
            cordon(state, *agent, Some(Cordon { since: now, drain }), now)
        }
        Request::Resume { agent } => cordon(state, *agent, None, now),
        Request::SetFailover { app, failover } => failovers::app_with(state, &app_id(*app), *failover)
            .map_or_else(Vec::new, |new| change(*app, Edit::Put(Box::new(new)), true)),
        Request::RenewStandby { app } => failovers::whole_round(state, app_id(*app), now, id).into_iter().collect(),
        Request::Backups(action) => backups::plan(state, *action, now, id).into_iter().collect(),
        Request::Volume { nth, action } => volumes::plan(state, *nth, *action, now, id).into_iter().collect(),
    }
}

/// Plans a repair from the runs in the state: simulated masters have no other history.
fn repair(
    state: &ClusterState,
    kind: RepairKind,
    job: &JobName,
    times: Option<RangeInclusive<Timestamp>>,
    at: Timestamp,
) -> Vec<Command> {
    let request = repair_plan::Request { kind, job: job.clone(), times, only: false, all: false };
    let repair = repair_plan::plan(state, &request, repair_plan::Results::default(), at).ok().and_then(|plan| plan.repair);
    repair.map(|repair| Command::ChangeRepair { change: Box::new(RepairChange::Start(repair)), at }).into_iter().collect()
}

fn cordon(state: &ClusterState, agent: usize, cordon: Option<Cordon>, at: Timestamp) -> Vec<Command> {
    let agent = agent_id(agent);
    let is_known = state.agents.contains_key(&agent);
    is_known.then(|| Command::CordonAgent { agent, cordon: cordon.map(Box::new), at }).into_iter().collect()
}

fn define_app(request: &Request) -> App {
    let Request::PutApp {
        app,
        instances,
        program,
        cpus_milli,
        min_health,
        max_over,
        unreachable,
        unique,
        force: _,
        checker,
        writes,
        mounts,
        on_network,
        every_node,
        release,
        steps,
    } = request
    else {
        unreachable!("called only for apps")
    };
    let unique = unique.then(|| Constraint { field: "hostname".into(), operator: Operator::Unique, value: None });
    let mappings = vec![PortMapping { host_port: 0, container_port: 80, protocol: "tcp".into() }];
    let network = on_network.then(|| ClusterNetwork { mappings, ..ClusterNetwork::default() });
    let backoff = drover_core::model::apps::app::Backoff::new(Millis(1000), 2000, BACKOFF_MAX);
    let command = release.as_ref().and_then(|release| release.before_deploy).map(task_program);
    let (mut init, mut sidecars) = (Vec::new(), Vec::new());
    for (index, step) in steps.iter().enumerate() {
        let (list, program) = match *step {
            Step::Init(program) => (&mut init, program),
            Step::Sidecar(program) => (&mut sidecars, program),
        };
        list.push(Sidecar { kill_grace: Some(Millis(500)), ..Sidecar::new(&format!("step{index}"), task_program(program)) });
    }
    let number = release.as_ref().map(|release| ("RELEASE".to_owned(), release.number.to_string()));
    App {
        instances: *instances,
        every_node: *every_node,
        resources: Scalars { cpus_milli: *cpus_milli, mem_bytes: 64 << 20, ..Scalars::default() },
        ports: vec![PortDefinition { port: 0, protocol: "tcp".into(), name: None, labels: BTreeMap::new() }],
        constraints: unique.into_iter().collect(),
        backoff,
        kill_grace: Some(KILL_GRACE),
        upgrade: UpgradeStrategy { min_health_milli: *min_health, max_over_milli: *max_over },
        unreachable: match unreachable {
            Some((inactive, expunge)) => UnreachableStrategy::After { inactive: Millis(*inactive), expunge: Millis(*expunge) },
            None => UnreachableStrategy::After { inactive: Millis(0), expunge: Millis(0) },
        },
        env: store_path_of(*app).into_iter().chain(number).collect(),
        before_deploy: command.map(|program| Box::new(OneOffCommand { program, timeout: TIMEOUT_DEFAULT })),
        rollout: release.as_ref().map(|release| release.rollout).unwrap_or_default(),
        properties: writes.then(|| ("ReadWritePaths".to_owned(), format!("/srv/app{app}"))).into_iter().collect(),
        checks: Checks { health: checker.map(health_check).into_iter().collect(), readiness: None },
        options: TaskOptions { network, init, sidecars, ..volumes::options(mounts) },
        ..App::new(app_id(*app), task_program(*program))
    }
}

fn health_check(checker: Checker) -> HealthCheck {
    HealthCheck {
        probe: Probe::Command(checker.command_line()),
        grace: Millis::from_secs(5),
        interval: Millis::from_secs(1),
        timeout: Millis::from_secs(1),
        max_failures: 2,
        delay: Millis(0),
    }
}

/// How long an app must be down, or a run late, for a notice.
const NOTIFY_AFTER: Millis = Millis::from_secs(10);

/// Maximum back-off of an app.
pub(crate) const BACKOFF_MAX: Millis = Millis::from_secs(15);

/// Time from SIGTERM to SIGKILL.
pub(crate) const KILL_GRACE: Millis = Millis::from_secs(5);

/// Delay before a failed run is retried.
pub(crate) const RETRY_DELAY: Millis = Millis::from_secs(8);

/// The longest delay with a back-off.
pub(crate) const RETRY_DELAY_MAX: Millis = Millis::from_secs(15);

/// How long a run continues while its node has no contact to the masters.
pub(crate) const LEASE: Millis = Millis::from_secs(30);

/// Environment of an app or job. Every second one refers to a store path, which its node must fetch before it starts a task.
fn store_path_of(number: u8) -> BTreeMap<String, String> {
    let hash = char::from(b'0' + number % 10).to_string().repeat(32);
    (number % 2 == 1).then(|| ("FILES".to_owned(), format!("/nix/store/{hash}-files"))).into_iter().collect()
}

pub(crate) fn task_program(program: Program) -> task::Program {
    task::Program::Shell(program.command_line())
}

fn define_job(request: &Request, now: Timestamp) -> Job {
    let Request::PutJob {
        job,
        times,
        every_s,
        parents,
        program,
        retries,
        epsilon_s,
        concurrent,
        disabled,
        mounts,
        on_network,
        policies,
    } = request
    else {
        unreachable!("called only for jobs")
    };
    let trigger = if parents.is_empty() {
        let count = times.map(|times| times.to_string()).unwrap_or_default();
        let text = format!("R{count}//PT{every_s}S");
        Trigger::Schedule(schedule::parse(&text, "", now).expect("the schedule is valid"))
    } else {
        Trigger::Parents(parents.iter().map(|parent| job_name(*parent)).collect())
    };
    Job {
        retries: *retries,
        retry_delay: RETRY_DELAY,
        epsilon: if *epsilon_s == 60 { EPSILON_DEFAULT } else { Millis::from_secs(*epsilon_s) },
        resources: JOB_RESOURCES_DEFAULT,
        disabled: *disabled,
        concurrent: *concurrent,
        env: store_path_of(*job),
        lease: Some(LEASE),
        // No client sends a callback.
        run_time_max: policies.is_async.then_some(Millis::from_secs(20)),
        policies: (**policies).clone().into(),
        options: TaskOptions { network: on_network.then(ClusterNetwork::default), ..volumes::options(mounts) }.into(),
        changed_at: now,
        ..Job::new(job_name(*job), trigger, task_program(*program))
    }
}
