//! Commands that make this machine a part of a cluster, check it, or recover a cluster on it.

pub(crate) mod acme;
pub(crate) mod cluster_secrets;
pub(crate) mod defaults;
pub(crate) mod doctor;
pub(crate) mod edge;
pub(crate) mod from_backups;
pub(crate) mod inherited;
pub(crate) mod init;
pub(crate) mod join;
pub(crate) mod key_file;
pub(crate) mod machine;
pub(crate) mod recover;
pub(crate) mod replace;
pub(crate) mod service;
pub(crate) mod volume_file;
