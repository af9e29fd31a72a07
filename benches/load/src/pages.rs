//! Simulates open pages. Each sends the same requests as a browser with `/ui/tasks`: with the timing of `ui/lib/live.js`
//! (`useLive`, `follow`), `ui/shell.js` and `ui/lib/rows.js`, and the headers of Chromium.

use anyhow::{Context, ensure};
use bytes::Bytes;
use drover_transport::batch::{LineProgress, Lines};
use futures_util::FutureExt;
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};

/// Maximum pause between two requests for the same data (`PAUSE_MAX`). Up to this limit, it is four times the duration of the last
/// request, but at least that in [`POLLED`].
const PAUSE_MAX: Duration = Duration::from_secs(10);

/// The pages are opened within this time.
const OPENED_WITHIN: Duration = Duration::from_secs(1);

/// How long the master may delay the response to a repeated request (`DELAY_MAX`).
const DELAY_MAX: Duration = Duration::from_secs(1);

/// Events within this time are processed together (`DRAWN_EVERY`).
const DRAWN_EVERY: Duration = Duration::from_millis(50);

/// Delay between an event and the request that it causes.
const WAKE: Duration = Duration::from_millis(100);

/// Maximum length of a line in the event stream.
const LINE_MAX: usize = 1 << 20;

/// The data that a page polls: the path, the minimum pause, the interval, and the events that cause an immediate request (if empty, all
/// events).
const POLLED: [(&str, Duration, Duration, &[&str]); 2] = [
    ("/drover/v1/status", Duration::from_secs(2), Duration::from_secs(5), &[]),
    (
        "/drover/v1/tasks?offset=0&limit=100",
        Duration::from_secs(1),
        Duration::from_secs(10),
        &["task-changed", "health-changed", "node-changed"],
    ),
];

const EVENTS: &str = "/drover/v1/events?newest=200&interval=500";

/// The headers that Chromium sends with each request if its cache is disabled.
const CHROMIUM: [(&str, &str); 11] = [
    ("connection", "keep-alive"),
    ("pragma", "no-cache"),
    ("cache-control", "no-cache"),
    ("sec-ch-ua-platform", "\"Linux\""),
    ("user-agent", "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/143.0.0.0 Safari/537.36"),
    ("sec-ch-ua-mobile", "?0"),
    ("sec-fetch-site", "same-origin"),
    ("sec-fetch-mode", "cors"),
    ("sec-fetch-dest", "empty"),
    ("accept-encoding", "gzip, deflate, br, zstd"),
    ("accept-language", "en-US,en;q=0.9"),
];

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Address of the master's client API, `host:port`.
    #[arg(long)]
    address: String,
    /// Number of pages.
    #[arg(long)]
    count: usize,
    /// Duration of the measurement, after all pages are open.
    #[arg(long)]
    seconds: f64,
    /// The session cookie of a signed-in user.
    #[arg(long, requires = "session_key")]
    cookie: Option<String>,
    /// The session key that belongs to the cookie.
    #[arg(long)]
    session_key: Option<String>,
}

/// The data that all pages have received, by path.
#[derive(Debug, Default)]
struct Received(Mutex<BTreeMap<&'static str, Totals>>);

#[derive(Debug, Default, Clone)]
struct Totals {
    /// Number of responses, or of events.
    count: u64,
    /// Size of their bodies.
    bytes: u64,
    /// Durations of the requests.
    took_us: Vec<u32>,
}

impl Received {
    fn add(&self, path: &'static str, count: u64, bytes: usize, took: Option<Duration>) {
        let mut received = self.0.lock().expect("no thread panics while it has the lock");
        let totals = received.entry(path).or_default();
        totals.count += count;
        totals.bytes += bytes as u64;
        totals.took_us.extend(took.map(|took| u32::try_from(took.as_micros()).unwrap_or(u32::MAX)));
    }
}

/// An open page.
struct Page {
    options: Arc<Options>,
    received: Arc<Received>,
    /// One for each item of [`POLLED`].
    wakes: [Notify; POLLED.len()],
}

/// Opens the pages, prints a line when all are open, and returns what they receive after that.
pub(crate) fn run(options: Options) -> anyhow::Result<Value> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().context("cannot start the runtime")?;
    runtime.block_on(open_all(Arc::new(options)))
}

