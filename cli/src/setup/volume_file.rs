//! `drover node volume-file` and `--volume-file`: put the volumes of this machine on an XFS in a file, which has reflinks.
//!
//! ```text
//! allocate and format a draft ─▶ stop what uses the volumes ─▶ copy them ─▶ commit ─▶ name and mount the file ─▶ remove the originals
//! ```
//! Every run first completes or reverts what an interruption has left. `droverd-volumes.service` does only that, before each start of the
//! agent. All runs take one lock, so the agent waits for a copy in progress.

mod files;
mod mounts;
pub(crate) mod size;
mod users;

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::setup::defaults::DATA_DIR;
use crate::setup::machine::MachineArgs;
use crate::setup::service::{is_nixos, systemctl};
use crate::text;
use crate::warning::warn;
use drover_api::VIEWS;
use drover_files::reflinks::has_reflinks;
use drover_files::space::Space;
use drover_files::volume_file::Layout;
use mounts::Place;
use size::Size;
use std::fs::{self, File, TryLockError};
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use users::{AGENT, Stop};

/// The unit that mounts the file.
const UNIT: &str = "droverd-volumes.service";

/// Only root can open it, so no other user can make the agent wait.
const LOCK: &str = "/run/droverd-volumes.lock";

/// Arguments of `drover node volume-file`.
#[derive(Debug, clap::Args)]
pub(crate) struct VolumeFileArgs {
    /// The size of the file, from 320M to 15T. Without it, an existing file is only mounted
    size: Option<Size>,
    /// Neither stop nor start the agent and its tasks; fail if that is needed
    #[arg(long)]
    no_start: bool,
    /// Do not ask before the tasks are stopped
    #[arg(short, long, conflicts_with = "no_start")]
    yes: bool,
}

/// What it takes to have reflinks with a file of some size.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    /// The file system of the volumes has them.
    Keep,
    /// A new file gets the volumes, which use so many bytes.
    Make(u64),
    /// The file exists, and may have that size already.
    Grow,
}

/// `drover node volume-file`.
pub(crate) async fn run(context: &CommandContext, args: &VolumeFileArgs) -> Result<Exit, Failure> {
    let layout = layout()?;
    if let Some(size) = args.size {
        let mut allowed = if args.no_start { Stop::Nothing } else { Stop::Agent };
        let (step, needed) = plan(&layout, size).await?;
        if let (Step::Make(used), Stop::Tasks, false) = (step, needed, args.no_start) {
            let what =
                format!("This stops all tasks of this node while its volumes are copied, which have {}", text::size(used));
            context.confirm(&what, args.yes)?;
            allowed = Stop::Tasks;
        }
        provide(context, &layout, size, allowed).await?;
    } else {
        let _lock = lock(context)?;
        match recover(context, &layout).await.map_err(|error| failure(&layout, &error))? {
            Place::Mounted(_) => report(context, &layout)?,
            _ => context.screen.notice("this node has no volume file; to make one, give the command a size"),
        }
    }
    if !args.no_start && users::has_systemd() {
        systemctl(&["start", AGENT]).await.map_err(|error| {
            Failure::new(Exit::Failed, format!("{AGENT} does not start")).because(error).remedy("drover doctor")
        })?;
    }
    Ok(Exit::Ok)
}

/// Checks `--volume-file` of a command that adds this machine to a cluster. Changes nothing.
pub(crate) async fn check(machine: &MachineArgs, size: Option<Size>) -> Result<(), Failure> {
    let Some(size) = size else { return Ok(()) };
    if machine.data_dir != Path::new(DATA_DIR) {
        return Err(Failure::new(Exit::Usage, format!("--volume-file needs {UNIT}, which is only for the default --data-dir"))
            .remedy("leave out --volume-file, and keep your data directory on XFS or Btrfs"));
    }
    check_stop(plan(&layout()?, size).await?.1, allowed_for(machine), size)
}

/// Carries out that option, before the agent is started.
pub(crate) async fn configure(context: &CommandContext, machine: &MachineArgs, size: Option<Size>) -> Result<(), Failure> {
    let Some(size) = size else { return Ok(()) };
    provide(context, &layout()?, size, allowed_for(machine)).await
}

fn allowed_for(machine: &MachineArgs) -> Stop {
    if machine.no_start { Stop::Nothing } else { Stop::Agent }
}

fn layout() -> Result<Layout, Failure> {
    if !nix::unistd::geteuid().is_root() {
        return Err(Failure::new(Exit::NotPermitted, "only root can mount a volume file")
            .remedy("run the command again as root (sudo)"));
    }
    // The kernel names mounts by their real paths.
    let data_dir = fs::canonicalize(DATA_DIR).map_err(|error| {
        let failure = Failure::new(Exit::Failed, format!("{DATA_DIR} cannot be read")).caused_by(&error);
        failure.remedy("systemd-tmpfiles --create   # after drover's units are installed")
    })?;
    Ok(Layout::of(&data_dir))
}

