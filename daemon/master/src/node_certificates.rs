//! The leader's side of the certificates of nodes: it records their [pins](drover_core::model::cluster::rotation::Pins), and signs new ones.

use crate::clock;
use drover_consensus::{Consensus, ProposeError};
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::rotation::KeyChange;
use drover_core::state::{ClusterState, Command};
use drover_pki::authority::{has_signed, is_renewal_due, number_of};
use drover_pki::trust::{pin_of, pin_of_pem};
use drover_pki::{Authority, Credentials, PeerIdentity};
use drover_transport::client::error_chain;
use rustls_pki_types::CertificateDer;

/// A node's certificate that TLS has accepted.
#[derive(Debug)]
pub(crate) struct Shown {
    pub(crate) peer: PeerIdentity,
    certificate: CertificateDer<'static>,
    pin: String,
}

/// The command for a change.
pub(crate) fn command(change: KeyChange) -> Command {
    Command::ChangeKeys { change: Box::new(change), at: clock::now() }
}

/// The authority on this master's disk, unless the cluster has a newer one. The error is a sentence.
pub(crate) fn present_authority(consensus: &Consensus, credentials: &Credentials) -> Result<Authority, String> {
    let authority = credentials.load_authority().map_err(|error| error_chain(&error))?;
    match number_of(authority.certificate()) < consensus.read(|state| state.rotation.number()) {
        true => {
            Err(format!("a rotation is in progress: master {} has not stored the new authority yet", credentials.identity.name))
        }
        false => Ok(authority),
    }
}

impl Shown {
    /// `None` if it has no identity.
    pub(crate) fn of(certificate: CertificateDer<'static>) -> Option<Self> {
        Some(Self { peer: PeerIdentity::from_certificate(&certificate).ok()?, pin: pin_of(&certificate)?, certificate })
    }

    pub(crate) fn is_pinned(&self, state: &ClusterState) -> bool {
        state.rotation.has_pin(&self.peer.id, &self.pin)
    }

    /// Whether the state lacks a certificate of the present authority for its node.
    pub(crate) fn is_unrecorded(&self, state: &ClusterState) -> bool {
        state.has(Feature::Rotations) && !state.rotation.is_current(&self.peer.id) && !state.is_revoked(&self.peer.id)
    }

    pub(crate) fn is_signed_by(&self, authority: &[u8]) -> bool {
        has_signed(authority, &self.certificate)
    }

    /// Whether its node may have replaced it because of its age.
    pub(crate) fn may_be_renewed(&self) -> bool {
        is_renewal_due(&self.certificate)
    }

    /// On the leader: pins its key, if it is the first of its node that the present authority has signed.
    pub(crate) async fn record(&self, consensus: &Consensus, credentials: &Credentials) {
        let (own, leads) = (credentials.ca_certificate(), consensus.leadership().borrow().is_me);
        let is_due = |state: &ClusterState| self.is_unrecorded(state) && state.rotation.number() == number_of(&own);
        if leads && consensus.read(is_due) && self.is_signed_by(&own) {
            let change = KeyChange::PinKey { node: self.peer.id.clone(), pin: self.pin.clone(), authority: number_of(&own) };
            if let Err(error) = consensus.propose(command(change)).await {
                tracing::debug!(%error, "the key of {} is not recorded yet", self.peer);
            }
        }
    }

    /// Pins the key of the node's next certificate (PEM), before the node gets that. Otherwise a further rotation could lock it out.
    pub(crate) async fn record_next(&self, consensus: &Consensus, certificate: &str) -> Result<(), ProposeError> {
        if let Some(next) = pin_of_pem(certificate).filter(|_| consensus.read(|state| state.has(Feature::Rotations))) {
            consensus
                .propose(command(KeyChange::RenewKey { node: self.peer.id.clone(), present: self.pin.clone(), next }))
                .await?;
        }
        Ok(())
    }
}
