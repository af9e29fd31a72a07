//! Upgrades this machine when the leader [orders](UpgradeOrder) it. The node's configuration chooses the command; an order only has an id,
//! and perhaps a store path as the command's argument.
//!
//! ```text
//! order with a new id ─▶ `upgrade.json`: id, boot id ─▶ droverd-upgrade.service ─▶ `upgrade.result`, written by the unit
//! ```
//! The command may restart the agent or the machine, so the agent keeps nothing in memory. It persists the id before it starts the unit, and
//! never starts the unit for that id again.
//!
//! Invariant: only the node's configuration chooses the command, and the command starts at most once for each upgrade.

use crate::prepare::programs;
use drover_api::agent::NodeReply;
use drover_core::model::cluster::node_upgrade::{
    BootState, LOG_LINES_MAX, RUNS_COMMAND, SWITCHES_CLOSURE, UNIT, UpgradeOrder, UpgradeReport,
};
use drover_core::model::tasks::store_paths;
use drover_core::node::unit::{CURRENT_SYSTEM, PropertyValue as V};
use drover_files::Durability;
use drover_systemd::{RunResult, Systemd, journal};
use drover_transport::client::error_chain;
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tracing::info;

/// Debian's packages create this file if they need a reboot. So does the command of the NixOS module.
const REBOOT_REQUIRED: &str = "/run/reboot-required";

const PATH: &str = "PATH=/run/current-system/sw/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Writes the result to the file `$1` when the command has exited, and its output is in the journal.
const WRITE_RESULT: &str = r#"journalctl --sync; echo "$INVOCATION_ID $SERVICE_RESULT $EXIT_STATUS" > "$1.new" && sync "$1.new" && mv "$1.new" "$1" && sync -f "$1""#;

/// The commands with which this machine upgrades itself, for `sh -c`. Without one it has not opted in.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UpgradeConfig {
    /// For an upgrade without a closure.
    pub command: Option<String>,
    /// For one with a closure, which is `$1`.
    pub closure_command: Option<String>,
}

impl UpgradeConfig {
    /// A command that runs a unit of the operator, and prints its last lines if it fails. `unit` has no quotation mark.
    pub fn command_for_unit(unit: &str) -> String {
        format!(
            "since=$(date +%s); systemctl start --wait -- '{unit}' && exit; journalctl --sync; \
             journalctl --quiet --output=cat --lines={LOG_LINES_MAX} --since=@$since --unit='{unit}'; exit 1"
        )
    }

    /// What the agent announces.
    pub(crate) fn abilities(&self) -> impl Iterator<Item = String> {
        let names = [self.command.as_ref().map(|_| RUNS_COMMAND), self.closure_command.as_ref().map(|_| SWITCHES_CLOSURE)];
        names.into_iter().flatten().map(str::to_owned)
    }

    /// The arguments of the unit's program, or why the order is rejected.
    fn argv(&self, closure: Option<&str>) -> Result<Vec<String>, &'static str> {
        match (closure, &self.command, &self.closure_command) {
            (None, Some(command), _) => Ok(shell(command, None)),
            (Some(closure), _, Some(command)) if store_paths::is_whole_path(closure) => Ok(shell(command, Some(closure))),
            (Some(_), _, Some(_)) => Err("its closure is not a path of the Nix store"),
            _ => Err("[agent.upgrade] in its configuration has no command for this upgrade"),
        }
    }
}

/// Carries out orders, one at a time. Clones share that limit.
#[derive(Clone)]
pub(crate) struct Upgrader(Arc<Mutex<Machine>>);

struct Machine {
    config: UpgradeConfig,
    boot_id: String,
    intent: PathBuf,
    result: PathBuf,
}

/// The last upgrade whose unit the agent has started, or has tried to start.
#[derive(Debug, Serialize, Deserialize)]
struct Intent {
    id: String,
    /// From [`Machine::boot`].
    boot: String,
}

impl Upgrader {
    /// `directory`: the agent's own.
    pub(crate) fn new(config: UpgradeConfig, boot_id: String, directory: &Path) -> Self {
        let (intent, result) = (directory.join("upgrade.json"), directory.join("upgrade.result"));
        Self(Arc::new(Mutex::new(Machine { config, boot_id, intent, result })))
    }

