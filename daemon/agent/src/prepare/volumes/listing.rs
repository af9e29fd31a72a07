//! Lists the directories of volumes for the leader, which may not know all of them.

use drover_core::model::ids::VolumeId;
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::volume_copy::{DIRECTORIES_MAX, Directory};
use drover_core::node::unit::{VolumeRecord, is_volume_id};
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::UNIX_EPOCH;

/// The complete directories in `volumes`. Blocks.
pub(crate) fn list_directories(volumes: &Path) -> io::Result<Vec<Directory>> {
    let entries = match volumes.read_dir() {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?.collect::<io::Result<Vec<_>>>()?,
    };
    let directories = entries.iter().filter_map(|entry| {
        let id = entry.file_name().to_str().map(VolumeId::new).filter(is_volume_id)?;
        let found = entry.metadata().ok().filter(std::fs::Metadata::is_dir)?;
        let made = found.created().or_else(|_| found.modified()).ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        let created_at = Timestamp(made.unwrap_or_default().as_millis().try_into().unwrap_or_default());
        let record = std::fs::read(volumes.join(format!("{id}.json"))).unwrap_or_default();
        let record = serde_json::from_slice::<VolumeRecord>(&record);
        let (volume, group, standby, is_kept) =
            record.map(|it| (it.volume, it.group, it.standby, it.is_kept)).unwrap_or_default();
        Some(Directory { id, volume, group, created_at, standby, is_kept })
    });
    Ok(directories.take(DIRECTORIES_MAX).collect())
}
