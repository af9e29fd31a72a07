//! The cluster's certificate authority. `drover cluster init` creates it, and every master has its key.
//!
//! A rotation replaces it by a successor with the same name and the next number. The predecessor signs a *link*: a second certificate for
//! the successor's key. Links follow each node's certificate, so that a peer which only knows an earlier authority can verify it.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use rcgen::{
    BasicConstraints, CertificateParams, CertificateSigningRequestParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose,
    IsCa, Issuer, KeyPair, KeyUsagePurpose, PublicKeyData, SanType,
};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use uuid::Uuid;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::Role;
use crate::identity::{self, PeerIdentity};

const DAY: Duration = Duration::from_secs(24 * 3600);

/// Lifetime of an authority: longer than any cluster is expected to exist.
pub const AUTHORITY_LIFETIME: Duration = DAY.saturating_mul(365 * 20);

/// Lifetime of a node's certificate. A node renews a certificate that is valid for less than [`RENEW_BELOW`] when it starts.
pub const NODE_LIFETIME: Duration = DAY.saturating_mul(365 * 5);

/// Remaining lifetime below which a certificate is renewed.
pub const RENEW_BELOW: Duration = DAY.saturating_mul(365 * 4);

/// The start of an authority's validity is one day before its creation, so that nodes whose clock is slow accept it.
const BACKDATED: Duration = DAY;

/// Number of links that an authority keeps. A node that was away during more rotations must join again. rustls follows at most six.
pub const LINKS_MAX: usize = 5;

/// Precedes the number of a successor in its second URI.
const NUMBER_MARK: &str = "/authority/";

const PEM_START: &str = "-----BEGIN CERTIFICATE-----";

/// Signs the certificates of a cluster's nodes.
pub struct Authority {
    cluster: Uuid,
    /// Start of its validity.
    since: SystemTime,
    certificate: CertificateDer<'static>,
    certificate_pem: String,
    /// As PEM, the newest first.
    links: String,
    issuer: Issuer<'static, KeyPair>,
}

