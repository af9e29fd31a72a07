//! `--save-key`: the file that gets a recovery key. It may be the only copy of another one, so it is never overwritten.

use crate::client::own_code;
use crate::exit::{Exit, Failure};
use drover_pki::recovery::RecoveryKey;
use std::io::{self, ErrorKind};
use std::path::Path;

const MODE: u32 = 0o600;

/// Fails unless the file can be created. To be called before anything changes.
pub(crate) fn check_new(file: &Path) -> Result<(), Failure> {
    drover_files::write_new(file, MODE, b"").and_then(|()| std::fs::remove_file(file)).map_err(|error| failure(file, &error))
}

/// Creates the file, for its owner only, and persists it.
pub(crate) fn save(file: &Path, key: &str) -> Result<(), Failure> {
    drover_files::write_new(file, MODE, format!("{key}\n").as_bytes()).map_err(|error| failure(file, &error))
}

/// Whether a file has a recovery key.
pub(crate) fn has_key(file: &Path) -> bool {
    // Mail programs and editors keep a key's file small.
    let is_small = file.metadata().is_ok_and(|found| found.is_file() && found.len() <= 1 << 20);
    is_small && std::fs::read(file).is_ok_and(|bytes| RecoveryKey::parse(&String::from_utf8_lossy(&bytes)).is_some())
}

/// Tells the user what to do with the file.
pub(crate) fn advice(file: &Path) -> String {
    format!("the recovery key is in {}. It is never shown again: keep a copy outside the cluster", file.display())
}

fn failure(file: &Path, error: &io::Error) -> Failure {
    let failure =
        Failure::new(Exit::Failed, format!("no recovery key can be saved in {}", file.display())).code(own_code::BAD_FILE);
    match error.kind() {
        ErrorKind::AlreadyExists => {
            failure.because("it exists, and drover overwrites no key").remedy("the same command with another --save-key")
        }
        _ => failure.because(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{MetadataExt, symlink};

    #[test]
    fn a_key_is_only_written_to_a_new_file() {
        let directory = tempfile::tempdir().unwrap();
        let [file, link, elsewhere] = ["key", "link", "none/key"].map(|name| directory.path().join(name));
        assert!(check_new(&file).is_ok() && !file.exists());
        assert!(save(&file, "first").is_ok());
        symlink(directory.path().join("target"), &link).unwrap();
        for refused in [&file, &link, &elsewhere, directory.path()] {
            assert!(check_new(refused).is_err() && save(refused, "second").is_err(), "{refused:?}");
        }
        assert_eq!(
            (std::fs::read_to_string(&file).unwrap().as_str(), file.metadata().unwrap().mode() & 0o777),
            ("first\n", 0o600)
        );
    }
}
