//! The unit properties that a task may set, and the reasons for rejecting others.

use super::capabilities::CAPABILITIES;
use super::value::Kind;

/// A property that may be set.
pub(super) struct Known {
    /// Name in unit files.
    pub(super) name: &'static str,
    /// Format of the value.
    pub(super) kind: Kind,
    /// The first systemd version that supports it, or 0 for all versions that drover supports.
    pub(super) since: u32,
}

pub(super) fn known(name: &str) -> Option<&'static Known> {
    KNOWN.iter().find(|entry| entry.name == name)
}

const fn entry(name: &'static str, kind: Kind) -> Known {
    Known { name, kind, since: 0 }
}

const fn newer(name: &'static str, kind: Kind, since: u32) -> Known {
    Known { name, kind, since }
}

/// In the order of systemd.exec(5), systemd.resource-control(5), systemd.kill(5), systemd.service(5).
pub(super) const KNOWN: &[Known] = &[
    entry("WorkingDirectory", Kind::Directory),
    entry("AmbientCapabilities", Kind::Capabilities(CAPABILITIES)),
    entry("CapabilityBoundingSet", Kind::Capabilities(CAPABILITIES)),
    entry("NoNewPrivileges", Kind::Bool),
    entry("UMask", Kind::Octal),
    entry("IgnoreSIGPIPE", Kind::Bool),
    entry("KeyringMode", Kind::Word(&["inherit", "private", "shared"])),
    entry("Nice", Kind::Int(0, 19)),
    entry("OOMScoreAdjust", Kind::Int(0, 1000)),
    entry("LimitAS", Kind::LimitBytes),
    entry("LimitCORE", Kind::LimitBytes),
    entry("LimitCPU", Kind::Limit),
    entry("LimitDATA", Kind::LimitBytes),
    entry("LimitFSIZE", Kind::LimitBytes),
    entry("LimitLOCKS", Kind::Limit),
    entry("LimitMEMLOCK", Kind::LimitBytes),
    entry("LimitMSGQUEUE", Kind::LimitBytes),
    entry("LimitNOFILE", Kind::Limit),
    entry("LimitNPROC", Kind::Limit),
    entry("LimitRSS", Kind::LimitBytes),
    entry("LimitSIGPENDING", Kind::Limit),
    entry("LimitSTACK", Kind::LimitBytes),
    entry("ProtectSystem", Kind::BoolOrWord(&["full", "strict"])),
    entry("ProtectHome", Kind::BoolOrWord(&["read-only", "tmpfs"])),
    entry("ProtectProc", Kind::Word(&["noaccess", "invisible", "ptraceable", "default"])),
    entry("ProcSubset", Kind::Word(&["all", "pid"])),
    entry("ReadWritePaths", Kind::Paths),
    entry("ReadOnlyPaths", Kind::Paths),
    entry("InaccessiblePaths", Kind::Paths),
    entry("ExecPaths", Kind::Paths),
    entry("NoExecPaths", Kind::Paths),
    entry("PrivateTmp", Kind::Bool),
    entry("PrivateDevices", Kind::Bool),
    entry("PrivateIPC", Kind::Bool),
    entry("PrivateMounts", Kind::Bool),
    entry("PrivateNetwork", Kind::Bool),
    entry("PrivateUsers", Kind::Bool),
    newer("PrivatePIDs", Kind::BoolOrWord(&[]), 257),
    entry("ProtectClock", Kind::Bool),
    entry("ProtectControlGroups", Kind::Bool),
    entry("ProtectHostname", Kind::Bool),
    entry("ProtectKernelLogs", Kind::Bool),
    entry("ProtectKernelModules", Kind::Bool),
    entry("ProtectKernelTunables", Kind::Bool),
    entry("RestrictAddressFamilies", Kind::Filter(is_address_family)),
    entry("RestrictNamespaces", Kind::Namespaces),
    entry("RestrictRealtime", Kind::Bool),
    entry("RestrictSUIDSGID", Kind::Bool),
    entry("LockPersonality", Kind::Bool),
    entry("MemoryDenyWriteExecute", Kind::Bool),
    entry("RemoveIPC", Kind::Bool),
    newer("MemoryKSM", Kind::Bool, 254),
    entry("SystemCallFilter", Kind::Filter(is_system_call)),
    entry("SystemCallArchitectures", Kind::Words(is_lower_word)),
    entry("LoadCredential", Kind::Credentials),
    entry("LoadCredentialEncrypted", Kind::Credentials),
    entry("StandardOutput", Kind::Word(&["journal", "null"])),
    entry("StandardError", Kind::Word(&["journal", "null"])),
    entry("SyslogIdentifier", Kind::Label),
    entry("SyslogLevelPrefix", Kind::Bool),
    entry("LogLevelMax", Kind::Level),
    entry("LogRateLimitIntervalSec", Kind::Span("LogRateLimitIntervalUSec")),
    entry("LogRateLimitBurst", Kind::ShortCount(1, 1_000_000_000)),
    entry("CPUQuota", Kind::Percent("CPUQuotaPerSecUSec")),
    entry("MemoryHigh", Kind::Bytes),
    entry("MemorySwapMax", Kind::Bytes),
    newer("MemoryZSwapMax", Kind::Bytes, 253),
    entry("TasksMax", Kind::Count(1, 4_194_304)),
    entry("IOWeight", Kind::Count(1, 10_000)),
    entry("DevicePolicy", Kind::Word(&["auto", "closed", "strict"])),
    entry("KillMode", Kind::Word(&["control-group", "mixed"])),
    entry("KillSignal", Kind::Signal),
    entry("SendSIGHUP", Kind::Bool),
    entry("SuccessExitStatus", Kind::Exits),
    entry("TimeoutStartSec", Kind::Span("TimeoutStartUSec")),
    // `exec` is drover's default. For a program that stays in the foreground, the other types are less precise.
    entry("Type", Kind::Word(&["exec", "notify"])),
    entry("NotifyAccess", Kind::Word(&["all", "exec", "main"])),
    entry("WatchdogSec", Kind::Span("WatchdogUSec")),
];

