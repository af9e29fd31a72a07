//! Derives a task's status from its unit's state, as one table that is tested row by row.
//!
//! Three cases need an explanation:
//! * A unit is kept after a successful exit as `active (exited)`, so `inactive` means that it was stopped.
//! * systemd treats an exit by SIGTERM, SIGINT, SIGHUP or SIGPIPE as success (systemd.service(5),
//!   `SuccessExitStatus=`). For a task that was not asked to stop it is a failure.
//! * A unit stays active while any of its processes is running (`ExitType=cgroup`). The exit of the main process
//!   determines the task's status, which is reported only once no process is left.

use super::container::EXIT_NOT_STARTED;
use super::limits::out_of_memory;
use super::observed::{ActiveState, JournalResult, ObservedUnit};
use super::output::{EXIT_EXEC, can_have_pipe};
use crate::model::tasks::sandbox::{self, signal_name};
use crate::model::tasks::system::Condition;
use crate::model::tasks::task::{Exit, Program, Reason, TaskSpec, TaskState, TaskStatus};
use crate::model::time::{Millis, Timestamp};

/// A task's status, derived from its unit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DerivedStatus {
    /// The state.
    pub state: TaskState,
    /// The reason.
    pub reason: Reason,
    /// The reason as text for users. May be empty.
    pub message: String,
    /// How the main process exited, if it has.
    pub exit: Option<Exit>,
    /// When the task entered this state, if systemd knows it. The agent may have been stopped at that time.
    pub at: Option<Timestamp>,
    /// Whether its stop has ended in SIGKILL.
    pub is_stop_forced: bool,
}

impl DerivedStatus {
    pub(super) fn new(state: TaskState, reason: Reason, message: impl Into<String>) -> Self {
        Self { state, reason, message: message.into(), exit: None, at: None, is_stop_forced: false }
    }

    /// Converts a kill that the node itself decided. For the masters the attempt is lost, and is repeated.
    pub(super) fn by_node(self) -> Self {
        match (self.state, self.reason) {
            (TaskState::Killed, Reason::KillRequested) => {
                Self { state: TaskState::Lost, reason: Reason::AgentUnreachable, ..self }
            }
            (TaskState::Killing, Reason::KillRequested) => Self { reason: Reason::AgentUnreachable, ..self },
            _ => self,
        }
    }

    fn with(self, unit: &ObservedUnit) -> Self {
        let at = match self.state {
            TaskState::Running => unit.active_since.max(unit.main_started_at),
            state if state.is_terminal() => unit.main_exited_at,
            _ => None,
        };
        Self { exit: exit_of(unit), at, ..self }
    }
}

/// Derives a task's status from its unit. `kill` is drover's reason for stopping it, if it is being stopped. `None`:
/// the unit is in transition, check again.
pub fn status_of(unit: &ObservedUnit, spec: &TaskSpec, kill: Option<&str>) -> Option<DerivedStatus> {
    let exit = exit_of(unit);
    let derived = match (unit.active, kill) {
        (ActiveState::Activating, _) => DerivedStatus::new(TaskState::Starting, Reason::Normal, ""),
        (ActiveState::Active, _) if unit.sub == "exited" => after_success(exit),
        (ActiveState::Active | ActiveState::Reloading, None) => DerivedStatus::new(TaskState::Running, Reason::Normal, ""),
        (ActiveState::Active | ActiveState::Reloading | ActiveState::Deactivating, Some(why)) => {
            return Some(DerivedStatus::new(TaskState::Killing, Reason::KillRequested, why));
        }
        // Becomes `failed` soon, and then has a reason.
        (ActiveState::Deactivating, None) if unit.result != "success" => return None,
        // Without a stop job, the program itself has announced that it is stopping (`STOPPING=1`). Its exit will show
        // the result.
        (ActiveState::Deactivating, None) if !unit.has_job && sandbox::may_notify(&spec.properties) => return None,
        (ActiveState::Deactivating, None) => {
            return Some(DerivedStatus::new(
                TaskState::Killing,
                Reason::StoppedOnNode,
                "its unit is being stopped on the node",
            ));
        }
        // The unit was created, but its start job has not run yet.
        (ActiveState::Inactive, _) if unit.is_loaded && unit.has_job && !unit.was_active => {
            DerivedStatus::new(TaskState::Starting, Reason::Normal, "")
        }
        (ActiveState::Inactive, Some(why)) => DerivedStatus::new(TaskState::Killed, Reason::KillRequested, why),
        (ActiveState::Inactive, None) if !unit.was_active && unit.main_started_at.is_none() => DerivedStatus::new(
            TaskState::Dropped,
            Reason::UnitMissing,
            "systemd did not execute it: it was stopped, or a daemon-reload came, before the start",
        ),
        // systemd does not keep such a unit after a success, so it is unknown whether it was stopped.
        (ActiveState::Inactive, None) if sandbox::may_notify(&spec.properties) && exit == Some(Exit::Code(0)) => {
            DerivedStatus::new(
                TaskState::Killed,
                Reason::StoppedOnNode,
                "it exited with status 0: it had announced that it was stopping, or its unit was stopped on the node",
            )
        }
        (ActiveState::Inactive, None) => stopped_on_node(),
        (ActiveState::Failed, Some(why)) => killed_after_timeout(unit, spec, why),
        (ActiveState::Failed, None) => after_failure(unit, spec),
    };
    Some(derived.with(unit))
}

