//! Replies to the leader's queries about images: the list, the progress of pulls, and the pulls and prunes that operators request.
//! These take longer than a query may, so the first query starts one, and later ones ask for its state.

use super::requests::progress_of;
use super::{Images, NodeImages, keep_options, references_to_start, stopped_layers};
use drover_api::agent::NodeReply;
use drover_api::drover::{self as api, ApiVersion, ImageOperation, Time};
use drover_core::model::ids::TaskId;
use drover_core::node::FetchOutcome;
use drover_core::node::unit::{Ledger, download_unit_name, plan_requested_pull, pull_unit_name};
use drover_images::{Listed, Reference, Store};
use drover_systemd::Systemd;
use itertools::Itertools;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};
use tracing::info;

/// Most images in a reply, and most references of each. With these it is within the leader's limit of 1 MiB.
const IMAGES_MAX: usize = 200;
const REFERENCES_MAX: usize = 8;

impl Images {
    /// Lists the store on a blocking thread.
    pub(crate) fn list(&self, ledger: &Ledger) -> impl Future<Output = NodeReply> + use<> {
        let needed: Vec<Reference> = references_to_start(ledger).filter_map(|text| text.parse().ok()).collect_vec();
        let shared = Arc::clone(&self.0);
        async move {
            // Every viewer can ask for it, and each reads the configurations of all images.
            let Ok(permit) = Arc::clone(&shared.listings).try_acquire_owned() else {
                return NodeReply::Failed { reason: "too many clients are listing its images".to_owned() };
            };
            let listing = tokio::task::spawn_blocking(move || {
                let _permit = permit;
                list(&shared.node, &needed)
            });
            match listing.await.unwrap_or_else(|error| Err(error.into())) {
                Ok(images) => NodeReply::Images(images),
                Err(error) => NodeReply::Failed { reason: format!("it cannot read its images: {error:#}") },
            }
        }
    }

    /// How far the pull or the download is that a task waits for.
    pub(crate) fn progress(task: &TaskId, ledger: &Ledger) -> NodeReply {
        let spec = ledger.tasks.get(task).map(|task| &task.spec);
        let unit = spec.and_then(|spec| Some(pull_unit_name(&spec.image.as_ref()?.source, spec.options.pull_secret.as_ref())));
        NodeReply::PullProgress { progress: progress_of(&download_unit_name(task)).or_else(|| progress_of(&unit?)) }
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
                        let found = images.find(reference, None).await.map(|image| vec![image.digest.to_string()]);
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
            Ok::<BTreeSet<String>, String>(all.iter().map(|listed| listed.digest.to_string()).collect::<BTreeSet<_>>())
        };
        let before = digests()?;
        if before.is_empty() {
            return Ok(Vec::new());
        }
        self.collect(options, &stopped_layers(node), systemd).await?;
        Ok(before.difference(&digests()?).cloned().collect_vec())
    }
}

fn reply(added: Result<ImageOperation, String>) -> NodeReply {
    match added {
        Ok(operation) => NodeReply::ImageOperation { operation: Some(operation) },
        Err(reason) => NodeReply::Failed { reason },
    }
}

fn stored(node: &NodeImages) -> anyhow::Result<Vec<Listed>> {
    Ok(if Store::exists(&node.settings) { Store::open(&node.settings)?.list()? } else { Vec::new() })
}

/// `needed`: the references of the tasks that are to start.
fn list(node: &NodeImages, needed: &[Reference]) -> anyhow::Result<api::Images> {
    let (all, running) = (stored(node)?, node.images_of_layers()?);
    let describe = |Listed { digest, size, references, last_used, ports }: &Listed| api::Image {
        digest: digest.to_string(),
        references: references.iter().take(REFERENCES_MAX).map(ToString::to_string).collect_vec(),
        size_bytes: *size,
        last_used: to_time(*last_used),
        ports: Some(ports.clone()),
        in_use: running.contains(digest) || references.iter().any(|reference| needed.contains(reference)),
    };
    let more = u32::try_from(all.len().saturating_sub(IMAGES_MAX))?;
    Ok(api::Images { api_version: ApiVersion, images: all.iter().rev().take(IMAGES_MAX).map(describe).collect_vec(), more })
}

fn to_time(time: SystemTime) -> Time {
    Time(i64::try_from(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_micros()).unwrap_or(i64::MAX))
}
