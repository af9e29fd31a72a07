//! Other programs that the agent has systemd run for images, volumes and devices.

use crate::prober::output::Output;
use drover_core::node::unit::PropertyValue;
use drover_systemd::{RunResult, Systemd};
use drover_transport::client::error_chain;
use itertools::Itertools;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Where programs are looked for: on NixOS, and on other distributions.
pub(crate) const DIRECTORIES: &[&str] =
    &["/run/current-system/sw/bin", "/usr/local/bin", "/usr/bin", "/bin", "/usr/sbin", "/sbin"];

/// Time between two attempts to start a unit while an earlier one with its name exists.
const EXISTS_DELAY: Duration = Duration::from_millis(500);

/// Returns the `configured` path of a program, or looks for it. The error says that it is missing.
pub(crate) fn find(name: &str, configured: Option<&Path>) -> Result<PathBuf, String> {
    match configured {
        Some(path) if !path.exists() => Err(format!("{} does not exist", path.display())),
        Some(path) => Ok(path.to_owned()),
        None => {
            let mut paths = DIRECTORIES.iter().map(|directory| Path::new(directory).join(name));
            paths.find(|path| path.exists()).ok_or_else(|| format!("{name} is not installed"))
        }
    }
}

/// The path of this program. To be read when the agent starts, because an upgrade replaces the file.
pub(crate) fn droverd() -> String {
    std::env::current_exe().map_or_else(|_| "droverd".into(), |path| path.to_string_lossy().into_owned())
}

/// The properties of a unit that does one piece of work for the agent. `own` has its program and its sandbox.
pub(crate) fn oneshot(
    description: &str,
    slice: &str,
    timeout: Duration,
    own: Vec<(&str, PropertyValue)>,
) -> Vec<(String, PropertyValue)> {
    use PropertyValue as V;
    let text = |text: &str| V::Text(text.to_owned());
    let common = [
        ("Type", text("oneshot")),
        ("Description", text(description)),
        ("Slice", text(slice)),
        ("TimeoutStartUSec", V::U64(timeout.as_secs() * 1_000_000)),
        ("CollectMode", text("inactive-or-failed")),
        // Without systemd's messages about each start.
        ("SyslogLevel", V::I32(5)),
        ("LogLevelMax", V::I32(5)),
    ];
    common.into_iter().chain(own).map(|(name, value)| (name.to_owned(), value)).collect_vec()
}

/// Runs such a unit, and returns the last `bytes_max` of its output. The error is the last line of that.
pub(crate) async fn output_of(
    unit: &str,
    properties: &[(String, PropertyValue)],
    bytes_max: usize,
    systemd: &Systemd,
) -> Result<String, String> {
    loop {
        let (output, pipe) = Output::new().map_err(|error| error.to_string())?;
        let (result, output) =
            output.keeping(bytes_max).of(systemd.run_with_output(unit, properties, Some(pipe.as_fd()))).await;
        match result.map_err(|error| error_chain(&error))? {
            RunResult::Succeeded => return Ok(output),
            RunResult::Failed(failed) => {
                return Err(output.lines().last().map_or_else(|| format!("{unit} failed: {}", failed.result), str::to_owned));
            }
            RunResult::Cancelled(_) => return Err(format!("{unit} was stopped")),
            // That of the previous agent.
            RunResult::Exists => tokio::time::sleep(EXISTS_DELAY).await,
        }
    }
}
