//! Quotas and weights of roles, as the endpoints `/quota`, `/weights` and `/roles` and the calls of the operator API have them. Memory and disk
//! are in MiB.

use crate::json;
use crate::messages::Resource;
use drover_api::quota;
use drover_api::v2::Decimal;
use drover_core::model::frameworks::quota::{Quota, QuotaResource};
use drover_core::model::ids::Role;
use drover_core::model::tasks::resources::Scalars;
use drover_core::requests::role_change::{RoleChange, RoleField};
use drover_core::state::{ClusterState, WEIGHT_DEFAULT};
use itertools::Itertools;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Amounts by the name of their resource.
type Amounts = BTreeMap<String, Decimal>;

fn decimal(resource: &QuotaResource, amount: u64) -> Decimal {
    match resource {
        QuotaResource::Cpus | QuotaResource::Custom(_) => Decimal::milli(amount),
        QuotaResource::Mem | QuotaResource::Disk => Decimal::mebibytes(amount),
        QuotaResource::Gpus => Decimal::milli(amount.saturating_mul(1000)),
    }
}

/// Mesos lists no amounts of zero.
fn amounts(scalars: &Scalars) -> Amounts {
    QuotaResource::all_in(scalars).map(named).collect()
}

fn limits(quota: &Quota) -> Amounts {
    quota.limit.iter().map(named).collect()
}

fn named((resource, amount): (QuotaResource, u64)) -> (String, Decimal) {
    (resource.name().to_owned(), decimal(&resource, amount))
}

/// The quota of a role in `/roles`.
#[derive(Debug, Clone, Serialize)]
pub(super) struct RoleQuota {
    role: Role,
    guarantee: Amounts,
    limit: Amounts,
    consumed: Amounts,
}

impl RoleQuota {
    pub(super) fn new(state: &ClusterState, role: &Role) -> Self {
        let quota = state.roles.get(role).and_then(|record| record.quota.clone()).unwrap_or_default();
        // Subroles have no quota of their own.
        let consumed = if *role == role.top_level() { state.consumed_by(role) } else { Scalars::default() };
        Self { role: role.clone(), guarantee: amounts(&quota.guarantee), limit: limits(&quota), consumed: amounts(&consumed) }
    }
}

/// All quotas: the response of `/quota`, and the field `status` in that of `GET_QUOTA`.
#[derive(Debug, Clone, Serialize)]
pub struct QuotaStatus<'a> {
    /// The older format, which only has the guarantees.
    infos: Vec<QuotaInfo<'a>>,
    configs: Vec<CurrentQuota<'a>>,
}

#[derive(Debug, Clone, Serialize)]
struct QuotaInfo<'a> {
    role: &'a Role,
    guarantee: Vec<Guarantee<String, Decimal>>,
}

#[derive(Debug, Clone, Serialize)]
struct CurrentQuota<'a> {
    role: &'a Role,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    guarantees: BTreeMap<String, Scalar<Decimal>>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    limits: BTreeMap<String, Scalar<Decimal>>,
}

/// A scalar resource.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Guarantee<N, V> {
    name: N,
    /// `SCALAR`.
    r#type: N,
    scalar: Scalar<V>,
}

/// An amount.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Scalar<V> {
    /// The number.
    pub value: V,
}

/// The quotas of all roles.
pub fn quota_status(state: &ClusterState) -> QuotaStatus<'_> {
    let scalars =
        |amounts: Amounts| amounts.into_iter().map(|(name, value)| (name, Scalar { value })).collect::<BTreeMap<_, _>>();
    let info = |(name, value)| Guarantee { name, r#type: "SCALAR".to_owned(), scalar: Scalar { value } };
    let quotas = || state.roles.iter().filter_map(|(role, record)| Some((role, record.quota.as_ref()?)));
    QuotaStatus {
        infos: quotas()
            .map(|(role, quota)| QuotaInfo { role, guarantee: amounts(&quota.guarantee).into_iter().map(info).collect_vec() })
            .collect_vec(),
        configs: quotas()
            .map(|(role, quota)| CurrentQuota {
                role,
                guarantees: scalars(amounts(&quota.guarantee)),
                limits: scalars(limits(quota)),
            })
            .collect_vec(),
    }
}