/// Finds the step and what it has to stop, or all reasons against it. Changes nothing.
async fn plan(layout: &Layout, size: Size) -> Result<(Step, Stop), Failure> {
    let failed = |error: io::Error| failure(layout, &error);
    let (step, mut because) = examine(layout, size).map_err(failed)?;
    if step != Step::Keep && ["mkfs.xfs", "xfs_growfs"].into_iter().any(|name| mounts::find(name).is_none()) {
        let remedy = if is_nixos() { "set services.drover.agent.volumeFile" } else { "apt install xfsprogs" };
        because.push(format!("the programs for XFS are missing: {remedy}"));
    }
    let is_new = matches!(step, Step::Make(_));
    if is_new && users::has_systemd() {
        if !Path::new("/dev/loop-control").exists() {
            because.push(
                "this machine has no loop devices: run `modprobe loop`; a container needs its volumes on XFS or Btrfs"
                    .to_owned(),
            );
        }
        let load =
            systemctl(&["show", "--property=LoadState", "--value", UNIT]).await.map_err(io::Error::other).map_err(failed)?;
        because.extend(
            (load != "loaded").then(|| format!("{UNIT}, which mounts the file at a boot, is {load}: install drover's units")),
        );
    }
    if !because.is_empty() {
        let error = format!("this machine cannot have a volume file of {size}, and nothing was changed");
        return Err(Failure { because, ..Failure::new(Exit::Failed, error) });
    }
    Ok((step, if is_new { users::needed(layout).await.map_err(failed)? } else { Stop::Nothing }))
}

/// The step, and what the disk has against it.
fn examine(layout: &Layout, size: Size) -> io::Result<(Step, Vec<String>)> {
    let (volumes, disk) = (layout.volumes.display(), Space::of(&layout.data_dir)?);
    let (length, allocated) =
        files::length_and_allocated(if layout.file.try_exists()? { &layout.file } else { &layout.draft })?;
    let mut because = Vec::from_iter(size.exceeds(disk, allocated));
    let step = match Place::of(layout)? {
        Place::Mounted(_) | Place::Unmounted => {
            because.extend((length > size.bytes()).then(|| format!("the file has {}M, and XFS cannot shrink", length >> 20)));
            Step::Grow
        }
        _ if has_reflinks(&layout.volumes)? => return Ok((Step::Keep, Vec::new())),
        Place::Elsewhere => {
            let why = format!(
                "{volumes} is a mount or a link that the file would hide: give that disk XFS, or mount it at {DATA_DIR}"
            );
            return Ok((Step::Keep, vec![why]));
        }
        Place::Directory => {
            let foreign =
                mounts::below(&layout.volumes)?.into_iter().filter(|point| !point.starts_with(layout.volumes.join(VIEWS)));
            because.extend(foreign.map(|point| format!("the file would hide the mount at {}: unmount it", point.display())));
            let used = files::used_bytes(&layout.volumes);
            because.extend(size.cannot_hold(used));
            Step::Make(used)
        }
    };
    Ok((step, because))
}

fn check_stop(needed: Stop, allowed: Stop, size: Size) -> Result<(), Failure> {
    if needed <= allowed {
        return Ok(());
    }
    let users = if needed == Stop::Tasks { "the tasks of this node" } else { "its agent" };
    Err(Failure::new(Exit::Failed, "the volumes were not moved into a file, and nothing was changed")
        .because(format!("that needs a stop of {users}"))
        .remedy(format!("drover node volume-file {size}   # on this node")))
}

/// Gives the volumes reflinks, and a file of this size if they need one. After a success, the caller starts the agent.
async fn provide(context: &CommandContext, layout: &Layout, size: Size, allowed: Stop) -> Result<(), Failure> {
    let failed = |error: io::Error| failure(layout, &error);
    let lock = lock(context)?;
    recover(context, layout).await.map_err(failed)?;
    let (step, needed) = plan(layout, size).await?;
    check_stop(needed, allowed, size)?;
    let changed = match step {
        Step::Keep => {
            context.screen.notice(&format!("{} has reflinks already, so it needs no file", layout.volumes.display()));
            return Ok(());
        }
        Step::Make(used) => make(context, layout, size, used, allowed).await,
        Step::Grow => grow(layout, size).await,
    };
    let result = changed.and(recover(context, layout).await);
    drop(lock);
    // An agent that runs offers the new size after a restart. One that was stopped returns after a failure too.
    let verb = if result.is_err() && needed > Stop::Nothing { "start" } else { "try-restart" };
    if allowed > Stop::Nothing
        && users::has_systemd()
        && let Err(error) = systemctl(&[verb, AGENT]).await
    {
        warn(&context.screen, &[error]);
    }
    result.map_err(failed)?;
    report(context, layout)
}

