//! Tasks on the cluster network.

use super::*;
use crate::model::cluster::network::{ClusterNetwork, NodeNetwork};
use crate::model::frameworks::framework::GroupInfo;

fn on_network(name: &str) -> TaskInfo {
    let mut info = task(name, "a", 10, 0);
    info.options.network = Some(ClusterNetwork::default());
    info
}

/// Uses one offer. Returns the number of different addresses, and why tasks were not launched.
fn check(operations: Vec<Operation>) -> (usize, Vec<String>) {
    let mut cluster = Cluster::new(&[]);
    cluster.scheduler.set_network(NetworkSettings { node_prefix: 28, ..NetworkSettings::default() });
    cluster.admit(AgentInfo { network: Some(NodeNetwork::default()), runs_executors: true, ..agent("a", 4000, 8) });
    cluster.subscribe(info("f", "*"));
    cluster.settle();
    let offer = cluster.offers_of("f").remove(0);
    cluster.operate(&offer, operations, HOUR);
    cluster.settle();
    let addresses: BTreeSet<_> = cluster.state.tasks.values().filter_map(|task| task.spec.cluster_address()).collect();
    (addresses.len(), cluster.take_sent("f").into_iter().filter(|event| event.contains("not launched")).collect())
}

#[test]
fn the_first_launch_starts_the_network_and_each_gets_an_address_while_there_is_one() {
    let tasks = (0..13).map(|number| on_network(&format!("t{number}"))).collect();
    let full = "0 not launched t12: node a cannot run it now: cluster network: all 12 addresses of its subnet 10.208.0.0/28 \
                are taken";
    assert_eq!(check(launches(tasks)), (12, vec![full.to_owned()]));
}

#[test]
fn groups_and_executors_are_rejected() {
    let group = GroupInfo { executor: FrameworkTaskId::parse("e").unwrap(), tasks: vec![on_network("t")], custom: None };
    let executor = ExecutorInfo { process: on_network("e"), info: String::new(), task_info: String::new() };
    let in_executor = TaskInfo { executor: Some(Box::new(executor)), ..task("t", "a", 10, 0) };
    for operation in [Operation::LaunchGroup(group), Operation::Launch(Box::new(in_executor))] {
        let (addresses, errors) = check(vec![operation]);
        assert!(addresses == 0 && errors.len() == 1 && errors[0].contains("remove network_infos"), "{errors:?}");
    }
}
