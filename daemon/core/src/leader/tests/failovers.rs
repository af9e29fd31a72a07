//! Who gets a write lease, whose lease is renewed, and when a standby is promoted. The simulation has the nodes' part.

use super::*;
use crate::decide::failovers::{self, Obstacle};
use crate::decide::services::{InstanceState, Tracker};
use crate::model::cluster::ability::Ability;
use crate::model::cluster::agent::Cordon;
use crate::model::volumes::standby::{Round, StandbyId, StandbyPolicy, StandbyStep};
use crate::model::volumes::volume::VolumeRequest;
use crate::model::volumes::volume_change::{VolumeChange, VolumeConflict};
use crate::model::volumes::write_lease::{Renewal, WriteLease};

const FAILOVER: Millis = Millis::from_secs(60);

/// The term, the default grace period, a tenth of both, and the slack, in seconds.
const WAIT: u64 = 60 + 10 + 7 + 5;

type Operation = fn(&mut Sim);
type IsExpected = fn(&Obstacle) -> bool;

fn instance() -> StandbyId {
    StandbyId { app: AppId::parse("/web").unwrap(), instance: 0 }
}

fn data() -> VolumeRequest {
    VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() }
}

/// `/web` runs on `b1`, and has a whole round on `a1`. `before` precedes its launch.
fn database(before: Operation) -> Sim {
    let mut sim = Sim::new(&["b1"]);
    before(&mut sim);
    sim.put(|app| {
        (app.instances, app.options.volumes) = (1, vec![VolumeRequest { is_shared: true, ..data() }]);
        app.standby = Some(StandbyPolicy { every: Millis::from_secs(10), failover: Some(FAILOVER) });
    });
    sim.settle();
    sim.connect("a1");
    let round = Round::new("r1", &sim.state.volumes_of_round(&instance()), &sim.state.agents["a1"].info, sim.now);
    for step in [StandbyStep::Begin(round), StandbyStep::Complete { round: "r1".into(), moment: sim.now, empty: Vec::new() }] {
        let change = Box::new(VolumeChange::ChangeStandby { of: instance(), step });
        sim.apply(Command::ChangeVolumes { change, at: sim.now }).result.unwrap();
    }
    sim
}

impl Sim {
    fn lose_database(&mut self) {
        self.cut.insert(AgentId::new("b1"));
        self.apply(Command::MarkAgentUnreachable { agent: AgentId::new("b1"), at: self.now }).result.unwrap();
        self.settle();
    }

    /// After how many seconds the volume is on `a1`, if that takes at most five minutes.
    fn seconds_until_failover(&mut self) -> Option<u64> {
        (1..=300).find(|_| {
            self.pass_with_decisions(1);
            self.state.volumes.values().any(|volume| volume.host == "a1")
        })
    }

    fn remove_leases_from_agent(&mut self) {
        let mut info = AgentInfo::clone(&self.state.agents["b1"].info);
        info.abilities.remove(Ability::WriteLeases.as_str());
        self.apply(Command::AdmitAgent { info: Box::new(info), at: self.now }).result.unwrap();
    }

    fn add_old_edge(&mut self) {
        self.connect("e1");
        let mut info = AgentInfo { is_edge: true, ..AgentInfo::clone(&self.state.agents["e1"].info) };
        info.abilities.remove(Ability::WriteLeases.as_str());
        self.apply(Command::AdmitAgent { info: Box::new(info), at: self.now }).result.unwrap();
    }

    fn drain_node_of_standby(&mut self) {
        self.drain("a1", Some(Millis::from_secs(3600)));
    }

    fn mount_data(&mut self, app: &str, is_read_only: bool) {
        let mount = VolumeRequest { of: Some("web".into()), is_shared: true, is_read_only, ..data() };
        self.put_app(app, |app| (app.instances, app.options.volumes) = (1, vec![mount]), false);
        self.settle();
    }
}

