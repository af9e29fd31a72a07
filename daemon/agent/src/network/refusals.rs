//! Remembers what their `egress` has refused to the node's tasks, also after they have terminated. The router counts connections, and
//! the resolver sends each denied name as a datagram. The rules depend on none of this.

use super::plan::Tasks;
use crate::{clock, metrics};
use drover_api::agent::{Refusal, TaskRefusals};
use drover_core::model::cluster::network::Scope;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::node::unit::container_name;
use drover_files::Durability;
use itertools::Itertools;
use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::io;
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::net::UnixDatagram;
use tracing::{debug, warn};

/// The socket for denied names, in the directory that the resolver sees.
const SOCKET: &str = "denials.sock";

/// Most tasks that are remembered, and most targets of each. The oldest are removed first.
const TASKS_MAX: usize = 256;
const TARGETS_MAX: usize = 32;

/// Most tasks in a reply, which must stay below a megabyte.
const REPLIED_MAX: usize = 48;

/// Longest datagram, in bytes. Only a name with escaped characters is cut.
const DATAGRAM_BYTES_MAX: usize = 270;

/// How long a target is reported after the last attempt.
const KEPT: Millis = Millis::from_secs(86_400);

/// Time between two requests to the router, while a task has `egress`.
const INTERVAL: Duration = Duration::from_secs(5);

/// How long a query waits for the router's newest refusals.
const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

/// Access to the refusals. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct Refusals(Arc<Mutex<Log>>);

#[derive(Debug, Default)]
struct Log {
    /// The tasks with `egress`, by their names in the plan, until the router has been asked after their end.
    limited: BTreeMap<String, Limited>,
    /// The one with the newest refusal is last.
    records: Vec<TaskRefusals>,
    is_unsaved: bool,
}

#[derive(Debug)]
struct Limited {
    /// Its record without refusals.
    blank: TaskRefusals,
    address: Option<Ipv4Addr>,
    has_ended: bool,
}

/// Reports to the agent that a task was denied a name. Never waits. `names`: the directory with the node's `services.json`.
pub fn report_denied_name(names: &Path, task: Ipv4Addr, name: &str) {
    let sent = std::os::unix::net::UnixDatagram::unbound().and_then(|socket| {
        socket.set_nonblocking(true)?;
        socket.send_to(format!("{task} {name}").as_bytes(), names.join(SOCKET))
    });
    if let Err(error) = sent {
        debug!("ignoring that the agent does not learn of a denied name: {error}");
    }
}

