//! Limits and guarantees: what waits, what continues, and what frameworks are offered. As in Mesos.

use super::frameworks::{Cluster, info};
use super::*;
use crate::leader::offers::Offer;
use crate::model::frameworks::quota::{Limit, Quota};
use proptest::prelude::*;

const GIB: u64 = 1 << 30;

fn amounts(cpus_milli: u64, gib: u64) -> Scalars {
    Scalars { cpus_milli, mem_bytes: gib * GIB, ..Scalars::default() }
}

fn limit(cpus_milli: u64) -> Quota {
    Quota { limit: Limit { cpus_milli: Some(cpus_milli), ..Limit::default() }, ..Quota::default() }
}

fn guarantee(cpus_milli: u64, gib: u64) -> Quota {
    Quota { guarantee: amounts(cpus_milli, gib), ..Quota::default() }
}

fn set_quota(role: &str, quota: Option<Quota>) -> Command {
    Command::SetQuotas { quotas: [(Role::new(role), quota)].into(), at: Timestamp(0) }
}

impl Sim {
    fn set_quota(&mut self, role: &str, quota: Quota) {
        assert_eq!(self.apply(set_quota(role, Some(quota))).result, Ok(()));
    }

    /// Puts an app that needs `cpus_milli` for each instance.
    fn put_in_role(&mut self, path: &str, role: &str, instances: u32, cpus_milli: u64) {
        self.put_app(
            path,
            |app| (app.role, app.instances, app.resources.cpus_milli) = (Role::new(role), instances, cpus_milli),
            true,
        );
    }

    fn count(&self, path: &str) -> usize {
        self.state.instance_count_of_app(&AppId::parse(path).unwrap())
    }

    fn quota_reason(&self, path: &str) -> Option<String> {
        let key = LaunchKey::App(AppId::parse(path).unwrap());
        self.queue.quota_reason(&self.state, &key).map(|reason| reason.to_string())
    }
}

/// The example in the paper about dominant resource fairness (Ghodsi et al., NSDI 2011): a cluster with 9 CPUs and 18 GB.
#[test]
fn roles_get_equal_dominant_shares() {
    let mut cluster = Cluster::new(&[("a", 9, 18)]);
    for (path, resources) in [("/a", amounts(1000, 4)), ("/b", amounts(3000, 1))] {
        let role = Role::new(&path[1..]);
        cluster.put_app(path, |app| (app.role, app.instances, app.resources) = (role, 20, resources));
    }
    cluster.settle();
    assert_eq!((cluster.instances_of("/a"), cluster.instances_of("/b")), (3, 2));
}

#[test]
fn a_role_at_its_limit_waits_without_blocking_others() {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.set_quota("eng", limit(3500));
    sim.put_in_role("/big", "eng/web", 2, 2000);
    sim.put_in_role("/small", "eng", 1, 1000);
    sim.put_in_role("/other", "*", 1, 1000);
    sim.settle();
    assert_eq!((sim.count("/big"), sim.count("/small"), sim.count("/other")), (1, 1, 1));
    let why = "role eng has reached its quota: it uses 3 of 3.5 CPUs, and the task needs 2";
    assert_eq!(sim.quota_reason("/big").as_deref(), Some(why));
    let (waiting, agents) = sim.waiting_for("/big");
    assert!(waiting.fits_nowhere && waiting.count == 1 && agents.len() == 2);
    assert!(agents.values().all(|reasons| *reasons == [NoMatchReason::Quota { why: why.to_owned() }]), "{agents:?}");
    // The leader wakes up when the state changes, and not before.
    assert_eq!(wakes_in(&sim).filter(|wait| *wait < Millis(1000)), None);

    sim.put_in_role("/small", "eng", 0, 1000);
    sim.settle();
    assert_eq!((sim.count("/big"), sim.count("/small")), (1, 0), "it would use 4 of 3.5 CPUs");
    sim.set_quota("eng", limit(4000));
    sim.settle();
    assert_eq!((sim.count("/big"), sim.quota_reason("/big")), (2, None));
    // Lower limits kill nothing.
    sim.set_quota("eng", limit(1000));
    sim.settle();
    assert_eq!(sim.count("/big"), 2);
}

#[test]
fn a_task_that_is_larger_than_every_agent_does_not_wait_for_a_quota() {
    for (role, quota) in [("other", guarantee(1000, 1)), ("eng", limit(1000))] {
        let mut sim = Sim::new(&["a1", "b1"]);
        sim.set_quota(role, quota);
        sim.put_in_role("/huge", "eng", 1, 100_000);
        sim.settle();
        assert_eq!((sim.count("/huge"), sim.quota_reason("/huge")), (0, None), "{role}");
    }
}

