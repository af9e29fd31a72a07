//! Requests to one registry for one repository (OCI distribution specification), with attempts, limits and messages.
//!
//! They are made here because `oci-client` hides the headers of responses, such as `Retry-After`, and the status of a token service.

use std::sync::Mutex;
use std::time::{Duration, SystemTime};

use data_encoding::BASE64;
use drover_core::model::tasks::image::DOCKER_HUB;
use http_auth::ChallengeParser;
use reqwest::header::{ACCEPT, AUTHORIZATION, HeaderValue, RANGE, RETRY_AFTER, WWW_AUTHENTICATE};
use reqwest::{Method, RequestBuilder, Response, StatusCode, Url};
use serde_json::Value;
use tokio::io::{AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, sleep, sleep_until};

use crate::connection::{Credentials, credentials, http_client};
use crate::error::{At, Error, printable, root_cause, within};
use crate::manifest::{Descriptor, MANIFEST_TYPES};
use crate::reference::Hasher;
use crate::settings::split_mirror;
use crate::{Digest, Settings};

/// The pause before an attempt is this times the number of failures, squared.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// The pause after a 429 without `Retry-After`, and the longest that a pull waits for one with it.
const RATE_LIMIT_PAUSE: Duration = Duration::from_secs(2);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);
/// How much unused time the limit of the download rate carries over.
const BURST: Duration = Duration::from_millis(100);
/// How much is read of a token, and of the text of an error.
const REPLY_BYTES_MAX: u64 = 1 << 20;

/// Failures of the kind [`Error::Registry`] are retried; all others are final.
pub(crate) struct Client<'a> {
    settings: &'a Settings,
    /// As in references and settings.
    host: &'a str,
    repository: String,
    /// The registry's `/v2/`.
    api: Url,
    http: reqwest::Client,
    credentials: Option<Credentials>,
    state: Mutex<State>,
    /// When the bytes so far should have arrived at the permitted rate.
    paced_until: tokio::sync::Mutex<Instant>,
}

/// What the requests of a pull share.
struct State {
    /// The response to the registry's last challenge.
    authorization: Option<HeaderValue>,
    /// Whether the registry was asked how to log in.
    was_asked: bool,
    /// The registry has asked for a pause until then.
    paused_until: Instant,
}

/// A blob that has arrived in part.
struct Partial<W> {
    output: W,
    hasher: Hasher,
    received: u64,
}

impl<'a> Client<'a> {
    /// `source` is a registry or a mirror, which may have a path.
    pub(crate) fn new(settings: &'a Settings, source: &'a str, repository: &str) -> Result<Self, Error> {
        let (host, path) = split_mirror(source);
        let registry = settings.registries.get(host).cloned().unwrap_or_default();
        let wrong = |fault: String| Error::Settings(format!("the node's settings for {host} are wrong: {fault}"));
        let authority = if host == DOCKER_HUB { "registry-1.docker.io" } else { host };
        let api = format!("{}://{authority}/v2/", if registry.insecure { "http" } else { "https" });
        let proxy_login =
            credentials(settings.proxy.as_ref().and(settings.proxy_credentials_file.as_deref())).map_err(wrong)?;
        Ok(Self {
            settings,
            host,
            repository: path.map_or_else(|| repository.to_owned(), |path| format!("{path}/{repository}")),
            api: Url::parse(&api).map_err(|error| wrong(error.to_string()))?,
            http: http_client(settings, &registry, proxy_login.as_ref()).map_err(wrong)?,
            credentials: credentials(registry.credentials_file.as_deref()).map_err(wrong)?,
            state: Mutex::new(State { authorization: None, was_asked: false, paused_until: Instant::now() }),
            paced_until: tokio::sync::Mutex::new(Instant::now()),
        })
    }

