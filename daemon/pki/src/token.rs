//! Join tokens, which an administrator copies from the cluster to a new machine.
//!
//! A token is `drover1.<SHA-256 of the authority's certificate>.<secret>`. With the fingerprint the new machine authenticates
//! the cluster, and with the secret the cluster authenticates the machine. Masters only store and replicate the hash of the
//! secret. The tokens of [`crate::secrets`] are older than the certificate, so their fingerprint is that of its public key.
//!
//! A token that replaces a machine ends in `.replaces.<name>`. That name is a part of what masters store, so the holder can neither
//! change nor remove it. This needs nothing new in the replicated state, so it also works for the backup of an earlier release.

use std::fmt;
use std::str::FromStr;

use rustls_pki_types::CertificateDer;

use crate::identity::check_name;
use crate::{authority, random_hex, sha256_hex};

const PREFIX: &str = "drover1";
const SECRET_BYTES: usize = 32;
const REPLACES: &str = "replaces.";

/// Length of [`JoinToken::id`].
pub const ID_LENGTH: usize = 12;

/// A join token with its secret.
#[derive(Clone, PartialEq, Eq)]
pub struct JoinToken {
    fingerprint: String,
    secret: String,
    replaces: Option<String>,
}

/// A text that is not a join token.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("this is not a join token: `drover token create` prints one, a line starting with \"drover1.\"")]
pub struct MalformedToken;

impl JoinToken {
    /// Creates a token with a random secret.
    pub fn generate(ca_certificate: &CertificateDer<'_>) -> Self {
        Self { fingerprint: sha256_hex(ca_certificate), secret: random_hex(SECRET_BYTES), replaces: None }
    }

    /// The same token, with which the new machine must retire the one with this name.
    pub fn replacing(self, machine: Option<String>) -> Self {
        Self { replaces: machine, ..self }
    }

    /// The name of the machine that it replaces.
    pub fn replaces(&self) -> Option<&str> {
        self.replaces.as_deref()
    }

    /// The same, from the [hash](Self::hash) of a token.
    pub fn replaced_in(hash: &str) -> Option<&str> {
        hash.split_once('.').map(|(_, machine)| machine)
    }

    /// A token for every authority with this public key (DER).
    pub(crate) fn for_key(public_key: &[u8], secret: String) -> Self {
        Self { fingerprint: sha256_hex(public_key), secret, replaces: None }
    }

    /// The hash that masters store instead of the token.
    pub fn hash(&self) -> String {
        // The secret has 256 random bits, so a single round without salt is sufficient.
        let hash = sha256_hex(self.secret.as_bytes());
        self.replaces.iter().fold(hash, |hash, machine| format!("{hash}.{machine}"))
    }

    /// Identifies the token without its secret: a prefix of its hash.
    pub fn id(&self) -> String {
        self.hash()[..ID_LENGTH].to_owned()
    }

    /// Whether the token was created for the cluster whose certificate authority has this certificate.
    pub fn is_for_ca(&self, certificate: &[u8]) -> bool {
        let matches = |bytes: &[u8]| sha256_hex(bytes) == self.fingerprint;
        matches(certificate) || authority::public_key_of(certificate).is_some_and(|key| matches(&key))
    }
}

impl fmt::Display for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}.{}.{}", self.fingerprint, self.secret)?;
        self.replaces.iter().try_for_each(|machine| write!(f, ".{REPLACES}{machine}"))
    }
}

/// Hides the secret, so that it cannot be logged by accident.
impl fmt::Debug for JoinToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JoinToken({PREFIX}.{}.…)", self.fingerprint)
    }
}

impl FromStr for JoinToken {
    type Err = MalformedToken;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_hex = |text: &str| text.len() == 64 && text.bytes().all(|b| matches!(b, b'0'..=b'9' | b'a'..=b'f'));
        let mut parts = text.trim().splitn(4, '.');
        let machine_in = |rest: &str| rest.strip_prefix(REPLACES).filter(|name| check_name(name).is_ok()).map(str::to_owned);
        match (parts.next(), parts.next(), parts.next(), parts.next()) {
            (Some(PREFIX), Some(fingerprint), Some(secret), rest) if is_hex(fingerprint) && is_hex(secret) => {
                let replaces = rest.map(|rest| machine_in(rest).ok_or(MalformedToken)).transpose()?;
                Ok(Self { fingerprint: fingerprint.to_owned(), secret: secret.to_owned(), replaces })
            }
            _ => Err(MalformedToken),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_read_back_and_hides_its_secret() {
        let ca_certificate = CertificateDer::from(b"authority".to_vec());
        let token = JoinToken::generate(&ca_certificate);
        let read: JoinToken = format!("  {token}\n").parse().unwrap();
        assert_eq!(read, token);
        assert!(read.is_for_ca(b"authority") && !read.is_for_ca(b"another"));
        assert_eq!(read.hash().len(), 64);
        assert!(!format!("{token:?}").contains(&token.secret));
        assert_ne!(token, JoinToken::generate(&ca_certificate));
    }

    #[test]
    fn the_machine_that_a_token_replaces_is_a_part_of_its_hash() {
        let plain = JoinToken::generate(&CertificateDer::from(b"authority".to_vec()));
        let token = plain.clone().replacing(Some("n2.example.org".to_owned()));
        assert_eq!(token.to_string().parse(), Ok(token.clone()));
        assert_eq!((JoinToken::replaced_in(&token.hash()), token.id()), (Some("n2.example.org"), plain.id()));
        let other: JoinToken = token.to_string().replace("n2", "n3").parse().unwrap();
        assert!(token.hash() != other.hash() && token.hash() != plain.hash());
    }

    #[test]
    fn other_texts_are_rejected() {
        let hex = "a".repeat(64);
        for text in [
            String::new(),
            "drover1".into(),
            format!("drover1.{hex}"),
            format!("drover2.{hex}.{hex}"),
            format!("drover1.{hex}.{hex}.x"),
            format!("drover1.{hex}.{hex}.replaces."),
            format!("drover1.{hex}.{}", "A".repeat(64)),
            format!("drover1.{hex}.abc"),
        ] {
            assert_eq!(text.parse::<JoinToken>(), Err(MalformedToken), "{text}");
        }
    }
}
