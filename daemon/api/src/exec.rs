//! The protocol of `drover exec`, `cp` and `forward`: one stream of [`Frame`]s in each direction between a client and the agent of a task.
//!
//! ```text
//!  client ◀─ WebSocket ─▶ any master ◀─ bodies of a request ─▶ leader ◀─ bodies of a request ─▶ agent
//!
//!  client:  Open  ( Stdin | Resize | Signal )*  StdinEnd?  ( Resize | Signal )*
//!  agent:   Started  ( Stdout | Stderr | Consumed )*  StdoutEnd?  Exit          or Error at any time
//! ```
//!
//! A frame is a byte for its kind and a payload. In a WebSocket it is one binary message. In a body, four bytes with its length precede it.
//! A receiver ignores kinds that it does not know. `Exit` or `Error` is the last frame. When the client's stream closes before that, the
//! agent stops the command.
//!
//! The client has at most [`STDIN_WINDOW_BYTES`] of input in flight that the agent has not reported as `Consumed`. So the agent can always
//! read the next frame, and a signal or a disconnect arrives while the command does not read. Output waits for the flow control of the
//! connections.
//!
//! The leader takes `Open` from the stream and sends it as a [`NodeExec`] query. The agent sends no reply to that query: it opens
//! `POST /agent/v1/transfers/{stream}` on a connection of its own, also to send only an `Error`.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use drover_core::model::ids::TaskId;
use serde::{Deserialize, Serialize};

/// Size limit of a payload.
pub const PAYLOAD_BYTES_MAX: usize = 128 << 10;

/// Most bytes of input that may be sent and not yet consumed.
pub const STDIN_WINDOW_BYTES: usize = 2 << 20;

/// What a client wants in a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Open {
    /// Runs a command.
    Command {
        /// The program and its arguments. Empty for a shell.
        #[serde(default)]
        command: Vec<String>,
        /// With a terminal, all output is `Stdout`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        terminal: Option<Terminal>,
    },
    /// Connects to a TCP port in the task's network. `Stdin` and `Stdout` are the bytes, and their ends close one direction.
    Forward {
        /// The port as the task sees it.
        port: u16,
    },
    /// Sends a file or a directory as a tar archive on `Stdout`.
    CopyFrom {
        /// As the task sees it; relative to its working directory.
        path: String,
    },
    /// Unpacks the tar archive on `Stdin`: into `path` if that is a directory, otherwise as `path`.
    CopyTo {
        /// As the task sees it; relative to its working directory.
        path: String,
    },
}

/// The terminal of a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terminal {
    /// The value of `TERM`.
    pub term: String,
    /// Its first size.
    pub size: Size,
}

/// The size of a terminal, in characters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Size {
    /// Its height.
    pub rows: u16,
    /// Its width.
    pub columns: u16,
}

/// The leader's order to an agent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeExec {
    /// A running task of that agent.
    pub task: TaskId,
    /// It has passed [`Open::check`].
    pub open: Open,
    /// The principal, for the node's journal.
    pub by: String,
}

/// A message of either side. The number is its kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Frame {
    /// 0, JSON: the client's first frame.
    Open(Open),
    /// 1: input.
    Stdin(Bytes),
    /// 2, empty: there is no more input.
    StdinEnd,
    /// 3, JSON: the terminal has a new size.
    Resize(Size),
    /// 4, one byte: a signal for the command, by its number on Linux.
    Signal(u8),
    /// 5, empty: the command runs, or the port is connected. Input may be sent earlier.
    Started,
    /// 6: output.
    Stdout(Bytes),
    /// 7: output on standard error.
    Stderr(Bytes),
    /// 8, four bytes, big-endian: this many more bytes of input have left the agent, or were dropped because the command closed its input.
    Consumed(u32),
    /// 9, empty: the forwarded port sends no more.
    StdoutEnd,
    /// 10, one byte: the exit code, or 128 plus the signal that killed the command. All output has been sent.
    Exit(u8),
    /// 11, UTF-8: why drover cannot start or continue.
    Error(String),
    /// 255, and every kind of a later release.
    Unknown,
}

