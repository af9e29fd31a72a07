//! Roles: how the cluster is shared between apps, jobs and frameworks.

use super::{ApiVersion, Resources, ValidationError};
use crate::quota;
use drover_core::model::frameworks::quota::{Limit, Quota, QuotaResource};
use drover_core::model::ids;
use drover_core::model::tasks::resources::{ResourceName, Scalars};
use drover_core::requests::role_change::{RoleChange, RoleField};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Response of `GET /roles`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Roles {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Resources of the nodes that are up. Shares are parts of these.
    #[serde(default)]
    pub total: Resources,
    /// All roles with a weight, a quota, tasks, offers, reservations, apps or frameworks. Each is followed by its subroles.
    pub roles: Vec<Role>,
}

/// A role. All amounts include those of its subroles.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Role {
    /// Its name: `eng/web` is a subrole of `eng`.
    pub name: String,
    /// The role that contains it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<String>,
    /// Its share relative to the other roles with the same parent.
    pub weight: f64,
    /// Whether the configuration of the masters sets the weight. Then requests cannot change it.
    #[serde(default, skip_serializing_if = "is_false")]
    pub weight_configured: bool,
    /// The resources that other roles leave to it.
    #[serde(default, skip_serializing_if = "QuotaAmounts::is_empty")]
    pub guarantee: QuotaAmounts,
    /// The most that it may use.
    #[serde(default, skip_serializing_if = "QuotaAmounts::is_empty")]
    pub limit: QuotaAmounts,
    /// What counts for its quota: what is reserved for it, whether it is used or not, and the unreserved resources that its tasks use.
    /// `None` for subroles, which have no quota.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub consumed: Option<Resources>,
    /// Resources allocated to tasks.
    #[serde(default)]
    pub used: Resources,
    /// Resources that are offered to frameworks.
    #[serde(default)]
    pub offered: Resources,
    /// Resources that are reserved on nodes.
    #[serde(default)]
    pub reserved: Resources,
    /// The largest of its shares of CPUs, memory, disk, GPUs and custom resources, from 0 to 1. Offered resources count as used.
    #[serde(default)]
    pub share: f64,
    /// The resource with that share: `cpus`, `mem`, `disk`, `gpus` or the name of a custom resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub share_of: Option<String>,
    /// Number of tasks.
    #[serde(default)]
    pub tasks: u32,
    /// Ids of the frameworks with this role, without those that only have a subrole. At most [`Role::NAMES_MAX`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub frameworks: Vec<String>,
    /// Number of these frameworks.
    #[serde(default)]
    pub framework_count: u32,
    /// Ids of the apps with this role. At most [`Role::NAMES_MAX`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub apps: Vec<String>,
    /// Number of these apps.
    #[serde(default)]
    pub app_count: u32,
}

fn is_false(value: &bool) -> bool {
    !value
}

impl Role {
    /// Maximum number of frameworks and of apps that are listed.
    pub const NAMES_MAX: usize = 100;
}

/// Amounts of a quota. Resources without one are left out.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct QuotaAmounts {
    /// CPUs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpus: Option<f64>,
    /// Bytes of memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mem_bytes: Option<u64>,
    /// Bytes of disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk_bytes: Option<u64>,
    /// GPUs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gpus: Option<u64>,
    /// Custom resources by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub custom: BTreeMap<String, f64>,
}

impl QuotaAmounts {
    /// Whether no resource has an amount.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl From<Limit> for QuotaAmounts {
    fn from(limit: Limit) -> Self {
        Self {
            cpus: limit.cpus_milli.map(|milli| milli as f64 / 1000.0),
            mem_bytes: limit.mem_bytes,
            disk_bytes: limit.disk_bytes,
            gpus: limit.gpus,
            custom: limit.custom_milli.iter().map(|(name, milli)| (name.to_string(), *milli as f64 / 1000.0)).collect(),
        }
    }
}

/// A guarantee. An amount of zero is the same as none.
impl From<Scalars> for QuotaAmounts {
    fn from(guarantee: Scalars) -> Self {
        QuotaResource::all_in(&guarantee).collect::<Limit>().into()
    }
}

/// Request of `POST /roles`: changes weights and quotas. Everything is changed, or nothing.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RolesRequest {
    /// The changes, at most one for each role.
    pub roles: Vec<RoleRequest>,
    /// Accept guarantees that exceed the resources of the cluster, and limits below the current use.
    #[serde(default)]
    pub force: bool,
}

/// Changes by resource: `cpus`, `memBytes`, `diskBytes`, `gpus` or the name of a custom resource. `null` removes the amount. Other resources keep theirs.
pub type QuotaChanges = BTreeMap<String, Option<f64>>;

