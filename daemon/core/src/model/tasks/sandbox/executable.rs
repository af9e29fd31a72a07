//! Lets a task execute the files in its own directories.
//!
//! From version 257 on, systemd mounts the state directories of a dynamic user with `noexec`. Only `ExecPaths=` with the
//! exact directory undoes that, and a definition cannot name it, because the name contains the task's id.

use super::hidden::add;
use super::paths::plain;
use super::value::PropertyValue;
use crate::model::cluster::permissions::is_within;
use itertools::Itertools;
use std::collections::BTreeMap;

/// The first systemd version that needs it.
const SYSTEMD_NOEXEC: u32 = 257;

/// Adds the state directories of a unit to its `ExecPaths=`, except for those that the definition's `NoExecPaths=` covers.
/// `resolved` are the unit's properties, and `state_root` is the service manager's state directory.
pub(crate) fn allow_execution(resolved: &mut BTreeMap<String, PropertyValue>, state_root: &str, systemd: u32) {
    if systemd < SYSTEMD_NOEXEC || !resolved.contains_key("DynamicUser") {
        return;
    }
    let list = |name: &str| match resolved.get(name) {
        Some(PropertyValue::Texts(paths)) => paths.as_slice(),
        _ => &[],
    };
    let allowed = list("StateDirectory").iter().filter_map(|directory| {
        // The task knows the directory by the first name, which is a link to the second.
        let (link, private) = (format!("{state_root}/{directory}"), format!("{state_root}/private/{directory}"));
        // As in systemd, the most specific path decides.
        let depth = |name: &str| {
            let paths = list(name).iter().map(|path| plain(path));
            paths.filter(|path| is_within(&link, path) || is_within(&private, path)).map(|path| path.len()).max()
        };
        (depth("NoExecPaths").is_none() || depth("ExecPaths") > depth("NoExecPaths")).then_some(private)
    });
    let allowed: Vec<String> = allowed.collect_vec();
    if !allowed.is_empty() {
        add(resolved, "ExecPaths", allowed);
    }
}
