//! What becomes of the tasks of a draining agent.

use super::*;
use crate::model::cluster::agent::{Cordon, Drain};
use crate::model::frameworks::quota::Quota;
use crate::model::ids::JobName;
use crate::requests::job_change;
use crate::state::Rejection;

const MINUTE: Millis = Millis::from_secs(60);

impl Sim {
    /// Drains the agent with this name, or resumes it (`None`).
    pub(super) fn drain(&mut self, agent: &str, within: Option<Millis>) {
        let drain = |within| Drain { since: self.now, deadline: self.now + within };
        let cordon = within.map(|within| Box::new(Cordon { since: self.now, drain: Some(drain(within)) }));
        let command = Command::CordonAgent { agent: AgentId::new(agent), cordon, at: self.now };
        assert_eq!(self.apply(command).result, Ok(()));
    }

    /// Starts the only run of the job `report`.
    pub(super) fn start_report(&mut self) {
        let definition = job("report", "R1//PT1S", self.now);
        let Trigger::Schedule(schedule) = &definition.trigger else { panic!("it has a schedule") };
        let (next, remaining) = runs::first_slot(schedule, runs::PastStart::Runs, self.now);
        let job = Box::new(definition);
        let put = Command::PutJob { job, next, remaining, based_on: None, ownership: None, pending: None, at: self.now };
        assert_eq!(self.apply(put).result, Ok(()));
        self.pass(1000);
        self.settle();
    }

    fn is_empty(&self, agent: &str) -> bool {
        self.state.task_count_of_agent(&AgentId::new(agent)) == 0
    }
}

#[test]
fn a_drain_never_falls_below_the_minimum() {
    for (min, over, least) in [(1000, 1000, 4), (1000, 0, 4), (500, 0, 2), (500, 500, 2), (0, 0, 2)] {
        let mut sim = Sim::new(&["a1", "b1", "c1"]);
        sim.put(|app| {
            app.instances = 4;
            app.upgrade = UpgradeStrategy { min_health_milli: min, max_over_milli: over };
        });
        sim.settle();
        assert_eq!(sim.hosts(), ["a1", "a1", "b1", "c1"]);
        let most = 4 + 4 * over as usize / 1000 + usize::from(min == 1000 && over == 0);
        sim.drain("a1", Some(MINUTE));
        while sim.step() {
            let up = sim.state.tasks.values().filter(|task| task.is_running()).count();
            assert!(up >= least, "{up} up with {min}/{over}");
            assert!(sim.state.tasks.len() <= most, "{} at once with {min}/{over}", sim.state.tasks.len());
        }
        assert_eq!(sim.hosts(), ["b1", "b1", "c1", "c1"], "{min}/{over}");
        // Nothing starts there before it is resumed.
        sim.put(|app| app.instances = 6);
        sim.settle();
        assert!(sim.is_empty("a1") && sim.state.tasks.len() == 6);
        sim.drain("a1", None);
        sim.put(|app| app.instances = 7);
        sim.settle();
        assert!(!sim.is_empty("a1"));
    }
}

#[test]
fn an_instance_that_fits_on_no_other_agent_is_killed_when_the_rest_has_gone() {
    for (min, over) in [(1000, 1000), (0, 0)] {
        let mut sim = Sim::new(&["a1", "b1"]);
        let only = Constraint { field: "hostname".into(), operator: Operator::Like, value: Some("a1".into()) };
        sim.put(|app| {
            app.instances = 1;
            app.upgrade = UpgradeStrategy { min_health_milli: min, max_over_milli: over };
            app.constraints = vec![only];
        });
        sim.settle();
        sim.drain("b1", Some(MINUTE));
        sim.start_report();
        sim.drain("b1", None);
        sim.drain("a1", Some(MINUTE));
        sim.pass_with_decisions(20);
        assert_eq!((sim.hosts(), sim.really_running()), (vec!["a1", "a1"], 2), "{min}/{over}");
        let awaited = drains::waits_for(&sim.state, &AgentId::new("a1"), sim.now).map(|wait| wait.to_string());
        assert_eq!(awaited.as_deref(), Some("a run of report to finish"));
        // Deployments do not wait for it.
        sim.put(|app| app.backoff.initial = Millis(7));
        sim.settle();
        assert!(sim.state.deployments.is_empty());
        sim.finish_runs();
        sim.settle();
        assert!(sim.state.tasks.is_empty(), "{min}/{over}");
        assert_eq!(sim.waiting().1[&AgentId::new("a1")], [NoMatchReason::Cordoned]);
        sim.drain("a1", None);
        sim.settle();
        assert_eq!(sim.hosts(), ["a1"]);
    }
}

