//! `drover frameworks`: programs that launch tasks themselves, with the resources that the leader offers to them.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::screen::{Format, KeyValueList, Listing, StatusDot, Style, Table};
use crate::workloads::tasks;
use crate::{names, text};
use drover_api::drover::{Framework, FrameworkState, FrameworkWhy, Frameworks, NodesWithoutOffer};
use drover_api::routes;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::json;

#[derive(Debug, clap::Args)]
pub(crate) struct FrameworksArgs {
    #[command(subcommand)]
    command: Option<FrameworksCommand>,
}

#[derive(Debug, clap::Subcommand)]
pub(crate) enum FrameworksCommand {
    /// List all frameworks; the default
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  drover frameworks
  drover frameworks list -o wide"
    )]
    List,
    /// Show one framework with its tasks, and why it gets no offers
    #[command(after_help = "\
Examples:
  drover frameworks show render
  drover frameworks show render-0f8fad5bd9cb -o json")]
    Show {
        /// Its id, the start of it, or its name
        framework: String,
    },
    /// Remove a framework permanently, and kill its tasks
    #[command(
        visible_alias = "rm",
        after_help = "\
Examples:
  drover frameworks remove render-0f8fad5bd9cb
  drover frameworks remove render --yes     without confirmation

It cannot subscribe again with this id. A disconnected framework is removed automatically after its own timeout."
    )]
    Remove {
        /// Its complete id or name
        framework: String,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
}

/// `drover frameworks …`.
pub(crate) async fn run(context: &CommandContext, args: FrameworksArgs) -> Result<Exit, Failure> {
    match args.command {
        None | Some(FrameworksCommand::List) => list(context).await,
        Some(FrameworksCommand::Show { framework }) => show(context, &framework).await.map(|_| Exit::Ok),
        Some(FrameworksCommand::Remove { framework, yes }) => remove(context, &framework, yes).await,
    }
}

async fn list(context: &CommandContext) -> Result<Exit, Failure> {
    let reply = context.client.call(routes::ListFrameworks::at()).await?;
    let Frameworks { frameworks, .. } = reply.decode()?;
    let screen = &context.screen;
    let listing = Listing {
        kind: "frameworks",
        names: frameworks.iter().map(|framework| framework.id.clone()).collect(),
        table: table(&frameworks, screen.format == Format::Wide, screen.now()),
        items: reply.items("frameworks"),
        empty: "No frameworks are registered.",
    };
    screen.list(&listing)?;
    Ok(Exit::Ok)
}

/// Shows one framework. Returns whether it is connected.
pub(crate) async fn show(context: &CommandContext, text: &str) -> Result<bool, Failure> {
    let framework = names::framework(context, text).await?;
    let own = context.client.read(routes::ListTasks::at().with("framework", &framework.id)).await?;
    let why = context.client.call(routes::WhyFramework::at(&framework.id)).await?;
    let explained = why.decode()?;
    let screen = &context.screen;
    let value = json!({"apiVersion": "drover/v1", "framework": framework, "tasks": own.tasks, "why": why.json});
    screen.object(&value, &framework.id, || {
        let mut out = page(&framework, Some(&explained), screen.out, &screen.zone, screen.now());
        if !own.tasks.is_empty() {
            out.push_str(&tasks::table(&own.tasks, false, screen.now()).render(screen.out, true));
        }
        out
    })?;
    Ok(framework.state == FrameworkState::Connected)
}

/// `drover why` for a framework.
pub(crate) async fn explain(context: &CommandContext, id: &str) -> Result<Exit, Failure> {
    let reply = context.client.call(routes::WhyFramework::at(id)).await?;
    let why = reply.decode()?;
    let screen = &context.screen;
    screen.object(&reply.json, id, || explanation(&why, screen.out, screen.now()))?;
    Ok(if why.offers > 0 { Exit::Ok } else { Exit::NotActive })
}

