//! Rewrites the sandbox of a dynamic user without capabilities, so that systemd builds it faster. The unit can read and write the same
//! files as before. Other units keep their properties, except for [`NETWORK`].
//!
//! Most of a start is spent reading `/proc/self/mountinfo`. systemd parses all of it twice for each read-only path and three times for
//! each inaccessible one, also if the path does not exist, and not at all for a writable bind mount.
//!
//! | Planned | Started with |
//! |---|---|
//! | a hidden directory | a bind mount of an empty directory that belongs to root and has mode 0 |
//! | a hidden path that does not exist | nothing: systemd would not hide it either when it appears |
//! | `ProtectKernelTunables=` | read-only mounts for [`TUNABLES`], and a hidden `/proc/kallsyms` |
//! | `ProtectKernelModules=`, `ProtectKernelLogs=` | one filter with their system calls, and hidden [`MODULES`] |
//! | `ProtectHome=yes` | hidden [`HOMES`] |
//! | the visible parts of `/run/systemd` | writable mounts: everybody may only write to their sockets |
//!
//! The other files that these settings cover belong to root, and the kernel denies what the mount would: writing to `/proc/bus`, `irq`,
//! `mtrr`, `latency_stats` and `sysrq-trigger`, and reading `/proc/kcore` and `kmsg`.

use drover_core::model::tasks::sandbox::{KEPT_OF_SYSTEMD, OF_DROVER, SERVICES};
use drover_core::node::unit::PropertyValue as V;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Where the kernel, a driver or a rule of udev may let everybody write a file.
const TUNABLES: &[&str] = &["/proc/acpi", "/proc/asound", "/proc/fs", "/proc/scsi", "/proc/sys", "/sys"];

/// Stays writable, because libselinux takes a read-only one for a system without SELinux.
const SELINUX: &str = "/sys/fs/selinux";

const MODULES: &[&str] = &["/lib/modules", "/usr/lib/modules"];

const HOMES: &[&str] = &["/home", "/root", "/run/user"];

/// Properties for which systemd mounts directories near hidden ones, and where.
const DIRECTORIES: &[(&str, &str)] =
    &[("ConfigurationDirectory", "/etc"), ("RuntimeDirectory", "/run"), ("StateDirectory", "/var/lib")];

/// The directory that systemd itself mounts for `InaccessiblePaths=`.
const INACCESSIBLE: &str = "/run/systemd/inaccessible/dir";

/// Can have a mount for each task without an image. To make it inaccessible, systemd 252 would unmount these one by one, and read `mountinfo`
/// after each. A read-only bind mount hides as much from any user, since later mounts reach a unit's `mountinfo` in both cases.
const NETWORK: &str = "/run/drover-network";

