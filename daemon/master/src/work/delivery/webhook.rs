//! Requests to webhooks and watchdogs. A request follows no redirect, and its time and the size of its response are bounded.

use super::mask::Mask;
use super::outcome::{Failure, FailureKind, Outcome, RESPONSE_BYTES_MAX, root_cause};
use super::text;
use data_encoding::BASE64;
use drover_api::drover::Notification;
use drover_core::model::cluster::notice::Cause;
use drover_core::model::cluster::notifier::Format;
use reqwest::header::{CONTENT_TYPE, RETRY_AFTER};
use reqwest::{Certificate, Client, ClientBuilder, RequestBuilder, StatusCode, Url, redirect};
use rustls_pki_types::CertificateDer;
use std::time::{Duration, SystemTime};
use tokio::sync::Mutex;
use tokio::time::Instant;

/// How long a request may take, from the name lookup to the last byte that is read.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The body of a response is read until it has this many bytes.
const BODY_BYTES_MAX: usize = 8 << 10;

/// The longest pause that a receiver can ask for.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3600);

/// After this time the certificate authorities of the machine are read again.
const CLIENT_AGE_MAX: Duration = Duration::from_secs(10);

/// A part of a URL with at least this many bytes may be a token.
const TOKEN_BYTES_MIN: usize = 8;

/// Sends the requests of this master.
#[derive(Default)]
pub(super) struct Webhooks {
    client: Mutex<Option<(Instant, Client)>>,
}

impl Webhooks {
    /// Posts a message.
    pub(super) async fn post(&self, url: &Url, format: Format, message: &Notification) -> Outcome {
        let request = self.client().await?.post(url.clone()).header("Idempotency-Key", header_text(&message.id));
        let request = match format {
            Format::Json => request.header(CONTENT_TYPE, "application/json").body(drover_core::model::json::to_vec(message)),
            Format::Slack => request.header(CONTENT_TYPE, "application/json").body(chat_body(url, &message.text).to_string()),
            Format::Ntfy => {
                let has_problem = message.dropped > 0 || message.notices.iter().any(|notice| notice.problem);
                request
                    .header(CONTENT_TYPE, "text/plain; charset=utf-8")
                    .header("Title", header_text(&text::subject(message)))
                    .header("Priority", if has_problem { "high" } else { "default" })
                    .header("Tags", if has_problem { "warning" } else { "white_check_mark" })
                    .body(text::for_ntfy(message))
            }
        };
        send(request, url).await
    }

    /// Reports the start, the success or the failure of a run to a watchdog, in the form of healthchecks.io.
    pub(super) async fn ping(&self, url: &Url, cause: Cause) -> Outcome {
        send(self.client().await?.get(ping_url(url, cause)), url).await
    }

    async fn client(&self) -> Result<Client, Failure> {
        let mut cached = self.client.lock().await;
        if let Some((_, client)) = cached.as_ref().filter(|(made_at, _)| made_at.elapsed() < CLIENT_AGE_MAX) {
            return Ok(client.clone());
        }
        let client = tokio::task::spawn_blocking(|| client_builder().build())
            .await
            .map_err(|error| Failure::temporary(error.to_string()))?;
        let client = client.map_err(|error| Failure::temporary(format!("no HTTP client: {}", root_cause(&error))))?;
        Ok(cached.insert((Instant::now(), client)).1.clone())
    }
}

/// Parses a URL, which may be the value of a secret. The error does not repeat it.
pub(super) fn parse_url(text: &str) -> Result<Url, Failure> {
    let url =
        Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https") && !text.contains(char::is_whitespace));
    url.ok_or_else(|| Failure::temporary("the URL must begin with https:// or http://, and have a host and no spaces"))
}

/// For a client that trusts the authorities of the machine. Reads their files.
pub(crate) fn client_builder() -> ClientBuilder {
    let is_usable = |certificate: &CertificateDer<'_>| rustls::RootCertStore::empty().add(certificate.clone()).is_ok();
    let authorities = rustls_native_certs::load_native_certs().certs.into_iter().filter(is_usable);
    Client::builder()
        .tls_certs_only(authorities.filter_map(|certificate| Certificate::from_der(&certificate).ok()))
        .redirect(redirect::Policy::none())
        .timeout(TIMEOUT)
        .pool_max_idle_per_host(0)
        .user_agent(concat!("drover/", env!("CARGO_PKG_VERSION")))
}

