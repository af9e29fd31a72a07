//! Reads the container of a task.

use super::parameters::AS_FIELDS;
use super::{Errors, NOT_SUPPORTED, wire};
use drover_api::as_on_bridge;
use drover_api::docker::{translate, volume_path};
use drover_core::model::cluster::network::ClusterNetwork;
use drover_core::model::tasks::container::{
    ContainerOptions, HostVolume, ITEMS_MAX, Network, OptionPart, Parameter, PortMapping,
};
use drover_core::model::tasks::health::{AddressKind, Endpoint, PortRef};
use drover_core::model::tasks::image::{ImageSource, TaskImage, check_reference};
use drover_core::model::tasks::resources::Ports;
use drover_core::model::tasks::sandbox;
use drover_core::node::unit::check_host_volume;
use itertools::Itertools;
use std::collections::BTreeMap;

const DOCKER_MAPPINGS: &str = "container.docker.port_mappings";

/// Reads the place of a container on the cluster network, which every name of a network means. `ports`: those of the task. `None`:
/// it is in another network.
pub(super) fn read_network(container: &wire::ContainerInfo, ports: &Ports, errors: &mut Errors) -> Option<ClusterNetwork> {
    let docker = container.docker.as_ref();
    let info = container.network_infos.iter().find(|info| **info != wire::NetworkInfo::default());
    let is_user = docker.and_then(|docker| docker.network).map(|network| network == i32::from(wire::DockerNetwork::User));
    // As in Mesos, `network_infos` has no effect beside another network of Docker.
    if !is_user.unwrap_or(info.is_some()) {
        return None;
    }
    errors.add_if(container.network_infos.len() > 1, "container.network_infos", "must have at most one network");
    let (mut field, mut given) = (DOCKER_MAPPINGS, docker.map_or(&[][..], |docker| &docker.port_mappings));
    if let Some(info) = info {
        let is_any = |address: &wire::IpAddress| address.ip_address.is_none() && address.protocol() == wire::IpProtocol::IPv4;
        let why = "must have at most one entry, for IPv4 and without an address: drover assigns it";
        let is_valid = info.ip_addresses.len() <= 1 && info.ip_addresses.iter().all(is_any);
        errors.add_if(!is_valid, "container.network_infos[0].ip_addresses", why);
        let has_labels = info.labels.as_ref().is_some_and(|labels| !labels.labels.is_empty());
        let why = "must not have groups or labels: tasks of the same top-level role reach each other";
        errors.add_if(has_labels || !info.groups.is_empty(), "container.network_infos[0]", why);
        if !info.port_mappings.is_empty() {
            errors.add_if(!given.is_empty(), DOCKER_MAPPINGS, "must not be combined with those in network_infos");
            (field, given) = ("container.network_infos[0].port_mappings", &info.port_mappings);
        }
    }
    let mappings = read_mappings(field, given, ports, errors);
    for (part, why) in as_on_bridge(None, &mappings).check() {
        let index = if let OptionPart::PortMapping(index) = part { format!("[{index}]") } else { String::new() };
        errors.add(&format!("{field}{index}"), why);
    }
    Some(ClusterNetwork { mappings, ..ClusterNetwork::default() })
}

