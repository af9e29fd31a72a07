//! Reads the structured members of an app definition.

use super::error::ValidationErrors;
use crate::read::JsonField;
use crate::schema::parts::{Member, duration, map, object, text, whole, word, words};
use crate::template::read_seconds;
use drover_core::model::apps::app::{KillSelection, PortDefinition, UnreachableStrategy, UpgradeStrategy};
use drover_core::model::ids::Role;
use drover_core::model::time::Millis;
use itertools::Itertools;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Members for custom executors, which apps do not have. They are accepted if they are blank.
pub(crate) const UNSUPPORTED: [&str; 1] = ["executorResources"];

/// Reports members that would otherwise be ignored.
pub(super) fn reject_unsupported(at: &JsonField<'_>, errors: &mut ValidationErrors) {
    for member in UNSUPPORTED {
        if let Some(value) = at.get(member).filter(|value| !value.is_blank()) {
            value.tolerate(errors, "has no effect: an app has no executor");
        }
    }
    if let Some(executor) = at.get("executor")
        && let Some(text) = executor.text(errors)
        && !["", "//cmd"].contains(&text)
    {
        executor.error(errors, "must be '' or '//cmd': drover has no custom executors");
    }
}

/// Reads a value of an enumeration. Marathon ignores its case, so in that API it is returned as `known` spells it.
pub(super) fn keyword<'a>(at: &JsonField<'a>, known: &[&'static str], errors: &mut ValidationErrors) -> Option<&'a str> {
    let text = at.text(errors)?;
    Some(known.iter().copied().find(|known| !at.is_own() && known.eq_ignore_ascii_case(text)).unwrap_or(text))
}

/// The port of an app that does not define any.
pub(super) fn default_port() -> PortDefinition {
    PortDefinition { name: Some("default".into()), ..port(0) }
}

/// A TCP port without a name.
pub(super) fn port(port: u16) -> PortDefinition {
    PortDefinition { port, protocol: "tcp".into(), name: None, labels: BTreeMap::new() }
}

/// Most ports of one app. The task gets five environment variables for each, and the kernel limits the environment.
const PORTS_MAX: usize = 1000;

/// Reads `portDefinitions`, or the older `ports`.
pub(super) fn ports(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Vec<PortDefinition>> {
    let numbers = at.get("ports").map(|at| {
        let ports =
            at.list(errors).map(|items| items.iter().filter_map(|item| port_number(item, errors)).collect::<Vec<u16>>());
        (at, ports)
    });
    let (list, ports) = match (at.get("portDefinitions"), numbers) {
        (None, None) => return None,
        (None, Some((list, numbers))) => (list, numbers?.into_iter().map(port).collect()),
        (Some(definitions), numbers) => {
            let items = definitions.list(errors)?;
            let ports: Vec<PortDefinition> =
                items.iter().filter_map(|item| port_definition(item, "port", errors)).collect_vec();
            // Marathon up to 1.4 returns both.
            if let Some((list, Some(numbers))) = numbers
                && ports.len() == items.len()
                && !numbers.iter().eq(ports.iter().map(|port| &port.port))
            {
                list.error(errors, "must have the same ports as 'portDefinitions', or be left out");
            }
            (definitions, ports)
        }
    };
    if ports.len() > PORTS_MAX {
        list.error(errors, format!("must have at most {PORTS_MAX} ports"));
    }
    check_ports_are_unique(&list, &ports, errors);
    Some(ports)
}

pub(super) fn check_ports_are_unique(list: &JsonField<'_>, ports: &[PortDefinition], errors: &mut ValidationErrors) {
    let mut numbers = BTreeSet::new();
    let mut names = BTreeSet::new();
    for port in ports {
        if port.port != 0 && !numbers.insert(port.port) {
            list.error(errors, format!("Ports must be unique; {} is used twice", port.port));
        }
        if let Some(name) = port.name.as_ref().filter(|name| !names.insert(name.as_str())) {
            list.error(errors, format!("Port names must be unique; '{name}' is used twice"));
        }
    }
}

pub(super) fn port_number(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<u16> {
    at.whole(errors, 0..=u32::from(u16::MAX)).and_then(|number| u16::try_from(number).ok())
}

/// The members of a schema that [`port_definition`] reads.
pub(super) fn port_members(number: &'static str) -> [Member; 4] {
    [
        (number, whole(), "The service port, on which edges serve it. Default: drover assigns one."),
        ("protocol", words("tcp udp udp,tcp tcp,udp"), "Default: tcp."),
        ("name", text(), "If it is http, $PORT_HTTP contains the port."),
        ("labels", map(word()), "Labels of the port."),
    ]
}

/// Reads a port, or what a port mapping has in common with it. `number` is the member with the service port.
pub(super) fn port_definition(
    at: &JsonField<'_>,
    number: &'static str,
    errors: &mut ValidationErrors,
) -> Option<PortDefinition> {
    if !at.is_object(errors) {
        return None;
    }
    let [number, protocol, name, labels] = [number, "protocol", "name", "labels"].map(|member| at.get(member));
    let mut definition = port(number.map_or(Some(0), |number| port_number(&number, errors))?);
    if let Some(protocol) = protocol {
        match keyword(&protocol, &["tcp", "udp", "udp,tcp"], errors)? {
            known @ ("tcp" | "udp" | "udp,tcp") => definition.protocol = known.into(),
            "tcp,udp" => definition.protocol = "udp,tcp".into(),
            _ => protocol.error(errors, "must be 'tcp', 'udp' or 'udp,tcp'"),
        }
    }
    if let Some(name) = name {
        let text = name.text(errors)?;
        let inner = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if text.is_empty() || !text.chars().all(inner) || text.starts_with('-') || text.ends_with('-') {
            name.error(errors, "must consist of lower-case letters, digits and inner hyphens");
        }
        definition.name = Some(text.to_owned());
    }
    if let Some(labels) = labels {
        definition.labels = labels.texts(errors)?;
    }
    Some(definition)
}

pub(super) fn kill_selection(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<KillSelection> {
    match keyword(at, &["YOUNGEST_FIRST", "OLDEST_FIRST"], errors)? {
        "YOUNGEST_FIRST" => Some(KillSelection::YoungestFirst),
        "OLDEST_FIRST" => Some(KillSelection::OldestFirst),
        _ => {
            at.error(errors, "must be 'YOUNGEST_FIRST' or 'OLDEST_FIRST'");
            None
        }
    }
}

pub(super) fn upgrade_schema() -> Value {
    let share = || json!({ "type": "number", "minimum": 0, "maximum": 1 });
    object([
        (
            "minimumHealthCapacity",
            share(),
            "How many instances must stay up during a change of version, as a share of the wanted number. Default: 1.",
        ),
        (
            "maximumOverCapacity",
            share(),
            "How many instances may run in addition to the wanted number during a change of version, as a share of that number. Default: 1.",
        ),
    ])
}

pub(super) fn upgrade(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<UpgradeStrategy> {
    if !at.is_object(errors) {
        return None;
    }
    // Rounds down to thousandths, because two thirds of three instances must stay two.
    let capacity = |key: &'static str, errors: &mut ValidationErrors| match at.get(key) {
        None => Some(1000),
        Some(value) => value.scaled(errors, 1_000_000.0, 0.0..=1.0).map(|millionths| (millionths / 1000) as u32),
    };
    let min_health_milli = capacity("minimumHealthCapacity", errors);
    let max_over_milli = capacity("maximumOverCapacity", errors);
    Some(UpgradeStrategy { min_health_milli: min_health_milli?, max_over_milli: max_over_milli? })
}

pub(super) fn unreachable_schema() -> Value {
    let times = object([
        (
            "inactiveAfterSeconds",
            duration(),
            "The time after which drover starts a replacement for an instance on an unreachable node. Default: 0.",
        ),
        (
            "expungeAfterSeconds",
            duration(),
            "The time after which drover no longer counts on the return of an instance on an unreachable node. Default: 0.",
        ),
    ]);
    json!({ "anyOf": [words("disabled"), times] })
}

pub(super) fn unreachable(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<UnreachableStrategy> {
    if let Some(text) = at.text(&mut ValidationErrors::default()) {
        if text == "disabled" {
            return Some(UnreachableStrategy::Disabled);
        }
        at.error(errors, "must be 'disabled' or an object");
        return None;
    }
    if !at.is_object(errors) {
        return None;
    }
    let seconds = |key: &'static str, errors: &mut ValidationErrors| match at.get(key) {
        None => Some(Millis(0)),
        Some(value) => read_seconds(&value, errors),
    };
    let inactive = seconds("inactiveAfterSeconds", errors);
    let expunge = seconds("expungeAfterSeconds", errors);
    let (inactive, expunge) = (inactive?, expunge?);
    if inactive > expunge {
        at.error(errors, "'inactiveAfterSeconds' must not be greater than 'expungeAfterSeconds'");
    }
    Some(UnreachableStrategy::After { inactive, expunge })
}

pub(super) fn accepted_roles(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<BTreeSet<Role>> {
    let items = at.list(errors)?;
    if items.is_empty() {
        at.error(errors, "must not be empty: leave it out to accept any");
    }
    Some(items.iter().filter_map(|item| role(item, errors)).collect::<BTreeSet<_>>())
}

/// Removes the accepted roles whose resources an app with the role `own` is never offered. If none remains, it accepts unreserved
/// resources, as in Marathon 1.9. `at` is the app.
pub(super) fn drop_foreign_roles(roles: &mut BTreeSet<Role>, own: &Role, at: &JsonField<'_>, errors: &mut ValidationErrors) {
    let is_empty = roles.is_empty();
    roles.retain(|role| {
        let why = foreign_role(role, own);
        why.map(|why| at.tolerate_below("/acceptedResourceRoles", errors, why)).is_none()
    });
    if roles.is_empty() && !is_empty {
        roles.insert(Role::any());
    }
}

/// Why an app with the role `own` cannot accept `role`.
pub(super) fn foreign_role(role: &Role, own: &Role) -> Option<String> {
    (!role.is_any() && role != own)
        .then(|| format!("must contain only '*' and the app's own role '{own}'; '{role}' is neither"))
}

/// Reads the name of a role, with the rules of Mesos.
pub(super) fn role(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Role> {
    let name = at.text(errors)?;
    let bad = |c: char| c.is_whitespace() || c.is_control() || "/\\".contains(c);
    if name.is_empty() || name == "." || name == ".." || name.starts_with('-') || name.contains(bad) || name.len() > 128 {
        at.error(errors, "must be a valid role: not empty, without spaces, slashes or a leading '-'");
        return None;
    }
    Some(Role::new(name))
}
