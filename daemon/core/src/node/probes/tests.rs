use super::*;
use crate::model::ids::AppId;
use crate::model::tasks::health::{AddressKind, Endpoint, HealthCheck, PortRef, Verdict};
use crate::model::tasks::task::{Program, Reason, TaskSpec, TaskStatus, Workload};
use crate::model::time::Timestamp;
use crate::node::unit::Phase;

fn at(millis: u64) -> Now {
    Now { time: Timestamp(1_000_000) + Millis(millis), monotonic: Duration::from_millis(millis) }
}

fn tcp() -> HealthCheck {
    HealthCheck {
        probe: Probe::Tcp(Endpoint { port: PortRef::Number(31_000), address: AddressKind::Node }),
        grace: Millis(0),
        interval: Millis::from_secs(1),
        timeout: Millis::from_secs(2),
        max_failures: 3,
        delay: Millis(0),
    }
}

fn ledger(tasks: usize, check: &HealthCheck) -> Ledger {
    ledger_of("/web", tasks, check)
}

fn ledger_of(app: &str, tasks: usize, check: &HealthCheck) -> Ledger {
    let app = AppId::parse(app).unwrap();
    let task = |n: usize| {
        let id = TaskId::of_app(&app, &n.to_string());
        let spec = TaskSpec {
            resources: crate::model::tasks::resources::Scalars::default(),
            kill_grace: Millis(3000),
            checks: Checks { health: vec![check.clone()], readiness: None }.into(),
            ..TaskSpec::new(Workload::App { app: app.clone(), version: Timestamp(0) }, Program::Shell("web".into()))
        };
        let status = TaskStatus {
            task: id.clone(),
            seq: 2,
            state: TaskState::Running,
            reason: Reason::Normal,
            message: String::new(),
            at: Timestamp(1_000_000),
            exit: None,
            invocation: None,
            usage: None,
            health: Health::default(),
            update: None,
            restarts: None,
            is_provisional: false,
        };
        let task = LedgerTask {
            spec: spec.into(),
            kill: None,
            is_assigned: true,
            phase: Phase::Started { manager_run: "b".into(), invocation: "i".into() },
            status: Some(status),
            acknowledged_seq: 2,
            assigned_generation: 1,
            ports: vec![31_000],
            earlier: Vec::new(),
            update_ids: Vec::new(),
            backoff: None,
            is_resized: false,
        };
        (id, task)
    };
    Ledger { tasks: (0..tasks).map(task).collect(), ..Ledger::default() }
}

/// The time in milliseconds, the number of probes, and the changes.
type Step = (u64, usize, Vec<(TaskId, Health)>);

/// Advances to the next time in the schedule, and answers every probe immediately.
fn step(schedule: &mut ProbeSchedule, result: &ProbeResult) -> Option<Step> {
    let next = schedule.next_at()?;
    let now = at(u64::try_from(next.as_millis()).unwrap());
    let requests = schedule.take_due(now);
    requests.iter().for_each(|request| schedule.record(&request.task, request.check, result.clone(), now));
    Some((u64::try_from(next.as_millis()).unwrap(), requests.len(), schedule.take_changes(now)))
}

#[test]
fn probes_of_many_tasks_are_spread_over_time() {
    let mut schedule = ProbeSchedule::default();
    schedule.update(&ledger(1500, &tcp()), at(0));
    let (mut probed, mut changes, mut busiest) = (0, 0, 0);
    while let Some((millis, requests, changed)) = step(&mut schedule, &ProbeResult::Connected)
        && millis < 10_000
    {
        (probed, changes, busiest) = (probed + requests, changes + changed.len(), busiest.max(requests));
    }
    assert_eq!((probed, changes), (15_000, 1500), "each ten times, and each reported once");
    assert!(busiest <= 15, "{busiest} in one millisecond");
}

#[test]
fn only_changed_verdicts_are_reported_and_those_of_a_flapping_check_less_often() {
    let mut schedule = ProbeSchedule::default();
    schedule.update(&ledger(1, &tcp()), at(0));
    let mut reported = Vec::new();
    for n in 0..200 {
        let result = if n % 2 == 0 { ProbeResult::Connected } else { ProbeResult::Failed("refused".into()) };
        // Steps that only report run no probe and do not affect the interval.
        let (millis, _, changes) = step(&mut schedule, &result).unwrap();
        reported.extend(changes.into_iter().map(|(_, health)| (millis, health.verdict())));
    }
    let first: Vec<Verdict> = reported.iter().map(|(_, verdict)| *verdict).take(4).collect();
    assert_eq!(first, [Verdict::Healthy, Verdict::Failing, Verdict::Healthy, Verdict::Failing]);
    assert!((10..=24).contains(&reported.len()), "{reported:?}");
    assert!(reported.windows(2).all(|pair| pair[0].1 != pair[1].1), "{reported:?}");
}

