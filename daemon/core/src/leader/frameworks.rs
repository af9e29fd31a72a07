//! Registered frameworks: their calls, and what the leader sends to them.
//!
//! The master passes each call of a framework to [`Scheduler::add_framework_call`]. The next decision handles it and returns
//! the [`FrameworkEvent`]s to send. Each decision first launches what frameworks have accepted, then apps and jobs, and offers
//! the rest. Resources that have just become free are first offered to frameworks whose role has a smaller share than the next
//! app or job.

use super::changes::{Changes, ProposedLaunch, WorkloadId};
use super::offers::Offer;
use super::{COMMANDS_MAX, LAUNCHES_MAX, Scheduler};
use crate::model::cluster::ability::Ability;
use crate::model::cluster::agent::Agent;
use crate::model::cluster::feature::Feature;
use crate::model::frameworks::framework::{ExecutorInfo, Launch, Operation, ReservationRequest, TaskInfo};
use crate::model::frameworks::framework_spec;
use crate::model::frameworks::reservation::{RESERVATIONS_MAX, ReservationChange, Transfer, VOLUMES_MAX};
use crate::model::ids::{AgentId, FrameworkId, FrameworkTaskId, OfferId, Role, TaskId};
use crate::model::json::json_bytes;
use crate::model::tasks::health::Verdict;
use crate::model::tasks::kernel_limits;
use crate::model::tasks::resources::Scalars;
use crate::model::tasks::task::{ExecutorPart, Task, TaskSpec, Workload};
use crate::model::time::{Millis, Now, Timestamp};
use crate::state::{ClusterState, Command};
use itertools::Itertools;
use litemap::LiteMap;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

pub use explain::{AgentsWithoutOffer, NoOfferReason, SubscribedFrameworks};
pub(super) use known::Frameworks;
pub use known::OFFER_TIMEOUT;
pub use messages::{FrameworkCall, FrameworkEvent, LaunchError, NamedTask};

use operations::{Accepted, ProposedOperation};

mod explain;
mod groups;
mod known;
mod messages;
mod offering;
mod operations;
mod rounds;
mod updates;

/// Minimum duration of a filter. As in Mesos, where it is the interval between two allocations.
const FILTER_MIN: Millis = Millis::from_secs(1);

/// Maximum duration of a filter, as in Mesos.
const FILTER_MAX: Millis = Millis::from_secs(365 * 86_400);

/// How long a framework that has let an offer time out is not offered the same resources.
const TIMED_OUT_FILTER: Duration = Duration::from_secs(5);

/// Maximum number of operations on reservations and volumes in one call: as many as an agent has. Each of them copies all
/// reservations of the agent, and other decisions wait.
pub(super) const CHANGES_MAX: usize = RESERVATIONS_MAX + VOLUMES_MAX;

/// Upper limit for the size of a command without its content, in bytes of JSON.
const COMMAND_BYTES: u64 = 64;

/// What frameworks launch, kill and reserve, as far as this decision has handled their calls.
struct Launches<'a> {
    commands: Vec<Command>,
    /// The size of the commands, in bytes of JSON.
    bytes: u64,
    /// The maximum of `bytes` after the current call.
    bytes_max: u64,
    at: Timestamp,
    /// The agents whose reservations these commands change, with the changes.
    changed_agents: BTreeMap<AgentId, Arc<Agent>>,
    /// The executors that these commands launch.
    executors: LiteMap<(FrameworkId, AgentId, FrameworkTaskId), Launch>,
    new_id: &'a mut dyn FnMut() -> String,
}

impl Launches<'_> {
    /// Adds commands of this size, unless the call has too many.
    fn add(&mut self, commands: impl IntoIterator<Item = Command>, bytes: u64) -> Result<(), LaunchError> {
        if self.bytes + bytes > self.bytes_max || self.commands.len() >= COMMANDS_MAX {
            let why = "the call has more data than one log entry can contain: use several calls";
            return Err(LaunchError::Rejected(why.to_owned()));
        }
        self.bytes += bytes;
        self.commands.extend(commands);
        Ok(())
    }
}

impl Scheduler {
    /// Queues a call of a framework for the next decision.
    pub fn add_framework_call(&mut self, call: FrameworkCall) {
        self.frameworks.calls.push_back(call);
    }

