//! `GET /network/test`, and the same for `why`: agents send packets of several sizes to the routers of other nodes. The leader names the
//! nodes that most failures have in common.

use super::drains;
use crate::agents::query::NoReply;
use crate::http::api::Api;
use crate::http::problem::ProblemResponse;
use crate::views::{endpoint_of, network_warnings, warning};
use drover_api::agent::{NodeQuery, NodeReply, PROBED_ROUTERS_MAX};
use drover_api::drover::{ApiVersion, NetworkPath, NetworkTest, Severity, Subject, SubjectKind, Warning};
use drover_core::model::cluster::agent::{Agent, Reachability};
use drover_core::model::cluster::network::{NetworkSettings, Transport};
use drover_core::model::ids::AgentId;
use drover_core::model::tasks::run_spec;
use drover_core::model::tasks::task::Task;
use drover_core::state::ClusterState;
use futures_util::future::join_all;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

/// Most nodes that send packets in one test. Together they reach all 2,048 nodes of the default range.
const SENDERS_MAX: usize = 32;

/// Most warnings about one kind of failure, and most other nodes that each names.
const WARNINGS_MAX: usize = 20;
const NAMED_MAX: usize = 5;

/// A node whose network should work.
#[derive(Debug)]
struct Member {
    id: AgentId,
    host: String,
    router: Ipv4Addr,
    endpoint: String,
    /// Whether its agent is connected. Its router also responds without.
    is_up: bool,
}

/// Tests the whole network, or with the parameter `node` the paths from that node.
pub(super) async fn run(api: &Api, parameters: &[(String, String)]) -> Result<NetworkTest, ProblemResponse> {
    let node = parameters.iter().find(|(name, _)| name == "node").map(|(_, id)| id);
    let (node, members, known) = api.read(|state| {
        let node = node.map(|id| drains::find(state, id).map(|agent| agent.info.id.clone()));
        (node.transpose(), members(state, &|_| true), network_warnings(state, &api.config.network))
    });
    let node = node?;
    let mut test = test(api, &members, &|id| node.as_ref().is_none_or(|node| node == id)).await;
    test.warnings.extend(known);
    Ok(test)
}

/// The problems between the nodes of a subject's tasks, and those of the edges and of the tasks that may connect to them or from them.
pub(super) async fn of_subject(api: &Api, subject: &Subject) -> Vec<Warning> {
    let edges = api.agents.edges();
    let Some((own, members, mut known)) = api.read(|state| {
        let tasks = tasks_of(state, subject);
        let first = tasks.first().filter(|_| state.is_network_in_use())?;
        let own: BTreeSet<AgentId> = tasks.iter().map(|task| task.agent.clone()).collect();
        let partners = state.tasks.values().filter(|other| may_connect(first, other) || may_connect(other, first));
        let edges = edges.reports().map(|(edge, ..)| edge).filter(|_| first.spec.cluster_address().is_some());
        let others: BTreeSet<&AgentId> = partners.map(|task| &task.agent).chain(edges).collect();
        let members = members(state, &|id| others.contains(id) || !others.is_empty() && own.contains(id));
        // A task that has been launched waits for the network of its node.
        let waits_on = |node: &Subject| tasks.iter().any(|task| task.host == node.name && task.is_fetching());
        let mut known = network_warnings(state, &api.config.network);
        known.retain(|warning| warning.subject.as_ref().is_some_and(waits_on));
        Some((own, members, known))
    }) else {
        return Vec::new();
    };
    known.extend(test(api, &members, &|id| own.contains(id)).await.warnings);
    known
}

fn tasks_of<'a>(state: &'a ClusterState, subject: &Subject) -> Vec<&'a Task> {
    let name = subject.name.as_str();
    match subject.kind {
        SubjectKind::App => {
            state.apps.get(name).into_iter().flat_map(|record| state.tasks_of_app(&record.app.id)).collect_vec()
        }
        SubjectKind::Job => {
            let runs = state.jobs.get(name).into_iter().flat_map(|entry| state.runs_of_job(&entry.job.name));
            runs.filter_map(|run| state.tasks.get(&run_spec::task_id(run))).collect_vec()
        }
        _ => state.tasks.get(name).into_iter().collect_vec(),
    }
}

fn may_connect(from: &Task, to: &Task) -> bool {
    let network = to.spec.options.network.as_ref();
    network.is_some_and(|network| from.spec.network_scope().may_reach(&to.spec.network_scope(), &network.reachable_from))
}

