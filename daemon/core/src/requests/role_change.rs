//! Plans changes of roles: their weights, and the quotas of roles without a parent. A request is planned completely or not at all.
//! It gets all errors together.

use crate::model::frameworks::quota::{Limit, Quota, QuotaResource};
use crate::model::ids::Role;
use crate::model::tasks::resources::{CUSTOM_RESOURCES_MAX, Scalars};
use crate::model::time::Timestamp;
use crate::state::{ClusterState, Command, weight_milli};
use itertools::Itertools;
use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of roles in one request.
pub const CHANGES_MAX: usize = 1000;

/// Maximum number of roles with a weight or a quota.
pub const ROLES_MAX: usize = 10_000;

/// Maximum length of a role that gets a weight or a quota, in bytes.
const NAME_BYTES_MAX: usize = 255;

/// What a request changes about one role. `None` leaves it as it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoleChange {
    /// The role. It need not exist.
    pub role: Role,
    /// Its new weight in thousandths.
    pub weight_milli: Option<u64>,
    /// Its new quota. The default removes it.
    pub quota: Option<Quota>,
}

/// The part of a change that is wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RoleField {
    /// The role.
    Role,
    /// The weight.
    Weight,
    /// The guarantee of a resource.
    Guarantee(QuotaResource),
    /// The limit of a resource.
    Limit(QuotaResource),
}

/// An error in a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoleChangeError {
    /// The index of the change.
    pub index: usize,
    /// What is wrong.
    pub field: RoleField,
    /// Why.
    pub why: String,
    /// Whether the change is made if the request has `force`.
    pub can_be_forced: bool,
}

/// The quota of a role.
pub fn quota(state: &ClusterState, role: &Role) -> Quota {
    state.roles.get(role).and_then(|record| record.quota.clone()).unwrap_or_default()
}

/// The commands for a request. None for what is as requested already. `configured_milli`: the weights in the leader's configuration, which
/// it sets again whenever they are different.
///
/// # Errors
/// Everything that is wrong. With `force`, guarantees may exceed the resources of the cluster, and limits may be below the current use.
pub fn plan(
    state: &ClusterState,
    changes: &[RoleChange],
    configured_milli: &BTreeMap<Role, u64>,
    force: bool,
    now: Timestamp,
) -> Result<Vec<Command>, Vec<RoleChangeError>> {
    let mut errors = Vec::new();
    let mut named: BTreeSet<&Role> = BTreeSet::new();
    for (index, change) in changes.iter().enumerate() {
        let mut reject = |field, why: String| errors.push(RoleChangeError { index, field, why, can_be_forced: false });
        let RoleChange { role, weight_milli, quota } = change;
        if !named.insert(role) {
            reject(RoleField::Role, format!("{role} is in the request twice"));
        }
        if role.as_str().len() > NAME_BYTES_MAX {
            reject(RoleField::Role, format!("must have at most {NAME_BYTES_MAX} bytes"));
        }
        if let (Some(weight), Some(configured)) = (weight_milli, configured_milli.get(role))
            && weight != configured
        {
            let configured = *configured as f64 / 1000.0;
            let why = format!(
                "the configuration of the masters sets it to {configured} and would undo the change: edit [master.roles] there"
            );
            reject(RoleField::Weight, why);
        }
        if let Some(quota) = quota {
            check_quota(role, quota, &mut reject);
        }
    }
    if !force {
        errors.extend(use_above_limits(state, changes));
        errors.extend(guarantees_above_total(state, changes));
        errors.extend(limits_of_unknown_resources(state, changes));
    }
    let new_roles = named.iter().filter(|role| !state.roles.contains_key(**role)).count();
    if state.roles.len() + new_roles > ROLES_MAX && new_roles > 0 {
        let why = format!("the cluster would have more than {ROLES_MAX} roles with a weight or a quota");
        errors.push(RoleChangeError { index: 0, field: RoleField::Role, why, can_be_forced: false });
    }
    if !errors.is_empty() {
        errors.sort_by_key(|error| error.index);
        return Err(errors);
    }
    Ok(commands(state, changes, now))
}