    /// Whether the last decision has left calls to the next one.
    pub fn has_framework_calls(&self) -> bool {
        !self.frameworks.calls.is_empty()
    }

    /// Sets after which time an offer is rescinded.
    pub fn set_offer_timeout(&mut self, timeout: Duration) {
        self.frameworks.offer_timeout = Some(timeout);
    }

    /// The outstanding offers.
    pub fn offers(&self) -> impl Iterator<Item = &Arc<Offer>> {
        self.frameworks.book.iter()
    }

    /// Must be called if a launch of a framework was rejected. The next decision returns the event for the framework.
    pub fn reject_framework_launch(&mut self, launch: &Launch, why: String) {
        // Without its executor, the task is rejected too.
        if let Workload::Framework { framework, task, .. } = &launch.spec.workload
            && !launch.spec.is_executor()
        {
            let error = LaunchError::Rejected(why);
            let event = FrameworkEvent::NotLaunched { task: task.clone(), agent: launch.agent.clone(), error };
            self.frameworks.emit(framework, event);
        }
    }

    /// Must be called after the commands of the last decision were proposed. `result` returns that of the command with this
    /// position; `None`: it is unknown, so the framework is not informed. The next decision returns the events.
    pub fn finish_operations(&mut self, result: impl Fn(usize) -> Option<Result<(), String>>) {
        for ProposedOperation { framework, agent, id, command } in std::mem::take(&mut self.frameworks.operations) {
            if let Some(result) = result(command) {
                let result = result.map_err(LaunchError::Rejected);
                self.frameworks.emit(&framework, FrameworkEvent::OperationEnded { id, agent: Some(agent), result });
            }
        }
    }

    /// Handles what has changed about frameworks, and their calls. Returns the commands, those for calls first.
    pub(super) fn handle_frameworks(
        &mut self,
        state: &ClusterState,
        changes: &Changes,
        now: Now,
        new_id: &mut dyn FnMut() -> String,
    ) -> Vec<Command> {
        self.rescind_lost_resources(state, changes);
        self.note_changed_frameworks(state);
        self.end_old_offers(now.monotonic);
        self.rescind_excess_offers();
        self.frameworks.operations.clear();
        let (commands, changed_agents, executors) = (Vec::new(), BTreeMap::new(), LiteMap::new());
        let mut launches = Launches { commands, bytes: 0, bytes_max: 0, at: now.time, changed_agents, executors, new_id };
        while launches.commands.len() < LAUNCHES_MAX && launches.bytes < self.launch_bytes_max {
            let Some(call) = self.frameworks.calls.pop_front() else { break };
            self.subnets.is_wanted_by_framework = self.starts_network(state, &call);
            if self.subnets.is_wanted_by_framework || names_launched_task(&call, &launches.commands) {
                // The next decision has the subnets, or knows whether the task was launched.
                self.frameworks.calls.push_front(call);
                break;
            }
            self.handle_call(state, call, now.monotonic, &mut launches);
        }
        let mut commands = launches.commands;
        commands.extend(self.frameworks.check_connections(state, self.leading_since, now));
        for task in self.frameworks.updates.take_due(state, now.monotonic) {
            self.frameworks.send_update(state, &task, now.monotonic);
        }
        let is_unhealthy =
            |id: &TaskId| state.tasks.get(id).is_some_and(|task| task.is_running() && task.verdict() == Verdict::Failed);
        let unhealthy_tasks = &mut self.frameworks.unhealthy_tasks;
        // Also those of earlier decisions, because the commands of a decision may be lost.
        unhealthy_tasks.retain(is_unhealthy);
        unhealthy_tasks.extend(changes.framework_tasks.iter().filter(|id| is_unhealthy(id)).cloned());
        commands.extend(unhealthy_tasks.iter().map(|task| Command::KillUnhealthy {
            task: task.clone(),
            why: "its health checks failed".to_owned(),
            at: now.time,
        }));
        commands
    }

    /// Whether a call accepts an offer for the first task on the cluster network.
    fn starts_network(&self, state: &ClusterState, call: &FrameworkCall) -> bool {
        let FrameworkCall::Accept { offers, operations, .. } = call else { return false };
        let uses_network =
            |operation: &Operation| matches!(operation, Operation::Launch(info) if info.options.network.is_some());
        state.network.is_none()
            && state.has(Feature::ClusterNetwork)
            && operations.iter().any(uses_network)
            && offers.iter().any(|id| self.frameworks.book.get(id).is_some())
    }

