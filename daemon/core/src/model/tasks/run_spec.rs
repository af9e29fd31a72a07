//! Describes the task of an attempt of a run, with its arguments and the same environment as in Chronos. Called when an attempt
//! is launched; the description does not change afterwards.

use crate::model::apps::app_spec::{OWN_VARIABLES, add_node_address, cpus, mebibytes};
use crate::model::cluster::agent::HOST_BYTES_MAX;
use crate::model::ids::{RunId, TaskId};
use crate::model::jobs::job::{Cause, Job, Run};
use crate::model::tasks::container::ContainerOptions;
use crate::model::tasks::image::TaskImage;
use crate::model::tasks::task::{Program, Task, TaskSpec, Workload};
use crate::model::tasks::template::Template;
use crate::model::tasks::variables::NamedValues;
use crate::model::time::{Millis, Timestamp};
use std::borrow::Cow;

/// The id of the task for the current attempt of a run.
pub fn task_id(run: &Run) -> TaskId {
    TaskId::of_run(&run.job, run.id.number().unwrap_or(run.slot.0), run.attempt)
}

/// Describes the current attempt of a run on `host`. Built-in variables take precedence over those of the job, as in Chronos.
/// `lease`: see [`TaskSpec::lease`].
pub fn task_spec(job: &Job, run: &Run, lease: Option<Millis>, host: &str) -> TaskSpec {
    let task = task_id(run);
    let mut env = NamedValues::with_capacity(OWN_VARIABLES + job.env.len() + run.env.len());
    let mut set = |name, value| _ = env.insert(Cow::Borrowed(name), value);
    for (name, value) in job.env.iter().chain(&run.env) {
        set(name.as_str(), Cow::Borrowed(value.as_str()));
    }
    set("mesos_task_id", task.as_str().into());
    set("MESOS_TASK_ID", task.as_str().into());
    // On the cluster network, which Chronos lacks, a program cannot listen on the node's address.
    // The services of a system would prefer it to their own settings.
    if (job.options.network.is_none() || !job.env.contains_key("HOST")) && job.options.service.is_none() {
        set("HOST", host.into());
    }
    set("CHRONOS_JOB_OWNER", job.contact.as_str().into());
    set("CHRONOS_JOB_NAME", job.name.as_str().into());
    set("CHRONOS_RESOURCE_CPU", cpus(job.resources.cpus_milli).into());
    set("CHRONOS_RESOURCE_MEM", mebibytes(job.resources.mem_bytes).into());
    set("CHRONOS_RESOURCE_DISK", mebibytes(job.resources.disk_bytes).into());
    // The time of the slot, not the current time: a job that processes the data of an hour or a day needs it.
    // As in Chronos, a dependent job gets the time of its start.
    set("CHRONOS_JOB_RUN_TIME", if run.cause == Cause::Parents { run.due() } else { run.slot }.0.to_string().into());
    set("CHRONOS_JOB_RUN_ATTEMPT", run.attempt.to_string().into());
    set("DROVER_JOB_SLOT", run.slot.to_string().into());
    set("DROVER_RUN", run.id.as_str().into());
    let workload = Workload::Run { job: job.name.clone(), run: run.id.clone(), attempt: run.attempt };
    let template = Template { program: &with_arguments(&job.program, &run.arguments), ..job.template() };
    let mut spec = TaskSpec { lease, ..template.spec(workload, env.into()) };
    add_node_address(&mut spec, host);
    spec
}

/// Binds the description of a run to the `instance` in which it runs its service. Its node then treats it as a task of that system.
pub(crate) fn bind_to_instance(spec: &mut TaskSpec, instance: &Task) {
    spec.options.service.iter_mut().for_each(|service| service.instance = Some(instance.id.clone()));
    let bare = |image: &TaskImage| Box::new(TaskImage { options: ContainerOptions::default(), ..image.clone() });
    (spec.program, spec.image) = (Program::Argv(Vec::new()), instance.spec.image.as_deref().map(bare));
}

/// The largest possible description of a run, for checking a definition.
pub fn largest_spec(job: &Job) -> TaskSpec {
    let latest = Timestamp(9_999_999_999_999);
    let run = Run::new(&job.name, RunId::of(&job.name, latest.0), latest, Cause::Slot, latest);
    task_spec(job, &run, None, &"h".repeat(HOST_BYTES_MAX))
}

/// Appended to a shell command that does not use its arguments.
const ALL_ARGUMENTS: &str = r#" ${1+"$@"}"#;

/// Appends arguments to a program. A shell command gets them as `$1`, `$2` and so on; they are not interpreted as shell code. A
/// simple command such as `/usr/bin/etl`, which does not use them, gets them at its end, as in Chronos.
pub fn with_arguments(program: &Program, arguments: &[String]) -> Program {
    if arguments.is_empty() {
        return program.clone();
    }
    let words = match program {
        Program::Shell(command) => {
            let rest = if takes_arguments_at_end(command) { ALL_ARGUMENTS } else { "" };
            // The second `/bin/sh` is `$0`, as without arguments.
            vec!["/bin/sh".to_owned(), "-c".to_owned(), format!("{command}{rest}"), "/bin/sh".to_owned()]
        }
        Program::Argv(words) => words.clone(),
    };
    Program::Argv(words.into_iter().chain(arguments.iter().cloned()).collect())
}

