//! Measures how the computing time of a master grows with the number of apps, jobs and nodes, in one thread of this process.

use crate::agents::node;
use anyhow::{Context, ensure};
use drover_core::decide::runs;
use drover_core::leader::Scheduler;
use drover_core::model::cluster::principal::{Grant, Principal};
use drover_core::model::ids::{AgentId, GroupId, JobName, PrincipalName, RunId};
use drover_core::model::time::{Millis, Now, Timestamp};
use drover_core::requests::access::check_all;
use drover_core::state::{ClusterState, Command, RunOutcome};
use drover_master::inputs::{FuzzRequest, respond};
use drover_transport::batch::{LineProgress, Lines};
use drover_transport::client::BodyError;
use futures_util::stream;
use http_body_util::StreamBody;
use hyper::body::{Bytes, Frame};
use nix::time::{ClockId, clock_gettime};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) const NOW: Timestamp = Timestamp(1_704_103_200_000);

/// The default frame size of HTTP/2 in bytes.
const FRAME: usize = 16 << 10;

/// The CPU time of each operation for each size, in seconds. Other processes do not affect it.
struct Clock {
    sizes: Vec<usize>,
    took: BTreeMap<&'static str, Vec<f64>>,
}

impl Clock {
    fn time<T>(&mut self, what: &'static str, work: impl FnOnce() -> T) -> T {
        let started_at = cpu_time();
        let result = work();
        self.took.entry(what).or_default().push((cpu_time() - started_at).as_secs_f64());
        result
    }
}

/// CPU time of this thread.
pub(crate) fn cpu_time() -> Duration {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).expect("each thread has this clock").into()
}

/// Measures all operations for each of `sizes`.
pub(crate) fn run(sizes: &[usize]) -> anyhow::Result<Value> {
    let mut clock = Clock { sizes: sizes.to_vec(), took: BTreeMap::new() };
    for size in sizes {
        apply(&mut clock, *size)?;
        access(&mut clock, *size)?;
        nodes(&mut clock, *size)?;
        line(&mut clock, *size)?;
    }
    Ok(json!({ "sizes": clock.sizes, "took": clock.took }))
}

/// The body of a request of `drover apply` with this number of apps and jobs.
fn request_body(count: usize, instances: u32) -> Vec<u8> {
    let app = |n| {
        json!({
            "id": format!("/group-{}/app-{n}", n % 100), "cmd": "exec run", "instances": instances, "cpus": 0.1, "mem": 32,
            "env": { "SETTING": "of some length" }, "portDefinitions": [],
        })
    };
    let job = |n| match n % 10 {
        9 => json!({ "name": format!("job-{n}"), "command": "exec run", "parents": [format!("job-{}", n - 1)] }),
        _ => json!({ "name": format!("job-{n}"), "command": "exec run", "schedule": "0 3 * * mon-fri" }),
    };
    let request = json!({ "apps": (0..count).map(app).collect::<Vec<_>>(), "jobs": (0..count).map(job).collect::<Vec<_>>() });
    request.to_string().into_bytes()
}

/// Returns the commands that a master proposes for this request.
pub(crate) fn post(state: &ClusterState, body: &[u8], now: Timestamp) -> anyhow::Result<Vec<Command>> {
    let request = FuzzRequest { method: b"POST", target: b"/drover/v1/apply", headers: &[], body };
    let response = respond(request, state, now).context("invalid request")?;
    ensure!(response.status == 200, "{}", String::from_utf8_lossy(&response.body));
    Ok(response.commands)
}

/// Creates apps and jobs, sends them again without a change, and scales them down during the deployment.
fn apply(clock: &mut Clock, size: usize) -> anyhow::Result<()> {
    let mut state = ClusterState::at_newest_version();
    let (two, one) = (request_body(size, 2), request_body(size, 1));
    let commands = clock.time("apply: new apps and jobs", || post(&state, &two, NOW))?;
    clock.time("apply: applying the commands", || commit(&mut state, &commands))?;
    let again = clock.time("apply: nothing changes", || post(&state, &two, NOW + Millis(1000)))?;
    ensure!(again.is_empty(), "unchanged files have caused commands");
    clock.time("decide: one deployment of all", || decide(&state));
    let smaller = clock.time("apply: fewer instances, during the deployment", || post(&state, &one, NOW + Millis(2000)))?;
    let forced = smaller.iter().cloned().map(|command| match command {
        Command::ChangeApps { changes, deployment, at, .. } => Command::ChangeApps { changes, deployment, force: true, at },
        other => other,
    });
    let forced: Vec<Command> = forced.collect();
    let deployer = Grant::Deployer { path: GroupId::root(), exec: false, resource_roles: [].into() };
    clock.time("access: checking a deployment of all", || check_all(&deployer, &forced, &state))?;
    jobs(clock, state)
}

