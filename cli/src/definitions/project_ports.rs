//! The port of a Traefik router that names none is the only one that the image exposes. The client reads no images, so it asks the nodes.

use crate::client::own_code;
use crate::context::CommandContext;
use crate::definitions::documents::Documents;
use crate::exit::{Exit, Failure};
use crate::operate::images;
use crate::warning::warn;
use drover_api::drover::{Node, NodeState, PlannedPull};
use drover_api::routes;
use std::time::Duration;

/// Most nodes that are asked for an image.
const NODES_MAX: usize = 16;

/// Gives such routes their ports. `pull_timeout`: a node pulls an image that none has. Without it, these routes keep the assumed port.
pub(super) async fn complete(
    context: &CommandContext,
    documents: &mut Documents,
    pull_timeout: Option<Duration>,
) -> Result<(), Failure> {
    let Some(project) = documents.project.as_ref().filter(|project| !project.translation.portless_routes.is_empty()) else {
        return Ok(());
    };
    let mut nodes = context.client.read(routes::ListNodes::at()).await?.nodes;
    nodes.retain(|node| node.state == NodeState::Up);
    for (id, count) in &project.translation.portless_routes {
        let Some(app) = documents.apps.get_mut(id) else { continue };
        let image = app["image"].as_str().unwrap_or_default().to_owned();
        let unknown = |because: String| {
            Failure::new(Exit::Usage, format!("the router of {id} needs a port; nothing was changed"))
                .because(because)
                .code(own_code::BAD_FILE)
                .remedy("add the label traefik.http.services.NAME.loadbalancer.server.port")
        };
        // The nodes of the app have the image.
        let tasks = context.client.read(routes::ListTasks::at().with("app", id)).await?.tasks;
        nodes.sort_by_key(|node| (!tasks.iter().any(|task| task.node == node.name), node.cordon.is_some()));
        let (mut ports, able) = exposed(context, &nodes, &image).await;
        if let (None, Some(timeout), Some(node)) = (&ports, pull_timeout, able) {
            let pull = PlannedPull { image: image.clone(), nodes: vec![node.id.clone()], force: true };
            images::pull_before_change(context, &[pull], timeout).await?;
            ports = exposed(context, std::slice::from_ref(node), &image).await.0;
        }
        match ports.as_deref() {
            Some([port]) => {
                app["routes"]
                    .as_array_mut()
                    .into_iter()
                    .flatten()
                    .take(*count)
                    .for_each(|route| route["port"] = (*port).into());
            }
            Some([]) => return Err(unknown(format!("{image} exposes no TCP port"))),
            Some(several) => return Err(unknown(format!("{image} exposes the ports {several:?}"))),
            None if pull_timeout.is_some() => return Err(unknown(format!("no node could report the ports of {image}"))),
            None => warn(&context.screen, &[format!("no node has {image} yet, so the plan assumes port 80 for {id}")]),
        }
    }
    Ok(())
}

/// The ports of an image, and the first node that runs images. A node that cannot be asked is skipped, because any other will do.
async fn exposed<'a>(context: &CommandContext, nodes: &'a [Node], image: &str) -> (Option<Vec<u16>>, Option<&'a Node>) {
    let mut able = None;
    for node in nodes.iter().take(NODES_MAX) {
        let Ok(listed) = context.client.read(routes::ListImages::at(&node.id)).await else { continue };
        able = able.or(Some(node));
        if let Some(ports) = listed.images.into_iter().filter(|it| it.is_named(image)).find_map(|it| it.ports) {
            return (Some(ports), able);
        }
    }
    (None, able)
}
