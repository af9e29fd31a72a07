//! `drover tasks`: the tasks that run, or may run on an unreachable node.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::names::{self, short_task};
use crate::screen::{Format, KeyValueList, Listing, StatusDot, Style, Table};
use crate::text;
use crate::workloads::top;
use drover_api::drover::{Task, TaskHealth, TaskState};
use drover_api::routes;
use drover_api::v2::envelope::TaskIds;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum TasksCommand {
    /// List the tasks that run, or may run on an unreachable node
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  drover tasks list --node n07
  drover tasks list --app /shop/web -o wide"
    )]
    List {
        /// Only instances of this app
        #[arg(long)]
        app: Option<String>,
        /// Only runs of this job
        #[arg(long)]
        job: Option<String>,
        /// Only of this framework
        #[arg(long)]
        framework: Option<String>,
        /// Only on this node
        #[arg(long)]
        node: Option<String>,
    },
    /// Show one task with its unit
    #[command(after_help = "\
Examples:
  drover tasks show shop_web.0b1c
  drover tasks show shop_web.0b1c -o json")]
    Show {
        /// Its id, or the start of it
        task: String,
    },
    /// Kill tasks. Those of apps are replaced; runs of jobs are not retried; a framework decides itself
    #[command(
        visible_alias = "kill",
        after_help = "\
Examples:
  drover tasks stop shop_web.0b1c
  drover tasks stop shop_web.0b1c --scale     and scale the app down by one"
    )]
    Stop {
        /// Their ids; the start of the random part is enough
        #[arg(required = true)]
        tasks: Vec<String>,
        /// Scale the app down instead of replacing the task
        #[arg(long)]
        scale: bool,
    },
}

/// `drover tasks …`.
pub(crate) async fn run(context: &CommandContext, command: TasksCommand) -> Result<Exit, Failure> {
    match command {
        TasksCommand::List { app, job, framework, node } => list(context, app, job, framework, node).await,
        TasksCommand::Show { task } => {
            let task = names::task(context, &task).await?;
            show(context, &task).map(|_| Exit::Ok)
        }
        TasksCommand::Stop { tasks, scale } => stop(context, &tasks, scale).await,
    }
}

async fn list(
    context: &CommandContext,
    app: Option<String>,
    job: Option<String>,
    framework: Option<String>,
    node: Option<String>,
) -> Result<Exit, Failure> {
    let mut target = routes::ListTasks::at();
    if let Some(app) = app {
        target = target.with("app", names::app(context, &app).await?);
    }
    if let Some(job) = job {
        target = target.with("job", names::job(context, &job).await?.job.name);
    }
    if let Some(framework) = framework {
        target = target.with("framework", names::framework(context, &framework).await?.id);
    }
    if let Some(node) = node {
        target = target.with("node", names::node(context, &node).await?.name);
    }
    let reply = context.client.call(target).await?;
    let tasks = reply.decode()?;
    let screen = &context.screen;
    let listing = Listing {
        kind: "tasks",
        names: tasks.tasks.iter().map(|task| task.id.clone()).collect(),
        table: table(&tasks.tasks, screen.format == Format::Wide, screen.now()),
        items: reply.items("tasks"),
        empty: "No tasks.",
    };
    screen.list(&listing)?;
    Ok(Exit::Ok)
}

/// The state, in the words of the web interface.
pub(crate) fn state_word(task: &Task) -> &'static str {
    if task.ending.is_some() && task.state != TaskState::Killing { "ending" } else { task.state.label() }
}

pub(crate) fn status_dot(task: &Task) -> StatusDot {
    match task.state {
        TaskState::Running if matches!(task.health, Some(TaskHealth::Failing | TaskHealth::Failed)) => StatusDot::Bad,
        TaskState::Running => StatusDot::Good,
        TaskState::Staging | TaskState::Starting | TaskState::Killing => StatusDot::Busy,
        TaskState::Finished | TaskState::Killed => StatusDot::Off,
        _ => StatusDot::Bad,
    }
}

fn owner(task: &Task) -> String {
    let framework = task.framework_name.as_ref().or(task.framework.as_ref());
    let owner = task.app.as_ref().or(task.run.as_ref()).or(task.job.as_ref()).or(framework).cloned().unwrap_or_default();
    match task.one_off.as_deref().or(task.is_executor.then_some("executor")) {
        None if let Some(number) = task.instance.filter(|_| task.app.is_some()) => format!("{owner}:{number}"),
        Some("requested") => format!("{owner} one-off"),
        Some(kind) => format!("{owner} {kind}"),
        None => owner,
    }
}

fn since(task: &Task, now: Timestamp) -> String {
    text::span(now.as_millisecond() - task.started_at.unwrap_or(task.staged_at).millis())
}

fn ports(task: &Task) -> String {
    task.ports.iter().map(u16::to_string).collect::<Vec<_>>().join(",")
}

