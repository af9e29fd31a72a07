//! A container as the [`Place`] of a stream into its task. crun starts a command, which then becomes a child of this process. For a copy or
//! a connection this process joins the container itself, so the image needs no program. It stays outside its PID namespace, where the task
//! cannot reach it.

use super::check::{kill_a_leaf, process_of};
use super::container::receive_terminal;
use super::crun::{ID, crun_beside, keep_mounts_private};
use super::login::{set_command, system_in};
use crate::exec::{Pipes, Place, Process, SHELLS, Unstarted};
use anyhow::{Context, bail};
use drover_agent::{Execution, NodeImages};
use drover_api::exec::Terminal;
use drover_core::model::tasks::sandbox::all_capabilities;
use drover_core::node::unit::container_directory;
use nix::sched::{CloneFlags, setns};
use nix::sys::prctl;
use nix::unistd::{Gid, Uid, setgid, setgroups, setuid};
use rustix::process::Pid;
use serde_json::{Value, json};
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};

/// The running container of a task.
pub(super) struct Container<'a> {
    node: &'a NodeImages,
    directory: PathBuf,
    /// The directory of its first process in `/proc`, which cannot become that of another process.
    first: File,
    /// The `process` of its configuration.
    process: Value,
}

impl<'a> Container<'a> {
    /// Finds the container with this name, which runs in `unit`.
    pub(super) fn open(node: &'a NodeImages, name: &str, unit: &str) -> anyhow::Result<Self> {
        let directory = container_directory(name);
        let find = || {
            let first = File::open(Path::new("/proc").join(fs::read_to_string(directory.join("pid")).ok()?.trim())).ok()?;
            let container = Self { node, directory: directory.clone(), first, process: process_of(&directory).ok()? };
            fs::read_to_string(container.of_first("cgroup")).ok()?.contains(unit).then_some(container)
        };
        find().context("the container of the task does not run")
    }

    fn of_first(&self, file: &str) -> PathBuf {
        format!("/proc/self/fd/{}/{file}", self.first.as_raw_fd()).into()
    }

    /// The files have names relative to the container's directory, because the path of a socket must be short.
    fn run_crun(&self, process: &Value, terminal: Option<&Terminal>, files: &[String; 3]) -> anyhow::Result<Process> {
        let [process_file, pid_file, socket_file] = files;
        fs::write(process_file, process.to_string())?;
        let mut crun = crun_beside(self.node, &self.directory);
        crun.args(["exec", "--detach", "--process", process_file, "--pid-file", pid_file]);
        let console = terminal.map(|_| UnixListener::bind(socket_file)).transpose()?;
        if console.is_some() {
            crun.args(["--tty", "--console-socket", socket_file]);
        }
        let (own, pipes) = Pipes::new()?;
        pipes.give_to(&mut crun);
        let status = crun.arg(ID).status().context("cannot start crun")?;
        drop(crun);
        if !status.success() {
            let [_, _, errors] = own;
            bail!("crun cannot start the command: {}", io::read_to_string(File::from(errors))?.trim());
        }
        let pid = Pid::from_raw(fs::read_to_string(pid_file)?.trim().parse()?).context("crun has reported no process")?;
        Ok(match console.zip(terminal) {
            Some((console, terminal)) => Process::with_terminal(pid, receive_terminal(&console)?, terminal.size)?,
            None => Process::with_pipes(pid, own),
        })
    }
}

impl Place for Container<'_> {
    fn start(&self, command: &[&str], terminal: Option<&Terminal>) -> anyhow::Result<Result<Process, Unstarted>> {
        let mut env: Vec<&str> = self.process["env"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
        let path = env.iter().find_map(|variable| variable.strip_prefix("PATH=")).unwrap_or_default();
        let (root, directory) = (self.of_first("root"), self.process["cwd"].as_str());
        // Only a system's own shell has the `PATH` of a login, and it reports a missing program itself.
        let is_path_known = SHELLS.contains(&command[0]) || system_in(&self.directory, &self.process).is_none();
        if is_path_known && let Some(why) = (Execution { root: &root, directory, path, arguments: &command[..1] }).obstacle() {
            return Ok(Err(Unstarted::missing(why)));
        }
        let mut process = self.process.clone();
        if let Some(Terminal { term, size }) = terminal {
            let term = format!("TERM={term}");
            env.retain(|variable| !variable.starts_with("TERM="));
            process["env"] = env.iter().copied().chain([term.as_str()]).collect();
            process["terminal"] = true.into();
            process["consoleSize"] = json!({ "height": size.rows, "width": size.columns });
        }
        set_command(&mut process, &self.directory, command);
        prctl::set_child_subreaper(true)?;
        keep_mounts_private()?;
        std::env::set_current_dir(&self.directory)?;
        let files = ["json", "pid", "socket"].map(|kind| format!("exec-{}.{kind}", std::process::id()));
        let started = self.run_crun(&process, terminal, &files);
        for file in &files {
            // Not all of them exist.
            fs::remove_file(file).ok();
        }
        started.map(Ok)
    }

    fn enter(&self) -> anyhow::Result<()> {
        let kinds = [("net", CloneFlags::CLONE_NEWNET), ("mnt", CloneFlags::CLONE_NEWNS), ("user", CloneFlags::CLONE_NEWUSER)];
        let mut namespaces = Vec::new();
        for (name, kind) in kinds {
            let namespace =
                File::open(self.of_first(&format!("ns/{name}"))).context("the container of the task does not run")?;
            if namespace.metadata()?.ino() != fs::metadata(format!("/proc/self/ns/{name}"))?.ino() {
                namespaces.push((namespace, kind));
            }
        }
        let user = &self.process["user"];
        let id = |value: &Value| value.as_u64().and_then(|id| u32::try_from(id).ok());
        let (uid, gid) = id(&user["uid"]).zip(id(&user["gid"])).context("the container has no user")?;
        let groups: Vec<Gid> =
            user["additionalGids"].as_array().into_iter().flatten().filter_map(id).map(Gid::from_raw).collect();
        let held = self.process["capabilities"]["effective"].as_array().context("the container has no capabilities")?;
        let held = all_capabilities().filter(|(name, _)| held.iter().any(|other| other == name));
        let held = held.fold(0_u64, |mask, (_, number)| mask | 1 << number);
        let enter = || {
            namespaces.iter().try_for_each(|(namespace, kind)| setns(namespace, *kind))?;
            setgroups(&groups)?;
            setgid(Gid::from_raw(gid))?;
            setuid(Uid::from_raw(uid))?;
            drover_syscalls::keep_capabilities(held)?;
            // A change of the user resets this.
            prctl::set_dumpable(false)?;
            anyhow::Ok(std::env::set_current_dir(self.process["cwd"].as_str().unwrap_or("/"))?)
        };
        enter().context("cannot enter the container")
    }

    /// An orphan would fall to the container's first process, and some servers treat the death of an unknown child as a crash.
    fn hang_up(&self, _command: Pid, _is_first: bool) {
        kill_a_leaf(rustix::process::getpid());
    }
}
