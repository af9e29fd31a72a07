//! Limits the size of what agents report, because it is replicated and an agent may be compromised. Long texts are cut between
//! characters. Surplus items, and long items that would mean something else if they were cut, are dropped.

use crate::model::cluster::agent::{ATTRIBUTE_BYTES_MAX, ATTRIBUTES_MAX, AgentInfo, HOST_BYTES_MAX};
use crate::model::frameworks::framework::EXECUTOR_DATA_BYTES_MAX;
use crate::model::tasks::device::DEVICES_MAX;
use crate::model::tasks::health::{BODY_BYTES_MAX, CAUSE_BYTES_MAX, CheckResult, cut};
use crate::model::tasks::resources::{
    CUSTOM_RESOURCES_MAX, CustomResources, CustomValue, Pool, Pools, Ports, ResourceName, Scalars,
};
use crate::model::tasks::task::TaskStatus;
use litemap::LiteMap;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum length of a status message. The errors of a unit may take several lines.
const MESSAGE_BYTES_MAX: usize = 4096;

/// Maximum length of the problem of a node's network.
const PROBLEM_BYTES_MAX: usize = 1024;

/// Maximum length of a version, of an id from the kernel or systemd, and of the name of a cgroup controller or capability.
const NAME_BYTES_MAX: usize = 64;

/// Maximum number of cgroup controllers, of capabilities and of abilities.
const NAMES_MAX: usize = 64;

/// Maximum length of a path and of the name of a role or a user.
const PATH_BYTES_MAX: usize = 4096;

/// Maximum number of users, directories and roles of a node, and of paths for credentials and volumes.
const ITEMS_MAX: usize = 256;

/// Maximum number of port ranges.
const PORT_RANGES_MAX: usize = 4096;

/// Maximum resources of a node: more CPUs than Linux supports, and one pebibyte of memory and of disk space. Fair shares depend
/// on what all nodes have, and the sums of what each role uses must stay exact.
const RESOURCES_MAX: Scalars =
    Scalars { cpus_milli: 65_536_000, mem_bytes: 1 << 50, disk_bytes: 1 << 50, gpus: 65_536, custom: CustomResources::NONE };

/// Limits an agent's information about itself.
pub(super) fn limit_info(info: &mut AgentInfo) {
    shorten(&mut info.host, HOST_BYTES_MAX);
    shorten(&mut info.boot_id, NAME_BYTES_MAX);
    shorten(&mut info.version, NAME_BYTES_MAX);
    info.attributes.values_mut().for_each(|value| shorten(value, ATTRIBUTE_BYTES_MAX));
    info.attributes.retain(|name, _| name.len() <= ATTRIBUTE_BYTES_MAX);
    keep_first(&mut info.attributes, ATTRIBUTES_MAX);
    limit_set(&mut info.enforces, NAMES_MAX, NAME_BYTES_MAX);
    limit_set(&mut info.abilities, NAMES_MAX, NAME_BYTES_MAX);
    if let Some(network) = &mut info.network {
        // Every node writes the keys of the others into its configuration.
        let is_base64 = |key: &String| key.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte));
        network.public_key.take_if(|key| key.len() > NAME_BYTES_MAX || !is_base64(key));
        network.problem.iter_mut().for_each(|problem| shorten(problem, PROBLEM_BYTES_MAX));
    }
    limit_pools(&mut info.resources.scalars);
    // First of all, because arithmetic with very many of them is slow.
    limit_custom(&mut info.resources);
    let mut resources_left = RESOURCES_MAX;
    for (_, part) in info.resources.scalars.iter_mut() {
        *part = Scalars { custom: part.custom.clone(), ..part.min(&resources_left) };
        resources_left = resources_left.minus(part);
    }
    limit_pools(&mut info.resources.ports);
    let mut ranges_left = PORT_RANGES_MAX;
    for (_, ports) in info.resources.ports.iter_mut() {
        limit_ports(ports, ranges_left);
        ranges_left -= ports.ranges().len();
    }
    limit_ports(&mut info.resources.ports_on_request, PORT_RANGES_MAX);
    limit_ports(&mut info.used_ports.tcp, PORT_RANGES_MAX);
    limit_ports(&mut info.used_ports.udp, PORT_RANGES_MAX);
    if let Some(permissions) = &mut info.permissions {
        limit_set(&mut permissions.users, ITEMS_MAX, PATH_BYTES_MAX);
        limit_set(&mut permissions.capabilities, NAMES_MAX, NAME_BYTES_MAX);
        limit_set(&mut permissions.writable, ITEMS_MAX, PATH_BYTES_MAX);
        limit_set(&mut permissions.privileged, ITEMS_MAX, PATH_BYTES_MAX);
        limit_set(&mut permissions.systems, ITEMS_MAX, PATH_BYTES_MAX);
        permissions.devices.retain(|name, _| name.len() <= NAME_BYTES_MAX);
        keep_first(&mut permissions.devices, DEVICES_MAX);
        permissions.devices.values_mut().for_each(|scopes| limit_set(scopes, NAMES_MAX, PATH_BYTES_MAX));
        let mut paths_left = ITEMS_MAX;
        for by_scope in [&mut permissions.credentials, &mut permissions.volumes, &mut permissions.writable_volumes] {
            by_scope.retain(|scope, paths| {
                limit_set(paths, paths_left, PATH_BYTES_MAX);
                paths_left -= paths.len();
                scope.len() <= PATH_BYTES_MAX && !paths.is_empty()
            });
        }
    }
}

