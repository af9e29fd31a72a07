//! `droverd volume`: the program of the units that prepare and delete the volumes of apps and jobs. Only the agent starts them
//! (`drover_agent::prepare::volumes`).

pub(crate) mod host_name;
mod leftovers;
pub(crate) mod owners;
pub(crate) mod quota;
pub(crate) mod view;

use anyhow::{Context, bail, ensure};
use drover_agent::{CopiedFiles, STARTED_SUFFIX, VOLUME_SUFFIXES, VolumeFiles, VolumeOrder, VolumeUser};
use drover_core::node::unit::{PlannedVolume, VolumeRecord};
use drover_files::Durability;
use nix::mount::{MntFlags, umount2};
use owners::Owner;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

/// Options on the command line.
#[derive(Debug, Clone, clap::Args)]
pub struct Options {
    /// What to do, as JSON.
    order: String,
}

/// Executes the order. The last line of a failure is its reason, which the agent reports.
pub fn main(Options { order }: Options) -> ExitCode {
    let result = match serde_json::from_str(&order) {
        _ if order == view::NAMESPACE_ORDER => view::hold_namespace(),
        Ok(VolumeOrder::Make(volumes)) => volumes
            .iter()
            .try_for_each(|one| make(one).with_context(|| format!("the volume {} cannot be made", one.record.volume))),
        Ok(VolumeOrder::Prepare { volumes, user, views, sandbox, disk_limit }) => {
            prepare(&volumes, &user, &views, &sandbox, disk_limit)
        }
        Ok(VolumeOrder::Scratch { directories, disk_limit }) => {
            let create = |directory: &PathBuf| create_scratch(directory, disk_limit);
            directories.iter().try_for_each(create).context("its scratch directories cannot be made")
        }
        Ok(VolumeOrder::KeepNames(started)) => {
            host_name::keep(&started);
            Ok(())
        }
        Ok(VolumeOrder::RecordFiles { directory, copied }) => {
            VolumeFiles::of(&directory).and_then(|volume| record_files(&volume, &copied)).context("it cannot write the record")
        }
        Ok(VolumeOrder::Release(all)) => all.iter().map(|views| release(views)).fold(Ok(()), Result::and),
        Ok(VolumeOrder::Delete { directory, rm }) => delete(&directory, &rm),
        Err(error) => Err(error).context("the order is of another release of drover"),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

/// It also syncs a directory that exists, because an attempt that was killed may have made it.
fn make(volume: &PlannedVolume) -> anyhow::Result<()> {
    create(volume)?;
    Ok(Path::new(&volume.directory).ancestors().take(3).try_for_each(|path| File::open(path)?.sync_all())?)
}

fn prepare(
    volumes: &[PlannedVolume],
    user: &VolumeUser,
    views: &Path,
    sandbox: &Path,
    disk_limit: Option<u64>,
) -> anyhow::Result<()> {
    let owner = match user {
        VolumeUser::Dynamic(id) => Some(Owner { uid: *id, gid: *id, ids: None }),
        VolumeUser::Named(name) => Some(Owner::of_account(name)?),
        VolumeUser::OfImage | VolumeUser::OfAgent => None,
    };
    if disk_limit.is_some() {
        create_sandbox(sandbox).and_then(|()| quota::limit(&[sandbox], disk_limit)).context("its disk cannot be limited")?;
    }
    let prepare_one = |volume: &PlannedVolume| {
        let directory = Path::new(&volume.directory);
        let _turn = take_turn(volume)?;
        create(volume)?;
        if volume.is_own {
            quota::limit(&[directory], volume.record.size_bytes).context("cannot set its quota")?;
        }
        match &owner {
            Some(owner) if volume.is_own && !volume.is_shared => {
                owners::give(directory, owner).context("cannot change the owner of its files")?
            }
            Some(guest) => {
                if volume.is_shared && owners::is_unclaimed(directory)? {
                    owners::give(directory, guest).context("cannot change the owner of its files")?;
                }
                let target = views.join(volume.record.id.as_str());
                // An earlier attempt may have mounted it.
                umount2(&target, MntFlags::MNT_DETACH).ok();
                fs::create_dir_all(&target)?;
                view::mount(directory, directory, &target, guest, volume.is_read_only)?;
            }
            None if *user == VolumeUser::OfAgent && !sandbox.join(&volume.path).is_symlink() => {
                create_sandbox(sandbox)?;
                symlink(directory, sandbox.join(&volume.path))?;
            }
            None => {}
        }
        anyhow::Ok(())
    };
    volumes
        .iter()
        .try_for_each(|one| prepare_one(one).with_context(|| format!("the volume {} cannot be used", one.record.volume)))
}

/// The tasks of a shared volume prepare it one after the other. They cannot reach the locked file, so none can delay another's start.
pub(crate) fn take_turn(volume: &PlannedVolume) -> io::Result<Option<File>> {
    let open = || File::options().create(true).append(true).open(beside(Path::new(&volume.directory), STARTED_SUFFIX));
    // Without that file the disk is full or missing, which the next steps report if it matters.
    let Some(Ok(file)) = volume.is_shared.then(open) else { return Ok(None) };
    file.lock().map(|()| Some(file))
}

/// Makes the directory of a new volume, and the record of any. It syncs no name.
fn create(volume: &PlannedVolume) -> anyhow::Result<()> {
    let directory = Path::new(&volume.directory);
    let parent = directory.parent().context("it has no parent")?;
    let is_missing = match directory.symlink_metadata() {
        Ok(found) if found.is_dir() => false,
        Ok(_) => bail!("{} is not a directory", directory.display()),
        Err(error) if error.kind() == ErrorKind::NotFound => true,
        Err(error) => return Err(error).with_context(|| format!("cannot read {}", directory.display())),
    };
    ensure!(
        !is_missing || volume.is_new,
        "its directory {} is missing on the node. Mount its disk, look for a copy in `drover volumes list`, or use `drover backups \
         restore` or `drover volumes import --replace`",
        directory.display()
    );
    if is_missing {
        DirBuilder::new().recursive(true).mode(0o700).create(parent)?;
        DirBuilder::new().recursive(true).mode(0o755).create(directory)?;
    }
    // It may be a file system that an operator has mounted.
    fs::set_permissions(parent, std::os::unix::fs::PermissionsExt::from_mode(0o700))?;
    let old = fs::read(beside(directory, ".json")).ok().and_then(|old| serde_json::from_slice::<VolumeRecord>(&old).ok());
    let was_copy = old.as_ref().is_some_and(|old| old.standby.is_some() || old.is_kept);
    if was_copy {
        // Even on a full disk: restored masters must not take what the task writes for an old copy.
        fs::remove_file(beside(directory, ".json"))?;
        fs::File::open(parent)?.sync_all()?;
    }
    let is_current = !was_copy && old.as_ref().is_some_and(|old| *old == volume.record || !volume.is_own);
    let old = old.filter(|_| !is_current);
    for path in old.iter().flat_map(|old| &old.files).filter(|path| !volume.record.files.contains(path)) {
        if let Err(error) = leftovers::remove(directory, Path::new(path)) {
            eprintln!("cannot clean up the former file {path} in {}, ignoring: {error}", volume.record.volume);
        }
    }
    if !is_current {
        write_record(directory, &volume.record);
    }
    Ok(())
}

/// Ignores an error: on a full disk a task must still start, because it may be the one to make room.
pub(crate) fn write_record(directory: &Path, record: &VolumeRecord) {
    let (path, draft) = (beside(directory, ".json"), beside(directory, ".draft"));
    let content = serde_json::to_string_pretty(record).expect("it is plain data") + "\n";
    if let Err(error) = drover_files::replace(&path, &draft, 0o666, Durability::Content, content.as_bytes()) {
        eprintln!("cannot write {}, ignoring: {error}", path.display());
    }
}

/// Replaces the record of the files that were copied into a volume.
pub(crate) fn record_files(volume: &VolumeFiles, copied: &CopiedFiles) -> io::Result<()> {
    let content = serde_json::to_vec(copied).expect("it is plain data");
    drover_files::replace(&volume.record, &beside(&volume.record, "-draft"), 0o600, Durability::Content, &content)
}

/// Makes a task's directory with the modes that systemd would use. systemd then gives it to the task's user.
fn create_sandbox(sandbox: &Path) -> io::Result<()> {
    let private = sandbox.ancestors().nth(2).filter(|path| path.ends_with("private"));
    let directories = [(private, 0o700), (sandbox.parent(), 0o755), (Some(sandbox), 0o750)];
    let mut directories = directories.into_iter().filter_map(|(path, mode)| Some((path?, mode)));
    directories.try_for_each(|(path, mode)| DirBuilder::new().recursive(true).mode(mode).create(path))
}

/// The directory above it has the link that systemd makes for the directory of a dynamic user, so that systemd removes it in the same way.
fn create_scratch(directory: &Path, disk_limit: Option<u64>) -> io::Result<()> {
    let holder = directory.parent().unwrap_or(directory);
    if !holder.exists() {
        create_sandbox(holder)?;
        if disk_limit.is_some() {
            quota::limit(&[holder], disk_limit)?;
        }
    }
    if let Ok(relative) = holder.strip_prefix("/var/lib/private") {
        let link = Path::new("/var/lib").join(relative);
        DirBuilder::new().recursive(true).mode(0o755).create(link.parent().unwrap_or(&link))?;
        // Another task of a group may have been faster.
        symlink(Path::new("../private").join(relative), &link).or_else(|error| link.is_symlink().then_some(()).ok_or(error))?;
    }
    fs::create_dir_all(directory)?;
    fs::set_permissions(directory, std::os::unix::fs::PermissionsExt::from_mode(0o777))
}

/// It only removes empty directories, so nothing of a volume that is still mounted.
fn release(views: &Path) -> anyhow::Result<()> {
    for view in views.read_dir()? {
        let view = view?.path();
        // After a reboot nothing is mounted.
        umount2(&view, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW).ok();
        fs::remove_dir(&view).with_context(|| format!("cannot remove {}", view.display()))?;
    }
    Ok(fs::remove_dir(views)?)
}

fn delete(directory: &Path, rm: &Path) -> anyhow::Result<()> {
    let sync = || drover_files::sync_parent(directory);
    // Unlike `remove_dir_all`, rm(1) can remove a tree of any depth, and the task has chosen the depth.
    let remove = |suffixes: &[&str]| {
        let paths = suffixes.iter().map(|suffix| beside(directory, suffix));
        let status =
            Command::new(rm).args(["-rf", "--one-file-system", "--"]).args(paths).status().context("cannot start rm")?;
        ensure!(status.success(), "it cannot remove everything of {}", directory.display());
        Ok(())
    };
    if directory.symlink_metadata().is_ok() {
        // A part of a volume must not have the name of the whole.
        remove(&[".deleted"])?;
        fs::rename(directory, beside(directory, ".deleted"))
            .with_context(|| format!("it cannot rename {}", directory.display()))?;
        sync()?;
    }
    remove(&VOLUME_SUFFIXES)?;
    Ok(sync()?)
}

/// The path of a file that belongs to the volume in `directory`.
pub(crate) fn beside(directory: &Path, suffix: &str) -> PathBuf {
    format!("{}{suffix}", directory.display()).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::ids::VolumeId;

    fn volume(node: &Path, id: &str, is_new: bool) -> PlannedVolume {
        let record = VolumeRecord {
            id: VolumeId::new(id),
            volume: "/db:data:0".into(),
            group: "/".into(),
            size_bytes: None,
            files: Vec::new(),
            standby: None,
            is_kept: false,
        };
        let directory = node.join("volumes").join(id).to_str().unwrap().to_owned();
        PlannedVolume {
            record,
            directory,
            path: "data".into(),
            is_own: true,
            is_read_only: false,
            is_new,
            is_shared: false,
            sub_path: None,
            omits_image: false,
        }
    }

    #[test]
    fn only_a_new_volume_is_made() {
        let node = tempfile::tempdir().unwrap();
        let error = create(&volume(node.path(), "a", false)).unwrap_err();
        assert!(error.to_string().contains("is missing on the node") && !node.path().join("volumes").exists(), "{error}");
        create(&volume(node.path(), "a", true)).unwrap();
        fs::write(node.path().join("volumes/a/row"), "1").unwrap();
        [true, false].into_iter().try_for_each(|is_new| create(&volume(node.path(), "a", is_new))).unwrap();
        assert!(node.path().join("volumes/a/row").exists());
        assert!(fs::read_to_string(node.path().join("volumes/a.json")).unwrap().contains("/db:data:0"));
    }

    #[test]
    fn a_kept_copy_loses_its_mark_also_with_a_task_of_another_owner() {
        let node = tempfile::tempdir().unwrap();
        let (planned, directory) = (volume(node.path(), "a", true), node.path().join("volumes/a"));
        create(&planned).unwrap();
        write_record(&directory, &VolumeRecord { is_kept: true, ..planned.record.clone() });
        create(&PlannedVolume { is_own: false, ..planned }).unwrap();
        assert!(!fs::read_to_string(node.path().join("volumes/a.json")).unwrap().contains("isKept"));
    }

    #[test]
    fn a_file_that_is_removed_from_the_definition_leaves_the_volume_as_it_was() {
        let node = tempfile::tempdir().unwrap();
        let (at, mut planned) = (|name: &str| node.path().join("volumes/a").join(name), volume(node.path(), "a", true));
        planned.record.files = ["kept", "link", "d/covered", "point", "empty", "own", "out/link"].map(String::from).into();
        create(&planned).unwrap();
        fs::create_dir(at("d")).and_then(|()| symlink(node.path(), at("out"))).unwrap();
        for name in ["kept", "link", "d/covered", "out/link"] {
            symlink(format!("/run/drover-files/linked/data/{name}"), at(name)).unwrap();
        }
        symlink("elsewhere", at("own")).unwrap();
        for (name, text) in [("d/covered.replaced", "upload"), ("point", ""), ("empty", "")] {
            fs::write(at(name), text).unwrap();
        }
        fs::set_permissions(at("point"), std::os::unix::fs::PermissionsExt::from_mode(0o700)).unwrap();
        planned.record.files.truncate(1);
        create(&planned).unwrap();
        let names = ["kept", "link", "d/covered.replaced", "point", "empty", "own", "out/link"];
        let left: Vec<&str> = names.into_iter().filter(|name| at(name).symlink_metadata().is_ok()).collect();
        assert_eq!(left, ["kept", "empty", "own", "out/link"]);
        assert_eq!(fs::read_to_string(at("d/covered")).unwrap(), "upload");
    }

    #[test]
    fn a_deletion_removes_one_volume_and_follows_no_link() {
        let node = tempfile::tempdir().unwrap();
        let at = |name: &str| node.path().join("volumes").join(name);
        ["a", "a--1"].into_iter().try_for_each(|id| create(&volume(node.path(), id, true))).unwrap();
        ["a.partial/data", "a.deleted/rest", "a--1/kept"]
            .into_iter()
            .try_for_each(|name| fs::create_dir_all(at(name)))
            .unwrap();
        symlink(at("a--1"), at("a/link")).unwrap();
        for _ in 0..2 {
            delete(&at("a"), Path::new("rm")).unwrap();
            let mut left: Vec<_> = at("").read_dir().unwrap().map(|entry| entry.unwrap().file_name()).collect();
            left.sort();
            assert_eq!(left, ["a--1", "a--1.json"]);
            assert!(at("a--1/kept").exists());
        }
    }
}
