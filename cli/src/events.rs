//! `drover events`: the events of the cluster. A master has the latest ones in memory, and the changes by principals on its disk.

use crate::client::{EventStream, own_code};
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::names::{self, short_task};
use crate::screen::{Color, Format, Style};
use crate::stream::SseEvent;
use crate::text;
use drover_api::drover::{ChangeKind, Event, EventType, HISTORY_LIMIT_MAX, RecordedChange, Time};
use drover_api::members::near;
use drover_api::routes;
use jiff::tz::TimeZone;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// Delay before a lost stream is opened again.
const REOPEN_DELAY: Duration = Duration::from_secs(1);
/// Masters that do not support `follow=0` keep the stream open. After this time without an event, all old events have been received.
const IDLE_TIMEOUT: Duration = Duration::from_secs(2);
/// Attempts to open a lost stream again.
const REOPEN_TRIES_MAX: u32 = 60;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Types: app, deployment, task, health, job, run, owner, framework, node, cordon, master, version; or a complete one, such as task-changed.
With --since, --app or --job it also shows who has changed what, as far back as the history goes.

Examples:
  drover events                       the events that the master still has
  drover events --app web -n 20       the last 20 about one app
  drover events --since -7d --job etl who has changed or started a job in the last week
  drover events --since -1h -f        those of the last hour, and new ones
  drover events -f --type task,node   new events only")]
pub(crate) struct EventsArgs {
    /// Continue with new events
    #[arg(short, long)]
    follow: bool,
    /// Start after the event with this index
    #[arg(long, value_name = "INDEX")]
    after: Option<u64>,
    /// Only these types
    #[arg(long = "type", value_name = "TYPE[,TYPE…]", value_delimiter = ',', value_parser = parse_type)]
    types: Vec<String>,
    /// Only the last N of the old events
    #[arg(short = 'n', long, value_name = "N")]
    lines: Option<usize>,
    /// Start at this time: -10min, yesterday, 10:30, 2026-11-22 10:30:00
    #[arg(short = 'S', long, value_name = "TIME", allow_hyphen_values = true)]
    since: Option<String>,
    /// Only events about this app, its instances and its deployments
    #[arg(long)]
    app: Option<String>,
    /// Only events about this job and its runs
    #[arg(long, conflicts_with = "app")]
    job: Option<String>,
}

/// How `deployment-failed` is shown if the deployment was replaced, reverted or cancelled.
const CANCELLED: &str = "deployment-cancelled";

/// Selects events, and prints them.
struct EventPrinter<'a> {
    context: &'a CommandContext,
    args: &'a EventsArgs,
    since: Option<Time>,
    app: Option<String>,
    job: Option<String>,
    /// The recorded changes that have not been printed yet, oldest first.
    changes: VecDeque<RecordedChange>,
    /// The failure for an app or a job that does not exist, until an event shows that it did.
    unknown: Option<Failure>,
    /// With `-n`, the last lines while old events are read.
    last: Option<VecDeque<String>>,
    /// Id of the last event that was read.
    after: Option<String>,
    /// The events after that id that have been printed: recorded changes, or the start of an entry, whose last event has the id.
    printed: VecDeque<Event>,
    /// Those of them that the current stream has yet to send again.
    repeated: VecDeque<Event>,
    /// The deployments in progress that are known to include the app.
    deployments: BTreeSet<String>,
}

/// `drover events`.
pub(crate) async fn run(context: &CommandContext, args: EventsArgs) -> Result<Exit, Failure> {
    if context.screen.format == Format::Name {
        return Err(Failure::new(Exit::Usage, "events have no names").remedy("drover events -o jsonl"));
    }
    let interrupt = tokio::signal::ctrl_c();
    tokio::select! {
        outcome = follow(context, &args) => outcome,
        // Without a message: nothing continues in the background.
        _ = interrupt => Ok(Exit::Detached),
    }
}

