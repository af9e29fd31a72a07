//! The output of a command probe, or of another short unit. It goes through a pipe, so that a command that passes leaves nothing in the journal.

use drover_core::model::tasks::health::BODY_BYTES_MAX;
use nix::sys::stat::{Mode, fchmod};
use std::convert::Infallible;
use std::io::{self, PipeWriter};
use std::os::fd::{AsFd, OwnedFd};
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe::Receiver;

/// Size of one read: all that a pipe holds by default.
const READ_BYTES: usize = 64 << 10;

/// The reading end of the pipe, and the last [`BODY_BYTES_MAX`] bytes from it.
pub(crate) struct Output {
    pipe: Receiver,
    last: Vec<u8>,
    bytes_max: usize,
}

impl Output {
    /// Returns the end for the command, too.
    pub(crate) fn new() -> io::Result<(Self, PipeWriter)> {
        let (reader, writer) = io::pipe()?;
        // The command has another user, and may open `/dev/stderr`.
        fchmod(&writer, Mode::from_bits_truncate(0o622))?;
        Ok((Self { pipe: Receiver::from_owned_fd(reader.into())?, last: Vec::new(), bytes_max: BODY_BYTES_MAX }, writer))
    }

    /// While this exists, the command gets no SIGPIPE.
    pub(crate) fn hold_open(&self) -> io::Result<OwnedFd> {
        self.pipe.as_fd().try_clone_to_owned()
    }

    /// Keeps another number of bytes.
    pub(crate) fn keeping(self, bytes_max: usize) -> Self {
        Self { bytes_max, ..self }
    }

    /// Reads while `command` runs, and returns its result with the end of the output.
    pub(crate) async fn of<T>(self, command: impl Future<Output = T>) -> (T, String) {
        self.watching(command, |_| {}).await
    }

    /// The same, and `watch` gets the end of the output whenever that grows.
    pub(crate) async fn watching<T>(mut self, command: impl Future<Output = T>, watch: impl FnMut(&[u8])) -> (T, String) {
        let result = tokio::select! {
            result = command => result,
            never = self.read(watch) => match never {},
        };
        // The pipe may stay open in systemd, so this does not wait for its end.
        let mut rest = vec![0; READ_BYTES];
        let length = nix::unistd::read(&self.pipe, &mut rest).unwrap_or_default();
        self.last.extend_from_slice(&rest[..length]);
        self.shorten();
        (result, String::from_utf8_lossy(&self.last).into_owned())
    }

    async fn read(&mut self, mut watch: impl FnMut(&[u8])) -> Infallible {
        loop {
            self.last.reserve(READ_BYTES);
            if !matches!(self.pipe.read_buf(&mut self.last).await, Ok(1..)) {
                return std::future::pending().await;
            }
            self.shorten();
            watch(&self.last);
        }
    }

    fn shorten(&mut self) {
        self.last.drain(..self.last.len().saturating_sub(self.bytes_max));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_the_end_of_a_long_output_is_kept() {
        let (output, pipe) = Output::new().unwrap();
        let mut command = tokio::process::Command::new("sh");
        command.args(["-c", "seq 100000; echo last >/dev/stderr"]).stdout(pipe.try_clone().unwrap()).stderr(pipe);
        let (status, text) = output.of(command.status()).await;
        assert!(status.unwrap().success() && text.ends_with("\n100000\nlast\n"), "{text}");
        assert_eq!(text.len(), BODY_BYTES_MAX);
    }
}
