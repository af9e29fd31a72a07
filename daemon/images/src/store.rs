//! The images of a node, on disk.
//!
//! ```text
//! format.json               the version of this layout, and the ids that the files belong to
//! images/<digest>/root/     the tree
//! images/<digest>/image.json   its size and configuration; the modification time is that of the last use
//! references/<hash>         a reference, and the digest that it had at its last pull with the same credentials
//! files/<hash>-<n>          one more hard link to each regular file, named by its content and metadata
//! work/<digest>/            a pull in progress, or an image that is being removed
//! ```
//!
//! All locks are `flock`s, so they end with their process. The lock on `images/` is held to add an image or a
//! reference, or to remove something. The lock on `work/<digest>` is held for the whole pull. The lock on `image.json` keeps an
//! image from being removed at the moment at which it is found.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use drover_files::Durability;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::error::{At, Error};
use crate::{Config, Digest, Image, Reference, Settings};

const VERSION: u32 = 1;

/// The images of a node. All methods block. `find`, `get` and `list` do not wait for pulls or for a collection.
#[derive(Debug, Clone)]
pub struct Store {
    directory: PathBuf,
    /// [`Settings::pull_secret`].
    pull_secret: Option<String>,
}

/// An image and how it was used.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listed {
    /// Its [`Image::digest`].
    pub digest: Digest,
    /// Its [`Image::size`]. Its configuration is left out, because that may be large.
    pub size: u64,
    /// The references that lead to it. Empty if its tags have moved to other images.
    pub references: Vec<Reference>,
    /// When it was last pulled, found, or in use during a collection.
    pub last_used: SystemTime,
    /// The first TCP ports that it exposes.
    pub ports: Vec<u16>,
}

/// Most ports of a [`Listed`] image.
const LISTED_PORTS_MAX: usize = 16;

/// Which images [`Store::collect`] removes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Policy {
    /// While the store's files are larger than this, the image that has been unused for longest is removed.
    pub max_bytes: u64,
    /// An image that has been unused for this long is removed.
    pub max_unused_seconds: u64,
    /// An image that was used this recently stays in any case. This covers the time between finding an image and naming it as in use.
    pub min_unused_seconds: u64,
}

/// The result of [`Store::collect`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Collected {
    /// The images that were removed.
    pub removed: Vec<Digest>,
    /// By how much the store's files have shrunk.
    pub freed_bytes: u64,
    /// The size of the store's files now. Shared files count once.
    pub remaining_bytes: u64,
}

#[derive(PartialEq, Serialize, Deserialize)]
struct Format {
    version: u32,
    id_base: u32,
    id_count: u32,
}

#[derive(Serialize, Deserialize)]
struct ImageRecord {
    size: u64,
    config: Config,
    #[serde(default)]
    files_of_nobody: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    setuid_programs: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct ReferenceRecord {
    reference: Reference,
    digest: Digest,
    /// Earlier releases did not record it.
    origin: Option<Origin>,
}

/// What a reference named in the registry, an index or a manifest, and the architecture for which an image was chosen from that.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Origin {
    pub(crate) digest: Digest,
    pub(crate) architecture: String,
}

/// The directory of one pull, and the right to pull its image. Dropping it removes the directory.
pub(crate) struct Work {
    pub(crate) path: PathBuf,
    _lock: File,
}

impl Store {
    /// Opens the store, and creates it if it is missing.
    ///
    /// # Errors
    /// [`Error::Settings`] if the settings have faults, or if the store was made with other ids or by a newer release.
    pub fn open(settings: &Settings) -> Result<Self, Error> {
        let faults: Vec<String> = settings.faults().iter().map(|(field, fault)| format!("{field}: {fault}")).collect();
        if !faults.is_empty() {
            return Err(Error::Settings(format!("the node's settings for images are wrong: {}", faults.join("; "))));
        }
        let store = Self { directory: settings.directory.clone(), pull_secret: settings.pull_secret.clone() };
        let wanted = Format { version: VERSION, id_base: settings.id_base, id_count: settings.id_count };
        let path = store.directory.join("format.json");
        if !path.exists() {
            for name in ["images", "references", "files", "work"] {
                let path = store.directory.join(name);
                fs::create_dir_all(&path)
                    .and_then(|()| fs::set_permissions(&path, PermissionsExt::from_mode(0o700)))
                    .at(&path)?;
            }
            let _lock = store.lock()?;
            if !path.exists() {
                store.replace(&path, &wanted)?;
            }
        }
        match read::<Format>(&path)? {
            Some(found) if found != wanted => Err(Error::Settings(format!(
                "the image store {} has version {}, id_base {} and id_count {}, but this node needs {VERSION}, {} and {}; \
                 stop the tasks that use images and empty the directory",
                store.directory.display(),
                found.version,
                found.id_base,
                found.id_count,
                wanted.id_base,
                wanted.id_count,
            ))),
            _ => Ok(store),
        }
    }

