//! The calls to a Mesos agent. Its nested container sessions are translated to and from the [frames of `exec`](drover_api::exec).

use super::call::{CallError, FileCall, required};
use super::call_fields::{ListFiles, ReadFile};
use super::message::{Encode, Message};
use crate::json::OptionalName;
use crate::messages::{CommandInfo, Id, MesosInfo, Unread};
use crate::{Encoding, decode, record};
use bytes::{Buf, BytesMut};
use drover_api::base64::Base64;
use drover_api::exec::{Frame, Open, Size, Terminal};
use serde::{Deserialize, Serialize};

/// Size limit of a record of input.
const RECORD_BYTES_MAX: usize = 1 << 20;

/// Maximum length of the id of a session, as in Mesos.
const ID_BYTES_MAX: usize = 242;

/// A call. A session has the id that its client has chosen.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names explain them")]
pub enum NodeCall {
    Health,
    Version,
    Read(NodeRead),
    Files(FileCall),
    /// Runs a command in the task that has this container.
    Launch {
        session: String,
        container: String,
        open: Open,
    },
    /// The first record of a stream of input.
    Attach(String),
    /// A further one. `None`: a heartbeat.
    Input(Option<Frame>),
    /// `is_nested`: the call has its older name.
    Wait {
        session: String,
        is_nested: bool,
    },
    Kill {
        session: String,
        signal: u8,
    },
}

/// What a call reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names explain them")]
pub enum NodeRead {
    State,
    Containers,
    Frameworks,
    Executors,
    Tasks,
}

/// Reads a call.
///
/// # Errors
/// The first field that is missing or invalid, or that the call is not supported.
pub fn read(encoding: Encoding, body: &[u8]) -> Result<NodeCall, CallError> {
    let fields: Fields = decode::call(encoding, body)?;
    let wait = |target: Target, is_nested| NodeCall::Wait { session: target.container_id.value, is_nested };
    Ok(match fields.r#type() {
        CallType::GetHealth => NodeCall::Health,
        CallType::GetVersion => NodeCall::Version,
        CallType::GetState => NodeCall::Read(NodeRead::State),
        CallType::GetContainers => NodeCall::Read(NodeRead::Containers),
        CallType::GetFrameworks => NodeCall::Read(NodeRead::Frameworks),
        CallType::GetExecutors => NodeCall::Read(NodeRead::Executors),
        CallType::GetTasks => NodeCall::Read(NodeRead::Tasks),
        CallType::ListFiles => NodeCall::Files(FileCall::List { path: required(fields.list_files, "list_files")?.path }),
        CallType::ReadFile => {
            let ReadFile { path, offset, length } = required(fields.read_file, "read_file")?;
            NodeCall::Files(FileCall::Read { path, offset, length })
        }
        CallType::LaunchNestedContainerSession => {
            read_launch(required(fields.launch_nested_container_session, "launch_nested_container_session")?)?
        }
        CallType::AttachContainerInput => read_input(required(fields.attach_container_input, "attach_container_input")?)?,
        CallType::WaitContainer => wait(required(fields.wait_container, "wait_container")?, false),
        CallType::WaitNestedContainer => wait(required(fields.wait_nested_container, "wait_nested_container")?, true),
        CallType::KillContainer => read_kill(required(fields.kill_container, "kill_container")?)?,
        CallType::KillNestedContainer => read_kill(required(fields.kill_nested_container, "kill_nested_container")?)?,
        CallType::Unknown => {
            let why = "this type of call is not supported: an agent serves its state, files and nested container sessions; \
                       `drover logs -f` follows the output of a task";
            return Err(CallError::Unsupported(why.to_owned()));
        }
    })
}

/// Takes the next call from a stream of records, if it is whole.
///
/// # Errors
/// It is no record, is too long, or has an invalid call.
pub fn take_record(encoding: Encoding, buffer: &mut BytesMut) -> Result<Option<NodeCall>, CallError> {
    /// The digits of the largest length, and the line feed.
    const LINE_BYTES_MAX: usize = 21;
    let invalid =
        || CallError::Invalid(format!("a record must start with a line that has its length, at most {RECORD_BYTES_MAX}"));
    let Some(digits) = buffer.iter().take(LINE_BYTES_MAX).position(|byte| *byte == b'\n') else {
        return if buffer.len() < LINE_BYTES_MAX { Ok(None) } else { Err(invalid()) };
    };
    let length = String::from_utf8_lossy(&buffer[..digits]).parse::<usize>().ok();
    let length = length.filter(|length| *length <= RECORD_BYTES_MAX).ok_or_else(invalid)?;
    if buffer.len() <= digits + length {
        return Ok(None);
    }
    buffer.advance(digits + 1);
    read(encoding, &buffer.split_to(length)).map(Some)
}