#[test]
fn commands_are_started_at_a_limited_rate() {
    let mut schedule = ProbeSchedule::default();
    schedule.update(&ledger(100, &HealthCheck { probe: Probe::Command("true".into()), ..tcp() }), at(0));
    let mut started = Vec::new();
    for millis in 0..3000 {
        started.extend(schedule.take_due(at(millis)).into_iter().map(|request| (millis, request)));
    }
    assert_eq!(started.len(), COMMANDS_MAX / 2, "no command has finished, and a part is reserved for other apps");
    assert!(started.windows(2).all(|pair| pair[1].0 - pair[0].0 >= 100), "{started:?}");
    for (_, request) in started {
        schedule.record(&request.task, request.check, ProbeResult::Exited(0), at(3000));
    }
    assert_eq!(schedule.take_due(at(3000)).len(), 1);
}

#[test]
fn an_app_without_responses_does_not_block_the_probes_of_others() {
    let slow = HealthCheck { timeout: Millis::from_secs(86_400), ..tcp() };
    let mut all = ledger(1000, &slow);
    let mut schedule = ProbeSchedule::default();
    schedule.update(&all, at(0));
    let hung = schedule.take_due(at(2000));
    all.tasks.extend(ledger_of("/shop", 50, &tcp()).tasks);
    schedule.update(&all, at(2000));
    let probed = schedule.take_due(at(4000));
    assert!(probed.len() == 50 && probed.iter().all(|request| request.task.as_str().starts_with("shop")), "{}", probed.len());
    assert!(schedule.next_at().is_none(), "no probe is due until another one has finished");
    // Delayed probes run as others finish, and are removed with their tasks.
    probed.iter().for_each(|request| schedule.record(&request.task, 0, ProbeResult::Connected, at(4000)));
    schedule.record(&hung[0].task, 0, ProbeResult::TimedOut, at(4000));
    assert_eq!(schedule.take_due(at(4000)).len(), 1);
    let mut probed: BTreeSet<TaskId> = BTreeSet::new();
    let mut running = hung[1..].to_vec();
    for second in 5.. {
        running.drain(..).for_each(|request| schedule.record(&request.task, 0, ProbeResult::Connected, at(second * 1000)));
        running = schedule.take_due(at(second * 1000));
        probed.extend(running.iter().map(|request| request.task.clone()).filter(|task| task.as_str().starts_with("web")));
        // All except the one with a running probe.
        if probed.len() == 999 {
            break;
        }
        assert!(second < 100, "{} were probed", probed.len());
    }
    schedule.update(&Ledger::default(), at(200_000));
    assert!(schedule.network.due.is_empty() && schedule.network.shares.values().all(|share| share.delayed.is_empty()));
}

#[test]
fn a_task_with_a_kill_request_is_not_probed_any_more() {
    let mut ledger = ledger(2, &tcp());
    let mut schedule = ProbeSchedule::default();
    schedule.update(&ledger, at(0));
    let requests = schedule.take_due(at(1000));
    assert_eq!(requests.len(), 2);
    let first = &requests[0].task;
    ledger.tasks.get_mut(first).unwrap().kill = Some("the app was scaled down".into());
    schedule.update(&ledger, at(1000));
    for request in &requests {
        schedule.record(&request.task, request.check, ProbeResult::Connected, at(1001));
    }
    let reported: Vec<TaskId> = schedule.take_changes(at(1001)).into_iter().map(|(task, _)| task).collect();
    assert_eq!(reported, [requests[1].task.clone()]);
    assert_eq!(schedule.take_due(at(5000)).len(), 1);
}

#[test]
fn a_timeout_after_a_pause_of_the_agent_is_ignored() {
    let mut schedule = ProbeSchedule::default();
    schedule.update(&ledger(1, &tcp()), at(0));
    let request = schedule.take_due(at(1000)).remove(0);
    assert_eq!((request.timeout, request.body_bytes), (Millis(2000), 0));
    schedule.record(&request.task, request.check, ProbeResult::TimedOut, at(60_000));
    assert_eq!(schedule.take_changes(at(60_000)), []);
    let request = schedule.take_due(at(61_000)).remove(0);
    schedule.record(&request.task, request.check, ProbeResult::TimedOut, at(63_000));
    assert_eq!(schedule.take_changes(at(63_000))[0].1.verdict(), Verdict::Failing);
}

