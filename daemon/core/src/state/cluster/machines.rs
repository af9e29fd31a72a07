//! The configurations of machines, and the commands that retire a machine. A configuration stays while its machine is away.

use crate::model::cluster::agent::Agent;
use crate::model::cluster::machine::{CONFIGURATION_BYTES_MAX, CONFIGURATIONS_BYTES_MAX, Configuration, Machine};
use crate::model::time::Timestamp;
use crate::state::{ClusterState, Command, Rejection};
use itertools::Itertools;

impl ClusterState {
    /// The machine with this name. `member`: its name as a master, if Raft has it. `except`: the ids of a successor with the same name.
    pub fn machine(&self, name: &str, member: Option<&str>, except: &[String]) -> Option<Machine> {
        let is_meant = |id: &str| !except.iter().any(|other| other == id);
        let agents: Vec<&Agent> = self.agents_named(name).filter(|agent| is_meant(agent.info.id.as_str())).collect_vec();
        let reports = self.configurations.iter().filter(|(id, it)| it.machine.eq_ignore_ascii_case(name) && is_meant(id));
        let reports = reports.collect_vec();
        let agent = agents.iter().max_by_key(|agent| agent.admitted_at);
        // Any node can join under the name of a master, and must not configure the successor of that master.
        let newest = reports.iter().map(|(_, it)| *it).max_by_key(|it| (it.is_of_master, it.since));
        let name = member.or(agent.map(|agent| agent.info.host.as_str())).or(newest.map(|it| it.machine.as_str()))?;
        Some(Machine {
            name: name.to_owned(),
            is_master: member.is_some() || reports.iter().any(|(_, it)| it.is_of_master),
            is_edge: agent.is_some_and(|agent| self.is_admitted_edge(&agent.info.id)),
            agents: agents.iter().map(|agent| agent.info.id.clone()).collect_vec(),
            reporters: reports.iter().map(|(id, _)| (*id).clone()).collect_vec(),
            configuration: newest.cloned(),
        })
    }

    /// The agents of a machine whose tasks count as running. It must not be retired while it has one.
    pub fn live_agents<'a>(&'a self, machine: &'a Machine) -> impl Iterator<Item = &'a Agent> {
        machine.agents.iter().filter_map(|id| self.agents.get(id)).filter(|agent| agent.tasks_count_as_running())
    }

    /// The command for a report of the daemon with this id. `None` if the state has that configuration already.
    pub fn plan_configuration(&self, node: &str, reported: Configuration) -> Option<Command> {
        let is_known =
            self.configurations.get(node).is_some_and(|it| it.text == reported.text && it.omitted == reported.omitted);
        (!is_known).then(|| Command::SetConfiguration {
            node: node.to_owned(),
            at: reported.since,
            to: Some(Box::new(reported)),
        })
    }

    pub(in crate::state) fn set_configuration(&mut self, node: &str, to: Option<&Configuration>) -> Result<(), Rejection> {
        let Some(new) = to else {
            self.configurations.remove(node);
            return Ok(());
        };
        if self.is_revoked(node) {
            return Err(Rejection::NotFound(format!("node {node}")));
        }
        let others: usize = self.configurations.iter().filter(|(id, _)| *id != node).map(|(_, it)| it.bytes()).sum();
        if new.bytes() > CONFIGURATION_BYTES_MAX || others + new.bytes() > CONFIGURATIONS_BYTES_MAX {
            let (one, all) = (CONFIGURATION_BYTES_MAX >> 10, CONFIGURATIONS_BYTES_MAX >> 20);
            return Err(Rejection::LimitReached(format!("a configuration may have {one} KiB, and all together {all} MiB")));
        }
        // The machine of a lost master has gone on without it, or another one has taken its name.
        let is_outdated = |id: &str, old: &Configuration| {
            old.is_of_master && old.machine.eq_ignore_ascii_case(&new.machine) && (new.is_of_master || self.is_revoked(id))
        };
        let outdated = self.configurations.iter().filter(|(id, old)| is_outdated(id, old));
        for id in outdated.map(|(id, _)| id.clone()).collect_vec() {
            self.configurations.remove(&id);
        }
        self.configurations.insert(node.to_owned(), new.clone());
        Ok(())
    }
}

