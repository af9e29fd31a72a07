use super::*;
use drover_core::decide::services::{AppName, Interest, Parts, Selection, ServiceChange, ServiceDefinition};
use drover_core::model::ids::AgentId;

fn port(name: Option<&str>, tcp: bool, udp: bool) -> ServicePort {
    ServicePort { port: 10_000, name: name.map(str::to_owned), tcp, udp, has_http_check: false, labels: BTreeMap::new() }
}

/// An app with the TCP port `http`, and an unnamed port for both protocols. `instances` are their numbers and states.
fn service(app: &str, instances: &[(u8, InstanceState)]) -> (AppId, Arc<Service>) {
    let app = AppId::parse(app).unwrap();
    let instance = |(number, state): &(u8, InstanceState)| {
        let ports = vec![31_000 + u16::from(*number), 32_000 + u16::from(*number)];
        let address = IpAddr::from([10, 0, 0, *number]);
        (TaskId::of_app(&app, &format!("i{number}")), ServiceInstance::new(address, ports, *state))
    };
    let instances = instances.iter().map(instance).collect();
    let ports = vec![port(Some("http"), true, false), port(None, true, true)];
    (app, Arc::new(Service { definition: ServiceDefinition { ports, ..ServiceDefinition::default() }, instances }))
}

fn services(apps: impl IntoIterator<Item = (AppId, Arc<Service>)>) -> Arc<Services> {
    let node = |(name, number, is_edge): (&str, u8, bool)| {
        let address = IpAddr::from([10, 0, 1, number]);
        (AgentId::new(name), ServiceNode { name: name.to_owned(), address, is_edge, is_down: false, peer: None })
    };
    let nodes = [("n1", 1, false), ("N2.example.org", 2, true), ("n3", 3, true)].map(node);
    Arc::new(Services {
        apps: apps.into_iter().collect(),
        nodes: Arc::new(nodes.into()),
        leader: Some([10, 0, 1, 9].into()),
        ..Services::default()
    })
}

fn zones(apps: impl IntoIterator<Item = (AppId, Arc<Service>)>) -> Zones {
    let mut zones = Zones::new(Name::from_ascii("drover.internal.").unwrap(), Some(Name::from_ascii("mesos.").unwrap()), 7070);
    zones.set_services(&services(apps));
    zones
}

/// The response in short form; `-` for a name without records of this type. A node of a large cluster must get to the same one, also if it
/// has the first app already.
fn ask(zones: &Zones, question: &str) -> String {
    let (expected, first) = (ask_once(zones, question), zones.services.apps.keys().next());
    for asked in [None, first.map(|app| Topic::app(&dns_name(app)))] {
        let interest = Interest { asked: asked.into_iter().collect(), ..Interest::default() };
        assert_eq!(ask_partial(zones, question, interest.clone()), expected, "{question} with {interest:?}");
    }
    expected
}

fn ask_partial(zones: &Zones, question: &str, mut interest: Interest) -> String {
    let parts = Parts::from(&*zones.services);
    let empty = Zones::new(zones.domain.clone(), zones.mesos.clone(), zones.api_port);
    let mut partial = Zones { is_on_network: zones.is_on_network, task: zones.task, ..empty };
    loop {
        let mut copy = Services { leader: zones.services.leader, subnet: zones.services.subnet, ..Services::default() };
        for list in Selection::default().next(&parts, Some(&interest), copy.subnet, 0).changes_since(&Selection::default()) {
            serde_json::from_str::<Vec<ServiceChange>>(list.get()).unwrap().into_iter().for_each(|change| copy.apply(change));
        }
        partial.set_services(&Arc::new(copy));
        let (answer, lookups) = (ask_once(&partial, question), partial.take_lookups());
        if lookups.iter().all(|(topic, is_found)| *is_found || partial.services.covers(topic)) {
            return answer;
        }
        interest.asked.extend(lookups.into_keys());
    }
}

