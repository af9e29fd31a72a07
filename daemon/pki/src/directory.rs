//! The identity of a node on disk: `<data dir>/<role>/pki`.
//!
//! ```text
//! ca.pem         the authority's certificate
//! ca.key         the authority's key and links  (masters only)
//! node.pem       this node's certificate, and the links
//! node.key       this node's key
//! identity.json  the identity, and the addresses of masters
//! trust.json     the authority of the state, and the pins of other masters  (masters only, after a rotation)
//! renewal.json   newer contents of the first four, until they are written
//! ```
//!
//! Directories have mode 0700 and files 0600. A directory is written under another name and then renamed, so it is always
//! complete. Loading validates all files together, and rejects them if they do not match.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rustls::sign::CertifiedKey;
use rustls_pki_types::pem::PemObject;
use rustls_pki_types::{CertificateDer, PrivateKeyDer};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use uuid::Uuid;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::authority::{self, AuthorityError};
use crate::identity::{self, Identity, PeerIdentity, Role};
use crate::secrets::AuthorityKey;
use crate::trust::Trust;
use crate::{Authority, files, random_master_id};

pub(crate) const AUTHORITY_CERTIFICATE: &str = "ca.pem";
pub(crate) const AUTHORITY_KEY: &str = "ca.key";
pub(crate) const NODE_CERTIFICATE: &str = "node.pem";
pub(crate) const NODE_KEY: &str = "node.key";
pub(crate) const TRUST: &str = "trust.json";
pub(crate) const RENEWAL: &str = "renewal.json";
const IDENTITY: &str = "identity.json";

/// Why an identity could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// There is no identity.
    #[error("this node has no identity in {dir}: `drover cluster init` creates a new cluster, `drover node join` joins one")]
    Missing {
        /// Directory in which it would be.
        dir: PathBuf,
    },
    /// The machine already has an identity for this role.
    #[error(
        "this machine is {} of cluster {} already: to make it another node, stop droverd-{} and move {dir} away",
        existing.peer(), existing.cluster, existing.role
    )]
    Exists {
        /// Directory of the role.
        dir: PathBuf,
        /// The existing identity.
        existing: Box<Identity>,
    },
    /// A file is invalid or missing.
    #[error("{path} is corrupt ({what}): restore it from a backup, or remove {dir} and let this node join again")]
    Corrupt {
        /// Path of the file.
        path: PathBuf,
        /// Directory of the identity.
        dir: PathBuf,
        /// What is wrong.
        what: String,
    },
    /// The file was written by a later version.
    #[error(
        "{path} has format {found} and this version supports formats up to {}: install the version of drover that wrote it",
        Identity::FORMAT
    )]
    Newer {
        /// Path of the file.
        path: PathBuf,
        /// Format of the file.
        found: u32,
    },
    /// The identity has another role.
    #[error(
        "the identity in {dir} has the role {found}, not {wanted}: correct `data_dir`, or move the directory to where it belongs"
    )]
    WrongRole {
        /// Directory of the identity.
        dir: PathBuf,
        /// Role of the identity.
        found: Role,
        /// Expected role.
        wanted: Role,
    },
    /// The certificate is not valid yet, or has expired.
    #[error(
        "the certificate {path} is not valid now: correct this machine's clock; if it is right, remove {dir} and let this node join again"
    )]
    NotValidNow {
        /// Path of the certificate.
        path: PathBuf,
        /// Directory of the identity.
        dir: PathBuf,
    },
    /// A file operation failed.
    #[error("cannot {doing} {path}")]
    Io {
        /// The operation.
        doing: &'static str,
        /// Path of the file.
        path: PathBuf,
        /// Cause.
        #[source]
        source: io::Error,
    },
    /// The name of the node is invalid.
    #[error(transparent)]
    Name(#[from] identity::BadName),
    /// An error of the certificate authority.
    #[error(transparent)]
    Authority(#[from] AuthorityError),
}

/// An identity with its certificate and key, validated. Clones share a renewal.
#[derive(Clone)]
pub struct Credentials {
    /// The identity.
    pub identity: Identity,
    pub(crate) certified: watch::Sender<Certified>,
    pub(crate) trust: watch::Sender<Arc<Trust>>,
    dir: PathBuf,
}

/// A certificate with its key.
pub(crate) struct Certified {
    /// Its chain is the certificate, that of its authority for peers that only know a fingerprint, and the links.
    pub(crate) key: Arc<CertifiedKey>,
    not_after: SystemTime,
}

/// Content of `trust.json`.
#[derive(Serialize, Deserialize)]
pub(crate) struct StoredTrust {
    pub(crate) authority: String,
    pub(crate) masters: BTreeSet<String>,
}

/// Content of the files in an identity's directory.
pub struct Content<'a> {
    /// Who the node is.
    pub identity: &'a Identity,
    /// The certificate of the authority.
    pub ca_certificate_pem: &'a str,
    /// The key of the authority, which only masters have.
    pub authority_key_pem: Option<&'a str>,
    /// The certificate of the node.
    pub certificate_pem: &'a str,
    /// The key of the node.
    pub key_pem: &'a str,
}

