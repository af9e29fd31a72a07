//! The configuration that a machine inherits from the one that it replaces: all but the name, the addresses, and the tables of roles
//! that it does not get. Its own `drover.toml` wins over that.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::operate::machines::Roles;
use crate::setup::defaults::{CONFIG_FILE, DATA_DIR};
use crate::setup::edge::HAPROXY;
use crate::setup::service::is_nixos;
use crate::warning::warn;
use drover_api::drover::Machine;
use drover_files::Durability;
use drover_transport::configuration::remove_private;
use std::fs::Permissions;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use toml::{Table, Value};

/// The keys that identify a machine.
const OWN: [&str; 7] = [
    "name",
    "data_dir",
    "master.advertise",
    "master.cluster_listen",
    "agent.address",
    "agent.masters",
    "agent.network.endpoint",
];

/// The keys that are only inherited if they name no address of the former machine.
const LISTENERS: [&str; 6] =
    ["master.api_listen", "agent.metrics_listen", "agent.mesos_listen", "edge.listen", "edge.statistics", "dns.listen"];

/// The last parts of keys whose values look like paths, but are ids of apps, free text, or what drover creates itself.
const NO_FILES: [&str; 7] = ["privileged", "systems", "for", "attributes", "custom", "api_socket", "directory"];

/// Shows what this machine inherits and what it lacks, and writes its configuration. Safe to repeat.
pub(crate) fn take_over(context: &CommandContext, former: &Machine, roles: Roles, data_dir: &Path) -> Result<(), Failure> {
    let (screen, name) = (&context.screen, &former.name);
    let failed = || Failure::new(Exit::Failed, format!("the settings of {name} were not taken over"));
    let (inherited, mut warnings) = inherit(former, roles).map_err(|error| failed().caused_by(&error))?;
    if !inherited.is_empty() {
        screen.notice(&format!("the settings of {name}:"));
        inherited.to_string().lines().for_each(|line| screen.notice(format!("  {line}").trim_end()));
    }
    if is_nixos() || data_dir != Path::new(DATA_DIR) {
        let place = if is_nixos() { "services.drover in the configuration of NixOS" } else { "the file of `droverd --config`" };
        warnings.extend((!inherited.is_empty()).then(|| format!("no file was changed: compare these settings with {place}")));
    } else {
        let written = merge_into(Path::new(CONFIG_FILE), inherited, &mut warnings).map_err(|error| {
            failed()
                .because(format!("{CONFIG_FILE}: {error}"))
                .remedy("run the command again as root, with a valid file or none")
        })?;
        let paths = written.iter().flat_map(|(key, value)| paths_in(key, value));
        let missing = paths.filter(|(_, path)| !Path::new(path).exists());
        warnings.extend(missing.map(|(key, path)| format!("this machine lacks {path}, which {key} names")));
        if written.contains_key("edge") && !Path::new(HAPROXY).exists() {
            warnings.push("this machine lacks HAProxy, which an edge needs: apt install haproxy".to_owned());
        }
    }
    warn(screen, &warnings);
    Ok(())
}

