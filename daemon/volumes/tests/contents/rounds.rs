use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::Shutdown;
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use drover_volumes::{Error, Progress, RoundTarget, Source, Stage, receive_round, send_round, unwanted_snapshots};
use proptest::prelude::{Just, Strategy, any, prop_oneof};
use proptest::test_runner::{Config, TestRunner};
use rustix::fs::{FallocateFlags, fallocate};

use crate::disks::{BTRFS, Disk, EXT4, XFS, random_file, with_source};
use crate::trees::{assert_same, described, make_varied, shell};

const HOUR: Duration = Duration::from_secs(3600);

/// The disks of a source and a target, with the volumes `data` and `log`. Round 1 makes `data--1` and `log--1`.
struct Nodes {
    source: Disk,
    target: Disk,
}

/// What a round has done.
struct Round {
    sent: Result<(), Error>,
    received: Result<(), Error>,
    bytes_written: u64,
    /// By the sender, from files.
    bytes_read: u64,
}

impl Nodes {
    fn new(source: &str, target: &str, options: &str) -> Self {
        let nodes = Self { source: Disk::new(source, options, 400), target: Disk::new(target, options, 400) };
        nodes.volumes().iter().for_each(|volume| fs::create_dir(volume).unwrap());
        nodes
    }

    fn volumes(&self) -> [PathBuf; 2] {
        ["data", "log"].map(|name| self.source.at(name))
    }

    fn copies(&self, round: u32) -> [PathBuf; 2] {
        ["data", "log"].map(|name| self.target.at(&format!("{name}--{round}")))
    }

    /// Runs a round whose stream ends after `limit` bytes of the sender.
    fn attempt(&self, round: u32, base: u32, limit: u64, keep_for: Duration) -> Round {
        let targets = self.copies(round).into_iter().zip(self.copies(base));
        let targets: Vec<_> = targets.map(|(directory, base)| RoundTarget { directory, base: Some(base) }).collect();
        let ((sender, left), (right, receiver)) = (UnixStream::pair().unwrap(), UnixStream::pair().unwrap());
        let (mut left, mut right, progress) = (&left, &right, Progress::default());
        std::thread::scope(|scope| {
            scope.spawn(move || (relay(&mut right, &mut left), left.shutdown(Shutdown::Both)));
            scope.spawn(move || {
                (relay(&mut left.take(limit), &mut right), [left, right].map(|end| end.shutdown(Shutdown::Both)))
            });
            let sending = scope.spawn(move || {
                let send = |source: &Source| send_round(source, keep_for, &sender, &|_: Stage| {}, &Progress::default());
                (with_source(&self.volumes(), send), bytes_read_by_thread())
            });
            let received = receive_round(&targets, &receiver, &progress);
            drop(receiver);
            let (sent, bytes_read) = sending.join().unwrap();
            Round { sent, received, bytes_written: progress.numbers().bytes_written, bytes_read }
        })
    }

    /// Runs a round, and checks its result and that its base is unchanged.
    #[track_caller]
    fn round(&self, round: u32, base: u32) -> Round {
        let bases = || self.copies(base).map(|base| base.exists().then(|| described(&base)));
        let (before, done) = (bases(), self.attempt(round, base, u64::MAX, HOUR));
        assert_eq!((&done.sent, &done.received), (&Ok(()), &Ok(())));
        self.volumes().iter().zip(self.copies(round)).for_each(|(volume, copy)| assert_same(volume, &copy));
        assert_eq!(bases(), before);
        done
    }

    /// Overwrites pages of the file `table` that are 1 MiB apart, and restores its time.
    fn change_pages(&self, pages: u64, byte: u8) {
        let table = File::options().write(true).open(self.source.at("data/table")).unwrap();
        let modified = table.metadata().unwrap().modified().unwrap();
        (0..pages).for_each(|page| table.write_all_at(&[byte; 8192], page << 20).unwrap());
        table.set_modified(modified).unwrap();
    }
}

/// Unlike `std::io::copy`, it passes on each piece immediately.
fn relay(from: &mut impl Read, to: &mut impl Write) {
    let mut piece = vec![0; 64 << 10];
    while let Ok(length @ 1..) = from.read(&mut piece)
        && to.write_all(&piece[..length]).is_ok()
    {}
}

fn bytes_read_by_thread() -> u64 {
    let counters = fs::read_to_string("/proc/thread-self/io").unwrap();
    counters.lines().find_map(|line| line.strip_prefix("rchar: ")).unwrap().parse().unwrap()
}