/// Two apps allow no second instance, and there is only capacity for one of them on the other agent.
#[test]
fn an_instance_is_only_killed_first_if_its_replacement_will_fit() {
    let mut sim = Sim::new(&["a1"]);
    let half = |app: &mut App| {
        (app.instances, app.resources.cpus_milli) = (1, 2000);
        app.upgrade = UpgradeStrategy { min_health_milli: 0, max_over_milli: 0 };
    };
    sim.put_app("/p", half, false);
    sim.put_app("/q", half, false);
    sim.settle();
    sim.connect("b1");
    sim.put(half);
    sim.settle();
    assert_eq!(sim.hosts(), ["a1", "a1", "b1"]);
    sim.drain("a1", Some(MINUTE));
    // The agent kills nothing yet. The capacity for the first replacement is not free for the second one.
    sim.cut.insert(AgentId::new("a1"));
    sim.settle();
    assert_eq!(sim.state.tasks.values().filter(|task| task.kill.is_some()).count(), 1);
    sim.cut.clear();
    sim.settle();
    assert_eq!((sim.hosts(), sim.queue.len()), (vec!["b1", "b1"], 1), "the second one is killed last");
    sim.connect("c1");
    sim.settle();
    assert_eq!(sim.hosts(), ["b1", "b1", "c1"], "another agent has joined");
}

#[test]
fn an_instance_holds_its_place_until_it_has_terminated() {
    let rule = |field: &str, operator| vec![Constraint { field: field.into(), operator, value: None }];
    for (constraints, needs_port) in [
        (rule("rack", Operator::Unique), false),
        (rule("rack", Operator::GroupBy), false),
        (rule("hostname", Operator::Unique), false),
        // Each instance needs the same port.
        (vec![], true),
    ] {
        let mut sim = Sim::new(&["a1", "a2", "b1"]);
        sim.put(|app| {
            (app.instances, app.require_ports) = (2, needs_port);
            app.ports[0].port = if needs_port { 31_005 } else { 0 };
            app.constraints.clone_from(&constraints);
        });
        sim.settle();
        sim.drain("a1", Some(MINUTE));
        while sim.step() {
            let is_unique_rack = constraints == rule("rack", Operator::Unique);
            assert!(!(is_unique_rack && sim.hosts().starts_with(&["a1", "a2"])), "the rack has two");
        }
        assert_eq!(sim.hosts(), ["a2", "b1"], "{constraints:?}");
    }
}

#[test]
fn an_app_is_changed_and_drained_at_the_same_time() {
    let mut sim = Sim::new(&["a1", "b1", "c1"]);
    sim.put(|_| {});
    sim.settle();
    sim.pass(1000);
    let before: BTreeSet<TaskId> = sim.state.tasks.keys().cloned().collect();
    sim.drain("a1", Some(MINUTE));
    sim.put(|app| app.instances = 2);
    sim.settle();
    assert_eq!(sim.hosts(), ["b1", "c1"]);
    assert!(sim.state.deployments.is_empty());
    assert!(sim.state.tasks.keys().all(|id| before.contains(id)), "the surplus instance was the one on the draining agent");

    sim.pass(1000);
    sim.drain("b1", Some(MINUTE));
    sim.put(|app| app.program = Program::Shell("exec web2".into()));
    sim.settle();
    assert_eq!(sim.hosts(), ["c1", "c1"]);
    assert!(sim.state.deployments.is_empty() && sim.state.tasks.keys().all(|id| !before.contains(id)));

    // The drain is ended before the replacements are up.
    sim.drain("a1", None);
    sim.drain("c1", Some(MINUTE));
    sim.cut.insert(AgentId::new("a1"));
    sim.settle();
    assert_eq!(sim.state.tasks.len(), 4);
    sim.drain("c1", None);
    sim.cut.clear();
    sim.settle();
    assert_eq!(sim.hosts(), ["c1", "c1"], "the old instances stay");
}

