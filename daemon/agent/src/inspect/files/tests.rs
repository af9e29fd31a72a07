//! Queries about sandboxes that a hostile task has prepared.

use super::*;
use drover_systemd::journal::Entry;
use nix::sys::stat::Mode;
use std::fs;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::{MetadataExt, chown, symlink};
use std::os::unix::net::UnixListener;

/// A node with the sandbox of the task `web.1`, which has a dynamic user, and a file `secret` outside it.
struct Node {
    root: tempfile::TempDir,
    sandbox: PathBuf,
}

impl Node {
    fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        let sandbox = root.path().join("private/drover/web.1");
        fs::create_dir_all(sandbox.join("dir")).unwrap();
        fs::create_dir(root.path().join("drover")).unwrap();
        symlink("../private/drover/web.1", root.path().join("drover/web.1")).unwrap();
        fs::write(sandbox.join("dir/file"), "0123456789").unwrap();
        fs::write(root.path().join("secret"), "secret").unwrap();
        Self { root, sandbox }
    }

    fn query(&self, task: &str, path: &str, query: &FileQuery) -> Result<NodeReply, FileError> {
        let output = || {
            let mut output = Output::default();
            for (message, continues) in [("one", false), ("tw", true), ("o", false)] {
                output.add(&Entry { message: message.into(), continues, ..Entry::default() });
            }
            Ok(output)
        };
        let deadline = Instant::now() + Duration::from_secs(3600);
        respond(self.root.path(), &TaskId::new(task), path, query, output, deadline).map_err(|error| match error {
            Error::Rejected(error) => error,
            other => panic!("{path}: {other}"),
        })
    }

    fn page(&self, path: &str, offset: u64, length: u64) -> Result<FilePage, FileError> {
        let NodeReply::File(page) = self.query("web.1", path, &FileQuery::Read { offset, length })? else { panic!("{path}") };
        Ok(page)
    }

    fn read(&self, path: &str) -> Result<String, FileError> {
        self.page(path, 0, 100).map(|page| String::from_utf8(page.bytes().unwrap()).unwrap())
    }

    fn list(&self, path: &str, after: Option<String>) -> Result<FileList, FileError> {
        let NodeReply::Files(list) = self.query("web.1", path, &FileQuery::List { after })? else { panic!("{path}") };
        Ok(list)
    }

    fn sizes(&self, path: &str) -> Vec<String> {
        let files = self.list(path, None).unwrap().entries.into_iter().filter(|entry| entry.name != "dir");
        files.map(|entry| format!("{} {}", entry.name, entry.size)).collect()
    }
}

#[test]
fn a_file_is_read_in_pages() {
    let node = Node::new();
    for (offset, length, expected) in [(0, 4, "0123"), (8, 4, "89"), (10, 4, ""), (u64::MAX, u64::MAX, ""), (3, 0, "")] {
        let page = node.page("/dir/./file", offset, length).unwrap();
        assert_eq!((page.size, page.bytes().unwrap()), (10, expected.into()), "{offset} {length}");
    }
    fs::File::create(node.sandbox.join("huge")).unwrap().set_len(1 << 36).unwrap();
    let page = node.page("huge", 1 << 35, u64::MAX).unwrap();
    assert_eq!((page.size, page.bytes().unwrap().len() as u64), (1 << 36, PAGE_BYTES_MAX));
    assert_ne!(page.identity, node.page("dir/file", 0, 0).unwrap().identity);
    assert_eq!(page.identity, node.page("huge", 0, 0).unwrap().identity);
}

#[test]
fn only_directories_and_regular_files_in_the_sandbox_are_opened() {
    let node = Node::new();
    symlink(node.root.path().join("secret"), node.sandbox.join("absolute")).unwrap();
    symlink("../../../..", node.sandbox.join("dir/up")).unwrap();
    symlink("dir/file", node.sandbox.join("inside")).unwrap();
    symlink("/dev/zero", node.sandbox.join("stdout")).unwrap();
    // Without a writer, opening it for reading would block.
    nix::unistd::mkfifo(&node.sandbox.join("fifo"), Mode::S_IRWXU).unwrap();
    let _listener = UnixListener::bind(node.sandbox.join("socket")).unwrap();
    for (path, expected) in [
        ("absolute", FileError::SymbolicLink),
        ("dir/up", FileError::SymbolicLink),
        ("dir/up/secret", FileError::SymbolicLink),
        ("inside", FileError::SymbolicLink),
        ("stdout", FileError::SymbolicLink),
        ("fifo", FileError::Special),
        ("socket", FileError::Special),
        ("../../../secret", FileError::NotFound),
        (node.root.path().join("secret").to_str().unwrap(), FileError::NotFound),
        ("dir/file/below", FileError::NotFound),
        ("dir/stdout", FileError::NotFound),
    ] {
        assert_eq!((node.read(path), node.list(path, None)), (Err(expected), Err(expected)), "{path}");
    }
    assert_eq!((node.read("dir"), node.read("")), (Err(FileError::Directory), Err(FileError::Directory)));
    assert_eq!(node.list("dir/file", None), Ok(FileList::default()));
    assert_eq!(node.sizes("dir"), ["file 10", "up 11"], "a link is described, not its target");
}

