//! The calls of registered frameworks, and what the leader sends to them.

use crate::leader::offers::Offer;
use crate::model::frameworks::framework::{Operation, StatusUpdates};
use crate::model::ids::{AgentId, FrameworkId, FrameworkTaskId, OfferId, Role, TaskId};
use crate::model::time::Millis;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A call of a framework that the leader's scheduler handles.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FrameworkCall {
    /// It has subscribed. It loses its earlier offers, and is offered nothing for the suppressed roles.
    Subscribe {
        /// The framework.
        framework: FrameworkId,
        /// The suppressed roles.
        suppressed: BTreeSet<Role>,
    },
    /// Its subscription has ended.
    Disconnect {
        /// The framework.
        framework: FrameworkId,
    },
    /// It uses the resources of offers. Without operations, it declines them.
    Accept {
        /// The framework.
        framework: FrameworkId,
        /// The offers; all of one agent and one role.
        offers: Vec<OfferId>,
        /// What it does with them, in this order.
        operations: Vec<Operation>,
        /// How long the rest of the resources is not offered to it again.
        refuse: Millis,
    },
    /// It is offered resources again for these roles, and resources that it has declined.
    Revive {
        /// The framework.
        framework: FrameworkId,
        /// The roles; empty: all.
        roles: BTreeSet<Role>,
    },
    /// It is offered nothing more for these roles.
    Suppress {
        /// The framework.
        framework: FrameworkId,
        /// The roles; empty: all.
        roles: BTreeSet<Role>,
    },
    /// It kills one of its tasks.
    Kill {
        /// The framework.
        framework: FrameworkId,
        /// The task.
        task: NamedTask,
        /// The name of the caller, for events.
        principal: String,
    },
    /// It requests the states of tasks.
    Reconcile {
        /// The framework.
        framework: FrameworkId,
        /// The tasks; empty: all of the framework.
        tasks: Vec<NamedTask>,
    },
}

/// A task that a framework names in a call. It may not exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedTask {
    /// The framework's own id of the task. Any text.
    pub name: String,
    /// The agent that runs the task, if the framework names one.
    pub agent: Option<AgentId>,
}

/// What a framework is to be sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FrameworkEvent {
    /// New offers.
    Offers(Vec<Arc<Offer>>),
    /// An offer is no longer valid.
    Rescind(OfferId),
    /// The first unacknowledged status update of a task.
    Update(TaskId, Arc<StatusUpdates>),
    /// A task that it wanted to launch was not launched.
    NotLaunched {
        /// The framework's own id of the task.
        task: FrameworkTaskId,
        /// The agent that was to run it.
        agent: AgentId,
        /// The reason.
        error: LaunchError,
    },
    /// The result of an operation to which it has given an id.
    OperationEnded {
        /// The framework's own id of the operation.
        id: String,
        /// The agent whose reservations it concerns; `None`: the offers were not valid.
        agent: Option<AgentId>,
        /// The result.
        result: Result<(), LaunchError>,
    },
    /// The states of these tasks, which it has requested. Empty: of all its tasks. They must be read from the state when they
    /// are sent. Otherwise they could be older than the events before them.
    Reconcile(Vec<NamedTask>),
    /// The framework was removed from the cluster. Its subscription ends.
    Removed,
}

/// Why a framework's task was not launched, or its operation has changed nothing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LaunchError {
    /// An offer does not exist or no longer does, or the offers do not belong together.
    #[error("an offer is no longer valid")]
    InvalidOffers,
    /// The description of the task or operation is invalid. Another attempt is pointless.
    #[error("{0}")]
    Invalid(String),
    /// The same for a task of a group, or for the group as a whole. None of its tasks is launched.
    #[error("{0}")]
    InvalidGroup(String),
    /// The state has changed in the meantime.
    #[error("{0}")]
    Rejected(String),
}
