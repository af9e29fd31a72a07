//! `drover logs`: the journals of all nodes in one stream. The stream of a task or run ends with it, and prints its exit status.

use crate::client::{LineStream, own_code};
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::names::{self, Target, short_task};
use crate::screen::{Color, Format, Screen, Style};
use crate::text;
use crate::workloads::termination::{describe_task, exit_of};
use drover_api::drover::{LogEntry, LogItem, LogPosition, Time, code};
use drover_api::routes::{self, Call};
use jiff::tz::TimeZone;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Number of old lines without `-f`.
const LINES_DEFAULT: u64 = 100;
/// Number of old lines with `-f`.
const LINES_DEFAULT_FOLLOW: u64 = 10;
/// Timeout for the log lines that explain a failure. Just after an exit, the node first waits up to 3 s for journald.
const CAUSE_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay before a lost stream is opened again.
const REOPEN_DELAY: Duration = Duration::from_secs(1);
/// Attempts to open a lost stream again.
const REOPEN_TRIES_MAX: u32 = 60;
/// Maximum length of a line that is joined after journald has split it.
const JOINED_BYTES_MAX: usize = 16 << 20;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
A target is an app, the present task of an instance (/shop/db:1), a group (/shop/), a job, a run (JOB@SLOT, JOB@last), a task or a node; app:, job:, task: or node: before it selects the kind.
With -f the stream of a task or a run ends with it, and the exit code is that of its process.

Examples:
  drover logs -f /shop/web
  drover logs /shop/web --no-systemd -n 20
  drover logs etl@last -S yesterday
  drover logs /git --unit forgejo
  drover logs /shop/web /shop/api -n 50 -p warning")]
pub(crate) struct LogsArgs {
    /// Whose logs to show
    #[arg(required = true, value_name = "TARGET")]
    targets: Vec<String>,
    /// Continue with new lines
    #[arg(short, long)]
    follow: bool,
    /// Number of old lines, or `all` [default: 100, with -f 10]
    #[arg(short = 'n', long, value_name = "N", value_parser = parse_lines)]
    lines: Option<Lines>,
    /// Start at this time: -10min, yesterday, 10:30, 2026-11-22 10:30:00
    #[arg(short = 'S', long, value_name = "TIME", allow_hyphen_values = true)]
    since: Option<String>,
    /// Only lines with at least this priority: 0 to 7, or err, warning, info, …; printed lines are info, unless the app or job
    /// has SyslogLevelPrefix=yes in `unit` and they start with a prefix such as <4>
    #[arg(short, long, value_name = "PRIORITY", value_parser = parse_priority)]
    priority: Option<u8>,
    /// Only lines of this unit of a system, or of this entry of `init` or `sidecars`
    #[arg(short, long, value_name = "NAME")]
    unit: Option<String>,
    /// Leave out what systemd says about the units, such as their starts and stops; -n then counts the other lines
    #[arg(long)]
    no_systemd: bool,
    /// Only the output of the programs, without time, origin and messages of systemd
    #[arg(long)]
    raw: bool,
    /// Show complete task ids
    #[arg(long)]
    full: bool,
    /// Whether the caller reports how the task has terminated.
    #[arg(skip)]
    is_output_only: bool,
}

