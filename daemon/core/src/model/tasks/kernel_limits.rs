//! Limits of the kernel (`execve(2)`) and of systemd on a program's arguments and environment, checked when a definition is
//! written, so that one that could never start is rejected. The [`TaskSpec`] must be that of the future task, including what
//! drover adds.

use crate::model::tasks::command_line::{Environment, command_line};
use crate::model::tasks::sandbox;
use crate::model::tasks::task::{Program, TaskSpec};
use std::collections::BTreeMap;

/// Maximum length of an argument and of `NAME=value`, including the terminating null byte (`MAX_ARG_STRLEN`).
pub const STRING_BYTES_MAX: usize = 128 << 10;

/// Maximum length of all arguments together. systemd writes them as one line of the unit's file and, after a daemon-reload,
/// cannot read longer lines (`LONG_LINE_MAX`); the unit would then have no limits. The same limit applies to the environment.
pub const LIST_BYTES_MAX: usize = 1 << 20;

/// Reserve for what that line contains in addition to the arguments and their separators: `ExecStart=`.
const LINE_BYTES: usize = 16;

/// The kernel's usual stack limit. Arguments and environment together may take a quarter of it.
const STACK_BYTES: u64 = 8 << 20;

/// Bounds of that quarter.
const SHARE_BYTES: std::ops::RangeInclusive<u64> = (128 << 10)..=(6 << 20);

/// Each string also takes a pointer.
const POINTER_BYTES: usize = 8;

/// Reserve for the variables that the agent and systemd add: `MESOS_SANDBOX`, `HOME`, `PATH`, `INVOCATION_ID`.
const ADDED_LATER_BYTES: usize = 16 << 10;

/// The part of a task that is too large.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TooLarge {
    /// One variable.
    Variable(String),
    /// One argument.
    Argument,
    /// The environment in total, or its names that systemd rejects.
    Environment(String),
    /// The arguments in total.
    Arguments(String),
}

/// Returns what is too large for the kernel or for systemd. Arguments and environment together are only checked if nothing else
/// is too large.
pub fn check(spec: &TaskSpec) -> Vec<TooLarge> {
    let arguments = command_line(spec, &Environment::new(&spec.env.iter().collect::<BTreeMap<_, _>>()));
    let own_count = match &spec.program {
        Program::Shell(_) => 1,
        Program::Argv(words) => words.len(),
    };
    let (added, own) = arguments.split_at(arguments.len() - own_count);
    let mut found = Vec::new();
    let is_long = |bytes: usize| bytes > STRING_BYTES_MAX;
    let variables = spec.env.iter().map(|(name, value)| (name, name.len() + value.len() + 2));
    found.extend(variables.clone().filter(|(_, bytes)| is_long(*bytes)).map(|(name, _)| TooLarge::Variable(name.to_owned())));
    found.extend(own.iter().any(|argument| is_long(argument.len() + 1)).then_some(TooLarge::Argument));
    let environment: usize = variables.map(|(_, bytes)| bytes).sum();
    let argument_bytes: usize = arguments.iter().map(|argument| argument.len() + 1).sum();
    let written: usize = arguments.iter().map(|argument| written_bytes(argument)).sum::<usize>() + LINE_BYTES;
    let most = |bytes: usize, most: usize| format!("{bytes} bytes with what drover adds, and at most {most} are possible");
    if environment > LIST_BYTES_MAX {
        found.push(TooLarge::Environment(most(environment, LIST_BYTES_MAX)));
    } else if let Some(bytes) = added.iter().map(|argument| argument.len() + 1).find(|bytes| is_long(*bytes)) {
        // The argument of `env -S`.
        let why = format!("{bytes} bytes for names like 'a.b', which systemd rejects; at most {STRING_BYTES_MAX} are possible");
        found.push(TooLarge::Environment(why));
    }
    if written > LIST_BYTES_MAX {
        let why =
            format!("{written} bytes as systemd writes them into the unit's file, and at most {LIST_BYTES_MAX} are possible");
        found.push(TooLarge::Arguments(why));
    }
    let share = sandbox::stack_limit(&spec.properties).unwrap_or(STACK_BYTES) / 4;
    let share = usize::try_from(share.clamp(*SHARE_BYTES.start(), *SHARE_BYTES.end())).unwrap_or(usize::MAX);
    let all = environment + argument_bytes + (spec.env.len() + arguments.len()) * POINTER_BYTES + ADDED_LATER_BYTES;
    if found.is_empty() && all > share {
        let why = format!("{all} bytes for arguments and environment together, and the kernel takes {share}");
        found.push(if environment > argument_bytes { TooLarge::Environment(why) } else { TooLarge::Arguments(why) });
    }
    found
}

