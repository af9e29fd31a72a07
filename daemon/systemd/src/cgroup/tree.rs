//! Reads the unified cgroup hierarchy: the resource usage of a group, and its processes.
//!
//! In a hybrid setup, this hierarchy still has CPU time and pressure. Values that it does not have are `None`.

use super::{ROOT, init_root};
use drover_core::model::tasks::task::Usage;
use drover_core::node::unit::MemoryUse;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

/// Most processes of a group that are listed, and most groups below it that are searched.
const LISTED_MAX: usize = 256;

/// Longest command line that is read, in bytes, and longest that is returned, in characters.
const COMMAND_BYTES_MAX: u64 = 4096;
const COMMAND_CHARS_MAX: usize = 512;

/// The hierarchy below the root of PID 1.
#[derive(Debug, Clone)]
pub struct Tree {
    /// Root of PID 1, as a path in the file system and as the kernel names it.
    directory: PathBuf,
    name: PathBuf,
}

/// Resource usage of a group since its creation, and its current memory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// CPU time, in microseconds.
    pub cpu_us: Option<u64>,
    /// The part of it in user mode.
    pub cpu_user_us: Option<u64>,
    /// The part of it in the kernel.
    pub cpu_system_us: Option<u64>,
    /// Current memory including the page cache, in bytes: systemd's `MemoryCurrent`.
    pub mem_bytes: Option<u64>,
    /// Bytes read from and written to disks.
    pub io_bytes: Option<u64>,
    /// Time in which at least one process waited for a CPU, in microseconds.
    pub cpu_stall_us: Option<u64>,
    /// Time in which at least one process waited for memory, in microseconds.
    pub mem_stall_us: Option<u64>,
    /// Time in which at least one process waited for a disk, in microseconds.
    pub io_stall_us: Option<u64>,
}

/// A process of a control group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Process {
    /// Control group, as in systemd's `ControlGroup`.
    pub control_group: String,
    /// Process id.
    pub pid: u32,
    /// Command line, shortened and without control characters.
    pub command: String,
}

impl Tree {
    /// The hierarchy of this machine; `None` if there is none.
    pub fn find() -> Option<Self> {
        let mounts = [PathBuf::from(ROOT), Path::new(ROOT).join("unified")];
        let mount = mounts.into_iter().find(|mount| mount.join("cgroup.controllers").exists())?;
        Some(Self::in_mount(&mount, &init_root()))
    }

    /// The hierarchy that is mounted at `mount`, below the group `name`.
    pub fn in_mount(mount: &Path, name: &Path) -> Self {
        Self { directory: mount.join(name), name: Path::new("/").join(name) }
    }

    /// The directory of a group, unless it is known to have no process.
    pub fn directory_if_populated(&self, control_group: &str) -> Option<PathBuf> {
        let directory = below(&self.directory, control_group);
        let is_empty = match std::fs::read_to_string(directory.join("cgroup.events")) {
            Ok(events) => field(&events, "populated ") == Some(0),
            Err(error) => error.kind() == std::io::ErrorKind::NotFound,
        };
        (!is_empty).then_some(directory)
    }

    /// Reads the counters of a group. `before` are its previous counters. If the group has not used a CPU since then, most
    /// other counters are unchanged, and their files are not read: a node may have many idle tasks. Only data that the kernel
    /// writes to disks during that time is counted late.
    ///
    /// `has_waited`: whether a process waited for a CPU or for memory between the previous two readings. If so, all files are
    /// read, because it may still wait without using a CPU.
    pub fn counters(&self, control_group: &str, before: &Counters, has_waited: bool) -> Counters {
        let directory = below(&self.directory, control_group);
        let read = |file: &str, parse: fn(&str) -> Option<u64>| parse(&std::fs::read_to_string(directory.join(file)).ok()?);
        let cpu = std::fs::read_to_string(directory.join("cpu.stat")).unwrap_or_default();
        let cpu_us = field(&cpu, "usage_usec ");
        let mem_bytes = read("memory.current", |text| text.trim().parse().ok());
        let io_stall_us = read("io.pressure", stall);
        if cpu_us.is_some() && cpu_us == before.cpu_us && !has_waited {
            return Counters { mem_bytes, io_stall_us, ..*before };
        }
        Counters {
            cpu_us,
            cpu_user_us: field(&cpu, "user_usec "),
            cpu_system_us: field(&cpu, "system_usec "),
            mem_bytes,
            io_bytes: read("io.stat", |text| Some(transferred(text, "rbytes=").saturating_add(transferred(text, "wbytes=")))),
            cpu_stall_us: read("cpu.pressure", stall),
            mem_stall_us: read("memory.pressure", stall),
            io_stall_us,
        }
    }

