//! `drover forward`: a local port whose connections go to a port of a task. Each connection is a stream of its own.

use super::session::{self, Session};
use crate::client::Client;
use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use bytes::BytesMut;
use drover_api::exec::{Frame, Open, PAYLOAD_BYTES_MAX};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::net::{IpAddr, SocketAddr};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// Most connections at a time. Further ones wait.
const CONNECTIONS_MAX: usize = 64;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
It runs until ^C. For an app, each connection goes to an instance that runs at that time.

Examples:
  drover forward /shop/db 5432
  drover forward /shop/web 8080:8000       from local port 8080; 0 takes a free one")]
pub(crate) struct ForwardArgs {
    /// An app, a job, a run or a task
    #[arg(value_name = "APP|TASK")]
    name: String,
    /// The TCP port as the task sees it, and the local one if that differs
    #[arg(value_name = "[LOCAL:]PORT", value_parser = ports)]
    ports: (u16, u16),
    /// The local address. Everybody who can connect to it reaches the task
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1")]
    listen: IpAddr,
}

/// `drover forward`.
pub(crate) async fn run(context: &CommandContext, args: ForwardArgs) -> Result<Exit, Failure> {
    let ForwardArgs { name, ports: (local, port), listen } = args;
    let client = &context.client;
    // A wrong name or a token without the right fails now, and not at the first connection.
    drop(session::connect(client, &session::running_task(client, &name).await?).await?);
    let address = SocketAddr::new(listen, local);
    let unusable = |error: std::io::Error| {
        Failure::new(Exit::Failed, format!("cannot listen on {address}"))
            .caused_by(&error)
            .remedy(format!("drover forward {name} 0:{port}   # takes a free port"))
    };
    let listener = TcpListener::bind(address).await.map_err(unusable)?;
    context.screen.print(&format!("{} leads to port {port} of {name}\n", listener.local_addr().map_err(unusable)?))?;
    let mut connections = FuturesUnordered::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < CONNECTIONS_MAX => {
                connections.push(forward(client, &name, port, accepted.map_err(unusable)?.0));
            }
            Some(result) = connections.next() => report(context, result),
        }
    }
}

fn report(context: &CommandContext, result: Result<u8, Failure>) {
    if let Some(failure) = result.err().filter(|failure| !failure.error.is_empty()) {
        context.screen.notice(&format!("a connection failed: {}", failure.error));
    }
}

async fn forward(client: &Client, name: &str, port: u16, mut local: TcpStream) -> Result<u8, Failure> {
    local.set_nodelay(true).ok();
    let socket = session::connect(client, &session::running_task(client, name).await?).await?;
    let (Session { input, mut output, .. }, running) = session::start(socket, Open::Forward { port });
    let (mut from_local, mut to_local) = local.split();
    let send = async move {
        let mut buffer = BytesMut::with_capacity(PAYLOAD_BYTES_MAX);
        while from_local.read_buf(&mut buffer).await.is_ok_and(|length| length > 0) {
            if input.send(bytes::Bytes::copy_from_slice(&buffer)).await.is_err() {
                break;
            }
            buffer.clear();
        }
        drop(input);
        std::future::pending::<Result<u8, Failure>>().await
    };
    let receive = async move {
        while let Some(frame) = output.recv().await {
            let written = match frame {
                Frame::Stdout(bytes) => to_local.write_all(&bytes).await,
                Frame::StdoutEnd => to_local.shutdown().await,
                _ => Ok(()),
            };
            if written.is_err() {
                break;
            }
        }
    };
    tokio::select! {
        (result, ()) = futures_util::future::join(running, receive) => result,
        result = send => result,
    }
}

fn ports(text: &str) -> Result<(u16, u16), String> {
    let (local, port) = text.split_once(':').unwrap_or((text, text));
    let ports = local.parse::<u16>().ok().zip(port.parse::<u16>().ok().filter(|port| *port > 0));
    ports.ok_or_else(|| "write a port between 1 and 65535, such as 5432 or 15432:5432".to_owned())
}
