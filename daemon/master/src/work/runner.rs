//! While this master leads, it keeps one task for each item of the work that is [wanted](drover_core::leader::work::wanted). It stops the
//! task of an item that is no longer wanted, and starts an item again whose task has finished while it is still wanted.

use super::leading::propose_until_decided;
use super::problem_notices;
use crate::clock;
use crate::http::api::Api;
use crate::http::notice_details;
use crate::work::delivery::Explain;
use drover_core::leader::work::{self, Observations, Sweep, Wanted, Work};
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::task::AbortOnDropHandle;

/// The shortest pause between two decisions, and between two sweeps for what is due.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const SWEEP_PAUSE_MIN: Duration = Duration::from_millis(500);

/// In a large cluster, these pauses are so many times as long as the last decision or sweep took.
const PAUSE_FACTOR: u32 = 10;
const SWEEP_PAUSE_FACTOR: u32 = 50;

/// The pause before a command without a result is proposed again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Works whenever this master is the leader. Returns when consensus has stopped.
pub(crate) async fn run(api: Arc<Api>) {
    let mut leadership = api.consensus.leadership();
    while leadership.wait_for(|leadership| leadership.is_me).await.is_ok() {
        tokio::select! {
            _ = async { leadership.wait_for(|leadership| !leadership.is_me).await.is_ok() } => {}
            () = lead(&api) => {}
        }
        api.backups.end_term();
        api.deliveries.end_term();
    }
}

/// Never returns. Dropping it stops all tasks.
async fn lead(api: &Arc<Api>) {
    api.backups.adopt_restored_destination().await;
    let (leading_since, has_finished) = (Instant::now(), Arc::new(Notify::new()));
    let (mut applied, mut sweep_at) = (api.consensus.applied(), leading_since + SWEEP_PAUSE_MIN);
    let mut tasks: BTreeMap<Work, AbortOnDropHandle<()>> = BTreeMap::new();
    loop {
        applied.borrow_and_update();
        tasks.retain(|_, task| !task.is_finished());
        let (shared, running, started) = (Arc::clone(api), tasks.keys().cloned().collect(), Instant::now());
        let is_sweep = started >= sweep_at;
        let decided = tokio::task::spawn_blocking(move || decide(&shared, &running, is_sweep)).await;
        let pause = if is_sweep {
            sweep_at = Instant::now() + SWEEP_PAUSE_MIN.max(started.elapsed() * SWEEP_PAUSE_FACTOR);
            PAUSE_MIN
        } else {
            PAUSE_MIN.max(started.elapsed() * PAUSE_FACTOR)
        };
        // A panic is in the log, and the next state may not cause one.
        if let Ok(Wanted { work, commands, waits }) = decided {
            tasks.retain(|item, _| work.contains(item));
            for item in work {
                tasks.entry(item).or_insert_with_key(|item| {
                    let (api, item, has_finished) = (Arc::clone(api), item.clone(), Arc::clone(&has_finished));
                    AbortOnDropHandle::new(tokio::spawn(async move {
                        carry_out(&api, item, leading_since).await;
                        has_finished.notify_one();
                    }))
                });
            }
            api.backups.show_waits(waits);
            join_all(commands.iter().map(|command| propose_until_decided(&api.consensus, RETRY_PAUSE, || command.clone())))
                .await;
        }
        sleep(pause).await;
        tokio::select! {
            Ok(()) = applied.changed() => {}
            () = has_finished.notified() => {}
            () = api.backups.has_request.notified() => {}
            () = sleep_until(sweep_at) => {}
        }
    }
}

fn decide(api: &Api, running: &BTreeSet<Work>, is_sweep: bool) -> Wanted {
    // Before the state, which then has the results of the requests that have finished.
    let queue = api.backups.queue();
    let (_, state) = api.consensus.copy();
    let for_certificates = is_sweep.then(|| (api.agents.edges(), api.acme.hosts(&state)));
    let is_connected = |agent: &_| api.agents.is_connected(agent);
    let sweep = for_certificates.as_ref().map(|(edges, hosts)| Sweep {
        is_connected: &is_connected,
        authority: api.credentials.authority_number(),
        has_secret_key: state.secret_key.as_ref().is_none_or(|id| api.secret_keys.has(id)),
        acme: api.config.acme.as_ref(),
        edges,
        hosts,
    });
    let has_request = &|directory: &_| api.volume_transfers.progress_of(directory).is_some();
    work::wanted(&state, &Observations { running, queue: &queue, has_request, sweep }, clock::now(), &mut clock::new_id)
}

async fn carry_out(api: &Arc<Api>, work: Work, leading_since: Instant) {
    match work {
        Work::Move(transfer) => api.volume_transfers.move_volumes(transfer).await,
        Work::Restore(transfer) => api.backups.restore(transfer).await,
        Work::DeleteDirectory(directory) => api.volume_transfers.delete_directory(directory).await,
        Work::Backups(request) => api.backups.carry_out(request).await,
        Work::WatchDestination(_) => api.backups.watch_destination().await,
        Work::ReplaceKeys => api.rotations.replace_exposed().await,
        Work::Reseal(_) => api.rotations.reseal_all().await,
        Work::Certificate(work) => api.acme.carry_out(work).await,
        Work::UpgradeNodes => api.node_upgrades.carry_out(leading_since).await,
        Work::Deliver => api.deliveries.deliver_all(&explain(api)).await,
        Work::WatchProblems => problem_notices::watch(api).await,
    }
}

fn explain(api: &Arc<Api>) -> Explain {
    let api = Arc::clone(api);
    Arc::new(move |notice| {
        let api = Arc::clone(&api);
        Box::pin(async move { notice_details(&api, &notice).await })
    })
}
