//! A real `droverd master` on the loopback address, and a client that speaks plain HTTP/1.1 so that it can misbehave.

pub(crate) mod protobuf;

use drover_pki::Role;
use drover_pki::secrets::AuthorityKey;
use drover_transport::join::{JoinOptions, join};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value;
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tempfile::{NamedTempFile, TempDir};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream, UnixStream};

/// Long enough for anything on a busy machine; nothing here should come near it.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// The API's socket, below the data directory.
const SOCKET: &str = "api.sock";

/// A master that leads a cluster of its own. Ended when dropped.
pub(crate) struct Master {
    pub(crate) api: SocketAddr,
    pub(crate) cluster: SocketAddr,
    pub(crate) data_dir: TempDir,
    process: Child,
}

impl Drop for Master {
    fn drop(&mut self) {
        // It may have ended by itself, which the test has noticed then.
        let _gone = self.process.kill();
        let _status = self.process.wait();
    }
}

/// An address to listen on. A socket that is only bound keeps the kernel from giving its port to others, until the tests end.
pub(crate) fn free_address() -> SocketAddr {
    let socket = Box::leak(Box::new(TcpSocket::new_v4().unwrap()));
    socket.set_reuseaddr(true).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    socket.local_addr().unwrap()
}

impl Master {
    /// Starts one that everybody may use, with these lines in `[master.limits]`, and waits until it leads.
    pub(crate) async fn start(limits: &str) -> Self {
        Self::start_with("api.anonymous = \"admin\"", limits).await
    }

    /// The same, with these lines in `[master]`.
    pub(crate) async fn start_with(settings: &str, limits: &str) -> Self {
        let master = Self::found(settings, limits).await;
        master.leads().await;
        master
    }

    /// Starts the first master of a cluster, and does not wait for it.
    pub(crate) async fn found(settings: &str, limits: &str) -> Self {
        let data_dir = tempfile::tempdir().unwrap();
        let cluster = free_address();
        drover_pki::install_crypto_provider();
        drover_pki::directory::init_cluster(data_dir.path(), "m1", &cluster.to_string(), false).unwrap();
        Self::launch("m1", data_dir, cluster, settings, limits).await
    }

    /// Starts the first master of a cluster whose authority has this key.
    pub(crate) async fn start_with_key(key: &AuthorityKey) -> Self {
        let (data_dir, cluster) = (tempfile::tempdir().unwrap(), free_address());
        drover_pki::directory::first_master(data_dir.path(), "m1", &cluster.to_string(), Some(key)).unwrap();
        Self::run("m1", data_dir, cluster).await
    }

    /// Starts the only master of a cluster from its backup.
    pub(crate) async fn restore(backup: &Path) -> Self {
        let (data_dir, cluster) = (tempfile::tempdir().unwrap(), free_address());
        drover_pki::backup::Backup::read(backup).unwrap().restore(data_dir.path(), "m1", &cluster.to_string()).unwrap();
        Self::run("m1", data_dir, cluster).await
    }

