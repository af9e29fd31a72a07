//! The service with the real programs and the real kernel. These tests need root, so `./check` asks for them by the name of their target.

mod apps;
mod egress;
mod growth;
mod lab;
mod namespaces;
mod refusals;

use drover_network::{Peer, Protocol, PublishedPort, ROUTER_NAMESPACE, Task, Transport, attach, refresh};
use lab::{KEY, Node, PLAN, Place, echoes, subnet, task, wait_until};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::process::{Command, Stdio};
use std::time::Duration;

const WIREGUARD: Transport = Transport::Wireguard { port: 7072 };

/// All that the service may change in a node's namespace.
const STATE: &str = "ip -4 -br address; ip -4 route; nft list ruleset; grep . /proc/sys/net/ipv4/conf/*/forwarding";

/// Two nodes that know each other. The audience `shop` reaches host 3 of both.
fn pair(switch: &Place, transport: Transport) -> [Node; 2] {
    let mut nodes = [1, 2].map(|number| Node::new(switch, number, transport));
    let keys = nodes.each_mut().map(|node| node.apply().public_key);
    for (node, other) in nodes.iter_mut().zip([2, 1]) {
        let peer = Peer { endpoint: ([192, 0, 2, other], 7072).into(), public_key: keys[usize::from(other) - 1].clone() };
        node.plan.peers.insert(subnet(other), peer);
        node.plan.reachable.insert("shop".to_owned(), [[10, 208, 1, 3].into(), [10, 208, 2, 3].into()].into());
    }
    nodes
}

/// What `drover doctor` reads.
fn warnings(node: &Node) -> String {
    node.place.sh("cat /run/drover-network/warnings || true")
}

fn check_who_reaches_whom(transport: Transport) {
    let switch = Place::switch();
    let [mut one, mut two] = pair(&switch, transport);
    let (web, other) =
        (one.add("web", task("10.208.1.3", "shop")), one.add("other", task("10.208.1.4", "a \"b\"; flush ruleset")));
    let db = two.add("db", task("10.208.2.3", "shop"));
    echoes(&web.reaches("10.208.2.3:80", "10.208.1.3"));
    echoes(&one.place.reaches("10.208.2.3:80", "10.208.1.2"));
    one.place.reaches("10.208.1.4:80", "10.208.1.2");
    other.does_not_reach("10.208.2.3:80");
    other.does_not_reach("10.208.1.3:80");

    // The agent's probe.
    let probe = one.place.run(|| UdpSocket::bind("0.0.0.0:0")).expect("a port is free");
    probe.connect("10.208.2.1:9").and_then(|()| probe.set_read_timeout(Some(Duration::from_secs(20)))).expect("it has a route");
    for _ in 0..20 {
        let refused = probe.send(&[0; 1392]).and_then(|_| probe.recv(&mut [0]));
        assert_eq!(refused.map_err(|error| error.kind()), Err(std::io::ErrorKind::ConnectionRefused));
    }

    // A task cannot use the address of another.
    let receiver = db.run(|| UdpSocket::bind("0.0.0.0:53")).expect("the port is free");
    receiver.set_read_timeout(Some(Duration::from_secs(20))).expect("it is not zero");
    other.sh("ip address add 10.208.1.3/32 dev eth0");
    for (sender, text) in [(&other, "forged"), (&web, "true")] {
        sender.run(|| UdpSocket::bind("10.208.1.3:0")?.send_to(text.as_bytes(), "10.208.2.3:53")).expect("it is sent");
    }
    assert_eq!(receiver.recv(&mut [0; 9]).ok(), Some("true".len()));
    other.sh("ip address del 10.208.1.3/32 dev eth0");

    one.plan.reachable.insert("a \"b\"; flush ruleset".to_owned(), [[10, 208, 2, 3].into()].into());
    one.apply();
    other.reaches("10.208.2.3:80", "10.208.1.4");

    // Not from outside, even if the node has no rules of drover's and gives the packets its own address.
    let outsider = switch.machine(9);
    outsider.sh("ip route add 10.208.0.0/12 via 192.0.2.1");
    outsider.does_not_reach("10.208.1.3:80");
    one.service = None;
    one.place.sh("nft flush ruleset; nft 'add table t; add chain t c { type nat hook postrouting priority 0; }; add rule t c iif eth0 masquerade'");
    outsider.does_not_reach("10.208.1.3:80");
    outsider.does_not_reach("10.208.2.3:80");
    web.reaches("10.208.2.3:80", "10.208.1.3");
}

