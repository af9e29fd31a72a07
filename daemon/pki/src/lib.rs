//! Identities and trust: the certificate authority, the identity of each node on disk, join tokens, and the TLS configurations
//! of masters, agents and joining nodes.
//!
//! Each cluster has one authority at a time, of which `drover cluster init` creates the first. Every master has its key, so each of them can admit
//! nodes. The private key of a node is created on that node and never leaves it: a joining node sends a signing request and
//! receives a certificate.
//!
//! Host names are not used for authentication. A certificate contains the identity of its node in a URI,
//! `drover://<cluster>/<role>/<id>`, and both sides verify the peer's authority and this URI. So addresses can change, or
//! belong to a tunnel, without making certificates invalid.
//!
//! Suggested reading order: [`identity`], [`authority`], [`directory`], [`trust`], [`token`], [`secrets`], [`tls`], [`backup`], [`sealing`], [`host_certificate`].

pub mod identity;

pub mod authority;

pub mod directory;

pub mod trust;

mod renewal;

pub mod token;

pub mod secrets;

pub mod tls;

pub mod own_agent;

pub mod backup;

pub mod sealing;

pub mod recovery;

pub mod host_certificate;

mod files;

pub use authority::Authority;
pub use directory::{Credentials, Error};
pub use identity::{Identity, PeerIdentity, Role};
pub use token::JoinToken;

/// Selects ring as the TLS provider of the process. Further calls do nothing.
///
/// rustls requires one provider before the first configuration is created. All functions of this crate that create one call
/// this first, so only code that uses rustls directly needs to call it.
pub fn install_crypto_provider() {
    if rustls::crypto::CryptoProvider::get_default().is_none() {
        // An error means that another thread has already installed the same provider.
        rustls::crypto::ring::default_provider().install_default().ok();
    }
}

/// SHA-256 of some bytes, in lower-case hexadecimal.
pub fn sha256_hex(bytes: &[u8]) -> String {
    hex(ring::digest::digest(&ring::digest::SHA256, bytes).as_ref())
}

/// Computes the SHA-256 of everything that is written to it. For data that may not fit into memory.
pub struct Sha256(ring::digest::Context);

impl Default for Sha256 {
    fn default() -> Self {
        Self(ring::digest::Context::new(&ring::digest::SHA256))
    }
}

impl std::io::Write for Sha256 {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl Sha256 {
    /// The hash in lower-case hexadecimal.
    pub fn hex(self) -> String {
        hex(self.0.finish().as_ref())
    }
}

fn hex(bytes: &[u8]) -> String {
    use std::fmt::Write as _;
    bytes.iter().fold(String::with_capacity(bytes.len() * 2), |mut text, byte| {
        write!(text, "{byte:02x}").expect("writing to a string cannot fail");
        text
    })
}

/// Prefix of all API tokens.
pub const API_TOKEN_PREFIX: &str = "drover-";

/// Creates an API token: [`API_TOKEN_PREFIX`] and 256 random bits. Masters only store its [`sha256_hex`].
pub fn api_token() -> String {
    format!("{API_TOKEN_PREFIX}{}", random_hex(32))
}

/// Random bytes in lower-case hexadecimal, suitable for secrets.
pub fn random_hex(bytes: usize) -> String {
    use ring::rand::SecureRandom as _;
    let mut buffer = vec![0u8; bytes];
    ring::rand::SystemRandom::new().fill(&mut buffer).expect("the kernel's random source does not fail");
    hex(&buffer)
}

/// Creates a random Raft node id. Ids are never reused, so a master that has lost its disk cannot be confused with its former
/// self. 53 bits can be represented in any JSON parser.
pub fn random_master_id() -> u64 {
    use ring::rand::SecureRandom as _;
    let mut bytes = [0u8; 8];
    ring::rand::SystemRandom::new().fill(&mut bytes).expect("the kernel's random source does not fail");
    (u64::from_le_bytes(bytes) >> 11).max(1)
}
