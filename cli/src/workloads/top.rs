//! `drover top`: the tasks or nodes that use most CPU and memory, as systemd-cgtop does for one machine.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::names::short_task;
use crate::screen::{Format, Listing, Table};
use crate::text;
use drover_api::drover::{Node, Pressure, Task, Use};
use drover_api::routes;
use serde_json::Value;
use std::time::Duration;

/// Nodes report resource usage about every ten seconds.
const REFRESH: Duration = Duration::from_secs(5);

/// Clears a terminal.
const CLEAR: &str = "\x1b[H\x1b[J";

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  drover top                       tasks, those that use most CPU first
  drover top nodes --by memory
  drover top --once -o json

All numbers are averages of the last minute. WAITS is the share of that time in which processes waited: for memory, or on nodes for CPU,
memory and disks.")]
pub(crate) struct TopArgs {
    /// Tasks or nodes
    #[arg(value_enum, default_value = "tasks")]
    what: What,
    /// Sort by this column
    #[arg(long, value_enum, default_value = "cpu")]
    by: By,
    /// Number of lines
    #[arg(short = 'n', long, default_value_t = 20)]
    lines: usize,
    /// Print once and exit; the default if standard output is not a terminal
    #[arg(long)]
    once: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum What {
    Tasks,
    Nodes,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum By {
    Cpu,
    Memory,
    Waits,
}

/// `drover top`.
pub(crate) async fn run(context: &CommandContext, args: TopArgs) -> Result<Exit, Failure> {
    let screen = &context.screen;
    let is_once = args.once || !screen.out.terminal || !matches!(screen.format, Format::Table | Format::Wide);
    loop {
        let (kind, empty, (table, names, order), json) = match args.what {
            What::Tasks => {
                let reply = context.client.call(routes::ListTasks::at()).await?;
                ("tasks", "No task has reported its usage.", tasks(&reply.decode()?.tasks, &args), reply.json)
            }
            What::Nodes => {
                let reply = context.client.call(routes::ListNodes::at()).await?;
                ("nodes", "No node has reported its usage.", nodes(&reply.decode()?.nodes, &args), reply.json)
            }
        };
        let items: Vec<Value> = order.into_iter().map(|number| json[kind][number].clone()).collect();
        if !is_once {
            screen.print_raw(CLEAR)?;
        }
        screen.list(&Listing { kind, names, table, items: &items, empty })?;
        if is_once {
            return Ok(Exit::Ok);
        }
        tokio::time::sleep(REFRESH).await;
    }
}

/// The table, the names in it, and the original positions of its rows.
type Shown = (Table, Vec<String>, Vec<usize>);

fn tasks(tasks: &[Task], args: &TopArgs) -> Shown {
    let order = most(tasks.iter().map(|task| (task.usage, task.usage.and_then(|usage| usage.mem_pressure))), args);
    let mut table = Table::new(&["TASK", "OF", "NODE", "CPU", "MEM", "WAITS"]);
    for task in order.iter().map(|number| &tasks[*number]) {
        let usage = task.usage.unwrap_or_default();
        let framework = task.framework_name.as_ref().or(task.framework.as_ref());
        let of = task.app.as_ref().or(task.job.as_ref()).or(framework).cloned().unwrap_or_default();
        let [cpus, memory] = amounts(&usage);
        table.row(None, vec![short_task(&task.id), of, task.node.clone(), cpus, memory, share(usage.mem_pressure)]);
    }
    (table, order.iter().map(|number| tasks[*number].id.clone()).collect(), order)
}

fn nodes(nodes: &[Node], args: &TopArgs) -> Shown {
    let order = most(nodes.iter().map(|node| (node.usage, node.pressure.and_then(highest))), args);
    let mut table = Table::new(&["NODE", "CPU", "MEM", "TASKS", "WAITS FOR CPU", "MEMORY", "DISKS"]);
    for node in order.iter().map(|number| &nodes[*number]) {
        let [cpus, memory] = amounts(&node.usage.unwrap_or_default());
        let Pressure { cpu, memory: for_memory, io } = node.pressure.unwrap_or_default();
        let of = |used: String, all: String| if used.is_empty() { used } else { format!("{used}/{all}") };
        let name = match node.cordon {
            Some(cordon) => format!("{} ({})", node.name, cordon.state.label()),
            None => node.name.clone(),
        };
        let cells = [
            name,
            of(cpus, text::number(node.resources.cpus)),
            of(memory, text::size(node.resources.mem_bytes)),
            node.tasks.to_string(),
            share(cpu),
            share(for_memory),
            share(io),
        ];
        table.row(None, cells.into());
    }
    (table, order.iter().map(|number| nodes[*number].name.clone()).collect(), order)
}

/// The positions of those that use most. Those without usage data are left out.
fn most(items: impl Iterator<Item = (Option<Use>, Option<f64>)>, args: &TopArgs) -> Vec<usize> {
    let weight = |usage: Use, waits: Option<f64>| match args.by {
        By::Cpu => usage.cpus.unwrap_or_default(),
        By::Memory => usage.mem_bytes.unwrap_or_default() as f64,
        By::Waits => waits.unwrap_or_default(),
    };
    let known = items.enumerate().filter_map(|(number, (usage, waits))| Some((number, weight(usage?, waits))));
    let mut known: Vec<(usize, f64)> = known.collect();
    known.sort_by(|(_, a), (_, b)| b.total_cmp(a));
    known.into_iter().take(args.lines).map(|(number, _)| number).collect()
}

fn highest(Pressure { cpu, memory, io }: Pressure) -> Option<f64> {
    cpu.into_iter().chain(memory).chain(io).reduce(f64::max)
}

/// CPUs and memory in use; empty if unknown.
pub(crate) fn amounts(usage: &Use) -> [String; 2] {
    [usage.cpus.map(text::number).unwrap_or_default(), usage.mem_bytes.map(text::size).unwrap_or_default()]
}

/// A share of time as a percentage.
pub(crate) fn share(share: Option<f64>) -> String {
    share.map(|share| format!("{}%", text::number((share * 1000.0).round() / 10.0))).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;
    use serde_json::json;

    fn args(by: By, lines: usize) -> TopArgs {
        TopArgs { what: What::Tasks, by, lines, once: true }
    }

    #[test]
    fn the_highest_usage_is_first() {
        let task = |id: &str, usage: Value| {
            json!({"id": id, "app": "/web", "node": "n1", "state": "running", "reason": "normal", "unit": "u",
                   "stagedAt": "2026-11-22T10:00:00.000Z", "use": usage})
        };
        let all: Vec<Task> = serde_json::from_value(json!([
            task("a", json!({"cpus": 0.25, "memBytes": 1 << 20, "memPressure": 0.0})),
            task("b", Value::Null),
            task("c", json!({"cpus": 1.5})),
            task("d", json!({"cpus": 0.125, "memBytes": 3 << 20, "memPressure": 0.1234})),
        ]))
        .unwrap();
        let (table, names, order) = tasks(&all, &args(By::Cpu, 20));
        assert_eq!((names, order), (vec!["c".to_owned(), "a".into(), "d".into()], vec![2, 0, 3]));
        assert_eq!(
            table.render(PLAIN, true),
            "\
TASK  OF    NODE  CPU    MEM  WAITS
c     /web  n1    1.5    –    –
a     /web  n1    0.25   1M   0%
d     /web  n1    0.125  3M   12.3%
"
        );
        assert_eq!(tasks(&all, &args(By::Memory, 1)).1, ["d"]);
        assert_eq!(tasks(&all, &args(By::Waits, 1)).1, ["d"]);
    }
}
