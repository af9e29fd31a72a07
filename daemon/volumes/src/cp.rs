//! Both ends of `drover cp`: a file or a directory as a tar archive, without owners and times, as `cp -r` copies it.
//!
//! The first member is the source, and each further one follows its directory. The receiver keeps these directories open and uses only
//! the last name of a path, so no archive can make it write elsewhere. It does without `openat2`, which the sandbox of a task forbids.

use std::ffi::OsStr;
use std::fs::{File, Metadata};
use std::io::{BufReader, BufWriter, Read, Write};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{self, AtFlags, CWD, FileType, Mode, OFlags, RawMode};
use rustix::io::Errno;
use tar::{Builder, EntryType, Header};

use crate::entry::DEPTH_MAX;
use crate::error::{Context, Error, Result, shown};
use crate::members::{Content, Member, Members, RECORD_BYTES};

const PIECE_BYTES: usize = 128 << 10;

/// Opens a directory, where possible without the right to list it.
const ONLY_SEARCH: OFlags = cfg_select! {
    target_os = "linux" => OFlags::PATH,
    _ => OFlags::RDONLY,
};

/// Writes `source` as an archive. If it is a symbolic link, that is followed. Below it links stay links, and sockets, FIFOs and devices
/// are left out.
///
/// # Errors
/// Something cannot be read. The archive then lacks its end.
pub fn pack(source: &Path, archive: &mut (dyn Write + Send)) -> Result<()> {
    let status = source.metadata().cannot("read", bytes(source))?;
    if !status.is_file() && !status.is_dir() {
        return Err(Error::Failed(format!("{} is neither a file nor a directory", shown(bytes(source)))));
    }
    let mut output = BufWriter::with_capacity(PIECE_BYTES, archive as &mut dyn Write);
    add(&mut output, source, name_of(source), &status)?;
    output.write_all(&[0; 2 * RECORD_BYTES]).and_then(|()| output.flush()).of_stream()
}

/// Unpacks an archive of [`pack`]: into `destination` under the name that the archive has if that is a directory, otherwise as
/// `destination`.
///
/// # Errors
/// The archive is not whole or not one of `pack`, or something cannot be written. What was written until then stays.
pub fn unpack(destination: &Path, archive: &mut dyn Read) -> Result<()> {
    receive(None, destination, archive)
}

/// As [`unpack`], for a sender that may not choose the name: it is that of `source`.
///
/// # Errors
/// Those of `unpack`.
pub fn unpack_copy_of(source: &Path, destination: &Path, archive: &mut dyn Read) -> Result<()> {
    receive(Some(name_of(source)), destination, archive)
}

/// The name of a copy. `.` copies the contents of a directory.
fn name_of(source: &Path) -> &Path {
    match bytes(source).rsplit(|byte| *byte == b'/').find(|name| !name.is_empty()) {
        None | Some(b"..") => Path::new("."),
        Some(name) => Path::new(OsStr::from_bytes(name)),
    }
}

fn bytes(path: &Path) -> &[u8] {
    path.as_os_str().as_bytes()
}

fn add(output: &mut dyn Write, path: &Path, name: &Path, status: &Metadata) -> Result<()> {
    let mut header = Header::new_gnu();
    header.set_mode(status.mode() & 0o777);
    header.set_uid(0);
    header.set_gid(0);
    header.set_size(0);
    // A builder ends the archive when it is dropped. This one has no memory of its own.
    let mut builder = std::mem::ManuallyDrop::new(Builder::new(&mut *output));
    if status.is_symlink() {
        header.set_entry_type(EntryType::Symlink);
        let target = path.read_link().cannot("read", bytes(path))?;
        builder.append_link(&mut header, name, target).cannot("send", bytes(path))?;
    } else if status.is_file() {
        header.set_entry_type(EntryType::Regular);
        header.set_size(status.len());
        let mut file = BufReader::with_capacity(PIECE_BYTES, File::open(path).cannot("open", bytes(path))?).take(status.len());
        builder.append_data(&mut header, name, &mut file).cannot("send", bytes(path))?;
        if file.limit() > 0 {
            return Err(Error::Interrupted(format!("{} became shorter while it was read", shown(bytes(path)))));
        }
    } else if status.is_dir() {
        if name.components().count() > DEPTH_MAX {
            return Err(Error::Failed(format!("{} has more than {DEPTH_MAX} levels", shown(bytes(path)))));
        }
        header.set_entry_type(EntryType::Directory);
        builder.append_data(&mut header, name, std::io::empty()).cannot("send", bytes(path))?;
        for entry in path.read_dir().cannot("list", bytes(path))? {
            let entry = entry.cannot("list", bytes(path))?;
            let path = entry.path();
            add(output, &path, &name.join(entry.file_name()), &entry.metadata().cannot("read", bytes(&path))?)?;
        }
    }
    Ok(())
}

