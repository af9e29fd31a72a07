//! The configuration of a container for crun (OCI runtime specification): what it runs, by Docker's rules, and its sandbox.

use anyhow::{Context, ensure};
use drover_core::model::tasks::container::{HostVolume, Network, RunOptions};
use drover_core::model::tasks::image::SANDBOX;
use drover_core::model::tasks::sandbox::all_capabilities;
use drover_core::node::unit::{ContainerPlan, task_host_name};
use drover_images::{Config, Settings, User};
use nix::errno::Errno;
use nix::sched::CloneFlags;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The `PATH` of an image that has none.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Where a container with the parameter `init` has that program.
const INIT: &str = "/.drover-init";

/// System calls that need no capability, and reach what containers share (keyrings) or large parts of the kernel.
const DENIED_CALLS: &[&str] = &[
    "add_key",
    "bpf",
    "io_uring_enter",
    "io_uring_register",
    "io_uring_setup",
    "keyctl",
    "perf_event_open",
    "request_key",
    "setns",
    "syslog",
    "userfaultfd",
];

/// What a container cannot read.
const MASKED: &[&str] = &[
    "/proc/acpi",
    "/proc/kcore",
    "/proc/keys",
    "/proc/latency_stats",
    "/proc/sched_debug",
    "/proc/scsi",
    "/proc/timer_list",
    "/sys/devices/virtual/powercap",
    "/sys/firmware",
];

/// Mounts that cover the node's devices and file systems: the destination, the type, the source and the options.
const DEV: (&str, &str, &str, &str) = ("/dev", "tmpfs", "tmpfs", "nosuid,mode=755,size=64m");
const SYS_FS: (&str, &str, &str, &str) = ("/sys/fs", "tmpfs", "tmpfs", "ro,nosuid,noexec,nodev,mode=755,size=4k");

/// The files in `/etc` of which a container has its own.
pub(super) const NAME_FILES: [&str; 3] = ["hostname", "hosts", "resolv.conf"];

/// Everything that determines a container. The OCI calls that a bundle.
pub(super) struct Bundle<'a> {
    pub(super) plan: &'a ContainerPlan,
    pub(super) options: &'a RunOptions,
    image: &'a Config,
    pub(super) user: &'a User,
    pub(super) settings: &'a Settings,
}

/// A volume that crun can reach.
#[derive(Debug)]
pub(super) struct MountedVolume<'a> {
    pub(super) volume: &'a HostVolume,
    pub(super) source: String,
    /// Whether an id in the container is the same id on the node for its files, instead of a shifted one.
    pub(super) maps_ids: bool,
    /// Whether devices in it can be opened.
    pub(super) has_devices: bool,
}

impl<'a> Bundle<'a> {
    /// # Errors
    /// The user is outside the node's range of ids.
    pub(super) fn new(
        plan: &'a ContainerPlan,
        options: &'a RunOptions,
        image: &'a Config,
        user: &'a User,
        settings: &'a Settings,
    ) -> anyhow::Result<Self> {
        let (User { uid, gid, .. }, count) = (user, settings.id_count);
        ensure!(*uid.max(gid) < count, "its user is {uid}:{gid}, and ids must be below {count} (`id_count` of [agent.images])");
        Ok(Self { plan, options, image, user, settings })
    }

    pub(super) fn is_privileged(&self) -> bool {
        self.plan.image.options.is_privileged
    }

    pub(super) fn is_in_network_of_node(&self) -> bool {
        self.plan.image.options.network == Network::Host
    }

    /// Whether crun makes a network namespace for it.
    fn has_own_network(&self) -> bool {
        !self.is_in_network_of_node() && !self.plan.joins_network
    }

    /// The id of its root on the node.
    pub(super) fn id_base(&self) -> u32 {
        if self.is_privileged() { 0 } else { self.settings.id_base }
    }

    /// The ids of its user and its group on the node.
    pub(super) fn owner(&self) -> (u32, u32) {
        (self.id_base() + self.user.uid, self.id_base() + self.user.gid)
    }

    /// In a network of its own it must not have the node's name, with which it reaches the node (`$HOST`).
    pub(super) fn hostname(&self) -> String {
        let default = || match self.is_in_network_of_node() {
            false => task_host_name(&self.plan.task),
            true => drover_agent::host_name(),
        };
        self.options.hostname.clone().unwrap_or_else(default)
    }

