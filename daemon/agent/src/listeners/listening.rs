//! What the agent's listeners share.

use drover_transport::client::Body;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use std::convert::Infallible;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tracing::warn;

/// Makes the responses on a connection. It is not generic, so that hyper's server is compiled once.
pub(crate) type Responder = Box<dyn Fn(Request<Incoming>) -> BoxFuture<'static, Response<Body>> + Send>;

/// Waits for the next connection.
pub(crate) async fn accept(listener: &TcpListener) -> TcpStream {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => return stream,
            Err(error) => {
                // The process has probably run out of file descriptors. Accepting again immediately would spin.
                warn!(%error, "cannot accept a connection");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

/// Serves HTTP/1.1 until the connection ends.
pub(crate) fn serve(server: &http1::Builder, client: TcpStream, respond: Responder) -> BoxFuture<'static, hyper::Result<()>> {
    let service = service_fn(move |request: Request<Incoming>| respond(request).map(Ok::<_, Infallible>));
    Box::pin(server.serve_connection(TokioIo::new(client), service))
}