#[test]
#[ignore = "needs root"]
fn tasks_reach_what_they_may_through_wireguard() {
    check_who_reaches_whom(WIREGUARD);
}

#[test]
#[ignore = "needs root"]
fn tasks_reach_what_they_may_by_plain_routes() {
    check_who_reaches_whom(Transport::Routes);
}

#[test]
#[ignore = "needs root"]
fn only_permitted_segments_enter_the_tunnel() {
    let switch = Place::switch();
    let [mut one, mut two] = pair(&switch, WIREGUARD);
    let (web, other) = (one.add("web", task("10.208.1.3", "shop")), one.add("other", task("10.208.1.4", "none")));
    two.add("db", task("10.208.2.3", "shop"));
    let routers = [&one, &two].map(|node| node.place.at(ROUTER_NAMESPACE));
    let connection = web.reaches("10.208.2.3:80", "10.208.1.3");

    // Another task gets no segment through, with its own address or with a forged one.
    other.does_not_reach("10.208.2.3:80");
    other.sh("ip address add 10.208.1.3/32 dev eth0");
    routers[0].sh("nft 'add table netdev t; add chain netdev t c { type filter hook egress device drover-wg priority 0; }; add rule netdev t c tcp sport 1 counter'");
    let send = |sender: &Place, from: &str| {
        let segment = "struct.pack('!HHIIBBHHH', 1, 80, 1, 1, 80, 16, 1, 0, 0)";
        let code = format!("s = socket.socket(2, 3, 6); s.bind(('{from}', 0)); s.sendto({segment}, ('10.208.2.3', 0))");
        sender.sh(&format!("python3 -c \"import socket, struct; {code}\""));
    };
    for (sender, from) in [(&other, "10.208.1.4"), (&other, "10.208.1.3"), (&web, "10.208.1.3")] {
        send(sender, from);
    }
    assert!(routers[0].sh("nft list table netdev t").contains("packets 1 "));

    let port = connection.local_addr().unwrap().port();
    let states = |router: &Place| router.sh(&format!("conntrack -L -p tcp --sport {port}"));
    assert!(routers.iter().all(|router| states(router).contains("ESTABLISHED")));
    web.sh("echo 0 >/proc/sys/net/ipv4/tcp_max_tw_buckets");
    drop(connection);
    wait_until("its end is tracked", || routers.iter().all(|router| !states(router).contains("ESTABLISHED")));

    // The ports of a closed connection do not keep a permission that is withdrawn.
    wait_until("the port is free", || web.sh(&format!("ss -Htan sport = {port}")).is_empty());
    one.plan.reachable.clear();
    one.apply();
    assert!(states(&routers[0]).contains("10.208.2.3"));
    let again = format!("import socket; socket.create_connection(('10.208.2.3', 80), 0.5, ('', {port}))");
    assert!(web.sh(&format!("python3 -c \"{again}\" 2>&1 || true")).ends_with("Connection refused"));
}

