//! The recovery key, and the archive of the masters that only it opens.
//!
//! A node uploads that archive, and must not read it. So the leader encrypts it as a sequence of records:
//!
//! ```text
//! drover-masters-1 ID\n       ID: 32 random hexadecimal digits
//! LENGTH SEALED …             LENGTH: 4 bytes, big-endian. SEALED: a byte for the kind, and the content with deflate
//! ```
//! Each record is [sealed](SealingKey::seal) for the first line and its number, and the last has the kind [`Part::End`]. So none can be
//! changed, moved, or left out.

use crate::directory::Error;
use crate::sealing::{self, SealingKey};
use crate::{Credentials, backup, random_hex, sha256_hex};
use flate2::Compression;
use flate2::read::{DeflateDecoder, DeflateEncoder};
use std::io::Read;
use std::path::Path;

const PREFIX: &str = "drover-recovery-key-";

/// Follows the prefix in a key that has replaced another.
const ROTATED: &str = "rotated-";

const MAGIC: &str = "drover-masters-1 ";
const FIRST_LINE_BYTES: usize = MAGIC.len() + 33;

/// Size limit of a record. The largest are pieces of the history.
const RECORD_BYTES_MAX: usize = 48 << 20;

/// Opens all backups of a cluster.
#[derive(Clone, Debug)]
pub struct RecoveryKey {
    key: SealingKey,
    is_rotated: bool,
}

/// The kinds of records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// The next bytes of a [backup](backup::Backup::parse): the authority and the state.
    Backup = 0,
    /// A key of the secrets, as text.
    SecretKey = 1,
    /// A piece of the history, as JSON.
    History = 2,
    /// There are no more.
    End = 3,
}

/// Writes an archive.
pub struct Sealer {
    key: SealingKey,
    first_line: String,
    number: u64,
}

/// Reads an archive.
pub struct Opener {
    key: SealingKey,
    unread: Vec<u8>,
    first_line: Option<String>,
    number: u64,
    is_whole: bool,
}

/// An archive is not what a master has written with this key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the archive of the masters is corrupt or incomplete, or of a later release")]
pub struct Corrupt;

impl RecoveryKey {
    /// Creates a random key.
    pub fn generate() -> Self {
        Self { key: SealingKey::generate(), is_rotated: false }
    }

    /// Creates a random key for a destination that has the repositories of another one.
    pub fn generate_rotated() -> Self {
        Self { is_rotated: true, ..Self::generate() }
    }

    /// What follows the names of its repositories. restic cannot change the key of the data in one, so a new key needs new ones.
    pub fn suffix(&self) -> String {
        if self.is_rotated { format!("-{}", self.id()) } else { String::new() }
    }

    /// Finds the result of [`Self::to_text`] in a text, also in quotes or wrapped by a mail program. The manual shows how a shell does the
    /// same. `None`: there is none, or it has been changed.
    pub fn parse(text: &str) -> Option<Self> {
        let text: String = text.chars().filter(|letter| matches!(letter, 'a'..='z' | '0'..='9' | '-')).collect();
        text.split(PREFIX).skip(1).find_map(|rest| {
            let digits = rest.trim_start_matches(ROTATED).get(..sealing::BYTES_AFTER_PREFIX)?;
            Some(Self {
                key: SealingKey::parse(&format!("{}{digits}", sealing::PREFIX))?,
                is_rotated: rest.starts_with(ROTATED),
            })
        })
    }

    /// The key itself, as one word.
    pub fn to_text(&self) -> String {
        self.key.to_text().replace(sealing::PREFIX, &[PREFIX, if self.is_rotated { ROTATED } else { "" }].concat())
    }

    /// The beginning of its hash. It is public.
    pub fn id(&self) -> &str {
        self.key.id()
    }

    /// The password of the restic repository with this name. The manual shows how a shell computes it.
    pub fn password_of(&self, repository: &str) -> String {
        sha256_hex(format!("{repository} {}\n", self.to_text()).as_bytes())
    }
}

impl Sealer {
    /// Starts the archive of a master. Returns its first bytes, with the authority and the keys of the secrets. The snapshot must follow.
    ///
    /// # Errors
    /// These cannot be read.
    pub fn start(key: &RecoveryKey, credentials: &Credentials, data_dir: &Path) -> Result<(Self, Vec<u8>), Error> {
        let mut sealer = Self::new(key);
        let mut bytes = sealer.first_line.clone().into_bytes();
        bytes.extend(sealer.record(Part::Backup, &backup::head_of(&credentials.load_authority()?)));
        for key in sealing::load(data_dir)? {
            bytes.extend(sealer.record(Part::SecretKey, key.to_text().as_bytes()));
        }
        Ok((sealer, bytes))
    }

    /// The bytes of the next record.
    pub fn record(&mut self, part: Part, content: &[u8]) -> Vec<u8> {
        let mut plain = vec![part as u8];
        DeflateEncoder::new(content, Compression::fast()).read_to_end(&mut plain).expect("memory can be read");
        let sealed = self.key.seal(&self.first_line, self.number, &plain);
        self.number += 1;
        [&u32::try_from(sealed.len()).unwrap_or(u32::MAX).to_be_bytes()[..], &sealed].concat()
    }

    fn new(key: &RecoveryKey) -> Self {
        Self { key: key.key.clone(), first_line: format!("{MAGIC}{}\n", random_hex(16)), number: 0 }
    }
}

