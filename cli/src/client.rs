//! The HTTP client. It sends requests to the first master that responds, and converts the errors of all three APIs to [`Failure`].

pub(crate) mod calls;
mod failures;
mod old_masters;
mod releases;
mod request;
mod streams;

pub(crate) use failures::own_code;
pub(crate) use streams::{ByteStream, EventStream, LineStream};

use crate::endpoint::{Connections, Endpoint, LOOPBACK, Purpose, RequestBody, SOCKET, tls};
use crate::exit::{Exit, Failure};
use bytes::Bytes;
use drover_api::drover::code;
use drover_api::routes::{Call, Target};
use failures::{combine, connection_lost, failure_of, redirected, stalled, timed_out, unreachable, with_tls};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::header::{self, HeaderValue};
use hyper::upgrade::Upgraded;
use hyper::{Method, Request, Response, StatusCode};
use nix::unistd::{Uid, geteuid};
pub(crate) use releases::PREVIOUS_VERSION;
use releases::Releases;
use request::{JSON, RequestTemplate, Timeouts, WEBSOCKET};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

const RESPONSE_BYTES_MAX: usize = 256 << 20;

/// In place of the versions for [`Client::send_if`]: the subject must not exist yet. No tag looks like this, because tags have quotes.
pub(crate) const IF_NEW: &str = "new";

/// Options that select the masters and the credentials.
#[derive(Debug, Clone, Default, clap::Args)]
#[command(next_help_heading = "Everywhere")]
pub(crate) struct Access {
    /// A cluster from `drover context list`, or local [default: that of `drover context use`]
    #[arg(long, global = true, env = "DROVER_CONTEXT", value_name = "NAME")]
    pub(crate) context: Option<String>,
    /// API addresses of masters, tried in order: unix:/PATH, https://HOST:PORT, HOST:PORT
    ///
    /// [default: the socket of a master on this machine, unix:/run/droverd/api.sock; with a token http://127.0.0.1:7070]
    #[arg(long, global = true, env = "DROVER_ADDR", value_name = "URL[,URL…]")]
    pub(crate) addr: Option<String>,
    /// File with an API token, as printed by `drover access create`
    #[arg(long, global = true, env = "DROVER_API_TOKEN_FILE", value_name = "FILE")]
    pub(crate) api_token_file: Option<PathBuf>,
    /// File with the CA certificates to trust instead of this machine's, in PEM
    #[arg(long, global = true, env = "DROVER_CACERT", value_name = "FILE")]
    pub(crate) ca: Option<PathBuf>,
    /// Send the token unencrypted to another machine, although others in the network can read it
    #[arg(long, global = true)]
    pub(crate) insecure: bool,
    /// Read the state of the master that responds, which may be out of date; works without a leader
    #[arg(long, global = true)]
    pub(crate) stale: bool,
}

/// The client. It tries the master that responded last first, then the others.
#[derive(Debug)]
pub(crate) struct Client {
    masters: Vec<Master>,
    /// Index of the master that responded last.
    preferred: AtomicUsize,
    timeouts: Timeouts,
    /// Whether the user has set the addresses of the masters.
    has_custom_addresses: bool,
    stale: bool,
    /// The `Authorization` header, marked as sensitive so that it is never printed.
    token: Option<HeaderValue>,
    releases: Releases,
}

#[derive(Debug)]
struct Master {
    endpoint: Endpoint,
    calls: Connections,
    streams: Connections,
    /// Whether its last response did not come in time. It is then tried after the others.
    is_unresponsive: AtomicBool,
    /// Whether it must not get the token.
    is_avoided: AtomicBool,
}

