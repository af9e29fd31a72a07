use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use drover_volumes::{Error, Numbers, Progress, Stage, copy_moment, copy_pass};

use crate::disks::{BTRFS, Disk, EXT4, XFS, random_file, with_source};
use crate::trees::{assert_same, described, directory, make_varied, shell};

fn pass(volumes: &[PathBuf], copies: &[PathBuf], is_last: bool) -> Result<Numbers, Error> {
    let progress = Progress::default();
    copy_pass(volumes, copies, is_last, &progress).map(|()| progress.numbers())
}

#[test]
fn the_copies_of_a_move_within_a_node_get_their_names_in_the_last_pass() {
    let directory = directory();
    let at = |name: &str| directory.path().join(name);
    let (volumes, copies) = (["data", "log"].map(at), ["data--1", "log--1"].map(at));
    make_varied(&volumes[0]);
    shell(&volumes[1], "seq 90000 >log");
    pass(&volumes, &copies, false).unwrap();
    assert!(!copies.iter().any(|copy| copy.exists()));
    volumes.iter().for_each(|volume| shell(volume, "echo more >>log"));
    pass(&volumes, &copies, true).unwrap();
    volumes.iter().zip(&copies).for_each(|(volume, copy)| assert_same(volume, copy));

    // A pass that comes too late.
    let live = described(&copies[1]);
    shell(&volumes[1], "rm log");
    pass(&volumes, &copies, true).unwrap();
    assert_eq!(described(&copies[1]), live);
    assert_eq!(directory.path().read_dir().unwrap().count(), 4);
}

#[test]
fn a_copy_of_one_moment_is_made_once_and_never_from_two_moments() {
    let directory = directory();
    let at = |name: &str| directory.path().join(name);
    let (volumes, copies) = (["data", "log"].map(at), ["data--1", "log--1"].map(at));
    let write_both = |text: &str| volumes.iter().for_each(|volume| shell(volume, &format!("printf '{text}' >row")));
    let announce = |stage: Stage| write_both(if stage == Stage::Freezing { "at the freeze" } else { "late" });
    let copy = || with_source(&volumes, |source| copy_moment(source, &copies, &announce, &Progress::default()));
    write_both("early");
    for _ in 0..2 {
        assert_eq!(copy(), Ok(()));
        assert_eq!(copies.each_ref().map(|copy| fs::read_to_string(copy.join("row")).unwrap()), ["at the freeze"; 2]);
        assert_eq!(directory.path().read_dir().unwrap().count(), 4);
    }
    // As after a power failure between the renames.
    shell(&at("log--1.partial"), "mv ../log--1 data");
    assert_eq!(copy(), Ok(()));
    assert_eq!(fs::read_to_string(copies[1].join("row")).unwrap(), "at the freeze");
    assert_eq!(directory.path().read_dir().unwrap().count(), 4);
    fs::remove_dir_all(&copies[1]).unwrap();
    for _ in 0..2 {
        assert_eq!(copy(), Err(Error::Failed("an earlier attempt has made only some directories of the copy".into())));
        assert!(!copies[1].exists());
    }
}

#[test]
fn a_volume_that_is_deleted_during_its_copy_is_not_copied_as_an_empty_one() {
    let directory = directory();
    let (volumes, copies) = ([directory.path().join("data")], [directory.path().join("data--1")]);
    shell(&volumes[0], "echo 1 >row");
    let announce = |_| fs::remove_dir_all(&volumes[0]).unwrap();
    assert!(with_source(&volumes, |source| copy_moment(source, &copies, &announce, &Progress::default())).is_err());
    assert!(!copies[0].exists());
}

#[test]
#[ignore = "needs root"]
fn without_reflinks_a_copy_that_does_not_fit_fails_before_it_takes_space() {
    let disk = Disk::new(EXT4, "rw", 128);
    let (volumes, copies) = ([disk.at("data")], [disk.at("data--1")]);
    // Two of them would fit, but not with the reserve.
    random_file(&volumes[0].join("table"), 45);
    let free = disk.free_megabytes();
    let moment = with_source(&volumes, |source| copy_moment(source, &copies, &|_| panic!("it freezes"), &Progress::default()));
    for error in [pass(&volumes, &copies, false).unwrap_err(), moment.unwrap_err()] {
        assert!(error.to_string().starts_with("the disk is full: the copy needs 45 MiB and must leave 32 MiB"), "{error}");
    }
    assert!(disk.free_megabytes() + 1 >= free && !copies[0].exists());
    shell(&volumes[0], "truncate -s 20M table");
    pass(&volumes, &copies, true).unwrap();
    assert_same(&volumes[0], &copies[0]);
}

#[test]
#[ignore = "needs root"]
fn with_reflinks_a_copy_writes_no_data_and_its_last_pass_only_clones_changed_files() {
    for mkfs in [XFS, BTRFS] {
        let disk = Disk::new(mkfs, "rw", 400);
        let (volumes, copies) = ([disk.at("data")], [disk.at("data--1")]);
        make_varied(&volumes[0]);
        random_file(&volumes[0].join("table"), 160);
        shell(&volumes[0], "seq 90000 >mapped; truncate -s 20M gaps; echo end >>gaps");
        // Its second store goes to a page that is dirty already, unless the first pass has written that.
        let script = "import mmap, sys; f = open('mapped', 'r+b'); m = mmap.mmap(f.fileno(), 0)\n\
                      for byte in b'ab': m[0] = byte; print(flush=True); sys.stdin.readline()";
        let mut python = Command::new("python3");
        python.args(["-c", script]).current_dir(&volumes[0]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut python = python.spawn().unwrap();
        python.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        // The time after which a pass trusts the times of a file.
        std::thread::sleep(Duration::from_millis(2100));
        let first = pass(&volumes, &copies, false).unwrap();
        assert!(python.wait().unwrap().success());
        let table = File::options().write(true).open(volumes[0].join("table")).unwrap();
        table.write_all_at(&[1; 8192], 50 << 20).unwrap();
        let last = pass(&volumes, &copies, true).unwrap();
        assert_same(&volumes[0], &copies[0]);
        assert_eq!((first.bytes_written, last.bytes_written), (0, 0), "{mkfs}");
        assert_eq!(last.bytes_total, Some((160 << 20) + volumes[0].join("mapped").metadata().unwrap().len()), "{mkfs}");
    }
}
