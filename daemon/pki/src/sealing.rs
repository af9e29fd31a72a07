//! The keys that seal the values of secrets, and their files: `master/secret-keys/<id>` in the data directory. They are in no log or
//! snapshot, and only encrypted in the [masters' archive](crate::recovery).
//!
//! A cluster gets another key by a rotation, or if no master has the present one any more. Former keys stay, for earlier snapshots.

use crate::directory::{Error, inherit_owner, io_error};
use crate::{files, hex, sha256_hex};
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::rand::{SecureRandom as _, SystemRandom};
use std::fmt;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// The file below a data directory in which a master explains that it lacks a key, for `drover doctor`.
pub const ERROR_FILE: &str = "master/secret-key-error";

/// A key is written as this prefix, its id, `-` and its bytes in hexadecimal. The id shows if a copy has a mistake.
pub(crate) const PREFIX: &str = "drover-secret-key-";

/// The length of an id.
const ID_DIGITS: usize = 16;

/// The length of a key's text without its prefix: the id, a hyphen, and the digits.
pub(crate) const BYTES_AFTER_PREFIX: usize = ID_DIGITS + 1 + 64;

/// A key for ChaCha20-Poly1305.
#[derive(Clone)]
pub struct SealingKey {
    id: String,
    bytes: [u8; 32],
}

impl SealingKey {
    /// Creates a random key.
    pub fn generate() -> Self {
        Self::of(random())
    }

    /// Reads the result of [`SealingKey::to_text`]. `None`: it is something else, or has been changed.
    pub fn parse(text: &str) -> Option<Self> {
        let (_, digits) = text.trim().rsplit_once('-')?;
        let byte = |index: usize| u8::from_str_radix(digits.get(2 * index..2 * index + 2)?, 16).ok();
        let key = Self::of((0..32).map(byte).collect::<Option<Vec<u8>>>()?.try_into().ok()?);
        (key.to_text() == text.trim()).then_some(key)
    }

    /// The key itself, as one line.
    pub fn to_text(&self) -> String {
        format!("{PREFIX}{}-{}", self.id, hex(&self.bytes))
    }

    /// The beginning of its hash. It is public.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Encrypts a value, so that it only opens as this version of this secret. Returns the nonce, the ciphertext and the tag.
    pub fn seal(&self, name: &str, version: u64, value: &[u8]) -> Vec<u8> {
        let (nonce, mut sealed) = (random::<NONCE_LEN>(), value.to_vec());
        self.cipher()
            .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), context(name, version), &mut sealed)
            .expect("a value is far shorter than the limit of the cipher");
        [nonce.as_slice(), &sealed].concat()
    }

    /// Decrypts the result of [`SealingKey::seal`]. `None`: it has been changed, or is of another key, secret or version.
    pub fn open(&self, name: &str, version: u64, sealed: &[u8]) -> Option<Vec<u8>> {
        let (nonce, rest) = sealed.split_first_chunk::<NONCE_LEN>()?;
        let mut buffer = rest.to_vec();
        let value = self.cipher().open_in_place(Nonce::assume_unique_for_key(*nonce), context(name, version), &mut buffer);
        value.ok().map(|value| value.to_vec())
    }

    /// Persists the key in the data directory of a master, unless it is there.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn store(&self, data_dir: &Path) -> Result<(), Error> {
        let dir = directory(data_dir);
        let (path, line) = (dir.join(&self.id), format!("{}\n", self.to_text()));
        if std::fs::read_to_string(&path).is_ok_and(|stored| stored == line) {
            return Ok(());
        }
        files::create_dir(&dir)
            .and_then(|()| inherit_owner(&dir))
            .and_then(|()| drover_files::sync_parent(&dir))
            .map_err(io_error("make the directory", &dir))?;
        files::write_atomically(&path, line.as_bytes()).map_err(io_error("write", &path))
    }

    fn of(bytes: [u8; 32]) -> Self {
        Self { id: sha256_hex(&[PREFIX.as_bytes(), &bytes].concat())[..ID_DIGITS].to_owned(), bytes }
    }

    fn cipher(&self) -> LessSafeKey {
        LessSafeKey::new(UnboundKey::new(&CHACHA20_POLY1305, &self.bytes).expect("the key has the length of the cipher's"))
    }
}

