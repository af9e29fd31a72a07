//! The notices that depend on time, those about nodes and rollbacks, and the jobs of notifiers.

use super::*;
use crate::model::apps::route::{Route, RoutePort};
use crate::model::cluster::notice::{Cause, Notice, Subject};
use crate::model::cluster::notifier::{Channel, Format, Notifier, Notify, Setting};
use crate::model::ids::{GroupId, JobName, NotifierName};
use crate::requests::job_change::{DefinitionRules, plan_put};
use crate::requests::notifier_change;

pub(super) fn ops() -> Notify {
    Notify { notifiers: [NotifierName::parse("ops").unwrap()].into(), after: Some(Millis::from_secs(10)), ping: None }
}

impl Sim {
    pub(super) fn with_webhook(hosts: &[&str]) -> Self {
        let mut sim = Self::new(hosts);
        sim.put_notifier(Channel::Webhook { url: Setting::Plain("http://chat".into()), format: Format::Json });
        sim
    }

    fn put_notifier(&mut self, channel: Channel) {
        let name = NotifierName::parse("ops").unwrap();
        let notifier =
            Notifier { name: name.clone(), channel, nodes: true, covers: [].into(), owner: None, changed_at: Timestamp(0) };
        let command = notifier_change::plan(&self.state, &name, Some(notifier), self.now).unwrap().remove(0);
        assert_eq!(self.apply(command).result, Ok(()));
    }

    fn cover(&mut self, path: &str) {
        let notifier = self.state.notifiers.get_mut("ops").unwrap();
        (notifier.nodes, notifier.covers) = (false, [GroupId::parse(path).unwrap()].into());
    }

    pub(super) fn define(&mut self, job: Job) {
        let command = plan_put(&self.state, job, DefinitionRules::chronos(10), self.now).unwrap();
        assert_eq!(self.apply(command).result, Ok(()));
    }

    /// All notices so far: nothing delivers them.
    pub(super) fn headlines(&self) -> Vec<String> {
        self.state.outbox.queues.values().flat_map(|queue| queue.notices.values()).map(|notice| notice.headline()).collect()
    }
}

#[test]
fn an_app_that_flaps_has_one_notice_and_one_when_it_stays_up() {
    let mut sim = Sim::with_webhook(&["a1"]);
    let backoff = Backoff::new(Millis(1000), 1000, Millis(1000));
    sim.put(|app| (app.instances, app.notify, app.backoff) = (1, ops(), backoff));
    sim.pass_with_decisions(2);
    assert!(sim.state.alarms.is_empty() && sim.headlines().is_empty(), "a start is no problem");
    for round in 0..4 {
        sim.crashing = true;
        let task = sim.state.tasks.values().next().unwrap().clone();
        sim.report(&task.agent, &task.id, task.seq + 1, TaskState::Failed);
        sim.pass_with_decisions(4);
        sim.crashing = false;
        sim.new_leader();
        sim.pass_with_decisions(3);
        assert_eq!(sim.headlines().len(), usize::from(round > 0), "{round}");
    }
    sim.pass_with_decisions(10);
    assert_eq!(sim.headlines(), ["app /web is down", "app /web is up again"]);
    assert!(sim.state.outbox.queues["ops"].notices.values().next().unwrap().task.is_some());
}

#[test]
fn an_app_with_routes_is_down_until_an_edge_is_admitted() {
    let mut sim = Sim::with_webhook(&["a1"]);
    let (host, path, port) = ("a.test".to_owned(), "/".to_owned(), Some(RoutePort::Number(80)));
    let route = Route { host, path, port, https: false, redirect: false, shared: false, options: Default::default() };
    sim.put(|app| (app.instances, app.notify, app.routes) = (1, ops(), vec![route.clone()]));
    sim.pass_with_decisions(15);
    assert_eq!(sim.headlines(), ["app /web is down"]);
    let agent = AgentId::new("a1");
    let mut info = Box::new(sim.state.agents[&agent].info.as_ref().clone());
    info.is_edge = true;
    assert_eq!(sim.apply(Command::AdmitAgent { info, at: sim.now }).result, Ok(()));
    assert_eq!(sim.apply(Command::AdmitEdge { agent, is_admitted: true, at: sim.now }).result, Ok(()));
    sim.pass_with_decisions(12);
    assert_eq!(sim.headlines(), ["app /web is down", "app /web is up again"]);

    let task = sim.state.tasks.values().next().unwrap().clone();
    sim.tell_health(&task, crate::model::tasks::health::Health { closed_ports: vec![80], ..Default::default() });
    sim.pass_with_decisions(15);
    let last = sim.state.outbox.queues["ops"].notices.values().next_back().unwrap();
    assert!(format!("{last:?}").contains("no instance accepts connections on port 80"), "{last:?}");
}

