//! What a node can use of the services. In a large cluster it only gets the [parts](super::Parts) with its topics.

use crate::model::cluster::network::{Scope, Subnet};
use crate::model::ids::{AgentId, AppId};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::fmt::Display;
use std::net::IpAddr;
use std::sync::Arc;

/// Maximum length of a label in the DNS, in bytes.
const LABEL_BYTES_MAX: usize = 63;

/// Starts a topic that selects no part.
const BELOW: &str = "below";

/// The kind of [`Topic::subnet`].
const SUBNET: &str = "subnet";

/// A kind and a name. It is text, so a leader accepts the kinds of later releases, and finds nothing for them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Topic(Arc<str>);

impl Topic {
    /// Maximum number of topics for which a node asks.
    pub const ASKED_MAX: usize = 1000;

    /// Maximum length of such a topic, in bytes. Each name of the DNS fits.
    pub const BYTES_MAX: usize = 300;

    fn new(kind: &str, name: impl Display) -> Self {
        Self(format!("{kind}:{name}").into())
    }

    /// Reads the result of [`Topic::as_str`].
    pub fn parse(text: &str) -> Option<Self> {
        (text.len() <= Self::BYTES_MAX).then(|| Self(text.into()))
    }

    /// The topic as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The apps with this [name](dns_name).
    pub fn app(name: &str) -> Self {
        Self::new("app", name)
    }

    /// The apps with this [label](mesos_label).
    pub fn mesos(label: &str) -> Self {
        Self::new("mesos", label)
    }

    /// The nodes with this [name](node_name).
    pub fn node(name: &str) -> Self {
        Self::new("node", name)
    }

    /// The node of an agent.
    pub fn agent(id: &AgentId) -> Self {
        Self::new("agent", id)
    }

    /// The nodes with this address.
    pub fn node_at(address: IpAddr) -> Self {
        Self::new("node-at", address)
    }

    /// The task with this address on the cluster network.
    pub fn task_at(address: IpAddr) -> Self {
        Self::new("task-at", address)
    }

    /// The node with this subnet of the cluster network.
    pub fn subnet(subnet: Subnet) -> Self {
        Self::new(SUBNET, subnet)
    }

    /// Reverses [`Topic::subnet`].
    pub fn as_subnet(&self) -> Option<Subnet> {
        self.0.strip_prefix(SUBNET)?.strip_prefix(':')?.parse().ok()
    }

    /// The nodes with a [public address](super::ServiceNode::public_addresses).
    pub fn public_nodes() -> Self {
        Self::new("all", "public")
    }

    /// All nodes.
    pub fn nodes() -> Self {
        Self::new("all", "nodes")
    }

    /// All edges.
    pub fn edges() -> Self {
        Self::new("all", "edges")
    }

    /// Only whether there are names below this one.
    pub fn below(&self) -> Self {
        Self::new(BELOW, &self.0)
    }

    pub(super) fn selects_parts(&self) -> bool {
        !self.0.starts_with(BELOW)
    }

    /// All that a task of this scope [may reach](Scope::may_reach).
    pub fn reached_by(scope: &Scope) -> impl Iterator<Item = Self> {
        scope.audiences().into_iter().map(|audience| Self::new("for", audience))
    }

    /// Those by which the clients of a task or an app find it.
    pub(super) fn of_target(scope: &Scope, reachable_from: &[Scope]) -> Vec<Self> {
        scope.admitted(reachable_from).map(|audience| Self::new("for", audience)).collect()
    }

    /// Those of a name that starts from the root: its own, and one for each name above it.
    pub(super) fn of_name(kind: fn(&str) -> Self, name: &str) -> Vec<Self> {
        name.match_indices('.').map(|(at, _)| kind(&name[..at]).below()).chain([kind(name)]).collect()
    }

    /// Those of all names of an app.
    pub(super) fn of_app(app: &AppId) -> Vec<Self> {
        let mut topics = Self::of_name(Self::app, &dns_name(app));
        if let Some(label) = mesos_label(app) {
            topics.extend(label.match_indices('-').map(|(at, _)| Self::mesos(&label[at + 1..]).below()));
            topics.push(Self::mesos(&label));
        }
        topics
    }
}

/// The DNS labels of an app, starting from the root: `shop.web`. A segment of its id may contain several.
pub fn dns_name(app: &AppId) -> String {
    app.segments().flat_map(|segment| segment.rsplit('.')).join(".")
}

/// The DNS labels of a host name, starting from the root: `org.example.n2`.
pub fn node_name(host: &str) -> String {
    host.to_ascii_lowercase().rsplit('.').join(".")
}

/// The label of an app in mesos-dns: `web-shop`. mesos-dns shortens long labels. Two apps could then get the same name, so here such
/// apps have none.
pub fn mesos_label(app: &AppId) -> Option<String> {
    Some(dns_name(app).rsplit('.').join("-")).filter(|label| label.len() <= LABEL_BYTES_MAX)
}
