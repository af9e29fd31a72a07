//! The WireGuard link of the router, its key and its peers.

use crate::error::{Error, cannot};
use crate::namespace::{Namespace, has_link};
use crate::plan::{Plan, ROUTER_NAMESPACE, TUNNEL_LINK};
use crate::programs::{find_program, ip, run};
use crate::surroundings::read_links;
use drover_files::Durability;
use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Keeps the command line of `wg` far below the kernel's limit.
const PEERS_PER_CALL: usize = 500;

/// How long after it has added a peer the node [greets](Tunnel::greet) it.
const GREETING_DELAY: Duration = Duration::from_millis(250);

/// The same for the one of two nodes that has the higher subnet. Both learn of each other at about the same time, and two handshakes that
/// cross are both lost.
const LATE_GREETING_DELAY: Duration = Duration::from_millis(750);

/// When that node looks whether they have crossed all the same, because it has learnt of the other sooner, or a task was quick.
const CHECK_DELAY: Duration = Duration::from_millis(1250);

#[derive(Debug)]
pub(crate) struct Tunnel {
    key_file: PathBuf,
    /// See [`Status::needs_wireguard_go`](crate::Status::needs_wireguard_go).
    pub(crate) needs_wireguard_go: bool,
    /// `None`: unknown.
    applied: Option<Applied>,
    /// When to greet each new peer.
    greetings: BTreeMap<String, Instant>,
    /// When to [check](Tunnel::repeat_crossed) the handshake with each new peer of a lower subnet.
    checks: BTreeMap<String, Instant>,
}

/// What the link has been given.
#[derive(Debug)]
struct Applied {
    port: u16,
    mtu: u16,
    peers: Peers,
}

/// The arguments of `wg set` for each key.
type Peers = BTreeMap<String, String>;

impl Tunnel {
    pub(crate) fn new(key_file: &Path) -> Self {
        Self {
            key_file: key_file.to_owned(),
            needs_wireguard_go: false,
            applied: None,
            greetings: BTreeMap::new(),
            checks: BTreeMap::new(),
        }
    }

    /// Whether wireguard-go has made a link that is not in the router yet.
    pub(crate) fn has_new_link(&self) -> bool {
        self.needs_wireguard_go && has_link(TUNNEL_LINK)
    }

    /// Whether wireguard-go has not made its link yet.
    pub(crate) fn is_waiting(&self) -> bool {
        self.needs_wireguard_go && self.applied.is_none()
    }

    pub(crate) fn is_applied(&self) -> bool {
        self.applied.is_some()
    }

    /// Notices that the link has gone, as it does when wireguard-go stops.
    pub(crate) fn inspect(&mut self, router: &Namespace) -> Result<(), Error> {
        router.enter(&mut || {
            self.applied.take_if(|_| !has_link(TUNNEL_LINK));
            Ok(())
        })
    }

    pub(crate) fn apply(&mut self, router: &Namespace, plan: &Plan, port: u16, mtu: u16) -> Result<(), Error> {
        let before = match self.applied.take() {
            Some(applied) if (applied.port, applied.mtu) == (port, mtu) => applied.peers,
            _ => self.set_up(router, plan, port, mtu)?,
        };
        let peers = wanted_peers(plan);
        set_peers(router, &changes(&before, &peers))?;
        for (subnet, peer) in plan.usable_peers() {
            if let Some(key) = peer.public_key.as_ref().filter(|key| !before.contains_key(*key)) {
                let delay = if plan.subnet > *subnet { LATE_GREETING_DELAY } else { GREETING_DELAY };
                self.greetings.insert(key.clone(), Instant::now() + delay);
                if plan.subnet > *subnet {
                    self.checks.insert(key.clone(), Instant::now() + CHECK_DELAY);
                }
            }
        }
        // Keepalives start handshakes too, and a greeting would turn them off.
        for pending in [&mut self.greetings, &mut self.checks] {
            pending.retain(|key, _| peers.contains_key(key) && !plan.is_behind_nat);
        }
        self.applied = Some(Applied { port, mtu, peers });
        Ok(())
    }

    pub(crate) fn next_greeting(&self) -> Option<Instant> {
        self.greetings.values().chain(self.checks.values()).min().copied()
    }

