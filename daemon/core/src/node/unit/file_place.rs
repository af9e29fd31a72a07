//! Where a file of a task without an image is put. systemd would create a missing mount point on the node, as root and through
//! any symbolic link that a task has left. So no file is mounted by itself:
//!
//! * In a directory that the task can write, the task's own shell copies the file or makes a link to it.
//! * Elsewhere a directory of the node, such as `/etc`, is covered for this task by one that has the file, and a link to each
//!   entry of the node's directory.

use crate::model::cluster::permissions::is_within;
use crate::model::tasks::sandbox::{OF_DROVER, SERVICES, parse_bool, plain_path};
use crate::model::volumes::volume::VolumeRequest;
use itertools::Itertools;
use std::collections::BTreeMap;

/// Where a task sees the directory with its files. On the node it is empty.
pub const FILES_VIEW: &str = "/run/drover-files";

/// Directories that systemd or drover mounts for a task, besides [`SERVICES`] and [`OF_DROVER`].
const MOUNTED: &[&str] =
    &["/dev", "/home", "/proc", "/root", "/run/credentials", FILES_VIEW, "/sys", "/var/lib/drover", "/var/lib/private"];

/// The node's programs, libraries and accounts. systemd may use them in the task's view while it is still root.
const OF_SYSTEM: &[&str] = &[
    "/bin",
    "/etc/group",
    "/etc/ld-nix.so.preload",
    "/etc/ld.so.cache",
    "/etc/ld.so.preload",
    "/etc/nsswitch.conf",
    "/etc/passwd",
    "/lib",
    "/lib64",
    "/nix",
    "/run/current-system",
    "/sbin",
    "/usr/bin",
    "/usr/lib",
    "/usr/lib64",
    "/usr/local/lib",
    "/usr/sbin",
];

/// Directories that are not covered as a whole, because too much depends on them: one below them is.
const TOO_WIDE: &[&str] = &["usr", "var"];

/// How a file gets to its path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum FilePlace {
    /// By a copy or a link in the task's directory.
    InDirectory,
    /// The same in a volume or in the task's own `/tmp`.
    Linked,
    /// In a directory that covers `cover`. Only root can change the directories above that, so it stays what it is.
    Covered {
        cover: String,
        /// The file's path, with `/run` for `/var/run`.
        path: String,
    },
}

/// Checks the path of a file in a definition without an image. `volumes` and `properties` are those of the definition.
///
/// # Errors
/// Why no task can have a file there, and the remedy.
pub fn check_file_path(path: &str, volumes: &[VolumeRequest], properties: &BTreeMap<String, String>) -> Result<(), String> {
    place_of(path, volumes, properties).map(drop)
}

