//! Network probes. Each opens a new connection, because a check also tests whether the instance accepts connections.
//! All share one TLS configuration.

use bytes::Bytes;
use drover_core::model::tasks::health::{BODY_BYTES_MAX, HttpRequest, ProbeResult, Response};
use drover_transport::client::error_chain;
use http_body_util::{BodyExt, Empty};
use hyper::client::conn::http1;
use hyper::header::{ACCEPT, CONNECTION, CONTENT_TYPE, HOST, USER_AGENT};
use hyper::{Request, Uri};
use hyper_util::rt::TokioIo;
use nix::errno::Errno;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::crypto::CryptoProvider;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::{self, ClientConfig, DigitallySignedStruct, SignatureScheme};
use tokio_util::either::Either;
use tracing::debug;

/// Longest head of a response, and longest `Content-Type` that is stored.
const HEAD_BYTES_MAX: usize = 16 << 10;
const CONTENT_TYPE_BYTES_MAX: usize = 256;

/// Most header lines of a response.
const HEADERS_MAX: usize = 100;

/// Buffer for the first read. If it takes the whole response, the server sees an orderly close.
const FIRST_READ_BYTES: usize = 4 << 10;

/// How long a probe waits for the body of an error, which servers often send after the head.
const ERROR_BODY_TIMEOUT: Duration = Duration::from_millis(250);

const USER_AGENT_VALUE: &str = concat!("drover/", env!("CARGO_PKG_VERSION"));

/// Ports whose TLS sessions are cached. Resuming a session saves the instance a signature, the most expensive part of a
/// handshake.
const SESSIONS_MAX: usize = 2048;

/// One type for both, so that hyper's client is compiled once.
type Stream = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// HTTP client for probes.
pub(super) struct HttpClient {
    tls: TlsConnector,
}

/// The part of a response that has been received.
#[derive(Default)]
struct PartialResponse {
    /// 0 until the head has been received.
    status: u16,
    content_type: Option<String>,
    body: Vec<u8>,
}

impl HttpClient {
    pub(super) fn new() -> Self {
        drover_pki::install_crypto_provider();
        let provider = CryptoProvider::get_default().expect("installed a line above");
        let verifier = Unverified(provider.signature_verification_algorithms.supported_schemes());
        let builder = ClientConfig::builder().dangerous().with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = builder.with_no_client_auth();
        // Sessions are cached under invented names: see `ask`.
        config.enable_sni = false;
        config.resumption = Resumption::in_memory_sessions(SESSIONS_MAX);
        Self { tls: TlsConnector::from(Arc::new(config)) }
    }

    /// Sends one request without following redirects. If the deadline passes after the head was received, only the body
    /// is incomplete.
    pub(super) async fn get(
        &self,
        request: &HttpRequest,
        address: SocketAddr,
        body_bytes: usize,
        deadline: Instant,
    ) -> ProbeResult {
        let mut partial = PartialResponse::default();
        // An informational status (100 to 199) precedes the response. It is the result if no response follows.
        let interim = Arc::new(AtomicU16::new(0));
        let outcome = timeout_at(deadline, self.request(request, address, body_bytes, &interim, &mut partial)).await;
        if partial.status == 0 {
            partial.status = interim.load(Ordering::Relaxed);
        }
        match outcome {
            _ if partial.status != 0 => ProbeResult::Response(partial.into()),
            Ok(Err(result)) => result,
            Ok(Ok(())) | Err(_) => ProbeResult::TimedOut,
        }
    }

    async fn request(
        &self,
        request: &HttpRequest,
        address: SocketAddr,
        body_bytes: usize,
        interim: &Arc<AtomicU16>,
        partial: &mut PartialResponse,
    ) -> Result<(), ProbeResult> {
        let target = Uri::try_from(request.target()).map_err(|error| failed(&error))?;
        let stream = connect(address).await?;
        let stream = if request.is_tls {
            // All instances of a node have the same address. Sessions are cached by name, so each port gets its own
            // name.
            let name = ServerName::try_from(format!("port-{}", address.port())).map_err(|error| failed(&error))?;
            Either::Right(Box::new(self.tls.connect(name, stream).await.map_err(|error| failed(&error))?))
        } else {
            Either::Left(stream)
        };
        exchange(stream, target, address, body_bytes, interim, partial).await
    }
}

