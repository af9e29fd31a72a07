//! `drover delete`: deletes what files define, and on request its data. The masters find both by the names in the files, so each step
//! can be repeated.

use crate::context::CommandContext;
use crate::definitions::apply_request::{OwnerArgs, request_of};
use crate::definitions::documents::{self, Documents, Varying};
use crate::definitions::sources::SourceArgs;
use crate::exit::{Exit, Failure};
use crate::follow::{detachable, poll};
use crate::text;
use crate::wait::WaitArgs;
use crate::workloads::stack_parts::{describe, is_shown, staying};
use crate::workloads::{backups, volumes};
use drover_api::drover::{DeleteRequest, Deletion, StackPart, Time};
use drover_api::routes;
use serde_json::json;
use std::time::Duration;

const POLL_INTERVAL: Duration = Duration::from_millis(300);

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Takes the files and the variables of drover apply. Lists what it deletes, asks, and names what stays.
Without --data, volumes, backups and secrets stay; a later run with --data still finds them. The command is safe to repeat.
What another stack uses always stays, and so does a definition whose name lacks a variable that other names in the files have.

Examples:
  drover delete -f shop.toml --var env=staging --dry-run
  drover delete -f shop.toml --var env=staging --data
  drover delete -f compose.yaml --yes")]
pub(crate) struct DeleteArgs {
    #[command(flatten)]
    sources: SourceArgs,
    /// The owner with which the files were applied
    #[arg(long, value_name = "NAME")]
    owner: Option<String>,
    /// Also delete the volumes, their backups and the secrets, permanently
    #[arg(long, conflicts_with = "no_block")]
    data: bool,
    /// Only show what would be deleted
    #[arg(long)]
    dry_run: bool,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    wait: WaitArgs,
}

/// `drover delete -f …`.
pub(crate) async fn run(context: &CommandContext, args: DeleteArgs) -> Result<Exit, Failure> {
    context.name_cluster();
    let (request, shared) = read(context, &args).await?;
    let plan = send(context, &request, true).await?;
    let data = if args.data { plan.data.as_slice() } else { &[] };
    let doomed: Vec<StackPart> = plan.definitions.iter().chain(data).filter(is_shown).cloned().collect();
    let kept: Vec<StackPart> = shared.into_iter().chain(plan.kept.iter().cloned()).collect();
    let stays = |data: &[StackPart]| data.iter().filter(|_| !args.data).chain(&kept).cloned().collect::<Vec<_>>();
    if args.dry_run {
        return print(context, "planned", &doomed, &stays(&plan.data));
    }
    if !doomed.is_empty() {
        doomed.iter().for_each(|part| context.screen.notice(&format!("delete   {}", describe(part))));
        context.confirm(&question(&plan, data), args.yes)?;
    }
    let mut left = send(context, &request, false).await?;
    if args.wait.no_block {
        return print(context, "accepted", &doomed, &stays(&left.data));
    }
    if left.tasks > 0 {
        left = wait_for_tasks(context, &request, args.wait.timeout).await?;
    }
    if args.data {
        let continues = "repeat the command to delete the rest";
        detachable(&context.screen, continues, delete_data(context, &request, &left)).await?;
    }
    let exit = print(context, "deleted", &doomed, &stays(&left.data))?;
    if !args.data && left.data.iter().any(|part| is_shown(&part)) {
        context.screen.hint("to delete the data too, repeat the command with --data");
    }
    Ok(exit)
}

/// The request for the files, and the definitions that it leaves to the other copies of the files.
async fn read(context: &CommandContext, args: &DeleteArgs) -> Result<(DeleteRequest, Vec<StackPart>), Failure> {
    let (documents, mut errors) = args.sources.read(&context.screen, false).await?;
    let owner = OwnerArgs { owner: args.owner.clone(), ..OwnerArgs::default() }.or_of(&documents);
    let (files, now) = (request_of(&documents, false, &owner), Time(context.screen.now().as_microsecond()));
    errors.extend(files.check(now).iter().map(|error| documents.with_source(error)));
    if !errors.is_empty() {
        return Err(documents::invalid_files(errors));
    }
    if let Some(implied) = documents.varying.as_ref().and_then(Varying::implied_copy) {
        return Err(Failure::new(Exit::Usage, "no variable that you have given is part of a name; nothing was deleted")
            .because(format!("the files would mean the copy with {implied}"))
            .remedy("name the copy with --var, even if it is that one"));
    }
    let is_own = |name: &str| documents.varying.as_ref().is_none_or(|varying| varying.is_own(name));
    Ok((DeleteRequest::of(&files, is_own, now), shared(&documents, is_own)))
}

fn shared(documents: &Documents, is_own: impl Fn(&str) -> bool) -> Vec<StackPart> {
    let (apps, jobs) = (documents.apps.keys().map(|id| ("app", id)), documents.jobs.iter().map(|(name, _)| ("job", name)));
    let all = apps.chain(jobs).chain(documents.notifiers.keys().map(|name| ("notifier", name)));
    let part = |(kind, name): (&str, &String)| StackPart {
        kind: kind.to_owned(),
        name: name.clone(),
        id: name.clone(),
        reason: Some("other copies of the files can have it under the same name".to_owned()),
        ..StackPart::default()
    };
    all.filter(|(_, name)| !is_own(name)).map(part).collect()
}

