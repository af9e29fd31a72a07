//! Copies of volumes beside them, with the state of one moment: the state that their tasks would find after a power failure.
//!
//! The first passes run while the tasks do, the last while their control groups are frozen. Where the file system has reflinks,
//! the copy shares the volume's blocks.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::net::Shutdown;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use crate::error::{Context, Error, Result, WITH_REFLINKS};
use crate::partial::Partial;
use crate::progress::Progress;
use crate::receive::{Content, first_cause, keep_known, read_hello, receive_tree};
use crate::send::{Peer, send_tree};
use crate::tree::{self, Unchanged, remove_tree};

/// Most passes before the freeze, and most freezes.
const PASSES_MAX: u32 = 5;

/// With reflinks, another pass follows one that took longer. The frozen pass must write what the tasks have written since the last.
const SHORT_PASS: Duration = Duration::from_millis(250);

/// By how much the times of files can lag behind the clock.
const TICK: Duration = Duration::from_millis(10);

/// The file that lists the control groups which must be thawed. It is written before they are frozen.
const FROZEN: &str = "frozen";

/// What is exported.
#[derive(Clone, Copy)]
pub struct Source<'a> {
    /// The directories of the volumes, at least one.
    pub volumes: &'a [PathBuf],
    /// The directory for their snapshot, beside them.
    pub snapshot: &'a Path,
    /// The directories of the control groups of the tasks that write them.
    pub writers: &'a [PathBuf],
    /// Set if writers come and go. Returns the present ones after each [`Stage::Freezing`].
    pub present_writers: Option<&'a dyn Fn() -> Vec<PathBuf>>,
    /// How long these may be frozen.
    pub max_freeze: Duration,
}

/// What an export announces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stage {
    /// It is about to freeze the writers.
    Freezing,
    /// They run, and the first byte follows. The sentence says what was done about them.
    Consistent(String),
    /// An archive is whole.
    Written,
}

impl Source<'_> {
    pub(crate) fn open(&self) -> Result<Vec<OwnedFd>> {
        if self.volumes.is_empty() {
            return Err(Error::Failed("the order names no volume".to_owned()));
        }
        self.volumes.iter().map(|volume| tree::open_root(volume)).collect()
    }
}

/// Makes a copy of each volume.
pub(crate) fn take(source: &Source, roots: &[OwnedFd], announce: &dyn Fn(Stage), progress: &Progress) -> Result<Vec<Partial>> {
    let copies = directories(source, progress)?;
    fill(source, roots, &copies, announce, progress).map(|()| copies)
}

/// Makes an empty directory for each volume. The first contains the others, so that one removal cleans up.
pub(crate) fn directories(source: &Source, progress: &Progress) -> Result<Vec<Partial>> {
    let directory = |index| if index == 0 { source.snapshot.to_owned() } else { source.snapshot.join(format!("{index}")) };
    (0..source.volumes.len()).map(|index| progress.wait_for_disk(|| Partial::for_snapshot(directory(index)))).collect()
}

/// Runs both parts of a pass into a copy on the same node, and returns how long it took. A failure closes `streams`.
pub(crate) fn pass_beside(
    root: BorrowedFd,
    copy: &Partial,
    is_cloned: bool,
    unchanged: Option<Unchanged>,
    (one, other): &(UnixStream, UnixStream),
    progress: &Progress,
) -> Result<Duration> {
    let (peer, content) =
        if is_cloned { (Peer::Beside(copy.data()), Content::Cloned) } else { (Peer::Remote, Content::Compared) };
    let stop_other = |_: &Error| _ = one.shutdown(Shutdown::Both);
    std::thread::scope(|scope| {
        let sending = scope.spawn(move || send_tree(root, peer, unchanged, one, progress).inspect_err(stop_other));
        let received = read_hello(other).and_then(|hello| receive_tree(copy, hello, content, other, progress));
        let received = received.inspect_err(stop_other);
        first_cause(sending.join().expect("it does not panic"), received)
    })
}

