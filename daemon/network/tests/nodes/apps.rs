//! The addresses of apps.

use super::lab::{Node, Place, echoes, task};
use super::{WIREGUARD, pair};
use drover_network::{ROUTER_NAMESPACE, Transport};
use std::collections::BTreeSet;
use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, UdpSocket};
use std::time::Duration;

const ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 223, 128, 3);
const APP: &str = "10.223.128.3:80";
const LONG: Duration = Duration::from_secs(20);

/// Leads the app to host 3 of these nodes.
fn lead(node: &mut Node, to: &[u8]) {
    node.plan.apps.insert(ADDRESS, to.iter().map(|number| Ipv4Addr::new(10, 208, *number, 3)).collect());
    assert_eq!(node.apply().problem, None);
}

fn udp(place: &Place, port: u16, timeout: Duration) -> UdpSocket {
    let socket = place.run(|| UdpSocket::bind(("0.0.0.0", port))).expect("the port is free");
    socket.set_read_timeout(Some(timeout)).expect("it is not zero");
    socket
}

/// `of_node`: the address with which a node's own programs arrive on another node.
fn check(transport: Transport, of_node: &str) {
    let switch = Place::switch();
    let [mut one, mut two] = pair(&switch, transport);
    one.plan.reachable.entry("shop".to_owned()).or_default().insert(ADDRESS);
    let (near, far) = (one.add("near", task("10.208.1.3", "shop")), two.add("far", task("10.208.2.3", "shop")));
    let (client, other) = (one.add("client", task("10.208.1.4", "shop")), one.add("other", task("10.208.1.5", "none")));
    [&client, &one.place].iter().for_each(|place| place.is_refused(APP));
    lead(&mut one, &[]);
    for place in [&client, &other, &one.place] {
        [APP, "10.208.1.255:80"].iter().for_each(|target| place.is_refused(target));
    }

    let (flow, mut open) = (udp(&client, 0, LONG), Vec::new());
    for (number, instance, of_near, of_node) in [(1, &near, "10.208.1.1", "10.208.1.2"), (2, &far, "10.208.1.3", of_node)] {
        lead(&mut one, &[number]);
        open.extend([client.reaches(APP, "10.208.1.4"), near.reaches(APP, of_near), one.place.reaches(APP, of_node)]);
        other.is_refused(APP);
        let server = udp(instance, 80, LONG);
        let (_, sender) = flow.send_to(b"x", APP).and_then(|_| server.recv_from(&mut [0])).expect("the flow follows the app");
        let (_, sender) = server.send_to(b"x", sender).and_then(|_| flow.recv_from(&mut [0])).expect("the reply arrives");
        assert_eq!(sender.to_string(), APP);
    }

    lead(&mut one, &[1, 2]);
    let seen: BTreeSet<String> = (0..40).map(|_| near.connect(APP, LONG).expect("it connects").1).collect();
    assert_eq!(seen.len(), 2, "both instances get clients");

    let unused = Ipv4Addr::new(10, 223, 128, 4);
    for instances in [Some((100..120).map(|host| Ipv4Addr::new(10, 208, 2, host)).collect()), None] {
        one.plan.apps.remove(&unused);
        one.plan.apps.extend(instances.map(|instances| (unused, instances)));
        assert_eq!(one.apply().problem, None);
    }
    let flows = one.place.at(ROUTER_NAMESPACE).sh(&format!("conntrack --dump --proto udp --orig-dst {ADDRESS}"));
    assert_ne!(flows, "", "an app that leaves the node's copy does not move the flows of others");

    // Instances in the networks of their nodes.
    for (number, seen) in [(1, ["10.208.1.4", "10.208.1.1"]), (2, ["192.0.2.1"; 2])] {
        [&one, &two][number - 1].place.listen(81);
        one.plan.apps.insert(ADDRESS, [Ipv4Addr::new(192, 0, 2, number as u8)].into());
        one.apply();
        [&client, &one.place].iter().zip(seen).for_each(|(place, seen)| echoes(&place.reaches("10.223.128.3:81", seen)));
    }

    one.start();
    lead(&mut one, &[]);
    client.is_refused(APP);
    open.iter().for_each(echoes);

    let (own, far) = ("10.208.2.3:80", Ipv4Addr::new(10, 208, 2, 3));
    let mut direct = client.reaches(own, "10.208.1.4");
    one.plan.fenced.insert(ADDRESS, [far].into());
    one.apply();
    client.is_refused(own);
    let echo = direct.write_all(b"x").and_then(|()| direct.read(&mut [0]));
    assert_eq!(echo.map_err(|error| error.kind()), Err(ErrorKind::ConnectionReset), "a fenced instance keeps no client");
}

#[test]
#[ignore = "needs root"]
fn the_address_of_an_app_leads_to_its_instances_through_wireguard() {
    check(WIREGUARD, "10.208.1.2");
}

#[test]
#[ignore = "needs root"]
fn the_address_of_an_app_leads_to_its_instances_by_plain_routes() {
    check(Transport::Routes, "10.208.1.1");
}