/// The inherited settings, and a warning for each that this machine may miss.
fn inherit(former: &Machine, roles: Roles) -> Result<(Table, Vec<String>), toml::de::Error> {
    let (name, saved) = (&former.name, former.configuration.as_ref());
    let mut file: Table = saved.map_or("", |saved| &saved.text).parse()?;
    let mut warnings = match saved {
        Some(saved) => {
            saved.omitted.iter().map(|key| format!("{name} had {key}, which no backup contains: set it again")).collect()
        }
        None => vec![format!(
            "the configuration of {name} is unknown, as in every cluster and backup of 0.2.0. This machine only gets its roles: set \
             attributes, grants and [master.acme] again in {CONFIG_FILE}"
        )],
    };
    for (table, is_kept) in [("master", roles.is_master), ("agent", roles.is_agent), ("dns", roles.is_agent)] {
        if !is_kept {
            file.remove(table);
        }
    }
    if !saved.is_some_and(|saved| saved.is_of_master) && file.remove("master").is_some() {
        warnings.push(format!("[master] is left out, because only the agent of {name} has reported it"));
    }
    // They are commands or their arguments. No daemon reports them, so a report that has one is forged.
    let forged = remove_private(&mut file).into_iter();
    warnings.extend(forged.map(|key| format!("{key} is left out: no daemon reports it, so {name} may be compromised")));
    if roles.is_edge {
        file.entry("edge").or_insert_with(|| Value::Table(Table::new()));
    } else if file.remove("edge").is_some() {
        warnings.push(format!("{name} had [edge], but was no admitted edge"));
    }
    let own = OWN.iter().filter_map(|key| Some((key, remove(&mut file, key, |_| true)?)));
    let own: Vec<_> = own.filter(|(key, _)| **key != "name").collect();
    warnings.extend(own.iter().map(|(key, value)| format!("{key} = {value} was only for {name}, and is left out")));
    for key in LISTENERS {
        if let Some(value) = remove(&mut file, key, names_address) {
            warnings.push(format!(
                "{key} = {value} has an address of {name}. Unless you set that key, this machine listens at the default"
            ));
        }
    }
    Ok((file, warnings))
}

/// Removes the value of a dotted key, if it is meant.
fn remove(table: &mut Table, key: &str, is_meant: fn(&Value) -> bool) -> Option<Value> {
    match key.split_once('.') {
        Some((first, rest)) => remove(table.get_mut(first)?.as_table_mut()?, rest, is_meant),
        None if is_meant(table.get(key)?) => table.remove(key),
        None => None,
    }
}

/// Whether a listener has an address that not every machine has.
fn names_address(value: &Value) -> bool {
    let address = |text: &str| text.parse::<SocketAddr>().map(|at| at.ip()).or_else(|_| text.parse::<IpAddr>()).ok();
    match value {
        Value::Array(values) => values.iter().any(names_address),
        value => value.as_str().and_then(address).is_some_and(|address| !address.is_loopback() && !address.is_unspecified()),
    }
}

/// Adds the inherited keys that a file lacks, and returns its new content. What it was before stays beside it, with its comments.
fn merge_into(path: &Path, inherited: Table, warnings: &mut Vec<String>) -> io::Result<Table> {
    let text = match drover_api::encoding::read_file(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => String::new(),
        read => read?,
    };
    let own: Table = text.parse().map_err(io::Error::other)?;
    let mut merged = own.clone();
    for key in merge(&mut merged, inherited) {
        warnings.push(format!("{key} is not inherited, because {} sets it", path.display()));
    }
    if merged == own {
        return Ok(merged);
    }
    let before = path.with_extension("toml.before");
    if !text.is_empty() {
        std::fs::copy(path, &before)?;
        warnings.push(format!("{} was rewritten without its comments; {} has them", path.display(), before.display()));
    }
    // The master reads it as another user, whatever the umask is.
    drover_files::replace_with(path, &path.with_extension("toml.new"), 0o644, Durability::ContentAndName, |file| {
        file.set_permissions(Permissions::from_mode(0o644))?;
        io::Write::write_all(file, merged.to_string().as_bytes())
    })?;
    Ok(merged)
}

/// Returns the keys for which `own` keeps another value.
fn merge(own: &mut Table, inherited: Table) -> Vec<String> {
    let mut kept = Vec::new();
    for (key, value) in inherited {
        match (own.get_mut(&key), value) {
            (Some(Value::Table(own)), Value::Table(inherited)) => {
                kept.extend(merge(own, inherited).into_iter().map(|below| format!("{key}.{below}")));
            }
            (Some(own), value) => kept.extend((*own != value).then_some(key)),
            (None, value) => _ = own.insert(key, value),
        }
    }
    kept
}

