//! `drover nodes`: the machines that run tasks; and `node join`, which adds this machine to a cluster.

use crate::context::CommandContext;
use crate::exit::{Exit, Failure};
use crate::names::{self, exact_node};
use crate::screen::{Format, KeyValueList, Listing, StatusDot, Style, Table};
use crate::setup::join::{self, JoinArgs};
use crate::setup::volume_file::{self, VolumeFileArgs};
use crate::text;
use crate::workloads::{tasks, top, volumes};
use drain::DrainArgs;
use drover_api::drover::{CordonState, DrainPreview, Node, NodeMaintenance, NodeRemoval, NodeState, Resources};
use drover_api::routes::{self, Call, Target};
use jiff::Timestamp;
use serde_json::json;
use upgrade::UpgradeArgs;

mod drain;
mod removal;
mod upgrade;

/// The cgroup controllers that enforce the limits of tasks.
const CONTROLLERS: [&str; 3] = ["cpu", "memory", "pids"];

#[derive(Debug, clap::Subcommand)]
pub(crate) enum NodesCommand {
    /// List all nodes
    #[command(
        visible_alias = "ls",
        after_help = "\
Examples:
  drover nodes list
  drover nodes list -o wide"
    )]
    List,
    /// Show one node with its tasks
    #[command(after_help = "\
Examples:
  drover nodes show n07
  drover nodes show n07 -o json")]
    Show {
        /// Its name, the start of it, or its id
        node: String,
    },
    /// Start nothing new on nodes. Their tasks continue
    #[command(after_help = "\
Examples:
  drover nodes cordon n07
  drover nodes cordon n07 n08    also ends a drain that is in progress there")]
    Cordon {
        /// Their complete names or ids
        #[arg(required = true, value_name = "NODE")]
        nodes: Vec<String>,
    },
    /// Move all tasks of nodes to other nodes, for maintenance, and wait until the nodes are empty
    #[command(after_help = "\
Examples:
  drover nodes drain n07
  drover nodes drain n07 n08 --deadline 30min --yes
  drover nodes drain n07 --move-volumes    instances with volumes move too, with their data

Instances of apps are replaced as in a deployment, within the limits of their upgradeStrategy. Runs of jobs may finish until the deadline.
Instances that cannot move are stopped last, even if their app falls below its minimum.
The nodes stay cordoned until `drover nodes resume`.")]
    Drain(DrainArgs),
    /// Let nodes run tasks again after `cordon` or `drain`
    #[command(
        alias = "uncordon",
        after_help = "\
Examples:
  drover nodes resume n07
  drover nodes resume n07 n08"
    )]
    Resume {
        /// Their complete names or ids
        #[arg(required = true, value_name = "NODE")]
        nodes: Vec<String>,
    },
    /// Drain, upgrade and reboot nodes in waves, with the command that each has in [agent.upgrade]
    #[command(after_help = "\
Examples:
  drover nodes upgrade                                      all nodes, one at a time
  drover nodes upgrade n07 n08 --parallel 2 --reboot always
  drover nodes upgrade --closure n07=$(readlink -f result)  a NixOS node
  drover nodes upgrade --status

The masters carry it out, so it continues without this command, and with another leader. They upgrade one master at a time and the leader
last, wait for healthy apps after each wave, and stop at the first failure.")]
    Upgrade(UpgradeArgs),
    /// Remove a node permanently, because it is lost, stolen or was reinstalled
    #[command(
        visible_alias = "rm",
        after_help = "\
Examples:
  drover nodes remove n07
  drover nodes remove n3 --gone      the whole machine: its master, its node and its edge
  drover nodes remove n07 --force    although it is up: its tasks are killed and start on other nodes
  drover nodes remove n3 --compromised --save-key recovery-2.key