#[test]
fn a_status_check_is_reported_when_it_changes_and_has_no_verdict() {
    let mut ledger = ledger(1, &tcp());
    for task in ledger.tasks.values_mut() {
        let mut spec = TaskSpec { checks: Checks::default().into(), ..TaskSpec::clone(&task.spec) };
        spec.options.status_check = Some(Box::new(tcp()));
        task.spec = spec.into();
    }
    let mut schedule = ProbeSchedule::default();
    schedule.update(&ledger, at(0));
    for (result, expect) in [
        (ProbeResult::NotRun, None),
        (ProbeResult::TimedOut, Some(false)),
        (ProbeResult::Failed("refused".into()), None),
        (ProbeResult::Connected, Some(true)),
    ] {
        let steps = (0..10).map(|_| step(&mut schedule, &result).expect("the check goes on"));
        let reports: Vec<Health> = steps.flat_map(|(.., changes)| changes).map(|(_, health)| health).collect();
        let expect = expect.map(|succeeded| Health { status_check: Some(CheckStatus::Tcp(succeeded)), ..Health::default() });
        assert_eq!(reports, Vec::from_iter(expect), "{result:?}");
    }
}

#[test]
fn a_probe_from_before_a_restart_does_not_count_and_the_next_one_follows_it() {
    for (probe, pass) in [(tcp().probe, ProbeResult::Connected), (Probe::Command("true".into()), ProbeResult::Exited(0))] {
        let (mut schedule, running) = (ProbeSchedule::default(), ledger(1, &HealthCheck { probe, ..tcp() }));
        schedule.update(&running, at(0));
        let task = schedule.take_due(at(1000)).remove(0).task;
        schedule.update(&Ledger::default(), at(1100));
        schedule.update(&running, at(1200));
        assert_eq!(schedule.take_due(at(2500)), []);
        schedule.record(&task, 0, pass.clone(), at(2500));
        assert_eq!(schedule.take_changes(at(2500)), []);

        assert_eq!(schedule.take_due(at(2500)).len(), 1);
        schedule.record(&task, 0, pass, at(2500));
        assert_eq!(schedule.take_changes(at(2500))[0].1.verdict(), Verdict::Healthy);
        assert_eq!(schedule.network.due.len() + schedule.commands.due.len(), 1);
        assert!(schedule.network.shares.is_empty() && schedule.commands.shares.is_empty());
    }
}

#[test]
fn a_routed_port_is_probed_until_it_accepts_a_connection() {
    let mut ledger = ledger(1, &tcp());
    for task in ledger.tasks.values_mut() {
        let mut spec = TaskSpec { checks: Checks::default().into(), ..TaskSpec::clone(&task.spec) };
        spec.options.routed_ports = vec![80, 81];
        (task.spec, task.status.as_mut().unwrap().health.closed_ports) = (spec.into(), vec![81]);
    }
    let mut schedule = ProbeSchedule::default();
    schedule.update(&ledger, at(0));
    for _ in 0..100 {
        let (_, requests, changes) = step(&mut schedule, &ProbeResult::Failed("refused".into())).unwrap();
        assert!(requests <= 1 && changes.is_empty(), "a closed port is no failure: {changes:?}");
    }
    let request = schedule.take_due(at(3_600_000)).remove(0);
    assert_eq!(request.probe, Probe::Tcp(Endpoint { port: PortRef::Number(81), address: AddressKind::Node }));
    schedule.record(&request.task, request.check, ProbeResult::Connected, at(3_600_000));
    assert_eq!(schedule.take_changes(at(3_600_000)), [(request.task, Health::default())]);
    assert_eq!(schedule.next_at(), None);
}

#[test]
fn the_end_of_the_settling_time_is_reported_once_while_the_task_runs() {
    let mut ledger = ledger(2, &tcp());
    for task in ledger.tasks.values_mut() {
        let mut spec = TaskSpec { checks: Checks::default().into(), ..TaskSpec::clone(&task.spec) };
        spec.options.settling = Some(Millis(5000));
        (task.spec, task.status.as_mut().unwrap().health.is_settling) = (spec.into(), true);
    }
    // The agent starts when the tasks have run for a second, and then one of them fails.
    let mut schedule = ProbeSchedule::default();
    schedule.update(&ledger, at(1000));
    ledger.tasks.values_mut().next().unwrap().status.as_mut().unwrap().state = TaskState::Failed;
    schedule.update(&ledger, at(2000));
    assert_eq!((schedule.take_changes(at(4999)), schedule.next_at()), (vec![], Some(at(5000).monotonic)));
    assert_eq!(schedule.take_changes(at(5000)), [(ledger.tasks.keys().last().unwrap().clone(), Health::default())]);
    assert_eq!(schedule.next_at(), None);
}