#[test]
fn a_run_may_finish_until_the_deadline_and_is_then_repeated_elsewhere() {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.start_report();
    assert_eq!(sim.hosts(), ["a1"]);
    sim.drain("a1", Some(MINUTE));
    sim.pass_with_decisions(59);
    assert_eq!(sim.hosts(), ["a1"]);
    sim.pass_with_decisions(1);
    assert!(sim.state.tasks.is_empty() && sim.state.runs.len() == 1, "the run is not cancelled");
    sim.pass_with_decisions(60);
    assert_eq!(sim.hosts(), ["b1"], "after the retry delay");
}

#[test]
fn a_run_that_is_killed_for_a_drain_can_still_be_cancelled() {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.start_report();
    sim.drain("a1", Some(Millis(0)));
    assert!(sim.decide_and_apply());
    let plan_kill = |sim: &Sim| {
        let name = JobName::parse("report").unwrap();
        job_change::plan_kill(&sim.state, &name, "requested by a client", sim.now).unwrap()
    };
    let kills = plan_kill(&sim);
    assert_eq!(kills.len(), 1);
    for kill in kills {
        assert_eq!(sim.apply(kill.clone()).result, Ok(()));
        assert!(sim.apply(kill).result.is_err() && plan_kill(&sim).is_empty(), "it is cancelled already");
    }
    sim.pass_with_decisions(120);
    assert!(sim.state.tasks.is_empty(), "it is not repeated");
}

/// What is free on the other agent is kept for another role.
#[test]
fn an_instance_cannot_move_if_the_quotas_do_not_allow_its_replacement() {
    let mut sim = Sim::new(&["a1", "b1"]);
    let guarantee = Scalars { cpus_milli: 4000, ..Scalars::default() };
    let set_quota = |quota| Command::SetQuotas { quotas: [(Role::new("ops"), quota)].into(), at: Timestamp(0) };
    assert_eq!(sim.apply(set_quota(Some(Quota { guarantee, ..Quota::default() }))).result, Ok(()));
    sim.put(|app| {
        (app.instances, app.resources.cpus_milli) = (2, 1000);
        app.upgrade = UpgradeStrategy { min_health_milli: 0, max_over_milli: 0 };
    });
    sim.settle();
    sim.drain("a1", Some(MINUTE));
    sim.decide_and_apply();
    let reasons: Vec<&str> = sim.state.tasks.values().filter_map(|task| Some(task.kill.as_ref()?.why.as_str())).collect();
    assert_eq!(reasons, [drains::IMMOVABLE]);
    sim.settle();
    assert_eq!(sim.hosts(), ["b1"]);
    assert_eq!(sim.apply(set_quota(None)).result, Ok(()));
    sim.settle();
    assert_eq!(sim.hosts(), ["b1", "b1"]);
}

/// The leader may have decided before the state contained the change.
#[test]
fn an_outdated_decision_about_a_cordoned_agent_is_rejected() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| app.instances = 1);
    sim.settle();
    sim.put(|app| app.instances = 2);
    let (launch, _) = sim.decide(&mut sim.scheduler.clone(), sim.clock());
    sim.drain("a1", Some(MINUTE));
    let rejected: Vec<_> = launch.commands.into_iter().filter_map(|command| sim.apply(command).result.err()).collect();
    assert_eq!(rejected, [Rejection::LimitReached("agent a1 is cordoned".into())]);

    sim.drain("a1", None);
    sim.settle();
    sim.drain("a1", Some(Millis(0)));
    let (kill, _) = sim.decide(&mut sim.scheduler.clone(), sim.clock());
    sim.drain("a1", None);
    let rejected: Vec<_> = kill.commands.into_iter().filter_map(|command| sim.apply(command).result.err()).collect();
    assert_eq!(rejected, ["a1", "a1"].map(|agent| Rejection::Stale(format!("agent {agent}"))));
}

