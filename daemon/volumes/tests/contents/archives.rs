use std::cell::RefCell;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::Duration;

use drover_volumes::{Error, ImportRules, Progress, Source, Stage, check_start, clean_up_snapshot, export, import};

use crate::trees::{assert_same, described, directory, is_root, make_varied, shell};

const LONG: Duration = Duration::from_secs(30);
const ANYTHING: ImportRules = ImportRules { size: None, is_privileged: true };

fn exported(volume: &Path, writers: &[PathBuf]) -> (Vec<u8>, String) {
    let (mut archive, sentence) = (Vec::new(), RefCell::default());
    let source = Source {
        volumes: &[volume.to_owned()],
        snapshot: &volume.with_extension("export"),
        writers,
        present_writers: None,
        max_freeze: LONG,
    };
    let announce = |stage| {
        if let Stage::Consistent(text) = stage {
            *sentence.borrow_mut() = text;
        }
    };
    export(&source, &mut archive, &announce, &Progress::default()).unwrap();
    (archive, sentence.into_inner())
}

fn imported(volume: &Path, rules: ImportRules, mut archive: &[u8]) -> Result<(), String> {
    let result = import(volume, rules, &mut archive, &Progress::default()).map_err(|error| error.to_string());
    assert!(!volume.with_extension("partial").exists());
    result
}

