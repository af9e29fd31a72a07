//! The protocol, and registries that misbehave.

use std::fs;
use std::io::Write;
use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime};

use drover_images::{Config, Digest, Error, Progress, pull};
use serde_json::{Value, json};

use crate::support::{Layer, Node, Registry, hang, layer, response};

fn large() -> Layer {
    layer().file("large", (0..100_000_u32).map(|number| (number % 251) as u8).collect::<Vec<_>>())
}

#[tokio::test]
async fn an_index_yields_the_image_for_the_architecture_with_its_configuration() {
    let mut node = Node::new();
    let entry = |architecture: &str, variant: Option<&str>| {
        let config = json!({"os": "linux", "architecture": architecture, "config": {
            "Entrypoint": null, "Cmd": ["run"], "Env": ["A=b"], "User": "", "StopSignal": "SIGQUIT", "Volumes": {"/data": {}}}});
        let manifest = node.registry.manifest(&config, &[layer().file("is", format!("{architecture}{variant:?}"))]);
        let mut entry = node.registry.put(manifest.to_string().as_bytes());
        entry["platform"] = json!({"os": "linux", "architecture": architecture, "variant": variant});
        entry
    };
    let index = json!({"schemaVersion": 2, "manifests": [entry("arm64", Some("v8")), entry("amd64", Some("v4")), entry("amd64", None)]});
    let reference = node.registry.tag("1", &index);

    let (settings, wanted, mut last) = (node.settings.clone(), reference.clone(), Progress::default());
    let task = tokio::spawn(async move { (pull(&settings, &wanted, |progress| last = progress).await, last) });
    let (image, last) = task.await.unwrap();
    let image = image.unwrap();
    assert_eq!(last, Progress { downloaded_bytes: 1024, total_bytes: 1024 });
    assert_eq!(fs::read_to_string(image.root.join("is")).unwrap(), "amd64None");
    assert_eq!(json!(image.digest), index["manifests"][2]["digest"]);
    let (cmd, env, volumes) = (vec!["run".into()], vec!["A=b".into()], vec!["/data".into()]);
    assert_eq!(image.config, Config { cmd, env, volumes, stop_signal: Some("SIGQUIT".into()), ..Config::default() });

    let pinned = format!("{}/some/app@{}", node.registry.host, Digest::of(index.to_string().as_bytes())).parse().unwrap();
    assert_eq!(node.pull(&pinned).await.unwrap(), image);
    node.settings.architecture = "riscv64".into();
    node.refuses(&reference, "not available for linux/riscv64, only for [linux/arm64/v8, linux/amd64/v4, linux/amd64]").await;
    node.refuses(&node.registry.push("plain", &[]), "only for [linux/amd64]").await;
    node.registry.behave(|_, _| Vec::new());
    assert_eq!(node.pull(&pinned).await.unwrap(), image, "a known digest needs no registry");
}

#[tokio::test]
async fn what_is_not_an_image_is_refused_by_name() {
    let node = Node::new();
    let missing = format!("{}/some/app:none", node.registry.host).parse().unwrap();
    node.refuses(&missing, "has no manifest none of some/app (unknown to us)").await;
    node.refuses(&node.registry.tag("old", &json!({"schemaVersion": 1, "fsLayers": []})), "schema 1").await;
    let mut chart = node.registry.manifest(&json!({}), &[large()]);
    chart["layers"][0]["mediaType"] = json!("application/vnd.cncf.helm.chart");
    node.refuses(&node.registry.tag("chart", &chart), "layers of type `application/vnd.cncf.helm.chart`").await;
    chart["layers"][0]["digest"] = json!("sha256:../../../etc");
    node.refuses(&node.registry.tag("chart", &chart), "manifest is malformed").await;
}

#[tokio::test]
async fn wrong_digests_are_refused() {
    let node = Node::new();
    let manifest = node.registry.manifest(&json!({}), &[layer().file("first", "1"), large()]);
    let reference = node.registry.tag("1", &manifest);
    node.registry.behave(|request, _| {
        let mut bytes = request.response();
        if request.is_for(&large()) {
            bytes[5000] ^= 1;
        }
        bytes
    });
    node.refuses(&reference, "sent a blob with the wrong digest").await;

    let (other, body) = (Digest::of(b"other"), manifest.to_string());
    let (pinned, stated) = (format!("{reference}@{other}"), format!("docker-content-digest: {other}\r\n"));
    node.registry
        .behave(move |request, _| response(200, if request.path.ends_with("/1") { &stated } else { "" }, body.as_bytes()));
    node.refuses(&pinned.parse().unwrap(), "sent a manifest with the wrong digest").await;
    node.refuses(&reference, "sent a manifest with the wrong digest").await;
}

