//! The repositories of restores that the state does not name, above all while they are planned. A prune moves their data, so it gives way. restic can be interrupted at any time.

use drover_core::model::volumes::backup::BackupSubject;
use std::sync::{Arc, Weak};
use tokio::sync::watch;

#[derive(Default)]
pub(crate) struct Readers(watch::Sender<Vec<Weak<BackupSubject>>>);

impl Readers {
    /// The repository of a subject is read until the result is dropped.
    pub(crate) fn add(&self, subject: &BackupSubject) -> Arc<BackupSubject> {
        let reader = Arc::new(subject.clone());
        self.0.send_modify(|all| {
            all.retain(|other| other.strong_count() > 0);
            all.push(Arc::downgrade(&reader));
        });
        reader
    }

    /// Runs a prune until its repository is read. `None` in that case.
    pub(super) async fn unless_read<T>(&self, subject: &BackupSubject, prune: impl Future<Output = T>) -> Option<T> {
        let mut readers = self.0.subscribe();
        tokio::select! {
            biased;
            _ = readers.wait_for(|all| all.iter().filter_map(Weak::upgrade).any(|other| *other == *subject)) => None,
            result = prune => Some(result),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_restore_stops_a_prune_and_keeps_the_next_from_starting() {
        let (readers, subject) = (Readers::default(), &BackupSubject::Masters);
        let prune = readers.unless_read(subject, std::future::pending::<()>());
        let (pruned, restore) = tokio::join!(prune, async { readers.add(subject) });
        assert_eq!((pruned, readers.unless_read(subject, async {}).await), (None, None));
        drop(restore);
        assert_eq!(readers.unless_read(subject, async {}).await, Some(()));
    }
}
