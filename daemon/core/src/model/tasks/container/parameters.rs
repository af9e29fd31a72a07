//! `docker.parameters`: the options of `docker run` that have a meaning here (docs/reference/images.md#parameters).

use super::paths::check_target;
use crate::model::tasks::sandbox::{all_capabilities, check_capability, check_env, check_user, is_capability_of_its_own};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Maximum length of a value.
const VALUE_BYTES_MAX: usize = 4096;

/// Docker's default size of `/dev/shm`.
const SHM_BYTES: u64 = 64 << 20;

/// What root needs in a container to prepare files and to become another user. They only apply in its user namespace.
const CAPABILITIES: [&str; 10] = [
    "CAP_CHOWN",
    "CAP_DAC_OVERRIDE",
    "CAP_FOWNER",
    "CAP_FSETID",
    "CAP_KILL",
    "CAP_NET_BIND_SERVICE",
    "CAP_SETGID",
    "CAP_SETPCAP",
    "CAP_SETUID",
    "CAP_SYS_CHROOT",
];

const SUPPORTED: &str = "add-host, cap-add, cap-drop, cpu-period, cpu-quota, cpus, dns, dns-option, dns-search, entrypoint, env, \
                         hostname, init, label, log-driver, memory-swap, pid, pids-limit, read-only, shm-size, stop-signal, \
                         sysctl, tmpfs, ulimit, user, workdir";

/// Options that stand for properties of the unit.
pub(super) const OF_UNIT: [&str; 7] = ["cpu-period", "cpu-quota", "cpus", "memory-swap", "pids-limit", "stop-signal", "ulimit"];

/// Options for which a definition has another field.
const REPLACED: &[(&[&str], &str)] = &[
    (&["cpu-shares"], "`cpus`"),
    (&["link", "net-alias", "network-alias"], "the cluster network, and the app's name in the cluster's DNS"),
    (&["log-opt"], "SyslogIdentifier or LogRateLimitBurst in `unit`"),
    (&["memory"], "`mem`"),
    (&["net", "network"], "the network of the definition"),
    (&["p", "publish"], "port mappings"),
    (&["privileged"], "`privileged`"),
    (&["mount", "v", "volume"], "`volumes`"),
];

/// An option of `docker run`, without its dashes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Parameter {
    /// Its name, such as `shm-size`.
    pub key: String,
    /// Its value.
    pub value: String,
}

/// What the parameters of a container mean. Of several values for one thing, the last counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunOptions {
    /// More lines of `/etc/hosts`: an address and a name.
    pub hosts: Vec<(IpAddr, String)>,
    /// The capabilities of its root, such as `CAP_CHOWN`.
    pub capabilities: BTreeSet<String>,
    /// Replaces the node's name servers, unless it is empty.
    pub name_servers: Vec<IpAddr>,
    /// Replaces the `options` of the node's `resolv.conf`, unless it is empty.
    pub dns_options: Vec<String>,
    /// Replaces the node's search domains, unless it is empty.
    pub search_domains: Vec<String>,
    /// Replaces the image's entry point and its command. Empty text: no entry point.
    pub entrypoint: Option<String>,
    /// Variables that replace all others.
    pub env: BTreeMap<String, String>,
    /// Its host name.
    pub hostname: Option<String>,
    /// Whether process 1 is an init, which starts the program and reaps orphans.
    pub has_init: bool,
    /// Whether it is in the PID namespace of its node.
    pub sees_all_processes: bool,
    /// Whether the root is read-only.
    pub is_read_only: bool,
    /// The size of `/dev/shm`.
    pub shm_bytes: u64,
    /// Settings of its own network, such as `net.core.somaxconn`.
    pub sysctls: BTreeMap<String, String>,
    /// File systems in memory: the path, and options of mount(8).
    pub tmpfs: BTreeMap<String, Vec<String>>,
    /// Replaces the user of the definition and of the image.
    pub user: Option<String>,
    /// Replaces the working directory of the image.
    pub working_dir: Option<String>,
}

impl Default for RunOptions {
    fn default() -> Self {
        Self {
            hosts: Vec::new(),
            capabilities: CAPABILITIES.map(str::to_owned).into(),
            name_servers: Vec::new(),
            dns_options: Vec::new(),
            search_domains: Vec::new(),
            entrypoint: None,
            env: BTreeMap::new(),
            hostname: None,
            has_init: false,
            sees_all_processes: false,
            is_read_only: false,
            shm_bytes: SHM_BYTES,
            sysctls: BTreeMap::new(),
            tmpfs: BTreeMap::new(),
            user: None,
            working_dir: None,
        }
    }
}

