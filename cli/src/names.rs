//! Resolves the names that users type.
//!
//! Commands that change something need the complete name (`exact_…`). Of a task's random part, the start is enough. Similar
//! names are only suggested: the one that was meant may have been deleted. Commands that only read accept a unique prefix, and
//! of apps a unique end of the path, such as `web` for `/shop/web`; they print the name that matched. If several match, the
//! error lists them.

use crate::client::calls::Reply;
use crate::client::{Client, own_code};
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use drover_api::drover::{Framework, Frameworks, JobDetail, Node, Role, Roles, Run, Task, code};
use drover_api::rehearsal_path::is_copy;
use drover_api::routes;
use drover_api::v2::envelope;
use serde_json::Value;

/// Matches that an error lists at most.
const CANDIDATES_MAX: usize = 12;

/// What can precede a colon to select the kind of a name.
const KINDS: [&str; 5] = ["app", "job", "task", "node", "framework"];

/// What a name refers to, for commands that accept several kinds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Target {
    /// An app, by its id.
    App(String),
    /// A job, by its name.
    Job(String),
    /// One run of a job.
    Run {
        /// The job.
        job: String,
        /// The run's id.
        run: String,
    },
    /// A task, by its id.
    Task(String),
    /// A node, by its name.
    Node(String),
    /// A framework, by its id.
    Framework(String),
}

/// Selects one of the existing names, as [`exact`], [`exact_task`] and [`choose`] do. `noun` is for messages, such as `app`.
type Choice = for<'a> fn(noun: &str, text: &str, names: &[&'a str]) -> Result<&'a str, Failure>;

/// The name that equals `text`.
fn exact<'a>(noun: &str, text: &str, names: &[&'a str]) -> Result<&'a str, Failure> {
    names.iter().copied().find(|name| *name == text).ok_or_else(|| not_found(noun, text, names))
}

/// The name that equals `text`, or the only one that starts with it, or the only path that ends with it.
fn choose<'a>(noun: &str, text: &str, names: &[&'a str]) -> Result<&'a str, Failure> {
    if names.contains(&text) {
        return exact(noun, text, names);
    }
    let select = |is_match: &dyn Fn(&str) -> bool| names.iter().copied().filter(|name| is_match(name)).collect::<Vec<_>>();
    let mut matching = select(&|name| name.starts_with(text));
    if matching.is_empty() {
        // Otherwise each rehearsal would make the short names of production ambiguous.
        matching = select(&|name| is_end_of_path(name, text) && !is_copy(name));
    }
    match matching.as_slice() {
        [one] => Ok(one),
        [] => Err(not_found(noun, text, names)),
        several => Err(ambiguous(text, several.iter().map(|name| format!("{noun} {name}")))),
    }
}

/// Whether a path ends with these segments, as `/shop/web` does with `web`.
fn is_end_of_path(name: &str, text: &str) -> bool {
    let text = text.trim_start_matches('/');
    let rest = name.strip_suffix(text).filter(|_| name.starts_with('/') && !text.is_empty());
    rest.is_some_and(|rest| rest.ends_with('/'))
}

fn not_found(noun: &str, text: &str, names: &[&str]) -> Failure {
    let failure = Failure::new(Exit::NotFound, format!("there is no {noun} {text:?}")).code(code::NOT_FOUND);
    let similar: Vec<&str> = names.iter().copied().filter(|name| is_similar(name, text)).take(CANDIDATES_MAX).collect();
    let failure = failure.remedy(format!("drover {noun}s list"));
    if similar.is_empty() { failure } else { failure.because(format!("did you mean {}?", similar.join(", "))) }
}

fn ambiguous(text: &str, candidates: impl Iterator<Item = String>) -> Failure {
    let candidates: Vec<String> = candidates.collect();
    let mut failure = Failure::new(Exit::NotFound, format!("{text:?} is ambiguous")).code(own_code::AMBIGUOUS);
    failure.because.extend(candidates.iter().take(CANDIDATES_MAX).cloned());
    if candidates.len() > CANDIDATES_MAX {
        failure = failure.because(format!("… and {} more", candidates.len() - CANDIDATES_MAX));
    }
    failure
}

