//! Which host ports instances get: none that may still get the traffic of another app, and of the others the one free for
//! longest.

use super::*;
use crate::decide::services::EdgeReport;
use proptest::prelude::*;

const EDGE: &str = "e1";

impl Sim {
    /// The node offers these ports alone.
    fn offer(&mut self, host: &str, low: u16, high: u16) {
        let mut info = self.state.agents[&AgentId::new(host)].info.as_ref().clone();
        info.resources.ports = [(Pool::unreserved(), Ports::from_ranges([(low, high)]))].into_iter().collect();
        assert_eq!(self.apply(Command::AdmitAgent { info: Box::new(info), at: self.now }).result, Ok(()));
    }

    /// An edge is told of the state of now, and confirms it or not.
    fn tell_edge(&mut self, confirms: bool) {
        let (edge, revision) = (AgentId::new(EDGE), next_revision(0, self.entry));
        self.edges.sent(&edge, 1, revision, self.entry);
        if confirms {
            self.edges.received(&edge, 1, EdgeReport { revision, ..EdgeReport::default() });
        }
    }

    /// An instance of the app ends by itself.
    pub(super) fn fail(&mut self, app: &str) {
        let app = AppId::parse(app).unwrap();
        let Some(task) = self.state.tasks_of_app(&app).next().cloned() else { return };
        self.running.get_mut(&task.agent).unwrap().remove(&task.id);
        self.report(&task.agent, &task.id, task.seq + 1, TaskState::Failed);
    }

    fn ports_of(&self, app: &str) -> Vec<u16> {
        self.state.tasks_of_app(&AppId::parse(app).unwrap()).flat_map(|task| task.allocation.ports.clone()).collect()
    }
}

fn one_instance(app: &mut App) {
    app.instances = 1;
}

fn on_port_31000(app: &mut App) {
    one_instance(app);
    (app.require_ports, app.ports[0].port) = (true, 31_000);
}

#[test]
fn a_port_waits_until_edges_have_confirmed_who_left_it() {
    let any: fn(&mut App) = one_instance;
    // What comes after `/web`, and whether it is launched: with no edge, with one that is silent, after so long, once it
    // confirms, and with one whose agent restarts.
    for (next, edit, expected) in [
        ("/other", any, [true, false, false, true, true, false, true]),
        ("/other", on_port_31000, [true, false, false, true, true, false, true]),
        // It is the app's own traffic, but perhaps that of another of its ports.
        ("/web", any, [true, false, false, true, true, false, true]),
        ("/web", on_port_31000, [true; 7]),
    ] {
        let cases = [
            (false, false, false, 0),
            (true, false, false, 0),
            (true, false, false, 1999),
            (true, false, false, 2000),
            (true, true, false, 0),
            (true, false, true, 4999),
            (true, false, true, 7000),
        ];
        for ((is_connected, confirms, is_away, wait), expected) in cases.into_iter().zip(expected) {
            let mut sim = Sim::new(&["a1"]);
            sim.offer("a1", 31_000, 31_000);
            sim.put_app("/web", if next == "/web" { edit } else { any }, false);
            sim.settle();
            if is_connected {
                sim.tell_edge(true);
            }
            sim.put_app("/web", |app| app.instances = 0, false);
            sim.settle();
            assert!(sim.state.tasks.is_empty());
            sim.put_app(next, edit, true);
            if confirms {
                sim.tell_edge(true);
            }
            if is_away {
                sim.edges.disconnected(&AgentId::new(EDGE), 1, sim.clock().monotonic);
            }
            sim.pass(wait);
            sim.settle();
            let is_launched = sim.ports_of(next) == [31_000];
            assert_eq!(
                is_launched, expected,
                "{next}, connected {is_connected}, confirms {confirms}, away {is_away}, after {wait} ms"
            );
            if !is_launched {
                let (_, agents) = sim.waiting_for(next);
                assert_eq!(agents[&AgentId::new("a1")], [NoMatchReason::PortsReleased { wanted: 1 }]);
            }
        }
    }
}

#[test]
fn a_leader_looks_again_when_a_port_has_waited_long_enough() {
    let mut sim = Sim::new(&["a1"]);
    sim.offer("a1", 31_000, 31_000);
    sim.put(one_instance);
    sim.settle();
    sim.put_app("/other", one_instance, false);
    let mut scheduler = Scheduler::new(AGENT_TIMEOUT, RESTART_PAUSE, sim.clock());
    let mut decide = |sim: &mut Sim| {
        sim.tell_edge(false);
        scheduler.set_edges(Arc::new(sim.edges.clone()), sim.entry);
        sim.decide(&mut scheduler, sim.clock()).0
    };
    let decision = decide(&mut sim);
    assert!(!decision.waits_for_edges);
    sim.put(|app| app.instances = 0);
    sim.step();
    assert!(sim.state.tasks.is_empty());
    let is_launch = |command: &Command| matches!(command, Command::LaunchTask { .. });
    let decision = decide(&mut sim);
    assert!(decision.waits_for_edges && !decision.commands.iter().any(is_launch));
    assert_eq!(decision.wake_at, Some(sim.now + Millis(2000)));
    sim.pass(2000);
    let decision = decide(&mut sim);
    assert!(!decision.waits_for_edges && decision.commands.iter().any(is_launch));
}

