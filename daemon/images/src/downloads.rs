//! The downloads of one task (docs/guide/downloads.md). They become one [tree](crate::tree), as the layers of an image do, and are only
//! moved into the task's directory when all are complete. It needs no privileges.
//!
//! ```text
//!  server, node's file or cache ─▶ WORK/N ─▶ checksum ─▶ cache ─▶ the tree ─▶ WORK/root ─▶ the task's directory
//! ```

mod archive;
mod source;

use std::fs::{self, File};
use std::io::{self, Seek};
use std::path::{Path, PathBuf};

use drover_core::model::tasks::download::Download;
use drover_files::Durability;
use serde::{Deserialize, Serialize};

use crate::connection::{Credentials, credentials};
use crate::error::{At, printable};
use crate::layer::Unpacker;
use crate::store::existing;
use crate::{Error, Progress, Settings};
use source::Receiver;

/// The directory in that of the task which exists until the downloads are complete.
const WORK: &str = ".drover-downloads";

/// The file in a directory of the cache that has the content. Its modification time is that of its last use.
pub const CACHED_FILE: &str = "content";

/// What a task gets. It has no `Debug`, because it has passwords.
#[derive(Serialize, Deserialize)]
#[expect(missing_debug_implementations, reason = "it has passwords")]
pub struct DownloadOrder {
    /// The proxy and the limits, which count all downloads together. `directory` is that of the task.
    pub settings: Settings,
    proxy_login: Option<Credentials>,
    /// Each download, with its own directory of the cache if it is cached.
    pub downloads: Vec<(Download, Option<PathBuf>)>,
    /// A larger file is not cached.
    pub max_cache_bytes: u64,
    /// Names in the task's directory that no download may create.
    pub mount_points: Vec<String>,
    /// The limit of the task's own files, in bytes.
    pub disk_limit: Option<u64>,
}

impl DownloadOrder {
    /// An order without downloads. It contains the credentials for the proxy, so whoever executes it need not read their file.
    ///
    /// # Errors
    /// That file cannot be read.
    pub fn new(settings: Settings) -> Result<Self, String> {
        let proxy_login = credentials(settings.proxy.as_ref().and(settings.proxy_credentials_file.as_deref()))?;
        let settings = Settings { id_count: 0, proxy_credentials_file: None, ..settings };
        Ok(Self {
            settings,
            proxy_login,
            downloads: Vec::new(),
            max_cache_bytes: 0,
            mount_points: Vec::new(),
            disk_limit: None,
        })
    }

    /// Replaces the content of the task's directory by the downloads. `progress` is that of the current one.
    ///
    /// # Errors
    /// One line for users, which has nothing of an address but its host. The directory is empty then.
    pub fn execute(&self, progress: &dyn Fn(Progress)) -> Result<(), String> {
        let directory = &self.settings.directory;
        clear(directory).map_err(describe)?;
        self.fill(progress).inspect_err(|_| _ = clear(directory))
    }

    fn fill(&self, progress: &dyn Fn(Progress)) -> Result<(), String> {
        let work = self.settings.directory.join(WORK);
        fs::create_dir(&work).at(&work).map_err(describe)?;
        let mut unpacker = Unpacker::of_downloads(&self.settings, &work).map_err(describe)?;
        let mut receiver = Receiver::new(&self.settings, self.proxy_login.as_ref(), progress);
        for (index, (download, cache)) in self.downloads.iter().enumerate() {
            let source = download.source()?;
            let path = work.join(index.to_string());
            let added = self
                .get(download, cache.as_deref(), &mut receiver, &path)
                .and_then(|()| archive::add(&mut unpacker, download, &path, cache.is_some()));
            // It may be a page of errors, or half of an upload. The next task asks the server again.
            if let (Err(Error::Invalid(_)), Some(cache)) = (&added, cache) {
                _ = fs::remove_file(cache.join(CACHED_FILE));
            }
            added.map_err(|error| format!("download {} from {source}: {}", index + 1, describe(error)))?;
        }
        self.publish(&unpacker, &work).map_err(describe)
    }

    /// Writes the verified content of a download to `path`.
    fn get(&self, download: &Download, cache: Option<&Path>, receiver: &mut Receiver<'_>, path: &Path) -> Result<(), Error> {
        let mut file = File::options().read(true).write(true).create_new(true).open(path).at(path)?;
        let Some(cache) = cache else { return receiver.receive(download, &mut file).map(drop) };
        // Instances that start together wait for the first.
        let lock = File::open(cache).at(cache)?;
        lock.lock().at(cache)?;
        let cached = cache.join(CACHED_FILE);
        if let Some(mut content) = existing(File::open(&cached)).at(&cached)? {
            content.set_modified(std::time::SystemTime::now()).at(&cached)?;
            match receiver.copy(download, &mut content, &mut file) {
                Err(Error::Corrupt(_)) => file.set_len(0).and_then(|()| file.rewind()).at(path)?,
                copied => return copied.map(drop),
            }
        }
        if receiver.receive(download, &mut file)? <= self.max_cache_bytes {
            let copy = |draft: &mut File| io::copy(&mut File::open(path)?, draft).map(drop);
            // The task does not need the cache.
            _ = drover_files::replace_with(&cached, &cache.join("draft"), 0o666, Durability::Content, copy);
        }
        Ok(())
    }

    fn publish(&self, unpacker: &Unpacker<'_>, work: &Path) -> Result<(), Error> {
        let root = work.join("root");
        let (size, _) = unpacker.write(&root, work)?;
        if let Some(limit) = self.disk_limit.filter(|limit| size > *limit) {
            return Err(Error::Invalid(format!("they have {size} bytes, and the task's `disk` is limited to {limit}")));
        }
        let entries: Vec<_> = root.read_dir().and_then(Iterator::collect).at(&root)?;
        for entry in entries {
            let name = entry.file_name();
            if name == WORK || self.mount_points.iter().any(|point| name == point.as_str()) {
                let name = printable(name.as_encoded_bytes());
                return Err(Error::Invalid(format!(
                    "they contain `{name}`, which is the path of a volume or of drover: use another one"
                )));
            }
            fs::rename(entry.path(), self.settings.directory.join(name)).at(work)?;
        }
        fs::remove_dir_all(work).at(work)
    }
}

/// Empties the directory of a task if its downloads were interrupted.
///
/// # Errors
/// Something cannot be removed.
pub fn clear_unfinished_downloads(directory: &Path) -> Result<(), String> {
    if directory.join(WORK).exists() { clear(directory).map_err(describe) } else { Ok(()) }
}

fn clear(directory: &Path) -> Result<(), Error> {
    for entry in directory.read_dir().at(directory)? {
        let path = entry.at(directory)?.path();
        if path.is_dir() && !path.is_symlink() { fs::remove_dir_all(&path) } else { fs::remove_file(&path) }.at(directory)?;
    }
    Ok(())
}

/// The message of an error, for a download instead of an image.
fn describe(error: Error) -> String {
    match error {
        Error::Limit { setting, limit, .. } => {
            let what = match setting {
                "max_download_bytes" => "too large",
                "max_unpacked_bytes" => "too large when unpacked",
                "max_files" => "too many files",
                "max_depth" => return format!("its directories are nested more than {limit} deep"),
                _ => return format!("its headers or names have more than {limit} bytes"),
            };
            format!("{what}; the limit is {limit} (`{setting}` of [agent.downloads])")
        }
        Error::NoRoom(text) => format!("no room on the node: {text}"),
        Error::Store(text) => text.replace("the image store", "the node"),
        other => other.to_string(),
    }
}