impl Refusals {
    /// Starts a Tokio task that collects them. `file` keeps them for the next agent.
    pub(super) fn start(names: &Path, file: PathBuf) -> Self {
        let records = fs::read(&file).ok().and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default();
        let refusals = Self(Arc::new(Mutex::new(Log { records, ..Log::default() })));
        match bind(&names.join(SOCKET)) {
            Ok(socket) => _ = tokio::spawn(refusals.clone().receive_names(socket)),
            Err(error) => warn!("the names that `egress` denies will not be reported: {error}"),
        }
        let collector = refusals.clone();
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(INTERVAL).await;
                if let Err(error) = collector.clone().ask_router().await {
                    debug!("asking again for the refused connections: {error}");
                }
                collector.save(&file);
            }
        });
        refusals
    }

    /// Must get the node's tasks before they start.
    pub(super) fn follow(&self, tasks: &Tasks) {
        self.lock().follow(tasks);
    }

    /// Those of the tasks within a scope.
    ///
    /// # Errors
    /// Why the newest are missing.
    pub(super) async fn within(self, scope: &Scope) -> Result<Vec<TaskRefusals>, String> {
        // In a task of its own, so that the timeout loses no response.
        let asked = tokio::time::timeout(QUERY_TIMEOUT, tokio::spawn(self.clone().ask_router())).await;
        asked.map_err(|_| "droverd-network.service does not respond".to_owned())?.map_err(|error| error.to_string())??;
        let records = self.lock().within(scope, clock::now().time);
        Ok(records)
    }

    async fn ask_router(self) -> Result<(), String> {
        let ended = {
            let log = self.lock();
            if log.limited.is_empty() {
                return Ok(());
            }
            log.limited.iter().filter(|(_, task)| task.has_ended).map(|(name, _)| name.clone()).collect_vec()
        };
        let refused = tokio::task::spawn_blocking(drover_network::take_refused).await.map_err(|error| error.to_string())?;
        let mut log = self.lock();
        for one in refused.iter().flatten() {
            metrics::EGRESS_REFUSALS.add(["connection"], one.count);
            log.add(&one.task, &one.target, one.count, clock::now().time);
        }
        log.limited.retain(|name, _| !ended.contains(name));
        refused.map(drop).map_err(|error| error.to_string())
    }

    async fn receive_names(self, socket: UnixDatagram) {
        let mut datagram = [0; DATAGRAM_BYTES_MAX];
        while let Ok(length) = socket.recv(&mut datagram).await {
            let parts = str::from_utf8(&datagram[..length]).ok().and_then(|text| text.split_once(' '));
            if let Some((Ok(address), name)) = parts.map(|(address, name)| (address.parse::<Ipv4Addr>(), name)) {
                metrics::EGRESS_REFUSALS.inc(["name"]);
                self.lock().add_name(address, name, clock::now().time);
            }
        }
    }

    fn save(&self, file: &Path) {
        let mut log = self.lock();
        if std::mem::take(&mut log.is_unsaved) {
            let text = drover_core::model::json::to_vec(&log.records);
            drop(log);
            if let Err(error) = drover_files::replace(file, &file.with_extension("new"), 0o600, Durability::Unsynced, &text) {
                warn!("ignoring that {} cannot be written: {error}", file.display());
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Log> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Log {
    fn follow(&mut self, tasks: &Tasks) {
        self.limited.values_mut().for_each(|task| task.has_ended = true);
        for (task, spec) in tasks {
            let Some(egress) = spec.options.egress.clone() else { continue };
            let blank = TaskRefusals { task: task.clone(), scope: spec.network_scope(), egress, refusals: Vec::new() };
            self.limited.insert(container_name(task), Limited { blank, address: spec.cluster_address(), has_ended: false });
        }
    }

    /// `name`: that of the task in the plan.
    fn add(&mut self, name: &str, target: &str, count: u64, now: Timestamp) {
        let Some(Limited { blank, .. }) = self.limited.get(name) else { return };
        let known = self.records.iter().position(|record| record.task == blank.task);
        let mut record = known.map_or_else(|| blank.clone(), |index| self.records.remove(index));
        let known = record.refusals.iter().position(|refusal| refusal.target == target);
        let count = known.map_or(0, |index| record.refusals.remove(index).count).saturating_add(count);
        push(&mut record.refusals, Refusal { target: target.to_owned(), count, last_at: now }, TARGETS_MAX);
        push(&mut self.records, record, TASKS_MAX);
        self.is_unsaved = true;
    }

    fn add_name(&mut self, address: Ipv4Addr, name: &str, now: Timestamp) {
        let holders = self.limited.iter().filter(|(_, task)| task.address == Some(address));
        let Some((holder, task)) = holders.min_by_key(|(_, task)| task.has_ended) else { return };
        // A client tries a name with a dot again in each search domain of the node.
        let last = self.records.iter().find(|record| record.task == task.blank.task).and_then(|record| record.refusals.last());
        if !last.is_some_and(|last| last.target.contains('.') && name.starts_with(&format!("{}.", last.target))) {
            let holder = holder.clone();
            self.add(&holder, name, 1, now);
        }
    }

    fn within(&self, scope: &Scope, now: Timestamp) -> Vec<TaskRefusals> {
        let own = self.records.iter().rev().filter(|record| record.scope.is_within(scope));
        let mut records = own.take(REPLIED_MAX).cloned().collect_vec();
        records.retain_mut(|record| {
            record.refusals.retain(|refusal| now.since(refusal.last_at) < KEPT);
            !record.refusals.is_empty()
        });
        records
    }
}

fn push<T>(oldest_first: &mut Vec<T>, item: T, most: usize) {
    if oldest_first.len() >= most {
        oldest_first.remove(0);
    }
    oldest_first.push(item);
}

fn bind(path: &Path) -> io::Result<UnixDatagram> {
    // If it cannot be removed, it cannot be bound either.
    fs::remove_file(path).ok();
    let socket = UnixDatagram::bind(path)?;
    // The resolver has another user. No others get through the agent's directory.
    fs::set_permissions(path, Permissions::from_mode(0o666))?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::cluster::network::{ClusterNetwork, Egress};
    use drover_core::model::ids::{AppId, GroupId, TaskId};
    use drover_core::model::tasks::task::{Program, TaskSpec, Workload};

    const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 208, 0, 3);

    fn tasks(id: &str, app: &str) -> Tasks {
        let workload = Workload::App { app: AppId::parse(app).unwrap(), version: Timestamp(1) };
        let mut spec = TaskSpec::new(workload, Program::Shell("true".into()));
        spec.options.network = Some(ClusterNetwork { address: Some(ADDRESS), ..ClusterNetwork::default() });
        spec.options.egress = Some(Egress::default());
        [(TaskId::new(id), Arc::new(spec))].into()
    }

    fn lines(log: &Log, scope: &str, now: i64) -> Vec<String> {
        let records = log.within(&Scope::resolve(scope, &GroupId::root()).unwrap(), Timestamp(now));
        let all = records.iter().flat_map(|record| record.refusals.iter().map(move |refusal| (&record.task, refusal)));
        all.map(|(task, refusal)| format!("{task} {} {}", refusal.target, refusal.count)).collect()
    }

    #[test]
    fn refusals_by_egress_outlast_their_task_and_are_listed_by_group() {
        let mut log = Log::default();
        log.follow(&tasks("a", "/shop/db"));
        for name in ["example.org", "example.org.corp.example", "example.org"] {
            log.add_name(ADDRESS, name, Timestamp(0));
        }
        log.follow(&tasks("b", "/blog/web"));
        log.add("a", "192.0.2.1:25/tcp", 3, Timestamp(1));
        log.add_name(ADDRESS, "example.net", Timestamp(1));
        assert_eq!(lines(&log, "/shop", 2), ["a example.org 2", "a 192.0.2.1:25/tcp 3"]);
        assert_eq!(lines(&log, "/", 86_400_000), ["b example.net 1", "a 192.0.2.1:25/tcp 3"]);

        (0..100).for_each(|port| log.add("b", &format!("192.0.2.1:{port}/tcp"), 1, Timestamp(2)));
        assert_eq!((lines(&log, "/blog", 2).len(), lines(&log, "/shop", 2).len()), (TARGETS_MAX, 2));
    }
}