impl Client {
    /// Reads the files that `access` names. Connects to no master yet.
    pub(crate) fn new(access: &Access) -> Result<Self, Failure> {
        let token = access.api_token_file.as_deref().map(read_token).transpose()?;
        let addresses = match (&access.addr, &token) {
            (Some(addresses), _) => addresses.clone(),
            // Never the TCP port: while no master listens there, every user of the machine can, and would receive the requests.
            (None, None) => sockets(std::env::var_os("XDG_RUNTIME_DIR").as_deref().map(Path::new), geteuid()),
            // With a token not the socket: requests there have the rights of an administrator, whatever the token allows.
            (None, Some(_)) => LOOPBACK.to_owned(),
        };
        let addresses = addresses.split(',').map(str::trim).filter(|text| !text.is_empty());
        let endpoints = addresses.map(Endpoint::parse).collect::<Result<Vec<_>, _>>()?;
        if endpoints.is_empty() {
            return Err(Failure::new(Exit::Usage, "no address of a master").remedy(format!("drover --addr {LOOPBACK} status")));
        }
        if token.is_some()
            && !access.insecure
            && let Some(exposed) = endpoints.iter().find(|endpoint| endpoint.is_exposed())
        {
            return Err(Failure::new(Exit::Usage, format!("the token is not sent to {exposed}"))
                .because("http is not encrypted: others in the network could read the token and use it")
                .remedy(format!("drover --addr {} …   # or --insecure, in a network that you trust", with_tls(exposed)))
                .code(own_code::NOT_PERMITTED));
        }
        let tls = tls(access.ca.as_deref())?;
        let master = |endpoint| {
            let [calls, streams] = [Purpose::Calls, Purpose::Streams].map(|purpose| Connections::new(&endpoint, &tls, purpose));
            Master { endpoint, calls, streams, is_unresponsive: AtomicBool::new(false), is_avoided: AtomicBool::new(false) }
        };
        let masters = endpoints.into_iter().map(master).collect();
        Ok(Self {
            masters,
            preferred: AtomicUsize::new(0),
            timeouts: Timeouts::default(),
            has_custom_addresses: access.addr.is_some(),
            stale: access.stale,
            token,
            releases: Releases::default(),
        })
    }

    /// Whether the user has set the addresses of the masters.
    pub(crate) fn has_custom_addresses(&self) -> bool {
        self.has_custom_addresses
    }

    /// Sends no more requests to the addresses with a machine's name. Fails if there are no others.
    pub(crate) fn avoid(&self, machine: &str) -> Result<(), Failure> {
        let is_named = |master: &Master| {
            let address = master.endpoint.to_string().to_lowercase();
            address.split_once(&format!("://{}", machine.to_lowercase())).is_some_and(|(_, rest)| rest.starts_with([':', '.']))
        };
        if self.masters.iter().all(is_named) {
            return Err(Failure::new(Exit::Usage, format!("this request would go to {machine} itself"))
                .remedy("run the command on another master, or with its --addr"));
        }
        self.masters.iter().for_each(|master| master.is_avoided.store(is_named(master), Ordering::Relaxed));
        Ok(())
    }

    /// The token that is sent with each request.
    pub(crate) fn token(&self) -> Option<&str> {
        self.token.as_ref()?.to_str().ok()?.strip_prefix("Bearer ")
    }

    /// The address of the master that responded last, unless that is a socket.
    pub(crate) fn web_address(&self) -> Option<String> {
        let master = &self.masters[self.preferred.load(Ordering::Relaxed)];
        matches!(master.endpoint, Endpoint::Web(_)).then(|| master.endpoint.to_string())
    }

    /// Whether a master returns its own state without asking the leader.
    pub(crate) fn is_stale(&self) -> bool {
        self.stale
    }

    /// The connection after the handshake of a WebSocket.
    pub(crate) async fn open_websocket<C: Call>(&self, target: Target<C>) -> Result<Upgraded, Failure> {
        let (master, response) = self.send_to_any(&RequestTemplate::new(C::ID, target.as_str(), WEBSOCKET, None)).await?;
        hyper::upgrade::on(response).await.map_err(|error| connection_lost(&master, &error))
    }

    /// As [`Client::send_to_masters`], unless they are too old. A write that has taken effect is reported as such.
    async fn send_to_any(&self, template: &RequestTemplate<'_>) -> Result<(String, Response<Incoming>), Failure> {
        self.releases.check_known()?;
        let result = self.send_to_masters(template).await;
        if result.as_ref().map_or_else(|failure| !failure.is_transient(), |_| template.is_read) {
            self.check_release().await?;
        }
        result
    }