#[test]
#[ignore = "needs root"]
fn a_round_reads_and_sends_only_the_changed_blocks() {
    for (source, target) in [(XFS, XFS), (BTRFS, XFS), (XFS, BTRFS)] {
        let nodes = Nodes::new(source, target, "rw");
        make_varied(&nodes.source.at("log"));
        random_file(&nodes.source.at("data/table"), 40);
        assert!(nodes.round(1, 0).bytes_written > 40 << 20);
        for round in 2..5 {
            // Without this, the kernel would write the neighbours of a page too.
            shell(&nodes.source.at("data"), "sync table; dd if=table iflag=nocache count=0 status=none");
            nodes.change_pages(20, round as u8);
            let Round { bytes_written, bytes_read, .. } = nodes.round(round, round - 1);
            assert!((20 * 8192..1 << 20).contains(&bytes_written), "{source} to {target}: {bytes_written}");
            assert!(bytes_read < 2 << 20, "{source} to {target}: {bytes_read}");
        }
        assert_eq!(nodes.source.names(), ["data", "data.sent", "log", "log.sent"]);
    }
}

#[test]
#[ignore = "needs root"]
fn a_round_does_not_send_compressed_extents_that_are_unchanged() {
    let nodes = Nodes::new(BTRFS, BTRFS, "compress-force=zstd");
    shell(&nodes.source.at("data"), "seq 2000000 >table");
    nodes.round(1, 0);
    nodes.change_pages(3, 1);
    assert_eq!(nodes.round(2, 1).bytes_written, 3 * (64 << 10));
}

#[test]
#[ignore = "needs root"]
fn a_round_compares_the_blocks_if_its_base_is_not_what_the_source_has_kept() {
    let nodes = Nodes::new(XFS, XFS, "rw");
    random_file(&nodes.source.at("data/table"), 8);
    shell(&nodes.source.at("log"), "mkdir x y; seq 1000 1999 >x/same; seq 2000 2999 >y/same");
    nodes.round(1, 0);
    let compares = |round, base, blocks: u64| {
        let Round { bytes_written, bytes_read, .. } = nodes.round(round, base);
        assert_eq!((bytes_written >> 16, bytes_read >> 20), (blocks, 8), "round {round}");
    };

    // The leader has not learned of round 2.
    nodes.change_pages(1, 2);
    nodes.round(2, 1);
    compares(3, 1, 1);

    fs::remove_dir_all(nodes.source.at("data.sent")).unwrap();
    compares(4, 3, 0);

    // A task has run on the standby.
    shell(
        &nodes.target.at("data--4"),
        "touch -r table ../time; echo x | dd of=table conv=notrunc status=none; touch -r ../time table",
    );
    shell(&nodes.target.at("log--4"), "mv x z; mv y x; mv z y");
    compares(5, 4, 1);

    // The kept snapshot is being removed.
    fs::remove_file(nodes.source.at("data.sent/data/table")).unwrap();
    compares(6, 5, 128);

    fs::remove_dir_all(nodes.target.at("data--6")).unwrap();
    compares(7, 6, 128);
}

#[test]
fn a_round_is_completed_after_a_power_failure_between_its_renames() {
    let directory = tempfile::tempdir().unwrap();
    let at = |name: &str| directory.path().join(name);
    shell(directory.path(), "mkdir -p data--1 log--1.partial/data; echo 1 >log--1.partial/data/row");
    let targets = ["data--1", "log--1"].map(|name| RoundTarget { directory: at(name), base: None });
    let (mut sender, receiver) = UnixStream::pair().unwrap();
    sender.write_all(&[*b"drvround", 2_u64.to_le_bytes()].concat()).unwrap();
    assert_eq!(receive_round(&targets, &receiver, &Progress::default()), Ok(()));
    assert_eq!(fs::read_to_string(at("log--1/row")).unwrap(), "1\n");
    assert!(!at("log--1.partial").exists());
}

