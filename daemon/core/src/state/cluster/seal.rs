//! The seal: an [`Egress`] that tasks get at their launch, whatever their definitions say. A task with a
//! [way out](crate::model::tasks::way_out) is not launched under it.

use crate::model::cluster::ability::Ability;
use crate::model::cluster::agent::Agent;
use crate::model::cluster::network::Egress;
use crate::model::ids::AgentId;
use crate::model::tasks::task::{Task, TaskSpec};
use crate::model::tasks::template::Template;
use crate::state::{ClusterState, Rejection};

impl ClusterState {
    /// The seal, if the cluster is a sealed rehearsal.
    pub fn seal(&self) -> Option<Egress> {
        self.backups.is_sealed.then(Egress::default)
    }

    /// What the next task of a definition may reach outside the cluster network. `None`: everything.
    pub fn egress_of(&self, template: Template<'_>) -> Option<Egress> {
        self.seal().or_else(|| template.options.egress.clone())
    }

    /// Gives a task the seal, if there is one.
    pub(crate) fn put_under_seal(&self, spec: &mut TaskSpec) {
        if let Some(seal) = self.seal().filter(|_| spec.options.network.is_some()) {
            spec.options.egress = Some(seal);
        }
    }

    /// The tasks of an agent whose rule it ignores, because its node was returned to an earlier release. They must be killed.
    pub(crate) fn unlimited_tasks(&self, agent: &AgentId) -> impl Iterator<Item = &Task> {
        let is_unable = self.agents.get(agent).is_some_and(|agent| !agent.info.can(Ability::Egress));
        let tasks = self.tasks_of_agent(agent).take_while(move |_| is_unable);
        tasks.filter(|task| task.spec.options.egress.is_some() && task.kill.is_none())
    }

    /// Rejects the launch of a task that would lack its rule: its agent would ignore the rule, or the seal does not hold it.
    pub(in crate::state) fn check_egress(&self, agent: &Agent, spec: &TaskSpec) -> Result<(), Rejection> {
        if spec.options.egress.is_some() && !agent.info.can(Ability::Egress) {
            return Err(Rejection::Stale(format!("the abilities of agent {}", agent.info.id)));
        }
        let Some(seal) = self.seal() else { return Ok(()) };
        let template = spec.template();
        let is_limited = template.opens_no_connections() || spec.options.egress == Some(seal);
        if !is_limited || template.ways_out(&template.privileges()).next().is_some() {
            return Err(Rejection::Stale("the seal of the cluster".to_owned()));
        }
        Ok(())
    }
}