Apps that write paths of the node start on other nodes, without the data. Instances whose volumes are on it wait, until the volumes are
restored or imported elsewhere. Nothing on its disk is deleted.
Its certificate is no longer accepted. To add the machine again, delete only /var/lib/droverd/agent there, and let it join again."
    )]
    Remove {
        /// Its complete name or id
        node: String,
        /// Remove it although it is up. With --compromised: although it is removed already
        #[arg(long)]
        force: bool,
        /// The machine is gone: also remove it as a master. Fails if it still responds
        #[arg(long, conflicts_with_all = ["force", "compromised"])]
        gone: bool,
        /// Somebody else has its disk: also remove it as a master, replace the cluster's keys, and list what it could read
        #[arg(long)]
        compromised: bool,
        /// With --compromised: write the new recovery key to this new file
        #[arg(long, value_name = "FILE", requires = "compromised")]
        save_key: Option<std::path::PathBuf>,
        /// Do not ask for confirmation
        #[arg(short, long)]
        yes: bool,
    },
    /// Add this machine to a cluster: request its certificate and start its daemon
    #[command(after_help = "\
Examples:
  drover node join --master n1:7071 --token-file /run/token
  drover node join --master n1:7071 --token-file /run/token --replaces n3
  drover node join --master n1:7071 --token drover1.… --role master --advertise n2:7071
  drover node join --wait --master n1 --master n2 --token-file /run/master-token --role master --agent")]
    Join(JoinArgs),
    /// Give the volumes of this machine reflinks, with an XFS in a file; or enlarge that file
    #[command(after_help = "\
Examples:
  drover node volume-file 100G    make the file, or enlarge it to this size
  drover node volume-file         mount it, as each start of the agent does

Run it as root on the node. Existing volumes are copied into a new file, and the tasks of the node are stopped meanwhile.
If it is interrupted, run it again. It changes nothing if the volumes are on XFS or Btrfs already.")]
    VolumeFile(VolumeFileArgs),
}

/// `drover nodes …`.
pub(crate) async fn run(context: &CommandContext, command: NodesCommand) -> Result<Exit, Failure> {
    match command {
        NodesCommand::List => list(context).await,
        NodesCommand::Show { node } => {
            let node = names::node(context, &node).await?;
            show(context, &node).await.map(|_| Exit::Ok)
        }
        NodesCommand::Cordon { nodes } => change(context, &nodes, routes::CordonNode::at, "is cordoned").await,
        NodesCommand::Drain(args) => drain::run(context, args).await,
        NodesCommand::Resume { nodes } => change(context, &nodes, routes::ResumeNode::at, "can run tasks again").await,
        NodesCommand::Upgrade(args) => upgrade::run(context, args).await,
        NodesCommand::Remove { node: name, compromised: true, force, save_key, yes, .. } => {
            context.client.avoid(&name)?;
            warn_of_machine(context, &name, false).await?;
            super::rotation::remove_compromised(context, &name, force, save_key.as_deref(), yes).await
        }
        NodesCommand::Remove { node, gone: true, yes, .. } => {
            let name = warn_of_machine(context, &node, true).await?;
            super::machines::remove_gone(context, &name, yes).await
        }
        NodesCommand::Remove { node, force, yes, .. } => remove(context, &node, force, yes).await,
        NodesCommand::Join(args) => join::join(context, args).await,
        NodesCommand::VolumeFile(args) => volume_file::run(context, &args).await,
    }
}

async fn list(context: &CommandContext) -> Result<Exit, Failure> {
    let reply = context.client.call(routes::ListNodes::at()).await?;
    let nodes = reply.decode()?;
    let screen = &context.screen;
    let listing = Listing {
        kind: "nodes",
        names: nodes.nodes.iter().map(|node| node.name.clone()).collect(),
        table: table(&nodes.nodes, screen.format == Format::Wide),
        items: reply.items("nodes"),
        empty: "No nodes. Add one: drover token create",
    };
    screen.list(&listing)?;
    Ok(Exit::Ok)
}

/// Cordons or resumes nodes. `action`: the last part of the path.
async fn change<C: Call<Request = ()>>(
    context: &CommandContext,
    names: &[String],
    route: fn(&str) -> Target<C>,
    done: &str,
) -> Result<Exit, Failure> {
    let all = context.client.read(routes::ListNodes::at()).await?;
    let nodes = names.iter().map(|text| exact_node(&all.nodes, text, |node| node.state == NodeState::Up));
    // All of them first, so that an unknown name changes nothing.
    for node in nodes.collect::<Result<Vec<_>, _>>()? {
        context.client.call(route(&node.id)).await?;
        context.screen.notice(&format!("{} {done}", node.name));
    }
    Ok(Exit::Ok)
}

