//! `drover why`: why an app, job or task is not running, or why a framework gets no offers, with the reasons of each node.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::names::{self, Target};
use crate::operate::frameworks;
use crate::screen::{StatusDot, Style};
use crate::{text, warning};
use drover_api::drover::{NotServed, Severity, SubjectKind, Waiting, Why};
use drover_api::routes;
use jiff::Timestamp;
use std::collections::BTreeMap;

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  drover why /shop/web      for each node, the reasons why it cannot run there
  drover why job:etl        the job, if an app or a task has the same name
  drover why render         why a framework gets no offers

It also tests the cluster network between the nodes of the tasks and those of their partners, and names what
their egress has refused.

Exit codes: 0 all instances are up, or the framework has offers; 3 not; 4 not found.")]
pub(crate) struct WhyArgs {
    /// An app, a job, a task or a framework
    name: String,
}

/// `drover why NAME`.
pub(crate) async fn run(context: &CommandContext, args: WhyArgs) -> Result<Exit, Failure> {
    let reply = match names::any(context, &args.name).await? {
        Target::App(id) => context.client.call(routes::WhyApp::at(&id).with("test", true)).await?,
        Target::Job(name) | Target::Run { job: name, .. } => {
            context.client.call(routes::WhyJob::at(&name).with("test", true)).await?
        }
        Target::Task(id) => context.client.call(routes::WhyTask::at(&id).with("test", true)).await?,
        Target::Framework(id) => return frameworks::explain(context, &id).await,
        Target::Node(name) => {
            return Err(Failure::new(Exit::Usage, format!("{name} is a node")).remedy(format!("drover nodes show {name}")));
        }
    };
    let why = reply.decode()?;
    let is_up = why.wanted <= if why.subject.kind == SubjectKind::App { why.up } else { why.running };
    context.screen.object(&reply.json, &why.subject.name, || render(&why, is_up, context.screen.out, context.screen.now()))?;
    Ok(if is_up && why.waiting.is_empty() { Exit::Ok } else { Exit::NotActive })
}

/// The output. `is_up`: all instances are up, and not only running.
fn render(why: &Why, is_up: bool, style: Style, now: Timestamp) -> String {
    let dot = match (why.waiting.is_empty(), is_up) {
        (true, true) if why.warnings.iter().any(|warning| warning.severity == Some(Severity::Error)) => StatusDot::Bad,
        (true, true) => StatusDot::Good,
        (false, _) => StatusDot::Busy,
        (true, false) if why.running >= why.wanted => StatusDot::Busy,
        (true, false) => StatusDot::Off,
    };
    // A job between two runs.
    let is_idle = why.wanted == 0 && why.running == 0;
    let dot = if is_idle && why.waiting.is_empty() { StatusDot::Off } else { dot };
    let mut out = format!("{} {}", style.dot(dot), why.subject.name);
    if !is_idle {
        out.push_str(&format!("  {}/{} running", why.running, why.wanted));
    }
    if !why.summary.is_empty() {
        out.push_str(&format!("  {}", why.summary));
    }
    out.push('\n');
    for waiting in &why.waiting {
        out.push_str(&format!("  {}\n", heading(waiting, now)));
        let lines = by_reason(waiting);
        let width = lines.iter().map(|(nodes, _)| nodes.chars().count()).max().unwrap_or(0);
        for (nodes, reasons) in lines {
            out.push_str(&format!("    {nodes:<width$}  {reasons}\n"));
        }
    }
    for NotServed { path, message, edges } in &why.not_served {
        let edges = if edges.is_empty() { String::new() } else { format!(" (on {})", edges.join(", ")) };
        out.push_str(&format!("  edges do not serve it: {path}: {message}{edges}\n"));
    }
    out + &super::ends::render(&why.ends, style, now) + &warning::render(&why.warnings, style, now)
}

