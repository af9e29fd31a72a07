//! Replies to the leader's queries about a task: its unit, its processes, its resource usage and its files, and about
//! the node's images. Each reply is a stream of one line.

use crate::backups::{self, restores::Restores};
use crate::clock::now;
use crate::freezes::Freezes;
use crate::inspect::edge_counters::EdgeCounters;
use crate::inspect::exec;
use crate::inspect::files::Files;
use crate::inspect::usage::UsageMeter;
use crate::machine::upgrade::Upgrader;
use crate::network::Network;
use crate::prepare::images::Images;
use crate::prepare::transfers::Transfers;
use crate::prepare::volumes::Volumes;
use crate::streams::StreamOpener;
use drover_api::agent::{FileError, NodeBackup, NodeQuery, NodeReply, VolumeFilesQuery};
use drover_api::drover::{TaskProcess, TaskUnit};
use drover_core::model::ids::{TaskId, VolumeId};
use drover_core::node::AgentState;
use drover_core::node::unit::{Ledger, NodeFacts, unit_name, user_of_volume};
use drover_systemd::Systemd;
use drover_systemd::cgroup::{Process, Tree};
use drover_transport::batch::write_line;
use drover_transport::client::error_chain;
use futures_util::FutureExt;
use itertools::Itertools;
use std::collections::HashMap;
use std::future::ready;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::mpsc;

/// Units that are queried at a time.
const LOOKUPS_MAX: usize = 16;

/// Most streams that wait for one lookup.
const WAITING_MAX: usize = 64;

/// A lookup that takes longer is considered stuck. The leader's timeout is longer, so that it receives this reason.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

const STUCK_REASON: &str = "systemd or /proc does not reply: a process of the task may be stuck in the kernel";

/// Replies to queries.
pub(crate) struct NodeQueries {
    opener: StreamOpener,
    tree: Option<Tree>,
    lookups: Lookups,
    files: Files,
    transfers: Transfers,
    restores: Restores,
    /// `None` on a node that runs no images.
    images: Option<Images>,
    network: Network,
    upgrader: Upgrader,
    /// `None` unless the node is an edge.
    edge: Option<EdgeCounters>,
    /// The newest connection.
    systemd: Option<Systemd>,
}

/// The lookups in progress. Simultaneous queries for the same share one lookup, because a stuck one cannot be
/// cancelled.
#[derive(Clone, Default)]
struct Lookups(Arc<Mutex<HashMap<Subject, Lookup>>>);

/// A task, and whether the arguments of its processes are included.
type Subject = (TaskId, bool);

enum Lookup {
    /// The streams that get the reply.
    Awaited(Vec<String>),
    Stuck,
}

impl NodeQueries {
    pub(crate) fn new(
        opener: StreamOpener,
        tree: Option<Tree>,
        facts: &NodeFacts,
        images: Option<Images>,
        network: Network,
        upgrader: Upgrader,
        freezes: Freezes,
    ) -> Self {
        let (files, transfers) = (Files::new(&facts.state_root), Transfers::new(opener.clone(), tree.clone(), facts, freezes));
        Self {
            opener,
            tree,
            lookups: Lookups::default(),
            files,
            transfers,
            restores: Restores::default(),
            images,
            network,
            upgrader,
            edge: None,
            systemd: None,
        }
    }

    /// Passes the queries about requests to this edge.
    pub(crate) fn with_edge(self, edge: Option<EdgeCounters>) -> Self {
        Self { edge, ..self }
    }

    /// Uses this connection for all further queries.
    pub(crate) fn use_connection(&mut self, systemd: Systemd) {
        self.systemd = Some(systemd);
    }