/// The changes of one role. What is left out stays as it is.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RoleRequest {
    /// Name of the role. It need not exist.
    pub role: String,
    /// New weight.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<f64>,
    /// Changes of the guarantee.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub guarantee: QuotaChanges,
    /// Changes of the limit.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub limit: QuotaChanges,
}

impl RoleRequest {
    /// Reads the changes. `quota_of` returns the current quota of the role.
    ///
    /// # Errors
    /// Everything that is wrong, with paths relative to this object.
    pub fn read(&self, quota_of: impl FnOnce(&ids::Role) -> Quota) -> Result<RoleChange, Vec<ValidationError>> {
        let mut errors = Vec::new();
        let mut reject = |path: &str, message: String| errors.push(ValidationError { path: path.to_owned(), message });
        let role = ids::Role::parse(&self.role).map_err(|error| reject("/role", error.0)).ok();
        let weight_milli =
            self.weight.and_then(|weight| quota::weight_milli(weight).map_err(|message| reject("/weight", message)).ok());
        let before = role.as_ref().map(quota_of).unwrap_or_default();
        let mut quota = before.clone();
        for (field, changes) in [("guarantee", &self.guarantee), ("limit", &self.limit)] {
            for (key, value) in changes {
                let path = format!("/{field}/{key}");
                let standard = QuotaResource::STANDARD.into_iter().find(|resource| key_of(resource) == key);
                let Some(resource) = standard.or_else(|| ResourceName::parse(key).ok().map(QuotaResource::Custom)) else {
                    reject(
                        &path,
                        "there is no such resource: use cpus, memBytes, diskBytes, gpus or the name of a custom resource"
                            .to_owned(),
                    );
                    continue;
                };
                let unit = if matches!(resource, QuotaResource::Cpus | QuotaResource::Custom(_)) { 1000 } else { 1 };
                match value.map(|value| quota::amount(&resource, value, unit)).transpose() {
                    Ok(amount) if field == "limit" => resource.set_limit(&mut quota.limit, amount),
                    Ok(amount) => resource.set(&mut quota.guarantee, amount.unwrap_or_default()),
                    Err(message) => reject(&path, message),
                }
            }
        }
        if self.weight.is_none() && self.guarantee.is_empty() && self.limit.is_empty() {
            reject("/", "changes nothing: it needs a weight, a guarantee or a limit".to_owned());
        }
        match role {
            Some(role) if errors.is_empty() => {
                Ok(RoleChange { role, weight_milli, quota: Some(quota).filter(|quota| *quota != before) })
            }
            _ => Err(errors),
        }
    }

    /// The path of a field.
    pub fn path_of(field: RoleField) -> String {
        match field {
            RoleField::Role => "/role".to_owned(),
            RoleField::Weight => "/weight".to_owned(),
            RoleField::Guarantee(resource) => format!("/guarantee/{}", key_of(&resource)),
            RoleField::Limit(resource) => format!("/limit/{}", key_of(&resource)),
        }
    }
}

fn key_of(resource: &QuotaResource) -> &str {
    match resource {
        QuotaResource::Mem => "memBytes",
        QuotaResource::Disk => "diskBytes",
        other => other.name(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn request(json: Value) -> RoleRequest {
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn a_request_changes_only_the_resources_that_it_names() {
        let mut before = Quota::default();
        (before.guarantee.cpus_milli, before.limit.cpus_milli, before.limit.mem_bytes) = (500, Some(1000), Some(2 << 30));
        let read = |json: Value| request(json).read(|_| before.clone()).unwrap();
        let change =
            read(json!({ "role": "eng", "weight": 1.5, "guarantee": { "cpus": null }, "limit": { "cpus": 2.5, "gpus": 1 } }));
        let quota = change.quota.unwrap();
        assert_eq!((change.weight_milli, quota.guarantee), (Some(1500), Scalars::default()));
        assert_eq!(quota.limit, Limit { cpus_milli: Some(2500), mem_bytes: Some(2 << 30), gpus: Some(1), ..Limit::default() });
        assert_eq!(read(json!({ "role": "eng", "limit": { "cpus": 1 } })).quota, None, "it has this limit already");
    }

    #[test]
    fn all_errors_of_a_request_have_a_path() {
        let wrong = json!({ "role": "/eng", "weight": 0, "guarantee": { "mem": 1 }, "limit": { "gpus": 0.5, "cpus": -1 } });
        for (json, expected) in
            [(wrong, "/role /weight /guarantee/mem /limit/cpus /limit/gpus"), (json!({ "role": "eng" }), "/")]
        {
            let errors = request(json).read(|_| Quota::default()).unwrap_err();
            let paths: Vec<&str> = errors.iter().map(|error| error.path.as_str()).collect();
            assert_eq!(paths.join(" "), expected);
        }
    }
}
