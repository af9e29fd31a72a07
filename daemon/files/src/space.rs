//! Measures how full disks are. Every daemon does that for the directories that it or its tasks write.
//!
//! A file system can hang, so a [`Gauge`] measures in a thread of its own. Each result has an age, and an old one counts as unknown.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Time between two measurements.
const INTERVAL: Duration = Duration::from_secs(5);

/// An older measurement says nothing about the present.
const AGE_MAX: Duration = Duration::from_secs(30);

/// How full a file system is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Space {
    /// Bytes in use.
    pub used_bytes: u64,
    /// Its size, without what only root may use.
    pub total_bytes: u64,
    /// Inodes in use.
    pub used_inodes: u64,
    /// All inodes; 0 if their number has no limit.
    pub total_inodes: u64,
}

/// Repeats a measurement until it is dropped.
#[derive(Debug)]
pub struct Gauge<T>(Arc<Mutex<(Instant, Option<T>)>>);

/// What a [`Gauge`] has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reading<T> {
    /// Its first measurement has just begun.
    Pending,
    /// A recent result.
    Current(T),
    /// It has had no result for more than this time.
    Stalled(Duration),
}

impl Space {
    /// That of the file system with a path.
    ///
    /// # Errors
    /// The path is missing, or the file system has failed.
    pub fn of(path: &Path) -> io::Result<Self> {
        let found = rustix::fs::statvfs(path)?;
        let used_blocks = found.f_blocks.saturating_sub(found.f_bfree);
        Ok(Self {
            used_bytes: used_blocks.saturating_mul(found.f_frsize),
            total_bytes: used_blocks.saturating_add(found.f_bavail).saturating_mul(found.f_frsize),
            used_inodes: found.f_files.saturating_sub(found.f_ffree),
            total_inodes: found.f_files,
        })
    }
}

impl<T: Clone + Send + 'static> Gauge<T> {
    /// Starts the thread.
    pub fn start(mut measure: impl FnMut() -> T + Send + 'static) -> Self {
        let gauge = Self(Arc::new(Mutex::new((Instant::now(), None))));
        let shared = Arc::downgrade(&gauge.0);
        std::thread::spawn(move || {
            while let (value, Some(shared)) = (measure(), shared.upgrade()) {
                *shared.lock().unwrap_or_else(PoisonError::into_inner) = (Instant::now(), Some(value));
                drop(shared);
                std::thread::sleep(INTERVAL);
            }
        });
        gauge
    }

    /// The last result, unless it is too old at `now`.
    pub fn read(&self, now: Instant) -> Reading<T> {
        let (at, value) = &*self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match value {
            _ if now.saturating_duration_since(*at) > AGE_MAX => Reading::Stalled(AGE_MAX),
            Some(value) => Reading::Current(value.clone()),
            None => Reading::Pending,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_measurement_that_hangs_becomes_unknown() {
        let (results, awaited) = std::sync::mpsc::channel();
        let gauge = Gauge::start(move || awaited.recv().ok());
        let later = || Instant::now() + AGE_MAX * 2;
        assert_eq!([gauge.read(Instant::now()), gauge.read(later())], [Reading::Pending, Reading::Stalled(AGE_MAX)]);
        results.send(7).unwrap();
        while gauge.read(Instant::now()) == Reading::Pending {
            std::thread::yield_now();
        }
        assert_eq!([gauge.read(Instant::now()), gauge.read(later())], [Reading::Current(Some(7)), Reading::Stalled(AGE_MAX)]);
    }
}
