//! Reads the archives of a backup from the [frames](drover_api::agent::BackupSource) of their source.

use bytes::{Bytes, BytesMut};
use drover_api::exec::{Decoder, Frame};
use tokio::io::AsyncReadExt;
use tokio::net::UnixStream;

/// Most bytes that are read at a time.
const PIECE_BYTES: usize = 256 << 10;

/// How much of the end of a command's standard error is kept.
const ERRORS_BYTES_MAX: usize = 400;

/// The header of a tar archive's first member, and where it has its magic.
const HEADER_BYTES: usize = 512;
const MAGIC_AT: usize = 257;

pub(super) struct Archives<'a> {
    source: &'a mut UnixStream,
    decoder: Decoder,
    unread: Vec<u8>,
    /// The start of a command's output, until that is known to be an archive.
    start: Option<BytesMut>,
    errors: Vec<u8>,
    is_command: bool,
}

impl<'a> Archives<'a> {
    /// Those of a source that reports its own failure. If it is cut off, the reader waits for that.
    pub(super) fn of_drover(source: &'a mut UnixStream) -> Self {
        let unread = Vec::with_capacity(PIECE_BYTES);
        Self { source, decoder: Decoder::default(), unread, start: None, errors: Vec::new(), is_command: false }
    }

    /// That of a `cmd`.
    pub(super) fn of_command(source: &'a mut UnixStream) -> Self {
        Self { start: Some(BytesMut::new()), is_command: true, ..Self::of_drover(source) }
    }

    /// The next bytes of the current archive. `None`: it is whole, and the next call reads the next one.
    pub(super) async fn next_piece(&mut self) -> Result<Option<Bytes>, String> {
        let no_archive =
            || "the output of cmd is no tar archive: it must be one of the volume's content, not a dump".to_owned();
        loop {
            match self.decoder.next_frame().map_err(|error| error.to_string())? {
                Some(Frame::Stdout(bytes)) => {
                    let Some(start) = &mut self.start else { return Ok(Some(bytes)) };
                    start.extend_from_slice(&bytes);
                    if start.starts_with(&[0x1f, 0x8b]) || start.get(MAGIC_AT..).is_some_and(|rest| rest.starts_with(b"ustar"))
                    {
                        return Ok(self.start.take().map(BytesMut::freeze));
                    } else if start.len() >= HEADER_BYTES {
                        return Err(no_archive());
                    }
                }
                Some(Frame::Stderr(bytes)) => {
                    self.errors.extend_from_slice(&bytes);
                    self.errors.drain(..self.errors.len().saturating_sub(ERRORS_BYTES_MAX));
                }
                Some(Frame::Exit(0)) => return if self.start.is_none() { Ok(None) } else { Err(no_archive()) },
                Some(Frame::Exit(status)) => {
                    let errors = String::from_utf8_lossy(&self.errors).split_whitespace().collect::<Vec<_>>().join(" ");
                    return Err(format!("cmd exited with status {status}: {errors}").trim_end_matches([':', ' ']).to_owned());
                }
                Some(Frame::Error(reason)) => return Err(format!("cmd has failed: {reason}")),
                Some(_) => {}
                None => {
                    self.unread.clear();
                    match self.source.read_buf(&mut self.unread).await {
                        Ok(1..) => self.decoder.push(&self.unread),
                        _ if self.is_command => return Err("the output of cmd was cut off".to_owned()),
                        _ => std::future::pending().await,
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncWriteExt;

    #[tokio::test]
    async fn the_output_of_a_command_only_counts_as_a_whole_archive() {
        let out = |bytes: &[u8]| Frame::Stdout(Bytes::copy_from_slice(bytes));
        let (name, magic) = (out(&[b'a'; MAGIC_AT]), out(b"ustar\0"));
        for (frames, expected) in [
            (vec![Frame::Started, name.clone(), magic.clone(), out(b"rest"), Frame::Exit(0)], Ok(267)),
            (vec![out(&[0x1f, 0x8b, 8]), Frame::Exit(0)], Ok(3)),
            (vec![name.clone(), magic.clone()], Err("was cut off")),
            (vec![name.clone(), magic, Frame::Stderr("no\nspace\n".into()), Frame::Exit(2)], Err("status 2: no space")),
            (vec![name.clone(), name], Err("is no tar archive")),
            (vec![Frame::Exit(0)], Err("is no tar archive")),
        ] {
            let (mut own, mut command) = UnixStream::pair().unwrap();
            command.write_all(&frames.iter().map(Frame::encode).collect::<Vec<_>>().concat()).await.unwrap();
            drop(command);
            let (mut archives, mut length) = (Archives::of_command(&mut own), 0);
            let result = loop {
                match archives.next_piece().await {
                    Ok(Some(bytes)) => length += bytes.len(),
                    end => break end.map(|_| length),
                }
            };
            match expected {
                Ok(length) => assert_eq!(result, Ok(length)),
                Err(words) => assert!(result.as_ref().is_err_and(|why| why.contains(words)), "{result:?}"),
            }
        }
    }
}
