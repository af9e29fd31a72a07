//! How masters and agents report their `drover.toml` to the leader, which keeps it for the machine that replaces theirs.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::client::{ClusterClient, error_chain};
use crate::join::{JoinError, post};

/// Path of the report.
pub const CONFIGURATION_PATH: &str = "/configuration/v1";

/// Time between two attempts. They fail until the leader is upgraded, and the cluster version is raised.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// The configuration of a machine, without secrets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConfigurationReport {
    /// TOML.
    pub text: String,
    /// The keys of the file that `text` lacks.
    pub omitted: Vec<String>,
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
