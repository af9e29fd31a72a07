//! The stream of a subscriber, as records of Mesos' RecordIO: the state, the events after it, and a heartbeat if there are
//! none. One task runs per stream. It ends when the client has disconnected or reads too slowly, when there are too many
//! subscribers, and with the leadership.

use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::dialect::Dialect;
use crate::http::frame_sender::FrameSender;
use crate::http::mesos::operator::server_info::server_info;
use crate::http::mesos::record_stream::{leadership_lost, response};
use crate::http::mesos_subscribers::Reader;
use crate::metrics;
use drover_consensus::EntryEvents;
use drover_mesos::Encoding;
use drover_mesos::operator::v1::{Encode, Known, News, heartbeat, subscribed};
use drover_mesos::operator::{Cluster, ServerInfo};
use drover_mesos::scheduler::HEARTBEAT_INTERVAL;
use drover_transport::client::Body;
use hyper::{Response, StatusCode};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout};
use tracing::debug;

/// The state is sent in pieces of this size, so that the client has no more of it in memory than of events.
const PIECE_BYTES: usize = 64 << 10;

/// How long a subscriber may take to read the state. Meanwhile, the master keeps it in memory.
const STATE_TIMEOUT: Duration = Duration::from_secs(600);

/// Opens a stream.
pub(super) async fn open(api: &Arc<Api>, caller: &Caller, encoding: Encoding) -> Response<Body> {
    let server = server_info(api).await;
    let encode = {
        let (api, server) = (Arc::clone(api), server.clone());
        move || {
            let (offers, (index, state)) = (api.frameworks.offers(), api.consensus.copy());
            let event = subscribed(Cluster { state: &state, offers: &offers, ended: &[], server: &server });
            let mut bytes = event.to_bytes(encoding);
            bytes.shrink_to_fit();
            (index, Known::new(&state), bytes)
        }
    };
    let events = api.consensus.events();
    let has_events_after = |index| events.subscribe_after(index).try_next().is_ok();
    let Some(reader) = api.subscribers.first_event(&caller.name, encoding, has_events_after, encode).await else {
        let message = "other subscribers have not read the state yet";
        return Dialect::Mesos.error(StatusCode::SERVICE_UNAVAILABLE, message, "try again in a moment");
    };
    let (client, records) = FrameSender::new(api.config.limits);
    // The first heartbeat follows the first event immediately.
    tokio::spawn(Stream { api: Arc::clone(api), server, encoding, client, heartbeat_at: Instant::now() }.run(reader));
    // Mesos has no id for this stream. Here it shows other masters and the router that the response is one.
    response(encoding, &clock::new_id(), records)
}

struct Stream {
    api: Arc<Api>,
    server: ServerInfo,
    encoding: Encoding,
    client: FrameSender<Vec<u8>>,
    heartbeat_at: Instant,
}

impl Stream {
    async fn run(mut self, reader: Arc<Reader>) {
        let api = Arc::clone(&self.api);
        let subscription = api.subscribers.subscribe();
        let counted = metrics::EVENT_SUBSCRIBERS.inc_until_dropped([]);
        let reason = tokio::select! {
            biased;
            () = subscription.ended() => "replaced",
            () = leadership_lost(api.consensus.leadership()) => "not-leading",
            reason = self.send_events(reader) => reason,
        };
        drop(counted);
        debug!(reason, "a subscription to the operator API has ended");
    }

    /// Sends events until the stream is over. Returns the reason.
    async fn send_events(&mut self, reader: Arc<Reader>) -> &'static str {
        let first = &reader.first;
        let mut sent = timeout(STATE_TIMEOUT, self.send_first(&first.bytes)).await.unwrap_or(Err("stalled"));
        let (mut events, mut known) = (self.api.consensus.events().subscribe_after(first.index), first.known.clone());
        drop(reader);
        loop {
            if let Err(reason) = sent {
                return reason;
            }
            sent = tokio::select! {
                () = sleep_until(self.heartbeat_at) => self.send_heartbeat().await,
                () = self.client.closed() => Err("closed"),
                next = events.next() => match next {
                    Ok(entry) => self.send_entry(&entry, &mut known).await,
                    // The client reads more slowly than events happen. It has to subscribe again to get the state.
                    Err(_gap) => Err("stalled"),
                },
            };
        }
    }

    async fn send(&self, record: Vec<u8>) -> Result<(), &'static str> {
        let bytes = record.len();
        self.client.send(record, bytes).await
    }

    async fn send_first(&self, event: &[u8]) -> Result<(), &'static str> {
        self.send(format!("{}\n", event.len()).into_bytes()).await?;
        for piece in event.chunks(PIECE_BYTES) {
            self.send(piece.to_vec()).await?;
        }
        Ok(())
    }

    async fn send_heartbeat(&mut self) -> Result<(), &'static str> {
        self.heartbeat_at = Instant::now() + HEARTBEAT_INTERVAL;
        self.send(heartbeat(self.encoding)).await
    }

    /// Sends what an entry of the log contains for this subscriber.
    async fn send_entry(&self, entry: &EntryEvents, known: &mut Known) -> Result<(), &'static str> {
        for (at, event) in entry.events.iter().enumerate() {
            let Some(news) = known.follow(event, || self.api.read(|state| state.frameworks.clone())) else { continue };
            let (_, record) =
                self.api.subscribers.events(self.encoding).get((entry.index, at), || ("", self.encode(&news).into()));
            if !record.is_empty() {
                self.send(record.to_vec()).await?;
            }
        }
        Ok(())
    }

    /// The record of an event; empty if there is none. Reads a state that is at least as new. The copy must not exist while the
    /// master waits for the client: the memory of everything that changes meanwhile would not be free.
    fn encode(&self, news: &News<'_>) -> Vec<u8> {
        let offers = self.api.frameworks.offers();
        let record = self
            .api
            .read(|state| news.to_record(Cluster { state, offers: &offers, ended: &[], server: &self.server }, self.encoding));
        record.unwrap_or_default()
    }
}
