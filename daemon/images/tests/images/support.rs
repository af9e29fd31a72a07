//! Layers, a registry and a node for tests.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use drover_images::{Digest, Error, Image, Reference, Settings, Store, pull};
use rustix::fs::XattrFlags;
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use serde_json::{Value, json};
use tar::{EntryType, Header};
use tempfile::TempDir;

/// A tar archive. Paths are written as they are, however hostile.
#[derive(Default, Clone)]
pub(crate) struct Layer(pub(crate) Vec<u8>);

impl Layer {
    pub(crate) fn entry(mut self, kind: EntryType, path: &str, data: &[u8], change: impl FnOnce(&mut Header)) -> Self {
        let mut header = Header::new_ustar();
        header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
        header.set_entry_type(kind);
        header.set_size(data.len() as u64);
        header.set_mode(0o755);
        header.set_mtime(1000);
        change(&mut header);
        header.set_cksum();
        self.0.extend([header.as_bytes(), data].concat());
        self.0.resize(self.0.len().next_multiple_of(512), 0);
        self
    }

    pub(crate) fn file(self, path: &str, data: impl AsRef<[u8]>) -> Self {
        self.entry(EntryType::Regular, path, data.as_ref(), |_| {})
    }

    pub(crate) fn directory(self, path: &str) -> Self {
        self.entry(EntryType::Directory, path, b"", |_| {})
    }

    pub(crate) fn symlink(self, path: &str, target: &str) -> Self {
        self.entry(EntryType::Symlink, path, b"", |header| header.set_link_name_literal(target).unwrap())
    }

    pub(crate) fn hard_link(self, path: &str, target: &str) -> Self {
        self.entry(EntryType::Link, path, b"", |header| header.set_link_name_literal(target).unwrap())
    }

    /// Records for the next entry.
    pub(crate) fn pax(self, records: &[(&str, &str)]) -> Self {
        let line = |(key, value): &(&str, &str)| format!("{:05} {key}={value}\n", key.len() + value.len() + 8);
        self.entry(EntryType::XHeader, "pax", records.iter().map(line).collect::<String>().as_bytes(), |_| {})
    }

    pub(crate) fn gzip(self) -> Self {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(&self.0).unwrap();
        Self(encoder.finish().unwrap())
    }
}

pub(crate) fn layer() -> Layer {
    Layer::default()
}

#[derive(Clone)]
pub(crate) struct Request {
    pub(crate) method: String,
    pub(crate) path: String,
    headers: BTreeMap<String, String>,
    /// What a correct registry has at this path.
    pub(crate) content: Option<Vec<u8>>,
}

impl Request {
    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", String::as_str)
    }

    pub(crate) fn is_for(&self, layer: &Layer) -> bool {
        self.path.ends_with(Digest::of(&layer.0).hex())
    }

    pub(crate) fn offset(&self) -> usize {
        self.header("range").trim_start_matches("bytes=").trim_end_matches('-').parse().unwrap_or(0)
    }

    /// The correct response.
    pub(crate) fn response(&self) -> Vec<u8> {
        match (&self.content, self.offset()) {
            (None, _) => response(404, "", br#"{"errors": [{"code": "MANIFEST_UNKNOWN", "message": "unknown\nto us"}]}"#),
            (Some(content), _) if self.method == "HEAD" => {
                response(200, &format!("docker-content-digest: {}\r\n", Digest::of(content)), b"")
            }
            (Some(content), 0) => response(200, "", content),
            (Some(content), offset) => {
                let range = format!("content-range: bytes {offset}-{}/{}\r\n", content.len() - 1, content.len());
                response(206, &range, &content[offset..])
            }
        }
    }
}

pub(crate) fn response(status: u16, headers: &str, body: &[u8]) -> Vec<u8> {
    [format!("HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-length: {}\r\n{headers}\r\n", body.len()).as_bytes(), body]
        .concat()
}