#[test]
fn a_link_in_place_of_the_sandbox_is_not_followed() {
    let node = Node::new();
    let read = FileQuery::Read { offset: 0, length: 9 };
    symlink(node.root.path(), node.root.path().join("drover/web.2")).unwrap();
    symlink(node.root.path(), node.root.path().join("private/drover/web.2")).unwrap();
    assert_eq!(node.query("web.2", "secret", &read), Err(FileError::NoSandbox));
    assert_eq!(node.query("..", "secret", &read), Err(FileError::NoSandbox));
    fs::create_dir(node.root.path().join("drover/named.1")).unwrap();
    assert_eq!(node.query("named.1", "secret", &read), Err(FileError::NotFound), "that of a named account is not private");
}

#[test]
fn a_hard_link_to_a_file_of_another_user_is_not_read() {
    let node = Node::new();
    let secret = node.root.path().join("secret");
    fs::hard_link(&secret, node.sandbox.join("link")).unwrap();
    assert_eq!(node.read("link").as_deref(), Ok("secret"), "the task's own files may have several names");
    // Only root can create files of another user.
    if chown(&secret, Some(fs::metadata(&secret).unwrap().uid() + 1), None).is_ok() {
        fs::remove_file(&secret).unwrap();
        assert_eq!(node.read("link"), Err(FileError::Foreign), "also when it is the last link");
    }
}

#[test]
fn what_replaces_a_checked_file_is_not_read() {
    let node = Node::new();
    let sandbox = Sandbox::open(node.root.path(), &TaskId::new("web.1")).unwrap();
    let (directory, file) = (sandbox.find(&["dir"]).unwrap(), sandbox.find(&["dir", "file"]).unwrap());
    fs::write(node.root.path().join("file"), "secret").unwrap();
    fs::rename(node.sandbox.join("dir"), node.sandbox.join("moved")).unwrap();
    symlink(node.root.path(), node.sandbox.join("dir")).unwrap();
    assert_eq!(file.read(0, 100).unwrap().bytes().unwrap(), b"0123456789");
    assert_eq!(directory.names().unwrap().map(Result::unwrap).collect::<Vec<_>>(), ["file"]);
    assert_eq!(directory.entry("file".as_ref()).unwrap().size, 10);
}

#[test]
fn the_output_is_in_stdout_unless_the_task_has_such_a_file() {
    let node = Node::new();
    assert_eq!((node.read("stdout").unwrap(), node.read("stderr").unwrap()), ("one\ntwo\n".into(), String::new()));
    assert_eq!(node.page("stdout", 4, u64::MAX).unwrap().bytes().unwrap(), b"two\n");
    assert_eq!(node.sizes(""), ["stderr 0", "stdout 8"]);
    fs::write(node.sandbox.join("stdout"), "own").unwrap();
    assert_eq!(node.read("stdout").unwrap(), "own");
    assert_eq!(node.sizes(""), ["stderr 0", "stdout 3"]);
}

#[test]
fn a_large_directory_is_listed_in_pages_that_fit_into_a_reply() {
    let node = Node::new();
    fs::remove_file(node.sandbox.join("dir/file")).unwrap();
    let long = (0..600).map(|number| format!("{}{number:04}", "\u{1}".repeat(250)));
    let mut expected: Vec<String> = long.chain((0..=ENTRIES_MAX + 200).map(|number| format!("{number:04}"))).collect();
    expected.iter().for_each(|name| fs::write(node.sandbox.join("dir").join(name), "").unwrap());
    fs::write(node.sandbox.join("dir").join(OsString::from_vec(vec![b'z', 0xff])), "").unwrap();
    expected.push("z\u{fffd}".to_owned());
    let (mut names, mut pages) = (Vec::<String>::new(), 0);
    loop {
        let list = node.list("dir", names.last().cloned()).unwrap();
        assert!(list.entries.len() <= ENTRIES_MAX && serde_json::to_vec(&list).unwrap().len() < 1 << 20);
        names.extend(list.entries.into_iter().map(|entry| entry.name));
        pages += 1;
        if !list.more {
            break;
        }
    }
    assert!(names == expected && pages == 3, "{} names in {pages} pages", names.len());
}

#[test]
fn a_directory_without_an_end_is_not_searched_beyond_the_deadline() {
    let endless = std::iter::repeat_with(|| Ok("name".into()));
    assert!(matches!(first_names(endless, None, Instant::now()), Err(Error::TooManyEntries)));
}
