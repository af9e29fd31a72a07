//! The pipe between a task without an image and the journal.
//!
//! systemd gives a unit a socket of journald as its output, and a socket cannot be opened: `> /dev/stderr` fails. So the unit
//! starts with a shell that replaces the socket by a pipe, leaves a cat(1) between the two, and executes the program:
//!
//! ```text
//! sh ─▶ exec: the program, still the main process ──pipe──▶ cat, a child of the service manager ──socket──▶ journald
//! ```
//!
//! cat is in the task's unit, so its lines have the task's fields, it needs no agent, and the task has not terminated before it
//! has copied the last line. It ignores the stop signal, and exits when the last writer has.

use super::facts::NodeFacts;
use crate::model::cluster::permissions::is_within;
use crate::model::tasks::sandbox::{parse_signal, plain_path};
use crate::model::tasks::task::{Program, TaskSpec};

/// Exit status of systemd, and of the shell, if it could not execute the program.
pub(super) const EXIT_EXEC: i32 = 203;

/// Signals that systemd or an operator sends to all processes of a unit: HUP, INT, QUIT, ABRT, USR1, USR2, ALRM and TERM.
const IGNORED_SIGNALS: &str = "1 2 3 6 10 12 14 15";

/// Signals of the C library, which a shell cannot ignore.
const RESERVED_SIGNALS: [i32; 2] = [32, 33];

/// A definition with a lower limit of processes or files has counted those of its program.
const LIMIT_MIN: u64 = 16;

/// With longer arguments, the script might not fit into the unit's file ([`crate::model::tasks::kernel_limits::LIST_BYTES_MAX`]).
const ARGUMENTS_BYTES_MAX: usize = 200 << 10;

/// Where the shell, cat and their libraries are.
const NEEDED_PATHS: &[&str] = &["/bin", "/lib", "/nix/store", "/run/current-system", "/usr/bin", "/usr/lib"];

/// Groups of system calls that neither of them uses.
const UNUSED_CALLS: &str = "@clock @cpu-emulation @debug @keyring @module @mount @obsolete @privileged @raw-io @reboot @resources \
                            @swap";

/// Variables that a shell changes or drops.
const SHELL_VARIABLES: &str =
    "_ BASH BASHOPTS BASH_VERSION IFS LINENO OLDPWD OPTIND PPID PS1 PS2 PS4 PWD RANDOM SHELLOPTS SHLVL";

/// Returns the command line that executes `argv` with a pipe as its output, or `argv` itself if the task gets none.
pub(super) fn with_pipe(argv: Vec<String>, spec: &TaskSpec, facts: &NodeFacts) -> Vec<String> {
    let fits = argv.iter().map(|word| word.len() + 1).sum::<usize>() <= ARGUMENTS_BYTES_MAX;
    let Some(cat) = facts.cat.as_ref().filter(|_| fits && can_have_pipe(spec)) else { return argv };
    let signal = spec.properties.get("KillSignal").and_then(|text| parse_signal(text.trim()));
    let signal = signal.filter(|signal| !RESERVED_SIGNALS.contains(signal)).map(|signal| format!(" {signal}"));
    let signal = signal.unwrap_or_default();
    // A here-document is the only pipe that a shell creates without starting a process; journald drops its empty line. Older
    // shells use a file for it, and the program then gets the socket, as it does if cat cannot be started. The script assigns no
    // variable that the task might have. After a failed `exec`, dash runs the trap and bash continues.
    let script = format!(
        r#"exec 3<<E 4>&1

E
[ -S /proc/self/fd/2 ] && exec 4>&2
if [ -p /proc/self/fd/3 ] && [ -x {cat} ] && exec 5>/proc/self/fd/3 &&
(trap '' {IGNORED_SIGNALS}{signal}; unset LD_LIBRARY_PATH LD_PRELOAD; export LC_ALL=C; exec {cat} <&3 >&4 2>&4 3<&- 4>&- 5>&- &); then
[ -S /proc/self/fd/1 ] && exec >&5
[ -S /proc/self/fd/2 ] && exec 2>&5
fi
unset PWD; trap 'exit {EXIT_EXEC}' EXIT; ${{BASH_VERSION+shopt -s execfail}}
exec "$@" 3<&- 4>&- 5>&-; exit {EXIT_EXEC}"#
    );
    ["/bin/sh".to_owned(), "-c".to_owned(), script, "sh".to_owned()].into_iter().chain(argv).collect()
}

