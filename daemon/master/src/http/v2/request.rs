//! A request of Marathon's API, parsed.

use crate::http::preconditions::Preconditions;
use crate::http::request::query;
use crate::http::routing::PathParameters;
use drover_api::routes::Marathon;
use drover_api::v2::embed::Embed;
use drover_api::v2::{self, Error};
use drover_core::model::apps::app::App;
use drover_core::model::ids::{AppId, GroupId};
use drover_core::model::time::Timestamp;
use hyper::header::ACCEPT;
use hyper::http::request::Parts;
use serde_json::Value;

/// The parts of a request that decisions depend on.
#[derive(Debug)]
pub(super) struct ParsedRequest {
    pub(super) route: Marathon,
    pub(super) path: PathParameters,
    query: Vec<(String, String)>,
    /// The body. It is parsed before the state is locked, because that can take long.
    document: Result<Value, Error>,
    /// The client wants a table of host names and ports instead of JSON.
    pub(super) wants_text: bool,
    preconditions: Preconditions,
}

impl ParsedRequest {
    pub(super) fn new(route: Marathon, path: &PathParameters, head: &Parts, body: &[u8]) -> Self {
        let document = v2::parse(body);
        let accept = head.headers.get(ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default();
        Self {
            preconditions: Preconditions::from_headers(&head.headers),
            route,
            path: path.clone(),
            query: query(head),
            document,
            wants_text: accept.contains("text/plain") && !accept.contains("json") && !accept.contains("*/*"),
        }
    }

    /// The body as JSON.
    ///
    /// # Errors
    /// The body is not JSON.
    pub(super) fn document(&self) -> Result<&Value, Error> {
        self.document.as_ref().map_err(Clone::clone)
    }

    /// All values of a query parameter.
    pub(super) fn values<'b>(&'b self, name: &'b str) -> impl Iterator<Item = &'b str> {
        self.query.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// The last value of a query parameter.
    pub(super) fn value<'b>(&'b self, name: &'b str) -> Option<&'b str> {
        self.values(name).last()
    }

    /// A boolean query parameter, in upper or lower case: Python clients send `True`.
    pub(super) fn flag(&self, name: &str, default: bool) -> bool {
        match self.value(name) {
            Some(value) if value.eq_ignore_ascii_case("true") => true,
            Some(value) if value.eq_ignore_ascii_case("false") => false,
            _ => default,
        }
    }

    /// Checks `If-Match` and `If-None-Match` for an app. In a request for several apps, each may have any of the given versions: versions are
    /// unique.
    ///
    /// # Errors
    /// The app has changed since the client read it, or does not exist any more.
    pub(super) fn check_version(&self, id: &AppId, app: Option<&App>) -> Result<(), Error> {
        let is_allowed = self.preconditions.allow(app.map(|app| app.version));
        if is_allowed { Ok(()) } else { Err(Error::Changed(format!("App '{id}'"))) }
    }

    /// The same for a group, with its version if it exists.
    ///
    /// # Errors
    /// Something in the group has changed.
    pub(super) fn check_group(&self, id: &GroupId, version: Option<Timestamp>) -> Result<(), Error> {
        if self.preconditions.allow(version) { Ok(()) } else { Err(Error::Changed(format!("Group '{id}'"))) }
    }

    /// What the response includes: `default` and what the client asks for.
    pub(super) fn embed(&self, default: Embed) -> Embed {
        default.with(self.values("embed"))
    }
}

/// The group that a path names.
pub(super) fn group_id(path: &str) -> Result<GroupId, Error> {
    GroupId::parse(path).map_err(|_| Error::NotFound(format!("Group '/{path}' does not exist")))
}

pub(super) fn unknown_app(path: &str) -> Error {
    Error::NotFound(format!("App '/{}' does not exist", path.trim_start_matches('/')))
}