/// Returns the properties for a unit that starts now. `root` is the root directory of the node, as this process sees it.
pub(crate) fn rewrite(properties: &[(String, V)], root: &Path) -> Vec<(String, V)> {
    let mut unit = Unit(properties.to_vec());
    if look(&root.join(&NETWORK[1..])) == Found::Directory && !unit.mounts_at(NETWORK) && unit.unhide(NETWORK) {
        unit.0.push(("BindReadOnlyPaths".to_owned(), V::Binds(vec![(INACCESSIBLE.to_owned(), NETWORK.to_owned(), false)])));
    }
    if !unit.is_on("DynamicUser") || unit.get("AmbientCapabilities").is_some_and(|mask| *mask != V::U64(0)) {
        return unit.0;
    }
    // `InaccessiblePaths=` also unmounts what is below. After a bind mount, the unit would still find its name in `mountinfo`.
    let Ok(mounts) = std::fs::read(root.join("proc/1/mountinfo")) else { return unit.0 };
    let mounts = String::from_utf8_lossy(&mounts);
    let mounts: Vec<&str> = mounts.lines().filter_map(|line| line.split(' ').nth(4)).collect();
    let look = |path: &str| match look(&root.join(path.trim_start_matches('/'))) {
        Found::Directory if mounts.iter().any(|mount| Path::new(mount).starts_with(path)) => Found::Other,
        found => found,
    };
    let optional = |paths: &[&str]| -> Vec<String> {
        paths.iter().filter(|path| look(path) != Found::Nothing).map(|path| format!("-{path}")).collect()
    };

    // A read-only `/sys` includes the control groups.
    if unit.is_on("ProtectKernelTunables") && unit.is_on("ProtectControlGroups") {
        unit.remove("ProtectKernelTunables");
        unit.append("ReadOnlyPaths", optional(TUNABLES));
        unit.append("ReadWritePaths", optional(&[SELINUX]));
        unit.append("InaccessiblePaths", optional(&["/proc/kallsyms"]));
    }

    // A unit has only one filter. With `PrivateDevices=` it has no `/dev/kmsg`.
    let has_filter = unit.get("SystemCallFilter").or(unit.get("SystemCallErrorNumber")).is_some();
    let is_replaceable = ["ProtectKernelModules", "ProtectKernelLogs", "PrivateDevices"].iter().all(|name| unit.is_on(name));
    if is_replaceable && !has_filter && !unit.mounts_at("/dev/kmsg") {
        unit.remove("ProtectKernelModules");
        unit.remove("ProtectKernelLogs");
        unit.set("SystemCallFilter", V::Filter(false, ["@module", "_sysctl", "syslog"].map(str::to_owned).into()));
        unit.set("SystemCallErrorNumber", V::I32(nix::errno::Errno::EPERM as i32));
        unit.append("InaccessiblePaths", MODULES.iter().map(|path| format!("-{path}")).collect());
    }

    // A dynamic user cannot turn it off. The bind mounts below replace the file systems of `tmpfs`, which are writable in systemd 252.
    let has_homes = HOMES.iter().all(|path| look(path) == Found::Directory && !unit.mounts_at(path));
    if unit.get("ProtectHome") == Some(&V::Text("yes".to_owned())) && has_homes {
        unit.set("ProtectHome", V::Text("tmpfs".to_owned()));
        unit.append("InaccessiblePaths", optional(HOMES));
    }

    // Not the paths of a definition, which this process may see differently from the unit.
    let mut binds = Vec::new();
    for path in SERVICES.iter().chain(OF_DROVER).chain(MODULES).chain(HOMES) {
        let found = look(path);
        if found != Found::Other && !unit.mounts_at(path) && unit.unhide(path) && found == Found::Directory {
            binds.push((INACCESSIBLE.to_owned(), (*path).to_owned(), false));
        }
    }
    let is_kept = |path: &str| path.strip_prefix("/run/systemd/").is_some_and(|name| KEPT_OF_SYSTEMD.contains(&name));
    for (name, value) in &mut unit.0 {
        if let ("BindReadOnlyPaths", V::Binds(read_only)) = (name.as_str(), value) {
            binds.extend(read_only.extract_if(.., |(source, target, _)| source == target && is_kept(source)));
        }
    }
    unit.0.push(("BindPaths".to_owned(), V::Binds(binds)));

    // systemd appends repeated lists, but an empty one clears all before it.
    unit.0.retain(|(name, value)| !(name.ends_with("Paths") && [V::Texts(Vec::new()), V::Binds(Vec::new())].contains(value)));
    unit.0
}

/// The properties of a unit. A list can occur several times.
struct Unit(Vec<(String, V)>);

impl Unit {
    fn get(&self, name: &str) -> Option<&V> {
        self.0.iter().rfind(|(other, _)| other == name).map(|(_, value)| value)
    }

    fn is_on(&self, name: &str) -> bool {
        self.get(name) == Some(&V::Bool(true))
    }

    fn remove(&mut self, name: &str) {
        self.0.retain(|(other, _)| other != name);
    }

    fn set(&mut self, name: &str, value: V) {
        self.remove(name);
        self.0.push((name.to_owned(), value));
    }

    fn append(&mut self, name: &str, paths: Vec<String>) {
        self.0.push((name.to_owned(), V::Texts(paths)));
    }

