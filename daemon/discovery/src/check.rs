//! Validates a configuration with `haproxy -c` before HAProxy loads it. With thousands of apps that takes seconds. In the
//! meantime the workers continue to follow changes of instances.

use crate::render::{Configuration, app_at};
use anyhow::Context;
use drover_core::decide::services::Services;
use drover_core::model::ids::AppId;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Output;
use std::sync::Arc;
use tokio::process::Command;
use tokio_util::task::AbortOnDropHandle;

/// Name of the file to validate, in [`EdgeConfig::directory`](crate::EdgeConfig::directory).
pub(crate) const CANDIDATE: &str = "haproxy.cfg.new";

/// A running validation. It is stopped when this is dropped.
pub(crate) struct Check {
    pub(crate) configuration: Arc<Configuration>,
    /// The services from which the configuration was rendered.
    pub(crate) services: Arc<Services>,
    /// Ports that other programs were using when the validation was started.
    taken_ports: BTreeSet<u16>,
    program: PathBuf,
    output: AbortOnDropHandle<std::io::Result<Output>>,
}

impl Check {
    /// Validates the configuration, which is in `directory` as [`CANDIDATE`], with `program`.
    pub(crate) fn start(
        program: &Path,
        directory: &Path,
        configuration: Arc<Configuration>,
        services: Arc<Services>,
        taken_ports: BTreeSet<u16>,
    ) -> Self {
        let mut command = Command::new(program);
        command.args(["-W", "-c", "-f"]).arg(directory.join(CANDIDATE)).kill_on_drop(true);
        let output = AbortOnDropHandle::new(tokio::spawn(async move { command.output().await }));
        Self { configuration, services, taken_ports, program: program.to_owned(), output }
    }

    /// Whether another program has since taken a port that HAProxy would use. HAProxy could not start then, but its validation
    /// does not detect that.
    pub(crate) fn is_outdated(&self, taken_ports: &BTreeSet<u16>) -> bool {
        taken_ports.difference(&self.taken_ports).any(|port| self.configuration.ports.contains(port))
    }

    /// Waits for the result and returns HAProxy's error output; `None` if the configuration is valid. Cancel safe, but returns
    /// only once.
    pub(crate) async fn errors(&mut self) -> anyhow::Result<Option<String>> {
        let result = (&mut self.output).await.context("the validation of HAProxy's configuration was aborted")?;
        let output = result.with_context(|| format!("cannot run {}", self.program.display()))?;
        Ok((!output.status.success()).then(|| String::from_utf8_lossy(&output.stderr).into_owned()))
    }
}

/// The alerts in HAProxy's output, in one line; the whole output if it has none.
pub(crate) fn alerts(output: &str) -> String {
    let alerts = output.lines().filter(|line| line.contains("[ALERT]"));
    let messages: Vec<&str> = alerts.map(|line| message_of(line).trim_end_matches('.')).collect();
    if messages.is_empty() { output.trim().to_owned() } else { messages.join("; ") }
}

/// The apps that cause HAProxy's errors, with the message about each.
pub(crate) fn affected_apps(errors: &str, configuration: &Configuration) -> BTreeMap<AppId, String> {
    let (text, mut messages) = (configuration.text(), BTreeMap::new());
    for line in errors.lines().filter(|line| line.contains("[ALERT]")) {
        let number =
            line.split_once(&format!("{CANDIDATE}:")).map(|(_, rest)| rest.split(|c: char| !c.is_ascii_digit()).next());
        let by_line = number.flatten().and_then(|number| app_at(&text, number.parse().ok()?));
        let by_name = configuration.backends.iter().find(|(name, _)| line.contains(&format!("'{name}'")));
        let app = by_line.and_then(|app| AppId::parse(app).ok()).or_else(|| Some(by_name?.1.apps.first()?.0.clone()));
        if let Some(app) = app {
            messages.entry(app).or_insert_with(|| message_of(line).to_owned());
        }
    }
    messages
}

/// A line of HAProxy's output without its level and process id.
fn message_of(line: &str) -> &str {
    line.split_once(" : ").map_or(line, |(_, message)| message)
}
