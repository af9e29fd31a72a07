//! A worker process of HAProxy: what it has loaded, and how it is updated without a reload.
//!
//! The state of the servers is cached, together with the [`Instances`] to which the servers of each backend were last found to
//! correspond. Only backends whose instances have changed are updated. The state of all servers is read again after
//! [`REFRESH_INTERVAL`], because others may have sent commands to HAProxy.

use crate::cli::Cli;
use crate::metrics::COMMANDS;
use crate::render::{ACME, Configuration, HOLD, Instances, successor};
use crate::servers::{self, Server, ServerId, Statistics};
use anyhow::{Context, bail};
use drover_core::decide::services::labels::InstanceProtocol;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long the cached state of the servers is used. With 30,000 servers, reading it takes tens of milliseconds in HAProxy and
/// in this process.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);

pub(crate) struct Worker {
    cli: Cli,
    pid: u32,
    /// Digest of the configuration that it has loaded.
    pub(crate) digest: String,
    /// Ports on which it listens.
    pub(crate) ports: BTreeSet<u16>,
    backends: BTreeMap<String, LoadedBackend>,
    /// The [identity](crate::Backend::identity) and the protocol of each backend, from the time when the loaded configuration was the desired one.
    identities: HashMap<String, (Option<String>, InstanceProtocol)>,
    /// When the state of all servers was last read; `None` if it must be read again.
    refreshed_at: Option<Instant>,
}

/// A backend of the loaded configuration.
struct LoadedBackend {
    servers: Vec<Server>,
    /// The instances and the waiting room to which the servers correspond; `None` if unknown.
    instances: Option<(Arc<Instances>, Option<SocketAddr>)>,
}

impl Worker {
    /// Queries the state of a worker.
    pub(crate) async fn inspect(cli: Cli, pid: u32) -> io::Result<Self> {
        let response = cli.execute(pid, &["show info", "show stat -1 1 -1"].map(str::to_owned)).await?;
        // HAProxy 3.1 and newer list a worker that is still starting, but forward no commands to it.
        if !response.lines().any(|line| line.starts_with("Pid: ")) {
            return Err(io::Error::other(response.lines().next().unwrap_or("the response is empty")));
        }
        let digest = response.lines().find_map(|line| line.strip_prefix("description: drover ")).unwrap_or_default().trim();
        let frontends = response.lines().filter_map(|line| line.split_once(",FRONTEND,"));
        let ports = frontends.filter_map(|(name, _)| name.rsplit_once('_')?.1.parse().ok()).collect::<BTreeSet<_>>();
        Ok(Self {
            cli,
            pid,
            digest: digest.to_owned(),
            ports,
            backends: BTreeMap::new(),
            identities: HashMap::new(),
            refreshed_at: None,
        })
    }

    /// Assigns the servers to the current instances. Returns whether there are too few servers. Servers with a `draining`
    /// address are not reassigned.
    ///
    /// # Errors
    /// The worker does not respond, or has not executed the commands.
    pub(crate) async fn update_instances(
        &mut self,
        desired: &Configuration,
        draining: &BTreeSet<SocketAddr>,
    ) -> anyhow::Result<bool> {
        self.refresh_servers().await?;
        let (mut commands, backends, lacks_servers) = self.changes(desired, draining);
        if commands.is_empty() {
            return Ok(lacks_servers);
        }
        COMMANDS.add([], commands.len() as u64);
        commands.extend(backends.iter().map(|backend| format!("show servers state {backend}")));
        // If the commands fail, the next call reads the state of all servers.
        let refreshed_at = self.refreshed_at.take();
        self.execute(&commands).await?;
        let (remaining, _, lacks_servers) = self.changes(desired, draining);
        if let Some(first) = remaining.first() {
            bail!("HAProxy has not executed its commands, such as: {first}");
        }
        self.refreshed_at = refreshed_at;
        Ok(lacks_servers)
    }

    /// Reads the state of all servers, if the last time was long ago. A process from before a reload only needs this: it
    /// accepts no new connections, but may still have old ones.
    ///
    /// # Errors
    /// The worker does not respond.
    pub(crate) async fn refresh_servers(&mut self) -> anyhow::Result<()> {
        if self.refreshed_at.is_none_or(|at| at.elapsed() >= REFRESH_INTERVAL) {
            self.backends.clear();
            self.execute(&["show servers state".to_owned()]).await?;
            self.refreshed_at = Some(Instant::now());
        }
        Ok(())
    }

    /// Executes commands, and stores the servers in the response.
    async fn execute(&mut self, commands: &[String]) -> anyhow::Result<()> {
        let response = self.cli.execute(self.pid, commands).await.context("HAProxy's worker does not respond")?;
        let loaded = |(name, servers)| (name, LoadedBackend { servers, instances: None });
        // The backend for ACME challenges does not belong to an app.
        self.backends.extend(servers::read(&response).into_iter().filter(|(name, _)| name != ACME).map(loaded));
        Ok(())
    }

