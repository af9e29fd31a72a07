//! A network whose range grows, and whose nodes know only some of the others.

use super::lab::{Node, PLAN, Place, echoes, subnet, task, wait_until};
use super::{WIREGUARD, pair};
use drover_core::model::cluster::network::Subnet;
use drover_network::{Peer, ROUTER_NAMESPACE, Transport, refresh, wanted_subnets};
use std::io::ErrorKind;
use std::net::{TcpStream, UdpSocket};
use std::time::Duration;

#[test]
#[ignore = "needs root"]
fn a_node_that_cannot_use_the_larger_range_keeps_its_last_one_after_a_reboot() {
    let switch = Place::switch();
    let mut node = Node::new(&switch, 1, Transport::Routes);
    node.place.sh("ip route add 10.1.0.0/16 via 192.0.2.9");
    for (start, prefix) in [(208, 12), (128, 9), (0, 8)] {
        node.plan.range = Subnet::around([10, start, 0, 0].into(), prefix);
        assert_eq!(node.apply().problem.is_some(), prefix == 8);
    }
    // The router is made again.
    node.place.sh(&format!("rm {PLAN}"));
    node.place.run(refresh).unwrap();
    node.place.sh("rm -f /run/drover-network/layout");
    assert!(node.apply().problem.unwrap().contains("collides with the route to 10.1.0.0/16"));
    assert!(node.place.sh("ip route").contains("10.128.0.0/9"));
}

#[test]
#[ignore = "needs root"]
fn connections_outlast_the_growth_of_the_range_and_new_subnets_are_reached() {
    let switch = Place::switch();
    for transport in [WIREGUARD, Transport::Routes] {
        let [mut one, mut two] = pair(&switch, transport);
        let web = one.add("web", task("10.208.1.3", "shop"));
        two.add("db", task("10.208.2.3", "shop"));
        let connection = web.reaches("10.208.2.3:80", "10.208.1.3");

        let mut new = Node::new(&switch, 3, transport);
        new.plan.subnet = Subnet::around([10, 128, 3, 0].into(), 24);
        for node in [&mut one, &mut two, &mut new] {
            node.plan.range = Subnet::around([10, 128, 0, 0].into(), 9);
            assert_eq!(node.apply().problem, None);
        }
        let peer =
            |node: &mut Node, host| Peer { endpoint: ([192, 0, 2, host], 7072).into(), public_key: node.apply().public_key };
        one.plan.peers.insert(new.plan.subnet, peer(&mut new, 3));
        new.plan.peers.insert(subnet(1), peer(&mut one, 1));
        one.plan.reachable.entry("shop".to_owned()).or_default().insert([10, 128, 3, 3].into());
        one.apply();
        new.add("cache", task("10.128.3.3", "shop"));
        echoes(&connection);
        web.reaches("10.128.3.3:80", "10.208.1.3");
        for place in [&one.place, &one.place.at(ROUTER_NAMESPACE)] {
            let routes = place.sh("ip route");
            assert!(routes.contains("10.128.0.0/9") && !routes.contains("/12"), "{routes}");
        }

        // A range that would hide the node's own network is not used, but the rest of the plan is.
        one.place.sh("ip route add 10.1.0.0/16 via 192.0.2.9");
        one.plan.range = Subnet::around([10, 0, 0, 0].into(), 8);
        assert!(one.apply().problem.unwrap().contains("collides with the route to 10.1.0.0/16"));
        echoes(&connection);
        one.plan.reachable.clear();
        one.apply();
        web.is_refused("10.128.3.3:80");
        one.plan.range = two.plan.range;
        assert_eq!(one.apply().problem, None);
        echoes(&connection);
        switch.sh("ip link delete port1; ip link delete port2; ip link delete port3");
    }
}

#[test]
#[ignore = "needs root"]
fn the_first_packet_arrives_although_its_receiver_learns_of_the_sender_later() {
    let switch = Place::switch();
    let [mut one, mut two] = pair(&switch, WIREGUARD);
    let peers = std::mem::take(&mut two.plan.peers);
    let (web, db) = (one.add("web", task("10.208.1.3", "shop")), two.add("db", task("10.208.2.3", "shop")));
    let receiver = db.run(|| UdpSocket::bind("0.0.0.0:53")).unwrap();
    receiver.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    web.run(|| UdpSocket::bind("0.0.0.0:0")?.send_to(b"first", "10.208.2.3:53")).unwrap();
    let sent = || one.place.at(ROUTER_NAMESPACE).sh("wg show drover-wg transfer | cut -f 3");
    wait_until("a handshake is lost", || sent() != "0");
    two.plan.peers = peers;
    two.apply();
    assert_eq!(receiver.recv(&mut [0; 9]).unwrap(), "first".len());
}

#[test]
#[ignore = "needs root"]
fn a_program_of_the_node_waits_for_a_peer_that_the_plan_lacks() {
    let switch = Place::switch();
    let [mut one, mut two] = pair(&switch, WIREGUARD);
    let peers = std::mem::take(&mut one.plan.peers);
    one.plan.has_other_nodes = true;
    let (web, node) = (one.add("web", task("10.208.1.3", "shop")), one.place.at("/proc/thread-self/ns/net"));
    two.add("db", task("10.208.2.3", "shop"));
    let wanted = || node.run(wanted_subnets).unwrap();

    let of_task = web.run(|| TcpStream::connect_timeout(&([10, 208, 7, 3], 80).into(), Duration::from_secs(10)));
    assert_eq!((of_task.err().map(|error| error.kind()), wanted()), (Some(ErrorKind::ConnectionRefused), Vec::new()));
    std::thread::scope(|scope| {
        let early = scope.spawn(|| node.reaches("10.208.2.3:80", "10.208.1.2"));
        wait_until("the router has recorded it", || wanted() == [subnet(2)]);
        one.plan.peers = peers;
        one.apply();
        early.join().expect("it connects");
    });
    one.plan.lost.insert(subnet(7));
    one.apply();
    node.is_refused("10.208.7.3:80");
}
