//! Repeats an attempt while it fails for reasons that can pass by themselves, such as a machine that has not started yet.

use crate::exit::Failure;
use crate::screen::Screen;
use drover_api::drover::code;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Between two attempts.
const INTERVAL: Duration = Duration::from_secs(1);

/// How long a request that has met a change of the leader waits for the next one.
pub(crate) const HANDOVER_TIMEOUT: Duration = Duration::from_secs(15);

/// Why an attempt failed.
#[derive(Debug)]
pub(crate) enum AttemptError {
    /// A later attempt may succeed. There is at least one reason, and the most important one is the first.
    Temporary(Vec<Failure>),
    /// Every further attempt would fail too.
    Permanent(Failure),
}

impl From<Failure> for AttemptError {
    fn from(failure: Failure) -> Self {
        Self::Permanent(failure)
    }
}

impl AttemptError {
    /// Temporary only if one of the reasons can come from a change of the leader, so that a wrong address fails immediately.
    pub(crate) fn temporary_if_handover(reasons: Vec<Failure>) -> Self {
        match reasons.iter().any(|reason| matches!(reason.code.as_deref(), Some(code::NO_LEADER | code::UNKNOWN))) {
            true => Self::Temporary(reasons),
            false => Self::Permanent(combine(reasons)),
        }
    }
}

/// Makes attempts until one succeeds or fails permanently, and prints each reason for waiting once. No attempt starts after
/// `timeout`, so there is only one if it is zero.
pub(crate) async fn retry<T>(
    screen: &Screen,
    timeout: Option<Duration>,
    mut attempt: impl AsyncFnMut() -> Result<T, AttemptError>,
) -> Result<T, Failure> {
    let started = Instant::now();
    let mut printed = BTreeSet::new();
    loop {
        let reasons = match attempt().await {
            Ok(value) => return Ok(value),
            Err(AttemptError::Permanent(failure)) => return Err(failure),
            Err(AttemptError::Temporary(reasons)) => reasons,
        };
        if timeout.is_some_and(|timeout| started.elapsed() + INTERVAL > timeout) {
            return Err(combine(reasons));
        }
        for reason in reasons {
            let text = reason.render(|_| "waiting:".to_owned());
            if printed.insert(text.clone()) {
                screen.message(&text);
            }
        }
        tokio::time::sleep(INTERVAL).await;
    }
}

/// The first failure, with the first cause of each of the others.
pub(crate) fn combine(mut failures: Vec<Failure>) -> Failure {
    let mut first = failures.remove(0);
    for cause in failures.into_iter().filter_map(|other| other.because.into_iter().next()) {
        if !first.because.contains(&cause) {
            first.because.push(cause);
        }
    }
    first
}
