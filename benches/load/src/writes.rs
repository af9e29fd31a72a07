//! Clients that each send a small write, wait for its acknowledgement, and send the next one. Only the requests differ between
//! drover (HTTP/1.1) and etcd (gRPC over HTTP/2).
//!
//! A write changes the definition of a job through the API of Chronos, that of an app through the API of Marathon, or the
//! value of a key in etcd. Each client has its own job, app or key. All writes have about 256 bytes.

use anyhow::{Context, bail, ensure};
use bytes::{BufMut, Bytes, BytesMut};
use clap::ValueEnum;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::{http1, http2};
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo};
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

/// Size of a write in bytes.
const WRITE_BYTES: usize = 256;

/// Writes during this time are not counted.
const WARM_UP: Duration = Duration::from_millis(500);

/// The kind of cluster.
#[derive(Debug, Clone, Copy, ValueEnum)]
enum Peer {
    /// Writes jobs through the API of Chronos.
    Drover,
    /// Writes apps through the API of Marathon.
    DroverApps,
    /// Writes keys through gRPC.
    Etcd,
}

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Kind of the cluster.
    #[arg(long)]
    to: Peer,
    /// Address of the leader's client API, `host:port`.
    #[arg(long)]
    address: String,
    /// Number of parallel clients.
    #[arg(long)]
    clients: usize,
    /// Number of connections that the clients share (only gRPC). By default each client has its own.
    #[arg(long)]
    connections: Option<usize>,
    /// Duration of the measurement, after a warm-up of half a second.
    #[arg(long)]
    seconds: f64,
}

/// Runs the clients. Returns the rate and the latencies of acknowledged writes.
pub(crate) fn run(options: &Options) -> anyhow::Result<serde_json::Value> {
    // Use a single thread, and leave the other cores to the servers.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().context("cannot start the runtime")?;
    runtime.block_on(write_all(options))
}

async fn write_all(options: &Options) -> anyhow::Result<serde_json::Value> {
    let mut shared = Vec::new();
    for _ in 0..options.connections.unwrap_or(0) {
        shared.push(Connection::open(options.to, &options.address).await?);
    }
    let mut connections = Vec::new();
    for client in 0..options.clients {
        connections.push(match shared.get(client % shared.len().max(1)) {
            Some(connection) => connection.share()?,
            None => Connection::open(options.to, &options.address).await?,
        });
    }
    let from = Instant::now() + WARM_UP;
    let until = from + Duration::from_secs_f64(options.seconds);
    let mut writers = JoinSet::new();
    for (client, connection) in connections.into_iter().enumerate() {
        writers.spawn(write(connection, options.address.clone(), client, from, until));
    }
    let mut latencies_us = Vec::new();
    while let Some(result) = writers.join_next().await {
        latencies_us.extend(result.context("a writer panicked")??);
    }
    ensure!(!latencies_us.is_empty(), "no write was acknowledged within {} s", options.seconds);
    latencies_us.sort_unstable();
    let at = |share: f64| latencies_us[((latencies_us.len() - 1) as f64 * share) as usize];
    Ok(serde_json::json!({
        "rate": latencies_us.len() as f64 / options.seconds,
        "p50_us": at(0.50),
        "p99_us": at(0.99),
        "max_us": at(1.0),
        "client_cpu_seconds": cpu_seconds(),
    }))
}

/// Runs one client. Returns the latencies in microseconds of all writes that started and finished during the measurement.
async fn write(
    mut connection: Connection,
    address: String,
    client: usize,
    from: Instant,
    until: Instant,
) -> anyhow::Result<Vec<u32>> {
    let mut latencies = Vec::new();
    for number in 0u64.. {
        let started_at = Instant::now();
        if started_at >= until {
            break;
        }
        connection.write(&address, client, number).await?;
        let finished_at = Instant::now();
        if started_at >= from && finished_at <= until {
            latencies.push(u32::try_from((finished_at - started_at).as_micros()).unwrap_or(u32::MAX));
        }
    }
    Ok(latencies)
}

enum Connection {
    Drover(http1::SendRequest<Full<Bytes>>, Peer),
    Etcd(http2::SendRequest<Full<Bytes>>),
}

impl Connection {
    async fn open(to: Peer, address: &str) -> anyhow::Result<Self> {
        let tcp = TcpStream::connect(address).await.with_context(|| format!("cannot connect to {address}"))?;
        tcp.set_nodelay(true).context("cannot disable Nagle's algorithm")?;
        let io = TokioIo::new(tcp);
        // The drivers exit with their connections. The requests report the errors.
        Ok(match to {
            Peer::Drover | Peer::DroverApps => {
                let (sender, driver) = http1::handshake(io).await.context("no HTTP/1.1")?;
                tokio::spawn(driver);
                Self::Drover(sender, to)
            }
            Peer::Etcd => {
                let (sender, driver) = http2::handshake(TokioExecutor::new(), io).await.context("no HTTP/2")?;
                tokio::spawn(driver);
                Self::Etcd(sender)
            }
        })
    }

