//! Who may take a task, who takes it best, and why not.

use super::*;
use crate::model::apps::app::{Constraint, Operator};
use crate::model::cluster::agent::{AgentInfo, Reachability, UsedPorts, unreserved};
use crate::model::cluster::permissions::Permissions;
use crate::model::tasks::resources::Pool;
use crate::model::time::{Millis, Timestamp};
use proptest::prelude::*;

fn agent(host: &str, rack: Option<&str>) -> Agent {
    let scalars = Scalars { cpus_milli: 1000, mem_bytes: 1 << 30, ..Scalars::default() };
    Agent {
        info: Arc::new(AgentInfo {
            boot_id: "b".into(),
            resources: unreserved(scalars, Ports::from_ranges([(31000, 31003)])),
            attributes: rack.map(|rack| ("rack".to_owned(), rack.to_owned())).into_iter().collect(),
            tasks_max: 7,
            ..AgentInfo::new(AgentId::new(host), host.into())
        }),
        reachability: Reachability::Up,
        absence: Millis(0),
        generation: 0,
        admitted_at: Timestamp(0),
        cordon: None,
        may_be_edge: None,
        maintenance: None,
        reservations: BTreeMap::new(),
        addresses: None,
    }
}

fn rule(field: &str, operator: Operator, value: Option<&str>) -> CompiledConstraint {
    CompiledConstraint::new(&Constraint { field: field.into(), operator, value: value.map(str::to_owned) })
}

fn needs(constraints: Vec<CompiledConstraint>) -> Requirements {
    Requirements {
        scalars: Scalars::default(),
        ports: vec![],
        app: None,
        released_ports: Arc::default(),
        constraints,
        accepted_roles: BTreeSet::new(),
        systemd_min: 252,
        privileges: vec![],
        abilities: Vec::new(),
        way_out: None,
        store_paths: BTreeSet::new(),
        preferred_agents: BTreeSet::new(),
        data_nodes: None,
        volumes: None,
        seats: None,
        service: None,
        node: None,
        every_node: false,
        comes_first: false,
    }
}

fn rooms<'a>(nodes: &'a [Agent], free: impl Fn(&Agent) -> Pools + 'a) -> impl Iterator<Item = Offered<'a, 'a>> {
    nodes.iter().map(move |node| (node, Cow::Owned(free(node)), 100))
}

/// Which of three nodes (a in rack r1, b in r2, c in none) refuse one more, with instances on `placed` already.
fn check(operator: Operator, field: &str, value: Option<&str>, placed: &[&str], expect: &[&str]) {
    let nodes = [agent("a", Some("r1")), agent("b", Some("r2")), agent("c", None)];
    let needs = needs(vec![rule(field, operator, value)]);
    let at = |name: &&str| nodes.iter().find(|n| n.info.host == *name).expect("a, b or c");
    let rooms = rooms(&nodes, |node| node.info.resources.clone());
    let find = |id: &AgentId| nodes.iter().find(|node| node.info.id == *id);
    let spread = count_tasks(&needs, rooms, placed.iter().map(|name| (&at(name).info.id, true)), find, BTreeMap::new());
    let refused: Vec<&str> = nodes
        .iter()
        .filter(|node| !no_match_reasons(&needs, &spread, node, &node.info.resources, 1).is_empty())
        .map(|node| node.info.host.as_str())
        .collect();
    assert_eq!(refused, expect, "{operator:?} {field} {value:?} with {placed:?}");
}

/// Nodes and what is free on them; places one task after the other, as a leader does in one decision or in many.
struct Cluster {
    nodes: Vec<Agent>,
    free: BTreeMap<AgentId, Pools>,
    failures_by_agent: BTreeMap<AgentId, Failures>,
    placed: Vec<AgentId>,
}

impl Cluster {
    fn new(nodes: Vec<Agent>) -> Self {
        let free = nodes.iter().map(|node| (node.info.id.clone(), node.info.resources.clone())).collect();
        Self { nodes, free, failures_by_agent: BTreeMap::new(), placed: Vec::new() }
    }

