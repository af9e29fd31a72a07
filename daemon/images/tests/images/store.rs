//! Sharing, collection, and pulls that overlap or are killed.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};

use drover_images::{Collected, Image, Policy, Reference, Settings, Store, pull};
use tar::EntryType;

use crate::support::{Layer, Node, hang, layer, until};

const EVERYTHING: Policy = Policy { max_bytes: 0, max_unused_seconds: 0, min_unused_seconds: 0 };

fn inode(image: &Image, name: &str) -> u64 {
    image.root.join(name).metadata().unwrap().ino()
}

fn last() -> Layer {
    layer().file("last", "2")
}

/// An image whose first layer arrives, and whose last one does not.
fn stalling(node: &Node) -> Reference {
    node.registry.behave(|request, stream| if request.is_for(&last()) { hang(stream) } else { request.response() });
    node.registry.push("stalling", &[layer().file("first", "1"), last()])
}

async fn until_half_unpacked(node: &Node) {
    until("a file is staged", || node.content().iter().any(|path| path.contains("/staged/"))).await;
}

#[tokio::test]
async fn equal_files_are_shared_between_images_but_not_within_one() {
    let node = Node::new();
    let base = layer().file("same", "x").file("twin", "x").hard_link("link", "same").file("mode", "y").file("bytes", "1");
    let changes = layer().entry(EntryType::Regular, "mode", b"y", |header| header.set_mode(0o600)).file("bytes", "2");
    let a = node.unpack(std::slice::from_ref(&base)).await;
    let b = node.unpack(&[base, changes]).await;
    assert_eq!(["same", "twin", "mode", "bytes"].map(|name| inode(&a, name) == inode(&b, name)), [true, true, false, false]);
    assert_eq!(inode(&b, "same"), inode(&b, "link"));
    assert_ne!(inode(&b, "same"), inode(&b, "twin"));

    let listed = node.store().list().unwrap();
    let references = |image: &Image| listed.iter().find(|listed| listed.digest == image.digest).unwrap().references.len();
    assert_eq!((references(&a), references(&b)), (0, 1), "the tag has moved");
    let collected = node.store().collect(&EVERYTHING, &[b.digest.clone()].into(), SystemTime::now()).unwrap();
    assert_eq!(collected, Collected { removed: vec![a.digest], freed_bytes: 2, remaining_bytes: 4 });
    assert_eq!(fs::read_to_string(b.root.join("same")).unwrap(), "x");
}

#[tokio::test]
async fn collection_goes_by_age_and_size_and_spares_what_is_used() {
    let node = Node::new();
    let (empty, store, mut images) = (node.content(), node.store(), Vec::new());
    for (name, hours) in [("in_use", 99), ("found", 98), ("old", 50), ("older_of_two", 3), ("newer_of_two", 2)] {
        let reference = node.registry.push(name, &[layer().file("a", format!("{name:100}"))]);
        let image = node.pull(&reference).await.unwrap();
        let record = File::open(image.root.with_file_name("image.json")).unwrap();
        record.set_modified(SystemTime::now() - Duration::from_secs(hours * 3600)).unwrap();
        images.push((reference, image.digest));
    }
    assert_eq!(store.find(&images[1].0).unwrap().unwrap().digest, images[1].1);
    assert_eq!(store.peek(&images[2].0).unwrap().unwrap().digest, images[2].1, "this is no use");
    let in_use = BTreeSet::from([images[0].1.clone()]);
    for (max_bytes, removed) in [(1000, 2), (300, 3), (0, 4)] {
        let policy = Policy { max_bytes, max_unused_seconds: 24 * 3600, min_unused_seconds: 3600 };
        assert_eq!(store.collect(&policy, &in_use, SystemTime::now()).unwrap().removed, [images[removed].1.clone()]);
        assert_eq!(store.find(&images[removed].0), Ok(None));
    }
    let started_at = SystemTime::now() - Duration::from_secs(600);
    assert_eq!(store.collect(&EVERYTHING, &in_use, started_at).unwrap().removed, [], "it was found during this collection");
    assert_eq!(store.collect(&EVERYTHING, &in_use, SystemTime::now()).unwrap().removed, [images[1].1.clone()]);
    store.collect(&EVERYTHING, &BTreeSet::new(), SystemTime::now()).unwrap();
    assert_eq!(node.content(), empty);
}

#[tokio::test]
async fn simultaneous_pulls_of_an_image_download_it_once() {
    let node = Node::new();
    let reference = node.registry.push("1", &[last()]);
    let images = futures_util::future::try_join_all((0..5).map(|_| node.pull(&reference))).await.unwrap();
    assert!(images.iter().all(|image| *image == images[0]));
    assert_eq!(node.registry.requests(|request| request.is_for(&last())).len(), 1);
}

#[tokio::test]
async fn a_running_pull_survives_a_collection_and_a_dropped_one_leaves_nothing() {
    let node = Node::new();
    let (empty, reference) = (node.content(), stalling(&node));
    let collect = async {
        until_half_unpacked(&node).await;
        let before = node.content();
        node.store().collect(&EVERYTHING, &BTreeSet::new(), SystemTime::now()).unwrap();
        assert_eq!(node.content(), before);
    };
    tokio::select! {
        result = node.pull(&reference) => panic!("{result:?}"),
        () = collect => {}
    }
    until("the store is empty", || node.content() == empty).await;
}

#[tokio::test]
async fn a_killed_pull_publishes_nothing_and_its_files_are_swept() {
    const VARIABLE: &str = "DROVER_TEST_PULL";
    if let Ok(task) = std::env::var(VARIABLE) {
        let (settings, reference): (Settings, Reference) = serde_json::from_str(&task).unwrap();
        pull(&settings, &reference, |_| {}).await.unwrap();
        return;
    }
    let node = Node::new();
    let (empty, reference) = (node.content(), stalling(&node));
    let mut child = Command::new(std::env::current_exe().unwrap())
        .arg("a_killed_pull_publishes_nothing")
        .env(VARIABLE, serde_json::to_string(&(&node.settings, &reference)).unwrap())
        // Proxies of the environment are not used.
        .envs([("ALL_PROXY", "http://127.0.0.1:0"), ("HTTP_PROXY", "http://127.0.0.1:0"), ("NO_PROXY", "")])
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    until_half_unpacked(&node).await;
    child.kill().unwrap();
    child.wait().unwrap();
    assert_eq!(node.store().list(), Ok(Vec::new()));
    assert_ne!(node.content(), empty);
    node.store().sweep().unwrap();
    assert_eq!(node.content(), empty);
}

#[test]
fn other_ids_and_wrong_settings_are_refused() {
    let mut node = Node::new();
    node.store();
    node.settings.id_base += 65_536;
    assert!(Store::open(&node.settings).unwrap_err().to_string().contains("empty the directory"));
    node.settings = Settings { directory: "relative".into(), id_base: 0, ..Settings::default() };
    node.entry("docker.io").mirrors.push("https://mirror.example".into());
    node.entry("docker.io").mirrors.extend(["mirror.example/a/b", "mirror.example/", "mirror.example/A"].map(String::from));
    node.settings.proxy = Some("http://me:secret@proxy.example".into());
    node.settings.no_proxy = vec!["a.example, b.example".into()];
    let faults = node.settings.faults();
    assert_eq!(
        faults.iter().map(|(field, _)| *field).collect::<Vec<_>>(),
        ["directory", "id_base", "proxy", "no_proxy", "registries", "registries", "registries"]
    );
}
