//! Runs the programs of a system's systemd in its container.

use super::units::{self, PROPERTIES, Unit};
use crate::image::crun::{ID, crun_beside};
use anyhow::{Context, ensure};
use drover_agent::NodeImages;
use std::io::{self, Read};
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// Most output of one call of systemctl.
const OUTPUT_BYTES_MAX: u64 = 4 << 20;

/// A running system.
#[derive(Debug, Clone)]
pub(super) struct Inside {
    pub(super) node: NodeImages,
    /// The directory of its container.
    pub(super) directory: PathBuf,
    /// Its store path.
    pub(super) system: String,
}

impl Inside {
    /// A call of crun for its container.
    pub(super) fn crun(&self, arguments: &[&str]) -> Command {
        let mut command = crun_beside(&self.node, &self.directory);
        command.args(arguments).stdin(Stdio::null());
        command
    }

    /// A program such as `journalctl`, as its root.
    pub(super) fn command(&self, program: &str) -> Command {
        self.crun(&["exec", "--no-new-privs", ID, &format!("{}/systemd/bin/{program}", self.system)])
    }

    /// Returns the output of systemctl.
    ///
    /// # Errors
    /// Its first line, if it has failed.
    pub(super) fn systemctl(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let (reader, writer) = io::pipe()?;
        let started = self.command("systemctl").args(arguments).stdout(writer.try_clone()?).stderr(writer).spawn();
        let mut child = started.context("its system does not run")?;
        let mut output = Vec::new();
        let read = reader.take(OUTPUT_BYTES_MAX).read_to_end(&mut output);
        let (status, output) = (child.wait()?, String::from_utf8_lossy(&output).into_owned());
        read?;
        ensure!(status.success(), "{}", output.lines().next().unwrap_or("its system has stopped"));
        Ok(output)
    }

    /// The state of these units.
    pub(super) fn show<'a>(&self, names: impl IntoIterator<Item = &'a str>) -> anyhow::Result<Vec<Unit>> {
        let arguments: Vec<&str> = ["show", "--property", PROPERTIES, "--"].into_iter().chain(names).collect();
        Ok(units::parse(&self.systemctl(&arguments)?))
    }
}
