//! Watches what the leader needs for the problems of this node: its disks, its firewall, its ports and its memory.

use crate::config::AgentConfig;
use drover_api::agent::{MEMORY_SHORTAGE_FILE, NodeCondition};
use drover_api::drover::FileSystem;
use drover_core::node::unit::{NodeFacts, volumes_directory};
use itertools::Itertools;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::sync::watch;

/// Time between two measurements.
const INTERVAL: Duration = Duration::from_secs(5);

/// The last measurement.
#[derive(Debug)]
pub(crate) struct ConditionWatch(watch::Receiver<Option<NodeCondition>>);

impl ConditionWatch {
    /// Measures in a thread of its own, because a file system can hang.
    pub(crate) fn start(config: &AgentConfig, facts: &NodeFacts) -> Self {
        let volumes = PathBuf::from(volumes_directory(&facts.data_dir));
        let mut directories = vec![config.data_dir.clone(), volumes.clone(), PathBuf::from(&facts.state_root)];
        directories.extend(config.images.as_ref().map(|images| images.settings.directory.clone()));
        let shortage_file = config.data_dir.join("agent").join(MEMORY_SHORTAGE_FILE);
        let ports_file = Path::new(&facts.runtime).join("network").join(super::findings::TAKEN_PORTS);
        let (sender, receiver) = watch::channel(None::<NodeCondition>);
        std::thread::spawn(move || {
            while !sender.is_closed() {
                let condition = NodeCondition {
                    file_systems: file_systems(&directories, &volumes),
                    cut_off: drover_network::cut_off(),
                    memory_shortage: std::fs::read_to_string(&shortage_file).ok(),
                    taken_ports: std::fs::read_to_string(&ports_file).ok(),
                };
                let has_changed = sender.borrow().clone().map(rounded) != Some(rounded(condition.clone()));
                if has_changed {
                    sender.send_replace(Some(condition));
                }
                std::thread::sleep(INTERVAL);
            }
        });
        Self(receiver)
    }

    /// A leader has admitted this agent, and has no report.
    pub(crate) fn connected(&mut self) {
        self.0.mark_changed();
    }

    /// The condition, if the leader lacks it.
    pub(crate) fn take_report(&mut self) -> Option<NodeCondition> {
        let condition = self.0.borrow_and_update();
        if condition.has_changed() { (*condition).clone() } else { None }
    }
}

/// Each file system with one of the directories, once. A directory that does not exist yet is in that of its parent.
fn file_systems(directories: &[PathBuf], volumes: &Path) -> Vec<FileSystem> {
    let device_of = |path: &Path| path.ancestors().find_map(|path| path.metadata().ok()).map(|found| found.dev());
    let measure = |path: &PathBuf| {
        let found = path.ancestors().find_map(|path| rustix::fs::statvfs(path).ok())?;
        let used_blocks = found.f_blocks.saturating_sub(found.f_bfree);
        Some(FileSystem {
            path: path.display().to_string(),
            has_volumes: device_of(path) == device_of(volumes),
            used_bytes: used_blocks.saturating_mul(found.f_frsize),
            total_bytes: used_blocks.saturating_add(found.f_bavail).saturating_mul(found.f_frsize),
            used_inodes: found.f_files.saturating_sub(found.f_ffree),
            total_inodes: found.f_files,
        })
    };
    directories.iter().unique_by(|path| device_of(path.as_path())).filter_map(measure).collect_vec()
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