#[tokio::test]
async fn a_registry_that_hangs_or_trickles_times_out() {
    let [mut silent, mut stalled, mut slow] = [Node::new(), Node::new(), Node::new()];
    silent.settings.limits.idle_timeout_seconds = 1;
    silent.registry.behave(|_, stream| hang(stream));
    stalled.settings.limits.idle_timeout_seconds = 1;
    stalled.registry.behave(|request, stream| {
        if !request.is_for(&large()) {
            return request.response();
        }
        _ = stream.write_all(&request.response()[..5000]);
        hang(stream)
    });
    slow.settings.limits.pull_timeout_seconds = 1;
    slow.registry.behave(|request, stream| {
        for piece in request.response().chunks(500) {
            _ = stream.write_all(piece);
            std::thread::sleep(Duration::from_millis(50));
        }
        Vec::new()
    });
    let [a, b, c] = [&silent, &stalled, &slow].map(|node| node.registry.push("1", &[large()]));
    tokio::join!(
        silent.refuses(&a, "sent nothing for 1 s"),
        stalled.refuses(&b, "sent nothing for 1 s"),
        slow.refuses(&c, "the pull takes too long; the node's limit `pull_timeout_seconds` is 1"),
    );
}

#[tokio::test]
async fn a_download_that_breaks_off_is_resumed_as_long_as_it_advances() {
    let mut node = Node::new();
    node.settings.limits.attempts = 2;
    let reference = node.registry.push("1", &[large()]);
    node.registry
        .behave(|request, _| request.response().into_iter().take(if request.offset() == 0 { 40_000 } else { 0 }).collect());
    node.refuses(&reference, "cannot be reached: connection closed before message completed").await;

    node.registry.behave(|request, _| request.response().into_iter().take(40_000).collect());
    node.pull(&reference).await.unwrap();
    let requests = node.registry.requests(|request| request.is_for(&large()));
    assert_eq!(requests.iter().map(|request| request.offset() / 39_000).collect::<Vec<_>>(), [0, 1, 0, 1, 2]);

    // This one ignores `Range`.
    node.registry.behave(|request, _| {
        let whole = response(200, "", request.content.as_ref().unwrap());
        whole.into_iter().take(if request.offset() == 0 { 40_000 } else { usize::MAX }).collect()
    });
    node.pull(&node.registry.push("2", &[large(), layer()])).await.unwrap();
}

#[tokio::test]
async fn endless_and_huge_answers_are_cut_off() {
    let mut node = Node::new();
    let mut manifest = node.registry.manifest(&json!({}), &[large()]);
    let reference = node.registry.tag("1", &manifest);
    manifest["layers"][0]["size"] = json!(10_000_000_000_u64);
    node.refuses(&node.registry.tag("huge", &manifest), "have 10000000000 bytes; the node's limit `max_download_bytes`").await;
    manifest["config"]["size"] = json!(10_000_000_000_u64);
    node.refuses(&node.registry.tag("huge", &manifest), "configuration is too large").await;

    node.registry.behave(|request, stream| {
        if request.is_for(&large()) {
            _ = stream.write_all(b"HTTP/1.1 200 -\r\n\r\n");
            while stream.write_all(&[b' '; 65_536]).is_ok() {}
        }
        request.response()
    });
    node.refuses(&reference, "sent more than the 100864 bytes").await;
    node.settings.limits.max_manifest_bytes = 100;
    node.refuses(&reference, "sent a manifest that is too large").await;
    node.registry.behave(|_, _| response(302, "location: again\r\n", b""));
    node.refuses(&reference, "too many redirects").await;
}