async fn remove(context: &CommandContext, text: &str, force: bool, yes: bool) -> Result<Exit, Failure> {
    let all = context.client.read(routes::ListNodes::at()).await?;
    let node = exact_node(&all.nodes, text, |node| node.state != NodeState::Up)?;
    let tasks = text::count(u64::from(node.tasks), "task");
    warn_of_data(context, node, false).await?;
    context.confirm(&format!("This removes node {} ({}, {tasks}) permanently", node.name, label(node)), yes)?;
    context.client.send(routes::RemoveNode::at(&node.id), &NodeRemoval { force }).await?;
    context.screen.notice(&format!("{} is removed", node.name));
    Ok(Exit::Ok)
}

/// Warns of the data of all nodes with this name or id. Returns the name. `is_gone`: whatever the masters know so far.
async fn warn_of_machine(context: &CommandContext, text: &str, is_gone: bool) -> Result<String, Failure> {
    let all = context.client.read(routes::ListNodes::at()).await?;
    let name = all.nodes.iter().find(|node| node.id == text).map_or(text, |node| node.name.as_str());
    for node in all.nodes.iter().filter(|node| node.name.eq_ignore_ascii_case(name)) {
        warn_of_data(context, node, is_gone).await?;
    }
    Ok(name.to_owned())
}

async fn warn_of_data(context: &CommandContext, node: &Node, is_gone: bool) -> Result<(), Failure> {
    let DrainPreview { data_of, .. } = context.client.read(routes::PreviewDrain::at(&node.id)).await?;
    if !data_of.is_empty() {
        let warning =
            format!("{} has the data of {}; new instances start on other nodes, without it", node.name, data_of.join(", "));
        crate::warning::warn(&context.screen, &[warning]);
    }
    let (warnings, notices) = removal::effects(node, is_gone, volumes::of(context, "node", &node.id).await?);
    crate::warning::warn(&context.screen, &warnings);
    notices.iter().for_each(|notice| context.screen.notice(notice));
    Ok(())
}

fn is_in_maintenance(node: &Node) -> bool {
    node.maintenance.is_some_and(|window| window.has_started)
}

fn status_dot(node: &Node) -> StatusDot {
    match node.state {
        _ if node.is_awaited => StatusDot::Warning,
        NodeState::Up => match node.cordon.map(|cordon| cordon.state) {
            None if is_in_maintenance(node) => StatusDot::Off,
            None => StatusDot::Good,
            Some(CordonState::Draining) => StatusDot::Busy,
            Some(CordonState::Cordoned | CordonState::Drained) => StatusDot::Off,
        },
        NodeState::Unreachable => StatusDot::Bad,
        NodeState::Absent => StatusDot::Warning,
        NodeState::Down | NodeState::Gone => StatusDot::Off,
    }
}

/// `up`, `draining`, `down, drained`.
fn label(node: &Node) -> String {
    match (node.state, node.cordon) {
        _ if node.is_awaited => "awaited".to_owned(),
        (NodeState::Up, None) if is_in_maintenance(node) => NodeMaintenance::STATE.to_owned(),
        (state, None) => state.label().to_owned(),
        (NodeState::Up, Some(cordon)) => cordon.state.label().to_owned(),
        (state, Some(cordon)) => format!("{}, {}", state.label(), cordon.state.label()),
    }
}

fn seen(node: &Node) -> String {
    node.seen_ago_ms.map(|ms| format!("{} ago", text::span_short(i64::try_from(ms).unwrap_or(i64::MAX)))).unwrap_or_default()
}

