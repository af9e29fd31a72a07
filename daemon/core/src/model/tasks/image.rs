//! OCI images: the part of an app or a job that names one, and what a task runs in it (docs/reference/images.md).

mod name;

pub use name::{DOCKER_HUB, ImageName, is_registry};

use crate::model::tasks::container::ContainerOptions;
use crate::model::tasks::nix_path::StorePath;
use serde::{Deserialize, Serialize};

/// Where a task with an image sees its directory, as in Mesos.
pub const SANDBOX: &str = "/mnt/mesos/sandbox";

/// An image, and when a node asks its registry for it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ImageSource {
    /// Its reference, as in the definition: `nginx:1.27`, `registry.example:5000/shop/web@sha256:…`, or the store path of an
    /// archive.
    pub reference: String,
    /// Whether the registry is asked before each start, and not only if the node lacks the image.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force_pull: bool,
    /// Whether the reference is the store path of a [system](crate::model::tasks::system).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_system: bool,
}

impl ImageSource {
    /// An image that is only pulled if the node lacks it.
    pub fn new(reference: impl Into<String>) -> Self {
        Self { reference: reference.into(), force_pull: false, is_system: false }
    }

    /// The path of the Nix store that contains the image or the system, if it comes from no registry.
    pub fn store_path(&self) -> Option<StorePath> {
        StorePath::parse(&self.reference)
    }
}

/// The `container` of an app or a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Container {
    /// Its image.
    pub source: ImageSource,
    /// Only stored for the API: both types run in the same way.
    pub kind: ContainerKind,
    /// Its network, volumes and rights.
    #[serde(default, skip_serializing_if = "ContainerOptions::is_default")]
    pub options: ContainerOptions,
}

/// The `type` of a container in the APIs of Marathon and Chronos.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum ContainerKind {
    /// `DOCKER`
    Docker,
    /// `MESOS`
    Mesos,
}

/// What a task runs in an image.
///
/// The task's own `program` is empty. An agent of an earlier release, which ignores this part, therefore rejects the task
/// and does not run the command on its host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskImage {
    /// The image.
    pub source: ImageSource,
    /// Replaces the command of the image, unless it is empty.
    pub arguments: Vec<String>,
    /// Whether the arguments also replace the entry point of the image. Those of a shell command do.
    pub replaces_entrypoint: bool,
    /// `USER` or `USER:GROUP` in the image, by name or number; `None`: the one that the image names.
    pub user: Option<String>,
    /// Its network with all ports filled in, its volumes and its rights.
    #[serde(default, skip_serializing_if = "ContainerOptions::is_default")]
    pub options: ContainerOptions,
}

/// Checks the reference of an image in a definition or a request.
///
/// # Errors
/// What a reference looks like, and which parts are invalid.
pub fn check_reference(reference: &str) -> Result<(), String> {
    let form = "must be [REGISTRY/]NAME[:TAG][@DIGEST], such as nginx:1.27 or registry.example/shop/web:3";
    match reference.parse::<ImageName>() {
        Ok(_) => Ok(()),
        Err(_) if StorePath::parse(reference).is_some() => Ok(()),
        Err(_) if reference.starts_with('/') => {
            Err(format!("{form}, or an archive that is a whole path of the Nix store: /nix/store/HASH-web.tar.gz"))
        }
        Err(_) if reference.is_empty() => Err(form.to_owned()),
        Err(faults) => Err(format!("{form}: {faults}")),
    }
}
