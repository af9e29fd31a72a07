//! Connects containers to the node's bridge, with the reference plugins of the Container Network Interface (CNI): `bridge` with
//! `host-local` gives a container its interface and its address, and `portmap` publishes its ports.
//!
//! The interface ends with the container. Its address and its ports stay until [`disconnect_stopped`], so a [`Connection`] is
//! recorded before the plugins run. All of that is in `/run` or in the kernel, and ends with a reboot.

use super::files::read_json;
use anyhow::{Context, ensure};
use drover_agent::{CONNECTIONS, NodeBridge, of_stopped_containers};
use drover_core::model::tasks::container::PortMapping;
use drover_core::node::unit::container_directory;
use drover_files::Durability;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::net::Ipv4Addr;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

/// The name of the bridge, and that of its network in CNI.
const BRIDGE: &str = "drover0";

/// How long a unit waits for others that publish ports.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);

/// The shortest and the longest time between two looks at the rules. Between them, it is that multiple of the time that a look takes.
const HEAL_INTERVAL: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(30));
const HEAL_SPACING: u32 = 20;

/// Number of containers that are disconnected at a time. Most of that time is spent waiting for the kernel.
const DISCONNECTS_AT_ONCE: usize = 8;

/// What the plugins get to make a connection, and again to remove it.
#[derive(Debug, Serialize, Deserialize)]
struct Connection {
    /// The plugins allow fewer characters than the name of a container has.
    id: uuid::Uuid,
    bridge: NodeBridge,
    ports: Vec<PublishedPort>,
}

/// An entry of the `portMappings` of CNI.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct PublishedPort {
    host_port: u16,
    container_port: u16,
    protocol: String,
}

/// Connects the container `name`, whose network is at the path `namespace`, and returns its address.
pub(super) fn connect(bridge: &NodeBridge, name: &str, namespace: &str, mappings: &[PortMapping]) -> anyhow::Result<Ipv4Addr> {
    let ports = mappings.iter().flat_map(|mapping| {
        let PortMapping { host_port, container_port, .. } = *mapping;
        mapping.protocols().map(move |protocol| PublishedPort { host_port, container_port, protocol: protocol.to_owned() })
    });
    let connection = Connection { id: uuid::Uuid::new_v4(), bridge: bridge.clone(), ports: ports.collect() };
    fs::create_dir_all(CONNECTIONS)?;
    // The ports now belong to this task, and the older rule for a port would win. A unit that was started again has the same name.
    for entry in fs::read_dir(CONNECTIONS)? {
        let path = entry?.path();
        if path.ends_with(name) || read_json::<Connection>(&path).is_ok_and(|other| other.shares_port_with(&connection)) {
            disconnect(Some(bridge), &path, None)?;
        }
    }
    // In the unit's own directory, which is on the same file system and does not outlive it.
    let draft = container_directory(name).join("connection");
    let text = serde_json::to_vec(&connection)?;
    drover_files::replace(&Path::new(CONNECTIONS).join(name), &draft, 0o666, Durability::Unsynced, &text)?;
    // Keeps `heal` from publishing the same ports.
    let record = File::open(Path::new(CONNECTIONS).join(name))?;
    record.lock()?;
    configure_firewall(bridge)?;

    let result = connection.call("ADD", namespace, connection.bridge_config())?;
    let address = result["ips"][0]["address"].as_str().and_then(|text| text.split('/').next()?.parse().ok());
    let address = address.context("the CNI plugin bridge returned no address")?;
    let mut portmap = connection.portmap_config();
    portmap["prevResult"] = result;
    let _turn = wait_for_turn();
    connection.call("ADD", namespace, portmap)?;
    Ok(address)
}

/// Restores what a reload of the firewall has removed, and reports a firewall that cuts containers off, until the bridge has none.
pub(super) fn heal(bridge: &NodeBridge) -> anyhow::Result<()> {
    loop {
        let started_at = Instant::now();
        let names: Vec<_> = fs::read_dir(CONNECTIONS)?.filter_map(|entry| entry.ok()?.file_name().into_string().ok()).collect();
        if names.is_empty() {
            drover_network::inspect_bridge(None);
            return Ok(());
        }
        configure_firewall(bridge)?;
        drover_network::inspect_bridge(Some(BRIDGE));
        // It fails without that chain.
        let rules = iptables(bridge, "--table nat --list-rules CNI-HOSTPORT-DNAT").unwrap_or_default();
        let pause = (started_at.elapsed() * HEAL_SPACING).clamp(HEAL_INTERVAL.0, HEAL_INTERVAL.1);
        for name in names {
            if let Err(error) = publish_again(bridge, &name, &rules) {
                eprintln!("cannot publish the ports of {name}, trying again: {error:#}");
            }
        }
        thread::sleep(pause);
    }
}