/// Bytes that are not a frame.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// It is empty or too large.
    #[error("a frame has a byte for its kind and at most {PAYLOAD_BYTES_MAX} more")]
    Length,
    /// The payload does not fit the kind.
    #[error("a frame of kind {0} is invalid: {1}")]
    Payload(u8, String),
}

/// Splits a body into frames.
#[derive(Debug, Default)]
pub struct Decoder(BytesMut);

/// The value of `Sec-WebSocket-Accept` for that of `Sec-WebSocket-Key` (RFC 6455, 4.2.2).
pub fn websocket_accept(key: &[u8]) -> String {
    let text = [key, b"258EAFA5-E914-47DA-95CA-C5AB0DC85B11"].concat();
    data_encoding::BASE64.encode(ring::digest::digest(&ring::digest::SHA1_FOR_LEGACY_USE_ONLY, &text).as_ref())
}

impl Open {
    /// Checks what the types do not.
    ///
    /// # Errors
    /// A sentence with the remedy.
    pub fn check(&self) -> Result<(), &'static str> {
        let is_name = |term: &str| term.len() <= 64 && term.bytes().all(|byte| byte.is_ascii_graphic());
        Err(match self {
            Self::Command { command, .. } if command.first().is_some_and(String::is_empty) => {
                "the program's name is empty: leave the command out for a shell"
            }
            Self::Command { command, .. } if command.iter().any(|word| word.contains('\0')) => {
                "the command contains a null byte"
            }
            Self::Command { command, .. } if command.iter().map(|word| word.len() + 1).sum::<usize>() > 16 << 10 => {
                "the command is longer than 16 KiB: send a long script as the input of `sh`"
            }
            Self::Command { terminal: Some(terminal), .. } if !is_name(&terminal.term) => {
                "TERM must be at most 64 printable ASCII characters, such as xterm-256color"
            }
            Self::Forward { port: 0 } => "the port must be between 1 and 65535",
            Self::CopyFrom { path } | Self::CopyTo { path } if path.is_empty() || path.len() > 4095 || path.contains('\0') => {
                "the path must have 1 to 4095 bytes, and no null byte"
            }
            _ => return Ok(()),
        })
    }
}

/// Separates the error from the command that helps, in the text of [`Frame::Error`].
const REMEDY_SEPARATOR: &str = "; try: ";

/// The text of a [`Frame::Error`].
pub fn error_text(error: &str, remedy: Option<&str>) -> String {
    remedy.map_or_else(|| error.to_owned(), |remedy| format!("{error}{REMEDY_SEPARATOR}{remedy}"))
}

/// The arguments of [`error_text`].
pub fn error_parts(text: &str) -> (&str, Option<&str>) {
    text.split_once(REMEDY_SEPARATOR).map_or((text, None), |(error, remedy)| (error, Some(remedy)))
}

impl Frame {
    /// The frame in a body: with its length.
    pub fn encode(&self) -> Bytes {
        let with = |kind: u8, payload: &[u8]| {
            let mut bytes = BytesMut::with_capacity(5 + payload.len());
            bytes.put_u32(1 + payload.len() as u32);
            bytes.put_u8(kind);
            bytes.put_slice(payload);
            bytes.freeze()
        };
        match self {
            Self::Open(open) => with(0, &drover_core::model::json::to_vec(open)),
            Self::Stdin(bytes) => with(1, bytes),
            Self::StdinEnd => with(2, &[]),
            Self::Resize(size) => with(3, &drover_core::model::json::to_vec(size)),
            Self::Signal(signal) => with(4, &[*signal]),
            Self::Started => with(5, &[]),
            Self::Stdout(bytes) => with(6, bytes),
            Self::Stderr(bytes) => with(7, bytes),
            Self::Consumed(bytes) => with(8, &bytes.to_be_bytes()),
            Self::StdoutEnd => with(9, &[]),
            Self::Exit(code) => with(10, &[*code]),
            Self::Error(text) => with(11, &text.as_bytes()[..text.floor_char_boundary(PAYLOAD_BYTES_MAX)]),
            Self::Unknown => with(255, &[]),
        }
    }

    /// The frame as a message of a WebSocket.
    pub fn to_message(&self) -> Bytes {
        self.encode().slice(4..)
    }

