//! The main process of a task with a system. It tells the node's systemd what the system's own would not.
//!
//! ```text
//!  boots ── its services are up: READY=1 ──▶ runs ── SIGTERM, or the service of a job has finished ──▶ shuts down ──▶ exit
//!    └──────────────────────────────────────────┴── a service has failed, or keeps crashing ───────────────┘
//! ```
//!
//! Each thing that can block has a thread, so a system that hangs can still be stopped.

use super::inside::Inside;
use super::journal::{Entry, Forwarder, lines};
use super::last_lines::LastLines;
use super::ports::only_on_loopback;
use super::service::{self, Outcome};
use super::units::{TARGET, Unit, Watch, watched};
use crate::image::crun::{ID, JOURNAL};
use anyhow::{Context, ensure};
use drover_agent::NodeImages;
use drover_core::model::tasks::container::Network;
use drover_core::model::tasks::system::{Condition, RESCUE_VARIABLE};
use drover_core::node::unit::ContainerPlan;
use drover_systemd::main_process;
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::Pid;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, PipeReader, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

/// The real-time signal at which systemd shuts down. At SIGTERM it would execute itself again.
const HALT: u8 = 3;

/// The shortest and the longest pause between two looks at the units. The journal announces most changes.
const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// A faster boot reports no progress.
const SLOW_BOOT: Duration = Duration::from_secs(3);

/// The name under which the output of the first process is remembered.
const INIT: &str = "init";

/// The container of a system, whose first process waits for its start.
pub(in crate::image) struct NewSystem {
    pub(in crate::image) plan: ContainerPlan,
    pub(in crate::image) directory: PathBuf,
    /// That process, a child of this one.
    pub(in crate::image) pid: u32,
    /// Its output, until it becomes systemd.
    pub(in crate::image) output: PipeReader,
}

enum Event {
    /// The task is to stop.
    Stop,
    /// The first process has exited.
    Exited(Option<WaitStatus>),
    /// A unit has failed, with this result.
    Failed(String, String),
    /// The stop of a unit has begun.
    Stopping(String),
    /// The start of a unit has begun or ended.
    Starting(String),
    /// The watched units; `None`: systemd does not respond.
    Units(Option<Vec<Unit>>),
    /// The service of the job has finished.
    Finished(Outcome),
}

/// Why a system is no longer watched.
enum End {
    /// It is to shut down, and the task then ends like this.
    ShutDown(Outcome),
    /// Its first process has exited.
    Exited(Option<WaitStatus>),
}

/// Boots the system, and returns when it has stopped.
pub(in crate::image) fn supervise(
    node: &NodeImages,
    NewSystem { plan, directory, pid, output }: NewSystem,
) -> anyhow::Result<ExitCode> {
    // It never ends while this is open, whatever happens to journalctl.
    let held = File::options().read(true).write(true).open(directory.join(JOURNAL))?;
    // The garbage collector of Nix keeps what is open. After an upgrade of the node, nothing else may name this path.
    let _crun = File::open(&node.crun)?;
    let journal = File::open(directory.join(JOURNAL))?;
    let (first, stop) = (Pid::from_raw(pid.try_into()?), SigSet::from(Signal::SIGTERM));
    stop.thread_block()?;
    let inside = Inside { node: node.clone(), directory, system: plan.image.source.reference.clone() };
    ensure!(inside.crun(&["start", ID]).status()?.success(), "crun cannot start the container");

    let ((events, received), last_lines) = (sync_channel(64), LastLines::default());
    spawn(&events, move || {
        stop.wait().ok();
        Event::Stop
    });
    spawn(&events, move || Event::Exited(waitpid(first, None).ok()));
    let (of_init, of_units, sender) = (last_lines.clone(), last_lines.clone(), events.clone());
    let readers = [
        thread::spawn(move || {
            for line in lines(output) {
                of_init.add(INIT, &String::from_utf8_lossy(&line));
                io::stdout().write_all(&line).ok();
            }
        }),
        thread::spawn(move || {
            Forwarder::default().forward(journal, |entry| {
                announce(entry, &of_units, &sender);
                true
            })
        }),
    ];
    let mut supervisor = Supervisor {
        plan,
        inside,
        first,
        events,
        last_lines,
        started: Instant::now(),
        has_manager: false,
        text: String::new(),
    };
    let exit = match supervisor.watch(&received)? {
        End::ShutDown(outcome) => {
            outcome.announce()?;
            supervisor.shut_down(&received);
            Ok(outcome)
        }
        End::Exited(status) => Err(status),
    };
    drop((held, received));
    readers.into_iter().for_each(|reader| drop(reader.join()));
    exit.unwrap_or_else(|status| supervisor.after_exit(status)).report()
}

