//! What an operator should change on a node that can still start tasks. It goes to the journal, and to a file for the agent and `drover doctor`.

use drover_files::Durability;
use std::fs;
use std::path::Path;

/// Each line has a message, a tab and the remedy.
const FILE: &str = "/run/drover-network/warnings";

/// The same for the bridge of containers.
pub(crate) const BRIDGE_FILE: &str = "/run/drover/bridge/warnings";

pub(crate) struct Warning {
    pub(crate) message: String,
    pub(crate) remedy: String,
}

/// How the message ends if a firewall leaves tasks no way out.
pub(crate) const CUTS_OFF: &str = "off from the outside";

/// Why the node's tasks have no way out, and the remedy.
pub fn cut_off() -> Option<(String, String)> {
    let text: String = [FILE, BRIDGE_FILE].iter().filter_map(|file| fs::read_to_string(file).ok()).collect();
    let (message, remedy) =
        text.lines().filter_map(|line| line.split_once('\t')).find(|(message, _)| message.ends_with(CUTS_OFF))?;
    Some((message.to_owned(), remedy.to_owned()))
}

/// Replaces the node's warnings, and logs them if they have changed.
pub(crate) fn report(warnings: impl IntoIterator<Item = Warning>) {
    report_in(FILE, warnings);
}

pub(crate) fn report_in(path: &str, warnings: impl IntoIterator<Item = Warning>) {
    let text: String = warnings.into_iter().map(|Warning { message, remedy }| format!("{message}\t{remedy}\n")).collect();
    let file = Path::new(path);
    if fs::read_to_string(file).unwrap_or_default() != text {
        eprint!("{}", text.replace('\t', ": "));
        drover_files::replace(file, &file.with_extension("new"), 0o644, Durability::Unsynced, text.as_bytes())
            .unwrap_or_else(|error| eprintln!("ignoring that {path} cannot be written: {error}"));
    }
}
