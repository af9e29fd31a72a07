//! `drover schema`: prints the JSON Schema of definition files.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};

pub(crate) const AFTER_HELP: &str = "\
With it an editor completes the fields of apps and jobs, describes them, and marks typing errors. drover validate checks the rest.
Name it in the first line of a file:
  #:schema ./drover.schema.json                           TOML, for taplo
  # yaml-language-server: $schema=./drover.schema.json    YAML

Examples:
  drover schema > drover.schema.json
  drover schema | jq '.[\"$defs\"].job.properties | keys'";

pub(crate) fn run(context: &CommandContext) -> Result<Exit, Failure> {
    context.screen.print_raw(&format!("{:#}\n", drover_api::schema::file()))?;
    Ok(Exit::Ok)
}