    fn spread(&self, needs: &Requirements) -> TaskCounts<'_> {
        let find = |id: &AgentId| self.nodes.iter().find(|node| node.info.id == *id);
        let rooms = rooms(&self.nodes, |node| self.free[&node.info.id].clone());
        count_tasks(needs, rooms, self.placed.iter().map(|id| (id, true)), find, self.failures_by_agent.clone())
    }

    /// Places up to `count` more. Returns the hosts of all that are placed, sorted.
    fn place(&mut self, needs: &Requirements, count: usize) -> Vec<&str> {
        for _ in 0..count {
            let counts = self.spread(needs);
            let fitting = self.nodes.iter().filter(|node| fits(needs, &counts, node, &self.free[&node.info.id], 9));
            let rank = |node: &&Agent| {
                let id = &node.info.id;
                let tasks = self.placed.iter().filter(|placed| *placed == id).count() as u32;
                (Rank::new(needs, &counts, tasks, node, &self.free[id]), id.clone())
            };
            let Some(node) = fitting.min_by_key(rank) else { break };
            let id = &node.info.id;
            let allocation = allocate(needs, node, &Role::any(), &self.free[id]).expect("it fits");
            self.free.get_mut(id).expect("it is one of them").subtract(&allocation);
            self.placed.push(id.clone());
        }
        let mut hosts: Vec<&str> = self.placed.iter().map(AgentId::as_str).collect();
        hosts.sort_unstable();
        hosts
    }
}

#[test]
fn constraints_refuse_the_right_nodes() {
    use Operator::{Cluster, GroupBy, Is, Like, MaxPer, Unique, Unlike};
    check(Unique, "hostname", None, &[], &[]);
    check(Unique, "hostname", None, &["a"], &["a"]);
    check(Unique, "rack", None, &["b"], &["b", "c"]);
    check(Cluster, "rack", Some("r2"), &[], &["a", "c"]);
    check(Cluster, "rack", None, &["a"], &["b", "c"]);
    check(Cluster, "rack", None, &[], &["c"]);
    check(GroupBy, "rack", None, &["a"], &["a", "c"]);
    check(GroupBy, "rack", None, &["a", "b"], &["c"]);
    check(GroupBy, "rack", Some("3"), &["a", "b"], &["a", "b", "c"]);
    check(MaxPer, "rack", Some("2"), &["a", "a"], &["a", "c"]);
    check(Like, "rack", Some("r[12]"), &[], &["c"]);
    check(Like, "rack", Some("r"), &[], &["a", "b", "c"]);
    // Invalid alone. Between `^(?:` and `)$` it would match every value that starts with `r`.
    // The API rejects it today, but definitions of earlier releases may contain it.
    check(Like, "rack", Some("r)|(?:x"), &[], &["c"]);
    assert!(crate::model::tasks::constraint::compile("r)|(?:x").is_err());
    check(Like, "rack", Some("(?x)r1 # first"), &[], &["b", "c"]);
    check(Unlike, "rack", Some("r1"), &[], &["a"]);
    check(Is, "rack", Some("r1"), &[], &["b", "c"]);
}

#[test]
fn is_compares_numbers_by_value_and_everything_else_as_text() {
    for (value, wanted, fits) in [("1.0", "1", true), ("1.1", "1", false), ("nan", "nan", true), ("nan", "1", false)] {
        let node = agent("a", Some(value));
        let needs = needs(vec![rule("rack", Operator::Is, Some(wanted))]);
        let reasons = no_match_reasons(&needs, &TaskCounts::default(), &node, &node.info.resources, 1);
        assert_eq!(reasons.is_empty(), fits, "{value} IS {wanted}: {reasons:?}");
    }
}

#[test]
fn a_missing_device_is_named_with_its_remedy() {
    let counts = |fpga, gpus| device::as_resources([("fpga", fpga), ("gpus", gpus)]);
    let none = |name: &str| {
        format!("device {name}: it has none; add [agent.devices.{name}] to its drover.toml, and restart droverd-agent")
    };
    for (has, free, expect) in [
        (counts(2, 1), counts(2, 1), vec![]),
        (counts(2, 1), counts(1, 0), vec!["gpus: 1 needed, 0 free".to_owned(), "device fpga: 2 needed, 1 free".to_owned()]),
        (counts(0, 0), counts(0, 0), vec![none("gpus"), none("fpga")]),
    ] {
        let mut node = agent("a", None);
        Arc::make_mut(&mut node.info).resources = crate::model::cluster::agent::unreserved(has, Ports::default());
        let needs = Requirements { scalars: counts(2, 1), ports: Vec::new(), ..needs(Vec::new()) };
        let free = crate::model::cluster::agent::unreserved(free, Ports::default());
        let reasons = no_match_reasons(&needs, &TaskCounts::default(), &node, &free, 1);
        assert_eq!(reasons.iter().map(ToString::to_string).collect::<Vec<_>>(), expect);
    }
}