    /// Sends the request to one master after the other until one accepts it. A write is only repeated if it certainly had no effect on the
    /// master before.
    async fn send_to_masters(&self, template: &RequestTemplate<'_>) -> Result<(String, Response<Incoming>), Failure> {
        // The socket always comes first: trying it is cheap, and the master may have started a moment ago.
        let first = match self.masters[0].endpoint {
            Endpoint::Socket(_) => 0,
            Endpoint::Web(_) => self.preferred.load(Ordering::Relaxed),
        };
        let mut order: Vec<usize> = (0..self.masters.len()).map(|offset| (first + offset) % self.masters.len()).collect();
        order.retain(|at| !self.masters[*at].is_avoided.load(Ordering::Relaxed));
        order.sort_by_key(|at| self.masters[*at].is_unresponsive.load(Ordering::Relaxed));
        let mut failures = Vec::new();
        for (position, at) in order.iter().copied().enumerate() {
            let master = &self.masters[at];
            let timeout = template.timeout(position + 1 == order.len(), self.timeouts);
            let body = Full::new(template.body.clone().unwrap_or_default()).map_err(|never| match never {}).boxed_unsync();
            let result = tokio::time::timeout(timeout, self.send_to_one(master, template, body)).await;
            master.is_unresponsive.store(result.is_err(), Ordering::Relaxed);
            let result = result.unwrap_or_else(|_| {
                let failure = timed_out(&master.endpoint, &template.method, template.path, timeout);
                Err(RequestError { may_try_another: template.is_read, failure: template.lost(failure) })
            });
            match result {
                Ok(response) => {
                    self.preferred.store(at, Ordering::Relaxed);
                    return Ok((master.endpoint.to_string(), response));
                }
                Err(failed) => {
                    failures.push(failed.failure);
                    if !failed.may_try_another {
                        break;
                    }
                }
            }
        }
        Err(combine(failures))
    }

    async fn send_to_one(
        &self,
        master: &Master,
        template: &RequestTemplate<'_>,
        body: RequestBody,
    ) -> Result<Response<Incoming>, RequestError> {
        let is_read = template.is_read;
        let stale = match (self.stale && template.method == Method::GET, template.path.contains('?')) {
            (false, _) => "",
            (true, false) => "?stale=1",
            (true, true) => "&stale=1",
        };
        let uri = master
            .endpoint
            .uri(&format!("{}{stale}", template.path))
            .map_err(|error| Failure::new(Exit::Usage, format!("{:?} is not a valid path", template.path)).caused_by(&error))?;
        let mut request = Request::builder().method(template.method.clone()).uri(uri).header(header::ACCEPT, template.accept);
        if let Some(token) = &self.token {
            request = request.header(header::AUTHORIZATION, token);
        }
        if template.body.is_some() {
            // RFC 7240: the response need not repeat definitions that the client has sent and that do not change.
            request = request.header(header::CONTENT_TYPE, JSON).header("prefer", "return=minimal");
        }
        if template.accept == WEBSOCKET {
            // 16 bytes in base64.
            let key = format!("{:.21}A==", drover_pki::random_hex(11));
            request = request.header(header::CONNECTION, "upgrade").header(header::UPGRADE, "websocket");
            request = request.header(header::SEC_WEBSOCKET_VERSION, "13").header(header::SEC_WEBSOCKET_KEY, key);
        }
        match template.if_match {
            Some(IF_NEW) => request = request.header(header::IF_NONE_MATCH, "*"),
            Some(versions) => request = request.header(header::IF_MATCH, versions),
            None => {}
        }
        if let Some(id) = template.last_event_id {
            request = request.header("last-event-id", id);
        }
        let request =
            request.body(body).map_err(|error| Failure::new(Exit::Usage, "the request is invalid").caused_by(&error))?;
        let connections = if template.accept == JSON && !template.is_upload { &master.calls } else { &master.streams };
        let response = connections.request(request).await.map_err(|error| {
            let may_try_another = is_read || error.is_connect();
            let failure = unreachable(&master.endpoint, &error);
            RequestError { may_try_another, failure: if may_try_another { failure } else { template.lost(failure) } }
        })?;
        let status = response.status();
        self.releases.note(response.headers());
        if status.is_redirection() {
            return Err(redirected(&master.endpoint, &response).into());
        }
        if status.as_u16() < 400 {
            return Ok(response);
        }
        let (head, body) = response.into_parts();
        let body = self.read_body(&master.endpoint.to_string(), body).await.unwrap_or_default();
        let mut failure = failure_of(status, &head.headers, &body, template.path);
        if failure.exit == Exit::NotPermitted {
            failure = self.with_permission_remedy(status, failure);
        }
        // 504 means that the change may have taken effect: repeated, two more instances could become four.
        let did_nothing = failure.code.as_deref() == Some(code::NO_LEADER) || status == StatusCode::SERVICE_UNAVAILABLE;
        let may_try_another = did_nothing || (is_read && status == StatusCode::BAD_GATEWAY);
        Err(RequestError { may_try_another, failure })
    }