impl fmt::Debug for SealingKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SealingKey").field("id", &self.id).finish_non_exhaustive()
    }
}

/// The keys in the data directory of a master. A corrupt file counts as missing, so that a copy from another master replaces it.
///
/// # Errors
/// The directory or a file cannot be read.
pub fn load(data_dir: &Path) -> Result<Vec<SealingKey>, Error> {
    let dir = directory(data_dir);
    let entries = match std::fs::read_dir(&dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.map_err(io_error("read", &dir))?,
    };
    let mut keys = Vec::new();
    for entry in entries {
        let entry = entry.map_err(io_error("read", &dir))?;
        // Other names are those of incomplete writes.
        if entry.file_name().len() == ID_DIGITS {
            let bytes = std::fs::read(entry.path()).map_err(io_error("read", &entry.path()))?;
            keys.extend(SealingKey::parse(&String::from_utf8_lossy(&bytes)));
        }
    }
    keys.sort_by(|a, b| a.id.cmp(&b.id));
    Ok(keys)
}

/// Writes keys to a file that only this user can read, one a line. The file is replaced atomically.
///
/// # Errors
/// The file cannot be written.
pub fn save(path: &Path, keys: &[SealingKey]) -> Result<(), Error> {
    let lines: String = keys.iter().map(|key| key.to_text() + "\n").collect();
    files::write_own(path, lines.as_bytes()).map_err(io_error("write", path))
}

/// A random value for a secret: letters and digits, which need no quotes in a URL, a shell or a configuration file.
pub fn random_value(length: usize) -> String {
    let bytes = std::iter::repeat_with(random::<64>).flatten();
    bytes.filter(u8::is_ascii_alphanumeric).take(length).map(char::from).collect()
}

fn directory(data_dir: &Path) -> PathBuf {
    data_dir.join("master/secret-keys")
}

fn context(name: &str, version: u64) -> Aad<String> {
    Aad::from(format!("{version} {name}"))
}

fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).expect("the kernel's random source does not fail");
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::MetadataExt;

    #[test]
    fn a_value_only_opens_with_its_key_name_and_version() {
        let key = SealingKey::generate();
        let sealed = key.seal("/a", 1, b"\0value");
        assert_eq!(key.open("/a", 1, &sealed).unwrap(), b"\0value");
        assert_ne!(key.seal("/a", 1, b"\0value"), sealed, "equal values would be recognised");
        assert_eq!([key.open("/b", 1, &sealed), key.open("/a", 2, &sealed)], [None, None]);
        assert_eq!(SealingKey::generate().open("/a", 1, &sealed), None);
        for at in 0..sealed.len() {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert_eq!([key.open("/a", 1, &changed), key.open("/a", 1, &sealed[..at])], [None, None], "{at}");
        }
    }

    /// Saved keys and backups must open in later releases.
    #[test]
    fn the_formats_of_key_and_value_stay() {
        let key = SealingKey::parse(
            "drover-secret-key-f0921cffc1a888ad-000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f",
        )
        .unwrap();
        let sealed = [
            [0; NONCE_LEN].as_slice(),
            &[107, 139, 211, 225, 218, 89, 254, 204, 156, 161, 188, 12, 92, 216, 87, 132, 161, 198],
        ]
        .concat();
        assert_eq!(key.open("/shop/db", 3, &sealed).unwrap(), b"s3");
    }

    #[test]
    fn a_stored_key_is_private_and_a_corrupt_one_is_replaced() {
        let (dir, key) = (tempfile::tempdir().unwrap(), SealingKey::generate());
        let loaded = || load(dir.path()).unwrap().iter().map(SealingKey::to_text).collect::<Vec<_>>();
        let path = directory(dir.path()).join(key.id());
        for _ in 0..2 {
            assert!(loaded().is_empty());
            key.store(dir.path()).unwrap();
            assert_eq!((loaded(), std::fs::metadata(&path).unwrap().mode() & 0o777), (vec![key.to_text()], 0o600));
            let mut text = key.to_text();
            let last = text.pop().unwrap();
            std::fs::write(&path, format!("{text}{}", if last == '0' { 1 } else { 0 })).unwrap();
        }
    }
}
