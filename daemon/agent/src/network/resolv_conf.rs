//! The `resolv.conf` and the `hosts` of each task that uses the cluster's resolver ([`names_directory`]).

use super::hosts::Hosts;
use super::plan::Tasks;
use drover_core::decide::services::{Services, resolv_conf};
use drover_core::model::ids::TaskId;
use drover_core::model::tasks::task::TaskSpec;
use drover_core::node::unit::{
    HOSTS, NAMES, NAMES_FILES, NAMES_HOSTS, RESOLV_CONF, UnitPlan, mounted_names, names_directory, unit_name,
};
use drover_systemd::Systemd;
use drover_transport::client::error_chain;
use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use tracing::debug;

/// The socket of the daemon that resolves names for all programs, as on NixOS.
const NSCD: &str = "/run/nscd/socket";

/// Keeps the files of tasks up to date.
#[derive(Debug)]
pub(super) struct ResolvConfs {
    runtime: String,
    domain: String,
    /// The node's files and the resolver, from which the files of `written` were made.
    sources: (String, Hosts, Option<Ipv4Addr>),
    written: BTreeSet<TaskId>,
    /// Whether the directory may have files of other tasks.
    has_unused: bool,
    /// Of the node's files when the mounts were last made. `None`: an earlier agent has made them.
    identities: [Option<(u64, i64, i64)>; 2],
}

impl ResolvConfs {
    pub(super) fn new(runtime: &str, domain: &str) -> Self {
        let (runtime, domain) = (runtime.to_owned(), domain.to_owned());
        Self { runtime, domain, sources: Default::default(), written: BTreeSet::new(), has_unused: true, identities: [None; 2] }
    }

    /// Writes the files of `tasks`, and removes all others. Without a `resolver` they have the node's text, so that other names resolve.
    pub(super) fn update(&mut self, tasks: &Tasks, services: &Services, resolver: Option<Ipv4Addr>) -> io::Result<()> {
        let before = self.written.len();
        self.written.retain(|task| tasks.contains_key(task));
        self.has_unused |= self.written.len() < before;
        let read = |path: &str| String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned();
        let node = nix::unistd::gethostname()?.to_string_lossy().into_owned();
        let sources = (read(RESOLV_CONF), Hosts::new(read(HOSTS), node, services), resolver);
        if sources != self.sources {
            self.sources = sources;
            self.written.clear();
        }
        for (task, spec) in tasks {
            if spec.uses_cluster_resolver() && spec.step_kind().is_none() && !self.written.contains(task) {
                let (of_node, hosts, _) = &self.sources;
                let text = resolver.map(|address| resolv_conf(address, &spec.network_scope().group(), &self.domain, of_node));
                // A container adds its own name. With IPv6, `HOST` is the node's name, and must lead there.
                let has_name_as_host = spec.env.get("HOST").is_some_and(|host| host == hosts.node);
                let own = spec.cluster_address().filter(|_| spec.image.is_none() && !has_name_as_host);
                let hosts = hosts.of_task(&spec.network_scope().group(), own);
                write(Path::new(&names_directory(task, &self.runtime)), text.as_ref().unwrap_or(of_node), &hosts)?;
                self.written.insert(task.clone());
            }
        }
        if self.has_unused {
            let needed: BTreeSet<PathBuf> =
                self.written.iter().map(|task| PathBuf::from(names_directory(task, &self.runtime))).collect();
            let all = Path::new(&self.runtime).join(NAMES).read_dir().into_iter().flatten().flatten();
            // Without a runtime directory of systemd, the resolver's copy of the services is there too.
            all.map(|entry| entry.path())
                .filter(|path| !needed.contains(path) && path.is_dir())
                .try_for_each(fs::remove_dir_all)?;
            self.has_unused = false;
        }
        Ok(())
    }

    /// Mounts the files again in the units that have lost them. The kernel removes the mounts over the node's file when a program such as
    /// NetworkManager replaces it.
    pub(super) async fn heal_mounts(&mut self, tasks: &Tasks, systemd: &Systemd) {
        for (path, identity) in [RESOLV_CONF, HOSTS].into_iter().zip(&mut self.identities) {
            let of_node = fs::metadata(path).map(|file| (file.ino(), file.ctime(), file.ctime_nsec())).ok();
            if std::mem::replace(identity, of_node) == of_node {
                continue;
            }
            for (task, spec) in tasks {
                let (Some(file), unit) = (mounted_names(path, task, spec, &self.runtime), unit_name(task)) else { continue };
                // It fails for a unit that does not run, and that gets the mount at its start.
                if let Err(error) = systemd.mount_file(&unit, &file, path).await {
                    debug!(task_id = %task, "cannot mount the {path} of {task} again, ignoring: {}", error_chain(&error));
                }
            }
        }
    }
}

/// nscd would resolve the names of a task with the node's file. The C library does not ask it for hosts if `LOCALDOMAIN` is set, and still
/// does for users. The variable replaces the search list, and the definition can override it.
pub(crate) fn bypass_nscd(task: &TaskId, spec: &TaskSpec, runtime: &str, plan: &mut UnitPlan) {
    let Some(file) = mounted_names(RESOLV_CONF, task, spec, runtime).filter(|_| Path::new(NSCD).exists()) else { return };
    let text = fs::read_to_string(file).unwrap_or_default();
    if let Some(domains) = text.lines().find_map(|line| line.strip_prefix("search ")) {
        plan.environment.content.insert_str(0, &format!("LOCALDOMAIN='{}'\n", domains.replace('\'', "")));
    }
}

/// Writes the files of a task. They keep their inodes, so a task that runs sees the new text.
fn write(directory: &Path, resolv_conf: &str, hosts: &str) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    fs::set_permissions(directory, Permissions::from_mode(0o755))?;
    for (name, text) in NAMES_FILES.map(|name| (name, resolv_conf)).into_iter().chain([(NAMES_HOSTS, hosts)]) {
        // Not truncated first: a program that read an empty file would ask 127.0.0.1.
        let mut file = File::options().write(true).create(true).truncate(false).open(directory.join(name))?;
        file.write_all(text.as_bytes())?;
        file.set_len(text.len() as u64)?;
        file.set_permissions(Permissions::from_mode(0o644))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_of_a_task_follows_the_resolver_and_goes_with_the_task() {
        let runtime = tempfile::tempdir().unwrap();
        let runtime = runtime.path().to_str().unwrap();
        let (task, mut files) = (TaskId::new("web.1"), ResolvConfs::new(runtime, "drover.internal"));
        let mut spec = crate::prober::spec();
        spec.options.has_cluster_names = true;
        let (tasks, directory) = (Tasks::from([(task.clone(), spec.into())]), names_directory(&task, runtime));
        files.update(&tasks, &Services::default(), Some([10, 208, 200, 1].into())).unwrap();
        let mounted = File::open(Path::new(&directory).join(NAMES_FILES[0])).unwrap();
        files.update(&tasks, &Services::default(), Some([10, 9, 0, 1].into())).unwrap();
        let text = io::read_to_string(mounted).unwrap();
        assert!(text.starts_with("nameserver 10.9.0.1\nsearch drover.internal") && text.lines().count() == 3, "{text}");
        let of_resolver = Path::new(runtime).join(NAMES).join("services.json");
        fs::write(&of_resolver, "").unwrap();
        files.update(&Tasks::new(), &Services::default(), None).unwrap();
        assert!(!Path::new(&directory).exists() && of_resolver.exists());
    }
}
