use super::standalone::ledger;
pub(super) use super::standalone::{facts, spec};
use super::*;
use drover_core::model::tasks::health::{AddressKind, HttpRequest, Response, Verdict};
use drover_core::model::time::Millis;
use std::net::Ipv4Addr;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::ring;
use tokio_rustls::rustls::pki_types::PrivatePkcs8KeyDer;

pub(super) fn request(probe: Probe, timeout: u64) -> ProbeRequest {
    ProbeRequest { task: TaskId::new("web.1"), check: 0, probe, timeout: Millis(timeout), body_bytes: 0 }
}

fn at(address: SocketAddr) -> Endpoint {
    Endpoint { port: PortRef::Number(address.port()), address: AddressKind::Loopback }
}

fn http(address: SocketAddr, is_tls: bool) -> HttpRequest {
    HttpRequest { is_tls, path: Some("/health?full=1".into()), endpoint: at(address) }
}

async fn get(address: SocketAddr, body_bytes: usize, timeout: u64) -> ProbeResult {
    let deadline = Instant::now() + Duration::from_millis(timeout);
    HttpClient::new().get(&http(address, false), address, body_bytes, deadline).await
}

fn response(status: u16, content_type: Option<&str>, body: &str) -> ProbeResult {
    ProbeResult::Response(Response { status, content_type: content_type.map(str::to_owned), body: body.to_owned() })
}

/// Sends a response and waits until the client closes the connection. Returns the request, and how many bytes were
/// sent.
async fn respond(mut stream: impl AsyncRead + AsyncWrite + Unpin, text: &[u8]) -> (String, usize) {
    let mut request = Vec::new();
    while !request.ends_with(b"\r\n\r\n") {
        request.push(stream.read_u8().await.unwrap());
    }
    let mut sent = 0;
    while let Ok(written @ 1..) = stream.write(&text[sent..]).await {
        sent += written;
    }
    let _ = stream.flush().await;
    while stream.read_u8().await.is_ok() {}
    (String::from_utf8(request).unwrap(), sent)
}

async fn serve(text: impl Into<Vec<u8>>) -> (SocketAddr, JoinHandle<(String, usize)>) {
    let (text, listener) = (text.into(), TcpListener::bind("127.0.0.1:0").await.unwrap());
    let address = listener.local_addr().unwrap();
    (address, tokio::spawn(async move { respond(listener.accept().await.unwrap().0, &text).await }))
}

#[tokio::test]
async fn a_response_is_only_read_as_far_as_needed() {
    let (address, served) = serve("HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: 5\r\n\r\nhello").await;
    assert_eq!(get(address, 4, 5000).await, response(200, Some("text/plain"), "hell"));
    let (request, _) = served.await.unwrap();
    assert!(
        request.starts_with("GET /health?full=1 HTTP/1.1\r\n") && request.contains(&format!("host: {address}")),
        "{request}"
    );

    let (address, _) = serve("HTTP/1.1 302 Found\r\nLocation: http://127.0.0.1:1/\r\nContent-Length: 0\r\n\r\n").await;
    assert_eq!(get(address, 9, 5000).await, response(302, None, ""), "redirects are not followed");

    let mut long = b"HTTP/1.1 200 OK\r\nContent-Length: 10000000\r\n\r\n".to_vec();
    long.resize(10_000_000, b'x');
    let (address, served) = serve(long).await;
    assert_eq!(get(address, 3, 5000).await, response(200, None, "xxx"));
    let (_, sent) = served.await.unwrap();
    assert!(sent < 9_000_000, "the connection must be closed early: {sent}");
}

#[tokio::test]
async fn a_body_ends_where_its_head_says_although_the_connection_stays_open() {
    for (rest, status, body) in [
        ("200 OK\r\nContent-Length: 2\r\n\r\nhello", 200, "he"),
        ("200 OK\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhe\r\n3;x\r\nllo\r\n0\r\n\r\n", 200, "hello"),
        ("204 No Content\r\n\r\n", 204, ""),
        ("103 Early Hints\r\nContent-Type: a/b\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhe", 200, "he"),
    ] {
        let (address, _) = serve(format!("HTTP/1.1 {rest}")).await;
        let result = tokio::time::timeout(Duration::from_secs(10), get(address, 9, 60_000)).await;
        assert_eq!(result, Ok(response(status, None, body)), "{rest}");
    }
}

#[tokio::test]
async fn an_invalid_content_length_does_not_fail_a_check() {
    for (body_bytes, body) in [(0, ""), (2, "ok")] {
        let (address, _) = serve("HTTP/1.1 200 OK\r\nContent-Length: \r\n\r\nok").await;
        assert_eq!(get(address, body_bytes, 5000).await, response(200, None, body));
    }
}

