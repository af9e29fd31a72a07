//! The file with the node's copy of the services. The agent writes it, and the resolver follows it.
//!
//! It has all services in JSON, and then a line with the changes of each update. So it is always current, and an update costs what
//! has changed. It is replaced when those lines outweigh the rest, and when the agent stops, because earlier releases cannot read
//! them. It has a second name in a directory of its own, which is all that the resolver sees of the agent's files.

use drover_core::decide::services::{ServiceChange, Services};
use drover_files::{Durability, reserve};
use std::fs::{self, File, Permissions};
use std::io::{self, IoSlice, Read, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tracing::warn;

const NAME: &str = "services.json";

/// So many bytes of changes may be appended to a file that is smaller than that.
const APPENDED_BYTES_MIN: usize = 64 << 10;

/// The directory in which the resolver finds `services.json`. `directory` is the agent's.
pub fn names_directory(directory: &Path) -> PathBuf {
    directory.join("names")
}

/// Follows the file.
#[derive(Debug)]
pub struct ServicesReader {
    path: PathBuf,
    /// The open file with its inode, and what was read after the last complete line.
    open: Option<(File, u64, Vec<u8>)>,
    services: Option<Arc<Services>>,
}

impl ServicesReader {
    /// The file need not exist yet.
    pub fn new(path: PathBuf) -> Self {
        Self { path, open: None, services: None }
    }

    /// Returns the services as they are in the file now, or as they were last if it cannot be read. That is cheap
    /// unless they have changed.
    pub fn read(&mut self) -> Option<Arc<Services>> {
        match self.follow() {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                warn!("cannot read the saved services from {}: {error}", self.path.display());
            }
            _ => {}
        }
        self.services.clone()
    }

    fn follow(&mut self) -> io::Result<()> {
        let inode = fs::metadata(&self.path)?.ino();
        let is_new = self.open.as_ref().is_none_or(|(_, known, _)| *known != inode);
        if is_new {
            let file = File::open(&self.path)?;
            let inode = file.metadata()?.ino();
            self.open = Some((file, inode, Vec::new()));
        }
        let (file, _, rest) = self.open.as_mut().expect("it has just been opened");
        let mut text = std::mem::take(rest);
        file.read_to_end(&mut text)?;
        let mut lines = text.split_inclusive(|byte| *byte == b'\n');
        if is_new {
            self.services = Some(Arc::new(serde_json::from_slice(lines.next().unwrap_or_default())?));
        }
        for line in lines {
            match &mut self.services {
                Some(services) if line.ends_with(b"\n") => {
                    let changes: Vec<ServiceChange> = serde_json::from_slice(line)?;
                    changes.into_iter().for_each(|change| Arc::make_mut(services).apply(change));
                }
                _ => *rest = line.to_vec(),
            }
        }
        Ok(())
    }
}

/// Writes the file.
#[derive(Debug)]
pub(crate) struct ServicesFile {
    directory: PathBuf,
    state: FileState,
}

#[derive(Debug)]
enum FileState {
    /// This process has not written it.
    Untouched,
    /// It has the last services, of which `appended` bytes are changes and `first` bytes are not.
    Current { file: File, appender: reserve::Log, first: usize, appended: usize },
    /// A write has failed. The next attempt waits for [`ServicesFile::sync`].
    Outdated,
}

impl ServicesFile {
    /// Also returns the saved services. `directory` is the agent's.
    pub(crate) fn open(directory: &Path) -> (Self, Arc<Services>) {
        let names = names_directory(directory);
        if let Err(error) = fs::create_dir_all(&names).and_then(|()| fs::set_permissions(&names, Permissions::from_mode(0o755)))
        {
            warn!("cannot create {}: {error}", names.display());
        }
        let services = ServicesReader::new(directory.join(NAME)).read().unwrap_or_default();
        (Self { directory: directory.to_owned(), state: FileState::Untouched }, services)
    }

