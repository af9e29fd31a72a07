//! The store paths on this master's disk, as an uncompressed binary cache of Nix: `HASH.narinfo` and `HASH.nar`. All functions block.
//!
//! A path exists when its `narinfo` does, which is renamed into place after the archive is verified and persisted. A path whose archive
//! turns out to be corrupt is deleted, so that it is fetched or uploaded again.

use super::named::Named;
use super::narinfo::{self, hash_of};
use crate::config::ClosureLimits;
use bytes::Bytes;
use crc32fast::Hasher;
use drover_api::closures::{Piece, Splitter, nar_hash};
use drover_api::drover::PathInfo;
use itertools::Itertools;
use ring::digest::{Context, SHA256};
use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};
use tracing::{info, warn};

/// Received bytes and paths after which they are persisted. Raft's log must not wait for the disk to write gigabytes.
const BATCH_BYTES: u64 = 32 << 20;
const BATCH_PATHS: usize = 64;

/// Threads that sync the files of a batch. The file system then commits them together.
const SYNC_THREADS: usize = 8;

/// Bytes that are read at a time.
const CHUNK_BYTES: u64 = 512 << 10;

/// How long an offered path is not deleted for others. Its definition may be on its way.
const OFFER_PROTECTION: Duration = Duration::from_secs(600);

/// Marks the directory as a binary cache.
const CACHE_INFO: &str = "nix-cache-info";

#[derive(Debug, thiserror::Error)]
pub(crate) enum CacheError {
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    Full(String),
    #[error("cannot use the directory of the closures: {0}")]
    Disk(#[from] io::Error),
}

pub(super) struct Cache {
    directory: PathBuf,
    limits: ClosureLimits,
    /// Read from the disk when it is first used.
    index: Mutex<Option<Index>>,
}

#[derive(Default)]
struct Index {
    /// By the hash in the path's name.
    entries: HashMap<String, Entry>,
    bytes: u64,
}

struct Entry {
    info: PathInfo,
    checksum: u32,
    offered_at: Option<Instant>,
    /// Since when the state has named no path that leads to it. A restart forgets it, and so only delays the deletion.
    unnamed_since: Option<Instant>,
}

/// What a master has of a closure.
#[derive(Debug, Default)]
pub(super) struct Found {
    pub(super) infos: Vec<PathInfo>,
    pub(super) missing: Vec<String>,
}

/// The files of a path that is being received. They are deleted unless they were renamed.
struct Draft {
    info: PathInfo,
    checksum: Hasher,
    nar: (PathBuf, File),
    narinfo: (PathBuf, File),
}

/// An archive that is being sent.
pub(super) struct Archive {
    pub(super) info: PathInfo,
    file: io::Take<File>,
    stored_checksum: u32,
    checksum: Hasher,
}

impl Drop for Draft {
    fn drop(&mut self) {
        [&self.nar.0, &self.narinfo.0].into_iter().for_each(|file| remove(file));
    }
}

impl Index {
    fn get(&self, path: &str) -> Option<&Entry> {
        self.entries.get(path.get(11..43)?).filter(|entry| entry.info.path == path)
    }

    fn insert(&mut self, info: PathInfo, checksum: u32, offered_at: Option<Instant>) {
        self.bytes += info.nar_size;
        self.entries.insert(hash_of(&info.path).to_owned(), Entry { info, checksum, offered_at, unnamed_since: None });
    }

    /// Adds the closure of `roots` to `seen`, including paths that are missing. Returns the size of what it adds.
    fn reach(&self, roots: &[String], seen: &mut HashSet<String>) -> u64 {
        let (mut stack, mut bytes) = (roots.iter().collect_vec(), 0);
        while let Some(path) = stack.pop() {
            if !seen.contains(path)
                && seen.insert(path.clone())
                && let Some(entry) = self.get(path)
            {
                bytes += entry.info.nar_size;
                stack.extend(&entry.info.references);
            }
        }
        bytes
    }

