//! Targets for Mesos' APIs.

use super::clients::{check_state, check_unit};
use crate::fixture::{self, Leader};
use drover_core::leader::frameworks::FrameworkCall;
use drover_core::model::frameworks::framework::{EXECUTOR_DATA_BYTES_MAX, FrameworkInfo, Operation, TaskInfo};
use drover_core::model::frameworks::framework_spec::task_spec;
use drover_core::model::ids::{FrameworkId, Role, TaskId};
use drover_core::model::time::Millis;
use drover_core::node::ExecutorStatus;
use drover_core::state::Command;
use drover_mesos::messages::{Call, Event};
use drover_mesos::operator::v1::{self, CallError};
use drover_mesos::scheduler::{decode_call, validate};
use drover_mesos::{Encoding, convert, executor};
use prost::Message as _;
use std::collections::BTreeSet;

/// Maximum length of an error, in bytes.
const ERROR_BYTES_MAX: usize = 1000;

/// Number of operations that are passed to a leader.
const OPERATIONS_MAX: usize = 20;

/// A call of a framework. It is rejected with a sentence, or it has the same content in both encodings, and a leader can handle
/// it.
pub(super) fn scheduler_call(bytes: &[u8]) {
    for encoding in [Encoding::Json, Encoding::Protobuf] {
        let call = match decode_call(encoding, bytes) {
            Ok(call) => call,
            Err(error) => {
                check_sentence(&error);
                check_record(&error);
                continue;
            }
        };
        check_encodings(&call, encoding);
        match validate(&call) {
            Ok(()) => handle(&call),
            Err(error) => check_sentence(&error),
        }
    }
}

fn check_sentence(text: &str) {
    assert!(!text.is_empty() && text.len() <= ERROR_BYTES_MAX, "an error has {} bytes", text.len());
    assert!(!text.contains(char::is_control), "an error has several lines: {text:?}");
}

/// Checks that a client can read an event with this text: a length, a line feed, and the message.
fn check_record(text: &str) {
    for encoding in [Encoding::Json, Encoding::Protobuf] {
        let event = Event::error(text);
        let record = event.to_record(encoding);
        let end = record.iter().position(|byte| *byte == b'\n').expect("a record starts with a line");
        let (length, message) = (&record[..end], &record[end + 1..]);
        assert_eq!(length, message.len().to_string().as_bytes(), "the length of the record is wrong");
        let read = match encoding {
            Encoding::Json => serde_json::from_slice(message).expect("an event is JSON"),
            Encoding::Protobuf => Event::decode(message).expect("an event can be decoded"),
        };
        assert_eq!(read, event, "the event is different after encoding");
    }
}

fn check_encodings(call: &Call, encoding: Encoding) {
    let protobuf = call.encode_to_vec();
    let again = decode_call(Encoding::Protobuf, &protobuf).expect("an encoded call can be decoded");
    // A number may be NaN, which does not equal itself.
    assert_eq!(again.encode_to_vec(), protobuf, "the call is different after encoding");
    // Only protobuf can contain a number that is not that of a name.
    if encoding == Encoding::Json && has_exact_numbers(&format!("{call:?}")) {
        let json = serde_json::to_vec(call).expect("a call is plain data");
        let from_json = decode_call(Encoding::Json, &json).expect("a written call can be read");
        assert_eq!((&from_json, &again), (call, call), "the encodings have different content");
    }
}

/// Whether JSON preserves all floating-point numbers of a message, which is given as debug output. JSON has no infinity, and
/// long numbers are rounded.
fn has_exact_numbers(debug: &str) -> bool {
    let (mut is_text, mut is_escaped) = (false, false);
    let is_outside_texts = |c: &char| {
        let is_escape = is_text && !is_escaped && *c == '\\';
        let was_escaped = std::mem::replace(&mut is_escaped, is_escape);
        is_text ^= *c == '"' && !was_escaped;
        !is_text
    };
    let rest: String = debug.chars().filter(is_outside_texts).collect();
    let is_exact = |word: &str| {
        let is_number = word.starts_with(|c: char| c.is_ascii_digit());
        !["inf", "NaN"].contains(&word) && !(is_number && (word.contains('e') || word.contains('.') && word.len() > 16))
    };
    rest.split(|c: char| !c.is_ascii_alphanumeric() && c != '.' && c != '_').all(is_exact)
}