    /// Starts a handshake with the new peers that are due. One that was quicker to learn of this node may have sent its own in vain, and
    /// would repeat it only after 5 s. WireGuard sends a packet when its keepalives are turned on.
    pub(crate) fn greet(&mut self, router: &Namespace) -> Result<(), Error> {
        let now = Instant::now();
        self.repeat_crossed(router, now)?;
        let due = self.greetings.extract_if(.., |_, at| *at <= now).filter(|_| self.applied.is_some());
        let greetings = due.map(|(key, _)| format!("peer {key} persistent-keepalive 25 peer {key} persistent-keepalive off"));
        set_peers(router, &greetings.collect::<Vec<_>>())
    }

    /// Greets the peers again whose handshake has arrived, but has made no session. Both nodes would wait for 5 s, and WireGuard only
    /// forgets that with the peer.
    fn repeat_crossed(&mut self, router: &Namespace, now: Instant) -> Result<(), Error> {
        let due: BTreeMap<_, _> = self.checks.extract_if(.., |_, at| *at <= now).collect();
        let Some(applied) = self.applied.as_ref().filter(|_| !due.is_empty()) else { return Ok(()) };
        let mut again = Vec::new();
        router.enter(&mut || {
            for line in run("wg", &["show", TUNNEL_LINK, "dump"], "")?.lines() {
                if let [key, _, _, _, handshake, received, ..] = line.split('\t').collect::<Vec<_>>()[..]
                    && (due.contains_key(key) && handshake == "0" && received != "0")
                    && let Some(settings) = applied.peers.get(key)
                {
                    again.push(format!("peer {key} remove peer {key} {settings}"));
                    self.greetings.insert(key.to_owned(), now);
                }
            }
            Ok(())
        })?;
        // After an error, the next inspection sets all peers again.
        set_peers(router, &again).inspect_err(|_| self.applied = None)
    }

    pub(crate) fn remove(&mut self, router: &Namespace) -> Result<(), Error> {
        (self.applied, self.needs_wireguard_go) = (None, false);
        remove_link(router)
    }

    /// Gives the router its link, and returns the peers that it has. A link that exists keeps its sessions.
    fn set_up(&mut self, router: &Namespace, plan: &Plan, port: u16, mtu: u16) -> Result<Peers, Error> {
        let mut is_in_router = false;
        router.enter(&mut || {
            is_in_router = has_link(TUNNEL_LINK);
            Ok(())
        })?;
        if !is_in_router {
            self.create()?;
            ip(&format!("link set {TUNNEL_LINK} mtu {mtu}\nlink set {TUNNEL_LINK} netns {ROUTER_NAMESPACE}\n"))?;
        }
        let mut peers = Peers::new();
        router.enter(&mut || {
            self.needs_wireguard_go = read_links()?.iter().any(|link| link.ifname == TUNNEL_LINK && link.kind() == "tun");
            // Ubuntu's AppArmor profile lets wg open no file outside /etc/wireguard. wg-quick uses a pipe too.
            let key = fs::read_to_string(&self.key_file).map_err(cannot(&format!("read {}", self.key_file.display())))?;
            run("wg", &["set", TUNNEL_LINK, "private-key", "/dev/stdin"], &key)?;
            let port = port.to_string();
            let listen = || {
                ip(&format!("link set {TUNNEL_LINK} mtu {mtu} up\n"))?;
                // wireguard-go would open its socket again.
                if run("wg", &["show", TUNNEL_LINK, "listen-port"], "")?.trim() != port {
                    run("wg", &["set", TUNNEL_LINK, "listen-port", &port], "")?;
                }
                Ok(())
            };
            listen().map_err(|error: Error| {
                Error::Problem(format!(
                    "WireGuard cannot use the UDP port {port}: free it, or set another `port` in [master.network] ({error})"
                ))
            })?;
            ip(&format!("route replace {} dev {TUNNEL_LINK} src {} metric 1\n", plan.range, plan.subnet.router()))?;
            peers =
                run("wg", &["show", TUNNEL_LINK, "peers"], "")?.lines().map(|key| (key.to_owned(), String::new())).collect();
            Ok(())
        })?;
        Ok(peers)
    }

