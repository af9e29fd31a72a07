//! How the tasks of the long work propose their results.

use crate::command_log::CommandLog;
use drover_consensus::{Consensus, ProposeError};
use drover_core::state::Command;
use std::time::Duration;

/// Proposes commands once, and logs their results.
pub(crate) async fn propose_once(consensus: &Consensus, commands: Vec<Command>) {
    let logs: Vec<CommandLog> =
        consensus.read(|state| commands.iter().map(|command| CommandLog::new(command, state)).collect());
    for (log, result) in logs.iter().zip(consensus.propose_all(commands).await) {
        match result {
            Ok(index) => log.log_applied(index),
            Err(error) => log.log_failed(&error),
        }
    }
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