/// Directory of a role's identity, below a data directory.
pub fn pki_dir(data_dir: &Path, role: Role) -> PathBuf {
    data_dir.join(role.to_string()).join("pki")
}

/// Whether there is an identity for a role, valid or not.
pub fn exists(data_dir: &Path, role: Role) -> bool {
    pki_dir(data_dir, role).join(IDENTITY).exists()
}

/// Reads the identity of a role; `None` if there is none. Only reads `identity.json`; [`Credentials::load`] validates the other
/// files.
pub fn identity(data_dir: &Path, role: Role) -> Result<Option<Identity>, Error> {
    let dir = pki_dir(data_dir, role);
    match std::fs::metadata(&dir) {
        Ok(_) => read_identity(&dir).map(Some),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(Error::Io { doing: "read", path: dir, source }),
    }
}

/// Creates a cluster: an authority, this machine's identity as its first master and, with `with_agent`, as an agent.
///
/// Completes the work of an earlier call, and keeps what exists; only the address may change. Fails if this machine belongs to
/// another cluster or has another name.
pub fn init_cluster(data_dir: &Path, name: &str, advertise: &str, with_agent: bool) -> Result<Identity, Error> {
    let master = first_master(data_dir, name, advertise, None)?;
    if with_agent {
        ensure_agent(data_dir)?;
    }
    Ok(master)
}

/// The part of [`init_cluster`] that concerns the master. With `key`, the authority has this key, and the cluster accepts its
/// join tokens. A master of a cluster with this key is kept even if it was not the first.
pub fn first_master(data_dir: &Path, name: &str, advertise: &str, key: Option<&AuthorityKey>) -> Result<Identity, Error> {
    identity::check_name(name)?;
    match (identity(data_dir, Role::Master)?, identity(data_dir, Role::Agent)?) {
        (Some(master), _) => {
            let credentials = Credentials::load(data_dir, Role::Master)?;
            let is_same_cluster = key.map_or(master.bootstrap, |key| key.is_for_ca(&credentials.ca_certificate()));
            if !is_same_cluster || master.name != name {
                return Err(exists_error(data_dir, master));
            }
            Ok(credentials.with_address(advertise)?.identity)
        }
        (None, Some(agent)) => Err(exists_error(data_dir, agent)),
        (None, None) => {
            let cluster = Uuid::new_v4();
            let authority = key.map_or_else(|| Authority::generate(cluster), |key| Authority::with_key(cluster, key))?;
            let master =
                Identity { bootstrap: true, has_pending_tokens: key.is_some(), ..new_master(cluster, name, advertise) };
            issue_into(data_dir, &authority, &master)?;
            Ok(master)
        }
    }
}

