//! Sends entries to a follower. The leader does not wait for a response before it sends the next ones:
//!
//! ```text
//! leader     append ─ append ─ append ─►          the lines of one request
//! follower        ◄─ appended ─ appended ─ …      the lines of its response, each after the sync
//! ```
//!
//! A follower of an earlier release gets one request after the other.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use drover_transport::batch::{Lines, interruptible, write_line};
use drover_transport::client::ClusterClient;
use futures_util::stream::{self, BoxStream, StreamExt};
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, AppendResult};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until, timeout};

use crate::messages::{Append, Appended};
use crate::peer::{self, CallError, Peer, RESPONSE_BYTES_MAX};
use crate::types::{self, LogId, Types};
use crate::wire;

/// Most requests without a response. Each has up to 1 MiB, or one larger entry.
const IN_FLIGHT_MAX: usize = 8;

/// How long a request without entries waits. It only has the commit index, which the next entries would bring too.
const COMMIT_DELAY: Duration = Duration::from_millis(1);

type Request = AppendEntriesRequest<Types>;
pub(crate) type Requests = BoxStream<'static, Request>;
pub(crate) type Results = BoxStream<'static, Result<AppendResult<Types>, RPCError<Types>>>;

/// Sends one request, and waits for its response.
pub(crate) async fn append(peer: &Peer, client: &ClusterClient, request: Request) -> Result<AppendResult<Types>, CallError> {
    let (prev, last) = (request.prev_log_id, request.last_log_id());
    result_of(peer.rpc(client, wire::APPEND, &Append::from(request)).await?, prev, last)
}

/// Sends the requests in one stream. The results end with the first failure.
pub(crate) async fn stream(peer: Arc<Peer>, requests: Requests) -> Result<Results, CallError> {
    let (lines, queue) = mpsc::channel(IN_FLIGHT_MAX);
    // The rest of a stream that has failed would take the bandwidth of the next one.
    let body = interruptible(queue, |request: Append, to| {
        to.reserve(request.entries.iter().map(types::room_for).sum());
        write_line(&request, to);
    });
    let opened = timeout(peer.timeout, peer.send(&peer.entries_client, wire::STREAM, body)).await;
    let responses = Lines::new(opened.map_err(|_| peer.timed_out(&peer.entries_client))??, RESPONSE_BYTES_MAX);
    let (in_flight, deadline) = (VecDeque::new(), Instant::now());
    let pipeline = Pipeline { peer, requests, has_ended: false, delayed: None, lines, in_flight, deadline, responses };
    let results = stream::try_unfold(pipeline, async |mut pipeline| Ok(pipeline.next().await?.map(|next| (next, pipeline))));
    Ok(results.boxed())
}

fn result_of(response: Appended, prev: Option<LogId>, last: Option<LogId>) -> Result<AppendResult<Types>, CallError> {
    response.into_result(prev, last).ok_or_else(|| CallError::failed("the response does not belong to the request"))
}

struct Pipeline {
    peer: Arc<Peer>,
    requests: Requests,
    /// Whether `requests` has ended.
    has_ended: bool,
    /// A request without entries, and when it is sent.
    delayed: Option<(Request, Instant)>,
    lines: mpsc::Sender<Append>,
    in_flight: VecDeque<Sent>,
    /// For the response to the oldest request in flight.
    deadline: Instant,
    responses: Lines,
}

/// A request in flight.
struct Sent {
    prev: Option<LogId>,
    last: Option<LogId>,
    timeout: Duration,
}

impl Pipeline {
    /// Sends requests until there is a response. `None` when all requests have theirs.
    async fn next(&mut self) -> Result<Option<AppendResult<Types>>, CallError> {
        while !self.has_ended || self.delayed.is_some() || !self.in_flight.is_empty() {
            let has_room = self.in_flight.len() < IN_FLIGHT_MAX;
            let send_at = self.delayed.as_ref().map(|(_, at)| *at);
            tokio::select! {
                biased;
                line = wire::next_line(&mut self.responses) => {
                    let line = line.ok_or_else(|| CallError::failed("the stream has ended"))?;
                    return self.receive(&line).map(Some);
                }
                request = self.requests.next(), if has_room && !self.has_ended => match request {
                    Some(request) if request.entries.is_empty() => {
                        self.delayed = Some((request, send_at.unwrap_or_else(|| Instant::now() + COMMIT_DELAY)));
                    }
                    Some(request) => {
                        self.delayed = None;
                        self.send(request);
                    }
                    None => self.has_ended = true,
                },
                () = sleep_until(send_at.unwrap_or(self.deadline)), if send_at.is_some() => {
                    let (request, _) = self.delayed.take().expect("it has a time");
                    self.send(request);
                }
                () = sleep_until(self.deadline), if !self.in_flight.is_empty() => {
                    return Err(self.peer.timed_out(&self.peer.entries_client));
                }
            }
        }
        Ok(None)
    }

    fn send(&mut self, request: Request) {
        let (prev, last) = (request.prev_log_id, request.last_log_id());
        let timeout = self.peer.timeout_for(request.entries.iter().map(types::entry_bytes).sum());
        if self.in_flight.is_empty() {
            self.deadline = Instant::now() + timeout;
        }
        self.in_flight.push_back(Sent { prev, last, timeout });
        // The queue has room for all requests in flight. If the stream has failed, so has its response.
        self.lines.try_send(request.into()).ok();
    }

    fn receive(&mut self, line: &[u8]) -> Result<AppendResult<Types>, CallError> {
        let sent = self.in_flight.pop_front().ok_or_else(|| CallError::failed("a response without a request"))?;
        if let Some(next) = self.in_flight.front() {
            self.deadline = Instant::now() + next.timeout;
        }
        result_of(peer::decode(line)?, sent.prev, sent.last)
    }
}
