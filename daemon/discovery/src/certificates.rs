//! Loads the certificates in a directory, the operator's or the agent's, and notices when they change.
//!
//! HAProxy reads copies of them. A certificate and its key are renewed one after the other. A reload between the two steps must
//! not close the TLS port, so the copy of the old pair is used until the new pair is complete.

use crate::certificate_list::Certificate;
use crate::files;
use drover_core::model::cluster::certificate::Validity;
use drover_core::model::time::Timestamp;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use tracing::warn;
use x509_parser::extensions::GeneralName;
use x509_parser::oid_registry::OID_KEY_TYPE_EC_PUBLIC_KEY;
use x509_parser::pem::Pem;

/// Prefix of the names of copies.
pub(crate) const COPY_PREFIX: &str = "certificate-";

/// For this many seconds, the cluster's first certificate for a name [is new](Certificate::is_new).
const NEW_FOR_S: i64 = 10;

/// Identifies the content of a file without reading it: inode, size, and seconds and nanoseconds of the last change.
type Stamp = (u64, u64, i64, i64);

/// State of the directory at the last refresh.
#[derive(Debug, Default)]
pub(crate) struct Certificates {
    /// Whether the directory has the certificates that the cluster has ordered.
    is_managed: bool,
    /// Whether the directory has been read before.
    is_known: bool,
    stamps: HashMap<PathBuf, Stamp>,
    /// By the path in the directory.
    found: BTreeMap<PathBuf, Versions>,
    /// Digests of certificates that HAProxy has rejected.
    rejected: BTreeSet<String>,
}

/// The versions of a file in the directory.
#[derive(Debug, Default)]
struct Versions {
    newest: Option<Version>,
    /// The last one that HAProxy has accepted.
    accepted: Option<Version>,
    /// Until when the file is new, in seconds since 1970.
    new_until: i64,
}

/// A certificate with its key.
#[derive(Debug, Clone, Default)]
struct Version {
    digest: String,
    names: BTreeSet<String>,
    is_ecdsa: bool,
    /// In seconds since 1970. Empty if the file has no certificate.
    validity: Range<i64>,
}

impl Versions {
    fn current(&self, rejected: &BTreeSet<String>) -> Option<&Version> {
        self.newest.as_ref().filter(|newest| !rejected.contains(&newest.digest)).or(self.accepted.as_ref())
    }
}

impl Certificates {
    /// For the directory of the certificates that the cluster has ordered.
    pub(crate) fn managed() -> Self {
        Self { is_managed: true, ..Self::default() }
    }

    /// Copies each `*.pem` of `directory`, together with its `*.pem.key`, to `copies`. Returns the copies, with their validity at
    /// `now`, in seconds since 1970. For files that cannot be read, or that HAProxy has rejected, the previous copy is used.
    /// Returns nothing if the directory does not exist.
    ///
    /// # Errors
    /// The directory cannot be read, or a copy cannot be written.
    pub(crate) fn refresh(&mut self, directory: &Path, copies: &Path, now: i64) -> io::Result<Vec<Certificate>> {
        let stamps = stamps(directory)?;
        if stamps != self.stamps {
            self.found.retain(|path, _| stamps.contains_key(path));
            for path in stamps.keys().filter(|path| path.extension().is_some_and(|end| end == "pem")) {
                let new_until = if self.is_managed && self.is_known { now + NEW_FOR_S } else { 0 };
                let found = self.found.entry(path.clone()).or_insert_with(|| Versions { new_until, ..Versions::default() });
                // Each of up to 1,000 files would otherwise be read whenever one is renewed.
                if self.is_managed && found.newest.is_some() && stamps.get(path) == self.stamps.get(path) {
                    continue;
                }
                match read(path, &stamps) {
                    Ok(content) => {
                        found.newest = Some(Version { digest: copy(&content, copies)?, ..parse(&content).unwrap_or_default() })
                    }
                    Err(error) => warn!("cannot read the certificate {}: {error}", path.display()),
                }
            }
            self.stamps = stamps;
        }
        self.is_known = true;
        let certificate = |(path, found): (&PathBuf, &Versions)| {
            let Version { digest, names, is_ecdsa, validity } = found.current(&self.rejected)?;
            Some(Certificate {
                file: path.file_name()?.to_string_lossy().into_owned(),
                path: path_of(copies, digest).display().to_string(),
                names: names.clone(),
                is_ecdsa: *is_ecdsa,
                is_valid: validity.contains(&now),
                validity: (!validity.is_empty()).then(|| Validity {
                    not_before: Timestamp(validity.start * 1000),
                    not_after: Timestamp(validity.end * 1000),
                }),
                is_managed: self.is_managed,
                is_new: now < found.new_until,
            })
        };
        Ok(self.found.iter().filter_map(certificate).collect())
    }

