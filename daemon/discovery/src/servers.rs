//! The servers of a running HAProxy: reads their state, and computes the commands that change it.

use crate::render::{HOLD, Instances, UNUSED_ADDRESS, server_prefix};
use drover_core::decide::services::labels::InstanceProtocol;
use drover_core::model::apps::rollout::Requests;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::{IpAddr, SocketAddr};

/// A server of a backend, which can be assigned to an instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Server {
    pub(crate) name: String,
    /// Address of the instance; `None` if the server has never been used.
    pub(crate) address: Option<SocketAddr>,
    /// Whether HAProxy forwards new connections to it.
    pub(crate) is_ready: bool,
}

/// All servers by backend.
pub(crate) type Table = BTreeMap<String, Vec<Server>>;

/// Commands that bring a backend up to date.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Changes {
    pub(crate) commands: Vec<String>,
    /// Whether the backend has more instances than servers. It then needs a reload.
    pub(crate) lacks_servers: bool,
}

/// The names of a backend and of one of its servers.
pub(crate) type ServerId = (String, String);

/// What a worker has counted for a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Statistics {
    /// Present connections, including queued ones.
    pub(crate) connections: u64,
    /// Whether it accepts the connections of HAProxy's check. `None`: it is not checked yet, or has only failed once.
    pub(crate) accepts: Option<bool>,
    /// `None` in a backend for TCP.
    pub(crate) http: Option<Counters>,
}

/// The requests of a server since its worker has started, whichever instances it has had.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub(crate) struct Counters {
    pub(crate) responses: u64,
    /// Those with a status of 5xx.
    pub(crate) errors: u64,
    /// The instance has closed the connection, and HAProxy has repeated the request. A connection that fails, as it may just after a
    /// start, is not counted here if another instance takes it.
    repeated: u64,
    /// Whether HAProxy's own check cannot connect.
    is_down: bool,
    /// There was no complete response.
    broken: u64,
    /// The client has left, which HAProxy may also count as `broken`.
    abandoned: u64,
}

/// Bits of `srv_admin_state` that stop new connections. The excluded bit only describes the server's configuration.
const MAINTENANCE_BITS: u32 = !0x04;

/// Parses the response to `show servers state`. Ignores other lines.
pub(crate) fn read(response: &str) -> Table {
    let mut table = Table::new();
    for line in response.lines() {
        let words: Vec<&str> = line.split(' ').collect();
        let [_, backend, _, name, address, _, admin] = words[..words.len().min(7)] else { continue };
        let (Ok(admin), Some(Ok(port))) = (admin.parse::<u32>(), words.get(18).map(|port| port.parse::<u16>())) else {
            continue;
        };
        let address = address.parse::<IpAddr>().ok().map(|address| SocketAddr::new(address, port));
        table.entry(backend.to_owned()).or_default().push(Server {
            name: name.to_owned(),
            address: address.filter(|address| address.to_string() != UNUSED_ADDRESS),
            is_ready: admin & MAINTENANCE_BITS == 0,
        });
    }
    table
}

/// Computes the commands for all servers of a backend whose own protocol is `own`. `hold`: the address of its waiting room. That opens
/// before the last instance leaves.
pub(crate) fn changes_of_backend(
    backend: &str,
    servers: &[Server],
    (instances, own, hold): (&Instances, InstanceProtocol, Option<SocketAddr>),
    draining: &BTreeSet<SocketAddr>,
) -> Changes {
    let named = |prefix: &str| -> Vec<Server> {
        servers
            .iter()
            .filter(|server| server.name.trim_end_matches(|char: char| char.is_ascii_digit()) == prefix)
            .cloned()
            .collect()
    };
    let room = Instances { ready: hold.into_iter().collect(), ..Instances::default() };
    // The configuration of an earlier release has no such server. It is reloaded anyway.
    let mut all = Changes { lacks_servers: false, ..changes(backend, &named(HOLD), &room, &BTreeSet::new()) };
    for protocol in [InstanceProtocol::Http, InstanceProtocol::Https, InstanceProtocol::H2] {
        let servers = named(server_prefix(protocol, own));
        if !servers.is_empty() {
            let Changes { commands, lacks_servers } = changes(backend, &servers, &instances.speaking(protocol), draining);
            all.commands.extend(commands);
            all.lacks_servers |= lacks_servers;
        }
    }
    all
}