#[test]
fn the_leader_waits_for_the_whole_lease_from_when_it_has_seen_the_last_loss() {
    let cases: [(&str, Operation, u64); 5] = [
        ("nothing", |_| {}, WAIT - 30),
        ("the time of day is set", |sim| sim.set_clock(3_600_000), WAIT - 30),
        ("a new leader", Sim::new_leader, WAIT),
        ("a pause of the leader", |sim| sim.pass(600_000), WAIT),
        (
            "the agent is back between two decisions",
            |sim| {
                sim.connect("b1");
                sim.lose_database();
            },
            WAIT,
        ),
    ];
    for (name, meanwhile, expected) in cases {
        let mut sim = database(|_| {});
        sim.lose_database();
        sim.pass_with_decisions(30);
        meanwhile(&mut sim);
        sim.settle();
        assert_eq!(sim.seconds_until_failover(), Some(expected), "{name}");
        assert_eq!((sim.hosts(), sim.state.copies.failed_over.len()), (vec!["a1"], 1), "{name}");
    }
}

#[test]
fn an_agent_that_was_stopped_does_not_delay_the_failover_by_its_absence() {
    let mut sim = database(|_| {});
    sim.mount_data("/reader", true);
    sim.cut.insert(AgentId::new("b1"));
    let absence = Some(Millis::from_secs(3600));
    sim.apply(Command::MarkAgentAbsent { agent: AgentId::new("b1"), absence, at: sim.now }).result.unwrap();
    sim.settle();
    assert_eq!(sim.seconds_until_failover(), Some(WAIT));
    assert_eq!(sim.hosts(), ["a1", "a1"]);
}

#[test]
fn each_writer_has_a_lease_and_the_longest_counts() {
    let mut sim = database(|_| {});
    sim.mount_data("/reader", true);
    sim.mount_data("/writer", false);
    sim.put_by_force(|app| app.standby.iter_mut().for_each(|policy| policy.failover = Some(Millis::from_secs(30))));
    sim.settle();
    let lease = |app| sim.state.tasks_of_app(&AppId::parse(app).unwrap()).next().unwrap().spec.options.write_lease;
    let of_term = |seconds| Some(WriteLease { term: Millis::from_secs(seconds), grace: Millis::from_secs(10) });
    assert_eq!(["/web", "/writer", "/reader"].map(lease), [of_term(30), of_term(60), None]);
    sim.lose_database();
    assert_eq!(sim.seconds_until_failover(), Some(WAIT));
}

#[test]
fn an_unreachable_instance_loses_its_clients_if_it_has_a_lease_even_while_it_cannot_fail_over() {
    let cases: [(Operation, Operation, _); 3] = [
        (|_| {}, |_| {}, (InstanceState::NotReady, true)),
        (|_| {}, Sim::drain_node_of_standby, (InstanceState::NotReady, true)),
        (Sim::remove_leases_from_agent, |_| {}, (InstanceState::Ready, false)),
    ];
    for (before, after, expected) in cases {
        let mut sim = database(before);
        after(&mut sim);
        let served = |sim: &Sim| {
            let tracker = Tracker::new(&sim.state, sim.now);
            let instance = tracker.services().apps["/web"].instances.values().next().unwrap();
            (instance.state, instance.is_fenced)
        };
        sim.pass_with_decisions(2);
        assert_eq!(served(&sim), (InstanceState::Ready, false));
        sim.lose_database();
        assert_eq!(served(&sim), expected);
    }
}

#[test]
fn only_an_operator_promotes_what_is_unsafe_too_old_or_useless() {
    let is_unleased = |obstacle: &Obstacle| matches!(obstacle, Obstacle::NoLease(_));
    let cases: [(Operation, Operation, IsExpected); 6] = [
        (Sim::remove_leases_from_agent, |sim| sim.connect("b1"), is_unleased),
        (|_| {}, Sim::remove_leases_from_agent, |obstacle| *obstacle == Obstacle::OldAgent),
        (|_| {}, Sim::add_old_edge, |obstacle| *obstacle == Obstacle::OldPeer("e1".into())),
        (|_| {}, |sim| sim.pass(90_001), |it| *it == Obstacle::TooOld { age: Millis(90_001), max: Millis(90_000) }),
        (
            |_| {},
            |sim| {
                let cordon = Some(Box::new(Cordon { since: sim.now, drain: None }));
                sim.apply(Command::CordonAgent { agent: AgentId::new("a1"), cordon, at: sim.now }).result.unwrap();
            },
            |obstacle| matches!(obstacle, Obstacle::Misfit(_)),
        ),
        (
            |_| {},
            |sim| _ = sim.cut.insert(AgentId::new("a1")),
            |obstacle| matches!(obstacle, Obstacle::Conflict(VolumeConflict::TargetLost { .. })),
        ),
    ];
    for (before, after, is_expected) in cases {
        let mut sim = database(before);
        after(&mut sim);
        sim.lose_database();
        assert_eq!(sim.seconds_until_failover(), None);
        let obstacle = failovers::plan(&sim.state, &instance()).unwrap().promotion.unwrap_err();
        assert!(is_expected(&obstacle), "{obstacle:?}");
    }
}

