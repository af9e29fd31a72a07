//! How far an order is, and whether the destination holds it up. restic retries for up to 15 minutes, and waits for a response without a limit.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How long restic may make no progress while it repeats a request, and how long it may transfer nothing otherwise. It gives up
/// the removal of a lock after a minute, without an error.
const RETRIES_PATIENCE: Duration = Duration::from_secs(20);
const SILENCE_PATIENCE: Duration = Duration::from_secs(40);

#[derive(Default)]
pub(super) struct Progress(Mutex<Numbers>);

#[derive(Default)]
struct Numbers {
    bytes: u64,
    /// Increases with any work.
    steps: u64,
    /// Since when the order waits for restic, if it does.
    waits_since: Option<Instant>,
    /// When restic was last seen to transfer data. It buffers 100 MiB, so on a slow link it takes no input for minutes.
    busy_at: Option<Instant>,
    /// Why restic repeats a request, if it does.
    retried: Option<String>,
}

impl Progress {
    /// Counts work other than that of restic.
    pub(super) fn step(&self) {
        self.lock().steps += 1;
    }

    /// Notes that restic transfers data.
    pub(super) fn note_traffic(&self) {
        let mut numbers = self.lock();
        (numbers.busy_at, numbers.steps) = (Some(Instant::now()), numbers.steps + 1);
    }

    /// Counts what restic has taken or given. From now on the order waits for it.
    pub(super) fn advance(&self, bytes: usize) {
        let mut numbers = self.lock();
        *numbers = Numbers {
            bytes: numbers.bytes + bytes as u64,
            steps: numbers.steps + 1,
            waits_since: Some(Instant::now()),
            busy_at: None,
            retried: None,
        };
    }

    /// Until the next advance, the order does not wait for restic.
    pub(super) fn stop_waiting(&self) {
        self.lock().waits_since = None;
    }

    /// Waits for the other side of restic's stream, such as a `cmd` or a slow disk.
    pub(super) async fn aside<T>(&self, other: impl Future<Output = T>) -> T {
        self.stop_waiting();
        let result = other.await;
        self.lock().waits_since = Some(Instant::now());
        result
    }

    pub(super) fn set_retried(&self, cause: Option<String>) {
        self.lock().retried = cause;
    }

    pub(super) fn bytes_and_steps(&self) -> (u64, u64) {
        let numbers = self.lock();
        (numbers.bytes, numbers.steps)
    }

    /// Why the destination holds the order up, if it does.
    pub(super) fn obstacle(&self) -> Option<String> {
        let numbers = self.lock();
        let since = numbers.waits_since?;
        let silence = numbers.busy_at.map_or(since, |at| at.max(since)).elapsed();
        match &numbers.retried {
            // A request that is repeated causes traffic too.
            Some(cause) => (since.elapsed() >= RETRIES_PATIENCE).then(|| format!("{cause}; restic tries again")),
            None => (silence >= SILENCE_PATIENCE)
                .then(|| format!("the destination has not responded for {} s", silence.as_secs() / 10 * 10)),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Numbers> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn let_pass(progress: &Progress, time: Duration) {
        let numbers = &mut *progress.lock();
        [&mut numbers.waits_since, &mut numbers.busy_at].into_iter().flatten().for_each(|at| *at -= time);
    }

    #[tokio::test]
    async fn only_a_wait_for_restic_is_an_obstacle() {
        let progress = Progress::default();
        progress.advance(0);
        let slow_command = async {
            let_pass(&progress, SILENCE_PATIENCE);
            progress.obstacle()
        };
        assert_eq!(progress.aside(slow_command).await, None);
        let_pass(&progress, RETRIES_PATIENCE);
        assert_eq!(progress.obstacle(), None);
        progress.set_retried(Some("a write has failed: 503".to_owned()));
        progress.note_traffic();
        assert_eq!(progress.obstacle().unwrap(), "a write has failed: 503; restic tries again");
        progress.advance(1);
        assert_eq!(progress.obstacle(), None);
        let_pass(&progress, SILENCE_PATIENCE);
        assert!(progress.obstacle().unwrap().contains("has not responded for 40 s"));
        progress.note_traffic();
        assert_eq!(progress.obstacle(), None);
    }
}
