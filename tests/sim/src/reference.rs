//! A reference model of the cluster: the committed log, the state after it, and all starts and stops of units, independent of
//! what masters and agents know. The invariants are checked against it; each one that needs a function has the name of that
//! function.

mod addresses;
pub(crate) mod backups;
mod before_deploy;
pub(crate) mod every_node;
mod frameworks;
mod groups;
mod kept_data;
mod notices;
mod order;
mod policies;
mod rollouts;
mod steps;
mod violation;
mod volumes;
mod writers;

pub(crate) use frameworks::{
    FrameworkRecords, frameworks_launch_only_with_valid_offers, offers_and_tasks_fit_together, offers_stay_within_limits,
};
pub(crate) use policies::runs_follow_their_policies;
pub(crate) use violation::Violation;

use crate::{Mutant, Options, mutated_apply};
use drover_core::decide::draining;
use drover_core::decide::scaling::ReplacementLimits;
use drover_core::decide::settling::{Settling, is_current};
use drover_core::leader::drains::IMMOVABLE;
use drover_core::leader::{Decision, LaunchKey};
use drover_core::model::apps::app::App;
use drover_core::model::apps::instance::Instance;
use drover_core::model::clock::Clock;
use drover_core::model::cluster::agent::Agent;
use drover_core::model::event::Event;
use drover_core::model::ids::{AgentId, AppId, JobName, Role, TaskId};
use drover_core::model::jobs::job::Cause;
use drover_core::model::tasks::resources::Scalars;
use drover_core::model::tasks::task::{Task, TaskState, Workload};
use drover_core::model::time::Timestamp;
use drover_core::node::unit::{Ledger, LedgerTask, Phase, unit_name};
use drover_core::state::{Applied, ClusterState, Command};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use crate::raft::Entry;
use crate::systemd::Systemd;
use addresses::Addresses;
use before_deploy::BeforeDeploys;
use frameworks::tasks_of_a_removed_framework_are_killed;
use notices::Notices;
use rollouts::{Rollouts, groups, is_in_group};
use steps::Steps;
use volumes::Volumes;
use writers::Writers;

/// Number of entries between two comparisons of a master's state with the reference state.
const COMPARED_EVERY: u64 = 8;

/// The reference model.
#[derive(Debug, Default)]
pub(crate) struct Reference {
    /// The state after all committed entries.
    pub(crate) state: ClusterState,
    /// Proposal number and results of each committed entry. The first has index 1.
    entries: Vec<(u64, Rc<Vec<Applied>>)>,
    /// The agent on which each task was launched.
    launched: BTreeMap<TaskId, AgentId>,
    /// The app definition of each instance when it was launched.
    definitions: BTreeMap<TaskId, App>,
    /// The definitions of each app at its creation and at the requested restarts. If the rollback of a restart is rolled back, that
    /// restart is in force again, with its own time in `last_config_change_at`.
    restarted: BTreeMap<AppId, Vec<App>>,
    /// Number of instances that a new version of their app has kept.
    pub(crate) kept_instances: u64,
    /// Launches of apps with `everyNode`, and instances that were moved on request.
    pub(crate) spread_counts: (u64, u64),
    /// How often a task had to be killed because of another task of its group.
    pub(crate) group_kills: u64,
    /// Tasks that are to be killed, or are no longer in the state.
    killed: BTreeSet<TaskId>,
    /// How often the unit of each task was started.
    started: BTreeMap<TaskId, u32>,
    /// Tasks of which an agent has sent a terminal status.
    pub(crate) reported_terminal: BTreeSet<TaskId>,
    /// Numbers of restarts by nodes, and of resized instances.
    pub(crate) restarts: u64,
    pub(crate) resizes: u64,
    /// Slots that have fired: name and creation time of the job, and time of the slot.
    slots: BTreeSet<(JobName, Timestamp, Timestamp)>,
    /// Attempts of jobs whose runs must not overlap, with the name and creation time of the job, and the node of a run for one node.
    leased: BTreeMap<TaskId, (JobName, Timestamp, Option<AgentId>)>,
    /// Acknowledged proposals, by the index of their entry.
    acknowledged: BTreeMap<u64, u64>,
    /// The generation in the ledger of each agent.
    generations: BTreeMap<AgentId, u64>,
    pub(crate) frameworks: FrameworkRecords,
    pub(crate) addresses: Addresses,
    pub(crate) writers: Writers,
    pub(crate) steps: Steps,
    pub(crate) notices: Notices,
    pub(crate) volumes: Volumes,
    kept_data: kept_data::KeptData,
    pub(crate) backups: backups::Backups,
    group_versions: groups::Versions,
    order: order::Order,
    pub(crate) rollouts: Rollouts,
    pub(crate) before_deploys: BeforeDeploys,
    pub(crate) slots_fired: u64,
    /// Numbers of skipped slots, stopped runs, and runs of repairs.
    pub(crate) policy_counts: (u64, u64, u64),
    /// All events, in a scripted run.
    pub(crate) events: Option<Vec<Event>>,
    /// The tasks whose units were started, in this order, in a scripted run.
    pub(crate) starts: Vec<TaskId>,
    mutant: Option<Mutant>,
}

