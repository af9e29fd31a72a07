//! The simulated world: virtual time, the event queue, the clocks of all machines, the network between them, injected faults,
//! and the recovery after the last of them. [`crate::master`] and [`crate::agent`] contain the processes.

mod faults;
mod network;
mod recovery;
mod rollouts;

pub(crate) use recovery::{fits_on_any_agent, runs_forever};

use crate::agent::{Machine, ToAgent};
use crate::client::Client;
use crate::framework::{Frameworks, Step};
use crate::master::Master;
use crate::plan::{Ms, Place, Plan};
use crate::raft::Message;
use crate::reference::{Reference, Violation};
use crate::rng::Rng;
use crate::systemd::{CallId, Scheduled};
use crate::{Coverage, Failure, Mutant, Options};
use drover_core::leader::session::SessionInput;
use drover_core::model::ids::{TaskId, VolumeId};
use drover_core::model::time::{Now, Timestamp};
use drover_core::node::{Completion, Effect};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap, VecDeque};
use std::time::Duration;

/// Wall clock at the start of each run: 2024-05-01T12:00:00Z, in milliseconds.
pub const EPOCH: i64 = 1_714_564_800_000;

/// Time without a message after which an agent is marked unreachable, in milliseconds.
pub(crate) const AGENT_TIMEOUT: u64 = 15_000;

/// The same for an agent that was connected to the leader.
pub(crate) const SILENCE_TIMEOUT: u64 = 7_000;

/// Minimum delay before a failed instance is replaced, in milliseconds.
pub(crate) const RESTART_PAUSE: u64 = 1000;

/// An event in the queue.
#[derive(Debug)]
pub(crate) enum Event {
    /// A timer of a process fires.
    Wake(Place),
    /// A process starts, unless another one has started since.
    Start {
        place: Place,
        incarnation: u64,
    },
    Raft {
        from: usize,
        to: usize,
        message: Box<Message>,
    },
    /// A master's write is on disk.
    Synced {
        master: usize,
        incarnation: u64,
    },
    /// A master receives an agent's request to connect.
    Dial {
        conn: u64,
    },
    /// An agent receives the master's reply to that.
    DialReply {
        conn: u64,
        reply: DialReply,
    },
    /// The next message arrives on a connection.
    Stream {
        conn: u64,
        direction: Direction,
    },
    /// systemd receives a call, unless its machine has rebooted since.
    Call {
        agent: usize,
        boot: u64,
        incarnation: u64,
        call: CallId,
        effect: Effect,
    },
    /// An agent receives the completion of an effect.
    Completed {
        agent: usize,
        incarnation: u64,
        call: CallId,
        completion: Completion,
    },
    /// An agent receives signals from systemd.
    Signals {
        agent: usize,
        incarnation: u64,
    },
    /// systemd performs a scheduled action.
    Unit {
        agent: usize,
        boot: u64,
        action: Scheduled,
    },
    /// The unit of a write lease reads its end.
    Lease {
        agent: usize,
        boot: u64,
        task: TaskId,
    },
    /// The next second of a [slow clock](crate::Fault::SlowClock) begins.
    SlowClock {
        agent: usize,
        lost: Ms,
        until: Ms,
    },
    /// A client sends its request.
    Client(Client),
    Framework(Step),
    /// The fault with this index in the plan starts.
    Fault(usize),
    /// The leader is killed, and started again after `down`.
    KillLeader {
        down: Ms,
    },
    /// The connections of all agents break.
    DisconnectAll,
    /// A network failure is over.
    Reconnected,
    /// The recovery is checked.
    CheckRecovery,
}

#[derive(Debug, Clone)]
pub(crate) enum DialReply {
    Accepted,
    /// Number of the leader, if the master knows it.
    NotLeader(Option<usize>),
    Refused,
}

/// Direction of a message on a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Direction {
    ToMaster = 0,
    ToAgent = 1,
}

