//! A small server that answers from a script and remembers what it was asked, and the client run against it as people run it: as a
//! process, judged by its output and exit code.

use bytes::Bytes;
use drover_pki::{Credentials, Role};
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming};
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls_pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use serde_json::Value;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::path::Path;
use std::pin::Pin;
use std::process::{Command, Output, Stdio};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite};

/// How an answer's body ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    /// In order.
    Orderly,
    /// The connection breaks.
    Broken,
    /// Never: the stream stays open.
    Open,
}

/// An answer of the script.
#[derive(Debug, Clone)]
pub(crate) struct Answer {
    status: u16,
    kind: &'static str,
    deployment: Option<&'static str>,
    warning: Option<&'static str>,
    location: Option<String>,
    date: Option<String>,
    pieces: Vec<Bytes>,
    end: End,
}

impl Answer {
    pub(crate) fn json(status: u16, body: Value) -> Self {
        Self {
            status,
            kind: "application/json",
            deployment: None,
            warning: None,
            location: None,
            date: None,
            pieces: vec![Bytes::from(body.to_string())],
            end: End::Orderly,
        }
    }

    pub(crate) fn problem(status: u16, body: Value) -> Self {
        Self { kind: "application/problem+json", ..Self::json(status, body) }
    }

    pub(crate) fn stream(kind: &'static str, pieces: &[&str], end: End) -> Self {
        let pieces = pieces.iter().map(|piece| Bytes::from((*piece).to_owned())).collect();
        Self { status: 200, kind, deployment: None, warning: None, location: None, date: None, pieces, end }
    }

    pub(crate) fn redirect(to: &str) -> Self {
        Self { location: Some(to.to_owned()), ..Self::json(307, Value::Null) }
    }

    /// By a server whose clock is so many seconds ahead.
    pub(crate) fn ahead(mut self, seconds: i64) -> Self {
        let now = jiff::Timestamp::now() + jiff::SignedDuration::from_secs(seconds);
        self.date = Some(now.strftime("%a, %d %b %Y %H:%M:%S GMT").to_string());
        self
    }

    pub(crate) fn deployment(mut self, id: &'static str) -> Self {
        self.deployment = Some(id);
        self
    }

    /// With a `Warning` header.
    pub(crate) fn warning(mut self, header: &'static str) -> Self {
        self.warning = Some(header);
        self
    }
}

/// What the server was asked.
#[derive(Debug, Clone)]
pub(crate) struct Asked {
    pub(crate) method: String,
    /// With the query.
    pub(crate) path: String,
    pub(crate) last_event_id: Option<String>,
    pub(crate) if_match: Option<String>,
    pub(crate) if_none_match: Option<String>,
    pub(crate) authorization: Option<String>,
    pub(crate) body: Value,
}

#[derive(Debug, Default)]
struct Script {
    routes: Vec<(String, VecDeque<Answer>)>,
    asked: Vec<Asked>,
    /// Whether it leaves out the header that masters up to 0.2.0 lack.
    is_released: bool,
}

/// The server. It ends with the test's process.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    pub(crate) address: String,
    script: Arc<Mutex<Script>>,
}

/// For use within the runtime of the server's thread.
fn in_runtime(listener: std::net::TcpListener) -> tokio::net::TcpListener {
    listener.set_nonblocking(true).expect("sockets can be non-blocking");
    tokio::net::TcpListener::from_std(listener).expect("a listener")
}

impl Server {
    /// On a free port.
    pub(crate) fn start() -> Self {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("it is bound").to_string();
        Self::serve(address, move || {
            let listener = in_runtime(listener);
            async move |script: &Arc<Mutex<Script>>| {
                let (stream, _) = listener.accept().await.expect("connections come");
                tokio::spawn(converse(stream, script.clone()));
            }
        })
    }

    /// On a socket in the file system.
    pub(crate) fn start_on(path: &Path) -> Self {
        let listener = std::os::unix::net::UnixListener::bind(path).expect("a free path");
        Self::serve(format!("unix:{}", path.display()), move || {
            listener.set_nonblocking(true).expect("sockets can be non-blocking");
            let listener = tokio::net::UnixListener::from_std(listener).expect("a listener");
            async move |script: &Arc<Mutex<Script>>| {
                let (stream, _) = listener.accept().await.expect("connections come");
                tokio::spawn(converse(stream, script.clone()));
            }
        })
    }