/// The table of `tasks list`.
pub(crate) fn table(tasks: &[Task], wide: bool, now: Timestamp) -> Table {
    let mut headings = vec!["TASK", "OF", "NODE", "STATE", "SINCE", "PORTS"];
    let has_addresses = tasks.iter().any(|task| task.cluster_address.is_some());
    headings.extend(has_addresses.then_some("ADDRESS"));
    if wide {
        headings.extend(["CPU", "MEM", "UNIT", "INVOCATION", "MESSAGE"]);
    }
    let mut table = Table::new(&headings);
    for task in tasks {
        let id = if wide { task.id.clone() } else { short_task(&task.id) };
        let mut cells = vec![id, owner(task), task.node.clone(), state_word(task).to_owned(), since(task, now), ports(task)];
        cells.extend(has_addresses.then(|| task.cluster_address.clone().unwrap_or_default()));
        if wide {
            let message = if task.message.is_empty() { &task.status_text } else { &task.message };
            cells.extend(top::amounts(&task.usage.unwrap_or_default()));
            cells.extend([task.unit.clone(), task.invocation_id.clone().unwrap_or_default(), message.clone()]);
        }
        table.row(Some(status_dot(task)), cells);
    }
    table
}

/// Shows one task. Returns whether it is running.
pub(crate) fn show(context: &CommandContext, task: &Task) -> Result<bool, Failure> {
    let screen = &context.screen;
    let value = json!({"apiVersion": "drover/v1", "task": task});
    screen.object(&value, &task.id, || page(task, screen.out, &screen.zone, screen.now()))?;
    screen.hint(&format!("next: drover logs -f {}", task.id));
    Ok(task.state == TaskState::Running)
}

fn page(task: &Task, style: Style, zone: &TimeZone, now: Timestamp) -> String {
    let mut out = format!("{} {}  {}\n", style.dot(status_dot(task)), task.id, task.state.label());
    let when = |at| format!("{}; {}", text::instant(at, zone), text::relative(at, now));
    let mut list = KeyValueList::default();
    list.line("App", task.app.clone().unwrap_or_default());
    list.line("Instance", task.instance.filter(|_| task.app.is_some()).map(|number| number.to_string()).unwrap_or_default());
    list.line("One-off", task.one_off.clone().unwrap_or_default());
    list.line("Job", task.job.clone().unwrap_or_default());
    list.line(
        "Run",
        task.run.clone().map(|run| format!("{run}, attempt {}", task.attempt.unwrap_or(0) + 1)).unwrap_or_default(),
    );
    let framework = task.framework.as_ref().map(|id| match &task.framework_name {
        Some(name) => format!("{name} ({id})"),
        None => id.clone(),
    });
    list.line("Framework", framework.unwrap_or_default());
    list.line(if task.is_executor { "Executor" } else { "Framework task" }, task.framework_task.clone().unwrap_or_default());
    list.line("Runs in", task.executor.clone().unwrap_or_default());
    list.line("Node", task.node.clone());
    list.line("Unit", task.unit.clone());
    list.line("Invocation", task.invocation_id.clone().unwrap_or_default());
    list.line("Address", task.cluster_address.clone().unwrap_or_default());
    list.line("Ports", ports(task));
    list.line("Placed", when(task.staged_at));
    list.line("Running since", task.started_at.map(when).unwrap_or_default());
    list.line("Restarts", task.restarts.map(|count| count.to_string()).unwrap_or_default());
    list.line("Unreachable since", task.unreachable_since.map(when).unwrap_or_default());
    list.line("Ending", task.ending.clone().unwrap_or_default());
    list.line("Reason", if task.reason == "normal" { String::new() } else { task.reason.clone() });
    list.line("Message", task.message.clone());
    let cause = task.health_cause.as_ref().map(|cause| format!(": {cause}")).unwrap_or_default();
    list.line("Checks", task.health.map(|health| format!("{}{cause}", health.label())).unwrap_or_default());
    list.line("Status", task.status_text.clone());
    out.push_str(&list.render());
    out
}

