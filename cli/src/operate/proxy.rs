//! `drover proxy`: the edges, whose HAProxy routes requests to apps.

use crate::client::own_code;
use crate::context::CommandContext;
use crate::endpoint::{RequestBody, Stream};
use crate::exit::{Exit, Failure};
use crate::names::exact_node;
use crate::screen::{Listing, StatusDot, Table};
use crate::text;
use drover_api::drover::{CertificateItem, CertificateState, Edge, NodeState};
use drover_api::routes;
use http_body_util::BodyExt;
use hyper::Request;
use hyper::client::conn::http1;
use hyper::header::HOST;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::TcpStream;

/// HAProxy's configuration on an edge.
const CONFIGURATION: &str = "/run/drover/edge/haproxy.cfg";

/// Timeout for HAProxy's statistics.
const TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, clap::Subcommand)]
pub(crate) enum ProxyCommand {
    /// List the edges, and the apps whose routes or labels they cannot apply
    #[command(
        visible_aliases = ["list", "ls"],
        after_help = "\
Examples:
  drover proxy show
  drover proxy show -o json"
    )]
    Show,
    /// Let a node be an edge, which gets all routes, labels and keys of certificates
    #[command(after_help = "\
Examples:
  drover proxy admit n4
  drover proxy admit n4 -o json")]
    Admit {
        /// Its name or id
        node: String,
    },
    /// Withdraw the admission of an edge, which then serves no app
    #[command(after_help = "\
Examples:
  drover proxy withdraw n4
  drover proxy withdraw n4 -o json")]
    Withdraw {
        /// Its name or id
        node: String,
    },
    /// List the certificates of routed host names, with their expiry and the last error
    #[command(after_help = "\
Examples:
  drover proxy certificates
  drover proxy certificates --retry shop.example.org")]
    Certificates {
        /// End the pause after a failed order for this host name
        #[arg(long, value_name = "HOST")]
        retry: Option<String>,
    },
    /// Show the servers in the HAProxy of an edge, from its statistics
    #[command(after_help = "\
Examples:
  drover proxy backends
  drover proxy backends --statistics 10.0.0.7:9090 -o json")]
    Backends {
        /// Address of the statistics, `[edge] statistics` in that node's configuration
        #[arg(long, value_name = "ADDRESS:PORT", default_value = "127.0.0.1:9090")]
        statistics: SocketAddr,
    },
    /// Print the HAProxy configuration of this machine, if it is an edge
    #[command(after_help = "\
Examples:
  drover proxy config
  drover proxy config | grep -A 20 '# app /shop/web'")]
    Config,
}

/// `drover proxy`.
pub(crate) async fn run(context: &CommandContext, command: ProxyCommand) -> Result<Exit, Failure> {
    match command {
        ProxyCommand::Show => show(context).await,
        ProxyCommand::Admit { node } => admit(context, &node, true).await,
        ProxyCommand::Withdraw { node } => admit(context, &node, false).await,
        ProxyCommand::Certificates { retry } => certificates(context, retry).await,
        ProxyCommand::Backends { statistics } => backends(context, statistics).await,
        ProxyCommand::Config => {
            let text = std::fs::read_to_string(CONFIGURATION).map_err(|error| {
                Failure::new(Exit::NotFound, format!("{CONFIGURATION} cannot be read"))
                    .caused_by(&error)
                    .remedy("run it as root, on a node with [edge] in /etc/drover/drover.toml: drover proxy show lists them")
            })?;
            context.screen.print_raw(&text)?;
            Ok(Exit::Ok)
        }
    }
}

