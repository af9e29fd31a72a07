//! The rules for the [options of routes](RouteOptions). Routes only share a backend if they have the same options.

use super::passwords::Passwords;
use super::words::{literal, quoted};
use crate::files::digest_of;
use drover_core::decide::services::ServiceRoute;
use drover_core::decide::services::labels::{Origin, Rule};
use drover_core::model::apps::route_options::{HEADERS_BYTES_MAX, Redirect, RouteOptions};
use itertools::Itertools;
use std::rc::Rc;

/// What precedes the digest of the options in the name of a backend.
const OPTIONS: &str = "::options-";

/// Streams of events are left out, because compression would delay them.
const COMPRESSED_TYPES: &str = "text/html text/plain text/css text/csv text/javascript text/markdown text/xml image/svg+xml \
     application/javascript application/json application/ld+json application/manifest+json application/xml application/xhtml+xml \
     application/atom+xml application/rss+xml application/wasm";

/// The response to a browser that asks whether a page of another origin may send a request. The headers of the route are added to it.
const PREFLIGHT: &str = "http-request return status 204 \
     hdr Access-Control-Allow-Methods %[req.fhdr(access-control-request-method)] \
     hdr Access-Control-Allow-Headers %[req.fhdr(access-control-request-headers)] \
     if METH_OPTIONS { req.hdr(origin) -m found } { req.hdr(access-control-request-method) -m found }";

/// How many cookies of a response get a stripped prefix.
const COOKIES_MAX: usize = 8;

/// The options of a rule, with the passwords of its app.
pub(super) struct Options<'a> {
    pub(super) passwords: Rc<Passwords<'a>>,
    own: Option<&'a RouteOptions>,
}

impl<'a> Options<'a> {
    pub(super) fn of(passwords: &Rc<Passwords<'a>>, routes: &'a [ServiceRoute], rule: &Rule) -> Self {
        let own = match rule.origin {
            Origin::Route(index) => Some(&routes[index].route.options).filter(|own| **own != RouteOptions::default()),
            Origin::Labels(_) => None,
        };
        Self { passwords: Rc::clone(passwords), own }
    }

    /// The end of the backend's name.
    pub(super) fn suffix(&self) -> String {
        let options = self.own.map(|own| serde_json::to_string(own).expect("all keys are texts"));
        let options = options.map(|text| format!("{OPTIONS}{}", digest_of(text.as_bytes()))).unwrap_or_default();
        options + self.passwords.guard(self.own.is_some_and(|own| own.basic_auth.is_some()))
    }

    /// The rule that precedes the passwords, if the route allows other origins. A preflight never has a password, and must not reach the
    /// app without one.
    pub(super) fn preflight(&self, rule: &Rule) -> Option<String> {
        let own = self.own.filter(|own| own.basic_auth.is_some() || rule.auth.is_some())?;
        let mut headers = own.response_headers.iter().filter(|(_, value)| !value.is_empty());
        headers.any(|(name, _)| name.eq_ignore_ascii_case("access-control-allow-origin")).then(|| PREFLIGHT.to_owned())
    }

    /// The other rules of the backend.
    pub(super) fn rules(&self) -> Vec<String> {
        let passwords = self.passwords.ask(self.own.and_then(|own| own.basic_auth.as_ref()));
        passwords.chain(self.own.into_iter().flat_map(rules)).collect()
    }

    /// It takes the place of the prefix of the port's label.
    pub(super) fn strip_prefix(&self) -> Option<&'a String> {
        self.own?.strip_prefix.as_ref()
    }

    pub(super) fn has_headers(&self) -> bool {
        self.own.is_some_and(|own| !own.request_headers.is_empty() || !own.response_headers.is_empty())
    }
}

/// The name of a backend without its [suffix](Options::suffix).
pub(super) fn stem(name: &str) -> &str {
    name.split_once("::").map_or(name, |(stem, _)| stem)
}

/// The global settings that enlarge HAProxy's buffers by the headers of a route and their overhead. With its defaults, a message that
/// fills a buffer would fail.
pub(super) fn buffer_sizes() -> [String; 2] {
    [("bufsize", 16_384), ("maxrewrite", 1024)]
        .map(|(name, default)| format!("tune.{name} {}", default + HEADERS_BYTES_MAX + 1024))
}

/// The rules for redirects, a stripped prefix, headers and compression.
fn rules(options: &RouteOptions) -> Vec<String> {
    let mut lines = options.redirects.iter().map(redirect).collect_vec();
    lines.extend(options.strip_prefix.iter().flat_map(|prefix| below_prefix(prefix)));
    for (phase, headers) in [("http-request", &options.request_headers), ("http-after-response", &options.response_headers)] {
        lines.extend(headers.iter().map(|(name, value)| match value.is_empty() {
            true => format!("{phase} del-header {}", quoted(name)),
            false => format!("{phase} set-header {} {}", quoted(name), literal(value)),
        }));
    }
    if options.compress {
        lines.extend(["compression algo gzip".to_owned(), format!("compression type {COMPRESSED_TYPES}")]);
    }
    lines
}

/// What a browser and an app need if the app does not see the prefix. Sets `txn.stripped` if the request has it.
fn below_prefix(prefix: &str) -> Vec<String> {
    // Without the slash, a browser would look for relative links beside the prefix. Other clients may not follow a redirect.
    let is_page = format!("METH_GET {{ path {prefix} }} !{{ req.hdr(upgrade) -m found }}");
    let is_stripped = "{ var(txn.stripped) -m found }";
    let mut lines = vec![
        format!("http-request redirect location {prefix}/?%[query] code 301 if {is_page} {{ query -m found }}"),
        format!("http-request redirect location {prefix}/ code 301 if {is_page}"),
        format!("http-request set-var(txn.stripped) bool(true) if {{ path,concat(/) -m beg {prefix}/ }}"),
        format!("http-request set-header X-Forwarded-Prefix %[req.fhdr(x-forwarded-prefix),rtrim(/)]{prefix} if {is_stripped}"),
    ];
    // A browser would never return a cookie for one of the app's own paths. No rule can edit one header of several without a regular
    // expression, so the cookie is set once more. Its last `Path` counts (RFC 6265, 5.3).
    lines.extend((1..=COOKIES_MAX).map(|nth| {
        let cookie = format!("res.fhdr(set-cookie,{nth})");
        format!(
            "http-response add-header Set-Cookie '%[{cookie}]; Path={prefix}' if {is_stripped} {{ {cookie} -m sub -i ';path=/' '; path=/' }} \
             !{{ {cookie},concat(;) -m sub -i 'path=/;' 'path={prefix};' path={prefix}/ }}"
        )
    }));
    lines
}

fn redirect(Redirect { from, to, permanent }: &Redirect) -> String {
    let (test, path) = from.strip_suffix('*').map_or(("path", from.as_str()), |prefix| ("path_beg", prefix));
    let location = match to.strip_suffix('*') {
        // Browsers take `//name` and `/\name` for another host.
        Some("/") => format!(r"'/%[pathq,bytes({}),ltrim(\\/)]'", path.len()),
        Some(start) => format!("{}%[pathq,bytes({})]", literal(start), path.len()),
        None => literal(to),
    };
    format!("http-request redirect location {location} code {} if {{ {test} {path} }}", if *permanent { 308 } else { 307 })
}
