//! Facts about this machine. The boot id and the resources are sent to the leader with every session. Only this agent
//! uses the paths.

use crate::config::{AgentConfig, ResourceOverrides};
use anyhow::Context;
use drover_core::model::cluster::reflinks::REFLINKS;
use drover_core::model::tasks::resources::{Pool, Pools, Ports, Scalars};
use drover_core::model::tasks::sandbox::Manager;
use drover_core::node::unit::volumes_directory;
use drover_files::reflinks::has_reflinks;
use drover_files::volume_file::Layout;
use std::path::{Path, PathBuf};
use tracing::warn;

/// The first systemd version in which users' state directories are no longer below their configuration.
const SYSTEMD_USER_STATE: u32 = 254;

/// Host ports that are offered by default (Mesos' default).
const PORTS_DEFAULT: (u16, u16) = (31_000, 32_000);

/// No task gets these on request, also while nothing listens: SSH, the agent API of Mesos, and drover's defaults.
const PORTS_KEPT: [(u16, u16); 3] = [(22, 22), (5051, 5051), (7070, 7072)];

/// By default, a tenth of the memory and at least this much is left to the machine's own services.
const MEM_KEPT_BYTES: u64 = 256 << 20;

/// By default, a tenth of the data directory's file system and at least this much is not offered.
const DISK_KEPT_BYTES: u64 = 1 << 30;

/// Returns the kernel's boot id, which changes with each reboot.
///
/// # Errors
/// `/proc` cannot be read.
pub(crate) fn boot_id() -> std::io::Result<String> {
    std::fs::read_to_string("/proc/sys/kernel/random/boot_id").map(|id| id.trim().to_owned())
}

/// The control group of a user's service manager. That of PID 1 is the root.
pub(crate) fn manager_cgroup(manager: Manager) -> Option<PathBuf> {
    match manager {
        Manager::System => None,
        Manager::User => {
            let uid = nix::unistd::geteuid();
            Some(PathBuf::from(format!("user.slice/user-{uid}.slice/user@{uid}.service")))
        }
    }
}

/// The directory in which a service manager creates state directories (systemd.exec(5), `StateDirectory=`).
///
/// # Errors
/// The manager is a user's, and neither variable that names the user's files is set.
pub(crate) fn state_root(manager: Manager, systemd: u32) -> anyhow::Result<String> {
    let (variable, below_home) = match manager {
        Manager::System => return Ok("/var/lib".to_owned()),
        Manager::User if systemd >= SYSTEMD_USER_STATE => ("XDG_STATE_HOME", ".local/state"),
        Manager::User => ("XDG_CONFIG_HOME", ".config"),
    };
    let given = std::env::var(variable).ok();
    given
        .or_else(|| std::env::var("HOME").ok().map(|home| format!("{home}/{below_home}")))
        .with_context(|| format!("neither {variable} nor HOME is set"))
}

/// Checks that the directory of the volumes is the real one. Otherwise new volumes would be made below the mount point, and the leader
/// would learn that the others are missing.
///
/// # Errors
/// The node has a volume file that is not mounted.
pub(crate) fn check_volume_file(data_dir: &Path) -> anyhow::Result<()> {
    let layout = Layout::of(data_dir);
    let (file, volumes) = (layout.file.display(), layout.volumes.display());
    let awaits_mount = layout.awaits_mount().with_context(|| format!("cannot read {volumes}"))?;
    anyhow::ensure!(!awaits_mount, "the volume file {file} is not mounted at {volumes}: run `drover node volume-file`");
    Ok(())
}

/// The ability of a node whose volumes have reflinks.
pub(crate) fn reflinks(data_dir: &str) -> Option<String> {
    let volumes = volumes_directory(data_dir);
    let found = has_reflinks(Path::new(&volumes)).unwrap_or_else(|error| {
        warn!("cannot examine the file system of {volumes}, so this node counts as one without reflinks: {error}");
        false
    });
    found.then(|| REFLINKS.to_owned())
}

/// Returns `252` for `252.36-1~deb12u1`.
pub(crate) fn leading_number(version: &str) -> u32 {
    let digits = version.find(|c: char| !c.is_ascii_digit()).unwrap_or(version.len());
    version[..digits].parse().unwrap_or(0)
}

/// Resources to offer, per role. A reservation is part of the total and is reduced to what is available.
pub(crate) fn resources(config: &AgentConfig) -> Pools {
    let (whole, ports) = resolve(&config.resources, machine(&config.data_dir), Ports::from_ranges([PORTS_DEFAULT]));
    let mut rest = whole;
    let mut rest_ports = ports;
    let mut pools = Pools::default();
    if config.resources.ports.is_none() {
        let kept = Ports::from_ranges(PORTS_KEPT).plus(&config.own_ports).plus(&rest_ports);
        pools.ports_on_request = Ports::from_ranges([(1, u16::MAX)]).minus(&kept);
    }
    for (role, amounts) in &config.reserved {
        let (wanted, wanted_ports) = resolve(amounts, Scalars::default(), Ports::default());
        let part = wanted.min(&rest);
        rest = rest.minus(&part);
        let kept = Ports::from_ranges(wanted_ports.iter().filter(|port| rest_ports.contains(*port)).map(|port| (port, port)));
        kept.iter().for_each(|port| rest_ports.remove(port));
        let pool = Pool::of_role(role.clone());
        pools.scalars.insert(pool.clone(), part);
        if !kept.is_empty() {
            pools.ports.insert(pool, kept);
        }
    }
    pools.scalars.insert(Pool::unreserved(), rest);
    pools.ports.insert(Pool::unreserved(), rest_ports);
    pools
}