impl Reference {
    pub(crate) fn new(options: Options) -> Self {
        let events = options.is_scripted.then(Vec::new);
        Self { state: ClusterState::at_newest_version(), mutant: options.mutant, events, ..Self::default() }
    }

    pub(crate) fn index(&self) -> u64 {
        self.entries.len() as u64
    }

    pub(crate) fn newest_acknowledged(&self) -> u64 {
        self.acknowledged.keys().next_back().copied().unwrap_or(0)
    }

    /// A master has applied the entry at `index`; `state` is its state after that.
    pub(crate) fn applied(
        &mut self,
        index: u64,
        entry: &Entry,
        results: Vec<Applied>,
        state: &ClusterState,
    ) -> Result<(), Violation> {
        if index == self.index() + 1 {
            let mut expected = Vec::with_capacity(entry.commands.len());
            for command in entry.commands.iter() {
                expected.push(self.commit(command)?);
            }
            self.entries.push((entry.proposal, Rc::new(expected)));
            if index.is_multiple_of(COMPARED_EVERY) {
                indexes_follow_from_the_state(&self.state, index)?;
            }
            no_acknowledged_write_is_lost(self.acknowledged.get(&index), entry.proposal, index)?;
        }
        let Some((proposal, expected)) = self.entries.get(index as usize - 1) else {
            return Err(("entries are applied in order", format!("{index} after {}", self.index())));
        };
        all_masters_apply_the_same_entries(index, *proposal, entry.proposal)?;
        if **expected != results {
            let details = format!("entry {index}: {expected:?} and {results:?}");
            return Err(("an entry has the same result on all masters", details));
        }
        if index == self.index() && index.is_multiple_of(COMPARED_EVERY) {
            self.compare_state(index, state)?;
        }
        Ok(())
    }

    /// Compares a master's state with the reference state if both have the same index.
    pub(crate) fn compare_state(&self, index: u64, state: &ClusterState) -> Result<(), Violation> {
        if index == self.index() && *state != self.state {
            return Err(("states are equal at the same index", format!("at {index}")));
        }
        Ok(())
    }

