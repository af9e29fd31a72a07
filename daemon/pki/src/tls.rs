//! TLS configurations of the cluster: version 1.3, usually HTTP/2, and certificates of the cluster's own authority.
//!
//! A server accepts connections without a certificate, because joining nodes do not have one yet, and rejects certificates of
//! other authorities. Each request is authorized by the peer's [`PeerIdentity`]. A client verifies that the server is a master
//! of its own cluster and, if required, a specific one.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, RootCertStore, ServerConfig, SignatureScheme,
};
use rustls_pki_types::pem::{self, PemObject};
use rustls_pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};

use crate::identity::{PeerIdentity, Role};
use crate::trust::pin_of;
use crate::{Credentials, JoinToken, authority};

/// Application protocol of the requests of nodes.
const ALPN: &[u8] = b"h2";

/// What a client gets whose bytes an agent forwards. Each is an application protocol, which masters of earlier releases reject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ForwardedApi {
    /// The API of the masters.
    Masters,
    /// The API that this agent would have in Mesos.
    MesosAgent,
}

impl ForwardedApi {
    /// That of a connection to the cluster listener. `None`: it has the requests of a node.
    pub fn of(connection: &rustls::ServerConnection) -> Option<Self> {
        [Self::Masters, Self::MesosAgent].into_iter().find(|api| connection.alpn_protocol() == Some(api.alpn()))
    }

    /// The name by which a client asks for it in the TLS handshake.
    pub fn alpn(self) -> &'static [u8] {
        match self {
            Self::Masters => b"drover-api",
            Self::MesosAgent => b"drover-mesos-agent",
        }
    }
}

/// The masters that a client accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Expect {
    /// Any master of the client's cluster.
    AnyMaster,
    /// Only the master with this Raft node id.
    Master(u64),
    /// Only a master with one of these [pins](crate::trust::pin_of). For what a thief of the authority must not get.
    Pinned(Vec<String>),
}

/// Configuration of a master's cluster listener.
pub fn server_config(credentials: &Credentials) -> Arc<ServerConfig> {
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("ring speaks TLS 1.3")
        .with_client_cert_verifier(Arc::new(NodeVerifier(credentials.clone())))
        .with_cert_resolver(Arc::new(credentials.clone()));
    config.alpn_protocols =
        vec![ALPN.to_vec(), ForwardedApi::Masters.alpn().to_vec(), ForwardedApi::MesosAgent.alpn().to_vec()];
    // Nodes do not resume sessions.
    config.send_tls13_tickets = 0;
    Arc::new(config)
}

/// Configuration of the HTTP API with the node's certificate, which contains its name, `localhost` and its addresses.
pub fn api_config(credentials: &Credentials) -> Arc<ServerConfig> {
    api_server(Arc::new(ForApi(credentials.clone())))
}

/// Configuration of the HTTP API with the operator's certificate, from two PEM files. Changed files are loaded automatically.
///
/// # Errors
/// The files cannot be read, or do not match.
pub fn api_config_from_files(certificate: &Path, key: &Path) -> Result<Arc<ServerConfig>, BadCertificate> {
    Ok(api_server(Arc::new(CertificateFiles::open(certificate, key)?)))
}

fn api_server(certificate: Arc<dyn ResolvesServerCert>) -> Arc<ServerConfig> {
    let builder = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let mut config = builder.expect("ring speaks both").with_no_client_auth().with_cert_resolver(certificate);
    config.alpn_protocols = vec![ALPN.to_vec(), b"http/1.1".to_vec()];
    Arc::new(config)
}

