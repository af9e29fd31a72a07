//! Delays a shutdown of the machine until edges have no more requests for its instances.
//!
//! ```text
//!  systemd stops droverd-withdraw.service ─▶ `droverd withdraw` connects ─▶ Hello{is_stopping} ─▶ leader ─▶ edges
//!  systemd stops the tasks and the agent ◀─ the connection is closed ◀───── Withdrawn, or a timeout ◀─┘
//! ```
//! The driver asks systemd whether the machine shuts down, so a stop of that unit alone withdraws nothing.

use std::io;
use std::path::Path;
use std::time::Duration;
use tokio::net::{UnixListener, UnixStream};
use tokio::time::Instant;
use tracing::{info, warn};

/// The socket, in the agent's runtime directory. Only root can enter that.
const SOCKET: &str = "withdraw.sock";

/// How long a shutdown waits while the agent has no leader. An election takes less.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// How long it waits at most. The unit's own timeout is longer.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The agent's end of the socket.
pub(crate) struct Withdrawal {
    listener: Option<UnixListener>,
    /// The connection of the unit, and since when it waits.
    waiting: Option<(UnixStream, Instant)>,
    /// When the agent has had a leader last.
    led_at: Instant,
}

/// Returns when systemd may stop the tasks. `runtime`: the agent's runtime directory.
///
/// # Errors
/// The agent does not run.
pub fn wait_for_withdrawal(runtime: &Path) -> io::Result<()> {
    io::copy(&mut std::os::unix::net::UnixStream::connect(runtime.join(SOCKET))?, &mut io::sink()).map(drop)
}

impl Withdrawal {
    pub(crate) fn open(runtime: &Path) -> Self {
        let path = runtime.join(SOCKET);
        // If it cannot be removed, it cannot be bound either.
        std::fs::remove_file(&path).ok();
        let listener = UnixListener::bind(&path)
            .inspect_err(|error| warn!("cannot listen on {}, so a shutdown does not wait for edges: {error}", path.display()));
        Self { listener: listener.ok(), waiting: None, led_at: Instant::now() }
    }

    /// Waits until the unit is stopped. It continues when the result is dropped. Cancel safe.
    pub(crate) async fn next(&self) -> UnixStream {
        if let Some(listener) = &self.listener {
            match listener.accept().await {
                Ok((stream, _)) => return stream,
                Err(error) => warn!("cannot accept a connection of droverd-withdraw.service, trying again later: {error}"),
            }
        }
        std::future::pending().await
    }

    pub(crate) fn start(&mut self, unit: UnixStream) {
        info!("the machine shuts down; its tasks stop when edges have finished their requests");
        self.waiting = Some((unit, Instant::now()));
    }

    pub(crate) fn finish(&mut self) {
        if let Some((_, since)) = self.waiting.take() {
            info!(took = ?since.elapsed(), "edges have no more requests for this node");
        }
    }

    /// Lets the shutdown continue if it has waited for too long.
    pub(crate) fn time_out(&mut self, has_leader: bool) {
        if has_leader {
            self.led_at = Instant::now();
        }
        let is_over = |since: Instant| since.elapsed() >= TIMEOUT || since.max(self.led_at).elapsed() >= LEADER_TIMEOUT;
        if let Some((_, since)) = self.waiting.take_if(|(_, since)| is_over(*since)) {
            warn!(
                "no leader has confirmed within {} s that edges have finished their requests; the tasks stop now",
                since.elapsed().as_secs()
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_shutdown_waits_for_the_leader_but_not_for_long() {
        let directory = tempfile::tempdir().unwrap();
        assert!(wait_for_withdrawal(directory.path()).is_err(), "without an agent it does not wait");
        let mut withdrawal = Withdrawal::open(directory.path());
        for (has_leader, timeout) in [(true, TIMEOUT), (false, LEADER_TIMEOUT)] {
            let path = directory.path().to_owned();
            let unit = tokio::task::spawn_blocking(move || wait_for_withdrawal(&path));
            let stream = withdrawal.next().await;
            withdrawal.start(stream);
            for (waited, waits) in [(timeout / 2, true), (timeout, false)] {
                withdrawal.led_at = Instant::now() - waited;
                withdrawal.waiting.as_mut().unwrap().1 = Instant::now() - if has_leader { waited } else { TIMEOUT / 2 };
                withdrawal.time_out(has_leader);
                assert_eq!(withdrawal.waiting.is_some(), waits);
            }
            unit.await.unwrap().unwrap();
        }
    }
}
