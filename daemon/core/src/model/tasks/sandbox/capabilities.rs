//! The capabilities of tasks.

/// Capabilities that a task may have, with their numbers (capabilities(7)). Except for [`CAPABILITIES_OF_ITS_OWN`] the
/// node must allow them; the comments say what they would permit.
pub(super) const CAPABILITIES: &[(&str, u32)] = &[
    ("CAP_CHOWN", 0),        // makes any file its own
    ("CAP_DAC_OVERRIDE", 1), // reads and writes any file
    ("CAP_FOWNER", 3),       // changes the permissions of any file
    ("CAP_FSETID", 4),       // keeps the set-user-id bit of what it writes
    ("CAP_KILL", 5),         // ends any process, the node's services included
    ("CAP_SETGID", 6),       // becomes any group
    ("CAP_SETUID", 7),       // becomes any user, and so enters every process that has no capabilities
    ("CAP_SETPCAP", 8),      // hands capabilities on
    ("CAP_NET_BIND_SERVICE", 10),
    ("CAP_NET_BROADCAST", 11),
    ("CAP_NET_ADMIN", 12), // changes the node's addresses, routes and firewall
    ("CAP_NET_RAW", 13),   // reads and forges the traffic of others: tasks share the node's network
    ("CAP_IPC_LOCK", 14),
    ("CAP_IPC_OWNER", 15),    // reads and writes the shared memory of others
    ("CAP_SYS_CHROOT", 18),   // changes what set-user-id programs take for the system's files
    ("CAP_SYS_NICE", 23),     // takes processor time from others
    ("CAP_SYS_RESOURCE", 24), // lifts limits
    ("CAP_LEASE", 28),        // delays others that open a file
    ("CAP_AUDIT_WRITE", 29),  // forges entries of the audit log
    ("CAP_SETFCAP", 31),      // gives programs capabilities
];

/// Capabilities that only affect the task itself: low ports, and locked memory within its limit.
pub(super) const CAPABILITIES_OF_ITS_OWN: &str = "CAP_NET_BIND_SERVICE CAP_NET_BROADCAST CAP_IPC_LOCK";

/// The mask of CAP_SYS_TTY_CONFIG, which no task can have. drover gives it to its own units of root, because `/proc` opens the environment and
/// the files of a process to each task of root that has all capabilities of that process.
pub const GUARD_CAPABILITY: u64 = 1 << 26;

/// Capabilities that no task may have, with their numbers and the reason.
const CAPABILITIES_REFUSED: &[(&str, u32, &str)] = &[
    ("CAP_DAC_READ_SEARCH", 2, "opens any file by its number, past every mount of the sandbox"),
    ("CAP_LINUX_IMMUTABLE", 9, "makes files that nobody can remove"),
    ("CAP_SYS_MODULE", 16, "loads code into the kernel"),
    ("CAP_SYS_RAWIO", 17, "writes memory and disks directly"),
    ("CAP_SYS_PTRACE", 19, "takes over other processes"),
    ("CAP_SYS_PACCT", 20, "writes the accounts of all processes"),
    ("CAP_SYS_ADMIN", 21, "mounts file systems and so undoes the sandbox"),
    ("CAP_SYS_BOOT", 22, "reboots the node"),
    ("CAP_SYS_TIME", 25, "sets the clock of the node"),
    ("CAP_SYS_TTY_CONFIG", 26, "takes over the node's terminals"),
    ("CAP_MKNOD", 27, "makes the devices of the node's disks"),
    ("CAP_AUDIT_CONTROL", 30, "switches the audit log off"),
    ("CAP_AUDIT_READ", 37, "reads the audit log"),
    ("CAP_MAC_OVERRIDE", 32, "passes by the node's security policy"),
    ("CAP_MAC_ADMIN", 33, "changes the node's security policy"),
    ("CAP_SYSLOG", 34, "reads the addresses of the kernel"),
    ("CAP_WAKE_ALARM", 35, "wakes the node from its sleep"),
    ("CAP_BLOCK_SUSPEND", 36, "keeps the node from its sleep"),
    ("CAP_PERFMON", 38, "watches other processes and the kernel"),
    ("CAP_BPF", 39, "loads code into the kernel"),
    ("CAP_CHECKPOINT_RESTORE", 40, "takes over the ids of other processes"),
];

/// Returns all capabilities that tasks may have, with their numbers.
pub(super) fn capabilities() -> impl Iterator<Item = (&'static str, u32)> {
    CAPABILITIES.iter().copied()
}

/// All capabilities of Linux, with their numbers.
pub fn all_capabilities() -> impl Iterator<Item = (&'static str, u32)> {
    capabilities().chain(CAPABILITIES_REFUSED.iter().map(|(name, number, _)| (*name, *number)))
}

/// Whether it is one of [`CAPABILITIES_OF_ITS_OWN`].
pub(crate) fn is_capability_of_its_own(name: &str) -> bool {
    CAPABILITIES_OF_ITS_OWN.split_whitespace().any(|own| own == name)
}

/// Returns why a task may not have a capability.
pub(super) fn why_no_capability(name: &str) -> String {
    match CAPABILITIES_REFUSED.iter().find(|(refused, ..)| *refused == name) {
        Some((.., why)) => format!("may not name {name}, which {why}: whoever holds it owns the machine"),
        None => format!("must name capabilities as capabilities(7) does, and {name:?} is none"),
    }
}

/// Capabilities of a task that runs as root. They allow it to access all files and to use low ports, and nothing
/// outside its sandbox. CAP_SETUID is missing because it opens `/proc/PID/root`: as the user of another process, the
/// task could enter that process' file system, where nothing is hidden or read-only, and become root there.
pub(super) const CAPABILITIES_KEPT: &str = "CAP_CHOWN CAP_DAC_OVERRIDE CAP_FOWNER CAP_FSETID CAP_KILL CAP_SETGID CAP_SETPCAP \
     CAP_NET_BIND_SERVICE CAP_SYS_CHROOT CAP_AUDIT_WRITE";