#[test]
#[ignore = "needs root"]
fn an_upgrade_removes_the_shortcut_of_0_1_0_and_keeps_its_connections() {
    let switch = Place::switch();
    let [mut one, mut two] = pair(&switch, WIREGUARD);
    let web = one.add("web", task("10.208.1.3", "shop"));
    two.add("db", task("10.208.2.3", "shop"));
    let connection = web.reaches("10.208.2.3:80", "10.208.1.3");
    for node in [&mut one, &mut two] {
        let router = node.place.at(ROUTER_NAMESPACE);
        // The tracking forgets a connection that takes the shortcut.
        router.sh("nft add table netdev drover; conntrack -F");
        node.start();
        node.apply();
        assert_eq!(router.sh("nft list tables"), "table ip drover");
    }
    echoes(&connection);
}

#[test]
#[ignore = "needs root"]
fn the_node_that_learns_of_the_other_last_starts_a_handshake() {
    let switch = Place::switch();
    for [early, late] in [[0, 1], [1, 0]] {
        let mut nodes = pair(&switch, WIREGUARD);
        let show =
            |node: &Node, what: &str| node.place.at(ROUTER_NAMESPACE).sh(&format!("wg show drover-wg {what} | cut -f 2-"));
        nodes[early].apply();
        wait_until("a handshake is lost", || show(&nodes[early], "transfer") != "0\t0");
        // Only the other node can start one now.
        nodes[early]
            .place
            .sh("nft 'add table t; add chain t c { type filter hook output priority 0; }; add rule t c @th,64,8 1 drop'");
        nodes[late].apply();
        wait_until("they have a session", || nodes.iter().all(|node| show(node, "latest-handshakes") != "0"));
        assert_eq!(nodes.each_ref().map(|node| show(node, "persistent-keepalive")), ["off", "off"]);
        nodes[late].plan.is_behind_nat = true;
        nodes[late].apply();
        assert_eq!(show(&nodes[late], "persistent-keepalive"), "25");
        switch.sh("ip link delete port1; ip link delete port2");
    }
}

#[test]
#[ignore = "needs root"]
fn a_node_starts_again_if_its_response_to_a_handshake_has_no_effect() {
    let switch = Place::switch();
    let mut nodes = pair(&switch, WIREGUARD);
    // As when two handshakes cross.
    nodes[1].place.sh("nft 'add table t; add chain t c { type filter hook output priority 0; }; add rule t c @th,64,8 2 drop'");
    for node in &mut nodes {
        node.apply();
    }
    let has_session = |node: &Node| node.place.at(ROUTER_NAMESPACE).sh("wg show drover-wg latest-handshakes | cut -f 2") != "0";
    wait_until("they have a session", || nodes.iter().all(has_session));
}

#[test]
#[ignore = "needs root"]
fn connections_outlast_restarts_and_changes_of_the_underlying_network() {
    let switch = Place::switch();
    let [mut one, mut two] = pair(&switch, WIREGUARD);
    let web = one.add("web", task("10.208.1.3", "shop"));
    two.add("db", task("10.208.2.3", "shop"));
    let connection = web.reaches("10.208.2.3:80", "10.208.1.3");
    let before = one.apply();
    assert_eq!((before.mtu, one.place.sh(&format!("stat -c %a {KEY}")).as_str()), (Some(1420), "600"));
    one.start();
    assert_eq!(one.apply(), before);
    echoes(&connection);

    one.wireguard_go = None;
    one.apply();
    echoes(&connection);

    // What another node reports cannot harm this one.
    let public_key = Some("x remove peer".to_owned());
    one.plan.peers.insert(subnet(7), Peer { endpoint: ([192, 0, 2, 7], 7072).into(), public_key });
    two.place.sh("ip address flush dev eth0; ip address add 2001:db8::2/64 dev eth0 nodad; ip link set eth0 mtu 1400");
    one.place.sh("ip address add 2001:db8::1/64 dev eth0 nodad");
    one.plan.peers.get_mut(&subnet(2)).unwrap().endpoint = "[2001:db8::2]:7072".parse().unwrap();
    two.plan.peers.get_mut(&subnet(1)).unwrap().endpoint = "[2001:db8::1]:7072".parse().unwrap();
    assert_eq!(one.apply().problem, None);
    wait_until("the MTU follows the link", || two.apply().mtu == Some(1312));
    echoes(&web.reaches("10.208.2.3:80", "10.208.1.3"));

    one.plan.peers.remove(&subnet(2));
    one.apply();
    assert_eq!(one.place.at(ROUTER_NAMESPACE).sh("wg show drover-wg peers"), "");

    for (node, own, other) in [(&mut one, 1, 2), (&mut two, 2, 1)] {
        node.place.sh(&format!("ip address replace 192.0.2.{own}/24 dev eth0"));
        node.plan.transport = Transport::Routes;
        node.plan.peers.insert(subnet(other), Peer { endpoint: ([192, 0, 2, other], 0).into(), public_key: None });
        assert_eq!(node.apply().problem, None);
    }
    web.reaches("10.208.2.3:80", "10.208.1.3");
}

