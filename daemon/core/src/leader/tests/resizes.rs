//! Which instances get new resources while they run, and what the masters make of restarts by a node.

use super::*;

use crate::leader::resizes::preview;
use crate::model::cluster::assignment::TaskAssignment;
use crate::model::frameworks::quota::{Limit, Quota};
use crate::model::tasks::task::Restarts;
use crate::state::Rejection;

const MIB: u64 = 1 << 20;

type Change = fn(&mut App);

fn ids(sim: &Sim) -> BTreeSet<TaskId> {
    sim.state.tasks_of_app(&AppId::parse("/web").unwrap()).map(|task| task.id.clone()).collect()
}

/// One instance on each of two nodes.
fn two(define: Change) -> Sim {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.put(|app| {
        (app.instances, app.upgrade.min_health_milli) = (2, 500);
        define(app);
    });
    sim.settle();
    sim.pass(1000);
    sim
}

/// Makes the change, and checks that the plan has said which instances stay. Returns their number.
fn kept_by(sim: &mut Sim, change: Change) -> usize {
    let (before, old) = (ids(sim), sim.state.clone());
    sim.put_by_force(change);
    let app = sim.state.apps["/web"].app.clone();
    let planned: BTreeSet<TaskId> = preview(&old, &app).into_iter().collect();
    sim.settle();
    assert!(sim.state.deployments.is_empty() && ids(sim).len() == app.instances as usize, "{:?}", sim.state.tasks);
    for task in sim.state.tasks_of_app(&app.id) {
        assert_eq!((&task.spec.resources, task.allocation.total()), (&app.resources, app.resources.clone()));
        assert_eq!((task.spec.options.limits, task.app_version()), (app.options.limits, Some(app.version)));
    }
    assert_eq!(planned, before.intersection(&ids(sim)).cloned().collect());
    planned.len()
}

#[test]
fn only_more_memory_and_other_cpus_keep_the_instances() {
    let plain: Change = |_| {};
    let bursts: Change = |app| app.options.limits.mem_bytes = Some(512 * MIB);
    let cases: [(&str, Change, Change, usize); 13] = [
        ("more memory", plain, |app| app.resources.mem_bytes *= 2, 2),
        ("more CPUs", plain, |app| app.resources.cpus_milli *= 2, 2),
        (
            "fewer CPUs, and a setting of the masters",
            plain,
            |app| (app.resources.cpus_milli, app.backoff.max) = (1, Millis(9)),
            2,
        ),
        ("more memory and more instances", plain, |app| (app.resources.mem_bytes, app.instances) = (256 * MIB, 3), 2),
        ("a limit of CPUs", plain, |app| app.options.limits.cpus_milli = Some(900), 2),
        ("a higher limit of memory", bursts, |app| app.options.limits.mem_bytes = Some(600 * MIB), 2),
        ("a lower limit of memory", bursts, |app| app.options.limits.mem_bytes = Some(500 * MIB), 0),
        ("a first limit above the reservation", plain, bursts, 0),
        ("less memory", plain, |app| app.resources.mem_bytes /= 2, 0),
        ("a first limit of memory", |app| app.resources.mem_bytes = 0, |app| app.resources.mem_bytes = MIB, 0),
        ("no limit of memory", plain, |app| app.resources.mem_bytes = 0, 0),
        ("more disk", plain, |app| app.resources.disk_bytes = MIB, 0),
        ("also a variable", plain, |app| (app.resources.cpus_milli, app.env) = (600, [("A".into(), "b".into())].into()), 0),
    ];
    for (name, define, change, kept) in cases {
        assert_eq!(kept_by(&mut two(define), change), kept, "{name}");
    }
}

#[test]
fn an_instance_is_replaced_if_its_node_or_its_cluster_cannot_resize_it() {
    type Prepare = fn(&mut Sim);
    let cases: [(&str, Prepare, usize); 4] = [
        (
            "one node is full",
            |sim| sim.put_app("/big", |app| (app.instances, app.resources.mem_bytes) = (1, 8000 * MIB), false),
            1,
        ),
        (
            "one agent is old",
            |sim| {
                let mut info = AgentInfo::clone(&sim.state.agents[&AgentId::new("a1")].info);
                info.abilities.remove("resizes");
                assert_eq!(sim.apply(Command::AdmitAgent { info: Box::new(info), at: sim.now }).result, Ok(()));
            },
            1,
        ),
        ("the cluster is old", |sim| sim.state.version = ClusterVersion(11), 0),
        ("nothing", |_| {}, 2),
    ];
    for (name, prepare, kept) in cases {
        let mut sim = two(|_| {});
        prepare(&mut sim);
        sim.settle();
        sim.pass(1000);
        assert_eq!(kept_by(&mut sim, |app| app.resources.mem_bytes = 256 * MIB), kept, "{name}");
    }
}

#[test]
fn an_instance_is_resized_when_its_agent_has_restarted() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| (app.instances, app.resources.cpus_milli) = (1, 3000));
    sim.pass_with_decisions(1);
    let absent = Command::MarkAgentAbsent { agent: AgentId::new("a1"), absence: Some(Millis(60_000)), at: sim.now };
    assert_eq!(sim.apply(absent).result, Ok(()));
    let before = ids(&sim);
    sim.put(|app| app.resources.cpus_milli = 3500);
    sim.settle();
    assert_eq!(sim.state.deployments.len(), 1);
    sim.connect("a1");
    sim.settle();
    assert_eq!((sim.state.deployments.len(), ids(&sim)), (0, before));
}

