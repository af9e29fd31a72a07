//! Mesos' scheduler API (version 1): the calls of frameworks. A subscription is one long response, the [stream]. Other calls get an empty
//! response immediately; their results follow on the stream.
//!
//! ```text
//! call ─▶ request: checks ─┬─ SUBSCRIBE ─▶ registration ─▶ stream ◀── events
//!                          ├─ ACCEPT, DECLINE, REVIVE, SUPPRESS, KILL, RECONCILE ─▶ leader loop
//!                          ├─ RECONCILE_OPERATIONS ─▶ stream
//!                          ├─ MESSAGE ─▶ agent
//!                          └─ ACKNOWLEDGE, SHUTDOWN, TEARDOWN ─▶ commands
//! ```
//! Invalid offers, tasks and roles are no errors of a request. Some clients subscribe again after any error.

mod reconcile;
mod registration;
mod request;
mod stream;

#[cfg(test)]
mod tests;

use crate::clock;
use crate::frameworks::{Message, Subscription};
use crate::http::api::Api;
use crate::http::caller::{AuthMethod, Caller};
use crate::http::problem::propose_error_status;
use crate::http::response::empty;
use drover_api::agent::ExecutorMessage;
use drover_consensus::ProposeError;
use drover_core::leader::frameworks::{FrameworkCall, LaunchError, NamedTask};
use drover_core::model::frameworks::framework::{self, Framework};
use drover_core::model::ids::{AgentId, FrameworkId, FrameworkTaskId, OfferId, Role};
use drover_core::model::tasks::health::cut;
use drover_core::model::tasks::task::Task;
use drover_core::model::time::Millis;
use drover_core::state::{ClusterState, Command};
use drover_mesos::convert;
use drover_mesos::executor::encode_data;
use drover_mesos::messages::call::{Accept, Acknowledge, Call, Message as MessageToExecutor, Roles, Type};
use drover_mesos::messages::{Event, Filters, Id, Operation, OperationType, Reason, TaskInfo, TaskState, TaskStatus};
use drover_transport::client::Body;
use hyper::{HeaderMap, Response, StatusCode};
use itertools::Itertools;
use registration::Registration;
use request::{CallError, find_framework, read_call};
use std::collections::BTreeSet;
use std::sync::Arc;
use tracing::{Instrument, debug};

/// How long declined resources are not offered again, unless the framework sets it, in seconds. As in Mesos.
const REFUSE_SECONDS: f64 = 5.0;

/// Number of ports that the tasks of one call may need together: more than a node has. Each port takes memory, but a range of them hardly any
/// space in the call.
const PORTS_MAX: usize = 1 << 16;

/// Maximum length of the message about an invalid task or operation, in bytes. As for messages of agents.
const ERROR_BYTES_MAX: usize = 4096;

/// Handles a call.
pub(super) async fn handle(api: &Arc<Api>, caller: &Caller, headers: &HeaderMap, body: &[u8]) -> Response<Body> {
    respond(api, caller, headers, body).await.unwrap_or_else(Response::from)
}

/// For the fuzzer: reads a call and what it contains.
pub(super) fn read(state: &ClusterState, headers: &HeaderMap, body: &[u8]) {
    let Ok((call, _)) = read_call(headers, body, None) else { return };
    if let Some(subscribe) = &call.subscribe {
        let _registration = Registration::read(state, subscribe, "0123456789ab").is_ok();
    }
    let operations = call.accept.iter().flat_map(|accept| &accept.operations);
    for operation in operations {
        let _request = convert::operation(operation).is_ok();
        tasks_of(operation).iter().for_each(|task| _ = convert::task_info(task).is_ok());
        operation.launch_group.iter().for_each(|group| _ = convert::group_info(group, |task, read| read(task)).is_ok());
    }
}

async fn respond(api: &Arc<Api>, caller: &Caller, headers: &HeaderMap, body: &[u8]) -> Result<Response<Body>, CallError> {
    let principal = matches!(caller.auth_method, AuthMethod::Token(_)).then_some(caller.name.as_str());
    let (mut call, encoding) = read_call(headers, body, principal)?;
    if call.r#type() == Type::Subscribe
        && let Some(subscribe) = call.subscribe.take()
    {
        return registration::subscribe(api, caller, &subscribe, encoding).await;
    }
    let id = FrameworkId::new(call.framework_id.take().unwrap_or_default().value);
    let (_, state) = api.consensus.copy();
    let (framework, subscription) = find_framework(&state, &api.frameworks, &id, headers, principal)?;
    let handler = Handler { api, caller, state: &state, framework, subscription, bytes: body.len() };
    handler.handle(&call).await
}

