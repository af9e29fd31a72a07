//! Describes the task of a framework. Called when the task is launched; the description does not change afterwards.

use crate::model::cluster::agent::AgentInfo;
use crate::model::cluster::permissions::Privilege;
use crate::model::frameworks::framework::{ExecutorInfo, Framework, TaskInfo};
use crate::model::ids::{FrameworkId, Role, TaskId};
use crate::model::tasks::task::{ExecutorPart, Program, TaskSpec, Workload};
use crate::model::tasks::template::Template;
use std::collections::BTreeMap;

/// SIGCONT, which has no effect on a running program. An executor is asked to stop by its agent, over Mesos' executor API. With
/// another signal, systemd would terminate it before it has stopped its tasks.
const EXECUTOR_KILL_SIGNAL: &str = "18";

/// Describes a task that `framework` launches on an agent with resources that were offered to `role`. Its volumes are added by
/// the caller, because they depend on the agent's reservations.
///
/// `user`: the user account of the framework. Mesos frameworks send the name of whoever started them, so a node that does not
/// allow this account runs the task as a dynamic user. It does not apply in an image.
pub fn task_spec(info: &TaskInfo, framework: &FrameworkId, role: &Role, user: &str, agent: &AgentInfo) -> TaskSpec {
    let mut env: BTreeMap<&str, &str> = BTreeMap::new();
    // The variables of Mesos' command executor.
    env.insert("MESOS_FRAMEWORK_ID", framework.as_str());
    env.insert("MESOS_EXECUTOR_ID", info.task.as_str());
    env.insert("MESOS_SLAVE_ID", agent.id.as_str());
    env.extend(info.env.iter());
    env.insert("MESOS_ALLOCATION_ROLE", role.as_str());
    let is_allowed = |user: &&str| {
        let privilege = Privilege::User((*user).to_owned());
        info.image.is_none()
            && !user.is_empty()
            && agent.permissions.as_ref().is_some_and(|permissions| permissions.grant(&privilege))
    };
    let workload = Workload::Framework { framework: framework.clone(), task: info.task.clone(), role: role.clone() };
    let template = Template { user: info.user.as_deref().or(Some(user).filter(is_allowed)), ..info.template() };
    let mut spec = template.spec(workload, env.into());
    if let Some(image) = &info.image {
        image.options.network.map_checks(&mut spec.checks);
    }
    spec
}

/// Describes the executor of a task, which is a task of its own. It gets the variables of Mesos, except those that depend on
/// the node ([`plan`](crate::node::unit::plan)).
pub fn executor_spec(executor: &ExecutorInfo, framework: &Framework, role: &Role, agent: &AgentInfo) -> TaskSpec {
    let spec = task_spec(&executor.process, &framework.id, role, &framework.info.user, agent);
    let shutdown_grace = format!("{}ms", spec.kill_grace.0);
    let mut env: BTreeMap<&str, &str> = [
        ("MESOS_EXECUTOR_SHUTDOWN_GRACE_PERIOD", shutdown_grace.as_str()),
        // It continues while its agent is stopped, and connects again.
        ("MESOS_CHECKPOINT", "1"),
        ("MESOS_RECOVERY_TIMEOUT", "365days"),
        ("MESOS_SUBSCRIPTION_BACKOFF_MAX", "2secs"),
    ]
    .into_iter()
    .collect();
    env.extend(spec.env.iter());
    let process = ExecutorPart::Process {
        info: executor.info.clone(),
        framework: framework.info.name.clone(),
        user: framework.info.user.clone(),
    };
    TaskSpec {
        env: env.into(),
        properties: spec
            .properties
            .clone()
            .into_iter()
            .chain([("KillSignal".to_owned(), EXECUTOR_KILL_SIGNAL.to_owned())])
            .collect(),
        executor: Some(Box::new(process)),
        ..spec
    }
}

/// Describes a task that runs in an executor. `process`: the task that is the executor.
pub fn spec_in_executor(
    info: &TaskInfo,
    executor: &ExecutorInfo,
    process: &TaskId,
    framework: &FrameworkId,
    role: &Role,
) -> TaskSpec {
    let task = ExecutorPart::Task {
        process: process.clone(),
        executor: executor.process.task.clone(),
        info: executor.task_info.clone(),
        group: None,
    };
    TaskSpec {
        resources: info.resources.clone(),
        kill_grace: info.kill_grace,
        executor: Some(Box::new(task)),
        options: info.options.clone().into(),
        ..TaskSpec::new(
            Workload::Framework { framework: framework.clone(), task: info.task.clone(), role: role.clone() },
            Program::Argv(Vec::new()),
        )
    }
}
