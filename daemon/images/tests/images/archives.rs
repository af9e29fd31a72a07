//! Images from files of the Nix store, in the layouts that `dockerTools` writes.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;
use std::time::SystemTime;

use drover_images::{Digest, Error, Limits, Policy, Reference, login_for, pull};
use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use serde_json::{Value, json};
use tar::EntryType;

use crate::support::{Layer, Node, layer, listing};

const PROGRAM: &str = "nix/store/bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb-web/bin/web";

/// A node with a Nix store.
fn node() -> Node {
    let mut node = Node::new();
    node.settings.nix_store = node.directory.path().join("nix");
    fs::create_dir(&node.settings.nix_store).unwrap();
    node
}

/// A store path, and where the node has it.
fn store_path(node: &Node, name: &str) -> (Reference, PathBuf) {
    let name = format!("{}-{name}", "a".repeat(32));
    (format!("/nix/store/{name}").parse().unwrap(), node.settings.nix_store.join(name))
}

fn stored(node: &Node, name: &str, archive: &Layer) -> Reference {
    let (reference, path) = store_path(node, name);
    fs::write(&path, &archive.0).and_then(|()| fs::set_permissions(&path, PermissionsExt::from_mode(0o444))).unwrap();
    reference
}

fn config() -> Value {
    json!({"os": "linux", "architecture": "amd64", "config": {"Cmd": ["/bin/web"], "Env": ["A=b"], "User": "7"}})
}

/// One layer for a store path, with absolute names, and one with links to it.
fn layers() -> [Layer; 2] {
    let store =
        layer().directory("/nix").directory("/nix/store").file(&format!("/{PROGRAM}"), "program").file("/etc/motd", "old");
    [store, layer().directory("./").symlink("./bin/web", &format!("/{PROGRAM}")).file("./etc/motd", "new")]
}

fn with_manifest(archive: Layer, config: &str, layers: &[&str]) -> Layer {
    archive.file("manifest.json", json!([{"Config": config, "RepoTags": ["web:1"], "Layers": layers}]).to_string())
}

/// As `streamLayeredImage` writes it: no directories, the layers first, and the manifest last.
fn layered(config: &Value, layers: &[Layer]) -> Layer {
    let names: Vec<String> = layers.iter().map(|layer| format!("{}/layer.tar", Digest::of(&layer.0).hex())).collect();
    let archive = names.iter().zip(layers).fold(layer(), |archive, (name, layer)| archive.file(name, &layer.0));
    let name = format!("{}.json", Digest::of(config.to_string().as_bytes()).hex());
    with_manifest(archive.file(&name, config.to_string()), &name, &names.iter().map(String::as_str).collect::<Vec<_>>())
}

/// As `buildImage` writes it with `fromImage`: read-only, and sorted by name, so that the upper layer can come first.
fn built() -> Layer {
    let ([lower, upper], mut archive) = (layers(), layer().directory("./"));
    for (id, content) in [("0a", upper), ("ff", lower)] {
        archive = archive.entry(EntryType::Directory, &format!("{id}/"), b"", |header| header.set_mode(0o555));
        for (name, bytes) in [("VERSION", &b"1.0"[..]), ("json", &b"{}"[..]), ("layer.tar", &content.0[..])] {
            archive = archive.entry(EntryType::Regular, &format!("{id}/{name}"), bytes, |header| header.set_mode(0o444));
        }
    }
    with_manifest(archive.file("c0.json", config().to_string()), "c0.json", &["ff/layer.tar", "0a/layer.tar"])
        .file("repositories", "{}")
}

#[tokio::test]
async fn each_layout_and_compression_gives_the_same_image() {
    let (node, [lower, upper]) = (node(), layers());
    let plain = layered(&config(), &layers());
    let saved = layer().file("blobs/1", lower.gzip().0).file("blobs/2", upper.0).symlink("again/layer.tar", "../blobs/2");
    let saved =
        with_manifest(saved.file("blobs/0", config().to_string()), "blobs/0", &["blobs/2", "blobs/1", "again/layer.tar"]);
    for (name, archive) in [
        ("web.tar.gz", plain.clone().gzip()),
        ("web.tar.zst", Layer(compress_to_vec(plain.0.as_slice(), CompressionLevel::Fastest))),
        ("web.tar", plain),
        ("docker-image-web.tar.gz", built().gzip()),
        ("saved.tar", saved),
    ] {
        let (reference, mut total) = (stored(&node, name, &archive), 0);
        let image = pull(&node.settings, &reference, |progress| total = progress.total_bytes).await.expect(name);
        let read = |path: &str| fs::read_to_string(image.locate(path.as_ref()).unwrap()).unwrap();
        assert_eq!([read("/bin/web"), read("/etc/motd")], ["program", "new"], "{name}");
        assert_eq!(listing(&image.root).iter().filter(|path| !path.contains('/')).collect::<Vec<_>>(), ["bin", "etc", "nix"]);
        assert_eq!(
            (&image.config.cmd[0][..], &image.config.env[0][..], image.config.user.as_deref()),
            ("/bin/web", "A=b", Some("7"))
        );
        assert_eq!((total, node.store().find(&reference).unwrap()), (archive.0.len() as u64, Some(image)));
    }
    assert!(node.content().iter().all(|path| !path.starts_with("work/")));
    assert!(node.registry.requests(|_| true).is_empty());
}

