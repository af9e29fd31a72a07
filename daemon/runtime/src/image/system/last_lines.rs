//! The line that best explains the failure of each unit of a system.

use super::units::UNITS_MAX;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// A line with one of these words stays for that time, because many programs report their shutdown after their error.
const ERRORS: ([&str; 6], Duration) = (["error", "fatal", "fail", "panic", "denied", "cannot"], Duration::from_secs(5));

/// Clones share the lines. Each has the time until which it stays.
#[derive(Debug, Clone, Default)]
pub(super) struct LastLines(Arc<Mutex<BTreeMap<String, (String, Instant)>>>);

impl LastLines {
    pub(super) fn add(&self, unit: &str, line: &str) {
        let (unit, line, now) = (format!("{unit:.255}"), format!("{:.160}", line.trim()), Instant::now());
        let lower = line.to_ascii_lowercase();
        let is_error = ERRORS.0.iter().any(|word| lower.contains(word));
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() >= UNITS_MAX {
            all.clear();
        }
        if !line.is_empty() && (is_error || all.get(&unit).is_none_or(|(_, until)| *until <= now)) {
            all.insert(unit, (line, if is_error { now + ERRORS.1 } else { now }));
        }
    }

    /// The reason, followed by the line of this unit.
    pub(super) fn append_to(&self, reason: String, unit: &str) -> String {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.get(unit).map_or(reason.clone(), |(line, _)| format!("{reason}: {line}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_outlasts_the_lines_that_follow_it() {
        let lines = LastLines::default();
        for (unit, line) in
            [("a", "started"), ("a", "FATAL: no space"), ("a", "shut down"), ("b", "one"), ("b", "two\n"), ("b", "")]
        {
            lines.add(unit, line);
        }
        assert_eq!(
            ["a", "b", "c"].map(|unit| lines.append_to("why".into(), unit)),
            ["why: FATAL: no space", "why: two", "why"]
        );
    }
}
