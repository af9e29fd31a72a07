//! `drover apps promote`, `pause` and `resume`.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::names;
use crate::wait::{Change, WaitArgs, Watch, finish};
use drover_api::drover::{RolloutAction, RolloutRequest};
use drover_api::routes;

/// Lets the rollout of an app continue, and waits until it is over.
pub(super) async fn proceed(
    context: &CommandContext,
    name: &str,
    action: RolloutAction,
    wait: &WaitArgs,
) -> Result<Exit, Failure> {
    let id = names::exact_app(&context.client, name).await?;
    let watch = Watch::open(context, wait).await;
    let reply = context.client.send(routes::ChangeRollout::at(&id), &RolloutRequest { action }).await?;
    let text = |key: &str| reply.json[key].as_str().map(str::to_owned);
    let change = Change { deployment: text("deployment"), version: text("version"), apps: vec![id], ..Change::default() };
    finish(context, watch, change, wait).await
}

pub(super) async fn pause(context: &CommandContext, name: &str) -> Result<Exit, Failure> {
    let id = names::exact_app(&context.client, name).await?;
    let reply = context.client.send(routes::ChangeRollout::at(&id), &RolloutRequest { action: RolloutAction::Pause }).await?;
    context.screen.object(&reply.json, &id, || format!("the rollout of {id} is paused\n"))?;
    context.screen.hint(&format!("next: drover apps resume {id}"));
    Ok(Exit::Ok)
}
