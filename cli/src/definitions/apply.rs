//! `drover apply`: applies definitions of apps and jobs from files.

use crate::context::CommandContext;
use crate::definitions::apply_request::{OwnerArgs, request_of, send};
use crate::definitions::changes::{kind_of, print_change};
use crate::definitions::closures;
use crate::definitions::copy_to::{self, CopyArgs};
use crate::definitions::documents::{Documents, FileChoices};
use crate::definitions::pending_jobs;
use crate::definitions::plan;
use crate::definitions::record::Attempt;
use crate::definitions::rehearse::{self, RehearsalOptions};
use crate::definitions::sources::SourceArgs;
use crate::definitions::{project_ports, project_volumes, urls};
use crate::exit::{Exit, Failure};
use crate::operate::images;
use crate::setup::service;
use crate::text;
use crate::wait::{Change, WaitArgs, Watch, finish};
use crate::warning::warn;
use drover_api::drover::{self, ApplyRequest, ChangeKind, Plan, SubjectKind, code};
use drover_api::files::NOT_COPIED;
use drover_api::routes;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Instant;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Files are JSON, TOML or YAML: one app (has an id) or job (has a name), a list of them, or {apps: […], jobs: […], notifiers: […]}.
A definition replaces the previous one: fields that it leaves out get their defaults. Only the number of instances of an app, and
whether a job is disabled, stay as they are unless the file sets them.
Apps and jobs that are removed from the files continue to run: delete them with drover apps delete and drover jobs delete.
A job that changes together with apps of its group gets its new definition when these are up.
With --owner NAME the files are complete: apps, jobs and notifiers of this owner that are not in them are deleted. Those of other owners are
rejected, and those without an owner get this one. drover plan shows the changes first. Hidden files, files of other types
and, without -R, subdirectories are skipped and named; if one of them defines what would be deleted, nothing is changed.
A Compose file that -f names is translated, with its overrides; its project is a group, and by default the owner.
All definitions are checked before anything is changed. --dry-run prints the same as drover plan, but exits with 0 also if something
would change.
With --rehearse, a change of apps is first tried as drover rehearse does. The files are only applied if that passes, and if these apps have not
changed meanwhile.

Examples:
  drover apply -f shop/                      every .json, .toml, .yaml and .yml file there
  drover apply -f shop/ --dry-run            show what would change
  drover apply --owner shop -f shop/         and delete what was removed from the files
  drover apply -f shop.toml --var env=staging
  drover apply -f shop.toml --rehearse --test 'shop smoke'
  drover apply -f compose.yaml -f compose.prod.yaml
  drover apply -f web.toml -f jobs.json --no-block
  drover apply --owner prod --push .#prod    the flake output packages.SYSTEM.prod, built by nix")]
pub(crate) struct ApplyArgs {
    #[command(flatten)]
    sources: SourceArgs,
    #[command(flatten)]
    owner: OwnerArgs,
    /// Remember in FILE what was applied, for a unit that runs at boot: while the machine starts, the same files are not applied again, and
    /// files that were not accepted before are dropped if newer ones were applied. On a machine that is up, wait for a leader until --timeout
    #[arg(long, value_name = "FILE", requires = "owner", conflicts_with = "dry_run")]
    record: Option<PathBuf>,
    /// Do not ask before data outside volumes is lost, or a job is taken from a group that has apps; without a terminal it never asks
    #[arg(short, long)]
    yes: bool,
    /// First try the change on a sealed copy of the running apps and their data
    #[arg(long, conflicts_with = "dry_run")]
    rehearse: bool,
    #[command(flatten)]
    rehearsal: RehearsalOptions,
    #[command(flatten)]
    choices: FileChoices,
    #[command(flatten)]
    copy: CopyArgs,
    #[command(flatten)]
    options: ApplyOptions,
    #[command(flatten)]
    wait: WaitArgs,
}

/// How definitions are applied.
#[derive(Debug, Clone, Default)]
pub(crate) struct Request {
    pub(crate) options: ApplyOptions,
    pub(crate) owner: OwnerArgs,
    /// With `--record`, until the masters have accepted the files.
    pub(crate) attempt: Option<Attempt>,
    /// Whether the user confirms what the plan asks to.
    pub(crate) asks: bool,
    /// With `--rehearse`.
    pub(crate) rehearsal: Option<RehearsalOptions>,
}

/// Options of `apply` and `apps deploy`.
#[derive(Debug, Clone, Copy, Default, clap::Args)]
pub(crate) struct ApplyOptions {
    /// Only check the files, and show what would change, as drover plan does
    #[arg(long)]
    dry_run: bool,
    /// Cancel conflicting deployments, and let files take from another copy of them
    #[arg(long)]
    force: bool,
}

