//! The units of drover's daemons on this machine. Runs `systemctl` to start them and to read their state.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::follow::poll;
use crate::setup::defaults::DATA_DIR;
use drover_api::membership_status::MembershipStatus;
use drover_pki::Role;
use std::path::Path;
use std::time::{Duration, Instant};
use tokio::process::Command;

/// Log lines in a failure.
const JOURNAL_LINES: usize = 8;

/// The remedy if the units are missing.
const INSTALL: &str = "apt install ./drover_*.deb   # or install its units: units/README.md";

/// The same on NixOS.
pub(crate) const INSTALL_ON_NIXOS: &str =
    "set services.drover.enable, and services.drover.master.enable or agent.enable; then nixos-rebuild switch";

/// Interval between two reads while a daemon joins the cluster.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The unit of a daemon.
#[derive(Debug, Clone)]
pub(crate) struct Service {
    /// `droverd-agent.service`.
    pub(crate) unit: String,
    role: Role,
}

/// The state of a unit.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct UnitState {
    /// `loaded`, `not-found`, …
    pub(crate) load: String,
    /// `active`, `activating`, `inactive`, `failed`.
    pub(crate) active: String,
    /// `running`, `auto-restart`, …
    pub(crate) sub: String,
    /// `enabled`, `disabled`, …
    pub(crate) file: String,
    /// The status text that the daemon has sent to systemd.
    pub(crate) status: String,
}

impl UnitState {
    /// Whether the daemon has joined the cluster, or why not.
    pub(crate) fn membership_status(&self) -> MembershipStatus {
        match (self.active.as_str(), self.sub.as_str()) {
            ("active", _) => MembershipStatus::parse(&self.status),
            (active, sub) => MembershipStatus::Waiting(format!("the unit is {active} ({sub})")),
        }
    }

    /// Why systemd has not loaded `unit`, whose state this is, and a command that helps. `None` if it has.
    pub(crate) fn load_error(&self, unit: &str, is_nixos: bool) -> Option<(String, String)> {
        let (error, remedy) = match self.load.as_str() {
            "loaded" => return None,
            "not-found" => ("is not installed on this machine", if is_nixos { INSTALL_ON_NIXOS } else { INSTALL }.to_owned()),
            "masked" => ("is masked", format!("systemctl unmask {unit}")),
            _ => ("cannot be loaded", format!("systemctl status {unit}")),
        };
        Some((format!("{unit} {error}"), remedy))
    }

    fn parse(text: &str) -> Self {
        let value = |key: &str| {
            let line = text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
            line.unwrap_or_default().to_owned()
        };
        Self {
            load: value("LoadState"),
            active: value("ActiveState"),
            sub: value("SubState"),
            file: value("UnitFileState"),
            status: value("StatusText"),
        }
    }
}

impl Service {
    /// The unit of a role.
    pub(crate) fn new(role: Role) -> Self {
        Self { unit: format!("droverd-{role}.service"), role }
    }

    /// Enables and starts the unit, and waits until the daemon has joined its cluster.
    ///
    /// `has_changed`: the identity has changed, so a running daemon is restarted.
    pub(crate) async fn start(&self, context: &CommandContext, has_changed: bool, timeout: Duration) -> Result<(), Failure> {
        let since = jiff::Timestamp::now().as_second();
        let state = self.read_state().await?;
        if let Some((error, remedy)) = state.load_error(&self.unit, is_nixos()) {
            return Err(Failure::new(Exit::Failed, error)
                .because(format!("systemd reports: {}", state.load))
                .remedy(format!("{remedy}; then run the same command again")));
        }
        // On NixOS units are enabled by the system's configuration, and `systemctl enable` fails.
        if state.file == "disabled" {
            systemctl(&["enable", "--quiet", &self.unit]).await.map_err(|error| {
                Failure::new(Exit::Failed, format!("{} cannot be enabled, and would not run after a reboot", self.unit))
                    .because(error)
                    .remedy(format!("systemctl enable --now {}", self.unit))
            })?;
        }
        let verb = if has_changed { "restart" } else { "start" };
        if let Err(error) = systemctl(&[verb, &self.unit]).await {
            return Err(self.failure(Exit::Failed, "does not start", since).await.because(error));
        }
        self.wait_until_joined(context, since, timeout).await
    }

    async fn wait_until_joined(&self, context: &CommandContext, since: i64, timeout: Duration) -> Result<(), Failure> {
        let started = Instant::now();
        let mut printed = String::new();
        poll(&context.screen, POLL_INTERVAL, async || {
            let why = match self.read_state().await?.membership_status() {
                MembershipStatus::Member(how) => {
                    context.screen.notice(&format!("{}: {how}", self.unit));
                    return Ok(Some(()));
                }
                MembershipStatus::Removed(_) => {
                    // A machine is usually removed with both of its roles.
                    let other = Self::new(if self.role == Role::Master { Role::Agent } else { Role::Master });
                    let status = other.read_state().await.map(|state| state.membership_status());
                    let removed = [Some(self.role), matches!(status, Ok(MembershipStatus::Removed(_))).then_some(other.role)];
                    let reset = removed.into_iter().flatten().map(reset_command).collect::<Vec<_>>().join("; ");
                    return Err(Failure::new(Exit::Failed, format!("this {} was removed from the cluster", self.role))
                        .because("its identity is no longer accepted: the machine needs a new one")
                        .remedy(format!("{reset}   # then run the command again, with a new token")));
                }
                MembershipStatus::Waiting(why) => why,
            };
            if started.elapsed() >= timeout {
                let failure = self.failure(Exit::TimedOut, "has not joined the cluster yet", since).await;
                return Err(failure.because(format!("waiting: {why}")));
            }
            // Not for short delays.
            if why != printed && started.elapsed() > Duration::from_secs(2) {
                context.screen.notice(&format!("{}: waiting: {why}", self.unit));
                printed = why;
            }
            Ok(None)
        })
        .await
    }

