//! The recovery phase after the last fault: the cluster must recover within a fixed time, survive the loss of a node, and
//! become idle.

use super::{AGENT_TIMEOUT, EPOCH, Event, Stage, World, note};
use crate::client::{self, BACKOFF_MAX, Client, KILL_GRACE, RETRY_DELAY, RETRY_DELAY_MAX};
use crate::plan::{Ms, QUOTA_ROLES, Request, VolumeAction};
use crate::reference::every_node;
use drover_core::decide::alarms;
use drover_core::decide::data_nodes::{DataNodes, with_data};
use drover_core::decide::runs::{Wait, wait_of};
use drover_core::decide::settling::{self, Settling};
use drover_core::decide::volume_places::VolumePlaces;
use drover_core::leader::holds::held_for_others;
use drover_core::leader::{LaunchKey, role_of_app, role_of_jobs};
use drover_core::model::apps::app::App;
use drover_core::model::apps::instance::Instance;
use drover_core::model::apps::rollout::Held;
use drover_core::model::cluster::agent::Agent;
use drover_core::model::cluster::notice::Subject;
use drover_core::model::ids::{AppId, Role, RunId, TaskId};
use drover_core::model::jobs::job::{Run, RunState, Trigger};
use drover_core::model::tasks::resources::{Ports, Scalars};
use drover_core::model::tasks::task::{Program, Task, Workload};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::model::volumes::volume::VolumeOwner;
use drover_core::node::unit::{Phase, unit_name};
use drover_core::state::{ClusterState, RoleRecord};
use std::collections::BTreeSet;

/// Time between two checks of the recovery.
const CHECK_EVERY: Ms = 1_000;

/// How long the cluster must stay idle at the end.
const IDLE: Ms = 30_000;

/// Maximum duration of the recovery after the last fault. In the worst case, these steps follow one another:
///
/// | | |
/// |---|---|
/// | masters that have failed restart, and elect and confirm a leader | 2 s + 4 s |
/// | agents find the leader: heartbeat timeout, connection timeout, wait before the next attempt | 9 s + 10 s + 5 s |
/// | an agent is marked unreachable, and the leases of its runs expire | 15 s + 83 s |
/// | agents list all units, in case signals were lost | 15 s |
/// | stop timeouts of an old instance and of an orphan | 2 × 5 s |
/// | the longest back-off, and two retry delays | 15 s + 2 × 8 s |
/// | three attempts of the longest program that exits | 3 × 20 s |
/// | calls to systemd time out, and so do queries to the journal | 10 s + 10 s |
const RECOVERY_TIMEOUT: Ms = 2_000
    + 4_000
    + 24_000
    + AGENT_TIMEOUT
    + 83_000
    + 15_000
    + 2 * KILL_GRACE.0
    + BACKOFF_MAX.0
    + 2 * RETRY_DELAY.0
    + 60_000
    + 20_000;

/// How long offers to frameworks may keep a launch waiting after the last fault: 2 s, but a proposal of the leader may have to
/// time out first.
const KEPT_WAITING_MAX: Ms = 15_000;

/// How long tasks may run on a drained agent after its deadline: as above, and then the agent has to notice that they are to be
/// killed, and to kill them.
const DRAINED_LATE_MAX: Ms = KEPT_WAITING_MAX + 25_000 + 2 * KILL_GRACE.0;

/// Maximum time until the tasks of a lost node run elsewhere: as above, plus the longest expunge time of an app.
const REPLACEMENT_TIMEOUT: Ms = RECOVERY_TIMEOUT + 60_000;