/// Returns the maximum length of an argument in the unit's file, where it is quoted and escaped.
fn written_bytes(argument: &str) -> usize {
    let of_char = |c: char| match c {
        // Two dollars, both escaped.
        '$' => 4,
        '\n' | '\t' | '%' | ';' | '\'' | '"' | '\\' => 2,
        c if c.is_ascii_control() => 4,
        c => c.len_utf8(),
    };
    argument.chars().map(of_char).sum::<usize>() + 3
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::apps::app::App;
    use crate::model::apps::app_spec::largest_spec;
    use crate::model::ids::AppId;

    fn app(edit: impl FnOnce(&mut App)) -> Vec<TooLarge> {
        let mut app = App::new(AppId::parse("/a").unwrap(), Program::Argv(vec!["/bin/true".into()]));
        edit(&mut app);
        check(&largest_spec(&app))
    }

    fn labels(count: usize, key_bytes: usize, value_bytes: usize) -> impl FnOnce(&mut App) {
        move |app| app.labels = (0..count).map(|n| (format!("{n:0>key_bytes$}"), "x".repeat(value_bytes))).collect()
    }

    #[test]
    fn arguments_that_execve_rejects_are_errors() {
        assert_eq!(app(|_| ()), []);
        assert_eq!(app(labels(1000, 4, 500)), []);
        assert!(
            matches!(app(labels(4000, 4, 500)).as_slice(), [TooLarge::Environment(why)] if why.contains("at most 1048576"))
        );
        // Labels longer than 512 bytes are not added to the environment.
        assert_eq!(app(labels(4000, 4, 512)), []);
        // Their names are joined in one variable.
        assert_eq!(app(labels(300, 500, 1)), [TooLarge::Variable("MARATHON_APP_LABELS".into())]);
        let words =
            |count: usize, bytes: usize| move |app: &mut App| app.program = Program::Argv(vec!["x".repeat(bytes); count]);
        assert_eq!(app(words(7, STRING_BYTES_MAX - 1)), []);
        assert_eq!(app(words(1, STRING_BYTES_MAX)), [TooLarge::Argument]);
        assert!(matches!(app(words(8, STRING_BYTES_MAX - 1)).as_slice(), [TooLarge::Arguments(_)]));
        let dollars =
            |count: usize| move |app: &mut App| app.program = Program::Argv(vec!["$".repeat(STRING_BYTES_MAX - 1); count]);
        assert_eq!(app(dollars(1)), []);
        assert!(matches!(app(dollars(2)).as_slice(), [TooLarge::Arguments(why)] if why.contains("as systemd writes them")));
        // Pointers count too: one byte and its null byte take ten.
        assert_eq!(app(words(200_000, 1)), []);
        assert!(
            matches!(app(words(210_000, 1)).as_slice(), [TooLarge::Arguments(why)] if why.contains("the kernel takes 2097152"))
        );
    }

    #[test]
    fn the_arguments_that_drover_adds_count_too() {
        let names =
            |count: usize| move |app: &mut App| app.env = (0..count).map(|n| (format!("a.{n:06}"), String::new())).collect();
        assert_eq!(app(names(2000)), []);
        assert!(matches!(app(names(2500)).as_slice(), [TooLarge::Environment(why)] if why.contains("systemd rejects")));
        let program = |path: &'static str| {
            move |app: &mut App| {
                let arguments = vec!["x".repeat(STRING_BYTES_MAX - 6); 8];
                app.program = Program::Argv([vec![path.to_owned()], arguments].concat());
            }
        };
        assert_eq!(app(program("/ab")), []);
        // A relative path comes after `/usr/bin/env`.
        assert!(matches!(app(program("./a")).as_slice(), [TooLarge::Arguments(why)] if why.contains("as systemd writes them")));
    }

    #[test]
    fn a_smaller_stack_limit_allows_fewer_arguments() {
        let limited = |stack: &'static str| {
            move |app: &mut App| {
                app.env.insert("A".into(), "x".repeat(120_000));
                app.env.insert("B".into(), "x".repeat(120_000));
                app.properties.insert("LimitSTACK".into(), stack.into());
            }
        };
        assert_eq!(app(limited("8M")), []);
        assert_eq!(app(limited("infinity")), []);
        assert!(matches!(app(limited("512K:8M")).as_slice(), [TooLarge::Environment(why)] if why.contains("takes 131072")));
    }
}