    fn paths(&self, holds: impl Fn(&Entry) -> bool) -> Vec<String> {
        self.entries.values().filter(|entry| holds(entry)).map(|entry| entry.info.path.clone()).collect()
    }
}

impl Cache {
    pub(super) fn new(directory: PathBuf, limits: ClosureLimits) -> Self {
        Self { directory, limits, index: Mutex::default() }
    }

    /// The number and the size of all paths.
    pub(super) fn totals(&self) -> io::Result<(u64, u64)> {
        self.with(|index| (index.entries.len() as u64, index.bytes))
    }

    /// The size of a closure, if it is complete.
    pub(super) fn size_of(&self, root: &str) -> io::Result<Option<u64>> {
        self.with(|index| {
            let mut seen = HashSet::new();
            let bytes = index.reach(&[root.to_owned()], &mut seen);
            seen.iter().all(|path| index.get(path).is_some()).then_some(bytes)
        })
    }

    /// The closure of `roots`, as far as it is here.
    pub(super) fn closure(&self, roots: &[String]) -> io::Result<Found> {
        self.with(|index| {
            let (mut seen, mut found) = (HashSet::new(), Found::default());
            index.reach(roots, &mut seen);
            for path in seen.into_iter().sorted() {
                match self.whole(index, &path) {
                    Some(entry) => found.infos.push(entry.info.clone()),
                    None => found.missing.push(path),
                }
            }
            found
        })
    }

    /// Returns those of these valid paths that are missing, or have another content or fewer signatures here. Keeps the others for a while.
    pub(super) fn lacking(&self, mut offered: Vec<PathInfo>) -> io::Result<Vec<PathInfo>> {
        self.with(|index| {
            offered.retain(|info| {
                let Some(entry) = self.whole(index, &info.path) else { return true };
                (entry.offered_at, entry.unnamed_since) = (Some(Instant::now()), None);
                entry.info.nar_hash != info.nar_hash || info.signatures.iter().any(|one| !entry.info.signatures.contains(one))
            });
            offered
        })
    }

    /// Frees space for `needed` bytes if that is necessary: deletes unnamed paths, and then those of the oldest versions of apps.
    pub(super) fn make_space(&self, needed: u64, named: impl FnOnce() -> Named) -> Result<(), CacheError> {
        if needed == 0 || self.with(|index| self.check_space(index.bytes, index.bytes, needed))?.is_ok() {
            return Ok(());
        }
        let named = named();
        self.with(|index| {
            let in_use = in_use(index, &named);
            self.check_space(index.bytes, in_use.bytes, needed)?;
            self.evict(index, &named, in_use, |held, kept| self.check_space(held, kept, needed).is_ok());
            Ok(())
        })?
    }

    /// Gives way to others that fill the disk, such as the Nix store of the same machine: while less than twice `keep_free` is free, it
    /// deletes as [`Self::make_space`] does.
    pub(super) fn shrink(&self, named: &Named) -> io::Result<()> {
        let (free, wanted) = (self.free_bytes()?, self.limits.keep_free.saturating_mul(2));
        if free >= wanted {
            return Ok(());
        }
        self.with(|index| self.evict(index, named, in_use(index, named), |held, kept| free + (held - kept) >= wanted))
    }

    /// Deletes all but the paths in use, and those of the newest versions for which `fits` holds. That gets the bytes before and after.
    fn evict(&self, index: &mut Index, named: &Named, in_use: InUse, fits: impl Fn(u64, u64) -> bool) {
        let InUse { paths: mut kept, mut bytes } = in_use;
        for version in &named.versions {
            let mut more = kept.clone();
            bytes += index.reach(version, &mut more);
            if !fits(index.bytes, bytes) {
                break;
            }
            kept = more;
        }
        let unused = index.paths(|entry| !kept.contains(&entry.info.path));
        if !unused.is_empty() {
            info!(count = unused.len(), "deleting store paths that no current definition names, to free space");
        }
        unused.iter().for_each(|path| self.delete(index, path));
    }

