//! Sends commands to HAProxy's master process, which forwards them to its workers.

use crate::check::alerts;
use std::io;
use std::path::PathBuf;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

/// HAProxy responds immediately, except for some seconds after its start if it has thousands of backends.
const TIMEOUT: Duration = Duration::from_secs(10);

/// A reload that takes longer counts as failed.
pub(crate) const RELOAD_TIMEOUT: Duration = Duration::from_secs(30);

/// HAProxy's master socket (`-S`).
#[derive(Debug, Clone)]
pub(crate) struct Cli {
    pub(crate) socket: PathBuf,
}

/// HAProxy's processes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Processes {
    /// The master process. A reload does not change its id, a restart of HAProxy does.
    pub(crate) master: Option<u32>,
    /// Number of reloads of the master, including failed ones.
    pub(crate) reloads: u64,
    /// Process that accepts new connections.
    pub(crate) worker: Option<u32>,
    /// Processes from before a reload, which only finish their existing connections.
    pub(crate) old: Vec<u32>,
}

impl Cli {
    /// Lists the current processes.
    pub(crate) async fn processes(&self) -> io::Result<Processes> {
        Ok(processes(&self.exchange("show proc\n", TIMEOUT).await?))
    }

    /// Makes HAProxy reload its configuration. Returns the reason if HAProxy reports a failure. HAProxy 2.6 reports nothing and
    /// responds immediately; later releases respond when the reload is finished.
    pub(crate) async fn reload(&self) -> io::Result<Option<String>> {
        Ok(reload_error(&self.exchange("reload\n", RELOAD_TIMEOUT).await?))
    }

    /// Whether a worker has closed its ports, and only finishes its connections.
    pub(crate) async fn is_stopping(&self, worker: u32) -> io::Result<bool> {
        Ok(self.execute(worker, &["show info".to_owned()]).await?.lines().any(|line| line == "Stopping: 1"))
    }

    /// Sends commands to a worker and returns its output.
    pub(crate) async fn execute(&self, worker: u32, commands: &[String]) -> io::Result<String> {
        self.exchange(&format!("@!{worker}\n{}\n", commands.join("\n")), TIMEOUT).await
    }

    async fn exchange(&self, text: &str, timeout: Duration) -> io::Result<String> {
        let exchange = async {
            let (mut reader, mut writer) = UnixStream::connect(&self.socket).await?.into_split();
            let mut response = Vec::new();
            let write = async {
                writer.write_all(text.as_bytes()).await?;
                writer.shutdown().await
            };
            let (written, read) = tokio::join!(write, reader.read_to_end(&mut response));
            written.and(read)?;
            Ok(String::from_utf8_lossy(&response).into_owned())
        };
        tokio::time::timeout(timeout, exchange).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    }
}

fn processes(response: &str) -> Processes {
    let mut processes = Processes::default();
    let (mut are_old, mut has_failed, mut old) = (false, false, Vec::new());
    for line in response.lines() {
        if line.starts_with('#') {
            are_old = line.contains("old workers");
            continue;
        }
        let mut words = line.split_whitespace();
        let (Some(Ok(pid)), Some(kind), Some(Ok(reloads))) =
            (words.next().map(str::parse::<u32>), words.next(), words.next().map(str::parse::<u64>))
        else {
            continue;
        };
        match kind {
            "master" => (processes.master, processes.reloads, has_failed) = (Some(pid), reloads, !line.contains("[failed: 0]")),
            "worker" if are_old => old.push((reloads, pid)),
            "worker" => processes.worker = Some(pid),
            _ => {}
        }
    }
    old.sort();
    let mut old = old.into_iter().map(|(_, pid)| pid);
    // After a failed reload, HAProxy 3.1 and newer list all workers as old, although the newest one still accepts connections.
    if has_failed && processes.worker.is_none() {
        processes.worker = old.next();
    }
    processes.old = old.collect();
    processes
}

/// The reason in the response to a reload that has failed.
fn reload_error(response: &str) -> Option<String> {
    response.strip_prefix("Success=0").map(|log| alerts(log.trim_start_matches(['\n', '-'])))
}

#[cfg(test)]
mod tests;
