use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use drover_volumes::{Backup, Batch, Error, ImportRules, Progress, Source, Stage};
use drover_volumes::{back_up, check_archive, clean_up_snapshot, import, read_parts};

use crate::disks::{BTRFS, Disk, XFS};
use crate::trees::{assert_same, described, directory, make_varied, shell};

const ANYTHING: ImportRules = ImportRules { size: None, is_privileged: true };

/// The contents of parts by their paths.
type Snapshot = BTreeMap<PathBuf, Vec<u8>>;

/// The volume `data` with a task, and a repository that treats stubs as restic does.
struct Node {
    directory: tempfile::TempDir,
    /// Used in place of the directory.
    disk: Option<Disk>,
    /// The id of each is its index. One that was forgotten is empty.
    snapshots: RefCell<Vec<Snapshot>>,
    restores: Cell<u32>,
}

/// What a backup has read from the volume, and what it has uploaded, in bytes.
#[derive(Debug)]
struct Cost {
    read: u64,
    uploaded: u64,
}

impl Node {
    fn new() -> Self {
        Self::on(None)
    }

    fn on(disk: Option<Disk>) -> Self {
        let node = Self { directory: directory(), disk, snapshots: RefCell::default(), restores: Cell::new(0) };
        shell(&node.at("task"), "echo 0 >cgroup.freeze; echo 'frozen 1' >cgroup.events");
        make_varied(&node.at("data"));
        node.write("head -c 13M /dev/urandom >large; mkdir many; head -c 20M /dev/urandom | split -b 20K -a 3 - many/");
        node
    }

    fn at(&self, name: &str) -> PathBuf {
        self.disk.as_ref().map_or_else(|| self.directory.path().join(name), |disk| disk.at(name))
    }

    fn write(&self, script: &str) {
        shell(&self.at("data"), script);
    }

    /// `before_freeze`: what the task writes after the last pass beside it.
    fn back_up(&self, is_full: bool, before_freeze: &str) -> Result<Cost, Error> {
        let (scratch, progress, uploaded) = (self.at("data.backup"), Progress::default(), Cell::new(0));
        let (volumes, writers, max_freeze) = ([self.at("data")], [self.at("task")], Duration::from_secs(60));
        let source = Source { volumes: &volumes, snapshot: &scratch, writers: &writers, present_writers: None, max_freeze };
        let backup = Backup { source, names: &["data".to_owned()], saved: &self.at("data.saved"), is_full };
        let upload = |batch: Batch| {
            assert!(fs::read(self.at("task/cgroup.freeze")).unwrap().starts_with(b"0"), "the freeze waits for the destination");
            uploaded.set(uploaded.get() + batch.new_bytes);
            Ok(self.save(&scratch.join("data/data"), &batch))
        };
        let announce = |stage| {
            if stage == Stage::Freezing {
                self.write(before_freeze);
            }
        };
        let result = back_up(&backup, &upload, &announce, &progress);
        clean_up_snapshot(&scratch).unwrap();
        result.map(|()| Cost { read: progress.numbers().bytes, uploaded: uploaded.get() })
    }

    fn save(&self, directory: &Path, batch: &Batch) -> Option<String> {
        let mut snapshots = self.snapshots.borrow_mut();
        let parent = batch.parent.as_ref().map(|id| &snapshots[id.parse::<usize>().unwrap()]);
        let (mut snapshot, mut stubs) = (Snapshot::new(), 0);
        for file in directory.read_dir().unwrap().flat_map(|shard| shard.unwrap().path().read_dir().unwrap()) {
            let path = file.unwrap().path();
            let (name, status) = (path.strip_prefix(directory).unwrap().to_owned(), path.metadata().unwrap());
            let (known, is_stub) = (parent.and_then(|parent| parent.get(&name)), status.mode() & 0o777 == 0);
            assert!(is_stub || known.is_none(), "restic would not count {name:?} as new");
            let content = if is_stub { known?.clone() } else { fs::read(&path).unwrap() };
            assert_eq!(content.len() as u64, status.len());
            stubs += u64::from(is_stub);
            snapshot.insert(name, content);
        }
        assert_eq!((stubs, snapshot.len() as u64 - stubs), (batch.stubs, batch.new_files));
        snapshots.push(snapshot);
        Some((snapshots.len() - 1).to_string())
    }

