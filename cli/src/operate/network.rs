//! `drover network`: the cluster network with the subnets of its nodes, and a test from node to node.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::screen::{Format, StatusDot, Style, Table};
use crate::{names, text, warning};
use drover_api::drover::{Network, NetworkPath, NetworkTest};
use drover_api::routes;
use jiff::Timestamp;

#[derive(Debug, clap::Args)]
pub(crate) struct NetworkArgs {
    #[command(subcommand)]
    command: Option<NetworkCommand>,
}

#[derive(Debug, clap::Subcommand)]
enum NetworkCommand {
    /// Show the settings, the subnet of each node, and known problems; the default
    #[command(after_help = "\
Examples:
  drover network
  drover network show -o wide     with the nodes' public keys")]
    Show,
    /// Send packets from node to node, and name a closed port or a wrong MTU
    #[command(after_help = "\
At most 32 nodes send packets, each to at most 64 others.

Examples:
  drover network test
  drover network test --node n07 -o wide     from this node, with a line for each path

Exit codes: 0 no problems; 1 at least one.")]
    Test {
        /// Send packets only from this node
        #[arg(long)]
        node: Option<String>,
    },
}

/// `drover network …`.
pub(crate) async fn run(context: &CommandContext, args: NetworkArgs) -> Result<Exit, Failure> {
    let screen = &context.screen;
    let is_wide = screen.format == Format::Wide;
    let Some(NetworkCommand::Test { node }) = args.command else {
        let reply = context.client.call(routes::ShowNetwork::at()).await?;
        let network = reply.decode()?;
        screen.object(&reply.json, &network.range, || page(&network, is_wide, screen.out, screen.now()))?;
        return Ok(Exit::Ok);
    };
    let mut target = routes::TestNetwork::at();
    if let Some(node) = node {
        target = target.with("node", names::node(context, &node).await?.id);
    }
    let reply = context.client.call(target).await?;
    let test = reply.decode()?;
    screen.object(&reply.json, "", || report(&test, is_wide, screen.out, screen.now()))?;
    Ok(if test.warnings.is_empty() { Exit::Ok } else { Exit::Failed })
}

fn page(network: &Network, is_wide: bool, style: Style, now: Timestamp) -> String {
    let Network { range, transport, nodes_max, tasks_per_node_max, warnings, .. } = network;
    let (dot, state) = match (network.in_use, warnings.is_empty()) {
        (false, _) => (StatusDot::Off, "  not in use"),
        (true, true) => (StatusDot::Good, ""),
        (true, false) => (StatusDot::Warning, ""),
    };
    let port = network.port.map(|port| format!(" on UDP port {port}")).unwrap_or_default();
    let mtu = network.mtu.map(|mtu| format!(", MTU {mtu}")).unwrap_or_default();
    let size = format!("up to {} with {tasks_per_node_max} tasks each", text::count((*nodes_max).into(), "node"));
    let headings = ["NODE", "SUBNET", "TASKS", "ENDPOINT", "PROBLEM", "PUBLIC KEY"];
    let columns = headings.len() - usize::from(!is_wide);
    let mut table = Table::new(&headings[..columns]);
    for node in &network.nodes {
        let dot = match (&node.subnet, &node.problem) {
            (None, _) => StatusDot::Off,
            (_, None) => StatusDot::Good,
            (_, Some(_)) => StatusDot::Bad,
        };
        let [subnet, endpoint, problem, key] =
            [&node.subnet, &node.endpoint, &node.problem, &node.public_key].map(|text| text.clone().unwrap_or_default());
        table.row(Some(dot), [node.name.clone(), subnet, node.tasks.to_string(), endpoint, problem, key][..columns].to_vec());
    }
    let (table, warnings) = (table.render(style, true), warning::render(warnings, style, now));
    format!("{} {range}{state}  {transport}{port}{mtu}; {size}\n{table}{warnings}", style.dot(dot))
}

fn report(test: &NetworkTest, is_wide: bool, style: Style, now: Timestamp) -> String {
    let dot = if test.warnings.is_empty() { StatusDot::Good } else { StatusDot::Bad };
    let mut out = format!("{} {}\n", style.dot(dot), summary(&test.paths));
    if is_wide {
        let mut table = Table::new(&["FROM", "TO", "MTU", "LARGEST PACKET", "ROUND TRIP"]);
        for path in &test.paths {
            let dot = if works(path) { StatusDot::Good } else { StatusDot::Bad };
            let largest = path.largest_packet.map(|size| size.to_string()).unwrap_or_default();
            let trip = path.round_trip_micros.map(|micros| format!("{:.1}ms", micros as f64 / 1000.0)).unwrap_or_default();
            table.row(Some(dot), vec![path.from.clone(), path.to.clone(), path.mtu.to_string(), largest, trip]);
        }
        out.push_str(&table.render(style, true));
    }
    out + &warning::render(&test.warnings, style, now)
}

/// The result of a test in one line.
pub(crate) fn summary(paths: &[NetworkPath]) -> String {
    match paths.iter().filter(|path| works(path)).count() {
        _ if paths.is_empty() => "no path between two nodes was tested".to_owned(),
        working => format!("{working} of {} between nodes carry packets of full size", text::count(paths.len() as u64, "path")),
    }
}

fn works(path: &NetworkPath) -> bool {
    path.largest_packet >= Some(path.mtu)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;
    use serde_json::json;

    #[test]
    fn a_path_with_a_smaller_mtu_does_not_count_as_working() {
        let test = json!({"apiVersion": "drover/v1", "warnings": [{"message": "the MTU is too large"}], "paths": [
            {"from": "n1", "to": "n2", "mtu": 1420, "largestPacket": 1420, "roundTripMicros": 310},
            {"from": "n1", "to": "n3", "mtu": 1420, "largestPacket": 1280},
            {"from": "n1", "to": "n4", "mtu": 1420},
        ]});
        let report = report(&serde_json::from_value(test).unwrap(), true, PLAIN, Timestamp::UNIX_EPOCH);
        assert!(report.starts_with("× 1 of 3 paths between nodes carry packets of full size\n"), "{report}");
        assert!(report.contains("0.3ms\n× n1") && report.contains("! the MTU is too large"), "{report}");
    }
}