/// Whether `name` contains `text`, or differs from it by one letter that is wrong, missing, added or swapped with the next.
fn is_similar(name: &str, text: &str) -> bool {
    let name = name.trim_start_matches('/').to_lowercase();
    let text = text.trim_start_matches('/').to_lowercase();
    if text.is_empty() {
        return false;
    }
    if name.contains(&text) {
        return true;
    }
    let (a, b): (Vec<char>, Vec<char>) = (name.chars().collect(), text.chars().collect());
    if a.len() < 3 {
        return false;
    }
    let same_start = a.iter().zip(&b).take_while(|(x, y)| x == y).count();
    let rest = |skip_a: usize, skip_b: usize| a.get(same_start + skip_a..) == b.get(same_start + skip_b..);
    let swapped = a.get(same_start) == b.get(same_start + 1) && a.get(same_start + 1) == b.get(same_start) && rest(2, 2);
    rest(1, 1) || rest(1, 0) || rest(0, 1) || swapped
}

fn app_ids<'a>(apps: &'a Reply<envelope::Apps<'_>>) -> Vec<&'a str> {
    apps.items("apps").iter().filter_map(|app| app["id"].as_str()).collect()
}

/// Prints the name that was selected, if the user typed only a part of it.
fn print_match(context: &CommandContext, noun: &str, text: &str, name: &str) {
    if name.trim_start_matches('/') != text.trim_matches('/') {
        context.screen.notice(&format!("{text}: {noun} {name}"));
    }
}

async fn find_app(client: &Client, text: &str, choice: Choice) -> Result<String, Failure> {
    let path = format!("/{}", text.trim_matches('/'));
    if path != "/" && client.find(routes::GetApp::at(&path)).await?.is_some_and(|found| found.json.get("app").is_some()) {
        return Ok(path);
    }
    let all = client.call(routes::GetApps::at().with("embed", "apps.pods")).await?;
    choice("app", &path, &app_ids(&all)).map(str::to_owned)
}

/// The node with this name or id. A reinstalled machine is in the list twice: then it is the one that `is_meant`.
pub(crate) fn exact_node<'a>(nodes: &'a [Node], text: &str, is_meant: impl Fn(&Node) -> bool) -> Result<&'a Node, Failure> {
    let named: Vec<&Node> = nodes.iter().filter(|node| node.id == text || node.name == text).collect();
    let meant: Vec<&Node> = named.iter().copied().filter(|node| is_meant(node)).collect();
    match (named.as_slice(), meant.as_slice()) {
        ([one], _) | (_, [one]) => Ok(one),
        ([], _) => Err(Failure::new(Exit::NotFound, format!("there is no node {text:?}"))
            .remedy("drover nodes list")
            .code(code::NOT_FOUND)),
        _ => {
            let ids: Vec<&str> = named.iter().map(|node| node.id.as_str()).collect();
            Err(Failure::new(Exit::Usage, format!("there are {} nodes {text:?}", named.len()))
                .because(format!("their ids are {}", ids.join(", ")))
                .remedy("the same command with an id"))
        }
    }
}

/// The path of a group, if the name ends with a slash: `/shop/`. Rejects `./`, which a shell may complete: it would match all apps.
pub(crate) fn group_of(name: &str) -> Result<Option<String>, Failure> {
    let Some(path) = name.strip_suffix('/').map(|path| path.trim_matches('/')).filter(|path| !path.is_empty()) else {
        return Ok(None);
    };
    if path.split('/').any(|segment| matches!(segment, "." | "..")) {
        return Err(Failure::new(Exit::Usage, format!("{name:?} is not a group"))
            .because("write the absolute path of the group, such as /shop/, without '.' and '..'")
            .remedy("drover apps list"));
    }
    Ok(Some(format!("/{path}")))
}

/// All apps in a group and its subgroups. Fails if there is none.
pub(crate) async fn apps_in(context: &CommandContext, group: &str) -> Result<Vec<Value>, Failure> {
    let apps = context.client.call(routes::GetAppsBelow::at(group)).await?.items("*").to_vec();
    if apps.is_empty() {
        return Err(Failure::new(Exit::NotFound, format!("there is no app in {group}")).remedy("drover apps list"));
    }
    Ok(apps)
}

