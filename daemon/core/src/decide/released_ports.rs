//! Tracks the host ports that apps have released: to which of them the edges (nodes whose HAProxy routes traffic to apps) may
//! still send traffic, and how long each has been free. This state is only in the leader's memory. It is derived by comparing
//! the replicated state with that of the last call.
//!
//! ```text
//! an app's task terminates ─▶ its ports wait until the edges have confirmed that ─▶ they are free, and are reused last
//! ```
//!
//! An edge without contact to the leader confirms nothing and keeps sending traffic to the old addresses of instances. A port
//! is therefore reused as late as possible, so that this traffic does not reach another app.

use crate::model::cluster::agent::Agent;
use crate::model::ids::{AgentId, AppId};
use crate::model::table::Table;
use crate::model::tasks::resources::Ports;
use crate::model::tasks::task::{Task, Workload};
use crate::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::BTreeMap;
use std::time::Duration;

/// The ports that apps have released, on all agents.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReleasedPorts {
    agents: Table<AgentId, AgentPorts>,
    /// Recent releases. The inner maps are never empty.
    recent: BTreeMap<AgentId, BTreeMap<u16, PortRelease>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct AgentPorts {
    /// The ports in use, with their apps.
    used: BTreeMap<u16, AppId>,
    /// The released ports that are free, starting with the one that has been free for longest. A compact list, because 10,000
    /// agents may have 1,000 of them each.
    free: Vec<u16>,
}

/// The release of a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortRelease {
    /// The app that had the port.
    pub app: AppId,
    /// The log entry whose state contains the release.
    pub entry: u64,
    /// When the leader noticed the release, by the monotonic clock.
    pub at: Duration,
    /// Until when edges may still send the app's traffic to the port; `None` if they no longer do. Equals `at` until
    /// [`ReleasedPorts::update_waits`] determines it.
    pub waits_until: Option<Duration>,
}

impl ReleasedPorts {
    /// Finds the ports that apps have released since the last call. `agents`: those on which tasks were added, except for
    /// [recorded launches](Self::record_launches), or removed. `entry`: the last log entry with events in `state`.
    pub fn update<'a>(
        &mut self,
        state: &ClusterState,
        agents: impl IntoIterator<Item = &'a AgentId>,
        entry: u64,
        now: Duration,
    ) {
        for id in agents {
            if !state.agents.contains_key(id) {
                self.agents.remove(id);
                continue;
            }
            let known = self.agents.get_or_insert_with(id.clone(), AgentPorts::default);
            let before =
                std::mem::replace(&mut known.used, state.tasks_of_agent(id).flat_map(ports_of).collect::<BTreeMap<_, _>>());
            // A port that was only in use between two calls also moves to the end.
            known.free.retain(|port| !known.used.contains_key(port) && !before.contains_key(port));
            for (port, app) in before.into_iter().filter(|(port, _)| !known.used.contains_key(port)) {
                known.free.push(port);
                let release = PortRelease { app, entry, at: now, waits_until: Some(now) };
                self.recent.entry(id.clone()).or_default().insert(port, release);
            }
        }
    }

    /// Records the ports of tasks that are about to be launched, because a task may have terminated before the next call of
    /// `update`.
    pub fn record_launches(&mut self, commands: &[Command]) {
        for command in commands {
            let Command::LaunchTask { launch, .. } = command else { continue };
            let Workload::App { app, .. } = &launch.spec.workload else { continue };
            let Some(known) = self.agents.get_known_mut(&launch.agent) else { continue };
            for port in &launch.allocation.ports {
                known.used.insert(*port, app.clone());
                if known.free.contains(port) {
                    known.free.retain(|free| free != port);
                }
            }
        }
    }

    /// Removes old releases and updates the end of the wait for the others. A wait can start again, because an edge that was
    /// disconnected for a moment may use old addresses. Returns the agents with ports that no longer wait.
    pub fn update_waits(
        &mut self,
        has_expired: impl Fn(&PortRelease) -> bool,
        waits_until: impl Fn(&PortRelease) -> Option<Duration>,
    ) -> Vec<AgentId> {
        let mut freed = Vec::new();
        self.recent.retain(|agent, ports| {
            let mut is_freed = false;
            ports.retain(|_, release| {
                let until = if has_expired(release) { None } else { waits_until(release) };
                let waited = std::mem::replace(&mut release.waits_until, until).is_some();
                is_freed |= waited && until.is_none();
                !has_expired(release)
            });
            freed.extend(is_freed.then(|| agent.clone()));
            !ports.is_empty()
        });
        freed
    }

    /// When the next port becomes free, even if the edges confirm nothing until then.
    pub fn next_port_free_at(&self) -> Option<Duration> {
        self.recent.values().flat_map(BTreeMap::values).filter_map(|release| release.waits_until).min()
    }

    /// The ports of an agent to which edges may still send traffic, with their previous app.
    pub fn waiting_ports(&self, agent: &AgentId) -> impl Iterator<Item = (u16, &AppId)> {
        let recent = self.recent.get(agent).into_iter().flatten();
        recent.filter(|(_, release)| release.waits_until.is_some()).map(|(port, release)| (*port, &release.app))
    }

    /// Up to `count` of an agent's `free` ports, starting with those that have been free for longest. Ports without a known
    /// release come first.
    pub fn longest_free(&self, agent: &Agent, free: &Ports, count: usize) -> Vec<u16> {
        if count == 0 {
            return Vec::new();
        }
        let released = self.agents.get(&agent.info.id).map_or(&[][..], |known| &known.free);
        let mut sorted = released.to_vec();
        sorted.sort_unstable();
        let first = first_port(agent);
        // An agent may offer thousands of ports, and usually the first one is enough.
        let before_first = first.checked_sub(1).into_iter();
        let before_first =
            before_first.flat_map(|last| free.ranges().iter().flat_map(move |(low, high)| *low..=last.min(*high)));
        let from_first = free.ranges().iter().flat_map(|(low, high)| first.max(*low)..=*high).chain(before_first);
        let others = from_first.filter(|port| sorted.binary_search(port).is_err());
        others.chain(released.iter().copied().filter(|port| free.contains(*port))).take(count).collect_vec()
    }
}

fn ports_of(task: &Task) -> impl Iterator<Item = (u16, AppId)> {
    let app = match &task.spec.workload {
        Workload::App { app, .. } => Some(app),
        Workload::Run { .. } | Workload::Framework { .. } => None,
    };
    app.into_iter().flat_map(|app| task.allocation.ports.iter().map(|port| (*port, app.clone())))
}

/// The first port to use among those without a known release. A new leader knows no releases, not even recent ones. Therefore
/// the start depends on the agent's generation, which is replicated and increases with each task. Multiples of the golden ratio
/// are far apart, so most ports are used once before one is reused.
fn first_port(agent: &Agent) -> u16 {
    const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;
    let offered = Ports::from_ranges(agent.info.resources.ports.values().flat_map(|ports| ports.ranges().iter().copied()));
    let position = u128::from(agent.generation.wrapping_mul(GOLDEN_RATIO)) * offered.len() as u128;
    let mut position = (position >> 64) as usize;
    for (low, high) in offered.ranges() {
        let ports = *low..=*high;
        if position < ports.len() {
            return low + position as u16;
        }
        position -= ports.len();
    }
    0
}
