//! Which changes of the [services](crate::decide::services) the edges have applied, and how long an instance with a kill request waits
//! for them. This state is only in the leader's memory.
//!
//! ```text
//! KillTask applied ─▶ edges send it no new clients ─▶ its last connections are closed ─▶ its agent gets the kill request
//!                     at most CONFIRM_TIMEOUT         at most the task's `kill_grace`
//! ```
//! The instances of a machine that shuts down wait in the same way, and then systemd stops them.

use crate::decide::services::{APPS_WITH_ERRORS_MAX, COUNTED_MAX, EdgeReport};
use crate::model::apps::rollout::Requests;
use crate::model::ids::{AgentId, TaskId, UNIT_NAME_BYTES_MAX};
use crate::model::json::json_bytes;
use crate::state::ClusterState;
use litemap::LiteMap;
use std::time::Duration;

/// How long to wait for the confirmation of a connected edge.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);

/// How long to wait for a disconnected edge. Its HAProxy keeps running, but does not receive that an instance is to be killed.
/// An agent that was killed reconnects after about 3 s.
const RETURN_TIMEOUT: Duration = Duration::from_secs(5);

/// The longest possible wait for edges.
pub const WAIT_MAX: Duration = RETURN_TIMEOUT.saturating_add(CONFIRM_TIMEOUT);

/// Maximum number of drained instances in the report of an edge. Others are killed after their `kill_grace`.
const DRAINED_MAX: usize = 10_000;

/// Maximum size of all routing errors and of all groups in the report of an edge, in bytes of JSON.
const TEXT_BYTES_MAX: u64 = 256 << 10;

/// Maximum length of the error in the report of an edge, in bytes.
const ERROR_BYTES_MAX: usize = 1000;

/// Number of bits for the revisions of one log entry. There are several if services change because time has passed.
const PER_ENTRY_BITS: u32 = 16;

/// The revision of the next message to an edge. It contains the index of the log entry whose state is sent, so revisions also
/// increase from one leader to the next.
pub fn next_revision(last: u64, entry: u64) -> u64 {
    (entry << PER_ENTRY_BITS).max(last + 1)
}

/// How long the routers of so many nodes may take to apply a change: a second more than the leader takes to send it to all.
pub(super) fn router_delay(nodes: usize) -> Duration {
    Duration::from_millis(1000 + 5 * nodes as u64).min(CONFIRM_TIMEOUT)
}

/// The connected edges, and those that may reconnect soon.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Edges {
    connected: LiteMap<AgentId, Edge>,
    /// Edges that have not confirmed anything since they disconnected or since the leader started, with the end of the wait for
    /// each.
    reconnecting: LiteMap<AgentId, Duration>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Edge {
    /// The newest session.
    session: u64,
    /// The last revision that was sent.
    revision: u64,
    /// The newest log entry up to which the services are those of `revision`.
    entry: u64,
    report: EdgeReport,
}

impl Edges {
    /// Whether there are no edges.
    pub fn is_empty(&self) -> bool {
        self.connected.is_empty() && self.reconnecting.is_empty()
    }

    /// Records that `revision` was sent to an edge. It corresponds to the state at the log entry `entry`.
    pub fn sent(&mut self, edge: &AgentId, session: u64, revision: u64, entry: u64) {
        let known = self.connected.entry(edge.clone()).or_default();
        if session > known.session {
            *known = Edge { session, ..Edge::default() };
        }
        if session == known.session {
            (known.revision, known.entry) = (revision, entry);
        }
    }

    /// Records the report of an edge. Ignores revisions that were not sent in this session, because they may come from
    /// another cluster.
    pub fn received(&mut self, edge: &AgentId, session: u64, mut report: EdgeReport) {
        limit(&mut report);
        let known = self.connected.get_mut(edge);
        if let Some(known) = known.filter(|known| known.session == session && report.revision <= known.revision) {
            known.report = report;
            // Revision 0 means that it has not applied anything in this session.
            if known.report.revision > 0 {
                self.reconnecting.remove(edge);
            }
        }
    }

    /// The last report of each edge, and whether the edge has applied everything that was sent.
    pub fn reports(&self) -> impl Iterator<Item = (&AgentId, &EdgeReport, bool)> {
        self.connected.iter().map(|(id, edge)| (id, &edge.report, edge.report.revision >= edge.revision))
    }

