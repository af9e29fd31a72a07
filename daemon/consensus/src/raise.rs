//! Raises the cluster's version. From then on the masters write data of that version, which earlier releases of drover cannot read.
//!
//! Every master has to support the new version, learners too. A master sends its supported version with every response to the leader (see
//! [`wire`](crate::wire)), so the leader waits for one more response of each. No master is added in the meantime. A master that is replaced by
//! an older release just then stops at the entry that raises the version.

use futures_util::future::join_all;
use std::time::Instant;

use drover_core::model::time::Timestamp;
use drover_core::state::{ClusterVersion, Command, supported_version};

use crate::handle::Consensus;
use crate::membership::CHANGE_TIMEOUT;
use crate::peer::LastResponse;
use crate::propose::ProposeError;
use crate::types::Master;
use crate::wire::SupportedVersion;

/// Why the supported version of a master is unknown.
const NO_RESPONSE: &str = "it does not respond, so its supported version is unknown: bring it back, or remove it";
const NO_VERSION: &str = "its release is too old to send the version that it supports: install the newer drover there";

/// Why the version was not raised.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RaiseError {
    /// Only the leader can raise the version.
    #[error("this master does not lead")]
    NotLeader {
        /// The leader, if it is known.
        leader: Option<Master>,
    },
    /// Some masters do not support the version, or do not respond.
    #[error("not every master is known to support version {to}")]
    Unsupported {
        /// The requested version.
        to: u32,
        /// The name of each of these masters, and the reason.
        masters: Vec<(String, String)>,
    },
    /// The version cannot be lowered.
    #[error("the cluster is at version {at}, and there is no way back to {to}")]
    Lower {
        /// The cluster's version.
        at: u32,
        /// The requested version.
        to: u32,
    },
    /// The membership is being changed.
    #[error("a change of the masters is in progress: try again in a moment")]
    Busy,
    /// The command was not applied.
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

impl Consensus {
    /// Raises the cluster's version to `to`, or else to the newest version that any master supports. Returns the new version. Does nothing if
    /// the cluster is at that version already. `by` is the principal who requests it, if there is one.
    pub async fn raise_version(&self, to: Option<u32>, by: Option<&str>, at: Timestamp) -> Result<u32, RaiseError> {
        // No master is added between the check and the raise.
        let lock = tokio::time::timeout(CHANGE_TIMEOUT, self.inner.membership_lock.lock()).await;
        let _lock = lock.map_err(|_| RaiseError::Busy)?;
        self.check_leadership()?;
        let supported = self.supported_versions().await;
        // A master that has lost the leadership sends no requests, so the others had nothing to respond to.
        self.check_leadership()?;
        let newest = supported.iter().filter_map(|(_, supported)| Some(supported.as_ref().ok()?.version)).max();
        let (to, current) = (to.or(newest).unwrap_or_else(supported_version), self.read(|state| state.version.0));
        if to < current {
            return Err(RaiseError::Lower { at: current, to });
        }
        if to == current {
            return Ok(current);
        }
        let masters = without_support(to, supported);
        if !masters.is_empty() {
            return Err(RaiseError::Unsupported { to, masters });
        }
        let raise = Command::RaiseVersion { to: ClusterVersion(to), at };
        self.propose(self.with_principal(by, raise)).await?;
        tracing::info!(version = to, "raised the cluster's version");
        Ok(to)
    }

    fn check_leadership(&self) -> Result<(), RaiseError> {
        let leadership = self.inner.leadership.borrow().clone();
        if leadership.is_me { Ok(()) } else { Err(RaiseError::NotLeader { leader: leadership.leader }) }
    }

    /// The version that each master supports now, or why it is unknown.
    async fn supported_versions(&self) -> Vec<(String, Result<SupportedVersion, &'static str>)> {
        let start = Instant::now();
        let responses = self.members().into_iter().map(|member| async move {
            if member.id == self.inner.local.id {
                return (member.name, Ok(SupportedVersion::current()));
            }
            let response = self.inner.network.response_after(member.id, start);
            let response = tokio::time::timeout(self.inner.settings.peer_timeout(), response).await.ok().flatten();
            (member.name, version_in(response))
        });
        join_all(responses).await
    }
}

/// The supported version in a response.
fn version_in(response: Option<LastResponse>) -> Result<SupportedVersion, &'static str> {
    response.ok_or(NO_RESPONSE)?.supported.ok_or(NO_VERSION)
}

/// The masters that are not known to support version `to`, each with the reason.
fn without_support(to: u32, supported: Vec<(String, Result<SupportedVersion, &'static str>)>) -> Vec<(String, String)> {
    let reason = |supported: Result<SupportedVersion, &'static str>| match supported {
        Ok(supported) if supported.version >= to => None,
        Ok(SupportedVersion { version, release }) => {
            Some(format!("it runs drover {release}, which supports versions up to {version}: install the newer drover there"))
        }
        Err(reason) => Some(reason.to_owned()),
    };
    supported.into_iter().filter_map(|(name, supported)| Some((name, reason(supported)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_master_without_support_is_listed() {
        let version = |version| Ok(SupportedVersion { version, release: "0.9.0".to_owned() });
        let supported = vec![("n1".to_owned(), version(2)), ("n2".to_owned(), version(1)), ("n3".to_owned(), version_in(None))];
        let listed = without_support(2, supported.clone());
        let names: Vec<&str> = listed.iter().map(|(name, _)| name.as_str()).collect();
        assert_eq!(names, ["n2", "n3"]);
        assert!(listed[0].1.contains("drover 0.9.0, which supports versions up to 1"), "{}", listed[0].1);
        assert!(listed[1].1.contains("does not respond"), "{}", listed[1].1);
        assert_eq!(without_support(1, supported).len(), 1);
    }

    #[test]
    fn a_master_that_sends_no_version_is_not_unresponsive() {
        let now = Instant::now();
        let response = LastResponse {
            sent_at: now,
            received_at: now,
            supported: None,
            has_revision_2: false,
            disk: None,
            is_on_reserve: false,
        };
        let listed = without_support(2, vec![("n1".to_owned(), version_in(Some(response)))]);
        assert_eq!(listed, [("n1".to_owned(), NO_VERSION.to_owned())]);
    }
}
