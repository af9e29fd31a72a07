//! The secrets of a cluster that does not exist yet (`drover cluster secrets`): the key of its authority, and a permanent join
//! token for each role.
//!
//! ```text
//! authority      drover1-authority.<private key, PKCS #8>
//! master-token   drover1.<SHA-256 of the public key>.<HMAC of "master" with the private key>
//! agent-token    drover1.<SHA-256 of the public key>.<HMAC of "agent" with the private key>
//! ```
//!
//! They contain neither a certificate nor the id of a cluster. Each cluster that is created with them gets an id of its own,
//! which is part of its authority's name. So the nodes of two such clusters reject each other in the TLS handshake: an agent
//! never gets the empty assignment of a cluster that has replaced its own, and masters never exchange log entries.

use std::fmt;
use std::path::{Path, PathBuf};

use rcgen::{KeyPair, PublicKeyData};
use ring::hmac;

pub use crate::authority::AuthorityKey;
use crate::{JoinToken, Role, authority, files, hex};

const PREFIX: &str = "drover1-authority.";

/// Names of the files: the authority's key, and the tokens of masters and of agents.
pub const FILES: [&str; 3] = ["authority", "master-token", "agent-token"];

/// The content of a file with a secret.
#[derive(Debug)]
pub enum Secret {
    /// Nothing, or only white space.
    Empty,
    /// The key of an authority.
    Authority(Box<AuthorityKey>),
    /// A join token.
    Token(JoinToken),
    /// Anything else, such as an incomplete or encrypted secret.
    Unknown,
}

/// Why the secrets were not written. Nothing has changed then.
#[derive(Debug, thiserror::Error)]
pub enum WriteError {
    /// These files exist.
    #[error("secrets are never overwritten")]
    Exists(Vec<PathBuf>),
    /// A file or the directory cannot be created.
    #[error("cannot create {0}")]
    Io(PathBuf, #[source] std::io::Error),
}

impl AuthorityKey {
    /// The permanent join token of a role. It reveals neither the key nor the token of the other role.
    pub fn token(&self, role: Role) -> JoinToken {
        let key = hmac::Key::new(hmac::HMAC_SHA256, self.0.serialized_der());
        let secret = hmac::sign(&key, role.to_string().as_bytes());
        JoinToken::for_key(&self.0.subject_public_key_info(), hex(secret.as_ref()))
    }

    /// Whether this is the key of the authority with this certificate (DER).
    pub fn is_for_ca(&self, certificate: &[u8]) -> bool {
        authority::public_key_of(certificate) == Some(self.0.subject_public_key_info())
    }

    /// The content of the file `authority`.
    pub fn to_text(&self) -> String {
        format!("{PREFIX}{}", hex(self.0.serialized_der()))
    }

    /// Writes the [`FILES`] into a directory, which is created if necessary. Only this user can read them.
    pub fn write_secrets(&self, dir: &Path) -> Result<(), WriteError> {
        let paths = FILES.map(|name| dir.join(name));
        let existing: Vec<PathBuf> = paths.iter().filter(|path| path.symlink_metadata().is_ok()).cloned().collect();
        if !existing.is_empty() {
            return Err(WriteError::Exists(existing));
        }
        files::create_dir(dir).map_err(|error| WriteError::Io(dir.to_owned(), error))?;
        let lines = [self.to_text(), self.token(Role::Master).to_string(), self.token(Role::Agent).to_string()];
        for (written, (path, line)) in paths.iter().zip(lines).enumerate() {
            if let Err(error) = drover_files::write_new(path, 0o600, format!("{line}\n").as_bytes()) {
                for incomplete in &paths[..written] {
                    // If it remains, the next attempt names it.
                    std::fs::remove_file(incomplete).ok();
                }
                return Err(WriteError::Io(path.clone(), error));
            }
        }
        Ok(())
    }
}

/// Hides the key.
impl fmt::Debug for AuthorityKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AuthorityKey").finish_non_exhaustive()
    }
}