impl World {
    /// Checks the progress of the recovery, and starts the next stage if the current one is complete.
    pub(crate) fn check_recovery(&mut self) {
        let stage = self.recovery.stage;
        if stage != Stage::Faults {
            self.check_kept_waiting();
            self.check_drained_agents();
            if !self.has_waiting_clients() {
                self.send_persistently(self.awaited_requests());
            }
        }
        match stage {
            Stage::Faults if self.reference.events.is_some() => {
                self.is_over = true;
                return;
            }
            Stage::Faults => {
                note!(self, "END OF FAULTS");
                self.end_faults();
                self.recovery.stage = Stage::Recovering { since: self.now };
            }
            Stage::Recovering { since } => {
                if !self.has_waiting_clients() {
                    self.remove_guarantees();
                    self.abort_a_move();
                }
                match self.recovery_problem() {
                    None => {
                        self.coverage.longest_recovery_ms = self.coverage.longest_recovery_ms.max(self.now - since);
                        note!(self, "RECOVERED");
                        self.lose_a_node();
                    }
                    Some(problem) => self.check_timeout(since, problem),
                }
            }
            Stage::NodeLost { agent, since } => match self.missing_replacement(agent) {
                None => {
                    note!(self, "TASKS OF THE LOST NODE ARE REPLACED");
                    self.coverage.recovered_node_losses += 1;
                    self.start_agent(agent, self.agents[agent].incarnation);
                    self.recovery.stage = Stage::NodeReturned { since: self.now };
                }
                Some(problem) if self.now > since + REPLACEMENT_TIMEOUT => {
                    self.check(Err(("tasks of a lost node run elsewhere", problem)));
                }
                Some(_) => {}
            },
            Stage::NodeReturned { since } => match self.recovery_problem() {
                None => {
                    self.clean_up();
                    self.settle_frameworks();
                    self.recovery.stage = Stage::CleaningUp { since: self.now };
                }
                Some(problem) => self.check_timeout(since, problem),
            },
            Stage::CleaningUp { since } => {
                let problem = self.recovery_problem().or_else(|| self.leftover()).or_else(|| self.framework_problem());
                // A framework counts a task as soon as it has accepted the offer.
                let proposal = || self.leader()?.has_proposals().then(|| "the leader waits for a commit".to_owned());
                match problem.or_else(|| self.notice_problem()).or_else(proposal) {
                    None => {
                        self.check(self.reference.notices.each_failure_is_notified());
                        self.recovery.stage = Stage::Idle { since: self.now, index: self.reference.index() };
                    }
                    Some(problem) => self.check_timeout(since, problem),
                }
            }
            Stage::Idle { since, index } => {
                if self.reference.index() != index {
                    let details = format!("{} more entries", self.reference.index() - index);
                    return self.check(Err(("an idle cluster writes nothing", details)));
                }
                if self.now >= since + IDLE {
                    self.compare_masters();
                    self.is_over = true;
                    return;
                }
            }
        }
        self.after(CHECK_EVERY, Event::CheckRecovery);
    }

    /// What notices and alarms will still write.
    fn notice_problem(&self) -> Option<String> {
        let state = &self.reference.state;
        let subjects = state.apps.keys().cloned().map(Subject::App).chain(state.jobs.keys().cloned().map(Subject::Job));
        let entrances = drover_core::decide::entrances::Entrances::of_state(state);
        let decision =
            subjects.map(|it| alarms::decide(state, it, &entrances, self.true_time().into())).find(|it| *it != (None, None));
        let is_open = !state.outbox.is_empty() || decision.is_some();
        is_open.then(|| format!("notices wait, or alarms change: {decision:?}"))
    }

    /// Whether everything that causes log entries is to come to an end.
    pub(crate) fn is_cleaning_up(&self) -> bool {
        matches!(self.recovery.stage, Stage::CleaningUp { .. } | Stage::Idle { .. })
    }

    /// Checks that apps and jobs soon get resources that frameworks are offered and do not use.
    fn check_kept_waiting(&mut self) {
        const NAME: &str = "offers do not keep resources from apps and jobs";
        let is_guaranteed = |state: &ClusterState| state.roles.values().any(has_guarantee);
        let leader = self.leader().filter(|leader| !self.plan.frameworks.is_empty() && !is_guaranteed(&leader.state));
        let Some(leader) = leader else {
            return self.check_lasting(NAME, KEPT_WAITING_MAX, BTreeSet::new());
        };
        let state = &leader.state;
        let fits = |key: &LaunchKey| match key {
            LaunchKey::App(id) => state.apps.get(id).map(|record| &record.app).is_some_and(|app| {
                let takes_it = |agent| has_room(state, agent, id.as_str(), app);
                fits_one_more(state, app) && (!app.every_node || every_node::vacant_nodes(state, app).any(takes_it))
            }),
            LaunchKey::Lost(id) => state.definition_of_lost(id).is_some_and(|app| fits_one_more(state, app)),
            LaunchKey::OneOff(id, task) => fits_a_one_off(state, id, task),
            LaunchKey::Run(id) => state.runs.get(id).is_some_and(|run| fits_a_run(state, run)),
        };
        let queue = leader.launch_queue.iter();
        let waiting = queue.filter(|(key, entry)| entry.delayed_until.is_none() && !entry.is_blocked && fits(key));
        let waiting = waiting.map(|(key, _)| format!("{key:?} waits, although there are enough resources")).collect();
        self.check_lasting(NAME, KEPT_WAITING_MAX, waiting);
    }