/// The output of `drover why`: a sentence, what would help, and the nodes by their reason.
fn explanation(why: &FrameworkWhy, style: Style, now: Timestamp) -> String {
    let dot = match (why.state, why.offers) {
        (FrameworkState::Disconnected, _) => StatusDot::Warning,
        (FrameworkState::Connected, 0) => StatusDot::Off,
        (FrameworkState::Connected, _) => StatusDot::Good,
    };
    let offers = text::count(why.offers.into(), "offer");
    let mut out = format!("{} {}  {offers}  {}\n", style.dot(dot), why.framework, why.summary);
    if let Some(next) = &why.next {
        out.push_str(&format!("  {next}\n"));
    }
    let lines: Vec<(String, String)> = why.nodes.iter().map(|nodes| (names_of(nodes), reason(nodes, now))).collect();
    let width = lines.iter().map(|(nodes, _)| nodes.chars().count()).max().unwrap_or(0);
    for (nodes, reason) in lines {
        out.push_str(&format!("    {nodes:<width$}  {reason}\n"));
    }
    out
}

/// Nodes that are named for each reason.
pub(crate) const NODES_NAMED_MAX: usize = 8;

fn names_of(nodes: &NodesWithoutOffer) -> String {
    text::listed(nodes.names.iter().map(String::as_str).take(NODES_NAMED_MAX), nodes.count as usize)
}

fn reason(nodes: &NodesWithoutOffer, now: Timestamp) -> String {
    match nodes.until {
        Some(until) => format!("{}; the first is offered again {}", nodes.message, text::relative(until, now)),
        None => nodes.message.clone(),
    }
}

async fn remove(context: &CommandContext, text: &str, yes: bool) -> Result<Exit, Failure> {
    let framework = names::exact_framework(&context.client, text).await?;
    let Framework { id, name, .. } = &framework;
    let tasks = text::count(task_count(&framework), "task");
    context.confirm(&format!("This removes framework {id} ({name}, {}) and kills {tasks}", framework.state.label()), yes)?;
    context.client.call(routes::RemoveFramework::at(id)).await?;
    context.screen.notice(&format!("{id} is removed"));
    Ok(Exit::Ok)
}

fn status_dot(framework: &Framework) -> StatusDot {
    match framework.state {
        FrameworkState::Connected => StatusDot::Good,
        FrameworkState::Disconnected => StatusDot::Warning,
    }
}

fn task_count(framework: &Framework) -> u64 {
    framework.tasks.values().map(|count| u64::from(*count)).sum()
}

/// The table of `frameworks list`.
fn table(frameworks: &[Framework], wide: bool, now: Timestamp) -> Table {
    let mut headings = vec!["FRAMEWORK", "NAME", "STATE", "SINCE", "ROLES", "TASKS", "CPU", "MEM", "OFFERS"];
    if wide {
        headings.extend(["REMOVED", "UNACKNOWLEDGED", "USER", "PRINCIPAL", "WEB PAGE"]);
    }
    let mut table = Table::new(&headings);
    for framework in frameworks {
        let mut cells = vec![
            framework.id.clone(),
            framework.name.clone(),
            framework.state.label().to_owned(),
            text::relative(framework.since, now),
            framework.roles.join(","),
            task_count(framework).to_string(),
            text::number(framework.used.cpus),
            text::size(framework.used.mem_bytes),
            framework.offers.to_string(),
        ];
        if wide {
            cells.extend([
                framework.remove_at.map(|at| text::relative(at, now)).unwrap_or_default(),
                framework.unacknowledged.to_string(),
                framework.user.clone().unwrap_or_default(),
                framework.principal.clone().unwrap_or_default(),
                framework.webui_url.clone().unwrap_or_default(),
            ]);
        }
        table.row(Some(status_dot(framework)), cells);
    }
    table
}

