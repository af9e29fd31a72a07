//! Moves of instances on request.

use super::*;
use crate::decide::scaling::ReplacementLimits;
use crate::leader::rebalance::{Plan, Stays, plan};
use crate::state::Rejection;
use proptest::prelude::*;

fn by_rack() -> Constraint {
    Constraint { field: "rack".into(), operator: Operator::GroupBy, value: None }
}

impl Sim {
    /// `/web` is deployed on the `first` nodes before the `later` ones join.
    pub(super) fn uneven(first: &[&str], later: &[&str], edit: impl FnOnce(&mut App)) -> Self {
        let mut sim = Self::new(first);
        sim.put(|app| {
            app.resources.cpus_milli = 100;
            edit(app);
        });
        sim.settle();
        later.iter().for_each(|host| sim.connect(host));
        sim.settle();
        sim
    }

    fn plan_moves(&self) -> Plan {
        plan(&self.state, &[&self.state.apps["/web"].app], self.now)
    }

    /// Starts the moves, and returns their number.
    fn start_moves(&mut self) -> usize {
        let plan = self.plan_moves();
        plan.commands(self.now).into_iter().for_each(|command| assert_eq!(self.apply(command).result, Ok(())));
        plan.apps[0].moves.as_ref().map_or(0, Vec::len)
    }

    /// Moves with a new leader for each step, and checks the limits of the app meanwhile. Returns the number of moves.
    fn rebalance(&mut self) -> usize {
        let (limits, before) = (ReplacementLimits::of(&self.state.apps["/web"].app), self.state.tasks.clone());
        let moves = self.start_moves();
        loop {
            let has_decided = self.decide_and_apply();
            let running = self.state.tasks.values().filter(|task| task.is_running()).count();
            assert!(running >= limits.min_healthy && self.state.tasks.len() <= limits.max_capacity, "{:?}", self.hosts());
            if !self.agents_act() && !has_decided {
                break;
            }
            self.new_leader();
        }
        assert_eq!(before.keys().filter(|id| !self.state.tasks.contains_key(*id)).count(), moves);
        assert_eq!(self.plan_moves().apps[0].moves, Err(Stays::Even), "a second request has nothing to do: {:?}", self.hosts());
        moves
    }
}

#[test]
fn as_few_instances_move_as_make_the_app_even() {
    type Case = (&'static [&'static str], &'static [&'static str], u32, bool, usize, &'static str);
    let cases: [Case; 6] = [
        (&["a1"], &["b1", "c1"], 3, false, 2, "a1 b1 c1"),
        (&["a1"], &["b1"], 5, false, 2, "a1 a1 a1 b1 b1"),
        (&["a1", "b1"], &["c1"], 2, false, 0, "a1 b1"),
        (&["a1"], &[], 3, false, 0, "a1 a1 a1"),
        (&["a1", "a2"], &["b1"], 4, true, 2, "a1 a2 b1 b1"),
        (&["a1", "b1"], &["a2"], 4, true, 1, "a1 a2 b1 b1"),
    ];
    for (first, later, instances, has_group_by, moves, expected) in cases {
        for (min_health_milli, max_over_milli) in [(1000, 1000), (1000, 0), (500, 0)] {
            let mut sim = Sim::uneven(first, later, |app| {
                (app.instances, app.upgrade) = (instances, UpgradeStrategy { min_health_milli, max_over_milli });
                app.constraints.extend(has_group_by.then(by_rack));
            });
            assert_eq!((sim.rebalance(), sim.hosts().join(" ").as_str()), (moves, expected));
        }
    }
}

