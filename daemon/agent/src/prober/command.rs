//! Command probes. Each runs once in its own transient unit, with the task's user, sandbox, environment and limits.
//!
//! systemd stops the command at its timeout and unloads the unit, even if the agent has stopped meanwhile.

use super::output::Output;
use crate::companion::{Companion, RunningTask};
use drover_core::model::tasks::health::{ProbeReport, ProbeResult};
use drover_core::model::tasks::task::{Program, TaskSpec};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::node::ProbeRequest;
use drover_core::node::unit::{
    EXIT_CREDENTIALS, EXIT_NOT_FOUND, NodeFacts, ObservedUnit, PropertyValue, StartError, check_unit_name, container_name,
    missing_program_hint,
};
use drover_systemd::{Error, RunResult, Systemd};
use drover_transport::client::error_chain;
use nix::sys::signal::Signal;
use std::os::fd::{AsFd, BorrowedFd};
use std::time::Duration;
use tracing::{debug, info};

/// Time that systemd may need in addition to the command's.
const OVERHEAD: Duration = Duration::from_secs(2);

/// The part of that in which a command in a container is killed, in microseconds.
const KILL_TIMEOUT_US: u64 = 700_000;

#[derive(Debug)]
pub(super) struct Command {
    unit: String,
    plan: Companion,
    timeout: Millis,
    /// Explains a program that was not found.
    hint: &'static str,
}

impl Command {
    /// Plans a unit that runs the command instead of the task's program. `slice` and `devices` are those of the task's unit.
    ///
    /// # Errors
    /// Lists everything that this node's systemd does not support.
    pub(super) fn new(
        request: &ProbeRequest,
        line: &str,
        spec: &TaskSpec,
        slice: &str,
        devices: &[String],
        facts: &NodeFacts,
    ) -> Result<Self, String> {
        use PropertyValue as V;
        let task = RunningTask { id: &request.task, spec, slice, devices };
        let (container, check) = (container_name(&request.task), request.check.to_string());
        let mut plan =
            Companion::new(task, Program::Shell(line.to_owned()), &["check", "--", &container, &check, line], facts)?;
        plan.set(vec![
            ("Type", V::Text("oneshot".to_owned())),
            ("Description", V::Text(format!("drover check of {}", request.task))),
            ("TimeoutStartUSec", V::U64(request.timeout.0.saturating_mul(1000).max(1))),
        ]);
        if spec.image.is_some() {
            // At the timeout, droverd kills the command in such a way that no zombie stays in the container.
            plan.stop_in_order(KILL_TIMEOUT_US);
        }
        let spec = TaskSpec { program: Program::Shell(line.to_owned()), ..spec.clone() };
        let (unit, hint) = (check_unit_name(&request.task, request.check), missing_program_hint(&spec, facts));
        Ok(Self { unit, plan, timeout: request.timeout, hint })
    }

    /// Runs the command and waits for its result.
    pub(super) async fn run(self, systemd: Systemd) -> ProbeReport {
        let (output, pipe) = match Output::new() {
            Ok(ends) => ends,
            Err(error) => {
                debug!(unit = self.unit, %error, "a check's command was not run");
                return ProbeResult::NotRun.into();
            }
        };
        let limit = self.timeout.to_duration() + OVERHEAD;
        let running = async {
            self.run_to_end(&systemd, pipe.as_fd()).await.unwrap_or_else(|error| match error.start_error() {
                Some(StartError::BadUnit(why) | StartError::Missing(why)) => ProbeResult::Failed(why),
                Some(StartError::Resources(_) | StartError::ShuttingDown(_)) | None => {
                    debug!(unit = self.unit, "a check's command was not run: {}", error_chain(&error));
                    ProbeResult::NotRun
                }
            })
        };
        // If the command cannot be killed, the next probe finds its unit.
        let (result, output) = output.of(tokio::time::timeout(limit, running)).await;
        let result = result.unwrap_or(ProbeResult::NotRun);
        if result != ProbeResult::Exited(0) && !output.is_empty() {
            info!(unit = self.unit, "a check's command failed with the output {output:?}");
        }
        ProbeReport { result, address: None, output }
    }

    async fn run_to_end(&self, systemd: &Systemd, output: BorrowedFd<'_>) -> Result<ProbeResult, Error> {
        let properties = self.plan.complete(systemd).await?;
        Ok(match systemd.run_with_output(&self.unit, &properties, Some(output)).await? {
            RunResult::Succeeded => ProbeResult::Exited(0),
            RunResult::Failed(unit) if unit.result == "exit-code" && unit.exec_main_status == EXIT_NOT_FOUND => {
                ProbeResult::Failed(format!("the command exited with status {EXIT_NOT_FOUND}; {}", self.hint))
            }
            RunResult::Failed(unit) => {
                result_of(&unit, self.plan.properties.keys().any(|name| name.starts_with("LoadCredential")))
            }
            RunResult::Cancelled(job_result) => {
                debug!(unit = self.unit, end = job_result, "a check's command was cancelled");
                ProbeResult::NotRun
            }
            RunResult::Exists => {
                let now = Timestamp(jiff::Timestamp::now().as_millisecond());
                match systemd.observe(&self.unit).await? {
                    Some(unit) if self.cannot_be_killed(&unit, now) => {
                        ProbeResult::Failed("the command of an earlier check was killed and has not exited".to_owned())
                    }
                    _ => ProbeResult::NotRun,
                }
            }
        })
    }