/// The id of an app that a command changes: `/prod/web` or `prod/web`.
pub(crate) async fn exact_app(client: &Client, text: &str) -> Result<String, Failure> {
    find_app(client, text, exact).await
}

/// The id of an app that a command reads.
pub(crate) async fn app(context: &CommandContext, text: &str) -> Result<String, Failure> {
    let id = find_app(&context.client, text, choose).await?;
    print_match(context, "app", text, &id);
    Ok(id)
}

async fn find_job(client: &Client, text: &str, choice: Choice) -> Result<JobDetail, Failure> {
    if !text.is_empty()
        && !text.contains('/')
        && let Some(found) = client.find(routes::ShowJob::at(text)).await?
    {
        return found.decode();
    }
    let all = client.read(routes::ListJobs::at()).await?;
    let names: Vec<&str> = all.jobs.iter().map(|job| job.name.as_str()).collect();
    client.read(routes::ShowJob::at(choice("job", text, &names)?)).await
}

/// A job that a command changes or runs, with its runs.
pub(crate) async fn exact_job(client: &Client, text: &str) -> Result<JobDetail, Failure> {
    find_job(client, text, exact).await
}

/// A job that a command reads, with its runs.
pub(crate) async fn job(context: &CommandContext, text: &str) -> Result<JobDetail, Failure> {
    let detail = find_job(&context.client, text, choose).await?;
    print_match(context, "job", text, &detail.job.name);
    Ok(detail)
}

/// One run: `JOB@SLOT` with the slot in milliseconds, or the first digits of it; `JOB@last` for the newest.
async fn run(context: &CommandContext, text: &str) -> Result<(JobDetail, Run), Failure> {
    let (job_text, run_text) = text.split_once('@').unwrap_or((text, "last"));
    let detail = job(context, job_text).await?;
    if run_text == "last" {
        let newest = detail.runs.first().cloned().ok_or_else(|| {
            Failure::new(Exit::NotFound, format!("job {} has not run yet", detail.job.name))
                .remedy(format!("drover jobs run {}", detail.job.name))
                .code(code::NOT_FOUND)
        })?;
        return Ok((detail, newest));
    }
    let wanted = format!("{}@{run_text}", detail.job.name);
    let ids: Vec<&str> = detail.runs.iter().map(|run| run.id.as_str()).collect();
    let id = choose("run", &wanted, &ids)
        .map_err(|failure| failure.remedy(format!("drover jobs history {}", detail.job.name)))?
        .to_owned();
    print_match(context, "run", &wanted, &id);
    let run = detail.runs.iter().find(|run| run.id == id).cloned().expect("it is in the list");
    Ok((detail, run))
}

/// A task's id; also as tables show it (`web.0b1c2d3e`, `etl@1704103200000`), or with only the start of its random part.
fn exact_task<'a>(noun: &str, text: &str, ids: &[&'a str]) -> Result<&'a str, Failure> {
    let is_prefix = |id: &str| {
        // A job's task has no random part.
        let parts = id.rsplit_once('.').filter(|_| !id.starts_with("ct:"));
        let given = parts.and_then(|(prefix, random)| Some((text.strip_prefix(prefix)?.strip_prefix('.')?, random)));
        given.is_some_and(|(given, random)| !given.is_empty() && random.starts_with(given))
    };
    let matching: Vec<&str> = ids.iter().copied().filter(|id| short_task(id) == text || is_prefix(id)).collect();
    match matching.as_slice() {
        [one] if !ids.contains(&text) => Ok(one),
        [_, _, ..] if !ids.contains(&text) => Err(ambiguous(text, matching.iter().map(|id| format!("{noun} {id}")))),
        _ => exact(noun, text, ids),
    }
}

async fn find_task(client: &Client, text: &str, choice: Choice) -> Result<Task, Failure> {
    let all = client.read(routes::ListTasks::at()).await?;
    let ids: Vec<&str> = all.tasks.iter().map(|task| task.id.as_str()).collect();
    let id = choice("task", text, &ids)?.to_owned();
    Ok(all.tasks.into_iter().find(|task| task.id == id).expect("it is in the list"))
}