/// Derives the status of a task whose main process has exited by itself while others are still running. Those are to be
/// stopped. The exit is recorded with this status, and becomes the task's final one once they are gone
/// ([`reported_exit`]).
pub(super) fn status_of_leftover_processes(unit: &ObservedUnit, spec: &TaskSpec) -> DerivedStatus {
    let end = if unit.result == "success" { after_success(exit_of(unit)) } else { after_failure(unit, spec) };
    let message = format!("{}; its remaining processes are stopped", end.message);
    DerivedStatus { state: TaskState::Killing, message, exit: exit_of(unit), at: unit.main_exited_at, ..end }
}

/// Returns the final status of a task whose last status came from [`status_of_leftover_processes`].
pub(super) fn reported_exit(last: &TaskStatus) -> Option<DerivedStatus> {
    let state = match last.reason {
        _ if last.state != TaskState::Killing => return None,
        Reason::KillRequested | Reason::StoppedOnNode | Reason::AgentUnreachable => return None,
        Reason::Normal => TaskState::Finished,
        // Only for an instance with steps.
        Reason::Reboot => TaskState::Gone,
        _ => TaskState::Failed,
    };
    Some(DerivedStatus { exit: last.exit, at: Some(last.at), ..DerivedStatus::new(state, last.reason, &last.message) })
}

/// Derives the status of a task whose unit no longer exists, from the journal and from drover's own request to stop it.
pub(super) fn status_of_missing_unit(
    journal_result: &JournalResult,
    spec: &TaskSpec,
    kill: Option<&str>,
    was_started: bool,
) -> DerivedStatus {
    match (journal_result, kill) {
        (JournalResult::Failed { result, code, status, during_start }, _) => {
            let unit = ObservedUnit {
                active: ActiveState::Failed,
                result: result.clone(),
                exec_main_code: *code,
                exec_main_status: *status,
                was_active: was_started && !during_start,
                ..ObservedUnit::default()
            };
            let derived = status_of(&unit, spec, kill).expect("`failed` is not a transition");
            DerivedStatus { message: format!("{} (according to the journal)", derived.message), ..derived }
        }
        (_, Some(why)) => DerivedStatus::new(TaskState::Killed, Reason::KillRequested, why),
        (JournalResult::Stopped, None) => stopped_on_node(),
        (JournalResult::Nothing, None) if !was_started => DerivedStatus::new(
            TaskState::Dropped,
            Reason::UnitMissing,
            "it was not executed: neither systemd nor the journal has its unit",
        ),
        (JournalResult::Nothing, None) => DerivedStatus::new(
            TaskState::Lost,
            Reason::UnitMissing,
            "systemd no longer has its unit, and the journal does not contain its exit",
        ),
    }
}

/// Why a unit was not started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StartError {
    /// systemd does not support a property or its value.
    BadUnit(String),
    /// The node has not enough memory, units or processes.
    Resources(String),
    /// A file that the task needs is missing on the node. systemd was not called.
    Missing(String),
    /// systemd starts no more units. The agent of an edge keeps running until HAProxy has finished its requests.
    ShuttingDown(String),
}