    /// Checks that no task runs for long after the deadline for the drain of its agent.
    fn check_drained_agents(&mut self) {
        let now = self.true_time();
        let late =
            self.reference.state.agents.values().filter(|agent| agent.drain().is_some_and(|drain| drain.deadline <= now));
        let has_tasks = |agent: &&Agent| agent.is_up() && self.reference.state.task_count_of_agent(&agent.info.id) > 0;
        let late = late.filter(has_tasks).map(|agent| format!("{} still has tasks", agent.info.id)).collect();
        self.check_lasting("a drained agent is empty soon after its deadline", DRAINED_LATE_MAX, late);
    }

    /// Checks that nothing that is named here lasts longer than `most`.
    fn check_lasting(&mut self, invariant: &'static str, most: Ms, current: BTreeSet<String>) {
        let (now, lasting) = (self.now, &mut self.recovery.lasting);
        lasting.retain(|(name, what), _| *name != invariant || current.contains(what));
        current.into_iter().for_each(|what| _ = lasting.entry((invariant, what)).or_insert(now));
        let late = lasting.iter().find(|((name, _), since)| *name == invariant && now > **since + most);
        if let Some(((_, what), _)) = late {
            let details = what.clone();
            self.check(Err((invariant, details)));
        }
    }

    /// Operators remove the guarantees of all quotas, so that free resources are free for every role.
    fn remove_guarantees(&mut self) {
        let index_of = |role: &Role| QUOTA_ROLES.iter().position(|name| *name == role.as_str());
        let roles = self.reference.state.roles.iter().filter(|(_, record)| has_guarantee(record));
        let request = |(role, record): (&Role, &RoleRecord)| {
            let limit_milli =
                <std::option::Option<drover_core::model::frameworks::quota::Quota> as Clone>::clone(&record.quota)?
                    .limit
                    .cpus_milli;
            Some(Request::SetQuota { role: index_of(role)?, guarantee_milli: 0, limit_milli })
        };
        let requests: Vec<Request> = roles.filter_map(request).collect();
        self.send_persistently(requests);
    }

    /// No client completes a move any more. With a destination of backups, the leader completes all transfers.
    fn abort_a_move(&mut self) {
        if self.reference.state.backups.destination.is_none() && self.reference.state.transfers().next().is_some() {
            self.send_persistently(vec![Request::Volume { nth: 0, action: VolumeAction::Abort }]);
        }
    }

    fn has_waiting_clients(&self) -> bool {
        self.recovery.open_requests > 0 || self.recovery.cleanups_done < self.recovery.cleanups
    }

    fn send_persistently(&mut self, requests: Vec<Request>) {
        self.recovery.cleanups += requests.len();
        for request in requests {
            self.at(self.now, Event::Client(Client::persistent(request)));
        }
    }

    /// The node with the most tasks loses its power until they run elsewhere. Skipped if there is only one node.
    fn lose_a_node(&mut self) {
        let busiest = (0..self.agents.len()).max_by_key(|number| self.agents[*number].systemd.up().count());
        match busiest.filter(|_| self.agents.len() > 1) {
            Some(agent) => {
                self.terminate_agent(agent, true, 2 * REPLACEMENT_TIMEOUT);
                self.recovery.stage = Stage::NodeLost { agent, since: self.now };
            }
            None => self.recovery.stage = Stage::NodeReturned { since: self.now },
        }
    }

    /// Returns an app that lacks instances because of the lost node, although other nodes have enough resources. Ignores apps
    /// with a deployment.
    fn missing_replacement(&self, lost: usize) -> Option<String> {
        let (state, lost) = (&self.reference.state, self.agents[lost].id());
        if state.agents.get(&lost).is_some_and(Agent::is_up) {
            return Some(format!("{lost} is not marked unreachable"));
        }
        let is_complete = |id: &AppId, app: &App| {
            let elsewhere = state.tasks_of_app(id).filter(|task| task.is_running() && task.agent != lost);
            app.every_node || elsewhere.count() == app.instances as usize || !self.fits_somewhere(app)
        };
        let lacking = state.apps.iter().find(|(id, record)| {
            runs_forever(&record.app.program) && state.deployments_of(id).next().is_none() && !is_complete(id, &record.app)
        });
        lacking.map(|(id, record)| format!("app {id} does not have its {} instances on other nodes", record.app.instances))
    }