#[test]
#[ignore = "needs root"]
fn the_outside_and_published_ports_work_beside_a_firewall_and_nothing_remains() {
    const FIREWALL: &str =
        "nft 'flush ruleset; add table inet f; add chain inet f c { type filter hook forward priority 0; policy drop; }'";
    let switch = Place::switch();
    let (mut node, outsider, behind) = (Node::new(&switch, 1, WIREGUARD), switch.machine(9), switch.machine(8));
    outsider.listen(80);
    behind.listen(80);
    // The node has a second network, which the outsider would reach through a router.
    behind.sh("ip address flush dev eth0; ip address add 198.51.100.8/24 dev eth0; ip route add default via 198.51.100.1");
    node.place.sh("ip address add 198.51.100.1/24 dev eth0");
    outsider.sh("ip route add default via 192.0.2.1");
    let before = node.place.sh(&format!("{FIREWALL}; {STATE}; nft flush ruleset"));

    let ports =
        [Protocol::Tcp, Protocol::Udp].map(|protocol| PublishedPort { protocol, host_port: 31000, task_port: 80 }).to_vec();
    let web = node.add("web", Task { ports: ports.clone(), ..task("10.208.1.3", "shop") });
    outsider.does_not_reach("198.51.100.8:80");
    node.place.sh(FIREWALL);
    echoes(&web.reaches("192.0.2.9:80", "192.0.2.1"));
    echoes(&outsider.reaches("192.0.2.1:31000", "192.0.2.9"));
    node.place.reaches("192.0.2.1:31000", "192.0.2.1");
    node.place.reaches("127.0.0.1:31000", "10.208.1.2");
    web.reaches("192.0.2.1:31000", "10.208.1.2");

    node.place.sh("ip link delete drover-node");
    wait_until("the link is back", || node.place.sh("ip route").contains("10.208.0.0/12"));
    web.reaches("192.0.2.9:80", "192.0.2.1");

    // A flow of UDP follows its port to the next task.
    let client = outsider.run(|| UdpSocket::bind("0.0.0.0:0")).unwrap();
    let receives = |place: &Place| {
        let server = place.run(|| UdpSocket::bind("0.0.0.0:80")).unwrap();
        server.set_read_timeout(Some(Duration::from_millis(100))).unwrap();
        wait_until("the task receives it", || {
            client.send_to(b"x", "192.0.2.1:31000").and_then(|_| server.recv(&mut [0])).is_ok()
        });
    };
    receives(&web);
    node.plan.tasks.clear();
    node.apply();
    client.send_to(b"x", "192.0.2.1:31000").unwrap();
    receives(&node.add("next", Task { ports, ..task("10.208.1.4", "shop") }));

    node.place.sh(&format!("rm {PLAN}"));
    assert!(!node.place.run(refresh).unwrap().has_router);
    assert_eq!(node.place.sh(STATE), before);
    assert_eq!(node.place.sh("grep -c drover-network /proc/self/mounts || true"), "0");
}

