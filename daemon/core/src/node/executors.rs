//! Tasks that executors run. They have no units: the agent passes them to their executor, which reports their states.
//!
//! ```text
//! NotStarted ── LAUNCH ──▶ Starting ── status updates of the executor ──▶ Terminated
//!     │                      │ ▲ │                                            ▲
//!     │                      └─┘ └───────── the executor has terminated ──────┤
//!     │   subscribed without it: LAUNCH again                                 │
//!     └── killed before, or the executor has terminated ──────────────────────┘
//! ```
//! The phase `Starting` is recorded before `LAUNCH` is sent. After the agent was restarted, or has lost the connection, the
//! executor subscribes again and names the tasks of which no status was acknowledged. So each task is launched once.
//!
//! The executor gets all tasks of a group with one `LAUNCH_GROUP`, or none: if one is killed before that, all are.

use super::effect::ExecutorEffect;
use super::input::{ExecutorEvent, ExecutorStatus};
use super::units::Units;
use crate::model::ids::{FrameworkTaskId, TaskId};
use crate::model::tasks::resources::Scalars;
use crate::model::tasks::task::{ExecutorUpdate, Reason, TaskState, TaskStatus, Workload};
use crate::model::time::Now;
use crate::node::unit::{ActiveState, Ledger, LedgerTask, ObservedUnit, Phase, UnitAction, unit_name};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long an executor may have no subscription, or a new one no task, before it is stopped. In Mesos it also has a minute to
/// register.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// The executors of a node, as far as only this process of the agent knows them.
#[derive(Debug, Default)]
pub(super) struct Executors {
    /// Their connections, by the task that is the executor.
    connections: BTreeMap<TaskId, Connection>,
    /// What waits for the records that it depends on.
    effects: Vec<(TaskId, ExecutorEffect)>,
}

/// What the agent records and does about executors and their tasks.
#[derive(Debug, Default)]
pub(super) struct Decision {
    /// Tasks that are about to be launched. Recorded first.
    pub(super) started: Vec<TaskId>,
    pub(super) actions: Vec<UnitAction>,
}

/// The next state of a task, with its cause.
struct Transition {
    state: TaskState,
    reason: Reason,
    message: String,
}

/// The connection of an executor to this agent.
#[derive(Debug)]
struct Connection {
    /// The current subscription, if there is one.
    subscription: Option<u64>,
    /// When the executor was started, and when its last subscription has started or ended.
    since: Duration,
    /// Whether it has had a task to run. Assumed of one that an earlier process of the agent has started.
    was_used: bool,
    /// Tasks that it was sent and has not received.
    undelivered: BTreeSet<TaskId>,
    /// Tasks for which it was sent a kill request in this subscription.
    killed: BTreeSet<TaskId>,
    /// Whether it was sent the request to exit in this subscription.
    is_shut_down: bool,
    /// The resources for which the limits of its unit were last adjusted. `None`: unknown.
    limits: Option<Scalars>,
    /// Whether they are being adjusted.
    is_adjusting: bool,
    /// Whether they include all its tasks. Before that it gets no new one: with the former limits, the kernel might kill it.
    has_room: bool,
}

impl Connection {
    fn new(executor: &LedgerTask, now: Duration) -> Self {
        let is_new = executor.phase == Phase::NotStarted;
        Self {
            subscription: None,
            since: now,
            was_used: !is_new,
            undelivered: BTreeSet::new(),
            killed: BTreeSet::new(),
            is_shut_down: false,
            limits: is_new.then_some(executor.spec.resources.clone()),
            is_adjusting: false,
            has_room: false,
        }
    }

    /// Whether the executor can get new tasks now.
    fn is_ready(&self, executor: &LedgerTask) -> bool {
        self.subscription.is_some() && self.has_room && executor.kill_reason().is_none()
    }

