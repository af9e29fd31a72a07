//! The directory that restic saves. It has a directory for each volume, with the [parts](super::parts) of its archive.
//!
//! A new part is a file with its content. A part that the parent snapshot has is a *stub*: a file without blocks, with the name, the size
//! and the time by which restic recognises it, so that restic takes its content from the parent and does not open it. If restic reads a
//! stub all the same, it saves zeros. So an [`Upload`] must prove that it has not, and nothing builds on a snapshot without that proof.
//!
//! The new parts are uploaded in several batches if they would take too much space. Each snapshot is the parent of the next.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use super::parts::Part;
use crate::error::{Context, Error, Result};
use crate::partial::{check_snapshot_room, snapshot_room};
use crate::progress::Progress;

/// The time of modification of all parts, after 1970. File systems store it exactly.
const MODIFIED: Duration = Duration::from_secs(1_000_000_000);

/// The least bytes of a batch, and its least share of all before it. Each batch takes a second and leaves a snapshot.
const BATCH_BYTES_MIN: u64 = 8 << 20;
const BATCH_SHARE_MIN: u64 = 64;

/// What restic is to save.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    /// The id of the snapshot that has the stubs. Without one, there are none.
    pub parent: Option<String>,
    /// The number of stubs.
    pub stubs: u64,
    /// The number of files that the parent lacks.
    pub new_files: u64,
    /// Their size.
    pub new_bytes: u64,
    /// Set in the last batch: the size of the archives.
    pub total_bytes: Option<u64>,
}

/// Has restic save the directory, and returns the id of the snapshot. `None` unless restic has taken each stub from the parent.
pub type Upload<'a> = &'a dyn Fn(Batch) -> Result<Option<String>>;

pub(super) struct Outbox<'a> {
    directory: PathBuf,
    names: &'a [String],
    progress: &'a Progress,
    parent: Option<String>,
    /// The parts of the parent, and whether their stubs exist.
    saved: HashMap<Part, bool>,
    /// By group and index.
    new: HashMap<(u128, u64), Part>,
    new_bytes: u64,
    sent_bytes: u64,
    /// The number of batches so far.
    pub(super) batches: u32,
    /// Whether a batch has failed because the parent is of no use.
    pub(super) is_stale: bool,
}

impl<'a> Outbox<'a> {
    /// `parts`: all that `parent` has.
    pub(super) fn new(
        directory: PathBuf,
        names: &'a [String],
        parent: Option<String>,
        parts: impl Iterator<Item = Part>,
        progress: &'a Progress,
    ) -> Self {
        let (saved, new) = (parts.map(|part| (part, false)).collect(), HashMap::new());
        Self { directory, names, progress, parent, saved, new, new_bytes: 0, sent_bytes: 0, batches: 0, is_stale: false }
    }

    /// Adds a part, in place of a new one with the same group and index.
    pub(super) fn put(&mut self, part: Part, content: &[u8]) -> Result<()> {
        let slot = (part.group, part.index);
        if self.new.get(&slot) == Some(&part) {
            return Ok(());
        }
        if let Some(former) = self.new.remove(&slot) {
            self.new_bytes -= former.length;
            self.remove(&former)?;
        }
        if self.saved.contains_key(&part) {
            return Ok(());
        }
        check_snapshot_room(&self.directory, part.length)?;
        self.create(&part, 0o400, |mut file| file.write_all(content))?;
        self.new.insert(slot, part);
        self.new_bytes += part.length;
        self.progress.step(|numbers| numbers.bytes_written += part.length);
        Ok(())
    }

    /// Makes a batch if the new parts have `bytes_max`, or half of the space that they may take.
    pub(super) fn make_room(&mut self, bytes_max: u64, upload: Upload) -> Result<()> {
        let is_worth_it = self.new_bytes >= BATCH_BYTES_MIN.max(self.sent_bytes / BATCH_SHARE_MIN);
        if is_worth_it && self.new_bytes >= bytes_max.min(snapshot_room(&self.directory)?) {
            self.send(None, upload)?;
            for part in std::mem::take(&mut self.new).into_values() {
                self.remove(&part)?;
                self.saved.insert(part, false);
            }
            self.sent_bytes += std::mem::take(&mut self.new_bytes);
        }
        Ok(())
    }

    /// Makes the last batch, with exactly these parts. Returns the id of its snapshot.
    pub(super) fn finish(&mut self, parts: &HashSet<Part>, upload: Upload) -> Result<String> {
        let new = self.new.extract_if(|_, part| !parts.contains(part)).map(|(_, part)| part);
        let stubs = self.saved.extract_if(|part, _| !parts.contains(part)).filter_map(|(part, exists)| exists.then_some(part));
        new.chain(stubs).collect::<Vec<_>>().iter().try_for_each(|part| self.remove(part))?;
        if self.new.len() + self.saved.len() != parts.len() {
            return Err(Error::Failed("a part of the backup was lost before its upload".to_owned()));
        }
        self.send(Some(parts.iter().map(|part| part.length).sum()), upload)
    }

    fn send(&mut self, total_bytes: Option<u64>, upload: Upload) -> Result<String> {
        for (part, _) in self.saved.iter().filter(|(_, exists)| !**exists) {
            // Only a restic that writes a directory has the capability to read it.
            self.create(part, 0, |file| file.set_len(part.length))?;
        }
        self.saved.values_mut().for_each(|exists| *exists = true);
        self.names.iter().try_for_each(|name| std::fs::create_dir_all(self.directory.join(name))).of_state()?;
        let (stubs, new_files) = (self.saved.len() as u64, self.new.len() as u64);
        let (parent, new_bytes) = (self.parent.take().filter(|_| stubs > 0), self.new.values().map(|part| part.length).sum());
        self.parent = upload(Batch { parent, stubs, new_files, new_bytes, total_bytes })?;
        (self.is_stale, self.batches) = (self.parent.is_none(), self.batches + 1);
        let stale = || Error::Failed("restic does not find what it has just saved: run `restic check` there".to_owned());
        self.parent.clone().ok_or_else(stale)
    }

    fn create(&self, part: &Part, mode: u32, fill: impl FnOnce(&File) -> std::io::Result<()>) -> Result<()> {
        self.progress.step(|_| {});
        let path = self.path_of(part);
        let create = || File::options().write(true).create_new(true).mode(mode).open(&path);
        let file = match create() {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                std::fs::create_dir_all(path.parent().unwrap_or(&path)).and_then(|()| create())
            }
            file => file,
        };
        file.and_then(|file| fill(&file).and_then(|()| file.set_modified(UNIX_EPOCH + MODIFIED))).of_state()
    }

    fn remove(&self, part: &Part) -> Result<()> {
        self.progress.step(|_| {});
        std::fs::remove_file(self.path_of(part)).of_state()
    }

    fn path_of(&self, part: &Part) -> PathBuf {
        self.directory.join(&self.names[part.volume]).join(part.directory()).join(part.name())
    }
}
