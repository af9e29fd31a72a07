//! What tasks with `egress` reach. The public addresses are of a range that RFC 7526 has withdrawn, and only these machines have them.

use super::lab::{Node, Place, echoes, task, wait_until};
use super::{WIREGUARD, pair};
use drover_core::model::cluster::network::Egress;
use drover_network::{CLUSTER_NAMES_PORT, Protocol, PublishedPort, ROUTER_NAMESPACE, Task, Transport, take_refused};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

const PRIVATE: &str = "192.0.2.9:80";
const PUBLIC: &str = "192.88.99.9:80";

fn limited(address: &str, entries: &[&str]) -> Task {
    let mut egress = Egress::default();
    entries.iter().for_each(|entry| egress.allow(entry).expect(entry));
    Task { egress: Some(egress), ..task(address, "shop") }
}

/// Two nodes and another machine. Each listens on port 80, and has a public address too.
fn machines(switch: &Place, transport: Transport) -> ([Node; 2], Place) {
    let (nodes, outsider) = (pair(switch, transport), switch.machine(9));
    for (place, number) in [(&nodes[0].place, 1), (&nodes[1].place, 2), (&outsider, 9)] {
        place.sh(&format!("ip address add 192.88.99.{number}/24 dev eth0"));
        place.listen(80);
    }
    (nodes, outsider)
}

/// The counts since the last call, by task and target.
fn refused(node: &Node) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    for one in node.place.run(take_refused).expect("the service responds") {
        *counts.entry(format!("{} {}", one.task, one.target)).or_default() += one.count;
    }
    counts
}

fn check(transport: Transport) {
    let switch = Place::switch();
    let ([mut one, mut two], outsider) = machines(&switch, transport);
    let ports = vec![PublishedPort { protocol: Protocol::Tcp, host_port: 8080, task_port: 80 }];
    let (on_network, on_nodes) = (Ipv4Addr::new(10, 223, 128, 3), Ipv4Addr::new(10, 223, 128, 4));
    one.plan.apps.extend([(on_network, [[10, 208, 2, 3].into()].into()), (on_nodes, [[192, 0, 2, 2].into()].into())]);
    one.plan.reachable.entry("shop".to_owned()).or_default().extend([on_network, on_nodes]);
    one.plan.public_nodes.insert([192, 88, 99, 2].into());
    let far = two.add("far", Task { ports: ports.clone(), ..task("10.208.2.3", "shop") });
    let closed = one.add("closed", Task { ports, ..limited("10.208.1.3", &[]) });
    let public = one.add("public", limited("10.208.1.4", &["internet"]));
    let named = one.add("named", limited("10.208.1.5", &["192.0.2.2", "192.0.2.8/29", "10.0.0.0/8"]));
    let open = one.add("open", task("10.208.1.6", "shop"));
    one.start();
    one.apply();

    let of_own_node = ["10.208.1.2:80", "192.0.2.1:80", "192.88.99.1:80", "192.0.2.1:8080", "192.88.99.1:8080"];
    let of_other_node = ["192.0.2.2:80", "192.0.2.2:8080", "10.223.128.4:80"];
    for target in [&of_own_node[..], &of_other_node, &["192.88.99.2:80", PRIVATE, PUBLIC]].concat() {
        let is_named = target == PRIVATE || of_other_node.contains(&target);
        for (place, may) in [(&open, true), (&closed, false), (&public, target == PUBLIC), (&named, is_named)] {
            match may {
                true => echoes(&place.connect(target, Duration::from_secs(20)).expect(target).0),
                false => place.is_refused(target),
            }
        }
    }
    // The cluster network, and the replies to all clients.
    for (place, address) in [(&closed, "10.208.1.3"), (&public, "10.208.1.4")] {
        ["10.208.2.3:80", "10.223.128.3:80"].iter().for_each(|target| echoes(&place.reaches(target, address)));
    }
    echoes(&far.reaches("10.208.1.3:80", "10.208.2.3"));
    echoes(&one.place.reaches("10.208.1.3:80", "10.208.1.2"));
    echoes(&outsider.reaches("192.0.2.1:8080", "192.0.2.9"));

    let rules = one.place.at(ROUTER_NAMESPACE).sh("nft list chain ip drover egress_0ad00104");
    let excluded = rules.lines().find(|rule| rule.contains("!= @nodes ip daddr != {")).expect(&rules);
    for range in ["10.0.0.0/8", "100.64.0.0/10", "168.63.129.16", "169.254.0.0/16", "172.16.0.0/12", "192.168.0.0/16"] {
        assert!(excluded.contains(range), "{excluded}");
    }
}