    /// Whether the store has been created. Then [`Store::open`] writes nothing.
    pub fn exists(settings: &Settings) -> bool {
        settings.directory.join("format.json").exists()
    }

    /// The image that `reference` named at its last pull, if it is still there. This counts as a use.
    pub fn find(&self, reference: &Reference) -> Result<Option<Image>, Error> {
        read::<ReferenceRecord>(&self.reference_path(reference))?.map_or(Ok(None), |record| self.get(&record.digest))
    }

    /// Like [`Store::find`], but it writes nothing and does not count as a use.
    pub fn peek(&self, reference: &Reference) -> Result<Option<Image>, Error> {
        read::<ReferenceRecord>(&self.reference_path(reference))?.map_or(Ok(None), |record| self.load(&record.digest))
    }

    /// The image with this [`Image::digest`]. This counts as a use.
    pub fn get(&self, digest: &Digest) -> Result<Option<Image>, Error> {
        let path = self.record_path(digest);
        let Some(file) = existing(File::open(&path)).at(&path)? else { return Ok(None) };
        file.lock_shared().and_then(|()| file.set_modified(SystemTime::now())).at(&path)?;
        self.load(digest)
    }

    /// All images, the one that has been unused for longest first.
    pub fn list(&self) -> Result<Vec<Listed>, Error> {
        let mut records = Vec::new();
        for path in entries(&self.directory.join("references"))? {
            records.extend(read::<ReferenceRecord>(&path)?);
        }
        records.sort_by(|a, b| (&a.reference, &a.digest).cmp(&(&b.reference, &b.digest)));
        // Several secrets may have pulled the same.
        records.dedup_by(|a, b| a.reference == b.reference && a.digest == b.digest);
        let mut all = Vec::new();
        for (last_used, digest) in self.uses()? {
            if let Some(image) = self.load(&digest)? {
                let references = records.iter().filter(|record| record.digest == digest).map(|record| record.reference.clone());
                let ports = image.config.exposed_ports.iter().filter_map(|port| port.trim_end_matches("/tcp").parse().ok());
                let ports = ports.take(LISTED_PORTS_MAX).collect();
                all.push(Listed { digest: image.digest, size: image.size, references: references.collect(), last_used, ports });
            }
        }
        Ok(all)
    }

    /// When each image was last used, the oldest first. Reads no configuration, because these may be large.
    fn uses(&self) -> Result<Vec<(SystemTime, Digest)>, Error> {
        let mut all = Vec::new();
        for path in entries(&self.directory.join("images"))? {
            let Ok(digest) = format!("sha256:{}", path.file_name().unwrap_or_default().display()).parse() else { continue };
            let used = existing(self.record_path(&digest).metadata().and_then(|metadata| metadata.modified())).at(&path)?;
            all.extend(used.map(|used| (used, digest)));
        }
        all.sort();
        Ok(all)
    }

