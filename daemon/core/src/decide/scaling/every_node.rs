//! Decides about an app with [`everyNode`](App::every_node). It only examines the [open nodes](ClusterState::open_nodes), except
//! during a deployment and while instances are replaced.
//!
//! Each node stops its instance before it starts the next. A new version is started on as many nodes together as the upgrade strategy
//! allows to be down: a wave. A node leaves the wave when its new instance has come up, so a version that does not work stops there.

use super::{
    Instances, QUICK_RESTARTS, REPLACED, Scaling, Unhealthy, delayed_launch_at, delayed_until, kill, unhealthy_replaced_max,
};
use crate::decide::every_node::NodeFit;
use crate::decide::settling::{Settling, is_current};
use crate::model::agent::Agent;
use crate::model::app::{App, Failures};
use crate::model::failures_by_agent::FailuresByAgent;
use crate::model::health::Verdict;
use crate::model::ids::AgentId;
use crate::model::instance::Instance;
use crate::model::time::{Millis, Timestamp, clock_was_set_back};
use crate::state::{AppRecord, ClusterState};
use itertools::Itertools;
use std::collections::BTreeSet;

/// Why instances on other nodes are killed.
const NOT_ITS_NODE: &str = "its node does not fit the constraints";

/// The open nodes of an app that are reachable and not draining.
#[derive(Default)]
struct Nodes<'a> {
    /// Its nodes without an instance.
    vacant: Vec<&'a Agent>,
    /// The number of its nodes whose only instances are being killed.
    stopping: usize,
    /// The instance that each other one of its nodes keeps.
    kept: Vec<Instance<'a>>,
    /// Further instances on these. The app has had another definition before.
    surplus: Vec<Instance<'a>>,
    /// Instances on nodes that do not fit the constraints.
    misplaced: Vec<Instance<'a>>,
}

impl<'a> Nodes<'a> {
    fn of(state: &'a ClusterState, app: &App) -> Self {
        let mut nodes = Self::default();
        for agent in state.open_nodes(&app.id).filter(|agent| agent.is_up() && agent.drain().is_none()) {
            let mut instances = state.instances_on(&agent.info.id, &app.id);
            let is_vacant = instances.is_empty();
            instances.retain(|instance| !instance.is_being_killed());
            instances.sort_by_key(|&instance| (is_current(app, instance), instance.is_running()));
            if !state.is_node_of(&app.id, &agent.info.id) {
                nodes.misplaced.extend(instances);
            } else if let Some(best) = instances.pop() {
                nodes.kept.push(best);
                nodes.surplus.extend(instances);
            } else if is_vacant {
                nodes.vacant.push(agent);
            } else {
                nodes.stopping += 1;
            }
        }
        nodes
    }
}

impl Scaling {
    pub(super) fn decide_on_every_node(
        &mut self,
        state: &ClusterState,
        record: &AppRecord,
        restart_pause: Millis,
        now: Timestamp,
    ) {
        let app = &record.app;
        let nodes = Nodes::of(state, app);
        let held = record.held();
        match held {
            None => self.launch_on(&nodes.vacant, record, restart_pause, now),
            Some(_) if state.launches_old(record) => {
                match delayed_launch_at(record.old_failures(), app.backoff, restart_pause, now) {
                    Some(until) => self.wakes.push((until, app.id.clone())),
                    None => self.launch_on(&nodes.vacant, record, restart_pause, now),
                }
            }
            Some(held) => {
                let missing = held.new.saturating_sub(state.present_instances(record).new) as usize;
                self.launch_on(&nodes.vacant[..missing.min(nodes.vacant.len())], record, restart_pause, now);
            }
        }
        let (misplaced, misplaced_old): (Vec<Instance<'_>>, Vec<Instance<'_>>) =
            nodes.misplaced.iter().partition(|&&instance| is_current(app, instance));
        self.commands.extend(misplaced.into_iter().map(|instance| kill(instance, NOT_ITS_NODE, now)));
        self.commands.extend(nodes.surplus.iter().map(|&instance| kill(instance, "its node has another instance", now)));

        let fit = NodeFit::of(state, app);
        let fits =
            |instance: &Instance<'_>| state.agents.get(instance.agent()).is_some_and(|agent| fit.reasons(agent).is_empty());
        let needs_replacement = |instance: &Instance<'_>| {
            if is_current(app, *instance) { instance.verdict() == Verdict::Failed } else { fits(instance) }
        };
        let replaces = !misplaced_old.is_empty() || nodes.kept.iter().any(needs_replacement);
        let mut examined = nodes.kept.clone();
        // A deployment waits for the settling time of instances whose nodes are not open, and so does a rollout that has outlived one.
        if replaces || record.rollout.is_some() || state.deployments_of(&app.id).next().is_some() {
            let open: BTreeSet<&AgentId> = state.open_nodes(&app.id).map(|agent| &agent.info.id).collect();
            let runs = |id: &AgentId| state.agents.get(id).is_some_and(Agent::tasks_count_as_running);
            examined.extend(state.instances_of_app(&app.id).filter(|it| !open.contains(it.agent()) && runs(it.agent())));
        }
        let instances = Instances::among(state, app, &mut examined.iter().copied(), now);
        self.wakes.extend(instances.wake_at.map(|at| (at, app.id.clone())));
        self.commands.extend(instances.overdue.iter().map(|&instance| kill(instance, "it did not start in time", now)));
        if !replaces {
            return;
        }