/// Properties that users are likely to try, with the reason for rejecting them. `*` at the end matches any suffix.
pub(super) const REFUSED: &[(&str, &str)] = &[
    ("Exec*", "a task has one program, its command; systemd would run this one in addition"),
    ("User", "use `user` in the app or `runAsUser` in the job instead"),
    ("Group", "a group such as disk or docker is as good as root; the account's own groups apply"),
    ("SupplementaryGroups", "a group such as disk or docker is as good as root; the account's own groups apply"),
    ("DynamicUser", "leave `user` out of the app, or `runAsUser` out of the job, to get a dynamic user"),
    ("PAMName", "a PAM session would move the task out of its slice"),
    ("Slice", "the slice follows from who owns the task; limits for a whole app belong to its slice's own configuration"),
    ("Delegate*", "a task that manages control groups itself escapes its limits"),
    ("DisableControllers", "would lift the limits of the task"),
    ("Root*", "a root of its own could put the task's files in the place of the system's"),
    ("MountImages", "mounts could put the task's files in the place of the system's"),
    ("ExtensionImages", "mounts could put the task's files in the place of the system's"),
    ("ExtensionDirectories", "mounts could put the task's files in the place of the system's"),
    (
        "BindPaths",
        "a mount could put the task's files in the place of the system's; ReadWritePaths opens host directories where they are",
    ),
    (
        "BindReadOnlyPaths",
        "a mount could put the task's files in the place of the system's; the host's files can be read where they are",
    ),
    (
        "TemporaryFileSystem",
        "a mount could put the task's files in the place of the system's; the task has /tmp and its own directory",
    ),
    ("MountFlags", "would let mounts of the task reach the host"),
    ("MountAPIVFS", "only has an effect with a separate root directory, which tasks do not have"),
    (
        "StateDirectory*",
        "systemd would hand any directory of that name to the task. The task has its own, but the next task gets an empty one: for data that must last, name a user and a directory of the node in ReadWritePaths",
    ),
    (
        "RuntimeDirectory*",
        "systemd would hand any directory of that name to the task; each task has its own working directory and /tmp",
    ),
    (
        "CacheDirectory*",
        "systemd would hand any directory of that name to the task; each task has its own working directory and /tmp",
    ),
    ("LogsDirectory*", "systemd would hand any directory of that name to the task; logs go to the journal"),
    ("ConfigurationDirectory*", "systemd would hand any directory of that name to the task"),
    ("Environment*", "use `env` in the app or `environmentVariables` in the job instead"),
    (
        "PassEnvironment",
        "tasks must not see the environment of a node's systemd; use `env` in the app or `environmentVariables` in the job instead",
    ),
    ("UnsetEnvironment", "the app or job defines the complete environment"),
    ("SetCredential*", "every local user can read what is set this way; LoadCredential takes a file of the node"),
    ("ImportCredential*", "would read credentials of the node; LoadCredential names each file"),
    ("StandardInput*", "a task has no input"),
    ("StandardOutputFile*", "systemd opens files as root; write to the journal, or open the file in the program"),
    ("StandardErrorFile*", "systemd opens files as root; write to the journal, or open the file in the program"),
    ("TTY*", "a task has no terminal"),
    ("LogNamespace", "drover and the node's operators would not find the task's journal"),
    ("LogExtraFields", "drover sets the fields of a task's journal entries"),
    ("JoinsNamespaceOf", "would enter another unit's namespaces"),
    ("NetworkNamespacePath", "would enter another unit's namespaces"),
    ("IPCNamespacePath", "would enter another unit's namespaces"),
    ("ExitType", "drover decides when a task has terminated"),
    ("RemainAfterExit", "drover keeps exited units until their exit is recorded"),
    ("CollectMode", "drover keeps exited units until their exit is recorded"),
    ("AddRef", "drover keeps exited units until their exit is recorded"),
    ("Restart*", "the app or job determines what happens after an exit: `backoffSeconds`, `retries`"),
    ("StartLimit*", "the app or job determines what happens after an exit: `backoffSeconds`, `retries`"),
    ("OOMPolicy", "drover could not detect that the kernel killed a part of the task"),
    ("ManagedOOM*", "belongs to the node's operator"),
    ("MemoryMax", "use `mem` or `resourceLimits` in the app or job instead"),
    ("MemoryLow", "would take memory away from other tasks; `mem` is the amount that the task needs"),
    ("MemoryMin", "would take memory away from other tasks; `mem` is the amount that the task needs"),
    ("CPUWeight", "follows from `cpus`"),
    ("CPUShares", "follows from `cpus`"),
    ("StartupCPUWeight", "follows from `cpus`"),
    ("CPUScheduling*", "would take the machine away from other tasks"),
    ("IOScheduling*", "use IOWeight instead"),
    ("RuntimeMaxSec", "use `maxCompletionTime` in the job instead; an app's instances must keep running"),
    ("TimeoutStopSec", "use `taskKillGracePeriodSeconds` in the app or job instead"),
    ("TimeoutSec", "use TimeoutStartSec, and `taskKillGracePeriodSeconds` in the app or job"),
    ("SendSIGKILL", "a task that cannot be killed would block its node permanently"),
    ("FinalKillSignal", "a task that cannot be killed would block its node permanently"),
    ("WatchdogSignal", "a task that misses its watchdog gets SIGABRT, and SIGKILL after its grace period"),
    ("BusName", "a task has no name on the node's bus"),
    ("Sockets", "would tie the task to another unit"),
    ("PIDFile", "a task stays in the foreground"),
    ("FileDescriptorStore*", "PID 1 would hold what the task opened"),
    ("OpenFile", "systemd opens files as root"),
    ("On*", "would start another unit"),
    ("Wants*", "would start another unit"),
    ("Require*", "would start another unit"),
    ("Requisite", "would tie the task to another unit"),
    ("BindsTo", "would tie the task to another unit"),
    ("PartOf", "would tie the task to another unit"),
    ("Upholds", "would start another unit"),
    ("Conflicts", "would stop another unit"),
    ("Propagates*", "would stop another unit"),
    ("StopPropagatedFrom", "would tie the task to another unit"),
    ("Before", "would tie the node's boot to the task"),
    ("After", "would tie the task to another unit"),
    ("DefaultDependencies", "the task must stop before its node shuts down"),
    ("Condition*", "whether and where a task runs is the master's decision: use constraints"),
    ("Assert*", "whether and where a task runs is the master's decision: use constraints"),
    ("SuccessAction", "would reboot or switch off the node"),
    ("FailureAction", "would reboot or switch off the node"),
    ("JobTimeout*", "would reboot or switch off the node"),
    ("DeviceAllow", "use `devices` in the app or job, and [agent.devices] on the node"),
    ("BPFProgram", "runs code in the node's kernel"),
    ("NFTSet", "belongs to the node's operator"),
    ("SecureBits", "is only useful to regain privileges"),
    ("SELinuxContext", "belongs to the node's operator"),
    ("AppArmorProfile", "belongs to the node's operator"),
    ("SmackProcessLabel", "belongs to the node's operator"),
    ("Description", "follows from who owns the task"),
];

fn is_address_family(word: &str) -> bool {
    word.strip_prefix("AF_")
        .is_some_and(|name| !name.is_empty() && name.bytes().all(|b| b.is_ascii_uppercase() || b.is_ascii_digit()))
}

fn is_system_call(word: &str) -> bool {
    let name = word.split(':').next().unwrap_or(word);
    let name = name.strip_prefix('@').unwrap_or(name);
    !name.is_empty() && name.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'_' || b == b'-')
}

fn is_lower_word(word: &str) -> bool {
    word.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
}