#[test]
fn every_reason_is_told_at_once() {
    let mut node = agent("a", None);
    Arc::make_mut(&mut node.info).has_nix = Some(false);
    Arc::make_mut(&mut node.info).permissions = Some(Permissions { users: ["backup".into()].into(), ..Permissions::default() });
    let needs = Requirements {
        scalars: Scalars { cpus_milli: 1500, mem_bytes: 2 << 30, disk_bytes: 1 << 20, ..Scalars::default() },
        ports: vec![PortRequest::Fixed { port: 80, tcp: true, udp: false }, PortRequest::Dynamic],
        app: None,
        released_ports: Arc::default(),
        constraints: vec![CompiledConstraint::new(&Constraint {
            field: "rack".into(),
            operator: Operator::Unique,
            value: None,
        })],
        accepted_roles: BTreeSet::new(),
        systemd_min: 257,
        privileges: vec![
            Privilege::User("root".into()),
            Privilege::User("backup".into()),
            Privilege::Credential { path: "/run/secrets/db".into(), workload: "/web".into() },
        ],
        abilities: vec![Ability::HealthChecks],
        way_out: None,
        store_paths: store_path(),
        preferred_agents: BTreeSet::new(),
        data_nodes: None,
        volumes: None,
        seats: None,
        service: None,
        node: None,
        every_node: false,
        comes_first: false,
    };
    let words: Vec<String> = no_match_reasons(&needs, &TaskCounts::default(), &node, &node.info.resources, 0)
        .iter()
        .map(NoMatchReason::to_string)
        .collect();
    assert_eq!(
        words,
        [
            "tasks: it has 7 already, the most it takes",
            "constraint rack UNIQUE: the node has no attribute rack",
            "systemd: 257 needed, 252 there",
            "tasks may not run as root on this node ([agent.tasks] users in its drover.toml)",
            "tasks of /web may not have /run/secrets/db as a credential on this node ([agent.tasks] credentials in its drover.toml)",
            "health checks: its drover is too old for them, install the newer one there",
            "store paths: there is no nix with a daemon; install it there, and restart droverd-agent",
            "cpus: 1.5 needed, 1 free",
            "mem: 2048 MiB needed, 1024 MiB free",
            "disk: 1 MiB needed, 0 MiB free",
            "ports: 80 not offered ([agent.resources] ports in its drover.toml)",
        ]
    );
}

#[test]
fn an_even_spread_counts_only_where_one_more_could_go() {
    use Operator::{Cluster as Same, GroupBy, Like, MaxPer, Unlike};
    let racks = [("a1", Some("a")), ("a2", Some("a")), ("b1", Some("b")), ("b2", Some("b")), ("c1", None)];
    let by_host = || rule("hostname", GroupBy, None);
    let check = |others: Vec<CompiledConstraint>, expect: &[&str]| {
        let mut cluster = Cluster::new(racks.map(|(host, rack)| agent(host, rack)).into());
        let rules = needs([others, vec![by_host()]].concat());
        assert_eq!(cluster.place(&rules, 4), expect, "{:?}", rules.constraints);
    };
    check(vec![rule("rack", Operator::Is, Some("a"))], &["a1", "a1", "a2", "a2"]);
    check(vec![rule("rack", Like, Some("[b]"))], &["b1", "b1", "b2", "b2"]);
    check(vec![rule("hostname", Unlike, Some("[ab]2|c1"))], &["a1", "a1", "b1", "b1"]);
    check(vec![rule("rack", Same, None)], &["a1", "a1", "a2", "a2"]);
    check(vec![rule("rack", MaxPer, Some("2"))], &["a1", "a2", "b1", "b2"]);
    check(vec![rule("rack", GroupBy, None)], &["a1", "a2", "b1", "b2"]);
}