/// Converts what a call contains, and lets a leader handle its operations.
fn handle(call: &Call) {
    if let Some(subscribe) = &call.subscribe {
        match convert::framework_info(&subscribe.framework_info) {
            Ok(info) => assert!(info.roles.iter().all(|role| Role::parse(role.as_str()).is_ok()), "{:?}", info.roles),
            Err(why) => assert!(!why.is_empty(), "rejected without an error"),
        }
    }
    let mut operations = Vec::new();
    for operation in call.accept.iter().flat_map(|accept| &accept.operations) {
        let read = convert::operation(operation).map(Operation::Change);
        let tasks = operation.launch.iter().flat_map(|launch| &launch.task_infos);
        let tasks = tasks.map(|task| convert::task_info(task).map(|task| Operation::Launch(Box::new(task))));
        let groups = operation.launch_group.iter().filter(|group| !group.task_group.tasks.is_empty()).map(|group| {
            convert::group_info(group, |task, read| read(task)).map(Operation::LaunchGroup).map_err(|messages| {
                assert_eq!(messages.len(), group.task_group.tasks.len(), "each task needs a status");
                messages.into_iter().min_by_key(String::len).unwrap_or_default()
            })
        });
        for result in tasks.chain(groups).chain([read]) {
            match result {
                Ok(operation) => operations.push(operation),
                Err(why) => assert!(!why.is_empty(), "rejected without an error"),
            }
        }
    }
    operations.truncate(OPERATIONS_MAX);
    for operation in &operations {
        match operation {
            Operation::Launch(task) => check_task(task),
            Operation::LaunchGroup(group) => match &group.custom {
                Some(custom) => check_task(&custom.executor.process),
                None => group.tasks.iter().for_each(check_task),
            },
            Operation::Change(_) => {}
        }
    }
    if !operations.is_empty() {
        use_offer(operations);
    }
}

fn check_task(task: &TaskInfo) {
    assert!(task.ports.len() <= usize::from(u16::MAX), "a task needs more ports than there are");
    // A task in an executor has no unit.
    let task = task.executor.as_ref().map_or(task, |executor| &executor.process);
    let spec = task_spec(task, &FrameworkId::new("f"), &Role::any(), "", &fixture::info());
    check_unit(&TaskId::of_framework(&task.task, "1"), &spec);
}

/// A framework uses all offers for these operations. The state must stay valid, whatever they are.
fn use_offer(operations: Vec<Operation>) {
    let (mut state, now) = (fixture::cluster(), fixture::after(1000));
    let framework = FrameworkId::new("f");
    let info = FrameworkInfo { name: "f".to_owned(), roles: [Role::new("eng")].into(), ..FrameworkInfo::default() };
    fixture::apply(&mut state, &[Command::SubscribeFramework { id: framework.clone(), info: Box::new(info), at: now.time }]);
    let mut leader = Leader::new(now);
    let subscribe = FrameworkCall::Subscribe { framework: framework.clone(), suppressed: BTreeSet::new() };
    leader.scheduler.add_framework_call(subscribe);
    leader.decide(&mut state, now);
    let offers = leader.scheduler.offers().map(|offer| offer.id.clone()).collect();
    leader.scheduler.add_framework_call(FrameworkCall::Accept { framework, offers, operations, refuse: Millis(0) });
    for later in [1000, 1200] {
        leader.decide(&mut state, fixture::after(later));
    }
    check_state(&state);
}

/// A call of an executor, which every program on a node can send. It is rejected with a sentence, or it is the same after
/// encoding, and what the agent keeps of it has a limited size.
pub(super) fn executor_call(bytes: &[u8]) {
    let check_data = |base64: &str| assert!(base64.len() <= EXECUTOR_DATA_BYTES_MAX.div_ceil(3) * 4, "the data is too long");
    let check_status = |status: &ExecutorStatus| {
        assert_eq!(status.update.id.len(), 24, "the id of an update has 16 bytes");
        assert!(status.message.len() <= 4096, "a message has {} bytes", status.message.len());
        check_data(status.update.data.as_deref().unwrap_or_default());
    };
    for encoding in [Encoding::Json, Encoding::Protobuf] {
        let request = executor::decode_call(encoding, bytes).and_then(|call| {
            let protobuf = call.encode_to_vec();
            let again = executor::decode_call(Encoding::Protobuf, &protobuf).expect("an encoded call can be decoded");
            assert_eq!(again.encode_to_vec(), protobuf, "the call is different after encoding");
            executor::request(&call)
        });
        match request {
            Ok(executor::Request::Subscribe { updates, .. }) => updates.iter().for_each(check_status),
            Ok(executor::Request::Update(status)) => check_status(&status),
            Ok(executor::Request::Message(data)) => check_data(&data),
            Ok(executor::Request::Heartbeat) => {}
            Err(error) => check_sentence(&error),
        }
    }
}

/// A call of an operator, or a form of an older endpoint. An invalid one is rejected with a sentence.
pub(super) fn operator_call(bytes: &[u8]) {
    for encoding in [Encoding::Json, Encoding::Protobuf] {
        if let Err(CallError::Invalid(why) | CallError::Unsupported(why)) = v1::read_call(encoding, bytes) {
            check_sentence(&why);
        }
    }
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    let (endpoint, fields) = text.split_once('\n').unwrap_or((text, ""));
    let fields = fields.lines().filter_map(|line| line.split_once('='));
    let fields: Vec<(String, String)> = fields.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    if let Err(why) = v1::read_form(endpoint, &fields) {
        check_sentence(&why);
    }
}
