//! Prepares the [restart](drover_core::model::apps::restarts) of a task, so that it finds what a new task would find. Its unit has been unloaded.

use crate::prepare::contents;
use crate::prepare::images::Images;
use drover_core::model::ids::TaskId;
use drover_core::model::tasks::task::TaskSpec;
use drover_core::node::unit::{NodeFacts, container_name, sandbox_directory};
use drover_images::Digest;
use drover_systemd::Systemd;
use drover_transport::client::error_chain;

/// The error is the reason why this start fails.
pub(crate) async fn prepare(
    task: &TaskId,
    spec: &TaskSpec,
    facts: &NodeFacts,
    images: Option<&Images>,
    systemd: &Systemd,
) -> Result<(), String> {
    if let Some(images) = images.filter(|_| spec.image.is_some()) {
        let removed = images.remove_layer(container_name(task), systemd).await;
        removed.map_err(|why| format!("the node cannot remove its earlier layer: {why}"))?;
    }
    // Its downloads are in its directory.
    if spec.options.downloads.is_empty() {
        let unit = format!("droverd-clear-{:.20}.service", Digest::of(task.as_str().as_bytes()).hex());
        let remove = async {
            systemd.remove_state_directories(&unit, &facts.task_slice, vec![sandbox_directory(task)]).await?;
            systemd.wait_while(&unit, |cleaning| !cleaning.has_exited()).await
        };
        remove.await.map_err(|error| format!("the node cannot empty its directory: {}", error_chain(&error)))?;
    }
    tokio::task::block_in_place(|| contents::restore(task, spec, facts))
        .map_err(|error| format!("the node cannot provide its files again: {error}"))
}