    fn check_timeout(&mut self, since: Ms, problem: String) {
        if self.now > since + RECOVERY_TIMEOUT {
            self.check(Err(("the cluster recovers in time", problem)));
        }
    }

    fn compare_masters(&mut self) {
        for number in 0..self.masters.len() {
            let Some(proc) = &self.masters[number].proc else { continue };
            let verdict = self.reference.compare_state(proc.applied, &proc.state);
            self.check(verdict);
        }
    }

    /// Returns the first difference from the desired state of the cluster.
    fn recovery_problem(&self) -> Option<String> {
        if self.has_waiting_clients() {
            return Some("a client waits for a response".into());
        }
        let index = self.reference.index();
        if let Some(late) = self.masters.iter().find(|master| master.proc.as_ref().is_none_or(|proc| proc.applied < index)) {
            return Some(format!("{late}, of {index} entries"));
        }
        let Some(leader) = self.leader() else { return Some("no leader".into()) };
        let state = &leader.state;
        if let Some(problem) = self.rollout_problem().or_else(|| self.unfinished_work()) {
            return Some(problem);
        }
        if let Some(deployment) =
            state.deployments.values().find(|deployment| deployment.apps().iter().all(|app| self.can_be_complete(app)))
        {
            return Some(format!("deployment {} is in progress", deployment.id));
        }
        for (id, record) in &state.apps {
            if let Some(problem) = self.app_problem(id, &record.app) {
                return Some(problem);
            }
        }
        let now = Timestamp(EPOCH + self.now as i64);
        // These instances will still cause log entries, even if a deployment waits for resources.
        for record in state.apps.values() {
            let settling = Settling::of(state, &record.app);
            if let Some(task) =
                state.tasks_of_app(&record.app.id).find(|task| settling.settling_until(Instance::of(task), now).is_some())
            {
                return Some(format!("{} is still within its settling time", task.id));
            }
        }
        for (name, entry) in &state.jobs {
            let is_due = entry.record.next.is_some_and(|next| entry.job.due_at(next) + Millis(5_000) <= now);
            let is_busy = state.runs_of_job(name).next().is_some();
            if matches!(entry.job.trigger, Trigger::Schedule(_)) && !entry.job.disabled && is_due && !is_busy {
                return Some(format!("a slot of {name} has not fired"));
            }
        }
        let latest = now + RETRY_DELAY_MAX;
        // A clock that was set back prolongs the wait for a callback, and so that of the runs behind it.
        let is_prolonged = |id: &RunId| {
            let run = &state.runs[id];
            run.awaits_callback() && matches!(run.state, RunState::AttemptEnded { at, .. } if at > now)
        };
        // The leader ignores its time, and only the pool keeps it waiting. That may have a long queue.
        let is_pooled = |run: &Run| {
            matches!(wait_of(state, run), Some(Wait::Pool { .. }))
                && leader.launch_queue.get(&LaunchKey::Run(run.id.clone())).is_some_and(|entry| entry.delayed_until.is_none())
        };
        let is_behind = |run: &Run| match wait_of(state, run) {
            Some(Wait::Run(first)) => is_prolonged(&first) || is_pooled(&state.runs[&first]),
            _ => is_pooled(run),
        };
        // A run may also wait longer if no agent has enough resources for it.
        let waits_too_long = |run: &&Run| {
            let is_delayed = matches!(run.state, RunState::Queued { not_before } if not_before > latest);
            is_delayed && fits_a_run(state, run) && !is_behind(run)
        };
        if let Some(run) = state.runs.values().find(waits_too_long) {
            return Some(format!("run {} waits for a time that a wrong clock has set", run.id));
        }
        let is_draining = |agent: &&Agent| {
            // A wrong clock may have set a time that is far away.
            let is_due = agent.drain().is_some_and(|drain| drain.deadline <= now + Millis(60_000));
            is_due && agent.is_up() && state.task_count_of_agent(&agent.info.id) > 0
        };
        if let Some(agent) = state.agents.values().find(is_draining) {
            return Some(format!("{} is not drained yet", agent.info.id));
        }
        for machine in &self.agents {
            let id = machine.id();
            if !machine.is_acknowledged() {
                return Some(format!("{id} is not connected, or has unacknowledged statuses"));
            }
            let ledger = machine.proc.as_ref().expect("it is connected").state.ledger();
            // Tasks whose program exits are replaced again and again. Compare only the others.
            let assigned: BTreeSet<&TaskId> =
                state.tasks_of_agent(&id).map(|task| &task.id).filter(|id| self.is_permanent(id)).collect();
            let steps = &self.reference.steps;
            let in_ledger = ledger.tasks.keys().map(|id| steps.instance_of(id));
            let in_ledger: BTreeSet<&TaskId> = in_ledger.filter(|id| self.is_permanent(id)).collect();
            if assigned != in_ledger {
                return Some(format!("{id} has {in_ledger:?} in its ledger, and {assigned:?} is assigned"));
            }
            let up: BTreeSet<&TaskId> = machine.systemd.up().filter(|id| self.is_permanent(steps.instance_of(id))).collect();
            if up != assigned.iter().flat_map(|id| steps.lasting(id).chain([*id])).collect::<BTreeSet<_>>() {
                return Some(format!("{id} runs {up:?}, and {assigned:?} is assigned"));
            }
            // If the signal of an operator's restart was lost, the agent only finds it when it next lists the units.
            let is_restarted = |task: &&&TaskId| match ledger.tasks.get(**task).map(|known| &known.phase) {
                Some(Phase::Started { invocation, .. }) => !machine.systemd.has_processes(&unit_name(task), invocation),
                _ => false,
            };
            if let Some(task) = up.iter().find(is_restarted) {
                return Some(format!("{id} has not noticed the restart of {task}"));
            }
            let has_other_limit = |task: &&Task| {
                up.contains(&task.id) && machine.systemd.memory_max(&unit_name(&task.id)) != Some(task.spec.resources.mem_bytes)
            };
            if let Some(task) = state.tasks_of_agent(&id).find(has_other_limit) {
                return Some(format!("the unit of {} has another limit of memory than its task", task.id));
            }
            if let Some(orphan) =
                machine.systemd.up().find(|task| !state.tasks.contains_key(*task) && !ledger.tasks.contains_key(*task))
            {
                return Some(format!("{id} runs the orphan {orphan}"));
            }
        }
        None
    }

