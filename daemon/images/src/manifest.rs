//! What a node accepts of the JSON documents of an image, in OCI's and in Docker's format.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use crate::error::{Error, printable};
use crate::{Config, Digest};

/// The values of `Accept` for a manifest.
pub(crate) const MANIFEST_TYPES: &[&str] = &[
    "application/vnd.oci.image.index.v1+json",
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.list.v2+json",
    "application/vnd.docker.distribution.manifest.v2+json",
];

/// The manifest of one image, or an index. Like the other documents here, it only has the members that a node uses.
#[derive(Deserialize)]
#[serde(untagged)]
pub(crate) enum Manifest {
    Image { config: Entry, layers: Vec<Entry> },
    Index { manifests: Vec<Entry> },
}

/// What a manifest says about a blob, or an index about a manifest. Its digest may be any text.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Entry {
    media_type: String,
    digest: String,
    size: i64,
    platform: Option<Platform>,
}

/// A blob, with a valid digest and size.
pub(crate) struct Descriptor {
    pub(crate) digest: Digest,
    pub(crate) size: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Versioned {
    schema_version: u8,
}

#[derive(Deserialize)]
struct Platform {
    architecture: String,
    os: String,
    variant: Option<String>,
}

#[derive(Deserialize)]
struct ConfigFile {
    #[serde(flatten)]
    platform: Option<Platform>,
    config: Option<Defaults>,
}

/// Docker writes `null` for what is not set.
#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Defaults {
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

/// Reads an index, or the manifest of one image.
pub(crate) fn read(bytes: &[u8]) -> Result<Manifest, Error> {
    if parse::<Versioned>(bytes, "manifest")?.schema_version == 1 {
        return Err(Error::Invalid("Docker's schema 1 is not supported; push the image again with a current tool".to_owned()));
    }
    parse(bytes, "manifest")
}

/// The configuration and the layers of an image.
pub(crate) fn parts(manifest: Manifest) -> Result<(Descriptor, Vec<Descriptor>), Error> {
    let Manifest::Image { config, layers } = manifest else {
        return Err(Error::Invalid("nested indexes are not supported".to_owned()));
    };
    let checked = |blob: &Entry| {
        let size = blob.size.try_into().map_err(|_| malformed("manifest", "a size is negative"))?;
        Ok(Descriptor { digest: digest(&blob.digest)?, size })
    };
    let parts = (checked(&config)?, layers.iter().map(checked).collect::<Result<_, Error>>()?);
    let is_tar = |layer: &&Entry| {
        let is_layer = ["application/vnd.oci.image.layer.", "application/vnd.docker.image.rootfs."];
        is_layer.iter().any(|start| layer.media_type.starts_with(start)) && !layer.media_type.ends_with("+encrypted")
    };
    match layers.iter().find(|layer| !is_tar(layer)) {
        Some(other) => Err(Error::Invalid(format!("layers of type `{}` are not supported", printable(&other.media_type)))),
        None => Ok(parts),
    }
}

/// The entry of an index with the highest variant that runs on `architecture`, and whether the index names its platform.
pub(crate) fn select(entries: &[Entry], architecture: &str) -> Result<(Digest, bool), Error> {
    let fitting =
        entries.iter().filter_map(|entry| Some((entry, entry.platform.as_ref().filter(|of| runs_on(of, architecture))?)));
    let best = fitting.min_by_key(|(_, platform)| Reverse(platform.variant.as_deref().and_then(level)));
    let entry = best.map(|(entry, _)| entry).or_else(|| entries.iter().find(|entry| entry.platform.is_none()));
    let platforms = entries.iter().filter_map(|entry| entry.platform.as_ref());
    Ok((digest(&entry.ok_or_else(|| other_platforms(platforms, architecture))?.digest)?, best.is_some()))
}

/// Reads the configuration of an image, which must run on `architecture`, if there is one. That of a cross-built image often has
/// the architecture of its builder, so it only counts if no index has named one.
pub(crate) fn config(bytes: &[u8], architecture: Option<&str>) -> Result<Config, Error> {
    let ConfigFile { platform, config } = parse(bytes, "configuration")?;
    if let Some((platform, architecture)) = platform.zip(architecture)
        && !platform.architecture.is_empty()
        && !runs_on(&platform, architecture)
    {
        return Err(other_platforms([&platform].into_iter(), architecture));
    }
    let config = config.unwrap_or_default();
    let text = |text: Option<String>| text.filter(|text| !text.is_empty());
    let keys = |set: Option<BTreeMap<String, IgnoredAny>>| set.unwrap_or_default().into_keys().collect();
    Ok(Config {
        entrypoint: config.entrypoint.unwrap_or_default(),
        cmd: config.cmd.unwrap_or_default(),
        env: config.env.unwrap_or_default(),
        working_dir: text(config.working_dir),
        user: text(config.user),
        stop_signal: text(config.stop_signal),
        volumes: keys(config.volumes),
        exposed_ports: keys(config.exposed_ports),
        labels: config.labels.unwrap_or_default(),
    })
}

fn runs_on(platform: &Platform, node: &str) -> bool {
    let (architecture, variant) = node.split_once('/').unwrap_or(match node {
        "amd64" => (node, "v1"),
        "arm" => (node, "v7"),
        "arm64" => (node, "v8"),
        _ => (node, ""),
    });
    let needed = platform.variant.as_deref().unwrap_or_default();
    let variant_fits =
        needed.is_empty() || needed == variant || level(needed).is_some_and(|needed| Some(needed) <= level(variant));
    platform.os == "linux" && platform.architecture == architecture && variant_fits
}

/// The numbers of a variant such as `v7` or `v8.2`. A processor also runs the programs of lower ones.
fn level(variant: &str) -> Option<(u32, u32)> {
    let number = variant.strip_prefix('v').unwrap_or(variant);
    let (major, minor) = number.split_once('.').unwrap_or((number, "0"));
    major.parse().ok().zip(minor.parse().ok())
}

fn other_platforms<'a>(platforms: impl Iterator<Item = &'a Platform>, architecture: &str) -> Error {
    // Docker lists the attestations of a build as `unknown/unknown`.
    let names = platforms.filter(|platform| platform.os != "unknown").map(|Platform { os, architecture, variant }| {
        format!("{os}/{architecture}{}", variant.as_ref().map(|variant| format!("/{variant}")).unwrap_or_default())
    });
    let names = printable(names.collect::<Vec<_>>().join(", "));
    Error::NotFound(format!("the image is not available for linux/{architecture}, only for [{names}]"))
}

fn digest(text: &str) -> Result<Digest, Error> {
    text.parse().map_err(|error: Error| malformed("manifest", error))
}

pub(crate) fn parse<T: DeserializeOwned>(bytes: &[u8], what: &str) -> Result<T, Error> {
    serde_json::from_slice(bytes).map_err(|error| malformed(what, error))
}

fn malformed(what: &str, fault: impl ToString) -> Error {
    Error::Invalid(format!("the image's {what} is malformed: {}", printable(fault.to_string())))
}