#[tokio::test]
async fn credentials_get_a_token_and_neither_reaches_the_target_of_a_redirect() {
    const BASIC: &str = "Basic bWU6c2VjcmV0";
    let (mut node, storage) = (Node::new(), Registry::start());
    let (host, reference) = (node.registry.host.clone(), node.registry.push("1", &[large()]));
    storage.put(&large().0);
    storage.behave(|request, _| match request.path.strip_prefix("/v2") {
        Some(rest) => response(307, &format!("location: {rest}\r\n"), b""),
        None => request.response(),
    });
    let challenge = format!("www-authenticate: Bearer realm=\"http://{host}/token\",service=\"a, b\"\r\n");
    let elsewhere = storage.host.clone();
    node.registry.behave(move |request, _| match (request.path.as_str(), request.header("authorization")) {
        ("/token?scope=repository%3Asome%2Fapp%3Apull&service=a%2C+b", BASIC) => response(200, "", br#"{"access_token": "t"}"#),
        (path, "Bearer t") if request.is_for(&large()) => {
            response(307, &format!("location: http://{elsewhere}{path}\r\n"), b"")
        }
        (_, "Bearer t") => request.response(),
        _ => response(401, &challenge, b""),
    });
    assert!(matches!(node.refuses(&reference, "the node has no credentials").await, Error::Denied(_)));

    let file = node.directory.path().join("credentials");
    node.entry(&host).credentials_file = Some(file.clone());
    node.refuses(&reference, "credentials: No such file").await;
    fs::write(&file, "me:wrong\n").unwrap();
    node.refuses(&reference, "check the node's credentials").await;
    fs::write(&file, "me:secret\n").unwrap();
    node.pull(&reference).await.unwrap();
    assert_eq!(storage.requests(|_| true).iter().map(|request| request.header("authorization")).collect::<Vec<_>>(), ["", ""]);

    node.registry.behave(|request, _| match request.header("authorization") {
        BASIC => request.response(),
        _ => response(401, "www-authenticate: Basic realm=\"here\"\r\n", b""),
    });
    node.pull(&node.registry.push("2", &[layer().file("a", "")])).await.unwrap();
}

#[tokio::test]
async fn a_token_is_renewed_when_it_is_refused_and_a_malformed_one_is_an_error() {
    let node = Node::new();
    let reference = node.registry.push("1", &[large()]);
    let challenge = format!("www-authenticate: Bearer realm=\"http://{}/token\"\r\n", node.registry.host);
    let tokens = Mutex::new(["a\nb", "old", "new"].into_iter());
    node.registry.behave(move |request, _| match request.header("authorization") {
        _ if request.path.starts_with("/token") => {
            response(200, "", json!({"token": tokens.lock().unwrap().next()}).to_string().as_bytes())
        }
        "Bearer old" if !request.is_for(&large()) => request.response(),
        "Bearer new" => request.response(),
        _ => response(401, &challenge, b""),
    });
    node.refuses(&reference, "sent a malformed token").await;
    node.pull(&reference).await.unwrap();
}

#[tokio::test]
async fn a_registry_with_https_needs_a_trusted_certificate_and_cannot_lead_to_plain_http() {
    let mut node = Node::new();
    let ca_file = node.directory.path().join("ca.pem");
    let secure = Registry::with_tls(&ca_file);
    let reference = secure.push("1", &[layer()]);
    node.refuses(&reference, "invalid peer certificate").await;
    node.entry(&secure.host).ca_file = Some(ca_file);
    node.pull(&reference).await.unwrap();

    let plain = &node.registry.host;
    for (status, header) in [
        (307, format!("location: http://{plain}/\r\n")),
        (401, format!("www-authenticate: Bearer realm=\"http://{plain}/token\"\r\n")),
    ] {
        secure.behave(move |_, _| response(status, &header, b""));
        node.refuses(&reference, "named a URL without HTTPS").await;
    }
    assert_eq!(node.registry.requests(|_| true).len(), 0);
}

#[tokio::test]
async fn the_urls_of_a_foreign_layer_are_not_used() {
    let (node, foreign) = (Node::new(), Registry::start());
    let mut manifest = node.registry.manifest(&json!({}), &[]);
    manifest["layers"] = json!([foreign.put(&large().0)]);
    manifest["layers"][0]["urls"] = json!([format!("http://{}/{}", foreign.host, Digest::of(&large().0))]);
    node.refuses(&node.registry.tag("1", &manifest), "has no blob").await;
}

#[tokio::test]
async fn mirrors_come_first_and_plain_http_needs_permission() {
    let (mut node, mirror) = (Node::new(), Registry::start());
    let host = node.registry.host.clone();
    let on_mirror = mirror.push("1", &[layer().file("mirror", "")]);
    node.refuses(&on_mirror, "if it has no TLS, set `insecure` for it").await;

    node.entry(&mirror.host).insecure = true;
    node.entry(&host).mirrors = vec![mirror.host.clone()];
    let both = node.pull(&node.registry.push("1", &[layer().file("origin", "")])).await.unwrap();
    assert!(both.root.join("mirror").exists());
    let only_origin = node.pull(&node.registry.push("2", &[layer().file("origin", "")])).await.unwrap();
    assert!(only_origin.root.join("origin").exists());
    node.refuses(&format!("{host}/a:3").parse().unwrap(), &format!("; mirror: {} has no manifest 3", mirror.host)).await;
}

#[tokio::test]
async fn the_rate_limit_covers_all_layers_together() {
    let mut node = Node::new();
    node.settings.max_bytes_per_second = Some(300_000);
    let (reference, start, mut arrived) = (node.registry.push("1", &[large(), large(), large()]), Instant::now(), None);
    let watch = |progress: Progress| {
        if progress.downloaded_bytes == progress.total_bytes {
            arrived = Some(start.elapsed());
        }
    };
    pull(&node.settings, &reference, watch).await.unwrap();
    assert!(arrived.unwrap() > Duration::from_millis(550), "{arrived:?}");
}

/// An index with an image for each platform. Each has its platform in the file `is`, and was built on amd64.
fn index_of(registry: &Registry, platforms: &[&str]) -> Value {
    let entry = |platform: &&str| {
        let manifest = registry.manifest(&json!({"os": "linux", "architecture": "amd64"}), &[layer().file("is", platform)]);
        let (mut entry, mut parts) = (registry.put(manifest.to_string().as_bytes()), platform.split('/'));
        entry["platform"] = json!({"os": "linux", "architecture": parts.next(), "variant": parts.next()});
        entry
    };
    json!({"schemaVersion": 2, "manifests": platforms.iter().map(entry).collect::<Vec<_>>()})
}

#[tokio::test]
async fn the_index_decides_the_platform_and_the_highest_variant_that_runs_is_taken() {
    let mut node = Node::new();
    let platforms = ["arm/v5", "arm/v6", "arm/v8", "arm64", "amd64", "amd64/v2", "amd64/v4"];
    let reference = node.registry.tag("1", &index_of(&node.registry, &platforms));
    for (architecture, expect) in [("arm64", "arm64"), ("arm/v7", "arm/v6"), ("arm/v5", "arm/v5"), ("amd64/v3", "amd64/v2")] {
        node.settings.architecture = architecture.into();
        assert_eq!(fs::read_to_string(node.pull(&reference).await.unwrap().root.join("is")).unwrap(), expect);
    }
    node.settings.architecture = "arm/v4".into();
    node.refuses(&reference, "not available for linux/arm/v4").await;
}

#[tokio::test]
async fn a_tag_that_has_not_moved_costs_only_a_head_request() {
    let node = Node::new();
    let methods = || node.registry.requests(|_| true).into_iter().map(|request| request.method).collect::<Vec<_>>();
    let references =
        [node.registry.tag("index", &index_of(&node.registry, &["amd64"])), node.registry.push("plain", &[layer()])];
    for reference in &references {
        let (image, before) = (node.pull(reference).await.unwrap(), methods().len());
        assert_eq!(node.pull(reference).await.unwrap(), image);
        assert_eq!(methods()[before..], ["HEAD"]);
    }
    let moved = node.registry.push("index", &[layer().file("moved", "")]);
    assert!(node.pull(&moved).await.unwrap().root.join("moved").exists());
    for (status, file) in [(405, "no-head"), (200, "no-digest")] {
        node.registry
            .behave(move |request, _| if request.method == "HEAD" { response(status, "", b"") } else { request.response() });
        assert!(node.pull(&node.registry.push("index", &[layer().file(file, "")])).await.unwrap().root.join(file).exists());
    }
}

#[tokio::test]
async fn a_pause_that_the_registry_asks_for_is_kept_unless_it_is_long() {
    let pull_after = async |status: u16, part: &'static str, retry_after: fn() -> String| {
        let mut node = Node::new();
        node.settings.limits.attempts = 2;
        let refused_at = Mutex::new(None);
        node.registry.behave(move |request, _| {
            let is_early = || refused_at.lock().unwrap().get_or_insert_with(Instant::now).elapsed() < Duration::from_secs(1);
            match request.path.contains(part) && is_early() {
                true => response(status, &format!("retry-after: {}\r\n", retry_after()), b""),
                false => request.response(),
            }
        });
        node.pull(&node.registry.push("1", &[])).await.map(drop).map_err(|error| error.to_string())
    };
    let date = || httpdate::fmt_http_date(SystemTime::now() + Duration::from_secs(3));
    let (manifest, blob, outage, long) = tokio::join!(
        pull_after(429, "/manifests/", || "1".into()),
        pull_after(429, "/blobs/", date),
        pull_after(503, "/manifests/", || "1".into()),
        pull_after(429, "/manifests/", || "21600".into()),
    );
    assert_eq!([manifest, blob, outage], [Ok(()), Ok(()), Ok(())]);
    assert!(long.as_ref().unwrap_err().ends_with("(status 429); it asks to try again in 21600 s"), "{long:?}");
}

