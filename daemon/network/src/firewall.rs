//! The node's firewall, which belongs to its administrator. A reload removes drover's table. A chain that drops forwarded packets, by its
//! policy or by a final rule, does so whatever other tables decide, so it gets rules for the router's link. They come just before that end:
//! the administrator's other rules still apply.
//!
//! Two ends are only reported: one in a table that its program has locked, and one behind a jump, whose chain may also guard the node itself.

use crate::error::Error;
use crate::plan::{NODE_LINK, is_name};
use crate::programs::{find_program, nft, run};
use crate::table::{TABLE, removal};
use crate::warnings::{BRIDGE_FILE, CUTS_OFF, Warning, report_in};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;

/// Marks the rules in the chains of others.
const COMMENT: &str = "comment \"drover cluster network\"";

/// A chain gets a rule for each.
const SIDES: [&str; 2] = ["iifname", "oifname"];

/// The words of statements that neither select a packet nor decide about it.
const PASSIVE: &str = "comment counter name log prefix group flags all level emerg alert crit err warn notice info debug";

/// What matters of the node's rules.
#[derive(Debug, Default)]
pub(crate) struct Firewall {
    /// The handle of drover's table, which the kernel never uses again, and the number of its rules.
    pub(crate) own: Option<(u64, usize)>,
    /// The chains of others that see IPv4, by their family, table and name.
    chains: BTreeMap<String, Chain>,
}

#[derive(Debug, Default)]
struct Chain {
    /// With its family.
    table: String,
    is_locked: bool,
    has_forward_hook: bool,
    drops_by_policy: bool,
    /// The handle and the text of each.
    rules: Vec<(u64, String)>,
}

impl Firewall {
    pub(crate) fn read() -> Result<Self, Error> {
        // Not as JSON, which nft 1.0 cannot write for all rules of iptables.
        Ok(Self::parse(&run("nft", &["--terse", "--stateless", "--handle", "list", "ruleset"], "")?))
    }

    /// Adds the rules for the router's link where they are missing.
    pub(crate) fn open(&self) -> Result<(), Error> {
        nft(&self.additions())?;
        change_legacy_rules(true)
    }

    /// Removes all of drover's rules.
    pub(crate) fn clear(&self) -> Result<(), Error> {
        nft(&(self.deletions() + &removal()))?;
        change_legacy_rules(false)
    }

    /// The chains that [`Self::open`] cannot open, unless the administrator has a rule for the router's link, or accepts all that leaves
    /// through `uplink`.
    pub(crate) fn warnings(&self, uplink: &str) -> impl Iterator<Item = Warning> {
        self.chains.iter().filter(|(_, chain)| chain.has_forward_hook).filter_map(move |(name, chain)| {
            let path = self.path(name, &mut BTreeSet::new());
            let opens = |rule: &str| rule.contains(NODE_LINK) || accepts(rule, "oifname", uplink) || essence(rule) == "accept";
            let closed = match path.into_iter().find(|(_, rule)| opens(rule) || rejects_all(rule)) {
                Some((holder, rule)) => (!opens(rule) && (chain.is_locked || holder != name)).then_some(holder),
                None => (chain.is_locked && chain.drops_by_policy).then_some(name),
            }?;
            Some(warning(name, closed, "the cluster network", NODE_LINK))
        })
    }

    /// The chains that drop what comes from a bridge. drover opens none for it, so each rule counts that may be meant to.
    fn bridge_warnings(&self, link: &str) -> Vec<Warning> {
        let names_it = |rule: &str| (rule.contains(link) || rule.contains("\"drover*\"")) && !rule.ends_with("drop");
        let is_wide = |rule: &str| ["ip saddr ", "oifname ", "oif ", "iifname != "].iter().any(|start| rule.starts_with(start));
        let opens = |rule: &str| {
            let is_for_others = rule.contains(NODE_LINK) || rule.contains("established");
            names_it(rule) || essence(rule) == "accept" || (is_wide(rule) && rule.contains(" accept") && !is_for_others)
        };
        let closed = self.chains.iter().filter(|(_, chain)| chain.has_forward_hook).filter_map(|(name, chain)| {
            let others = self.chains.values().filter(|other| other.table == chain.table && !other.has_forward_hook);
            let closed =
                match self.path(name, &mut BTreeSet::new()).into_iter().find(|(_, rule)| opens(rule) || rejects_all(rule)) {
                    _ if others.flat_map(|other| &other.rules).any(|(_, rule)| names_it(rule)) => None,
                    Some((holder, rule)) => (!opens(rule)).then_some(holder),
                    None => chain.drops_by_policy.then_some(name),
                }?;
            Some(warning(name, closed, "the bridge", link))
        });
        closed.collect()
    }

