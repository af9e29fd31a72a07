//! Which version an instance of an app that [stops first](App::stops_first) gets during a rollout. Such an instance has a *seat* that
//! outlives its task: its number if it has volumes of its own, and otherwise its node.
//!
//! The healthy version never gets the data of a seat that a newer one has had, except by a rollback. A version that has not come up does not
//! spread to the seats of old instances that crash. So while the current version has to wait, a seat that has had a version between the
//! two gets that one again.

use crate::model::apps::app::App;
use crate::model::apps::rollout::{Held, Rollout, RolloutFailure, SeatUse};
use crate::model::cluster::agent::Agent;
use crate::model::cluster::feature::Feature;
use crate::model::ids::{AgentId, AppId};
use crate::model::table::Table;
use crate::model::tasks::task::{Task, TaskSpec};
use crate::model::time::Timestamp;
use crate::model::volumes::volume::{VolumeOwner, VolumeRequest};
use crate::state::{AppRecord, ClusterState};
use itertools::Itertools;

/// After this many more failures than the app has instances, the healthy version counts as broken too.
const OLD_FAILURES_MAX: u32 = 3;

/// The seats that a launch may take.
#[derive(Debug, Clone)]
pub struct Seats {
    kind: SeatKind,
    uses: Table<String, SeatUse>,
    rule: Rule,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SeatKind {
    Number,
    Node,
}

#[derive(Debug, Clone, Copy)]
enum Rule {
    Only(SeatUse),
    Except(SeatUse),
}

impl Seats {
    /// Whether the instance may have this number.
    pub fn allows_number(&self, number: u32) -> bool {
        self.kind != SeatKind::Number || self.allows(&number.to_string())
    }

    /// Whether it may run on this node.
    pub fn allows_node(&self, agent: &AgentId) -> bool {
        self.kind != SeatKind::Node || self.allows(agent.as_str())
    }

    fn allows(&self, seat: &str) -> bool {
        match self.rule {
            Rule::Only(used) => self.uses.get(seat) == Some(&used),
            Rule::Except(used) => self.uses.get(seat) != Some(&used),
        }
    }
}

impl App {
    /// Whether each of its instances has a seat. Several that only share the volumes of others have none.
    pub(crate) fn has_seats(&self) -> bool {
        self.seat_kind().is_some()
    }

    /// Whether an instance of `healthy` can take the place of one of this version without getting data that only this one has had.
    pub(in crate::state) fn falls_back_to(&self, healthy: &App) -> bool {
        fn shared(app: &App) -> impl Iterator<Item = (&String, &Option<String>)> {
            app.options.volumes.iter().filter(|it| it.is_shared).map(|VolumeRequest { name, of, .. }| (name, of))
        }
        let is_alike = self.seat_kind() == healthy.seat_kind() && self.every_node == healthy.every_node;
        !(self.stops_first() || healthy.stops_first())
            || (is_alike && shared(self).eq(shared(healthy)) && (self.has_seats() || self.shares_volumes()))
    }

    fn seat_kind(&self) -> Option<SeatKind> {
        match self.has_own_volumes() {
            true => Some(SeatKind::Number),
            false => (self.every_node || self.is_exclusive() || (self.instances <= 1 && self.stops_first()))
                .then_some(SeatKind::Node),
        }
    }

    fn has_data(&self) -> bool {
        self.is_exclusive() || !self.options.volumes.is_empty()
    }
}

impl AppRecord {
    /// Whether an instance of an earlier version would get data that a newer one has had.
    pub(in crate::state) fn is_updated(&self, spec: &TaskSpec, agent: &AgentId, version: Timestamp) -> bool {
        let seat = seat_of(spec, agent);
        self.healthy_version().is_some_and(|app| app.has_seats() && app.has_data())
            && self.use_of(&seat) == Some(SeatUse::Updated)
            && self.launched_in(&seat) != Some(version)
    }

    /// The versions between the healthy and the current configuration that are the last of a seat.
    pub(in crate::state) fn versions_between(&self) -> impl Iterator<Item = &App> {
        let launched = self.rollout.iter().flat_map(|rollout| rollout.launched.values());
        launched.filter(|at| **at < self.app.last_config_change_at).unique().filter_map(|at| self.versions.get(at))
    }

    fn launched_in(&self, seat: &str) -> Option<Timestamp> {
        self.rollout.as_ref()?.launched.get(seat).copied()
    }

