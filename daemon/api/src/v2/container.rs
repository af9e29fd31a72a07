//! The `container` of an app, in requests and in responses. [`super::network`] has its network and its port mappings.

use super::error::ValidationErrors;
use super::external;
use super::fields::keyword;
use super::network::{MappingView, mappings_schema};
use super::persistent::{self, PersistentView};
use super::secrets::{self, SecretVolumeView};
use crate::container::{ParameterView, VolumeView, image_members, is_writable, read_parameter, read_reference, volumes_member};
use crate::read::JsonField;
use crate::schema::parts::{Member, boolean, object, unsupported, words};
use crate::template::secrets::{RefView, pull_config_member, secret_member};
use drover_core::model::apps::app::App;
use drover_core::model::tasks::container::{ContainerOptions, HostVolume, ITEMS_MAX, Network};
use drover_core::model::tasks::image::{Container, ContainerKind, ImageSource};
use drover_core::model::tasks::task::TaskSpec;
use drover_core::node::unit::check_paths_of_node;
use itertools::Itertools;
use serde::Serialize;
use serde_json::Value;

/// Members that are only accepted if they are blank, with the reason.
const UNSUPPORTED: [(&str, &str); 3] = [
    ("appc", "is not supported: use an OCI image in `docker`"),
    ("credential", "is not supported: use a secret in `docker.pullConfig`, or [agent.images] of the nodes"),
    ("linuxInfo", "is not supported: use `docker.parameters`, such as shm-size and cap-add, or `docker.privileged`"),
];

/// The schema of an app's container.
pub(super) fn schema() -> Value {
    let docker =
        image_members().into_iter().chain([("portMappings", mappings_schema(), "Older form of container.portMappings.")]);
    let mappings = ("portMappings", mappings_schema(), "The ports of an app on the cluster network or on a bridge.");
    schema_with(docker, vec![mappings, volumes_member(vec![secret_member(), persistent::member()], &["external"])])
}

/// The schema of the container of an entry of `init` or `sidecars`, which is in the network of its app.
pub(super) fn sidecar_schema() -> Value {
    let docker = image_members().into_iter().filter(|(name, ..)| *name != "network");
    schema_with(docker, vec![volumes_member(Vec::new(), &["external", "persistent", "secret"])])
}

/// Adds the members that both containers have.
fn schema_with(docker: impl Iterator<Item = Member>, mut members: Vec<Member>) -> Value {
    let never = UNSUPPORTED.map(|(name, _)| name);
    let privileged = ("privileged", boolean(), "Whether root in the container is root of the node.");
    let docker = unsupported(object(docker.chain([privileged, pull_config_member()])), &never);
    members.extend([
        ("type", words("DOCKER MESOS"), "Both run in the same way."),
        ("docker", docker, "The image and how it runs."),
    ]);
    unsupported(unsupported(object(members), &never), &["pullConfig"])
}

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
    let (items, volumes) = read_volumes(at, errors);
    items.iter().for_each(|item| external::report(item, errors));
    if docker.is_none() && image.is_none() && kind == ContainerKind::Mesos {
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
    Some(Container { source: ImageSource { reference, force_pull, is_system: false }, kind, options })
}

/// The paths of the node in the `container` of an app or a sidecar that has no image. [`read`] has reported their errors.
pub(super) fn paths_of_node(at: &JsonField<'_>) -> Vec<HostVolume> {
    let Some(container) = at.get("container").filter(|container| !container.is_blank()) else { return Vec::new() };
    let (items, volumes) = read_volumes(&container, &mut ValidationErrors::default());
    let is_of_node =
        |item: &serde_json::Value| item["persistent"].is_null() && item["secret"].as_str().is_none_or(str::is_empty);
    let trimmed = |(_, volume): (_, HostVolume)| {
        let [container_path, host_path] =
            [&volume.container_path, &volume.host_path].map(|path| path.trim_end_matches('/').to_owned());
        HostVolume { container_path, host_path, ..volume }
    };
    items.iter().zip(volumes).filter(|(item, _)| is_of_node(item.value)).map(trimmed).collect_vec()
}

/// Combines the container that the app `at` has with the system that a partial update changes. `system` and `container` each replace
/// only their own part, so a client that does not know the first keeps it.
pub(super) fn keep_system(
    new: Option<Container>,
    kept: &Container,
    at: &JsonField<'_>,
    has_program: bool,
) -> Option<Container> {
    match new {
        Some(new) if new.source.is_system && at.get("container").is_none() => {
            Some(Container { source: new.source, ..kept.clone() })
        }
        None if !has_program => {
            let options = ContainerOptions { volumes: paths_of_node(at), ..ContainerOptions::default() };
            Some(Container { options, ..kept.clone() })
        }
        new => new,
    }
}