    /// The rules that all packets meet in a chain and behind its jumps, each with its chain.
    fn path(&self, name: &str, seen: &mut BTreeSet<String>) -> Vec<(&String, &str)> {
        let mut path = Vec::new();
        let Some((name, chain)) = self.chains.get_key_value(name).filter(|_| seen.insert(name.to_owned())) else { return path };
        for (_, rule) in chain.rules.iter().take_while(|(_, rule)| essence(rule) != "return") {
            match essence(rule).split_once(' ') {
                Some(("jump" | "goto", target)) => path.extend(self.path(&format!("{} {target}", chain.table), seen)),
                _ => path.push((name, rule.as_str())),
            }
        }
        path
    }

    fn changeable(&self) -> impl Iterator<Item = (&String, &Chain)> {
        self.chains.iter().filter(|(_, chain)| chain.has_forward_hook && !chain.is_locked)
    }

    fn additions(&self) -> String {
        let mut commands = String::new();
        for (name, chain) in self.changeable() {
            let (command, reached) = match chain.rules.iter().position(|(_, rule)| rejects_all(rule)) {
                Some(end) => (format!("insert rule {name} position {}", chain.rules[end].0), &chain.rules[..end]),
                None if chain.drops_by_policy => (format!("add rule {name}"), &chain.rules[..]),
                None => continue,
            };
            let missing = SIDES.iter().filter(|side| !reached.iter().any(|(_, rule)| accepts(rule, side, NODE_LINK)));
            commands.extend(missing.map(|side| format!("{command} {side} \"{NODE_LINK}\" accept {COMMENT}\n")));
        }
        commands
    }

    fn deletions(&self) -> String {
        let mut commands = String::new();
        for (name, chain) in self.changeable() {
            // iptables-restore writes the comment in a form that nft does not show.
            let is_restored =
                |rule: &str| name == "ip filter FORWARD" && SIDES.iter().any(|side| accepts(rule, side, NODE_LINK));
            let added = chain.rules.iter().filter(|(_, rule)| rule.ends_with(COMMENT) || is_restored(rule));
            commands.extend(added.map(|(handle, _)| format!("delete rule {name} handle {handle}\n")));
        }
        commands
    }

    fn parse(listing: &str) -> Self {
        let (mut own, mut chains) = (None, BTreeMap::new());
        let (mut table, mut is_locked, mut current) = ("", false, None);
        for line in listing.lines() {
            let (text, handle) = line.rsplit_once(" # handle ").unwrap_or((line, ""));
            let handle = handle.split(' ').next().and_then(|number| number.parse::<u64>().ok());
            if let Some(name) = text.strip_prefix("table ") {
                (table, is_locked) = (name.split(" {").next().unwrap_or_default(), false);
                own = own.or(handle.filter(|_| table == TABLE).map(|handle| (handle, 0_usize)));
            } else if let Some(flags) = text.strip_prefix("\tflags ") {
                is_locked = flags.contains("owner");
            } else if let Some(name) = text.strip_prefix("\tchain ") {
                let name = format!("{table} {}", name.trim_end_matches(" {"));
                let sees_ipv4 = name.starts_with("ip ") || name.starts_with("inet ");
                let is_usable = sees_ipv4 && name.split(' ').all(|word| is_name(word, b"_.-/"));
                current = is_usable.then(|| (name, Chain { table: table.to_owned(), is_locked, ..Chain::default() }));
            } else if text == "\t}" {
                chains.extend(current.take().filter(|_| table != TABLE));
            } else if let Some((_, chain)) = &mut current {
                match (handle, &mut own) {
                    (Some(_), Some((_, rules))) if table == TABLE => *rules += 1,
                    (Some(handle), _) => chain.rules.push((handle, text.trim().to_owned())),
                    (None, _) if text.contains(" hook forward ") => {
                        (chain.has_forward_hook, chain.drops_by_policy) = (true, text.contains("policy drop;"));
                    }
                    _ => {}
                }
            }
        }
        Self { own, chains }
    }
}

