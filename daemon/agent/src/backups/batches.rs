//! A backup in parts. `droverd transfer` writes the parts to a directory, and asks for each upload of it with a line of JSON. The agent
//! runs restic, and replies with a line that has the id of the snapshot, or `null` if the parent was of no use.
//!
//! The directory has a stub without content for each part that the parent snapshot has. If restic reads a stub, it saves zeros. So a
//! snapshot only counts if restic has counted exactly the stubs as unmodified, and exactly the other files as new.

use super::restic::Restic;
use drover_transport::batch::write_line;
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::sync::OnceLock;
use std::time::{Duration, Instant};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;
use tracing::warn;

/// restic has made a snapshot, but has had errors with some files, or with their versions in the parent.
const EXIT_INCOMPLETE: i32 = 3;

/// restic before 0.17 only prints this much of the id of a snapshot.
const SHORT_ID_BYTES: usize = 8;

/// What `droverd transfer` asks the agent to upload.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct BatchOfParts {
    /// The id of the snapshot that has the content of the stubs.
    pub parent: Option<String>,
    /// The number of stubs.
    pub stubs: u64,
    /// The number of the other files.
    pub new_files: u64,
    /// Their size.
    pub new_bytes: u64,
    /// Set if the directory has the whole backup.
    pub whole: Option<WholeBackup>,
}

/// A backup whose parts are complete.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct WholeBackup {
    /// The size of its archives.
    pub bytes: u64,
    /// The time since its moment.
    pub age: Duration,
    /// What was done to make it consistent.
    pub consistency: String,
}

/// Where restic saves parts from, and as what.
pub(super) struct Batches<'a> {
    pub(super) restic: &'a Restic<'a>,
    pub(super) directory: &'a Path,
    /// Those of the volumes, each of which is a directory in it.
    pub(super) names: &'a [&'a str],
    pub(super) host: &'a str,
    pub(super) tag: &'a str,
    pub(super) timeout: Duration,
}

/// A line of `restic backup --json`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Line {
    message_type: String,
    bytes_done: u64,
    files_new: u64,
    files_changed: u64,
    files_unmodified: u64,
    snapshot_id: String,
}

impl Batches<'_> {
    /// Uploads until a snapshot has the whole backup. Returns its id, and the moment of the backup.
    pub(super) async fn serve(&self, unit: &mut UnixStream) -> Result<(String, Instant, WholeBackup), String> {
        let (mut unit, mut line) = (BufReader::new(unit), Vec::new());
        loop {
            line.clear();
            // If it has stopped, it reports why.
            if unit.read_until(b'\n', &mut line).await.is_err() || !line.ends_with(b"\n") {
                return std::future::pending().await;
            }
            let batch: BatchOfParts = serde_json::from_slice(&line).map_err(|error| format!("a batch is invalid: {error}"))?;
            let asked_at = Instant::now();
            let (snapshot, mut reply) = (self.upload(&batch).await?, Vec::new());
            write_line(&snapshot, &mut reply);
            unit.get_mut().write_all(&reply).await.ok();
            if let Some((snapshot, whole)) = snapshot.zip(batch.whole) {
                return Ok((snapshot, asked_at.checked_sub(whole.age).unwrap_or(asked_at), whole));
            }
        }
    }

    /// `None` if the parent lacks something.
    async fn upload(&self, batch: &BatchOfParts) -> Result<Option<String>, String> {
        // Without `--force`, restic would choose a parent itself.
        let parent = batch.parent.as_ref().map_or_else(|| "--force".to_owned(), |id| format!("--parent={id}"));
        let (host, tag) = (format!("--host={}", self.host), format!("--tag={}", self.tag));
        let options = ["backup", "--json", "--ignore-inode", "--ignore-ctime", &parent, &host, &tag, "--"];
        let (arguments, summary) = ([&options[..], self.names].concat(), OnceLock::new());
        let read = |from| self.follow(from, batch.new_bytes, &summary);
        if let Err(why) = self.restic.read_in(self.directory, &arguments, self.timeout, read).await {
            let (status, errors) = self.restic.last_failure();
            if !batch.parent.as_deref().is_some_and(|parent| is_due_to(parent, status, &errors)) {
                return Err(why);
            }
            warn!("the previous backup is of no use, so all files are read: {why}");
            return Ok(None);
        }
        let summary = summary.get().ok_or("restic has printed no summary of the backup")?;
        let snapshot = summary.snapshot_of(batch);
        if snapshot.is_none() {
            warn!(?summary, ?batch, "restic has not reused the previous backup, so all files are read");
        }
        Ok(snapshot)
    }

    /// Counts the progress, and keeps the summary.
    async fn follow(&self, from: UnixStream, new_bytes: u64, summary: &OnceLock<Line>) -> Result<(), String> {
        let (mut lines, mut done) = (BufReader::new(from).split(b'\n'), 0);
        while let Some(line) = lines.next_segment().await.map_err(|error| error.to_string())? {
            let line: Line = serde_json::from_slice(&line).unwrap_or_default();
            let is_summary = line.message_type == "summary";
            // restic counts the stubs too.
            let now = if is_summary { u64::MAX } else { line.bytes_done };
            if now > done {
                self.restic.progress.advance((now.min(new_bytes) - done.min(new_bytes)) as usize);
                done = now;
            }
            if is_summary {
                summary.get_or_init(|| line);
            }
        }
        Ok(())
    }
}

