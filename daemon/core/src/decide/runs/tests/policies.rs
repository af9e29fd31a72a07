//! The policies that need no placement. `leader::tests::policies` has pools and `everyNode`.

use super::*;
use crate::model::event::EventKind;
use crate::model::jobs::job::{ATTEMPTS_KEPT, AttemptReport, SkipReason, StopReason};
use crate::model::jobs::job_policies::{Missed, Overlap, Policies, RunOn};
use crate::requests::job_change::{Children, plan_kill, plan_remove};
use TaskState::{Failed, Finished, Killed, Lost};

const SECOND: Millis = Millis::from_secs(1);

fn seconds(seconds: u64) -> Millis {
    Millis::from_secs(seconds)
}

/// Runs every ten seconds from 12:00:10.
fn tick(change: impl FnOnce(&mut Policies)) -> Job {
    let mut tick = Job { retries: 0, epsilon: seconds(6), ..job("tick", every("R/2024-05-01T12:00:10Z/PT10S")) };
    change(&mut tick.policies);
    tick
}

fn child(text: &str, parents: &[&str], run_on: RunOn) -> Job {
    Job { retries: 0, policies: Policies { run_on, ..Policies::default() }.into(), ..job(text, after(parents)) }
}

fn also(texts: &[&str]) -> Vec<schedule::Schedule> {
    texts.iter().map(|text| schedule::parse(text, "", at(START)).unwrap()).collect()
}

impl TestCluster {
    /// The skipped slots: reason, minute and second of the first and the last, count.
    fn skips(&self) -> String {
        let short = |slot: Timestamp| slot.to_string()[14..19].to_owned();
        let skips = self.events.iter().filter_map(|event| match event {
            EventKind::SlotsSkipped(slots) => {
                Some(format!("{:?} {}-{} ({})", slots.reason, short(slots.first), short(slots.last), slots.count))
            }
            _ => None,
        });
        skips.collect::<Vec<_>>().join(", ")
    }

    fn last_finished(&self) -> &Run {
        let finished = self.events.iter().rev().find_map(|event| match event {
            EventKind::RunChanged(run) if !run.is_live() => Some(&**run),
            _ => None,
        });
        finished.expect("a run has finished")
    }

    fn call_back(&mut self, task: &TaskId, code: i32) -> Result<bool, ReportError> {
        let command = report(&self.state, task, AttemptReport::Ended { code }, self.now)?;
        let is_new = command.is_some();
        command.into_iter().for_each(|command| self.apply(command));
        self.decide();
        Ok(is_new)
    }
}

#[test]
fn after_an_outage_the_policies_choose_the_slots() {
    use {Missed::*, Overlap::*};
    // At 12:00:55 the slots from :10 to :40 are missed, and that of :50 is in time. Each run finishes immediately.
    for (missed, overlap, deadline, runs, skips) in [
        (Latest, Wait, None, "12:00:40. 12:00:50.", "Missed 00:10-00:30 (3)"),
        (Missed::Skip, Wait, None, "12:00:50.", "Missed 00:10-00:40 (4)"),
        (All, Wait, None, "12:00:20. 12:00:30. 12:00:40. 12:00:50.", "Missed 00:10-00:10 (1)"),
        (All, Wait, Some(25), "12:00:30. 12:00:40. 12:00:50.", "Missed 00:10-00:10 (1), Deadline 00:20-00:20 (1)"),
        (Latest, Wait, Some(4), "", "Missed 00:10-00:30 (3), Deadline 00:40-00:50 (2)"),
        (Latest, Overlap::Skip, None, "12:00:40.", "Missed 00:10-00:30 (3), Overlap 00:50-00:50 (1)"),
        (Latest, Replace, None, "12:00:50.", "Missed 00:10-00:30 (3), Overlap 00:40-00:40 (1)"),
        (All, Overlap::Skip, None, "12:00:20. 12:00:30. 12:00:40. 12:00:50.", "Missed 00:10-00:10 (1)"),
        (All, Replace, None, "12:00:20. 12:00:30. 12:00:40. 12:00:50.", "Missed 00:10-00:10 (1)"),
    ] {
        let start_deadline = deadline.map(seconds);
        let policies = Policies { missed, missed_max: Some(3), overlap, start_deadline, ..Policies::default() };
        let mut cluster = TestCluster::with(&[Job { policies: policies.into(), ..tick(|_| {}) }]);
        cluster.outage(55);
        while !cluster.tasks("tick").is_empty() {
            cluster.terminate("tick", Finished);
        }
        assert_eq!((&*cluster.runs("tick"), &*cluster.skips()), (runs, skips), "{missed:?} {overlap:?} {deadline:?}");
    }
}