/// Computes the commands that assign some servers of a backend to instances.
///
/// New instances are added first, so that the backend is never empty without need. An instance that is draining or not ready
/// keeps its server, because the connections to it are counted there. So does a `draining` address that no longer belongs to the
/// backend, such as one of a deleted app.
fn changes(backend: &str, servers: &[Server], instances: &Instances, draining: &BTreeSet<SocketAddr>) -> Changes {
    let mut missing = instances.ready.clone();
    let (mut in_maintenance, mut obsolete) = (Vec::new(), Vec::new());
    for server in servers {
        match server.address {
            Some(address) if server.is_ready && missing.remove(&address) => {}
            _ if server.is_ready => obsolete.push(server),
            _ => in_maintenance.push(server),
        }
    }
    let is_kept = |server: &Server| {
        server.address.is_some_and(|address| instances.not_ready.contains(&address) || draining.contains(&address))
    };
    let mut commands = Vec::new();
    assign(backend, &mut missing, &mut in_maintenance, is_kept, &mut commands);
    commands.extend(obsolete.iter().map(|server| format!("set server {backend}/{} state maint", server.name)));
    assign(backend, &mut missing, &mut obsolete, is_kept, &mut commands);
    Changes { commands, lacks_servers: !missing.is_empty() }
}

/// Assigns `servers` to the `missing` instances, and removes both from the lists. An instance gets its previous server, or else
/// any that is not kept for another instance. If there is none, the instance remains missing.
fn assign(
    backend: &str,
    missing: &mut BTreeSet<SocketAddr>,
    servers: &mut Vec<&Server>,
    is_kept: impl Fn(&Server) -> bool,
    commands: &mut Vec<String>,
) {
    for address in std::mem::take(missing) {
        let previous = servers.iter().position(|server| server.address == Some(address));
        let Some(at) = previous.or_else(|| servers.iter().position(|server| !is_kept(server))) else {
            missing.insert(address);
            continue;
        };
        let server = format!("set server {backend}/{}", servers.remove(at).name);
        if previous.is_none() {
            commands.push(format!("{server} addr {} port {}", address.ip(), address.port()));
        }
        commands.push(format!("{server} state ready"));
    }
}

/// Parses the response to `show stat`. Section 9.1 of HAProxy's management guide fixes the numbers of the columns.
pub(crate) fn statistics(response: &str) -> HashMap<ServerId, Statistics> {
    let mut statistics = HashMap::new();
    for line in response.lines().filter(|line| !line.starts_with('#')) {
        let fields: Vec<&str> = line.split(',').collect();
        let [backend, server, ..] = fields[..] else { continue };
        let column = |number: usize| fields.get(number).and_then(|field| field.parse::<u64>().ok());
        let [qcur, scur, eresp, wretr, cli_abrt] = [2, 4, 14, 15, 49].map(|number| column(number).unwrap_or(0));
        let http = column(43).map(|errors| Counters {
            responses: (39..=44).filter_map(column).sum(),
            errors,
            repeated: wretr,
            is_down: fields[17].starts_with("DOWN"),
            broken: eresp,
            abandoned: cli_abrt,
        });
        let accepts = match (fields.get(17), fields.get(36)) {
            (Some(status), _) if status.starts_with("DOWN") => Some(false),
            (Some(status), Some(check)) if status.starts_with("UP") && check.contains("OK") => Some(true),
            _ => None,
        };
        statistics.insert((backend.to_owned(), server.to_owned()), Statistics { connections: qcur + scur, accepts, http });
    }
    statistics
}