    fn commit(&mut self, command: &Command) -> Result<Applied, Violation> {
        let (task_before, was_removed) = match command {
            Command::RecordStatus { status, .. } => {
                let task = self.state.tasks.get(&status.task);
                (task.map(|task| (task.seq, task.unreachable_since.is_some())), task.is_none())
            }
            _ => (None, false),
        };
        let before: BTreeSet<TaskId> =
            if may_remove_tasks(command) { self.state.tasks.keys().cloned().collect() } else { BTreeSet::new() };
        let state_before = self.state.clone();
        let applied = mutated_apply::apply(&mut self.state, command, self.mutant);
        if let Err(error) = &applied.result {
            a_rejected_command_changes_nothing(&state_before, &self.state, &applied, &error.to_string())?;
        }
        self.killed.extend(before.into_iter().filter(|id| !self.state.tasks.contains_key(id)));
        if applied.result.is_err() {
            return Ok(applied);
        }
        command.members().iter().try_for_each(|command| self.writers.committed(command, &self.state))?;
        for command in command.members() {
            self.order.committed(command, &state_before, &self.state)?;
            self.before_deploys.committed(command, &state_before, &self.state);
            self.rollouts.committed(command, &state_before, &self.state, &self.before_deploys);
        }
        self.events.iter_mut().for_each(|events| events.extend_from_slice(&applied.events));
        policies::backlogs_end_as_stated(command, &state_before, &self.state)?;
        self.notices.committed(command, &state_before);
        self.volumes.committed(command, &state_before, &self.state)?;
        self.kept_data.committed(command, &state_before, &self.state)?;
        self.backups.committed(command, &state_before, &self.state)?;
        self.group_versions.committed(&state_before, &self.state)?;
        let rest = self.frameworks.rest_of_failed_groups(&self.state, &applied.events)?;
        self.group_kills += rest.len() as u64;
        self.killed.extend(rest);
        for launch in command.launches() {
            if self.launched.insert(launch.task.clone(), launch.agent.clone()).is_some() {
                return Err(("a task is launched once", launch.task.to_string()));
            }
            if let Workload::Run { job, run, .. } = &launch.spec.workload {
                policies::no_pool_exceeds_its_size(&state_before, job)?;
                let key = (job.clone(), self.state.jobs[job].record.created_at, self.state.runs[run].node.clone());
                self.leased.extend(launch.spec.lease.map(|_| (launch.task.clone(), key)));
            }
            if let (Workload::App { version, .. }, Some(app)) = (&launch.spec.workload, launch.spec.instance_of()) {
                self.definitions.insert(launch.task.clone(), self.state.apps[app].versions[version].clone());
            }
            if let Workload::Framework { framework, task, .. } = &launch.spec.workload {
                self.frameworks.launched(framework, task)?;
            }
            self.launched.extend(self.steps.launched(launch).into_iter().map(|step| (step, launch.agent.clone())));
            self.addresses.launched(launch, &self.state)?;
            resources_are_never_over_committed(&self.state, &launch.agent)?;
            match self
                .state
                .apps
                .get(launch.spec.workload.name())
                .filter(|_| self.state.is_on_every_node(&self.state.tasks[&launch.task]))
            {
                Some(record) => {
                    every_node::a_node_has_one_instance(&self.state, &record.app, &self.state.agents[&launch.agent])?;
                    self.spread_counts.0 += 1;
                }
                None => nothing_is_launched_on_a_cordoned_agent(&state_before, &launch.agent)?,
            }
            no_role_exceeds_its_limit(&self.state, &launch.task)?;
        }
        for command in command.members() {
            match command {
                Command::LaunchGroup { launches, .. } => self.frameworks.launched_group(launches),
                Command::ChangeApps { changes, deployment, .. } => {
                    for app in changes.iter().filter_map(|change| change.to.as_ref()) {
                        let before = state_before.apps.get(&app.id).map(|record| &record.app);
                        let is_unchanged = |before: &App| before.last_config_change_at == app.last_config_change_at;
                        if before.is_some_and(|before| app.last_config_change_at < before.last_config_change_at) {
                            // A rollback takes back a restart too.
                            self.restarted
                                .entry(app.id.clone())
                                .or_default()
                                .retain(|restart| restart.last_config_change_at <= app.last_config_change_at);
                        } else if before.is_none_or(|before| before.same_config(app) && !is_unchanged(before)) {
                            self.restarted.entry(app.id.clone()).or_default().push(app.clone());
                        }
                    }
                    let kept = self.state.tasks.values().filter(|task| task.moved_to_version == Some(deployment.version));
                    self.kept_instances += kept.count() as u64;
                    self.record_kills();
                }
                Command::KillTask { task, .. } | Command::KillUnhealthy { task, .. } | Command::KillDrained { task, .. } => {
                    self.killed.insert(task.clone());
                }
                Command::MoveInstances { tasks, .. } => self.spread_counts.1 += tasks.len() as u64,
                Command::ResizeTask { task, .. } => {
                    let (before, after) = (&state_before.tasks[task], &self.state.tasks[task]);
                    let app = &self.state.apps[after.spec.workload.name()].app;
                    let is_same = self
                        .definitions
                        .get(task)
                        .is_some_and(|launched| launched.runs_same_program(app) && !self.was_restarted_since(launched));
                    if !is_same || after.spec.resources.mem_bytes < before.spec.resources.mem_bytes {
                        return Err(("a resized instance runs its app's program, with no less memory", task.to_string()));
                    }
                    resources_are_never_over_committed(&self.state, &after.agent)?;
                    if after.spec.resources.cpus_milli > before.spec.resources.cpus_milli {
                        no_role_exceeds_its_limit(&self.state, task)?;
                    }
                    self.definitions.insert(task.clone(), app.clone());
                    self.resizes += 1;
                }
                Command::RemoveJob { .. } | Command::ChangeVolumes { .. } | Command::ChangeRollout { .. } => {
                    self.record_kills()
                }
                Command::RemoveFramework { id, disconnected_since, at } => {
                    self.record_kills();
                    tasks_of_a_removed_framework_are_killed(&self.state, id)?;
                    if disconnected_since.is_some() {
                        self.frameworks.timed_out(&state_before, id, *at)?;
                    }
                }
                Command::AcknowledgeUpdate { task, number, .. } => self.frameworks.acknowledged(task, *number)?,
                Command::RecordStatus { status, .. } => {
                    sequence_numbers_increase(
                        task_before,
                        status.seq,
                        self.state.tasks.get(&status.task).map(|task| task.seq),
                    )?;
                    if was_removed && self.state.tasks.contains_key(&status.task) {
                        return Err(("a terminal status is final", format!("{} is back", status.task)));
                    }
                }
                Command::StartRun { run, .. } if run.cause == Cause::Slot => {
                    let entry = &self.state.jobs[&run.job];
                    let key = (run.job.clone(), entry.record.created_at, run.slot);
                    if !self.slots.insert(key) {
                        return Err(("no slot fires twice", format!("{} of {}", run.slot, run.job)));
                    }
                    self.slots_fired += 1;
                }
                Command::StartRun { run, .. } => self.policy_counts.2 += u64::from(run.repair.is_some()),
                Command::SkipSlots { skipped, .. } => self.policy_counts.0 += skipped.count,
                Command::StopRun { .. } => {
                    self.policy_counts.1 += 1;
                    self.record_kills();
                }
                _ => {}
            }
        }
        Ok(applied)
    }