#[test]
fn a_backlog_ends_although_its_runs_are_longer_than_the_period() {
    let mut cluster = TestCluster::with(&[tick(|policies| {
        (policies.missed, policies.missed_max, policies.overlap) = (Missed::All, Some(3), Overlap::Skip);
    })]);
    cluster.outage(35);
    for _ in 0..3 {
        cluster.pass(50);
        cluster.terminate("tick", Finished);
    }
    assert_eq!(cluster.runs("tick"), "12:00:10. 12:00:20. 12:00:30.");
    cluster.pass(5);
    assert_eq!(cluster.runs("tick"), "12:00:10. 12:00:20. 12:00:30. 12:03:10r");
    assert_eq!(cluster.record("tick").backlog_until, None);
}

#[test]
fn a_run_on_an_unreachable_node_says_so() {
    let mut cluster = TestCluster::with(&[tick(|_| {})]);
    cluster.pass(10);
    cluster.apply(Command::MarkAgentUnreachable { agent: AgentId::new("a1"), at: cluster.now });
    let run = cluster.state.runs.values().next().unwrap();
    assert_eq!(wait_of(&cluster.state, run), Some(Wait::Unreachable("n1".into())));
}

#[test]
fn enabling_a_job_ends_a_requested_skip() {
    let mut cluster = TestCluster::with(&[tick(|_| {})]);
    cluster.apply(skip_next(&cluster.state, &name("tick"), Some(at("2062-01-06T00:00:00Z")), cluster.now).unwrap());
    cluster.pass(15);
    cluster.change("tick", |job| job.disabled = true);
    cluster.change("tick", |job| job.disabled = false);
    cluster.pass(5);
    assert_eq!((&*cluster.runs("tick"), &cluster.record("tick").last_skipped), ("12:00:20r", &None));
}

#[test]
fn a_run_on_request_and_the_slot_of_that_millisecond_both_start() {
    let mut cluster = TestCluster::with(&[Job { concurrent: true, ..tick(|_| {}) }]);
    cluster.now = cluster.now + seconds(10);
    cluster.run_now("tick");
    let causes: Vec<Cause> = cluster.state.runs.values().map(|run| run.cause).collect();
    assert_eq!(causes, [Cause::Manual, Cause::Slot]);
}

#[test]
fn a_cluster_without_records_passes_missed_slots_with_the_start() {
    let mut cluster = TestCluster::with(&[tick(|_| {}), child("load", &["tick"], RunOn::Success)]);
    cluster.state.version = ClusterVersion(11);
    cluster.outage(47);
    cluster.terminate("tick", Failed);
    cluster.pass(3);
    cluster.outage(1);
    cluster.terminate("tick", Finished);
    assert_eq!((cluster.runs("tick"), cluster.runs("load")), ("12:00:40. 12:00:50.".into(), "12:00:51r".into()));
    let stored = serde_json::to_string(&(&cluster.state, &cluster.events)).unwrap();
    for member in ["kipped", "due_at", "attempts", "parent_slots", "policies", "excused"] {
        assert!(!stored.contains(member), "{member} in {stored}");
    }
}

