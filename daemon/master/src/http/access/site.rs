//! Protects browsers against cross-site requests: a page of another site must not use the API with the permissions of the user who
//! visits it.

use crate::config::MasterConfig;
use crate::http::rejection::Rejection;
use crate::http::request::is_read;
use hyper::header::{HOST, HeaderMap, HeaderValue, ORIGIN};
use hyper::{Method, Uri};
use std::net::IpAddr;

/// The parts of a request that name its target host and the site of the page that sent it.
pub(super) struct SiteCheck<'a> {
    pub(super) config: &'a MasterConfig,
    pub(super) uri: &'a Uri,
    pub(super) headers: &'a HeaderMap,
}

impl SiteCheck<'_> {
    /// Every host that the request names, with its port. HTTP/2 has it in the URI, and a request can have several `Host` headers.
    fn hosts(&self) -> impl Iterator<Item = &str> {
        let in_headers = self.headers.get_all(HOST).iter().map(|host| host.to_str().unwrap_or_default());
        self.uri.authority().map(|authority| authority.as_str()).into_iter().chain(in_headers)
    }

    /// Rejects requests that a browser sends for a page of another site. Browsers name the site in requests without a CORS preflight, too:
    /// those of forms, images and event streams.
    pub(super) fn check_browser(&self) -> Result<(), Rejection> {
        let foreign = || Rejection::Forbidden("a page of another site may not use this API".into());
        if self.headers.get_all("sec-fetch-site").iter().any(|site| site != "same-origin" && site != "none") {
            return Err(foreign());
        }
        let is_same_site = |origin: &HeaderValue| {
            let site = origin.to_str().ok().and_then(|origin| origin.split_once("://")).map(|(_, site)| site);
            site.is_some_and(|site| self.hosts().next().is_some() && self.hosts().all(|host| site.eq_ignore_ascii_case(host)))
        };
        if self.headers.get_all(ORIGIN).iter().all(is_same_site) { Ok(()) } else { Err(foreign()) }
    }

    /// Rejects writes with a session cookie, unless the browser confirms that drover's own page sends them. Browsers name the origin of every
    /// write.
    pub(super) fn check_session(&self, method: &Method) -> Result<(), Rejection> {
        // `check_browser` has compared the origin with the host.
        let has_origin = self.headers.contains_key(ORIGIN);
        let is_foreign = self.headers.get_all("sec-fetch-site").iter().any(|site| site != "same-origin");
        if is_read(method) || (has_origin && !is_foreign) {
            return Ok(());
        }
        Err(Rejection::Forbidden("only the page writes with the cookie of a session; others send the token itself".into()))
    }

    /// Rejects requests for a host name that is not this master's. An attacker can let the name of a page resolve to this master (DNS
    /// rebinding); the browser then takes both for the same site. Such a page has no token, so only requests without one are checked.
    pub(super) fn check_host(&self) -> Result<(), Rejection> {
        let own_host = host_of(&self.config.advertise);
        let is_own = |host: &str| {
            let mut names =
                self.config.api.names.iter().map(String::as_str).chain([self.config.name.as_str(), own_host, "localhost"]);
            let is_address = host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>().is_ok();
            is_address || names.any(|name| name.eq_ignore_ascii_case(host))
        };
        match self.hosts().map(host_of).find(|host| !is_own(host)) {
            None => Ok(()),
            Some(host) => Err(Rejection::Forbidden(format!(
                "without a token this API answers to its address and to names in [master.api] names only, not to {host:?}"
            ))),
        }
    }
}

/// `n1.example.org.:7070` → `n1.example.org`, `[::1]:7070` → `[::1]`.
fn host_of(authority: &str) -> &str {
    let end = match authority.rfind(':') {
        Some(at) if !authority[at..].contains(']') => at,
        _ => authority.len(),
    };
    authority[..end].trim_end_matches('.')
}
