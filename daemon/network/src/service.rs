//! The loop of the service. One thread changes the network: it responds to requests, and inspects the node between them.

use crate::client::{Request, SOCKET, Status};
use crate::error::{Error, cannot};
use crate::guard::GUARDED_SOCKET;
use crate::network::{self, Network};
use crate::plan::{DIRECTORY, Plan};
use crate::tunnel::Tunnel;
use nix::sys::signal::{SigSet, Signal};
use serde_json::json;
use std::fs::{self, DirBuilder, File};
use std::io::{BufRead, BufReader, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::{Duration, Instant};

/// The time between inspections, and so the time until a reload of the firewall is healed.
const INSPECTION_INTERVAL: Duration = Duration::from_secs(2);

/// On a node with very many rules or routes, the interval is this multiple of the time that an inspection takes, up to the limit.
const INSPECTION_SPACING: u32 = 20;
const INSPECTION_INTERVAL_MAX: Duration = Duration::from_secs(30);

/// How often the service looks for the link of wireguard-go while it waits for that.
const TUNNEL_INTERVAL: Duration = Duration::from_millis(50);

const REQUEST_BYTES_MAX: u64 = 4096;
const CLIENT_TIMEOUT: Duration = Duration::from_secs(2);

/// What the loop waits for.
enum Event {
    Client(std::io::Result<UnixStream>),
    Stop,
}

struct Service<'a> {
    plan_file: &'a Path,
    key_file: &'a Path,
    /// The last valid plan.
    plan: Option<Plan>,
    /// Of the file that it was read from. It is kept open, so that no other file gets its inode.
    read_from: Option<File>,
    /// Why that plan has the former range of the node, and not that of the file.
    refused_range: Option<String>,
    network: Option<Network>,
    status: Status,
}

/// Applies the plan in `plan_file` whenever it changes, heals the network, and responds to [`refresh`](crate::refresh) and
/// [`attach`](crate::attach). `key_file` has the node's private key, or gets one. Problems are part of the [`Status`], and are printed.
///
/// It returns after SIGTERM. The process must be in the node's mount namespace, where the mounts of the network namespaces outlive it.
///
/// # Errors
/// The service runs already, or cannot open its socket.
pub fn serve(plan_file: &Path, key_file: &Path) -> Result<(), Error> {
    let _lock = lock()?;
    // There are none before the first start.
    [SOCKET, GUARDED_SOCKET].into_iter().for_each(|socket| drop(fs::remove_file(socket)));
    let listener =
        UnixListener::bind(GUARDED_SOCKET).and_then(|listener| fs::hard_link(GUARDED_SOCKET, SOCKET).map(|()| listener));
    let listener = listener.map_err(cannot(&format!("listen on {SOCKET}")))?;
    let events = events(listener)?;
    let mut service = Service {
        plan_file,
        key_file,
        plan: None,
        read_from: None,
        refused_range: None,
        network: None,
        status: Status::default(),
    };
    let mut due = Instant::now();
    loop {
        if due <= Instant::now() {
            let took = service.inspect();
            due = Instant::now() + (took * INSPECTION_SPACING).clamp(INSPECTION_INTERVAL, INSPECTION_INTERVAL_MAX);
        }
        if let Some(Err(error)) = service.network.as_mut().map(Network::greet) {
            eprintln!("the first packets to new peers may be late: {error}");
        }
        let tunnel = service.network.as_ref().map(|network| &network.tunnel);
        let wake_at = tunnel.and_then(Tunnel::next_greeting).map_or(due, |at| at.min(due));
        let is_waiting = tunnel.is_some_and(Tunnel::is_waiting);
        match events.recv_timeout(if is_waiting { TUNNEL_INTERVAL } else { wake_at.saturating_duration_since(Instant::now()) })
        {
            Ok(Event::Client(Ok(client))) => {
                service.respond(&client).unwrap_or_else(|error| eprintln!("ignoring a client: {error}"))
            }
            Ok(Event::Client(Err(error))) => return Err(cannot(&format!("accept a client of {SOCKET}"))(error)),
            Ok(Event::Stop) => return Ok(()),
            Err(_) => service.update(false),
        }
    }
}

/// Removes the network from the node: its links, routes and rules. Tasks that use it are disconnected. The key stays.
///
/// # Errors
/// The service runs, or a program fails.
pub fn remove() -> Result<(), Error> {
    if !Path::new(DIRECTORY).exists() {
        return Ok(());
    }
    let _lock = lock()?;
    network::remove()?;
    fs::remove_dir_all(DIRECTORY).map_err(cannot(&format!("remove {DIRECTORY}")))
}

/// Must be called before other threads exist, which would otherwise take the signal.
fn events(listener: UnixListener) -> Result<Receiver<Event>, Error> {
    let signals = SigSet::from(Signal::SIGTERM);
    signals.thread_block().map_err(cannot("wait for SIGTERM"))?;
    let (of_clients, events) = mpsc::sync_channel(0);
    let of_signal = of_clients.clone();
    thread::spawn(move || signals.wait().map(|_| of_signal.send(Event::Stop)));
    thread::spawn(move || listener.incoming().try_for_each(|client| of_clients.send(Event::Client(client))));
    Ok(events)
}