    /// Deletes the paths that have been unnamed for the grace period. Returns those that current definitions need and that are missing.
    pub(super) fn collect(&self, named: &Named, now: Instant) -> io::Result<BTreeSet<String>> {
        self.with(|index| {
            let mut kept = HashSet::new();
            index.reach(&named.current, &mut kept);
            let missing = kept.iter().filter(|path| index.get(path).is_none()).cloned().collect();
            named.versions.iter().for_each(|version| _ = index.reach(version, &mut kept));
            for entry in index.entries.values_mut() {
                entry.unnamed_since = (!kept.contains(&entry.info.path)).then(|| entry.unnamed_since.unwrap_or(now));
            }
            let expired = index.paths(|entry| entry.unnamed_since.is_some_and(|since| now - since >= self.limits.grace));
            if !expired.is_empty() {
                info!(count = expired.len(), "deleting store paths that no app, job or task names");
            }
            expired.iter().for_each(|path| self.delete(index, path));
            missing
        })
    }

    /// Verifies and persists a stream of archives. After an error, the paths before it are kept.
    pub(super) fn receive(&self, chunks: impl Iterator<Item = Bytes>) -> Result<(), CacheError> {
        self.with(|_| ())?;
        if !self.directory.join(CACHE_INFO).exists() {
            fs::create_dir_all(&self.directory)?;
            fs::write(self.directory.join(CACHE_INFO), "StoreDir: /nix/store\n")?;
            self.directory.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())?;
        }
        let mut batch = Vec::new();
        let received = self.receive_into(chunks, &mut batch);
        received.and(self.commit(&mut batch).map_err(Into::into))
    }

    fn receive_into(&self, chunks: impl Iterator<Item = Bytes>, batch: &mut Vec<Draft>) -> Result<(), CacheError> {
        let (mut splitter, mut current, mut unsynced) = (Splitter::default(), None, 0);
        for chunk in chunks {
            let mut chunk = &chunk[..];
            while let Some(piece) = splitter.take(&mut chunk).map_err(CacheError::Invalid)? {
                let (bytes, is_last) = match piece {
                    Piece::Start(info) => {
                        current = Some((self.draft(info, batch)?, Context::new(&SHA256)));
                        continue;
                    }
                    Piece::Bytes(bytes, is_last) => (bytes, is_last),
                };
                let (draft, hash) = current.as_mut().expect("an archive has started");
                draft.nar.1.write_all(bytes)?;
                hash.update(bytes);
                draft.checksum.update(bytes);
                unsynced += bytes.len() as u64;
                if let Some((mut draft, hash)) = current.take_if(|_| is_last) {
                    let (PathInfo { path, nar_hash: stated, .. }, found) = (&draft.info, nar_hash(hash.finish().as_ref()));
                    if found != *stated {
                        return Err(CacheError::Invalid(format!("the archive of {path} has the hash {found}, not {stated}")));
                    }
                    draft.narinfo.1.write_all(narinfo::write(&draft.info, draft.checksum.clone().finalize()).as_bytes())?;
                    batch.push(draft);
                }
                if unsynced >= BATCH_BYTES || batch.len() >= BATCH_PATHS {
                    current.iter().try_for_each(|(draft, _)| draft.nar.1.sync_data())?;
                    self.commit(batch)?;
                    unsynced = 0;
                }
            }
        }
        match current {
            Some((draft, _)) => Err(CacheError::Invalid(format!("the archive of {} is truncated", draft.info.path))),
            None if !splitter.is_between_archives() => Err(CacheError::Invalid("the last line is truncated".to_owned())),
            None => Ok(()),
        }
    }

