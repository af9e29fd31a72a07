//! The node forwards packets between the router and its other links. If it is no router (`ip_forward` is 0), forwarding is turned on for
//! each link, and rules limit it to the cluster network. `ip_forward` stays as it is: Docker and drover's bridge secure the node's forwarding
//! only if they turn it on themselves, and from then on it is theirs.

use crate::error::{Error, cannot};
use crate::namespace::{get, set};
use crate::plan::{NODE_LINK, is_name};
use crate::surroundings::Surroundings;
use std::collections::BTreeMap;
use std::fs;

/// The result of [`choose`], for the next process.
const RECORD: &str = "/run/drover-network/forwarding.json";

/// Returns the links that forward only for the cluster network, or are to do so, and whether each is a bridge.
pub(crate) fn choose(surroundings: &Surroundings) -> Result<BTreeMap<String, bool>, Error> {
    let (before, mut opened) = (recorded(), BTreeMap::new());
    for link in surroundings.links.iter().filter(|link| link.has_ipv4() && !["lo", NODE_LINK].contains(&link.ifname.as_str())) {
        if !is_router() && is_name(&link.ifname, b"_.-+@") && (before.contains_key(&link.ifname) || !forwards(&link.ifname)) {
            opened.insert(link.ifname.clone(), link.kind() == "bridge");
        }
    }
    // A link that has lost its address still forwards.
    opened.extend(before.clone().into_iter().filter(|(link, _)| !is_router() && forwards(link)));
    if opened != before {
        fs::write(RECORD, serde_json::to_vec(&opened).expect("plain data can be encoded"))
            .map_err(cannot(&format!("write {RECORD}")))?;
    }
    Ok(opened)
}

/// Turns forwarding on. The rules that limit it must have been loaded.
pub(crate) fn turn_on(opened: &BTreeMap<String, bool>) -> Result<(), Error> {
    let mut links = opened.keys().map(String::as_str).chain([NODE_LINK]).filter(|link| !forwards(link));
    links.try_for_each(|link| set(&setting(link), "1"))
}

/// Undoes [`turn_on`].
pub(crate) fn turn_off() -> Result<(), Error> {
    recorded().keys().filter(|_| !is_router()).try_for_each(|link| set(&setting(link), "0"))?;
    fs::write(RECORD, "{}").map_err(cannot(&format!("write {RECORD}")))
}

fn recorded() -> BTreeMap<String, bool> {
    fs::read(RECORD).ok().and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default()
}

fn is_router() -> bool {
    get("ipv4/ip_forward").is_some_and(|value| value != "0")
}

fn forwards(link: &str) -> bool {
    get(&setting(link)).is_some_and(|value| value != "0")
}

fn setting(link: &str) -> String {
    format!("ipv4/conf/{link}/forwarding")
}
