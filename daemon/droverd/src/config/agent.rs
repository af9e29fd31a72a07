//! `[agent]`: tasks run on this machine.

use super::reader::{Reader, boolean, count, duration, milli, size, text, text_map, texts};
use super::values::{
    address, fit, host_and_port, meant_as_megabytes, ports, set, size_within, unless_off, unreachable_address,
};
use drover_agent::{AgentConfig, ApiListen, Manager, MetricsListen};
use drover_core::model::cluster::agent::{ABSENCE_MAX, ATTRIBUTE_BYTES_MAX, ATTRIBUTES_MAX};
use drover_core::model::cluster::permissions::{ANY_USER, EVERYTHING, Permissions, is_within};
use drover_core::model::ids::{GroupId, JobName, Role};
use drover_core::model::tasks::resources::{CUSTOM_RESOURCES_MAX, CustomResources, CustomValue, ResourceName};
use drover_core::model::tasks::sandbox;
use drover_core::node::unit::check_shared_directory;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;

pub(super) fn agent(reader: &mut Reader<'_>, name: &str, data_dir: &Path) -> AgentConfig {
    reader.warn("masters", unreachable_address);
    let masters = reader.value("masters", Vec::new(), |value| {
        let masters = texts(value)?;
        masters.iter().try_for_each(|master| host_and_port(master)).map(|()| masters)
    });
    let mut config = AgentConfig::new(name, data_dir.to_owned(), masters);
    config.attributes = reader.value("attributes", BTreeMap::new(), |value| {
        let attributes = text_map(value)?;
        let is_long = |(name, value): (&String, &String)| name.len().max(value.len()) > ATTRIBUTE_BYTES_MAX;
        if attributes.len() > ATTRIBUTES_MAX || attributes.iter().any(is_long) {
            return Err(format!(
                "must be at most {ATTRIBUTES_MAX}, with names and values of at most {ATTRIBUTE_BYTES_MAX} bytes"
            ));
        }
        Ok(attributes)
    });
    config.address = reader.optional("address", node_address);
    config.manager = reader.value("manager", config.manager, |value| match value.as_str() {
        Some("system") => Ok(Manager::System),
        Some("user") => Ok(Manager::User),
        _ => Err("must be \"system\" or \"user\"".to_owned()),
    });
    config.task_slice = reader.value("task_slice", config.task_slice.clone(), |value| {
        text(value).ok().filter(|slice| slice.ends_with(".slice")).ok_or_else(|| "must end in .slice".to_owned())
    });
    if let Some(listen) = reader.optional("metrics_listen", metrics_listen) {
        config.metrics_listen = listen;
    }
    config.mesos_listen = reader.value("mesos_listen", None, unless_off(address, std::convert::identity));
    if let Some(listen) = reader.optional("api_listen", api_listen) {
        config.api_listen = listen;
    }
    config.absence = reader.value("absence", config.absence, |value| match duration(value)? {
        absence if absence > ABSENCE_MAX => Err("must be at most 168h".to_owned()),
        absence => Ok(absence),
    });
    config.allows_exec = reader.value("exec", config.allows_exec, boolean);
    config.trusts_closures = reader.value("trust_closures", config.trusts_closures, boolean);
    config.permissions = reader.table("tasks", permissions);
    let (runs_images, images) = reader.table("images", super::images::images);
    config.downloads = reader.table("downloads", |reader| super::downloads::downloads(reader, &images.settings));
    config.images = runs_images.then_some(images);
    config.network = reader.table("network", super::network_of_node::network);
    config.upgrade = reader.table("upgrade", super::upgrade::upgrade);
    config.limits = reader.table("limits", |reader| agent_limits(reader, config.limits));
    config.resources = reader.table("resources", |reader| resources(reader, config.resources.clone()));
    super::devices::devices(reader, &mut config, check_scope);
    for (name, part) in reader.tables("reserved", |reader| resources(reader, Default::default())) {
        match Role::parse(&name) {
            Ok(role) if !role.is_any() => _ = config.reserved.insert(role, part),
            _ => reader.error(&format!("reserved.{name}"), "must be the name of a role, such as \"db\" or \"eng/web\""),
        }
    }
    config
}