async fn follow(context: &CommandContext, args: &EventsArgs) -> Result<Exit, Failure> {
    let since = args.since.as_ref().map(|text| text::parse_instant(text, &context.screen.now_zoned())).transpose();
    let since = since.map_err(|why| Failure::new(Exit::Usage, why))?.map(|at| Time(at.as_microsecond()));
    let (found, as_written) = match (&args.app, &args.job) {
        (Some(name), _) => (names::app(context, name).await.map(Some), format!("/{}", name.trim_matches('/'))),
        (None, Some(name)) => (names::job(context, name).await.map(|detail| Some(detail.job.name)), name.clone()),
        (None, None) => (Ok(None), String::new()),
    };
    let (name, unknown) = match found {
        Err(failure) if failure.exit == Exit::NotFound => (Some(as_written), Some(failure)),
        found => (found?, None),
    };
    let (app, job) = if args.app.is_some() { (name, None) } else { (None, name) };
    let after = args.after.map(|index| index.to_string());
    let mut printer = EventPrinter {
        context,
        args,
        since,
        app,
        job,
        changes: VecDeque::new(),
        unknown,
        last: None,
        after,
        printed: VecDeque::new(),
        repeated: VecDeque::new(),
        deployments: BTreeSet::new(),
    };
    if !args.follow || args.lines.is_some() || since.is_some() {
        printer.print_old().await?;
    }
    match printer.unknown.take() {
        Some(failure) => Err(failure),
        None if args.follow => printer.print_new().await,
        None => Ok(Exit::Ok),
    }
}

impl EventPrinter<'_> {
    /// Prints the events that the master has.
    async fn print_old(&mut self) -> Result<(), Failure> {
        self.read_changes().await?;
        let after = self.after.get_or_insert_with(|| "0".to_owned());
        let mut stream = self.context.client.open_events(routes::Events::at().with("follow", 0), Some(after)).await?;
        self.last = self.args.lines.map(|_| VecDeque::new());
        while let Some(raw) = tokio::time::timeout(IDLE_TIMEOUT, stream.next()).await.unwrap_or(Ok(None))? {
            self.print(raw)?;
        }
        self.print_changes_before(u64::MAX)?;
        self.last.take().into_iter().flatten().try_for_each(|line| self.context.screen.print(&line))
    }

    /// Reads the recorded changes, if the arguments select some.
    async fn read_changes(&mut self) -> Result<(), Failure> {
        if self.since.is_none() && self.app.is_none() && self.job.is_none() {
            return Ok(());
        }
        let CommandContext { client, screen, .. } = self.context;
        let (mut changes, mut before) = (Vec::new(), None);
        loop {
            let target = routes::ListChanges::at().with("limit", HISTORY_LIMIT_MAX).with_all("before", before.take());
            let target = target.with_all("since", self.since).with_all("app", &self.app).with_all("job", &self.job);
            let page = client.read(target).await?;
            if let Some(until) = page.incomplete_until.filter(|_| changes.is_empty()) {
                screen.notice(&format!("-- changes before {} may be missing --", text::instant(until, &screen.zone)));
            }
            changes.extend(page.changes.into_iter().filter(|change| Some(change.event.index) > self.args.after));
            before = page.next;
            if before.is_none() {
                break;
            }
        }
        // The order of the log, also if the clock was set.
        changes.reverse();
        changes.sort_by_key(|change| change.event.index);
        self.changes = changes.into();
        Ok(())
    }

    /// Prints the recorded changes whose events the master no longer has in memory.
    fn print_changes_before(&mut self, index: u64) -> Result<(), Failure> {
        while let Some(change) = self.changes.pop_front_if(|change| change.event.index < index) {
            self.printed.push_back(change.event.clone());
            self.print_change(change)?;
        }
        Ok(())
    }

    fn print_change(&mut self, change: RecordedChange) -> Result<(), Failure> {
        let json = serde_json::to_string(&change).expect("a change is plain data");
        let event = Event { message: describe(&change), ..change.event };
        self.print_event(&event, event.kind.label(), &json)
    }

    /// Prints events until an error occurs that does not pass.
    async fn print_new(&mut self) -> Result<Exit, Failure> {
        let screen = &self.context.screen;
        let mut stream = self.resume().await?;
        loop {
            match stream.next().await {
                Ok(Some(raw)) => {
                    self.print(raw)?;
                    continue;
                }
                Ok(None) => screen.notice("-- the master closed the stream; continuing --"),
                Err(failure) if failure.is_transient() => screen.notice(&format!("-- {}; continuing --", failure.error)),
                Err(failure) => return Err(failure),
            }
            let mut tries = 0;
            stream = loop {
                tokio::time::sleep(REOPEN_DELAY).await;
                match self.resume().await {
                    Err(failure) if failure.is_transient() && tries < REOPEN_TRIES_MAX => tries += 1,
                    other => break other?,
                }
            };
        }
    }

    async fn resume(&mut self) -> Result<EventStream, Failure> {
        self.repeated.clone_from(&self.printed);
        self.context.client.open_events(routes::Events::at(), self.after.as_deref()).await
    }

    fn print(&mut self, raw: SseEvent) -> Result<(), Failure> {
        let screen = &self.context.screen;
        if raw.name == "resync" {
            let index = |id: &Option<String>| id.as_ref().and_then(|id| id.parse::<u64>().ok());
            let note = match (index(&self.after), index(&raw.id)) {
                (Some(after), Some(newest)) if after > newest => {
                    format!("-- this cluster has no event {after} yet; showing all events --")
                }
                _ if !self.changes.is_empty() => "-- of older events, only the changes are available --".to_owned(),
                _ => "-- older events are not available any more --".to_owned(),
            };
            screen.notice(&screen.err.paint(Color::Yellow, &note));
            self.after = raw.id.or(self.after.take());
            return Ok(());
        }
        let event: Event = serde_json::from_str(&raw.data).map_err(|error| {
            Failure::new(Exit::Failed, "an event is invalid")
                .because(&raw.data)
                .caused_by(&error)
                .code(own_code::INVALID_RESPONSE)
        })?;
        self.print_changes_before(event.index)?;
        let index = event.index;
        if let Some(at) = self.repeated.iter().position(|other| *other == event) {
            self.repeated.remove(at);
        } else {
            // The changes of one entry are listed by their times, which may differ from the order of their events.
            let mut of_entry = self.changes.iter().take_while(|change| change.event.index == index);
            match of_entry.position(|change| change.event == event).and_then(|at| self.changes.remove(at)) {
                Some(change) => self.print_change(change)?,
                None => self.print_event(&event, &raw.name, &raw.data)?,
            }
            self.printed.push_back(event);
        }
        // Set after the event is printed, so that a new connection continues behind it.
        if raw.id.is_some() {
            self.after = raw.id;
            self.printed.retain(|other| other.index > index);
            self.repeated.retain(|other| other.index > index);
        }
        Ok(())
    }

    fn print_event(&mut self, event: &Event, name: &str, json: &str) -> Result<(), Failure> {
        let screen = &self.context.screen;
        let is_selected = self.app.as_ref().is_none_or(|app| is_about(event, app, &mut self.deployments))
            && (self.job.is_none() || event.job == self.job);
        self.unknown.take_if(|_| is_selected);
        if !is_selected || self.since.is_some_and(|since| event.at < since) || !is_wanted(&self.args.types, event.kind, name) {
            return Ok(());
        }
        let line = match screen.format {
            Format::Json | Format::Jsonl | Format::Name => format!("{json}\n"),
            Format::Table | Format::Wide | Format::Dot => render(event, name, screen.out, &screen.zone),
        };
        let (Some(last), Some(count)) = (&mut self.last, self.args.lines) else { return screen.print(&line) };
        last.push_back(line);
        last.drain(..last.len().saturating_sub(count));
        Ok(())
    }
}