    /// Whether each edge that is up has reported its certificates to this leader.
    pub fn know_certificates(&self, state: &ClusterState) -> bool {
        let has_reported = |edge: &AgentId| self.connected.get(edge).is_some_and(|edge| edge.report.certificates.is_some());
        state.admitted_edges().filter(|agent| agent.is_up()).all(|agent| has_reported(&agent.info.id))
    }

    /// The last report of a connected edge.
    pub fn report(&self, edge: &AgentId) -> Option<&EdgeReport> {
        self.connected.get(edge).map(|edge| &edge.report)
    }

    /// The requests that all connected edges have sent to a canary.
    pub fn requests(&self, task: &TaskId) -> Requests {
        let each = self.connected.values().filter_map(|edge| edge.report.requests.get(task));
        each.copied().fold(Requests::default(), Requests::plus)
    }

    /// Whether [`Edges::requests`] includes the present requests of an edge: it has reported in this session, and is not stuck.
    pub fn is_counting(&self, edge: &AgentId) -> bool {
        self.connected.get(edge).is_some_and(|edge| edge.report.revision > 0 && edge.report.error.is_none())
    }

    /// The edges whose HAProxy does not run.
    pub fn down(&self) -> impl Iterator<Item = &AgentId> {
        self.connected.iter().filter(|(_, edge)| edge.report.is_down).map(|(id, _)| id)
    }

    /// Records that a session was closed and that its agent may reconnect soon.
    pub fn disconnected(&mut self, edge: &AgentId, session: u64, now: Duration) {
        if self.remove(edge, session) {
            self.add_reconnecting(edge, now);
        }
    }

    /// Adds an edge that is not connected but may connect soon: the leader is new, or the edge's session was closed.
    pub fn add_reconnecting(&mut self, edge: &AgentId, now: Duration) {
        self.reconnecting.retain(|_, until| *until > now);
        if !self.connected.contains_key(edge) {
            self.reconnecting.insert(edge.clone(), now + RETURN_TIMEOUT);
        }
    }

    /// Removes an edge whose node is no longer a member. Returns whether `session` was its newest.
    pub fn remove(&mut self, edge: &AgentId, session: u64) -> bool {
        let is_newest = self.connected.get(edge).is_some_and(|known| known.session == session);
        is_newest && self.connected.remove(edge).is_some()
    }

    /// Whether all edges route traffic by the state at this log entry or a later one.
    pub fn have_confirmed(&self, entry: u64, now: Duration) -> bool {
        self.return_until() <= now && self.connected.values().all(|edge| edge.has_confirmed(entry))
    }

    /// How long edges may still route traffic by an older state than that of this log entry, which is from the time `since`;
    /// `None` if they do not.
    pub fn waits_until(&self, since: Duration, entry: u64, now: Duration) -> Option<Duration> {
        let until = self.confirm_until(since);
        (now < until && !self.have_confirmed(entry, now)).then_some(until)
    }

    /// The end of the wait for confirmations of a change at `since`: disconnected edges get time to reconnect, and then all
    /// edges to confirm. An edge that repeatedly disconnects does not extend it.
    fn confirm_until(&self, since: Duration) -> Duration {
        self.returned_by(since).max(since) + CONFIRM_TIMEOUT
    }

    /// When a change at `since` no longer waits for disconnected edges.
    fn returned_by(&self, since: Duration) -> Duration {
        self.return_until().min(since + RETURN_TIMEOUT)
    }

    /// The end of the wait for all disconnected edges.
    pub(super) fn return_until(&self) -> Duration {
        self.reconnecting.values().copied().max().unwrap_or_default()
    }
}

/// Limits what the leader keeps of a report, because the node may be malicious. Lists that are too long are cut or ignored.
fn limit(report: &mut EdgeReport) {
    if report.routing_errors.len() > APPS_WITH_ERRORS_MAX || json_bytes(&report.routing_errors) > TEXT_BYTES_MAX {
        report.routing_errors.clear();
    }
    if json_bytes(&(&report.closed_routes, &report.unchecked_routes)) > TEXT_BYTES_MAX {
        (report.closed_routes, report.unchecked_routes) = Default::default();
    }
    report.haproxy_groups = report.haproxy_groups.take().filter(|names| json_bytes(names) <= TEXT_BYTES_MAX);
    if let Some(certificates) = report.certificates.as_mut().filter(|names| json_bytes(&**names) > 2 * TEXT_BYTES_MAX) {
        certificates.files.clear();
    }
    report.certificates = report.certificates.take().filter(|names| json_bytes(names) <= 2 * TEXT_BYTES_MAX);
    if let Some(error) = &mut report.error {
        error.truncate(error.floor_char_boundary(ERROR_BYTES_MAX));
    }
    let requests = std::mem::take(&mut report.requests).into_iter();
    report.requests = requests.filter(|(task, _)| task.as_str().len() <= UNIT_NAME_BYTES_MAX).take(COUNTED_MAX).collect();
    report.drained.retain(|task| task.as_str().len() <= UNIT_NAME_BYTES_MAX);
    while report.drained.len() > DRAINED_MAX {
        report.drained.pop_last();
    }
}

