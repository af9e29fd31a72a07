//! What a task executes.

use serde::{Deserialize, Serialize};

/// The program of a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Program {
    /// A command line for `/bin/sh -c`.
    Shell(String),
    /// A program and its arguments, started without a shell. Only empty with an [image](crate::model::tasks::image), or if an
    /// [executor](crate::model::tasks::task::ExecutorPart::Task) runs the task.
    Argv(Vec<String>),
}

impl Program {
    /// What is executed, with the shell if it needs one.
    pub fn into_arguments(self) -> Vec<String> {
        match self {
            Self::Shell(line) => vec!["/bin/sh".to_owned(), "-c".to_owned(), line],
            Self::Argv(words) => words,
        }
    }
}
