//! Who names each stored content, and whose size it counts for. A content counts once, for the first of its holders.

use crate::model::ids::{AppId, ContentHash, JobName};
use crate::model::table::Table;
use imbl::OrdSet;

/// Something that keeps contents in the state. Versions are last, so a content only counts as removable if nothing else names it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::state) enum Holder {
    /// The definition of an app, its tasks, and what a deployment would restore.
    App(AppId),
    /// The definition of a job, and its tasks.
    Job(JobName),
    /// The tasks of frameworks.
    Frameworks,
    /// The kept versions of an app.
    Versions(AppId),
}

/// The bytes of a content now count for another holder. `None`: for none.
pub(in crate::state) struct Transfer {
    pub(in crate::state) bytes: u64,
    pub(in crate::state) from: Option<Holder>,
    pub(in crate::state) to: Option<Holder>,
}

/// The holders of all stored contents.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::state) struct ContentCounts {
    uses: Table<ContentHash, Uses>,
    /// The contents without a holder. Empty between commands.
    unnamed: OrdSet<ContentHash>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Uses {
    bytes: u64,
    /// How often each holder names it; never zero.
    holders: Table<Holder, u64>,
}

impl ContentCounts {
    /// Adds a new content, which has no holder yet.
    pub(in crate::state) fn add(&mut self, hash: &ContentHash, bytes: u64) {
        self.uses.insert(hash.clone(), Uses { bytes, holders: Table::default() });
        self.unnamed.insert(hash.clone());
    }

    /// A holder names a content once more (`step` is 1) or once less (-1).
    pub(in crate::state) fn count(&mut self, hash: &ContentHash, holder: &Holder, step: i64) -> Option<Transfer> {
        let Uses { bytes, holders } = self.uses.get_mut(hash)?;
        let first = |holders: &Table<Holder, u64>| holders.first().map(|(holder, _)| holder.clone());
        let from = first(holders);
        match holders.get(holder).copied().unwrap_or(0).saturating_add_signed(step) {
            0 => holders.remove(holder),
            count => holders.insert(holder.clone(), count),
        };
        let to = first(holders);
        match (&from, &to) {
            _ if from == to => return None,
            (None, _) => _ = self.unnamed.remove(hash),
            (_, None) => _ = self.unnamed.insert(hash.clone()),
            (Some(_), Some(_)) => {}
        }
        Some(Transfer { bytes: *bytes, from, to })
    }

    /// Removes and returns one of the contents without a holder.
    pub(in crate::state) fn take_unnamed(&mut self) -> Option<ContentHash> {
        let hash = self.unnamed.get_min()?.clone();
        self.unnamed.remove(&hash);
        self.uses.remove(&hash);
        Some(hash)
    }
}
