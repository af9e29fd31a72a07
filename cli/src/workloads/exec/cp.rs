//! `drover cp`: copies a file or a directory from or into a running task.

use super::session::{self, Input, Session};
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use bytes::Bytes;
use drover_api::exec::{Frame, Open};
use std::io::{self, Read};
use std::path::Path;
use tokio::sync::mpsc;

/// Most bytes of the task's error messages that are kept.
const ERRORS_BYTES_MAX: usize = 4096;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
As `cp -r`: the copy goes into the destination if that is a directory, and otherwise gets its name. The task needs no tar. A local path
with a colon starts with ./

Examples:
  drover cp /shop/web:/tmp/heap.dump .
  drover cp fixtures /shop/web:/tmp")]
pub(crate) struct CpArgs {
    /// A local path, or APP:PATH, APP:INSTANCE:PATH or TASK:PATH
    source: String,
    /// The other kind
    destination: String,
}

/// Reads the task's output, and keeps its error messages.
struct Output {
    frames: mpsc::Receiver<Frame>,
    unread: Bytes,
    errors: Vec<u8>,
}

/// `drover cp`.
pub(crate) async fn run(context: &CommandContext, CpArgs { source, destination }: CpArgs) -> Result<Exit, Failure> {
    if source == "-" || destination == "-" {
        return Err(Failure::new(Exit::Usage, "cp does not use standard input and output; a file named - is ./-")
            .remedy("drover exec APP -- cat PATH"));
    }
    let (name, open) = match (in_task(&source), in_task(&destination)) {
        (Some((name, path)), None) => (name, Open::CopyFrom { path: path.to_owned() }),
        (None, Some((name, path))) => (name, Open::CopyTo { path: path.to_owned() }),
        _ => {
            return Err(Failure::new(Exit::Usage, "one of the two paths must be in a task, and the other one local")
                .remedy("drover cp APP:PATH ./PATH   # or the other way round"));
        }
    };
    if let (Open::CopyTo { .. }, Err(error)) = (&open, Path::new(&source).metadata()) {
        return Err(Failure::new(Exit::Usage, format!("{source} cannot be read")).caused_by(&error));
    }
    let socket = session::connect(&context.client, &session::running_task(&context.client, name).await?).await?;
    let (Session { input, output, .. }, running) = session::start(socket, open.clone());
    let failed = Failure::new(Exit::Failed, format!("{source} was not copied, or only in part"));
    let is_from_task = matches!(open, Open::CopyFrom { .. });
    let local = tokio::task::spawn_blocking(move || {
        let mut output = Output { frames: output, unread: Bytes::new(), errors: Vec::new() };
        let result = match open {
            Open::CopyFrom { path } => drover_volumes::unpack_copy_of(Path::new(&path), Path::new(&destination), &mut output),
            _ => {
                let packed = drover_volumes::pack(Path::new(&source), &mut Input(input));
                io::copy(&mut output, &mut io::sink()).ok();
                packed
            }
        };
        (result, String::from_utf8_lossy(&output.errors).trim().to_owned())
    });
    let code = running.await;
    let (result, errors) = local.await.expect("copying does not panic");
    match (code, result) {
        (Ok(0), Ok(())) => Ok(Exit::Ok),
        // The other side also fails when one has stopped.
        (Err(failure), _) if !failure.error.is_empty() => Err(failure),
        (_, result) => {
            let there = (!errors.is_empty()).then(|| format!("in the task: {errors}"));
            // A task that fails sends only a part of the archive, so the error here would only say that.
            let here = result.err().filter(|_| !is_from_task || there.is_none()).map(|error| format!("here: {error}"));
            Err(Failure { because: there.into_iter().chain(here).collect(), ..failed })
        }
    }
}

/// The name and the path of `NAME:PATH`. The task of a run has colons itself: `ct:SLOT:ATTEMPT:JOB:`.
fn in_task(text: &str) -> Option<(&str, &str)> {
    let has_number = text.match_indices(':').nth(1).is_some_and(|(at, _)| crate::names::split_instance(&text[..at]).is_some());
    let colons = if text.starts_with("ct:") { 4 } else { usize::from(has_number) };
    let (at, _) = text.match_indices(':').nth(colons).filter(|_| !text.starts_with('.'))?;
    Some((&text[..at], Some(&text[at + 1..]).filter(|path| !path.is_empty()).unwrap_or(".")))
}

impl Read for Output {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.unread.is_empty() {
            match self.frames.blocking_recv() {
                Some(Frame::Stdout(bytes)) => self.unread = bytes,
                Some(Frame::Stderr(bytes)) => self.errors.extend(bytes.iter().take(ERRORS_BYTES_MAX - self.errors.len())),
                Some(_) => {}
                None => return Ok(0),
            }
        }
        let piece = self.unread.split_to(buffer.len().min(self.unread.len()));
        buffer[..piece.len()].copy_from_slice(&piece);
        Ok(piece.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_colon_separates_the_task_from_the_path() {
        for (text, expected) in [
            ("/shop/web:/a:b", Some(("/shop/web", "/a:b"))),
            ("web:", Some(("web", "."))),
            ("ct:5:0:etl::out", Some(("ct:5:0:etl:", "out"))),
            ("./a:b", None),
            ("/tmp/a", None),
        ] {
            assert_eq!(in_task(text), expected, "{text}");
        }
    }
}