#[test]
fn ten_years_of_slots_are_skipped_without_visiting_them() {
    let years = 3650 * 86_400;
    for (more, least) in [(vec![], years - 1006), (also(&["OnCalendar=*:*:*", "* * * * *"]), years - 1007)] {
        let mut tick =
            tick(|policies| (policies.missed, policies.missed_max, policies.more_schedules) = (Missed::All, Some(1000), more));
        tick.trigger = every("R/2024-05-01T12:00:01Z/PT1S");
        let mut cluster = TestCluster::with(&[tick]);
        cluster.outage(years + 1);
        assert!(cluster.record("tick").last_skipped.as_ref().unwrap().count >= least);
        assert_eq!(cluster.record("tick").last_slot, Some(cluster.now - seconds(1006)));
    }
}

#[test]
fn slots_during_a_run_are_skipped_unless_it_has_just_ended() {
    let mut cluster = TestCluster::with(&[tick(|policies| policies.overlap = Overlap::Skip)]);
    cluster.pass(35);
    assert_eq!(cluster.skips(), "Overlap 00:20-00:20 (1), Overlap 00:30-00:30 (1)");
    cluster.terminate_task(&cluster.tasks("tick")[0], Finished);
    cluster.outage(5);
    assert_eq!(cluster.runs("tick"), "12:00:10. 12:00:40r");
}

#[test]
fn a_replaced_run_is_neither_retried_nor_a_failure_and_its_successor_waits_for_it() {
    for end in [Killed, Failed, Lost] {
        let tick = Job { retries: 3, ..tick(|policies| policies.overlap = Overlap::Replace) };
        let mut cluster = TestCluster::with(&[tick, child("clean", &["tick"], RunOn::Always)]);
        cluster.pass(32);
        assert_eq!(cluster.runs("tick"), "12:00:10r");
        assert!(cluster.state.tasks[&cluster.tasks("tick")[0]].kill.is_some());
        cluster.terminate("tick", end);
        assert_eq!((&*cluster.runs("tick"), &*cluster.runs("clean")), ("12:00:10. 12:00:30r", ""), "{end:?}");
        assert_eq!((cluster.last_finished().stopped, cluster.record("tick").error_count), (Some(StopReason::Replaced), 0));
        assert_eq!(cluster.skips(), "Overlap 00:20-00:20 (1)");
    }
}

#[test]
fn a_slot_that_waits_for_a_run_is_skipped_at_its_deadline() {
    let mut cluster = TestCluster::with(&[tick(|policies| policies.start_deadline = Some(seconds(3)))]);
    cluster.pass(23);
    assert_eq!(cluster.skips(), "");
    cluster.now = cluster.decide().unwrap();
    cluster.decide();
    assert_eq!((cluster.now, &*cluster.skips()), (at("2024-05-01T12:00:23.001Z"), "Deadline 00:20-00:20 (1)"));
}

#[test]
fn retries_back_off_up_to_a_limit_and_each_attempt_is_recorded() {
    let policies = Policies { retry_backoff_milli: Some(2500), retry_delay_max: Some(seconds(1000)), ..Policies::default() };
    let mut cluster = TestCluster::with(&[Job { retries: 24, policies: policies.into(), ..job("etl", after(&[])) }]);
    cluster.run_now("etl");
    let mut delays = Vec::new();
    for _ in 0..24 {
        cluster.terminate("etl", Failed);
        let wake = cluster.decide().expect("the retry waits");
        delays.push(wake.since(cluster.now).0);
        cluster.now = wake;
        cluster.decide();
    }
    assert_eq!(delays[..6], [60_000, 150_000, 375_000, 937_500, 1_000_000, 1_000_000]);
    cluster.terminate("etl", Finished);
    let attempts = &cluster.last_finished().attempts;
    let task = |attempt| TaskId::of_run(&name("etl"), at(START).0, attempt);
    assert_eq!((attempts.len(), &attempts[0].task, &attempts[1].task), (ATTEMPTS_KEPT, &task(0), &task(6)));
    assert_eq!(attempts.last().unwrap().state, Finished);
    assert_eq!(cluster.record("etl").history[0].attempts, []);
}

