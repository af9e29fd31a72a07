//! A round: new directories on another node with the state that some volumes have at one moment, for the cost of what has changed.
//!
//! ```text
//!  sender                                      receiver
//!    │ MAGIC, number of volumes ─────────────────▶│
//!    │◀───────────────────────── READY | COMPLETE │
//!    │ takes a snapshot                           │
//!    │◀──────────────────────────────────── READY │  ┐
//!    │ marks ────────────────────────────────────▶│  │ for each volume
//!    │◀─────────────── a last pass ──────────────▶│  ┘ clones each file from its base
//!    │◀────────────────────────────────────── END │  has synced the directories, and given them their names
//!    │ keeps the snapshot                         │
//! ```
//!
//! Where the receiver's [base](crate::base) has a file of the sender's kept snapshot, the sender only reads the
//! [extents](crate::extents) that its two snapshots do not share. All other files are compared. Nothing ever writes a base or a kept
//! snapshot, so a round can stop at any point.

use std::fs::{DirBuilder, File};
use std::hash::{BuildHasher, RandomState};
use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use crate::base::{Base, KNOWN, Marks};
use crate::error::{Context, Error, Result};
use crate::partial::{DATA, Partial, check_snapshot_room};
use crate::progress::Progress;
use crate::receive::{Content, KNOWN_NEXT, read_hello, receive_tree};
use crate::send::{Peer, send_tree};
use crate::snapshot::{Source, Stage, directories, fill, has_reflinks, remedy_for_reflinks};
use crate::tree::{self, Unchanged};
use crate::wire::{self, NONE};

const MAGIC: [u8; 8] = *b"drvround";

/// The extension of the directory beside a volume that has its kept snapshot.
const SENT: &str = "sent";

/// The file in that directory which has the mark. Its time of modification is when the snapshot expires.
const MARK: &str = "mark";

/// Where the receiver of a round puts a volume.
#[derive(Debug, Clone)]
pub struct RoundTarget {
    /// The new directory.
    pub directory: PathBuf,
    /// The directory that the previous round has made.
    pub base: Option<PathBuf>,
}

/// Sends a round to [`receive_round`] at the other end of `stream`, and keeps its snapshot for the next round, which should come within
/// `keep_for`. If the receiver has the directories already, nothing is changed or announced.
/// [`clean_up_snapshot`](crate::clean_up_snapshot) must follow, which also removes the snapshot that was kept before.
///
/// # Errors
/// The file system has no reflinks, there is no state of one moment, or the stream is closed.
pub fn send_round(
    source: &Source,
    keep_for: Duration,
    mut stream: &UnixStream,
    announce: &dyn Fn(Stage),
    progress: &Progress,
) -> Result<()> {
    let (roots, copies) = (source.open()?, directories(source, progress)?);
    require_reflinks(&copies[0])?;
    stream.write_all(&greeting(roots.len())).of_stream()?;
    match read(stream)? {
        [wire::READY] => {}
        [wire::COMPLETE] => return Ok(()),
        _ => return Err(wire::invalid()),
    }
    fill(source, &roots, &copies, announce, progress)?;
    let sent = u128::from(RandomState::new().hash_one(0)) << 64 | u128::from(RandomState::new().hash_one(1)) | 1;
    // Each volume has a mark of its own, so that the base of another does not match.
    let mark_of = |index: usize| sent.wrapping_add(2 * index as u128);
    for (index, (volume, copy)) in source.volumes.iter().zip(&copies).enumerate() {
        let kept = open_kept(volume);
        expect(stream, wire::READY)?;
        let marks = [kept.as_ref().map_or(NONE, |(mark, _)| *mark), mark_of(index)];
        stream.write_all(marks.map(u128::to_le_bytes).as_flattened()).of_stream()?;
        let peer = kept.as_ref().map_or(Peer::Remote, |(_, root)| Peer::WithBase(root.as_fd()));
        send_tree(copy.data(), peer, Some(Unchanged::from_now()), stream, progress)?;
    }
    // After a power failure, a snapshot with a mark must still be what was sent.
    copies[0].sync(progress)?;
    expect(stream, wire::END)?;
    let expiry = SystemTime::now() + keep_for;
    let mut all = source.volumes.iter().zip(&copies).enumerate();
    all.try_for_each(|(index, (volume, copy))| keep(copy, volume, mark_of(index), expiry)).of_state()
}

