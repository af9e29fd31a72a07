//! The states of tasks, as the framework supports them.

use super::wire;
use crate::decode::stored;
use data_encoding::BASE64;
use drover_api::CLUSTER_NETWORK;
use drover_core::leader::frameworks::LaunchError;
use drover_core::model::frameworks::framework::{Capability, Framework, StatusUpdate, StatusUpdates, TaskContainer};
use drover_core::model::ids::{AgentId, FrameworkTaskId, TaskId};
use drover_core::model::tasks::health::Verdict;
use drover_core::model::tasks::task::{Reason, Task, TaskState};
use drover_core::model::time::Timestamp;
use std::net::IpAddr;

/// Converts a status update of a task. The framework must acknowledge it with its [`update_id`]. `current`: the task, if it still exists.
pub fn status(
    task: &TaskId,
    current: Option<&Task>,
    updates: &StatusUpdates,
    update: &StatusUpdate,
    framework: &Framework,
) -> wire::TaskStatus {
    let (source, reason) = origin(update.reason);
    // drover reports a running task again when its health has changed.
    let is_change_of_health = update.state == TaskState::Running && update.healthy.is_some();
    let reason = if is_change_of_health { Some(wire::Reason::ReasonTaskHealthCheckStatusUpdated) } else { reason };
    let decode = |encoded: &Option<String>| BASE64.decode(encoded.as_ref()?.as_bytes()).ok();
    let sent = decode(&update.details).and_then(|sent| stored::<wire::TaskStatus>(&sent).ok()).unwrap_or_default();
    // In Mesos a command has an executor with the id of its task, of which the master knows nothing.
    let executor = updates.executor.as_ref().or((source != wire::Source::SourceMaster).then_some(&updates.task));
    let mut container = update.container.as_ref().map(wire_container).or_else(|| current.map(container_status));
    // As in Mesos, an executor that manages addresses itself reports them.
    if let Some(sent) = sent.container_status.filter(|sent| !sent.network_infos.is_empty()) {
        container.get_or_insert_default().network_infos = sent.network_infos;
    }
    wire::TaskStatus {
        data: decode(&update.data),
        message: Some(update.message.clone()).filter(|message| !message.is_empty()),
        executor_id: executor.map(|executor| executor.as_str().into()),
        source: Some(source.into()),
        reason: sent.reason.or(reason.map(Into::into)),
        uuid: Some(update_id(task, update.number).to_vec()),
        healthy: update.healthy,
        container_status: container.map(Box::new),
        labels: sent.labels,
        check_status: sent.check_status,
        limitation: sent.limitation,
        unreachable_time: (update.state == TaskState::Unreachable).then(|| nanoseconds(update.at)),
        ..basic(updates.task.as_str(), Some(updates.agent.as_str()), update.state, framework, update.at)
    }
}

/// The state of a task, in response to a reconciliation. `name` is the framework's own id of the task.
pub fn reconciled(task: &Task, name: &FrameworkTaskId, framework: &Framework, now: Timestamp) -> wire::TaskStatus {
    wire::TaskStatus {
        message: Some(task.message.clone()).filter(|message| !message.is_empty()),
        executor_id: task.executor_id().map(|executor| executor.as_str().into()),
        healthy: is_healthy(task),
        container_status: Some(Box::new(container_status(task))),
        unreachable_time: task.unreachable_since.map(nanoseconds),
        ..by_master(
            wire::Reason::ReasonReconciliation,
            basic(name.as_str(), Some(task.agent.as_str()), task.state, framework, now),
        )
    }
}

/// Where a task runs. The address is its own on the cluster network, or else that of its node.
pub(crate) fn container_status(task: &Task) -> wire::ContainerStatus {
    wire_container(&TaskContainer::of(task))
}

