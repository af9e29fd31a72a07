//! Lets edges of 0.2.0 reach each instance with the port and the protocol of its own version. They only serve the present definition, so
//! the tracker sends them [`Reroute`]s in place of the [earlier definitions](super::ServiceDefinition::earlier).

use super::ports::in_present_order;
use super::routes::target;
use super::{InstanceState, Reroute, Service, ServiceRoute, Target};
use crate::model::apps::app::App;
use crate::model::ids::TaskId;
use crate::model::tasks::task::Task;
use crate::state::{AppRecord, ClusterState};
use itertools::Itertools;
use std::collections::BTreeMap;

/// Changes the service of an app whose instances have other routes or labels than its definition.
pub(super) fn adapt(state: &ClusterState, record: &AppRecord, service: &mut Service) {
    let own_version = |task: &Task| {
        let version = task.app_version().filter(|version| *version < record.app.last_config_change_at)?;
        record.versions.range(version..).next().map(|(_, app)| app)
    };
    let earlier = state.tasks_of_app(&record.app.id).filter_map(|task| Some((task, own_version(task)?))).collect_vec();
    if earlier.iter().any(|(_, own)| own.labels != record.app.labels) {
        choose_protocols(record, &earlier, service);
    }
    for (task, own) in earlier.into_iter().filter(|(_, own)| own.routes != record.app.routes) {
        if let Some(instance) = service.instances.get_mut(&task.id) {
            instance.reroutes.extend(reroutes(&service.definition.routes, task, own));
        }
    }
}

/// Routes with one target share their backend. If they have led to different ports, one would get the requests of the other.
fn reroutes(routes: &[ServiceRoute], task: &Task, own: &App) -> Vec<Reroute> {
    let before: BTreeMap<_, _> = own.routes.iter().map(|route| ((&route.host, &route.path), route)).collect();
    let port = |now: &ServiceRoute| match target(own, before.get(&(&now.route.host, &now.route.path))?).ok()? {
        Target::Number(number) => Some(number),
        Target::Declared(index) => inner_port(task, index),
    };
    let pairs = routes.iter().filter_map(|now| Some((now.target, port(now)?))).sorted().dedup();
    let counted = pairs.dedup_by_with_count(|a, b| a.0 == b.0);
    counted.filter(|(count, _)| *count == 1).map(|(_, (target, port))| Reroute { target, port }).collect_vec()
}

/// The number that a declared port of its own version has in the network of an instance.
fn inner_port(task: &Task, index: usize) -> Option<u16> {
    let of_container = task.spec.image.iter().flat_map(|image| image.options.network.mappings());
    let mapping = task.spec.options.network.iter().flat_map(|network| &network.mappings).chain(of_container).nth(index);
    mapping.map(|mapping| mapping.container_port).or(task.allocation.ports.get(index).copied())
}

/// A backend speaks one protocol. It gets that of most ready instances, and leaves the others out. In a tie the new version wins,
/// unless it waits for its promotion.
fn choose_protocols(record: &AppRecord, earlier: &[(&Task, &App)], service: &mut Service) {
    let has_canaries = record.rollout.as_ref().is_some_and(|rollout| rollout.phase.has_canaries());
    let mut own_protocols: BTreeMap<(&TaskId, usize), &str> = BTreeMap::new();
    for (task, own) in earlier {
        let positions = in_present_order(record, task, (1..=u16::MAX).take(own.ports.len()).collect());
        for (index, position) in positions.into_iter().enumerate().filter(|(_, position)| *position > 0) {
            own_protocols.insert((&task.id, index), protocol(own, usize::from(position) - 1));
        }
    }
    for index in 0..record.app.ports.len() {
        let current = protocol(&record.app, index);
        let spoken =
            service.instances.keys().map(|id| own_protocols.get(&(id, index)).copied().unwrap_or(current)).collect_vec();
        let ready = service.instances.values().zip(&spoken).filter(|(instance, _)| instance.state == InstanceState::Ready);
        let counts = ready.map(|(_, protocol)| *protocol).sorted().dedup_with_count();
        let best = counts.max_by_key(|(count, protocol)| (*count, (*protocol == current) != has_canaries));
        let chosen = best.map_or(current, |(_, protocol)| protocol);
        service.definition.labels.extend((chosen != current).then(|| (label(index), chosen.to_owned())));
        for (instance, _) in service.instances.values_mut().zip(spoken).filter(|(_, protocol)| *protocol != chosen) {
            instance.reroutes.push(Reroute { target: Target::Declared(index), port: 0 });
        }
    }
}

fn protocol(app: &App, index: usize) -> &str {
    app.labels.get(&label(index)).map_or("http", String::as_str)
}

fn label(index: usize) -> String {
    format!("HAPROXY_{index}_INSTANCE_PROTOCOL")
}
