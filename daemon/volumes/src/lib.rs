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
//!
//! The client uses both ends of `drover cp`, also on macOS. All else needs Linux.

#![cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "a copy uses only a part of what an archive has"))]

mod acl;
mod cp;
mod entry;
mod error;
mod members;

#[cfg(target_os = "linux")]
mod attributes;
#[cfg(target_os = "linux")]
mod blocks;
#[cfg(target_os = "linux")]
mod export;
#[cfg(target_os = "linux")]
mod import;
#[cfg(target_os = "linux")]
mod partial;
#[cfg(target_os = "linux")]
mod progress;
#[cfg(target_os = "linux")]
mod receive;
#[cfg(target_os = "linux")]
mod send;
#[cfg(target_os = "linux")]
mod snapshot;
#[cfg(target_os = "linux")]
mod tree;
#[cfg(target_os = "linux")]
mod wire;

pub use cp::{pack, unpack, unpack_copy_of};
pub use error::Error;
#[cfg(target_os = "linux")]
pub use {
    export::export,
    import::{ImportRules, check_start, import, verify},
    partial::check_snapshot_room,
    progress::{Numbers, Progress},
    receive::receive,
    send::send,
    snapshot::{Source, Stage, clean_up_snapshot},
};
