//! Requests to an ACME authority (RFC 8555, and RFC 9773 for its advice on renewal). Their time and the size of their responses are
//! bounded, and each error is classified, because that decides about the pause.

use crate::work::delivery::{client_builder, retry_after, root_cause};
use bytes::Bytes;
use drover_core::model::cluster::certificate::{AcmeSettings, Failure, FailureKind};
use drover_core::model::time::{Millis, Timestamp};
use drover_pki::host_certificate::{Leaf, revocation};
use futures_util::future::BoxFuture;
use http_body_util::BodyExt;
use hyper::header::{CONTENT_TYPE, RETRY_AFTER};
use hyper::http::response::Parts;
use hyper::{Request, Response, StatusCode};
use instant_acme::{
    Account, AccountBuilder, AuthorizationStatus, BodyWrapper, BytesResponse, CertificateIdentifier, ChallengeStatus,
    ChallengeType, Error, HttpClient, Identifier, NewAccount, NewOrder, Order, OrderStatus, Problem,
};
use std::time::{Duration, SystemTime};

#[cfg(test)]
mod tests;

/// How long one request may take.
const TIMEOUT: Duration = Duration::from_secs(30);

/// How many nonces a revocation tries.
const NONCES_MAX: usize = 5;

/// Largest response, in bytes.
const RESPONSE_BYTES_MAX: usize = 64 << 10;

/// The pauses between two requests for the status of an order, in milliseconds. After them, the order makes way for others.
const POLL_PAUSES: [u64; 12] = [250, 500, 1000, 1000, 2000, 2000, 3000, 3000, 5000, 10_000, 15_000, 30_000];

/// The pause after a limit has been reached, if the authority names none.
pub(super) const LIMIT_PAUSE: Duration = Duration::from_secs(3600);

/// The longest pause that an authority can ask for. The limits of Let's Encrypt last a week at most.
const ASKED_PAUSE_MAX: Duration = Duration::from_secs(7 * 86_400);

/// A session with an authority, as one account.
pub(super) struct Authority(Account);

/// When the authority advises to renew a certificate, and how long that advice holds.
pub(super) struct Advice {
    pub(super) start: Timestamp,
    pub(super) end: Timestamp,
    pub(super) holds: Duration,
}

/// Whether an error says that the account is closed, as that of masters which were restored from before a rotation. It has no type.
pub(super) fn is_closed_account(error: &str) -> bool {
    ["unauthorized", "account", "deactivated"].iter().all(|word| error.to_lowercase().contains(word))
}

impl Authority {
    /// Creates an account, and agrees to the terms of service. Also returns its key, as PKCS #8.
    pub(super) async fn register(settings: &AcmeSettings) -> Result<(Self, Vec<u8>), Failure> {
        let contact = format!("mailto:{}", settings.contact);
        let new = NewAccount { contact: &[&contact], terms_of_service_agreed: true, only_return_existing: false };
        let (account, credentials) =
            builder(settings).await?.create(&new, settings.directory.clone(), None).await.map_err(failure)?;
        Ok((Self(account), credentials.private_key().secret_pkcs8_der().to_vec()))
    }

    /// Uses the account with this URL and key.
    pub(super) async fn resume(settings: &AcmeSettings, url: &str, key: Vec<u8>) -> Result<Self, Failure> {
        let account = builder(settings).await?.from_parts(url.to_owned(), key.into(), settings.directory.clone());
        account.await.map(Self).map_err(failure)
    }

    /// The URL and the thumbprint of the account.
    pub(super) fn identity(&self) -> (String, String) {
        (self.0.id().to_owned(), self.0.key_thumbprint().to_owned())
    }

    /// Closes the account permanently. Its certificates stay valid.
    pub(super) async fn deactivate(self) -> Result<(), Failure> {
        self.0.deactivate().await.map_err(failure)
    }

    pub(super) async fn set_contact(&self, contact: &str) -> Result<(), Failure> {
        self.0.update_contacts(&[&format!("mailto:{contact}")]).await.map_err(failure)
    }

    /// Places an order, and returns its URL. One that names the certificate which it replaces is exempt from limits.
    pub(super) async fn place(&self, host: &str, replaces: Option<&Leaf>) -> Result<String, Failure> {
        let names = [Identifier::Dns(host.to_owned())];
        if let Some(leaf) = replaces {
            match self.0.new_order(&NewOrder::new(&names).replaces(identifier(leaf))).await {
                // It is of another account, or an earlier order has named it.
                Err(Error::Api(_) | Error::Unsupported(_)) => {}
                placed => match placed.map(|order| order.url().to_owned()).map_err(failure) {
                    // An authority that does not find it can respond with 500, and would at each further attempt.
                    Err(Failure { kind: FailureKind::Outage(None), .. }) => {}
                    placed => return placed,
                },
            }
        }
        self.0.new_order(&NewOrder::new(&names)).await.map(|order| order.url().to_owned()).map_err(failure)
    }

