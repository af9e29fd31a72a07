//! The protocol, and registries that misbehave.

use std::fs;
use std::io::Write;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use drover_images::{Config, Digest, Error, Progress, pull};
use serde_json::json;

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
