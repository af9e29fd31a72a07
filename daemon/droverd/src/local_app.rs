//! `droverd app`: makes the readiness of an app a state of systemd on this node, for its own units (docs/reference/local-units.md).
//!
//! ```text
//!  the agent's copy of the services ─▶ watch ─▶ the file `ready` ─▶ droverd-app@.path ─▶ droverd-app@.service (hold) ─▶ local units
//! ```
//!
//! systemd counts a boot as finished only when no job is left, so nothing waits in a job: the path unit starts the service when the
//! file exists. The file outlives a restart of `watch`, and `hold` reads nothing else, so an upgrade need not restart it.

use drover_agent::{Asker, SERVICES_CONFIRMED, ServicesReader};
use drover_core::decide::services::{InstanceState, ServiceInstance, Services, Topic, dns_name};
use drover_core::model::ids::{AgentId, AppId, TaskId};
use drover_core::node::unit::unit_name;
use drover_network::Plan;
use drover_pki::{Role, directory};
use nix::sys::inotify::{AddWatchFlags, InitFlags, Inotify};
use sd_notify::NotifyState;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::thread::sleep;
use std::time::{Duration, Instant};
use tracing::{error, info, warn};

/// The directories of `droverd-agent.service`.
const DATA_DIRECTORY: &str = "/var/lib/droverd";
const RUNTIME_DIRECTORY: &str = "/run/drover";

const AGENT_UNIT: &str = "droverd-agent.service";

/// Time between two looks while only this node is not ready, which no change of the copy would show.
const INTERVAL: Duration = Duration::from_millis(500);

/// The shortest time for which the file exists. So systemd sees it, and an app that flaps does not bring local units to their default
/// limit of 5 starts in 10 s.
const READY_MIN: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, clap::Args)]
pub(crate) struct Options {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Clone, clap::Subcommand)]
enum Command {
    /// Keep a file in existence while an app is ready.
    Watch {
        app: String,
        file: PathBuf,
        /// How many seconds to wait for a leader after a boot, before the saved copy of the services counts.
        #[arg(long)]
        leader_timeout: u32,
    },
    /// Notify systemd when a file exists, and exit when it is gone.
    Hold { file: PathBuf },
}

/// Why an app does not count as ready.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum Wait {
    #[error("this node has no list of apps: its agent has not reached a leader yet, or has `listen = \"off\"` in [dns]")]
    NoCopy,
    #[error("this node has not got its instances from a leader yet")]
    NotReceived,
    #[error("it does not exist, or has neither a port nor the cluster network")]
    NoApp,
    #[error("no instance is ready")]
    NoInstance,
    #[error("it has no port that this node could reach without the cluster network")]
    NoWay,
    #[error("{AGENT_UNIT} is not running")]
    Agent,
    #[error("no leader has confirmed the list of apps from before the boot")]
    Leader,
    #[error("its instance on this node is not running")]
    LocalInstance,
    #[error("the cluster network does not work on this node: {0}")]
    Network(String),
}

impl Wait {
    /// Whether it can pass without a change of the copy.
    fn is_local(&self) -> bool {
        matches!(self, Self::NotReceived | Self::Agent | Self::Leader | Self::LocalInstance | Self::Network(_))
    }
}

/// What the node must have before an app becomes ready. Afterwards only the copy counts, so that a restart of the agent or of the
/// network's unit stops no local unit.
struct Node<'a> {
    id: Option<AgentId>,
    trusts_copy: bool,
    is_running: &'a dyn Fn(&str) -> bool,
    /// Checks that the node has the way to an instance's address, also through the address of its app.
    reaches: &'a dyn Fn(Ipv4Addr, Option<Ipv4Addr>) -> Result<(), String>,
}

pub(crate) fn main(Options { command }: Options) -> ExitCode {
    crate::logging::start();
    match command {
        Command::Hold { file } => {
            hold(&file);
            ExitCode::SUCCESS
        }
        Command::Watch { app, file, leader_timeout } => match AppId::parse(&app) {
            Ok(app) => {
                let Err(error) = watch(&app, &file, Duration::from_secs(leader_timeout.into()));
                error!("cannot change {}: {error}", file.display());
                ExitCode::FAILURE
            }
            Err(reason) => {
                let message =
                    format!("{app} is no id of an app: it {reason}; `systemd-escape --path ID` prints the instance name");
                notify(&[NotifyState::Status(&message)]);
                error!("{message}");
                ExitCode::from(crate::EXIT_CONFIG)
            }
        },
    }
}

fn hold(file: &Path) {
    let wait_until = |exists: bool| loop {
        let changes = Changes::of(file);
        if file.exists() == exists {
            return;
        }
        changes.wait();
    };
    notify(&[NotifyState::Status("waiting for the app; the status of its droverd-app-watch@ unit has the reason")]);
    wait_until(true);
    notify(&[NotifyState::Ready, NotifyState::Status("the app is ready")]);
    wait_until(false);
    notify(&[NotifyState::Status("the app is no longer ready")]);
}

