//! `drover groups`: reads and changes groups of apps through Marathon's API, `/v2/groups`.

use crate::client::IF_NEW;
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::screen::{Listing, StatusDot, Table};
use crate::text;
use crate::wait::{Change, WaitArgs, Watch, finish};
use crate::warning::warn;
use crate::workloads::apps;
use drover_api::routes;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum GroupsCommand {
    /// List all groups
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  drover groups list
  drover groups list -o name"
    )]
    List,
    /// Show a group with everything below it
    #[command(after_help = "\
Examples:
  drover groups show /shop
  drover groups show /shop 2026-11-22T10:00:00.000Z     as it was in this version")]
    Show {
        /// Its path
        group: String,
        /// A version from `groups history` [default: the current one]
        version: Option<String>,
    },
    /// Create or update a group from a JSON file of Marathon, and wait until it is deployed
    #[command(after_help = "\
Examples:
  drover groups deploy -f shop.json
  drover groups deploy -f shop.json --dry-run")]
    Deploy {
        /// The file, or - for standard input
        #[arg(short, long, value_name = "FILE")]
        file: PathBuf,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Multiply the instances of every app in a group; the results are rounded up
    #[command(after_help = "\
Examples:
  drover groups scale /shop 2
  drover groups scale /shop 0.5 --dry-run")]
    Scale {
        /// Its path
        group: String,
        /// The factor
        #[arg(value_parser = parse_factor)]
        factor: f64,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// List the versions of a group, newest first
    #[command(after_help = "\
Examples:
  drover groups history /shop
  drover groups history /shop -o json")]
    History {
        /// Its path
        group: String,
    },
    /// Restore an older version: its apps, their numbers of instances, and the dependencies
    #[command(after_help = "\
Examples:
  drover groups rollback /shop                              the previous one
  drover groups rollback /shop 2026-11-22T10:00:00.000Z     a certain one")]
    Rollback {
        /// Its path
        group: String,
        /// A version from `groups history` [default: the previous one, except those of which no change has come up]
        version: Option<String>,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Delete a group with all its apps; their volumes stay
    #[command(
        visible_alias = "rm",
        after_help = "\
Examples:
  drover groups delete /shop
  drover groups delete /shop --yes     without confirmation"
    )]
    Delete {
        /// Its path
        group: String,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
}

#[derive(Debug, clap::Args)]
pub(crate) struct ChangeOptions {
    /// Only print the steps of the deployment
    #[arg(long)]
    dry_run: bool,
    /// Cancel conflicting deployments
    #[arg(long)]
    force: bool,
    /// Do not ask before apps are deleted
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    wait: WaitArgs,
}

/// `drover groups …`.
pub(crate) async fn run(context: &CommandContext, command: GroupsCommand) -> Result<Exit, Failure> {
    match command {
        GroupsCommand::List => list(context).await,
        GroupsCommand::Show { group, version } => show(context, &path_of(&group)?, version.as_deref()).await,
        GroupsCommand::Deploy { file, options } => {
            context.name_cluster();
            let body = read_file(&file)?;
            let versions = context.client.find(routes::GetGroupVersions::at(&path_of(text_of(&body, "id"))?)).await?;
            let versions = versions.map(|reply| reply.decode()).transpose()?.unwrap_or_default();
            change(context, "/", &body, versions.first(), &options).await
        }
        GroupsCommand::Scale { group, factor, options } => {
            let group = path_of(&group)?;
            let versions = context.client.read(routes::GetGroupVersions::at(&group)).await?;
            change(context, &group, &json!({ "scaleBy": factor }), versions.first(), &options).await
        }
        GroupsCommand::History { group } => history(context, &path_of(&group)?).await,
        GroupsCommand::Rollback { group, version, options } => {
            let group = path_of(&group)?;
            let versions = context.client.read(routes::GetGroupVersions::at(&group)).await?;
            let wanted = match version {
                Some(version) => version,
                None => previous(context, &group, &versions).await?,
            };
            let Some(to) = versions.iter().skip(1).find(|version| version.starts_with(&wanted)) else {
                let what = format!("{group} has no older version {wanted}");
                return Err(Failure::new(Exit::NotFound, what.trim_end())
                    .because("a group keeps versions from when it was first deployed or scaled as a group")
                    .remedy(format!("drover groups history {group}")));
            };
            context.screen.notice(&format!("{group}: the version to restore is {to}"));
            change(context, &group, &json!({ "version": to }), versions.first(), &options).await
        }
        GroupsCommand::Delete { group, yes, wait } => delete(context, &path_of(&group)?, yes, &wait).await,
    }
}

/// The previous version of a group. Passes over those of which no change has come up, so that no successful update is undone with them.
async fn previous(context: &CommandContext, group: &str, versions: &[String]) -> Result<String, Failure> {
    let client = &context.client;
    let current = client.call(routes::GetGroup::at(group)).await?.json;
    let mut unproven = Vec::new();
    for id in apps_in(&current).into_iter().map(|app| text_of(app, "id")) {
        unproven.extend(client.read(routes::GetVersions::at(id)).await?.unproven.into_iter().map(|version| (id, version)));
    }
    let has_failed = |app: &Value| {
        app["instances"] != 0 && unproven.iter().any(|(id, version)| app["id"] == *id && app["version"] == *version)
    };
    for pair in versions.windows(2).skip(1) {
        let newer = client.call(routes::GetGroupVersion::at(group, &pair[0])).await?.json;
        let older = client.call(routes::GetGroupVersion::at(group, &pair[1])).await?.json;
        let (mut changed, before) = (apps_in(&newer), apps_in(&older));
        let has_same_apps = changed.len() == before.len();
        changed.retain(|app| !before.contains(app));
        if !has_same_apps || changed.is_empty() || !changed.into_iter().all(has_failed) {
            return Ok(pair[0].clone());
        }
    }
    Ok(versions.last().filter(|_| versions.len() > 1).cloned().unwrap_or_default())
}

/// The absolute path. Rejects `.`, `..` and an empty name, which could mean all apps by accident.
fn path_of(name: &str) -> Result<String, Failure> {
    if name.is_empty() || name.split('/').any(|segment| matches!(segment, "." | "..")) {
        return Err(Failure::new(Exit::Usage, format!("{name:?} is not a group"))
            .because("write the absolute path of the group, such as /shop, without '.' and '..'")
            .remedy("drover groups list"));
    }
    Ok(format!("/{}", name.trim_matches('/')))
}

fn parse_factor(text: &str) -> Result<f64, String> {
    let factor = text.parse().ok().filter(|factor: &f64| factor.is_finite() && *factor >= 0.0);
    factor.ok_or_else(|| "write a number such as 2 or 0.5".to_owned())
}

fn read_file(file: &Path) -> Result<Value, Failure> {
    let failure = |what: &str| Failure::new(Exit::Usage, format!("{} {what}", file.display()));
    let mut bytes = Vec::new();
    let read = match file == Path::new("-") {
        true => std::io::stdin().read_to_end(&mut bytes),
        false => std::fs::File::open(file).and_then(|mut file| file.read_to_end(&mut bytes)),
    };
    read.map_err(|error| failure("cannot be read").caused_by(&error))?;
    let document: serde_json::Value = drover_api::encoding::json(&bytes).map_err(|why| failure("is not JSON").because(why))?;
    if !document["id"].is_string() {
        return Err(failure("is not a group: it has no \"id\"").remedy("drover apply -f FILE   # for apps and jobs"));
    }
    Ok(document)
}

fn items<'a>(value: &'a Value, member: &str) -> &'a [Value] {
    value[member].as_array().map_or(&[], Vec::as_slice)
}

