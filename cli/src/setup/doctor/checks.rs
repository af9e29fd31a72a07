//! Evaluates the [`Facts`]: a table of checks. Each check is a pure function that returns its findings.

use super::facts::{BRIDGE, Facts, GROUP, Master, Node, PRIVATE, Volumes};
use crate::endpoint::LOOPBACK;
use crate::exit::Failure;
use crate::setup::join::{SET_CLOCK, reach_remedy};
use crate::setup::service::{INSTALL_ON_NIXOS, reset_command};
use crate::text;
use drover_api::drover::{Master as Member, MasterRole, Severity, Warning};
use drover_api::membership_status::MembershipStatus;
use drover_api::reflinks;
use drover_pki::directory;
use drover_pki::{Identity, Role};
use drover_transport::client::error_chain;
use drover_transport::join::CLOCK_TOLERANCE;
use jiff::Timestamp;
use rustix::fs::FileType;
use serde::Serialize;
use std::time::Duration;

type Check = fn(&Facts) -> Vec<Outcome>;

/// All checks. Those that others depend on come first.
const CHECKS: [(&str, Check); 21] = [
    ("systemd", systemd),
    ("cgroups", cgroups),
    ("group", group),
    ("identity", identity),
    ("certificate", certificate),
    ("files", files),
    ("tasks", tasks),
    ("disk", disk),
    ("volumes", volumes),
    ("name", name),
    ("masters", masters),
    ("clock", clock),
    ("api", api),
    ("daemon", daemon),
    ("reflinks", needed_reflinks),
    ("secrets", secrets),
    ("journal", journal),
    ("memory", memory),
    ("users", users),
    ("firewall", firewall),
    ("network", network),
];

/// The oldest systemd that drover supports.
const SYSTEMD_MIN: u32 = 252;

/// The first releases in which a service with `ExitType=cgroup`, such as a task, cannot hang because its program exited immediately.
const SYSTEMD_FIXED: [(u32, u32); 2] = [(252, 13), (253, 7)];

/// The cgroup controllers that limit tasks.
const CONTROLLERS: [&str; 4] = ["cpu", "memory", "pids", "io"];

/// Limits for free disk space: below the first a daemon may fail at any time, below the second soon.
const FREE_BYTES: (u64, u64) = (64 << 20, 1 << 30);

/// Difference between clocks from which on logs and schedules are hard to follow.
const CLOCK_WARNING: Duration = Duration::from_secs(5);

/// Daemons renew their certificates years before this.
const CERTIFICATE_WARNING: Duration = Duration::from_secs(365 * 86_400);

/// The result of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Status {
    /// Nothing to do.
    Ok,
    /// It works, but only partially, or not for long.
    Warning,
    /// It prevents this machine from being a node.
    Error,
}

/// What a check found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Finding {
    /// Name of the check.
    pub(super) check: &'static str,
    pub(super) status: Status,
    /// Result of the check.
    pub(super) message: String,
    /// What to do.
    #[serde(rename = "try", skip_serializing_if = "Option::is_none")]
    pub(super) remedy: Option<String>,
}

/// A finding without the name of its check.
type Outcome = (Status, String, Option<String>);

fn ok(message: impl Into<String>) -> Outcome {
    (Status::Ok, message.into(), None)
}

fn warning(message: impl Into<String>, remedy: impl Into<String>) -> Outcome {
    (Status::Warning, message.into(), Some(remedy.into()))
}

fn problem(message: impl Into<String>, remedy: impl Into<String>) -> Outcome {
    (Status::Error, message.into(), Some(remedy.into()))
}

/// Runs all checks.
pub(super) fn run_all(facts: &Facts) -> Vec<Finding> {
    let run = |(name, check): (&'static str, Check)| {
        let finding = move |(status, message, remedy)| Finding { check: name, status, message, remedy };
        check(facts).into_iter().map(finding)
    };
    CHECKS.into_iter().flat_map(run).collect()
}

fn systemd(facts: &Facts) -> Vec<Outcome> {
    let version = match &facts.systemd {
        Ok(version) => version,
        Err(reason) => {
            return vec![problem(
                format!("systemd does not respond: {reason}"),
                "use a machine that runs systemd: drover needs it for every task",
            )];
        }
    };
    let (release, point) = version.split_once('.').unwrap_or((version, ""));
    let (release, point) = (leading_number(release), leading_number(point));
    vec![match SYSTEMD_FIXED.iter().find(|(fixed, _)| *fixed == release) {
        _ if release < SYSTEMD_MIN => problem(
            format!("version {version} is too old: drover needs {SYSTEMD_MIN}"),
            "upgrade to a newer system, such as Debian 12",
        ),
        Some((_, fixed)) if point < *fixed => warning(
            format!("in version {version} a task whose program exits immediately may hang; {release}.{fixed} corrects this"),
            if facts.is_nixos { "update nixpkgs, and run nixos-rebuild switch" } else { "apt update && apt install systemd" },
        ),
        _ => ok(format!("version {version}")),
    }]
}

