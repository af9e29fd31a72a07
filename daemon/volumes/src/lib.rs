//! Copies, exports and imports the contents of volumes. All calls block; `droverd transfer` makes them in a unit of their own.
//!
//! | Directory          | Content                                                                             |
//! |--------------------|-------------------------------------------------------------------------------------|
//! | `<volume>`         | What tasks see. This crate only reads it, or creates it by renaming a complete copy. |
//! | `<volume>.partial` | A copy or an import in progress.                                                    |
//! | `<volume>.copy`    | What must be thawed while this volume is made as a copy of one moment.              |
//! | `<volume>.round`   | The snapshot of a round in progress.                                                |
//! | `<volume>.sent`    | The snapshot of the last round, with which the next finds the changed blocks.       |
//! | `<volume>.known`   | For a volume that a round has made: which snapshot its files are from.              |
//! | `<volume>.export`  | The snapshot of an export.                                                          |
//! | `<volume>.backup`  | What a backup has yet to upload, or what a check has restored.                      |
//! | `<volume>.saved`   | A file with what the last backup has.                                               |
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
mod backup;
#[cfg(target_os = "linux")]
mod base;
#[cfg(target_os = "linux")]
mod blocks;
#[cfg(target_os = "linux")]
mod export;
#[cfg(target_os = "linux")]
mod extents;
#[cfg(target_os = "linux")]
mod heads;
#[cfg(target_os = "linux")]
mod import;
#[cfg(target_os = "linux")]
mod local;
#[cfg(target_os = "linux")]
mod partial;
#[cfg(target_os = "linux")]
mod progress;
#[cfg(target_os = "linux")]
mod receive;
#[cfg(target_os = "linux")]
mod round;
#[cfg(target_os = "linux")]
mod send;
#[cfg(target_os = "linux")]
mod snapshot;
#[cfg(target_os = "linux")]
mod tree;
#[cfg(target_os = "linux")]
mod wire;

pub use cp::{pack, unpack, unpack_copy_of};
pub use error::{Error, WITH_REFLINKS};
#[cfg(target_os = "linux")]
pub use {
    backup::{Backup, Batch, Upload, back_up, read_parts},
    export::export,
    import::{ImportRules, check_archive, check_start, import, verify},
    local::{copy_moment, copy_pass},
    partial::check_snapshot_room,
    progress::{Numbers, Progress},
    receive::receive,
    round::{RoundTarget, receive_round, send_round, unwanted_snapshots},
    send::send,
    snapshot::{Source, Stage, clean_up_snapshot},
};
