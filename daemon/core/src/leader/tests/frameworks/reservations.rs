//! What frameworks reserve, and which tasks get it.

use super::*;
use crate::leader::frameworks::CHANGES_MAX;
use crate::model::frameworks::framework::{Launch, ReservationRequest};
use crate::model::frameworks::reservation::{NamedResources, NamedVolume, ReservationAction, ReservationInfo};
use crate::model::tasks::resources::Pool;
use crate::model::tasks::task::TaskSpec;

/// An agent with 4 CPUs, 8 GiB of memory and 20 GiB of disk space, and a framework `f` of the role `eng`.
fn cluster() -> Cluster {
    let mut cluster = Cluster::new(&[]);
    let scalars = Scalars { cpus_milli: 4000, mem_bytes: 8 * GIB, disk_bytes: 20 * GIB, ..Scalars::default() };
    let resources = unreserved(scalars, Ports::default());
    cluster.admit(AgentInfo { resources, supports_volumes: true, ..agent("a", 0, 0) });
    cluster.subscribe(info("f", "eng"));
    cluster.settle();
    cluster
}

/// Resources that are reserved for `role`. `volume`: its persistence id, or empty.
fn reserved(role: &str, cpus_milli: u64, disk_gib: u64, volume: &str) -> NamedResources {
    let info = ReservationInfo { role: Role::new(role), is_dynamic: true, principal: None, labels: Vec::new() };
    let container_path = "data".to_owned();
    NamedResources {
        reservations: vec![info],
        scalars: Scalars { cpus_milli, disk_bytes: disk_gib * GIB, ..Scalars::default() },
        ports: Ports::default(),
        volume: (!volume.is_empty()).then(|| NamedVolume { id: volume.to_owned(), principal: None, container_path }),
    }
}

/// An operation whose id is `id`.
fn operation(id: &str, action: ReservationAction, resources: NamedResources) -> Operation {
    Operation::Change(ReservationRequest { id: Some(id.to_owned()), action, resources: vec![resources] })
}

/// A task with 500 thousandths of a CPU from the reservation, and the volume `db`.
fn task_with_volume(name: &str) -> Operation {
    let parts = vec![reserved("eng", 500, 0, ""), reserved("eng", 0, 4, "db")];
    let mut info = TaskInfo { reserved: parts, ..task(name, "a", 500, 1) };
    info.resources.disk_bytes = 4 * GIB;
    Operation::Launch(Box::new(info))
}

/// What the offers of a framework contain: thousandths of a CPU and GiB of disk space by pool.
fn offered(cluster: &Cluster, framework: &str) -> BTreeMap<String, (u64, u64)> {
    let offers = cluster.offers_of(framework);
    let parts = offers.iter().flat_map(|offer| offer.resources.scalars.iter());
    let parts = parts.filter(|(_, part)| !part.is_zero());
    parts.map(|(pool, part)| (pool.to_string(), (part.cpus_milli, part.disk_bytes / GIB))).collect()
}

