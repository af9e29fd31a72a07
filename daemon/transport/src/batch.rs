//! Streams of many small items, such as JSON lines, as HTTP/2 bodies, and their reader.
//!
//! A peer closes a connection on which it receives too many small frames, together with all its streams. So all queued items
//! are sent in one frame. Items are never delayed to wait for others.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::body::{Body as HttpBody, Frame, Incoming};
use serde::Serialize;
use tokio::sync::mpsc;

use crate::client::{Body, BodyError};

/// A batch is sent when it has this many bytes, even if more items are queued.
pub const BATCH_BYTES: usize = 64 << 10;

/// Largest frame, in bytes, even if the peer accepts more. A reader only notices whole frames, and a slow sender must not seem unresponsive.
const FRAME_BYTES: usize = 16 << 10;

/// A body of all items from the channel, encoded by `write`. It ends when all senders are dropped.
pub fn batched<T: Send + 'static>(
    items: mpsc::Receiver<T>,
    write: impl FnMut(T, &mut Vec<u8>) + Send + Unpin + 'static,
) -> Body {
    Batched { items, write, unsent: Bytes::new(), is_interruptible: false }.boxed_unsync()
}

/// As [`batched`], but when all senders are dropped, the unsent part of the batch is discarded. For readers that must notice
/// the end of the stream soon, however slow the connection is.
pub fn interruptible<T: Send + 'static>(
    items: mpsc::Receiver<T>,
    write: impl FnMut(T, &mut Vec<u8>) + Send + Unpin + 'static,
) -> Body {
    Batched { items, write, unsent: Bytes::new(), is_interruptible: true }.boxed_unsync()
}

/// Appends `value` as a line of JSON.
pub fn write_line(value: &impl Serialize, to: &mut Vec<u8>) {
    serde_json::to_writer(&mut *to, value).expect("plain data can be encoded");
    to.push(b'\n');
}

struct Batched<T, W> {
    items: mpsc::Receiver<T>,
    write: W,
    /// Unsent part of a batch that is too large for one frame.
    unsent: Bytes,
    is_interruptible: bool,
}

impl<T, W: FnMut(T, &mut Vec<u8>) + Unpin> HttpBody for Batched<T, W> {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let Self { items, write, unsent, is_interruptible } = self.get_mut();
        if *is_interruptible && !unsent.is_empty() && items.is_closed() {
            return Poll::Ready(None);
        }
        if unsent.is_empty() {
            let Some(first) = ready!(items.poll_recv(context)) else { return Poll::Ready(None) };
            let mut batch = Vec::new();
            write(first, &mut batch);
            while batch.len() < BATCH_BYTES
                && let Ok(next) = items.try_recv()
            {
                write(next, &mut batch);
            }
            *unsent = batch.into();
        }
        Poll::Ready(Some(Ok(Frame::data(unsent.split_to(unsent.len().min(FRAME_BYTES))))))
    }
}

/// Reads the lines of a body.
#[derive(Debug)]
pub struct Lines<B = Incoming> {
    body: B,
    buffer: BytesMut,
    /// Number of bytes in the buffer that are known not to contain the end of a line. So a long line with thousands of frames
    /// is only searched once.
    searched: usize,
    longest: usize,
}

/// Progress in reading lines.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LineProgress {
    /// A line, without the line break.
    Line(Bytes),
    /// A part of a line. A long line can take minutes on a slow connection, and this shows that the sender is alive.
    Part,
}

/// A line exceeds the limit. Reading cannot continue.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a line has more than {0} bytes")]
pub struct TooLong(pub usize);

impl<B: HttpBody<Data = Bytes> + Unpin> Lines<B> {
    /// Reads the lines of `body`. `longest` is the approximate limit of their length, in bytes.
    pub fn new(body: B, longest: usize) -> Self {
        Self { body, buffer: BytesMut::new(), searched: 0, longest }
    }

    /// The next line, or a sign that part of it has arrived; `None` after the end of the body or an error. Cancel safe.
    ///
    /// # Errors
    /// The line is too long.
    pub async fn next(&mut self) -> Result<Option<LineProgress>, TooLong> {
        if let Some(line) = self.take_line()? {
            return Ok(Some(LineProgress::Line(line)));
        }
        let Some(Ok(frame)) = self.body.frame().await else { return Ok(None) };
        if let Ok(data) = frame.into_data() {
            self.buffer.extend_from_slice(&data);
        }
        Ok(Some(self.take_line()?.map_or(LineProgress::Part, LineProgress::Line)))
    }