/// Why an authority could not be created, read or used.
#[derive(Debug, thiserror::Error)]
pub enum AuthorityError {
    /// The certificate is invalid, or is not that of a drover cluster's authority.
    #[error("this is not the certificate of a drover cluster's authority")]
    NotAnAuthority,
    /// The key does not belong to the certificate.
    #[error("the authority's key does not belong to its certificate")]
    WrongKey,
    /// The signing request is malformed, or its signature is invalid.
    #[error("the signing request is malformed or not signed by its own key")]
    BadRequest(#[source] rcgen::Error),
    /// The name of the node is invalid.
    #[error(transparent)]
    BadName(#[from] identity::BadName),
    /// A host name that cannot be part of a certificate.
    #[error("{0:?} cannot be a host name in a certificate")]
    BadHost(String),
    /// Another error of the certificate library.
    #[error("cannot create the certificate")]
    Certificate(#[from] rcgen::Error),
}

/// The private key of an authority.
pub struct AuthorityKey(pub(crate) KeyPair);

impl AuthorityKey {
    /// Creates a random key.
    pub fn generate() -> Result<Self, AuthorityError> {
        Ok(Self(KeyPair::generate()?))
    }

    /// The SHA-256 of its public key.
    pub fn id(&self) -> String {
        crate::sha256_hex(&self.0.subject_public_key_info())
    }
}

impl Authority {
    /// Creates the authority of a new cluster.
    pub fn generate(cluster: Uuid) -> Result<Self, AuthorityError> {
        Self::with_key(cluster, &AuthorityKey::generate()?)
    }

    /// Creates the authority of a new cluster with an existing key. Its name contains the id of the cluster, so it does not
    /// accept the certificates of another cluster with the same key.
    pub fn with_key(cluster: Uuid, key: &AuthorityKey) -> Result<Self, AuthorityError> {
        let certificate = authority_params(cluster, SystemTime::now() - BACKDATED)?.self_signed(&key.0)?;
        Self::from_pem(&certificate.pem(), &key.0.serialize_pem())
    }

    /// Creates the authority that replaces this one.
    pub fn successor(&self, key: &AuthorityKey) -> Result<Self, AuthorityError> {
        let mut params = authority_params(self.cluster, self.since)?;
        let number = number_of(&self.certificate) + 1;
        params.subject_alt_names.push(SanType::URI(format!("drover://{}{NUMBER_MARK}{number}", self.cluster).try_into()?));
        let certificate = params.self_signed(&key.0)?;
        // Later links lie below this one. Browsers reject two certificates with the same issuer and serial number.
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.serial_number = Some(crate::random_master_id().into());
        params.use_authority_key_identifier_extension = true;
        let mut links = params.signed_by(&key.0, &self.issuer)?.pem() + &self.links;
        links.truncate(links.match_indices(PEM_START).nth(LINKS_MAX).map_or(links.len(), |(end, _)| end));
        Self::from_pem(&certificate.pem(), &(key.0.serialize_pem() + &links))
    }

    /// Reads an authority from its two files.
    pub fn from_pem(certificate_pem: &str, key_pem: &str) -> Result<Self, AuthorityError> {
        let certificate =
            CertificateDer::from_pem_slice(certificate_pem.as_bytes()).map_err(|_| AuthorityError::NotAnAuthority)?;
        let (cluster, since, public_key) = read_authority(&certificate).ok_or(AuthorityError::NotAnAuthority)?;
        let (key_pem, links) = key_pem.split_at(key_pem.find(PEM_START).unwrap_or(key_pem.len()));
        let key = KeyPair::from_pem(key_pem)?;
        if key.subject_public_key_info() != public_key {
            return Err(AuthorityError::WrongKey);
        }
        let issuer = Issuer::from_ca_cert_der(&certificate, key)?;
        Ok(Self { cluster, since, certificate, certificate_pem: certificate_pem.to_owned(), links: links.to_owned(), issuer })
    }

    /// Id of the authority's cluster.
    pub fn cluster(&self) -> Uuid {
        self.cluster
    }

    /// The authority's certificate.
    pub fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// The authority's certificate in the format of `ca.pem`.
    pub fn certificate_pem(&self) -> &str {
        &self.certificate_pem
    }

    /// The authority's private key and its links, in the format of `ca.key`. With it, one can join the cluster as any node.
    pub fn key_pem(&self) -> String {
        self.issuer.key().serialize_pem() + &self.links
    }

    /// The authority's private key.
    pub fn key(&self) -> AuthorityKey {
        AuthorityKey(KeyPair::try_from(self.issuer.key().serialized_der()).expect("the key was already parsed"))
    }

    /// Issues a certificate for `peer` with the key of a signing request (PEM).
    ///
    /// Everything except the key is determined by the authority and not by the request. `hosts` are names and addresses in
    /// addition to the node's name, localhost and 127.0.0.1.
    pub fn certify(&self, peer: &PeerIdentity, hosts: &[String], request_pem: &str) -> Result<String, AuthorityError> {
        let request = CertificateSigningRequestParams::from_pem(request_pem).map_err(AuthorityError::BadRequest)?;
        self.sign(peer, hosts, &request.public_key)
    }

    /// Creates a key and a certificate for a node on this machine. Returns the certificate and the key.
    pub fn issue(&self, peer: &PeerIdentity, hosts: &[String]) -> Result<(String, String), AuthorityError> {
        let key = KeyPair::generate()?;
        Ok((self.sign(peer, hosts, &key)?, key.serialize_pem()))
    }

    pub(crate) fn sign(
        &self,
        peer: &PeerIdentity,
        hosts: &[String],
        key: &impl PublicKeyData,
    ) -> Result<String, AuthorityError> {
        identity::check_name(&peer.name)?;
        let mut params = CertificateParams::default();
        params.distinguished_name = common_name(&peer.name);
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        // Clients of the API also trust this authority. An agent chooses the names in its certificate, so the certificate must
        // not be valid for servers. Otherwise the agent could impersonate a master and obtain the tokens of its clients.
        params.extended_key_usages = match peer.role {
            Role::Master => vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth],
            Role::Agent => vec![ExtendedKeyUsagePurpose::ClientAuth],
        };
        params.use_authority_key_identifier_extension = true;
        let default_names = [peer.name.as_str(), "localhost", "127.0.0.1"];
        for host in default_names.into_iter().chain(hosts.iter().map(String::as_str)) {
            let name = subject_name(host)?;
            if !params.subject_alt_names.contains(&name) {
                params.subject_alt_names.push(name);
            }
        }
        params.subject_alt_names.push(SanType::URI(peer.uri().try_into()?));
        // As long as the authority is valid. If the clock was fast when the certificate was issued, it must also be valid after
        // the clock is corrected.
        set_validity(&mut params, self.since, NODE_LIFETIME);
        Ok(params.signed_by(key, &self.issuer)?.pem() + &self.links)
    }
}

/// Shows the cluster and not the key.
impl std::fmt::Debug for Authority {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Authority").field("cluster", &self.cluster).finish_non_exhaustive()
    }
}

/// Creates a private key and a signing request for it (both PEM).
pub fn signing_request() -> Result<(String, String), AuthorityError> {
    let key = KeyPair::generate()?;
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    let request = params.serialize_request(&key)?.pem()?;
    Ok((key.serialize_pem(), request))
}

/// The cluster of an authority's certificate (DER); `None` if it is not an authority.
pub fn cluster_of(certificate: &[u8]) -> Option<Uuid> {
    read_authority(certificate).map(|(cluster, ..)| cluster)
}

/// How many predecessors the authority with this certificate (DER) has.
pub fn number_of(certificate: &[u8]) -> u32 {
    let read = || {
        let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
        certificate.subject_alternative_name().ok()??.value.general_names.iter().find_map(|name| match name {
            GeneralName::URI(uri) => uri.split_once(NUMBER_MARK)?.1.parse().ok(),
            _ => None,
        })
    };
    read().unwrap_or(0)
}

/// Whether a certificate (DER) is valid for less than [`RENEW_BELOW`].
pub fn is_renewal_due(certificate: &[u8]) -> bool {
    let left = X509Certificate::from_der(certificate).ok().and_then(|(_, parsed)| parsed.validity().time_to_expiration());
    left.is_none_or(|left| left < RENEW_BELOW)
}

/// Whether an authority has signed a certificate itself (both DER).
pub fn has_signed(authority: &[u8], certificate: &[u8]) -> bool {
    match (X509Certificate::from_der(authority), X509Certificate::from_der(certificate)) {
        (Ok((_, authority)), Ok((_, certificate))) => certificate.verify_signature(Some(authority.public_key())).is_ok(),
        _ => false,
    }
}

/// The public key in an authority's certificate (DER); `None` if it is not an authority.
pub(crate) fn public_key_of(certificate: &[u8]) -> Option<Vec<u8>> {
    read_authority(certificate).map(|(.., key)| key)
}

/// The cluster, the start of the validity, and the public key.
fn read_authority(certificate: &[u8]) -> Option<(Uuid, SystemTime, Vec<u8>)> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let names = certificate.subject_alternative_name().ok()??;
    let cluster = names.value.general_names.iter().find_map(|name| match name {
        GeneralName::URI(uri) => uri.strip_prefix("drover://")?.parse().ok(),
        _ => None,
    })?;
    let since = u64::try_from(certificate.validity().not_before.timestamp()).ok()?;
    let since = SystemTime::UNIX_EPOCH + Duration::from_secs(since);
    certificate.is_ca().then(|| (cluster, since, certificate.public_key().raw.to_vec()))
}

