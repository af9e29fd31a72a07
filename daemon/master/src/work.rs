//! The leader's long work, which runs beside its loop. [`drover_core::leader::work`] decides which work is wanted, the [`runner`] keeps a
//! task for each item, and the other modules carry the items out.

pub(crate) mod acme;
pub(crate) mod backups;
pub(crate) mod delivery;
mod kept_copies;
pub(crate) mod node_upgrades;
mod problem_notices;
pub(crate) mod proposals;
pub(crate) mod rotation;
pub(crate) mod runner;
pub(crate) mod standbys;
pub(crate) mod volume_transfers;