/// Makes the master of this machine an agent too, unless it is one. This needs no running master, because every master has
/// the key of the authority. Fails if the machine is an agent of another cluster.
pub fn ensure_agent(data_dir: &Path) -> Result<Identity, Error> {
    let credentials = Credentials::load(data_dir, Role::Master)?;
    let master = &credentials.identity;
    match identity(data_dir, Role::Agent)? {
        Some(agent) if agent.cluster == master.cluster => Ok(agent),
        Some(agent) => Err(exists_error(data_dir, agent)),
        None => {
            let mut peers = master.peers.clone();
            peers.extend(master.advertise.clone().filter(|own| !master.peers.contains(own)));
            let id = crate::own_agent::with_master(Uuid::new_v4(), master.master_id().unwrap_or_default());
            add_agent_as(id, data_dir, &master.name, &credentials.load_authority()?, peers)
        }
    }
}

/// Creates an identity as an agent, with the key of the cluster's authority. `peers` are the addresses of masters.
pub fn add_agent(data_dir: &Path, name: &str, authority: &Authority, peers: Vec<String>) -> Result<Identity, Error> {
    add_agent_as(Uuid::new_v4(), data_dir, name, authority, peers)
}

fn add_agent_as(id: Uuid, data_dir: &Path, name: &str, authority: &Authority, peers: Vec<String>) -> Result<Identity, Error> {
    let agent = Identity {
        format: Identity::FORMAT,
        cluster: authority.cluster(),
        role: Role::Agent,
        id: id.to_string(),
        name: name.to_owned(),
        advertise: None,
        peers,
        bootstrap: false,
        has_log: false,
        has_pending_tokens: false,
    };
    issue_into(data_dir, authority, &agent)?;
    Ok(agent)
}

/// A new identity as a master.
pub(crate) fn new_master(cluster: Uuid, name: &str, advertise: &str) -> Identity {
    Identity {
        format: Identity::FORMAT,
        cluster,
        role: Role::Master,
        id: random_master_id().to_string(),
        name: name.to_owned(),
        advertise: Some(advertise.to_owned()),
        peers: vec![advertise.to_owned()],
        bootstrap: false,
        has_log: false,
        has_pending_tokens: false,
    }
}

/// The error for a machine that already has an identity.
pub fn exists_error(data_dir: &Path, existing: Identity) -> Error {
    Error::Exists { dir: data_dir.join(existing.role.to_string()), existing: Box::new(existing) }
}

/// Writes an identity with a new key and certificate.
pub(crate) fn issue_into(data_dir: &Path, authority: &Authority, identity: &Identity) -> Result<(), Error> {
    let hosts: Vec<String> = identity.advertise.as_deref().and_then(host_of).into_iter().collect();
    let (certificate_pem, key_pem) = authority.issue(&identity.peer(), &hosts)?;
    let authority_key_pem = (identity.role == Role::Master).then(|| authority.key_pem());
    create(
        data_dir,
        &Content {
            identity,
            ca_certificate_pem: authority.certificate_pem(),
            authority_key_pem: authority_key_pem.as_deref(),
            certificate_pem: &certificate_pem,
            key_pem: &key_pem,
        },
    )
}

/// The host in `host:port`, without the brackets of an IPv6 address.
pub fn host_of(address: &str) -> Option<String> {
    let (host, _port) = address.rsplit_once(':')?;
    Some(host.trim_start_matches('[').trim_end_matches(']').to_owned()).filter(|host| !host.is_empty())
}

