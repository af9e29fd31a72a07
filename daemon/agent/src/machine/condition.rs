//! Watches what the leader needs for the problems of this node: its disks, its firewall, its ports and its memory. What has no current
//! measurement is reported as unknown.

use crate::config::AgentConfig;
use drover_api::agent::{MEMORY_SHORTAGE_FILE, NodeCondition};
use drover_api::drover::FileSystem;
use drover_core::model::tasks::health::cut;
use drover_core::model::tasks::written_paths::WrittenPaths;
use drover_core::node::unit::{Ledger, NodeFacts, volumes_directory};
use drover_files::reserve::Reserve;
use drover_files::space::{Gauge, Reading, Space};
use itertools::Itertools;
use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

/// Most paths of the node that are measured for tasks.
const PATHS_MAX: usize = 1024;

/// Most file systems in a report, and the longest texts in it. The leader ignores a large condition.
const FILE_SYSTEMS_MAX: usize = 16;
const PATH_BYTES_MAX: usize = 200;
const REASONS_BYTES_MAX: usize = 600;

/// The agent's unit hides these directories (`ProtectHome=`).
const HIDDEN: [&str; 2] = ["/home", "/root"];

/// The last measurements.
#[derive(Debug)]
pub(crate) struct ConditionWatch {
    /// The directories of drover, and everything but disks.
    own: Gauge<(Disks, NodeCondition)>,
    /// The paths that tasks write. They have a thread of their own, because they may be on a network.
    of_tasks: Gauge<Disks>,
    /// It keeps the paths of terminated tasks, so that the disk of a job is also measured between its runs.
    written: Arc<Mutex<BTreeSet<PathBuf>>>,
    /// What the leader has, [`rounded`].
    reported: Option<NodeCondition>,
}

/// Each file system once, with its device, and why others are unknown.
#[derive(Debug, Clone, Default)]
struct Disks {
    measured: Vec<(u64, FileSystem)>,
    failures: Vec<String>,
}

impl ConditionWatch {
    /// It also refills the agent's reserve.
    pub(crate) fn start(config: &AgentConfig, facts: &NodeFacts, reserve: Arc<Reserve>) -> Self {
        let volumes = PathBuf::from(volumes_directory(&facts.data_dir));
        let mut directories = vec![config.data_dir.clone(), volumes.clone(), PathBuf::from(&facts.state_root)];
        directories.extend(config.images.as_ref().map(|images| images.settings.directory.clone()));
        directories.push(config.data_dir.join("master/raft"));
        let shortage_file = config.data_dir.join("agent").join(MEMORY_SHORTAGE_FILE);
        let ports_file = Path::new(&facts.runtime).join("network").join(super::findings::TAKEN_PORTS);
        let own = Gauge::start(move || {
            let findings = NodeCondition {
                is_on_reserve: reserve.refill(),
                cut_off: drover_network::cut_off(),
                memory_shortage: std::fs::read_to_string(&shortage_file).ok(),
                taken_ports: std::fs::read_to_string(&ports_file).ok(),
                ..NodeCondition::default()
            };
            (Disks::of(&directories, Some(&volumes)), findings)
        });
        let written = Arc::new(Mutex::new(BTreeSet::<PathBuf>::new()));
        let shared = Arc::clone(&written);
        let of_tasks = Gauge::start(move || {
            let paths = shared.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect_vec();
            Disks::of(&paths, None)
        });
        Self { own, of_tasks, written, reported: None }
    }

    /// A leader has admitted this agent, and has no report.
    pub(crate) fn connected(&mut self) {
        self.reported = None;
    }

    /// Adds the paths of the node that these tasks write.
    pub(crate) fn watch_paths(&self, ledger: &Ledger) {
        let mut written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
        for task in ledger.tasks.values() {
            let room = PATHS_MAX.saturating_sub(written.len());
            written.extend(WrittenPaths::with_data_of_task(&task.spec).iter().take(room).map(PathBuf::from));
        }
    }

    /// The condition, if the leader lacks it. `of_volumes`: why a volume has no measurement.
    pub(crate) fn take_report(&mut self, of_volumes: Option<String>) -> Option<NodeCondition> {
        let now = Instant::now();
        let condition = combine(self.own.read(now), self.of_tasks.read(now), of_volumes)?;
        let before = self.reported.replace(rounded(condition.clone()));
        (before != self.reported).then_some(condition)
    }
}

impl Disks {
    fn of(directories: &[PathBuf], volumes: Option<&Path>) -> Self {
        let of_volumes = volumes.and_then(|path| measure(path).ok()).map(|(device, _)| device);
        let mut disks = Self::default();
        for directory in directories {
            let path = cut(&directory.to_string_lossy(), PATH_BYTES_MAX).to_owned();
            match measure(directory) {
                Ok((device, _)) if disks.measured.iter().any(|(known, _)| *known == device) => {}
                Ok((device, Space { used_bytes, total_bytes, used_inodes, total_inodes })) => {
                    let has_volumes = Some(device) == of_volumes;
                    disks
                        .measured
                        .push((device, FileSystem { path, has_volumes, used_bytes, total_bytes, used_inodes, total_inodes }));
                }
                Err(error) => disks.failures.push(format!("{path}: {error}")),
            }
        }
        disks
    }
}