fn check_quota(role: &Role, quota: &Quota, reject: &mut impl FnMut(RoleField, String)) {
    let top_level = role.top_level();
    if *role != top_level && *quota != Quota::default() {
        reject(RoleField::Role, format!("only roles without a parent have a quota: that of {top_level} includes {role}"));
    }
    if quota.custom_names().len() > CUSTOM_RESOURCES_MAX {
        reject(RoleField::Role, format!("must have a quota for at most {CUSTOM_RESOURCES_MAX} custom resources"));
    }
    for (resource, guarantee) in QuotaResource::all_in(&quota.guarantee) {
        if resource.limit_of(&quota.limit).is_some_and(|limit| limit < guarantee) {
            let why = format!("must not be below the guarantee, which is {}", resource.text(guarantee));
            reject(RoleField::Limit(resource), why);
        }
    }
}

/// The new limits that are below what their role uses.
fn use_above_limits(state: &ClusterState, changes: &[RoleChange]) -> Vec<RoleChangeError> {
    let mut errors = Vec::new();
    for (index, RoleChange { role, quota: new, .. }) in changes.iter().enumerate() {
        // What counts for a quota is only known of roles without a parent.
        let Some(new) = new.as_ref().filter(|new| new.limit != Limit::default() && *role == role.top_level()) else { continue };
        let (before, used) = (quota(state, role), state.consumed_by(role));
        for (resource, limit) in new.limit.iter() {
            let used = resource.of(&used);
            if Some(limit) != resource.limit_of(&before.limit) && limit < used {
                let why = format!("{role} uses {}: with this limit, it gets nothing until it uses less", resource.text(used));
                errors.push(RoleChangeError { index, field: RoleField::Limit(resource), why, can_be_forced: true });
            }
        }
    }
    errors
}

/// The raised guarantees of resources of which all roles together would be guaranteed more than the cluster has.
fn guarantees_above_total(state: &ClusterState, changes: &[RoleChange]) -> Vec<RoleChangeError> {
    if changes.iter().all(|change| change.quota.as_ref().is_none_or(|quota| quota.guarantee.is_zero())) {
        return Vec::new();
    }
    let total = total(state);
    let mut guarantees: BTreeMap<&Role, &Scalars> = BTreeMap::new();
    guarantees.extend(state.roles.iter().filter_map(|(role, record)| Some((role, &record.quota.as_ref()?.guarantee))));
    guarantees.extend(changes.iter().filter_map(|change| Some((&change.role, &change.quota.as_ref()?.guarantee))));
    let sum = Scalars::sum(guarantees.into_values());
    let mut errors = Vec::new();
    for (index, RoleChange { role, quota: new, .. }) in changes.iter().enumerate() {
        let (Some(new), before) = (new, quota(state, role)) else { continue };
        for (resource, _) in QuotaResource::all_in(&new.guarantee.minus(&before.guarantee)) {
            let (sum, total) = (resource.of(&sum), resource.of(&total));
            if sum > total {
                let (sum, total) = (resource.text(sum), resource.text(total));
                let why = format!("all guarantees together would be {sum}, and the nodes have {total}");
                errors.push(RoleChangeError { index, field: RoleField::Guarantee(resource), why, can_be_forced: true });
            }
        }
    }
    errors
}

/// The new limits of custom resources that no node has. Usually their name is misspelled.
fn limits_of_unknown_resources(state: &ClusterState, changes: &[RoleChange]) -> Vec<RoleChangeError> {
    let total = LazyCell::new(|| total(state));
    let mut errors = Vec::new();
    for (index, RoleChange { role, quota: new, .. }) in changes.iter().enumerate() {
        let (Some(new), before) = (new, quota(state, role)) else { continue };
        for name in new.limit.custom_milli.keys() {
            if !before.limit.custom_milli.contains_key(name) && total.custom.milli(name) == 0 {
                let field = RoleField::Limit(QuotaResource::Custom(name.clone()));
                let why = "no node has a number of this resource: check its name".to_owned();
                errors.push(RoleChangeError { index, field, why, can_be_forced: true });
            }
        }
    }
    errors
}

/// The resources of all nodes. Unreachable ones usually return soon.
fn total(state: &ClusterState) -> Scalars {
    Scalars::sum(state.agents.values().flat_map(|agent| agent.info.resources.scalars.values()))
}

