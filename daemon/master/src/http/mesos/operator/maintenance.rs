//! Plans the changes of Mesos' maintenance schedule as cordons and drains.
//!
//! ```text
//! in use ◀── schedule ──▶ cordoned ── down ──▶ drained ── up ──▶ in use
//! ```

use crate::http::drover::DEADLINE_DEFAULT;
use drover_api::mesos::operator::v1::maintenance::{MachineId, MaintenanceChange, Schedule};
use drover_core::model::agent::{Agent, Cordon, Drain, Maintenance};
use drover_core::model::feature::Feature;
use drover_core::model::ids::AgentId;
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, Command};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// A request is only read up to this number of errors.
const ERRORS_MAX: usize = 100;

/// The commands for a change, or its errors.
pub(super) fn plan(state: &ClusterState, change: &MaintenanceChange, at: Timestamp) -> Result<Vec<Command>, String> {
    if !state.has(Feature::Maintenance) {
        return Err("the cluster's version has no maintenance schedule yet: drover cluster raise-version".to_owned());
    }
    let mut plan = Plan { state, at, cordons: BTreeMap::new(), errors: Vec::new() };
    match change {
        MaintenanceChange::Schedule(schedule) => plan.schedule(schedule),
        MaintenanceChange::Down(machines) => plan.change(machines, |agent, _| {
            agent.maintenance().ok_or("is not in the maintenance schedule: add it first")?;
            let drain = agent.drain().unwrap_or(Drain { since: at, deadline: at + DEADLINE_DEFAULT });
            Ok(Some(agent.cordoned(at, Some(drain))))
        }),
        MaintenanceChange::Up(machines) => plan.change(machines, |agent, _| {
            agent.maintenance().and(agent.drain()).ok_or("is not down")?;
            Ok(afterwards(agent, at))
        }),
    }
    // An upgrade restores the cordon that a node had before its drain, which would undo the change.
    for node in state.upgrade.iter().flat_map(|upgrade| &upgrade.nodes) {
        let Some((agent, cordon)) = state.agents.get(&node.agent).zip(plan.cordons.get(&node.agent)) else { continue };
        let entry = cordon.as_ref().and_then(|cordon| cordon.maintenance.as_ref());
        let is_kept = matches!(change, MaintenanceChange::Schedule(_)) && entry == agent.maintenance();
        if node.current_drain(agent).is_some() && !is_kept {
            plan.errors.push(format!("machine {} is drained by an upgrade: wait for that, or resume the node", node.host));
        }
    }
    let command = |(agent, cordon): (AgentId, Option<Cordon>)| Command::CordonAgent { agent, cordon: cordon.map(Box::new), at };
    if plan.errors.is_empty() { Ok(plan.cordons.into_iter().map(command).collect()) } else { Err(plan.errors.join("; ")) }
}

struct Plan<'a> {
    state: &'a ClusterState,
    at: Timestamp,
    cordons: BTreeMap<AgentId, Option<Cordon>>,
    errors: Vec<String>,
}

impl Plan<'_> {
    fn schedule(&mut self, schedule: &Schedule) {
        let (state, at) = (self.state, self.at);
        for window in &schedule.windows {
            let start_nanos = window.unavailability.start.nanoseconds;
            let duration_nanos = window.unavailability.duration.as_ref().map(|duration| duration.nanoseconds);
            self.change(&window.machine_ids, |agent, MachineId { hostname, ip }| {
                if duration_nanos.is_some_and(i64::is_negative) {
                    return Err("must not have a negative duration");
                }
                let was_cordoned = agent.maintenance().map_or(agent.cordon.is_some(), |entry| entry.was_cordoned);
                let maintenance = Some(Maintenance { hostname, ip, start_nanos, duration_nanos, was_cordoned });
                Ok(Some(Cordon { since: at, drain: agent.drain(), maintenance }))
            });
        }
        for agent in state.agents.values().filter(|agent| agent.maintenance().is_some()) {
            if agent.drain().is_some() && !self.cordons.contains_key(&agent.info.id) {
                self.errors
                    .push(format!("machine {} is down, so it must stay in the schedule until it is up", agent.info.host));
            }
            self.cordons.entry(agent.info.id.clone()).or_insert_with(|| afterwards(agent, at));
        }
        // In Mesos a schedule for next week has no effect today, so its author does not expect a cluster that launches nothing.
        let is_later = schedule.windows.iter().any(|window| window.unavailability.start.nanoseconds / 1_000_000 > at.0);
        let is_open =
            |agent: &Agent| agent.is_up() && self.cordons.get(&agent.info.id).map_or(agent.cordon.is_none(), Option::is_none);
        if is_later && !state.agents.values().any(is_open) {
            let why =
                "no node would be left for new tasks, because machines are cordoned immediately: schedule fewer at a time";
            self.errors.push(why.to_owned());
        }
    }

    fn change(&mut self, machines: &[MachineId], cordon: impl Fn(&Agent, MachineId) -> Result<Option<Cordon>, &'static str>) {
        if machines.is_empty() && self.errors.len() < ERRORS_MAX {
            self.errors.push("a list of machines must not be empty".to_owned());
        }
        for machine in machines {
            if self.errors.len() >= ERRORS_MAX {
                return;
            }
            let before = find(self.state, machine)
                .and_then(|agent| Ok(self.cordons.insert(agent.info.id.clone(), cordon(agent, machine.clone())?)));
            let why = before.map_or_else(Some, |before| before.map(|_| "must be named only once"));
            let name = if machine.hostname().is_empty() { machine.ip() } else { machine.hostname() };
            self.errors.extend(why.map(|why| format!("machine {name:.255} {why}")));
        }
    }
}

