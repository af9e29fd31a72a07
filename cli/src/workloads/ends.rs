//! How the last instances of an app have ended, for `status`, `apps show` and `why`.

use crate::names::short_task;
use crate::screen::{StatusDot, Style};
use crate::text;
use drover_api::drover::End;
use jiff::Timestamp;

/// Most ends that are printed, besides an older failure. `-o json` has all of them.
const SHOWN_MAX: usize = 3;

/// One line for each of the newest ends, and one for each note that a newer end lacks.
pub(super) fn render(ends: &[End], style: Style, now: Timestamp) -> String {
    let last_failure = ends.iter().position(|end| end.outcome == "failed");
    let shown = ends.iter().enumerate().filter(|(index, _)| *index < SHOWN_MAX || Some(*index) == last_failure);
    let (mut out, mut notes) = (String::new(), Vec::new());
    for (_, end) in shown {
        let dot = if matches!(end.outcome.as_str(), "stopped" | "finished") { StatusDot::Off } else { StatusDot::Bad };
        let attempt = end.attempts.filter(|count| *count > 1).map(|count| format!(", attempt {count}")).unwrap_or_default();
        let message = if end.message.is_empty() { String::new() } else { format!(": {}", text::hanging(&end.message, 6)) };
        let (task, ago) = (short_task(&end.task), text::relative(end.at, now));
        out.push_str(&format!("  {} {task} {} on {}, {ago}{attempt}{message}\n", style.dot(dot), end.outcome, end.node));
        for note in end.notes.iter().map(|note| format!("at its start: {note}")).chain(end.advice.clone()) {
            if !notes.contains(&note) {
                out.push_str(&format!("      {note}\n"));
                notes.push(note);
            }
        }
    }
    if out.is_empty() { out } else { format!("  Last ends:\n{out}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;
    use serde_json::json;

    #[test]
    fn the_newest_ends_and_the_last_failure_are_printed_with_each_note_once() {
        let end = |task: &str, outcome: &str, message: &str, attempts: u32| {
            let at = "2026-11-22T10:00:00.000Z";
            let end = json!({
                "task": task, "node": "n1", "version": at, "at": at, "outcome": outcome, "state": "killed", "message": message,
                "attempts": attempts, "notes": ["it runs as root"], "advice": (outcome == "killed").then_some("raise it"),
            });
            serde_json::from_value::<End>(end).unwrap()
        };
        let stopped = end("db.2", "stopped", "", 0);
        let ends =
            [end("db.1", "killed", "late", 0), stopped.clone(), stopped.clone(), stopped, end("db.3", "failed", "exit 1", 4)];
        let text = render(&ends, PLAIN, "2026-11-22T10:02:00Z".parse().unwrap());
        let (bad, off) = (PLAIN.dot(StatusDot::Bad), PLAIN.dot(StatusDot::Off));
        let stopped = format!("  {off} db.2 stopped on n1, 2min ago\n").repeat(2);
        let first = format!("  {bad} db.1 killed on n1, 2min ago: late\n      at its start: it runs as root\n      raise it\n");
        assert_eq!(text, format!("  Last ends:\n{first}{stopped}  {bad} db.3 failed on n1, 2min ago, attempt 4: exit 1\n"));
        assert_eq!(render(&[], PLAIN, Timestamp::UNIX_EPOCH), "");
    }
}
