//! The unit properties of tasks with an image. Their unit starts a runtime as root, which builds the sandbox. So a definition
//! can only set properties that neither concern the node's files nor take rights from that runtime.

use super::property::{PropertyError, look_up};
use super::value::PropertyValue;
use super::{DEFAULTS, check, check_user};
use itertools::Itertools;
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

/// What to use instead of the properties whose names start like this.
const INSTEAD: &[(&str, &str)] = &[
    (
        "LoadCredential",
        "mount the file of the node as a volume with the mode RO, and allow its path in `volumes` of the node's [agent.tasks]",
    ),
    ("ReadWritePaths", WRITABLE_VOLUME),
    ("StateDirectory", WRITABLE_VOLUME),
    ("WorkingDirectory", "use the parameter workdir"),
];
const WRITABLE_VOLUME: &str = "mount a directory of the node as a volume with the mode RW, and allow it in `writable_volumes` of the node's [agent.tasks]";

/// The [`DEFAULTS`] that the program inherits from its unit. The OCI configuration has the counterparts of the others.
const INHERITED: &[&str] =
    &["IgnoreSIGPIPE", "LimitCORE", "LockPersonality", "RestrictRealtime", "SyslogLevelPrefix", "TasksMax"];

/// Returns all errors in the properties and the user of a definition with an image.
pub fn check_with_image(properties: &BTreeMap<String, String>, user: Option<&str>) -> Vec<PropertyError> {
    let (allowed, others): (BTreeMap<_, _>, BTreeMap<_, _>) =
        properties.clone().into_iter().partition(|(name, _)| ALLOWED.contains(&name.as_str()));
    let why = |name: &str| match INSTEAD.iter().find(|(prefix, _)| name.starts_with(prefix)) {
        Some((_, instead)) => format!("cannot be set for a task with an image: {instead}"),
        None => format!("cannot be set for a task with an image; these can: {}", ALLOWED.join(", ")),
    };
    let mut errors = check(&allowed);
    errors.extend(others.into_keys().map(|property| PropertyError { why: why(&property), property }));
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
    Ok(all.flat_map(|(name, text)| look_up(name, text).expect("they were checked").1).collect_vec())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rejected_property_has_its_alternative() {
        for (name, expect) in [
            ("LoadCredential", "a volume with the mode RO"),
            ("LoadCredentialEncrypted", "a volume with the mode RO"),
            ("StateDirectory", "a volume with the mode RW"),
            ("PrivateTmp", "these can: CPUQuota"),
        ] {
            let errors = check_with_image(&[(name.to_owned(), "a".to_owned())].into(), None);
            assert!(matches!(&errors[..], [error] if error.why.contains(expect)), "{errors:?}");
        }
    }
}
