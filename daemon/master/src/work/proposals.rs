//! How the tasks of the long work propose their results.

use crate::command_log::CommandLog;
use drover_consensus::{Consensus, ProposeError};
use drover_core::state::Command;
use std::time::Duration;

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
