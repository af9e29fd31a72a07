//! The maintenance schedule. The older endpoints have the same messages as the calls.
#![allow(missing_docs, reason = "the names of the fields explain them")]

use crate::json;
use crate::messages::Nanoseconds;
use drover_core::model::cluster::agent::Maintenance;
use drover_core::state::ClusterState;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What an operator requests.
#[derive(Debug, Clone, PartialEq)]
pub enum MaintenanceChange {
    /// Replaces the schedule.
    Schedule(Schedule),
    /// Starts the maintenance of machines.
    Down(Vec<MachineId>),
    /// Completes it.
    Up(Vec<MachineId>),
}

/// The machines that will be unavailable.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Schedule {
    #[prost(message, repeated, tag = "1")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub windows: Vec<Window>,
}

/// Those with the same time.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Window {
    #[prost(message, repeated, tag = "1")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub machine_ids: Vec<MachineId>,
    #[prost(message, required, tag = "2")]
    pub unavailability: Unavailability,
}

/// That time.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct Unavailability {
    #[prost(message, required, tag = "1")]
    pub start: Nanoseconds,
    #[prost(message, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub duration: Option<Nanoseconds>,
}

/// A machine. It needs one of the fields.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct MachineId {
    #[prost(string, optional, tag = "1")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hostname: Option<String>,
    #[prost(string, optional, tag = "2")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ip: Option<String>,
}

/// The machines of the schedule, before and during their maintenance.
#[derive(Clone, PartialEq, prost::Message, Serialize)]
pub struct Status {
    #[prost(message, repeated, tag = "1")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    draining_machines: Vec<Draining>,
    #[prost(message, repeated, tag = "2")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    down_machines: Vec<MachineId>,
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct Draining {
    #[prost(message, required, tag = "1")]
    id: MachineId,
}

impl MaintenanceChange {
    /// Reads the body of an older endpoint: `down`, `up` or `schedule`.
    ///
    /// # Errors
    /// The first field that is missing or invalid.
    pub fn read(endpoint: &str, body: &[u8]) -> Result<Self, String> {
        match endpoint {
            "down" => json::read(body).map(Self::Down),
            "up" => json::read(body).map(Self::Up),
            _ => json::read(body).map(Self::Schedule),
        }
    }
}

/// `/maintenance/schedule`.
pub fn schedule(state: &ClusterState) -> Schedule {
    let mut windows = BTreeMap::<(i64, Option<i64>), Vec<MachineId>>::new();
    for entry in state.agents.values().filter_map(|agent| agent.maintenance.as_deref()) {
        windows.entry((entry.start_nanos, entry.duration_nanos)).or_default().push(machine(entry));
    }
    let time = |nanoseconds| Nanoseconds { nanoseconds };
    let windows = windows.into_iter().map(|((start, duration), machine_ids)| Window {
        machine_ids,
        unavailability: Unavailability { start: time(start), duration: duration.map(time) },
    });
    Schedule { windows: windows.collect() }
}

/// `/maintenance/status`. Mesos calls a machine draining while it is only scheduled.
pub fn status(state: &ClusterState) -> Status {
    let mut status = Status::default();
    for agent in state.agents.values() {
        match agent.maintenance.as_deref().map(machine) {
            Some(id) if agent.drain().is_some() => status.down_machines.push(id),
            Some(id) => status.draining_machines.push(Draining { id }),
            None => {}
        }
    }
    status
}

fn machine(entry: &Maintenance) -> MachineId {
    MachineId { hostname: entry.hostname.clone(), ip: entry.ip.clone() }
}