/// Checks those of the complete app or sidecar at `path`, which `spec` describes.
pub(super) fn check_without_image(spec: &TaskSpec, path: &str, errors: &mut ValidationErrors) {
    let (path, count) = (format!("{path}/container/volumes"), spec.options.host_volumes.len());
    if count > ITEMS_MAX {
        errors.push(&path, format!("must have at most {ITEMS_MAX} paths of the node"));
    } else if count > 0 && spec.image.is_some() {
        errors.push(&path, "needs an image in `docker`, or `image = \"\"` to run on the node");
    } else {
        check_paths_of_node(spec).into_iter().for_each(|why| errors.push(&path, why));
    }
}

/// Mesos does not pass `user` on to Docker, so in Marathon's API it may name an account of the node, which the image lacks. In drover's own
/// formats that is a mistake. An unchanged user keeps its meaning in both. `at` is the app, and `before` the one that it replaces.
pub(super) fn is_user_optional(app: &App, before: Option<&App>, at: &JsonField<'_>, errors: &mut ValidationErrors) -> bool {
    let Some(user) = app.docker_user() else { return false };
    if let Some(before) = before.filter(|before| before.docker_user() == Some(user)) {
        return before.options.is_user_optional;
    }
    // A number needs no account.
    let is_optional = !at.is_own() && user.split(':').next().is_some_and(|name| name.parse::<u32>().is_err());
    if is_optional {
        let why = "has no effect if the image lacks this account, or at cluster version 12: the container then runs as the image's user";
        at.tolerate_below("/user", errors, why.to_owned());
    }
    is_optional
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

/// The entries of the `volumes` of a container, and a volume for each.
fn read_volumes<'a>(at: &JsonField<'a>, errors: &mut ValidationErrors) -> (Vec<JsonField<'a>>, Vec<HostVolume>) {
    let items = at.get("volumes").and_then(|list| list.list(errors)).unwrap_or_default();
    let mut volumes: Vec<HostVolume> = items.iter().map(|item| read_volume(item, errors)).collect();
    // A longer list is an error, and each entry is compared with all others.
    if items.len() <= 4 * ITEMS_MAX {
        external::resolve_paths(&items, &mut volumes);
    }
    (items, volumes)
}

fn read_volume(at: &JsonField<'_>, errors: &mut ValidationErrors) -> HostVolume {
    at.is_object(errors);
    let [container_path, host_path] =
        ["containerPath", "hostPath"].map(|name| at.get(name).and_then(|at| at.word(errors)).unwrap_or_default());
    let mode = at.get("mode").and_then(|mode| keyword(&mode, &["RO", "RW"], errors)).unwrap_or_default();
    let secret = secrets::placeholder(at);
    let host_path = external::host_path(at).unwrap_or(host_path);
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
        let others: Vec<EntryView<'a>> = persistent.chain(secrets::volumes(app).map(EntryView::Secret)).collect_vec();
        let Some(container) = app.container.as_deref().filter(|container| !container.source.is_system) else {
            let port_mappings = MappingView::of(app);
            let of_node = app.container.as_ref().map_or(&app.options.host_volumes, |system| &system.options.volumes);
            let mut view = Self { port_mappings, ..Self::without_image(of_node) };
            view.volumes.extend(others);
            return (!view.volumes.is_empty() || view.port_mappings.is_some()).then_some(view);
        };
        let pull_config = app.options.pull_secret.as_ref().map(|secret| secrets::reference(app, secret));
        let mut view = Self::of_image(container, pull_config);
        view.volumes.extend(others);
        Some(Self { port_mappings: MappingView::of(app), ..view })
    }

    pub(super) fn without_image(volumes: &'a [HostVolume]) -> Self {
        let volumes = volumes.iter().map(VolumeView::of).map(EntryView::Host).collect_vec();
        Self { r#type: ContainerKind::Mesos, docker: None, volumes, port_mappings: None }
    }

    /// With only the paths of the node as volumes, and without ports.
    pub(super) fn of_image(Container { source, kind, options, .. }: &'a Container, pull_config: Option<RefView<'a>>) -> Self {
        let docker = Docker {
            force_pull_image: source.force_pull,
            image: &source.reference,
            network: (options.network == Network::None).then_some("NONE"),
            parameters: options.parameters.iter().map(ParameterView::of).collect_vec(),
            privileged: options.is_privileged,
            pull_config,
        };
        let volumes = options.volumes.iter().map(VolumeView::of).map(EntryView::Host).collect_vec();
        Self { r#type: *kind, docker: Some(docker), volumes, port_mappings: None }
    }
}