/// `252` of `252-1`.
fn leading_number(text: &str) -> u32 {
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    text[..end].parse().unwrap_or(0)
}

fn cgroups(facts: &Facts) -> Vec<Outcome> {
    let Some(controllers) = &facts.controllers else {
        return vec![warning(
            "limits of tasks are not enforced: this machine uses cgroup v1",
            "add systemd.unified_cgroup_hierarchy=1 to the kernel's command line, and reboot",
        )];
    };
    let missing: Vec<&str> = CONTROLLERS.into_iter().filter(|name| !controllers.iter().any(|has| has == name)).collect();
    if missing.is_empty() {
        return vec![ok(format!("{} are enforced", CONTROLLERS.join(", ")))];
    }
    let check = |name: &str| {
        warning(
            format!("limits of tasks are not enforced for {name}: the controller is missing here"),
            format!("{}; in a container, delegate {name} on its host", controller_remedy(name)),
        )
    };
    missing.into_iter().map(check).collect()
}

fn controller_remedy(name: &str) -> String {
    let option = match name {
        // The only controller that some kernels have but disable by default, such as those of Raspberry Pi OS.
        "memory" => return "add cgroup_enable=memory to the kernel's command line, and reboot".to_owned(),
        "cpu" => "CGROUP_SCHED",
        "pids" => "CGROUP_PIDS",
        _ => "BLK_CGROUP",
    };
    format!("remove cgroup_disable={name} from the kernel's command line, or install a kernel with CONFIG_{option}, and reboot")
}

fn group(facts: &Facts) -> Vec<Outcome> {
    match facts.has_group {
        true => vec![ok(format!("{GROUP} exists"))],
        false => vec![problem(
            format!("there is no group {GROUP}, and no user {GROUP} that masters could run as"),
            if facts.is_nixos { INSTALL_ON_NIXOS } else { "systemd-sysusers" },
        )],
    }
}

fn identity(facts: &Facts) -> Vec<Outcome> {
    let is_reachable = facts.masters.iter().any(|master| master.clock_ahead.is_ok());
    if facts.nodes.is_empty() {
        return vec![match facts.masters.first() {
            Some(master) if is_reachable => {
                let join = format!(
                    "drover node join --master {} --token …   # drover token create, on a master, prints it",
                    master.address
                );
                (Status::Ok, "this machine belongs to no cluster yet, and can join".to_owned(), Some(join))
            }
            Some(_) => ok("this machine belongs to no cluster yet"),
            None => warning(
                "this machine belongs to no cluster",
                "drover cluster init   # or, to see whether it can join one: drover doctor --master HOST",
            ),
        }];
    }
    let check = |node: &Node| match &node.identity {
        Ok((Identity { name, cluster, .. }, _)) => ok(format!("{} {name} of cluster {cluster}", node.role)),
        Err(error) => problem(error_chain(error), remedy_of(error, node.role)),
    };
    facts.nodes.iter().map(check).collect()
}

fn remedy_of(error: &directory::Error, role: Role) -> String {
    match error {
        directory::Error::Io { source, .. } if source.kind() == std::io::ErrorKind::PermissionDenied => {
            "sudo drover doctor".to_owned()
        }
        directory::Error::NotValidNow { .. } => SET_CLOCK.to_owned(),
        _ => format!("journalctl --unit droverd-{role} --lines 20   # the messages of its daemon"),
    }
}

fn certificate(facts: &Facts) -> Vec<Outcome> {
    let known = facts.nodes.iter().filter_map(|node| Some((node.role, node.identity.as_ref().ok()?.1)));
    let check = |(role, not_after): (Role, std::time::SystemTime)| {
        let until =
            Timestamp::try_from(not_after).map_or_else(|_| "an unknown day".to_owned(), |at| at.strftime("%F").to_string());
        match not_after.duration_since(facts.now).unwrap_or_default() < CERTIFICATE_WARNING {
            true => warning(
                format!("the {role}'s is valid until {until} and has not been renewed"),
                format!("systemctl restart droverd-{role}   # renews it when a master responds"),
            ),
            false => ok(format!("the {role}'s is valid until {until}, and is renewed before that")),
        }
    };
    known.map(check).collect()
}