    fn note_changed_frameworks(&mut self, state: &ClusterState) {
        let before = std::mem::replace(&mut self.frameworks.last_frameworks, state.frameworks.clone());
        for (id, _, framework) in state.frameworks.changes_since(&before) {
            self.frameworks.by_role = None;
            let Some(framework) = framework else {
                self.frameworks.emit(id, FrameworkEvent::Removed);
                self.disconnect(id);
                self.frameworks.seen.remove(id);
                continue;
            };
            self.frameworks.to_check.insert(id.clone());
            let is_outdated = |offer: &&Arc<Offer>| !framework.info.roles.contains(&offer.role);
            let outdated: Vec<Arc<Offer>> = self.frameworks.book.of_framework(id).filter(is_outdated).cloned().collect_vec();
            outdated.iter().for_each(|offer| self.rescind(&offer.id));
            if framework.disconnected.is_none() {
                self.frameworks.rounds.add_all();
            }
        }
    }

    /// Rescinds the offers of agents that are unreachable, cordoned or have fewer resources now. Must be called before other
    /// offers end, because their resources are added to the free ones.
    fn rescind_lost_resources(&mut self, state: &ClusterState, changes: &Changes) {
        for id in &changes.agents {
            let is_usable = |agent: &Agent| agent.info.runs_framework_tasks && agent.is_schedulable();
            let is_free = |offered| state.free_on(id).contains(offered);
            if self.frameworks.book.of_agent(id).next().is_none()
                || (state.agents.get(id).is_some_and(is_usable) && self.capacities.offered_of(id).is_none_or(is_free))
            {
                continue;
            }
            let offers: Vec<Arc<Offer>> = self.frameworks.book.of_agent(id).cloned().collect_vec();
            offers.iter().for_each(|offer| self.rescind(&offer.id));
            self.capacities.update(state, id);
        }
    }

    /// Ends the offers and the filters that have timed out.
    fn end_old_offers(&mut self, now: Duration) {
        let timeout = self.frameworks.offer_timeout();
        while let Some(offer) = self.frameworks.book.oldest().filter(|offer| offer.made_at + timeout <= now) {
            let offer = Arc::clone(offer);
            self.rescind(&offer.id);
            self.frameworks.book.add_filter(&offer, &offer.resources, now + TIMED_OUT_FILTER);
        }
        while let Some(agent) = self.frameworks.book.take_expired_filter(now) {
            self.frameworks.rounds.add(&agent);
        }
    }

    /// Removes an offer. Its resources are free again.
    fn end_offer(&mut self, id: &OfferId) -> Option<Arc<Offer>> {
        let offer = self.frameworks.book.remove(id)?;
        self.capacities.end_offer(&offer.agent, &offer.resources);
        self.change_usage(workload_of(&offer), &offer.role, &Scalars::ZERO, &offer.resources.total());
        self.quotas.end_offer(&offer);
        self.frameworks.rounds.add(&offer.agent);
        let made_at = self.frameworks.returned.entry(offer.agent.clone()).or_default();
        *made_at = offer.made_at.max(*made_at);
        Some(offer)
    }

    fn rescind(&mut self, id: &OfferId) {
        if let Some(offer) = self.end_offer(id) {
            self.frameworks.emit(&offer.framework, FrameworkEvent::Rescind(offer.id.clone()));
        }
    }

    /// Ends the offers and filters of a framework. It must not expect the offers to be valid any longer.
    fn end_offers_of(&mut self, framework: &FrameworkId) {
        let offers: Vec<Arc<Offer>> = self.frameworks.book.of_framework(framework).cloned().collect_vec();
        offers.iter().for_each(|offer| _ = self.end_offer(&offer.id));
        self.frameworks.book.remove_filters(framework, |_| true);
    }

    fn disconnect(&mut self, framework: &FrameworkId) {
        self.end_offers_of(framework);
        self.frameworks.subscriptions.remove(framework);
        self.frameworks.by_role = None;
        self.frameworks.to_check.insert(framework.clone());
    }