    /// Returns the content of `config.json`. The directory `mounts` has its `root`, its `sandbox`, its `init` and the
    /// [`NAME_FILES`]. `of_image` has the destination and the source of each directory that stays writable in a read-only root.
    ///
    /// # Errors
    /// There is no program.
    pub(super) fn config(
        &self,
        mounts: &str,
        of_image: &[(PathBuf, String)],
        volumes: &[MountedVolume<'_>],
    ) -> anyhow::Result<Value> {
        // These come first, so that whatever the definition mounts covers them.
        let of_image = of_image.iter().map(|(destination, source)| {
            json!({ "destination": destination, "type": "bind", "source": source, "options": ["bind", "nosuid", "nodev"] })
        });
        Ok(json!({
            "ociVersion": "1.0.2",
            "root": { "path": format!("{mounts}/root"), "readonly": self.options.is_read_only },
            "hostname": self.hostname(),
            "process": self.process()?,
            "mounts": of_image.chain(self.file_systems(mounts, volumes)).collect::<Vec<_>>(),
            "linux": self.linux(),
        }))
    }

    fn process(&self) -> anyhow::Result<Value> {
        let Self { plan, options, image, user: User { uid, gid, additional_gids, home }, settings } = self;
        let arguments = self.arguments();
        ensure!(!arguments.is_empty(), "the image names no program, so the app or job needs a command");
        let arguments = if options.has_init { [&[INIT, "--"], &arguments[..]].concat() } else { arguments };
        let additional_gids: Vec<_> = additional_gids.iter().filter(|gid| **gid < settings.id_count).collect();

        let host = self.hostname();
        let mut env = [("PATH", PATH), ("HOME", home), ("HOSTNAME", &host)].into_iter().collect::<BTreeMap<_, _>>();
        env.extend(plan.has_terminal.then_some(("TERM", "xterm")));
        env.extend(image.env.iter().filter_map(|variable| variable.split_once('=')));
        env.extend(plan.env.iter().chain(&options.env).map(|(name, value)| (name.as_str(), value.as_str())));
        let env: Vec<String> = env.iter().map(|(name, value)| format!("{name}={value}")).collect();

        let bounding: Vec<&str> = match self.is_privileged() {
            true => own_capabilities()?,
            false => options.capabilities.iter().map(String::as_str).collect(),
        };
        let held = if *uid == 0 { &bounding[..] } else { &[] };
        let directory = options.working_dir.as_ref().or(image.working_dir.as_ref());
        Ok(json!({
            "args": arguments,
            "env": env,
            "cwd": Path::new("/").join(directory.map_or("", String::as_str)),
            "user": { "uid": uid, "gid": gid, "additionalGids": additional_gids },
            "noNewPrivileges": !self.is_privileged(),
            "capabilities": { "bounding": bounding, "effective": held, "permitted": held },
        }))
    }

    /// The program and its arguments.
    pub(super) fn arguments(&self) -> Vec<&str> {
        let own = &self.plan.image.arguments;
        let all: Vec<&String> = match &self.options.entrypoint {
            _ if self.plan.image.replaces_entrypoint => own.iter().collect(),
            Some(entrypoint) => Some(entrypoint).filter(|text| !text.is_empty()).into_iter().chain(own).collect(),
            None => self.image.entrypoint.iter().chain(if own.is_empty() { &self.image.cmd } else { own }).collect(),
        };
        all.into_iter().map(String::as_str).collect()
    }

    fn file_systems(&self, mounts: &str, volumes: &[MountedVolume<'_>]) -> Vec<Value> {
        let mut all = Vec::new();
        let mut add = |destination: &Path, kind: &str, source: &str, options: &str| {
            let options: Vec<&str> = options.split(',').filter(|option| !option.is_empty()).collect();
            let mount = json!({ "destination": destination, "type": kind, "source": source, "options": options });
            all.push((destination.components().count(), mount));
        };
        // crun mounts a terminal on /dev/console, and does not create that in the node's /dev.
        let lacks_console = self.is_privileged() && self.plan.has_terminal && !Path::new("/dev/console").exists();
        let dev = if lacks_console { DEV } else { ("/dev", "bind", "/dev", "rbind") };
        for entry in lacks_console.then(|| Path::new("/dev").read_dir()).into_iter().flatten().flatten().flatten() {
            let path = entry.path();
            if !path.is_symlink() && !["ptmx", "pts", "shm", "mqueue"].iter().any(|own| path.ends_with(own)) {
                add(&path, "bind", &path.to_string_lossy(), "rbind");
            }
        }
        let of_kernel: &[_] = match (self.is_privileged(), self.has_own_network()) {
            (true, true) => &[dev, ("/sys", "sysfs", "sysfs", "")],
            (true, false) => &[dev, ("/sys", "bind", "/sys", "rbind")],
            (false, true) => &[DEV, ("/sys", "sysfs", "sysfs", "ro,nosuid,noexec,nodev"), SYS_FS],
            // Only a container with a network namespace can mount a sysfs of its own.
            (false, false) => &[DEV, ("/sys", "bind", "/sys", "rbind,rro,nosuid,noexec,nodev"), SYS_FS],
        };
        let shm = format!("nosuid,noexec,nodev,mode=1777,size={}", self.options.shm_bytes);
        let sandbox = format!("{mounts}/sandbox");
        let common = [
            ("/proc", "proc", "proc", "nosuid,noexec,nodev"),
            ("/dev/pts", "devpts", "devpts", "nosuid,noexec,newinstance,ptmxmode=0666,mode=0620"),
            ("/dev/shm", "tmpfs", "shm", &shm),
            ("/dev/mqueue", "mqueue", "mqueue", "nosuid,noexec,nodev"),
            (SANDBOX, "bind", &sandbox, "bind,nosuid,nodev"),
        ];
        for (destination, kind, source, options) in of_kernel.iter().chain(&common) {
            add(Path::new(destination), kind, source, options);
        }
        // Instead of all control groups it sees that of its unit, in which programs look for their limits.
        if !self.is_privileged() || self.has_own_network() {
            let access = if self.plan.image.source.is_system { "rw" } else { "ro" };
            add(Path::new("/sys/fs/cgroup"), "cgroup2", "cgroup2", &format!("{access},nosuid,noexec,nodev"));
        }
        for name in NAME_FILES {
            let options = if self.options.is_read_only { "bind,ro" } else { "bind" };
            add(&Path::new("/etc").join(name), "bind", &format!("{mounts}/{name}"), options);
        }
        if self.options.has_init {
            add(Path::new(INIT), "bind", &format!("{mounts}/init"), "bind,ro");
        }
        for (path, options) in &self.options.tmpfs {
            add(Path::new(path), "tmpfs", "tmpfs", &options.join(","));
        }
        for MountedVolume { volume, source, maps_ids, has_devices } in volumes {
            let options = [
                if self.is_privileged() { "rbind" } else { "bind,nosuid" },
                if volume.is_writable { "rw" } else { "ro" },
                // Also what is mounted below it. crun 1.8 rejects that for a file.
                if !volume.is_writable && self.is_privileged() && Path::new(source).is_dir() { "rro" } else { "" },
                if *has_devices || self.is_privileged() { "" } else { "nodev" },
                if *maps_ids { "idmap" } else { "" },
            ];
            add(&Path::new(SANDBOX).join(&volume.container_path), "bind", source, &options.join(","));
        }
        // A mount would cover those below it.
        all.sort_by_key(|(depth, _)| *depth);
        all.into_iter().map(|(_, mount)| mount).collect()
    }

    fn linux(&self) -> Value {
        let optional =
            [("pid", !self.options.sees_all_processes), ("user", !self.is_privileged()), ("network", self.has_own_network())];
        let optional = optional.into_iter().filter_map(|(kind, is_own)| is_own.then_some(kind));
        let kinds = ["mount", "ipc", "uts", "cgroup"].into_iter().chain(optional);
        let mut linux = json!({ "namespaces": kinds.map(|kind| json!({ "type": kind })).collect::<Vec<_>>() });
        if self.has_own_network() {
            // As in Docker, every user may listen on port 80, and ping.
            let groups = format!("0 {}", self.settings.id_count - 1);
            let mut sysctls = [("net.ipv4.ip_unprivileged_port_start", "0"), ("net.ipv4.ping_group_range", &groups)]
                .into_iter()
                .collect::<BTreeMap<_, _>>();
            sysctls.extend(self.options.sysctls.iter().map(|(name, value)| (name.as_str(), value.as_str())));
            linux["sysctl"] = json!(sysctls);
        }
        if !self.is_privileged() {
            let ids = json!([{ "containerID": 0, "hostID": self.settings.id_base, "size": self.settings.id_count }]);
            (linux["uidMappings"], linux["gidMappings"]) = (ids.clone(), ids);
            linux["maskedPaths"] = json!(MASKED);
            linux["readonlyPaths"] = json!(["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"]);
            linux["seccomp"] = system_call_filter(self.plan.image.source.is_system);
        }
        linux
    }
}

/// The capabilities of this process. A node that is a container itself does not have all.
fn own_capabilities() -> anyhow::Result<Vec<&'static str>> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let mask = status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("CapPrm:")?.trim(), 16).ok());
    let mask = mask.context("the capabilities of this process are unknown")?;
    Ok(all_capabilities().filter(|(_, number)| mask & (1 << number) != 0).map(|(name, _)| name).collect())
}

/// Denies new user namespaces, as `RestrictNamespaces=` does for other tasks. The other kinds need `CAP_SYS_ADMIN`.
fn system_call_filter(is_system: bool) -> Value {
    // The processes of one service share namespaces. The kernel only lets a system enter those that it has made.
    let denied: Vec<&str> = DENIED_CALLS.iter().copied().filter(|call| !(is_system && *call == "setns")).collect();
    let flag = CloneFlags::CLONE_NEWUSER.bits();
    let has_flag = json!([{ "index": 0, "value": flag, "valueTwo": flag, "op": "SCMP_CMP_MASKED_EQ" }]);
    // The filter kills programs of architectures that it does not name, except for the native one.
    let architectures: &[&str] = match std::env::consts::ARCH {
        "x86_64" => &["SCMP_ARCH_X86_64", "SCMP_ARCH_X86"],
        "aarch64" => &["SCMP_ARCH_AARCH64", "SCMP_ARCH_ARM"],
        _ => &[],
    };
    json!({
        "defaultAction": "SCMP_ACT_ALLOW",
        "architectures": architectures,
        "syscalls": [
            { "names": denied, "action": "SCMP_ACT_ERRNO" },
            { "names": ["clone", "unshare"], "action": "SCMP_ACT_ERRNO", "args": has_flag },
            // A filter cannot read its flags. With this error, C libraries use `clone`.
            { "names": ["clone3"], "action": "SCMP_ACT_ERRNO", "errnoRet": Errno::ENOSYS as i32 },
        ],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(arguments: &[&str], replaces_entrypoint: bool, image: Value, uid: u32) -> anyhow::Result<Value> {
        process_with(&RunOptions::default(), arguments, replaces_entrypoint, image, uid)
    }

    fn process_with(
        options: &RunOptions,
        arguments: &[&str],
        replaces_entrypoint: bool,
        image: Value,
        uid: u32,
    ) -> anyhow::Result<Value> {
        let own = json!({ "source": { "reference": "a" }, "arguments": arguments, "replaces_entrypoint": replaces_entrypoint });
        let plan = serde_json::from_value(json!({ "task": "a.1", "image": own, "env": { "B": "task" } })).unwrap();
        let user = User { uid, gid: 0, additional_gids: Vec::new(), home: "/home/a".into() };
        Bundle::new(&plan, options, &serde_json::from_value(image).unwrap(), &user, &Settings::default())?.process()
    }

    #[test]
    fn the_program_follows_the_rules_of_docker() {
        let image = json!({ "entrypoint": ["entry"], "cmd": ["default"] });
        for (arguments, replaces_entrypoint, expect) in
            [(&[][..], false, &["entry", "default"][..]), (&["own"], false, &["entry", "own"]), (&["sh"], true, &["sh"])]
        {
            assert_eq!(process(arguments, replaces_entrypoint, image.clone(), 0).unwrap()["args"], json!(expect));
        }
        for (entrypoint, arguments, expect) in
            [("other", &[][..], &["other"][..]), ("other", &["a"], &["other", "a"]), ("", &["a"], &["a"])]
        {
            let options = RunOptions { entrypoint: Some(entrypoint.into()), ..RunOptions::default() };
            assert_eq!(process_with(&options, arguments, false, image.clone(), 0).unwrap()["args"], json!(expect));
        }
        assert!(process(&[], false, json!({}), 0).unwrap_err().to_string().contains("names no program"));
    }

    #[test]
    fn variables_of_the_task_replace_those_of_the_image() {
        let process = process(&["a"], false, json!({ "env": ["A=x=y", "B=image", "PATH=/opt", "HOSTNAME=h"] }), 0).unwrap();
        assert_eq!(process["env"], json!(["A=x=y", "B=task", "HOME=/home/a", "HOSTNAME=h", "PATH=/opt"]));
    }

    #[test]
    fn only_a_privileged_container_lacks_the_sandbox() {
        let linux = |options: Value| {
            let image =
                json!({ "source": { "reference": "a" }, "arguments": [], "replaces_entrypoint": false, "options": options });
            let plan = serde_json::from_value(json!({ "task": "a.1", "image": image, "env": {} })).unwrap();
            let user = User { uid: 0, gid: 0, additional_gids: Vec::new(), home: "/".into() };
            let image = serde_json::from_value(json!({})).unwrap();
            Bundle::new(&plan, &RunOptions::default(), &image, &user, &Settings::default()).unwrap().linux().to_string()
        };
        let (plain, bridged) = (linux(json!({})), linux(json!({ "network": { "bridge": [] } })));
        let privileged = linux(json!({ "is_privileged": true }));
        for part in [r#""user""#, "uidMappings", "/proc/kcore", "/proc/sysrq-trigger", "keyctl", "io_uring_setup", "unshare"] {
            assert!(plain.contains(part) && bridged.contains(part) && !privileged.contains(part), "{part}");
        }
        assert_eq!([&plain, &bridged].map(|text| text.contains(r#""network""#) || text.contains("sysctl")), [false, true]);
    }

    #[test]
    fn a_user_outside_the_range_of_ids_is_rejected() {
        assert!(process(&["a"], false, json!({}), 65_535).is_ok());
        assert!(process(&["a"], false, json!({}), 65_536).is_err());
    }
}