impl LogsArgs {
    fn is_programs_only(&self) -> bool {
        self.no_systemd || self.raw
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lines {
    All,
    Newest(u64),
}

fn parse_lines(text: &str) -> Result<Lines, String> {
    match text {
        "all" => Ok(Lines::All),
        number => number.parse().map(Lines::Newest).map_err(|_| "write a number or `all`".to_owned()),
    }
}

fn parse_priority(text: &str) -> Result<u8, String> {
    const NAMES: [&[&str]; 8] =
        [&["emerg"], &["alert"], &["crit"], &["err", "error"], &["warning", "warn"], &["notice"], &["info"], &["debug"]];
    let number = text.parse::<u8>().ok().filter(|number| *number < 8);
    let name = NAMES.iter().position(|names| names.contains(&text)).and_then(|at| u8::try_from(at).ok());
    number.or(name).ok_or_else(|| "write 0 to 7 or emerg, alert, crit, err, warning, notice, info, debug".to_owned())
}

/// `drover logs TARGET…`.
pub(crate) async fn run(context: &CommandContext, args: LogsArgs) -> Result<Exit, Failure> {
    if context.screen.format == Format::Name {
        return Err(Failure::new(Exit::Usage, "log lines have no names").remedy("drover logs TARGET -o jsonl"));
    }
    let since = match &args.since {
        None => None,
        Some(text) => {
            let at = text::parse_instant(text, &context.screen.now_zoned()).map_err(|why| Failure::new(Exit::Usage, why))?;
            Some(Time(at.as_microsecond()))
        }
    };
    let mut selection = Vec::new();
    let mut is_finite = true;
    let mut unknown = None;
    for target in &args.targets {
        if target.starts_with('/')
            && let Some(group) = names::group_of(target)?
        {
            for app in names::apps_in(context, &group).await? {
                let selected = ("app", app["id"].as_str().unwrap_or_default().to_owned());
                if !selection.contains(&selected) {
                    selection.push(selected);
                }
            }
            is_finite = false;
            continue;
        }
        let found = match names::any(context, target).await {
            // The journals may still contain it. Only for a single target without `-f`: there are no new lines, and with several targets an
            // unknown one must be reported.
            Err(failure) if failure.code.as_deref() == Some(code::NOT_FOUND) && !args.follow && args.targets.len() == 1 => {
                selection = names::in_journals(target);
                if selection.is_empty() {
                    return Err(failure);
                }
                unknown = Some(failure);
                break;
            }
            found => found?,
        };
        let (key, value) = match found {
            Target::App(id) => ("app", id),
            Target::Job(name) => ("job", name),
            Target::Run { run, .. } => ("run", run),
            Target::Task(id) => ("task", id),
            Target::Node(name) => ("node", name),
            Target::Framework(id) => {
                return Err(Failure::new(Exit::Usage, format!("framework {id} has no log here, but its tasks have"))
                    .remedy(format!("drover tasks list --framework {id}   # and then drover logs TASK")));
            }
        };
        is_finite &= matches!(key, "run" | "task");
        // `etl@last` and `etl@1704103200000` may be the same run.
        let selected = (key, value);
        if !selection.contains(&selected) {
            selection.push(selected);
        }
    }
    // `--since` shows all lines since then.
    let lines = args.lines.unwrap_or(match (since, args.follow) {
        (Some(_), _) => Lines::All,
        (None, true) => Lines::Newest(LINES_DEFAULT_FOLLOW),
        (None, false) => Lines::Newest(LINES_DEFAULT),
    });
    let tail = LogTail { context, args: &args, selection, is_finite, unknown };
    let interrupt = tokio::signal::ctrl_c();
    tokio::select! {
        outcome = tail.run(since, lines) => outcome,
        // Without a message: nothing continues in the background.
        _ = interrupt => Ok(Exit::Detached),
    }
}

/// Prints the whole output of a task, until it has terminated.
pub(crate) async fn follow_output(context: &CommandContext, task: &str) -> Result<(), Failure> {
    let targets = vec![task.to_owned()];
    let args = LogsArgs {
        targets,
        follow: true,
        lines: None,
        since: None,
        priority: None,
        unit: None,
        no_systemd: true,
        raw: true,
        full: false,
        is_output_only: true,
    };
    let tail = LogTail { context, args: &args, selection: vec![("task", task.to_owned())], is_finite: true, unknown: None };
    tail.run(None, Lines::All).await.map(drop)
}

/// Prints the last log lines of a task or a run that has failed with this `message`. The last lines of a system are those of its shutdown,
/// so it prints those of the unit that has failed.
pub(crate) async fn print_cause(context: &CommandContext, key: &str, value: &str, message: &str, lines: u64) {
    let all = routes::Logs::at().with(key, value).with("lines", lines);
    let mut cause = Vec::new();
    if let Some(unit) = drover_api::drover::failed_unit(message) {
        cause = read_lines(context, all.clone().with("unit", unit), context.screen.err, CAUSE_TIMEOUT).await;
    }
    if cause.is_empty() {
        cause = read_lines(context, all, context.screen.err, CAUSE_TIMEOUT).await;
    }
    cause.iter().for_each(|line| context.screen.notice(&format!("  {}", line.trim_end())));
}

/// The newest log lines of an app, job, run, task or node, for the output of other commands. After `timeout`, it returns the lines
/// received until then.
pub(crate) async fn newest(
    context: &CommandContext,
    key: &str,
    value: &str,
    lines: u64,
    style: Style,
    timeout: Duration,
) -> Vec<String> {
    read_lines(context, routes::Logs::at().with(key, value).with("lines", lines), style, timeout).await
}

async fn read_lines(
    context: &CommandContext,
    target: routes::Target<routes::Logs>,
    style: Style,
    timeout: Duration,
) -> Vec<String> {
    let mut newest = Vec::new();
    let read = async {
        let Ok(mut stream) = context.client.open_lines(target, &()).await else { return };
        while let Ok(Some(line)) = stream.next().await {
            if let Ok(LogItem::Entry(entry)) = LogItem::parse(&line) {
                newest.push(render(&entry, style, &context.screen.zone, false));
            }
        }
    };
    tokio::time::timeout(timeout, read).await.unwrap_or_default();
    newest
}

/// Reads the logs of the targets.
struct LogTail<'a> {
    context: &'a CommandContext,
    args: &'a LogsArgs,
    /// The kind and the name of each target.
    selection: Vec<(&'static str, String)>,
    /// Whether the stream ends by itself: all targets are tasks or runs.
    is_finite: bool,
    /// The failure for a target that the masters do not have, if the journals do not contain it either.
    unknown: Option<Failure>,
}

/// The state of the stream, over all its connections.
#[derive(Debug, Default)]
struct Progress {
    /// The last entry of each node. The next connection continues behind it.
    cursors: BTreeMap<String, String>,
    /// The time of the first entry. The next connection reads all entries since then from nodes without a cursor.
    first: Option<Time>,
    /// Nodes whose logs could not be read, with the reason.
    missing: BTreeMap<String, String>,
    /// First parts of lines that journald has split, by node, task and process.
    partial_lines: BTreeMap<(String, String, Option<u32>), Vec<u8>>,
    /// The tasks of the stream that have terminated.
    terminated: BTreeSet<String>,
    /// The exit code of the first process that failed, or 0.
    exit: Option<Exit>,
    /// Lost connections since the last entry.
    losses: u32,
    /// Output that is not written yet.
    out: String,
    /// The same with `--raw`.
    raw: Vec<u8>,
}

impl LogTail<'_> {
    async fn run(&self, since: Option<Time>, lines: Lines) -> Result<Exit, Failure> {
        let mut progress = Progress::default();
        let mut stream = self.open(since, lines, &progress).await?;
        loop {
            let lost = match self.read(&mut stream, &mut progress).await {
                Ok(()) => None,
                Err(failure) if failure.is_transient() => Some(failure),
                Err(failure) => return Err(failure),
            };
            if (self.is_finite && progress.terminated.len() >= self.selection.len())
                || (lost.is_none() && (self.is_finite || !self.args.follow))
            {
                break;
            }
            progress.losses += 1;
            if let Some(failure) = lost.clone().filter(|_| progress.losses > REOPEN_TRIES_MAX) {
                return Err(failure);
            }
            // The leader has changed, or the master has stopped. Continue after the last entry.
            let because = lost.map_or_else(|| "the master closed the stream".to_owned(), |failure| failure.error);
            self.context.screen.notice(&self.note(&format!("-- {because}; continuing --")));
            stream = self.reopen(since, lines, &mut progress).await?;
        }
        for line in std::mem::take(&mut progress.partial_lines).into_values() {
            self.context.screen.write(&[&line[..], b"\n"].concat())?;
        }
        if let Some(failure) = self.unknown.clone() {
            if progress.first.is_none() {
                let missing = progress.missing.iter().map(|(node, because)| format!("{node} was not read: {because}"));
                return Err(missing.fold(failure, Failure::because));
            }
            self.context.screen.notice(&self.note(&format!("-- {} does not exist any more --", self.args.targets[0])));
        }
        let is_result_unknown =
            !self.args.is_output_only && self.args.follow && self.is_finite && progress.terminated.len() < self.selection.len();
        match progress.exit {
            Some(exit) if exit != Exit::Ok || !is_result_unknown => Ok(exit),
            _ if progress.missing.is_empty() && is_result_unknown => {
                let because = "masters keep the results of a job's last runs, not those of every task";
                Err(Failure::new(Exit::Failed, "it has terminated, and its exit status is no longer available")
                    .because(because))
            }
            _ if progress.missing.is_empty() => Ok(Exit::Ok),
            _ => {
                let failure = Failure::new(Exit::Failed, "the output is incomplete: the logs of some nodes are missing");
                let missing = progress.missing.iter().map(|(node, because)| format!("{node}: {because}"));
                Err(missing.fold(failure, Failure::because).remedy("drover nodes list"))
            }
        }
    }

    async fn open(&self, since: Option<Time>, lines: Lines, progress: &Progress) -> Result<LineStream, Failure> {
        let client = &self.context.client;
        if progress.cursors.is_empty() {
            return client.open_lines(self.with_query(routes::Logs::at(), since, lines), &()).await;
        }
        let position = LogPosition { after: progress.cursors.clone() };
        client.open_lines(self.with_query(routes::ResumeLogs::at(), since, lines), &position).await
    }

    fn with_query<C: Call>(&self, target: routes::Target<C>, since: Option<Time>, lines: Lines) -> routes::Target<C> {
        let target = self.selection.iter().fold(target, |target, (key, value)| target.with(key, value));
        target
            .with_all("follow", self.args.follow.then_some(1))
            .with_all("lines", if let Lines::Newest(lines) = lines { Some(lines) } else { None })
            // The nodes count the newest lines, so they have to apply the filters.
            .with_all("priority", self.args.priority)
            .with_all("unit", self.args.unit.as_ref())
            .with_all("programs", self.args.is_programs_only().then_some(1))
            .with_all("since", since)
    }

    async fn reopen(&self, since: Option<Time>, lines: Lines, progress: &mut Progress) -> Result<LineStream, Failure> {
        progress.missing.clear();
        let (since, lines) = progress.first.map_or((since, lines), |first| (Some(first), Lines::All));
        let mut tries = 0;
        loop {
            tokio::time::sleep(REOPEN_DELAY).await;
            match self.open(since, lines, progress).await {
                Err(failure) if failure.is_transient() && tries < REOPEN_TRIES_MAX => tries += 1,
                other => return other,
            }
        }
    }

    async fn read(&self, stream: &mut LineStream, progress: &mut Progress) -> Result<(), Failure> {
        while let Some(line) = stream.next().await? {
            self.handle(&line, progress)?;
            // Lines that are received together are written together.
            while let Some(line) = stream.ready() {
                self.handle(&line, progress)?;
            }
            self.flush(progress)?;
        }
        Ok(())
    }

    fn handle(&self, line: &str, progress: &mut Progress) -> Result<(), Failure> {
        if line.is_empty() {
            return Ok(());
        }
        let screen = &self.context.screen;
        // Raw output only contains lines of the programs.
        let is_json = screen.is_for_programs() && !self.args.raw;
        let item = LogItem::parse(line).map_err(|error| {
            Failure::new(Exit::Failed, "a line of the stream is invalid")
                .because(line)
                .caused_by(&error)
                .code(own_code::INVALID_RESPONSE)
        })?;
        match item {
            LogItem::Entry(entry) => {
                progress.record(&entry);
                if self.args.priority.is_none_or(|priority| entry.priority <= priority) {
                    self.push(line, entry, progress);
                }
            }
            LogItem::Missing { missing } => {
                if is_json {
                    progress.out.push_str(line);
                    progress.out.push('\n');
                }
                // Write the previous lines first, so that the message is in the right place.
                self.flush(progress)?;
                screen.notice(&self.note(&format!("-- {}: {} --", missing.node, missing.because)));
                if let Some(cursor) = missing.cursor {
                    progress.cursors.insert(missing.node, cursor);
                } else if missing.at.is_none() {
                    progress.missing.insert(missing.node, missing.because);
                }
            }
            LogItem::Ended { ended } => {
                if is_json {
                    progress.out.push_str(line);
                    progress.out.push('\n');
                }
                self.flush(progress)?;
                if !self.args.is_output_only {
                    screen.notice(&self.note(&describe_task(&ended.task, ended.state, ended.exit, &ended.message)));
                }
                let code = exit_of(ended.state, ended.exit);
                // The first failure counts. Without `-f` the exit code is not that of the process.
                if self.args.follow && matches!(progress.exit, None | Some(Exit::Ok)) {
                    progress.exit = Some(code);
                }
                progress.terminated.insert(ended.task);
            }
        }
        Ok(())
    }

    fn push(&self, line: &str, entry: LogEntry, progress: &mut Progress) {
        let screen = &self.context.screen;
        match screen.format {
            _ if self.args.is_programs_only() && is_of_systemd(&entry) => {}
            _ if self.args.raw => progress.join(entry),
            Format::Json | Format::Jsonl | Format::Name => {
                progress.out.push_str(line);
                progress.out.push('\n');
            }
            Format::Table | Format::Wide | Format::Dot => {
                let full = self.args.full || screen.format == Format::Wide;
                progress.out.push_str(&render(&entry, screen.out, &screen.zone, full));
            }
        }
    }

    fn flush(&self, progress: &mut Progress) -> Result<(), Failure> {
        match std::mem::take(&mut progress.out) {
            _ if self.args.raw => self.context.screen.write(&std::mem::take(&mut progress.raw)),
            nothing if nothing.is_empty() => Ok(()),
            out => self.context.screen.print(&out),
        }
    }

    fn note(&self, text: &str) -> String {
        let screen: &Screen = &self.context.screen;
        screen.err.paint(Color::Grey, text)
    }
}

impl Progress {
    fn record(&mut self, entry: &LogEntry) {
        self.losses = 0;
        self.first.get_or_insert(entry.at);
        // The node responds again.
        self.missing.remove(&entry.node);
        let Some(cursor) = &entry.cursor else { return };
        match self.cursors.get_mut(&entry.node) {
            Some(known) => known.clone_from(cursor),
            None => _ = self.cursors.insert(entry.node.clone(), cursor.clone()),
        }
    }