    /// Records that HAProxy has accepted the returned certificates.
    pub(crate) fn mark_accepted(&mut self) {
        for found in self.found.values_mut() {
            found.accepted = found.current(&self.rejected).cloned();
        }
    }

    /// Excludes the certificates that HAProxy's error output names, until they change. Returns their paths.
    pub(crate) fn reject(&mut self, errors: &str) -> Vec<String> {
        let mut files = Vec::new();
        for (path, found) in &self.found {
            if let Some(newest) = found.newest.as_ref().filter(|newest| errors.contains(&newest.digest))
                && self.rejected.insert(newest.digest.clone())
            {
                files.push(path.display().to_string());
            }
        }
        files
    }
}

fn stamps(directory: &Path) -> io::Result<HashMap<PathBuf, Stamp>> {
    let entries = match std::fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(HashMap::new()),
        entries => entries?,
    };
    let mut stamps = HashMap::new();
    for entry in entries {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        if name.starts_with('.') || !(name.ends_with(".pem") || name.ends_with(".pem.key")) {
            continue;
        }
        // Follows links, because a renewal may change only the target. Ignores dangling links.
        if let Ok(metadata) = std::fs::metadata(&path) {
            stamps.insert(path, (metadata.ino(), metadata.size(), metadata.ctime(), metadata.ctime_nsec()));
        }
    }
    Ok(stamps)
}

/// Reads a certificate with its chain and its key.
fn read(path: &Path, stamps: &HashMap<PathBuf, Stamp>) -> io::Result<Vec<u8>> {
    let mut content = std::fs::read(path)?;
    let key = path.with_extension("pem.key");
    if stamps.contains_key(&key) {
        content.push(b'\n');
        content.extend(std::fs::read(key)?);
    }
    Ok(content)
}

/// Describes the first certificate of a file, without the digest. Like HAProxy, it counts the common name as a host name.
fn parse(content: &[u8]) -> Option<Version> {
    // Text between the blocks, such as the attributes of an exported key, may be in any encoding.
    let text = String::from_utf8_lossy(content);
    let pem = Pem::iter_from_buffer(text.as_bytes()).flatten().find(|pem| pem.label.ends_with("CERTIFICATE"))?;
    let certificate = pem.parse_x509().ok()?;
    let alternatives = certificate.subject_alternative_name().ok().flatten().into_iter();
    let alternatives = alternatives.flat_map(|extension| &extension.value.general_names);
    let hosts = alternatives.filter_map(|name| if let GeneralName::DNSName(host) = name { Some(*host) } else { None });
    let common = certificate.subject().iter_common_name().filter_map(|name| name.as_str().ok());
    let is_host = |name: &&str| {
        let rest = name.strip_prefix("*.").unwrap_or(name);
        (1..=253).contains(&rest.len()) && rest.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
    };
    Some(Version {
        digest: String::new(),
        names: hosts.chain(common).filter(is_host).map(str::to_ascii_lowercase).collect(),
        is_ecdsa: certificate.public_key().algorithm.algorithm == OID_KEY_TYPE_EC_PUBLIC_KEY,
        validity: certificate.validity().not_before.timestamp()..certificate.validity().not_after.timestamp(),
    })
}

/// Writes a copy, if it does not exist, and returns its digest.
fn copy(content: &[u8], copies: &Path) -> io::Result<String> {
    let digest = files::digest_of(content);
    let path = path_of(copies, &digest);
    if !path.exists() {
        std::fs::create_dir_all(copies)?;
        files::write(&path, content)?;
    }
    Ok(digest)
}