    /// Reads a body completely. It may take as long as it needs while data arrives.
    async fn read_body(&self, master: &str, body: Incoming) -> Result<Bytes, Failure> {
        let mut body = Limited::new(body, RESPONSE_BYTES_MAX);
        let mut bytes = Vec::new();
        loop {
            match tokio::time::timeout(self.timeouts.progress, body.frame()).await {
                Ok(Some(Ok(frame))) => frame.data_ref().into_iter().for_each(|data| bytes.extend_from_slice(data)),
                Ok(Some(Err(error))) => return Err(connection_lost(master, &*error)),
                Ok(None) => return Ok(bytes.into()),
                Err(_) => return Err(stalled(master, self.timeouts.progress)),
            }
        }
    }

    /// Adds a remedy for missing rights, which depends on how the master was contacted.
    fn with_permission_remedy(&self, status: StatusCode, failure: Failure) -> Failure {
        let remedy = match (status, &self.token) {
            (StatusCode::UNAUTHORIZED, None) => {
                "sudo drover …   # on a master; elsewhere with a token: drover --api-token-file FILE …"
            }
            (StatusCode::UNAUTHORIZED, Some(_)) => "sudo drover access list   # on a master: the valid tokens",
            _ if failure.remedy.is_some() => return failure,
            _ => "drover access whoami   # what you may do",
        };
        failure.remedy(remedy)
    }
}

/// The sockets of a master on this machine: the system's, and that of a `droverd standalone` that this user runs.
fn sockets(runtime_dir: Option<&Path>, user: Uid) -> String {
    let own =
        runtime_dir.filter(|dir| is_owned_by(dir, user)).map(|dir| dir.join("droverd/api.sock")).filter(|own| own.exists());
    own.map_or_else(|| SOCKET.to_owned(), |own| format!("{SOCKET},unix:{}", own.display()))
}

/// Whether this user owns a runtime directory. `su` keeps `XDG_RUNTIME_DIR`, and in the directory of another user that user could receive
/// the requests of root.
pub(crate) fn is_own(runtime_dir: &Path) -> bool {
    is_owned_by(runtime_dir, geteuid())
}

fn is_owned_by(dir: &Path, user: Uid) -> bool {
    std::fs::metadata(dir).is_ok_and(|dir| dir.uid() == user.as_raw())
}

/// A failed request to one master.
struct RequestError {
    may_try_another: bool,
    failure: Failure,
}

impl From<Failure> for RequestError {
    fn from(failure: Failure) -> Self {
        Self { may_try_another: false, failure }
    }
}

