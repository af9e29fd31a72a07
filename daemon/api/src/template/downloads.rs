//! Reads and shows the downloads of apps and jobs: `fetch`, and the older `uris`.

use crate::field::Read::{Any, Joint};
use crate::field::{self, Field};
use crate::read::{JsonField, set};
use crate::schema::parts::{boolean, required, text};
use crate::secret::Secret;
use crate::validation::ValidationErrors;
use drover_core::model::tasks::download::{DOWNLOADS_MAX, Download, DownloadPart};
use drover_core::model::tasks::task_options::TaskOptions;
use itertools::Itertools;
use serde::Serialize;
use serde_json::Value;

/// A download as it is returned.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Download"))]
pub(crate) struct DownloadView<'a> {
    uri: Secret<&'a str>,
    executable: bool,
    cache: bool,
    extract: bool,
    /// Only in an app.
    #[serde(rename = "destPath", skip_serializing_if = "Option::is_none")]
    dest_path: Option<&'a str>,
    /// Only in a job.
    #[serde(skip_serializing_if = "Option::is_none")]
    output_file: Option<&'a str>,
    /// As the hash of a file, it would let a viewer check a guess of the content.
    #[serde(skip_serializing_if = "Option::is_none")]
    sha256: Option<Secret<&'a str>>,
}

impl<'a> DownloadView<'a> {
    pub(crate) fn of_app(download: &'a Download) -> Self {
        Self {
            uri: Secret(&download.uri),
            executable: download.is_executable,
            cache: download.is_cached,
            extract: download.is_extracted,
            dest_path: download.path.as_deref(),
            output_file: None,
            sha256: download.sha256.as_deref().map(Secret),
        }
    }

    pub(crate) fn of_job(download: &'a Download) -> Self {
        Self { dest_path: None, output_file: download.path.as_deref(), ..Self::of_app(download) }
    }
}

#[rustfmt::skip]
const FIELDS: &[Field<Download>] = &[
    ("uri", text, "An http or https address. Without an image also a file of the node: file:///PATH.", Joint),
    ("sha256", text, "The hash that the file must have, as sha256sum prints it.", Joint),
    ("destPath", text, "Its path in the task's directory. Default: the last part of the address.", Joint),
    ("outputFile", text, "Older spelling of destPath.", Joint),
    ("output_file", text, "Chronos' spelling of destPath.", Joint),
    ("extract", boolean, "Whether a file whose name ends like that of an archive is unpacked. Default: true.",
        Any(|at, download, errors| set(&mut download.is_extracted, at.boolean(errors)))),
    ("executable", boolean, "Whether the file gets the mode 0755. Then it is not unpacked.",
        Any(|at, download, errors| set(&mut download.is_executable, at.boolean(errors)))),
    ("cache", boolean, "Whether the node keeps it for later tasks of this app or job, without asking the server again.",
        Any(|at, download, errors| set(&mut download.is_cached, at.boolean(errors)))),
];

/// The schema of an entry of `fetch`.
pub(super) fn schema() -> Value {
    required(field::schema(FIELDS), &["uri"])
}

/// `at` is the app or job. `None`: it has neither member.
pub(crate) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Vec<Download>> {
    let [fetch, uris] = ["fetch", "uris"].map(|name| {
        let list = at.get(name)?;
        // Some clients send all members, and leave unused ones empty.
        if list.is_blank() { Some(Vec::new()) } else { list.list_up_to(DOWNLOADS_MAX, errors) }
    });
    if fetch.is_none() && uris.is_none() {
        return None;
    }
    let (fetch, uris) = (fetch.unwrap_or_default(), uris.unwrap_or_default());
    if fetch.is_empty() {
        return Some(uris.iter().filter_map(|item| read_address(item, errors)).collect_vec());
    }
    // Chronos' list of jobs has both, and so has Marathon up to 1.4.
    if !uris.is_empty() && !fetch.iter().map(|item| &item.value["uri"]).eq(uris.iter().map(|item| item.value)) {
        errors.push(&format!("{}/uris", at.path), "must have the same addresses as 'fetch', or be left out");
    }
    Some(fetch.iter().filter_map(|item| read_object(item, errors)).collect_vec())
}

/// Checks the downloads of the complete app or job at `path`.
pub(crate) fn check(options: &TaskOptions, has_image: bool, path: &str, errors: &mut ValidationErrors) {
    for download in options.downloads.iter().filter(|_| has_image) {
        if let Some(why) = download.check_with_image() {
            errors.push(&format!("{path}/{}", if download.is_in_uris { "uris" } else { "fetch" }), why);
        }
    }
}

/// By Marathon's convention, a `docker.tar.gz` on each node has the credentials for the pull of an image. Those in the node's
/// configuration take its place. `at` is an app with an image.
pub(crate) fn drop_registry_credentials(downloads: &mut Vec<Download>, at: &JsonField<'_>, errors: &mut ValidationErrors) {
    let count = downloads.len();
    downloads.retain(|download| !download.uri.ends_with("/docker.tar.gz") || download.check_with_image().is_none());
    if downloads.len() < count {
        let why = "has a docker.tar.gz of the node, which is not read: the image is pulled with pullConfig, or with the credentials in \
                   [agent.images] of the node";
        at.tolerate_below(if at.value["fetch"][0].is_null() { "/uris" } else { "/fetch" }, errors, why.to_owned());
    }
}

fn read_address(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Download> {
    let download = Download::new(at.text(errors)?);
    download.check().into_iter().for_each(|(_, why)| at.error(errors, why));
    // Marathon shows whether it is unpacked.
    let is_extracted = at.is_job() || download.archive().is_some();
    Some(Download { is_extracted, is_in_uris: at.is_job(), ..download })
}

fn read_object(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Download> {
    if at.value.is_string() {
        at.error(errors, "must be an object with the address in `uri`; or list plain addresses in `uris`");
        return None;
    }
    if !at.is_object(errors) {
        return None;
    }
    // A misspelled checksum must not be ignored.
    let is_checksum = |name: &String| {
        name != "sha256" && ["sh", "256", "sum", "md5", "digest"].iter().any(|part| name.to_lowercase().contains(part))
    };
    if at.is_job() || at.value.as_object().is_some_and(|members| members.keys().any(is_checksum)) {
        at.reject_unknown();
    }
    let (uri, sha256) = (at.get("uri"), at.get("sha256"));
    let mut paths = ["destPath", "outputFile", "output_file"]
        .map(|name| at.get(name))
        .into_iter()
        .flatten()
        .filter(|path| !path.is_blank());
    let path = paths.next();
    if let Some(second) = paths.next() {
        JsonField::either(path.clone(), Some(second.clone()), second.name(), errors);
    }
    let [address, path_text, hash] = [&uri, &path, &sha256].map(|member| member.as_ref()?.text(errors));
    let mut download = Download {
        path: path_text.map(str::to_owned),
        sha256: hash.map(str::to_ascii_lowercase),
        ..Download::new(address.unwrap_or_default())
    };
    field::read(FIELDS, at, &mut download, errors);
    if uri.is_none() {
        at.error(errors, "must have a uri");
    }
    let uri = uri.filter(|_| address.is_some())?;
    for (part, why) in download.check() {
        let member = match part {
            DownloadPart::Uri => Some(&uri),
            DownloadPart::Path => path.as_ref(),
            DownloadPart::Sha256 => sha256.as_ref(),
        };
        member.unwrap_or(at).error(errors, why);
    }
    Some(download)
}