    fn record_kills(&mut self) {
        let killed = self.state.tasks.values().filter(|task| task.kill.is_some()).map(|task| task.id.clone());
        self.killed.extend(killed);
    }

    /// A leader writes an entry of this version. The committed cluster version is the newest that all masters support.
    pub(crate) fn entry_written(&self, version: u32) -> Result<(), Violation> {
        if version > self.state.version.0 {
            let details = format!("entry of version {version}, cluster version {}", self.state.version.0);
            return Err(("no entry needs a newer version than the cluster version", details));
        }
        Ok(())
    }

    /// A proposer is informed that its proposal was applied at `index`.
    pub(crate) fn acknowledge(&mut self, index: u64, proposal: u64) -> Result<(), Violation> {
        self.acknowledged.insert(index, proposal);
        match self.entries.get(index as usize - 1) {
            Some((committed, _)) => no_acknowledged_write_is_lost(Some(&proposal), *committed, index),
            None => Ok(()),
        }
    }

    /// A master acknowledges these statuses to an agent.
    pub(crate) fn statuses_acknowledged(&self, statuses: &[(TaskId, u64)]) -> Result<(), Violation> {
        let is_uncommitted = |(task, seq): &&(TaskId, u64)| self.state.tasks.get(task).is_some_and(|task| task.seq < *seq);
        match statuses.iter().find(is_uncommitted) {
            Some((task, seq)) => Err(("a status is acknowledged only after it was applied", format!("{task} #{seq}"))),
            None => Ok(()),
        }
    }