/// The app and the number in the name of an instance, as backups have it: `/shop/db:1`.
pub(crate) fn split_instance(text: &str) -> Option<(&str, u32)> {
    let (app, digits) = text.split_once(':').filter(|(app, _)| !app.is_empty() && !KINDS.contains(app))?;
    Some((app, digits.parse().ok().filter(|_| digits.bytes().all(|byte| byte.is_ascii_digit()))?))
}

/// The present task of the instance with this number. `app` is an id.
async fn instance(client: &Client, app: &str, number: u32) -> Result<Task, Failure> {
    choose_instance(client.read(routes::ListTasks::at().with("app", app)).await?.tasks, app, number)
}

/// While an instance is replaced, it is the task that stays.
fn choose_instance(mut tasks: Vec<Task>, app: &str, number: u32) -> Result<Task, Failure> {
    tasks.retain(|task| task.one_off.is_none());
    let has_numbers = tasks.is_empty() || tasks.iter().any(|task| task.instance.is_some());
    let numbered = tasks.into_iter().filter(|task| task.instance == Some(number));
    numbered.min_by_key(|task| (task.unreachable_since.is_some(), task.ending.is_some())).ok_or_else(|| {
        let failure = Failure::new(Exit::NotFound, format!("{app} has no task of an instance {number}")).code(code::NOT_FOUND);
        let failure = failure.remedy(format!("drover tasks list --app {app}"));
        if has_numbers { failure } else { failure.because("only instances with volumes of their own have numbers") }
    })
}

/// A task that a command kills.
pub(crate) async fn exact_task_of(client: &Client, text: &str) -> Result<Task, Failure> {
    if let Some((app, number)) = split_instance(text) {
        return instance(client, &exact_app(client, app).await?, number).await;
    }
    find_task(client, text, exact_task).await
}

/// A task that a command reads.
pub(crate) async fn task(context: &CommandContext, text: &str) -> Result<Task, Failure> {
    if let Some((name, number)) = split_instance(text) {
        return instance(&context.client, &app(context, name).await?, number).await;
    }
    let task =
        find_task(&context.client, text, |noun, text, ids| exact_task(noun, text, ids).or_else(|_| choose(noun, text, ids)));
    let task = task.await?;
    print_match(context, "task", text, &task.id);
    Ok(task)
}

/// A node, by name or id.
pub(crate) async fn node(context: &CommandContext, text: &str) -> Result<Node, Failure> {
    let all = context.client.read(routes::ListNodes::at()).await?;
    if let Some(by_id) = all.nodes.iter().find(|node| node.id == text) {
        return Ok(by_id.clone());
    }
    let names: Vec<&str> = all.nodes.iter().map(|node| node.name.as_str()).collect();
    let name = choose("node", text, &names)?.to_owned();
    print_match(context, "node", text, &name);
    Ok(all.nodes.into_iter().find(|node| node.name == name).expect("it is in the list"))
}

async fn find_framework(client: &Client, text: &str, choice: Choice) -> Result<Framework, Failure> {
    let Frameworks { frameworks, .. } = client.read(routes::ListFrameworks::at()).await?;
    let id = framework_id(&frameworks, text, choice)?.to_owned();
    Ok(frameworks.into_iter().find(|framework| framework.id == id).expect("it is in the list"))
}

/// The id of the framework with this id or name. Several frameworks may have the same name.
fn framework_id<'a>(frameworks: &'a [Framework], text: &str, choice: Choice) -> Result<&'a str, Failure> {
    let ids: Vec<&str> = frameworks.iter().map(|framework| framework.id.as_str()).collect();
    let named: Vec<&Framework> = frameworks.iter().filter(|framework| framework.name == text).collect();
    match named.as_slice() {
        [one] if !ids.contains(&text) => Ok(&one.id),
        [_, _, ..] if !ids.contains(&text) => Err(ambiguous(text, named.iter().map(|one| format!("framework {}", one.id)))),
        _ => choice("framework", text, &ids),
    }
}

/// A framework that a command changes, by id or name.
pub(crate) async fn exact_framework(client: &Client, text: &str) -> Result<Framework, Failure> {
    find_framework(client, text, exact).await
}

