//! Reads the lines of one node for a log stream. When the connection to the agent breaks, continues after the last line that was received.

use crate::agents::{Agents, Piece};
use bytes::BytesMut;
use drover_api::agent::{LogLine, LogNote, LogQuery, MasterMessage};
use drover_api::earlier_releases;
use drover_consensus::Consensus;
use drover_core::model::ids::AgentId;
use itertools::Itertools;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// How long to wait for an agent that is up to connect. After a change of the leader, all agents have to connect again.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The same if the connection broke during a followed stream: the lines of the other nodes wait meanwhile.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long an agent may take to open the requested stream.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);

/// Pause before the next attempt, unless an agent connects sooner.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Agents of the previous release do not send [`LogNote::CaughtUp`]. After this time without a line, this master assumes it.
const CAUGHT_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum length of an encoded line: a journal field has at most 64 KiB, and JSON encodes a byte in up to six.
const LINE_BYTES_MAX: usize = 1 << 20;

/// What a [`NodeReader`] sends. It closes the channel after the last line.
#[derive(Debug)]
pub(super) enum NodeEvent {
    Lines(Vec<LogLine>),
    /// The connection broke. The reader tries again.
    Disconnected,
    /// The lines cannot be read, for this reason. The reader of a followed stream tries again.
    Unavailable(String),
}

/// Reads the lines of one node.
pub(super) struct NodeReader {
    pub(super) agents: Arc<Agents>,
    pub(super) consensus: Consensus,
    pub(super) agent: AgentId,
    pub(super) host: String,
    pub(super) query: LogQuery,
    /// The query to use once the stream has continued without this node: only lines since its start.
    pub(super) late_query: LogQuery,
    pub(super) events: mpsc::Sender<NodeEvent>,
}

/// The result of an attempt to read the lines.
enum ReadResult {
    Complete,
    /// The connection broke, or the agent closed the stream too early.
    Disconnected,
    /// The agent did not open a stream, for this reason.
    Failed(String),
    /// The node cannot read its journal, for this reason. Another attempt would not help.
    Unreadable(String),
    /// The log stream was closed.
    Closed,
}

impl NodeReader {
    /// Runs until all lines have been sent or, for a followed stream, until it is closed.
    pub(super) async fn run(mut self) {
        let mut agent_connected = self.agents.agent_connected();
        let mut deadline = Instant::now() + CONNECT_TIMEOUT;
        let mut is_unavailable = false;
        loop {
            agent_connected.borrow_and_update();
            let event = match self.read().await {
                ReadResult::Closed => return,
                ReadResult::Complete if !self.query.follow => return,
                ReadResult::Complete | ReadResult::Disconnected => {
                    deadline = Instant::now() + if self.query.follow { RECONNECT_TIMEOUT } else { CONNECT_TIMEOUT };
                    is_unavailable = false;
                    Some(NodeEvent::Disconnected)
                }
                ReadResult::Unreadable(reason) => {
                    (!std::mem::replace(&mut is_unavailable, true)).then_some(NodeEvent::Unavailable(reason))
                }
                ReadResult::Failed(reason) => {
                    let is_up = self.consensus.read(|state| state.agents.get(&self.agent).is_some_and(|agent| agent.is_up()));
                    let is_new = !is_unavailable && (!is_up || Instant::now() >= deadline);
                    is_unavailable |= is_new;
                    is_new.then_some(NodeEvent::Unavailable(reason))
                }
            };
            if let Some(event) = event
                && self.events.send(event).await.is_err()
            {
                return;
            }
            if is_unavailable && !self.query.follow {
                return;
            }
            if is_unavailable && self.query.after.is_none() {
                self.query = self.late_query.clone();
            }
            tokio::select! {
                _ = agent_connected.changed() => {}
                () = tokio::time::sleep(RETRY_PAUSE) => {}
                () = self.events.closed() => return,
            }
        }
    }

