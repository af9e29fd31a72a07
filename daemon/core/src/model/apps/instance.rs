//! An instance of an app: what `instances` counts, a deployment replaces and an edge sends traffic to. A task is one life of it.
//!
//! An instance is a view of the state, and nothing is stored for it. It has one task, whose id it shares. Code that counts, lists or
//! compares instances uses this type, so only this module knows how an instance follows from tasks.

use crate::model::ids::{AgentId, TaskId};
use crate::model::tasks::health::Verdict;
use crate::model::tasks::task::{Task, TaskState};
use crate::model::time::Timestamp;

/// One instance of an app. It is as cheap to copy as a reference.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Instance<'a> {
    task: &'a Task,
}

impl<'a> Instance<'a> {
    /// The instance that a task of an app belongs to.
    pub fn of(task: &'a Task) -> Self {
        Self { task }
    }

    /// Its id, which is that of its task.
    pub fn id(self) -> &'a TaskId {
        &self.task.id
    }

    /// The task that runs the app's program. Commands and messages about the instance name it.
    pub fn task(self) -> &'a Task {
        self.task
    }

    /// Its number, if it has volumes of its own.
    pub fn number(self) -> Option<u32> {
        self.task.spec.instance_number()
    }

    /// The agent that runs it.
    pub fn agent(self) -> &'a AgentId {
        &self.task.agent
    }

    /// The version of its app that it runs.
    pub fn version(self) -> Option<Timestamp> {
        self.task.app_version()
    }

    /// Its state, as its agent has reported it.
    pub fn state(self) -> TaskState {
        self.task.state
    }

    /// When it was launched.
    pub fn staged_at(self) -> Timestamp {
        self.task.staged_at
    }

    /// Whether it has been running at any time.
    pub fn has_started(self) -> bool {
        self.task.started_at.is_some()
    }

    /// When the masters recorded that it runs; see [`Task::running_since`].
    pub fn running_since(self) -> Option<Timestamp> {
        self.task.running_since
    }

    /// Since when its agent has been unreachable.
    pub fn unreachable_since(self) -> Option<Timestamp> {
        self.task.unreachable_since
    }

    /// Whether it has a kill request.
    pub fn is_being_killed(self) -> bool {
        self.task.kill.is_some()
    }

    /// Whether it runs or is starting: it has no kill request and its agent is reachable.
    pub fn is_active(self) -> bool {
        self.task.is_active()
    }

    /// Whether it runs, as far as the masters know, and has no kill request.
    pub fn is_running(self) -> bool {
        self.task.is_running()
    }

    /// The worst result of its health checks; healthy if it has none.
    pub fn verdict(self) -> Verdict {
        self.task.verdict()
    }

    /// Whether each of its health checks has passed at some time.
    pub fn has_been_healthy(self) -> bool {
        self.task.health.has_passed()
    }

    /// Whether it has passed its readiness check or has none.
    pub fn is_ready(self) -> bool {
        self.task.is_ready()
    }

    /// Whether it is healthy and ready.
    pub fn passes_checks(self) -> bool {
        self.task.passes_checks()
    }
}