fn wire_container(container: &TaskContainer) -> wire::ContainerStatus {
    let network_info = |address: IpAddr| {
        let protocol = if address.is_ipv4() { wire::IpProtocol::IPv4 } else { wire::IpProtocol::IPv6 };
        wire::NetworkInfo {
            ip_addresses: vec![wire::IpAddress { protocol: Some(protocol.into()), ip_address: Some(address.to_string()) }],
            name: container.is_on_cluster_network.then(|| CLUSTER_NETWORK.to_owned()),
            ..wire::NetworkInfo::default()
        }
    };
    wire::ContainerStatus {
        container_id: container.id.as_deref().map(Into::into),
        network_infos: container.address.map(network_info).into_iter().collect(),
    }
}

/// Whether a task passes its health checks. `None`: it has none, or no result yet.
pub(crate) fn is_healthy(task: &Task) -> Option<bool> {
    match task.verdict() {
        _ if task.spec.checks.health.is_empty() => None,
        Verdict::Unknown => None,
        verdict => Some(verdict == Verdict::Healthy),
    }
}

/// The state of a task that was not launched.
pub fn not_launched(
    task: &FrameworkTaskId,
    agent: &AgentId,
    error: &LaunchError,
    framework: &Framework,
    now: Timestamp,
) -> wire::TaskStatus {
    let (state, reason) = match error {
        LaunchError::Invalid(_) => (TaskState::Error, wire::Reason::ReasonTaskInvalid),
        LaunchError::InvalidGroup(_) => (TaskState::Error, wire::Reason::ReasonTaskGroupInvalid),
        LaunchError::InvalidOffers | LaunchError::Rejected(_) => (TaskState::Dropped, wire::Reason::ReasonInvalidOffers),
    };
    wire::TaskStatus {
        message: Some(error.to_string()),
        ..by_master(reason, basic(task.as_str(), Some(agent.as_str()), state, framework, now))
    }
}

/// The state of a task that does not exist, in response to a reconciliation. `agent` is the one that the framework has named, if the cluster
/// has it.
pub fn unknown(task: &str, agent: Option<&str>, framework: &Framework, now: Timestamp) -> wire::TaskStatus {
    let state = if agent.is_some() { TaskState::Gone } else { TaskState::Unknown };
    by_master(wire::Reason::ReasonReconciliation, basic(task, agent, state, framework, now))
}

/// The id of a status update: the hash of the task and the number of the update (FNV-1a with 128 bits). So every leader computes the same id.
pub fn update_id(task: &TaskId, number: u64) -> [u8; 16] {
    const OFFSET: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
    const PRIME: u128 = 0x0000_0000_0100_0000_0000_0000_0000_013b;
    let hash = |hash: u128, byte: u8| (hash ^ u128::from(byte)).wrapping_mul(PRIME);
    format!("{task}#{number}").bytes().fold(OFFSET, hash).to_be_bytes()
}

/// A status with what all have.
fn basic(task: &str, agent: Option<&str>, state: TaskState, framework: &Framework, at: Timestamp) -> wire::TaskStatus {
    wire::TaskStatus {
        task_id: task.into(),
        state: supported(state, framework).into(),
        agent_id: agent.map(Into::into),
        timestamp: Some(at.0 as f64 / 1000.0),
        ..wire::TaskStatus::default()
    }
}

fn by_master(reason: wire::Reason, status: wire::TaskStatus) -> wire::TaskStatus {
    wire::TaskStatus { source: Some(wire::Source::SourceMaster.into()), reason: Some(reason.into()), ..status }
}

/// The state that a framework understands. Without the capability `PARTITION_AWARE`, a task is lost whatever has happened to its agent.
fn supported(state: TaskState, framework: &Framework) -> wire::TaskState {
    use TaskState::{Dropped, Gone, GoneByOperator, Killing, Lost, Running, Unknown, Unreachable};
    wire_state(match state {
        Killing if !framework.has(Capability::TaskKillingState) => Running,
        Lost | Gone | Dropped | Unreachable | GoneByOperator | Unknown if !framework.has(Capability::PartitionAware) => Lost,
        // drover has expunged it. Such a framework does not expect TASK_LOST.
        Lost => Gone,
        other => other,
    })
}

