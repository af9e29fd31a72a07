//! Compares the [list of problems](crate::views::problem_list) with those that have had a notice, while this master leads.
//!
//! ```text
//! in the list ── still there after its delay ──▶ SetProblem: `problem` ── absent for a minute ──▶ SetProblem: `resolved`
//! ```
//! The times are only in memory, so a new leader waits again. A problem does not end while the report that would show it is missing.

use crate::clock;
use crate::http::api::Api;
use crate::views;
use crate::views::problem_list::{Kind, Notified, Problems, Row};
use crate::work::proposals::propose_until_decided;
use drover_api::drover::{SubjectKind, Warning};
use drover_core::model::cluster::notice::{Cause, Notice, PROBLEMS_MAX, Subject};
use drover_core::model::cluster::notifier::{DOWN_AFTER_DEFAULT, LATE_AFTER_DEFAULT};
use drover_core::model::ids::{AppId, JobName};
use drover_core::model::tasks::health::replace_output;
use drover_core::model::time::{Millis, Now};
use drover_core::state::{ClusterState, Command};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The pause between two comparisons. In a large cluster it is this many times as long as one takes, up to half of [`CALM`].
const INTERVAL: Duration = Duration::from_secs(3);
const PAUSE_FACTOR: u32 = 50;

/// A problem has ended if it is absent for this time.
const CALM: Duration = Duration::from_secs(60);

/// Most problems of one kind that are examined.
const PER_KIND_MAX: usize = 200;

/// When this leader has first and last seen each problem, by the monotonic clock.
#[derive(Default)]
struct Sightings(BTreeMap<String, (Duration, Duration)>);

/// Never returns.
pub(super) async fn watch(api: &Arc<Api>) {
    let (mut sightings, mut pause) = (Sightings::default(), INTERVAL);
    loop {
        tokio::time::sleep(pause).await;
        let (_, state) = api.consensus.copy();
        let (shared, started) = (Arc::clone(api), Instant::now());
        let rows_max = |kind: Kind| if kind.notified() == Notified::Never { 0 } else { PER_KIND_MAX };
        let found = tokio::task::spawn_blocking(move || (views::problems(&shared, &state, rows_max), state));
        // The panic is in the log, and the next state may not cause one.
        let Ok((problems, state)) = found.await else { continue };
        pause = (started.elapsed() * PAUSE_FACTOR).clamp(INTERVAL, CALM / 2);
        for command in sightings.decide(&state, &problems, clock::time_and_monotonic()) {
            propose_until_decided(&api.consensus, INTERVAL, || command.clone()).await;
        }
    }
}

impl Sightings {
    fn decide(&mut self, state: &ClusterState, problems: &Problems, now: Now) -> Vec<Command> {
        let command = |key: &str, notice| Command::SetProblem { key: key.to_owned(), notice: Box::new(notice), at: now.time };
        let (mut commands, clock) = (Vec::new(), now.monotonic);
        for Row { kind, key, warning } in problems.by_harm() {
            let (first, last) = self.0.entry(key.clone()).or_insert((clock, clock));
            *last = clock;
            let (subject, age) = (subject_of(warning), Millis(clock.saturating_sub(*first).as_millis() as u64));
            let is_due = match kind.notified() {
                Notified::Immediately => true,
                Notified::IfItLasts => age >= delay_of(state, &subject) && state.alarm(&subject).is_none(),
                Notified::Never => false,
            };
            if is_due && !state.problems.contains_key(key) && state.has_addressees(&subject) {
                let notice = Notice { since: Some(now.time - age), ..Notice::new(subject, Cause::Problem, now.time) };
                let notice = notice.about(kind.code(), &warning.message, warning.remedy.as_deref());
                // The output of a check can have a secret, which the delivery does not recognise once it is cut off.
                let because = warning.because.as_deref().unwrap_or_default();
                commands.push(command(key, notice.because(replace_output(because, "").as_deref().unwrap_or(because))));
            }
        }
        commands.truncate(PROBLEMS_MAX.saturating_sub(state.problems.len()));
        for (key, start) in state.problems.iter() {
            let (_, last) = self.0.entry(key.clone()).or_insert((clock, clock));
            // The list has only the worst problem of what is down, late or lost.
            if problems.is_kept_open(key) || (!Kind::is_measured(key) && state.alarm(&start.subject).is_some()) {
                *last = clock;
            } else if clock >= *last + CALM {
                commands.push(command(key, Notice { cause: Cause::Resolved, at: now.time, ..start.clone().because("") }));
            }
        }
        self.0.retain(|_, (_, last)| clock < *last + CALM);
        commands
    }
}

