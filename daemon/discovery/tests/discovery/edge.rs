//! A real HAProxy follows the services, under load.

use drover_core::decide::services::{
    EarlierDefinition, EarlierPorts, EdgeReport, Gap, InstanceState, OwnNetwork, Service, ServiceInstance, ServicePort,
    ServiceRoute, Services, ServicesRevision, Target,
};
use drover_core::model::apps::route::Route;
use drover_core::model::ids::{AppId, TaskId};
use drover_core::model::tasks::resources::Ports;
use drover_core::model::time::Timestamp;
use drover_discovery::{EdgeConfig, LabelPermissions, edge};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio_util::sync::{CancellationToken, DropGuard};

/// HAProxy, whose checks of a configuration wait while there is a file [`HELD`] beside it.
const PROGRAM: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/haproxy-that-waits");
const HELD: &str = "held";

/// While this file is there, the checks accept every configuration.
const UNCHECKED: &str = "unchecked";

const LOOPBACK: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// A port below those that the kernel gives to clients, so that nobody takes it meanwhile.
fn free_port() -> u16 {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    loop {
        let port = 21_000 + (u64::from(std::process::id()) * 20 + NEXT.fetch_add(1, Ordering::SeqCst)) % 10_000;
        let port = u16::try_from(port).unwrap();
        // It must not listen: a child process that another test starts now has a copy of it for a moment.
        let probe = tokio::net::TcpSocket::new_v4().unwrap();
        probe.set_reuseaddr(true).unwrap();
        if probe.bind((LOOPBACK, port).into()).is_ok() {
            return port;
        }
    }
}

/// Reads only the listening sockets, which the kernel lists first. Each request of a [`Load`] adds a row for a minute, and reading
/// all of those would block the edge for longer than HAProxy's timeouts on a busy machine.
fn listened() -> io::Result<BTreeSet<u16>> {
    let port = |line: String| {
        let row: Vec<&str> = line.split_whitespace().collect();
        (row[3] == "0A").then(|| u16::from_str_radix(row[1].rsplit(':').next().unwrap(), 16).unwrap())
    };
    BufReader::new(std::fs::File::open("/proc/net/tcp")?).lines().skip(1).map_while(|line| line.map(port).transpose()).collect()
}

/// An instance: answers every request with its name, until it is stopped. Of `/held` it sends the last byte only when told to.
/// It fails `/500` with that status, and `/close` without a response.
struct Instance {
    address: SocketAddr,
    stops: Arc<AtomicBool>,
    held: Arc<Mutex<Vec<TcpStream>>>,
    thread: Option<JoinHandle<()>>,
}

impl Instance {
    fn start(name: &'static str) -> Self {
        let listener = TcpListener::bind((LOOPBACK, 0)).unwrap();
        let address = listener.local_addr().unwrap();
        let stops = Arc::new(AtomicBool::new(false));
        let held = Arc::<Mutex<Vec<TcpStream>>>::default();
        let (until, holds) = (stops.clone(), held.clone());
        let thread = std::thread::spawn(move || {
            for stream in listener.incoming() {
                if until.load(Ordering::SeqCst) {
                    return;
                }
                let (mut stream, until, holds) = (stream.unwrap(), until.clone(), holds.clone());
                std::thread::spawn(move || {
                    let mut request = [0; 4096];
                    while stream.read(&mut request).is_ok_and(|n| n > 0) && !until.load(Ordering::SeqCst) {
                        let missing = usize::from(request.starts_with(b"GET /held "));
                        let status = match request.split(|byte| *byte == b' ').nth(1) {
                            Some(b"/close") => return,
                            Some(b"/500") => 500,
                            _ => 200,
                        };
                        let answer = format!("HTTP/1.1 {status} OK\r\ncontent-length: {}\r\n\r\n{name}", name.len() + missing);
                        // Before the response, after which a test may release it.
                        if missing > 0 {
                            holds.lock().unwrap().push(stream.try_clone().unwrap());
                        }
                        if stream.write_all(answer.as_bytes()).is_err() {
                            return;
                        }
                    }
                });
            }
        });
        Self { address, stops, held, thread: Some(thread) }
    }
}

impl Drop for Instance {
    /// Requests that come later are lost.
    fn drop(&mut self) {
        self.stops.store(true, Ordering::SeqCst);
        drop(TcpStream::connect(self.address));
        drop(self.thread.take().unwrap().join());
    }
}

/// One request; its status and its body.
fn get(port: u16, host: &str) -> io::Result<(u16, String)> {
    get_path(port, host, "/")
}

fn get_path(port: u16, host: &str, path: &str) -> io::Result<(u16, String)> {
    let mut stream = TcpStream::connect((LOOPBACK, port))?;
    stream.set_read_timeout(Some(Duration::from_secs(20)))?;
    stream.write_all(format!("GET {path} HTTP/1.1\r\nhost: {host}\r\nconnection: close\r\n\r\n").as_bytes())?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer)?;
    let status = answer.split(' ').nth(1).and_then(|status| status.parse().ok()).ok_or(io::ErrorKind::UnexpectedEof)?;
    Ok((status, answer.split("\r\n\r\n").nth(1).unwrap_or_default().to_owned()))
}

/// Asks all the time, and counts what is not answered with 200.
struct Load {
    stops: Arc<AtomicBool>,
    asked: Arc<AtomicU64>,
    threads: Vec<JoinHandle<Vec<String>>>,
}

impl Load {
    fn start(port: u16) -> Self {
        let (stops, asked) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let client = |_| {
            let (stops, asked) = (stops.clone(), asked.clone());
            std::thread::spawn(move || {
                let mut lost = Vec::new();
                while !stops.load(Ordering::SeqCst) {
                    asked.fetch_add(1, Ordering::SeqCst);
                    match get(port, "web") {
                        Ok((200, _)) => {}
                        other => lost.push(format!("{other:?}")),
                    }
                }
                lost
            })
        };
        let threads = (0..4).map(client).collect();
        Self { stops, asked, threads }
    }

    fn end(self) -> (u64, Vec<String>) {
        self.stops.store(true, Ordering::SeqCst);
        let lost = self.threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect();
        (self.asked.load(Ordering::SeqCst), lost)
    }
}

