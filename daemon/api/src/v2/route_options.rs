//! The options of a route, in requests and in responses. No error quotes a password's hash or the value of a header.

use super::error::ValidationErrors;
use crate::field::Field;
use crate::field::Read::Any;
use crate::read::{JsonField, set};
use crate::schema::parts::{boolean, list, map, object, required, text};
use crate::secret::Secret;
use drover_core::decide::services::labels::is_hash;
use drover_core::model::apps::route::{self, PATH_BYTES_MAX};
use drover_core::model::apps::route_options::{BasicAuth, HEADERS_BYTES_MAX, Redirect, RouteOptions};
use itertools::Itertools;
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;

/// Most users, redirects, and headers of one direction in a route.
const ITEMS_MAX: usize = 32;

/// Longest name of a user, a realm or a header, in bytes.
const NAME_BYTES_MAX: usize = 100;

/// HAProxy computes a hash for each request, and its thread is blocked in the meantime. These costs take at most about as long as
/// SHA-512 with its default rounds.
const BCRYPT_COSTS: [&str; 3] = ["04", "05", "06"];

/// With other values of these headers, the edge and its peer would disagree about where a message ends.
const FRAMING_HEADERS: [&str; 4] = ["connection", "content-length", "transfer-encoding", "upgrade"];

/// They are members of the route itself.
#[rustfmt::skip]
pub(super) const FIELDS: &[Field<RouteOptions>] = &[
    ("requestHeaders", || map(text()), "Headers that replace those of the client. An empty value removes one.",
        Any(|at, options, errors| set(&mut options.request_headers, headers(at, errors)))),
    ("responseHeaders", || map(text()), "Headers that replace those of the app. An empty value removes one.",
        Any(|at, options, errors| set(&mut options.response_headers, headers(at, errors)))),
    ("redirects", || list(redirect_schema()), "Paths that the edge redirects. The first match wins.",
        Any(|at, options, errors| set(&mut options.redirects, redirects(at, errors)))),
    ("basicAuth", basic_auth_schema, "Clients need the password of a user.",
        Any(|at, options, errors| options.basic_auth = basic_auth(at, errors))),
    ("stripPrefix", text, "A prefix such as /api, which is removed from paths before the app receives them.",
        Any(|at, options, errors| options.strip_prefix = prefix(at, errors))),
    ("compress", boolean, "Whether the edge compresses text with gzip.",
        Any(|at, options, errors| set(&mut options.compress, at.boolean(errors)))),
];

fn basic_auth_schema() -> Value {
    let auth = object([
        ("users", list(text()), "NAME:HASH, as htpasswd -nB NAME prints it."),
        ("realm", text(), "What the client is asked a password for. Default: Restricted."),
    ]);
    required(auth, &["users"])
}

