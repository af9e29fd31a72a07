//! Resources in both formats of Mesos. The older one names a role, and can only show one reservation. The newer one lists the
//! reservations ([`Capability::ReservationRefinement`](drover_core::model::frameworks::framework::Capability::ReservationRefinement)).

use super::{Errors, MEGABYTE, NOT_SUPPORTED, wire};
use drover_core::model::cluster::agent::Agent;
use drover_core::model::frameworks::reservation::{
    NamedResources, NamedVolume, RESERVATIONS_MAX, ReservationInfo, VOLUMES_MAX, reservations_of,
};
use drover_core::model::ids::Role;
use drover_core::model::tasks::resources::{
    CUSTOM_RESOURCES_MAX, CustomResources, CustomValue, Pool, Pools, Ports, ResourceName, Scalars,
};
use itertools::Itertools;
use std::sync::Arc;

/// Maximum number of entries with custom resources in a list. Each is added to a set that may be large.
const CUSTOM_ENTRIES_MAX: usize = 64;

/// Maximum amount of a resource. For memory and disk space it is one pebibyte.
const AMOUNT_MAX: f64 = 1_073_741_824.0;

/// Converts resources of an agent. `allocated_to`: the role to which they are offered or allocated, if the client is to know it.
/// The older format leaves out what is reserved more than once.
pub fn resources(pools: &Pools, agent: &Agent, is_new_format: bool, allocated_to: Option<&Role>) -> Vec<wire::Resource> {
    let allocation_info = || allocated_to.map(|role| wire::AllocationInfo { role: Some(role.to_string()) });
    let of_pool = |pool: &Pool| {
        let (reserved, disk) = (reservation(agent, pool, is_new_format)?, disk(agent, pool));
        let is_destroyed = pool.volume_id().is_some() && disk.is_none();
        (!is_destroyed).then(|| wire::Resource { allocation_info: allocation_info(), disk, ..reserved })
    };
    let mut resources = Vec::new();
    for (pool, part) in &pools.scalars {
        let Some(resource) = of_pool(pool) else { continue };
        let disk = match pool.volume_id() {
            // Exact, because a task must name the whole volume.
            Some(_) => (part.disk_bytes as f64 * 1000.0 / MEGABYTE as f64).round() / 1000.0,
            None => (part.disk_bytes / MEGABYTE) as f64,
        };
        let amounts = [
            ("cpus", part.cpus_milli as f64 / 1000.0),
            // Rounded down, because the client may use everything that it is offered.
            ("mem", (part.mem_bytes / MEGABYTE) as f64),
            ("disk", disk),
            ("gpus", part.gpus as f64),
        ];
        resources.extend(amounts.into_iter().filter(|(_, value)| *value > 0.0).map(|(name, value)| wire::Resource {
            name: name.to_owned(),
            r#type: wire::ValueType::Scalar.into(),
            scalar: Some(wire::Scalar { value }),
            ..resource.clone()
        }));
        resources.extend(part.custom.iter().map(|(name, value)| with_value(resource.clone(), name.as_str(), value)));
    }
    for (pool, ports) in pools.ports.iter().filter(|(_, ports)| !ports.is_empty()) {
        resources.extend(of_pool(pool).map(|resource| with_value(resource, "ports", &CustomValue::Ranges(ports.clone()))));
    }
    resources
}

fn with_value(resource: wire::Resource, name: &str, value: &CustomValue) -> wire::Resource {
    let named = wire::Resource { name: name.to_owned(), ..resource };
    let range = |(begin, end): &(u16, u16)| wire::Range { begin: (*begin).into(), end: (*end).into() };
    match value {
        CustomValue::Milli(milli) => wire::Resource {
            r#type: wire::ValueType::Scalar.into(),
            scalar: Some(wire::Scalar { value: *milli as f64 / 1000.0 }),
            ..named
        },
        CustomValue::Ranges(ranges) => wire::Resource {
            r#type: wire::ValueType::Ranges.into(),
            ranges: Some(wire::Ranges { range: ranges.ranges().iter().map(range).collect() }),
            ..named
        },
        CustomValue::Set(items) => wire::Resource {
            r#type: wire::ValueType::Set.into(),
            set: Some(Box::new(wire::Set { item: items.iter().cloned().collect() })),
            ..named
        },
    }
}