/// Receives a round from [`send_round`]. The directories get their names when all are whole and on disk.
///
/// # Errors
/// The file system has no reflinks, the copies do not fit, some of them were removed, or the stream is closed. Another round into the
/// same directories continues with what is there.
pub fn receive_round(targets: &[RoundTarget], mut stream: &UnixStream, progress: &Progress) -> Result<()> {
    if read(stream)? != greeting(targets.len()) {
        return Err(wire::invalid());
    }
    let directories: Vec<PathBuf> = targets.iter().map(|target| target.directory.clone()).collect();
    let Some(partials) = Partial::of_one_moment(&directories)? else { return stream.write_all(&[wire::COMPLETE]).of_stream() };
    require_reflinks(&partials[0])?;
    partials[0].check_room(0)?;
    stream.write_all(&[wire::READY]).of_stream()?;
    for (RoundTarget { directory, base }, partial) in targets.iter().zip(&partials) {
        stream.write_all(&[wire::READY]).of_stream()?;
        let marks = Marks { kept: u128::from_le_bytes(read(stream)?), sent: u128::from_le_bytes(read(stream)?) };
        let base = Base::open(base.as_deref(), marks)?;
        receive_tree(partial, read_hello(stream)?, Content::Inherited(&base), stream, progress)?;
        // A rename fails between directories with different projects.
        std::fs::copy(partial.path.join(KNOWN_NEXT), directory.with_added_extension(KNOWN)).of_state()?;
    }
    partials[0].sync(progress)?;
    partials.into_iter().zip(&directories).try_for_each(|(partial, directory)| partial.publish(directory))?;
    stream.write_all(&[wire::END]).of_stream()
}

/// The kept snapshots in the directory of the volumes that should be removed, with what a removal has left of one. A snapshot holds
/// each block that a task overwrites, so all are listed when the disk is nearly full.
///
/// # Errors
/// The directory cannot be read.
pub fn unwanted_snapshots(volumes: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match volumes.read_dir() {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut unwanted = Vec::new();
    for entry in entries {
        let path = entry?.path();
        let is_sent = |path: &Path| path.extension().is_some_and(|extension| extension == SENT);
        if is_sent(&path) {
            let expiry = path.join(MARK).metadata().and_then(|mark| mark.modified());
            if !expiry.is_ok_and(|expiry| expiry > SystemTime::now()) || check_snapshot_room(volumes, 0).is_err() {
                unwanted.push(path);
            }
        } else if is_sent(&path.with_extension("")) {
            unwanted.push(path.with_extension(""));
        }
    }
    Ok(unwanted)
}

fn greeting(volumes: usize) -> [u8; 16] {
    (u128::from(u64::from_le_bytes(MAGIC)) | (volumes as u128) << 64).to_le_bytes()
}

/// Reads without a buffer, which would take the start of a pass.
fn read<const N: usize>(mut stream: &UnixStream) -> Result<[u8; N]> {
    let mut bytes = [0; N];
    stream.read_exact(&mut bytes).of_stream().map(|()| bytes)
}

fn expect(stream: &UnixStream, message: u8) -> Result<()> {
    if read(stream)? == [message] { Ok(()) } else { Err(wire::invalid()) }
}

fn require_reflinks(copy: &Partial) -> Result<()> {
    let reason = format!("the file system of the volumes has no reflinks, which a standby needs: {}", remedy_for_reflinks());
    if has_reflinks(copy).of_state()? { Ok(()) } else { Err(Error::Failed(reason)) }
}

/// The mark and the tree of the kept snapshot. Without one that can be read, all files are compared.
fn open_kept(volume: &Path) -> Option<(u128, OwnedFd)> {
    let kept = volume.with_added_extension(SENT);
    let mark = u128::from_le_bytes(std::fs::read(kept.join(MARK)).ok()?.try_into().ok()?);
    Some((mark, tree::open_root(&kept.join(DATA)).ok()?))
}

/// Makes `copy` the kept snapshot, and leaves the former one in its directory.
fn keep(copy: &Partial, volume: &Path, mark: u128, expiry: SystemTime) -> io::Result<()> {
    let (next, kept) = (copy.path.join("next"), volume.with_added_extension(SENT));
    DirBuilder::new().mode(0o700).create(&next)?;
    std::fs::rename(copy.path.join(DATA), next.join(DATA))?;
    let mut file = File::create(next.join(MARK))?;
    file.write_all(&mark.to_le_bytes()).and_then(|()| file.set_modified(expiry))?;
    match std::fs::rename(&kept, copy.path.join("former")) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => std::fs::rename(next, kept),
    }
}