    /// Whether nothing shows that the executor has received a task.
    fn lacks(&self, id: &TaskId, task: &LedgerTask) -> bool {
        task.phase == Phase::NotStarted && task.acknowledged_seq == 0 || self.undelivered.contains(id)
    }

    /// Why the executor is stopped, if it is useless.
    fn idle_reason(&self, now: Duration) -> Option<&'static str> {
        match self.subscription {
            _ if now < self.since + IDLE_MAX => None,
            None => Some("it has not been subscribed at the agent for a minute"),
            Some(_) => (!self.was_used).then_some("it has got no task for a minute"),
        }
    }
}

impl Executors {
    /// What executors are to be sent, in this order.
    pub(super) fn take_effects(&mut self) -> Vec<(TaskId, ExecutorEffect)> {
        std::mem::take(&mut self.effects)
    }

    /// Must be called after the agent has connected to systemd: calls that set limits may have failed.
    pub(super) fn repeat_limits(&mut self) {
        self.connections.values_mut().for_each(|connection| connection.limits = None);
    }

    /// The limits of the executor's unit were adjusted.
    pub(super) fn limits_adjusted(&mut self, executor: &TaskId) {
        if let Some(connection) = self.connections.get_mut(executor) {
            connection.is_adjusting = false;
        }
    }

    /// Handles an event of an executor.
    pub(super) fn handle(&mut self, executor: &TaskId, event: ExecutorEvent, ledger: &Ledger, now: Now) -> Decision {
        match event {
            ExecutorEvent::Subscribed { subscription, tasks } => {
                self.subscribe(executor, subscription, &tasks, ledger, now.monotonic);
                Decision::default()
            }
            ExecutorEvent::Disconnected { subscription } => {
                let connection = self.connections.get_mut(executor);
                if let Some(connection) = connection.filter(|connection| connection.subscription == Some(subscription)) {
                    (connection.subscription, connection.since) = (None, now.monotonic);
                }
                Decision::default()
            }
            ExecutorEvent::Updated(status) => self.update(executor, *status, ledger, now),
        }
    }

    /// `received`: see [`ExecutorEvent::Subscribed`].
    fn subscribe(
        &mut self,
        id: &TaskId,
        subscription: u64,
        received: &BTreeSet<FrameworkTaskId>,
        ledger: &Ledger,
        now: Duration,
    ) {
        let Some(executor) = ledger.tasks.get(id) else { return };
        // Once a status of a task was acknowledged, the executor does not name it any more.
        let is_undelivered = |task: &LedgerTask| {
            let is_sent = matches!(task.phase, Phase::Starting { .. }) && task.status.is_none() && task.acknowledged_seq == 0;
            is_sent && runs_in(task, id) && !received.contains(task.spec.workload.name())
        };
        let undelivered = ledger.tasks.iter().filter(|(_, task)| is_undelivered(task)).map(|(task, _)| task.clone());
        let connection = self.connections.entry(id.clone()).or_insert_with(|| Connection::new(executor, now));
        connection.subscription = Some(subscription);
        connection.since = now;
        connection.undelivered = undelivered.collect();
        connection.killed.clear();
        connection.is_shut_down = false;
    }

    /// The executor may repeat a status, or send one of a task that the agent does not know any more.
    fn update(&mut self, executor: &TaskId, status: ExecutorStatus, ledger: &Ledger, now: Now) -> Decision {
        let ExecutorStatus { task: name, state, message, update } = status;
        let is_named =
            |task: &LedgerTask| !task.is_terminal() && runs_in(task, executor) && task.spec.workload.name() == name.as_str();
        let live = ledger.tasks.iter().find(|(_, task)| is_named(task));
        let new = live.filter(|(_, task)| !task.update_ids.contains(&update.id));
        self.effects.push((executor.clone(), ExecutorEffect::Acknowledge { task: name.clone(), id: update.id.clone() }));
        let mut decision = Decision::default();
        if let Some((id, task)) = new {
            let is_killed = matches!(state, TaskState::Killing | TaskState::Killed);
            let reason = if is_killed { Reason::KillRequested } else { Reason::Normal };
            decision.actions.push(report(id, task, Transition { state, reason, message }, Some(update), ledger, now));
            // The ledger was lost since the task was launched.
            decision.started.extend((task.phase == Phase::NotStarted).then(|| id.clone()));
        }
        decision
    }

