//! Machines made of namespaces, on a switch of their own. Each has its own `/run`. Nothing is changed in the namespaces of the test itself.

use drover_core::model::cluster::network::Subnet;
use drover_network::{Plan, Status, TASK_NAMESPACES, TUNNEL_LINK, Task, Transport, find_program, refresh};
use nix::sched::{CloneFlags, setns, unshare};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

pub(crate) const PLAN: &str = "/run/plan.json";
pub(crate) const KEY: &str = "/run/key";
const AS_SERVICE: &str = "DROVER_TEST_AS_SERVICE";

/// A network namespace, with the mounts of its machine.
pub(crate) struct Place {
    network: File,
    mounts: File,
}

pub(crate) struct Node {
    pub(crate) place: Place,
    pub(crate) plan: Plan,
    pub(crate) service: Option<Process>,
    pub(crate) wireguard_go: Option<Process>,
    /// A process in the namespace of each task.
    pub(crate) programs: BTreeMap<String, Process>,
}

/// It is killed with the test.
pub(crate) struct Process(pub(crate) Child);

impl Drop for Process {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).expect("it is a child");
    }
}

impl Place {
    /// Returns the switch. A test calls this first: in the process that [`Node::start`] starts, it becomes the service instead.
    pub(crate) fn switch() -> Self {
        if std::env::var_os(AS_SERVICE).is_some() {
            drover_network::serve(Path::new(PLAN), Path::new(KEY)).expect("the service runs");
            std::process::exit(0);
        }
        let switch = Self::new();
        switch.sh("ip link add switch type bridge; ip link set switch up");
        switch
    }

    /// Adds a machine with the address 192.0.2.`number`.
    pub(crate) fn machine(&self, number: u8) -> Self {
        let machine = Self::new();
        let path = format!("/proc/{}/fd/{}", std::process::id(), machine.network.as_raw_fd());
        self.sh(&format!("ip link add port{number} index 1{number} up master switch type veth peer name eth0 netns {path}"));
        machine.sh(&format!("ip address add 192.0.2.{number}/24 dev eth0; ip link set eth0 up"));
        machine
    }

    fn new() -> Self {
        let create = || {
            unshare(CloneFlags::CLONE_NEWNET | CloneFlags::CLONE_NEWNS).expect("these tests need root");
            sh("mount --make-rprivate /; mount -t tmpfs tmpfs /run; ip link set lo up; echo 0 >/proc/sys/net/ipv4/ip_forward");
            let open = |kind| File::open(format!("/proc/thread-self/ns/{kind}")).expect("the thread has it");
            Self { network: open("net"), mounts: open("mnt") }
        };
        thread::spawn(create).join().expect("the namespaces can be made")
    }

    /// The network namespace at a path of this machine.
    pub(crate) fn at(&self, path: &str) -> Self {
        Self { network: self.run(|| File::open(path)).expect(path), mounts: self.mounts.try_clone().expect("it is open") }
    }

    pub(crate) fn run<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        let enter = || {
            unshare(CloneFlags::CLONE_FS)?;
            setns(&self.mounts, CloneFlags::CLONE_NEWNS)?;
            setns(&self.network, CloneFlags::CLONE_NEWNET).map(|()| work())
        };
        thread::scope(|scope| scope.spawn(enter).join()).expect("the work succeeds").expect("the namespaces can be entered")
    }

    pub(crate) fn sh(&self, script: &str) -> String {
        self.run(|| sh(script))
    }

    pub(crate) fn spawn(&self, command: &mut Command) -> Process {
        Process(self.run(|| command.stdout(Stdio::null()).spawn()).expect("the program starts"))
    }

    /// Sends each client its address, and then what it sends.
    pub(crate) fn listen(&self, port: u16) {
        let listener = self.run(|| TcpListener::bind(("0.0.0.0", port))).expect("the port is free");
        thread::spawn(move || {
            while let Ok((mut stream, SocketAddr::V4(client))) = listener.accept() {
                thread::spawn(move || {
                    stream.write_all(&client.ip().octets()).and_then(|()| std::io::copy(&mut &stream, &mut &stream))
                });
            }
        });
    }

    /// Connects to a listener, and returns the address that it sees.
    pub(crate) fn connect(&self, target: &str, timeout: Duration) -> Option<(TcpStream, String)> {
        let mut stream = self.run(|| TcpStream::connect_timeout(&target.parse().expect(target), timeout)).ok()?;
        let mut octets = [0; 4];
        stream.set_read_timeout(Some(timeout)).and_then(|()| stream.read_exact(&mut octets)).ok()?;
        Some((stream, Ipv4Addr::from(octets).to_string()))
    }

    #[track_caller]
    pub(crate) fn reaches(&self, target: &str, as_address: &str) -> TcpStream {
        let (stream, seen) = self.connect(target, Duration::from_secs(20)).expect(target);
        assert_eq!(seen, as_address, "at {target}");
        stream
    }

    /// Both TCP and UDP fail, TCP before it would repeat its first packet. The kernel reports a refusal of the node's own rules to UDP as
    /// a lack of permission.
    #[track_caller]
    pub(crate) fn is_refused(&self, target: &str) {
        let (address, timeout) = (target.parse().expect(target), Duration::from_millis(900));
        let of_tcp = self.run(|| TcpStream::connect_timeout(&address, timeout)).err().map(|error| error.kind());
        assert_eq!(of_tcp, Some(ErrorKind::ConnectionRefused), "{target}");
        let socket = self.run(|| UdpSocket::bind("0.0.0.0:0")).expect("a port is free");
        let sent =
            socket.set_read_timeout(Some(timeout)).and_then(|()| socket.connect(address)).and_then(|()| socket.send(b"x"));
        let of_udp = sent.and_then(|_| socket.recv(&mut [0])).err().map(|error| error.kind());
        assert!(matches!(of_udp, Some(ErrorKind::ConnectionRefused | ErrorKind::PermissionDenied)), "{target}: {of_udp:?}");
    }

    #[track_caller]
    pub(crate) fn does_not_reach(&self, target: &str) {
        assert!(self.connect(target, Duration::from_millis(200)).is_none(), "{target} is reached");
    }
}

