//! Weights and quotas of roles.

use crate::model::cluster::feature::Feature;
use crate::model::frameworks::quota::Quota;
use crate::model::ids::{AppId, Role, TaskId};
use crate::model::tasks::resources::Scalars;
use crate::model::tasks::task::Task;
use crate::state::{ClusterState, Rejection, RoleRecord};
use std::collections::BTreeMap;

/// The weight of a role whose weight is not set, in thousandths.
pub const WEIGHT_DEFAULT: u64 = 1000;

/// The record of a role for which nothing is set.
const UNSET: RoleRecord = RoleRecord { weight_milli: WEIGHT_DEFAULT, quota: None };

/// The weight of a role, in thousandths.
pub fn weight_milli(state: &ClusterState, role: &str) -> u64 {
    state.roles.get(role).map_or(WEIGHT_DEFAULT, |record| record.weight_milli)
}

impl ClusterState {
    /// What counts for the quota of a role without a parent: what is reserved for it on agents, whether it is used or not, and
    /// the unreserved resources that its tasks use, each with its subroles. Unreachable agents do not count. The leader also
    /// counts what it offers.
    pub fn consumed_by(&self, role: &Role) -> Scalars {
        self.index.consumption.of(role)
    }

    pub(in crate::state) fn set_role_weight(&mut self, role: &Role, weight_milli: u64) {
        self.change_role(role, |record| record.weight_milli = weight_milli);
    }

    /// With [`Feature::Quotas`], a role for which nothing is set has no record.
    fn change_role(&mut self, role: &Role, change: impl FnOnce(&mut RoleRecord)) {
        let mut record = self.roles.get(role).cloned().unwrap_or(UNSET);
        change(&mut record);
        if record == UNSET && self.has(Feature::Quotas) {
            self.roles.remove(role);
        } else {
            self.roles.insert(role.clone(), record);
        }
    }

    /// Removes the records that were only kept without [`Feature::Quotas`].
    pub(in crate::state) fn remove_unset_roles(&mut self) {
        let unset = self.roles.iter().filter(|(_, record)| **record == UNSET);
        for role in unset.map(|(role, _)| role.clone()).collect::<Vec<Role>>() {
            self.roles.remove(&role);
        }
    }

    pub(in crate::state) fn set_quotas(&mut self, quotas: &BTreeMap<Role, Option<Quota>>) -> Result<(), Rejection> {
        for (role, quota) in quotas {
            let Some(quota) = quota else { continue };
            if *role != role.top_level() {
                return Err(Rejection::LimitReached(format!("role {role} has a parent, so it cannot have a quota")));
            }
            if !quota.limit.allows(&quota.guarantee) {
                return Err(Rejection::LimitReached(format!("the quota of role {role} guarantees more than its limit")));
            }
        }
        for (role, quota) in quotas {
            self.change_role(role, |record| record.quota = quota.clone().filter(|quota| *quota != Quota::default()));
        }
        Ok(())
    }

    /// Checks that a role stays within its limit if it uses these unreserved resources in addition.
    pub(in crate::state) fn check_limit(&self, role: &str, wanted: &Scalars) -> Result<(), Rejection> {
        let name = role.split('/').next().unwrap_or_default();
        let Some((role, record)) = self.roles.get_key_value(name) else { return Ok(()) };
        let Some(quota) = &record.quota else { return Ok(()) };
        let used = self.consumed_by(role);
        quota.limit_reason(role, &used, wanted).map_or(Ok(()), |reason| Err(Rejection::LimitReached(reason.to_string())))
    }

    /// The role of an app for its new tasks, if it has a role of its own. Must only be recorded with [`Feature::Quotas`].
    pub(in crate::state) fn role_of_its_own(&self, app: &AppId) -> Option<Role> {
        self.apps.get(app).map(|record| &record.app.role).filter(|role| !role.is_any()).cloned()
    }

    /// Records the roles of apps in the tasks that were launched without [`Feature::Quotas`].
    pub(in crate::state) fn record_roles_of_tasks(&mut self) {
        let apps = self.apps.keys().filter_map(|app| Some((app, self.role_of_its_own(app)?)));
        let tasks = apps.flat_map(|(app, role)| self.tasks_of_app(app).map(move |task| (task.id.clone(), role.clone())));
        for (id, role) in tasks.collect::<Vec<(TaskId, Role)>>() {
            let task = self.take_task(&id).expect("it was just found");
            self.insert_task(Task { app_role: Some(Box::new(role)), ..task });
        }
    }
}
