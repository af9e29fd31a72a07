//! Holds requests while an app has no instance for them ([`Holds`]).
//!
//! ```text
//!  HAProxy ── no other server is up ──▶ the backend's waiting room, on a loopback port ── waits, and then copies bytes ──▶ the new instance
//! ```
//! A room reads nothing while it waits, and sends each byte once. So it works for every protocol, and repeats no request. HAProxy cannot wait
//! itself: it has no queue without a server, and after a reload its old process learns of no new instance.
//!
//! HAProxy has already checked passwords and networks, so a room only accepts connections of HAProxy's user.

use crate::render::{Backend, Configuration, HANDSHAKE_HOLD, successor};
use drover_core::decide::services::labels::{InstanceProtocol, Mode};
use drover_core::decide::services::{HOLD_MAX, Holds, Services};
use drover_network::{Ends, owners};
use nix::unistd::{User, geteuid};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::{Duration, Instant};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{Semaphore, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{timeout, timeout_at};
use tracing::{debug, warn};

/// Maximum number of rooms. Further backends hold nothing.
const ROOMS_MAX: usize = 1000;

/// Maximum number of connections that wait in one room. Further ones are rejected immediately.
const WAITING_MAX: u16 = 1000;

/// Maximum number of connections of all rooms, including those that have reached their instance. Further ones are rejected too.
const CONNECTIONS_MAX: usize = 8000;

/// Maximum number of these rejections in progress. Each takes at most [`TIMEOUT`].
const REJECTIONS_MAX: usize = 1000;

/// How long an instance may take to accept a connection, and HAProxy to read a rejection.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Time until an instance that has not accepted a connection is tried again, and a listener that has failed.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

const UNAVAILABLE: &str = "HTTP/1.1 503 Service Unavailable\r\ncontent-type: text/plain\r\ncache-control: no-cache\r\nconnection: close\r\n\
     content-length: 38\r\n\r\nNo instance of this app is ready yet.\n";

/// The waiting rooms of an edge. Dropping it closes their connections.
pub(super) struct WaitingRooms {
    holds: Holds,
    started_at: Instant,
    /// The name of HAProxy's user; `None`: that of this process.
    user: Option<String>,
    /// By the name, the identity and the protocol of the backend for which each was opened.
    open: BTreeMap<(String, Option<String>, InstanceProtocol), Room>,
    /// One for each room, until its last connection is closed.
    tasks: JoinSet<()>,
    shared: Arc<Shared>,
}

struct Room {
    address: SocketAddr,
    /// The ready instances. Dropping it closes the room, and rejects the connections that still wait.
    instances: watch::Sender<Vec<SocketAddr>>,
}

struct Shared {
    connections: Arc<Semaphore>,
    rejections: Arc<Semaphore>,
    /// The instance of each connection that has one.
    busy: Mutex<Vec<Weak<SocketAddr>>>,
    users: Users,
}

/// Looks up the users of connections. That reads all sockets of the node, so one reading serves all that have asked meanwhile.
#[derive(Default)]
struct Users {
    asked: Mutex<Vec<(Ends, oneshot::Sender<u32>)>>,
    reading: tokio::sync::Mutex<()>,
}

/// What the connections of one room need.
struct Door {
    address: SocketAddrV4,
    user: u32,
    /// What a rejected connection gets before it is closed.
    rejection: &'static str,
    /// How long a connection waits at most.
    patience: Duration,
    waiting: Semaphore,
    instances: watch::Receiver<Vec<SocketAddr>>,
    shared: Arc<Shared>,
}

impl WaitingRooms {
    pub(super) fn new(user: Option<String>) -> Self {
        let shared = Arc::new(Shared::new(CONNECTIONS_MAX));
        Self { holds: Holds::default(), started_at: Instant::now(), user, open: BTreeMap::new(), tasks: JoinSet::new(), shared }
    }

    /// Opens and closes rooms, gives them the instances in `configuration`, and sets their addresses there.
    pub(super) fn update(&mut self, services: &Arc<Services>, configuration: &mut Arc<Configuration>) {
        self.holds.update(services, self.started_at.elapsed());
        while self.tasks.try_join_next().is_some() {}
        self.shared.busy().retain(|instance| instance.strong_count() > 0);
        if self.holds.is_empty() && self.open.is_empty() {
            return;
        }
        let is_held = |holds: &Holds, backend: &Backend| backend.apps.iter().any(|(app, _)| holds.contains(app));
        let ready = |backend: &Backend| Vec::from_iter(backend.instances.speaking(backend.protocol).ready);
        // Requests keep waiting if their backend gets another name.
        self.open.retain(|(name, identity, protocol), room| {
            let backend = successor(&configuration.backends, name, identity.as_ref());
            let Some(backend) = backend.filter(|it| it.protocol == *protocol && is_held(&self.holds, it)) else { return false };
            let instances = ready(backend);
            room.instances.send_if_modified(|before| std::mem::replace(before, instances) != *before);
            true
        });
        let mut changed = Vec::new();
        for (name, backend) in &configuration.backends {
            let key = is_held(&self.holds, backend).then(|| (name.clone(), backend.identity.clone(), backend.protocol));
            if let Some(key) = key.as_ref().filter(|key| !self.open.contains_key(*key) && self.open.len() < ROOMS_MAX) {
                match self.open_room(backend, ready(backend)) {
                    Ok(room) => _ = self.open.insert(key.clone(), room),
                    Err(error) => warn!("cannot hold the requests for {name}, trying again: {error}"),
                }
            }
            let hold = key.and_then(|key| Some(self.open.get(&key)?.address));
            changed.extend((hold != backend.hold).then(|| (name.clone(), hold)));
        }
        for (name, hold) in changed {
            Arc::make_mut(configuration).backends.entry(name).and_modify(|backend| backend.hold = hold);
        }
    }

    /// The instances to which rooms have connections.
    pub(super) fn busy(&self) -> BTreeSet<SocketAddr> {
        self.shared.busy().iter().filter_map(|instance| instance.upgrade().map(|address| *address)).collect()
    }

    fn open_room(&mut self, backend: &Backend, ready: Vec<SocketAddr>) -> io::Result<Room> {
        let user = match &self.user {
            Some(name) => User::from_name(name)?.ok_or_else(|| io::Error::other(format!("there is no user {name}")))?.uid,
            None => geteuid(),
        };
        let socket = TcpSocket::new_v4()?;
        socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
        let listener = socket.listen(WAITING_MAX.into())?;
        let address = SocketAddrV4::new(Ipv4Addr::LOCALHOST, listener.local_addr()?.port());
        let rejection = if (backend.mode, backend.protocol) == (Mode::Http, InstanceProtocol::Http) { UNAVAILABLE } else { "" };
        let is_tls = (backend.mode, backend.protocol) == (Mode::Http, InstanceProtocol::Https);
        let patience = if is_tls { HANDSHAKE_HOLD } else { HOLD_MAX };
        let (sender, instances) = watch::channel(ready);
        let (waiting, shared) = (Semaphore::new(WAITING_MAX.into()), Arc::clone(&self.shared));
        let door = Door { address, user: user.as_raw(), rejection, patience, waiting, instances, shared };
        self.tasks.spawn(Arc::new(door).serve(listener));
        Ok(Room { address: address.into(), instances: sender })
    }
}

impl Users {
    /// `None`: the client has closed the connection, or the kernel's tables cannot be read.
    async fn of(&self, connection: Ends) -> Option<u32> {
        let asked = || self.asked.lock().expect("nothing panics while it holds this");
        let (reply, mut user) = oneshot::channel();
        asked().push((connection, reply));
        let _turn = self.reading.lock().await;
        match user.try_recv() {
            Err(oneshot::error::TryRecvError::Empty) => {}
            known => return known.ok(),
        }
        let batch = std::mem::take(&mut *asked());
        let connections = batch.iter().map(|(ends, _)| *ends).collect();
        let users = tokio::task::spawn_blocking(move || owners(&connections)).await.unwrap_or_else(|panic| Err(panic.into()));
        let users =
            users.inspect_err(|error| warn!("cannot look up the users of held connections, closing them: {error}")).ok()?;
        for (ends, reply) in batch {
            // Nothing waits for the reply if the agent stops.
            if let Some(user) = users.get(&ends) {
                reply.send(*user).ok();
            }
        }
        user.await.ok()
    }
}

impl Shared {
    fn new(connections: usize) -> Self {
        let [connections, rejections] = [connections, REJECTIONS_MAX].map(|max| Arc::new(Semaphore::new(max)));
        Self { connections, rejections, busy: Mutex::default(), users: Users::default() }
    }

    fn busy(&self) -> MutexGuard<'_, Vec<Weak<SocketAddr>>> {
        self.busy.lock().expect("nothing panics while it holds this")
    }
}

