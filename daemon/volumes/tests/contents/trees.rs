//! Makes and compares trees, without the code that is tested.

use std::collections::{BTreeMap, HashMap};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hasher};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::fs::{XattrFlags, lgetxattr, llistxattr, lsetxattr};

/// `user::rwx user:1234:r-x group::r-x mask::r-x other::---`
const ACL: &[u8] =
    b"\x02\0\0\0\x01\0\x07\0\xff\xff\xff\xff\x02\0\x05\0\xd2\x04\0\0\x04\0\x05\0\xff\xff\xff\xff\x10\0\x05\0\xff\xff\xff\xff\x20\0\0\0\xff\xff\xff\xff";

/// On the disk of the build, because /tmp may be in memory, where files behave differently.
pub(crate) fn directory() -> tempfile::TempDir {
    tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap()
}

pub(crate) fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Runs a script in a directory, which it creates.
pub(crate) fn shell(directory: &Path, script: &str) {
    fs::create_dir_all(directory).unwrap();
    // The shell cannot find the path of a directory whose file system is mounted nowhere.
    let output = Command::new("sh").args(["-ec", script]).current_dir(directory).env("PWD", directory).output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
}

/// A tree with everything that tar can hold.
pub(crate) fn make_varied(root: &Path) {
    let long = "n".repeat(150);
    shell(
        root,
        &format!(
            "mkdir -p a/b empty shared {long}/{long}; seq 100000 >a/b/numbers; : >nothing; echo long >{long}/{long}/file
             ln a/b/numbers second; ln second shared/third; ln {long}/{long}/file short; ln -s /etc out; ln -s {long}/{long} far
             mkfifo fifo; ln fifo a/fifo; truncate -s 3M hole; echo read >closed; chmod 400 closed; chmod 2750 a; chmod 750 .
             touch -d '1960-01-02 03:04:05.25' nothing; touch -h -d '2001-02-03 04:05:06.123456789' out"
        ),
    );
    fs::write(root.join(OsStr::from_bytes(b"not \xff\nutf-8")), "bytes").unwrap();
    let sparse = File::create(root.join("sparse")).unwrap();
    (0..40).for_each(|part| sparse.write_all_at(&[7; 5000], 100_000 * part + 4096).unwrap());
    for (path, name, value) in [
        ("", "user.of-root", &b"1"[..]),
        ("second", "user.a=b%3D", b"two\nlines\0\xff"),
        ("sparse", "user.empty", b""),
        ("sparse", "system.posix_acl_access", ACL),
        ("shared", "system.posix_acl_default", ACL),
    ] {
        lsetxattr(root.join(path), name, value, XattrFlags::empty()).unwrap();
    }
    if is_root() {
        shell(
            root,
            "mknod null c 1 3; : >tool; chown 3000000:61234 tool a; chmod 4755 tool; chown -h 999:999 out .; chmod 555 a/b",
        );
    }
    // This needs CAP_SYS_ADMIN, which even root lacks in a container.
    match lsetxattr(root.join("out"), "trusted.of-link", b"1", XattrFlags::empty()) {
        Err(rustix::io::Errno::PERM) if std::env::var_os("DROVER_TEST_PRIVILEGED").is_none() => {}
        result => result.expect("the tests have CAP_SYS_ADMIN"),
    }
}

/// By path: everything that a copy keeps, except the time of access.
pub(crate) fn described(root: &Path) -> BTreeMap<PathBuf, String> {
    let (mut paths, mut first_names, mut all) = (vec![PathBuf::new()], HashMap::new(), BTreeMap::new());
    while let Some(path) = paths.pop() {
        let full = root.join(&path);
        let status = full.symlink_metadata().unwrap();
        let content = if status.is_dir() {
            let mut names: Vec<_> = full.read_dir().unwrap().map(|entry| path.join(entry.unwrap().file_name())).collect();
            names.sort();
            paths.extend(names);
            String::new()
        } else if status.is_file() {
            let mut hasher = DefaultHasher::new();
            hasher.write(&fs::read(&full).unwrap());
            format!("{} bytes {:x}, sparse {}", status.len(), hasher.finish(), status.blocks() * 512 < status.len() / 2)
        } else {
            format!("{:?} {}", full.read_link().ok(), status.rdev())
        };
        let (mut names, mut value) = ([0; 4096], [0; 4096]);
        let length = llistxattr(&full, &mut names[..]).unwrap();
        let mut extended = BTreeMap::new();
        // XFS lists each ACL a second time, in its own format.
        let is_own = |name: &&[u8]| !name.is_empty() && !name.starts_with(b"trusted.SGI_ACL_");
        for name in names[..length].split(|byte| *byte == 0).filter(is_own) {
            let length = lgetxattr(&full, name, &mut value[..]).unwrap();
            extended.insert(name.escape_ascii().to_string(), value[..length].escape_ascii().to_string());
        }
        let first = first_names.entry(status.ino()).or_insert(path.clone());
        let (mode, owner, time) = (status.mode(), (status.uid(), status.gid()), (status.mtime(), status.mtime_nsec()));
        all.insert(path, format!("{mode:o} {owner:?} {time:?} {first:?} {extended:?} {content}"));
    }
    all
}

#[track_caller]
pub(crate) fn assert_same(one: &Path, other: &Path) {
    let (one, other) = (described(one), described(other));
    for path in one.keys().chain(other.keys()) {
        assert_eq!(one.get(path), other.get(path), "{path:?}");
    }
}
