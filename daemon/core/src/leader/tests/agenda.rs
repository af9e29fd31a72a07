//! What the leader finds although no change has woken it.

use super::*;

impl Sim {
    /// One decision, without the comparison with a leader that examines everything.
    fn decide_alone(&mut self) -> Decision {
        let now = self.clock();
        let mut new_id = || {
            self.ids += 1;
            format!("id{}", self.ids)
        };
        let decision = self.scheduler.decide(&self.state, &|_| Some(now.monotonic), now, &mut new_id);
        decision.commands.iter().for_each(|command| self.state.apply(command).result.unwrap());
        decision
    }

    /// The seconds until the leader launches a task, and what it has reported as missed by then.
    fn seconds_to_launch(&mut self) -> (u64, Vec<String>) {
        let mut missed = Vec::new();
        for seconds in 0..100 {
            let decision = self.decide_alone();
            missed.extend(decision.missed.iter().cloned());
            if decision.commands.iter().any(|command| matches!(command, Command::LaunchTask { .. })) {
                return (seconds, missed);
            }
            assert_eq!(decision.next_step(0, self.clock()), Next::Wait(Duration::from_secs(1)));
            self.pass(1000);
        }
        panic!("nothing is launched");
    }

    fn put_many(&mut self, count: usize, instances: u32, cpus_milli: u64) {
        let app = |id: AppId| {
            let app = App { instances, resources: Scalars { cpus_milli, ..Scalars::default() }, ports: Vec::new(), ..web(&id) };
            (id, Edit::Put(Box::new(app)))
        };
        let edits = (0..count).map(|number| app(AppId::parse(&format!("/app-{number:04}")).unwrap())).collect();
        let deployment = DeploymentId::new("many");
        let request = change::Request { edits, force: false, kill_first: BTreeSet::new(), deployment, now: self.now };
        self.state.apply(&change::plan(&self.state, request).unwrap().command()).result.unwrap();
        while !self.decide_alone().commands.is_empty() {}
    }

    fn lose(&mut self, app: &str) {
        let task = self.state.tasks_of_app(&AppId::parse(app).unwrap()).next().unwrap().id.clone();
        let command = Command::ExpungeTask { task: task.clone(), state: TaskState::Lost, message: String::new(), at: self.now };
        self.state.tasks.get_mut(&task).unwrap().unreachable_since = Some(self.now);
        self.state.apply(&command).result.unwrap();
    }
}

#[test]
fn the_sweep_finds_and_reports_a_settled_app_that_was_not_woken() {
    for (path, expect) in [("/a", 1), ("/app-0044x", 16), ("/web", 30)] {
        let mut sim = Sim::new(&["a1"]);
        sim.put_app(path, |app| app.instances = 1, false);
        sim.settle();
        sim.put_many(89, 0, 0);
        sim.lose(path);
        sim.scheduler.drop_wakeups(&sim.state, sim.clock());
        assert_eq!(sim.seconds_to_launch(), (expect, vec![path.to_owned()]));
    }
}

#[test]
fn an_app_that_waits_needs_no_wake_up() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| (app.instances, app.resources.cpus_milli) = (2, 3000));
    sim.settle();
    sim.connect("b1");
    sim.scheduler.drop_wakeups(&sim.state, sim.clock());
    assert_eq!(sim.seconds_to_launch(), (0, Vec::new()));
}

#[test]
fn more_apps_than_one_decision_examines_take_turns() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| (app.instances, app.resources.cpus_milli) = (2, 3000));
    sim.settle();
    sim.put_many(5000, 1, 100_000);
    assert!((0..3).all(|_| sim.decide_alone().has_postponed));
    sim.connect("b1");
    sim.scheduler.drop_wakeups(&sim.state, sim.clock());
    let (seconds, missed) = sim.seconds_to_launch();
    assert!((1..=3).contains(&seconds) && missed.is_empty(), "{seconds} {missed:?}");
}

#[test]
fn the_sweep_of_an_idle_cluster_proposes_nothing() {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.put(|_| {});
    sim.settle();
    let entry = sim.entry;
    sim.pass_with_decisions(61);
    assert_eq!((sim.entry, sim.scheduler.agenda.waiting().count()), (entry, 0));
}
