//! Deploys a change on a copy of the state with the leader's own [`Scheduler`], to find what will not fit. Called for `drover plan`.
//!
//! No time passes. Instances start and stop immediately, each `beforeDeploy` succeeds, and canaries are promoted. No run of a job starts
//! or finishes. A step that cannot complete is skipped, so that later steps are examined too.

use crate::decide::change::{self, Edit};
use crate::decide::deployment_steps::has_come_up;
use crate::decide::every_node;
use crate::decide::rollout_steps;
use crate::decide::scaling::ReplacementLimits;
use crate::decide::settling::Settling;
use crate::leader::placement_preview::{first_for_app, quota_reason};
use crate::leader::{LaunchKey, LaunchQueue, Scheduler, role_of_app};
use crate::model::apps::app::App;
use crate::model::apps::one_off::OneOffKind;
use crate::model::apps::rollout::RolloutStep;
use crate::model::ids::{AppId, DeploymentId, TaskId};
use crate::model::tasks::health::{CheckResult, Health, Verdict};
use crate::model::tasks::task::{Reason, Task, TaskState, TaskStatus};
use crate::model::time::{Millis, Now, Timestamp};
use crate::requests::definition_change::fits::Fit;
use crate::state::{AppRecord, ClusterState, Command};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

pub mod loss;

/// The limit of the work for one request. The unit is one look at an instance.
const WORK_MAX: usize = 2_000_000;

/// The work for an object that the scheduler reads or copies, and for a command.
const OBJECT_WORK: usize = 10;
const COMMAND_WORK: usize = 100;

/// A cluster after a change.
#[derive(Debug, Clone)]
pub struct DryRun {
    state: ClusterState,
    scheduler: Scheduler,
    now: Now,
    shortages: BTreeMap<AppId, Shortage>,
    /// The tasks that really run without passing their checks. In the copy they may pass them, so that deployments continue.
    failing: Arc<BTreeSet<TaskId>>,
    ids: u64,
    work: usize,
}

/// Tasks of an app that fit nowhere.
#[derive(Debug, Clone)]
pub struct Shortage {
    /// Which ones.
    pub tasks: Unplaced,
    /// The reasons of the nodes that could have taken them.
    pub nodes: Fit,
}

/// The kinds of tasks in a [`Shortage`], with their number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unplaced {
    /// Its `beforeDeploy`.
    BeforeDeploy,
    /// Canaries.
    Canaries(u32),
    /// Instances of its new definition.
    Instances(u32),
}

impl DryRun {
    /// Applies `commands`, and deploys the apps that they change. `None` if that is too much work, or a command is rejected.
    pub fn of(state: &ClusterState, commands: &[Command], time: Timestamp) -> Option<Self> {
        Self::like(&LaunchQueue::default(), state, commands, time)
    }

    /// The same with what the leader that has this queue knows about the images and the disks of agents.
    pub fn like(leader: &LaunchQueue, state: &ClusterState, commands: &[Command], time: Timestamp) -> Option<Self> {
        let now = Now { time, monotonic: Duration::ZERO };
        let mut scheduler = Scheduler::new(Millis::from_secs(60), Millis(0), now);
        scheduler.choose_like(leader);
        let failing = state.tasks.values().filter(|task| task.is_running() && !task.passes_checks());
        let failing = Arc::new(failing.map(|task| task.id.clone()).collect());
        let mut run = Self { state: state.clone(), scheduler, now, shortages: BTreeMap::new(), failing, ids: 0, work: 0 };
        run.spend(OBJECT_WORK * (state.tasks.len() + state.agents.len() + state.apps.len() + state.jobs.len()))?;
        commands.iter().all(|command| run.apply(command)).then_some(())?;
        state.tasks.keys().for_each(|task| run.play_agent(task));
        let changes = commands.iter().flat_map(Command::app_changes);
        run.deploy(&changes.map(|change| &change.id).collect_vec())?;
        Some(run)
    }

    /// The state in which everything runs that fits.
    pub fn state(&self) -> &ClusterState {
        &self.state
    }

    /// What the deployment of a changed app first waits for without end.
    pub fn shortage(&self, app: &AppId) -> Option<&Shortage> {
        self.shortages.get(app)
    }

    /// Whether an app has got all its instances.
    pub fn is_deployed(&self, app: &AppId) -> bool {
        self.shortage(app).is_none() && has_come_up(&self.state, app, self.now.time.into())
    }