#[derive(Debug, Clone)]
pub(crate) enum Item {
    ToMaster(SessionInput),
    ToAgent(ToAgent),
    /// The other end has closed the connection.
    Closed,
}

/// A connection from an agent to a master. The messages of each direction stay in order; they may be delayed or lost.
#[derive(Debug)]
pub(crate) struct Conn {
    pub(crate) agent: usize,
    pub(crate) master: usize,
    /// Incarnations of the two processes.
    pub(crate) agent_incarnation: u64,
    pub(crate) master_incarnation: u64,
    /// Whether the end that receives messages of each direction is open.
    open: [bool; 2],
    streams: [Stream; 2],
}

/// One direction of a connection.
#[derive(Debug, Default)]
struct Stream {
    /// The messages in transit. `None`: it is lost.
    items: VecDeque<Option<Item>>,
    /// How many of them wait for the end of a network failure. Each of the others has an [`Event::Stream`].
    stalled: usize,
    /// The time of the last of these events.
    last_at: Ms,
    /// Further messages are lost.
    is_broken: bool,
}

struct Queued {
    at: Ms,
    number: u64,
    event: Event,
}

impl PartialEq for Queued {
    fn eq(&self, other: &Self) -> bool {
        (self.at, self.number) == (other.at, other.number)
    }
}

impl Eq for Queued {}

impl PartialOrd for Queued {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Queued {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        (self.at, self.number).cmp(&(other.at, other.number))
    }
}

/// The current failures of the network.
#[derive(Debug, Default)]
struct Network {
    /// Failed directions: from, to, and until when.
    cuts: Vec<(Place, Place, Ms)>,
    /// Until `bad_until`, messages are lost and duplicated with these probabilities in thousandths, and delayed by up to
    /// `delay`.
    loss: u64,
    duplication: u64,
    delay: Ms,
    bad_until: Ms,
}

