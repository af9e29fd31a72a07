//! Reads the archives of a backup from the [frames](drover_api::agent::BackupSource) of their source.

use bytes::Bytes;
use drover_api::exec::{Decoder, Frame};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

/// Most bytes that are read at a time.
const PIECE_BYTES: usize = 256 << 10;

/// How much of the end of a command's standard error is kept.
const ERRORS_BYTES_MAX: usize = 400;

/// Errors of commands that repeat as long as their app is busy, and their remedies.
const REMEDIES: [(&[&str], &str); 2] = [
    (
        &["changed as we read it", "File removed before we read it", "File shrank by"],
        "if the app needs no single moment of its files, end cmd with `|| [ $? = 1 ]`; otherwise leave cmd out, for a snapshot",
    ),
    (&["has already been removed"], "raise PostgreSQL's wal_keep_size above the WAL that it writes during a backup"),
];

pub(super) struct Archives<'a> {
    source: &'a mut UnixStream,
    decoder: Decoder,
    unread: Vec<u8>,
    errors: Vec<u8>,
    /// For a command: the unit that gets a copy of its output.
    verifier: Option<UnixStream>,
}

impl<'a> Archives<'a> {
    /// Those of a source that reports its own failure. If it is cut off, the reader waits for that.
    pub(super) fn of_drover(source: &'a mut UnixStream) -> Self {
        let unread = Vec::with_capacity(PIECE_BYTES);
        Self { source, decoder: Decoder::default(), unread, errors: Vec::new(), verifier: None }
    }

    /// That of a `cmd`.
    pub(super) fn of_command(source: &'a mut UnixStream, verifier: UnixStream) -> Self {
        Self { verifier: Some(verifier), ..Self::of_drover(source) }
    }

    /// The next bytes of the current archive. `None`: it is whole, and the next call reads the next one.
    pub(super) async fn next_piece(&mut self) -> Result<Option<Bytes>, String> {
        loop {
            match self.decoder.next_frame().map_err(|error| error.to_string())? {
                Some(Frame::Stdout(bytes)) => {
                    if let Some(verifier) = &mut self.verifier {
                        // If it has stopped, it reports why.
                        verifier.write_all(&bytes).await.ok();
                    }
                    return Ok(Some(bytes));
                }
                Some(Frame::Stderr(bytes)) => {
                    self.errors.extend_from_slice(&bytes);
                    self.errors.drain(..self.errors.len().saturating_sub(ERRORS_BYTES_MAX));
                }
                Some(Frame::Exit(0)) => {
                    // Only now does it see the end, so a failure of the command is the one that is reported.
                    self.verifier = None;
                    return Ok(None);
                }
                Some(Frame::Exit(status)) => {
                    let errors = String::from_utf8_lossy(&self.errors).split_whitespace().collect::<Vec<_>>().join(" ");
                    let reason = format!("cmd exited with status {status}: {errors}");
                    let remedy = REMEDIES.iter().find(|(words, _)| words.iter().any(|words| errors.contains(words)));
                    let remedy = remedy.map(|(_, remedy)| format!("; {remedy}")).unwrap_or_default();
                    return Err(format!("{}{remedy}", reason.trim_end_matches([':', ' '])));
                }
                Some(Frame::Error(reason)) => return Err(format!("cmd has failed: {reason}")),
                Some(_) => {}
                None => {
                    self.unread.clear();
                    match self.source.read_buf(&mut self.unread).await {
                        Ok(1..) => self.decoder.push(&self.unread),
                        _ if self.verifier.is_some() => return Err("the output of cmd was cut off".to_owned()),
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

    #[tokio::test]
    async fn the_output_of_a_command_only_ends_with_its_success() {
        let out = Frame::Stdout("rows".into());
        for (frames, expected) in [
            (vec![Frame::Started, out.clone(), out.clone(), Frame::Exit(0)], Ok(8)),
            (vec![out.clone()], Err("was cut off")),
            (vec![out.clone(), Frame::Stderr("no\nspace\n".into()), Frame::Exit(2)], Err("status 2: no space")),
            (vec![Frame::Stderr("tar: ./log: file changed as we read it".into()), Frame::Exit(1)], Err("|| [ $? = 1 ]")),
            (vec![out, Frame::Error("the task has terminated".into())], Err("has terminated")),
        ] {
            let (verifier, mut copy) = UnixStream::pair().unwrap();
            let (mut own, mut command) = UnixStream::pair().unwrap();
            command.write_all(&frames.iter().map(Frame::encode).collect::<Vec<_>>().concat()).await.unwrap();
            drop(command);
            let (mut archives, mut length) = (Archives::of_command(&mut own, verifier), 0);
            let result = loop {
                match archives.next_piece().await {
                    Ok(Some(bytes)) => length += bytes.len(),
                    end => break end.map(|_| length),
                }
            };
            match expected {
                Ok(length) => assert_eq!((result, copy.read_to_end(&mut Vec::new()).await.unwrap()), (Ok(length), length)),
                Err(words) => assert!(result.as_ref().is_err_and(|why| why.contains(words)), "{result:?}"),
            }
        }
    }
}