    /// Returns the commands that assign the servers to the desired instances, the affected backends, and whether one of them
    /// lacks servers.
    fn changes(&mut self, desired: &Configuration, draining: &BTreeSet<SocketAddr>) -> (Vec<String>, Vec<String>, bool) {
        let (mut commands, mut backends, mut lacks_servers) = (Vec::new(), Vec::new(), false);
        let no_instances = Arc::default();
        // Both maps usually have the same backends, and comparing names is faster than a lookup.
        let mut next = desired.backends.iter();
        let is_loaded = self.digest == desired.digest;
        for (name, loaded) in &mut self.backends {
            let backend = match next.next() {
                Some((same, backend)) if is_loaded && same == name => Some(backend),
                _ => successor(&desired.backends, name, self.identities.get(name).and_then(|(identity, _)| identity.as_ref())),
            };
            let instances = backend.map_or(&no_instances, |backend| &backend.instances);
            let hold = backend.and_then(|backend| backend.hold);
            if loaded.instances.as_ref().is_some_and(|known| Arc::ptr_eq(&known.0, instances) && known.1 == hold) {
                continue;
            }
            let desired_protocol = backend.map(|backend| backend.protocol).unwrap_or_default();
            if is_loaded {
                self.identities.insert(name.clone(), (backend.and_then(|backend| backend.identity.clone()), desired_protocol));
            }
            let protocol = self.identities.get(name).map_or(desired_protocol, |(_, protocol)| *protocol);
            let wanted = (&**instances, protocol, backend.and_then(|backend| backend.hold_for(protocol)));
            let changes = servers::changes_of_backend(name, &loaded.servers, wanted, draining);
            lacks_servers |= changes.lacks_servers;
            if !changes.commands.is_empty() {
                commands.extend(changes.commands);
                backends.push(name.clone());
            } else if !changes.lacks_servers {
                loaded.instances = Some((Arc::clone(instances), hold));
            }
        }
        (commands, backends, lacks_servers)
    }

