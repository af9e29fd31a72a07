//! The JSON documents of an image, in OCI's and in Docker's format.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::error::{Error, printable};
use crate::{Config, Digest};

/// The value of `Accept` for [`Manifest`].
pub(crate) const MANIFEST_TYPES: &str = "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, application/vnd.docker.distribution.manifest.v2+json";

/// An index, which has `manifests`, or the manifest of one image.
#[derive(Deserialize)]
pub(crate) struct Manifest {
    pub(crate) manifests: Option<Vec<Descriptor>>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Descriptor {
    #[serde(default)]
    media_type: String,
    pub(crate) digest: Digest,
    pub(crate) size: u64,
    platform: Option<Platform>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Platform {
    os: String,
    architecture: String,
    variant: Option<String>,
}

#[derive(Deserialize)]
struct ConfigFile {
    #[serde(flatten)]
    platform: Platform,
    config: Option<RunConfig>,
}

/// Docker writes `null` for what is empty.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct RunConfig {
    entrypoint: Option<Vec<String>>,
    cmd: Option<Vec<String>>,
    env: Option<Vec<String>>,
    working_dir: Option<String>,
    user: Option<String>,
    stop_signal: Option<String>,
    volumes: Option<BTreeMap<String, IgnoredAny>>,
    exposed_ports: Option<BTreeMap<String, IgnoredAny>>,
    labels: Option<BTreeMap<String, String>>,
}

impl Manifest {
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, Error> {
        parse(bytes, "manifest")
    }

    /// The configuration and the layers of an image.
    pub(crate) fn into_parts(self) -> Result<(Descriptor, Vec<Descriptor>), Error> {
        let unsupported = "the manifest is not that of an image; Docker's schema 1 and nested indexes are not supported";
        let config = self.config.ok_or_else(|| Error::Invalid(unsupported.to_owned()))?;
        let layers = self.layers.unwrap_or_default();
        let is_tar = |layer: &&Descriptor| {
            let is_layer = ["application/vnd.oci.image.layer.", "application/vnd.docker.image.rootfs."];
            is_layer.iter().any(|start| layer.media_type.starts_with(start)) && !layer.media_type.ends_with("+encrypted")
        };
        match layers.iter().find(|layer| !is_tar(layer)) {
            Some(other) => Err(Error::Invalid(format!("layers of type `{}` are not supported", printable(&other.media_type)))),
            None => Ok((config, layers)),
        }
    }
}

/// The first entry of an index that runs on `architecture`.
pub(crate) fn select<'a>(entries: &'a [Descriptor], architecture: &str) -> Result<&'a Descriptor, Error> {
    let matching = entries.iter().find(|entry| entry.platform.as_ref().is_some_and(|platform| platform.runs_on(architecture)));
    let unspecific = || entries.iter().find(|entry| entry.platform.is_none());
    let platforms = entries.iter().filter_map(|entry| entry.platform.as_ref());
    matching.or_else(unspecific).ok_or_else(|| other_platforms(platforms, architecture))
}

/// Reads the configuration of an image, which must run on `architecture`.
pub(crate) fn config(bytes: &[u8], architecture: &str) -> Result<Config, Error> {
    let ConfigFile { platform, config } = parse(bytes, "configuration")?;
    if !platform.architecture.is_empty() && !platform.runs_on(architecture) {
        return Err(other_platforms([&platform].into_iter(), architecture));
    }
    let config = config.unwrap_or_default();
    let text = |text: Option<String>| text.filter(|text| !text.is_empty());
    Ok(Config {
        entrypoint: config.entrypoint.unwrap_or_default(),
        cmd: config.cmd.unwrap_or_default(),
        env: config.env.unwrap_or_default(),
        working_dir: text(config.working_dir),
        user: text(config.user),
        stop_signal: text(config.stop_signal),
        volumes: config.volumes.unwrap_or_default().into_keys().collect(),
        exposed_ports: config.exposed_ports.unwrap_or_default().into_keys().collect(),
        labels: config.labels.unwrap_or_default(),
    })
}

impl Platform {
    fn runs_on(&self, node: &str) -> bool {
        let (architecture, variant) = node.split_once('/').unwrap_or((node, ""));
        let variant_fits = match (architecture, self.variant.as_deref().unwrap_or_default()) {
            (_, "") | ("amd64", "v1") | ("arm64", "v8") => true,
            (_, needed) => needed == variant,
        };
        self.os == "linux" && self.architecture == architecture && variant_fits
    }
}

fn other_platforms<'a>(platforms: impl Iterator<Item = &'a Platform>, architecture: &str) -> Error {
    // Docker lists the attestations of a build as `unknown/unknown`.
    let names = platforms.filter(|platform| platform.os != "unknown").map(|Platform { os, architecture, variant }| {
        format!("{os}/{architecture}{}", variant.as_ref().map(|variant| format!("/{variant}")).unwrap_or_default())
    });
    let names = printable(names.collect::<Vec<_>>().join(", "));
    Error::NotFound(format!("the image is not available for linux/{architecture}, only for [{names}]"))
}

fn parse<T: DeserializeOwned>(bytes: &[u8], what: &str) -> Result<T, Error> {
    serde_json::from_slice(bytes)
        .map_err(|error| Error::Invalid(format!("the image's {what} is malformed: {}", printable(error.to_string()))))
}