fn files(facts: &Facts) -> Vec<Outcome> {
    let foreign = facts.nodes.iter().filter_map(|node| Some((node.role, node.foreign_file.as_ref()?)));
    let check = |(role, file): (Role, &std::path::PathBuf)| {
        let directory = facts.data_dir.join(role.to_string());
        problem(
            format!("{} does not belong to droverd-{role}, which cannot read it", file.display()),
            format!("chown --recursive --reference={0} {0}", directory.display()),
        )
    };
    foreign.map(check).collect()
}

/// systemd starts no service with a dynamic user and a directory unless only root can enter [`PRIVATE`].
fn tasks(facts: &Facts) -> Vec<Outcome> {
    let may_run_tasks = facts.nodes.is_empty() || facts.nodes.iter().any(|node| node.role == Role::Agent);
    let Some((mode, uid, gid)) = facts.private.filter(|_| may_run_tasks) else { return Vec::new() };
    let (found, remedy) = if FileType::from_raw_mode(mode) != FileType::Directory {
        ("is not a directory".to_owned(), "replace it with a directory or a bind mount of mode 700".to_owned())
    } else if mode & 0o077 != 0 || (uid, gid) != (0, 0) {
        let lasting = if facts.is_nixos { "   # with impermanence, also list this directory with mode = \"0700\"" } else { "" };
        (
            format!("has mode {:o} and belongs to {uid}:{gid}", mode & 0o777),
            format!("chown root:root {PRIVATE} && chmod 700 {PRIVATE}{lasting}"),
        )
    } else {
        return Vec::new();
    };
    vec![problem(format!("{PRIVATE} {found}, so tasks without an image or a user fail with status 238"), remedy)]
}

fn disk(facts: &Facts) -> Vec<Outcome> {
    let Some(free) = facts.free_bytes else { return Vec::new() };
    let message = format!("{} free for {}", text::size(free), facts.data_dir.display());
    let remedy = "journalctl --vacuum-size=500M   # or a larger disk";
    vec![match free {
        free if free < FREE_BYTES.0 => problem(message, remedy),
        free if free < FREE_BYTES.1 => warning(message, remedy),
        _ => ok(message),
    }]
}

fn volumes(facts: &Facts) -> Vec<Outcome> {
    let again = "drover node volume-file";
    let check = |volumes: &Result<Volumes, String>| match volumes {
        Ok(Volumes::WithReflinks) => ok("have reflinks"),
        Ok(Volumes::WithoutReflinks) => {
            let remedy = if facts.is_nixos { "set services.drover.agent.volumeFile" } else { reflinks::COMMAND };
            (Status::Ok, "have no reflinks, which only a standby and fast copies need".to_owned(), Some(remedy.to_owned()))
        }
        Ok(Volumes::Unmounted) => problem("the volume file is not mounted, so the agent does not start", again),
        Ok(Volumes::Overcommitted(bytes)) => warning(
            format!(
                "the volume file lacks {} of its disk, so writes to volumes fail if that disk fills up",
                text::size(*bytes)
            ),
            format!("{again}   # when the disk has that much free"),
        ),
        Err(error) => warning(format!("cannot be examined: {error}"), "sudo drover doctor"),
    };
    facts.volumes.iter().map(check).collect()
}

fn needed_reflinks(facts: &Facts) -> Vec<Outcome> {
    let check = |(node, apps): &(String, Vec<String>)| {
        let remedy = format!("{}   # on {node}; on NixOS, set services.drover.agent.volumeFile", reflinks::COMMAND);
        warning(format!("{node} has none, and the copies of the volumes of {} need them", apps.join(", ")), remedy)
    };
    match &facts.needs_reflinks {
        Ok(nodes) => nodes.iter().map(check).collect(),
        Err(failure) => vec![(Status::Ok, format!("not tested: {}", failure.error), None)],
    }
}

fn name(facts: &Facts) -> Vec<Outcome> {
    let Some((name, address)) = &facts.name else {
        return vec![problem("this machine has no host name", "hostnamectl hostname NAME")];
    };
    let is_master = facts.nodes.iter().any(|node| node.role == Role::Master);
    vec![match address {
        Ok(()) => ok(format!("{name} resolves")),
        Err(reason) if is_master => problem(
            format!("{name} does not resolve here ({reason}); the other machines connect to this master by that name"),
            "add the name to DNS, or to /etc/hosts on all machines",
        ),
        Err(reason) => warning(
            format!("{name} does not resolve here ({reason}); clients connect to the tasks of this machine by that name"),
            "add the name to DNS, or to /etc/hosts on those machines",
        ),
    }]
}

