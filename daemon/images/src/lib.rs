//! OCI images on a node: [`pull`] fetches one from its registry, or reads it from the Nix store, and unpacks it,
//! and the [`Store`] finds and removes them.
//! docs/reference/image-store.md describes the layout on disk and the limits. A [`DownloadOrder`] uses the same client and unpacker for the
//! downloads of a task.
//!
//! Any number of processes may use one store at the same time, and each may be killed at any point. An image is either complete
//! or absent.
//!
//! A pull needs the network, write access to [`Settings::directory`], and `CAP_CHOWN`, `CAP_FOWNER`, `CAP_FSETID` and
//! `CAP_DAC_OVERRIDE`. It sets the setgid bit of directories, which systemd's `RestrictSUIDSGID=` forbids.

mod archive;
mod client;
mod connection;
mod downloads;
mod error;
mod image;
mod layer;
mod login;
mod manifest;
mod pull;
mod reference;
mod settings;
mod store;
mod tree;

pub use downloads::{CACHED_FILE, DownloadOrder, clear_unfinished_downloads};
pub use error::Error;
pub use image::{Config, Image, User};
pub use login::login_for;
pub use pull::{Progress, pull};
pub use reference::{Digest, Reference};
pub use settings::{Limits, Registry, Settings};
pub use store::{Collected, Listed, Policy, Store};
