//! Proposals on behalf of a caller: checks what it may write, proposes the commands and logs them.

use super::api::Api;
use super::caller::Caller;
use super::planning::{InFlight, Uninterrupted};
use crate::command_log::CommandLog;
use crate::metrics;
use drover_consensus::{Proposal, ProposeError};
use drover_core::requests::access::check_all;
use drover_core::requests::ambiguous_paths;
use drover_core::state::{ClusterState, Command, Rejection};
use itertools::Itertools;

impl Api {
    /// Checks that the caller may write everything that the commands change.
    ///
    /// # Errors
    /// [`ProposeError::Forbidden`], with everything that the caller may not write.
    pub(super) fn check_access(&self, caller: &Caller, commands: &[Command]) -> Result<(), ProposeError> {
        Ok(self.consensus.read(|state| check_all(&caller.grant, commands, state))?)
    }

    /// Checks that the state would stay below its maximum size, for commands that are not proposed.
    ///
    /// # Errors
    /// [`Rejection::Full`](drover_core::state::Rejection::Full).
    pub(super) fn check_state_size(&self, commands: &[Command]) -> Result<(), ProposeError> {
        let (_, mut state) = self.consensus.copy();
        // The estimate lacks the deployments, which only show when the commands are applied.
        let room = state.check_size_limit(commands).and_then(|()| {
            let mut results = commands.iter().map(|command| state.apply(command).result);
            results.find(|result| matches!(result, Err(Rejection::Full(_)))).unwrap_or(Ok(()))
        });
        room.map_err(ProposeError::from).inspect_err(count_if_full)
    }

    /// Proposes commands together that were planned with [exclusive access](super::planning::PlanningState::exclusive), and returns the log
    /// index of each. Proposes none of them if the caller may not write one, or if the state would become too large.
    pub(super) async fn propose_all(&self, caller: &Caller, commands: Vec<Command>) -> Vec<Result<u64, ProposeError>> {
        let count = commands.len();
        match self.read(|state| self.submit(caller, commands, state)) {
            Ok(submitted) => submitted.results_of_planned(self.planning.submitted()).await,
            Err(error) => {
                count_if_full(&error);
                vec![Err(error); count]
            }
        }
    }

    /// Submits commands that were planned on `state`. Later proposals follow them in the log.
    ///
    /// # Errors
    /// The caller may not write one of them, one [admits too much](ambiguous_paths), or the state would become too large. Then nothing is proposed.
    fn submit(&self, caller: &Caller, commands: Vec<Command>, state: &ClusterState) -> Result<Submitted, ProposeError> {
        check_all(&caller.grant, &commands, state)?;
        ambiguous_paths::check(state, &commands)?;
        state.check_size_limit(&commands)?;
        let logs = logs_of(&commands, state);
        let by_caller = |command| self.consensus.with_principal(Some(&caller.name), command);
        Ok(Submitted { logs, proposal: self.consensus.submit(commands.into_iter().map(by_caller).collect_vec()) })
    }

    /// Submits commands that were planned on the predicted state, and applies them to it. They are rejected if other definitions have changed
    /// meanwhile. Returns `None`, and proposes nothing, if the caller may not write one of them or the predicted state rejects one, for
    /// example because it is full. The predicted state may then contain some of them.
    pub(super) fn submit_predicted(
        &self,
        caller: &Caller,
        commands: Vec<Command>,
        state: &mut ClusterState,
    ) -> Option<Submitted> {
        check_all(&caller.grant, &commands, state).ok()?;
        ambiguous_paths::check(state, &commands).ok()?;
        let logs = logs_of(&commands, state);
        let mut proposed = Vec::with_capacity(commands.len());
        for command in commands {
            let changed_at = state.definitions_changed_at;
            state.apply(&command).result.ok()?;
            let mut command = self.consensus.with_principal(Some(&caller.name), command);
            if let Command::By { planned_on, .. } = &mut command {
                *planned_on = Some(changed_at);
            }
            proposed.push(command);
        }
        Some(Submitted { logs, proposal: self.consensus.submit(proposed) })
    }

    /// Proposes one command that needs no planning.
    pub(super) async fn propose(&self, caller: &Caller, command: Command) -> Result<u64, ProposeError> {
        let submitted = self.read(|state| self.submit(caller, vec![command], state));
        submitted.inspect_err(count_if_full)?.results().await.pop().unwrap_or(Err(ProposeError::Unavailable))
    }
}

/// The log lines of each command. `state` is the one before the commands.
fn logs_of(commands: &[Command], state: &ClusterState) -> Vec<Vec<CommandLog>> {
    let is_logged = |command: &&Command| is_always_logged(command) || tracing::enabled!(tracing::Level::DEBUG);
    let logs =
        |command: &Command| command.members().iter().filter(is_logged).map(|one| CommandLog::new(one, state)).collect_vec();
    commands.iter().map(logs).collect_vec()
}

/// Counts an error if the state would have become too large.
fn count_if_full(error: &ProposeError) {
    if let ProposeError::Rejected(Rejection::Full(_)) = error {
        metrics::LIMITS_HIT.inc(["state"]);
    }
}

/// Submitted commands with their log lines.
pub(super) struct Submitted {
    logs: Vec<Vec<CommandLog>>,
    proposal: Proposal,
}

impl Submitted {
    /// Whether the commands are in the queue. Otherwise they are not proposed.
    pub(super) fn is_queued(&self) -> bool {
        self.proposal.is_queued()
    }

    /// As [`Submitted::results`], for a planned change. The wait goes on if the client disconnects: see [`super::planning`].
    pub(super) async fn results_of_planned(self, in_flight: InFlight) -> Vec<Result<u64, ProposeError>> {
        Uninterrupted::new(in_flight.wait_for(self.results())).await
    }

    /// Waits until the commands are applied, and logs the results.
    pub(super) async fn results(self) -> Vec<Result<u64, ProposeError>> {
        let results = self.proposal.results().await;
        for (logs, result) in self.logs.iter().zip(&results) {
            match result {
                Ok(index) => logs.iter().for_each(|log| log.log_applied(*index)),
                Err(error) => {
                    count_if_full(error);
                    logs.iter().for_each(|log| log.log_failed(error));
                }
            }
        }
        results
    }
}

/// Whether a command is also logged at the default log level: deployments, changes of owners, removed and cordoned nodes, quotas, registered and removed
/// frameworks, and who has access.
/// A log line costs more than most writes, so the others are logged only if the level is debug.
fn is_always_logged(command: &Command) -> bool {
    matches!(
        command,
        Command::ChangeApps { .. }
            | Command::ChangeGroups { .. }
            | Command::SetOwners { .. }
            | Command::RemoveAgent { .. }
            | Command::AdmitEdge { .. }
            | Command::ChangeSettings { .. }
            | Command::CordonAgent { .. }
            | Command::ScheduleMaintenance { .. }
            | Command::ChangeUpgrade { .. }
            | Command::ChangeKeys { .. }
            | Command::ChangeVolumes { .. }
            | Command::ChangeRehearsal { .. }
            | Command::ChangeBackups { .. }
            | Command::ChangeCertificates { .. }
            | Command::SetQuotas { .. }
            | Command::SubscribeFramework { .. }
            | Command::RemoveFramework { .. }
            | Command::PutJoinToken { .. }
            | Command::PutSecret { .. }
            | Command::RemoveSecret { .. }
            | Command::RecordExec { .. }
            | Command::QueueOneOff { .. }
            | Command::ChangeNotifier { .. }
            | Command::PutPrincipal { .. }
            | Command::RemovePrincipal { .. }
    )
}
