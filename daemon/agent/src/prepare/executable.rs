//! Finds out why the kernel will not execute a program that exists. Its own error names neither the interpreter nor the
//! loader, and the exit status of the task tells even less.
//!
//! Only what is certain is reported: a task is not started after it.

use drover_core::model::tasks::task::{Program, TaskSpec};
use drover_core::node::unit::StartError;
use itertools::Itertools;
use nix::errno::Errno;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, open, openat2};
use nix::sys::stat::Mode;
use std::fs::File;
use std::io::Read;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// How much of a file is read. The name of a loader follows the headers of its program.
const HEAD_BYTES: u64 = 4096;

/// The kernel reads this much of a script's first line, and follows this many interpreters.
const LINE_BYTES_MAX: usize = 255;
const INTERPRETERS_MAX: usize = 4;

/// The `PATH` that systemd gives a task.
const SYSTEMD_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin";

/// Directories that a task may see differently from the agent.
const PRIVATE: &[&str] = &["/dev", "/home", "/proc", "/root", "/run/user", "/tmp", "/var/tmp"];

/// How long a start waits for a slow file system.
const TIMEOUT: Duration = Duration::from_secs(1);

/// What a process is about to execute.
#[derive(Debug)]
pub struct Execution<'a> {
    /// Its root directory: `/` on the node, or that of a container.
    pub root: &'a Path,
    /// Its working directory, if that is known.
    pub directory: Option<&'a str>,
    /// Its `PATH`.
    pub path: &'a str,
    /// The program and its arguments.
    pub arguments: &'a [&'a str],
}

/// A file as the process finds it.
enum Found {
    Missing,
    Unknown,
    /// The start of an executable file.
    Head(Vec<u8>),
}

/// Checks the program of a task without an image.
///
/// # Errors
/// It exists, and cannot be executed.
pub(crate) async fn check(spec: Arc<TaskSpec>) -> Result<(), StartError> {
    let look = move || {
        let arguments = match &spec.program {
            Program::Shell(line) => vec!["/bin/sh", "-c", line],
            Program::Argv(words) => words.iter().map(String::as_str).collect_vec(),
        };
        let directory = spec.properties.get("WorkingDirectory").map(String::as_str).filter(|path| path.starts_with('/'));
        let path = spec.env.get("PATH").unwrap_or(SYSTEMD_PATH);
        Execution { root: Path::new("/"), directory, path, arguments: &arguments }.obstacle()
    };
    match tokio::time::timeout(TIMEOUT, tokio::task::spawn_blocking(look)).await {
        Ok(Ok(Some(why))) => Err(StartError::Missing(format!("its program cannot be executed: {why}"))),
        _ => Ok(()),
    }
}

/// Checks an entry of `files` with the content `bytes`, if it is the program of a task without an image. Its interpreter may be another entry.
pub(crate) fn check_file(program: &Program, path: &str, bytes: &[u8]) -> Result<(), String> {
    let program = match program {
        Program::Shell(line) => only_program(line),
        Program::Argv(words) => words.first().map(String::as_str).filter(|word| word.contains('/')),
    };
    let script = bytes.strip_prefix(b"#!").filter(|_| program.is_some_and(|program| program.trim_start_matches("./") == path));
    script.and_then(|rest| interpreter_of(Path::new(path), rest)).transpose().map(drop)
}