#[test]
fn consecutive_failures_disable_a_job_and_enabling_counts_again() {
    let mut cluster = TestCluster::with(&[tick(|policies| policies.disable_after = Some(2))]);
    for ends in [&[Failed, Finished, Failed, Killed, Failed][..], &[Failed, Failed]] {
        for end in ends {
            assert_eq!((cluster.entry("tick").job.disabled, cluster.record("tick").disabled_after), (false, None));
            cluster.pass(10);
            cluster.terminate("tick", *end);
        }
        assert_eq!((cluster.entry("tick").job.disabled, cluster.record("tick").disabled_after), (true, Some(2)));
        cluster.change("tick", |job| job.disabled = false);
    }
    assert_eq!(cluster.skips(), "");
}

#[test]
fn a_spread_larger_than_the_period_delays_every_slot_and_loses_none() {
    let tick = Job { concurrent: true, ..tick(|policies| policies.spread = Some(seconds(3600))) };
    let delay = tick.start_delay();
    assert!((seconds(30)..seconds(3600)).contains(&delay), "{delay:?}");
    let mut cluster = TestCluster::with(&[tick]);
    cluster.pass(delay.0 / 1000 + 31);
    assert_eq!((&*cluster.runs("tick"), &*cluster.skips()), ("12:00:10r 12:00:20r 12:00:30r", ""));
    assert!(cluster.state.runs.values().all(|run| run.queued_at == run.slot + delay && run.due() == run.queued_at));
}

#[test]
fn similar_names_are_spread_evenly() {
    let mut minutes = [0; 10];
    for number in 0..1000 {
        let job = Job { name: name(&format!("backup-{number}")), ..tick(|policies| policies.spread = Some(seconds(600))) };
        minutes[(job.start_delay().0 / 60_000) as usize] += 1;
    }
    assert!(minutes.iter().all(|count| (65..=135).contains(count)), "{minutes:?}");
}

#[test]
fn several_schedules_are_their_union_and_survive_an_update() {
    let mut cluster =
        TestCluster::with(&[Job { concurrent: true, ..tick(|policies| policies.more_schedules = also(&["R//PT15S"])) }]);
    cluster.pass(22);
    // The empty start is read again as the time of the update.
    let again = schedule::parse("R//PT15S", "", cluster.now).unwrap();
    cluster.change("tick", |job| job.policies.more_schedules = vec![again]);
    cluster.pass(9);
    assert_eq!(cluster.runs("tick"), "12:00:00r 12:00:10r 12:00:15r 12:00:20r 12:00:30r");
    cluster.outage(66);
    assert_eq!(cluster.skips(), "Missed 00:40-01:20 (7)");
    cluster.change("tick", |job| job.policies.more_schedules.clear());
    assert_eq!(cluster.record("tick").next, Some(at("2024-05-01T12:01:40Z")));
}

#[test]
fn skipped_slots_do_not_count_for_a_finite_schedule() {
    let twice = Job { trigger: every("R2/2024-05-01T12:00:10Z/PT10S"), ..tick(|policies| policies.missed = Missed::Skip) };
    let mut cluster = TestCluster::with(&[twice]);
    cluster.outage(39);
    for _ in 0..2 {
        cluster.pass(10);
        cluster.terminate("tick", Finished);
    }
    assert_eq!((&*cluster.runs("tick"), cluster.entry("tick").job.disabled), ("12:00:40. 12:00:50.", true));
}

#[test]
fn a_requested_skip_is_not_undone_by_an_update_that_was_planned_before() {
    let mut cluster = TestCluster::with(&[tick(|_| {}), job("load", after(&["tick"]))]);
    let plan =
        |cluster: &TestCluster, job, until: Option<&str>| skip_next(&cluster.state, &name(job), until.map(at), cluster.now);
    let next = cluster.record("tick").next;
    assert_eq!(plan(&cluster, "load", None), Err(SkipError::NoSlot));
    assert_eq!(plan(&cluster, "tick", Some("2024-05-01T12:00:09Z")), Err(SkipError::NoneUntil { next: next.unwrap() }));
    let (job, stale) = (cluster.entry("tick").job.clone(), plan(&cluster, "tick", None).unwrap());
    cluster.apply(plan(&cluster, "tick", Some("2024-05-01T12:00:30Z")).unwrap());
    assert!(cluster.state.apply(&stale).result.is_err());
    let based_on = Some(job.changed_at);
    cluster.apply(Command::PutJob {
        job: Box::new(job),
        next,
        remaining: None,
        based_on,
        ownership: None,
        pending: None,
        at: cluster.now,
    });
    cluster.pass(40);
    assert_eq!((&*cluster.runs("tick"), &*cluster.skips()), ("12:00:40r", "Requested 00:10-00:30 (3)"));
}

