//! Addresses of a master's API, and connections to it: a Unix socket, or HTTP with or without TLS.
//!
//! ```text
//! unix:/run/droverd/api.sock     this machine's master; users with access to the socket administer the cluster
//! https://n1:7070                any master, with a token
//! http://127.0.0.1:7070          the same in plain text
//! ```
//! Each master has its own connection pool. The URIs of all sockets have the same host, so a shared pool would confuse their
//! connections.

use crate::exit::{Exit, Failure};
use crate::former_authority::WarningVerifier;
use crate::setup::defaults::API_PORT;
use bytes::Bytes;
use http_body_util::combinators::UnsyncBoxBody;
use hyper::rt::{Read, Write};
use hyper::{Request, Uri};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::connect::{Connected, Connection, HttpConnector};
use hyper_util::client::legacy::{Client as Pool, ResponseFuture};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rustls::client::WebPkiServerVerifier;
use rustls::{ClientConfig, RootCertStore};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use std::fmt;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::net::UnixStream;

/// The socket of a master on this machine.
pub(crate) const SOCKET: &str = "unix:/run/droverd/api.sock";

/// The TCP address of a master on this machine.
pub(crate) const LOOPBACK: &str = "http://127.0.0.1:7070";

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// After this time without data, TCP probes whether the master still responds, so that streams from a crashed master close.
const KEEPALIVE_IDLE: Duration = Duration::from_secs(15);
/// Interval between two probes.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// The connection closes after as many probes without a response.
const KEEPALIVE_PROBES: u32 = 3;
/// A connection for calls closes if the master's machine acknowledges nothing for this time. Keepalive alone does not notice a loss of
/// power while a request is unacknowledged. A master that is only slow still acknowledges.
#[cfg(target_os = "linux")]
const CALL_LOST_AFTER: Duration = Duration::from_secs(8);
/// Time without data before the first probe of such a connection, and between two probes.
const CALL_PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// What a connection is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Requests and responses that are in memory.
    Calls,
    /// Streams and files. They outlast a short failure of the network, and a receiver that pauses.
    Streams,
}

/// The address of a master's API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Endpoint {
    /// A socket in the file system.
    Socket(PathBuf),
    /// Scheme, host and port.
    Web(Uri),
}

impl Endpoint {
    /// Reads `unix:/path`, `host`, `host:port`, `http://host:port` or `https://host:port`.
    pub(crate) fn parse(text: &str) -> Result<Self, Failure> {
        let bad = |why: &str| {
            Failure::new(Exit::Usage, format!("{text:?} is not a master's address"))
                .because(why)
                .remedy(format!("drover --addr {LOOPBACK} status"))
        };
        if let Some(path) = text.strip_prefix("unix:") {
            // Other programs write `unix:///path`.
            let path = path.strip_prefix("//").unwrap_or(path);
            return match path.starts_with('/') {
                true => Ok(Self::Socket(PathBuf::from(path))),
                false => Err(bad("write unix:/PATH, with the absolute path of the socket")),
            };
        }
        let (scheme, bare) = match text.split_once("://") {
            None => ("http", text),
            Some((scheme @ ("http" | "https"), bare)) => (scheme, bare),
            Some((scheme, _)) => return Err(bad(&format!("{scheme} is not supported: write http, https or unix"))),
        };
        let bare = bare.trim_end_matches('/');
        let uri: Uri = format!("{scheme}://{bare}").parse().map_err(|_| bad("write host:port"))?;
        let authority = uri.authority().ok_or_else(|| bad("write host:port"))?;
        if uri.path() != "/" || uri.query().is_some() || authority.as_str().contains('@') {
            return Err(bad("write host:port, without a path or a user"));
        }
        let uri = match authority.port_u16() {
            Some(_) => uri,
            None => format!("{scheme}://{authority}:{API_PORT}").parse().map_err(|_| bad("write host:port"))?,
        };
        Ok(Self::Web(uri))
    }

    /// Whether others can read what is sent there: it is not encrypted and leaves this machine.
    pub(crate) fn is_exposed(&self) -> bool {
        matches!(self, Self::Web(uri) if uri.scheme_str() != Some("https")) && self.remote_host().is_some()
    }