/// The table of `nodes list`.
fn table(nodes: &[Node], wide: bool) -> Table {
    let mut headings = vec!["NODE", "STATE", "CPU", "MEM", "TASKS", "ZONE", "SYSTEMD", "AGENT", "SEEN"];
    if wide {
        headings.extend(["CPU IN USE", "MEM IN USE", "ADDRESS", "DISK", "ENFORCES", "ATTRIBUTES", "ID", "REFLINKS"]);
    }
    let mut table = Table::new(&headings);
    for node in nodes {
        let of = |used: String, total: String| format!("{used}/{total}");
        let mut cells = vec![
            node.name.clone(),
            label(node),
            of(text::number(node.used.cpus), text::number(node.resources.cpus)),
            of(text::size(node.used.mem_bytes), text::size(node.resources.mem_bytes)),
            node.tasks.to_string(),
            node.attributes.get("zone").cloned().unwrap_or_default(),
            node.systemd.to_string(),
            node.version.clone(),
            seen(node),
        ];
        if wide {
            cells.extend(top::amounts(&node.usage.unwrap_or_default()));
            cells.extend([
                node.address.map(|address| address.to_string()).unwrap_or_default(),
                of(text::size(node.used.disk_bytes), text::size(node.resources.disk_bytes)),
                node.enforces.join(","),
                attributes(node),
                node.id.clone(),
                reflinks(node),
            ]);
        }
        table.row(Some(status_dot(node)), cells);
    }
    table
}

fn reflinks(node: &Node) -> String {
    match node.needs_reflinks.as_slice() {
        _ if node.has_reflinks => "yes".to_owned(),
        [] => "no".to_owned(),
        apps => format!("no, but needed by {}", apps.join(", ")),
    }
}

fn attributes(node: &Node) -> String {
    node.attributes.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(" ")
}

/// Shows one node. Returns whether it is up.
pub(crate) async fn show(context: &CommandContext, node: &Node) -> Result<bool, Failure> {
    let there = context.client.read(routes::ListTasks::at().with("node", &node.name)).await?;
    let screen = &context.screen;
    let left = match node.cordon.map(|cordon| cordon.state) {
        // Only administrators can read it.
        Some(CordonState::Draining) if !screen.is_for_programs() => {
            context.client.read(routes::PreviewDrain::at(&node.id)).await.ok()
        }
        _ => None,
    };
    let volumes = volumes::of(context, "node", &node.id).await?;
    let value = json!({"apiVersion": "drover/v1", "node": node, "tasks": there.tasks, "volumes": volumes});
    screen.object(&value, &node.name, || {
        let mut out = page(node, screen.out, screen.now());
        out.push_str(&left.map(|left| drain::describe(&left, screen.out)).unwrap_or_default());
        if !there.tasks.is_empty() {
            out.push_str(&tasks::table(&there.tasks, false, screen.now()).render(screen.out, true));
        }
        out + &volumes::view::section(&volumes, screen.out, screen.now())
    })?;
    Ok(node.state == NodeState::Up && !node.is_awaited)
}

