//! Tests for parents, for updates of a definition, for a start in the past, and for leases.

use super::*;
use crate::decide::liveness::{self, Expunge, contact_deadline};
use crate::model::cluster::agent::{Cordon, Drain};
use crate::model::time::Now;
use crate::requests::job_change::plan_set;
use std::time::Duration;

/// The quick one of three parents fails once. Its next success belongs to the next cycle, those of the others to the last one.
#[test]
fn a_success_does_not_count_after_the_parent_has_started_again() {
    for (version, expect) in [
        (ClusterVersion(2), "12:00:12. 12:01:12r"),
        // The old behaviour, so that masters of both versions get the same state from the log of the first.
        (ClusterVersion(1), "12:00:12. 12:01:01r"),
    ] {
        let every_30s = |text: &str| Job { retries: 0, ..job(text, every("R/2024-05-01T12:00:00Z/PT30S")) };
        let parents = ["slow", "slower", "quick"];
        let mut cluster = TestCluster::with(&[&parents.map(every_30s)[..], &[job("merge", after(&parents))]].concat());
        cluster.state.version = version;
        for cycle in 0..3 {
            cluster.pass(1);
            cluster.terminate("quick", if cycle == 1 { TaskState::Failed } else { TaskState::Finished });
            cluster.pass(11);
            cluster.terminate("slow", TaskState::Finished);
            cluster.terminate("slower", TaskState::Finished);
            if cycle == 0 {
                cluster.terminate("merge", TaskState::Finished);
            }
            cluster.pass(18);
        }
        assert_eq!(cluster.runs("merge"), expect, "{version:?}");
    }
}

/// Each run of the first job finishes when its next one is due, so that the job and its dependents start in the same decision.
#[test]
fn dependents_of_a_job_without_pauses_run() {
    let orders = [["a", "b", "c"], ["a", "c", "b"], ["b", "a", "c"], ["b", "c", "a"], ["c", "a", "b"], ["c", "b", "a"]];
    for (names, (concurrent, seconds)) in orders.into_iter().flat_map(|names| [(names, (false, 70)), (names, (true, 60))]) {
        let [extract, load, report] = names;
        let each_minute = Job { concurrent, ..job(extract, every("R/2024-05-01T12:00:00Z/PT1M")) };
        let mut cluster = TestCluster::with(&[each_minute, job(load, after(&[extract])), job(report, after(&[load]))]);
        cluster.decide();
        for _ in 0..4 {
            cluster.now = cluster.now + Millis::from_secs(seconds);
            let tasks: Vec<TaskId> = names.iter().flat_map(|name| cluster.tasks(name)).collect();
            tasks.iter().for_each(|task| cluster.terminate_task(task, TaskState::Finished));
            cluster.decide();
        }
        let runs = names.map(|name| cluster.runs(name).split(' ').count());
        assert_eq!(runs, [5, 4, 3], "{names:?}, concurrent: {concurrent}");
    }
}

#[test]
fn cron_lines_and_repeats_that_wait_start_with_the_next_slot() {
    let daily = |schedule: &str| job("daily", every(schedule));
    for (schedule, past_start, expect) in [
        ("R/2024-01-01T11:30:00Z/P1D", PastStart::Runs, "2024-05-01T11:30:00.000Z"),
        ("R/2024-01-01T11:30:00Z/P1D", PastStart::Waits, "2024-05-02T11:30:00.000Z"),
        ("30 11 * * *", PastStart::Runs, "2024-05-02T11:30:00.000Z"),
        ("OnCalendar=11:30", PastStart::Runs, "2024-05-02T11:30:00.000Z"),
        ("0 12 * * *", PastStart::Runs, "2024-05-01T12:00:00.000Z"),
    ] {
        let mut cluster = TestCluster::new();
        cluster.put_with(daily(schedule), past_start);
        assert_eq!(cluster.record("daily").next, Some(at(expect)), "{schedule} {past_start:?}");
    }
    // An update shortly after the new time has passed.
    for (schedule, past_start, expect) in [
        ("R/2024-01-01T11:59:30Z/P1D", PastStart::Runs, "2024-05-01T11:59:30.000Z"),
        ("R/2024-01-01T11:59:30Z/P1D", PastStart::Waits, "2024-05-02T11:59:30.000Z"),
        ("59 11 * * *", PastStart::Runs, "2024-05-02T11:59:00.000Z"),
    ] {
        let mut cluster = TestCluster::new();
        cluster.put_with(daily("0 3 * * *"), past_start);
        cluster.put_with(daily(schedule), past_start);
        assert_eq!(cluster.record("daily").next, Some(at(expect)), "{schedule} {past_start:?}");
    }
}