/// Reads a container, and what `command` runs in it. `ports`, `mem_bytes`: those of the task. Returns also the properties of its unit.
/// `None`: it has no image, so the task runs on the node itself.
pub(super) fn read_image(
    container: &wire::ContainerInfo,
    command: Option<&wire::CommandInfo>,
    ports: &Ports,
    mem_bytes: u64,
    is_on_cluster_network: bool,
    errors: &mut Errors,
) -> Option<(TaskImage, BTreeMap<String, String>)> {
    errors.add_if(container.linux_info.as_ref().is_some_and(has_settings), "container.linux_info", NOT_SUPPORTED);
    let has_rlimits = container.rlimit_info.as_ref().is_some_and(|info| !info.rlimits.is_empty());
    errors.add_if(has_rlimits, "container.rlimit_info", NOT_SUPPORTED);
    let image = container.mesos.as_ref().and_then(|mesos| mesos.image.as_ref());
    let kind = container.r#type.and_then(|kind| wire::ContainerType::try_from(kind).ok());
    let (source, mut options) = match (kind, &container.docker, image) {
        (Some(wire::ContainerType::Docker), Some(docker), None) => read_docker(docker, ports, is_on_cluster_network, errors),
        (Some(wire::ContainerType::Mesos), None, Some(image)) => (read_source(image, errors), ContainerOptions::default()),
        (Some(wire::ContainerType::Mesos), None, None) => {
            errors.add_if(!container.hostname().is_empty(), "container.hostname", "needs an image");
            return None;
        }
        _ => {
            errors.add("container", "must have the type DOCKER and 'docker', or the type MESOS and no 'docker'");
            return None;
        }
    };
    // With another driver than the default, a relative `host_path` would be the name of a volume.
    let is_relative = |volume: &wire::Volume| volume.host_path.as_ref().is_some_and(|path| !path.starts_with('/'));
    let is_idle = |driver: &str| ["", "local"].contains(&driver) || !container.volumes.iter().any(is_relative);
    let driver = container.docker.as_ref().map_or("", |docker| docker.volume_driver());
    errors.add_if(!is_idle(driver), "container.docker.volume_driver", NOT_SUPPORTED);
    options.volumes = container.volumes.iter().enumerate().map(|(index, volume)| read_volume(index, volume, errors)).collect();
    let translated = BTreeMap::from_iter(translate(&mut options));
    for (index, result) in &translated {
        errors.check(&format!("container.docker.parameters[{index}]"), result.as_ref());
    }
    if options.parameters.len() > ITEMS_MAX {
        errors.add("container.docker.parameters", format_args!("must have at most {ITEMS_MAX} entries"));
        options.parameters.truncate(ITEMS_MAX);
    }
    let all = std::mem::take(&mut options.parameters).into_iter().enumerate();
    let all = all.filter(|(index, one)| !translated.contains_key(index) && !AS_FIELDS.contains(&one.key.as_str()));
    let (positions, parameters): (Vec<usize>, Vec<Parameter>) =
        all.filter(|(_, parameter)| parameter.key != "volume-driver" || !is_idle(&parameter.value)).unzip();
    let hostname = container.hostname.clone().filter(|name| !name.is_empty());
    options.parameters = parameters;
    options.parameters.extend(hostname.map(|value| Parameter { key: "hostname".to_owned(), value }));
    let found = if is_on_cluster_network { as_on_bridge(Some(&options), &[]).check() } else { options.check() };
    for (part, why) in found {
        let field = match part {
            OptionPart::PortMappings => "docker.port_mappings".to_owned(),
            OptionPart::PortMapping(index) => format!("docker.port_mappings[{index}]"),
            OptionPart::Volumes => "volumes".to_owned(),
            OptionPart::ContainerPath(index) => format!("volumes[{index}].container_path"),
            OptionPart::HostPath(index) => format!("volumes[{index}].host_path"),
            OptionPart::Parameters => "docker.parameters".to_owned(),
            OptionPart::Parameter(index) => {
                positions.get(index).map_or("hostname".to_owned(), |position| format!("docker.parameters[{position}]"))
            }
        };
        errors.add(&format!("container.{field}"), why);
    }
    let (arguments, replaces_entrypoint) =
        command.map(|command| read_arguments(command, container.docker.is_some(), errors)).unwrap_or_default();
    let user = command.and_then(|command| command.user.clone()).filter(|user| !user.is_empty());
    sandbox::check_with_image(&BTreeMap::new(), user.as_deref())
        .iter()
        .for_each(|error| errors.add("command.user", &error.why));
    let mut properties = BTreeMap::new();
    options.move_properties(&mut properties, mem_bytes);
    Some((TaskImage { source, arguments, replaces_entrypoint, user, options }, properties))
}

