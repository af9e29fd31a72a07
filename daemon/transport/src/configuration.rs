//! How masters and agents report their `drover.toml` to the leader, which keeps it for the machine that replaces theirs.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use toml::{Table, Value};

use crate::client::{ClusterClient, error_chain};
use crate::join::{JoinError, post};

/// Path of the report.
pub const CONFIGURATION_PATH: &str = "/configuration/v1";

/// Time between two attempts. They fail until the leader is upgraded, and the cluster version is raised.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// The keys that never leave their machine, because commands are free text that can contain a secret. `*` is any name.
const PRIVATE: [&[&str]; 3] =
    [&["agent", "upgrade", "command"], &["agent", "upgrade", "closure_command"], &["master", "acme", "dns", "*", "arguments"]];

/// The configuration of a machine, without secrets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConfigurationReport {
    /// TOML.
    pub text: String,
    /// The keys of the file that `text` lacks.
    pub omitted: Vec<String>,
}

/// Removes the keys that never leave their machine from a file, and returns those that it had.
pub fn remove_private(file: &mut Table) -> Vec<String> {
    PRIVATE.iter().flat_map(|path| remove(file, path)).collect()
}

/// Sends one report.
pub async fn report(leader: &ClusterClient, configuration: &ConfigurationReport) -> Result<(), JoinError> {
    post(leader, CONFIGURATION_PATH, configuration).await
}

/// Reports the configuration to one leader, and then each change of it.
pub async fn keep_reported(leader: ClusterClient, mut configuration: watch::Receiver<ConfigurationReport>) {
    loop {
        let present = configuration.borrow_and_update().clone();
        if let Err(error) = report(&leader, &present).await {
            tracing::debug!("the leader has not recorded the configuration yet: {}", error_chain(&error));
            tokio::time::sleep(RETRY_INTERVAL).await;
        } else if configuration.changed().await.is_err() {
            return;
        }
    }
}

/// Returns the keys that it has removed.
fn remove(table: &mut Table, path: &[&str]) -> Vec<String> {
    match path {
        [] => Vec::new(),
        [key] => table.remove(*key).map(|_| (*key).to_owned()).into_iter().collect(),
        [first, rest @ ..] => {
            let below = |(name, value): (&String, &mut Value)| {
                let removed = value.as_table_mut().map(|table| remove(table, rest)).unwrap_or_default();
                removed.into_iter().map(|key| format!("{name}.{key}")).collect::<Vec<_>>()
            };
            table.iter_mut().filter(|(name, _)| *first == "*" || name.as_str() == *first).flat_map(below).collect()
        }
    }
}
