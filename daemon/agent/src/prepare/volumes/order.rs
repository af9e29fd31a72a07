//! What the agent has `droverd volume` do. It passes the order as JSON on the command line.

use super::files::{CopiedFiles, FILES_SUFFIX};
use drover_core::node::unit::{LastingName, PlannedVolume};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

/// A change of the node's volumes. Each can be repeated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum VolumeOrder {
    /// Makes the directories of new volumes, and syncs them.
    Make(Vec<PlannedVolume>),
    /// Prepares the directories of a task that is to start.
    Prepare {
        /// Its volumes.
        volumes: Vec<PlannedVolume>,
        /// Who uses them.
        user: VolumeUser,
        /// The directory for its views of the volumes of others.
        views: PathBuf,
        /// Its own directory, which does not exist yet. A container has it elsewhere.
        sandbox: PathBuf,
        /// The limit of that in bytes.
        disk_limit: Option<u64>,
    },
    /// Makes the scratch directories of a task that are missing.
    Scratch {
        /// They are all in one directory.
        directories: Vec<PathBuf>,
        /// The limit of that in bytes.
        disk_limit: Option<u64>,
    },
    /// Records the host names that these containers have, if 0.1.0 has started them.
    KeepNames(Vec<LastingName>),
    /// Replaces the record of the files that were copied into a volume.
    RecordFiles {
        /// Its directory.
        directory: PathBuf,
        /// The new record.
        copied: CopiedFiles,
    },
    /// Unmounts and removes these directories of views.
    Release(Vec<PathBuf>),
    /// Deletes a volume.
    Delete {
        /// Its directory.
        directory: PathBuf,
        /// Path of rm(1).
        rm: PathBuf,
    },
}

/// The user of a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum VolumeUser {
    /// A dynamic user with this id.
    Dynamic(u32),
    /// An account of the node.
    Named(String),
    /// That of an image. `droverd image run` gives it the volumes.
    OfImage,
    /// That of the agent, which is not root. The task gets links in place of mounts.
    OfAgent,
}

/// Suffixes of all files and directories that can belong to a volume, after the name of its own directory.
pub const VOLUME_SUFFIXES: [&str; 17] = [
    "",
    ".deleted",
    ".partial",
    ".copy",
    ".round",
    ".sent",
    ".sent.deleted",
    ".known",
    ".export",
    ".backup",
    ".saved",
    ".seeding",
    STARTED_SUFFIX,
    FILES_SUFFIX,
    ".files-draft",
    ".draft",
    ".json",
];

/// That of the file which the starts of the tasks of a shared volume lock.
pub const STARTED_SUFFIX: &str = ".started";
