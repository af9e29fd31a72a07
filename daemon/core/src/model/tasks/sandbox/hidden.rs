//! Paths that are hidden from all tasks, including those that run as root: sockets of services that execute requests
//! outside the task's unit, and drover's own files.
//!
//! If possible, the directory of a socket is hidden instead of the socket. A mount over the socket itself would
//! disappear when its owner recreates it, as PID 1 does at each upgrade.

use super::paths::{OF_DROVER, SERVICES, SYSTEMD, plain};
use super::property::may_notify;
use super::value::PropertyValue;
use std::collections::{BTreeMap, BTreeSet};

/// The parts that stay visible: the journal, and lookups of hosts and users.
pub const KEPT_OF_SYSTEMD: &[&str] = &["journal", "resolve", "userdb"];

/// PID 1's notification socket in the same directory. PID 1 identifies a sender by its unit and only accepts permitted
/// ones. The socket survives a daemon-reexec.
pub const NOTIFY_SOCKET: &str = "notify";

/// Adds the properties that hide these paths. `resolved` are the unit's properties and `properties` those of the
/// definition. `own` are further directories of drover on this node. `skeleton` is a directory that replaces
/// `/run/systemd`, with a mount point for each of [`KEPT_OF_SYSTEMD`] and for [`NOTIFY_SOCKET`].
pub fn hide(
    resolved: &mut BTreeMap<String, PropertyValue>,
    properties: &BTreeMap<String, String>,
    own: &[&str],
    skeleton: &str,
) {
    let opened: BTreeSet<String> =
        properties.get("ReadWritePaths").into_iter().flat_map(|text| text.split_whitespace()).map(plain).collect();
    let closed = SERVICES.iter().filter(|path| !opened.contains(**path) && **path != SYSTEMD);
    let hidden: BTreeSet<&str> = closed.chain(OF_DROVER).chain(own).copied().collect();
    // The prefix `-` ignores paths that this node does not have.
    add(resolved, "InaccessiblePaths", hidden.into_iter().map(|path| format!("-{path}")));
    // ProtectSystem=strict does not cover separate mounts such as /run.
    let is_strict = resolved.get("ProtectSystem") == Some(&PropertyValue::Text("strict".into()));
    if is_strict && !opened.contains("/run") && !opened.contains("/") {
        add(resolved, "ReadOnlyPaths", ["/run".to_owned()]);
    }
    if !opened.contains(SYSTEMD) {
        // A bind mount instead of an empty file system, because a task's ReadOnlyPaths= for the same path would
        // override the latter.
        let socket = may_notify(properties).then_some(&NOTIFY_SOCKET);
        let kept = KEPT_OF_SYSTEMD.iter().chain(socket).map(|name| format!("{SYSTEMD}/{name}"));
        let shown = [(skeleton.to_owned(), SYSTEMD.to_owned(), false)].into_iter();
        let binds = shown.chain(kept.map(|path| (path.clone(), path, true))).collect();
        resolved.insert("BindReadOnlyPaths".into(), PropertyValue::Binds(binds));
    }
}

/// Appends to a list that the task may have set.
pub(crate) fn add(resolved: &mut BTreeMap<String, PropertyValue>, name: &str, paths: impl IntoIterator<Item = String>) {
    if let PropertyValue::Texts(list) = resolved.entry(name.to_owned()).or_insert_with(|| PropertyValue::Texts(Vec::new())) {
        list.extend(paths);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hidden(pairs: &[(&str, &str)]) -> BTreeMap<String, PropertyValue> {
        let properties = pairs.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect();
        let resolved = super::super::resolve(&properties, Some("root"), super::super::Manager::System, 252).unwrap();
        let mut resolved = resolved.into_iter().collect();
        hide(&mut resolved, &properties, &["/srv/drover"], "/run/drover/systemd");
        resolved
    }

    fn list(resolved: &BTreeMap<String, PropertyValue>, name: &str) -> Vec<String> {
        match resolved.get(name) {
            Some(PropertyValue::Texts(list)) => list.clone(),
            Some(PropertyValue::Binds(binds)) => binds.iter().map(|(_, path, _)| path.clone()).collect(),
            _ => Vec::new(),
        }
    }

    #[test]
    fn paths_that_a_task_hides_are_added_to_the_defaults() {
        let hidden = hidden(&[("InaccessiblePaths", "/srv/a"), ("ReadOnlyPaths", "/srv/b")]);
        let paths = list(&hidden, "InaccessiblePaths");
        for path in
            ["/srv/a", "-/run/dbus", "-/run/drover", "-/run/droverd", "-/var/lib/droverd", "-/etc/drover", "-/srv/drover"]
        {
            assert!(paths.contains(&path.to_owned()), "{path}: {paths:?}");
        }
        assert_eq!(list(&hidden, "ReadOnlyPaths"), ["/srv/b", "/run"]);
        let shown = ["/run/systemd", "/run/systemd/journal", "/run/systemd/resolve", "/run/systemd/userdb"];
        assert_eq!(list(&hidden, "BindReadOnlyPaths"), shown);
    }

    #[test]
    fn a_task_with_notifications_only_reaches_the_notification_socket() {
        let hidden = hidden(&[("WatchdogSec", "5s")]);
        let shown = ["", "/journal", "/resolve", "/userdb", "/notify"].map(|name| format!("/run/systemd{name}"));
        assert_eq!(list(&hidden, "BindReadOnlyPaths"), shown);
    }

    #[test]
    fn a_task_can_get_access_to_services_but_not_to_drover() {
        let hidden = hidden(&[("ReadWritePaths", "/run/dbus/ -/run/systemd /var/lib/droverd /srv/drover")]);
        let paths = list(&hidden, "InaccessiblePaths");
        assert!(!paths.contains(&"-/run/dbus".to_owned()) && paths.contains(&"-/run/user".to_owned()), "{paths:?}");
        assert!(paths.contains(&"-/var/lib/droverd".to_owned()) && paths.contains(&"-/srv/drover".to_owned()), "{paths:?}");
        assert_eq!(list(&hidden, "BindReadOnlyPaths"), [""; 0]);
    }
}
