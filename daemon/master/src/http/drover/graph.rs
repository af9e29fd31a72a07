//! `GET /drover/v1/graph`: the dependencies between jobs, with a layout for drawing them.

use crate::http::problem::ProblemResponse;
use crate::views::JobStates;
use drover_api::chronos::run_on;
use drover_api::drover::{ApiVersion, GraphEdge, GraphJob, JobGraph};
use drover_core::model::ids::JobName;
use drover_core::model::time::Timestamp;
use drover_core::requests::graph_layout::lay_out;
use drover_core::requests::job_change::parents_of;
use drover_core::state::{ClusterState, JobEntry};
use itertools::Itertools;
use std::collections::BTreeMap;

/// Default and maximum number of jobs in one graph. A larger drawing is useless and takes long to compute.
const JOBS_MAX: usize = 5000;

/// Maximum number of dependencies in one graph: each job can depend on all others.
const EDGES_MAX: usize = 20_000;

/// A graph without layout.
pub(super) struct Graph {
    jobs: Vec<GraphJob>,
    /// For each dependency the indexes of the parent and of the dependent, and whether the parent holds up the dependent: it has
    /// failed, or waits for a failed parent itself.
    edges: Vec<(usize, usize, bool)>,
    is_truncated: bool,
}

/// Collects the jobs that have parents or dependents. With the parameter `job`, only those connected to this job.
pub(super) fn find(state: &ClusterState, query: &[(String, String)], now: Timestamp) -> Result<Graph, ProblemResponse> {
    let parameter = |name: &str| query.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str());
    let limit = match parameter("limit").map(str::parse::<usize>) {
        None => JOBS_MAX,
        Some(Ok(limit)) if (1..=JOBS_MAX).contains(&limit) => limit,
        Some(_) => return Err(ProblemResponse::bad_request(format!("limit must be a number from 1 to {JOBS_MAX}"))),
    };
    let (jobs, is_truncated) = match parameter("job") {
        None => connected(state, state.jobs.values().filter(|entry| neighbours(state, entry).next().is_some()), limit),
        Some(name) => {
            let found = JobName::parse(name).ok().and_then(|name| state.jobs.get(&name));
            let entry = found.ok_or_else(|| ProblemResponse::not_found(format!("job {name}")).remedy("drover jobs list"))?;
            connected(state, std::iter::once(entry), limit)
        }
    };
    let states = JobStates::new(state, now);
    let indexes: BTreeMap<&JobName, usize> = jobs.keys().enumerate().map(|(index, name)| (*name, index)).collect();
    let mut edges = Vec::new();
    for (from, parent) in &jobs {
        let children = state.children_of(from).filter_map(|child| Some((indexes.get(child)?, jobs.get(child)?)));
        edges.extend(children.map(|(to, child)| (indexes[from], *to, states.is_held_up_by(child, parent))));
    }
    let job = |entry: &&JobEntry| GraphJob {
        name: entry.job.name.to_string(),
        state: states.of(entry),
        run_on: run_on(&entry.job).map(str::to_owned),
        ..GraphJob::default()
    };
    Ok(Graph { jobs: jobs.values().map(job).collect_vec(), edges, is_truncated })
}

/// The parents and dependents of a job that exist.
fn neighbours<'a>(state: &'a ClusterState, entry: &'a JobEntry) -> impl Iterator<Item = &'a JobEntry> {
    let names = parents_of(&entry.job).into_iter().chain(state.children_of(&entry.job.name));
    names.filter_map(|name| state.jobs.get(name))
}

/// The jobs of `first` and all jobs connected to them, up to `limit` jobs and [`EDGES_MAX`] dependencies. Also returns whether there are more.
fn connected<'a>(
    state: &'a ClusterState,
    first: impl Iterator<Item = &'a JobEntry>,
    limit: usize,
) -> (BTreeMap<&'a JobName, &'a JobEntry>, bool) {
    let mut found = BTreeMap::new();
    // Counts each dependency twice: at the parent and at the dependent.
    let mut edge_ends = 0;
    for first in first {
        let mut open = vec![first];
        while let Some(entry) = open.pop() {
            if found.contains_key(&entry.job.name) {
                continue;
            }
            edge_ends += neighbours(state, entry).count();
            if found.len() == limit || (edge_ends > 2 * EDGES_MAX && !found.is_empty()) {
                return (found, true);
            }
            found.insert(&entry.job.name, entry);
            open.extend(neighbours(state, entry).filter(|other| !found.contains_key(&other.job.name)));
        }
    }
    (found, false)
}

