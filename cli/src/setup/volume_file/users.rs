//! Stops the units that use the directory of the volumes, so that its copy lacks nothing.

use super::files::has_volumes;
use crate::setup::service::systemctl;
use drover_files::volume_file::Layout;
use std::io;
use std::path::Path;

pub(super) const AGENT: &str = "droverd-agent.service";

/// It has the tasks, and all units that work for the agent.
const SLICE: &str = "drover.slice";

/// The units of the agent that can make a volume.
const MAKERS: [&str; 2] = ["droverd-prepare-*", "droverd-transfer-*"];

/// The other units that can use a volume.
const OTHERS: [&str; 5] = ["drover-*.service", "droverd-check-*", "droverd-exec-*", "droverd-delete-*", "droverd-restic-*"];

/// What has to be stopped, or may be. Each includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stop {
    Nothing,
    Agent,
    Tasks,
}

/// Whether systemd runs this machine. In a machine image, no unit runs.
pub(super) fn has_systemd() -> bool {
    Path::new("/run/systemd/system").exists()
}

/// What has to be stopped now.
pub(super) async fn needed(layout: &Layout) -> io::Result<Stop> {
    if !has_systemd() {
        return Ok(Stop::Nothing);
    }
    let others: &[&str] = if has_volumes(&layout.volumes)? { &OTHERS } else { &[] };
    Ok(if is_running(&[&MAKERS[..], others].concat()).await? {
        Stop::Tasks
    } else if is_running(&[AGENT]).await? {
        Stop::Agent
    } else {
        Stop::Nothing
    })
}

/// Returns when nothing uses the directory. The draft must exist, which keeps the agent from starting again.
pub(super) async fn stop(layout: &Layout, allowed: Stop) -> io::Result<()> {
    // Until it has stopped, the agent can start a task.
    for _ in [Stop::Agent, Stop::Tasks, Stop::Nothing] {
        let commands: &[&[&str]] = match needed(layout).await? {
            Stop::Nothing => return Ok(()),
            needed if needed > allowed => break,
            Stop::Agent => &[&["stop", AGENT]],
            // Together, so that the agent reports that its tasks stop with it, and the leader replaces those that can run elsewhere.
            Stop::Tasks => &[&["stop", "--no-block", SLICE, AGENT], &["stop", AGENT], &["stop", SLICE]],
        };
        for words in commands {
            systemctl(words).await.map_err(io::Error::other)?;
        }
    }
    Err(io::Error::other("the agent or its tasks have started to use the volumes"))
}

async fn is_running(units: &[&str]) -> io::Result<bool> {
    let options = ["list-units", "--no-legend", "--plain", "--state=running,activating,deactivating,reloading"];
    let listed = systemctl(&[&options[..], units].concat()).await.map_err(io::Error::other)?;
    Ok(!listed.is_empty())
}