fn lock() -> Result<File, Error> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(DIRECTORY);
    let directory = created.and_then(|()| File::open(DIRECTORY)).map_err(cannot(&format!("create {DIRECTORY}")))?;
    directory
        .try_lock()
        .map_err(|_| Error::Problem("droverd-network.service is running: stop the agent, and then that".to_owned()))?;
    Ok(directory)
}

impl Service<'_> {
    fn respond(&mut self, mut client: &UnixStream) -> std::io::Result<()> {
        client.set_read_timeout(Some(CLIENT_TIMEOUT))?;
        client.set_write_timeout(Some(CLIENT_TIMEOUT))?;
        let mut line = Vec::new();
        BufReader::new(client.take(REQUEST_BYTES_MAX)).read_until(b'\n', &mut line)?;
        let result = serde_json::from_slice(&line).map_err(cannot("read the request")).and_then(|request| match request {
            Request::TakeRefused => {
                Ok(json!(self.network.as_mut().map(Network::take_refused).transpose()?.unwrap_or_default()))
            }
            Request::WantedSubnets => {
                let recording = self.plan.as_ref().filter(|plan| plan.has_other_nodes).zip(self.network.as_ref());
                Ok(json!(recording.map(|(plan, network)| network.wanted_subnets(plan)).transpose()?.unwrap_or_default()))
            }
            other => self.execute(other).map(|()| json!(self.status)),
        });
        client.write_all(&serde_json::to_vec(&result.map_err(|error| error.to_string()))?)
    }

    fn execute(&mut self, request: Request) -> Result<(), Error> {
        // Only a request removes the network. A file that has been lost must not disconnect tasks.
        if matches!(request, Request::Refresh) && matches!(self.plan_file.try_exists(), Ok(false)) {
            (self.plan, self.read_from, self.network, self.status) = (None, None, None, Status::default());
            return network::remove();
        }
        let is_new = self.read_plan()?;
        self.update(is_new || !self.status.has_router);
        let Request::Attach { task, pid } = request else { return Ok(()) };
        let (Some(plan), Some(network), true) = (&self.plan, &mut self.network, self.status.has_router) else {
            return Err(Error::Problem(
                self.status.problem.clone().unwrap_or_else(|| "the node's network has no plan".to_owned()),
            ));
        };
        network.attach(plan, &task, pid)
    }

    /// Heals the network, and returns how long it took to look at it.
    fn inspect(&mut self) -> Duration {
        // The collision may have been removed.
        self.read_from.take_if(|_| self.refused_range.is_some());
        // Requests report an invalid plan. The last valid one stays in force.
        let is_new = self.read_plan().unwrap_or(false);
        let started_at = Instant::now();
        let has_changed = self.plan.as_ref().zip(self.network.as_mut()).is_some_and(|(plan, network)| network.inspect(plan));
        let took = started_at.elapsed();
        self.update(is_new || has_changed || self.status.problem.is_some() || !self.status.failed_tasks.is_empty());
        took
    }

    /// Returns whether there is a new plan.
    fn read_plan(&mut self) -> Result<bool, Error> {
        let identity = |file: Option<&File>| file?.metadata().ok().map(|found| found.ino());
        let file = File::open(self.plan_file).ok();
        if identity(file.as_ref()) == identity(self.read_from.as_ref()) {
            return Ok(false);
        }
        let Some(mut plan) = Plan::read(self.plan_file)? else { return Ok(false) };
        let refused_range = network::keep_usable_range(&mut plan, self.key_file);
        let is_new = self.plan.as_ref() != Some(&plan) || self.refused_range != refused_range;
        (self.plan, self.read_from, self.refused_range) = (Some(plan), file, refused_range);
        Ok(is_new)
    }

    /// Applies the plan if that `is_needed`, or if systemd or wireguard-go have made something that it needs.
    fn update(&mut self, is_needed: bool) {
        let Some(plan) = &self.plan else { return };
        if !is_needed
            && !self.network.as_ref().is_some_and(|network| network.tunnel.has_new_link() || network.have_groups_changed(plan))
        {
            return;
        }
        let network = self.network.take().filter(|network| network.fits(plan));
        let mut status = match network.map_or_else(|| Network::open(plan, self.key_file), Ok) {
            Ok(network) => self.network.insert(network).apply(plan),
            Err(error) => {
                let failed_tasks = plan.tasks.keys().map(|name| (name.clone(), error.to_string())).collect();
                Status { problem: Some(error.to_string()), failed_tasks, ..Status::default() }
            }
        };
        status.problem = self.refused_range.clone().or(status.problem);
        if status.problem != self.status.problem || status.has_router != self.status.has_router {
            eprintln!(
                "{}",
                status.problem.clone().unwrap_or_else(|| format!("the network is set up, with the subnet {}", plan.subnet))
            );
        }
        self.status = status;
    }
}