/// The privileges that tasks can get in addition to the defaults of the sandbox.
pub(super) fn permissions(reader: &mut Reader<'_>) -> Permissions {
    let users = reader.value("users", BTreeSet::new(), |value| {
        set(value, |user| match user {
            ANY_USER => Ok(()),
            user => sandbox::check_user(user).map_or(Ok(()), |error| Err(error.why)),
        })
    });
    let capabilities = reader.value("capabilities", BTreeSet::new(), |value| set(value, sandbox::check_capability));
    let writable = reader.value("writable", BTreeSet::new(), |value| set(value, check_plain_path));
    let writable_volumes = reader.values("writable_volumes", |scope, paths| {
        check_scope(scope)?;
        set(paths, check_plain_path)
    });
    let shared = reader.values("shared", |role, paths| {
        Role::parse(role).map_err(|_| "must be below the name of a role, such as \"*\" or \"eng/web\"".to_owned())?;
        set(paths, |path| check_plain_path(path).and_then(|()| check_shared_directory(path)))
    });
    let trees = || writable_volumes.values().chain(shared.values()).flatten();
    // If everything is writable, only tasks of root can write outside their directory. They do not need a link to read a file.
    let written = || writable.iter().chain(trees()).filter(|path| *path != EVERYTHING);
    let check_links = |path: &str, is_affected: &dyn Fn(&str) -> bool| match written().find(|other| is_affected(other)) {
        Some(other) => Err(overlap(path, other)),
        None => Ok(()),
    };
    let credentials = reader.values("credentials", |scope, paths| {
        check_scope(scope)?;
        set(paths, |path| {
            sandbox::check_credential_path(path).map_err(|why| format!("{path:?} {why}"))?;
            check_links(path, &|other| is_within(path, other) || is_within(other, path))
        })
    });
    // Links in the tree of a volume cannot lead out of it, but links on the way to that tree are followed.
    let check_tree = |path: &str| check_links(path, &|other| path != other && is_within(path, other));
    let volumes = reader.values("volumes", |scope, paths| {
        check_scope(scope)?;
        set(paths, |path| check_plain_path(path).and_then(|()| check_tree(path)))
    });
    for why in writable_volumes.values().flatten().filter_map(|path| check_tree(path).err()) {
        reader.error("writable_volumes", why);
    }
    for why in shared.values().flatten().filter_map(|path| check_tree(path).err()) {
        reader.error("shared", why);
    }
    // systemd follows links on the way to a path in `writable` too.
    for path in &writable {
        let is_above = |other: &&String| *other != path && *other != EVERYTHING && is_within(path, other);
        if let Some(other) = trees().find(is_above) {
            reader.error("writable", overlap(path, other));
        }
    }
    let privileged = reader.value("privileged", BTreeSet::new(), |value| set(value, check_scope));
    let systems = reader.value("systems", BTreeSet::new(), |value| set(value, check_scope));
    let shared =
        shared.into_iter().filter_map(|(role, paths)| Some((Role::parse(&role).ok()?, paths))).collect::<BTreeMap<_, _>>();
    Permissions {
        users,
        capabilities,
        writable,
        credentials,
        volumes,
        writable_volumes,
        privileged,
        systems,
        devices: BTreeMap::new(),
        shared,
    }
}

fn overlap(path: &str, written: &str) -> String {
    format!("{path:?} overlaps with {written:?}, in which a task could create a link to any file")
}

fn check_plain_path(path: &str) -> Result<(), String> {
    let is_plain = |path: &str| path.is_empty() || path.split('/').all(|part| !["", ".", ".."].contains(&part));
    match path.strip_prefix('/').is_some_and(is_plain) {
        true => Ok(()),
        false => Err(format!("{path:?} must be an absolute path without '..' and without a trailing '/'")),
    }
}

/// Checks the name of an app, group or job that gets a permission.
fn check_scope(scope: &str) -> Result<(), String> {
    let is_good = match scope.starts_with('/') {
        true => GroupId::parse(scope).is_ok_and(|group| group.as_str() == scope),
        false => JobName::parse(scope).is_ok(),
    };
    if is_good {
        Ok(())
    } else {
        Err("must be below the path of an app or of a group, such as \"/shop\", or the name of a job".to_owned())
    }
}

