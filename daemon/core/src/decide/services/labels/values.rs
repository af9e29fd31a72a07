//! Parses values of labels. No valid value contains a character that is special to HAProxy.

use crate::model::apps::route::{self, is_of_path};
use itertools::Itertools;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// Credentials for basic authentication.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Auth {
    /// Realm that is shown to the client.
    pub realm: String,
    /// User name.
    pub user: String,
    /// Password in the format of crypt(3).
    pub password: String,
}

/// An error in a value, and how to fix it.
pub(super) struct ValueError(pub(super) String, pub(super) String);

impl ValueError {
    pub(super) fn new(reason: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self(reason.into(), remedy.into())
    }
}

pub(super) fn boolean(value: &str) -> Result<bool, ValueError> {
    match value.to_ascii_lowercase().as_str() {
        "true" | "t" | "yes" | "y" | "1" => Ok(true),
        "false" | "f" | "no" | "n" | "0" | "" => Ok(false),
        _ => Err(ValueError::new(format!("{value:?} is neither true nor false"), "use true or false")),
    }
}

/// Parses a list that is separated by commas or spaces.
pub(super) fn list<T: Ord>(value: &str, read: impl Fn(&str) -> Result<T, ValueError>) -> Result<BTreeSet<T>, ValueError> {
    value.split([',', ' ']).filter(|item| !item.is_empty()).map(read).collect()
}

pub(super) fn host(value: &str) -> Result<String, ValueError> {
    if value.contains('*') {
        return Err(ValueError::new(format!("{value:?} stands for many names"), "list each host name, or use routes"));
    }
    route::host(value).map_err(|(reason, remedy)| ValueError::new(reason, remedy))
}

pub(super) fn path(value: &str) -> Result<String, ValueError> {
    // marathon-lb copies the label into an ACL of HAProxy, where the flag `-i` ignores case.
    if value == "-i" {
        return Err(ValueError::new("paths are compared as they are written", "leave out -i, and list each spelling"));
    }
    if !value.starts_with('/') || value.len() > 1000 || !value.bytes().all(is_of_path) {
        let remedy = "use a path such as /shop, of letters, digits and / . _ ~ : @ + = -";
        return Err(ValueError::new(format!("{value:?} is not a path"), remedy));
    }
    Ok(value.to_owned())
}

/// Parses a prefix that an edge removes from request paths or adds to redirects, and removes its trailing `/`.
pub(super) fn prefix(value: &str) -> Result<String, ValueError> {
    let path = path(value)?;
    match path.trim_end_matches('/') {
        "" => Err(ValueError::new("changes no path", "leave it out")),
        prefix => Ok(prefix.to_owned()),
    }
}

pub(super) fn port(value: &str) -> Result<u16, ValueError> {
    let port = value.parse::<u16>().ok().filter(|port| *port > 0);
    port.ok_or_else(|| ValueError::new(format!("{value:?} is not a port"), "use a number from 1 to 65535"))
}

/// Parses a duration up to one day, such as `90s`, `5m` or `1h`.
pub(super) fn seconds(value: &str) -> Result<u32, ValueError> {
    let units = [("s", 1), ("m", 60), ("h", 3600)];
    let read = units.iter().find_map(|(unit, seconds)| value.strip_suffix(unit)?.parse::<u32>().ok()?.checked_mul(*seconds));
    let seconds = read.filter(|seconds| (1..=86_400).contains(seconds));
    seconds.ok_or_else(|| ValueError::new(format!("{value:?} is not a duration"), "use one such as 90s, 5m or 1h, up to 24h"))
}

/// Parses an address or network and returns it in HAProxy's format.
///
/// # Errors
/// Why it is invalid.
pub fn network(value: &str) -> Result<String, String> {
    let (address, bits) = value.split_once('/').map_or((value, None), |(address, bits)| (address, Some(bits)));
    let read = address.parse::<IpAddr>().ok().and_then(|address| {
        let most = if address.is_ipv4() { 32 } else { 128 };
        let bits = bits.map_or(Some(most), |bits| bits.parse::<u8>().ok())?;
        (bits <= most).then(|| format!("{address}/{bits}"))
    });
    read.ok_or_else(|| format!("{value:?} is not a network"))
}

pub(super) fn auth(value: &str) -> Result<Auth, ValueError> {
    let remedy = "use REALM:USER:PASSWORD, with the password as `openssl passwd -6` prints it";
    let parts: Vec<&str> = value.splitn(3, ':').collect_vec();
    let [realm, user, password] = parts[..] else { return Err(ValueError::new("does not have three parts", remedy)) };
    let is_name = |name: &str| {
        !name.is_empty()
            && name.len() <= 200
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b" ._@-".contains(&byte))
    };
    if !is_name(realm) || !is_name(user) || user.contains(' ') {
        return Err(ValueError::new("realm or user have characters other than letters, digits and . _ @ -", remedy));
    }
    if !is_hash(password) {
        return Err(ValueError::new("the password is not encrypted in a way that can be used", remedy));
    }
    Ok(Auth { realm: realm.to_owned(), user: user.to_owned(), password: password.to_owned() })
}

/// Whether a password is hashed by crypt(3) with MD5, SHA-256 or SHA-512 and the default number of rounds. HAProxy computes the
/// hash for each request and is blocked in the meantime, so more expensive hashes are rejected.
pub fn is_hash(password: &str) -> bool {
    let mut parts = password.split('$');
    let (before, kind, salt, hash, after) = (parts.next(), parts.next(), parts.next(), parts.next(), parts.next());
    let (salt_max, length) = match kind {
        Some("1") => (8, 22),
        Some("5") => (16, 43),
        Some("6") => (16, 86),
        _ => return false,
    };
    let is_plain = |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"./".contains(&byte));
    before == Some("")
        && after.is_none()
        && salt.is_some_and(|salt| (1..=salt_max).contains(&salt.len()) && is_plain(salt))
        && hash.is_some_and(|hash| hash.len() == length && is_plain(hash))
}
