//! `drover jobs graph`: the dependencies between jobs.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::names;
use crate::screen::{Format, StatusDot, Style};
use drover_api::drover::{JobGraph, JobState};
use drover_api::routes;
use std::collections::{BTreeMap, BTreeSet};

/// `drover jobs graph [JOB]`.
pub(crate) async fn run(context: &CommandContext, job: Option<&str>) -> Result<Exit, Failure> {
    let mut target = routes::ShowGraph::at();
    if let Some(job) = job {
        target = target.with("job", names::job(context, job).await?.job.name);
    }
    let graph = context.client.read(target).await?;
    let screen = &context.screen;
    if screen.format == Format::Dot {
        screen.print(&dot(&graph))?;
        return Ok(Exit::Ok);
    }
    if graph.jobs.is_empty() && !screen.is_for_programs() {
        screen.notice("No job has parents.");
        return Ok(Exit::Ok);
    }
    let value = serde_json::to_value(&graph).expect("it is plain data");
    let names: Vec<&str> = graph.jobs.iter().map(|job| job.name.as_str()).collect();
    screen.object(&value, &names.join("\n"), || tree(&graph, screen.out))?;
    if graph.truncated {
        screen.notice("there are more jobs; to see those connected with one: drover jobs graph JOB");
    }
    Ok(Exit::Ok)
}

/// The dot of a job's state.
fn state_dot(state: JobState) -> StatusDot {
    match state {
        JobState::Failed => StatusDot::Bad,
        JobState::Waiting => StatusDot::Warning,
        JobState::Running => StatusDot::Busy,
        JobState::Idle | JobState::Succeeded => StatusDot::Good,
        JobState::Disabled | JobState::Unknown => StatusDot::Off,
    }
}

/// When the jobs run that do not follow the success of their parents.
fn run_on(graph: &JobGraph) -> BTreeMap<&str, &'static str> {
    let when = |run_on: &str| if run_on == "failure" { "on failure" } else { "on any result" };
    graph.jobs.iter().filter_map(|job| Some((job.name.as_str(), when(job.run_on.as_deref()?)))).collect()
}

/// The jobs as a tree. A job with several parents is below the first one.
fn tree(graph: &JobGraph, style: Style) -> String {
    let states: BTreeMap<&str, JobState> = graph.jobs.iter().map(|job| (job.name.as_str(), job.state)).collect();
    let run_on = run_on(graph);
    let mut children: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut parents: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for edge in &graph.edges {
        children.entry(&edge.from).or_default().push(&edge.to);
        parents.entry(&edge.to).or_default().push(&edge.from);
    }
    let (branch, last_branch, line) = if style.unicode { ("├─ ", "└─ ", "│  ") } else { ("|- ", "`- ", "|  ") };
    let mut shown: BTreeSet<&str> = BTreeSet::new();
    let mut out = String::new();
    let roots = graph.jobs.iter().map(|job| job.name.as_str()).filter(|name| !parents.contains_key(name));
    // Jobs in a cycle have no root.
    for root in roots.chain(graph.jobs.iter().map(|job| job.name.as_str())) {
        if shown.contains(root) {
            continue;
        }
        // A job, the parent above it, and the prefixes of its own line and of its children's.
        let mut open: Vec<(&str, Option<&str>, String, String)> = vec![(root, None, String::new(), String::new())];
        while let Some((name, below, before, indent)) = open.pop() {
            if !shown.insert(name) {
                out.push_str(&format!("{before}{name}, see above\n"));
                continue;
            }
            let state = states.get(name).copied().unwrap_or_default();
            let others = parents.get(name).into_iter().flatten().copied().filter(|parent| Some(*parent) != below);
            let others: Vec<&str> = others.collect();
            let others = if others.is_empty() { String::new() } else { format!(", also after {}", others.join(", ")) };
            let when = run_on.get(name).map(|when| format!(", runs {when}")).unwrap_or_default();
            out.push_str(&format!("{before}{} {name}  {}{when}{others}\n", style.dot(state_dot(state)), state.label()));
            let own = children.get(name).map_or(&[][..], Vec::as_slice);
            for (index, child) in own.iter().enumerate().rev() {
                let (branch, line) = if index + 1 == own.len() { (last_branch, "   ") } else { (branch, line) };
                open.push((child, Some(name), format!("{indent}{branch}"), format!("{indent}{line}")));
            }
        }
    }
    out
}

/// The graph in Graphviz' format.
fn dot(graph: &JobGraph) -> String {
    let mut out = "digraph jobs {\n  rankdir=LR;\n  node [shape=box];\n".to_owned();
    for job in &graph.jobs {
        let color = match state_dot(job.state) {
            StatusDot::Bad => "red",
            StatusDot::Warning => "orange",
            StatusDot::Busy => "blue",
            StatusDot::Good => "darkgreen",
            StatusDot::Off => "grey",
        };
        out.push_str(&format!("  \"{}\" [label=\"{}\\n{}\", color={color}];\n", job.name, job.name, job.state.label()));
    }
    let run_on = run_on(graph);
    for edge in &graph.edges {
        let label = run_on.get(edge.to.as_str()).map(|when| format!(" [label=\"{when}\"]")).unwrap_or_default();
        let style = if edge.held { " [style=dashed]" } else { "" };
        out.push_str(&format!("  \"{}\" -> \"{}\"{style}{label};\n", edge.from, edge.to));
    }
    out + "}\n"
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;
    use serde_json::json;

    fn graph(jobs: &[(&str, &str)], edges: &[(&str, &str)]) -> JobGraph {
        let jobs: Vec<_> =
            jobs.iter().map(|(name, state)| json!({"name": name, "state": state, "column": 0, "row": 0})).collect();
        let edges: Vec<_> = edges.iter().map(|(from, to)| json!({"from": from, "to": to, "held": *from == "load"})).collect();
        let graph = json!({"apiVersion": "drover/v1", "columns": 1, "rows": 1, "jobs": jobs, "edges": edges});
        serde_json::from_value(graph).unwrap()
    }

    #[test]
    fn jobs_are_below_their_parents() {
        let graph = graph(
            &[
                ("check", "running"),
                ("clean", "succeeded"),
                ("load", "failed"),
                ("mail", "waiting"),
                ("rates", "disabled"),
                ("report", "waiting"),
            ],
            &[("clean", "load"), ("clean", "check"), ("load", "report"), ("rates", "report"), ("report", "mail")],
        );
        assert_eq!(
            tree(&graph, PLAIN),
            "\
● clean  succeeded
├─ × load  failed
│  └─ ! report  waiting, also after rates
│     └─ ! mail  waiting
└─ ↻ check  running
○ rates  disabled
└─ report, see above
"
        );
        let ascii = tree(&graph, Style::default());
        assert!(ascii.contains("|- x load  failed\n|  `- ! report") && ascii.is_ascii(), "{ascii}");
        let dot = dot(&graph);
        assert!(dot.contains("  \"load\" [label=\"load\\nfailed\", color=red];\n"), "{dot}");
        assert!(dot.contains("  \"load\" -> \"report\" [style=dashed];\n  \"rates\" -> \"report\";\n"), "{dot}");
    }

    #[test]
    fn jobs_in_a_cycle_are_shown_once() {
        let graph = graph(&[("a", "idle"), ("b", "idle")], &[("a", "b"), ("b", "a")]);
        assert_eq!(tree(&graph, PLAIN), "● a  idle, also after b\n└─ ● b  idle\n   └─ a, see above\n");
    }
}
