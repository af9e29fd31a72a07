//! Reads the calls of a framework's scheduler, and writes the events for it.

use super::messages::call::Message;
use super::messages::call::Type as CallType;
use super::messages::event::{Error, Failure, Offers, Rescind, Subscribed, Type, Update, UpdateOperationStatus};
use super::messages::{Call, Event, Id, MasterInfo, Offer, Operation, OperationStatus, TaskStatus};
use super::{Encoding, UUID_BYTES, decode, record};
use data_encoding::BASE64;
use drover_core::model::ids::{AgentId, FrameworkId, FrameworkTaskId, OfferId};
use prost::Message as _;
use std::time::Duration;

/// Time between two heartbeats, as in Mesos.
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(15);

/// Maximum number of offers, operations, tasks and reserved resources in a call. They can take much more memory than their
/// encoding.
const ITEMS_MAX: usize = 100_000;

/// Reads a call.
///
/// # Errors
/// Names the first field that is missing or has the wrong type. Or there are too many values. Protobuf does not show whether a required
/// field is missing: it is empty then.
pub fn decode_call(encoding: Encoding, body: &[u8]) -> Result<Call, String> {
    decode::call(encoding, body)
}

/// Checks that a call has the fields that its type needs, and not too many items.
///
/// # Errors
/// The first one that is missing or invalid.
pub fn validate(call: &Call) -> Result<(), String> {
    let Some(Ok(kind)) = call.r#type.map(CallType::try_from) else {
        return Err("'type' must be a type of calls".to_owned());
    };
    let (field, is_given) = match kind {
        CallType::Unknown | CallType::Teardown | CallType::Revive | CallType::Suppress => ("", true),
        CallType::Subscribe => ("subscribe", call.subscribe.is_some()),
        CallType::Accept => ("accept", call.accept.is_some()),
        CallType::Decline => ("decline", call.decline.is_some()),
        CallType::Kill => ("kill", call.kill.is_some()),
        CallType::Shutdown => ("shutdown", call.shutdown.is_some()),
        CallType::Acknowledge => ("acknowledge", call.acknowledge.is_some()),
        CallType::Reconcile => ("reconcile", call.reconcile.is_some()),
        CallType::Message => ("message", call.message.is_some()),
        CallType::Request => ("request", call.request.is_some()),
        CallType::AcceptInverseOffers => ("accept_inverse_offers", call.accept_inverse_offers.is_some()),
        CallType::DeclineInverseOffers => ("decline_inverse_offers", call.decline_inverse_offers.is_some()),
        CallType::AcknowledgeOperationStatus => ("acknowledge_operation_status", call.acknowledge_operation_status.is_some()),
        CallType::ReconcileOperations => ("reconcile_operations", call.reconcile_operations.is_some()),
        CallType::UpdateFramework => ("update_framework", call.update_framework.is_some()),
    };
    if !is_given {
        return Err(format!("a call of this type needs '{field}'"));
    }
    if count_items(call) > ITEMS_MAX {
        return Err(format!("a call must not have more than {ITEMS_MAX} offers, operations, tasks and reserved resources"));
    }
    if let (CallType::Subscribe, Some(subscribe)) = (kind, &call.subscribe) {
        let is_same = value_of(call.framework_id.as_ref()) == value_of(subscribe.framework_info.id.as_ref());
        return if is_same {
            Ok(())
        } else {
            Err("'framework_id' must be the same as 'subscribe.framework_info.id'".to_owned())
        };
    }
    if call.framework_id.is_none() {
        return Err("a call of this type needs 'framework_id'".to_owned());
    }
    let acknowledged = match kind {
        CallType::Acknowledge => call.acknowledge.as_ref().map(|update| (&update.uuid, true)),
        CallType::AcknowledgeOperationStatus => {
            call.acknowledge_operation_status.as_ref().map(|update| (&update.uuid, update.agent_id.is_some()))
        }
        _ => None,
    };
    match acknowledged {
        Some((uuid, _)) if uuid.len() != UUID_BYTES => Err(format!("'{field}.uuid' must have {UUID_BYTES} bytes")),
        Some((_, false)) => Err(format!("'{field}.agent_id' is missing")),
        _ => Ok(()),
    }
}