/// Reads the volumes of a container without an image: directories that the node shares with the role of the task.
pub(super) fn read_host_volumes(container: &wire::ContainerInfo, errors: &mut Errors) -> Vec<HostVolume> {
    if container.volumes.len() > ITEMS_MAX {
        errors.add("container.volumes", format_args!("must have at most {ITEMS_MAX} entries"));
        return Vec::new();
    }
    let mut volumes: Vec<HostVolume> = Vec::new();
    for (index, volume) in container.volumes.iter().enumerate() {
        let mut volume = read_volume(index, volume, errors);
        for path in [&mut volume.container_path, &mut volume.host_path].into_iter().filter(|path| path.len() > 1) {
            path.truncate(path.trim_end_matches('/').len());
        }
        let is_taken = volumes.iter().any(|other| volume.overlaps(other));
        let taken = is_taken.then(|| ("container_path", "must not overlap with another volume".to_owned()));
        if let Some((field, why)) = check_host_volume(&volume).err().or(taken) {
            errors.add(&format!("container.volumes[{index}].{field}"), why);
        }
        volumes.push(volume);
    }
    volumes
}

/// Whether it asks for more than the defaults. Each task has a control group of its own, whatever `share_cgroups` is.
fn has_settings(info: &wire::LinuxInfo) -> bool {
    let share_pid_namespace = info.share_pid_namespace.filter(|is_shared| *is_shared);
    wire::LinuxInfo { share_cgroups: None, share_pid_namespace, ..info.clone() } != wire::LinuxInfo::default()
}

/// Whether a container asks for nothing, so that its task is the same without it.
pub(super) fn is_empty(container: &wire::ContainerInfo) -> bool {
    let (mut errors, ports) = (Errors::default(), Ports::default());
    let has_network = read_network(container, &ports, &mut errors).is_some();
    let has_image = read_image(container, None, &ports, 0, has_network, &mut errors).is_some();
    !has_network && !has_image && container.volumes.is_empty() && errors.0.is_empty()
}

fn read_docker(
    docker: &wire::DockerInfo,
    ports: &Ports,
    is_on_cluster_network: bool,
    errors: &mut Errors,
) -> (ImageSource, ContainerOptions) {
    errors.check("container.docker.image", check_reference(&docker.image));
    let network = match docker.network.map_or(Ok(wire::DockerNetwork::Host), wire::DockerNetwork::try_from) {
        _ if is_on_cluster_network => Network::Host,
        Ok(wire::DockerNetwork::Host | wire::DockerNetwork::User) => Network::Host,
        Ok(wire::DockerNetwork::None) => Network::None,
        Ok(wire::DockerNetwork::Bridge) => {
            Network::Bridge(read_mappings(DOCKER_MAPPINGS, &docker.port_mappings, ports, errors))
        }
        Err(_) => {
            errors.add("container.docker.network", "must be HOST, BRIDGE, USER or NONE");
            Network::Host
        }
    };
    let are_ignored = !is_on_cluster_network && network.mappings().len() < docker.port_mappings.len();
    errors.add_if(are_ignored, DOCKER_MAPPINGS, "need the network BRIDGE or USER");
    let parameters = docker.parameters.iter().cloned().map(|wire::Parameter { key, value }| Parameter { key, value }).collect();
    let source = ImageSource { reference: docker.image.clone(), force_pull: docker.force_pull_image(), is_system: false };
    (source, ContainerOptions { network, volumes: Vec::new(), is_privileged: docker.privileged(), parameters })
}

fn read_mappings(list: &str, mappings: &[wire::PortMapping], ports: &Ports, errors: &mut Errors) -> Vec<PortMapping> {
    mappings
        .iter()
        .enumerate()
        .map(|(index, mapping)| read_mapping(&format!("{list}[{index}]"), mapping, ports, errors))
        .collect()
}

fn read_mapping(at: &str, mapping: &wire::PortMapping, ports: &Ports, errors: &mut Errors) -> PortMapping {
    let field = |name: &str| format!("{at}.{name}");
    // Otherwise it could take the traffic of any program on the node.
    let host_port = u16::try_from(mapping.host_port).ok().filter(|port| ports.contains(*port));
    errors.add_if(host_port.is_none(), &field("host_port"), "must be among the ports in the resources of the task");
    let container_port = u16::try_from(mapping.container_port).unwrap_or(0);
    errors.add_if(container_port == 0, &field("container_port"), "must be from 1 to 65535");
    PortMapping { host_port: host_port.unwrap_or(0), container_port, protocol: mapping.protocol().to_ascii_lowercase() }
}

