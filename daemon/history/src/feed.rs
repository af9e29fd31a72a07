//! What the history takes from applied commands. [`facts`] runs while the state is locked, so it only copies, and finds the simplest
//! changes. The writer compares the other definitions.

use crate::record::{Record, subject};
use drover_api::drover::{self as api, ChangeKind, RecordedChange, changed_fields};
use drover_api::notifier::NotifierDefinition;
use drover_api::{chronos, secret, v2};
use drover_core::event::{Event, EventKind};
use drover_core::ids::JobName;
use drover_core::notifier::Notifier;
use drover_core::state::{AppRecord, ClusterState, JobEntry, Replaced};
use drover_core::time::Timestamp;
use serde::Serialize;
use serde_json::Value;
use std::sync::Arc;

/// Most fields that a change names, and the most characters of each.
const FIELDS_MAX: usize = 50;
const FIELD_CHARS_MAX: usize = 200;

/// Something to write. Thousands may wait for the writer, so large variants are boxed.
pub(crate) enum Fact {
    Record(Box<Record>),
    Change(Box<Change>),
    /// Contains the subject of its records.
    JobRemoved(Vec<u8>),
}

/// An event that a principal has caused.
pub(crate) struct Change {
    event: Event,
    definitions: Definitions,
}

/// A definition before and after a command.
enum Definitions {
    None,
    App([Option<Arc<AppRecord>>; 2]),
    Job([Option<Arc<JobEntry>>; 2]),
    /// The paths of the members that differ.
    Compared(Vec<&'static str>),
    Notifier([Option<Arc<Notifier>>; 2]),
}

/// The facts of one command. `before` has the definitions before it, if a principal has requested it.
pub(crate) fn facts(before: Option<&Replaced>, after: &ClusterState, events: &[Event]) -> Vec<Fact> {
    let created_at = |state: &ClusterState, job: &JobName| state.jobs.get(job).map(|entry| entry.record.created_at);
    let mut facts = Vec::new();
    for event in events {
        facts.extend(match &event.kind {
            EventKind::RunChanged(run) if !run.is_live() && !run.is_skipped() => created_at(after, &run.job)
                .map(|created_at| Fact::Record(Box::new(Record::Run { created_at, run: run.clone() }))),
            EventKind::SlotsSkipped(slots) => created_at(after, &slots.job).map(|created_at| {
                Fact::Record(Box::new(Record::Skipped { created_at, at: event.at, by: event.by.clone(), slots: slots.clone() }))
            }),
            EventKind::JobRemoved(job) => {
                before.and_then(|before| before.job(job)).map(|entry| Fact::JobRemoved(subject(job, entry.record.created_at)))
            }
            _ => None,
        });
        let Some(before) = before else { continue };
        let definitions = match &event.kind {
            EventKind::AppChanged(app) => Definitions::App([before.app(&app.id), after.apps.share(&app.id)]),
            EventKind::AppRemoved(id) => Definitions::App([before.app(id), after.apps.share(id)]),
            EventKind::JobChanged(job) | EventKind::JobRemoved(job) => {
                let entries = [before.job(job), after.jobs.share(job)];
                let both = entries[0].as_ref().zip(entries[1].as_ref());
                let paths = both.and_then(|(before, after)| chronos::simple_changes(before, after));
                paths.map_or(Definitions::Job(entries), Definitions::Compared)
            }
            EventKind::NotifierChanged { name, .. } => {
                Definitions::Notifier([before.notifier(name), after.notifiers.share(name)])
            }
            // These follow from a change that has an event of its own, or a framework causes them by connecting.
            EventKind::TaskChanged(_)
            | EventKind::HealthChanged { .. }
            | EventKind::DeploymentStarted(_)
            | EventKind::DeploymentStepSucceeded(_)
            | EventKind::DeploymentSucceeded(_)
            | EventKind::FrameworkSubscribed(_)
            | EventKind::FrameworkDisconnected(_) => continue,
            _ => Definitions::None,
        };
        facts.push(Fact::Change(Box::new(Change { event: event.clone(), definitions })));
    }
    facts
}

impl Change {
    pub(crate) fn at(&self) -> Timestamp {
        self.event.at
    }

