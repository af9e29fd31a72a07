//! The limits of a task's unit, and what protects the node and other tasks from one that uses more memory than is reserved for it:
//!
//! * Its limit is at most what the node offers to all tasks.
//! * The kernel kills it first, by its OOM score.
//! * At the limit of all tasks, the kernel reclaims its cache first, because `MemoryLow=` protects all reservations.

use super::facts::NodeFacts;
use crate::model::tasks::resource_limits::UNLIMITED;
use crate::model::tasks::resources::Scalars;
use crate::model::tasks::sandbox::PropertyValue;
use crate::model::tasks::task::TaskSpec;
use itertools::Itertools;
use std::collections::BTreeMap;

/// One CPU has systemd's default weight, 100.
pub(super) const MILLI_CPUS_PER_WEIGHT: u64 = 10;

/// The kernel's largest weight.
pub(super) const WEIGHT_MAX: u64 = 10_000;

/// The properties that limit a unit to these resources.
pub fn limits(resources: Scalars) -> Vec<(String, PropertyValue)> {
    let weight = (resources.cpus_milli / MILLI_CPUS_PER_WEIGHT).clamp(1, WEIGHT_MAX);
    let mut limits = vec![("CPUWeight".to_owned(), PropertyValue::U64(weight))];
    if resources.mem_bytes > 0 {
        limits.push(("MemoryLow".to_owned(), PropertyValue::U64(resources.mem_bytes)));
        limits.push(("MemoryMax".to_owned(), PropertyValue::U64(resources.mem_bytes)));
        // Without this, the memory limit would only move pages to swap.
        limits.push(("MemorySwapMax".to_owned(), PropertyValue::U64(0)));
    }
    limits
}

/// The properties that give a running unit the resources and the limits of its task. Those that the task sets itself stay.
pub fn limits_of_running(spec: &TaskSpec, facts: &NodeFacts) -> Vec<(String, PropertyValue)> {
    let mut properties = limits(spec.resources.clone()).into_iter().collect::<BTreeMap<_, _>>();
    if !spec.properties.contains_key("CPUQuota") {
        properties.insert("CPUQuotaPerSecUSec".to_owned(), PropertyValue::U64(UNLIMITED));
    }
    add(&mut properties, spec, facts);
    properties.into_iter().filter(|(name, _)| !["MemorySwapMax", "OOMScoreAdjust"].contains(&name.as_str())).collect_vec()
}

/// Replaces the limits that follow from the reservation by those of the definition. The task's own properties must be in `properties`.
pub(super) fn add(properties: &mut BTreeMap<String, PropertyValue>, spec: &TaskSpec, facts: &NodeFacts) {
    if let Some(milli) = cpus_limit(spec) {
        properties.insert("CPUQuotaPerSecUSec".to_owned(), PropertyValue::U64(milli.saturating_mul(1000)));
    }
    let has_no_limit = spec.resources.mem_bytes == 0 && !spec.is_step_of_drover();
    if spec.options.limits.mem_above(&spec.resources).is_none() && !has_no_limit {
        return;
    }
    properties.extend(mem_limit(spec, facts).map(|bytes| ("MemoryMax".to_owned(), PropertyValue::U64(bytes))));
    // The kernel adds that many thousandths of the machine's memory to what a process uses, and kills the one with the largest sum. So this
    // task comes before all that cannot exceed their reservation, and among the others the one that exceeds it most comes first.
    let share = spec.resources.mem_bytes.saturating_mul(1000).checked_div(facts.memory.total_bytes).unwrap_or(0);
    let score = 1000 - i32::try_from(share).unwrap_or(i32::MAX).min(999);
    if !matches!(properties.get("OOMScoreAdjust"), Some(PropertyValue::I32(own)) if *own > score) {
        properties.insert("OOMScoreAdjust".to_owned(), PropertyValue::I32(score));
    }
}

/// The variables with the limits that the definition sets, in the units of those with its reservation.
pub(super) fn variables(spec: &TaskSpec, facts: &NodeFacts) -> impl Iterator<Item = (String, String)> + use<> {
    let cpus = cpus_limit(spec).map(|milli| ("DROVER_LIMIT_CPUS".to_owned(), (milli as f64 / 1000.0).to_string()));
    let mem = mem_limit(spec, facts).filter(|bytes| *bytes != UNLIMITED);
    cpus.into_iter().chain(mem.map(|bytes| ("DROVER_LIMIT_MEM".to_owned(), (bytes >> 20).to_string())))
}