impl RunOptions {
    pub(super) fn parse(
        parameters: &[Parameter],
        has_own_network: bool,
        is_privileged: bool,
    ) -> Result<Self, Vec<(usize, String)>> {
        let mut options = Self::default();
        // As in Docker, a capability that is both dropped and added is added.
        let (drops, others): (Vec<_>, Vec<_>) = parameters.iter().enumerate().partition(|(_, one)| one.key == "cap-drop");
        let mut errors = Vec::new();
        for (index, Parameter { key, value }) in drops.into_iter().chain(others) {
            let result = match key.as_str() {
                _ if value.len() > VALUE_BYTES_MAX || value.contains('\0') => {
                    Err(format!("must have a value of at most {VALUE_BYTES_MAX} bytes, without NUL"))
                }
                "cap-add" if is_privileged => Ok(()),
                "cap-drop" if is_privileged => Err("has no effect in a privileged container: remove one of them".to_owned()),
                "pid" if is_privileged && value == "host" => {
                    options.sees_all_processes = true;
                    Ok(())
                }
                "pid" => Err("pid is not supported, except with the value host in a privileged container".to_owned()),
                "sysctl" if !has_own_network => Err("would change the node: use the cluster network or a bridge".to_owned()),
                key if OF_UNIT.contains(&key) => Ok(()),
                key => options.set(key, value),
            };
            errors.extend(result.err().map(|why| (index, why)));
        }
        errors.sort();
        if errors.is_empty() { Ok(options) } else { Err(errors) }
    }

    fn set(&mut self, key: &str, value: &str) -> Result<(), String> {
        match key {
            "add-host" => {
                let pair = value.split_once([':', '=']).and_then(|(name, address)| Some((address.parse().ok()?, name)));
                let (address, name) = pair.ok_or("must have the value NAME:ADDRESS")?;
                self.hosts.push((address, word(name, ".-_", 253)?));
            }
            "cap-add" => {
                let name = capability(value);
                check_capability(&name).map_err(|why| format!("{why}; only a privileged container has all"))?;
                self.capabilities.insert(name);
            }
            "cap-drop" if value.eq_ignore_ascii_case("all") => self.capabilities.clear(),
            "cap-drop" => {
                let name = capability(value);
                if all_capabilities().all(|(known, _)| known != name) {
                    return Err("must have the name of a capability, or ALL, as its value".to_owned());
                }
                self.capabilities.remove(&name);
            }
            "dns" => self.name_servers.push(value.parse().map_err(|_| "must have an IP address as its value")?),
            "dns-opt" | "dns-option" => self.dns_options.push(word(value, ":-", 64)?),
            "dns-search" => self.search_domains.push(word(value, ".-_", 253)?),
            "entrypoint" => self.entrypoint = Some(value.to_owned()),
            "e" | "env" => {
                let (name, text) = value.split_once('=').ok_or("must have the value NAME=TEXT")?;
                check_env([(name, text)]).pop().map_or(Ok(()), |error| Err(error.why))?;
                self.env.insert(name.to_owned(), text.to_owned());
            }
            "h" | "hostname" => self.hostname = Some(word(value, ".-_", 64)?),
            "init" => self.has_init = switch(value)?,
            // Only Docker's own clients would show it.
            "l" | "label" => {}
            "log-driver" if value == "journald" => {}
            "log-driver" => return Err("must have the value journald: all output goes to the journal".to_owned()),
            "read-only" => self.is_read_only = switch(value)?,
            "shm-size" => self.shm_bytes = parse_size(value).ok_or("must have a size such as 256m as its value")?,
            "sysctl" => {
                let pair = value.split_once('=').filter(|(name, _)| name.starts_with("net.") && !name.contains(".."));
                let (name, text) = pair.ok_or("must have the value net.NAME=TEXT; other settings are not supported")?;
                self.sysctls.insert(word(name, "._-", 128)?, word(text, " ._-", 128)?);
            }
            "tmpfs" => {
                let (path, options) = value.split_once(':').unwrap_or((value, ""));
                check_target(absolute(path)?)?;
                self.tmpfs.insert(path.to_owned(), tmpfs_options(options)?);
            }
            "u" | "user" => {
                value.splitn(2, ':').find_map(check_user).map_or(Ok(()), |error| Err(error.why))?;
                self.user = Some(value.to_owned());
            }
            "w" | "workdir" => self.working_dir = Some(absolute(value)?.to_owned()),
            _ => {
                return Err(match REPLACED.iter().find(|(keys, _)| keys.contains(&key)) {
                    Some((_, instead)) => format!("{key} is not supported: use {instead}"),
                    None => format!("{key:.64} is not supported; these are: {SUPPORTED}"),
                });
            }
        }
        Ok(())
    }

    /// The capabilities that the node must allow. Although they only apply in the container's namespaces, they open more of the
    /// kernel to it, or let it forge the traffic of a bridge.
    pub(super) fn capabilities_to_grant(self) -> impl Iterator<Item = String> {
        self.capabilities.into_iter().filter(|name| !CAPABILITIES.contains(&name.as_str()) && !is_capability_of_its_own(name))
    }
}

/// Checks text that is written to a file of the container: letters, digits and `others`.
fn word(text: &str, others: &str, bytes_max: usize) -> Result<String, String> {
    match (1..=bytes_max).contains(&text.len()) && text.chars().all(|c| c.is_ascii_alphanumeric() || others.contains(c)) {
        true => Ok(text.to_owned()),
        false => Err(format!("must have at most {bytes_max} letters, digits and characters of {others:?} in its value")),
    }
}

