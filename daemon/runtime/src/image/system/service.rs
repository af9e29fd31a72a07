//! Runs a service of a system for a job: starts it, and waits until it has finished.

use super::inside::Inside;
use super::journal::{Entry, Forwarder, OPTIONS};
use super::units::{TARGET, Unit};
use crate::image::check::kill_command;
use crate::image::crun::keep_mounts_private;
use crate::image::files::read_json;
use anyhow::{Context, bail, ensure};
use drover_agent::NodeImages;
use drover_core::model::ids::TaskId;
use drover_core::model::tasks::system::Condition;
use drover_core::node::unit::{ContainerPlan, container_directory, container_name};
use drover_systemd::main_process;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The first and the longest pause between two looks at a service that is not a oneshot.
const PAUSES: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));

/// The file in the directory of a task that names the service which it has started.
const STARTED: &str = "started.json";

/// The directory, in that of a system, with a file for each service that a job has started. Its failures are those of the job from then on.
pub(super) const OF_JOBS: &str = "services-of-jobs";

/// How a task ends: its exit status, and the reason unless that is 0.
#[derive(Debug, Default)]
pub(super) struct Outcome(pub(super) u8, pub(super) String);

impl Outcome {
    /// Tells the masters what is coming, so that no deployment counts a system that fails.
    pub(super) fn announce(&self) -> anyhow::Result<()> {
        let text = if self.0 == 0 { String::new() } else { Condition::Fails(self.1.clone()).to_string() };
        main_process::set_status(&text).context("cannot notify systemd")
    }

    /// Makes it that of this unit.
    pub(super) fn report(self) -> anyhow::Result<ExitCode> {
        if self.0 != 0 {
            eprintln!("drover: {}", self.1);
        }
        self.announce()?;
        Ok(self.0.into())
    }
}

/// Runs the service of a task in a running instance, and copies its lines. If this process is killed, [`stop_unfinished`] follows.
pub(in crate::image) fn run_in_instance(
    node: &NodeImages,
    plan: &ContainerPlan,
    instance: &TaskId,
    unit: &str,
) -> anyhow::Result<ExitCode> {
    let (directory, system) = (container_directory(&container_name(instance)), &plan.image.source.reference);
    let record = container_directory(&container_name(&plan.task)).join(STARTED);
    let inside = Inside { node: node.clone(), directory, system: system.to_owned() };
    keep_mounts_private()?;
    main_process::hand_over(std::process::id()).context("cannot notify systemd")?;
    let since = format!("--since=@{:.6}", SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs_f64());
    let read = |more: &[&str]| {
        let mut command = inside.command("journalctl");
        command.args(OPTIONS).args(["--lines=all", &since]).args(more).stdout(Stdio::piped());
        command.stderr(Stdio::null()).spawn()
    };
    let newest = inside.command("journalctl").args(OPTIONS).arg("--lines=1").output();
    let (Ok(newest), Ok(mut follower)) = (newest, read(&["--follow"])) else {
        return Outcome(1, format!("the instance {instance} has stopped")).report();
    };
    let (mut forwarder, lines) = (Forwarder::after(&newest.stdout), follower.stdout.take().context("no pipe")?);
    // Only the evaluation that declares both the job and the system can remove a timer.
    let triggers = inside.systemctl(&["show", "--property=TriggeredBy", "--value", "--", unit]).unwrap_or_default();
    let is_active =
        |timer: &&str| timer.rsplit('.').next() == Some("timer") && inside.systemctl(&["is-active", "--", timer]).is_ok();
    for timer in triggers.split_whitespace().filter(is_active) {
        eprintln!(
            "drover: {timer} starts {unit} too, in each instance; disable that timer in the system if only this job is to run it"
        );
    }
    let is_own = |entry: &Entry| entry.unit() == unit;
    let outcome = thread::scope(|scope| {
        scope.spawn(|| forwarder.forward(lines, is_own));
        let outcome = run(&inside, unit, false, Some(&record));
        kill_command(&mut follower).map(|()| outcome)
    })?;
    // journald announces new lines with a delay. If the system has stopped, they are only in the log of its app.
    inside.command("journalctl").arg("--sync").output().ok();
    if let Ok(mut last) = read(&[]) {
        forwarder.forward(last.stdout.take().context("no pipe")?, is_own);
        last.wait()?;
    }
    outcome.report()
}