#[test]
fn an_alias_leads_to_its_apps_unless_an_app_has_that_name() {
    let apps = [("/shop/a", 1), ("/shop/b", 2)].map(|(app, number)| service(app, &[(number, InstanceState::Ready)]));
    let (mut zones, id) = (zones(apps), |text| AppId::parse(text).unwrap());
    let mut services = Services::clone(&zones.services);
    for (app, aliases) in [("/shop/a", ["/shop/both", "/shop/b"]), ("/shop/b", ["/shop/both", "/shop/my-db"])] {
        services.names.insert(id(app), AppName { aliases: aliases.map(id).into(), ..AppName::default() });
    }
    zones.set_services(&Arc::new(services));
    for (name, answer) in [("both", "10.0.0.1, 10.0.0.2"), ("b", "10.0.0.2"), ("my_db", "10.0.0.2")] {
        assert_eq!(ask(&zones, &format!("{name}.shop.drover.internal A")), answer);
    }
}

fn ask_once(zones: &Zones, question: &str) -> String {
    let (name, kind) = question.split_once(' ').unwrap();
    match zones.answer(&Name::from_ascii(format!("{name}.")).unwrap(), kind.parse().unwrap(), 0) {
        Answer::Refused => "refused".to_owned(),
        Answer::NoSuchName { .. } => "no such name".to_owned(),
        Answer::Found { records, .. } if records.is_empty() => "-".to_owned(),
        Answer::Found { records, .. } => records.iter().map(|record| record.data.to_string()).collect::<Vec<_>>().join(", "),
    }
}

