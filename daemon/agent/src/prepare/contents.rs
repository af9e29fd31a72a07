//! Gets the secrets and the files of a task from the leader, and keeps them in memory until the task has terminated
//! ([`drover_core::node::unit::ContentsPlan`]). They outlive the agent's process, so checks and starts need no master afterwards.

mod covers;

use crate::prepare::executable;
use crate::streams::StreamOpener;
use drover_api::agent::{CONTENTS_PATH, contents_of, split_contents};
use drover_core::model::cluster::secret::SecretRef;
use drover_core::model::ids::{AgentId, TaskId};
use drover_core::model::tasks::file::{FILE_BYTES_MAX, FileContent};
use drover_core::model::tasks::sandbox::Manager;
use drover_core::model::tasks::task::{TaskSpec, Workload};
use drover_core::node::FetchOutcome;
use drover_core::node::secret_variables::secret_variables;
use drover_core::node::unit::{
    CONTENTS_FILES, CONTENTS_REGISTRY, CONTENTS_VARIABLES, CONTENTS_VIEW, ContentsPlan, Ledger, NodeFacts, container_name,
    has_contents, plan_contents,
};
use drover_transport::client::{error_chain, full};
use hyper::{Request, StatusCode};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirBuilder, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tracing::{debug, warn};

/// The directory among a task's contents with the copies from which its files are restored.
const COPIES: &str = "copies";

/// Requests at a time. Each holds the contents of its task in this process.
const REQUESTS_MAX: usize = 8;

/// How long the leader may take for one response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);

/// How often, and how far apart, a leader that lacks a key is asked. A new one gets the key from the other masters.
const KEY_ATTEMPTS: u32 = 10;
const KEY_INTERVAL: Duration = Duration::from_secs(1);

/// The contents of this node's tasks. Clones share their limit.
#[derive(Clone)]
pub(crate) struct Contents {
    /// [`NodeFacts::contents`](drover_core::node::unit::NodeFacts::contents).
    directory: PathBuf,
    streams: StreamOpener,
    requests: Arc<Semaphore>,
}

/// Returns the directory for the contents. That is in `runtime` if the agent has a runtime directory of systemd; otherwise that
/// one is on a disk, and other agents may run on the machine.
pub(crate) fn directory(runtime: &Path, manager: Manager, agent: &AgentId) -> PathBuf {
    match manager {
        _ if runtime.starts_with("/run") => runtime.join("contents"),
        Manager::System => format!("/run/drover/contents-{agent}").into(),
        Manager::User => format!("/run/user/{}/drover/contents-{agent}", nix::unistd::geteuid()).into(),
    }
}

impl Contents {
    pub(crate) fn new(directory: &str, streams: StreamOpener) -> Self {
        Self { directory: directory.into(), streams, requests: Arc::new(Semaphore::new(REQUESTS_MAX)) }
    }

    /// Gets the contents of a task and writes them.
    pub(crate) async fn fetch(&self, task: &TaskId, spec: Arc<TaskSpec>, plan: ContentsPlan) -> FetchOutcome {
        let wanted = contents_of(&spec.options);
        let mut attempts = 0;
        loop {
            let permit = self.requests.acquire().await.expect("the semaphore is never closed");
            let request = Request::post(CONTENTS_PATH).body(full(task.to_string())).expect("the path is valid");
            let call = self.streams.call(request, (wanted.len() + 1) * FILE_BYTES_MAX);
            let (head, body) = match tokio::time::timeout(RESPONSE_TIMEOUT, call).await {
                Ok(Some(Ok(response))) => response.into_parts(),
                Ok(Some(Err(error))) => {
                    warn!(task_id = %task, "cannot get the secrets and files of {task}, trying again: {}", error_chain(&error));
                    return FetchOutcome::NotRun;
                }
                Ok(None) | Err(_) => return FetchOutcome::NotRun,
            };
            attempts += 1;
            match head.status {
                StatusCode::OK => {
                    let write = || match split_contents(&body).filter(|all| all.len() == wanted.len()) {
                        Some(all) => store(&spec, &plan, &wanted.iter().zip(all).collect_vec()),
                        None => Err("the leader's response is invalid".to_owned()),
                    };
                    return tokio::task::block_in_place(write).map_or_else(FetchOutcome::Failed, |()| FetchOutcome::Present);
                }
                StatusCode::FAILED_DEPENDENCY if attempts < KEY_ATTEMPTS => {
                    drop(permit);
                    tokio::time::sleep(KEY_INTERVAL).await;
                }
                StatusCode::FAILED_DEPENDENCY | StatusCode::CONFLICT => {
                    return FetchOutcome::Failed(String::from_utf8_lossy(&body).into_owned());
                }
                status => {
                    debug!(task_id = %task, %status, "the leader has not sent the secrets and files of {task}, trying again");
                    return FetchOutcome::NotRun;
                }
            }
        }
    }

