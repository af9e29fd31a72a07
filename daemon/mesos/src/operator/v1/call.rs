//! Reads the calls of operators.

use super::call_fields::{AgentResources, AgentVolumes, CallType, DrainAgent, Duration, Fields, Quotas, ReadFile};
use super::maintenance::MaintenanceChange;
use crate::messages::{Id, Resource};
use crate::operator::quota::{QuotaConfig, QuotaRequest, WeightInfo};
use crate::{Encoding, decode, json};
use drover_core::model::ids::{AgentId, FrameworkId};
use drover_core::model::time::Millis;
use itertools::Itertools;

/// A call.
#[derive(Debug, Clone, PartialEq)]
pub enum Call {
    /// Reads something. The response has the same type.
    Read(Read),
    /// Opens a stream of events.
    Subscribe,
    /// Changes something. The response is empty.
    Change(Change),
    /// Reads something in the sandbox of a task.
    Files(FileCall),
}

/// What a call reads in a sandbox.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FileCall {
    /// The entries of a directory.
    List {
        /// The directory.
        path: String,
    },
    /// A part of a file.
    Read {
        /// The file.
        path: String,
        /// Position of the first byte.
        offset: u64,
        /// Most bytes; `None`: as many as a response can have.
        length: Option<u64>,
    },
}

/// What a call reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names explain them")]
pub enum Read {
    Health,
    Flags,
    Version,
    Metrics,
    LoggingLevel,
    Master,
    State,
    Agents,
    Frameworks,
    Executors,
    Operations,
    Tasks,
    Roles,
    Weights,
    Quota,
    MaintenanceStatus,
    MaintenanceSchedule,
}

/// The types of calls that read something.
const READS: [(CallType, Read); 17] = [
    (CallType::GetHealth, Read::Health),
    (CallType::GetFlags, Read::Flags),
    (CallType::GetVersion, Read::Version),
    (CallType::GetMetrics, Read::Metrics),
    (CallType::GetLoggingLevel, Read::LoggingLevel),
    (CallType::GetMaster, Read::Master),
    (CallType::GetState, Read::State),
    (CallType::GetAgents, Read::Agents),
    (CallType::GetFrameworks, Read::Frameworks),
    (CallType::GetExecutors, Read::Executors),
    (CallType::GetOperations, Read::Operations),
    (CallType::GetTasks, Read::Tasks),
    (CallType::GetRoles, Read::Roles),
    (CallType::GetWeights, Read::Weights),
    (CallType::GetQuota, Read::Quota),
    (CallType::GetMaintenanceStatus, Read::MaintenanceStatus),
    (CallType::GetMaintenanceSchedule, Read::MaintenanceSchedule),
];

/// Why calls of this type are rejected, with what the operator can do instead; `None` if they are supported.
pub fn why_unsupported(kind: CallType) -> Option<String> {
    let instead = match kind {
        CallType::Unknown => "it is not the type of a call",
        CallType::SetLoggingLevel => "DROVER_LOG in the environment of droverd sets the log level",
        CallType::GrowVolume | CallType::ShrinkVolume => "create another volume",
        _ => return None,
    };
    Some(format!("{} is not supported: {instead}", serde_json::json!(kind).as_str()?))
}