    /// Requests the lines once and passes them on.
    async fn read(&mut self) -> ReadResult {
        let mut stream = self.agents.expect_stream(&self.agent);
        let open = MasterMessage::OpenLogs { stream: stream.name().to_owned(), query: self.query.clone() };
        if !self.agents.send(&self.agent, open) {
            return ReadResult::Failed("the node is not connected".to_owned());
        }
        if !matches!(tokio::time::timeout(OPEN_TIMEOUT, stream.next()).await, Ok(Some(Piece::Opened))) {
            return ReadResult::Failed("the node does not answer".to_owned());
        }
        let mut buffer = BytesMut::new();
        // Whether the agent has sent a note, and whether it has sent all old lines.
        let (mut has_notes, mut has_caught_up) = (false, false);
        loop {
            let piece = tokio::select! {
                piece = stream.next() => piece,
                () = self.events.closed() => return ReadResult::Closed,
                () = tokio::time::sleep(CAUGHT_UP_TIMEOUT), if self.query.follow && !has_notes && !has_caught_up => {
                    has_caught_up = true;
                    let note = LogLine { note: Some(LogNote::CaughtUp), ..LogLine::default() };
                    if self.events.send(NodeEvent::Lines(vec![note])).await.is_err() {
                        return ReadResult::Closed;
                    }
                    continue;
                }
            };
            match piece {
                Some(Piece::Opened) => {}
                Some(Piece::Data(bytes)) => buffer.extend_from_slice(&bytes),
                Some(Piece::End) if has_caught_up || !has_notes => return ReadResult::Complete,
                Some(Piece::End) | None => return ReadResult::Disconnected,
            }
            let mut lines = take_lines(&mut buffer, &self.host);
            let failed = lines.iter().position(|line| matches!(line.note, Some(LogNote::Failed(_))));
            let failed = failed.and_then(|at| lines.drain(at..).next());
            for line in &lines {
                has_notes |= line.note.is_some();
                has_caught_up |= line.note == Some(LogNote::CaughtUp);
                self.continue_after(line);
            }
            if !lines.is_empty() && self.events.send(NodeEvent::Lines(lines)).await.is_err() {
                return ReadResult::Closed;
            }
            if let Some(LogLine { note: Some(LogNote::Failed(reason)), is_lasting, .. }) = failed {
                let is_lasting = is_lasting || earlier_releases::is_journal_unreadable(&reason);
                return if is_lasting { ReadResult::Unreadable(reason) } else { ReadResult::Failed(reason) };
            }
            if buffer.len() > LINE_BYTES_MAX {
                return ReadResult::Failed(format!("the node sent a line of more than {LINE_BYTES_MAX} bytes"));
            }
        }
    }

    /// Lets the next attempt continue after this line.
    fn continue_after(&mut self, line: &LogLine) {
        if line.cursor.is_some() {
            self.query.after.clone_from(&line.cursor);
        } else if line.note.is_none() {
            // Agents of the previous release send no cursors. Further lines of the same millisecond are lost.
            (self.query.since_ms, self.query.lines) = (Some(line.at_ms.saturating_add(1)), None);
        }
    }
}

/// Takes the complete lines out of a buffer. An invalid line becomes a gap.
fn take_lines(buffer: &mut BytesMut, host: &str) -> Vec<LogLine> {
    let Some(end) = buffer.iter().rposition(|byte| *byte == b'\n') else { return Vec::new() };
    let complete = buffer.split_to(end + 1);
    let lines = complete[..end].split(|byte| *byte == b'\n');
    lines.map(|line| serde_json::from_slice(line).unwrap_or_else(|error| invalid_line(host, &error))).collect_vec()
}

fn invalid_line(host: &str, error: &serde_json::Error) -> LogLine {
    let reason = format!("the node sent an invalid line: {error}");
    LogLine { node: host.to_owned(), note: Some(LogNote::Gap(reason)), ..LogLine::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn incomplete_lines_stay_in_the_buffer() {
        let mut buffer = BytesMut::from(&b"{\"message\":\"a\"}\nno line\n{\"message\":"[..]);
        let lines = take_lines(&mut buffer, "n1");
        assert_eq!((lines.len(), lines[0].message.as_str()), (2, "a"));
        assert!(matches!(&lines[1].note, Some(LogNote::Gap(why)) if why.contains("an invalid line")));
        assert!(take_lines(&mut buffer, "n1").is_empty());
        buffer.extend_from_slice(b"\"b\"}\n");
        assert_eq!(take_lines(&mut buffer, "n1")[0].message, "b");
    }
}