/// The record of a piece of output.
pub fn output(encoding: Encoding, is_error: bool, bytes: &[u8]) -> Vec<u8> {
    let kind = if is_error { DataType::Stderr } else { DataType::Stdout };
    let data = Data { r#type: Some(kind.into()), data: bytes.to_vec() };
    record::encode(&Message(("DATA", 1), data).to_bytes(encoding))
}

/// The record that a quiet session sends.
pub fn heartbeat(encoding: Encoding) -> Vec<u8> {
    record::encode(match encoding {
        Encoding::Json => br#"{"type":"CONTROL","control":{"type":"HEARTBEAT","heartbeat":{}}}"#,
        Encoding::Protobuf => b"\x08\x02\x1a\x04\x08\x02\x1a\x00",
    })
}

/// The response to [`NodeCall::Wait`]. The status has the format of wait(2).
pub fn exited(code: u8, is_nested: bool) -> impl Encode {
    let kind = if is_nested { ("WAIT_NESTED_CONTAINER", 13) } else { ("WAIT_CONTAINER", 15) };
    Message(kind, Exit { exit_status: i32::from(code) << 8 })
}

fn read_launch(Launch { container_id, command, container }: Launch) -> Result<NodeCall, CallError> {
    let container = container.unwrap_or_default();
    let variables = command.environment.as_ref().map_or(&[][..], |environment| &environment.variables);
    let has_image = container.docker.is_some() || container.mesos.is_some_and(|mesos| mesos.image.is_some());
    let errors = [
        (!(1..=ID_BYTES_MAX).contains(&container_id.value.len()), "container_id.value must have 1 to 242 bytes"),
        (container_id.parent.is_none(), "container_id.parent must be the container of a task"),
        (command.value().is_empty(), "command.value must not be empty"),
        (!command.user().is_empty(), "command.user must not be set: a session has the user of its task"),
        (!command.uris.is_empty(), "command.uris must be empty: use drover cp"),
        (variables.iter().any(|one| one.name != "TERM"), "command.environment must only have TERM: use the program env"),
        (has_image || !container.volumes.is_empty(), "container must have no image or volume: a session has those of its task"),
    ];
    let errors: Vec<&str> = errors.into_iter().filter_map(|(is_error, why)| is_error.then_some(why)).collect();
    if !errors.is_empty() {
        return Err(errors.join("; ").into());
    }
    let term = variables.last().map_or("xterm", |one| one.value()).to_owned();
    let terminal = container.tty_info.map(|tty| Terminal { term, size: size(tty) });
    let command = match command.shell() {
        true => ["/bin/sh", "-c", command.value()].map(str::to_owned).into(),
        // The first argument is the name of the program.
        false => command.value.into_iter().chain(command.arguments.into_iter().skip(1)).collect(),
    };
    let container = container_id.parent.unwrap_or_default().value;
    Ok(NodeCall::Launch { session: container_id.value, container, open: Open::Command { command, terminal } })
}

fn read_input(input: Input) -> Result<NodeCall, CallError> {
    Ok(match input.process_io {
        None => NodeCall::Attach(required(input.container_id, "container_id")?.value),
        Some(ProcessIo { data: Some(Data { data, .. }), .. }) => {
            NodeCall::Input(Some(if data.is_empty() { Frame::StdinEnd } else { Frame::Stdin(data.into()) }))
        }
        Some(ProcessIo { control, .. }) => NodeCall::Input(required(control, "control")?.tty_info.map(size).map(Frame::Resize)),
    })
}

fn read_kill(Target { container_id, signal }: Target) -> Result<NodeCall, CallError> {
    match signal.unwrap_or(9) {
        signal @ 1..=64 => Ok(NodeCall::Kill { session: container_id.value, signal: signal as u8 }),
        _ => Err("'signal' must be from 1 to 64".to_owned().into()),
    }
}

fn size(tty: Tty) -> Size {
    let size = tty.window_size.map_or([24, 80], |size| [size.rows, size.columns]);
    let [rows, columns] = size.map(|count| u16::try_from(count).unwrap_or(u16::MAX));
    Size { rows, columns }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
enum CallType {
    Unknown = 0,
    GetHealth = 1,
    GetVersion = 3,
    ListFiles = 7,
    ReadFile = 8,
    GetState = 9,
    GetContainers = 10,
    GetFrameworks = 11,
    GetExecutors = 12,
    GetTasks = 13,
    WaitNestedContainer = 15,
    KillNestedContainer = 16,
    LaunchNestedContainerSession = 17,
    AttachContainerInput = 18,
    WaitContainer = 23,
    KillContainer = 24,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
struct Fields {
    #[prost(enumeration = "CallType", optional, tag = "1")]
    #[serde(default, with = "OptionalName::<CallType>")]
    r#type: Option<i32>,
    #[prost(message, optional, tag = "4")]
    list_files: Option<ListFiles>,
    #[prost(message, optional, tag = "5")]
    read_file: Option<ReadFile>,
    #[prost(message, optional, tag = "7")]
    wait_nested_container: Option<Target>,
    #[prost(message, optional, tag = "8")]
    kill_nested_container: Option<Target>,
    #[prost(message, optional, tag = "9")]
    launch_nested_container_session: Option<Launch>,
    #[prost(message, optional, tag = "10")]
    attach_container_input: Option<Input>,
    #[prost(message, optional, tag = "14")]
    wait_container: Option<Target>,
    #[prost(message, optional, tag = "15")]
    kill_container: Option<Target>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
struct Target {
    #[prost(message, required, tag = "1")]
    container_id: Id,
    #[prost(int32, optional, tag = "2")]
    signal: Option<i32>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
struct Launch {
    #[prost(message, required, tag = "1")]
    container_id: NestedId,
    #[prost(message, required, tag = "2")]
    command: CommandInfo,
    #[prost(message, optional, tag = "3")]
    container: Option<Container>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
struct NestedId {
    #[prost(string, required, tag = "1")]
    value: String,
    #[prost(message, optional, tag = "2")]
    parent: Option<Id>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
struct Container {
    #[prost(message, repeated, tag = "2")]
    #[serde(default)]
    volumes: Vec<Unread>,
    #[prost(message, optional, tag = "3")]
    docker: Option<Unread>,
    #[prost(message, optional, tag = "5")]
    mesos: Option<MesosInfo>,
    #[prost(message, optional, tag = "10")]
    tty_info: Option<Tty>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
struct Tty {
    #[prost(message, optional, tag = "1")]
    window_size: Option<WindowSize>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
struct WindowSize {
    #[prost(uint32, required, tag = "1")]
    rows: u32,
    #[prost(uint32, required, tag = "2")]
    columns: u32,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
struct Input {
    #[prost(message, optional, tag = "2")]
    container_id: Option<Id>,
    #[prost(message, optional, tag = "3")]
    process_io: Option<ProcessIo>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
struct ProcessIo {
    #[prost(message, optional, tag = "2")]
    data: Option<Data>,
    #[prost(message, optional, tag = "3")]
    control: Option<Control>,
}

#[derive(Clone, PartialEq, prost::Message, Deserialize)]
struct Control {
    #[prost(message, optional, tag = "2")]
    tty_info: Option<Tty>,
}

#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
struct Data {
    #[prost(enumeration = "DataType", optional, tag = "1")]
    #[serde(default, with = "OptionalName::<DataType>", skip_serializing_if = "Option::is_none")]
    r#type: Option<i32>,
    #[prost(bytes = "vec", required, tag = "2")]
    #[serde(default, with = "Base64")]
    data: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
#[repr(i32)]
enum DataType {
    Stdin = 1,
    Stdout = 2,
    Stderr = 3,
}

#[derive(Clone, PartialEq, prost::Message, Serialize)]
struct Exit {
    #[prost(int32, required, tag = "1")]
    exit_status: i32,
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_session_has_the_numbers_of_mesos() {
        let bytes = b"\x08\x11\x4a\x1b\x0a\x08\x0a\x01s\x12\x03\x0a\x01c\x12\x05\x1a\x01x\x30\x00\x1a\x08\x52\x06\x0a\x04\x08\x07\x10\x09";
        let terminal = Some(Terminal { term: "xterm".into(), size: Size { rows: 7, columns: 9 } });
        let open = Open::Command { command: vec!["x".into()], terminal };
        assert_eq!(read(Encoding::Protobuf, bytes), Ok(NodeCall::Launch { session: "s".into(), container: "c".into(), open }));
        assert_eq!(output(Encoding::Protobuf, true, b"a"), b"9\n\x08\x01\x12\x05\x08\x03\x12\x01a");
        assert_eq!(exited(1, false).to_bytes(Encoding::Protobuf), b"\x08\x0f\x82\x01\x03\x08\x80\x02");
    }

    #[test]
    fn what_a_session_cannot_have_is_reported_together() {
        let command = json!({ "user": "root", "environment": { "variables": [{ "name": "A", "value": "b" }] } });
        let launch = json!({ "container_id": { "value": "s" }, "command": command, "container": { "volumes": [{}] } });
        let call = json!({ "type": "LAUNCH_NESTED_CONTAINER_SESSION", "launch_nested_container_session": launch });
        let Err(CallError::Invalid(why)) = read(Encoding::Json, call.to_string().as_bytes()) else { panic!("it is invalid") };
        let fields: Vec<_> = why.split("; ").filter_map(|error| error.split(' ').next()).collect();
        assert_eq!(fields, ["container_id.parent", "command.value", "command.user", "command.environment", "container"]);
    }

    #[test]
    fn records_arrive_in_any_pieces_and_have_a_limit() {
        let (mut buffer, mut calls) = (BytesMut::new(), Vec::new());
        for byte in b"9\n\x08\x12\x52\x05\x12\x03\x0a\x01s8\n\x08\x12\x52\x04\x1a\x02\x12\x00" {
            buffer.extend_from_slice(&[*byte]);
            calls.extend(take_record(Encoding::Protobuf, &mut buffer).unwrap());
        }
        assert_eq!(calls, [NodeCall::Attach("s".into()), NodeCall::Input(Some(Frame::StdinEnd))]);
        for text in ["1048577\n", "x\n", &"0".repeat(21)] {
            assert!(take_record(Encoding::Json, &mut text.into()).is_err(), "{text}");
        }
    }
}