fn basic_auth(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<BasicAuth> {
    at.is_object(errors).then(|| at.reject_unknown())?;
    let realm = at.get("realm").and_then(|realm| realm.text(errors)).unwrap_or("Restricted");
    if !(1..=NAME_BYTES_MAX).contains(&realm.len()) || !is_printable(realm) || realm.contains(['"', '\\']) {
        let why = format!("must have 1 to {NAME_BYTES_MAX} printable ASCII characters, without \" and \\");
        errors.push(&format!("{}/realm", at.path), why);
    }
    let items = at.get("users").map_or(Some(Vec::new()), |users| users.list_up_to(ITEMS_MAX, errors))?;
    if items.is_empty() {
        errors.push(&format!("{}/users", at.path), "must have a user: the line that `htpasswd -nB NAME` prints");
    }
    let mut users = Vec::new();
    for item in items {
        let Some(user) = item.text(errors) else { continue };
        match user_error(user, &users) {
            Some(why) => item.error(errors, format!("{why}: use the line that `htpasswd -nB NAME` prints")),
            None => users.push(user.to_owned()),
        }
    }
    Some(BasicAuth { realm: realm.to_owned(), users })
}

fn user_error(user: &str, earlier: &[String]) -> Option<String> {
    let Some((name, hash)) = user.split_once(':') else { return Some("is not NAME:HASH".to_owned()) };
    if !is_name(name, "._@+-") {
        return Some(format!("needs a name of up to {NAME_BYTES_MAX} letters, digits and . _ @ + -"));
    }
    if earlier.iter().any(|other| other.split(':').next() == Some(name)) {
        return Some("needs a name that no other user has".to_owned());
    }
    let why = match hash.split('$').collect_vec()[..] {
        _ if is_hash(hash) => return None,
        ["", "2a" | "2b" | "2y", cost, rest] if rest.len() == 53 && is_name(rest, "./") => (!BCRYPT_COSTS.contains(&cost))
            .then_some("needs a bcrypt cost from 4 to 6, because edges pay it for each request")?,
        _ if hash.starts_with("$apr1$") || hash.starts_with("{SHA}") => "has Apache's MD5 or SHA-1, which HAProxy cannot check",
        _ => "has no whole hash of bcrypt, or of `openssl passwd -6` (in a Compose file, each $ is written $$)",
    };
    Some(why.to_owned())
}

fn redirect_schema() -> Value {
    let redirect = object([
        ("from", text(), "A whole path. A final * matches any rest."),
        ("to", text(), "A URL or a path. A final * stands for that rest, with the query."),
        ("permanent", boolean(), "Whether the status is 308 instead of 307."),
    ]);
    required(redirect, &["from", "to"])
}

fn redirects(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Vec<Redirect>> {
    Some(at.list_up_to(ITEMS_MAX, errors)?.iter().filter_map(|item| redirect(item, errors)).collect())
}

fn redirect(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Redirect> {
    at.is_object(errors).then(|| at.reject_unknown())?;
    let [from, to] = ["from", "to"].map(|name| at.required_text(name, errors));
    if !from.is_empty() && route::path(from.strip_suffix('*').unwrap_or(from)).is_err() {
        let why =
            format!("must be a path such as /old or /old/*, of up to {PATH_BYTES_MAX} letters, digits and / . _ ~ : @ + = -");
        errors.push(&format!("{}/from", at.path), why);
    }
    let after_scheme = to.strip_prefix("https://").or(to.strip_prefix("http://"));
    let is_address = match after_scheme {
        Some(rest) => !rest.is_empty() && !rest.starts_with('/'),
        None => to.is_empty() || (to.starts_with('/') && !to.starts_with("//")),
    };
    let mut error = |why: &str| errors.push(&format!("{}/to", at.path), why);
    if !is_address || to.len() > PATH_BYTES_MAX || !is_printable(to) || to.contains([' ', '\\']) {
        error(&format!(
            "must be a path or an http or https URL of up to {PATH_BYTES_MAX} bytes; encode spaces and the like with %"
        ));
    } else if to.ends_with('*') && !from.ends_with('*') {
        error("ends with *, so 'from' must end with * too");
    } else if to.ends_with('*') && after_scheme.is_some_and(|rest| !rest.contains('/')) {
        error("would let clients choose the host name: write /* after it");
    }
    let permanent = at.get("permanent").and_then(|at| at.boolean(errors)).unwrap_or_default();
    Some(Redirect { from: from.to_owned(), to: to.to_owned(), permanent })
}

fn prefix(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<String> {
    let path = route::path(at.text(errors)?).map_err(|(why, remedy)| at.error(errors, format!("{why}: {remedy}")));
    path.ok().filter(|path| path != "/")
}

fn headers(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<BTreeMap<String, String>> {
    let mut headers = BTreeMap::new();
    for (name, field) in at.entries(errors)? {
        let value = field.text(errors).unwrap_or_default();
        if !is_name(name, "._-") {
            field.error(errors, format!("is not the name of a header: use up to {NAME_BYTES_MAX} letters, digits and . _ -"));
        } else if FRAMING_HEADERS.contains(&name.to_ascii_lowercase().as_str()) {
            field.error(errors, "is set by the edge, also for WebSockets: leave it out");
        } else if !is_printable(value) {
            field.error(errors, "must be one line of printable ASCII characters");
        }
        headers.insert(name.to_owned(), value.trim().to_owned());
    }
    if !headers.keys().map(|name| name.to_ascii_lowercase()).all_unique() {
        at.error(errors, "has two names that only differ in case: remove one");
    }
    let bytes: usize = headers.iter().map(|(name, value)| name.len() + value.len()).sum();
    if headers.len() > ITEMS_MAX || bytes > HEADERS_BYTES_MAX {
        at.error(
            errors,
            format!("may have {ITEMS_MAX} headers with {HEADERS_BYTES_MAX} bytes in all: let the app set the others"),
        );
    }
    Some(headers)
}

fn is_name(text: &str, signs: &str) -> bool {
    (1..=NAME_BYTES_MAX).contains(&text.len()) && text.chars().all(|char| char.is_ascii_alphanumeric() || signs.contains(char))
}

fn is_printable(text: &str) -> bool {
    text.bytes().all(|byte| (b' '..=b'~').contains(&byte))
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "RouteOptions"))]
#[serde(rename_all = "camelCase")]
pub(crate) struct RouteOptionsView<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    basic_auth: Option<AuthView<'a>>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    redirects: Vec<RedirectView<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    strip_prefix: Option<&'a str>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    request_headers: BTreeMap<&'a str, Secret<&'a str>>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    response_headers: &'a BTreeMap<String, String>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    compress: bool,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "RouteBasicAuth"))]
struct AuthView<'a> {
    realm: &'a str,
    users: Vec<Secret<&'a str>>,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "RouteRedirect"))]
struct RedirectView<'a> {
    from: &'a str,
    to: &'a str,
    permanent: bool,
}

impl<'a> RouteOptionsView<'a> {
    pub(super) fn of(options: &'a RouteOptions) -> Self {
        let RouteOptions { basic_auth, redirects, strip_prefix, request_headers, response_headers, compress } = options;
        let secret = |text: &'a String| Secret(text.as_str());
        let auth = |auth: &'a BasicAuth| AuthView { realm: &auth.realm, users: auth.users.iter().map(secret).collect() };
        let redirect = |Redirect { from, to, permanent }: &'a Redirect| RedirectView { from, to, permanent: *permanent };
        Self {
            basic_auth: basic_auth.as_ref().map(auth),
            redirects: redirects.iter().map(redirect).collect(),
            strip_prefix: strip_prefix.as_deref(),
            request_headers: request_headers.iter().map(|(name, value)| (name.as_str(), secret(value))).collect(),
            response_headers,
            compress: *compress,
        }
    }
}
