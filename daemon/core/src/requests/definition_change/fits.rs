//! On which nodes the new definitions of one request fit. The warnings of a plan and its description both ask here, so each
//! answer is computed once, and one limit bounds the time of both.

use crate::decide::matcher::NoMatchReason;
use crate::leader::placement_preview;
use crate::model::apps::app::App;
use crate::model::cluster::agent::Agent;
use crate::model::ids::AppId;
use crate::model::jobs::job::Job;
use crate::state::ClusterState;
use std::collections::BTreeMap;

/// Most checks of a definition against a node, in one request: for example, 250 apps on 200 nodes.
const CHECKS_MAX: usize = 50_000;

/// The name of each node, with the reasons why one more task does not fit there. Without reasons it fits.
pub type Fit = Vec<(String, Vec<NoMatchReason>)>;

/// The answers for one request on one state.
#[derive(Debug, Clone, Default)]
pub struct Fits {
    apps: BTreeMap<(AppId, bool), Fit>,
    checks: usize,
}

impl Fits {
    /// Whether the limit allows no further definition to be compared with all nodes.
    pub fn is_exhausted(&self, state: &ClusterState) -> bool {
        self.checks + state.agents.len() > CHECKS_MAX
    }

    /// The fit of one more instance. `stops_first`: the current instances terminate before it starts. `None` at the limit.
    pub fn of_app(&mut self, state: &ClusterState, app: &App, stops_first: bool) -> Option<&Fit> {
        let key = (app.id.clone(), stops_first);
        if self.is_exhausted(state) {
            return self.apps.get(&key);
        }
        Some(self.apps.entry(key).or_insert_with(|| {
            self.checks += state.agents.len();
            by_name(placement_preview::for_app(state, app, stops_first))
        }))
    }

    /// The fit of a one-off task of `app`, whose own definition is `one_off`. `None` at the limit.
    pub fn of_one_off(&mut self, state: &ClusterState, app: &App, one_off: &App) -> Option<Fit> {
        (!self.is_exhausted(state)).then(|| {
            self.checks += state.agents.len();
            by_name(placement_preview::for_one_off(state, app, one_off))
        })
    }

    /// The fit of a run. `None` at the limit.
    pub fn of_job(&mut self, state: &ClusterState, job: &Job) -> Option<Fit> {
        (!self.is_exhausted(state)).then(|| {
            self.checks += state.agents.len();
            by_name(placement_preview::for_job(state, job))
        })
    }
}

/// Orders nodes by their reasons: first those that could take the task, with the fewest reasons.
pub fn distance(reasons: &[NoMatchReason]) -> (bool, usize) {
    (reasons.iter().any(NoMatchReason::excludes_node), reasons.len())
}

fn by_name(nodes: Vec<(&Agent, Vec<NoMatchReason>)>) -> Fit {
    nodes.into_iter().map(|(agent, reasons)| (agent.info.host.clone(), reasons)).collect()
}