    /// `agent` has started a unit for `task`. `recorded`: reads the task from the agent's ledger.
    pub(crate) fn unit_started(
        &mut self,
        agent: &AgentId,
        task: &TaskId,
        recorded: &dyn Fn() -> Option<LedgerTask>,
    ) -> Result<(), Violation> {
        if self.launched.get(task) != Some(agent) {
            return Err(("an agent starts only tasks that were launched on it", format!("{task} on {agent}")));
        }
        self.starts.extend(self.events.is_some().then(|| task.clone()));
        let starts = self.started.entry(task.clone()).or_default();
        *starts += 1;
        if *starts == 1 {
            return Ok(());
        }
        // Each further start is a recorded restart of an instance. The model of systemd has one unit with its name.
        let restarts = recorded().and_then(|known| Some(known.restarts()?.count)).unwrap_or(0);
        if *starts > restarts + 1 || !self.definitions.contains_key(task) {
            return Err(("a task is started at most once", format!("{task} on {agent}")));
        }
        if self.reported_terminal.contains(task) {
            return Err(("no task is restarted after its terminal status", format!("{task} on {agent}")));
        }
        self.restarts += 1;
        Ok(())
    }

    /// A unit was started for `task`. `others`: the tasks whose units run, on all machines.
    pub(crate) fn runs_do_not_overlap<'a>(
        &self,
        task: &TaskId,
        mut others: impl Iterator<Item = &'a TaskId>,
    ) -> Result<(), Violation> {
        let Some(job) = self.leased.get(task) else { return Ok(()) };
        match others.find(|other| *other != task && self.leased.get(*other) == Some(job)) {
            Some(other) => {
                Err(("runs of a job without concurrency do not overlap", format!("{task} starts while {other} runs")))
            }
            None => Ok(()),
        }
    }

    /// A unit was started for `task`. `all`: the tasks whose units run, on all machines.
    pub(crate) fn rollout_allows_start(&mut self, task: &TaskId, all: &[&TaskId]) -> Result<(), Violation> {
        self.before_deploys.started(task, self.definitions.get(task))?;
        let running: Vec<&TaskId> = all.iter().copied().filter(|id| !self.killed.contains(*id)).collect();
        self.rollouts.no_more_than_the_canaries_run(task, &running)
    }

    /// The main process of a task has exited with 0.
    pub(crate) fn process_succeeded(&mut self, task: &TaskId) {
        self.steps.succeeded(task);
        self.before_deploys.succeeded(task);
        self.rollouts.end_prepared_trials(&self.before_deploys);
    }

    /// An agent stops a running unit. `is_allowed`: an operator has changed the unit, or its lease has expired.
    /// `up`: the units that run on its machine.
    pub(crate) fn unit_stopped(
        &mut self,
        agent: &AgentId,
        task: &TaskId,
        is_allowed: bool,
        up: &[&TaskId],
    ) -> Result<(), Violation> {
        if self.steps.instance_of(task) != task {
            return if is_allowed { Ok(()) } else { self.steps.an_instance_stops_in_order(task, up) };
        }
        if !self.killed.contains(task) && !is_allowed {
            if self.steps.lasting(task).any(|unit| unit != task && !up.contains(&unit)) {
                self.steps.counts.1 += 1;
                return Ok(());
            }
            return Err(("an agent stops only tasks that were killed", format!("{task} on {agent}")));
        }
        Ok(())
    }

    /// The restart of another program does not concern instances to which the app returns.
    fn was_restarted_since(&self, launched: &App) -> bool {
        self.restarted[&launched.id]
            .iter()
            .any(|restart| restart.last_config_change_at > launched.version && restart.runs_same_program(launched))
    }

    /// A leader with the current state replaces an instance only if the app's configuration has changed or a restart was
    /// requested.
    pub(crate) fn no_instance_is_replaced_by_the_same(&self, decision: &Decision) -> Result<(), Violation> {
        for command in &decision.commands {
            let Command::KillTask { task, why, .. } = command else { continue };
            let Some(launched) = self.definitions.get(task).filter(|_| why == "a new version replaces it") else { continue };
            let wanted = &self.state.apps[&launched.id].app;
            if launched.can_keep_instances(wanted) && !self.was_restarted_since(launched) {
                return Err((
                    "no instance is replaced by one of the same configuration",
                    format!("{task} has the configuration of version {}", wanted.version),
                ));
            }
        }
        Ok(())
    }

    /// An agent has read this ledger from its disk, or saved it there.
    pub(crate) fn ledger_saved(&mut self, agent: &AgentId, ledger: &Ledger) -> Result<(), Violation> {
        let newest = self.generations.entry(agent.clone()).or_default();
        if ledger.generation < *newest {
            let details = format!("{agent}: {} after {newest}", ledger.generation);
            return Err(("an agent's generation never decreases", details));
        }
        *newest = ledger.generation;
        Ok(())
    }
}

