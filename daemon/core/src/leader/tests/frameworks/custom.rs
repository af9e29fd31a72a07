//! Custom resources in offers, tasks, reservations, shares and quotas.

use super::*;
use crate::leader::session::{Session, SessionEffect, SessionInput};
use crate::model::frameworks::framework::ReservationRequest;
use crate::model::frameworks::quota::{Limit, Quota, QuotaResource};
use crate::model::frameworks::reservation::{NamedResources, ReservationAction, ReservationChange, ReservationInfo};
use crate::model::tasks::resources::Pool;
use crate::requests::role_change::{self, RoleChange};
use crate::state::ClusterVersion;
use serde_json::{Value, json};

fn custom(values: Value) -> CustomResources {
    serde_json::from_value(values).unwrap()
}

fn licences(count: u64) -> CustomResources {
    custom(json!({ "licences": { "milli": count * 1000 } }))
}

fn agent_with(name: &str, custom: CustomResources) -> AgentInfo {
    let scalars = Scalars { cpus_milli: 4000, mem_bytes: 8 * GIB, custom, ..Scalars::ZERO };
    AgentInfo { resources: unreserved(scalars, Ports::default()), ..agent(name, 0, 0) }
}

fn task_with(name: &str, custom: CustomResources) -> TaskInfo {
    let mut info = task(name, "a", 100, 1);
    info.resources.custom = custom;
    info
}

/// The custom resources in all offers of a framework.
fn offered(cluster: &Cluster, framework: &str) -> CustomResources {
    cluster.offers_of(framework).iter().fold(CustomResources::NONE, |sum, offer| sum.plus(&offer.resources.custom()))
}

#[test]
fn no_number_or_item_is_used_twice_and_each_is_free_again_after_its_task() {
    let all = custom(json!({ "licences": { "milli": 2000 }, "disks": { "set": ["b", "c"] }, "vlans": { "ranges": [[1, 9]] } }));
    let part = custom(json!({ "licences": { "milli": 1500 }, "disks": { "set": ["b"] }, "vlans": { "ranges": [[3, 4]] } }));
    let mut cluster = Cluster::new(&[]);
    cluster.admit(agent_with("a", all.clone()));
    cluster.subscribe(info("f", "*"));
    cluster.settle();
    assert_eq!(offered(&cluster, "f"), all);

    let conflicts = [
        licences(1),
        custom(json!({ "disks": { "set": ["b"] } })),
        custom(json!({ "vlans": { "ranges": [[4, 5]] } })),
        custom(json!({ "unknown": { "milli": 1 } })),
    ];
    let others = conflicts.into_iter().enumerate().map(|(n, custom)| task_with(&format!("other{n}"), custom));
    let offer = cluster.offers_of("f").remove(0);
    cluster.accept(&offer, [task_with("first", part.clone())].into_iter().chain(others).collect(), Millis(0));
    cluster.pass(Millis(200));
    assert_eq!(cluster.state.tasks.values().map(|task| task.spec.workload.name()).collect::<Vec<_>>(), ["first"]);
    assert_eq!(offered(&cluster, "f"), all.minus(&part));

    // A new leader finds the same in the state.
    cluster.new_leader();
    cluster.subscribe(info("f", "*"));
    cluster.pass(Millis(200));
    assert_eq!(offered(&cluster, "f"), all.minus(&part));
    cluster.kill("f", "first", None);
    cluster.pass(Millis(200));
    assert_eq!(offered(&cluster, "f"), all);
}

#[test]
fn reserved_items_are_only_offered_to_their_role() {
    let disks = |items: &[&str]| custom(json!({ "disks": { "set": items } }));
    let mut cluster = Cluster::new(&[]);
    cluster.admit(agent_with("a", disks(&["b", "c"])));
    cluster.subscribe(info("f", "eng"));
    cluster.settle();
    let reservation = ReservationInfo { role: Role::new("eng"), is_dynamic: true, principal: None, labels: Vec::new() };
    let scalars = Scalars { custom: disks(&["c"]), ..Scalars::ZERO };
    let resources = vec![NamedResources { reservations: vec![reservation], scalars, ..NamedResources::default() }];
    let reserve = Operation::Change(ReservationRequest { id: None, action: ReservationAction::Reserve, resources });
    let offer = cluster.offers_of("f").remove(0);
    cluster.operate(&offer, vec![reserve], HOUR);
    cluster.settle();
    cluster.disconnect("f");
    cluster.subscribe(info("g", "ops"));
    cluster.pass(Millis(200));
    assert_eq!(offered(&cluster, "g"), disks(&["b"]));
    cluster.disconnect("g");
    cluster.subscribe(info("h", "eng"));
    cluster.pass(Millis(200));
    assert_eq!(offered(&cluster, "h"), disks(&["b", "c"]));

    let changes = vec![ReservationChange::Unreserve {
        number: 1,
        scalars: Scalars { custom: disks(&["c"]), ..Scalars::ZERO },
        ports: Ports::default(),
    }];
    let unreserve = Command::ChangeReservation { agent: AgentId::new("a"), changes, by: None, at: START };
    assert_eq!(unreserve.since(), 10, "earlier releases would ignore the item");
    cluster.apply(unreserve);
    assert!(cluster.state.agents["a"].reservations.is_empty());
}