    /// Brings the file to `services`. `difference` leads there from the last ones, if it is known.
    pub(crate) fn write(&mut self, services: &Services, difference: Option<Vec<ServiceChange>>) -> io::Result<()> {
        match (std::mem::replace(&mut self.state, FileState::Outdated), difference) {
            (FileState::Outdated, _) => Ok(()),
            // On a full disk, only this file has blocks for more changes.
            (FileState::Current { file, mut appender, first, appended }, Some(changes))
                if appended < first.max(APPENDED_BYTES_MIN) || reserve::is_in_use(&self.directory) =>
            {
                let mut line = drover_core::model::json::to_vec(&changes);
                line.push(b'\n');
                appender.append(&file, (first + appended) as u64, &mut [IoSlice::new(&line)])?;
                self.state = FileState::Current { file, appender, first, appended: appended + line.len() };
                Ok(())
            }
            _ => self.replace(services),
        }
    }

    /// Persists `services`, which were written last.
    pub(crate) fn sync(&mut self, services: &Services) -> io::Result<()> {
        match &self.state {
            FileState::Untouched => Ok(()),
            FileState::Current { file, .. } => file.sync_data(),
            FileState::Outdated => self.replace(services),
        }
    }

    /// Like [`ServicesFile::sync`], and leaves a file without changes.
    pub(crate) fn close(&mut self, services: &Services) -> io::Result<()> {
        match self.state {
            FileState::Untouched | FileState::Current { appended: 0, .. } => Ok(()),
            FileState::Current { .. } | FileState::Outdated => self.replace(services),
        }
    }

    fn replace(&mut self, services: &Services) -> io::Result<()> {
        let (draft, link) = (self.directory.join("services.new"), self.directory.join("services.link"));
        let of_resolver = names_directory(&self.directory).join(NAME);
        let mut text = drover_core::model::json::to_vec(services);
        text.push(b'\n');
        let write = |file: &mut File| {
            // The resolver has another user, and must read the file whatever the umask is.
            file.set_permissions(Permissions::from_mode(0o644))?;
            file.write_all(&text)
        };
        let replace = || drover_files::replace_with(&of_resolver, &draft, 0o644, Durability::Content, write);
        let file = reserve::draw(&of_resolver, text.len(), replace)?;
        // It only exists after a crash.
        fs::remove_file(&link).ok();
        fs::hard_link(&of_resolver, &link)?;
        fs::rename(&link, self.directory.join(NAME))?;
        let appender = reserve::Log::new(&of_resolver, &file, text.len() as u64);
        self.state = FileState::Current { file, appender, first: text.len(), appended: 0 };
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::decide::services::ServiceDefinition;
    use drover_core::model::ids::AppId;

    fn define(name: &str, label: String) -> ServiceChange {
        let definition = ServiceDefinition { labels: [("a".to_owned(), label)].into(), ..ServiceDefinition::default() };
        ServiceChange::Define { app: AppId::parse(name).unwrap(), definition }
    }

    #[test]
    fn readers_have_every_update_and_the_file_stays_small() {
        let directory = tempfile::tempdir().unwrap();
        let (mut file, mut services) = (ServicesFile::open(directory.path()).0, Services::default());
        let mut resolver = ServicesReader::new(names_directory(directory.path()).join(NAME));
        assert_eq!(resolver.read(), None);
        for number in 0..40 {
            let change = define(&format!("/app{}", number % 3), format!("{number:5000}"));
            services.apply(change.clone());
            file.write(&services, Some(vec![change])).unwrap();
            assert_eq!(*resolver.read().unwrap(), services);
            assert_eq!(*ServicesFile::open(directory.path()).1, services, "an agent that was killed has lost nothing");
            assert!(fs::metadata(directory.path().join(NAME)).unwrap().len() < 100_000);
        }
        file.close(&services).unwrap();
        let of_earlier_release: Services = serde_json::from_slice(&fs::read(directory.path().join(NAME)).unwrap()).unwrap();
        assert_eq!(of_earlier_release, services);
    }

    #[test]
    fn a_line_counts_when_it_is_complete() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        let mut reader = ServicesReader::new(file.path().to_owned());
        for (text, apps) in [
            ("{\"apps\":{}}\n", 0),
            ("[{\"type\":\"define\",\"app\":\"/a\",", 0),
            ("\"definition\":{\"ports\":[]}}]\n", 1),
            ("\0\0\n", 1),
        ] {
            file.write_all(text.as_bytes()).unwrap();
            assert_eq!(reader.read().unwrap().apps.len(), apps, "{text}");
        }
    }
}
