//! The cluster version: the format of the replicated log and of snapshots. It allows masters of two releases to run together
//! during an upgrade.
//!
//! ```text
//! all masters support 1 ── upgrade one master after another ──▶ all support 2, the cluster version is 1
//!          ▲                                                          │                │
//!          └───────────────────── downgrade ◀─────────────────────────┘                │ RaiseVersion
//!                                                                                      ▼
//!                                             the cluster version is 2: masters that support only 1 stop
//! ```
//!
//! Masters write the log and snapshots in the format of the *cluster's* version, even if they support a newer one. Until an
//! operator raises the version, each master can therefore be replaced by the previous release.
//!
//! To add a command or a replicated field: add a [`Feature`], name the commands that need it in `state/features.rs`, and omit the field while it
//! is not set (`skip_serializing_if`, `default`). `apply` may set it only if the cluster has the feature.

use crate::model::cluster::feature::Feature;
use serde::{Deserialize, Serialize};
use std::sync::atomic::{AtomicBool, Ordering};

/// The newest cluster version that this release supports. It also reads all older ones.
pub const STATE_VERSION: u32 = 14;

/// Whether this process plays the next release.
static IS_NEXT_RELEASE: AtomicBool = AtomicBool::new(false);

/// Makes this process play the next release, for tests of upgrades: it supports one more version than its own release. To be called when
/// the process starts, because the versions that a process supports never change.
pub fn play_next_release() {
    IS_NEXT_RELEASE.store(true, Ordering::Relaxed);
}

/// The newest cluster version that this process supports: that of its release, or one more if it plays the next one.
pub fn supported_version() -> u32 {
    STATE_VERSION + u32::from(IS_NEXT_RELEASE.load(Ordering::Relaxed))
}

/// The version in whose format a cluster's masters write the log and snapshots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterVersion(pub u32);

impl ClusterVersion {
    /// That of a new cluster.
    pub const NEWEST: Self = Self(STATE_VERSION);

    /// Whether a cluster of this version has a feature.
    pub fn has(self, feature: Feature) -> bool {
        self.0 >= feature.version()
    }
}

impl Default for ClusterVersion {
    /// The version of a log before its first `RaiseVersion`, and of a snapshot without a version. The first leader of a new
    /// cluster immediately raises it to the newest.
    fn default() -> Self {
        Self(1)
    }
}

/// A log entry or a snapshot has a version that this build does not support.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "cluster version {0} is needed, and this drover supports versions up to {supported}: install the newer drover that the \
         other masters run (`drover masters list` shows it)",
    supported = supported_version()
)]
pub struct TooNew(pub u32);

/// Checks that this process supports a version.
///
/// # Errors
/// [`TooNew`] if it does not.
pub fn check_supported(version: u32) -> Result<(), TooNew> {
    if version > supported_version() { Err(TooNew(version)) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::event::{Event, EventKind};
    use crate::model::time::Timestamp;
    use crate::state::{Applied, ClusterState, Command, Rejection};

    fn raise(to: u32) -> Command {
        Command::RaiseVersion { to: ClusterVersion(to), at: Timestamp(5) }
    }

    #[test]
    fn the_version_only_increases_and_each_increase_is_an_event() {
        let mut state = ClusterState::default();
        assert_eq!(state.version, ClusterVersion(1));
        assert_eq!(state.version_after(&[raise(3), raise(2)]), ClusterVersion(3));
        for (to, is_applied, then) in [(1, false, 1), (0, false, 1), (3, true, 3), (3, false, 3), (2, false, 3), (4, true, 4)] {
            assert_eq!(state.version_after(&[raise(to)]).0, then, "to {to}, predicted");
            let Applied { result, events } = state.apply(&raise(to));
            assert_eq!((result.is_ok(), state.version.0), (is_applied, then), "to {to}");
            let raised = Event { at: Timestamp(5), by: None, kind: EventKind::VersionRaised(to) };
            assert_eq!(events, if is_applied { vec![raised] } else { vec![] });
            assert!(matches!(result, Ok(()) | Err(Rejection::Stale(_))));
        }
    }

    #[test]
    fn a_state_without_a_version_has_version_1() {
        let mut state = serde_json::to_value(ClusterState::default()).unwrap();
        assert_eq!(state["version"], 1);
        state.as_object_mut().unwrap().remove("version");
        assert_eq!(serde_json::from_value::<ClusterState>(state).unwrap(), ClusterState::default());
    }

    #[test]
    fn a_command_needs_a_version_that_supports_it() {
        let command = Command::RecoverCluster { lost: Vec::new(), at: Timestamp(0) };
        let state_at = |version| ClusterState { version: ClusterVersion(version), ..ClusterState::default() };
        assert!(state_at(3).supports(&command) && state_at(STATE_VERSION).supports(&command));
        assert!(!state_at(2).supports(&command));
    }

    #[test]
    fn a_build_supports_all_versions_up_to_its_own() {
        assert_eq!(check_supported(1), Ok(()));
        assert_eq!(check_supported(STATE_VERSION), Ok(()));
        let error = check_supported(STATE_VERSION + 1).unwrap_err().to_string();
        assert!(error.contains("install the newer drover"), "{error}");
    }
}