impl Node {
    /// A machine with the subnet 10.208.`number`.0/24. Its service runs, and has no plan yet.
    pub(crate) fn new(switch: &Place, number: u8, transport: Transport) -> Self {
        let plan = Plan {
            range: Subnet::around([10, 208, 0, 0].into(), 12),
            subnet: subnet(number),
            transport,
            mtu: None,
            is_behind_nat: false,
            peers: BTreeMap::new(),
            lost: BTreeSet::new(),
            tasks: BTreeMap::new(),
            control_groups: BTreeMap::new(),
            reachable: BTreeMap::new(),
            app_range: Some(Subnet::around([10, 223, 128, 0].into(), 17)),
            apps: BTreeMap::new(),
            fenced: BTreeMap::new(),
            is_partial: false,
            has_other_nodes: false,
            public_nodes: BTreeSet::new(),
        };
        let mut node =
            Self { place: switch.machine(number), plan, service: None, wireguard_go: None, programs: BTreeMap::new() };
        node.start();
        node
    }

    /// Starts the service, in place of one that runs.
    pub(crate) fn start(&mut self) {
        self.service = None;
        // Otherwise the main thread of the test would take the signal.
        let mut command = Command::new("env");
        command
            .arg("--block-signal=TERM")
            .arg(std::env::current_exe().expect("the test has a program"))
            .args(["--ignored", "--exact", "--nocapture", thread::current().name().expect("it is that of the test")])
            .env(AS_SERVICE, "1");
        self.service = Some(self.place.spawn(&mut command));
    }

    /// Stops the service as systemd does.
    pub(crate) fn stop(&mut self) {
        let mut service = self.service.take().expect("it runs");
        sh(&format!("kill {}", service.0.id()));
        service.0.wait().expect("it is a child");
    }

    /// Does what the agent does with a plan.
    pub(crate) fn apply(&mut self) -> Status {
        let refreshed =
            || self.place.run(|| self.plan.write(Path::new(PLAN)).and_then(|()| refresh())).expect("the service responds");
        if refreshed().needs_wireguard_go && self.wireguard_go.is_none() {
            let mut command = Command::new(find_program("wireguard-go").expect("these tests need wireguard-go"));
            self.wireguard_go = Some(self.place.spawn(command.args(["--foreground", TUNNEL_LINK]).stderr(Stdio::null())));
            wait_until("the tunnel is set up", || {
                refreshed().problem.is_none_or(|problem| !problem.contains("does not run yet"))
            });
        }
        refreshed()
    }

    /// Adds a task without an image that listens on port 80.
    pub(crate) fn add(&mut self, name: &str, task: Task) -> Place {
        self.plan.tasks.insert(name.to_owned(), task);
        let status = self.apply();
        assert_eq!((status.problem, status.failed_tasks), (None, BTreeMap::new()));
        let place = self.place.at(&format!("{TASK_NAMESPACES}/{name}"));
        place.listen(80);
        self.programs.insert(name.to_owned(), place.spawn(Command::new("sleep").arg("infinity")));
        place
    }
}

pub(crate) fn subnet(number: u8) -> Subnet {
    Subnet::around([10, 208, number, 0].into(), 24)
}

pub(crate) fn task(address: &str, audience: &str) -> Task {
    Task {
        address: address.parse().expect(address),
        is_container: false,
        audiences: [audience.to_owned()].into(),
        ports: Vec::new(),
        egress: None,
    }
}

/// Checks that a connection carries packets of every size.
#[track_caller]
pub(crate) fn echoes(mut stream: &TcpStream) {
    let (sent, mut received) = (vec![7; 30_000], vec![0; 30_000]);
    stream.write_all(&sent).and_then(|()| stream.read_exact(&mut received)).expect("the connection works");
    assert!(sent == received);
}

#[track_caller]
pub(crate) fn wait_until(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !holds() {
        assert!(Instant::now() < deadline, "timed out until {what}");
        thread::sleep(Duration::from_millis(20));
    }
}

fn sh(script: &str) -> String {
    let output = Command::new("sh").args(["-ec", script]).output().expect("there is a shell");
    assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}
