//! Browser sessions. The session cookie contains an API token, so every master accepts it, it expires with the token, and no session state is
//! replicated.
//!
//! Browsers send cookies to every port of a host, even to a port that a task listens on. So the token in the cookie is encrypted, and only
//! the page has the key. It sends the key with each request, in [`KEY_HEADER`] or, where it cannot set headers, in [`KEY_PARAMETER`].
//!
//! ```text
//! POST session {token} ──────────────────────────────▶ authenticate ─▶ cookie, key
//!
//! drover ui: POST session/links {token} ─▶ the leader keeps link and token in memory, for two minutes
//! POST session {link} ─▶ leader: POST session/links/redeem {link} ─▶ token ─▶ as above
//! ```
//! Browsers add the cookie to requests of any page, so [`SiteCheck`] is stricter with it than with other tokens.

use super::site::SiteCheck;
use crate::clock;
use crate::http::api::Api;
use crate::http::body;
use crate::http::caller::{AuthMethod, Caller};
use crate::http::dialect::Dialect;
use crate::http::problem::ProblemResponse;
use crate::http::rejection::Rejection;
use crate::http::request::{Origin, parameters};
use crate::http::response::{empty, json};
use data_encoding::HEXLOWER;
use drover_api::drover::{ApiVersion, LinkRequest, LinkToken, LinkUse, SessionLink, SignIn, SignedIn, ValidationError};
use drover_api::routes::{Call, Drover, Id, Mesos, Open, RedeemLink};
use drover_core::model::cluster::principal::Grant;
use drover_pki::{API_TOKEN_PREFIX, random_hex, sha256_hex};
use drover_transport::client::Body;
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::header::{
    AUTHORIZATION, CACHE_CONTROL, COOKIE, HeaderMap, HeaderName, HeaderValue, ORIGIN, SET_COOKIE, WWW_AUTHENTICATE,
};
use hyper::{Request, Response, StatusCode};
use itertools::Itertools;
use std::sync::Arc;
use tracing::{Span, info};
use uuid::Uuid;

/// The header with the key of the session.
const KEY_HEADER: HeaderName = HeaderName::from_static("drover-session-key");

/// The same as a query parameter: an `EventSource` cannot set headers.
const KEY_PARAMETER: &str = "session-key";

/// Maximum body of a sign-in request, in bytes.
const SIGN_IN_BYTES_MAX: usize = 4096;

/// Browsers accept a cookie with this prefix only over TLS, and only from the host itself. So no other page can set one.
const TLS_PREFIX: &str = "__Host-";

/// Signs in or out. Each master does this itself, without authentication.
pub(in crate::http) async fn serve(api: &Arc<Api>, route: Open, request: Request<Incoming>, origin: &Origin) -> Response<Body> {
    let (head, body) = request.into_parts();
    let site = SiteCheck { config: &api.config, uri: &head.uri, headers: &head.headers };
    let rejection = match (site.check_browser(), route) {
        (Ok(()), Open::SignIn) => {
            let is_tls = origin.is_tls() || is_https(&head.headers);
            return sign_in(api, body, is_tls).await.unwrap_or_else(|error| error);
        }
        (Ok(()), Open::SignOut) => {
            let mut response = empty(StatusCode::NO_CONTENT);
            remove_cookie(api.cluster, response.headers_mut());
            return response;
        }
        (Ok(()), _) => Rejection::MethodNotAllowed("POST, DELETE".to_owned()),
        (Err(rejection), _) => rejection,
    };
    body::discard_rest(&head.headers, body);
    rejection.into_response(Dialect::Drover)
}

/// Whether the browser loaded the page over TLS, which a proxy in front of this master may terminate.
fn is_https(headers: &HeaderMap) -> bool {
    headers.get(ORIGIN).is_some_and(|origin| origin.as_bytes().starts_with(b"https://"))
}

async fn sign_in(api: &Arc<Api>, body: Incoming, is_tls: bool) -> Result<Response<Body>, Response<Body>> {
    let read = tokio::time::timeout(api.config.limits.head_timeout, Limited::new(body, SIGN_IN_BYTES_MAX).collect()).await;
    let Ok(Ok(body)) = read else {
        let message =
            format!("the body must arrive within [master.limits] head_timeout, and have at most {SIGN_IN_BYTES_MAX} bytes");
        return Err(ProblemResponse::bad_request(message).into());
    };
    let token = match serde_json::from_slice(&body.to_bytes()) {
        Ok(SignIn::Token(token)) => token,
        Ok(SignIn::Link(link)) => redeem(api, link).await?,
        Err(_) => {
            let message = "must have one member, `token` or `link`, with a text".to_owned();
            return Err(ProblemResponse::invalid(vec![ValidationError { path: "/".to_owned(), message }]).into());
        }
    };
    let caller = api.authenticate(&sha256_hex(token.as_bytes())).await.map_err(|rejection| match rejection {
        Rejection::Unauthenticated(reason) => {
            ProblemResponse::unauthenticated(reason).remedy("drover access list   # on a master: which tokens there are").into()
        }
        rejection => rejection.into_response(Dialect::Drover),
    })?;
    Span::current().record("principal", caller.name.as_str());
    info!("{} has signed in to the page", caller.name);
    let (encrypted, key) = encrypt(&token);
    let mut response = json(StatusCode::OK, &SignedIn { who: caller.who_am_i(), key });
    response.headers_mut().insert(SET_COOKIE, cookie(api.cluster, &encrypted, is_tls));
    response.headers_mut().insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    Ok(response)
}

