//! The lines of HAProxy's configuration.

use std::fmt::Display;

/// Lines of HAProxy's configuration.
#[derive(Default)]
pub(super) struct Text(pub(super) String);

impl Text {
    pub(super) fn section(&mut self, line: impl Display) {
        self.0.push_str(&format!("{line}\n"));
    }

    pub(super) fn line(&mut self, line: impl Display) {
        self.0.push_str(&format!("    {line}\n"));
    }

    pub(super) fn lines(&mut self, lines: impl IntoIterator<Item = impl Display>) {
        lines.into_iter().for_each(|line| self.line(line));
    }
}