#[test]
fn an_even_spread_passes_by_nodes_that_are_full_or_lack_a_port_or_a_role() {
    let nodes = || vec![agent("a", None), agent("b", None), agent("c", None)];
    let rules = || needs(vec![rule("hostname", Operator::GroupBy, None)]);

    let mut cluster = Cluster::new(nodes());
    cluster.free.insert(AgentId::new("a"), unreserved(Scalars::default(), Ports::default()));
    let small = Requirements { scalars: Scalars { cpus_milli: 100, ..Scalars::default() }, ..rules() };
    assert_eq!(cluster.place(&small, 4), ["b", "b", "c", "c"]);

    let mut cluster = Cluster::new(nodes());
    let one_port = unreserved(Scalars::default(), Ports::from_ranges([(31000, 31000)]));
    cluster.free.insert(AgentId::new("c"), one_port);
    let two_ports = Requirements { ports: vec![PortRequest::Dynamic, PortRequest::Dynamic], ..rules() };
    assert_eq!(cluster.place(&two_ports, 4), ["a", "a", "b", "b"]);

    let mut cluster = Cluster::new(nodes());
    let (db, some) = (Role::new("db"), Scalars { cpus_milli: 1000, ..Scalars::default() });
    let kept = Pools { scalars: [(Pool::of_role(db), some)].into_iter().collect(), ..Pools::default() };
    cluster.free.insert(AgentId::new("b"), kept);
    let common = Requirements { accepted_roles: [Role::any()].into(), ..small };
    assert_eq!(cluster.place(&common, 4), ["a", "a", "c", "c"]);
}

#[test]
fn where_it_failed_again_and_again_comes_last_and_is_not_locked() {
    let failed = |count| Failures { count, last_at: Timestamp(0) };
    let check = |hosts: &[&str], failures: &[(&str, u32)], rules: Vec<CompiledConstraint>, count: usize, expect: &[&str]| {
        let mut cluster = Cluster::new(hosts.iter().map(|host| agent(host, None)).collect());
        cluster.failures_by_agent = failures.iter().map(|(host, count)| (AgentId::new(*host), failed(*count))).collect();
        assert_eq!(cluster.place(&needs(rules), count), expect, "failures {failures:?}");
    };
    check(&["a", "b"], &[("a", 1)], vec![], 1, &["b"]);
    check(&["a", "b"], &[("a", 1)], vec![], 2, &["a", "b"]);
    check(&["a", "b"], &[("a", 2)], vec![], 2, &["b", "b"]);
    check(&["a", "b"], &[("a", 3), ("b", 2)], vec![], 1, &["b"]);
    check(&["a"], &[("a", 9)], vec![], 1, &["a"]);
    // The others need not wait until it runs there.
    check(&["a", "b"], &[("a", 2)], vec![rule("hostname", Operator::GroupBy, None)], 3, &["b", "b", "b"]);
    check(&["a", "b"], &[("a", 2)], vec![rule("hostname", Operator::Unique, None)], 3, &["a", "b"]);
}

fn store_path() -> BTreeSet<StorePath> {
    store_paths::in_text("/nix/store/aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa-hello").collect()
}

#[test]
fn who_has_the_store_paths_is_preferred_unless_it_is_much_fuller() {
    let preferred_agents = || [AgentId::new("b")].into();
    let check = |used_milli: u64, needs: Requirements, expect: &str| {
        let mut cluster = Cluster::new(vec![agent("a", None), agent("b", None)]);
        let free = Scalars { cpus_milli: 1000 - used_milli, mem_bytes: 1 << 30, ..Scalars::default() };
        cluster.free.insert(AgentId::new("b"), unreserved(free, Ports::default()));
        assert_eq!(cluster.place(&needs, 1), [expect], "{used_milli} in use");
    };
    let with_paths = || Requirements { store_paths: store_path(), preferred_agents: preferred_agents(), ..needs(vec![]) };
    check(0, with_paths(), "b");
    check(200, with_paths(), "b");
    check(300, with_paths(), "a");
    check(200, Requirements { preferred_agents: BTreeSet::new(), ..with_paths() }, "a");
    // A node of a release before does not say whether it has nix, and may have the paths.
    let mut node = agent("a", None);
    for (has_nix, fits) in [(None, true), (Some(true), true), (Some(false), false)] {
        Arc::make_mut(&mut node.info).has_nix = has_nix;
        let found = no_match_reasons(&with_paths(), &TaskCounts::default(), &node, &node.info.resources, 1);
        assert_eq!(found.is_empty(), fits, "{has_nix:?}: {found:?}");
    }
}

