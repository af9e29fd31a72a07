//! What layers become, including hostile ones.

use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

use drover_images::{Limits, User};
use ruzstd::encoding::{CompressionLevel, compress_to_vec};
use tar::EntryType;

use crate::support::{Layer, Node, layer, listing};

#[tokio::test]
async fn layers_are_merged_with_whiteouts_in_any_order_and_any_compression() {
    let first =
        layer().file("gone/a", "").file("opaque/old", "").file("opaque/sub/old", "").file("kept", "1").file("again/old", "");
    let first = first.file("was_directory/a", "").file("was_file", "").directory("usr/lib").symlink("lib", "usr/lib");
    let second =
        layer().file(".wh.gone", "").file("opaque/sub/new", "").file("opaque/.wh..wh..opq", "").file("opaque/later", "");
    let second = second.file("again/new", "").file(".wh.again", "").file("was_directory", "").directory("was_file");
    let third = layer().file("./lib/x", "").hard_link("link", "/kept").file("kept", "22");
    // Two frames, after one that is to be skipped.
    let frames = third.0.chunks(1500).flat_map(|part| compress_to_vec(part, CompressionLevel::Fastest));
    let third = Layer([0x50, 0x2a, 0x4d, 0x18, 1, 0, 0, 0, 7].into_iter().chain(frames).collect());
    let mut unpadded = layer().file("unpadded", "abc");
    unpadded.0.truncate(515);

    let node = Node::new();
    let image = node.unpack(&[first, second.gzip(), third, unpadded]).await;
    let expected = "again again/new kept lib link opaque opaque/later opaque/sub opaque/sub/new unpadded usr usr/lib usr/lib/x \
        was_directory was_file";
    assert_eq!(listing(&image.root).join(" "), expected);
    assert_eq!(["kept", "link", "unpadded"].map(|name| fs::read_to_string(image.root.join(name)).unwrap()), ["22", "1", "abc"]);
    assert!(image.root.join("was_directory").is_file() && image.root.join("was_file").is_dir());
    assert_eq!(image.size, 6);
}

#[tokio::test]
async fn the_setuid_programs_that_remain_are_recorded() {
    let modes = [("./bin/suexec", 0o4755), ("removed", 0o4755), ("replaced", 0o6755), ("plain", 0o755)];
    let add = |layer: Layer, (path, mode)| layer.entry(EntryType::Regular, path, b"x", |header| header.set_mode(mode));
    let layers = [modes.into_iter().fold(layer(), add), layer().file(".wh.removed", "").file("replaced", "")];
    assert_eq!(Node::new().unpack(&layers).await.setuid_programs, ["/bin/suexec"]);
}

#[tokio::test]
async fn attributes_are_kept_except_those_that_grant_privileges() {
    let node = Node::new();
    let with = |mode| {
        move |header: &mut tar::Header| {
            header.set_mode(mode);
            header.set_uid(33);
            header.set_gid(44);
        }
    };
    let names = ["user.note", "user.overlay.redirect", "trusted.overlay.opaque", "security.capability"];
    let keys = names.map(|name| format!("SCHILY.xattr.{name}"));
    let hostile = layer()
        .pax(&keys.each_ref().map(|key| (key.as_str(), "y")))
        .entry(EntryType::Regular, "su", b"x", with(0o6750))
        .entry(EntryType::Directory, "tmp", b"", with(0o3777))
        .entry(EntryType::Fifo, "tmp/fifo", b"", with(0o640))
        .entry(EntryType::Char, "mem", b"", with(0o666))
        .entry(EntryType::Block, "sda", b"", with(0o666))
        .symlink("link", "su");
    let root = node.unpack(&[hostile]).await.root;
    assert_eq!(listing(&root), ["link", "su", "tmp", "tmp/fifo"]);
    let all = ["su", "tmp", "tmp/fifo", "link"].map(|name| root.join(name).symlink_metadata().unwrap());
    assert_eq!(all.each_ref().map(|metadata| metadata.mode() & 0o7777), [0o750, 0o3777, 0o640, 0o777]);
    assert!(all[2].file_type().is_fifo() && all.iter().all(|metadata| metadata.mtime() == 1000));
    let mut buffer = [0; 200];
    let has = names.map(|name| rustix::fs::getxattr(root.join("su"), name, &mut buffer).is_ok());
    assert_eq!(has, [true, false, false, false]);

    if node.settings.id_count > 0 {
        let base = node.settings.id_base;
        assert_eq!(all.map(|metadata| (metadata.uid() - base, metadata.gid() - base)), [(33, 44), (33, 44), (33, 44), (0, 0)]);
        assert_eq!(root.metadata().unwrap().uid(), base);
        // Shifted in 32 bits, this would be the node's root.
        let foreign = layer().entry(EntryType::Regular, "a", b"", |header| header.set_uid((1 << 32) - u64::from(base)));
        let foreign = foreign.entry(EntryType::Directory, "b", b"", |header| {
            header.set_uid(7);
            header.set_gid(197_121);
        });
        let image = node.unpack(&[foreign.pax(&[("uid", "5000000000")]).symlink("c", "a")]).await;
        let owners = ["a", "b", "c"].map(|name| image.root.join(name).symlink_metadata().unwrap());
        assert_eq!(owners.map(|of| (of.uid() - base, of.gid() - base)), [(65_534, 0), (7, 65_534), (65_534, 0)]);
        assert_eq!(image.files_of_nobody, 3);
    }
}

