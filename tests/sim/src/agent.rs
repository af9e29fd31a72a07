//! A simulated agent: drover's own decision logic ([`drover_core::node`]) with a simulated disk, systemd and network.

mod leases;
mod process;
mod session;
mod units;

use crate::Mutant;
use crate::plan::{Crash, Ms};
use crate::systemd::{CallId, Systemd};
use drover_core::model::apps::app::KILL_GRACE_DEFAULT;
use drover_core::model::cluster::ability::Ability;
use drover_core::model::cluster::agent::{AgentInfo, unreserved};
use drover_core::model::cluster::assignment::Assignment;
use drover_core::model::cluster::network::NodeNetwork;
use drover_core::model::ids::{AgentId, TaskId};
use drover_core::model::tasks::resources::{Ports, Scalars};
use drover_core::model::time::Millis;
use drover_core::model::volumes::write_lease::Renewal;
use drover_core::node::unit::{Ledger, Record, UnitChange, ledger_text};
use drover_core::node::{AgentState, Effect, Keepalive, MasterDetector, ProbeSchedule};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Number of lines above which the ledger is compacted. Much lower than in a real agent, so that it happens during a run.
const LINES_MAX: usize = 300;

/// A message from a master to an agent.
#[derive(Debug, Clone)]
pub(crate) enum ToAgent {
    Welcome { heartbeat: Millis },
    Ping,
    Assign(Assignment),
    Acknowledge(Vec<(TaskId, u64)>),
    LeasesRenewed(Renewal),
    Goodbye(Option<Millis>),
}

/// The machine of an agent.
#[derive(Debug)]
pub(crate) struct Machine {
    number: usize,
    pub(crate) systemd: Systemd,
    /// The synced part of the ledger: what is left after a power failure.
    disk: Vec<u8>,
    /// The whole ledger.
    written: Vec<u8>,
    lines: usize,
    pub(crate) proc: Option<Box<Proc>>,
    /// Number of the agent's current process. Events for an earlier process are ignored.
    pub(crate) incarnation: u64,
    pub(crate) is_powered: bool,
    pub(crate) clock_offset: i64,
    pub(crate) paused_until: Ms,
    pub(crate) disk_fails_until: Ms,
    pub(crate) signals_lost_until: Ms,
    pub(crate) journal_unavailable_until: Ms,
    bus_lost_until: Ms,
    /// `systemctl daemon-reload` is in progress until then.
    reloading_until: Ms,
    /// The agent or systemd may not work properly until then.
    impaired_until: Ms,
    booted_at: Ms,
    /// The whole machine is paused until then, so none of its units writes.
    stands_until: Ms,
    /// The files with the ends of write leases, by the monotonic clock.
    leases: BTreeMap<TaskId, Duration>,
    /// Time of the last contact with a leader since the machine booted.
    last_contact: Option<Ms>,
    /// When the agent will treat its leader as lost unless it receives another message, by the agent's monotonic clock.
    leader_until: Duration,
    /// A crash during the next write: its kind, whether the machine loses power too, and the time until the restart.
    pub(crate) pending_crash: Option<(Crash, bool, Ms)>,
    /// Tasks whose unit an operator has changed.
    changed_by_operator: BTreeSet<TaskId>,
    /// Number of calls to systemd by all processes, so that no process receives the reply to a call of an earlier one.
    calls_made: CallId,
}

/// An agent's process.
#[derive(Debug)]
pub(crate) struct Proc {
    pub(crate) state: AgentState,
    probes: ProbeSchedule,
    detector: MasterDetector,
    phase: Phase,
    /// When the process's monotonic clock was zero.
    clock_start: Ms,
    started_at: Ms,
    tick_at: Ms,
    /// Effects in progress.
    calls: BTreeMap<CallId, Effect>,
    /// Whether the agent has subscribed to systemd's signals.
    is_subscribed: bool,
    /// Whether `state` has received the completion of its `Effect::Connect`.
    has_bus: bool,
    /// Signals that `state` has not received yet, by unit.
    changes: BTreeMap<String, UnitChange>,
    must_relist: bool,
    is_signal_scheduled: bool,
    wake_at: Option<Ms>,
    /// Set after a goodbye. The agent exits after the reply: whether its machine shuts down too, and the time until the restart.
    stopping: Option<(bool, Ms)>,
}