/// Reverses [`with_arguments`]: returns the original shell command.
pub fn without_arguments<'a>(words: &'a [String], arguments: &[String]) -> Option<&'a str> {
    match words {
        [shell, _, command, _, given @ ..] if shell == "/bin/sh" && given == arguments => {
            Some(command.strip_suffix(ALL_ARGUMENTS).unwrap_or(command))
        }
        _ => None,
    }
}

fn takes_arguments_at_end(command: &str) -> bool {
    let is_parameter = |rest: &str| rest.trim_start_matches('{').starts_with(|first: char| "123456789@*#".contains(first));
    let uses_arguments = command.split('$').skip(1).any(is_parameter);
    let bare = without_quoted(command);
    // These words can be followed by a redirection, but not by an argument. After a comment it would have no effect.
    let mut words = bare.split(|c: char| c.is_whitespace() || ";&|<>".contains(c));
    let is_compound = words.any(|word| word.starts_with('#') || ["fi", "done", "esac", "}"].contains(&word));
    // A subshell, a function or a pattern of `case`, but not `$(…)`, which is part of a word.
    let has_parenthesis = bare.replace("$((", "").replace("$(", "").contains('(');
    let is_open = bare.trim_end().ends_with([';', '&', '|']);
    !uses_arguments && !is_compound && !has_parenthesis && !is_open && !command.trim().contains('\n')
}

/// Replaces each quoted character of a shell command by `_`.
fn without_quoted(command: &str) -> String {
    let mut quote = None;
    let mut is_escaped = false;
    let bare = command.chars().map(|c| {
        match (quote, c) {
            _ if is_escaped => is_escaped = false,
            (None | Some('"'), '\\') => is_escaped = true,
            (Some(open), _) if open == c => quote = None,
            (None, '"' | '\'') => quote = Some(c),
            (Some(_), _) => {}
            (None, _) => return c,
        }
        '_'
    });
    bare.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_of_a_shell_command_are_its_parameters() {
        let given = ["a;b", "it's", "c d"].map(str::to_owned);
        for (command, script) in [
            // A command that does not use arguments gets them at its end.
            ("/usr/bin/etl --all", r#"/usr/bin/etl --all ${1+"$@"}"#),
            ("cd /srv && exec ./etl", r#"cd /srv && exec ./etl ${1+"$@"}"#),
            // A command that uses arguments is not changed.
            ("etl --day=$1 --all", "etl --day=$1 --all"),
            (r#"etl "${2:-now}""#, r#"etl "${2:-now}""#),
            (r#"for day in "$@"; do etl $day; done"#, r#"for day in "$@"; do etl $day; done"#),
            // Compound commands and scripts of several lines are not changed either.
            ("set -e\netl\nreport", "set -e\netl\nreport"),
            ("(etl; report)", "(etl; report)"),
            ("if etl; then report; fi", "if etl; then report; fi"),
            ("etl &", "etl &"),
            ("cd /tmp && (echo a; echo b)", "cd /tmp && (echo a; echo b)"),
            ("cd /tmp && (echo a; echo b) > out", "cd /tmp && (echo a; echo b) > out"),
            ("for x in a b; do echo x; done > file", "for x in a b; do echo x; done > file"),
            ("while etl; do :; done>file 2>&1", "while etl; do :; done>file 2>&1"),
            ("cd /srv && { etl; report; } 2>&1", "cd /srv && { etl; report; } 2>&1"),
            ("echo hi # nightly", "echo hi # nightly"),
            // These only look like one of the above.
            ("$HOME/etl", r#"$HOME/etl ${1+"$@"}"#),
            ("etl --day $(date +%F)", r#"etl --day $(date +%F) ${1+"$@"}"#),
            ("psql -c 'select now() # done'", r#"psql -c 'select now() # done' ${1+"$@"}"#),
            (r##"etl "\"#1 (a)" \(b\) it\'s"##, r##"etl "\"#1 (a)" \(b\) it\'s ${1+"$@"}"##),
        ] {
            let program = with_arguments(&Program::Shell(command.into()), &given);
            let Program::Argv(words) = &program else { panic!("{program:?}") };
            assert_eq!(words[..4], ["/bin/sh", "-c", script, "/bin/sh"], "{command}");
            assert_eq!(words[4..], given, "{command}: the arguments are unchanged");
            assert_eq!(without_arguments(words, &given), Some(command));
            // The arguments of a run follow those of the job.
            let more = with_arguments(&program, &["last".to_owned()]);
            assert!(matches!(&more, Program::Argv(words) if words.len() == 8 && words[7] == "last"), "{more:?}");
        }
        assert_eq!(with_arguments(&Program::Shell("etl".into()), &[]), Program::Shell("etl".into()));
    }
}
