//! Gives an agent the cluster's settings for a registry and its mirrors ([`REGISTRIES_PATH`](drover_api::agent::REGISTRIES_PATH)).

use crate::http;
use crate::secret_keys::SecretKeys;
use crate::task_contents::name_in;
use drover_api::agent::{Registries, RegistryAccess};
use drover_consensus::Consensus;
use drover_core::model::cluster::settings::RegistrySettings;
use drover_core::model::ids::AgentId;
use drover_core::model::json;
use drover_transport::client::{Body, full};
use hyper::body::Incoming;
use hyper::{Request, Response, StatusCode};

/// Responds to the request of `agent`. Its body has the registry, and then the hosts of the mirrors in the node's own configuration.
pub(crate) async fn serve(
    consensus: &Consensus,
    keys: &SecretKeys,
    agent: &AgentId,
    request: Request<Incoming>,
) -> Response<Body> {
    let Some(hosts) = name_in(request).await else { return http::empty(StatusCode::BAD_REQUEST) };
    let (_, state) = consensus.copy();
    let Some(node) = state.agents.get(agent) else { return http::empty(StatusCode::FORBIDDEN) };
    let find = |host: &str| state.settings.registry(host, &node.info.own_settings);
    let mirrors = hosts.lines().next().and_then(find).map(|registry| registry.mirrors).unwrap_or_default();
    let mirror_hosts = mirrors.iter().filter_map(|mirror| mirror.split('/').next());
    let found: Vec<_> = hosts.lines().chain(mirror_hosts).filter_map(|host| Some((host.to_owned(), find(host)?))).collect();
    let mut registries = Registries::new();
    for (host, RegistrySettings { secret, mirrors, ca, is_insecure }) in found {
        let opened = match secret {
            Some(name) => keys.open_text(&state, &name).await.map(Some),
            None => Ok(None),
        };
        let (credentials, error) = opened.map_or_else(|error| (None, Some(error)), |credentials| (credentials, None));
        registries.insert(host, RegistryAccess { mirrors, insecure: is_insecure, ca, credentials, error });
    }
    Response::new(full(json::to_vec(&registries)))
}
