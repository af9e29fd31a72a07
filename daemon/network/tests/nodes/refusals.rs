//! No client waits for an address that leads nowhere.

use super::lab::{Place, echoes, subnet, task, wait_until};
use super::{WIREGUARD, pair};
use drover_network::{Task, Transport};
use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, TcpStream, UdpSocket};
use std::time::Duration;

const APP: Ipv4Addr = Ipv4Addr::new(10, 223, 130, 1);

/// The next bytes close it.
#[track_caller]
fn is_reset(mut stream: &TcpStream) {
    let result = stream.write_all(b"x").and_then(|()| stream.read(&mut [0]));
    assert_eq!(result.map_err(|error| error.kind()), Err(ErrorKind::ConnectionReset));
}

/// Does what the agent's probe does.
fn has_response(node: &Place, router: &str) -> bool {
    let socket = node.run(|| UdpSocket::bind("0.0.0.0:0")).expect("a port is free");
    socket
        .set_read_timeout(Some(Duration::from_millis(500)))
        .and_then(|()| socket.connect((router, 9)))
        .expect("it has a route");
    socket.send(b"x").and_then(|_| socket.recv(&mut [0])).is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused)
}

fn check(transport: Transport) {
    let switch = Place::switch();
    let [mut one, mut two] = pair(&switch, transport);
    let allowed = [APP, [10, 208, 1, 9].into(), [10, 208, 2, 9].into()];
    one.plan.reachable.entry("shop".to_owned()).or_default().extend(allowed);
    one.plan.apps.insert(APP, [[10, 208, 2, 3].into()].into());
    // A container that has not started, or has exited.
    one.plan.tasks.insert("box".to_owned(), Task { is_container: true, ..task("10.208.1.9", "shop") });
    let (client, other) = (one.add("client", task("10.208.1.4", "shop")), one.add("other", task("10.208.1.5", "none")));
    one.add("near", task("10.208.1.3", "shop"));
    two.add("far", task("10.208.2.3", "shop"));
    let of_node = one.place.at("/proc/thread-self/ns/net");
    let are_refused = |targets: &[&str]| {
        targets.iter().for_each(|target| [&client, &other, &of_node].iter().for_each(|place| place.is_refused(target)));
    };
    let open = ["10.208.1.3:80", "10.208.2.3:80"].map(|target| client.reaches(target, "10.208.1.4"));
    ["10.208.1.3:80", "10.208.2.3:80", "10.223.130.1:80"].iter().for_each(|target| other.is_refused(target));
    // Closed ports, addresses without a task, the subnet of no node, and the address of no app.
    are_refused(&["10.208.2.3:81", "10.223.130.1:81", "10.208.1.9:80", "10.208.2.9:80", "10.208.7.3:80", "10.223.131.1:80"]);

    // Instances that have stopped, while the node of the client has not learnt that yet.
    one.plan.tasks.remove("near");
    two.plan.tasks.remove("far");
    [&mut one, &mut two].into_iter().for_each(|node| drop(node.apply()));
    are_refused(&["10.208.1.3:80", "10.208.2.3:80", "10.223.130.1:80"]);
    open.iter().for_each(is_reset);

    // A node is lost, and returns.
    two.add("next", task("10.208.2.3", "shop"));
    let open = client.reaches("10.223.130.1:80", "10.208.1.4");
    switch.sh("ip link set port2 nomaster");
    one.plan.lost.insert(subnet(2));
    one.apply();
    are_refused(&["10.208.2.3:80", "10.223.130.1:80"]);
    is_reset(&open);
    assert!(!has_response(&one.place, "10.208.2.1"));
    switch.sh("ip link set port2 master switch");
    wait_until("its router responds", || has_response(&one.place, "10.208.2.1"));
    one.plan.lost.clear();
    one.apply();
    echoes(&client.reaches("10.223.130.1:80", "10.208.1.4"));

    // It is removed, and then the app is deleted.
    one.plan.peers.clear();
    one.apply();
    are_refused(&["10.208.2.3:80", "10.223.130.1:80"]);
    assert!(!has_response(&one.place, "10.208.2.1"));
    one.plan.apps.clear();
    one.apply();
    are_refused(&["10.223.130.1:80"]);
}

#[test]
#[ignore = "needs root"]
fn what_leads_nowhere_is_refused_through_wireguard() {
    check(WIREGUARD);
}

#[test]
#[ignore = "needs root"]
fn what_leads_nowhere_is_refused_by_plain_routes() {
    check(Transport::Routes);
}

#[test]
#[ignore = "needs root"]
fn a_client_that_is_quicker_than_a_partial_plan_connects_and_others_are_refused_later() {
    let switch = Place::switch();
    let [mut one, _two] = pair(&switch, WIREGUARD);
    one.plan.is_partial = true;
    one.add("near", task("10.208.1.3", "shop"));
    let (node, target) = (one.place.at("/proc/thread-self/ns/net"), "10.223.130.1:80");
    let unknown = node.run(|| TcpStream::connect_timeout(&target.parse().expect(target), Duration::from_secs(10)));
    assert_eq!(unknown.err().map(|error| error.kind()), Some(ErrorKind::ConnectionRefused));
    std::thread::scope(|scope| {
        let early = scope.spawn(|| node.reaches(target, "10.208.1.2"));
        wait_until("it has tried", || node.sh("ss -Htn state syn-sent").contains(target));
        one.plan.apps.insert(APP, [[10, 208, 1, 3].into()].into());
        one.apply();
        early.join().expect("it connects");
    });
}
