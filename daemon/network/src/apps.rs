//! The router of a client leads the address of an app to one of its instances. It does so before it filters, so the client needs the
//! permission for that instance.

use crate::plan::{Apps, Plan, Transport};
use crate::table::{Set, Table};

/// Each filter takes a pass over all connections. If more instances leave together, all flows to apps choose again.
const FILTERS_MAX: usize = 16;

/// Adds the rules to the router's table.
pub(crate) fn add_rules(table: &mut Table, plan: &Plan) {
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
    let mut back = vec![format!("ip saddr . ip daddr @loops snat to {router}")];
    if plan.transport == Transport::Routes {
        back.push(format!("ip saddr {node} ip daddr != {subnet} ct status dnat snat to {router}"));
    }
    table.add_chain("back", Some("type nat hook postrouting priority 100"), back);
    table.sets.extend([("apps", apps), ("instances", instances), ("loops", loops)].map(|(name, set)| (name.to_owned(), set)));

    // After the filter, which has dropped the packets of clients without a permission.
    let down = plan.apps.iter().filter(|(_, ready)| ready.is_empty()).map(|(app, _)| app.to_string());
    let elements = down.chain([subnet.refusing().to_string()]).collect();
    table.sets.insert("refusing".to_owned(), Set { element_type: "ipv4_addr", elements, ..Set::default() });
    let refuse = ["meta l4proto tcp reject with tcp reset", "reject"].map(|how| format!("ip daddr @refusing {how}"));
    // A client can get the address of an app just before the router does. It then repeats its packet.
    let unknown = plan.app_range.map(|range| format!("ip daddr {range} drop"));
    table.add_chain("refuse", Some("type filter hook forward priority 1"), refuse.into_iter().chain(unknown).collect());
}

/// The filters for the flows that would keep going to an instance that has left since `before`. Open connections of TCP may finish.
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
    filters
        .iter()
        .flat_map(|filter| ["tcp --state SYN_SENT", "udp"].map(|protocol| format!("{filter} --proto {protocol}")))
        .collect()
}