/// Why a certificate could not be loaded from its files.
#[derive(Debug, thiserror::Error)]
pub enum BadCertificate {
    /// A file is missing, or is not PEM of the right type.
    #[error("cannot read {path}: {reason}")]
    Unreadable {
        /// Path of the file.
        path: PathBuf,
        /// Reason as text.
        reason: String,
    },
    /// The key does not belong to the certificate, or TLS does not support its type.
    #[error("certificate and key do not match, or their type is not supported")]
    Unusable(#[from] rustls::Error),
}

/// A certificate that another program renews, such as an ACME client.
#[derive(Debug)]
struct CertificateFiles {
    certificate: PathBuf,
    key: PathBuf,
    /// Modification time of the files, and their content.
    current: Mutex<(Option<SystemTime>, Arc<CertifiedKey>)>,
}

impl CertificateFiles {
    fn open(certificate: &Path, key: &Path) -> Result<Self, BadCertificate> {
        let current = Mutex::new((written_at(certificate, key), read_certificate(certificate, key)?));
        Ok(Self { certificate: certificate.to_owned(), key: key.to_owned(), current })
    }
}

impl ResolvesServerCert for CertificateFiles {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let mut current = self.current.lock().expect("no holder of this lock panics");
        let written = written_at(&self.certificate, &self.key);
        if written != current.0 {
            // If the new certificate is invalid, the error is logged once, and the old one remains in use.
            current.0 = written;
            match read_certificate(&self.certificate, &self.key) {
                Ok(renewed) => current.1 = renewed,
                Err(error) => {
                    tracing::error!(%error, "cannot use the new certificate of the API, keeping the old one")
                }
            }
        }
        Some(current.1.clone())
    }
}

/// Modification time of the newer file.
fn written_at(certificate: &Path, key: &Path) -> Option<SystemTime> {
    let written = |path: &Path| std::fs::metadata(path).and_then(|file| file.modified()).ok();
    written(certificate).max(written(key))
}

fn read_certificate(certificate: &Path, key: &Path) -> Result<Arc<CertifiedKey>, BadCertificate> {
    let unreadable = |path: &Path| {
        let path = path.to_owned();
        move |error: pem::Error| BadCertificate::Unreadable { path, reason: error.to_string() }
    };
    let chain: Result<Vec<_>, _> = CertificateDer::pem_file_iter(certificate).and_then(Iterator::collect);
    let chain = chain.map_err(unreadable(certificate))?;
    let key = PrivateKeyDer::from_pem_file(key).map_err(unreadable(key))?;
    Ok(Arc::new(CertifiedKey::from_der(chain, key, &provider())?))
}

/// Configuration for a node's connections to masters.
pub fn client_config(credentials: &Credentials, expect: Expect) -> Arc<ClientConfig> {
    let trust = Accepts::Authority(Box::new(credentials.clone()), expect);
    finish(client_builder(trust).with_client_cert_resolver(Arc::new(credentials.clone())))
}

/// Configuration for a joining node, which has no certificate yet: accepts the authority in its token.
pub fn joining_config(token: &JoinToken) -> Arc<ClientConfig> {
    finish(client_builder(Accepts::Token(token.clone())).with_no_client_auth())
}

/// Configuration for a machine without certificate and token: accepts a master of any cluster.
pub fn unauthenticated_config() -> Arc<ClientConfig> {
    finish(client_builder(Accepts::AnyCluster).with_no_client_auth())
}

fn provider() -> Arc<CryptoProvider> {
    crate::install_crypto_provider();
    CryptoProvider::get_default().expect("the provider was just installed").clone()
}

fn client_builder(trust: Accepts) -> rustls::ConfigBuilder<ClientConfig, rustls::client::WantsClientCert> {
    let provider = provider();
    let verifier = MasterVerifier { trust, provider: provider.clone() };
    ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])
        .expect("ring speaks TLS 1.3")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
}

fn finish(mut config: ClientConfig) -> Arc<ClientConfig> {
    config.alpn_protocols = vec![ALPN.to_vec()];
    // A resumed session skips the verifier, and so the check of the master's id. Connections are few and long-lived, so
    // resumption has little benefit.
    config.resumption = Resumption::disabled();
    Arc::new(config)
}

#[derive(Debug)]
enum Accepts {
    Authority(Box<Credentials>, Expect),
    Token(JoinToken),
    /// Connections with this must not send secrets.
    AnyCluster,
}

/// Verifies the authority, role and id of a master. Ignores host names.
#[derive(Debug)]
struct MasterVerifier {
    trust: Accepts,
    provider: Arc<CryptoProvider>,
}

impl MasterVerifier {
    fn verify_chain(
        &self,
        roots: &RootCertStore,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), rustls::Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        let algorithms = self.provider.signature_verification_algorithms.all;
        verify_server_cert_signed_by_trust_anchor(&parsed, roots, links(intermediates), now, algorithms)
    }
}