fn may_remove_tasks(command: &Command) -> bool {
    matches!(command, Command::RecordStatus { .. } | Command::ExpungeTask { .. } | Command::RemoveAgent { .. })
        || command.members().iter().any(|member| matches!(member, Command::ChangeVolumes { .. }))
}

fn no_acknowledged_write_is_lost(acknowledged: Option<&u64>, committed: u64, index: u64) -> Result<(), Violation> {
    match acknowledged {
        Some(proposal) if *proposal != committed => {
            Err(("no acknowledged write is lost", format!("entry {index} was proposal {proposal}, and is now {committed}")))
        }
        _ => Ok(()),
    }
}

fn all_masters_apply_the_same_entries(index: u64, committed: u64, applied: u64) -> Result<(), Violation> {
    if committed != applied {
        return Err(("all masters apply the same entries", format!("entry {index} is proposal {committed} and {applied}")));
    }
    Ok(())
}

/// The tasks of an agent have no more resources than the agent, and no port is allocated twice.
pub(crate) fn resources_are_never_over_committed(state: &ClusterState, agent: &AgentId) -> Result<(), Violation> {
    let allocated =
        state.tasks_of_agent(agent).map(|task| task.allocation.total()).fold(Scalars::ZERO, |sum, part| sum.plus(&part));
    let Agent { info, .. } = &state.agents[agent];
    let count = state.tasks_of_agent(agent).count();
    if !info.resources.total().contains(&allocated) || count > info.tasks_max as usize {
        return Err(("resources are never over-committed", format!("{agent}: {count} tasks have {allocated:?}")));
    }
    let mut ports: Vec<u16> = state.tasks_of_agent(agent).flat_map(|task| task.allocation.ports.clone()).collect();
    let count = ports.len();
    ports.sort_unstable();
    ports.dedup();
    if ports.len() < count {
        return Err(("a port is allocated once", format!("on {agent}: {ports:?}")));
    }
    Ok(())
}

fn nothing_is_launched_on_a_cordoned_agent(before: &ClusterState, agent: &AgentId) -> Result<(), Violation> {
    match before.agents[agent].cordon {
        Some(_) => Err(("nothing is launched on a cordoned agent", agent.to_string())),
        None => Ok(()),
    }
}

/// After the launch of a task, its role and all roles with the same quota use no more than the limit.
fn no_role_exceeds_its_limit(state: &ClusterState, task: &TaskId) -> Result<(), Violation> {
    let role = Role::new(state.tasks[task].role()).top_level();
    let Some(quota) = state.roles.get(&role).and_then(|record| record.quota.clone()) else { return Ok(()) };
    // The tasks of a lost agent do not count, because others may replace them.
    let counts = |agent: &AgentId| state.agents.get(agent).is_none_or(Agent::tasks_count_as_running);
    let tasks = state.tasks.values().filter(|task| Role::new(task.role()).is_within(&role) && counts(&task.agent));
    let used = tasks.map(|task| task.allocation.total()).fold(Scalars::ZERO, |sum, part| sum.plus(&part));
    if !quota.limit.allows(&used) {
        return Err(("no role exceeds its limit", format!("{role} uses {used:?}, and its quota is {quota:?}")));
    }
    Ok(())
}

/// Otherwise a master that has read a snapshot would decide differently.
fn indexes_follow_from_the_state(state: &ClusterState, index: u64) -> Result<(), Violation> {
    let mut rebuilt = state.clone();
    rebuilt.rebuild_indexes();
    if rebuilt == *state { Ok(()) } else { Err(("the indexes follow from the state", format!("at {index}"))) }
}

fn a_rejected_command_changes_nothing(
    before: &ClusterState,
    after: &ClusterState,
    applied: &Applied,
    error: &str,
) -> Result<(), Violation> {
    if before != after || !applied.events.is_empty() {
        return Err(("a rejected command changes nothing", error.to_owned()));
    }
    Ok(())
}

