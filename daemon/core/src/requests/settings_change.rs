//! Plans a change of the [settings] of the cluster.

use crate::model::cluster::settings::{self, REGISTRIES, SETTINGS_MAX, ZONES};
use crate::model::time::Timestamp;
use crate::state::{ClusterState, Command};
use std::collections::BTreeMap;

/// Returns the command, or `None` if nothing changes. A key in `unset` also stands for the keys below it.
///
/// # Errors
/// All errors, by key.
pub fn plan(
    state: &ClusterState,
    set: &BTreeMap<String, String>,
    unset: &[String],
    at: Timestamp,
) -> Result<Option<Command>, BTreeMap<String, String>> {
    let (mut changes, mut errors) = (BTreeMap::new(), BTreeMap::new());
    for name in unset {
        // The names of zones and registries have dots, and `example` is not `example.org`.
        let is_table = ["acme", ZONES, REGISTRIES].contains(&name.as_str());
        let is_below = |rest: &str| rest.strip_prefix('.').is_some_and(|rest| is_table || !rest.contains('.'));
        let is_named = |key: &&String| key.strip_prefix(name.as_str()).is_some_and(|rest| rest.is_empty() || is_below(rest));
        let mut keys = state.settings.0.keys().filter(is_named).peekable();
        if keys.peek().is_none() && !settings::is_key_or_table(name) {
            errors.insert(name.clone(), "is unknown".to_owned());
        }
        changes.extend(keys.map(|key| (key.clone(), None)));
    }
    for (key, value) in set {
        errors.extend(settings::check(key, value).err().map(|why| (key.clone(), why)));
        changes.insert(key.clone(), Some(value.clone()));
    }
    let after = state.settings_after(&changes);
    for (key, name) in after.secrets().filter(|(_, name)| !state.secrets.contains_key(name)) {
        let why = || format!("names a secret that does not exist; first run `drover secrets set {name}`");
        errors.entry(key.to_owned()).or_insert_with(why);
    }
    for zone in after.names_in(ZONES).filter(|zone| settings::is_zone(zone)) {
        let key = format!("{ZONES}.{zone}.provider");
        if after.get(&key).is_none() {
            errors.insert(key, "is required with the other settings of its zone".to_owned());
        }
    }
    if let Some(key) = set.keys().next_back().filter(|_| after.0.len() > SETTINGS_MAX) {
        errors.insert(key.clone(), format!("does not fit: a cluster has at most {SETTINGS_MAX} settings"));
    }
    match errors.is_empty() {
        true => Ok((after != *state.settings).then_some(Command::ChangeSettings { changes, at })),
        false => Err(errors),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use itertools::Itertools;

    #[test]
    fn settings_change_together_or_not_at_all() {
        let mut state = ClusterState::at_newest_version();
        for (set, unset, expect) in [
            ("acme.contact=a@example.org acme.dns.example.org.provider=ovh", "", "acme.contact acme.dns.example.org.provider"),
            ("acme.contact=a@example.org", "api_listen registries.r.example", "unchanged"),
            (
                "api_listen=0.0.0.0:7070 acme.contact=a x=1 registries.r.secret=/r",
                "y",
                "! acme.contact registries.r.secret x y",
            ),
            ("acme.dns.example.net.resolvers=ns", "", "! acme.dns.example.net.provider"),
            ("", "acme.dns.example", "unchanged"),
            ("acme.contact=b@example.org", "acme", "acme.contact"),
        ] {
            let set = set.split(' ').filter_map(|one| one.split_once('=')).map(|(key, value)| (key.into(), value.into()));
            let unset = unset.split_whitespace().map(str::to_owned).collect_vec();
            let found = match plan(&state, &set.collect(), &unset, Timestamp(1)) {
                Ok(None) => "unchanged".to_owned(),
                Ok(Some(command)) => state.apply(&command).result.map(|()| state.settings.0.keys().join(" ")).unwrap(),
                Err(errors) => format!("! {}", errors.keys().join(" ")),
            };
            assert_eq!(found, expect);
        }
    }
}
