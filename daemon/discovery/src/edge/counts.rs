//! Counts the requests of canaries, for `rollout.maxErrors` and for the operator who promotes them.
//!
//! HAProxy's counters belong to a server of one worker. They include the earlier instances of that server, and start again at a reload.
//! So only the differences between two readings are added up.
//!
//! The totals and the last readings are in a file, so a restart of the agent loses no request, not even those that HAProxy has served meanwhile.

use crate::servers::{Counters, ServerId};
use crate::worker::Worker;
use drover_core::decide::services::{COUNTED_MAX, Services};
use drover_core::model::apps::rollout::Requests;
use drover_core::model::ids::TaskId;
use drover_files::Durability;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use tracing::{debug, warn};

/// Name of that file, in the directory of the edge.
const FILE: &str = "requests.json";

/// Most instances that keep their totals after they are no longer counted. The errors of a canary also count after it was replaced.
const FORMER_MAX: usize = 100;

/// A server of a worker, by the worker's process id, with its instance.
type Source = (u32, ServerId, TaskId);

/// The content of the file: the totals, the former instances, and the last readings.
type Saved = (BTreeMap<TaskId, Requests>, Vec<TaskId>, Vec<(Source, Counters)>);

pub(super) struct Counts {
    pub(super) totals: BTreeMap<TaskId, Requests>,
    /// The instances in `totals` that are no longer counted, the oldest first.
    former: Vec<TaskId>,
    /// The last readings.
    last: HashMap<Source, Counters>,
    file: PathBuf,
}

impl Counts {
    /// Continues with the counts of the agent's last process.
    pub(super) fn load(directory: &Path) -> Self {
        let file = directory.join(FILE);
        let saved = std::fs::read(&file).and_then(|bytes| Ok(serde_json::from_slice::<Saved>(&bytes)?));
        let (totals, former, last) = saved.unwrap_or_else(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                warn!("cannot read {}, counting the requests of canaries from 0: {error}", file.display());
            }
            Saved::default()
        });
        Self { totals, former, last: last.into_iter().collect(), file }
    }

    /// Adds the requests since the last call. Sends no command to HAProxy while no instance is counted.
    pub(super) async fn update(&mut self, services: &Services, workers: &BTreeMap<u32, Worker>) {
        let counted = counted(services);
        let (addresses, tasks): (BTreeSet<SocketAddr>, BTreeSet<&TaskId>) =
            counted.iter().map(|(at, task)| (*at, *task)).unzip();
        let before = (self.totals.clone(), self.last.clone());
        self.retire_all_but(&tasks);
        self.totals.values_mut().for_each(|total| total.down = false);
        // A new agent may not have the list of the workers yet.
        self.last.retain(|(pid, _, task), _| (workers.is_empty() || workers.contains_key(pid)) && tasks.contains(task));
        for (pid, worker) in workers {
            let servers = worker.statistics(&addresses).await.unwrap_or_else(|error| {
                debug!("cannot read the counters of HAProxy's worker {pid}, ignoring: {error}");
                Vec::new()
            });
            for (statistics, server, address) in servers {
                let Some(now) = statistics.http else { continue };
                let task: &TaskId = counted[&address];
                let before = self.last.insert((*pid, server, task.clone()), now).unwrap_or(now);
                let total = self.totals.entry(task.clone()).or_default();
                *total = total.plus(now.since(before));
            }
        }
        if (&before.0, &before.1) != (&self.totals, &self.last)
            && let Err(error) = self.save()
        {
            warn!("cannot write {}, trying again after the next request to a canary: {error}", self.file.display());
        }
    }

    fn retire_all_but(&mut self, counted: &BTreeSet<&TaskId>) {
        self.former.retain(|task| !counted.contains(task));
        let retired = self.totals.keys().filter(|task| !counted.contains(task) && !self.former.contains(task));
        self.former.extend(retired.cloned().collect::<Vec<_>>());
        let kept = FORMER_MAX.min(COUNTED_MAX.saturating_sub(counted.len()));
        for task in self.former.drain(..self.former.len().saturating_sub(kept)) {
            self.totals.remove(&task);
        }
    }

    fn save(&self) -> io::Result<()> {
        let bytes = serde_json::to_vec(&(&self.totals, &self.former, Vec::from_iter(&self.last)))?;
        drover_files::replace(&self.file, &self.file.with_extension("draft"), 0o600, Durability::Unsynced, &bytes)
    }
}

/// The counted instances, by each address to which a route or a service port leads.
fn counted(services: &Services) -> BTreeMap<SocketAddr, &TaskId> {
    let mut counted = BTreeMap::new();
    let all = services.apps.values().flat_map(|service| service.instances.iter().map(move |one| (&service.definition, one)));
    for (definition, (task, instance)) in all.filter(|(_, (_, instance))| instance.is_counted).take(COUNTED_MAX) {
        counted.extend(instance.sockets_for_edge(definition, services.subnet.is_some()).map(|address| (address, task)));
    }
    counted
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_totals_outlast_the_agent_and_those_of_the_last_former_canaries_stay() {
        let directory = tempfile::tempdir().unwrap();
        let mut counts = Counts::load(directory.path());
        let task = |number: usize| TaskId::new(format!("web.{number}"));
        for number in 0..FORMER_MAX + 2 {
            counts.totals.insert(task(number), Requests { total: 9, failed: 7, down: false });
            counts.retire_all_but(&[&task(number)].into());
        }
        counts.save().unwrap();
        let loaded = Counts::load(directory.path());
        assert_eq!((&loaded.totals, &loaded.former), (&counts.totals, &counts.former));
        assert_eq!([0, 1, FORMER_MAX + 1].map(|number| loaded.totals.contains_key(&task(number))), [false, true, true]);
    }
}