/// Each queued launch is either delayed until a known time, or has a reason for each agent. An app that lacks instances is in
/// the queue, unless it has a deployment or a launch in this decision, or a new instance waits for an old one that must stop
/// before it is replaced. `has_ended_offers`: the next decision uses the resources of offers that this one has ended.
pub(crate) fn every_queued_launch_has_reasons(
    state: &ClusterState,
    decision: &Decision,
    has_ended_offers: bool,
) -> Result<(), Violation> {
    const NAME: &str = "every queued launch has a reason for each agent";
    let launches = decision.commands.iter().filter_map(|command| match command {
        Command::LaunchTask { launch, .. } => Some(launch.task.as_str()),
        _ => None,
    });
    let launched: BTreeSet<&str> = launches.collect();
    for (id, record) in &state.apps {
        let is_lacking = match (record.held(), record.app.every_node) {
            (None, true) => every_node::vacant_nodes(state, &record.app).next().is_some(),
            (None, false) => (state.tasks_of_app(id).count() as u64) < u64::from(record.app.instances),
            (Some(_), true) => false,
            // Old instances are only launched from a healthy version.
            (Some(held), false) => {
                let old = || state.instances_of_app(id).filter(|&it| !is_current(&record.app, it));
                let is_full =
                    || old().count() >= ReplacementLimits::of(&App { instances: held.old, ..record.app.clone() }).max_capacity;
                let waits = state.launches_old(record) && old().any(|it| state.is_leaving(it.task())) && is_full();
                let wanted = record.healthy_version().map_or(held.new, |_| held.new + held.old);
                !waits && state.tasks_of_app(id).count() < wanted as usize
            }
        };
        let is_resized =
            |command: &Command| matches!(command, Command::ResizeTask { task, .. } if is_instance(id, task.as_str()));
        let is_excused = state.deployments_of(id).next().is_some()
            || decision.commands.iter().any(is_resized)
            || state.awaits_copy(record)
            || launched.iter().any(|task| is_instance(id, task));
        let is_queued = [LaunchKey::App, LaunchKey::Lost].iter().any(|key| decision.queue.get(&key(id.clone())).is_some());
        if is_lacking && !is_excused && !is_queued {
            return Err((NAME, format!("{id} lacks instances and is not in the launch queue")));
        }
    }
    for (key, entry) in decision.queue.iter() {
        if entry.delayed_until.is_some() || entry.is_blocked || !launched.is_empty() || has_ended_offers {
            continue;
        }
        let reasons = decision.queue.no_match_reasons(state, key);
        // Each node has a launch of its own, and some of these may be delayed.
        if matches!(key, LaunchKey::App(id) if state.apps.get(id).is_some_and(|record| record.app.every_node)) {
            if reasons.values().filter(|reasons| !reasons.is_empty()).count() < entry.count as usize {
                return Err((NAME, format!("{key:?} has too few: {reasons:?}")));
            }
            continue;
        }
        if let Some(agent) = state.agents.keys().find(|agent| reasons.get(*agent).is_none_or(Vec::is_empty)) {
            return Err((NAME, format!("{key:?} has none for {agent}")));
        }
    }
    Ok(())
}

/// A deployment, or the drain of a node before its deadline, kills a healthy instance only if enough others remain for the
/// app's minimum, as far as the leader knows. Another instance may fail at the same time. The exceptions are instances that
/// cannot move, and one instance of an app that must stop first.
pub(crate) fn no_app_falls_below_its_minimum(
    state: &ClusterState,
    decision: &Decision,
    clock: Clock<'_>,
) -> Result<(), Violation> {
    let is_overdue = |id: &TaskId| {
        let drained = state.tasks.get(id).filter(|task| state.drain_of(task).is_some());
        drained.is_none_or(|task| draining::is_overdue(state, task, clock))
    };
    let task = |command: &Command| match command {
        Command::KillTask { task, .. } => Some(task.clone()),
        Command::KillDrained { task, why, .. } if !is_overdue(task) && why != IMMOVABLE => Some(task.clone()),
        _ => None,
    };
    let killed: BTreeSet<TaskId> = decision.commands.iter().filter_map(task).collect();
    for (id, record) in state.apps.iter().filter(|(_, record)| !record.app.every_node) {
        let app = &record.app;
        let settling = Settling::of(state, app);
        // Instances with volumes are scaled down by their numbers, whichever are up.
        let is_wanted =
            |instance: Instance<'_>| !app.has_own_volumes() || instance.number().is_none_or(|number| number < app.instances);
        for (group, count) in groups(state, app) {
            let members = || state.instances_of_app(id).filter(|instance| is_in_group(app, group, instance.task()));
            let running = || members().filter(|&instance| settling.is_up(instance, clock) && is_wanted(instance));
            let remaining = running().filter(|instance| !killed.contains(&instance.task().id)).count() as u64;
            let minimum = (u64::from(count) * u64::from(app.upgrade.min_health_milli)).div_ceil(1000);
            let minimum = if app.stops_first() { minimum.min(u64::from(count.saturating_sub(1))) } else { minimum };
            if remaining < minimum && remaining < running().count() as u64 {
                return Err(("no app falls below its minimum", format!("{id}: {remaining} remain, the minimum is {minimum}")));
            }
        }
    }
    Ok(())
}

