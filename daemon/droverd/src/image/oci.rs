//! The configuration of a container for crun (OCI runtime specification): what it runs, by Docker's rules, and its sandbox.

use anyhow::ensure;
use drover_core::image::SANDBOX;
use drover_core::unit::ContainerPlan;
use drover_images::{Config, Settings, User};
use nix::errno::Errno;
use nix::sched::CloneFlags;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;

/// The `PATH` of an image that has none.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// What root needs in a container to prepare files and to become another user. They only apply in its user namespace.
const CAPABILITIES: &[&str] = &[
    "CAP_CHOWN",
    "CAP_DAC_OVERRIDE",
    "CAP_FOWNER",
    "CAP_FSETID",
    "CAP_KILL",
    "CAP_NET_BIND_SERVICE",
    "CAP_SETGID",
    "CAP_SETPCAP",
    "CAP_SETUID",
    "CAP_SYS_CHROOT",
];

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

/// Files of the node that a container gets, because it uses the node's network.
const NETWORK_FILES: &[&str] = &["/etc/hostname", "/etc/hosts", "/etc/resolv.conf"];

/// Returns the content of `config.json`. The directory `mounts` has the container's `root` and its `sandbox`.
///
/// # Errors
/// There is no program, or the user is outside the node's range of ids.
pub(super) fn config(
    plan: &ContainerPlan,
    image: &Config,
    user: &User,
    node: &Settings,
    mounts: &str,
) -> anyhow::Result<Value> {
    let arguments = arguments(plan, image);
    ensure!(!arguments.is_empty(), "the image names no program, so the app or job needs a command");
    let User { uid, gid, additional_gids, home } = user;
    let count = node.id_count;
    ensure!(*uid.max(gid) < count, "its user is {uid}:{gid}, and ids must be below {count} (`id_count` of [agent.images])");
    let additional_gids: Vec<_> = additional_gids.iter().filter(|gid| **gid < count).collect();

    let host = droverd::config::host_name();
    let mut env = BTreeMap::from([("PATH", PATH), ("HOME", home), ("HOSTNAME", &host)]);
    env.extend(image.env.iter().filter_map(|variable| variable.split_once('=')));
    env.extend(plan.env.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    let env: Vec<String> = env.iter().map(|(name, value)| format!("{name}={value}")).collect();

    let held = if *uid == 0 { CAPABILITIES } else { &[] };
    let ids = json!([{ "containerID": 0, "hostID": node.id_base, "size": count }]);
    let namespaces = ["user", "mount", "pid", "ipc", "uts", "cgroup"].map(|kind| json!({ "type": kind }));
    Ok(json!({
        "ociVersion": "1.0.2",
        "root": { "path": format!("{mounts}/root") },
        "process": {
            "args": arguments,
            "env": env,
            "cwd": Path::new("/").join(image.working_dir.as_deref().unwrap_or_default()),
            "user": { "uid": uid, "gid": gid, "additionalGids": additional_gids },
            "noNewPrivileges": true,
            "capabilities": { "bounding": CAPABILITIES, "effective": held, "permitted": held },
        },
        "mounts": file_systems(mounts),
        "linux": {
            "namespaces": namespaces,
            "uidMappings": ids,
            "gidMappings": ids,
            "maskedPaths": [
                "/proc/acpi", "/proc/kcore", "/proc/keys", "/proc/latency_stats", "/proc/sched_debug", "/proc/scsi",
                "/proc/timer_list", "/sys/devices/virtual/powercap", "/sys/firmware",
            ],
            "readonlyPaths": ["/proc/bus", "/proc/fs", "/proc/irq", "/proc/sys", "/proc/sysrq-trigger"],
            "seccomp": system_call_filter(),
        },
    }))
}

fn arguments<'a>(plan: &'a ContainerPlan, image: &'a Config) -> Vec<&'a String> {
    let entrypoint = image.entrypoint.iter().filter(|_| !plan.image.replaces_entrypoint);
    entrypoint.chain(if plan.image.arguments.is_empty() { &image.cmd } else { &plan.image.arguments }).collect()
}

fn file_systems(mounts: &str) -> Vec<Value> {
    let sandbox = format!("{mounts}/sandbox");
    let fixed = [
        ("/proc", "proc", "proc", "nosuid,noexec,nodev"),
        ("/dev", "tmpfs", "tmpfs", "nosuid,mode=755,size=64m"),
        ("/dev/pts", "devpts", "devpts", "nosuid,noexec,newinstance,ptmxmode=0666,mode=0620"),
        ("/dev/shm", "tmpfs", "shm", "nosuid,noexec,nodev,mode=1777,size=64m"),
        ("/dev/mqueue", "mqueue", "mqueue", "nosuid,noexec,nodev"),
        // Only a container with a network namespace could mount a sysfs of its own.
        ("/sys", "bind", "/sys", "rbind,rro,nosuid,noexec,nodev"),
        // Instead of all control groups it sees that of its unit, in which programs look for their limits.
        ("/sys/fs", "tmpfs", "tmpfs", "ro,nosuid,noexec,nodev,mode=755,size=4k"),
        ("/sys/fs/cgroup", "cgroup2", "cgroup2", "ro,nosuid,noexec,nodev"),
        (SANDBOX, "bind", &sandbox, "bind,nosuid,nodev"),
    ];
    let network = NETWORK_FILES.iter().filter(|path| Path::new(path).exists()).map(|path| (*path, "bind", *path, "bind,ro"));
    let describe = |(destination, kind, source, options): (&str, &str, &str, &str)| {
        let options: Vec<&str> = options.split(',').collect();
        json!({ "destination": destination, "type": kind, "source": source, "options": options })
    };
    fixed.into_iter().chain(network).map(describe).collect()
}

/// Denies new user namespaces, as `RestrictNamespaces=` does for other tasks. The other kinds need `CAP_SYS_ADMIN`.
fn system_call_filter() -> Value {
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
            { "names": DENIED_CALLS, "action": "SCMP_ACT_ERRNO" },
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
        let own = json!({ "source": { "reference": "a" }, "arguments": arguments, "replaces_entrypoint": replaces_entrypoint });
        let plan = serde_json::from_value(json!({ "task": "a.1", "image": own, "env": { "B": "task" } })).unwrap();
        let user = User { uid, gid: 0, additional_gids: Vec::new(), home: "/home/a".into() };
        Ok(config(&plan, &serde_json::from_value(image).unwrap(), &user, &Settings::default(), "/m")?["process"].take())
    }

    #[test]
    fn the_program_follows_the_rules_of_docker() {
        let image = json!({ "entrypoint": ["entry"], "cmd": ["default"] });
        for (arguments, replaces_entrypoint, expect) in
            [(&[][..], false, &["entry", "default"][..]), (&["own"], false, &["entry", "own"]), (&["sh"], true, &["sh"])]
        {
            assert_eq!(process(arguments, replaces_entrypoint, image.clone(), 0).unwrap()["args"], json!(expect));
        }
        assert!(process(&[], false, json!({}), 0).unwrap_err().to_string().contains("names no program"));
    }

    #[test]
    fn variables_of_the_task_replace_those_of_the_image() {
        let process = process(&["a"], false, json!({ "env": ["A=x=y", "B=image", "PATH=/opt", "HOSTNAME=h"] }), 0).unwrap();
        assert_eq!(process["env"], json!(["A=x=y", "B=task", "HOME=/home/a", "HOSTNAME=h", "PATH=/opt"]));
    }

    #[test]
    fn a_user_outside_the_range_of_ids_is_rejected() {
        assert!(process(&["a"], false, json!({}), 65_535).is_ok());
        assert!(process(&["a"], false, json!({}), 65_536).is_err());
    }
}