    /// Removes what killed pulls have left, and the images that `policy` selects, except those `in_use`. `as_of`: when the caller
    /// began to find these. The ages of images are those at that time, however long the collection takes.
    pub fn collect(&self, policy: &Policy, in_use: &BTreeSet<Digest>, as_of: SystemTime) -> Result<Collected, Error> {
        for digest in in_use {
            self.get(digest)?;
        }
        self.sweep()?;
        let _lock = self.lock()?;
        let before = self.remove_unused_files()?;
        let mut result = Collected { remaining_bytes: before, ..Collected::default() };
        let mut has_unused_files = false;
        for digest in self.uses()?.into_iter().map(|(_, digest)| digest).filter(|digest| !in_use.contains(digest)) {
            let path = self.record_path(&digest);
            let record = File::open(&path).at(&path)?;
            let used = record.lock().and_then(|()| record.metadata()?.modified()).at(&path)?;
            let Ok(unused) = as_of.duration_since(used).map(|unused| unused.as_secs()) else { continue };
            let is_old = unused >= policy.max_unused_seconds;
            // This looks at every file, so it is only done when the size decides.
            if !is_old && std::mem::take(&mut has_unused_files) {
                result.remaining_bytes = self.remove_unused_files()?;
            }
            if unused < policy.min_unused_seconds || !(is_old || result.remaining_bytes > policy.max_bytes) {
                continue;
            }
            // If a pull has the directory, it is about to find this image.
            let Some(work) = self.try_work(&digest)? else { continue };
            let images = self.directory.join("images");
            fs::rename(images.join(digest.hex()), work.path.join("removed")).and_then(|()| sync(&images)).at(&images)?;
            drop((record, work));
            has_unused_files = true;
            result.removed.push(digest);
        }
        if has_unused_files {
            result.remaining_bytes = self.remove_unused_files()?;
        }
        for path in entries(&self.directory.join("references"))? {
            if read::<ReferenceRecord>(&path)?.is_some_and(|record| !self.record_path(&record.digest).exists()) {
                fs::remove_file(&path).at(&path)?;
            }
        }
        result.freed_bytes = before.saturating_sub(result.remaining_bytes);
        Ok(result)
    }

    /// Removes what killed pulls have left. Pulls and collections start with this; call it to get the room back earlier.
    pub fn sweep(&self) -> Result<(), Error> {
        let mut found = false;
        for path in entries(&self.directory.join("work"))? {
            found |= Work::try_lock(path)?.is_some();
        }
        if found {
            let _lock = self.lock()?;
            self.remove_unused_files()?;
        }
        Ok(())
    }

    /// An empty directory for the pull of this image, or `None` while someone else has it.
    pub(crate) fn try_work(&self, digest: &Digest) -> Result<Option<Work>, Error> {
        let path = self.directory.join("work").join(digest.hex());
        fs::create_dir(&path)
            .or_else(|error| if error.kind() == io::ErrorKind::AlreadyExists { Ok(()) } else { Err(error) })
            .at(&path)?;
        let Some(work) = Work::try_lock(path)? else { return Ok(None) };
        for path in entries(&work.path)? {
            fs::remove_dir_all(&path).at(&path)?;
        }
        Ok(Some(work))
    }

    /// Adds an image. `write` gets the path of the root, which it creates, and the directory of shared files. It returns the
    /// image's size, and the files to be shared from now on: where each is, and its path in that directory.
    pub(crate) fn publish(
        &self,
        work: Work,
        digest: &Digest,
        config: Config,
        files_of_nobody: u64,
        setuid_programs: Vec<String>,
        write: impl FnOnce(&Path, &Path) -> Result<(u64, Vec<(PathBuf, PathBuf)>), Error>,
    ) -> Result<(), Error> {
        let lock = self.lock()?;
        let (draft, images) = (work.path.join("image"), self.directory.join("images"));
        fs::create_dir(&draft).at(&draft)?;
        let (size, new_files) = write(&draft.join("root"), &self.directory.join("files"))?;
        let record = draft.join("image.json");
        serde_json::to_vec(&ImageRecord { size, config, files_of_nobody, setuid_programs })
            .map_err(io::Error::from)
            .and_then(|json| fs::write(&record, json))
            .at(&record)?;
        // No file is shared or published before its content is on the disk.
        rustix::fs::syncfs(&lock).at(&self.directory)?;
        let result = new_files
            .iter()
            .try_for_each(|(file, shared)| fs::hard_link(file, shared))
            .and_then(|()| fs::rename(&draft, images.join(digest.hex())))
            .and_then(|()| sync(&images));
        drop(work);
        if result.is_err() {
            self.remove_unused_files()?;
        }
        result.at(&images)
    }

    /// Records that `reference` names this image, and returns the image. `None` if the store does not have it.
    pub(crate) fn name(&self, reference: &Reference, digest: &Digest, origin: Origin) -> Result<Option<Image>, Error> {
        let Some(image) = self.get(digest)? else { return Ok(None) };
        let path = self.reference_path(reference);
        if read::<ReferenceRecord>(&path)?
            .is_none_or(|record| record.digest != *digest || record.origin.as_ref() != Some(&origin))
        {
            let _lock = self.lock()?;
            self.replace(
                &path,
                &ReferenceRecord { reference: reference.clone(), digest: digest.clone(), origin: Some(origin) },
            )?;
        }
        Ok(Some(image))
    }

