//! Replies to the leader's queries about images: the list, the progress of pulls, and the pulls and prunes that operators request.
//! These take longer than a query may, so the first query starts one, and later ones ask for its state.

use super::{Images, NodeImages, PROGRESS_FILE, keep_options, references_to_start, stopped_layers};
use drover_api::agent::NodeReply;
use drover_api::drover::{self as api, ApiVersion, ImageOperation, PullProgress, Time};
use drover_core::ids::TaskId;
use drover_core::node::FetchOutcome;
use drover_core::unit::{Ledger, plan_requested_pull, pull_unit_name};
use drover_images::{Listed, Progress, Reference, Store};
use drover_systemd::Systemd;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};
use tracing::info;

/// Most operations that are kept. A new one replaces the oldest that has ended.
const OPERATIONS_MAX: usize = 32;

/// Most images in a reply, and most references of each. With these it is within the leader's limit of 1 MiB.
const IMAGES_MAX: usize = 200;
const REFERENCES_MAX: usize = 8;

/// The operations that were requested, the oldest first.
#[derive(Debug, Default)]
pub(super) struct Requests(Mutex<Vec<Request>>);

#[derive(Debug)]
struct Request {
    operation: ImageOperation,
    /// The unit that runs a pull. `None`: it is a prune.
    unit: Option<String>,
}

impl Requests {
    fn add(&self, id: &str, image: Option<String>, unit: Option<String>) -> Result<ImageOperation, String> {
        let mut requests = self.lock();
        if requests.len() == OPERATIONS_MAX {
            let ended = requests.iter().position(|request| request.operation.done);
            requests.remove(ended.ok_or_else(|| format!("it has {OPERATIONS_MAX} pulls and prunes in progress"))?);
        }
        let operation = ImageOperation { id: id.to_owned(), image, ..ImageOperation::default() };
        requests.push(Request { operation: operation.clone(), unit });
        Ok(operation)
    }

    fn finish(&self, id: &str, digests: &Result<Vec<String>, String>) {
        if let Some(Request { operation, .. }) = self.lock().iter_mut().find(|request| request.operation.id == id) {
            (operation.done, operation.error) = (true, digests.clone().err());
            operation.digests = digests.clone().unwrap_or_default();
        }
    }

    fn find(&self, id: &str) -> Option<ImageOperation> {
        let requests = self.lock();
        let Request { operation, unit } = requests.iter().find(|request| request.operation.id == id)?;
        Some(ImageOperation { progress: unit.as_deref().and_then(progress_of), ..operation.clone() })
    }

