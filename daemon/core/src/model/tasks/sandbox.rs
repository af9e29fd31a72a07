//! The sandbox of tasks, and the unit properties that a definition may set.
//!
//! Every task starts with [`DEFAULTS`]. The `properties` of an app or job override them, in the syntax of unit files
//! (`ProtectHome=read-only`, `LimitNOFILE=65536`). Only listed properties are allowed. Those that would move a task out
//! of its slice, run another program or change its user are rejected with a reason (`table`).
//!
//! [`check`] validates definitions, [`resolve`] computes the properties of a unit; both use the same table.
//! [`privileges()`] returns what only some nodes allow.

mod capabilities;
mod credentials;
mod executable;
mod hidden;
mod image;
mod paths;
mod privileges;
mod property;
mod table;
mod value;

pub(crate) use capabilities::is_capability_of_its_own;
pub use capabilities::{GUARD_CAPABILITY, all_capabilities};
pub use credentials::check_credential_path;
pub(crate) use executable::allow_execution;
pub(crate) use hidden::add as append;
pub use hidden::{KEPT_OF_SYSTEMD, NOTIFY_SOCKET, hide};
pub use image::check_with_image;
pub(crate) use image::resolve_with_image;
pub use paths::{OF_DROVER, SERVICES};
pub(crate) use paths::{OF_SERVERS, in_run, plain as plain_path};
pub use privileges::privileges;
pub use property::{PropertyError, credentials, may_notify, notifies_ready};
pub(crate) use property::{stack_limit, start_timeout};
pub use value::{PropertyValue, parse_signal};
pub(crate) use value::{parse_bool, signal_name};

use itertools::Itertools;
use property::look_up;
use std::collections::BTreeMap;
use table::known;

/// The systemd service manager that runs the tasks of a node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Manager {
    /// PID 1.
    #[default]
    System,
    /// A user's service manager. It cannot switch users, mount file systems or hide devices.
    User,
}

/// Properties of every task unless its definition overrides them: `(property, value, whether a user's service manager
/// supports it)`.
///
/// systemd's own defaults are meant for daemons. Where they would surprise users who first tried a program in a shell,
/// the shell's behaviour applies: a writer exits with its reader (`IgnoreSIGPIPE=`), a crash leaves no core file in the
/// task's directory (`LimitCORE=`), and lines are logged unchanged (`SyslogLevelPrefix=` would treat `<3>` as a
/// priority). docs/reference/tasks.md has the complete list.
///
/// Ordinary services (an interpreter, a JVM, a web server) run unchanged with these values. Not included: a system call
/// filter and `MemoryDenyWriteExecute=` (they break just-in-time compilers), `RestrictAddressFamilies=` (programs query
/// their addresses over netlink), `PrivateNetwork=` (tasks serve on host ports) and `PrivateUsers=` (hides the owners
/// of files).
pub const DEFAULTS: &[(&str, &str, bool)] = &[
    ("CapabilityBoundingSet", capabilities::CAPABILITIES_KEPT, false),
    ("IgnoreSIGPIPE", "no", true),
    ("LimitCORE", "0:infinity", true),
    ("LockPersonality", "yes", true),
    ("NoNewPrivileges", "yes", true),
    ("PrivateDevices", "yes", false),
    ("PrivateTmp", "yes", false),
    ("ProtectClock", "yes", false),
    ("ProtectControlGroups", "yes", false),
    ("ProtectHome", "yes", false),
    ("ProtectHostname", "yes", false),
    ("ProtectKernelLogs", "yes", false),
    ("ProtectKernelModules", "yes", false),
    ("ProtectKernelTunables", "yes", false),
    ("ProtectProc", "invisible", false),
    ("ProtectSystem", "strict", false),
    ("RemoveIPC", "yes", false),
    ("RestrictNamespaces", "yes", true),
    ("RestrictRealtime", "yes", true),
    ("RestrictSUIDSGID", "yes", true),
    ("SyslogLevelPrefix", "no", true),
    ("TasksMax", "4096", true),
];

/// Differences from [`DEFAULTS`] for a task with a named account. Such a task needs the node's own files: a backup that
/// found empty directories would succeed. The account's permissions still apply.
const DEFAULTS_OF_NAMED_USER: &[(&str, &str)] = &[("ProtectHome", "read-only")];

