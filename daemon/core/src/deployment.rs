//! Deployments: the ordered steps of a change of apps. [`crate::change`] plans them; [`crate::scaling`] decides whether the
//! current step is complete.

use crate::app::App;
use crate::ids::{AppId, DeploymentId, TaskId};
use crate::ordered::Collect;
use crate::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The kinds of action (those of Marathon).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ActionKind {
    /// Kill all instances of a deleted app.
    StopApplication,
    /// Create an app without instances.
    StartApplication,
    /// Launch or kill instances until the app has the desired number.
    ScaleApplication,
    /// Replace instances by those of the new version.
    RestartApplication,
}

/// A part of a step, which changes one app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Action {
    /// Its kind.
    pub kind: ActionKind,
    /// The app.
    pub app: AppId,
}

/// A change of apps in progress. Its steps follow one another; the actions of a step run in parallel.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deployment {
    /// Its id.
    pub id: DeploymentId,
    /// The version of the changed apps.
    pub version: Timestamp,
    /// When it was started.
    pub started_at: Timestamp,
    /// Its steps.
    pub steps: Vec<Vec<Action>>,
    /// Index of the current step.
    pub current: usize,
    /// The previous definitions, which a rollback restores; `None` for new apps.
    pub originals: BTreeMap<AppId, Option<App>>,
    /// Instances to kill first when scaling down, selected by a client.
    #[serde(rename = "preselected")]
    pub kill_first: BTreeSet<TaskId>,
    /// Why it has failed. Only set in the event of its failure, unless it was cancelled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

impl Deployment {
    /// The apps of its actions: those that it changes, and those whose actions it has taken over from a cancelled deployment
    /// ([`Plan::take_over_steps`](crate::change::Plan::take_over_steps)).
    pub fn apps(&self) -> BTreeSet<&AppId> {
        self.steps.iter().flatten().map(|action| &action.app).collect_set()
    }

    /// The apps that wait for an earlier step.
    pub fn waiting_apps(&self) -> BTreeSet<&AppId> {
        let (started, later) = self.steps.split_at(self.steps.len().min(self.current + 1));
        let mut waiting: BTreeSet<&AppId> = instance_actions(later).map(|action| &action.app).collect_set();
        instance_actions(started).for_each(|action| _ = waiting.remove(&action.app));
        waiting
    }

    /// The actions of the current and later steps that launch or kill instances.
    pub fn remaining_actions(&self) -> impl Iterator<Item = &Action> {
        instance_actions(self.steps.get(self.current..).unwrap_or_default())
    }

    /// The actions of the current step.
    pub fn current_actions(&self) -> &[Action] {
        self.steps.get(self.current).map_or(&[], Vec::as_slice)
    }
}

/// The actions of these steps that launch or kill instances.
fn instance_actions(steps: &[Vec<Action>]) -> impl Iterator<Item = &Action> {
    steps.iter().flatten().filter(|action| action.kind != ActionKind::StartApplication)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn action(kind: ActionKind, app: &str) -> Action {
        Action { kind, app: AppId::parse(app).unwrap() }
    }

    #[test]
    fn an_app_waits_for_the_step_that_launches_its_instances() {
        use ActionKind::{ScaleApplication, StartApplication, StopApplication};
        let mut deployment = Deployment {
            id: DeploymentId::new("d"),
            version: Timestamp(1),
            started_at: Timestamp(1),
            steps: vec![
                vec![action(StopApplication, "/old")],
                vec![action(StartApplication, "/db"), action(StartApplication, "/web")],
                vec![action(ScaleApplication, "/db")],
                vec![action(ScaleApplication, "/web")],
            ],
            current: 0,
            originals: BTreeMap::new(),
            kill_first: BTreeSet::new(),
            failure: None,
        };
        let waiting = |deployment: &Deployment| -> Vec<bool> {
            let waiting = deployment.waiting_apps();
            ["/old", "/db", "/web", "/other"].iter().map(|id| waiting.contains(&AppId::parse(id).unwrap())).collect()
        };
        assert_eq!(waiting(&deployment), [false, true, true, false]);
        deployment.current = 2;
        assert_eq!(waiting(&deployment), [false, false, true, false]);
        deployment.current = 3;
        assert_eq!(waiting(&deployment), [false; 4]);
    }
}
