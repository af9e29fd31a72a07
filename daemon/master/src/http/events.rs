//! Event streams (server-sent events). Every master serves them from its own copy of the log. The id of an event is its Raft index, so a client
//! can resume at another master.
//!
//! One task per stream sends frames through a bounded channel ([`FrameSender`]). A client that lets it fill up and stops reading is
//! disconnected, as by Marathon; it resumes with `Last-Event-ID`.

use super::access::without_outputs;
use super::api::Api;
use super::caller::Caller;
use super::dialect::Dialect;
use super::encoded_events::{EncodedEvent, EncodedEvents, EventPosition};
use super::frame_sender::{FrameSender, UnreadFrame};
use super::problem::ProblemResponse;
use super::request::parameters;
use crate::clock;
use crate::metrics;
use drover_api::drover::{EventType, ValidationError};
use drover_api::{drover, members, secret, v2};
use drover_consensus::{EntryEvents, EventSubscriber, Gap};
use drover_core::model::event::Event;
use drover_core::model::tasks::health::cut;
use drover_transport::batch::batched;
use drover_transport::client::Body;
use hyper::body::Incoming;
use hyper::header::{ACCEPT, ALLOW, CACHE_CONTROL, CONTENT_TYPE, HeaderValue};
use hyper::{Method, Request, Response, StatusCode};
use itertools::Itertools;
use serde::Serialize;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// An idle stream gets a comment at this interval, so that the client does not take the connection for dead.
const HEARTBEAT: Duration = Duration::from_secs(10);

/// Maximum value of `interval`, in milliseconds.
const INTERVAL_MAX: u64 = 1000;

/// Serves the event stream of drover or of Marathon.
pub(super) fn serve(api: &Arc<Api>, request: &Request<Incoming>, caller: &Caller, dialect: Dialect) -> Response<Body> {
    let accept = request.headers().get(ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or("");
    if request.method() != Method::GET || (dialect == Dialect::Marathon && !accept.contains("text/event-stream")) {
        let message = "ask with GET and Accept: text/event-stream";
        let mut response = dialect.error(StatusCode::METHOD_NOT_ALLOWED, message, "");
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET"));
        return response;
    }
    let query: Vec<(String, String)> = parameters(request.uri()).into_owned().collect_vec();
    // Clients of Marathon also ask for types that drover never sends.
    if dialect == Dialect::Drover
        && let Err(problem) = check_query(&query)
    {
        return problem.into();
    }
    let Ok(permit) = Arc::clone(&api.event_streams).try_acquire_owned() else {
        let message = format!("this master serves {} event streams already", api.config.limits.event_subscribers);
        return dialect.limit_reached("event_subscribers", &message);
    };
    let events = api.consensus.events();
    let values = |name: &'static str| query.iter().filter(move |(key, _)| key == name).map(|(_, value)| value);
    let number = |name: &'static str| values(name).find_map(|value| value.parse::<u64>().ok());
    let follower = match (request.headers().get("last-event-id").map(|id| id.as_bytes().trim_ascii()), number("newest")) {
        (None | Some(b""), None) => events.subscribe(),
        (None | Some(b""), Some(count)) => events.subscribe_with_last(usize::try_from(count).unwrap_or(usize::MAX)),
        (Some(last), _) => events.subscribe_after(parse_index(last)),
    };
    let event_types = values("event_type").cloned().collect();
    let is_followed = dialect != Dialect::Drover || !values("follow").any(|value| value == "0");
    let interval = Duration::from_millis(number("interval").unwrap_or(0).min(INTERVAL_MAX));
    let (client, frames) = FrameSender::new(api.config.limits);
    let sees_environments = caller.may_read_environments();
    let encoded = Arc::clone(&api.encoded_events);
    let stream = EventStream { encoded, dialect, event_types, is_followed, interval, sees_environments, client };
    let api = Arc::clone(api);
    tokio::spawn(async move {
        let guard = metrics::EVENT_SUBSCRIBERS.inc_until_dropped([]);
        metrics::EVENT_STREAMS_ENDED.inc([stream.run(api, follower).await]);
        drop((guard, permit));
    });
    let mut response = Response::new(batched(frames, |(frame, _permit): UnreadFrame<Frame>, to| frame.write(to)));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/event-stream"));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-cache"));
    response
}

/// Rejects values with which a stream would lack events without an error.
fn check_query(query: &[(String, String)]) -> Result<(), ProblemResponse> {
    let types = || EventType::ALL.into_iter().map(EventType::label).chain(["resync"]);
    let error = |(name, value): &(String, String)| {
        let message = match name.as_str() {
            "event_type" if !types().any(|known| known == value.as_str()) => match members::near(cut(value, 64), types()) {
                Some(near) => format!("is unknown; did you mean '{near}'?"),
                None => format!("must be one of {}", types().collect_vec().join(", ")),
            },
            "newest" | "interval" if value.parse::<u64>().is_err() => "must be a whole number from 0".to_owned(),
            _ => return None,
        };
        Some(ValidationError { path: format!("/query/{name}"), message })
    };
    let errors = query.iter().filter_map(error).take(EventType::ALL.len()).collect_vec();
    if errors.is_empty() { Ok(()) } else { Err(ProblemResponse::invalid(errors)) }
}

/// The log index in `Last-Event-ID`. An invalid id becomes an index that no log reaches, so the client gets a `resync`.
fn parse_index(id: &[u8]) -> u64 {
    std::str::from_utf8(id).ok().and_then(|id| id.parse().ok()).unwrap_or(u64::MAX)
}

/// A frame of the stream.
struct Frame {
    /// The id to resume after, if the frame has one.
    id: Option<u64>,
    /// The other lines, with the empty line at the end. Clients share it.
    text: Arc<str>,
}