fn heading(waiting: &Waiting, now: Timestamp) -> String {
    let count = if waiting.count == 1 { String::new() } else { format!("{} × ", waiting.count) };
    let waited = text::span(now.as_millisecond() - waiting.since.millis());
    let delay = waiting.held.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
    let checked = if waiting.nodes.is_empty() {
        String::new()
    } else {
        format!("; {} checked", text::count(waiting.nodes.len() as u64, "node"))
    };
    format!("needs {count}{}; waiting {waited}{checked}{delay}", waiting.request)
}

/// Nodes with the same reasons on one line, those with the fewest reasons first.
fn by_reason(waiting: &Waiting) -> Vec<(String, String)> {
    let mut groups: BTreeMap<(usize, Vec<String>), Vec<&str>> = BTreeMap::new();
    for node in &waiting.nodes {
        let reasons: Vec<String> = node.reasons.iter().map(|reason| reason.message.clone()).collect();
        groups.entry((reasons.len(), reasons)).or_default().push(&node.node);
    }
    let line = |((_, reasons), nodes): ((usize, Vec<String>), Vec<&str>)| {
        let named = text::listed(nodes.iter().copied().take(frameworks::NODES_NAMED_MAX), nodes.len());
        (named, reasons.join("; "))
    };
    groups.into_iter().map(line).collect()
}

/// The same as causes of a failure.
pub(crate) fn reasons(why: &Why) -> Vec<String> {
    let lines = why.waiting.iter().flat_map(by_reason).map(|(nodes, reasons)| format!("{nodes}: {reasons}"));
    let mut lines: Vec<String> = lines.collect();
    if lines.is_empty() {
        lines.push(why.summary.clone());
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;
    use serde_json::json;

    #[test]
    fn nodes_with_equal_reasons_share_a_line() {
        let node_reasons = |node: &str, reasons: &[(&str, &str)]| json!({"node": node, "reasons": reasons.iter().map(|(kind, message)| json!({"kind": kind, "message": message})).collect::<Vec<_>>()});
        let why: Why = serde_json::from_value(json!({
            "apiVersion": "drover/v1", "subject": {"kind": "app", "name": "/batch/ml"}, "wanted": 1, "running": 0,
            "summary": "no node has 16G of memory free",
            "waiting": [{
                "request": "cpus 4, mem 16G, rack unlike r2", "since": "2026-11-22T10:00:00.000Z",
                "nodes": [
                    node_reasons("n11", &[("cpus", "cpus: 4 needed, 2.5 free"), ("constraint", "constraint rack UNLIKE r2: it is r2")]),
                    node_reasons("n01", &[("mem", "mem: 16384 MiB needed, 11468 MiB free")]),
                    node_reasons("n02", &[("mem", "mem: 16384 MiB needed, 11468 MiB free")]),
                ],
            }],
        }))
        .unwrap();
        let now: Timestamp = "2026-11-22T10:12:00Z".parse().unwrap();
        assert_eq!(
            render(&why, false, PLAIN, now),
            "\
↻ /batch/ml  0/1 running  no node has 16G of memory free
  needs cpus 4, mem 16G, rack unlike r2; waiting 12min; 3 nodes checked
    n01, n02  mem: 16384 MiB needed, 11468 MiB free
    n11       cpus: 4 needed, 2.5 free; constraint rack UNLIKE r2: it is r2
"
        );
        assert_eq!(reasons(&why)[0], "n01, n02: mem: 16384 MiB needed, 11468 MiB free");
        let (path, message) = ("/labels/HAPROXY_0_PORT".to_owned(), "no port: use one".to_owned());
        let not_served = vec![NotServed { path, message, edges: vec!["e1".into(), "e2".into()] }];
        let unhealthy = Why { running: 1, waiting: Vec::new(), not_served, ..why };
        let line = "  edges do not serve it: /labels/HAPROXY_0_PORT: no port: use one (on e1, e2)\n";
        assert!(render(&unhealthy, false, PLAIN, now).ends_with(line));
        assert!(render(&unhealthy, false, PLAIN, now).starts_with("↻ /batch/ml  1/1 running"), "it is running, but not up");
    }
}