/// Returns when the client has closed the connection.
pub(crate) fn hang(stream: &mut TcpStream) -> Vec<u8> {
    _ = std::io::copy(stream, &mut std::io::sink());
    Vec::new()
}

/// Returns what is to be sent before the connection is closed. It may also write to the connection itself.
type Behaviour = dyn Fn(&Request, &mut TcpStream) -> Vec<u8> + Send + Sync;

pub(crate) struct Registry {
    pub(crate) host: String,
    shared: Arc<Mutex<Shared>>,
}

struct Shared {
    /// By the last component of the path.
    content: BTreeMap<String, Vec<u8>>,
    requests: Vec<Request>,
    behaviour: Arc<Behaviour>,
}

impl Registry {
    pub(crate) fn start() -> Self {
        Self::listen(None)
    }

    /// Writes its certificate to `ca_file`.
    pub(crate) fn with_tls(ca_file: &Path) -> Self {
        let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        fs::write(ca_file, own.cert.pem()).unwrap();
        let key = own.signing_key.serialize_der().try_into().unwrap();
        let tls = ServerConfig::builder().with_no_client_auth().with_single_cert(vec![own.cert.der().clone()], key);
        Self::listen(Some(Arc::new(tls.unwrap())))
    }

    fn listen(tls: Option<Arc<ServerConfig>>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let behaviour = Arc::new(|request: &Request, _: &mut TcpStream| request.response());
        let shared = Arc::new(Mutex::new(Shared { content: BTreeMap::new(), requests: Vec::new(), behaviour }));
        let registry = Self { host: listener.local_addr().unwrap().to_string(), shared: Arc::clone(&shared) };
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let (shared, tls, socket) = (Arc::clone(&shared), tls.clone(), stream.try_clone().unwrap());
                std::thread::spawn(move || match tls {
                    Some(tls) => serve(StreamOwned::new(ServerConnection::new(tls).unwrap(), stream), socket, &shared),
                    None => serve(stream, socket, &shared),
                });
            }
        });
        registry
    }

    pub(crate) fn behave(&self, behaviour: impl Fn(&Request, &mut TcpStream) -> Vec<u8> + Send + Sync + 'static) {
        self.shared.lock().unwrap().behaviour = Arc::new(behaviour);
    }

    pub(crate) fn requests(&self, wanted: impl Fn(&Request) -> bool) -> Vec<Request> {
        self.shared.lock().unwrap().requests.iter().filter(|request| wanted(request)).cloned().collect()
    }

    /// Stores a blob or a manifest, and returns its descriptor.
    pub(crate) fn put(&self, bytes: &[u8]) -> Value {
        self.shared.lock().unwrap().content.insert(Digest::of(bytes).to_string(), bytes.to_vec());
        json!({"mediaType": "application/vnd.oci.image.layer.v1.tar", "digest": Digest::of(bytes), "size": bytes.len()})
    }

    pub(crate) fn manifest(&self, config: &Value, layers: &[Layer]) -> Value {
        let layers: Vec<_> = layers.iter().map(|layer| self.put(&layer.0)).collect();
        json!({"schemaVersion": 2, "config": self.put(config.to_string().as_bytes()), "layers": layers})
    }

    pub(crate) fn tag(&self, tag: &str, manifest: &Value) -> Reference {
        self.put(manifest.to_string().as_bytes());
        self.shared.lock().unwrap().content.insert(tag.to_owned(), manifest.to_string().into_bytes());
        format!("{}/some/app:{tag}", self.host).parse().unwrap()
    }

    pub(crate) fn push(&self, tag: &str, layers: &[Layer]) -> Reference {
        self.tag(tag, &self.manifest(&json!({"os": "linux", "architecture": "amd64"}), layers))
    }
}

