//! How the instances of an app are spread: their numbers by the value of each `GROUP_BY`, and then by node. The load of a node never counts.
//!
//! A launch adds to the smallest of these numbers ([`Rank`](crate::decide::matcher::Rank)), scaling down takes from the largest, and a move
//! must make them more even. The worst case is an app that is *crowded*: the loss of [one node](only_node) takes all its instances.

use crate::model::apps::app::{App, Operator};
use crate::model::apps::instance::Instance;
use crate::model::cluster::agent::Agent;
use crate::state::ClusterState;
use itertools::Itertools;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The number of instances by the value of each `GROUP_BY`, and last by node, which has no field.
pub(crate) struct Spread<'a>(Vec<(Option<&'a str>, ByValue<'a>)>);

/// `None`: nodes without the attribute.
type ByValue<'a> = BTreeMap<Option<&'a str>, i64>;

impl<'a> Spread<'a> {
    pub(crate) fn of(state: &'a ClusterState, app: &'a App) -> Self {
        let mut spread = Self(levels(app).map(|field| (field, BTreeMap::new())).collect_vec());
        nodes(state, app).for_each(|agent| spread.add(agent, 1));
        spread
    }

    pub(crate) fn add(&mut self, agent: &'a Agent, count: i64) {
        self.0.iter_mut().for_each(|(field, counts)| *counts.entry(value(*field, agent)).or_default() += count);
    }

    /// The numbers that an instance on this agent is part of.
    pub(crate) fn counts(&self, agent: &'a Agent) -> Vec<i64> {
        self.0.iter().map(|(field, counts)| counts.get(&value(*field, agent)).copied().unwrap_or(0)).collect_vec()
    }

    /// Whether an instance would be part of smaller numbers on `to` than on `from`. Then their sums of squares shrink, so no
    /// sequence of such moves is endless.
    pub(crate) fn is_improved(&mut self, from: &'a Agent, to: &'a Agent) -> bool {
        self.add(from, -1);
        let is_improved = self.counts(to) < self.counts(from);
        self.add(from, 1);
        is_improved
    }
}

/// Whether a node or a value of a `GROUP_BY` has several instances of an app. Otherwise no move can help.
pub fn may_be_uneven(state: &ClusterState, app: &App) -> bool {
    Spread::of(state, app).0.iter().any(|(_, counts)| counts.values().any(|count| *count > 1))
}

/// The node of all instances of an app, if it wants and has several.
pub fn only_node<'a>(state: &'a ClusterState, app: &App) -> Option<&'a Agent> {
    if app.instances < 2 {
        return None;
    }
    let mut nodes = nodes(state, app);
    let (first, second) = (nodes.next()?, nodes.next()?);
    std::iter::once(second).chain(nodes).all(|other| other.info.id == first.info.id).then_some(first)
}

/// Sorts instances in the order in which they are stopped, so that the rest is always spread as evenly as possible.
///
/// `key` returns three parts, each the smallest first. The first goes before all numbers. The second goes before the number on the node,
/// so that a broken instance never stays in place of one that works. The third decides the rest.
pub(crate) fn stop_order<'a, A: Ord, B: Ord, C: Ord>(
    state: &ClusterState,
    app: &App,
    instances: &[Instance<'a>],
    key: impl Fn(Instance<'a>) -> (A, B, C),
) -> Vec<Instance<'a>> {
    let entry = |&instance: &Instance<'a>| {
        let (first, second, third) = key(instance);
        ((first, Vec::new(), second, Reverse(0), third), instance)
    };
    let mut entries = instances.iter().map(entry).collect_vec();
    entries.sort_by(|(one, _), (other, _)| one.cmp(other));
    // From the nodes outwards, each instance gets the number that it is part of when its turn comes.
    for field in levels(app).collect_vec().into_iter().rev() {
        let mut counts = ByValue::new();
        for ((_, of_groups, _, of_node, _), instance) in entries.iter_mut().rev() {
            let count = counts.entry(state.agents.get(instance.agent()).and_then(|agent| value(field, agent))).or_default();
            *count += 1;
            match field {
                Some(_) => of_groups.insert(0, Reverse(*count)),
                None => *of_node = Reverse(*count),
            }
        }
        entries.sort_by(|(one, _), (other, _)| one.cmp(other));
    }
    entries.into_iter().map(|(_, instance)| instance).collect_vec()
}

/// The fields of an app's `GROUP_BY` constraints.
pub(crate) fn group_bys(app: &App) -> impl Iterator<Item = &str> {
    app.constraints
        .iter()
        .filter(|constraint| constraint.operator == Operator::GroupBy)
        .map(|constraint| constraint.field.as_str())
}

fn levels(app: &App) -> impl Iterator<Item = Option<&str>> {
    group_bys(app).map(Some).chain([None])
}

fn value<'a>(field: Option<&str>, agent: &'a Agent) -> Option<&'a str> {
    field.map_or(Some(agent.info.id.as_str()), |field| agent.attribute(field))
}

/// The node of each instance that runs or is starting.
fn nodes<'a>(state: &'a ClusterState, app: &App) -> impl Iterator<Item = &'a Agent> + use<'a> {
    let active = state.instances_of_app(&app.id).filter(|instance| instance.is_active());
    active.filter_map(|instance| state.agents.get(instance.agent()))
}
