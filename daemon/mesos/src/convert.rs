//! Converts messages of Mesos to types of `drover_core`, and back. What drover does not support is an error with the name of the field, so
//! that no task runs without something that it needs. All errors of a message are reported together.

mod container;
mod group;
mod offer;
mod operation;
mod parameters;
mod parent_volumes;
mod resource;
mod status;
mod task;

#[cfg(test)]
mod tests;

pub use group::{ReadTask, group_info};
pub use offer::offer;
pub(crate) use offer::{AGENT_PORT, attributes, domain};
pub use operation::{operation, operation_status, unknown_operation};
pub use resource::{named_resources, resources};
pub(crate) use status::{container_status, core_state, is_healthy, origin, wire_state};
pub use status::{not_launched, reconciled, status, unknown, update_id};
pub use task::task_info;

use super::messages as wire;
use drover_core::model::frameworks::framework::{Capability, FrameworkInfo};
use drover_core::model::ids::{FrameworkId, FrameworkTaskId, Role};
use drover_core::model::tasks::sandbox;
use drover_core::model::time::Millis;
use itertools::Itertools;
use prost::Message as _;
use std::collections::BTreeSet;
use std::fmt::Display;

const NOT_SUPPORTED: &str = "is not supported";

/// Mesos' unit of memory and disk space, in bytes.
const MEGABYTE: u64 = 1 << 20;

/// Maximum size of what a framework sends about itself, in bytes. All masters store it.
const INFO_BYTES_MAX: usize = 64 << 10;

/// Maximum number of roles of a framework. The leader considers each of them for each agent.
const ROLES_MAX: usize = 100;

/// Maximum duration, in seconds: a century. Longer ones are reduced to it.
const SECONDS_MAX: f64 = 3_153_600_000.0;

/// Reads what a framework sends about itself.
///
/// # Errors
/// The text of the `ERROR` event.
pub fn framework_info(info: &wire::FrameworkInfo) -> Result<FrameworkInfo, String> {
    if info.encoded_len() > INFO_BYTES_MAX {
        return Err(format!("framework_info must have at most {INFO_BYTES_MAX} bytes"));
    }
    let mut errors = Errors::default();
    if let Some(id) = info.id.as_ref().filter(|id| !id.value.is_empty()) {
        // The same rules as for ids of tasks.
        errors.check("id", FrameworkTaskId::parse(&id.value));
        let is_own = [FrameworkId::apps(), FrameworkId::jobs()].iter().any(|own| own.as_str() == id.value);
        errors.add_if(is_own, "id", "must not be that of a framework of drover");
    }
    if !info.user.is_empty() {
        errors.0.extend(sandbox::check_user(&info.user).map(|error| format!("user {}", error.why)));
    }
    let capabilities: BTreeSet<Capability> =
        info.capabilities.iter().filter_map(|capability| supported(capability.r#type())).collect();
    let is_multi_role = capabilities.contains(&Capability::MultiRole);
    errors.add_if(is_multi_role && info.role.is_some(), "role", "must not be set with the capability MULTI_ROLE; use 'roles'");
    errors.add_if(!is_multi_role && !info.roles.is_empty(), "roles", "must not be set without the capability MULTI_ROLE");
    let names: Vec<&str> = if is_multi_role { info.roles.iter().map(String::as_str).collect_vec() } else { vec![info.role()] };
    for name in names.iter().filter(|name| Role::parse(name).is_err()) {
        errors.add("roles", format_args!("must be valid; {name:?} is not"));
    }
    let roles: BTreeSet<Role> = names.iter().map(|name| Role::new(*name)).collect();
    errors.add_if(roles.len() < names.len(), "roles", "must not contain a role twice");
    errors.add_if(roles.len() > ROLES_MAX, "roles", "must not be more than 100");
    let failover_timeout = errors.check("failover_timeout", duration(info.failover_timeout())).unwrap_or_default();
    errors.into_result()?;
    let labels = info.labels.iter().flat_map(|labels| &labels.labels);
    Ok(FrameworkInfo {
        name: info.name.clone(),
        user: info.user.clone(),
        roles,
        failover_timeout,
        checkpoint: info.checkpoint(),
        capabilities,
        principal: info.principal.clone(),
        hostname: info.hostname.clone(),
        webui_url: info.webui_url.clone(),
        labels: labels.map(|label| (label.key.clone(), label.value.clone())).collect_vec(),
    })
}

/// The capabilities of a framework, as it has sent them.
pub(crate) fn capabilities(capabilities: &BTreeSet<Capability>) -> Vec<wire::Capability> {
    let all = (0..).map_while(|number| wire::CapabilityType::try_from(number).ok());
    let own = all.filter(|kind| supported(*kind).is_some_and(|capability| capabilities.contains(&capability)));
    own.map(|kind| wire::Capability { r#type: Some(kind.into()) }).collect_vec()
}

fn supported(capability: wire::CapabilityType) -> Option<Capability> {
    Some(match capability {
        wire::CapabilityType::Unknown => return None,
        wire::CapabilityType::RevocableResources => Capability::RevocableResources,
        wire::CapabilityType::TaskKillingState => Capability::TaskKillingState,
        wire::CapabilityType::GpuResources => Capability::GpuResources,
        wire::CapabilityType::SharedResources => Capability::SharedResources,
        wire::CapabilityType::PartitionAware => Capability::PartitionAware,
        wire::CapabilityType::MultiRole => Capability::MultiRole,
        wire::CapabilityType::ReservationRefinement => Capability::ReservationRefinement,
        wire::CapabilityType::RegionAware => Capability::RegionAware,
    })
}

/// Converts seconds.
fn duration(seconds: f64) -> Result<Millis, &'static str> {
    if seconds >= 0.0 { Ok(Millis((seconds.min(SECONDS_MAX) * 1000.0).round() as u64)) } else { Err("must not be negative") }
}

/// The errors in a message. Each starts with the name of its field.
#[derive(Default)]
struct Errors(Vec<String>);

impl Errors {
    fn add(&mut self, field: &str, why: impl Display) {
        self.0.push(format!("{field} {why}"));
    }

    fn add_if(&mut self, is_error: bool, field: &str, why: &str) {
        if is_error {
            self.add(field, why);
        }
    }

    /// The value of a field, unless it is invalid.
    fn check<T>(&mut self, field: &str, value: Result<T, impl Display>) -> Option<T> {
        value.map_err(|why| self.add(field, why)).ok()
    }

    fn into_result(self) -> Result<(), String> {
        if self.0.is_empty() { Ok(()) } else { Err(self.0.join("; ")) }
    }
}
