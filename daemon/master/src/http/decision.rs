//! How requests that depend on the state are handled. A function of the state makes a decision: a response, or
//! commands to propose and the response to send once they are applied.
//!
//! ```text
//! request ─▶ decide(state) ─▶ Decision::Respond ────────────────────▶ response
//!               ▲        └──▶ Decision::Propose ─▶ consensus ─ applied ──┘
//!               └──────────────────── rejected: the state has changed ◀─┘
//! ```
//! The first decision about a change is made on a [predicted state](super::planning). So changes of many clients are committed together.

use super::api::Api;
use super::caller::Caller;
use super::problem::ProblemResponse;
use super::request::is_read;
use super::response::ApiResponse;
use drover_consensus::ProposeError;
use drover_core::decide::{data_nodes, ways_back};
use drover_core::model::cluster::feature::Feature;
use drover_core::requests::declaration;
use drover_core::state::{ClusterState, Command, Rejection};
use hyper::Method;
use itertools::Itertools;

/// Number of attempts with [exclusive access](super::planning::PlanningState::exclusive) to apply a change before the client gets an
/// error. Meanwhile no other changes of apps and jobs are planned. The leader's own decisions, status updates, and requests that change no
/// definition can interfere: stopping a task, running a job, removing a node.
const ATTEMPTS: usize = 10;

/// Number of attempts on a predicted state, before those with exclusive access.
const PREDICTED_ATTEMPTS: usize = 3;

/// The result of a decision on a predicted state.
enum Prediction<R> {
    /// The commands were applied. With the response.
    Applied(R),
    /// The state was different when the commands were to be applied.
    Wrong,
    /// The decision must be made on the committed state: there is nothing to propose, the request is wrong, or it kills tasks.
    Insufficient,
}

/// What to do about a request.
#[derive(Debug)]
pub(super) enum Decision<R> {
    /// Send this response.
    Respond(R),
    /// Propose these commands together, and send the response once they are applied.
    Propose { commands: Vec<Command>, response: R },
}

/// Why a decision could not be carried out.
pub(super) enum DecisionError<E> {
    /// The request is wrong.
    Request(E),
    /// This master does not lead any more.
    NoLeader,
    /// The commands were not applied, and another decision would not help.
    Propose(ProposeError),
    /// The state changed during each attempt.
    Contended,
}

impl<E> From<ApiResponse> for Result<Decision<ApiResponse>, E> {
    fn from(response: ApiResponse) -> Self {
        Ok(Decision::Respond(response))
    }
}

impl From<DecisionError<Self>> for ProblemResponse {
    fn from(error: DecisionError<Self>) -> Self {
        match error {
            DecisionError::Request(problem) => problem,
            DecisionError::NoLeader => Self::no_leader("this master does not lead any more").remedy("try again"),
            DecisionError::Propose(error) => error.into(),
            DecisionError::Contended => Self::conflict("the cluster has changed during each attempt").remedy("try again"),
        }
    }
}

impl Api {
    /// Decides about a request and proposes the commands, if there are any. Decides again if the state has changed before they are applied.
    /// Returns the response, with a [`warning`] about the change.
    pub(super) async fn decide_and_propose<R, E>(
        &self,
        caller: &Caller,
        method: &Method,
        decide: impl Fn(&ClusterState) -> Result<Decision<R>, E>,
    ) -> Result<(R, Option<String>), DecisionError<E>> {
        let decide = |state: &ClusterState| {
            Ok(match decide(state)? {
                Decision::Respond(response) => Decision::Respond((response, None)),
                Decision::Propose { commands, response } => {
                    Decision::Propose { response: (response, warning(state, &commands)), commands }
                }
            })
        };
        // The router has confirmed the leadership for reads.
        if is_read(method) {
            return self.decide_on_committed(caller, true, decide).await;
        }
        let may_predict = self.consensus.read(|state| state.has(Feature::PredictedPlans));
        for _ in 0..if may_predict { PREDICTED_ATTEMPTS } else { 0 } {
            match self.propose_predicted(caller, &decide).await.map_err(DecisionError::Propose)? {
                Prediction::Applied(response) => return Ok(response),
                Prediction::Wrong => {}
                Prediction::Insufficient => break,
            }
        }
        let _guard = self.planning.exclusive().await;
        self.decide_on_committed(caller, false, decide).await
    }

