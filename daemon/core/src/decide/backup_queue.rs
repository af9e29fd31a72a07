//! Which backups, checks and deletions run at the same time. Each repository and each node has one at a time. Requests of clients wait in a
//! queue in the leader's memory. What is [due](super::backups) takes the turns that they leave.

use super::backups::{Kind, checking_node, has_present_keys, next_work, node_of, saved_before, waits_for_dependency};
use crate::model::cluster::agent::Agent;
use crate::model::ids::{AgentId, AppId};
use crate::model::time::Timestamp;
use crate::model::volumes::backup::BackupSubject;
use crate::model::volumes::volume::VolumeOwner;
use crate::state::ClusterState;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Most backups, checks and deletions of instances at a time.
pub const RUNNING_MAX: usize = 16;

/// A backup, a check or a deletion that waits or runs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Request {
    /// Unique.
    pub id: String,
    /// What it does.
    pub kind: Kind,
    /// Whose repository it uses.
    pub subject: BackupSubject,
    /// Whether it waits for all earlier requests of its kind about instances. So a backup of the masters lists their backups.
    pub follows_instances: bool,
}

/// What a request waits for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Wait {
    /// An earlier request that it must follow.
    Earlier(Kind, BackupSubject),
    /// Another request uses its repository.
    Repository,
    /// Another request uses the node with this name.
    Node(String),
    /// [`RUNNING_MAX`] others run.
    Limit,
}

/// The repositories and nodes that are in use.
#[derive(Debug)]
pub struct Turns<'a> {
    state: &'a ClusterState,
    repositories: BTreeSet<BackupSubject>,
    nodes: BTreeSet<&'a AgentId>,
    /// The number of running requests about instances. The masters wait for none of these, which can take hours.
    running: usize,
}

/// The earlier requests of a queue that a later request may have to follow.
#[derive(Default)]
struct Earlier<'a> {
    of_instances: BTreeMap<Kind, &'a Request>,
    backups_of_apps: BTreeMap<&'a AppId, &'a Request>,
}