    /// The reply to an order. After [`NodeReply::Failed`] the leader repeats the order.
    pub(crate) async fn reply(self, order: UpgradeOrder, systemd: Option<Systemd>) -> NodeReply {
        let report = match (self.0.try_lock(), systemd) {
            (Ok(machine), Some(systemd)) => machine.carry_out(&order, &systemd).await.map_err(|error| format!("{error:#}")),
            (Err(_), _) | (_, None) => Err("its systemd does not respond".to_owned()),
        };
        report.map_or_else(|reason| NodeReply::Failed { reason }, |report| NodeReply::Upgrade { report })
    }
}

impl Machine {
    async fn carry_out(&self, order: &UpgradeOrder, systemd: &Systemd) -> anyhow::Result<UpgradeReport> {
        if systemd.is_stopping().await? {
            return Ok(UpgradeReport::Running);
        }
        // Before the files are read, because the unit writes its result before it stops.
        let is_running = systemd.observe(UNIT).await?.is_some_and(|unit| !unit.has_exited());
        let intent = read(&self.intent)?.map(|text| serde_json::from_str::<Intent>(&text)).transpose()?;
        let intent = match (intent.filter(|intent| intent.id == order.id), is_running) {
            (Some(_), true) => return Ok(UpgradeReport::Running),
            (Some(intent), false) => intent,
            (None, true) => return Ok(failed(format!("{UNIT} of an earlier upgrade still runs there"))),
            (None, false) if order.reboot => return Ok(failed("it has no record of this upgrade")),
            (None, false) => return self.start(order, systemd).await,
        };
        let result = read(&self.result)?.unwrap_or_default();
        if let Some((invocation, why)) = failure_in(&result) {
            let invocation = invocation.to_owned();
            let log = tokio::task::spawn_blocking(move || journal::last_lines(UNIT, &invocation, None, LOG_LINES_MAX))
                .await
                .unwrap_or_else(|panic| Err(panic.into()));
            let log = log.unwrap_or_else(|error| vec![format!("the journal cannot be read: {error}")]);
            return Ok(UpgradeReport::Failed { why, log });
        }
        let boot = match () {
            () if intent.boot != self.boot(systemd).await? => BootState::Rebooted,
            () if order.reboot => return reboot(systemd).await,
            () if Path::new(REBOOT_REQUIRED).exists() => return Ok(UpgradeReport::Succeeded(BootState::Outdated)),
            () => BootState::Current,
        };
        // The boot loader may have chosen another generation.
        Ok(match (&order.closure, std::fs::read_link(CURRENT_SYSTEM)) {
            (Some(closure), Ok(current)) if current != Path::new(closure) => {
                failed(format!("it runs {} instead of {closure}", current.display()))
            }
            _ => UpgradeReport::Succeeded(boot),
        })
    }

    async fn start(&self, order: &UpgradeOrder, systemd: &Systemd) -> anyhow::Result<UpgradeReport> {
        let argv = match self.config.argv(order.closure.as_deref()) {
            Ok(argv) => argv,
            Err(why) => return Ok(failed(why)),
        };
        let intent = Intent { id: order.id.clone(), boot: self.boot(systemd).await? };
        if let Err(error) = tokio::task::block_in_place(|| self.persist(&intent)) {
            return Ok(failed(format!("it cannot write {}: {error}", self.intent.display())));
        }
        info!(id = order.id, closure = order.closure, "starting {UNIT}");
        let text = |text: &str| V::Text(text.to_owned());
        let environment = [PATH, "DEBIAN_FRONTEND=noninteractive"].map(str::to_owned);
        // It has no time limit, because a package manager that is killed can leave a broken machine.
        let properties = [
            ("Description", text("drover: upgrade of this machine")),
            ("Type", text("exec")),
            ("User", text("root")),
            ("CollectMode", text("inactive-or-failed")),
            ("SyslogIdentifier", text("droverd-upgrade")),
            ("Environment", V::Texts(environment.to_vec())),
            ("ExecStart", exec(argv)),
            ("ExecStopPost", exec(shell(WRITE_RESULT, Some(&self.result.to_string_lossy())))),
        ];
        let properties = properties.map(|(name, value)| (name.to_owned(), value));
        match systemd.start_daemon((UNIT, &properties), None).await {
            Ok(_) => Ok(UpgradeReport::Running),
            Err(error) if error.start_error().is_some() => Ok(failed(error_chain(&error))),
            // The next order finds out whether the unit was started.
            Err(error) => Err(error.into()),
        }
    }

