//! The policies of jobs that depend on placement: pools, `everyNode`, and deadlines in the queue.

use super::*;
use crate::decide::runs::{Wait, wait_of};
use crate::model::ids::JobName;
use crate::model::jobs::job::Run;
use crate::model::jobs::job_policies::{NODE_WAIT_MAX, Overlap, Policies};

fn name(text: &str) -> JobName {
    JobName::parse(text).unwrap()
}

fn after(text: &str, parents: &[&str], policies: Policies) -> Job {
    let trigger = Trigger::Parents(parents.iter().map(|parent| name(parent)).collect());
    Job { policies: policies.into(), ..Job::new(name(text), trigger, Program::Shell("true".into())) }
}

fn pools(sizes: &[(&str, u32)]) -> Policies {
    Policies { pools: sizes.iter().map(|(pool, size)| ((*pool).to_owned(), *size)).collect(), ..Policies::default() }
}

fn every_node() -> Policies {
    Policies { every_node: true, ..Policies::default() }
}

fn with_cpus(cpus: u64, job: Job) -> Job {
    Job { resources: Scalars { cpus_milli: cpus * 1000, ..Scalars::default() }, ..job }
}

impl Sim {
    /// Defines a job that runs now and every ten seconds.
    fn define_ticking(&mut self, job: Job) {
        let schedule = schedule::parse("R//PT10S", "", self.now).unwrap();
        self.define(Job { trigger: Trigger::Schedule(schedule), ..job });
        self.settle();
    }

    fn request_run(&mut self, job: &str) {
        self.now = self.now + Millis(1);
        let start = runs::manual_run(&self.state, &name(job), vec![], self.now).unwrap();
        assert_eq!(self.apply(start).result, Ok(()));
    }

    /// The tasks as `job@host`.
    fn job_tasks(&self) -> String {
        let placed = self.state.tasks.values().map(|task| format!("{}@{}", task.spec.workload.name(), task.host));
        let mut placed: Vec<String> = placed.collect();
        placed.sort();
        placed.join(" ")
    }

    fn end_on(&mut self, job: &str, host: &str, state: TaskState) {
        let task = self.state.tasks_of_job(&name(job)).find(|task| task.host == host).expect("it runs there").clone();
        self.report(&task.agent, &task.id, task.seq + 1, state);
        self.settle();
    }

    fn run_of(&self, job: &str) -> &Run {
        self.state.runs_of_job(&name(job)).next().expect("it has a run")
    }
}

#[test]
fn runs_before_the_creation_of_their_job_have_different_ids() {
    let mut sim = Sim::new(&["a1"]);
    sim.define(job("tick", "R//PT10S", sim.now));
    sim.state.jobs.get_mut("tick").unwrap().record.created_at = sim.now + Millis(600_000);
    for run in 0..50 {
        if run < 25 {
            sim.pass_with_decisions(10)
        } else {
            sim.request_run("tick")
        }
        sim.settle();
        sim.finish_runs();
        sim.settle();
    }
    assert!(sim.run_starts.len() >= 50);
    assert_eq!(sim.run_starts.iter().collect::<BTreeSet<_>>().len(), sim.run_starts.len());
}

#[test]
fn masters_of_the_last_release_and_of_this_one_record_the_same_about_a_run() {
    for (version, is_recorded) in [(11, false), (12, true)] {
        let mut sim = Sim::new(&["a1"]);
        sim.state.version = ClusterVersion(version);
        sim.define(after("once", &[], Policies::default()));
        sim.request_run("once");
        sim.now = sim.now - Millis(1);
        sim.request_run("once");
        assert_eq!(sim.state.jobs["once"].record.last_run_number.is_some(), is_recorded);
    }
}

#[test]
fn a_pool_admits_the_longest_waiting_run_that_fits() {
    let mut sim = Sim::new(&["a1"]);
    sim.define(with_cpus(99, after("huge", &[], pools(&[("db", 2)]))));
    for job in ["d", "c", "b", "a"] {
        sim.define(after(job, &[], pools(&[("db", 2)])));
    }
    let mut foreign = after("foreign", &[], pools(&[("db", 1)]));
    foreign.options.group = Some(crate::model::ids::GroupId::parse("/shop").unwrap());
    sim.define(foreign);
    ["huge", "d", "c", "b", "a", "foreign"].into_iter().for_each(|job| sim.request_run(job));
    sim.settle();
    assert_eq!(sim.job_tasks(), "c@a1 d@a1 foreign@a1");
    let huge = sim.queue.get(&LaunchKey::Run(sim.run_of("huge").id.clone())).unwrap();
    assert!(huge.is_blocked && !huge.fits_nowhere, "{huge:?}");
    let holders = vec![sim.run_of("c").id.clone(), sim.run_of("d").id.clone()];
    assert_eq!(wait_of(&sim.state, sim.run_of("a")), Some(Wait::Pool { name: "db".into(), size: 2, holders, kept_for: None }));
    sim.end_on("c", "a1", TaskState::Failed);
    assert_eq!(sim.job_tasks(), "b@a1 d@a1 foreign@a1");
    // An active run leaves the pool with its job.
    sim.define(after("d", &[], Policies::default()));
    sim.settle();
    assert_eq!(sim.job_tasks(), "a@a1 b@a1 d@a1 foreign@a1");
}