#[test]
fn a_port_on_request_only_goes_to_a_task_on_the_cluster_network_that_names_it() {
    let mut node = agent("a", None);
    let info = Arc::make_mut(&mut node.info);
    (info.resources.ports_on_request, info.used_ports.tcp) = (Ports::from_ranges([(80, 89)]), Ports::from_ranges([(81, 81)]));
    let free = node.free([&Allocation { ports: vec![82], ..Allocation::default() }]);
    let tcp = |port| vec![PortRequest::Fixed { port, tcp: true, udp: false }];
    for (ports, ability, expect) in [
        (tcp(80), Ability::ClusterNetwork, Ok(vec![80])),
        (tcp(31000), Ability::ClusterNetwork, Ok(vec![31000])),
        (tcp(80), Ability::Bridge, Err(NoMatchReason::PortsNotOffered { ports: vec![80] })),
        (tcp(81), Ability::ClusterNetwork, Err(NoMatchReason::PortsUsed { ports: vec![81] })),
        (tcp(82), Ability::ClusterNetwork, Err(NoMatchReason::Ports { wanted: 1, free: 4, missing: vec![82] })),
        (tcp(7070), Ability::ClusterNetwork, Err(NoMatchReason::PortsKept { ports: vec![7070] })),
        (
            vec![PortRequest::Dynamic; 5],
            Ability::ClusterNetwork,
            Err(NoMatchReason::Ports { wanted: 5, free: 4, missing: vec![] }),
        ),
    ] {
        let needs = Requirements { ports, abilities: vec![ability], ..needs(vec![]) };
        assert_eq!(allocate(&needs, &node, &Role::any(), &free).map(|allocation| allocation.ports), expect.clone().ok());
        assert_eq!(pick_ports(&needs, &free, &node), expect.map_err(|reason| vec![reason]));
    }
}

#[test]
fn a_port_that_another_program_uses_is_not_given_out() {
    let mut node = agent("a", None);
    Arc::make_mut(&mut node.info).used_ports =
        UsedPorts { tcp: Ports::from_ranges([(31001, 31002)]), udp: Ports::from_ranges([(31003, 31003)]) };
    let fixed = |port, tcp, udp| PortRequest::Fixed { port, tcp, udp };
    let check = |ports: Vec<PortRequest>, expect: &[&str]| {
        let needs = Requirements { ports, ..needs(vec![]) };
        let reasons = no_match_reasons(&needs, &TaskCounts::default(), &node, &node.info.resources, 1);
        assert_eq!(reasons.iter().map(NoMatchReason::to_string).collect::<Vec<_>>(), expect, "{:?}", needs.ports);
    };
    check(vec![fixed(31000, true, true)], &[]);
    check(vec![fixed(31001, true, false)], &["port 31001 is used there by another program"]);
    check(vec![fixed(31001, false, true)], &[]);
    check(vec![fixed(31003, true, true)], &["port 31003 is used there by another program"]);
    check(
        vec![fixed(31001, true, false), fixed(31002, true, false)],
        &["ports 31001, 31002 are used there by another program"],
    );
    check(vec![PortRequest::Dynamic], &[]);
    check(vec![PortRequest::Dynamic, PortRequest::Dynamic], &["ports: 2 needed, 1 free"]);
    let one = Requirements { ports: vec![PortRequest::Dynamic], ..needs(vec![]) };
    for generation in 0..9 {
        node.generation = generation;
        assert_eq!(pick_ports(&one, &node.info.resources, &node), Ok(vec![31000]));
    }
}

