//! The distribution protocol: requests to one registry for one repository.

use std::error::Error as _;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use data_encoding::BASE64;
use http_auth::ChallengeRef;
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_RANGE, HeaderMap, LOCATION, RANGE, USER_AGENT, WWW_AUTHENTICATE};
use hyper::{Request, StatusCode, Uri};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::{Client as Pool, connect::HttpConnector};
use hyper_util::rt::TokioExecutor;
use rustls_pki_types::{CertificateDer, pem::PemObject};
use serde_json::Value;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::error::{At, Error, printable, within};
use crate::manifest::{Descriptor, MANIFEST_TYPES};
use crate::reference::{DOCKER_HUB, Hasher};
use crate::{Digest, Registry, Settings};

const MAX_REDIRECTS: usize = 10;
/// The pause before an attempt is this times the number of failures, squared.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// How much unused time the limit of the download rate carries over.
const BURST: Duration = Duration::from_millis(100);

type Response = hyper::Response<Incoming>;

/// Failures of the kind [`Error::Registry`] are retried; all others are final.
pub(crate) struct Client<'a> {
    settings: &'a Settings,
    /// As in references and settings.
    host: &'a str,
    repository: &'a str,
    base: Uri,
    pool: Pool<HttpsConnector<HttpConnector>, Empty<Bytes>>,
    /// The credentials, as a value of `Authorization`.
    basic: Option<String>,
    /// The answer to the last challenge.
    authorization: Mutex<Option<String>>,
    /// When the bytes so far should have arrived at the permitted rate.
    paced_until: Mutex<Instant>,
}

/// A blob that has arrived in part.
struct Partial<W> {
    output: W,
    hasher: Hasher,
    received: u64,
}

impl<'a> Client<'a> {
    pub(crate) fn new(settings: &'a Settings, host: &'a str, repository: &'a str) -> Result<Self, Error> {
        let registry = settings.registries.get(host).cloned().unwrap_or_default();
        let wrong = |fault: String| Error::Settings(format!("the node's settings for {host} are wrong: {fault}"));
        let scheme = if registry.insecure { "http" } else { "https" };
        let authority = if host == DOCKER_HUB { "registry-1.docker.io" } else { host };
        let tls = tls(&registry).map_err(wrong)?;
        let connector = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http().enable_http1().build();
        Ok(Self {
            settings,
            host,
            repository,
            base: format!("{scheme}://{authority}/").parse().map_err(|error| wrong(format!("{error}")))?,
            pool: Pool::builder(TokioExecutor::new()).build(connector),
            basic: credentials(&registry).map_err(wrong)?,
            authorization: Mutex::default(),
            paced_until: Mutex::new(Instant::now()),
        })
    }

    /// A manifest or an index, by tag or by digest. It is checked against that digest, or the one that the registry states.
    pub(crate) async fn manifest(&self, name: &str) -> Result<Vec<u8>, Error> {
        let mut failures = 0;
        loop {
            match self.try_manifest(name).await {
                Err(error) => self.pause_or_fail(error, &mut failures).await?,
                manifest => return manifest,
            }
        }
    }

    /// Writes a blob to `output`, resuming after failures, and checks it. `arrived` is told the size of each piece.
    pub(crate) async fn blob<W: AsyncWrite + Unpin>(
        &self,
        blob: &Descriptor,
        output: W,
        arrived: impl Fn(u64),
    ) -> Result<W, Error> {
        let mut partial = Partial { output, hasher: Hasher::new(), received: 0 };
        let mut failures = 0;
        while partial.received < blob.size {
            let before = partial.received;
            if let Err(error) = self.resume(blob, &mut partial, &arrived).await {
                if partial.received > before {
                    failures = 0;
                }
                self.pause_or_fail(error, &mut failures).await?;
            }
        }
        partial.output.flush().await.at(&self.settings.directory)?;
        self.verify("blob", &blob.digest, &partial.hasher.finish())?;
        Ok(partial.output)
    }