    /// Passes tasks and kill requests to executors, reports the tasks of those that have terminated, and stops useless ones.
    pub(super) fn reconcile(&mut self, ledger: &Ledger, units: &Units, now: Now) -> Decision {
        let mut decision = Decision::default();
        let is_running = |id: &TaskId| ledger.tasks.get(id).is_some_and(|task| task.spec.is_executor() && !task.is_terminal());
        self.connections.retain(|id, _| is_running(id));
        for (id, task) in ledger.tasks.iter().filter(|(id, _)| is_running(id)) {
            self.connections.entry(id.clone()).or_insert_with(|| Connection::new(task, now.monotonic));
        }
        self.adjust_limits(ledger, units);
        let decided = self.reconcile_groups(ledger, now, &mut decision);
        // Before their executors, which may be requested to exit.
        for (id, task) in ledger.tasks.iter().filter(|(id, _)| !decided.contains(id)) {
            let Some((executor, _)) = task.spec.runs_in() else { continue };
            match ledger.tasks.get(executor).filter(|executor| !executor.is_terminal() && !task.is_terminal()) {
                Some(_) => self.reconcile_task(id, task, executor, ledger, now, &mut decision),
                None if !task.is_terminal() && (task.is_assigned || task.phase != Phase::NotStarted) => {
                    decision.actions.push(report(id, task, end_with_executor(task, ledger), None, ledger, now));
                }
                None if !task.is_assigned && task.unacknowledged().is_none() => {
                    decision.actions.push(UnitAction::RemoveTask { task: id.clone() });
                }
                None => {}
            }
        }
        for (id, connection) in &mut self.connections {
            let effect = reconcile_executor(id, connection, ledger, units, now, &mut decision);
            self.effects.extend(effect.map(|effect| (id.clone(), effect)));
        }
        decision
    }

    /// Adjusts the limits of executors to their own resources and those of their tasks. Each has one call to systemd at a time,
    /// because an older one could undo a newer one.
    fn adjust_limits(&mut self, ledger: &Ledger, units: &Units) {
        let mut used: BTreeMap<&TaskId, Scalars> = BTreeMap::new();
        for task in ledger.tasks.values().filter(|task| !task.is_terminal()) {
            if let Some((executor, _)) = task.spec.runs_in() {
                let sum = used.entry(executor).or_default();
                *sum = sum.plus(&task.spec.resources);
            }
        }
        for (id, connection) in &mut self.connections {
            let Some((task, _)) = running(id, ledger, units) else { continue };
            let resources = task.spec.resources.plus(used.get(id).unwrap_or(&Scalars::ZERO));
            if connection.limits.as_ref() != Some(&resources) && !connection.is_adjusting {
                (connection.limits, connection.is_adjusting) = (Some(resources.clone()), true);
                self.effects.push((id.clone(), ExecutorEffect::Limit { unit: unit_name(id), resources: resources.clone() }));
            }
            connection.has_room = connection.limits == Some(resources) && !connection.is_adjusting;
        }
    }

