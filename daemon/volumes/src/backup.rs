//! A backup that costs what has changed. The archive of each volume is cut into [parts], and restic only gets the content of those that the
//! previous backup lacks ([outbox]). Its snapshot has all parts, so no backup needs another.
//!
//! ```text
//!  passes while the tasks run ──▶ one pass while they are frozen ──▶ the clones are read ──▶ the last batch
//!    may wait for a batch            never waits for a batch            may wait for a batch
//! ```
//!
//! Only the groups that the frozen pass has found or verified are in the last batch, so the backup has one moment.

mod cutter;
mod outbox;
mod parts;
mod pass;
mod plan;

use std::fs::File;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::blocks::{boot, checksum};
use crate::error::{Context, Error, Result};
use crate::partial::{DATA, Partial};
use crate::progress::Progress;
use crate::send::quiet_before;
use crate::snapshot::{self, Source, Stage};
use crate::tree::{self, Unchanged};
use cutter::{Cutter, Pace};
use outbox::Outbox;
pub use outbox::{Batch, Upload};
pub use parts::read_parts;
use parts::{Digest, Part};
use pass::{Pass, path_of_clone};
use plan::{Group, Plan};

/// The size of a batch on a disk with much free space.
const BATCH_BYTES: u64 = 4 << 30;

/// How often a pass is repeated because it has waited for a batch, during which more has changed.
const REPETITIONS_MAX: u32 = 2;

/// What is backed up.
#[derive(Clone, Copy)]
pub struct Backup<'a> {
    /// The volumes. restic must save the directory `data` in their [`Source::snapshot`].
    pub source: Source<'a>,
    /// Their names, which are those of their directories in the backup.
    pub names: &'a [String],
    /// The file in which the node keeps what the last backup has. On the file system of the snapshot.
    pub saved: &'a Path,
    /// Whether it removes that file, and so reads everything.
    pub is_full: bool,
}

/// One attempt.
struct Saver<'a> {
    volumes: &'a [PathBuf],
    roots: &'a [OwnedFd],
    progress: &'a Progress,
    plan: Plan,
    outbox: Outbox<'a>,
    clones: PathBuf,
    is_cloned: bool,
    boot: u128,
    /// For each volume: see [`Pass::quiet_before`].
    quiet_before: Vec<i128>,
    passes: u32,
}

/// Saves the state of one moment. If the previous backup is of no use, it starts again, and announces another moment.
/// [`clean_up_snapshot`](crate::clean_up_snapshot) must follow.
///
/// # Errors
/// There is no such state, or it cannot be read or uploaded. No snapshot is a backup then.
pub fn back_up(backup: &Backup, upload: Upload, announce: &dyn Fn(Stage), progress: &Progress) -> Result<()> {
    let Backup { source, names, saved, is_full } = backup;
    let roots = source.open()?;
    if *is_full {
        // Its snapshot may be corrupt, so no later backup may build on it, even if this one cannot replace the file.
        tree::remove_tree(saved).of_state()?;
    }
    let (mut earlier, mut is_repeated) = (Plan::read(saved, names), false);
    loop {
        let scratch = progress.wait_for_disk(|| Partial::for_snapshot(source.snapshot.to_owned()))?;
        let mut saver = Saver::new(backup, &roots, &scratch, earlier.take().unwrap_or_else(Plan::empty), progress)?;
        let cause = if is_repeated { "; all files were read, because the destination lacks earlier data" } else { "" };
        let announce = |stage| match stage {
            Stage::Consistent(sentence) => announce(Stage::Consistent(sentence + cause)),
            other => announce(other),
        };
        // A volume that was deleted since it was opened would look empty.
        let reached = saver.reach_one_moment(source, upload, &announce).and_then(|()| source.open());
        match reached.and_then(|_| saver.finish(upload)) {
            Ok(()) => {
                // The backup is complete. With an outdated file, or without one, the next backup only reads more.
                saver.plan.write(saved, &scratch.path.join("saved"), names).ok();
                return Ok(());
            }
            Err(_) if saver.outbox.is_stale && !is_repeated => is_repeated = true,
            Err(error) => return Err(error),
        }
    }
}

impl<'a> Saver<'a> {
    fn new(backup: &Backup<'a>, roots: &'a [OwnedFd], scratch: &Partial, plan: Plan, progress: &'a Progress) -> Result<Self> {
        let outbox = Outbox::new(scratch.path.join(DATA), backup.names, plan.snapshot.clone(), plan.parts(), progress);
        let (clones, is_cloned) = (scratch.path.join("clones"), snapshot::has_reflinks(scratch).of_state()?);
        std::fs::create_dir(&clones).of_state()?;
        let (volumes, quiet_before) = (backup.source.volumes, vec![i128::MIN; roots.len()]);
        Ok(Self { volumes, roots, progress, plan, outbox, clones, is_cloned, boot: boot(), quiet_before, passes: 0 })
    }