#[test]
fn children_follow_the_results_that_they_name() {
    let children = [("success", RunOn::Success), ("failure", RunOn::Failure), ("always", RunOn::Always)];
    for (a, b, soft_error, started) in [
        (Finished, Some(Finished), false, "success always"),
        (Failed, Some(Finished), false, "failure always"),
        (Failed, Some(Finished), true, "success failure always"),
        (Failed, None, false, "failure"),
        (Finished, None, false, ""),
        (Killed, Some(Finished), false, "always"),
    ] {
        let mut cluster = TestCluster::with(&["a", "b"].map(|parent| Job { soft_error, ..child(parent, &[], RunOn::Success) }));
        children.iter().for_each(|(text, run_on)| cluster.put(child(text, &["a", "b"], *run_on)));
        cluster.run_now("a");
        cluster.run_now("b");
        cluster.terminate("a", a);
        b.into_iter().for_each(|b| cluster.terminate("b", b));
        let running: Vec<&str> =
            children.iter().map(|(text, _)| *text).filter(|text| !cluster.tasks(text).is_empty()).collect();
        assert_eq!(running.join(" "), started, "{a:?} {b:?} {soft_error}");
    }
}

#[test]
fn a_chain_has_the_newest_slot_of_its_roots() {
    let late = job("late", every("R/2024-05-01T12:00:12Z/P1D"));
    let chain =
        [tick(|_| {}), late, child("load", &["tick", "late"], RunOn::Success), child("report", &["load"], RunOn::Success)];
    let mut cluster = TestCluster::with(&chain);
    cluster.pass(14);
    cluster.terminate("late", Finished);
    cluster.terminate("tick", Finished);
    cluster.pass(1);
    cluster.terminate("load", Failed);
    cluster.pass(1);
    cluster.apply(Command::MarkJobSuccess { job: name("load"), at: cluster.now });
    cluster.decide();
    assert_eq!((&*cluster.runs("load"), &*cluster.runs("report")), ("12:00:12.", "12:00:12r"));
    let env = serde_json::to_value(&cluster.state.tasks[&cluster.tasks("report")[0]].spec.env).unwrap();
    assert_eq!(env["DROVER_JOB_SLOT"], "2024-05-01T12:00:12.000Z");
    assert_eq!(env["CHRONOS_JOB_RUN_TIME"], cluster.now.0.to_string());
}

#[test]
fn a_child_that_is_busy_skips_or_replaces() {
    for (overlap, runs, skips) in [
        (Overlap::Wait, "12:00:10. 12:00:20r", ""),
        (Overlap::Skip, "12:00:10.", "Overlap 00:20-00:20 (1)"),
        (Overlap::Replace, "12:00:10. 12:00:20r", ""),
    ] {
        let mut load = child("load", &["tick"], RunOn::Success);
        load.policies.overlap = overlap;
        let mut cluster = TestCluster::with(&[tick(|_| {}), load]);
        for _ in 0..2 {
            cluster.pass(10);
            cluster.terminate("tick", Finished);
        }
        assert_eq!(cluster.state.tasks[&cluster.tasks("load")[0]].kill.is_some(), overlap == Overlap::Replace);
        cluster.terminate("load", Killed);
        assert_eq!((&*cluster.runs("load"), &*cluster.skips()), (runs, skips), "{overlap:?}");
    }
}

