//! Adds finished runs to the history of a stopped master, with the code that the master uses for that.

use anyhow::Context;
use drover_core::model::ids::{JobName, RunId};
use drover_core::model::jobs::job::{Attempt, Cause, Run, RunState};
use drover_core::model::tasks::run_spec::task_id;
use drover_core::model::tasks::task::{Exit, TaskState, Usage};
use drover_core::model::time::{Millis, Timestamp};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::time::{Instant, SystemTime};

/// The runs of each job are distributed evenly over this time, which ends now.
const SPAN: Millis = Millis::from_secs(20 * 86_400);

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// The data directory of the master.
    #[arg(long)]
    master: PathBuf,
    /// The jobs, each as its name, the time of its creation, and its number of runs.
    #[arg(value_name = "NAME,CREATED,RUNS", value_parser = job)]
    jobs: Vec<(JobName, Timestamp, u64)>,
}

pub(crate) fn run(options: &Options) -> anyhow::Result<Value> {
    let started_at = Instant::now();
    let start = Timestamp(SystemTime::UNIX_EPOCH.elapsed()?.as_millis().try_into()?) - SPAN;
    let mut slots = Vec::new();
    for (name, created_at, runs) in &options.jobs {
        slots.extend((0..*runs).map(|number| (start + Millis(SPAN.0 / runs * number), name, *created_at)));
    }
    // As on a real master, the runs of a job are scattered among those of the others.
    slots.sort_unstable();
    let mut runs = slots.iter().zip(0..).map(|((slot, name, created_at), number)| (*created_at, finished(name, *slot, number)));
    drover_history::fill(&options.master.join("master/history"), &mut runs)?;
    Ok(json!({ "runs": slots.len(), "seconds": started_at.elapsed().as_secs_f64() }))
}

fn job(text: &str) -> anyhow::Result<(JobName, Timestamp, u64)> {
    let [name, created_at, runs] = text.split(',').collect::<Vec<_>>()[..] else { anyhow::bail!("it must have three parts") };
    let name = JobName::parse(name).ok().context("the name is not valid")?;
    Ok((name, Timestamp::parse(created_at).context("the time is not valid")?, runs.parse()?))
}

/// A run with one successful attempt. `number` varies its values.
fn finished(job: &JobName, slot: Timestamp, number: u64) -> Run {
    let run = Run::new(job, RunId::of(job, slot.0), slot, Cause::Slot, slot);
    let (started_at, ended_at) = (Some(slot + Millis(number % 47)), slot + Millis(50 + number % 997));
    let (state, exit, host) = (TaskState::Finished, Some(Exit::Code(0)), format!("node-{:05}", number % 101));
    let some = Some((number % 991 + 1) << 20);
    let usage = Usage { cpu_nanos: some, memory_peak_bytes: some, io_read_bytes: some, io_write_bytes: some };
    let attempt =
        Attempt { task: task_id(&run), host: host.clone(), started_at, ended_at, state, exit, reason: String::new(), usage };
    Run {
        state: RunState::Done { state, at: ended_at },
        started_at,
        ended_at: Some(ended_at),
        host: Some(host),
        exit,
        attempts: vec![attempt],
        ..run
    }
}
