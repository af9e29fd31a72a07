//! Paths in the options of a container.

/// Maximum length of a path.
const PATH_BYTES_MAX: usize = 1024;

/// Checks that a path can be compared with others. It may be relative, and may end with a slash.
pub(super) fn check_path(path: &str) -> Result<(), String> {
    let inner = path.strip_prefix('/').unwrap_or(path);
    let mut parts = inner.strip_suffix('/').unwrap_or(inner).split('/');
    let is_plain = path == "/" || parts.all(|part| !["", ".", ".."].contains(&part));
    match is_plain && path.len() <= PATH_BYTES_MAX && !path.contains(char::is_control) {
        true => Ok(()),
        false => Err(format!("must be a path without '.', '..' and '//', with at most {PATH_BYTES_MAX} bytes")),
    }
}

/// Checks a path at which something is mounted in a container.
pub(super) fn check_target(path: &str) -> Result<(), String> {
    check_path(path)?;
    match path == "/" || crate::model::cluster::permissions::is_within(path, "/proc") {
        true => Err("must not be / or in /proc".to_owned()),
        false => Ok(()),
    }
}