/// A resource with the reservations of a pool. `None`: the agent no longer has them, or the format cannot show them.
fn reservation(agent: &Agent, pool: &Pool, is_new_format: bool) -> Option<wire::Resource> {
    let reservations = reservations_of(agent, pool)?;
    let details = |info: &ReservationInfo| {
        let label = |(key, value): &(String, Option<String>)| wire::Label { key: key.clone(), value: value.clone() };
        let labels: Vec<wire::Label> = info.labels.iter().map(label).collect();
        let labels = (!labels.is_empty()).then_some(wire::Labels { labels });
        wire::ReservationInfo { principal: info.principal.clone(), labels, ..wire::ReservationInfo::default() }
    };
    if is_new_format {
        let full = |info: &ReservationInfo| {
            let kind = if info.is_dynamic { wire::ReservationType::Dynamic } else { wire::ReservationType::Static };
            wire::ReservationInfo { r#type: Some(kind.into()), role: Some(info.role.to_string()), ..details(info) }
        };
        return Some(wire::Resource { reservations: reservations.iter().map(full).collect(), ..wire::Resource::default() });
    }
    let reservation = match reservations.as_slice() {
        [] => None,
        [info] => info.is_dynamic.then(|| Box::new(details(info))),
        _ => return None,
    };
    Some(wire::Resource { role: Some(pool.role().to_string()), reservation, ..wire::Resource::default() })
}

fn disk(agent: &Agent, pool: &Pool) -> Option<Box<wire::DiskInfo>> {
    let id = pool.volume_id()?;
    let volume = agent.reservations.get(&pool.reservation()?)?.volumes.get(id)?;
    let persistence = wire::Persistence { id: id.to_owned(), principal: volume.principal.clone() };
    let volume = wire::Volume {
        mode: wire::VolumeMode::Rw.into(),
        container_path: volume.container_path.clone(),
        ..wire::Volume::default()
    };
    Some(Box::new(wire::DiskInfo { persistence: Some(persistence), volume: Some(volume), source: None }))
}

/// Reads resources in both formats. Those with the same reservations are put together, except volumes.
///
/// # Errors
/// All that drover does not support or that is invalid, each with its field.
pub fn named_resources(resources: &[wire::Resource]) -> Result<Vec<NamedResources>, String> {
    let mut errors = Errors::default();
    let named = read_resources(resources, &mut errors);
    errors.into_result()?;
    Ok(named)
}

pub(super) fn read_resources(resources: &[wire::Resource], errors: &mut Errors) -> Vec<NamedResources> {
    errors.add_if(resources.is_empty(), "resources", "must not be empty");
    // The port ranges of a part are merged together, because a call may have very many.
    let mut parts: Vec<(NamedResources, Vec<(u16, u16)>)> = Vec::new();
    let (mut custom, mut custom_entries) = (CustomResources::NONE, 0);
    for resource in resources {
        let (part, ranges) = read_resource(resource, errors);
        custom_entries += part.scalars.custom.iter().count();
        if custom_entries > CUSTOM_ENTRIES_MAX {
            errors.add("resources", format!("must have at most {CUSTOM_ENTRIES_MAX} entries with custom resources"));
            break;
        }
        if let Err(why) = add_custom(&mut custom, &part.scalars.custom) {
            errors.add(&format!("resources.{}", resource.name), &why);
            break;
        }
        let position = parts
            .iter()
            .position(|(known, _)| known.volume.is_none() && part.volume.is_none() && known.reservations == part.reservations);
        if let Some((known, known_ranges)) = position.and_then(|position| parts.get_mut(position)) {
            known.scalars = known.scalars.plus(&part.scalars);
            known_ranges.extend(ranges);
        } else if parts.len() <= RESERVATIONS_MAX + VOLUMES_MAX {
            parts.push((part, ranges));
        } else {
            errors.add("resources", "must not have more reservations and volumes than an agent");
            break;
        }
    }
    let merge = |(part, ranges): (NamedResources, Vec<(u16, u16)>)| {
        let ports = Ports::from_ranges(ranges);
        NamedResources { ports, ..part }
    };
    parts.into_iter().map(merge).collect()
}

/// Reads a resource, and its port ranges.
fn read_resource(resource: &wire::Resource, errors: &mut Errors) -> (NamedResources, Vec<(u16, u16)>) {
    let field = format!("resources.{}", resource.name);
    for (part, is_given) in [
        ("provider_id", resource.provider_id.is_some()),
        ("revocable", resource.revocable.is_some()),
        ("shared", resource.shared.is_some()),
    ] {
        if is_given {
            errors.add(&format!("{field}.{part}"), NOT_SUPPORTED);
        }
    }
    let mut part = NamedResources { reservations: read_reservations(resource, &field, errors), ..NamedResources::default() };
    let mut ranges = Vec::new();
    match resource.name.as_str() {
        "cpus" | "mem" | "disk" | "gpus" => part.scalars = errors.check(&field, scalars(resource)).unwrap_or_default(),
        "ports" => ranges = errors.check(&field, port_ranges(resource)).unwrap_or_default(),
        _ => part.scalars.custom = errors.check(&field, custom(resource)).unwrap_or_default(),
    }
    part.volume = resource.disk.as_ref().and_then(|disk| read_volume(disk, &format!("{field}.disk"), errors));
    (part, ranges)
}

/// The reservations of a resource. Without any, and with the role `*`, it is not reserved.
fn read_reservations(resource: &wire::Resource, field: &str, errors: &mut Errors) -> Vec<ReservationInfo> {
    let mut read = |info: &wire::ReservationInfo, role: Option<&str>, is_dynamic: Option<bool>| {
        let role = errors.check(&format!("{field}.role"), Role::parse(role.unwrap_or_default()))?;
        let is_dynamic = errors.check(&format!("{field}.reservations"), is_dynamic.ok_or("need the type STATIC or DYNAMIC"))?;
        let labels = info.labels.iter().flat_map(|labels| &labels.labels);
        let labels = labels.map(|label| (label.key.clone(), label.value.clone())).collect_vec();
        Some(ReservationInfo { role, is_dynamic, principal: info.principal.clone(), labels })
    };
    if !resource.reservations.is_empty() {
        let is_dynamic = |info: &wire::ReservationInfo| match info.r#type() {
            wire::ReservationType::Static => Some(false),
            wire::ReservationType::Dynamic => Some(true),
            wire::ReservationType::Unknown => None,
        };
        return resource
            .reservations
            .iter()
            .filter_map(|info| read(info, info.role.as_deref(), is_dynamic(info)))
            .collect_vec();
    }
    match &resource.reservation {
        None if resource.role() == "*" => Vec::new(),
        None => read(&wire::ReservationInfo::default(), resource.role.as_deref(), Some(false)).into_iter().collect(),
        Some(info) => read(info, resource.role.as_deref(), Some(true)).into_iter().collect(),
    }
}

