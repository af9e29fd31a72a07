//! The cluster's settings for registries. The agent asks the leader before each pull, so a change needs no restart. If no leader responds,
//! the last response applies. The unit of the pull gets them as files, which are in memory and only exist while it runs.

use crate::streams::StreamOpener;
use drover_api::agent::{REGISTRIES_PATH, Registries};
use drover_images::{Settings, login_for};
use drover_transport::client::full;
use hyper::Request;
use itertools::Itertools;
use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;
use tracing::warn;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: usize = 4 << 20;

/// The access to these settings.
pub(super) struct ClusterRegistries {
    directory: PathBuf,
    /// Numbers the directories of pulls.
    pulls: AtomicU64,
    pub(super) leader: OnceLock<StreamOpener>,
    /// The last response about each registry that has settings.
    last: Mutex<BTreeMap<String, Registries>>,
}

/// The files of one pull. Dropping it removes them.
pub(super) struct PullFiles(PathBuf);

impl ClusterRegistries {
    /// Removes the files that an earlier agent has left in `directory`. Its units have read them.
    pub(super) fn new(directory: PathBuf) -> Self {
        remove(&directory);
        Self { directory, pulls: AtomicU64::new(0), leader: OnceLock::new(), last: Mutex::default() }
    }

    /// Adds the cluster's settings for the registry `host` and its mirrors to `settings`. Returns `None` if there are none.
    pub(super) async fn complete(&self, settings: &mut Settings, host: &str) -> Result<Option<PullFiles>, String> {
        let own_mirrors = settings.registries.get(host).into_iter().flat_map(|own| own.mirror_hosts());
        let hosts = [host].into_iter().chain(own_mirrors).join("\n");
        let response = self.ask(hosts).await;
        let mut last = self.last.lock().expect("nothing panics while it holds this");
        match response {
            Some(none) if none.is_empty() => _ = last.remove(host),
            Some(registries) => _ = last.insert(host.to_owned(), registries),
            None => {}
        }
        let Some(registries) = last.get(host) else { return Ok(None) };
        let files = PullFiles(self.directory.join(self.pulls.fetch_add(1, Ordering::Relaxed).to_string()));
        add(settings, registries, &files).map(|()| Some(files))
    }

    async fn ask(&self, hosts: String) -> Option<Registries> {
        let request = Request::post(REGISTRIES_PATH).body(full(hosts)).expect("the path is valid");
        let call = self.leader.get()?.call(request, RESPONSE_BYTES_MAX);
        let response = tokio::time::timeout(RESPONSE_TIMEOUT, call).await.ok()??.ok()?;
        serde_json::from_slice(response.body()).ok()
    }
}

impl std::fmt::Debug for ClusterRegistries {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ClusterRegistries").finish_non_exhaustive()
    }
}

impl PullFiles {
    /// Writes a file that only root can reach, and returns its path.
    pub(super) fn write(&self, name: &str, content: &[u8]) -> Result<PathBuf, String> {
        let path = self.0.join(name);
        let written = DirBuilder::new().recursive(true).mode(0o700).create(&self.0).and_then(|()| fs::write(&path, content));
        written.map(|()| path).map_err(|error: io::Error| format!("the node cannot write to {}: {error}", self.0.display()))
    }
}

impl Drop for PullFiles {
    fn drop(&mut self) {
        remove(&self.0);
    }
}

/// The keys of the node stay.
fn add(settings: &mut Settings, registries: &Registries, files: &PullFiles) -> Result<(), String> {
    for (number, (host, access)) in registries.iter().enumerate() {
        let own = settings.registries.entry(host.clone()).or_default();
        // Only the node decides who gets its own login.
        if own.credentials_file.is_some() {
            continue;
        }
        own.insecure |= access.insecure;
        if own.mirrors.is_empty() {
            own.mirrors.clone_from(&access.mirrors);
        }
        if let (None, Some(pem)) = (&own.ca_file, &access.ca) {
            own.ca_file = Some(files.write(&format!("ca-{number}"), pem.as_bytes())?);
        }
        let key = format!("the setting registries.{host}.secret");
        match (&access.credentials, &access.error) {
            (Some(secret), _) => {
                let login = login_for(&format!("{host}/image"), secret.as_bytes()).map_err(|why| format!("{key} {why}"))?;
                own.credentials_file = Some(files.write(&format!("login-{number}"), login.as_bytes())?);
            }
            (None, Some(why)) => return Err(format!("{key} is unusable: {why}")),
            (None, None) => {}
        }
    }
    Ok(())
}

fn remove(directory: &Path) {
    if let Err(error) = fs::remove_dir_all(directory)
        && error.kind() != ErrorKind::NotFound
    {
        warn!(%error, "cannot remove {}, ignoring", directory.display());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_api::agent::RegistryAccess;
    use drover_images::Registry;

    #[test]
    fn a_pull_gets_the_credentials_that_its_node_lacks_for_as_long_as_it_runs() {
        let directory = tempfile::tempdir().unwrap();
        let files = PullFiles(directory.path().join("pull"));
        let access =
            RegistryAccess { credentials: Some("user:password\n".into()), insecure: true, ..RegistryAccess::default() };
        let own = Registry { credentials_file: Some("/own".into()), ..Registry::default() };
        let mut settings = Settings { registries: [("a.example".into(), own.clone())].into(), ..Settings::default() };
        add(&mut settings, &[("a.example".into(), access.clone()), ("b.example".into(), access)].into(), &files).unwrap();
        assert_eq!(settings.registries["a.example"], own);
        let login = settings.registries["b.example"].credentials_file.clone().unwrap();
        assert_eq!(fs::read_to_string(&login).unwrap(), "user:password");
        drop(files);
        assert!(!login.exists());
    }
}