    async fn try_manifest(&self, name: &str) -> Result<Vec<u8>, Error> {
        let response = self.get("manifest", name, 0).await?;
        let expected = name.parse().ok().or_else(|| header(response.headers(), "docker-content-digest").parse().ok());
        let bytes = self.read(response, "a manifest").await?;
        if let Some(expected) = expected {
            self.verify("manifest", &expected, &Digest::of(&bytes))?;
        }
        Ok(bytes)
    }

    async fn resume<W: AsyncWrite + Unpin>(
        &self,
        blob: &Descriptor,
        partial: &mut Partial<W>,
        arrived: &impl Fn(u64),
    ) -> Result<(), Error> {
        let mut response = self.get("blob", &blob.digest.to_string(), partial.received).await?;
        // A server may ignore `Range` and start again.
        let mut position = if response.status() == StatusCode::PARTIAL_CONTENT { partial.received } else { 0 };
        if position > 0 && !header(response.headers(), CONTENT_RANGE.as_str()).starts_with(&format!("bytes {position}-")) {
            return Err(self.fault("sent another part of a blob than was requested"));
        }
        while let Some(piece) = self.next_piece(&mut response).await? {
            let known = (partial.received - position).min(piece.len() as u64);
            position += piece.len() as u64;
            if position > blob.size {
                let Descriptor { digest, size, .. } = blob;
                return Err(Error::Corrupt(format!("{} sent more than the {size} bytes of blob {digest}", self.host)));
            }
            let new = &piece[known as usize..];
            partial.output.write_all(new).await.at(&self.settings.directory)?;
            partial.hasher.update(new);
            partial.received += new.len() as u64;
            arrived(new.len() as u64);
            self.pace(piece.len()).await;
        }
        if position < blob.size {
            return Err(self.fault(&format!("sent only {position} of the {} bytes of blob {}", blob.size, blob.digest)));
        }
        Ok(())
    }

    /// A successful response for a manifest or a blob, from byte `offset` on. Answers a challenge once.
    async fn get(&self, kind: &str, name: &str, offset: u64) -> Result<Response, Error> {
        let url = format!("{}v2/{}/{kind}s/{name}", self.base, self.repository);
        let accept = if kind == "manifest" { MANIFEST_TYPES } else { "*/*" };
        let known = self.authorization.lock().await.clone();
        let (mut response, same_origin) = self.follow(&url, accept, offset, known.as_deref()).await?;
        if response.status() == StatusCode::UNAUTHORIZED
            && same_origin
            && let Some(answer) = self.answer(response.headers()).await?
        {
            (response, _) = self.follow(&url, accept, offset, Some(&answer)).await?;
            *self.authorization.lock().await = Some(answer);
        }
        self.successful(response, &format!("{kind} {name} of {}", self.repository)).await
    }

    /// The value of `Authorization` that the challenges in these headers ask for, if there is one.
    async fn answer(&self, headers: &HeaderMap) -> Result<Option<String>, Error> {
        let values = headers.get_all(WWW_AUTHENTICATE).iter().filter_map(|value| value.to_str().ok());
        let challenges: Vec<ChallengeRef> = values.flat_map(|value| http_auth::ChallengeParser::new(value).flatten()).collect();
        let Some(bearer) = challenges.iter().find(|challenge| challenge.scheme.eq_ignore_ascii_case("bearer")) else {
            return Ok(self.basic.clone());
        };
        let parameter = |wanted: &str| {
            bearer.params.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map(|(_, value)| value.to_unescaped())
        };
        let realm = parameter("realm").ok_or_else(|| self.fault("asks for a token, but does not say where to get it"))?;
        let separator = if realm.contains('?') { '&' } else { '?' };
        let service = parameter("service").map(|service| format!("&service={}", escape(&service))).unwrap_or_default();
        let url = format!("{realm}{separator}scope=repository:{}:pull{service}", self.repository);

        let (response, _) = self.follow(&url, "application/json", 0, self.basic.as_deref()).await?;
        let response = self.successful(response, &format!("token for {}", self.repository)).await?;
        let body: Value = serde_json::from_slice(&self.read(response, "a token").await?).unwrap_or_default();
        let token = ["token", "access_token"].iter().find_map(|key| body[key].as_str().filter(|token| !token.is_empty()));
        Ok(Some(format!("Bearer {}", token.ok_or_else(|| self.fault("answered the request for a token without one"))?)))
    }