    /// `index`: that of its entry.
    pub(crate) fn into_recorded(self, index: u64) -> RecordedChange {
        let (event, definitions) = (api::Event::new(index, &self.event), self.definitions);
        let mut recorded = RecordedChange { event, change: None, fields: Vec::new(), instances_from: None, instances_to: None };
        // Hidden values are compared too. Only the paths are kept, which every viewer sees.
        secret::reveal(true, || match definitions {
            Definitions::None => {}
            Definitions::App(records) => {
                let [from, to] = records.each_ref().map(|record| record.as_ref().map(|record| record.app.instances));
                if from != to {
                    (recorded.instances_from, recorded.instances_to) = (from, to);
                }
                let both = records[0].as_ref().zip(records[1].as_ref());
                match both.and_then(|(before, after)| v2::app::simple_changes(&before.app, &after.app)) {
                    Some(paths) => record_paths(&mut recorded, paths),
                    None => compare(&mut recorded, &records, |record| lines(&v2::app::App::whole_definition(&record.app))),
                }
            }
            Definitions::Job(entries) => {
                compare(&mut recorded, &entries, |entry| lines(&chronos::job(entry, chronos::Version::Two)));
            }
            Definitions::Compared(paths) => record_paths(&mut recorded, paths),
            Definitions::Notifier(notifiers) => {
                compare(&mut recorded, &notifiers, |notifier| lines(&NotifierDefinition::from(notifier)));
            }
        });
        recorded
    }
}

fn record_paths(recorded: &mut RecordedChange, paths: Vec<&str>) {
    (recorded.change, recorded.fields) = (Some(ChangeKind::Update), paths.into_iter().map(str::to_owned).collect());
}

fn compare<T>(recorded: &mut RecordedChange, definitions: &[Option<Arc<T>>; 2], show: fn(&T) -> Vec<u8>) {
    recorded.change = Some(match definitions {
        [_, None] => ChangeKind::Remove,
        [None, _] => ChangeKind::Create,
        [Some(before), Some(after)] => {
            let (before, after) = (show(before), show(after));
            let (before, after) = members(&before, &after);
            let fields = changed_fields(&without(&before, &after), &without(&after, &before));
            let paths = fields.iter().take(FIELDS_MAX).map(|field| field.path.chars().take(FIELD_CHARS_MAX).collect());
            recorded.fields = paths.collect();
            ChangeKind::Update
        }
    });
}

/// An object as a line of JSON for each member. Most are equal in two definitions, and to compare their text is ten times faster than
/// to compare values.
fn lines(object: &impl Serialize) -> Vec<u8> {
    let mut text = drover_json::to_lines(object);
    text.pop();
    text.remove(0);
    text
}

/// The members in two results of [`lines`], without those with which both begin and end.
fn members<'a>(before: &'a [u8], after: &'a [u8]) -> (Vec<&'a [u8]>, Vec<&'a [u8]>) {
    const STEP: usize = 16;
    let is_break = |byte: &u8| *byte == b'\n';
    let equal = before.as_chunks::<STEP>().0.iter().zip(after.as_chunks().0).take_while(|(a, b)| a == b).count() * STEP;
    let start = before[..equal].iter().rposition(is_break).map_or(0, |at| at + 1);
    let (before, after) = (&before[start..], &after[start..]);
    let ends = before.as_rchunks::<STEP>().1.iter().rev().zip(after.as_rchunks().1.iter().rev());
    let equal = ends.take_while(|(a, b)| a == b).count() * STEP;
    let end = before[before.len() - equal..].iter().position(is_break).map_or(0, |at| equal - at);
    let split = |text: &'a [u8]| text[..text.len() - end].split(is_break).filter(|line| !line.is_empty()).collect();
    (split(before), split(after))
}