fn members(state: &ClusterState, is_chosen: &dyn Fn(&AgentId) -> bool) -> Vec<Member> {
    let member = |agent: &Agent| {
        let (settings, network) = state.network_settings().zip(agent.info.network.as_ref())?;
        let is_set_up = network.problem.is_none() && (network.public_key.is_some() || settings.transport == Transport::Routes);
        let is_on = matches!(agent.reachability, Reachability::Up | Reachability::Absent(_));
        Some(Member {
            router: agent.addresses.as_ref().filter(|_| is_set_up && is_on)?.subnet.router(),
            endpoint: endpoint_of(agent, settings)?,
            id: agent.info.id.clone(),
            host: agent.info.host.clone(),
            is_up: agent.is_up(),
        })
    };
    state.agents.values().filter(|agent| is_chosen(&agent.info.id)).filter_map(member).collect_vec()
}

/// The senders, spread evenly, each with the members that follow it in a ring.
fn choose_paths<'a>(members: &'a [Member], may_send: &dyn Fn(&AgentId) -> bool) -> Vec<(&'a Member, Vec<&'a Member>)> {
    let senders: Vec<usize> = (0..members.len()).filter(|at| members[*at].is_up && may_send(&members[*at].id)).collect_vec();
    let count = if members.len() > 1 { senders.len().min(SENDERS_MAX) } else { 0 };
    let with_targets =
        |at: usize| (&members[at], members[at + 1..].iter().chain(&members[..at]).take(PROBED_ROUTERS_MAX).collect_vec());
    (0..count).map(|number| with_targets(senders[number * senders.len() / count])).collect_vec()
}

async fn test(api: &Api, members: &[Member], may_send: &(dyn Fn(&AgentId) -> bool + Sync)) -> NetworkTest {
    let (mut paths, mut warnings) = (Vec::new(), Vec::new());
    // One direction at a time: WireGuard handshakes that cross each other may be lost, and are only repeated after 5 s.
    for is_ascending in [true, false] {
        let mut chosen = choose_paths(members, may_send);
        chosen.retain_mut(|(from, targets)| {
            targets.retain(|to| (from.router < to.router) == is_ascending);
            let has_failed = |found: &Warning| found.subject.as_ref().is_some_and(|node| node.name == from.host);
            !targets.is_empty() && !warnings.iter().any(has_failed)
        });
        probe(api, &chosen, &mut paths, &mut warnings).await;
    }
    let settings = api.read(|state| state.network_settings().copied()).unwrap_or_default();
    warnings.splice(..0, explain(&paths, members, &settings));
    NetworkTest { api_version: ApiVersion, paths, warnings }
}

/// Adds the result for each path, or a warning about its sender.
async fn probe(api: &Api, chosen: &[(&Member, Vec<&Member>)], paths: &mut Vec<NetworkPath>, warnings: &mut Vec<Warning>) {
    let queries = chosen.iter().map(|(from, targets)| {
        api.agents.query(&from.id, NodeQuery::ProbeNetwork { routers: targets.iter().map(|to| to.router).collect_vec() })
    });
    let queries = queries.collect_vec();
    let replies = join_all(queries).await;
    for ((from, targets), reply) in chosen.iter().zip(replies) {
        match reply {
            Ok(NodeReply::NetworkProbed { mtu, peers }) => {
                paths.extend(targets.iter().zip(peers).map(|(to, peer)| NetworkPath {
                    from: from.host.clone(),
                    to: to.host.clone(),
                    mtu,
                    largest_packet: peer.largest_packet,
                    round_trip_micros: peer.round_trip_micros,
                }))
            }
            other => {
                let message = format!("not tested: node {} {}", from.host, other.err().unwrap_or(NoReply::Malformed));
                warnings.push(warning(SubjectKind::Node, &from.host, Severity::Warning, message));
            }
        }
    }
}

fn explain(paths: &[NetworkPath], members: &[Member], settings: &NetworkSettings) -> Vec<Warning> {
    let endpoint = |host: &str| members.iter().find(|member| member.host == host).map_or("", |member| &member.endpoint);
    let closed = by_node(paths.iter().filter(|path| path.largest_packet.is_none()).collect_vec()).into_iter().map(|group| {
        let Failures { host, others, .. } = &group;
        let next = match settings.transport {
            Transport::Wireguard => format!(
                "Open UDP port {} on these nodes, in their firewalls and in those between them. A node behind NAT needs \
                 [agent.network] endpoint.",
                settings.port
            ),
            Transport::Routes => format!(
                "The network between them must pass packets with addresses of {}. If it cannot, set transport = \"wireguard\" in \
                 [master.network].",
                settings.range
            ),
        };
        let message = format!("no packet of the cluster network passes between {host} and {others}");
        group.warning(message, format!("Other nodes reach {host} at {}.", endpoint(host)), next)
    });
    let is_narrow = |path: &&NetworkPath| path.largest_packet.is_some_and(|size| size < path.mtu);
    let narrow: Vec<&NetworkPath> = paths.iter().filter(is_narrow).collect_vec();
    // One setting must suit all paths.
    let passing = narrow.iter().filter_map(|path| path.largest_packet).min().unwrap_or_default();
    let narrow = by_node(narrow).into_iter().map(|group| {
        let Failures { host, others, mtu } = &group;
        group.warning(
            format!("the MTU {mtu} of the cluster network is too large between {host} and {others}"),
            format!("Packets of {mtu} bytes are lost, and those of {passing} pass. Connections open, and then hang."),
            format!("Set mtu = {passing} in [master.network] and restart the masters, or correct the MTU of the nodes' links."),
        )
    });
    closed.chain(narrow).collect_vec()
}