/// Keeps the values with which the sum of all pools is within the limits, has one type for each name, and no item twice.
fn limit_custom(pools: &mut Pools) {
    let mut sum = CustomResources::NONE;
    for (_, part) in pools.scalars.iter_mut() {
        let mut keep = |name: &ResourceName, value: &CustomValue| {
            let one: CustomResources = [(name.clone(), value.clone())].into_iter().collect();
            let with = sum.plus(&one);
            // An item that the sum has already, and a value of another type, add nothing.
            let is_new = with.minus(&sum) == one;
            let is_kept =
                is_new && with.iter().count() <= CUSTOM_RESOURCES_MAX && with.get(name).is_some_and(|all| all.check().is_ok());
            if is_kept {
                sum = with;
            }
            is_kept
        };
        let valid = part.custom.iter().take(CUSTOM_RESOURCES_MAX).filter(|(_, value)| value.check().is_ok());
        part.custom =
            valid.filter(|(name, value)| keep(name, value)).map(|(name, value)| (name.clone(), value.clone())).collect();
    }
}

/// Limits the status of a task that has `checks` health checks.
pub(super) fn limit_status(status: &mut TaskStatus, checks: usize) {
    shorten(&mut status.message, MESSAGE_BYTES_MAX);
    status.restarts.iter_mut().for_each(|restarts| shorten(&mut restarts.message, CAUSE_BYTES_MAX));
    if let Some(invocation) = &mut status.invocation {
        shorten(invocation, NAME_BYTES_MAX);
    }
    let health = &mut status.health;
    health.checks.truncate(checks);
    health.closed_ports.truncate(crate::model::tasks::health::ROUTED_PORTS_MAX);
    health.checks.iter_mut().chain(health.readiness.as_deref_mut()).for_each(limit_result);
    if health.status_text.len() > CAUSE_BYTES_MAX {
        health.status_text = cut(&health.status_text, CAUSE_BYTES_MAX).into();
    }
    health.unkept_paths = health.unkept_paths.as_deref().map(|paths| cut(paths, CAUSE_BYTES_MAX).into());
    std::mem::take(&mut health.start_notes).iter().for_each(|note| health.add_start_note(note));
    if let Some(response) = &mut health.response {
        shorten(&mut response.body, BODY_BYTES_MAX);
        if let Some(content_type) = &mut response.content_type {
            shorten(content_type, CAUSE_BYTES_MAX);
        }
    }
    if let Some(update) = &mut status.update {
        shorten(&mut update.id, NAME_BYTES_MAX);
        // In base64, it is a third longer.
        for encoded in [&mut update.data, &mut update.details] {
            encoded.take_if(|encoded| encoded.len() > EXECUTOR_DATA_BYTES_MAX * 4 / 3 + 4);
        }
    }
}

