//! `GET /roles`: weights and quotas, and what each role uses of the cluster.

use crate::http::api::Api;
use crate::http::listing::count;
use drover_api::drover::{ApiVersion, Resources, Role as ApiRole, Roles};
use drover_core::leader::offers::Offer;
use drover_core::leader::{role_of_app, role_of_jobs};
use drover_core::model::frameworks::quota::QuotaResource;
use drover_core::model::ids::{AppId, FrameworkId, Role};
use drover_core::model::tasks::resources::Scalars;
use drover_core::requests::role_change::quota;
use drover_core::state::{ClusterState, weight_milli};
use itertools::Itertools;
use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) fn roles(api: &Api) -> Roles {
    let offers = api.frameworks.offers();
    api.read(|state| list_roles(state, &offers, &api.config.weights_milli))
}

/// What belongs to a role.
#[derive(Debug, Clone, Default)]
struct Totals<'a> {
    used: Scalars,
    offered: Scalars,
    reserved: Scalars,
    tasks: u32,
    /// Without those of subroles.
    frameworks: Vec<&'a FrameworkId>,
    /// Without those of subroles.
    apps: Vec<&'a AppId>,
}

/// `configured_milli`: the weights in the leader's configuration.
fn list_roles(state: &ClusterState, offers: &[Arc<Offer>], configured_milli: &BTreeMap<Role, u64>) -> Roles {
    let up = state.agents.values().filter(|agent| agent.is_up());
    let total = up.fold(Scalars::default(), |sum, agent| sum.plus(&agent.info.resources.total()));
    let totals = with_subroles(totals_of_roles(state, offers));
    let mut roles: Vec<ApiRole> = totals
        .into_iter()
        .map(|(role, totals)| ApiRole {
            weight_configured: configured_milli.contains_key(&role),
            ..role_to_api(state, &role, totals, &total)
        })
        .collect_vec();
    // `eng-ops` comes after the subroles of `eng`.
    roles.sort_by(|a, b| a.name.split('/').cmp(b.name.split('/')));
    Roles { api_version: ApiVersion, total: total.into(), roles }
}

/// The totals of each role, without those of its subroles.
fn totals_of_roles<'a>(state: &'a ClusterState, offers: &[Arc<Offer>]) -> BTreeMap<Role, Totals<'a>> {
    let mut roles: BTreeMap<Role, Totals<'a>> = state.roles.keys().map(|role| (role.clone(), Totals::default())).collect();
    for (id, record) in &state.apps {
        roles.entry(role_of_app(&record.app)).or_default().apps.push(id);
    }
    if !state.jobs.is_empty() {
        roles.entry(role_of_jobs()).or_default();
    }
    for (id, framework) in &state.frameworks {
        framework.info.roles.iter().for_each(|role| roles.entry(role.clone()).or_default().frameworks.push(id));
    }
    for task in state.tasks.values() {
        let totals = roles.entry(Role::new(task.role())).or_default();
        totals.used = totals.used.plus(&task.allocation.total());
        totals.tasks += 1;
    }
    for offer in offers {
        let totals = roles.entry(offer.role.clone()).or_default();
        totals.offered = totals.offered.plus(&offer.resources.total());
    }
    for agent in state.agents.values().filter(|agent| agent.tasks_count_as_running()) {
        for (pool, part) in agent.pools().scalars.iter().filter(|(pool, _)| !pool.is_unreserved()) {
            let totals = roles.entry(pool.role().clone()).or_default();
            totals.reserved = Scalars::sum([&totals.reserved, part]);
        }
    }
    roles
}