fn watch(app: &AppId, file: &Path, leader_timeout: Duration) -> std::io::Result<std::convert::Infallible> {
    let copy = Path::new(DATA_DIRECTORY).join("agent/names/services.json");
    let mut reader = ServicesReader::new(copy.clone());
    let asker = Asker::new(&copy.with_file_name(""));
    let (started_at, mut shown) = (Instant::now(), String::new());
    loop {
        let changes = Changes::of(&copy);
        let was_ready = file.exists();
        // Before the copy is read, because the agent creates this file after it has written the copy.
        let trusts_copy =
            Path::new(RUNTIME_DIRECTORY).join(SERVICES_CONFIRMED).exists() || started_at.elapsed() >= leader_timeout;
        // The reader would keep the copy of a machine that has left its cluster.
        let state = reader.read().filter(|_| copy.exists()).ok_or(Wait::NoCopy).and_then(|services| {
            let own = agent_id();
            let of_node = own.iter().map(|id| (Topic::agent(id), was_ready || services.nodes.contains_key(id)));
            let topics = Vec::from_iter(of_node.chain([(Topic::app(&dns_name(app)), services.apps.contains_key(app))]));
            topics.iter().for_each(|(topic, _)| _ = asker.ask(topic));
            if !topics.iter().all(|(topic, is_found)| *is_found || services.covers(topic)) {
                return Err(Wait::NotReceived);
            }
            let instances = ready_instances(&services, app)?;
            if was_ready {
                return Ok(());
            }
            Node { id: own, trusts_copy, is_running: &is_running, reaches: &reaches }.check(&services, app, &instances)
        });
        let status = state.as_ref().map_or_else(|wait| format!("waiting for {app}: {wait}"), |()| format!("{app} is ready"));
        if status != shown {
            info!("{status}");
            notify(&[NotifyState::Status(&status)]);
            shown = status;
        }
        match state {
            Ok(()) if !was_ready => {
                fs::write(file, "")?;
                sleep(READY_MIN);
            }
            Err(wait) if was_ready && wait != Wait::NotReceived => fs::remove_file(file)?,
            Err(wait) if wait.is_local() => sleep(INTERVAL),
            _ => changes.wait(),
        }
    }
}

/// Returns the ready instances to which the app's name leads on this node. There is at least one.
fn ready_instances<'a>(services: &'a Services, app: &AppId) -> Result<Vec<(&'a TaskId, &'a ServiceInstance)>, Wait> {
    let instances = &services.apps.get(app).ok_or(Wait::NoApp)?.instances;
    let mut ready: Vec<_> = instances.iter().filter(|(_, instance)| instance.state == InstanceState::Ready).collect();
    if ready.is_empty() {
        return Err(Wait::NoInstance);
    }
    ready.retain(|(_, instance)| {
        services.subnet.is_some() || instance.cluster_address().is_none() || instance.ports.iter().any(|port| *port != 0)
    });
    if ready.is_empty() { Err(Wait::NoWay) } else { Ok(ready) }
}

impl Node<'_> {
    /// Checks that a program that starts now finds one of the `instances`.
    fn check(&self, services: &Services, app: &AppId, instances: &[(&TaskId, &ServiceInstance)]) -> Result<(), Wait> {
        if !(self.is_running)(AGENT_UNIT) {
            return Err(Wait::Agent);
        }
        if !self.trusts_copy {
            return Err(Wait::Leader);
        }
        // After a loss of power, even the leader lists the node's former tasks until the agent has reported them.
        let own = self.id.as_ref().and_then(|id| services.nodes.get(id)).map(|node| node.address);
        let mut alive = instances.iter().filter(|(task, it)| Some(it.address) != own || (self.is_running)(&unit_name(task)));
        let (_, instance) = alive.next().ok_or(Wait::LocalInstance)?;
        match instance.cluster_address().filter(|_| services.subnet.is_some()) {
            Some(address) => {
                (self.reaches)(address, services.names.get(app).and_then(|name| name.address)).map_err(Wait::Network)
            }
            None => Ok(()),
        }
    }
}

fn agent_id() -> Option<AgentId> {
    Some(AgentId::new(directory::identity(Path::new(DATA_DIRECTORY), Role::Agent).ok()??.id))
}

/// systemd keeps this link for the journal while a unit runs. Asking over D-Bus would give this process the rights of root.
fn is_running(unit: &str) -> bool {
    Path::new(&format!("/run/systemd/units/invocation:{unit}")).is_symlink()
}

