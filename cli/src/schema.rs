//! `drover schema`: prints the JSON Schema of definition files.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};

pub(crate) const AFTER_HELP: &str = "\
With it an editor completes the fields of apps and jobs, describes them, and marks typing errors. drover validate checks the rest.

Examples:
  drover schema > drover.schema.json
  #:schema ./drover.schema.json                           first line of a TOML file, for taplo
  # yaml-language-server: $schema=./drover.schema.json    first line of a YAML file";

pub(crate) fn run(context: &CommandContext) -> Result<Exit, Failure> {
    context.screen.print_raw(&format!("{:#}\n", drover_api::schema::file()))?;
    Ok(Exit::Ok)
}