impl Line {
    /// The id in a summary, if that proves that restic has read no stub.
    fn snapshot_of(&self, batch: &BatchOfParts) -> Option<String> {
        let is_id = self.snapshot_id.len() >= SHORT_ID_BYTES && self.snapshot_id.bytes().all(|byte| byte.is_ascii_hexdigit());
        let is_proved = (self.files_new, self.files_changed, self.files_unmodified) == (batch.new_files, 0, batch.stubs);
        (is_id && is_proved).then(|| self.snapshot_id.clone())
    }
}

/// Whether restic has failed because of the parent. Each version has other words for one that it cannot load, but all name it.
fn is_due_to(parent: &str, status: i32, errors: &str) -> bool {
    status == EXIT_INCOMPLETE || errors.contains(parent.get(..SHORT_ID_BYTES).unwrap_or(parent))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_only_counts_if_restic_has_read_no_stub() {
        let batch = BatchOfParts { parent: Some("308e21f7".to_owned()), stubs: 2, new_files: 1, new_bytes: 5, whole: None };
        for (summary, counts) in [
            (r#"{"files_new":1,"files_changed":0,"files_unmodified":2,"snapshot_id":"2ef5f580"}"#, true),
            // The parent has lost its blobs, or its trees.
            (r#"{"files_new":1,"files_changed":2,"files_unmodified":0,"snapshot_id":"2ef5f580"}"#, false),
            (r#"{"files_new":3,"files_changed":0,"files_unmodified":0,"snapshot_id":"2ef5f580"}"#, false),
            // restic could not open a stub, and has left it out.
            (r#"{"files_new":1,"files_changed":0,"files_unmodified":1,"snapshot_id":"2ef5f580"}"#, false),
            (r#"{"files_new":1,"files_changed":0,"files_unmodified":2}"#, false),
        ] {
            assert_eq!(serde_json::from_str::<Line>(summary).unwrap().snapshot_of(&batch).is_some(), counts, "{summary}");
        }
    }

    #[test]
    fn a_destination_that_fails_causes_no_full_backup() {
        for (status, errors, expected) in [
            (1, r#"Fatal: invalid id "308e21f7": no matching ID found for prefix "308e21f7""#, true),
            (1, r#"{"message_type":"exit_error","code":1,"message":"failed to load snapshot 308e21f7: corrupt"}"#, true),
            (3, "Warning: at least one source file could not be read", true),
            (1, "Fatal: unable to save snapshot: client.PutObject: Access Denied.", false),
        ] {
            assert_eq!(is_due_to("308e21f7aa", status, errors), expected, "{errors}");
        }
    }
}