#[test]
fn a_call_reserves_creates_a_volume_and_launches_a_task_with_it() {
    let mut cluster = cluster();
    let offer = cluster.offers_of("f").remove(0);
    let operations = vec![
        operation("reserve", ReservationAction::Reserve, reserved("eng", 1000, 10, "")),
        operation("create", ReservationAction::CreateVolumes, reserved("eng", 0, 4, "db")),
        task_with_volume("t1"),
    ];
    cluster.operate(&offer, operations, HOUR);
    cluster.pass(Millis(200));
    let sent = cluster.take_sent("f").join(", ");
    assert!(sent.contains("operation reserve: done") && sent.contains("operation create: done"), "{sent}");
    let first = cluster.state.tasks.values().next().expect("it was launched").clone();
    let parts: Vec<String> = first.allocation.scalars.keys().map(Pool::to_string).collect();
    assert_eq!((parts, first.spec.volumes.len()), (vec!["*".into(), "eng 1".into(), "eng 1 db".into()], 1));

    // It gets the rest of its reservation immediately, although it has refused the other resources.
    let rest = [("*".to_owned(), (3000, 10)), ("eng 1".to_owned(), (500, 6))];
    assert_eq!(offered(&cluster, "f"), rest.into());

    // The next task gets the same volume, once the first has terminated.
    let offer = cluster.offers_of("f").remove(0);
    cluster.operate(&offer, vec![task_with_volume("t2")], Millis(0));
    cluster.pass(Millis(200));
    let sent = cluster.take_sent("f").join(", ");
    assert!(sent.contains("not launched t2: the task needs more resources than the offers have left"), "{sent}");
    cluster.report(&first.id, TaskState::Finished, Health::default());
    let launch = |created_at: Timestamp| {
        let mut spec = TaskSpec::clone(&first.spec);
        spec.volumes[0].volume.created_at = created_at;
        let (agent, allocation) = (first.agent.clone(), first.allocation.clone());
        let launch = Launch { task: TaskId::new("t1.again"), agent, allocation, spec: Arc::new(spec) };
        cluster.state.clone().apply(&Command::LaunchTask { launch: Box::new(launch), at: START }).result
    };
    let created_at = first.spec.volumes[0].volume.created_at;
    assert_eq!(launch(created_at), Ok(()));
    assert!(launch(created_at + Millis(1)).is_err(), "another volume had this id, and its directory is deleted");
    cluster.pass(Millis(200));
    for offer in cluster.offers_of("f") {
        cluster.operate(&offer, vec![task_with_volume("t3")], Millis(0));
    }
    cluster.pass(Millis(200));
    let volumes: Vec<_> = cluster.state.tasks.values().map(|task| task.spec.volumes.clone()).collect();
    assert_eq!(volumes, std::slice::from_ref(&first.spec.volumes));
}

#[test]
fn a_task_gets_no_volume_from_an_agent_that_would_ignore_it() {
    let mut cluster = cluster();
    let offer = cluster.offers_of("f").remove(0);
    let operations = vec![
        operation("reserve", ReservationAction::Reserve, reserved("eng", 1000, 10, "")),
        operation("create", ReservationAction::CreateVolumes, reserved("eng", 0, 4, "db")),
    ];
    cluster.operate(&offer, operations, HOUR);
    cluster.pass(Millis(200));
    // The node was downgraded.
    let info = cluster.state.agents[&AgentId::new("a")].info.as_ref().clone();
    cluster.admit(AgentInfo { supports_volumes: false, ..info });
    cluster.pass(Millis(200));
    for offer in cluster.offers_of("f") {
        cluster.operate(&offer, vec![task_with_volume("t")], HOUR);
    }
    cluster.pass(Millis(200));
    let sent = cluster.take_sent("f").join(", ");
    assert!(sent.contains("not launched t: the agent does not support volumes"), "{sent}");
}

#[test]
fn a_call_has_a_limited_number_of_changes() {
    let mut cluster = cluster();
    let offer = cluster.offers_of("f").remove(0);
    let unreserve = |number: usize| {
        let resources = reserved("eng", 1, 0, "");
        operation(&format!("o{number}"), ReservationAction::Unreserve, resources)
    };
    cluster.operate(&offer, (0..=CHANGES_MAX).map(unreserve).collect(), Millis(0));
    cluster.settle();
    let sent = cluster.take_sent("f").join(", ");
    assert!(sent.contains(&format!("operation o{CHANGES_MAX}: a call must have at most")), "{sent}");
    assert_eq!(sent.matches("a call must have at most").count(), 1, "{sent}");
}

#[test]
fn an_invalid_operation_fails_alone() {
    let mut cluster = cluster();
    let offer = cluster.offers_of("f").remove(0);
    let operations = vec![
        operation("large", ReservationAction::Reserve, reserved("eng", 4001, 0, "")),
        operation("foreign", ReservationAction::Reserve, reserved("ops", 1000, 0, "")),
        operation("early", ReservationAction::CreateVolumes, reserved("eng", 0, 4, "db")),
        operation("good", ReservationAction::Reserve, reserved("eng", 1000, 10, "")),
        operation("twice", ReservationAction::Unreserve, reserved("eng", 2000, 0, "")),
        Operation::Launch(Box::new(task("t", "a", 3000, 1))),
    ];
    cluster.operate(&offer, operations, Millis(0));
    cluster.settle();
    let sent = cluster.take_sent("f").join(", ");
    for expected in [
        "operation large: the offers have too few resources left in the pool '*'",
        "operation foreign: a reservation must be for the role of the offer, eng",
        "operation early: the agent has no reservation",
        "operation good: done",
        "operation twice: the offers have too few resources left in the pool 'eng 1'",
        "update Running",
    ] {
        assert!(sent.contains(expected), "{expected}: {sent}");
    }
    // The offer has ended.
    cluster.operate(&offer, vec![operation("late", ReservationAction::Unreserve, reserved("eng", 1, 0, ""))], Millis(0));
    cluster.settle();
    let sent = cluster.take_sent("f").join(", ");
    assert!(sent.contains("operation late: an offer is no longer valid"), "{sent}");
}