fn wait_until(is_reached: impl Fn() -> bool) {
    while !is_reached() {
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
}

#[test]
fn the_start_of_a_file_shows_whether_it_can_be_an_archive() {
    let directory = directory();
    let work = directory.path().join("work");
    shell(&work, "seq 100000 > text; tar -cf tar text; tar -cf none -T /dev/null; gzip -k text tar; touch empty");
    for (name, is_archive) in
        [("tar", true), ("tar.gz", true), ("text", false), ("text.gz", false), ("none", false), ("empty", false)]
    {
        let bytes = fs::read(work.join(name)).unwrap();
        let length = bytes.len().min(16 << 10);
        assert_eq!(check_start(&bytes[..length], length == bytes.len()).is_ok(), is_archive, "{name}");
    }
}

#[test]
fn an_export_is_unpacked_whole_by_gnu_tar_and_by_an_import() {
    let directory = directory();
    let at = |name: &str| directory.path().join(name);
    make_varied(&at("volume"));
    let (archive, sentence) = exported(&at("volume"), &[]);
    assert!(sentence.starts_with("no task writes") && archive.len() < 1_200_000, "{sentence}, {}", archive.len());
    fs::write(at("archive"), &archive).unwrap();
    shell(&at("tar"), "tar --warning=no-timestamp --xattrs --xattrs-include='*' --acls -xpf ../archive");
    assert_same(&at("volume"), &at("tar"));
    assert_eq!(imported(&at("import"), ANYTHING, &archive), Ok(()));
    assert_same(&at("volume"), &at("import"));
    // The order is repeated, after an election.
    assert_eq!(imported(&at("import"), ANYTHING, b"never read"), Ok(()));
    assert_same(&at("volume"), &at("import"));
}

#[test]
fn an_import_takes_each_format_of_gnu_tar() {
    let directory = directory();
    let at = |name: &str| directory.path().join(name);
    make_varied(&at("volume"));
    // GNU tar writes it twice, in place of a hard link.
    shell(&at("volume"), "rm a/fifo");
    for (number, options) in [
        "--format=pax --xattrs --acls --sparse --gzip",
        "--format=pax --acls --sparse --sparse-version=0.0",
        "--format=pax --sparse --sparse-version=0.1",
        "--format=gnu --sparse",
        "--format=gnu --gzip",
    ]
    .iter()
    .enumerate()
    {
        let (ours, theirs) = (at(&format!("import{number}")), at(&format!("tar{number}")));
        shell(&at("volume"), &format!("tar {options} -cf ../archive ."));
        shell(&theirs, "tar --warning=no-timestamp --xattrs --xattrs-include='*' --acls -xpf ../archive");
        assert_eq!(imported(&ours, ANYTHING, &fs::read(at("archive")).unwrap()), Ok(()), "{options}");
        assert_same(&theirs, &ours);
    }
    assert_same(&at("volume"), &at("import0"));
}

#[test]
fn an_import_rejects_a_bad_archive_and_leaves_nothing() {
    let directory = directory();
    let at = |name: &str| directory.path().join(name);
    shell(&at("outside"), "echo mine >file");
    shell(&at("files"), "seq 20000 >file; ln file second; ln -s ../../outside door; : >tool; chmod 4755 tool");
    let outside = described(&at("outside"));
    let mut cases = vec![
        ("tar -cP --transform 's,^,../../outside/,' file", "`..` leads out of the volume"),
        ("tar -cP $PWD/file", "it is an absolute path"),
        ("tar -c --transform 's,^file,door/file,' door file", "`door/file` leads through a symbolic link"),
        (
            "tar -c --transform 's,^file,door/file,RS' door file second",
            "`second` is a hard link to `door/file`, which is not in",
        ),
        ("tar -cP --transform 's,^file,../../outside/file,RS' file second", "leads out of the volume"),
        ("tar -c file | head -c 5000", "the archive is truncated"),
        ("tar -c door | head -c 512", "the archive is truncated"),
        ("tar -c door | head -c 1024", "the archive is truncated"),
        ("tar -cz file | head -c -4", "the archive is truncated"),
        ("true", "the archive is truncated"),
        ("tar -c missing || true", "the archive has no members"),
        ("tar -cz file | head -c -8; printf 12345678", "the archive cannot be read"),
        ("tar -c door; tar -c file", "the archive has data after its end"),
        ("tar -c door | head -c 512; cat file", "the archive is corrupt before byte 1024"),
        ("cat file", "not a tar archive"),
        ("tar -c --hard-dereference file second", "more than the volume's size of 150000 bytes"),
        ("tar -c tool", "`tool` is set-user-ID or set-group-ID: only an administrator"),
    ];
    if is_root() {
        cases.push(("mknod null c 1 3; tar -c null", "`null` is a device: only an administrator"));
    }
    for (command, reason) in cases {
        shell(&at("files"), &format!("({command}) >../archive 2>/dev/null"));
        let rules = ImportRules { size: Some(150_000), is_privileged: false };
        let error = imported(&at("volume"), rules, &fs::read(at("archive")).unwrap()).expect_err(command);
        assert!(error.contains(reason), "{command}: {error}");
        assert!(!at("volume").exists());
    }
    assert_eq!(described(&at("outside")), outside);
}

#[test]
fn no_changed_byte_of_a_header_makes_an_import_panic_or_write_elsewhere() {
    let directory = directory();
    let at = |name: &str| directory.path().join(name);
    shell(&at("files"), "mkdir d; truncate -s 1M d/sparse; echo end >>d/sparse; ln -s .. link; tar -cS -b1 -f ../gnu .");
    for archive in [fs::read(at("gnu")).unwrap(), exported(&at("files"), &[]).0] {
        // Without its end, so that nothing is synced.
        let archive = &archive[..archive.len() - 512];
        for (position, byte) in (0..archive.len()).filter(|at| archive[*at] != 0).zip(b"/.7\xff\0\n9".iter().cycle()) {
            let mut changed = archive.to_vec();
            changed[position] = *byte;
            let record = &mut changed[position / 512 * 512..][..512];
            if record[257..].starts_with(b"ustar") {
                let mut header = tar::Header::from_byte_slice(record).clone();
                header.set_cksum();
                record.copy_from_slice(header.as_bytes());
            }
            assert!(imported(&at("volume"), ANYTHING, &changed).is_err());
        }
    }
    assert_eq!(directory.path().read_dir().unwrap().count(), 2);
}

#[test]
fn only_a_whole_archive_of_the_volume_without_privileges_is_verified() {
    let directory = directory();
    let work = directory.path().join("work");
    shell(&work, "head -c 200000 /dev/zero >zeros; echo row >table; install -m 4755 table program");
    for (command, is_whole) in [
        ("tar -c zeros table", true),
        ("tar -cz zeros table", true),
        ("tar -c table zeros | head -c 1024", false),
        ("tar -c zeros table | head -c 102400", false),
        ("tar -cz zeros table | head -c -4", false),
        ("tar -c -T /dev/null", false),
        ("tar -c program", false),
        ("tar -c ./table", true),
        ("tar -C .. -c work/table", false),
        ("tar --no-recursion -c .", false),
        ("false | gzip", false),
        ("seq 1000 | gzip", false),
    ] {
        shell(&work, &format!("{command} >output"));
        let result = drover_volumes::verify(&work, &mut fs::File::open(work.join("output")).unwrap(), &Progress::default());
        assert_eq!(result.is_ok(), is_whole, "{command}: {result:?}");
    }
}

#[test]
fn an_export_has_the_state_in_which_its_writers_were_frozen() {
    let directory = directory();
    let at = |name: &str| directory.path().join(name);
    make_varied(&at("volume"));
    shell(&at("group"), "echo 0 >cgroup.freeze; echo frozen 0 >cgroup.events");
    shell(&at("paused"), "echo 1 >cgroup.freeze; echo frozen 1 >cgroup.events");
    let state = |group: &str| fs::read_to_string(at(group).join("cgroup.freeze")).unwrap().trim().to_owned();
    let (archive, sentence) = std::thread::scope(|scope| {
        let exporting = scope.spawn(|| exported(&at("volume"), &[at("group"), at("paused")]));
        wait_until(|| state("group") == "1" || exporting.is_finished());
        // As after an export that was killed now.
        shell(&at("killed.export"), "cp ../volume.export/frozen .");
        clean_up_snapshot(&at("killed.export")).unwrap();
        assert_eq!(state("group"), "0");
        shell(&at("volume"), "echo 1 >../group/cgroup.freeze; echo last >>second; echo frozen 1 >../group/cgroup.events");
        exporting.join().unwrap()
    });
    assert!(sentence.contains("frozen for"), "{sentence}");
    assert_eq!([state("group"), state("paused")], ["0", "1"]);
    assert_eq!(imported(&at("import"), ANYTHING, &archive), Ok(()));
    assert_same(&at("volume"), &at("import"));
    clean_up_snapshot(&at("volume.export")).unwrap();
    assert!(!at("volume.export").exists());
}

#[test]
fn a_path_that_is_too_long_fails_an_export_without_advice_about_the_freeze() {
    let directory = directory();
    let at = |name: &str| directory.path().join(name);
    shell(&at("volume"), &format!("mkdir -p {}", format!("{}/", "x".repeat(250)).repeat(17)));
    let source = Source {
        volumes: &[at("volume")],
        snapshot: &at("volume.export"),
        writers: &[at("group")],
        present_writers: None,
        max_freeze: LONG,
    };
    let error = export(&source, &mut Vec::new(), &|_| {}, &Progress::default()).unwrap_err().to_string();
    assert!(error.ends_with("has more than 4095 bytes or 256 levels"), "{error}");
}

#[test]
fn the_volumes_of_an_instance_have_one_moment_or_nothing_is_frozen() {
    for max_freeze in [LONG, Duration::ZERO] {
        let directory = directory();
        let at = |name: &str| directory.path().join(name);
        let (volumes, stages) = (["data", "log"].map(at), RefCell::new(Vec::new()));
        volumes.iter().for_each(|volume| shell(volume, "echo early >row"));
        shell(&at("group"), "echo 0 >cgroup.freeze; echo frozen 1 >cgroup.events");
        let write_both = |text: &str| volumes.iter().for_each(|volume| fs::write(volume.join("row"), text).unwrap());
        let announce = |stage| {
            write_both(if stage == Stage::Freezing { "at the freeze" } else { "late" });
            if stage == Stage::Written {
                fs::copy(at("stream"), at(&format!("{}.end", stages.borrow().len()))).unwrap();
            }
            stages.borrow_mut().push(stage);
        };
        let source = Source {
            volumes: &volumes,
            snapshot: &at("data.backup"),
            writers: &[at("group")],
            present_writers: None,
            max_freeze,
        };
        let result = export(&source, &mut fs::File::create(at("stream")).unwrap(), &announce, &Progress::default());
        clean_up_snapshot(source.snapshot).unwrap();
        if max_freeze.is_zero() {
            assert!(result.unwrap_err().to_string().starts_with("nothing was frozen") && stages.borrow().is_empty());
            continue;
        }
        let (first, both) = (fs::read(at("2.end")).unwrap(), fs::read(at("3.end")).unwrap());
        for (name, archive) in [("first", &first[..]), ("second", &both[first.len()..])] {
            assert_eq!(imported(&at(name), ANYTHING, archive), Ok(()));
            assert_eq!(fs::read_to_string(at(name).join("row")).unwrap(), "at the freeze");
        }
    }
}

#[test]
fn a_snapshot_freezes_the_writers_of_its_moment() {
    for has_writer in [true, false] {
        let directory = directory();
        let at = |name: &str| directory.path().join(name);
        shell(&at("volume"), "echo early >row");
        shell(&at("new"), "echo 0 >cgroup.freeze; echo frozen 1 >cgroup.events");
        let (writers, later) = (Vec::from_iter(has_writer.then(|| at("exited"))), RefCell::new(vec!["new", "exits"]));
        let ask = || vec![at(later.borrow_mut().pop().unwrap())];
        let (volumes, snapshot, mut archive) = (&[at("volume")], &at("volume.backup"), Vec::new());
        let source = Source { volumes, snapshot, writers: &writers, present_writers: Some(&ask), max_freeze: LONG };
        let announce = |stage| fs::write(at("volume/row"), if stage == Stage::Freezing { "frozen" } else { "late" }).unwrap();
        assert_eq!(export(&source, &mut archive, &announce, &Progress::default()), Ok(()));
        assert_eq!(imported(&at("import"), ANYTHING, &archive), Ok(()));
        assert_eq!(["import/row", "new/cgroup.freeze"].map(|name| fs::read_to_string(at(name)).unwrap()), ["frozen", "0"]);
    }
}

#[test]
fn an_export_does_not_thaw_a_task_that_the_export_of_its_other_volume_needs_frozen() {
    let directory = directory();
    let at = |name: &str| directory.path().join(name);
    ["one", "other"].into_iter().for_each(|volume| shell(&at(volume), "echo row >table"));
    // The second export waits for `slow` after it has frozen `task`.
    ["task", "slow"].into_iter().for_each(|group| shell(&at(group), "echo 0 >cgroup.freeze; echo frozen 0 >cgroup.events"));
    let is_frozen = |group: &str| fs::read(at(group).join("cgroup.freeze")).unwrap() == b"1";
    let stays_frozen = std::thread::scope(|scope| {
        let first = scope.spawn(|| exported(&at("one"), &[at("task")]));
        wait_until(|| is_frozen("task") || first.is_finished());
        let second = scope.spawn(|| exported(&at("other"), &[at("task"), at("slow")]));
        wait_until(|| at("other.export/known").exists() || second.is_finished());
        shell(&at("task"), "echo frozen 1 >cgroup.events");
        first.join().unwrap();
        wait_until(|| is_frozen("slow") || second.is_finished());
        let stays_frozen = is_frozen("task");
        shell(&at("slow"), "echo frozen 1 >cgroup.events");
        stays_frozen
    });
    assert!(stays_frozen && !is_frozen("task"));
}

#[test]
fn an_export_without_a_snapshot_fails_if_a_task_starts_to_write() {
    struct Changing<'a>(&'a Path);
    impl Write for Changing<'_> {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            shell(self.0, "touch large");
            Ok(bytes.len())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }
    let directory = directory();
    shell(directory.path(), "seq 900000 >large");
    let source = Source {
        volumes: &[directory.path().to_owned()],
        snapshot: Path::new("unused"),
        writers: &[],
        present_writers: None,
        max_freeze: LONG,
    };
    let result = export(&source, &mut Changing(directory.path()), &|_| {}, &Progress::default());
    assert_eq!(result, Err(Error::Interrupted("a process has changed `large` while the volume was read".into())));
}
