//! Reads and shows the command of a one-off task: the member `beforeDeploy` of an app, or the body of a request.

use super::program;
use crate::read::{Dialect, JsonField, Reading};
use crate::schema::parts::{duration, list, object, text, word};
use crate::units::period;
use crate::validation::ValidationErrors;
use drover_core::model::apps::one_off::{OneOffCommand, TIMEOUT_DEFAULT};
use drover_core::model::tasks::task::Program;
use serde::Serialize;

/// Most bytes of a command, with one more for each argument. Queued ones are replicated, and no size of the state counts them.
const COMMAND_BYTES_MAX: usize = 16 << 10;

/// What runs once for each new version, before its instances start.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "BeforeDeploy"))]
pub(crate) struct View {
    #[serde(skip_serializing_if = "Option::is_none")]
    cmd: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    args: Option<Vec<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    timeout: Option<String>,
}

pub(crate) fn schema() -> serde_json::Value {
    object([
        ("cmd", text(), "A command line for /bin/sh -c."),
        (
            "args",
            list(word()),
            "A program with its arguments, in place of cmd. With an image, the arguments of the image's entry point.",
        ),
        ("timeout", duration(), "It fails if it runs longer. Default: 1h."),
    ])
}

/// `None` for an error, and for an empty object.
pub(crate) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<OneOffCommand> {
    if !at.is_object(errors) || at.value.as_object().is_some_and(serde_json::Map::is_empty) {
        return None;
    }
    let timeout = at.get("timeout").and_then(|value| value.timeout(errors));
    if at.get("cmd").is_none() && at.get("args").is_none() {
        at.error(errors, "must have 'cmd' or 'args'");
        return None;
    }
    let program = program::of_app(at, errors)?;
    let bytes = match &program {
        Program::Shell(line) => line.len(),
        Program::Argv(words) => words.iter().map(|word| word.len() + 1).sum(),
    };
    if bytes > COMMAND_BYTES_MAX {
        at.error(errors, format!("must have a command of at most {COMMAND_BYTES_MAX} bytes; put a longer script into 'files'"));
    }
    Some(OneOffCommand { program, timeout: timeout.unwrap_or(TIMEOUT_DEFAULT) })
}

/// Whether it has empty `args`, which leave the command to the image.
pub(crate) fn is_that_of_image(command: &OneOffCommand) -> bool {
    command.program == Program::Argv(Vec::new())
}

/// Reads the body of a request.
///
/// # Errors
/// All its mistakes.
pub fn read_request(body: &serde_json::Value) -> Result<OneOffCommand, ValidationErrors> {
    let (mut errors, reading) = (ValidationErrors::default(), Reading::own(Dialect::Marathon));
    let command = read(&reading.root(body, String::new()), &mut errors);
    let unknown =
        body.as_object().into_iter().flatten().filter(|(name, _)| !["cmd", "args", "timeout"].contains(&name.as_str()));
    unknown.for_each(|(name, _)| errors.push(&format!("/{name}"), "is unknown; there are cmd, args and timeout"));
    if command.as_ref().is_none_or(is_that_of_image) && errors.is_empty() {
        errors.push("/", "must have 'cmd' or 'args'");
    }
    command.filter(|_| errors.is_empty()).ok_or(errors)
}

pub(crate) fn view(command: &OneOffCommand) -> View {
    let timeout = (command.timeout != TIMEOUT_DEFAULT).then(|| period(command.timeout));
    match &command.program {
        Program::Shell(line) => View { cmd: Some(line.clone()), args: None, timeout },
        Program::Argv(words) => View { cmd: None, args: Some(words.clone()), timeout },
    }
}