    /// Continues an order from whatever status it has, and returns the chain of its certificate.
    pub(super) async fn complete(&self, url: &str, signing_request: &[u8]) -> Result<String, Failure> {
        let mut order = self.0.order(url.to_owned()).await.map_err(failure)?;
        if order.state().status == OrderStatus::Pending {
            start_challenges(&mut order).await?;
        }
        for pause in POLL_PAUSES {
            match order.state().status {
                OrderStatus::Ready => order.finalize_csr(signing_request).await.map_err(failure)?,
                OrderStatus::Pending | OrderStatus::Processing => {}
                OrderStatus::Valid => return Ok(order.certificate().await.map_err(failure)?.unwrap_or_default()),
                OrderStatus::Invalid => return Err(why_invalid(&mut order).await),
            }
            tokio::time::sleep(Duration::from_millis(pause)).await;
            order.refresh().await.map_err(failure)?;
        }
        Err(Failure::outage("the authority has not finished the order yet"))
    }

    /// `None` if the authority gives no advice.
    pub(super) async fn advice(&self, leaf: &Leaf) -> Result<Option<Advice>, Failure> {
        match self.0.renewal_info(&identifier(leaf)).await {
            Ok((info, holds)) => {
                let window = info.suggested_window;
                let [start, end] = [window.start, window.end].map(|at| Timestamp(at.unix_timestamp().saturating_mul(1000)));
                Ok(Some(Advice { start, end, holds }))
            }
            Err(Error::Unsupported(_)) => Ok(None),
            Err(error) => Err(failure(error)),
        }
    }
}

/// Revokes a certificate with its own key (PEM). The library can only use the account, which is closed by then.
pub(super) async fn revoke(settings: &AcmeSettings, chain: &str, key: &[u8]) -> Result<(), Failure> {
    let client = client(settings).await?;
    let directory: serde_json::Value =
        serde_json::from_slice(&send(client.get(&settings.directory)).await?.1).unwrap_or_default();
    let [nonces, url] = ["newNonce", "revokeCert"].map(|name| directory[name].as_str().unwrap_or_default());
    for _ in 0..NONCES_MAX {
        let (head, _) = send(client.head(nonces)).await?;
        let nonce = head.headers.get("replay-nonce").and_then(|value| value.to_str().ok()).unwrap_or_default();
        let request = revocation(chain, key, url, nonce).ok_or_else(|| Failure::rejected("its chain or its key is corrupt"))?;
        let (head, body) = send(client.post(url).header(CONTENT_TYPE, "application/jose+json").body(request)).await?;
        match serde_json::from_slice::<Problem>(&body) {
            _ if head.status.is_success() => return Ok(()),
            Ok(problem) if type_of(&problem) == "alreadyRevoked" => return Ok(()),
            Ok(problem) if type_of(&problem) == "badNonce" => {}
            Ok(problem) => return Err(Failure::rejected(describe(&problem))),
            Err(_) => return Err(Failure::outage(format!("the authority responds with {}", head.status))),
        }
    }
    Err(Failure::outage("the authority rejects its own nonces"))
}

/// Asks the authority to send the challenges that it has not sent yet. The edges respond without knowing their tokens.
async fn start_challenges(order: &mut Order) -> Result<(), Failure> {
    let mut authorizations = order.authorizations();
    while let Some(authorization) = authorizations.next().await {
        let mut authorization = authorization.map_err(failure)?;
        if authorization.status == AuthorizationStatus::Pending {
            let Some(mut challenge) = authorization.challenge(ChallengeType::Http01) else {
                return Err(Failure::rejected("the authority offers no challenge over HTTP"));
            };
            if challenge.status == ChallengeStatus::Pending {
                match challenge.set_ready().await {
                    // An earlier attempt has started it. Let's Encrypt leaves a challenge pending while it validates.
                    Err(Error::Api(problem)) if type_of(&problem) == "conflict" => {}
                    started => started.map_err(failure)?,
                }
            }
        }
    }
    Ok(())
}

async fn why_invalid(order: &mut Order) -> Failure {
    let of_order = order.state().error.as_ref().map(describe);
    let mut authorizations = order.authorizations();
    while let Some(Ok(authorization)) = authorizations.next().await {
        if let Some(problem) = authorization.challenges.iter().find_map(|challenge| challenge.error.as_ref()) {
            return Failure { kind: FailureKind::Challenge, message: describe(problem) };
        }
    }
    Failure::rejected(of_order.unwrap_or_else(|| "the order has expired".to_owned()))
}

fn identifier(leaf: &Leaf) -> CertificateIdentifier<'static> {
    CertificateIdentifier::new(leaf.authority_key.as_slice().into(), leaf.serial.as_slice().into()).into_owned()
}

