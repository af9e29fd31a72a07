//! Which certificates a node accepts.
//!
//! The key of a former authority may be stolen, so its signature counts for nothing. A node that has no new certificate yet is recognised
//! by its own key instead, which the masters have *pinned* before.

use crate::identity::PeerIdentity;
use crate::{authority, sha256_hex};
use rustls::RootCertStore;
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::ClientCertVerifier;
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use std::collections::BTreeSet;
use std::sync::Arc;
use x509_parser::prelude::{FromDer, X509Certificate};

/// An authority with its successors, and the exceptions.
#[derive(Debug)]
pub(crate) struct Trust {
    /// The [number](authority::number_of) of the authority.
    pub(crate) number: u32,
    pub(crate) roots: Arc<RootCertStore>,
    pub(crate) of_clients: Arc<dyn ClientCertVerifier>,
    pins: BTreeSet<String>,
}

impl Trust {
    /// `None` unless the text has the certificate of an authority.
    pub(crate) fn new(authority_pem: &str, pins: BTreeSet<String>) -> Option<Self> {
        let certificate = CertificateDer::from_pem_slice(authority_pem.as_bytes()).ok()?;
        let (number, mut roots) = (authority::number_of(&certificate), RootCertStore::empty());
        roots.add(certificate).ok()?;
        let roots = Arc::new(roots);
        Some(Self { number, of_clients: WebPkiClientVerifier::builder(Arc::clone(&roots)).build().ok()?, roots, pins })
    }

    /// Whether a certificate (DER) counts whoever has signed it. The handshake proves that the peer has its key.
    pub(crate) fn is_pinned(&self, certificate: &[u8]) -> bool {
        !self.pins.is_empty() && pin_of(certificate).is_some_and(|pin| self.pins.contains(&pin))
    }
}

/// The hash of the identity and the key in a node's certificate (DER). It is replicated, so it must not change.
pub fn pin_of(certificate: &[u8]) -> Option<String> {
    let (peer, (_, parsed)) = (PeerIdentity::from_certificate(certificate).ok()?, X509Certificate::from_der(certificate).ok()?);
    Some(sha256_hex(format!("{} {} {}", sha256_hex(parsed.public_key().raw), peer.uri(), peer.name).as_bytes()))
}

/// The same for PEM.
pub fn pin_of_pem(certificate: &str) -> Option<String> {
    pin_of(&CertificateDer::from_pem_slice(certificate.as_bytes()).ok()?)
}
