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

/// Capabilities that no task may have, with the reason.
const CAPABILITIES_REFUSED: &[(&str, &str)] = &[
    ("CAP_DAC_READ_SEARCH", "opens any file by its number, past every mount of the sandbox"),
    ("CAP_LINUX_IMMUTABLE", "makes files that nobody can remove"),
    ("CAP_SYS_MODULE", "loads code into the kernel"),
    ("CAP_SYS_RAWIO", "writes memory and disks directly"),
    ("CAP_SYS_PTRACE", "takes over other processes"),
    ("CAP_SYS_PACCT", "writes the accounts of all processes"),
    ("CAP_SYS_ADMIN", "mounts file systems and so undoes the sandbox"),
    ("CAP_SYS_BOOT", "reboots the node"),
    ("CAP_SYS_TIME", "sets the clock of the node"),
    ("CAP_SYS_TTY_CONFIG", "takes over the node's terminals"),
    ("CAP_MKNOD", "makes the devices of the node's disks"),
    ("CAP_AUDIT_CONTROL", "switches the audit log off"),
    ("CAP_AUDIT_READ", "reads the audit log"),
    ("CAP_MAC_OVERRIDE", "passes by the node's security policy"),
    ("CAP_MAC_ADMIN", "changes the node's security policy"),
    ("CAP_SYSLOG", "reads the addresses of the kernel"),
    ("CAP_WAKE_ALARM", "wakes the node from its sleep"),
    ("CAP_BLOCK_SUSPEND", "keeps the node from its sleep"),
    ("CAP_PERFMON", "watches other processes and the kernel"),
    ("CAP_BPF", "loads code into the kernel"),
    ("CAP_CHECKPOINT_RESTORE", "takes over the ids of other processes"),
];

/// Returns all capabilities that tasks may have, with their numbers.
pub(super) fn capabilities() -> impl Iterator<Item = (&'static str, u32)> {
    CAPABILITIES.iter().copied()
}

/// The names of all capabilities of Linux.
pub fn all_capabilities() -> impl Iterator<Item = &'static str> {
    capabilities().map(|(name, _)| name).chain(CAPABILITIES_REFUSED.iter().map(|(name, _)| *name))
}

/// Whether it is one of [`CAPABILITIES_OF_ITS_OWN`].
pub(crate) fn is_capability_of_its_own(name: &str) -> bool {
    CAPABILITIES_OF_ITS_OWN.split_whitespace().any(|own| own == name)
}

/// Returns why a task may not have a capability.
pub(super) fn why_no_capability(name: &str) -> String {
    match CAPABILITIES_REFUSED.iter().find(|(refused, _)| *refused == name) {
        Some((_, why)) => format!("may not name {name}, which {why}: whoever holds it owns the machine"),
        None => format!("must name capabilities as capabilities(7) does, and {name:?} is none"),
    }
}

/// Capabilities of a task that runs as root. They allow it to access all files and to use low ports, and nothing
/// outside its sandbox. CAP_SETUID is missing because it opens `/proc/PID/root`: as the user of another process, the
/// task could enter that process' file system, where nothing is hidden or read-only, and become root there.
pub(super) const CAPABILITIES_KEPT: &str = "CAP_CHOWN CAP_DAC_OVERRIDE CAP_FOWNER CAP_FSETID CAP_KILL CAP_SETGID CAP_SETPCAP \
     CAP_NET_BIND_SERVICE CAP_SYS_CHROOT CAP_AUDIT_WRITE";
