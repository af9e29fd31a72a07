//! `ETag`, `If-Match` and `If-None-Match` (RFC 9110, 13.1). A client changes only the version that it has read, or only creates what does not
//! exist yet, so that two clients do not overwrite each other's changes. The tag of an app or a job is the version of its definition.

use drover_core::model::time::Timestamp;
use hyper::header::{AsHeaderName, HeaderMap, IF_MATCH, IF_NONE_MATCH};
use itertools::Itertools;

/// The conditions under which a request may change something. Versions are without quotes; `*` matches any.
#[derive(Debug, Default)]
pub(super) struct Preconditions {
    /// One of these versions exists; `None` if the request has no `If-Match`.
    if_match: Option<Vec<String>>,
    /// None of these versions exists.
    if_none_match: Vec<String>,
}

impl Preconditions {
    pub(super) fn from_headers(headers: &HeaderMap) -> Self {
        let if_match = headers.contains_key(IF_MATCH).then(|| versions(headers, IF_MATCH));
        Self { if_match, if_none_match: versions(headers, IF_NONE_MATCH) }
    }

    /// Whether the client has read what it changes.
    pub(super) fn name_versions(&self) -> bool {
        self.if_match.as_ref().is_some_and(|tags| tags.iter().all(|tag| tag != "*"))
    }

    /// Whether the request may change something with this version; `None` if it does not exist.
    pub(super) fn allow(&self, version: Option<Timestamp>) -> bool {
        let is_among =
            |tags: &[String]| version.is_some_and(|version| tags.iter().any(|tag| tag == "*" || *tag == version.to_string()));
        self.if_match.as_deref().is_none_or(is_among) && !is_among(&self.if_none_match)
    }
}

fn versions(headers: &HeaderMap, name: impl AsHeaderName) -> Vec<String> {
    let lists = headers.get_all(name).iter().filter_map(|list| list.to_str().ok());
    lists.flat_map(|list| list.split(',')).map(|version| version.trim().trim_matches('"').to_owned()).collect_vec()
}

/// The `ETag` of a version.
pub(super) fn etag(version: Timestamp) -> String {
    format!("\"{version}\"")
}
