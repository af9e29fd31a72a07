//! Crowded apps, and windows of maintenance.

use super::*;
use crate::views::spread_warnings;
use drover_core::model::cluster::agent::Maintenance;

fn crowded(cluster: &Cluster, spread_after: Option<Millis>) -> String {
    let mut problems = Problems::default();
    let searches = spread_warnings::FailedSearches::default();
    spread_warnings::add(&cluster.state, &cluster.queue, &searches, spread_after, cluster.now.time, &mut problems);
    problems.to_api().iter().map(text).collect()
}

fn with_second_node(edit: fn(&mut App)) -> Cluster {
    let mut cluster = Cluster::new(&["n1"]);
    cluster.put("/web", |app| {
        app.instances = 2;
        edit(app);
    });
    cluster.run(5);
    assert_eq!(crowded(&cluster, None), "");
    cluster.admit("n2", "n2");
    cluster
}

#[test]
fn an_app_is_crowded_if_another_node_could_run_one_of_its_instances() {
    let delay = Some(Millis::from_secs(600));
    let said = crowded(&with_second_node(|_| {}), delay);
    assert!(
        said.starts_with("all instances of /web are on n1\nThe loss of n1 would take it down, although n2 could"),
        "{said}"
    );
    assert!(said.ends_with("drover tries once to move an instance.\ndrover apps rebalance /web\n"), "{said}");
    assert!(crowded(&with_second_node(|_| {}), None).contains("moves none"));
    assert!(crowded(&with_second_node(two), delay).contains("moves none"));
    let fine: [fn(&mut App); 3] = [
        |app| app.instances = 1,
        |app| app.constraints = vec![Constraint { field: "hostname".into(), operator: Operator::Cluster, value: None }],
        |app| _ = app.properties.insert("ReadWritePaths".into(), "/srv/web".into()),
    ];
    assert_eq!(fine.map(|edit| crowded(&with_second_node(edit), delay)), [""; 3]);
}

#[test]
fn a_move_that_has_failed_is_no_longer_announced() {
    let (mut cluster, delay) = (Cluster::new(&["n1"]), Some(Millis::from_secs(10)));
    cluster.scheduler.set_spread_after(delay);
    cluster.put("/web", |app| app.instances = 2);
    cluster.run(5);
    cluster.admit("n2", "n2");
    while cluster.state.tasks.len() == 2 {
        assert!(
            crowded(&cluster, delay).contains("drover tries once") || cluster.state.tasks.values().any(|task| task.is_moving)
        );
        assert!(cluster.now.monotonic < Duration::from_secs(1060), "nothing moves");
        cluster.pass(1000);
        cluster.step();
    }
    let replacement = cluster.state.tasks.values().find(|task| task.host == "n2").unwrap().clone();
    cluster.record(&replacement, TaskState::Failed, Reason::ExitCode, "", Health::default());
    cluster.run(30);
    let said = crowded(&cluster, delay);
    assert!(said.contains("although n2 could") && said.contains("does not try again"), "{said}");
    cluster.admit("n3", "n3");
    let said = crowded(&cluster, delay);
    assert!(said.contains("although n3 could") && said.contains("drover tries once"), "{said}");
}

#[test]
fn a_node_has_the_state_maintenance_during_its_window() {
    let mut cluster = with_second_node(|_| {});
    let start_nanos = (cluster.now.time.0 + 1000) * 1_000_000;
    let entry = Some(Box::new(Maintenance { hostname: None, ip: None, start_nanos, duration_nanos: Some(1_000_000_000) }));
    cluster.apply(Command::ScheduleMaintenance { agent: AgentId::new("n2"), entry, at: cluster.now.time });
    for expected in [json!({"up": 2}), json!({"up": 1, "maintenance": 1}), json!({"up": 2})] {
        let status =
            summary(&cluster.state, &mut TaskIndex::default(), &cluster.queue(), Problems::default(), cluster.now.time);
        assert_eq!((json!(status.agents.states), status.agents.up), (expected.clone(), 2));
        assert_eq!(crowded(&cluster, None).is_empty(), expected["maintenance"] == 1);
        cluster.pass(1000);
    }
}
