//! Serves the agent's `/metrics` over HTTP/1.1, by default on the loopback address. The number of connections is limited.

use crate::config::MetricsListen;
use crate::listeners::listening::{accept, serve};
use crate::metrics;
use anyhow::Context;
use drover_telemetry::{Format, Instrument};
use drover_transport::client::{Body, full};
use hyper::body::Incoming;
use hyper::header::{ACCEPT, ALLOW, CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioTimer;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

/// Most connections at a time. Further ones are closed.
const CONNECTIONS_MAX: usize = 32;

/// Longest duration of a connection. A scrape is one request.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(60);

/// Opens the listener, if one is configured. Another agent on this machine may use the default address; this agent then
/// has no listener and logs a warning.
///
/// # Errors
/// The configured address cannot be used.
pub(crate) async fn open(listen: &MetricsListen) -> anyhow::Result<Option<TcpListener>> {
    let (address, is_default) = match listen {
        MetricsListen::Off => return Ok(None),
        MetricsListen::Default(address) => (address, true),
        MetricsListen::At(address) => (address, false),
    };
    match TcpListener::bind(address).await {
        Ok(listener) => {
            info!(%address, "metrics are at http://{address}/metrics");
            Ok(Some(listener))
        }
        Err(error) if is_default => {
            warn!(%address, %error, "no metrics: cannot listen on the default address; set [agent] metrics_listen");
            Ok(None)
        }
        Err(error) => Err(error).with_context(|| format!("cannot listen for scrapes on {address} ([agent] metrics_listen)")),
    }
}

/// Serves requests until `shutdown`. `others` are further metrics on the same page.
pub(crate) async fn run(listener: TcpListener, others: &'static [&'static dyn Instrument], shutdown: CancellationToken) {
    let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
    while let Some(stream) = shutdown.run_until_cancelled(accept(&listener)).await {
        let Ok(permit) = Arc::clone(&permits).try_acquire_owned() else { continue };
        let shutdown = shutdown.clone();
        tokio::spawn(async move {
            let mut server = http1::Builder::new();
            server.timer(TokioTimer::new()).header_read_timeout(Duration::from_secs(10)).max_buf_size(16 << 10);
            let connection = serve(&server, stream, Box::new(move |request| Box::pin(ready(respond(&request, others)))));
            tokio::select! {
                result = tokio::time::timeout(CONNECTION_TIMEOUT, connection) => if let Ok(Err(error)) = result {
                    debug!(%error, "connection failed");
                },
                () = shutdown.cancelled() => {}
            }
            drop(permit);
        });
    }
}

fn respond(request: &Request<Incoming>, others: &'static [&'static dyn Instrument]) -> Response<Body> {
    let text = |status: StatusCode, body: String, kind: &'static str| {
        let mut response = Response::new(full(body));
        *response.status_mut() = status;
        response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(kind));
        response
    };
    let plain = "text/plain; charset=utf-8";
    if request.uri().path() != "/metrics" {
        return text(StatusCode::NOT_FOUND, "an agent only serves /metrics\n".to_owned(), plain);
    }
    if !matches!(*request.method(), Method::GET | Method::HEAD) {
        let mut response = text(StatusCode::METHOD_NOT_ALLOWED, "metrics are read with GET\n".to_owned(), plain);
        response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
        return response;
    }
    let format = Format::accepted(request.headers().get(ACCEPT).and_then(|accept| accept.to_str().ok()).unwrap_or_default());
    text(StatusCode::OK, metrics::page(others, format), format.content_type())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_second_agent_on_a_machine_starts_without_a_listener() {
        let first = open(&MetricsListen::At("127.0.0.1:0".parse().unwrap())).await.unwrap().unwrap();
        let used = first.local_addr().unwrap();
        assert!(open(&MetricsListen::Default(used)).await.unwrap().is_none(), "there is no listener");
        let error = open(&MetricsListen::At(used)).await.unwrap_err().to_string();
        assert!(error.contains("[agent] metrics_listen"), "{error}");
        assert!(open(&MetricsListen::Off).await.unwrap().is_none());
    }
}
