//! Reads the calls of operators.

use crate::mesos::json;
use crate::mesos::messages::{Id, Resource};
use crate::mesos::operator::quota::{QuotaConfig, QuotaRequest, WeightInfo};
use drover_core::ids::{AgentId, FrameworkId};
use drover_core::time::Millis;
use serde::Deserialize;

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
const READS: [(&str, Read); 17] = [
    ("GET_HEALTH", Read::Health),
    ("GET_FLAGS", Read::Flags),
    ("GET_VERSION", Read::Version),
    ("GET_METRICS", Read::Metrics),
    ("GET_LOGGING_LEVEL", Read::LoggingLevel),
    ("GET_MASTER", Read::Master),
    ("GET_STATE", Read::State),
    ("GET_AGENTS", Read::Agents),
    ("GET_FRAMEWORKS", Read::Frameworks),
    ("GET_EXECUTORS", Read::Executors),
    ("GET_OPERATIONS", Read::Operations),
    ("GET_TASKS", Read::Tasks),
    ("GET_ROLES", Read::Roles),
    ("GET_WEIGHTS", Read::Weights),
    ("GET_QUOTA", Read::Quota),
    ("GET_MAINTENANCE_STATUS", Read::MaintenanceStatus),
    ("GET_MAINTENANCE_SCHEDULE", Read::MaintenanceSchedule),
];

impl Read {
    /// The type of the call and of its response.
    pub fn as_str(self) -> &'static str {
        READS.iter().find(|(_, read)| *read == self).map_or("UNKNOWN", |(name, _)| name)
    }
}

/// The types of calls that drover does not support, each with what the operator can do instead.
const UNSUPPORTED: [(&str, &str); 7] = [
    ("UNKNOWN", "it is not the type of a call"),
    ("SET_LOGGING_LEVEL", "DROVER_LOG in the environment of droverd sets the log level"),
    ("GROW_VOLUME", "create another volume"),
    ("SHRINK_VOLUME", "create another volume"),
    ("UPDATE_MAINTENANCE_SCHEDULE", MAINTENANCE),
    ("START_MAINTENANCE", MAINTENANCE),
    ("STOP_MAINTENANCE", MAINTENANCE),
];

const MAINTENANCE: &str = "there is no maintenance schedule; DRAIN_AGENT prepares an agent, and REACTIVATE_AGENT ends that";

/// Why calls of this type are rejected; `None` if they are supported, or do not exist.
pub fn why_unsupported(kind: &str) -> Option<String> {
    let (_, instead) = UNSUPPORTED.iter().find(|(name, _)| *name == kind)?;
    Some(format!("{kind} is not supported: {instead}"))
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

/// The fields of calls.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Fields {
    r#type: Option<String>,
    update_weights: Option<UpdateWeights>,
    update_quota: Option<UpdateQuota>,
    set_quota: Option<SetQuota>,
    remove_quota: Option<RemoveQuota>,
    reserve_resources: Option<AgentResources>,
    unreserve_resources: Option<AgentResources>,
    create_volumes: Option<AgentVolumes>,
    destroy_volumes: Option<AgentVolumes>,
    drain_agent: Option<DrainAgent>,
    deactivate_agent: Option<OneAgent>,
    reactivate_agent: Option<OneAgent>,
    mark_agent_gone: Option<OneAgent>,
    teardown: Option<Teardown>,
    list_files: Option<ListFiles>,
    read_file: Option<ReadFile>,
}

#[derive(Deserialize)]
struct ListFiles {
    path: String,
}

#[derive(Deserialize)]
struct ReadFile {
    path: String,
    offset: u64,
    length: Option<u64>,
}

#[derive(Deserialize)]
struct UpdateWeights {
    #[serde(default)]
    weight_infos: Vec<WeightInfo>,
}

/// New quotas.
#[derive(Debug, Clone, PartialEq, Deserialize)]
pub struct UpdateQuota {
    /// Whether limits may be below the current use, and guarantees may exceed the resources of the cluster.
    #[serde(default)]
    pub force: bool,
    /// The quotas.
    #[serde(default)]
    pub quota_configs: Vec<QuotaConfig>,
}

#[derive(Deserialize)]
struct SetQuota {
    quota_request: QuotaRequest,
}

#[derive(Deserialize)]
struct RemoveQuota {
    role: String,
}

#[derive(Deserialize)]
struct AgentResources {
    agent_id: Id,
    #[serde(default)]
    source: Vec<Resource>,
    #[serde(default)]
    resources: Vec<Resource>,
}

#[derive(Deserialize)]
struct AgentVolumes {
    agent_id: Id,
    #[serde(default)]
    volumes: Vec<Resource>,
}