/// An edge with its HAProxy.
struct Edge {
    directory: tempfile::TempDir,
    haproxy: Child,
    current: ServicesRevision,
    services: watch::Sender<ServicesRevision>,
    applied: watch::Receiver<EdgeReport>,
    queries: mpsc::Sender<edge::CounterQuery>,
    _ends: DropGuard,
}

impl Edge {
    async fn start(services: Services) -> Self {
        Self::start_for_names(services, None).await
    }

    /// Also with a port for host names, and whom proofs of having one are led to.
    async fn start_for_names(services: Services, names: Option<(u16, SocketAddr)>) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let current = ServicesRevision { number: 1, services: Arc::new(services) };
        let (queries, asked) = mpsc::channel(1);
        let (services, applied, ends) = Self::run(directory.path(), current.clone(), names, asked);
        let haproxy = start_haproxy(directory.path()).await;
        let edge = Self { directory, haproxy, current, services, applied, queries, _ends: ends };
        edge.until("HAProxy runs", |edge| edge.reloads().is_some()).await;
        edge
    }

    /// What the agent does of it.
    fn run(
        directory: &Path,
        current: ServicesRevision,
        names: Option<(u16, SocketAddr)>,
        asked: mpsc::Receiver<edge::CounterQuery>,
    ) -> (watch::Sender<ServicesRevision>, watch::Receiver<EdgeReport>, DropGuard) {
        let config = EdgeConfig {
            directory: directory.to_owned(),
            program: PROGRAM.into(),
            listen: vec![LOOPBACK],
            http_port: names.map(|(port, _)| port),
            acme_challenges: names.map(|(_, client)| client),
            https_port: None,
            statistics: None,
            user: None,
            unit: None,
            permissions: LabelPermissions { bind_options: true, certificate_paths: false },
            ports: Ports::from_ranges([(1, u16::MAX)]),
            ..EdgeConfig::default()
        };
        let (sender, receiver) = watch::channel(current);
        let (tell, applied) = watch::channel(EdgeReport::default());
        let shutdown = CancellationToken::new();
        tokio::spawn(edge::run(config, listened, receiver, tell, asked, watch::channel(false).1, shutdown.clone()));
        (sender, applied, shutdown.drop_guard())
    }

    /// Changes the services, and waits until the edge follows.
    async fn change(&mut self, change: impl FnOnce(&mut Services)) {
        let mut services = (*self.current.services).clone();
        change(&mut services);
        self.current = ServicesRevision { number: self.current.number + 1, services: Arc::new(services) };
        self.services.send_replace(self.current.clone());
        let revision = self.current.number;
        tokio::time::timeout(Duration::from_secs(30), self.applied.wait_for(|applied| applied.revision >= revision))
            .await
            .unwrap()
            .unwrap();
    }

    /// Ends an instance as drover does: visitors leave it first.
    async fn end(&mut self, app: &str, task: &str, instance: Instance) {
        let id = TaskId::new(task);
        self.change(|services| {
            instances_of(services, app).get_mut(&id).unwrap().state = InstanceState::Draining;
        })
        .await;
        let is_drained = |applied: &EdgeReport| applied.drained.contains(&id);
        tokio::time::timeout(Duration::from_secs(30), self.applied.wait_for(is_drained)).await.unwrap().unwrap();
        drop(instance);
        self.change(|services| drop(instances_of(services, app).remove(&id))).await;
    }

    /// HAProxy's list of its processes; `None` while it does not answer.
    fn processes(&self) -> Option<String> {
        self.command("show proc")
    }

    fn command(&self, command: &str) -> Option<String> {
        let mut stream = UnixStream::connect(self.directory.path().join(edge::SOCKET)).ok()?;
        writeln!(stream, "{command}").ok()?;
        stream.shutdown(std::net::Shutdown::Write).ok()?;
        io::read_to_string(stream).ok()
    }

    /// How often HAProxy has been reloaded; `None` while it does not answer.
    fn reloads(&self) -> Option<u64> {
        self.processes()?.lines().find(|line| line.contains(" master "))?.split_whitespace().nth(2)?.parse().ok()
    }

    async fn until(&self, what: &str, is_so: impl Fn(&Self) -> bool) {
        for _ in 0..600 {
            if is_so(self) {
                return;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        panic!("not within 30 s: {what}\n{}", std::fs::read_to_string(self.directory.path().join("log")).unwrap_or_default());
    }
}

impl Drop for Edge {
    fn drop(&mut self) {
        drop(Command::new("kill").arg(self.haproxy.id().to_string()).status());
        drop(self.haproxy.wait());
    }
}

async fn start_haproxy(directory: &Path) -> Child {
    let file = directory.join(edge::FILE);
    while !file.exists() {
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    let log = std::fs::File::options().create(true).append(true).open(directory.join("log")).unwrap();
    let mut command = Command::new("haproxy");
    command.arg("-W").arg("-f").arg(file).arg("-S").arg(directory.join(edge::SOCKET));
    command.stdout(log.try_clone().unwrap()).stderr(log).stdin(Stdio::null()).spawn().expect("haproxy is installed")
}

fn app(port: u16) -> Service {
    let mut service = Service::default();
    service.definition.labels.insert("HAPROXY_0_MODE".to_owned(), "http".to_owned());
    service.definition.ports.push(ServicePort {
        port,
        name: None,
        tcp: true,
        udp: false,
        has_http_check: true,
        labels: Default::default(),
    });
    service
}

fn ready(instance: &Instance) -> ServiceInstance {
    ServiceInstance::new(LOOPBACK, vec![instance.address.port()], InstanceState::Ready)
}

fn instances_of<'a>(services: &'a mut Services, app: &str) -> &'a mut BTreeMap<TaskId, ServiceInstance> {
    &mut Arc::make_mut(services.apps.get_mut(app).unwrap()).instances
}

fn with(port: u16, instances: &[(&str, &Instance)]) -> Arc<Service> {
    let mut service = app(port);
    service.instances = instances.iter().map(|(task, instance)| (TaskId::new(*task), ready(instance))).collect();
    Arc::new(service)
}