/// Gives `copies` the state that the volumes have at one moment. The directory of the [snapshot](Source::snapshot) must exist.
pub(crate) fn fill(
    source: &Source,
    roots: &[OwnedFd],
    copies: &[Partial],
    announce: &dyn Fn(Stage),
    progress: &Progress,
) -> Result<()> {
    let is_cloned = has_reflinks(&copies[0]).of_state()?;
    let with_remedy = |error| with_remedy(error, is_cloned);
    let pass = |unchanged, streams: &(UnixStream, UnixStream)| {
        progress.restart();
        let of_volume = |(root, copy): (&OwnedFd, &Partial)| -> Result<Duration> {
            let took = pass_beside(root.as_fd(), copy, is_cloned, unchanged, streams, progress)?;
            keep_known(copy).map(|()| took)
        };
        let took = roots.iter().zip(copies).map(of_volume).sum::<Result<Duration>>();
        // The remedies do not help against what a volume contains.
        took.map_err(|error| if matches!(error, Error::FullDisk(_)) { with_remedy(error) } else { error })
    };
    let live_pass = || pass(None, &UnixStream::pair().of_state()?);
    if approach(source.max_freeze, live_pass, with_remedy)? > SHORT_PASS && is_cloned {
        live_pass()?;
    }

    let milliseconds = while_frozen(source, is_cloned, announce, progress, pass)?.as_millis();
    // A volume that was deleted since it was opened would look empty.
    source.open()?;
    announce(Stage::Consistent(match is_cloned {
        true => format!("the volume's tasks were frozen for {milliseconds} ms, for a reflink copy"),
        false => format!(
            "the file system has no reflinks, so the volume was copied on its node, and its tasks were frozen for {milliseconds} ms to \
             complete the copy"
        ),
    }));
    Ok(())
}

/// Makes a pass while the writers are frozen, and returns for how long they were. The pass is in another thread, and is given streams
/// that are closed at the thaw. It is repeated if a writer that was not frozen has interrupted it.
pub(crate) fn while_frozen(
    source: &Source,
    is_cloned: bool,
    announce: &dyn Fn(Stage),
    progress: &Progress,
    mut pass: impl FnMut(Option<Unchanged>, &(UnixStream, UnixStream)) -> Result<Duration> + Send,
) -> Result<Duration> {
    let with_remedy = |error| with_remedy(error, is_cloned);
    // Snapshots take turns to freeze. Otherwise that of another volume of the same task could thaw it too early.
    let turn = File::open(source.snapshot.join("..")).of_state()?;
    progress.wait_for_disk(|| turn.lock()).of_state()?;
    let mut frozen_pass = || {
        announce(Stage::Freezing);
        let present = source.present_writers.map(|ask| ask());
        let (streams, started) = (UnixStream::pair().of_state()?, Instant::now());
        std::thread::scope(|scope| {
            let (to_timer, result) = mpsc::channel();
            let (streams, pass) = (&streams, &mut pass);
            let frozen = freeze(source, present.as_deref().unwrap_or(source.writers), started).map_err(with_remedy);
            // A writer that was just starting is not frozen, so the pass must notice each of its changes.
            let unchanged = Some(Unchanged::from_now());
            if present.is_some() {
                std::thread::sleep(TICK);
            }
            // In another thread, so that the tasks are thawed in time even if a system call takes long.
            scope.spawn(move || to_timer.send(frozen.and_then(|()| pass(unchanged, streams))));
            let result = result.recv_timeout(source.max_freeze.saturating_sub(started.elapsed()));
            let thawed =
                thaw(source.snapshot).map_err(|error| Error::Failed(format!("cannot thaw the volume's tasks: {error}")));
            streams.0.shutdown(Shutdown::Both).ok();
            thawed
                .and(result.unwrap_or_else(|_: RecvTimeoutError| Err(with_remedy(too_slow(source)))))
                .map(|_| started.elapsed())
        })
    };
    let mut freezes = 1;
    loop {
        match frozen_pass() {
            Err(Error::Interrupted(_)) if source.present_writers.is_some() && freezes < PASSES_MAX => freezes += 1,
            result => return result,
        }
    }
}

/// Adds what helps against a freeze that is too long, or a disk that is too full.
pub(crate) fn with_remedy(error: Error, is_cloned: bool) -> Error {
    match error {
        Error::Failed(reason) | Error::FullDisk(reason) => Error::Failed(format!("{reason}; {}", remedies(is_cloned))),
        other => other,
    }
}

/// Repeats a pass until it takes at most `max_freeze`. The next one, which is frozen, has no more to do. Returns how long the last took.
pub(crate) fn approach(
    max_freeze: Duration,
    mut pass: impl FnMut() -> Result<Duration>,
    with_remedy: impl Fn(Error) -> Error,
) -> Result<Duration> {
    let (mut before, mut last, mut passes) = (Duration::MAX, pass()?, 1);
    while last > max_freeze {
        // Files that are written all the time are read whole in each pass.
        if last > before / 4 * 3 || passes == PASSES_MAX {
            return Err(with_remedy(Error::Failed(format!(
                "nothing was frozen, because that would have taken about {last:.1?}, and the limit is {max_freeze:?}"
            ))));
        }
        (before, last, passes) = (last, pass()?, passes + 1);
    }
    Ok(last)
}

