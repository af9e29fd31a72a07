//! Reading the parts of a request that all dialects share.

use crate::clock;
use drover_api::request_id::{REQUEST_ID_HEADER, RequestId, TRACEPARENT_HEADER};
use drover_core::model::ids::AgentId;
use hyper::header::HeaderMap;
use hyper::http::request::Parts;
use hyper::{Method, Request, Uri};
use itertools::Itertools;
use std::sync::Arc;

/// The header with the client's preferences, which a master may ignore (RFC 7240).
pub(super) const PREFER: &str = "prefer";

/// Where a request comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Origin {
    /// A client on the network.
    Client { is_tls: bool },
    /// A client on a node, such as a task. Its agent forwards the connection. Always needs a token, because `[master.api] anonymous` is for
    /// those who can connect to a master.
    Node,
    /// A client at the port on which this agent has Mesos' agent API. Always needs a token, too.
    MesosAgent(AgentId),
    /// A user of this machine, through the Unix socket. The name is `user@master`.
    Socket(Arc<str>),
    /// A master that forwards the request of a client to the leader.
    Master,
}

impl Origin {
    /// The value of the label `origin` in metrics.
    pub(super) fn label(&self) -> &'static str {
        match self {
            Self::Client { .. } => "client",
            Self::Node | Self::MesosAgent(_) => "node",
            Self::Socket(_) => "socket",
            Self::Master => "master",
        }
    }

    /// Whether an agent forwards the connection.
    pub(crate) fn is_through_agent(&self) -> bool {
        matches!(self, Self::Node | Self::MesosAgent(_))
    }

    pub(crate) fn is_tls(&self) -> bool {
        matches!(self, Self::Client { is_tls: true })
    }
}

/// The id that the client sent, or a new one.
pub(super) fn request_id(headers: &HeaderMap) -> RequestId {
    let header = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    let sent = RequestId::given(header(REQUEST_ID_HEADER), header(TRACEPARENT_HEADER));
    sent.unwrap_or_else(|| RequestId::new(clock::new_id()))
}

/// Whether the client has this preference, such as `wait=1`.
pub(super) fn prefers(headers: &HeaderMap, preference: &str) -> bool {
    let preferences = headers.get_all(PREFER).iter().filter_map(|value| value.to_str().ok());
    preferences.flat_map(|value| value.split(',')).any(|sent| sent.trim() == preference)
}

pub(super) fn is_read(method: &Method) -> bool {
    matches!(*method, Method::GET | Method::HEAD)
}

/// Whether the client accepts data from this master's own copy of the state: `?stale` or `?stale=true`.
pub(super) fn allows_stale<B>(request: &Request<B>) -> bool {
    *request.method() == Method::GET
        && parameters(request.uri()).any(|(name, value)| name == "stale" && matches!(&*value, "" | "true" | "1"))
}

/// `//v2/apps` → `/v2/apps`. Clients whose base URL ends in a slash send the former. `None` if there is nothing to change.
pub(super) fn without_double_slash(uri: &Uri) -> Option<Uri> {
    let path = uri.path_and_query()?.as_str();
    let path = path.starts_with("//").then(|| format!("/{}", path.trim_start_matches('/')))?;
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(path.parse().ok()?);
    Uri::from_parts(parts).ok()
}

/// The parameters of the query, decoded, in their order.
pub(super) fn parameters(uri: &Uri) -> form_urlencoded::Parse<'_> {
    form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes())
}

/// The same as a list.
pub(super) fn query(head: &Parts) -> Vec<(String, String)> {
    parameters(&head.uri).into_owned().collect_vec()
}

/// The pairs of the form in a body (`application/x-www-form-urlencoded`), decoded, in their order.
pub(super) fn decode_pairs(text: &str) -> Vec<(String, String)> {
    form_urlencoded::parse(text.as_bytes()).into_owned().collect_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_are_decoded() {
        let request = Request::get("/x?name=a+b&command=e%26f&flag&bad=%zz").body(()).unwrap();
        let pairs = query(&request.into_parts().0);
        let pairs: Vec<_> = pairs.iter().map(|(k, v)| (k.as_str(), v.as_str())).collect();
        assert_eq!(pairs, [("name", "a b"), ("command", "e&f"), ("flag", ""), ("bad", "%zz")]);
    }

    #[test]
    fn a_follower_responds_if_the_client_accepts_stale_data() {
        for (method, target, expected) in [
            (Method::GET, "/v2/apps?embed=x&stale", true),
            (Method::GET, "/v2/apps?stale=false", false),
            (Method::POST, "/v2/apps?stale", false),
            (Method::GET, "/master/state", false),
        ] {
            let request = Request::builder().method(&method).uri(target).body(()).unwrap();
            assert_eq!(allows_stale(&request), expected, "{method} {target}");
        }
    }

    #[test]
    fn a_double_slash_at_the_start_is_removed() {
        for (sent, expected) in [
            ("//v2/apps?embed=apps.tasks", Some("/v2/apps?embed=apps.tasks")),
            ("http://m1:7070//ping", Some("http://m1:7070/ping")),
            ("//", Some("/")),
            ("/v2//apps", None),
        ] {
            let uri: Uri = sent.parse().unwrap();
            assert_eq!(without_double_slash(&uri), expected.map(|uri| uri.parse::<Uri>().unwrap()), "{sent}");
        }
    }
}