/// The object of those `members` that are not among the `others`.
fn without(members: &[&[u8]], others: &[&[u8]]) -> Value {
    let mut json = Vec::with_capacity(512);
    json.push(b'{');
    for (at, member) in members.iter().enumerate() {
        if others.get(at) != Some(member) && !others.contains(member) {
            json.extend((json.len() > 1).then_some(b','));
            json.extend_from_slice(member);
        }
    }
    json.push(b'}');
    drover_json::from_slice(&json).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::app::{App, Program};
    use drover_core::ids::AppId;
    use drover_core::job::JobRecord;
    use serde_json::json;

    #[test]
    fn only_members_that_differ_are_parsed() {
        let text = "},\n\"a\":[\\";
        let before = json!({"a": text, "b": {"c": [1, {"d": text}], "e": 2}, "f": [1, 2], "g": 1});
        let after = json!({"b": {"c": [1, {"d": text}], "e": 3}, "f": [1, 2], "g": 1, "h": null});
        let (before, after) = (lines(&before), lines(&after));
        let (before, after) = members(&before, &after);
        assert_eq!(without(&before, &after), json!({"a": text, "b": {"c": [1, {"d": text}], "e": 2}}));
        assert_eq!(without(&after, &before), json!({"b": {"c": [1, {"d": text}], "e": 3}, "h": null}));
        assert_eq!(without(&after, &after), json!({}));
    }

    #[test]
    fn simple_changes_of_a_job_are_those_of_its_view() {
        let entry = |changes: &[&Value]| {
            let mut definition = json!({"name": "etl", "command": "a", "schedule": "R/2099-01-01T00:00:00Z/P1D"});
            changes
                .iter()
                .flat_map(|change| change.as_object().unwrap())
                .for_each(|(key, value)| definition[key] = value.clone());
            let job = chronos::read_job(&definition, chronos::Kind::Scheduled, Timestamp(0)).unwrap();
            JobEntry { job, record: JobRecord::default() }
        };
        let changes = json!([{}, {"command": "b"}, {"cpus": 2}, {"mem": 1}, {"disk": 1}, {"gpus": 1}, {"shell": false}, {"arguments": ["x"]}]);
        let changes = changes.as_array().unwrap();
        let mut entries: Vec<JobEntry> = changes.iter().flat_map(|a| changes.iter().map(move |b| entry(&[a, b]))).collect();
        entries.push(JobEntry { record: JobRecord { next: Some(Timestamp(5)), ..JobRecord::default() }, ..entry(&[]) });
        let (last_success, last_error) = (Some(Timestamp(1)), Some(Timestamp(2)));
        let record = JobRecord {
            success_count: 1,
            error_count: 1,
            errors_since_success: 1,
            last_success,
            last_error,
            ..JobRecord::default()
        };
        entries.push(JobEntry { record, ..entry(&[]) });
        let view = |entry| serde_json::to_value(chronos::job(entry, chronos::Version::Two)).unwrap();
        let mut found = std::collections::BTreeSet::new();
        for (before, after) in entries.iter().flat_map(|before| entries.iter().map(move |after| (before, after))) {
            let Some(paths) = chronos::simple_changes(before, after) else { continue };
            let fields = changed_fields(&view(before), &view(after));
            assert_eq!(paths, fields.iter().map(|field| &field.path).collect::<Vec<_>>());
            found.extend(paths);
        }
        assert_eq!(Vec::from_iter(found), ["/command", "/cpus", "/disk", "/gpus", "/mem"]);
    }

    #[test]
    fn simple_changes_of_an_app_are_those_of_its_view() {
        let changes: [fn(&mut App); 11] = [
            |_| (),
            |app| app.program = Program::Shell("b".into()),
            |app| app.program = Program::Argv(vec!["b".into()]),
            |app| app.resources.cpus_milli = 2,
            |app| app.resources.mem_bytes = 1 << 30,
            |app| app.resources.disk_bytes = 1 << 30,
            |app| app.resources.gpus = 1,
            |app| app.instances = 2,
            |app| (app.version, app.last_scaling_at, app.last_config_change_at) = (Timestamp(1), Timestamp(2), Timestamp(3)),
            |app| app.user = Some("web".into()),
            |app| app.options.is_disk_enforced = true,
        ];
        let app = |changes: [&fn(&mut App); 2]| {
            let mut app = App::new(AppId::parse("/web").unwrap(), Program::Shell("a".into()));
            changes.iter().for_each(|change| change(&mut app));
            app
        };
        let pairs = changes.iter().enumerate().flat_map(|(at, a)| changes[at..].iter().map(move |b| [a, b]));
        let apps: Vec<App> = pairs.map(app).collect();
        let view = |app| serde_json::to_value(v2::app::App::whole_definition(app)).unwrap();
        let mut found = std::collections::BTreeSet::new();
        for (before, after) in apps.iter().flat_map(|before| apps.iter().map(move |after| (before, after))) {
            let Some(paths) = v2::app::simple_changes(before, after) else { continue };
            let fields = changed_fields(&view(before), &view(after));
            assert_eq!(paths, fields.iter().map(|field| &field.path).collect::<Vec<_>>());
            found.extend(paths);
        }
        assert_eq!(Vec::from_iter(found), ["/cmd", "/cpus", "/disk", "/gpus", "/instances", "/mem"]);
    }

    #[test]
    fn a_changed_member_is_found_at_every_position() {
        let object = |changed: usize, value: &str| -> Value {
            (0..12).map(|at| (format!("member-{at:02}"), json!(if at == changed { value } else { "the same" }))).collect()
        };
        for (changed, length) in (0..12).flat_map(|changed| (0..40).map(move |length| (changed, length))) {
            let (name, value) = (format!("member-{changed:02}"), "e".repeat(length));
            let (before, after) = (lines(&object(changed, "the same")), lines(&object(changed, &value)));
            let (before, after) = members(&before, &after);
            assert_eq!(
                (without(&before, &after), without(&after, &before)),
                (json!({&name: "the same"}), json!({&name: value}))
            );
        }
    }
}