fn text_of<'a>(value: &'a Value, member: &str) -> &'a str {
    value[member].as_str().unwrap_or_default()
}

/// A group, then all groups below it.
fn groups_in(group: &Value) -> Vec<&Value> {
    std::iter::once(group).chain(items(group, "groups").iter().flat_map(groups_in)).collect()
}

/// The apps and pods of a group and its subgroups.
fn apps_in(group: &Value) -> Vec<&Value> {
    groups_in(group).into_iter().flat_map(|group| items(group, "apps").iter().chain(items(group, "pods"))).collect()
}

fn instances_of(app: &Value) -> u64 {
    app["instances"].as_u64().or(app["scaling"]["instances"].as_u64()).unwrap_or(0)
}

/// The cells that describe an app or a group: its id, instances, dependencies and last change.
fn row(context: &CommandContext, id: String, instances: u64, item: &Value) -> Vec<String> {
    let dependencies = items(item, "dependencies").iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" ");
    vec![id, instances.to_string(), dependencies, changed(context, text_of(item, "version"))]
}

fn changed(context: &CommandContext, version: &str) -> String {
    text::api_time(version).map(|at| text::relative(at, context.screen.now())).unwrap_or_default()
}

async fn list(context: &CommandContext) -> Result<Exit, Failure> {
    let root = context.client.call(routes::GetGroup::at("/")).await?.json;
    let mut table = Table::new(&["GROUP", "APPS", "INST", "AFTER", "CHANGED"]);
    let mut listed = Vec::new();
    for group in groups_in(&root).into_iter().skip(1) {
        let apps = apps_in(group);
        let instances = apps.iter().map(|app| instances_of(app)).sum();
        let mut cells = row(context, text_of(group, "id").to_owned(), instances, group);
        cells.insert(1, apps.len().to_string());
        table.row(None, cells);
        let ids: Vec<&str> = apps.iter().map(|app| text_of(app, "id")).collect();
        let (id, dependencies, version) = (&group["id"], &group["dependencies"], &group["version"]);
        listed.push(json!({ "id": id, "apps": ids, "instances": instances, "dependencies": dependencies, "version": version }));
    }
    let names = listed.iter().map(|group| text_of(group, "id").to_owned()).collect();
    let empty = "No groups. Create one: drover groups deploy -f FILE";
    context.screen.list(&Listing { kind: "groups", names, table, items: &listed, empty })?;
    Ok(Exit::Ok)
}

