//! Lines about the progress of a long transfer.

use crate::screen::Screen;
use crate::text;
use std::time::{Duration, Instant};

/// Time between two lines about the same step.
const INTERVAL: Duration = Duration::from_secs(3);

/// The progress of one volume.
pub(crate) struct Progress<'a> {
    screen: &'a Screen,
    name: &'a str,
    started: Instant,
    printed_at: Instant,
    step: String,
}

impl<'a> Progress<'a> {
    pub(crate) fn new(screen: &'a Screen, name: &'a str) -> Self {
        Self { screen, name, started: Instant::now(), printed_at: Instant::now(), step: String::new() }
    }

    /// Prints a line if the step is new, or if the last line is old. The step of a transfer that has only one is empty.
    pub(crate) fn report(&mut self, step: &str, line: impl FnOnce() -> String) {
        if step != self.step || self.printed_at.elapsed() >= INTERVAL {
            (self.step, self.printed_at) = (step.to_owned(), Instant::now());
            self.screen.notice(&format!("{}  {}  {}", self.name, line(), self.elapsed()));
        }
    }

    pub(crate) fn elapsed(&self) -> String {
        text::span(text::millis(self.started.elapsed()))
    }
}
