//! Against a scripted authority on the loopback address, for the responses that Pebble does not give in the scenario.

use super::*;
use drover_transport::client::full;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::json;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::{Arc, Mutex};
use tokio::net::TcpListener;

/// The path that is requested next, and the status, `Retry-After` and the body of the response. `@` is the server's URL.
type Step = (&'static str, u16, &'static str, String);

fn problem(kind: &str) -> String {
    json!({ "type": format!("urn:ietf:params:acme:error:{kind}"), "detail": "why" }).to_string()
}

fn order(status: &str) -> String {
    json!({ "status": status, "authorizations": ["@/authz"], "finalize": "@/finalize", "certificate": "@/chain" }).to_string()
}

fn authorization(status: &str, error: serde_json::Value) -> String {
    let challenges = json!([{ "type": "http-01", "url": "@/challenge", "status": status, "error": error }]);
    json!({ "identifier": { "type": "dns", "value": "shop.test" }, "status": "pending", "challenges": challenges }).to_string()
}

fn leaf() -> Leaf {
    Leaf::of(drover_pki::Authority::generate(uuid::Uuid::nil()).unwrap().certificate_pem()).unwrap()
}

async fn authority(steps: Vec<Step>) -> Authority {
    Authority::register(&serve(steps).await).await.unwrap().0
}

async fn serve(steps: Vec<Step>) -> AcmeSettings {
    drover_pki::install_crypto_provider();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let settings = AcmeSettings::new("ops@example.org", &format!("{url}/dir"));
    let steps = Arc::new(Mutex::new(VecDeque::from(steps)));
    let service = service_fn(move |request: Request<Incoming>| {
        let directory = json!({ "newNonce": "@/new", "newAccount": "@/new", "newOrder": "@/order", "renewalInfo": "@/advice", "revokeCert": "@/revoke" });
        let (start, status, pause, body) = match request.uri().path() {
            "/dir" | "/new" => ("/", 200, "", directory.to_string()),
            _ => steps.lock().unwrap().pop_front().unwrap(),
        };
        assert!(request.uri().path().starts_with(start), "{} in place of {start}", request.uri());
        let response = Response::builder().status(status).header("Replay-Nonce", "1").header("Location", format!("{url}/it"));
        std::future::ready(Ok::<_, Infallible>(
            response.header(RETRY_AFTER, pause).body(full(body.replace('@', &url))).unwrap(),
        ))
    });
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let connection = hyper::server::conn::http1::Builder::new().serve_connection(TokioIo::new(stream), service.clone());
            let _closed_early = connection.await;
        }
    });
    settings
}

#[tokio::test]
async fn each_failure_has_its_consequence() {
    let pause = |seconds| FailureKind::Outage(Some(Millis::from_secs(seconds)));
    let cases = [
        (429, "120", problem("rateLimited"), pause(120), "why (rateLimited)"),
        (429, "", problem("rateLimited"), pause(3600), "why (rateLimited)"),
        (503, "18446744073709551615", "<html>".to_owned(), pause(7 * 86_400), "503"),
        (500, "", problem("serverInternal"), FailureKind::Outage(None), "serverInternal"),
        (200, "", "<html>".to_owned(), FailureKind::Outage(None), "not that of an ACME authority"),
        (200, "", " ".repeat(RESPONSE_BYTES_MAX + 1), FailureKind::Outage(None), "more than"),
        (400, "", problem("rejectedIdentifier"), FailureKind::Rejected, "rejectedIdentifier"),
        (400, "", problem("accountDoesNotExist"), FailureKind::NoAccount, "accountDoesNotExist"),
    ];
    let authority = authority(cases.iter().map(|case| ("/order", case.0, case.1, case.2.clone())).collect()).await;
    for (.., kind, text) in cases {
        let failure = authority.place("shop.test", None).await.unwrap_err();
        assert!(failure.kind == kind && failure.message.contains(text), "{failure:?}");
    }
}

#[tokio::test]
async fn an_order_is_continued_without_repeating_a_step() {
    let steps = [
        ("/it", order("valid")),
        ("/chain", "chain".to_owned()),
        ("/it", order("pending")),
        ("/authz", authorization("processing", json!(null))),
        ("/it", order("invalid")),
        ("/authz", authorization("invalid", json!({ "type": "urn:ietf:params:acme:error:dns", "detail": "no address" }))),
    ];
    let authority = authority(steps.into_iter().map(|(path, body)| (path, 200, "", body)).collect()).await;
    let (url, _) = authority.identity();
    assert_eq!(authority.complete(&url, b"").await.as_deref(), Ok("chain"));
    let message = "the authority reports: no address (dns)".to_owned();
    assert_eq!(authority.complete(&url, b"").await, Err(Failure { kind: FailureKind::Challenge, message }));
}

#[tokio::test]
async fn advice_is_read_and_a_renewal_does_without_a_predecessor_that_is_rejected() {
    let window = json!({ "suggestedWindow": { "start": "1970-01-01T00:00:01Z", "end": "1970-01-01T00:00:02Z" } });
    let steps = vec![
        ("/advice/", 200, "21600", window.to_string()),
        ("/order", 409, "", problem("alreadyReplaced")),
        ("/order", 201, "", order("pending")),
        ("/order", 500, "", problem("serverInternal")),
        ("/order", 201, "", order("pending")),
        ("/order", 429, "120", problem("rateLimited")),
    ];
    let authority = authority(steps).await;
    let advice = authority.advice(&leaf()).await.unwrap().unwrap();
    assert_eq!((advice.start, advice.end, advice.holds.as_secs().div_ceil(600)), (Timestamp(1000), Timestamp(2000), 36));
    for _ in [409, 500] {
        assert!(authority.place("shop.test", Some(&leaf())).await.unwrap().ends_with("/it"));
    }
    let limited = authority.place("shop.test", Some(&leaf())).await.unwrap_err();
    assert_eq!(limited.kind, FailureKind::Outage(Some(Millis::from_secs(120))), "no second order follows");
}

#[tokio::test]
async fn a_challenge_that_stays_pending_is_started_once_and_its_error_is_reported() {
    let started = json!({ "type": "http-01", "url": "@/challenge", "status": "pending" }).to_string();
    for (status, body) in [(200, started), (409, problem("conflict"))] {
        let steps = vec![
            ("/it", 200, "", order("pending")),
            ("/authz", 200, "", authorization("pending", json!(null))),
            ("/challenge", status, "", body),
            ("/it", 200, "", order("pending")),
            ("/it", 200, "", order("invalid")),
            ("/authz", 200, "", authorization("invalid", json!({ "type": "dns", "detail": "no address" }))),
        ];
        let authority = authority(steps).await;
        let failure = Failure { kind: FailureKind::Challenge, message: "the authority reports: no address (dns)".to_owned() };
        assert_eq!(authority.complete(&authority.identity().0, b"").await, Err(failure));
    }
}

#[tokio::test]
async fn a_revocation_can_be_repeated() {
    let steps = ["badNonce", "alreadyRevoked", "unauthorized"].map(|kind| ("/revoke", 400, "", problem(kind)));
    let (settings, key) = (serve(steps.into()).await, drover_pki::host_certificate::generate_key());
    let any = drover_pki::Authority::generate(uuid::Uuid::nil()).unwrap();
    for expect in [Ok(()), Err(Failure::rejected("the authority reports: why (unauthorized)"))] {
        assert_eq!(revoke(&settings, any.certificate_pem(), key.as_bytes()).await, expect);
    }
}
