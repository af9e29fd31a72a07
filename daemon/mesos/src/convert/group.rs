//! Reads a task group. If its executor has the type `DEFAULT`, systemd runs the tasks, so only the executor's id is used.

use super::parent_volumes;
use super::resource::read_resources;
use super::task::{self, task_in_custom_group, task_info};
use super::{Errors, NOT_SUPPORTED, wire};
use drover_core::model::frameworks::framework::{CustomGroup, ExecutorInfo, GROUP_TASKS_MAX, GroupInfo, TaskInfo};
use drover_core::model::ids::FrameworkTaskId;
use drover_core::model::tasks::health::cut;
use itertools::Itertools;
use prost::Message as _;
use std::collections::BTreeSet;

/// Maximum length of the text about a group that is repeated for each of its tasks, in bytes.
const SHARED_ERROR_BYTES_MAX: usize = 512;

/// Maximum size of a group as an executor gets it, in bytes of protobuf. There, each task contains the executor.
const EVENT_BYTES_MAX: usize = 1 << 20;

/// Reads the description of a task, as [`task_info`] does.
pub type ReadTask = fn(&wire::TaskInfo) -> Result<TaskInfo, String>;

/// Reads a task group. `read_task` reads each task with the given function, and can add checks of its own.
///
/// # Errors
/// The message of the `TASK_ERROR` status for each task, in their order. It has the errors of the group and those of this task.
/// If there are none, it names an invalid task.
pub fn group_info(
    group: &wire::LaunchGroup,
    mut read_task: impl FnMut(&wire::TaskInfo, ReadTask) -> Result<TaskInfo, String>,
) -> Result<GroupInfo, Vec<String>> {
    let (tasks, mut errors) = (&group.task_group.tasks, Errors::default());
    if tasks.len() > GROUP_TASKS_MAX {
        errors.add("task_group", format_args!("must have at most {GROUP_TASKS_MAX} tasks"));
    }
    let executor = errors.check("executor", group.executor.as_deref().ok_or("is missing"));
    let is_custom = executor.is_some_and(|executor| executor.r#type() == wire::ExecutorType::Custom);
    let executor = executor.and_then(|executor| {
        if is_custom {
            read_custom_executor(executor, tasks, &mut errors)
        } else {
            read_default_executor(executor, &mut errors)
        }
    });
    // The executor is only kept once, but the caller must see it.
    let mut for_first = group.executor.as_ref().filter(|_| is_custom && errors.0.is_empty()).cloned();
    let (mut ids, mut task_infos) = (BTreeSet::new(), Vec::new());
    let read = |task: &wire::TaskInfo| {
        let mut errors = Errors::default();
        errors.add_if(!ids.insert(task.task_id.value.clone()), "task_id", "must not be used twice in a group");
        let has_other_executor = task.executor.is_some() && task.executor != group.executor;
        errors.add_if(has_other_executor, "executor", "of a task must be that of its group");
        let mut task = wire::TaskInfo { executor: None, ..task.clone() };
        let scratch = if is_custom { Vec::new() } else { parent_volumes::take(&mut task, &mut errors) };
        task_infos.extend(is_custom.then(|| task::encode("the task", &task, &mut errors)));
        let read: ReadTask = if is_custom { task_in_custom_group } else { task_info };
        match read_task(&wire::TaskInfo { executor: for_first.take(), ..task }, read) {
            Ok(mut task) => {
                task.options.scratch = scratch;
                errors.into_result().map(|()| task)
            }
            Err(why) => Err([errors.0, vec![why]].concat().join("; ")),
        }
    };
    let results: Vec<Result<TaskInfo, String>> = tasks.iter().map(read).collect();
    let invalid = tasks.iter().zip(&results).find(|(_, result)| result.is_err());
    let shared = match (executor, invalid) {
        (Some(executor), None) if errors.0.is_empty() => {
            let mut tasks: Vec<TaskInfo> = results.into_iter().flatten().collect_vec();
            let custom = tasks.first_mut().and_then(|first| first.executor.take()).map(|executor| {
                Box::new(CustomGroup { executor: ExecutorInfo { task_info: String::new(), ..*executor }, task_infos })
            });
            return Ok(GroupInfo { executor, tasks, custom });
        }
        (_, Some((task, _))) if errors.0.is_empty() => format!("task {} of the group is invalid", task.task_id.value),
        _ => errors.0.join("; "),
    };
    let shared = cut(&shared, SHARED_ERROR_BYTES_MAX);
    let message = |result: Result<TaskInfo, String>| match result {
        Ok(_) => shared.to_owned(),
        Err(own) if errors.0.is_empty() => own,
        Err(own) => format!("{shared}; {own}"),
    };
    Err(results.into_iter().map(message).collect())
}

/// Checks an executor of the type `CUSTOM`, and returns its id. Returns `None` only after an error.
fn read_custom_executor(
    executor: &wire::ExecutorInfo,
    tasks: &[wire::TaskInfo],
    errors: &mut Errors,
) -> Option<FrameworkTaskId> {
    let executor_bytes = executor.encoded_len();
    let bytes: usize =
        tasks.iter().map(|task| task.encoded_len() + if task.executor.is_some() { 0 } else { executor_bytes }).sum();
    if bytes > EVENT_BYTES_MAX {
        errors.add("task_group", format_args!("must have at most {EVENT_BYTES_MAX} bytes, with the executor in each task"));
    }
    task::read_executor(executor, &wire::TaskInfo::default(), errors).map(|executor| executor.process.task)
}

/// The same for any other executor.
fn read_default_executor(executor: &wire::ExecutorInfo, errors: &mut Errors) -> Option<FrameworkTaskId> {
    let is_default = executor.r#type() == wire::ExecutorType::Default;
    errors.add_if(!is_default, "executor.type", "must be DEFAULT or CUSTOM");
    errors.add_if(is_default && executor.command.is_some(), "executor.command", "must not be set with the type DEFAULT");
    let has_container = executor.container.as_deref().is_some_and(|container| !super::container::is_empty(container));
    errors.add_if(has_container, "executor.container", NOT_SUPPORTED);
    if !executor.resources.is_empty() {
        let mut own_errors = Errors::default();
        let parts = read_resources(&executor.resources, &mut own_errors);
        errors.0.extend(own_errors.0.into_iter().map(|error| format!("executor.{error}")));
        // The resources of the executor stay free. The tasks would use these nevertheless.
        let is_for_tasks = parts.iter().any(|part| {
            part.volume.is_some() || !part.ports.is_empty() || part.scalars.gpus > 0 || !part.scalars.custom.is_empty()
        });
        errors.add_if(
            is_for_tasks,
            "executor.resources",
            "must not have ports, GPUs, custom resources or volumes: give them to a task",
        );
    }
    errors.check("executor.executor_id", FrameworkTaskId::parse(&executor.executor_id.value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json;
    use serde_json::{Value, json};

    fn with(mut document: Value, fields: &Value) -> Value {
        fields.as_object().unwrap().iter().for_each(|(name, value)| document[name] = value.clone());
        document
    }

    fn scalar(name: &str, value: f64) -> Value {
        json!({ "name": name, "type": "SCALAR", "scalar": { "value": value } })
    }

    fn executor(fields: &Value) -> Value {
        let resources = [scalar("cpus", 0.1), scalar("mem", 32.0), scalar("disk", 10.0)];
        with(json!({ "type": "DEFAULT", "executor_id": { "value": "e" }, "resources": resources }), fields)
    }

    fn task(id: &str, fields: &Value) -> Value {
        let task = json!({
            "name": id, "task_id": { "value": id }, "agent_id": { "value": "a1" }, "command": { "value": "true" },
            "resources": [scalar("cpus", 0.5)],
        });
        with(task, fields)
    }

    /// Reads a group in both encodings.
    fn read(executor: &Value, tasks: &[Value]) -> Result<GroupInfo, Vec<String>> {
        let document = json!({ "executor": executor, "task_group": { "tasks": tasks } });
        let group: wire::LaunchGroup = json::read(document.to_string().as_bytes()).unwrap();
        let result = group_info(&group, |task, read| read(task));
        let decoded = wire::LaunchGroup::decode(group.encode_to_vec().as_slice()).unwrap();
        assert_eq!(group_info(&decoded, |task, read| read(task)), result);
        result
    }

    #[test]
    fn a_group_has_commands_and_the_id_of_its_executor() {
        let (none, executor) = (json!({}), executor(&json!({})));
        let group = read(&executor, &[task("x", &none), task("y", &json!({ "executor": executor }))]).unwrap();
        let tasks = group.tasks.iter().map(|task| (task.task.as_str(), task.resources.cpus_milli, task.executor.is_some()));
        assert_eq!((group.executor.as_str(), tasks.collect::<Vec<_>>()), ("e", vec![("x", 500, false), ("y", 500, false)]));
    }

    #[test]
    fn the_directories_of_the_parent_are_scratch_directories() {
        let volume = |(path, name, mode): (&str, &str, &str)| json!({ "container_path": path, "mode": mode, "source": { "sandbox_path": { "type": "PARENT", "path": name } } });
        let mounts = |volumes: &[(&str, &str, &str)]| {
            let container = json!({ "type": "MESOS", "volumes": volumes.iter().copied().map(volume).collect::<Value>() });
            let group =
                read(&executor(&json!({})), &[task("x", &json!({ "container": container }))]).map_err(|all| all.concat())?;
            let mounts = group.tasks[0].options.scratch.iter().map(|it| format!("{} {} {}", it.path, it.name, it.is_read_only));
            Ok::<_, String>(mounts.collect::<Vec<_>>())
        };
        assert_eq!(mounts(&[("./in/", "a", "RO"), ("/data", "b/", "RW")]).unwrap(), ["in a true", "/data b false"]);
        for (volumes, expected) in [
            (vec![("in", "../a", "RW")], "container.volumes[0].source.sandbox_path.path must be"),
            (vec![("in", "a", "RW"), ("/etc", "b", "RW")], "container.volumes[1].container_path without an image it cannot"),
            (vec![("/a", "a", "RW"), ("/a/b", "b", "RW")], "container.volumes[0].container_path must not overlap"),
            (vec![("in", "a", "RW"); 17], "container.volumes must have at most 16"),
        ] {
            let error = mounts(&volumes).unwrap_err();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_custom_executor_is_kept_once_and_gets_the_tasks_as_they_were_sent() {
        let custom = |fields: &Value| executor(&with(json!({ "type": "CUSTOM", "command": { "value": "run" } }), fields));
        let none = json!({});
        let tasks = [task("x", &none), task("y", &json!({ "command": null, "data": "AQ==" }))];
        let group = read(&custom(&none), &tasks).unwrap();
        assert!(group.tasks.iter().all(|task| task.executor.is_none() && task.resources.mem_bytes == 0), "{group:?}");
        let CustomGroup { executor, task_infos } = *group.custom.unwrap();
        assert_eq!((executor.process.task.as_str(), executor.process.agent.as_str()), ("e", "a1"));
        let sent = tasks.each_ref().map(|task| json::read::<wire::TaskInfo>(task.to_string().as_bytes()).unwrap());
        assert_eq!(task_infos, sent.map(|task| data_encoding::BASE64.encode(&task.encode_to_vec())));

        assert_eq!(read(&custom(&json!({ "command": null })), &tasks).unwrap_err(), ["executor.command is missing"; 2]);
        let with_secret = task(
            "z",
            &json!({ "command": { "uris": [{ "value": "x" }], "environment": { "variables": [{ "name": "A", "type": "SECRET" }] } } }),
        );
        assert_eq!(read(&custom(&none), &[with_secret]).unwrap_err(), ["command.environment must not have secrets"]);
        let large = custom(&json!({ "name": "x".repeat(EVENT_BYTES_MAX / 5) }));
        let tasks = ["1", "2", "3", "4", "5"].map(|id| task(id, &none));
        assert!(read(&large, &tasks[1..]).is_ok());
        assert_eq!(
            read(&large, &tasks).unwrap_err()[4],
            "task_group must have at most 1048576 bytes, with the executor in each task"
        );
    }

    #[test]
    fn the_fields_have_the_numbers_of_mesos() {
        // Field 1 is the executor with its id (1) and its type (15). Field 2 is the group.
        let bytes = b"\x0a\x07\x0a\x03\x0a\x01e\x78\x01\x12\x00";
        let group = group_info(&wire::LaunchGroup::decode(&bytes[..]).unwrap(), |task, read| read(task)).unwrap();
        assert_eq!(group.executor.as_str(), "e");
    }

    #[test]
    fn each_task_of_an_invalid_group_gets_a_reason() {
        let none = json!({});
        let ports = json!({ "name": "ports", "type": "RANGES", "ranges": { "range": [{ "begin": 80, "end": 80 }] } });
        let for_tasks = "executor.resources must not have ports, GPUs, custom resources or volumes: give them to a task";
        for (executor, error) in [
            (Value::Null, "executor is missing"),
            (executor(&json!({ "type": null })), "executor.type must be DEFAULT or CUSTOM"),
            (
                executor(&json!({ "command": {}, "container": {}, "executor_id": { "value": "a/b" } })),
                "executor.command must not be set with the type DEFAULT; executor.container is not supported; \
                 executor.executor_id must not contain '/'",
            ),
            (executor(&json!({ "resources": [scalar("bugs", 1.0)] })), for_tasks),
            (executor(&json!({ "resources": [scalar("gpus", 1.0)] })), for_tasks),
            (executor(&json!({ "resources": [ports] })), for_tasks),
        ] {
            let errors = read(&executor, &[task("x", &none), task("y", &json!({ "command": null }))]).unwrap_err();
            assert_eq!(errors, [error.to_owned(), format!("{error}; command is missing")]);
        }
        let other_executor = json!({ "executor": executor(&json!({ "name": "other" })) });
        for (id, fields, error) in [
            ("y", json!({ "check": {} }), "check is not supported"),
            ("y", other_executor, "executor of a task must be that of its group"),
            ("x", json!({ "command": null }), "task_id must not be used twice in a group; command is missing"),
        ] {
            let errors = read(&executor(&none), &[task("x", &none), task(id, &fields)]).unwrap_err();
            assert_eq!(errors, [format!("task {id} of the group is invalid"), error.to_owned()]);
        }
    }

    #[test]
    fn the_number_of_tasks_and_the_repeated_text_are_limited() {
        let none = json!({});
        let tasks: Vec<Value> = (0..=GROUP_TASKS_MAX).map(|number| task(&number.to_string(), &none)).collect();
        assert_eq!(read(&executor(&none), &tasks[1..]).unwrap().tasks.len(), GROUP_TASKS_MAX);
        assert_eq!(read(&executor(&none), &tasks).unwrap_err(), vec!["task_group must have at most 256 tasks"; tasks.len()]);
        let long = executor(&json!({ "resources": [scalar(&"x".repeat(5000), 1.0)] }));
        assert!(read(&long, &tasks[..1]).unwrap_err()[0].len() <= SHARED_ERROR_BYTES_MAX);
    }
}
