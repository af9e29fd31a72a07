//! `[agent.devices.NAME]`: the devices that this machine grants to tasks.

use super::reader::{Reader, text, texts};
use super::values::set;
use drover_agent::AgentConfig;
use drover_core::model::cluster::permissions::is_within;
use drover_core::model::tasks::device::{self, DEVICE_COUNT_MAX, DEVICES_MAX, GPUS, NodeDevice};
use drover_core::model::tasks::resources::CUSTOM_RESOURCES_MAX;
use drover_core::node::unit::DEVICE_COPIES;
use std::collections::BTreeSet;

/// Maximum number of apps, groups and jobs in `for`.
const SCOPES_MAX: usize = 64;

/// Maximum length of a path.
const PATH_BYTES_MAX: usize = 255;

/// What every task has of its own.
const OF_EVERY_TASK: [&str; 4] = ["/dev/mqueue", "/dev/pts", "/dev/shm", DEVICE_COPIES];

/// Reads the devices, and adds the resources that count them. The resources, limits and permissions must be in `config`.
pub(super) fn devices(reader: &mut Reader<'_>, config: &mut AgentConfig, check_scope: fn(&str) -> Result<(), String>) {
    let read = reader.tables("devices", |reader| {
        if !reader.has("shared") && !reader.has("exclusive") {
            reader.error("shared", "is missing: a device needs paths in `shared`, in `exclusive` or in both");
        }
        let (is_counted, shared) = (reader.has("exclusive"), reader.value("shared", Vec::new(), paths));
        let device = NodeDevice { shared, exclusive: reader.value("exclusive", Vec::new(), exclusive) };
        let scopes = reader.optional("for", |value| match set(value, check_scope)? {
            scopes if scopes.len() > SCOPES_MAX => Err(format!("must have at most {SCOPES_MAX} apps, groups and jobs")),
            scopes => Ok(scopes),
        });
        (device, is_counted, scopes)
    });
    if read.len() > DEVICES_MAX {
        return reader.error("devices", format!("must have at most {DEVICES_MAX} names"));
    }
    let all: Vec<&String> = read.values().flat_map(|(device, ..)| device.paths()).collect();
    for (name, (device, is_counted, scopes)) in &read {
        let key = format!("devices.{name}");
        if let Err(why) = device::check_name(name) {
            reader.error(&key, why);
        }
        let is_repeated =
            |path: &&String| all.iter().filter(|other| is_within(path, other) || is_within(other, path)).count() > 1;
        for path in device.exclusive.iter().flatten().filter(is_repeated).collect::<BTreeSet<_>>() {
            reader
                .error(&format!("{key}.exclusive"), format!("{path:?} overlaps with another path, so two tasks could have it"));
        }
        let count = if *is_counted { device.exclusive.len() as u64 } else { config.limits.tasks.into() };
        if name != GPUS {
            let counted = device::as_resources([(name.as_str(), count)]).custom;
            if counted.iter().any(|(resource, _)| config.resources.custom.get(resource).is_some()) {
                reader.error(&key, format!("defines the resource device/{name}; remove that from [agent.resources.custom]"));
            }
            config.resources.custom.add(&counted);
        } else if !is_counted {
            reader.error(&key, "needs `exclusive`, with an item for each GPU; give a shared one another name");
        } else if config.resources.gpus.replace(count).is_some_and(|configured| configured != count) {
            reader.error("resources.gpus", format!("must be left out, or be {count} as in [agent.devices.gpus]"));
        }
        config.permissions.devices.extend(scopes.clone().map(|scopes| (name.clone(), scopes)));
        config.devices.insert(name.clone(), device.clone());
    }
    if !read.is_empty() && config.resources.custom.iter().count() > CUSTOM_RESOURCES_MAX {
        reader.error("devices", format!("must be at most {CUSTOM_RESOURCES_MAX} together with [agent.resources.custom]"));
    }
}

fn exclusive(value: &toml::Value) -> Result<Vec<Vec<String>>, String> {
    let items = value.as_array().filter(|items| (1..=DEVICE_COUNT_MAX as usize).contains(&items.len()));
    let items =
        items.ok_or_else(|| format!("must be a list of 1 to {DEVICE_COUNT_MAX} items, each a path or a list of paths"))?;
    items.iter().map(|item| if item.is_array() { paths(item) } else { Ok(vec![checked(text(item)?)?]) }).collect()
}

fn paths(value: &toml::Value) -> Result<Vec<String>, String> {
    match texts(value)? {
        paths if (1..=DEVICE_COUNT_MAX as usize).contains(&paths.len()) => paths.into_iter().map(checked).collect(),
        _ => Err(format!("must have 1 to {DEVICE_COUNT_MAX} paths")),
    }
}

fn checked(path: String) -> Result<String, String> {
    // systemd writes mounts to the unit's file without quotes.
    let is_name = |name: &str| {
        !["", ".", ".."].contains(&name) && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_.-+@".contains(&byte))
    };
    if path.len() > PATH_BYTES_MAX || !path.strip_prefix("/dev/").is_some_and(|below| below.split('/').all(is_name)) {
        return Err(format!(
            "{path:?} must be a path below /dev of at most {PATH_BYTES_MAX} letters, digits and / _ . - + @, without '..' and a trailing '/'"
        ));
    }
    match OF_EVERY_TASK.iter().find(|other| is_within(&path, other)) {
        Some(other) => Err(format!("{path:?} cannot be granted: {other} has no devices of the machine")),
        None => Ok(path),
    }
}