    /// The peak memory and the IO of a group since its creation, including the groups that were below it. Linux has the peak since 5.19.
    pub fn memory_and_io(&self, control_group: &str) -> Usage {
        let read = |file: &str| std::fs::read_to_string(below(&self.directory, control_group).join(file)).ok();
        let io = read("io.stat");
        Usage {
            cpu_nanos: None,
            memory_peak_bytes: read("memory.peak").and_then(|text| text.trim().parse().ok()),
            io_read_bytes: io.as_ref().map(|text| transferred(text, "rbytes=")),
            io_write_bytes: io.as_ref().map(|text| transferred(text, "wbytes=")),
        }
    }

    /// How the node's memory is divided between a group and the rest. `of_all_programs`: the node's pages without a file, and its page tables.
    /// A group that does not exist uses nothing. `None`: its files cannot be read.
    pub fn memory_use(&self, control_group: &str, of_all_programs: u64) -> Option<MemoryUse> {
        let read = |file: &str| match std::fs::read_to_string(below(&self.directory, control_group).join(file)) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Some(String::new()),
            text => text.ok(),
        };
        let (stat, current) = (read("memory.stat")?, field(&read("memory.current")?, "").unwrap_or(0));
        let sum = |names: &[&str]| names.iter().filter_map(|name| field(&stat, name)).sum::<u64>();
        Some(MemoryUse {
            tasks: current.saturating_sub(sum(&["active_file ", "inactive_file ", "slab_reclaimable "])),
            shared: sum(&["shmem "]),
            others: of_all_programs.saturating_sub(sum(&["anon ", "shmem ", "pagetables "])),
            limit: field(&read("memory.max")?, ""),
        })
    }

    /// The shared memory of the units below a slice. The slice itself also counts what earlier units have left.
    pub fn shared_by_units(&self, slice: &str) -> u64 {
        let of_child = |child: std::fs::DirEntry| match child.file_name().to_str()? {
            name if name.ends_with(".slice") => Some(self.shared_by_units(&format!("{slice}/{name}"))),
            _ => field(&std::fs::read_to_string(child.path().join("memory.stat")).ok()?, "shmem "),
        };
        let children = std::fs::read_dir(below(&self.directory, slice)).into_iter().flatten().flatten();
        children.filter(|child| child.file_type().is_ok_and(|kind| kind.is_dir())).filter_map(of_child).sum()
    }

    /// The processes of a group and of the groups below it, at most a few hundred. Without `with_arguments`, the command line
    /// ends at the first space, because arguments may contain secrets.
    pub fn processes(&self, control_group: &str, with_arguments: bool) -> Vec<Process> {
        let mut processes = Vec::new();
        let mut groups = vec![control_group.to_owned()];
        let mut seen = 0;
        while let Some(group) = groups.pop() {
            let directory = below(&self.directory, &group);
            let mut pids: Vec<u32> = std::fs::read_to_string(directory.join("cgroup.procs"))
                .map(|text| text.lines().filter_map(|line| line.parse().ok()).collect())
                .unwrap_or_default();
            pids.sort();
            for pid in pids {
                if processes.len() == LISTED_MAX {
                    return processes;
                }
                let Some(command) = command(pid, with_arguments) else { continue };
                // The process id may have been reused.
                if self.group_of(pid).is_some_and(|of| of == below(&self.name, &group)) {
                    processes.push(Process { control_group: visible(&group), pid, command });
                }
            }
            let children = std::fs::read_dir(&directory).into_iter().flatten().flatten();
            let children = children.filter(|child| child.file_type().is_ok_and(|kind| kind.is_dir()));
            let names = children.filter_map(|child| child.file_name().into_string().ok());
            let mut below: Vec<String> = names.take(LISTED_MAX - seen).map(|name| format!("{group}/{name}")).collect();
            seen += below.len();
            below.sort_by(|a, b| b.cmp(a));
            groups.extend(below);
        }
        processes
    }

    /// Whether one of the first [processes](Self::processes) of a group has this effective user.
    pub fn has_user(&self, control_group: &str, uid: u32) -> bool {
        let user_of = |process: &Process| -> Option<u32> {
            let status = std::fs::read(format!("/proc/{}/status", process.pid)).ok()?;
            let status = String::from_utf8_lossy(&status);
            status.lines().find_map(|line| line.strip_prefix("Uid:"))?.split_whitespace().nth(1)?.parse().ok()
        };
        self.processes(control_group, false).iter().any(|process| user_of(process) == Some(uid))
    }

    fn group_of(&self, pid: u32) -> Option<PathBuf> {
        let text = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?;
        text.lines().find_map(|line| line.strip_prefix("0::")).map(PathBuf::from)
    }
}