/// The message about a task that the kernel has killed. systemd does not report whose memory was exhausted.
pub(super) fn out_of_memory(spec: &TaskSpec, node_lacks_memory: bool) -> String {
    let reserved = spec.resources.mem_bytes >> 20;
    let cause = match spec.options.limits.mem_above(&spec.resources) {
        _ if node_lacks_memory => {
            "it or its node was out of memory; the node has less than its tasks have reserved: run `drover doctor` there"
                .to_owned()
        }
        None if spec.resources.mem_bytes == 0 => "it was out of memory".to_owned(),
        None => format!("it was out of memory; its limit is {reserved} MiB"),
        Some(UNLIMITED) => {
            format!("its node was out of memory; it has no limit, but only {reserved} MiB are reserved for it (mem)")
        }
        Some(limit) => format!(
            "it or its node was out of memory; its limit is {} MiB (resourceLimits), of which {reserved} MiB are reserved for it (mem)",
            limit >> 20
        ),
    };
    format!("the kernel killed it because {cause}")
}

fn cpus_limit(spec: &TaskSpec) -> Option<u64> {
    spec.options.limits.cpus_milli.filter(|milli| *milli != UNLIMITED)
}

fn mem_limit(spec: &TaskSpec, facts: &NodeFacts) -> Option<u64> {
    let offered = Some(facts.memory.offered_bytes).filter(|bytes| *bytes > 0).unwrap_or(UNLIMITED);
    Some(spec.options.limits.mem_bytes?.min(offered).max(spec.resources.mem_bytes))
}

#[cfg(test)]
mod tests {
    use super::super::facts::NodeMemory;
    use super::super::{UnitsPerSlice, plan};
    use super::*;
    use crate::model::ids::{AppId, TaskId};
    use crate::model::tasks::resource_limits::ResourceLimits;
    use crate::model::tasks::task::{Program, Workload};
    use crate::model::time::Timestamp;

    const MIB: u64 = 1 << 20;

    fn spec(cpus_milli: Option<u64>, mem_bytes: Option<u64>) -> TaskSpec {
        let workload = Workload::App { app: AppId::parse("/web").unwrap(), version: Timestamp(1) };
        let mut spec = TaskSpec::new(workload, Program::Shell("true".into()));
        (spec.resources.cpus_milli, spec.resources.mem_bytes) = (500, 100 * MIB);
        spec.options.limits = ResourceLimits { cpus_milli, mem_bytes };
        spec
    }

    #[test]
    fn the_unit_gets_the_limit_and_the_weight_of_the_reservation() {
        use PropertyValue as V;
        let facts =
            NodeFacts { memory: NodeMemory { offered_bytes: 900 * MIB, total_bytes: 1000 * MIB }, ..NodeFacts::example() };
        for (cpus, mem, own_score, quota, max, score, variables) in [
            (None, None, None, None, 100, None, ""),
            (Some(1500), Some(100 * MIB), None, Some(1_500_000), 100, None, r#"CPUS="1.5" MEM="100""#),
            (Some(UNLIMITED), Some(300 * MIB), None, None, 300, Some(900), r#"MEM="300""#),
            (None, Some(UNLIMITED), Some("0"), None, 900, Some(900), r#"MEM="900""#),
            (None, Some(5000 * MIB), Some("1000"), None, 900, Some(1000), r#"MEM="900""#),
        ] {
            let mut spec = spec(cpus, mem);
            spec.properties.extend(own_score.map(|score: &str| ("OOMScoreAdjust".to_owned(), score.to_owned())));
            let unit = plan(&TaskId::new("web.1"), &spec, &facts, &UnitsPerSlice::new()).unwrap();
            let of = |name: &str| unit.properties.iter().find(|(other, _)| other == name).map(|(_, value)| value.clone());
            let found = ["CPUWeight", "CPUQuotaPerSecUSec", "MemoryMax", "MemorySwapMax", "OOMScoreAdjust"].map(of);
            let expect = [Some(V::U64(50)), quota.map(V::U64), Some(V::U64(max * MIB)), Some(V::U64(0)), score.map(V::I32)];
            assert_eq!(found, expect, "{cpus:?} {mem:?}");
            let lines: Vec<&str> =
                unit.environment.content.lines().filter_map(|line| line.strip_prefix("DROVER_LIMIT_")).collect();
            assert_eq!(lines.join(" "), variables);
        }
    }

    #[test]
    fn a_task_without_any_memory_of_its_own_is_killed_first() {
        let (mut spec, mut properties) = (spec(None, None), BTreeMap::new());
        spec.resources.mem_bytes = 0;
        add(&mut properties, &spec, &NodeFacts::example());
        assert_eq!(properties.get("OOMScoreAdjust"), Some(&PropertyValue::I32(1000)));
    }

    #[test]
    fn the_reason_of_a_kill_names_what_was_exhausted() {
        for (limit, expect) in [
            (Some(100 * MIB), "it was out of memory; its limit is 100 MiB"),
            (Some(300 * MIB), "it or its node was out of memory; its limit is 300 MiB (resourceLimits), of which 100 MiB"),
            (Some(UNLIMITED), "its node was out of memory; it has no limit, but only 100 MiB"),
        ] {
            let message = out_of_memory(&spec(None, limit), false);
            assert!(message.starts_with(&format!("the kernel killed it because {expect}")), "{message}");
        }
    }
}