    /// As [`Api::decide_and_propose`], but without a prediction and without a warning. For decisions that take long, on drover's
    /// own routes: for those the router has confirmed the leadership.
    pub(super) async fn decide_exclusively<R, E>(
        &self,
        caller: &Caller,
        decide: impl FnMut(&ClusterState) -> Result<Decision<R>, E>,
    ) -> Result<R, DecisionError<E>> {
        let _guard = self.planning.exclusive().await;
        self.decide_on_committed(caller, true, decide).await
    }

    /// `is_confirmed`: whether this master has confirmed its leadership since the request arrived.
    async fn decide_on_committed<R, E>(
        &self,
        caller: &Caller,
        mut is_confirmed: bool,
        mut decide: impl FnMut(&ClusterState) -> Result<Decision<R>, E>,
    ) -> Result<R, DecisionError<E>> {
        for _ in 0..ATTEMPTS {
            let mut decision = self.read(&mut decide);
            if !is_confirmed && !matches!(decision, Ok(Decision::Propose { .. })) {
                // Nothing is proposed, so the response must be as fresh as that to a read.
                self.consensus.read_index().await.map_err(|_| DecisionError::NoLeader)?;
                is_confirmed = true;
                decision = self.read(&mut decide);
            }
            let (commands, response) = match decision.map_err(DecisionError::Request)? {
                Decision::Respond(response) => return Ok(response),
                Decision::Propose { commands, response } => (commands, response),
            };
            if self.try_propose(caller, commands).await.map_err(DecisionError::Propose)? {
                return Ok(response);
            }
        }
        Err(DecisionError::Contended)
    }

    /// Decides on the predicted state and proposes the commands.
    async fn propose_predicted<R, E>(
        &self,
        caller: &Caller,
        decide: &impl Fn(&ClusterState) -> Result<Decision<R>, E>,
    ) -> Result<Prediction<R>, ProposeError> {
        let mut state = self.planning.predict(&self.consensus).await;
        let Ok(Decision::Propose { commands, response }) = decide(&state) else { return Ok(Prediction::Insufficient) };
        let may_be_rejected = may_be_rejected(&commands);
        if may_be_rejected.contains(&true) || commands.iter().any(needs_committed_state) {
            return Ok(Prediction::Insufficient);
        }
        let Some(submitted) = self.submit_predicted(caller, commands, &mut state) else {
            state.discard();
            return Ok(Prediction::Insufficient);
        };
        let results = if submitted.is_queued() {
            let in_flight = self.planning.submitted();
            drop(state);
            submitted.results_of_planned(in_flight).await
        } else {
            state.discard();
            submitted.results().await
        };
        let is_applied = is_applied(results, may_be_rejected)?;
        Ok(if is_applied { Prediction::Applied(response) } else { Prediction::Wrong })
    }

    /// Proposes commands. Returns `false` if the state has changed since they were planned.
    async fn try_propose(&self, caller: &Caller, commands: Vec<Command>) -> Result<bool, ProposeError> {
        let may_be_rejected = may_be_rejected(&commands);
        is_applied(self.propose_all(caller, commands).await, may_be_rejected)
    }
}

/// What a client should know about its commands: data can get a second writer or older code, or the files of an owner will undo them.
fn warning(state: &ClusterState, commands: &[Command]) -> Option<String> {
    let warnings = [
        data_nodes::warn_if_unprotected(state, commands),
        ways_back::warn_of_newer_data(state, commands),
        declaration::warn_if_owned(state, commands),
    ];
    warnings.into_iter().flatten().reduce(|first, second| format!("{first}. {second}"))
}

/// Whether the commands were applied, except those that may be rejected. `false`: the state has changed since they were planned.
fn is_applied(results: Vec<Result<u64, ProposeError>>, may_be_rejected: Vec<bool>) -> Result<bool, ProposeError> {
    for (result, may_be_rejected) in results.into_iter().zip(may_be_rejected) {
        match result {
            Ok(_) => {}
            Err(ProposeError::Rejected(_)) if may_be_rejected => {}
            Err(error @ ProposeError::Rejected(Rejection::LimitReached(_) | Rejection::Full(_))) => return Err(error),
            Err(ProposeError::Rejected(_)) => return Ok(false),
            Err(error) => return Err(error),
        }
    }
    Ok(true)
}

