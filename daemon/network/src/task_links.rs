//! The links between the router and the tasks. The router's end is named after the task's address, and its alias is the task's name. So the
//! kernel has all that the next process must know.

use crate::error::Error;
use crate::namespace::{Namespace, OWN};
use crate::plan::{Plan, ROUTER_NAMESPACE, TASK_LINK_PREFIX, link_name};
use crate::programs::{ip, ip_where_possible, remove_connections};
use crate::surroundings::read_links;
use crate::task_namespaces::TaskNamespaces;
use ipnet::Ipv4Net;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;

/// The kernel waits once for all links of a group that it deletes.
const DELETED_GROUP: u32 = 1;

#[derive(Debug)]
pub(crate) struct TaskLinks {
    /// The name of the task that has or had a link, by its address. The link of a container goes with its last process.
    names: BTreeMap<Ipv4Addr, String>,
    namespaces: TaskNamespaces,
}

impl TaskLinks {
    /// Finds the links, and removes the namespaces that have none.
    pub(crate) fn read(router: &Namespace) -> Result<Self, Error> {
        // Before the links are read: if a task still has its link then, its inode was not yet that of another namespace.
        let (found, gone) = TaskNamespaces::find()?;
        let mut names = BTreeMap::new();
        router.enter(&mut || {
            for link in read_links()? {
                let address =
                    link.ifname.strip_prefix(TASK_LINK_PREFIX).and_then(|digits| u32::from_str_radix(digits, 16).ok());
                names.extend(address.map(|address| (Ipv4Addr::from_bits(address), link.ifalias)));
            }
            Ok(())
        })?;
        // The kernel is about to delete these links. Their tasks have no process, and get another namespace.
        names.values_mut().filter(|name| gone.contains(*name)).for_each(String::clear);
        let namespaces = TaskNamespaces::keep(found, &names.values().collect())?;
        Ok(Self { names, namespaces })
    }

    /// Disconnects the tasks that are not in the plan, or all.
    pub(crate) fn remove_unplanned(&mut self, router: &Namespace, plan: Option<&Plan>) -> Result<(), Error> {
        let planned_address = |name| plan?.tasks.get(name).map(|task| task.address);
        let unplanned = self.names.iter().filter(|(address, name)| planned_address(*name) != Some(**address));
        self.remove(router, &unplanned.map(|(address, _)| *address).collect::<Vec<_>>())
    }

    /// Makes the namespaces that are missing, and returns the reason for each failure.
    pub(crate) fn add_planned(&mut self, router: &Namespace, plan: &Plan, mtu: u16) -> BTreeMap<String, String> {
        let mut failures = BTreeMap::new();
        for (name, task) in &plan.tasks {
            if !task.is_container && !self.has(name, task.address) {
                let namespace = self.namespaces.create(name);
                let connected = namespace.and_then(|namespace| self.connect(router, plan, mtu, name, &namespace));
                failures.extend(connected.err().map(|error| (name.clone(), error.to_string())));
            }
        }
        failures
    }

    /// The task that has or had a link with this address.
    pub(crate) fn name_at(&self, address: Ipv4Addr) -> Option<&String> {
        self.names.get(&address)
    }

    pub(crate) fn has(&self, name: &str, address: Ipv4Addr) -> bool {
        self.names.get(&address).is_some_and(|holder| holder == name)
    }

    /// Connects the container `name`, whose first process is `pid`.
    pub(crate) fn attach(&mut self, router: &Namespace, plan: &Plan, mtu: u16, name: &str, pid: u32) -> Result<(), Error> {
        if !plan.tasks.get(name).is_some_and(|task| task.is_container) {
            return Err(Error::Problem(format!("the plan of the network has no container {name:?}")));
        }
        let namespace = Namespace::open(Path::new(&format!("/proc/{pid}/ns/net")));
        let namespace = namespace.filter(|namespace| !namespace.is_at(OWN) && !namespace.is_at(ROUTER_NAMESPACE));
        let namespace =
            namespace.ok_or_else(|| Error::Problem(format!("the process {pid} has no network namespace of its own")))?;
        self.connect(router, plan, mtu, name, &namespace)
    }

    fn connect(&mut self, router: &Namespace, plan: &Plan, mtu: u16, name: &str, namespace: &Namespace) -> Result<(), Error> {
        let address = plan.tasks[name].address;
        if self.names.contains_key(&address) {
            self.remove(router, &[address])?;
        }
        // Until the alias is set, the link belongs to no task, and is removed like any other that is not planned.
        self.names.insert(address, String::new());
        let (link, gateway) = (link_name(address), plan.subnet.router());
        let ends = format!("mtu {mtu} numtxqueues 1 numrxqueues 1");
        let in_task = format!(
            "link add eth0 {ends} type veth peer name {link} {ends} netns {ROUTER_NAMESPACE}\n\
             link set lo up\n\
             address add {address}/32 dev eth0\n\
             link set eth0 up\n\
             route add default via {gateway} dev eth0 onlink\n"
        );
        namespace.enter(&mut || ip(&in_task).map(drop))?;
        let in_router =
            format!("link set {link} up\nroute replace {address} dev {link} src {gateway}\nlink set {link} alias {name}\n");
        router.enter(&mut || ip(&in_router).map(drop))?;
        self.names.insert(address, name.to_owned());
        Ok(())
    }

    fn remove(&mut self, router: &Namespace, addresses: &[Ipv4Addr]) -> Result<(), Error> {
        if addresses.is_empty() {
            return Ok(());
        }
        let marks = addresses.iter().map(|address| format!("link set {} group {DELETED_GROUP}\n", link_name(*address)));
        let commands: String = marks.chain([format!("link delete group {DELETED_GROUP}\n")]).collect();
        // The next task with the address must not inherit connections. Each filter takes a pass over all of them, so neighbours share one.
        let blocks = Ipv4Net::aggregate(&addresses.iter().map(|address| Ipv4Net::from(*address)).collect());
        let filters: Vec<String> =
            blocks.iter().flat_map(|block| [format!("--orig-src {block}"), format!("--orig-dst {block}")]).collect();
        router.enter(&mut || ip_where_possible(&commands).and_then(|_| remove_connections(&filters)))?;
        remove_connections(&filters)?;
        let mut names = addresses.iter().filter_map(|address| self.names.remove(address)).filter(|name| !name.is_empty());
        names.try_for_each(|name| self.namespaces.remove(&name))
    }
}