/// An agent records a terminal status only when the last process of the task has exited, because another task may get its
/// resources then.
pub(crate) fn terminated_tasks_have_no_process(ledger: &Ledger, systemd: &Systemd) -> Result<(), Violation> {
    for (id, task) in &ledger.tasks {
        let state = task.status.as_ref().map(|status| status.state);
        if let Phase::Terminated { invocation: Some(invocation) } = &task.phase
            && matches!(state, Some(TaskState::Finished | TaskState::Failed | TaskState::Killed))
            && systemd.has_processes(&unit_name(id), invocation)
        {
            return Err(("a terminated task has no processes", format!("{id} is {state:?}")));
        }
    }
    Ok(())
}

/// Because of failed health checks, a leader kills only as many instances as the app's minimum allows, and never all of them.
/// Instances that fit on no agent or are unreachable count as running: they are missing for another reason.
pub(crate) fn health_checks_kill_no_more_than_allowed(state: &ClusterState, decision: &Decision) -> Result<(), Violation> {
    let killed = decision.commands.iter().filter_map(|command| match command {
        Command::KillTask { task, .. } | Command::KillUnhealthy { task, .. } | Command::KillDrained { task, .. } => Some(task),
        _ => None,
    });
    let killed: BTreeSet<&TaskId> = killed.collect();
    let unhealthy = decision.commands.iter().filter_map(|command| match command {
        Command::KillUnhealthy { task, .. } => state.tasks.get(task),
        _ => None,
    });
    for task in unhealthy {
        let Workload::App { app: id, .. } = &task.spec.workload else { continue };
        let Some(record) = state.apps.get(id).filter(|record| !record.app.every_node) else { continue };
        let own = groups(state, &record.app).into_iter().find(|(group, _)| is_in_group(&record.app, *group, task));
        let (group, count) = own.expect("each instance has a group");
        let (wanted, share) = (u64::from(count), u64::from(record.app.upgrade.min_health_milli));
        let minimum = (wanted * share).div_ceil(1000).min(wanted.saturating_sub(1));
        let is_unreachable = |task: &Task| task.state == TaskState::Unreachable && task.kill.is_none();
        let tasks = state.tasks_of_app(id).filter(|task| !killed.contains(&task.id) && is_in_group(&record.app, group, task));
        let remaining = tasks.filter(|task| task.is_running() || is_unreachable(task)).count() as u64;
        let unplaced = decision.queue.get(&LaunchKey::App(id.clone())).filter(|entry| entry.fits_nowhere);
        if remaining + unplaced.map_or(0, |entry| u64::from(entry.count)) < minimum {
            let details = format!("{id}: {remaining} remain, the minimum is {minimum}");
            return Err(("health checks kill no more instances than allowed", details));
        }
    }
    Ok(())
}

fn is_instance(app: &AppId, task: &str) -> bool {
    task.starts_with(TaskId::of_app(app, "").as_str())
}

fn sequence_numbers_increase(before: Option<(u64, bool)>, received: u64, after: Option<u64>) -> Result<(), Violation> {
    if let (Some((before, was_unreachable)), Some(after)) = (before, after) {
        let is_in_order = after > before || after == before && (was_unreachable || received <= before);
        if !is_in_order {
            return Err(("the sequence numbers of a task's statuses increase", format!("{before}, then {after}")));
        }
    }
    Ok(())
}
