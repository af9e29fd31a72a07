//! The `container` of an app, in requests and in responses. [`super::network`] has its network and its port mappings.

use super::error::ValidationErrors;
use super::fields::keyword;
use super::network::MappingView;
use super::persistent::PersistentView;
use super::secrets::{self, SecretVolumeView};
use crate::container::{HOST_VOLUMES_ONLY, ParameterView, VolumeView, is_writable, read_parameter, read_reference};
use crate::read::JsonField;
use crate::template::secrets::RefView;
use drover_core::app::App;
use drover_core::container::{ContainerOptions, HostVolume, Network};
use drover_core::image::{Container, ContainerKind, ImageSource};
use serde::Serialize;

/// Members that are only accepted if they are blank, with the reason.
pub(crate) const UNSUPPORTED: [(&str, &str); 3] = [
    ("appc", "is not supported: use an OCI image in `docker`"),
    ("credential", "is not supported: use a secret in `docker.pullConfig`, or [agent.images] of the nodes"),
    ("linuxInfo", "is not supported: use `docker.parameters`, such as shm-size and cap-add, or `docker.privileged`"),
];

/// Reads a container, without its network. `None`: it has no image, so the app runs on the node itself.
pub(super) fn read<'a>(at: &JsonField<'a>, image: Option<JsonField<'a>>, errors: &mut ValidationErrors) -> Option<Container> {
    if !at.is_object(errors) {
        return None;
    }
    let docker = at.get("docker");
    for (member, why) in UNSUPPORTED {
        let found = [Some(at), docker.as_ref()].into_iter().flatten().filter_map(|parent| parent.get(member));
        found.filter(|value| !value.is_blank()).for_each(|value| value.error(errors, why));
    }
    if let Some(misplaced) = at.get("pullConfig").filter(|config| !config.is_blank()) {
        misplaced.error(errors, "must be in `docker`");
    }
    let kind = match at.get("type").map(|kind| (keyword(&kind, &["DOCKER", "MESOS"], errors), kind)) {
        None | Some((None | Some("DOCKER"), _)) => ContainerKind::Docker,
        Some((Some("MESOS"), _)) => ContainerKind::Mesos,
        Some((Some(_), kind)) => {
            kind.error(errors, "must be DOCKER or MESOS");
            ContainerKind::Docker
        }
    };
    let volumes = read_list(at.get("volumes"), read_volume, errors);
    if docker.is_none() && image.is_none() && kind == ContainerKind::Mesos {
        let is_of_node =
            |item: &serde_json::Value| item["persistent"].is_null() && item["secret"].as_str().is_none_or(str::is_empty);
        if at.value["volumes"].as_array().is_some_and(|items| items.iter().any(is_of_node)) {
            let why = "must have only persistent volumes and secrets, or the container needs an image in `docker`";
            errors.push(&format!("{}/volumes", at.path), why);
        }
        return None;
    }
    if let Some(docker) = &docker {
        docker.is_object(errors);
    }
    let member = |name| docker.as_ref().and_then(|docker| docker.get(name));
    let [force_pull, is_privileged] =
        ["forcePullImage", "privileged"].map(|name| member(name).and_then(|value| value.boolean(errors)).unwrap_or(false));
    let reference = read_reference(at, image, member("image"), "docker/image", errors);
    let parameters = read_list(member("parameters"), read_parameter, errors);
    let options = ContainerOptions { network: Network::Host, volumes, is_privileged, parameters };
    Some(Container { source: ImageSource { reference, force_pull }, kind, options })
}

/// Mesos does not pass `user` on to Docker, so in Marathon's API it is dropped. An app that already has one in such a container keeps
/// that meaning. `at` is the app, and `before` the one that it replaces.
pub(super) fn drop_user(app: &mut App, before: Option<&App>, at: &JsonField<'_>, errors: &mut ValidationErrors) {
    let has_user = |app: &App| {
        app.user.is_some() && app.container.as_ref().is_some_and(|container| container.kind == ContainerKind::Docker)
    };
    if !at.is_own() && has_user(app) && !before.is_some_and(has_user) {
        app.user = None;
        let why =
            "has no effect in a container of the type DOCKER, as in Mesos: the parameter `user` replaces the image's user";
        at.tolerate_below("/user", errors, why.to_owned());
    }
}