impl<'a> Turns<'a> {
    /// The turns that these running requests have.
    pub fn new<'r>(state: &'a ClusterState, running: impl Iterator<Item = &'r Request>) -> Self {
        let mut turns = Self { state, repositories: BTreeSet::new(), nodes: BTreeSet::new(), running: 0 };
        running.for_each(|request| turns.take(&request.subject));
        turns
    }

    /// Gives turns to the requests of a queue, the oldest first. Returns each request that is not running, with what it waits for. One that
    /// waits for nothing is to start.
    pub fn serve<'q>(
        &mut self,
        queue: &'q [Request],
        is_running: impl Fn(&Request) -> bool,
    ) -> Vec<(&'q Request, Option<Wait>)> {
        let (mut earlier, mut served) = (Earlier::default(), Vec::new());
        for request in queue {
            if !is_running(request) {
                let awaited =
                    earlier.awaited_by(self.state, request).map(|other| Wait::Earlier(other.kind, other.subject.clone()));
                let wait = awaited.or_else(|| self.wait_of(&request.subject));
                match wait {
                    None => self.take(&request.subject),
                    // The instances can take hours, and the changes of the masters are saved meanwhile.
                    Some(Wait::Earlier(..)) if request.follows_instances => {}
                    // No later request of this subject overtakes it.
                    Some(_) => _ = self.repositories.insert(request.subject.clone()),
                }
                served.push((request, wait));
            }
            earlier.add(request);
        }
        served
    }

    /// Gives the remaining turns to what is due: first to the masters, and then to the instances with the oldest backups. `authority`: the
    /// number of the authority on the leader's disk.
    pub fn due(
        &mut self,
        is_connected: &dyn Fn(&AgentId) -> bool,
        authority: u32,
        now: Timestamp,
    ) -> Vec<(Kind, BackupSubject)> {
        let state = self.state;
        if state.backups.destination.is_none() {
            return Vec::new();
        }
        self.repositories.extend(state.sources_of_restores().cloned());
        let masters = has_present_keys(state, authority).then_some(BackupSubject::Masters);
        let due =
            state.instances_to_back_up().chain(masters).filter_map(|subject| Some((next_work(state, &subject, now)?, subject)));
        let saved_at = |subject: &BackupSubject| state.backups.record_of(subject).and_then(|record| record.saved_at);
        let due =
            due.sorted_by_cached_key(|(kind, subject)| (*kind == Kind::Check, subject.owner().is_some(), saved_at(subject)));
        let has_node = |subject: &BackupSubject| node_of(state, subject).is_ok_and(|agent| is_connected(&agent.info.id));
        let mut started = Vec::new();
        for (kind, subject) in due {
            let is_free = self.wait_of(&subject).is_none() && has_node(&subject);
            if is_free && !(kind == Kind::Backup && waits_for_dependency(state, &subject, now, has_node)) {
                self.take(&subject);
                started.push((kind, subject));
            }
        }
        started
    }

    fn wait_of(&self, subject: &BackupSubject) -> Option<Wait> {
        if self.repositories.contains(subject) {
            return Some(Wait::Repository);
        }
        let busy_node = self.node_taken_by(subject).filter(|agent| self.nodes.contains(&agent.info.id));
        let is_limited = subject.owner().is_some() && self.running >= RUNNING_MAX;
        busy_node.map(|agent| Wait::Node(agent.info.host.clone())).or(is_limited.then_some(Wait::Limit))
    }

    fn take(&mut self, subject: &BackupSubject) {
        self.repositories.insert(subject.clone());
        self.nodes.extend(self.node_taken_by(subject).map(|agent| &agent.info.id));
        self.running += usize::from(subject.owner().is_some());
    }

    /// The backup of the masters only passes through a node, so nothing there can delay it.
    fn node_taken_by(&self, subject: &BackupSubject) -> Option<&'a Agent> {
        subject.owner().and_then(|_| checking_node(self.state, subject).ok())
    }
}

impl<'a> Earlier<'a> {
    fn add(&mut self, request: &'a Request) {
        let Some(owner) = request.subject.owner() else { return };
        self.of_instances.entry(request.kind).or_insert(request);
        if let (VolumeOwner::App(app), Kind::Backup) = (owner, request.kind) {
            self.backups_of_apps.entry(app).or_insert(request);
        }
    }

    fn awaited_by(&self, state: &ClusterState, request: &Request) -> Option<&'a Request> {
        if request.follows_instances {
            return self.of_instances.get(&request.kind).copied();
        }
        let dependencies = if request.kind == Kind::Backup { saved_before(state, &request.subject) } else { BTreeSet::new() };
        dependencies.into_iter().find_map(|app| self.backups_of_apps.get(app).copied())
    }
}

/// The request of a queue that makes a new backup or check unnecessary: it is the same, has not started, and follows all that the new
/// request would follow.
pub fn same_in<'q>(
    state: &ClusterState,
    queue: &[&'q Request],
    new: &Request,
    is_waiting: impl Fn(&Request) -> bool,
) -> Option<&'q Request> {
    let is_same = |other: &&Request| {
        (other.kind, &other.subject, other.follows_instances) == (new.kind, &new.subject, new.follows_instances)
    };
    let position = queue.iter().rposition(is_same)?;
    let mut later = Earlier::default();
    queue[position + 1..].iter().for_each(|request| later.add(request));
    (is_waiting(queue[position]) && later.awaited_by(state, new).is_none()).then_some(queue[position])
}

/// Continues "waits for".
impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Earlier(kind, subject) => write!(f, "the {} of {subject}", kind.label()),
            Self::Repository => f.write_str("its previous backup or check"),
            Self::Node(node) => write!(f, "another backup or check on {node}"),
            Self::Limit => write!(f, "one of {RUNNING_MAX} other backups"),
        }
    }
}