    /// Sends a request and follows redirects. Only the origin of `url` gets `authorization`; the flag says whether it answered.
    async fn follow(
        &self,
        url: &str,
        accept: &str,
        offset: u64,
        authorization: Option<&str>,
    ) -> Result<(Response, bool), Error> {
        let first = self.permitted(url)?;
        let mut uri = first.clone();
        for _ in 0..=MAX_REDIRECTS {
            let same_origin = (uri.scheme(), uri.authority()) == (first.scheme(), first.authority());
            let mut request =
                Request::get(&uri).header(ACCEPT, accept).header(USER_AGENT, concat!("drover/", env!("CARGO_PKG_VERSION")));
            if offset > 0 {
                request = request.header(RANGE, format!("bytes={offset}-"));
            }
            if let Some(authorization) = authorization.filter(|_| same_origin) {
                request = request.header(AUTHORIZATION, authorization);
            }
            let request = request.body(Empty::new()).map_err(|_| self.fault("sent a malformed token"))?;
            let response = self.patiently(self.pool.request(request)).await?.map_err(|error| {
                let host = uri.host().unwrap_or_default();
                let place = if uri.authority() == self.base.authority() { String::new() } else { format!(" at {host}") };
                let cause = root_cause(error.source().unwrap_or(&error));
                let hint = if cause.contains("InvalidContentType") { "; if it has no TLS, set `insecure` for it" } else { "" };
                self.fault(&format!("cannot be reached{place}: {cause}{hint}"))
            })?;
            let location = header(response.headers(), LOCATION.as_str());
            if !response.status().is_redirection() || location.is_empty() {
                return Ok((response, same_origin));
            }
            uri = self.permitted(&absolute(&uri, location))?;
        }
        Err(self.fault(&format!("redirected a request more than {MAX_REDIRECTS} times")))
    }

    /// Parses a URL. Plain HTTP is only for an insecure registry and the servers that it names.
    fn permitted(&self, url: &str) -> Result<Uri, Error> {
        let uri: Uri = url.parse().map_err(|_| self.fault("named a malformed URL"))?;
        if uri.scheme_str() != Some("https") && uri.scheme() != self.base.scheme() {
            return Err(self.fault(&format!("named a URL without HTTPS, at `{}`", printable(uri.host().unwrap_or_default()))));
        }
        Ok(uri)
    }

