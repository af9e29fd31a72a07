//! The downloads of tasks, from servers that misbehave.

use std::cell::RefCell;
use std::fs;
use std::io::{Cursor, Write};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use drover_core::model::tasks::download::Download;
use drover_images::{CACHED_FILE, Digest, DownloadOrder, Settings, clear_unfinished_downloads};
use tar::EntryType;
use tempfile::TempDir;
use zip::write::SimpleFileOptions;

use crate::support::{Layer, Registry, hang, layer, listing, response};

/// `bin/a` with the content `1`, made by xz.
const TAR_XZ: &str = "/Td6WFoAAATm1rRGAgAhAQwAAACPmEGc4Cf/AFtdADEaShsJDkWDrXCFfcNQdmar7//yrBFrInrPmh2L3uNxSpME6OI1kOI4mQTWavOOLyxKzV+pNyZkc6EBnyOe4+cU4q995Ee9BmXXBLB2Aqj7GxOvSsPDFRKUW4AAAL5OdhstGjGUAAF3gFAAAACUVpmvscRn+wIAAAAABFla";

struct Task {
    server: Registry,
    order: DownloadOrder,
    node: TempDir,
}

impl Task {
    fn new() -> Self {
        let node = tempfile::tempdir().unwrap();
        let mut settings = Settings { directory: node.path().join("task"), ..Settings::default() };
        settings.limits.min_free_bytes = 0;
        fs::create_dir(&settings.directory).unwrap();
        Self { server: Registry::start(), order: DownloadOrder::new(settings).unwrap(), node }
    }

    /// Every part of the address but its host is secret.
    fn at(&self, name: &str) -> Download {
        Download::new(&format!("http://me:s3cret@{}/s3cret/{name}?s3cret", self.server.host))
    }

    fn serve(&self, name: &str, content: &[u8]) -> Download {
        let reply = response(200, "", content);
        self.server.behave(move |_, _| reply.clone());
        self.at(name)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.order.settings.directory.join(name)
    }

    /// Returns the paths in the task's directory.
    fn get(&mut self, download: Download) -> Result<Vec<String>, String> {
        let cache = download.is_cached.then(|| self.node.path().join("cache"));
        cache.iter().for_each(|cache| fs::create_dir_all(cache).unwrap());
        self.order.downloads = vec![(download, cache)];
        self.order.execute(&|_| {}).map(|()| listing(&self.path("")))
    }

    #[track_caller]
    fn fails(&mut self, download: Download, text: &str) {
        let error = self.get(download).expect_err(text);
        assert!(
            error.contains(text) && !error.contains("s3cret") && !error.contains("image"),
            "`{error}` should contain `{text}`"
        );
        assert_eq!(listing(self.node.path()), ["task"], "nothing is left after `{error}`");
    }
}

fn zip(path: &str, content: &[u8]) -> Vec<u8> {
    let mut writer = zip::ZipWriter::new(Cursor::new(Vec::new()));
    let time = zip::DateTime::from_date_and_time(2020, 1, 1, 0, 0, 0).unwrap();
    writer.start_file(path, SimpleFileOptions::default().unix_permissions(0o755).last_modified_time(time)).unwrap();
    writer.write_all(content).unwrap();
    writer.add_symlink("link", "bin/a", SimpleFileOptions::default()).unwrap();
    writer.finish().unwrap().into_inner()
}

