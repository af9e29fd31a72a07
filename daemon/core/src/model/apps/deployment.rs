//! Deployments: the ordered steps of a change of apps. [`crate::decide::change`] plans them; [`crate::decide::scaling`] decides whether the
//! current step is complete.

use crate::model::apps::app::App;
use crate::model::ids::{AppId, DeploymentId, TaskId};
use crate::model::time::Timestamp;
use itertools::Itertools;
use serde::{Deserialize, Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::sync::Arc;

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

/// The steps of a deployment. Clones share them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(from = "Vec<Vec<Action>>")]
pub struct Steps(Arc<IndexedSteps>);

#[derive(Debug, Default, PartialEq, Eq)]
struct IndexedSteps {
    steps: Vec<Vec<Action>>,
    /// For each app, the index of the first step that launches or kills its instances, and whether any step replaces them.
    by_app: BTreeMap<AppId, (usize, bool)>,
}

/// A change of apps in progress. Its steps follow one another; the actions of a step run in parallel.
///
/// It can have as many steps as apps, and each step makes a copy for the state and one for its event. So copies share what is large.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deployment {
    /// Its id.
    pub id: DeploymentId,
    /// The version of the changed apps.
    pub version: Timestamp,
    /// When it was started.
    pub started_at: Timestamp,
    /// Its steps.
    pub steps: Steps,
    /// Index of the current step.
    pub current: usize,
    /// The previous definitions, which a rollback restores; `None` for new apps.
    pub originals: Arc<BTreeMap<AppId, Option<App>>>,
    /// Instances to kill first when scaling down, selected by a client.
    #[serde(rename = "preselected")]
    pub kill_first: BTreeSet<TaskId>,
    /// The deployments of its apps that only waited for the settling time. They succeed when it starts.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub completes: BTreeSet<DeploymentId>,
    /// Why it has failed. Only set in the event of its failure, unless it was cancelled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<String>,
}

impl From<Vec<Vec<Action>>> for Steps {
    fn from(steps: Vec<Vec<Action>>) -> Self {
        let mut by_app = BTreeMap::new();
        for index in 0..steps.len() {
            for Action { kind, app } in instance_actions(&steps[index..=index]) {
                by_app.entry(app.clone()).or_insert((index, false)).1 |= *kind == ActionKind::RestartApplication;
            }
        }
        Self(Arc::new(IndexedSteps { steps, by_app }))
    }
}

impl Deref for Steps {
    type Target = [Vec<Action>];

    fn deref(&self) -> &Self::Target {
        &self.0.steps
    }
}

impl Serialize for Steps {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.steps.serialize(serializer)
    }
}

impl Deployment {
    /// The apps of its actions: those that it changes, and those whose actions it has taken over from a cancelled deployment
    /// ([`Plan::take_over_steps`](crate::decide::change::Plan::take_over_steps)).
    pub fn apps(&self) -> BTreeSet<&AppId> {
        self.steps.iter().flatten().map(|action| &action.app).collect()
    }

    /// The apps that wait for an earlier step.
    pub fn waiting_apps(&self) -> BTreeSet<&AppId> {
        self.steps.0.by_app.keys().filter(|app| self.is_waiting(app)).collect()
    }

    /// Whether an app waits for an earlier step.
    pub fn is_waiting(&self, app: &AppId) -> bool {
        self.steps.0.by_app.get(app).is_some_and(|(step, _)| *step > self.current)
    }

    /// Whether one of its steps replaces the instances of an app.
    pub fn restarts(&self, app: &AppId) -> bool {
        self.steps.0.by_app.get(app).is_some_and(|(_, is_restarted)| *is_restarted)
    }

    /// The apps that are affected when a deployment starts, advances or is removed. If it has advanced, these are only the apps of the
    /// steps that it has completed or started.
    pub fn affected_apps<'a>(before: Option<&'a Self>, after: Option<&'a Self>) -> Vec<&'a AppId> {
        let passed = before.zip(after).filter(|(before, after)| before.steps == after.steps && before.current < after.current);
        match passed.and_then(|(before, after)| after.steps.get(before.current..=after.current)) {
            Some(steps) => steps.iter().flatten().map(|action| &action.app).collect_vec(),
            None => before.into_iter().chain(after).flat_map(Self::apps).collect_vec(),
        }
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

    fn example() -> Deployment {
        use ActionKind::{ScaleApplication, StartApplication, StopApplication};
        Deployment {
            id: DeploymentId::new("d"),
            version: Timestamp(1),
            started_at: Timestamp(1),
            steps: vec![
                vec![action(StopApplication, "/old")],
                vec![action(StartApplication, "/db"), action(StartApplication, "/web")],
                vec![action(ScaleApplication, "/db")],
                vec![action(ScaleApplication, "/web")],
            ]
            .into(),
            current: 0,
            originals: Arc::default(),
            kill_first: BTreeSet::new(),
            completes: Default::default(),
            failure: None,
        }
    }

    #[test]
    fn a_step_only_affects_its_own_apps_and_those_of_the_next() {
        let at = |current| Some(Deployment { current, ..example() });
        for (before, after, expect) in [
            (None, at(0), "/db /old /web"),
            (at(2), at(3), "/db /web"),
            (at(1), at(3), "/db /web /db /web"),
            (at(3), None, "/db /old /web"),
        ] {
            let apps: Vec<&str> =
                Deployment::affected_apps(before.as_ref(), after.as_ref()).into_iter().map(AppId::as_str).collect();
            assert_eq!(apps.join(" "), expect);
        }
    }

    #[test]
    fn an_app_waits_for_the_step_that_launches_its_instances() {
        let mut deployment = example();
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