    /// Deletes a volume unless a task uses it, and sends the reply as stream `name`. `state` must know the node's units.
    pub(crate) fn delete_volume(&self, name: String, volume: VolumeId, volumes: &Volumes, state: &AgentState) {
        self.restores.remove(&volume);
        let failed = |reason: String| ready(NodeReply::Failed { reason }).boxed();
        let reply = match (user_of_volume(state.ledger(), state.units(), &volume), &self.systemd) {
            (Some(task), _) => failed(format!("its task {task} has not stopped")),
            (None, None) => failed("its systemd does not respond".to_owned()),
            (None, Some(systemd)) => volumes.clone().delete(volume, systemd.clone()).boxed(),
        };
        send(self.opener.clone(), name, reply);
    }

    /// Replies to a query about the writable files in a volume, as stream `name`.
    pub(crate) fn volume_files(&self, name: String, volume: VolumeId, query: VolumeFilesQuery, volumes: &Volumes) {
        let (volumes, systemd) = (volumes.clone(), self.systemd.clone().ok_or("its systemd does not respond"));
        let reply = async move { volumes.files(volume, query, systemd?).await };
        send(self.opener.clone(), name, reply.map(|reply| reply.unwrap_or_else(|reason| NodeReply::Failed { reason })));
    }

    /// Starts a step of a backup, whose streams have this name. `command`: the unit of its `cmd`.
    pub(crate) fn back_up(
        &self,
        name: String,
        backup: NodeBackup,
        command: Option<Result<exec::Unit, String>>,
        ledger: &Ledger,
    ) {
        backups::start(&self.transfers, self.restores.clone(), name, backup, command, ledger, self.systemd.clone());
    }

    /// Sends the reply as stream `name`. `is_journal_late`: the journal may lack the last lines of a task.
    pub(crate) fn reply(&self, name: String, query: NodeQuery, usage: &UsageMeter, ledger: &Ledger, is_journal_late: bool) {
        let failed = |reason: &str| NodeReply::Failed { reason: reason.to_owned() };
        let no_images = || failed("it runs no images");
        let reply = match query {
            NodeQuery::Usage { task, range } => usage.history(task.as_ref(), range, now()),
            NodeQuery::Counters => usage.counters(now()),
            // Other directories beside the sandboxes, such as that of the volumes, must not be reached with a made-up id.
            NodeQuery::Files { task, .. }
                if !ledger.tasks.contains_key(&task) && !ledger.kept_directories.contains_key(&task) =>
            {
                NodeReply::NoFile { error: FileError::NoSandbox }
            }
            NodeQuery::Files { task, path, query } => {
                return send(self.opener.clone(), name, self.files.clone().reply(task, path, query, is_journal_late));
            }
            NodeQuery::Images => match &self.images {
                None => no_images(),
                Some(images) => return send(self.opener.clone(), name, images.list(ledger)),
            },
            NodeQuery::PullImage { id, image } => match (&self.images, &self.systemd) {
                (None, _) => no_images(),
                (_, None) => failed("its systemd does not respond"),
                (Some(images), Some(systemd)) => images.request_pull(id, image, systemd.clone()),
            },
            NodeQuery::PruneImages { id } => self.images.as_ref().map_or_else(no_images, |images| images.request_prune(&id)),
            NodeQuery::ImageOperation { id } => self.images.as_ref().map_or_else(no_images, |images| images.operation(&id)),
            NodeQuery::DeleteVolume { .. } => failed("it has not read its units yet"),
            NodeQuery::Upgrade { order } => {
                return send(self.opener.clone(), name, self.upgrader.clone().reply(order, self.systemd.clone()));
            }
            NodeQuery::Instances => NodeReply::Instances { instances: ledger.instances() },
            NodeQuery::Requests { app } => match &self.edge {
                None => failed("it is no edge"),
                Some(edge) => return send(self.opener.clone(), name, edge.clone().reply(app)),
            },
            NodeQuery::PullProgress { task } => Images::progress(&task, ledger),
            NodeQuery::Transfer(transfer) => return self.transfers.start(name, transfer, ledger, self.systemd.clone()),
            NodeQuery::Refusals { within } => return send(self.opener.clone(), name, self.network.clone().refusals(within)),
            NodeQuery::ProbeNetwork { routers } => {
                return send(self.opener.clone(), name, self.network.clone().probe(routers));
            }
            NodeQuery::Exec(_) | NodeQuery::Backup(_) | NodeQuery::VolumeFiles { .. } | NodeQuery::Unknown => {
                failed("its version of drover does not support this query")
            }
            NodeQuery::Unit { task, arguments } => match &self.systemd {
                None => failed("its systemd does not respond"),
                Some(systemd) => {
                    let lookup = lookup(systemd.clone(), self.tree.clone(), task.clone(), arguments);
                    let opener = self.opener.clone();
                    let send_reply = move |streams: Vec<String>, reply: NodeReply| {
                        for name in streams {
                            send(opener.clone(), name, ready(reply.clone()));
                        }
                    };
                    match self.lookups.join((task, arguments), name.clone()) {
                        Ok(None) => return,
                        Ok(Some(started)) => {
                            tokio::spawn(started.run(lookup, tokio::time::sleep(LOOKUP_TIMEOUT), send_reply));
                            return;
                        }
                        Err(reason) => failed(reason),
                    }
                }
            },
        };
        send(self.opener.clone(), name, ready(reply));
    }
}