async fn send(request: RequestBuilder, url: &Url) -> Outcome {
    let mask = mask_of(url);
    let mut response = request.send().await.map_err(|error| match error.is_timeout() {
        true => Failure::timeout(TIMEOUT),
        false => Failure::temporary(mask.line(&root_cause(&error.without_url()), RESPONSE_BYTES_MAX)),
    })?;
    let status = response.status();
    let pause = response
        .headers()
        .get(RETRY_AFTER)
        .and_then(|value| retry_after(value.to_str().ok()?, SystemTime::now(), RETRY_AFTER_MAX));
    // The status decides, so an incomplete body is no error.
    let mut body = Vec::new();
    while body.len() < BODY_BYTES_MAX
        && let Ok(Some(chunk)) = response.chunk().await
    {
        body.extend_from_slice(&chunk);
    }
    let body = match status.is_redirection() {
        true => "drover follows no redirect; use the final URL".to_owned(),
        false => mask.line(String::from_utf8_lossy(&body).trim(), RESPONSE_BYTES_MAX),
    };
    let message = if body.is_empty() { status.to_string() } else { format!("{status}: {body}") };
    let kind = match status {
        _ if status.is_success() => return Ok(message),
        StatusCode::PAYLOAD_TOO_LARGE => FailureKind::TooLarge,
        StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => {
            FailureKind::Temporary(pause.unwrap_or_default())
        }
        _ if let Some(pause) = pause => FailureKind::Temporary(pause),
        _ if status.is_server_error() => FailureKind::ServerError,
        _ if matches!(status.as_u16(), 300..=399 | 401 | 404 | 405 | 407 | 410) => FailureKind::WrongAddress,
        _ => FailureKind::Rejected,
    };
    Err(Failure { message, kind })
}

/// Slack would fetch the links of a log. Google Chat rejects the fields that prevent that.
fn chat_body(url: &Url, text: &str) -> serde_json::Value {
    match url.host_str() {
        Some("hooks.slack.com" | "hooks.slack-gov.com") => {
            serde_json::json!({ "text": text, "unfurl_links": false, "unfurl_media": false })
        }
        _ => serde_json::json!({ "text": text }),
    }
}

/// Servers repeat the path in their errors, and those of TLS name the host.
fn mask_of(url: &Url) -> Mask {
    let mut mask = Mask::default();
    for part in [url.host_str(), Some(url.username()), url.password(), Some(url.path()), url.query()].into_iter().flatten() {
        for part in [part, &*percent_encoding::percent_decode_str(part).decode_utf8_lossy()] {
            mask.add(part);
            part.split(['/', '&', '=']).filter(|token| token.len() >= TOKEN_BYTES_MIN).for_each(|token| mask.add(token));
        }
    }
    mask
}

fn ping_url(url: &Url, cause: Cause) -> Url {
    let segment = match cause {
        Cause::Started => Some("start"),
        Cause::Failed => Some("fail"),
        _ => None,
    };
    let mut url = url.clone();
    if let Some(segment) = segment {
        let path = format!("{}/{segment}", url.path().trim_end_matches('/'));
        url.set_path(&path);
    }
    url
}

/// The header has seconds or a date (RFC 9110).
pub(crate) fn retry_after(text: &str, now: SystemTime, max: Duration) -> Option<Duration> {
    let until = || httpdate::parse_http_date(text).ok()?.duration_since(now).ok();
    text.parse().ok().map(Duration::from_secs).or_else(until).map(|pause| pause.min(max))
}

/// A text as it is if a header can have it, otherwise encoded as in RFC 2047, which ntfy reads.
fn header_text(text: &str) -> String {
    let is_plain = text.bytes().all(|byte| (b' '..=b'~').contains(&byte)) && !text.contains("=?");
    if is_plain { text.to_owned() } else { format!("=?UTF-8?B?{}?=", BASE64.encode(text.as_bytes())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ping_extends_the_path_and_keeps_the_query() {
        let url = parse_url("https://watchdog.example/key/backup/?create=1").unwrap();
        let urls = [Cause::Started, Cause::Succeeded, Cause::Failed].map(|cause| ping_url(&url, cause).to_string());
        assert_eq!(urls, ["start", "", "fail"].map(|end| format!("https://watchdog.example/key/backup/{end}?create=1")));
    }

    #[test]
    fn a_pause_is_seconds_or_a_date_and_has_a_limit() {
        let texts = ["7", "Thu, 01 Jan 1970 00:02:00 GMT", "999999999", "soon"];
        let pauses = texts.map(|text| retry_after(text, SystemTime::UNIX_EPOCH, RETRY_AFTER_MAX).map(|pause| pause.as_secs()));
        assert_eq!(pauses, [Some(7), Some(120), Some(3600), None]);
    }

    #[test]
    fn a_header_has_only_printable_ascii() {
        assert_eq!(["a \"b\"", "ä\r\n"].map(header_text), ["a \"b\"", "=?UTF-8?B?w6QNCg==?="]);
    }

    #[test]
    fn only_slack_gets_more_than_the_text() {
        let body = |url| chat_body(&parse_url(url).unwrap(), "a");
        assert_eq!(body("https://hooks.slack.com/services/x")["unfurl_links"], false);
        assert_eq!(body("https://chat.example.org/x"), serde_json::json!({ "text": "a" }));
    }
}