/// Publishes the ports of a running container unless `rules` has them.
fn publish_again(bridge: &NodeBridge, name: &str, rules: &str) -> anyhow::Result<()> {
    let path = Path::new(CONNECTIONS).join(name);
    let Ok(file) = File::open(&path) else { return Ok(()) };
    if file.try_lock().is_err() || file.metadata()?.nlink() == 0 || !container_directory(name).exists() {
        return Ok(());
    }
    let connection = Connection { bridge: bridge.clone(), ..read_json(&path)? };
    let id = connection.id.to_string();
    if connection.ports.is_empty() || rules.contains(&id) {
        return Ok(());
    }
    // `host-local` has a file for each address, which starts with the id.
    let mut leases = Path::new(CONNECTIONS).with_file_name("addresses").join(BRIDGE).read_dir()?.flatten();
    let Some(lease) = leases.find(|lease| fs::read_to_string(lease.path()).is_ok_and(|text| text.starts_with(&id))) else {
        return Ok(());
    };
    let prefix = bridge.settings.subnet.rsplit('/').next().unwrap_or_default();
    let address = format!("{}/{prefix}", lease.file_name().display());
    let mut portmap = connection.portmap_config();
    portmap["prevResult"] = json!({ "cniVersion": "1.0.0", "ips": [{ "address": address }] });
    let _turn = wait_for_turn();
    // The plugin requires a namespace, but does not enter it.
    connection.call("ADD", "/nonexistent", portmap).map(drop)
}