#[test]
#[ignore = "needs root"]
fn a_round_that_is_interrupted_or_comes_too_late_changes_nothing() {
    let nodes = Nodes::new(XFS, XFS, "rw");
    random_file(&nodes.source.at("data/table"), 8);
    nodes.round(1, 0);
    let first = nodes.copies(1).map(|copy| described(&copy));
    nodes.change_pages(8, 1);
    random_file(&nodes.source.at("log/new"), 6);
    // The last two end in the second volume.
    for limit in [0, 20, 60, 30_000, 1 << 20, 3 << 20] {
        let Round { sent, received, .. } = nodes.attempt(2, 1, limit, HOUR);
        assert!(
            matches!((&sent, &received), (Err(Error::Interrupted(_)), Err(Error::Interrupted(_)))),
            "{sent:?} {received:?}"
        );
        assert!(!nodes.copies(2).iter().any(|copy| copy.exists()));
        nodes.change_pages(4, limit as u8);
    }
    assert!(nodes.round(2, 1).bytes_written < 3 << 20);

    // It must not replace the kept snapshot either.
    nodes.change_pages(2, 9);
    let late = nodes.attempt(1, 0, u64::MAX, HOUR);
    assert_eq!((late.sent, late.received), (Ok(()), Ok(())));
    assert_eq!(nodes.copies(1).map(|copy| described(&copy)), first);
    assert!(nodes.round(3, 2).bytes_read < 4 << 20);
}

#[test]
#[ignore = "needs root"]
fn a_round_leaves_the_reserve_of_the_target() {
    let nodes = Nodes::new(XFS, XFS, "rw");
    random_file(&nodes.source.at("data/table"), 60);
    nodes.round(1, 0);
    let first = described(&nodes.copies(1)[0]);
    shell(&nodes.target.at("."), &format!("fallocate -l {}M other", nodes.target.free_megabytes() - 50));
    // The file does not grow, so only its blocks show that it does not fit.
    random_file(&nodes.source.at("data/table"), 60);
    let error = nodes.attempt(2, 1, u64::MAX, HOUR).received.unwrap_err().to_string();
    assert!(error.starts_with("the disk is full: the copy must leave 32 MiB"), "{error}");
    assert!(nodes.target.free_megabytes() >= 24 && !nodes.copies(2)[0].exists());
    assert_eq!(described(&nodes.copies(1)[0]), first);
}

#[test]
#[ignore = "needs root"]
fn a_round_needs_reflinks_on_both_nodes() {
    let lacks = |result: Result<(), Error>| matches!(result, Err(Error::Failed(reason)) if reason.contains("has no reflinks"));
    assert!(lacks(Nodes::new(EXT4, XFS, "rw").attempt(1, 0, u64::MAX, HOUR).sent));
    assert!(lacks(Nodes::new(XFS, EXT4, "rw").attempt(1, 0, u64::MAX, HOUR).received));
}

#[test]
#[ignore = "needs root"]
fn a_kept_snapshot_is_unwanted_after_its_time_and_on_a_full_disk() {
    let nodes = Nodes::new(XFS, XFS, "rw");
    let unwanted = || {
        let paths = unwanted_snapshots(&nodes.source.at(".")).unwrap();
        let mut names: Vec<_> = paths.iter().map(|path| path.file_name().unwrap().display().to_string()).collect();
        names.sort();
        names
    };
    assert_eq!(nodes.attempt(1, 0, u64::MAX, Duration::ZERO).sent, Ok(()));
    assert_eq!(unwanted(), ["data.sent", "log.sent"]);
    nodes.round(2, 1);
    assert_eq!(unwanted(), [""; 0]);
    fs::rename(nodes.source.at("log.sent"), nodes.source.at("log.sent.deleted")).unwrap();
    assert_eq!(unwanted(), ["log.sent"]);
    shell(&nodes.source.at("."), &format!("fallocate -l {}M other", nodes.source.free_megabytes() - 20));
    assert_eq!(unwanted(), ["data.sent", "log.sent"]);
}

/// What a task does to one of its files.
#[derive(Debug, Clone)]
enum Change {
    Write {
        at: u64,
        length: u64,
        byte: u8,
    },
    /// Keeps the size and the time of modification.
    Overwrite {
        at: u64,
        byte: u8,
    },
    Punch {
        at: u64,
        length: u64,
    },
    Allocate {
        at: u64,
        length: u64,
    },
    Truncate(u64),
    RenameTo(usize),
    LinkTo(usize),
    CloneTo(usize),
    Remove,
    SwapDirectories,
    Sync,
}

const FILES: [&str; 4] = ["x/a", "x/b", "y/a", "y/b"];

