//! What a task needs on its node before it starts, and the upkeep of these images, volumes and files.

pub(crate) mod closures;
pub(crate) mod contents;
pub(crate) mod devices;
pub(crate) mod downloads;
pub(crate) mod executable;
pub(crate) mod images;
pub(crate) mod programs;
pub(crate) mod restart;
pub(crate) mod store;
pub(crate) mod system;
pub(crate) mod task_credentials;
pub(crate) mod transfers;
pub(crate) mod volumes;