/// Progress of the recovery phase.
#[derive(Debug, Default)]
pub(crate) struct Recovery {
    stage: Stage,
    /// Number of requests that clean up at the end.
    cleanups: usize,
    pub(crate) cleanups_done: usize,
    /// Number of planned requests that have not finished.
    pub(crate) open_requests: usize,
    /// What may only last for some time, by the name of the invariant, and since when.
    lasting: BTreeMap<(&'static str, String), Ms>,
}

#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
enum Stage {
    #[default]
    Faults,
    /// The cluster recovers from the faults.
    Recovering { since: Ms },
    /// A node has lost its power and stays off.
    NodeLost { agent: usize, since: Ms },
    /// The lost node is back.
    NodeReturned { since: Ms },
    /// Jobs, and apps whose program exits, are deleted.
    CleaningUp { since: Ms },
    /// There is nothing to do. `index`: the last log entry when this stage started.
    Idle { since: Ms, index: u64 },
}

/// The state of a run.
pub(crate) struct World {
    pub(crate) plan: Plan,
    pub(crate) now: Ms,
    queue: BinaryHeap<Reverse<Queued>>,
    queued: u64,
    pub(crate) rng: Rng,
    pub(crate) masters: Vec<Master>,
    pub(crate) agents: Vec<Machine>,
    pub(crate) frameworks: Frameworks,
    network: Network,
    pub(crate) conns: BTreeMap<u64, Conn>,
    conns_made: u64,
    pub(crate) proposals: u64,
    pub(crate) ids: u64,
    /// When a node will have read a backup into a directory, by that directory and the incarnation of its agent.
    pub(crate) reads: BTreeMap<(VolumeId, u64), Ms>,
    pub(crate) reference: Reference,
    pub(crate) coverage: Coverage,
    pub(crate) failure: Option<Failure>,
    pub(crate) mutant: Option<Mutant>,
    pub(crate) drops_wakeups: bool,
    pub(crate) spread_after: Option<Ms>,
    pub(crate) trace: Option<Vec<String>>,
    /// Hash of all events so far.
    pub(crate) hash: u64,
    pub(crate) recovery: Recovery,
    /// The leader dies after the entry with this index: delay, and time until its restart.
    fatal_entry: Option<(u64, Ms, Ms)>,
    pub(crate) is_over: bool,
}

/// Adds a line to the trace, if there is one.
macro_rules! note {
    ($world:expr, $($arguments:tt)*) => {
        if $world.trace.is_some() {
            let line = format!($($arguments)*);
            $world.add_trace(line);
        }
    };
}

pub(crate) use note;

impl World {
    pub(crate) fn new(plan: Plan, options: Options) -> Self {
        let mut world = Self {
            now: 0,
            queue: BinaryHeap::new(),
            queued: 0,
            rng: Rng::new(plan.seed),
            masters: (0..plan.masters).map(|number| Master::new(number, plan.masters)).collect(),
            agents: (0..plan.agents).map(|number| Machine::new(number, options.mutant)).collect(),
            frameworks: Frameworks::default(),
            network: Network::default(),
            conns: BTreeMap::new(),
            conns_made: 0,
            proposals: 0,
            ids: 0,
            reads: BTreeMap::new(),
            reference: Reference::new(options),
            coverage: Coverage::default(),
            failure: None,
            mutant: options.mutant,
            drops_wakeups: options.drops_wakeups,
            spread_after: options.spread_after,
            trace: options.trace.then(Vec::new),
            hash: 0xcbf2_9ce4_8422_2325,
            recovery: Recovery::default(),
            fatal_entry: None,
            is_over: false,
            plan,
        };
        for master in 0..world.plan.masters {
            world.at(world.rng.clone().range(0, 300), Event::Start { place: Place::Master(master), incarnation: 0 });
        }
        for agent in 0..world.plan.agents {
            let at = world.rng.range(0, 2000);
            world.at(at, Event::Start { place: Place::Agent(agent), incarnation: 0 });
        }
        for (number, (at, _)) in world.plan.requests.clone().into_iter().enumerate() {
            world.at(at, Event::Client(Client::new(number)));
            world.recovery.open_requests += 1;
        }
        for (number, (at, _)) in world.plan.faults.clone().into_iter().enumerate() {
            world.at(at, Event::Fault(number));
        }
        for (number, (at, _)) in world.plan.frameworks.clone().into_iter().enumerate() {
            world.at(at, Event::Framework(Step::Act(number)));
        }
        world.at(world.plan.faults_end_at, Event::CheckRecovery);
        world
    }

    pub(crate) fn run(&mut self) {
        while !self.is_over
            && self.failure.is_none()
            && let Some(Reverse(Queued { at, event, .. })) = self.queue.pop()
        {
            self.now = self.now.max(at);
            self.handle(event);
        }
    }

    /// Adds an event at a time.
    pub(crate) fn at(&mut self, at: Ms, event: Event) {
        self.queued += 1;
        self.queue.push(Reverse(Queued { at: at.max(self.now), number: self.queued, event }));
    }

    /// Adds an event after a delay.
    pub(crate) fn after(&mut self, delay: Ms, event: Event) {
        self.at(self.now + delay, event);
    }

    pub(crate) fn add_trace(&mut self, line: String) {
        let line = format!("{:>9.3} s  {line}", self.now as f64 / 1000.0);
        if let Some(trace) = &mut self.trace {
            trace.push(line);
        }
    }

    /// Adds a number to the hash of the run.
    fn update_hash(&mut self, number: u64) {
        self.hash = (self.hash ^ number).wrapping_mul(0x0100_0000_01b3);
    }

    /// Records the first violated invariant, which ends the run.
    pub(crate) fn check(&mut self, verdict: Result<(), Violation>) {
        if let Err((invariant, details)) = verdict
            && self.failure.is_none()
        {
            note!(self, "VIOLATED: {invariant}: {details}");
            self.failure = Some(Failure { invariant, details, at: self.now });
        }
    }