/// The message of a change's event, and what has changed: `version …, 3 instances wanted; changed env/MODE, instances from 2 to 3`.
fn describe(change: &RecordedChange) -> String {
    let field = |path: &String| match (path.as_str(), change.instances_from, change.instances_to) {
        ("/instances", Some(from), Some(to)) => format!("instances from {from} to {to}"),
        _ => path.trim_start_matches('/').to_owned(),
    };
    let what = match change.change {
        Some(ChangeKind::Create) => "created".to_owned(),
        _ if change.fields.is_empty() => String::new(),
        _ => format!("changed {}", change.fields.iter().map(field).collect::<Vec<_>>().join(", ")),
    };
    [change.event.message.as_str(), what.as_str()].into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("; ")
}

/// Masters of 0.2.0 do not name the apps of a deployment that has failed. So the app's deployments are kept in `known`.
fn is_about(event: &Event, app: &str, known: &mut BTreeSet<String>) -> bool {
    let (None, Some(deployment)) = (&event.app, &event.deployment) else { return event.app.as_deref() == Some(app) };
    let mut complete = event.clone();
    drover_api::earlier_releases::add_apps(&mut complete);
    let is_about = known.remove(deployment) || complete.apps.iter().any(|listed| listed == app);
    if is_about && !matches!(event.kind, EventType::DeploymentSucceeded | EventType::DeploymentFailed) {
        known.insert(deployment.clone());
    }
    is_about
}

/// Accepts what selects at least one type.
fn parse_type(text: &str) -> Result<String, String> {
    let wanted = if text == CANCELLED { EventType::DeploymentFailed.label() } else { text }.to_owned();
    if EventType::ALL.into_iter().any(|kind| is_wanted(std::slice::from_ref(&wanted), kind, "")) {
        return Ok(wanted);
    }
    let types = EventType::ALL.map(EventType::label);
    let subjects = types.into_iter().filter_map(|name| name.split('-').next());
    Err(match near(text, subjects.chain(types).filter(|name| name.contains('-') == text.contains('-'))) {
        Some(near) => format!("no event has this type; did you mean '{near}'?"),
        None => format!("no event has this type; the types are {}", types.join(", ")),
    })
}