/// Number of offers, operations, tasks and reserved resources in a call.
fn count_items(call: &Call) -> usize {
    let items = |operation: &Operation| {
        operation.launch.as_ref().map_or(0, |launch| launch.task_infos.len())
            + operation.launch_group.as_ref().map_or(0, |group| group.task_group.tasks.len())
            + operation.reserve.as_ref().map_or(0, |reserve| reserve.source.len() + reserve.resources.len())
            + operation.unreserve.as_ref().map_or(0, |unreserve| unreserve.resources.len())
            + operation.create.iter().chain(&operation.destroy).map(|changed| changed.volumes.len()).sum::<usize>()
    };
    let operations = call.accept.iter().flat_map(|accept| &accept.operations);
    operations.map(|operation| 1 + items(operation)).sum::<usize>()
        + call.accept.as_ref().map_or(0, |accept| accept.offer_ids.len())
        + call.decline.as_ref().map_or(0, |decline| decline.offer_ids.len())
        + call.reconcile.as_ref().map_or(0, |reconcile| reconcile.tasks.len())
        + call.reconcile_operations.as_ref().map_or(0, |reconcile| reconcile.operations.len())
}

/// The value of an id. An empty one is the same as none.
fn value_of(id: Option<&Id>) -> &str {
    id.map_or("", |id| id.value.as_str())
}

impl Event {
    /// The record of the event in a stream.
    pub fn to_record(&self, encoding: Encoding) -> Vec<u8> {
        record::encode(&match encoding {
            Encoding::Json => drover_core::model::json::to_vec(self),
            Encoding::Protobuf => self.encode_to_vec(),
        })
    }

    /// The size of its fields, in bytes.
    pub fn size(&self) -> usize {
        self.encoded_len()
    }

    /// The first event of a subscription.
    pub fn subscribed(framework: &FrameworkId, master: MasterInfo) -> Self {
        let subscribed = Subscribed {
            framework_id: framework.as_str().into(),
            heartbeat_interval_seconds: Some(HEARTBEAT_INTERVAL.as_secs_f64()),
            master_info: Some(master),
        };
        Self { subscribed: Some(subscribed), ..Self::of(Type::Subscribed) }
    }

    /// Shows the framework that its subscription exists. Sent after [`Event::subscribed`] and then once in [`HEARTBEAT_INTERVAL`].
    pub fn heartbeat() -> Self {
        Self::of(Type::Heartbeat)
    }

    /// The last event of a subscription that the leader ends.
    pub fn error(message: &str) -> Self {
        Self { error: Some(Error { message: message.to_owned() }), ..Self::of(Type::Error) }
    }

    /// New offers. Mesos' Go library ends the subscription if a record has more than 4 MiB.
    pub fn offers(offers: Vec<Offer>) -> Self {
        Self { offers: Some(Offers { offers }), ..Self::of(Type::Offers) }
    }

    /// An offer is no longer valid.
    pub fn rescind(offer: &OfferId) -> Self {
        Self { rescind: Some(Rescind { offer_id: offer.as_str().into() }), ..Self::of(Type::Rescind) }
    }

    /// The state of a task.
    pub fn update(status: TaskStatus) -> Self {
        Self { update: Some(Update { status }), ..Self::of(Type::Update) }
    }

    /// A message of an executor, in base64.
    pub fn message(agent: &AgentId, executor: &FrameworkTaskId, data: &str) -> Self {
        let data = BASE64.decode(data.as_bytes()).unwrap_or_default();
        let message = Message { agent_id: agent.as_str().into(), executor_id: executor.as_str().into(), data };
        Self { message: Some(message), ..Self::of(Type::Message) }
    }

    /// An executor has terminated. `status`: as `wait` returns it. `None`: unknown.
    pub fn executor_terminated(agent: &AgentId, executor: &FrameworkTaskId, status: Option<i32>) -> Self {
        let failure = Failure {
            agent_id: Some(agent.as_str().into()),
            executor_id: Some(executor.as_str().into()),
            status: Some(status.unwrap_or(-1)),
        };
        Self { failure: Some(failure), ..Self::of(Type::Failure) }
    }

    /// The state of an operation.
    pub fn update_operation_status(status: OperationStatus) -> Self {
        Self { update_operation_status: Some(UpdateOperationStatus { status }), ..Self::of(Type::UpdateOperationStatus) }
    }

    fn of(kind: Type) -> Self {
        Self { r#type: Some(kind.into()), ..Self::default() }
    }
}