/// Starts and finishes a run of each job, and removes the jobs.
fn jobs(clock: &mut Clock, mut state: ClusterState) -> anyhow::Result<()> {
    let names: Vec<JobName> = state.jobs.keys().cloned().collect();
    let start: Vec<Command> = names.iter().filter_map(|job| runs::manual_run(&state, job, Vec::new(), NOW)).collect();
    let finish = names.iter().map(|job| Command::FinishRun {
        run: RunId::of(job, NOW.0),
        outcome: RunOutcome::Cancelled,
        release: true,
        disable: false,
        at: NOW,
    });
    let finish: Vec<Command> = finish.collect();
    clock.time("jobs: a run of each", || commit(&mut state, start.iter().chain(&finish)))?;
    // Remove dependent jobs before their parents.
    let remove =
        names.iter().rev().map(|name| Command::RemoveJob { name: name.clone(), children: Vec::new(), owner: None, at: NOW });
    let remove: Vec<Command> = remove.collect();
    clock.time("jobs: removed", || commit(&mut state, &remove))
}

/// Applies commands. A rejected command is an error.
pub(crate) fn commit<'a>(state: &mut ClusterState, commands: impl IntoIterator<Item = &'a Command>) -> anyhow::Result<()> {
    commands.into_iter().try_for_each(|command| Ok(state.apply(command).result?))
}

fn decide(state: &ClusterState) -> usize {
    let now = Now { time: NOW, monotonic: Duration::from_secs(1001) };
    let mut scheduler = Scheduler::new(Millis::from_secs(15), Millis::from_secs(1), now);
    let mut ids = 0_u64;
    let mut new_id = || {
        ids += 1;
        ids.to_string()
    };
    scheduler.decide(state, &|_| None, now, &mut new_id).commands.len()
}

/// Creates access tokens, and looks up each of them.
fn access(clock: &mut Clock, size: usize) -> anyhow::Result<()> {
    let mut state = ClusterState::at_newest_version();
    let hash = |n: usize| format!("{n:064x}");
    let put = (0..size).map(|n| {
        let principal = Principal {
            grant: Grant::Viewer,
            token_hash: hash(n),
            created_at: NOW,
            expires_at: NOW + Millis(1000),
            creators: Vec::new(),
        };
        let name = PrincipalName::parse(&format!("client-{n}"))?;
        Ok(Command::PutPrincipal { name, principal: Box::new(principal), at: NOW })
    });
    let put: Vec<Command> = put.collect::<anyhow::Result<_>>()?;
    clock.time("access: tokens created", || commit(&mut state, &put))?;
    let known = clock.time("access: requests with a token", || {
        (0..size).filter(|n| state.principal_of_token(&hash(*n), NOW).is_some()).count()
    });
    ensure!(known == size, "a token is missing");
    Ok(())
}

/// Admits nodes, and removes them permanently.
fn nodes(clock: &mut Clock, size: usize) -> anyhow::Result<()> {
    let mut state = ClusterState::at_newest_version();
    let id = |n: usize| AgentId::new(format!("agent-{n}"));
    let info = |n: usize| node(id(n), format!("node-{n}"));
    let admit: Vec<Command> = (0..size).map(|n| Command::AdmitAgent { info: Box::new(info(n)), at: NOW }).collect();
    let remove: Vec<Command> = (0..size).map(|n| Command::RemoveAgent { agent: id(n), at: NOW }).collect();
    clock.time("nodes: admitted", || commit(&mut state, &admit))?;
    clock.time("nodes: removed permanently", || commit(&mut state, &remove))?;
    let removed =
        clock.time("nodes: checking for removed nodes", || (0..size).filter(|n| state.is_revoked(id(*n).as_str())).count());
    ensure!(removed == size, "a removed node is missing");
    Ok(())
}

/// Receives a long message of a session, with 1 KiB for each app, like the assignment of a node that runs all of them.
fn line(clock: &mut Clock, size: usize) -> anyhow::Result<()> {
    let mut text = vec![b'x'; size << 10];
    text.push(b'\n');
    let text = Bytes::from(text);
    let starts = (0..text.len()).step_by(FRAME);
    let frames = starts.map(|start| Ok::<_, BodyError>(Frame::data(text.slice(start..text.len().min(start + FRAME)))));
    let frames: Vec<_> = frames.collect();
    let mut lines = Lines::new(StreamBody::new(stream::iter(frames)), text.len());
    let runtime = tokio::runtime::Builder::new_current_thread().build()?;
    let read = clock.time("sessions: one long message", || {
        runtime.block_on(async {
            let mut arrived = lines.next().await;
            while arrived == Ok(Some(LineProgress::Part)) {
                arrived = lines.next().await;
            }
            arrived
        })
    })?;
    ensure!(matches!(read, Some(LineProgress::Line(line)) if line.len() == size << 10), "the line is incomplete");
    Ok(())
}
