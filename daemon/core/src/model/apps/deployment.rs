//! Deployments: the actions of a change of apps. [`crate::decide::change`] plans them; [`crate::decide::deployment_steps`] decides which
//! are complete.
//!
//! The [`Order`] says what each action waits for. The steps are Marathon's view of it: an action only waits for actions of earlier steps,
//! and the current step is the first that is not complete. Without an order, an action waits for all earlier steps.

use crate::model::apps::app::App;
use crate::model::apps::order::Order;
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
    /// For each app, the action that launches or kills its instances, and the index of its step.
    by_app: BTreeMap<AppId, (usize, ActionKind)>,
}

/// A change of apps in progress.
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
    /// `None` if only one step launches or kills instances, or if the cluster has lacked
    /// [`Feature::OwnDependencies`](crate::model::cluster::feature::Feature::OwnDependencies) at its start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub order: Option<Order>,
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
                by_app.entry(app.clone()).or_insert((index, *kind));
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

    /// The apps that wait for others.
    pub fn waiting_apps(&self) -> BTreeSet<&AppId> {
        self.steps.0.by_app.keys().filter(|app| self.is_waiting(app)).collect()
    }

    /// Whether an app waits for others.
    pub fn is_waiting(&self, app: &AppId) -> bool {
        self.steps.0.by_app.get(app).is_some_and(|(step, _)| *step > self.current)
            && self.order.as_ref().is_none_or(|order| order.is_waiting(app))
    }

    /// Whether an action of the current or a later step is known to be complete.
    pub fn has_completed(&self, app: &AppId) -> bool {
        self.order.as_ref().is_some_and(|order| !order.unfinished.contains_key(app))
    }

    /// The action of an app that no longer waits, until its step is over.
    pub fn begun_action(&self, app: &AppId) -> Option<ActionKind> {
        let (step, kind) = self.steps.0.by_app.get(app)?;
        (*step >= self.current && !self.is_waiting(app)).then_some(*kind)
    }

    /// The apps that an app waits for. They may wait for others themselves.
    pub fn awaited_by<'a>(&'a self, app: &AppId) -> impl Iterator<Item = &'a AppId> + use<'a> {
        let is_waiting = self.is_waiting(app);
        let of_order = self.order.as_ref().filter(|_| is_waiting).map(|order| order.awaited_by(app));
        let step = self.steps.get(self.current..=self.current).filter(|_| is_waiting && self.order.is_none());
        of_order.into_iter().flatten().chain(instance_actions(step.unwrap_or_default()).map(|action| &action.app))
    }

    /// The apps that wait, also through others, for one whose action has begun and `is_stuck`. Each has that app as its value.
    pub fn held_up(&self, is_stuck: &dyn Fn(&AppId) -> bool) -> BTreeMap<&AppId, &AppId> {
        if let Some(order) = &self.order {
            return order.held_up(is_stuck);
        }
        let waiting = self.waiting_apps();
        let cause = waiting.first().and_then(|first| self.awaited_by(first).find(|app| is_stuck(app)));
        waiting.into_iter().filter_map(|app| Some((app, cause?))).collect()
    }

    /// Whether one of its steps replaces the instances of an app.
    pub fn restarts(&self, app: &AppId) -> bool {
        self.steps.0.by_app.get(app).is_some_and(|(_, kind)| *kind == ActionKind::RestartApplication)
    }

    /// Makes the next step the current one. Returns the apps that no longer wait.
    pub(crate) fn advance(&mut self) -> Vec<AppId> {
        let step = |index| instance_actions(self.steps.get(index..=index).unwrap_or_default()).map(|action| &action.app);
        self.current += 1;
        match &mut self.order {
            Some(order) => order.complete(step(self.current - 1)),
            None => step(self.current).cloned().collect_vec(),
        }
    }

    /// Records that the actions of these apps are complete before their step is. Returns the apps that no longer wait.
    pub(crate) fn complete<'a>(&mut self, apps: impl Iterator<Item = &'a AppId>) -> Vec<AppId> {
        self.order.as_mut().map(|order| order.complete(apps)).unwrap_or_default()
    }

    /// The apps that are affected when a deployment starts, advances or is removed. If it has advanced, these are only the apps of the
    /// steps and the actions that it has completed or started.
    pub fn affected_apps<'a>(before: Option<&'a Self>, after: Option<&'a Self>) -> Vec<&'a AppId> {
        let Some((before, after)) = before.zip(after).filter(|(before, after)| before.steps == after.steps) else {
            return before.into_iter().chain(after).flat_map(Self::apps).collect_vec();
        };
        let passed = after.steps.get(before.current..=after.current).filter(|steps| steps.len() > 1).unwrap_or_default();
        let of_order = after.order.iter().zip(&before.order).flat_map(|(after, before)| after.changed_since(before));
        passed.iter().flatten().map(|action| &action.app).chain(of_order).collect_vec()
    }

    /// The actions that launch or kill instances, and are not known to be complete.
    pub fn remaining_actions(&self) -> impl Iterator<Item = &Action> {
        instance_actions(self.steps.get(self.current..).unwrap_or_default()).filter(|action| !self.has_completed(&action.app))
    }

    /// The actions of later steps that have begun, and are not complete.
    pub fn early_actions(&self) -> impl Iterator<Item = &Action> {
        let later = instance_actions(self.steps.get(self.current + 1..).unwrap_or_default());
        later.filter(|action| !self.is_waiting(&action.app) && !self.has_completed(&action.app))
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
            order: None,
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