#[test]
fn names_resolve_to_instances() {
    use InstanceState::{Draining, NotReady, Ready};
    let zones = zones([
        service("/shop/web", &[(1, Ready), (2, Ready), (3, NotReady), (4, Draining)]),
        service("/shop/db.main", &[(5, NotReady)]),
        service("/edge", &[(6, Ready)]),
    ]);
    for (question, answer) in [
        ("web.shop.drover.internal A", "10.0.0.1, 10.0.0.2"),
        ("WEB.Shop.Drover.Internal A", "10.0.0.1, 10.0.0.2"),
        ("web.shop.drover.internal AAAA", "-"),
        ("web.shop.drover.internal TXT", "-"),
        ("_all.web.shop.drover.internal A", "10.0.0.1, 10.0.0.2, 10.0.0.3, 10.0.0.4"),
        ("i3.web.shop.drover.internal A", "10.0.0.3"),
        ("i9.web.shop.drover.internal A", "no such name"),
        ("shop.drover.internal A", "-"),
        ("sho.drover.internal A", "no such name"),
        ("web.drover.internal A", "no such name"),
        ("db.main.shop.drover.internal A", "-"),
        ("_all.db.main.shop.drover.internal A", "10.0.0.5"),
        ("main.shop.drover.internal A", "-"),
        (r"web\.shop.drover.internal A", "no such name"),
        ("edge.drover.internal A", "10.0.1.2, 10.0.1.3"),
        ("_all.edge.drover.internal A", "10.0.0.6"),
        ("drover.internal A", "-"),
        ("drover.internal SOA", "drover.internal. drover.internal. 1 3600 3600 3600 1"),
        ("internal A", "refused"),
        ("example.org A", "refused"),
        ("leader.drover.internal A", "10.0.1.9"),
        ("node.drover.internal A", "-"),
        ("n1.node.drover.internal A", "10.0.1.1"),
        ("n2.example.org.node.drover.internal A", "10.0.1.2"),
        ("example.org.node.drover.internal A", "-"),
        ("org.node.drover.internal A", "-"),
        ("rg.node.drover.internal A", "no such name"),
        ("n4.node.drover.internal A", "no such name"),
        ("3.1.0.10.in-addr.arpa PTR", "n3.node.drover.internal."),
        ("4.1.0.10.in-addr.arpa PTR", "refused"),
        ("1.0.10.in-addr.arpa PTR", "refused"),
        // Ports.
        (
            "_http._tcp.web.shop.drover.internal SRV",
            "0 1 31001 i1.web.shop.drover.internal., 0 1 31002 i2.web.shop.drover.internal.",
        ),
        ("_0._tcp._all.db.main.shop.drover.internal SRV", "0 1 31005 i5.db.main.shop.drover.internal."),
        ("_1._udp._all.db.main.shop.drover.internal SRV", "0 1 32005 i5.db.main.shop.drover.internal."),
        ("_http._tcp.db.main.shop.drover.internal SRV", "-"),
        ("_http._tcp.web.shop.drover.internal A", "-"),
        ("_http._udp.web.shop.drover.internal SRV", "no such name"),
        ("_2._tcp.web.shop.drover.internal SRV", "no such name"),
        ("http._tcp.web.shop.drover.internal SRV", "no such name"),
        ("_tcp.web.shop.drover.internal SRV", "-"),
        // Names of mesos-dns.
        ("web-shop.marathon.mesos A", "10.0.0.1, 10.0.0.2"),
        ("web.shop.marathon.mesos A", "10.0.0.1, 10.0.0.2"),
        ("edge.marathon.mesos A", "10.0.0.6"),
        ("master.mesos A", "10.0.1.9"),
        ("shop.marathon.mesos A", "-"),
        ("_shop._tcp.marathon.mesos SRV", "no such name"),
        ("web.marathon.mesos A", "no such name"),
        ("marathon.mesos A", "10.0.1.9"),
        ("leader.mesos A", "10.0.1.9"),
        ("slave.mesos A", "10.0.1.1, 10.0.1.2, 10.0.1.3"),
        ("_tcp.marathon.mesos SRV", "-"),
        ("_edge._tcp.marathon.mesos SRV", "0 1 31006 i6.edge.drover.internal., 0 1 32006 i6.edge.drover.internal."),
        ("_http._edge._tcp.marathon.mesos SRV", "0 1 31006 i6.edge.drover.internal."),
        ("i6.edge.drover.internal A", "10.0.0.6"),
        ("_http._web-shop._udp.marathon.mesos SRV", "no such name"),
        ("web-shop.marathon.slave.mesos A", "10.0.0.1, 10.0.0.2"),
        ("web.shop.marathon.slave.mesos A", "10.0.0.1, 10.0.0.2"),
        ("web.marathon.slave.mesos A", "no such name"),
        ("marathon.slave.mesos A", "-"),
        ("_udp.marathon.slave.mesos SRV", "-"),
        ("_edge._udp.marathon.slave.mesos SRV", "0 1 32006 i6.edge.drover.internal."),
        ("_web.shop._udp.marathon.mesos SRV", "0 1 32001 i1.web.shop.drover.internal., 0 1 32002 i2.web.shop.drover.internal."),
        (
            "_http._web.shop._tcp.marathon.mesos SRV",
            "0 1 31001 i1.web.shop.drover.internal., 0 1 31002 i2.web.shop.drover.internal.",
        ),
        ("shop._tcp.marathon.mesos SRV", "-"),
        ("_leader._tcp.mesos SRV", "0 1 7070 leader.mesos."),
        ("_leader._udp.mesos SRV", "0 1 7070 leader.mesos."),
        ("_leader._tcp.mesos A", "-"),
        ("_master._tcp.mesos SRV", "0 1 7070 leader.mesos."),
        ("_framework._tcp.marathon.mesos SRV", "0 1 7070 leader.mesos."),
        ("_framework._tcp.chronos.mesos SRV", "0 1 7070 leader.mesos."),
        ("_tcp.mesos SRV", "-"),
        ("master0.mesos A", "10.0.1.9"),
        ("chronos.mesos A", "10.0.1.9"),
    ] {
        assert_eq!(ask(&zones, question), answer, "{question}");
    }
}

#[test]
fn an_edge_without_haproxy_is_returned_only_if_there_is_no_other() {
    let mut zones = zones([]);
    for (down, answer) in [(&["n3"][..], "10.0.1.2"), (&["n3", "N2.example.org"], "10.0.1.2, 10.0.1.3")] {
        let mut services = Services::clone(&services([]));
        Arc::make_mut(&mut services.nodes).values_mut().for_each(|node| node.is_down = down.contains(&node.name.as_str()));
        zones.set_services(&Arc::new(services));
        assert_eq!(ask(&zones, "edge.drover.internal A"), answer, "without {down:?}");
    }
}