/// Thaws what an export has left frozen, and removes its [snapshot](Source::snapshot). For after an export, however that has ended.
///
/// # Errors
/// A control group cannot be thawed, or the snapshot cannot be removed.
pub fn clean_up_snapshot(snapshot: &Path) -> io::Result<()> {
    thaw(snapshot).and_then(|()| remove_tree(snapshot))
}

pub(crate) fn has_reflinks(copy: &Partial) -> io::Result<bool> {
    let (one, other) = (copy.path.join("probe"), copy.path.join("probe.copy"));
    std::fs::write(&one, "-")?;
    Ok(rustix::fs::ioctl_ficlone(File::create(other)?, File::open(one)?).is_ok())
}

fn freeze(source @ Source { snapshot, .. }: &Source, writers: &[PathBuf], started: Instant) -> Result<()> {
    let failed = |error: io::Error| match is_gone(&error) {
        // The task that replaces it would not be frozen.
        true => Error::Interrupted("a task that writes the volume has terminated during the export".to_owned()),
        false => Error::Failed(format!("cannot freeze the volume's tasks: {error}")),
    };
    let mut running = Vec::new();
    for group in writers {
        // What an operator has frozen stays frozen.
        if std::fs::read(group.join("cgroup.freeze")).map_err(failed)?.starts_with(b"0") {
            running.push(group);
        }
    }
    let list: Vec<&[u8]> = running.iter().map(|group| group.as_os_str().as_bytes()).collect();
    std::fs::write(snapshot.join(FROZEN), list.join(&0)).of_state()?;
    running.iter().try_for_each(|group| std::fs::write(group.join("cgroup.freeze"), "1")).map_err(failed)?;
    for group in writers {
        while !std::fs::read_to_string(group.join("cgroup.events")).map_err(failed)?.contains("frozen 1") {
            if started.elapsed() > source.max_freeze {
                return Err(too_slow(source));
            }
            std::thread::sleep(Duration::from_millis(1));
        }
    }
    Ok(())
}

fn thaw(directory: &Path) -> io::Result<()> {
    let unless_gone = |error: io::Error| if is_gone(&error) { Ok(()) } else { Err(error) };
    let list = match std::fs::read(directory.join(FROZEN)) {
        Ok(list) => list,
        Err(error) => return unless_gone(error),
    };
    let mut result = Ok(());
    for group in list.split(|byte| *byte == 0).filter(|group| !group.is_empty()) {
        // An error does not keep the others frozen.
        result =
            result.and(std::fs::write(Path::new(OsStr::from_bytes(group)).join("cgroup.freeze"), "0").or_else(unless_gone));
    }
    result.and_then(|()| std::fs::remove_file(directory.join(FROZEN)))
}

/// A control group can also be removed while one of its files is open.
fn is_gone(error: &io::Error) -> bool {
    error.kind() == ErrorKind::NotFound || error.raw_os_error() == Some(rustix::io::Errno::NODEV.raw_os_error())
}

fn too_slow(source: &Source) -> Error {
    Error::Failed(format!(
        "the volume's tasks were thawed at the limit of {:?}, before the copy was complete",
        source.max_freeze
    ))
}

/// What gives a node reflinks.
pub(crate) fn remedy_for_reflinks() -> String {
    format!("put the volumes on {WITH_REFLINKS} with `drover node volume-file SIZE` on their node")
}

fn remedies(is_cloned: bool) -> String {
    let reflinks = match is_cloned {
        true => String::new(),
        false => format!("{}, so that a snapshot needs little time and space, or ", remedy_for_reflinks()),
    };
    format!(
        "{reflinks}stop the tasks first; backups can also use a `cmd` or a higher `maxFreeze` (docs/reference/backups.md#snapshots)"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_without_reflinks_names_them_and_their_command() {
        for is_cloned in [false, true] {
            let text = remedies(is_cloned);
            assert_eq!([WITH_REFLINKS, "drover node volume-file"].map(|part| text.contains(part)), [!is_cloned; 2], "{text}");
        }
    }

    #[test]
    fn passes_are_repeated_until_one_is_short_or_they_stop_getting_shorter() {
        for (seconds, is_short) in [
            (&[5][..], true),
            (&[60, 20, 4], true),
            (&[60, 20, 19], false),
            (&[6, 9], false),
            (&[900, 300, 100, 30, 10], false),
        ] {
            let mut passes = seconds.iter().map(|seconds| Duration::from_secs(*seconds));
            let result = approach(Duration::from_secs(5), || Ok(passes.next().unwrap()), |error| error);
            assert_eq!((result.is_ok(), passes.next()), (is_short, None), "{seconds:?}");
        }
    }
}