    async fn successful(&self, response: Response, what: &str) -> Result<Response, Error> {
        let (status, host) = (response.status(), self.host);
        if status.is_success() {
            return Ok(response);
        }
        let body: Value =
            serde_json::from_slice(&self.read(response, "an error").await.unwrap_or_default()).unwrap_or_default();
        let said = body["errors"][0]["message"].as_str().map(|text| format!(": {}", printable(text))).unwrap_or_default();
        Err(match status {
            StatusCode::NOT_FOUND => Error::NotFound(format!("{host} has no {what} ({status}{said})")),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                let advice = if self.basic.is_some() { "check the node's credentials" } else { "the node has no credentials" };
                Error::Denied(format!(
                    "{host} refuses the {what} ({status}{said}); the name may be wrong, or else {advice} for it"
                ))
            }
            _ => self.fault(&format!("failed to send the {what} ({status}{said})")),
        })
    }

    /// A whole body that is kept in memory.
    async fn read(&self, mut response: Response, what: &str) -> Result<Vec<u8>, Error> {
        let (mut bytes, what) = (Vec::new(), format!("{} sent {what} that is too large", self.host));
        while let Some(piece) = self.next_piece(&mut response).await? {
            bytes.extend_from_slice(&piece);
            within(bytes.len() as u64, self.settings.limits.max_manifest_bytes, "max_manifest_bytes", &what)?;
        }
        Ok(bytes)
    }

    async fn next_piece(&self, response: &mut Response) -> Result<Option<Bytes>, Error> {
        let frame = self.patiently(response.body_mut().frame()).await?.transpose();
        let frame = frame.map_err(|error| self.fault(&format!("broke off a download: {}", root_cause(&error))))?;
        Ok(frame.and_then(|frame| frame.into_data().ok()))
    }

    async fn patiently<T>(&self, step: impl Future<Output = T>) -> Result<T, Error> {
        let seconds = self.settings.limits.idle_timeout_seconds;
        let silent = |_| self.fault(&format!("sent nothing for {seconds} s (`idle_timeout_seconds`)"));
        timeout(Duration::from_secs(seconds), step).await.map_err(silent)
    }

    async fn pace(&self, bytes: usize) {
        if let Some(rate) = self.settings.max_bytes_per_second {
            let mut until = self.paced_until.lock().await;
            *until = (*until).max(Instant::now() - BURST) + Duration::from_secs_f64(bytes as f64 / rate as f64);
            sleep_until(*until).await;
        }
    }

    /// Counts a failure, and returns when the next attempt is due.
    async fn pause_or_fail(&self, error: Error, failures: &mut u32) -> Result<(), Error> {
        *failures += 1;
        if !matches!(error, Error::Registry(_)) || *failures >= self.settings.limits.attempts {
            return Err(error);
        }
        sleep(RETRY_PAUSE * failures.saturating_pow(2)).await;
        Ok(())
    }

    fn verify(&self, kind: &str, expected: &Digest, actual: &Digest) -> Result<(), Error> {
        if expected != actual {
            return Err(Error::Corrupt(format!(
                "{} sent a {kind} with the wrong digest: {actual} instead of {expected}",
                self.host
            )));
        }
        Ok(())
    }

    fn fault(&self, text: &str) -> Error {
        Error::Registry(format!("{} {text}", self.host))
    }
}

fn tls(registry: &Registry) -> Result<rustls::ClientConfig, String> {
    let mut roots = rustls::RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    if let Some(path) = &registry.ca_file {
        let certificates = CertificateDer::pem_file_iter(path).map_err(|error| format!("{}: {error}", path.display()))?;
        if roots.add_parsable_certificates(certificates.flatten()).0 == 0 {
            return Err(format!("{} must contain a certificate in PEM", path.display()));
        }
    }
    let builder = rustls::ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;
    Ok(builder.with_root_certificates(roots).with_no_client_auth())
}

fn credentials(registry: &Registry) -> Result<Option<String>, String> {
    let Some(path) = &registry.credentials_file else { return Ok(None) };
    let text = std::fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))?;
    if !text.contains(':') {
        return Err(format!("{} must contain `user:password`", path.display()));
    }
    Ok(Some(format!("Basic {}", BASE64.encode(text.trim_end_matches(['\r', '\n']).as_bytes()))))
}

/// The URL that a `Location` means.
fn absolute(from: &Uri, location: &str) -> String {
    let (scheme, authority) =
        (from.scheme_str().unwrap_or_default(), from.authority().map_or("", |authority| authority.as_str()));
    let directory = from.path().rsplit_once('/').map_or("", |(directory, _)| directory);
    match location {
        _ if location.starts_with("//") => format!("{scheme}:{location}"),
        _ if location.starts_with('/') => format!("{scheme}://{authority}{location}"),
        _ if location.split(['/', '?']).next().is_some_and(|first| first.ends_with(':')) => location.to_owned(),
        _ => format!("{scheme}://{authority}{directory}/{location}"),
    }
}

/// Text as a value in the query of a URL.
fn escape(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    text.bytes().map(|byte| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") }).collect()
}

fn header<'h>(headers: &'h HeaderMap, name: &str) -> &'h str {
    headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or_default()
}

fn root_cause(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| printable(error.to_string()), root_cause)
}
