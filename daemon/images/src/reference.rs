//! Names of images and of content.

use std::fmt;
use std::str::FromStr;

use data_encoding::HEXLOWER;
use drover_core::model::tasks::image::ImageName;
use drover_core::model::tasks::store_paths::StorePath;
use serde::{Deserialize, Serialize};

use crate::error::{Error, printable};

/// The [name](ImageName) of an image, with its digest parsed, or the store path of its archive.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Reference {
    source: Source,
    digest: Option<Digest>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Source {
    Registry(ImageName),
    Archive(StorePath),
}

/// A SHA-256 sum, written as `sha256:` and 64 hexadecimal digits.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Digest(String);

impl Reference {
    /// The host, with the port if the reference has one. Empty for an archive.
    pub fn registry(&self) -> &str {
        self.name().map_or("", |name| name.registry.as_str())
    }

    /// The path in the registry, such as `library/nginx`. Empty for an archive.
    pub fn repository(&self) -> &str {
        self.name().map_or("", |name| name.repository.as_str())
    }

    /// The tag. Only an archive and a reference with a digest may have none.
    pub fn tag(&self) -> Option<&str> {
        self.name()?.tag.as_deref()
    }

    /// The digest of the manifest or of the index, if the reference has one.
    pub fn digest(&self) -> Option<&Digest> {
        self.digest.as_ref()
    }

    /// Its file in the Nix store, if it is not in a registry.
    pub fn archive(&self) -> Option<&StorePath> {
        if let Source::Archive(path) = &self.source { Some(path) } else { None }
    }

    fn name(&self) -> Option<&ImageName> {
        if let Source::Registry(name) = &self.source { Some(name) } else { None }
    }
}

impl FromStr for Reference {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        if let Some(path) = StorePath::parse(text) {
            return Ok(Self { source: Source::Archive(path), digest: None });
        }
        let invalid = |faults| Error::Reference(format!("`{}` is not the name of an image: {faults}", printable(text)));
        let name: ImageName = text.parse().map_err(invalid)?;
        Ok(Self { digest: name.digest.as_deref().map(str::parse).transpose()?, source: Source::Registry(name) })
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.source {
            Source::Registry(name) => name.fmt(f),
            Source::Archive(path) => path.fmt(f),
        }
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