async fn exchange(
    stream: Stream,
    target: Uri,
    address: SocketAddr,
    body_bytes: usize,
    interim: &Arc<AtomicU16>,
    partial: &mut PartialResponse,
) -> Result<(), ProbeResult> {
    if body_bytes == 0 {
        return fetch_status(stream, &target, address, interim, partial).await;
    }
    let message = Request::get(target)
        .header(HOST, address.to_string())
        .header(USER_AGENT, USER_AGENT_VALUE)
        .header(ACCEPT, "*/*")
        .header(CONNECTION, "close")
        .body(Empty::new());
    let mut message = message.map_err(|error| failed(&error))?;
    let interim = interim.clone();
    hyper::ext::on_informational(&mut message, move |response| {
        interim.store(response.status().as_u16(), Ordering::Relaxed);
    });
    fetch_body(stream, message, body_bytes, partial).await.map_err(|error| failed(&error))
}

/// Sends a request and reads the status code, which is all that most checks need, and the body of an error. Does not use hyper, whose
/// connection costs as much CPU time as the kernel's, because a node may run thousands of checks a second.
async fn fetch_status(
    mut stream: Stream,
    target: &Uri,
    address: SocketAddr,
    interim: &AtomicU16,
    partial: &mut PartialResponse,
) -> Result<(), ProbeResult> {
    let message = format!(
        "GET {target} HTTP/1.1\r\nhost: {address}\r\nuser-agent: {USER_AGENT_VALUE}\r\naccept: */*\r\nconnection: close\r\n\r\n"
    );
    let broken = |error: io::Error| ProbeResult::Failed(format!("the connection broke: {error}"));
    stream.write_all(message.as_bytes()).await.map_err(broken)?;
    // The TLS stream may still have the request in its buffer.
    stream.flush().await.map_err(broken)?;
    let mut head = Vec::with_capacity(FIRST_READ_BYTES);
    loop {
        while let Some((status, bytes)) = read_head(&head).map_err(|error| failed(&error))? {
            if status >= 200 || status == 101 {
                partial.status = status;
                if status >= 400 {
                    let body = head.split_off(bytes);
                    partial.body = read_error_body(stream, &head, body).await;
                }
                return Ok(());
            }
            interim.store(status, Ordering::Relaxed);
            head.drain(..bytes);
        }
        if head.len() >= HEAD_BYTES_MAX {
            return Err(ProbeResult::Failed("the head of its response is too long".to_owned()));
        }
        if stream.read_buf(&mut head).await.map_err(broken)? == 0 {
            return Err(ProbeResult::Failed("the connection was closed before a response had arrived".to_owned()));
        }
    }
}

/// Returns the start of a body, as far as it arrives soon. `received` is the part that came with the head.
async fn read_error_body(mut stream: Stream, head: &[u8], mut received: Vec<u8>) -> Vec<u8> {
    let read = async {
        received.reserve(BODY_BYTES_MAX);
        // The request asks the server to close the connection.
        while received.len() < BODY_BYTES_MAX && matches!(stream.read_buf(&mut received).await, Ok(1..)) {}
    };
    // The status is the result, with or without a body.
    let _ = timeout(ERROR_BODY_TIMEOUT, read).await;
    received.truncate(BODY_BYTES_MAX);
    let head = String::from_utf8_lossy(head).to_ascii_lowercase();
    if !head.lines().any(|line| line.starts_with("transfer-encoding:") && line.contains("chunked")) {
        return received;
    }
    let (mut body, mut rest) = (Vec::new(), received.as_slice());
    while let Ok(httparse::Status::Complete((start, size @ 1..))) = httparse::parse_chunk_size(rest) {
        let size = usize::try_from(size).unwrap_or(usize::MAX).min(rest.len() - start);
        body.extend_from_slice(&rest[start..start + size]);
        rest = rest.get(start + size + "\r\n".len()..).unwrap_or_default();
    }
    body
}

