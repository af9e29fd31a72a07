//! Network probes. Each opens a new connection, because a check also tests whether the instance accepts connections.
//! All share one TLS configuration.
//!
//! Responses are read with httparse, and not with hyper's client. That client fails if a server responds before it has read the
//! request, or sends an invalid `Content-Length`. Small servers do both, and their instances must not be killed for it.

use drover_core::model::tasks::health::{BODY_BYTES_MAX, HttpRequest, ProbeResult, Response};
use drover_transport::client::error_chain;
use hyper::Uri;
use nix::errno::Errno;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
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

/// Most bytes that are read after the head. The body in them is shorter if it is in chunks.
const RECEIVED_BYTES_MAX: usize = 8 * BODY_BYTES_MAX;

type Stream = Either<TcpStream, Box<TlsStream<TcpStream>>>;

/// HTTP client for probes.
pub(super) struct HttpClient {
    tls: TlsConnector,
}

/// The part of a response that has been received.
#[derive(Default)]
struct PartialResponse {
    /// 0 until a head has been received. An informational status (100 to 199) is the result if no response follows.
    status: u16,
    content_type: Option<String>,
    framing: Framing,
    /// How much of the body is wanted.
    body_bytes: usize,
    /// What has followed the last head.
    received: Vec<u8>,
}

/// Where a body ends.
#[derive(Default)]
enum Framing {
    Length(usize),
    Chunked,
    #[default]
    AtClose,
}

impl HttpClient {
    pub(super) fn new() -> Self {
        drover_pki::install_crypto_provider();
        let provider = CryptoProvider::get_default().expect("installed a line above");
        let verifier = Unverified(provider.signature_verification_algorithms.supported_schemes());
        let builder = ClientConfig::builder().dangerous().with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = builder.with_no_client_auth();
        // Sessions are cached under invented names: see `request`.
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
        let outcome = timeout_at(deadline, self.request(request, address, body_bytes, &mut partial)).await;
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
        exchange(stream, &target, address, body_bytes, partial).await
    }
}

/// Sends a request, and reads the head of the response and up to `body_bytes` of its body. The start of an error's body is read in
/// any case, because it says why a check has failed.
async fn exchange(
    mut stream: Stream,
    target: &Uri,
    address: SocketAddr,
    body_bytes: usize,
    partial: &mut PartialResponse,
) -> Result<(), ProbeResult> {
    let message = format!(
        "GET {target} HTTP/1.1\r\nhost: {address}\r\nuser-agent: {USER_AGENT_VALUE}\r\naccept: */*\r\nconnection: close\r\n\r\n"
    );
    stream.write_all(message.as_bytes()).await.map_err(broken)?;
    // The TLS stream may still have the request in its buffer.
    stream.flush().await.map_err(broken)?;
    partial.read_head(&mut stream).await?;
    if body_bytes > 0 {
        partial.read_body(&mut stream, body_bytes).await;
    } else if partial.status >= 400 {
        // The status is the result, with or without a body.
        let _ = timeout(ERROR_BODY_TIMEOUT, partial.read_body(&mut stream, BODY_BYTES_MAX)).await;
    }
    Ok(())
}

impl PartialResponse {
    /// Reads heads until one is not informational.
    async fn read_head(&mut self, stream: &mut Stream) -> Result<(), ProbeResult> {
        self.received.reserve(FIRST_READ_BYTES);
        loop {
            while self.take_head().map_err(|error| failed(&error))? {
                if self.status >= 200 || self.status == 101 {
                    return Ok(());
                }
            }
            if self.received.len() >= HEAD_BYTES_MAX {
                return Err(ProbeResult::Failed("the head of its response is too long".to_owned()));
            }
            if stream.read_buf(&mut self.received).await.map_err(broken)? == 0 {
                return Err(ProbeResult::Failed("the connection was closed before a response had arrived".to_owned()));
            }
        }
    }

    /// Takes a head from the start of the received bytes. Returns whether it was complete.
    fn take_head(&mut self) -> Result<bool, httparse::Error> {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut head = httparse::Response::new(&mut headers);
        let (httparse::Status::Complete(length), Some(status)) = (head.parse(&self.received)?, head.code) else {
            return Ok(false);
        };
        let header = |name: &str| {
            let found = head.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?;
            str::from_utf8(found.value).ok().filter(|text| text.is_ascii())
        };
        self.status = status;
        self.content_type = header("content-type").filter(|text| text.len() <= CONTENT_TYPE_BYTES_MAX).map(str::to_owned);
        self.framing = if status < 200 || status == 204 || status == 304 {
            Framing::Length(0)
        } else if header("transfer-encoding").is_some_and(|codings| codings.to_ascii_lowercase().contains("chunked")) {
            Framing::Chunked
        } else {
            header("content-length").and_then(|length| length.parse().ok()).map_or(Framing::AtClose, Framing::Length)
        };
        self.received.drain(..length);
        Ok(true)
    }

    /// Reads until the body has ended or has `body_bytes`. If the connection breaks, the body is incomplete.
    async fn read_body(&mut self, stream: &mut Stream, body_bytes: usize) {
        self.body_bytes = body_bytes;
        loop {
            let (body, has_ended) = self.body();
            let is_done = has_ended || body.len() >= body_bytes || self.received.len() >= RECEIVED_BYTES_MAX;
            if is_done || !matches!(stream.read_buf(&mut self.received).await, Ok(1..)) {
                return;
            }
        }
    }

    /// The received part of the body, and whether that is all of it.
    fn body(&self) -> (Vec<u8>, bool) {
        let mut rest = self.received.as_slice();
        match self.framing {
            Framing::Length(length) => (rest[..length.min(rest.len())].to_vec(), rest.len() >= length),
            Framing::AtClose => (rest.to_vec(), false),
            Framing::Chunked => {
                let mut body = Vec::new();
                loop {
                    match httparse::parse_chunk_size(rest) {
                        Ok(httparse::Status::Complete((start, size @ 1..))) => {
                            let size = usize::try_from(size).unwrap_or(usize::MAX).min(rest.len() - start);
                            body.extend_from_slice(&rest[start..start + size]);
                            rest = rest.get(start + size + "\r\n".len()..).unwrap_or_default();
                        }
                        Ok(httparse::Status::Partial) => return (body, false),
                        // The last chunk, or an invalid one.
                        Ok(httparse::Status::Complete(_)) | Err(_) => return (body, true),
                    }
                }
            }
        }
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

fn broken(error: io::Error) -> ProbeResult {
    ProbeResult::Failed(format!("the connection broke: {error}"))
}

fn failed(error: &dyn std::error::Error) -> ProbeResult {
    ProbeResult::Failed(error_chain(error))
}

impl From<PartialResponse> for Response {
    fn from(partial: PartialResponse) -> Self {
        let (mut body, _) = partial.body();
        body.truncate(partial.body_bytes);
        Self { status: partial.status, content_type: partial.content_type, body: String::from_utf8_lossy(&body).into_owned() }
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
