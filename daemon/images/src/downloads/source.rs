//! Gets the bytes of downloads, within the limits, and compares their checksums. No message contains an address.

use std::fs::File;
use std::io::{Read, Write};
use std::pin::pin;
use std::time::Instant;

use drover_core::model::tasks::download::{Download, Source};
use reqwest::StatusCode;
use reqwest::header::ACCEPT_ENCODING;
use rustix::fs::{Mode, OFlags};

use crate::connection::{Credentials, http_client};
use crate::error::{At, root_cause, within};
use crate::pull::PROGRESS_INTERVAL;
use crate::reference::Hasher;
use crate::store::check_room;
use crate::{Error, Progress, Registry, Settings};

const BUFFER_BYTES: usize = 128 << 10;

/// Receives the downloads of one task, one after another.
pub(super) struct Receiver<'a> {
    settings: &'a Settings,
    proxy_login: Option<&'a Credentials>,
    report: &'a dyn Fn(Progress),
    /// The size of the earlier ones.
    earlier_bytes: u64,
}

/// A download that is arriving.
struct Transfer<'a> {
    receiver: &'a Receiver<'a>,
    output: &'a mut File,
    hasher: Hasher,
    progress: Progress,
    reported_at: Instant,
}

impl<'a> Receiver<'a> {
    pub(super) fn new(settings: &'a Settings, proxy_login: Option<&'a Credentials>, report: &'a dyn Fn(Progress)) -> Self {
        Self { settings, proxy_login, report, earlier_bytes: 0 }
    }

    /// Writes a download to `output`, and returns its size.
    pub(super) fn receive(&mut self, download: &Download, output: &mut File) -> Result<u64, Error> {
        match download.source().map_err(|why| Error::Reference(why.to_owned()))? {
            Source::Node(path) => {
                // Opening a FIFO would wait for a writer.
                let opened = rustix::fs::open(path, OFlags::NONBLOCK | OFlags::NOCTTY | OFlags::CLOEXEC, Mode::empty());
                let why = |error| format!("{error}; it is read with the task's rights and view of the node, and never as root");
                self.copy(download, &mut opened.map_err(|error| Error::NotFound(why(error)))?.into(), output)
            }
            Source::Server { is_tls, .. } => {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
                let runtime = runtime.at(&self.settings.directory)?;
                let size = runtime.block_on(self.request(download, is_tls, output));
                // A lookup of a name may still be waiting.
                runtime.shutdown_background();
                size.inspect(|size| self.earlier_bytes += size)
            }
        }
    }

    /// As [`Self::receive`], from a file.
    pub(super) fn copy(&mut self, download: &Download, input: &mut File, output: &mut File) -> Result<u64, Error> {
        let unreadable = |error: std::io::Error| Error::NotFound(error.to_string());
        let found = input.metadata().map_err(unreadable)?;
        if !found.is_file() {
            return Err(Error::NotFound("it is not a regular file".to_owned()));
        }
        let (mut transfer, mut buffer) = (Transfer::start(self, output, found.len())?, vec![0; BUFFER_BYTES]);
        while let count @ 1.. = input.read(&mut buffer).map_err(unreadable)? {
            transfer.write(&buffer[..count])?;
        }
        transfer.finish(download).inspect(|size| self.earlier_bytes += size)
    }

    async fn request(&self, download: &Download, is_tls: bool, output: &mut File) -> Result<u64, Error> {
        let server = Registry { insecure: !is_tls, ..Registry::default() };
        let client = http_client(self.settings, &server, self.proxy_login).map_err(Error::Settings)?;
        let response = client.get(&download.uri).header(ACCEPT_ENCODING, "identity").send().await;
        let mut response = response.map_err(|error| self.broken("the request has failed", error))?;
        if response.status() != StatusCode::OK {
            return Err(Error::Registry(format!("the response has the status {}", response.status())));
        }
        let stated = response.content_length();
        let mut transfer = Transfer::start(self, output, stated.unwrap_or(0))?;
        let broken_off = |error, received: u64| {
            let of = stated.map(|stated| format!(" of {stated}")).unwrap_or_default();
            self.broken(&format!("the response ends after {received}{of} bytes"), error)
        };
        loop {
            let mut next = pin!(response.chunk());
            let piece = match tokio::time::timeout(PROGRESS_INTERVAL, &mut next).await {
                Ok(piece) => piece,
                // What has arrived before a pause.
                Err(_) => {
                    (self.report)(transfer.progress);
                    next.await
                }
            };
            match piece.map_err(|error| broken_off(error, transfer.progress.downloaded_bytes))? {
                Some(piece) => transfer.write(&piece)?,
                None => return transfer.finish(download),
            }
        }
    }

    fn broken(&self, what: &str, error: reqwest::Error) -> Error {
        let error = error.without_url();
        let (cause, seconds) = (root_cause(&error), self.settings.limits.idle_timeout_seconds);
        Error::Registry(match &self.settings.proxy {
            _ if cause == "operation timed out" => {
                format!("the server sent nothing for {seconds} s (`idle_timeout_seconds` of [agent.downloads])")
            }
            _ if cause.contains("scheme is not allowed") => "the server redirects to an address without HTTPS".to_owned(),
            _ if cause.contains("InvalidContentType") => "the server does not use TLS on that port: try http://".to_owned(),
            Some(proxy) if error.is_connect() => format!("{what}: {cause}; the node's proxy is {proxy}"),
            _ => format!("{what}: {cause}"),
        })
    }

    /// Fails if the current download cannot have this size, of which `to_write` bytes are not on the disk yet.
    fn check(&self, size: u64, to_write: u64) -> Result<(), Error> {
        let limits = &self.settings.limits;
        within(self.earlier_bytes.saturating_add(size), limits.max_download_bytes, "max_download_bytes", "")?;
        check_room(&self.settings.directory, to_write, limits.min_free_bytes)
    }
}

impl<'a> Transfer<'a> {
    /// `total_bytes`: 0 if that is unknown.
    fn start(receiver: &'a Receiver<'a>, output: &'a mut File, total_bytes: u64) -> Result<Self, Error> {
        receiver.check(total_bytes, total_bytes)?;
        let progress = Progress { downloaded_bytes: 0, total_bytes };
        (receiver.report)(progress);
        Ok(Self { receiver, output, hasher: Hasher::new(), progress, reported_at: Instant::now() })
    }

    fn write(&mut self, piece: &[u8]) -> Result<(), Error> {
        self.progress.downloaded_bytes += piece.len() as u64;
        self.receiver.check(self.progress.downloaded_bytes, piece.len() as u64)?;
        self.hasher.update(piece);
        if self.reported_at.elapsed() >= PROGRESS_INTERVAL {
            self.reported_at = Instant::now();
            (self.receiver.report)(self.progress);
        }
        self.output.write_all(piece).at(&self.receiver.settings.directory)
    }

    fn finish(self, download: &Download) -> Result<u64, Error> {
        let (size, actual) = (self.progress.downloaded_bytes, self.hasher.finish());
        (self.receiver.report)(Progress { downloaded_bytes: size, total_bytes: size });
        match &download.sha256 {
            Some(expected) if expected != actual.hex() => {
                Err(Error::Corrupt(format!("its {size} bytes have another sha256, which starts with {:.16}", actual.hex())))
            }
            _ => Ok(size),
        }
    }
}