impl Edge {
    fn has_confirmed(&self, entry: u64) -> bool {
        let confirmed = match self.report.revision {
            0 => return false,
            revision if revision >= self.revision => self.entry,
            revision => revision >> PER_ENTRY_BITS,
        };
        confirmed >= entry
    }
}

/// An instance that is about to stop, and waits until edges send it no more traffic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Drain {
    /// The log entry whose state contains the kill request, or the shutdown of its node.
    pub entry: u64,
    /// Start of the wait, by the monotonic clock.
    pub since: Duration,
    /// How long its last clients may take: the task's `kill_grace`. It starts again when the agent stops the task.
    pub kill_grace: Duration,
    /// The shortest wait, in which the routers of the cluster network learn of the kill request. They confirm nothing.
    pub for_routers: Duration,
}

impl Drain {
    /// Whether the instance can be killed now.
    pub fn is_over(&self, task: &TaskId, edges: &Edges, now: Duration) -> bool {
        let [returned_by, confirmed_by, drained_by] = self.deadlines(edges);
        let is_done = |edge: &Edge| match edge.has_confirmed(self.entry) {
            true => edge.report.drained.contains(task),
            false => now >= confirmed_by,
        };
        now >= drained_by || (now >= returned_by && edges.connected.values().all(is_done))
    }

    /// When to check again if no edge reports anything.
    pub fn next_at(&self, edges: &Edges, now: Duration) -> Duration {
        let deadlines = self.deadlines(edges);
        deadlines.into_iter().find(|at| now < *at).unwrap_or(deadlines[2])
    }

