//! The files of a release, and a master that runs on them with its clock stopped at the time when they were written. So no certificate or
//! token expires, no job is due, and no history is removed.

use crate::support::{Reply, eventually, soon};
use drover_api::routes::{Route, pattern};
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released");

/// The lines of a file, without comments.
fn lines(path: &Path) -> Vec<String> {
    let text = std::fs::read_to_string(path).unwrap_or_default();
    text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).map(str::to_owned).collect()
}

/// The complete JSON objects in a file or a stream, whatever is between them.
pub(crate) fn json_values(mut bytes: &[u8]) -> Vec<Value> {
    let mut values = Vec::new();
    while let Some(start) = bytes.iter().position(|byte| *byte == b'{') {
        let mut stream = serde_json::Deserializer::from_slice(&bytes[start..]).into_iter();
        let Some(Ok(value)) = stream.next() else { break };
        values.push(value);
        bytes = &bytes[start + stream.byte_offset()..];
    }
    values
}

pub(crate) struct Release {
    pub(crate) dir: PathBuf,
    names: BTreeMap<String, String>,
    corrected: Vec<String>,
}

impl Release {
    pub(crate) fn all() -> Vec<Self> {
        let dirs = std::fs::read_dir(DIRECTORY).unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.is_dir());
        let read = |dir: PathBuf| {
            let names = serde_json::from_slice(&std::fs::read(dir.join("names.json")).unwrap()).unwrap();
            Self { names, corrected: lines(&dir.join("corrected.txt")), dir }
        };
        let releases: Vec<Self> = dirs.map(read).collect();
        assert!(!releases.is_empty());
        releases
    }

    pub(crate) fn name(&self, of: &str) -> &str {
        &self.names[of]
    }

    /// The responses by their requests.
    pub(crate) fn recorded(&self) -> Map<String, Value> {
        let lines = lines(&self.dir.join("responses.jsonl"));
        lines.iter().map(|line| serde_json::from_str::<(String, Value)>(line).unwrap()).collect()
    }

    pub(crate) fn store(&self, responses: &Map<String, Value>) {
        let text: String = responses.iter().map(|pair| json!(pair).to_string() + "\n").collect();
        std::fs::write(self.dir.join("responses.jsonl"), text).unwrap();
    }

    /// Whether `corrected.txt` allows a difference.
    pub(crate) fn is_corrected(&self, line: &str, pointer: &str) -> bool {
        self.corrected.iter().any(|entry| {
            let (request, allowed) = entry.rsplit_once(" => ").unwrap();
            request.strip_suffix('*').map_or(request == line, |start| line.starts_with(start)) && matches(allowed, pointer)
        })
    }
}

/// `*` is one segment, and `**` at the end one or more.
fn matches(pattern: &str, path: &str) -> bool {
    let mut segments = path.split('/');
    let is_start =
        pattern.split('/').all(|wanted| segments.next().is_some_and(|found| wanted == found || wanted.starts_with('*')));
    is_start && (pattern.ends_with("**") || segments.next().is_none())
}

/// A line of `requests.txt`.
pub(crate) struct Request {
    pub(crate) line: String,
    is_stream: bool,
    is_invalid: bool,
    method: String,
    target: String,
    body: String,
}

impl Request {
    pub(crate) fn all() -> Vec<Self> {
        lines(&Path::new(DIRECTORY).join("requests.txt")).iter().map(|line| Self::parse(line)).collect()
    }

    pub(crate) fn parse(line: &str) -> Self {
        let (stream, invalid) = (line.strip_prefix("stream "), line.strip_prefix("invalid "));
        let mut words = stream.or(invalid).unwrap_or(line).splitn(3, ' ').map(str::to_owned);
        let (method, target, body) = (words.next().unwrap(), words.next().unwrap(), words.next().unwrap_or_default());
        Self { line: line.to_owned(), is_stream: stream.is_some(), is_invalid: invalid.is_some(), method, target, body }
    }

    /// Whether it is a valid request for a row of the table of routes.
    pub(crate) fn uses(&self, route: &Route) -> bool {
        let path = self.target.split('?').next().unwrap();
        let segments: Vec<String> =
            path.strip_prefix(route.prefix).unwrap_or(path).split('/').skip(1).map(str::to_owned).collect();
        !self.is_invalid
            && route.methods.iter().any(|method| method.as_str() == self.method)
            && route.patterns.iter().any(|wanted| pattern::matches(wanted, &segments, |_| {}))
    }
}

/// Ended when dropped.
pub(crate) struct FrozenMaster<'a> {
    release: &'a Release,
    api: SocketAddr,
    process: Child,
    _data_dir: TempDir,
}

impl Drop for FrozenMaster<'_> {
    fn drop(&mut self) {
        // It may have ended by itself, which the test has noticed then.
        let _gone = self.process.kill();
        let _status = self.process.wait();
    }
}