#[tokio::test]
async fn without_shifted_ids_the_owner_can_remove_every_directory() {
    let mut node = Node::new();
    node.settings.id_count = 0;
    let closed = |layer: Layer, path| layer.entry(EntryType::Directory, path, b"", |header| header.set_mode(0o050));
    let root = node.unpack(&[["./", "a"].into_iter().fold(layer(), closed)]).await.root;
    assert_eq!([".", "a"].map(|name| root.join(name).metadata().unwrap().mode() & 0o7777), [0o755, 0o750]);
}

#[tokio::test]
async fn an_entry_for_the_root_does_not_close_it() {
    let node = Node::new();
    for name in ["./", ".", "/", "a/.."] {
        let image = node.unpack(&[layer().entry(EntryType::Directory, name, b"", |header| header.set_mode(0o700))]).await;
        assert_eq!(image.root.metadata().unwrap().mode() & 0o7777, 0o755, "{name}");
    }
}

#[tokio::test]
async fn links_and_dots_stay_inside_the_root() {
    let node = Node::new();
    let outside = node.directory.path().join("outside");
    fs::create_dir(&outside).unwrap();
    fs::write(outside.join("secret"), "mine").unwrap();
    let path = outside.to_str().unwrap();
    let links =
        layer().symlink("absolute", path).symlink("relative", "../../../../outside").symlink("file", &format!("{path}/secret"));
    let writes = layer().file("absolute/a", "").file("relative/b", "").file("../../../../outside/c", "").file("file", "theirs");
    let writes = writes.file("absolute/.wh.secret", "").file("relative/.wh..wh..opq", "").file(".wh...", "").file(".wh..", "");
    let image = node.unpack(&[links.clone(), writes]).await;
    assert!(image.root.join(&path[1..]).join("a").exists());
    assert_eq!(listing(&image.root.join("outside")), ["b", "c"]);

    for target in [&format!("{path}/secret"), "absolute/secret", "../../../../outside/secret", "."] {
        let reference = node.registry.push("link", &[links.clone().hard_link("stolen", target)]);
        node.refuses(&reference, "layer 1 cannot be unpacked: `stolen`: it is a hard link to").await;
    }
    assert_eq!(listing(&outside), ["secret"]);
    assert_eq!(fs::read_to_string(outside.join("secret")).unwrap(), "mine");
}

#[tokio::test]
async fn malformed_layers_are_refused() {
    let node = Node::new();
    let cut = |layer: Layer, length: usize| Layer(layer.0[..length].to_vec());
    for (layer, text) in [
        (layer().symlink("loop", "loop").file("loop/a", ""), "too many symbolic links"),
        (layer().symlink("..", "/etc"), "the root must be a directory"),
        (layer().symlink("empty\n", ""), "the target of the link is empty"),
        (layer().pax(&[("path", &"n".repeat(256))]).file("a", ""), "a name in the path is too long"),
        (layer().pax(&[("GNU.sparse.major", "1")]).file("a", ""), "sparse files in the pax format"),
        (layer().entry(EntryType::new(b'M'), "a", b"", |_| {}), "entries of type `M`"),
        (cut(layer().file("a", "abcdef"), 515), "the archive ends within this entry"),
        (cut(layer().file("a", [1; 2000]), 1024), "layer 1 cannot be unpacked: `a`"),
        (cut(layer().file("a", "abc").gzip(), 30), "layer 1 cannot be unpacked"),
        (Layer(vec![b'x'; 2000]), "layer 1 cannot be unpacked"),
    ] {
        node.refuses(&node.registry.push("bad", &[layer]), text).await;
    }
}