    /// Whether a task runs until it is killed.
    fn is_permanent(&self, id: &TaskId) -> bool {
        let task = self.reference.state.tasks.get(id);
        task.is_none_or(|task| !matches!(task.spec.workload, Workload::Run { .. }) && runs_forever(&task.spec.program))
    }

    /// Whether an app can have all its instances: its program does not exit, and there are enough resources.
    fn can_be_complete(&self, id: &AppId) -> bool {
        self.reference
            .state
            .apps
            .get(id)
            .is_none_or(|record| runs_forever(&record.app.program) && self.fits_somewhere(&record.app))
    }

    /// Whether an app has all its instances, or there are resources for another one.
    fn fits_somewhere(&self, app: &App) -> bool {
        let state = &self.reference.state;
        let running = tasks_on_reachable_agents(state, &app.id);
        let running = running.filter(|task| task.is_running() && settling::is_current(app, Instance::of(task))).count();
        if app.every_node {
            // A deployment waits for quotas and for what is held for other apps, but only for one node with enough resources.
            let is_unlimited = state.roles.values().all(|record| record.quota.is_none());
            return is_unlimited
                && held_for_others(state, app.id.as_str()).is_empty()
                && (running > 0 || fits_one_more(state, app));
        }
        running >= app.instances as usize || fits_one_more(state, app)
    }