async fn show(context: &CommandContext, id: &str, version: Option<&str>) -> Result<Exit, Failure> {
    let top = match version {
        Some(version) => context.client.call(routes::GetGroupVersion::at(id, version)).await?.json,
        None => context.client.call(routes::GetGroup::at(id)).await?.json,
    };
    let mut table = Table::new(&["ID", "INST", "AFTER", "CHANGED"]);
    for group in groups_in(&top) {
        let id = format!("{}/", text_of(group, "id").trim_end_matches('/'));
        table.row(None, row(context, id, apps_in(group).into_iter().map(instances_of).sum(), group));
        for app in items(group, "apps").iter().chain(items(group, "pods")) {
            table.row(None, row(context, text_of(app, "id").to_owned(), instances_of(app), app));
        }
    }
    let screen = &context.screen;
    screen.object(&json!({ "apiVersion": "drover/v1", "group": top }), id, || table.render(screen.out, screen.legend))?;
    Ok(Exit::Ok)
}

async fn history(context: &CommandContext, id: &str) -> Result<Exit, Failure> {
    let names = context.client.read(routes::GetGroupVersions::at(id)).await?;
    let mut groups = Vec::new();
    for version in &names {
        groups.push(context.client.call(routes::GetGroupVersion::at(id, version)).await?.json);
    }
    let mut table = Table::new(&["VERSION", "CHANGED", "APPS", "CHANGES"]);
    for (at, (version, group)) in names.iter().zip(&groups).enumerate() {
        let changes = groups.get(at + 1).map_or_else(|| "first kept".to_owned(), |older| differences(older, group));
        let dot = if at == 0 { StatusDot::Good } else { StatusDot::Off };
        table.row(Some(dot), vec![version.clone(), changed(context, version), apps_in(group).len().to_string(), changes]);
    }
    context.screen.list(&Listing { kind: "versions", names, table, items: &groups, empty: "There are no versions." })?;
    Ok(Exit::Ok)
}

/// Differences that a line of the history names at most.
const DIFFERENCES_MAX: usize = 6;

/// What was added (+), removed (-) and changed (~) between two versions. A group itself only changes with its dependencies.
fn differences(older: &Value, newer: &Value) -> String {
    fn parts(top: &Value) -> BTreeMap<String, &Value> {
        let groups = groups_in(top).into_iter().map(|group| (format!("{}/", text_of(group, "id")), &group["dependencies"]));
        groups.chain(apps_in(top).into_iter().map(|app| (text_of(app, "id").to_owned(), &app["version"]))).collect()
    }
    let (older, newer) = (parts(older), parts(newer));
    let removed = older.keys().filter(|id| !newer.contains_key(*id)).map(|id| format!("-{id}"));
    let others = newer.iter().filter(|(id, value)| older.get(*id) != Some(*value));
    let all: Vec<String> =
        others.map(|(id, _)| format!("{}{id}", if older.contains_key(id) { '~' } else { '+' })).chain(removed).collect();
    text::listed(all.iter().map(String::as_str).take(DIFFERENCES_MAX), all.len())
}

