//! The operations of frameworks on reservations and volumes, and their results.

use super::{named_resources, wire};
use drover_core::leader::frameworks::LaunchError;
use drover_core::model::frameworks::framework::ReservationRequest;
use drover_core::model::frameworks::reservation::ReservationAction;
use drover_core::model::ids::{AgentId, FrameworkTaskId};
use wire::{OperationState, OperationType};

/// Reads an operation that launches no tasks.
///
/// # Errors
/// The message of the `OPERATION_ERROR` status.
pub fn operation(operation: &wire::Operation) -> Result<ReservationRequest, String> {
    let (action, resources) = match (operation.r#type(), operation) {
        (OperationType::Reserve, wire::Operation { reserve: Some(reserve), .. }) => {
            if !reserve.source.is_empty() {
                return Err("reserve.source must not be set by a framework".to_owned());
            }
            (ReservationAction::Reserve, &reserve.resources)
        }
        (OperationType::Unreserve, wire::Operation { unreserve: Some(unreserve), .. }) => {
            (ReservationAction::Unreserve, &unreserve.resources)
        }
        (OperationType::Create, wire::Operation { create: Some(create), .. }) => {
            (ReservationAction::CreateVolumes, &create.volumes)
        }
        (OperationType::Destroy, wire::Operation { destroy: Some(destroy), .. }) => {
            (ReservationAction::DestroyVolumes, &destroy.volumes)
        }
        (OperationType::Reserve | OperationType::Unreserve | OperationType::Create | OperationType::Destroy, _) => {
            return Err("the operation needs the field that belongs to its type".to_owned());
        }
        (other, _) => {
            let name = serde_json::to_string(&other).unwrap_or_default();
            return Err(format!("operations of the type {} are not supported", name.trim_matches('"')));
        }
    };
    let id = operation.id.as_ref().map(|id| id.value.clone());
    // The same rules as for ids of tasks.
    id.iter().try_for_each(|id| FrameworkTaskId::parse(id).map(drop)).map_err(|error| format!("id {error}"))?;
    Ok(ReservationRequest { id, action, resources: named_resources(resources)? })
}

/// The result of an operation. It needs no acknowledgement, because drover does not remember it.
pub fn operation_status(id: &str, agent: Option<&AgentId>, result: &Result<(), LaunchError>) -> wire::OperationStatus {
    let (state, message) = match result {
        Ok(()) => (OperationState::OperationFinished, None),
        Err(error @ LaunchError::Rejected(_)) => (OperationState::OperationDropped, Some(error.to_string())),
        Err(error) => (OperationState::OperationError, Some(error.to_string())),
    };
    wire::OperationStatus {
        operation_id: Some(id.into()),
        state: state.into(),
        message,
        agent_id: agent.map(|agent| agent.as_str().into()),
    }
}

/// The state of an operation, in response to a reconciliation. Operations end immediately, and drover remembers none.
pub fn unknown_operation(operation: &wire::call::ReconciledOperation) -> wire::OperationStatus {
    wire::OperationStatus {
        operation_id: Some(operation.operation_id.clone()),
        state: OperationState::OperationUnknown.into(),
        message: Some("it has ended: the next offers show the reservations and volumes".to_owned()),
        agent_id: operation.agent_id.clone(),
    }
}
