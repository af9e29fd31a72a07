//! Where a job can run the [service](crate::model::tasks::system::Service) of an app: beside each running instance that is a system, and no canary.

use crate::model::ids::{AgentId, AppId, TaskId};
use crate::model::jobs::job::Job;
use crate::state::ClusterState;
use std::collections::BTreeMap;

/// The instances that can take a run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServicePlaces {
    /// Their app.
    pub app: AppId,
    /// One on each node.
    pub instances: BTreeMap<AgentId, TaskId>,
}

impl ServicePlaces {
    /// `None` unless the job runs the service of an app.
    pub fn of(state: &ClusterState, job: &Job) -> Option<Self> {
        let app = job.options.app_of_service()?;
        let running = state.instances_of_app(app).filter(|instance| instance.is_running() && !instance.is_being_killed());
        let record = state.apps.get(app).filter(|record| record.keeps_old());
        let is_canary = |version| record.zip(version).is_some_and(|(record, version)| !record.is_proven(version));
        let systems = running.filter(|it| it.task().spec.template().system().is_some() && !is_canary(it.version()));
        Some(Self { app: app.clone(), instances: systems.map(|it| (it.agent().clone(), it.id().clone())).collect() })
    }
}
