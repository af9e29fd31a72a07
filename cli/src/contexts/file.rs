//! The user's file of contexts. It has the paths of tokens and authorities, so it contains no secret, and follows their replacement.

use crate::client::own_code;
use crate::exit::{Exit, Failure};
use drover_files::{Durability, parent_of};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The name for the master on this machine.
pub(super) const LOCAL: &str = "local";

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Contexts {
    pub(super) current: Option<String>,
    pub(super) contexts: BTreeMap<String, Context>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Context {
    pub(super) addr: String,
    pub(super) ca: Option<PathBuf>,
    pub(super) api_token_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) insecure: bool,
}

impl Contexts {
    /// A user without a file, or without access to the home directory, has none.
    pub(super) fn read() -> Result<Self, Failure> {
        let Some((status, path)) = path().and_then(|path| Some((path.metadata().ok()?, path))) else {
            return Ok(Self::default());
        };
        // `sudo -E` keeps HOME, and the file decides which other file is sent where.
        if ![0, nix::unistd::geteuid().as_raw()].contains(&status.uid()) {
            return Err(unusable(&path, "it belongs to another user"));
        }
        let text = drover_api::encoding::read_file(&path).map_err(|error| unusable(&path, error))?;
        toml::from_str(&text).map_err(|error| unusable(&path, error))
    }

    /// Writes the file if `change` succeeds. Other clients wait meanwhile.
    pub(super) fn change<T>(change: impl FnOnce(&mut Self) -> Result<T, Failure>) -> Result<T, Failure> {
        let path = path().ok_or_else(|| Failure::new(Exit::Usage, "neither HOME nor XDG_CONFIG_HOME is set"))?;
        // A link stays a link.
        let path = fs::canonicalize(&path).unwrap_or(path);
        let failed = |error| Failure::new(Exit::Failed, format!("{} cannot be written: {error}", path.display()));
        fs::create_dir_all(parent_of(&path)).map_err(failed)?;
        let lock = File::create(path.with_added_extension("lock")).map_err(failed)?;
        lock.lock().map_err(failed)?;
        let mut all = Self::read()?;
        let result = change(&mut all)?;
        let text = toml::to_string(&all).map_err(std::io::Error::other).map_err(failed)?;
        let draft = path.with_added_extension("new");
        drover_files::replace(&path, &draft, 0o600, Durability::ContentAndName, text.as_bytes()).map_err(failed)?;
        Ok(result)
    }

    /// `None` for [`LOCAL`]. Relative paths start at the file.
    pub(super) fn find(&self, name: &str) -> Result<Option<Context>, Failure> {
        if name == LOCAL {
            return Ok(None);
        }
        let mut found = self.contexts.get(name).ok_or_else(|| unknown(name))?.clone();
        let own = path().unwrap_or_default();
        found.ca.iter_mut().chain(&mut found.api_token_file).for_each(|path| *path = parent_of(&own).join(&path));
        Ok(Some(found))
    }
}

pub(super) fn unknown(name: &str) -> Failure {
    Failure::new(Exit::Usage, format!("there is no context {name:?}")).remedy("drover context list")
}

/// Only the environment names it, so a system unit of root has no contexts.
fn path() -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    Some(variable("XDG_CONFIG_HOME").or_else(|| Some(variable("HOME")?.join(".config")))?.join("drover/contexts.toml"))
}

fn unusable(path: &Path, why: impl ToString) -> Failure {
    Failure::new(Exit::Usage, format!("the contexts in {} cannot be used", path.display()))
        .because(why.to_string().trim_end())
        .remedy("correct the file; --context local and --addr work without it")
        .code(own_code::BAD_FILE)
}