/// Handles the calls of a framework that has subscribed.
struct Handler<'a> {
    api: &'a Arc<Api>,
    caller: &'a Caller,
    state: &'a ClusterState,
    framework: &'a Framework,
    subscription: Arc<Subscription>,
    /// Size of the call.
    bytes: usize,
}

impl Handler<'_> {
    async fn handle(&self, call: &Call) -> Result<Response<Body>, CallError> {
        let framework = self.framework.id.clone();
        match call.r#type() {
            Type::Accept => {
                if let Some(accept) = &call.accept {
                    self.accept(accept).await;
                }
            }
            Type::Decline => {
                if let Some(decline) = &call.decline {
                    let (offers, refuse) = (offer_ids(&decline.offer_ids), refuse_time(decline.filters.as_ref()));
                    self.queue(FrameworkCall::Accept { framework, offers, operations: Vec::new(), refuse }).await;
                }
            }
            Type::Revive => {
                if let Some(roles) = self.roles(call.revive.as_ref()) {
                    self.queue(FrameworkCall::Revive { framework, roles }).await;
                }
            }
            Type::Suppress => {
                if let Some(roles) = self.roles(call.suppress.as_ref()) {
                    self.queue(FrameworkCall::Suppress { framework, roles }).await;
                }
            }
            Type::Kill => {
                if let Some(kill) = &call.kill {
                    let (task, principal) = (named_task(&kill.task_id, kill.agent_id.as_ref()), self.caller.name.clone());
                    self.queue(FrameworkCall::Kill { framework, task, principal }).await;
                }
            }
            Type::Acknowledge => {
                if let Some(acknowledge) = &call.acknowledge {
                    self.acknowledge(acknowledge).await;
                }
            }
            Type::Reconcile => {
                let requested = call.reconcile.iter().flat_map(|reconcile| &reconcile.tasks);
                let tasks = requested.map(|task| named_task(&task.task_id, task.agent_id.as_ref())).collect_vec();
                self.queue(FrameworkCall::Reconcile { framework, tasks }).await;
            }
            Type::Teardown => {
                self.propose(Command::RemoveFramework { id: framework, disconnected_since: None, at: clock::now() }).await?;
            }
            Type::UpdateFramework => {
                if let Some(update) = &call.update_framework {
                    let (response, calls) = registration::update(self.api, self.caller, self.framework, update).await?;
                    for call in calls {
                        self.queue(call).await;
                    }
                    return Ok(response);
                }
            }
            Type::ReconcileOperations => {
                let requested = call.reconcile_operations.iter().flat_map(|reconcile| &reconcile.operations);
                let statuses = requested.map(|operation| Event::update_operation_status(convert::unknown_operation(operation)));
                self.subscription.push(statuses.map(|event| Message::Response(Box::new(event))));
            }
            Type::Shutdown => {
                if let Some(shutdown) = &call.shutdown {
                    self.shut_down(&shutdown.agent_id, &shutdown.executor_id).await?;
                }
            }
            Type::Message => {
                if let Some(message) = &call.message {
                    self.send_message(message)?;
                }
            }
            // drover has no inverse offers, and its statuses of operations need no acknowledgement.
            ignored @ (Type::Request
            | Type::AcceptInverseOffers
            | Type::DeclineInverseOffers
            | Type::AcknowledgeOperationStatus) => debug!("ignoring a call of the type {ignored:?} of framework {framework}"),
            // `read_call` accepts no call with the type Subscribe and without the field.
            Type::Unknown | Type::Subscribe => {
                return Err(CallError::new(StatusCode::NOT_IMPLEMENTED, "a call of this type is not supported"));
            }
        }
        Ok(empty(StatusCode::ACCEPTED))
    }

    /// Kills an executor, or the tasks of the groups that name it.
    async fn shut_down(&self, agent: &Id, executor: &Id) -> Result<(), CallError> {
        let is_in_group = |task: &&Task| {
            task.group.as_ref().is_some_and(|group| group.executor.as_str() == executor.value)
                && task.spec.workload.framework() == self.framework.id
        };
        let in_groups = self.state.tasks_of_agent(&AgentId::new(agent.value.as_str())).filter(is_in_group);
        let mut tasks: Vec<&Task> = in_groups.collect_vec();
        if tasks.is_empty() {
            tasks.extend(self.executor(agent, executor));
        }
        for task in tasks.into_iter().filter(|task| task.kill.is_none()) {
            let why = "requested by its framework".to_owned();
            self.propose(Command::KillTask { task: task.id.clone(), why, at: clock::now() }).await?;
        }
        Ok(())
    }

    /// The executor of the framework that has this id on an agent.
    fn executor(&self, agent: &Id, executor: &Id) -> Option<&Task> {
        let agent = AgentId::new(agent.value.as_str());
        let found = self.state.executor(&self.framework.id, &agent, &executor.value);
        if found.is_none() {
            debug!("ignoring a call of framework {}: it has no such executor", self.framework.id);
        }
        found
    }

    /// Sends a message to an executor. As in Mesos, it may get lost.
    fn send_message(&self, message: &MessageToExecutor) -> Result<(), CallError> {
        let data = encode_data(&message.data).map_err(|why| CallError::bad_request(format!("'message.data' {why}")))?;
        let Some(executor) = self.executor(&message.agent_id, &message.executor_id) else { return Ok(()) };
        // Agents of earlier releases would close the session.
        let runs_executors = self.state.agents.get(&executor.agent).is_some_and(|agent| agent.info.runs_executors);
        let message = ExecutorMessage { executor: executor.id.clone(), data };
        if !runs_executors || !self.api.agents.send_to_executor(&executor.agent, message) {
            debug!(agent_id = %executor.agent, "dropping a message to {}: its agent is not connected, or slow", executor.id);
        }
        Ok(())
    }

    async fn queue(&self, call: FrameworkCall) {
        self.subscription.queue(call, self.bytes).await;
    }

    /// Proposes a command. If it is rejected, the framework has nothing to do.
    async fn propose(&self, command: Command) -> Result<(), CallError> {
        match self.api.propose(self.caller, command).await {
            Ok(_) => Ok(()),
            Err(ProposeError::Rejected(rejection)) => {
                debug!(%rejection, "a framework's call has no effect");
                Ok(())
            }
            Err(error) => Err(CallError::new(propose_error_status(&error), error.to_string())),
        }
    }

    /// The roles in a call; empty: all. `None` if one is not a role of the framework. Then the call has no effect, as in Mesos.
    fn roles(&self, roles: Option<&Roles>) -> Option<BTreeSet<Role>> {
        let names = roles.iter().flat_map(|roles| &roles.roles);
        let roles: BTreeSet<Role> = names.map(|role| Role::new(role.as_str())).collect();
        let is_valid = roles.is_subset(&self.framework.info.roles);
        if !is_valid {
            debug!(?roles, "ignoring a call of framework {}, which does not have these roles", self.framework.id);
        }
        is_valid.then_some(roles)
    }

    async fn accept(&self, accept: &Accept) {
        let (mut operations, mut errors, mut ports_left) = (Vec::new(), Vec::new(), PORTS_MAX);
        for operation in &accept.operations {
            match operation.r#type() {
                OperationType::LaunchGroup => {
                    let Some(group) = &operation.launch_group else { continue };
                    let kill_grace_max = self.api.config.limits.kill_grace;
                    match convert::group_info(group, |task, read| {
                        read_task(operation, task, read, kill_grace_max, &mut ports_left)
                    }) {
                        Ok(group) => operations.push(framework::Operation::LaunchGroup(group)),
                        Err(messages) => {
                            let tasks = group.task_group.tasks.iter().zip(messages);
                            errors
                                .extend(tasks.map(|(task, why)| self.invalid_task(task, Reason::ReasonTaskGroupInvalid, &why)));
                        }
                    }
                }
                OperationType::Launch => {
                    for task in tasks_of(operation) {
                        match read_task(operation, task, convert::task_info, self.api.config.limits.kill_grace, &mut ports_left)
                        {
                            Ok(task) => operations.push(framework::Operation::Launch(Box::new(task))),
                            Err(why) => errors.push(self.invalid_task(task, Reason::ReasonTaskInvalid, &why)),
                        }
                    }
                }
                _ => match convert::operation(operation) {
                    Ok(request) => operations.push(framework::Operation::Change(request)),
                    Err(why) => errors.extend(operation.id.as_ref().map(|id| invalid_operation(id, &why))),
                },
            }
        }
        if !errors.is_empty() {
            self.subscription.push(errors.into_iter().map(|event| Message::Response(Box::new(event))));
        }
        let (framework, offers) = (self.framework.id.clone(), offer_ids(&accept.offer_ids));
        let refuse = refuse_time(accept.filters.as_ref());
        self.queue(FrameworkCall::Accept { framework, offers, operations, refuse }).await;
    }

    /// `TASK_ERROR` for a task that cannot be launched.
    fn invalid_task(&self, task: &TaskInfo, reason: Reason, why: &str) -> Event {
        let agent = Some(task.agent_id.value.as_str());
        Event::update(TaskStatus {
            state: TaskState::TaskError.into(),
            reason: Some(reason.into()),
            message: Some(cut(why, ERROR_BYTES_MAX).to_owned()),
            ..convert::unknown(&task.task_id.value, agent, self.framework, clock::now())
        })
    }

    /// The framework does not wait for the log, because it sends its acknowledgements one after the other. If one is lost, it gets the update
    /// again.
    async fn acknowledge(&self, acknowledge: &Acknowledge) {
        let acknowledged = FrameworkTaskId::parse(&acknowledge.task_id.value).ok().and_then(|name| {
            let mut updates = self.state.status_updates_of_task(&self.framework.id, &name);
            updates.find_map(|(task, updates)| {
                let number = updates.unacknowledged.first()?.number;
                (convert::update_id(task, number)[..] == acknowledge.uuid[..]).then(|| (task.clone(), number))
            })
        });
        let Some((task, number)) = acknowledged else {
            debug!("ignoring an acknowledgement of framework {}: there is no such update", self.framework.id);
            return;
        };
        let permits = Arc::clone(&self.api.frameworks.proposals);
        let permit = permits.acquire_owned().await.expect("the semaphore is never closed");
        let (api, caller) = (Arc::clone(self.api), self.caller.clone());
        let proposed = async move {
            if let Err(error) = api.propose(&caller, Command::AcknowledgeUpdate { task, number, at: clock::now() }).await {
                debug!(%error, "an acknowledgement is lost");
            }
            drop(permit);
        };
        tokio::spawn(proposed.in_current_span());
    }
}