/// `drover apply -f …`.
pub(crate) async fn run(context: &CommandContext, args: ApplyArgs) -> Result<Exit, Failure> {
    if !args.rehearse && args.rehearsal != RehearsalOptions::default() {
        return Err(Failure::new(Exit::Usage, "--test, --keep and --allow are options of a rehearsal").remedy("add --rehearse"));
    }
    context.name_cluster();
    let (mut documents, errors) = args.sources.read(&context.screen, args.owner.owner.is_some()).await?;
    documents.choices = args.choices;
    if errors.is_empty() {
        project_ports::complete(context, &mut documents, (!args.options.dry_run).then_some(args.wait.timeout)).await?;
    }
    let asks = context.screen.interactive
        && !args.yes
        && (!documents.jobs.is_empty() || documents.apps.values().any(has_image_and_volumes));
    let rehearsal = args.rehearse.then_some(args.rehearsal);
    let mut request = Request { options: args.options, owner: args.owner.or_of(&documents), attempt: None, asks, rehearsal };
    if let (Some(path), Some(owner), []) = (args.record, &request.owner.owner, errors.as_slice()) {
        // The attempts during the boot may have failed before this command ran: for lack of a token, or of a leader for a secret.
        let is_starting = service::is_starting().await || service::is_retry_of_apply().await;
        let boot = service::current_boot().await;
        request.attempt = Some(Attempt::new(path, owner, &documents, boot, is_starting, args.wait.timeout)?);
    }
    let result = run_once(context, &documents, errors, &mut request, &args.copy, args.wait).await;
    // The attempt is still there if the masters have not accepted the files.
    match (request.attempt, result) {
        (Some(attempt), Err(failure)) if failure.code.as_deref() == Some(code::OUTDATED) => {
            context.screen.notice(&format!("not applied: {}", failure.error));
            attempt.finish().map(|()| Exit::Ok)
        }
        (Some(mut attempt), Err(failure)) => match attempt.fail(&failure) {
            Ok(()) => Err(failure),
            // The exit code of the first failure decides whether systemd tries again.
            Err(unrecorded) => Err(failure.because(unrecorded.error)),
        },
        (_, result) => result,
    }
}

async fn run_once(
    context: &CommandContext,
    documents: &Documents,
    errors: Vec<String>,
    request: &mut Request,
    copy: &CopyArgs,
    mut wait: WaitArgs,
) -> Result<Exit, Failure> {
    if let (Some(attempt), Some(owner)) = (&mut request.attempt, &request.owner.owner) {
        let reply = loop {
            match context.client.call(routes::ShowStatus::at().with("stale", 1)).await {
                Ok(reply) => break reply,
                Err(failure) => attempt.wait_for_leader(&context.screen, failure).await?,
            }
        };
        attempt.set_cluster(reply.decode()?.cluster, reply.date());
        let print = |what: &str| context.screen.notice(&format!("the files of {owner} are {what}"));
        if !attempt.is_at_boot() {
            print("applied and waited for: the machine is up");
        } else if let Some(at) = attempt.done_at() {
            let at = text::instant(at, &context.screen.zone);
            print(&format!(
                "not applied again: this machine did so at {at}, and the cluster may have changed while it was off"
            ));
            return request.attempt.take().map_or(Ok(()), Attempt::finish).map(|()| Exit::Ok);
        } else {
            print("applied, and not waited for: the machine is starting, and they are new to it or to the cluster");
            wait.no_block = true;
        }
    }
    if errors.is_empty() {
        copy_to::copy(context, copy, documents, request.options.dry_run).await?;
        while copy.push
            && !request.options.dry_run
            && let Err(failure) = closures::push_within(context, documents, wait.timeout).await
        {
            let Some(attempt) = &mut request.attempt else { return Err(failure) };
            attempt.wait_for_leader(&context.screen, failure).await?;
        }
    }
    apply_documents(context, documents, errors, request, &wait).await
}