/// The bytes of memory that the machine has; 0 if that cannot be read.
pub(crate) fn machine_memory() -> u64 {
    std::fs::read_to_string("/proc/meminfo").ok().and_then(|text| bytes_in(&text, "MemTotal:")).unwrap_or(0)
}

/// The bytes that all programs and the kernel use now and cannot give back. `MemAvailable` would count the cache of ZFS as used.
pub(crate) fn memory_in_use() -> Option<u64> {
    let text = std::fs::read_to_string("/proc/meminfo").ok()?;
    Some(["AnonPages:", "Shmem:", "PageTables:", "Hugetlb:"].iter().filter_map(|name| bytes_in(&text, name)).sum())
}

/// How many processes and threads the machine can have. The last file is the limit of a node that is a container.
pub(crate) fn processes_max() -> Option<u64> {
    let files = ["/proc/sys/kernel/pid_max", "/proc/sys/kernel/threads-max", "/sys/fs/cgroup/pids.max"];
    files.into_iter().filter_map(|file| std::fs::read_to_string(file).ok()?.trim().parse().ok()).min()
}

fn resolve(configured: &ResourceOverrides, available: Scalars, ports: Ports) -> (Scalars, Ports) {
    let scalars = Scalars {
        cpus_milli: configured.cpus_milli.unwrap_or(available.cpus_milli),
        mem_bytes: configured.mem_bytes.unwrap_or(available.mem_bytes),
        disk_bytes: configured.disk_bytes.unwrap_or(available.disk_bytes),
        gpus: configured.gpus.unwrap_or(available.gpus),
        custom: configured.custom.clone(),
    };
    (scalars, configured.ports.clone().unwrap_or(ports))
}

/// The machine's resources without the share of its own services. A fact that cannot be read counts as zero, so that
/// the agent never offers too much; it can be configured.
fn machine(data_dir: &Path) -> Scalars {
    let cpus = std::thread::available_parallelism().map_or(0, |n| n.get() as u64);
    let existing = data_dir.ancestors().find(|dir| dir.exists()).unwrap_or(Path::new("/"));
    let size_of = |path: &Path| nix::sys::statvfs::statvfs(path).map_or(0, |fs| fs.blocks() * fs.fragment_size());
    let layout = Layout::of(data_dir);
    let disk_bytes = match layout.is_mounted() {
        // No service of the machine writes to a volume file, but snapshots do.
        Ok(true) => less_kept(size_of(&layout.volumes), 0),
        Ok(false) => less_kept(size_of(existing), DISK_KEPT_BYTES),
        Err(_) => 0,
    };
    Scalars { cpus_milli: cpus * 1000, mem_bytes: less_kept(machine_memory(), MEM_KEPT_BYTES), disk_bytes, ..Scalars::ZERO }
}

fn less_kept(available: u64, at_least: u64) -> u64 {
    available.saturating_sub((available / 10).max(at_least))
}

fn bytes_in(meminfo: &str, name: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix(name))?;
    let kib: u64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    Some(kib << 10)
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::ids::Role;

    #[test]
    fn reservations_are_part_of_the_total() {
        let mut config = AgentConfig::new("n1", "/nowhere".into(), vec![]);
        config.resources = ResourceOverrides {
            cpus_milli: Some(4000),
            mem_bytes: Some(1000),
            disk_bytes: Some(0),
            gpus: None,
            custom: Default::default(),
            ports: Some(Ports::from_ranges([(100, 109)])),
        };
        let db = Role::new("db");
        let part = ResourceOverrides {
            cpus_milli: Some(1000),
            mem_bytes: Some(5000),
            ports: Some(Ports::from_ranges([(105, 200)])),
            ..ResourceOverrides::default()
        };
        config.reserved.insert(db.clone(), part);
        let db = Pool::of_role(db);
        let pools = resources(&config);
        assert_eq!(pools.total().cpus_milli, 4000);
        assert_eq!(pools.scalars[&db].mem_bytes, 1000, "limited to the available memory");
        assert_eq!(pools.scalars[&Pool::unreserved()].mem_bytes, 0);
        assert_eq!(pools.ports[&db].ranges(), [(105, 109)]);
        assert_eq!(pools.ports[&Pool::unreserved()].ranges(), [(100, 104)]);
        assert!(pools.ports_on_request.is_empty(), "a configured range is all that tasks get");
    }

    #[test]
    fn a_version_starts_with_a_number() {
        for (text, number) in [("252.36-1~deb12u1", 252), ("257", 257), ("v1", 0)] {
            assert_eq!(leading_number(text), number);
        }
    }

    #[test]
    fn memory_is_read_from_meminfo() {
        assert_eq!(bytes_in("MemFree: 1 kB\nMemTotal:       16384 kB\n", "MemTotal:"), Some(16 << 20));
        assert_eq!(bytes_in("", "MemTotal:"), None);
    }
}
