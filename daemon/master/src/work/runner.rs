//! While this master leads, it keeps one task for each item of the work that is [wanted](drover_core::leader::work::wanted). It stops the
//! task of an item that is no longer wanted, and starts an item again whose task has finished while it is still wanted.

use super::kept_copies;
use super::problem_notices;
use super::proposals::propose_once;
use crate::clock;
use crate::http::api::Api;
use crate::http::notice_details;
use crate::work::delivery::Explain;
use drover_core::leader::work::{self, ForBackups, ForCertificates, Observations, Wanted, Work};
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::task::AbortOnDropHandle;

/// The shortest pause between two decisions, and between two searches for due backups or certificates.
const PAUSE_MIN: Duration = Duration::from_millis(50);
const SEARCH_PAUSE_MIN: Duration = Duration::from_millis(500);

/// In a large cluster, the pause is so many times as long as the last decision took, or the last search for backups.
const PAUSE_FACTOR: u32 = 10;
const SEARCH_PAUSE_FACTOR: u32 = 50;

/// What a decision searches for, beyond what it always examines.
#[derive(Clone, Copy)]
struct Search {
    backups: bool,
    certificates: bool,
}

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
    let (leading_since, has_finished, mut applied) = (Instant::now(), Arc::new(Notify::new()), api.consensus.applied());
    let (mut backups_at, mut certificates_at) = (leading_since + SEARCH_PAUSE_MIN, leading_since + SEARCH_PAUSE_MIN);
    let mut tasks: BTreeMap<Work, AbortOnDropHandle<()>> = BTreeMap::new();
    let mut proposal: Option<AbortOnDropHandle<()>> = None;
    let spawn = |task: BoxFuture<'static, ()>| {
        let has_finished = Arc::clone(&has_finished);
        AbortOnDropHandle::new(tokio::spawn(task.map(move |()| has_finished.notify_one())))
    };
    loop {
        // The state is read after this, so it has the results of all that has finished.
        applied.borrow_and_update();
        tasks.retain(|_, task| !task.is_finished());
        proposal.take_if(|task| task.is_finished());
        let (shared, running, started) = (Arc::clone(api), tasks.keys().cloned().collect(), Instant::now());
        let search = Search { backups: started >= backups_at, certificates: started >= certificates_at };
        let decided = tokio::task::spawn_blocking(move || decide(&shared, &running, search)).await;
        // A panic is in the log, and the next state may not cause one.
        if let Ok(Wanted { work, commands, waits }) = decided {
            tasks.retain(|item, _| work.contains(item));
            for item in work {
                tasks
                    .entry(item)
                    .or_insert_with_key(|item| spawn(carry_out(Arc::clone(api), item.clone(), leading_since).boxed()));
            }
            api.backups.show_waits(waits);
            if proposal.is_none() && !commands.is_empty() {
                let consensus = api.consensus.clone();
                proposal = Some(spawn(async move { propose_once(&consensus, commands).await }.boxed()));
            }
        }
        let took = started.elapsed();
        if search.certificates {
            certificates_at = Instant::now() + SEARCH_PAUSE_MIN;
        }
        if search.backups {
            backups_at = (Instant::now() + took * SEARCH_PAUSE_FACTOR).max(certificates_at);
        }
        sleep(if search.backups { PAUSE_MIN } else { PAUSE_MIN.max(took * PAUSE_FACTOR) }).await;
        tokio::select! {
            Ok(()) = applied.changed() => {}
            () = has_finished.notified() => {}
            () = api.backups.queue_changed.notified() => {}
            () = sleep_until(certificates_at) => {}
        }
    }
}

fn decide(api: &Api, running: &BTreeSet<Work>, search: Search) -> Wanted {
    // Before the state, which then has the results of the requests that have finished.
    let queue = api.backups.queue();
    let (_, state) = api.consensus.copy();
    let is_connected = &|agent: &_| api.agents.is_connected(agent);
    let for_backups = search.backups.then(|| ForBackups { is_connected, authority: api.credentials.authority_number() });
    let reported = search.certificates.then(|| (api.agents.edges(), api.acme.hosts(&state)));
    let acme = search.certificates.then(|| api.config.acme_in(&state)).flatten();
    let has_secret_key = state.secret_key.as_ref().is_none_or(|id| api.secret_keys.has(id));
    let for_certificates =
        reported.as_ref().map(|(edges, hosts)| ForCertificates { has_secret_key, acme: acme.as_ref(), edges, hosts });
    let is_being_written = &|directory: &_| api.volume_transfers.progress_of(directory).is_some();
    let seen = Observations { running, queue: &queue, is_being_written, for_backups, for_certificates };
    work::wanted(&state, &seen, clock::now(), &mut clock::new_id)
}

async fn carry_out(api: Arc<Api>, work: Work, leading_since: Instant) {
    match work {
        Work::Move(transfer) => api.volume_transfers.move_volumes(transfer).await,
        Work::Keep(set) => {
            let (_, state) = api.consensus.copy();
            kept_copies::keep(&api.volume_transfers, &api.agents, state, set).await;
        }
        Work::Restore(transfer) => api.backups.restore(transfer).await,
        Work::Round(of) => {
            let disks = api.launch_queue.borrow().disks();
            api.standbys.run_round(of, disks).await;
        }
        Work::FetchForStandby(fetch) => api.standbys.keep_fetched(fetch).await,
        Work::DeleteDirectory(directory) => api.volume_transfers.delete_directory(directory).await,
        Work::Backups(request) => api.backups.carry_out(request).await,
        Work::WatchDestination(_) => api.backups.watch_destination().await,
        Work::ReplaceKeys => api.rotations.replace_exposed().await,
        Work::Reseal(_) => api.rotations.reseal_all().await,
        Work::Certificate(work) => api.acme.carry_out(work).await,
        Work::UpgradeNodes => api.node_upgrades.carry_out(leading_since).await,
        Work::Deliver => api.deliveries.deliver_all(&explain(&api)).await,
        Work::WatchProblems => problem_notices::watch(&api).await,
    }
}

fn explain(api: &Arc<Api>) -> Explain {
    let api = Arc::clone(api);
    Arc::new(move |notice| {
        let api = Arc::clone(&api);
        Box::pin(async move { notice_details(&api, &notice).await })
    })
}
