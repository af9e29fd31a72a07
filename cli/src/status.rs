//! `drover` and `drover status`: the state of the cluster, or of an app, job, task or node with its last log lines, or of a framework.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::names::{self, Target};
use crate::operate::{frameworks, nodes};
use crate::screen::{StatusDot, Style};
use crate::workloads::{apps, backups, jobs, logs, tasks, volumes};
use crate::{text, warning};
use drover_api::drover::AppState::{Deploying, Failing, Finished, Healthy, Suspended, Unreachable, Waiting};
use drover_api::drover::{AppState, Master, MasterRole, NodeMaintenance, Severity, Status};
use drover_api::routes;
use jiff::Timestamp;
use std::time::Duration;

/// Log lines shown of an app, job, task or node.
const LINES: u64 = 10;
/// How long to wait for them.
const LINES_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  drover status              the cluster
  drover status /shop/web    one app, its instances and its last log lines

Exit codes of `status NAME`: 0 active, 3 not active, 4 not found. Active are an app with all its instances up, an enabled job whose last
run did not fail and that no failed job before it blocks, a run that is running or has succeeded, a running task, a node that is up, and a
connected framework.")]
pub(crate) struct StatusArgs {
    /// Apps, jobs, tasks, nodes or frameworks
    names: Vec<String>,
}

/// `drover status [NAME…]`.
pub(crate) async fn run(context: &CommandContext, args: StatusArgs) -> Result<Exit, Failure> {
    if args.names.is_empty() {
        return overview(context).await;
    }
    let mut exit = Exit::Ok;
    for name in &args.names {
        let (is_active, log) = match names::any(context, name).await? {
            Target::App(id) => (apps::show(context, &id).await?, ("app", id)),
            Target::Job(name) => {
                let detail = names::job(context, &name).await?;
                jobs::show(context, &detail).await?;
                (jobs::is_active(&detail.job), ("job", name))
            }
            Target::Run { job, run } => {
                let detail = names::job(context, &job).await?;
                jobs::show(context, &detail).await?;
                (detail.runs.iter().any(|known| known.id == run && jobs::is_run_active(known)), ("run", run))
            }
            Target::Task(id) => {
                let task = names::task(context, &id).await?;
                (tasks::show(context, &task)?, ("task", task.id))
            }
            Target::Node(name) => {
                let node = names::node(context, &name).await?;
                (nodes::show(context, &node).await?, ("node", node.name))
            }
            Target::Framework(id) => {
                // Its tasks have logs, but it has none.
                if !frameworks::show(context, &id).await? {
                    exit = Exit::NotActive;
                }
                continue;
            }
        };
        if !context.screen.is_for_programs() {
            let lines = logs::newest(context, log.0, &log.1, LINES, context.screen.out, LINES_TIMEOUT).await;
            context.screen.print(&lines.concat())?;
        }
        if !is_active {
            exit = Exit::NotActive;
        }
    }
    Ok(exit)
}

/// The state of the cluster.
pub(crate) async fn overview(context: &CommandContext) -> Result<Exit, Failure> {
    let reply = context.client.call(routes::ShowStatus::at()).await?;
    let status = reply.decode()?;
    let screen = &context.screen;
    screen.object(&reply.json, &status.cluster, || page(&status, screen.out, screen.now()))?;
    if status.is_catching_up {
        screen.hint("next: drover masters list --stale");
    } else if status.agents.total() == 0 {
        screen.hint("next: drover token create, and drover node join on another machine");
    } else if status.apps.total == 0 && status.jobs.total == 0 {
        screen.hint("next: drover apps deploy -f FILE");
    }
    Ok(if status.leader.is_some() { Exit::Ok } else { Exit::Unavailable })
}

/// `12 up, 1 unreachable`, without zeros.
fn counts(parts: &[(u32, &str)]) -> String {
    let parts = parts.iter().filter(|(n, _)| *n > 0).map(|(n, word)| format!("{n} {word}"));
    parts.collect::<Vec<_>>().join(", ")
}