    fn handle_call(&mut self, state: &ClusterState, call: FrameworkCall, now: Duration, launches: &mut Launches<'_>) {
        match call {
            FrameworkCall::Subscribe { framework, suppressed } => {
                self.end_offers_of(&framework);
                let updates = state.status_updates_of(&framework);
                self.frameworks.seen.insert(framework.clone());
                self.frameworks.subscriptions.insert(framework, suppressed);
                self.frameworks.by_role = None;
                self.frameworks.rounds.add_all();
                for (task, _) in updates {
                    self.frameworks.updates.forget(task);
                    self.frameworks.send_update(state, task, now);
                }
            }
            FrameworkCall::Disconnect { framework } => self.disconnect(&framework),
            FrameworkCall::Accept { framework, offers, operations, refuse } => {
                let filter = refuse.clamp(FILTER_MIN, FILTER_MAX).to_duration();
                let filter_end = (refuse > Millis(0)).then_some(now + filter);
                self.accept(state, &framework, &offers, operations, filter_end, launches);
            }
            FrameworkCall::Revive { framework, roles } => {
                let is_revived = |role: &Role| roles.is_empty() || roles.contains(role);
                self.frameworks.book.remove_filters(&framework, is_revived);
                if let Some(suppressed) = self.frameworks.subscriptions.get_mut(&framework) {
                    suppressed.retain(|role| !is_revived(role));
                }
                self.frameworks.by_role = None;
                self.frameworks.rounds.add_all();
            }
            FrameworkCall::Suppress { framework, roles } => {
                let all = state.frameworks.get(&framework).map(|framework| framework.info.roles.clone()).unwrap_or_default();
                if let Some(suppressed) = self.frameworks.subscriptions.get_mut(&framework) {
                    suppressed.extend(if roles.is_empty() { all } else { roles });
                }
                self.frameworks.by_role = None;
            }
            FrameworkCall::Kill { framework, task, principal } => match find_task(state, &framework, &task.name) {
                None => self.frameworks.emit(&framework, FrameworkEvent::Reconcile(vec![task])),
                Some(known) if known.kill.is_some() || task.agent.as_ref().is_some_and(|agent| *agent != known.agent) => {}
                Some(known) => {
                    let why = "requested by its framework".to_owned();
                    let kill = Command::KillTask { task: known.id.clone(), why, at: launches.at };
                    let command = Command::By { principal, planned_on: None, command: Box::new(kill) };
                    launches.bytes += json_bytes(&command);
                    launches.commands.push(command);
                }
            },
            FrameworkCall::Reconcile { framework, tasks } => {
                self.frameworks.emit(&framework, FrameworkEvent::Reconcile(tasks));
            }
        }
    }

    /// Runs operations on the resources of offers. The rest is free again, and is not offered to the framework before
    /// `filter_end`.
    fn accept(
        &mut self,
        state: &ClusterState,
        framework: &FrameworkId,
        offers: &[OfferId],
        operations: Vec<Operation>,
        filter_end: Option<Duration>,
        launches: &mut Launches<'_>,
    ) {
        let is_own = |id: &&OfferId| self.frameworks.book.get(id).is_some_and(|offer| offer.framework == *framework);
        let own: BTreeSet<OfferId> = offers.iter().filter(is_own).cloned().collect();
        let ended: Vec<Arc<Offer>> = own.iter().filter_map(|id| self.end_offer(id)).collect_vec();
        if operations.is_empty() {
            for offer in &ended {
                match filter_end {
                    Some(end) => self.frameworks.book.add_filter(offer, &offer.resources, end),
                    // Otherwise it would immediately be offered the same again, before apps and jobs.
                    None => {
                        self.frameworks.returned.insert(offer.agent.clone(), Duration::ZERO);
                        let since = self.frameworks.rounds.offered_since.entry(offer.agent.clone()).or_insert(offer.made_at);
                        *since = offer.made_at.min(*since);
                    }
                }
            }
            return;
        }
        // `ended` contains neither unknown offers nor repeated ones.
        let offer = sum(&ended).filter(|_| ended.len() == offers.len());
        let agent_of = |id: &AgentId| launches.changed_agents.get(id).cloned().or_else(|| state.agents.share(id));
        let Some((agent, offer)) = offer.and_then(|offer| Some((agent_of(&offer.agent)?, offer))) else {
            operations.into_iter().for_each(|operation| self.reject(framework, None, operation, LaunchError::InvalidOffers));
            return;
        };
        let mut accepted = Accepted::new(offer, agent);
        // Earlier calls have used less than half of the proposal, and each call may use half of it.
        launches.bytes_max = launches.bytes.saturating_add(self.proposal_bytes_max / 2);
        let mut changes_left = CHANGES_MAX;
        for operation in operations {
            let result = match &operation {
                Operation::Launch(info) => self.launch_framework_task(state, &mut accepted, info, launches),
                Operation::LaunchGroup(group) => self.launch_group(state, &mut accepted, group, launches),
                Operation::Change(_) if changes_left == 0 => {
                    let why = format!("a call must have at most {CHANGES_MAX} operations on reservations and volumes");
                    Err(LaunchError::Invalid(why))
                }
                Operation::Change(request) => {
                    changes_left -= 1;
                    self.change_reservations(state, &mut accepted, request, launches)
                }
            };
            if let Err(error) = result {
                self.reject(framework, Some(&accepted.offer.agent), operation, error);
            }
        }
        let rest = accepted.rest();
        if let Some(end) = filter_end
            && !rest.total().is_zero()
        {
            self.frameworks.book.add_filter(&accepted.offer, &rest, end);
        }
    }