/// The state with the same name.
pub(crate) fn wire_state(state: TaskState) -> wire::TaskState {
    match state {
        TaskState::Staging => wire::TaskState::TaskStaging,
        TaskState::Starting => wire::TaskState::TaskStarting,
        TaskState::Running => wire::TaskState::TaskRunning,
        TaskState::Killing => wire::TaskState::TaskKilling,
        TaskState::Finished => wire::TaskState::TaskFinished,
        TaskState::Failed => wire::TaskState::TaskFailed,
        TaskState::Killed => wire::TaskState::TaskKilled,
        TaskState::Error => wire::TaskState::TaskError,
        TaskState::Lost => wire::TaskState::TaskLost,
        TaskState::Gone => wire::TaskState::TaskGone,
        TaskState::Dropped => wire::TaskState::TaskDropped,
        TaskState::Unreachable => wire::TaskState::TaskUnreachable,
        TaskState::GoneByOperator => wire::TaskState::TaskGoneByOperator,
        TaskState::Unknown => wire::TaskState::TaskUnknown,
    }
}

/// The state that an executor reports. `None`: only masters and agents can.
pub(crate) fn core_state(state: wire::TaskState) -> Option<TaskState> {
    Some(match state {
        wire::TaskState::TaskStarting => TaskState::Starting,
        wire::TaskState::TaskRunning => TaskState::Running,
        wire::TaskState::TaskKilling => TaskState::Killing,
        wire::TaskState::TaskFinished => TaskState::Finished,
        wire::TaskState::TaskFailed => TaskState::Failed,
        wire::TaskState::TaskKilled => TaskState::Killed,
        wire::TaskState::TaskError => TaskState::Error,
        wire::TaskState::TaskLost => TaskState::Lost,
        wire::TaskState::TaskDropped => TaskState::Dropped,
        wire::TaskState::TaskGone => TaskState::Gone,
        wire::TaskState::TaskStaging
        | wire::TaskState::TaskUnreachable
        | wire::TaskState::TaskGoneByOperator
        | wire::TaskState::TaskUnknown => return None,
    })
}

/// Which part of Mesos reports this, and with which reason.
pub(crate) fn origin(reason: Reason) -> (wire::Source, Option<wire::Reason>) {
    match reason {
        // Mesos has no reason for what the program does itself.
        Reason::Normal
        | Reason::FinalExit
        | Reason::ExitCode
        | Reason::Signal
        | Reason::CoreDump
        | Reason::Watchdog
        | Reason::StartLimit
        | Reason::Protocol
        | Reason::StoppedOnNode
        | Reason::KillRequested => (wire::Source::SourceExecutor, None),
        Reason::Timeout => (wire::Source::SourceExecutor, Some(wire::Reason::ReasonMaxCompletionTimeReached)),
        Reason::OutOfMemory => (wire::Source::SourceAgent, Some(wire::Reason::ReasonContainerLimitationMemory)),
        Reason::Exec | Reason::Resources => (wire::Source::SourceAgent, Some(wire::Reason::ReasonContainerLaunchFailed)),
        Reason::BadUnit => (wire::Source::SourceAgent, Some(wire::Reason::ReasonTaskInvalid)),
        Reason::Reboot => (wire::Source::SourceAgent, Some(wire::Reason::ReasonAgentRestarted)),
        Reason::UnitMissing => (wire::Source::SourceAgent, Some(wire::Reason::ReasonExecutorTerminated)),
        Reason::AgentUnreachable => (wire::Source::SourceMaster, Some(wire::Reason::ReasonAgentRemoved)),
        Reason::AgentGone => (wire::Source::SourceMaster, Some(wire::Reason::ReasonAgentRemovedByOperator)),
        Reason::AgentDraining => (wire::Source::SourceAgent, Some(wire::Reason::ReasonAgentDraining)),
    }
}

fn nanoseconds(at: Timestamp) -> wire::Nanoseconds {
    wire::Nanoseconds { nanoseconds: at.0.saturating_mul(1_000_000) }
}