#[test]
fn a_requested_restart_is_not_undone() {
    let mut sim = two(|_| {});
    let edits = [(AppId::parse("/web").unwrap(), Edit::Restart)].into();
    let request =
        change::Request { edits, force: true, kill_first: [].into(), deployment: DeploymentId::new("r"), now: sim.now };
    assert_eq!(sim.apply(change::plan(&sim.state, request).unwrap().command()).result, Ok(()));
    sim.pass(1000);
    assert_eq!(kept_by(&mut sim, |app| app.resources.mem_bytes *= 2), 0);
}

#[test]
fn a_quota_limits_the_growth_until_it_is_raised() {
    let mut sim = two(|app| app.upgrade.min_health_milli = 1000);
    let set_limit = |sim: &mut Sim, cpus_milli| {
        let quota = Quota { limit: Limit { cpus_milli: Some(cpus_milli), ..Limit::default() }, ..Quota::default() };
        assert_eq!(sim.apply(Command::SetQuotas { quotas: [(Role::apps(), Some(quota))].into(), at: sim.now }).result, Ok(()));
        sim.settle();
    };
    let before = ids(&sim);
    set_limit(&mut sim, 1300);
    sim.put(|app| app.resources.cpus_milli = 700);
    sim.settle();
    assert_eq!((sim.state.consumed_by(&Role::apps()).cpus_milli, sim.state.deployments.len()), (1200, 1));

    let task = sim.state.tasks.values().find(|task| task.spec.resources.cpus_milli == 500).unwrap().clone();
    let mut allocation = Box::new(task.allocation.clone());
    allocation.scalars.iter_mut().for_each(|(_, part)| part.cpus_milli = 700);
    let resize =
        |version| Command::ResizeTask { task: task.id.clone(), version, allocation: allocation.clone(), at: Timestamp(0) };
    assert!(matches!(sim.apply(resize(sim.state.apps["/web"].app.version)).result, Err(Rejection::LimitReached(_))));
    assert!(matches!(sim.apply(resize(Timestamp(1))).result, Err(Rejection::Stale(_))));

    set_limit(&mut sim, 1400);
    assert_eq!((ids(&sim), sim.state.deployments.len()), (before, 0));
}

#[test]
fn an_agent_gets_new_resources_and_the_current_back_off() {
    fn assigned(outputs: impl IntoIterator<Item = SessionOutput>) -> Vec<(u64, Option<u64>)> {
        let tasks =
            outputs.into_iter().flat_map(|output| if let SessionOutput::Assign(all) = output { all.tasks } else { vec![] });
        tasks
            .map(|task: TaskAssignment| (task.spec.resources.mem_bytes / MIB, task.backoff.map(|backoff| backoff.initial.0)))
            .collect()
    }
    let mut sim = two(|_| {});
    sim.state.version = ClusterVersion(11);
    let mut session = Session::new(AgentId::new("a1"), Millis(1000), sim.clock());
    let info = Box::new(AgentInfo::clone(&sim.state.agents[&AgentId::new("a1")].info));
    assert!(matches!(session.handle(SessionInput::Hello(info), &sim.state, sim.clock()), Ok(SessionEffect::Propose(_))));
    assert_eq!(assigned(session.proposed(true, &sim.state).unwrap()), [(128, None)], "the last release cannot read a restart");
    sim.state.version = ClusterVersion(12);
    assert_eq!(assigned(session.applied(&sim.state)), [(128, Some(1000))]);
    let changes: [Change; 2] = [|app| app.backoff.initial = Millis(7000), |app| app.resources.mem_bytes *= 2];
    for (change, expected) in changes.into_iter().zip([128, 256]) {
        sim.put(change);
        sim.settle();
        sim.pass(1000);
        assert_eq!(assigned(session.applied(&sim.state)), [(expected, Some(7000))]);
    }
}

#[test]
fn a_restart_by_the_node_is_an_event_and_a_failure_and_a_provisional_status_is_neither() {
    let mut sim = two(|_| {});
    let (before, task) = (ids(&sim), sim.state.tasks.values().next().unwrap().clone());
    sim.pass(400_000);
    let record = |sim: &mut Sim, status| {
        let events =
            sim.apply(Command::RecordStatus { agent: task.agent.clone(), status: Box::new(status), at: sim.now }).events;
        events.iter().filter(|event| matches!(event.kind, EventKind::TaskChanged(_))).count()
    };
    let exit = TaskStatus { is_provisional: true, ..sim.status(&task.id, task.seq + 1, TaskState::Killing) };
    assert_eq!(record(&mut sim, exit), 0);
    assert_eq!(sim.state.tasks[&task.id], Task { seq: task.seq + 1, ..task.clone() });

    let restarts =
        |count, at| Some(Box::new(Restarts { count, consecutive: 1, at, state: TaskState::Failed, message: "crash".into() }));
    for (seq, count, state) in [(2, 1, TaskState::Running), (3, 3, TaskState::Starting)] {
        let status = TaskStatus { restarts: restarts(count, sim.now), ..sim.status(&task.id, task.seq + seq, state) };
        assert_eq!(record(&mut sim, status), 1);
        assert_eq!(sim.state.tasks[&task.id].restarts.as_ref().map(|restarts| restarts.count), Some(count));
        assert!(!sim.decide_and_apply(), "the timeout of its launch does not apply again");
    }
    assert_eq!((ids(&sim), sim.state.tasks[&task.id].running_since), (before, Some(sim.now)));
    let app = &sim.state.apps["/web"];
    assert_eq!((app.failures.count, app.last_failure.as_ref().map(|failure| failure.message.as_str())), (2, Some("crash")));

    let crashed_at = sim.now + Millis(1000);
    sim.pass(600_000);
    let status = TaskStatus { restarts: restarts(4, crashed_at), ..sim.status(&task.id, task.seq + 4, TaskState::Running) };
    record(&mut sim, status);
    assert_eq!(sim.state.apps["/web"].failures.last_at, crashed_at, "it counts from the crash, not from the masters' return");
}
