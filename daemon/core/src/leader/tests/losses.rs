//! What a dry run predicts for the loss of a node is what the leader then does.

use super::*;
use crate::model::tasks::container::ContainerOptions;
use crate::model::tasks::health::Verdict;
use crate::model::tasks::image::{Container, ContainerKind, ImageSource};
use crate::model::tasks::system::Service;
use crate::model::volumes::volume::VolumeRequest;
use crate::requests::dry_run::DryRun;
use crate::requests::dry_run::loss::{Loss, Obstacle, Outcome};
use proptest::prelude::*;

const HOSTS: [&str; 3] = ["a1", "a2", "b1"];

/// The kinds of apps that a loss treats differently.
const KINDS: [fn(&mut App); 8] = [
    |_| {},
    |app| app.constraints = vec![Constraint { field: "hostname".into(), operator: Operator::Unique, value: None }],
    |app| app.options.volumes = vec![VolumeRequest { name: "data".into(), path: "data".into(), ..VolumeRequest::default() }],
    |app| app.unreachable = UnreachableStrategy::Disabled,
    |app| app.unreachable = UnreachableStrategy::After { inactive: Millis(3000), expunge: Millis(6000) },
    |app| app.every_node = true,
    |app| app.constraints = vec![Constraint { field: "rack".into(), operator: Operator::GroupBy, value: None }],
    |app| app.high_priority = true,
];

fn predict(sim: &Sim, node: &str, has_leader: bool) -> Loss {
    DryRun::of(&sim.state, &[], sim.now).unwrap().losses(&[(&AgentId::new(node), has_leader)]).remove(0)
}

#[test]
fn a_loss_names_why_an_instance_is_not_replaced() {
    let obstacle = |kind: usize, has_leader| {
        let mut sim = Sim::new(&HOSTS);
        sim.put(KINDS[kind]);
        sim.settle();
        let loss = predict(&sim, "b1", has_leader).apps.remove("/web").unwrap();
        assert_eq!((loss.lost, loss.remaining, loss.delay.0), (1, 2, if kind == 4 { 3000 } else { 0 }));
        loss.obstacle
    };
    assert_eq!([0, 4].map(|kind| obstacle(kind, true)), [None, None]);
    assert!(matches!(obstacle(1, true), Some(Obstacle::NoRoom(nodes)) if nodes.len() == 2));
    assert_eq!([2, 3, 5].map(|kind| obstacle(kind, true)), [Obstacle::Data, Obstacle::Strategy, Obstacle::EveryNode].map(Some));
    assert_eq!(obstacle(0, false), Some(Obstacle::NoLeader));
}

#[test]
fn a_loss_names_the_jobs_that_only_fit_there() {
    let mut sim = Sim::new(&HOSTS);
    let mut report = job("report", "R/2100-01-01T00:00:00Z/P1D", sim.now);
    report.constraints = vec![Constraint { field: "rack".into(), operator: Operator::Is, value: Some("b".into()) }];
    let put = Command::PutJob {
        job: Box::new(report),
        next: None,
        remaining: None,
        based_on: None,
        ownership: None,
        pending: None,
        at: sim.now,
    };
    assert_eq!(sim.apply(put).result, Ok(()));
    assert_eq!(HOSTS.map(|node| predict(&sim, node, true).jobs.len()), [0, 0, 1]);
}

#[test]
fn a_loss_is_as_bad_as_its_worst_effect() {
    let outcome = |kind: usize, has_leader| {
        let mut sim = Sim::new(&HOSTS);
        sim.put(KINDS[kind]);
        sim.settle();
        predict(&sim, "b1", has_leader).outcome()
    };
    assert_eq!([0, 4, 5].map(|kind| outcome(kind, true)), [Outcome::Recovers; 3]);
    assert_eq!(outcome(2, true), Outcome::Waits);
    assert_eq!([outcome(1, true), outcome(3, true), outcome(5, false)], [Outcome::Fails; 3]);
    let of_master = Loss::of_machine(&ClusterState::default(), None, true);
    let with_edges = |remaining_edges| Loss { edges: 2, remaining_edges, ..of_master.clone() }.outcome();
    assert_eq!([of_master.outcome(), with_edges(1), with_edges(0)], [Outcome::Recovers, Outcome::Recovers, Outcome::Fails]);
}