    /// The host, unless it is the loopback address.
    pub(crate) fn remote_host(&self) -> Option<&str> {
        let Self::Web(uri) = self else { return None };
        let host = uri.host().unwrap_or_default().trim_start_matches('[').trim_end_matches(']');
        let is_loopback = match host.parse::<std::net::IpAddr>() {
            Ok(address) => address.to_canonical().is_loopback(),
            Err(_) => host.eq_ignore_ascii_case("localhost"),
        };
        Some(host).filter(|_| !is_loopback)
    }

    /// The URI of a path.
    pub(crate) fn uri(&self, path_and_query: &str) -> Result<Uri, hyper::http::uri::InvalidUri> {
        match self {
            // HTTP requires a host. It has no meaning on a socket, and is the same for all.
            Self::Socket(_) => format!("http://drover{path_and_query}").parse(),
            Self::Web(_) => format!("{self}{path_and_query}").parse(),
        }
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Socket(path) => write!(f, "unix:{}", path.display()),
            // Without the slash of the empty path.
            Self::Web(uri) => write!(f, "{}", uri.to_string().trim_end_matches('/')),
        }
    }
}

/// The body of a request: in memory, or read from a file while it is sent.
pub(crate) type RequestBody = UnsyncBoxBody<Bytes, std::io::Error>;

/// A connection of any kind, so that the HTTP client is compiled only once.
pub(crate) trait Stream: Read + Write + Connection + Send + Unpin {}

impl<T: Read + Write + Connection + Send + Unpin> Stream for T {}

impl Connection for Box<dyn Stream> {
    fn connected(&self) -> Connected {
        (**self).connected()
    }
}

/// The connection pool of one master.
#[derive(Debug)]
pub(crate) struct Connections(Pool<Connector, RequestBody>);

impl Connections {
    /// An empty pool.
    pub(crate) fn new(endpoint: &Endpoint, tls: &ClientConfig, purpose: Purpose) -> Self {
        let connector = match endpoint {
            Endpoint::Socket(path) => Connector::Socket(path.clone()),
            Endpoint::Web(_) => {
                let builder = HttpsConnectorBuilder::new().with_tls_config(tls.clone()).https_or_http().enable_http1();
                Connector::Web(builder.wrap_connector(tcp_connector(purpose)))
            }
        };
        Self(Pool::builder(TokioExecutor::new()).pool_timer(TokioTimer::new()).build(connector))
    }

    /// Sends a request. Does not follow redirects.
    pub(crate) fn request(&self, request: Request<RequestBody>) -> ResponseFuture {
        self.0.request(request)
    }
}

fn tcp_connector(purpose: Purpose) -> HttpConnector {
    let mut connector = HttpConnector::new();
    connector.enforce_http(false);
    connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
    connector.set_nodelay(true);
    let (idle, interval) = match purpose {
        Purpose::Calls => (CALL_PROBE_INTERVAL, CALL_PROBE_INTERVAL),
        Purpose::Streams => (KEEPALIVE_IDLE, KEEPALIVE_INTERVAL),
    };
    connector.set_keepalive(Some(idle));
    connector.set_keepalive_interval(Some(interval));
    #[cfg(target_os = "linux")]
    connector.set_tcp_user_timeout((purpose == Purpose::Calls).then_some(CALL_LOST_AFTER));
    connector.set_keepalive_retries(Some(KEEPALIVE_PROBES));
    connector
}

#[derive(Debug, Clone)]
enum Connector {
    /// To one socket, whatever the host in the URI is.
    Socket(PathBuf),
    Web(HttpsConnector<HttpConnector>),
}

impl tower_service::Service<Uri> for Connector {
    type Response = Box<dyn Stream>;
    type Error = Box<dyn std::error::Error + Send + Sync>;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, Self::Error>> + Send>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        match self {
            Self::Socket(_) => Poll::Ready(Ok(())),
            Self::Web(connector) => connector.poll_ready(context),
        }
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        match self {
            Self::Socket(path) => {
                let connecting = UnixStream::connect(path.clone());
                Box::pin(async move { Ok(Box::new(TokioIo::new(connecting.await?)) as Box<dyn Stream>) })
            }
            Self::Web(connector) => {
                let connecting = connector.call(uri);
                Box::pin(async move { Ok(Box::new(connecting.await?) as Box<dyn Stream>) })
            }
        }
    }
}

