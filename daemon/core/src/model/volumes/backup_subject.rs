//! How a backup is named: by whose it is, and by its moment.

use super::volume_owner::VolumeOwner;
use crate::model::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt;

/// How requests name the backups of the masters. No app or job has this name.
pub const MASTERS: &str = "@masters";

/// What has a repository of its own, and is saved at one moment.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum BackupSubject {
    /// The state, the history and the keys.
    Masters,
    /// The volumes of an instance.
    Instance {
        /// Its app or job.
        owner: VolumeOwner,
        /// Its number.
        instance: u32,
    },
}

/// One backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Generation {
    /// The moment whose data it has.
    pub at: Timestamp,
    /// The size of its archives.
    pub bytes: u64,
}

impl BackupSubject {
    /// Differs for all subjects. The names of repositories follow from it, so it must not change.
    pub fn key(&self) -> String {
        match self {
            Self::Instance { owner: owner @ VolumeOwner::Job { name, .. }, .. } => format!("{name}:{}", owner.group()),
            _ => self.to_string(),
        }
    }

    /// Whether users mean it by a text: its name, its key, or its app with or without the first slash.
    pub fn is_named(&self, text: &str) -> bool {
        let matches = |name: &str| name == text || name.strip_prefix('/') == Some(text);
        matches(&self.to_string()) || self.key() == text || self.owner().is_some_and(|owner| matches(owner.as_str()))
    }

    /// Its app or job.
    pub fn owner(&self) -> Option<&VolumeOwner> {
        if let Self::Instance { owner, .. } = self { Some(owner) } else { None }
    }
}

/// As users write it.
impl fmt::Display for BackupSubject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Masters => f.write_str(MASTERS),
            Self::Instance { owner: VolumeOwner::App(app), instance } => write!(f, "{app}:{instance}"),
            Self::Instance { owner, .. } => owner.fmt(f),
        }
    }
}