    /// Adds the message of an entry, and joins lines that journald has split.
    fn join(&mut self, entry: LogEntry) {
        let bytes = entry.bytes.as_deref().unwrap_or(entry.message.as_bytes());
        let is_complete = self.partial_lines.is_empty() && !entry.continues;
        if is_complete {
            self.raw.extend_from_slice(bytes);
            self.raw.push(b'\n');
            return;
        }
        let key = (entry.node, entry.task, entry.pid);
        let mut line = self.partial_lines.remove(&key).unwrap_or_default();
        line.extend_from_slice(bytes);
        if entry.continues && line.len() < JOINED_BYTES_MAX {
            self.partial_lines.insert(key, line);
        } else {
            self.raw.extend(line);
            self.raw.push(b'\n');
        }
    }
}

/// Whether systemd wrote the entry. Newer versions also set a task's journal fields in their own messages about its unit.
fn is_of_systemd(entry: &LogEntry) -> bool {
    entry.pid == Some(1)
}

/// An entry as journalctl prints it: `Nov 22 10:51:02 n03 web.1[4711]: slow query 812ms`.
fn render(entry: &LogEntry, style: Style, zone: &TimeZone, full: bool) -> String {
    let task = match (is_of_systemd(entry), full) {
        (true, _) => "systemd".to_owned(),
        (false, true) => entry.task.clone(),
        (false, false) => short_task(&entry.task),
    };
    let unit = entry.unit.as_deref().map(|unit| unit.strip_suffix(".service").unwrap_or(unit));
    let task = match entry.sidecar.as_deref().or(unit).filter(|_| !is_of_systemd(entry)) {
        Some(name) => format!("{task}/{name}"),
        None => task,
    };
    let pid = entry.pid.map(|pid| format!("[{pid}]")).unwrap_or_default();
    let color = match entry.priority {
        0..=3 => Some(Color::Red),
        4 => Some(Color::Yellow),
        5 => Some(Color::Bold),
        6 => None,
        _ => Some(Color::Grey),
    };
    let paint = |line: &str| color.map_or_else(|| line.to_owned(), |color| style.paint(color, line));
    let head = format!("{} {} {task}{pid}: ", text::journal(entry.at, zone), entry.node);
    // Further lines of a message are indented, as in journalctl.
    let indent = " ".repeat(head.chars().count());
    let mut out = head;
    for (at, line) in entry.message.split('\n').enumerate() {
        if at > 0 {
            out.push_str(&indent);
        }
        out.push_str(&paint(line));
        out.push('\n');
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;

    fn entry(node: &str, us: i64, message: &str) -> LogEntry {
        LogEntry {
            at: Time(1_795_344_667_000_000 + us),
            node: node.into(),
            task: "shop_web.0b1c2d3e-4f5a".into(),
            app: Some("/shop/web".into()),
            job: None,
            run: None,
            priority: 6,
            pid: Some(4711),
            message: message.into(),
            bytes: None,
            continues: false,
            sidecar: None,
            unit: None,
            cursor: None,
        }
    }

    #[test]
    fn lines_look_like_the_journal() {
        assert_eq!(
            render(&entry("n03", 0, "slow query"), PLAIN, &TimeZone::UTC, false),
            "Nov 22 10:51:07 n03 shop_web.0b1c2d3e[4711]: slow query\n"
        );
        let two = render(&entry("n03", 0, "a\nb"), PLAIN, &TimeZone::UTC, true);
        assert_eq!(two, format!("Nov 22 10:51:07 n03 shop_web.0b1c2d3e-4f5a[4711]: a\n{}b\n", " ".repeat(50)));
    }

    #[test]
    fn messages_of_systemd_have_its_name() {
        let started = LogEntry { pid: Some(1), ..entry("n03", 0, "Started a.service.") };
        assert_eq!(render(&started, PLAIN, &TimeZone::UTC, false), "Nov 22 10:51:07 n03 systemd[1]: Started a.service.\n");
    }

    #[test]
    fn equal_lines_are_kept_and_split_lines_are_joined() {
        let mut progress = Progress::default();
        let split = |task: &str, message: &str| LogEntry { task: task.into(), continues: true, ..entry("n1", 0, message) };
        for line in [
            entry("n1", 0, "row"),
            entry("n1", 0, "row"),
            split("shop_web.0b1c2d3e-4f5a", "aaa"),
            split("other.1", "xxx"),
            entry("n1", 0, "bbb"),
            entry("n1", 0, "row"),
        ] {
            progress.join(line);
        }
        assert_eq!(progress.raw, b"row\nrow\naaabbb\nrow\n");
        assert_eq!(progress.partial_lines.into_values().collect::<Vec<_>>(), [b"xxx"]);
    }

    #[test]
    fn a_lost_stream_continues_after_the_last_entry_of_each_node() {
        let mut progress = Progress { missing: BTreeMap::from([("n1".into(), "away".into())]), ..Progress::default() };
        for (node, us, cursor) in [("n1", 5, "a"), ("n2", 9, "b"), ("n1", 7, "c")] {
            progress.record(&LogEntry { cursor: Some(cursor.into()), ..entry(node, us, "") });
        }
        assert_eq!(progress.cursors, BTreeMap::from([("n1".into(), "c".into()), ("n2".into(), "b".into())]));
        assert_eq!(progress.first, Some(entry("n1", 5, "").at));
        assert!(progress.missing.is_empty());
    }

    #[test]
    fn options_are_parsed() {
        assert_eq!(parse_lines("all"), Ok(Lines::All));
        assert_eq!(parse_lines("7"), Ok(Lines::Newest(7)));
        assert!(parse_lines("-1").is_err());
        assert_eq!(parse_priority("err"), Ok(3));
        assert_eq!(parse_priority("7"), Ok(7));
        assert!(parse_priority("8").is_err() && parse_priority("loud").is_err());
    }
}