/// Reports for [`cut_off`](crate::cut_off) whether the firewall cuts off the bridge with this link. `None`: it has no containers.
/// Without `nft`, nothing is reported.
pub fn inspect_bridge(link: Option<&str>) {
    report_in(BRIDGE_FILE, link.into_iter().flat_map(|link| Firewall::read().unwrap_or_default().bridge_warnings(link)));
}

/// `closed`: the chain that drops the packets which enter the chain `hooked`.
fn warning(hooked: &str, closed: &str, network: &str, link: &str) -> Warning {
    let trust = format!("firewall-cmd --zone=trusted --add-interface={link}");
    Warning {
        message: format!("the chain {closed} of the firewall cuts tasks on {network} {CUTS_OFF}"),
        remedy: match hooked.contains(" firewalld ") {
            true => format!("{trust} && {trust} --permanent"),
            false => format!("insert iifname \"{link}\" accept and oifname \"{link}\" accept into {hooked}"),
        },
    }
}

/// The conditions and the verdict of a rule, without quoted texts. nft shows an extension of iptables as `xt` if it cannot translate it.
fn essence(rule: &str) -> String {
    let rule = rule.replace("\"comment\"", "comment").replace("\"REJECT\"", "REJECT");
    let rule = rule.replace("xt match comment", "").replace("xt target REJECT", "reject");
    let words = rule.split('"').step_by(2).flat_map(str::split_whitespace);
    let is_passive = |word: &&str| PASSIVE.split(' ').any(|passive| passive == *word) || word.parse::<u16>().is_ok();
    words.skip_while(is_passive).take_while(|word| *word != "comment").collect::<Vec<_>>().join(" ")
}

fn rejects_all(rule: &str) -> bool {
    let essence = essence(rule);
    essence == "drop" || (essence.starts_with("reject") && !essence.contains("icmpv6"))
}

/// Whether a rule accepts all packets that have `link` on this side.
fn accepts(rule: &str, side: &str, link: &str) -> bool {
    rule.strip_prefix(&format!("{side} \"{link}\"")).is_some_and(|rest| essence(rest) == "accept")
}

/// The same for the tables of iptables that are not in nftables. Listing them would create them.
fn change_legacy_rules(are_wanted: bool) -> Result<(), Error> {
    let tables = fs::read_to_string("/proc/thread-self/net/ip_tables_names").unwrap_or_default();
    let program = ["iptables-legacy", "iptables"].into_iter().find(|name| find_program(name).is_some());
    let Some(program) = program.filter(|_| tables.lines().any(|table| table == "filter")) else { return Ok(()) };
    let iptables = |command: &str| run(program, &["--wait", "5"].into_iter().chain(command.split(' ')).collect::<Vec<_>>(), "");
    legacy_changes(&iptables("--list-rules FORWARD")?, are_wanted).iter().try_for_each(|command| iptables(command).map(drop))
}