#[test]
fn reserved_resources_are_only_for_their_role() {
    let mut cluster = cluster();
    let offer = cluster.offers_of("f").remove(0);
    let reserve = operation("r", ReservationAction::Reserve, reserved("eng", 3000, 10, ""));
    cluster.operate(&offer, vec![reserve], HOUR);
    cluster.pass(Millis(200));
    cluster.disconnect("f");
    cluster.subscribe(info("g", "ops"));
    cluster.subscribe(info("h", "eng/web"));
    cluster.put_app("/web", |app| {
        (app.instances, app.resources.cpus_milli) = (2, 1000);
        app.ports.clear();
    });
    cluster.pass(Millis::from_secs(10));
    assert_eq!(cluster.instances_of("/web"), 1, "the other one does not fit into the unreserved resources");
    assert!(!offered(&cluster, "g").contains_key("eng 1"));
    assert_eq!(offered(&cluster, "h")["eng 1"], (3000, 10));
}

#[test]
fn a_subrole_creates_no_volume_that_it_could_not_destroy() {
    let mut cluster = cluster();
    let offer = cluster.offers_of("f").remove(0);
    cluster.operate(&offer, vec![operation("reserve", ReservationAction::Reserve, reserved("eng", 1000, 10, ""))], HOUR);
    cluster.pass(Millis(200));
    cluster.subscribe(info("f", "eng/web"));
    cluster.pass(Millis(200));
    let offer = cluster.offers_of("f").remove(0);
    cluster.operate(&offer, vec![operation("create", ReservationAction::CreateVolumes, reserved("eng", 0, 4, "db"))], HOUR);
    cluster.pass(Millis(200));
    let sent = cluster.take_sent("f").join(", ");
    assert!(sent.contains("create: a framework needs a principal"), "{sent}");
}

#[test]
fn a_subrole_only_destroys_its_own_volumes_in_the_reservation_of_its_parent() {
    let (ann, bob) = (Some("ann".to_owned()), Some("bob".to_owned()));
    for (creator, roles, principal, is_destroyed) in [
        (&None, "eng", &None, true),
        (&None, "eng/web", &None, false),
        (&ann, "eng/web", &bob, false),
        (&ann, "eng/web", &ann, true),
    ] {
        let mut cluster = cluster();
        let volume = |principal: &Option<String>| {
            let mut resources = reserved("eng", 0, 4, "db");
            resources.volume.iter_mut().for_each(|volume| volume.principal.clone_from(principal));
            resources
        };
        let offer = cluster.offers_of("f").remove(0);
        let operations = vec![
            operation("reserve", ReservationAction::Reserve, reserved("eng", 1000, 10, "")),
            operation("create", ReservationAction::CreateVolumes, volume(creator)),
        ];
        cluster.operate(&offer, operations, HOUR);
        cluster.pass(Millis(200));
        cluster.subscribe(FrameworkInfo { principal: principal.clone(), ..info("f", roles) });
        cluster.pass(Millis(200));
        let offer = cluster.offers_of("f").remove(0);
        // It claims to be the creator.
        cluster.operate(&offer, vec![operation("destroy", ReservationAction::DestroyVolumes, volume(principal))], HOUR);
        cluster.pass(Millis(200));
        let sent = cluster.take_sent("f").join(", ");
        let expected = if is_destroyed { "destroy: done" } else { "destroy: only a framework with the role eng," };
        assert!(sent.contains(expected), "{roles} {principal:?}: {sent}");
    }
}
