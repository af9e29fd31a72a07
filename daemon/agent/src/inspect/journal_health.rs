//! Whether the agent can read the journal. It checks that at its start, at intervals, and before it sends logs. It logs a
//! failure, and saves the reason for `drover doctor`, which has neither the agent's sandbox nor its libsystemd.

use crate::machine::findings;
use drover_api::agent::JOURNAL_ERROR_FILE;
use drover_systemd::journal_check;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tracing::warn;

/// Time between two checks if no logs are requested. On an idle node, each writes an entry.
const INTERVAL: Duration = Duration::from_secs(3600);

/// How long a result is used. The leader repeats the request for a followed stream every second.
const RESULT_KEPT: Duration = Duration::from_secs(10);

/// The result of the last check. Clones share it.
#[derive(Debug, Clone)]
pub(crate) struct JournalHealth {
    file: PathBuf,
    last: Arc<Mutex<Option<Checked>>>,
}

#[derive(Debug)]
struct Checked {
    at: Instant,
    error: Option<String>,
}

impl JournalHealth {
    /// Checks the journal now and at intervals, until all clones are dropped. `directory` is the agent's.
    pub(crate) fn start(directory: &Path) -> Self {
        let health = Self { file: directory.join(JOURNAL_ERROR_FILE), last: Arc::default() };
        let (file, last) = (health.file.clone(), Arc::downgrade(&health.last));
        tokio::spawn(async move {
            while let Some(health) = last.upgrade().map(|last| Self { file: file.clone(), last }) {
                tokio::task::spawn_blocking(move || health.error());
                tokio::time::sleep(INTERVAL).await;
            }
        });
        health
    }

    /// Why the journal cannot be read, with the remedy. Blocks.
    pub(crate) fn error(&self) -> Option<String> {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        last.take_if(|last| last.at.elapsed() >= RESULT_KEPT);
        last.get_or_insert_with(|| self.check()).error.clone()
    }

    fn check(&self) -> Checked {
        let error = journal_check::check().err().map(|error| error.to_string());
        findings::save(&self.file, error.as_deref());
        if let Some(error) = &error {
            warn!("cannot read the journal, so the logs of this node's tasks are not available: {error}");
        }
        Checked { at: Instant::now(), error }
    }
}