/// Applies all definitions in one request, with one deployment for the apps, and waits for it. If some files are invalid, the masters only
/// check the other definitions, so that all errors are reported together.
pub(crate) async fn apply_documents(
    context: &CommandContext,
    documents: &Documents,
    errors: Vec<String>,
    request: &mut Request,
    wait: &WaitArgs,
) -> Result<Exit, Failure> {
    let documents = &*project_volumes::keep(context, documents, &errors).await?;
    if request.options.dry_run || !errors.is_empty() {
        let plan = plan::request(context, documents, errors, request.options.force, &request.owner).await?;
        plan::show(context, &plan, documents)?;
        return Ok(Exit::Ok);
    }
    let mut wait = wait.clone();
    let mut body = request_of(documents, request.options.force, &request.owner);
    let plan = plan_if_needed(context, documents, request, &mut body).await?;
    let asks = request.asks && !plan.to_confirm.is_empty();
    // The cluster can change while a user decides, nodes pull, volumes are filled, or there is no leader.
    let mut has_waited = asks || !plan.pulls.is_empty() || !plan.new_volumes.is_empty();
    if asks {
        context.confirm(&plan.to_confirm.join(".\n"), false)?;
    }
    let changes_app = |change: &drover::PlannedChange| change.kind == SubjectKind::App && change.change != ChangeKind::None;
    if let Some(options) =
        request.rehearsal.as_ref().filter(|_| plan.changes.iter().any(changes_app) || !plan.secrets.is_empty())
    {
        let began = Instant::now();
        body.rehearsal = Some(rehearse::before_apply(context, documents, &body, options, wait.timeout).await?);
        request.attempt.iter_mut().for_each(|attempt| attempt.extend(began.elapsed()));
        has_waited = true;
    }
    images::pull_before_change(context, &plan.pulls, wait.timeout).await?;
    project_volumes::fill(context, documents, &plan.new_volumes).await?;
    request.attempt.as_ref().map_or(Ok(()), Attempt::begin)?;
    let (watch, applied) = loop {
        if std::mem::replace(&mut has_waited, true) && needs_guard(documents, request) {
            plan_if_needed(context, documents, request, &mut body).await?;
        }
        body.waited_ms = request.attempt.as_ref().and_then(Attempt::waited_ms);
        let watch = Watch::open(context, &wait).await;
        let failure = match send(context, routes::Apply::at(), documents, &body).await {
            Ok(applied) => break (watch, applied),
            Err(failure) => failure,
        };
        // If the response was lost, the request is repeated. If it had taken effect, nothing changes any more.
        let Some(attempt) = &mut request.attempt else { return Err(failure) };
        attempt.wait_for_leader(&context.screen, failure).await?;
    };
    warn(&context.screen, &applied.warnings);
    if let Some(attempt) = request.attempt.take() {
        wait.timeout = attempt.time_left();
        attempt.finish()?;
    }
    applied.secrets.iter().for_each(|name| context.screen.notice(&format!("set secret {name}")));
    let files = documents.by_name();
    for (kind, changes) in [("", &applied.apps), ("job ", &applied.jobs)] {
        for change in changes {
            if !applied.secrets.is_empty() && kind_of(change) == ChangeKind::None && has_new_version(change) {
                context.screen.notice(&format!("new version of {}", change.name));
            } else {
                print_change(&context.screen, kind, change, files.get(change.name.as_str()).copied());
            }
        }
    }
    applied.notifiers.iter().for_each(|change| print_change(&context.screen, "notifier ", change, None));
    let removed = |changes: &[drover::Change]| -> Vec<String> {
        changes.iter().filter(|change| change.after.is_none()).map(|change| change.name.clone()).collect()
    };
    let (removed, removed_jobs) = (removed(&applied.apps), removed(&applied.jobs));
    // Apps that do not change may have been failing before, so they are not waited for. If nothing changes, all are.
    let is_change = |change: &&drover::Change| kind_of(change) != ChangeKind::None || has_new_version(change);
    let changes_anything = applied.apps.iter().chain(&applied.jobs).chain(&applied.notifiers).any(|change| is_change(&change));
    let changed: BTreeSet<&String> = applied.apps.iter().filter(is_change).map(|change| &change.name).collect();
    let apps: Vec<String> = documents.apps.keys().filter(|app| !changes_anything || changed.contains(app)).cloned().collect();
    if apps.is_empty() && removed.is_empty() && removed_jobs.is_empty() {
        let jobs: Vec<&str> = documents.jobs.iter().map(|(name, _)| name.as_str()).collect();
        let value = json!({"apiVersion": "drover/v1", "outcome": "settled", "apps": [], "jobs": jobs});
        let text = || match (text::count(jobs.len() as u64, "job"), documents.notifiers.len() as u64) {
            (jobs, 0) => format!("{jobs} applied\n"),
            (jobs, notifiers) => format!("{jobs} and {} applied\n", text::count(notifiers, "notifier")),
        };
        context.screen.object(&value, &jobs.join("\n"), text)?;
        return Ok(Exit::Ok);
    }
    let change =
        Change { deployment: applied.deployment, version: applied.version, apps, removed, removed_jobs, may_scale: false };
    let result = finish(context, watch, change, &wait).await;
    let exit = if wait.no_block { result } else { pending_jobs::report(context, &applied.jobs, result).await }?;
    if !wait.no_block && documents.apps.values().any(has_image_and_volumes) {
        warn_of_unkept_data(context, documents).await;
        check_files_were_copied(context, documents, &changed).await?;
    }
    if !wait.no_block && exit == Exit::Ok {
        urls::print(context, documents, wait.timeout).await;
    }
    Ok(exit)
}