impl<'a> FrozenMaster<'a> {
    /// Starts `program` on a data directory that `fill` has filled, and waits for its first decision as the leader.
    pub(crate) async fn start(release: &'a Release, program: &str, fill: impl FnOnce(&Path)) -> Self {
        let faketime = format!("/usr/lib/{}-linux-gnu/faketime/libfaketimeMT.so.1", std::env::consts::ARCH);
        assert!(Path::new(&faketime).exists(), "install Debian's package libfaketime");
        drover_pki::install_crypto_provider();
        let data_dir = tempfile::tempdir().unwrap();
        fill(data_dir.path());
        let [api, cluster] = [(); 2].map(|()| crate::support::free_address());
        let config = data_dir.path().join("drover.toml");
        let text = format!(
            "name = \"n1\"\ndata_dir = {:?}\n[master]\napi_listen = \"{api}\"\ncluster_listen = \"{cluster}\"\n\
             advertise = \"n1:7071\"\napi_socket = \"off\"\nagent_timeout = \"1h\"\n",
            data_dir.path()
        );
        std::fs::write(&config, text).unwrap();
        let mut command = Command::new(program);
        command.arg("master").arg("--config").arg(config).env_clear().stdin(Stdio::null());
        command.envs([("LD_PRELOAD", faketime.as_str()), ("FAKETIME", release.name("time")), ("TZ", "UTC")]);
        command.envs([("FAKETIME_DONT_FAKE_MONOTONIC", "1"), ("NO_FAKE_STAT", "1"), ("DROVER_LOG", "error")]);
        let master = Self { release, api, process: command.spawn().unwrap(), _data_dir: data_dir };
        let queue = Request::parse("GET /v2/queue");
        eventually("an app waits for a node", async || master.try_ask(&queue).await?["body"]["queue"].get(0).map(drop)).await;
        master
    }

    /// Waits until no deployment names an app or a pod.
    pub(crate) async fn wait_deployed(&self, id: &str) {
        let (list, quoted) = (Request::parse("GET /v2/deployments"), json!(id).to_string());
        eventually("it is deployed", async || (!self.ask(&list).await.to_string().contains(&quoted)).then_some(())).await;
    }

    /// Returns the status, the body, and the headers that clients act on.
    pub(crate) async fn ask(&self, request: &Request) -> Value {
        self.try_ask(request).await.unwrap_or_else(|| panic!("no response to {}", request.line))
    }

    async fn try_ask(&self, request: &Request) -> Option<Value> {
        let named = |text: &str| {
            self.release.names.iter().fold(text.to_owned(), |text, (key, name)| text.replace(&format!("<{key}>"), name))
        };
        let (method, target, body) = (&request.method, named(&request.target), named(&request.body));
        let is_form = body.starts_with(char::is_alphabetic);
        let content_type = if is_form { "application/x-www-form-urlencoded" } else { "application/json" };
        let accept = if request.is_stream && method == "GET" { "text/event-stream" } else { "*/*" };
        // A response to HTTP/1.0 has no chunks.
        let text = format!(
            "{method} {target} HTTP/1.0\r\nHost: localhost\r\nAuthorization: Bearer {}\r\nAccept: {accept}\r\n\
             Content-Type: {content_type}\r\nContent-Length: {}\r\n\r\n{body}",
            self.release.name("secret"),
            body.len()
        );
        let mut stream = TcpStream::connect(self.api).await.ok()?;
        stream.write_all(text.as_bytes()).await.ok()?;
        let mut bytes = Vec::new();
        while soon(&request.line, stream.read_buf(&mut bytes)).await.ok()? > 0 {
            if request.is_stream && Reply::parse(&bytes).is_some_and(|reply| !json_values(&reply.body).is_empty()) {
                break;
            }
        }
        let reply = Reply::parse(&bytes)?;
        let mut response = json!({ "status": reply.status, "body": comparable_body(request, &reply) });
        for name in ["content-type", "etag", "location"] {
            if let Some(value) = reply.header(name) {
                response[name] = value.into();
            }
        }
        Some(response)
    }
}

/// The part of a body that stays the same between releases.
fn comparable_body(request: &Request, reply: &Reply) -> Value {
    let (text, mut values) = (reply.text(), json_values(&reply.body));
    if request.is_invalid {
        let errors = values.iter().flat_map(|value| value.as_object().unwrap().values()).filter_map(Value::as_array).flatten();
        return json!(errors.filter_map(|error| error["path"].as_str()).collect::<BTreeSet<_>>());
    }
    if request.target == "/metrics" {
        let types = text.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split_once(' '));
        return json!(types.collect::<BTreeMap<_, _>>());
    }
    if let ("POST", [body]) = (request.method.as_str(), &mut values[..])
        && let Some(operations) = body.get_mut("operations").and_then(Value::as_array_mut)
    {
        // How far the backups that it has started have got depends on timing.
        for operation in operations.iter_mut().filter_map(Value::as_object_mut) {
            operation.retain(|member, _| !["step", "node", "message"].contains(&member.as_str()));
        }
        return body.take();
    }
    match serde_json::from_str(&text) {
        _ if request.is_stream => values.into_iter().next().unwrap_or_else(|| text.into()),
        Ok(value) => value,
        Err(_) if values.is_empty() => text.into(),
        Err(_) => values.into(),
    }
}