#[tokio::test(flavor = "multi_thread")]
async fn no_request_is_lost_while_instances_come_go_and_move() {
    let (web, other) = (free_port(), free_port());
    let id = AppId::parse("/web").unwrap();
    let mut instances = vec![("one", Instance::start("one")), ("two", Instance::start("two"))];
    let first: Vec<(&str, &Instance)> = instances.iter().map(|(task, instance)| (*task, instance)).collect();
    let mut edge = Edge::start(Services { apps: [(id.clone(), with(web, &first))].into(), ..Services::default() }).await;
    edge.until("the app answers", |_| get(web, "web").is_ok_and(|(status, _)| status == 200)).await;
    let load = Load::start(web);

    for name in ["three", "four", "five", "six", "seven", "eight", "nine", "ten"] {
        let instance = Instance::start(name);
        edge.change(|services| drop(instances_of(services, "/web").insert(TaskId::new(name), ready(&instance)))).await;
        instances.push((name, instance));
        let (task, oldest) = instances.remove(0);
        edge.end("/web", task, oldest).await;
    }
    assert_eq!(edge.reloads(), Some(0), "instances need no reload");
    // The instances take turns, and other clients could get all turns of one.
    let (asked_before, lost) = load.end();
    assert_eq!(lost, [""; 0]);
    let names: BTreeSet<String> = (0..8).map(|_| get(web, "web").unwrap().1).collect();
    assert_eq!(names, ["nine".to_owned(), "ten".to_owned()].into());

    // New apps do, and nobody notices.
    let load = Load::start(web);
    for n in 0..3 {
        let new = Instance::start("new");
        let port = if n == 0 { other } else { free_port() };
        let app = AppId::parse(&format!("/new{n}")).unwrap();
        edge.change(|services| drop(services.apps.insert(app, with(port, &[("new", &new)])))).await;
        edge.until("the new app answers", |_| get(port, "new").is_ok_and(|answer| answer == (200, "new".to_owned()))).await;
        let moved = Instance::start("moved");
        edge.change(|services| drop(instances_of(services, "/web").insert(TaskId::new("moved"), ready(&moved)))).await;
        edge.end("/web", "moved", moved).await;
    }
    edge.until("HAProxy has reloaded", |edge| edge.reloads().is_some()).await;
    assert_eq!(edge.reloads(), Some(3));
    // What HAProxy would begin with next time follows, the last change included that an agent has known.
    let last = Instance::start("last");
    for task in ["first", "second", "third"] {
        let added = [if task == "third" { &last } else { &instances[0].1 }].map(ready);
        edge.change(|services| instances_of(services, "/web").extend(added.map(|instance| (TaskId::new(task), instance))))
            .await;
    }
    edge._ends = CancellationToken::new().drop_guard();
    let file = edge.directory.path().join(edge::FILE);
    let names = |file: &Path| std::fs::read_to_string(file).unwrap().contains(&format!(" {}\n", last.address));
    edge.until("the file names the last instance", |_| names(&file)).await;
    let (asked, lost) = load.end();
    let asked = asked_before + asked;
    println!("{asked} requests, {} lost", lost.len());
    assert!(asked > 100 && lost.is_empty(), "{} of {asked} were lost: {:?}", lost.len(), &lost[..lost.len().min(5)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn instances_are_followed_while_haproxy_checks_a_new_structure() {
    let (web, port) = (free_port(), free_port());
    let (one, two, new) = (Instance::start("one"), Instance::start("two"), Instance::start("new"));
    let services =
        Services { apps: [(AppId::parse("/web").unwrap(), with(web, &[("one", &one)]))].into(), ..Services::default() };
    let mut edge = Edge::start(services).await;
    edge.until("the app answers", |_| get(web, "web").is_ok_and(|(status, _)| status == 200)).await;
    let load = Load::start(web);
    let held = edge.directory.path().join(HELD);
    std::fs::write(&held, "").unwrap();
    edge.change(|services| drop(services.apps.insert(AppId::parse("/new").unwrap(), with(port, &[("new", &new)])))).await;
    edge.until("the check has begun", |edge| edge.directory.path().join("haproxy.cfg.new").exists()).await;
    edge.change(|services| drop(instances_of(services, "/web").insert(TaskId::new("two"), ready(&two)))).await;
    edge.end("/web", "one", one).await;
    assert_eq!(get(web, "web").unwrap(), (200, "two".to_owned()));
    assert_eq!((edge.reloads(), get(port, "new").is_err()), (Some(0), true), "the check goes on");
    std::fs::remove_file(held).unwrap();
    edge.until("the new app answers", |_| get(port, "new").is_ok_and(|answer| answer == (200, "new".to_owned()))).await;
    let (_, lost) = load.end();
    assert!(lost.is_empty(), "visitors were led to the instance of before the check: {lost:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn proofs_of_who_has_a_name_reach_their_client_as_long_as_the_edge_runs() {
    let (port, http) = (free_port(), free_port());
    let (instance, other, client) = (Instance::start("web"), Instance::start("other"), Instance::start("proof"));
    let services =
        Services { apps: [(AppId::parse("/web").unwrap(), with(port, &[("web", &instance)]))].into(), ..Services::default() };
    let mut edge = Edge::start_for_names(services, Some((http, client.address))).await;
    let ask = || get_path(http, "new.example.org", "/.well-known/acme-challenge/abc");
    edge.until("the client answers", |_| ask().is_ok_and(|(status, _)| status == 200)).await;
    // Its worker is followed from now on, and everything that it has loaded was looked at.
    edge.change(|services| drop(instances_of(services, "/web").insert(TaskId::new("other"), ready(&other)))).await;
    assert_eq!(ask().unwrap(), (200, "proof".to_owned()));
}

#[tokio::test(flavor = "multi_thread")]
async fn who_came_before_a_reload_is_waited_for() {
    let (web, port) = (free_port(), free_port());
    let (instance, other) = (Instance::start("web"), Instance::start("other"));
    let (id, task) = (AppId::parse("/web").unwrap(), TaskId::new("web"));
    let mut edge = Edge::start(Services { apps: [(id, with(web, &[("web", &instance)]))].into(), ..Services::default() }).await;
    edge.until("the app answers", |_| get(web, "web").is_ok_and(|(status, _)| status == 200)).await;
    let mut visitor = TcpStream::connect((LOOPBACK, web)).unwrap();
    visitor.write_all(b"GET /held HTTP/1.1\r\nhost: web\r\n\r\n").unwrap();
    assert!(visitor.read(&mut [0; 4096]).unwrap() > 0, "the answer begins");

    edge.change(|services| drop(services.apps.insert(AppId::parse("/new").unwrap(), with(port, &[("other", &other)])))).await;
    edge.until("the new app answers", |_| get(port, "new").is_ok_and(|(status, _)| status == 200)).await;
    edge.until("HAProxy has reloaded", |edge| edge.reloads() == Some(1)).await;
    edge.change(|services| instances_of(services, "/web").get_mut(&task).unwrap().state = InstanceState::Draining).await;
    assert!(!edge.applied.borrow().drained.contains(&task), "a visitor is there");
    instance.held.lock().unwrap().iter_mut().for_each(|stream| stream.write_all(b"!").unwrap());
    let is_drained = |applied: &EdgeReport| applied.drained.contains(&task);
    tokio::time::timeout(Duration::from_secs(30), edge.applied.wait_for(is_drained)).await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn an_haproxy_that_stops_is_not_reloaded_and_its_requests_are_waited_for() {
    let (web, instance) = (free_port(), Instance::start("web"));
    let (id, task) = (AppId::parse("/web").unwrap(), TaskId::new("web"));
    let mut edge = Edge::start(Services { apps: [(id, with(web, &[("web", &instance)]))].into(), ..Services::default() }).await;
    edge.until("the app answers", |_| get(web, "web").is_ok_and(|(status, _)| status == 200)).await;
    let mut visitor = TcpStream::connect((LOOPBACK, web)).unwrap();
    visitor.write_all(b"GET /held HTTP/1.1\r\nhost: web\r\nconnection: close\r\n\r\n").unwrap();
    assert!(visitor.read(&mut [0; 4096]).unwrap() > 0, "the response starts");

    assert!(Command::new("kill").args(["-USR1", &edge.haproxy.id().to_string()]).status().unwrap().success());
    edge.until("the edge is down", |edge| edge.applied.borrow().is_down).await;
    edge.change(|services| drop(services.apps.insert(AppId::parse("/new").unwrap(), with(free_port(), &[])))).await;
    edge.change(|services| instances_of(services, "/web").get_mut(&task).unwrap().state = InstanceState::Draining).await;
    assert!(!edge.applied.borrow().drained.contains(&task), "a visitor is there");

    instance.held.lock().unwrap().iter_mut().for_each(|stream| stream.write_all(b"!").unwrap());
    assert!(io::read_to_string(visitor).unwrap().ends_with('!'));
    edge.until("HAProxy has exited", |edge| edge.reloads().is_none()).await;
    edge.until("the instance is drained", |edge| edge.applied.borrow().drained.contains(&task)).await;
    assert!(get(web, "web").is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fenced_instance_finishes_no_request() {
    let (web, instance) = (free_port(), Instance::start("web"));
    let apps = [(AppId::parse("/web").unwrap(), with(web, &[("web", &instance)]))].into();
    let mut edge = Edge::start(Services { apps, ..Services::default() }).await;
    edge.until("the app answers", |_| get(web, "web").is_ok_and(|(status, _)| status == 200)).await;
    let mut visitor = TcpStream::connect((LOOPBACK, web)).unwrap();
    visitor.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    visitor.write_all(b"GET /held HTTP/1.1\r\nhost: web\r\n\r\n").unwrap();
    assert!(visitor.read(&mut [0; 4096]).unwrap() > 0, "the answer begins");

    let fenced = ServiceInstance { state: InstanceState::NotReady, is_fenced: true, ..ready(&instance) };
    edge.change(|services| drop(instances_of(services, "/web").insert(TaskId::new("web"), fenced.clone()))).await;
    let rest = io::read_to_string(visitor).map_err(|error| error.kind());
    assert!(matches!(rest, Ok(_) | Err(io::ErrorKind::ConnectionReset)), "{rest:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_requests_of_a_deleted_app_are_waited_for() {
    let (web, instance) = (free_port(), Instance::start("web"));
    let (id, task) = (AppId::parse("/web").unwrap(), TaskId::new("web"));
    let mut edge = Edge::start(Services { apps: [(id, with(web, &[("web", &instance)]))].into(), ..Services::default() }).await;
    edge.until("the app answers", |_| get(web, "web").is_ok_and(|(status, _)| status == 200)).await;
    let mut visitor = TcpStream::connect((LOOPBACK, web)).unwrap();
    visitor.write_all(b"GET /held HTTP/1.1\r\nhost: web\r\n\r\n").unwrap();
    assert!(visitor.read(&mut [0; 4096]).unwrap() > 0, "the answer begins");

    edge.change(|services| {
        Arc::make_mut(services.apps.get_mut("/web").unwrap()).definition = Default::default();
        instances_of(services, "/web").get_mut(&task).unwrap().state = InstanceState::Draining;
    })
    .await;
    assert!(!edge.applied.borrow().drained.contains(&task), "a visitor is there");
    edge.until("its port is closed", |edge| edge.reloads() == Some(1) && get(web, "web").is_err()).await;
    edge.change(|_| {}).await;
    assert!(!edge.applied.borrow().drained.contains(&task), "the visitor is still there");
    instance.held.lock().unwrap().iter_mut().for_each(|stream| stream.write_all(b"!").unwrap());
    edge.until("the instance is drained", |edge| edge.applied.borrow().drained.contains(&task)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_route_leads_to_the_cluster_network_and_its_requests_outlive_it() {
    let (http, one, two) = (free_port(), Instance::start("one"), Instance::start("two"));
    let route =
        |to: &Instance| vec![ServiceRoute { route: Route::new("web".to_owned()), target: Target::Number(to.address.port()) }];
    let (mut service, task) = (Service::default(), TaskId::new("web"));
    let own = Some(OwnNetwork { address: Some(Ipv4Addr::LOCALHOST), ports: Vec::new() });
    let node = ServiceInstance::new([127, 0, 0, 2].into(), Vec::new(), InstanceState::Ready);
    service.instances.insert(task.clone(), ServiceInstance { own, ..node });
    service.definition.routes = route(&one);
    let apps = [(AppId::parse("/web").unwrap(), Arc::new(service))].into();
    let services = Services { apps, network: Some(Default::default()), ..Services::default() };
    let mut edge = Edge::start_for_names(services, Some((http, one.address))).await;
    edge.change(|_| {}).await;
    assert!(edge.applied.borrow().routing_errors["/web"][0].reason.contains("not on the cluster network"));
    edge.change(|services| services.subnet = Some("10.208.0.0/23".parse().unwrap())).await;
    assert_eq!((get(http, "web").unwrap(), edge.applied.borrow().routing_errors.len()), ((200, "one".to_owned()), 0));

    let load = Load::start(http);
    edge.change(|services| Arc::make_mut(services.apps.get_mut("/web").unwrap()).definition.routes = route(&two)).await;
    edge.until("HAProxy has reloaded", |edge| edge.reloads() == Some(1)).await;
    edge.change(|_| {}).await;
    assert_eq!(load.end().1, [""; 0]);
    let mut visitor = TcpStream::connect((LOOPBACK, http)).unwrap();
    visitor.write_all(b"GET /held HTTP/1.1\r\nhost: web\r\n\r\n").unwrap();
    assert!(visitor.read(&mut [0; 4096]).unwrap() > 0, "the response starts");
    edge.change(|services| {
        Arc::make_mut(services.apps.get_mut("/web").unwrap()).definition = Default::default();
        instances_of(services, "/web").get_mut(&task).unwrap().state = InstanceState::Draining;
    })
    .await;
    assert!(!edge.applied.borrow().drained.contains(&task), "a visitor is there");
    two.held.lock().unwrap().iter_mut().for_each(|stream| stream.write_all(b"!").unwrap());
    edge.until("the instance is drained", |edge| edge.applied.borrow().drained.contains(&task)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_is_reported_only_when_haproxy_responds_to_its_challenges() {
    let (http, client) = (free_port(), Instance::start("proof"));
    let mut edge = Edge::start_for_names(Services::default(), Some((http, client.address))).await;
    let held = edge.directory.path().join(HELD);
    std::fs::write(&held, "").unwrap();
    edge.change(|services| {
        services.thumbprint = Some("print".to_owned());
        services.certificates.insert("new.example".to_owned(), 0);
    })
    .await;
    let report = |edge: &Edge| edge.applied.borrow().certificates.clone().unwrap();
    assert_eq!(report(&edge), Default::default());
    std::fs::remove_file(held).unwrap();
    edge.until("the name is reported", |edge| report(edge).awaited.contains("new.example")).await;
    assert_eq!(report(&edge).thumbprint.unwrap(), "print");
    let token = "t".repeat(43);
    let response = get_path(http, "new.example", &format!("/.well-known/acme-challenge/{token}")).unwrap();
    assert_eq!(response, (200, format!("{token}.print")));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_host_name_leads_to_its_port_until_the_reload_that_gives_it_another_number() {
    let (first, second, names) = (free_port(), free_port(), free_port());
    let (http, admin) = (Instance::start("http"), Instance::start("admin"));
    let service = |numbers: [u16; 2]| {
        let mut service = app(0);
        let port = service.definition.ports.remove(0);
        let named = |(name, number): (&str, u16)| ServicePort { port: number, name: Some(name.to_owned()), ..port.clone() };
        service.definition.ports = ["http", "admin"].into_iter().zip(numbers).map(named).collect();
        service
            .definition
            .labels
            .extend([("HAPROXY_0_VHOST", "web"), ("HAPROXY_GROUP", "x")].map(|(a, b)| (a.into(), b.into())));
        let ports = vec![http.address.port(), admin.address.port()];
        service.instances.insert(TaskId::new("web"), ServiceInstance { ports, ..ready(&http) });
        [(AppId::parse("/web").unwrap(), Arc::new(service))].into()
    };
    let services = Services { apps: service([first, second]), ..Services::default() };
    let mut edge = Edge::start_for_names(services, Some((names, http.address))).await;
    edge.until("the app answers", |_| get(names, "web").is_ok_and(|(status, _)| status == 200)).await;
    edge.change(|_| {}).await;
    let held = edge.directory.path().join(HELD);
    std::fs::write(&held, "").unwrap();
    edge.change(|services| services.apps = service([second, first])).await;
    assert_eq!((get(names, "web").unwrap(), edge.reloads()), ((200, "http".to_owned()), Some(0)));
    std::fs::remove_file(held).unwrap();
    edge.until("the ports are swapped", |_| get(first, "web").is_ok_and(|(_, name)| name == "admin")).await;
    assert_eq!(get(names, "web").unwrap(), (200, "http".to_owned()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_port_that_another_program_holds_harms_nobody_else() {
    let (web, port) = (free_port(), free_port());
    let instance = Instance::start("web");
    let mut edge = Edge::start(Services {
        apps: [(AppId::parse("/web").unwrap(), with(web, &[("web", &instance)]))].into(),
        ..Services::default()
    })
    .await;
    edge.until("the app answers", |_| get(web, "web").is_ok_and(|(status, _)| status == 200)).await;
    let load = Load::start(web);
    let held = TcpListener::bind((LOOPBACK, port)).unwrap();
    let (late, bound) = (free_port(), free_port());
    // The kernel does not list a socket that neither listens nor is connected.
    let unlisted = tokio::net::TcpSocket::new_v4().unwrap();
    unlisted.bind((LOOPBACK, bound).into()).unwrap();
    edge.change(|services| {
        services.apps.insert(AppId::parse("/held").unwrap(), with(port, &[("held", &instance)]));
        services.apps.insert(AppId::parse("/bound").unwrap(), with(bound, &[("bound", &instance)]));
        services.apps.insert(AppId::parse("/late").unwrap(), with(late, &[("late", &instance)]));
    })
    .await;
    edge.until("the other new app answers", |_| get(late, "late").is_ok_and(|(status, _)| status == 200)).await;
    drop(held);
    edge.until("the port is taken over", |_| get(port, "held").is_ok_and(|(status, _)| status == 200)).await;
    // Its master process answers nobody while it reloads.
    edge.until("HAProxy has reloaded", |edge| edge.reloads().is_some()).await;
    assert_eq!(edge.reloads(), Some(2));
    let (_, lost) = load.end();
    assert!(lost.is_empty(), "{lost:?}");
    // One that was ended begins with what the file says, and is brought up to date.
    drop(Command::new("kill").arg(edge.haproxy.id().to_string()).status());
    drop(edge.haproxy.wait());
    edge.haproxy = start_haproxy(edge.directory.path()).await;
    edge.until("it serves again", |_| get(port, "held").is_ok_and(|(status, _)| status == 200)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_reload_is_reported_and_stops_neither_updates_nor_later_reloads() {
    let (web, port) = (free_port(), free_port());
    let (one, two, new) = (Instance::start("one"), Instance::start("two"), AppId::parse("/new").unwrap());
    let services =
        Services { apps: [(AppId::parse("/web").unwrap(), with(web, &[("one", &one)]))].into(), ..Services::default() };
    let mut edge = Edge::start(services).await;
    edge.until("the app answers", |_| get(web, "web").is_ok_and(|(status, _)| status == 200)).await;
    let load = Load::start(web);
    std::fs::write(edge.directory.path().join(UNCHECKED), "").unwrap();
    let mut wrong = app(port);
    wrong.definition.labels.insert("HAPROXY_0_BIND_OPTIONS".to_owned(), "nonsense".to_owned());
    edge.change(|services| drop(services.apps.insert(new.clone(), Arc::new(wrong)))).await;
    let error = |edge: &Edge| edge.applied.borrow().error.clone();
    edge.until("the failure is reported", |edge| error(edge).is_some()).await;

    edge.change(|services| drop(instances_of(services, "/web").insert(TaskId::new("two"), ready(&two)))).await;
    edge.end("/web", "one", one).await;
    assert!(error(&edge).unwrap().starts_with("HAProxy has rejected its new configuration"), "{:?}", error(&edge));
    assert!(!std::fs::read_to_string(edge.directory.path().join(edge::FILE)).unwrap().contains("nonsense"));

    edge.change(|services| drop(services.apps.insert(new, with(port, &[("new", &two)])))).await;
    edge.until("the new app answers", |_| get(port, "new").is_ok_and(|(status, _)| status == 200)).await;
    edge.until("the error is over", |edge| error(edge).is_none()).await;
    let (_, lost) = load.end();
    assert!(lost.is_empty(), "{lost:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agent_that_has_just_begun_leaves_haproxy_as_it_is() {
    let (web, instance) = (free_port(), Instance::start("web"));
    let known =
        Services { apps: [(AppId::parse("/web").unwrap(), with(web, &[("web", &instance)]))].into(), ..Services::default() };
    let mut edge = Edge::start(known).await;
    edge.until("the app answers", |_| get(web, "web").is_ok_and(|(status, _)| status == 200)).await;
    // What was on its disk is older than the app.
    let older = Services { apps: [(AppId::parse("/old").unwrap(), with(free_port(), &[]))].into(), ..Services::default() };
    (edge.services, edge.applied, edge._ends) =
        Edge::run(edge.directory.path(), ServicesRevision { number: 0, services: Arc::new(older) }, None, mpsc::channel(1).1);
    // Otherwise it would have changed something by then, at once or by a reload.
    let has_changed = async {
        while get(web, "web").is_ok_and(|(status, _)| status == 200) && edge.reloads().unwrap_or(0) == 0 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    assert!(tokio::time::timeout(Duration::from_secs(1), has_changed).await.is_err());
    assert_eq!(edge.applied.borrow().revision, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_counter_of_an_app_has_its_own_requests_and_those_that_no_instance_took() {
    let (web, empty, instance) = (free_port(), free_port(), Instance::start("one"));
    let apps = [("/web", with(web, &[("one", &instance)])), ("/empty", with(empty, &[]))];
    let apps = apps.map(|(id, service)| (AppId::parse(id).unwrap(), service)).into();
    let edge = Edge::start(Services { apps, ..Services::default() }).await;
    let status = |port: u16, path: &str| get_path(port, "web", path).map_or(0, |(status, _)| status);
    edge.until("the instance responds", |_| status(web, "/") == 200).await;
    let counter = async |app: &str| {
        let (asker, reply) = oneshot::channel();
        edge.queries.send((AppId::parse(app).unwrap(), asker)).await.unwrap();
        reply.await.unwrap().unwrap().map(|counter| (counter.failed, counter.total))
    };
    let (failed, total) = counter("/web").await.unwrap();
    assert_eq!([status(web, "/"), status(web, "/500"), status(empty, "/")], [200, 500, 503]);
    assert_eq!(counter("/web").await, Some((failed + 1, total + 2)));
    assert_eq!((counter("/empty").await, counter("/other").await), (Some((1, 1)), None));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_requests_of_a_canary_are_counted_across_reloads_and_without_those_of_its_predecessor() {
    let (web, old, new, canary) = (free_port(), Instance::start("old"), Instance::start("new"), TaskId::new("new"));
    let apps = [(AppId::parse("/web").unwrap(), with(web, &[("old", &old)]))].into();
    let mut edge = Edge::start(Services { apps, ..Services::default() }).await;
    let status = |path: &str| get_path(web, "web", path).map_or(0, |(status, _)| status);
    let counts = |edge: &Edge| edge.applied.borrow().requests.get(&canary).map(|it| (it.failed, it.total));
    edge.until("the old instance fails a request", |_| status("/500") == 500).await;
    edge.end("/web", "old", old).await;
    let counted = ServiceInstance { is_counted: true, ..ready(&new) };
    edge.change(|services| drop(instances_of(services, "/web").insert(canary.clone(), counted))).await;
    edge.until("the canary responds", |_| status("/") == 200).await;
    assert_eq!(["/", "/500"].map(status), [200, 500]);
    edge.until("its requests are counted", |edge| counts(edge) == Some((1, 3))).await;

    let other = free_port();
    edge.change(|services| drop(services.apps.insert(AppId::parse("/other").unwrap(), with(other, &[])))).await;
    edge.until("HAProxy has reloaded", |_| get(other, "other").is_ok()).await;
    // For a moment both workers accept connections, and the last counts of the old one end with it.
    edge.until("the old worker has exited", |edge| edge.processes().is_some_and(|list| list.matches(" worker ").count() == 1))
        .await;
    edge.change(|_| ()).await;
    assert_eq!(status("/close"), 502);
    // HAProxy counts a retry twice if no other server can take it.
    edge.until("the attempt and its three retries are added", |edge| counts(edge) == Some((1 + 7, 3 + 7))).await;
    assert!(!edge.applied.borrow().requests[&canary].down);
    drop(new);
    edge.until("HAProxy cannot connect", |edge| edge.applied.borrow().requests[&canary].down).await;

    edge.change(|services| instances_of(services, "/web").get_mut(&canary).unwrap().is_counted = false).await;
    let former = edge.applied.borrow().requests[&canary];
    assert!(former.failed >= 8 && !former.down, "the errors of a canary that was replaced still count: {former:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_route_that_moves_to_the_port_of_another_is_served_before_the_reload() {
    let (http, one, two) = (free_port(), Instance::start("one"), Instance::start("two"));
    let apps = |web: &Instance| {
        let route = |host: &str, to: &Instance| ServiceRoute {
            route: Route::new(host.to_owned()),
            target: Target::Number(to.address.port()),
        };
        let mut service = Service::default();
        service.definition.routes = vec![route("web", web), route("www", &two)];
        service.instances.insert(TaskId::new("web"), ServiceInstance::new(LOOPBACK, Vec::new(), InstanceState::Ready));
        BTreeMap::from([(AppId::parse("/web").unwrap(), Arc::new(service))])
    };
    let mut edge = Edge::start_for_names(Services { apps: apps(&one), ..Services::default() }, Some((http, one.address))).await;
    edge.until("the app answers", |_| get(http, "web").is_ok_and(|(status, _)| status == 200)).await;
    edge.change(|_| {}).await;
    std::fs::write(edge.directory.path().join(HELD), "").unwrap();
    edge.change(|services| services.apps = apps(&two)).await;
    assert_eq!((get(http, "web").unwrap(), edge.reloads()), ((200, "two".to_owned()), Some(0)));
}

/// Sends a POST, whose response [`status_of`] reads.
fn post(port: u16) -> TcpStream {
    let mut stream = TcpStream::connect((LOOPBACK, port)).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    stream.write_all(b"POST / HTTP/1.1\r\nhost: web\r\ncontent-length: 0\r\n\r\n").unwrap();
    stream
}

fn status_of(mut stream: TcpStream) -> String {
    let mut start = [0; 12];
    stream.read_exact(&mut start).map_or(String::new(), |()| String::from_utf8_lossy(&start[9..]).into_owned())
}

impl Edge {
    /// Stops the only instance of `/web` on purpose, and returns a request that is held afterwards.
    async fn hold(&mut self, port: u16, instance: Instance) -> TcpStream {
        let (app, task) = (AppId::parse("/web").unwrap(), TaskId::new("web"));
        self.change(|services| {
            instances_of(services, "/web").get_mut(&task).unwrap().state = InstanceState::Draining;
            services.gaps.insert(app.clone(), Gap { is_planned: true, ..Gap::default() });
        })
        .await;
        self.end("/web", "web", instance).await;
        self.change(|services| drop(services.gaps.insert(app, Gap::default()))).await;
        let request = post(port);
        let is_waiting = |line: &str| line.contains(",hold,") && line.split(',').nth(4) == Some("1");
        self.until("the request waits", |edge| edge.command("@1 show stat").is_some_and(|text| text.lines().any(is_waiting)))
            .await;
        request
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_wait_for_the_replacement_of_the_only_instance_also_across_a_reload() {
    for mode in ["http", "tcp"] {
        let (web, old, new, task) = (free_port(), Instance::start("old"), Instance::start("new"), TaskId::new("web"));
        let mut service = with(web, &[("web", &old)]);
        Arc::make_mut(&mut service).definition.labels.insert("HAPROXY_0_MODE".to_owned(), mode.to_owned());
        let mut edge =
            Edge::start(Services { apps: [(AppId::parse("/web").unwrap(), service)].into(), ..Services::default() }).await;
        edge.until("the app answers", |_| TcpStream::connect((LOOPBACK, web)).is_ok() && status_of(post(web)) == "200").await;
        let before = edge.hold(web, old).await;
        edge.change(|services| drop(services.apps.insert(AppId::parse("/other").unwrap(), with(free_port(), &[])))).await;
        edge.until("HAProxy has reloaded", |edge| edge.reloads() == Some(1)).await;
        let after = post(web);
        edge.change(|services| {
            instances_of(services, "/web").insert(task.clone(), ready(&new));
            services.gaps.clear();
        })
        .await;
        let kept = before.try_clone().unwrap();
        assert_eq!([before, after].map(status_of), ["200", "200"], "{mode}");
        edge.change(|services| instances_of(services, "/web").get_mut(&task).unwrap().state = InstanceState::Draining).await;
        assert!(mode == "http" || !edge.applied.borrow().drained.contains(&task), "a held connection is still open");
        drop(kept);
        edge.until("the instance is drained", |edge| edge.applied.borrow().drained.contains(&task)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handshake_is_held_for_longer_than_one_that_hangs_is_waited_for() {
    let (web, tls, old, new) = (free_port(), free_port(), Instance::start("old"), Instance::start("new"));
    // Another edge's port is a server with TLS.
    let (pair, pem) =
        (rcgen::generate_simple_self_signed(["web".to_owned()]).unwrap(), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&pem, pair.cert.pem() + &pair.signing_key.serialize_pem()).unwrap();
    let only = |mut service: Arc<Service>, label: &str, value: String| {
        Arc::make_mut(&mut service).definition.labels.insert(format!("HAPROXY_0_{label}"), value);
        Services { apps: [(AppId::parse("/web").unwrap(), service)].into(), ..Services::default() }
    };
    let _front =
        Edge::start(only(with(tls, &[("new", &new)]), "BIND_OPTIONS", format!("ssl crt {}", pem.path().display()))).await;
    let mut edge = Edge::start(only(with(web, &[("web", &old)]), "INSTANCE_PROTOCOL", "https".to_owned())).await;
    assert!(std::fs::read_to_string(edge.directory.path().join(edge::FILE)).unwrap().contains("timeout connect 8s"));
    let request = edge.hold(web, old).await;
    let is_repeated = |line: &str| line.contains(",hold,") && line.split(',').nth(15) != Some("0");
    edge.until("HAProxy tries again", |edge| edge.command("@1 show stat").is_some_and(|text| text.lines().any(is_repeated)))
        .await;
    edge.change(|services| {
        instances_of(services, "/web")
            .insert(TaskId::new("new"), ServiceInstance::new(LOOPBACK, vec![tls], InstanceState::Ready));
        services.gaps.clear();
    })
    .await;
    assert_eq!(status_of(request), "200");
}

#[tokio::test(flavor = "multi_thread")]
async fn held_requests_get_503_when_the_replacement_fails() {
    let (web, old, id) = (free_port(), Instance::start("old"), AppId::parse("/web").unwrap());
    let mut edge =
        Edge::start(Services { apps: [(id.clone(), with(web, &[("web", &old)]))].into(), ..Services::default() }).await;
    edge.until("the app answers", |_| get(web, "web").is_ok_and(|(status, _)| status == 200)).await;
    let held = edge.hold(web, old).await;
    edge.change(|services| drop(services.gaps.insert(id, Gap { failed_at: Timestamp(1), ..Gap::default() }))).await;
    assert_eq!([held, post(web)].map(status_of), ["503", "503"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn versions_with_other_host_names_and_protocols_are_served_together() {
    let (http, h2, old, new) = (free_port(), free_port(), Instance::start("old"), Instance::start("new"));
    let routes =
        |hosts: [&str; 2]| hosts.map(|host| ServiceRoute { route: Route::new(host.to_owned()), target: Target::Declared(0) });
    let mut service = with(free_port(), &[("old", &old)]);
    Arc::make_mut(&mut service).definition.routes = routes(["web", "old"]).into();
    let apps = [(AppId::parse("/web").unwrap(), service)].into();
    let mut edge = Edge::start_for_names(Services { apps, ..Services::default() }, Some((http, old.address))).await;
    edge.until("the app answers", |_| get(http, "web").is_ok_and(|(status, _)| status == 200)).await;
    edge.change(|_| {}).await;
    // Another edge's port is a server that only speaks HTTP/2.
    let mut front = with(h2, &[("new", &new)]);
    Arc::make_mut(&mut front).definition.labels.insert("HAPROXY_0_BIND_OPTIONS".to_owned(), "proto h2".to_owned());
    let _front = Edge::start(Services { apps: [(AppId::parse("/front").unwrap(), front)].into(), ..Services::default() }).await;
    let load = Load::start(http);
    edge.change(|services| {
        let Service { definition, instances } = Arc::make_mut(services.apps.get_mut("/web").unwrap());
        let (version, ports) = (Timestamp(1), vec![old.address.port()]);
        definition.earlier = vec![EarlierDefinition { version, definition: definition.clone(), same_ports: vec![Some(0)] }];
        definition.routes = routes(["web", "new"]).into();
        definition.labels.insert("HAPROXY_0_INSTANCE_PROTOCOL".to_owned(), "h2".to_owned());
        instances
            .values_mut()
            .for_each(|it| it.earlier = Some(Box::new(EarlierPorts { version, ports: ports.clone(), own: None })));
        instances.insert(TaskId::new("new"), ServiceInstance::new(LOOPBACK, vec![h2], InstanceState::Ready));
    })
    .await;
    let serves = |host: &str, name: &str| get(http, host).is_ok_and(|response| response == (200, name.to_owned()));
    for (host, name) in [("new", "new"), ("web", "new"), ("web", "old")] {
        edge.until("the version gets requests", |_| serves(host, name)).await;
    }
    assert!((0..4).all(|_| serves("old", "old") && serves("new", "new")));
    edge.end("/web", "old", old).await;
    edge.change(|services| Arc::make_mut(services.apps.get_mut("/web").unwrap()).definition.earlier.clear()).await;
    edge.until("the old host name is gone", |_| get(http, "old").is_ok_and(|(status, _)| status == 404)).await;
    assert_eq!(load.end().1, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_route_is_reported_while_no_instance_accepts_connections_on_its_port() {
    let (id, http, one, two) = (AppId::parse("/web").unwrap(), free_port(), Instance::start("one"), Instance::start("two"));
    let route = |host: &str, target| ServiceRoute { route: Route { https: false, ..Route::new(host.into()) }, target };
    let (mut service, typo) = (with(free_port(), &[("one", &one)]), Target::Number(free_port()));
    Arc::make_mut(&mut service).definition.routes = vec![route("web", Target::Declared(0)), route("typo", typo)];
    // Labels may be meant for another load balancer.
    let mut labelled = app(free_port());
    labelled.instances.insert(TaskId::new("deaf"), ServiceInstance::new(LOOPBACK, vec![free_port()], InstanceState::Ready));
    let apps = [(id.clone(), service), (AppId::parse("/labelled").unwrap(), Arc::new(labelled))].into();
    let mut edge = Edge::start_for_names(Services { apps, ..Services::default() }, Some((http, one.address))).await;
    let reports = |edge: &Edge, closed: &[Target]| {
        let report = edge.applied.borrow();
        report.unchecked_routes.is_empty() && report.closed_routes == [(id.clone(), closed.iter().copied().collect())].into()
    };
    edge.until("the wrong port is reported", |edge| reports(edge, &[typo])).await;
    drop(one);
    edge.until("the listener that has died is reported", |edge| reports(edge, &[typo, Target::Declared(0)])).await;
    edge.change(|services| drop(instances_of(services, "/web").insert(TaskId::new("two"), ready(&two)))).await;
    assert!(edge.applied.borrow().unchecked_routes.contains(&id) || reports(&edge, &[typo]));
    edge.until("one instance that accepts is enough", |edge| reports(edge, &[typo])).await;
}
