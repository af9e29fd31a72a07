//! Parses queries and encodes responses.

use super::zones::{Answer, Zones};
use hickory_proto::op::{Edns, Message, MessageType, OpCode, ResponseCode};
use hickory_proto::rr::{DNSClass, RecordType};
use hickory_proto::serialize::binary::{BinEncodable, BinEncoder};
use std::io;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Length of a message header, in bytes.
const HEADER_BYTES: usize = 12;

/// Longest packet for a client without EDNS, in bytes.
const PLAIN_BYTES_MAX: u16 = 512;

/// Transport protocol of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Transport {
    Stream,
    /// UDP, with the longest allowed packet in bytes, whatever the client accepts.
    Packet(u16),
}

/// Whether other servers must be asked.
pub(super) enum Recursion {
    Needless,
    Needed,
}

/// Reads a message from a connection.
pub(super) async fn read(stream: &mut TcpStream) -> io::Result<Vec<u8>> {
    let mut message = vec![0; usize::from(stream.read_u16().await?)];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

/// Writes a message to a connection.
pub(super) async fn write(stream: &mut TcpStream, message: &[u8]) -> io::Result<()> {
    let length = u16::try_from(message.len()).map_err(io::Error::other)?;
    stream.write_all(&[&length.to_be_bytes(), message].concat()).await
}

/// The code of `response`, if it is a response to `query`.
pub(super) fn code_of(response: &[u8], query: &[u8]) -> Option<ResponseCode> {
    let header = response.get(..HEADER_BYTES)?;
    (query.starts_with(&header[..2]) && header[2] & 0x80 != 0).then(|| ResponseCode::from_low(header[3] & 0x0f))
}

/// Turns a result of [`answer`] into that of a recursive server. If other servers must be asked, it becomes the response for the
/// case that none of them responds.
pub(super) fn offer_recursion(response: &mut [u8]) -> Recursion {
    response[3] |= 0x80;
    if response[3] & 0x0f != ResponseCode::Refused.low() {
        return Recursion::Needless;
    }
    response[3] = response[3] & 0xf0 | ResponseCode::ServFail.low();
    Recursion::Needed
}

/// Turns a result of [`answer`] into NXDOMAIN. After any other error, a client would wait, or would not continue its search.
pub(super) fn deny(response: &mut [u8]) {
    response[3] = response[3] & 0xf0 | ResponseCode::NXDomain.low();
}

/// The name of a query, with its final dot. `None` for the types that only accompany another query or a connection.
pub(super) fn wanted_name(query: &[u8]) -> Option<String> {
    let query = Message::from_vec(query).ok()?.queries.into_iter().next()?;
    (!matches!(query.query_type(), RecordType::AAAA | RecordType::PTR)).then(|| query.name().to_ascii().to_ascii_lowercase())
}

/// Turns a result of [`answer`] that denies a name or its records into SERVFAIL.
pub(super) fn doubt(response: &mut [u8]) {
    let (is_authoritative, has_answers) = (response[2] & 0x04 != 0, response[6..8] != [0, 0]);
    if is_authoritative && !has_answers {
        response[3] = response[3] & 0xf0 | ResponseCode::ServFail.low();
    }
}

/// Responds to a message; `None` if there must be no response. `zones` is `None` while the services are unknown.
pub(super) fn answer(zones: Option<&Zones>, message: &[u8], transport: Transport) -> Option<Vec<u8>> {
    let is_answer = message.get(2)? & 0x80 != 0;
    // Two servers that respond to each other's responses would never stop.
    if message.len() < HEADER_BYTES || is_answer {
        return None;
    }
    let Ok(question) = Message::from_vec(message) else {
        let id = u16::from_be_bytes([message[0], message[1]]);
        return Message::error_msg(id, OpCode::Query, ResponseCode::FormErr).to_vec().ok();
    };
    let mut answer = Message::response(question.metadata.id, question.metadata.op_code);
    answer.metadata.recursion_desired = question.metadata.recursion_desired;
    answer.edns = question.edns.as_ref().map(|requested| {
        let mut edns = Edns::new();
        edns.set_dnssec_ok(requested.flags().dnssec_ok);
        edns
    });
    answer.metadata.response_code = fill(&mut answer, &question, zones);
    answer.queries = question.queries;
    // Several questions get an error. All of them might not fit into the packet.
    answer.queries.truncate(1);
    let bytes_max = match transport {
        Transport::Stream => u16::MAX,
        Transport::Packet(most) => {
            question.edns.as_ref().map_or(PLAIN_BYTES_MAX, |edns| edns.max_payload().clamp(PLAIN_BYTES_MAX, most))
        }
    };
    encode(&mut answer, bytes_max, transport)
}

fn fill(answer: &mut Message, question: &Message, zones: Option<&Zones>) -> ResponseCode {
    let [query] = &question.queries[..] else { return ResponseCode::FormErr };
    match question.edns.as_ref().map_or(0, Edns::version) {
        _ if question.metadata.op_code != OpCode::Query => return ResponseCode::NotImp,
        0 => {}
        _ => return ResponseCode::BADVERS,
    }
    if !matches!(query.query_class(), DNSClass::IN | DNSClass::ANY) {
        return ResponseCode::Refused;
    }
    let Some(zones) = zones else { return ResponseCode::ServFail };
    let rotation = usize::from(question.metadata.id);
    let (code, authority) = match zones.answer(query.name(), query.query_type(), rotation) {
        Answer::Refused => return ResponseCode::Refused,
        Answer::NoSuchName { authority } => (ResponseCode::NXDomain, Some(authority)),
        Answer::Found { records, additional, authority } => {
            // The SOA record contains how long a negative response may be cached.
            let authority = records.iter().all(|record| record.record_type() == RecordType::CNAME).then_some(authority);
            (answer.answers, answer.additionals) = (records, additional);
            (ResponseCode::NoError, authority)
        }
    };
    answer.metadata.authoritative = true;
    answer.authorities = authority.into_iter().collect();
    code
}

/// Encodes the response with at most `bytes_max` bytes. If it is too long, first the additional records are left out; then it
/// is truncated and marked so. On a stream, where the client has no way to request more, it has fewer records instead.
fn encode(answer: &mut Message, bytes_max: u16, transport: Transport) -> Option<Vec<u8>> {
    debug_assert_eq!(answer.metadata.message_type, MessageType::Response);
    loop {
        let mut bytes = Vec::with_capacity(usize::from(PLAIN_BYTES_MAX));
        let mut encoder = BinEncoder::new(&mut bytes);
        encoder.set_max_size(bytes_max);
        answer.emit(&mut encoder).ok()?;
        let is_truncated = bytes[2] & 0x02 != 0;
        match transport {
            _ if !is_truncated => return Some(bytes),
            _ if !answer.additionals.is_empty() => answer.additionals.clear(),
            Transport::Stream if answer.answers.len() > 1 => answer.answers.truncate(answer.answers.len() / 2),
            _ => return Some(bytes),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::decide::services::{InstanceState, Service, ServiceDefinition, ServiceInstance, ServicePort, Services};
    use drover_core::model::ids::{AppId, TaskId};
    use hickory_proto::op::Query;
    use hickory_proto::rr::rdata::SRV;
    use hickory_proto::rr::{Name, RData, Record};
    use proptest::prelude::*;
    use std::net::IpAddr;
    use std::sync::Arc;

    /// `/web` with this number of instances, each on its own node.
    fn zones(instances: u8) -> Zones {
        let app = AppId::parse("/web").unwrap();
        let instance = |number| {
            let address = IpAddr::from([10, 0, 0, number]);
            let instance = ServiceInstance::new(address, vec![31_000], InstanceState::Ready);
            (TaskId::of_app(&app, &format!("i{number}")), instance)
        };
        let port =
            ServicePort { port: 10_000, name: None, tcp: true, udp: false, has_http_check: false, labels: Default::default() };
        let definition = ServiceDefinition { ports: vec![port], ..ServiceDefinition::default() };
        let service = Service { definition, instances: (0..instances).map(instance).collect() };
        let mut zones = Zones::new(Name::from_ascii("drover.internal.").unwrap(), None, 7070);
        zones.set_services(&Arc::new(Services { apps: [(app, Arc::new(service))].into(), ..Services::default() }));
        zones
    }

    fn question(name: &str, kind: RecordType, payload: Option<u16>) -> Message {
        let mut message = Message::query();
        message.add_query(Query::query(Name::from_ascii(name).unwrap(), kind));
        message.metadata.recursion_desired = true;
        message.edns = payload.map(|bytes| {
            let mut edns = Edns::new();
            edns.set_max_payload(bytes);
            edns
        });
        message
    }

    fn ask(zones: Option<&Zones>, question: &Message, transport: Transport) -> (usize, Message) {
        let bytes = answer(zones, &question.to_vec().unwrap(), transport).unwrap();
        let answer = Message::from_vec(&bytes).unwrap();
        assert_eq!((answer.metadata.id, answer.edns.is_some()), (question.metadata.id, question.edns.is_some()));
        (bytes.len(), answer)
    }

    #[test]
    fn a_response_fits_its_packet_or_is_truncated() {
        let zones = zones(200);
        let packet = Transport::Packet(8192);
        for (name, kind, payload, transport, most, records, additional, is_truncated) in [
            ("web.drover.internal.", RecordType::A, None, packet, 512, 29, 0, true),
            ("web.drover.internal.", RecordType::A, Some(1232), packet, 1232, 73, 0, true),
            ("web.drover.internal.", RecordType::A, Some(60_000), packet, 8192, 200, 0, false),
            ("web.drover.internal.", RecordType::A, None, Transport::Stream, 65_535, 200, 0, false),
            ("_0._tcp.web.drover.internal.", RecordType::SRV, None, Transport::Stream, 65_535, 200, 200, false),
        ] {
            let question = question(name, kind, payload);
            let (bytes, answer) = ask(Some(&zones), &question, transport);
            assert!(bytes <= most, "{bytes}");
            let actual = (answer.answers.len(), answer.additionals.len(), answer.metadata.truncation);
            assert_eq!(actual, (records, additional, is_truncated), "{name} {kind} {payload:?}: {bytes} bytes");
        }
    }

    #[test]
    fn what_nobody_asked_for_gives_way_first() {
        let question = question("_0._tcp.web.drover.internal.", RecordType::SRV, None);
        let few = ask(Some(&zones(3)), &question, Transport::Packet(4096)).1;
        assert_eq!((few.answers.len(), few.additionals.len(), few.metadata.truncation), (3, 3, false));
        let more = ask(Some(&zones(8)), &question, Transport::Packet(4096)).1;
        assert_eq!((more.answers.len(), more.additionals.len(), more.metadata.truncation), (8, 0, false));
    }

    #[test]
    fn errors_have_the_right_response_code() {
        let zones = zones(1);
        let code = |question: &Message| ask(Some(&zones), question, Transport::Stream).1.metadata.response_code;
        let web = || question("web.drover.internal.", RecordType::A, None);
        assert_eq!(code(&web()), ResponseCode::NoError);
        assert_eq!(code(&question("example.org.", RecordType::A, None)), ResponseCode::Refused);
        assert_eq!(ask(None, &web(), Transport::Stream).1.metadata.response_code, ResponseCode::ServFail);
        let missing = ask(Some(&zones), &question("api.drover.internal.", RecordType::A, None), Transport::Stream).1;
        let authority = missing.authorities.first().map(|record| (record.record_type(), record.ttl));
        assert_eq!((missing.metadata.response_code, authority), (ResponseCode::NXDomain, Some((RecordType::SOA, 1))));
        let mut notify = web();
        notify.metadata.op_code = OpCode::Notify;
        assert_eq!(code(&notify), ResponseCode::NotImp);
        let mut two = web();
        two.queries.push(two.queries[0].clone());
        assert_eq!(code(&two), ResponseCode::FormErr);
        // Two names of 255 bytes do not fit into a packet without EDNS.
        let longest = |letter: &str| format!("{0}.{0}.{0}.{1}.", letter.repeat(63), letter.repeat(61));
        let mut long = question(&longest("a"), RecordType::A, None);
        long.queries.extend(question(&longest("b"), RecordType::A, None).queries);
        let rejected = ask(Some(&zones), &long, Transport::Packet(4096)).1;
        assert_eq!(rejected.metadata.response_code, ResponseCode::FormErr);
        let mut newer_version = question("web.drover.internal.", RecordType::A, Some(1232));
        newer_version.edns.as_mut().unwrap().set_version(1);
        // `BADSIG` and `BADVERS` have the same number.
        assert_eq!(code(&newer_version), ResponseCode::BADSIG);
    }

    #[test]
    fn a_long_response_on_a_stream_has_fewer_records() {
        let name = Name::from_ascii("web.drover.internal.").unwrap();
        let target = |n: u32| Name::from_ascii(format!("{n}{}.web.drover.internal.", "x".repeat(50))).unwrap();
        let record = |n| Record::from_rdata(name.clone(), 1, RData::SRV(SRV::new(0, 1, 31_000, target(n))));
        let mut answer = Message::response(7, OpCode::Query);
        answer.answers = (0..2000).map(record).collect();
        let bytes = encode(&mut answer, u16::MAX, Transport::Stream).unwrap();
        let read = Message::from_vec(&bytes).unwrap();
        assert!(!read.metadata.truncation && (400..2000).contains(&read.answers.len()), "{}", read.answers.len());
    }

    #[test]
    fn invalid_queries_get_an_error_and_responses_are_ignored() {
        let zones = zones(1);
        let answer = |message: &[u8]| answer(Some(&zones), message, Transport::Packet(4096));
        let mut message = question("web.drover.internal.", RecordType::A, None).to_vec().unwrap();
        let broken = answer(&message[..message.len() - 1]).unwrap();
        assert_eq!((&broken[..2], broken[3] & 15, broken.len()), (&message[..2], 1, HEADER_BYTES));
        assert_eq!(answer(&message[..HEADER_BYTES - 1]), None);
        assert_eq!(answer(&[]), None);
        message[2] |= 0x80;
        assert_eq!(answer(&message), None);
    }

    proptest! {
        #[test]
        fn any_input_gets_a_valid_response_or_none(
            noise in proptest::collection::vec(any::<u8>(), 0..80),
            at in 0usize..60,
            is_edited in any::<bool>(),
        ) {
            let mut message = question("_0._tcp.web.drover.internal.", RecordType::SRV, Some(700)).to_vec().unwrap();
            message.truncate(if is_edited { message.len() } else { 0 });
            let (from, to) = (at.min(message.len()), (at + noise.len()).min(message.len()));
            message.splice(from..to, noise);
            if let Some(bytes) = answer(Some(&zones(50)), &message, Transport::Packet(1232)) {
                prop_assert!(bytes.len() <= 1232 && Message::from_vec(&bytes).is_ok());
                prop_assert_eq!(&bytes[..2], &message[..2]);
            }
        }
    }
}
