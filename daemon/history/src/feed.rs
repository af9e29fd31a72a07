//! What the history takes from applied commands. [`facts`] runs while the state is locked, so it only copies and
//! measures. The writer compares the definitions.

use crate::record::{Record, subject};
use drover_api::drover::{self as api, ChangeKind, RecordedChange, changed_fields};
use drover_api::notifier::NotifierDefinition;
use drover_api::{chronos, secret, v2};
use drover_core::model::cluster::notifier::Notifier;
use drover_core::model::event::{Event, EventKind};
use drover_core::model::ids::JobName;
use drover_core::model::json::{json_bytes, to_value};
use drover_core::model::time::Timestamp;
use drover_core::state::{AppRecord, ClusterState, JobEntry, Replaced};
use serde_json::Value;
use std::sync::Arc;

/// Most fields that a change names, and the most characters of each.
const FIELDS_MAX: usize = 50;
const FIELD_CHARS_MAX: usize = 200;

/// What a fact takes in memory, however short its texts are.
const FACT_BYTES_MIN: u64 = 512;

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
                Definitions::Job([before.job(job), after.jobs.share(job)])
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

impl Fact {
    /// Approximately the memory that it keeps in use. The definition before a change does not count: it was in the state, or an earlier
    /// fact has counted it.
    pub(crate) fn bytes(&self) -> u64 {
        FACT_BYTES_MIN.max(match self {
            Self::Record(record) => json_bytes(record),
            Self::Change(change) => match &change.definitions {
                Definitions::Job([_, after]) => json_bytes(&after.as_deref()),
                Definitions::Notifier([_, after]) => json_bytes(&after.as_deref()),
                Definitions::App(_) | Definitions::None => change.event.bytes(),
            },
            Self::JobRemoved(_) => 0,
        })
    }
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
                compare(&mut recorded, &records, |record| to_value(&v2::app::App::whole_definition(&record.app)));
            }
            Definitions::Job(entries) => {
                compare(&mut recorded, &entries, |entry| to_value(&chronos::job(entry, chronos::Version::Two)));
            }
            Definitions::Notifier(notifiers) => {
                compare(&mut recorded, &notifiers, |notifier| to_value(&NotifierDefinition::from(notifier)));
            }
        });
        recorded
    }
}

fn compare<T>(recorded: &mut RecordedChange, definitions: &[Option<Arc<T>>; 2], show: fn(&T) -> Value) {
    recorded.change = Some(match definitions {
        [_, None] => ChangeKind::Remove,
        [None, _] => ChangeKind::Create,
        [Some(before), Some(after)] => {
            let fields = changed_fields(&show(before), &show(after));
            let paths = fields.iter().take(FIELDS_MAX).map(|field| field.path.chars().take(FIELD_CHARS_MAX).collect());
            recorded.fields = paths.collect();
            ChangeKind::Update
        }
    });
}