#[test]
fn an_instance_that_a_drain_has_stopped_waits_for_its_node() {
    let mut sim = database(|_| {});
    sim.drain("b1", Some(Millis::from_secs(1)));
    sim.pass_with_decisions(5);
    sim.settle();
    assert!(sim.state.tasks.is_empty());
    sim.lose_database();
    assert_eq!(sim.seconds_until_failover(), None);
    assert_eq!(failovers::plan(&sim.state, &instance()).unwrap().promotion, Err(Obstacle::Drained));

    let mut sim = database(|_| {});
    sim.drain("b1", Some(Millis::from_secs(3600)));
    sim.lose_database();
    assert_eq!(sim.seconds_until_failover(), Some(WAIT), "the node is lost before the instance has stopped");
}

#[test]
fn the_forecast_of_a_failover_has_the_same_obstacles() {
    let cases: [(&str, Operation, bool); 9] = [
        ("the round is just new enough", |sim| sim.pass(90_000), true),
        ("the round is too old", |sim| sim.pass(90_001), false),
        (
            "the round has only aged since the loss",
            |sim| {
                sim.lose_database();
                sim.pass(600_000);
            },
            true,
        ),
        ("it has no round", |sim| _ = sim.state.standbys.remove(&instance().to_string()), false),
        ("it has no failover", |sim| sim.put_by_force(|app| app.standby.iter_mut().for_each(|it| it.failover = None)), false),
        ("its agent is too old", Sim::remove_leases_from_agent, false),
        ("the other node is drained", Sim::drain_node_of_standby, false),
        (
            "the other node is lost",
            |sim| sim.apply(Command::MarkAgentUnreachable { agent: AgentId::new("a1"), at: sim.now }).result.unwrap(),
            false,
        ),
        (
            "a drain has stopped it",
            |sim| {
                sim.drain("b1", Some(Millis::from_secs(1)));
                sim.pass_with_decisions(5);
                sim.settle();
            },
            false,
        ),
    ];
    for (name, operation, expected) in cases {
        let mut sim = database(|_| {});
        operation(&mut sim);
        assert_eq!(failovers::would_fail_over(&sim.state, &instance(), sim.now), expected, "{name}");
    }
}

#[test]
fn no_lease_is_renewed_from_the_loss_of_its_node_until_its_return_or_after_a_failover() {
    let mut sim = database(|_| {});
    let task = sim.state.tasks.keys().next().unwrap().clone();
    let is_renewed = |sim: &Sim, agent: &str| {
        let request = Renewal { requested_at: Millis(7), tasks: vec![task.clone()] };
        let reply = Session::new(AgentId::new(agent), Millis(1000), sim.clock()).confirmed(request.clone(), &sim.state);
        reply == SessionOutput::LeasesRenewed(request)
    };
    assert!(is_renewed(&sim, "b1") && !is_renewed(&sim, "a1"));
    sim.lose_database();
    assert!(!is_renewed(&sim, "b1"));
    let late = failovers::plan(&sim.state, &instance()).unwrap().command(sim.now).unwrap();
    sim.pass(1);
    sim.connect("b1");
    assert!(is_renewed(&sim, "b1"));
    assert!(sim.apply(late.clone()).result.is_err(), "the agent is up");
    sim.lose_database();
    assert!(sim.apply(late).result.is_err(), "the agent has been up");
    assert_eq!(sim.seconds_until_failover(), Some(WAIT));
    sim.connect("b1");
    assert!(!is_renewed(&sim, "b1"));
}