fn subject_of(warning: &Warning) -> Subject {
    let subject = warning.subject.as_ref().and_then(|subject| match subject.kind {
        SubjectKind::App => AppId::parse(&subject.name).ok().map(Subject::App),
        SubjectKind::Job => JobName::parse(&subject.name).ok().map(Subject::Job),
        SubjectKind::Node => Some(Subject::Node(subject.name.clone())),
        _ => None,
    });
    subject.unwrap_or(Subject::Cluster)
}

/// The `notifyAfter` of a subject.
fn delay_of(state: &ClusterState, subject: &Subject) -> Millis {
    match subject {
        Subject::App(id) => state.apps.get(id).and_then(|record| record.app.notify.after).unwrap_or(DOWN_AFTER_DEFAULT),
        Subject::Job(name) => state.jobs.get(name).and_then(|entry| entry.job.notify.after).unwrap_or(LATE_AFTER_DEFAULT),
        Subject::Node(_) | Subject::Cluster => DOWN_AFTER_DEFAULT,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_api::drover::Severity;
    use drover_core::model::cluster::notice::Alarm;
    use drover_core::model::time::Timestamp;

    /// Each letter of `story` takes 30 s: the problem is there (`x`), absent (`.`), not reported (`?`), or beyond the limit of the list
    /// (`>`); or it is absent for a new leader (`L`), or from now on while its subject has an alarm (`A`). `writes` has its start (`+`) and its end (`-`).
    fn check(kind: Kind, covers: &str, story: &str, writes: &str) {
        let (mut state, mut sightings, mut written) = (ClusterState::at_newest_version(), Sightings::default(), String::new());
        let definition = serde_json::json!({"name": "ops", "webhook": "http://chat", "covers": [covers]});
        let notifier = drover_api::notifier::read_applied(&[definition]).0.remove(0);
        state.notifiers.insert(notifier.name.clone(), notifier);
        for (step, letter) in (0_u64..).zip(story.chars()) {
            let mut problems = if letter == '>' { Problems::new(|_| 0) } else { Problems::default() };
            match letter {
                'x' | '>' => {
                    problems.add(kind, vec![views::warning(SubjectKind::Node, "n1", Severity::Error, "bad".into())], Some)
                }
                '?' => problems.keep_open(kind, Some("n1")),
                'L' => sightings = Sightings::default(),
                'A' => {
                    let alarm = Alarm { since: Timestamp(0), is_notified: true, calm_since: None };
                    state.alarms.insert(Subject::Node("n1".into()).to_string(), alarm);
                }
                _ => {}
            }
            let now = Now { time: Timestamp(0) + Millis::from_secs(30 * step), monotonic: Duration::from_secs(30 * step) };
            let commands = sightings.decide(&state, &problems, now);
            for command in &commands {
                assert_eq!(state.apply(command).result, Ok(()));
                assert!(state.apply(command).result.is_err(), "a former leader has proposed the same");
                written.push(if state.problems.is_empty() { '-' } else { '+' });
            }
            written.extend(commands.is_empty().then_some(' '));
        }
        assert_eq!(written.trim_end(), writes, "{story}");
        assert_eq!(state.outbox.last_number as usize, writes.replace(' ', "").len());
    }

    #[test]
    fn only_the_start_and_the_true_end_of_a_covered_problem_are_written() {
        check(Kind::DiskFull, "/", "xxx..x", "+   -+");
        check(Kind::DiskFull, "/", "x.x.x.x", "+");
        check(Kind::DiskFull, "/", "x.L???x>>>x", "+");
        check(Kind::DiskFull, "/", "x.L..", "+   -");
        check(Kind::DiskFull, "/", "xA.x", "+ -+");
        check(Kind::DataNotKept, "/", "xA.x", "+");
        check(Kind::DiskFull, "/shop", "xxx...", "");
        check(Kind::NodeCutOff, "/", "xx..xx..", "");
        check(Kind::NodeCutOff, "/", "x.x..", "  + -");
        check(Kind::NodeCutOff, "/", "xxLxxx", "     +");
        check(Kind::NodeLost, "/", "xxxx", "");
    }
}