impl Execution<'_> {
    /// Returns why the program cannot be executed, with the remedy. Of a shell's line, it examines only a single command that
    /// names its program by a path.
    pub fn obstacle(&self) -> Option<String> {
        let (program, has_shell) = match self.arguments {
            ["/bin/sh", "-c", line, ..] => (only_program(line)?, true),
            // On the node, a shell executes the program of every task.
            [program, ..] => (*program, self.is_on_node()),
            [] => return None,
        };
        let candidates: Vec<PathBuf> = match program.contains('/') {
            true => vec![program.into()],
            false => self.path.split(':').map(|directory| Path::new(directory).join(program)).collect_vec(),
        };
        // The search continues after a file that cannot be executed.
        let mut first = None;
        for path in candidates {
            let why = match self.find(&path) {
                Found::Missing => continue,
                Found::Unknown => return None,
                Found::Head(head) if !has_shell && is_bare_script(&head) => format!(
                    "{} is text that does not start with #!: make its first line #!/bin/sh, without a byte order mark",
                    path.display()
                ),
                Found::Head(head) => self.obstacle_of(&path, &head, INTERPRETERS_MAX)?,
            };
            first.get_or_insert(why);
        }
        first.or_else(|| (!has_shell).then(|| format!("{program} is not in the container")))
    }

    fn obstacle_of(&self, path: &Path, head: &[u8], interpreters_left: usize) -> Option<String> {
        let (name, place) = (path.display(), if self.is_on_node() { "on the node" } else { "in the container" });
        let (needed, why) = match head.strip_prefix(b"#!") {
            Some(rest) => {
                let interpreter = match interpreter_of(path, rest)? {
                    Ok(interpreter) => interpreter,
                    Err(why) => return Some(why),
                };
                let why = format!(
                    "{name} needs the interpreter {interpreter}, which is not {place}: install it, or change the #! line"
                );
                (interpreter, why)
            }
            None => {
                let loader = loader_of(head)?;
                (
                    loader,
                    format!(
                        "{name} needs the loader {loader}, which is not {place}: it was built for another C library or distribution"
                    ),
                )
            }
        };
        match self.find(Path::new(needed)) {
            Found::Missing => Some(why),
            Found::Unknown => None,
            Found::Head(head) => self.obstacle_of(Path::new(needed), &head, interpreters_left.checked_sub(1)?),
        }
    }

    fn is_on_node(&self) -> bool {
        self.root == Path::new("/")
    }

    fn find(&self, path: &Path) -> Found {
        let look = || {
            let path = if path.is_absolute() { path.to_owned() } else { Path::new(self.directory?).join(path) };
            if self.is_on_node() && !is_same_for_tasks(&path) {
                return None;
            }
            // Opening a device or a FIFO could have an effect, so the type is checked first.
            let flags = OFlag::O_PATH | OFlag::O_CLOEXEC;
            let how = OpenHow::new().flags(flags).resolve(ResolveFlag::RESOLVE_IN_ROOT | ResolveFlag::RESOLVE_NO_MAGICLINKS);
            let opened = match self.is_on_node() {
                // `RestrictSUIDSGID=` denies openat2(2) to the agent.
                true => open(&path, flags, Mode::empty()),
                false => openat2(File::open(self.root).ok()?, &path, how),
            };
            let file = match opened {
                Err(Errno::ENOENT | Errno::ENOTDIR) => return Some(Found::Missing),
                opened => File::from(opened.ok()?),
            };
            // The message must not quote a file of the node that the author of the definition may not read.
            let is_public = |mode| !self.is_on_node() || mode & 0o004 != 0;
            file.metadata().ok().filter(|found| found.is_file() && found.mode() & 0o111 != 0 && is_public(found.mode()))?;
            let mut head = Vec::new();
            File::open(format!("/proc/self/fd/{}", file.as_raw_fd())).ok()?.take(HEAD_BYTES).read_to_end(&mut head).ok()?;
            Some(Found::Head(head))
        };
        look().unwrap_or(Found::Unknown)
    }
}

/// Whether the part of a path that exists leads to a place that the agent sees as tasks do.
fn is_same_for_tasks(path: &Path) -> bool {
    let real = path.ancestors().find(|part| part.symlink_metadata().is_ok()).and_then(|part| part.canonicalize().ok());
    real.is_some_and(|real| PRIVATE.iter().all(|private| !real.starts_with(private)))
}

/// The program of a line that has one command, if it is a path that the shell does not expand.
fn only_program(line: &str) -> Option<&str> {
    let program = line.split([' ', '\t', '\n']).find(|word| !word.is_empty() && *word != "exec")?;
    let is_plain = program.contains('/') && program.chars().all(|c| c.is_ascii_alphanumeric() || "/._-+@".contains(c));
    (is_plain && !line.trim().replace(">&", "").contains([';', '|', '&', '\n'])).then_some(program)
}

/// The interpreter of the script at `path`, which has `rest` after its `#!`. The error says that no such program can exist.
fn interpreter_of<'a>(path: &Path, rest: &'a [u8]) -> Option<Result<&'a str, String>> {
    let line = &rest[..rest.iter().take(LINE_BYTES_MAX - 2).position(|byte| *byte == b'\n')?];
    let words: Vec<&str> = std::str::from_utf8(line).ok()?.split([' ', '\t']).filter(|w| !w.is_empty()).collect_vec();
    let interpreter = *words.first()?;
    // After an option, a carriage return may be harmless.
    if line.ends_with(b"\r") && (words.len() == 1 || (words.len() == 2 && interpreter.ends_with("/env"))) {
        return Some(Err(format!("the first line of {} ends with CRLF, as on Windows: save the file with LF", path.display())));
    }
    Some(Ok(interpreter))
}