    /// The digest that a tag names, if the registry states it for a HEAD request. Registries do not count that as a pull.
    pub(crate) async fn digest_of(&self, tag: &str) -> Result<Option<Digest>, Error> {
        self.with_attempts(|| async {
            let response = self.send(Method::HEAD, &format!("manifests/{tag}"), 0).await?;
            match response.status() {
                StatusCode::OK => Ok(stated_digest(&response)),
                StatusCode::TOO_MANY_REQUESTS => Err(self.explain(response, "manifest", tag).await),
                // A GET may succeed, or has the reason.
                _ => Ok(None),
            }
        })
        .await
    }

    /// A manifest or an index, by tag or by digest. It is checked against that digest, or the one that the registry states.
    pub(crate) async fn manifest(&self, name: &str) -> Result<Vec<u8>, Error> {
        self.with_attempts(|| async {
            let response = self.get("manifest", name, 0).await?;
            let (expected, limit) = (name.parse().ok().or(stated_digest(&response)), self.settings.limits.max_manifest_bytes);
            let bytes = self.read(response, limit).await?;
            let what = format!("{} sent a manifest that is too large", self.host);
            within(bytes.len() as u64, limit, "max_manifest_bytes", &what)?;
            expected.map_or(Ok(()), |expected| self.check_digest("manifest", &expected, &Digest::of(&bytes)))?;
            Ok(bytes)
        })
        .await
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
        self.check_digest("blob", &blob.digest, &partial.hasher.finish())?;
        Ok(partial.output)
    }

