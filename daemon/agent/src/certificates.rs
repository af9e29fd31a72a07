//! Gets the certificates that the [services](drover_core::decide::services::Services::certificates) name from the leader, and stores them
//! for the edge. They are on disk, so that an edge that boots without a master serves HTTPS.
//!
//! Each file starts with a line that has its host name and its version.

use crate::streams::StreamOpener;
use drover_api::agent::CERTIFICATE_PATH;
use drover_core::decide::services::ServicesRevision;
use drover_core::model::cluster::certificate::CHAIN_BYTES_MAX;
use drover_core::model::table::Table;
use drover_files::Durability;
use drover_transport::client::{error_chain, full};
use futures_util::future::BoxFuture;
use hyper::{Request, StatusCode};
use itertools::Itertools;
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

/// Pause after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Where an edge with this data directory has the certificates that the cluster has ordered.
pub fn certificates_directory(data_dir: &Path) -> PathBuf {
    data_dir.join("agent/certificates")
}

/// Starts to follow `services`, which only an edge passes. Other nodes remove the keys that they had as one.
pub(crate) fn start(
    data_dir: &Path,
    services: Option<watch::Receiver<ServicesRevision>>,
    streams: StreamOpener,
    stop: CancellationToken,
) {
    let directory = certificates_directory(data_dir);
    match services {
        Some(services) => drop(tokio::spawn(async move {
            stop.run_until_cancelled(follow(Store::open(directory), services, streams)).await;
        })),
        None => {
            if let Err(error) = fs::remove_dir_all(directory)
                && error.kind() != ErrorKind::NotFound
            {
                warn!("cannot remove the certificates of the former edge: {error}");
            }
        }
    }
}

async fn follow(mut store: Store, mut services: watch::Receiver<ServicesRevision>, streams: StreamOpener) {
    let (mut stored, mut last_error) = (None, None);
    loop {
        let current = services.borrow_and_update().clone();
        let wanted = &current.services.certificates;
        if current.is_confirmed() && stored.as_ref() != Some(wanted) {
            let error = store.update(wanted, &|host| Box::pin(fetch(streams.clone(), host))).await;
            if let Some(error) = error.as_ref().filter(|_| error != last_error) {
                warn!("{error}; trying again");
            }
            (stored, last_error) = (error.is_none().then(|| wanted.clone()), error);
        }
        if last_error.is_some() {
            tokio::time::sleep(RETRY_INTERVAL).await;
        } else if services.changed().await.is_err() {
            return;
        }
    }
}

async fn fetch(streams: StreamOpener, host: String) -> Fetched {
    let request = Request::post(CERTIFICATE_PATH).body(full(host)).expect("the path is valid");
    match tokio::time::timeout(RESPONSE_TIMEOUT, streams.call(request, 2 * CHAIN_BYTES_MAX)).await {
        Ok(Some(Ok(response))) if response.status() == StatusCode::OK => Ok(response.body().to_vec()),
        Ok(Some(Ok(response))) => Err(format!("{}: {}", response.status(), String::from_utf8_lossy(response.body()))),
        Ok(Some(Err(error))) => Err(error_chain(&error)),
        Ok(None) | Err(_) => Err("no leader responds".to_owned()),
    }
}

/// A certificate with its key, or why there is none.
type Fetched = Result<Vec<u8>, String>;

/// The directory, with the version of each host name's file.
struct Store {
    directory: PathBuf,
    versions: BTreeMap<String, u64>,
}

impl Store {
    /// A file that cannot be read is fetched again.
    fn open(directory: PathBuf) -> Self {
        let head = |path: PathBuf| {
            let text = fs::read_to_string(&path).ok().filter(|_| path.extension().is_some_and(|end| end == "pem"))?;
            let (host, version) = text.lines().next()?.split_once(' ')?;
            Some((host.to_owned(), version.parse().ok()?))
        };
        let mut versions = BTreeMap::new();
        versions.extend(directory.read_dir().into_iter().flatten().flatten().filter_map(|entry| head(entry.path())));
        Self { directory, versions }
    }

    /// Makes the files those of `wanted`, and returns the last error. A name keeps its file until it has a newer one.
    async fn update(
        &mut self,
        wanted: &Table<String, u64>,
        fetch: &(dyn Fn(String) -> BoxFuture<'static, Fetched> + Sync),
    ) -> Option<String> {
        let mut failure = None;
        let unused: Vec<String> = self.versions.keys().filter(|host| !wanted.contains_key(*host)).cloned().collect_vec();
        for host in unused {
            match fs::remove_file(self.path(&host)) {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    failure = Some(format!("cannot remove the certificate of {host}: {error}"))
                }
                _ => drop(self.versions.remove(&host)),
            }
        }
        let missing = wanted.iter().filter(|(host, version)| **version != 0 && self.versions.get(*host) != Some(*version));
        let missing: Vec<(String, u64)> = missing.map(|(host, version)| (host.clone(), *version)).collect_vec();
        for (host, version) in missing {
            let written = match fetch(host.clone()).await {
                Ok(pem) => {
                    let (path, content) = (self.path(&host), [format!("{host} {version}\n").into_bytes(), pem].concat());
                    tokio::task::spawn_blocking(move || write(&path, &content))
                        .await
                        .unwrap_or_else(|panic| Err(panic.into()))
                        .map_err(|error| error.to_string())
                }
                Err(error) => Err(error),
            };
            match written {
                Ok(()) => {
                    info!(host, "stored a new certificate for {host}");
                    self.versions.insert(host, version);
                }
                Err(error) => failure = Some(format!("cannot get the certificate of {host}: {error}")),
            }
        }
        failure
    }

    /// The name of a file has at most 255 bytes.
    fn path(&self, host: &str) -> PathBuf {
        self.directory.join(format!("{host:.251}.pem"))
    }
}

fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path.parent().expect("it is in the directory"))?;
    drover_files::replace(path, &path.with_file_name("unfinished"), 0o600, Durability::Content, content)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_file_is_fetched_once_and_stays_until_there_is_a_newer_one() {
        let directory = tempfile::tempdir().unwrap();
        let longest = "a".repeat(253);
        for (version, response, expect, fails) in [
            (Some(0), Ok("early"), None, false),
            (Some(7), Ok("first"), Some("7\nfirst"), false),
            (Some(7), Err("asked again"), Some("7\nfirst"), false),
            (Some(5), Err("no leader"), Some("7\nfirst"), true),
            (Some(5), Ok("second"), Some("5\nsecond"), false),
            (None, Err("asked again"), None, false),
        ] {
            let (mut store, mut wanted) = (Store::open(certificates_directory(directory.path())), Table::default());
            if let Some(version) = version {
                wanted.insert(longest.clone(), version);
            }
            let error =
                store.update(&wanted, &|_| Box::pin(std::future::ready(response.map(Vec::from).map_err(String::from)))).await;
            assert_eq!(error.is_some(), fails, "{error:?}");
            assert_eq!(fs::read_to_string(store.path(&longest)).ok(), expect.map(|rest| format!("{longest} {rest}")));
        }
    }
}