impl Lookups {
    /// Adds `stream` to the lookup of a task. Returns a new lookup, which the caller must run, if there is none yet.
    fn join(&self, subject: Subject, stream: String) -> Result<Option<StartedLookup>, &'static str> {
        let mut lookups = self.lock();
        let count = lookups.len();
        match lookups.get_mut(&subject) {
            Some(Lookup::Stuck) => Err(STUCK_REASON),
            Some(Lookup::Awaited(streams)) if streams.len() == WAITING_MAX => Err("it has too many queries about this task"),
            Some(Lookup::Awaited(streams)) => {
                streams.push(stream);
                Ok(None)
            }
            None if count == LOOKUPS_MAX => Err("it has queries about too many tasks"),
            None => {
                lookups.insert(subject.clone(), Lookup::Awaited(vec![stream]));
                Ok(Some(StartedLookup { lookups: self.clone(), subject }))
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Subject, Lookup>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A lookup that is registered until it has finished.
struct StartedLookup {
    lookups: Lookups,
    subject: Subject,
}

impl StartedLookup {
    /// Sends the result of `lookup` to the streams. At `timeout` it reports the lookup as stuck, and then waits for its
    /// end.
    async fn run(
        self,
        lookup: impl Future<Output = NodeReply>,
        timeout: impl Future,
        send_reply: impl Fn(Vec<String>, NodeReply),
    ) {
        let mut lookup = std::pin::pin!(lookup);
        tokio::select! {
            reply = &mut lookup => send_reply(self.replace(None), reply),
            _ = timeout => {
                send_reply(self.replace(Some(Lookup::Stuck)), NodeReply::Failed { reason: STUCK_REASON.to_owned() });
                lookup.await;
                self.replace(None);
            }
        }
    }

    /// Returns the waiting streams.
    fn replace(&self, lookup: Option<Lookup>) -> Vec<String> {
        let mut lookups = self.lookups.lock();
        let before = match lookup {
            Some(lookup) => lookups.insert(self.subject.clone(), lookup),
            None => lookups.remove(&self.subject),
        };
        match before {
            Some(Lookup::Awaited(streams)) => streams,
            _ => Vec::new(),
        }
    }
}

/// Sends a reply as the stream `name` when it is ready.
fn send(opener: StreamOpener, name: String, reply: impl Future<Output = NodeReply> + Send + 'static) {
    tokio::spawn(async move {
        let mut line = Vec::new();
        write_line(&reply.await, &mut line);
        let (to_wire, batches) = mpsc::channel(1);
        to_wire.try_send(line).expect("there is room for one");
        drop(to_wire);
        tokio::select! {
            () = opener.send(&name, batches) => {}
            () = opener.leader_changed() => {}
        }
    });
}

async fn lookup(systemd: Systemd, tree: Option<Tree>, task: TaskId, with_arguments: bool) -> NodeReply {
    let name = unit_name(&task);
    let unit = match systemd.describe(&name).await {
        Ok(Some(unit)) => unit,
        Ok(None) => return NodeReply::Unit { unit: None, processes: Vec::new() },
        Err(error) => return NodeReply::Failed { reason: format!("its systemd returned an error: {}", error_chain(&error)) },
    };
    let group = unit.control_group.clone();
    // Runs on a blocking thread: reading the command line of a process that is stuck in the kernel may block.
    let processes = tokio::task::spawn_blocking(move || match tree {
        Some(tree) if !group.is_empty() => tree.processes(&group, with_arguments),
        _ => Vec::new(),
    });
    let processes = processes.await.unwrap_or_default();
    let process = |Process { control_group, pid, command }| TaskProcess { control_group, pid, command };
    NodeReply::Unit {
        unit: Some(TaskUnit {
            name,
            active_state: unit.active_state,
            sub_state: unit.sub_state,
            main_pid: unit.main_pid,
            user: unit.user,
            working_directory: unit.working_directory,
            control_group: unit.control_group,
            tasks_current: unit.tasks_current,
        }),
        processes: processes.into_iter().map(process).collect_vec(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::pending;
    use tokio::sync::oneshot;

    const NO_UNIT: NodeReply = NodeReply::Unit { unit: None, processes: Vec::new() };

    fn subject(task: &str) -> Subject {
        (TaskId::new(task), true)
    }

    #[tokio::test]
    async fn concurrent_queries_share_a_lookup() {
        let (lookups, sent) = (Lookups::default(), Mutex::new(Vec::new()));
        let started = lookups.join(subject("a"), "1".into()).unwrap().expect("there is no lookup yet");
        assert!(lookups.join(subject("a"), "2".into()).unwrap().is_none());
        assert!(lookups.join(subject("b"), "3".into()).unwrap().is_some(), "another task has its own lookup");
        started.run(ready(NO_UNIT), pending::<()>(), |streams, _| sent.lock().unwrap().extend(streams)).await;
        assert_eq!(*sent.lock().unwrap(), ["1", "2"]);
        assert!(lookups.join(subject("a"), "4".into()).unwrap().is_some(), "a later query starts a new lookup");
    }

    #[tokio::test]
    async fn a_stuck_lookup_occupies_one_slot() {
        let (lookups, (frees, freed)) = (Lookups::default(), oneshot::channel::<()>());
        let (send_reply, mut sent) = mpsc::unbounded_channel();
        let started = lookups.join(subject("stuck"), "1".into()).unwrap().expect("there is no lookup yet");
        let lookup = async {
            freed.await.unwrap();
            NO_UNIT
        };
        let running =
            tokio::spawn(started.run(lookup, ready(()), move |streams, reply| send_reply.send((streams, reply)).unwrap()));
        let (streams, reply) = sent.recv().await.unwrap();
        assert_eq!(streams, ["1"]);
        assert!(matches!(reply, NodeReply::Failed { reason } if reason == STUCK_REASON));
        for _ in 0..2 * LOOKUPS_MAX {
            assert_eq!(lookups.join(subject("stuck"), "2".into()).map(|_| ()), Err(STUCK_REASON));
        }
        let others: Vec<StartedLookup> =
            (1..LOOKUPS_MAX).filter_map(|n| lookups.join(subject(&n.to_string()), "3".into()).unwrap()).collect();
        assert_eq!(others.len(), LOOKUPS_MAX - 1);
        assert!(lookups.join(subject("one more"), "4".into()).is_err(), "the limit is reached");
        frees.send(()).unwrap();
        running.await.unwrap();
        assert!(lookups.join(subject("stuck"), "5".into()).unwrap().is_some());
    }
}