    fn newest(&self) -> Snapshot {
        self.snapshots.borrow().last().unwrap().clone()
    }

    fn restore(&self, snapshot: &Snapshot) -> Result<PathBuf, Error> {
        let target = self.at(&format!("restored-{}", self.restores.replace(self.restores.get() + 1)));
        let result = read_parts(&mut &dump(snapshot)[..], |archive| import(&target, ANYTHING, archive, &Progress::default()));
        assert_eq!(result.is_ok(), target.exists());
        result.map(|()| target)
    }

    #[track_caller]
    fn assert_saved(&self) {
        assert_same(&self.at("data"), &self.restore(&self.newest()).unwrap());
    }
}

/// A backup only relies on the times of files that have not changed for 2 s.
fn let_files_age() {
    std::thread::sleep(Duration::from_millis(2100));
}

/// As `restic dump` writes it.
fn dump(snapshot: &Snapshot) -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());
    for (path, content) in snapshot {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        header.set_mode(0);
        header.set_uid(0);
        header.set_gid(0);
        archive.append_data(&mut header, Path::new("data").join(path), &content[..]).unwrap();
    }
    archive.into_inner().unwrap()
}

/// Whether a backup relies on the times of files on the disk of the tests.
fn has_reliable_times(path: &Path) -> bool {
    [0xef53, 0x5846_5342, 0x9123_683e].contains(&(rustix::fs::statfs(path).unwrap().f_type as u32))
}

#[test]
fn the_parts_of_a_backup_are_an_archive_for_an_import_a_check_and_gnu_tar() {
    let node = Node::new();
    node.write("truncate -s 30M holes; for at in 3 4 17; do dd if=large of=holes bs=1M count=2 seek=$at conv=notrunc status=none; done");
    node.back_up(false, ":").unwrap();
    node.assert_saved();
    let dump = dump(&node.newest());
    read_parts(&mut &dump[..], |archive| check_archive(&node.at("check"), ANYTHING, archive, &Progress::default())).unwrap();
    assert_same(&node.at("data"), &node.at("check/data"));
    fs::write(node.at("dump"), dump).unwrap();
    let options = "--warning=no-timestamp --delay-directory-restore --xattrs --xattrs-include='*' --acls";
    shell(&node.at("tar"), &format!("tar -xOf ../dump | tar {options} -xpf -"));
    assert_same(&node.at("data"), &node.at("tar"));
}

#[test]
fn a_later_backup_only_costs_what_has_changed_and_misses_nothing() {
    let node = Node::new();
    let_files_age();
    assert!(node.back_up(false, ":").unwrap().uploaded > 33 << 20);
    let (first, before) = (node.newest(), described(&node.at("data")));
    let cost = node.back_up(false, ":").unwrap();
    assert!(!has_reliable_times(&node.at("data")) || (cost.read, cost.uploaded) == (0, 0), "{cost:?}");
    let keeping_time = |file| {
        format!("touch -r {file} ../time; printf changed | dd of={file} conv=notrunc status=none; touch -r ../time {file}")
    };
    for change in [
        keeping_time("large").as_str(),
        keeping_time("many/aab").as_str(),
        "cp -p many/aac ../twin; printf other | dd of=../twin conv=notrunc status=none; touch -r many/aac ../twin; mv ../twin many/aac",
        "rm many/aad; mv many/aae many/moved",
        "chmod 600 many/aaf; chmod 700 many",
        "rm second; ln many/aag many/link",
        "mv shared swapped; mv empty shared; mv swapped empty",
        "truncate -s 5M large",
    ] {
        node.write(change);
        let cost = node.back_up(false, ":").unwrap();
        assert!(cost.uploaded < 26 << 20, "{change}: {cost:?}");
        node.assert_saved();
    }
    assert_eq!(described(&node.restore(&first).unwrap()), before);
}

