//! `drover convert`: prints the definitions for the files of other systems. It needs no cluster and changes nothing.

mod cron_jobs;
mod crontab;

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::warning::warn;
use drover_api::drover::{ApplyRequest, Time};
use serde_json::{Value, json};

#[derive(Debug, clap::Subcommand)]
pub(crate) enum ConvertCommand {
    /// Print a job for each line of crontabs, and what differs from cron
    Crontab(cron_jobs::CrontabArgs),
}

/// An app or a job that was converted.
#[derive(Debug)]
struct Definition {
    /// `FILE:LINE`.
    source: String,
    /// `apps` or `jobs`.
    list: &'static str,
    /// In the order in which they are printed.
    fields: Vec<(&'static str, Value)>,
    /// The comments of its author.
    comments: Vec<String>,
    /// What is different from the original.
    differences: Vec<String>,
}

impl Definition {
    fn json(&self) -> Value {
        self.fields.iter().cloned().collect()
    }

    fn errors(&self) -> Vec<String> {
        let mut request = ApplyRequest::default();
        if self.list == "apps" { &mut request.apps } else { &mut request.jobs }.push(self.json());
        let errors = request.check(Time(jiff::Timestamp::now().as_microsecond()));
        // A path is `/jobs/0/FIELD`.
        let field = |path: &str| path.splitn(4, '/').nth(3).unwrap_or("line").to_owned();
        errors.iter().map(|error| format!("{}: {}: {}", self.source, field(&error.path), error.message)).collect()
    }

    fn toml(&self) -> String {
        let differences = self.differences.iter().map(|difference| format!("Differs: {difference}"));
        let comments = [self.source.clone()].into_iter().chain(self.comments.iter().cloned()).chain(differences);
        let mut text: String = comments.map(|line| comment(&line)).collect();
        text.push_str(&format!("[[{}]]\n", self.list));
        for (name, value) in &self.fields {
            text.push_str(&format!("{name} = {}\n", toml::Value::try_from(value).expect("no field is null")));
        }
        text
    }
}

/// One line of comment in TOML, which allows no control characters there.
fn comment(text: &str) -> String {
    format!("# {}", text.replace(char::is_control, " ")).trim_end().to_owned() + "\n"
}

pub(crate) fn run(context: &CommandContext, ConvertCommand::Crontab(args): &ConvertCommand) -> Result<Exit, Failure> {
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