impl Machine {
    /// The commands that remove all of it from the state. Its volumes keep their records, so that they can be restored.
    pub fn retirement(&self, at: Timestamp) -> Vec<Command> {
        let agents = self.agents.iter().map(|agent| Command::RemoveAgent { agent: agent.clone(), at });
        let reports = self.reporters.iter().map(|node| Command::SetConfiguration { node: node.clone(), to: None, at });
        agents.chain(reports).collect_vec()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::agent::{AgentInfo, test_agent};
    use crate::model::ids::AgentId;

    const AT: Timestamp = Timestamp(1);

    fn report(state: &ClusterState, node: &str, text: &str, since: i64) -> Option<Command> {
        let (machine, is_of_master) = ("n1".to_owned(), node.parse::<u64>().is_ok());
        let since = Timestamp(since);
        state.plan_configuration(
            node,
            Configuration { machine, is_of_master, text: text.to_owned(), omitted: Vec::new(), since },
        )
    }

    /// The machine n1 has the master 7, and an agent that is an admitted edge.
    fn after(steps: &str) -> ClusterState {
        let mut state = ClusterState::at_newest_version();
        for step in "connect admit master agent".split(' ').chain(steps.split_whitespace()) {
            let agent = AgentId::new("n1");
            let command = match step {
                "connect" => Command::AdmitAgent { info: Box::new(AgentInfo { is_edge: true, ..test_agent("n1") }), at: AT },
                "admit" | "withdraw" => Command::AdmitEdge { agent, is_admitted: step == "admit", at: AT },
                "master" => report(&state, "7", "old", 1).unwrap(),
                "agent" => report(&state, "n1", "new", 2).unwrap(),
                "edit" => report(&state, "n1", "edited", 3).unwrap(),
                "successor" => report(&state, "8", "other", 3).unwrap(),
                "lose" => Command::MarkAgentUnreachable { agent, at: AT },
                "restore" => Command::RecoverCluster { lost: vec!["7".to_owned()], at: AT },
                "remove-master" => Command::RevokeNode { id: "7".to_owned(), master: None, at: AT },
                "remove-node" => Command::RemoveAgent { agent, at: AT },
                _ => Command::Atomic(state.machine("N1", None, &["8".to_owned()]).unwrap().retirement(AT)),
            };
            assert_eq!(state.apply(&command).result, Ok(()), "{step}");
        }
        state
    }

    #[test]
    fn a_machine_keeps_its_roles_and_its_configuration_until_they_are_removed() {
        for (steps, expected) in [
            ("", "master edge live old"),
            ("lose", "master edge old"),
            ("restore", "master edge live old"),
            ("restore lose", "master edge old"),
            ("withdraw", "master live old"),
            ("remove-master", "edge live new"),
            ("remove-node", "master old"),
            ("remove-node remove-master", ""),
            ("restore lose retire", ""),
            ("restore edit", "edge live edited"),
            ("restore successor lose retire", "master other"),
        ] {
            let state = after(steps);
            let describe = |machine: Machine| {
                let is_live = state.live_agents(&machine).next().is_some();
                let words = [("master", machine.is_master), ("edge", machine.is_edge), ("live", is_live)];
                let text = machine.configuration.as_ref().map(|it| it.text.as_str());
                words.into_iter().filter(|(_, is_so)| *is_so).map(|(word, _)| word).chain(text).join(" ")
            };
            assert_eq!(state.machine("n1", None, &[]).map(describe).unwrap_or_default(), expected, "{steps}");
        }
    }

    #[test]
    fn only_a_changed_configuration_of_a_present_node_is_written() {
        let mut state = after("restore");
        assert_eq!(report(&state, "n1", "new", 9), None);
        let largest = "x".repeat(CONFIGURATION_BYTES_MAX);
        for (node, text, is_applied) in [("7", "x", false), ("n1", &format!("{largest}x"), false), ("n1", &largest, true)] {
            let command = report(&state, node, text, 9).unwrap();
            assert_eq!(state.apply(&command).result.is_ok(), is_applied, "{node} with {} bytes", text.len());
        }
    }
}