/// Goes as far as the commit.
async fn make(context: &CommandContext, layout: &Layout, size: Size, used: u64, allowed: Stop) -> io::Result<()> {
    let (draft, target) = (layout.draft.as_path(), layout.draft_mount.as_path());
    files::allocate(draft, size.bytes())?;
    // Without -K it would give the blocks back. With these sectors, the loop device can bypass the cache on every disk.
    mounts::run("mkfs.xfs", &["-q", "-K", "-m", "reflink=1", "-s", "size=4096"], &[draft]).await?;
    files::allocate(draft, size.bytes())?;
    files::make_directory(target)?;
    mounts::mount(draft, target).await?;
    users::stop(layout, allowed).await?;
    files::make_directory(&layout.volumes)?;
    mounts::unmount_below(&layout.volumes.join(VIEWS)).await?;
    if files::has_volumes(&layout.volumes)? {
        context
            .screen
            .notice(&format!("copying the volumes, {}; if this is interrupted, run the command again", text::size(used)));
    }
    // `--archive` alone ignores that an extended attribute is lost. The top directory gets its mode in this way too.
    mounts::run("cp", &["--archive", "--preserve=xattr"], &[layout.volumes.join(".").as_path(), target]).await?;
    mounts::run("sync", &["--file-system"], &[target]).await?;
    mounts::unmount_below(target).await?;
    fs::remove_dir(target)?;
    files::commit(layout)
}

/// Each step changes nothing if it has been done before.
async fn grow(layout: &Layout, size: Size) -> io::Result<()> {
    let Place::Mounted(device) = Place::of(layout)? else { return Err(io::Error::other("the file was unmounted meanwhile")) };
    files::allocate(&layout.file, size.bytes())?;
    mounts::run("losetup", &["--set-capacity", &format!("/dev/{device}")], &[]).await?;
    mounts::run("xfs_growfs", &["-d"], &[layout.volumes.as_path()]).await
}

/// Mounts a file that was committed, and removes a draft that was not. Returns where the volumes are then.
async fn recover(context: &CommandContext, layout: &Layout) -> io::Result<Place> {
    if Place::of(layout)? == Place::Unmounted {
        files::prepare_mount(layout)?;
        mounts::mount_with_large_sectors(&layout.file, &layout.volumes).await?;
    }
    let place = Place::of(layout)?;
    match &place {
        Place::Mounted(device) => warn(&context.screen, &maintain(layout, device).await),
        Place::Unmounted => return Err(io::Error::other("the file is not mounted, although `mount` has succeeded")),
        Place::Directory | Place::Elsewhere => {
            mounts::unmount_below(&layout.draft_mount).await?;
            files::discard_draft(layout)?;
        }
    }
    Ok(place)
}

/// Does what a mounted file needs besides. The volumes work without that, so it only returns warnings.
async fn maintain(layout: &Layout, device: &str) -> Vec<String> {
    let removed = mounts::run("rm", &["--recursive", "--force", "--one-file-system"], &[layout.replaced.as_path()]).await;
    let direct = mounts::run("losetup", &["--direct-io=on", &format!("/dev/{device}")], &[]).await;
    let results = [
        (removed, "the former directory of the volumes still uses disk space"),
        (direct, "the kernel caches the volumes twice"),
        (fs::write(format!("/sys/block/{device}/queue/discard_max_bytes"), "0"), "fstrim can take blocks from the file"),
        (files::allocate(&layout.file, 0), "the file lacks some of its blocks, so writes to volumes fail if its disk fills up"),
    ];
    results.into_iter().filter_map(|(result, effect)| result.err().map(|error| format!("{effect}: {error}"))).collect()
}

fn lock(context: &CommandContext) -> Result<File, Failure> {
    let take = || -> io::Result<File> {
        let file = File::options().append(true).create(true).mode(0o600).open(LOCK)?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                context.screen.notice("waiting for another command that changes the volume file");
                file.lock()?;
            }
            Err(TryLockError::Error(error)) => return Err(error),
        }
        Ok(file)
    };
    take().map_err(|error| Failure::new(Exit::Failed, format!("{LOCK} cannot be locked")).caused_by(&error))
}

fn report(context: &CommandContext, layout: &Layout) -> Result<(), Failure> {
    let (length, _) = files::length_and_allocated(&layout.file).map_err(|error| failure(layout, &error))?;
    context.screen.notice(&format!("the volumes have reflinks, in {} of {}", layout.file.display(), text::size(length)));
    Ok(())
}

fn failure(layout: &Layout, error: &io::Error) -> Failure {
    Failure::new(Exit::Failed, format!("the volume file {} was not set up", layout.file.display()))
        .caused_by(error)
        .remedy("correct that, and run the same command again")
}
