//! What a task gets of the cluster network at its launch.

use crate::model::cluster::agent::Agent;
use crate::model::cluster::network::Holder;
use crate::model::tasks::container::Network;
use crate::model::tasks::task::TaskSpec;

/// The variable with the task's address, as in Mesos.
const ADDRESS_VARIABLE: &str = "MESOS_CONTAINER_IP";

impl TaskSpec {
    /// Gives it an address of the agent's subnet or, if it is in the node's network, the cluster's names. The caller has checked that
    /// the agent [has an address](Agent::no_address), and has bound its volumes, because they decide which instance it is.
    pub(crate) fn connect(&mut self, agent: &Agent) {
        let Some(addresses) = &agent.addresses else { return };
        if self.options.network.is_none() {
            let is_on_host = self.image.as_ref().is_none_or(|image| image.options.network == Network::Host);
            // Also if its network has a problem: the task starts all the same, and gets the resolver when that works.
            if is_on_host && agent.info.network.is_some() && self.runs_in().is_none() {
                self.options.has_cluster_names = true;
            }
            return;
        }
        let address = addresses.choose(self.address_holder().as_ref());
        self.options.network.iter_mut().for_each(|network| network.address = address);
        if self.env.get(ADDRESS_VARIABLE).is_none() {
            self.env.extend(address.map(|address| (ADDRESS_VARIABLE.to_owned(), address.to_string())));
        }
    }

    /// The instance whose next task on the same node gets the same address.
    pub(crate) fn address_holder(&self) -> Option<Holder> {
        self.instance_of().map(|app| (app.clone(), self.instance_number()))
    }
}
