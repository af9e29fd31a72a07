//! Copies of volumes that become volumes on the same node. They leave a part of the disk to the tasks, as snapshots do.

use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use crate::error::{Context, Result};
use crate::partial::Partial;
use crate::progress::Progress;
use crate::receive::{forget_known, keep_known};
use crate::snapshot::{Source, Stage, fill, has_reflinks, pass_beside};
use crate::tree::{self, Unchanged};

/// Runs one pass of a move for each of `volumes`, into the partial copy of the directory at the same index of `copies`. Tasks may
/// change the volumes, unless `is_last`. The last pass gives the copies their names. A copy that has its name is not changed.
///
/// # Errors
/// A volume cannot be read, it changes during the last pass, or its copy does not fit. The next pass continues with what is there.
pub fn copy_pass(volumes: &[PathBuf], copies: &[PathBuf], is_last: bool, progress: &Progress) -> Result<()> {
    let (unchanged, streams, mut written) = (is_last.then(Unchanged::from_now), UnixStream::pair().of_state()?, Vec::new());
    for (volume, copy) in volumes.iter().zip(copies) {
        let root = tree::open_root(volume)?;
        let Some(partial) = Partial::of(copy)?.map(Partial::with_reserve) else { continue };
        pass_beside(root.as_fd(), &partial, has_reflinks(&partial).of_state()?, unchanged, &streams, progress)?;
        written.push((partial, copy));
    }
    // They are all on one file system.
    written.first().map_or(Ok(()), |(partial, _)| partial.sync(progress))?;
    written.into_iter().try_for_each(|(partial, copy)| if is_last { partial.publish(copy) } else { keep_known(&partial) })
}

/// Makes the directories `copies` with the state that the volumes have at one moment. If they exist, nothing is changed or announced.
/// [`clean_up_snapshot`](crate::clean_up_snapshot) must follow.
///
/// # Errors
/// There is no such state, the copies do not fit, or some of them were removed.
pub fn copy_moment(source: &Source, copies: &[PathBuf], announce: &dyn Fn(Stage), progress: &Progress) -> Result<()> {
    let roots = source.open()?;
    let Some(partials) = Partial::of_one_moment(copies)? else { return Ok(()) };
    // The passes of an earlier attempt did not sync what they have verified.
    partials.iter().try_for_each(forget_known)?;
    let _for_thawing = Partial::for_snapshot(source.snapshot.to_owned())?;
    fill(source, &roots, &partials, announce, progress)?;
    partials[0].sync(progress)?;
    partials.into_iter().zip(copies).try_for_each(|(partial, copy)| partial.publish(copy))
}
