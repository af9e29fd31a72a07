//! Plans a unit that runs another program beside a running task, with the task's user, sandbox, environment, files and network: the command
//! of a check, or a stream of `drover exec`.

use drover_core::model::ids::TaskId;
use drover_core::model::tasks::sandbox::Manager;
use drover_core::model::tasks::task::{Program, TaskSpec};
use drover_core::node::unit::{
    DeviceGrant, NodeFacts, PropertyValue, UnitsPerSlice, device_properties, exec, plan_with_devices, unit_name,
};
use drover_systemd::{Error, Systemd};
use itertools::Itertools;
use nix::sys::signal::Signal;
use std::collections::BTreeMap;

/// Task properties that a oneshot unit cannot have or that concern the task's exit or reservation. `LogExtraFields=` is excluded
/// because systemd keeps its files after the unit is gone (`drover_systemd::LogFieldFiles`). The links to volumes exist
/// already, unless the task has removed them. systemd would remove the runtime directory of a container with this unit.
const EXCLUDED_PROPERTIES: &[&str] = &[
    "DelegateControllers",
    "ExecStopPost",
    "ExitType",
    "LogExtraFields",
    "MemoryLow",
    "NotifyAccess",
    "RemainAfterExit",
    "RuntimeDirectory",
    "RuntimeMaxUSec",
    "StateDirectorySymlink",
    "SuccessExitStatus",
    "WatchdogUSec",
];

/// Highest syslog level that is logged. It excludes systemd's messages about each start.
const SYSLOG_LEVEL: i32 = 3;

/// A task whose unit runs.
#[derive(Clone, Copy)]
pub(crate) struct RunningTask<'a> {
    pub(crate) id: &'a TaskId,
    pub(crate) spec: &'a TaskSpec,
    /// The slice in which its unit runs; [`plan_with_devices`] might choose another part of it.
    pub(crate) slice: &'a str,
    /// The paths of its devices.
    pub(crate) devices: &'a [String],
}

/// The unit. systemd unloads it when it has stopped, with any result.
#[derive(Debug)]
pub(crate) struct Companion {
    pub(crate) properties: BTreeMap<String, PropertyValue>,
    task_unit: String,
    /// Whether it needs mounts for the devices of that unit.
    has_devices: bool,
}

impl Companion {
    /// Without an image, the unit runs `program` instead of the task's. With one, it runs `droverd image` as root, with the arguments
    /// `in_image`.
    ///
    /// # Errors
    /// Lists everything that this node does not support or allow.
    pub(crate) fn new(task: RunningTask<'_>, program: Program, in_image: &[&str], facts: &NodeFacts) -> Result<Self, String> {
        use PropertyValue as V;
        let text = |text: &str| V::Text(text.to_owned());
        let spec = TaskSpec { program, ..task.spec.clone() };
        // Without numbers of units, because `Slice` is replaced below.
        // Without cat, because the output of a command is a pipe already.
        // Without variables, because the command reads the file of its task.
        let grant = DeviceGrant { paths: task.devices.to_vec(), variables: Vec::new() };
        let has_devices = !task.devices.is_empty() && spec.image.is_none() && facts.manager == Manager::System;
        let planned =
            plan_with_devices(task.id, &spec, &NodeFacts { cat: None, ..facts.clone() }, &UnitsPerSlice::new(), &grant)
                .map_err(|errors| errors.iter().map(ToString::to_string).collect_vec().join("; "))?;
        let mut properties: BTreeMap<String, V> = planned.properties.into_iter().collect();
        properties.retain(|name, _| !EXCLUDED_PROPERTIES.contains(&name.as_str()));
        let mut companion = Self { properties, task_unit: unit_name(task.id), has_devices };
        companion.set(vec![
            ("Slice", text(task.slice)),
            // Shares the task's /tmp, and its network namespace if it has one.
            ("JoinsNamespaceOf", V::Texts(vec![unit_name(task.id)])),
            ("CollectMode", text("inactive-or-failed")),
            ("KillMode", text("control-group")),
            ("KillSignal", V::I32(Signal::SIGKILL as i32)),
            ("StandardOutput", text("null")),
            ("LogLevelMax", V::I32(SYSLOG_LEVEL)),
        ]);
        if let (Some(_), Some(images)) = (&spec.image, &facts.images) {
            let words = [images.droverd.as_str(), "image", "--runtime", &facts.runtime];
            companion.set(vec![("ExecStart", exec(words.iter().chain(in_image).map(|word| (*word).to_owned()).collect_vec()))]);
        }
        Ok(companion)
    }

    pub(crate) fn set(&mut self, properties: Vec<(&str, PropertyValue)>) {
        self.properties.extend(properties.into_iter().map(|(name, value)| (name.to_owned(), value)));
    }

    /// Lets the main process stop the others first, for this many microseconds.
    pub(crate) fn stop_in_order(&mut self, timeout_us: u64) {
        self.set(vec![
            ("KillMode", PropertyValue::Text("mixed".to_owned())),
            ("KillSignal", PropertyValue::I32(Signal::SIGTERM as i32)),
            ("TimeoutStopUSec", PropertyValue::U64(timeout_us)),
        ]);
    }

    /// The arguments of `StartTransientUnit`, with what only systemd knows about the task's unit.
    pub(crate) async fn complete(&self, systemd: &Systemd) -> Result<Vec<(String, PropertyValue)>, Error> {
        let mut properties = self.properties.iter().map(|(name, value)| (name.clone(), value.clone())).collect_vec();
        if self.properties.contains_key("DynamicUser") {
            // systemd names a dynamic user after its unit. Two units with the same user name share the user.
            properties.push(("User".to_owned(), PropertyValue::Text(systemd.user_of(&self.task_unit).await?)));
        }
        if self.has_devices {
            properties.extend(device_properties(&systemd.devices_of(&self.task_unit).await?));
        }
        Ok(properties)
    }
}
