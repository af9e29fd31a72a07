//! The node's firewall, which belongs to its administrator. A reload removes drover's table. A chain that drops forwarded packets by default
//! does so whatever other tables decide, so it gets rules for the router's link. They come last: the administrator's own rules still apply.

use crate::error::Error;
use crate::plan::{NODE_LINK, is_name};
use crate::programs::{find_program, nft, run};
use crate::table::{TABLE, removal};
use std::fs;

/// Marks the rules in the chains of others.
const COMMENT: &str = "comment \"drover cluster network\"";

/// What matters of the node's rules.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Firewall {
    /// The handle of drover's table, which the kernel never uses again, and the number of its rules.
    pub(crate) own: Option<(u64, usize)>,
    /// The family, table and name of each chain that drops forwarded packets by default.
    dropping: Vec<String>,
    /// The chain and the handle of each rule with the [`COMMENT`].
    added: Vec<(String, u64)>,
}

impl Firewall {
    pub(crate) fn read() -> Result<Self, Error> {
        // Not as JSON, which nft 1.0 cannot write for all rules of iptables.
        Ok(Self::parse(&run("nft", &["--terse", "--stateless", "--handle", "list", "ruleset"], "")?))
    }

    /// Adds the rules for the router's link where they are missing.
    pub(crate) fn open(&self) -> Result<(), Error> {
        let closed = self.dropping.iter().filter(|chain| self.added.iter().all(|(other, _)| other != *chain));
        let rules =
            |chain| ["iifname", "oifname"].map(|side| format!("add rule {chain} {side} \"{NODE_LINK}\" accept {COMMENT}\n"));
        nft(&closed.flat_map(rules).collect::<String>())?;
        change_legacy_rules(true)
    }

    /// Removes all of drover's rules.
    pub(crate) fn clear(&self) -> Result<(), Error> {
        let added = self.added.iter().map(|(chain, handle)| format!("delete rule {chain} handle {handle}\n"));
        nft(&added.chain([removal()]).collect::<String>())?;
        change_legacy_rules(false)
    }

    fn parse(listing: &str) -> Self {
        let mut found = Self::default();
        let (mut table, mut chain) = ("", None);
        for line in listing.lines() {
            let (text, handle) = line.rsplit_once(" # handle ").unwrap_or((line, ""));
            let handle = handle.split(' ').next().and_then(|number| number.parse().ok());
            if let Some(name) = text.strip_prefix("table ") {
                table = name.split(" {").next().unwrap_or_default();
                found.own = found.own.or(handle.filter(|_| table == TABLE).map(|handle| (handle, 0)));
            } else if let Some(name) = text.strip_prefix("\tchain ") {
                let name = format!("{table} {}", name.trim_end_matches(" {"));
                let sees_ipv4 = name.starts_with("ip ") || name.starts_with("inet ");
                chain = Some(name).filter(|name| sees_ipv4 && name.split(' ').all(|word| is_name(word, b"_.-/")));
            } else if text == "\t}" {
                chain = None;
            } else if let Some(chain) = &chain {
                match (handle, &mut found.own) {
                    (Some(_), Some((_, rules))) if table == TABLE => *rules += 1,
                    (Some(handle), _) if text.ends_with(COMMENT) => found.added.push((chain.clone(), handle)),
                    (None, _) if text.contains(" hook forward ") && text.contains("policy drop;") => {
                        found.dropping.push(chain.clone())
                    }
                    _ => {}
                }
            }
        }
        found
    }
}

/// The same for the tables of iptables that are not in nftables. Listing them would create them.
fn change_legacy_rules(are_wanted: bool) -> Result<(), Error> {
    let tables = fs::read_to_string("/proc/thread-self/net/ip_tables_names").unwrap_or_default();
    let program = ["iptables-legacy", "iptables"].into_iter().find(|name| find_program(name).is_some());
    let Some(program) = program.filter(|_| tables.lines().any(|table| table == "filter")) else { return Ok(()) };
    let listing = run(program, &["--wait", "5", "--list-rules", "FORWARD"], "")?;
    for side in ["-i", "-o"] {
        let verb = match (are_wanted, listing.contains(&format!("-A FORWARD {side} {NODE_LINK} -j ACCEPT"))) {
            (true, false) if listing.contains("-P FORWARD DROP") => "--append",
            (false, true) => "--delete",
            _ => continue,
        };
        run(program, &["--wait", "5", verb, "FORWARD", side, NODE_LINK, "-j", "ACCEPT"], "")?;
    }
    Ok(())
}
