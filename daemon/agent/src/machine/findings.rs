//! What only the agent can find out about its node, saved for `drover doctor` and for its [reports](super::condition).

use std::io;
use std::path::Path;
use tracing::warn;

/// The finding with the ports that are not published, in the runtime directory of the network.
pub(crate) const TAKEN_PORTS: &str = "taken-ports";

/// Writes a finding to its file. The file only exists while there is one.
pub(crate) fn save(file: &Path, finding: Option<&str>) {
    let saved = match finding {
        Some(finding) => std::fs::write(file, finding),
        None => std::fs::remove_file(file),
    };
    if let Err(error) = saved
        && error.kind() != io::ErrorKind::NotFound
    {
        warn!("cannot update {}, ignoring: {error}", file.display());
    }
}
