//! Reads the calls of executors, and writes the events for them.

use super::convert::core_state;
use super::messages::executor::{
    Acknowledged, AgentInfo, Call, CallType, Event, EventType, Kill, Launch, LaunchGroup, MessageToExecutor, Subscribed, Update,
};
use super::messages::{ExecutorInfo, FrameworkInfo, Id, Source, TaskGroupInfo, TaskInfo, TaskState, TaskStatus};
use super::{Encoding, UUID_BYTES, decode, json, record};
use crate::decode::stored;
use data_encoding::BASE64;
use drover_core::model::frameworks::framework::EXECUTOR_DATA_BYTES_MAX;
use drover_core::model::ids::{AgentId, FrameworkTaskId};
use drover_core::model::tasks::health::cut;
use drover_core::model::tasks::task::{ExecutorPart, ExecutorUpdate, TaskSpec, Workload};
use drover_core::node::ExecutorStatus;
use itertools::Itertools;
use prost::{DecodeError, Message as _};
use std::collections::BTreeSet;

/// Maximum length of the message of a status, in bytes. A longer one is cut.
const MESSAGE_BYTES_MAX: usize = 4096;

/// What an executor requests.
#[derive(Debug, Clone)]
pub enum Request {
    /// It connects.
    Subscribe {
        /// The tasks that it has received and of which no update was acknowledged.
        tasks: BTreeSet<FrameworkTaskId>,
        /// The updates that were not acknowledged.
        updates: Vec<ExecutorStatus>,
    },
    /// It reports the state of a task.
    Update(Box<ExecutorStatus>),
    /// It sends this to its framework, in base64.
    Message(String),
    /// It shows that it is connected.
    Heartbeat,
}

/// Reads a call.
///
/// # Errors
/// Names the first field that is missing or has the wrong type. Or there are too many values.
pub fn decode_call(encoding: Encoding, body: &[u8]) -> Result<Call, String> {
    decode::call(encoding, body)
}

/// Reads the request of a call.
///
/// # Errors
/// The first field that is missing or invalid.
pub fn request(call: &Call) -> Result<Request, String> {
    let missing = |field: &str| format!("a call of this type needs '{field}'");
    match call.r#type() {
        CallType::Unknown => Err("'type' must be a type of calls".to_owned()),
        CallType::Subscribe => {
            let subscribe = call.subscribe.as_ref().ok_or_else(|| missing("subscribe"))?;
            // What this agent has not launched has no valid id either.
            let tasks =
                subscribe.unacknowledged_tasks.iter().filter_map(|task| FrameworkTaskId::parse(&task.task_id.value).ok());
            // An invalid one was refused when it was sent alone. Many executors exit if they cannot subscribe.
            let updates = subscribe.unacknowledged_updates.iter();
            let updates = updates.filter_map(|update| read_update(update, &call.executor_id).ok());
            Ok(Request::Subscribe { tasks: tasks.collect(), updates: updates.collect_vec() })
        }
        CallType::Update => {
            let update = call.update.as_ref().ok_or_else(|| missing("update"))?;
            Ok(Request::Update(Box::new(read_update(update, &call.executor_id)?)))
        }
        CallType::Message => {
            let message = call.message.as_ref().ok_or_else(|| missing("message"))?;
            encode_data(&message.data).map(Request::Message).map_err(|why| format!("'message.data' {why}"))
        }
        CallType::Heartbeat => Ok(Request::Heartbeat),
    }
}

/// Encodes data that an executor and its framework exchange.
///
/// # Errors
/// It is too long.
pub fn encode_data(data: &[u8]) -> Result<String, String> {
    if data.len() > EXECUTOR_DATA_BYTES_MAX {
        return Err(format!("must have at most {EXECUTOR_DATA_BYTES_MAX} bytes"));
    }
    Ok(BASE64.encode(data))
}

fn read_update(update: &Update, executor: &Id) -> Result<ExecutorStatus, String> {
    let status = &update.status;
    let invalid = |field: &str, why: &str| Err(format!("'status.{field}' {why}"));
    let task = match FrameworkTaskId::parse(&status.task_id.value) {
        Ok(task) => task,
        Err(error) => return invalid("task_id", &error.to_string()),
    };
    let id = match status.uuid.as_deref() {
        Some(uuid) if uuid.len() == UUID_BYTES => BASE64.encode(uuid),
        _ => return invalid("uuid", "must have 16 bytes"),
    };
    if status.source() != Source::SourceExecutor {
        return invalid("source", "must be SOURCE_EXECUTOR");
    }
    if status.executor_id.as_ref().is_some_and(|id| id != executor) {
        return invalid("executor_id", "must be that of the executor");
    }
    let Some(state) = TaskState::try_from(status.state).ok().and_then(core_state) else {
        return invalid("state", "must be one that an executor can report");
    };
    let data = match status.data.as_deref().map(encode_data).transpose() {
        Ok(data) => data,
        Err(why) => return invalid("data", &why),
    };
    let details = match details(status).as_deref().map(encode_data).transpose() {
        Ok(details) => details,
        Err(why) => return invalid("labels", &format!("{why}, together with check_status, limitation and container_status")),
    };
    let message = cut(status.message(), MESSAGE_BYTES_MAX).to_owned();
    Ok(ExecutorStatus { task, state, message, update: ExecutorUpdate { id, data, healthy: status.healthy, details } })
}