fn masters(facts: &Facts) -> Vec<Outcome> {
    let one_responds = facts.masters.iter().any(|master| master.clock_ahead.is_ok());
    let check = |master: &Master| match &master.clock_ahead {
        Ok(_) => Some(ok(format!("{} answers", master.address))),
        // The master responds; the check `clock` reports this.
        Err(error) if error.is_about_time() => None,
        Err(error) if one_responds && !master.is_required => {
            Some(warning(error_chain(error), reach_remedy(error, &master.address)))
        }
        Err(error) => Some(problem(error_chain(error), reach_remedy(error, &master.address))),
    };
    facts.masters.iter().filter_map(check).collect()
}

fn clock(facts: &Facts) -> Vec<Outcome> {
    let check = |master: &Master| match &master.clock_ahead {
        Ok(ahead) => {
            let side = if *ahead < 0 { "behind" } else { "ahead of" };
            let message = format!("{} s {side} the clock of {}", ahead.unsigned_abs(), master.address);
            match Duration::from_secs(ahead.unsigned_abs()) {
                off if off > CLOCK_TOLERANCE => Some(problem(message, SET_CLOCK)),
                off if off > CLOCK_WARNING => Some(warning(message, SET_CLOCK)),
                _ => None,
            }
        }
        Err(error) if error.is_about_time() => {
            Some(problem(format!("by the clock here, the certificate of {} is not valid now", master.address), SET_CLOCK))
        }
        Err(_) => None,
    };
    let wrong: Vec<Outcome> = facts.masters.iter().filter_map(check).collect();
    match facts.masters.iter().any(|master| master.clock_ahead.is_ok()) && wrong.is_empty() {
        true => vec![ok("agrees with the masters")],
        false => wrong,
    }
}

/// Checks whether the API responds, on a node without a master through the agent, and whether the leader can connect to this master.
fn api(facts: &Facts) -> Vec<Outcome> {
    let reason = |failure: &Failure| [vec![failure.error.clone()], failure.because.clone()].concat().join(": ");
    let through_agent = |response: &Result<(), Failure>| match response {
        Ok(()) => ok(format!("answers on this node, at {LOOPBACK}")),
        Err(failure) => {
            let remedy = "systemctl status droverd-agent   # ignore this if [agent] api_listen is off, or another address";
            warning(reason(failure), remedy)
        }
    };
    let members = match &facts.api {
        None => return facts.agent_api.iter().map(through_agent).collect(),
        Some(Ok(members)) => &members.masters,
        Some(Err(failure)) => {
            let remedy = failure.remedy.clone().unwrap_or_else(|| "systemctl status droverd-master".to_owned());
            return vec![problem(reason(failure), remedy)];
        }
    };
    let own = facts.nodes.iter().find_map(|node| node.identity.as_ref().ok()?.0.master_id());
    let inbound = |member: &Member| match (&member.reason, member.responds()) {
        (None, true) => ok(format!("the other masters reach this one at {}", member.address)),
        (reason, _) => problem(
            format!(
                "the leader cannot reach this master at {}: {}",
                member.address,
                reason.as_deref().unwrap_or("no response")
            ),
            "open its port to the other masters; or set [master] advertise in /etc/drover/drover.toml, if they need another address",
        ),
    };
    // Only the connections from the leader to the other masters are tested.
    let is_tested = |member: &&Member| members.len() > 1 && member.role != MasterRole::Leader;
    let own = members.iter().find(|member| Some(member.id) == own).filter(is_tested);
    [ok("answers")].into_iter().chain(own.map(inbound)).collect()
}

fn daemon(facts: &Facts) -> Vec<Outcome> {
    let mut outcomes = Vec::new();
    for (role, unit) in facts.nodes.iter().filter_map(|node| Some((node.role, node.unit.as_ref()?))) {
        let name = format!("droverd-{role}");
        if let Some((error, remedy)) = unit.load_error(&format!("{name}.service"), facts.is_nixos) {
            outcomes.push(problem(error, remedy));
            continue;
        }
        if unit.file == "disabled" {
            outcomes.push(problem(format!("{name} does not start after a reboot"), format!("systemctl enable {name}")));
        }
        outcomes.push(match (unit.membership_status(), unit.active.as_str()) {
            (MembershipStatus::Member(how), _) => ok(format!("{name} {how}")),
            (MembershipStatus::Removed(_), _) => {
                let remedy = format!("{}   # then drover node join, with a new token", reset_command(role));
                problem(format!("this {role} was removed from the cluster"), remedy)
            }
            (_, "inactive") => problem(format!("{name} does not run"), format!("systemctl start {name}")),
            (MembershipStatus::Waiting(reason), "active") => {
                problem(format!("{name} waits: {reason}"), format!("journalctl --unit {name} --lines 20"))
            }
            (MembershipStatus::Waiting(reason), _) => problem(
                format!("{name} does not run: {reason}"),
                format!("droverd --check-config; journalctl --unit {name} --lines 20"),
            ),
        });
    }
    outcomes
}

