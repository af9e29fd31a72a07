//! The masters named by the last leader. They are saved, because the configured masters may no longer exist after a
//! restart.

use drover_files::Durability;
use drover_transport::client::is_address;
use std::io;
use std::path::{Path, PathBuf};
use tokio::sync::watch;
use tracing::warn;

/// Most masters that are saved. A cluster has at most seven, and may replace all of them while an agent is offline.
const MASTERS_MAX: usize = 16;

/// The file of masters, one address per line.
#[derive(Debug)]
pub(crate) struct LearnedMasters {
    path: PathBuf,
    masters: watch::Sender<Vec<String>>,
}

impl LearnedMasters {
    /// Reads the file in `directory`. An unreadable file is ignored, because the configuration and the identity also
    /// name masters.
    pub(crate) fn open(directory: &Path) -> Self {
        let path = directory.join("masters");
        let text = match std::fs::read_to_string(&path) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            Err(error) => {
                warn!("cannot read the saved masters from {}: {error}", path.display());
                String::new()
            }
        };
        Self { path, masters: watch::Sender::new(bounded(text.lines().map(str::to_owned))) }
    }

    /// The saved addresses, with the leader's first.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.masters.borrow().clone()
    }

    /// The addresses and their changes.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Vec<String>> {
        self.masters.subscribe()
    }

    /// Stores the masters that `leader` has named. Returns the new list if it has to be saved.
    pub(crate) fn learn(&mut self, leader: &str, masters: &[String]) -> Option<Unsaved> {
        let learned = bounded([leader].into_iter().chain(masters.iter().map(String::as_str)).map(str::to_owned));
        if learned == *self.masters.borrow() {
            return None;
        }
        self.masters.send_replace(learned);
        Some(Unsaved { path: self.path.clone(), masters: self.subscribe() })
    }
}

/// A list that is not saved yet.
#[derive(Debug)]
pub(crate) struct Unsaved {
    path: PathBuf,
    masters: watch::Receiver<Vec<String>>,
}

impl Unsaved {
    /// Writes and syncs the newest list. After a failure the next start may only take longer to find the leader.
    pub(crate) fn save(self) {
        // Saves run in the background, in any order, and share their draft.
        static SAVING: std::sync::Mutex<()> = std::sync::Mutex::new(());
        let _only_writer = SAVING.lock();
        let (text, draft) = (self.masters.borrow().join("\n") + "\n", self.path.with_extension("new"));
        if let Err(error) = drover_files::replace(&self.path, &draft, 0o666, Durability::Content, text.as_bytes()) {
            warn!("cannot save the masters to {}: {error}", self.path.display());
        }
    }
}

fn bounded(masters: impl Iterator<Item = String>) -> Vec<String> {
    let mut kept = Vec::new();
    for master in masters.filter(|master| is_address(master)) {
        if kept.len() < MASTERS_MAX && !kept.contains(&master) {
            kept.push(master);
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn learned_masters_are_kept_across_restarts() {
        let directory = tempfile::tempdir().unwrap();
        let masters: Vec<String> = (1..=20).map(|n| format!("n{n}:7071")).collect();
        let mut learned = LearnedMasters::open(directory.path());
        assert!(learned.addresses().is_empty());
        learned.learn("n3:7071", &masters).expect("something new").save();
        assert!(learned.learn("n3:7071", &masters).is_none());

        let again = LearnedMasters::open(directory.path());
        assert_eq!(again.addresses()[..3], ["n3:7071", "n1:7071", "n2:7071"]);
        assert_eq!(again.addresses().len(), MASTERS_MAX);

        std::fs::write(directory.path().join("masters"), "n1:7071\n\0\0\nn2:70").unwrap();
        assert_eq!(LearnedMasters::open(directory.path()).addresses(), ["n1:7071", "n2:70"]);
    }

    #[test]
    fn a_late_save_does_not_bring_an_older_list_back() {
        let directory = tempfile::tempdir().unwrap();
        let mut learned = LearnedMasters::open(directory.path());
        let late = learned.learn("n1:7071", &[]).unwrap();
        learned.learn("n2:7071", &[]).unwrap().save();
        late.save();
        assert_eq!(LearnedMasters::open(directory.path()).addresses(), ["n2:7071"]);
    }
}