#[test]
fn nothing_is_killed_on_an_unreachable_agent_before_it_is_back() {
    let mut sim = Sim::new(&["a1"]);
    sim.put(|app| (app.instances, app.unreachable) = (1, UnreachableStrategy::Disabled));
    sim.settle();
    sim.connect("b1");
    sim.cut.insert(AgentId::new("a1"));
    sim.pass_with_decisions(20);
    sim.drain("a1", Some(MINUTE));
    sim.pass_with_decisions(120);
    let task = sim.state.tasks.values().next().expect("it may still run");
    assert_eq!((sim.state.tasks.len(), task.state, &task.kill), (1, TaskState::Unreachable, &None));
    sim.cut.clear();
    sim.connect("a1");
    sim.settle();
    assert_eq!(sim.hosts(), ["b1"], "the deadline has passed in the meantime");
}

#[test]
fn without_time_everything_is_killed_immediately() {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.put(|app| app.instances = 2);
    sim.settle();
    sim.drain("a1", Some(Millis(0)));
    assert!(sim.decide_and_apply());
    let killed: Vec<Task> = sim.state.tasks.values().filter(|task| task.is_drained()).cloned().collect();
    let [task] = &killed[..] else { panic!("{killed:?}") };
    assert_eq!(task.host, "a1");
    // The agent only knows that it was to kill the task.
    let status = TaskStatus { reason: Reason::KillRequested, ..sim.status(&task.id, task.seq + 1, TaskState::Killed) };
    let command = Command::RecordStatus { agent: task.agent.clone(), status: Box::new(status), at: sim.now };
    let events = sim.apply(command).events;
    let is_reported = |event: &crate::model::event::Event| match &event.kind {
        EventKind::TaskChanged(task) => task.reason == Reason::AgentDraining,
        _ => false,
    };
    assert!(events.iter().any(is_reported), "{events:?}");
    sim.settle();
    assert_eq!(sim.hosts(), ["b1", "b1"]);
}

#[test]
fn instances_on_several_drained_agents_are_killed_one_after_the_other() {
    let mut sim = Sim::new(&["a1", "b1"]);
    let one_per_rack = Constraint { field: "rack".into(), operator: Operator::Unique, value: None };
    sim.put(|app| (app.instances, app.constraints) = (2, vec![one_per_rack]));
    sim.settle();
    for (old, spare) in [("a1", "a2"), ("b1", "b2")] {
        sim.connect(spare);
        sim.drain(old, Some(MINUTE));
    }
    while sim.step() {
        assert!(sim.state.tasks.values().any(|task| task.is_running() && task.kill.is_none()), "all are down");
    }
    assert_eq!(sim.hosts(), ["a2", "b2"]);
}

#[test]
fn a_drain_does_not_wait_for_an_instance_that_never_served() {
    use crate::model::tasks::health::Verdict::{Failing, Healthy};
    for (verdicts, hosts) in [(&[][..], "b1"), (&[Failing], "b1"), (&[Healthy], "a1 b1"), (&[Healthy, Failing], "a1 b1")] {
        let mut sim = Sim::new(&["a1"]);
        sim.put(|app| (app.instances, app.checks.health) = (1, vec![health::tcp()]));
        sim.settle();
        verdicts.iter().for_each(|verdict| sim.check(|_| *verdict));
        sim.connect("b1");
        sim.drain("a1", Some(MINUTE));
        sim.settle();
        assert_eq!(sim.hosts().join(" "), hosts, "{verdicts:?}");
    }
}