/// The device and the space of the file system with a directory. One that does not exist yet is in that of its parent.
fn measure(directory: &Path) -> io::Result<(u64, Space)> {
    let is_missing = |path: &Path| path.metadata().is_err_and(|error| error.kind() == io::ErrorKind::NotFound);
    let mut path = directory.ancestors().find(|path| !is_missing(path)).unwrap_or(directory);
    if HIDDEN.iter().any(|hidden| path == Path::new(hidden)) && path.metadata()?.mode() & 0o777 == 0 {
        if is_below_mount(directory, &std::fs::read_to_string("/proc/1/mountinfo")?) {
            return Err(io::Error::other("the agent's unit hides it; set ProtectHome=read-only in droverd-agent.service"));
        }
        path = Path::new("/");
    }
    Ok((path.metadata()?.dev(), Space::of(path)?))
}

/// Whether a directory is in another mount than `/`, according to a text in the format of proc_pid_mountinfo(5).
fn is_below_mount(directory: &Path, mounts: &str) -> bool {
    mounts.lines().filter_map(|line| line.split(' ').nth(4)).any(|mount| mount != "/" && directory.starts_with(mount))
}

/// `None` until the first measurement of drover's own directories.
fn combine(
    own: Reading<(Disks, NodeCondition)>,
    of_tasks: Reading<Disks>,
    of_volumes: Option<String>,
) -> Option<NodeCondition> {
    let stalled = |what: &str, seconds: u64| Disks {
        measured: Vec::new(),
        failures: vec![format!("a file system with {what} has not responded for more than {seconds} s")],
    };
    let (own, findings) = match own {
        Reading::Pending => return None,
        Reading::Current(own) => own,
        Reading::Stalled(time) => (stalled("drover's data", time.as_secs()), NodeCondition::default()),
    };
    let of_tasks = match of_tasks {
        Reading::Pending => Disks::default(),
        Reading::Current(disks) => disks,
        Reading::Stalled(time) => stalled("a path that tasks write", time.as_secs()),
    };
    let mut disks = own.measured.into_iter().chain(of_tasks.measured).unique_by(|(device, _)| *device).map(|(_, disk)| disk);
    let file_systems = disks.by_ref().take(FILE_SYSTEMS_MAX).collect_vec();
    let surplus = disks.next().map(|disk| format!("{}: only {FILE_SYSTEMS_MAX} file systems are measured", disk.path));
    let reasons = own.failures.into_iter().chain(of_tasks.failures).chain(surplus).chain(of_volumes).join("; ");
    let unmeasured = (!reasons.is_empty()).then(|| cut(&reasons, REASONS_BYTES_MAX).to_owned());
    Some(NodeCondition { file_systems, unmeasured, ..findings })
}

/// Has the use of disks in thousandths, so that not each write causes a report.
fn rounded(mut condition: NodeCondition) -> NodeCondition {
    for disk in &mut condition.file_systems {
        for (used, total) in [(&mut disk.used_bytes, &mut disk.total_bytes), (&mut disk.used_inodes, &mut disk.total_inodes)] {
            *used = used.saturating_mul(1000) / std::mem::take(total).max(1);
        }
    }
    condition
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn each_disk_is_reported_once_and_an_unknown_one_is_named() {
        let top = tempfile::tempdir().unwrap();
        let (volumes, endless) = (top.path().join("volumes"), top.path().join("endless"));
        std::os::unix::fs::symlink(&endless, &endless).unwrap();
        let own =
            || Reading::Current((Disks::of(&[top.path().into(), volumes.clone()], Some(&volumes)), NodeCondition::default()));
        let of_tasks = Disks::of(&[top.path().join("not/yet"), "/proc".into(), endless.clone()], None);
        let condition = combine(own(), Reading::Current(of_tasks), None).unwrap();
        let disks = condition.file_systems.iter().map(|disk| (Path::new(&disk.path), disk.has_volumes)).collect_vec();
        assert_eq!(disks, [(top.path(), true), (Path::new("/proc"), false)]);
        assert!(condition.unmeasured.unwrap().starts_with(&format!("{}: ", endless.display())));

        let condition = combine(own(), Reading::Stalled(Duration::from_secs(30)), Some("a volume".into())).unwrap();
        let reason = "a file system with a path that tasks write has not responded for more than 30 s; a volume";
        assert_eq!((condition.file_systems.len(), condition.unmeasured.as_deref()), (1, Some(reason)));
        assert_eq!(combine(Reading::Pending, Reading::Pending, None), None);
    }

    #[test]
    fn a_hidden_directory_only_counts_as_the_root_if_no_mount_is_above_it() {
        let mounts = "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n2 1 8:2 / /home/big rw - ext4 /dev/sda2 rw\n";
        assert_eq!(["/home/big/db", "/home/bigger"].map(|path| is_below_mount(Path::new(path), mounts)), [true, false]);
    }
}