#[test]
fn apps_with_the_same_name_are_merged() {
    let ready = |app, number| service(app, &[(number, InstanceState::Ready)]);
    // Shortened as in mesos-dns, it would have the name of the first app.
    let long = format!("/b-c-a{}x", "-".repeat(60));
    let zones =
        zones([ready("/a/b-c", 1), ready("/c-a/b", 2), ready("/shop/web/v2", 3), ready("/shop/v2.web", 4), ready(&long, 5)]);
    assert_eq!(ask(&zones, "b-c-a.marathon.mesos A"), "10.0.0.1, 10.0.0.2");
    assert_eq!(ask(&zones, "v2.web.shop.drover.internal A"), "10.0.0.3, 10.0.0.4");
}

#[test]
fn an_underscore_finds_a_hyphen() {
    let zones = zones([service("/shop/my-db", &[(1, InstanceState::Ready)])]);
    assert_eq!(ask(&zones, "my_db.shop.drover.internal A"), "10.0.0.1");
    assert_eq!(ask(&zones, "my_web.shop.drover.internal A"), "no such name");
}

#[test]
fn names_change_with_the_services() {
    let mut zones = zones([service("/web", &[(1, InstanceState::Ready)])]);
    zones.set_services(&services([service("/web", &[(2, InstanceState::Ready)])]));
    assert_eq!(ask(&zones, "web.drover.internal A"), "10.0.0.2");
    zones.set_services(&services([service("/api", &[(3, InstanceState::Ready)])]));
    assert_eq!(ask(&zones, "web.drover.internal A"), "no such name");
    assert_eq!(ask(&zones, "api.marathon.mesos A"), "10.0.0.3");
    let (app, mut deleted) = service("/api", &[(3, InstanceState::Draining)]);
    let last_ports = std::mem::take(&mut Arc::make_mut(&mut deleted).definition.ports);
    let mut services = Services::clone(&services([(app.clone(), deleted)]));
    services.names.insert(app, AppName { last_ports, ..AppName::default() });
    zones.set_services(&Arc::new(services));
    assert_eq!(ask(&zones, "_all.api.drover.internal A"), "10.0.0.3");
    assert_eq!(ask(&zones, "_http._tcp._all.api.drover.internal SRV"), "0 1 31003 i3.api.drover.internal.");
}

#[test]
fn responses_are_rotated_and_limited() {
    let many: Vec<u16> = (0..5000).collect();
    assert_eq!(select(many.clone(), 3)[..2], [3, 4]);
    assert_eq!(select(many.clone(), 4999)[..2], [4999, 0]);
    assert_eq!(select(many, 65_535).len(), RECORDS_MAX);
    assert!(select(Vec::<u16>::new(), 7).is_empty());
}