fn reaches(instance: Ipv4Addr, app: Option<Ipv4Addr>) -> Result<(), String> {
    let plan = fs::read(Path::new(RUNTIME_DIRECTORY).join("network/plan.json")).ok();
    let plan = plan.and_then(|text| serde_json::from_slice::<Plan>(&text).ok());
    let is_planned = |plan: Plan| app.is_none_or(|app| plan.apps.get(&app).is_some_and(|ready| ready.contains(&instance)));
    let early = || "the agent has not set it up yet".to_owned();
    if !plan.is_some_and(is_planned) {
        return Err(early());
    }
    let status = drover_network::refresh().map_err(|error| error.to_string())?;
    status.problem.or_else(|| (!status.has_router).then(early)).map_or(Ok(()), Err)
}

/// The changes beside a file since this was made, or those of the nearest directory above it that exists.
struct Changes(Option<Inotify>);

impl Changes {
    fn of(file: &Path) -> Self {
        use AddWatchFlags as F;
        let events = F::IN_CREATE | F::IN_MOVED_TO | F::IN_MODIFY | F::IN_DELETE | F::IN_DELETE_SELF | F::IN_MOVE_SELF;
        Self(Inotify::init(InitFlags::IN_CLOEXEC).ok().filter(|inotify| {
            let mut missing = None::<&Path>;
            for directory in file.ancestors().skip(1) {
                if inotify.add_watch(directory, events).is_ok() {
                    // It may have been made in the meantime.
                    return !missing.is_some_and(Path::exists);
                }
                missing = Some(directory);
            }
            false
        }))
    }

    /// Waits for the first one. Without inotify, whose use the kernel limits, it waits for the [`INTERVAL`].
    fn wait(self) {
        if self.0.is_none_or(|inotify| inotify.read_events().is_err()) {
            sleep(INTERVAL);
        }
    }
}

fn notify(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(false, states) {
        warn!("cannot notify systemd, ignoring: {error}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    const HERE: &str = "10.0.0.1";
    const THERE: &str = "10.0.0.2";

    fn instance(node: &str, state: &str) -> Value {
        json!({ "address": node, "ports": [], "state": state })
    }

    fn on_network(ports: &[u16]) -> Value {
        json!({ "address": THERE, "ports": ports, "state": "ready", "own": { "address": "10.208.2.3" } })
    }

    /// The state of `/db` on a node whose network is down. `facts` are the units that run, `trusted` and `subnet`.
    fn check(instances: Value, facts: &[&str]) -> Result<(), Wait> {
        let services: Services = serde_json::from_value(json!({
            "apps": { "/db": { "definition": { "ports": [] }, "instances": instances } },
            "nodes": { "a1": { "name": "n1", "address": HERE } },
            "subnet": facts.contains(&"subnet").then_some("10.208.0.0/23"),
        }))
        .unwrap();
        assert_eq!(ready_instances(&services, &AppId::parse("/other").unwrap()), Err(Wait::NoApp));
        let node = Node {
            id: Some(AgentId::new("a1")),
            trusts_copy: facts.contains(&"trusted"),
            is_running: &|unit| facts.contains(&unit),
            reaches: &|address, _| Err(address.to_string()),
        };
        let app = AppId::parse("/db").unwrap();
        node.check(&services, &app, &ready_instances(&services, &app)?)
    }

    #[test]
    fn an_app_is_ready_when_a_local_program_would_reach_it() {
        let usual = &[AGENT_UNIT, "trusted"][..];
        let (with_subnet, with_task) = (&[AGENT_UNIT, "trusted", "subnet"], &[AGENT_UNIT, "trusted", "drover-db.1.service"]);
        for (instances, facts, expect) in [
            (json!({}), usual, Err(Wait::NoInstance)),
            (json!({ "db.1": instance(THERE, "notReady"), "db.2": instance(THERE, "leaving") }), usual, Err(Wait::NoInstance)),
            (json!({ "db.1": instance(THERE, "leaving"), "db.2": instance(THERE, "ready") }), usual, Ok(())),
            (json!({ "db.1": instance(THERE, "ready") }), &["trusted"], Err(Wait::Agent)),
            (json!({ "db.1": instance(THERE, "ready") }), &[AGENT_UNIT], Err(Wait::Leader)),
            (json!({ "db.1": instance(THERE, "ready") }), with_subnet, Ok(())),
            (json!({ "db.1": instance(HERE, "ready") }), usual, Err(Wait::LocalInstance)),
            (json!({ "db.1": instance(HERE, "ready") }), with_task, Ok(())),
            (json!({ "db.1": instance(HERE, "ready"), "db.2": instance(THERE, "ready") }), usual, Ok(())),
            (json!({ "db.1": on_network(&[0]) }), usual, Err(Wait::NoWay)),
            (json!({ "db.1": on_network(&[31000]) }), usual, Ok(())),
            (json!({ "db.1": on_network(&[]) }), with_subnet, Err(Wait::Network("10.208.2.3".to_owned()))),
        ] {
            assert_eq!(check(instances.clone(), facts), expect, "{instances} {facts:?}");
        }
    }
}
