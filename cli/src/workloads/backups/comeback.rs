//! Waits until restored instances are up again.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::follow::{detachable, poll};
use crate::progress::ProgressReader;
use crate::text;
use drover_api::drover::{BackupOperation, DeployProgress, Volume};
use drover_api::routes;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// An app keeps failing after this many failures for each of its instances that is awaited.
const FAILURES_MAX: usize = 3;

/// Jobs have nothing to wait for. Neither has an instance whose node is cordoned: the plan has said that it stays down.
pub(super) async fn wait(context: &CommandContext, operations: &[BackupOperation], timeout: Duration) -> Result<(), Failure> {
    let (client, screen) = (&context.client, &context.screen);
    let mut pending: BTreeMap<String, BTreeSet<u32>> = BTreeMap::new();
    for (app, instance) in operations.iter().filter(|one| one.step == "succeeded").filter_map(|one| instance_of(&one.name)) {
        pending.entry(app.to_owned()).or_default().insert(instance);
    }
    if pending.is_empty() {
        return Ok(());
    }
    let apps: Vec<String> = pending.keys().cloned().collect();
    let mut reader = ProgressReader::new(client, apps.iter());
    let mut failed: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    let mut has_waited = false;
    let read = async || {
        let nodes = client.read(routes::ListNodes::at()).await?.nodes;
        let is_open = |volume: &&Volume| !nodes.iter().any(|node| node.id == volume.node_id && node.cordon.is_some());
        let volumes =
            client.read(routes::ListVolumes::at().with_all("app", apps.first().filter(|_| apps.len() == 1))).await?.volumes;
        let progress = reader.read().await?;
        pending.retain(|id, instances| {
            let own = volumes.iter().filter(|volume| volume.app.as_ref() == Some(id)).filter(is_open);
            instances.retain(|number| {
                progress.get(id).is_some_and(|app| is_missing(app, own.clone().filter(|it| it.instance == *number)))
            });
            !instances.is_empty()
        });
        for (id, instances) in &pending {
            let Some(last) = progress.get(id).and_then(|app| app.last_failure.as_ref()) else { continue };
            let tasks = failed.entry(id.clone()).or_default();
            tasks.insert(last.task.clone());
            // The first one may be from before the restore.
            if tasks.len() > FAILURES_MAX * instances.len() {
                let failure = Failure::new(Exit::DeploymentFailed, format!("{id} is restored, but keeps failing"));
                return Err(failure.because(format!("{}: {}", last.node, last.message)).remedy(format!("drover logs {id}")));
            }
        }
        if !pending.is_empty() && !std::mem::replace(&mut has_waited, true) {
            screen.notice("waiting until the restored instances are up");
        }
        Ok(pending.is_empty().then_some(()))
    };
    let waiting = detachable(screen, "the volumes are restored, and their instances start", poll(screen, POLL_INTERVAL, read));
    if let Ok(result) = tokio::time::timeout(timeout, waiting).await {
        return result;
    }
    let (id, span) = (pending.keys().next().map_or("", String::as_str), text::span(text::millis(timeout)));
    let failure =
        Failure::new(Exit::TimedOut, format!("{id} is restored, but not up after {span}")).remedy(format!("drover why {id}"));
    let why = client.read(routes::WhyApp::at(id)).await;
    Err(why.into_iter().map(|why| why.summary).fold(failure, Failure::because))
}

/// The app and the number in `APP:INSTANCE`.
fn instance_of(name: &str) -> Option<(&str, u32)> {
    let (app, number) = name.rsplit_once(':').filter(|_| name.starts_with('/'))?;
    Some((app, number.parse().ok()?))
}

/// Whether the app should run an instance with these volumes, and that is not up.
fn is_missing<'a>(app: &DeployProgress, volumes: impl Iterator<Item = &'a Volume>) -> bool {
    let up = || app.instances.iter().filter(|instance| instance.is_up);
    let mut used = volumes.filter(|volume| !volume.is_orphaned && !volume.state.is_copy());
    up().count() < app.wanted as usize && used.any(|volume| !up().any(|instance| volume.tasks.contains(&instance.task)))
}
