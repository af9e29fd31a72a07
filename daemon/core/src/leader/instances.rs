//! Executes the [plans](Plan) of apps. It follows the launches of the decision, because whether an instance is replaced can depend on
//! what is free then, and on what has fitted nowhere.

use super::Scheduler;
use super::capacities::AgentCapacities;
use super::drains::{place, place_replacement, place_replacements};
use super::launch::LaunchKey;
use super::placement::reasons_against;
use crate::decide::scaling::{Fate, Group, Plan, Replacement};
use crate::decide::{kept_data, prefetches};
use crate::model::frameworks::framework::Launch;
use crate::model::frameworks::quota::unreserved_part;
use crate::model::ids::{AgentId, AppId, TaskId};
use crate::model::tasks::resources::{Allocation, Scalars};
use crate::model::tasks::task::{Task, TaskSpec};
use crate::model::time::Timestamp;
use crate::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::BTreeMap;
use std::sync::Arc;

/// What the replacements of the instances that are killed in this decision will take.
#[derive(Default)]
struct Taken<'a> {
    /// What those that stay on their node need there in addition.
    growth: BTreeMap<&'a AgentId, Scalars>,
    /// What is free once those run that move. Most decisions do not need it.
    after_moves: Option<AgentCapacities>,
}

impl Scheduler {
    /// The commands that resize and kill instances, and launch the prefetches that kills wait for.
    pub(super) fn execute_plans(
        &mut self,
        state: &ClusterState,
        plans: Vec<(AppId, Plan<'_>)>,
        now: Timestamp,
        new_id: &mut dyn FnMut() -> String,
    ) -> Vec<Command> {
        let (mut commands, mut taken) = (Vec::new(), Taken::default());
        for (app, plan) in plans {
            let before = commands.len();
            let mut missing: BTreeMap<AgentId, TaskSpec> = BTreeMap::new();
            for mut group in plan.groups {
                let mut movable = self.movable(state, &app, &group, &mut taken, now);
                let (mut unhealthy, mut together) = (None, Vec::new());
                for (instance, fate) in group.fates {
                    let is_due = match fate {
                        Fate::Resize(_) | Fate::Stop(_) | Fate::Replace(Replacement::Outdated) => true,
                        Fate::Replace(Replacement::Moved) => !self.crowding.keeps(&app, instance.id()),
                        Fate::Replace(how @ (Replacement::InPlace | Replacement::Only)) => {
                            let old = instance.task();
                            let in_place = self.fits_in_place(state, &app, old, &mut taken).then(|| old.agent.clone());
                            let is_avoided = state.agents.get(&old.agent).is_some_and(|agent| agent.is_in_maintenance(now));
                            let agent = match how == Replacement::Only && (in_place.is_none() || is_avoided) {
                                true => {
                                    let capacities = self.after_moves(state, &mut taken, now);
                                    let launch = place_replacement(state, capacities, &self.quotas, old, "", now);
                                    launch.map(|launch| launch.agent).or(in_place)
                                }
                                false => in_place,
                            };
                            agent.is_some_and(|agent| {
                                let spec = prefetches::missing(state, &state.apps[&app], old, &agent);
                                missing.extend(spec.map(|spec| (agent.clone(), spec)));
                                !missing.contains_key(&agent)
                            })
                        }
                        Fate::Replace(Replacement::Moving) => take_one(&mut movable),
                        Fate::Replace(Replacement::Unhealthy) => {
                            take_one(unhealthy.get_or_insert_with(|| group.budget.unhealthy_max(self.unplaced(&app))))
                        }
                    };
                    // The transfer stops the instance, when most of its data is copied.
                    if is_due && fate == Fate::Replace(Replacement::InPlace) && state.stops_for_copy(&state.apps[&app]) {
                        commands.extend(kept_data::start(state, &state.apps[&app], now, new_id));
                        continue;
                    }
                    if is_due && matches!(fate, Fate::Replace(_)) {
                        group.budget.record_kill();
                    }
                    let list = if fate == Fate::Replace(Replacement::Only) { &mut together } else { &mut commands };
                    list.extend(is_due.then(|| fate.command(state, instance, now)));
                }
                // Such an app may not bear two versions at a time, so its instances do not stop one by one.
                commands.extend(together.into_iter().filter(|_| missing.is_empty()));
            }
            for (agent, spec) in missing.into_iter().filter(|_| plan.may_prefetch) {
                if state.prefetch_on(&agent, &state.apps[&app].app).is_none() {
                    let task = TaskId::of_app(&app, &new_id());
                    let launch = Launch { task, agent, allocation: Allocation::default(), spec: Arc::new(spec) };
                    commands.push(Command::LaunchTask { launch: Box::new(launch), at: now });
                }
            }
            self.recheck.apps.extend((commands.len() > before).then_some(app));
        }
        commands
    }

    /// Whether the replacement of an instance will fit on its node.
    fn fits_in_place<'a>(&self, state: &ClusterState, app: &AppId, task: &'a Task, taken: &mut Taken<'a>) -> bool {
        let growth = taken.growth.entry(&task.agent).or_default();
        let fits = reasons_against(state, &self.capacities, &self.quotas, &self.released_ports, task, growth).is_empty();
        if fits {
            *growth = growth.plus(&state.apps[app].app.template().room().minus(&task.allocation.total()));
        }
        fits
    }

    /// For how many of the instances that must stop to move a replacement will fit on another node, as far as the quotas allow it.
    fn movable(&self, state: &ClusterState, app: &AppId, group: &Group<'_>, taken: &mut Taken<'_>, now: Timestamp) -> usize {
        // The role uses less once they have terminated. But their resources are on an agent that takes no new tasks.
        let released = group.replaced(Replacement::Moving).map(|task| unreserved_part(&task.allocation.scalars)).collect_vec();
        if released.is_empty() {
            return 0;
        }
        place_replacements(state, self.after_moves(state, taken, now), &self.quotas, app, &released, &self.released_ports, now)
    }

    fn after_moves<'t>(&self, state: &ClusterState, taken: &'t mut Taken<'_>, now: Timestamp) -> &'t mut AgentCapacities {
        taken.after_moves.get_or_insert_with(|| {
            let mut capacities = self.capacities.clone();
            for (app, count) in &self.moving {
                place(state, &mut capacities, app, *count, &self.released_ports, now);
            }
            capacities
        })
    }

    /// Number of missing instances of an app that fit on no agent.
    fn unplaced(&self, app: &AppId) -> u32 {
        let entry = self.queue_state.entries.get(&LaunchKey::App(app.clone()));
        entry.filter(|entry| entry.fits_nowhere).map_or(0, |entry| entry.count)
    }
}

fn take_one(left: &mut usize) -> bool {
    std::mem::replace(left, left.saturating_sub(1)) > 0
}
