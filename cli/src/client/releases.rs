//! The rule for masters of other releases. A client supports the masters of its own and of the previous release. With older masters only
//! the commands of an upgrade run, and every failure that the age may have caused says what to upgrade.
//!
//! Masters name their version in a header of each response. Only if that is missing or too low, the client asks for the status, once.

use super::failures::own_code;
use crate::exit::{Exit, Failure};
use drover_api::drover::{MasterRole, SUPPORTS_HEADER, Status};
use hyper::HeaderMap;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::OnceCell;

/// The previous release, and the newest cluster version that it supports.
const PREVIOUS_RELEASE: &str = "0.2.0";
pub(crate) const PREVIOUS_VERSION: u32 = 13;

/// What the client has learned about the release of the masters.
#[derive(Debug, Default)]
pub(super) struct Releases {
    /// Whether the command must not run with a leader that is too old.
    pub(super) is_strict: bool,
    /// Whether a response may have come from a master that is too old.
    pub(super) is_in_doubt: AtomicBool,
    /// The failure, if the leader is too old.
    pub(super) verdict: OnceCell<Option<Failure>>,
}

impl Releases {
    /// Must get the headers of each response.
    pub(super) fn note(&self, headers: &HeaderMap) {
        let supported = headers.get(SUPPORTS_HEADER).and_then(|value| value.to_str().ok()?.parse::<u32>().ok());
        self.is_in_doubt.fetch_or(supported < Some(PREVIOUS_VERSION), Ordering::Relaxed);
    }

    /// Fails if the command is already known to be rejected.
    pub(super) fn check_known(&self) -> Result<(), Failure> {
        self.verdict.get().filter(|_| self.is_strict).cloned().flatten().map_or(Ok(()), Err)
    }
}

/// The failure, if the leader is too old. `is_stale`: the status may be that of a follower, which does not know what the other masters
/// support.
pub(super) fn judge(status: &Status, is_stale: bool) -> Option<Failure> {
    let old = || status.masters.iter().filter(|master| master.knows.map_or(!is_stale, |knows| knows < PREVIOUS_VERSION));
    let leader = old().find(|master| master.role == MasterRole::Leader).filter(|_| status.version < PREVIOUS_VERSION)?;
    let release = leader.release.as_deref().unwrap_or("an earlier release");
    let names: Vec<&str> = old().map(|master| master.name.as_str()).collect();
    let failure = Failure::new(Exit::Failed, "the masters are too old for this client")
        .because(format!(
            "the leader {} runs {release}, and this client needs masters of {PREVIOUS_RELEASE} or later",
            leader.name
        ))
        .remedy(format!("upgrade drover on {}; until then, use the client of that release", names.join(", ")));
    Some(failure.code(own_code::OLD_MASTERS))
}
