//! Stops the slices of apps, jobs and frameworks that have left this node. systemd would keep each, with its control group, until the next
//! boot, and every rehearsal has new ones.

use drover_core::node::unit::{Ledger, ObservedUnit, slice_of};
use drover_systemd::Systemd;
use drover_transport::client::error_chain;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;
use tracing::debug;

/// Time between two looks.
const INTERVAL: Duration = Duration::from_secs(60);

/// The rules of the cluster network for a new slice come just after the start of its task. So a daily job keeps its slice.
const KEPT_FOR: Duration = Duration::from_secs(25 * 3600);

/// Is in the names of the slices of a rehearsal, which never returns.
const OF_REHEARSAL: &str = r"-rehearsal\x2d\x2d";

#[derive(Debug)]
pub(crate) struct EmptySlices {
    task_slice: String,
    looked_at: Instant,
    /// Since when each is empty. Locked while slices are stopped.
    empty_since: Arc<Mutex<BTreeMap<String, Instant>>>,
}

impl EmptySlices {
    pub(crate) fn new(task_slice: &str) -> Self {
        Self { task_slice: task_slice.to_owned(), looked_at: Instant::now(), empty_since: Arc::default() }
    }

    /// Starts to stop those that are due, once in a while.
    pub(crate) fn update(&mut self, ledger: &Ledger, units: &BTreeMap<String, ObservedUnit>, systemd: Systemd) {
        let lock = (self.looked_at.elapsed() >= INTERVAL).then(|| Arc::clone(&self.empty_since).try_lock_owned());
        let Some(Ok(mut empty_since)) = lock else { return };
        self.looked_at = Instant::now();
        let of_tasks = ledger.tasks.values().map(|task| slice_of(&self.task_slice, &task.spec.workload));
        let used: BTreeSet<String> = of_tasks.chain(units.values().map(|unit| unit.slice.clone())).collect();
        let patterns = ["apps", "jobs", "frameworks"].map(|kind| format!("{}-{kind}-*.slice", stem(&self.task_slice)));
        tokio::spawn(async move {
            let stopped = async {
                let listed = systemd.list(&patterns.each_ref().map(String::as_str)).await?;
                let active = listed.into_iter().filter(|slice| slice.active == "active").map(|slice| slice.name);
                for slice in due(&mut empty_since, active, &used, Instant::now()) {
                    systemd.stop_alone(&slice).await?;
                }
                Ok::<(), drover_systemd::Error>(())
            };
            if let Err(error) = stopped.await {
                debug!("cannot stop the empty slices, trying again later: {}", error_chain(&error));
            }
        });
    }
}

/// The slices to stop, each before the one above it.
fn due(
    empty_since: &mut BTreeMap<String, Instant>,
    active: impl Iterator<Item = String>,
    used: &BTreeSet<String>,
    now: Instant,
) -> Vec<String> {
    let with_those_above =
        used.iter().flat_map(|slice| slice.match_indices('-').map(|(at, _)| &slice[..at]).chain([stem(slice)]));
    let used: BTreeSet<&str> = with_those_above.collect();
    let empty = active.filter(|slice| !used.contains(stem(slice)));
    *empty_since = empty.map(|slice| (slice.clone(), empty_since.get(&slice).copied().unwrap_or(now))).collect();
    let is_due = |(slice, since): &(&String, &Instant)| slice.contains(OF_REHEARSAL) || now - **since >= KEPT_FOR;
    // `-` is sorted before `.`.
    empty_since.iter().filter(is_due).map(|(slice, _)| slice.clone()).collect_vec()
}

fn stem(slice: &str) -> &str {
    slice.strip_suffix(".slice").unwrap_or(slice)
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::ids::AppId;
    use drover_core::model::tasks::task::Workload;
    use drover_core::model::time::Timestamp;

    #[test]
    fn a_slice_is_stopped_a_day_after_its_last_task_and_that_of_a_rehearsal_immediately() {
        let of = |app: &str| slice_of("x.slice", &Workload::App { app: AppId::parse(app).unwrap(), version: Timestamp(0) });
        let [copy, rehearsal, db, web, shop] =
            ["/rehearsal--1a2b3c4d/db", "/rehearsal--1a2b3c4d", "/shop/db", "/shop/web", "/shop"].map(of);
        let (mut since, start) = (BTreeMap::new(), Instant::now());
        let mut check = |days: u32, used: &[&String], expected: &[&String]| {
            let active = [&shop, &web, &db, &rehearsal, &copy].into_iter().cloned();
            let due = due(&mut since, active, &used.iter().copied().cloned().collect(), start + KEPT_FOR * days);
            assert_eq!(due.iter().collect_vec(), expected, "day {days}");
        };
        check(0, &[&copy, &web], &[]);
        check(1, &[&web], &[&copy, &rehearsal, &db]);
        check(2, &[&copy, &db], &[]);
        check(3, &[&copy], &[&web]);
        check(4, &[&copy], &[&db, &web, &shop]);
    }
}