/// The failed paths from and to one node.
struct Failures<'a> {
    host: &'a str,
    /// The nodes at their other ends, as text.
    others: String,
    mtu: u16,
}

impl Failures<'_> {
    fn warning(&self, message: String, because: String, next: String) -> Warning {
        let remedy = Some(format!("drover network test --node {}   # after that", self.host));
        Warning {
            because: Some(because),
            next: Some(next),
            remedy,
            ..warning(SubjectKind::Node, self.host, Severity::Error, message)
        }
    }
}

/// Groups failed paths, first those of the node that has most of them.
fn by_node(mut paths: Vec<&NetworkPath>) -> Vec<Failures<'_>> {
    let mut groups = Vec::new();
    while groups.len() < WARNINGS_MAX {
        let mut others: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
        for path in paths.iter().copied() {
            others.entry(&path.from).or_default().insert(&path.to);
            others.entry(&path.to).or_default().insert(&path.from);
        }
        let Some((host, others)) = others.into_iter().max_by_key(|(_, others)| others.len()) else { break };
        let has_host = |path: &&NetworkPath| path.from == host || path.to == host;
        let mtu = paths.iter().copied().filter(has_host).map(|path| path.mtu).max().unwrap_or_default();
        paths.retain(|path| !has_host(path));
        let more = others.len().checked_sub(NAMED_MAX).filter(|more| *more > 0).map(|more| format!(" and {more} more"));
        let others = others.into_iter().take(NAMED_MAX).collect_vec().join(", ") + &more.unwrap_or_default();
        groups.push(Failures { host, others, mtu });
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(count: u32) -> Vec<Member> {
        let member = |number| Member {
            id: AgentId::new(format!("a{number}")),
            host: format!("n{number}"),
            router: NetworkSettings::default().subnet(number - 1).router(),
            endpoint: format!("192.0.2.{number}:7072"),
            is_up: true,
        };
        (1..=count).map(member).collect()
    }

    #[test]
    fn a_test_is_bounded_and_reaches_every_node() {
        for (nodes, paths) in [(1, 0), (2, 2), (32, 32 * 31), (1000, 2048), (2048, 2048)] {
            let members = cluster(nodes);
            let targets: Vec<&Member> =
                choose_paths(&members, &|_| true).into_iter().flat_map(|(_, targets)| targets).collect();
            let reached: BTreeSet<Ipv4Addr> = targets.iter().map(|to| to.router).collect();
            assert_eq!((targets.len(), reached.len()), (paths, members.len().min(paths)), "{nodes} nodes");
        }
    }

    #[test]
    fn the_node_that_failures_have_in_common_is_named_once() {
        let members = cluster(8);
        let path = |from: &Member, to: &Member| {
            let has = |host: &str| from.host == host || to.host == host;
            let largest_packet = (!has("n2")).then_some(if has("n5") && has("n6") { 1280 } else { 1420 });
            NetworkPath { from: from.host.clone(), to: to.host.clone(), mtu: 1420, largest_packet, round_trip_micros: None }
        };
        let chosen = choose_paths(&members, &|_| true);
        let paths: Vec<_> = chosen.iter().flat_map(|(from, targets)| targets.iter().map(move |to| path(from, to))).collect();
        let [closed, narrow] = &explain(&paths, &members, &NetworkSettings::default())[..] else { panic!("not two warnings") };
        assert_eq!(closed.message, "no packet of the cluster network passes between n2 and n1, n3, n4, n5, n6 and 2 more");
        assert_eq!(closed.because.as_deref(), Some("Other nodes reach n2 at 192.0.2.2:7072."));
        assert!(closed.next.as_ref().unwrap().starts_with("Open UDP port 7072 "));
        assert_eq!(narrow.message, "the MTU 1420 of the cluster network is too large between n6 and n5");
        assert!(narrow.next.as_ref().unwrap().starts_with("Set mtu = 1280 "));
    }
}