fn page(framework: &Framework, why: Option<&FrameworkWhy>, style: Style, zone: &TimeZone, now: Timestamp) -> String {
    let mut out = format!("{} {}  {}\n", style.dot(status_dot(framework)), framework.id, framework.state.label());
    let when = |at| format!("{}; {}", text::instant(at, zone), text::relative(at, now));
    let mut list = KeyValueList::default();
    list.line("Name", framework.name.clone());
    list.line("Since", when(framework.since));
    list.line("Removed", framework.remove_at.map(when).unwrap_or_default());
    list.line("Registered", when(framework.registered_at));
    list.line("Roles", framework.roles.join(", "));
    list.line("Suppressed", framework.suppressed_roles.join(", "));
    list.line("User", framework.user.clone().unwrap_or_default());
    list.line("Principal", framework.principal.clone().unwrap_or_default());
    list.line("Web page", framework.webui_url.clone().unwrap_or_default());
    let states: Vec<String> = framework.tasks.iter().map(|(state, count)| format!("{count} {state}")).collect();
    list.line("Tasks", if states.is_empty() { "none".to_owned() } else { states.join(", ") });
    let used = &framework.used;
    list.line("Uses", format!("cpu {}, mem {}", text::number(used.cpus), text::size(used.mem_bytes)));
    let reason = why.filter(|_| framework.offers == 0).map(|why| format!(": {}", why.summary)).unwrap_or_default();
    list.line("Offers", format!("{}{reason}", framework.offers));
    let unacknowledged = u64::from(framework.unacknowledged);
    list.line("Updates", if unacknowledged > 0 { format!("{unacknowledged} not acknowledged") } else { String::new() });
    out.push_str(&list.render());
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;

    fn frameworks() -> Vec<Framework> {
        serde_json::from_value(json!([
            {"id": "render-0f8fad5bd9cb", "name": "render", "roles": ["data", "*"], "state": "connected", "since": "2026-11-22T10:00:00.000Z",
             "registeredAt": "2026-11-22T09:00:00.000Z", "webuiUrl": "http://n1:4040/", "tasks": {"running": 2, "staging": 1},
             "used": {"cpus": 1.5, "memBytes": 1073741824}, "offers": 2},
            {"id": "storm-7cba8c7c5b4c", "name": "storm", "roles": ["*"], "state": "disconnected", "since": "2026-11-22T10:10:00.000Z",
             "removeAt": "2026-11-22T10:32:00.000Z", "registeredAt": "2026-11-22T09:00:00.000Z", "unacknowledged": 3},
        ]))
        .unwrap()
    }

    #[test]
    fn the_list_shows_tasks_and_offers() {
        let now: Timestamp = "2026-11-22T10:12:00Z".parse().unwrap();
        assert_eq!(
            table(&frameworks(), false, now).render(PLAIN, true),
            "  FRAMEWORK            NAME    STATE         SINCE      ROLES   TASKS  CPU  MEM  OFFERS
● render-0f8fad5bd9cb  render  connected     12min ago  data,*  3      1.5  1G   2
! storm-7cba8c7c5b4c   storm   disconnected  2min ago   *       0      0    0B   0
"
        );
        assert_eq!(
            page(&frameworks()[1], None, PLAIN, &TimeZone::UTC, now),
            "\
! storm-7cba8c7c5b4c  disconnected
        Name: storm
       Since: Sun 2026-11-22 10:10:00 UTC; 2min ago
     Removed: Sun 2026-11-22 10:32:00 UTC; in 20min
  Registered: Sun 2026-11-22 09:00:00 UTC; 1h ago
       Roles: *
       Tasks: none
        Uses: cpu 0, mem 0B
      Offers: 0
     Updates: 3 not acknowledged
"
        );
    }

    #[test]
    fn nodes_without_an_offer_are_listed_by_their_reason() {
        let why: FrameworkWhy = serde_json::from_value(json!({
            "apiVersion": "drover/v1", "framework": "render-0f8fad5bd9cb", "name": "render", "state": "connected", "offers": 0,
            "summary": "it has declined the free resources of 10 nodes", "next": "It can send REVIVE.",
            "nodes": [
                {"kind": "declined", "message": "declined", "count": 10, "names": ["n1", "n2", "n3", "n4", "n5", "n6", "n7", "n8", "n9"],
                 "until": "2026-11-22T10:12:05.000Z"},
                {"kind": "unreachable", "message": "unreachable", "count": 1, "names": ["n11"]},
            ],
        }))
        .unwrap();
        let now: Timestamp = "2026-11-22T10:12:00Z".parse().unwrap();
        assert_eq!(
            explanation(&why, PLAIN, now),
            "\
○ render-0f8fad5bd9cb  0 offers  it has declined the free resources of 10 nodes
  It can send REVIVE.
    n1, n2, n3, n4, n5, n6, n7, n8 and 2 more  declined; the first is offered again in 5s
    n11                                        unreachable
"
        );
        let shown = page(&frameworks()[1], Some(&why), PLAIN, &TimeZone::UTC, now);
        assert!(shown.contains("Offers: 0: it has declined the free resources of 10 nodes\n"), "{shown}");
    }
}