/// Properties that a dynamic user always has (`DynamicUser=` in systemd.exec(5)). Without a named user, turning them
/// off has no effect and is rejected.
const FIXED_BY_DYNAMIC_USER: &[&str] =
    &["NoNewPrivileges", "PrivateTmp", "ProtectHome", "ProtectSystem", "RemoveIPC", "RestrictSUIDSGID"];

/// Returns all errors in the properties of a definition: unknown and disallowed ones, and invalid values.
pub fn check(properties: &BTreeMap<String, String>) -> Vec<PropertyError> {
    properties.iter().filter_map(|(name, text)| look_up(name, text).err()).collect_vec()
}

/// Like [`check`], and also finds properties that have no effect without a named user.
pub fn check_with_user(properties: &BTreeMap<String, String>, user: Option<&str>) -> Vec<PropertyError> {
    let mut errors = check(properties);
    errors.extend(user.and_then(check_user));
    if user.is_none() {
        errors.extend(properties.iter().filter(|(name, text)| has_no_effect(name, text)).map(|(name, text)| PropertyError {
            property: name.clone(),
            why: format!("{text} has no effect on a task that runs as a dynamic user: name a user, or leave the property out"),
        }));
    }
    errors
}

/// Properties that enable notifications of a task to systemd (sd_notify(3)).
pub(crate) const NOTIFYING: &[&str] = &["NotifyAccess", "Type", "WatchdogSec"];

/// Like [`check_with_user`], for a job.
pub fn check_of_job(properties: &BTreeMap<String, String>, user: Option<&str>) -> Vec<PropertyError> {
    let mut errors = check_with_user(properties, user);
    let of_apps = NOTIFYING.iter().filter(|name| properties.contains_key(**name));
    // `EXTEND_TIMEOUT_USEC=` also extends `RuntimeMaxSec=`.
    let why = "is for apps: a job that systemd listens to could put off the end of its `maxCompletionTime` for ever";
    errors.extend(of_apps.map(|name| PropertyError { property: (*name).to_owned(), why: why.into() }));
    errors
}

/// Returns all errors in an environment. Everything that the kernel can pass to a program is allowed.
pub fn check_env<'a>(env: impl IntoIterator<Item = (&'a str, &'a str)>) -> Vec<PropertyError> {
    let error = |name: &str, why: &str| Some(PropertyError { property: name.to_owned(), why: why.to_owned() });
    let one = |(name, value): (&str, &str)| {
        if name.is_empty() {
            error(name, "a variable's name must not be empty")
        } else if name.contains(['=', '\0']) {
            error(name, "a variable's name must contain neither '=' nor a null character")
        } else if value.contains('\0') {
            error(name, "a variable's value must not contain a null character")
        } else if name.len() + value.len() + 2 > ENV_STRING_BYTES_MAX {
            error(name, "a variable must have less than 128 KiB, name included: the kernel takes no longer ones")
        } else {
            None
        }
    };
    env.into_iter().filter_map(one).collect_vec()
}

/// Linux' `MAX_ARG_STRLEN`, including the terminating null byte.
const ENV_STRING_BYTES_MAX: usize = 128 * 1024;

/// Whether the properties give the unit a network with only a loopback interface.
pub fn has_private_network(properties: &BTreeMap<String, String>) -> bool {
    properties.get("PrivateNetwork").is_some_and(|text| value::parse_bool(text.trim()) == Some(true))
}

/// The oldest systemd that supports all `properties`. Unknown ones are ignored; [`check`] reports them.
pub fn systemd_needed(properties: &BTreeMap<String, String>) -> u32 {
    properties.keys().filter_map(|name| known(name)).map(|known| known.since).max().unwrap_or(0)
}