    fn share(&self) -> anyhow::Result<Self> {
        match self {
            Self::Drover(..) => bail!("HTTP/1.1 connections cannot be shared by writers"),
            Self::Etcd(sender) => Ok(Self::Etcd(sender.clone())),
        }
    }

    /// Sends a write and waits for its acknowledgement. Everything else is an error.
    async fn write(&mut self, address: &str, client: usize, number: u64) -> anyhow::Result<()> {
        match self {
            Self::Drover(sender, to) => {
                let (request, body) = match to {
                    // The deployment of the previous write may not be complete yet.
                    Peer::DroverApps => (Request::put(format!("/v2/apps/bench-{client:04}?force=true")), app(number)),
                    _ => (Request::post("/v1/scheduler/iso8601"), job(client, number)),
                };
                let request =
                    request.header("host", address).header("content-type", "application/json").body(Full::new(body))?;
                sender.ready().await?;
                let response = sender.send_request(request).await?;
                let status = response.status();
                let body = response.into_body().collect().await?.to_bytes();
                ensure!(status.is_success(), "drover responded with {status}: {}", String::from_utf8_lossy(&body));
            }
            Self::Etcd(sender) => {
                let request = Request::post(format!("http://{address}/etcdserverpb.KV/Put"))
                    .header("content-type", "application/grpc")
                    .header("te", "trailers")
                    .body(Full::new(put(client, number)))?;
                sender.ready().await?;
                check_grpc(sender.send_request(request).await?).await?;
            }
        }
        Ok(())
    }
}

async fn check_grpc(response: Response<hyper::body::Incoming>) -> anyhow::Result<()> {
    let (head, body) = response.into_parts();
    let body = body.collect().await?;
    // A response without a message has its status in the headers.
    let status = body.trailers().and_then(|trailers| trailers.get("grpc-status")).or_else(|| head.headers.get("grpc-status"));
    ensure!(
        head.status == StatusCode::OK && status.is_some_and(|status| status == "0"),
        "etcd responded with {} {:?} {:?}",
        head.status,
        head.headers,
        body.trailers()
    );
    Ok(())
}

/// The definition of a disabled job.
fn job(client: usize, number: u64) -> Bytes {
    let definition = |pad: usize| {
        format!(
            "{{\"name\":\"bench-{client:04}\",\"schedule\":\"R/2099-01-01T00:00:00Z/P1D\",\"command\":\"exec /usr/bin/report --number {number:010} {}\",\"cpus\":0.1,\"mem\":16,\"disabled\":true}}",
            "x".repeat(pad)
        )
    };
    definition(WRITE_BYTES.saturating_sub(definition(0).len())).into()
}

/// The definition of an app without instances.
fn app(number: u64) -> Bytes {
    let definition = |pad: usize| {
        format!(
            "{{\"cmd\":\"exec /usr/bin/serve --number {number:010} {}\",\"cpus\":0.1,\"mem\":16,\"instances\":0}}",
            "x".repeat(pad)
        )
    };
    definition(WRITE_BYTES.saturating_sub(definition(0).len())).into()
}

/// A gRPC message with a `PutRequest{key = 1, value = 2}` of etcd's rpc.proto.
fn put(client: usize, number: u64) -> Bytes {
    let key = format!("/jobs/bench-{client:04}");
    let value = format!("{number:0width$}", width = WRITE_BYTES - key.len());
    let mut message = BytesMut::new();
    for (field, bytes) in [(1u8, key.as_bytes()), (2, value.as_bytes())] {
        message.put_u8(field << 3 | 2);
        put_varint(&mut message, bytes.len());
        message.put_slice(bytes);
    }
    let mut framed = BytesMut::with_capacity(message.len() + 5);
    // The header: not compressed, and the length.
    framed.put_u8(0);
    framed.put_u32(u32::try_from(message.len()).expect("a small message"));
    framed.put_slice(&message);
    framed.freeze()
}

fn put_varint(buffer: &mut BytesMut, mut number: usize) {
    while number >= 0x80 {
        buffer.put_u8((number & 0x7f) as u8 | 0x80);
        number >>= 7;
    }
    buffer.put_u8(number as u8);
}

/// CPU time of this process so far.
fn cpu_seconds() -> Option<f64> {
    // The process has only one thread. The first field is its CPU time in nanoseconds.
    let text = std::fs::read_to_string("/proc/self/schedstat").ok()?;
    text.split_whitespace().next()?.parse::<f64>().ok().map(|nanos| nanos / 1e9)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_have_the_expected_size_and_format() {
        assert_eq!([job(7, 123).len(), app(123).len()], [WRITE_BYTES; 2]);
        serde_json::from_slice::<serde_json::Value>(&job(255, u64::MAX)).expect("a job is JSON");
        let message = put(7, 123);
        // Field 1 with the key, field 2 with the value and a length of two bytes.
        assert_eq!(message[..7], [0, 0, 0, 1, 5, 0x0a, 16]);
        assert_eq!(message[7..23], *b"/jobs/bench-0007");
        assert_eq!(message[23..26], [0x12, 0xf0, 0x01]);
        assert_eq!(message.len(), 5 + 2 + 16 + 3 + 240);
    }
}