/// Sends the result of `work`, unless the system has stopped by then.
fn spawn(events: &SyncSender<Event>, work: impl FnOnce() -> Event + Send + 'static) {
    let events = events.clone();
    thread::spawn(move || drop(events.send(work())));
}

fn announce(entry: &Entry, last_lines: &LastLines, events: &SyncSender<Event>) {
    let unit = || format!("{:.255}", entry.unit());
    let event = match ["UNIT_RESULT", "JOB_TYPE", "JOB_RESULT"].map(|name| entry.field(name)) {
        _ if !entry.is_of_manager() => return last_lines.add(entry.unit(), &entry.message()),
        ["", "stop" | "restart", ""] => Event::Stopping(unit()),
        ["", "start", _] => Event::Starting(unit()),
        ["", ..] => return,
        [result, ..] => Event::Failed(unit(), format!("{result:.32}")),
    };
    drop(events.send(event));
}

struct Supervisor {
    plan: ContainerPlan,
    inside: Inside,
    first: Pid,
    events: SyncSender<Event>,
    last_lines: LastLines,
    started: Instant,
    /// Whether its systemd has responded.
    has_manager: bool,
    /// The `STATUS=` text of the unit.
    text: String,
}

impl Supervisor {
    fn watch(&mut self, events: &Receiver<Event>) -> anyhow::Result<End> {
        let (mut watch, mut names) = (Watch::default(), watched(&[]));
        let (mut is_ready, mut is_looking, mut pause) = (false, false, PAUSES.0);
        let mut look_at = Some(Instant::now() + SLOW_BOOT);
        loop {
            if !is_looking && look_at.take_if(|at| *at <= Instant::now()).is_some() {
                let (inside, names) = (self.inside.clone(), names.clone());
                spawn(&self.events, move || Event::Units(look(&inside, names)));
                is_looking = true;
            }
            let timeout = look_at.filter(|_| !is_looking).map_or(PAUSES.1, |at| at.saturating_duration_since(Instant::now()));
            let Ok(event) = events.recv_timeout(timeout) else { continue };
            match event {
                Event::Stop => return Ok(End::ShutDown(Outcome::default())),
                Event::Finished(outcome) => return Ok(End::ShutDown(outcome)),
                Event::Exited(status) => return Ok(End::Exited(status)),
                Event::Stopping(unit) => watch.record_stop(unit),
                Event::Starting(unit) => {
                    look_at = (unit == TARGET).then(Instant::now).or(look_at);
                    watch.record_start(&unit);
                }
                Event::Failed(unit, result) => {
                    look_at = (!is_ready || names.contains(&unit)).then(Instant::now).or(look_at);
                    watch.record_failure(unit, result, self.started.elapsed());
                }
                Event::Units(units) => {
                    let condition = match units {
                        Some(mut units) => {
                            (names, self.has_manager) = (watched(&units), true);
                            let of_jobs =
                                self.inside.directory.join(service::OF_JOBS).read_dir().into_iter().flatten().flatten();
                            of_jobs.for_each(|file| watch.leave_to_job(&mut units, &file.file_name().to_string_lossy()));
                            watch.judge(&units, self.started.elapsed())
                        }
                        None if is_ready => Ok(Condition::Runs(BTreeSet::new())),
                        None => Ok(Condition::Waits("its systemd".to_owned())),
                    };
                    let condition = match condition {
                        Ok(condition) => condition,
                        Err((unit, what)) if self.plan.env.get(RESCUE_VARIABLE).is_some_and(|value| value == "1") => {
                            Condition::Waits(format!("the repair of {unit}, which {what}"))
                        }
                        Err((unit, what)) => {
                            return Ok(End::ShutDown(Outcome(1, self.last_lines.append_to(format!("{unit} {what}"), &unit))));
                        }
                    };
                    let runs = matches!(condition, Condition::Runs(_));
                    self.report(condition)?;
                    if runs && !std::mem::replace(&mut is_ready, true) {
                        self.become_ready(&names)?;
                    }
                    pause = if runs { PAUSES.1.min(pause * 2) } else { PAUSES.0 };
                    (is_looking, look_at) = (false, look_at.or(Some(Instant::now() + pause)));
                }
            }
        }
    }