fn read_volume(disk: &wire::DiskInfo, field: &str, errors: &mut Errors) -> Option<NamedVolume> {
    errors.add_if(disk.source.is_some(), &format!("{field}.source"), NOT_SUPPORTED);
    let (Some(persistence), Some(volume)) = (&disk.persistence, &disk.volume) else {
        errors.add(field, "must have 'persistence' and 'volume'");
        return None;
    };
    let is_other = volume.host_path.is_some() || volume.image.is_some() || volume.source.is_some();
    errors.add_if(is_other, &format!("{field}.volume"), "must only have 'container_path' and 'mode'");
    errors.add_if(volume.mode() != wire::VolumeMode::Rw, &format!("{field}.volume.mode"), "must be RW");
    Some(NamedVolume {
        id: persistence.id.clone(),
        principal: persistence.principal.clone(),
        container_path: volume.container_path.clone(),
    })
}

fn milli(resource: &wire::Resource) -> Result<u64, &'static str> {
    let value = resource.scalar.as_ref().ok_or("must be a scalar")?.value;
    if !(0.0..=AMOUNT_MAX).contains(&value) {
        return Err("must be from 0 to 1073741824");
    }
    // Mesos calculates with thousandths.
    Ok((value * 1000.0).round() as u64)
}

fn scalars(resource: &wire::Resource) -> Result<Scalars, &'static str> {
    let (milli, none) = (milli(resource)?, Scalars::ZERO);
    match resource.name.as_str() {
        "cpus" => Ok(Scalars { cpus_milli: milli, ..none }),
        "mem" => Ok(Scalars { mem_bytes: milli * MEGABYTE / 1000, ..none }),
        "disk" => Ok(Scalars { disk_bytes: milli * MEGABYTE / 1000, ..none }),
        "gpus" if milli.is_multiple_of(1000) => Ok(Scalars { gpus: milli / 1000, ..none }),
        _ => Err("must be a whole number"),
    }
}

fn custom(resource: &wire::Resource) -> Result<CustomResources, String> {
    let name = ResourceName::parse(&resource.name).map_err(|why| format!("has a name that {why}"))?;
    let value = match (resource.r#type(), &resource.set) {
        (wire::ValueType::Scalar, _) => CustomValue::Milli(milli(resource)?),
        (wire::ValueType::Ranges, _) => CustomValue::Ranges(Ports::from_ranges(port_ranges(resource)?)),
        (wire::ValueType::Set, Some(set)) => CustomValue::Set(Arc::new(set.item.iter().cloned().collect())),
        _ => return Err("must be a scalar, ranges or a set".to_owned()),
    };
    value.check()?;
    Ok([(name, value)].into_iter().collect())
}

/// Adds to the custom resources of a list. The limits apply to their sum.
fn add_custom(all: &mut CustomResources, more: &CustomResources) -> Result<(), String> {
    if !all.has_types_of(more) {
        return Err("must have the same type each time".to_owned());
    }
    all.add(more);
    if all.iter().count() > CUSTOM_RESOURCES_MAX {
        return Err(format!("is one too many: there may be {CUSTOM_RESOURCES_MAX} custom resources"));
    }
    more.iter().filter_map(|(name, _)| all.get(name)).try_for_each(CustomValue::check)
}

fn port_ranges(resource: &wire::Resource) -> Result<Vec<(u16, u16)>, &'static str> {
    let ranges = resource.ranges.as_ref().ok_or("must be ranges")?;
    let port_range = |range: &wire::Range| match (u16::try_from(range.begin), u16::try_from(range.end)) {
        (Ok(begin), Ok(end)) if 0 < begin && begin <= end => Ok((begin, end)),
        _ => Err("must be ranges from 1 to 65535"),
    };
    ranges.range.iter().map(port_range).collect()
}
