//! `GET /frameworks` and `GET /offers`: the registered frameworks, and the resources that this leader offers to them.

use crate::clock;
use crate::http::api::Api;
use crate::http::listing::Listed;
use drover_api::drover::{ApiVersion, Framework, FrameworkState, Frameworks, Offer, Offers, Resources};
use drover_core::leader;
use drover_core::leader::frameworks::SubscribedFrameworks;
use drover_core::model::frameworks::framework;
use drover_core::model::ids::FrameworkId;
use drover_core::model::tasks::resources::{Ports, Scalars};
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

pub(crate) fn frameworks(api: &Api) -> Frameworks {
    let (offers, subscribed) = (api.frameworks.offers(), api.frameworks.subscribed());
    api.read(|state| list_frameworks(state, &offers, &subscribed))
}

pub(crate) fn offers(api: &Api) -> Offers {
    let offers = api.frameworks.offers();
    let now = clock::time_and_monotonic().monotonic;
    api.read(|state| list_offers(state, &offers, now))
}

fn list_frameworks(
    state: &ClusterState,
    offers: &[Arc<leader::offers::Offer>],
    subscribed: &SubscribedFrameworks,
) -> Frameworks {
    let mut offer_counts: BTreeMap<&FrameworkId, u32> = BTreeMap::new();
    for offer in offers {
        *offer_counts.entry(&offer.framework).or_default() += 1;
    }
    let to_api = |framework: &framework::Framework| {
        let offers = offer_counts.get(&framework.id).copied().unwrap_or_default();
        let suppressed = subscribed.suppressed_roles(&framework.id).into_iter().flatten();
        // It may have given up a role that it has suppressed before.
        let suppressed = suppressed.filter(|role| framework.info.roles.contains(*role)).map(ToString::to_string).collect_vec();
        Framework { suppressed_roles: suppressed, ..framework_to_api(state, framework, offers) }
    };
    Frameworks { api_version: ApiVersion, frameworks: state.frameworks.values().map(to_api).collect_vec() }
}

fn framework_to_api(state: &ClusterState, framework: &framework::Framework, offers: u32) -> Framework {
    let framework::Framework { id, info, registered_at, subscribed_at, disconnected } = framework;
    let mut tasks: BTreeMap<String, u32> = BTreeMap::new();
    let mut used = Scalars::default();
    for task in state.tasks_of_framework(id).chain(state.executors_of(id, None)) {
        *tasks.entry(task.state().to_owned()).or_default() += 1;
        used = used.plus(&task.allocation.total());
    }
    let unacknowledged = state.status_updates_of(id).map(|(_, updates)| updates.unacknowledged.len()).sum::<usize>();
    let (connection, since) = match disconnected {
        None => (FrameworkState::Connected, *subscribed_at),
        Some(disconnection) => (FrameworkState::Disconnected, disconnection.since),
    };
    Framework {
        id: id.to_string(),
        name: info.name.clone(),
        roles: info.roles.iter().map(ToString::to_string).collect_vec(),
        suppressed_roles: Vec::new(),
        user: Some(info.user.clone()).filter(|user| !user.is_empty()),
        principal: info.principal.clone(),
        webui_url: info.webui_url.clone(),
        state: connection,
        since: since.into(),
        remove_at: disconnected.map(|disconnection| disconnection.remove_at.into()),
        registered_at: (*registered_at).into(),
        tasks,
        used: used.into(),
        offers,
        unacknowledged: u32::try_from(unacknowledged).unwrap_or(u32::MAX),
    }
}