/// Whether the definition lets the shell and cat run, and its program would notice nothing but the pipe.
pub(super) fn can_have_pipe(spec: &TaskSpec) -> bool {
    let is_obstacle = |(name, text): (&String, &String)| match (name.as_str(), text.trim()) {
        // It asks for what systemd provides.
        ("StandardOutput" | "StandardError", text) => text == "journal",
        // The kernel would kill cat together with the program.
        ("PrivatePIDs", _) => true,
        // It counts the processes of all instances with the same user.
        ("LimitNPROC", text) => text != "infinity",
        ("TasksMax" | "LimitNOFILE", text) => {
            text.split(':').next().and_then(|soft| soft.parse::<u64>().ok()).is_some_and(|soft| soft < LIMIT_MIN)
        }
        ("NoExecPaths" | "InaccessiblePaths", text) => {
            text.split_whitespace().map(plain_path).any(|path| NEEDED_PATHS.iter().any(|needed| is_within(needed, &path)))
        }
        ("SystemCallFilter", text) => match text.strip_prefix('~') {
            Some(denied) => !denied.split_whitespace().all(|word| has_word(UNUSED_CALLS, word)),
            None => !has_word(text, "@system-service"),
        },
        _ => false,
    };
    // The libraries that `LD_…` names for the program may not suit the shell.
    let concerns_shell = |name: &str| has_word(SHELL_VARIABLES, name) || name.starts_with("LD_");
    let changes_variables = matches!(spec.program, Program::Argv(_)) && spec.env.iter().any(|(name, _)| concerns_shell(name));
    spec.image.is_none() && !changes_variables && !spec.properties.iter().any(is_obstacle)
}

fn has_word(words: &str, wanted: &str) -> bool {
    words.split_whitespace().any(|word| word == wanted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::apps::app::App;
    use crate::model::ids::{AppId, TaskId};

    fn command_line(property: (&str, &str), variable: &str) -> Vec<String> {
        let mut app = App::new(AppId::parse("/web").unwrap(), Program::Argv(vec!["web".into()]));
        app.properties.insert(property.0.into(), property.1.into());
        app.env.insert(variable.into(), "x".into());
        let spec = crate::model::apps::app_spec::task_spec(&app, &TaskId::new("web.1"), &[], "n1");
        with_pipe(vec!["web".into()], &spec, &NodeFacts { cat: Some("/usr/bin/cat".into()), ..NodeFacts::example() })
    }

    #[test]
    fn a_task_gets_the_pipe_unless_that_could_break_it() {
        for (name, with, without) in [
            ("StandardOutput", "null", "journal"),
            ("StandardError", "null", "journal"),
            ("TasksMax", "16", "1"),
            ("LimitNPROC", "infinity", "100"),
            ("LimitNOFILE", "infinity", "8:1024"),
            ("NoExecPaths", "/tmp /usr/local", "/tmp /"),
            ("InaccessiblePaths", "/srv", "-/usr/bin/"),
            ("SystemCallFilter", "@system-service @mount", "@basic-io execve"),
            ("SystemCallFilter", "~@mount @swap", "~@mount clone"),
        ] {
            assert_eq!(command_line((name, with), "A")[3..], ["sh", "web"], "{name}={with}");
            assert_eq!(command_line((name, without), "A"), ["web"], "{name}={without}");
        }
        for variable in ["OPTIND", "LD_PRELOAD"] {
            assert_eq!(command_line(("Nice", "1"), variable), ["web"], "{variable}");
        }
    }

    #[test]
    fn cat_ignores_the_stop_signal_of_the_task() {
        assert!(command_line(("KillSignal", "SIGRTMIN+3"), "A")[2].contains(" 15 37;"));
    }
}
