//! For the tasks that work only on the leader, beside its loop: deliveries, certificates, transfers of volumes and upgrades of nodes.

use crate::command_log::CommandLog;
use drover_consensus::{Consensus, ProposeError};
use drover_core::state::Command;
use std::time::Duration;

/// Starts `work` when this master leads, and drops it when it no longer does. Returns `false` if consensus has stopped first.
pub(crate) async fn lead_once(consensus: &Consensus, work: impl Future<Output = ()>) -> bool {
    let mut leadership = consensus.leadership();
    if leadership.wait_for(|leadership| leadership.is_me).await.is_err() {
        return false;
    }
    tokio::select! {
        _ = async { leadership.wait_for(|leadership| !leadership.is_me).await.is_ok() } => {}
        () = work => {}
    }
    true
}

/// Proposes a command, again after each `pause` until it has a result, and logs that. Returns whether it was applied.
pub(crate) async fn propose_until_decided(consensus: &Consensus, pause: Duration, command: impl Fn() -> Command) -> bool {
    loop {
        let command = command();
        let log = consensus.read(|state| CommandLog::new(&command, state));
        let result = consensus.propose(command).await;
        match &result {
            Ok(index) => log.log_applied(*index),
            Err(error) => log.log_failed(error),
        }
        match result {
            Err(ProposeError::Unavailable | ProposeError::TooBusy) => tokio::time::sleep(pause).await,
            result => return result.is_ok(),
        }
    }
}