fn serve(mut stream: impl Read + Write, mut socket: TcpStream, shared: &Mutex<Shared>) -> Option<()> {
    let mut reader = BufReader::new(&mut stream);
    if !reader.fill_buf().ok()?.first()?.is_ascii_uppercase() {
        return stream.write_all(&response(400, "", b"")).ok();
    }
    let mut lines = reader.lines().map_while(Result::ok).take_while(|line| !line.is_empty());
    let line = lines.next()?;
    let (method, path) = (line.split(' ').next()?.to_owned(), line.split(' ').nth(1)?.to_owned());
    let headers =
        lines.filter_map(|line| line.split_once(": ").map(|(name, value)| (name.to_owned(), value.to_owned()))).collect();
    let mut shared = shared.lock().unwrap();
    let request = Request { content: shared.content.get(path.rsplit('/').next()?).cloned(), method, path, headers };
    shared.requests.push(request.clone());
    let behaviour = Arc::clone(&shared.behaviour);
    drop(shared);
    let bytes = behaviour(&request, &mut socket);
    stream.write_all(&bytes).ok()
}

/// A store, and a registry that it may use.
pub(crate) struct Node {
    pub(crate) registry: Registry,
    pub(crate) settings: Settings,
    pub(crate) directory: TempDir,
}

impl Node {
    /// Ids are shifted only if the tests run as root.
    pub(crate) fn new() -> Self {
        // On a disk, each pull waits for what other programs have written. Before Linux 6.6, tmpfs has no `user.` attributes.
        let has_attributes =
            |memory: &TempDir| rustix::fs::setxattr(memory.path(), "user.a", b"a", XattrFlags::empty()).is_ok();
        let directory =
            tempfile::tempdir_in("/dev/shm").ok().filter(has_attributes).unwrap_or_else(|| tempfile::tempdir().unwrap());
        let is_root = std::os::unix::fs::MetadataExt::uid(&directory.path().metadata().unwrap()) == 0;
        let mut settings =
            Settings { directory: directory.path().join("store"), architecture: "amd64".into(), ..Settings::default() };
        settings.id_count *= u32::from(is_root);
        settings.limits.attempts = 1;
        settings.limits.min_free_bytes = 0;
        let mut node = Self { registry: Registry::start(), settings, directory };
        node.entry(&node.registry.host.clone()).insecure = true;
        node
    }

    pub(crate) fn entry(&mut self, host: &str) -> &mut drover_images::Registry {
        self.settings.registries.entry(host.to_owned()).or_default()
    }

    pub(crate) fn store(&self) -> Store {
        Store::open(&self.settings).unwrap()
    }

    pub(crate) async fn pull(&self, reference: &Reference) -> Result<Image, Error> {
        pull(&self.settings, reference, |_| {}).await
    }

    pub(crate) async fn unpack(&self, layers: &[Layer]) -> Image {
        self.pull(&self.registry.push("latest", layers)).await.unwrap()
    }

    /// The pull must fail with this text in its message, and leave the store as it was.
    pub(crate) async fn refuses(&self, reference: &Reference, text: &str) -> Error {
        let before = self.content();
        let error = self.pull(reference).await.expect_err(text);
        assert!(error.to_string().contains(text) && !error.to_string().contains('\n'), "`{error}` should contain `{text}`");
        assert_eq!(self.content(), before);
        error
    }

    /// All paths in the store.
    pub(crate) fn content(&self) -> Vec<String> {
        self.store();
        listing(&self.settings.directory)
    }
}

/// The paths below `root`, sorted.
pub(crate) fn listing(root: &Path) -> Vec<String> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(root).into_iter().flatten().flatten() {
        let name = entry.file_name().into_string().unwrap();
        if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
            paths.extend(listing(&entry.path()).iter().map(|below| format!("{name}/{below}")));
        }
        paths.push(name);
    }
    paths.sort();
    paths
}

pub(crate) async fn until(what: &str, holds: impl Fn() -> bool) {
    let start = Instant::now();
    while !holds() {
        assert!(start.elapsed() < Duration::from_secs(60), "timeout: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