async fn show(context: &CommandContext) -> Result<Exit, Failure> {
    let reply = context.client.call(routes::ListEdges::at()).await?;
    let list = reply.decode()?;
    let mut table = Table::new(&["EDGE", "ADDRESS", "UP TO DATE", "APPS WITH ERRORS"]);
    for edge in &list.edges {
        let (dot, current) = match edge.is_current {
            _ if edge.is_down => (StatusDot::Bad, "HAProxy is down"),
            _ if edge.error.is_some() => (StatusDot::Bad, "no"),
            true => (StatusDot::Good, "yes"),
            false => (StatusDot::Busy, "not yet"),
        };
        let address = edge.address.map_or_else(String::new, |address| address.to_string());
        table.row(Some(dot), vec![edge.host.clone(), address, current.to_owned(), edge.faults.len().to_string()]);
    }
    context.screen.list(&Listing {
        kind: "edges",
        names: list.edges.iter().map(|edge| edge.host.clone()).collect(),
        table,
        items: reply.items("edges"),
        empty: "No edge is connected. How to set one up: docs/guide/traffic.md",
    })?;
    if !context.screen.is_for_programs() {
        context.screen.print(&errors(&list.edges))?;
        for (id, host) in &list.waiting {
            context
                .screen
                .print(&format!("\n{host} is not admitted as an edge, and serves no app\n  drover proxy admit {id}\n"))?;
        }
        let certificates = context.client.read(routes::ListCertificates::at()).await?.certificates;
        let problems = certificates.iter().filter(|item| item.state.is_problem());
        context.screen.print(&problems.filter_map(explanation).collect::<String>())?;
    }
    Ok(Exit::Ok)
}

async fn admit(context: &CommandContext, name: &str, is_admitted: bool) -> Result<Exit, Failure> {
    let all = context.client.read(routes::ListNodes::at()).await?;
    let node = exact_node(&all.nodes, name, |node| node.state == NodeState::Up)?;
    let (reply, done) = match is_admitted {
        true => (context.client.call(routes::AdmitEdge::at(&node.id)).await?, "is admitted as an edge"),
        false => (context.client.call(routes::WithdrawEdge::at(&node.id)).await?, "is no longer admitted as an edge"),
    };
    context.screen.object(&reply.json, &node.name, || format!("{} {done}\n", node.name))?;
    Ok(Exit::Ok)
}

/// The errors of edges, and each error of an app once, with the edges that report it.
fn errors(edges: &[Edge]) -> String {
    let mut errors: BTreeMap<(&str, String), Vec<&str>> = BTreeMap::new();
    for edge in edges {
        for (app, error) in edge.faults.iter().flat_map(|(app, errors)| errors.iter().map(move |error| (app, error))) {
            errors.entry((app.as_str(), error.to_string())).or_default().push(&edge.host);
        }
    }
    let of_edges = edges.iter().filter_map(|edge| Some(format!("\n{}: {}\n", edge.host, edge.error.as_ref()?)));
    let of_apps = errors.iter().map(|((app, error), hosts)| format!("\n{app}{error} (on {})\n", hosts.join(", ")));
    of_edges.chain(of_apps).collect()
}

async fn certificates(context: &CommandContext, retry: Option<String>) -> Result<Exit, Failure> {
    let reply = match retry {
        Some(host) => context.client.call(routes::RetryCertificate::at(&host.to_ascii_lowercase())).await?,
        None => context.client.call(routes::ListCertificates::at()).await?,
    };
    let (list, screen) = (reply.decode()?, &context.screen);
    let mut table = Table::new(&["HOST", "STATE", "EXPIRES", "NEXT ORDER", "APPS"]);
    for item in &list.certificates {
        let dot = match item.state {
            CertificateState::Valid | CertificateState::Supplied => Some(StatusDot::Good),
            CertificateState::Pending => Some(StatusDot::Busy),
            state => state.is_problem().then_some(StatusDot::Bad),
        };
        let [expires, next] = [item.not_after, item.retry_at.or(item.renew_at)]
            .map(|at| at.map(|at| text::relative(at, screen.now())).unwrap_or_default());
        table.row(dot, vec![item.host.clone(), item.state.label().to_owned(), expires, next, item.apps.join(" ")]);
    }
    screen.list(&Listing {
        kind: "certificates",
        names: list.certificates.iter().map(|item| item.host.clone()).collect(),
        table,
        items: reply.items("certificates"),
        empty: "No app has a host name that needs a certificate. How to give it a route: docs/guide/traffic.md",
    })?;
    if !screen.is_for_programs() {
        screen.print(&list.certificates.iter().filter_map(explanation).collect::<String>())?;
    }
    Ok(Exit::Ok)
}

/// What the table does not show of a certificate that is not in order.
fn explanation(item: &CertificateItem) -> Option<String> {
    if matches!(item.state, CertificateState::Valid | CertificateState::Supplied) {
        return None;
    }
    let error =
        item.last_error.iter().filter(|error| !item.message.contains(*error)).map(|error| format!("  Last error: {error}\n"));
    let details: String = error.chain(item.remedy.iter().map(|remedy| format!("  {remedy}\n"))).collect();
    Some(format!("\n{}\n{details}", item.message))
}

