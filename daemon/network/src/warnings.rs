//! What an operator should change on a node that can still start tasks. It goes to the journal, and to a file for `drover doctor`.

use drover_files::Durability;
use std::fs;
use std::path::Path;

/// Each line has a message, a tab and the remedy.
const FILE: &str = "/run/drover-network/warnings";

pub(crate) struct Warning {
    pub(crate) message: String,
    pub(crate) remedy: String,
}

/// Replaces the node's warnings, and logs them if they have changed.
pub(crate) fn report(warnings: impl IntoIterator<Item = Warning>) {
    let text: String = warnings.into_iter().map(|Warning { message, remedy }| format!("{message}\t{remedy}\n")).collect();
    let file = Path::new(FILE);
    if fs::read_to_string(file).unwrap_or_default() != text {
        eprint!("{}", text.replace('\t', ": "));
        drover_files::replace(file, &file.with_extension("new"), 0o644, Durability::Unsynced, text.as_bytes())
            .unwrap_or_else(|error| eprintln!("ignoring that {FILE} cannot be written: {error}"));
    }
}
