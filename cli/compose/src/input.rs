//! What a project is read from.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

/// A Compose file.
#[derive(Debug, Clone)]
pub struct Source {
    /// Its name in findings.
    pub name: String,
    /// Its content.
    pub text: String,
}

/// The files of a project, and what `docker compose` takes from its command line and its environment.
#[derive(Debug, Clone)]
pub struct Input {
    /// Each overrides those before it.
    pub files: Vec<Source>,
    /// Relative paths start here; empty for the working directory.
    pub directory: PathBuf,
    /// `--project-name`.
    pub name: Option<String>,
    /// `--profile`.
    pub profiles: Vec<String>,
    /// `--env-file`, in place of `.env`.
    pub env_files: Vec<PathBuf>,
    /// The variables of the process.
    pub environment: BTreeMap<String, String>,
    /// Whether absolute paths with the data of an app become volumes.
    pub paths_as_volumes: bool,
    /// Reads and decodes a further file of the project.
    pub read_text: fn(&Path) -> io::Result<String>,
}

impl Input {
    /// Where a path of the project is.
    pub(crate) fn locate(&self, path: &Path) -> PathBuf {
        match (path.strip_prefix("~"), self.environment.get("HOME")) {
            (Ok(rest), Some(home)) => Path::new(home).join(rest),
            _ => self.directory.join(path),
        }
    }

    /// A device or a pipe could be read without end.
    pub(crate) fn check_file(&self, path: &Path, bytes_max: usize) -> io::Result<()> {
        match path.metadata()? {
            metadata if !metadata.is_file() && path != Path::new("/dev/null") => Err(io::Error::other("it is not a file")),
            metadata if metadata.len() > bytes_max as u64 => {
                Err(io::Error::other(format!("it has more than {} KiB", bytes_max >> 10)))
            }
            _ => Ok(()),
        }
    }
}