    /// The reasons of the nodes, if the instances with which one more version of an app begins would not fit beside its present ones:
    /// its canaries, or one instance if all others have to stay up.
    pub fn next_version(&mut self, id: &str) -> Option<Fit> {
        let record = self.state.apps.get(id).filter(|record| record.app.instances > 0 && !record.app.stops_first())?;
        let app = &record.app;
        let additional = record.canaries().max(u32::from(ReplacementLimits::of(app).min_healthy >= app.instances as usize));
        let id = Some(app.id.clone()).filter(|id| additional > 0 && self.is_deployed(id))?;
        let is_allowed =
            || quota_reason(&self.state, &role_of_app(app), &app.template().room(), 1, std::iter::empty()).is_none();
        if additional == 1 && !app.stays_on_its_nodes() && first_for_app(&self.state, app, |_| true).is_some() && is_allowed() {
            return None;
        }
        let larger = App { instances: app.instances + additional, ..app.clone() };
        self.spend(OBJECT_WORK * (self.state.agents.len() + self.state.apps.len() + self.state.jobs.len()))?;
        let (edits, deployment) = ([(id.clone(), Edit::Put(Box::new(larger)))].into(), DeploymentId::new("canaries"));
        let request = change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now: self.now.time };
        let mut next = self.clone();
        next.apply(&change::plan(&self.state, request).ok()?.command());
        let deployed = next.deploy(&[&id]);
        self.work = next.work;
        deployed.and(next.shortages.remove(&id)).map(|shortage| shortage.nodes)
    }

    /// Whether [`Self::next_version`] has reached the limit of work, and so may have missed a shortage.
    pub fn is_exhausted(&self) -> bool {
        self.work > WORK_MAX
    }

    fn deploy(&mut self, apps: &[&AppId]) -> Option<()> {
        let at = self.now.time;
        for &app in apps {
            self.apply(&Command::ResetFailures { app: app.clone(), at });
            // Nothing would make the copy that it waits for.
            self.state.apps.get_mut(app).into_iter().flat_map(|record| &mut record.rollout).for_each(|it| it.guard = None);
        }
        loop {
            let queue = self.schedule(apps)?;
            let records = apps.iter().filter_map(|app| self.state.apps.share(*app)).collect_vec();
            self.spend(OBJECT_WORK * records.len())?;
            // `apply` rejects it unless the canaries are up.
            if records.iter().filter(|record| self.apply(&rollout_steps::command(record, RolloutStep::Promote, at))).count() > 0
            {
                continue;
            }
            for record in &records {
                let id = &record.app.id;
                if !self.shortages.contains_key(id)
                    && !self.state.deployments_of(id).any(|deployment| deployment.is_waiting(id))
                    && let Some(shortage) = shortage(&self.state, &queue, record)
                {
                    self.spend(OBJECT_WORK * shortage.nodes.len())?;
                    self.shortages.insert(id.clone(), shortage);
                }
            }
            let blocked = apps.iter().flat_map(|app| self.state.deployments_of(app)).find(|it| it.current + 1 < it.steps.len());
            let Some(blocked) = blocked else { return Some(()) };
            self.apply(&Command::AdvanceDeployment { id: blocked.id.clone(), from_step: blocked.current, at });
        }
    }

    /// Lets the scheduler decide until nothing changes. Returns what then waits.
    fn schedule(&mut self, apps: &[&AppId]) -> Option<LaunchQueue> {
        loop {
            let mut new_id = || {
                self.ids += 1;
                format!("{:08x}-{:016x}-{:08x}", self.ids, self.now.time.0, self.ids)
            };
            let decision = self.scheduler.decide(&self.state, &|_| None, self.now, &mut new_id);
            let instances: usize = apps.iter().map(|app| 1 + self.state.instance_count_of_app(app)).sum();
            self.spend(instances + COMMAND_WORK * decision.commands.len())?;
            let (mut has_changed, mut tasks) = (false, Vec::new());
            for command in &decision.commands {
                match command {
                    Command::LaunchTask { launch, .. } => tasks.push(&launch.task),
                    Command::KillTask { task, .. }
                    | Command::KillDrained { task, .. }
                    | Command::KillUnhealthy { task, .. } => tasks.push(task),
                    Command::AdvanceDeployment { .. }
                    | Command::CompleteActions { .. }
                    | Command::ChangeRollout { .. }
                    | Command::ExpungeTask { .. }
                    | Command::ResizeTask { .. }
                    | Command::SetNetwork { .. }
                    | Command::AssignSubnet { .. } => {}
                    _ => continue,
                }
                has_changed |= self.apply(command);
            }
            if !has_changed && !decision.has_postponed {
                return Some(decision.queue);
            } else if !has_changed {
                self.spend(OBJECT_WORK * (self.state.agents.len() + decision.queue.len()))?;
                self.scheduler.recheck_waiting();
            }
            tasks.into_iter().for_each(|task| self.play_agent(task));
        }
    }

    /// Records the status that a task will have, and ends its settling time.
    fn play_agent(&mut self, id: &TaskId) {
        let at = self.now.time;
        let Some(task) = self.state.tasks.get(id) else { return };
        if let Some(status) = expected_status(task, at) {
            self.apply(&Command::RecordStatus { agent: task.agent.clone(), status: Box::new(status), at });
        }
        let Some(task) = self.state.tasks.get(id) else { return };
        let record = task.spec.instance_of().and_then(|app| self.state.apps.get(app));
        let is_settling = |(record, since): (&AppRecord, Timestamp)| since + Settling::longest(&record.app).time > at;
        if record.zip(task.running_since).is_some_and(is_settling)
            && let Some(task) = self.state.tasks.get_mut(id)
        {
            task.running_since = None;
        }
    }

    fn apply(&mut self, command: &Command) -> bool {
        self.state.apply(command).result.is_ok()
    }

    fn spend(&mut self, work: usize) -> Option<()> {
        self.work += work;
        (!self.is_exhausted()).then_some(())
    }
}

