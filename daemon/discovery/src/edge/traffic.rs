//! Reads HAProxy's counters of an app, when the leader asks for them.

use crate::cli::Cli;
use crate::render::Configuration;
use crate::servers;
use drover_core::decide::services::RequestCounter;
use drover_core::model::ids::AppId;
use std::io;
use tokio::sync::{mpsc, oneshot};

/// An app, and who gets its counter or the reason why that is unknown. The counter is `None` if the edge serves no HTTP port of the app.
pub type CounterQuery = (AppId, oneshot::Sender<Result<Option<RequestCounter>, String>>);

/// Replies to queries, and never returns. Cancel safe.
pub(super) async fn reply(queries: &mut mpsc::Receiver<CounterQuery>, cli: &Cli, configuration: Option<&Configuration>) {
    while let Some((app, asker)) = queries.recv().await {
        let commands = configuration.map(|configuration| {
            let backends = configuration.backends.iter().filter(|(_, backend)| backend.apps.iter().any(|(id, _)| *id == app));
            backends.map(|(name, _)| format!("show stat {name} 2 -1")).collect::<Vec<_>>()
        });
        let cli = cli.clone();
        tokio::spawn(async move {
            let counter = match commands {
                Some(commands) => read(&cli, &commands).await.map_err(|error| format!("its HAProxy does not respond: {error}")),
                None => Err("it has not configured its HAProxy yet".to_owned()),
            };
            // The leader may have stopped waiting.
            drop(asker.send(counter));
        });
    }
    std::future::pending::<()>().await;
}

/// Only the newest worker is read. Those from before a reload accept no connections.
async fn read(cli: &Cli, commands: &[String]) -> io::Result<Option<RequestCounter>> {
    if commands.is_empty() {
        return Ok(None);
    }
    let process = cli.processes().await?.worker.ok_or_else(|| io::Error::other("it has no worker"))?;
    let statistics = servers::statistics(&cli.execute(process, commands).await?);
    if statistics.is_empty() {
        return Err(io::Error::other("it has not loaded the app yet"));
    }
    let counters = statistics.into_values().filter_map(|backend| backend.http);
    let sum = counters.map(|one| (one.responses, one.errors)).reduce(|sum, one| (sum.0 + one.0, sum.1 + one.1));
    Ok(sum.map(|(total, failed)| RequestCounter { process, total, failed }))
}