fn page(node: &Node, style: Style, now: Timestamp) -> String {
    let mut out = format!("{} {}  {}\n", style.dot(status_dot(node)), node.name, label(node));
    let mut list = KeyValueList::default();
    let heading = match node.state {
        NodeState::Absent => "Absent",
        NodeState::Down => "Down",
        NodeState::Up | NodeState::Unreachable | NodeState::Gone => "Unreachable",
    };
    list.line(heading, node.unreachable_since.map(|at| format!("since {}", text::relative(at, now))).unwrap_or_default());
    if let Some(cordon) = node.cordon {
        let is_draining = cordon.state == CordonState::Draining;
        let heading = if is_draining { "Draining" } else { "Cordoned" };
        list.line(heading, format!("since {}", text::relative(cordon.since, now)));
        let deadline = cordon.deadline.filter(|_| is_draining).map(|deadline| text::relative(deadline, now));
        list.line("Deadline", deadline.unwrap_or_default());
    }
    if let Some(window) = node.maintenance {
        let start = if window.has_started { "since" } else { "starts" };
        let end = window.end.map_or_else(|| "without an end".to_owned(), |end| format!("over {}", text::relative(end, now)));
        list.line("Maintenance", format!("{start} {}, {end}", text::relative(window.start, now)));
    }
    list.line("Address", node.address.map(|address| address.to_string()).unwrap_or_default());
    list.line("Subnet", node.subnet.clone().unwrap_or_default());
    let bar = |used: f64, total: f64, shown: String| {
        if total > 0.0 { format!("{}  {shown}", style.bar(used, total)) } else { String::new() }
    };
    let (used, total) = (&node.used, &node.resources);
    list.line("CPU", bar(used.cpus, total.cpus, format!("{} of {}", text::number(used.cpus), text::number(total.cpus))));
    list.line(
        "Memory",
        bar(
            used.mem_bytes as f64,
            total.mem_bytes as f64,
            format!("{} of {}", text::size(used.mem_bytes), text::size(total.mem_bytes)),
        ),
    );
    list.line(
        "Disk",
        bar(
            used.disk_bytes as f64,
            total.disk_bytes as f64,
            format!("{} of {} allocated", text::size(used.disk_bytes), text::size(total.disk_bytes)),
        ),
    );
    for disk in &node.file_systems {
        let inodes = disk.used_inodes.saturating_mul(100).checked_div(disk.total_inodes);
        let inodes = inodes.map(|percent| format!(", {percent}% of the inodes")).unwrap_or_default();
        let shown = format!("{} of {} in {}{inodes}", text::size(disk.used_bytes), text::size(disk.total_bytes), disk.path);
        list.line("Disk use", bar(disk.used_bytes as f64, disk.total_bytes as f64, shown));
    }
    list.line("GPUs", bar(used.gpus as f64, total.gpus as f64, format!("{} of {}", used.gpus, total.gpus)));
    list.line("Ports", total.ports.join(", "));
    for (name, amount) in &total.custom {
        let used = used.custom.get(name).map(|used| format!(" (allocated: {used})")).unwrap_or_default();
        list.line("Resource", format!("{name} {amount}{used}"));
    }
    for (role, part) in &node.reserved {
        list.line("Reserved", format!("for {role}: {}", amounts(part)));
    }
    list.line("Attributes", attributes(node));
    let missing: Vec<&str> =
        CONTROLLERS.into_iter().filter(|controller| !node.enforces.iter().any(|known| known == controller)).collect();
    list.line(
        "Limits",
        if missing.is_empty() { "enforced".to_owned() } else { format!("{} NOT enforced by this kernel", missing.join(", ")) },
    );
    list.line("Reflinks", reflinks(node));
    list.line("systemd", node.systemd.to_string());
    list.line("Agent", node.version.clone());
    list.line("Id", node.id.clone());
    list.line("Boot", node.boot_id.clone());
    list.line("Seen", seen(node));
    out.push_str(&list.render());
    out
}