    /// Informs a framework that an operation has no effect. `agent`: that of the offers, if they are valid.
    fn reject(&mut self, framework: &FrameworkId, agent: Option<&AgentId>, operation: Operation, error: LaunchError) {
        let event = match operation {
            Operation::Launch(info) => FrameworkEvent::NotLaunched { task: info.task, agent: info.agent, error },
            Operation::LaunchGroup(group) => {
                for TaskInfo { task, agent, .. } in group.tasks {
                    self.frameworks.emit(framework, FrameworkEvent::NotLaunched { task, agent, error: error.clone() });
                }
                return;
            }
            Operation::Change(ReservationRequest { id: Some(id), .. }) => {
                FrameworkEvent::OperationEnded { id, agent: agent.cloned(), result: Err(error) }
            }
            Operation::Change(_) => return,
        };
        self.frameworks.emit(framework, event);
    }

    fn launch_framework_task(
        &mut self,
        state: &ClusterState,
        accepted: &mut Accepted,
        info: &TaskInfo,
        launches: &mut Launches<'_>,
    ) -> Result<(), LaunchError> {
        if info.options.network.is_some()
            && let Some(capacity) = self.capacities.get(&accepted.offer.agent)
        {
            // Without the addresses of the earlier launches of this decision.
            Arc::make_mut(&mut accepted.agent).addresses.clone_from(&capacity.agent.addresses);
        }
        let new = plan_launches(state, accepted, info, info.executor.as_deref(), launches)?;
        let bytes: u64 = new.iter().map(|launch| json_bytes(launch) + COMMAND_BYTES).sum();
        let at = launches.at;
        launches.add(new.iter().map(|launch| Command::LaunchTask { launch: Box::new(launch.clone()), at }), bytes)?;
        for launch in new {
            Arc::make_mut(&mut accepted.offer.resources).subtract(&launch.allocation);
            self.record_framework_launch(&accepted.offer, &launch);
            if let Some(executor) = info.executor.as_ref().filter(|_| launch.spec.is_executor()) {
                let key = (accepted.offer.framework.clone(), launch.agent.clone(), executor.process.task.clone());
                launches.executors.insert(key, launch);
            }
        }
        Ok(())
    }

