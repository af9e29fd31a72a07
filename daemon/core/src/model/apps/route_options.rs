//! What edges do with the requests of a [route](super::route) besides forwarding them (docs/reference/edges.md).
//!
//! The API validates all texts, because they become words of HAProxy's configuration.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum total size of the names and values of the headers of one direction, in bytes. HAProxy reserves this in each buffer.
pub const HEADERS_BYTES_MAX: usize = 4096;

/// The options of a route, in the order in which they take effect.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct RouteOptions {
    /// Who may use the route. `None`: all clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub basic_auth: Option<BasicAuth>,
    /// The first one that matches is the response.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub redirects: Vec<Redirect>,
    /// Whole segments that are removed from the start of a path.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strip_prefix: Option<String>,
    /// Headers that replace those of the client. An empty value removes the header.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub request_headers: BTreeMap<String, String>,
    /// Headers that replace those of the app. An empty value removes the header.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub response_headers: BTreeMap<String, String>,
    /// Whether responses with text are compressed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub compress: bool,
}

/// Basic authentication (RFC 7617).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BasicAuth {
    /// What the client is asked a password for.
    pub realm: String,
    /// `NAME:HASH`, with a hash of crypt(3).
    pub users: Vec<String>,
}

/// A redirect of one path, or of all with a prefix.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Redirect {
    /// The path. A final `*` matches any rest.
    pub from: String,
    /// A URL or a path. A final `*` stands for that rest, with the query.
    pub to: String,
    /// Whether clients may remember it.
    pub permanent: bool,
}

impl RouteOptions {
    /// Whether the app must not be served without them. All but compression can protect it.
    pub fn are_required(&self) -> bool {
        *self != Self { compress: self.compress, ..Self::default() }
    }

    /// Removes the hashes of passwords, and the headers of requests, which may have tokens.
    pub(crate) fn remove_secrets(&mut self) {
        self.basic_auth.iter_mut().for_each(|auth| auth.users.clear());
        self.request_headers.clear();
    }
}