fn amounts(part: &Resources) -> String {
    let mut parts = Vec::new();
    if part.cpus > 0.0 {
        parts.push(format!("cpu {}", text::number(part.cpus)));
    }
    if part.mem_bytes > 0 {
        parts.push(format!("mem {}", text::size(part.mem_bytes)));
    }
    if part.disk_bytes > 0 {
        parts.push(format!("disk {}", text::size(part.disk_bytes)));
    }
    parts.extend(part.custom.iter().map(|(name, amount)| format!("{name} {amount}")));
    if !part.ports.is_empty() {
        parts.push(format!("ports {}", part.ports.join(" ")));
    }
    parts.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screen::tests::PLAIN;

    fn nodes() -> Vec<Node> {
        serde_json::from_value(json!([
            {"id": "a1", "name": "n01", "state": "up", "resources": {"cpus": 4.0, "memBytes": 8589934592u64, "diskBytes": 0, "gpus": 0, "ports": ["31000-32000"]},
             "used": {"cpus": 1.5, "memBytes": 536870912}, "reserved": {"db": {"cpus": 1.0, "memBytes": 1073741824}}, "attributes": {"rack": "a", "zone": "z1"},
             "tasks": 3, "systemd": 252, "version": "0.1.0", "enforces": ["cpu", "memory", "pids"], "hasReflinks": true, "bootId": "b", "seenAgoMs": 1200},
            {"id": "a2", "name": "n02", "state": "unreachable", "unreachableSince": "2026-11-22T10:00:00.000Z", "resources": {}, "used": {}, "tasks": 0, "systemd": 257, "bootId": "b", "seenAgoMs": null},
        ]))
        .unwrap()
    }

    #[test]
    fn the_list_shows_used_resources() {
        assert_eq!(
            table(&nodes(), false).render(PLAIN, true),
            "  NODE  STATE        CPU    MEM      TASKS  ZONE  SYSTEMD  AGENT  SEEN
● n01   up           1.5/4  512M/8G  3      z1    252      0.1.0  1.2s ago
× n02   unreachable  0/0    0B/0B    0      –     257      –      –
"
        );
    }

    #[test]
    fn of_two_nodes_with_the_same_name_a_command_means_one() {
        let mut nodes = nodes();
        for (text, id) in [("n01", "a1"), ("a2", "a2")] {
            assert_eq!(exact_node(&nodes, text, |_| false).unwrap().id, id);
        }
        nodes[1].name = "n01".into();
        let is_up = |node: &Node| node.state == NodeState::Up;
        assert_eq!(exact_node(&nodes, "n01", is_up).unwrap().id, "a1");
        assert_eq!(exact_node(&nodes, "n01", |node| !is_up(node)).unwrap().id, "a2");
        nodes[1].state = NodeState::Up;
        assert!(exact_node(&nodes, "n01", is_up).is_err() && exact_node(&nodes, "n0", is_up).is_err());
    }

    #[test]
    fn a_cordoned_node_is_marked() {
        let mut nodes = nodes();
        let now: Timestamp = "2026-11-22T10:12:00Z".parse().unwrap();
        let cordon = |state: &str| {
            let cordon = json!({"state": state, "since": "2026-11-22T10:00:00Z", "deadline": "2026-11-22T11:00:00Z"});
            Some(serde_json::from_value(cordon).unwrap())
        };
        nodes[0].cordon = cordon("draining");
        nodes[1].cordon = cordon("drained");
        let table = table(&nodes, false).render(PLAIN, true);
        assert!(table.contains("↻ n01   draining") && table.contains("× n02   unreachable, drained"), "{table}");
        let lines = "↻ n01  draining\n    Draining: since 12min ago\n    Deadline: in 48min\n";
        assert!(page(&nodes[0], PLAIN, now).starts_with(lines), "{}", page(&nodes[0], PLAIN, now));
        assert!(!page(&nodes[1], PLAIN, now).contains("Deadline"));
    }

    #[test]
    fn a_window_of_maintenance_is_shown() {
        let now: Timestamp = "2026-11-22T10:12:00Z".parse().unwrap();
        for (start, has_started, state, line) in [
            ("2026-11-22T10:00:00Z", true, "maintenance", "Maintenance: since 12min ago, over in 48min"),
            ("2026-11-22T10:30:00Z", false, "up", "Maintenance: starts in 18min, over in 48min"),
        ] {
            let window = json!({"start": start, "end": "2026-11-22T11:00:00Z", "hasStarted": has_started});
            let node = Node { maintenance: serde_json::from_value(window).unwrap(), ..nodes().remove(0) };
            assert_eq!(label(&node), state);
            assert!(page(&node, PLAIN, now).contains(line), "{}", page(&node, PLAIN, now));
        }
    }

    #[test]
    fn the_page_shows_which_limits_are_not_enforced() {
        let now: Timestamp = "2026-11-22T10:12:00Z".parse().unwrap();
        assert_eq!(
            page(&nodes()[0], PLAIN, now),
            "\
● n01  up
         CPU: ████░░░░░░ 38%  1.5 of 4
      Memory: █░░░░░░░░░ 6%  512M of 8G
       Ports: 31000-32000
    Reserved: for db: cpu 1, mem 1G
  Attributes: rack=a zone=z1
      Limits: enforced
    Reflinks: yes
     systemd: 252
       Agent: 0.1.0
          Id: a1
        Boot: b
        Seen: 1.2s ago
"
        );
        let unreachable = page(&nodes()[1], PLAIN, now);
        assert!(
            ["cpu, memory, pids NOT enforced", "since 12min ago", "Reflinks: no"].iter().all(|part| unreachable.contains(part)),
            "{unreachable}"
        );
    }
}