#[test]
fn a_deposed_leader_cannot_exceed_a_pool() {
    let mut sim = Sim::new(&["a1"]);
    ["a", "b"].into_iter().for_each(|job| sim.define(after(job, &[], pools(&[("db", 1)]))));
    sim.request_run("a");
    let delayed = sim.decide(&mut sim.scheduler.clone(), sim.clock()).0.commands.remove(0);
    sim.define(Job { high_priority: true, ..after("b", &[], pools(&[("db", 1)])) });
    sim.request_run("b");
    sim.settle();
    assert_eq!(sim.job_tasks(), "b@a1");
    assert_eq!(sim.apply(delayed).result.unwrap_err().to_string(), "pool db is full");
}

#[test]
fn a_queued_run_is_skipped_at_its_deadline_with_a_notice() {
    let mut sim = Sim::with_webhook(&["a1"]);
    let policies = Policies { start_deadline: Some(Millis::from_secs(3)), ..Policies::default() };
    sim.define_ticking(Job { notify: notices::ops().into(), ..with_cpus(99, after("huge", &[], policies)) });
    sim.pass_with_decisions(2);
    assert_eq!(sim.state.runs.len(), 1);
    sim.pass_with_decisions(2);
    assert_eq!((sim.state.runs.len(), sim.headlines()), (0, vec!["job huge did not start".to_owned()]));
    let record = &sim.state.jobs["huge"].record;
    assert!(record.history[0].is_skipped() && record.last_skipped.is_some() && record.error_count == 0, "{record:?}");
    sim.pass_with_decisions(10);
    assert_eq!((sim.state.jobs["huge"].record.history.len(), sim.headlines().len()), (2, 1), "one notice in an hour");
}

#[test]
fn every_fitting_node_gets_a_run_and_children_follow_the_last() {
    for (first, child) in [(TaskState::Finished, "next@a1"), (TaskState::Failed, "")] {
        let mut sim = Sim::with_webhook(&["a1", "a2", "a3", "b1"]);
        sim.state.bounds.runs_live = 2;
        let constraints = vec![Constraint { field: "rack".into(), operator: Operator::Like, value: Some("a".into()) }];
        sim.define(Job { constraints, notify: notices::ops().into(), ..after("all", &[], every_node()) });
        sim.define(after("next", &["all"], Policies::default()));
        sim.request_run("all");
        sim.settle();
        assert_eq!(sim.job_tasks(), "all@a1 all@a2 all@a3");
        sim.end_on("all", "a2", first);
        sim.end_on("all", "a1", TaskState::Finished);
        assert_eq!(sim.job_tasks(), "all@a3");
        sim.end_on("all", "a3", TaskState::Finished);
        let (record, failures) = (&sim.state.jobs["all"].record, usize::from(first == TaskState::Failed));
        assert_eq!((&*sim.job_tasks(), record.success_count + record.error_count), (child, 1));
        assert_eq!((record.error_count as usize, sim.headlines().len()), (failures, failures));
    }
}

#[test]
fn overlap_counts_by_node() {
    // The run on a1 hangs during three slots. Then it ends, unless it was replaced.
    for (overlap, starts, unfinished) in [(Overlap::Wait, 6, 1), (Overlap::Skip, 5, 0), (Overlap::Replace, 8, 0)] {
        let mut sim = Sim::new(&["a1", "a2"]);
        sim.define_ticking(after("all", &[], Policies { overlap, ..every_node() }));
        for _ in 0..3 {
            sim.end_on("all", "a2", TaskState::Finished);
            sim.pass_with_decisions(10);
            assert_eq!(sim.job_tasks(), "all@a1 all@a2", "{overlap:?}");
        }
        sim.end_on("all", "a2", TaskState::Finished);
        sim.end_on("all", "a1", TaskState::Finished);
        let ids: BTreeSet<&TaskId> = sim.run_starts.iter().collect();
        assert_eq!((ids.len(), sim.run_starts.len(), sim.state.runs.len()), (starts, starts, unfinished), "{overlap:?}");
    }
}