/// The single tasks that an operation launches.
fn tasks_of(operation: &Operation) -> &[TaskInfo] {
    operation.launch.as_ref().map_or(&[], |launch| &launch.task_infos)
}

/// Reads a task. Otherwise returns why it cannot be launched. `ports_left`: how many ports this and the next tasks of the call may need.
fn read_task(
    operation: &Operation,
    task: &TaskInfo,
    read: convert::ReadTask,
    kill_grace_max: Millis,
    ports_left: &mut usize,
) -> Result<framework::TaskInfo, String> {
    if operation.id.is_some() {
        return Err("an operation that launches tasks must not have an id".to_owned());
    }
    let too_many_ports = || Err("the tasks of the call need more ports than a node has".to_owned());
    if *ports_left == 0 {
        return too_many_ports();
    }
    let task = read(task)?;
    let executor = task.executor.as_ref().map(|executor| &executor.process);
    *ports_left = ports_left.saturating_sub(task.ports.len() + executor.map_or(0, |executor| executor.ports.len()));
    if *ports_left == 0 {
        return too_many_ports();
    }
    if task.kill_grace > kill_grace_max {
        let seconds = kill_grace_max.0 / 1000;
        return Err(format!("kill_policy.grace_period must be at most {seconds} seconds: [master.limits] kill_grace"));
    }
    if executor.is_some_and(|executor| executor.kill_grace > kill_grace_max) {
        let seconds = kill_grace_max.0 / 1000;
        return Err(format!("executor.shutdown_grace_period must be at most {seconds} seconds: [master.limits] kill_grace"));
    }
    Ok(task)
}

/// `OPERATION_ERROR` for an operation that is invalid or not supported, and to which the framework has given an id.
fn invalid_operation(id: &Id, why: &str) -> Event {
    let error = LaunchError::Invalid(cut(why, ERROR_BYTES_MAX).to_owned());
    Event::update_operation_status(convert::operation_status(&id.value, None, &Err(error)))
}

fn named_task(task: &Id, agent: Option<&Id>) -> NamedTask {
    NamedTask { name: task.value.clone(), agent: agent.map(|agent| AgentId::new(agent.value.as_str())) }
}

fn offer_ids(ids: &[Id]) -> Vec<OfferId> {
    ids.iter().map(|id| OfferId::new(id.value.as_str())).collect_vec()
}

/// How long the resources are not offered again.
fn refuse_time(filters: Option<&Filters>) -> Millis {
    let seconds = filters.and_then(|filters| filters.refuse_seconds).filter(|seconds| *seconds >= 0.0);
    Millis((seconds.unwrap_or(REFUSE_SECONDS) * 1000.0) as u64)
}
