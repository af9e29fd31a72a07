//! The [writable files](drover_core::model::volumes::writable_files) in a volume, as its agent describes them to the leader.

use drover_core::model::volumes::writable_files::{Conflicts, Versions};
use serde::{Deserialize, Serialize};

/// What the leader requests of a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", rename_all_fields = "camelCase")]
pub enum VolumeFilesQuery {
    /// What a start with these files would do.
    Compare {
        /// The files of a definition.
        wanted: Versions,
        /// Takes the place of the versions that were copied last.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        assumed: Option<Versions>,
        /// Whether other apps may copy files into it.
        is_shared: bool,
    },
    /// Lets other versions count as copied, while the volume has this mark.
    Record {
        /// As in a [`FileComparison`].
        mark: String,
        /// The versions.
        files: Versions,
        /// They only count for a definition with these files. The request may still fail, and then nothing must be overwritten.
        wanted: Versions,
    },
    /// The name of its only entry, if that is a file.
    OnlyFile,
    /// Whether it has no entry.
    IsEmpty,
}

/// What a start would do with the files of a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FileComparison {
    /// The [digest](crate::files::mark_of) of the files that were copied last; empty if there is none.
    pub mark: String,
    /// Their versions, if the node knows them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copied: Option<Versions>,
    /// The files that both a task and the definition have changed.
    pub conflicts: Conflicts,
    /// Whether it would write or remove other files.
    pub is_pending: bool,
}