/// Reads the token from its file and returns the header. No message contains the content of the file.
fn read_token(path: &Path) -> Result<HeaderValue, Failure> {
    let unusable = |why: &str| {
        Failure::new(Exit::Usage, format!("{} contains no API token", path.display()))
            .because(why)
            .remedy("drover access create NAME --role viewer > FILE   # on a master")
            .code(own_code::BAD_FILE)
    };
    let text = drover_api::encoding::read_file(path).map_err(|error| unusable(&error.to_string()))?;
    let token = text.trim();
    if token.is_empty() {
        return Err(unusable("it is empty"));
    }
    if !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(unusable("a token contains no spaces, line breaks or characters other than ASCII"));
    }
    let mut value = HeaderValue::from_str(&format!("Bearer {token}")).expect("visible ASCII fits into a header");
    value.set_sensitive(true);
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_api::drover::ApplyRequest;
    use drover_api::routes::{Apply, Events, ShowStatus};
    use std::io::{Read, Write};
    use std::net::TcpListener;
    use std::time::Duration;

    fn masters(access: &Access) -> Result<Vec<String>, Exit> {
        let client = Client::new(access).map_err(|failure| failure.exit)?;
        Ok(client.masters.iter().map(|master| master.endpoint.to_string()).collect())
    }

    #[test]
    fn the_socket_is_used_unless_a_token_or_an_address_is_given() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "t0ken\n").unwrap();
        let access = |addr: Option<&str>, with_token: bool| Access {
            addr: addr.map(str::to_owned),
            api_token_file: with_token.then(|| file.path().to_owned()),
            ..Access::default()
        };
        assert_eq!(masters(&access(None, false)).unwrap()[0], SOCKET);
        assert_eq!(masters(&access(None, true)).unwrap(), [LOOPBACK]);
        assert_eq!(masters(&access(Some("a, b:1,"), false)).unwrap(), ["http://a:7070", "http://b:1"]);
        assert_eq!(masters(&access(Some(" , "), false)), Err(Exit::Usage));
        // One that would read it in plain text is enough.
        assert_eq!(masters(&access(Some("https://a,b"), true)), Err(Exit::Usage));
        assert_eq!(masters(&access(Some("https://a,localhost"), true)).unwrap().len(), 2);
        assert_eq!(masters(&Access { insecure: true, ..access(Some("b"), true) }).unwrap().len(), 1);
    }

    /// Accepts one connection, reads the request, and writes these parts with pauses.
    fn serve_slowly(parts: &'static [&'static str], pause: Duration) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut request = [0; 4096];
            assert_ne!(stream.read(&mut request).unwrap(), 0);
            for part in parts {
                stream.write_all(part.as_bytes()).unwrap();
                std::thread::sleep(pause);
            }
        });
        address
    }

    fn impatient(addresses: &str, progress: Duration) -> Client {
        let timeouts = Timeouts { next_master: Duration::from_millis(300), progress };
        Client { timeouts, ..Client::new(&Access { addr: Some(addresses.to_owned()), ..Access::default() }).unwrap() }
    }

    #[tokio::test]
    async fn a_master_that_accepts_connections_but_never_responds_does_not_block_reads() {
        // The kernel accepts connections for it.
        let frozen = TcpListener::bind("127.0.0.1:0").unwrap();
        let frozen = frozen.local_addr().map(|address| (address.to_string(), frozen)).unwrap();
        const EMPTY: &[&str] = &["HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 2\r\n\r\n{}"];
        let live = serve_slowly(EMPTY, Duration::ZERO);
        let reads = async {
            let hour = Duration::from_secs(3600);
            let client = impatient(&format!("{},{live}", frozen.0), hour);
            assert_eq!(client.call(ShowStatus::at()).await.unwrap().json, serde_json::json!({}));
            assert!(client.masters[0].is_unresponsive.load(Ordering::Relaxed), "it is tried last from now on");
            let events = impatient(&frozen.0, hour).open_events(Events::at(), None).await;
            assert_eq!(events.unwrap_err().code.as_deref(), Some(own_code::UNREACHABLE), "there is no other master");
        };
        tokio::time::timeout(Duration::from_secs(30), reads).await.expect("the client does not wait for an hour");
        // Another master must not get a write that may have taken effect.
        let client = impatient(&format!("{},{}", frozen.0, frozen.0), Duration::from_millis(300));
        let write = client.send(Apply::at(), &ApplyRequest::default()).await;
        assert_eq!(write.unwrap_err().code.as_deref(), Some(code::UNKNOWN));
    }

    #[tokio::test]
    async fn a_response_may_take_long_while_it_arrives() {
        const HEAD: &str = "HTTP/1.1 200 OK\r\ncontent-length: 9\r\n\r\n";
        let address = serve_slowly(&[HEAD, "[1", ",2", ",3", ",4", "]"], Duration::from_millis(200));
        assert_eq!(
            impatient(&address, Duration::from_millis(600))
                .call(ShowStatus::at())
                .await
                .unwrap()
                .json
                .as_array()
                .unwrap()
                .len(),
            4,
            "after 1 s"
        );
        let address = serve_slowly(&[HEAD, "[1"], Duration::from_secs(5));
        assert_eq!(
            impatient(&address, Duration::from_millis(600)).call(ShowStatus::at()).await.unwrap_err().exit,
            Exit::Unavailable
        );
    }

    #[test]
    fn a_socket_in_the_directory_of_another_user_is_not_used() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(sockets(Some(dir.path()), geteuid()), SOCKET, "there is none");
        std::fs::create_dir(dir.path().join("droverd")).unwrap();
        std::fs::write(dir.path().join("droverd/api.sock"), "").unwrap();
        let own = format!("{SOCKET},unix:{}/droverd/api.sock", dir.path().display());
        assert_eq!(sockets(Some(dir.path()), geteuid()), own);
        assert_eq!(sockets(Some(dir.path()), Uid::from_raw(geteuid().as_raw() + 1)), SOCKET);
        assert_eq!(sockets(None, geteuid()), SOCKET);
    }

    #[test]
    fn a_token_is_in_no_message() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for text in ["s3cret and more", "s3cret\nmore", "s3crét"] {
            std::fs::write(file.path(), text).unwrap();
            let failure = read_token(file.path()).unwrap_err();
            assert!(!format!("{failure:?}").contains("s3cr"), "{failure:?}");
        }
        std::fs::write(file.path(), "s3cret\n").unwrap();
        let client = Client::new(&Access { api_token_file: Some(file.path().to_owned()), ..Access::default() }).unwrap();
        assert!(!format!("{client:?}").contains("s3cret"));
        assert_eq!(client.token.unwrap(), "Bearer s3cret");
    }

    #[test]
    fn errors_of_all_apis_are_converted() {
        let with_header = |status, (name, value), body: &str| {
            let headers = [(header::HeaderName::from_static(name), HeaderValue::from_static(value))].into_iter().collect();
            failure_of(StatusCode::from_u16(status).unwrap(), &headers, body.as_bytes(), "/p")
        };
        let of = |status, is_problem, body: &str| {
            with_header(status, ("content-type", if is_problem { "application/problem+json" } else { JSON }), body)
        };
        let problem = of(404, true, r#"{"error":"no such node","because":"n9","try":"drover nodes list","code":"D1004"}"#);
        assert_eq!(
            (problem.exit, problem.error.as_str(), problem.code.as_deref()),
            (Exit::NotFound, "no such node", Some("D1004"))
        );
        let marathon =
            of(422, false, r#"{"message":"Object is not valid","details":[{"path":"/cmd","errors":["must not be empty"]}]}"#);
        assert_eq!((marathon.exit, marathon.because), (Exit::Usage, vec!["/cmd: must not be empty".to_owned()]));
        let locked = of(409, false, r#"{"message":"App is locked","deployments":[{"id":"d1"}]}"#);
        assert_eq!(locked.because, ["deployment d1"]);
        assert!(locked.remedy.is_some());
        let chronos = of(400, false, r#"{"message":"no such job\n\tat org.x","status":"Bad Request"}"#);
        assert_eq!(chronos.error, "no such job");
        let text = of(502, false, "Could not determine the current leader\n");
        assert_eq!((text.exit, text.because), (Exit::Unavailable, vec!["Could not determine the current leader".to_owned()]));
        assert_eq!(of(403, false, "").exit, Exit::NotPermitted);
        // The status of a missing permission is also that of a reached limit.
        let limit = of(403, true, r#"{"error":"This cluster may have 2 apps at most.","code":"D1010"}"#);
        assert_eq!((limit.exit, limit.remedy), (Exit::Failed, None));
        assert_eq!(with_header(403, ("drover-code", code::LIMIT), r#"{"message":"Too many."}"#).exit, Exit::Failed);
        // Masters of 0.2.0 send no code.
        let marathon =
            r#"{"message":"This cluster may have 2 apps at most, and has 2. Raise [master.limits] apps, or remove some."}"#;
        assert_eq!(of(403, false, marathon).exit, Exit::Failed);
    }
}
