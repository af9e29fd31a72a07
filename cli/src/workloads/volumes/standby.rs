//! `drover volumes promote`, and standbys as text.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::{names, text};
use drover_api::drover::{Promotion, StandbyStatus, Volume, VolumeStandby, VolumeState};
use drover_api::{routes, units};
use jiff::Timestamp;
use serde_json::Value;
use std::collections::BTreeMap;

#[derive(Debug, clap::Args)]
pub(crate) struct PromoteArgs {
    /// `APP[:INSTANCE]`. Without a number, the instance whose node is lost
    #[arg(value_name = "APP")]
    instance: String,
    /// Confirm that the old instance is off or has no clients, although its node is unreachable
    #[arg(long)]
    force: bool,
    /// Only show what would happen
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

pub(super) async fn promote(context: &CommandContext, args: PromoteArgs) -> Result<(), Failure> {
    let (screen, volume) = (&context.screen, volume_of(context, &args.instance).await?);
    // A dry run shows the age of the data before the operator has to vouch.
    let target = || routes::PromoteStandby::at(&volume).with("force", args.force || args.dry_run);
    let reply = context.client.call(target().with("dryRun", true)).await?;
    let Promotion { instance, node, at, former_node, warnings, .. } = reply.decode()?;
    crate::warning::warn(screen, &warnings);
    let effect = format!(
        "{instance} on {node} with the data from {}. The instance loses what it has written since then; that stays as a copy on {former_node}",
        text::relative(at, screen.now())
    );
    if args.dry_run {
        return screen.object(&reply.json, &instance, || format!("This would start {effect}\n"));
    }
    context.confirm(&format!("This starts {effect}"), args.yes)?;
    let reply = context.client.call(target()).await?;
    let Promotion { instance, node, at, former_node, superseded, .. } = reply.decode()?;
    screen.object(&reply.json, &instance, || {
        let copies = superseded.iter().map(|copy| format!("what it replaces stays as {copy} on {former_node}\n"));
        let first = format!("{instance} starts on {node}, with the data from {}\n", text::relative(at, screen.now()));
        [first].into_iter().chain(copies).collect()
    })
}

/// `n2, 40s ago`.
pub(crate) fn brief(standby: &VolumeStandby, now: Timestamp) -> String {
    let late = if standby.is_late { ", LATE" } else { "" };
    match (standby.node.as_ref().zip(standby.at), &standby.copying_to) {
        (Some((node, at)), _) => format!("{node}, {}{late}", text::relative(at, now)),
        (None, Some(node)) => format!("copying to {node}{late}"),
        (None, None) => format!("none{late}"),
    }
}

/// `every 1min, failover after 2min`, from the member of a definition.
pub(crate) fn policy(standby: &Value) -> String {
    let part = |(name, words): (&str, &str)| {
        Some(format!("{words} {}", text::span(text::millis(units::duration(standby[name].as_str()?)?))))
    };
    [("every", "every"), ("failover", "failover after")].into_iter().filter_map(part).collect::<Vec<_>>().join(", ")
}

/// The line of the status.
pub(crate) fn summary(status: &StandbyStatus, now: Timestamp) -> String {
    let mut parts = vec![format!("for {} of {}", status.whole, text::count(status.instances.into(), "instance"))];
    parts.extend(status.oldest_at.map(|at| format!("the oldest data from {}", text::relative(at, now))));
    parts.extend((status.late > 0).then(|| format!("{} late", status.late)));
    parts.join(", ")
}

/// A volume of the instance that `text` means. The name of a volume means its instance.
async fn volume_of(context: &CommandContext, text: &str) -> Result<String, Failure> {
    let (app, number) = match text.split_once(':').map(|(app, rest)| (app, rest.parse::<u32>())) {
        None => (text, None),
        Some((app, Ok(number))) => (app, Some(number)),
        Some((_, Err(_))) => return Ok(text.to_owned()),
    };
    // The standby of an app that was deleted stays while its node is lost.
    let app = if app.starts_with('/') { app.to_owned() } else { names::exact_app(&context.client, app).await? };
    let volumes = context.client.read(routes::ListVolumes::at().with("app", &app)).await?.volumes;
    let is_meant = |volume: &&Volume| volume.state != VolumeState::Deleting && number.is_none_or(|it| it == volume.instance);
    let is_lost = |volume: &Volume| matches!(volume.state, VolumeState::Lost | VolumeState::Unreachable | VolumeState::Awaited);
    let mut instances: BTreeMap<u32, &Volume> = volumes.iter().filter(is_meant).map(|it| (it.instance, it)).collect();
    if instances.values().any(|volume| is_lost(volume)) {
        instances.retain(|_, volume| is_lost(volume));
    }
    match Vec::from_iter(instances.into_values()).as_slice() {
        [] => Err(Failure::new(Exit::NotFound, format!("{text} has no volumes")).remedy("drover volumes list")),
        [one] => Ok(one.id.clone()),
        [first, ..] => Err(Failure::new(Exit::Usage, format!("{text} does not say which instance is meant"))
            .because(format!("`drover volumes list {app}` shows its instances"))
            .remedy(format!("drover volumes promote {app}:{}", first.instance))),
    }
}