/// What a call changes.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// Sets weights of roles, all or none.
    UpdateWeights(Vec<WeightInfo>),
    /// Replaces the quotas of roles, all or none.
    UpdateQuota(UpdateQuota),
    /// Sets the quota of a role that has none.
    SetQuota(QuotaRequest),
    /// Removes the quota of a role.
    RemoveQuota(String),
    /// Reserves resources of an agent for a role.
    Reserve {
        /// The agent.
        agent: AgentId,
        /// The resources with their reservations before. Empty: without the last of their new reservations.
        source: Vec<Resource>,
        /// The resources with their new reservations.
        resources: Vec<Resource>,
    },
    /// Removes the last reservation of resources.
    Unreserve(AgentId, Vec<Resource>),
    /// Creates persistent volumes on reserved disk space.
    CreateVolumes(AgentId, Vec<Resource>),
    /// Destroys persistent volumes.
    DestroyVolumes(AgentId, Vec<Resource>),
    /// Moves or kills the tasks of an agent, and launches nothing there.
    Drain {
        /// The agent.
        agent: AgentId,
        /// When the last tasks are killed.
        max_grace_period: Option<Millis>,
        /// Whether the agent is removed afterwards.
        mark_gone: bool,
    },
    /// Launches nothing on an agent.
    Deactivate(AgentId),
    /// Launches tasks on an agent again.
    Reactivate(AgentId),
    /// Changes the maintenance schedule, or the state of machines in it.
    Maintenance(MaintenanceChange),
    /// Removes an agent permanently.
    MarkGone(AgentId),
    /// Removes a framework and kills its tasks.
    Teardown(FrameworkId),
}

/// Why a call is rejected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CallError {
    /// It is invalid.
    Invalid(String),
    /// drover does not support its type.
    Unsupported(String),
}

impl From<String> for CallError {
    fn from(why: String) -> Self {
        Self::Invalid(why)
    }
}

/// New quotas.
#[derive(Debug, Clone, PartialEq)]
pub struct UpdateQuota {
    /// Whether limits may be below the current use, and guarantees may exceed the resources of the cluster.
    pub force: bool,
    /// The quotas.
    pub quota_configs: Vec<QuotaConfig>,
}

fn read_duration(duration: &Duration) -> Result<Millis, CallError> {
    let seconds = duration.seconds().saturating_mul(1_000_000_000);
    let nanoseconds = seconds.saturating_add(duration.nanos().into()).saturating_add(duration.nanoseconds());
    let nanoseconds = u64::try_from(nanoseconds).map_err(|_| "'max_grace_period' must not be negative".to_owned())?;
    Ok(Millis(nanoseconds / 1_000_000))
}