async fn stop(context: &CommandContext, names: &[String], scale: bool) -> Result<Exit, Failure> {
    let mut tasks = Vec::new();
    for name in names {
        tasks.push(names::exact_task_of(&context.client, name).await?);
    }
    let (of_apps, others): (Vec<&Task>, Vec<&Task>) =
        tasks.iter().partition(|task| task.app.is_some() && task.one_off.is_none());
    if scale && let Some(task) = others.first() {
        let what = match (&task.one_off, &task.framework) {
            (Some(_), _) => "is a one-off task",
            (_, Some(_)) => "belongs to a framework",
            _ => "belongs to a job",
        };
        return Err(Failure::new(Exit::Usage, format!("{} {what}, and only apps can be scaled", task.id)));
    }
    if !of_apps.is_empty() {
        let ids = of_apps.iter().map(|task| task.id.clone()).collect();
        context.client.send(routes::KillTasks::at().with("scale", scale), &TaskIds { ids }).await?;
    }
    for task in others {
        context.client.call(routes::StopTask::at(&task.id)).await?;
    }
    let ids: Vec<Value> = tasks.iter().map(|task| json!(task.id)).collect();
    let value = json!({"apiVersion": "drover/v1", "outcome": "accepted", "tasks": ids});
    let lines =
        tasks.iter().map(|task| format!("{} {}  killing on {}\n", context.screen.out.dot(StatusDot::Busy), task.id, task.node));
    let names = tasks.iter().map(|task| task.id.as_str()).collect::<Vec<_>>().join("\n");
    context.screen.object(&value, &names, || lines.collect())?;
    Ok(Exit::Ok)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;

    fn tasks() -> Vec<Task> {
        serde_json::from_value(json!([
            {"id": "shop_web.0b1c2d3e-4f5a-6b7c", "app": "/shop/web", "node": "n1", "state": "running", "reason": "normal", "unit": "drover-shop_web.0b1c2d3e-4f5a-6b7c.service",
             "invocationId": "00ff", "ports": [31000, 31001], "stagedAt": "2026-11-22T10:00:00.000Z", "startedAt": "2026-11-22T10:00:01.000Z"},
            {"id": "ct:1795341600000:1:etl:", "job": "etl", "run": "etl@1795341600000", "attempt": 1, "node": "n2", "state": "unreachable", "reason": "agent-unreachable", "unit": "u",
             "message": "n2 is silent", "stagedAt": "2026-11-22T10:00:00.000Z", "unreachableSince": "2026-11-22T10:20:00.000Z"},
            {"id": "old.1", "app": "/old", "node": "n1", "state": "running", "reason": "normal", "unit": "u", "ending": "scaled down", "statusText": "3 visitors", "stagedAt": "2026-11-22T10:00:00.000Z"},
        ]))
        .unwrap()
    }

    #[test]
    fn a_task_of_a_framework_is_shown_with_its_name() {
        let task: Task = serde_json::from_value(json!({
            "id": "stage-1.0b1c2d3e-4f5a", "framework": "spark-0f8f", "frameworkName": "Spark", "frameworkTask": "stage-1", "node": "n1",
            "state": "running", "reason": "normal", "unit": "u", "stagedAt": "2026-11-22T10:00:00.000Z",
        }))
        .unwrap();
        assert_eq!(owner(&task), "Spark");
        let page = page(&task, PLAIN, &TimeZone::UTC, Timestamp::UNIX_EPOCH);
        assert!(page.contains("Framework: Spark (spark-0f8f)\n") && page.contains("Framework task: stage-1\n"), "{page}");
        let executor = Task { is_executor: true, ..task.clone() };
        assert_eq!(owner(&executor), "Spark executor");
        let migration = Task { app: Some("/web".into()), one_off: Some("before-deploy".into()), ..task.clone() };
        assert_eq!(owner(&migration), "/web before-deploy");
        assert_eq!(owner(&Task { app: Some("/db".into()), instance: Some(1), ..task.clone() }), "/db:1");
        assert_eq!(owner(&Task { framework_name: None, ..task }), "spark-0f8f", "the framework was removed");
    }

    #[test]
    fn a_task_on_the_cluster_network_is_shown_with_its_address() {
        let mut tasks = tasks();
        tasks[0].cluster_address = Some("10.208.0.3".into());
        assert!(page(&tasks[0], PLAIN, &TimeZone::UTC, Timestamp::UNIX_EPOCH).contains("Address: 10.208.0.3\n"));
        let list = table(&tasks, false, Timestamp::UNIX_EPOCH).render(PLAIN, true);
        assert!(list.contains("ADDRESS\n") && list.contains("31000,31001  10.208.0.3\n"), "{list}");
    }

    #[test]
    fn the_list_shows_the_node_of_each_task() {
        let now: Timestamp = "2026-11-22T10:30:01Z".parse().unwrap();
        assert_eq!(
            table(&tasks(), false, now).render(PLAIN, true),
            "  TASK                 OF                 NODE  STATE        SINCE     PORTS
● shop_web.0b1c2d3e    /shop/web          n1    running      30min     31000,31001
× etl@1795341600000#1  etl@1795341600000  n2    unreachable  30min 1s  –
● old.1                /old               n1    ending       30min 1s  –
"
        );
        assert_eq!(
            page(&tasks()[1], PLAIN, &TimeZone::UTC, now),
            "\
× ct:1795341600000:1:etl:  unreachable
                Job: etl
                Run: etl@1795341600000, attempt 2
               Node: n2
               Unit: u
             Placed: Sun 2026-11-22 10:00:00 UTC; 30min ago
  Unreachable since: Sun 2026-11-22 10:20:00 UTC; 10min ago
             Reason: agent-unreachable
            Message: n2 is silent
"
        );
        assert!(page(&tasks()[2], PLAIN, &TimeZone::UTC, now).ends_with("Status: 3 visitors\n"));
    }
}