/// The fields of a status that only its framework reads, in protobuf. `None`: it has none.
fn details(status: &TaskStatus) -> Option<Vec<u8>> {
    let details = TaskStatus {
        reason: status.reason,
        labels: status.labels.clone(),
        check_status: status.check_status.clone(),
        limitation: status.limitation.clone(),
        container_status: status.container_status.clone(),
        ..TaskStatus::default()
    };
    (details != TaskStatus::default()).then(|| details.encode_to_vec())
}

impl Event {
    /// The record of the event in a stream.
    pub fn to_record(&self, encoding: Encoding) -> Vec<u8> {
        record::encode(&match encoding {
            Encoding::Json => json::write(self),
            Encoding::Protobuf => self.encode_to_vec(),
        })
    }

    /// The first event of a subscription. `executor`: the task that is the executor.
    ///
    /// # Errors
    /// The description of the executor is damaged.
    pub fn subscribed(executor: &TaskSpec, agent: &AgentId, host: &str) -> Result<Self, DecodeError> {
        let (executor_info, framework_info) = read_executor(executor)?;
        let agent_info = AgentInfo { hostname: host.to_owned(), id: Some(agent.as_str().into()) };
        let subscribed = Subscribed { executor_info, framework_info, agent_info };
        Ok(Self { subscribed: Some(subscribed), ..Self::of(EventType::Subscribed) })
    }

    /// The executor is to run a task.
    ///
    /// # Errors
    /// The description of the task or of the executor is damaged.
    pub fn launch(task: &TaskSpec, executor: &TaskSpec) -> Result<Self, DecodeError> {
        let task = read_task(task, &read_executor(executor)?.0)?;
        Ok(Self { launch: Some(Launch { task }), ..Self::of(EventType::Launch) })
    }

    /// The executor is to run the tasks of a group.
    ///
    /// # Errors
    /// The description of a task or of the executor is damaged.
    pub fn launch_group(tasks: &[&TaskSpec], executor: &TaskSpec) -> Result<Self, DecodeError> {
        let (executor, _) = read_executor(executor)?;
        let tasks = tasks.iter().map(|task| read_task(task, &executor)).collect::<Result<_, _>>()?;
        let launch_group = LaunchGroup { task_group: TaskGroupInfo { tasks } };
        Ok(Self { launch_group: Some(launch_group), ..Self::of(EventType::LaunchGroup) })
    }

    /// The executor is to kill a task.
    pub fn kill(task: &FrameworkTaskId) -> Self {
        Self { kill: Some(Kill { task_id: task.as_str().into() }), ..Self::of(EventType::Kill) }
    }

    /// The agent has persisted a status update. `id`: see [`ExecutorUpdate::id`].
    pub fn acknowledged(task: &FrameworkTaskId, id: &str) -> Self {
        let acknowledged = Acknowledged { task_id: task.as_str().into(), uuid: decode_data(id) };
        Self { acknowledged: Some(acknowledged), ..Self::of(EventType::Acknowledged) }
    }

    /// A message of the framework, in base64.
    pub fn message(data: &str) -> Self {
        Self { message: Some(MessageToExecutor { data: decode_data(data) }), ..Self::of(EventType::Message) }
    }

    /// The executor is to kill its tasks and exit.
    pub fn shutdown() -> Self {
        Self::of(EventType::Shutdown)
    }