proptest! {
    /// Whatever the constraints, nodes and instances are: `GROUP_BY` says where one more goes, never that it goes nowhere.
    #[test]
    fn an_even_spread_alone_keeps_nothing_waiting(
        racks in prop::collection::vec((prop::option::of(0u8..3), prop::option::of(0u8..3), any::<bool>()), 1..8),
        placed in prop::collection::vec(any::<prop::sample::Index>(), 0..12),
        failed in prop::collection::vec((any::<prop::sample::Index>(), 1u32..4), 0..4),
        even in prop::collection::vec(0usize..3, 1..3),
        others in prop::collection::vec((0usize..3, 0usize..7), 0..3),
    ) {
        let node = |(index, (rack, zone, _)): (usize, &(Option<u8>, Option<u8>, bool))| {
            let mut node = agent(&format!("n{index}"), rack.map(|rack| rack.to_string()).as_deref());
            Arc::make_mut(&mut node.info).attributes.extend(zone.map(|zone| ("zone".to_owned(), zone.to_string())));
            node
        };
        let mut cluster = Cluster::new(racks.iter().enumerate().map(node).collect());
        for (index, _) in racks.iter().enumerate().filter(|(_, (.., is_full))| *is_full) {
            cluster.free.insert(AgentId::new(format!("n{index}")), Pools::default());
        }
        cluster.placed = placed.iter().map(|at| at.get(&cluster.nodes).info.id.clone()).collect();
        let failures_by_agent = |(at, count): &(prop::sample::Index, u32)| {
            (at.get(&cluster.nodes).info.id.clone(), Failures { count: *count, last_at: Timestamp(0) })
        };
        cluster.failures_by_agent = failed.iter().map(failures_by_agent).collect();
        let values = [None, None, None, Some("3"), Some("[0n].*"), Some("1"), Some("1")];
        let fields = ["hostname", "rack", "zone"];
        let rule_of = |(field, operator): &(usize, usize)| {
            rule(fields[*field], Operator::ALL[*operator].1, values[*operator])
        };
        let even = even.into_iter().map(|field| (field, 2));
        let even_fields: Vec<&str> = even.clone().chain(others.iter().copied()).filter(|(_, operator)| *operator == 2).map(|(field, _)| fields[field]).collect();
        let rules: Vec<CompiledConstraint> = even.chain(others).map(|rule| rule_of(&rule)).collect();
        let is_even = |rule: &&CompiledConstraint| rule.is_group_by();
        let has_fields = |node: &&Agent| even_fields.iter().all(|field| node.attribute(field).is_some());
        let scalars = Scalars { cpus_milli: 1, ..Scalars::default() };
        let others = Requirements { scalars: scalars.clone(), ..needs(rules.iter().filter(|rule| !is_even(rule)).cloned().collect()) };
        let all = Requirements { scalars, ..needs(rules.clone()) };
        let fits = |needs: &Requirements, node: &Agent| {
            no_match_reasons(needs, &cluster.spread(needs), node, &cluster.free[&node.info.id], 1).is_empty()
        };
        let could = cluster.nodes.iter().filter(has_fields).any(|node| fits(&others, node));
        prop_assert_eq!(could, cluster.nodes.iter().any(|node| fits(&all, node)));
    }
}

#[test]
fn the_host_name_is_also_the_address() {
    let mut node = agent("a", None);
    Arc::make_mut(&mut node.info).address = Some([10, 0, 0, 7].into());
    for (operator, value, fits) in [
        (Operator::Cluster, "10.0.0.7", true),
        (Operator::Cluster, "a", true),
        (Operator::Cluster, "10.0.0.8", false),
        (Operator::Like, r"10\.0\..*", true),
        (Operator::Like, "a|b", true),
        (Operator::Unlike, r"10\.0\..*", false),
        (Operator::Unlike, "a", false),
        (Operator::Is, "10.0.0.7", true),
    ] {
        let needs = needs(vec![rule("hostname", operator, Some(value))]);
        let reasons = no_match_reasons(&needs, &TaskCounts::default(), &node, &node.info.resources, 1);
        assert_eq!(reasons.is_empty(), fits, "{operator:?} {value}: {reasons:?}");
    }
}

#[test]
fn a_task_with_an_image_only_fits_a_node_that_runs_images() {
    let (needs, mut node) = (
        Requirements { abilities: vec![Ability::Images, Ability::ContainerOptions, Ability::Bridge], ..needs(vec![]) },
        agent("a", None),
    );
    for (runs_images, expect) in
        [(false, [NoMatchReason::Lacks(Ability::Images)]), (true, [NoMatchReason::Lacks(Ability::Bridge)])]
    {
        let info = Arc::make_mut(&mut node.info);
        (info.runs_images, info.supports_container_options) = (runs_images, runs_images);
        assert_eq!(no_match_reasons(&needs, &TaskCounts::default(), &node, &node.info.resources, 1), expect);
    }
    Arc::make_mut(&mut node.info).has_bridge = true;
    assert_eq!(no_match_reasons(&needs, &TaskCounts::default(), &node, &node.info.resources, 1), []);
}