#[tokio::test]
async fn an_outage_of_the_token_service_is_retried_and_is_not_a_matter_of_credentials() {
    let mut node = Node::new();
    node.settings.limits.attempts = 2;
    let reference = node.registry.push("1", &[]);
    let challenge = format!("www-authenticate: Bearer realm=\"http://{}/token\"\r\n", node.registry.host);
    let statuses = Mutex::new([503, 503, 429, 200].into_iter());
    node.registry.behave(move |request, _| match request.header("authorization") {
        _ if request.path.starts_with("/token") => {
            response(statuses.lock().unwrap().next().unwrap(), "retry-after: 0\r\n", br#"{"token": "t"}"#)
        }
        "Bearer t" => request.response(),
        _ => response(401, &challenge, b""),
    });
    let error = node.refuses(&reference, "has a token service that is unavailable (status 503)").await;
    assert!(!error.to_string().contains("credentials"), "{error}");
    node.pull(&reference).await.unwrap();
}

#[tokio::test]
async fn a_mirror_may_have_a_path() {
    let (mut node, mirror) = (Node::new(), Registry::start());
    mirror.push("1", &[layer().file("mirror", "")]);
    node.entry(&mirror.host).insecure = true;
    node.entry(&node.registry.host.clone()).mirrors = vec![format!("{}/cache/hub", mirror.host)];
    assert!(node.pull(&node.registry.push("1", &[])).await.unwrap().root.join("mirror").exists());
    assert_eq!(mirror.requests(|request| !request.path.starts_with("/v2/cache/hub/some/app/")).len(), 0);
}

#[tokio::test]
async fn requests_go_through_the_proxy_except_for_no_proxy() {
    let (mut node, proxy) = (Node::new(), Registry::start());
    let (ca_file, credentials) = (node.directory.path().join("ca.pem"), node.directory.path().join("credentials"));
    let secure = Registry::with_tls(&ca_file);
    node.entry(&secure.host).ca_file = Some(ca_file);
    node.settings.proxy = Some(format!("http://{}", proxy.host));
    proxy.behave(|request, client| match (request.header("proxy-authorization"), request.method.as_str()) {
        ("Basic bWU6c2VjcmV0", "CONNECT") => {
            let mut server = std::net::TcpStream::connect(&request.path).unwrap();
            client.write_all(b"HTTP/1.1 200 -\r\n\r\n").unwrap();
            let (mut from, mut to) = (client.try_clone().unwrap(), server.try_clone().unwrap());
            std::thread::spawn(move || std::io::copy(&mut from, &mut to));
            _ = std::io::copy(&mut server, client);
            Vec::new()
        }
        ("Basic bWU6c2VjcmV0", _) => request.response(),
        _ => response(407, "", b""),
    });
    // The proxy has its own content for plain HTTP.
    proxy.push("1", &[layer().file("proxy", "")]);
    let (plain, with_tls) = (node.registry.push("1", &[layer().file("direct", "")]), secure.push("1", &[layer()]));
    node.refuses(&plain, "the proxy wants other credentials").await;
    node.refuses(&with_tls, "the node's proxy is http://").await;

    fs::write(&credentials, "me:secret\n").unwrap();
    node.settings.proxy_credentials_file = Some(credentials);
    assert!(node.pull(&plain).await.unwrap().root.join("proxy").exists());
    node.pull(&with_tls).await.unwrap();
    node.settings.no_proxy = vec!["127.0.0.0/8".into()];
    assert!(node.pull(&plain).await.unwrap().root.join("direct").exists());
}
