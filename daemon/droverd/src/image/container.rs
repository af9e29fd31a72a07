//! Starts the container of a task inside the task's unit.
//!
//! ```text
//! mount the layer ─▶ crun create ─▶ MAINPID=, READY=1 ─▶ crun start ─▶ this process becomes cat(1)
//! ```
//!
//! After `crun create` the container's first process is a child of PID 1, and waits. It is the unit's main process before it
//! executes the program, so systemd sees every exit. The mounts are in a namespace of this process, and end with the unit.
//!
//! The container writes to a pipe, which cat copies to the journal. It cannot have the journal's socket itself: many images
//! open `/dev/stdout`, and a socket cannot be opened.

use super::files::{DIGEST_FILE, read_json};
use super::oci;
use anyhow::{Context, ensure};
use drover_agent::NodeImages;
use drover_core::unit::{CONTAINERS, ContainerPlan, EXIT_NOT_STARTED, container_name, sandbox_directory};
use drover_images::{Image, Store, User};
use drover_systemd::main_process;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::stat::{Mode, fchmod};
use std::fs::{self, DirBuilder};
use std::io::{self, PipeReader};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, chown, symlink};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

/// Where the root and the sandbox of a container are mounted for crun, which reaches them with the rights of the container.
/// Outside the namespace of that container the directory is empty.
const MOUNTS: &str = "/run/drover-container";

/// crun's name of the container. Each has a directory of its own for crun's state.
const ID: &str = "task";

/// An argument of mount(2) that is not used.
const NONE: Option<&str> = None;

/// Starts the container that the file `plan` describes. Only returns if it fails.
pub(super) fn run(node: &NodeImages, plan: &Path) -> anyhow::Result<ExitCode> {
    let (directory, pid, output) = match create(node, plan) {
        Ok(created) => created,
        Err(error) => {
            eprintln!("the container could not be started: {error:#}");
            main_process::set_status(&format!("{error:#}"))?;
            return Ok(EXIT_NOT_STARTED.into());
        }
    };
    main_process::hand_over(pid).context("cannot notify systemd")?;
    if !crun(node, &directory).args(["start", ID]).status().is_ok_and(|status| status.success()) {
        // Otherwise it would wait for ever.
        crun(node, &directory).args(["kill", ID, "KILL"]).status()?;
    }
    Err(Command::new(&node.cat).env_clear().current_dir("/").stdin(output).exec()).context("cannot start cat")
}

/// Runs a shell command in a container, with the user, the environment and the sandbox of its program.
pub(super) fn check(node: &NodeImages, container: &str, number: usize, command: &str) -> anyhow::Result<ExitCode> {
    let directory = runtime_directory(container);
    let mut process = read_json::<serde_json::Value>(&directory.join("config.json"))?["process"].take();
    process["args"] = ["/bin/sh", "-c", command].as_slice().into();
    let path = directory.join(format!("check-{number}.json"));
    fs::write(&path, process.to_string())?;
    // crun mounts its own program for a moment. PID 1 would read all mounts again at each check.
    keep_mounts_private()?;
    Err(crun(node, &directory).args(["exec", "--process"]).arg(path).arg(ID).exec()).context("cannot start crun")
}

/// Returns the runtime directory of the new container, its first process and its output.
fn create(node: &NodeImages, plan: &Path) -> anyhow::Result<(PathBuf, u32, PipeReader)> {
    let plan: ContainerPlan = read_json(plan)?;
    let image = Store::open(&node.settings)?.find(&plan.image.source.reference.parse()?)?;
    let image = image.context("its image was removed from the node")?;
    let user = image.resolve_user(plan.image.user.as_deref().or(image.config.user.as_deref()).unwrap_or_default())?;
    let config = oci::config(&plan, &image.config, &user, &node.settings, MOUNTS)?;
    let name = container_name(&plan.task);
    let sandbox = create_sandbox(&plan, &user, node.settings.id_base).context("cannot create its directory")?;
    create_layer(&node.layers().join(&name), &image).context("cannot create its layer")?;
    mount_all(&node.layers().join(&name), &sandbox)?;

    let directory = runtime_directory(&name);
    fs::write(directory.join("config.json"), config.to_string())?;
    let (output, input) = io::pipe()?;
    // Any user in the container may open it again.
    fchmod(&input, Mode::from_bits_truncate(0o622))?;
    let status = crun(node, &directory)
        .args(["create", "--no-new-keyring", "--pid-file", "pid", ID])
        .stdout(input.try_clone()?)
        .stderr(input)
        .status()
        .context("cannot start crun")?;
    ensure!(status.success(), "{}", io::read_to_string(output)?.trim());
    let pid = fs::read_to_string(directory.join("pid"))?.trim().parse()?;
    Ok((directory, pid, output))
}

