//! How closures travel from the client to the masters, between masters, and to agents. [`serve`] is the protocol at both ends, with Nix.
//!
//! A stream of archives has, for each store path, its [`PathInfo`] as one line of JSON and then the `narSize` bytes of its archive.

pub mod serve;

use crate::drover::PathInfo;
use crate::store_paths::is_whole_path;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Where an agent posts [`Paths`]. The response is a [`ClosureOffer`](crate::drover::ClosureOffer) with the closures that the masters have
/// completely. Earlier releases respond with 404.
pub const LOOKUP_PATH: &str = "/agent/v1/closures";

/// Where an agent posts [`Paths`] to get a stream of their archives, in that order.
pub const ARCHIVES_PATH: &str = "/agent/v1/closures/archives";

/// Most store paths in an offer.
pub const PATHS_MAX: usize = 20_000;

/// Size limit of a message that lists paths.
pub const LIST_BYTES_MAX: usize = 64 << 20;

/// Size limit of the line before an archive.
const LINE_BYTES_MAX: usize = 2 << 20;

/// Size limit of an archive.
const ARCHIVE_BYTES_MAX: u64 = 1 << 40;

const BASE_32: &[u8; 32] = b"0123456789abcdfghijklmnpqrsvwxyz";

/// Store paths.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Paths {
    /// Each is `/nix/store/HASH-NAME`.
    pub paths: Vec<String>,
}

/// A SHA-256 as [`PathInfo::nar_hash`].
pub fn nar_hash(digest: &[u8]) -> String {
    let byte = |at: usize| usize::from(digest.get(at).copied().unwrap_or(0));
    let digit = |bit: usize| char::from(BASE_32[((byte(bit / 8) | (byte(bit / 8 + 1) << 8)) >> (bit % 8)) & 31]);
    "sha256:".chars().chain((0..52).rev().map(|at| digit(at * 5))).collect()
}

/// Whether a text is a store path. Unlike the paths that tasks name, those in a closure may be derivations.
fn is_path(text: &str) -> bool {
    is_whole_path(text.strip_suffix(".drv").unwrap_or(text))
}

/// The members of `info` that are invalid, each with the reason. Valid ones are safe in the name of a file and in a line of text.
pub fn check(info: &PathInfo) -> Vec<(&'static str, &'static str)> {
    let is_word = |text: &String| (1..=1024).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic());
    let is_hash = |hash: &str| hash.len() == 52 && hash.bytes().all(|byte| BASE_32.contains(&byte));
    let checks = [
        (is_path(&info.path), "path", "must be a path directly below /nix/store"),
        (info.nar_hash.strip_prefix("sha256:").is_some_and(is_hash), "narHash", "must be sha256: and a hash in Nix's base 32"),
        ((1..=ARCHIVE_BYTES_MAX).contains(&info.nar_size), "narSize", "must be between 1 byte and 1 TiB"),
        (info.references.iter().all(|path| is_path(path)), "references", "must be paths directly below /nix/store"),
        (info.signatures.len() <= 64 && info.signatures.iter().all(is_word), "signatures", "must be at most 64 of KEY:BASE64"),
        (info.ca.iter().all(is_word), "ca", "must be a content address"),
    ];
    checks.into_iter().filter(|(holds, ..)| !holds).map(|(_, member, why)| (member, why)).collect()
}

/// Sorts paths so that each follows those that it refers to, as Nix needs them.
pub fn references_first(infos: &[PathInfo]) -> Vec<&PathInfo> {
    let by_path: BTreeMap<&str, &PathInfo> = infos.iter().map(|info| (info.path.as_str(), info)).collect();
    let (mut seen, mut sorted) = (BTreeSet::new(), Vec::new());
    let mut stack: Vec<(&PathInfo, bool)> = infos.iter().rev().map(|info| (info, false)).collect();
    while let Some((info, has_references)) = stack.pop() {
        if has_references {
            sorted.push(info);
        } else if seen.insert(&info.path) {
            stack.push((info, true));
            stack.extend(info.references.iter().filter_map(|path| Some((*by_path.get(path.as_str())?, false))));
        }
    }
    sorted
}

/// The line before an archive.
pub fn line_of(info: &PathInfo) -> Vec<u8> {
    let mut line = drover_core::model::json::to_vec(info);
    line.push(b'\n');
    line
}

/// A part of a stream of archives.
#[derive(Debug, PartialEq, Eq)]
pub enum Piece<'a> {
    /// An archive starts. The description has passed [`check`].
    Start(PathInfo),
    /// Bytes of the archive, and whether they are its last.
    Bytes(&'a [u8], bool),
}

