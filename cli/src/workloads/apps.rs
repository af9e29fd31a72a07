//! `drover apps`: reads and changes apps through Marathon's API, `/v2`.

pub(super) mod rebalance;
mod rollout;
mod run;
mod view;
mod with_data;

use crate::client::calls::Reply;
use crate::client::own_code;
use crate::context::CommandContext;
use crate::definitions::apply::{ApplyOptions, Request, apply_documents};
use crate::definitions::changes::{field_line, without_variables};
use crate::definitions::documents;
use crate::exit::{Exit, Failure};
use crate::names;
use crate::progress::{deployments, previous_release};
use crate::screen::{Format, Listing, StatusDot, Table};
use crate::text;
use crate::wait::{Change, WaitArgs, Watch, finish};
use crate::warning::warn;
use crate::workloads::container::Uncertified;
use drover_api::drover::{AppItem, ApplyRequest, RolloutAction, RolloutStatus, changed_fields};
use drover_api::routes;
use drover_api::v2::envelope::Versions;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::PathBuf;
use view::{page, table, warnings_and_rollout};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum AppsCommand {
    /// List all apps with their state
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  drover apps list
  drover apps list -o json | jq '.apps[].id'"
    )]
    List,
    /// Show one app with its instances
    #[command(after_help = "\
Examples:
  drover apps show /shop/web
  drover apps show web -o json")]
    Show {
        /// Its id, or the start of it
        app: String,
    },
    /// Create or update apps from a file, and wait until they are deployed
    #[command(after_help = "\
Examples:
  drover apps deploy -f web.toml
  drover apps deploy -f web.json --timeout 30s")]
    Deploy {
        /// A JSON, TOML or YAML file, or - for standard input; may be repeated
        #[arg(short, long = "file", value_name = "FILE", required = true)]
        file: Vec<PathBuf>,
        #[command(flatten)]
        options: ApplyOptions,
        #[command(flatten)]
        wait: WaitArgs,
        #[command(flatten)]
        variables: documents::VariableArgs,
    },
    /// Change the number of instances
    #[command(after_help = "\