    /// Starts a further master of this one's cluster.
    pub(crate) async fn join(&self, name: &str) -> Self {
        let token = self.administer("POST /drover/v1/tokens", br#"{"role":"master","ttlSeconds":600,"uses":1}"#).await;
        let token = token.json()["token"].as_str().unwrap().parse().unwrap();
        let (data_dir, cluster) = (tempfile::tempdir().unwrap(), free_address());
        let advertise = cluster.to_string();
        let options = JoinOptions { data_dir: data_dir.path(), role: Role::Master, name, advertise: Some(&advertise) };
        join(&token, &self.cluster.to_string(), options).await.unwrap();
        Self::run(name, data_dir, cluster).await
    }

    async fn run(name: &str, data_dir: TempDir, cluster: SocketAddr) -> Self {
        let master = Self::launch(name, data_dir, cluster, "", "").await;
        master.leads().await;
        master
    }

    async fn launch(name: &str, data_dir: TempDir, cluster: SocketAddr, settings: &str, limits: &str) -> Self {
        let api = free_address();
        let config = data_dir.path().join("drover.toml");
        let text = format!(
            "name = {name:?}\ndata_dir = {:?}\n[master]\napi_listen = \"{api}\"\ncluster_listen = \"{cluster}\"\n\
             advertise = \"{cluster}\"\napi_socket = {:?}\n{settings}\n[master.limits]\n{limits}\n",
            data_dir.path(),
            data_dir.path().join(SOCKET)
        );
        std::fs::write(&config, text).unwrap();
        Self { api, cluster, process: command(&config).spawn().unwrap(), data_dir }
    }

    /// Sends SIGTERM, and waits until the master accepts no more connections of nodes.
    pub(crate) async fn begin_stop(&self) {
        kill(Pid::from_raw(self.process.id().try_into().unwrap()), Signal::SIGTERM).unwrap();
        eventually("the cluster listener is closed", async || TcpStream::connect(self.cluster).await.err()).await;
    }

    pub(crate) fn kill(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }

    /// Ends it, lets `change` look after its data directory, and starts it again.
    pub(crate) async fn restart_after(&mut self, change: impl FnOnce(&Path)) {
        self.kill();
        change(self.data_dir.path());
        self.start_again();
        self.leads().await;
    }

    /// Starts it after [`Master::kill`], and does not wait for it.
    pub(crate) fn start_again(&mut self) {
        self.process = command(&self.data_dir.path().join("drover.toml")).spawn().unwrap();
    }

    /// Restarts it with this `DROVER_LOG`. Returns the file that it logs to.
    pub(crate) async fn restart_with_log(&mut self, filter: &str) -> NamedTempFile {
        self.kill();
        let (log, mut command) = (NamedTempFile::new().unwrap(), command(&self.data_dir.path().join("drover.toml")));
        self.process = command.env("DROVER_LOG", filter).stderr(log.reopen().unwrap()).spawn().unwrap();
        self.leads().await;
        log
    }

    async fn leads(&self) {
        eventually("the master leads", async || {
            let reply = self.try_administer("GET /drover/v1/status", b"").await?;
            (reply.status == 200 && reply.json()["leader"].is_object()).then_some(())
        })
        .await;
    }

    pub(crate) async fn connect(&self) -> TcpStream {
        TcpStream::connect(self.api).await.unwrap()
    }

    /// A connection that comes from another address of this machine.
    pub(crate) async fn connect_from(&self, source: &str) -> TcpStream {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind(format!("{source}:0").parse().unwrap()).unwrap();
        socket.connect(self.api).await.unwrap()
    }

    /// One request on a connection of its own.
    pub(crate) async fn ask(&self, line: &str, headers: &[&str], body: &[u8]) -> Reply {
        self.try_ask(line, headers, body).await.unwrap_or_else(|| panic!("{line} is not answered"))
    }

    /// One request over the socket, where this user administers.
    pub(crate) async fn administer(&self, line: &str, body: &[u8]) -> Reply {
        self.try_administer(line, body).await.unwrap_or_else(|| panic!("{line} is not answered"))
    }

    pub(crate) async fn try_administer(&self, line: &str, body: &[u8]) -> Option<Reply> {
        let mut stream = UnixStream::connect(self.data_dir.path().join(SOCKET)).await.ok()?;
        stream.write_all(&request(line, &[], body)).await.ok()?;
        Reply::read(&mut stream).await
    }

    /// JSON, posted or put.
    pub(crate) async fn send(&self, line: &str, body: Value) -> Reply {
        self.ask(line, &["Content-Type: application/json"], body.to_string().as_bytes()).await
    }

    /// A request to the letter, which must close its connection.
    pub(crate) async fn ask_raw(&self, text: &str) -> Reply {
        let mut stream = self.connect().await;
        stream.write_all(text.as_bytes()).await.unwrap();
        Reply::read(&mut stream).await.unwrap_or_else(|| panic!("{text} is not answered"))
    }

    async fn try_ask(&self, line: &str, headers: &[&str], body: &[u8]) -> Option<Reply> {
        let mut stream = TcpStream::connect(self.api).await.ok()?;
        stream.write_all(&request(line, headers, body)).await.ok()?;
        Reply::read(&mut stream).await
    }

    /// The value of a series in the master's metrics; 0 when it is not there yet.
    pub(crate) async fn metric(&self, series: &str) -> f64 {
        let page = self.ask("GET /metrics", &[], b"").await.text();
        let value = page.lines().find_map(|line| line.strip_prefix(series)?.strip_prefix(' ')?.parse().ok());
        value.unwrap_or(0.0)
    }
}

fn command(config: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_droverd"));
    command.arg("master").arg("--config").arg(config).env_remove("NOTIFY_SOCKET").env_remove("JOURNAL_STREAM");
    // The receivers of notifications are on this machine.
    command.env("NO_PROXY", "127.0.0.1").stdin(Stdio::null());
    command
}

/// The bytes of a request that closes its connection.
pub(crate) fn request(line: &str, headers: &[&str], body: &[u8]) -> Vec<u8> {
    let mut text = format!("{line} HTTP/1.1\r\nHost: m1\r\nConnection: close\r\nContent-Length: {}\r\n", body.len());
    for header in headers {
        text.push_str(header);
        text.push_str("\r\n");
    }
    text.push_str("\r\n");
    [text.as_bytes(), body].concat()
}

/// An answer.
#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: Vec<u8>,
}

impl Reply {
    /// Reads until the other side closes. `None` if it did so without a word.
    pub(crate) async fn read(stream: &mut (impl AsyncRead + Unpin)) -> Option<Self> {
        let mut bytes = Vec::new();
        // What came before a reset counts.
        let _end = soon("the answer ends", stream.read_to_end(&mut bytes)).await;
        Self::parse(&bytes)
    }

    pub(crate) fn parse(bytes: &[u8]) -> Option<Self> {
        let end = bytes.windows(4).position(|window| window == b"\r\n\r\n")?;
        let head = String::from_utf8_lossy(&bytes[..end]).into_owned();
        let status = head.split(' ').nth(1)?.parse().ok()?;
        Some(Self { status, head, body: bytes[end + 4..].to_vec() })
    }

    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or(Value::Null)
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let lines = self.head.lines().skip(1).filter_map(|line| line.split_once(':'));
        lines.filter(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim()).next()
    }
}

/// Waits for something, and says what for if it does not come.
pub(crate) async fn soon<T>(what: &str, future: impl Future<Output = T>) -> T {
    match tokio::time::timeout(PATIENCE, future).await {
        Ok(value) => value,
        Err(_) => panic!("waited in vain: {what}"),
    }
}

/// Looks again and again until there is an answer.
pub(crate) async fn eventually<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    soon(what, async {
        loop {
            if let Some(found) = look().await {
                return found;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await
}