/// Adds the amounts of each role to those of the roles that contain it.
fn with_subroles(own: BTreeMap<Role, Totals<'_>>) -> BTreeMap<Role, Totals<'_>> {
    let mut all = own.clone();
    for (role, own) in &own {
        for parent in role.path().filter(|parent| *parent != role.as_str()) {
            let totals = all.entry(Role::new(parent)).or_default();
            totals.used = totals.used.plus(&own.used);
            totals.offered = totals.offered.plus(&own.offered);
            totals.reserved = totals.reserved.plus(&own.reserved);
            totals.tasks += own.tasks;
        }
    }
    all
}

fn role_to_api(state: &ClusterState, role: &Role, totals: Totals<'_>, total: &Scalars) -> ApiRole {
    let Totals { used, offered, reserved, tasks, frameworks, apps } = totals;
    let quota = quota(state, role);
    let (share, share_of) = dominant_share(&used.plus(&offered), total);
    let is_top_level = *role == role.top_level();
    ApiRole {
        name: role.to_string(),
        parent: role.as_str().rsplit_once('/').map(|(parent, _)| parent.to_owned()),
        weight: weight_milli(state, role.as_str()) as f64 / 1000.0,
        weight_configured: false,
        guarantee: quota.guarantee.into(),
        limit: quota.limit.into(),
        consumed: is_top_level.then(|| Resources::from(state.consumed_by(role))),
        used: used.into(),
        offered: offered.into(),
        reserved: reserved.into(),
        share,
        share_of: share_of.map(|resource| resource.name().to_owned()),
        tasks,
        framework_count: count(frameworks.iter()),
        frameworks: frameworks.into_iter().take(ApiRole::NAMES_MAX).map(ToString::to_string).collect_vec(),
        app_count: count(apps.iter()),
        apps: apps.into_iter().take(ApiRole::NAMES_MAX).map(ToString::to_string).collect_vec(),
    }
}

/// The largest share of a resource, and that resource. `None`: nothing is used.
fn dominant_share(used: &Scalars, total: &Scalars) -> (f64, Option<QuotaResource>) {
    let shares = QuotaResource::all_in(used).map(|(resource, used)| match resource.of(total) {
        0 => (0.0, None),
        total => (used as f64 / total as f64, Some(resource)),
    });
    shares.fold((0.0, None), |largest, share| if share.0 > largest.0 { share } else { largest })
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::state::Command;
    use serde_json::{Value, json};

    fn apply(state: &mut ClusterState, command: Value) {
        let command: Command = serde_json::from_value(command).unwrap();
        assert_eq!(state.apply(&command).result, Ok(()), "{command:?}");
    }

    fn amounts(cpus: u64) -> Value {
        json!({ "cpus_milli": cpus * 1000, "mem_bytes": 0, "disk_bytes": 0, "gpus": 0 })
    }

    /// A node with eight CPUs, of which one is reserved for `eng/web`, where a framework has a task with two CPUs.
    fn cluster() -> ClusterState {
        let mut state = ClusterState::at_newest_version();
        let agent = json!({
            "id": "a1", "host": "n1", "boot_id": "b", "resources": { "scalars": { "*": amounts(7), "eng/web": amounts(1) }, "ports": {} },
            "attributes": {}, "systemd": 257, "version": "0.1.0", "enforces": [], "runs_framework_tasks": true,
        });
        let framework = json!({
            "name": "render", "user": "", "roles": ["eng/web"], "failover_timeout": 0, "checkpoint": false, "capabilities": [],
            "labels": [],
        });
        let spec = json!({
            "owner": { "framework": { "framework": "render-1", "task": "t", "role": "eng/web" } }, "program": { "shell": "x" },
            "env": {}, "resources": amounts(2), "kill_grace": 1, "properties": {},
        });
        let allocation = json!({ "scalars": { "*": amounts(2) }, "ports": [] });
        let launch = json!({ "task": "t.1", "agent": "a1", "allocation": allocation, "spec": spec });
        apply(&mut state, json!({ "AdmitAgent": { "info": agent, "at": 0 } }));
        apply(&mut state, json!({ "SubscribeFramework": { "id": "render-1", "info": framework, "at": 0 } }));
        apply(&mut state, json!({ "LaunchTask": { "launch": launch, "at": 0 } }));
        apply(&mut state, json!({ "SetRoleWeight": { "role": "eng-ops", "weight_milli": 2500, "at": 0 } }));
        state
    }

    #[test]
    fn a_role_includes_its_subroles() {
        let configured = BTreeMap::from([(Role::new("eng-ops"), 2500)]);
        let roles = list_roles(&cluster(), &[], &configured).roles;
        let names: Vec<(&str, Option<&str>)> = roles.iter().map(|role| (role.name.as_str(), role.parent.as_deref())).collect();
        assert_eq!(names, [("eng", None), ("eng/web", Some("eng")), ("eng-ops", None)]);
        for role in &roles[..2] {
            assert_eq!((role.used.cpus, role.reserved.cpus, role.tasks, role.share), (2.0, 1.0, 1, 0.25), "{role:?}");
            assert_eq!(role.share_of.as_deref(), Some("cpus"));
        }
        assert_eq!((roles[0].framework_count, roles[1].frameworks.as_slice()), (0, &["render-1".to_owned()][..]));
        assert_eq!((roles[2].weight, roles[2].weight_configured, roles[2].share), (2.5, true, 0.0));
    }
}
