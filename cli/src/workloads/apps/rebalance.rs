//! `drover apps rebalance`: shows which instances move to other nodes, and waits until they have.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::follow::{detachable, poll};
use crate::names::{self, short_task};
use crate::screen::Style;
use crate::text;
use crate::wait::WaitArgs;
use drover_api::drover::{AppState, RebalancePlan, RebalanceRequest, RebalancedApp};
use drover_api::routes;
use serde_json::json;
use std::time::Duration;
use tokio::time::Instant;

/// Interval between two reads of the apps.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, clap::Args)]
pub(crate) struct RebalanceArgs {
    /// Their ids [default: all apps that you may change]
    #[arg(value_name = "APP")]
    apps: Vec<String>,
    /// Only show the plan
    #[arg(long)]
    dry_run: bool,
    /// Cancel moves that are in progress
    #[arg(long, conflicts_with = "dry_run")]
    cancel: bool,
    #[command(flatten)]
    wait: WaitArgs,
}

pub(super) async fn run(context: &CommandContext, args: RebalanceArgs) -> Result<Exit, Failure> {
    let mut request = RebalanceRequest { apps: Vec::new(), dry_run: args.dry_run, cancel: args.cancel };
    for app in &args.apps {
        request.apps.push(names::exact_app(&context.client, app).await?);
    }
    let plan = send(context, &request).await?;
    let is_changed = |app: &&RebalancedApp| if args.cancel { app.moving > 0 } else { !app.moves.is_empty() };
    let changed: Vec<String> = plan.apps.iter().filter(is_changed).map(|app| app.app.clone()).collect();
    let screen = &context.screen;
    screen.object(&json!(plan), &changed.join("\n"), || match args.cancel {
        true if changed.is_empty() => "no instance is being moved\n".to_owned(),
        true => changed.iter().map(|app| format!("{app}: its moves are cancelled\n")).collect(),
        false => describe(&plan, screen.out),
    })?;
    if changed.is_empty() || args.dry_run || args.cancel || args.wait.no_block {
        return Ok(Exit::Ok);
    }
    wait_for_moves(context, &changed, args.wait.timeout).await.map(|()| Exit::Ok)
}

async fn wait_for_moves(context: &CommandContext, mut pending: &[String], timeout: Duration) -> Result<(), Failure> {
    let (screen, started) = (&context.screen, Instant::now());
    let moving = poll(screen, POLL_INTERVAL, async || {
        while let [first, rest @ ..] = pending {
            if !has_moved(context, first).await? {
                return Ok(None);
            }
            pending = rest;
        }
        Ok(Some(()))
    });
    let waited = tokio::time::timeout(timeout, detachable(screen, "the moves continue in the cluster", moving)).await;
    let elapsed = text::span(text::millis(started.elapsed()));
    let Ok(moved) = waited else {
        let first = pending.first().cloned().unwrap_or_default();
        let failure = Failure::new(Exit::TimedOut, format!("instances of {first} have not moved after {elapsed}"));
        let failure = failure.because("the moves continue, unless you cancel them with `drover apps rebalance --cancel`");
        return Err(failure.remedy(format!("drover why {first}")));
    };
    moved?;
    screen.notice(&format!("moved after {elapsed}"));
    Ok(())
}

/// Spreads the apps that have all their instances on the first machine of a restored cluster. Does nothing while a node may return.
pub(crate) async fn spread_crowded(context: &CommandContext, timeout: Duration) -> Result<(), Failure> {
    let problems = context.client.read(routes::ShowStatus::at()).await?.warnings;
    let with_code = |code: &'static str| problems.iter().filter(move |problem| problem.code.as_deref() == Some(code));
    let apps: Vec<String> =
        with_code("app_crowded").filter_map(|problem| Some(problem.subject.as_ref()?.name.clone())).collect();
    if apps.is_empty() || with_code("node_lost").next().is_some() {
        return Ok(());
    }
    let plan = send(context, &RebalanceRequest { apps, dry_run: false, cancel: false }).await?;
    let moved: Vec<String> = plan.apps.iter().filter(|app| !app.moves.is_empty()).map(|app| app.app.clone()).collect();
    if !moved.is_empty() {
        context.screen.notice(&format!("spreading {}, whose instances are all on one node", moved.join(", ")));
        wait_for_moves(context, &moved, timeout).await?;
    }
    Ok(())
}

async fn send(context: &CommandContext, request: &RebalanceRequest) -> Result<RebalancePlan, Failure> {
    context.client.send(routes::Rebalance::at(), request).await?.decode()
}

/// Whether an app has no move left, and all its instances up.
async fn has_moved(context: &CommandContext, id: &str) -> Result<bool, Failure> {
    // This counts the moves that are left, and plans nothing.
    let plan = send(context, &RebalanceRequest { apps: vec![id.to_owned()], dry_run: true, cancel: true }).await?;
    if plan.apps.iter().any(|app| app.moving > 0) {
        return Ok(false);
    }
    let app = context.client.read(routes::ShowApp::at(id)).await?.app;
    Ok(app.up >= app.instances || matches!(app.state, AppState::Healthy | AppState::Finished))
}

fn describe(plan: &RebalancePlan, style: Style) -> String {
    let mut out = String::new();
    for RebalancedApp { app, moves, minimum, because, .. } in &plan.apps {
        let moved = text::count(moves.len() as u64, "move");
        out += &match because {
            Some(because) => format!("{app}: no move; {because}\n"),
            None => format!("{app}: {moved}, with at least {} up\n", text::count(u64::from(*minimum), "instance")),
        };
        out.extend(moves.iter().map(|one| format!("  {}  {}{}{}\n", short_task(&one.task), one.from, style.arrow(), one.to)));
    }
    if plan.partial {
        out += "the plan has reached its limit; repeat the command after these moves\n";
    } else if plan.apps.is_empty() {
        out += "nothing to move: all apps are spread as evenly as their constraints and the free resources allow\n";
    }
    out
}
