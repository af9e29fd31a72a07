//! How a command ends: its exit code, and the message on standard error if it failed.
//!
//! ```text
//! error: there is no app "/web"
//! because: did you mean /shop/web?
//! try: drover apps list
//! code: D1004
//! ```

use crate::text::hanging;
use drover_api::drover::{Problem, ProblemReason, ValidationError};
use std::fmt;
use std::process::ExitCode;

/// Exit codes, the same for every command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exit {
    /// Success.
    Ok,
    /// Failure.
    Failed,
    /// `plan`: something would change.
    Changes,
    /// The command line, or a file it names, is invalid.
    Usage,
    /// The subject of `status` or `why` is not active.
    NotActive,
    /// No such app, job, task or node, or the name is ambiguous.
    NotFound,
    /// No node offers what the task needs.
    CannotPlace,
    /// A deployment failed or was cancelled.
    DeploymentFailed,
    /// No leader, or no master can be reached.
    Unavailable,
    /// Permission denied.
    NotPermitted,
    /// The timeout was reached.
    TimedOut,
    /// ^C while waiting. The change continues in the cluster.
    Detached,
    /// The reader of standard output has closed it. A shell reports the same code for SIGPIPE.
    BrokenPipe,
    /// The exit code of the process that the command waited for.
    Process(u8),
}

/// The codes with their meaning, for `drover help exit-codes`.
pub(crate) const TABLE: &str =
    "  0  success; `status NAME`: it is active; `why NAME`: all instances are up, or the framework has offers
  1  failure; `plan`: something would change
  2  the command line, or a definition in a file it names, is invalid; or the command must be confirmed with --yes
  3  `status NAME`: it is not active; `why NAME`: not all instances are up, or the framework has no offers;
     `plan --without`: something would wait for its data
  4  no such app, job, task or node, or the name is ambiguous
  5  no node offers what the task needs; `plan --fits`: something does not fit; `plan --without`: something would fail
  6  the deployment or the rehearsal has failed or was cancelled, or an app of it keeps failing
 69  no leader, or no master can be reached
 77  permission denied
124  timeout, or a rollout waits for `apps promote` or `apps resume`; the change continues in the cluster
130  interrupted by ^C; the change continues in the cluster
141  the reader of standard output has closed it, as `head` does

`apps run`, `jobs run --wait`, and `logs -f` of a task or a run exit with the code of its process (128 + N for signal N).
`exec` exits with the code of its command, and with 255 if drover fails.";

impl Exit {
    /// The number.
    pub(crate) fn code(self) -> u8 {
        match self {
            Self::Ok => 0,
            Self::Failed | Self::Changes => 1,
            Self::Usage => 2,
            Self::NotActive => 3,
            Self::NotFound => 4,
            Self::CannotPlace => 5,
            Self::DeploymentFailed => 6,
            Self::Unavailable => 69,
            Self::NotPermitted => 77,
            Self::TimedOut => 124,
            Self::Detached => 130,
            Self::BrokenPipe => 141,
            Self::Process(code) => code,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        ExitCode::from(exit.code())
    }
}

/// Why a command failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Failure {
    /// Exit code.
    pub(crate) exit: Exit,
    /// What failed. Empty if standard output is closed: nothing is printed then.
    pub(crate) error: String,
    /// The causes, one line each.
    pub(crate) because: Vec<String>,
    /// A command that helps.
    pub(crate) remedy: Option<String>,
    /// Identifies the kind of failure, such as `D1004`.
    pub(crate) code: Option<String>,
    /// The special case of that code.
    pub(crate) reason: Option<ProblemReason>,
    /// The mistakes that the masters have found in the request. They are printed after the causes.
    pub(crate) faults: Box<[ValidationError]>,
}

impl Failure {
    /// A failure with this text.
    pub(crate) fn new(exit: Exit, error: impl Into<String>) -> Self {
        Self { exit, error: error.into(), because: Vec::new(), remedy: None, code: None, reason: None, faults: Box::default() }
    }