    /// The clocks of a machine. The monotonic clock was zero at `clock_start`.
    pub(crate) fn clock(&self, place: Place, clock_start: Ms) -> Now {
        let clock_offset = match place {
            Place::Master(master) => self.masters[master].clock_offset,
            Place::Agent(agent) => self.agents[agent].clock_offset,
        };
        let time = Timestamp(EPOCH + i64::try_from(self.now).expect("runs are short") + clock_offset);
        Now { time, monotonic: Duration::from_millis(self.now - clock_start) }
    }

    fn paused_until(&self, place: Place) -> Ms {
        match place {
            Place::Master(master) => self.masters[master].paused_until,
            Place::Agent(agent) => self.agents[agent].paused_until,
        }
    }

    /// The machine whose process handles an event, and which a pause therefore delays.
    fn handler(&self, event: &Event) -> Option<Place> {
        match event {
            Event::Wake(place) => Some(*place),
            Event::Raft { to, .. } => Some(Place::Master(*to)),
            Event::Synced { master, .. } => Some(Place::Master(*master)),
            Event::Dial { conn } | Event::Stream { conn, direction: Direction::ToMaster } => {
                self.conns.get(conn).map(|conn| Place::Master(conn.master))
            }
            Event::DialReply { conn, .. } | Event::Stream { conn, direction: Direction::ToAgent } => {
                self.conns.get(conn).map(|conn| Place::Agent(conn.agent))
            }
            Event::Completed { agent, .. } | Event::Signals { agent, .. } => Some(Place::Agent(*agent)),
            Event::Framework(step) => self.handler_of_step(step),
            Event::Start { .. }
            | Event::Call { .. }
            | Event::Unit { .. }
            | Event::Lease { .. }
            | Event::SlowClock { .. }
            | Event::Client(_)
            | Event::Fault(_)
            | Event::KillLeader { .. }
            | Event::DisconnectAll
            | Event::Reconnected
            | Event::CheckRecovery => None,
        }
    }

    fn handle(&mut self, event: Event) {
        if let Some(place) = self.handler(&event) {
            let until = self.paused_until(place);
            if until > self.now {
                // The queue keeps the order of events with the same time.
                return self.at(until, event);
            }
        }
        self.coverage.events += 1;
        self.update_hash(self.now);
        match event {
            Event::Wake(Place::Master(master)) => self.wake_master(master),
            Event::Wake(Place::Agent(agent)) => self.wake_agent(agent),
            Event::Start { place: Place::Master(master), incarnation } => self.start_master(master, incarnation),
            Event::Start { place: Place::Agent(agent), incarnation } => self.start_agent(agent, incarnation),
            Event::Raft { from, to, message } => self.receive_raft(from, to, *message),
            Event::Synced { master, incarnation } => self.write_synced(master, incarnation),
            Event::Dial { conn } => self.receive_dial(conn),
            Event::DialReply { conn, reply } => self.receive_dial_reply(conn, reply),
            Event::Stream { conn, direction } => self.deliver(conn, direction),
            Event::Call { agent, boot, incarnation, call, effect } => self.receive_call(agent, boot, incarnation, call, effect),
            Event::Completed { agent, incarnation, call, completion } => {
                self.receive_completion(agent, incarnation, call, completion)
            }
            Event::Signals { agent, incarnation } => self.receive_signals(agent, incarnation),
            Event::Unit { agent, boot, action } => self.run_unit_action(agent, boot, &action),
            Event::Lease { agent, boot, task } => self.check_lease(agent, boot, task),
            Event::SlowClock { agent, lost, until } => self.stand_still(agent, lost, until),
            Event::Client(client) => self.send_request(client),
            Event::Framework(step) => self.run_framework(step),
            Event::Fault(number) => self.inject_fault(number),
            Event::KillLeader { down } => self.kill_leader(down),
            Event::DisconnectAll => (0..self.agents.len()).for_each(|agent| self.break_connections(agent)),
            Event::Reconnected => self.send_stalled(),
            Event::CheckRecovery => self.check_recovery(),
        }
    }
}
