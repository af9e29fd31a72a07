//! A shortcut between the tunnel and the tasks for the packets of open TCP connections. It saves their routing, tracking and filtering in
//! the router, as a flowtable would, which not every kernel has.
//!
//! It allows nothing that the [rules](crate::rules) forbid: they accept all that the tunnel delivers, and the replies. So a packet from the
//! tunnel opens the shortcut for its connection, in both directions. Without the shortcut, packets are only slower.

use crate::error::Error;
use crate::namespace::{Namespace, set};
use crate::plan::TUNNEL_LINK;
use crate::programs::{attempt, nft};
use crate::surroundings::read_links;
use crate::task_links::address_of;
use std::mem::take;
use std::net::Ipv4Addr;

const TABLE: &str = "netdev drover";

/// The tracking sees the start and the end of a connection, but of the rest only a packet every few seconds. It must not take them for
/// invalid or unacknowledged, and forget an idle connection after five minutes instead of five days.
const TRACKING: [(&str, &str); 4] =
    [("be_liberal", "1"), ("ignore_invalid_rst", "1"), ("timeout_unacknowledged", "432000"), ("timeout_max_retrans", "432000")];

/// The table refers to the links by their indexes, so it is closed before one of them is replaced. Opening it waits for the next
/// inspection, and so delays no start.
#[derive(Debug)]
pub(crate) struct Shortcut {
    may_be_open: bool,
    /// Whether the links have changed since it was opened.
    pub(crate) is_due: bool,
}

impl Shortcut {
    /// An earlier process may have left it open.
    pub(crate) fn new() -> Self {
        Self { may_be_open: true, is_due: true }
    }

    pub(crate) fn close(&mut self, router: &Namespace) -> Result<(), Error> {
        self.is_due = true;
        if self.may_be_open {
            router.enter(&mut || attempt("nft", &["delete", "table", TABLE], "").map(drop))?;
        }
        self.may_be_open = false;
        Ok(())
    }

    /// Opens it for the links that exist, if that is due. After an error, only another change of the links makes it due.
    pub(crate) fn open(&mut self, router: &Namespace) -> Result<(), Error> {
        if !take(&mut self.is_due) {
            return Ok(());
        }
        self.may_be_open = true;
        router.enter(&mut || {
            let links = read_links()?;
            let tasks: Vec<_> = links.iter().filter_map(|link| Some((&*link.ifname, address_of(&link.ifname)?))).collect();
            if tasks.is_empty() || links.iter().all(|link| link.ifname != TUNNEL_LINK) {
                return Ok(());
            }
            TRACKING.iter().try_for_each(|(name, value)| set(&format!("netfilter/nf_conntrack_tcp_{name}"), value))?;
            nft(&table(&tasks))
        })
    }
}

/// `tasks`: the name of each link, and the only address from which its task may send.
fn table(tasks: &[(&str, Ipv4Addr)]) -> String {
    const IS_ORDINARY: &str = "tcp flags & (syn | fin | rst) == 0 ip frag-off & 0x3fff == 0";
    const INWARD: &str = "ip saddr . tcp sport . ip daddr . tcp dport";
    const OUTWARD: &str = "ip daddr . tcp dport . ip saddr . tcp sport";
    let links: Vec<String> = tasks.iter().map(|(link, address)| format!("{address} : \"{link}\"")).collect();
    let chains = tasks.iter().map(|(link, address)| {
        format!(
            "chain {link} {{
                type filter hook ingress device \"{link}\" priority 0
                ip saddr {address} {IS_ORDINARY} {OUTWARD} @open fwd ip to ip daddr device \"{TUNNEL_LINK}\"
            }}\n"
        )
    });
    format!(
        "add table {TABLE}
        delete table {TABLE}
        table {TABLE} {{
            set open {{ typeof {INWARD}; flags dynamic, timeout; timeout 5s; size 65536; }}
            map links {{ typeof ip daddr : meta iif; elements = {{ {} }}; }}
            chain tunnel {{
                type filter hook ingress device \"{TUNNEL_LINK}\" priority 0
                {IS_ORDINARY} {INWARD} @open fwd ip to ip daddr device ip daddr map @links
                {IS_ORDINARY} add @open {{ {INWARD} }}
                tcp flags syn delete @open {{ {INWARD} }}
            }}
            {}
        }}\n",
        links.join(", "),
        chains.collect::<String>()
    )
}