/// The name decides if there is one, because a machine has several addresses.
fn find<'a>(state: &'a ClusterState, machine: &MachineId) -> Result<&'a Agent, &'static str> {
    let address = Some(machine.ip()).filter(|ip| !ip.is_empty()).map(str::parse::<IpAddr>);
    let address = address.transpose().map_err(|_| "must have an IP address in 'ip'")?;
    let is_meant = |agent: &&Agent| match machine.hostname() {
        "" => address.is_some() && agent.info.address == address,
        name => agent.info.host.eq_ignore_ascii_case(name),
    };
    let found = state.agent_by_host(machine.hostname()).or_else(|| state.agents.values().find(is_meant));
    found.ok_or("is no node of the cluster: see drover nodes list")
}

/// The cordon of an agent that leaves the schedule.
fn afterwards(agent: &Agent, at: Timestamp) -> Option<Cordon> {
    agent.maintenance()?.was_cordoned.then_some(Cordon { since: at, drain: None, maintenance: None })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::mesos::operator::tests::cluster;
    use drover_api::mesos::operator::v1::maintenance::{schedule, status};
    use serde_json::{Value, json};

    const NOW: Timestamp = Timestamp(1_704_103_200_000);

    fn post(state: &mut ClusterState, endpoint: &str, body: &Value) -> Result<(), String> {
        let change = MaintenanceChange::read(endpoint, body.to_string().as_bytes())?;
        plan(state, &change, NOW)?.iter().for_each(|command| assert_eq!(state.apply(command).result, Ok(())));
        Ok(())
    }

    fn windows(machines: &Value, start: i64) -> Value {
        json!({ "windows": [{ "machine_ids": machines, "unavailability": { "start": { "nanoseconds": start } } }] })
    }

    #[test]
    fn a_machine_is_cordoned_then_drained_and_then_as_before() {
        for cordon in [None, Some(Box::new(Cordon { since: NOW, drain: None, maintenance: None }))] {
            let mut state = cluster();
            state.apply(&Command::CordonAgent { agent: AgentId::new("a1"), cordon: cordon.clone(), at: NOW }).result.unwrap();
            let machines = json!([{ "hostname": state.agents["a1"].info.host.to_uppercase() }]);
            let sent = windows(&machines, 7);
            post(&mut state, "schedule", &sent).unwrap();
            assert_eq!(
                json!([schedule(&state), status(&state)]),
                json!([sent, { "draining_machines": [{ "id": machines[0] }] }])
            );
            assert!(post(&mut state, "up", &machines).unwrap_err().ends_with("is not down"));
            post(&mut state, "schedule", &json!({})).unwrap();
            assert_eq!(state.agents["a1"].cordon, cordon);
            assert!(post(&mut state, "down", &machines).unwrap_err().ends_with("add it first"));

            for (endpoint, body) in [("schedule", &sent), ("down", &machines), ("schedule", &sent)] {
                post(&mut state, endpoint, body).unwrap();
            }
            assert_eq!(json!(status(&state)), json!({ "down_machines": machines }));
            assert!(post(&mut state, "schedule", &json!({})).unwrap_err().contains("must stay in the schedule"));
            post(&mut state, "up", &machines).unwrap();
            assert_eq!(state.agents["a1"].cordon, cordon);
        }
    }

    #[test]
    fn all_errors_of_a_schedule_are_reported_together() {
        let mut state = cluster();
        let known = json!({ "hostname": state.agents["a1"].info.host });
        let sent = windows(&json!([known, known, { "hostname": "x" }, { "ip": "y" }]), i64::MAX);
        let error = post(&mut state, "schedule", &sent).unwrap_err();
        for expect in ["only once", "x is no node", "y must have an IP address", "no node would be left"] {
            assert!(error.contains(expect), "{error}");
        }
    }
}