fn path_of(copies: &Path, digest: &str) -> PathBuf {
    copies.join(format!("{COPY_PREFIX}{digest}.pem"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_validity_are_read_from_the_file() {
        let directory = tempfile::tempdir().unwrap();
        let mut params =
            rcgen::CertificateParams::new(["Shop.example", "*.shop.example", "not a name"].map(str::to_owned)).unwrap();
        params.distinguished_name.push(rcgen::DnType::CommonName, "common.example");
        (params.not_before, params.not_after) = (rcgen::date_time_ymd(1970, 1, 2), rcgen::date_time_ymd(1970, 1, 3));
        let key = rcgen::KeyPair::generate().unwrap();
        let content = format!("Bag Attributes\n{}{}", key.serialize_pem(), params.self_signed(&key).unwrap().pem());
        std::fs::write(directory.path().join("shop.pem"), content.replace('\n', "\r\n")).unwrap();
        let mut certificates = Certificates::default();
        for (now, is_valid) in [(86_399, false), (86_400, true), (2 * 86_400, false)] {
            let found = certificates.refresh(directory.path(), &directory.path().join("copies"), now).unwrap().remove(0);
            assert_eq!((found.file.as_str(), found.is_ecdsa, found.is_valid), ("shop.pem", true, is_valid));
            assert_eq!(Vec::from_iter(found.names), ["*.shop.example", "common.example", "shop.example"]);
        }
    }

    #[test]
    fn only_the_first_certificate_of_a_name_is_new_and_not_after_a_restart() {
        let directory = tempfile::tempdir().unwrap();
        let mut certificates = Certificates::managed();
        for (file, now, expect) in [("a", 100, &[false][..]), ("b", 101, &[false, true]), ("b", 111, &[false, false])] {
            let content = "x".repeat(usize::try_from(now).unwrap());
            std::fs::write(directory.path().join(format!("{file}.pem")), &content).unwrap();
            let found = certificates.refresh(directory.path(), &directory.path().join("copies"), now).unwrap();
            assert_eq!(found.iter().map(|found| found.is_new).collect::<Vec<_>>(), expect);
            assert_eq!(std::fs::read_to_string(&found.last().unwrap().path).unwrap(), content);
            assert_eq!(std::os::unix::fs::MetadataExt::mode(&std::fs::metadata(&found[0].path).unwrap()) & 0o777, 0o600);
        }
    }

    #[test]
    fn the_old_certificate_is_used_until_the_new_one_is_complete() {
        let directory = tempfile::tempdir().unwrap();
        let (source, copies) = (directory.path().join("source"), directory.path().join("copies"));
        let mut certificates = Certificates::default();
        assert_eq!(certificates.refresh(&source, &copies, 0).unwrap(), []);
        std::fs::create_dir(&source).unwrap();
        let write = |name: &str, content: &str| std::fs::write(source.join(name), content).unwrap();
        for (name, content) in [("a.pem", "1"), ("b.pem", "2"), ("b.pem.key", "3"), ("README", "4")] {
            write(name, content);
        }
        // A dangling link and a directory do not affect the other certificates.
        std::os::unix::fs::symlink("/missing", source.join("c.pem")).unwrap();
        std::fs::create_dir(source.join("d.pem")).unwrap();
        let contents = |certificates: &mut Certificates| -> Vec<String> {
            let found = certificates.refresh(&source, &copies, 0).unwrap();
            found.iter().map(|found| std::fs::read_to_string(&found.path).unwrap()).collect()
        };
        assert_eq!(contents(&mut certificates), ["1", "2\n3"]);
        certificates.mark_accepted();

        write("b.pem", "new");
        assert_eq!(contents(&mut certificates), ["1", "new\n3"]);
        let of_b = certificates.refresh(&source, &copies, 0).unwrap().remove(1).path;
        assert_eq!(certificates.reject(&format!("'{of_b}': no match")), [source.join("b.pem").display().to_string()]);
        assert_eq!(contents(&mut certificates), ["1", "2\n3"]);
        write("b.pem.key", "key");
        assert_eq!(contents(&mut certificates), ["1", "new\nkey"]);
        std::fs::remove_file(source.join("a.pem")).unwrap();
        assert_eq!(contents(&mut certificates), ["new\nkey"]);
    }
}