/// The weight of a role: an item of `/weights`, and of `weight_infos` in the calls `GET_WEIGHTS` and `UPDATE_WEIGHTS`.
#[derive(Clone, PartialEq, prost::Message, Serialize, Deserialize)]
pub struct WeightInfo {
    /// The role.
    #[prost(string, required, tag = "2")]
    pub role: String,
    /// Its weight.
    #[prost(double, required, tag = "1")]
    pub weight: f64,
}

/// The weights that are set.
pub fn weight_infos(state: &ClusterState) -> Vec<WeightInfo> {
    // A role with a quota also has a record if its weight is not set.
    let is_set = |weight_milli: u64, has_quota: bool| weight_milli != WEIGHT_DEFAULT || !has_quota;
    let weights = state.roles.iter().filter(|(_, record)| is_set(record.weight_milli, record.quota.is_some()));
    weights
        .map(|(role, record)| WeightInfo { role: role.to_string(), weight: record.weight_milli as f64 / 1000.0 })
        .collect_vec()
}

impl WeightInfo {
    /// Reads the body of `PUT /weights`.
    ///
    /// # Errors
    /// The first part that is not valid.
    pub fn read_all(body: &[u8]) -> Result<Vec<Self>, String> {
        json::read(body)
    }

    /// Converts it to a change.
    ///
    /// # Errors
    /// Everything that is wrong.
    pub fn to_change(&self) -> Result<RoleChange, Vec<String>> {
        let mut errors = Vec::new();
        let role = read_role(&self.role, &mut errors);
        let weight_milli = quota::weight_milli(self.weight).map_err(|why| errors.push(format!("weight {why}"))).ok();
        role.filter(|_| errors.is_empty()).map(|role| RoleChange { role, weight_milli, quota: None }).ok_or(errors)
    }
}

/// The new quota of a role: an item of `quota_configs` in the call `UPDATE_QUOTA`. It replaces the quota of the role completely.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
pub struct QuotaConfig {
    /// The role.
    pub role: String,
    /// The guarantees.
    #[serde(default)]
    pub guarantees: BTreeMap<String, Scalar<f64>>,
    /// The limits. A resource without one is not limited.
    #[serde(default)]
    pub limits: BTreeMap<String, Scalar<f64>>,
}

impl QuotaConfig {
    /// Converts it to a change.
    ///
    /// # Errors
    /// Everything that is wrong.
    pub fn to_change(&self) -> Result<RoleChange, Vec<String>> {
        let mut errors = Vec::new();
        let role = read_role(&self.role, &mut errors);
        let mut quota = Quota::default();
        for (resource, amount) in read_amounts(&self.guarantees, "guarantee", &mut errors) {
            resource.set(&mut quota.guarantee, amount);
        }
        for (resource, amount) in read_amounts(&self.limits, "limit", &mut errors) {
            resource.set_limit(&mut quota.limit, Some(amount));
        }
        role.filter(|_| errors.is_empty()).map(|role| RoleChange { role, weight_milli: None, quota: Some(quota) }).ok_or(errors)
    }
}

fn read_role(role: &str, errors: &mut Vec<String>) -> Option<Role> {
    Role::parse(role).map_err(|error| errors.push(format!("role {error}"))).ok()
}

fn read_amounts(amounts: &BTreeMap<String, Scalar<f64>>, field: &str, errors: &mut Vec<String>) -> Vec<(QuotaResource, u64)> {
    let mut read = Vec::new();
    for (name, Scalar { value }) in amounts {
        let Ok(resource) = QuotaResource::parse(name) else {
            errors.push(format!(
                "{field} of {name}: there is no such resource; use cpus, mem, disk, gpus or the name of a custom resource"
            ));
            continue;
        };
        let unit = match resource {
            QuotaResource::Cpus | QuotaResource::Custom(_) => 1000,
            QuotaResource::Mem | QuotaResource::Disk => 1 << 20,
            QuotaResource::Gpus => 1,
        };
        match quota::amount(&resource, *value, unit) {
            Ok(amount) => read.push((resource, amount)),
            Err(why) => errors.push(format!("{field} of {name} {why}")),
        }
    }
    read
}

/// The body of `POST /quota`.
#[derive(Clone, PartialEq, prost::Message, Deserialize)]
pub struct QuotaRequest {
    #[prost(string, required, tag = "2")]
    role: String,
    #[prost(message, repeated, tag = "3")]
    #[serde(default)]
    guarantee: Vec<Resource>,
    /// Whether the guarantees may exceed the resources of the cluster.
    #[prost(bool, required, tag = "1")]
    #[serde(default)]
    pub force: bool,
}