pub(super) fn place_of(
    path: &str,
    volumes: &[VolumeRequest],
    properties: &BTreeMap<String, String>,
) -> Result<FilePlace, String> {
    let elsewhere = |why: String| Err(format!("{why}; use another path, such as a relative one"));
    let is_off = |name: &str| properties.get(name).is_some_and(|text| parse_bool(text.trim()) == Some(false));
    let mut names = path.strip_prefix('/').unwrap_or(path).split('/');
    if names.any(|name| ["", ".", ".."].contains(&name)) || path.contains(char::is_control) {
        return Err("must have no control character, and no part that is empty, '.' or '..'".to_owned());
    }
    let is_below = |directory: &str| path != directory && is_within(path, directory);
    let volume = volumes.iter().find(|volume| is_below(&volume.path));
    if let Some(volume) = volume.filter(|volume| volume.is_read_only) {
        return Err(format!("is in the volume {}, which is read-only; use another path", volume.name));
    }
    if !path.starts_with('/') {
        return Ok(FilePlace::InDirectory);
    }
    if volume.is_some() {
        return Ok(FilePlace::Linked);
    }
    if ["/tmp", "/var/tmp"].into_iter().any(is_below) {
        return match is_off("PrivateTmp") {
            true => elsewhere("is in a directory that the task shares with the node, because of PrivateTmp=no".to_owned()),
            false => Ok(FilePlace::Linked),
        };
    }
    let path = path.strip_prefix("/var/run/").map_or_else(|| path.to_owned(), |rest| format!("/run/{rest}"));
    let names: Vec<&str> = path.split('/').skip(1).collect_vec();
    let depth = if TOO_WIDE.contains(&names[0]) { 2 } else { 1 };
    if names.len() <= depth {
        return elsewhere(
            "without an image, must be below a directory that the nodes have, such as /etc or /var/lib".to_owned(),
        );
    }
    let overlaps = |other: &&&str| is_within(&path, other) || is_within(other, &path);
    if let Some(other) = MOUNTED.iter().chain(SERVICES).chain(OF_DROVER).find(overlaps) {
        return elsewhere(format!("without an image, must be outside {other}, which the sandbox of a task hides or provides"));
    }
    if let Some(other) = OF_SYSTEM.iter().find(overlaps) {
        return elsewhere(format!("without an image, must not replace or change {other} of the node"));
    }
    let mut writable = properties.get("ReadWritePaths").into_iter().flat_map(|text| text.split_whitespace()).map(plain_path);
    if let Some(other) = writable.find(|other| is_within(&path, other)) {
        return elsewhere(format!("is in {other} of ReadWritePaths, which it would make read-only"));
    }
    if is_off("NoNewPrivileges") {
        return elsewhere(
            "cannot be combined with NoNewPrivileges=no, because programs such as sudo would trust it".to_owned(),
        );
    }
    Ok(FilePlace::Covered { cover: format!("/{}", names[..depth].join("/")), path })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(path: &str, property: (&str, &str)) -> Result<FilePlace, String> {
        let volume = serde_json::from_str(r#"{"name": "data", "path": "/var/lib/redis"}"#).unwrap();
        place_of(path, &[volume], &[(property.0.to_owned(), property.1.to_owned())].into())
    }

    #[test]
    fn a_file_is_linked_where_the_task_writes_and_covers_a_directory_elsewhere() {
        let covered = |cover: &str, path: &str| FilePlace::Covered { cover: cover.into(), path: path.into() };
        for (path, expect) in [
            ("conf/a.ini", FilePlace::InDirectory),
            ("/tmp/a", FilePlace::Linked),
            ("/var/lib/redis/users.acl", FilePlace::Linked),
            ("/etc/shop/a.ini", covered("/etc", "/etc/shop/a.ini")),
            ("/etc/ldap/ldap.conf", covered("/etc", "/etc/ldap/ldap.conf")),
            ("/var/run/secrets/db", covered("/run", "/run/secrets/db")),
            ("/usr/local/bin/run", covered("/usr/local", "/usr/local/bin/run")),
        ] {
            assert_eq!(place(path, ("ReadWritePaths", "/etc/other")), Ok(expect), "{path}");
        }
    }

    #[test]
    fn no_file_gains_a_right_or_reaches_the_node() {
        let none = ("Nice", "1");
        for (path, property, why) in [
            ("../a", none, "'..'"),
            ("/var/lib/redis/../../../etc/a", none, "'..'"),
            ("", none, "empty"),
            ("/a.ini", none, "below a directory"),
            ("/var/lib", none, "below a directory"),
            ("/etc/passwd", none, "/etc/passwd of the node"),
            ("/etc/ld.so.preload", none, "of the node"),
            ("/usr/bin/droverd", none, "/usr/bin of the node"),
            ("/etc/drover/drover.toml", none, "outside /etc/drover"),
            ("/run/udev", none, "outside /run/udev/control"),
            ("/var/run/systemd/private", none, "outside /run/systemd"),
            ("/home/a/b", none, "outside /home"),
            ("/etc/sudoers", ("NoNewPrivileges", "no"), "NoNewPrivileges=no"),
            ("/tmp/a", ("PrivateTmp", "off"), "PrivateTmp=no"),
            ("/srv/data/a", ("ReadWritePaths", "-/srv/data/"), "is in /srv/data of ReadWritePaths"),
        ] {
            let error = place(path, property).unwrap_err();
            assert!(error.contains(why), "{path}: {error}");
        }
    }
}