    fn of(kind: EventType) -> Self {
        Self { r#type: Some(kind.into()), ..Self::default() }
    }
}

/// Reads what a framework has sent about a task. As in Mesos, it names its executor.
fn read_task(task: &TaskSpec, executor: &ExecutorInfo) -> Result<TaskInfo, DecodeError> {
    let task = match task.executor.as_deref() {
        Some(ExecutorPart::Task { info, .. }) => stored::<TaskInfo>(&decode_data(info))?,
        _ => TaskInfo::default(),
    };
    Ok(TaskInfo { executor: Some(Box::new(executor.clone())), ..task })
}

/// Reads what a framework has sent about an executor, and what is known about the framework.
fn read_executor(executor: &TaskSpec) -> Result<(ExecutorInfo, FrameworkInfo), DecodeError> {
    let (Some(ExecutorPart::Process { info, framework: name, user }), Workload::Framework { framework, .. }) =
        (executor.executor.as_deref(), &executor.workload)
    else {
        return Ok(Default::default());
    };
    let id = Some(Id::from(framework.as_str()));
    let executor = ExecutorInfo { framework_id: id.clone(), ..stored(&decode_data(info))? };
    Ok((executor, FrameworkInfo { id, name: name.clone(), user: user.clone(), ..FrameworkInfo::default() }))
}

/// Reads base64 that drover has written.
fn decode_data(data: &str) -> Vec<u8> {
    BASE64.decode(data.as_bytes()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decode::VALUES_MAX;
    use crate::messages::executor::Subscribe;
    use serde_json::{Value, json};

    fn read(encoding: Encoding, call: &Value) -> Result<Request, String> {
        let call: Call = json::read(call.to_string().as_bytes())?;
        let body = match encoding {
            Encoding::Json => serde_json::to_vec(&call).unwrap(),
            Encoding::Protobuf => call.encode_to_vec(),
        };
        request(&decode_call(encoding, &body)?)
    }

    fn call(kind: &str, field: &str, value: &Value) -> Value {
        json!({ "type": kind, "executor_id": { "value": "e1" }, "framework_id": { "value": "demo-1" }, field: value })
    }

    /// A status as pymesos sends it, with some fields replaced.
    fn status(fields: &Value) -> Value {
        let mut status = json!({
            "task_id": { "value": "t1" }, "state": "TASK_RUNNING", "timestamp": 5, "source": "SOURCE_EXECUTOR",
            "uuid": "AAECAwQFBgcICQoLDA0ODw==", "data": "AQI=",
        });
        fields.as_object().unwrap().iter().for_each(|(name, value)| status[name] = value.clone());
        json!({ "status": status })
    }

    #[test]
    fn calls_are_read_in_both_encodings() {
        for encoding in [Encoding::Json, Encoding::Protobuf] {
            let Request::Update(update) = read(encoding, &call("UPDATE", "update", &status(&json!({})))).unwrap() else {
                panic!("no update");
            };
            assert_eq!(
                (update.task.as_str(), update.state, update.message.as_str()),
                ("t1", core_state(TaskState::TaskRunning).unwrap(), "")
            );
            let sent = ExecutorUpdate {
                id: "AAECAwQFBgcICQoLDA0ODw==".into(),
                data: Some("AQI=".into()),
                healthy: None,
                details: None,
            };
            assert_eq!(update.update, sent);

            let task = json!({
                "task_id": { "value": "t1" }, "agent_id": { "value": "a1" }, "name": "t",
                "executor": { "executor_id": { "value": "e1" } },
            });
            let subscribe = json!({ "unacknowledged_tasks": [task], "unacknowledged_updates": [status(&json!({}))] });
            let Request::Subscribe { tasks, updates } = read(encoding, &call("SUBSCRIBE", "subscribe", &subscribe)).unwrap()
            else {
                panic!("no subscription");
            };
            assert_eq!((tasks.first().unwrap().as_str(), &updates[0].update), ("t1", &sent));

            let message = read(encoding, &call("MESSAGE", "message", &json!({ "data": "AQI=" })));
            assert!(matches!(message, Ok(Request::Message(data)) if data == "AQI="));
            assert!(matches!(read(encoding, &call("HEARTBEAT", "none", &json!(1))), Ok(Request::Heartbeat)));
        }
    }

    #[test]
    fn invalid_calls_are_refused() {
        let with = |fields: Value| call("UPDATE", "update", &status(&fields));
        for (call, error) in [
            (call("DANCE", "a", &json!(1)), "'type' must be a type of calls"),
            (call("UPDATE", "subscribe", &json!({})), "a call of this type needs 'update'"),
            (with(json!({ "uuid": "AAEC" })), "'status.uuid' must have 16 bytes"),
            (with(json!({ "source": null })), "'status.source' must be SOURCE_EXECUTOR"),
            (with(json!({ "state": "TASK_STAGING" })), "'status.state' must be one that an executor can report"),
            (with(json!({ "executor_id": { "value": "e2" } })), "'status.executor_id' must be that of the executor"),
            (with(json!({ "task_id": { "value": "" } })), "'status.task_id' must have 1 to"),
            (with(json!({ "data": "AAAA".repeat(100_000) })), "'status.data' must have at most 262144 bytes"),
            (with(json!({ "labels": { "labels": [{ "key": "k".repeat(300_000) }] } })), "'status.labels' must have at most"),
            (call("MESSAGE", "message", &json!({ "data": "AAAA".repeat(100_000) })), "'message.data' must have at most"),
        ] {
            let found = read(Encoding::Json, &call).unwrap_err();
            assert!(found.starts_with(error), "{found}");
        }
    }

    #[test]
    fn a_call_with_too_many_values_is_refused_before_it_takes_memory() {
        let updates = vec![Update::default(); VALUES_MAX / 4];
        let subscribe = Some(Subscribe { unacknowledged_updates: updates, ..Subscribe::default() });
        let protobuf = Call { subscribe, ..Call::default() }.encode_to_vec();
        let json = format!("[{}]", "0,".repeat(VALUES_MAX)).into_bytes();
        for (encoding, body) in [(Encoding::Protobuf, protobuf), (Encoding::Json, json)] {
            let error = decode_call(encoding, &body).unwrap_err();
            assert!(error.starts_with("a call must not have more than"), "{error}");
        }
    }

    #[test]
    fn an_executor_can_subscribe_although_one_of_its_updates_was_refused() {
        let updates = [status(&json!({ "data": "AAAA".repeat(100_000) })), status(&json!({}))];
        let subscribe = call("SUBSCRIBE", "subscribe", &json!({ "unacknowledged_updates": updates }));
        let request = read(Encoding::Json, &subscribe);
        assert!(matches!(&request, Ok(Request::Subscribe { updates, .. }) if updates.len() == 1), "{request:?}");
    }

    #[test]
    fn events_have_the_format_that_pymesos_expects() {
        let spec = |task: &str, executor: Value| -> TaskSpec {
            serde_json::from_value(json!({
                "owner": { "framework": { "framework": "demo-1", "task": task, "role": "*" } }, "program": { "shell": "x" },
                "env": {}, "properties": {}, "kill_grace": 1,
                "resources": { "cpus_milli": 1, "mem_bytes": 1, "disk_bytes": 0, "gpus": 0 }, "executor": executor,
            }))
            .unwrap()
        };
        let encode = |message: Vec<u8>| BASE64.encode(&message);
        let info =
            encode(ExecutorInfo { executor_id: "e1".into(), data: Some(vec![1]), ..ExecutorInfo::default() }.encode_to_vec());
        let executor = spec("e1", json!({ "process": { "info": info, "framework": "demo", "user": "ann" } }));
        let info = encode(TaskInfo { task_id: "t1".into(), data: Some(vec![2]), ..TaskInfo::default() }.encode_to_vec());
        let task = spec("t1", json!({ "task": { "process": "e1.1", "executor": "e1", "info": info } }));

        let (id, name) = (|value: &str| json!({ "value": value }), FrameworkTaskId::parse("t1").unwrap());
        let info = json!({ "executor_id": id("e1"), "framework_id": id("demo-1"), "data": "AQ==" });
        let framework = json!({ "id": id("demo-1"), "name": "demo", "user": "ann" });
        let agent = json!({ "hostname": "n1", "id": id("a1") });
        for (event, expected) in [
            (
                Event::subscribed(&executor, &AgentId::new("a1"), "n1").unwrap(),
                json!({ "type": "SUBSCRIBED", "subscribed": {
                    "executor_info": info, "framework_info": framework, "agent_info": agent,
                } }),
            ),
            (
                Event::launch(&task, &executor).unwrap(),
                json!({ "type": "LAUNCH", "launch": { "task": {
                    "name": "", "task_id": id("t1"), "agent_id": id(""), "data": "Ag==", "executor": info, "limits": {},
                } } }),
            ),
            (Event::kill(&name), json!({ "type": "KILL", "kill": { "task_id": id("t1") } })),
            (
                Event::acknowledged(&name, "AAE="),
                json!({ "type": "ACKNOWLEDGED", "acknowledged": { "task_id": id("t1"), "uuid": "AAE=" } }),
            ),
            (Event::message("AAE="), json!({ "type": "MESSAGE", "message": { "data": "AAE=" } })),
            (Event::shutdown(), json!({ "type": "SHUTDOWN" })),
        ] {
            let record = event.to_record(Encoding::Json);
            let length = record.iter().position(|byte| *byte == b'\n').unwrap();
            assert_eq!(serde_json::from_slice::<Value>(&record[length + 1..]).unwrap(), expected);
            assert_eq!(event.to_record(Encoding::Protobuf), record::encode(&event.encode_to_vec()));
        }
    }
}