#[test]
fn every_archive_of_mesos_is_unpacked_and_stays() {
    let (mut task, tar) = (Task::new(), Layer([layer().file("./bin/a", "1").0, vec![0; 1024]].concat()));
    let mut bzip2 = bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::fast());
    bzip2.write_all(&tar.0).unwrap();
    let (gzip, bzip2) = (tar.clone().gzip().0, bzip2.finish().unwrap());
    let xz = data_encoding::BASE64.decode(TAR_XZ.as_bytes()).unwrap();
    let [padded_gzip, padded_bzip2] = [&gzip, &bzip2].map(|content| [content, &[0; 512][..]].concat());
    let kinds = [
        ("tar", &tar.0),
        ("tar.gz", &gzip),
        ("tgz", &padded_gzip),
        ("tar.bz2", &bzip2),
        ("tbz2", &padded_bzip2),
        ("tar.xz", &xz),
        ("txz", &xz),
    ];
    for (suffix, content) in kinds {
        let name = format!("x.{suffix}");
        assert_eq!(task.get(task.serve(&name, content)).unwrap(), ["bin", "bin/a", &name]);
        let found = task.path("bin/a").metadata().unwrap();
        assert_eq!((fs::read(task.path("bin/a")).unwrap(), found.mode() & 0o7777, found.mtime()), (b"1".into(), 0o755, 1000));
        assert_eq!(&fs::read(task.path(&name)).unwrap(), content);
    }
    assert_eq!(task.get(task.serve("x.zip", &zip("bin/a", b"1"))).unwrap(), ["bin", "bin/a", "link", "x.zip"]);
    let found = task.path("link").metadata().unwrap();
    assert_eq!((found.len(), found.mode() & 0o7777, found.mtime()), (1, 0o755, 1_577_836_800));
    assert_eq!(task.get(task.serve("x.gz", &Layer(b"1".into()).gzip().0)).unwrap(), ["x", "x.gz"]);
    assert_eq!(fs::read(task.path("x")).unwrap(), b"1");
}

#[test]
fn options_decide_on_the_name_the_mode_and_the_unpacking() {
    let mut task = Task::new();
    let tar =
        layer().file(".wh.a", "").entry(EntryType::Directory, "d", b"", |header| header.set_mode(0o2555)).symlink("l", "/usr");
    let archive = task.serve("x.tar", &tar.0);
    assert_eq!(
        task.get(Download { path: Some("a/y.tar".into()), ..archive.clone() }).unwrap(),
        [".wh.a", "a", "a/y.tar", "d", "l"]
    );
    assert_eq!(task.path("d").metadata().unwrap().mode() & 0o7777, 0o755);
    for (download, mode) in
        [(Download { is_extracted: false, ..archive.clone() }, 0o644), (Download { is_executable: true, ..archive }, 0o755)]
    {
        assert_eq!(task.get(download).unwrap(), ["x.tar"]);
        assert_eq!(task.path("x.tar").metadata().unwrap().mode() & 0o7777, mode);
    }
}

#[test]
fn later_downloads_add_to_earlier_ones_within_common_limits() {
    let mut task = Task::new();
    let file = task.node.path().join("b");
    fs::write(&file, "2").unwrap();
    let copy = Download { path: Some("d/b".into()), ..Download::new(&format!("file://{}", file.display())) };
    let tar = layer().file("d/a", "1").file("d/b", "1").0;
    task.order.downloads = vec![(task.serve("x.tar", &tar), None), (copy, None)];
    let totals = RefCell::new(Vec::new());
    task.order.execute(&|progress| totals.borrow_mut().push(progress.total_bytes)).unwrap();
    assert_eq!(["d/a", "d/b"].map(|name| fs::read_to_string(task.path(name)).unwrap()), ["1", "2"]);
    assert_eq!((totals.borrow().first(), totals.borrow().last()), (Some(&2048), Some(&1)));
    task.order.settings.limits.max_download_bytes = 2048;
    assert!(task.order.execute(&|_| {}).unwrap_err().starts_with(&format!("download 2 from {}: too large", file.display())));
}