    /// Returns the first difference between an app's desired and actual instances.
    fn app_problem(&self, id: &AppId, app: &App) -> Option<String> {
        if !runs_forever(&app.program) {
            return None;
        }
        let tasks: Vec<_> = self.reference.state.tasks_of_app(id).collect();
        if let Some(old) = tasks.iter().find(|task| !runs_forever(&task.spec.program)) {
            return Some(format!("app {id} still has {}, whose program exits", old.id));
        }
        if let Some(settling) = tasks.iter().find(|task| task.health.is_settling) {
            return Some(format!("the settling time of {} is not confirmed", settling.id));
        }
        if let Some(unhealthy) = tasks.iter().find(|task| task.is_running() && !task.passes_checks()) {
            return Some(format!("app {id} has {}, whose checks do not pass", unhealthy.id));
        }
        if app.every_node {
            let state = &self.reference.state;
            let has_problem = |agent: &&Agent| match every_node::tasks_on(state, app, agent)[..] {
                [] => has_room(state, agent, id.as_str(), app) && self.fits_somewhere(app),
                [only] if settling::is_current(app, Instance::of(only)) => !only.is_running(),
                [old] => {
                    !old.is_running() || (has_capacity(state, agent, id.as_str(), &app.resources) && self.fits_somewhere(app))
                }
                _ => true,
            };
            return every_node::nodes(state)
                .find(has_problem)
                .map(|agent| format!("app {id} is not deployed on {}", agent.info.id));
        }
        let running = tasks.iter().filter(|task| task.is_running()).count();
        let wanted = app.instances as usize;
        let units = self.agents.iter().flat_map(|machine| machine.systemd.up());
        let units = units.filter(|up| tasks.iter().any(|task| task.id == **up)).count();
        // Without resources for new instances, the app stays incomplete, or keeps instances of its old version.
        let is_complete = running == wanted || !self.fits_somewhere(app);
        if is_complete && (tasks.len(), units) == (running, running) {
            return None;
        }
        Some(format!("app {id} needs {wanted} instances; {running} of {} tasks and {units} units run", tasks.len()))
    }

    /// Deletes all jobs, and the apps whose program exits: they would cause log entries for ever.
    fn clean_up(&mut self) {
        let requests: Vec<Request> = (0..3)
            .filter(|app| {
                let (state, id) = (&self.reference.state, client::app_id(*app));
                let current = state.apps.get(&id).map(|record| &record.app);
                current.into_iter().chain(state.definition_of_lost(&id)).any(|app| !runs_forever(&app.program))
            })
            .map(|app| Request::DeleteApp { app })
            .chain((0..3).map(|job| Request::DeleteJob { job }))
            .collect();
        self.send_persistently(requests);
    }

    /// Returns the first job, delayed launch, terminated task or unit that was not removed.
    fn leftover(&self) -> Option<String> {
        let state = &self.reference.state;
        if let Some(job) = state.jobs.keys().next() {
            return Some(format!("job {job} still exists"));
        }
        if let Some(task) = state.tasks.values().find(|task| !task.is_running()) {
            return Some(format!("{} is {:?}", task.id, task.state));
        }
        if let Some((key, _)) = self.leader()?.launch_queue.iter().find(|(_, launch)| launch.delayed_until.is_some()) {
            return Some(format!("{key:?} waits for its back-off"));
        }
        let is_running = |id: &TaskId| state.tasks.get(id).is_some_and(Task::is_running);
        for machine in &self.agents {
            let ledger = machine.proc.as_ref().expect("the cluster has recovered").state.ledger();
            if let Some(id) = ledger.tasks.keys().find(|id| !is_running(self.reference.steps.instance_of(id))) {
                return Some(format!("{} still has {id} in its ledger", machine.id()));
            }
            // The unit of a finished `init` is unloaded.
            let count = ledger.tasks.values().filter(|task| !(task.is_step() && task.is_terminal())).count();
            if machine.systemd.loaded() != count {
                return Some(format!("{} has {} units for {count} tasks", machine.id(), machine.systemd.loaded()));
            }
        }
        None
    }
}

fn has_guarantee(record: &RoleRecord) -> bool {
    <std::option::Option<drover_core::model::frameworks::quota::Quota> as Clone>::clone(&record.quota)
        .is_some_and(|quota| !quota.guarantee.is_zero())
}

fn tasks_on_reachable_agents<'a>(state: &'a ClusterState, app: &AppId) -> impl Iterator<Item = &'a Task> + use<'a> {
    state.tasks_of_app(app).filter(move |task| state.agents.get(&task.agent).is_some_and(Agent::is_up))
}

/// Whether there are resources for another instance of an app.
pub(super) fn fits_one_more(state: &ClusterState, app: &App) -> bool {
    fits_a_task(state, app, app.id.as_str(), None)
}