fn iptables(bridge: &NodeBridge, arguments: &str) -> anyhow::Result<String> {
    let output = Command::new(&bridge.iptables).env_clear().arg("--wait").args(arguments.split(' ')).output()?;
    ensure!(output.status.success(), "iptables {arguments}: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Waits until no other unit publishes ports. Many at once take twice the work, and add the plugin's shared rules several times.
/// It only saves work, so the wait is limited: the holder has the limits of its task, and may be slow.
fn wait_for_turn() -> Option<File> {
    let file = File::create(Path::new(CONNECTIONS).with_file_name("turn")).ok()?;
    let (sender, receiver) = mpsc::channel();
    thread::Builder::new().spawn(move || file.lock().map(|()| sender.send(file).ok())).ok()?;
    receiver.recv_timeout(TURN_TIMEOUT).ok()
}

/// Closes the ports and releases the addresses of all containers whose unit has stopped. One failure does not keep the others.
pub(super) fn disconnect_stopped(bridge: Option<&NodeBridge>) -> anyhow::Result<()> {
    let disconnect_all = |names: &[String]| {
        let disconnect = |name: &String| {
            disconnect(bridge, &Path::new(CONNECTIONS).join(name), Some(name))
                .with_context(|| format!("cannot disconnect {name}"))
        };
        names.iter().map(disconnect).collect::<Vec<_>>()
    };
    let names: Vec<String> = of_stopped_containers(Path::new(CONNECTIONS)).collect();
    thread::scope(|scope| {
        let parts = names.chunks(names.len().div_ceil(DISCONNECTS_AT_ONCE).max(1));
        let threads: Vec<_> = parts.map(|part| scope.spawn(|| disconnect_all(part))).collect();
        threads.into_iter().flat_map(|thread| thread.join().expect("it does not panic")).collect()
    })
}

/// Removes the connection that a file describes, unless another unit has done that, or the container `stopped` has been restarted.
///
/// The programs of the node's present `bridge` are preferred, because those that made the connection may have been removed.
fn disconnect(bridge: Option<&NodeBridge>, path: &Path, stopped: Option<&str>) -> anyhow::Result<()> {
    let file = match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        opened => opened?,
    };
    file.lock()?;
    if file.metadata()?.nlink() == 0 || stopped.is_some_and(|name| container_directory(name).exists()) {
        return Ok(());
    }
    let mut connection: Connection = read_json(path)?;
    if let Some(bridge) = bridge {
        connection.bridge = NodeBridge { settings: connection.bridge.settings, ..bridge.clone() };
    }
    connection.call("DEL", "", connection.portmap_config())?;
    connection.call("DEL", "", connection.bridge_config())?;
    Ok(fs::remove_file(path)?)
}

/// Adds the rules of the bridge that are missing, for example after the firewall was reloaded. Containers can connect to
/// everything but the node's loopback addresses, and other machines only to published ports.
///
/// The plugin could masquerade each container itself, but cannot remove that rule after the container has ended.
fn configure_firewall(bridge: &NodeBridge) -> anyhow::Result<()> {
    const WANTED: &str = "--ctstate DNAT,ESTABLISHED,RELATED";
    let iptables = |arguments: String| iptables(bridge, &arguments).map(drop);
    // What drops comes before the administrator's rules, and what accepts after them.
    let rules = [
        // `portmap` has the node route these addresses on the bridge, so that published ports work on 127.0.0.1.
        ("raw", "--insert", format!("PREROUTING -i {BRIDGE} -d 127.0.0.0/8 -j DROP")),
        ("raw", "--insert", format!("PREROUTING -i {BRIDGE} -s 127.0.0.0/8 -j DROP")),
        ("filter", "--insert", format!("FORWARD ! -i {BRIDGE} -o {BRIDGE} -m conntrack ! {WANTED} -j DROP")),
        ("filter", "--append", format!("FORWARD -i {BRIDGE} -j ACCEPT")),
        ("filter", "--append", format!("FORWARD -o {BRIDGE} -m conntrack {WANTED} -j ACCEPT")),
        ("nat", "--append", format!("POSTROUTING -s {} ! -o {BRIDGE} -j MASQUERADE", bridge.settings.subnet)),
    ];
    let is_missing = |(table, _, rule): &&(&str, &str, String)| iptables(format!("--table {table} --check {rule}")).is_err();
    // Usually no lock is needed. Its holder has the limits of its task, and may be slow.
    if !rules.iter().any(|rule| is_missing(&rule)) {
        return Ok(());
    }
    let lock = File::create(Path::new(CONNECTIONS).with_file_name("lock"))?;
    lock.lock()?;
    // The plugin turns forwarding on. That must not make the node a router between its other networks.
    let was_no_router = Path::new(CONNECTIONS).with_file_name("was-no-router");
    if fs::read_to_string("/proc/sys/net/ipv4/ip_forward")?.trim() == "0" {
        fs::write(&was_no_router, "")?;
    }
    if was_no_router.exists() {
        iptables("--policy FORWARD DROP".to_owned())?;
    }
    rules.iter().filter(is_missing).try_for_each(|(table, add, rule)| iptables(format!("--table {table} {add} {rule}")))
}

impl Connection {
    fn shares_port_with(&self, other: &Self) -> bool {
        let is_same = |a: &PublishedPort, b: &PublishedPort| a.host_port == b.host_port && a.protocol == b.protocol;
        self.ports.iter().any(|own| other.ports.iter().any(|port| is_same(own, port)))
    }

    fn bridge_config(&self) -> Value {
        let settings = &self.bridge.settings;
        let ipam = json!({
            "type": "host-local",
            "ranges": [[{ "subnet": settings.subnet }]],
            "dataDir": Path::new(CONNECTIONS).with_file_name("addresses"),
        });
        // In hairpin mode a container can reach its own published ports.
        json!({ "type": "bridge", "bridge": BRIDGE, "isDefaultGateway": true, "hairpinMode": true, "mtu": settings.mtu, "ipam": ipam })
    }

    fn portmap_config(&self) -> Value {
        json!({ "type": "portmap", "runtimeConfig": { "portMappings": self.ports } })
    }

    /// Runs the plugin that `config` names, and returns its result.
    fn call(&self, command: &str, namespace: &str, mut config: Value) -> anyhow::Result<Value> {
        let plugin = config["type"].as_str().unwrap_or_default().to_owned();
        config["cniVersion"] = "1.0.0".into();
        config["name"] = BRIDGE.into();
        let mut child = Command::new(self.bridge.plugins.join(&plugin))
            .env_clear()
            .envs([("CNI_COMMAND", command), ("CNI_NETNS", namespace), ("CNI_IFNAME", "eth0")])
            .env("CNI_CONTAINERID", self.id.to_string())
            .env("CNI_PATH", &self.bridge.plugins)
            .env("PATH", self.bridge.iptables.parent().unwrap_or(Path::new("/")))
            // Its threads count for the limit of the task.
            .env("GOMAXPROCS", "1")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .with_context(|| format!("cannot start the CNI plugin {plugin}"))?;
        match child.stdin.take().expect("it is a pipe").write_all(config.to_string().as_bytes()) {
            Err(error) if error.kind() != ErrorKind::BrokenPipe => return Err(error.into()),
            _ => {}
        }
        let output = child.wait_with_output()?;
        let result: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        let why = result["msg"].as_str().map_or_else(|| output.status.to_string(), str::to_owned);
        ensure!(output.status.success(), "the CNI plugin {plugin} failed: {why}");
        Ok(result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The release that disconnects a container may be later than the one that connected it.
    #[test]
    fn the_record_of_a_connection_can_be_read() {
        let settings = json!({ "subnet": "10.9.0.0/24", "mtu": 1500, "name_servers": [] });
        let ports = json!([{ "hostPort": 31000, "containerPort": 80, "protocol": "tcp" }]);
        let bridge = json!({ "plugins": "/usr/lib/cni", "iptables": "/usr/sbin/iptables", "settings": settings });
        let connection: Connection =
            serde_json::from_value(json!({ "id": uuid::Uuid::nil(), "bridge": bridge, "ports": ports })).unwrap();
        assert_eq!(connection.portmap_config()["runtimeConfig"]["portMappings"], ports);
        assert_eq!(connection.bridge_config()["ipam"]["ranges"][0][0]["subnet"], "10.9.0.0/24");
    }
}
