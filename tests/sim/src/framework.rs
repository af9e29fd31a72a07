//! Simulated frameworks. They run outside the cluster, use its masters as Mesos' clients do, and may fail like everything else.
//!
//! ```text
//! framework ── call ──▶ any master ──▶ leader: Subscriptions ──▶ Scheduler (drover)
//!     ▲                                                              │
//!     └──────────── stream: offers, status updates ◀─────────────────┘
//! ```

mod process;
mod stream;

use crate::client::{KILL_GRACE, task_program};
use crate::plan::{FrameworkBehaviour, Ms, ROLES};
use drover_core::leader::frameworks::{FrameworkCall, FrameworkEvent};
use drover_core::leader::offers::Offer;
use drover_core::model::frameworks::framework::{Capability, FrameworkInfo, TaskInfo};
use drover_core::model::ids::{FrameworkId, FrameworkTaskId, OfferId, Role, TaskId};
use drover_core::model::tasks::health::Checks;
use drover_core::model::tasks::resources::Scalars;
use drover_core::model::tasks::variables::Variables;
use drover_core::model::time::Millis;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// All frameworks and their streams.
#[derive(Debug, Default)]
pub(crate) struct Frameworks {
    by_number: BTreeMap<u8, Framework>,
    streams: BTreeMap<u64, Stream>,
}

/// A framework. Only its id survives its scheduler.
#[derive(Debug)]
struct Framework {
    behaviour: FrameworkBehaviour,
    id: Option<FrameworkId>,
    /// Whether its scheduler runs.
    is_running: bool,
    is_suppressed: bool,
    /// The stream of its subscription.
    stream: Option<u64>,
    /// Its offers, as far as it knows.
    offers: BTreeMap<OfferId, Arc<Offer>>,
    /// Number of tasks that it still wants to launch.
    tasks_left: u32,
    /// Number of ids that it has given to tasks.
    ids: u32,
}

/// The stream of a subscription, from the leader through the master that the framework has contacted.
#[derive(Debug)]
struct Stream {
    framework: u8,
    id: FrameworkId,
    info: FrameworkInfo,
    /// The two masters, with the incarnations of their processes.
    leader: (usize, u64),
    contacted: (usize, u64),
    /// Whether the registration is committed. Before that, nothing is sent.
    is_committed: bool,
    unsent: Vec<Item>,
    last_at: Ms,
    /// Whether nothing gets through any more.
    is_over: bool,
}

/// What a stream delivers.
#[derive(Debug, Clone)]
pub(crate) enum Item {
    /// The subscription is registered. A new framework gets its id.
    Subscribed(FrameworkId),
    /// An event of the scheduler.
    Event(FrameworkEvent),
}

/// A step of a framework or of one of its streams.
#[derive(Debug)]
pub(crate) enum Step {
    /// The action with this index in the plan is due.
    Act(usize),
    /// A framework subscribes, unless it has a stream.
    Subscribe(u8),
    /// A stream delivers something.
    Receive { stream: u64, item: Item },
    /// A framework responds to an offer.
    Respond { stream: u64, offer: OfferId },
    /// A framework sends a call.
    Call { stream: u64, call: Call },
    /// A framework notices that its stream has ended.
    StreamEnded(u64),
    /// The leader notices that a framework has left its stream.
    FrameworkLeft(u64),
}

/// A call of a framework.
#[derive(Debug)]
pub(crate) enum Call {
    /// One that the leader's scheduler handles.
    Scheduler(FrameworkCall),
    Acknowledge {
        task: TaskId,
        number: u64,
    },
    TearDown,
}

impl Frameworks {
    /// The framework whose current stream this is.
    fn owner(&mut self, stream: u64) -> Option<(u8, &mut Framework)> {
        let number = self.streams.get(&stream)?.framework;
        let framework = self.by_number.get_mut(&number)?;
        (framework.stream == Some(stream)).then_some((number, framework))
    }
}

impl Framework {
    fn info(&self, number: u8) -> FrameworkInfo {
        FrameworkInfo {
            name: format!("framework{number}"),
            roles: [self.role()].into(),
            failover_timeout: Millis(self.behaviour.failover_timeout),
            capabilities: BTreeSet::from([Capability::PartitionAware, Capability::TaskKillingState]),
            ..FrameworkInfo::default()
        }
    }

    fn role(&self) -> Role {
        Role::new(ROLES[self.behaviour.role % ROLES.len()])
    }

    /// The resources of each of its tasks.
    fn task_resources(&self) -> Scalars {
        Scalars { cpus_milli: self.behaviour.cpus_milli, mem_bytes: 64 << 20, ..Scalars::default() }
    }

    fn new_task(&mut self, number: u8, offer: &Offer, port: Option<u16>) -> TaskInfo {
        self.tasks_left -= 1;
        self.ids += 1;
        TaskInfo {
            task: FrameworkTaskId::parse(&format!("f{number}-{}", self.ids)).expect("the id is valid"),
            agent: offer.agent.clone(),
            resources: self.task_resources(),
            reserved: Vec::new(),
            ports: port.into_iter().collect(),
            program: task_program(self.behaviour.program),
            user: None,
            env: Variables::default(),
            kill_grace: KILL_GRACE,
            run_time_max: None,
            checks: Checks::default(),
            executor: None,
            image: None,
            properties: Default::default(),
            options: Default::default(),
        }
    }
}
