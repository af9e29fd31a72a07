//! Who has changed what: the record of changes, and the response to a request for them.

use crate::reader::{Cursor, Reader};
use crate::record::{CHANGES, Changes, Position, Record};
use drover_api::drover::{ApiVersion, RecordedChange, RecordedChanges};
use drover_core::model::time::{Millis, Timestamp};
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

impl Changes {
    /// Most changes in one record.
    pub(crate) const MAX: usize = 64;

    /// The changes of a record are made within this time, as are usually all those of an entry. It is part of the format: a search by time
    /// starts this much earlier, and cursors need the same records on each master.
    pub(crate) const SPAN: Millis = Millis(100);

    /// `list` is not empty.
    pub(crate) fn new(list: &[RecordedChange]) -> Self {
        let mut names = String::new();
        for RecordedChange { event, .. } in list {
            for (name, end) in [(&event.app, '\t'), (&event.job, '\t'), (&event.by, '\n')] {
                names.extend(name.as_deref().unwrap_or_default().lines());
                names.push(end);
            }
        }
        // The commands of `exec` are hidden when a viewer's response is encoded.
        let encoded = drover_api::secret::reveal(true, || drover_core::model::json::to_raw_value(list));
        Self { at: Timestamp(list[0].event.at.millis()), names, list: encoded }
    }
}

impl Reader {
    /// A page of changes.
    pub fn changes(&self, filter: &ChangeFilter, now: Timestamp) -> RecordedChanges {
        let decode = |at: Timestamp, _tie: &str, value: &[u8]| {
            Some((at, Position::decode(value)?, str::from_utf8(value.get(Position::BYTES..)?).ok()?.to_owned()))
        };
        let matches = |names: &str| {
            let mut pairs = names.splitn(3, '\t').zip([&filter.app, &filter.job, &filter.by]);
            pairs.all(|(name, wanted)| wanted.as_deref().is_none_or(|wanted| wanted == name))
        };
        let (mut changes, mut last, mut next) = (Vec::new(), None, None);
        let starts = filter.times.start - Changes::SPAN..filter.times.end;
        'page: for (at, first, names) in self.scan(CHANGES.to_vec(), starts, filter.before.as_ref(), decode) {
            let (lines, mut list) = (names.lines().collect::<Vec<_>>(), None);
            for number in (0..lines.len()).rev().filter(|number| matches(lines[*number])) {
                let cursor = Cursor { at, tie: Position(first.0, first.1.saturating_add(number as u32)).tie() };
                if filter.before.as_ref().is_some_and(|before| cursor >= *before) {
                    continue;
                }
                let change = list.get_or_insert_with(|| self.changes_at(first).unwrap_or_default()).get(number);
                let Some(change) = change.filter(|change| filter.times.contains(&Timestamp(change.event.at.millis()))) else {
                    continue;
                };
                if changes.len() == filter.limit {
                    next = last;
                    break 'page;
                }
                last = Some(cursor);
                changes.push(change.clone());
            }
        }
        RecordedChanges {
            api_version: ApiVersion,
            changes,
            next: next.as_ref().map(Cursor::to_string),
            incomplete_until: self.incomplete_until(filter.times.start, now),
        }
    }

    fn changes_at(&self, position: Position) -> Option<Vec<RecordedChange>> {
        let Record::Changes(changes) = self.record(position)? else { return None };
        self.read(|_| Ok(serde_json::from_str(changes.list.get())?))
    }
}