    /// The ids of the prunes that have not ended.
    fn prunes(&self) -> Vec<String> {
        let requests = self.lock();
        let prunes = requests.iter().filter(|request| request.unit.is_none() && !request.operation.done);
        prunes.map(|request| request.operation.id.clone()).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Request>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Images {
    /// Lists the store on a blocking thread.
    pub(crate) fn list(&self, ledger: &Ledger) -> impl Future<Output = NodeReply> + use<> {
        let needed: BTreeSet<Reference> = references_to_start(ledger).filter_map(|text| text.parse().ok()).collect();
        let shared = Arc::clone(&self.0);
        let listing = tokio::task::spawn_blocking(move || list(&shared.node, &needed));
        async move {
            match listing.await.unwrap_or_else(|error| Err(error.into())) {
                Ok(images) => NodeReply::Images(images),
                Err(error) => NodeReply::Failed { reason: format!("it cannot read its images: {error:#}") },
            }
        }
    }

    /// How far the pull is that a task waits for.
    pub(crate) fn progress(task: &TaskId, ledger: &Ledger) -> NodeReply {
        let image = ledger.tasks.get(task).and_then(|task| task.spec.image.as_ref());
        NodeReply::PullProgress { progress: image.and_then(|image| progress_of(&pull_unit_name(&image.source))) }
    }

    /// The state of a pull or a prune.
    pub(crate) fn operation(&self, id: &str) -> NodeReply {
        NodeReply::ImageOperation { operation: self.0.requests.find(id) }
    }

    /// Starts a pull, which asks the registry even if the store has the image.
    pub(crate) fn request_pull(&self, id: String, image: String, systemd: Systemd) -> NodeReply {
        let plan = plan_requested_pull(&id, image.clone(), &self.0.facts);
        let added = self.0.requests.add(&id, Some(image.clone()), Some(plan.unit.clone()));
        if added.is_ok() {
            info!(unit = plan.unit, "pulling {image} on request");
            let images = self.clone();
            tokio::spawn(async move {
                let digests = match (images.pull(plan, systemd).await, image.parse()) {
                    (FetchOutcome::Present, Ok(reference)) => {
                        let found = images.find(reference).await.map(|image| vec![image.digest.to_string()]);
                        found.ok_or_else(|| "the image was removed after its pull".to_owned())
                    }
                    (FetchOutcome::Failed(reason), _) => Err(reason),
                    _ => Err("the pull was interrupted".to_owned()),
                };
                images.0.requests.finish(&id, &digests);
            });
        }
        reply(added)
    }

    /// Requests a prune. It starts at the next tick at which no collection runs.
    pub(crate) fn request_prune(&self, id: &str) -> NodeReply {
        reply(self.0.requests.add(id, None, None))
    }

    /// Starts one collection for all prunes that wait.
    pub(super) fn prune_if_requested(&self, ledger: &Ledger, systemd: &Systemd) {
        let Ok(due) = Arc::clone(&self.0.due).try_lock_owned() else { return };
        let prunes = self.0.requests.prunes();
        if prunes.is_empty() {
            return;
        }
        // A task that is assigned from now on records the use of its image, because `due` is locked.
        let mut options = keep_options(ledger);
        options.insert(format!("--unused-since={}", to_time(SystemTime::now()).0));
        let (images, systemd) = (self.clone(), systemd.clone());
        tokio::spawn(async move {
            info!("removing all unused images on request");
            let removed = images.prune(&options, &systemd).await;
            prunes.iter().for_each(|id| images.0.requests.finish(id, &removed));
            drop(due);
        });
    }

    /// Returns the digests of the images that were removed.
    async fn prune(&self, options: &BTreeSet<String>, systemd: &Systemd) -> Result<Vec<String>, String> {
        let node = &self.0.node;
        let digests = || {
            let all = tokio::task::block_in_place(|| stored(node)).map_err(|error| format!("{error:#}"))?;
            Ok::<BTreeSet<String>, String>(all.iter().map(|listed| listed.image.digest.to_string()).collect())
        };
        let before = digests()?;
        if before.is_empty() {
            return Ok(Vec::new());
        }
        self.collect(options, &stopped_layers(node), systemd).await?;
        Ok(before.difference(&digests()?).cloned().collect())
    }
}

fn reply(added: Result<ImageOperation, String>) -> NodeReply {
    match added {
        Ok(operation) => NodeReply::ImageOperation { operation: Some(operation) },
        Err(reason) => NodeReply::Failed { reason },
    }
}

/// What the unit of a pull has last written. The file is in memory.
fn progress_of(unit: &str) -> Option<PullProgress> {
    let json = std::fs::read(Path::new("/run").join(unit).join(PROGRESS_FILE)).ok()?;
    let Progress { downloaded_bytes, total_bytes } = serde_json::from_slice(&json).ok()?;
    Some(PullProgress { downloaded_bytes, total_bytes })
}

fn stored(node: &NodeImages) -> anyhow::Result<Vec<Listed>> {
    Ok(if Store::exists(&node.settings) { Store::open(&node.settings)?.list()? } else { Vec::new() })
}

/// `needed`: the references of the tasks that are to start.
fn list(node: &NodeImages, needed: &BTreeSet<Reference>) -> anyhow::Result<api::Images> {
    let (all, running) = (stored(node)?, node.images_of_layers()?);
    let describe = |Listed { image, references, last_used }: &Listed| api::Image {
        digest: image.digest.to_string(),
        references: references.iter().take(REFERENCES_MAX).map(ToString::to_string).collect(),
        size_bytes: image.size,
        last_used: to_time(*last_used),
        in_use: running.contains(&image.digest) || references.iter().any(|reference| needed.contains(reference)),
    };
    let more = u32::try_from(all.len().saturating_sub(IMAGES_MAX))?;
    Ok(api::Images { api_version: ApiVersion, images: all.iter().rev().take(IMAGES_MAX).map(describe).collect(), more })
}

fn to_time(time: SystemTime) -> Time {
    Time(i64::try_from(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_micros()).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_operation_that_has_ended_makes_room_for_another() {
        let requests = Requests::default();
        let add = |id: usize| requests.add(&id.to_string(), None, None);
        assert!((0..OPERATIONS_MAX).all(|id| add(id).is_ok()));
        assert!(add(100).is_err());
        requests.finish("3", &Err("no room".to_owned()));
        requests.finish("5", &Ok(vec!["sha256:5d".to_owned()]));
        assert_eq!(requests.find("3").unwrap().error.as_deref(), Some("no room"));
        assert_eq!(requests.prunes().len(), OPERATIONS_MAX - 2);
        assert!(add(100).is_ok());
        assert_eq!(requests.find("3"), None);
        assert_eq!(requests.find("5").unwrap().digests, ["sha256:5d"]);
    }
}