#[test]
fn only_the_changed_piece_of_a_large_file_is_uploaded() {
    let node = Node::new();
    let_files_age();
    node.back_up(false, ":").unwrap();
    node.write("printf changed | dd of=large bs=1M seek=9 conv=notrunc status=none");
    let cost = node.back_up(false, ":").unwrap();
    assert!((4 << 20..5 << 20).contains(&cost.uploaded), "{cost:?}");
    node.assert_saved();
}

#[test]
fn times_of_access_make_no_new_parts() {
    let node = Node::new();
    node.back_up(false, ":").unwrap();
    // This changes their stamps, so they are read again, as all files are after a boot.
    node.write("touch -a -h -d 2002-02-02 large many many/aab out");
    let cost = node.back_up(false, ":").unwrap();
    assert!(cost.read > 13 << 20 && cost.uploaded == 0, "{cost:?}");
    node.assert_saved();
}

#[test]
fn a_backup_has_the_moment_of_its_freeze() {
    let node = Node::new();
    let_files_age();
    let late =
        "printf late | dd of=large bs=1M seek=5 conv=notrunc status=none; echo late >many/aab; rm many/aac; echo late >new";
    node.back_up(false, late).unwrap();
    node.assert_saved();
    assert_eq!(fs::read(node.at("data/new")).unwrap(), b"late\n");
}

#[test]
#[ignore = "needs root"]
fn with_reflinks_the_freeze_brings_the_clones_of_large_files_up_to_date() {
    for mkfs in [XFS, BTRFS] {
        let node = Node::on(Some(Disk::new(mkfs, "rw", 600)));
        node.write("for name in longer shorter replaced; do head -c 3000000 /dev/urandom >$name; done");
        let late = "printf late | dd of=large bs=1M seek=5 conv=notrunc status=none; seq 90000 >>longer
                    truncate -s 2000000 shorter; head -c 3000000 /dev/urandom >next; mv next replaced";
        node.back_up(false, late).unwrap();
        node.assert_saved();
    }
}

#[test]
fn what_the_node_remembers_can_only_make_a_backup_slower() {
    let node = Node::new();
    let_files_age();
    node.back_up(false, ":").unwrap();
    let faults: [(&dyn Fn(), bool); 5] = [
        (&|| node.snapshots.borrow_mut().last_mut().unwrap().clear(), false),
        (&|| _ = node.snapshots.borrow_mut().last_mut().unwrap().pop_first(), false),
        (&|| node.write("truncate -s -1 ../data.saved"), false),
        (&|| node.write("printf 12345678 | dd of=../data.saved bs=1 seek=100 conv=notrunc status=none"), false),
        (&|| node.snapshots.borrow_mut().last_mut().unwrap().values_mut().for_each(|content| content.fill(0)), true),
    ];
    for (fault, is_full) in faults {
        fault();
        assert!(node.back_up(is_full, ":").unwrap().uploaded > 33 << 20);
        node.assert_saved();
    }
    // The file of an older backup, whose snapshot is still there.
    node.write("cp ../data.saved ../older; echo newer >many/aab");
    node.back_up(false, ":").unwrap();
    node.write("cp ../older ../data.saved");
    node.back_up(false, ":").unwrap();
    node.assert_saved();
}

#[test]
fn an_uploaded_backup_counts_although_the_node_cannot_remember_it() {
    let node = Node::new();
    node.back_up(false, ":").unwrap();
    // `mkdir` also fails if a full backup has kept the former file. No rename replaces a directory with a file.
    node.back_up(true, "mkdir ../data.saved; echo newer >many/aab").unwrap();
    node.assert_saved();
}

#[test]
fn a_restore_notices_a_part_that_is_wrong_or_missing() {
    let node = Node::new();
    node.back_up(false, ":").unwrap();
    let whole = node.newest();
    for name in [whole.keys().next(), whole.keys().nth(whole.len() / 2), whole.keys().next_back()].map(Option::unwrap) {
        let (mut lacking, mut wrong) = (whole.clone(), whole.clone());
        lacking.remove(name);
        wrong.get_mut(name).unwrap()[0] ^= 1;
        assert!(matches!(node.restore(&lacking), Err(Error::Failed(_))), "{name:?}");
        assert!(matches!(node.restore(&wrong), Err(Error::Failed(why)) if why.contains("checksum")), "{name:?}");
    }
}
