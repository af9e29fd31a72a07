//! `drover rehearsals`: the rehearsals with their reports. [`crate::definitions`] has the commands that perform one.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::screen::{KeyValueList, Listing, Screen, StatusDot, Style, Table};
use crate::text;
use drover_api::drover::{RefusedTarget, Rehearsal, RehearsalAction, RehearsalStep, RehearsedApp, code};
use drover_api::routes;
use itertools::Itertools;

/// Apps in one line at most.
const APPS_LISTED: usize = 3;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum RehearsalsCommand {
    /// List the rehearsals that have not ended, and the last that have
    #[command(
        visible_alias = "ls",
        after_help = "\
`drover rehearse` and `drover apply --rehearse` start rehearsals.

Examples:
  drover rehearsals list
  drover rehearsals list -o json"
    )]
    List,
    /// Show a rehearsal with its report
    #[command(after_help = "\
Examples:
  drover rehearsals show 1a2b3c4d
  drover rehearsals show 1a2b3c4d -o json")]
    Show {
        /// Its id
        id: String,
    },
    /// Remove the copies of a rehearsal now; its report stays
    #[command(after_help = "\
Examples:
  drover rehearsals end 1a2b3c4d
  drover rehearsals end 1a2b3c4d -o json")]
    End {
        /// Its id
        id: String,
    },
}

pub(crate) async fn run(context: &CommandContext, command: RehearsalsCommand) -> Result<Exit, Failure> {
    match command {
        RehearsalsCommand::List => list(context).await?,
        RehearsalsCommand::Show { id } => print(context, &find(context, &id).await?, true)?,
        RehearsalsCommand::End { id } => {
            let (id, step) =
                (find(context, &id).await?.id, RehearsalStep { action: RehearsalAction::End, ..RehearsalStep::default() });
            let reply = context.client.send(routes::ChangeRehearsal::at(&id), &step).await?;
            let state = reply.decode()?.rehearsal.state;
            context.screen.object(&reply.json, &id, || format!("rehearsal {id}  {state}\n"))?;
        }
    }
    Ok(Exit::Ok)
}

/// The rehearsal with this id, or with this group.
pub(crate) async fn find(context: &CommandContext, id: &str) -> Result<Rehearsal, Failure> {
    let mut all = context.client.read(routes::ListRehearsals::at()).await?.rehearsals.into_iter();
    all.find(|one| one.id == id || one.group == id).ok_or_else(|| {
        Failure::new(Exit::NotFound, format!("there is no rehearsal {id:?}"))
            .remedy("drover rehearsals list")
            .code(code::NOT_FOUND)
    })
}

/// Prints a rehearsal with its report on standard output.
pub(crate) fn print(context: &CommandContext, rehearsal: &Rehearsal, has_cause: bool) -> Result<(), Failure> {
    let mut value = serde_json::to_value(rehearsal).expect("it is plain data");
    value["apiVersion"] = "drover/v1".into();
    context.screen.object(&value, &rehearsal.id, || describe(rehearsal, &context.screen, context.screen.out, has_cause))
}

/// A rehearsal with its report, for people. Without `has_cause` it lacks the failure and the log, which the command has printed.
pub(crate) fn describe(rehearsal: &Rehearsal, screen: &Screen, style: Style, has_cause: bool) -> String {
    let ((dot, result), mut lines) = (result_of(rehearsal), KeyValueList::default());
    let span = |ms: Option<i64>| ms.map(text::span).unwrap_or_default();
    lines.line("Started", text::instant(rehearsal.started_at, &screen.zone));
    lines.line("Allowed", rehearsal.allow.join(", "));
    if let Some(until) = rehearsal.until.filter(|_| rehearsal.report.is_some()) {
        lines.line("Kept", format!("in {}, until {}", rehearsal.group, text::instant(until, &screen.zone)));
    }
    lines.line("Ended", rehearsal.why.clone().filter(|_| has_cause).unwrap_or_default());
    let Some(report) = &rehearsal.report else {
        lines.line("Apps", rehearsal.originals.join(", "));
        return format!("{} rehearsal {}  {result}\n{}", style.dot(dot), rehearsal.id, lines.render());
    };
    let of_apps = |line: &dyn Fn(&RehearsedApp) -> Option<String>| {
        report.apps.iter().filter_map(|app| Some(format!("{}: {}", app.id, line(app)?))).join("\n")
    };
    lines.line("Data copied", span(report.copy_ms));
    lines.line("Copy up", span(report.up_ms));
    lines.line("Old start", of_apps(&|app| app.start_ms.map(text::span)));
    lines.line("Migration", of_apps(&|app| app.migration_ms.map(text::span)));
    lines.line("New start", of_apps(&|app| app.new_start_ms.map(text::span)));
    lines.line("Old version", of_apps(&|app| old_version(app).map(str::to_owned)));
    let refused = of_apps(&|app| (!app.refused.is_empty()).then(|| app.refused.iter().map(refusal).join(", ")));
    lines.line("Refused", if refused.is_empty() { "nothing".to_owned() } else { refused });
    if let Some(test) = &report.test {
        let end = test.exit_code.map_or_else(|| "did not exit".to_owned(), |code| format!("exited with {code}"));
        lines.line("Test", format!("in {}: {end} after {}", test.app, text::span(test.elapsed_ms)));
        lines.line("Output", test.output.trim_end());
    }
    if has_cause {
        lines.line("Failure", report.failure.join("\n"));
        lines.line("Log", report.log.join("\n"));
    }
    format!(
        "{} rehearsal {}  {result} after {}\n{}",
        style.dot(dot),
        rehearsal.id,
        text::span(report.elapsed_ms),
        lines.render()
    )
}

async fn list(context: &CommandContext) -> Result<(), Failure> {
    let reply = context.client.call(routes::ListRehearsals::at()).await?;
    let (all, now) = (reply.decode()?.rehearsals, context.screen.now());
    let mut table = Table::new(&["ID", "RESULT", "STATE", "STARTED", "APPS"]);
    for one in &all {
        let ((dot, result), started) = (result_of(one), text::relative(one.started_at, now));
        let apps = text::listed(one.originals.iter().take(APPS_LISTED).map(String::as_str), one.originals.len());
        table.row(Some(dot), vec![one.id.clone(), result.to_owned(), one.state.clone(), started, apps]);
    }
    let names = all.iter().map(|one| one.id.clone()).collect();
    let empty = "no rehearsals; `drover rehearse -f FILE` starts one";
    context.screen.list(&Listing { kind: "rehearsals", items: reply.items("rehearsals"), names, table, empty })
}

fn result_of(rehearsal: &Rehearsal) -> (StatusDot, &'static str) {
    match &rehearsal.report {
        Some(report) if !report.passed => (StatusDot::Bad, "failed"),
        Some(report) if report.apps.iter().any(|app| app.old_version_passed == Some(false)) => (StatusDot::Warning, "passed"),
        Some(_) => (StatusDot::Good, "passed"),
        None if rehearsal.until.is_some() => (StatusDot::Busy, "in progress"),
        None => (StatusDot::Off, "aborted"),
    }
}

fn old_version(app: &RehearsedApp) -> Option<&'static str> {
    match app.old_version_passed {
        Some(true) => Some("passed its checks on the migrated data"),
        Some(false) => Some("FAILED its checks on the migrated data: expect errors during the rollout, and after a rollback"),
        None => app.migration_ms.map(|_| "not checked on the migrated data"),
    }
}

fn refusal(RefusedTarget { target, count, .. }: &RefusedTarget) -> String {
    if *count == 1 { format!("{target} (once)") } else { format!("{target} ({count} times)") }
}