#[test]
fn a_run_starts_when_another_run_no_longer_uses_the_quota() {
    let mut sim = Sim::new(&["a1"]);
    sim.set_quota("jobs", limit(200));
    let job = Job { concurrent: true, ..job("etl", "R1/2099-01-01T00:00:00Z/PT1H", sim.now) };
    let (job_name, changed_at) = (job.name.clone(), job.changed_at);
    let put = Command::PutJob {
        job: Box::new(job),
        next: None,
        remaining: None,
        based_on: None,
        ownership: None,
        pending: None,
        at: changed_at,
    };
    assert_eq!(sim.apply(put).result, Ok(()));
    for _ in 0..5 {
        let start = runs::manual_run(&sim.state, &job_name, vec![], sim.now).expect("the job exists");
        assert_eq!(sim.apply(start).result, Ok(()));
    }
    // Each run uses 0.1 CPUs.
    for running in [2, 2, 1, 0] {
        sim.settle();
        assert_eq!(sim.state.tasks.len(), running);
        sim.finish_runs();
    }
}

#[test]
fn what_is_reserved_for_a_role_counts_and_can_be_used_at_its_limit() {
    let mut sim = Sim::new(&["a1", "b1"]);
    let mut info = sim.state.agents["a1"].info.as_ref().clone();
    info.resources.scalars.insert(Pool::of_role(Role::new("eng")), amounts(2000, 4));
    assert_eq!(sim.apply(Command::AdmitAgent { info: Box::new(info), at: sim.now }).result, Ok(()));
    sim.set_quota("eng", limit(2000));
    sim.put_in_role("/web", "eng/web", 3, 1000);
    sim.settle();
    assert_eq!(sim.hosts(), ["a1", "a1"]);
    let why = "role eng has reached its quota: it uses 2 of 2 CPUs";
    assert_eq!(sim.quota_reason("/web").as_deref(), Some(why));
    // The place of an instance that terminates is used again.
    sim.fail("/web");
    sim.pass(1000);
    sim.settle();
    assert_eq!(sim.hosts(), ["a1", "a1"]);
    sim.set_quota("eng", limit(3000));
    sim.settle();
    assert_eq!(sim.count("/web"), 3);
}

#[test]
fn an_app_at_its_quota_is_placed_when_a_cordon_leaves_fewer_groups() {
    let mut sim = Sim::new(&["a1", "b1"]);
    let mut info = sim.state.agents["a1"].info.as_ref().clone();
    info.resources.scalars.insert(Pool::of_role(Role::new("eng")), amounts(2000, 4));
    assert_eq!(sim.apply(Command::AdmitAgent { info: Box::new(info), at: sim.now }).result, Ok(()));
    sim.set_quota("eng", limit(2000));
    let by_rack = vec![Constraint { field: "rack".into(), operator: Operator::GroupBy, value: None }];
    sim.put(|app| (app.role, app.instances, app.constraints) = (Role::new("eng"), 2, by_rack));
    sim.settle();
    assert_eq!(sim.hosts(), ["a1"]);
    let cordon = Some(Box::new(crate::model::cluster::agent::Cordon { since: sim.now, drain: None }));
    assert_eq!(sim.apply(Command::CordonAgent { agent: AgentId::new("b1"), cordon, at: sim.now }).result, Ok(()));
    sim.settle();
    assert_eq!(sim.hosts(), ["a1", "a1"]);
}

#[test]
fn a_role_at_its_limit_uses_reserved_room_that_is_held_for_its_app() {
    let mut sim = Sim::new(&["a1"]);
    let mut info = sim.state.agents["a1"].info.as_ref().clone();
    info.resources.scalars.insert(Pool::of_role(Role::new("eng")), amounts(2000, 4));
    assert_eq!(sim.apply(Command::AdmitAgent { info: Box::new(info), at: sim.now }).result, Ok(()));
    sim.set_quota("eng", limit(2000));
    sim.put_in_role("/batch", "eng", 1, 1500);
    sim.put_in_role("/web", "eng", 1, 500);
    sim.put_by_force(|app| _ = app.properties.insert("ReadWritePaths".into(), "/srv/db".into()));
    sim.settle();
    sim.pass(1000);
    sim.put_in_role("/web", "eng", 1, 2000);
    let task = sim.state.tasks.values().find(|task| task.spec.workload.name() == "/web").unwrap().id.clone();
    assert_eq!(sim.apply(Command::KillTask { task, why: "requested".into(), at: sim.now }).result, Ok(()));
    sim.settle();
    assert_eq!(sim.count("/web"), 0);
    sim.put_in_role("/batch", "eng", 0, 1500);
    sim.settle();
    assert_eq!(sim.count("/web"), 1);
}

