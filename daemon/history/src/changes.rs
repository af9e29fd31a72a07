//! The response to a request for who has changed what.

use crate::reader::{Cursor, Reader};
use crate::record::{CHANGES, Position, Record};
use drover_api::drover::{ApiVersion, RecordedChanges};
use drover_core::time::Timestamp;
use std::ops::Range;

/// Which changes are requested.
#[derive(Debug, Clone)]
pub struct ChangeFilter {
    /// When they were made.
    pub times: Range<Timestamp>,
    /// Only those of this app.
    pub app: Option<String>,
    /// Only those of this job.
    pub job: Option<String>,
    /// Only those by this principal.
    pub by: Option<String>,
    /// Most changes in the page.
    pub limit: usize,
    /// The end of the previous page.
    pub before: Option<Cursor>,
}

impl Reader {
    /// A page of changes.
    pub fn changes(&self, filter: &ChangeFilter, now: Timestamp) -> RecordedChanges {
        let decode = |at: Timestamp, tie: &str, value: &[u8]| {
            let names = str::from_utf8(value.get(Position::BYTES..)?).ok()?.to_owned();
            Some((Cursor { at, tie: tie.to_owned() }, Position::decode(value)?, names))
        };
        let matches = |names: &str| {
            let mut pairs = names.splitn(3, '\n').zip([&filter.app, &filter.job, &filter.by]);
            pairs.all(|(name, wanted)| wanted.as_deref().is_none_or(|wanted| wanted == name))
        };
        let all = self.scan(CHANGES.to_vec(), filter.times.clone(), filter.before.as_ref(), decode);
        let mut found = all.filter(|(_, _, names)| matches(names));
        let page: Vec<_> = found.by_ref().take(filter.limit).collect();
        let changes = page.iter().filter_map(|(_, position, _)| match self.record(*position)? {
            Record::Change(change) => Some(*change),
            Record::Run { .. } | Record::Skipped { .. } => None,
        });
        RecordedChanges {
            api_version: ApiVersion,
            changes: changes.collect(),
            next: found.next().and(page.last()).map(|(cursor, ..)| cursor.to_string()),
            incomplete_until: self.incomplete_until(filter.times.start, now),
        }
    }
}
