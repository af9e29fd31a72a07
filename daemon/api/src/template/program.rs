//! Reads the program of an app or job: `cmd` or `args`, or Chronos' `command`, `shell` and `arguments`.

use crate::read::JsonField;
use crate::validation::{NO_PROGRAM, ValidationErrors};
use drover_core::model::tasks::kernel_limits;
use drover_core::model::tasks::run_spec::with_arguments;
use drover_core::model::tasks::task::Program;
use itertools::Itertools;

/// Longest argument, in bytes: the kernel accepts 128 KiB (`MAX_ARG_STRLEN`), including the final zero byte.
const ARGUMENT_BYTES_MAX: usize = kernel_limits::STRING_BYTES_MAX - 1;

/// Reads `cmd` or `args`. Having both is an error, except for the empty list that old clients send together with `cmd`.
pub(crate) fn of_app(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Program> {
    let cmd = at.get("cmd");
    let args = at.get("args").filter(|args| !(args.is_blank() && cmd.is_some()));
    let shell = cmd.as_ref().and_then(|cmd| read_argument(cmd, errors, true)).map(Program::Shell);
    let Some(args) = args else { return shell };
    if cmd.is_some() {
        errors.push(&at.path, NO_PROGRAM);
    }
    read_args(&args, errors).map(Program::Argv)
}

/// Returns the program with its arguments, and the arguments alone.
pub(super) fn of_job(at: &JsonField<'_>, has_image: bool, errors: &mut ValidationErrors) -> (Option<Program>, Vec<String>) {
    let command = JsonField::either(at.get_own("cmd"), at.get("command"), "command", errors);
    let args = at.get_own("args").filter(|args| !(args.value.as_array().is_some_and(Vec::is_empty) && command.is_some()));
    let arguments = at.get("arguments");
    let shell = at.get("shell").and_then(|shell| shell.boolean(errors));
    if let Some(args) = args {
        let others = [command, arguments, at.get("shell").filter(|_| shell == Some(true))];
        for other in others.iter().flatten() {
            args.error(errors, format!("'args' is the whole program, and must not be combined with '{}'", other.name()));
        }
        return of_args(&args, has_image, errors);
    }
    let arguments = arguments.and_then(|arguments| arguments.words(errors)).unwrap_or_default();
    let program = match command {
        _ if has_image && command.as_ref().is_none_or(JsonField::is_empty_text) => Some(Program::Argv(arguments.clone())),
        Some(command) => of_command(&command, shell.unwrap_or(true), &arguments, errors),
        None if at.is_own() => {
            at.error(errors, "must have 'cmd', 'args' or 'image'");
            None
        }
        None => {
            errors.push(&format!("{}/command", at.path), "must be given");
            None
        }
    };
    (program, arguments)
}

/// The program of a job with `args`. In an image, all of them are arguments of the entry point.
fn of_args(at: &JsonField<'_>, has_image: bool, errors: &mut ValidationErrors) -> (Option<Program>, Vec<String>) {
    let Some(words) = read_args(at, errors) else { return (None, Vec::new()) };
    let arguments = if has_image { &words[..] } else { words.get(1..).unwrap_or_default() }.to_vec();
    match words.split_first() {
        None if !has_image => at.error(errors, "must not be empty"),
        // The job is shown with `command` and `arguments`, and must be valid in that form.
        Some((command, arguments)) if !has_image => check_command(at, command, arguments, errors),
        _ => {}
    }
    (Some(Program::Argv(words)), arguments)
}

fn of_command(at: &JsonField<'_>, is_shell: bool, arguments: &[String], errors: &mut ValidationErrors) -> Option<Program> {
    let command = at.text(errors)?.to_owned();
    if command.trim().is_empty() {
        at.error(errors, "must not be empty");
        return None;
    }
    if at.name() == "cmd" && !is_shell {
        at.error(errors, "'cmd' runs in a shell, and must not be combined with 'shell' = false; use 'args'");
    }
    check_command(at, &command, arguments, errors);
    let program = if is_shell { Program::Shell(command) } else { Program::Argv(vec![command]) };
    Some(if arguments.is_empty() { program } else { with_arguments(&program, arguments) })
}

fn check_command(at: &JsonField<'_>, command: &str, arguments: &[String], errors: &mut ValidationErrors) {
    if ["http://", "https://", "ftp://"].iter().any(|scheme| command.starts_with(scheme)) {
        at.error(errors, "must not be an address: put that into 'fetch' with 'executable', and run ./NAME");
    }
    if command.len() + arguments.iter().map(|argument| argument.len() + 1).sum::<usize>() > ARGUMENT_BYTES_MAX {
        at.error(errors, format!("must have at most {ARGUMENT_BYTES_MAX} bytes, arguments included: the limit of the kernel"));
    }
}

fn read_args(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Vec<String>> {
    let items = at.list(errors)?;
    let args: Vec<String> =
        items.iter().enumerate().filter_map(|(index, item)| read_argument(item, errors, index == 0)).collect_vec();
    (items.is_empty() || !args.is_empty()).then_some(args)
}

fn read_argument(at: &JsonField<'_>, errors: &mut ValidationErrors, is_program: bool) -> Option<String> {
    let text = at.text(errors)?;
    if is_program && text.trim().is_empty() {
        at.error(errors, "must not be empty");
    }
    if text.contains('\0') {
        at.error(errors, "must not contain a zero byte");
    }
    if text.len() > ARGUMENT_BYTES_MAX {
        at.error(errors, format!("must have at most {ARGUMENT_BYTES_MAX} bytes: the limit of the kernel"));
    }
    Some(text.to_owned())
}