/// Converts the error of a file operation.
pub(crate) fn io_error(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error + use<> {
    let path = path.to_owned();
    move |source| Error::Io { doing, path, source }
}

/// Writes a new identity. Fails if there is one.
pub fn create(data_dir: &Path, content: &Content<'_>) -> Result<(), Error> {
    let dir = pki_dir(data_dir, content.identity.role);
    if let Some(existing) = identity(data_dir, content.identity.role)? {
        return Err(exists_error(data_dir, existing));
    }
    let staging = dir.with_extension("new");
    match std::fs::remove_dir_all(&staging) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(io_error("remove", &staging)(error)),
        _ => files::create_dir(&staging).map_err(io_error("make the directory", &staging))?,
    }
    let identity = render_identity(content.identity);
    let mut parts = vec![
        (AUTHORITY_CERTIFICATE, content.ca_certificate_pem),
        (NODE_CERTIFICATE, content.certificate_pem),
        (NODE_KEY, content.key_pem),
        (IDENTITY, identity.as_str()),
    ];
    parts.extend(content.authority_key_pem.map(|key| (AUTHORITY_KEY, key)));
    for (name, text) in parts {
        let path = staging.join(name);
        files::write_atomically(&path, text.as_bytes()).map_err(io_error("write", &path))?;
    }
    inherit_owner(&staging).map_err(io_error("hand over", &staging))?;
    std::fs::rename(&staging, &dir)
        .and_then(|()| drover_files::sync_parent(&dir))
        .map_err(io_error("move the new identity to", &dir))
}

/// Changes the owner of a directory and its files to the owner of its parent. Root writes the identity of a daemon that runs as
/// its own user. systemd only changes the owner of a state directory when it creates it, not when an identity is written into
/// it later.
pub(crate) fn inherit_owner(dir: &Path) -> io::Result<()> {
    let parent = std::fs::metadata(dir.parent().expect("an identity is in the directory of its role"))?;
    if parent.uid() == std::fs::metadata(dir)?.uid() {
        return Ok(());
    }
    for file in std::fs::read_dir(dir)? {
        lchown(file?.path(), Some(parent.uid()), Some(parent.gid()))?;
    }
    lchown(dir, Some(parent.uid()), Some(parent.gid()))
}

fn render_identity(identity: &Identity) -> String {
    let mut text = serde_json::to_string_pretty(identity).expect("plain data can be encoded");
    text.push('\n');
    text
}

impl Credentials {
    /// Reads and validates the identity of a role.
    pub fn load(data_dir: &Path, role: Role) -> Result<Self, Error> {
        crate::install_crypto_provider();
        let dir = pki_dir(data_dir, role);
        // If the directory cannot be read, the error must not suggest creating a new cluster.
        match std::fs::metadata(&dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(Error::Missing { dir }),
            found => found.map_err(io_error("read", &dir))?,
        };
        let identity = read_identity(&dir)?;
        if identity.role != role {
            return Err(Error::WrongRole { dir, found: identity.role, wanted: role });
        }
        let (certified, mut trust) = Self::validate(&identity, &dir, |name| read(&dir, name))?;
        if dir.join(TRUST).exists() {
            let stored = serde_json::from_str(&read(&dir, TRUST)?).ok();
            let stored = stored.and_then(|StoredTrust { authority, masters }| Trust::new(&authority, masters));
            trust = stored.ok_or_else(|| corrupt(&dir, TRUST, "it names no authority"))?;
        }
        Ok(Self { identity, certified: watch::Sender::new(certified), trust: watch::Sender::new(Arc::new(trust)), dir })
    }