    /// Removes the contents of all tasks that have terminated or are not in the ledger.
    pub(crate) fn remove_unused(&self, ledger: &Ledger) {
        let Ok(entries) = self.directory.read_dir() else { return };
        let tasks = ledger.tasks.iter().filter(|(_, task)| !task.is_terminal() && has_contents(&task.spec));
        let needed: BTreeSet<String> = tasks.map(|(id, _)| container_name(id)).collect();
        for entry in entries.flatten().filter(|entry| !entry.file_name().to_str().is_some_and(|name| needed.contains(name))) {
            // The directory that belongs to the task's user goes with its unit, and the next call removes the rest.
            if let Err(error) = fs::remove_dir_all(entry.path())
                && !matches!(error.kind(), ErrorKind::PermissionDenied | ErrorKind::NotFound)
            {
                warn!(%error, "cannot remove the secrets and files of a terminated task, trying again: {error}");
            }
        }
    }
}

/// Writes the directory of a task. The error is the reason why the task fails.
fn store(spec: &TaskSpec, plan: &ContentsPlan, received: &[(&FileContent, &[u8])]) -> Result<(), String> {
    let bytes_of =
        |content: &FileContent| received.iter().find(|(other, _)| *other == content).map_or(&[][..], |found| found.1);
    let value_of = |secret: &SecretRef| bytes_of(&FileContent::Secret(secret.clone()));
    let options = &spec.options;
    let values: BTreeMap<&str, &[u8]> =
        options.secret_env.iter().map(|(name, of)| (name.as_str(), bytes_of(&of.clone().into()))).collect();
    let mut own = vec![(CONTENTS_VARIABLES, secret_variables(spec, &values)?)];
    if let (Some(secret), Some(image)) = (&options.pull_secret, &spec.image) {
        let login = drover_images::login_for(&image.source.reference, value_of(secret));
        own.push((CONTENTS_REGISTRY, login.map_err(|why| format!("the secret {} {why}", secret.name))?));
    }
    for file in options.files.iter().filter(|_| spec.image.is_none()) {
        executable::check_file(&spec.program, &file.path, bytes_of(&file.content))?;
    }
    plan.covers.iter().try_for_each(|cover| covers::check(cover))?;
    let directory = Path::new(&plan.directory);
    let write = || {
        // An earlier agent may have stopped while it wrote them.
        if directory.exists() {
            fs::remove_dir_all(directory)?;
        }
        DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
        own.iter().try_for_each(|(name, text)| write_file(&directory.join(name), text.as_bytes(), 0o600))?;
        let bytes: Vec<&[u8]> = options.files.iter().map(|file| bytes_of(&file.content)).collect_vec();
        if has_copies(spec) {
            fs::create_dir(directory.join(COPIES))?;
            let path = |index: usize| directory.join(COPIES).join(index.to_string());
            bytes.iter().enumerate().try_for_each(|(index, bytes)| write_file(&path(index), bytes, 0o600))?;
        }
        write_files(spec, plan, &bytes)
    };
    write().map_err(|error: io::Error| format!("the node cannot write them to {}: {error}", plan.directory))
}

/// Writes the files of a task again, before its restart.
pub(crate) fn restore(task: &TaskId, spec: &TaskSpec, facts: &NodeFacts) -> io::Result<()> {
    if !has_copies(spec) {
        return Ok(());
    }
    let plan = plan_contents(task, spec, facts);
    let directory = Path::new(&plan.directory);
    let read = |index: usize| fs::read(directory.join(COPIES).join(index.to_string()));
    let copies = (0..spec.options.files.len()).map(read).collect::<io::Result<Vec<_>>>()?;
    for old in [CONTENTS_FILES, CONTENTS_VIEW].map(|name| directory.join(name)).iter().filter(|old| old.exists()) {
        fs::remove_dir_all(old)?;
    }
    write_files(spec, &plan, &copies.iter().map(Vec::as_slice).collect_vec())
}

/// Whether a task may be restarted, and systemd gives its files to its user and removes them with its unit.
fn has_copies(spec: &TaskSpec) -> bool {
    matches!(spec.workload, Workload::App { .. }) && spec.image.is_none() && !spec.options.files.is_empty()
}

/// `bytes`: the content of each file of the definition.
fn write_files(spec: &TaskSpec, plan: &ContentsPlan, bytes: &[&[u8]]) -> io::Result<()> {
    let [files, view] = [CONTENTS_FILES, CONTENTS_VIEW].map(|name| Path::new(&plan.directory).join(name));
    fs::create_dir(&files)?;
    for (index, ((file, in_view), bytes)) in spec.options.files.iter().zip(&plan.files).zip(bytes).enumerate() {
        let path = files.join(index.to_string());
        write_file(&path, bytes, file.mode & 0o777)?;
        if let Some(link) = in_view.as_ref().map(|in_view| view.join(in_view)) {
            covers::create_directory(link.parent().unwrap_or(&view))?;
            fs::hard_link(path, link)?;
        }
    }
    covers::link_to_node(&view, &plan.covers)
}

/// Nobody else can open it meanwhile, because of the mode of the task's directory.
fn write_file(path: &Path, bytes: &[u8], mode: u32) -> io::Result<()> {
    fs::write(path, bytes)?;
    fs::set_permissions(path, Permissions::from_mode(mode))
}
