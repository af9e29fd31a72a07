//! Systems: a task that boots NixOS from a store path, with its own systemd (docs/reference/systems.md). It is a container whose
//! [source](crate::model::tasks::image::ImageSource::is_system) is that path. A job can run one of its services.

use crate::model::ids::{AppId, TaskId};
use crate::model::time::Millis;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// The longest boot. The system's own units have timeouts, and a migration among them may take hours.
pub const BOOT_TIMEOUT: Millis = Millis::from_secs(86_400);

/// The directory with the state of a system, including the ids of its users.
pub const STATE_DIRECTORY: &str = "/var";

/// With this variable, a system stays up for a repair when one of its services has failed.
pub const RESCUE_VARIABLE: &str = "SYSTEM_RESCUE";

/// Longest name of a unit, in bytes.
const UNIT_BYTES_MAX: usize = 255;

/// The service that the runs of a job start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    /// As [`service_name`] returns it.
    pub unit: String,
    /// The app that has it. `None`: the job has a system of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app: Option<AppId>,
    /// The instance of that app. The leader sets it at the launch; a definition never has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<TaskId>,
}

/// The whole name of a service, whose suffix may be missing.
///
/// # Errors
/// The rule that it violates.
pub fn service_name(text: &str) -> Result<String, &'static str> {
    const OTHER_KINDS: [&str; 10] =
        ["automount", "device", "mount", "path", "scope", "slice", "socket", "swap", "target", "timer"];
    let stem = text.strip_suffix(".service").unwrap_or(text);
    let unit = format!("{stem}.service");
    let is_valid = stem.starts_with(|first: char| first.is_ascii_alphanumeric())
        && stem.chars().all(|c| c.is_ascii_alphanumeric() || ":_.-@\\".contains(c))
        && !stem.ends_with('@')
        && unit.len() <= UNIT_BYTES_MAX;
    match text.rsplit_once('.') {
        Some((_, kind)) if OTHER_KINDS.contains(&kind) => {
            Err("must be a service: for a timer, name the service that it starts")
        }
        _ if is_valid => Ok(unit),
        _ => Err("must be the name of a service, such as forgejo-dump or backup@daily.service"),
    }
}

/// Whether systemd passes a variable of this name on to services.
pub fn is_variable_name(name: &str) -> bool {
    !name.starts_with(|first: char| first.is_ascii_digit()) && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// The unit of a system that has failed its task, from the message of that task. The reason of [`Condition::Fails`] starts with it.
pub fn failed_unit(message: &str) -> Option<&str> {
    let (first, _) = message.split_once(' ')?;
    let (_, kind) = first.rsplit_once('.')?;
    ["service", "socket", "mount", "path", "timer"].contains(&kind).then_some(first)
}

/// What a system reports as the `STATUS=` text of its unit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Condition {
    /// Its boot waits for these units.
    Waits(String),
    /// This service has failed, and has not run for long since. Its last error may follow its name.
    Recovers(String),
    /// It shuts down for this reason, and its task then fails.
    Fails(String),
    /// It runs. These TCP ports only listen on a loopback address.
    Runs(BTreeSet<u16>),
}

const WAITS: &str = "its system waits for ";
const RECOVERS: &str = "its system restarts ";
const FAILS: &str = "its system fails: ";
const LOOPBACK: &str = "only on loopback: ";

impl Condition {
    /// Reads such a text.
    pub fn parse(text: &str) -> Self {
        if let Some(units) = text.strip_prefix(WAITS) {
            Self::Waits(units.to_owned())
        } else if let Some(unit) = text.strip_prefix(RECOVERS) {
            Self::Recovers(unit.to_owned())
        } else if let Some(reason) = text.strip_prefix(FAILS) {
            Self::Fails(reason.to_owned())
        } else {
            let ports = text.strip_prefix(LOOPBACK).unwrap_or_default().split(", ");
            Self::Runs(ports.filter_map(|port| port.parse().ok()).collect())
        }
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Waits(units) => write!(f, "{WAITS}{units}"),
            Self::Recovers(unit) => write!(f, "{RECOVERS}{unit}"),
            Self::Fails(reason) => write!(f, "{FAILS}{reason}"),
            Self::Runs(ports) if ports.is_empty() => Ok(()),
            Self::Runs(ports) => write!(f, "{LOOPBACK}{}", ports.iter().join(", ")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_names_a_service_with_or_without_its_suffix() {
        for (text, expect) in [("dump", "dump.service"), ("a.b.service", "a.b.service"), ("b@x\\x2dy", "b@x\\x2dy.service")] {
            assert_eq!(service_name(text).as_deref(), Ok(expect));
        }
        for text in ["", ".service", "-H", "a b", "a*", "b@", "dump.timer", "reboot.target", &"a".repeat(248)] {
            assert!(service_name(text).is_err(), "{text}");
        }
    }

    #[test]
    fn only_the_failure_of_a_unit_names_one() {
        let messages =
            ["db.service has failed: FATAL", "its init has exited with status 1: a.service b", "exited with status 1"];
        assert_eq!(messages.map(failed_unit), [Some("db.service"), None, None]);
    }

    #[test]
    fn a_condition_is_read_as_it_was_written() {
        let all = [
            Condition::Waits("a.service, b.service".into()),
            Condition::Recovers("a.service".into()),
            Condition::Fails("a.service keeps crashing".into()),
            Condition::Runs([].into()),
            Condition::Runs([3000, 5432].into()),
        ];
        for condition in all {
            assert_eq!(Condition::parse(&condition.to_string()), condition);
        }
    }
}
