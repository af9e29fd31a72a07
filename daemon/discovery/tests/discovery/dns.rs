//! Questions and answers over real sockets.

use drover_core::decide::services::{
    InstanceState, Service, ServiceDefinition, ServiceInstance, ServicePort, Services, ServicesRevision,
};
use drover_core::model::ids::{AppId, TaskId};
use drover_discovery::dns::{self, DnsConfig, InheritedSockets};
use hickory_proto::op::{Message, Query, ResponseCode};
use hickory_proto::rr::{Name, Record, RecordType};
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

/// A port that is free for both protocols. A socket that is only bound keeps another test from choosing it.
fn free_address() -> SocketAddr {
    let is_free = |address: &SocketAddr| UdpSocket::bind(address).is_ok();
    let mut found = std::iter::repeat_with(|| {
        let socket = Box::leak(Box::new(tokio::net::TcpSocket::new_v4().unwrap()));
        socket.set_reuseaddr(true).unwrap();
        socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        socket.local_addr().unwrap()
    });
    found.find(is_free).unwrap()
}

/// Answers until the guard is dropped.
fn start(address: SocketAddr, services: watch::Receiver<ServicesRevision>) -> DropGuard {
    let shutdown = CancellationToken::new();
    let config = DnsConfig { listen: address, ..DnsConfig::default() };
    tokio::spawn(dns::run(config, InheritedSockets::default(), services, Box::new(|_| true), shutdown.clone()));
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

#[tokio::main(flavor = "current_thread")]
async fn answer_on_given_sockets() {
    let (_tell, told) = watch::channel(current(7, 1));
    let config = DnsConfig { listen: free_address(), ..DnsConfig::default() };
    dns::run(config, InheritedSockets::take(), told, Box::new(|_| true), CancellationToken::new()).await;
}

#[test]
fn sockets_that_systemd_has_opened_are_taken() {
    // The test starts itself again, as the server.
    if std::env::var("LISTEN_PID") == Ok(std::process::id().to_string()) {
        return answer_on_given_sockets();
    }
    let address = free_address();
    let (packets, streams) = (UdpSocket::bind(address).unwrap(), TcpListener::bind(address).unwrap());
    // As systemd does it: from descriptor 3 on, for the process of this number.
    let script = r#"exec 3<&0 4<&1 0</dev/null 1>&2; export LISTEN_PID=$$ LISTEN_FDS=2; exec "$0" --exact dns::sockets_that_systemd_has_opened_are_taken"#;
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

/// A resolver for the subnet 127.0.0.0/24, which knows `/web`. Its name servers all have its own port, on other loopback addresses.
struct Resolver {
    address: SocketAddr,
    resolv_conf: tempfile::NamedTempFile,
    services: watch::Sender<Services>,
    /// Where it forwards nothing.
    closed: SocketAddr,
    denials: std::sync::mpsc::Receiver<String>,
}

impl Resolver {
    fn start() -> Self {
        let (address, resolv_conf) = (free_address(), tempfile::NamedTempFile::new().unwrap());
        let bind = |address: SocketAddr| (UdpSocket::bind(address).unwrap(), TcpListener::bind(address).unwrap());
        let (open, closed) = (bind(address), free_address());
        let sockets = InheritedSockets::of([open, bind(closed)]);
        let (report, denials) = std::sync::mpsc::channel();
        let subnet = Some("127.0.0.0/24".parse().unwrap());
        let (services, read) = watch::channel(Services { subnet, ..Services::clone(&current(1, 1).services) });
        let servers = dns::NameServers { file: resolv_conf.path().to_owned(), port: address.port() };
        tokio::spawn(dns::resolve(
            DnsConfig::default(),
            sockets,
            Box::new(move || Some(Arc::new(read.borrow().clone()))),
            Box::new(|_| true),
            servers,
            Arc::new(move |task, name| report.send(format!("{task} {name}")).unwrap()),
        ));
        Self { address, resolv_conf, services, closed, denials }
    }

    fn use_servers(&self, hosts: &[u8]) {
        let lines: Vec<String> = hosts.iter().map(|host| format!("nameserver 127.0.0.{host}\n")).collect();
        std::fs::write(self.resolv_conf.path(), lines.concat()).unwrap();
    }

    fn server_address(&self, host: u8) -> SocketAddr {
        ([127, 0, 0, host], self.address.port()).into()
    }

    /// Starts a name server that responds with `code` and the address 192.0.2.`host`, or 192.0.2.0 on a connection.
    fn start_server(&self, host: u8, code: ResponseCode) {
        let respond = move |query: &[u8], host: u8| {
            let query = Message::from_vec(query).unwrap();
            let mut response = Message::error_msg(query.metadata.id, query.metadata.op_code, code);
            let address = std::net::IpAddr::from([192, 0, 2, host]);
            response.answers.push(Record::from_rdata(query.queries[0].name().clone(), 60, address.into()));
            response.to_vec().unwrap()
        };
        let packets = UdpSocket::bind(self.server_address(host)).unwrap();
        let streams = TcpListener::bind(self.server_address(host)).unwrap();
        std::thread::spawn(move || {
            let mut query = [0; 512];
            while let Ok((length, client)) = packets.recv_from(&mut query) {
                packets.send_to(b"not a response to this query", client).unwrap();
                packets.send_to(&respond(&query[..length], host), client).unwrap();
            }
        });
        std::thread::spawn(move || {
            for mut stream in streams.incoming().flatten() {
                let response = respond(&read_framed(&mut stream).unwrap(), 0);
                write_framed(&mut stream, &response);
            }
        });
    }

    /// A socket on `from` that sends to the resolver.
    fn client(&self, from: [u8; 4]) -> UdpSocket {
        let socket = UdpSocket::bind((Ipv4Addr::from(from), 0)).unwrap();
        socket.connect(self.address).unwrap();
        socket.set_read_timeout(Some(SOON)).unwrap();
        socket
    }
}

fn write_framed(stream: &mut TcpStream, message: &[u8]) {
    stream.write_all(&[&u16::try_from(message.len()).unwrap().to_be_bytes(), message].concat()).unwrap();
}

fn read_framed(stream: &mut TcpStream) -> std::io::Result<Vec<u8>> {
    let mut length = [0; 2];
    stream.read_exact(&mut length)?;
    let mut message = vec![0; u16::from_be_bytes(length).into()];
    stream.read_exact(&mut message).map(|()| message)
}

/// The addresses in a response, or else its code.
fn summary(response: &[u8]) -> String {
    let response = Message::from_vec(response).unwrap();
    let addresses: Vec<String> = response.answers.iter().map(|record| record.data.to_string()).collect();
    if addresses.is_empty() { format!("{:?}", response.metadata.response_code) } else { addresses.join(" ") }
}

/// Asks once, and returns the next response.
fn lookup(client: &UdpSocket, name: &str) -> String {
    client.send(&question(name).to_vec().unwrap()).unwrap();
    let mut response = [0; 4096];
    let length = client.recv(&mut response).unwrap();
    summary(&response[..length])
}

#[tokio::test(flavor = "multi_thread")]
async fn the_resolver_forwards_other_names_to_the_present_servers_of_the_node() {
    let resolver = Resolver::start();
    let client = resolver.client([127, 0, 0, 1]);
    resolver.start_server(2, ResponseCode::NoError);
    resolver.start_server(3, ResponseCode::NoError);
    resolver.start_server(4, ResponseCode::Refused);
    // Host 1 is the resolver itself.
    for (servers, expect) in [(&[2, 3][..], "192.0.2.2"), (&[3], "192.0.2.3"), (&[1, 4, 2], "192.0.2.2"), (&[1, 4], "ServFail")]
    {
        resolver.use_servers(servers);
        assert_eq!(lookup(&client, "example.org."), expect, "{servers:?}");
    }
    resolver.use_servers(&[2]);
    assert_eq!(lookup(&client, "web.drover.internal."), "10.0.0.0");
    assert_eq!(lookup(&client, "example.org.drover.internal."), "NXDomain");
    let mut stream = connect(resolver.address);
    for (name, expect) in [("example.org.", "192.0.2.0"), ("web.drover.internal.", "10.0.0.0")] {
        write_framed(&mut stream, &question(name).to_vec().unwrap());
        assert_eq!(summary(&read_framed(&mut stream).unwrap()), expect);
    }
    resolver.services.send_modify(|services| services.apps.clear());
    assert_eq!(lookup(&client, "web.drover.internal."), "NXDomain");
}

#[tokio::test(flavor = "multi_thread")]
async fn for_an_empty_egress_the_resolver_denies_and_reports_other_names() {
    let resolver = Resolver::start();
    resolver.start_server(2, ResponseCode::NoError);
    resolver.use_servers(&[2]);
    let client = resolver.client([127, 0, 0, 7]);
    assert_eq!(lookup(&client, "example.org."), "192.0.2.2");
    client.connect(resolver.closed).unwrap();
    // The search of a task continues with `_all.web.drover.internal`.
    for (name, expect) in [("Example.org.", "NXDomain"), ("_all.web.", "NXDomain"), ("web.drover.internal.", "10.0.0.0")] {
        assert_eq!(lookup(&client, name), expect);
    }
    let mut stream = connect(resolver.closed);
    write_framed(&mut stream, &question("example.net.").to_vec().unwrap());
    assert_eq!(summary(&read_framed(&mut stream).unwrap()), "NXDomain");
    assert_eq!(resolver.denials.try_iter().collect::<Vec<_>>(), ["127.0.0.7 example.org", "127.0.0.1 example.net"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_does_not_respond_delays_neither_the_cluster_s_names_nor_other_clients() {
    let resolver = Resolver::start();
    let unresponsive = UdpSocket::bind(resolver.server_address(2)).unwrap();
    unresponsive.set_read_timeout(Some(SOON)).unwrap();
    resolver.start_server(3, ResponseCode::NoError);
    resolver.use_servers(&[2]);
    let (busy, other) = (resolver.client([127, 0, 0, 8]), resolver.client([127, 0, 0, 9]));
    for _ in 0..150 {
        busy.send(&question("example.org.").to_vec().unwrap()).unwrap();
        unresponsive.recv(&mut [0; 512]).unwrap();
    }
    assert_eq!(lookup(&busy, "web.drover.internal."), "10.0.0.0");
    resolver.use_servers(&[3]);
    assert_eq!(lookup(&busy, "example.org."), "ServFail", "it has reached its limit");
    resolver.use_servers(&[2, 3, 3]);
    assert_eq!(lookup(&other, "example.org."), "192.0.2.3");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_resolver_only_responds_to_the_subnet_of_its_node() {
    let resolver = Resolver::start();
    let (outside, inside) = (resolver.client([127, 0, 1, 1]), resolver.client([127, 0, 0, 1]));
    outside.send(&question("web.drover.internal.").to_vec().unwrap()).unwrap();
    // Queries are handled in their order.
    assert_eq!(lookup(&inside, "web.drover.internal."), "10.0.0.0");
    outside.set_nonblocking(true).unwrap();
    assert_eq!(outside.recv(&mut [0; 512]).unwrap_err().kind(), std::io::ErrorKind::WouldBlock);
    resolver.services.send_modify(|services| services.subnet = Some("127.0.1.0/24".parse().unwrap()));
    let mut stream = connect(resolver.address);
    write_framed(&mut stream, &question("web.drover.internal.").to_vec().unwrap());
    assert_eq!(read_framed(&mut stream).unwrap_err().kind(), std::io::ErrorKind::UnexpectedEof);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partial_copy_waits_for_a_name_and_denies_none_that_it_does_not_know() {
    let services = Arc::new(Services { is_partial: true, ..Services::default() });
    let (leader, services) = watch::channel(ServicesRevision { number: 1, services });
    let reply = move |topic: &drover_core::decide::services::Topic| {
        leader.send_modify(|revision| {
            let (copy, exists) = (Arc::make_mut(&mut revision.services), topic.as_str() == "app:web");
            if !topic.as_str().contains("unanswered") {
                copy.topics.insert(topic.clone(), exists);
                copy.apps.extend(current(1, 2).services.apps.clone().into_iter().filter(|_| exists));
            }
        });
        true
    };
    let (address, shutdown) = (free_address(), CancellationToken::new());
    let config = DnsConfig { listen: address, ..DnsConfig::default() };
    tokio::spawn(dns::run(config, InheritedSockets::default(), services, Box::new(reply), shutdown.clone()));
    for (name, code, count) in
        [("web", ResponseCode::NoError, 2), ("other", ResponseCode::NXDomain, 0), ("unanswered", ResponseCode::ServFail, 0)]
    {
        let answer = ask(address, &format!("{name}.drover.internal."));
        assert_eq!((answer.metadata.response_code, answer.answers.len()), (code, count), "{name}");
    }
    shutdown.cancel();
}