    /// On a free port with TLS, and a certificate of its own for `localhost`, which is written to this file.
    pub(crate) fn start_tls(certificate: &Path) -> Self {
        drover_pki::install_crypto_provider();
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("a certificate");
        std::fs::write(certificate, made.cert.pem()).expect("a file");
        let key = PrivateKeyDer::from(PrivatePkcs8KeyDer::from(made.signing_key.serialize_der()));
        let config = rustls::ServerConfig::builder().with_no_client_auth().with_single_cert(vec![made.cert.into()], key);
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(config.expect("they belong together")));
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let port = listener.local_addr().expect("it is bound").port();
        Self::serve(format!("https://localhost:{port}"), move || {
            let listener = in_runtime(listener);
            async move |script: &Arc<Mutex<Script>>| {
                let (stream, _) = listener.accept().await.expect("connections come");
                // A client that does not trust the certificate is part of some tests.
                if let Ok(stream) = acceptor.accept(stream).await {
                    tokio::spawn(converse(stream, script.clone()));
                }
            }
        })
    }

    /// On a free port, as the cluster listener of the master whose identity is in this directory.
    pub(crate) fn start_master(data_dir: &Path) -> Self {
        let credentials = Credentials::load(data_dir, Role::Master).expect("an identity");
        let acceptor = tokio_rustls::TlsAcceptor::from(drover_pki::tls::server_config(&credentials));
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("it is bound").to_string();
        Self::serve(address, move || {
            let listener = in_runtime(listener);
            async move |script: &Arc<Mutex<Script>>| {
                let (stream, _) = listener.accept().await.expect("connections come");
                // A client that expects another cluster is part of some tests.
                let Ok(stream) = acceptor.accept(stream).await else { return };
                let script = script.clone();
                let service = service_fn(move |request| answer(script.clone(), request));
                tokio::spawn(http2::Builder::new(TokioExecutor::new()).serve_connection(TokioIo::new(stream), service));
            }
        })
    }

    /// Takes one connection after the other in a thread, as `listen` says once it is within a runtime.
    fn serve<A: AsyncFn(&Arc<Mutex<Script>>)>(address: String, listen: impl FnOnce() -> A + Send + 'static) -> Self {
        let script = Arc::new(Mutex::new(Script::default()));
        let server = Self { address, script: script.clone() };
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            runtime.block_on(async move {
                let accept = listen();
                loop {
                    accept(&script).await;
                }
            });
        });
        server
    }

    /// Answers `request` (`GET /v2/apps`) with these one after the other; the last again and again. One with a query goes before one
    /// without, which answers whatever the query is.
    pub(crate) fn on(&self, request: &str, answers: impl IntoIterator<Item = Answer>) -> &Self {
        let mut script = self.script.lock().expect("no test panics while holding it");
        script.routes.retain(|(known, _)| known != request);
        script.routes.push((request.to_owned(), answers.into_iter().collect()));
        self
    }

    /// Responds as the masters of 0.2.0 and before do: without naming their version.
    pub(crate) fn hide_version(&self) -> &Self {
        self.script.lock().expect("no test panics while holding it").is_released = true;
        self
    }

    pub(crate) fn asked(&self) -> Vec<Asked> {
        self.script.lock().expect("no test panics while holding it").asked.clone()
    }

    /// What was asked by a method and path.
    pub(crate) fn asked_of(&self, request: &str) -> Vec<Asked> {
        self.asked().into_iter().filter(|asked| format!("{} {}", asked.method, asked.path) == request).collect()
    }

    /// A command of the client against this server.
    pub(crate) fn drover(&self, words: &[&str]) -> Command {
        let mut command = drover(words);
        command.env("DROVER_ADDR", &self.address);
        command
    }
}

/// A command of the client, with nothing of this machine's environment in it.
pub(crate) fn drover(words: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_drover"));
    command
        .args(words)
        .env_clear()
        .env("LC_ALL", "C.UTF-8")
        .env("TZ", "UTC")
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    command
}

