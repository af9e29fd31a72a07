//! The `container` of a job, in requests and in responses.

use super::error::ValidationErrors;
use crate::container::{
    HOST_VOLUMES_ONLY, ParameterView, VolumeView, image_members, is_writable, read_parameter, read_reference, volumes_member,
};
use crate::read::JsonField;
use crate::schema::parts::{list, object, text, unsupported, words};
use crate::template::network::{CLUSTER_NETWORK, NetworkMode};
use crate::template::secrets::{RefView, pull_config_member};
use drover_core::model::tasks::container::{ContainerOptions, HostVolume, Network};
use drover_core::model::tasks::image::{Container, ContainerKind, ImageSource};
use drover_core::model::tasks::task_options::TaskOptions;
use itertools::Itertools;
use serde::Serialize;
use serde_json::Value;

pub(super) fn schema() -> Value {
    let name = |member| (member, text(), "Every name means the cluster network.");
    let info = unsupported(object([name("name"), ("protocol", words("IPv4"), "The only one.")]), &["labels", "portMappings"]);
    let members = [
        ("type", words("DOCKER MESOS docker mesos"), "Both run in the same way."),
        name("networkName"),
        ("networkInfos", list(info), "Chronos' spelling of the cluster network."),
        volumes_member(Vec::new(), &["external"]),
        pull_config_member(),
    ];
    object(image_members().into_iter().chain(members))
}

/// Reads a container, without its network.
pub(super) fn read<'a>(at: &JsonField<'a>, image: Option<JsonField<'a>>, errors: &mut ValidationErrors) -> Option<Container> {
    if !at.is_object(errors) {
        return None;
    }
    let get = |name| at.get(name).filter(|value| !value.is_blank());
    let kind = get("type").and_then(|at| at.text(errors));
    let kind = match kind.map(|kind| kind.to_ascii_uppercase()).as_deref() {
        None | Some("DOCKER") => ContainerKind::Docker,
        Some("MESOS") => ContainerKind::Mesos,
        Some(_) => {
            errors.push("/container/type", "must be DOCKER or MESOS");
            ContainerKind::Docker
        }
    };
    let force_pull = get("forcePullImage").and_then(|at| at.boolean(errors)).unwrap_or(false);
    // Chronos ignores a container without an image, and runs the command on the node.
    let reference = read_reference(at, image, get("image"), "image", errors);
    // Items with errors are kept, so that the positions of the others stay correct.
    let [volumes, parameters] =
        ["volumes", "parameters"].map(|name| get(name).and_then(|at| at.list(errors)).unwrap_or_default());
    let volumes = volumes.iter().map(|item| read_volume(item, errors)).collect();
    let parameters = parameters.iter().map(|item| read_parameter(item, errors)).collect();
    let options = ContainerOptions { network: Network::Host, volumes, is_privileged: false, parameters };
    Some(Container { source: ImageSource { reference, force_pull, is_system: false }, kind, options })
}

fn read_volume(at: &JsonField<'_>, errors: &mut ValidationErrors) -> HostVolume {
    at.is_object(errors);
    let get = |name| at.get(name);
    let [container_path, mut host_path, mode] = ["containerPath", "hostPath", "mode"].map(|name| get(name)?.text(errors));
    if let Some(external) = get("external").filter(|external| !external.is_blank()) {
        external.error(errors, HOST_VOLUMES_ONLY);
        // Any valid path, so that there is no second error.
        host_path = Some("/");
    }
    // Without a mode it is writable, as in Docker.
    let is_writable = mode.map_or(Ok(true), |mode| is_writable(&mode.to_ascii_uppercase()));
    HostVolume {
        container_path: container_path.unwrap_or_default().to_owned(),
        host_path: host_path.unwrap_or_default().to_owned(),
        is_writable: is_writable.map_err(|why| errors.push(&format!("{}/mode", at.path), why)).unwrap_or(false),
    }
}

/// A container as it is returned.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ChronosContainer"))]
#[serde(rename_all = "camelCase")]
pub(super) struct ContainerView<'a> {
    #[cfg_attr(test, schemars(with = "String"))]
    r#type: ContainerKind,
    image: &'a str,
    network: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    network_name: Option<&'static str>,
    network_infos: [(); 0],
    volumes: Vec<VolumeView<'a>>,
    force_pull_image: bool,
    parameters: Vec<ParameterView<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pull_config: Option<RefView<'a>>,
}

impl<'a> ContainerView<'a> {
    pub(super) fn of(container: &'a Container, of_task: &'a TaskOptions) -> Self {
        let (Container { source, kind, options }, mode) = (container, NetworkMode::of(Some(container), of_task));
        Self {
            r#type: *kind,
            image: if source.is_system { "" } else { &source.reference },
            network: match mode {
                NetworkMode::Cluster => "USER",
                NetworkMode::Host => "HOST",
                NetworkMode::None => "NONE",
                NetworkMode::Bridge => "BRIDGE",
            },
            network_name: (mode == NetworkMode::Cluster).then_some(CLUSTER_NETWORK),
            network_infos: [],
            volumes: options.volumes.iter().map(VolumeView::of).collect_vec(),
            force_pull_image: source.force_pull,
            parameters: options.parameters.iter().map(ParameterView::of).collect_vec(),
            pull_config: of_task.pull_secret.as_ref().map(|secret| RefView { secret: secret.name.as_str() }),
        }
    }
}