/// The path of a control group. systemd's paths start with a slash and are relative to the root of PID 1.
fn below(root: &Path, control_group: &str) -> PathBuf {
    root.join(control_group.trim_start_matches('/'))
}

/// The number after `name`, which starts a line.
fn field(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| line.strip_prefix(name))?.trim().parse().ok()
}

/// Total stall time of a pressure file: `some avg10=0.00 avg60=0.00 avg300=0.00 total=1234`.
fn stall(text: &str) -> Option<u64> {
    let line = text.lines().find(|line| line.starts_with("some "))?;
    line.rsplit_once("total=")?.1.trim().parse().ok()
}

/// The sum of a counter for all devices, from lines such as `8:0 rbytes=1 wbytes=2 rios=1 …`.
fn transferred(text: &str, counter: &str) -> u64 {
    let amounts = text.split_whitespace().filter_map(|word| word.strip_prefix(counter));
    amounts.filter_map(|amount| amount.parse::<u64>().ok()).fold(0, u64::saturating_add)
}

/// The command line of a process, or its name in brackets if the command line is empty; `None` if the process does not exist.
fn command(pid: u32, with_arguments: bool) -> Option<String> {
    let mut line = Vec::new();
    File::open(format!("/proc/{pid}/cmdline")).ok()?.take(COMMAND_BYTES_MAX).read_to_end(&mut line).ok()?;
    let text = readable(&line, with_arguments);
    if text.is_empty() {
        let name = std::fs::read(format!("/proc/{pid}/comm")).ok()?;
        return Some(format!("[{}]", readable(&name, with_arguments)));
    }
    Some(text)
}

/// Each argument ends with a zero byte. A program that has changed its title may have put all arguments into the first one.
fn readable(line: &[u8], with_arguments: bool) -> String {
    let line = if with_arguments { line } else { line.split(|byte| *byte == 0).next().unwrap_or_default() };
    let text = String::from_utf8_lossy(line).replace('\0', " ");
    let text = text.trim();
    let shown = if with_arguments { text } else { text.split_whitespace().next().unwrap_or_default() };
    visible(&shown.chars().take(COMMAND_CHARS_MAX).collect::<String>())
}