/// An option of Docker that needs no value.
fn switch(text: &str) -> Result<bool, &'static str> {
    Ok(text.is_empty() || text.parse().map_err(|_| "must have the value true or false")?)
}

fn absolute(path: &str) -> Result<&str, &'static str> {
    if path.starts_with('/') { Ok(path) } else { Err("must have an absolute path as its value") }
}

/// Docker accepts `net_admin` for `CAP_NET_ADMIN`.
fn capability(text: &str) -> String {
    let name = text.to_ascii_uppercase();
    format!("CAP_{:.32}", name.strip_prefix("CAP_").unwrap_or(&name))
}

/// Parses Docker's sizes: `1024`, `64m`, `1GB`, all to the base 1024.
pub fn parse_size(text: &str) -> Option<u64> {
    let text = text.to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let power = ["", "k", "m", "g"].iter().position(|known| *known == unit.strip_suffix('b').unwrap_or(unit))?;
    number.parse::<u64>().ok()?.checked_mul(1 << (10 * power)).filter(|bytes| *bytes > 0)
}

/// As in Docker, programs in a tmpfs can only be started with `exec`. Devices and set-user-id programs never work there.
fn tmpfs_options(text: &str) -> Result<Vec<String>, String> {
    let (mut is_executable, mut is_writable) = (false, true);
    let mut options = vec!["nosuid".to_owned(), "nodev".to_owned()];
    for option in text.split(',').filter(|option| !option.is_empty()) {
        match option.split_once('=').unwrap_or((option, "")) {
            ("exec" | "noexec", "") => is_executable = option == "exec",
            ("ro" | "rw", "") => is_writable = option == "rw",
            ("nodev" | "nosuid", "") => {}
            ("size", text) if let Some(bytes) = parse_size(text) => options.push(format!("size={bytes}")),
            ("mode" | "uid" | "gid", number) if number.parse::<u16>().is_ok() => options.push(option.to_owned()),
            _ => {
                return Err(
                    "must have the value PATH or PATH:OPTIONS, of size=, mode=, uid=, gid=, exec, noexec, ro and rw".into()
                );
            }
        }
    }
    // For crun, a later option does not undo an earlier one.
    options.extend(
        [(!is_executable).then_some("noexec"), (!is_writable).then_some("ro")].into_iter().flatten().map(str::to_owned),
    );
    Ok(options)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(pairs: &[(&str, &str)], has_own_network: bool) -> Result<RunOptions, Vec<(usize, String)>> {
        let all: Vec<_> = pairs.iter().map(|(key, value)| Parameter { key: (*key).into(), value: (*value).into() }).collect();
        RunOptions::parse(&all, has_own_network, false)
    }

    #[test]
    fn values_mean_what_they_mean_to_docker() {
        let pairs = [
            ("cap-add", "net_bind_service"),
            ("cap-drop", "ALL"),
            ("add-host", "db:fd00::1"),
            ("shm-size", "1GB"),
            ("tmpfs", "/run:size=1k,exec"),
            ("env", "A=b=c"),
            ("read-only", ""),
            ("init", "true"),
        ];
        let options = parse(&pairs, false).unwrap();
        assert_eq!(options.capabilities, ["CAP_NET_BIND_SERVICE".to_owned()].into());
        assert_eq!(options.hosts, [("fd00::1".parse().unwrap(), "db".to_owned())]);
        assert_eq!(options.tmpfs["/run"], ["nosuid", "nodev", "size=1024"]);
        assert_eq!((options.shm_bytes, options.env["A"].as_str(), options.is_read_only), (1 << 30, "b=c", true));
        assert!(options.has_init && !parse(&[("init", "false")], false).unwrap().has_init);
    }

    #[test]
    fn what_could_reach_the_node_or_has_no_meaning_is_rejected() {
        for (key, value, has_own_network, expect) in [
            ("sysctl", "net.core.somaxconn=9", false, "would change the node"),
            ("sysctl", "kernel.core_pattern=x", true, "net.NAME"),
            ("sysctl", "net./../kernel/core_pattern=x", true, "net.NAME"),
            ("sysctl", "net.a/b=x", true, "letters"),
            ("cap-add", "SYS_ADMIN", true, "only a privileged container"),
            ("cap-drop", "CHOWM", true, "name of a capability"),
            ("tmpfs", "/proc/sys", true, "in /proc"),
            ("tmpfs", "/a:dev", true, "PATH:OPTIONS"),
            ("tmpfs", "/a:bind", true, "PATH:OPTIONS"),
            ("hostname", "a\n10.0.0.1 b", true, "letters"),
            ("shm-size", "99999999999999g", true, "a size"),
            ("memory", "9m", true, "use `mem`"),
            ("pid", "host", true, "in a privileged container"),
            ("ipc", "host", true, "ipc is not supported; these are: add-host"),
        ] {
            let errors = parse(&[("label", "a"), (key, value)], has_own_network).unwrap_err();
            assert!(matches!(&errors[..], [(1, why)] if why.contains(expect)), "{key}={value}: {errors:?}");
        }
    }
}