async fn backends(context: &CommandContext, statistics: SocketAddr) -> Result<Exit, Failure> {
    let result =
        tokio::time::timeout(TIMEOUT, read_statistics(statistics)).await.unwrap_or_else(|_| Err("it does not respond".into()));
    let text = result.map_err(|error| {
        Failure::new(Exit::Unavailable, format!("HAProxy's statistics at {statistics} cannot be read"))
            .because(error.to_string())
            .code(own_code::UNREACHABLE)
            .remedy("on an edge: systemctl status droverd-haproxy.service")
    })?;
    let items = servers(&text);
    let mut table = Table::new(&["BACKEND", "ENDPOINT", "STATE", "SESSIONS", "TOTAL"]);
    for item in &items {
        let cell = |name: &str| item[name].as_str().map_or_else(|| item[name].to_string(), str::to_owned);
        let dot = if item["state"] == "UP" { StatusDot::Good } else { StatusDot::Bad };
        table.row(Some(dot), ["backend", "endPoint", "state", "visitors", "total"].map(cell).to_vec());
    }
    context.screen.list(&Listing {
        kind: "end points",
        names: items.iter().filter_map(|item| item["endPoint"].as_str().map(str::to_owned)).collect(),
        table,
        items: &items,
        empty: "This HAProxy has no servers.",
    })?;
    Ok(Exit::Ok)
}

async fn read_statistics(statistics: SocketAddr) -> Result<String, Box<dyn std::error::Error + Send + Sync>> {
    let stream: Box<dyn Stream> = Box::new(TokioIo::new(TcpStream::connect(statistics).await?));
    let (mut sender, connection) = http1::handshake(stream).await?;
    tokio::spawn(connection);
    let request = Request::get("/;csv").header(HOST, statistics.to_string()).body(RequestBody::default())?;
    let response = sender.send_request(request).await?;
    if !response.status().is_success() {
        return Err(format!("it returns status {}", response.status()).into());
    }
    Ok(String::from_utf8_lossy(&response.into_body().collect().await?.to_bytes()).into_owned())
}

/// The servers in HAProxy's statistics, without unused ones: drover keeps spare servers in the configuration.
fn servers(text: &str) -> Vec<Value> {
    let mut lines = text.lines();
    let names: Vec<&str> = lines.next().unwrap_or_default().trim_start_matches("# ").split(',').collect();
    let mut servers = Vec::new();
    for line in lines {
        let fields: BTreeMap<&str, &str> = names.iter().copied().zip(line.split(',')).collect();
        let field = |name: &str| fields.get(name).copied().unwrap_or_default();
        let number = |name: &str| field(name).parse::<u64>().unwrap_or(0);
        let is_server = !field("pxname").is_empty() && !["FRONTEND", "BACKEND"].contains(&field("svname"));
        let is_unused = field("status").starts_with("MAINT") && number("scur") == 0;
        if is_server && !is_unused {
            servers.push(json!({
                "backend": field("pxname"),
                "endPoint": field("addr"),
                "state": field("status"),
                "visitors": number("scur"),
                "total": number("stot"),
            }));
        }
    }
    servers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unused_servers_are_left_out() {
        let text = "# pxname,svname,qcur,qmax,scur,smax,slim,stot,status,addr\n\
            http_80,FRONTEND,,,1,2,3,4,OPEN,\n\
            web_10000,s1,0,0,2,0,,9,UP,10.0.0.7:31001\n\
            web_10000,s2,0,0,1,0,,5,MAINT,10.0.0.8:31001\n\
            web_10000,s3,0,0,0,0,,0,MAINT,127.0.0.1:1\n\
            web_10000,s4,0,0,0,0,,3,DOWN,10.0.0.9:31001\n\
            web_10000,BACKEND,0,0,2,0,,9,UP,\n";
        let seen: Vec<String> = servers(text).iter().map(|item| format!("{} {}", item["endPoint"], item["visitors"])).collect();
        assert_eq!(seen, ["\"10.0.0.7:31001\" 2", "\"10.0.0.8:31001\" 1", "\"10.0.0.9:31001\" 0"]);
    }
}