fn secrets(facts: &Facts) -> Vec<Outcome> {
    let remedy = "drover cluster snapshot restore-key FILE   # if no master has it; or set the secrets again";
    facts.key_error.iter().map(|error| problem(error.as_str(), remedy)).collect()
}

fn journal(facts: &Facts) -> Vec<Outcome> {
    let check = |error: &String| {
        let message = format!("the agent cannot read the journal, so drover logs fails for this node: {error}");
        warning(message, "correct that; then systemctl restart droverd-agent")
    };
    facts.journal_error.iter().map(check).collect()
}

fn memory(facts: &Facts) -> Vec<Outcome> {
    let remedy = "free that memory, or lower mem in [agent.resources] and move tasks to other nodes";
    facts.memory_shortage.iter().map(|shortage| warning(shortage.as_str(), remedy)).collect()
}

/// Programs find the names of dynamic users through systemd's module for NSS.
fn users(facts: &Facts) -> Vec<Outcome> {
    let sources =
        facts.nsswitch.iter().flat_map(|text| text.lines()).find_map(|line| line.trim_start().strip_prefix("passwd:"));
    let lacks_module =
        |sources: &str| sources.split_whitespace().take_while(|word| !word.starts_with('#')).all(|word| word != "systemd");
    if !sources.is_some_and(lacks_module) || !facts.nodes.iter().any(|node| node.role == Role::Agent) {
        return Vec::new();
    }
    vec![warning(
        "tasks without a user of their own cannot look up their name, which initdb and ssh need: passwd in /etc/nsswitch.conf lacks systemd",
        if facts.is_nixos { "add \"systemd\" to system.nssDatabases.passwd" } else { "apt install libnss-systemd" },
    )]
}

/// Finds tables of nftables that drop the traffic of containers. drover's rules are in those of iptables, and a packet must pass all.
fn firewall(facts: &Facts) -> Vec<Outcome> {
    let ruleset = format!("\n{}", facts.ruleset.as_deref().unwrap_or_default());
    let check = |table: &str| {
        let (name, _) = table.split_once(" {")?;
        let sees_containers = name.starts_with("ip ") || name.starts_with("inet ");
        let drops = table.lines().any(|line| line.contains("hook forward") && line.contains("policy drop"));
        let remedy = match facts.is_nixos {
            true => format!("add iifname \"{BRIDGE}\" accept to networking.firewall.extraForwardRules"),
            false => format!("add iifname \"{BRIDGE}\" accept to its forward chain"),
        };
        let message =
            format!("the table {name} of nftables drops forwarded packets, and has no rule for the containers on {BRIDGE}");
        (sees_containers && drops && !table.contains(BRIDGE)).then(|| warning(message, remedy))
    };
    ruleset.split("\ntable ").filter_map(check).collect()
}

/// The test of the cluster network: on a master that of all nodes, otherwise that from this one. Then the warnings of this node.
fn network(facts: &Facts) -> Vec<Outcome> {
    let of_warning = |found: &Warning| {
        let status = if found.severity == Some(Severity::Error) { Status::Error } else { Status::Warning };
        let because = found.because.as_ref().map(|because| format!(". {because}")).unwrap_or_default();
        (status, format!("{}{because}", found.message), found.next.clone())
    };
    let mut found = match &facts.network {
        Some(Ok(test)) if !test.warnings.is_empty() => test.warnings.iter().map(of_warning).collect(),
        Some(Ok(test)) if !test.paths.is_empty() => vec![ok(crate::operate::network::summary(&test.paths))],
        Some(Err(failure)) => {
            let remedy = "drover doctor   # on a master, or here with --api-token-file";
            vec![(Status::Ok, format!("not tested: {}", failure.error), Some(remedy.to_owned()))]
        }
        _ => Vec::new(),
    };
    let of_node = facts.network_warnings.lines().filter_map(|line| line.split_once('\t'));
    found.extend(of_node.map(|(message, remedy)| warning(message, remedy)));
    found
}

#[cfg(test)]
mod tests;
