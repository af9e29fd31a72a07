//! The graph of dependencies, and what follows from it for a deployment: the layers of its steps, and the [`Order`] of its actions.

use super::overlay::Overlay;
use crate::model::apps::order::{Gate, Order};
use crate::model::ids::AppId;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// Some apps and all that they depend on. Each path comes after its dependencies.
pub(super) struct Graph<'a>(Vec<Node<'a>>);

/// An app, or a group, which depends on its apps. A path that is neither is like a group without apps.
struct Node<'a> {
    path: &'a str,
    is_app: bool,
    dependencies: Vec<&'a str>,
}

/// The actions of one direction, and the graph that orders them.
pub(super) struct Actions<'a> {
    pub(super) apps: BTreeSet<&'a AppId>,
    pub(super) graph: Graph<'a>,
}

/// Numbers gates in the order in which they are first needed. Equal ones get the same number.
#[derive(Default)]
struct Gates(BTreeMap<Gate, u32>);

impl<'a> Graph<'a> {
    /// The error is an app whose dependencies contain a cycle. Uses an explicit stack instead of recursion, because users determine the
    /// length of a chain.
    pub(super) fn of(apps: &Overlay<'a>, ids: impl Iterator<Item = &'a AppId>) -> Result<Self, &'a AppId> {
        let node = |path: &'a str| match apps.get(path) {
            Some(app) => Node { path, is_app: true, dependencies: apps.state.dependencies_of(app).collect_vec() },
            None => Node { path, is_app: false, dependencies: apps.below(path).map(|app| app.id.as_str()).collect_vec() },
        };
        // The paths on the stack have `false`.
        let (mut nodes, mut is_done) = (Vec::new(), BTreeMap::new());
        for id in ids {
            if is_done.contains_key(id.as_str()) {
                continue;
            }
            is_done.insert(id.as_str(), false);
            let mut stack = vec![(node(id.as_str()), 0)];
            while let Some((top, visited)) = stack.pop() {
                let Some(next) = top.dependencies.get(visited).copied() else {
                    is_done.insert(top.path, true);
                    nodes.push(top);
                    continue;
                };
                stack.push((top, visited + 1));
                match is_done.get(next) {
                    Some(true) => {}
                    Some(false) => return Err(id),
                    None => {
                        is_done.insert(next, false);
                        stack.push((node(next), 0));
                    }
                }
            }
        }
        Ok(Self(nodes))
    }

    /// The layer of each app: 0 if it depends on nothing, else one more than the highest layer that it depends on. The layer of a group
    /// is the highest of its apps, and one without apps has none.
    pub(super) fn layers(&self) -> BTreeMap<&'a str, usize> {
        let mut layers = BTreeMap::new();
        for Node { path, is_app, dependencies } in &self.0 {
            let highest = dependencies.iter().filter_map(|other| layers.get(other)).max().copied();
            let layer: Option<usize> = if *is_app { Some(highest.map_or(0, |layer| layer + 1)) } else { highest };
            layers.extend(layer.map(|layer| (*path, layer)));
        }
        layers
    }
}

impl Gates {
    /// `None` if it waits for nothing.
    fn number(&mut self, gate: Gate) -> Option<u32> {
        if gate.apps.is_empty() && gate.gates.len() <= 1 {
            return gate.gates.first().copied();
        }
        let next = u32::try_from(self.0.len()).unwrap_or(u32::MAX);
        Some(*self.0.entry(gate).or_insert(next))
    }
}

/// Each action waits for the `stops` of the apps that have depended on its app, and each of the `starts` for those of its dependencies.
/// Both hold through groups and through apps without such an action. The `successors`, which are among the starts, also wait for the
/// `predecessors`, which are among the stops.
pub(super) fn order(
    stops: &Actions<'_>,
    starts: &Actions<'_>,
    predecessors: BTreeSet<AppId>,
    successors: &BTreeSet<&AppId>,
) -> Order {
    let (stopped, started) = (by_path(stops), by_path(starts));
    let mut gates = Gates::default();
    let (mut of_dependents, mut after_stops) = (BTreeMap::<&str, Gate>::new(), BTreeMap::new());
    for Node { path, dependencies, .. } in stops.graph.0.iter().rev() {
        let own = gates.number(of_dependents.remove(path).unwrap_or_default());
        after_stops.extend(own.map(|number| (*path, number)));
        for dependency in dependencies {
            let gate = of_dependents.entry(dependency).or_default();
            match stopped.get(path) {
                Some(app) => _ = gate.apps.insert(AppId::clone(app)),
                None => gate.gates.extend(own),
            }
        }
    }
    let mut unfinished = stops.apps.iter().map(|app| (AppId::clone(app), after_stops.get(app.as_str()).copied())).collect_vec();
    let after_predecessors =
        if successors.is_empty() { None } else { gates.number(Gate { apps: predecessors, ..Gate::default() }) };
    let mut after_starts: BTreeMap<&str, u32> = BTreeMap::new();
    for Node { path, dependencies, .. } in &starts.graph.0 {
        let mut gate = Gate::default();
        for dependency in dependencies {
            match started.get(dependency) {
                Some(app) => _ = gate.apps.insert(AppId::clone(app)),
                None => gate.gates.extend(after_starts.get(dependency)),
            }
        }
        match started.get(path) {
            Some(app) => {
                gate.gates.extend(
                    after_stops.get(path).copied().into_iter().chain(after_predecessors.filter(|_| successors.contains(app))),
                );
                unfinished.push((AppId::clone(app), gates.number(gate)));
            }
            None => after_starts.extend(gates.number(gate).map(|number| (*path, number))),
        }
    }
    Order {
        unfinished: unfinished.into_iter().collect(),
        gates: gates.0.into_iter().map(|(gate, number)| (number, gate)).collect(),
    }
}

fn by_path<'a>(actions: &Actions<'a>) -> BTreeMap<&'a str, &'a AppId> {
    actions.apps.iter().map(|app| (app.as_str(), *app)).collect()
}