#[tokio::test]
async fn every_amount_is_bounded() {
    let mut node = Node::new();
    let small = Limits { max_manifest_bytes: 10_000, max_layers: 2, max_files: 50, max_depth: 30, ..node.settings.limits };
    node.settings.limits = Limits { max_unpacked_bytes: 100_000, max_metadata_bytes: 2000, ..small };
    let many =
        |count, add: fn(Layer, &str) -> Layer| (0..count).fold(layer(), |layer, number| add(layer, &format!("{number}")));
    let claim = |kind| layer().entry(kind, "a", &[b'a'; 50_000], |header| header.set_size(u64::MAX / 4));
    for (layers, setting) in [
        (vec![layer(); 3], "max_layers"),
        (vec![many(30, |layer, name| layer.file(name, "")); 2], "max_files"),
        (vec![many(3, |layer, name| layer.file(&format!("{name}/{}", "d/".repeat(25)), ""))], "max_files"),
        (vec![layer().file("zeros", [0; 60_000]).gzip(); 2], "max_unpacked_bytes"),
        (vec![claim(EntryType::Directory)], "max_unpacked_bytes"),
        (vec![claim(EntryType::GNULongName)], "max_manifest_bytes"),
        (vec![many(30, |layer, name| layer.symlink(name, &"t".repeat(99)))], "max_metadata_bytes"),
        (vec![layer().symlink("s", &"t".repeat(99)), many(30, |layer, name| layer.hard_link(name, "s"))], "max_metadata_bytes"),
        (vec![layer().pax(&[("SCHILY.xattr.user.a", &"v".repeat(2000))]).directory("a")], "max_metadata_bytes"),
        (vec![layer().symlink("deep", &"d/".repeat(30)).file("deep/a", "")], "max_depth"),
    ] {
        node.refuses(&node.registry.push("large", &layers), &format!("the node's limit `{setting}`")).await;
    }
    node.settings.limits.min_free_bytes = 1 << 60;
    node.refuses(&node.registry.push("small", &[layer()]), "no room in the image store").await;
}

#[tokio::test]
async fn users_are_those_of_the_image_and_never_those_of_the_node() {
    let node = Node::new();
    let tables = layer()
        .file("real/passwd", "# comment\nbroken\nroot:x:0:0::/root:/bin/sh\nweb:x:33:34::/srv:/bin/false\n")
        .file("real/group", "web:x:34:\nlogs:x:4:other,web\nempty:x:5:\n")
        .symlink("etc", "../../../../../../../real");
    let image = node.unpack(&[tables]).await;
    for (text, uid, gid, additional_gids, home) in [
        ("", 0, 0, vec![], "/root"),
        ("web", 33, 34, vec![4], "/srv"),
        ("33", 33, 34, vec![4], "/srv"),
        ("web:logs", 33, 4, vec![], "/srv"),
        ("1000", 1000, 0, vec![], "/"),
        ("1000:7", 1000, 7, vec![], "/"),
    ] {
        assert_eq!(image.resolve_user(text), Ok(User { uid, gid, additional_gids, home: home.into() }), "{text}");
    }
    assert_eq!(image.resolve_user("web:none").unwrap_err().to_string(), "the image has no group `none` in /etc/group");
    assert_eq!(image.locate(Path::new("/etc/./group")), Some(image.root.join("real/group")));

    let fifo = layer().entry(EntryType::Fifo, "etc/passwd", b"", |_| {});
    for hostile in [layer().symlink("etc/passwd", "/etc/passwd"), layer().symlink("etc", "../../../../../../../../etc"), fifo] {
        let error = node.unpack(&[hostile]).await.resolve_user("root").unwrap_err();
        assert_eq!(error.to_string(), "the image has no user `root` in /etc/passwd");
    }
}