/// The paths of the machine in the value of a dotted key, each with its own key.
fn paths_in<'a>(key: &str, value: &'a Value) -> Vec<(String, &'a str)> {
    match value {
        Value::Table(table) => {
            let named = table.iter().filter(|(name, _)| !NO_FILES.contains(&name.as_str()));
            named.flat_map(|(name, value)| paths_in(&format!("{key}.{name}"), value)).collect()
        }
        Value::Array(values) => values.iter().flat_map(|value| paths_in(key, value)).collect(),
        Value::String(path) if path.starts_with('/') => vec![(key.to_owned(), path.as_str())],
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_api::drover::{MachineConfiguration, Time};

    const BOTH: Roles = Roles { is_master: true, is_agent: true, is_edge: false };
    const AGENT: Roles = Roles { is_master: false, is_agent: true, is_edge: false };

    #[test]
    fn a_machine_inherits_the_settings_of_its_roles_without_name_and_addresses() {
        let (anywhere, zone) = ("master.api_listen = '0.0.0.0:7070'", "agent.attributes.zone = 'a'");
        for (text, is_edge, roles, expected, warning) in [
            (Some(format!("name = 'n1'\n{anywhere}\n{zone}")), false, BOTH, format!("{anywhere}\n{zone}"), ""),
            (Some(format!("{anywhere}\n{zone}")), false, AGENT, zone.to_owned(), ""),
            (Some(format!("agent.address = '10.0.0.1'\n{zone}")), false, AGENT, zone.to_owned(), "agent.address = "),
            (Some("edge.listen = ['::1', '10.0.0.1']".to_owned()), true, AGENT, "[edge]".to_owned(), "edge.listen = "),
            (Some("edge.http_port = 81".to_owned()), true, AGENT, "edge.http_port = 81".to_owned(), ""),
            (Some("edge.http_port = 81".to_owned()), false, AGENT, String::new(), "no admitted edge"),
            (Some(format!("{anywhere}\n{zone}")), false, BOTH, zone.to_owned(), "only the agent"),
            (Some("agent.upgrade.command = 'x'".to_owned()), false, AGENT, "[agent.upgrade]".to_owned(), "compromised"),
            (Some("master.acme.dns.a.arguments = []".to_owned()), false, BOTH, "[master.acme.dns.a]".to_owned(), "compromised"),
            (None, true, BOTH, "[edge]".to_owned(), "0.2.0"),
        ] {
            let is_of_master = !warning.contains("only the agent");
            let configuration =
                text.clone().map(|text| MachineConfiguration { text, omitted: Vec::new(), is_of_master, since: Time(0) });
            let former = Machine { name: "n1".to_owned(), is_edge, configuration, ..Machine::default() };
            let (file, warnings) = inherit(&former, Roles { is_edge, ..roles }).unwrap();
            assert_eq!(file, expected.parse::<Table>().unwrap(), "{text:?}");
            assert!(warnings.concat().contains(warning) && warnings.is_empty() == warning.is_empty(), "{text:?}: {warnings:?}");
        }
    }

    #[test]
    fn the_own_file_wins_and_is_kept() {
        let dir = tempfile::tempdir().unwrap();
        let (path, own) = (dir.path().join("drover.toml"), "# mine\nagent.attributes.zone = 'b'\n");
        std::fs::write(&path, own).unwrap();
        for count in [2, 1] {
            let (inherited, mut warnings) = ("agent.attributes = { zone = 'a', disk = 'ssd' }".parse().unwrap(), Vec::new());
            merge_into(&path, inherited, &mut warnings).unwrap();
            let written = std::fs::read_to_string(&path).unwrap().parse::<Table>();
            assert_eq!(written, "agent.attributes = { zone = 'b', disk = 'ssd' }".parse());
            assert!(
                warnings[0].starts_with("agent.attributes.zone is not inherited") && warnings.len() == count,
                "{warnings:?}"
            );
            assert_eq!(std::fs::read_to_string(dir.path().join("drover.toml.before")).unwrap(), own);
        }
    }

    #[test]
    fn ids_of_apps_are_no_files() {
        let agent = "tasks = { privileged = ['/a'], credentials = { '/shop' = ['/run/key'] } }\nimages.proxy = 'http://p'";
        let agent = Value::Table(agent.parse().unwrap());
        assert_eq!(paths_in("agent", &agent), [("agent.tasks.credentials./shop".to_owned(), "/run/key")]);
    }
}