#[test]
fn a_client_gets_the_addresses_that_it_can_reach() {
    let instance = |own: &str, ports: (Vec<u16>, Vec<u16>), number: u32, state: &str| {
        let own = serde_json::json!({"address": own, "ports": ports.1});
        serde_json::json!({"address": "10.0.1.1", "ports": ports.0, "state": state, "own": own, "number": number})
    };
    let task = |app: &str, id: &str| TaskId::of_app(&AppId::parse(app).unwrap(), id).to_string();
    let services = serde_json::json!({
        "network": drover_core::model::cluster::network::NetworkSettings::default(),
        "subnet": "10.208.2.0/23",
        "nodes": {"a": {"name": "n1", "address": "10.0.1.1", "peer": {"subnet": "10.208.0.0/23"}}},
        "addresses": {
            task("/shop/db", "i1"): {"address": "10.208.0.3", "scope": "/shop/db"},
            task("/shop/web", "i1"): {"address": "10.208.0.5", "scope": "/shop/web"},
        },
        "apps": {
            "/shop/db": {"definition": {"ports": []}, "instances": {
                task("/shop/db", "i1"): instance("10.208.0.3", Default::default(), 0, "ready"),
                task("/shop/db", "i2"): instance("10.208.0.4", Default::default(), 1, "notReady"),
            }},
            "/shop/web": {"definition": {"ports": [port(None, true, false)]}, "instances": {
                task("/shop/web", "i1"): instance("10.208.0.5", (vec![31_000], vec![80]), 0, "ready"),
            }},
            "/cache": {"definition": {"ports": []}, "instances": {
                task("/cache", "i1"): {"address": "10.0.1.1", "ports": [], "state": "ready"},
            }},
        },
    });
    let mut zones = zones([]);
    zones.set_services(&Arc::new(serde_json::from_value(services).unwrap()));
    let published = "0 1 31000 i1.web.shop.drover.internal.";
    for (question, inside, outside) in [
        ("db.shop.drover.internal A", "10.208.0.3", "-"),
        ("db.shop.drover.internal AAAA", "-", "-"),
        ("db-0.shop.drover.internal A", "10.208.0.3", "-"),
        ("db-1.shop.drover.internal A", "10.208.0.4", "-"),
        ("db-01.shop.drover.internal A", "no such name", "no such name"),
        ("db-2.shop.drover.internal A", "no such name", "no such name"),
        ("cache.drover.internal A", "10.0.1.1", "10.0.1.1"),
        ("cache.shop.drover.internal AAAA", "no such name", "no such name"),
        ("web.shop.drover.internal A", "10.208.0.5", "10.0.1.1"),
        ("i1.web.shop.drover.internal A", "10.208.0.5", "10.0.1.1"),
        ("_0._tcp.web.shop.drover.internal SRV", "0 1 80 i1.web.shop.drover.internal.", published),
        ("web-shop.marathon.mesos A", "10.208.0.5", "10.0.1.1"),
        ("web-shop.marathon.slave.mesos A", "10.0.1.1", "10.0.1.1"),
        ("_web-shop._tcp.marathon.slave.mesos SRV", "0 1 31000 n1.node.drover.internal.", published),
        ("3.0.208.10.in-addr.arpa PTR", "i1.db.shop.drover.internal.", "i1.db.shop.drover.internal."),
        ("9.0.208.10.in-addr.arpa PTR", "no such name", "no such name"),
        ("9.0.0.10.in-addr.arpa PTR", "refused", "refused"),
    ] {
        for (is_on_network, answer) in [(true, inside), (false, outside)] {
            zones.set_client_on_network(is_on_network);
            assert_eq!(ask(&zones, question), answer, "{question}, on the network: {is_on_network}");
        }
    }
}

