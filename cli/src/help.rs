//! What `--help` shows: an overview of the commands by subject, and for each command its own options. `drover options` has those of all
//! commands.
//!
//! Only the command line that `main` parses is changed here. Man pages and completions are made from the complete definition.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use clap::Command;
use itertools::Itertools;

/// The commands that the overview describes, each with the first paragraph of its documentation.
const DAILY: &[&str] = &["status", "apply", "plan", "logs", "why", "exec", "apps", "jobs", "ui"];

/// All other commands, which the overview only names.
const SUBJECTS: &[(&str, &[&str])] = &[
    ("Definitions", &["validate", "delete", "convert", "schema", "groups", "secrets"]),
    ("Running tasks", &["tasks", "cp", "forward", "files"]),
    ("Monitoring", &["top", "events", "notifiers"]),
    ("Data", &["volumes", "backups", "rehearse", "rehearsals"]),
    ("Traffic", &["proxy", "services", "network"]),
    ("Machines", &["cluster", "nodes", "masters", "token", "doctor"]),
    ("Software", &["images", "closures"]),
    ("Signing in", &["access", "context"]),
    ("Quotas and Mesos", &["roles", "frameworks", "offers"]),
    ("This client", &["help", "options", "exit-codes", "completion"]),
];

const POINTER: &str = "Options of every command, such as -o json and --context: drover options";

/// The end of `drover options --help`.
pub(crate) const OPTIONS_EXAMPLES: &str = "\
These options may be before or after the command.

Examples:
  drover apps list -o json
  drover --context staging apply -f shop.toml";

/// The command line with the short help. It accepts the same words.
pub(crate) fn shortened(command: Command) -> Command {
    let template = overview(&command);
    command
        .mut_args(|arg| if arg.is_global_set() { arg.hide(true) } else { arg })
        .mut_subcommands(with_pointer)
        .help_template(template)
}

/// `drover options`.
pub(crate) fn options(context: &CommandContext, command: &Command) -> Result<Exit, Failure> {
    let global = command.get_arguments().filter(|arg| arg.is_global_set()).cloned();
    let mut page = Command::new("drover")
        .args(global)
        .disable_help_flag(true)
        .after_help(OPTIONS_EXAMPLES)
        .help_template("{options}{after-help}");
    context.screen.print(&format!("Options of every command:\n{}", page.render_long_help()))?;
    Ok(Exit::Ok)
}

/// The template of `drover --help`.
fn overview(command: &Command) -> String {
    let header = command.get_styles().get_header();
    let literal = command.get_styles().get_literal();
    let daily = DAILY
        .iter()
        .filter_map(|name| Some((name, command.find_subcommand(name)?.get_about()?)))
        .map(|(name, about)| format!("  {literal}{name:8}{literal:#}{about}"))
        .join("\n");
    let others =
        SUBJECTS.iter().map(|(subject, names)| format!("  {subject:18}{literal}{}{literal:#}", names.join(", "))).join("\n");
    format!(
        "{{about-with-newline}}
{{usage-heading}} {literal}drover{literal:#} [OPTIONS] [COMMAND]

{header}Daily commands:{header:#}
{daily}

{header}More commands:{header:#}
{others}{{after-help}}

What a command does: drover COMMAND --help. The release: drover --version
{POINTER}"
    )
}

/// Ends the help of a command and of its subcommands with [`POINTER`].
fn with_pointer(command: Command) -> Command {
    let end = command.get_after_help().map_or_else(|| POINTER.to_owned(), |text| format!("{text}\n\n{POINTER}"));
    command.after_help(end).mut_subcommands(with_pointer)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Cli;
    use clap::CommandFactory;

    fn help(words: &str) -> String {
        shortened(Cli::command()).try_get_matches_from(words.split(' ')).unwrap_err().to_string()
    }

    #[test]
    fn every_command_is_in_exactly_one_group() {
        let mut command = Cli::command();
        command.build();
        let visible = command.get_subcommands().filter(|below| !below.is_hide_set()).map(Command::get_name);
        let grouped = DAILY.iter().chain(SUBJECTS.iter().flat_map(|(_, names)| *names)).copied();
        assert_eq!(grouped.sorted().collect_vec(), visible.sorted().collect_vec());
    }

    #[test]
    fn the_overview_fits_on_a_screen() {
        for words in ["drover --help", "drover -h", "drover help"] {
            let help = help(words);
            assert!(help.lines().count() <= 36 && help.lines().all(|line| line.chars().count() <= 80), "{help}");
            assert!(
                help.contains("\n  why     Show why")
                    && help.contains("\n  Data              volumes, backups, rehearse, rehearsals\n"),
                "{help}"
            );
        }
    }

    #[test]
    fn a_command_shows_its_own_options_and_points_to_the_others() {
        for (words, own) in
            [("drover logs --help", "--follow"), ("drover help apps", "scale"), ("drover node join -h", "--token")]
        {
            let help = help(words);
            assert!(help.contains(own) && help.contains("drover options") && !help.contains("--no-legend"), "{help}");
        }
    }
}