/// A TLS configuration that trusts the certificate authorities in this file, or without a file those of this machine.
pub(crate) fn tls(authorities: Option<&Path>) -> Result<ClientConfig, Failure> {
    drover_pki::install_crypto_provider();
    let mut roots = RootCertStore::empty();
    match authorities {
        Some(path) => {
            let unusable = || {
                Failure::new(Exit::Usage, format!("{} contains no CA certificate", path.display()))
                    .remedy("drover --ca FILE …   # in PEM, -----BEGIN CERTIFICATE-----")
            };
            let bytes = std::fs::read(path).map_err(|error| unusable().caused_by(&error))?;
            // The comments between certificates may have any encoding.
            let text = drover_api::encoding::decode(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes));
            let certificates = CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>();
            let certificates = certificates.map_err(|error| unusable().caused_by(&error))?;
            if certificates.is_empty() {
                return Err(unusable());
            }
            for certificate in &certificates {
                roots.add(certificate.clone()).map_err(|error| unusable().caused_by(&error))?;
            }
            let inner = WebPkiServerVerifier::builder(roots.into()).build().map_err(|error| unusable().caused_by(&error))?;
            let verifier = Arc::new(WarningVerifier { inner, authorities: certificates, file: path.to_owned() });
            return Ok(ClientConfig::builder().dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth());
        }
        // A certificate that cannot be loaded is not trusted. If it is needed, the handshake fails with a message.
        None => drop(roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs)),
    }
    Ok(ClientConfig::builder().with_root_certificates(roots).with_no_client_auth())
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::net::sockopt;
    use tower_service::Service;

    #[test]
    fn addresses_are_completed_or_rejected() {
        for (text, expect) in [
            ("n1:7070", Some("http://n1:7070")),
            ("http://n1:80/", Some("http://n1:80")),
            ("https://n1", Some("https://n1:7070")),
            ("https://n1:443/", Some("https://n1:443")),
            ("10.0.0.1", Some("http://10.0.0.1:7070")),
            ("[::1]:7070", Some("http://[::1]:7070")),
            ("unix:/run/x.sock", Some("unix:/run/x.sock")),
            ("unix:///run/x.sock", Some("unix:/run/x.sock")),
            ("unix:x.sock", None),
            ("unix://host/x.sock", None),
            ("ftp://n1:7070", None),
            ("http://n1:7070/x", None),
            ("http://n1:7070?x", None),
            ("http://user:secret@n1:7070", None),
            ("a b", None),
        ] {
            let found = Endpoint::parse(text);
            assert_eq!(found.as_ref().ok().map(ToString::to_string).as_deref(), expect, "{text}: {found:?}");
        }
    }

    #[test]
    fn plain_text_is_exposed_beyond_this_machine() {
        for (text, exposed) in [
            ("unix:/run/x.sock", false),
            ("https://n1:7070", false),
            ("http://127.0.0.1:7070", false),
            ("http://127.8.9.1:7070", false),
            ("http://[::1]:7070", false),
            ("http://[::ffff:127.0.0.1]:7070", false),
            ("http://localhost:7070", false),
            ("http://n1:7070", true),
            ("http://10.0.0.1:7070", true),
            // The owner of that domain can direct it anywhere.
            ("http://127.0.0.1.example.org:7070", true),
            ("http://localhost.example.org:7070", true),
        ] {
            assert_eq!(Endpoint::parse(text).expect("an address").is_exposed(), exposed, "{text}");
        }
    }

    #[tokio::test]
    async fn connections_to_a_crashed_master_close_within_half_a_minute() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let uri: Uri = format!("http://{}", listener.local_addr().unwrap()).parse().unwrap();
        let connection = tcp_connector(Purpose::Streams).call(uri.clone()).await.unwrap();
        let socket = connection.inner();
        let idle = sockopt::tcp_keepidle(socket).unwrap();
        let probing = sockopt::tcp_keepintvl(socket).unwrap() * sockopt::tcp_keepcnt(socket).unwrap();
        assert!(idle + probing <= Duration::from_secs(30), "{idle:?} {probing:?}");
        assert_eq!(sockopt::tcp_user_timeout(socket).unwrap(), 0, "an upload may wait for its receiver");
        let call = tcp_connector(Purpose::Calls).call(uri).await.unwrap();
        assert_eq!(sockopt::tcp_user_timeout(call.inner()).unwrap(), 8000, "also while a request is unacknowledged");
        assert!(sockopt::tcp_keepidle(call.inner()).unwrap() < CALL_LOST_AFTER / 2);
    }
}