#[test]
#[ignore = "needs root"]
fn egress_limits_only_what_tasks_open_through_wireguard() {
    check(WIREGUARD);
}

#[test]
#[ignore = "needs root"]
fn egress_limits_only_what_tasks_open_by_plain_routes() {
    check(Transport::Routes);
}

#[test]
#[ignore = "needs root"]
fn egress_needs_neither_the_service_nor_the_rules_of_the_node_and_follows_its_addresses() {
    let switch = Place::switch();
    let ([mut one, _two], _outsider) = machines(&switch, Transport::Routes);
    let public = one.add("public", limited("10.208.1.3", &["internet"]));
    one.place.sh("ip address add 192.88.99.11/24 dev eth0");
    wait_until("the new address is the node's", || public.connect("192.88.99.11:80", Duration::from_secs(1)).is_none());
    let are_refused =
        || [PRIVATE, "10.208.1.2:80", "192.88.99.1:80", "192.88.99.11:80"].map(|target| public.is_refused(target));
    one.service = None;
    one.place.sh("nft flush ruleset");
    are_refused();
    one.start();
    are_refused();
    one.apply();
    are_refused();
    echoes(&public.reaches(PUBLIC, "192.88.99.1"));
}

#[test]
#[ignore = "needs root"]
fn egress_counts_refusals_for_the_task_that_had_the_address() {
    let switch = Place::switch();
    let ([mut one, _two], _outsider) = machines(&switch, Transport::Routes);
    assert_eq!(refused(&one), BTreeMap::new());
    let first = one.add("first", limited("10.208.1.3", &[]));
    first.is_refused(PRIVATE);
    first.is_refused(PRIVATE);
    let ping = "import socket; socket.socket(2, 2, 1).sendto(bytes([8] + 7 * [0]), ('192.0.2.9', 0))";
    first.sh(&format!("python3 -c \"{ping}\""));
    one.plan.tasks.clear();
    let second = one.add("second", limited("10.208.1.3", &[]));
    let of_first = [("192.0.2.9/icmp", 1), ("192.0.2.9:80/tcp", 2), ("192.0.2.9:80/udp", 2)];
    assert_eq!(refused(&one), of_first.map(|(target, count)| (format!("first {target}"), count)).into());
    second.is_refused(PUBLIC);
    one.start();
    one.apply();
    second.is_refused(PUBLIC);
    one.plan.tasks.clear();
    echoes(&one.add("third", task("10.208.1.3", "shop")).reaches(PRIVATE, "192.0.2.1"));
    let of_second = [("second 192.88.99.9:80/tcp".to_owned(), 2), ("second 192.88.99.9:80/udp".to_owned(), 2)];
    assert_eq!(refused(&one), of_second.into());
    assert_eq!(refused(&one), BTreeMap::new());
}

#[test]
#[ignore = "needs root"]
fn an_empty_egress_leads_queries_to_the_port_for_the_names_of_the_cluster() {
    let switch = Place::switch();
    let mut one = Node::new(&switch, 1, Transport::Routes);
    let closed = one.add("closed", limited("10.208.1.3", &[]));
    let public = one.add("public", limited("10.208.1.4", &["internet"]));
    let router = one.place.at(ROUTER_NAMESPACE);
    let udp = |place: &Place, address: &str, port: u16| {
        let socket = place.run(|| UdpSocket::bind((address, port))).expect("the port is free");
        socket.set_read_timeout(Some(Duration::from_secs(20))).expect("it is not zero");
        socket
    };
    for (place, address, port) in [(&closed, "10.208.1.3", CLUSTER_NAMES_PORT), (&public, "10.208.1.4", 53)] {
        let (server, client) = (udp(&router, "10.208.1.1", port), udp(place, address, 0));
        let (_, sender) = client.send_to(b"x", "10.208.1.1:53").and_then(|_| server.recv_from(&mut [0])).expect("it arrives");
        let (_, sender) = server.send_to(b"x", sender).and_then(|_| client.recv_from(&mut [0])).expect("the reply arrives");
        assert_eq!(sender.to_string(), "10.208.1.1:53");
        router.listen(port);
        place.reaches("10.208.1.1:53", address);
    }
}
