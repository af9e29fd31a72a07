//! `[agent.upgrade]`: what root runs on this machine for `drover nodes upgrade`.

use super::reader::{Reader, text};
use drover_agent::UpgradeConfig;

/// Longest command, in bytes.
const COMMAND_BYTES_MAX: usize = 16 << 10;

pub(super) fn upgrade(reader: &mut Reader<'_>) -> UpgradeConfig {
    let (command, unit) = (reader.optional("command", shell_command), reader.optional("unit", service));
    if command.is_some() && unit.is_some() {
        reader.error("unit", "must not be set together with `command`: remove one of them");
    }
    let command = command.or_else(|| unit.as_deref().map(UpgradeConfig::command_for_unit));
    UpgradeConfig { command, closure_command: reader.optional("closure_command", shell_command) }
}

fn shell_command(value: &toml::Value) -> Result<String, String> {
    let is_valid =
        |command: &String| !command.trim().is_empty() && command.len() <= COMMAND_BYTES_MAX && !command.contains('\0');
    text(value).ok().filter(is_valid).ok_or_else(|| format!("must be a command line of at most {COMMAND_BYTES_MAX} bytes"))
}

fn service(value: &toml::Value) -> Result<String, String> {
    let is_of_a_name = |letter: char| letter.is_ascii_alphanumeric() || ":-_.\\@".contains(letter);
    let is_valid = |unit: &String| unit.ends_with(".service") && unit.len() <= 255 && unit.chars().all(is_of_a_name);
    let unit = text(value).ok().filter(is_valid).filter(|unit| unit != drover_core::model::cluster::node_upgrade::UNIT);
    unit.ok_or_else(|| "must be the name of a service of yours, such as \"upgrade.service\"".to_owned())
}