        let settling = Settling::of(state, app);
        let (launching, full): (Vec<&Agent>, Vec<&Agent>) =
            nodes.vacant.iter().partition(|agent| fit.reasons(agent).is_empty());
        let stopping = nodes.stopping + instances.overdue.len();
        let come_up = instances.new.iter().filter(|&&instance| settling.has_come_up(instance, now)).count();
        let in_wave = stopping + launching.len() + instances.new.len() - come_up;

        // An agent that has just reconnected has not reported its tasks yet.
        let mut old: Vec<Instance<'_>> =
            instances.old.iter().copied().filter(|it| it.unreachable_since().is_none()).collect_vec();
        old.sort_by_key(|&instance| instances.kill_order(app, instance));
        let mut replaceable = old.into_iter().filter(|_| held.is_none()).filter(fits).peekable();
        // The nodes that a new version leaves keep the old one until the new one runs everywhere else.
        if held.is_none() && in_wave == 0 && replaceable.peek().is_none() && (come_up > 0 || app.instances == 0) {
            self.commands.extend(misplaced_old.into_iter().map(|instance| kill(instance, REPLACED, now)));
        }
        let next = replaceable.take(unhealthy_replaced_max(app).saturating_sub(in_wave));
        let next = next.map(|instance| instance.id().clone()).collect_vec();
        let stopping = stopping + next.len();
        if !next.is_empty() {
            self.outdated.insert(app.id.clone(), next);
        }

        if let Some(unhealthy) = instances.unhealthy(record, app) {
            // If an instance is up, the checks work, and a node on which it fails again and again has a problem of its own.
            let has_one_up = instances.new.iter().any(|&instance| instances.is_up(instance));
            let failures = record.failures_by_agent.recent(now, app.backoff.max);
            let starting =
                instances.new.iter().filter(|it| it.verdict() != Verdict::Failed && !instances.counts_as_present(**it));
            let replaced = starting.map(|instance| instance.agent()).chain(launching.iter().map(|agent| &agent.info.id));
            let replaced = replaced.filter(|id| !has_one_up || failures.get(*id).is_none_or(|failures| failures.count < 2));
            // `Unhealthy::kills` subtracts the instances that do not fit.
            let being_replaced = stopping + replaced.count() + full.len();
            self.unhealthy.insert(app.id.clone(), Unhealthy { being_replaced, terminating: 0, ..unhealthy });
        }
    }

    /// Each node has a back-off of its own. If the app fails on more nodes than the state remembers, they are not the cause, and
    /// share that of the app.
    fn launch_on(&mut self, vacant: &[&Agent], record: &AppRecord, restart_pause: Millis, now: Timestamp) {
        let app = &record.app;
        let recent = record.failures_by_agent.recent(now, app.backoff.max);
        let is_everywhere = recent.len() >= FailuresByAgent::AGENTS_MAX;
        let (mut due, mut delayed) = (BTreeSet::new(), Vec::new());
        for id in vacant.iter().map(|agent| &agent.info.id) {
            let failures: Failures = if is_everywhere { record.failures } else { recent.get(id).copied().unwrap_or_default() };
            let least = if failures.count > QUICK_RESTARTS { restart_pause } else { Millis(0) };
            let until = delayed_until(failures, app.backoff).map(|until| until.max(failures.last_at + least));
            match until.filter(|until| *until > now && !clock_was_set_back(failures.last_at, now)) {
                Some(until) => delayed.push(until),
                None => _ = due.insert(id.clone()),
            }
        }
        let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
        let next = delayed.iter().copied().min();
        self.wakes.extend(next.map(|until| (until, app.id.clone())));
        if !due.is_empty() {
            self.missing.insert(app.id.clone(), count(due.len()));
            self.due_nodes.insert(app.id.clone(), due);
        } else if let Some(until) = next {
            self.delayed.insert(app.id.clone(), (count(delayed.len()), until));
        }
    }
}
