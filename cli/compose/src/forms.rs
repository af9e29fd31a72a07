//! Rewrites the short forms of a service to its long ones, so that files can be merged and each key has one reader. What cannot be
//! rewritten stays, and that reader refuses it.

use crate::field::text_of;
use serde_json::{Map, Value, json};
use std::path::{Component, Path, PathBuf};

/// The key of the map that stands for a value with the tag `!override`.
pub(crate) const OVERRIDE: &str = "!override";

/// Most ports of an app.
pub(crate) const PORTS_MAX: usize = 128;

/// `base` is the directory of the service's file, relative to the project.
pub(crate) fn lengthen(service: &mut Value, base: &Path) {
    let Some(members) = service.as_object_mut() else { return };
    for (key, value) in members {
        let value = if value.get(OVERRIDE).is_some() { &mut value[OVERRIDE] } else { value };
        match key.as_str() {
            "environment" | "labels" | "sysctls" | "annotations" => to_map(value, &|item| pair(item, &['='])),
            "networks" => to_map(value, &|name| (name.to_owned(), Value::Null)),
            "depends_on" => to_map(value, &|name| (name.to_owned(), json!({"condition": "service_started", "required": true}))),
            "deploy" => value.get_mut("labels").into_iter().for_each(|labels| to_map(labels, &|item| pair(item, &['=']))),
            "extra_hosts" => hosts(value),
            "dns" | "dns_search" | "tmpfs" => {
                to_list(value);
                value.as_array_mut().into_iter().for_each(|items| items.retain(|item| item != ""));
            }
            "devices" => {
                each(value, &|text| Some(["source", "target", "permissions"].into_iter().zip(text.splitn(3, ':')).collect()))
            }
            "env_file" | "label_file" => {
                to_list(value);
                each(value, &|path| Some(json!({ "path": path })));
                items(value).for_each(|item| rebase(item, "path", base));
            }
            "secrets" | "configs" => each(value, &|source| Some(json!({ "source": source }))),
            "volumes" => {
                each(value, &volume);
                items(value).filter(|item| item["type"] == "bind").for_each(|item| rebase(item, "source", base));
            }
            "ports" => ports(value),
            _ => {}
        }
    }
}

/// Makes the relative path in a member relative to the project.
pub(crate) fn rebase(value: &mut Value, member: &str, base: &Path) {
    if let Some(Value::String(path)) = value.get_mut(member)
        && !path.starts_with('~')
        && !path.is_empty()
    {
        *path = clean(&base.join(&*path)).to_string_lossy().into_owned();
    }
}

/// A path without `.`, and with `..` only at its start.
pub(crate) fn clean(path: &Path) -> PathBuf {
    let mut clean = PathBuf::new();
    for part in path.components().filter(|part| *part != Component::CurDir) {
        match (part, clean.components().next_back()) {
            (Component::ParentDir, Some(Component::Normal(_) | Component::RootDir)) => _ = clean.pop(),
            _ => clean.push(part),
        }
    }
    if clean.as_os_str().is_empty() { ".".into() } else { clean }
}

pub(crate) fn to_list(value: &mut Value) {
    if value.is_string() {
        *value = Value::Array(vec![value.take()]);
    }
}

fn items(value: &mut Value) -> impl Iterator<Item = &mut Value> {
    value.as_array_mut().into_iter().flatten()
}

fn each(list: &mut Value, long: &dyn Fn(&str) -> Option<Value>) {
    for item in items(list) {
        if let Some(long) = item.as_str().and_then(long) {
            *item = long;
        }
    }
}

fn to_map(value: &mut Value, member: &dyn Fn(&str) -> (String, Value)) {
    let members = |items: &Vec<Value>| items.iter().map(|item| item.as_str().map(member)).collect::<Option<Map<_, _>>>();
    if let Some(members) = value.as_array().and_then(members) {
        *value = members.into();
    }
}

fn pair(item: &str, separators: &[char]) -> (String, Value) {
    item.split_once(separators).map_or((item.to_owned(), Value::Null), |(name, value)| (name.to_owned(), value.into()))
}

/// A name can have several addresses, so the result is a list.
fn hosts(value: &mut Value) {
    let Some(members) = value.as_object_mut() else { return };
    let mut all = Vec::new();
    for (name, addresses) in members {
        to_list(addresses);
        all.extend(addresses.as_array().into_iter().flatten().map(|to| format!("{name}={}", text_of(to).unwrap_or_default())));
    }
    *value = all.into();
}

/// `[SOURCE:]TARGET[:OPTIONS]`.
fn volume(text: &str) -> Option<Value> {
    let (source, target, options) = match text.split(':').collect::<Vec<_>>()[..] {
        [target] => return Some(json!({"type": "volume", "target": target})),
        [source, target] => (source, target, ""),
        [source, target, options] => (source, target, options),
        _ => return None,
    };
    let kind = if source.starts_with(['.', '/', '~']) { "bind" } else { "volume" };
    let mut long = json!({"type": kind, "source": source, "target": target});
    for option in options.split(',') {
        match option {
            "ro" | "rw" => long["read_only"] = (option == "ro").into(),
            "nocopy" => long["volume"]["nocopy"] = true.into(),
            "z" | "Z" => long["bind"]["selinux"] = option.into(),
            "shared" | "rshared" | "slave" | "rslave" | "private" | "rprivate" => long["bind"]["propagation"] = option.into(),
            "cached" | "delegated" | "consistent" => long["consistency"] = option.into(),
            "" => {}
            _ => return None,
        }
    }
    (!source.is_empty()).then_some(long)
}

fn ports(value: &mut Value) {
    let Some(items) = value.as_array_mut() else { return };
    for item in std::mem::take(items) {
        match text_of(&item).filter(|_| items.len() <= PORTS_MAX).and_then(|text| port(&text)) {
            Some(long) => items.extend(long),
            None => items.push(item),
        }
    }
}

/// `[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]`, in which both ports can be ranges.
fn port(text: &str) -> Option<Vec<Value>> {
    let range = |text: &str| {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        Some(first.parse::<u16>().ok()?..=last.parse().ok()?).filter(|range| !range.is_empty())
    };
    let (ports, protocol) = text.split_once('/').unwrap_or((text, ""));
    let protocol = if protocol.is_empty() { "tcp" } else { protocol };
    let mut parts = ports.rsplitn(3, ':');
    let (targets, published, address) = (range(parts.next()?)?, parts.next().filter(|port| !port.is_empty()), parts.next());
    let first = match published.map(range) {
        Some(published) if targets.len() > 1 => Some(*published.filter(|published| published.len() == targets.len())?.start()),
        _ => None,
    };
    let long = |(offset, target): (usize, u16)| {
        let published = first.map(|first| (usize::from(first) + offset).to_string()).or(published.map(str::to_owned));
        let address = address.map(|address| address.trim_matches(['[', ']'])).filter(|address| !address.is_empty());
        json!({"target": target, "published": published, "host_ip": address, "protocol": protocol.to_ascii_lowercase()})
    };
    Some(targets.take(PORTS_MAX + 1).enumerate().map(long).collect())
}