/// Returns the status code and length of the response head at the start of `bytes`, or `None` if it is incomplete.
fn read_head(bytes: &[u8]) -> Result<Option<(u16, usize)>, httparse::Error> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut response = httparse::Response::new(&mut headers);
    Ok(match response.parse(bytes)? {
        httparse::Status::Complete(length) => response.code.map(|code| (code, length)),
        httparse::Status::Partial => None,
    })
}

/// Sends a request and reads up to `body_bytes` of the response's body.
async fn fetch_body(
    stream: Stream,
    message: Request<Empty<Bytes>>,
    body_bytes: usize,
    partial: &mut PartialResponse,
) -> hyper::Result<()> {
    let (mut sender, connection) = http1::Builder::new().max_buf_size(HEAD_BYTES_MAX).handshake(TokioIo::new(stream)).await?;
    let response = async {
        let mut response = sender.send_request(message).await?;
        partial.status = response.status().as_u16();
        let content_type = response.headers().get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
        partial.content_type = content_type.filter(|text| text.len() <= CONTENT_TYPE_BYTES_MAX).map(str::to_owned);
        while partial.body.len() < body_bytes
            && let Some(frame) = response.frame().await.transpose()?
        {
            let data = frame.into_data().unwrap_or_default();
            partial.body.extend_from_slice(&data[..data.len().min(body_bytes - partial.body.len())]);
        }
        Ok::<_, hyper::Error>(())
    };
    // The connection makes progress only while it is polled. The request reports its errors too.
    let connection = async {
        let _ = connection.await;
        std::future::pending::<Infallible>().await
    };
    tokio::select! {
        biased;
        outcome = response => outcome,
        never = connection => match never {},
    }
}

pub(super) async fn connect(address: SocketAddr) -> Result<TcpStream, ProbeResult> {
    let connected = async {
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        // The side that closes first keeps the port in TIME_WAIT for a minute. With this option, programs can still
        // listen on it.
        socket.set_reuseaddr(true)?;
        let stream = socket.connect(address).await?;
        // If nothing listens on the port, the kernel may choose the same port as the source and connect the socket to
        // itself.
        if stream.local_addr()? == address {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        Ok(stream)
    };
    connected.await.map_err(|error: io::Error| {
        if is_own(&error, address) {
            debug!(%error, "the agent could not run a probe");
            return ProbeResult::NotRun;
        }
        ProbeResult::Failed(error.to_string())
    })
}

/// Whether the agent or its node has run out of sockets, memory or ports. Without IPv6, `::1` is not available either.
fn is_own(error: &io::Error, address: SocketAddr) -> bool {
    match error.raw_os_error().map(Errno::from_raw) {
        Some(Errno::EMFILE | Errno::ENFILE | Errno::ENOBUFS | Errno::ENOMEM) => true,
        Some(Errno::EADDRNOTAVAIL) => address.is_ipv4(),
        _ => false,
    }
}

fn failed(error: &dyn std::error::Error) -> ProbeResult {
    ProbeResult::Failed(error_chain(error))
}

impl From<PartialResponse> for Response {
    fn from(PartialResponse { status, content_type, body }: PartialResponse) -> Self {
        Self { status, content_type, body: String::from_utf8_lossy(&body).into_owned() }
    }
}

/// Accepts every certificate.
#[derive(Debug)]
struct Unverified(Vec<SignatureScheme>);

impl ServerCertVerifier for Unverified {
    fn verify_server_cert(
        &self,
        _end_entity: &CertificateDer<'_>,
        _intermediates: &[CertificateDer<'_>],
        _server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        _now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _message: &[u8],
        _certificate: &CertificateDer<'_>,
        _signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.clone()
    }
}