    /// Decides about the tasks of groups that their executors may not have received. Returns these tasks.
    fn reconcile_groups<'a>(&mut self, ledger: &'a Ledger, now: Now, decision: &mut Decision) -> BTreeSet<&'a TaskId> {
        let mut groups: BTreeMap<_, Vec<(&TaskId, &LedgerTask)>> = BTreeMap::new();
        for (id, task) in ledger.tasks.iter().filter(|(_, task)| !task.is_terminal()) {
            if let Some(((executor, _), member)) = task.spec.runs_in().zip(task.spec.group_member()) {
                groups.entry((executor, &member.first, member.size)).or_default().push((id, task));
            }
        }
        let mut decided = BTreeSet::new();
        for ((executor, _, size), members) in groups {
            let Some((connection, process)) = self.connections.get_mut(executor).zip(ledger.tasks.get(executor)) else {
                continue;
            };
            let (mut lacking, received): (Vec<_>, Vec<_>) =
                members.into_iter().partition(|(id, task)| connection.lacks(id, task));
            let is_whole = lacking.len() == size;
            let was_sent = lacking.iter().any(|(_, task)| task.phase != Phase::NotStarted);
            // With one task, the executor has received all. One that was sent and has terminated since shows that, too.
            let is_received = !received.is_empty() || was_sent && !is_whole;
            // The others need nothing that single tasks do not.
            let is_decided = |task: &LedgerTask| !is_received || task.phase == Phase::NotStarted;
            decided.extend(lacking.iter().filter(|(_, task)| is_decided(task)).map(|(id, _)| *id));
            let is_killed = !is_whole || lacking.iter().any(|(_, task)| task.kill_reason().is_some());
            connection.was_used |= was_sent || !is_killed;
            if !is_received {
                if is_killed {
                    decision.actions.extend(lacking.iter().map(|(id, task)| {
                        let why = task.kill_reason().unwrap_or("another task of its group was killed");
                        kill_undelivered(id, task, why, ledger, now)
                    }));
                    continue;
                }
                if !connection.is_ready(process) {
                    continue;
                }
                lacking.sort_by_key(|(_, task)| task.spec.group_member().map(|member| member.position));
                let tasks = lacking.iter().map(|(id, _)| (*id).clone()).collect();
                self.effects.push((executor.clone(), ExecutorEffect::LaunchGroup { tasks }));
            }
            for (id, task) in lacking {
                connection.undelivered.remove(id);
                decision.started.extend((task.phase == Phase::NotStarted).then(|| id.clone()));
            }
        }
        decided
    }

    /// Decides about a task whose executor has not terminated.
    fn reconcile_task(
        &mut self,
        id: &TaskId,
        task: &LedgerTask,
        executor: &TaskId,
        ledger: &Ledger,
        now: Now,
        decision: &mut Decision,
    ) {
        // A leader may send anything, also a task that is no executor.
        let Some((connection, process)) = self.connections.get_mut(executor).zip(ledger.tasks.get(executor)) else { return };
        let is_new = task.phase == Phase::NotStarted;
        connection.was_used |= !is_new || task.kill_reason().is_none();
        // The masters have a status of it, so the ledger was lost since the executor has received the task.
        if is_new && task.acknowledged_seq > 0 {
            return decision.started.push(id.clone());
        }
        let is_undelivered = is_new || connection.undelivered.contains(id);
        match task.kill_reason() {
            Some(why) if is_undelivered => decision.actions.push(kill_undelivered(id, task, why, ledger, now)),
            Some(_) => {
                if let Workload::Framework { task: name, .. } = &task.spec.workload
                    && connection.subscription.is_some()
                    && connection.killed.insert(id.clone())
                {
                    self.effects.push((executor.clone(), ExecutorEffect::Kill { task: name.clone() }));
                }
            }
            None if is_undelivered && connection.is_ready(process) => {
                connection.undelivered.remove(id);
                self.effects.push((executor.clone(), ExecutorEffect::Launch { task: id.clone() }));
                decision.started.extend(is_new.then(|| id.clone()));
            }
            None => {}
        }
    }
}

/// Ends a task that its executor has not received.
fn kill_undelivered(id: &TaskId, task: &LedgerTask, why: &str, ledger: &Ledger, now: Now) -> UnitAction {
    if task.phase == Phase::NotStarted && !task.is_assigned {
        return UnitAction::RemoveTask { task: id.clone() };
    }
    let message = format!("{why}; its executor had not received it");
    report(id, task, Transition { state: TaskState::Killed, reason: Reason::KillRequested, message }, None, ledger, now)
}

