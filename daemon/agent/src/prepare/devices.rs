//! Prepares the devices of a task without an image. The agent sees no devices itself, so a unit that runs `droverd device` finds and copies
//! their nodes. The unit of a container does that itself.

use crate::prepare::programs;
use drover_core::model::ids::TaskId;
use drover_core::model::tasks::sandbox::Manager;
use drover_core::node::unit::{NodeFacts, StartError, UnitPlan, device_properties, devices_unit_name, exec};
use drover_systemd::Systemd;
use itertools::Itertools;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(30);

/// More than the paths of all nodes that a task can have.
const OUTPUT_BYTES_MAX: usize = 1 << 20;

/// What starts the units.
#[derive(Debug, Clone)]
pub(crate) struct Devices {
    droverd: String,
    manager: Manager,
    slice: String,
}

impl Devices {
    pub(crate) fn new(facts: &NodeFacts) -> Self {
        Self { droverd: programs::droverd(), manager: facts.manager, slice: facts.task_slice.clone() }
    }

    /// Adds the devices of a task to its unit. Under a user's service manager, tasks have the node's `/dev`.
    ///
    /// # Errors
    /// A device is missing, or cannot be copied.
    pub(crate) async fn prepare(&self, task: &TaskId, plan: &mut UnitPlan, systemd: &Systemd) -> Result<(), StartError> {
        if plan.devices.is_empty() || plan.has_container || self.manager == Manager::User {
            return Ok(());
        }
        let argv = [self.droverd.clone(), "device".to_owned()].into_iter().chain(plan.devices.iter().cloned()).collect_vec();
        let properties =
            programs::oneshot("drover: the devices of a task", &self.slice, TIMEOUT, vec![("ExecStart", exec(argv))]);
        let output = programs::output_of(&devices_unit_name(task), &properties, OUTPUT_BYTES_MAX, systemd).await;
        let nodes: Vec<String> = output.map_err(StartError::Missing)?.lines().map(str::to_owned).collect_vec();
        plan.properties.extend(device_properties(&nodes));
        Ok(())
    }
}