/// A framework that a command reads, by id or name.
pub(crate) async fn framework(context: &CommandContext, text: &str) -> Result<Framework, Failure> {
    let framework = find_framework(&context.client, text, choose).await?;
    print_match(context, "framework", text, &framework.id);
    Ok(framework)
}

async fn find_role(client: &Client, text: &str, choice: Choice) -> Result<Role, Failure> {
    let Roles { roles, .. } = client.read(routes::ListRoles::at()).await?;
    let names: Vec<&str> = roles.iter().map(|role| role.name.as_str()).collect();
    let name = choice("role", text, &names)?.to_owned();
    Ok(roles.into_iter().find(|role| role.name == name).expect("it is in the list"))
}

/// A role whose quota a command removes.
pub(crate) async fn exact_role(client: &Client, text: &str) -> Result<Role, Failure> {
    find_role(client, text, exact).await
}

/// A role that a command reads.
pub(crate) async fn role(context: &CommandContext, text: &str) -> Result<Role, Failure> {
    let role = find_role(&context.client, text, choose).await?;
    print_match(context, "role", text, &role.name);
    Ok(role)
}

/// The app, job, run, task, node or framework with this name. `app:`, `job:`, `task:`, `node:` or `framework:` before it selects the kind; `/…` is
/// an app, `JOB@RUN` a run.
pub(crate) async fn any(context: &CommandContext, text: &str) -> Result<Target, Failure> {
    let client = &context.client;
    match text.split_once(':') {
        Some(("app", rest)) => return app(context, rest).await.map(Target::App),
        Some(("job", rest)) => return job_or_run(context, rest).await,
        Some(("task", rest)) => return task(context, rest).await.map(|task| Target::Task(task.id)),
        Some(("node", rest)) => return node(context, rest).await.map(|node| Target::Node(node.name)),
        Some(("framework", rest)) => return framework(context, rest).await.map(|one| Target::Framework(one.id)),
        // A job's task: its journal remains when it has finished.
        Some(("ct", _)) if text.ends_with(':') => return Ok(Target::Task(text.to_owned())),
        Some(_) if split_instance(text).is_some() => return task(context, text).await.map(|task| Target::Task(task.id)),
        _ => {}
    }
    if text.starts_with('/') {
        return app(context, text).await.map(Target::App);
    }
    // A retry, as tables show it: `etl@1704103200000#1`.
    if task_of_retry(text).is_some() {
        return task(context, text).await.map(|task| Target::Task(task.id));
    }
    if text.contains('@') {
        return job_or_run(context, text).await;
    }
    let (apps, jobs, tasks, nodes, frameworks) = tokio::try_join!(
        client.call(routes::GetApps::at().with("embed", "apps.pods")),
        client.read(routes::ListJobs::at()),
        client.read(routes::ListTasks::at()),
        client.read(routes::ListNodes::at()),
        client.read(routes::ListFrameworks::at())
    )?;
    let mut known: Vec<(String, Target)> = Vec::new();
    known.extend(app_ids(&apps).into_iter().map(|id| (id.trim_start_matches('/').to_owned(), Target::App(id.to_owned()))));
    known.extend(jobs.jobs.into_iter().map(|job| (job.name.clone(), Target::Job(job.name))));
    known.extend(nodes.nodes.into_iter().map(|node| (node.name.clone(), Target::Node(node.name))));
    known.extend(tasks.tasks.into_iter().map(|task| (task.id.clone(), Target::Task(task.id))));
    known.extend(known_frameworks(&frameworks.frameworks));
    let target = choose_any(text, &known)?;
    if !known.iter().any(|(name, known)| name == text && *known == target) {
        context.screen.notice(&format!("{text}: {}", describe(&target)));
    }
    Ok(target)
}