#[derive(Debug)]
enum Phase {
    Idle,
    Waiting(Ms),
    Connecting { conn: u64, master: String, until: Ms },
    Connected { conn: u64, master: String, keepalive: Keepalive, is_welcomed: bool },
}

/// Why an agent's process stops during a write.
enum Fatal {
    DiskFailed,
    Crash,
}

pub(crate) fn agent_id(number: usize) -> AgentId {
    AgentId::new(format!("a{number}"))
}

impl Machine {
    pub(crate) fn new(number: usize, mutant: Option<Mutant>) -> Self {
        Self {
            number,
            systemd: Systemd::new(mutant == Some(Mutant::CountsMainOnly)),
            disk: Vec::new(),
            written: Vec::new(),
            lines: 0,
            proc: None,
            incarnation: 0,
            is_powered: false,
            clock_offset: 0,
            paused_until: 0,
            disk_fails_until: 0,
            signals_lost_until: 0,
            journal_unavailable_until: 0,
            bus_lost_until: 0,
            reloading_until: 0,
            impaired_until: 0,
            booted_at: 0,
            stands_until: 0,
            leases: BTreeMap::new(),
            last_contact: None,
            leader_until: Duration::ZERO,
            pending_crash: None,
            changed_by_operator: BTreeSet::new(),
            calls_made: 0,
        }
    }

    pub(crate) fn id(&self) -> AgentId {
        agent_id(self.number)
    }

    fn boot_id(&self) -> String {
        format!("boot{}", self.systemd.boot)
    }

    pub(crate) fn info(&self) -> AgentInfo {
        let scalars = Scalars { cpus_milli: 2000, mem_bytes: 4 << 30, disk_bytes: 10 << 30, ..Scalars::default() };
        AgentInfo {
            boot_id: self.boot_id(),
            resources: unreserved(scalars, Ports::from_ranges([(31000, 31005)])),
            tasks_max: 12,
            runs_checks: true,
            runs_framework_tasks: true,
            supports_volumes: true,
            abilities: Ability::names_of_this_release(),
            network: Some(NodeNetwork::default()),
            ..AgentInfo::new(self.id(), format!("n{}", self.number))
        }
    }

    /// Whether the agent and systemd have worked long enough to kill each run whose lease has expired.
    fn enforces_leases(&self, now: Ms) -> bool {
        let kill_time = 2 * KILL_GRACE_DEFAULT.0;
        let has_agent = self.proc.as_ref().is_some_and(|proc| now > proc.started_at + kill_time);
        self.is_powered && has_agent && now > self.impaired_until + kill_time
    }

    /// The agent or systemd does not work properly before `until`.
    pub(crate) fn impair(&mut self, until: Ms) {
        self.impaired_until = self.impaired_until.max(until);
    }

    /// Whether the leader has acknowledged all statuses of the agent.
    pub(crate) fn is_acknowledged(&self) -> bool {
        self.proc.as_ref().is_some_and(|proc| {
            proc.state.has_leader() && proc.state.ledger().tasks.values().all(|task| task.unacknowledged().is_none())
        })
    }
}

impl Machine {
    fn write(
        &mut self,
        records: &[Record],
        after: &Ledger,
        crash: Option<Crash>,
        now: Ms,
        mutant: Option<Mutant>,
    ) -> Result<(), Fatal> {
        let text = ledger_text(records);
        match crash {
            Some(Crash::BeforeWrite) => return Err(Fatal::Crash),
            Some(Crash::TornWrite(thousandths)) => {
                // This part is on disk even after a power failure.
                let part = text.len() * thousandths as usize / 1000;
                self.written.extend(&text[..part]);
                self.disk.clone_from(&self.written);
                return Err(Fatal::Crash);
            }
            _ => {}
        }
        if self.disk_fails_until > now {
            let part = text.len() / 2;
            self.written.extend(&text[..part]);
            return Err(Fatal::DiskFailed);
        }
        self.written.extend(text);
        self.lines += records.len();
        if self.lines > LINES_MAX {
            let records = after.compacted();
            self.written = ledger_text(&records);
            self.lines = records.len();
        }
        if mutant != Some(Mutant::NeverSyncs) {
            self.disk.clone_from(&self.written);
        }
        Ok(())
    }
}