#[test]
fn the_handler_of_a_failure_does_not_inherit_a_schedule() {
    let tick = tick(|policies| policies.more_schedules = also(&["@daily"]));
    let mut cluster =
        TestCluster::with(&[tick, child("page", &["tick"], RunOn::Failure), child("clean", &["tick"], RunOn::Always)]);
    cluster.apply(plan_remove(&cluster.state, &name("tick"), Children::Inherit, cluster.now).unwrap());
    let (page, clean) = (&cluster.entry("page").job, &cluster.entry("clean").job);
    assert_eq!((page.is_on_request(), &*page.policies), (true, &Policies::default()));
    assert_eq!((clean.schedules().count(), clean.policies.run_on), (2, RunOn::Success));
}

fn with_async_run(run_time_max: Option<Millis>, retries: u32) -> (TestCluster, TaskId) {
    let policies = Policies { is_async: true, ..Policies::default() };
    let mut cluster = TestCluster::with(&[Job {
        retries,
        retry_delay: SECOND,
        run_time_max,
        policies: policies.into(),
        ..job("etl", after(&[]))
    }]);
    cluster.run_now("etl");
    let task = cluster.tasks("etl").remove(0);
    (cluster, task)
}

#[test]
fn an_async_attempt_succeeds_if_its_process_and_its_callback_do() {
    for (process, code, is_early, expect) in [
        (Finished, 0, false, Finished),
        (Finished, 0, true, Finished),
        (Finished, 3, false, Failed),
        (Finished, 3, true, Failed),
        (Failed, 0, true, Failed),
    ] {
        let (mut cluster, task) = with_async_run(None, 0);
        if !is_early {
            cluster.terminate("etl", process);
            cluster.pass(86_400);
            let run = cluster.state.run_of_task(&task).expect("it waits");
            assert_eq!(wait_of(&cluster.state, run), Some(Wait::Callback { task: task.clone(), until: None }));
        }
        assert_eq!(cluster.call_back(&task, code), Ok(true));
        if is_early {
            cluster.terminate("etl", process);
        }
        let run = cluster.last_finished();
        assert_eq!((&run.state, run.attempts[0].state), (&RunState::Done { state: expect, at: cluster.now }, expect));
        assert_eq!(
            (cluster.call_back(&task, code), cluster.call_back(&task, 9)),
            (Ok(false), Err(ReportError::Contradicts(code)))
        );
    }
}

#[test]
fn a_missing_callback_leads_to_a_retry_and_a_kill_ends_the_wait() {
    let (mut cluster, first) = with_async_run(Some(seconds(30)), 5);
    cluster.terminate("etl", Finished);
    cluster.pass(30);
    assert_eq!(cluster.tasks("etl"), []);
    cluster.pass(1);
    assert_eq!(cluster.call_back(&first, 0), Err(ReportError::Unknown));
    let second = cluster.tasks("etl").remove(0);
    for elements in [5, 7] {
        cluster.apply(report(&cluster.state, &second, AttemptReport::Progress { elements }, cluster.now).unwrap().unwrap());
    }
    cluster.terminate("etl", Finished);
    plan_kill(&cluster.state, &name("etl"), "test", cluster.now)
        .unwrap()
        .into_iter()
        .for_each(|command| cluster.apply(command));
    cluster.decide();
    let run = cluster.last_finished();
    assert_eq!((&run.state, run.elements), (&RunState::Done { state: Killed, at: cluster.now }, Some(12)));
    assert_eq!(run.attempts[0].reason, "its callback did not arrive within maxCompletionTime");
}

#[test]
fn the_id_of_an_early_run_is_not_used_again_after_the_clock_was_set_back() {
    let mut cluster = TestCluster::with(&[job("etl", after(&[]))]);
    let (created_at, later) = (cluster.now, u64::from(cluster.state.bounds.run_history) + 5);
    let mut tasks = Vec::new();
    for number in 0..later + 5 {
        cluster.now = created_at + Millis(if number == 0 { later } else { 0 });
        cluster.run_now("etl");
        let task = cluster.tasks("etl").remove(0);
        assert!(!tasks.contains(&task), "{task}");
        tasks.push(task);
        cluster.terminate("etl", Finished);
    }
}

