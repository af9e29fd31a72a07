//! Replies to the leader's queries about the files of a task. Each query is one page of a file or of a directory, so nothing stays
//! open between two of them, however slow the reader is.
//!
//! The files are those of the [`sandbox`], and `stdout` and `stderr` ([`output`]) unless the task has files with these names.

mod output;
mod sandbox;

use drover_api::agent::{FileEntry, FileError, FileList, FilePage, FileQuery, NodeReply, PAGE_BYTES_MAX, names_in};
use drover_core::model::ids::TaskId;
use output::{Output, STDERR, STDOUT};
use sandbox::{Error, Sandbox};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

/// Queries that use the disk at a time. The others wait.
const READERS_MAX: usize = 4;

/// How long a query may take. The leader's timeout is longer, so that it receives the reason.
const QUERY_TIMEOUT: Duration = Duration::from_secs(4);

/// How long a directory or the journal is searched. A task decides how many entries they have.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(3);

/// Most entries in one list, and their size as JSON, in bytes. The leader accepts replies of 1 MiB.
const ENTRIES_MAX: usize = 2000;
const LIST_BYTES_MAX: usize = 768 << 10;

/// The files of this node's tasks.
#[derive(Clone)]
pub(crate) struct Files {
    /// The directory in which the service manager creates state directories.
    state_root: PathBuf,
    readers: Arc<Semaphore>,
}

impl Files {
    pub(crate) fn new(state_root: &str) -> Self {
        Self { state_root: state_root.into(), readers: Arc::new(Semaphore::new(READERS_MAX)) }
    }

    /// Replies to a query about a task of this node. `is_journal_late`: the journal may lack the last lines of a task.
    pub(crate) async fn reply(self, task: TaskId, path: String, query: FileQuery, is_journal_late: bool) -> NodeReply {
        let reply = async {
            let permit = self.readers.acquire_owned().await.expect("it is never closed");
            tokio::task::spawn_blocking(move || {
                // A read that is stuck in the kernel cannot be cancelled, so it keeps its permit.
                let _permit = permit;
                let deadline = Instant::now() + SEARCH_TIMEOUT;
                let output = || output::read(&task, is_journal_late, deadline);
                respond(&self.state_root, &task, &path, &query, output, deadline)
            })
            .await
        };
        let reason = match tokio::time::timeout(QUERY_TIMEOUT, reply).await {
            Ok(Ok(Ok(reply))) => return reply,
            Ok(Ok(Err(Error::Rejected(error)))) => return NodeReply::NoFile { error },
            Ok(Ok(Err(error))) => error.to_string(),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "its disk is too slow, or it reads too many files".to_owned(),
        };
        NodeReply::Failed { reason }
    }
}

fn respond(
    state_root: &Path,
    task: &TaskId,
    path: &str,
    query: &FileQuery,
    output: impl FnOnce() -> std::io::Result<Output>,
    deadline: Instant,
) -> Result<NodeReply, Error> {
    let names = names_in(path).map_err(|_| FileError::NotFound)?;
    let sandbox = Sandbox::open(state_root, task)?;
    let is_output = matches!(names[..], [STDOUT | STDERR]);
    match (query, sandbox.find(&names)) {
        (FileQuery::List { after }, Ok(found)) if found.is_directory() => {
            let outputs: &[&str] = if names.is_empty() { &[STDOUT, STDERR] } else { &[] };
            let all = found.names()?.chain(outputs.iter().map(|name| Ok(name.into())));
            let (names, more) = first_names(all, after.as_deref(), deadline)?;
            let mut output = Some(output);
            let entries = names.into_iter().filter_map(|(text, name)| match found.entry(&name) {
                Some(entry) => Some(entry),
                None if outputs.contains(&text.as_str()) => {
                    // The other entries are listed even if the journal cannot be read.
                    let output = output.take_if(|_| text == STDOUT).and_then(|read| read().ok());
                    Some(output.unwrap_or_default().entry(text, sandbox.entry()))
                }
                // It was removed in the meantime.
                None => None,
            });
            Ok(NodeReply::Files(fitting(entries, more)))
        }
        // As in Mesos, a file is an empty directory.
        (FileQuery::List { .. }, Ok(_)) => Ok(NodeReply::Files(FileList::default())),
        (FileQuery::List { .. }, Err(Error::Rejected(FileError::NotFound))) if is_output => {
            Ok(NodeReply::Files(FileList::default()))
        }
        (&FileQuery::Read { offset, length }, Ok(found)) => {
            Ok(NodeReply::File(found.read(offset, length.min(PAGE_BYTES_MAX))?))
        }
        (&FileQuery::Read { offset, length }, Err(Error::Rejected(FileError::NotFound))) if is_output => {
            let page: FilePage = match names[0] {
                STDOUT => output().map_err(Error::Journal)?.page(offset, length.min(PAGE_BYTES_MAX)),
                _ => Output::default().page(0, 0),
            };
            Ok(NodeReply::File(page))
        }
        (_, Err(error)) => Err(error),
    }
}

/// Names as text, by which they are ordered, and as they are on the disk.
type Names = BTreeSet<(String, OsString)>;

/// The first names after `after`, and whether there are more. Keeps only these in memory.
fn first_names(
    all: impl Iterator<Item = std::io::Result<OsString>>,
    after: Option<&str>,
    deadline: Instant,
) -> Result<(Names, bool), Error> {
    let (mut first, mut more) = (Names::new(), false);
    for name in all {
        if Instant::now() >= deadline {
            return Err(Error::TooManyEntries);
        }
        let name = name?;
        let text = name.to_string_lossy();
        if after.is_some_and(|after| *text <= *after) || (more && first.last().is_some_and(|(last, _)| *text > **last)) {
            continue;
        }
        first.insert((text.into_owned(), name));
        if first.len() > ENTRIES_MAX {
            first.pop_last();
            more = true;
        }
    }
    Ok((first, more))
}

/// As many entries as fit into a reply. A control character in a name takes six bytes there.
fn fitting(entries: impl Iterator<Item = FileEntry>, more: bool) -> FileList {
    let (mut list, mut bytes) = (FileList { entries: Vec::new(), more }, 0);
    for entry in entries {
        bytes += drover_core::model::json::json_bytes(&entry) as usize;
        if bytes > LIST_BYTES_MAX {
            return FileList { more: true, ..list };
        }
        list.entries.push(entry);
    }
    list
}

#[cfg(test)]
mod tests;