/// Whether an event is selected by its type, such as `task-changed`, or by the first part of it, `task`.
fn is_wanted(types: &[String], kind: EventType, name: &str) -> bool {
    let type_name = if kind == EventType::Unknown { name } else { kind.label() };
    let subject = type_name.split('-').next().unwrap_or(type_name);
    types.is_empty() || types.iter().any(|wanted| wanted == type_name || wanted.trim_end_matches('s') == subject)
}

/// `Nov 22 10:51:07 task /shop/web shop_web.0b1c2d3e n07 failed: exit 1  (88123)`.
fn render(event: &Event, name: &str, style: Style, zone: &TimeZone) -> String {
    let type_name = match event.kind {
        EventType::Unknown => name,
        EventType::DeploymentFailed if event.state.as_deref() != Some("failed") => CANCELLED,
        kind => kind.label(),
    };
    let mut parts = vec![text::journal(event.at, zone), style.paint(Color::Bold, type_name)];
    let subject =
        [&event.app, &event.run, &event.job, &event.framework, &event.secret, &event.notifier].into_iter().flatten().next();
    parts.extend(subject.cloned());
    // The task of a run's first attempt has the same short name as the run.
    let task = event.task.as_ref().map(|task| short_task(task));
    parts.extend(task.filter(|task| event.run.as_ref() != Some(task)));
    parts.extend(event.node.clone());
    parts.extend(event.deployment.as_ref().map(|id| format!("deployment {}", id.chars().take(8).collect::<String>())));
    if let Some(state) = event.state.as_ref().filter(|_| type_name != CANCELLED) {
        let color = match state.as_str() {
            "finished" if event.app.is_some() => Color::Yellow,
            "running" | "up" | "finished" => Color::Green,
            "failed" | "error" | "lost" | "unreachable" | "gone" | "gone-by-operator" => Color::Red,
            _ => Color::Yellow,
        };
        parts.push(style.paint(color, state));
    }
    let details = event.command.as_ref().unwrap_or(&event.message);
    let has_message = subject.is_none_or(|subject| subject != details) && !details.is_empty();
    let message = if has_message { format!(": {}", text::hanging(details, 4)) } else { String::new() };
    let by = event.by.as_ref().map(|by| format!(", {by}")).unwrap_or_default();
    format!("{}{message}  {}\n", parts.join(" "), style.paint(Color::Grey, &format!("({}{by})", event.index)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;
    use serde_json::json;

    #[test]
    fn an_event_is_a_line() {
        let event: Event = serde_json::from_value(json!({
            "apiVersion": "drover/v1", "index": 88123, "at": "2026-11-22T10:51:07.000Z", "type": "task-changed",
            "app": "/shop/web", "task": "shop_web.0b1c2d3e-4f5a", "node": "n07", "state": "failed", "message": "exit 1",
        }))
        .unwrap();
        assert_eq!(
            render(&event, "", PLAIN, &TimeZone::UTC),
            "Nov 22 10:51:07 task-changed /shop/web shop_web.0b1c2d3e n07 failed: exit 1  (88123)\n"
        );
        let later: Event = serde_json::from_value(
            json!({"apiVersion": "drover/v1", "index": 1, "at": "2026-11-22T10:51:07.000Z", "type": "quota-changed"}),
        )
        .unwrap();
        assert_eq!(render(&later, "quota-changed", PLAIN, &TimeZone::UTC), "Nov 22 10:51:07 quota-changed  (1)\n");
    }

    #[test]
    fn types_are_selected_by_name_or_subject() {
        let wanted = |types: &[&str], kind| {
            is_wanted(&types.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>(), kind, "quota-changed")
        };
        assert!(wanted(&[], EventType::TaskChanged));
        assert!(wanted(&["tasks"], EventType::TaskChanged));
        assert!(wanted(&["node", "task-changed"], EventType::TaskChanged));
        assert!(!wanted(&["task-ended", "deployment"], EventType::TaskChanged));
        assert!(wanted(&["quota"], EventType::Unknown));
    }

    #[test]
    fn a_type_that_selects_nothing_is_rejected() {
        for (text, hint) in
            [("taks", "'task'?"), ("run-failed", "'run-changed'?"), ("nonsense", "app-changed, "), ("", "app-changed, ")]
        {
            let error = parse_type(text).unwrap_err();
            assert!(error.contains(hint), "{text}: {error}");
        }
        assert_eq!(["nodes", CANCELLED].map(|text| parse_type(text).unwrap()), ["nodes", "deployment-failed"]);
    }
}