/// `drover apply` with an unchanged file must not run a job again.
#[test]
fn applying_the_same_definition_does_not_change_a_finished_job() {
    for end in [TaskState::Finished, TaskState::Failed] {
        let once = Job { retries: 0, ..job("once", every("R1//PT1H")) };
        let mut cluster = TestCluster::new();
        cluster.put_with(once.clone(), PastStart::Waits);
        cluster.decide();
        cluster.terminate("once", end);
        cluster.now = cluster.now + Millis::from_secs(30);
        let read_again = schedule::parse("R1//PT1H", "", cluster.now).unwrap();
        let again = Job { trigger: Trigger::Schedule(read_again), disabled: cluster.entry("once").job.disabled, ..once };
        assert_eq!(plan_set(&cluster.state, vec![again.clone()], &BTreeSet::new(), 10, cluster.now), Ok(vec![None]), "{end:?}");
        // Even if the file enables the job, it has no slot left.
        cluster.put_with(Job { disabled: false, ..again }, PastStart::Waits);
        cluster.decide();
        assert_eq!(cluster.runs("once"), "12:00:00.", "{end:?}");
    }
}

#[test]
fn a_cron_job_runs_at_its_slots_and_catches_up_with_one_run() {
    let mut cluster = TestCluster::with(&[job("tick", every("* * * * *"))]);
    cluster.decide();
    assert_eq!(cluster.runs("tick"), "12:00:00r");
    cluster.terminate("tick", TaskState::Finished);
    cluster.pass(60);
    cluster.terminate("tick", TaskState::Finished);
    assert_eq!(cluster.runs("tick"), "12:00:00. 12:01:00.");
    cluster.outage(600);
    cluster.terminate("tick", TaskState::Finished);
    cluster.terminate("tick", TaskState::Finished);
    assert_eq!(
        cluster.runs("tick"),
        "12:00:00. 12:01:00. 12:09:00. 12:10:00. 12:11:00r",
        "of the slots that are too late, only the newest runs"
    );
}

const TIMEOUT: Millis = Millis::from_secs(15);

/// The state in which the cluster's task is expunged at `now`, if it is. The last contact with its agent was at zero.
fn expunged(cluster: &TestCluster, now: Now) -> Option<TaskState> {
    let task = cluster.state.tasks.values().next()?;
    match liveness::decide(&cluster.state, task, Duration::ZERO, TIMEOUT, now, now.time.into()) {
        Expunge::Now(Command::ExpungeTask { state, .. }) => Some(state),
        _ => None,
    }
}

