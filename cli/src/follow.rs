//! Follows work that the masters carry out, and that continues without the client. Every wait of the client is a [`poll`].

use crate::client::EventStream;
use crate::exit::{Exit, Failure};
use crate::screen::{Color, Screen};
use drover_api::drover::Event;
use std::time::Duration;

/// The longest interval between two reads after the stream of events has ended.
const INTERVAL_WITHOUT_EVENTS: Duration = Duration::from_secs(1);

/// When [`poll_with_events`] reads again.
pub(crate) struct Pace<'a> {
    /// The longest time between two reads.
    pub(crate) interval: Duration,
    /// Without a stream, changes are noticed later.
    pub(crate) events: Option<EventStream>,
    /// Selects the events that the next read gets.
    pub(crate) concerns: &'a dyn Fn(&Event) -> bool,
    /// Whether such an event starts the next read immediately.
    pub(crate) is_eager: bool,
}

/// Waits, unless ^C comes first. `continues` then says what happens in the cluster.
pub(crate) async fn detachable<T>(
    screen: &Screen,
    continues: &str,
    waiting: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::select! {
        result = waiting => result,
        _ = tokio::signal::ctrl_c() => {
            screen.notice(&screen.err.paint(Color::Bold, &format!("detached; {continues}")));
            Err(Failure::new(Exit::Detached, ""))
        }
    }
}

/// As [`detachable`]. After ^C it also prints `next`, which names a command.
pub(crate) async fn detachable_with_hint<T>(
    screen: &Screen,
    continues: &str,
    next: &str,
    waiting: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    let result = detachable(screen, continues, waiting).await;
    if result.as_ref().is_err_and(|failure| failure.exit == Exit::Detached) {
        screen.notice(next);
    }
    result
}

/// Repeats `read` until it returns a value. It also waits while there is no leader, because the next one continues the work.
pub(crate) async fn poll<T>(
    screen: &Screen,
    interval: Duration,
    mut read: impl AsyncFnMut() -> Result<Option<T>, Failure>,
) -> Result<T, Failure> {
    let pace = Pace { interval, events: None, concerns: &|_| false, is_eager: false };
    poll_with_events(screen, pace, async |_| read().await).await
}

/// As [`poll`]. `read` gets the events since the read before.
pub(crate) async fn poll_with_events<T>(
    screen: &Screen,
    mut pace: Pace<'_>,
    mut read: impl AsyncFnMut(Vec<Event>) -> Result<Option<T>, Failure>,
) -> Result<T, Failure> {
    let (mut has_leader, mut events) = (true, Vec::new());
    loop {
        match read(events).await {
            Ok(Some(value)) => return Ok(value),
            Ok(None) => has_leader = true,
            Err(failure) if failure.is_transient() => {
                if std::mem::take(&mut has_leader) {
                    let because = failure.because.first().map(|because| format!(" ({because})")).unwrap_or_default();
                    screen.notice(&format!("{}{because}; still waiting", failure.error));
                }
            }
            Err(failure) => return Err(failure),
        }
        events = pace.pause().await;
    }
}

impl Pace<'_> {
    /// Waits until the next read is due. Returns the events for it.
    async fn pause(&mut self) -> Vec<Event> {
        let (mut found, mut end) = (Vec::new(), tokio::time::Instant::now() + self.interval);
        while let Some(stream) = &mut self.events {
            match tokio::time::timeout_at(end, stream.next()).await {
                Err(_) => break,
                Ok(Ok(Some(event))) => {
                    found.extend(serde_json::from_str(&event.data).ok().filter(self.concerns));
                    if (self.is_eager && !found.is_empty()) || tokio::time::Instant::now() >= end {
                        return found;
                    }
                }
                Ok(Ok(None) | Err(_)) => {
                    (self.events, self.interval) = (None, self.interval.min(INTERVAL_WITHOUT_EVENTS));
                    end = end.min(tokio::time::Instant::now() + self.interval);
                }
            }
        }
        tokio::time::sleep_until(end).await;
        found
    }
}