fn changes() -> impl Strategy<Value = Vec<(usize, Change)>> {
    let offset =
        || prop_oneof![0..400_000_u64, (0..100_u64).prop_map(|page| page * 4096), (0..7_u64).prop_map(|block| block << 16)];
    let change = prop_oneof![
        6 => (offset(), offset(), any::<u8>()).prop_map(|(at, length, byte)| Change::Write { at, length, byte }),
        3 => (offset(), any::<u8>()).prop_map(|(at, byte)| Change::Overwrite { at, byte }),
        2 => (offset(), offset()).prop_map(|(at, length)| Change::Punch { at, length }),
        1 => (offset(), offset()).prop_map(|(at, length)| Change::Allocate { at, length }),
        2 => offset().prop_map(Change::Truncate),
        3 => (0..3, 0..FILES.len()).prop_map(|(kind, to)| match kind {
            0 => Change::RenameTo(to),
            1 => Change::LinkTo(to),
            _ => Change::CloneTo(to),
        }),
        1 => Just(Change::Remove),
        1 => Just(Change::SwapDirectories),
        2 => Just(Change::Sync),
    ];
    proptest::collection::vec((0..FILES.len(), change), 0..8)
}

fn apply(volume: &Path, changes: &[(usize, Change)]) {
    for (index, change) in changes {
        let path = volume.join(FILES[*index]);
        let file = File::options().read(true).write(true).create(true).truncate(false).open(&path).unwrap();
        let (status, other) = (file.metadata().unwrap(), |to: usize| volume.join(FILES[to]));
        let replace = |to| fs::rename(volume.join("new"), other(to)).map(|()| _ = fs::remove_file(volume.join("new")));
        match *change {
            Change::Write { at, length, byte } => file.write_all_at(&vec![byte; length as usize], at),
            Change::Overwrite { .. } if status.len() == 0 => Ok(()),
            Change::Overwrite { at, byte } => {
                file.write_all_at(&[byte], at % status.len()).and_then(|()| file.set_modified(status.modified()?))
            }
            Change::Punch { at, length } => {
                fallocate(&file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, at, length.max(1)).map_err(Into::into)
            }
            Change::Allocate { at, length } => fallocate(&file, FallocateFlags::empty(), at, length.max(1)).map_err(Into::into),
            Change::Truncate(length) => file.set_len(length),
            Change::RenameTo(to) => fs::rename(&path, other(to)),
            Change::LinkTo(to) => fs::hard_link(&path, volume.join("new")).and_then(|()| replace(to)),
            Change::CloneTo(to) => fs::copy(&path, volume.join("new")).and_then(|_| replace(to)),
            Change::Remove => fs::remove_file(&path),
            Change::SwapDirectories => [("x", "z"), ("y", "x"), ("z", "y")]
                .iter()
                .try_for_each(|(from, to)| fs::rename(volume.join(from), volume.join(to))),
            Change::Sync => file.sync_all(),
        }
        .unwrap();
    }
}

/// As [`described`], but it does not matter whether zeros are holes.
fn contents(root: &Path) -> Vec<(PathBuf, String)> {
    let without_holes = |text: String| text.replace("sparse true", "").replace("sparse false", "");
    described(root).into_iter().map(|(path, text)| (path, without_holes(text))).collect()
}

#[test]
#[ignore = "needs root"]
fn every_change_arrives_whether_it_is_made_between_two_rounds_or_between_the_passes_of_a_snapshot() {
    for (mkfs, options) in [(XFS, "rw"), (BTRFS, "rw"), (BTRFS, "compress"), (BTRFS, "nodatacow")] {
        let (source, target) = (Disk::new(mkfs, options, 400), Disk::new(mkfs, options, 400));
        let rounds = proptest::collection::vec((changes(), changes()), 2..6);
        let mut runner = TestRunner::new(Config { cases: 24, failure_persistence: None, ..Config::default() });
        let result = runner.run(&rounds, |rounds| {
            let (volumes, copy) = ([source.at("data")], |round: usize| target.at(&format!("data--{round}")));
            shell(&source.at("."), "rm -rf data*; mkdir -p data/x data/y");
            shell(&target.at("."), "rm -rf data*");
            for (round, (before, during)) in rounds.iter().enumerate() {
                apply(&volumes[0], before);
                let targets = [RoundTarget { directory: copy(round + 1), base: Some(copy(round)) }];
                let (sender, receiver) = UnixStream::pair().unwrap();
                let announce = |stage: Stage| apply(&volumes[0], if stage == Stage::Freezing { &during[..] } else { &[] });
                std::thread::scope(|scope| {
                    scope.spawn(move || receive_round(&targets, &receiver, &Progress::default()).unwrap());
                    let sent =
                        with_source(&volumes, |source| send_round(source, HOUR, &sender, &announce, &Progress::default()));
                    drop(sender);
                    sent.unwrap();
                });
                assert_eq!(contents(&copy(round + 1)), contents(&volumes[0]), "round {round}");
            }
            Ok(())
        });
        assert!(result.is_ok(), "{mkfs} {options}: {result:?}");
    }
}