    /// Removes an optional path from `InaccessiblePaths=`. Returns whether it was there.
    fn unhide(&mut self, path: &str) -> bool {
        let mut was_hidden = false;
        for (name, value) in &mut self.0 {
            if let ("InaccessiblePaths", V::Texts(paths)) = (name.as_str(), value) {
                was_hidden |= paths.extract_if(.., |other| other.strip_prefix('-') == Some(path)).count() > 0;
            }
        }
        was_hidden
    }

    /// Whether the unit has another mount at `path` or below it, or replaces a directory above it. Only an inaccessible path overrides
    /// all of those.
    fn mounts_at(&self, path: &str) -> bool {
        let is_below = |other: &String| {
            let other = other.trim_start_matches(['-', '+']);
            Path::new(other.strip_prefix("/var").filter(|rest| rest.starts_with("/run/")).unwrap_or(other)).starts_with(path)
        };
        let overlaps = |other: &String| is_below(other) || Path::new(path).starts_with(other);
        self.0.iter().any(|(name, value)| match value {
            V::Texts(paths) if name.ends_with("Paths") => paths
                .iter()
                .any(|other| is_below(other) && (name != "InaccessiblePaths" || other.strip_prefix('-') != Some(path))),
            V::Texts(names) => DIRECTORIES
                .iter()
                .any(|(property, base)| name == property && names.iter().any(|name| overlaps(&format!("{base}/{name}")))),
            V::Binds(binds) => binds.iter().any(|(_, target, _)| overlaps(target)),
            _ => false,
        })
    }
}

/// What is at a path.
#[derive(Debug, PartialEq, Eq)]
enum Found {
    Nothing,
    Directory,
    /// Another kind of file, a directory with mounts, or this process cannot find out.
    Other,
}

