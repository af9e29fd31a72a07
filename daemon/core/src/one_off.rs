//! One-off tasks: a command that runs once, with the definition of an app. It is the app's `beforeDeploy`, or a client has requested it.
//! Such a task belongs to its app, but is no [instance](crate::instance): nothing counts, restarts or replaces it, and it gets no traffic.
//!
//! ```text
//! Queued ──▶ Launched ──▶ Running ──▶ Ended
//!    └──────────┴───────────────────────▲
//! ```
//! Its task id is fixed when it is queued, and only a queued one can be launched. So it runs at most once, whoever leads.

use crate::app::{App, Constraint, Operator};
use crate::container::Network;
use crate::health::Checks;
use crate::ids::TaskId;
use crate::sandbox::{NOTIFYING, plain_path};
use crate::task::{Exit, Program, TaskState};
use crate::time::{Millis, Timestamp};
use crate::written_paths::WrittenPaths;
use serde::{Deserialize, Serialize};

/// The default of [`OneOffCommand::timeout`].
pub const TIMEOUT_DEFAULT: Millis = Millis::from_secs(3600);

/// Most requested one-off tasks of an app that have not ended, and most ended ones that it keeps.
pub const ONE_OFFS_MAX: usize = 8;

/// What a one-off task runs. The member `beforeDeploy` of a definition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OneOffCommand {
    /// It replaces the program of the app.
    pub program: Program,
    /// The task fails if it runs longer.
    pub timeout: Millis,
}

/// Why a one-off task runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum OneOffKind {
    /// A new version of its app waits for it.
    BeforeDeploy,
    /// A client has requested it.
    Requested,
}

/// The record of a one-off task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OneOff {
    /// The id of its task.
    pub task: TaskId,
    /// Why it runs.
    pub kind: OneOffKind,
    /// When it was queued. That of a `beforeDeploy` is the version for which it was.
    pub queued_at: Timestamp,
    /// How far it is.
    pub state: OneOffState,
}

/// How far a one-off task is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum OneOffState {
    /// It has no node yet.
    Queued(OneOffCommand),
    /// Its node fetches or starts it.
    Launched,
    /// Its command runs.
    Running,
    /// It has terminated, or was cancelled before its launch.
    Ended {
        /// The terminal state of its task.
        state: TaskState,
        /// Exit status of its command.
        exit: Option<Exit>,
        /// The reason as text.
        message: String,
    },
}

impl OneOff {
    /// What it will run, as long as it is queued.
    pub fn command(&self) -> Option<&OneOffCommand> {
        if let OneOffState::Queued(command) = &self.state { Some(command) } else { None }
    }

    /// Whether its task exists.
    pub fn has_task(&self) -> bool {
        matches!(self.state, OneOffState::Launched | OneOffState::Running)
    }

    /// Whether it has ended, for whatever reason.
    pub fn has_ended(&self) -> bool {
        matches!(self.state, OneOffState::Ended { .. })
    }
}

impl App {
    /// Whether a `beforeDeploy` that has succeeded for `other` need not run for this definition.
    pub fn prepares_like(&self, other: &App) -> bool {
        let (own, others) = (self.before_deploy.as_ref(), other.before_deploy.as_ref());
        own.map(|command| &command.program) == others.map(|command| &command.program) && self.runs_same_program(other)
    }

    /// The definition of a one-off task: no ports, no checks, and no second writer of what the instances write. `has_volume`: whether
    /// the first instance has made its volume with this name.
    pub fn for_one_off(&self, kind: OneOffKind, program: &Program, has_volume: &dyn Fn(&str) -> bool) -> App {
        let mut app =
            App { program: program.clone(), every_node: false, ports: Vec::new(), checks: Checks::default(), ..self.clone() };
        app.options.one_off = Some(kind);
        let names_value =
            |rule: &Constraint| rule.operator == Operator::Cluster && rule.value.as_ref().is_some_and(|it| !it.is_empty());
        app.constraints.retain(|rule| !rule.operator.counts_tasks() || names_value(rule));
        app.properties.retain(|name, _| !NOTIFYING.contains(&name.as_str()));
        app.options.network.iter_mut().for_each(|network| (network.mappings, network.unpublished) = Default::default());
        app.options.volumes.retain(|volume| !volume.is_own() || has_volume(&volume.name));
        for volume in &mut app.options.volumes {
            volume.of.get_or_insert_with(|| self.id.to_string());
            (volume.size, volume.is_read_only) = (None, volume.is_read_only || self.instances > 0);
        }
        let written = if self.is_exclusive() { WrittenPaths::of_app(self) } else { WrittenPaths::default() };
        let is_written = |path: &str| path.starts_with('/') && written.contains(&plain_path(path));
        if let Some(options) = app.container.as_mut().map(|container| &mut container.options) {
            if let Network::Bridge(mappings) = &mut options.network {
                mappings.clear();
            }
            options.volumes.iter_mut().for_each(|volume| volume.is_writable &= !is_written(&volume.host_path));
        }
        if let Some(paths) = app.properties.remove("ReadWritePaths") {
            let shared: Vec<&str> =
                paths.split_whitespace().filter(|path| !is_written(path.trim_start_matches(['-', '+']))).collect();
            app.properties.extend((!shared.is_empty()).then(|| ("ReadWritePaths".to_owned(), shared.join(" "))));
        }
        app
    }
}