    fn take_line(&mut self) -> Result<Option<Bytes>, TooLong> {
        let Some(length) = memchr::memchr(b'\n', &self.buffer[self.searched..]) else {
            self.searched = self.buffer.len();
            return if self.buffer.len() > self.longest { Err(TooLong(self.longest)) } else { Ok(None) };
        };
        let end = std::mem::take(&mut self.searched) + length;
        let rest = self.buffer.split_off(end + 1);
        // An empty buffer would keep the memory of the longest line until the end of the body.
        let rest = if rest.is_empty() { BytesMut::new() } else { rest };
        let mut line = std::mem::replace(&mut self.buffer, rest).freeze();
        line.truncate(end);
        Ok(Some(line))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn queued_items_are_sent_together_and_without_delay() {
        let (to_wire, items) = mpsc::channel(1000);
        let mut body = batched(items, |number: u32, to| write_line(&number, to));
        let mut frame = async || body.frame().await.map(|frame| frame.unwrap().into_data().unwrap());
        to_wire.send(1).await.unwrap();
        assert_eq!(frame().await.unwrap(), "1\n");
        for number in 0..1000 {
            to_wire.send(number).await.unwrap();
        }
        assert_eq!(frame().await.unwrap().split(|byte| *byte == b'\n').count(), 1001);
        drop(to_wire);
        assert_eq!(frame().await, None);
    }

    #[tokio::test]
    async fn an_interruptible_body_ends_with_its_senders() {
        let fill = |(), to: &mut Vec<u8>| to.resize(FRAME_BYTES * 3, b'x');
        for (is_interruptible, frames) in [(true, 1), (false, 3)] {
            let (to_wire, items) = mpsc::channel(1);
            to_wire.send(()).await.unwrap();
            let mut body = if is_interruptible { interruptible(items, fill) } else { batched(items, fill) };
            let mut frames_read = usize::from(body.frame().await.is_some());
            drop(to_wire);
            while body.frame().await.is_some() {
                frames_read += 1;
            }
            assert_eq!(frames_read, frames);
        }
    }

    #[tokio::test]
    async fn lines_can_be_split_across_frames() {
        let text = b"a\n\nlong line\nb\nrest";
        for size in 1..=text.len() {
            let (to_wire, items) = mpsc::channel(text.len());
            for piece in text.chunks(size) {
                to_wire.send(piece.to_vec()).await.unwrap();
            }
            drop(to_wire);
            let frames = batched(items, |piece: Vec<u8>, to| to.extend(piece));
            let mut lines = Lines::new(frames, 100);
            let mut next = async || loop {
                match lines.next().await.unwrap() {
                    Some(LineProgress::Part) => {}
                    Some(LineProgress::Line(line)) => return Some(line),
                    None => return None,
                }
            };
            for line in ["a", "", "long line", "b"] {
                assert_eq!(next().await.unwrap(), line, "frames of {size} bytes");
            }
            assert_eq!(next().await, None);
        }
    }

    #[tokio::test]
    async fn each_part_of_a_long_line_is_reported() {
        let (to_wire, items) = mpsc::channel(10);
        let mut lines = Lines::new(batched(items, |piece: &[u8], to| to.extend(piece)), 100);
        for (piece, arrived) in
            [(&b"lo"[..], LineProgress::Part), (b"ng", LineProgress::Part), (b"\n", LineProgress::Line("long".into()))]
        {
            to_wire.send(piece).await.unwrap();
            assert_eq!(lines.next().await, Ok(Some(arrived)));
        }
    }

    #[tokio::test]
    async fn the_length_of_a_line_is_limited() {
        let mut lines = Lines::new(crate::client::full(vec![b'x'; 101]), 100);
        assert_eq!(lines.next().await, Err(TooLong(100)));
    }

    #[tokio::test]
    async fn the_length_of_a_frame_is_limited() {
        let (to_wire, items) = mpsc::channel(100);
        let mut body = batched(items, |piece: Vec<u8>, to| to.extend(piece));
        for _ in 0..100 {
            to_wire.send(vec![b'x'; FRAME_BYTES / 4]).await.unwrap();
        }
        let frame = body.frame().await.unwrap().unwrap().into_data().unwrap();
        assert_eq!(frame.len(), FRAME_BYTES);

        // A larger item is sent in several frames.
        let (to_wire, items) = mpsc::channel(1);
        to_wire.send(()).await.unwrap();
        drop(to_wire);
        let mut body = batched(items, |(), to: &mut Vec<u8>| to.resize(FRAME_BYTES * 2 + 1, b'x'));
        for length in [FRAME_BYTES, FRAME_BYTES, 1] {
            assert_eq!(body.frame().await.unwrap().unwrap().into_data().unwrap().len(), length);
        }
        assert!(body.frame().await.is_none());
    }
}