fn node_address(value: &toml::Value) -> Result<IpAddr, String> {
    let address = text(value).ok().and_then(|text| text.parse::<IpAddr>().ok());
    let address = address.filter(|address| !address.is_unspecified() && !address.is_multicast());
    address.ok_or_else(|| "must be an IP address of this machine such as \"10.0.0.7\"".to_owned())
}

pub(super) fn metrics_listen(value: &toml::Value) -> Result<MetricsListen, String> {
    if value.as_str() == Some("off") {
        return Ok(MetricsListen::Off);
    }
    address(value)
        .map(MetricsListen::At)
        .map_err(|_| "must be \"off\", or an address and a port such as \"127.0.0.1:7072\"".to_owned())
}

/// Only loopback addresses, because clients send their tokens without TLS.
fn api_listen(value: &toml::Value) -> Result<ApiListen, String> {
    if value.as_str() == Some("off") {
        return Ok(ApiListen::Off);
    }
    let wrong = || "must be \"off\", or a loopback address and a port such as \"127.0.0.1:7070\"".to_owned();
    address(value).ok().filter(|address| address.ip().is_loopback()).map(ApiListen::At).ok_or_else(wrong)
}

fn agent_limits(reader: &mut Reader<'_>, default: drover_agent::Limits) -> drover_agent::Limits {
    let tasks = reader.value("tasks", u64::from(default.tasks), count(0..=100_000));
    drover_agent::Limits {
        tasks: u32::try_from(tasks).unwrap_or(u32::MAX),
        log_streams: fit(reader.value("log_streams", default.log_streams as u64, count(0..=10_000))),
        exec_streams: fit(reader.value("exec_streams", default.exec_streams as u64, count(1..=1000))),
        message: fit(reader.value("message", default.message as u64, size_within(1 << 20, 1 << 30, "1M", "1G"))),
        usage_interval: reader.value("usage_interval", default.usage_interval, usage_interval),
    }
}

fn usage_interval(value: &toml::Value) -> Result<Option<drover_core::model::time::Millis>, String> {
    if value.as_str() == Some("off") {
        return Ok(None);
    }
    let interval = duration(value).ok().filter(|interval| (1_000..=600_000).contains(&interval.0));
    interval.map(Some).ok_or_else(|| "must be \"off\", or a duration from \"1s\" to \"10min\"".to_owned())
}

pub(super) fn resources(reader: &mut Reader<'_>, default: drover_agent::ResourceOverrides) -> drover_agent::ResourceOverrides {
    reader.warn("mem", meant_as_megabytes);
    reader.warn("disk", meant_as_megabytes);
    drover_agent::ResourceOverrides {
        cpus_milli: reader.optional("cpus", milli).or(default.cpus_milli),
        mem_bytes: reader.optional("mem", size).or(default.mem_bytes),
        disk_bytes: reader.optional("disk", size).or(default.disk_bytes),
        gpus: reader.optional("gpus", count(0..=1024)).or(default.gpus),
        ports: reader.optional("ports", ports).or(default.ports),
        custom: custom_resources(reader),
    }
}

fn custom_resources(reader: &mut Reader<'_>) -> CustomResources {
    let custom = reader.values("custom", |name, value| {
        let name = ResourceName::parse(name).map_err(|why| format!("has a name that {why}"))?;
        let only = value.as_table().filter(|table| table.len() == 1).and_then(|table| table.iter().next());
        let value = match only {
            None if value.is_integer() || value.is_float() => CustomValue::Milli(milli(value)?),
            Some((key, items)) if key == "set" => CustomValue::Set(texts(items)?.into_iter().collect::<BTreeSet<_>>().into()),
            Some((key, ranges)) if key == "ranges" => CustomValue::Ranges(ports(ranges)?),
            _ => return Err(r#"must be a number, { set = ["a", "b"] } or { ranges = ["1-10"] }"#.to_owned()),
        };
        value.check().map(|()| (name, value))
    });
    if custom.len() > CUSTOM_RESOURCES_MAX {
        reader.error("custom", format!("must have at most {CUSTOM_RESOURCES_MAX} resources"));
    }
    custom.into_values().collect()
}