fn limit_result(result: &mut CheckResult) {
    if let Some(cause) = &mut result.last_failure_cause {
        shorten(cause, CAUSE_BYTES_MAX);
    }
}

fn shorten(text: &mut String, bytes: usize) {
    let length = cut(text, bytes).len();
    text.truncate(length);
}

fn limit_set(texts: &mut BTreeSet<String>, count: usize, bytes: usize) {
    texts.retain(|text| text.len() <= bytes);
    while texts.len() > count {
        texts.pop_last();
    }
}

/// Only the masters know dynamic reservations.
fn limit_pools<V>(pools: &mut LiteMap<Pool, V>) {
    let mut count = 0;
    pools.retain(|pool, _| {
        let is_valid = pool.reservation().is_none() && pool.role().as_str().len() <= PATH_BYTES_MAX;
        count += usize::from(is_valid);
        is_valid && count <= ITEMS_MAX
    });
}

fn keep_first<K: Ord, V>(map: &mut BTreeMap<K, V>, count: usize) {
    while map.len() > count {
        map.pop_last();
    }
}

/// Also sorts and merges the ranges, because [`Ports`] requires that.
fn limit_ports(ports: &mut Ports, ranges: usize) {
    let ordered = Ports::from_ranges(ports.ranges().iter().copied());
    *ports = Ports::from_ranges(ordered.ranges().iter().copied().take(ranges));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::agent::{UsedPorts, unreserved};
    use crate::model::cluster::permissions::Permissions;
    use crate::model::ids::{AgentId, Role, TaskId};
    use crate::model::json::json_bytes;
    use crate::model::tasks::health::{Health, Response};
    use crate::model::tasks::task::{ExecutorUpdate, Reason, TaskState};
    use crate::model::time::Timestamp;

    /// Long, and never to be cut in the middle of a character.
    fn long() -> String {
        "€".repeat(100_000)
    }

    fn many() -> BTreeSet<String> {
        (0..10_000).map(|n| format!("{n}")).chain([long()]).collect()
    }

    fn info() -> AgentInfo {
        let ports = Ports::from_ranges([(31000, 32000)]);
        AgentInfo {
            boot_id: "b".into(),
            resources: unreserved(Scalars::default(), ports),
            attributes: [("zone".to_owned(), "z1".to_owned())].into(),
            version: "1".into(),
            enforces: ["cpu".to_owned()].into(),
            tasks_max: 10,
            permissions: Some(Permissions::default()),
            runs_checks: true,
            ..AgentInfo::new(AgentId::new("a"), "n1".into())
        }
    }

    #[test]
    fn what_an_honest_node_says_stays() {
        let mut limited = info();
        limit_info(&mut limited);
        assert_eq!(limited, info());
    }

    #[test]
    fn a_node_that_says_too_much_is_cut_short() {
        let scattered = || serde_json::from_value::<Ports>((0..60_000).rev().map(|port| [port, port]).collect()).unwrap();
        let odd: Ports = serde_json::from_str("[[9, 3], [5, 6], [1, 5]]").unwrap();
        let mut said = info();
        (said.host, said.boot_id, said.version, said.enforces) = (long(), long(), long(), many());
        said.attributes = many().into_iter().map(|name| (name, long())).take(200).chain([(long(), String::new())]).collect();
        let pool = |role: &str| Pool::of_role(Role::new(role));
        let reserved = Pool::reserved(Role::new("x"), 1);
        let ports = [(pool("*"), odd), (pool("x"), scattered()), (pool(&long()), Ports::default()), (reserved, scattered())];
        said.resources.ports = ports.into_iter().collect();
        let largest =
            Scalars { cpus_milli: u64::MAX, mem_bytes: u64::MAX, disk_bytes: u64::MAX, gpus: u64::MAX, ..Scalars::default() };
        said.resources.scalars = many().iter().map(|name| (pool(name), largest.clone())).collect();
        said.used_ports = UsedPorts { tcp: scattered(), udp: scattered() };
        said.permissions = Some(Permissions {
            users: many(),
            capabilities: many(),
            writable: many(),
            credentials: many().into_iter().map(|scope| (scope, many())).take(3).collect(),
            volumes: many().into_iter().map(|scope| (scope, many())).take(3).collect(),
            writable_volumes: many().into_iter().map(|scope| (scope, many())).take(3).collect(),
            privileged: many(),
            systems: many(),
            devices: many().into_iter().map(|name| (name, ["/".to_owned()].into())).collect(),
            shared: BTreeMap::new(),
        });
        let public_key = Some("a=\n[Peer]".to_owned());
        said.network = Some(crate::model::cluster::network::NodeNetwork { public_key, endpoint: None, problem: Some(long()) });
        limit_info(&mut said);
        assert_eq!(said.network.as_ref().unwrap().public_key, None);
        assert_eq!(said.host, "€".repeat(HOST_BYTES_MAX / 3));
        assert_eq!(said.resources.total(), RESOURCES_MAX);
        assert_eq!(said.resources.ports[&Pool::unreserved()].ranges(), [(1, 6)]);
        assert_eq!((said.attributes.len(), said.enforces.len(), said.resources.ports.len()), (ATTRIBUTES_MAX, NAMES_MAX, 2));
        assert!(json_bytes(&said) < 300_000, "{} bytes are kept", json_bytes(&said));
    }

    #[test]
    fn custom_resources_are_limited_and_no_item_is_in_two_pools() {
        let pool = |role: &str, custom: serde_json::Value| {
            let custom = serde_json::from_value(custom).unwrap();
            (Pool::of_role(Role::new(role)), Scalars { custom, ..Scalars::ZERO })
        };
        let first = serde_json::json!({ "a": { "set": ["x"] }, "b": { "milli": 1 }, "huge": { "milli": u64::MAX } });
        let second = serde_json::json!({ "a": { "set": ["x", "y"] }, "b": { "set": ["x"] }, "c": { "set": ["not a name"] } });
        let many = (0..100).map(|n| (format!("n{n}"), serde_json::json!({ "milli": 1 }))).collect();
        let scalars = [pool("r1", first), pool("r2", second), pool("r3", many)].into_iter().collect();
        let mut pools = Pools { scalars, ..Pools::default() };
        limit_custom(&mut pools);
        let counts: Vec<usize> = pools.scalars.values().map(|part| part.custom.iter().count()).collect();
        assert_eq!(counts, [2, 0, CUSTOM_RESOURCES_MAX - 2]);
    }

    #[test]
    fn a_status_that_says_too_much_is_cut_short() {
        let result = CheckResult { last_failure_cause: Some(long()), ..CheckResult::default() };
        let response = Response { status: 200, content_type: Some(long()), body: long() };
        let mut status = TaskStatus {
            task: TaskId::new("t"),
            seq: 1,
            state: TaskState::Running,
            reason: Reason::Normal,
            message: long(),
            at: Timestamp(0),
            exit: None,
            invocation: Some(long()),
            usage: None,
            health: Health {
                checks: vec![result.clone(); 100],
                readiness: Some(result.into()),
                response: Some(response.into()),
                status_check: None,
                status_text: long().into(),
                unkept_paths: Some(long().into()),
                start_notes: (0..100).map(|n| format!("{n}{}", long())).collect(),
                is_stop_forced: false,
                was_ready: false,
                closed_ports: (0..=u16::MAX).collect(),
                is_settling: true,
            },
            update: Some(Box::new(ExecutorUpdate {
                id: long(),
                data: Some(long().repeat(2)),
                healthy: None,
                details: Some(long().repeat(2)),
            })),
            restarts: None,
            is_provisional: false,
        };
        limit_status(&mut status, 2);
        assert_eq!((status.health.checks.len(), status.message.len()), (2, MESSAGE_BYTES_MAX / 3 * 3));
        assert!(json_bytes(&status) < 9000, "{} bytes are kept", json_bytes(&status));
    }
}
