//! `drover convert`: prints the definitions for the files of other systems. It needs no cluster and changes nothing.

mod compose;
mod cron_jobs;
mod crontab;
mod definition;
mod nix;

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::warning::warn;
use definition::{Definition, comment};
use serde_json::{Value, json};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum ConvertCommand {
    /// Print an app for each service of a Compose project, as TOML or Nix, and what differs from Compose
    Compose(compose::ConvertArgs),
    /// Print a job for each line of crontabs, and what differs from cron
    Crontab(cron_jobs::CrontabArgs),
}

pub(crate) fn run(context: &CommandContext, command: &ConvertCommand) -> Result<Exit, Failure> {
    match command {
        ConvertCommand::Compose(args) => compose::run(context, args),
        ConvertCommand::Crontab(args) => run_crontab(context, args),
    }
}

fn run_crontab(context: &CommandContext, args: &cron_jobs::CrontabArgs) -> Result<Exit, Failure> {
    let cron_jobs::Converted { head, definitions, warnings, mut errors } = cron_jobs::convert(args)?;
    errors.extend(definitions.iter().flat_map(Definition::errors));
    if !errors.is_empty() {
        let failure = Failure::new(Exit::Usage, "the crontabs are invalid; nothing was converted");
        return Err(Failure { because: errors, ..failure.code(crate::client::own_code::BAD_FILE) });
    }
    let screen = &context.screen;
    warn(screen, &warnings);
    for Definition { source, differences, .. } in &definitions {
        warn(screen, &differences.iter().map(|difference| format!("{source}: {difference}")).collect::<Vec<_>>());
    }
    if definitions.is_empty() {
        screen.notice("there is no line to convert");
    } else if screen.is_for_programs() {
        let of = |list| definitions.iter().filter(|found| found.list == list).map(Definition::json).collect::<Value>();
        screen.print(&format!("{:#}\n", json!({"apps": of("apps"), "jobs": of("jobs")})))?;
    } else {
        let tables = definitions.iter().map(|definition| format!("\n{}", definition.toml()));
        screen.print_bytes(head.lines().map(comment).chain(tables).collect::<String>().as_bytes())?;
    }
    Ok(Exit::Ok)
}