    /// Makes passes, of which the last has the state of one moment.
    fn reach_one_moment(&mut self, source: &Source, upload: Upload, announce: &dyn Fn(Stage)) -> Result<()> {
        let (is_cloned, max_freeze, progress) = (self.is_cloned, source.max_freeze, self.progress);
        let with_remedy = |error| snapshot::with_remedy(error, is_cloned);
        if source.present_writers.is_some() || !source.writers.is_empty() {
            let mut has_failed = false;
            let pass = || self.pass_beside_tasks(upload).inspect_err(|_| has_failed = true);
            match snapshot::approach(max_freeze, pass, with_remedy) {
                // Volumes that need a longer freeze can still be read while their tasks are stopped.
                Err(_) if source.writers.is_empty() && !has_failed => {}
                Err(error) => return Err(error),
                Ok(_) => {
                    let frozen = snapshot::while_frozen(source, is_cloned, announce, progress, |unchanged, _| {
                        let result = self.pass(Pace::Frozen(Instant::now() + max_freeze), unchanged, is_cloned);
                        result.map_err(|error| if matches!(error, Error::FullDisk(_)) { with_remedy(error) } else { error })
                    })?;
                    let purpose = if is_cloned { "for a reflink copy of their changes" } else { "to copy their last changes" };
                    announce(Stage::Consistent(format!(
                        "the volume's tasks were frozen for {} ms, {purpose}",
                        frozen.as_millis()
                    )));
                    return Ok(());
                }
            }
        }
        self.sync()?;
        let unchanged = Some(Unchanged::from_now());
        announce(Stage::Consistent("no task writes the volume, so it was read as it is".to_owned()));
        self.pass(Pace::Uploads(upload, BATCH_BYTES), unchanged, false).map(drop)
    }

    /// Returns how long a frozen pass can take at most.
    fn pass_beside_tasks(&mut self, upload: Upload) -> Result<Duration> {
        let mut repetitions = 0;
        loop {
            self.sync()?;
            // Later passes must catch up with the tasks, so they only wait if the disk fills up.
            let (batches, bytes_max) = (self.outbox.batches, if self.passes == 0 { BATCH_BYTES } else { u64::MAX });
            let waited = std::cell::Cell::new(Duration::ZERO);
            let timed = |batch| {
                let started = Instant::now();
                upload(batch).inspect(|_| waited.set(waited.get() + started.elapsed()))
            };
            let took = self.pass(Pace::Uploads(&timed, bytes_max), None, self.is_cloned)?;
            if self.outbox.batches == batches || repetitions == REPETITIONS_MAX {
                return Ok(took.saturating_sub(waited.get()));
            }
            repetitions += 1;
        }
    }

    fn sync(&mut self) -> Result<()> {
        let times = self.roots.iter().map(|root| quiet_before(root.as_fd(), self.progress));
        self.quiet_before = times.collect::<Result<_>>()?;
        Ok(())
    }

    /// Returns how long it has taken.
    fn pass(&mut self, pace: Pace, unchanged: Option<Unchanged>, is_cloned: bool) -> Result<Duration> {
        let started = Instant::now();
        self.passes += 1;
        for (volume, root) in self.roots.iter().enumerate() {
            let pass = Pass {
                plan: &mut self.plan,
                outbox: &mut self.outbox,
                progress: self.progress,
                pace,
                number: self.passes,
                volume,
                root: root.as_fd(),
                epoch: checksum(0, &[&self.boot.to_le_bytes()[..], self.volumes[volume].as_os_str().as_bytes()].concat()),
                quiet_before: self.quiet_before[volume],
                unchanged,
                clones: is_cloned.then_some(self.clones.as_path()),
            };
            pass.run()?;
        }
        Ok(started.elapsed())
    }

    /// Uploads what the last pass has found.
    fn finish(&mut self, upload: Upload) -> Result<()> {
        let pace = Pace::Uploads(upload, BATCH_BYTES);
        self.plan.groups.retain(|_, group| group.pass == self.passes);
        for (number, group) in &mut self.plan.groups {
            let Some(cloned) = group.clone.take() else { continue };
            let path = path_of_clone(&self.clones, *number);
            let mut cutter = Cutter::new(&mut self.outbox, pace, self.progress, cloned.volume, *number);
            if !cutter.add_file(&File::open(&path).of_state()?, &cloned.path, &cloned.attributes, cloned.size)? {
                return Err(tree::changed(&cloned.path));
            }
            group.parts = cutter.finish()?;
            self.progress.wait_for_disk(|| std::fs::remove_file(&path)).of_state()?;
        }
        let mut parts: Vec<Part> = self.plan.parts().collect();
        parts.sort_unstable();
        // Each volume has at least the group with its own directory.
        for of_volume in parts.chunk_by(|one, other| one.volume == other.volume) {
            let mut digest = Digest::default();
            of_volume.iter().for_each(|part| digest.add(part));
            let end = Part::of(of_volume[0].volume, digest.last_group(), 0, &crate::heads::END);
            self.outbox.put(end, &crate::heads::END)?;
            self.plan.groups.insert(end.group, Group::unverified(self.passes, vec![end]));
        }
        drop(parts);
        self.plan.snapshot = Some(self.outbox.finish(&self.plan.set_of_parts(), upload)?);
        Ok(())
    }
}
