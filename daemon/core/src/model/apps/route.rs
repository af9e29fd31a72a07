//! Routes: the host names and paths under which edges serve an app (docs/guide/traffic.md).
//!
//! Hosts and paths become lines of HAProxy's configuration, so they only contain the characters that they need.

use crate::model::apps::route_options::RouteOptions;
use serde::{Deserialize, Serialize};

/// Maximum number of routes of an app.
pub const ROUTES_MAX: usize = 100;

/// Maximum length of a path, in bytes.
pub const PATH_BYTES_MAX: usize = 1000;

/// Requests for a host name and a path go to a port of the app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// The host name or the wildcard, as [`host`] returns it.
    pub host: String,
    /// The path, as [`path`] returns it. It matches whole segments: `/api` matches `/api` and `/api/x`, but not `/apis`.
    pub path: String,
    /// The port of the instances; `None`: the app's first declared port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<RoutePort>,
    /// Whether the host name gets a certificate.
    pub https: bool,
    /// Whether plain HTTP is redirected to HTTPS, once the host name has a certificate. Only with `https`.
    pub redirect: bool,
    /// Whether apps of other top-level groups may use other paths of the host name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shared: bool,
    /// What edges do besides forwarding.
    #[serde(default, skip_serializing_if = "crate::is_default")]
    pub options: RouteOptions,
}

/// The port of a route.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RoutePort {
    /// The number on which the program listens, in its own network.
    Number(u16),
    /// The name of a declared port.
    Name(String),
    /// The index of a declared port.
    Index(u16),
}

impl Route {
    /// The route for all paths of `host`, with the defaults.
    pub fn new(host: String) -> Self {
        Self {
            host,
            path: "/".to_owned(),
            port: None,
            https: true,
            redirect: true,
            shared: false,
            options: RouteOptions::default(),
        }
    }
}

/// Returns a host name in lower case. It may be a wildcard: `*.example.org` stands for the names with one more label.
///
/// # Errors
/// Why it is invalid, and the remedy.
pub fn host(text: &str) -> Result<String, (String, &'static str)> {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len()) && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    if text.len() > 253 {
        return Err(("is longer than 253 bytes".to_owned(), "use a shorter host name"));
    }
    let name = without_wildcard(text);
    if name.contains('*') {
        return Err((format!("{text:?} is not a host name"), "use * only as the whole first label, as in *.example.org"));
    }
    if !text.is_ascii() {
        return Err((format!("{text:?} is not a host name"), "write it in Punycode, with xn--"));
    }
    if !name.split('.').all(is_label) {
        return Err((format!("{text:?} is not a host name"), "use a name such as web.example.org, without port and path"));
    }
    Ok(text.to_ascii_lowercase())
}

/// Whether a host name is a wildcard.
pub fn is_wildcard(host: &str) -> bool {
    host.starts_with("*.")
}

/// The domain of a wildcard, or the host name itself.
pub fn without_wildcard(host: &str) -> &str {
    host.strip_prefix("*.").unwrap_or(host)
}

/// The wildcard that matches a host name.
pub fn wildcard_of(host: &str) -> Option<String> {
    host.split_once('.').filter(|(first, _)| *first != "*").map(|(_, domain)| format!("*.{domain}"))
}

/// Returns the path of a route, which only ends with `/` if it is `/`.
///
/// # Errors
/// Why it is invalid, and the remedy.
pub fn path(text: &str) -> Result<String, (String, &'static str)> {
    if text.len() > PATH_BYTES_MAX {
        return Err((format!("is longer than {PATH_BYTES_MAX} bytes"), "use a shorter path"));
    }
    let path = text.strip_suffix('/').unwrap_or(text);
    let is_segment = |segment: &str| !["", ".", ".."].contains(&segment) && segment.bytes().all(is_of_path);
    if !text.starts_with('/') || !path.split('/').skip(1).all(is_segment) {
        let remedy = "use one such as /shop, of letters, digits and / . _ ~ : @ + = -; it includes all paths below it";
        return Err((format!("{text:?} is not a path"), remedy));
    }
    Ok(if path.is_empty() { "/" } else { path }.to_owned())
}

/// Characters that are allowed in a path. Space, quotes, backslash, `#`, `$` and `%` are special to HAProxy.
pub(crate) fn is_of_path(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"/._~:@+=-".contains(&byte)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_and_paths_have_one_form() {
        assert_eq!(host("Shop.Example.org").unwrap(), "shop.example.org");
        assert_eq!(host("*.Example.org").unwrap(), "*.example.org");
        for text in [
            "",
            "a..b",
            "a.org.",
            "*",
            "*.",
            "*.*.org",
            "a*.org",
            "a.*.org",
            "a.org:80",
            "https://a.org",
            "a b",
            "bü.de",
            &"a.".repeat(127),
        ] {
            assert!(host(text).is_err(), "{text}");
        }
        for (text, expect) in [("/", "/"), ("/api/", "/api"), ("/A/v1.2", "/A/v1.2")] {
            assert_eq!(path(text).unwrap(), expect);
        }
        for text in ["", "api", "//", "/a//b", "/a/../b", "/a/*", "/a?b", "/a b", "/%41", "/a\n", &"/a".repeat(501)] {
            assert!(path(text).is_err(), "{text}");
        }
    }
}