    fn change_reservations(
        &mut self,
        state: &ClusterState,
        accepted: &mut Accepted,
        request: &ReservationRequest,
        launches: &mut Launches<'_>,
    ) -> Result<(), LaunchError> {
        let Offer { framework, agent, .. } = &accepted.offer;
        let info = &state.frameworks.get(framework).ok_or(LaunchError::InvalidOffers)?.info;
        let mut changed = accepted.clone();
        let changes = changed.change(info, request, launches.at).map_err(LaunchError::Invalid)?;
        let (changes, transfers): (Vec<ReservationChange>, Vec<Transfer>) = changes.into_iter().unzip();
        let (by, at) = (Some(framework.clone()), launches.at);
        let command = Command::ChangeReservation { agent: agent.clone(), changes, by, at };
        if !state.supports(&command) {
            let why = "reservations need a newer cluster version: drover cluster raise-version";
            return Err(LaunchError::Invalid(why.to_owned()));
        }
        let (position, bytes) = (launches.commands.len(), json_bytes(&command));
        launches.add([command], bytes)?;
        transfers.iter().for_each(|transfer| self.capacities.withhold(agent, transfer));
        self.recheck.agents.insert(agent.clone());
        if let Some(id) = request.id.clone() {
            let (framework, agent) = (framework.clone(), agent.clone());
            self.frameworks.operations.push(ProposedOperation { framework, agent, id, command: position });
        }
        launches.changed_agents.insert(agent.clone(), Arc::clone(&changed.agent));
        *accepted = changed;
        Ok(())
    }

    fn record_framework_launch(&mut self, offer: &Offer, launch: &Launch) {
        let (workload, resources) = (workload_of(offer), launch.allocation.total());
        self.capacities.record_launch(&launch.agent, &launch.allocation, None);
        self.capacities.record_address(&launch.agent, &launch.spec);
        self.change_usage(workload.clone(), &offer.role, &resources, &Scalars::ZERO);
        self.quotas.record_launch(&offer.role, &launch.allocation);
        let proposed = ProposedLaunch { workload, agent: launch.agent.clone(), resources };
        self.proposed_launches.insert(launch.task.clone(), proposed);
    }
}

fn workload_of(offer: &Offer) -> WorkloadId {
    WorkloadId::Framework(offer.framework.clone(), offer.role.clone())
}

/// The task of a framework that has this name and has not terminated.
fn find_task<'a>(state: &'a ClusterState, framework: &FrameworkId, name: &str) -> Option<&'a Task> {
    state.framework_task(framework, &FrameworkTaskId::parse(name).ok()?)
}

/// Whether a call concerns a task that one of these commands launches.
fn names_launched_task(call: &FrameworkCall, commands: &[Command]) -> bool {
    let (framework, tasks) = match call {
        FrameworkCall::Kill { framework, task, .. } => (framework, std::slice::from_ref(task)),
        FrameworkCall::Reconcile { framework, tasks } => (framework, tasks.as_slice()),
        _ => return false,
    };
    let names: BTreeSet<&str> = tasks.iter().map(|task| task.name.as_str()).collect();
    commands.iter().flat_map(Command::launches).any(|launch| match &launch.spec.workload {
        Workload::Framework { framework: owner, task, .. } => owner == framework && names.contains(task.as_str()),
        _ => false,
    })
}

/// One offer with the resources of all. `None`: there are none, or they are of several agents or roles.
fn sum(offers: &[Arc<Offer>]) -> Option<Offer> {
    let (first, others) = offers.split_first()?;
    let mut sum = Offer::clone(first);
    for offer in others {
        if (&offer.agent, &offer.role) != (&sum.agent, &sum.role) {
            return None;
        }
        Arc::make_mut(&mut sum.resources).add(&offer.resources);
    }
    Some(sum)
}