impl Counters {
    /// The requests since an earlier reading.
    pub(crate) fn since(self, before: Self) -> Requests {
        let added = |counter: fn(Self) -> u64| counter(self).saturating_sub(counter(before));
        let unanswered = added(|it| it.repeated) + added(|it| it.broken).saturating_sub(added(|it| it.abandoned));
        Requests {
            total: added(|it| it.responses) + unanswered,
            failed: added(|it| it.errors) + unanswered,
            down: self.is_down,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The port of an instance of a deleted app.
    const DELETED: u16 = 9;

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, 7], port))
    }

    /// `servers`: the port of each server, 0 for an unused one, and whether it is ready.
    fn check(servers: &[(u16, bool)], ready: &[u16], not_ready: &[u16], expect: &[&str]) -> bool {
        let server = |(at, (port, is_ready)): (usize, &(u16, bool))| Server {
            name: format!("s{}", at + 1),
            address: (*port > 0).then(|| address(*port)),
            is_ready: *is_ready,
        };
        let servers: Vec<Server> = servers.iter().enumerate().map(server).collect();
        let addresses = |ports: &[u16]| ports.iter().map(|port| address(*port)).collect();
        let changes = changes(
            "b",
            &servers,
            &Instances { ready: addresses(ready), not_ready: addresses(not_ready), ..Instances::default() },
            &[address(DELETED)].into(),
        );
        let expect: Vec<String> = expect.iter().map(|command| format!("set server b/{command}")).collect();
        assert_eq!(changes.commands, expect, "{servers:?} for {ready:?}");
        changes.lacks_servers
    }

    #[test]
    fn instances_keep_their_servers() {
        check(&[(1, true), (0, false)], &[1], &[], &[]);
        check(&[(1, true), (0, false)], &[1, 2], &[], &["s2 addr 10.0.0.7 port 2", "s2 state ready"]);
        check(&[(1, false), (0, false)], &[1], &[], &["s1 state ready"]);
        // The new instance is added first, and not in the server of a draining one.
        let replaced = ["s3 addr 10.0.0.7 port 2", "s3 state ready", "s2 state maint"];
        check(&[(3, false), (1, true), (0, false)], &[2], &[1, 3], &replaced);
        check(&[(1, true)], &[2], &[], &["s1 state maint", "s1 addr 10.0.0.7 port 2", "s1 state ready"]);
        check(&[(DELETED, false), (0, false)], &[2], &[], &["s2 addr 10.0.0.7 port 2", "s2 state ready"]);
        assert!(check(&[(1, true)], &[2], &[1], &["s1 state maint"]), "a reload is needed");
    }

    #[test]
    fn responses_of_haproxy_are_parsed() {
        let response = "no need to change the addr\n\n1\n# be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state\n\
            3 web_1 1 s1 10.0.0.7 2 0 1 1 2 6 3 2 6 0 0 0 - 31001 - 0 0 - - 0\n\
            3 web_1 2 s2 127.0.0.1 0 5 1 1 3 1 0 0 14 0 0 0 - 1 - 0 0 - - 0\n\
            3 web_1 3 s3 ::1 2 4 1 1 3 1 0 0 14 0 0 0 - 80 - 0 0 - - 0\n\n";
        let servers = &read(response)["web_1"];
        assert_eq!(servers.iter().map(|server| server.is_ready).collect::<Vec<_>>(), [true, false, true]);
        assert_eq!(
            servers.iter().map(|server| server.address.map(|a| a.to_string())).collect::<Vec<_>>(),
            [Some("10.0.0.7:31001".into()), None, Some("[::1]:80".into())]
        );
        let response = "# pxname,svname,qcur,qmax,scur,smax\nweb_1,s1,1,0,2,0,,0\n\n";
        assert_eq!(
            statistics(response),
            [(("web_1".to_owned(), "s1".to_owned()), Statistics { connections: 3, accepts: None, http: None })].into()
        );
    }
}