/// Whether there are resources for a queued one-off task, beside the data of its app. What is held for instances stays theirs if
/// one of them may start.
pub(super) fn fits_a_one_off(state: &ClusterState, id: &AppId, task: &TaskId) -> bool {
    let Some((record, (one_off, _))) = state.apps.get(id).zip(state.definition_of_one_off(id, task)) else { return false };
    let holder = if record.held() == Some(Held::default()) { id.as_str() } else { "" };
    let node = with_data(state, &record.app).first().copied().filter(|_| record.app.is_exclusive());
    fits_a_task(state, &one_off, holder, node)
}

/// The task may use what is held for the app `holder`. `node`: the only one that may take it.
fn fits_a_task(state: &ClusterState, app: &App, holder: &str, node: Option<&Agent>) -> bool {
    // The only constraint in simulated apps is one instance per node.
    let is_alone = |agent: &Agent| {
        app.constraints.is_empty() || tasks_on_reachable_agents(state, &app.id).all(|task| task.agent != agent.info.id)
    };
    let data_nodes = DataNodes::of(state, app, |_| false);
    let mut places = VolumePlaces::of(state, &VolumeOwner::App(app.id.clone()), app.template(), app.instances, &|_| false);
    let seats = state.seats_for(app).filter(|_| app.options.one_off.is_none());
    places.iter_mut().zip(&seats).for_each(|(places, seats)| places.limit_to(seats));
    let is_free = |agent: &Agent| {
        is_alone(agent)
            && seats.as_ref().is_none_or(|seats| seats.allows_node(&agent.info.id))
            && node.is_none_or(|node| node.info.id == agent.info.id)
            && places.as_ref().is_none_or(|places| places.allows(&agent.info.id))
            && data_nodes.as_ref().is_none_or(|nodes| nodes.allows(&agent.info.id))
            && has_room(state, agent, holder, app)
    };
    is_within_limit(state, &role_of_app(app), &app.resources) && state.agents.values().any(is_free)
}

/// Whether there are resources for a run, where its node and its volumes allow it.
fn fits_a_run(state: &ClusterState, run: &Run) -> bool {
    let job = &state.jobs[&run.job].job;
    let places = VolumePlaces::of(state, &VolumeOwner::of_job(job), job.template(), 1, &|_| false);
    let is_free = |agent: &Agent| {
        run.node.as_ref().is_none_or(|node| *node == agent.info.id)
            && places.as_ref().is_none_or(|places| places.allows(&agent.info.id))
            && has_capacity(state, agent, "", &job.resources)
    };
    is_within_limit(state, &role_of_jobs(), &job.resources) && state.agents.values().any(is_free)
}

/// Whether a role may use these resources, and an agent has them.
pub(crate) fn fits_on_any_agent(state: &ClusterState, role: &Role, resources: &Scalars) -> bool {
    is_within_limit(state, role, resources) && state.agents.values().any(|agent| has_capacity(state, agent, "", resources))
}

fn is_within_limit(state: &ClusterState, role: &Role, more: &Scalars) -> bool {
    let role = role.top_level();
    let quota = state.roles.get(&role).and_then(|record| record.quota.clone());
    quota.is_none_or(|quota| quota.limit.left(&state.consumed_by(&role)).allows(more))
}

/// Whether `agent` has the resources and a port for a task of `app`, which may use what is held for the app `holder`.
fn has_room(state: &ClusterState, agent: &Agent, holder: &str, app: &App) -> bool {
    // A hold includes a port for each of its tasks.
    let (_, held_ports) = held_for_others(state, holder).remove(&agent.info.id).unwrap_or_default();
    let free_ports: usize = state.free_on(&agent.info.id).ports.values().map(Ports::len).sum();
    has_capacity(state, agent, holder, &app.resources) && free_ports > held_ports as usize
}

/// Whether another task with these resources fits on `agent`, beside what is held for other apps than `app`.
fn has_capacity(state: &ClusterState, agent: &Agent, app: &str, resources: &Scalars) -> bool {
    let (held, held_tasks) = held_for_others(state, app).remove(&agent.info.id).unwrap_or_default();
    let capacity = agent.free_task_count(state.task_count_of_agent(&agent.info.id));
    agent.is_schedulable() && capacity > held_tasks && state.free_on(&agent.info.id).total().minus(&held).contains(resources)
}

pub(crate) fn runs_forever(program: &Program) -> bool {
    matches!(program, Program::Shell(line) if line == "forever" || line == "stubborn")
}
