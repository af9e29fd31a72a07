//! What to do about a program that a task or the command of a check did not find. Only the node knows its distribution, so
//! the remedy is a part of the message that it reports.

use super::facts::NodeFacts;
use super::output::EXIT_EXEC;
use super::status::DerivedStatus;
use crate::model::tasks::task::{Exit, Program, Reason, TaskSpec, TaskState};

/// Exit status of a shell, and of env(1), that has not found a program.
pub const EXIT_NOT_FOUND: i32 = 127;

/// Explains [`EXIT_NOT_FOUND`] for a task or one of its checks.
pub fn missing_program_hint(spec: &TaskSpec, facts: &NodeFacts) -> &'static str {
    if spec.image.is_some() {
        "a program is probably not in the PATH of its image"
    } else if spec.env.get("PATH").is_some() {
        "a program is probably not in the PATH that its definition sets"
    } else if facts.is_nixos {
        "a program is probably not in the node's PATH: add its package to services.drover.agent.path, or name its store path"
    } else {
        "a program is probably not in the node's PATH: install it on the node, or name its full path"
    }
}

/// The message of a status, with a hint if the task has failed because a program is missing.
pub(super) fn message_with_hint(derived: &DerivedStatus, spec: &TaskSpec, facts: &NodeFacts) -> String {
    let program = match &spec.program {
        Program::Argv(argv) => argv.first().map_or("", String::as_str),
        Program::Shell(_) => "",
    };
    let is_in_bin = program.starts_with("/bin/") || program.starts_with("/usr/bin/");
    let hint = match (derived.state, derived.reason, derived.exit) {
        (TaskState::Failed, Reason::Exec, Some(Exit::Code(EXIT_EXEC))) if is_in_bin && facts.is_nixos => {
            "NixOS has no programs in /bin and /usr/bin: name a store path, or a program of services.drover.agent.path"
        }
        (TaskState::Failed, Reason::Exec, Some(Exit::Code(EXIT_EXEC))) if !program.contains('/') => {
            missing_program_hint(spec, facts)
        }
        (TaskState::Failed, Reason::ExitCode, Some(Exit::Code(EXIT_NOT_FOUND))) => missing_program_hint(spec, facts),
        _ => return derived.message.clone(),
    };
    let or_script = if spec.options.files.is_empty() { "" } else { "; or a script in `files` has CRLF: save it with LF" };
    // The loader also exits with 127 if a library is missing, and only the log has its message.
    let unless = if derived.reason == Reason::ExitCode { "unless its log names another cause, " } else { "" };
    format!("{}; {unless}{hint}{or_script}", derived.message)
}