fn authority_params(cluster: Uuid, since: SystemTime) -> Result<CertificateParams, AuthorityError> {
    let mut params = CertificateParams::default();
    params.distinguished_name = common_name(&format!("drover {cluster}"));
    params.subject_alt_names = vec![SanType::URI(format!("drover://{cluster}").try_into()?)];
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    set_validity(&mut params, since, AUTHORITY_LIFETIME);
    Ok(params)
}

fn common_name(name: &str) -> DistinguishedName {
    let mut distinguished = DistinguishedName::new();
    distinguished.push(DnType::CommonName, name);
    distinguished
}

fn subject_name(host: &str) -> Result<SanType, AuthorityError> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Ok(SanType::IpAddress(address));
    }
    let is_valid =
        (1..=253).contains(&host.len()) && host.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_'));
    match host.to_owned().try_into() {
        Ok(name) if is_valid => Ok(SanType::DnsName(name)),
        _ => Err(AuthorityError::BadHost(host.to_owned())),
    }
}

fn set_validity(params: &mut CertificateParams, since: SystemTime, lifetime: Duration) {
    params.not_before = since.into();
    params.not_after = (SystemTime::now() + lifetime).into();
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustls::RootCertStore;
    use rustls::client::WebPkiServerVerifier;
    use rustls::client::danger::ServerCertVerifier;
    use rustls_pki_types::UnixTime;
    use std::sync::Arc;

    fn peer(cluster: Uuid) -> PeerIdentity {
        PeerIdentity { cluster, role: Role::Agent, id: Uuid::from_u128(3).to_string(), name: "n1".into() }
    }

    #[test]
    fn the_authority_determines_the_content_of_a_certificate() {
        let authority = Authority::generate(Uuid::from_u128(1)).unwrap();
        let authority = Authority::from_pem(authority.certificate_pem(), &authority.key_pem()).unwrap();
        let (_key, request) = signing_request().unwrap();
        let pem = authority.certify(&peer(authority.cluster()), &["10.0.0.1".into(), "n1".into()], &request).unwrap();
        let der = CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
        assert_eq!(PeerIdentity::from_certificate(&der).unwrap(), peer(authority.cluster()));
        assert_eq!(cluster_of(&der), None, "the certificate of a node is not an authority");
        assert_eq!(cluster_of(authority.certificate()), Some(Uuid::from_u128(1)));
    }

    #[test]
    fn an_agent_cannot_impersonate_a_master_to_clients_of_the_api() {
        crate::install_crypto_provider();
        let authority = Authority::generate(Uuid::from_u128(1)).unwrap();
        let mut roots = RootCertStore::empty();
        roots.add(authority.certificate().clone()).unwrap();
        let client = WebPkiServerVerifier::builder(Arc::new(roots)).build().unwrap();
        for (role, may_serve) in [(Role::Master, true), (Role::Agent, false)] {
            let peer = PeerIdentity { role, id: "3".into(), ..peer(authority.cluster()) };
            let (pem, _key) = authority.issue(&peer, &[]).unwrap();
            let shown = CertificateDer::from_pem_slice(pem.as_bytes()).unwrap();
            let verified = client.verify_server_cert(&shown, &[], &"n1".try_into().unwrap(), &[], UnixTime::now());
            assert_eq!(verified.is_ok(), may_serve, "{role}: {verified:?}");
        }
    }

    #[test]
    fn invalid_input_is_rejected() {
        let authority = Authority::generate(Uuid::from_u128(1)).unwrap();
        let other = Authority::generate(Uuid::from_u128(1)).unwrap();
        assert!(matches!(Authority::from_pem(authority.certificate_pem(), &other.key_pem()), Err(AuthorityError::WrongKey)));
        let (_key, request) = signing_request().unwrap();
        let certify = |peer: &PeerIdentity, host: &str, request: &str| authority.certify(peer, &[host.to_owned()], request);
        let good = peer(authority.cluster());
        let nameless = PeerIdentity { name: String::new(), ..good.clone() };
        assert!(matches!(certify(&nameless, "a", &request), Err(AuthorityError::BadName(_))));
        assert!(matches!(certify(&good, "a b", &request), Err(AuthorityError::BadHost(_))));
        assert!(matches!(certify(&good, "a", "rubbish"), Err(AuthorityError::BadRequest(_))));
        assert!(matches!(certify(&good, "a", authority.certificate_pem()), Err(AuthorityError::BadRequest(_))));
    }
}