    /// Whether a previous probe's unit is long past its timeout. A younger unit belongs to the previous agent.
    fn cannot_be_killed(&self, unit: &ObservedUnit, now: Timestamp) -> bool {
        let overhead = Millis(u64::try_from(OVERHEAD.as_millis()).unwrap_or(u64::MAX));
        !unit.has_exited() && unit.main_started_at.is_some_and(|at| at + self.timeout + overhead < now)
    }
}

/// Converts the state of a failed unit.
fn result_of(unit: &ObservedUnit, has_credentials: bool) -> ProbeResult {
    match unit.result.as_str() {
        // The credential's file is missing on the node. The task has read it before and is not at fault.
        "exit-code" if has_credentials && unit.exec_main_status == EXIT_CREDENTIALS => ProbeResult::NotRun,
        "exit-code" => ProbeResult::Exited(unit.exec_main_status),
        "timeout" => ProbeResult::TimedOut,
        "signal" | "core-dump" => {
            let signal = Signal::try_from(unit.exec_main_status).map_or("a signal", Signal::as_str);
            ProbeResult::Failed(format!("the command was killed by {signal}"))
        }
        "oom-kill" => ProbeResult::Failed("the command ran out of memory".to_owned()),
        // systemd could not start the command.
        "resources" => ProbeResult::NotRun,
        other => ProbeResult::Failed(format!("the command failed: {other}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::prober::tests::{facts, request, spec};
    use drover_core::model::ids::TaskId;
    use drover_core::model::tasks::health::Probe;
    use drover_core::node::unit::{ActiveState, UnitsPerSlice, plan};

    fn command(user: Option<&str>) -> Command {
        let spec = TaskSpec { user: user.map(str::to_owned), ..spec() };
        let request = request(Probe::Command("test -e $HOME/up".into()), 3000);
        Command::new(&request, "test -e $HOME/up", &spec, "drover-apps-web-_2.slice", &[], &facts()).unwrap()
    }

    #[test]
    fn a_command_runs_like_its_task() {
        use PropertyValue as V;
        let command = command(None);
        assert_eq!(command.unit, "droverd-check-0-web.1.service");
        let of = |name: &str| command.plan.properties.get(name);
        let spec = spec();
        let task = plan(&TaskId::new("web.1"), &spec, &facts(), &UnitsPerSlice::new()).unwrap();
        let changed: Vec<&str> =
            task.properties.iter().filter(|(name, value)| of(name) != Some(value)).map(|(name, _)| &**name).collect();
        let expect = [
            "CollectMode",
            "Description",
            "ExecStart",
            "ExitType",
            "LogExtraFields",
            "RemainAfterExit",
            "RuntimeMaxUSec",
            "Slice",
            "StandardOutput",
            "Type",
        ];
        assert_eq!(changed, expect, "sandbox, environment and limits are those of the task");
        let argv = ["/bin/sh", "-c", "test -e $$HOME/up"].map(str::to_owned).to_vec();
        assert_eq!(of("ExecStart"), Some(&V::Exec { path: "/bin/sh".into(), argv }));
        assert_eq!(of("Slice"), Some(&V::Text("drover-apps-web-_2.slice".into())));
        assert_eq!(of("TimeoutStartUSec"), Some(&V::U64(3_000_000)));
        assert_eq!((of("AddRef"), of("KillSignal")), (None, Some(&V::I32(9))));
        assert_eq!(of("DynamicUser"), Some(&V::Bool(true)));
        let named = self::command(Some("www-data"));
        assert_eq!(named.plan.properties.get("User"), Some(&V::Text("www-data".into())));
        assert!(!named.plan.properties.contains_key("DynamicUser"));
    }

    #[test]
    fn the_result_follows_from_the_state_of_the_unit() {
        let unit =
            |result: &str, status| ObservedUnit { result: result.into(), exec_main_status: status, ..ObservedUnit::default() };
        let result = |result: &str, status| result_of(&unit(result, status), false);
        assert_eq!(result("exit-code", 7), ProbeResult::Exited(7));
        assert_eq!(result("timeout", 9), ProbeResult::TimedOut);
        assert_eq!(result("signal", 11), ProbeResult::Failed("the command was killed by SIGSEGV".into()));
        assert_eq!(result("resources", 0), ProbeResult::NotRun);
        assert_eq!(result("exit-code", 243), ProbeResult::Exited(243));
        assert_eq!(result_of(&unit("exit-code", 243), true), ProbeResult::NotRun);
        assert_eq!(result_of(&unit("exit-code", 7), true), ProbeResult::Exited(7));
    }

    #[test]
    fn only_a_command_long_past_its_timeout_counts_as_a_failure() {
        let command = command(None);
        let started_at = Timestamp(1_000_000);
        let unit = |active| ObservedUnit { active, main_started_at: Some(started_at), ..ObservedUnit::default() };
        let hangs = unit(ActiveState::Deactivating);
        assert!(!command.cannot_be_killed(&hangs, started_at + Millis(4000)), "the previous agent may have started it");
        assert!(command.cannot_be_killed(&hangs, started_at + Millis(6000)));
        assert!(!command.cannot_be_killed(&unit(ActiveState::Failed), started_at + Millis(6000)));
    }
}
