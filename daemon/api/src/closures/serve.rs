//! The protocol of `nix-store --serve`, which `nix copy` speaks over SSH. One process handles any number of paths, and streams their
//! archives. Nix has supported version 2.5 since its release 2.1; `src/libstore/serve-protocol.hh` defines it.
//!
//! A number has 8 bytes, the lowest first. A text is its length and its bytes, padded to a multiple of 8. A list is its length and its texts.

use crate::drover::PathInfo;

/// Locations of `nix-store`: on NixOS, from Nix' own installer, and from packages of distributions.
pub const PROGRAMS: &[&str] = &[
    "/run/current-system/sw/bin/nix-store",
    "/nix/var/nix/profiles/default/bin/nix-store",
    "/usr/bin/nix-store",
    "/usr/local/bin/nix-store",
];

/// Size of the greeting with which the output of Nix starts.
pub const GREETING_BYTES: usize = 16;

const CLIENT_MAGIC: u64 = 0x390c_9deb;
const VERSION: u64 = 0x205;

/// Input for Nix.
#[derive(Debug, Default)]
pub struct Requests(pub Vec<u8>);

impl Requests {
    /// The start of the input.
    pub fn greeting() -> Self {
        Self::default().number(CLIENT_MAGIC).number(VERSION)
    }

    /// Asks which paths the store has, and protects all from garbage collection while Nix runs. The response is a list.
    #[must_use]
    pub fn valid_paths(self, paths: &[String]) -> Self {
        self.number(1).number(1).number(0).list(paths)
    }

    /// Asks for the descriptions of those paths that the store has: [`Responses::infos`].
    #[must_use]
    pub fn infos(self, paths: &[String]) -> Self {
        self.number(2).list(paths)
    }

    /// Asks for the archive of a path. The response has only that.
    #[must_use]
    pub fn archive(self, path: &str) -> Self {
        self.number(3).text(path)
    }

    /// Asks for the closure of paths. The response is a list.
    #[must_use]
    pub fn closure(self, paths: &[String]) -> Self {
        self.number(7).number(0).list(paths)
    }

    /// Adds a path, whose archive must follow. Nix verifies its hash and size, and responds with a number.
    #[must_use]
    pub fn add_path(self, info: &PathInfo) -> Self {
        // It has no deriver and no time of registration, and was not built here.
        let described = self.number(9).text(&info.path).text("").text(&info.nar_hash).list(&info.references);
        described.number(0).number(info.nar_size).number(0).list(&info.signatures).text(info.ca.as_deref().unwrap_or_default())
    }

    fn number(mut self, number: u64) -> Self {
        self.0.extend(number.to_le_bytes());
        self
    }

    fn text(self, text: &str) -> Self {
        let mut this = self.number(text.len() as u64);
        this.0.extend(text.bytes());
        this.0.resize(this.0.len().next_multiple_of(8), 0);
        this
    }

    fn list(self, texts: &[String]) -> Self {
        texts.iter().fold(self.number(texts.len() as u64), |this, text| this.text(text))
    }
}

/// Output of Nix, after its greeting. Each function returns `None` if that is incomplete.
#[derive(Debug)]
pub struct Responses<'a>(pub &'a [u8]);

impl Responses<'_> {
    /// Reads a list.
    pub fn list(&mut self) -> Option<Vec<String>> {
        (0..self.number()?).map(|_| self.text()).collect()
    }

    /// Reads the response to [`Requests::infos`].
    pub fn infos(&mut self) -> Option<Vec<PathInfo>> {
        let mut infos = Vec::new();
        loop {
            let path = self.text()?;
            if path.is_empty() {
                return Some(infos);
            }
            let (_deriver, references, _download_size) = (self.text()?, self.list()?, self.number()?);
            let (nar_size, nar_hash, ca, signatures) = (self.number()?, self.text()?, self.text()?, self.list()?);
            infos.push(PathInfo { path, nar_hash, nar_size, references, signatures, ca: Some(ca).filter(|ca| !ca.is_empty()) });
        }
    }

    fn number(&mut self) -> Option<u64> {
        let (number, rest) = self.0.split_first_chunk()?;
        self.0 = rest;
        Some(u64::from_le_bytes(*number))
    }

    fn text(&mut self) -> Option<String> {
        let length = usize::try_from(self.number()?).ok()?;
        let (padded, rest) = self.0.split_at_checked(length.checked_next_multiple_of(8)?)?;
        self.0 = rest;
        String::from_utf8(padded[..length].to_vec()).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_padded_and_only_read_if_it_is_complete() {
        let texts = ["abc".to_owned(), String::new()];
        let bytes = Requests::default().list(&texts).0;
        assert_eq!(bytes, b"\x02\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0abc\0\0\0\0\0\0\0\0\0\0\0\0\0");
        assert_eq!(Responses(&bytes).list().unwrap(), texts);
        assert!((0..bytes.len()).all(|length| Responses(&bytes[..length]).list().is_none()));
    }
}