    /// Starts to receive a path. `batch` has those before it that are not in the index yet.
    fn draft(&self, mut info: PathInfo, batch: &[Draft]) -> Result<Draft, CacheError> {
        self.with(|index| {
            let is_here = |path: &&String| index.get(path).is_some() || batch.iter().any(|draft| draft.info.path == **path);
            if let Some(other) = info.references.iter().find(|path| **path != info.path && !is_here(path)) {
                return Err(CacheError::Invalid(format!("{} refers to {other}, which must be uploaded first", info.path)));
            }
            if let Some(known) = index.get(&info.path).filter(|known| known.info.nar_hash == info.nar_hash) {
                info.signatures = info.signatures.iter().chain(&known.info.signatures).unique().take(64).cloned().collect();
            }
            let held = index.bytes + batch.iter().map(|draft| draft.info.nar_size).sum::<u64>();
            self.check_space(held, held, info.nar_size)
        })??;
        let create = || {
            let path = self.directory.join(format!("{}.draft", uuid::Uuid::new_v4()));
            File::create_new(&path).map(|file| (path, file))
        };
        Ok(Draft { nar: create()?, narinfo: create()?, info, checksum: Hasher::new() })
    }

    /// Persists the drafts of a batch, and empties it.
    fn commit(&self, batch: &mut Vec<Draft>) -> io::Result<()> {
        let drafts = std::mem::take(batch);
        if drafts.is_empty() {
            return Ok(());
        }
        std::thread::scope(|scope| {
            let sync = |some: &[Draft]| some.iter().try_for_each(|one| one.nar.1.sync_data().and(one.narinfo.1.sync_data()));
            let parts = drafts.chunks(drafts.len().div_ceil(SYNC_THREADS));
            let threads = parts.map(|some| scope.spawn(move || sync(some))).collect_vec();
            threads.into_iter().try_for_each(|thread| thread.join().expect("a sync does not panic"))
        })?;
        self.with(|index| {
            for draft in &drafts {
                self.delete(index, &draft.info.path);
                fs::rename(&draft.nar.0, self.file(&draft.info.path, "nar"))?;
                fs::rename(&draft.narinfo.0, self.file(&draft.info.path, "narinfo"))?;
                index.insert(draft.info.clone(), draft.checksum.clone().finalize(), Some(Instant::now()));
            }
            File::open(&self.directory)?.sync_all()
        })?
    }

    /// Opens the archive of a path.
    pub(super) fn open(&self, path: &str) -> io::Result<Archive> {
        self.with(|index| {
            let entry = self.whole(index, path).ok_or(ErrorKind::NotFound)?;
            let (info, stored_checksum) = (entry.info.clone(), entry.checksum);
            let file = File::open(self.file(path, "nar"))?.take(info.nar_size);
            Ok(Archive { info, file, stored_checksum, checksum: Hasher::new() })
        })?
    }

    /// Reads the next bytes of an archive, and returns whether they are its last. Deletes the path if it is corrupt. Its receiver still gets
    /// all bytes, and so can report the reason.
    pub(super) fn read(&self, archive: &mut Archive) -> io::Result<(Bytes, bool)> {
        let mut chunk = vec![0; archive.file.limit().min(CHUNK_BYTES) as usize];
        let read = archive.file.read_exact(&mut chunk);
        archive.checksum.update(&chunk);
        let (is_last, info) = (archive.file.limit() == 0, &archive.info);
        if read.is_err() || (is_last && archive.checksum.clone().finalize() != archive.stored_checksum) {
            self.with(|index| self.delete_corrupt(index, &info.path))?;
        }
        read.map(|()| (chunk.into(), is_last))
    }

    /// Checks that `needed` bytes fit, if only `kept` of the `held` bytes stay.
    fn check_space(&self, held: u64, kept: u64, needed: u64) -> Result<(), CacheError> {
        let (ClosureLimits { size, keep_free, .. }, mib) = (self.limits, |bytes: u64| bytes.div_ceil(1 << 20));
        if kept + needed > size {
            let (needed, kept, size) = (mib(needed), mib(kept), mib(size));
            return Err(CacheError::Full(format!(
                "{needed} MiB are new and {kept} MiB are in use, but [master.closures] size is {size} MiB"
            )));
        }
        let free = self.free_bytes()? + (held - kept);
        if needed + keep_free > free {
            let (needed, free, keep_free) = (mib(needed), mib(free), mib(keep_free));
            return Err(CacheError::Full(format!(
                "{needed} MiB are new and its disk has {free} MiB for them, but [master.closures] keep_free is {keep_free} MiB"
            )));
        }
        Ok(())
    }