/// Whether a command depends on something that a predicted state may lack, without being rejected for that.
fn needs_committed_state(command: &Command) -> bool {
    match command {
        // The tasks that the leader has launched meanwhile.
        Command::ChangeApps { deployment, .. } => !deployment.kill_first.is_empty(),
        // A slot that has fired meanwhile. The jobs that inherit the schedule would run it again.
        Command::RemoveJob { children, .. } => children.iter().any(|child| child.next.is_some()),
        // A drain that has just been requested through drover's own API. It would end.
        Command::CordonAgent { .. }
        | Command::ScheduleMaintenance { .. }
        | Command::ChangeUpgrade { .. }
        | Command::ChangeKeys { .. } => true,
        // The leader may have ended it meanwhile.
        Command::ChangeRehearsal { .. } => true,
        // The runs that have started or finished meanwhile.
        Command::SkipSlots { .. }
        | Command::AssignNodes { .. }
        | Command::StopRun { .. }
        | Command::ReportAttempt { .. }
        | Command::ChangeRepair { .. } => true,
        Command::Atomic(_) | Command::By { .. } => command.members().iter().any(needs_committed_state),
        Command::AdmitAgent { .. }
        | Command::AdmitEdge { .. }
        | Command::SetConfiguration { .. }
        | Command::MarkAgentUnreachable { .. }
        | Command::MarkAgentAbsent { .. }
        | Command::RemoveAgent { .. }
        | Command::RevokeNode { .. }
        | Command::RecoverCluster { .. }
        | Command::SetRoleWeight { .. }
        | Command::SetQuotas { .. }
        | Command::ChangeReservation { .. }
        | Command::ChangeVolumes { .. }
        | Command::ChangeBackups { .. }
        | Command::SetNetwork { .. }
        | Command::ChangeSettings { .. }
        | Command::AssignSubnet { .. }
        | Command::ChangeCertificates { .. }
        | Command::SetBounds { .. }
        | Command::RaiseVersion { .. }
        | Command::ChangeGroups { .. }
        | Command::PutContents { .. }
        | Command::AdvanceDeployment { .. }
        | Command::CompleteActions { .. }
        | Command::CancelDeployment { .. }
        | Command::ChangeRollout { .. }
        | Command::ResetFailures { .. }
        | Command::MoveInstances { .. }
        | Command::LaunchTask { .. }
        | Command::LaunchGroup { .. }
        | Command::KillTask { .. }
        | Command::KillUnhealthy { .. }
        | Command::ResizeTask { .. }
        | Command::KillDrained { .. }
        | Command::RecordStatus { .. }
        | Command::ExpungeTask { .. }
        | Command::SetOwners { .. }
        | Command::PutJob { .. }
        | Command::StartRun { .. }
        | Command::RetryRun { .. }
        | Command::FinishRun { .. }
        | Command::MarkJobSuccess { .. }
        | Command::ChangeNotifier { .. }
        | Command::SetAlarm { .. }
        | Command::SetProblem { .. }
        | Command::AcknowledgeNotices { .. }
        | Command::SubscribeFramework { .. }
        | Command::DisconnectFramework { .. }
        | Command::RemoveFramework { .. }
        | Command::AcknowledgeUpdate { .. }
        | Command::PutJoinToken { .. }
        | Command::UseJoinToken { .. }
        | Command::PutSecret { .. }
        | Command::RemoveSecret { .. }
        | Command::RecordExec { .. }
        | Command::QueueOneOff { .. }
        | Command::CancelOneOff { .. }
        | Command::PutPrincipal { .. }
        | Command::RemovePrincipal { .. } => false,
    }
}