#[test]
fn a_redirect_to_another_server_gets_no_secret_and_a_proxy_gets_its_login() {
    let (mut task, other) = (Task::new(), Registry::start());
    other.behave(|_, _| response(200, "", b"1"));
    let location = format!("location: http://{}/b\r\n", other.host);
    task.server.behave(move |_, _| response(302, &location, b""));
    assert_eq!(task.get(task.at("a")).unwrap(), ["a"]);
    assert_eq!(task.server.requests(|_| true)[0].header("authorization"), "Basic bWU6czNjcmV0");
    assert_eq!(task.server.requests(|_| true)[0].header("accept-encoding"), "identity");
    assert_eq!(
        other.requests(|request| request.header("authorization").is_empty() && request.header("referer").is_empty()).len(),
        1
    );

    let login = task.node.path().join("login");
    fs::write(&login, "a:b\n").unwrap();
    let (proxy, proxy_credentials_file) = (Some(format!("http://{}", other.host)), Some(login));
    task.order = DownloadOrder::new(Settings { proxy, proxy_credentials_file, ..task.order.settings.clone() }).unwrap();
    assert_eq!(task.get(task.at("c")).unwrap(), ["c"]);
    assert_eq!(other.requests(|request| request.path.contains("/c?"))[0].header("proxy-authorization"), "Basic YTpi");
}

#[test]
fn a_bad_server_has_a_clear_reason_and_leaves_nothing() {
    let mut task = Task::new();
    task.order.settings.limits.idle_timeout_seconds = 1;
    task.order.settings.limits.max_download_bytes = 1 << 20;
    let head = |length: u64| format!("HTTP/1.1 200 -\r\ncontent-length: {length}\r\n\r\nabc").into_bytes();
    let too_large = "too large; the limit is 1048576 (`max_download_bytes`";
    for (reply, text) in [
        (response(404, "", b"s3cret"), "the status 404 Not Found"),
        (response(302, "location: /s3cret\r\n", b""), "too many redirects"),
        (response(302, "location: file:///s3cret\r\n", b""), "download 1 from 127.0.0.1:"),
        (head(10), "the response ends after 3 of 10 bytes"),
        (head(10 << 30), too_large),
    ] {
        task.server.behave(move |_, _| reply.clone());
        task.fails(task.at("a"), text);
    }
    for start in [Vec::new(), head(10)] {
        task.server.behave(move |_, stream| stream.write_all(&start).map(|()| hang(stream)).unwrap());
        task.fails(task.at("a"), "the server sent nothing for 1 s");
    }
    let last = std::cell::Cell::new(0);
    task.order.execute(&|progress| last.set(progress.downloaded_bytes)).unwrap_err();
    assert_eq!(last.get(), 3, "what has arrived before a pause is reported");
    task.server.behave(|_, stream| {
        stream.write_all(b"HTTP/1.1 200 -\r\n\r\n").unwrap();
        while stream.write_all(&[0; 1 << 16]).is_ok() {}
        Vec::new()
    });
    task.fails(task.at("a"), too_large);
    task.fails(Download { sha256: Some(Digest::of(b"2").hex().into()), ..task.serve("a", b"1") }, "another sha256");
    task.order.settings.limits.min_free_bytes = u64::MAX;
    task.fails(task.serve("a", b"1"), "no room on the node");
}

#[test]
fn only_a_trusted_server_and_a_regular_file_are_read() {
    let (mut task, files) = (Task::new(), tempfile::tempdir().unwrap());
    _ = rustls::crypto::ring::default_provider().install_default();
    let server = Registry::with_tls(&files.path().join("ca.pem"));
    task.fails(Download::new(&format!("https://{}/s3cret", server.host)), "certificate");
    assert!(server.requests(|_| true).is_empty());
    let fifo = files.path().join("fifo");
    rustix::fs::mknodat(rustix::fs::CWD, &fifo, rustix::fs::FileType::Fifo, rustix::fs::Mode::RWXU, 0).unwrap();
    task.fails(Download::new(fifo.to_str().unwrap()), "not a regular file");
    task.fails(Download::new(&format!("{}/a", files.path().display())), "No such file");
}

