//! The dependencies between jobs, laid out as a graph.

use super::{ApiVersion, JobState};
use serde::{Deserialize, Serialize};

/// Jobs that depend on each other, in columns from left to right. Each job is to the right of its parents.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct JobGraph {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Number of columns.
    pub columns: usize,
    /// Number of rows.
    pub rows: usize,
    /// Jobs by name.
    pub jobs: Vec<GraphJob>,
    /// Dependencies by the names of both jobs.
    pub edges: Vec<GraphEdge>,
    /// Whether jobs or dependencies are left out because of `limit` or the size of the graph.
    #[serde(default)]
    pub truncated: bool,
}

/// A job and its position.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct GraphJob {
    /// Job name.
    pub name: String,
    /// Status of the job.
    pub state: JobState,
    /// `failure` or `always`, unless the job runs after the success of its parents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run_on: Option<String>,
    /// Column, from 0.
    pub column: usize,
    /// Row, from 0. No two jobs have the same column and row.
    pub row: usize,
}

/// A dependency between two jobs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct GraphEdge {
    /// Name of the parent.
    pub from: String,
    /// Name of the dependent job.
    pub to: String,
    /// Whether the dependent job waits because this parent has failed or is itself waiting for such a parent.
    #[serde(default)]
    pub held: bool,
    /// For each column between the two jobs, the free row in which the edge crosses it. Empty for a straight line.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub via: Vec<usize>,
}