/// An executor that runs, and its unit.
fn running<'a>(id: &TaskId, ledger: &'a Ledger, units: &'a Units) -> Option<(&'a LedgerTask, &'a ObservedUnit)> {
    let task = ledger.tasks.get(id).filter(|task| matches!(task.phase, Phase::Started { .. }))?;
    let unit = units.known().get(&unit_name(id)).filter(|unit| unit.is_loaded && !unit.has_exited())?;
    Some((task, unit))
}

/// Decides about an executor that has not terminated.
fn reconcile_executor(
    id: &TaskId,
    connection: &mut Connection,
    ledger: &Ledger,
    units: &Units,
    now: Now,
    decision: &mut Decision,
) -> Option<ExecutorEffect> {
    let Some((task, unit)) = running(id, ledger, units) else {
        connection.since = now.monotonic;
        return None;
    };
    // The unit may also be stopped by an operator on the node.
    if task.kill_reason().is_some() || unit.active == ActiveState::Deactivating {
        if connection.subscription.is_some() && !connection.is_shut_down {
            connection.is_shut_down = true;
            return Some(ExecutorEffect::ShutDown);
        }
    } else if let Some(why) = connection.idle_reason(now.monotonic) {
        // After this status, the task counts as killed by its node.
        let killing = Transition { state: TaskState::Killing, reason: Reason::AgentUnreachable, message: why.to_owned() };
        decision.actions.push(report(id, task, killing, None, ledger, now));
    }
    None
}

/// Whether a task runs in this executor.
fn runs_in(task: &LedgerTask, executor: &TaskId) -> bool {
    task.spec.runs_in().is_some_and(|(process, _)| process == executor)
}

/// The final state of a task whose executor has terminated.
fn end_with_executor(task: &LedgerTask, ledger: &Ledger) -> Transition {
    if let Some(why) = task.kill_reason() {
        return Transition { state: TaskState::Killed, reason: Reason::KillRequested, message: why.to_owned() };
    }
    let executor = task.spec.runs_in().and_then(|(executor, _)| ledger.tasks.get(executor));
    let (state, reason, message) = match executor.and_then(|executor| executor.status.as_ref()) {
        Some(end) if end.reason == Reason::Reboot => (TaskState::Gone, Reason::Reboot, end.message.clone()),
        Some(end) => {
            let reason = match end.reason {
                Reason::OutOfMemory | Reason::Exec | Reason::Resources | Reason::BadUnit => end.reason,
                _ => Reason::UnitMissing,
            };
            (TaskState::Failed, reason, format!("its executor has terminated: {}", end.message))
        }
        None => (TaskState::Failed, Reason::UnitMissing, "its executor has terminated".to_owned()),
    };
    Transition { state, reason, message }
}

/// Reports the next status of a task. `update`: what its executor has sent.
fn report(
    id: &TaskId,
    task: &LedgerTask,
    Transition { state, reason, message }: Transition,
    update: Option<ExecutorUpdate>,
    ledger: &Ledger,
    now: Now,
) -> UnitAction {
    let executor = task.spec.runs_in().and_then(|(executor, _)| ledger.tasks.get(executor));
    UnitAction::Report {
        status: Box::new(TaskStatus {
            task: id.clone(),
            seq: task.status.as_ref().map_or(task.acknowledged_seq, |last| last.seq) + 1,
            state,
            reason,
            message,
            at: now.time,
            exit: None,
            invocation: executor.and_then(|executor| executor.phase.invocation()).map(str::to_owned),
            usage: None,
            health: Default::default(),
            update: update.map(Box::new),
            restarts: None,
            is_provisional: false,
        }),
    }
}

#[cfg(test)]
mod tests;