impl Graph {
    /// Computes the position of each job.
    pub(super) fn lay_out(mut self) -> JobGraph {
        let edges: Vec<(usize, usize)> = self.edges.iter().map(|(from, to, _)| (*from, *to)).collect_vec();
        let layout = lay_out(self.jobs.len(), &edges);
        for (job, cell) in self.jobs.iter_mut().zip(&layout.cells) {
            (job.column, job.row) = (cell.column, cell.row);
        }
        let name = |index: usize| self.jobs[index].name.clone();
        let edge = |((from, to, held), via)| GraphEdge { from: name(from), to: name(to), held, via };
        JobGraph {
            api_version: ApiVersion,
            columns: layout.columns,
            rows: layout.rows,
            edges: self.edges.into_iter().zip(layout.bends).map(edge).collect_vec(),
            truncated: self.is_truncated,
            jobs: self.jobs,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::drover::tests::{NOW, cluster, fail};

    fn graph(state: &ClusterState, query: &str) -> JobGraph {
        let query: Vec<(String, String)> =
            query.split('&').filter_map(|pair| pair.split_once('=')).map(|(key, value)| (key.into(), value.into())).collect();
        find(state, &query, NOW).unwrap_or_else(|ProblemResponse { problem, .. }| panic!("{query:?}: {problem:?}")).lay_out()
    }

    fn names(graph: &JobGraph) -> Vec<&str> {
        graph.jobs.iter().map(|job| job.name.as_str()).collect()
    }

    #[test]
    fn jobs_are_placed_after_their_parents_and_waiting_ones_are_marked() {
        let mut state = cluster(&[("load", ""), ("report", "load"), ("mail", "report"), ("alone", ""), ("b", "a"), ("a", "")]);
        fail(&mut state, "load");
        let graph = graph(&state, "");
        assert_eq!(names(&graph), ["a", "b", "load", "mail", "report"]);
        let places: Vec<(usize, usize)> = graph.jobs.iter().map(|job| (job.column, job.row)).collect();
        assert_eq!(places, [(0, 0), (1, 0), (0, 1), (2, 1), (1, 1)]);
        let states: Vec<&str> = graph.jobs.iter().map(|job| job.state.label()).collect();
        assert_eq!(states, ["idle", "idle", "failed", "waiting", "waiting"]);
        let edges: Vec<String> = graph.edges.iter().map(|edge| format!("{} {} {}", edge.from, edge.to, edge.held)).collect();
        assert_eq!(edges, ["a b false", "load report true", "report mail true"]);
    }

    #[test]
    fn a_graph_of_too_many_edges_is_cut() {
        let names: Vec<String> = (0..250).map(|n| format!("j{n:03}")).collect();
        let parents: Vec<String> = (0..250).map(|n| names[..n].join(",")).collect();
        let jobs: Vec<(&str, &str)> = names.iter().zip(&parents).map(|(name, after)| (name.as_str(), after.as_str())).collect();
        let graph = graph(&cluster(&jobs), "");
        assert!(graph.truncated && graph.edges.len() <= EDGES_MAX, "{} edges", graph.edges.len());
        assert!(graph.jobs.len() > 150, "{} jobs", graph.jobs.len());
    }

    #[test]
    fn a_graph_of_one_job_has_all_connected_jobs() {
        let state = cluster(&[("a", ""), ("b", "a"), ("c", "b,x"), ("x", ""), ("y", ""), ("z", "y")]);
        for (query, expect, truncated) in [
            ("job=b", vec!["a", "b", "c", "x"], false),
            ("job=z", vec!["y", "z"], false),
            ("limit=3", vec!["a", "b", "c"], true),
            ("", vec!["a", "b", "c", "x", "y", "z"], false),
        ] {
            let graph = graph(&state, query);
            assert_eq!((names(&graph), graph.truncated), (expect, truncated), "{query}");
        }
        for (query, status) in [(("job", "nobody"), 404), (("limit", "0"), 400), (("limit", "many"), 400)] {
            let result = find(&state, &[(query.0.into(), query.1.into())], NOW).map(|_| ());
            assert_eq!(result.unwrap_err().status.as_u16(), status, "{query:?}");
        }
    }
}
