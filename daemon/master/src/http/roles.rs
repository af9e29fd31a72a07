//! Changes of the weights and quotas of roles, for all dialects.

use super::api::Api;
use super::caller::Caller;
use super::decision::{Decision, DecisionError};
use drover_core::state::{ClusterState, Command};
use hyper::Method;

impl Api {
    /// Plans changes with [`role_change::plan`](drover_core::requests::role_change::plan), and proposes them together.
    pub(super) async fn change_roles<E>(
        &self,
        caller: &Caller,
        plan: impl Fn(&ClusterState) -> Result<Vec<Command>, E>,
    ) -> Result<(), DecisionError<E>> {
        let decide = |state: &ClusterState| {
            plan(state).map(|commands| match commands.is_empty() {
                true => Decision::Respond(()),
                false => Decision::Propose { commands, response: () },
            })
        };
        self.decide_and_propose(caller, &Method::POST, decide).await.map(|((), _)| ())
    }
}