/// During an upgrade: the version of the cluster, and the masters that do not support the next one.
fn versions(status: &Status) -> String {
    let newest = status.masters.iter().filter_map(|master| master.knows).max().unwrap_or(status.version);
    if newest <= status.version {
        return String::new();
    }
    let is_behind = |master: &&Master| master.knows.is_none_or(|knows| knows < newest);
    let behind: Vec<&str> = status.masters.iter().filter(is_behind).map(|master| master.name.as_str()).collect();
    match behind.is_empty() {
        true => format!("  version {}: all masters support {newest} (drover cluster raise-version)\n", status.version),
        false => format!("  version {}: all masters but {} support {newest}\n", status.version, behind.join(", ")),
    }
}

fn page(status: &Status, style: Style, now: Timestamp) -> String {
    let warnings_count = status.warnings.len() as u64 + u64::from(status.more_warnings);
    let has_error = status.warnings.iter().any(|warning| warning.severity == Some(Severity::Error));
    let (dot, word) = match (&status.leader, warnings_count) {
        (None, _) => (StatusDot::Bad, "no leader".to_owned()),
        (Some(_), 0) => (StatusDot::Good, "healthy".to_owned()),
        (Some(_), n) => (if has_error { StatusDot::Bad } else { StatusDot::Good }, text::count(n, "warning")),
    };
    // The start of the UUID is enough to distinguish clusters.
    let id = if status.cluster.len() == 36 { &status.cluster[..8] } else { &status.cluster };
    let cluster = status.name.as_deref().unwrap_or(id);
    let voting = status.masters.iter().filter(|master| master.role != MasterRole::Learner).count();
    let leader = status.leader.as_ref().map_or_else(
        || format!("no leader (term {}, {})", status.term, text::count(voting as u64, "master")),
        |leader| format!("leader {} (term {}, {})", leader.name, status.term, text::count(voting as u64, "master")),
    );
    let mut out = format!("{} {cluster}  {word}        {leader}\n", style.dot(dot));

    if status.is_catching_up {
        return out + "  this master has not caught up with the cluster since its start, so it knows no nodes, apps or jobs\n";
    }
    let (used, total) = (&status.capacity.used, &status.capacity.total);
    let agents = &status.agents;
    let in_maintenance = agents.states.get(NodeMaintenance::STATE).copied().unwrap_or(0);
    let nodes = counts(&[
        (agents.up.saturating_sub(agents.draining + agents.cordoned + in_maintenance), "up"),
        (in_maintenance, "in maintenance"),
        (agents.draining, "draining"),
        (agents.cordoned, "cordoned"),
        (agents.unreachable, "unreachable"),
        (agents.absent, "absent"),
        (agents.down, "down"),
        (agents.awaited, "awaited"),
    ]);
    out.push_str(&format!("  nodes {}", if nodes.is_empty() { "none" } else { &nodes }));
    if total.cpus > 0.0 {
        out.push_str(&format!("   cpu {}", style.bar(used.cpus, total.cpus)));
        out.push_str(&format!("   mem {}", style.bar(used.mem_bytes as f64, total.mem_bytes as f64)));
    }
    out.push('\n');

    out.push_str(&format!("  apps  {}", status.apps.total));
    let states = [Healthy, Deploying, Failing, Waiting, Unreachable, Suspended, Finished].map(AppState::label);
    let apps = counts(&states.map(|state| (status.apps.states.get(state).copied().unwrap_or(0), state)));
    if !apps.is_empty() {
        out.push_str(&format!(": {apps}"));
    }
    let unhealthy = status.apps.unsettled.iter().take(3).map(|app| format!("{} {}/{}", app.id, app.running, app.instances));
    let unhealthy: Vec<String> = unhealthy.collect();
    if !unhealthy.is_empty() {
        let more = if status.apps.unsettled.len() > unhealthy.len() { ", …" } else { "" };
        out.push_str(&format!(" ({}{more})", unhealthy.join(", ")));
    }
    let tasks =
        counts(&[(status.tasks.running, "running"), (status.tasks.staging, "starting"), (status.tasks.awaited, "awaited")]);
    out.push_str(&format!("      tasks {}\n", if tasks.is_empty() { "none" } else { &tasks }));

    out.push_str(&format!("  jobs  {}", status.jobs.total));
    let mut about = Vec::new();
    if let Some(next) = &status.jobs.next {
        about.push(match next.at.millis() <= now.as_millisecond() {
            true => format!("{} is due, and waits", next.job),
            false => format!("next {} {}", next.job, text::relative(next.at, now)),
        });
    }
    if status.jobs.failing > 0 {
        about.push(format!("{} failing", status.jobs.failing));
    }
    if !about.is_empty() {
        out.push_str(&format!(": {}", about.join("; ")));
    }
    out.push('\n');
    out.extend(status.backups.iter().map(|status| format!("  backups {}\n", backups::view::summary(status, now))));
    out.extend(status.standbys.iter().map(|status| format!("  standbys {}\n", volumes::standby::summary(status, now))));
    out.push_str(&versions(status));
    out.push_str(&warning::render(&status.warnings, style, now));
    if status.more_warnings > 0 {
        out.push_str(&format!("  … and {} more\n", status.more_warnings));
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;
    use serde_json::json;

    fn status() -> Status {
        serde_json::from_value(json!({
            "apiVersion": "drover/v1", "cluster": "prod", "leader": {"name": "m2", "address": "m2:7071"}, "term": 7,
            "masters": [
                {"id": 1, "name": "m1", "address": "m1:7071", "role": "follower"},
                {"id": 2, "name": "m2", "address": "m2:7071", "role": "leader"},
                {"id": 3, "name": "m3", "address": "m3:7071", "role": "follower"},
            ],
            "agents": {"up": 14, "unreachable": 1, "draining": 1, "cordoned": 1},
            "capacity": {"total": {"cpus": 100.0, "memBytes": 1000}, "used": {"cpus": 58.0, "memBytes": 790}},
            "apps": {"total": 41, "healthy": 40, "deploying": 1, "states": {"healthy": 38, "deploying": 1, "suspended": 2}, "unsettled": [{"id": "/shop/web", "running": 2, "instances": 4, "deploying": true}]},
            "jobs": {"total": 63, "failing": 1, "next": {"job": "billing-close", "at": "2026-11-22T11:00:00.000Z"}},
            "tasks": {"running": 165, "staging": 2},
            "warnings": [
                {"message": "/batch/ml waits for memory", "since": "2026-11-22T10:44:00.000Z", "detail": "with 3 others",
                    "because": "It needs 16 GiB.", "next": "Starts when they are free.", "try": "drover why /batch/ml"},
                {"message": "of an older master", "try": "drover doctor"},
            ],
            "moreWarnings": 7,
        }))
        .unwrap()
    }

    #[test]
    fn the_overview_is_short() {
        let now: Timestamp = "2026-11-22T10:56:00Z".parse().unwrap();
        assert_eq!(
            page(&status(), PLAIN, now),
            "\
● prod  9 warnings        leader m2 (term 7, 3 masters)
  nodes 12 up, 1 draining, 1 cordoned, 1 unreachable   cpu ██████░░░░ 58%   mem ████████░░ 79%
  apps  41: 38 healthy, 1 deploying, 2 suspended (/shop/web 2/4)      tasks 165 running, 2 starting
  jobs  63: next billing-close in 4min; 1 failing
  ! /batch/ml waits for memory (since 12min, with 3 others)   try: drover why /batch/ml
    It needs 16 GiB. Starts when they are free.
  ! of an older master                                        try: drover doctor
  … and 7 more
"
        );
    }

    #[test]
    fn an_upgrade_in_progress_has_a_line() {
        let mut status = Status { version: 1, ..status() };
        assert_eq!(versions(&status), "");
        status.masters.iter_mut().zip([Some(2), Some(1), None]).for_each(|(master, knows)| master.knows = knows);
        assert_eq!(versions(&status), "  version 1: all masters but m2, m3 support 2\n");
        status.masters[1].knows = Some(2);
        status.masters[2].knows = Some(2);
        assert_eq!(versions(&status), "  version 1: all masters support 2 (drover cluster raise-version)\n");
        assert_eq!(versions(&Status { version: 2, ..status }), "");
    }

    #[test]
    fn an_empty_cluster_without_a_leader_says_so() {
        let empty = Status { cluster: "0b1c2d3e-4f5a-4b6c-8d7e-9f0a1b2c3d4e".into(), ..Status::default() };
        assert_eq!(
            page(&empty, Style::default(), Timestamp::UNIX_EPOCH),
            "x 0b1c2d3e  no leader        no leader (term 0, 0 masters)\n  nodes none\n  apps  0      tasks none\n  jobs  0\n"
        );
    }
}