fn is_bare_script(head: &[u8]) -> bool {
    !head.starts_with(b"#!") && !head.contains(&0)
}

/// The `PT_INTERP` of a program for this machine (elf(5)). An emulator may find the loader of another one elsewhere.
fn loader_of(head: &[u8]) -> Option<&str> {
    const PT_INTERP: usize = 3;
    let number = |at: usize, bytes: usize| {
        let field = head.get(at..at.checked_add(bytes)?)?;
        usize::try_from(field.iter().rev().fold(0, |sum, byte| sum << 8 | u64::from(*byte))).ok()
    };
    let machine = match std::env::consts::ARCH {
        "x86_64" => 62,
        "aarch64" => 183,
        _ => return None,
    };
    // 64 bits, little-endian.
    if !head.starts_with(b"\x7fELF\x02\x01") || number(18, 2)? != machine {
        return None;
    }
    let (table, size, count) = (number(32, 8)?, number(54, 2)?, number(56, 2)?);
    let header = (0..count).filter_map(|index| table.checked_add(index * size)).find(|at| number(*at, 4) == Some(PT_INTERP))?;
    std::ffi::CStr::from_bytes_until_nul(head.get(number(header + 8, 8)?..)?).ok()?.to_str().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{PermissionsExt, symlink};

    #[test]
    fn only_a_program_that_cannot_be_executed_has_an_obstacle() {
        let root = tempfile::tempdir().unwrap();
        let dynamic = std::fs::read("/bin/sh").unwrap();
        let files: [(&str, &[u8]); 11] = [
            ("sh", b"\x7fELF\0"),
            ("good", b"#! /bin/link -e\n"),
            ("needs-bash", b"#!/bin/bash\n"),
            ("nested", b"#!/bin/bash-script\n"),
            ("bash-script", b"#!/bin/missing\n"),
            ("crlf", b"#!/bin/sh\r\n"),
            ("crlf-env", b"#!/usr/bin/env python3\r\n"),
            ("crlf-option", b"#!/bin/sh -w\r\n"),
            ("bare", b"echo a\n"),
            ("marked", b"\xef\xbb\xbf#!/bin/sh\n"),
            ("dynamic", &dynamic),
        ];
        std::fs::create_dir(root.path().join("bin")).unwrap();
        symlink("/bin/sh", root.path().join("bin/link")).unwrap();
        for (name, content) in files {
            let path = root.path().join("bin").join(name);
            std::fs::write(&path, content).unwrap();
            std::fs::set_permissions(path, PermissionsExt::from_mode(0o755)).unwrap();
        }
        let shell = |line| vec!["/bin/sh", "-c", line];
        for (arguments, expect) in [
            (vec!["good"], None),
            (vec!["crlf-option"], None),
            (vec!["needs-bash"], Some("/bin/needs-bash needs the interpreter /bin/bash, which is not in the container")),
            (vec!["./nested"], Some("/bin/bash-script needs the interpreter /bin/missing")),
            (vec!["crlf"], Some("ends with CRLF")),
            (vec!["crlf-env"], Some("ends with CRLF")),
            (vec!["bare"], Some("does not start with #!")),
            (vec!["marked"], Some("byte order mark")),
            (vec!["dynamic"], Some("needs the loader /")),
            (vec!["absent"], Some("absent is not in the container")),
            (shell("exec /bin/crlf a 2>&1"), Some("ends with CRLF")),
            (shell("/bin/crlf || true"), None),
            (shell("/bin/bare"), None),
            (shell("/bin/absent"), None),
        ] {
            let execution = Execution { root: root.path(), directory: Some("/bin"), path: "/sbin:/bin", arguments: &arguments };
            let why = execution.obstacle();
            assert!(
                expect.map_or(why.is_none(), |text| why.as_ref().is_some_and(|why| why.contains(text))),
                "{arguments:?}: {why:?}"
            );
        }
    }

    #[test]
    fn a_file_with_crlf_is_only_rejected_as_the_program() {
        for (program, path, is_rejected) in [
            (Program::Shell("exec ./run a".into()), "run", true),
            (Program::Argv(vec!["/etc/run".into()]), "/etc/run", true),
            (Program::Shell("python3 ./run".into()), "run", false),
            (Program::Argv(vec!["run".into()]), "run", false),
        ] {
            assert_eq!(check_file(&program, path, b"#!/usr/bin/env python3\r\n").is_err(), is_rejected, "{program:?}");
            assert_eq!(check_file(&program, path, b"#!/bin/sh\n"), Ok(()));
        }
    }
}