/// For each command, whether the request is fulfilled even if the command is rejected.
fn may_be_rejected(commands: &[Command]) -> Vec<bool> {
    let may_be_rejected = |command: &Command| match command {
        // The task may have terminated, or another client may have killed it.
        Command::KillTask { .. } | Command::StopRun { .. } => true,
        // The deployment may have finished. The command that is proposed with this one takes its changes back.
        Command::CancelDeployment { .. } => commands.len() > 1,
        // Nothing of a rejected list is applied.
        Command::Atomic(_) => false,
        Command::AdmitAgent { .. }
        | Command::MarkAgentUnreachable { .. }
        | Command::MarkAgentAbsent { .. }
        | Command::RemoveAgent { .. }
        | Command::RevokeNode { .. }
        | Command::RecoverCluster { .. }
        | Command::SetRoleWeight { .. }
        | Command::SetQuotas { .. }
        | Command::AdmitEdge { .. }
        | Command::SetConfiguration { .. }
        | Command::CordonAgent { .. }
        | Command::ScheduleMaintenance { .. }
        | Command::ChangeUpgrade { .. }
        | Command::ChangeKeys { .. }
        | Command::ChangeReservation { .. }
        | Command::ChangeVolumes { .. }
        | Command::ChangeBackups { .. }
        | Command::SetNetwork { .. }
        | Command::ChangeSettings { .. }
        | Command::AssignSubnet { .. }
        | Command::ChangeCertificates { .. }
        | Command::SetBounds { .. }
        | Command::RaiseVersion { .. }
        | Command::ChangeApps { .. }
        | Command::ChangeGroups { .. }
        | Command::PutContents { .. }
        | Command::AdvanceDeployment { .. }
        | Command::CompleteActions { .. }
        | Command::ChangeRollout { .. }
        | Command::ResetFailures { .. }
        | Command::MoveInstances { .. }
        | Command::LaunchTask { .. }
        | Command::LaunchGroup { .. }
        | Command::KillUnhealthy { .. }
        | Command::ResizeTask { .. }
        | Command::KillDrained { .. }
        | Command::RecordStatus { .. }
        | Command::ExpungeTask { .. }
        | Command::SetOwners { .. }
        | Command::PutJob { .. }
        | Command::RemoveJob { .. }
        | Command::StartRun { .. }
        | Command::SkipSlots { .. }
        | Command::AssignNodes { .. }
        | Command::ChangeRepair { .. }
        | Command::ChangeRehearsal { .. }
        | Command::ReportAttempt { .. }
        | Command::RetryRun { .. }
        | Command::FinishRun { .. }
        | Command::MarkJobSuccess { .. }
        | Command::ChangeNotifier { .. }
        | Command::SetAlarm { .. }
        | Command::SetProblem { .. }
        | Command::AcknowledgeNotices { .. }
        | Command::SubscribeFramework { .. }
        | Command::DisconnectFramework { .. }
        | Command::RemoveFramework { .. }
        | Command::AcknowledgeUpdate { .. }
        | Command::PutJoinToken { .. }
        | Command::UseJoinToken { .. }
        | Command::PutSecret { .. }
        | Command::RemoveSecret { .. }
        | Command::RecordExec { .. }
        | Command::QueueOneOff { .. }
        | Command::CancelOneOff { .. }
        | Command::PutPrincipal { .. }
        | Command::RemovePrincipal { .. }
        | Command::By { .. } => false,
    };
    commands.iter().map(may_be_rejected).collect_vec()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agents::Agents;
    use crate::cluster_listener::tests::{Machine, SETTINGS, weight};
    use crate::config::MasterConfig;
    use crate::http::caller::AuthMethod;
    use drover_api::chronos;
    use drover_core::leader::LaunchQueue;
    use drover_core::model::cluster::principal::Grant;
    use drover_core::model::ids::{AgentId, DeploymentId, JobName, Role};
    use drover_core::model::time::{Millis, Timestamp};
    use drover_core::state::JobChange;
    use futures_util::FutureExt;
    use std::sync::Arc;
    use tokio::sync::watch;

    fn api_of(master: &Machine) -> (Api, Caller) {
        let config = Arc::new(MasterConfig::new("n1", master.data_dir.path().to_owned()));
        let agents = Arc::new(Agents::new(Millis(1000), 1 << 20, 10));
        let (_, launch_queue) = watch::channel(LaunchQueue::default());
        let api = Api::new(master.consensus().clone(), agents, launch_queue, config, master.credentials(), master.history());
        (api, Caller { name: "root".to_owned(), grant: Grant::Admin, auth_method: AuthMethod::Socket })
    }

    /// With one thread, no change can be applied before its request is dropped.
    #[tokio::test]
    async fn a_change_is_planned_on_those_of_clients_that_have_disconnected() {
        let master = Machine::bootstrap("n1", SETTINGS).await;
        // Without `Feature::PredictedPlans`, no change is planned on a predicted state.
        master.consensus().raise_version(None, None, Timestamp(0)).await.unwrap();
        let (api, caller) = api_of(&master);
        // The response is the number of weights that the change is planned on.
        let change = |weight_milli| {
            move |state: &ClusterState| {
                Ok::<_, ()>(Decision::Propose { commands: vec![weight(weight_milli)], response: state.roles.len() })
            }
        };
        // A request that is dropped before it has a response is one whose client has disconnected.
        assert!(api.decide_and_propose(&caller, &Method::POST, change(1)).now_or_never().is_none());
        let next = api.decide_and_propose(&caller, &Method::POST, change(2)).await;
        assert_eq!(next.ok(), Some((1, None)));

        let exclusive = api.planning.exclusive().await;
        assert!(api.propose_all(&caller, vec![weight(3)]).now_or_never().is_none());
        drop(exclusive);
        let next = api.decide_and_propose(&caller, &Method::POST, change(4)).await;
        assert_eq!(next.ok(), Some((3, None)));
        assert_eq!(api.read(|state| state.roles.len()), 4, "all of them were applied");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn an_invalid_apply_needs_no_exclusive_access() {
        let master = Machine::bootstrap("n1", SETTINGS).await;
        let (api, caller) = api_of(&master);
        let api = Arc::new(api);
        let _exclusive = api.planning.exclusive().await;
        let (head, ()) = hyper::Request::post("/drover/v1/apply").body(()).unwrap().into_parts();
        let (route, path) = (drover_api::routes::Drover::Apply, Default::default());
        let response = crate::http::drover::handle(&api, &caller, route, &path, &head, r#"{"apps": [{}]}"#.into());
        assert_eq!(tokio::time::timeout(std::time::Duration::from_secs(30), response).await.unwrap().status(), 422);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn no_change_is_planned_on_one_that_is_not_proposed() {
        let master = Machine::bootstrap("n1", SETTINGS).await;
        master.consensus().raise_version(None, None, Timestamp(0)).await.unwrap();
        let (api, caller) = api_of(&master);
        // As long as a change is in progress, others are planned on the same predicted state.
        drop(api.planning.predict(&api.consensus).await);
        let in_progress = api.planning.submitted();
        let too_large = |_: &ClusterState| {
            let role = Role::new("x".repeat(20 << 20));
            let commands = vec![Command::SetRoleWeight { role, weight_milli: 1, at: Timestamp(0) }];
            Ok::<_, ()>(Decision::Propose { commands, response: () })
        };
        let rejected = api.decide_and_propose(&caller, &Method::POST, too_large).await;
        assert!(matches!(rejected, Err(DecisionError::Propose(ProposeError::TooLarge { .. }))));
        // The response is the number of weights that the change is planned on.
        let next =
            |state: &ClusterState| Ok::<_, ()>(Decision::Propose { commands: vec![weight(1)], response: state.roles.len() });
        // If the next change did not wait for a new copy, it would be planned before the other one is finished.
        let (next, ()) = tokio::join!(api.decide_and_propose(&caller, &Method::POST, next), async { drop(in_progress) });
        assert_eq!(next.ok(), Some((0, None)));
    }

    #[test]
    fn some_commands_are_not_planned_on_a_predicted_state() {
        assert!(needs_committed_state(&Command::CordonAgent { agent: AgentId::new("a"), cordon: None, at: Timestamp(0) }));
        assert!(!needs_committed_state(&weight(1)));
        let definition = serde_json::json!({ "name": "child", "command": "true", "schedule": "R/2026-01-01T00:00:00Z/PT1H" });
        let child = chronos::read_job(&definition, chronos::Kind::Scheduled, Timestamp(0)).unwrap();
        for next in [None, Some(Timestamp(1))] {
            let child = JobChange { job: child.clone(), next, remaining: None, based_on: Timestamp(0) };
            let name = JobName::parse("parent").unwrap();
            let remove = Command::RemoveJob { name, children: vec![child], owner: None, at: Timestamp(0) };
            assert_eq!(needs_committed_state(&remove), next.is_some(), "{next:?}");
            assert_eq!(needs_committed_state(&Command::Atomic(vec![weight(1), remove])), next.is_some(), "{next:?}");
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_deployment_that_finishes_while_it_is_reverted_need_not_be_cancelled() {
        let master = Machine::bootstrap("n1", SETTINGS).await;
        let (api, caller) = api_of(&master);
        let cancel = Command::CancelDeployment { id: DeploymentId::new("finished"), at: Timestamp(0) };
        // `weight` stands for the change that reverts it.
        assert_eq!(api.try_propose(&caller, vec![weight(1), cancel.clone()]).await, Ok(true));
        assert_eq!(api.try_propose(&caller, vec![cancel]).await, Ok(false), "the client gets a 404");
    }
}