#[test]
fn instances_only_move_where_they_fit_and_are_allowed() {
    let mut sim = Sim::uneven(&["a1"], &["a2", "a3", "b1"], |app| {
        app.instances = 6;
        app.constraints = vec![Constraint { field: "rack".into(), operator: Operator::Is, value: Some("a".into()) }];
    });
    sim.drain("a3", Some(Millis(0)));
    let on_a2 = Constraint { field: "hostname".into(), operator: Operator::Is, value: Some("a2".into()) };
    sim.put_app("/filler", |app| (app.instances, app.resources.cpus_milli, app.constraints) = (1, 3900, vec![on_a2]), false);
    sim.settle();
    let moves = sim.plan_moves().apps.remove(0).moves.unwrap();
    assert_eq!(moves.iter().map(|one| (one.from.as_str(), one.to.as_str())).collect::<Vec<_>>(), [("a1", "a2")]);
}

#[test]
fn the_plan_says_why_an_app_stays() {
    type Edit = fn(&mut App);
    let cases: [(Edit, Stays); 2] = [
        (|app| app.every_node = true, Stays::EveryNode),
        (|app| _ = app.properties.insert("ReadWritePaths".into(), "/srv/web".into()), Stays::Data("/srv/web".into())),
    ];
    for (edit, expected) in cases {
        assert_eq!(Sim::uneven(&["a1"], &["b1"], edit).plan_moves().apps[0].moves, Err(expected));
    }
    let mut sim = Sim::uneven(&["a1"], &["b1"], |_| {});
    let request = crate::model::volumes::volume::VolumeRequest::default();
    let mut with_volume = sim.state.apps["/web"].app.clone();
    with_volume.options.volumes.push(request);
    assert_eq!(plan(&sim.state, &[&with_volume], sim.now).apps[0].moves, Err(Stays::Volumes));
    sim.put(|app| app.program = Program::Shell("2".into()));
    assert_eq!(sim.plan_moves().apps[0].moves, Err(Stays::NotUp));
}

#[test]
fn a_move_whose_replacement_fails_keeps_the_instance_until_it_is_cancelled() {
    let mut sim = Sim::uneven(&["a1"], &["b1"], |app| app.instances = 2);
    let (before, stale) = (sim.state.tasks.clone(), sim.plan_moves().commands(sim.now).remove(0));
    sim.crashing = true;
    assert_eq!(sim.start_moves(), 1);
    assert_eq!(sim.apply(stale).result, Err(Rejection::Stale("app /web".into())));
    sim.pass_with_decisions(5);
    assert_eq!(sim.plan_moves().apps[0].moves, Err(Stays::Moving(1)));
    let cancel = Command::MoveInstances { app: AppId::parse("/web").unwrap(), tasks: Vec::new(), at: sim.now };
    assert_eq!(sim.apply(cancel).result, Ok(()));
    sim.settle();
    assert!(sim.state.tasks == before && sim.queue.is_empty());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]
    #[test]
    fn a_rebalanced_app_is_even(
        hosts in prop::sample::subsequence(vec!["a1", "a2", "a3", "b1", "b2", "c1"], 2..=6).prop_shuffle(),
        first in 1..4usize,
        instances in 1..10u32,
        has_group_by: bool,
        min_health_milli in prop::sample::select(vec![0, 500, 1000]),
        max_over_milli in prop::sample::select(vec![0, 300, 1000]),
    ) {
        let (first, later) = hosts.split_at(first.min(hosts.len()));
        let mut sim = Sim::uneven(first, later, |app| {
            (app.instances, app.upgrade) = (instances, UpgradeStrategy { min_health_milli, max_over_milli });
            app.constraints.extend(has_group_by.then(by_rack));
        });
        sim.rebalance();
        let placed = sim.hosts();
        prop_assert_eq!(placed.len(), instances as usize);
        let count = |prefix: &str| placed.iter().filter(|host| host.starts_with(prefix)).count();
        for (one, other) in hosts.iter().flat_map(|one| hosts.iter().map(move |other| (*one, *other))) {
            let (one, other) = if has_group_by && one[..1] != other[..1] { (&one[..1], &other[..1]) } else { (one, other) };
            prop_assert!(count(one) <= count(other) + 1, "{:?}", placed);
        }
    }
}
