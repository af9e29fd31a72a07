//! Adds a machine to a cluster: `POST /join/v1` to any master, with a token and a signing request.
//!
//! ```text
//! new machine                                  master (forwards to the leader)
//!   creates a key
//!   TLS, pinned to the token's fingerprint ───►
//!   {token, role, name, hosts, csr}        ───►  marks the token as used, in the replicated log
//!                                          ◄───  {ca, certificate, identity, caKey for masters}
//!   writes <data dir>/<role>/pki
//! ```

use std::path::Path;
use std::time::Duration;

use hyper::{Request, StatusCode};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use serde::{Deserialize, Serialize};

use crate::client::{self, ClientError, ClusterClient};
use drover_pki::authority::{self, AuthorityError};
use drover_pki::directory::{self, Content};
use drover_pki::identity::{self, Identity, Role};
use drover_pki::{Credentials, JoinToken};

/// Path of the request to join.
pub const JOIN_PATH: &str = "/join/v1";

/// Path of the request that asks what a token replaces. It does not use the token.
pub const FORMER_PATH: &str = "/join/v1/former";

/// Path of the request to renew a certificate.
pub const RENEW_PATH: &str = "/renew/v1";

/// The query of that request if the node can change its authority. Earlier releases would reject a further field.
pub const ANY_AUTHORITY: &str = "any-authority";

/// Path of the request with which a node shows the leader its certificate.
pub const SHOW_PATH: &str = "/renew/v1/show";

const RESPONSE_BYTES_MAX: usize = 64 * 1024;

/// Largest difference between the clocks of a joining machine and of a master. With wrong clocks, certificates, schedules and
/// logs would be wrong, too.
pub const CLOCK_TOLERANCE: Duration = Duration::from_secs(60);

/// Request to join.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct JoinRequest {
    /// The join token.
    pub token: String,
    /// Role of the new node.
    pub role: Role,
    /// Name of the new node.
    pub name: String,
    /// Additional names and addresses for its certificate.
    #[serde(default)]
    pub hosts: Vec<String>,
    /// Address of a new master for other nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub advertise: Option<String>,
    /// Signing request, PEM.
    pub csr: String,
}

/// Request for the machine that a token replaces.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct FormerRequest {
    /// The join token.
    pub token: String,
}

/// Response to a request to join.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct JoinResponse {
    /// The authority's certificate, PEM.
    pub ca: String,
    /// The node's certificate, PEM.
    pub certificate: String,
    /// The node's identity.
    pub identity: Identity,
    /// The authority's key, PEM; only for masters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_key: Option<String>,
}

/// Request to renew a certificate.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RenewRequest {
    /// Additional names and addresses for the certificate.
    #[serde(default)]
    pub hosts: Vec<String>,
    /// Signing request, PEM.
    pub csr: String,
}

/// Response to a request to renew a certificate.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RenewResponse {
    /// The node's new certificate, PEM.
    pub certificate: String,
    /// The authority's certificate, PEM. Earlier releases do not send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// The authority's key, PEM; only for masters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_key: Option<String>,
}