fn receive(name: Option<&Path>, destination: &Path, archive: &mut dyn Read) -> Result<()> {
    let mut input = BufReader::with_capacity(PIECE_BYTES, archive);
    let mut members = Members::new(&mut input);
    let unexpected = |path: &[u8]| Error::Failed(format!("{} is not part of what is copied", shown(path)));
    let first = members.next()?.ok_or_else(|| Error::Failed("the archive has no members".to_owned()))?;
    let root = names_in(&first.path);
    if root.len() > 1 || root.contains(&b"..".to_vec()) || matches!(first.content, Content::SymbolicLink(_)) {
        return Err(unexpected(&first.path));
    }
    let name = name.unwrap_or_else(|| Path::new(root.first().map_or(OsStr::new("."), |name| OsStr::from_bytes(name))));
    // Only the destination itself may be a symbolic link.
    let (target, links) = match destination.is_dir() {
        true => (destination.join(name), OFlags::NOFOLLOW),
        false if bytes(destination).ends_with(b"/") && !matches!(first.content, Content::Directory) => {
            return Err(Error::Failed(format!("there is no directory {}", shown(bytes(destination)))));
        }
        false => (destination.to_owned(), OFlags::empty()),
    };
    let mut open: Vec<(Vec<Vec<u8>>, PathBuf, OwnedFd)> = Vec::new();
    open.extend(create(CWD, bytes(&target), links, bytes(&target), first, &mut members)?.map(|made| (root, target, made)));
    while let Some(member) = members.next()? {
        let names = names_in(&member.path);
        let (name, parents) = names.split_last().ok_or_else(|| unexpected(&member.path))?;
        while open.pop_if(|(names, ..)| names != parents).is_some() {}
        let (_, parent_path, parent) =
            open.last().filter(|_| name != b".." && open.len() <= DEPTH_MAX).ok_or_else(|| unexpected(&member.path))?;
        let path = parent_path.join(OsStr::from_bytes(name));
        let made = create(parent.as_fd(), name, OFlags::NOFOLLOW, bytes(&path), member, &mut members)?;
        open.extend(made.map(|made| (names, path, made)));
    }
    Ok(())
}

fn names_in(path: &[u8]) -> Vec<Vec<u8>> {
    path.split(|byte| *byte == b'/').filter(|name| !matches!(*name, b"" | b".")).map(<[u8]>::to_vec).collect()
}