#[test]
#[ignore = "needs root"]
fn a_container_is_attached_and_the_next_holder_of_its_address_inherits_nothing() {
    let switch = Place::switch();
    let mut node = Node::new(&switch, 1, Transport::Routes);
    node.plan.reachable.insert("shop".to_owned(), [[10, 208, 1, 3].into()].into());
    node.plan.tasks.insert("box".to_owned(), Task { is_container: true, ..task("10.208.1.4", "shop") });
    node.add("db", task("10.208.1.3", "shop"));
    let process = node.place.spawn(Command::new("unshare").args(["--user", "--net", "sleep", "infinity"]));
    let (pid, of_node) = (process.0.id(), node.service.as_ref().unwrap().0.id());
    wait_until("it has its namespace", || node.place.sh(&format!("cat /proc/{pid}/comm")) == "sleep");
    let attached = |node: &Node, name, pid| node.place.run(|| attach(name, pid)).map_err(|error| error.to_string());
    assert_eq!(attached(&node, "db", pid), Err("the plan of the network has no container \"db\"".to_owned()));
    assert_eq!(attached(&node, "box", of_node), Err(format!("the process {of_node} has no network namespace of its own")));
    // A plan that fails for a moment does not fail the start.
    node.place.sh(&format!("echo broken > {PLAN}.new && mv {PLAN}.new {PLAN}"));
    std::thread::scope(|scope| {
        let attaching = scope.spawn(|| attached(&node, "box", pid));
        assert!(node.place.run(refresh).is_err());
        node.place.run(|| node.plan.write(std::path::Path::new(PLAN))).unwrap();
        assert_eq!(attaching.join().unwrap(), Ok(()));
    });
    // A problem of the network does not stop a restart.
    node.place.sh("ip route add 10.209.0.0/16 via 192.0.2.9");
    wait_until("it has a problem", || node.apply().problem.is_some());
    assert_eq!(attached(&node, "box", pid), Ok(()));
    node.place.sh("ip route delete 10.209.0.0/16");
    wait_until("the problem is gone", || node.apply().problem.is_none());
    let _open = node.place.at(&format!("/proc/{pid}/ns/net")).reaches("10.208.1.3:80", "10.208.1.4");

    node.add("neighbour", task("10.208.1.5", "shop"));
    node.add("stays", task("10.208.1.6", "shop"));
    let _others = ["10.208.1.5:80", "10.208.1.6:80"].map(|target| node.place.reaches(target, "10.208.1.2"));

    let tracked = |node: &Node| {
        let listing = node.place.at(ROUTER_NAMESPACE).sh("conntrack -L");
        [4, 5, 6].map(|host| listing.contains(&format!("10.208.1.{host}")))
    };
    assert_eq!(tracked(&node), [true; 3]);
    node.plan.tasks.retain(|name, _| name != "box" && name != "neighbour");
    node.add("next", task("10.208.1.4", "other")).does_not_reach("10.208.1.3:80");
    assert_eq!(tracked(&node), [false, false, true]);
    node.plan.tasks.remove("stays");
    node.apply();
    assert_eq!(tracked(&node), [false; 3]);
}

#[test]
#[ignore = "needs root"]
fn a_collision_changes_nothing_and_a_taken_port_is_reported() {
    let switch = Place::switch();
    let mut node = Node::new(&switch, 1, WIREGUARD);
    let before = node.place.sh(&format!("ip route add 10.0.0.0/8 via 192.0.2.9; {STATE}"));
    node.plan.tasks.insert("web".to_owned(), task("10.208.1.3", "shop"));
    let status = node.apply();
    let problem = status.problem.unwrap();
    assert!(problem.starts_with("the range 10.208.0.0/12 collides with the route to 10.0.0.0/8 on the node: "), "{problem}");
    assert_eq!((status.has_router, &status.failed_tasks["web"], node.place.sh(STATE)), (false, &problem, before));

    let taken = node.place.run(|| UdpSocket::bind("0.0.0.0:7072")).unwrap();
    node.place.sh("ip route delete 10.0.0.0/8");
    let problem = node.apply().problem.unwrap();
    assert!(problem.starts_with("WireGuard cannot use the UDP port 7072: "), "{problem}");
    drop(taken);
    wait_until("the problem is gone", || node.apply().problem.is_none());
    assert!(node.place.sh("ss -Hlun").contains(":7072"));

    // Another subnet replaces the router.
    (node.plan.subnet, node.wireguard_go) = (subnet(5), None);
    node.add("web", task("10.208.5.3", "shop"));
    node.place.reaches("10.208.5.3:80", "10.208.5.2");
}

