//! Copies, exports and imports of real trees. Parts that need root are left out for other users.
#![allow(clippy::unwrap_used)]

mod archives;
mod backups;
mod copies;
mod disks;
mod local;
mod rounds;
mod trees;