    fn free_bytes(&self) -> io::Result<u64> {
        let existing = self.directory.ancestors().find(|directory| directory.exists()).unwrap_or(&self.directory);
        let disk = nix::sys::statvfs::statvfs(existing)?;
        Ok(disk.blocks_available() * disk.fragment_size())
    }

    /// The entry of a path, if its archive has the right size.
    fn whole<'a>(&self, index: &'a mut Index, path: &str) -> Option<&'a mut Entry> {
        let size = index.get(path)?.info.nar_size;
        if !self.file(path, "nar").metadata().is_ok_and(|file| file.len() == size) {
            self.delete_corrupt(index, path);
        }
        index.entries.get_mut(hash_of(path))
    }

    fn delete_corrupt(&self, index: &mut Index, path: &str) {
        warn!(path, "the archive of {path} is corrupt, deleting it");
        self.delete(index, path);
    }

    fn delete(&self, index: &mut Index, path: &str) {
        if let Some(entry) = index.entries.remove(hash_of(path)) {
            index.bytes -= entry.info.nar_size;
            ["narinfo", "nar"].into_iter().for_each(|kind| remove(&self.file(path, kind)));
        }
    }

    fn file(&self, path: &str, kind: &str) -> PathBuf {
        self.directory.join(format!("{}.{kind}", hash_of(path)))
    }

    fn with<T>(&self, work: impl FnOnce(&mut Index) -> T) -> io::Result<T> {
        let mut index: MutexGuard<'_, _> = self.index.lock().expect("nothing panics while it holds the index");
        let index = match &mut *index {
            Some(index) => index,
            empty => empty.insert(self.load()?),
        };
        Ok(work(index))
    }

    /// Reads the index, and deletes what a crash has left.
    fn load(&self) -> io::Result<Index> {
        let mut index = Index::default();
        let files: Vec<PathBuf> = match self.directory.read_dir() {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(index),
            files => files?.map_ok(|file| file.path()).try_collect()?,
        };
        let is = |file: &Path, kinds: &[&str]| file.extension().is_some_and(|kind| kinds.iter().any(|one| kind == *one));
        for file in files.iter().filter(|file| is(file, &["narinfo"])) {
            let info = narinfo::read(&String::from_utf8_lossy(&fs::read(file)?));
            if let Some((info, checksum)) = info.filter(|(info, _)| self.file(&info.path, "narinfo") == *file) {
                index.insert(info, checksum, None);
            }
        }
        let is_known = |file: &Path| file.file_stem().is_some_and(|hash| index.entries.contains_key(&*hash.to_string_lossy()));
        files.iter().filter(|file| is(file, &["narinfo", "nar", "draft"]) && !is_known(file)).for_each(|file| remove(file));
        Ok(index)
    }
}

fn remove(file: &Path) {
    match fs::remove_file(file) {
        Err(error) if error.kind() != ErrorKind::NotFound => warn!(%error, "cannot delete {}, ignoring", file.display()),
        _ => {}
    }
}

/// The paths that current definitions name or that are being pushed, and their bytes.
struct InUse {
    paths: HashSet<String>,
    bytes: u64,
}

fn in_use(index: &Index, named: &Named) -> InUse {
    let offered = index.paths(|entry| entry.offered_at.is_some_and(|at| at.elapsed() < OFFER_PROTECTION));
    let mut paths = HashSet::new();
    let bytes = index.reach(&named.current, &mut paths) + index.reach(&offered, &mut paths);
    InUse { paths, bytes }
}

#[cfg(test)]
mod tests;