    /// Checks that the files, whose content `read` returns, belong together.
    pub(crate) fn validate(
        identity: &Identity,
        dir: &Path,
        read: impl Fn(&str) -> Result<String, Error>,
    ) -> Result<(Certified, Trust), Error> {
        let corrupt = |name: &str, what: &str| corrupt(dir, name, what);
        let certificates = |name: &str| {
            let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(read(name)?.as_bytes()).collect();
            all.ok().filter(|all| !all.is_empty()).ok_or_else(|| corrupt(name, "it contains no certificate"))
        };
        let ca_certificate = certificates(AUTHORITY_CERTIFICATE)?.swap_remove(0);
        let mut chain = certificates(NODE_CERTIFICATE)?;
        let keys: Result<Vec<_>, _> = PrivateKeyDer::pem_slice_iter(read(NODE_KEY)?.as_bytes()).collect();
        let keys = keys.ok().filter(|keys| !keys.is_empty()).ok_or_else(|| corrupt(NODE_KEY, "it contains no private key"))?;

        let trust = Trust::new(&read(AUTHORITY_CERTIFICATE)?, BTreeSet::new())
            .filter(|_| authority::cluster_of(&ca_certificate) == Some(identity.cluster))
            .ok_or_else(|| corrupt(AUTHORITY_CERTIFICATE, "it is not the authority of this node's cluster"))?;
        match PeerIdentity::from_certificate(&chain[0]) {
            Ok(peer) if peer == identity.peer() => {}
            Ok(peer) => {
                let what = format!("it is the certificate of {peer}, but {IDENTITY} says {}", identity.peer());
                return Err(corrupt(NODE_CERTIFICATE, &what));
            }
            Err(error) => return Err(corrupt(NODE_CERTIFICATE, &error.to_string())),
        }
        let not_after = check_signature_and_time(&ca_certificate, &chain[0], dir)?;
        let provider = rustls::crypto::ring::default_provider();
        chain.insert(1, ca_certificate);
        // There are two keys if an earlier release stopped while it replaced the certificate.
        let key = keys.into_iter().find_map(|key| CertifiedKey::from_der(chain.clone(), key, &provider).ok());
        let key = key.ok_or_else(|| corrupt(NODE_KEY, "it does not belong to the certificate"))?;
        Ok((Certified { key: Arc::new(key), not_after }, trust))
    }

    /// Directory from which this was read.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Reads the authority. Only masters have its key.
    pub fn load_authority(&self) -> Result<Authority, Error> {
        let authority = Authority::from_pem(&read(&self.dir, AUTHORITY_CERTIFICATE)?, &read(&self.dir, AUTHORITY_KEY)?);
        authority.map_err(|error| Error::Corrupt {
            path: self.dir.join(AUTHORITY_KEY),
            dir: self.dir.clone(),
            what: error.to_string(),
        })
    }

    /// The certificate of the cluster's certificate authority.
    pub fn ca_certificate(&self) -> CertificateDer<'static> {
        self.certified.borrow().key.cert[1].clone()
    }

    /// The certificate of this node.
    pub fn certificate(&self) -> CertificateDer<'static> {
        self.certified.borrow().key.cert[0].clone()
    }

    /// The [number](authority::number_of) of the authority that has signed it.
    pub fn authority_number(&self) -> u32 {
        authority::number_of(&self.ca_certificate())
    }

    /// The number of the oldest authority that this node accepts.
    pub fn trusted_number(&self) -> u32 {
        self.trust.borrow().number
    }

    /// The further names in its certificate.
    pub fn hosts(&self) -> Vec<String> {
        self.identity.advertise.as_deref().and_then(host_of).into_iter().collect()
    }

    /// Whether the certificate should be renewed.
    pub fn is_renewal_due(&self) -> bool {
        authority::is_renewal_due(&self.certificate())
    }

    /// Changes the address of this node.
    pub fn with_address(mut self, advertise: &str) -> Result<Self, Error> {
        self.update_identity(|identity| identity.advertise = Some(advertise.to_owned()))?;
        Ok(self)
    }

    /// End of the certificate's validity.
    pub fn not_after(&self) -> SystemTime {
        self.certified.borrow().not_after
    }

    /// Changes `identity.json`. The change is synced before this returns.
    pub fn update_identity(&mut self, change: impl FnOnce(&mut Identity)) -> Result<(), Error> {
        let mut identity = self.identity.clone();
        change(&mut identity);
        if identity != self.identity {
            let path = self.dir.join(IDENTITY);
            files::write_atomically(&path, render_identity(&identity).as_bytes()).map_err(|source| Error::Io {
                doing: "write",
                path,
                source,
            })?;
            self.identity = identity;
        }
        Ok(())
    }
}

