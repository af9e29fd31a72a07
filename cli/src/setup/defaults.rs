//! Defaults of droverd's configuration that the client uses.

/// The data directory.
pub(crate) const DATA_DIR: &str = "/var/lib/droverd";

/// The configuration file.
pub(crate) const CONFIG_FILE: &str = "/etc/drover/drover.toml";

/// The port of the API.
pub(crate) const API_PORT: u16 = 7070;

/// The port for other nodes.
pub(crate) const CLUSTER_PORT: u16 = 7071;