#[test]
fn a_new_leader_does_not_begin_with_the_ports_that_were_just_released() {
    for (ports, tasks) in [(1, 200), (3, 50)] {
        let mut sim = Sim::new(&["a1"]);
        sim.put(|app| (app.instances, app.ports) = (1, vec![app.ports[0].clone(); ports]));
        let mut used = BTreeSet::new();
        for task in 0..tasks {
            sim.settle();
            let ports = sim.ports_of("/web");
            assert!(!ports.is_empty() && ports.iter().all(|port| used.insert(*port)), "task {task} has {ports:?} again");
            sim.fail("/web");
            sim.new_leader();
            sim.pass(3_600_000);
        }
    }
}

/// What a leader can know of ports, written down without regard to cost.
#[derive(Default)]
struct Model {
    /// By agent and port.
    used: BTreeSet<(AgentId, u16)>,
    /// By the same: the look at which it was found free, the log entry then, and the time.
    released: BTreeMap<(AgentId, u16), (u64, u64, Duration)>,
    looks: u64,
}

impl Model {
    /// Ports of tasks that have ended since the last look.
    fn update(&mut self, sim: &mut Sim) {
        self.looks += 1;
        for event in std::mem::take(&mut sim.events) {
            let EventKind::TaskChanged(task) = event.kind else { continue };
            for port in task.allocation.ports.iter().filter(|_| task.state.is_terminal()) {
                let port = (task.agent.clone(), *port);
                self.used.remove(&port);
                self.released.insert(port, (self.looks, sim.entry, sim.clock().monotonic));
            }
        }
    }

    fn waits(&self, port: &(AgentId, u16), sim: &Sim) -> bool {
        let now = sim.clock().monotonic;
        self.released.get(port).is_some_and(|(_, entry, at)| sim.edges.waits_until(*at, *entry, now).is_some())
    }

    /// Checks the port that a task was given at the last look.
    fn take(&mut self, agent: &AgentId, port: u16, sim: &Sim) -> Result<(), TestCaseError> {
        let ports = &sim.state.agents[agent].info.resources.ports[&Pool::unreserved()];
        let offered = ports.iter().map(|port| (agent.clone(), port));
        let open: Vec<_> = offered.filter(|port| !self.used.contains(port) && !self.waits(port, sim)).collect();
        let rank = |port: &(AgentId, u16)| self.released.get(port).map(|(look, ..)| (*look, port.1));
        let taken = (agent.clone(), port);
        prop_assert!(open.contains(&taken), "{taken:?} is in use or waits");
        prop_assert_eq!(rank(&taken), open.iter().map(rank).min().unwrap(), "{:?} was not free for longest", taken);
        self.used.insert(taken);
        Ok(())
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]
    #[test]
    fn a_port_has_no_other_s_visitors_and_was_free_for_longest(
        offered in 1u16..9,
        steps in prop::collection::vec((0usize..10, 0u32..4), 1..60),
    ) {
        play(offered, steps)?;
    }
}

#[test]
fn a_port_that_was_in_use_between_two_looks_is_the_last_again() {
    // `/other` has released 31002, then an instance of `/web` comes and goes on 31000.
    let steps = [(0, 2), (0, 1), (0, 0), (0, 0), (0, 3), (5, 0), (0, 0), (0, 0), (2, 1), (0, 2), (2, 2), (8, 3)];
    play(3, steps.to_vec()).unwrap();
}

/// Instances of two apps come and go on a node that offers so many ports, and edges confirm it or not.
fn play(offered: u16, steps: Vec<(usize, u32)>) -> Result<(), TestCaseError> {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.offer("a1", 31_000, 30_999 + offered);
    let mut model = Model::default();
    for (what, number) in steps {
        let app = ["/web", "/other"][number as usize % 2];
        match what {
            0 | 1 => sim.put_app(app, |app| app.instances = number, true),
            2 | 3 => sim.fail(app),
            4 => sim.tell_edge(false),
            5 | 6 => sim.tell_edge(true),
            7 if number % 2 == 0 => {
                sim.edges.remove(&AgentId::new(EDGE), 1);
            }
            7 => sim.edges.disconnected(&AgentId::new(EDGE), 1, sim.clock().monotonic),
            8 if number == 0 => {
                // It finds no port released that was free before it led.
                model.update(&mut sim);
                model.released.clear();
                sim.new_leader();
            }
            _ => sim.pass(u64::from(number) * 700),
        }
        model.update(&mut sim);
        sim.step();
        let launched = |event: &crate::model::event::Event| match &event.kind {
            EventKind::TaskChanged(task) if task.state == TaskState::Staging && task.kill.is_none() => Some(task.clone()),
            _ => None,
        };
        for task in sim.events.iter().filter_map(launched).collect::<Vec<_>>() {
            for port in &task.allocation.ports {
                model.take(&task.agent, *port, &sim)?;
            }
        }
    }
    Ok(())
}
