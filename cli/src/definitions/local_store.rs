//! Reads the Nix store of this machine, through `nix-store --serve`.

use crate::endpoint::RequestBody;
use bytes::{Bytes, BytesMut};
use drover_api::closures::line_of;
use drover_api::closures::serve::{GREETING_BYTES, PROGRAMS, Requests, Responses};
use drover_api::drover::PathInfo;
use futures_util::stream;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Frame;
use std::io::{self, ErrorKind};
use std::process::Stdio;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, ChildStdout, Command};
use tokio::sync::mpsc;

/// Bytes of an archive that are read at a time.
const CHUNK_BYTES: usize = 256 << 10;

/// The closures of those `roots` that the store has.
pub(crate) async fn closures(roots: &[String]) -> io::Result<Vec<PathInfo>> {
    let present = ask(Requests::greeting().valid_paths(roots), |output| output.list()).await?;
    if present.is_empty() {
        return Ok(Vec::new());
    }
    let all = ask(Requests::greeting().closure(&present), |output| output.list()).await?;
    ask(Requests::greeting().infos(&all), |output| output.infos()).await
}

/// A stream of the archives of these paths. It is truncated if Nix fails, which prints the reason.
pub(crate) async fn archives(infos: Vec<PathInfo>) -> io::Result<RequestBody> {
    let (nix, mut output) = start(infos.iter().fold(Requests::greeting(), |all, info| all.archive(&info.path))).await?;
    let (sender, mut chunks) = mpsc::channel::<Bytes>(4);
    tokio::spawn(async move {
        let _until_the_end = nix;
        for info in infos {
            sender.send(line_of(&info).into()).await.ok()?;
            let mut archive = (&mut output).take(info.nar_size);
            while archive.limit() > 0 {
                let mut chunk = BytesMut::with_capacity(CHUNK_BYTES);
                archive.read_buf(&mut chunk).await.ok().filter(|count| *count > 0)?;
                sender.send(chunk.freeze()).await.ok()?;
            }
        }
        Some(())
    });
    let frames = stream::poll_fn(move |context| chunks.poll_recv(context).map(|chunk| chunk.map(Frame::data).map(Ok)));
    Ok(StreamBody::new(frames).boxed_unsync())
}

async fn ask<T>(requests: Requests, read: impl FnOnce(&mut Responses<'_>) -> Option<T>) -> io::Result<T> {
    let ((mut nix, mut output), mut bytes) = (start(requests).await?, Vec::new());
    output.read_to_end(&mut bytes).await?;
    let status = nix.wait().await?;
    read(&mut Responses(&bytes)).ok_or_else(|| io::Error::other(format!("nix-store has failed ({status})")))
}

/// Starts Nix with all its input. Returns its output after the greeting.
async fn start(requests: Requests) -> io::Result<(Child, ChildStdout)> {
    let spawn = |program: &&str| {
        Command::new(program).arg("--serve").stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()
    };
    // The PATH of a unit does not have it.
    let mut attempts = ["nix-store"].iter().chain(PROGRAMS).map(spawn);
    let found = attempts.find(|started| !started.as_ref().is_err_and(|error| error.kind() == ErrorKind::NotFound));
    let mut nix = found.ok_or_else(|| io::Error::other("nix-store is not installed"))??;
    let (mut input, mut output) = nix.stdin.take().zip(nix.stdout.take()).expect("both are pipes");
    // If Nix does not read it, its output is incomplete.
    tokio::spawn(async move { input.write_all(&requests.0).await.ok() });
    output.read_exact(&mut [0; GREETING_BYTES]).await.map_err(|_| io::Error::other("nix-store has failed"))?;
    Ok((nix, output))
}
