//! Settings of Compose that restrict access, and that drover cannot follow. They are refused, while those beside them that only allow more
//! are reported.

use crate::field::{Field, text_of};
use crate::service::{Service, Services};
use crate::syntax::ONE_NETWORK;
use std::collections::{BTreeMap, BTreeSet};

/// Values of `security_opt` that ask for Docker's default, or for less.
const NOT_STRICTER: &str = "seccomp=unconfined seccomp=builtin apparmor=unconfined apparmor=docker-default systempaths=unconfined \
    label=disable label=type=spc_t label=type=container_runtime_t label=type=container_t no-new-privileges=false \
    writable-cgroups=true writable-cgroups=false";

const BRIDGE: &str = "com.docker.network.bridge";

/// Checks the keys of a service that are about its sandbox.
pub(crate) fn check_sandbox(service: &Field<'_>) {
    let is_privileged = service.member("privileged").is_true();
    for at in service.member("security_opt").items() {
        match at.text().unwrap_or_default().replace(':', "=").replace("= ", "=").to_ascii_lowercase().as_str() {
            // No container can gain privileges.
            "no-new-privileges" | "no-new-privileges=true" => {}
            option if option.is_empty() || NOT_STRICTER.split(' ').any(|known| known == option) => {
                at.report("has no effect: all containers that are not privileged have the same sandbox");
            }
            _ => at.refuse("drover applies no profile or label of your own; if its sandbox is enough, remove this"),
        }
    }
    if service.value["isolation"] == "hyperv" {
        service.member("isolation").refuse("a container shares the kernel of its node; if that is enough, remove this");
    }
    let mounts = service.member("volumes").items().into_iter().map(|mount| mount.at("bind.recursive"));
    for at in mounts.filter(|at| is_privileged && at.value == "disabled") {
        at.refuse("a privileged service also sees the mounts below a path; if it may, remove this");
    }
}

/// All services of a project reach each other, and ports are published on all addresses.
pub(crate) fn check_networks(project: &Field<'_>, services: &Services<'_>) {
    let mut groups: BTreeMap<BTreeSet<&str>, Vec<(&String, &Service<'_>)>> = BTreeMap::new();
    for (name, service) in services.iter().filter(|(_, service)| !service.at.member("network_mode").is_set()) {
        let own = service.at.member("networks").members();
        for (_, at) in own.iter().filter(|(name, _)| *name != "default" && project.value["networks"].get(name).is_none()) {
            at.refuse("is not declared in networks");
        }
        let names = own.iter().map(|(name, _)| *name).chain(own.is_empty().then_some("default"));
        groups.entry(names.collect()).or_default().push((name, service));
    }
    for (networks, members) in &groups {
        let is_bound_by_network = |(_, service): &(&String, &Service<'_>)| {
            service.at.value["ports"].as_array().into_iter().flatten().any(|port| port["host_ip"].is_null())
        };
        for name in networks {
            let options = project.member("networks").member(name).member("driver_opts");
            let [icc, address] =
                ["enable_icc", "host_binding_ipv4"].map(|option| options.member(&format!("{BRIDGE}.{option}")));
            if members.len() > 1 && text_of(icc.value).is_some_and(|text| text == "false") {
                icc.refuse("all services of a project reach each other; if they may, remove this");
            }
            if address.is_set() && address.value != "0.0.0.0" && members.iter().any(is_bound_by_network) {
                address.refuse("a port is published on all addresses of a node; remove this, or write 127.0.0.1 in each port");
            }
        }
        check_separation(project, networks, members, &groups);
    }
}

/// A service is hidden on purpose if it names only networks of the project, and publishes nothing.
fn check_separation(
    project: &Field<'_>,
    networks: &BTreeSet<&str>,
    members: &[(&String, &Service<'_>)],
    groups: &BTreeMap<BTreeSet<&str>, Vec<(&String, &Service<'_>)>>,
) {
    let Some((stranger, _)) = groups.iter().find(|(other, _)| other.is_disjoint(networks)).map(|(_, others)| others[0]) else {
        return;
    };
    let is_open = |name: &&str| {
        let (external, driver) = (&project.value["networks"][name]["external"], &project.value["networks"][name]["driver"]);
        *name == "default" || external.is_object() || *external == true || driver == "macvlan" || driver == "ipvlan"
    };
    let is_hidden =
        |service: &Service<'_>| service.app.0["routes"].is_null() && service.app.0["container"]["portMappings"].is_null();
    let is_accepted = project.member(ONE_NETWORK).is_true() || networks.iter().any(is_open);
    match members.iter().find(|(_, service)| !is_accepted && is_hidden(service)) {
        Some((name, _)) => project.member("networks").refuse(format!(
            "keep {stranger} from reaching {name}, but in drover all services of a project reach each other; if they may, add \
             \"{ONE_NETWORK}: true\" at the top of the file"
        )),
        None => project.member("networks").report("do not separate services: all services of a project reach each other"),
    }
}
