//! Plans the changes of Mesos' maintenance schedule. As in Mesos, a machine is in use until it is down.
//!
//! ```text
//! in use ◀── schedule ──▶ scheduled ── down ──▶ drained ── up ──▶ in use
//! ```

use crate::http::drover::DEADLINE_DEFAULT;
use drover_core::model::cluster::agent::{Agent, Cordon, Drain, Maintenance};
use drover_core::model::cluster::feature::Feature;
use drover_core::model::ids::AgentId;
use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterState, Command};
use drover_mesos::operator::v1::maintenance::{MachineId, MaintenanceChange, Schedule};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// A request is only read up to this number of errors.
const ERRORS_MAX: usize = 100;

/// The commands for a change, or its errors.
pub(super) fn plan(state: &ClusterState, change: &MaintenanceChange, at: Timestamp) -> Result<Vec<Command>, String> {
    if !state.has(Feature::Maintenance) {
        return Err("the cluster's version has no maintenance schedule yet: drover cluster raise-version".to_owned());
    }
    let mut plan = Plan { state, named: BTreeSet::new(), commands: Vec::new(), errors: Vec::new() };
    match change {
        MaintenanceChange::Schedule(schedule) => plan.schedule(schedule, at),
        MaintenanceChange::Down(machines) => plan.change(machines, |agent, _| {
            agent.maintenance.as_ref().ok_or("is not in the maintenance schedule: add it first")?;
            let drain = agent.drain().unwrap_or(Drain { since: at, deadline: at + DEADLINE_DEFAULT });
            Ok(vec![set_cordon(state, agent, Some(Cordon { since: at, drain: Some(drain) }), at)?])
        }),
        MaintenanceChange::Up(machines) => plan.change(machines, |agent, _| {
            let drain = agent.maintenance.as_ref().and(agent.drain()).ok_or("is not down")?;
            let earlier = agent.cordon.as_ref().map(|cordon| cordon.since).filter(|since| *since != drain.since);
            let cordon = earlier.map(|since| Cordon { since, drain: None });
            Ok(vec![set_cordon(state, agent, cordon, at)?, set_entry(agent, None, at)])
        }),
    }
    if plan.errors.is_empty() { Ok(plan.commands) } else { Err(plan.errors.join("; ")) }
}

struct Plan<'a> {
    state: &'a ClusterState,
    named: BTreeSet<&'a AgentId>,
    commands: Vec<Command>,
    errors: Vec<String>,
}

impl Plan<'_> {
    fn schedule(&mut self, schedule: &Schedule, at: Timestamp) {
        for window in &schedule.windows {
            let start_nanos = window.unavailability.start.nanoseconds;
            let duration_nanos = window.unavailability.duration.as_ref().map(|duration| duration.nanoseconds);
            self.change(&window.machine_ids, |agent, MachineId { hostname, ip }| {
                if duration_nanos.is_some_and(i64::is_negative) {
                    return Err("must not have a negative duration");
                }
                Ok(vec![set_entry(agent, Some(Maintenance { hostname, ip, start_nanos, duration_nanos }), at)])
            });
        }
        for agent in
            self.state.agents.values().filter(|agent| agent.maintenance.is_some() && !self.named.contains(&agent.info.id))
        {
            if agent.drain().is_some() {
                self.errors
                    .push(format!("machine {} is down, so it must stay in the schedule until it is up", agent.info.host));
            }
            self.commands.push(set_entry(agent, None, at));
        }
    }

    fn change(&mut self, machines: &[MachineId], commands: impl Fn(&Agent, MachineId) -> Result<Vec<Command>, &'static str>) {
        if machines.is_empty() && self.errors.len() < ERRORS_MAX {
            self.errors.push("a list of machines must not be empty".to_owned());
        }
        for machine in machines {
            if self.errors.len() >= ERRORS_MAX {
                return;
            }
            let planned = find(self.state, machine).and_then(|agent| match self.named.insert(&agent.info.id) {
                true => commands(agent, machine.clone()),
                false => Err("must be named only once"),
            });
            let why = planned.map(|commands| self.commands.extend(commands)).err();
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

fn set_entry(agent: &Agent, entry: Option<Maintenance>, at: Timestamp) -> Command {
    Command::ScheduleMaintenance { agent: agent.info.id.clone(), entry: entry.map(Box::new), at }
}

fn set_cordon(state: &ClusterState, agent: &Agent, cordon: Option<Cordon>, at: Timestamp) -> Result<Command, &'static str> {
    // An upgrade restores the cordon that a node had before its drain, which would undo the change.
    let mut upgraded = state.upgrade.iter().flat_map(|upgrade| &upgrade.nodes);
    if upgraded.any(|node| node.agent == agent.info.id && node.current_drain(agent).is_some()) {
        return Err("is drained by an upgrade: wait for that, or resume the node");
    }
    Ok(Command::CordonAgent { agent: agent.info.id.clone(), cordon: cordon.map(Box::new), at })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::mesos::operator::tests::cluster;
    use drover_mesos::operator::v1::maintenance::{schedule, status};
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
    fn a_machine_is_only_drained_while_it_is_down_and_keeps_the_cordon_of_an_operator() {
        for cordon in [None, Some(Box::new(Cordon { since: Timestamp(7), drain: None }))] {
            let mut state = cluster();
            let machines = json!([{ "hostname": state.agents["a1"].info.host.to_uppercase() }]);
            let sent = windows(&machines, 7);
            post(&mut state, "schedule", &sent).unwrap();
            assert_eq!(state.agents["a1"].cordon, None);
            state.apply(&Command::CordonAgent { agent: AgentId::new("a1"), cordon: cordon.clone(), at: NOW }).result.unwrap();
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
        for expect in ["only once", "x is no node", "y must have an IP address"] {
            assert!(error.contains(expect), "{error}");
        }
    }
}