/// What the agent of a task reports next if all goes well.
fn expected_status(task: &Task, at: Timestamp) -> Option<TaskStatus> {
    let is_awaited = !task.health.closed_ports.is_empty() || task.health.is_settling;
    let is_starting = !(task.is_running() && task.is_ready()) || task.verdict() == Verdict::Unknown || is_awaited;
    let (state, reason) = match () {
        () if task.unreachable_since.is_some() => return None,
        () if task.kill.is_some() => (TaskState::Killed, Reason::KillRequested),
        () if task.spec.options.one_off.is_some_and(|kind| kind != OneOffKind::Requested) => {
            (TaskState::Finished, Reason::Normal)
        }
        () if task.spec.instance_of().is_some() && is_starting => (TaskState::Running, Reason::Normal),
        () => return None,
    };
    let passed = CheckResult { verdict: Verdict::Healthy, first_success: Some(at), ..CheckResult::default() };
    let checks = vec![passed.clone(); task.spec.checks.health.len()];
    Some(TaskStatus {
        task: task.id.clone(),
        seq: task.seq.saturating_add(1),
        state,
        reason,
        message: String::new(),
        at,
        exit: None,
        invocation: None,
        usage: None,
        health: Health { checks, readiness: Some(Box::new(passed)), ..Health::default() },
        update: None,
        restarts: None,
        is_provisional: false,
    })
}

fn shortage(state: &ClusterState, queue: &LaunchQueue, record: &AppRecord) -> Option<Shortage> {
    let app = &record.app;
    let queued = |key: LaunchKey| {
        queue.get(&key).filter(|entry| entry.fits_nowhere)?;
        let reasons = queue.no_match_reasons(state, &key).into_iter();
        Some(reasons.filter_map(|(agent, reasons)| Some((state.agents.get(&agent)?.info.host.clone(), reasons))).collect_vec())
    };
    if let Some(one_off) = record.preparation() {
        return Some(Shortage {
            tasks: Unplaced::BeforeDeploy,
            nodes: queued(LaunchKey::OneOff(app.id.clone(), one_off.task.clone()))?,
        });
    }
    let left_out = every_node::left_out(state, app).map(|node| (node.agent.info.host.clone(), node.reasons)).collect_vec();
    let kept = || queue.kept_instance(state, &app.id).map(|(task, reasons)| vec![(task.host.to_string(), reasons)]);
    let nodes = if left_out.is_empty() { queued(LaunchKey::App(app.id.clone())).or_else(kept)? } else { left_out };
    let missing = |wanted: u32| wanted.saturating_sub(state.present_instances(record).new).max(1);
    let has_canaries = record.rollout.as_ref().is_some_and(|rollout| rollout.phase.has_canaries());
    let tasks = if has_canaries {
        Unplaced::Canaries(missing(record.canaries()))
    } else {
        Unplaced::Instances(missing(record.wanted()))
    };
    Some(Shortage { tasks, nodes })
}