/// Why a machine could not join.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// The identity cannot be written, or already exists.
    #[error(transparent)]
    Directory(#[from] directory::Error),
    /// The name is invalid.
    #[error(transparent)]
    Name(#[from] identity::BadName),
    /// The key cannot be created.
    #[error(transparent)]
    Key(#[from] AuthorityError),
    /// The request to the master failed.
    #[error("the request to the master failed")]
    Client(#[from] ClientError),
    /// The clock of this machine or of the master is wrong.
    #[error("{0}")]
    Clock(String),
    /// The master rejected the request.
    #[error("the master rejected the request: {why}")]
    Rejected {
        /// Status of the response.
        status: StatusCode,
        /// Reason as text.
        why: String,
        /// A command that helps.
        remedy: Option<String>,
        /// Whether the leader cannot resolve the address of the new master.
        is_unresolved: bool,
    },
    /// The master's response is invalid.
    #[error("the response of the master is invalid: {0}")]
    InvalidResponse(String),
}

impl JoinError {
    /// Whether the same request may succeed later: a machine starts, a name is registered, a clock is set, a node with the same
    /// name times out.
    pub fn is_temporary(&self) -> bool {
        match self {
            Self::Client(ClientError::BadAddress(_)) => false,
            Self::Client(error) => !error.is_about_certificate(),
            Self::Clock(_) => true,
            Self::Rejected { status, is_unresolved, .. } => {
                status.is_server_error() || *status == StatusCode::CONFLICT || *is_unresolved
            }
            Self::Directory(_) | Self::Name(_) | Self::Key(_) | Self::InvalidResponse(_) => false,
        }
    }
}

/// Parameters of a join.
#[derive(Debug, Clone, Copy)]
pub struct JoinOptions<'a> {
    /// Data directory for the identity.
    pub data_dir: &'a Path,
    /// Role of the new node.
    pub role: Role,
    /// Name of the new node.
    pub name: &'a str,
    /// Address of a new master for other nodes (`host:port`).
    pub advertise: Option<&'a str>,
}

/// Joins this machine to the cluster of a token, through any of its masters, and writes the identity.
///
/// If the machine already has this identity, it is kept, and the token may be used or expired; only the address may change. So
/// a join can be repeated after a later step has failed.
pub async fn join(token: &JoinToken, master: &str, options: JoinOptions<'_>) -> Result<Identity, JoinError> {
    if let Some(existing) = resume(Some(token), options)? {
        return Ok(existing);
    }
    let client = ClusterClient::joining(token, master);
    // Before the token is used, because a certificate would be useless with a wrong clock.
    check_clock(&client).await?;
    let (key_pem, csr) = authority::signing_request()?;
    let request = JoinRequest {
        token: token.to_string(),
        role: options.role,
        name: options.name.to_owned(),
        hosts: options.advertise.and_then(directory::host_of).into_iter().collect(),
        advertise: options.advertise.map(str::to_owned),
        csr,
    };
    let response: JoinResponse = post(&client, JOIN_PATH, &request).await?;

    let ca_certificate = CertificateDer::from_pem_slice(response.ca.as_bytes())
        .map_err(|_| JoinError::InvalidResponse("it contains no certificate of an authority".to_owned()))?;
    if !token.is_for_ca(&ca_certificate) {
        return Err(JoinError::InvalidResponse("its authority is not the one the token names".to_owned()));
    }
    let mut identity = response.identity;
    if identity.role != options.role || identity.name != options.name {
        return Err(JoinError::InvalidResponse(format!("it is for {}", identity.peer())));
    }
    // This address works, so it is the first to try in the future.
    identity.peers.retain(|peer| peer != master);
    identity.peers.insert(0, master.to_owned());
    directory::create(
        options.data_dir,
        &Content {
            identity: &identity,
            ca_certificate_pem: &response.ca,
            authority_key_pem: response.ca_key.as_deref(),
            certificate_pem: &response.certificate,
            key_pem: &key_pem,
        },
    )?;
    // Check that the identity can be loaded at the next start.
    Ok(Credentials::load(options.data_dir, options.role)?.identity)
}

/// Asks for the machine that a token replaces. Fails if that machine cannot be retired.
pub async fn former<A: for<'a> Deserialize<'a>>(token: &JoinToken, master: &str) -> Result<A, JoinError> {
    let client = ClusterClient::joining(token, master);
    check_clock(&client).await?;
    post(&client, FORMER_PATH, &FormerRequest { token: token.to_string() }).await
}

/// The identity from an earlier [`join`], if there is one. Fails if it has another name, or if the token is for another cluster.
pub fn resume(token: Option<&JoinToken>, options: JoinOptions<'_>) -> Result<Option<Identity>, JoinError> {
    identity::check_name(options.name)?;
    let Some(existing) = directory::identity(options.data_dir, options.role)? else { return Ok(None) };
    let credentials = Credentials::load(options.data_dir, options.role)?;
    if existing.name != options.name || token.is_some_and(|token| !token.is_for_ca(&credentials.ca_certificate())) {
        return Err(directory::exists_error(options.data_dir, existing).into());
    }
    Ok(Some(match options.advertise {
        Some(advertise) => credentials.with_address(advertise)?.identity,
        None => existing,
    }))
}

async fn check_clock(client: &ClusterClient) -> Result<(), JoinError> {
    let master = client.address();
    match client.clock_ahead().await {
        Ok(ahead) if ahead.unsigned_abs() > CLOCK_TOLERANCE.as_secs() => {
            let side = if ahead < 0 { "behind" } else { "ahead of" };
            let seconds = ahead.unsigned_abs();
            Err(JoinError::Clock(format!("the clock of this machine is {seconds} s {side} that of {master}")))
        }
        Ok(_) => Ok(()),
        Err(error) if error.is_about_time() => {
            Err(JoinError::Clock(format!("by the clock of this machine, the certificate of {master} is not valid now")))
        }
        Err(error) => Err(error.into()),
    }
}

/// Renews the certificate of this node, with a new key, and writes it. This uses a new connection: the leader keeps the pin of the key
/// that asks, which must be the one on the disk.
pub async fn renew(credentials: &Credentials, leader: &ClusterClient) -> Result<(), JoinError> {
    let (key, csr) = authority::signing_request()?;
    let (path, request) = (format!("{RENEW_PATH}?{ANY_AUTHORITY}"), RenewRequest { hosts: credentials.hosts(), csr });
    let RenewResponse { certificate, ca, ca_key } = post(&leader.apart(), &path, &request).await?;
    Ok(tokio::task::block_in_place(|| credentials.replace(&certificate, &key, ca.as_deref(), ca_key.as_deref()))?)
}

/// Gets a certificate of the authority with this number, unless this node has one, and shows it to the leader.
pub async fn follow_authority(credentials: &Credentials, leader: &ClusterClient, number: u32) -> Result<(), JoinError> {
    if credentials.authority_number() < number {
        renew(credentials, leader).await?;
    }
    post(&leader.apart(), SHOW_PATH, &()).await
}

pub(crate) async fn post<A: for<'a> Deserialize<'a>>(
    client: &ClusterClient,
    path: &str,
    request: &impl Serialize,
) -> Result<A, JoinError> {
    let body = serde_json::to_vec(request).expect("plain data can be encoded");
    let request = Request::post(path)
        .header("content-type", "application/json")
        .body(client::full(body))
        .expect("a constant path makes a request");
    let response = client.call(request, RESPONSE_BYTES_MAX).await?;
    if response.status() != StatusCode::OK {
        return Err(rejection(response.status(), response.body()));
    }
    serde_json::from_slice(response.body()).map_err(|error| JoinError::InvalidResponse(error.to_string()))
}

/// Converts an error response, which is a problem document with an error, its cause and a remedy.
fn rejection(status: StatusCode, body: &[u8]) -> JoinError {
    #[derive(Deserialize)]
    struct Problem {
        error: String,
        because: Option<String>,
        r#try: Option<String>,
        reason: Option<String>,
    }
    match serde_json::from_slice::<Problem>(body) {
        Ok(Problem { error, because, r#try: remedy, reason }) => {
            // A leader of 0.2.0 sends only the sentence.
            let is_unresolved =
                reason.map_or_else(|| error.starts_with("the leader cannot resolve"), |reason| reason == "unresolved");
            let why = because.map_or(error.clone(), |because| format!("{error}, because {because}"));
            JoinError::Rejected { status, why, remedy, is_unresolved }
        }
        Err(_) => JoinError::Rejected { status, why: format!("HTTP status {status}"), remedy: None, is_unresolved: false },
    }
}