    /// Changes with each reboot. The boot id alone does not: in a container, the agent's sandbox has that of the host.
    async fn boot(&self, systemd: &Systemd) -> anyhow::Result<String> {
        Ok(format!("{} {}", self.boot_id, systemd.manager_started_at().await?))
    }

    fn persist(&self, intent: &Intent) -> io::Result<()> {
        match std::fs::remove_file(&self.result) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => drover_files::sync_parent(&self.result)?,
        }
        let (text, draft) = (serde_json::to_vec(intent)?, self.intent.with_extension("new"));
        drover_files::replace(&self.intent, &draft, 0o666, Durability::ContentAndName, &text)
    }
}

async fn reboot(systemd: &Systemd) -> anyhow::Result<UpgradeReport> {
    info!("rebooting for an upgrade");
    let own = vec![("ExecStart", exec(shell("exec systemctl reboot", None))), ("Environment", V::Texts(vec![PATH.to_owned()]))];
    let properties = programs::oneshot("drover: reboot after an upgrade", "system.slice", Duration::from_secs(60), own);
    Ok(match systemd.run("droverd-reboot.service", &properties).await? {
        // A signal is from the shutdown.
        RunResult::Failed(unit) if unit.result == "exit-code" && !systemd.is_stopping().await? => {
            failed("`systemctl reboot` has failed there: see `journalctl -u droverd-reboot`")
        }
        _ => UpgradeReport::Running,
    })
}

/// The invocation and the reason, unless `result` is that of a success. It is empty if the unit has written none.
fn failure_in(result: &str) -> Option<(&str, String)> {
    Some(match result.split_whitespace().collect_vec()[..] {
        // systemd also counts a command as successful that was stopped with SIGTERM.
        [_, "success", "0"] => return None,
        [invocation, "exit-code", status] => (invocation, format!("{UNIT} has exited with status {status}")),
        [invocation, "success" | "signal", signal] => (invocation, format!("{UNIT} was stopped by the signal {signal}")),
        [invocation, result, ..] => (invocation, format!("{UNIT} has failed with result '{result}'")),
        _ => ("0", format!("{UNIT} has left no result: the machine or the agent has crashed")),
    })
}

fn read(path: &Path) -> io::Result<Option<String>> {
    match std::fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        text => text.map(Some),
    }
}

fn shell(command: &str, argument: Option<&str>) -> Vec<String> {
    ["/bin/sh", "-c", command, "droverd-upgrade"].into_iter().chain(argument).map(str::to_owned).collect_vec()
}

/// For systemd, `$$` is a literal dollar.
fn exec(argv: Vec<String>) -> V {
    V::Exec { path: argv[0].clone(), argv: argv.iter().map(|word| word.replace('$', "$$")).collect_vec() }
}

fn failed(why: impl Into<String>) -> UpgradeReport {
    UpgradeReport::Failed { why: why.into(), log: Vec::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_only_chooses_a_store_path_as_the_argument() {
        let path = "/nix/store/aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa-nixos-system";
        let only_command = UpgradeConfig { command: Some("apt".into()), closure_command: None };
        let only_closures = UpgradeConfig { command: None, closure_command: Some("switch".into()) };
        assert_eq!(only_command.argv(None).unwrap(), ["/bin/sh", "-c", "apt", "droverd-upgrade"]);
        assert_eq!(only_closures.argv(Some(path)).unwrap(), ["/bin/sh", "-c", "switch", "droverd-upgrade", path]);
        assert!(only_command.argv(Some(path)).is_err() && only_closures.argv(None).is_err());
        for wrong in
            [format!("{path}/bin"), format!("{path} x"), format!("-{path}"), format!("{path}.drv"), "/tmp/x".to_owned()]
        {
            assert!(only_closures.argv(Some(&wrong)).is_err(), "{wrong}");
        }
    }

    #[test]
    fn only_an_exit_with_zero_is_a_success() {
        for (result, expected) in [
            ("1f success 0\n", None),
            ("1f exit-code 100\n", Some("status 100")),
            ("1f success TERM\n", Some("signal TERM")),
            ("1f oom-kill KILL\n", Some("oom-kill")),
            ("1f resources \n", Some("resources")),
            ("", Some("no result")),
        ] {
            match (failure_in(result), expected) {
                (Some((_, why)), Some(part)) => assert!(why.contains(part), "{why}"),
                (found, expected) => assert_eq!(found.is_some(), expected.is_some(), "{result}"),
            }
        }
    }
}