/// Reads a call.
///
/// # Errors
/// The first field that is missing or has the wrong type, or why calls of this type are not supported. Or there are too many
/// values.
pub fn read_call(encoding: Encoding, body: &[u8]) -> Result<Call, CallError> {
    let fields: Fields = decode::call(encoding, body)?;
    let no_type = || CallError::Invalid("'type' must be a type of calls to a master".to_owned());
    let kind = fields.r#type.and_then(|number| CallType::try_from(number).ok()).ok_or_else(no_type)?;
    if let Some((_, read)) = READS.iter().find(|(known, _)| *known == kind) {
        return Ok(Call::Read(*read));
    }
    if let Some(why) = why_unsupported(kind) {
        return Err(CallError::Unsupported(why));
    }
    let change = match kind {
        CallType::Subscribe => return Ok(Call::Subscribe),
        CallType::ListFiles => {
            return Ok(Call::Files(FileCall::List { path: required(fields.list_files, "list_files")?.path }));
        }
        CallType::ReadFile => {
            let ReadFile { path, offset, length } = required(fields.read_file, "read_file")?;
            return Ok(Call::Files(FileCall::Read { path, offset, length }));
        }
        CallType::UpdateWeights => Change::UpdateWeights(required(fields.update_weights, "update_weights")?.weight_infos),
        CallType::UpdateQuota => {
            let Quotas { force, quota_configs } = required(fields.update_quota, "update_quota")?;
            let quota_configs = quota_configs.into_iter().map(Into::into).collect_vec();
            Change::UpdateQuota(UpdateQuota { force: force.unwrap_or_default(), quota_configs })
        }
        CallType::SetQuota => Change::SetQuota(required(fields.set_quota, "set_quota")?.quota_request),
        CallType::RemoveQuota => Change::RemoveQuota(required(fields.remove_quota, "remove_quota")?.role),
        CallType::ReserveResources => {
            let AgentResources { agent_id, source, resources } = required(fields.reserve_resources, "reserve_resources")?;
            Change::Reserve { agent: agent(agent_id), source, resources }
        }
        CallType::UnreserveResources => {
            let AgentResources { agent_id, resources, .. } = required(fields.unreserve_resources, "unreserve_resources")?;
            Change::Unreserve(agent(agent_id), resources)
        }
        CallType::CreateVolumes => {
            let AgentVolumes { agent_id, volumes } = required(fields.create_volumes, "create_volumes")?;
            Change::CreateVolumes(agent(agent_id), volumes)
        }
        CallType::DestroyVolumes => {
            let AgentVolumes { agent_id, volumes } = required(fields.destroy_volumes, "destroy_volumes")?;
            Change::DestroyVolumes(agent(agent_id), volumes)
        }
        CallType::DrainAgent => {
            let DrainAgent { agent_id, max_grace_period, mark_gone } = required(fields.drain_agent, "drain_agent")?;
            let max_grace_period = max_grace_period.as_ref().map(read_duration).transpose()?;
            Change::Drain { agent: agent(agent_id), max_grace_period, mark_gone: mark_gone.unwrap_or_default() }
        }
        CallType::DeactivateAgent => Change::Deactivate(agent(required(fields.deactivate_agent, "deactivate_agent")?.agent_id)),
        CallType::ReactivateAgent => Change::Reactivate(agent(required(fields.reactivate_agent, "reactivate_agent")?.agent_id)),
        CallType::UpdateMaintenanceSchedule => Change::Maintenance(MaintenanceChange::Schedule(
            required(fields.update_maintenance_schedule, "update_maintenance_schedule")?.schedule,
        )),
        CallType::StartMaintenance => {
            Change::Maintenance(MaintenanceChange::Down(required(fields.start_maintenance, "start_maintenance")?.machines))
        }
        CallType::StopMaintenance => {
            Change::Maintenance(MaintenanceChange::Up(required(fields.stop_maintenance, "stop_maintenance")?.machines))
        }
        CallType::MarkAgentGone => Change::MarkGone(agent(required(fields.mark_agent_gone, "mark_agent_gone")?.agent_id)),
        CallType::Teardown => Change::Teardown(FrameworkId::new(required(fields.teardown, "teardown")?.framework_id.value)),
        _ => return Err(no_type()),
    };
    Ok(Call::Change(change))
}

pub(super) fn required<T>(field: Option<T>, name: &str) -> Result<T, CallError> {
    field.ok_or_else(|| CallError::Invalid(format!("a call of this type needs '{name}'")))
}

fn agent(id: Id) -> AgentId {
    AgentId::new(id.value)
}

/// Reads the form of an older endpoint: `reserve`, `unreserve`, `create-volumes`, `destroy-volumes` or `teardown`.
///
/// # Errors
/// The first field that is missing or invalid.
pub fn read_form(endpoint: &str, fields: &[(String, String)]) -> Result<Change, String> {
    let find = |name: &str| fields.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str());
    let required = |name: &str| find(name).ok_or_else(|| format!("the form needs '{name}'"));
    let read = |name: &str, list: &str| json::read(list.as_bytes()).map_err(|error| format!("'{name}' is invalid: {error}"));
    let list = |name: &str| read(name, required(name)?);
    let agent = || required("slaveId").map(AgentId::new);
    Ok(match endpoint {
        "reserve" => {
            let source = find("source").map(|list| read("source", list)).transpose()?.unwrap_or_default();
            Change::Reserve { agent: agent()?, source, resources: list("resources")? }
        }
        "unreserve" => Change::Unreserve(agent()?, list("resources")?),
        "create-volumes" => Change::CreateVolumes(agent()?, list("volumes")?),
        "destroy-volumes" => Change::DestroyVolumes(agent()?, list("volumes")?),
        _ => Change::Teardown(FrameworkId::new(required("frameworkId")?)),
    })
}