impl QuotaRequest {
    /// Reads a body.
    ///
    /// # Errors
    /// The first part that is not valid.
    pub fn read(body: &[u8]) -> Result<Self, String> {
        json::read(body)
    }

    /// The quota. The guarantee is also the limit.
    ///
    /// # Errors
    /// There is no guarantee, or it has a resource twice.
    pub fn to_config(&self) -> Result<QuotaConfig, String> {
        let amount = |resource: &Resource| Some((resource.name.clone(), Scalar { value: resource.scalar.as_ref()?.value }));
        let guarantees: BTreeMap<String, Scalar<f64>> = self.guarantee.iter().filter_map(amount).collect();
        if guarantees.is_empty() || guarantees.len() < self.guarantee.len() {
            return Err("guarantee must have each resource once, as a scalar, and at least one".to_owned());
        }
        Ok(QuotaConfig { role: self.role.clone(), limits: guarantees.clone(), guarantees })
    }
}

/// The part of a change that is wrong, as Mesos names it.
pub fn role_field_name(field: RoleField) -> String {
    match field {
        RoleField::Role => "role".to_owned(),
        RoleField::Weight => "weight".to_owned(),
        RoleField::Guarantee(resource) => format!("guarantee of {}", resource.name()),
        RoleField::Limit(resource) => format!("limit of {}", resource.name()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::frameworks::quota::Limit;
    use drover_core::state::RoleRecord;

    fn cluster() -> ClusterState {
        let guarantee = Scalars { cpus_milli: 1500, ..Scalars::default() };
        let limit = Limit { mem_bytes: Some(1 << 30), gpus: Some(0), ..Limit::default() };
        let mut state = ClusterState::at_newest_version();
        state.roles.insert(Role::new("eng"), RoleRecord { weight_milli: 1000, quota: Some(Quota { guarantee, limit }) });
        state.roles.insert(Role::new("ops"), RoleRecord { weight_milli: 2500, quota: None });
        state
    }

    #[test]
    fn quotas_and_weights_are_written_as_in_mesos() {
        let state = cluster();
        let expected = [
            r#"{"infos":[{"role":"eng","guarantee":[{"name":"cpus","type":"SCALAR","scalar":{"value":1.5}}]}],"#,
            r#""configs":[{"role":"eng","guarantees":{"cpus":{"value":1.5}},"#,
            r#""limits":{"gpus":{"value":0},"mem":{"value":1024}}}]}"#,
        ];
        assert_eq!(serde_json::to_string(&quota_status(&state)).unwrap(), expected.concat());
        assert_eq!(serde_json::to_string(&weight_infos(&state)).unwrap(), r#"[{"role":"ops","weight":2.5}]"#);
        let of_role = RoleQuota::new(&state, &Role::new("eng"));
        let expected = r#"{"role":"eng","guarantee":{"cpus":1.5},"limit":{"gpus":0,"mem":1024},"consumed":{}}"#;
        assert_eq!(serde_json::to_string(&of_role).unwrap(), expected);
    }

    #[test]
    fn a_guarantee_in_the_older_format_is_also_the_limit() {
        let body = r#"{"role":"eng","guarantee":[{"name":"mem","type":"SCALAR","scalar":{"value":512}}],"force":"true"}"#;
        let request = QuotaRequest::read(body.as_bytes()).unwrap();
        let quota = request.to_config().unwrap().to_change().unwrap().quota.unwrap();
        assert!(request.force);
        assert_eq!(
            (quota.guarantee.mem_bytes, quota.limit.mem_bytes, quota.limit.cpus_milli),
            (512 << 20, Some(512 << 20), None)
        );
        assert!(QuotaRequest::read(br#"{"role":"eng"}"#).unwrap().to_config().is_err());
    }

    #[test]
    fn all_errors_of_a_quota_are_found() {
        let scalar = |name: &str, value| (name.to_owned(), Scalar { value });
        let config = QuotaConfig {
            role: "eng/".into(),
            guarantees: [scalar("ports", 1.0), scalar("cpus", -1.0)].into(),
            limits: [scalar("gpus", 0.5)].into(),
        };
        assert_eq!(config.to_change().unwrap_err().len(), 4);
        assert_eq!(WeightInfo { role: "*".into(), weight: 0.0 }.to_change().unwrap_err().len(), 1);
    }
}