#[test]
fn short_planned_stops_are_no_outage_and_a_stop_loses_no_recovery() {
    let mut sim = Sim::with_webhook(&["a1"]);
    let backoff = Backoff::new(Millis(1000), 1000, Millis(1000));
    sim.put(|app| (app.instances, app.notify, app.backoff) = (1, ops(), backoff));
    for round in 0..5 {
        sim.pass_with_decisions(6);
        assert!(sim.headlines().is_empty(), "{round}");
        sim.crashing = round == 4;
        let task = sim.state.tasks.keys().next().unwrap().clone();
        assert_eq!(sim.apply(Command::KillTask { task, why: "it moves".into(), at: sim.now }).result, Ok(()));
    }
    sim.pass_with_decisions(13);
    sim.crashing = false;
    sim.pass_with_decisions(6);
    sim.put(|app| app.instances = 0);
    sim.pass_with_decisions(11);
    assert_eq!(sim.headlines(), ["app /web is down", "app /web is up again"]);
}

#[test]
fn a_change_of_notify_keeps_the_instances_and_a_rollback_keeps_notify() {
    let mut sim = Sim::with_webhook(&["a1"]);
    sim.put(|_| {});
    sim.pass_with_decisions(1);
    let first = sim.state.apps["/web"].app.clone();
    sim.put(|app| app.program = Program::Shell("exec new".into()));
    sim.pass_with_decisions(1);
    let tasks = |sim: &Sim| sim.state.tasks.keys().cloned().collect::<Vec<_>>();
    let before = tasks(&sim);
    sim.put(|app| app.notify = ops());
    sim.pass_with_decisions(1);
    assert_eq!((tasks(&sim), sim.headlines().len()), (before, 0));
    sim.put(|app| *app = first);
    assert_eq!(sim.headlines(), ["app /web was rolled back"]);
    assert_eq!(sim.state.apps["/web"].app.notify, ops());
}

#[test]
fn a_late_job_has_one_notice_with_the_reason() {
    // The CPUs of the job, how long there is no leader, and the reason.
    for (cpus_milli, outage, why) in
        [(100_000, 0, "its run waits for a node"), (100, 0, "another run has not finished"), (100, 3600, "its slot was missed")]
    {
        let mut sim = Sim::with_webhook(&["a1"]);
        let mut late = Job { notify: ops().into(), ..job("etl", "R//PT5S", sim.now) };
        late.resources.cpus_milli = cpus_milli;
        sim.define(late);
        sim.pass(outage * 1000);
        sim.new_leader();
        sim.pass_with_decisions(9);
        assert_eq!(sim.headlines().len(), usize::from(outage > 0), "{why}");
        sim.pass_with_decisions(20);
        assert_eq!(sim.headlines(), ["job etl is late"], "{why}");
        assert_eq!(sim.state.outbox.queues["ops"].notices.values().next().unwrap().detail, why);
        sim.define(Job { notify: ops().into(), ..job("etl", "R/2030-01-01T00:00:00Z/P1D", sim.now) });
        sim.settle();
        sim.finish_runs();
        sim.pass_with_decisions(11);
        assert_eq!(sim.headlines(), ["job etl is late", "job etl is no longer late"], "{why}");
    }
}

#[test]
fn a_run_that_hangs_makes_a_job_late_that_skips_its_slots() {
    let mut sim = Sim::with_webhook(&["a1"]);
    let mut etl = Job { notify: ops().into(), ..job("etl", "R//PT5S", sim.now) };
    etl.policies.overlap = crate::model::jobs::job_policies::Overlap::Skip;
    sim.define(etl);
    sim.pass_with_decisions(12);
    assert!(sim.state.jobs["etl"].record.last_skipped.is_some() && sim.headlines().is_empty(), "a skip is expected");
    sim.pass_with_decisions(30);
    assert_eq!(sim.headlines(), ["job etl is late"]);
    assert_eq!(sim.state.outbox.queues["ops"].notices.values().next().unwrap().detail, "another run has not finished");
}

#[test]
fn a_lost_node_has_a_notice_unless_it_was_cordoned() {
    let mut sim = Sim::with_webhook(&["a1", "b1"]);
    let [a1, b1] = ["a1", "b1"].map(|host| sim.state.agent_by_host(host).unwrap().info.id.clone());
    let cordon = Some(Box::new(crate::model::cluster::agent::Cordon { since: sim.now, drain: None }));
    assert_eq!(sim.apply(Command::CordonAgent { agent: b1.clone(), cordon, at: sim.now }).result, Ok(()));
    sim.cut.extend([a1, b1]);
    sim.pass_with_decisions(17);
    assert_eq!(sim.headlines(), ["node a1 is lost"]);
    ["a1", "b1", "a1"].iter().for_each(|host| sim.connect(host));
    assert_eq!(sim.headlines(), ["node a1 is lost", "node a1 is back"]);
}

