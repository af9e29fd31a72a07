//! The parts of a container that Marathon and Chronos write in the same way.

use crate::read::{Dialect, JsonField};
use crate::schema::parts::{Member, boolean, list, object, text, unsupported, word, words};
use crate::secret::Assignment;
use crate::validation::ValidationErrors;
use drover_core::model::tasks::container::{ContainerOptions, HostVolume, Network, OptionPart, Parameter};
use drover_core::model::tasks::image::{Container, ContainerKind, ImageSource, check_reference};
use serde::Serialize;

/// The error of a volume that is not a path of the node or of the sandbox.
pub(crate) const HOST_VOLUMES_ONLY: &str = "is not supported: use drover's `volumes`, or a path of the node in `hostPath`";

/// The members of a schema that describe the image and how it runs.
pub(crate) fn image_members() -> [Member; 4] {
    let parameter = object([("key", text(), "The option, without dashes."), ("value", word(), "Its value.")]);
    [
        ("image", text(), "Longer form of the image of the app or job."),
        ("forcePullImage", boolean(), "Whether to ask the registry before each start."),
        ("network", words("HOST BRIDGE USER NONE"), "Older spelling of network. USER is the cluster network."),
        ("parameters", list(parameter), "Some options of docker run, such as shm-size."),
    ]
}

/// The member `volumes` of a schema. An entry may also have the members `more`; those in `other_kinds` must be blank.
pub(crate) fn volumes_member(more: Vec<Member>, other_kinds: &[&str]) -> Member {
    let members = [
        ("containerPath", text(), "The path in the container."),
        ("hostPath", text(), "A path of the node, or a relative one in the task's directory."),
        ("mode", words("RO RW"), "Read-only or writable. An app must set it; for a job the default is RW."),
    ];
    let volume = object(members.into_iter().chain(more));
    ("volumes", list(unsupported(volume, other_kinds)), "Paths of the node in the container.")
}

/// Whether a volume with this `mode` is writable.
pub(crate) fn is_writable(mode: &str) -> Result<bool, &'static str> {
    match mode {
        "RW" => Ok(true),
        "RO" => Ok(false),
        _ => Err("must be RO or RW"),
    }
}

/// The container that `image` alone stands for.
pub(crate) fn of_image(image: &JsonField<'_>, errors: &mut ValidationErrors) -> Container {
    let reference = image.text(errors).map(|text| checked_reference(text, &image.path, errors)).unwrap_or_default();
    let options =
        ContainerOptions { network: Network::Host, volumes: Vec::new(), is_privileged: false, parameters: Vec::new() };
    Container { source: ImageSource::new(reference), kind: ContainerKind::Docker, options }
}

/// Reads the image of the container `at`: `image` beside it, or `inner`, which is at `inner_path` in it.
pub(crate) fn read_reference<'a>(
    at: &JsonField<'a>,
    image: Option<JsonField<'a>>,
    inner: Option<JsonField<'a>>,
    inner_path: &str,
    errors: &mut ValidationErrors,
) -> String {
    let image = JsonField::either(image, inner, &format!("container.{}", inner_path.replace('/', ".")), errors);
    let text = image.as_ref().and_then(|image| image.text(errors)).unwrap_or_default();
    checked_reference(text, &image.map_or_else(|| format!("{}/{inner_path}", at.path), |image| image.path), errors)
}

fn checked_reference(text: &str, path: &str, errors: &mut ValidationErrors) -> String {
    // A system has its own rule.
    if let (Err(why), false) = (check_reference(text), path.ends_with("/system")) {
        errors.push(path, why);
    }
    text.to_owned()
}

/// Reads an option of `docker run`.
pub(crate) fn read_parameter(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Parameter {
    at.is_object(errors);
    let [key, value] = ["key", "value"].map(|name| at.get(name).and_then(|at| at.word(errors)).unwrap_or_default());
    Parameter { key, value }
}

/// Validates the options of the container at `path`, whose port mappings are at `mappings`.
pub(crate) fn check(options: &ContainerOptions, dialect: Dialect, path: &str, mappings: &str, errors: &mut ValidationErrors) {
    for (part, why) in options.check() {
        let volumes = format!("{path}/volumes");
        let parameters = format!("{path}{}/parameters", if dialect == Dialect::Marathon { "/docker" } else { "" });
        let path = match part {
            OptionPart::PortMappings => mappings.to_owned(),
            OptionPart::PortMapping(index) => dialect.item_path(mappings, index),
            OptionPart::Volumes => volumes,
            OptionPart::ContainerPath(index) => format!("{}/containerPath", dialect.item_path(&volumes, index)),
            OptionPart::HostPath(index) => format!("{}/hostPath", dialect.item_path(&volumes, index)),
            OptionPart::Parameters => parameters,
            OptionPart::Parameter(index) => dialect.item_path(&parameters, index),
        };
        errors.push(&path, why);
    }
}

/// A volume as it is returned.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ContainerVolume"))]
#[serde(rename_all = "camelCase")]
pub(crate) struct VolumeView<'a> {
    container_path: &'a str,
    host_path: &'a str,
    mode: &'static str,
}

impl<'a> VolumeView<'a> {
    pub(crate) fn of(HostVolume { container_path, host_path, is_writable }: &'a HostVolume) -> Self {
        Self { container_path, host_path, mode: if *is_writable { "RW" } else { "RO" } }
    }
}

/// An option of `docker run` as it is returned.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ContainerParameter"))]
pub(crate) struct ParameterView<'a> {
    key: &'a str,
    #[cfg_attr(test, schemars(with = "String"))]
    value: ParameterValue<'a>,
}

#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
enum ParameterValue<'a> {
    Plain(&'a str),
    Variable(Assignment<'a>),
}

impl<'a> ParameterView<'a> {
    pub(crate) fn of(Parameter { key, value }: &'a Parameter) -> Self {
        let value = match key.as_str() {
            "e" | "env" => ParameterValue::Variable(Assignment(value)),
            _ => ParameterValue::Plain(value),
        };
        Self { key, value }
    }
}
