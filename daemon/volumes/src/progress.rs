//! How far a transfer is.

use std::sync::{Mutex, PoisonError};

/// A transfer updates it, and another thread reads it.
#[derive(Debug, Default)]
pub struct Progress(Mutex<Numbers>);

/// The state of a [`Progress`]. The sender of a copy only counts steps.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Numbers {
    /// Entries of any kind that were seen.
    pub files: u64,
    /// Bytes that were compared or copied.
    pub bytes: u64,
    /// The value of `bytes` at the end; `None` while it is unknown.
    pub bytes_total: Option<u64>,
    /// The part of `bytes` that was written.
    pub bytes_written: u64,
    /// Increases with any work.
    pub steps: u64,
    /// Whether it is in a call that can take long without a step.
    pub waits_for_disk: bool,
}

impl Progress {
    /// The current numbers.
    pub fn numbers(&self) -> Numbers {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn step(&self, update: impl FnOnce(&mut Numbers)) {
        let mut numbers = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        numbers.steps += 1;
        update(&mut numbers);
    }

    /// For another pass.
    pub(crate) fn restart(&self) {
        self.step(|numbers| *numbers = Numbers { steps: numbers.steps, ..Numbers::default() });
    }

    pub(crate) fn wait_for_disk<T>(&self, call: impl FnOnce() -> T) -> T {
        self.step(|numbers| numbers.waits_for_disk = true);
        let result = call();
        self.step(|numbers| numbers.waits_for_disk = false);
        result
    }
}
