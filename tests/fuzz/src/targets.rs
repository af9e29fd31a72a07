//! The table of targets, and their stored inputs.

mod archives;
mod clients;
mod disk;
mod mesos;
mod nodes;
mod systemd;
mod texts;

use std::path::{Path, PathBuf};

/// A fuzz target for one kind of input.
#[derive(Debug, Clone, Copy)]
pub struct Target {
    /// Name of the target and of its corpus directory.
    pub name: &'static str,
    /// Description of the input.
    pub input: &'static str,
    /// Panics if a property does not hold for the bytes.
    pub run: fn(&[u8]),
}

/// All targets.
pub const TARGETS: &[Target] = &[
    Target {
        name: "requests",
        input: "HTTP requests: request line, headers, body; `%%` between requests",
        run: clients::requests,
    },
    Target { name: "app", input: "an app or a list of apps for /v2/apps", run: clients::app },
    Target { name: "chronos-job", input: "a job for /v1/scheduler", run: clients::chronos_job },
    Target { name: "drover-api", input: "a request or response body of /drover/v1", run: clients::drover_api },
    Target {
        name: "mesos-call",
        input: "a call of a framework to /api/v1/scheduler, in JSON or protobuf",
        run: mesos::scheduler_call,
    },
    Target {
        name: "mesos-executor",
        input: "a call of an executor to /api/v1/executor, in JSON or protobuf",
        run: mesos::executor_call,
    },
    Target {
        name: "mesos-operator",
        input: "a call of an operator to /api/v1 in JSON or protobuf, or the name of a form and its fields, one per line",
        run: mesos::operator_call,
    },
    Target { name: "agent-message", input: "messages from an agent to the leader, one per line", run: nodes::agent_messages },
    Target { name: "master-message", input: "messages from a leader to an agent, one per line", run: nodes::master_messages },
    Target { name: "join", input: "a request to join, with its token and signing request", run: nodes::join },
    Target { name: "log-entry", input: "entries of the replicated log, one per line", run: disk::log_entries },
    Target {
        name: "log-segment",
        input: "segments of the log: frames H, E, T, bytes `!`, a new file `#`, one per line",
        run: disk::log_segments,
    },
    Target {
        name: "snapshot",
        input: "the content of a snapshot: one line with its metadata, then the state",
        run: disk::snapshot,
    },
    Target {
        name: "raft-file",
        input: "`seal` or `raw` and a file name; the file's content on the next lines",
        run: disk::raft_file,
    },
    Target { name: "ledger", input: "an agent's ledger", run: disk::ledger },
    Target {
        name: "volume-archive",
        input: "a tar archive for a volume; its checksums are corrected",
        run: archives::volume_archive,
    },
    Target { name: "configuration", input: "drover.toml", run: texts::configuration },
    Target { name: "schedule", input: "a repeating interval of ISO 8601; a time zone on the next line", run: texts::schedule },
    Target { name: "names", input: "an id, name, selector, token, time or duration", run: texts::names },
    Target {
        name: "dbus",
        input: "a message of systemd: interface, member, path and signature, one per line, then the body",
        run: systemd::dbus,
    },
    Target {
        name: "journal",
        input: "journal entries: FIELD=value lines, an empty line between entries",
        run: systemd::journal,
    },
];

/// Returns the target with the given name.
pub fn target(name: &str) -> Option<&'static Target> {
    TARGETS.iter().find(|target| target.name == name)
}

impl Target {
    /// Returns the stored inputs of this target, the corpus first.
    ///
    /// # Errors
    /// Returns an error if a directory cannot be read.
    pub fn stored_inputs(&self) -> std::io::Result<Vec<PathBuf>> {
        let crate_dir = Path::new(env!("CARGO_MANIFEST_DIR"));
        let mut files = list_files(&crate_dir.join("corpus").join(self.name))?;
        let prefix = format!("{}-", self.name);
        let belongs_to_self = |path: &PathBuf| {
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            // The longest matching name wins: `agent` must not get the files of `agent-message`.
            let owner = TARGETS.iter().filter(|target| name.starts_with(&format!("{}-", target.name)));
            name.starts_with(&prefix)
                && owner.max_by_key(|target| target.name.len()).is_some_and(|owner| owner.name == self.name)
        };
        files.extend(list_files(&crate_dir.join("found"))?.into_iter().filter(belongs_to_self));
        Ok(files)
    }
}

fn list_files(directory: &Path) -> std::io::Result<Vec<PathBuf>> {
    let entries: std::io::Result<Vec<_>> = std::fs::read_dir(directory)?.map(|entry| entry.map(|entry| entry.path())).collect();
    let mut files: Vec<PathBuf> = entries?.into_iter().filter(|path| path.is_file()).collect();
    files.sort();
    Ok(files)
}
