//! Files of a node that a task reads as credentials (`LoadCredential=` in systemd.exec(5)).
//!
//! systemd reads them as root and follows symbolic links. Therefore the node decides which files a task may have:
//! [`Permissions::credentials`](crate::model::cluster::permissions::Permissions). The checks in this module apply on every node.

use super::paths::OF_DROVER;
use crate::model::cluster::permissions::{EVERYTHING, is_within};
use std::collections::BTreeSet;

/// Maximum number of credentials in one property.
const COUNT_MAX: usize = 64;

/// Maximum length of a credential's name.
const NAME_BYTES_MAX: usize = 64;

/// Directories from which no credential is read, whatever a node allows, and why. drover's own directories are excluded
/// too.
const UNSAFE: &[(&str, &str)] = &[
    ("/nix/store", "which everybody can read: let a secret store such as sops-nix put the file below /run/secrets"),
    ("/tmp", "where everybody can put a link to any file"),
    ("/var/tmp", "where everybody can put a link to any file"),
    ("/run/lock", "where everybody can put a link to any file"),
    ("/var/run", "which is /run by another name"),
    ("/var/lock", "which is /run/lock by another name"),
    ("/var/lib/drover", "where tasks can put a link to any file"),
    ("/var/lib/private/drover", "where tasks can put a link to any file"),
    ("/run/credentials", "which has the credentials of other tasks"),
    ("/dev", "which has the node's disks and memory"),
    ("/proc", "which leads to every other file"),
];

/// Checks a path in a node's permissions for credentials.
///
/// # Errors
/// Returns what the path must be.
pub fn check_credential_path(path: &str) -> Result<(), String> {
    if path == EVERYTHING {
        return Ok(());
    }
    if !is_normal(path) {
        return Err("must be an absolute path without '..', spaces, quotes and '/' at its end".to_owned());
    }
    outside(|unsafe_directory| is_within(path, unsafe_directory))
}

/// Parses `NAME:/PATH`; several are separated by spaces.
pub(super) fn parse(text: &str) -> Result<Vec<(String, String)>, String> {
    let mut names = BTreeSet::new();
    let mut credentials = Vec::new();
    for word in text.split_whitespace() {
        let (name, path) = word.split_once(':').filter(|(_, path)| is_normal(path)).ok_or(
            "must be NAME:/PATH with the absolute path of a file on the nodes, without '..' and quotes; several are separated by spaces",
        )?;
        if !is_name(name) {
            return Err(format!("must name credentials with at most {NAME_BYTES_MAX} letters, digits, '_', '-' and inner '.'"));
        }
        if !names.insert(name) {
            return Err(format!("must name each credential once, and {name} is there twice"));
        }
        // For a directory, systemd reads all files below it.
        outside(|directory| is_within(path, directory) || is_within(directory, path))?;
        credentials.push((name.to_owned(), path.to_owned()));
    }
    match credentials.len() {
        0 => Err("must be NAME:/PATH".to_owned()),
        1..=COUNT_MAX => Ok(credentials),
        count => Err(format!("must be at most {COUNT_MAX} credentials, and these are {count}")),
    }
}

fn outside(is_there: impl Fn(&str) -> bool) -> Result<(), String> {
    let of_drover = OF_DROVER.iter().map(|directory| (*directory, "where drover has its own keys"));
    match UNSAFE.iter().copied().chain(of_drover).find(|(directory, _)| is_there(directory)) {
        Some((directory, why)) => Err(format!("must be outside {directory}, {why}")),
        None => Ok(()),
    }
}

fn is_name(name: &str) -> bool {
    let is_good = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte);
    (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_good) && !name.starts_with('.') && !name.ends_with('.')
}

/// Whether a path is absolute and normalised, so that it can be compared.
fn is_normal(path: &str) -> bool {
    let is_bad = |c: char| c.is_control() || c.is_whitespace() || "\\\"'".contains(c);
    let mut parts = path.strip_prefix('/').into_iter().flat_map(|path| path.split('/')).peekable();
    parts.peek().is_some() && parts.all(|part| !["", ".", ".."].contains(&part)) && !path.contains(is_bad)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_names_with_absolute_paths() {
        let pair = |name: &str, path: &str| (name.to_owned(), path.to_owned());
        let two = vec![pair("db", "/run/secrets/db"), pair("tls.key-1", "/etc/a:b")];
        assert_eq!(parse(" db:/run/secrets/db  tls.key-1:/etc/a:b"), Ok(two));
        let long = format!("{}:/a", "n".repeat(NAME_BYTES_MAX + 1));
        let many: Vec<String> = (0..=COUNT_MAX).map(|n| format!("n{n}:/a")).collect();
        for (text, part) in [
            ("", "must be NAME:/PATH"),
            ("db", "must be NAME:/PATH with the absolute path"),
            ("db:", "absolute path"),
            ("db:db", "absolute path"),
            ("db:@socket", "absolute path"),
            ("db:/", "absolute path"),
            ("db:/run/../etc/shadow", "without '..'"),
            ("db:/run//secrets", "absolute path"),
            ("db:/run/secrets/", "absolute path"),
            ("db:/run/\"a\"", "without '..' and quotes"),
            (":/run/secrets/db", "must name credentials with at most 64"),
            (".:/run/secrets/db", "must name credentials"),
            ("a/b:/run/secrets/db", "must name credentials"),
            (&long, "must name credentials with at most 64"),
            ("db:/a db:/b", "db is there twice"),
            (&many.join(" "), "at most 64 credentials, and these are 65"),
            ("db:/nix/store/x-db", "must be outside /nix/store, which everybody can read"),
            ("db:/nix", "must be outside /nix/store"),
            ("db:/tmp/db", "must be outside /tmp"),
            ("db:/run/lock/link/key.pem", "must be outside /run/lock"),
            ("db:/var/run/credentials/drover-shop.1.service/db", "must be outside /var/run"),
            ("db:/proc/1/root/var/lib/droverd/agent/pki/key.pem", "must be outside /proc"),
            ("db:/run/credentials/drover-shop.1.service/db", "which has the credentials of other tasks"),
            ("db:/var/lib/drover/shop.1/db", "where tasks can put a link"),
            ("db:/var/lib/droverd/agent/pki/key.pem", "where drover has its own keys"),
            ("db:/etc", "must be outside /etc/drover"),
        ] {
            let why = parse(text).unwrap_err();
            assert!(why.contains(part), "{text}: {why}");
        }
    }

    #[test]
    fn directories_that_tasks_can_write_are_not_allowed() {
        for good in ["/", "/run/secrets", "/etc", "/run/secrets/shop/db"] {
            assert_eq!(check_credential_path(good), Ok(()), "{good}");
        }
        for bad in ["", "run", "/run/", "/run/..", "/run/a b", "/nix/store", "/nix/store/x", "/tmp/x", "/etc/drover"] {
            assert!(check_credential_path(bad).is_err(), "{bad}");
        }
    }
}