/// Whether a plan must show that the apply changes nothing that is protected, or that belongs to another copy of its file. A rehearsal
/// needs the plan too.
fn needs_guard(documents: &Documents, request: &Request) -> bool {
    request.rehearsal.is_some()
        || documents.project.is_some()
        || documents.varying.is_some()
        || !request.owner.protected(documents).is_empty()
}

/// The one plan of an apply. It guards a Compose project, files with variables, and what skipped files may define. It also names what the
/// user has to confirm, and the images to pull first. It is empty if none of these applies.
async fn plan_if_needed(
    context: &CommandContext,
    documents: &Documents,
    request: &mut Request,
    body: &mut ApplyRequest,
) -> Result<Plan, Failure> {
    let protected = request.owner.protected(documents);
    let is_guard = needs_guard(documents, request);
    let may_pull =
        documents.apps.values().any(has_image_and_volumes) && !request.attempt.as_ref().is_some_and(Attempt::is_at_boot);
    if !is_guard && !request.asks && !may_pull {
        return Ok(Plan::default());
    }
    loop {
        body.waited_ms = request.attempt.as_ref().and_then(Attempt::waited_ms);
        match (plan::guarded(context, documents, body, &request.owner, &protected).await, &mut request.attempt) {
            (Err(failure), Some(attempt)) if is_guard => attempt.wait_for_leader(&context.screen, failure).await?,
            (Err(failure), _) if is_guard || (request.asks && failure.is_transient()) => return Err(failure),
            // The request itself reports the same errors.
            (plan, _) => return Ok(plan.unwrap_or_default()),
        }
    }
}

/// Only a node that has the image knows its `VOLUME`s. The files are applied, so an error of this request is ignored.
async fn warn_of_unkept_data(context: &CommandContext, documents: &Documents) {
    let Ok(status) = context.client.read(routes::ShowStatus::at()).await else { return };
    for drover::Warning { code, subject, message, because, next, .. } in status.warnings {
        if code.as_deref() == Some("data_not_kept") && subject.is_some_and(|app| documents.apps.contains_key(&app.name)) {
            warn(&context.screen, &[format!("{message}. {} {}", because.unwrap_or_default(), next.unwrap_or_default())]);
        }
    }
}

/// A task can change a `writable` file after the masters' check, and a node of 0.2.0 is not asked before. The new instance then says so.
async fn check_files_were_copied(
    context: &CommandContext,
    documents: &Documents,
    changed: &BTreeSet<&String>,
) -> Result<(), Failure> {
    let has_writable =
        |app: &Value| app["files"].as_array().is_some_and(|files| files.iter().any(|file| file["writable"] == true));
    let mut because = Vec::new();
    for (id, _) in documents.apps.iter().filter(|(id, app)| has_writable(app) && changed.contains(id)) {
        let mut texts =
            context.client.read(routes::ListTasks::at().with("app", id)).await?.tasks.into_iter().map(|it| it.status_text);
        because.extend(texts.find(|text| text.contains(NOT_COPIED)).map(|text| format!("{id}: {text}")));
    }
    if because.is_empty() {
        return Ok(());
    }
    let failure = Failure::new(Exit::Failed, "the definitions are applied, but instances run without the changed files");
    Err(Failure { because, ..failure }.remedy(
        "apply again, which offers both versions of a file; then restart the app. A node of 0.2.0 needs its upgrade first",
    ))
}

/// The same definition of an app gets a new version if its rollout has failed, or if one of its secrets has a new value.
fn has_new_version(change: &drover::Change) -> bool {
    change.name.starts_with('/')
        && change.before.as_ref().zip(change.after.as_ref()).is_some_and(|(a, b)| a["version"] != b["version"])
}

/// Whether an app has images and volumes. Only then is a plan worth its time.
fn has_image_and_volumes(app: &Value) -> bool {
    let has_any = |paths: &[&str]| paths.iter().any(|path| app.pointer(path).is_some());
    has_any(&["/image", "/container/docker", "/init", "/sidecars"]) && has_any(&["/volumes", "/container/volumes"])
}