/// Gets the token of a link from the leader.
async fn redeem(api: &Arc<Api>, link: String) -> Result<String, Response<Body>> {
    let Ok(_permit) = api.token_lookups.try_acquire() else {
        return Err(Rejection::TooManyLookups.into_response(Dialect::Drover));
    };
    // The link itself is the credential.
    let caller = Caller { name: String::new(), grant: Grant::Viewer, auth_method: AuthMethod::Anonymous };
    let (head, ()) = Request::post(RedeemLink::at().as_str()).body(()).expect("a constant path makes a request").into_parts();
    let body = drover_core::model::json::to_vec(&LinkUse { link: link.clone() });
    let Some(response) =
        api.forwarder.forward(&caller, RedeemLink::ID.route(), &head, &body.into(), Dialect::Drover, false).await
    else {
        // This master leads.
        return Ok(api.sign_in_links.redeem(&link, clock::now())?);
    };
    if response.status() != StatusCode::OK {
        return Err(response);
    }
    let body = response.into_body().collect().await.map(|body| body.to_bytes()).unwrap_or_default();
    let decoded: Result<LinkToken, _> = serde_json::from_slice(&body);
    Ok(decoded
        .map_err(|_| {
            ProblemResponse::no_leader("the leader's response was incomplete").remedy("drover ui   # for another link")
        })?
        .token)
}

/// `POST /session/links`, on the leader: creates a link that signs in with a token.
pub(in crate::http) fn create_link(api: &Api, caller: &Caller, request: LinkRequest) -> Result<SessionLink, ProblemResponse> {
    let Some(holder) = api.find_caller(&sha256_hex(request.token.as_bytes())) else {
        return Err(ProblemResponse::invalid(vec![ValidationError {
            path: "/token".to_owned(),
            message: "is unknown or has expired".to_owned(),
        }]));
    };
    let (secret, expires_at) = api.sign_in_links.create(request.token, clock::now());
    info!("{} has a link that signs in to the page as {}", caller.name, holder.name);
    let address = api.page_address().unwrap_or_default();
    Ok(SessionLink { api_version: ApiVersion, link: format!("{address}/ui/#link={secret}"), expires_at: expires_at.into() })
}

/// `POST /session/links/redeem`, on the leader.
pub(in crate::http) fn redeem_link(api: &Api, request: &LinkUse) -> Result<LinkToken, ProblemResponse> {
    Ok(LinkToken { api_version: ApiVersion, token: api.sign_in_links.redeem(&request.link, clock::now())? })
}

/// The token in the session cookie of a request.
pub(super) fn token_of<B>(cluster: Uuid, request: &Request<B>, origin: &Origin) -> Option<String> {
    let in_query = parameters(request.uri()).find(|(name, _)| name == KEY_PARAMETER).map(|(_, key)| key);
    let in_header = request.headers().get(KEY_HEADER).and_then(|key| key.to_str().ok());
    let key = in_header.filter(|key| !key.is_empty()).or(in_query.as_deref())?;
    // There can be several: a page on another port of this host can set a cookie of the same name.
    let tokens = cookies_of(cluster, request.headers(), origin).into_iter().filter_map(|cookie| decrypt(&cookie, key));
    tokens.into_iter().find(|token| token.starts_with(API_TOKEN_PREFIX))
}

/// Encrypts a token with a new random key of the same length (a one-time pad). Returns both in hexadecimal digits.
fn encrypt(token: &str) -> (String, String) {
    let key = random_hex(token.len());
    let encrypted = xor(token.as_bytes(), &HEXLOWER.decode(key.as_bytes()).expect("random_hex returns hexadecimal digits"));
    (HEXLOWER.encode(&encrypted), key)
}

/// Reverses [`encrypt`]. `None` if the arguments are malformed.
fn decrypt(encrypted: &str, key: &str) -> Option<String> {
    let (encrypted, key) = (HEXLOWER.decode(encrypted.as_bytes()).ok()?, HEXLOWER.decode(key.as_bytes()).ok()?);
    (encrypted.len() == key.len()).then(|| String::from_utf8(xor(&encrypted, &key)).ok())?
}

fn xor(text: &[u8], key: &[u8]) -> Vec<u8> {
    text.iter().zip(key).map(|(text, key)| text ^ key).collect_vec()
}

