//! Records the configurations that masters and agents report, and reports that of this master. The masters' backup has them with the
//! state. Nothing is proposed for a configuration that the state has.

use crate::clock;
use drover_consensus::{Consensus, Leader, ProposeError};
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::machine::Configuration;
use drover_core::state::{Command, Rejection};
use drover_pki::tls::Expect;
use drover_pki::{Credentials, PeerIdentity, Role};
use drover_transport::client::{ClusterClient, error_chain};
use drover_transport::configuration::{ConfigurationReport, report};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

/// How often a master looks whether the state has its configuration.
const INTERVAL: Duration = Duration::from_secs(1);

/// Time limit of one report, and the pause after a failed one.
const PATIENCE: Duration = Duration::from_secs(10);

/// On the leader: records the report of a master or an agent.
pub(crate) async fn record(
    consensus: &Consensus,
    peer: &PeerIdentity,
    reported: &ConfigurationReport,
) -> Result<(), ProposeError> {
    ProposeError::require(consensus.read(|state| state.version), Feature::Configurations)?;
    if !is_admitted(consensus, peer) {
        return Err(ProposeError::Rejected(Rejection::NotFound(peer.to_string())));
    }
    match plan(consensus, peer, reported) {
        Some(command) => consensus.propose(command).await.map(drop),
        None => Ok(()),
    }
}

/// Keeps the configuration of this master in the state. Never returns.
pub(crate) async fn report_own(consensus: Consensus, credentials: Credentials, file: watch::Receiver<ConfigurationReport>) {
    let peer = credentials.identity.peer();
    loop {
        let own = file.borrow().clone();
        let is_possible = consensus.has_caught_up() && consensus.read(|state| state.has(Feature::Configurations));
        if is_possible && plan(&consensus, &peer, &own).is_some() && is_admitted(&consensus, &peer) {
            let sent = timeout(PATIENCE, send(&consensus, &credentials, &own)).await;
            if let Err(why) = sent.unwrap_or_else(|_| Err("the leader does not respond".to_owned())) {
                tracing::debug!("the configuration of this master is not recorded yet: {why}");
                sleep(PATIENCE).await;
            }
        }
        sleep(INTERVAL).await;
    }
}

async fn send(consensus: &Consensus, credentials: &Credentials, own: &ConfigurationReport) -> Result<(), String> {
    match consensus.find_leader(Instant::now() + PATIENCE).await {
        Some(Leader::Me) => record(consensus, &credentials.identity.peer(), own).await.map_err(|error| error.to_string()),
        Some(Leader::Other(leader)) => {
            let client = ClusterClient::new(credentials, leader.address, Expect::Master(leader.id));
            report(&client, own).await.map_err(|error| error_chain(&error))
        }
        None => Err("there is no leader".to_owned()),
    }
}

/// Only the removal of a master or an agent removes its configuration.
fn is_admitted(consensus: &Consensus, peer: &PeerIdentity) -> bool {
    match peer.role {
        Role::Agent => consensus.read(|state| state.agents.contains_key(peer.id.as_str())),
        Role::Master => consensus.members().iter().any(|member| Some(member.id) == peer.master_id()),
    }
}

fn plan(consensus: &Consensus, peer: &PeerIdentity, reported: &ConfigurationReport) -> Option<Command> {
    let ConfigurationReport { text, omitted } = reported.clone();
    let (machine, is_of_master) = (peer.name.clone(), peer.role == Role::Master);
    let configuration = Configuration { machine, is_of_master, text, omitted, since: clock::now() };
    consensus.read(|state| state.plan_configuration(&peer.id, configuration))
}