/// Shows the identity and no key.
impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Credentials").field("identity", &self.identity).finish_non_exhaustive()
    }
}

fn corrupt(dir: &Path, name: &str, what: &str) -> Error {
    Error::Corrupt { path: dir.join(name), dir: dir.to_owned(), what: what.to_owned() }
}

/// The files in `renewal.json`, if that exists.
pub(crate) fn read_renewal(dir: &Path) -> Result<BTreeMap<String, String>, Error> {
    match std::fs::read(dir.join(RENEWAL)) {
        Ok(json) => serde_json::from_slice(&json).map_err(|_| corrupt(dir, RENEWAL, "it is malformed")),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(BTreeMap::new()),
        Err(error) => Err(io_error("read", dir)(error)),
    }
}

/// The newest content of a file.
pub(crate) fn read(dir: &Path, name: &str) -> Result<String, Error> {
    if let Some(renewed) = read_renewal(dir)?.remove(name) {
        return Ok(renewed);
    }
    let path = dir.join(name);
    std::fs::read_to_string(&path).map_err(|source| match source.kind() {
        io::ErrorKind::NotFound => Error::Corrupt { path, dir: dir.to_owned(), what: "the file is missing".to_owned() },
        io::ErrorKind::InvalidData => Error::Corrupt { path, dir: dir.to_owned(), what: "it is not text".to_owned() },
        _ => Error::Io { doing: "read", path, source },
    })
}

fn read_identity(dir: &Path) -> Result<Identity, Error> {
    #[derive(Deserialize)]
    struct Format {
        format: u32,
    }
    let text = read(dir, IDENTITY)?;
    let path = dir.join(IDENTITY);
    let corrupt =
        |error: serde_json::Error| Error::Corrupt { path: path.clone(), dir: dir.to_owned(), what: error.to_string() };
    // Reads only the format first, because a later format may have other fields.
    let Format { format } = serde_json::from_str(&text).map_err(corrupt)?;
    if format > Identity::FORMAT {
        return Err(Error::Newer { path: path.clone(), found: format });
    }
    let identity: Identity = serde_json::from_str(&text).map_err(corrupt)?;
    if identity.role == Role::Master && identity.master_id().is_none() {
        return Err(Error::Corrupt {
            path: path.clone(),
            dir: dir.to_owned(),
            what: "the id of a master must be a number".to_owned(),
        });
    }
    Ok(identity)
}