#[tokio::test]
async fn an_archive_is_read_once_and_its_image_is_listed_and_collected() {
    let node = node();
    let (empty, reference) = (node.content(), stored(&node, "web.tar", &built()));
    let (first, second) = tokio::join!(node.pull(&reference), node.pull(&reference));
    assert_eq!(first, second);
    fs::remove_file(store_path(&node, "web.tar").1).unwrap();
    assert_eq!(node.pull(&reference).await, first);
    assert_eq!(node.store().list().unwrap()[0].references, std::slice::from_ref(&reference));
    let everything = Policy { max_bytes: 0, max_unused_seconds: 0, min_unused_seconds: 0 };
    assert_eq!(
        node.store().collect(&everything, &BTreeSet::new(), SystemTime::now()).unwrap().removed,
        [first.unwrap().digest]
    );
    assert_eq!(node.content(), empty);
    assert!(matches!(node.refuses(&reference, "Nix store does not have this path").await, Error::NotFound(_)));
    assert!(login_for(&reference.to_string(), b"user:password").unwrap_err().contains("remove `pullConfig`"));
}

#[tokio::test]
async fn only_a_public_regular_file_of_the_nix_store_is_read() {
    let node = node();
    let outside = node.directory.path().join("private.tar");
    fs::write(&outside, built().0).unwrap();
    let place = |name| store_path(&node, name).1;
    symlink(&outside, place("link")).unwrap();
    fs::create_dir(place("directory")).unwrap();
    rustix::fs::mkfifoat(rustix::fs::CWD, place("fifo"), rustix::fs::Mode::from_raw_mode(0o444)).unwrap();
    fs::copy(&outside, place("private"))
        .and_then(|_| fs::set_permissions(place("private"), PermissionsExt::from_mode(0o600)))
        .unwrap();
    for (name, why) in [
        ("link", "a symbolic link"),
        ("directory", "not a regular file"),
        ("fifo", "not a regular file"),
        ("private", "not readable by all"),
    ] {
        node.refuses(&store_path(&node, name).0, why).await;
    }
    let whole = store_path(&node, "directory").0;
    for text in [
        outside.display().to_string(),
        format!("{whole}/web.tar"),
        format!("{whole}/../../../etc/shadow"),
        format!("{whole}:1"),
    ] {
        assert!(text.parse::<Reference>().is_err(), "{text}");
    }
}

#[tokio::test]
async fn names_in_an_archive_never_lead_out_of_it() {
    let node = node();
    let outside = node.directory.path().join("private.tar");
    fs::write(&outside, layer().file("secret", "x").0).unwrap();
    let (outside, archive) = (outside.to_str().unwrap(), layer().file("c.json", config().to_string()));
    for (index, (archive, name)) in [
        (archive.clone(), outside),
        (archive.clone(), "../../../../../private.tar"),
        (archive.clone().symlink("layer.tar", outside), "layer.tar"),
        (archive.entry(EntryType::Fifo, "layer.tar", b"", |_| {}), "layer.tar"),
    ]
    .into_iter()
    .enumerate()
    {
        let reference = stored(&node, &index.to_string(), &with_manifest(archive, "c.json", &[name]));
        node.refuses(&reference, &format!("contains no `{name}`")).await;
    }
}

#[tokio::test]
async fn a_file_that_is_no_image_for_this_node_is_refused_with_the_reason() {
    let node = node();
    let whole = built().gzip().0;
    let image = json!({"Config": "c.json", "Layers": []});
    for (index, (archive, why)) in [
        (Layer("#!/bin/sh\nexec stream\n".repeat(50).into_bytes()), "such as that of dockerTools.buildImage"),
        (Layer(whole[..whole.len() / 2].to_vec()), "cannot be unpacked"),
        (layer(), "contains no `manifest.json`"),
        (layer().file("manifest.json", "{}"), "manifest.json is malformed"),
        (layer().file("manifest.json", json!([image, image]).to_string()), "has 2 images"),
        (layered(&json!({"os": "linux", "architecture": "arm64"}), &layers()), "only for [linux/arm64]"),
        (layered(&config(), &[layer().hard_link("a", "missing")]), "layer 1 cannot be unpacked"),
    ]
    .into_iter()
    .enumerate()
    {
        node.refuses(&stored(&node, &index.to_string(), &archive), why).await;
    }
}

#[tokio::test]
async fn an_archive_has_the_limits_of_a_pull() {
    let mut node = node();
    let (usual, zeros) = (node.settings.limits.clone(), layer().file("zeros", vec![0; 1 << 20]));
    let many = (0..20).fold(layer(), |layer, number| layer.file(&number.to_string(), ""));
    let long = json!({"config": {"Labels": {"a": "b".repeat(5000)}}});
    for (index, (archive, limits, setting)) in [
        (built(), Limits { max_download_bytes: 1000, ..usual.clone() }, "max_download_bytes"),
        (built(), Limits { max_layers: 1, ..usual.clone() }, "max_layers"),
        (built(), Limits { min_free_bytes: 1 << 60, ..usual.clone() }, "min_free_bytes"),
        (layered(&long, &[]), Limits { max_manifest_bytes: 4096, ..usual.clone() }, "max_manifest_bytes"),
        (layered(&config(), &[many]), Limits { max_files: 10, ..usual.clone() }, "max_files"),
        // Both the archive and a layer can be compressed.
        (
            Layer([zeros.0.clone(), built().0].concat()).gzip(),
            Limits { max_unpacked_bytes: 1 << 19, ..usual.clone() },
            "max_unpacked_bytes",
        ),
        (layered(&config(), &[zeros.gzip()]), Limits { max_unpacked_bytes: 1 << 19, ..usual.clone() }, "max_unpacked_bytes"),
    ]
    .into_iter()
    .enumerate()
    {
        let reference = stored(&node, &index.to_string(), &archive);
        node.settings.limits = limits;
        node.refuses(&reference, setting).await;
        node.settings.limits = usual.clone();
        node.pull(&reference).await.expect(setting);
    }
}