/// `now`: the time of the monotonic clock by which the offers were made.
fn list_offers(state: &ClusterState, offers: &[Arc<leader::offers::Offer>], now: Duration) -> Offers {
    let mut offers: Vec<&leader::offers::Offer> = offers.iter().map(Arc::as_ref).collect_vec();
    offers.sort_by(|a, b| (a.made_at, &a.id).cmp(&(b.made_at, &b.id)));
    let to_api = |offer: &leader::offers::Offer| {
        let ports = Ports::from_ranges(offer.resources.ports.values().flat_map(|ports| ports.ranges().iter().copied()));
        let node = state.agents.get(&offer.agent).map_or_else(|| offer.agent.to_string(), |agent| agent.info.host.clone());
        Offer {
            id: offer.id.to_string(),
            framework: offer.framework.to_string(),
            framework_name: state.frameworks.get(&offer.framework).map(|framework| framework.info.name.clone()),
            role: offer.role.to_string(),
            agent: offer.agent.to_string(),
            node,
            resources: Resources::from(offer.resources.total()).with_custom(&offer.resources.custom()).with_ports(&ports),
            age_ms: u64::try_from(now.saturating_sub(offer.made_at).as_millis()).unwrap_or(u64::MAX),
        }
    };
    Offers { api_version: ApiVersion, offers: offers.into_iter().map(to_api).collect_vec() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::cluster::agent::unreserved;
    use drover_core::model::ids::{AgentId, OfferId, Role};
    use drover_core::model::time::Timestamp;
    use drover_core::state::Command;
    use serde_json::{Value, json};

    const NOW: Timestamp = Timestamp(1_704_103_200_000);

    fn apply(state: &mut ClusterState, command: Value) {
        let command: Command = serde_json::from_value(command).unwrap();
        assert_eq!(state.apply(&command).result, Ok(()), "{command:?}");
    }

    /// A node that runs a task of the framework `spark-1`.
    fn cluster() -> ClusterState {
        let total = Scalars { cpus_milli: 4000, mem_bytes: 8 << 30, ..Scalars::default() };
        let resources = unreserved(total, Ports::from_ranges([(31000, 32000)]));
        let agent = json!({
            "id": "a1", "host": "n1", "boot_id": "b", "resources": resources, "attributes": {}, "systemd": 257, "version": "0.1.0",
            "enforces": [], "runs_framework_tasks": true,
        });
        let framework = json!({
            "name": "Spark", "user": "", "roles": ["data"], "failover_timeout": 60_000, "checkpoint": false, "capabilities": [],
            "labels": [],
        });
        let used = json!({ "cpus_milli": 500, "mem_bytes": 1_048_576, "disk_bytes": 0, "gpus": 0 });
        let spec = json!({
            "owner": { "framework": { "framework": "spark-1", "task": "stage", "role": "data" } }, "program": { "shell": "x" },
            "env": {}, "resources": used, "kill_grace": 1, "properties": {},
        });
        let allocation = json!({ "scalars": { "*": used }, "ports": [] });
        let launch = json!({ "task": "stage.1", "agent": "a1", "allocation": allocation, "spec": spec });
        let status = json!({ "task": "stage.1", "seq": 1, "state": "RUNNING", "reason": "normal", "message": "", "at": NOW });
        let mut state = ClusterState::at_newest_version();
        apply(&mut state, json!({ "AdmitAgent": { "info": agent, "at": NOW } }));
        apply(&mut state, json!({ "SubscribeFramework": { "id": "spark-1", "info": framework, "at": NOW } }));
        apply(&mut state, json!({ "LaunchTask": { "launch": launch, "at": NOW } }));
        apply(&mut state, json!({ "RecordStatus": { "agent": "a1", "status": status, "at": NOW } }));
        state
    }

    fn offer(id: &str, framework: &str, made_at: u64) -> Arc<leader::offers::Offer> {
        let scalars = Scalars { cpus_milli: 1500, ..Scalars::default() };
        Arc::new(leader::offers::Offer {
            id: OfferId::new(id),
            framework: FrameworkId::new(framework),
            role: Role::new("data"),
            agent: AgentId::new("a1"),
            resources: unreserved(scalars, Ports::from_ranges([(31000, 31009)])).into(),
            made_at: Duration::from_secs(made_at),
        })
    }

    #[test]
    fn a_framework_has_the_counts_of_its_tasks_offers_and_updates() {
        let mut state = cluster();
        let offers = [offer("o1", "spark-1", 1), offer("o2", "spark-1", 2), offer("o3", "storm-1", 3)];
        let subscribed = SubscribedFrameworks::default();
        let framework = |state: &ClusterState| list_frameworks(state, &offers, &subscribed).frameworks.remove(0);
        let connected = framework(&state);
        assert_eq!((connected.state, connected.since, connected.remove_at), (FrameworkState::Connected, NOW.into(), None));
        assert_eq!((connected.tasks, connected.used.cpus), ([("running".to_owned(), 1)].into(), 0.5));
        assert_eq!((connected.offers, connected.unacknowledged, connected.user), (2, 1, None));
        let (since, remove_at) = (Timestamp(NOW.0 + 1000), Timestamp(NOW.0 + 61_000));
        apply(&mut state, json!({ "DisconnectFramework": { "id": "spark-1", "remove_at": remove_at, "at": since } }));
        let disconnected = framework(&state);
        assert_eq!((disconnected.state, disconnected.since), (FrameworkState::Disconnected, since.into()));
        assert_eq!(disconnected.remove_at, Some(remove_at.into()));
    }

    #[test]
    fn the_oldest_offer_is_first() {
        let offers = [offer("o1", "spark-1", 3), offer("o2", "storm-1", 2)];
        let offers = list_offers(&cluster(), &offers, Duration::from_secs(5)).offers;
        let ages: Vec<(&str, u64)> = offers.iter().map(|offer| (offer.id.as_str(), offer.age_ms)).collect();
        assert_eq!(ages, [("o2", 3000), ("o1", 2000)]);
        let names: Vec<Option<&str>> = offers.iter().map(|offer| offer.framework_name.as_deref()).collect();
        assert_eq!(names, [None, Some("Spark")]);
        assert_eq!((offers[0].node.as_str(), offers[0].resources.ports.as_slice()), ("n1", &["31000-31009".to_owned()][..]));
    }
}
