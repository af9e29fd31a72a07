//! The router of a client leads the address of an app to one of its instances. It does so before it filters, so the client needs the
//! permission for that instance.

use crate::plan::{Apps, Plan, Transport};
use crate::refusals::{DENY_LATER, REFUSE};
use crate::table::{Set, Table};

/// Each filter takes a pass over all connections. If more instances leave together, all flows to apps choose again.
const FILTERS_MAX: usize = 16;

/// Adds the rules to the router's table. Returns those of its filter, for the packets that were led to no instance.
pub(crate) fn add_rules(table: &mut Table, plan: &Plan) -> Vec<String> {
    let (subnet, router, node) = (plan.subnet, plan.subnet.router(), plan.subnet.node());
    let mut apps = Set { element_type: "ipv4_addr : verdict", ..Set::default() };
    // The result of numgen has no type that a map can name, so it passes through the mark.
    let mut instances = Set { element_type: "ipv4_addr . mark : ipv4_addr", ..Set::default() };
    for (app, ready) in plan.apps.iter().filter(|(_, ready)| !ready.is_empty()) {
        let chain = format!("one_of_{}", ready.len());
        let choose = format!("meta mark set numgen random mod {} dnat to ip daddr . meta mark map @instances", ready.len());
        table.add_chain(&chain, None, vec![choose]);
        apps.elements.insert(format!("{app} : goto {chain}"));
        instances.elements.extend(ready.iter().enumerate().map(|(index, instance)| format!("{app} . {index} : {instance}")));
    }
    table.add_chain(
        "to_apps",
        Some("type nat hook prerouting priority -100"),
        vec![format!("ip saddr {subnet} ip daddr vmap @apps")],
    );

    // Neither a task nor the node accepts a packet that comes back with its own address.
    let elements = plan.tasks.values().map(|task| format!("{0} . {0}", task.address)).collect();
    let loops = Set { element_type: "ipv4_addr . ipv4_addr", elements, ..Set::default() };
    let not_through_node = if plan.transport == Transport::Routes { subnet } else { plan.range };
    let back = vec![
        format!("ip saddr . ip daddr @loops snat to {router}"),
        format!("ip saddr {node} ip daddr != {not_through_node} ct status dnat snat to {router}"),
    ];
    table.add_chain("back", Some("type nat hook postrouting priority 100"), back);
    table.sets.extend([("apps", apps), ("instances", instances), ("loops", loops)].map(|(name, set)| (name.to_owned(), set)));

    let down = plan.apps.iter().filter(|(_, ready)| ready.is_empty()).map(|(app, _)| app.to_string());
    // The router of an earlier release keeps its own route for the last address of the subnet.
    let elements = down.chain([subnet.refusing().to_string()]).collect();
    table.sets.insert("refusing".to_owned(), Set { element_type: "ipv4_addr", elements, ..Set::default() });
    // A node that asks for an app can pass its address to a client just before the router has it.
    let unknown = plan.app_range.map(|range| format!("ip daddr {range} {}", if plan.is_partial { DENY_LATER } else { REFUSE }));
    [format!("ip daddr @refusing {REFUSE}")].into_iter().chain(unknown).collect()
}

/// Returns the rule that cuts [fenced](Plan::fenced) instances off, also at their own addresses and on open connections. One whose machine
/// was paused would otherwise respond again after its failover.
pub(crate) fn refuse_fenced(table: &mut Table, plan: &Plan) -> String {
    // The address of an instance in its node's network is that of the node.
    let own = plan.fenced.values().flatten().filter(|address| plan.range.contains(**address));
    table.sets.insert("fenced".to_owned(), Set::of_addresses(own));
    format!("ip daddr @fenced {REFUSE}")
}

/// The filters for the flows that would keep going to an instance that has left since `before`. Open connections of TCP may finish,
/// unless their instance is [fenced](Plan::fenced).
/// An app that the plan lacks says nothing about its instances: in a large cluster, the node has only stopped using it.
pub(crate) fn outdated_flows(plan: &Plan, before: Option<&Apps>) -> Vec<String> {
    let mut filters = Vec::new();
    for (app, instances) in before.into_iter().flatten() {
        let left = instances.iter().filter(|instance| plan.apps.get(app).is_some_and(|ready| !ready.contains(*instance)));
        filters.extend(left.map(|instance| format!("--orig-dst {app} --reply-src {instance}")));
    }
    if before.is_none() || filters.len() > FILTERS_MAX {
        filters = plan.app_range.iter().map(|range| format!("--orig-dst {range}")).collect();
    }
    let fenced =
        plan.fenced.iter().flat_map(|(app, all)| all.iter().map(move |one| format!("--orig-dst {app} --reply-src {one}")));
    filters
        .iter()
        .flat_map(|filter| ["tcp --state SYN_SENT", "udp"].map(|protocol| format!("{filter} --proto {protocol}")))
        .chain(fenced)
        .collect()
}
