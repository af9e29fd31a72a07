//! How a task has terminated: as text, and as an exit code.

use crate::exit::Exit;
use crate::names::short_task;
use drover_api::drover::{ExitStatus, TaskState};

/// `exit 3`, `signal 9`, or the state.
pub(crate) fn describe(state: TaskState, exit: ExitStatus) -> String {
    match (state, exit.exit_code, exit.signal) {
        (TaskState::Failed, Some(code), _) if code != 0 => format!("exit {code}"),
        (TaskState::Failed, _, Some(signal)) => format!("signal {signal}"),
        (state, _, _) => state.label().to_owned(),
    }
}

/// The exit code for the result of a process.
pub(crate) fn exit_of(state: TaskState, exit: ExitStatus) -> Exit {
    match (state, exit.exit_code, exit.signal) {
        (TaskState::Finished, _, _) => Exit::Ok,
        (_, Some(code), _) if code != 0 => Exit::Process(u8::try_from(code).unwrap_or(1)),
        (_, _, Some(signal)) => Exit::Process(u8::try_from(128 + signal).unwrap_or(255)),
        _ => Exit::Failed,
    }
}

/// Whether a message contains more than the exit code.
pub(crate) fn has_details(message: &str, exit: ExitStatus) -> bool {
    !message.is_empty() && exit.exit_code.is_none_or(|code| message != format!("exited with status {code}"))
}

/// The line at the end of a task's log.
pub(crate) fn describe_task(task: &str, state: TaskState, exit: ExitStatus, message: &str) -> String {
    let how = describe(state, exit);
    let detail = if has_details(message, exit) && message != how { format!(" ({message})") } else { String::new() };
    format!("-- {} terminated: {how}{detail} --", short_task(task))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_result_of_a_process_becomes_an_exit_code() {
        let exit = |exit_code, signal| ExitStatus { exit_code, signal };
        for (state, exit, code, words) in [
            (TaskState::Finished, exit(Some(0), None), 0, "finished"),
            (TaskState::Failed, exit(Some(3), None), 3, "exit 3"),
            (TaskState::Failed, exit(None, Some(9)), 137, "signal 9"),
            (TaskState::Failed, exit(None, None), 1, "failed"),
            (TaskState::Killed, exit(None, Some(15)), 143, "killed"),
            (TaskState::Failed, exit(Some(-1), None), 1, "exit -1"),
        ] {
            assert_eq!((exit_of(state, exit).code(), describe(state, exit).as_str()), (code, words), "{state:?} {exit:?}");
        }
    }
}