/// Stops the service that the task with this container name has started, unless that has finished.
pub(in crate::image) fn stop_unfinished(node: &NodeImages, container: &str) -> anyhow::Result<()> {
    let record = container_directory(container).join(STARTED);
    if record.exists() {
        let (directory, system, unit): (PathBuf, String, String) = read_json(&record)?;
        keep_mounts_private()?;
        // If its system has stopped, so has the service.
        Inside { node: node.clone(), directory, system }.systemctl(&["stop", "--", &unit]).ok();
    }
    Ok(())
}

/// Runs the service to its end. `is_started`: the boot has started it. The file `record` exists while this call is responsible for it.
pub(super) fn run(inside: &Inside, unit: &str, is_started: bool, record: Option<&Path>) -> Outcome {
    let started = if is_started { Ok(Ok(())) } else { start(inside, unit, record) };
    let last = started.and_then(|started| wait(inside, unit, started));
    if let (Some(record), Ok(_)) = (record, &last) {
        fs::remove_file(record).ok();
    }
    match last {
        Ok(last) if last.has_failed() => {
            let status = if last.result == "exit-code" { last.exit_status.max(1) } else { 1 };
            Outcome(status, format!("{unit} has failed ({})", last.failure()))
        }
        Ok(_) => Outcome::default(),
        Err(error) => Outcome(1, format!("{unit} did not run to its end: {error:#}")),
    }
}

fn look(inside: &Inside, name: &str) -> anyhow::Result<Unit> {
    match <[Unit; 2]>::try_from(inside.show([name, TARGET])?) {
        // A shutdown stops a service without a failure.
        Ok([unit, target]) if target.active == "active" && !target.has_job => Ok(unit),
        _ => bail!("its system is shutting down"),
    }
}

/// The inner result is that of its start, which for a oneshot lasts until its end. Only the state of the unit explains a failure.
fn start(inside: &Inside, name: &str, record: Option<&Path>) -> anyhow::Result<anyhow::Result<()>> {
    let before = look(inside, name)?;
    ensure!(before.load == "loaded", "the system has no such service");
    ensure!(before.is_over(), "it is already running, and a start would do nothing");
    if before.has_failed() {
        inside.systemctl(&["reset-failed", "--", name])?;
    }
    if let Some(record) = record {
        fs::create_dir_all(inside.directory.join(OF_JOBS))?;
        fs::write(inside.directory.join(OF_JOBS).join(name), "")?;
        fs::write(record, serde_json::to_vec(&(&inside.directory, &inside.system, name))?)?;
    }
    // With `RemainAfterExit=`, it is still active from its last run. A restart would also stop the services that require it.
    if before.sub == "exited" {
        inside.systemctl(&["stop", "--job-mode=ignore-requirements", "--", name])?;
    }
    Ok(inside.systemctl(&["start", "--", name]).map(drop))
}

/// `systemctl start --wait` would need D-Bus in the system.
fn wait(inside: &Inside, name: &str, mut started: anyhow::Result<()>) -> anyhow::Result<Unit> {
    let mut pause = PAUSES.0;
    loop {
        let unit = look(inside, name)?;
        if unit.is_over() {
            return if unit.has_failed() { Ok(unit) } else { started.map(|()| unit) };
        }
        if unit.will_restart() {
            // Its next attempt decides.
            started = Ok(());
        }
        thread::sleep(pause);
        pause = PAUSES.1.min(pause * 2);
    }
}
