//! Streams in Mesos' RecordIO over HTTP/1.1, with one record in each chunk. Mesos writes them so, and some libraries read nothing else.
//!
//! Between masters the records are [batched](crate::batch), so this is done where the client is connected.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::body::{Body as HttpBody, Frame};

use crate::client::{Body, BodyError};

/// A longer record is passed on in pieces, so that a stream takes little memory. Mesos' Go library accepts no longer one.
const WHOLE_BYTES_MAX: usize = 4 << 20;

/// The same bytes as `body`, with one frame for each record. An incomplete record at the end is dropped.
pub fn one_per_chunk(body: Body) -> Body {
    Records { body, buffer: BytesMut::new(), rest_of_long: 0 }.boxed_unsync()
}

struct Records {
    body: Body,
    buffer: BytesMut,
    /// Number of bytes of a long record that have not been passed on.
    rest_of_long: usize,
}

impl Records {
    /// The next frame, if the buffer has it.
    fn next_frame(&mut self) -> Option<Bytes> {
        let length = if self.rest_of_long > 0 { self.rest_of_long } else { record_bytes(&self.buffer)? };
        let is_long = self.rest_of_long > 0 || length > WHOLE_BYTES_MAX;
        if self.buffer.is_empty() || !is_long && self.buffer.len() < length {
            return None;
        }
        let frame = self.buffer.split_to(length.min(self.buffer.len())).freeze();
        self.rest_of_long = length - frame.len();
        if self.buffer.is_empty() {
            // It would keep the memory of the longest record.
            self.buffer = BytesMut::new();
        }
        Some(frame)
    }
}

/// The size of the first record, with the line that has its length. `None`: that line is incomplete. What is no record has no end.
fn record_bytes(bytes: &[u8]) -> Option<usize> {
    let digits = bytes.iter().position(|byte| !byte.is_ascii_digit())?;
    let length = str::from_utf8(&bytes[..digits]).ok().and_then(|length| length.parse::<usize>().ok());
    Some(length.map_or(usize::MAX, |length| length.saturating_add(digits + 1)))
}

impl HttpBody for Records {
    type Data = Bytes;
    type Error = BodyError;

    fn poll_frame(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        let records = self.get_mut();
        loop {
            if let Some(record) = records.next_frame() {
                return Poll::Ready(Some(Ok(Frame::data(record))));
            }
            match ready!(Pin::new(&mut records.body).poll_frame(context)) {
                Some(Ok(frame)) => records.buffer.extend_from_slice(&frame.into_data().unwrap_or_default()),
                end => return Poll::Ready(end),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frames(bytes: &[u8], size: usize) -> Vec<Bytes> {
        let mut records = Records { body: crate::client::full(Bytes::new()), buffer: BytesMut::new(), rest_of_long: 0 };
        let mut frames = Vec::new();
        for piece in bytes.chunks(size) {
            records.buffer.extend_from_slice(piece);
            frames.extend(std::iter::from_fn(|| records.next_frame()));
        }
        frames
    }

    #[test]
    fn each_record_is_one_frame_however_it_arrives() {
        let records = ["2\n{}", "12\n1\n2\n3\n4\n5\n67", "1\nx"];
        let stream = records.concat() + "5\nab";
        for size in 1..=stream.len() {
            assert_eq!(frames(stream.as_bytes(), size), records, "pieces of {size} bytes");
        }
    }

    #[test]
    fn a_long_record_is_not_held_back() {
        let stream = format!("{WHOLE_BYTES_MAX}\n{}2\n{{}}", "7".repeat(WHOLE_BYTES_MAX));
        let frames = frames(stream.as_bytes(), 1 << 20);
        assert_eq!((frames.len(), &frames[5][..]), (6, &b"2\n{}"[..]));
        assert!(frames.concat() == stream.as_bytes());
    }
}