impl Opener {
    /// One that has read nothing.
    pub fn new(key: &RecoveryKey) -> Self {
        Self { key: key.key.clone(), unread: Vec::new(), first_line: None, number: 0, is_whole: false }
    }

    /// Takes the next bytes of the archive, and returns the records that they complete.
    ///
    /// # Errors
    /// One of them is corrupt.
    pub fn push(&mut self, bytes: &[u8]) -> Result<Vec<(Part, Vec<u8>)>, Corrupt> {
        self.unread.extend_from_slice(bytes);
        if self.first_line.is_none() && self.unread.len() >= FIRST_LINE_BYTES {
            self.first_line = Some(String::from_utf8(self.unread.drain(..FIRST_LINE_BYTES).collect()).map_err(|_| Corrupt)?);
        }
        let mut records = Vec::new();
        while let (Some(first_line), Some((length, rest))) = (&self.first_line, self.unread.split_first_chunk::<4>()) {
            let length = u32::from_be_bytes(*length) as usize;
            if length > RECORD_BYTES_MAX || self.is_whole || !first_line.starts_with(MAGIC) {
                return Err(Corrupt);
            }
            let Some(sealed) = rest.get(..length) else { break };
            let plain = self.key.open(first_line, self.number, sealed).ok_or(Corrupt)?;
            let (kind, compressed) = plain.split_first().ok_or(Corrupt)?;
            let part = *[Part::Backup, Part::SecretKey, Part::History, Part::End].get(usize::from(*kind)).ok_or(Corrupt)?;
            let mut content = Vec::new();
            DeflateDecoder::new(compressed).read_to_end(&mut content).map_err(|_| Corrupt)?;
            self.unread.drain(..4 + length);
            (self.number, self.is_whole) = (self.number + 1, part == Part::End);
            records.push((part, content));
        }
        Ok(records)
    }

    /// To be called after the last bytes.
    ///
    /// # Errors
    /// The archive is not whole.
    pub fn finish(self) -> Result<(), Corrupt> {
        if self.is_whole && self.unread.is_empty() { Ok(()) } else { Err(Corrupt) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn opened(key: &RecoveryKey, archive: &[u8]) -> Result<Vec<(Part, Vec<u8>)>, Corrupt> {
        let mut opener = Opener::new(key);
        let records = archive.chunks(7).map(|piece| opener.push(piece)).collect::<Result<Vec<_>, _>>()?;
        opener.finish().map(|()| records.concat())
    }

    #[test]
    fn an_archive_opens_only_whole_in_its_order_and_with_its_key() {
        let key = RecoveryKey::generate();
        let parts = [(Part::Backup, b"state".to_vec()), (Part::History, b"runs".to_vec()), (Part::End, Vec::new())];
        let [(line, [state, runs, end]), (_, [other_state, ..])] = [(); 2].map(|()| {
            let mut sealer = Sealer::new(&key);
            (sealer.first_line.clone().into_bytes(), parts.clone().map(|(part, content)| sealer.record(part, &content)))
        });
        let archive =
            |records: &[&Vec<u8>]| [&line].iter().chain(records).flat_map(|bytes| bytes.iter().copied()).collect::<Vec<u8>>();
        let whole = archive(&[&state, &runs, &end]);
        assert_eq!(opened(&key, &whole), Ok(parts.to_vec()));
        assert_eq!(opened(&RecoveryKey::generate(), &whole), Err(Corrupt));
        assert!((0..whole.len()).all(|length| opened(&key, &whole[..length]).is_err()));
        for records in [&[&runs, &state, &end][..], &[&state, &end], &[&other_state, &runs, &end], &[&state, &runs, &end, &end]]
        {
            assert_eq!(opened(&key, &archive(records)), Err(Corrupt));
        }
    }

    /// Both were made by another program, from the description above and in the manual.
    #[test]
    fn golden_archive_and_password() {
        let key = RecoveryKey::parse(include_str!("../golden/recovery-key.txt")).unwrap();
        let parts = [(Part::Backup, "state"), (Part::SecretKey, "key"), (Part::History, "runs"), (Part::End, "")];
        assert_eq!(
            opened(&key, include_bytes!("../golden/masters.sealed")),
            Ok(parts.map(|(part, text)| (part, text.into())).into())
        );
        assert_eq!(key.password_of("masters"), "0ab0c7627ca395ccb5ac4015f44c3e9189fdb8b29b9c080b2e70f7bc46b1cbe7");
    }

    #[test]
    fn a_key_is_found_in_a_note_and_a_typing_error_is_noticed() {
        let key = RecoveryKey::generate();
        let text = key.to_text();
        let (start, end) = text.split_at(72);
        for saved in [
            format!("# shop\r\n{text}\r\n"),
            format!("key=\"{text}\" # of the shop"),
            format!("it starts with drover-recovery-key-:\n> {start}\n> {end}\nbye"),
            format!("{start}=\r\n{end}"),
        ] {
            assert_eq!(RecoveryKey::parse(&saved).unwrap().to_text(), key.to_text(), "{saved}");
        }
        let mistyped = format!("{}{}", &text[..text.len() - 1], if text.ends_with('0') { 1 } else { 0 });
        assert!(RecoveryKey::parse(&mistyped).is_none() && RecoveryKey::parse(&key.key.to_text()).is_none());
    }
}