fn read_source(image: &wire::Image, errors: &mut Errors) -> ImageSource {
    let docker = errors.check("container.mesos.image", image.docker.as_ref().ok_or("must have the type DOCKER and 'docker'"));
    if let Some(wire::DockerImage { name, credential, config }) = docker {
        errors.check("container.mesos.image.docker.name", check_reference(name));
        let why = "must not have 'config' or 'credential': credentials for registries are in [agent.images] of the nodes";
        errors.add_if(credential.is_some() || config.is_some(), "container.mesos.image.docker", why);
    }
    ImageSource {
        reference: docker.map(|docker| docker.name.clone()).unwrap_or_default(),
        force_pull: !image.cached(),
        is_system: false,
    }
}

fn read_volume(index: usize, volume: &wire::Volume, errors: &mut Errors) -> HostVolume {
    let source = volume.source.as_deref().map(|source| (&source.host_path, &source.sandbox_path));
    let named = volume.source.as_ref().and_then(|source| source.docker_volume.as_ref()).map(|named| {
        let field = format!("container.volumes[{index}].source.docker_volume.name");
        errors.check(&field, volume_path(&named.name)).unwrap_or_else(|| "/".to_owned())
    });
    let path = match (&volume.host_path, source, &volume.image) {
        (None, Some((None, None)), None) => named.as_ref(),
        (Some(path), None, None) => Some(path),
        (None, Some((Some(wire::HostPath { path, mount_propagation: None }), None)), None) if path.starts_with('/') => {
            Some(path)
        }
        (None, Some((None, Some(sandbox))), None) if sandbox.r#type() == wire::SandboxType::Own => {
            Some(&sandbox.path).filter(|path| !path.starts_with('/'))
        }
        _ => None,
    };
    let why = "must have one of: host_path; a source HOST_PATH with an absolute path and no mount_propagation; a source \
               SANDBOX_PATH of the type SELF with a relative path; a source DOCKER_VOLUME";
    errors.add_if(path.is_none(), &format!("container.volumes[{index}]"), why);
    HostVolume {
        container_path: volume.container_path.clone(),
        // After an error any valid path, so that there is no second one.
        host_path: path.map_or("/", String::as_str).to_owned(),
        is_writable: volume.mode == i32::from(wire::VolumeMode::Rw),
    }
}

/// The arguments, and whether they replace the entry point of the image. In Mesos that depends on the type of the container.
fn read_arguments(command: &wire::CommandInfo, is_docker: bool, errors: &mut Errors) -> (Vec<String>, bool) {
    let value = command.value.iter().filter(|value| !value.trim().is_empty()).cloned();
    let has_value = value.clone().next().is_some();
    if command.shell() {
        errors.add_if(!has_value, "command.value", "must not be empty, unless 'shell' is false");
        return (["/bin/sh", "-c"].map(str::to_owned).into_iter().chain(value).collect_vec(), true);
    }
    // Then `value` is the program, and the first argument its name, as without an image.
    let is_program = has_value && !is_docker;
    (value.chain(command.arguments.iter().skip(is_program.into()).cloned()).collect_vec(), is_program)
}

/// Checks that the node, which runs the health checks, reaches this endpoint of a container.
pub(super) fn check_endpoint(network: &Network, endpoint: Endpoint) -> Result<(), &'static str> {
    let is_checked = |mapping: &PortMapping| {
        endpoint.port == PortRef::Number(mapping.container_port) && mapping.protocols().any(|name| name == "tcp")
    };
    match network {
        Network::Host => Ok(()),
        Network::None => Err("must be a command: the container has no network"),
        Network::Bridge(mappings) if endpoint.address == AddressKind::Loopback && mappings.iter().any(is_checked) => Ok(()),
        Network::Bridge(_) => Err("must have the protocol IPv4 and the container_port of a TCP port mapping"),
    }
}
