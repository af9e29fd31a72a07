//! The `container` of an app, in requests and in responses.

use super::error::ValidationErrors;
use super::read::JsonField;
use drover_core::image::{Container, ContainerKind, ImageSource, check_reference};
use serde::Serialize;

/// The members of `container`.
pub(super) const MEMBERS: [&str; 6] = ["type", "docker", "appc", "linuxInfo", "portMappings", "volumes"];

/// The members of `container.docker` that drover supports.
const OF_DOCKER: [&str; 3] = ["image", "forcePullImage", "network"];

const HOST_NETWORK_ONLY: &str =
    "is not supported: a container uses the network of its node; use `portDefinitions`, and listen on $PORT0";

/// Members that are only accepted if they are blank, with the reason.
const UNSUPPORTED: [(&str, &str); 8] = [
    ("appc", "is not supported: use an OCI image in `docker`"),
    ("credential", "is not supported: credentials for registries are in [agent.images] of the nodes"),
    ("linuxInfo", "is not supported: all containers have the same sandbox"),
    ("parameters", "is not supported: drover does not start Docker; use `user`, `env` and `unit` of the app"),
    ("portMappings", HOST_NETWORK_ONLY),
    ("privileged", "is not supported: all containers have the same sandbox"),
    ("pullConfig", "is not supported: credentials for registries are in [agent.images] of the nodes"),
    ("volumes", "is not supported by this version of drover yet"),
];

/// Reads a container. `None`: it has no image, so the app runs on the node itself.
pub(super) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Container> {
    if at.is_blank() || !at.is_object(errors) {
        return None;
    }
    let docker = at.get("docker");
    for (member, why) in UNSUPPORTED {
        let found = [Some(at), docker.as_ref()].into_iter().flatten().filter_map(|parent| parent.get(member));
        found.filter(|value| !value.is_blank()).for_each(|value| value.error(errors, why));
    }
    let kind = match at.get("type").map(|kind| (kind.text(errors), kind)) {
        None | Some((None | Some("DOCKER"), _)) => ContainerKind::Docker,
        Some((Some("MESOS"), _)) => ContainerKind::Mesos,
        Some((Some(_), kind)) => {
            kind.error(errors, "must be DOCKER or MESOS");
            ContainerKind::Docker
        }
    };
    if docker.is_none() && kind == ContainerKind::Mesos {
        return None;
    }
    let member = |name| docker.as_ref().and_then(|docker| docker.get(name));
    for (name, value) in docker.as_ref().and_then(|docker| docker.entries(errors)).unwrap_or_default() {
        if !OF_DOCKER.contains(&name) && UNSUPPORTED.iter().all(|(other, _)| *other != name) {
            value.error(errors, format!("is unknown; use {}", OF_DOCKER.join(", ")));
        }
    }
    if let Some(network) = member("network").filter(|network| network.text(errors).is_some_and(|mode| mode != "HOST")) {
        network.error(errors, format!("must be HOST; another network {HOST_NETWORK_ONLY}"));
    }
    let force_pull = member("forcePullImage").and_then(|value| value.boolean(errors)).unwrap_or(false);
    let reference = member("image").and_then(|image| image.text(errors)).unwrap_or_default();
    if let Err(why) = check_reference(reference) {
        errors.push(&format!("{}/docker/image", at.path), why);
    }
    Some(Container { source: ImageSource { reference: reference.to_owned(), force_pull }, kind, options: Default::default() })
}

/// A container as it is returned.
#[derive(Debug, Clone, Serialize)]
pub(super) struct ContainerView<'a> {
    r#type: ContainerKind,
    docker: Docker<'a>,
    volumes: [(); 0],
}

#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
struct Docker<'a> {
    force_pull_image: bool,
    image: &'a str,
    parameters: [(); 0],
    privileged: bool,
}

impl<'a> ContainerView<'a> {
    pub(super) fn of(Container { source, kind, .. }: &'a Container) -> Self {
        let docker =
            Docker { force_pull_image: source.force_pull, image: &source.reference, parameters: [], privileged: false };
        Self { r#type: *kind, docker, volumes: [] }
    }
}