    /// The ends of the waits for routers and disconnected edges, for confirmations and for the last clients.
    fn deadlines(&self, edges: &Edges) -> [Duration; 3] {
        let confirmed_by = edges.confirm_until(self.since);
        [edges.returned_by(self.since).max(self.since + self.for_routers), confirmed_by, confirmed_by + self.kill_grace]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn report(revision: u64, drained: &[&str]) -> EdgeReport {
        EdgeReport { revision, drained: drained.iter().map(|task| TaskId::new(*task)).collect(), ..EdgeReport::default() }
    }

    #[test]
    fn an_instance_waits_for_routers_also_without_edges() {
        let (drain, edges) =
            (Drain { entry: 7, since: SECOND, kill_grace: Duration::ZERO, for_routers: SECOND }, Edges::default());
        assert_eq!([SECOND, SECOND * 2].map(|now| drain.is_over(&TaskId::new("t"), &edges, now)), [false, true]);
        assert_eq!(drain.next_at(&edges, SECOND), SECOND * 2);
    }

    #[test]
    fn an_instance_is_killed_when_no_edge_has_clients_for_it() {
        let (one, other) = (AgentId::new("e1"), AgentId::new("e2"));
        let task = TaskId::new("web.1");
        let drain = Drain { entry: 7, since: SECOND, kill_grace: SECOND * 10, for_routers: Duration::ZERO };
        let mut edges = Edges::default();
        assert!(drain.is_over(&task, &edges, SECOND), "without edges it does not wait");
        let revision = next_revision(0, 7);
        for edge in [&one, &other] {
            edges.sent(edge, 1, revision, 7);
        }
        edges.received(&one, 1, report(revision, &["web.1"]));
        assert!(!drain.is_over(&task, &edges, SECOND * 2));
        edges.received(&other, 1, report(revision, &[]));
        assert!(!drain.is_over(&task, &edges, SECOND * 12), "it has clients");
        assert!(drain.is_over(&task, &edges, SECOND * 13), "the grace period is over");
        edges.received(&other, 1, report(revision, &["web.1"]));
        assert!(drain.is_over(&task, &edges, SECOND));
    }

    #[test]
    fn a_report_that_is_too_long_is_cut() {
        let (edge, revision) = (AgentId::new("e1"), next_revision(0, 1));
        let mut edges = Edges::default();
        edges.sent(&edge, 1, revision, 1);
        let drained = (0..DRAINED_MAX + 7).map(|n| TaskId::new(format!("{n}"))).chain([TaskId::new("x".repeat(300))]).collect();
        let haproxy_groups = Some((0..100_000).map(|n| format!("{n}")).collect());
        let error = Some("€".repeat(ERROR_BYTES_MAX));
        edges.received(&edge, 1, EdgeReport { drained, haproxy_groups, error, ..report(revision, &[]) });
        let (_, kept, is_current) = edges.reports().next().unwrap();
        assert_eq!((kept.drained.len(), &kept.haproxy_groups, is_current), (DRAINED_MAX, &None, true));
        assert_eq!(kept.error, Some("€".repeat(ERROR_BYTES_MAX / 3)));
    }

    #[test]
    fn the_wait_for_an_edge_without_confirmation_is_short() {
        let (edge, task) = (AgentId::new("e1"), TaskId::new("web.1"));
        let drain = Drain { entry: 7, since: SECOND, kill_grace: SECOND * 10, for_routers: Duration::ZERO };
        let mut edges = Edges::default();
        edges.sent(&edge, 1, next_revision(0, 7), 7);
        assert!(!drain.is_over(&task, &edges, SECOND * 2));
        assert_eq!(drain.next_at(&edges, SECOND * 2), SECOND * 3);
        assert!(drain.is_over(&task, &edges, SECOND * 3));
    }

    #[test]
    fn an_instance_waits_for_an_edge_whose_agent_restarts() {
        let (edge, task) = (AgentId::new("e1"), TaskId::new("web.1"));
        let drain = Drain { entry: 7, since: SECOND * 2, kill_grace: SECOND * 10, for_routers: Duration::ZERO };
        let mut edges = Edges::default();
        edges.sent(&edge, 1, next_revision(0, 6), 6);
        edges.disconnected(&edge, 1, SECOND);
        assert!(
            !edges.have_confirmed(6, SECOND) && !drain.is_over(&task, &edges, SECOND * 5),
            "HAProxy still routes traffic to it"
        );
        assert_eq!(drain.next_at(&edges, SECOND * 5), SECOND * 6);
        assert!(drain.is_over(&task, &edges, SECOND * 6), "the edge has not reconnected");

        let revision = next_revision(0, 7);
        edges.sent(&edge, 2, revision, 7);
        assert!(!drain.is_over(&task, &edges, SECOND * 5), "the edge has reconnected, but has not confirmed");
        edges.received(&edge, 2, report(revision, &[]));
        assert!(!drain.is_over(&task, &edges, SECOND * 5), "it has clients");
        edges.received(&edge, 2, report(revision, &["web.1"]));
        assert!(drain.is_over(&task, &edges, SECOND * 5));

        edges.disconnected(&edge, 2, SECOND * 6);
        assert!(drain.is_over(&task, &edges, SECOND * 7), "an edge that disconnects again does not extend the wait");
    }

    #[test]
    fn a_confirmed_revision_counts_for_later_entries_without_changes() {
        let edge = AgentId::new("e1");
        let mut edges = Edges::default();
        let first = next_revision(0, 5);
        edges.sent(&edge, 1, first, 5);
        assert!(!edges.have_confirmed(5, SECOND));
        edges.received(&edge, 1, report(first, &[]));
        assert!(edges.have_confirmed(5, SECOND) && !edges.have_confirmed(6, SECOND));
        edges.sent(&edge, 1, first, 9);
        assert!(edges.have_confirmed(9, SECOND));
        let second = next_revision(first, 10);
        edges.sent(&edge, 1, second, 10);
        assert!(edges.have_confirmed(5, SECOND) && !edges.have_confirmed(9, SECOND), "the applied revision is from entry 5");
        // Reports from a closed session, or about a revision that was never sent, are ignored.
        edges.received(&edge, 0, report(second, &[]));
        edges.received(&edge, 1, report(second + 1, &[]));
        assert!(!edges.have_confirmed(10, SECOND));
        edges.remove(&edge, 0);
        assert!(!edges.is_empty());
        edges.remove(&edge, 1);
        assert!(edges.have_confirmed(10, SECOND), "there are no edges");
    }
}