#[derive(Deserialize)]
struct OneAgent {
    agent_id: Id,
}

#[derive(Deserialize)]
struct DrainAgent {
    agent_id: Id,
    max_grace_period: Option<Duration>,
    #[serde(default)]
    mark_gone: bool,
}

/// `google.protobuf.Duration`, or `DurationInfo` of older versions of Mesos.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Duration {
    seconds: i64,
    nanos: i64,
    nanoseconds: i64,
}

impl Duration {
    fn read(&self) -> Result<Millis, CallError> {
        let nanoseconds =
            self.seconds.saturating_mul(1_000_000_000).saturating_add(self.nanos).saturating_add(self.nanoseconds);
        let nanoseconds = u64::try_from(nanoseconds).map_err(|_| "'max_grace_period' must not be negative".to_owned())?;
        Ok(Millis(nanoseconds / 1_000_000))
    }
}

#[derive(Deserialize)]
struct Teardown {
    framework_id: Id,
}

/// Reads a call.
///
/// # Errors
/// The first field that is missing or has the wrong type, or why calls of this type are not supported.
pub fn read_call(body: &[u8]) -> Result<Call, CallError> {
    let fields: Fields = json::read(body).map_err(|error| format!("invalid call: {error}"))?;
    let kind = fields.r#type.as_deref().unwrap_or_default();
    if let Some((_, read)) = READS.iter().find(|(name, _)| *name == kind) {
        return Ok(Call::Read(*read));
    }
    if let Some(why) = why_unsupported(kind) {
        return Err(CallError::Unsupported(why));
    }
    let change = match kind {
        "SUBSCRIBE" => return Ok(Call::Subscribe),
        "LIST_FILES" => return Ok(Call::Files(FileCall::List { path: required(fields.list_files, "list_files")?.path })),
        "READ_FILE" => {
            let ReadFile { path, offset, length } = required(fields.read_file, "read_file")?;
            return Ok(Call::Files(FileCall::Read { path, offset, length }));
        }
        "UPDATE_WEIGHTS" => Change::UpdateWeights(required(fields.update_weights, "update_weights")?.weight_infos),
        "UPDATE_QUOTA" => Change::UpdateQuota(required(fields.update_quota, "update_quota")?),
        "SET_QUOTA" => Change::SetQuota(required(fields.set_quota, "set_quota")?.quota_request),
        "REMOVE_QUOTA" => Change::RemoveQuota(required(fields.remove_quota, "remove_quota")?.role),
        "RESERVE_RESOURCES" => {
            let AgentResources { agent_id, source, resources } = required(fields.reserve_resources, "reserve_resources")?;
            Change::Reserve { agent: agent(agent_id), source, resources }
        }
        "UNRESERVE_RESOURCES" => {
            let AgentResources { agent_id, resources, .. } = required(fields.unreserve_resources, "unreserve_resources")?;
            Change::Unreserve(agent(agent_id), resources)
        }
        "CREATE_VOLUMES" => {
            let AgentVolumes { agent_id, volumes } = required(fields.create_volumes, "create_volumes")?;
            Change::CreateVolumes(agent(agent_id), volumes)
        }
        "DESTROY_VOLUMES" => {
            let AgentVolumes { agent_id, volumes } = required(fields.destroy_volumes, "destroy_volumes")?;
            Change::DestroyVolumes(agent(agent_id), volumes)
        }
        "DRAIN_AGENT" => {
            let DrainAgent { agent_id, max_grace_period, mark_gone } = required(fields.drain_agent, "drain_agent")?;
            let max_grace_period = max_grace_period.map(|duration| duration.read()).transpose()?;
            Change::Drain { agent: agent(agent_id), max_grace_period, mark_gone }
        }
        "DEACTIVATE_AGENT" => Change::Deactivate(agent(required(fields.deactivate_agent, "deactivate_agent")?.agent_id)),
        "REACTIVATE_AGENT" => Change::Reactivate(agent(required(fields.reactivate_agent, "reactivate_agent")?.agent_id)),
        "MARK_AGENT_GONE" => Change::MarkGone(agent(required(fields.mark_agent_gone, "mark_agent_gone")?.agent_id)),
        "TEARDOWN" => Change::Teardown(FrameworkId::new(required(fields.teardown, "teardown")?.framework_id.value)),
        _ => return Err(CallError::Invalid("'type' must be a type of calls to a master".to_owned())),
    };
    Ok(Call::Change(change))
}

fn required<T>(field: Option<T>, name: &str) -> Result<T, CallError> {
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
