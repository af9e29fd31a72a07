//! The leader's long work, which runs beside its loop.

pub(crate) mod acme;
pub(crate) mod backups;
pub(crate) mod delivery;
pub(crate) mod leading;
pub(crate) mod node_upgrades;
pub(crate) mod problem_notices;
pub(crate) mod rotation;
pub(crate) mod volume_transfers;