/// Verifies the signature and the validity of a certificate. Returns the end of its validity.
fn check_signature_and_time(ca_certificate: &[u8], node: &[u8], dir: &Path) -> Result<SystemTime, Error> {
    let path = dir.join(NODE_CERTIFICATE);
    let read = |der| X509Certificate::from_der(der).map(|(_, certificate)| certificate).ok();
    let corrupt = |what: &str| Error::Corrupt { path: path.clone(), dir: dir.to_owned(), what: what.to_owned() };
    let (Some(ca_certificate), Some(node)) = (read(ca_certificate), read(node)) else {
        return Err(corrupt("it is malformed"));
    };
    node.verify_signature(Some(ca_certificate.public_key())).map_err(|_| corrupt("it was signed by another authority"))?;
    if !node.validity().is_valid() {
        return Err(Error::NotValidNow { path: path.clone(), dir: dir.to_owned() });
    }
    let seconds = u64::try_from(node.validity().not_after.timestamp()).unwrap_or(0);
    Ok(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn cluster() -> tempfile::TempDir {
        let data_dir = tempfile::tempdir().unwrap();
        init_cluster(data_dir.path(), "n1", "n1:7071", true).unwrap();
        data_dir
    }

    #[test]
    fn the_identity_of_a_new_cluster_is_valid_and_private() {
        let data_dir = cluster();
        let master = Credentials::load(data_dir.path(), Role::Master).unwrap();
        let agent = Credentials::load(data_dir.path(), Role::Agent).unwrap();
        assert!(master.identity.bootstrap && master.identity.master_id().is_some());
        assert!(!agent.identity.bootstrap && agent.identity.master_id().is_none());
        assert_eq!(master.identity.cluster, agent.identity.cluster);
        assert_eq!(agent.identity.peers, ["n1:7071"]);
        assert_eq!(master.load_authority().unwrap().cluster(), master.identity.cluster);
        assert!(!agent.dir().join("ca.key").exists());
        assert!(!master.is_renewal_due());
        let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(master.dir()), 0o700);
        for entry in std::fs::read_dir(master.dir()).unwrap() {
            assert_eq!(mode(&entry.unwrap().path()), 0o600);
        }
    }

    #[test]
    fn a_second_cluster_on_the_same_machine_is_rejected() {
        let data_dir = cluster();
        let before = Credentials::load(data_dir.path(), Role::Master).unwrap().identity;
        let error = init_cluster(data_dir.path(), "n2", "n2:7071", false).unwrap_err().to_string();
        assert!(error.contains("this machine is master n1") && error.contains("move"), "{error}");
        assert_eq!(Credentials::load(data_dir.path(), Role::Master).unwrap().identity, before);

        std::fs::remove_dir_all(data_dir.path().join("master")).unwrap();
        let error = init_cluster(data_dir.path(), "n1", "n1:7071", true).unwrap_err().to_string();
        assert!(error.contains("this machine is agent n1"), "{error}");
    }

    #[test]
    fn creating_a_cluster_can_be_continued() {
        let data_dir = tempfile::tempdir().unwrap();
        let first = init_cluster(data_dir.path(), "n1", "n1:7071", false).unwrap();
        let key = || std::fs::read(pki_dir(data_dir.path(), Role::Master).join("node.key")).unwrap();
        let before = key();
        let second = init_cluster(data_dir.path(), "n1", "10.0.0.1:7071", true).unwrap();
        assert_eq!(second, Identity { advertise: Some("10.0.0.1:7071".into()), ..first });
        assert_eq!(key(), before, "the key must not change");
        let agent = Credentials::load(data_dir.path(), Role::Agent).unwrap().identity;
        assert_eq!(agent.cluster, second.cluster);
        assert_eq!(init_cluster(data_dir.path(), "n1", "10.0.0.1:7071", true).unwrap(), second);
        assert_eq!(Credentials::load(data_dir.path(), Role::Agent).unwrap().identity, agent);
    }

    #[test]
    fn the_error_for_a_missing_identity_names_the_command() {
        let data_dir = tempfile::tempdir().unwrap();
        let error = Credentials::load(data_dir.path(), Role::Agent).unwrap_err();
        assert!(error.to_string().contains("drover node join"), "{error}");
    }

    /// Modifies the directory with `modify`, and checks the error of loading it.
    fn check_rejected(modify: impl FnOnce(&Path), expected: &str) {
        let data_dir = cluster();
        modify(&pki_dir(data_dir.path(), Role::Master));
        let error = Credentials::load(data_dir.path(), Role::Master).unwrap_err();
        assert!(error.to_string().contains(expected), "{error}");
    }

    #[test]
    fn files_that_do_not_match_are_rejected() {
        let other = cluster();
        let other = |name: &str| pki_dir(other.path(), Role::Master).join(name);
        let copy = |name: &'static str| {
            let from = other(name);
            move |dir: &Path| {
                std::fs::copy(from, dir.join(name)).unwrap();
            }
        };
        check_rejected(copy("ca.pem"), "not the authority");
        check_rejected(copy("node.pem"), "it is the certificate of");
        check_rejected(copy("node.key"), "does not belong to the certificate");
        check_rejected(|dir| std::fs::remove_file(dir.join("node.key")).unwrap(), "missing");
        check_rejected(|dir| std::fs::write(dir.join("identity.json"), "{").unwrap(), "corrupt");
        check_rejected(|dir| std::fs::write(dir.join("node.pem"), [0xff]).unwrap(), "not text");
        check_rejected(|dir| std::fs::write(dir.join("identity.json"), r#"{"format": 2, "other": true}"#).unwrap(), "format 2");
        check_rejected(
            |dir| {
                let agent = dir.parent().unwrap().parent().unwrap().join("agent/pki");
                std::fs::remove_dir_all(dir).unwrap();
                std::fs::rename(agent, dir).unwrap();
            },
            "has the role agent",
        );
    }

    #[test]
    fn a_change_of_the_identity_is_persisted() {
        let data_dir = cluster();
        let mut credentials = Credentials::load(data_dir.path(), Role::Master).unwrap();
        credentials.update_identity(|identity| identity.has_log = true).unwrap();
        assert!(Credentials::load(data_dir.path(), Role::Master).unwrap().identity.has_log);
    }

    #[test]
    fn a_renewed_certificate_has_the_same_identity() {
        let data_dir = cluster();
        let credentials = Credentials::load(data_dir.path(), Role::Master).unwrap();
        let (key, request) = authority::signing_request().unwrap();
        let certificate = credentials.load_authority().unwrap().certify(&credentials.identity.peer(), &[], &request).unwrap();
        let before = credentials.certificate();
        credentials.clone().replace_certificate(&certificate, &key).unwrap();
        let loaded = Credentials::load(data_dir.path(), Role::Master).unwrap();
        assert_ne!(loaded.certificate(), before);
        assert_eq!((loaded.certificate(), loaded.identity), (credentials.certificate(), credentials.identity));
    }

    #[test]
    fn a_change_of_the_authority_can_be_interrupted_at_each_file() {
        for name in [AUTHORITY_KEY, AUTHORITY_CERTIFICATE, NODE_KEY, NODE_CERTIFICATE] {
            let data_dir = cluster();
            let load = || Credentials::load(data_dir.path(), Role::Master).unwrap();
            let next = load().load_authority().unwrap().successor(&AuthorityKey::generate().unwrap()).unwrap();
            let (certificate, key) = next.issue(&load().identity.peer(), &[]).unwrap();
            let (obstacle, renewal) = (load().dir().join(format!("{name}.new")), load().dir().join(RENEWAL));
            std::fs::create_dir(&obstacle).unwrap();
            load().replace(&certificate, &key, Some(next.certificate_pem()), Some(&next.key_pem())).unwrap();
            assert!(renewal.exists() && load().load_authority().unwrap().key_pem() == next.key_pem(), "{name}");
            std::fs::remove_dir(obstacle).unwrap();
            load().complete_renewal();
            assert!(!renewal.exists() && load().authority_number() == 1, "{name}");
        }
    }

    #[test]
    fn the_interrupted_renewal_of_an_earlier_release_is_loaded() {
        let data_dir = cluster();
        let credentials = Credentials::load(data_dir.path(), Role::Master).unwrap();
        let path = |name: &str| credentials.dir().join(name);
        let (old_certificate, old_key) =
            (std::fs::read(path("node.pem")).unwrap(), read(credentials.dir(), "node.key").unwrap());
        let (certificate, key) = credentials.load_authority().unwrap().issue(&credentials.identity.peer(), &[]).unwrap();
        std::fs::write(path("node.key"), format!("{old_key}\n{key}")).unwrap();
        for shown in [old_certificate.as_slice(), certificate.as_bytes()] {
            std::fs::write(path("node.pem"), shown).unwrap();
            Credentials::load(data_dir.path(), Role::Master).unwrap();
        }
    }
}