/// Blocks for as long as the lookup of a few directories of the system takes.
fn look(path: &Path) -> Found {
    match path.symlink_metadata() {
        Ok(file) if file.is_dir() => Found::Directory,
        Err(error) if error.kind() == ErrorKind::NotFound => {
            // The sandbox of this process may hide the directory above, which then has mode 0, or the target of a link to it.
            let above = path.ancestors().skip(1).find(|above| above.symlink_metadata().is_ok());
            let is_visible = above.and_then(|above| above.metadata().ok()).is_some_and(|above| above.mode() & 0o777 != 0);
            if is_visible { Found::Nothing } else { Found::Other }
        }
        _ => Found::Other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::tasks::sandbox::{Manager, hide, resolve};
    use std::fs::{Permissions, create_dir_all, set_permissions, write};
    use std::os::unix::fs::{PermissionsExt, symlink};

    fn planned(user: Option<&str>, asked: &[(&str, &str)]) -> Vec<(String, V)> {
        let asked = asked.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect();
        let mut properties = resolve(&asked, user, Manager::System, 252).unwrap().into_iter().collect();
        hide(&mut properties, &asked, &[], "/run/drover/systemd");
        properties.into_iter().collect()
    }

    fn started(planned: &[(String, V)]) -> Unit {
        let node = tempfile::tempdir().unwrap();
        let at = |path: &str| node.path().join(path);
        for directory in [
            "etc/drover",
            "home",
            "root",
            "proc/1",
            "proc/sys",
            "run/containerd",
            "run/dbus",
            "run/drover-network/tasks",
            "run/udev",
            "run/user",
            "sys",
            "usr/lib/modules",
            "var/lib",
        ] {
            create_dir_all(at(directory)).unwrap();
        }
        for file in ["proc/kallsyms", "run/docker.sock"] {
            write(at(file), "").unwrap();
        }
        let mounts = "41 25 0:35 / /run/containerd/secret-name/rootfs rw - overlay overlay rw\n\
                      42 25 0:4 net:[4026532000] /run/drover-network/tasks/web.1 rw - nsfs nsfs rw\n";
        write(at("proc/1/mountinfo"), mounts).unwrap();
        symlink("hidden/from/the/agent", at("var/lib/incus")).unwrap();
        set_permissions(at("run/udev"), Permissions::from_mode(0o000)).unwrap();
        let unit = Unit(rewrite(planned, node.path()));
        set_permissions(at("run/udev"), Permissions::from_mode(0o700)).unwrap();
        unit
    }

    fn paths(unit: &Unit, name: &str) -> Vec<String> {
        let of_value = |(_, value): &(String, V)| match value {
            V::Texts(paths) => paths.clone(),
            V::Binds(binds) => binds.iter().map(|(_, target, _)| target.clone()).collect(),
            other => panic!("{other:?}"),
        };
        unit.0.iter().filter(|(other, _)| other == name).flat_map(of_value).collect()
    }

    fn covered(unit: &Unit) -> Vec<&str> {
        let Some(V::Binds(binds)) = unit.get("BindPaths") else { panic!("{:?}", unit.0) };
        binds.iter().filter(|(source, ..)| source == INACCESSIBLE).map(|(_, target, _)| target.as_str()).collect()
    }

    #[test]
    fn only_paths_that_certainly_do_not_exist_are_not_hidden() {
        let unit = started(&planned(None, &[("InaccessiblePaths", "-/dev/own")]));
        assert_eq!(covered(&unit), ["/run/dbus", "/run/user", "/etc/drover", "/usr/lib/modules", "/home", "/root"]);
        assert_eq!(paths(&unit, "BindReadOnlyPaths"), ["/run/systemd", NETWORK]);
        let hidden = [
            "-/dev/own",
            "-/run/containerd",
            "-/run/docker.sock",
            "-/run/udev/control",
            "-/var/lib/incus/unix.socket",
            "-/proc/kallsyms",
        ];
        assert_eq!(paths(&unit, "InaccessiblePaths"), hidden);
        assert_eq!(paths(&unit, "ReadOnlyPaths"), ["/run", "-/proc/sys", "-/sys"]);
        assert!(matches!(unit.get("SystemCallFilter"), Some(V::Filter(false, calls)) if calls.contains(&"syslog".to_owned())));
        assert_eq!(unit.get("ProtectHome"), Some(&V::Text("tmpfs".to_owned())));
    }

    #[test]
    fn accounts_and_capabilities_keep_the_planned_sandbox_but_unmount_no_namespaces() {
        for planned in [planned(Some("backup"), &[]), planned(None, &[("AmbientCapabilities", "CAP_DAC_OVERRIDE")])] {
            let (mut unit, mut planned) = (started(&planned), Unit(planned));
            let cover = V::Binds(vec![(INACCESSIBLE.to_owned(), NETWORK.to_owned(), false)]);
            assert_eq!(unit.0.pop(), Some(("BindReadOnlyPaths".to_owned(), cover)));
            assert!(planned.unhide(NETWORK));
            assert_eq!(unit.0, planned.0);
        }
    }

    #[test]
    fn a_setting_stays_if_its_replacement_would_differ() {
        for (asked, kept) in [
            (("ProtectControlGroups", "no"), "ProtectKernelTunables"),
            (("PrivateDevices", "no"), "ProtectKernelLogs"),
            (("SystemCallFilter", "~@swap"), "ProtectKernelLogs"),
            (("SystemCallFilter", "~@swap"), "SystemCallFilter"),
            (("ReadOnlyPaths", "/home"), "ProtectHome"),
            (("InaccessiblePaths", "/home/ann"), "ProtectHome"),
        ] {
            let planned = Unit(planned(None, &[asked]));
            assert_eq!(started(&planned.0).get(kept), planned.get(kept), "{asked:?}");
        }
    }

    #[test]
    fn a_path_with_other_mounts_stays_inaccessible() {
        let mut planned = planned(None, &[("ReadWritePaths", "/var/run//dbus/socket")]);
        planned.push(("BindPaths".to_owned(), V::Binds(vec![("/srv/etc".to_owned(), "/etc".to_owned(), false)])));
        planned.push(("RuntimeDirectory".to_owned(), V::Texts(vec!["drover/contents/web.1/files".to_owned()])));
        let unit = started(&planned);
        assert!(paths(&unit, "InaccessiblePaths").contains(&"-/run/drover".to_owned()));
        assert_eq!(covered(&unit), ["/run/user", "/usr/lib/modules", "/home", "/root"]);
        assert_eq!(paths(&unit, "InaccessiblePaths")[..3], ["-/etc/drover", "-/run/containerd", "-/run/dbus"]);
    }
}