    fn use_of(&self, seat: &str) -> Option<SeatUse> {
        self.rollout.as_ref()?.seats.get(seat).copied()
    }
}

impl ClusterState {
    /// The seats for the next instance of `app`, which is the current version, the healthy one or one between them. `None`: all.
    pub fn seats_for(&self, app: &App) -> Option<Seats> {
        let record = self.apps.get(&app.id)?;
        let rollout = record.rollout.as_deref().filter(|rollout| !rollout.seats.is_empty())?;
        let kind = app.seat_kind()?;
        let only = |is_open: &dyn Fn(&str) -> bool| {
            let uses = rollout.seats.iter().filter(|(seat, _)| is_open(seat)).map(|(seat, used)| (seat.clone(), *used));
            Seats { kind, uses: uses.collect(), rule: Rule::Only(SeatUse::Updated) }
        };
        if record.versions_between().any(|between| between.version == app.version) {
            return Some(only(&|seat| record.launched_in(seat) == Some(app.version)));
        }
        let rule = match (record.held(), app.version == record.app.version) {
            (Some(_), _) if !app.has_data() => return None,
            (Some(_), false) => Rule::Except(SeatUse::Updated),
            // Otherwise an old instance would be left with a seat that it cannot have.
            (Some(held), true) if held.old > 0 && self.vacant_count(record, SeatUse::Updated) > 0 => {
                let own = only(&|seat| record.launched_in(seat).is_none_or(|at| at >= app.last_config_change_at));
                if self.vacant_seats(record, app).iter().any(|(seat, _)| own.allows(seat)) {
                    return Some(own);
                }
                Rule::Only(SeatUse::Updated)
            }
            (Some(_), true) => return None,
            (None, false) => Rule::Only(SeatUse::Lost),
            (None, true) => {
                let is_on_trial = record.failures.count > 0
                    || rollout.seats.values().any(|used| *used == SeatUse::Updated)
                    || self.prefetches_of(&app.id).next().is_some();
                // The new version may be the repair, and may need a quorum to come up.
                let old_works = rollout.old_failures <= app.instances.saturating_add(OLD_FAILURES_MAX);
                (is_on_trial && old_works && self.definition_of_lost(&app.id).is_some())
                    .then_some(Rule::Except(SeatUse::Lost))?
            }
        };
        Some(Seats { kind, uses: rollout.seats.clone(), rule })
    }

    /// The version between the healthy and the current one that returns to a vacant seat, because neither of these may take it.
    pub(crate) fn definition_between<'a>(&'a self, record: &'a AppRecord) -> Option<&'a App> {
        record.versions_between().next()?;
        let (id, healthy, lost) = (&record.app.id, record.healthy_version()?, self.lost_seats(record));
        let present = self.present_instances(record);
        let is_needed = match record.held() {
            _ if present.new + present.old >= record.app.instances => false,
            Some(held) => {
                let is_left = self.vacant_count(record, SeatUse::Updated) > held.new.saturating_sub(present.new);
                healthy.has_data() && is_left && present.old + lost < held.old
            }
            None => self.deployments_of(id).any(|deployment| deployment.is_waiting(id)),
        };
        let vacancies = record.versions_between().filter(|app| is_needed && self.can_stand_in(record, app)).flat_map(|app| {
            let own =
                self.vacant_seats(record, app).into_iter().filter(|(seat, _)| record.launched_in(seat) == Some(app.version));
            own.map(move |(_, node)| (app, self.takes_instance(record, node)))
        });
        // One that waits for its node must not hold up the others.
        vacancies.max_by_key(|(_, is_open)| *is_open).filter(|(_, is_open)| *is_open || lost == 0).map(|(app, _)| app)
    }

    /// Number of wanted seats whose old instance is lost.
    pub(crate) fn lost_seats(&self, record: &AppRecord) -> u32 {
        self.vacant_count(record, SeatUse::Lost)
    }

    /// Whether the missing instances of the healthy version all wait for their nodes, or for the end of a hold.
    pub(in crate::state) fn are_old_seats_closed(&self, record: &AppRecord) -> bool {
        let Some(healthy) = record.healthy_version() else { return false };
        let (vacant, seats) = (self.vacant_seats(record, healthy), self.seats_for(healthy));
        let is_open = |(seat, node): &(String, Option<&AgentId>)| {
            seats.as_ref().is_none_or(|seats| seats.allows(seat)) && self.takes_instance(record, *node)
        };
        !vacant.is_empty() && !vacant.iter().any(is_open)
    }

    /// Whether the node of a seat takes an instance now.
    fn takes_instance(&self, record: &AppRecord, node: Option<&AgentId>) -> bool {
        let takes_it = |agent: &Agent| if record.app.every_node { agent.is_up() } else { agent.is_schedulable() };
        node.is_none_or(|id| self.agents.get(id).is_some_and(takes_it))
    }

    /// The seats in which the healthy version has data, while the current one has not come up.
    pub(in crate::state) fn seats_with_data(&self, record: &AppRecord) -> Vec<String> {
        let Some(healthy) = record.fallback().filter(|app| app.has_seats() && app.has_data()) else { return Vec::new() };
        let taken = self.instances_of_app(&record.app.id).map(|it| seat_of(&it.task().spec, &it.task().agent));
        taken.chain(self.vacant_seats(record, healthy).into_iter().map(|(seat, _)| seat)).collect_vec()
    }

