//! The network namespaces of the tasks that are no containers. systemd finds each under the task's name in [`TASK_NAMESPACES`].
//!
//! systemd reads all mounts of the node many times for each start. So the service only keeps these namespaces open, and their names are
//! symbolic links to its descriptors. It mounts them when it stops, so that tasks and their checks can start without it. After a service
//! that was killed, the next one finds them in the processes of the tasks.

use crate::error::{Error, cannot};
use crate::namespace::Namespace;
use crate::plan::TASK_NAMESPACES;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

/// Has a file for each namespace, with the number of its inode. The namespace is mounted there while no service runs.
const RECORDS: &str = "/run/drover-network/namespaces";

/// A link that is about to replace another.
const DRAFT: &str = "/run/drover-network/link.new";

/// A task has its ports to itself, so it needs no privilege for low ones, nor for ping.
const SETTINGS: [(&str, &str); 2] = [("ipv4/ip_unprivileged_port_start", "0"), ("ipv4/ping_group_range", "0 2147483647")];

/// The namespaces, by the names of their tasks. Dropping this mounts them.
#[derive(Debug)]
pub(crate) struct TaskNamespaces(BTreeMap<String, Namespace>);

impl TaskNamespaces {
    /// Opens those of earlier services, and returns the names whose namespace is gone. Until [`Self::keep`], some may be wrong: the kernel
    /// reuses the inode of a namespace that has ended.
    pub(crate) fn find() -> Result<(BTreeMap<String, Namespace>, BTreeSet<String>), Error> {
        let (mut found, mut unmounted, mut gone) = (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
        // 0.2.0 mounts a namespace at its name, and leaves the record of an earlier one. That mount stays for as long as its task.
        for name in names_in(RECORDS)?.into_iter().filter(|name| path_of(name).is_symlink() || !path_of(name).exists()) {
            if let Some(namespace) = Namespace::open(&record_of(&name)) {
                found.insert(name, namespace);
                continue;
            }
            let inode = fs::read_to_string(record_of(&name)).ok().and_then(|text| text.parse::<u64>().ok());
            unmounted.extend(inode.map(|inode| (inode, name.clone())));
            gone.insert(name);
        }
        let processes = if unmounted.is_empty() { Vec::new() } else { names_in("/proc")? };
        // A process may end meanwhile, and its first thread may have ended before the others.
        let threads = processes.iter().filter_map(|pid| fs::read_dir(format!("/proc/{pid}/task")).ok()).flatten().flatten();
        for namespace in threads.filter_map(|thread| Namespace::open(&thread.path().join("ns/net"))) {
            if let Some(name) = unmounted.remove(&namespace.inode()?) {
                gone.remove(&name);
                found.insert(name, namespace);
            }
        }
        gone.iter().for_each(|name| eprintln!("no process has kept the network namespace of {name}"));
        Ok((found, gone))
    }

    /// Takes over those of `found` whose tasks are `connected`, and removes the namespaces of all other tasks.
    pub(crate) fn keep(found: BTreeMap<String, Namespace>, connected: &BTreeSet<&String>) -> Result<Self, Error> {
        let mut kept = Self(found);
        for name in [names_in(TASK_NAMESPACES)?, names_in(RECORDS)?].concat() {
            if !connected.contains(&name) {
                kept.remove(&name)?;
            }
        }
        for (name, namespace) in &kept.0 {
            link(name, &namespace.path())?;
            Namespace::unmount(&record_of(name))?;
        }
        Ok(kept)
    }

    /// Makes a namespace, in place of one with that name.
    pub(crate) fn create(&mut self, name: &str) -> Result<Namespace, Error> {
        self.remove(name)?;
        let namespace = Namespace::create(&SETTINGS)?;
        fs::write(record_of(name), namespace.inode()?.to_string()).map_err(cannot("record a network namespace"))?;
        link(name, &namespace.path())?;
        self.0.entry(name.to_owned()).or_insert(namespace).try_clone()
    }

    /// The namespace lasts while a process or a socket is in it.
    pub(crate) fn remove(&mut self, name: &str) -> Result<(), Error> {
        // The link goes first, because the next descriptor can have the same number.
        Namespace::remove(&path_of(name))?;
        self.0.remove(name);
        Namespace::remove(&record_of(name))
    }
}

impl Drop for TaskNamespaces {
    fn drop(&mut self) {
        for (name, namespace) in &self.0 {
            let record = record_of(name);
            let mounted = if Namespace::open(&record).is_some() { Ok(()) } else { namespace.mount(&record) };
            if let Err(error) = mounted.and_then(|()| link(name, &record)) {
                eprintln!("{name} cannot start until this service runs again: {error}");
                // Otherwise the link could lead to the descriptor of another task. There may be none.
                fs::remove_file(path_of(name)).ok();
            }
        }
    }
}

fn path_of(name: &str) -> PathBuf {
    Path::new(TASK_NAMESPACES).join(name)
}

fn record_of(name: &str) -> PathBuf {
    Path::new(RECORDS).join(name)
}

/// Lets the name of a task lead to `target`, without a moment in which it is missing.
fn link(name: &str, target: &Path) -> Result<(), Error> {
    // It only exists after a crash.
    fs::remove_file(DRAFT).ok();
    symlink(target, DRAFT).and_then(|()| fs::rename(DRAFT, path_of(name))).map_err(cannot("name a network namespace"))
}

/// Creates the directory if it is missing.
fn names_in(directory: &str) -> Result<Vec<String>, Error> {
    let entries = fs::create_dir_all(directory).and_then(|()| fs::read_dir(directory));
    let names =
        entries.and_then(|entries| entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect());
    names.map_err(cannot(&format!("read {directory}")))
}