impl Door {
    /// Accepts connections until the room is closed, and then waits for their end.
    async fn serve(self: Arc<Self>, listener: TcpListener) {
        let (mut connections, mut instances) = (JoinSet::new(), self.instances.clone());
        let accept = async {
            loop {
                while connections.try_join_next().is_some() {}
                let Ok((client, from)) = listener.accept().await else {
                    tokio::time::sleep(RETRY_PAUSE).await;
                    continue;
                };
                let (permit, is_held) = match Arc::clone(&self.shared.connections).try_acquire_owned() {
                    Ok(permit) => (Ok(permit), true),
                    Err(_) => (Arc::clone(&self.shared.rejections).acquire_owned().await, false),
                };
                let door = Arc::clone(&self);
                connections.spawn(async move {
                    let result = if is_held { door.hold(client, from).await } else { door.reject(client).await };
                    if let Err(error) = result {
                        debug!("closing a held connection: {error}");
                    }
                    drop(permit);
                });
            }
        };
        tokio::select! {
            () = accept => {}
            () = async { while instances.changed().await.is_ok() {} } => {}
        }
        drop(listener);
        while connections.join_next().await.is_some() {}
    }

    async fn hold(&self, mut client: TcpStream, from: SocketAddr) -> io::Result<()> {
        let SocketAddr::V4(from) = from else { return Err(io::ErrorKind::Unsupported.into()) };
        let deadline = Instant::now() + self.patience;
        if self.shared.users.of((from, self.address)).await != Some(self.user) {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        let instance = match self.waiting.try_acquire() {
            Ok(_place) => timeout_at(deadline.into(), self.connect(from.port().into())).await.ok().flatten(),
            Err(_) => None,
        };
        let Some((mut instance, _busy)) = instance else { return self.reject(client).await };
        client.set_nodelay(true)?;
        instance.set_nodelay(true)?;
        tokio::io::copy_bidirectional(&mut client, &mut instance).await.map(drop)
    }

    async fn reject(&self, mut client: TcpStream) -> io::Result<()> {
        client.write_all(self.rejection.as_bytes()).await?;
        client.shutdown().await?;
        // Closing it with unread data would reset it, and HAProxy could lose the response.
        timeout(TIMEOUT, tokio::io::copy(&mut client, &mut tokio::io::sink())).await?.map(drop)
    }

    /// Waits until an instance accepts a connection; `None` if the room is closed first. The instance is busy until the second result is
    /// dropped. `turn` spreads the connections over the instances.
    async fn connect(&self, mut turn: usize) -> Option<(TcpStream, Arc<SocketAddr>)> {
        let mut instances = self.instances.clone();
        loop {
            instances.has_changed().ok()?;
            // It counts as busy before the list can change, so it is not reported as drained in between.
            let address = {
                let ready = instances.wait_for(|ready| !ready.is_empty()).await.ok()?;
                let address = Arc::new(ready[turn % ready.len()]);
                self.shared.busy().push(Arc::downgrade(&address));
                address
            };
            if let Ok(Ok(stream)) = timeout(TIMEOUT, TcpStream::connect(*address)).await {
                return Some((stream, address));
            }
            turn += 1;
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncReadExt;

    /// Opens a room for one waiting connection, on an edge for so many `connections`.
    async fn room(user: u32, connections: usize) -> Room {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = SocketAddrV4::new(Ipv4Addr::LOCALHOST, listener.local_addr().unwrap().port());
        let ((sender, instances), shared) = (watch::channel(Vec::new()), Arc::new(Shared::new(connections)));
        tokio::spawn(
            Arc::new(Door {
                address,
                user,
                rejection: UNAVAILABLE,
                patience: HOLD_MAX,
                waiting: Semaphore::new(1),
                instances,
                shared,
            })
            .serve(listener),
        );
        Room { address: address.into(), instances: sender }
    }

    async fn response(mut stream: TcpStream) -> String {
        let mut text = String::new();
        stream.read_to_string(&mut text).await.unwrap();
        text
    }

    #[tokio::test]
    async fn a_room_that_is_full_or_closed_rejects_connections() {
        check_rejections(CONNECTIONS_MAX).await;
    }

    #[tokio::test]
    async fn an_edge_that_is_full_rejects_connections() {
        timeout(HOLD_MAX / 2, check_rejections(1)).await.unwrap();
    }

    async fn check_rejections(connections: usize) {
        let room = room(geteuid().as_raw(), connections).await;
        let first = TcpStream::connect(room.address).await.unwrap();
        assert_eq!(response(TcpStream::connect(room.address).await.unwrap()).await, UNAVAILABLE);
        assert_eq!(first.try_read(&mut [0]).unwrap_err().kind(), io::ErrorKind::WouldBlock);
        drop(room);
        let text = response(first).await;
        let (head, body) = text.split_once("\r\n\r\n").unwrap();
        assert!(head.ends_with(&format!("content-length: {}", body.len())), "{text}");
    }

    #[tokio::test]
    async fn another_user_than_that_of_haproxy_gets_nothing() {
        let room = room(geteuid().as_raw() + 1, 1).await;
        assert_eq!(response(TcpStream::connect(room.address).await.unwrap()).await, "");
    }
}