#[tokio::test]
async fn a_failed_check_names_its_address_and_the_response() {
    for rest in [
        "Content-Length: 7\r\n\r\nno disk",
        "Transfer-Encoding: chunked\r\n\r\n3\r\nno \r\n4\r\ndisk\r\n0\r\n\r\n",
        "\r\nno disk",
    ] {
        let (address, _) = serve(format!("HTTP/1.1 503 Unavailable\r\n{rest}")).await;
        let mut prober = Prober::new(facts(), watch::channel(Ipv4Addr::LOCALHOST.into()).1);
        prober.update(&ledger(1, &Probe::Http { request: http(address, false), ignores_1xx: false }), &BTreeMap::new());
        let expect = format!("http://{address}/health?full=1: it answered with the status code 503; output: \"no disk\"");
        assert_eq!(prober.next().await.1.checks[0].last_failure_cause, Some(expect), "{rest}");
    }
}

#[tokio::test]
async fn a_request_to_a_slow_server_times_out() {
    let (address, served) = serve("HTTP/1.1 200 O").await;
    assert_eq!(get(address, 9, 200).await, ProbeResult::TimedOut);
    served.await.unwrap();
    let (address, served) = serve("HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhe").await;
    assert_eq!(get(address, 9, 200).await, response(200, None, "he"), "the status has arrived");
    served.await.unwrap();
}

#[tokio::test]
async fn an_invalid_response_is_a_failure() {
    let endless = format!("HTTP/1.1 200 OK\r\nX: {}", "x".repeat(1_000_000));
    for text in [endless.as_str(), "SSH-2.0-OpenSSH_9.2\r\n\r\n"] {
        let (address, served) = serve(text).await;
        let result = get(address, 0, 5000).await;
        assert!(matches!(result, ProbeResult::Failed(_)), "{result:?}");
        served.await.unwrap();
    }
}

#[tokio::test]
async fn an_interim_status_counts_if_no_response_follows() {
    let (address, _) = serve("HTTP/1.1 103 Early Hints\r\n\r\n").await;
    assert_eq!(get(address, 0, 200).await, response(103, None, ""));
    let (address, _) = serve("HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n").await;
    assert_eq!(get(address, 0, 5000).await, response(204, None, ""));
}

#[tokio::test]
async fn any_certificate_is_accepted() {
    let certificate = rcgen::generate_simple_self_signed(["elsewhere.example".to_owned()]).unwrap();
    let key = PrivatePkcs8KeyDer::from(certificate.signing_key.serialize_der()).into();
    let builder = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
    let acceptor = TlsAcceptor::from(Arc::new(builder.with_single_cert(vec![certificate.cert.der().clone()], key).unwrap()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        loop {
            let stream = acceptor.accept(listener.accept().await.unwrap().0).await.unwrap();
            respond(stream, b"HTTP/1.1 204 No Content\r\n\r\n").await;
        }
    });
    let client = HttpClient::new();
    // The second connection resumes the session.
    for _ in 0..2 {
        let deadline = Instant::now() + Duration::from_secs(5);
        assert_eq!(client.get(&http(address, true), address, 0, deadline).await, response(204, None, ""));
    }
}

#[tokio::test]
async fn only_changes_of_health_are_reported() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut prober = Prober::new(facts(), watch::channel(Ipv4Addr::LOCALHOST.into()).1);
    prober.update(&ledger(1, &Probe::Tcp(at(listener.local_addr().unwrap()))), &BTreeMap::new());
    let verdict = |(_, health): (TaskId, Health)| health.verdict();
    assert_eq!(verdict(prober.next().await), Verdict::Healthy);
    assert!(tokio::time::timeout(Duration::from_millis(1500), prober.next()).await.is_err(), "the health has not changed");
    drop(listener);
    assert_eq!(verdict(prober.next().await), Verdict::Failing);
}

#[tokio::test]
async fn without_systemd_a_command_probe_has_no_result() {
    let mut prober = Prober::new(facts(), watch::channel(Ipv4Addr::LOCALHOST.into()).1);
    prober.start(request(Probe::Command("true".into()), 1000));
    assert_eq!(prober.results.1.recv().await.unwrap().report.result, ProbeResult::NotRun);
}

#[tokio::test]
async fn a_command_gets_the_slice_and_the_devices_of_the_present_invocation() {
    let mut prober = Prober::new(facts(), watch::channel(Ipv4Addr::LOCALHOST.into()).1);
    let ledger = ledger(1, &Probe::Command("true".into()));
    let task = ledger.tasks.keys().next().unwrap();
    for (slice, device) in [("web-1.slice", "/dev/nvidia1"), ("web.slice", "/dev/nvidia0")] {
        let unit =
            ObservedUnit { is_loaded: true, slice: slice.into(), devices: vec![device.into()], ..ObservedUnit::default() };
        prober.update(&ledger, &[(unit_name(task), unit)].into());
        let context = &prober.command_contexts[task];
        assert_eq!([&context.slice, &context.devices[0]], [slice, device]);
    }
}
