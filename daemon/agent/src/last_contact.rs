//! Time of the last contact with a master. A run that must not overlap with the next one may continue only for a
//! limited time after it ([`drover_core::node::unit::ReconcileInput::leaderless_for`]), even if this process stops meanwhile.
//!
//! The time is saved where it survives a restart of the agent but not a reboot. It is monotonic and includes suspend.

use nix::time::ClockId;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The file: the boot id, and milliseconds since boot.
#[derive(Debug)]
pub(crate) struct LastContact {
    file: File,
    boot_id: String,
}

impl LastContact {
    /// Opens the file in `directory` and returns its time if it is from this boot.
    ///
    /// A time in the future is the end of an absence that the masters granted to the previous agent. This start ends
    /// the absence, so the time becomes `now`, for later restarts too.
    ///
    /// # Errors
    /// The file cannot be opened, read or written.
    pub(crate) fn open(directory: &Path, boot_id: &str, now: Duration) -> io::Result<(Self, Option<Duration>)> {
        let path = directory.join("last-heard");
        let file = OpenOptions::new().read(true).write(true).create(true).truncate(false).open(path)?;
        let text = io::read_to_string(&file)?;
        let at = text.strip_prefix(boot_id).and_then(|millis| millis.trim().parse().ok()).map(Duration::from_millis);
        let this = Self { file, boot_id: boot_id.to_owned() };
        if at.is_some_and(|at| at > now) {
            this.save(now)?;
            return Ok((this, Some(now)));
        }
        Ok((this, at))
    }

    /// Saves the time of the last contact.
    ///
    /// # Errors
    /// The file cannot be written.
    pub(crate) fn save(&self, now: Duration) -> io::Result<()> {
        // The length is fixed, so that one write replaces the whole content.
        self.file.write_all_at(format!("{} {:020}\n", self.boot_id, now.as_millis()).as_bytes(), 0)
    }
}

/// The unit's runtime directory, which is in memory, or `fallback` if it has none.
pub(crate) fn directory(fallback: PathBuf) -> PathBuf {
    std::env::var_os("RUNTIME_DIRECTORY").map_or(fallback, PathBuf::from)
}

/// Time since boot, including suspend.
pub(crate) fn since_boot() -> Duration {
    ClockId::CLOCK_BOOTTIME.now().expect("Linux has this clock").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_time_is_kept_across_restarts_but_not_reboots() {
        let directory = tempfile::tempdir().unwrap();
        let open_at = |boot, seconds| LastContact::open(directory.path(), boot, Duration::from_secs(seconds)).unwrap();
        let open = |boot| open_at(boot, 1000);
        let (file, at) = open("b1");
        assert_eq!(at, None);
        for millis in [100_000, 7] {
            file.save(Duration::from_millis(millis)).unwrap();
            assert_eq!(open("b1").1, Some(Duration::from_millis(millis)));
        }
        assert_eq!(open("b2").1, None);
        // The end of an absence counts only until the next start.
        file.save(Duration::from_secs(600)).unwrap();
        assert_eq!(open_at("b1", 60).1, Some(Duration::from_secs(60)));
        assert_eq!(open_at("b1", 200).1, Some(Duration::from_secs(60)));
    }
}