    /// Must be called when a task is launched, and when it has terminated.
    pub(in crate::state) fn record_seat(&mut self, task: &Task) {
        let Some(record) = task.spec.instance_of().and_then(|id| self.apps.get(id)) else { return };
        let Some(healthy) = record.fallback().filter(|healthy| healthy.has_seats()) else { return };
        let seat = seat_of(&task.spec, &task.agent);
        let before = record.use_of(&seat);
        let is_lost = task.state.is_terminal() && task.kill.as_ref().is_none_or(|kill| kill.is_for_drain || kill.is_for_health);
        let used = match before == Some(SeatUse::Updated) || task.app_version() > Some(healthy.version) {
            // A rollback may have released the seat while its instance was stopping.
            true if task.state.is_terminal() => return self.reopen_updated_seats(&record.app.id.clone()),
            true => Some(SeatUse::Updated),
            false => is_lost.then_some(SeatUse::Lost),
        };
        let launched = task.app_version().filter(|version| *version > healthy.version && self.has(Feature::KeptData));
        if (used != before || launched.is_some())
            && let Some(rollout) = self.apps.get_mut(task.spec.workload.name()).and_then(|record| record.rollout.as_mut())
        {
            if let Some(version) = launched {
                rollout.launched.insert(seat.clone(), version);
            }
            match used {
                Some(used) => rollout.seats.insert(seat, used),
                None => rollout.seats.remove(&seat),
            };
        }
    }

    /// Records the versions of the instances that were launched in updated seats without [`Feature::KeptData`].
    pub(in crate::state) fn record_launched_versions(&mut self) {
        let in_rollouts = self.apps.values().filter(|record| record.rollout.is_some());
        let updated = in_rollouts.flat_map(|record| {
            let is_updated = |task: &&Task| record.use_of(&seat_of(&task.spec, &task.agent)) == Some(SeatUse::Updated);
            self.tasks_of_app(&record.app.id).filter(is_updated)
        });
        // If a seat still has two tasks, the newer version counts.
        for task in updated.cloned().sorted_by_key(Task::app_version) {
            self.record_seat(&task);
        }
    }

    /// Lets the version of a failed rollout take the vacant seats whose data the healthy version must not get, because nothing else can
    /// run there. The rollout has counted their instances as old ones if these had a version in between.
    pub(in crate::state) fn reopen_updated_seats(&mut self, id: &AppId) {
        let Some(record) = self.apps.get(id).filter(|it| it.has_failed_rollout() && self.has(Feature::KeptData)) else {
            return;
        };
        let has_waited = record.failed_rollout.as_deref().is_some_and(RolloutFailure::is_consequence);
        let vacant = self.vacant_count(record, SeatUse::Updated);
        if vacant == 0 || has_waited || record.preparation().is_some() || !record.fallback().is_some_and(App::has_data) {
            return;
        }
        let needed = self.present_instances(record).new + vacant;
        if let Some(Rollout { kept, .. }) = self.apps.get_mut(id).and_then(|record| record.rollout.as_deref_mut()) {
            let moved = needed.saturating_sub(kept.new).min(kept.old);
            *kept = Held { new: kept.new + moved, old: kept.old - moved };
        }
    }

    fn vacant_count(&self, record: &AppRecord, used: SeatUse) -> u32 {
        if record.rollout.as_ref().is_none_or(|rollout| !rollout.seats.values().contains(&used)) {
            return 0;
        }
        self.vacant_seats(record, &record.app).iter().map(|(seat, _)| u32::from(record.use_of(seat) == Some(used))).sum()
    }

    /// The wanted seats of a version in which no instance stays, each with its node if it has one.
    fn vacant_seats<'a>(&'a self, record: &'a AppRecord, app: &App) -> Vec<(String, Option<&'a AgentId>)> {
        let owner = VolumeOwner::App(app.id.clone());
        let stays = |task: &Task| task.kill.is_none() && !self.is_leaving(task);
        let node_of = |number| self.volume_site(&owner, &app.options.volumes, number, &|_| false).agent();
        let nodes = if app.has_own_volumes() {
            let vacant = (0..record.app.instances).filter(|number| !self.task_of_instance(&owner, *number).is_some_and(stays));
            return vacant.map(|number| (number.to_string(), node_of(number))).collect_vec();
        } else if app.every_node {
            self.open_nodes(&app.id).map(|agent| &agent.info.id).filter(|id| self.is_node_of(&app.id, id)).collect_vec()
        } else if app.is_exclusive() {
            record.data_nodes.iter().filter(|id| self.agents.contains_key(*id)).collect_vec()
        } else {
            Vec::from_iter(node_of(0))
        };
        let vacant = nodes.into_iter().filter(|id| !self.instances_on(id, &app.id).iter().any(|it| stays(it.task())));
        vacant.map(|id| (id.to_string(), Some(id))).collect_vec()
    }
}

fn seat_of(spec: &TaskSpec, agent: &AgentId) -> String {
    spec.instance_number().map_or_else(|| agent.to_string(), |number| number.to_string())
}