#[test]
#[ignore = "needs root"]
fn a_node_whose_rules_cannot_be_loaded_gets_no_route_to_tasks() {
    let switch = Place::switch();
    let mut node = Node::new(&switch, 1, Transport::Routes);
    // No other process can replace a table that has an owner.
    let mut owner = node.place.spawn(Command::new("nft").arg("--interactive").stdin(Stdio::piped()));
    owner.0.stdin.as_mut().unwrap().write_all(b"add table ip drover { flags owner; }\n").unwrap();
    wait_until("the table exists", || node.place.sh("nft list tables").contains("drover"));
    assert!(node.apply().problem.unwrap().contains("nft"));
    let has_route = || node.place.sh("ip route").contains("10.208.0.0/12");
    assert!(!has_route());
    drop(owner);
    wait_until("it has the route", has_route);
}

#[test]
#[ignore = "needs root"]
fn a_firewall_that_ends_in_reject_is_opened_and_keeps_its_other_rules() {
    let switch = Place::switch();
    let (mut node, outsider) = (Node::new(&switch, 1, Transport::Routes), switch.machine(9));
    outsider.listen(80);
    outsider.listen(25);
    let chain = "chain c { type filter hook forward priority 0; tcp dport 25 drop; counter reject; }";
    let before = node.place.sh(&format!("nft 'table inet f {{ {chain}; }}'; nft --stateless list ruleset"));
    let ports = vec![PublishedPort { protocol: Protocol::Tcp, host_port: 31000, task_port: 80 }];
    let web = node.add("web", Task { ports, ..task("10.208.1.3", "shop") });
    web.reaches("192.0.2.9:80", "192.0.2.1");
    outsider.reaches("192.0.2.1:31000", "192.0.2.9");
    web.does_not_reach("192.0.2.9:25");
    assert_eq!(warnings(&node), "");
    node.place.sh(&format!("rm {PLAN}"));
    node.place.run(refresh).unwrap();
    assert_eq!(node.place.sh("nft --stateless list ruleset"), before);
}

#[test]
#[ignore = "needs root"]
fn a_firewall_that_cannot_be_opened_is_reported_until_it_lets_tasks_pass() {
    let switch = Place::switch();
    let outsider = switch.machine(9);
    outsider.listen(80);
    for (number, table, flags, end, remedy, rule) in [
        (1, "firewalld", "flags owner;", "reject", "\tfirewall-cmd --zone=trusted", "iifname drover-node accept"),
        (2, "firewalld", "", "reject", "\tfirewall-cmd --zone=trusted", "oifname eth0 accept"),
        (3, "other", "flags owner;", "return", "accept into inet other c", "iifname drover-node accept"),
    ] {
        let mut node = Node::new(&switch, number, Transport::Routes);
        node.place.sh("ip route add default via 192.0.2.9");
        let mut owner = node.place.spawn(Command::new("nft").arg("--interactive").stdin(Stdio::piped()));
        let mut nft = |command: String| writeln!(owner.0.stdin.as_mut().unwrap(), "{command}").unwrap();
        let chain = "chain c { type filter hook forward priority 10; ct state established accept; jump zones; reject; }";
        nft(format!("table inet {table} {{ {flags} chain zones {{ {end}; }}; {chain}; }}"));
        wait_until("the table exists", || node.place.sh("nft list tables").contains(table));
        let web = node.add("web", task(&format!("10.208.{number}.3"), "shop"));
        web.does_not_reach("192.0.2.9:80");
        assert!(warnings(&node).contains(remedy), "{number}: {}", warnings(&node));
        nft(format!("insert rule inet {table} zones {rule}"));
        wait_until("the warning is gone", || warnings(&node).is_empty());
        web.reaches("192.0.2.9:80", &format!("192.0.2.{number}"));
    }
}