fn master_of(certificate: &[u8]) -> Result<PeerIdentity, rustls::Error> {
    let peer = PeerIdentity::from_certificate(certificate).map_err(|error| rejection(error.to_string()))?;
    match peer.role {
        Role::Master => Ok(peer),
        Role::Agent => Err(rejection(format!("the peer is {peer}, not a master"))),
    }
}

/// Without the authority's own certificate. It has the name of the links, so the search for a path would try all their orders below it.
fn links<'a>(intermediates: &'a [CertificateDer<'a>]) -> &'a [CertificateDer<'a>] {
    intermediates.get(1..).unwrap_or_default()
}

impl ServerCertVerifier for MasterVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        match &self.trust {
            Accepts::Authority(credentials, expect) => {
                let (cluster, trust) = (credentials.identity.cluster, credentials.trust.borrow().clone());
                // Before the signature, whose error would not tell the operator what has happened.
                if let Some(peer) = PeerIdentity::from_certificate(end_entity).ok().filter(|peer| peer.cluster != cluster) {
                    return Err(rejection(format!(
                        "{} belongs to another cluster, {}. If this cluster still has a majority of its masters, stop droverd there, \
                         empty its /var/lib/droverd, and let it join. Otherwise restore a backup there (`drover cluster snapshot \
                         restore`), or let this machine join the new cluster in the same way, which stops its tasks",
                        peer.name.escape_default(),
                        peer.cluster
                    )));
                }
                if !trust.is_pinned(end_entity) {
                    self.verify_chain(&trust.roots, end_entity, intermediates, now).map_err(|error| {
                        match intermediates.first().map(|certificate| authority::number_of(certificate)) {
                            Some(number) if number != trust.number => rejection(format!(
                                "it has the authority after {number} rotations, and this machine the one after {}: {error}",
                                trust.number
                            )),
                            _ => error,
                        }
                    })?;
                }
                let peer = master_of(end_entity)?;
                match expect {
                    Expect::Master(id) if peer.master_id() != Some(*id) => {
                        Err(rejection(format!("the peer is {peer}, not the master with id {id}")))
                    }
                    Expect::Pinned(pins) if !pin_of(end_entity).is_some_and(|pin| pins.contains(&pin)) => {
                        Err(rejection(format!("{peer} has a key that the cluster has not recorded")))
                    }
                    Expect::Master(_) | Expect::Pinned(_) | Expect::AnyMaster => Ok(ServerCertVerified::assertion()),
                }
            }
            Accepts::Token(_) | Accepts::AnyCluster => {
                let is_trusted = |certificate: &&CertificateDer<'_>| match &self.trust {
                    Accepts::Token(token) => token.is_for_ca(certificate),
                    _ => authority::cluster_of(certificate).is_some(),
                };
                let ca_certificate = intermediates
                    .iter()
                    .find(is_trusted)
                    .ok_or(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer))?;
                let mut roots = RootCertStore::empty();
                roots.add(ca_certificate.clone())?;
                self.verify_chain(&roots, end_entity, intermediates, now)?;
                master_of(end_entity).map(|_| ServerCertVerified::assertion())
            }
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, cert, dss, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, cert, dss, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

/// Verifies the certificate of a node that connects, if it has one.
#[derive(Debug)]
struct NodeVerifier(Credentials);

impl ClientCertVerifier for NodeVerifier {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        let trust = self.0.trust.borrow().clone();
        match trust.is_pinned(end_entity) {
            true => Ok(ClientCertVerified::assertion()),
            false => trust.of_clients.verify_client_cert(end_entity, links(intermediates), now),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, cert, dss, &provider().signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, cert, dss, &provider().signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider().signature_verification_algorithms.supported_schemes()
    }
}

impl ResolvesServerCert for Credentials {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.certified.borrow().key.clone())
    }
}

impl ResolvesClientCert for Credentials {
    fn resolve(&self, _authorities: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.certified.borrow().key.clone())
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// Leaves out the authority's own certificate if there are links: OpenSSL would stop there.
#[derive(Debug)]
struct ForApi(Credentials);

impl ResolvesServerCert for ForApi {
    fn resolve(&self, _hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let mut key = CertifiedKey::clone(&self.0.certified.borrow().key);
        if key.cert.len() > 2 {
            key.cert.remove(1);
        }
        Some(Arc::new(key))
    }
}

fn rejection(reason: String) -> rustls::Error {
    rustls::Error::General(reason)
}
