//! Warns of a `ca.pem` from before a rotation. It still verifies the masters, but also whoever has stolen its key.

use crate::screen::{ColorChoice, Format, Screen};
use crate::warning::warn;
use drover_pki::PeerIdentity;
use drover_pki::authority::{cluster_of, has_signed};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::{DigitallySignedStruct, Error, SignatureScheme};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use std::path::PathBuf;
use std::sync::{Arc, Once};

/// Accepts exactly what `inner` accepts.
#[derive(Debug)]
pub(crate) struct WarningVerifier {
    pub(crate) inner: Arc<WebPkiServerVerifier>,
    /// The certificates in `file`.
    pub(crate) authorities: Vec<CertificateDer<'static>>,
    pub(crate) file: PathBuf,
}

impl ServerCertVerifier for WarningVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        links: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        static WARNING: Once = Once::new();
        let verified = self.inner.verify_server_cert(leaf, links, name, ocsp, now)?;
        if let Ok(master) = PeerIdentity::from_certificate(leaf)
            && self.authorities.iter().any(|it| cluster_of(it) == Some(master.cluster) && !has_signed(it, leaf))
        {
            let text = format!(
                "{} is from before a rotation, and trusts whoever has the former key; replace it with \
                 /var/lib/droverd/master/pki/ca.pem of a master",
                self.file.display()
            );
            WARNING.call_once(|| warn(&Screen::new(Format::Table, ColorChoice::Never, false), &[text]));
        }
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls12_signature(message, leaf, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.inner.verify_tls13_signature(message, leaf, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.inner.supported_verify_schemes()
    }
}
