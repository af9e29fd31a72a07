//! The transient units of the cluster network. They outlive the agent, so it records what it has started them with, and replaces a unit
//! only if that has changed: after an upgrade, or with another configuration.

use drover_core::node::unit::{NETWORK_TARGET, PropertyValue, exec};
use drover_systemd::{Error, Systemd};
use drover_transport::client::error_chain;
use itertools::Itertools;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use tracing::info;

/// The properties of a unit.
pub(super) type Properties = Vec<(String, PropertyValue)>;

/// A unit that is to run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Daemon {
    pub(super) unit: &'static str,
    pub(super) properties: Properties,
    /// The service of a socket.
    pub(super) activated: Option<(&'static str, Properties)>,
    /// What else it must be started again for, such as the [`identity`] of its program.
    pub(super) revision: String,
}

impl Daemon {
    /// Starts it, unless it runs as it is described. `records` is a directory that lasts until the next boot.
    pub(super) async fn ensure(&self, records: &Path, systemd: &Systemd) -> Result<(), String> {
        let (unit, description) = (self.unit, format!("{self:?}"));
        let failed = |error: Error| format!("cannot start {unit}: {}", error_chain(&error));
        let listed = systemd.list(&[unit]).await.map_err(failed)?;
        let is_up = listed.iter().any(|found| ["active", "activating"].contains(&found.active.as_str()));
        if is_up && fs::read_to_string(records.join(unit)).is_ok_and(|recorded| recorded == description) {
            return Ok(());
        }
        info!(unit, "starting {unit}");
        // There is none before the first start.
        fs::remove_file(records.join(unit)).ok();
        let activated = self.activated.as_ref().map(|(name, properties)| (*name, &properties[..]));
        for name in [unit].into_iter().chain(activated.map(|(name, _)| name)) {
            stop(name, systemd).await.map_err(failed)?;
        }
        match systemd.start_daemon((unit, &self.properties), activated).await.map_err(failed)?.as_str() {
            "done" => fs::write(records.join(unit), description).map_err(|error| format!("cannot record {unit}: {error}")),
            _ => Err(format!("{unit} does not start: see `journalctl --unit={unit}`")),
        }
    }
}

/// Stops a unit if it exists.
pub(super) async fn stop(unit: &str, systemd: &Systemd) -> Result<(), Error> {
    match systemd.stop(unit).await {
        Err(error) if !error.is_no_such_unit() => Err(error),
        _ => Ok(()),
    }
}

/// Changes when the file is replaced.
pub(super) fn identity(path: &Path) -> String {
    fs::metadata(path).map(|file| format!("{} {}", file.ino(), file.mtime())).unwrap_or_default()
}

/// The properties of a service that tasks depend on. `own` has the rest of its sandbox.
pub(super) fn service(description: &str, argv: Vec<String>, own: Vec<(&str, PropertyValue)>) -> Properties {
    use PropertyValue as V;
    let text = |text: &str| V::Text(text.to_owned());
    let common = [
        ("Description", text(description)),
        ("ExecStart", exec(argv)),
        ("Restart", text("always")),
        ("RestartUSec", V::U64(500_000)),
        ("StartLimitIntervalUSec", V::U64(0)),
        ("CollectMode", text("inactive-or-failed")),
        // At a shutdown, the agent and the tasks stop before this target, so they have their network until then.
        ("Wants", V::Texts(vec![NETWORK_TARGET.to_owned()])),
        ("Before", V::Texts(vec![NETWORK_TARGET.to_owned()])),
        after_router(),
        ("OOMScoreAdjust", V::I32(-900)),
        ("NoNewPrivileges", V::Bool(true)),
        ("LockPersonality", V::Bool(true)),
        ("RestrictRealtime", V::Bool(true)),
        ("RestrictSUIDSGID", V::Bool(true)),
        ("SystemCallArchitectures", V::Texts(vec!["native".to_owned()])),
    ];
    named(common.into_iter().chain(own).collect_vec())
}

/// At a shutdown, systemd cannot unmount the router's namespace while a unit has it open.
pub(super) fn after_router() -> (&'static str, PropertyValue) {
    ("After", PropertyValue::Texts(vec![r"run-drover\x2dnetwork-router.mount".to_owned()]))
}

pub(super) fn named(properties: Vec<(&str, PropertyValue)>) -> Properties {
    properties.into_iter().map(|(name, value)| (name.to_owned(), value)).collect_vec()
}