async fn open_all(options: Arc<Options>) -> anyhow::Result<Value> {
    let received = Arc::new(Received::default());
    let mut pages = JoinSet::new();
    for _ in 0..options.count {
        let page = Arc::new(Page { options: options.clone(), received: received.clone(), wakes: Default::default() });
        pages.spawn(page.clone().follow());
        (0..POLLED.len()).for_each(|at| drop(pages.spawn(page.clone().poll(at))));
        // Open them at different times. Otherwise their requests would come in waves.
        sleep(OPENED_WITHIN / options.count as u32).await;
    }
    received.0.lock().expect("no thread panics while it has the lock").clear();
    println!("{}", json!({ "open": options.count }));
    let end = Instant::now() + Duration::from_secs_f64(options.seconds);
    if let Ok(Some(result)) = timeout_at(end, pages.join_next()).await {
        result.context("a page panicked")??;
    }
    let received = received.0.lock().expect("no thread panics while it has the lock").clone();
    let report = received.into_iter().map(|(path, Totals { count, bytes, mut took_us })| {
        took_us.sort_unstable();
        let at = |share: f64| took_us.get((took_us.len() as f64 * share) as usize).copied();
        (path.to_owned(), json!({ "count": count, "bytes": bytes, "p50_us": at(0.5), "p99_us": at(0.99) }))
    });
    Ok(Value::Object(report.collect()))
}

impl Page {
    /// Follows the event stream, and causes requests for the data that has changed.
    async fn follow(self: Arc<Self>) -> anyhow::Result<()> {
        let query = self.options.session_key.as_ref().map_or_else(String::new, |key| format!("&session-key={key}"));
        let response = self.send(&mut self.connect().await?, &format!("{EVENTS}{query}"), "text/event-stream", false).await?;
        let mut lines = Lines::new(response.into_body(), LINE_MAX);
        let mut has_changed = [false; POLLED.len()];
        let mut draw_at = None;
        loop {
            if draw_at.is_some_and(|at| at <= Instant::now()) {
                draw_at = None;
                let changed = std::mem::take(&mut has_changed);
                self.wakes.iter().zip(changed).filter(|(_, is)| *is).for_each(|(wake, _)| wake.notify_one());
            }
            let arrived = match draw_at {
                None => lines.next().await,
                Some(at) => match timeout_at(at, lines.next()).await {
                    Ok(arrived) => arrived,
                    Err(_) => continue,
                },
            };
            let LineProgress::Line(line) = arrived?.context("the event stream was closed")? else { continue };
            let kind = line.strip_prefix(b"event: ");
            self.received.add(EVENTS, kind.is_some().into(), line.len() + 1, None);
            if let Some(kind) = kind {
                draw_at.get_or_insert_with(|| Instant::now() + DRAWN_EVERY);
                for (is, (_, _, _, kinds)) in has_changed.iter_mut().zip(POLLED) {
                    *is |= kinds.is_empty() || kinds.iter().any(|other| other.as_bytes() == kind);
                }
            }
        }
    }

    /// Requests an item of [`POLLED`] after events and at its interval.
    async fn poll(self: Arc<Self>, at: usize) -> anyhow::Result<()> {
        let (path, pause, every, _) = POLLED[at];
        let mut connection = self.connect().await?;
        let mut can_wait = false;
        loop {
            // The response includes all events until now.
            self.wakes[at].notified().now_or_never();
            let started_at = Instant::now();
            let response = self.send(&mut connection, path, "application/json", can_wait).await?;
            let body = response.into_body().collect().await?.to_bytes();
            let took = started_at.elapsed();
            self.received.add(path, 1, body.len(), Some(took));
            let delay = if can_wait { DELAY_MAX } else { Duration::ZERO };
            let soonest = Instant::now() + (took.saturating_sub(delay) * 4).clamp(pause, PAUSE_MAX);
            can_wait = true;
            if timeout(every, self.wakes[at].notified()).await.is_ok() {
                sleep(WAKE).await;
            }
            sleep_until(soonest).await;
        }
    }

    async fn connect(&self) -> anyhow::Result<SendRequest<Empty<Bytes>>> {
        let address = &self.options.address;
        let tcp = TcpStream::connect(address).await.with_context(|| format!("cannot connect to {address}"))?;
        let (sender, driver) = handshake(TokioIo::new(tcp)).await?;
        tokio::spawn(driver);
        Ok(sender)
    }

    async fn send(
        &self,
        connection: &mut SendRequest<Empty<Bytes>>,
        path: &str,
        accept: &str,
        can_wait: bool,
    ) -> anyhow::Result<Response<Incoming>> {
        let address = &self.options.address;
        let mut request = Request::get(path).header("host", address).header("accept", accept);
        for (name, value) in CHROMIUM {
            request = request.header(name, value);
        }
        request = request.header("referer", format!("http://{address}/ui/tasks"));
        request = request.header("drover-session-key", self.options.session_key.as_deref().unwrap_or_default());
        if can_wait {
            request = request.header("prefer", "wait=1");
        }
        if let Some(cookie) = &self.options.cookie {
            request = request.header("cookie", cookie);
        }
        connection.ready().await?;
        let response = connection.send_request(request.body(Empty::new())?).await?;
        ensure!(response.status() == StatusCode::OK, "{path}: status {}", response.status());
        Ok(response)
    }
}