fn legacy_changes(listing: &str, are_wanted: bool) -> Vec<String> {
    let own = ["-i", "-o"].map(|side| format!("{side} {NODE_LINK} -j ACCEPT"));
    let rules: Vec<String> = listing.lines().filter_map(|line| line.strip_prefix("-A FORWARD ")).map(str::to_owned).collect();
    if !are_wanted {
        return rules.iter().filter(|rule| own.contains(rule)).map(|rule| format!("--delete FORWARD {rule}")).collect();
    }
    let is_end = |rule: &String| {
        let unquoted = rule.split('"').step_by(2).collect::<Vec<_>>().join("text");
        let words: Vec<&str> = unquoted.split(' ').collect();
        matches!(words[..], ["-j", "DROP" | "REJECT", ..] | ["-m", "comment", "--comment", _, "-j", "DROP" | "REJECT", ..])
    };
    let end = rules.iter().position(is_end).or(listing.contains("-P FORWARD DROP").then_some(rules.len()));
    let Some(end) = end else { return Vec::new() };
    own.iter().filter(|rule| !rules[..end].contains(rule)).map(|rule| format!("--insert FORWARD {} {rule}", end + 1)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The handles of the rules count from 0.
    fn of_iptables(policy: &str, rules: &[&str]) -> Firewall {
        let head =
            format!("table ip filter {{\n\tchain FORWARD {{\n\t\ttype filter hook forward priority 0; policy {policy};\n");
        let rules: String = rules.iter().enumerate().map(|(handle, rule)| format!("\t\t{rule} # handle {handle}\n")).collect();
        Firewall::parse(&format!("{head}{rules}\t}}\n}}\n"))
    }

    #[test]
    fn only_a_rule_without_conditions_is_the_end_of_a_chain() {
        for (rule, is_end) in [
            ("counter reject with icmp host-prohibited", true),
            ("counter xt target \"REJECT\"", true),
            ("xt match comment counter xt target REJECT", true),
            ("log prefix \"ip: \" group 2 drop comment \"the rest\"", true),
            ("xt match \"conntrack\" counter drop", false),
            ("iifname \"eth1\" reject", false),
            ("reject with icmpv6 no-route", false),
            ("log prefix \"drop\"", false),
        ] {
            let added = of_iptables("accept", &["tcp dport 25 drop", rule, "iifname \"drover-node\" accept"]).additions();
            let inserted = added.matches("insert rule ip filter FORWARD position 1 ").count();
            assert_eq!([added.lines().count(), inserted], [if is_end { 2 } else { 0 }; 2], "{rule}");
        }
    }

    #[test]
    fn rules_that_iptables_has_restored_are_recognised() {
        for comment in ["", "xt match \"comment\"", COMMENT] {
            let [from, to] = SIDES.map(|side| format!("{side} \"drover-node\" {comment} counter accept"));
            let firewall = of_iptables("drop", &[&from, &to, "iifname \"drover-node\" tcp dport 25 accept"]);
            assert_eq!(firewall.additions(), "");
            assert_eq!(
                firewall.deletions(),
                "delete rule ip filter FORWARD handle 0\ndelete rule ip filter FORWARD handle 1\n"
            );
        }
    }

    #[test]
    fn legacy_rules_come_before_the_end_too() {
        for (policy, last, position) in [
            ("ACCEPT", "-j DROP-SOME", None),
            ("DROP", "-i eth1 -j DROP", Some(3)),
            ("ACCEPT", "-j REJECT --reject-with icmp-host-prohibited", Some(2)),
            ("DROP", "-m comment --comment \"the rest\" -j DROP", Some(2)),
        ] {
            let listing = format!("-P FORWARD {policy}\n-A FORWARD -i drover-node -j ACCEPT\n-A FORWARD {last}\n");
            let expected = position.map(|position| format!("--insert FORWARD {position} -o drover-node -j ACCEPT"));
            assert_eq!(legacy_changes(&listing, true), expected.as_slice());
            assert_eq!(legacy_changes(&listing, false), ["--delete FORWARD -i drover-node -j ACCEPT"]);
        }
    }

    #[test]
    fn a_bridge_is_cut_off_unless_a_rule_before_the_end_may_accept_it() {
        let own = "iifname \"drover0\" counter accept";
        for (policy, rules, warnings) in [
            ("accept", &[][..], 0),
            ("drop", &[own], 0),
            ("drop", &["ip saddr 172.16.0.0/12 accept"], 0),
            ("drop", &["oifname \"drover-node\" accept"], 1),
            ("accept", &["oifname \"drover0\" counter drop", "reject", own], 1),
        ] {
            assert_eq!(of_iptables(policy, rules).bridge_warnings("drover0").len(), warnings, "{rules:?}");
        }
    }
}