#[test]
fn a_killed_async_run_counts_for_always_however_its_attempt_terminates() {
    for state in [Failed, Finished, Killed, Lost] {
        for (retries, is_kill_first) in [(0, false), (0, true), (5, false), (5, true)] {
            let (mut cluster, task) = with_async_run(None, retries);
            cluster.put(child("clean", &["etl"], RunOn::Always));
            let mut kills = plan_kill(&cluster.state, &name("etl"), "test", cluster.now).unwrap();
            if is_kill_first {
                kills.drain(..).for_each(|command| cluster.apply(command));
            }
            cluster.terminate_task(&task, state);
            cluster.decide();
            kills.iter().for_each(|late| _ = cluster.state.apply(late));
            cluster.decide();
            assert_eq!(cluster.tasks("clean").len(), 1, "{state:?} {retries} {is_kill_first}");
        }
    }
}

#[test]
fn an_async_run_is_killed_although_its_process_ends_before_the_kill_arrives() {
    for (process, state) in [(Finished, Killed), (Failed, Failed), (Lost, Lost)] {
        let (mut cluster, _) = with_async_run(None, 5);
        cluster.put(child("clean", &["etl"], RunOn::Always));
        let kills = plan_kill(&cluster.state, &name("etl"), "test", cluster.now).unwrap();
        kills.into_iter().for_each(|command| cluster.apply(command));
        cluster.terminate("etl", process);
        assert_eq!(cluster.last_finished().state, RunState::Done { state, at: cluster.now });
        assert_eq!(cluster.tasks("clean").len(), 1, "{process:?}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 192, ..ProptestConfig::default() })]

    /// Whatever the policies and the incidents, the runs and the skipped ranges cover the slots without a gap and without a repeat.
    #[test]
    fn each_slot_is_run_or_skipped_exactly_once(
        incidents in prop::collection::vec(any_incident(), 1..30),
        missed in prop::sample::select(vec![Missed::Latest, Missed::Skip, Missed::All]),
        overlap in prop::option::of(prop::sample::select(vec![Overlap::Wait, Overlap::Skip, Overlap::Replace])),
        deadline in prop::option::of(1u64..100),
        spread in prop::option::of(1u64..100),
        has_two in any::<bool>(),
    ) {
        let policies = Policies {
            missed,
            missed_max: Some(3),
            overlap: overlap.unwrap_or_default(),
            start_deadline: deadline.map(seconds),
            spread: spread.map(seconds),
            more_schedules: also(if has_two { &["R/2024-05-01T12:00:30Z/PT45S"] } else { &[] }),
            ..Policies::default()
        };
        let trigger = every("R/2024-05-01T12:00:30Z/PT30S");
        let tested = Job { concurrent: overlap.is_none(), epsilon: seconds(20), policies: policies.into(), ..job("job", trigger) };
        let mut trial = Trial { cluster: TestCluster::with(std::slice::from_ref(&tested)), delayed: Vec::new(), started: Vec::new() };
        incidents.iter().for_each(|incident| trial.apply(incident));
        let mut next = at("2024-05-01T12:00:30Z");
        for event in &trial.cluster.events {
            let (first, last, count) = match event {
                EventKind::RunChanged(run) if run.cause == Cause::Slot && run.attempt == 0 && matches!(run.state, RunState::Queued { .. }) => {
                    prop_assert!(deadline.is_none_or(|deadline| run.queued_at <= run.due() + seconds(deadline)));
                    (run.slot, run.slot, 1)
                }
                // That of a queued run.
                EventKind::SlotsSkipped(slots) if slots.reason == SkipReason::Deadline && slots.last < next => continue,
                EventKind::SlotsSkipped(slots) => (slots.first, slots.last, slots.count),
                _ => continue,
            };
            let slots: Vec<Timestamp> = std::iter::successors(Some(next), |slot| tested.slot_after(*slot)).take(count as usize + 1).collect();
            prop_assert_eq!((first, last), (next, slots[count as usize - 1]), "{:?}", event);
            next = slots[count as usize];
        }
        prop_assert_eq!(Some(next), trial.job().record.next);
    }
}