    fn report(&mut self, condition: Condition) -> anyhow::Result<()> {
        let has_own_network = self.plan.image.options.network != Network::Host;
        let text = match condition {
            Condition::Runs(_) if has_own_network => Condition::Runs(only_on_loopback(self.first)).to_string(),
            Condition::Waits(_) if self.started.elapsed() < SLOW_BOOT => String::new(),
            // Each crash may have another line, and the masters get only so many texts.
            Condition::Recovers(_) if self.text.starts_with(&condition.to_string()) => return Ok(()),
            Condition::Recovers(unit) => Condition::Recovers(self.last_lines.append_to(unit.clone(), &unit)).to_string(),
            other => other.to_string(),
        };
        if text != self.text {
            main_process::set_status(&text).context("cannot notify systemd")?;
            self.text = text;
        }
        Ok(())
    }

    fn become_ready(&self, watched: &BTreeSet<String>) -> anyhow::Result<()> {
        main_process::hand_over(std::process::id()).context("cannot notify systemd")?;
        if let Some(service) = &self.plan.service {
            let (inside, unit) = (self.inside.clone(), service.unit.clone());
            let is_started = watched.contains(&unit);
            spawn(&self.events, move || Event::Finished(service::run(&inside, &unit, is_started, None)));
        }
        Ok(())
    }

    /// Returns when the first process has exited. Until systemd runs the signal is repeated, because the activation script ignores it.
    fn shut_down(&self, events: &Receiver<Event>) {
        let (deadline, mut signal_at) = (Instant::now() + self.plan.kill_grace.to_duration(), Instant::now());
        let mut has_manager = self.has_manager;
        loop {
            if Instant::now() >= deadline {
                kill(self.first, Signal::SIGKILL).ok();
            } else if Instant::now() >= signal_at {
                drover_syscalls::send_realtime_signal(self.first, HALT).ok();
                signal_at = if has_manager { deadline } else { Instant::now() + PAUSES.0 };
            }
            match events.recv_timeout(PAUSES.0) {
                Ok(Event::Exited(_)) => return,
                Ok(Event::Starting(_) | Event::Stopping(_)) => has_manager = true,
                _ => {}
            }
        }
    }

    fn after_exit(&self, status: Option<WaitStatus>) -> Outcome {
        let reason = match status {
            Some(WaitStatus::Exited(_, 0)) => "its system has shut itself down".to_owned(),
            Some(WaitStatus::Exited(_, code)) => {
                self.last_lines.append_to(format!("its init has exited with status {code}"), INIT)
            }
            Some(WaitStatus::Signaled(_, signal, _)) => format!("its init was killed by {signal}"),
            _ => "its init has exited".to_owned(),
        };
        Outcome(1, reason)
    }
}

/// The watched units. `names` are those of the last look, so one call is enough unless they have changed.
fn look(inside: &Inside, mut names: BTreeSet<String>) -> Option<Vec<Unit>> {
    /// Longest chain of dependencies that is followed in one look.
    const DEPTH_MAX: usize = 16;
    let mut units = Vec::new();
    for _ in 0..DEPTH_MAX {
        units.extend(inside.show(names.iter().map(String::as_str)).ok()?);
        let all = watched(&units);
        names = all.iter().filter(|name| units.iter().all(|unit| unit.id != **name)).cloned().collect();
        if names.is_empty() {
            break;
        }
    }
    let all = watched(&units);
    units.retain(|unit| all.contains(&unit.id));
    Some(units).filter(|units| !units.is_empty())
}
