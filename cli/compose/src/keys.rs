//! Every key of the Compose specification, and what becomes of it. A key that is not listed is refused, so none is dropped silently.

use crate::field::Field;
use Rule::{Keys, Named, Refused, Reported, Translated};
use serde_json::Value;

/// Names, separated by spaces, and their rule.
pub(crate) type Table = &'static [(&'static str, Rule)];

pub(crate) enum Rule {
    /// A module of this crate reads the whole value.
    Translated,
    /// A map with these keys, or a list of such maps.
    Keys(Table),
    /// A map from names to maps with these keys.
    Named(Table),
    /// It has no effect, for this reason.
    Reported(&'static str),
    /// The service would not work without it.
    Refused(&'static str),
}

const TUNING: Rule = Reported("drover sets only the reservations and limits of CPUs, memory and processes");
const ONE_NETWORK: Rule = Reported("all services are on the cluster network, which drover manages");
const FIXED_ADDRESS: Rule = Refused("drover assigns the addresses; reach the service by its name");
const DOCKER_ONLY: Rule = Reported("only Docker uses it");
const MOUNT_OPTION: Rule = Reported("drover chooses the options of mounts");
const DEVICE: Rule = Refused("nodes grant devices by name: remove it, and set x-drover.devices or x-drover.gpus");

pub(crate) const PROJECT: Table = &[
    // The specification has given up `version`.
    ("name version include", Translated),
    ("services", Named(SERVICE)),
    ("volumes", Named(VOLUME)),
    ("networks", Named(NETWORK)),
    ("secrets configs", Named(CONTENT)),
    ("models", Refused("it needs Docker's model runner")),
];

#[rustfmt::skip]
const SERVICE: Table = &[
    ("image build pull_policy platform command entrypoint user working_dir hostname environment labels profiles", Translated),
    ("extends env_file label_file restart scale init read_only privileged cap_add cap_drop security_opt sysctls", Translated),
    ("shm_size tmpfs ulimits pids_limit stop_signal stop_grace_period cpus mem_limit mem_reservation gpus", Translated),
    ("expose network_mode dns dns_opt dns_search extra_hosts links container_name volumes_from", Translated),
    ("healthcheck", Keys(&[
        ("test interval timeout retries start_period disable", Translated),
        ("start_interval", Reported("the first checks follow after 1, 2, 4, … seconds")),
    ])),
    ("depends_on", Named(&[
        ("condition required", Translated),
        ("restart", Reported("a service is only replaced when its own definition changes")),
    ])),
    ("ports", Keys(&[("target published host_ip protocol name mode", Translated), ("app_protocol", DOCKER_ONLY)])),
    ("volumes", Keys(MOUNT)),
    ("secrets configs", Keys(&[("source target mode", Translated), ("uid gid", Reported("files belong to the user of the task"))])),
    ("networks", Named(&[
        ("aliases ipv4_address ipv6_address", Translated),
        ("link_local_ips mac_address", FIXED_ADDRESS),
        ("priority gw_priority interface_name driver_opts", ONE_NETWORK),
    ])),
    ("deploy", Keys(DEPLOY)),
    ("logging", Reported("the output goes to the journal of the node; see drover logs")),
    ("tty stdin_open", Reported("a task has no terminal and no input; use drover exec")),
    ("attach develop annotations isolation storage_opt pull_refresh_after domainname", DOCKER_ONLY),
    ("blkio_config cpu_count cpu_percent cpu_period cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares cpuset", TUNING),
    ("mem_swappiness memswap_limit oom_kill_disable oom_score_adj cgroup_parent", TUNING),
    ("group_add", Reported("a task has the groups of its user in the image")),
    ("external_links", Refused("reach other apps by their names, such as db.shop.drover.internal")),
    ("mac_address", FIXED_ADDRESS),
    ("devices", Keys(&[("source target permissions", Translated)])),
    ("device_cgroup_rules", DEVICE),
    ("pid ipc uts cgroup userns_mode", Translated),
    ("post_start pre_start pre_stop", Refused("put the commands into the entry point")),
    ("runtime credential_spec use_api_socket provider models", Refused("it needs Docker")),
];

#[rustfmt::skip]
const MOUNT: Table = &[
    ("type source target read_only", Translated),
    ("consistency", MOUNT_OPTION),
    ("bind", Keys(&[("create_host_path", Translated), ("propagation selinux recursive", MOUNT_OPTION)])),
    ("volume", Keys(&[
        ("labels", DOCKER_ONLY),
        ("subpath nocopy", Translated),
    ])),
    ("tmpfs", Keys(&[("size mode", Translated)])),
    ("image", Refused("an image cannot be mounted")),
];

#[rustfmt::skip]
const DEPLOY: Table = &[
    ("mode replicas labels", Translated),
    ("endpoint_mode", Reported("the name of a service has the addresses of its ready instances")),
    ("resources", Keys(&[
        ("limits", Keys(&[("cpus memory pids", Translated)])),
        ("reservations", Keys(&[
            ("cpus memory", Translated),
            ("devices", Keys(&[("capabilities count driver", Translated), ("device_ids options", DEVICE)])),
            ("generic_resources", DEVICE),
        ])),
    ])),
    ("placement", Keys(&[("constraints max_replicas_per_node", Translated), ("preferences", Keys(&[("spread", Translated)]))])),
    ("update_config", Keys(&[
        ("order parallelism failure_action monitor", Translated),
        ("delay max_failure_ratio", Reported("a deployment continues when the new instances are up; see x-drover.rollout")),
    ])),
    ("rollback_config", Reported("a rollback is a deployment like any other")),
    ("restart_policy", Keys(&[
        ("condition delay max_attempts", Translated),
        ("window", Reported("drover counts all failures since the service was last changed or restarted")),
    ])),
];

const VOLUME: Table = &[
    ("driver driver_opts external", Translated),
    ("name", Reported("a volume is named by its app and its key, and no other project shares it")),
    ("labels", DOCKER_ONLY),
];

const NETWORK: Table = &[
    ("internal", Translated),
    ("external", Reported("other projects do not reach these services, unless x-drover.reachableFrom names them")),
    ("name driver driver_opts attachable enable_ipv4 enable_ipv6 ipam labels", ONE_NETWORK),
];

const CONTENT: Table = &[
    ("file environment content external name", Translated),
    ("labels", DOCKER_ONLY),
    ("driver driver_opts template_driver", Refused("drover has no drivers; use file, environment or external")),
];

/// Reports and refuses the keys of a map.
pub(crate) fn check(map: &Field<'_>, table: Table) {
    let rules = || table.iter().flat_map(|(names, rule)| names.split(' ').map(move |name| (name, rule)));
    for (key, member) in map.members().into_iter().filter(|(key, _)| !key.starts_with("x-")) {
        match rules().find(|(name, _)| *name == key).map(|(_, rule)| rule) {
            Some(Translated) => {}
            // A short form that is left is invalid, which its reader says.
            Some(Keys(table)) if member.value.is_array() => {
                member.items().iter().filter(|item| item.value.is_object()).for_each(|item| check(item, table));
            }
            Some(Keys(table)) => check(&member, table),
            Some(Named(table)) => member.members().iter().for_each(|(_, item)| check(item, table)),
            Some(_) if asks_for_nothing(member.value) => {}
            Some(Reported(why)) => member.report(format!("has no effect: {why}")),
            Some(Refused(why)) => member.refuse(format!("is not supported: {why}")),
            None => member.refuse(
                match rules().find(|(name, _)| key.len() < 64 && strsim::osa_distance(name, key) <= key.len() / 4) {
                    Some((near, _)) => format!("is unknown; did you mean {near}?"),
                    None => "is unknown; a key of your own starts with x-".to_owned(),
                },
            ),
        }
    }
}

fn asks_for_nothing(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => true,
        Value::String(text) => text.is_empty() || text == "false",
        Value::Array(items) => items.is_empty(),
        Value::Object(members) => members.is_empty(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(table: Table) -> Vec<&'static str> {
        let below = |rule: &Rule| if let Keys(table) | Named(table) = rule { names(table) } else { Vec::new() };
        table.iter().flat_map(|(own, rule)| own.split(' ').chain(below(rule))).collect()
    }

    #[test]
    fn the_manual_names_every_key() {
        let manual = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/compose.md")).unwrap();
        let words: Vec<&str> = manual.split('`').skip(1).step_by(2).flat_map(|code| code.split(['.', ':', ' '])).collect();
        let missing: Vec<&str> = names(PROJECT).into_iter().filter(|name| !words.contains(name)).collect();
        assert!(missing.is_empty(), "{missing:?}");
    }
}
