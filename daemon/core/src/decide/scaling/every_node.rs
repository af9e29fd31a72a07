//! Decides about an app with [`everyNode`](App::every_node). It only examines the [open nodes](ClusterState::open_nodes), except
//! during a deployment and while instances are replaced.
//!
//! Each node stops its instance before it starts the next. A new version is started on as many nodes together as the upgrade strategy
//! allows to be down: a wave. A node leaves the wave when its new instance has come up, so a version that does not work stops there.

use super::budget::Budget;
use super::instances::Instances;
use super::{Group, NOT_STARTED, Plan, Planner, REPLACED, Replacement, number};
use crate::decide::every_node::NodeFit;
use crate::decide::settling::{Settling, is_current};
use crate::model::apps::app::App;
use crate::model::apps::failures_by_agent::FailuresByAgent;
use crate::model::apps::instance::Instance;
use crate::model::cluster::agent::Agent;
use crate::model::ids::AgentId;
use crate::model::tasks::health::Verdict;
use crate::model::time::Timestamp;
use crate::state::ClusterState;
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

impl<'a> Planner<'a, '_> {
    pub(super) fn plan_every_node(self, plan: &mut Plan<'a>) {
        let Self { state, record, clock, .. } = self;
        let (app, held) = (&record.app, record.held());
        let nodes = Nodes::of(state, app);
        let seats = state.definition_to_launch(&app.id).and_then(|next| state.seats_for(next));
        let mut vacant = nodes.vacant.clone();
        vacant.retain(|agent| seats.as_ref().is_none_or(|seats| seats.allows_node(&agent.info.id)));
        match held {
            None => self.launch_on(plan, &vacant),
            Some(_) if state.launches_old(record) => match self.back_off(record.old_failures()) {
                None => self.launch_on(plan, &vacant),
                until => plan.wake(until),
            },
            Some(held) => {
                let missing = held.new.saturating_sub(state.present_instances(record).new) as usize;
                self.launch_on(plan, &vacant[..missing.min(vacant.len())]);
            }
        }
        let (misplaced, misplaced_old): (Vec<Instance<'_>>, Vec<Instance<'_>>) =
            nodes.misplaced.iter().partition(|&&instance| is_current(app, instance));
        let mut group = Group::default();
        group.stop(misplaced, NOT_ITS_NODE);
        group.stop(nodes.surplus, "its node has another instance");

        let fit = NodeFit::of(state, app);
        let fits =
            |instance: &Instance<'_>| state.agents.get(instance.agent()).is_some_and(|agent| fit.reasons(agent).is_empty());
        let needs_replacement = |instance: &Instance<'_>| {
            if is_current(app, *instance) { instance.verdict() == Verdict::Failed } else { fits(instance) }
        };
        let replaces = !misplaced_old.is_empty() || nodes.kept.iter().any(needs_replacement);
        let mut examined = nodes.kept;
        // A deployment waits for the settling time of instances whose nodes are not open, and so does a rollout that has outlived one.
        if replaces || record.rollout.is_some() || state.deployments_of(&app.id).next().is_some() {
            let open: BTreeSet<&AgentId> = state.open_nodes(&app.id).map(|agent| &agent.info.id).collect();
            let runs = |id: &AgentId| state.agents.get(id).is_some_and(Agent::tasks_count_as_running);
            examined.extend(state.instances_of_app(&app.id).filter(|it| !open.contains(it.agent()) && runs(it.agent())));
        }
        let instances = Instances::among(state, app, examined.into_iter(), clock);
        plan.wake(instances.wake_at);
        self.replace_lost(plan, &instances, 0);
        plan.is_settled = state.open_nodes(&app.id).next().is_none();
        group.stop(instances.overdue.iter().copied(), NOT_STARTED);
        if !replaces {
            return plan.groups.push(group);
        }

        group.budget = Budget::without_old(app);
        let settling = Settling::of(state, app);
        let (launching, full): (Vec<&Agent>, Vec<&Agent>) =
            nodes.vacant.iter().partition(|agent| fit.reasons(agent).is_empty());
        let stopping = nodes.stopping + instances.overdue.len();
        let come_up = instances.new.iter().filter(|&&instance| settling.has_come_up(instance, clock)).count();
        let in_wave = stopping + launching.len() + instances.new.len() - come_up;

        // An agent that has just reconnected has not reported its tasks yet.
        let mut old: Vec<Instance<'_>> =
            instances.old.iter().copied().filter(|it| it.unreachable_since().is_none()).collect_vec();
        old.sort_by_key(|&instance| instances.kill_order(app, instance));
        let mut replaceable = old.into_iter().filter(|_| held.is_none()).filter(fits).peekable();
        // The nodes that a new version leaves keep the old one until the new one runs everywhere else.
        if held.is_none() && in_wave == 0 && replaceable.peek().is_none() && (come_up > 0 || app.instances == 0) {
            group.stop(misplaced_old, REPLACED);
        }
        // A node whose prefetch fails keeps its instance, and its place in the wave.
        let back_off = self.back_off_by_node();
        plan.may_prefetch = true;
        for instance in replaceable.take(group.budget.replaced_max().saturating_sub(in_wave)) {
            match back_off(instance.agent()) {
                None => group.replace([instance], Replacement::InPlace),
                until => plan.wake(until),
            }
        }

        // If an instance is up, the checks work, and a node on which it fails again and again has a problem of its own.
        let has_one_up = instances.new.iter().any(|&instance| instances.is_up(instance));
        let failures = record.failures_by_agent.recent(clock.now, app.backoff.max);
        let starting = instances.new.iter().filter(|it| it.verdict() != Verdict::Failed && !instances.counts_as_present(**it));
        let replaced = starting.map(|instance| instance.agent()).chain(launching.iter().map(|agent| &agent.info.id));
        let replaced = replaced.filter(|id| !has_one_up || failures.get(*id).is_none_or(|failures| failures.count < 2));
        // The budget subtracts the instances that do not fit.
        self.replace_unhealthy(plan, &instances, &mut group, stopping + replaced.count() + full.len());
        plan.groups.push(group);
    }

    /// Each node has a back-off of its own. If the app fails on more nodes than the state remembers, they are not the cause, and
    /// share that of the app.
    fn back_off_by_node(self) -> impl Fn(&AgentId) -> Option<Timestamp> {
        let record = self.record;
        let convert = |at| self.clock.start(record.app.id.as_str(), at);
        let recent = record.failures_by_agent.recent_by(convert, self.clock.now, record.app.backoff.max);
        let is_everywhere = recent.len() >= FailuresByAgent::AGENTS_MAX;
        move |id| self.back_off(if is_everywhere { record.failures } else { recent.get(id).copied().unwrap_or_default() })
    }

    fn launch_on(self, plan: &mut Plan<'a>, vacant: &[&Agent]) {
        let (back_off, mut delayed) = (self.back_off_by_node(), Vec::new());
        for id in vacant.iter().map(|agent| &agent.info.id) {
            match back_off(id) {
                Some(until) => delayed.push(until),
                None => _ = plan.due_nodes.insert(id.clone()),
            }
        }
        let next = delayed.iter().copied().min();
        plan.wake(next);
        (plan.missing, plan.delayed_until) =
            if plan.due_nodes.is_empty() { (number(delayed.len()), next) } else { (number(plan.due_nodes.len()), None) };
    }
}
