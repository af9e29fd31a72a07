//! Questions and answers over real sockets.

#![allow(clippy::unwrap_used, reason = "helpers beside the tests panic as the tests do")]

use drover_core::ids::{AppId, TaskId};
use drover_core::services::{
    InstanceState, Service, ServiceDefinition, ServiceInstance, ServicePort, Services, ServicesRevision,
};
use drover_discovery::dns::{self, DnsConfig, InheritedSockets};
use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::{Name, RecordType};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::OwnedFd;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Longest wait for anything.
const SOON: Duration = Duration::from_secs(10);

/// `/web` with so many instances.
fn current(revision: u64, instances: u8) -> ServicesRevision {
    let app = AppId::parse("/web").unwrap();
    let instance = |number: u8| {
        let (address, state) = ([10, 0, 0, number].into(), InstanceState::Ready);
        (TaskId::of_app(&app, &format!("i{number}")), ServiceInstance::new(address, Vec::new(), state))
    };
    let port =
        ServicePort { port: 10_000, name: None, tcp: true, udp: false, has_http_check: false, labels: Default::default() };
    let definition = ServiceDefinition { ports: vec![port], ..ServiceDefinition::default() };
    let service = Service { definition, instances: (0..instances).map(instance).collect() };
    let services = Services { apps: [(app, Arc::new(service))].into(), ..Services::default() };
    ServicesRevision { number: revision, services: Arc::new(services) }
}

/// A port that is free for both protocols.
fn free_address() -> SocketAddr {
    let is_free = |address: &SocketAddr| UdpSocket::bind(address).is_ok();
    let mut found = std::iter::repeat_with(|| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap().local_addr().unwrap());
    found.find(is_free).unwrap()
}

/// Answers until the guard is dropped.
fn start(address: SocketAddr, services: watch::Receiver<ServicesRevision>) -> DropGuard {
    let shutdown = CancellationToken::new();
    let config = DnsConfig { listen: address, ..DnsConfig::default() };
    tokio::spawn(dns::run(config, InheritedSockets::default(), services, shutdown.clone()));
    shutdown.drop_guard()
}

fn question(name: &str) -> Message {
    let mut message = Message::query();
    message.add_query(Query::query(Name::from_ascii(name).unwrap(), RecordType::A));
    message
}

/// Asks in a packet, again and again until there is an answer.
fn ask(address: SocketAddr, name: &str) -> Message {
    let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    socket.set_read_timeout(Some(Duration::from_millis(50))).unwrap();
    let question = question(name);
    let mut answer = [0; 4096];
    for _ in 0..200 {
        socket.send_to(&question.to_vec().unwrap(), address).unwrap();
        if let Ok(length) = socket.recv(&mut answer) {
            return Message::from_vec(&answer[..length]).unwrap();
        }
    }
    panic!("nobody answers on {address}");
}

fn connect(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(SOON)).unwrap();
    stream
}

fn ask_on(stream: &mut TcpStream, name: &str) -> std::io::Result<Message> {
    let question = question(name).to_vec().unwrap();
    stream.write_all(&[&u16::try_from(question.len()).unwrap().to_be_bytes(), &question[..]].concat())?;
    let mut length = [0; 2];
    stream.read_exact(&mut length)?;
    let mut answer = vec![0; usize::from(u16::from_be_bytes(length))];
    stream.read_exact(&mut answer)?;
    Ok(Message::from_vec(&answer).unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_gets_a_cut_answer_asks_on_a_connection() {
    let address = free_address();
    let (tell, told) = watch::channel(ServicesRevision::default());
    let _ends = start(address, told);
    assert_eq!(ask(address, "web.drover.internal.").metadata.response_code, ResponseCode::ServFail, "nothing is known yet");

    tell.send_replace(current(0, 2));
    assert_eq!(ask(address, "web.drover.internal.").answers.len(), 2, "known from before");
    tell.send_replace(current(7, 200));
    assert!(ask(address, "web.drover.internal.").metadata.truncation);
    let mut stream = connect(address);
    for name in ["web.drover.internal.", "web.marathon.mesos."] {
        let answer = ask_on(&mut stream, name).unwrap();
        assert_eq!((answer.answers.len(), answer.metadata.truncation), (200, false), "{name}");
    }
    assert_eq!(ask(address, "example.org.").metadata.response_code, ResponseCode::Refused);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whoever_holds_all_connections_keeps_nobody_out() {
    let address = free_address();
    let (_tell, told) = watch::channel(current(7, 1));
    let _ends = start(address, told);
    ask(address, "web.drover.internal.");
    let mut held: Vec<TcpStream> = (0..65).map(|_| connect(address)).collect();
    assert_eq!(ask_on(&mut connect(address), "web.drover.internal.").unwrap().answers.len(), 1);
    assert!(ask_on(&mut held[0], "web.drover.internal.").is_err(), "the oldest had to go");
    assert!(ask_on(&mut held[64], "web.drover.internal.").is_ok());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_port_that_is_taken_is_waited_for() {
    let address = free_address();
    let other = UdpSocket::bind(address).unwrap();
    other.set_read_timeout(Some(SOON)).unwrap();
    let (_tell, told) = watch::channel(current(7, 1));
    let _ends = start(address, told);
    // Whoever asks meanwhile asks the other program.
    let client = std::thread::spawn(move || ask(address, "web.drover.internal."));
    other.recv(&mut [0; 512]).unwrap();
    drop(other);
    assert_eq!(client.join().unwrap().answers.len(), 1);
}

#[tokio::test]
#[ignore = "the process that the next test starts"]
async fn answers_on_given_sockets() {
    if std::env::var_os("LISTEN_FDS").is_none() {
        return;
    }
    let (_tell, told) = watch::channel(current(7, 1));
    let config = DnsConfig { listen: free_address(), ..DnsConfig::default() };
    dns::run(config, InheritedSockets::take(), told, CancellationToken::new()).await;
}

#[test]
fn sockets_that_systemd_has_opened_are_taken() {
    let address = free_address();
    let (packets, streams) = (UdpSocket::bind(address).unwrap(), TcpListener::bind(address).unwrap());
    // As systemd does it: from descriptor 3 on, for the process of this number.
    let script = r#"exec 3<&0 4<&1 0</dev/null 1>&2; export LISTEN_PID=$$ LISTEN_FDS=2; exec "$0" --ignored --exact answers_on_given_sockets"#;
    let mut command = Command::new("sh");
    command.args(["-c", script]).arg(std::env::current_exe().unwrap());
    let mut child = command.stdin(OwnedFd::from(packets)).stdout(OwnedFd::from(streams)).spawn().unwrap();
    drop(command);
    let answers = std::panic::catch_unwind(|| {
        let over_tcp = ask_on(&mut connect(address), "web.drover.internal.").unwrap();
        (ask(address, "web.drover.internal.").answers.len(), over_tcp.answers.len())
    });
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!(answers.unwrap(), (1, 1));
}
