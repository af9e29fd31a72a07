//! Judges canaries by the requests that they fail: `rollout.maxErrors`. Called for the steps of rollouts.
//!
//! The services mark the canaries, and each edge reports its totals for them. So nothing is replicated, and a new leader has the
//! figures as soon as the edges have connected. An edge without a report may have seen any number of errors, so it holds the promotion.

use crate::decide::settling::is_current;
use crate::model::apps::rollout::{BasisPoints, Requests};
use crate::model::ids::{AgentId, TaskId};
use crate::state::{AppRecord, ClusterState};
use itertools::Itertools;
use std::fmt;

/// Before the promotion is due, fewer requests count as this many. Otherwise one early error would decide.
const SAMPLE_MIN: u64 = 100;

/// The requests of all canaries of an app.
#[derive(Debug)]
pub struct CanaryRequests {
    /// Their sum.
    pub requests: Requests,
    /// The canary with the most errors.
    pub(super) worst: TaskId,
    /// The names of the edges whose requests are unknown.
    pub unknown: Vec<String>,
}

/// Those requests, and the share of them that may fail.
#[derive(Debug)]
pub struct CanaryErrors {
    pub(super) counted: CanaryRequests,
    limit: BasisPoints,
}

impl CanaryRequests {
    /// `None` if the app has no canary. `requests` returns the sum of all edges, and `is_counting` whether it includes an edge.
    pub fn of(
        state: &ClusterState,
        record: &AppRecord,
        requests: &dyn Fn(&TaskId) -> Requests,
        is_counting: &dyn Fn(&AgentId) -> bool,
    ) -> Option<Self> {
        let canaries = counted(state, record);
        // An earlier attempt with the same configuration has an older version.
        let version = canaries.iter().filter_map(|task| state.tasks.get(task)?.app_version()).min()?;
        let replaced = record.ends.iter().filter(|end| end.version >= version && !canaries.contains(&end.task));
        let replaced =
            replaced.map(|end| &end.task).sorted().dedup().map(|task| (Requests { down: false, ..requests(task) }, task));
        let each = replaced.chain(canaries.iter().map(|task| (requests(task), task))).collect_vec();
        let sum = each.iter().fold(Requests::default(), |sum, (one, _)| sum.plus(*one));
        let worst = each.into_iter().max_by_key(|(one, _)| one.failed)?.1.clone();
        let unknown = state.admitted_edges().filter(|edge| !is_counting(&edge.info.id)).map(|edge| edge.info.host.clone());
        // If any request has had a result, the fault is rather that of one edge.
        Some(Self { requests: Requests { down: sum.down && sum.total == 0, ..sum }, worst, unknown: unknown.collect() })
    }
}

impl CanaryErrors {
    /// As [`CanaryRequests::of`], and `None` if the app has no limit.
    pub fn of(
        state: &ClusterState,
        record: &AppRecord,
        requests: &dyn Fn(&TaskId) -> Requests,
        is_counting: &dyn Fn(&AgentId) -> bool,
    ) -> Option<Self> {
        let limit = record.app.rollout.max_errors?;
        Some(Self { counted: CanaryRequests::of(state, record, requests, is_counting)?, limit })
    }

    /// Whether the requests of an edge are unknown.
    pub(super) fn is_incomplete(&self) -> bool {
        !self.counted.unknown.is_empty()
    }

    /// `is_final`: the promotion is due, so no further requests can lower the share.
    pub(super) fn exceeds_limit(&self, is_final: bool) -> bool {
        let Requests { total, failed, down } = self.counted.requests;
        let total = if is_final { total } else { total.max(SAMPLE_MIN) };
        (is_final && down) || u128::from(failed) * 10_000 > u128::from(total) * u128::from(self.limit.0)
    }
}

impl fmt::Display for CanaryErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { counted: CanaryRequests { requests: Requests { total, failed, down }, unknown, .. }, limit } = self;
        if *down {
            return f.write_str("edges cannot connect to its canaries: check on which address and port they listen");
        }
        write!(f, "{failed} of {total} requests to its canaries got a 5xx or no response, and maxErrors is {limit}")?;
        match unknown.as_slice() {
            [] => Ok(()),
            [edge] => write!(f, "; edge {edge} has not reported its requests, and the promotion waits for that"),
            [edge, others @ ..] => {
                write!(
                    f,
                    "; edge {edge} and {} more have not reported their requests, and the promotion waits for that",
                    others.len()
                )
            }
        }
    }
}

/// The instances whose requests the edges count. Without a limit, they are counted for the operator who promotes them.
pub(super) fn counted(state: &ClusterState, record: &AppRecord) -> Vec<TaskId> {
    let app = &record.app;
    if record.rollout.as_ref().is_none_or(|rollout| !rollout.phase.has_canaries()) {
        return Vec::new();
    }
    state.instances_of_app(&app.id).filter(|it| is_current(app, *it)).map(|it| it.id().clone()).collect_vec()
}
