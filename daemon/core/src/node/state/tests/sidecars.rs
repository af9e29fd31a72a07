//! The order of the `init`, the `sidecars` and the program of an instance, whatever fails, and whenever the agent restarts.

use super::*;
use crate::model::apps::sidecar::Sidecar;
use crate::model::ids::VolumeId;
use crate::model::tasks::task::{Exit, Reason};
use crate::model::volumes::volume::{BoundVolume, VolumeRequest};
use crate::node::unit::{ledger_text, read_ledger};

/// What happens to the node. A unit has the name of its step; that of the app's program is `a`.
#[derive(Debug, Clone, Copy)]
enum Event {
    Exits(&'static str, i32),
    /// systemd completes the stop of a unit.
    Stops(&'static str),
    Kill,
    /// The masters assign the next instance with the same volume, `b`, in place of this one.
    Replace,
    Reboot,
}
use Event::*;

/// An agent, a leader that acknowledges everything, and a systemd that starts what it is asked to.
struct Node {
    agent: AgentState,
    millis: u64,
    boots: u64,
    generation: u64,
    task: TaskAssignment,
    units: BTreeMap<String, ObservedUnit>,
    /// The calls to systemd: `+a` starts, `-a` stops.
    calls: Vec<String>,
    stopping: BTreeSet<String>,
    statuses: Vec<TaskStatus>,
}

fn instance(id: &str, has_volume: bool) -> TaskAssignment {
    let mut spec = spec();
    let sidecar = |name| Sidecar::new(name, Program::Shell("true".into()));
    spec.options.init = vec![sidecar("one"), sidecar("two")];
    spec.options.sidecars = vec![sidecar("proxy"), Sidecar { may_finish: true, ..sidecar("logs") }];
    if has_volume {
        let bound = Some(BoundVolume { id: VolumeId::new("v"), is_new: true });
        spec.options.volumes = vec![VolumeRequest { name: "data".into(), path: "data".into(), bound, ..Default::default() }];
    }
    TaskAssignment { id: TaskId::new(id), spec: spec.into(), kill: None, committed_seq: 0, backoff: None, ports: vec![] }
}

fn short(unit: &str) -> String {
    unit.trim_start_matches("drover-").trim_end_matches(".service").trim_start_matches("a.").to_owned()
}

impl Node {
    fn new(has_volume: bool) -> Self {
        let mut node = Self {
            agent: agent(),
            millis: 0,
            boots: 1,
            generation: 1,
            task: instance("a", has_volume),
            units: BTreeMap::new(),
            calls: Vec::new(),
            stopping: BTreeSet::new(),
            statuses: Vec::new(),
        };
        node.restart_agent();
        node
    }

    /// The new process only has the text of the ledger.
    fn restart_agent(&mut self) {
        let ledger = read_ledger(&ledger_text(&self.agent.ledger().compacted())).unwrap().ledger;
        self.agent = AgentState::new(ledger, NodeFacts::example(), "boot".into(), None, at(self.millis));
        persist(&mut self.agent);
        self.handle(Input::LeaderConnected);
        self.handle(assigned(self.generation, vec![self.task.clone()]));
        self.settle();
    }

    fn handle(&mut self, input: Input) {
        self.agent.handle(input, at(self.millis)).unwrap();
    }

    fn settle(&mut self) {
        for _ in 0..30 {
            self.millis += 100;
            let units = self.units.values().cloned().collect();
            self.handle(Input::Completed(Completion::Connected { manager_started_at: self.boots, units }));
            self.agent.reconcile(at(self.millis));
            for effect in persist(&mut self.agent) {
                self.execute(effect);
            }
            let statuses = self.agent.take_statuses(at(self.millis));
            self.handle(Input::Acknowledged(statuses.iter().map(|status| (status.task.clone(), status.seq)).collect()));
            self.statuses.extend(statuses);
        }
    }

    fn execute(&mut self, effect: Effect) {
        let completion = match effect {
            Effect::Start { task, plan, .. } => {
                self.calls.push(format!("+{}", short(&plan.name)));
                let unit = ObservedUnit { slice: plan.slice.clone(), ..running(&task) };
                assert!(self.units.values().all(|other| other.slice == unit.slice), "one slice for each instance");
                self.units.insert(short(&plan.name), unit);
                Completion::Started { task, unit: plan.name, outcome: StartOutcome::Started }
            }
            Effect::PrepareVolumes { task } => {
                Completion::VolumesPrepared { task, outcome: FetchOutcome::Present, unkept_paths: None }
            }
            Effect::Stop { unit, .. } => {
                self.units.get_mut(&short(&unit)).unwrap().active = ActiveState::Deactivating;
                self.calls.push(format!("-{}", short(&unit)));
                self.stopping.insert(unit);
                return;
            }
            Effect::Unload { unit, .. } => {
                self.units.remove(&short(&unit));
                Completion::Stopped { unit, outcome: Ok(()) }
            }
            Effect::QueryUnit { unit } => {
                Completion::Observed { outcome: Ok(self.units.get(&short(&unit)).cloned().map(Box::new)), unit }
            }
            Effect::QueryJournal { task, unit, invocation, .. } => {
                Completion::JournalQueried { task, unit, invocation, result: Some(JournalResult::Stopped) }
            }
            other => panic!("{other:?}"),
        };
        self.handle(Input::Completed(completion));
    }

    fn play(&mut self, event: Event) {
        match event {
            Exits(name, status) => {
                let unit = self.units.get_mut(name).unwrap();
                (unit.exec_main_code, unit.exec_main_status, unit.sub) = (1, status, "exited".into());
                if status != 0 {
                    (unit.active, unit.sub, unit.result) = (ActiveState::Failed, "failed".into(), "exit-code".into());
                }
            }
            Stops(name) => {
                let unit = self.units.remove(name).unwrap().name;
                assert!(self.stopping.remove(&unit), "{name} is not being stopped: {:?}", self.calls);
                self.handle(Input::Completed(Completion::Stopped { unit, outcome: Ok(()) }));
            }
            Kill => self.task.kill = Some("it is scaled down".into()),
            Replace => self.task = instance("b", true),
            Reboot => (self.units, self.boots) = (BTreeMap::new(), self.boots + 1),
        }
        self.generation += 1;
        self.handle(assigned(self.generation, vec![self.task.clone()]));
        self.settle();
    }
}

/// Each row has an event, the calls that follow, and the status of the instance afterwards. The first has no event. Returns the last status.
fn check(has_volume: bool, first: (&str, &str), rows: &[(Event, &str, &str)]) -> TaskStatus {
    let play = |has_restarts: bool| {
        let mut node = Node::new(has_volume);
        for (event, calls, status) in
            [(None, first.0, first.1)].into_iter().chain(rows.iter().map(|row| (Some(row.0), row.1, row.2)))
        {
            event.into_iter().for_each(|event| node.play(event));
            if has_restarts {
                node.restart_agent();
            }
            let last = node.statuses.last().unwrap();
            let found = (std::mem::take(&mut node.calls).join(" "), format!("{:?} {}", last.state, last.message));
            assert_eq!((found.0.as_str(), found.1.trim_end()), (calls, status), "after {event:?}; restarts: {has_restarts}");
        }
        assert!(node.statuses.iter().all(|status| !status.task.as_str().contains('.')), "the masters know no step");
        let last = node.statuses.last().unwrap().clone();
        if last.state.is_terminal() {
            node.handle(assigned(node.generation + 1, Vec::new()));
            node.settle();
            assert_eq!((node.agent.ledger().tasks.len(), node.units.len()), (0, 0));
            assert!(node.agent.ledger().kept_directories.contains_key(&TaskId::new("a._scratch")));
        }
        last
    };
    play(true);
    play(false)
}

const FIRST: (&str, &str) = ("+one", "Starting waiting until init one has finished");

fn after_start(more: &[(Event, &str, &str)]) -> TaskStatus {
    let start = [
        (Exits("one", 0), "+two", "Starting waiting until init two has finished"),
        (Exits("two", 0), "+proxy +logs +a", "Running"),
    ];
    check(false, FIRST, &[&start, more].concat())
}

#[test]
fn they_start_in_order_and_stop_in_reverse() {
    let killing = "Killing it is scaled down";
    after_start(&[
        (Kill, "-a", killing),
        (Stops("a"), "-logs", killing),
        (Stops("logs"), "-proxy", killing),
        (Stops("proxy"), "", "Killed it is scaled down"),
    ]);
    check(
        false,
        FIRST,
        &[
            (Kill, "-one", "Killing it is scaled down; it had not been started"),
            (Stops("one"), "", "Killed it is scaled down; it had not been started"),
        ],
    );
}

#[test]
fn the_first_failure_ends_the_instance_and_is_named() {
    let last = check(false, FIRST, &[(Exits("one", 3), "", "Failed init one: exited with status 3")]);
    assert_eq!((last.reason, last.exit), (Reason::ExitCode, Some(Exit::Code(3))));
    let killing = "Killing sidecar proxy: exited with success, but must keep running";
    after_start(&[
        (Exits("proxy", 0), "-a", killing),
        (Exits("logs", 1), "", killing),
        (Stops("a"), "", "Failed sidecar proxy: exited with success, but must keep running"),
    ]);
    let killing = "Killing exited with status 7";
    after_start(&[
        (Exits("a", 7), "-logs", killing),
        (Exits("proxy", 1), "", killing),
        (Stops("logs"), "", "Failed exited with status 7"),
    ]);
    after_start(&[(Exits("logs", 0), "", "Running"), (Reboot, "", "Gone the node rebooted")]);
    check(false, FIRST, &[(Reboot, "", "Gone init one: the node rebooted")]);
}

#[test]
fn the_next_writer_of_a_volume_waits_for_every_step() {
    let prepared = "Starting waiting until the preparation of its volumes has finished";
    let rows = [(Exits("_volumes", 0), "+one", FIRST.1), (Exits("one", 1), "", "Failed init one: exited with status 1")];
    assert!(check(true, ("+_volumes", prepared), &rows).invocation.is_some(), "the volume is no longer new");

    let mut node = Node::new(true);
    [Exits("_volumes", 0), Exits("one", 0), Replace].into_iter().for_each(|event| node.play(event));
    assert_eq!(std::mem::take(&mut node.calls), ["+_volumes", "+one", "+two", "-two"]);
    node.play(Stops("two"));
    assert_eq!(node.calls, ["+b._volumes"]);
}

#[test]
fn the_end_of_an_instance_says_that_a_sidecar_was_killed() {
    let mut node = Node::new(false);
    [Exits("one", 0), Exits("two", 0), Kill, Stops("a"), Stops("logs")].into_iter().for_each(|event| node.play(event));
    let proxy = node.units.get_mut("proxy").unwrap();
    (proxy.active, proxy.result, proxy.exec_main_code, proxy.exec_main_status) = (ActiveState::Failed, "timeout".into(), 2, 9);
    let unit = node.stopping.pop_first().unwrap();
    node.handle(Input::Completed(Completion::Stopped { unit, outcome: Ok(()) }));
    node.settle();
    let last = node.statuses.last().unwrap();
    assert_eq!(last.message, "it is scaled down; sidecar proxy did not exit in time and was killed");
    assert!(last.state == TaskState::Killed && last.health.is_stop_forced);
}

#[test]
fn no_step_starts_unless_the_node_grants_all() {
    let mut node = Node::new(false);
    node.task = instance("b", false);
    std::sync::Arc::make_mut(&mut node.task.spec).options.sidecars[1].user = Some("nobody-granted".into());
    node.play(Exits("one", 1));
    let last = node.statuses.iter().rfind(|status| status.task.as_str() == "b").unwrap();
    assert!(last.state == TaskState::Error && last.message.contains("may not run as nobody-granted"), "{last:?}");
    assert_eq!(node.calls, ["+one"]);
}