/// Parameters of `/logs` for a complete name that the masters do not have any more: the journals may still contain it.
pub(crate) fn in_journals(text: &str) -> Vec<(&'static str, String)> {
    let app = |name: &str| ("app", format!("/{}", name.trim_matches('/')));
    let is_run = |name: &str| name.rsplit_once('@').is_some_and(|(_, slot)| slot.parse::<u64>().is_ok());
    if let Some(id) = task_of_retry(text) {
        return vec![("task", id)];
    }
    match text.split_once(':') {
        Some(("app", name)) => vec![app(name)],
        Some(("task", id)) => vec![("task", id.to_owned())],
        Some(("node", _)) => vec![],
        Some(("job", name)) if is_run(name) => vec![("run", name.to_owned())],
        Some(("job", name)) if !name.contains('@') => vec![("job", name.to_owned())],
        Some(_) => vec![],
        None if text.starts_with('/') => vec![app(text)],
        None if is_run(text) => vec![("run", text.to_owned())],
        None if text.contains('@') => vec![],
        None => vec![app(text), ("job", text.to_owned()), ("task", text.to_owned())],
    }
}

/// The ids of frameworks, and their names unless the id starts with it.
fn known_frameworks(frameworks: &[Framework]) -> Vec<(String, Target)> {
    let named = frameworks.iter().filter(|one| !one.id.starts_with(&one.name)).map(|one| (&one.name, one));
    let all = frameworks.iter().map(|one| (&one.id, one)).chain(named);
    all.map(|(name, one)| (name.clone(), Target::Framework(one.id.clone()))).collect()
}

fn choose_any(text: &str, known: &[(String, Target)]) -> Result<Target, Failure> {
    let exact: Vec<_> = known.iter().filter(|(name, _)| name == text).collect();
    let matching: Vec<_> = match exact.is_empty() {
        false => exact,
        true => {
            let all: Vec<_> = known.iter().filter(|(name, _)| name.starts_with(text)).collect();
            // `we` refers to app /web although its tasks `web.…` match as well.
            let without_tasks: Vec<_> = all.iter().copied().filter(|(_, target)| !matches!(target, Target::Task(_))).collect();
            let ends = || known.iter().filter(|(_, target)| matches!(target, Target::App(id) if is_end_of_path(id, text)));
            match (without_tasks.is_empty(), all.is_empty()) {
                (false, _) => without_tasks,
                (true, false) => all,
                (true, true) => ends().collect(),
            }
        }
    };
    match matching.as_slice() {
        [(_, one)] => Ok(one.clone()),
        [] => {
            let similar = known.iter().filter(|(name, _)| is_similar(name, text)).take(CANDIDATES_MAX);
            let similar: Vec<String> = similar.map(|(_, target)| describe(target)).collect();
            let failure = Failure::new(Exit::NotFound, format!("there is no app, job, task, node or framework {text:?}"))
                .code(code::NOT_FOUND)
                .remedy("drover apps list");
            Err(if similar.is_empty() { failure } else { failure.because(format!("did you mean {}?", similar.join(", "))) })
        }
        several => Err(ambiguous(text, several.iter().map(|(_, target)| describe(target)))
            .remedy(format!("name the kind: app:{text}, job:{text}, task:{text}, node:{text} or framework:{text}"))),
    }
}

fn describe(target: &Target) -> String {
    match target {
        Target::App(id) => format!("app {id}"),
        Target::Job(name) => format!("job {name}"),
        Target::Run { run, .. } => format!("run {run}"),
        Target::Task(id) => format!("task {id}"),
        Target::Node(name) => format!("node {name}"),
        Target::Framework(id) => format!("framework {id}"),
    }
}

async fn job_or_run(context: &CommandContext, text: &str) -> Result<Target, Failure> {
    if !text.contains('@') {
        return job(context, text).await.map(|detail| Target::Job(detail.job.name));
    }
    let (detail, run) = run(context, text).await?;
    Ok(Target::Run { job: detail.job.name, run: run.id })
}

/// A short form of a task's id, for tables: `prod_web.0b1c2d3e` for an app, `etl@1704103200000` for a job.
pub(crate) fn short_task(id: &str) -> String {
    let mut parts = id.split(':');
    if let (Some("ct"), Some(slot), Some(attempt), Some(job)) = (parts.next(), parts.next(), parts.next(), parts.next()) {
        return if attempt == "0" { format!("{job}@{slot}") } else { format!("{job}@{slot}#{attempt}") };
    }
    match id.rsplit_once('.') {
        Some((prefix, unique)) if unique.len() > 8 => format!("{prefix}.{}", unique.chars().take(8).collect::<String>()),
        _ => id.to_owned(),
    }
}

