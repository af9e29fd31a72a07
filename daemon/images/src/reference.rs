//! Names of images and of content.

use std::fmt;
use std::str::FromStr;

use data_encoding::HEXLOWER;
use serde::{Deserialize, Serialize};

use crate::error::{Error, printable};

/// The registry of references that name none.
pub(crate) const DOCKER_HUB: &str = "docker.io";

/// The name of an image, completed as Docker does it: `nginx` is `docker.io/library/nginx:latest`.
///
/// If it has a tag and a digest, the digest decides.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Reference {
    registry: String,
    repository: String,
    tag: Option<String>,
    digest: Option<Digest>,
}

/// A SHA-256 sum, written as `sha256:` and 64 hexadecimal digits.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Digest(String);

impl Reference {
    /// The host, with the port if the reference has one.
    pub fn registry(&self) -> &str {
        &self.registry
    }

    /// The path in the registry, such as `library/nginx`.
    pub fn repository(&self) -> &str {
        &self.repository
    }

    /// The tag. Only a reference with a digest may have none.
    pub fn tag(&self) -> Option<&str> {
        self.tag.as_deref()
    }

    /// The digest of the manifest or of the index, if the reference has one.
    pub fn digest(&self) -> Option<&Digest> {
        self.digest.as_ref()
    }
}

impl FromStr for Reference {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let (name, digest) = text.split_once('@').map_or((text, None), |(name, digest)| (name, Some(digest)));
        let (name, tag) = match name.rsplit_once(':') {
            Some((name, tag)) if !tag.contains('/') => (name, Some(tag)),
            _ => (name, digest.is_none().then_some("latest")),
        };
        let is_host = |first: &str| first == "localhost" || first.contains(['.', ':']);
        let (registry, path) = name.split_once('/').filter(|(first, _)| is_host(first)).unwrap_or((DOCKER_HUB, name));
        let registry = registry.to_ascii_lowercase();
        let registry = if registry == "index.docker.io" { DOCKER_HUB.to_owned() } else { registry };
        let repository =
            if registry == DOCKER_HUB && !path.contains('/') { format!("library/{path}") } else { path.to_owned() };

        let mut faults = Vec::new();
        if !is_registry(&registry) {
            faults.push("the registry must be a host name or an address with an optional port, without a scheme");
        }
        if repository.len() > 255 || !repository.split('/').all(is_path_component) {
            faults.push("the repository must be up to 255 lowercase letters and digits, separated by `/`, `.`, `_` or `-`");
        }
        if !tag.is_none_or(is_tag) {
            faults.push("the tag must be 1 to 128 letters, digits, `_`, `.` or `-`, and not start with `.` or `-`");
        }
        let digest = digest.map(Digest::from_str).transpose().unwrap_or_else(|_| {
            faults.push("the digest must be `sha256:` and 64 lowercase hexadecimal digits");
            None
        });
        if !faults.is_empty() {
            return Err(Error::Reference(format!("`{}` is not the name of an image: {}", printable(text), faults.join("; "))));
        }
        Ok(Self { registry, repository, tag: tag.map(str::to_owned), digest })
    }
}

/// Whether this is `host`, `host:port`, or one of them with an IPv6 address in brackets.
pub(crate) fn is_registry(text: &str) -> bool {
    let is_port = |port: &str| !port.starts_with('+') && port.parse::<u16>().is_ok();
    let host = text.rsplit_once(':').filter(|(_, port)| is_port(port)).map_or(text, |(host, _)| host);
    let is_label = |label: &str| !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    match host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
        None => host.len() <= 253 && host.split('.').all(is_label),
    }
}

fn is_path_component(text: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_separator = |between: &str| matches!(between, "." | "_" | "__") || between.chars().all(|c| c == '-');
    text.starts_with(is_plain) && text.ends_with(is_plain) && text.split(is_plain).all(is_separator)
}

fn is_tag(text: &str) -> bool {
    (1..=128).contains(&text.len())
        && !text.starts_with(['.', '-'])
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c))
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.registry, self.repository)?;
        self.tag.iter().try_for_each(|tag| write!(f, ":{tag}"))?;
        self.digest.iter().try_for_each(|digest| write!(f, "@{digest}"))
    }
}

impl TryFrom<String> for Reference {
    type Error = Error;

    fn try_from(text: String) -> Result<Self, Error> {
        text.parse()
    }
}

impl From<Reference> for String {
    fn from(reference: Reference) -> Self {
        reference.to_string()
    }
}

impl Digest {
    /// The digest of these bytes.
    pub fn of(bytes: &[u8]) -> Self {
        let mut hasher = Hasher::new();
        hasher.update(bytes);
        hasher.finish()
    }

    /// The 64 digits.
    pub fn hex(&self) -> &str {
        &self.0
    }
}

impl FromStr for Digest {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        match text.strip_prefix("sha256:") {
            Some(hex) if hex.len() == 64 && HEXLOWER.decode(hex.as_bytes()).is_ok() => Ok(Self(hex.to_owned())),
            _ => Err(Error::Reference(format!("`{}` is not `sha256:` and 64 lowercase hexadecimal digits", printable(text)))),
        }
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "sha256:{}", self.0)
    }
}

impl TryFrom<String> for Digest {
    type Error = Error;

    fn try_from(text: String) -> Result<Self, Error> {
        text.parse()
    }
}

impl From<Digest> for String {
    fn from(digest: Digest) -> Self {
        digest.to_string()
    }
}

/// Computes a [`Digest`] piece by piece.
pub(crate) struct Hasher(ring::digest::Context);

impl Hasher {
    pub(crate) fn new() -> Self {
        Self(ring::digest::Context::new(&ring::digest::SHA256))
    }

    pub(crate) fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    pub(crate) fn finish(self) -> Digest {
        Digest(HEXLOWER.encode(self.0.finish().as_ref()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_completed_as_docker_does_it() {
        let digest = Digest::of(b"");
        for (text, complete) in [
            ("nginx", "docker.io/library/nginx:latest"),
            ("python:3.12-slim", "docker.io/library/python:3.12-slim"),
            ("some/a__b--c.d", "docker.io/some/a__b--c.d:latest"),
            ("index.docker.io/nginx", "docker.io/library/nginx:latest"),
            ("localhost/a", "localhost/a:latest"),
            ("localhost:5000", "docker.io/library/localhost:5000"),
            ("Host.example/a", "host.example/a:latest"),
            ("host:5000/a/b/c:V1", "host:5000/a/b/c:V1"),
            ("[::1]:5000/a", "[::1]:5000/a:latest"),
            (&format!("quay.io/a@{digest}"), &format!("quay.io/a@{digest}")),
            (&format!("a:1@{digest}"), &format!("docker.io/library/a:1@{digest}")),
        ] {
            let reference: Reference = text.parse().expect(text);
            assert_eq!(reference.to_string(), complete);
            assert_eq!(complete.parse(), Ok(reference));
        }
    }

    #[test]
    fn malformed_references_are_refused_with_every_fault() {
        for text in
            ["", "Nginx", "a:", "a//b", "a/../b", "a b", "a?b", "a..b", "https://h.io/a", "u@h.io/a", "h:99999/a", "a@md5:0"]
        {
            assert!(text.parse::<Reference>().is_err(), "{text}");
        }
        let message = "h_.io/A:-@x".parse::<Reference>().expect_err("four faults").to_string();
        assert_eq!(message.matches(" must be ").count(), 4, "{message}");
    }
}