/// The contents of all cookies that may be session cookies.
fn cookies_of(cluster: Uuid, headers: &HeaderMap, origin: &Origin) -> Vec<String> {
    let (name, secure_name) = (cookie_name(cluster, false), cookie_name(cluster, true));
    let cookies =
        headers.get_all(COOKIE).iter().filter_map(|cookies| cookies.to_str().ok()).flat_map(|cookies| cookies.split(';'));
    let cookies: Vec<(&str, &str)> = cookies.filter_map(|cookie| cookie.trim().split_once('=')).collect_vec();
    let named =
        |name: &str| cookies.iter().filter(|(known, _)| *known == name).map(|(_, content)| (*content).to_owned()).collect_vec();
    let secure: Vec<String> = named(&secure_name);
    // An attacker on the network, or a page on another port of this host, can set a cookie without the prefix.
    if origin.is_tls() { secure } else { [secure, named(&name)].concat() }
}

/// The name contains the cluster, because browsers share cookies between all ports of a host.
fn cookie_name(cluster: Uuid, is_tls: bool) -> String {
    let prefix = if is_tls { TLS_PREFIX } else { "" };
    format!("{prefix}drover-{:.8}", cluster.simple().to_string())
}

/// The value of `Set-Cookie`. Without content it removes the cookie.
fn cookie(cluster: Uuid, content: &str, is_tls: bool) -> HeaderValue {
    let name = cookie_name(cluster, is_tls);
    let secure = if is_tls { "; Secure" } else { "" };
    let lifetime = if content.is_empty() { "; Max-Age=0" } else { "" };
    let text = format!("{name}={content}; Path=/; HttpOnly; SameSite=Strict{secure}{lifetime}");
    let mut value = HeaderValue::try_from(text).expect("hexadecimal digits are valid in headers");
    value.set_sensitive(true);
    value
}

/// Removes both cookies: behind a proxy, this master does not know which one the browser has.
fn remove_cookie(cluster: Uuid, headers: &mut HeaderMap) {
    for is_tls in [false, true] {
        headers.append(SET_COOKIE, cookie(cluster, "", is_tls));
    }
}

/// Adapts a 401 response to its client. Browsers show a password dialogue for the challenge `Basic`, but the page has its own. And a cookie with an
/// expired token is removed: without one, the caller may still have access as `anonymous`.
pub(in crate::http) fn adapt_unauthorized<B>(
    api: &Api,
    request: &Request<B>,
    route: Option<Id>,
    origin: &Origin,
    response: &mut Response<Body>,
) {
    let headers = request.headers();
    let has_session = !headers.contains_key(AUTHORIZATION) && token_of(api.cluster, request, origin).is_some();
    let is_script = headers.get("sec-fetch-mode").is_some_and(|mode| mode != "navigate");
    // The page first requests `whoami`. Browsers send `sec-fetch-mode` only over TLS and to localhost.
    if has_session || is_script || headers.contains_key(KEY_HEADER) || route == Some(Id::Drover(Drover::WhoAmI)) {
        response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer realm=\"drover\""));
    } else if route == Some(Id::Mesos(Mesos::Scheduler)) {
        response.headers_mut().insert(WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"mesos-master-scheduler\""));
    }
    if has_session {
        remove_cookie(api.cluster, response.headers_mut());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_needs_both_the_cookie_and_the_key() {
        let token = drover_pki::api_token();
        let ((encrypted, key), (_, other)) = (encrypt(&token), encrypt(&token));
        assert_eq!(decrypt(&encrypted, &key).as_deref(), Some(token.as_str()));
        assert_ne!(decrypt(&encrypted, &other).as_deref(), Some(token.as_str()));
        for (encrypted, key) in [(encrypted.as_str(), &key[2..]), (&token, &key), ("", &key), (&encrypted, "ä")] {
            assert_eq!(decrypt(encrypted, key), None, "{encrypted} {key}");
        }
    }

    #[test]
    fn a_cookie_is_ignored_if_another_site_can_have_set_it() {
        let cluster = Uuid::from_u128(0x1234_5678_9abc_def0 << 64);
        let plain = Origin::Client { is_tls: false };
        let tls = Origin::Client { is_tls: true };
        for (cookies, over_plain, over_tls) in [
            (&["drover-12345678=a"][..], Some("a"), None),
            (&["__Host-drover-12345678=b"], Some("b"), Some("b")),
            (&["x=1; drover-12345678=a; __Host-drover-12345678=b"], Some("b"), Some("b")),
            // HTTP/2 sends them one by one.
            (&["x=1", "__Host-drover-12345678=b"], Some("b"), Some("b")),
            (&["drover-87654321=a", "drover=a", "drover-12345678", "=a"], None, None),
        ] {
            let headers = cookies.iter().map(|cookie| (COOKIE, HeaderValue::from_static(cookie))).collect::<Vec<_>>();
            let mut map = HeaderMap::new();
            for (name, value) in headers {
                map.append(name, value);
            }
            assert_eq!(cookies_of(cluster, &map, &plain).first().map(String::as_str), over_plain, "{cookies:?}");
            assert_eq!(cookies_of(cluster, &map, &tls).first().map(String::as_str), over_tls, "{cookies:?}");
        }
        assert_eq!(cookie(cluster, "t", true), "__Host-drover-12345678=t; Path=/; HttpOnly; SameSite=Strict; Secure");
        assert_eq!(cookie(cluster, "", false), "drover-12345678=; Path=/; HttpOnly; SameSite=Strict; Max-Age=0");
    }
}