/// The launch of a framework's task with the resources of accepted offers. Before it, that of its executor, if the agent does
/// not run that yet.
fn plan_launches(
    state: &ClusterState,
    accepted: &Accepted,
    info: &TaskInfo,
    executor: Option<&ExecutorInfo>,
    launches: &mut Launches<'_>,
) -> Result<Vec<Launch>, LaunchError> {
    let invalid = |why: String| Err(LaunchError::Invalid(why));
    let offer = &accepted.offer;
    if info.agent != offer.agent {
        return invalid(format!("the task names agent {}, and the offer is for agent {}", info.agent, offer.agent));
    }
    let agent = state.agents.get(&offer.agent).ok_or(LaunchError::InvalidOffers)?;
    let framework = state.frameworks.get(&offer.framework).ok_or(LaunchError::InvalidOffers)?;
    if state.framework_task(&offer.framework, &info.task).is_some() {
        return invalid(format!("the framework has a task with the id {} already", info.task));
    }
    for info in std::iter::once(info).chain(executor.map(|executor| &executor.process)) {
        let template = info.template();
        if executor.is_some() && info.options.network.is_some() {
            let why = "an executor and its tasks cannot be on the cluster network: remove network_infos, or the executor";
            return invalid(why.to_owned());
        }
        if !state.has(template.feature()) {
            let (subject, version) = (if info.image.is_some() { "an image" } else { "the task" }, template.feature().version());
            return invalid(format!("{subject} needs cluster version {version}: drover cluster raise-version"));
        }
        if state.seal().is_some()
            && let Some(way_out) = template.ways_out(&template.privileges()).next()
        {
            return invalid(format!("the cluster is sealed: {way_out}"));
        }
        if let Some(why) = agent.info.lacks(&template.abilities()).next() {
            let subject = if info.image.is_some() { "its container" } else { "it" };
            return invalid(format!("node {} cannot run {subject}: {why}", agent.info.host));
        }
    }
    let Some(executor) = executor else {
        let mut spec = framework_spec::task_spec(info, &offer.framework, &offer.role, &framework.info.user, &agent.info);
        state.put_under_seal(&mut spec);
        return Ok(vec![launch(accepted, info, spec, launches.new_id)?]);
    };
    if !agent.info.runs_executors {
        return invalid(format!(
            "node {} does not run executors: it has an earlier release, or no port for them",
            agent.info.host
        ));
    }
    // A cluster knows the abilities of its agents from the version on that has this feature.
    if executor.process.image.is_some() && !agent.info.can(Ability::ExecutorImages) {
        let why = "it has an earlier release, or the cluster an earlier version (drover cluster raise-version)";
        return invalid(format!("node {} does not run executors in images: {why}", agent.info.host));
    }
    let id = &executor.process.task;
    let running = state.executor(&offer.framework, &offer.agent, id.as_str());
    if running.is_some_and(|running| running.kill.is_some()) {
        return Err(LaunchError::Rejected(format!("its executor {id} is being stopped")));
    }
    let proposed = launches.executors.get(&(offer.framework.clone(), offer.agent.clone(), id.clone()));
    let running = running.map(|task| (&task.id, &task.spec)).or(proposed.map(|launch| (&launch.task, &launch.spec)));
    let (mut new, mut left) = (Vec::new(), Cow::Borrowed(accepted));
    let process = match running {
        Some((process, spec)) => {
            let is_same = |part: &ExecutorPart| matches!(part, ExecutorPart::Process { info, .. } if *info == executor.info);
            if !spec.executor.as_deref().is_some_and(is_same) {
                return invalid(format!("the framework has another executor with the id {id} on this agent"));
            }
            process.clone()
        }
        None => {
            let spec = framework_spec::executor_spec(executor, framework, &offer.role, &agent.info);
            let launch = launch(accepted, &executor.process, spec, launches.new_id)?;
            Arc::make_mut(&mut left.to_mut().offer.resources).subtract(&launch.allocation);
            let process = launch.task.clone();
            new.push(launch);
            process
        }
    };
    let spec = framework_spec::spec_in_executor(info, executor, &process, &offer.framework, &offer.role);
    new.push(launch(&left, info, spec, launches.new_id)?);
    Ok(new)
}

/// The launch of a task with this description, except for its volumes.
fn launch(
    accepted: &Accepted,
    info: &TaskInfo,
    spec: TaskSpec,
    new_id: &mut dyn FnMut() -> String,
) -> Result<Launch, LaunchError> {
    let (allocation, volumes) = accepted.allocate(info).map_err(LaunchError::Invalid)?;
    let mut spec = TaskSpec { volumes, ..spec };
    if let Some(why) = spec.options.network.as_ref().and_then(|_| accepted.agent.no_address()) {
        return Err(LaunchError::Rejected(format!("node {} cannot run it now: {why}", accepted.agent.info.host)));
    }
    spec.connect(&accepted.agent);
    if !kernel_limits::check(&spec).is_empty() {
        let why = "its arguments and its environment are larger than the kernel accepts";
        return Err(LaunchError::Invalid(why.to_owned()));
    }
    let task = TaskId::of_framework(&info.task, &new_id());
    Ok(Launch { task, agent: accepted.offer.agent.clone(), allocation, spec: Arc::new(spec) })
}
