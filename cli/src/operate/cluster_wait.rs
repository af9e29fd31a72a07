//! `drover cluster wait`: waits until a cluster has enough nodes for its first apps.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::retry::{AttemptError, retry};
use crate::text;
use drover_api::drover::Status;
use drover_api::routes;
use std::time::Duration;

/// `drover cluster wait`.
pub(crate) async fn wait(context: &CommandContext, nodes: u32, timeout: Option<Duration>) -> Result<Exit, Failure> {
    let attempt = async || {
        // With `stale`, the request does not wait for a leader.
        let status = context.client.read(routes::ShowStatus::at().with("stale", 1)).await;
        match status.and_then(|status| check(&status, nodes).map(|()| status.agents.up)) {
            Err(failure) if failure.is_transient() => {
                Err(AttemptError::Temporary(vec![Failure { exit: Exit::TimedOut, ..failure }]))
            }
            result => Ok(result?),
        }
    };
    let up = retry(&context.screen, timeout, attempt).await?;
    context.screen.notice(&format!("the cluster has a leader, and {} up", text::count(up.into(), "node")));
    Ok(Exit::Ok)
}

/// Checks that there is a leader, and that at least this many nodes are up.
fn check(status: &Status, nodes: u32) -> Result<(), Failure> {
    match status.agents.up {
        _ if status.leader.is_none() => Err(Failure::new(Exit::Unavailable, "there is no leader")),
        up if up < nodes => Err(Failure::new(Exit::Unavailable, format!("{up} of {} up", text::count(nodes.into(), "node")))),
        _ => Ok(()),
    }
}