    async fn resume<W: AsyncWrite + Unpin>(
        &self,
        blob: &Descriptor,
        partial: &mut Partial<W>,
        arrived: &impl Fn(u64),
    ) -> Result<(), Error> {
        let digest = blob.digest.to_string();
        let mut response = self.get("blob", &digest, partial.received).await?;
        // A server may ignore `Range` and start again.
        let mut position = if response.status() == StatusCode::PARTIAL_CONTENT { partial.received } else { 0 };
        while let Some(piece) = response.chunk().await.map_err(|error| self.broken("broke off a download", &error))? {
            let known = (partial.received - position).min(piece.len() as u64);
            position += piece.len() as u64;
            if position > blob.size {
                let size = blob.size;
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

    /// Requests a `manifest` or a `blob`, from `offset` on.
    async fn get(&self, kind: &str, name: &str, offset: u64) -> Result<Response, Error> {
        let response = self.send(Method::GET, &format!("{kind}s/{name}"), offset).await?;
        if response.status().is_success() { Ok(response) } else { Err(self.explain(response, kind, name).await) }
    }

    /// Sends a request for a path in the repository, and once more if the registry asks for a login.
    async fn send(&self, method: Method, path: &str, offset: u64) -> Result<Response, Error> {
        // Some registries hide a private repository from a client that has not logged in.
        if self.credentials.is_some() && !self.state().was_asked {
            self.log_in(&self.execute(self.http.get(self.api.clone())).await?).await?;
            self.state().was_asked = true;
        }
        let request = || {
            let url = format!("{}{}/{path}", self.api, self.repository);
            let request = self.http.request(method.clone(), url).header(ACCEPT, MANIFEST_TYPES.join(", "));
            let range = (offset > 0).then(|| format!("bytes={offset}-"));
            let request = range.into_iter().fold(request, |request, range| request.header(RANGE, range));
            self.state().authorization.iter().fold(request, |request, value| request.header(AUTHORIZATION, value))
        };
        let response = self.execute(request()).await?;
        // The target of a redirect must not name a token service, which would get the credentials.
        let is_of_registry = response.url().origin() == self.api.origin();
        if is_of_registry && self.log_in(&response).await? { self.execute(request()).await } else { Ok(response) }
    }

    async fn execute(&self, request: RequestBuilder) -> Result<Response, Error> {
        let paused_until = self.state().paused_until;
        sleep_until(paused_until).await;
        request.send().await.map_err(|error| self.broken("cannot be reached", &error))
    }

    /// Responds to the challenge of a 401 (RFC 9110). Returns whether there is a new authorization.
    async fn log_in(&self, response: &Response) -> Result<bool, Error> {
        if response.status() != StatusCode::UNAUTHORIZED {
            return Ok(false);
        }
        let headers = response.headers().get_all(WWW_AUTHENTICATE).iter().filter_map(|value| value.to_str().ok());
        let bearer = headers.flat_map(ChallengeParser::new).flatten().find(|one| one.scheme.eq_ignore_ascii_case("bearer"));
        let parameter = |wanted: &str| {
            let found = bearer.as_ref()?.params.iter().find(|(name, _)| name.eq_ignore_ascii_case(wanted));
            found.map(|(_, value)| value.to_unescaped())
        };
        let authorization = match (parameter("realm"), &self.credentials) {
            (Some(realm), _) => format!("Bearer {}", self.token(&realm, parameter("service")).await?),
            (None, Some((user, password))) => format!("Basic {}", BASE64.encode(format!("{user}:{password}").as_bytes())),
            (None, None) => return Ok(false),
        };
        let mut authorization = HeaderValue::try_from(authorization).map_err(|_| self.fault("sent a malformed token"))?;
        authorization.set_sensitive(true);
        self.state().authorization = Some(authorization);
        Ok(true)
    }

    async fn token(&self, realm: &str, service: Option<String>) -> Result<String, Error> {
        let mut url = Url::parse(realm).map_err(|error| self.fault(&format!("named an invalid token service: {error}")))?;
        url.query_pairs_mut().append_pair("scope", &format!("repository:{}:pull", self.repository));
        if let Some(service) = service {
            url.query_pairs_mut().append_pair("service", &service);
        }
        let request = self.http.get(url);
        let request =
            self.credentials.iter().fold(request, |request, (user, password)| request.basic_auth(user, Some(password)));
        let response = self.execute(request).await?;
        let status = response.status();
        if status.is_server_error() || matches!(status, StatusCode::TOO_MANY_REQUESTS | StatusCode::REQUEST_TIMEOUT) {
            return Err(self.busy(&response, &format!("has a token service that is unavailable (status {})", status.as_u16())));
        }
        if !status.is_success() {
            return Err(self.denied(&format!("a token for {}", self.repository), &self.reason(response).await.1));
        }
        let reply: Value = serde_json::from_slice(&self.read(response, REPLY_BYTES_MAX).await?).unwrap_or_default();
        let token = ["token", "access_token"].into_iter().find_map(|name| reply[name].as_str().filter(|text| !text.is_empty()));
        token.map(str::to_owned).ok_or_else(|| self.fault("answered the request for a token without one"))
    }

    /// Reads a body until it ends or has more than `limit` bytes.
    async fn read(&self, mut response: Response, limit: u64) -> Result<Vec<u8>, Error> {
        let mut bytes = Vec::new();
        while bytes.len() as u64 <= limit
            && let Some(piece) = response.chunk().await.map_err(|error| self.broken("broke off a response", &error))?
        {
            bytes.extend_from_slice(&piece);
        }
        Ok(bytes)
    }

    /// The code and the message of the first error in a response. Without one, the message is the status.
    async fn reason(&self, response: Response) -> (String, String) {
        let status = format!("status {}", response.status().as_u16());
        let body = self.read(response, REPLY_BYTES_MAX).await.unwrap_or_default();
        let body: Value = serde_json::from_slice(&body).unwrap_or_default();
        let field = |name: &str| body["errors"][0][name].as_str().filter(|text| !text.is_empty()).map(printable);
        (field("code").unwrap_or_default(), field("message").unwrap_or(status))
    }

    /// The error for a response that is no success. It has no URL, because that may be signed.
    async fn explain(&self, response: Response, kind: &str, name: &str) -> Error {
        let (status, what) = (response.status().as_u16(), format!("{kind} {name} of {}", self.repository));
        match status {
            407 => return self.fault("cannot be reached: the proxy wants other credentials (`proxy_credentials_file`)"),
            429 => {
                return self
                    .busy(&response, &format!("limits the requests of this node, and withholds the {what} (status 429)"));
            }
            500.. => return self.busy(&response, &format!("failed to send the {what} (status {status})")),
            _ => {}
        }
        let (code, said) = self.reason(response).await;
        match (status, code.as_str()) {
            (401 | 403, _) | (_, "UNAUTHORIZED" | "DENIED") => self.denied(&format!("the {what}"), &said),
            (404, _) | (_, "NAME_UNKNOWN" | "MANIFEST_UNKNOWN" | "BLOB_UNKNOWN") => {
                Error::NotFound(format!("{} has no {what} ({said})", self.host))
            }
            _ => self.fault(&format!("failed to send the {what} ({said})")),
        }
    }

    fn denied(&self, what: &str, said: &str) -> Error {
        let advice = match (&self.credentials, &self.settings.pull_secret) {
            (None, _) => "the node has no credentials".to_owned(),
            (_, None) => "check the node's credentials".to_owned(),
            (_, Some(secret)) => format!("check the credentials in the secret {secret}"),
        };
        Error::Denied(format!("{} refuses {what} ({said}); the name may be wrong, or else {advice} for it", self.host))
    }

    /// A failure after which the server may ask for a pause. It is final if that is too long.
    fn busy(&self, response: &Response, text: &str) -> Error {
        let default = (response.status() == StatusCode::TOO_MANY_REQUESTS).then_some(RATE_LIMIT_PAUSE);
        let pause = retry_after(response).or(default).unwrap_or_default();
        if pause > RETRY_AFTER_MAX {
            return Error::Denied(format!("{} {text}; it asks to try again in {} s", self.host, pause.as_secs()));
        }
        let mut state = self.state();
        state.paused_until = state.paused_until.max(Instant::now() + pause);
        self.fault(text)
    }

    /// A failure of the connection.
    fn broken(&self, what: &str, error: &reqwest::Error) -> Error {
        let (cause, seconds) = (root_cause(error), self.settings.limits.idle_timeout_seconds);
        if cause == "operation timed out" {
            return self.fault(&format!("sent nothing for {seconds} s (`idle_timeout_seconds`)"));
        }
        if cause.contains("scheme is not allowed") {
            return self.fault("named a URL without HTTPS");
        }
        let hint = match &self.settings.proxy {
            _ if cause.contains("InvalidContentType") => "; if it has no TLS, set `insecure` for it".to_owned(),
            Some(proxy) if error.is_connect() => format!("; the node's proxy is {proxy}"),
            _ => String::new(),
        };
        self.fault(&format!("{what}: {cause}{hint}"))
    }

    async fn pace(&self, bytes: usize) {
        if let Some(rate) = self.settings.max_bytes_per_second {
            let mut until = self.paced_until.lock().await;
            *until = (*until).max(Instant::now() - BURST) + Duration::from_secs_f64(bytes as f64 / rate as f64);
            sleep_until(*until).await;
        }
    }

    async fn with_attempts<T, F: Future<Output = Result<T, Error>>>(&self, attempt: impl Fn() -> F) -> Result<T, Error> {
        let mut failures = 0;
        loop {
            match attempt().await {
                Err(error) => self.pause_or_fail(error, &mut failures).await?,
                result => return result,
            }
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

    fn check_digest(&self, kind: &str, expected: &Digest, actual: &Digest) -> Result<(), Error> {
        let wrong = || format!("{} sent a {kind} with the wrong digest: {actual} instead of {expected}", self.host);
        if actual == expected { Ok(()) } else { Err(Error::Corrupt(wrong())) }
    }

    fn fault(&self, text: &str) -> Error {
        Error::Registry(format!("{} {text}", self.host))
    }

    fn state(&self) -> std::sync::MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }
}

fn stated_digest(response: &Response) -> Option<Digest> {
    response.headers().get("docker-content-digest")?.to_str().ok()?.parse().ok()
}

/// The header has seconds or a date (RFC 9110).
fn retry_after(response: &Response) -> Option<Duration> {
    let text = response.headers().get(RETRY_AFTER)?.to_str().ok()?.trim();
    let until = || Some(httpdate::parse_http_date(text).ok()?.duration_since(SystemTime::now()).unwrap_or_default());
    text.parse().ok().map(Duration::from_secs).or_else(until)
}
