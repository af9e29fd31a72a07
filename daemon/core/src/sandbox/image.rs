//! The unit properties of tasks with an image. Their unit starts a runtime as root, which builds the sandbox. So a definition
//! can only set properties that neither concern the node's files nor take rights from that runtime.

use super::property::{PropertyError, look_up};
use super::value::PropertyValue;
use super::{DEFAULTS, check, check_user};
use std::collections::BTreeMap;

/// The properties that a task with an image may set.
const ALLOWED: &[&str] = &[
    "CPUQuota",
    "IOWeight",
    "KillSignal",
    "LimitCORE",
    "LimitMEMLOCK",
    "LimitNOFILE",
    "LimitSTACK",
    "LogLevelMax",
    "LogRateLimitBurst",
    "LogRateLimitIntervalSec",
    "MemoryHigh",
    "MemorySwapMax",
    "Nice",
    "OOMScoreAdjust",
    "SuccessExitStatus",
    "SyslogIdentifier",
    "SyslogLevelPrefix",
    "TasksMax",
];

/// The [`DEFAULTS`] that the program inherits from its unit. The OCI configuration has the counterparts of the others.
const INHERITED: &[&str] =
    &["IgnoreSIGPIPE", "LimitCORE", "LockPersonality", "RestrictRealtime", "SyslogLevelPrefix", "TasksMax"];

/// Returns all errors in the properties and the user of a definition with an image.
pub fn check_with_image(properties: &BTreeMap<String, String>, user: Option<&str>) -> Vec<PropertyError> {
    let (allowed, others): (BTreeMap<_, _>, BTreeMap<_, _>) =
        properties.clone().into_iter().partition(|(name, _)| ALLOWED.contains(&name.as_str()));
    let why = || format!("cannot be set for a task with an image; these can: {}", ALLOWED.join(", "));
    let mut errors = check(&allowed);
    errors.extend(others.into_keys().map(|property| PropertyError { property, why: why() }));
    errors.extend(user.and_then(|user| user.splitn(2, ':').find_map(check_user)));
    errors
}

/// Like [`resolve`](super::resolve), for a task with an image.
pub(crate) fn resolve_with_image(
    properties: &BTreeMap<String, String>,
    user: Option<&str>,
) -> Result<Vec<(String, PropertyValue)>, Vec<PropertyError>> {
    let errors = check_with_image(properties, user);
    if !errors.is_empty() {
        return Err(errors);
    }
    let defaults = DEFAULTS.iter().filter(|(name, ..)| INHERITED.contains(name)).map(|(name, text, _)| (*name, *text));
    let all = defaults.chain(properties.iter().map(|(name, text)| (name.as_str(), text.as_str())));
    Ok(all.flat_map(|(name, text)| look_up(name, text).expect("they were checked").1).collect())
}