#[test]
fn the_job_of_a_notifier_gets_the_last_failure_in_its_environment() {
    let mut sim = Sim::new(&["a1"]);
    sim.define(Job::new(JobName::parse("page").unwrap(), Trigger::Parents(BTreeSet::new()), Program::Shell("page".into())));
    sim.put_notifier(Channel::Job(JobName::parse("page").unwrap()));
    let notify = Notify { ping: Some(Setting::Plain("http://watchdog".into())), ..ops() };
    sim.define(Job { notify: notify.into(), retry_delay: Millis(0), ..job("etl", "R//P1D", sim.now) });
    sim.crashing = true;
    sim.settle();
    sim.crashing = false;
    sim.new_leader();
    sim.pass_with_decisions(1);
    let [task] = sim.state.tasks.values().collect::<Vec<_>>()[..] else { panic!("{:?}", sim.state.tasks) };
    let env = serde_json::to_value(&task.spec.env).unwrap().to_string();
    assert!(env.contains("job etl failed") && env.contains(":2:etl:"), "{env}");
    sim.finish_runs();
    sim.pass_with_decisions(3);
    let history = &sim.state.jobs["page"].record.history;
    assert!(history.len() == 1 && history[0].env.is_empty() && sim.state.runs.is_empty(), "{history:?}");
    let pings: Vec<String> = sim.state.outbox.pings.notices.values().map(|ping| ping.headline()).collect();
    assert_eq!(pings, ["job etl started", "job etl failed"]);
}

#[test]
fn a_notifier_gets_what_it_covers_once() {
    let all = ["node a1 is lost", "app /web is down"];
    for (path, is_named, expected) in
        [("/", false, &all[..]), ("/", true, &all[..]), ("/web", false, &all[1..]), ("/we", false, &all[2..])]
    {
        let mut sim = Sim::with_webhook(&["a1"]);
        sim.cover(path);
        sim.put(|app| (app.instances, app.notify) = (1, if is_named { ops() } else { Notify::default() }));
        sim.pass_with_decisions(2);
        sim.cut.extend(sim.state.agents.keys().cloned());
        sim.pass_with_decisions(80);
        assert_eq!(sim.headlines(), expected, "{path}");
    }
}

#[test]
fn a_new_notifier_gets_the_open_problems_and_a_changed_one_does_not() {
    let mut sim = Sim::new(&["a1"]);
    let notice = Box::new(Notice::new(Subject::Node("a1".into()), Cause::Problem, sim.now).about("disk_full", "full", None));
    assert_eq!(sim.apply(Command::SetProblem { key: "disk_full a1".into(), notice, at: sim.now }).result, Ok(()));
    for format in Format::ALL {
        sim.put_notifier(Channel::Webhook { url: Setting::Plain("http://chat".into()), format });
        assert_eq!(sim.headlines(), ["full"]);
    }
}

#[test]
fn a_job_is_covered_by_its_group_unless_its_failure_would_start_it_again() {
    let (mut sim, name) = (Sim::new(&["a1"]), |name: &str| JobName::parse(name).unwrap());
    let jobs = [("page", None, None), ("after", Some("page"), None), ("free", None, None), ("dump", None, Some("/shop/db"))];
    for (own, parent, group) in jobs {
        let mut job =
            Job::new(name(own), Trigger::Parents(parent.into_iter().map(name).collect()), Program::Shell("true".into()));
        job.options.group = group.map(|group| GroupId::parse(group).unwrap());
        sim.define(job);
    }
    sim.put_notifier(Channel::Job(name("page")));
    for (path, expected) in [("/", [false, false, true, true]), ("/shop", [false, false, false, true])] {
        sim.cover(path);
        assert_eq!(jobs.map(|(own, ..)| sim.state.has_addressees(&Subject::Job(name(own)))), expected, "{path}");
    }
}

#[test]
fn semicolons_separate_the_owners_of_a_job() {
    let mut sim = Sim::new(&["a1"]);
    let address = serde_json::json!({"plain": "ops@example.org"});
    let mail =
        serde_json::json!({"host": "smtp", "port": 25, "tls": "none", "from": address, "to": [address], "owners": ["*"]});
    sim.put_notifier(Channel::Mail(serde_json::from_value(mail).unwrap()));
    sim.define(Job { contact: "a@example.org; b@example.org".into(), ..job("etl", "R//P1D", sim.now) });
    for (version, gets_mail) in [(12, false), (13, true)] {
        sim.state.version = crate::state::ClusterVersion(version);
        assert_eq!(sim.state.has_addressees(&Subject::Job(JobName::parse("etl").unwrap())), gets_mail);
    }
}