    /// Reads a message of a WebSocket.
    ///
    /// # Errors
    /// It is not a frame.
    pub fn from_message(message: Bytes) -> Result<Self, FrameError> {
        let kind = *message.first().filter(|_| message.len() <= 1 + PAYLOAD_BYTES_MAX).ok_or(FrameError::Length)?;
        let payload = message.slice(1..);
        let invalid = |error: serde_json::Error| FrameError::Payload(kind, error.to_string());
        Ok(match (kind, &payload[..]) {
            (0, json) => Self::Open(serde_json::from_slice(json).map_err(invalid)?),
            (1, _) => Self::Stdin(payload),
            (2, []) => Self::StdinEnd,
            (3, json) => Self::Resize(serde_json::from_slice(json).map_err(invalid)?),
            (4, &[signal @ 1..=64]) => Self::Signal(signal),
            (5, []) => Self::Started,
            (6, _) => Self::Stdout(payload),
            (7, _) => Self::Stderr(payload),
            (8, &[a, b, c, d]) => Self::Consumed(u32::from_be_bytes([a, b, c, d])),
            (9, []) => Self::StdoutEnd,
            (10, &[code]) => Self::Exit(code),
            (11, text) => Self::Error(String::from_utf8_lossy(text).into_owned()),
            (12.., _) => Self::Unknown,
            _ => return Err(FrameError::Payload(kind, "its payload has the wrong length or value".to_owned())),
        })
    }

    /// Whether nothing follows it.
    pub fn is_last(&self) -> bool {
        matches!(self, Self::Exit(_) | Self::Error(_))
    }
}

impl Decoder {
    /// Adds the next piece of the body. Take all frames before the next one, so that the memory stays bounded.
    pub fn push(&mut self, piece: &[u8]) {
        self.0.extend_from_slice(piece);
    }

    /// What has not been taken.
    pub fn into_rest(self) -> Bytes {
        self.0.freeze()
    }

    /// The next frame, if it is whole.
    ///
    /// # Errors
    /// The body is not a sequence of frames.
    pub fn next_frame(&mut self) -> Result<Option<Frame>, FrameError> {
        self.next_message()?.map(Frame::from_message).transpose()
    }

    /// The next frame as a message of a WebSocket, without reading it.
    ///
    /// # Errors
    /// Its length is invalid.
    pub fn next_message(&mut self) -> Result<Option<Bytes>, FrameError> {
        let Some(length) = self.0.first_chunk().map(|length| u32::from_be_bytes(*length) as usize) else { return Ok(None) };
        if !(1..=1 + PAYLOAD_BYTES_MAX).contains(&length) {
            return Err(FrameError::Length);
        }
        Ok((self.0.len() >= 4 + length).then(|| {
            self.0.advance(4);
            self.0.split_to(length).freeze()
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_read_from_pieces_of_any_size() {
        let frames = [
            Frame::Open(Open::Forward { port: 80 }),
            Frame::Stdin(vec![0; PAYLOAD_BYTES_MAX].into()),
            Frame::StdinEnd,
            Frame::Resize(Size { rows: 1, columns: 2 }),
            Frame::Signal(15),
            Frame::Started,
            Frame::Stdout(Bytes::new()),
            Frame::Stderr(Bytes::from_static(b"\xff")),
            Frame::Consumed(70_000),
            Frame::StdoutEnd,
            Frame::Exit(3),
            Frame::Error("no".to_owned()),
        ];
        assert!(frames.iter().map(|frame| frame.to_message()[0]).eq(0..12), "the kinds are public");
        let body = frames.each_ref().map(Frame::encode).concat();
        for size in [1, 7, body.len()] {
            let (mut decoder, mut read) = (Decoder::default(), Vec::new());
            for piece in body.chunks(size) {
                decoder.push(piece);
                read.extend(std::iter::from_fn(|| decoder.next_frame().unwrap()));
            }
            assert!(read == frames, "{size}");
        }
    }

    #[test]
    fn invalid_frames_are_rejected_before_their_payload_is_kept() {
        for body in [&b"\0\0\0\0"[..], b"\0\x02\0\x02", b"\0\0\0\x02\x04\0", b"\0\0\0\x01\x0a", b"\0\0\0\x03\0{}"] {
            let mut decoder = Decoder::default();
            decoder.push(body);
            assert!(decoder.next_frame().is_err(), "{body:?}");
        }
    }
}