/// Seconds from the announcement of an agent that it stops until the masters expunge its tasks.
#[test]
fn a_run_continues_while_its_agent_is_stopped_and_stops_with_its_machine() {
    for (concurrent, absence, expect) in [
        // The lease of an announced absence starts at its end: 600 + 52.5 + 300 + 10 + 5.
        (false, Some(600), 968),
        // SIGTERM to SIGKILL, and slack.
        (false, None, 15),
        (true, Some(600), 645),
        (true, None, 0),
    ] {
        let mut etl = job("etl", every("R1//P"));
        etl.concurrent = concurrent;
        let mut cluster = TestCluster::with(&[etl]);
        cluster.decide();
        let agent = AgentId::new("a1");
        let absence = absence.map(Millis::from_secs);
        cluster.apply(Command::MarkAgentAbsent { agent: agent.clone(), absence, at: at(START) });
        let expunged_after = (0..1000).find(|second| {
            let now = Now { time: at(START) + Millis::from_secs(*second), monotonic: Duration::from_secs(*second) };
            let is_expunged = expunged(&cluster, now).is_some();
            let known = &cluster.state.agents[&agent];
            if known.tasks_count_as_running() && contact_deadline(known, Duration::ZERO, TIMEOUT) <= now.monotonic {
                cluster.apply(Command::MarkAgentUnreachable { agent: agent.clone(), at: now.time });
            }
            is_expunged
        });
        assert_eq!(expunged_after, Some(expect), "concurrent {concurrent}, absence {absence:?}");
    }
}

/// Its node may reconnect and report that the run has finished.
#[test]
fn a_run_that_is_killed_for_a_drain_is_not_lost_earlier_than_others() {
    let mut etl = job("etl", every("R1//P"));
    etl.concurrent = true;
    let mut cluster = TestCluster::with(&[etl]);
    cluster.decide();
    let (agent, since) = (AgentId::new("a1"), at(START));
    let cordon = Some(Box::new(Cordon { since, drain: Some(Drain { since, deadline: since }) }));
    cluster.apply(Command::CordonAgent { agent: agent.clone(), cordon, at: since });
    let task = cluster.tasks("etl").remove(0);
    cluster.apply(Command::KillDrained { task, why: "its node is drained".into(), at: since });
    cluster.apply(Command::MarkAgentUnreachable { agent, at: since });
    let expunged_after = |second| {
        let now = Now { time: since + Millis::from_secs(second), monotonic: Duration::from_secs(second) };
        expunged(&cluster, now)
    };
    assert_eq!([29, 30].map(expunged_after), [None, Some(TaskState::Lost)]);
}

/// Seconds from the last contact with a node until the masters expunge its task, and the state of the task.
#[test]
fn the_next_run_waits_until_an_unreachable_node_has_killed_the_last() {
    let two_hours = Millis::from_secs(7200);
    for (concurrent, lease_s, is_stopped, clock_step, expect) in [
        // 3½ timeouts of 15 s until the node notices, its lease, SIGTERM to SIGKILL, and a reserve: 52.5 + 300 + 10 + 5.
        (false, None, false, Millis(0), (368, TaskState::Lost)),
        (false, Some(600), false, Millis(0), (668, TaskState::Lost)),
        (false, None, true, Millis(0), (368, TaskState::Killed)),
        (false, None, false, two_hours, (368, TaskState::Lost)),
        // Runs of a concurrent job may overlap.
        (true, None, false, Millis(0), (45, TaskState::Lost)),
        (true, None, true, Millis(0), (15, TaskState::Killed)),
    ] {
        let mut etl = job("etl", every("R1//P"));
        (etl.concurrent, etl.lease) = (concurrent, lease_s.map(Millis::from_secs));
        let mut cluster = TestCluster::with(&[etl]);
        cluster.decide();
        let agent = AgentId::new("a1");
        let unreachable_at = at(START) + Millis::from_secs(15);
        cluster.apply(Command::MarkAgentUnreachable { agent, at: unreachable_at });
        if is_stopped {
            let task = cluster.tasks("etl").remove(0);
            cluster.apply(Command::KillTask { task, why: "an operator asked for it".into(), at: unreachable_at });
        }
        let expunged_after = (15..1000).find_map(|second| {
            let time = at(START) + Millis::from_secs(second) + clock_step;
            let now = Now { time, monotonic: Duration::from_secs(second) };
            expunged(&cluster, now).map(|state| (second, state))
        });
        assert_eq!(expunged_after, Some(expect), "concurrent {concurrent}, lease {lease_s:?}, stopped {is_stopped}");
    }
}