#[test]
fn a_bad_archive_has_a_clear_reason_and_leaves_nothing() {
    let mut task = Task::new();
    (task.order.settings.limits.max_unpacked_bytes, task.order.settings.limits.max_files) = (1 << 20, 10);
    (task.order.mount_points, task.order.disk_limit) = (vec!["data".into()], Some(1 << 19));
    let (node, zeros) = (task.node.path().to_str().unwrap().to_owned(), vec![0; 2 << 20]);
    let mut wrong_checksum = layer().file("a", "1").file("", "").0;
    wrong_checksum[1024..].fill(0);
    let mut wrong_checksum = Layer(wrong_checksum).gzip().0;
    *wrong_checksum.iter_mut().nth_back(5).unwrap() ^= 1;
    for (name, content, text) in [
        (
            "a.tar",
            layer().file("a", "1").file("b/../../out", "1").0,
            "`b/../../out`: the path leads out of the task's directory",
        ),
        ("a.tar", layer().file(&format!("{node}/out"), "1").0, "the path leads out"),
        ("a.tar", layer().symlink("a", &node).file("a/out", "1").0, "`a/out`: the path passes a link that leads out"),
        ("a.tar", layer().symlink("a", "..").file("a/out", "1").0, "passes a link that leads out"),
        ("a.tar", layer().hard_link("a", "../out").0, "the path leads out"),
        ("a.zip", zip("../out", b"1"), "`../out`: the path leads out"),
        ("a.tar", layer().symlink("data", &node).0, "`data`, which is the path of a volume"),
        ("a.tgz", layer().file("a", &zeros).gzip().0, "too large when unpacked"),
        ("a.zip", zip("a", &zeros), "too large when unpacked"),
        ("a.gz", Layer(zeros.clone()).gzip().0, "too large when unpacked"),
        ("a.tgz", layer().file("a", &zeros[..1 << 19]).gzip().0, "the task's `disk` is limited"),
        ("a.tar", (0..11).fold(layer(), |tar, number| tar.file(&number.to_string(), "")).0, "too many files"),
        ("a.tgz", wrong_checksum, "checksum"),
        ("a.txz", b"<html>".into(), "it cannot be unpacked"),
        ("a.zip", b"<html>".into(), "it cannot be unpacked"),
    ] {
        task.fails(task.serve(name, &content), text);
    }
}

#[test]
fn a_cached_file_needs_no_server_unless_it_is_corrupt_or_too_large() {
    let (mut task, tar) = (Task::new(), layer().file("a", "1").0);
    let download = Download { is_cached: true, sha256: Some(Digest::of(&tar).hex().into()), ..task.serve("x.tar", &tar) };
    let requests_after = |task: &mut Task| {
        assert_eq!(task.get(download.clone()).unwrap(), ["a"]);
        task.server.requests(|_| true).len()
    };
    assert_eq!([requests_after(&mut task), requests_after(&mut task)], [1, 2]);
    task.order.max_cache_bytes = 1024;
    assert_eq!([requests_after(&mut task), requests_after(&mut task)], [3, 3]);
    fs::write(task.node.path().join("cache").join(CACHED_FILE), [1; 4096]).unwrap();
    assert_eq!([requests_after(&mut task), requests_after(&mut task)], [4, 4]);
}

#[test]
fn what_cannot_be_unpacked_does_not_stay_in_the_cache() {
    let mut task = Task::new();
    task.order.max_cache_bytes = 1 << 20;
    let download = Download { is_cached: true, ..task.serve("x.tgz", b"<html>") };
    assert!(task.get(download.clone()).unwrap_err().contains("it cannot be unpacked"));
    task.serve("x.tgz", &layer().file("a", "1").gzip().0);
    assert_eq!(task.get(download).unwrap(), ["a"]);
}

#[test]
fn only_interrupted_downloads_are_cleared() {
    let mut task = Task::new();
    let directory = task.path("");
    task.get(task.serve("a", b"1")).unwrap();
    clear_unfinished_downloads(&directory).unwrap();
    assert_eq!(listing(&directory), ["a"]);
    let interrupted = std::panic::AssertUnwindSafe(|| task.order.execute(&|_| panic!("killed")));
    assert!(std::panic::catch_unwind(interrupted).is_err() && !listing(&directory).is_empty());
    clear_unfinished_downloads(&directory).unwrap();
    assert_eq!(listing(&directory), [""; 0]);
}
