//! A table of nftables as data, and the commands that turn one into another.

use crate::error::Error;
use crate::programs::nft;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

/// The family and the name of the table with the rules, in the router and on the node.
pub(crate) const TABLE: &str = "ip drover";

/// Most elements of a set that rules fill.
const DYNAMIC_MAX: usize = 4096;

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Table {
    pub(crate) sets: BTreeMap<String, Set>,
    pub(crate) chains: BTreeMap<String, Chain>,
}

/// A set or a map. Its type follows from its name.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Set {
    /// That of a map contains ` : `, and so does each of its elements.
    pub(crate) element_type: &'static str,
    pub(crate) elements: BTreeSet<String>,
    /// What `nft` resolves the keys to, if they are names. Then a key cannot be removed by its name, so the set is filled again.
    pub(crate) resolved: Vec<u64>,
    /// Set if rules add its elements, each for this time.
    pub(crate) timeout: Option<&'static str>,
}

/// A chain. Its hook follows from its name.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Chain {
    pub(crate) hook: Option<String>,
    pub(crate) rules: Vec<String>,
}

impl Table {
    pub(crate) fn add_chain(&mut self, name: &str, hook: Option<&str>, rules: Vec<String>) {
        self.chains.insert(name.to_owned(), Chain { hook: hook.map(str::to_owned), rules });
    }

    /// Makes it the table of this thread's namespace. `loaded` is the one that is there, if that is known. Returns whether all of it was
    /// replaced.
    pub(crate) fn load(self, loaded: &mut Option<Self>) -> Result<bool, Error> {
        let is_updated = loaded.take().is_some_and(|old| nft(&self.changes_from(&old)).is_ok());
        if !is_updated {
            nft(&format!("{}add table {TABLE}\n{}", removal(), self.changes_from(&Self::default())))?;
        }
        *loaded = Some(self);
        Ok(!is_updated)
    }

    /// Everything is added before its first use, and deleted after its last.
    pub(crate) fn changes_from(&self, old: &Self) -> String {
        let mut lines = Vec::new();
        for (name, set) in self.sets.iter().filter(|(name, _)| !old.sets.contains_key(*name)) {
            let dynamic = set.timeout.map(|time| format!(" flags dynamic, timeout; timeout {time}; size {DYNAMIC_MAX};"));
            let (kind, dynamic) = (set.kind(), dynamic.unwrap_or_default());
            lines.push(format!("add {kind} {TABLE} {name} {{ type {};{dynamic} }}", set.element_type));
        }
        for (name, chain) in self.chains.iter().filter(|(name, _)| !old.chains.contains_key(*name)) {
            lines.push(format!(
                "add chain {TABLE} {name}{}",
                chain.hook.as_ref().map(|hook| format!(" {{ {hook}; }}")).unwrap_or_default()
            ));
        }
        for (name, _) in old.chains.iter().filter(|(name, chain)| self.chains.get(*name) != Some(chain)) {
            lines.push(format!("flush chain {TABLE} {name}"));
        }
        for (name, chain) in self.chains.iter().filter(|(name, chain)| old.chains.get(*name) != Some(chain)) {
            lines.extend(chain.rules.iter().map(|rule| format!("add rule {TABLE} {name} {rule}")));
        }
        let none = BTreeSet::new();
        for (name, set) in &self.sets {
            let before = match old.sets.get(name) {
                Some(before) if before.resolved != set.resolved => {
                    lines.push(format!("flush {} {TABLE} {name}", set.kind()));
                    &none
                }
                before => before.map_or(&none, |before| &before.elements),
            };
            let removed: Vec<&str> =
                before.difference(&set.elements).filter_map(|element| element.split(" : ").next()).collect();
            let added: Vec<&str> = set.elements.difference(before).map(String::as_str).collect();
            for (verb, elements) in [("delete", removed), ("add", added)].iter().filter(|(_, elements)| !elements.is_empty()) {
                lines.push(format!("{verb} element {TABLE} {name} {{ {} }}", elements.join(", ")));
            }
        }
        lines.extend(
            old.chains
                .keys()
                .filter(|name| !self.chains.contains_key(*name))
                .map(|name| format!("delete chain {TABLE} {name}")),
        );
        for (name, set) in old.sets.iter().filter(|(name, _)| !self.sets.contains_key(*name)) {
            lines.push(format!("delete {} {TABLE} {name}", set.kind()));
        }
        lines.into_iter().map(|line| line + "\n").collect()
    }

    pub(crate) fn rule_count(&self) -> usize {
        self.chains.values().map(|chain| chain.rules.len()).sum()
    }
}

/// The commands that remove the table if it exists.
pub(crate) fn removal() -> String {
    format!("add table {TABLE}\ndelete table {TABLE}\n")
}

/// The elements of a set that rules fill, from its listing as JSON.
pub(crate) fn elements_of<T: DeserializeOwned>(listing: &str) -> serde_json::Result<Vec<T>> {
    let listing: Value = serde_json::from_str(listing)?;
    let sets = listing["nftables"].as_array().into_iter().flatten().filter_map(|item| item["set"]["elem"].as_array());
    sets.flatten().map(|item| T::deserialize(&item["elem"])).collect()
}

impl Set {
    pub(crate) fn of_addresses<'a>(addresses: impl IntoIterator<Item = &'a Ipv4Addr>) -> Self {
        Self {
            element_type: "ipv4_addr",
            elements: addresses.into_iter().map(ToString::to_string).collect(),
            ..Self::default()
        }
    }

    fn kind(&self) -> &'static str {
        if self.element_type.contains(" : ") { "map" } else { "set" }
    }
}
