//! Copies, exports and imports the contents of volumes. All calls block; `droverd transfer` makes them in a unit of their own.
//!
//! | Directory          | Content                                                                             |
//! |--------------------|-------------------------------------------------------------------------------------|
//! | `<volume>`         | What tasks see. This crate only reads it, or creates it by renaming a complete copy. |
//! | `<volume>.partial` | A copy or an import in progress.                                                    |
//! | `<volume>.export`  | The snapshot of an export.                                                          |
//! | `<volume>.backup`  | The snapshot of a backup, or what a check has restored.                             |
//!
//! A volume belongs to an untrusted task, which may change it while it is read. An archive is untrusted too. So no path is ever
//! resolved through a symbolic link.

mod acl;
mod attributes;
mod blocks;
mod cp;
mod error;
mod export;
mod import;
mod members;
mod partial;
mod progress;
mod receive;
mod send;
mod snapshot;
mod tree;
mod wire;

pub use cp::{pack, unpack, unpack_copy_of};
pub use error::Error;
pub use export::export;
pub use import::{ImportRules, check_start, import, verify};
pub use partial::check_snapshot_room;
pub use progress::{Numbers, Progress};
pub use receive::receive;
pub use send::send;
pub use snapshot::{Source, Stage, clean_up_snapshot};