    /// The reader of standard output has closed it. The command ends without a message.
    pub(crate) fn broken_pipe() -> Self {
        Self::new(Exit::BrokenPipe, "")
    }

    /// Writing to standard output failed.
    pub(crate) fn output_failed(error: &std::io::Error) -> Self {
        match error.kind() {
            std::io::ErrorKind::BrokenPipe => Self::broken_pipe(),
            _ => Self::new(Exit::Failed, "standard output cannot be written").caused_by(error),
        }
    }

    /// Adds a cause.
    #[must_use]
    pub(crate) fn because(mut self, line: impl fmt::Display) -> Self {
        self.because.push(line.to_string());
        self
    }

    /// Adds the error and its sources as a cause.
    #[must_use]
    pub(crate) fn caused_by(self, error: &dyn std::error::Error) -> Self {
        let mut text = error.to_string();
        let mut source = error.source();
        while let Some(cause) = source {
            let cause_text = cause.to_string();
            // Some libraries repeat the source in their own text.
            if !text.contains(&cause_text) {
                text.push_str(": ");
                text.push_str(&cause_text);
            }
            source = cause.source();
        }
        self.because(text)
    }

    /// Sets the command that helps.
    #[must_use]
    pub(crate) fn remedy(mut self, remedy: impl Into<String>) -> Self {
        self.remedy = Some(remedy.into());
        self
    }

    /// Sets the code.
    #[must_use]
    pub(crate) fn code(mut self, code: &str) -> Self {
        self.code = Some(code.to_owned());
        self
    }

    /// Whether the same request may succeed a moment later.
    pub(crate) fn is_transient(&self) -> bool {
        self.exit == Exit::Unavailable
    }

    /// The lines for standard error.
    pub(crate) fn render(&self, red: impl Fn(&str) -> String) -> String {
        if self.error.is_empty() {
            return String::new();
        }
        let mut text = format!("{} {}\n", red("error:"), hanging(&self.error, 7));
        let faults = self.faults.iter().map(|fault| format!("{}: {}", fault.path, fault.message));
        for line in self.because.iter().cloned().chain(faults) {
            text.push_str(&format!("because: {}\n", hanging(&line, 9)));
        }
        if let Some(remedy) = &self.remedy {
            text.push_str(&format!("try: {}\n", hanging(remedy, 5)));
        }
        if let Some(code) = &self.code {
            text.push_str(&format!("code: {code}\n"));
        }
        text
    }
}

impl From<(Exit, Problem)> for Failure {
    fn from((exit, problem): (Exit, Problem)) -> Self {
        let mut failure = Self::new(exit, problem.error);
        failure.because.extend(problem.because);
        (failure.reason, failure.faults) = (problem.reason, problem.validation_errors.into());
        failure.remedy = problem.remedy;
        failure.code = Some(problem.code).filter(|code| !code.is_empty());
        failure
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_shows_error_cause_remedy_and_code() {
        let failure =
            Failure::new(Exit::NotFound, "no app '/x'").because("there are 3").remedy("drover apps list").code("D1004");
        assert_eq!(
            failure.render(str::to_owned),
            "error: no app '/x'\nbecause: there are 3\ntry: drover apps list\ncode: D1004\n"
        );
        assert_eq!(Failure::broken_pipe().render(str::to_owned), "");
    }

    #[test]
    fn every_code_is_in_the_table() {
        for exit in [
            Exit::Ok,
            Exit::Failed,
            Exit::Usage,
            Exit::NotActive,
            Exit::NotFound,
            Exit::CannotPlace,
            Exit::DeploymentFailed,
            Exit::Unavailable,
            Exit::NotPermitted,
            Exit::TimedOut,
            Exit::Detached,
            Exit::BrokenPipe,
        ] {
            assert!(TABLE.lines().any(|line| line.starts_with(&format!("{:>3}  ", exit.code()))), "{exit:?}");
        }
    }
}