/// Splits a stream of archives.
#[derive(Debug, Default)]
pub struct Splitter {
    line: Vec<u8>,
    /// The bytes of the current archive that have not come yet.
    left: u64,
}

impl Splitter {
    /// Takes the next piece from `input`. `None`: that is used up.
    ///
    /// # Errors
    /// The line before an archive is invalid.
    pub fn take<'a>(&mut self, input: &mut &'a [u8]) -> Result<Option<Piece<'a>>, String> {
        if input.is_empty() {
            return Ok(None);
        }
        if self.left > 0 {
            let bytes;
            (bytes, *input) = input.split_at(input.len().min(usize::try_from(self.left).unwrap_or(usize::MAX)));
            self.left -= bytes.len() as u64;
            return Ok(Some(Piece::Bytes(bytes, self.left == 0)));
        }
        let end = input.iter().position(|byte| *byte == b'\n');
        let part;
        (part, *input) = input.split_at(end.map_or(input.len(), |end| end + 1));
        if self.line.len() + part.len() > LINE_BYTES_MAX {
            return Err(format!("the line before an archive has more than {LINE_BYTES_MAX} bytes"));
        }
        self.line.extend_from_slice(part);
        if end.is_none() {
            return Ok(None);
        }
        let info: PathInfo = serde_json::from_slice(&std::mem::take(&mut self.line))
            .map_err(|error| format!("the line before an archive is invalid: {error}"))?;
        if let Some((member, why)) = check(&info).first() {
            return Err(format!("in the line before an archive, {member} {why}"));
        }
        self.left = info.nar_size;
        Ok(Some(Piece::Start(info)))
    }

    /// Whether the stream may end here.
    pub fn is_between_archives(&self) -> bool {
        self.left == 0 && self.line.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(name: &str) -> String {
        format!("/nix/store/{}-{name}", "a".repeat(32))
    }

    fn info(name: &str, references: &[&str]) -> PathInfo {
        let references = references.iter().map(|name| path(name)).collect();
        PathInfo { path: path(name), nar_hash: nar_hash(&[0; 32]), nar_size: 3, references, ..PathInfo::default() }
    }

    #[test]
    fn hashes_are_written_as_nix_does() {
        let of_nothing = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
        let digest: Vec<u8> = (0..32).map(|at| u8::from_str_radix(&of_nothing[2 * at..2 * at + 2], 16).unwrap()).collect();
        assert_eq!(nar_hash(&digest), "sha256:0mdqa9w1p6cmli6976v4wi0sw9r4p5prkj7lzfd1877wk11c9c73");
    }

    #[test]
    fn all_invalid_members_are_reported() {
        assert_eq!(check(&info("a.drv", &["b"])), []);
        let signatures = vec!["key:x\nURL: y".to_owned()];
        let bad = PathInfo { path: path("a/../b"), signatures, ca: Some(String::new()), nar_size: 0, ..info("a", &["b c"]) };
        let members: Vec<_> = check(&bad).into_iter().map(|(member, _)| member).collect();
        assert_eq!(members, ["path", "narSize", "references", "signatures", "ca"]);
    }

    #[test]
    fn a_path_follows_its_references() {
        let infos = [info("app", &["libc", "ssl", "app"]), info("ssl", &["libc", "elsewhere"]), info("libc", &["libc"])];
        assert_eq!(references_first(&infos), [&infos[2], &infos[1], &infos[0]]);
    }

    #[test]
    fn a_stream_is_split_wherever_its_chunks_end() {
        let stream = [line_of(&info("a", &[])), b"1\n3".to_vec(), line_of(&info("b", &[])), b"456".to_vec()].concat();
        for size in [1, 2, 7, stream.len()] {
            let (mut splitter, mut seen) = (Splitter::default(), String::new());
            for mut chunk in stream.chunks(size) {
                while let Some(piece) = splitter.take(&mut chunk).unwrap() {
                    seen += &match piece {
                        Piece::Start(info) => format!("{}:", &info.path[44..]),
                        Piece::Bytes(bytes, is_last) => format!("{}{}", bytes.escape_ascii(), if is_last { ";" } else { "" }),
                    };
                }
            }
            assert_eq!((seen.as_str(), splitter.is_between_archives()), (r"a:1\n3;b:456;", true));
        }
        assert!(Splitter::default().take(&mut &b"{}\n"[..]).is_err());
        assert!(Splitter::default().take(&mut &vec![b' '; LINE_BYTES_MAX + 1][..]).is_err());
    }
}