    /// What `reference` named at its last pull.
    pub(crate) fn origin(&self, reference: &Reference) -> Result<Option<Origin>, Error> {
        Ok(read::<ReferenceRecord>(&self.reference_path(reference))?.and_then(|record| record.origin))
    }

    fn load(&self, digest: &Digest) -> Result<Option<Image>, Error> {
        let path = self.record_path(digest);
        let image = |ImageRecord { size, config, files_of_nobody, setuid_programs }| Image {
            digest: digest.clone(),
            root: path.with_file_name("root"),
            size,
            config,
            files_of_nobody,
            setuid_programs,
        };
        Ok(read(&path)?.map(image))
    }

    /// Removes the shared files that no image has, and returns the size of the others. Needs the lock.
    fn remove_unused_files(&self) -> Result<u64, Error> {
        let (directory, mut bytes) = (self.directory.join("files"), 0);
        for entry in fs::read_dir(&directory).at(&directory)? {
            let entry = entry.at(&directory)?;
            match entry.metadata().at(&directory)? {
                metadata if metadata.nlink() == 1 => fs::remove_file(entry.path()).at(&directory)?,
                metadata => bytes += metadata.len(),
            }
        }
        Ok(bytes)
    }

    /// Writes a record in one step. Needs the lock.
    fn replace(&self, path: &Path, record: &impl Serialize) -> Result<(), Error> {
        let text = serde_json::to_vec(record).at(path)?;
        drover_files::replace(path, &self.directory.join("draft.json"), 0o666, Durability::Content, &text).at(path)
    }

    fn lock(&self) -> Result<File, Error> {
        let path = self.directory.join("images");
        File::open(&path).and_then(|file| file.lock().map(|()| file)).at(&path)
    }

    fn record_path(&self, digest: &Digest) -> PathBuf {
        self.directory.join("images").join(digest.hex()).join("image.json")
    }

    fn reference_path(&self, reference: &Reference) -> PathBuf {
        let secret = self.pull_secret.as_ref().map(|name| format!(" {name}")).unwrap_or_default();
        self.directory.join("references").join(Digest::of(format!("{reference}{secret}").as_bytes()).hex())
    }
}

impl Default for Policy {
    fn default() -> Self {
        Self { max_bytes: 20 << 30, max_unused_seconds: 7 * 86_400, min_unused_seconds: 300 }
    }
}

impl Work {
    fn try_lock(path: PathBuf) -> Result<Option<Self>, Error> {
        let Some(lock) = existing(File::open(&path)).at(&path)? else { return Ok(None) };
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Ok(None),
            Err(TryLockError::Error(error)) => return Err(error).at(&path),
        }
        // Its previous owner may have removed the directory after it was opened here.
        let current = existing(path.metadata()).at(&path)?.map(|metadata| metadata.ino());
        let is_current = current == Some(lock.metadata().at(&path)?.ino());
        Ok(is_current.then(|| Self { path, _lock: lock }))
    }
}

impl Drop for Work {
    fn drop(&mut self) {
        // If this fails, the next sweep tries again.
        _ = fs::remove_dir_all(&self.path);
    }
}

/// Fails unless the file system of `path` can take `bytes` and still has `min_free_bytes`.
pub(crate) fn check_room(path: &Path, bytes: u64, min_free_bytes: u64) -> Result<(), Error> {
    let status = rustix::fs::statvfs(path).at(path)?;
    let free = status.f_bavail.saturating_mul(status.f_frsize);
    if free < bytes.saturating_add(min_free_bytes) {
        let [free, bytes, reserve] = [free, bytes, min_free_bytes].map(|amount| amount.div_ceil(1 << 20));
        return Err(Error::NoRoom(format!(
            "{free} MiB are free, it needs at least {bytes} MiB more, and {reserve} MiB must stay free (`min_free_bytes`)"
        )));
    }
    Ok(())
}

/// `None` for a file that does not exist.
pub(crate) fn existing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, Error> {
    existing(fs::read(path)).at(path)?.map(|bytes| serde_json::from_slice(&bytes)).transpose().at(path)
}

fn entries(directory: &Path) -> Result<Vec<PathBuf>, Error> {
    fs::read_dir(directory).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect()).at(directory)
}

fn sync(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}