#[test]
fn an_item_that_is_used_is_not_offered_after_the_agent_has_reserved_it() {
    let disk = custom(json!({ "disks": { "set": ["c"] } }));
    let mut cluster = Cluster::new(&[]);
    cluster.admit(agent_with("a", disk.clone()));
    cluster.subscribe(info("f", "eng"));
    cluster.settle();
    let offer = cluster.offers_of("f").remove(0);
    cluster.accept(&offer, vec![task_with("first", disk.clone())], Millis(0));
    cluster.settle();
    let mut restarted = agent_with("a", CustomResources::NONE);
    restarted.resources.scalars.insert(Pool::of_role(Role::new("eng")), Scalars { custom: disk.clone(), ..Scalars::ZERO });
    cluster.admit(restarted);
    cluster.pass(Millis(200));
    assert_eq!((cluster.offers_of("f").is_empty(), offered(&cluster, "f")), (false, CustomResources::NONE));
    cluster.kill("f", "first", None);
    cluster.pass(Millis(200));
    assert_eq!(offered(&cluster, "f"), disk);
}

#[test]
fn an_older_cluster_admits_an_agent_without_its_custom_resources() {
    for (version, expected) in [(9, CustomResources::NONE), (10, licences(1))] {
        let mut state = ClusterState::default();
        state.version = ClusterVersion(version);
        let mut session = Session::new(AgentId::new("a"), Millis(3000), clock_at(START));
        let effect = session.handle(SessionInput::Hello(Box::new(agent_with("a", licences(1)))), &state, clock_at(START));
        let Ok(SessionEffect::Propose(commands)) = effect else { panic!("{effect:?}") };
        assert!(state.apply(&commands[0]).result.is_ok() && commands[0].since() <= version);
        assert_eq!(state.agents["a"].info.resources.custom(), expected);
    }
}

#[test]
fn quotas_limit_a_number_and_keep_it_for_a_role() {
    let limit: Limit = [(QuotaResource::parse("licences").unwrap(), 1000)].into_iter().collect();
    let guarantee = Scalars { custom: licences(3), ..Scalars::ZERO };
    for (role, quota, expected) in
        [("eng", Quota { limit, ..Quota::default() }, 1), ("db", Quota { guarantee, ..Quota::default() }, 2)]
    {
        let mut cluster = Cluster::new(&[]);
        cluster.admit(agent_with("a", licences(5)));
        let command = Command::SetQuotas { quotas: [(Role::new(role), Some(quota))].into(), at: START };
        assert_eq!(command.since(), 10);
        cluster.apply(command);
        cluster.subscribe(info("f", "eng"));
        cluster.settle();
        assert_eq!(offered(&cluster, "f"), licences(expected), "{role}");
    }
}

#[test]
fn a_limit_of_a_resource_that_no_agent_has_must_be_forced() {
    let mut cluster = Cluster::new(&[]);
    cluster.admit(agent_with("a", licences(5)));
    let is_valid = |name: &str, force: bool| {
        let limit = [(QuotaResource::parse(name).unwrap(), 1000)].into_iter().collect();
        let change =
            RoleChange { role: Role::new("eng"), weight_milli: None, quota: Some(Quota { limit, ..Quota::default() }) };
        role_change::plan(&cluster.state, &[change], &BTreeMap::new(), force, START).is_ok()
    };
    assert_eq!([is_valid("licences", false), is_valid("licenses", false), is_valid("licenses", true)], [true, false, true]);
}

#[test]
fn a_number_can_be_the_dominant_resource() {
    let mut cluster = Cluster::new(&[]);
    cluster.admit(agent_with("a", licences(1)));
    // `f` uses few CPUs and little memory, but all licences.
    for (framework, task) in [("f", task_with("small", licences(1))), ("g", task("large", "a", 3900, 7))] {
        cluster.subscribe(info(framework, framework));
        cluster.pass(Millis(200));
        let offer = cluster.offers_of(framework).remove(0);
        cluster.accept(&offer, vec![task], HOUR);
        cluster.settle();
    }
    assert_eq!(cluster.state.tasks.len(), 2);
    cluster.admit(agent("b", 4000, 8));
    cluster.pass(Millis(200));
    assert_eq!((cluster.offers_of("f").len(), cluster.offers_of("g").len()), (0, 1));
}