/// Returns the sandbox properties of a task on a node, in D-Bus format: the defaults, overridden by the definition.
///
/// # Errors
/// All errors of [`check_with_user`], and properties that this node's systemd does not support.
pub fn resolve(
    properties: &BTreeMap<String, String>,
    user: Option<&str>,
    manager: Manager,
    systemd: u32,
) -> Result<Vec<(String, PropertyValue)>, Vec<PropertyError>> {
    let is_dynamic = user.is_none() && manager == Manager::System;
    let mut errors =
        if is_dynamic { check_with_user(properties, None) } else { check_with_user(properties, user.or(Some("root"))) };
    if manager == Manager::User
        && let Some(user) = user
    {
        errors.push(PropertyError {
            property: "user".into(),
            why: format!("this node runs tasks under a user's own systemd, which cannot start them as {user}"),
        });
    }
    let mut resolved: BTreeMap<String, PropertyValue> = BTreeMap::new();
    if is_dynamic {
        resolved.insert("DynamicUser".into(), PropertyValue::Bool(true));
    }
    let defaults = DEFAULTS
        .iter()
        .filter(|(name, _, in_user)| !properties.contains_key(*name) && (manager == Manager::System || *in_user));
    for (name, text, _) in defaults {
        let of_named_user = DEFAULTS_OF_NAMED_USER.iter().find(|(other, _)| user.is_some() && other == name);
        let text = of_named_user.map_or(*text, |(_, text)| *text);
        resolved.extend(look_up(name, text).expect("drover's own defaults are well formed").1);
    }
    for (name, text) in properties {
        let Ok((entry, values)) = look_up(name, text) else { continue };
        if entry.since > systemd {
            errors.push(PropertyError {
                property: name.clone(),
                why: format!("needs systemd {}; this node has {systemd}", entry.since),
            });
        }
        resolved.extend(values);
    }
    keep_capabilities(&mut resolved, properties, user);
    if errors.is_empty() { Ok(resolved.into_iter().collect()) } else { Err(errors) }
}

/// Keeps the default sandbox from taking away capabilities that the definition asks for. systemd would do that silently.
fn keep_capabilities(resolved: &mut BTreeMap<String, PropertyValue>, asked: &BTreeMap<String, String>, user: Option<&str>) {
    const AMBIENT: &str = "AmbientCapabilities";
    const BOUNDING: &str = "CapabilityBoundingSet";
    const CAP_SETUID: u64 = 1 << 7;
    let Some(&PropertyValue::U64(bounding)) = resolved.get(BOUNDING) else { return };
    let ambient = if let Some(&PropertyValue::U64(mask)) = resolved.get(AMBIENT) { mask } else { 0 };
    if !asked.contains_key(BOUNDING) {
        resolved.insert(BOUNDING.into(), PropertyValue::U64(bounding | ambient));
    } else if matches!(user, Some("root" | "0")) && bounding & CAP_SETUID != 0 {
        // With `User=` and a filter of system calls, systemd 257 drops this one unless it is ambient, and `NoNewPrivileges=`
        // keeps root from regaining it. The kernel clears the ambient set when the program changes to another user.
        resolved.insert(AMBIENT.into(), PropertyValue::U64(ambient | CAP_SETUID));
    }
}

/// All capabilities that a task may have if its node allows them.
pub fn capabilities() -> impl Iterator<Item = &'static str> {
    capabilities::capabilities().map(|(name, _)| name)
}

/// Checks the name of a capability.
///
/// # Errors
/// Why no task may have it, or that it does not exist.
pub fn check_capability(name: &str) -> Result<(), String> {
    if capabilities().any(|known| known == name) { Ok(()) } else { Err(capabilities::why_no_capability(name)) }
}

fn has_no_effect(name: &str, text: &str) -> bool {
    FIXED_BY_DYNAMIC_USER.contains(&name) && value::parse_bool(text.trim()) == Some(false)
}

/// Returns an error if the name of an account is invalid.
pub fn check_user(user: &str) -> Option<PropertyError> {
    // Stricter than systemd (https://systemd.io/USER_NAMES). Numbers are allowed, because an account may have no name.
    let good = user.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-.".contains(&b))
        && user.bytes().next().is_some_and(|b| b.is_ascii_alphanumeric() || b == b'_')
        && user.len() <= 31;
    (!good).then(|| PropertyError {
        property: "user".into(),
        why: format!("must be an account's name or number: letters, digits, '_', '.' and '-', at most 31; {user:?} is not"),
    })
}

#[cfg(test)]
mod tests;
