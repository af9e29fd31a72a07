//! The leader's side of the certificates of nodes: it records their [pins](drover_core::model::rotation::Pins), and signs new ones.

use crate::clock;
use drover_consensus::{Consensus, ProposeError};
use drover_core::model::feature::Feature;
use drover_core::model::rotation::KeyChange;
use drover_core::state::{ClusterState, Command};
use drover_pki::authority::{has_signed, number_of};
use drover_pki::client::error_chain;
use drover_pki::trust::{pin_of, pin_of_pem};
use drover_pki::{Authority, Credentials, PeerIdentity};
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
        true => Err(format!("master {} has not stored the new authority yet", credentials.identity.name)),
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

    /// Whether the state lacks its key, or a certificate of the present authority for its node.
    pub(crate) fn is_unrecorded(&self, state: &ClusterState) -> bool {
        let is_recorded = self.is_pinned(state) && state.rotation.is_current(&self.peer.id);
        state.has(Feature::Rotations) && !is_recorded && !state.is_revoked(&self.peer.id)
    }

    pub(crate) fn is_signed_by(&self, authority: &[u8]) -> bool {
        has_signed(authority, &self.certificate)
    }

    /// Pins its key, if this master's authority has signed it.
    pub(crate) async fn record(&self, consensus: &Consensus, credentials: &Credentials) -> Result<(), ProposeError> {
        let own = credentials.ca_certificate();
        if consensus.read(|state| self.is_unrecorded(state)) && self.is_signed_by(&own) {
            let change = KeyChange::PinKey { node: self.peer.id.clone(), pin: self.pin.clone(), authority: number_of(&own) };
            consensus.propose(command(change)).await?;
        }
        Ok(())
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