    /// The addresses of all servers for instances, each with the name of its backend.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = (&str, SocketAddr)> {
        let servers = self.backends.iter().flat_map(|(name, loaded)| loaded.servers.iter().map(move |server| (name, server)));
        servers.filter(|(_, server)| server.name != HOLD).filter_map(|(name, server)| Some((name.as_str(), server.address?)))
    }

    /// Closes all connections of the servers with these addresses.
    pub(crate) async fn close_connections(&self, addresses: &BTreeSet<SocketAddr>) -> io::Result<()> {
        let servers = self.backends.iter().flat_map(|(name, loaded)| loaded.servers.iter().map(move |server| (name, server)));
        let closed = servers.filter(|(_, server)| server.address.is_some_and(|address| addresses.contains(&address)));
        let commands: Vec<String> =
            closed.map(|(backend, server)| format!("shutdown sessions server {backend}/{}", server.name)).collect();
        if commands.is_empty() { Ok(()) } else { self.cli.execute(self.pid, &commands).await.map(drop) }
    }

    /// Returns the statistics of the servers with these addresses.
    pub(crate) async fn statistics(
        &self,
        addresses: &BTreeSet<SocketAddr>,
    ) -> io::Result<Vec<(Statistics, ServerId, SocketAddr)>> {
        let mut servers = Vec::new();
        for (backend, loaded) in self.backends.iter().filter(|_| !addresses.is_empty()) {
            let located =
                loaded.servers.iter().filter_map(|server| Some((server, server.address.filter(|at| addresses.contains(at))?)));
            servers.extend(located.map(|(server, address)| ((backend.clone(), server.name.clone()), address)));
        }
        let backends: BTreeSet<&String> = servers.iter().map(|((backend, _), _)| backend).collect();
        if backends.is_empty() {
            return Ok(Vec::new());
        }
        let commands: Vec<String> = backends.into_iter().map(|backend| format!("show stat {backend} 4 -1")).collect();
        let statistics = servers::statistics(&self.cli.execute(self.pid, &commands).await?);
        Ok(servers.into_iter().filter_map(|(server, address)| Some((*statistics.get(&server)?, server, address))).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::EdgeConfig;
    use crate::render::{NodeConditions, render};
    use drover_core::decide::services::{InstanceState, Service, ServiceInstance, ServicePort, Services};
    use drover_core::model::ids::{AppId, TaskId};
    use std::sync::Mutex;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::UnixListener;

    /// Address and readiness of each server, by backend and name.
    type Servers = BTreeMap<(String, String), (SocketAddr, bool)>;

    /// Simulates the servers of HAProxy's master process, and records the commands.
    #[derive(Default)]
    struct Haproxy {
        servers: Mutex<Servers>,
        commands: Mutex<Vec<String>>,
    }

    impl Haproxy {
        fn response(&self, command: &str) -> String {
            let mut servers = self.servers.lock().unwrap();
            let words: Vec<&str> = command.split(' ').collect();
            let mut set = |server: &str, change: &dyn Fn(&mut (SocketAddr, bool))| {
                let (backend, name) = server.split_once('/').unwrap();
                change(servers.get_mut(&(backend.to_owned(), name.to_owned())).unwrap());
            };
            match words[..] {
                ["set", "server", server, "addr", address, "port", port] => {
                    set(server, &|server| server.0 = format!("{address}:{port}").parse().unwrap());
                }
                ["set", "server", server, "state", state] => set(server, &|server| server.1 = state == "ready"),
                ["show", "servers", "state", ref only @ ..] => {
                    let shown = servers.iter().filter(|((backend, _), _)| only.first().is_none_or(|only| only == backend));
                    let line = |((backend, name), (at, is_ready)): (&(String, String), &(SocketAddr, bool))| {
                        let admin = if *is_ready { 0 } else { 1 };
                        format!("3 {backend} 1 {name} {} 2 {admin} 1 1 2 6 3 2 6 0 0 0 - {} - 0 0 - - 0\n", at.ip(), at.port())
                    };
                    return shown.map(line).collect();
                }
                ["show", "info"] => return "Pid: 7\n".to_owned(),
                _ => {}
            }
            String::new()
        }

        async fn serve(&self, listener: UnixListener) {
            loop {
                let (mut stream, _) = listener.accept().await.unwrap();
                let mut text = String::new();
                stream.read_to_string(&mut text).await.unwrap();
                let commands: Vec<String> = text.lines().skip(1).map(str::to_owned).collect();
                let response: String = commands.iter().map(|command| self.response(command)).collect();
                self.commands.lock().unwrap().extend(commands);
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        }
    }

    /// The backends of `/a` and `/b`, whose instances have these ports.
    fn backends(ports: [&[u16]; 2]) -> Configuration {
        let mut services = Services::default();
        for (at, ports) in ports.into_iter().enumerate() {
            let mut service = Service::default();
            service.definition.labels.insert("HAPROXY_GROUP".to_owned(), "x".to_owned());
            let (port, labels) = (10_000 + u16::try_from(at).unwrap(), BTreeMap::new());
            service.definition.ports.push(ServicePort {
                port,
                name: None,
                tcp: true,
                udp: false,
                has_http_check: false,
                labels,
            });
            let instance = |port: &u16| {
                let instance = ServiceInstance::new([10, 0, 0, 7].into(), vec![*port], InstanceState::Ready);
                (TaskId::new(port.to_string()), instance)
            };
            service.instances = ports.iter().map(instance).collect();
            services.apps.insert(AppId::parse(["/a", "/b"][at]).unwrap(), Arc::new(service));
        }
        render(&services, &EdgeConfig::default(), &NodeConditions::default())
    }

    #[tokio::test]
    async fn only_changed_backends_are_updated_and_foreign_changes_reverted() {
        let directory = tempfile::tempdir().unwrap();
        let cli = Cli { socket: directory.path().join("master.sock") };
        let haproxy = Arc::new(Haproxy::default());
        let server =
            |backend: &str, name: &str| ((backend.to_owned(), name.to_owned()), (SocketAddr::from(([127, 0, 0, 1], 1)), false));
        let servers = ["a_10000", "b_10001"].into_iter().flat_map(|backend| ["s1", "s2"].map(|name| server(backend, name)));
        *haproxy.servers.lock().unwrap() = servers.collect();
        let (listener, server) = (UnixListener::bind(&cli.socket).unwrap(), haproxy.clone());
        tokio::spawn(async move { server.serve(listener).await });
        let mut worker = Worker::inspect(cli, 7).await.unwrap();
        let commands = || std::mem::take(&mut *haproxy.commands.lock().unwrap());
        let serves = |backend: &str, port: u16| {
            let servers = haproxy.servers.lock().unwrap();
            servers.iter().any(|((of, _), (at, is_ready))| of == backend && at.port() == port && *is_ready)
        };

        let desired = backends([&[1], &[2]]);
        assert!(!worker.update_instances(&desired, &BTreeSet::new()).await.unwrap());
        assert!(serves("a_10000", 1) && serves("b_10001", 2));
        commands();
        worker.update_instances(&desired, &BTreeSet::new()).await.unwrap();
        assert_eq!(commands(), [""; 0], "nothing has changed");

        let mut desired = desired;
        desired.backends.insert("a_10000".to_owned(), backends([&[1, 3], &[]]).backends.remove("a_10000").unwrap());
        worker.update_instances(&desired, &BTreeSet::new()).await.unwrap();
        let expected =
            ["set server a_10000/s2 addr 10.0.0.7 port 3", "set server a_10000/s2 state ready", "show servers state a_10000"];
        assert_eq!(commands(), expected);

        haproxy.response("set server b_10001/s1 state maint");
        worker.refreshed_at = Instant::now().checked_sub(REFRESH_INTERVAL);
        worker.update_instances(&desired, &BTreeSet::new()).await.unwrap();
        assert!(serves("b_10001", 2));
        desired.backends.insert("a_10000".to_owned(), backends([&[1, 3, 4], &[]]).backends.remove("a_10000").unwrap());
        for _ in 0..2 {
            assert!(worker.update_instances(&desired, &BTreeSet::new()).await.unwrap(), "there are two servers");
        }
    }
}