impl Frame {
    fn write(&self, to: &mut Vec<u8>) {
        if let Some(id) = self.id {
            to.extend_from_slice(format!("id: {id}\n").as_bytes());
        }
        to.extend_from_slice(self.text.as_bytes());
    }
}

/// A frame without an id.
impl<T: Into<Arc<str>>> From<T> for Frame {
    fn from(text: T) -> Self {
        Self { id: None, text: text.into() }
    }
}

/// One client's stream.
struct EventStream {
    encoded: Arc<EncodedEvents>,
    dialect: Dialect,
    /// The types of events that the client wants; all, if there are none.
    event_types: BTreeSet<String>,
    /// Whether the stream continues with new events after those in the buffer.
    is_followed: bool,
    /// Pause after the newest event. Events during the pause are sent together.
    interval: Duration,
    sees_environments: bool,
    client: FrameSender<Frame>,
}

impl EventStream {
    /// Sends events until the stream is over. Returns the reason, as a label for metrics.
    async fn run(&self, api: Arc<Api>, mut follower: EventSubscriber) -> &'static str {
        let mut first = String::new();
        match self.dialect {
            Dialect::Marathon => {
                let (event_type, data) = v2::event::attached("", clock::now());
                if self.includes(event_type) {
                    first = frame_text(event_type, &data.to_string());
                }
                // A comment, so that the client gets the response even if there is no event.
                first.push_str(":\n\n");
            }
            Dialect::Chronos | Dialect::Mesos | Dialect::Drover => first.push_str(": events\n\n"),
        }
        if let Err(reason) = self.send(first).await {
            return reason;
        }
        let events = api.consensus.events();
        follower.catch_up().await;
        loop {
            let next = if self.is_followed {
                tokio::select! {
                    next = tokio::time::timeout(HEARTBEAT, follower.next()) => next.map(|entry| entry.map(Some)),
                    // Otherwise a closed stream would keep its permit until the next heartbeat.
                    () = self.client.closed() => return "closed",
                }
            } else {
                Ok(follower.try_next())
            };
            let sent = match next {
                Err(_) => self.send(":\n\n").await,
                Ok(Ok(Some(entry))) => {
                    let sent = self.send_entry(&entry).await;
                    if self.is_followed && !self.interval.is_zero() && follower.position() == events.last_index() {
                        tokio::select! {
                            () = tokio::time::sleep(self.interval) => {}
                            () = self.client.closed() => return "closed",
                        }
                    }
                    sent
                }
                Ok(Ok(None)) => return "complete",
                Ok(Err(gap)) => {
                    metrics::EVENT_RESYNCS.inc([]);
                    follower = events.subscribe_after(gap.dropped_upto);
                    self.send(resync(self.dialect, &gap)).await
                }
            };
            if let Err(reason) = sent {
                return reason;
            }
        }
    }

    /// Sends a frame, once the client has room for it. Otherwise returns why the stream is over.
    async fn send(&self, frame: impl Into<Frame>) -> Result<(), &'static str> {
        let frame = frame.into();
        let bytes = frame.text.len();
        self.client.send(frame, bytes).await
    }

    /// Sends the events of one log entry. Each is encoded only when the client has room for it: an entry can have thousands of events, and
    /// there can be as many clients. Only the last frame has the id, so a client that is disconnected in between gets the whole entry again.
    async fn send_entry(&self, entry: &EntryEvents) -> Result<(), &'static str> {
        let mut last = None;
        for (at, event) in entry.events.iter().enumerate() {
            for (_, text) in secret::reveal(self.sees_environments, || self.render((entry.index, at), event)) {
                if let Some(text) = last.replace(text) {
                    self.send(text).await?;
                }
            }
        }
        match last {
            Some(text) => self.send(Frame { id: Some(entry.index), text }).await,
            None => Ok(()),
        }
    }

    /// One event for this client. In Marathon's API it can be several; without those that the client does not want.
    fn render(&self, position: EventPosition, event: &Event) -> Vec<EncodedEvent> {
        let encode = || {
            let event = drover::Event::new(position.0, event);
            self.encode(event.kind.label(), &event)
        };
        match self.dialect {
            Dialect::Marathon => {
                let events = v2::event::render(event).into_iter().filter(|(event_type, _)| self.includes(event_type));
                events.map(|(event_type, data)| self.encode(event_type, &data)).collect_vec()
            }
            Dialect::Chronos | Dialect::Mesos | Dialect::Drover => {
                let event = if self.sees_environments { self.encoded.get(position, encode) } else { encode() };
                self.includes(event.0).then_some(event).into_iter().collect_vec()
            }
        }
    }

    fn encode(&self, event_type: &'static str, data: &impl Serialize) -> EncodedEvent {
        let text = drover_core::model::json::to_string(data);
        let text = if self.sees_environments { text } else { without_outputs(text) };
        (event_type, frame_text(event_type, &text).into())
    }

    fn includes(&self, event_type: &str) -> bool {
        self.event_types.is_empty() || self.event_types.contains(event_type)
    }
}

fn frame_text(event_type: &str, data: &str) -> String {
    format!("event: {event_type}\ndata: {data}\n\n")
}

/// Tells the client that events are missing. Clients of Marathon fail on unknown event types, so they get a comment.
fn resync(dialect: Dialect, gap: &Gap) -> String {
    match dialect {
        Dialect::Marathon => format!(": events are missing, read the state\nid: {}\n\n", gap.dropped_upto),
        Dialect::Chronos | Dialect::Mesos | Dialect::Drover => {
            format!("id: {}\nevent: resync\ndata: {{}}\n\n", gap.dropped_upto)
        }
    }
}