    /// Reads the state from systemd.
    pub(crate) async fn read_state(&self) -> Result<UnitState, Failure> {
        let properties = "--property=LoadState,ActiveState,SubState,UnitFileState,StatusText";
        let text = systemctl(&["show", properties, &self.unit]).await.map_err(|error| {
            let failure = Failure::new(Exit::Failed, format!("{} cannot be started", self.unit)).because(error);
            match Path::new("/run/systemd/system").exists() {
                true => failure,
                false => failure
                    .because("this machine was not booted with systemd, which drover needs")
                    .remedy("run the command again with --no-start, if this is a machine image"),
            }
        })?;
        Ok(UnitState::parse(&text))
    }

    async fn failure(&self, exit: Exit, what: &str, since: i64) -> Failure {
        let mut failure = Failure::new(exit, format!("{} {what}", self.unit));
        let (since, unit) = (format!("--since=@{since}"), format!("--unit={}", self.unit));
        // Without `--lines`: before systemd 254, that selects the first lines after `--since`, not the last ones.
        let options = ["--quiet", "--no-pager", "--output=cat", &since, &unit];
        // If the journal cannot be read, the failure has no log lines.
        let text = run("journalctl", &options).await.unwrap_or_default();
        let lines: Vec<&str> = text.lines().collect();
        let last_lines = &lines[lines.len().saturating_sub(JOURNAL_LINES)..];
        failure.because.extend(last_lines.iter().map(|line| format!("journal: {line}")));
        failure.remedy("drover doctor   # finds the cause; then run the same command again to continue")
    }
}

/// Whether this machine runs NixOS, where programs and units come from the system's configuration.
pub(crate) fn is_nixos() -> bool {
    Path::new("/etc/NIXOS").exists()
}

/// The commands that delete the data directory of a role, and with it the identity.
pub(crate) fn reset_command(role: Role) -> String {
    format!("systemctl stop droverd-{role}; rm -r {DATA_DIR}/{role}")
}

/// Identifies the current boot: the kernel's boot id, and when systemd started. A container has the same kernel after a reboot.
pub(crate) async fn current_boot() -> String {
    let kernel = tokio::fs::read_to_string("/proc/sys/kernel/random/boot_id").await.unwrap_or_default();
    let words = ["show", "--property=UserspaceTimestampMonotonic", "--value"];
    let output = Command::new("systemctl").args(words).stdin(std::process::Stdio::null()).output().await;
    let started_at = output.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_owned()).unwrap_or_default();
    format!("{} {started_at}", kernel.trim())
}

/// Whether systemd has not started all units of a normal boot yet, or cannot be asked. On a machine without systemd it is false.
pub(crate) async fn is_starting() -> bool {
    // After emergency or rescue mode, `is-system-running` returns `running` although the units are still being started.
    let words = ["is-active", "multi-user.target"];
    match Command::new("systemctl").args(words).stdin(std::process::Stdio::null()).output().await {
        Ok(output) => match output.stdout.trim_ascii() {
            b"active" => false,
            b"" => Path::new("/run/systemd/system").exists(),
            _ => true,
        },
        Err(error) => error.kind() != std::io::ErrorKind::NotFound,
    }
}

/// Whether this process is a part of `droverd-apply.service`, and systemd has started that again after a failure.
pub(crate) async fn is_retry_of_apply() -> bool {
    let Ok(invocation) = std::env::var("INVOCATION_ID") else { return false };
    let shown = systemctl(&["show", "--property=InvocationID,NRestarts", "droverd-apply.service"]).await.unwrap_or_default();
    let value = |name: &str| shown.lines().find_map(|line| line.strip_prefix(name));
    value("InvocationID=") == Some(&invocation) && value("NRestarts=").is_some_and(|count| count != "0")
}

pub(crate) async fn systemctl(words: &[&str]) -> Result<String, String> {
    run("systemctl", words).await
}

/// Runs a program. Returns its standard output, or its error message.
pub(crate) async fn run(program: &str, words: &[&str]) -> Result<String, String> {
    let output = Command::new(program).args(words).stdin(std::process::Stdio::null()).output().await;
    let output = output.map_err(|error| format!("{program}: {error}"))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    match output.status.success() {
        true => Ok(text(&output.stdout)),
        false => Err(format!("{program} {}: {}", words.join(" "), text(&output.stderr))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_that_is_not_loaded_has_the_right_remedy() {
        for (load, expect) in [
            ("loaded", None),
            ("not-found", Some(("x.service is not installed on this machine", INSTALL))),
            ("masked", Some(("x.service is masked", "systemctl unmask x.service"))),
            ("bad-setting", Some(("x.service cannot be loaded", "systemctl status x.service"))),
        ] {
            let state = UnitState::parse(&format!("LoadState={load}\nActiveState=inactive\n"));
            let expect = expect.map(|(error, remedy)| (error.to_owned(), remedy.to_owned()));
            assert_eq!(state.load_error("x.service", false), expect, "{load}");
        }
    }
}