/// Derives the status of a task that was not started.
pub fn status_of_rejected_start(error: &StartError) -> DerivedStatus {
    match error {
        StartError::BadUnit(text) => {
            DerivedStatus::new(TaskState::Error, Reason::BadUnit, format!("systemd rejected the unit: {text}"))
        }
        StartError::Resources(text) => {
            DerivedStatus::new(TaskState::Failed, Reason::Resources, format!("systemd could not create the unit: {text}"))
        }
        StartError::Missing(text) => DerivedStatus::new(TaskState::Failed, Reason::Exec, text),
        StartError::ShuttingDown(_) => {
            DerivedStatus::new(TaskState::Dropped, Reason::UnitMissing, "it was not started, because its node is shutting down")
        }
    }
}

fn exit_of(unit: &ObservedUnit) -> Option<Exit> {
    match unit.exec_main_code {
        1 => Some(Exit::Code(unit.exec_main_status)),
        2 | 3 => Some(Exit::Signal(unit.exec_main_status)),
        _ => None,
    }
}

fn after_success(exit: Option<Exit>) -> DerivedStatus {
    match exit {
        // Signals that systemd treats as success. Any other is in the task's own SuccessExitStatus.
        Some(Exit::Signal(signal @ (1 | 2 | 13 | 15))) => DerivedStatus::new(
            TaskState::Failed,
            Reason::Signal,
            format!("its main process was killed by {}, which drover did not send", signal_name(signal)),
        ),
        Some(Exit::Code(0)) | None => DerivedStatus::new(TaskState::Finished, Reason::Normal, "finished successfully"),
        Some(Exit::Code(code)) => DerivedStatus::new(
            TaskState::Finished,
            Reason::Normal,
            format!("exited with status {code}, which its SuccessExitStatus allows"),
        ),
        Some(Exit::Signal(signal)) => DerivedStatus::new(
            TaskState::Finished,
            Reason::Normal,
            format!("killed by {}, which its SuccessExitStatus allows", signal_name(signal)),
        ),
    }
}

fn stopped_on_node() -> DerivedStatus {
    DerivedStatus::new(
        TaskState::Killed,
        Reason::StoppedOnNode,
        "its unit was stopped on the node, by `systemctl stop` or because the node shuts down",
    )
}

fn killed_after_timeout(unit: &ObservedUnit, spec: &TaskSpec, why: &str) -> DerivedStatus {
    // A program that notifies systemd can extend its timeout, so the agent kills it in the end.
    let is_killed_by_agent =
        unit.result == "signal" && exit_of(unit) == Some(Exit::Signal(9)) && sandbox::may_notify(&spec.properties);
    let is_stop_forced = unit.result == "timeout" || is_killed_by_agent;
    let message = match is_stop_forced {
        true => format!("{why}; it did not exit within {} and was killed", format_duration(spec.kill_grace)),
        false => why.to_owned(),
    };
    DerivedStatus { is_stop_forced, ..DerivedStatus::new(TaskState::Killed, Reason::KillRequested, message) }
}