    /// Makes the link in the node's namespace, or finds that of wireguard-go there.
    fn create(&mut self) -> Result<(), Error> {
        if !has_link(TUNNEL_LINK) {
            self.needs_wireguard_go = ip(&format!("link add {TUNNEL_LINK} type wireguard\n")).is_err();
        }
        // wireguard-go looks for its link in its own namespace until it responds.
        if has_link(TUNNEL_LINK) && run("wg", &["show", TUNNEL_LINK, "peers"], "").is_ok() {
            return Ok(());
        }
        self.needs_wireguard_go = true;
        Err(Error::Problem(match find_program("wireguard-go") {
            Some(_) => "the kernel has no WireGuard, and wireguard-go does not run yet".to_owned(),
            None => "the kernel has no WireGuard: load its module, or install wireguard-go".to_owned(),
        }))
    }
}

/// `peers`: the arguments of `wg set` for each.
fn set_peers(router: &Namespace, peers: &[String]) -> Result<(), Error> {
    peers.chunks(PEERS_PER_CALL).try_for_each(|peers| {
        let arguments: Vec<&str> =
            ["set", TUNNEL_LINK].into_iter().chain(peers.iter().flat_map(|peer| peer.split(' '))).collect();
        router.enter(&mut || run("wg", &arguments, "").map(drop))
    })
}

pub(crate) fn remove_link(router: &Namespace) -> Result<(), Error> {
    router.enter(&mut || if has_link(TUNNEL_LINK) { ip(&format!("link delete {TUNNEL_LINK}\n")).map(drop) } else { Ok(()) })
}

/// Returns the public key for the private one in `file`, which it makes if there is none.
pub(crate) fn public_key(file: &Path) -> Result<String, Error> {
    let private = match fs::read_to_string(file) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let (key, draft) = (run("wg", &["genkey"], "")?, file.with_extension("new"));
            drover_files::replace(file, &draft, 0o600, Durability::Content, key.as_bytes())
                .map_err(cannot(&format!("write {}", file.display())))?;
            key
        }
        read => read.map_err(cannot(&format!("read {}", file.display())))?,
    };
    let corrupt =
        |error| Error::Problem(format!("{} is no key: remove it, and the node makes another ({error})", file.display()));
    Ok(run("wg", &["pubkey"], &private).map_err(corrupt)?.trim().to_owned())
}

fn wanted_peers(plan: &Plan) -> Peers {
    // Peers send to the address and port from which they last got a packet, so its translation must not expire.
    let keepalive = if plan.is_behind_nat { "25" } else { "off" };
    let peers = plan.usable_peers().filter_map(|(subnet, peer)| {
        let key = peer.public_key.clone().filter(|key| is_key(key))?;
        Some((key, format!("endpoint {} allowed-ips {subnet} persistent-keepalive {keepalive}", peer.endpoint)))
    });
    peers.collect()
}

/// The arguments of `wg set` for each peer that differs.
fn changes(before: &Peers, after: &Peers) -> Vec<String> {
    let removed = before.keys().filter(|key| !after.contains_key(*key)).map(|key| format!("peer {key} remove"));
    let changed = after.iter().filter(|(key, settings)| before.get(*key) != Some(settings));
    removed.chain(changed.map(|(key, settings)| format!("peer {key} {settings}"))).collect()
}

/// Whether `text` is 32 bytes in base64. The last digit has two bits that must be 0.
fn is_key(text: &str) -> bool {
    let is_digit = |byte: &u8| byte.is_ascii_alphanumeric() || b"+/".contains(byte);
    matches!(text.as_bytes(), [digits @ .., last, b'='] if digits.len() == 42 && digits.iter().all(is_digit) && b"AEIMQUYcgkosw048".contains(last))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_that_joins_a_thousand_others_is_one_change() {
        let peers = |count| (0..count).map(|number| (format!("key{number}"), format!("endpoint {number}"))).collect::<Peers>();
        assert_eq!(changes(&peers(1000), &peers(1001)), ["peer key1000 endpoint 1000"]);
        assert_eq!(changes(&peers(1001), &peers(1000)), ["peer key1000 remove"]);
    }
}