#[test]
fn an_instance_that_does_not_pass_its_checks_is_no_survivor() {
    for (verdict, expected) in [
        (Verdict::Healthy, (1, 0, Outcome::Recovers)),
        (Verdict::Failing, (0, 1, Outcome::Fails)),
        (Verdict::Unknown, (0, 1, Outcome::Fails)),
    ] {
        let mut sim = Sim::new(&["a1", "b1"]);
        sim.put(|app| (app.instances, app.checks.health) = (2, vec![super::health::tcp()]));
        sim.settle();
        sim.check(|task| if task.host == "a1" { verdict } else { Verdict::Healthy });
        let loss = predict(&sim, "b1", true);
        assert_eq!((loss.apps["/web"].remaining, loss.apps["/web"].failing, loss.outcome()), expected, "{verdict:?}");
    }
}

#[test]
fn a_job_that_runs_a_service_shares_the_fate_of_its_system() {
    for (kind, jobs, outcome) in [(0, 0, Outcome::Recovers), (2, 1, Outcome::Waits), (3, 1, Outcome::Fails)] {
        let connect = |sim: &mut Sim, host: &str| {
            sim.connect(host);
            let mut info = AgentInfo::clone(&sim.state.agents[host].info);
            (info.runs_images, info.supports_container_options, info.has_nix) = (true, true, Some(true));
            info.permissions.get_or_insert_default().systems.insert("/web".into());
            assert_eq!(sim.apply(Command::AdmitAgent { info: Box::new(info), at: sim.now }).result, Ok(()));
        };
        let mut sim = Sim::new(&[]);
        connect(&mut sim, "b1");
        sim.put(|app| {
            let source = ImageSource { is_system: true, ..ImageSource::new(format!("/nix/store/{}-system", "0".repeat(32))) };
            let container = Container { source, kind: ContainerKind::Mesos, options: ContainerOptions::default() };
            (app.instances, app.container) = (1, Some(Box::new(container)));
            KINDS[kind](app);
        });
        sim.settle();
        connect(&mut sim, "a1");
        let mut dump = job("dump", "R/2100-01-01T00:00:00Z/P1D", sim.now);
        let service = Service { unit: "dump.service".into(), app: AppId::parse("/web").ok(), instance: None };
        dump.options.service = Some(Box::new(service));
        let put = Command::PutJob {
            job: Box::new(dump),
            next: None,
            remaining: None,
            based_on: None,
            ownership: None,
            pending: None,
            at: sim.now,
        };
        assert_eq!(sim.apply(put).result, Ok(()));
        assert_eq!(sim.hosts(), ["b1"]);
        let loss = predict(&sim, "b1", true);
        assert_eq!((loss.jobs.len(), loss.outcome()), (jobs, outcome), "kind {kind}");
        assert_eq!(predict(&sim, "a1", true).outcome(), Outcome::Recovers);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]
    #[test]
    fn a_prediction_is_the_real_loss(
        apps in prop::collection::vec((0..KINDS.len(), 1..4u32, 1..5u64), 1..5),
        node in prop::sample::select(&HOSTS[..]),
    ) {
        let mut sim = Sim::new(&HOSTS);
        for (index, (kind, instances, cpus)) in apps.into_iter().enumerate() {
            let edit = |app: &mut App| {
                (app.instances, app.resources.cpus_milli) = (instances, cpus * 500);
                KINDS[kind](app);
            };
            sim.put_app(&format!("/app{index}"), edit, false);
            sim.settle();
        }
        let (loss, before) = (predict(&sim, node, true), sim.state.tasks.clone());
        sim.cut.insert(AgentId::new(node));
        sim.pass_with_decisions(25);
        for id in sim.state.apps.keys() {
            let new = sim.state.tasks_of_app(id).filter(|task| !before.contains_key(&task.id));
            let mut moves = BTreeMap::new();
            new.for_each(|task| *moves.entry(task.agent.clone()).or_default() += 1);
            prop_assert_eq!(moves, loss.apps.get(id).map(|app| app.moves.clone()).unwrap_or_default(), "{}", id);
        }
    }
}

#[test]
fn one_request_only_predicts_as_many_losses_as_its_limit_allows() {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.put(|app| (app.instances, app.ports, app.resources) = (0, Vec::new(), Scalars::default()));
    sim.state.apps.get_mut("/web").unwrap().app.instances = 400;
    let (node, run) = (AgentId::new("a1"), DryRun::of(&sim.state, &[], sim.now).unwrap());
    let losses = run.losses(&[(&node, true); 200]);
    assert!((10..100).contains(&losses.len()), "{}", losses.len());
    assert!(losses.iter().all(|loss| loss.apps["/web"].moves == [(AgentId::new("b1"), 200)].into()));
}