fn after_failure(unit: &ObservedUnit, spec: &TaskSpec) -> DerivedStatus {
    let (code, signal) = (unit.exec_main_status, signal_name(unit.exec_main_status));
    let failed = |reason, message: String| DerivedStatus::new(TaskState::Failed, reason, message);
    // With a pipe, the unit is active as soon as systemd has executed the shell that creates it.
    let was_executed =
        unit.was_active && !(code == EXIT_EXEC && matches!(spec.program, Program::Argv(_)) && can_have_pipe(spec));
    let is_system = spec.template().system().is_some();
    match unit.result.as_str() {
        // The unit is active before the program in the image is executed.
        "exit-code" if !unit.was_active && spec.image.is_some() && code == i32::from(EXIT_NOT_STARTED) => {
            let why = if unit.status_text.is_empty() { "its log has the reason" } else { &unit.status_text };
            failed(Reason::Exec, format!("its container could not be started: {why}"))
        }
        "exit-code" if is_system && let Condition::Fails(why) = Condition::parse(&unit.status_text) => {
            failed(Reason::ExitCode, why)
        }
        "exit-code" if !unit.was_active && code == EXIT_CREDENTIALS => failed(Reason::Exec, unreadable_credentials(spec)),
        "exit-code" if !was_executed && let Some(words) = setup_failure(code) => {
            failed(Reason::Exec, format!("{words} (systemd's exit status {code})"))
        }
        "exit-code" if unit.hit_tasks_max => failed(
            Reason::ExitCode,
            format!("exited with status {code} after it could not create a process: it had reached its TasksMax"),
        ),
        "exit-code" => failed(Reason::ExitCode, format!("exited with status {code}")),
        "signal" => failed(Reason::Signal, format!("its main process was killed by {signal}, which drover did not send")),
        "core-dump" => failed(Reason::CoreDump, format!("its main process was killed by {signal} and dumped core")),
        "oom-kill" => failed(Reason::OutOfMemory, out_of_memory(spec, unit.node_lacks_memory)),
        "watchdog" => failed(Reason::Watchdog, "it did not notify its watchdog in time (WATCHDOG=1)".into()),
        "timeout" if !unit.was_active && sandbox::notifies_ready(&spec.properties) => {
            let within = sandbox::start_timeout(&spec.properties)
                .map_or("in time".into(), |limit| format!("within {}", format_duration(limit)));
            failed(Reason::Timeout, format!("it did not report {within} that it is ready (READY=1)"))
        }
        "timeout" if !unit.was_active => failed(Reason::Timeout, "its start timed out".into()),
        "timeout" => match spec.run_time_max {
            Some(limit) => failed(Reason::Timeout, format!("it ran longer than {} and was stopped", format_duration(limit))),
            // No other timeout applies.
            None => {
                let grace = format_duration(spec.kill_grace);
                let message = format!("it was stopped on the node, did not exit within {grace} and was killed");
                DerivedStatus { is_stop_forced: true, ..DerivedStatus::new(TaskState::Killed, Reason::StoppedOnNode, message) }
            }
        },
        "start-limit-hit" => failed(Reason::StartLimit, "systemd's limit on starts of its unit was reached".into()),
        "resources" => {
            failed(Reason::Resources, "the node lacked a resource that the start needs; the unit's journal names it".into())
        }
        "protocol" if sandbox::notifies_ready(&spec.properties) => {
            failed(Reason::Protocol, "it exited before it reported that it is ready (READY=1)".into())
        }
        "protocol" => failed(Reason::Protocol, "it violated the protocol of its service type".into()),
        other => failed(Reason::Protocol, format!("its unit failed with result '{other}'")),
    }
}

/// Exit status of systemd if it could not read a unit's credentials and therefore did not execute its program.
pub const EXIT_CREDENTIALS: i32 = 243;

fn unreadable_credentials(spec: &TaskSpec) -> String {
    let credentials = sandbox::credentials(&spec.properties).into_iter().map(|(name, path)| format!("{name} from {path}"));
    format!(
        "the node could not read its credentials (systemd's exit status {EXIT_CREDENTIALS}): {}. They must be files of at most 1 MiB in total, \
         and those of LoadCredentialEncrypted be encrypted for this node",
        credentials.collect::<Vec<_>>().join(", ")
    )
}

/// systemd's exit statuses for failures before the program was executed (systemd.exec(5), "Process Exit Codes").
fn setup_failure(status: i32) -> Option<&'static str> {
    Some(match status {
        200 => "its working directory is missing or not accessible",
        201..=202 | 204..=207 | 211..=215 | 218 | 220 | 223 | 227 | 230..=232 | 236 | 242 => {
            "systemd could not prepare its process"
        }
        203 => "its program is missing or not executable",
        208..=209 | 222 => "its output could not be connected to the journal",
        210 => "its root directory is not accessible",
        216 => "the group of its user is unknown on the node",
        217 => "its user is unknown on the node",
        219 => "its control group could not be created",
        225 => "its network namespace could not be created",
        226 => "its sandbox could not be set up: a path in its properties is missing, or the node does not allow mounts",
        228 => "its system call filter could not be installed",
        233 | 235 | 238..=241 => "its directory could not be created",
        237 => "its keyring could not be created",
        _ => return None,
    })
}

/// Formats a duration.
pub(super) fn format_duration(span: Millis) -> String {
    match span.0 {
        ms if ms % 1000 != 0 => format!("{ms} ms"),
        ms if ms % 60_000 != 0 || ms == 0 => format!("{} s", ms / 1000),
        ms => format!("{} min", ms / 60_000),
    }
}

#[cfg(test)]
mod tests;