#[test]
#[ignore = "needs root"]
fn a_wider_network_is_only_a_warning_on_a_node_that_has_used_the_range() {
    let switch = Place::switch();
    let mut node = Node::new(&switch, 1, Transport::Routes);
    node.add("web", task("10.208.1.3", "shop"));
    for (kind, what, works) in [
        ("route", "10.0.0.0/8 via 192.0.2.9", true),
        ("address", "10.0.0.5/8 dev eth0", true),
        ("route", "10.0.0.0/8 via 192.0.2.9 table 52", false),
        ("address", "10.209.0.5/8 dev eth0", false),
    ] {
        // The router is made again, as after a reboot.
        node.place.sh(&format!("rm {PLAN}"));
        node.place.run(refresh).unwrap();
        node.place.sh(&format!("ip {kind} add {what}"));
        assert_eq!(node.apply().problem.is_none(), works, "{what}");
        if works {
            node.add("web", task("10.208.1.3", "shop"));
            node.place.reaches("10.208.1.3:80", "10.208.1.2");
            assert!(warnings(&node).starts_with(&format!("the {kind} ")), "{what}");
        }
        node.place.sh(&format!("ip {kind} delete {what}"));
    }
}

#[test]
#[ignore = "needs root"]
fn wg_need_not_open_the_file_of_the_key() {
    let switch = Place::switch();
    let mut node = Node::new(&switch, 1, WIREGUARD);
    // This wg is confined as by Ubuntu's AppArmor profile.
    let script = format!("#!/bin/sh\ncase $* in *{KEY}*) exit 1; esac\nexec /run/wg \"$@\"");
    node.place.sh(&format!(
        "wg=$(command -v wg); cp $wg /run/wg; echo '{script}' >/run/confined; chmod +x /run/confined; mount --bind /run/confined $wg"
    ));
    let status = node.apply();
    assert_eq!(status.problem, None);
    assert_eq!(status.public_key, Some(node.place.at(ROUTER_NAMESPACE).sh("wg show drover-wg public-key")));
}

#[test]
#[ignore = "needs root"]
fn replies_arrive_at_the_port_of_the_tunnel_and_from_a_task_that_has_lost_its_permission() {
    let switch = Place::switch();
    let ([mut one, mut two], outsider) = (pair(&switch, WIREGUARD), switch.machine(9));
    let (web, db) = (one.add("web", task("10.208.1.3", "shop")), two.add("db", task("10.208.2.3", "shop")));
    let [client, server] = [&web, &outsider].map(|place| {
        let socket = place.run(|| UdpSocket::bind("0.0.0.0:7072")).unwrap();
        socket.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
        socket
    });
    client.send_to(b"x", "192.0.2.9:7072").unwrap();
    server.send_to(b"reply", server.recv_from(&mut [0]).unwrap().1).unwrap();
    assert_eq!(client.recv(&mut [0; 9]).unwrap(), "reply".len());

    let listener = db.run(|| TcpListener::bind("0.0.0.0:81")).unwrap();
    let mut client = web.run(|| TcpStream::connect("10.208.2.3:81")).unwrap();
    let (mut server, _) = listener.accept().unwrap();
    two.plan.reachable.clear();
    two.apply();
    db.does_not_reach("10.208.1.3:80");
    server.write_all(b"x").unwrap();
    client.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    assert_eq!(client.read(&mut [0]).unwrap(), 1);
}