/// Prints the steps of a change, sends it, and waits until it is deployed. `seen`: the version that the change refers to; `None`
/// for a new group.
async fn change(
    context: &CommandContext,
    group: &str,
    body: &Value,
    seen: Option<&String>,
    options: &ChangeOptions,
) -> Result<Exit, Failure> {
    let (client, screen) = (&context.client, &context.screen);
    let if_match = seen.map_or_else(|| IF_NEW.to_owned(), |version| format!("\"{version}\""));
    let planned = client.send_if(routes::PutGroup::at(group).with("dryRun", true), body, Some(&if_match)).await?;
    let (mut change, mut lines) = (Change::default(), String::new());
    for (index, step) in planned.items("steps").iter().enumerate() {
        for action in items(step, "actions") {
            let (verb, app) = (text_of(action, "action").trim_end_matches("Application"), text_of(action, "app"));
            lines.push_str(&format!("step {}  {:<7}  {app}\n", index + 1, verb.to_lowercase()));
            match verb {
                "Stop" => change.removed.push(app.to_owned()),
                "Start" => {}
                _ => change.apps.push(app.to_owned()),
            }
        }
    }
    if lines.is_empty() {
        lines.push_str("no app changes\n");
    }
    if options.dry_run {
        warn(screen, &planned.warnings());
        let names: Vec<&str> = change.apps.iter().chain(&change.removed).map(String::as_str).collect();
        screen.object(&json!({ "apiVersion": "drover/v1", "steps": planned.json["steps"] }), &names.join("\n"), || lines)?;
        return Ok(Exit::Ok);
    }
    lines.lines().for_each(|line| screen.notice(line));
    if !change.removed.is_empty() {
        context.confirm(&format!("This deletes {}", text::count(change.removed.len() as u64, "app")), options.yes)?;
    }
    let watch = Watch::open(context, &options.wait).await;
    let reply = client.send_if(routes::PutGroup::at(group).with("force", options.force), body, Some(&if_match)).await?;
    warn(screen, &reply.warnings());
    let text = |member: &str| reply.json[member].as_str().map(str::to_owned);
    finish(
        context,
        watch,
        Change {
            deployment: text("deploymentId"),
            version: text("version"),
            may_scale: body.get("scaleBy").is_some(),
            ..change
        },
        &options.wait,
    )
    .await
}

async fn delete(context: &CommandContext, id: &str, yes: bool, wait: &WaitArgs) -> Result<Exit, Failure> {
    let group = context.client.call(routes::GetGroup::at(id)).await?.json;
    if !apps_in(&group).is_empty() && id != "/" {
        return apps::delete_group(context, id, yes, wait).await;
    }
    let seen = format!("\"{}\"", text_of(&group, "version"));
    context.client.send_if(routes::DeleteGroup::at(id), &(), Some(&seen)).await?;
    let value = json!({ "apiVersion": "drover/v1", "outcome": "settled", "removed": [id] });
    context.screen.object(&value, id, || format!("{} {id}  gone\n", context.screen.out.dot(StatusDot::Off)))?;
    super::stack_parts::print_rest_of_group(context, id).await;
    Ok(Exit::Ok)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_history_names_what_has_changed() {
        let app = |id: &str, version: &str| json!({ "id": id, "version": version });
        let older = json!({ "id": "/s", "apps": [app("/s/a", "1"), app("/s/b", "1"), app("/s/c", "1")] });
        let newer = json!({
            "id": "/s", "dependencies": ["/x"], "apps": [app("/s/a", "1"), app("/s/b", "2")],
            "groups": [{ "id": "/s/g", "apps": [app("/s/g/d", "2")] }],
        });
        assert_eq!(differences(&older, &newer), "~/s/, ~/s/b, +/s/g/, +/s/g/d, -/s/c");
    }

    #[test]
    fn the_root_must_be_named() {
        let paths = ["shop/", "/", "", ".", "shop/.."].map(|name| path_of(name).ok());
        assert_eq!(paths, [Some("/shop".to_owned()), Some("/".to_owned()), None, None, None]);
    }
}