/// Removes characters that could control the terminal, or change the order of text in a browser.
fn visible(text: &str) -> String {
    let is_control = |letter: char| letter.is_control() || matches!(letter, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    text.replace(is_control, "\u{fffd}")
}

#[cfg(test)]
mod tests {
    use super::*;

    const PRESSURE: &str = "some avg10=0.00 avg60=1.00 avg300=0.10 total=42\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=7\n";

    fn write(directory: &Path, files: &[(&str, &str)]) {
        std::fs::create_dir_all(directory).unwrap();
        files.iter().for_each(|(name, text)| std::fs::write(directory.join(name), text).unwrap());
    }

    #[test]
    fn missing_counters_are_none_and_not_zero() {
        let mount = tempfile::tempdir().unwrap();
        let tree = Tree::in_mount(mount.path(), Path::new("machine"));
        let unit = mount.path().join("machine/drover.slice/drover-x.service");
        let read = |before, has_waited| tree.counters("/drover.slice/drover-x.service", &before, has_waited);
        assert_eq!(read(Counters::default(), false), Counters::default(), "the group does not exist");
        assert_eq!(tree.memory_and_io("/drover.slice/drover-x.service"), Usage::default());

        write(&unit, &[("cpu.stat", "usage_usec 5000\nuser_usec 4000\nsystem_usec 1000\n"), ("cpu.pressure", PRESSURE)]);
        let first = read(Counters::default(), false);
        let [cpu_us, cpu_user_us, cpu_system_us] = [5000, 4000, 1000].map(Some);
        assert_eq!(first, Counters { cpu_us, cpu_user_us, cpu_system_us, cpu_stall_us: Some(42), ..Counters::default() });

        write(&unit, &[("io.stat", "8:0 rbytes=3 wbytes=4 rios=1 wios=1 dbytes=9\n8:16 \n"), ("memory.current", "4096\n")]);
        write(&unit, &[("memory.pressure", PRESSURE)]);
        assert_eq!(read(first, false), Counters { mem_bytes: Some(4096), ..first }, "it has not used a CPU since");
        assert_eq!(read(first, true).mem_stall_us, Some(42), "a process may wait without using a CPU");
        write(&unit, &[("cpu.stat", "usage_usec 5001\n"), ("io.pressure", PRESSURE)]);
        let all = read(first, false);
        assert_eq!((all.cpu_us, all.io_bytes, all.mem_stall_us, all.io_stall_us), (Some(5001), Some(7), Some(42), Some(42)));
    }

    #[test]
    fn a_process_is_listed_only_in_its_current_group() {
        let own = std::fs::read_to_string("/proc/self/cgroup").unwrap();
        let own = own.lines().find_map(|line| line.strip_prefix("0::")).expect("the tests need control groups of version 2");
        let mount = tempfile::tempdir().unwrap();
        let tree = Tree::in_mount(mount.path(), Path::new(""));
        let pid = std::process::id();
        for group in [own, "/elsewhere"] {
            write(&below(mount.path(), group), &[("cgroup.procs", &format!("{pid}\n4294967295\n"))]);
        }
        let listed = tree.processes(own, true);
        let [process] = &listed[..] else { panic!("{listed:?}") };
        assert_eq!((process.pid, process.control_group.as_str()), (pid, own));
        assert_eq!(tree.processes("/elsewhere", true), []);
    }

    #[test]
    fn command_lines_are_shortened_and_arguments_hidden() {
        for (line, all, first) in [
            (&b"/bin/db\0--password\0s3cret\0"[..], "/bin/db --password s3cret", "/bin/db"),
            (b"nginx: master -c s3cret\0", "nginx: master -c s3cret", "nginx:"),
            (b"/bin/x\0\x1b[2J\xff\n\0", "/bin/x \u{fffd}[2J\u{fffd}", "/bin/x"),
            (b"", "", ""),
        ] {
            assert_eq!((readable(line, true).as_str(), readable(line, false).as_str()), (all, first));
        }
        assert_eq!(readable("ä".repeat(4000).as_bytes(), true).chars().count(), COMMAND_CHARS_MAX);
    }
}