async fn converse(stream: impl AsyncRead + AsyncWrite + Unpin, script: Arc<Mutex<Script>>) {
    let service = service_fn(move |request| answer(script.clone(), request));
    // A client that goes away in the middle is part of some tests.
    hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service).await.ok();
}

async fn answer(script: Arc<Mutex<Script>>, request: Request<Incoming>) -> Result<Response<ScriptBody>, Infallible> {
    let method = request.method().to_string();
    let path = request.uri().path_and_query().map_or_else(String::new, ToString::to_string);
    let header = |name: &str| request.headers().get(name).and_then(|value| value.to_str().ok()).map(str::to_owned);
    let (last_event_id, if_match, authorization) = (header("last-event-id"), header("if-match"), header("authorization"));
    let if_none_match = header("if-none-match");
    let body = request.into_body().collect().await.map(|body| body.to_bytes()).unwrap_or_default();
    let body = serde_json::from_slice(&body).unwrap_or(Value::Null);
    let mut script = script.lock().expect("no test panics while holding it");
    let key = format!("{method} {path}");
    script.asked.push(Asked { method, path, last_event_id, if_match, if_none_match, authorization, body });
    let without_query = key.split('?').next().unwrap_or_default();
    let place = |wanted: &str| script.routes.iter().position(|(known, _)| known == wanted);
    let place = place(&key).or_else(|| place(without_query));
    let found = place.and_then(|at| script.routes.get_mut(at)).and_then(|(_, answers)| match answers.len() {
        0 | 1 => answers.front().cloned(),
        _ => answers.pop_front(),
    });
    let found = found.unwrap_or_else(|| Answer::json(404, serde_json::json!({"message": format!("nothing at {key}")})));
    let mut response = Response::builder().status(found.status).header("content-type", found.kind);
    if !script.is_released {
        response = response.header("drover-supports", "14");
    }
    if let Some(id) = found.deployment {
        response = response.header("marathon-deployment-id", id);
    }
    if let Some(warning) = found.warning {
        response = response.header("warning", warning);
    }
    if let Some(location) = &found.location {
        response = response.header("location", location);
    }
    if let Some(date) = &found.date {
        response = response.header("date", date);
    }
    Ok(response.body(ScriptBody { pieces: found.pieces.into(), end: found.end, paused: false }).expect("scripts make answers"))
}

struct ScriptBody {
    pieces: VecDeque<Bytes>,
    end: End,
    paused: bool,
}

impl Body for ScriptBody {
    type Data = Bytes;
    type Error = std::io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, std::io::Error>>> {
        match (self.pieces.pop_front(), self.end) {
            (Some(piece), _) => Poll::Ready(Some(Ok(Frame::data(piece)))),
            (None, End::Orderly) => Poll::Ready(None),
            // What was said before is to arrive: pausing once lets the server send it.
            (None, End::Broken) if !std::mem::replace(&mut self.paused, true) => {
                context.waker().wake_by_ref();
                Poll::Pending
            }
            (None, End::Broken) => Poll::Ready(Some(Err(std::io::Error::other("the script says so")))),
            (None, End::Open) => Poll::Pending,
        }
    }
}

/// Runs a command to its end.
pub(crate) fn finish(mut command: Command) -> Outcome {
    let Output { status, stdout, stderr } = command.output().expect("the client starts");
    Outcome {
        code: status.code(),
        out: String::from_utf8(stdout).expect("UTF-8"),
        err: String::from_utf8(stderr).expect("UTF-8"),
    }
}

/// What a command did.
#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) code: Option<i32>,
    pub(crate) out: String,
    pub(crate) err: String,
}

impl Outcome {
    /// Asserts the exit code and that standard error holds each of these.
    #[track_caller]
    pub(crate) fn expect(&self, code: i32, said: &[&str]) -> &Self {
        assert_eq!(self.code, Some(code), "{self:#?}");
        for part in said {
            assert!(self.err.contains(part), "{part:?} is not in {self:#?}");
        }
        self
    }
}

/// An address where nothing listens. A socket that is only bound keeps the kernel from giving its port to another test.
pub(crate) fn closed_port() -> String {
    let socket = Box::leak(Box::new(tokio::net::TcpSocket::new_v4().unwrap()));
    socket.set_reuseaddr(true).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    socket.local_addr().unwrap().to_string()
}
