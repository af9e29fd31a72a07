//! How the tasks of the long work propose their results.

use crate::command_log::CommandLog;
use drover_consensus::{Consensus, Leader, ProposeError};
use drover_core::state::Command;
use std::time::Duration;
use tokio::time::Instant;

/// For how long a refused proposal waits for this master to lead again. After that time the runner has stopped its work.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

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
            // Raft also refuses writes while a leader's lease has lapsed for a moment. Its work then continues, and must not skip a step.
            Err(ProposeError::NotLeader { .. }) if leads_again(consensus).await => tokio::time::sleep(pause).await,
            result => return result.is_ok(),
        }
    }
}

async fn leads_again(consensus: &Consensus) -> bool {
    consensus.find_leader(Instant::now() + LEADER_TIMEOUT).await == Some(Leader::Me)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster_listener::tests::{Machine, SETTINGS, soon, weight};
    use drover_core::model::cluster::join_token::NodeRole;
    use drover_core::model::time::Timestamp;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_command_that_raft_refuses_is_repeated_if_this_master_leads_again() {
        let first = Machine::bootstrap("n1", SETTINGS).await;
        let token = first.token(NodeRole::Master, Timestamp(i64::MAX), 1).await;
        let mut second = Machine::join(&first, &token, "n2").await;
        second.stop().await;
        let is_refused = async || matches!(first.consensus().propose(weight(1)).await, Err(ProposeError::NotLeader { .. }));
        soon("the lease lapses", first.consensus().leadership().wait_for(|now| !now.is_me)).await.unwrap();
        soon("a write is refused", async { while !is_refused().await {} }).await;
        let proposal = propose_until_decided(first.consensus(), SETTINGS.heartbeat_interval, || weight(2));
        let (is_applied, started) = soon("a result", async { tokio::join!(proposal, second.start()) }).await;
        started.unwrap();
        // The other master may win an election instead.
        let leader = first.consensus().find_leader(Instant::now() + LEADER_TIMEOUT).await;
        assert!(is_applied || leader != Some(Leader::Me));
    }
}