#[test]
fn other_roles_leave_free_what_a_role_needs_to_reach_its_guarantee() {
    let mut sim = Sim::new(&["a1", "b1"]);
    sim.set_quota("ops", guarantee(3000, 0));
    sim.put_in_role("/web", "*", 8, 1000);
    sim.settle();
    assert_eq!(sim.count("/web"), 5);
    let why = "what is free is kept for role ops, which uses 0 of its guaranteed 3 CPUs";
    assert_eq!(sim.quota_reason("/web").as_deref(), Some(why));
    sim.put_in_role("/db", "ops/db", 2, 1000);
    sim.settle();
    assert_eq!((sim.count("/db"), sim.count("/web")), (2, 5));
    // Above its guarantee, it gets no more than others leave.
    sim.put_in_role("/db", "ops/db", 5, 1000);
    sim.settle();
    assert_eq!((sim.count("/db"), sim.count("/web")), (3, 5));
    assert_eq!(sim.apply(set_quota("ops", None)).result, Ok(()));
    sim.put_in_role("/db", "ops/db", 0, 1000);
    sim.settle();
    assert_eq!((sim.count("/db"), sim.count("/web")), (0, 8));
}

fn offered(cluster: &Cluster) -> Vec<(u64, u64)> {
    let resources = |offer: &Arc<Offer>| offer.resources.total();
    let offered = cluster.scheduler.offers().map(resources);
    offered.map(|total| (total.cpus_milli, total.mem_bytes / GIB)).collect()
}

#[test]
fn offers_are_cut_to_the_limit_and_rescinded_when_it_is_lowered() {
    let mut cluster = Cluster::new(&[("a", 4, 8), ("b", 4, 8)]);
    let limit = |cpus_milli, gib| {
        let limit = Limit { cpus_milli: Some(cpus_milli), mem_bytes: Some(gib * GIB), ..Limit::default() };
        set_quota("eng", Some(Quota { limit, ..Quota::default() }))
    };
    cluster.apply(limit(3000, 4));
    cluster.subscribe(info("f", "eng/web"));
    cluster.settle();
    assert_eq!(offered(&cluster), [(3000, 4)]);
    cluster.apply(limit(2000, 4));
    cluster.pass(Millis(100));
    assert_eq!(offered(&cluster), [(2000, 4)]);
    // What it may use in addition is offered without any change of the agents.
    cluster.apply(limit(8000, 16));
    cluster.pass(Millis(100));
    assert_eq!(offered(&cluster), [(2000, 4), (2000, 4), (4000, 8)]);
    assert_eq!(cluster.take_sent("f"), ["0 offers a", "0 rescind", "100 offers a", "200 offers a b"]);
}

#[test]
fn nothing_is_offered_that_is_kept_for_another_role() {
    let mut cluster = Cluster::new(&[("a", 4, 8), ("b", 4, 8)]);
    cluster.apply(set_quota("ops", Some(guarantee(5000, 16))));
    cluster.subscribe(info("f", "eng"));
    cluster.settle();
    assert_eq!(offered(&cluster), [(3000, 0)], "agents with little memory are offered for their CPUs");
    cluster.subscribe(info("g", "ops"));
    cluster.pass(Millis(100));
    assert_eq!(offered(&cluster), [(3000, 0), (1000, 8), (4000, 8)]);
}

#[test]
fn offers_are_rescinded_for_a_launch_that_the_limit_only_allows_without_them() {
    let mut cluster = Cluster::new(&[("a", 4, 8), ("b", 4, 8)]);
    let limit = Limit { cpus_milli: Some(4000), mem_bytes: Some(8 * GIB), ..Limit::default() };
    cluster.apply(set_quota("eng", Some(Quota { limit, ..Quota::default() })));
    cluster.subscribe(info("f", "eng"));
    cluster.settle();
    assert_eq!(offered(&cluster), [(4000, 8)]);
    cluster.put_app("/web", |app| (app.role, app.instances, app.resources) = (Role::new("eng"), 2, amounts(1000, 1)));
    cluster.settle();
    assert_eq!(cluster.instances_of("/web"), 2);
    cluster.pass(Millis(100));
    assert_eq!(offered(&cluster).iter().fold((0, 0), |sum, (cpus, gib)| (sum.0 + cpus, sum.1 + gib)), (2000, 6));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]
    /// Each decision is compared with that of a leader that knows only the state, and each launch must be applied.
    #[test]
    fn a_new_leader_keeps_the_same_quotas(
        steps in prop::collection::vec((0usize..9, 0u32..12, 1u64..20), 1..30),
    ) {
        let mut sim = Sim::new(&["a1", "a2", "b1"]);
        for (what, number, amount) in steps {
            let index = number as usize % 3;
            let (path, role) = (["/web", "/other", "/third"][index], ["eng", "eng/web", "*"][index]);
            let top_level = ["eng", "apps", "ops"][index];
            match what {
                0..=2 => sim.put_in_role(path, role, number, amount * 200),
                3 => sim.set_quota(top_level, limit(amount * 500)),
                4 => sim.set_quota(top_level, guarantee(amount * 500, amount % 4)),
                5 => assert_eq!(sim.apply(set_quota(top_level, None)).result, Ok(())),
                6 => sim.fail(path),
                7 => _ = sim.agents_act(),
                _ => sim.pass(u64::from(number) * 700),
            }
            sim.decide_and_apply();
        }
    }
}