async fn send(context: &CommandContext, request: &DeleteRequest, dry_run: bool) -> Result<Deletion, Failure> {
    match context.client.send(routes::DeleteStack::at(), &DeleteRequest { dry_run, ..request.clone() }).await {
        Err(failure) if failure.exit == Exit::NotFound => {
            Err(Failure::new(Exit::Unavailable, "the leader is too old for drover delete; nothing was changed")
                .remedy("upgrade the masters, or use drover groups delete and drover jobs delete"))
        }
        reply => reply?.decode(),
    }
}

fn question(plan: &Deletion, data: &[StackPart]) -> String {
    let counted = |parts: &[StackPart], kinds: [&str; 3]| -> String {
        let count = |kind: &str| parts.iter().filter(|it| it.kind == kind).map(|it| it.count.unwrap_or(1)).sum::<u64>();
        let present = kinds.into_iter().filter(|kind| count(kind) > 0);
        present.map(|kind| text::count(count(kind), kind.trim_end_matches('s'))).collect::<Vec<_>>().join(", ")
    };
    let definitions = counted(&plan.definitions, ["app", "job", "notifier"]);
    match (definitions.as_str(), counted(data, ["volume", "backups", "secret"]).as_str()) {
        (definitions, "") => format!("This deletes {definitions}"),
        ("", data) => format!("This permanently deletes {data}"),
        (definitions, data) => format!("This deletes {definitions}, and permanently deletes {data}"),
    }
}

/// Returns what is left when all tasks have stopped.
async fn wait_for_tasks(context: &CommandContext, request: &DeleteRequest, timeout: Duration) -> Result<Deletion, Failure> {
    let stopped =
        poll(&context.screen, POLL_INTERVAL, async || Ok(Some(rest(context, request).await?).filter(|it| it.tasks == 0)));
    let waiting = async {
        tokio::time::timeout(timeout, stopped).await.unwrap_or_else(|_| {
            let error = format!("tasks of the deleted apps and jobs still run after {}", text::span(text::millis(timeout)));
            Err(Failure::new(Exit::TimedOut, error).remedy("repeat the command when `drover tasks list` no longer has them"))
        })
    };
    detachable(&context.screen, "the tasks stop in the cluster, and no data was deleted", waiting).await
}

/// What is left after the definitions were deleted. The data of a stack that was applied again must stay.
async fn rest(context: &CommandContext, request: &DeleteRequest) -> Result<Deletion, Failure> {
    let left = send(context, request, true).await?;
    match left.definitions.first() {
        None => Ok(left),
        Some(part) => {
            Err(Failure::new(Exit::Failed, format!("{} was defined again meanwhile; the rest stays", describe(part))))
        }
    }
}

/// Deletes as much as it can, and fails with all that stays.
async fn delete_data(context: &CommandContext, request: &DeleteRequest, left: &Deletion) -> Result<(), Failure> {
    let mut because = Vec::new();
    let mut note = |part: &StackPart, result: Result<(), Failure>| match result {
        Err(failure) if failure.exit == Exit::Detached => Err(failure),
        Err(failure) if failure.exit != Exit::NotFound => {
            let reasons: Vec<String> = [failure.error].into_iter().chain(failure.because).chain(failure.remedy).collect();
            because.push(format!("{}: {}", describe(part), reasons.join("; ")));
            Ok(())
        }
        _ => Ok(()),
    };
    for part in left.data.iter().filter(|part| part.kind == "volume") {
        // Most volumes have no move. If one cannot be cancelled, the deletion says so.
        context.client.call(routes::CancelMove::at(&part.id)).await.ok();
        note(part, volumes::delete_and_wait(context, &part.id).await)?;
    }
    // A backup may have finished meanwhile.
    for part in &rest(context, request).await?.data {
        match part.kind.as_str() {
            "backups" => note(part, backups::deletion::delete_all(context, &part.id).await)?,
            "secret" => note(part, context.client.call(routes::DeleteSecret::at(&part.id)).await.map(drop))?,
            "volume" => {}
            _ => note(part, Err(Failure::new(Exit::Failed, "this client is too old to delete it")))?,
        }
    }
    if because.is_empty() {
        return Ok(());
    }
    let failure = Failure::new(Exit::Failed, "the definitions are deleted, but not all of the data")
        .remedy("repeat the command when the cause is gone; delete append-only backups from a machine with that permission");
    Err(Failure { because, ..failure })
}

fn print(context: &CommandContext, outcome: &str, deleted: &[StackPart], stays: &[StackPart]) -> Result<Exit, Failure> {
    let kept: Vec<&StackPart> = stays.iter().filter(is_shown).collect();
    let value = json!({"apiVersion": "drover/v1", "outcome": outcome, "deleted": deleted, "kept": kept});
    let names: Vec<&str> = deleted.iter().map(|part| part.name.as_str()).collect();
    context.screen.object(&value, &names.join("\n"), || {
        let verb = if outcome == "planned" { "delete " } else { "deleted" };
        let lines = deleted.iter().map(|part| format!("{verb}  {}", describe(part)));
        let lines = lines.chain(deleted.is_empty().then(|| "Nothing to delete.".to_owned())).chain(staying(stays));
        lines.map(|line| line + "\n").collect()
    })?;
    Ok(Exit::Ok)
}
