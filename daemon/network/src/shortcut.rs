//! A shortcut for TCP between the tunnel and the tasks. It saves the routing, tracking and filtering in the router, as a flowtable would,
//! which not every kernel has. Without it, packets are only slower.
//!
//! It is for the packets between a task and the addresses on other nodes that the task may reach. The [rules](crate::rules) accept these
//! in both directions whatever the tracking knows, so it does no harm that the tracking forgets such a connection after a minute. Packets
//! with SYN, FIN or RST take the long way, so the shortcut may lag behind the plan without permitting a new connection.

use crate::error::Error;
use crate::namespace::{Namespace, set};
use crate::plan::{Plan, TUNNEL_LINK, link_name};
use crate::programs::attempt;
use crate::rules::identifier;
use crate::surroundings::{Link, read_links};
use crate::table::{Set, Table};
use std::collections::BTreeMap;
use std::mem::{replace, take};
use std::time::Instant;

const TABLE: &str = "netdev drover";

/// The other fragments of a packet have no TCP header, and would wait for the first in vain. `ip protocol` is faster than the test that
/// `tcp` implies.
const IS_ORDINARY: &str = "ip protocol tcp tcp flags & (syn | fin | rst) == 0 ip frag-off & 0x3fff == 0";

/// The pause after an update, as a multiple of the time that it took.
const SPACING: u32 = 20;

/// The table refers to the links by their indexes, so it is removed before one of them can be replaced. An inspection brings it back.
#[derive(Debug)]
pub(crate) struct Shortcut {
    loaded: Option<Table>,
    /// Also true if an earlier process may have left the table.
    may_exist: bool,
    /// Whether the plan or the links have changed since the last update.
    pub(crate) is_outdated: bool,
    pause_end: Instant,
    has_failed: bool,
}

impl Shortcut {
    pub(crate) fn new() -> Self {
        Self { loaded: None, may_exist: true, is_outdated: true, pause_end: Instant::now(), has_failed: false }
    }

    pub(crate) fn remove(&mut self, router: &Namespace) -> Result<(), Error> {
        if self.may_exist {
            // It fails if there is no such table, or the kernel has no such family. The next update replaces a table that stays.
            router.enter(&mut || attempt("nft", &["delete", "table", TABLE], "").map(drop))?;
        }
        (self.loaded, self.may_exist, self.is_outdated) = (None, false, true);
        Ok(())
    }

    /// After an error, it waits for the next change. Of several errors in a row, it returns the first.
    pub(crate) fn update(&mut self, router: &Namespace, plan: &Plan) -> Result<(), Error> {
        let started_at = Instant::now();
        if started_at < self.pause_end || !take(&mut self.is_outdated) {
            return Ok(());
        }
        let result = router.enter(&mut || {
            let Some(table) = table(plan, &read_links()?) else { return Ok(()) };
            // Otherwise the tracking would ignore the end of a connection whose middle it has missed.
            set("netfilter/nf_conntrack_tcp_be_liberal", "1")?;
            self.may_exist = true;
            table.load(&mut self.loaded).map(drop)
        });
        self.pause_end = Instant::now() + started_at.elapsed() * SPACING;
        if replace(&mut self.has_failed, result.is_err()) { Ok(()) } else { result }
    }
}

/// `None`: there is no tunnel.
fn table(plan: &Plan, links: &[Link]) -> Option<Table> {
    let mtus: BTreeMap<&str, u32> = links.iter().map(|link| (link.ifname.as_str(), link.mtu)).collect();
    let mtu = mtus.get(TUNNEL_LINK)?;
    let hook = |link: &str| format!("type filter hook ingress device \"{link}\" priority 0");
    let forward = |link: &str| format!("fwd ip to ip daddr device \"{link}\"");
    let mut table = Table::new(TABLE);
    let mut tasks = Set { element_type: "ipv4_addr : verdict", ..Set::default() };
    for task in plan.tasks.values() {
        let (address, link) = (task.address, link_name(task.address));
        // Only the long way tells a sender that its packet is too large.
        if mtus.get(link.as_str()) != Some(mtu) {
            continue;
        }
        let (mut outward, mut inward) = (Vec::new(), Vec::new());
        for (audience, addresses) in task.audiences.iter().filter_map(|audience| plan.reachable.get_key_value(audience)) {
            let name = identifier("for", &[audience]);
            outward.push(format!("ip saddr {address} {IS_ORDINARY} ip daddr @{name} {}", forward(TUNNEL_LINK)));
            inward.push(format!("ip saddr @{name} {}", forward(&link)));
            let remote = addresses.iter().filter(|address| !plan.subnet.0.contains(*address));
            table.sets.entry(name).or_insert_with(|| Set::of_addresses(remote));
        }
        table.add_chain(&format!("from_{link}"), Some(&hook(&link)), outward);
        table.add_chain(&format!("to_{link}"), None, inward);
        tasks.elements.insert(format!("{address} : goto to_{link}"));
    }
    table.sets.insert("tasks".to_owned(), tasks);
    table.add_chain("from_tunnel", Some(&hook(TUNNEL_LINK)), vec![format!("{IS_ORDINARY} ip daddr vmap @tasks")]);
    Some(table)
}
