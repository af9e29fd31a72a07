//! Tests for the preview of placements.

use super::*;
use crate::leader::drains::for_drain;
use crate::leader::placement_preview::{for_app, for_job};
use crate::model::cluster::agent::{Cordon, Drain};
use crate::model::frameworks::quota::{Limit, Quota};

fn fitting(reasons: Vec<(&crate::model::cluster::agent::Agent, Vec<NoMatchReason>)>) -> Vec<String> {
    reasons.into_iter().filter(|(_, against)| against.is_empty()).map(|(agent, _)| agent.info.host.clone()).collect()
}

#[test]
fn an_instance_fits_beside_the_others_or_in_place_of_one() {
    let mut sim = Sim::new(&["a1", "b1", "c1"]);
    sim.put(|app| {
        app.instances = 2;
        app.resources.mem_bytes = 5 << 30;
    });
    sim.settle();
    let app = &sim.state.apps["/web"].app;
    assert_eq!(fitting(for_app(&sim.state, app, false)), ["c1"]);
    assert_eq!(fitting(for_app(&sim.state, app, true)), ["a1", "b1", "c1"]);

    let unique = Constraint { field: "hostname".into(), operator: Operator::Unique, value: None };
    let small = App { constraints: vec![unique], resources: Scalars::default(), ..app.clone() };
    assert_eq!(fitting(for_app(&sim.state, &small, false)), ["c1"], "constraints count the instances of now");
    assert_eq!(fitting(for_app(&sim.state, &small, true)), ["a1", "b1", "c1"]);
    let other = App { id: AppId::parse("/other").unwrap(), ..small };
    assert_eq!(fitting(for_app(&sim.state, &other, false)), ["a1", "b1", "c1"], "an app that does not exist has none");

    let mut job = job("etl", "R//PT1H", sim.now);
    assert_eq!(fitting(for_job(&sim.state, &job)), ["a1", "b1", "c1"]);
    job.resources.mem_bytes = 4 << 30;
    assert_eq!(fitting(for_job(&sim.state, &job)), ["c1"]);
}

/// The role of the app has reached its limit with the two instances.
#[test]
fn a_drain_moves_only_what_the_quotas_allow() {
    for (max_over_milli, limit, expect) in [(1000, None, 1), (1000, Some(2000), 0), (1000, Some(3000), 1), (0, Some(2000), 1)] {
        let mut sim = Sim::new(&["a1", "b1"]);
        sim.put(|app| {
            (app.instances, app.resources.cpus_milli) = (2, 1000);
            app.upgrade = UpgradeStrategy { min_health_milli: 0, max_over_milli };
        });
        sim.settle();
        let quota = Quota { limit: Limit { cpus_milli: limit, ..Limit::default() }, ..Quota::default() };
        let drain = Drain { since: sim.now, deadline: sim.now + Millis(60_000) };
        let cordon = Some(Box::new(Cordon { since: sim.now, drain: Some(drain) }));
        for command in [
            Command::SetQuotas { quotas: [(Role::new(Role::APPS), Some(quota))].into(), at: sim.now },
            Command::CordonAgent { agent: AgentId::new("a1"), cordon, at: sim.now },
        ] {
            assert_eq!(sim.apply(command).result, Ok(()));
        }
        let app = AppId::parse("/web").unwrap();
        let fitting = for_drain(&sim.state, &[(app.clone(), 1)].into(), sim.now);
        assert_eq!(fitting[&app], expect, "{max_over_milli} {limit:?}");
        // The leader does the same. What cannot move is killed first.
        sim.decide_and_apply();
        let is_immovable = |task: &Task| task.kill.as_ref().is_some_and(|kill| kill.why == drains::IMMOVABLE);
        assert_eq!(sim.state.tasks.values().any(is_immovable), expect == 0, "{max_over_milli} {limit:?}");
        sim.agents_act();
        sim.settle();
        assert_eq!(sim.hosts(), ["b1", "b1"], "{max_over_milli} {limit:?}");
    }
}