#[test]
fn the_search_of_a_task_ends_at_the_nearest_app() {
    use serde_json::json;
    let task = |app: &str, host: u8| TaskId::of_app(&AppId::parse(app).unwrap(), &host.to_string()).to_string();
    let settings = drover_core::model::cluster::network::NetworkSettings::default();
    let mut services = json!({"network": settings, "subnet": "10.208.0.0/24"});
    // The last byte of the address of each instance, and its state.
    for (app, name, instances) in [
        ("/one", json!({"address": "10.223.128.3", "isStable": true, "isSingle": true}), vec![(3, "ready"), (4, "launched")]),
        ("/many", json!({"address": "10.223.128.4"}), vec![(5, "ready"), (6, "ready")]),
        ("/stable", json!({"address": "10.223.128.5", "isStable": true}), vec![(7, "ready"), (8, "ready")]),
        ("/db", json!({"address": "10.223.128.6", "numbered": 3}), vec![(9, "notReady"), (10, "launched")]),
        ("/staging/db", json!({"address": "10.223.128.7", "numbered": 0}), vec![]),
        ("/staging/eu/many", json!({}), vec![]),
        ("/staging/host", json!({}), vec![]),
        ("/test/db", json!({}), vec![]),
        ("/test/staging/host", json!({}), vec![]),
    ] {
        services["names"][app] = name;
        services["apps"][app] = json!({"definition": {"ports": []}, "instances": {}});
        for (number, (host, state)) in instances.into_iter().enumerate() {
            let address = format!("10.208.0.{host}");
            services["addresses"][task(app, host)] =
                json!({"address": address, "scope": app, "isInstance": true, "number": number});
            if state != "launched" {
                services["apps"][app]["instances"][task(app, host)] =
                    json!({"address": "10.0.1.1", "ports": [], "state": state, "own": {"address": address}, "number": number});
            }
        }
    }
    services["addresses"][task("/one", 11)] = json!({"address": "10.208.0.11", "scope": "/one"});
    let mut zones = zones([]);
    zones.set_services(&Arc::new(serde_json::from_value(services).unwrap()));
    for name in ["one", "db", "db-1", "db-2", "many.eu.staging"] {
        assert_eq!(ask(&zones, &format!("{name}.drover.internal A")), "-", "{name}, from outside");
    }
    for (client, name, answer) in [
        (2, "one", "10.223.128.3"),
        (4, "one", "10.208.0.4"),
        (11, "one", "10.223.128.3"),
        (2, "_all.one", "10.208.0.3"),
        (5, "many", "10.208.0.5, 10.208.0.6"),
        (7, "stable", "10.223.128.5"),
        (3, "db", "10.223.128.6"),
        (9, "db", "10.208.0.9, 10.208.0.10"),
        (10, "db", "10.208.0.9, 10.208.0.10"),
        (9, "db-0", "10.208.0.9"),
        (9, "db-1", "10.208.0.10"),
        (9, "db-2", "10.208.0.255"),
        (9, "db-3", "-"),
        (3, "db-2", "-"),
        (2, "db.staging", "10.223.128.7"),
        (2, "db-0.staging", "10.208.0.255"),
        (2, "many.eu.staging", "10.208.0.255"),
        (2, "host.staging", "-"),
        (2, "db-0.test", "10.208.0.255"),
        (2, "_all.db.staging", "10.208.0.255"),
        (2, "host.staging.test", "10.208.0.255"),
    ] {
        zones.set_task([10, 208, 0, client].into());
        let alias = format!("_address.{name}.drover.internal");
        for (kind, answer) in [("A", answer), ("AAAA", "-")] {
            assert_eq!(ask(&zones, &format!("{alias} {kind}")), answer, "{name} {kind} from {client}");
            assert_eq!(ask(&zones, &format!("{name}.drover.internal {kind}")), answer.replace('-', &format!("{alias}.")));
        }
    }
    assert_eq!(ask(&zones, "_pg._tcp.db.staging.drover.internal SRV"), "0 0 0 .");
    assert_eq!(ask(&zones, "host-1.staging.drover.internal A"), "no such name");
    assert_eq!(ask(&zones, "one.staging.drover.internal A"), "no such name");
}

#[test]
fn an_app_outside_the_cluster_network_has_its_names_before_an_instance_is_ready() {
    use serde_json::json;
    let unready = |node: &str| json!({"db.1": {"address": node, "ports": [], "state": "notReady", "number": 0}});
    let services = json!({
        "network": drover_core::model::cluster::network::NetworkSettings::default(),
        "subnet": "10.208.0.0/24",
        "nodes": {"a": {"name": "n1", "address": "10.0.1.1", "peer": {"subnet": "10.208.0.0/24"}}},
        "apps": {
            "/db": {"definition": {"ports": []}, "instances": unready("10.0.1.2")},
            "/far": {"definition": {"ports": []}, "instances": unready("10.0.1.2")},
        },
        "names": {
            "/db": {"address": "10.223.128.3", "isOnNodes": true, "numbered": 3, "starting": [["10.0.1.1", 1]]},
            "/far": {"address": "10.223.128.4", "isOnNodes": true},
        },
    });
    let mut zones = zones([]);
    zones.set_services(&Arc::new(serde_json::from_value(services).unwrap()));
    assert_eq!(ask(&zones, "db-1.drover.internal A"), "10.0.1.1", "from outside");
    // Host 2 is the node, and host 3 a task on the cluster network.
    for (client, name, answer) in [
        (2, "db", "10.0.1.1, 10.0.1.2"),
        (3, "db", "10.223.128.3"),
        (2, "far", "10.223.128.4"),
        (3, "db-1", "10.0.1.1"),
        (2, "db-2", "10.208.0.255"),
    ] {
        zones.set_task([10, 208, 0, client].into());
        assert_eq!(ask(&zones, &format!("{name}.drover.internal A")), answer, "{name} from {client}");
    }
}