/// The id of the task that [`short_task`] shows as `etl@1704103200000#1`. `None` for other names: the short name of a first
/// attempt is that of its run.
fn task_of_retry(text: &str) -> Option<String> {
    let (run, attempt) = text.split_once('#')?;
    let (job, slot) = run.split_once('@')?;
    let are_numbers = slot.parse::<u64>().is_ok() && attempt.parse::<u32>().is_ok();
    are_numbers.then(|| format!("ct:{slot}:{attempt}:{job}:"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_instance_is_named_by_its_app_and_its_number() {
        assert_eq!(["/shop/db:1", "db:0"].map(split_instance), [Some(("/shop/db", 1)), Some(("db", 0))]);
        assert_eq!(["/db", "/db:+1", "/db:data:0", "node:7", ":1", "ct:1:0:etl:"].map(split_instance), [None; 6]);
        let task = |(id, instance, ending): (&str, u32, Option<&str>)| {
            let task = serde_json::json!({
                "id": id, "instance": instance, "ending": ending, "node": "n1", "state": "running", "reason": "normal", "unit": "u",
                "stagedAt": "2026-11-22T10:00:00.000Z",
            });
            serde_json::from_value::<Task>(task).unwrap()
        };
        let tasks = [("a", 0, None), ("b", 1, Some("replaced")), ("c", 1, None)].map(task);
        let chosen = [0, 1, 2].map(|number| choose_instance(tasks.to_vec(), "/db", number).ok().map(|task| task.id));
        assert_eq!(chosen.each_ref().map(Option::as_deref), [Some("a"), Some("c"), None]);
    }
    use serde_json::json;

    fn framework(id: &str, name: &str) -> Framework {
        let at = "2026-11-22T10:00:00.000Z";
        let framework = json!({"id": id, "name": name, "roles": [], "state": "connected", "since": at, "registeredAt": at});
        serde_json::from_value(framework).unwrap()
    }

    fn chosen(text: &str, names: &[&str]) -> Result<String, Failure> {
        choose("app", text, names).map(str::to_owned)
    }

    #[test]
    fn the_exact_name_has_precedence_and_a_prefix_must_be_unique() {
        let names = ["/web", "/web2", "/shop/api"];
        assert_eq!(chosen("/web", &names), Ok("/web".into()));
        assert_eq!(chosen("/sh", &names), Ok("/shop/api".into()));
        let failure = chosen("/we", &names).unwrap_err();
        assert_eq!((failure.exit, failure.because), (Exit::NotFound, vec!["app /web".to_owned(), "app /web2".to_owned()]));
        assert_eq!(chosen("/api", &names), Ok("/shop/api".into()));
        assert!(chosen("/pi", &names).is_err(), "only complete segments match");
        assert_eq!(chosen("/web", &["/a/web", "/b/web"]).unwrap_err().because.len(), 2);
    }

    #[test]
    fn a_change_needs_the_complete_name() {
        assert_eq!(exact("job", "backup", &["backup", "backup-restore"]), Ok("backup"));
        let failure = exact("job", "backup", &["backup-restore"]).unwrap_err();
        assert_eq!((failure.exit, failure.because), (Exit::NotFound, vec!["did you mean backup-restore?".to_owned()]));

        let ids = ["shop_web.0b1c2d3e-4f5a", "shop_web.0b77", "shop_web2.0b1c", "ct:1704103200000:1:etl:"];
        for (text, expect) in [
            ("shop_web.0b1c2d3e-4f5a", Some(ids[0])),
            ("shop_web.0b1", Some(ids[0])),
            ("shop_web.0b7", Some(ids[1])),
            ("shop_web2.0", Some(ids[2])),
            ("etl@1704103200000#1", Some(ids[3])),
            ("ct:1704103200000:1:etl:", Some(ids[3])),
            // Ambiguous, unknown, or without the random part.
            ("shop_web.0b", None),
            ("shop_web.1", None),
            ("shop_web2.", None),
            ("shop_web2", None),
            ("etl@1704", None),
            ("ct:1704103200000", None),
        ] {
            assert_eq!(exact_task("task", text, &ids).ok(), expect, "{text}");
        }
    }

    #[test]
    fn a_framework_is_found_by_its_id_or_its_unique_name() {
        let all = [framework("Spark-01", "Spark"), framework("Spark-02", "Spark"), framework("storm-03", "storm")];
        for (text, choice, expect) in [
            ("Spark-02", exact as Choice, Some("Spark-02")),
            ("storm", exact, Some("storm-03")),
            ("storm-0", choose, Some("storm-03")),
            ("storm-0", exact, None),
            ("Spark", choose, None),
        ] {
            assert_eq!(framework_id(&all, text, choice).ok(), expect, "{text}");
        }
        assert_eq!(framework_id(&all, "Spark", exact).unwrap_err().because.len(), 2);
    }

    #[test]
    fn similar_names_are_suggested() {
        let failure = chosen("/wbe", &["/web", "/shop/api"]).unwrap_err();
        assert_eq!(failure.because, ["did you mean /web?"]);
        assert!(chosen("/other", &["/web"]).unwrap_err().because.is_empty());
        for (name, text, expect) in [
            ("/web", "/wev", true),
            ("/web", "/wb", true),
            ("/web", "/webb", true),
            ("/web", "/bew", false),
            ("/shop/web", "web", true),
        ] {
            assert_eq!(is_similar(name, text), expect, "{name} {text}");
        }
    }

    #[test]
    fn a_name_of_two_kinds_is_ambiguous() {
        let known = [
            ("web".to_owned(), Target::App("/web".into())),
            ("web".to_owned(), Target::Job("web".into())),
            ("web.1".to_owned(), Target::Task("web.1".into())),
            ("etl".to_owned(), Target::Job("etl".into())),
            ("shop/api".to_owned(), Target::App("/shop/api".into())),
        ];
        assert_eq!(choose_any("api", &known), Ok(Target::App("/shop/api".into())));
        assert_eq!(choose_any("etl", &known), Ok(Target::Job("etl".into())));
        assert_eq!(choose_any("web.", &known), Ok(Target::Task("web.1".into())));
        assert_eq!(choose_any("web", &known).unwrap_err().because, ["app /web", "job web"]);
        assert_eq!(choose_any("we", &known[2..4]), Ok(Target::Task("web.1".into())));
        assert_eq!(choose_any("zzz", &known).unwrap_err().exit, Exit::NotFound);
    }

    #[test]
    fn a_framework_is_found_by_its_name_if_its_id_does_not_start_with_it() {
        let known = known_frameworks(&[framework("render-01", "render"), framework("7", "CI")]);
        assert_eq!(known.len(), 3);
        for (text, id) in [("render", "render-01"), ("CI", "7"), ("7", "7")] {
            assert_eq!(choose_any(text, &known), Ok(Target::Framework(id.into())), "{text}");
        }
    }

    #[test]
    fn the_number_of_suggestions_is_limited() {
        let known: Vec<_> = (0..100).map(|n| (format!("my-web-{n}"), Target::Job(format!("my-web-{n}")))).collect();
        let failure = choose_any("web", &known).unwrap_err();
        assert_eq!(failure.because.len(), 1);
        assert_eq!(failure.because[0].matches("job my-web-").count(), CANDIDATES_MAX, "{failure:?}");
    }

    #[test]
    fn task_ids_get_short() {
        assert_eq!(short_task("prod_web.0b1c2d3e-4f5a-6b7c-8d9e-0f1a2b3c4d5e"), "prod_web.0b1c2d3e");
        assert_eq!(short_task("ct:1704103200000:0:etl:"), "etl@1704103200000");
        assert_eq!(short_task("ct:1704103200000:2:etl:"), "etl@1704103200000#2");
        assert_eq!(short_task("x"), "x");
    }

    #[test]
    fn a_retry_is_found_by_its_short_name() {
        let id = "ct:1704103200000:2:etl:";
        assert_eq!(task_of_retry(&short_task(id)).as_deref(), Some(id));
        for text in ["etl@1704103200000", "etl@last#1", "etl@1704103200000#", "etl#1", "web.0b1c2d3e"] {
            assert_eq!(task_of_retry(text), None, "{text}");
        }
    }
}