/// Creates the task's directory where systemd has those of dynamic users. Only root can enter `private`, which matters because
/// all containers share their ids on the node.
fn create_sandbox(plan: &ContainerPlan, user: &User, id_base: u32) -> io::Result<PathBuf> {
    let relative = sandbox_directory(&plan.task);
    let (private, link) = (Path::new("/var/lib/private"), Path::new("/var/lib").join(&relative));
    let path = private.join(&relative);
    let create = |path: &Path, mode| DirBuilder::new().recursive(true).mode(mode).create(path);
    create(private, 0o700)?;
    [&path, &link].into_iter().filter_map(|path| path.parent()).try_for_each(|parent| create(parent, 0o755))?;
    create(&path, 0o750)?;
    chown(&path, Some(id_base + user.uid), Some(id_base + user.gid))?;
    if !link.is_symlink() {
        symlink(Path::new("../private").join(&relative), link)?;
    }
    Ok(path)
}

fn create_layer(layer: &Path, image: &Image) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(layer.join("work"))?;
    fs::write(layer.join(DIGEST_FILE), image.digest.to_string())?;
    symlink(&image.root, layer.join("lower"))?;
    // The root of an overlay has the owner and the mode of the upper directory.
    let (upper, root) = (layer.join("upper"), image.root.metadata()?);
    fs::create_dir(&upper)?;
    chown(&upper, Some(root.uid()), Some(root.gid()))?;
    fs::set_permissions(upper, root.permissions())
}

fn keep_mounts_private() -> anyhow::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS).context("cannot create a mount namespace")?;
    mount(NONE, "/", NONE, MsFlags::MS_REC | MsFlags::MS_SLAVE, NONE).context("cannot keep its mounts from the node")
}

fn mount_all(layer: &Path, sandbox: &Path) -> anyhow::Result<()> {
    keep_mounts_private()?;
    fs::create_dir_all(MOUNTS)?;
    mount(Some("tmpfs"), MOUNTS, Some("tmpfs"), MsFlags::empty(), Some("mode=755")).context("cannot mount a tmpfs")?;
    let [root, target] = ["root", "sandbox"].map(|name| Path::new(MOUNTS).join(name));
    [&root, &target].into_iter().try_for_each(fs::create_dir)?;
    mount(Some(sandbox), &target, NONE, MsFlags::MS_BIND, NONE).context("cannot mount its directory")?;
    // Relative paths need no escaping. Without `volatile`, the end of each task would sync the whole file system. Equal files
    // of an image are hard links: with an index, the default of some kernels, a write to one would change the others.
    std::env::set_current_dir(layer)?;
    let options = "lowerdir=lower,upperdir=upper,workdir=work,index=off,volatile";
    mount(Some("overlay"), &root, Some("overlay"), MsFlags::MS_NODEV | MsFlags::MS_NOSUID, Some(options))
        .context("cannot mount an overlay; `directory` of [agent.images] must be on a file system such as ext4, XFS or Btrfs")
}

/// The directory of a container's configuration and of crun's state, which only root can read.
fn runtime_directory(container: &str) -> PathBuf {
    Path::new("/run").join(CONTAINERS).join(container)
}

/// crun without control groups of its own: the container stays in that of the unit. It does not get `NOTIFY_SOCKET`, which it
/// would pass to the container.
fn crun(node: &NodeImages, directory: &Path) -> Command {
    let mut command = Command::new(&node.crun);
    command.env_clear().current_dir(directory).arg("--cgroup-manager=disabled").arg("--root").arg(directory.join("state"));
    command
}