impl Secret {
    /// Reads the content of a file, as editors and secret stores save it.
    pub fn parse(bytes: &[u8]) -> Self {
        // Secrets consist of visible ASCII characters. Other bytes are white space, a byte order mark, or the zeros of UTF-16.
        let text: String = bytes.iter().filter(|byte| byte.is_ascii_graphic()).map(|byte| char::from(*byte)).collect();
        match text.strip_prefix(PREFIX) {
            _ if text.is_empty() => Self::Empty,
            Some(key) => parse_key(key).map_or(Self::Unknown, |key| Self::Authority(Box::new(key))),
            None => text.parse().map_or(Self::Unknown, Self::Token),
        }
    }
}

fn parse_key(text: &str) -> Option<AuthorityKey> {
    let byte = |at: usize| u8::from_str_radix(text.get(at..at + 2)?, 16).ok();
    let der: Vec<u8> = (0..text.len()).step_by(2).map(byte).collect::<Option<_>>()?;
    // This checks that the private key belongs to the public one, so a changed digit is detected.
    KeyPair::try_from(der).ok().map(AuthorityKey)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Authority, Credentials, directory};
    use uuid::Uuid;

    fn written() -> [String; 3] {
        let dir = tempfile::tempdir().unwrap();
        AuthorityKey::generate().unwrap().write_secrets(dir.path()).unwrap();
        FILES.map(|name| std::fs::read_to_string(dir.path().join(name)).unwrap())
    }

    #[test]
    fn secrets_are_read_as_people_save_them() {
        let [authority, master, agent] = written();
        let forms: [fn(&str) -> Vec<u8>; 5] = [
            |text| text.into(),
            |text| text.trim().into(),
            |text| format!("\u{feff} {}\r\n\r\n", text.trim()).into(),
            |text| format!("{}\n  {}", &text[..72], &text[72..]).into(),
            |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
        ];
        for form in forms {
            let Secret::Authority(key) = Secret::parse(&form(&authority)) else { panic!("not a key") };
            for (role, text) in [(Role::Master, &master), (Role::Agent, &agent)] {
                assert!(matches!(Secret::parse(&form(text)), Secret::Token(token) if token == key.token(role)), "{role}");
            }
        }
        assert_ne!(master, agent);
        assert!(matches!(Secret::parse("\u{feff}\r\n".as_bytes()), Secret::Empty));
    }

    #[test]
    fn an_incomplete_or_changed_key_is_rejected() {
        let [authority, ..] = written();
        let line = authority.trim();
        for at in 1..line.len() {
            let digit = if &line[at..=at] == "7" { "8" } else { "7" };
            for text in [line[..at].to_owned(), format!("{}{digit}{}", &line[..at], &line[at + 1..])] {
                assert!(matches!(Secret::parse(text.as_bytes()), Secret::Unknown), "at {at}");
            }
        }
    }

    /// This is the check of the cluster listener, and that of nodes of earlier releases.
    #[test]
    fn a_certificate_is_not_valid_in_another_cluster_with_the_same_key() {
        crate::install_crypto_provider();
        let key = AuthorityKey::generate().unwrap();
        let [old, new] = [(); 2].map(|()| {
            let data_dir = tempfile::tempdir().unwrap();
            directory::first_master(data_dir.path(), "n1", "n1:7071", Some(&key)).unwrap();
            Credentials::load(data_dir.path(), Role::Master).unwrap()
        });
        let (certificate, chain) = (&old.certificate(), &[old.ca_certificate()]);
        for (master, is_valid) in [(&old, true), (&new, false)] {
            let mut roots = rustls::RootCertStore::empty();
            roots.add(master.ca_certificate()).unwrap();
            let verifier = rustls::server::WebPkiClientVerifier::builder(roots.into()).build().unwrap();
            assert_eq!(verifier.verify_client_cert(certificate, chain, rustls_pki_types::UnixTime::now()).is_ok(), is_valid);
        }
    }

    #[test]
    fn the_tokens_are_for_each_authority_with_the_key_and_for_no_other() {
        let key = AuthorityKey::generate().unwrap();
        for cluster in [1, 2] {
            let authority = Authority::with_key(Uuid::from_u128(cluster), &key).unwrap();
            let stored = Authority::from_pem(authority.certificate_pem(), &authority.key_pem()).unwrap();
            assert!(key.token(Role::Agent).is_for_ca(stored.certificate()));
            assert_eq!(stored.key().token(Role::Agent), key.token(Role::Agent));
        }
        assert!(!key.is_for_ca(Authority::generate(Uuid::from_u128(1)).unwrap().certificate()));
    }
}