fn commands(state: &ClusterState, changes: &[RoleChange], at: Timestamp) -> Vec<Command> {
    let weights = changes.iter().filter_map(|RoleChange { role, weight_milli: new, .. }| {
        let weight_milli = new.filter(|new| *new != weight_milli(state, role.as_str()))?;
        Some(Command::SetRoleWeight { role: role.clone(), weight_milli, at })
    });
    let new_quotas = changes.iter().filter_map(|RoleChange { role, quota: new, .. }| {
        let new = new.clone().filter(|new| *new != quota(state, role))?;
        Some((role.clone(), Some(new).filter(|new| *new != Quota::default())))
    });
    let quotas: BTreeMap<Role, Option<Quota>> = new_quotas.collect();
    let quotas = (!quotas.is_empty()).then_some(Command::SetQuotas { quotas, at });
    weights.chain(quotas).collect_vec()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::agent::{test_agent, unreserved};
    use crate::model::tasks::resources::Ports;

    fn cpus(cpus_milli: u64) -> Scalars {
        Scalars { cpus_milli, ..Scalars::default() }
    }

    fn change(role: &str, weight_milli: Option<u64>, quota: Option<(u64, Option<u64>)>) -> RoleChange {
        let quota = quota.map(|(guarantee, limit)| Quota {
            guarantee: cpus(guarantee),
            limit: Limit { cpus_milli: limit, ..Limit::default() },
        });
        RoleChange { role: Role::new(role), weight_milli, quota }
    }

    /// A node with ten CPUs. `db` is guaranteed six of them.
    fn cluster() -> ClusterState {
        let mut state = ClusterState::at_newest_version();
        let mut info = test_agent("a");
        info.resources = unreserved(cpus(10_000), Ports::default());
        for command in [
            Command::AdmitAgent { info: Box::new(info), at: Timestamp(0) },
            plan_all(&state, &[change("db", None, Some((6000, None)))], true).unwrap().remove(0),
        ] {
            assert_eq!(state.apply(&command).result, Ok(()));
        }
        state
    }

    fn plan_all(state: &ClusterState, changes: &[RoleChange], force: bool) -> Result<Vec<Command>, Vec<RoleChangeError>> {
        let configured = BTreeMap::from([(Role::new("apps"), 2000)]);
        plan(state, changes, &configured, force, Timestamp(1))
    }

    #[test]
    fn all_errors_of_a_request_are_found() {
        let changes = [
            change("apps", Some(3000), Some((0, Some(0)))),
            change("eng/web", Some(2000), Some((1000, None))),
            change("eng", None, Some((5000, Some(4000)))),
            change("apps", Some(2000), None),
        ];
        let errors = plan_all(&cluster(), &changes, false).unwrap_err();
        let found: Vec<(usize, RoleField, bool)> =
            errors.iter().map(|error| (error.index, error.field.clone(), error.can_be_forced)).collect();
        let (limit, guarantee) = (RoleField::Limit(QuotaResource::Cpus), RoleField::Guarantee(QuotaResource::Cpus));
        assert_eq!(
            found,
            [
                (0, RoleField::Weight, false),
                (1, RoleField::Role, false),
                (1, guarantee.clone(), true),
                (2, limit, false),
                (2, guarantee, true),
                (3, RoleField::Role, false),
            ]
        );
        assert_eq!(errors[4].why, "all guarantees together would be 12, and the nodes have 10");
        let forced = plan_all(&cluster(), &changes, true).unwrap_err();
        assert!(forced.len() == 4 && forced.iter().all(|error| !error.can_be_forced), "{forced:?}");
    }

    #[test]
    fn guarantees_may_exceed_the_cluster_if_they_are_forced_or_not_raised() {
        let mut state = cluster();
        let raise = [change("eng", None, Some((5000, None)))];
        assert!(plan_all(&state, &raise, false).is_err());
        let commands = plan_all(&state, &raise, true).unwrap();
        assert_eq!(state.apply(&commands[0]).result, Ok(()));
        assert!(plan_all(&state, &[change("db", None, Some((5500, None)))], false).is_ok());
    }

    #[test]
    fn only_what_changes_is_proposed_and_an_empty_quota_is_removed() {
        let state = cluster();
        let planned = |changes: &[RoleChange]| plan_all(&state, changes, false).unwrap();
        assert!(planned(&[change("db", Some(1000), Some((6000, None))), change("x", None, Some((0, None)))]).is_empty());
        let commands = planned(&[change("db", Some(1500), Some((0, None))), change("apps", Some(2000), None)]);
        let at = Timestamp(1);
        assert_eq!(
            commands,
            [
                Command::SetRoleWeight { role: Role::new("db"), weight_milli: 1500, at },
                Command::SetRoleWeight { role: Role::new("apps"), weight_milli: 2000, at },
                Command::SetQuotas { quotas: [(Role::new("db"), None)].into(), at },
            ]
        );
    }
}
