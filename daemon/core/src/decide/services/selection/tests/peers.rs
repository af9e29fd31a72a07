//! Which nodes of a large cluster know each other.

use super::*;

const NODES: usize = 6;

fn subnet(node: usize) -> Subnet {
    NetworkSettings::default().subnet(node as u32)
}

fn set_node(node: usize, address: &str) -> ServiceChange {
    let entry = json!({"name": format!("n{node}"), "address": address, "peer": {"subnet": subnet(node)}});
    serde_json::from_value(json!({"type": "set-node", "agent": format!("n{node}"), "node": entry})).unwrap()
}

/// `is_open`: every task may reach it.
fn set_task(app: usize, node: usize, is_running: bool, is_open: bool) -> ServiceChange {
    let from = if is_open { vec!["/"] } else { Vec::new() };
    let address = json!({"address": subnet(node).task_address(app as u32), "scope": APPS[app], "reachableFrom": from});
    let change = json!({"type": "set-address", "task": format!("t{app}.{node}"), "address": is_running.then_some(address)});
    serde_json::from_value(change).unwrap()
}

/// A leader and the copies of its nodes.
struct Cluster {
    all: Services,
    parts: Parts,
    holdings: Holdings,
    bound: u64,
    interests: [Interest; NODES],
    nodes: [(Selection, Services); NODES],
}

impl Cluster {
    fn new(bound: u64) -> Self {
        let (all, parts, holdings, interests, nodes) = Default::default();
        let mut cluster = Self { all, parts, holdings, bound, interests, nodes };
        cluster.apply(ServiceChange::SetNetwork { settings: Some(NetworkSettings::default()) });
        (0..NODES).for_each(|node| cluster.apply(set_node(node, "10.0.0.1")));
        cluster
    }

    fn apply(&mut self, change: ServiceChange) {
        self.parts.apply(&change);
        self.all.apply(change);
    }

    fn run(&mut self, app: usize, node: usize, is_open: bool) {
        self.apply(set_task(app, node, true, is_open));
        self.interests[node].needed.extend(Topic::reached_by(&Scope::of_app(&super::app(app))));
    }

    /// Updates each node twice, so that the second update has the holdings of the first. Returns the number of changes.
    fn settle(&mut self) -> usize {
        let mut count = 0;
        for node in (0..NODES).chain(0..NODES) {
            let (sent, copy) = &mut self.nodes[node];
            let next = sent.next(&self.parts, Some(&self.interests[node]), Some(subnet(node)), self.bound);
            count += send(copy, sent, &next);
            self.holdings.set(subnet(node), next.held(&self.parts));
            self.parts.set_holdings(&self.holdings);
            *sent = next;
        }
        count
    }

    /// For each node, the numbers of those that it knows.
    fn known(&self) -> [String; NODES] {
        self.nodes.each_ref().map(|(_, copy)| copy.nodes.keys().map(|id| &id.as_str()[1..]).collect())
    }
}

#[test]
fn a_node_knows_those_that_it_may_reach_and_those_that_may_reach_it() {
    let mut cluster = Cluster::new(0);
    // The shop on two nodes, the blog on a third, and a client of the shop in the network of a fourth.
    [(2, 0), (3, 1), (4, 2)].into_iter().for_each(|(app, node)| cluster.run(app, node, false));
    cluster.interests[3].needed.extend(Topic::reached_by(&Scope::of_app(&app(3))));
    cluster.settle();
    assert_eq!(cluster.known(), ["013", "013", "2", "013", "4", "5"]);

    cluster.apply(set_node(2, "10.0.0.2"));
    assert_eq!(cluster.settle(), 1, "no other node gets that");
    cluster.apply(set_node(1, "10.0.0.2"));
    assert_eq!(cluster.settle(), 3, "each gets it once, although it is a host and a holder");

    cluster.interests[4].asked.insert(Topic::subnet(subnet(2)));
    cluster.settle();
    assert_eq!(cluster.known(), ["013", "013", "24", "013", "24", "5"]);
    cluster.interests[5].needed.insert(Topic::nodes());
    cluster.apply(set_task(3, 1, false, false));
    cluster.settle();
    assert_eq!(cluster.known(), ["0135", "015", "245", "035", "245", "012345"]);
}

