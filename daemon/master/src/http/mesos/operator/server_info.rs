//! What the responses contain about this master and the leader.

use crate::clock;
use crate::http::api::{Api, without_port};
use drover_core::model::time::{Millis, Timestamp};
use drover_mesos::operator::{Master, ServerInfo};
use std::net::IpAddr;
use std::sync::OnceLock;

pub(in crate::http::mesos) async fn server_info(api: &Api) -> ServerInfo {
    let port = api.port();
    let leadership = api.consensus.leadership().borrow().clone();
    let host = ip_address(api, &api.config.advertise).await;
    let master = Master { name: api.config.name.clone(), host, port };
    let leader = match leadership.leader {
        Some(_) if leadership.is_me => Some(master.clone()),
        Some(leader) => Some(Master { host: ip_address(api, &leader.address).await, name: leader.name, port }),
        None => None,
    };
    ServerInfo {
        master,
        leader,
        cluster_name: api.config.cluster_name.clone(),
        webui_url: api.page_address().map(|address| format!("{address}/ui/")),
        started_at: started_at(),
    }
}

/// When this master started. Always the same time, even if the clock is set.
fn started_at() -> Timestamp {
    static STARTED_AT: OnceLock<Timestamp> = OnceLock::new();
    *STARTED_AT.get_or_init(|| {
        let now = clock::time_and_monotonic();
        now.time - Millis(u64::try_from(now.monotonic.as_millis()).unwrap_or(0))
    })
}

/// The IP address of the master whose cluster listener has this address, or its host name if that cannot be resolved.
async fn ip_address(api: &Api, listener: &str) -> String {
    let host = without_port(listener).trim_matches(['[', ']']);
    let mut address = known_address(api, host);
    // The name may resolve to a loopback address, which only helps on this machine.
    if address.is_none()
        && let Ok(resolved) = tokio::net::lookup_host((host, 0)).await
    {
        address = resolved.map(|address| address.ip()).min_by_key(IpAddr::is_loopback);
    }
    address.map_or_else(|| host.to_owned(), |address| address.to_string())
}

/// The IP address of a master's host: `host` itself, or what the agent on the same machine has reported.
fn known_address(api: &Api, host: &str) -> Option<IpAddr> {
    host.parse().ok().or_else(|| api.read(|state| state.agent_by_host(host)?.info.address))
}