#[test]
fn a_pool_rolls_a_job_through_the_nodes_and_one_that_is_cordoned_is_left_out() {
    let mut sim = Sim::new(&["a1", "a2", "a3"]);
    sim.define(after("all", &[], Policies { every_node: true, ..pools(&[("one", 1)]) }));
    sim.request_run("all");
    sim.settle();
    assert_eq!(sim.job_tasks(), "all@a1");
    sim.cordon("a2");
    // The time in the queue of a pool is no wait for room.
    sim.pass_with_decisions(1);
    sim.now = sim.now + NODE_WAIT_MAX;
    sim.end_on("all", "a1", TaskState::Finished);
    assert_eq!(sim.job_tasks(), "all@a3");
    sim.end_on("all", "a3", TaskState::Finished);
    assert_eq!((sim.state.runs.len(), sim.state.jobs["all"].record.success_count), (0, 1));
}

#[test]
fn a_run_waits_for_a_first_node_but_not_for_ever_for_a_full_one() {
    let mut sim = Sim::new(&[]);
    sim.define(with_cpus(99, after("all", &[], every_node())));
    sim.request_run("all");
    sim.settle();
    assert_eq!(wait_of(&sim.state, sim.run_of("all")), Some(Wait::Nodes));
    sim.connect("a1");
    sim.settle();
    assert_eq!(sim.run_of("all").host.as_deref(), Some("a1"));
    sim.now = sim.now + NODE_WAIT_MAX;
    sim.settle();
    let record = &sim.state.jobs["all"].record;
    assert_eq!((record.error_count, &*record.history[0].message), (1, "it did not fit on its node in time"));
}

#[test]
fn a_run_does_not_wait_for_a_lost_node_after_its_job_was_changed() {
    let mut sim = Sim::new(&["a1"]);
    sim.define(with_cpus(99, after("all", &[], every_node())));
    sim.request_run("all");
    sim.settle();
    sim.define(with_cpus(99, after("all", &[], Policies::default())));
    sim.settle();
    assert_eq!(sim.state.runs.len(), 1);
    sim.cordon("a1");
    sim.settle();
    assert_eq!(sim.state.runs.len(), 0);
}

#[test]
fn a_run_that_is_overdue_on_its_node_fails_as_soon_as_its_pool_opens() {
    let mut sim = Sim::new(&["a1"]);
    sim.define(after("holder", &[], pools(&[("one", 1)])));
    sim.define(with_cpus(99, after("all", &[], Policies { every_node: true, ..pools(&[("one", 1)]) })));
    ["holder", "all"].into_iter().for_each(|job| sim.request_run(job));
    sim.settle();
    sim.now = sim.now + NODE_WAIT_MAX;
    sim.settle();
    assert_eq!(sim.state.runs.len(), 2);
    sim.end_on("holder", "a1", TaskState::Finished);
    assert_eq!(sim.state.jobs["all"].record.error_count, 1);
}

#[test]
fn the_notice_of_the_last_failure_says_that_the_job_is_disabled() {
    let mut sim = Sim::with_webhook(&["a1"]);
    sim.crashing = true;
    let policies = Policies { disable_after: Some(2), ..Policies::default() };
    sim.define_ticking(Job { notify: notices::ops().into(), ..after("etl", &[], policies) });
    sim.pass_with_decisions(30);
    let notices = sim.state.outbox.queues.values().flat_map(|queue| queue.notices.values());
    let says_so: Vec<bool> = notices.map(|notice| notice.detail.contains("disabled after 2 consecutive failures")).collect();
    assert_eq!(says_so, [false, true]);
}

#[test]
fn later_runs_leave_a_place_in_each_pool_of_a_waiting_run() {
    let (db, one, other) = (("db", 2), ("one", 1), ("other", 1));
    for (a, b, needed, cpus, after_a, after_b) in [
        (db, db, &[("db", 1)][..], 1, "b@a1", "waiting@a1"),
        (one, other, &[one, other], 1, "b@a1", "waiting@a1"),
        // One place is enough.
        (db, other, &[db, other], 1, "a@a1 b@a1", "waiting@a1"),
        // It fits on no node.
        (db, db, &[("db", 1)], 99, "a@a1 b@a1", "a@a1"),
    ] {
        let mut sim = Sim::new(&["a1"]);
        sim.define(after("a", &[], pools(&[a])));
        sim.define(after("b", &[], pools(&[b])));
        sim.define(with_cpus(cpus, after("waiting", &[], pools(needed))));
        ["a", "b", "waiting", "a"].into_iter().for_each(|job| sim.request_run(job));
        sim.settle();
        sim.end_on("a", "a1", TaskState::Finished);
        assert_eq!(sim.job_tasks(), after_a, "{needed:?}");
        let wait = wait_of(&sim.state, sim.run_of("a")).map(|wait| wait.to_string());
        let kept = format!("it waits for the pool {}, which keeps a place for {}", a.0, sim.run_of("waiting").id);
        assert_eq!(wait, (after_a == "b@a1").then_some(kept));
        sim.end_on("b", "a1", TaskState::Finished);
        assert!(sim.job_tasks().ends_with(after_b), "{needed:?}: {}", sim.job_tasks());
    }
}