#[test]
fn nodes_know_all_others_while_that_is_cheap_and_with_plain_routes() {
    let lists = Cluster::new(0).parts.whole_node_lists();
    for (bound, transport, known) in
        [(lists, Transport::Wireguard, "012345"), (lists - 1, Transport::Wireguard, "0"), (0, Transport::Routes, "012345")]
    {
        let mut cluster = Cluster::new(bound);
        cluster
            .apply(ServiceChange::SetNetwork { settings: Some(NetworkSettings { transport, ..NetworkSettings::default() }) });
        cluster.settle();
        let copy = &cluster.nodes[0].1;
        assert_eq!((&*cluster.known()[0], copy.is_partial, copy.covers(&Topic::nodes())), (known, true, known.len() > 1));
    }
}

#[test]
fn a_node_with_egress_to_the_internet_gets_the_nodes_with_public_addresses() {
    let mut cluster = Cluster::new(0);
    cluster.apply(set_node(4, "192.88.99.1"));
    cluster.interests[0].needed.insert(Topic::public_nodes());
    cluster.settle();
    assert_eq!((&*cluster.known()[0], cluster.nodes[0].1.covers(&Topic::public_nodes())), ("04", true));
    (NODES..NODES + PUBLIC_NODES_MAX).for_each(|node| cluster.apply(set_node(node, "192.88.99.2")));
    cluster.settle();
    assert_eq!(cluster.nodes[0].1.nodes, cluster.all.nodes);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn the_nodes_of_a_client_and_its_target_know_each_other_and_a_new_leader_sends_nothing(
        steps in prop::collection::vec(prop::collection::vec((0..8u8, 0..5usize, 0..NODES), 1..5), 1..8)
    ) {
        let mut cluster = Cluster::new(0);
        for changes in steps {
            for (kind, app, node) in changes {
                match kind {
                    0..3 => cluster.run(app, node, kind == 0),
                    3 => cluster.apply(set_task(app, node, false, false)),
                    4 => cluster.apply(set_node(node, &format!("10.0.0.{app}"))),
                    5 => cluster.apply(ServiceChange::RemoveNode { agent: AgentId::new(format!("n{node}")) }),
                    6 => _ = cluster.interests[node].asked.insert(Topic::subnet(subnet(app))),
                    _ => cluster.interests[node] = Interest::default(),
                }
            }
            cluster.settle();
            let entry = |of: &Services, node: usize| of.nodes.get(&AgentId::new(format!("n{node}"))).cloned();
            let mut of_new_leader = Parts::from(&cluster.all);
            of_new_leader.set_holdings(&cluster.holdings);
            for (node, (_, copy)) in cluster.nodes.iter().enumerate() {
                prop_assert!(copy.nodes.iter().all(|(id, known)| cluster.all.nodes.get(id) == Some(known)));
                prop_assert_eq!(entry(copy, node), entry(&cluster.all, node));
                for other in (0..NODES).filter(|other| entry(&cluster.all, *other).is_some()) {
                    let has_task = copy.addresses.values().any(|task| subnet(other).contains(task.address));
                    if has_task || copy.topics.contains_key(&Topic::subnet(subnet(other))) {
                        prop_assert!(entry(copy, other).is_some());
                        prop_assert_eq!(entry(&cluster.nodes[other].1, node), entry(&cluster.all, node));
                    }
                }
                let extent = Inventory::of(copy).extent();
                let next = extent.next(&of_new_leader, Some(&cluster.interests[node]), Some(subnet(node)), 0);
                let mut resumed = copy.clone();
                prop_assert_eq!((reconnect(&mut resumed, &next, &of_new_leader), &resumed), (0, copy));
            }
        }
    }
}