/// Writes a member as `name` in `parent`, and returns it if it is a directory. `path` is for errors.
fn create(
    parent: BorrowedFd,
    name: &[u8],
    links: OFlags,
    path: &[u8],
    Member { attributes, content, .. }: Member,
    members: &mut Members,
) -> Result<Option<OwnedFd>> {
    let mode = Mode::from_raw_mode((attributes.mode & 0o777) as RawMode);
    let kind = fs::statat(parent, name, AtFlags::SYMLINK_NOFOLLOW).ok().map(|it| FileType::from_raw_mode(it.st_mode));
    let is_replaced = kind == Some(FileType::Symlink) || (kind.is_some() && matches!(content, Content::SymbolicLink(_)));
    if is_replaced && links == OFlags::NOFOLLOW {
        // It may lead to a volume, or to a larger disk.
        let is_directory =
            fs::statat(parent, name, AtFlags::empty()).is_ok_and(|it| FileType::from_raw_mode(it.st_mode).is_dir());
        if is_directory && !matches!(content, Content::SymbolicLink(_)) {
            return Err(Error::Failed(format!("{} is a link to a directory: name it as the destination", shown(path))));
        }
        fs::unlinkat(parent, name, AtFlags::empty()).cannot("replace", path)?;
    }
    let open = |flags| fs::openat(parent, name, flags | links | OFlags::CLOEXEC, mode);
    match content {
        Content::Directory => {
            match fs::mkdirat(parent, name, mode | Mode::RWXU) {
                Err(Errno::EXIST) => {}
                result => result.cannot("create", path)?,
            }
            return open(ONLY_SEARCH | OFlags::DIRECTORY).map(Some).cannot("open the directory", path);
        }
        Content::File { size, extents } if extents.iter().map(|(_, length)| length).sum::<u64>() == size => {
            let mut file = File::from(open(OFlags::WRONLY | OFlags::CREATE | OFlags::TRUNC).cannot("create", path)?);
            let mut buffer = vec![0; size.min(PIECE_BYTES as u64) as usize];
            for offset in (0..size).step_by(PIECE_BYTES) {
                let piece = &mut buffer[..(size - offset).min(PIECE_BYTES as u64) as usize];
                members.read(piece)?;
                file.write_all(piece).cannot("write", path)?;
            }
        }
        Content::SymbolicLink(target) => fs::symlinkat(target, parent, name).cannot("create", path)?,
        _ => return Err(Error::Failed(format!("{} is not a plain file, a directory or a symbolic link", shown(path)))),
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{PermissionsExt, symlink};

    fn copy(source: &Path, destination: &Path) -> Result<()> {
        let mut archive = Vec::new();
        pack(source, &mut archive)?;
        unpack(destination, &mut &archive[..])
    }

    #[test]
    fn a_copy_goes_into_a_directory_or_gets_the_name_of_its_destination() {
        let directory = tempfile::tempdir().unwrap();
        let at = |path: &str| directory.path().join(path);
        let (long, content) = (format!("in/{}/run", "x".repeat(200)), vec![7; 3 * PIECE_BYTES + 1]);
        let file = at(&format!("tree/{long}"));
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(&file, &content).unwrap();
        std::fs::set_permissions(&file, PermissionsExt::from_mode(0o4700)).unwrap();
        std::fs::write(at("tree/empty"), "").unwrap();
        symlink("../nowhere", at("tree/link")).unwrap();
        std::fs::create_dir(at("there")).unwrap();
        for (source, destination, copied) in [
            ("tree", "new", "new"),
            ("tree/", "there", "there/tree"),
            ("tree", "there", "there/tree"),
            ("tree/.", "there", "there"),
        ] {
            copy(&at(source), &at(destination)).unwrap();
            assert!(std::fs::read(at(copied).join(&long)).unwrap() == content, "{source} {destination}");
            assert_eq!(at(copied).join(&long).metadata().unwrap().mode() & 0o7777, 0o700);
            assert_eq!(at(copied).join("empty").metadata().unwrap().len(), 0);
            assert_eq!(at(copied).join("link").read_link().unwrap(), Path::new("../nowhere"));
        }
        for (destination, copied) in [("there", "there/run"), ("renamed", "renamed")] {
            copy(&file, &at(destination)).unwrap();
            assert!(std::fs::read(at(copied)).unwrap() == content);
        }
        assert!(copy(&file, &at("missing/")).is_err() && copy(&at("tree"), &at("renamed")).is_err());
        symlink("../there", at("new/tree")).unwrap();
        assert!(copy(&at("tree"), &at("new")).is_err() && at("new/tree").is_symlink());
    }

    #[test]
    fn no_archive_writes_outside_the_destination() {
        use EntryType::{Directory, Link, Regular, Symlink};
        let cases: [(&[(EntryType, &str)], bool); 8] = [
            (&[(Regular, "other")], true),
            (&[(Regular, "../outside")], false),
            (&[(Symlink, "a")], false),
            (&[(Directory, "a"), (Regular, "other")], false),
            (&[(Directory, "a"), (Directory, "a/.."), (Regular, "a/../other")], false),
            (&[(Directory, "a"), (Symlink, "a/b"), (Regular, "a/b/outside")], false),
            (&[(Directory, "a"), (Symlink, "a/b"), (Directory, "a/b"), (Regular, "a/b/outside")], false),
            (&[(Directory, "a"), (Link, "a/b")], false),
        ];
        for (members, is_accepted) in cases {
            let directory = tempfile::tempdir().unwrap();
            let destination = directory.path().join("destination");
            std::fs::create_dir(&destination).unwrap();
            let mut builder = Builder::new(Vec::new());
            for (kind, path) in members {
                let mut header = Header::new_gnu();
                header.as_old_mut().name[..path.len()].copy_from_slice(path.as_bytes());
                header.set_entry_type(*kind);
                header.set_link_name(directory.path()).unwrap();
                header.set_mode(0o755);
                header.set_uid(0);
                header.set_gid(0);
                header.set_size(0);
                header.set_cksum();
                builder.append(&header, std::io::empty()).unwrap();
            }
            let result = unpack_copy_of(Path::new("/a"), &destination, &mut &builder.into_inner().unwrap()[..]);
            assert_eq!(result.is_ok(), is_accepted, "{members:?}: {result:?}");
            assert_eq!(directory.path().read_dir().unwrap().count(), 1, "{members:?}");
            assert!(destination.read_dir().unwrap().all(|entry| entry.unwrap().file_name() == "a"), "{members:?}");
        }
    }
}