/// The type of a problem without `urn:ietf:params:acme:error:`.
fn type_of(problem: &Problem) -> &str {
    problem.r#type.as_deref().and_then(|urn| urn.rsplit(':').next()).unwrap_or("error")
}

fn describe(problem: &Problem) -> String {
    format!("the authority reports: {} ({})", problem.detail.as_deref().unwrap_or("no reason"), type_of(problem))
}

fn failure(error: Error) -> Failure {
    match error {
        Error::Api(problem) => {
            let kind = match type_of(&problem) {
                "accountDoesNotExist" => FailureKind::NoAccount,
                kind if is_closed_account(&format!("{kind} {problem}")) => FailureKind::NoAccount,
                // The previous leader may just have finalised the order.
                "badNonce" | "orderNotReady" => FailureKind::Outage(None),
                _ => FailureKind::Rejected,
            };
            Failure { kind, message: describe(&problem) }
        }
        Error::Other(other) => other.downcast::<Failure>().map_or_else(|other| Failure::outage(other.to_string()), |own| *own),
        other => Failure::outage(format!("the response is not that of an ACME authority: {other}")),
    }
}

async fn builder(settings: &AcmeSettings) -> Result<AccountBuilder, Failure> {
    Ok(Account::builder_with_http(Box::new(Transport(client(settings).await?))))
}

async fn client(settings: &AcmeSettings) -> Result<reqwest::Client, Failure> {
    let AcmeSettings { directory, trust, ca, .. } = settings.clone();
    let client = tokio::task::spawn_blocking(move || {
        let trusted = ca.map(|pem| reqwest::Certificate::from_pem_bundle(pem.as_bytes())).transpose();
        let mut trusted = trusted.map_err(|_| "the setting acme.ca has an invalid certificate")?.unwrap_or_default();
        if let Some(path) = trust {
            let pem = std::fs::read(&path).map_err(|error| format!("cannot read {path} ([master.acme] trust): {error}"))?;
            trusted = reqwest::Certificate::from_pem_bundle(&pem).unwrap_or_default();
            if trusted.is_empty() {
                return Err(format!("{path} has no certificate ([master.acme] trust)"));
            }
        }
        let builder = client_builder().tls_certs_merge(trusted).timeout(TIMEOUT).https_only(directory.starts_with("https:"));
        builder.build().map_err(|error| format!("no HTTP client: {}", root_cause(&error)))
    });
    client.await.map_err(|error| error.to_string()).and_then(|client| client).map_err(Failure::outage)
}

struct Transport(reqwest::Client);

impl HttpClient for Transport {
    fn request(&self, request: Request<BodyWrapper<Bytes>>) -> BoxFuture<'static, Result<BytesResponse, Error>> {
        let client = self.0.clone();
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let Ok(body) = body.collect().await;
            let request = client.request(head.method, head.uri.to_string()).headers(head.headers).body(body.to_bytes());
            let (parts, body) = send(request).await.map_err(|failure| Error::Other(Box::new(failure)))?;
            Ok(BytesResponse { parts, body: Box::new(Bytes::from(body)) })
        })
    }
}

/// Returns an overload as an error, because the library does not pass on `Retry-After`.
async fn send(request: reqwest::RequestBuilder) -> Result<(Parts, Vec<u8>), Failure> {
    let (client, request) = request.build_split();
    let request =
        request.map_err(|error| Failure::outage(format!("a URL of the authority is invalid: {}", root_cause(&error))))?;
    let server = request.url().authority().to_owned();
    let unreachable = |error: reqwest::Error| Failure::outage(format!("cannot reach {server}: {}", root_cause(&error)));
    let mut response = client.execute(request).await.map_err(unreachable)?;
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(unreachable)? {
        body.extend_from_slice(&chunk);
        if body.len() > RESPONSE_BYTES_MAX {
            return Err(Failure::outage(format!("the response of {server} has more than {RESPONSE_BYTES_MAX} bytes")));
        }
    }
    let (mut parts, ()) = Response::new(()).into_parts();
    (parts.status, parts.headers) = (response.status(), std::mem::take(response.headers_mut()));
    let is_limit = parts.status == StatusCode::TOO_MANY_REQUESTS;
    if !is_limit && !parts.status.is_server_error() {
        return Ok((parts, body));
    }
    let pause =
        parts.headers.get(RETRY_AFTER).and_then(|value| retry_after(value.to_str().ok()?, SystemTime::now(), ASKED_PAUSE_MAX));
    let pause = pause.or(is_limit.then_some(LIMIT_PAUSE)).map(|pause| Millis::from_secs(pause.as_secs()));
    let problem = serde_json::from_slice::<Problem>(&body);
    let message = problem.map_or_else(|_| format!("{server} responds with {}", parts.status), |problem| describe(&problem));
    Err(Failure { kind: FailureKind::Outage(pause), message })
}