/// Reads the container of an entry of `init` or `sidecars`, whose volumes can only be paths of the node.
pub(super) fn read_of_sidecar<'a>(
    at: &JsonField<'a>,
    image: Option<JsonField<'a>>,
    errors: &mut ValidationErrors,
) -> Option<Container> {
    let items = at.get("volumes").and_then(|list| list.list(&mut ValidationErrors::default())).unwrap_or_default();
    let others = items.iter().flat_map(|item| [item.get("secret"), item.get("persistent")]).flatten();
    for other in others.filter(|other| !other.is_blank()) {
        other.error(errors, "must be in the app: its init and its sidecars get its files, and can mount its volumes");
    }
    read(at, image, errors)
}

/// Items with errors are kept, so that the errors of the others have their positions.
fn read_list<T>(
    at: Option<JsonField<'_>>,
    read: fn(&JsonField<'_>, &mut ValidationErrors) -> T,
    errors: &mut ValidationErrors,
) -> Vec<T> {
    at.and_then(|at| at.list(errors)).unwrap_or_default().iter().map(|item| read(item, errors)).collect()
}

fn read_volume(at: &JsonField<'_>, errors: &mut ValidationErrors) -> HostVolume {
    at.is_object(errors);
    let [container_path, host_path] =
        ["containerPath", "hostPath"].map(|name| at.get(name).and_then(|at| at.word(errors)).unwrap_or_default());
    let mode = at.get("mode").and_then(|mode| keyword(&mode, &["RO", "RW"], errors)).unwrap_or_default();
    let secret = secrets::placeholder(at);
    if let Some(kind) = at.get("external").filter(|kind| !kind.is_blank()) {
        kind.error(errors, HOST_VOLUMES_ONLY);
        // Any valid path, so that there is no second error.
        return HostVolume { container_path, host_path: "/".to_owned(), is_writable: false };
    }
    if let Some(placeholder) = secret {
        return placeholder;
    }
    let is_writable = is_writable(mode).map_err(|why| errors.push(&format!("{}/mode", at.path), why)).unwrap_or(false);
    // `super::persistent` reads such an entry, and removes it from this list.
    let is_persistent = at.get("persistent").is_some_and(|persistent| !persistent.is_blank());
    HostVolume { host_path: if is_persistent { container_path.clone() } else { host_path }, container_path, is_writable }
}

/// A container as it is returned.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonContainer"))]
#[serde(rename_all = "camelCase")]
pub(super) struct ContainerView<'a> {
    #[cfg_attr(test, schemars(with = "String"))]
    r#type: ContainerKind,
    #[serde(skip_serializing_if = "Option::is_none")]
    docker: Option<Docker<'a>>,
    volumes: Vec<EntryView<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    port_mappings: Option<Vec<MappingView<'a>>>,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonVolume"))]
#[serde(untagged)]
enum EntryView<'a> {
    Host(VolumeView<'a>),
    Persistent(PersistentView<'a>),
    Secret(SecretVolumeView<'a>),
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonDocker"))]
#[serde(rename_all = "camelCase")]
struct Docker<'a> {
    force_pull_image: bool,
    image: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    network: Option<&'static str>,
    parameters: Vec<ParameterView<'a>>,
    privileged: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pull_config: Option<RefView<'a>>,
}

impl<'a> ContainerView<'a> {
    pub(super) fn of(app: &'a App) -> Option<Self> {
        let persistent = PersistentView::of(app).into_iter().map(EntryView::Persistent);
        let others: Vec<EntryView<'a>> = persistent.chain(secrets::volumes(app).map(EntryView::Secret)).collect();
        let Some(container) = app.container.as_deref() else {
            let port_mappings = MappingView::of(app);
            let is_needed = !others.is_empty() || port_mappings.is_some();
            return is_needed.then_some(Self { r#type: ContainerKind::Mesos, docker: None, volumes: others, port_mappings });
        };
        let pull_config = app.options.pull_secret.as_ref().map(|secret| secrets::reference(app, secret));
        let mut view = Self::of_image(container, pull_config);
        view.volumes.extend(others);
        Some(Self { port_mappings: MappingView::of(app), ..view })
    }

    /// With only the paths of the node as volumes, and without ports.
    pub(super) fn of_image(Container { source, kind, options, .. }: &'a Container, pull_config: Option<RefView<'a>>) -> Self {
        let docker = Docker {
            force_pull_image: source.force_pull,
            image: &source.reference,
            network: (options.network == Network::None).then_some("NONE"),
            parameters: options.parameters.iter().map(ParameterView::of).collect(),
            privileged: options.is_privileged,
            pull_config,
        };
        let volumes = options.volumes.iter().map(VolumeView::of).map(EntryView::Host).collect();
        Self { r#type: *kind, docker: Some(docker), volumes, port_mappings: None }
    }
}
