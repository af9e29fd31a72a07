//! The rules for the [options of routes](RouteOptions). Routes only share a backend if they have the same options.
//!
//! Until a reload succeeds, HAProxy leads requests to its old backends. So the name of each HTTP backend of an app with passwords
//! ends with a *guard*, a digest of what they protect, and an old backend with another guard [gets no instances](may_succeed).

use crate::files::digest_of;
use drover_core::decide::services::ServiceRoute;
use drover_core::decide::services::labels::{Origin, Rule};
use drover_core::model::apps::route::{Route, is_wildcard};
use drover_core::model::apps::route_options::{BasicAuth, HEADERS_BYTES_MAX, Redirect, RouteOptions};
use drover_core::model::ids::AppId;
use itertools::Itertools;

/// What precedes the digests in the name of a backend. No other part of a name has `::`.
const OPTIONS: &str = "::options-";
const GUARD: &str = "::guard-";

/// Streams of events are left out, because compression would delay them.
const COMPRESSED_TYPES: &str = "text/html text/plain text/css text/csv text/javascript text/markdown text/xml image/svg+xml \
     application/javascript application/json application/ld+json application/manifest+json application/xml application/xhtml+xml \
     application/atom+xml application/rss+xml application/wasm";

/// Finds the paths that an app may take for any other, because it decodes or normalises them. A path with an invalid escape keeps
/// the first value.
const AMBIGUITY: &str = r"http-request set-var(txn.decoded) str(//)
http-request set-var(txn.decoded) path,url_dec
acl ambiguous var(txn.decoded) -m sub -i // /./ /../ ; '\' %2e %2f %5c
acl ambiguous var(txn.decoded) -m end /. /..
acl ambiguous path -m sub -i %00 %09 %0a %0d";

/// The options of a rule, with the other routes of its app.
pub(super) struct Options<'a> {
    app: &'a AppId,
    routes: &'a [ServiceRoute],
    own: Option<&'a RouteOptions>,
}

impl<'a> Options<'a> {
    pub(super) fn of(app: &'a AppId, routes: &'a [ServiceRoute], rule: &Rule) -> Self {
        let own = match rule.origin {
            Origin::Route(index) => Some(&routes[index].route.options).filter(|own| **own != RouteOptions::default()),
            Origin::Labels(_) => None,
        };
        Self { app, routes, own }
    }

    /// The end of the backend's name. That of an open backend stays when only passwords change.
    pub(super) fn suffix(&self) -> String {
        let has_auth = self.own.is_some_and(|own| own.basic_auth.is_some());
        let guarded = self.protected().map(|(route, auth)| {
            let paths = self.within(route).map(|route| &route.path).sorted().join(" ");
            format!("{} {paths} {}", route.host, auth.users.iter().filter(|_| has_auth).join(" "))
        });
        let options = self.own.map(|own| serde_json::to_string(own).expect("all keys are texts")).unwrap_or_default();
        let parts = [(OPTIONS, options), (GUARD, guarded.sorted().join(" "))];
        let present = parts.iter().filter(|(_, text)| !text.is_empty());
        present.map(|(mark, text)| format!("{mark}{}", digest_of(text.as_bytes()))).join("")
    }

    /// The sections with the users of all routes of the app. It needs them once.
    pub(super) fn user_lists(&self) -> impl Iterator<Item = String> {
        self.protected().unique_by(|(_, auth)| &auth.users).map(|(_, auth)| {
            let users = auth.users.iter().filter_map(|user| user.split_once(':'));
            let lines = users.map(|(name, hash)| format!("\n    user {} password {}", quoted(name), quoted(hash))).join("");
            format!("userlist {}{lines}", self.list_name(auth))
        })
    }

    /// The rules of the backend. A request also needs the password of another route if the app could take its path for one of that.
    pub(super) fn rules(&self, rule: &Rule) -> Vec<String> {
        let ask = |auth: &BasicAuth, condition: &str| {
            format!("http-request auth realm {} if{condition} !{{ http_auth({}) }}", quoted(&auth.realm), self.list_name(auth))
        };
        let own_auth = self.own.and_then(|own| own.basic_auth.as_ref());
        let mut lines = Vec::from_iter(own_auth.map(|auth| ask(auth, "")));
        let others = self.protected().filter(|(route, auth)| rule.hosts.contains(&route.host) && Some(*auth) != own_auth);
        for (index, (other @ Route { host, path, .. }, auth)) in others.enumerate() {
            lines.extend(AMBIGUITY.lines().filter(|_| index == 0).map(str::to_owned));
            let is_host = format!(" {{ var(txn.{}) -m str {host} }}", if is_wildcard(host) { "wildcard" } else { "host" });
            lines.push(ask(auth, &format!("{is_host} ambiguous")));
            // A route of this backend with a longer path is an intended exception.
            lines.push(format!("acl exempt{index} always_false"));
            let exempt = self.within(other).filter(|route| route.options.basic_auth.as_ref() == own_auth);
            lines.extend(exempt.map(|route| format!("acl exempt{index} path,concat(/) -m beg {}/", route.path)));
            lines.push(ask(auth, &format!("{is_host} {{ var(txn.decoded) -m beg -i {path} }} !exempt{index}")));
        }
        lines.extend(self.own.into_iter().flat_map(rules));
        lines
    }

    /// It takes the place of the prefix of the port's label.
    pub(super) fn strip_prefix(&self) -> Option<&'a String> {
        self.own?.strip_prefix.as_ref()
    }

    pub(super) fn has_headers(&self) -> bool {
        self.own.is_some_and(|own| !own.request_headers.is_empty() || !own.response_headers.is_empty())
    }

    fn protected(&self) -> impl Iterator<Item = (&'a Route, &'a BasicAuth)> {
        self.routes.iter().filter_map(|ServiceRoute { route, .. }| Some((route, route.options.basic_auth.as_ref()?)))
    }

    /// The routes whose paths start with that of `outer`, which is one of them.
    fn within(&self, outer: &Route) -> impl Iterator<Item = &Route> {
        let routes = self.routes.iter().map(|served| &served.route);
        routes.filter(move |route| route.host == outer.host && route.path.starts_with(&outer.path))
    }

    fn list_name(&self, auth: &BasicAuth) -> String {
        format!("users::{}", digest_of(format!("{} {}", self.app, auth.users.join(" ")).as_bytes()))
    }
}

/// Whether the loaded backend `old` may have the instances of the backend `new`.
pub(super) fn may_succeed(old: &str, new: &str) -> bool {
    new.find(GUARD).is_none_or(|at| old.ends_with(&new[at..]))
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

/// The rules for redirects, headers and compression.
fn rules(options: &RouteOptions) -> Vec<String> {
    let mut lines = options.redirects.iter().map(redirect).collect_vec();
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

/// One word of the configuration. HAProxy interprets nothing between single quotes.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', r"'\''"))
}

/// One word where HAProxy expects a log format.
fn literal(text: &str) -> String {
    quoted(&text.replace('%', "%%"))
}