Examples:
  drover apps scale /shop/web=6
  drover apps scale web=+2 api=50%")]
    Scale {
        /// APP=N, APP=+N, APP=-N or APP=P%
        #[arg(value_name = "APP=N", required = true)]
        targets: Vec<String>,
        /// Cancel conflicting deployments
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Replace all instances, as the app's upgrade strategy allows
    #[command(after_help = "\
Examples:
  drover apps restart /shop/web
  drover apps restart web --no-block")]
    Restart {
        /// Its id
        app: String,
        /// Cancel conflicting deployments
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Run a command once, in a fresh task with the definition of an app; exits with its code
    #[command(after_help = "\
Examples:
  drover apps run /shop/web -- shop reindex
  drover apps run /shop/web --no-block -- sleep 1h")]
    Run(run::RunArgs),
    /// Accept the canaries of an app, and replace its other instances
    #[command(after_help = "\
Examples:
  drover apps promote /shop/web
  drover apps promote /shop/web -o json")]
    Promote {
        /// The id of the app
        app: String,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Pause the rollout of an app: no further instance is added or replaced
    #[command(after_help = "\
Examples:
  drover apps pause /shop/web
  drover apps pause /shop/web -o json")]
    Pause {
        /// The id of the app
        app: String,
    },
    /// Continue a paused rollout
    #[command(after_help = "\
Examples:
  drover apps resume /shop/web
  drover apps resume /shop/web -o json")]
    Resume {
        /// The id of the app
        app: String,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Move instances to other nodes, so that apps are spread evenly
    #[command(after_help = "\
Examples:
  drover apps rebalance --dry-run     the plan for all apps
  drover apps rebalance /shop/web")]
    Rebalance(rebalance::RebalanceArgs),
    /// Scale an app to 0 and keep its definition
    #[command(after_help = "\
Examples:
  drover apps stop /shop/web
  drover apps stop /shop/            all apps in the group
  drover apps scale /shop/web=4      start it again")]
    Stop {
        /// Its id, or a group with a slash at the end
        app: String,
        /// Cancel conflicting deployments
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Kill all instances and delete the app
    #[command(
        visible_alias = "rm",
        after_help = "\
Examples:
  drover apps delete /shop/web
  drover apps delete /shop/web --yes     without confirmation
  drover apps delete /shop/              all apps in the group"
    )]
    Delete {
        /// Its id, or a group with a slash at the end
        app: String,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// List the versions of an app, newest first
    #[command(after_help = "\
Examples:
  drover apps history /shop/web
  drover apps history web -o json")]
    History {
        /// Its id, or the start of it
        app: String,
    },
    /// Restore an older configuration with the current number of instances
    #[command(after_help = "\
Without --with-data it restores no data: the old code gets whatever a newer version has written to its volumes, or has migrated in
beforeDeploy.

Examples:
  drover apps rollback /shop/web                              the previous one
  drover apps rollback web 2026-11-22T10:00:00.000Z           a certain one
  drover apps rollback /git --with-data                       with its data; prints how old that is, and asks
  drover apps rollback /db 2026-11-22T10 /web 2026-11-21T09   two apps in one deployment")]
    Rollback {
        /// Its id
        app: String,
        /// A version from `apps history` [default: the newest with another configuration]
        version: Option<String>,
        /// Further apps, each followed by its version
        #[arg(value_name = "APP VERSION")]
        more: Vec<String>,
        #[command(flatten)]
        data: with_data::DataArgs,
        /// Cancel conflicting deployments. With --with-data: also return while tasks may still run on a node that is not up
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
}

/// `drover apps …`.
pub(crate) async fn run(context: &CommandContext, command: AppsCommand) -> Result<Exit, Failure> {
    match command {
        AppsCommand::List => list(context).await,
        AppsCommand::Show { app } => {
            let id = names::app(context, &app).await?;
            show(context, &id).await.map(|_| Exit::Ok)
        }
        AppsCommand::Deploy { file, options, wait, variables } => {
            context.name_cluster();
            let (documents, errors) = documents::read_with(&file, false, false, &Default::default(), &variables);
            documents.print_notices(&context.screen);
            if let Some((job, _)) = documents.jobs.first() {
                return Err(Failure::new(Exit::Usage, format!("{job} is a job, not an app")).remedy("drover apply -f FILE"));
            }
            apply_documents(context, &documents, errors, &mut Request { options, ..Request::default() }, &wait).await
        }
        AppsCommand::Scale { targets, force, wait } => scale(context, &targets, force, &wait).await,
        AppsCommand::Restart { app, force, wait } => {
            let id = names::exact_app(&context.client, &app).await?;
            let request = context.client.call(routes::RestartApp::at(&id).with("force", force));
            change(context, request, vec![id], false, &wait).await
        }
        AppsCommand::Promote { app, wait } => rollout::proceed(context, &app, RolloutAction::Promote, &wait).await,
        AppsCommand::Run(args) => run::run(context, args).await,
        AppsCommand::Pause { app } => rollout::pause(context, &app).await,
        AppsCommand::Resume { app, wait } => rollout::proceed(context, &app, RolloutAction::Resume, &wait).await,
        AppsCommand::Rebalance(args) => rebalance::run(context, args).await,
        AppsCommand::Stop { app, force, wait } => {
            if let Some(group) = names::group_of(&app)? {
                // A request for such an app would only repeat a `beforeDeploy` that has failed.
                let is_command = |app: &&Value| app["instances"] == 0 && app["beforeDeploy"].is_object();
                let ids: Vec<String> =
                    names::apps_in(context, &group).await?.iter().filter(|app| !is_command(app)).map(id_of).collect();
                let body: Value = ids.iter().map(|id| json!({"id": id, "instances": 0})).collect();
                let request = context.client.send(routes::PatchApps::at().with("force", force), &body);
                return change(context, request, ids, false, &wait).await;
            }
            let id = names::exact_app(&context.client, &app).await?;
            let target = routes::PutApp::at(&id).with("force", force);
            change(context, context.client.send(target, &json!({"instances": 0})), vec![id], false, &wait).await
        }
        AppsCommand::Delete { app, yes, wait } => delete(context, &app, yes, &wait).await,
        AppsCommand::History { app } => history(context, &app).await,
        AppsCommand::Rollback { app, version, data, force, wait, .. } if data.with_data => {
            with_data::rollback(context, &app, version, data, force, &wait).await
        }
        AppsCommand::Rollback { app, version, more, force, wait, .. } => {
            rollback(context, &app, version, &more, force, &wait).await
        }
    }
}

/// Sends a change, and waits until it is deployed.
async fn change<T>(
    context: &CommandContext,
    request: impl Future<Output = Result<Reply<T>, Failure>>,
    apps: Vec<String>,
    removes: bool,
    wait: &WaitArgs,
) -> Result<Exit, Failure> {
    let watch = Watch::open(context, wait).await;
    let reply = request.await?;
    warn(&context.screen, &reply.warnings());
    let text = |key: &str| reply.json[key].as_str().map(str::to_owned);
    let deployment = reply.header("marathon-deployment-id").map(str::to_owned).or_else(|| text("deploymentId"));
    let (apps, removed) = if removes { (Vec::new(), apps) } else { (apps, Vec::new()) };
    let change = Change { deployment, version: text("version"), apps, removed, may_scale: true, ..Change::default() };
    finish(context, watch, change, wait).await
}

async fn list(context: &CommandContext) -> Result<Exit, Failure> {
    let mut apps = context.client.call(routes::GetApps::at().with("embed", "apps.settling")).await?.items("apps").to_vec();
    apps.sort_by(|a, b| a["id"].as_str().cmp(&b["id"].as_str()));
    let screen = &context.screen;
    let states = if screen.is_for_programs() { Vec::new() } else { context.client.read(routes::ListApps::at()).await?.apps };
    let states: BTreeMap<String, AppItem> = states.into_iter().map(|app| (app.id.clone(), app)).collect();
    let listing = Listing {
        kind: "apps",
        names: apps.iter().map(id_of).collect(),
        table: table(&apps, &states, screen.format == Format::Wide, screen.now()),
        items: &apps,
        empty: "No apps. Create one: drover apps deploy -f FILE",
    };
    screen.list(&listing)?;
    Ok(Exit::Ok)
}

/// Shows one app. Returns whether it is active.
pub(crate) async fn show(context: &CommandContext, id: &str) -> Result<bool, Failure> {
    let (client, screen) = (&context.client, &context.screen);
    let reply = client.call(routes::GetApp::at(id).with("embed", "app.settling")).await?;
    let mut detail = client.read(routes::ShowApp::at(id).with("progress", true)).await?;
    let progress = match detail.app.progress.take() {
        Some(progress) => *progress,
        None => previous_release::of_app(&reply)?,
    };
    // The detail has a limited number of instances.
    if progress.instances.len() > detail.tasks.len() && !screen.is_for_programs() {
        detail.tasks = client.read(routes::ListTasks::at().with("app", id)).await?.tasks;
    }
    let mut value = json!({"apiVersion": "drover/v1", "app": reply.json["app"]});
    if let Some(owner) = &detail.app.owner {
        value["owner"] = json!(owner);
    }
    let volumes = crate::workloads::volumes::of(context, "app", id).await?;
    if !volumes.is_empty() {
        value["volumes"] = json!(volumes);
    }
    let has_routes = reply.json["app"]["routes"].as_array().is_some_and(|routes| !routes.is_empty());
    let uncertified =
        if has_routes && !screen.is_for_programs() { uncertified_hosts(context).await? } else { Uncertified::default() };
    screen.object(&value, id, || {
        let page = page(&reply.json["app"], &detail, &progress, &uncertified, screen.out, &screen.zone, screen.now());
        let page = page + &crate::workloads::volumes::view::section(&volumes, screen.out, screen.now());
        page + &warnings_and_rollout(&detail, screen.out, screen.now())
    })?;
    Ok(progress.is_active)
}

async fn uncertified_hosts(context: &CommandContext) -> Result<Uncertified, Failure> {
    let list = context.client.read(routes::ListCertificates::at()).await?;
    let lacking = list.certificates.into_iter().filter(|item| item.not_after.is_none());
    Ok(Uncertified { hosts: lacking.map(|item| item.host).collect(), is_certain: list.is_complete })
}

/// The state of an app's rollout, if the app exists and its rollout has a policy, is paused or has failed.
async fn rollout_status(context: &CommandContext, id: &str) -> Result<Option<RolloutStatus>, Failure> {
    let Some(reply) = context.client.find(routes::ShowApp::at(id)).await? else { return Ok(None) };
    Ok(reply.decode()?.rollout_status)
}

async fn scale(context: &CommandContext, targets: &[String], force: bool, wait: &WaitArgs) -> Result<Exit, Failure> {
    // A relative amount was computed from the current number. If that has changed, compute it again.
    for _ in 1..SCALE_ATTEMPTS {
        match scale_once(context, targets, force, wait).await {
            Err(failure) if failure.code.as_deref() == Some(own_code::CHANGED) => {}
            done => return done,
        }
    }
    scale_once(context, targets, force, wait).await
}

/// Attempts if other clients scale the same apps at the same time.
const SCALE_ATTEMPTS: usize = 10;

async fn scale_once(context: &CommandContext, targets: &[String], force: bool, wait: &WaitArgs) -> Result<Exit, Failure> {
    let is_relative = |amount: &str| amount.starts_with(['+', '-']) || amount.ends_with('%');
    let mut bodies = Vec::new();
    let mut versions = Vec::new();
    let mut must_match = false;
    for target in targets {
        let (name, amount) = target.rsplit_once('=').ok_or_else(|| {
            Failure::new(Exit::Usage, format!("{target:?} has no number of instances"))
                .remedy(format!("drover apps scale {target}=2"))
        })?;
        let id = names::exact_app(&context.client, name).await?;
        let response = context.client.call(routes::GetApp::at(&id)).await?.json;
        let current = response["app"]["instances"].as_u64().unwrap_or(0);
        let instances = scaled(current, amount)
            .map_err(|why| Failure::new(Exit::Usage, why).remedy(format!("drover apps scale {name}=2")))?;
        context.screen.notice(&format!("{id}: {current}{}{instances}", context.screen.err.arrow()));
        versions.extend(response["app"]["version"].as_str().map(|version| format!("\"{version}\"")));
        must_match |= is_relative(amount);
        bodies.push((id, instances));
    }
    let (client, if_match) = (&context.client, must_match.then(|| versions.join(", ")));
    let request = async {
        if let [(id, instances)] = bodies.as_slice() {
            let target = routes::PutApp::at(id).with("force", force);
            return client.send_if(target, &json!({"instances": instances}), if_match.as_deref()).await;
        }
        let body: Value = bodies.iter().map(|(id, instances)| json!({"id": id, "instances": instances})).collect();
        client.send_if(routes::PutApps::at().with("force", force), &body, if_match.as_deref()).await
    };
    change(context, request, bodies.iter().map(|(id, _)| id.clone()).collect(), false, wait).await
}

/// The new number of instances for `6`, `+2`, `-1` or `50%`, rounded up.
fn scaled(current: u64, amount: &str) -> Result<u64, String> {
    let bad = || format!("{amount:?} is not a number of instances: write 6, +2, -1 or 50%");
    let number = |text: &str| text.parse::<u64>().map_err(|_| bad());
    let instances = if let Some(more) = amount.strip_prefix('+') {
        current.checked_add(number(more)?).ok_or_else(bad)?
    } else if let Some(fewer) = amount.strip_prefix('-') {
        let fewer = number(fewer)?;
        current.checked_sub(fewer).ok_or_else(|| format!("cannot remove {fewer} of {current}"))?
    } else if let Some(percent) = amount.strip_suffix('%') {
        current.checked_mul(number(percent)?).ok_or_else(bad)?.div_ceil(100)
    } else {
        number(amount)?
    };
    if instances > u64::from(u32::MAX) { Err(bad()) } else { Ok(instances) }
}

fn id_of(app: &Value) -> String {
    app["id"].as_str().unwrap_or_default().to_owned()
}

/// Apps that are listed at most before a group is deleted.
const LISTED_MAX: usize = 20;

pub(crate) async fn delete_group(context: &CommandContext, group: &str, yes: bool, wait: &WaitArgs) -> Result<Exit, Failure> {
    let apps = names::apps_in(context, group).await?;
    let ids: Vec<String> = apps.iter().map(id_of).collect();
    let instances: u64 = apps.iter().filter_map(|app| app["tasksRunning"].as_u64()).sum();
    context.screen.notice(&text::listed(ids.iter().map(String::as_str).take(LISTED_MAX), ids.len()));
    let what = format!("This kills {} of {}", text::count(instances, "instance"), text::count(ids.len() as u64, "app"));
    context.confirm(&format!("{what} in {group} and deletes them"), yes)?;
    // Fails if an app in the group was changed or created since.
    let version = apps.iter().filter_map(|app| app["version"].as_str()).max().map(|version| format!("\"{version}\""));
    let request = context.client.send_if(routes::DeleteGroup::at(group).with("force", true), &(), version.as_deref());
    let exit = change(context, request, ids, true, wait).await?;
    super::stack_parts::print_rest_of_group(context, group).await;
    Ok(exit)
}

async fn delete(context: &CommandContext, name: &str, yes: bool, wait: &WaitArgs) -> Result<Exit, Failure> {
    if let Some(group) = names::group_of(name)? {
        return delete_group(context, &group, yes, wait).await;
    }
    let id = names::exact_app(&context.client, name).await?;
    let response = context.client.call(routes::GetApp::at(&id)).await?.json;
    let instances = response["app"]["tasksRunning"].as_u64().unwrap_or(0);
    context.confirm(&format!("This kills {} of {id} and deletes the app", text::count(instances, "instance")), yes)?;
    change(context, context.client.call(routes::DeleteApp::at(&id)), vec![id], true, wait).await
}

async fn versions(context: &CommandContext, id: &str) -> Result<Versions, Failure> {
    let mut listed = context.client.read(routes::GetVersions::at(id)).await?;
    listed.versions.sort_by(|a, b| b.cmp(a));
    Ok(listed)
}

async fn version(context: &CommandContext, id: &str, version: &str) -> Result<Value, Failure> {
    Ok(context.client.call(routes::GetVersion::at(id, version).with("embed", "unit")).await?.json)
}

async fn history(context: &CommandContext, name: &str) -> Result<Exit, Failure> {
    let id = names::app(context, name).await?;
    let listed = versions(context, &id).await?.versions;
    let mut definitions = Vec::new();
    for one in &listed {
        definitions.push(version(context, &id, one).await?);
    }
    let failed = rollout_status(context, &id).await?.and_then(|status| Some(status.failed_version?.to_string()));
    let screen = &context.screen;
    let mut table = Table::new(&["VERSION", "CHANGED", "INST", "CHANGES"]);
    for (at, (text_of, definition)) in listed.iter().zip(&definitions).enumerate() {
        let changes = definitions.get(at + 1).map(|older| changed_fields(older, definition));
        let changes = match changes {
            None => "first kept".to_owned(),
            Some(changes) if changes.is_empty() && names_secrets(definition) => {
                "restart, or a new value of a secret".to_owned()
            }
            Some(changes) if changes.is_empty() => "restart".to_owned(),
            Some(changes) => changes.iter().map(|change| field_line(change, screen.out.arrow())).collect::<Vec<_>>().join("  "),
        };
        let changed = text::api_time(text_of).map(|at| text::relative(at, screen.now())).unwrap_or_default();
        let (dot, changes) = match at {
            _ if failed.as_ref() == Some(text_of) => (StatusDot::Bad, format!("failed: {changes}")),
            0 => (StatusDot::Good, changes),
            _ => (StatusDot::Off, changes),
        };
        table
            .row(Some(dot), vec![text_of.clone(), changed, definition["instances"].as_u64().unwrap_or(0).to_string(), changes]);
    }
    screen.list(&Listing { kind: "versions", names: listed, table, items: &definitions, empty: "There are no versions." })?;
    Ok(Exit::Ok)
}

async fn rollback(
    context: &CommandContext,
    name: &str,
    wanted: Option<String>,
    more: &[String],
    force: bool,
    wait: &WaitArgs,
) -> Result<Exit, Failure> {
    let (pairs, rest) = more.as_chunks();
    if let [last] = rest {
        return Err(Failure::new(Exit::Usage, format!("{last} has no version; of several apps, each needs one"))
            .remedy(format!("drover apps history {last}")));
    }
    let id = names::exact_app(&context.client, name).await?;
    let status = if wanted.is_none() { rollout_status(context, &id).await? } else { None };
    // The version before the current one is the one that has failed.
    if let Some(status) = status.filter(|status| status.state == "rolled-back") {
        context.screen.notice(&format!("{id} has been rolled back already: {}", status.summary));
        warn(&context.screen, status.warning.as_slice());
        context.screen.hint(&format!("to go back further, name a version from: drover apps history {id}"));
        return finish(context, Watch::open(context, wait).await, Change { apps: vec![id], ..Change::default() }, wait).await;
    }
    let mut targets = vec![(id.clone(), version_to_restore(context, &id, wanted).await?)];
    for [name, wanted] in pairs {
        let id = names::exact_app(&context.client, name).await?;
        targets.push((id.clone(), version_to_restore(context, &id, Some(wanted.clone())).await?));
    }
    let apps = targets.iter().map(|(id, to)| json!({"id": id, "version": to})).collect();
    let ids: Vec<String> = targets.into_iter().map(|(id, _)| id).collect();
    let force = force || have_own_deployments(context, &ids).await?;
    let watch = Watch::open(context, wait).await;
    let request = ApplyRequest { apps, force, ..ApplyRequest::default() };
    let applied = context.client.send(routes::Apply::at(), &request).await?.decode()?;
    warn(&context.screen, &applied.warnings);
    let change = Change { deployment: applied.deployment, version: applied.version, apps: ids, ..Change::default() };
    finish(context, watch, change, wait).await
}

/// Finds the version for a rollback, and prints how it differs. `wanted`: its start.
async fn version_to_restore(context: &CommandContext, id: &str, wanted: Option<String>) -> Result<String, Failure> {
    let Versions { versions: listed, unproven } = versions(context, id).await?;
    let Some(newest) = listed.first() else {
        return Err(Failure::new(Exit::NotFound, format!("there are no versions of {id}")));
    };
    let current = version(context, id, newest).await?;
    let mut target = None;
    for candidate in listed.iter().skip(1) {
        if wanted.as_ref().map_or(unproven.contains(candidate), |wanted| !candidate.starts_with(wanted.as_str())) {
            continue;
        }
        let mut changes = changed_fields(&current, &version(context, id, candidate).await?);
        // Skip versions that differ only in the number of instances.
        changes.retain(|change| change.path != "/instances");
        if wanted.is_some() || !changes.is_empty() {
            target = Some((candidate.clone(), changes));
            break;
        }
    }
    let Some((to, changes)) = target else {
        let what = wanted.map_or_else(
            || format!("{id} has no older version whose configuration differs and has come up"),
            |wanted| format!("{id} has no older version {wanted}"),
        );
        return Err(Failure::new(Exit::NotFound, what).remedy(format!("drover apps history {id}")));
    };
    // A new value of a secret is no difference of the definitions, so the search has skipped it.
    let has_secrets = names_secrets(&current);
    if let Some(successor) =
        listed.iter().take_while(|version| **version != to).last().filter(|_| wanted.is_none() && has_secrets)
    {
        reject_if_secret_is_newer(context, id, successor, &to).await?;
    }
    let arrow = context.screen.err.arrow();
    let changes: Vec<String> = changes.into_iter().map(|change| field_line(&without_variables(change), arrow)).collect();
    context.screen.notice(&format!("{id}: restoring {to}  {}", changes.join("  ")));
    Ok(to)
}

fn names_secrets(definition: &Value) -> bool {
    definition["secrets"].is_object()
        || definition["files"]
            .as_array()
            .into_iter()
            .flatten()
            .any(|file| file["secret"].is_string() || file["template"].is_string())
}

/// Fails if the last change of an app is not its definition of `defined_at`, but the value of a secret. `older`: the version before that.
async fn reject_if_secret_is_newer(context: &CommandContext, id: &str, defined_at: &str, older: &str) -> Result<(), Failure> {
    let Ok(defined_at) = defined_at.parse::<jiff::Timestamp>() else { return Ok(()) };
    let secrets = context.client.read(routes::ListSecrets::at()).await?.secrets;
    let mut own = secrets.iter().filter(|secret| secret.apps.iter().any(|app| app == id));
    let Some(secret) = own.find(|secret| secret.changed_at.millis() > defined_at.as_millisecond()) else { return Ok(()) };
    Err(Failure::new(Exit::Failed, format!("the last change of {id} is a new value of the secret {}", secret.name))
        .because("a rollback brings no replaced value back")
        .remedy(format!(
            "drover secrets set {}   # or, for the definition before: drover apps rollback {id} {older}",
            secret.name
        ))
        .code(drover_api::drover::code::CONFLICT))
}

/// Whether the deployments of these apps contain no other apps. A rollback may cancel those.
async fn have_own_deployments(context: &CommandContext, ids: &[String]) -> Result<bool, Failure> {
    let mut conflicting = deployments(&context.client).await?;
    conflicting.retain(|deployment| deployment.affected_apps.iter().any(|app| ids.contains(app)));
    Ok(!conflicting.is_empty()
        && conflicting.iter().flat_map(|deployment| &deployment.affected_apps).all(|app| ids.contains(app)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn amounts_are_parsed() {
        for (current, amount, expect) in [
            (4, "6", Some(6)),
            (4, "+2", Some(6)),
            (4, "-1", Some(3)),
            (5, "50%", Some(3)),
            (4, "0", Some(0)),
            (1, "-2", None),
            (4, "x", None),
            (4, "", None),
            (4, "5000000000", None),
        ] {
            assert_eq!(scaled(current, amount).ok(), expect, "{amount}");
        }
    }
}
