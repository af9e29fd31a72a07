//! The data of apps: volumes, their copies, their transfers and their backups.

pub mod backup;
mod backup_subject;
pub mod kept_data;
pub mod restore;
pub mod standby;
pub mod volume;
pub mod volume_change;
pub mod volume_copy;
mod volume_owner;
pub mod volume_transfer;
pub(crate) mod volume_use;
pub mod writable_files;
pub mod write_lease;
