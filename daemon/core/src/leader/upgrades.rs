//! Decides the steps of an [upgrade of nodes](crate::model::cluster::node_upgrade). The leader calls it about twice a second while one is in progress.
//! A decision follows from the state and from what masters and nodes report now, so a new leader continues at the same step.
//!
//! Nodes go in waves, and a wave starts when the one before has finished. A wave has at most one master, leaves an edge out, and has
//! no two nodes with data of the same app. Nodes without a master go first, and the leader goes last.

use super::drains::waits_for;
use crate::decide::settling::Settling;
use crate::model::apps::app::App;
use crate::model::apps::instance::Instance;
use crate::model::cluster::agent::Agent;
use crate::model::cluster::node_upgrade::{
    Advance, BootState, LINE_BYTES_MAX, LOG_LINES_MAX, RUNS_COMMAND, Reboot, SWITCHES_CLOSURE, UNIT, Upgrade, UpgradeChange,
    UpgradeFailure, UpgradeReport, UpgradeSettings, UpgradeStep, UpgradedNode,
};
use crate::model::ids::{AgentId, AppId};
use crate::model::tasks::health::cut;
use crate::model::tasks::task::Task;
use crate::model::time::{Millis, Timestamp, clock_was_set_back};
use crate::state::{ClusterState, Command};
use itertools::Itertools;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

/// No step times out this soon after a change of leader, because agents and masters have to connect first.
const LEADER_GRACE: Millis = Millis::from_secs(30);

/// A master with a vote.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Voter {
    /// Its name, which is the host name of its agent, if it has one.
    pub name: String,
    /// Whether it leads.
    pub is_leader: bool,
    /// Whether it responds and has caught up with the log.
    pub is_current: bool,
}

/// What only the leader knows.
#[derive(Debug, Clone, Default)]
pub struct Observations {
    /// The masters.
    pub voters: Vec<Voter>,
    /// The replies to the current [orders](Upgrade::orders). The error continues "its agent".
    pub reports: BTreeMap<AgentId, Result<UpgradeReport, String>>,
    /// How long this master has been leading.
    pub leading_for: Millis,
}

/// The decision about an upgrade.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct UpgradeDecision {
    /// The commands to propose.
    pub commands: Vec<Command>,
    /// What nodes wait for. It continues "it waits for".
    pub waits: BTreeMap<AgentId, String>,
}

/// What a node does next.
enum Next {
    Go(UpgradeStep, Option<BootState>),
    /// It waits for this, with a timeout that starts at this time.
    Wait(String, Timestamp),
    Fail(String, Vec<String>),
}

/// Plans an upgrade of these nodes, each with its closure.
///
/// # Errors
/// The nodes that cannot be upgraded, each with the reason and the remedy.
pub fn plan(
    state: &ClusterState,
    id: String,
    requested: &[(&Agent, Option<String>)],
    settings: UpgradeSettings,
    now: Timestamp,
) -> Result<Upgrade, Vec<(String, String)>> {
    let last = state.upgrade.as_deref();
    let left_drained: BTreeMap<&AgentId, &UpgradedNode> = last
        .iter()
        .flat_map(|last| &last.nodes)
        .filter(|node| node.own_drain.is_some())
        .map(|node| (&node.agent, node))
        .collect();
    let (mut nodes, mut errors) = (Vec::new(), Vec::new());
    for (agent, closure) in requested {
        let unreachable =
            || (!agent.is_up()).then(|| "its agent is not connected: start it, or name the other nodes".to_owned());
        errors.extend(obstacle(state, agent, closure.is_some()).or_else(unreachable).map(|why| (agent.info.host.clone(), why)));
        nodes.push(UpgradedNode {
            agent: agent.info.id.clone(),
            host: agent.info.host.clone(),
            closure: closure.clone(),
            step: UpgradeStep::Pending,
            since: now,
            own_drain: left_drained.get(&agent.info.id).and_then(|node| node.current_drain(agent)).cloned(),
            boot: None,
            failure: None,
        });
    }
    if !errors.is_empty() {
        return Err(errors);
    }
    let missing = state.apps.values().map(|record| (record.app.id.clone(), missing_count(state, &record.app, now)));
    let mut unhealthy: BTreeMap<AppId, u32> = missing.filter(|(_, missing)| *missing > 0).collect();
    // Instances that are down because the last upgrade has left their node drained have to return before the next wave.
    if let Some(last) = last.filter(|_| nodes.iter().any(|node| node.own_drain.is_some())) {
        let stays = |app: &AppId| state.apps.get(app).is_some_and(|record| has_data(&record.app));
        for (app, missing) in unhealthy.iter_mut().filter(|(app, _)| stays(app)) {
            *missing = last.unhealthy.get(app).copied().unwrap_or(0).min(*missing);
        }
        unhealthy.retain(|_, missing| *missing > 0);
    }
    Ok(Upgrade { id, revision: 0, started_at: now, changed_at: now, settings, unhealthy, nodes, is_cancelled: false })
}

/// The pending nodes in the order in which they start, unless the leader changes. Those that a failed upgrade has left drained come first.
pub fn queue<'a>(upgrade: &'a Upgrade, voters: &[Voter]) -> Vec<&'a UpgradedNode> {
    let mut pending: Vec<&UpgradedNode> = upgrade.nodes.iter().filter(|node| node.step == UpgradeStep::Pending).collect_vec();
    pending.sort_by_key(|node| (node.own_drain.is_none(), voter_of(voters, node).map(|voter| voter.is_leader)));
    pending
}

/// Returns the commands to propose now. There are none unless an upgrade is in progress.
pub fn decide(state: &ClusterState, observed: &Observations, now: Timestamp) -> UpgradeDecision {
    let mut decision = UpgradeDecision::default();
    let Some(upgrade) = state.upgrade.as_deref().filter(|upgrade| upgrade.is_in_progress()) else { return decision };
    let decider = Decider { state, upgrade, observed, now, unhealthy: OnceCell::new() };
    let next: Vec<(&UpgradedNode, Next)> = match upgrade.wave().next() {
        Some(_) => upgrade.wave().map(|node| (node, decider.next_of(node))).collect_vec(),
        None => decider.next_wave(),
    };
    let mut advances = Vec::new();
    for (node, next) in next {
        let advance = |to, boot, failure| Advance { agent: node.agent.clone(), to, boot, failure };
        let fail = |why: &str, log: &[String]| {
            let shorten = |text: &str| cut(text, LINE_BYTES_MAX).to_owned();
            let log = log[log.len().saturating_sub(LOG_LINES_MAX)..].iter().map(|line| shorten(line)).collect();
            advance(UpgradeStep::Failed, None, Some(UpgradeFailure { step: node.step, why: shorten(why), log }))
        };
        match next {
            Next::Go(to, boot) => advances.push(advance(to, boot, None)),
            Next::Fail(why, log) => advances.push(fail(&why, &log)),
            // The step starts again, because it would otherwise last until the clock has reached that time again.
            Next::Wait(..) if clock_was_set_back(node.since, now) => advances.push(advance(node.step, None, None)),
            Next::Wait(what, since) if now.since(since) >= upgrade.settings.timeout && observed.leading_for >= LEADER_GRACE => {
                advances.push(fail(&format!("it has timed out while it waited for {what}"), &[]));
            }
            Next::Wait(what, _) => {
                decision.commands.extend(decider.kills(node));
                decision.waits.insert(node.agent.clone(), what);
            }
        }
    }
    if advances.iter().any(|advance| advance.to == UpgradeStep::Failed) {
        advances.retain(|advance| !matches!(advance.to, UpgradeStep::Draining | UpgradeStep::Upgrading));
    }
    if !advances.is_empty() {
        let change = UpgradeChange::AdvanceUpgrade { id: upgrade.id.clone(), revision: upgrade.revision, advances };
        decision.commands.push(Command::ChangeUpgrade { change: Box::new(change), at: now });
    }
    decision
}

struct Decider<'a> {
    state: &'a ClusterState,
    upgrade: &'a Upgrade,
    observed: &'a Observations,
    now: Timestamp,
    /// Each node of a wave asks for it, and it examines all instances.
    unhealthy: OnceCell<Option<String>>,
}

impl<'a> Decider<'a> {
    /// The nodes that start now, or else the first one with the reason why it does not.
    fn next_wave(&self) -> Vec<(&'a UpgradedNode, Next)> {
        let Self { state, upgrade, observed, .. } = *self;
        let mut edges_left = state.admitted_edges().filter(|agent| agent.is_up()).count();
        let (mut wave, mut data, mut has_master) = (Vec::new(), BTreeSet::new(), false);
        let (queue, unhealthy_app) = (queue(upgrade, &observed.voters), self.unhealthy_app());
        for node in queue {
            let is_first = wave.is_empty();
            let Some(agent) = state.agents.get(&node.agent) else { return vec![(node, removed())] };
            if let Some(why) = obstacle(state, agent, node.closure.is_some()) {
                return vec![(node, Next::Fail(why, Vec::new()))];
            }
            // A node that the last upgrade has left drained takes nothing from apps, and they may be waiting for it.
            let of_apps = || unhealthy_app.clone().filter(|_| node.current_drain(agent).is_none());
            let of_agent = (!agent.is_up()).then(|| "its agent to connect".to_owned());
            match of_agent.or_else(|| self.other_master(node)).or_else(of_apps) {
                Some(what) if is_first => return vec![(node, Next::Wait(what, upgrade.changed_at))],
                Some(_) => break,
                None => {}
            }
            let (voter, own_data) = (voter_of(&observed.voters, node), apps_with_data(state, &node.agent));
            let is_last_edge = state.is_admitted_edge(&agent.info.id) && edges_left == 1;
            let needs_own_wave = voter.is_some_and(|voter| has_master || voter.is_leader);
            if !is_first && (needs_own_wave || is_last_edge || !own_data.is_disjoint(&data)) {
                continue;
            }
            has_master |= voter.is_some();
            edges_left -= usize::from(state.is_admitted_edge(&agent.info.id));
            data.extend(own_data);
            wave.push((node, Next::Go(UpgradeStep::Draining, None)));
            if wave.len() >= upgrade.settings.parallel as usize || voter.is_some_and(|voter| voter.is_leader) {
                break;
            }
        }
        wave
    }

    fn next_of(&self, node: &UpgradedNode) -> Next {
        let Some(agent) = self.state.agents.get(&node.agent) else { return removed() };
        match node.step {
            UpgradeStep::Draining => self.while_draining(node, agent),
            UpgradeStep::Recovering => self.while_recovering(),
            _ => self.while_changing(node, agent),
        }
    }

    fn while_draining(&self, node: &UpgradedNode, agent: &Agent) -> Next {
        let wait = |what: String| Next::Wait(what, node.since + self.upgrade.settings.deadline);
        if self.upgrade.is_stopped() {
            Next::Go(UpgradeStep::Pending, None)
        } else if agent.drain().is_none() {
            drain_ended()
        } else if self.state.task_count_of_agent(&node.agent) > 0 {
            let awaited = waits_for(self.state, &node.agent, self.now);
            wait(awaited.map_or_else(|| "its last tasks to stop".to_owned(), |awaited| awaited.to_string()))
        } else if !agent.is_up() {
            wait("its agent to connect".to_owned())
        } else {
            self.other_master(node).map_or(Next::Go(UpgradeStep::Upgrading, None), wait)
        }
    }

    /// While the node is upgrading or rebooting.
    fn while_changing(&self, node: &UpgradedNode, agent: &Agent) -> Next {
        let wait = |what: &str| Next::Wait(what.to_owned(), node.since);
        let is_rebooting = node.step == UpgradeStep::Rebooting;
        let boot = match self.observed.reports.get(&node.agent) {
            Some(Ok(UpgradeReport::Failed { why, log })) => return Next::Fail(why.clone(), log.clone()),
            Some(Ok(UpgradeReport::Succeeded(boot))) if !is_rebooting || *boot == BootState::Rebooted => *boot,
            Some(Err(error)) if is_rebooting => return wait(&format!("its reboot; its agent {error}")),
            _ if is_rebooting => return wait("its reboot"),
            Some(Err(error)) => return wait(&format!("the result of {UNIT}; its agent {error}")),
            _ => return wait(&format!("{UNIT} to finish")),
        };
        let reboots = match self.upgrade.settings.reboot {
            Reboot::Needed => boot == BootState::Outdated,
            Reboot::Always => boot != BootState::Rebooted,
            Reboot::Never => false,
        };
        if reboots && (agent.drain().is_none() || self.state.task_count_of_agent(&node.agent) > 0) {
            drain_ended()
        } else if reboots {
            self.other_master(node).map_or(Next::Go(UpgradeStep::Rebooting, Some(boot)), |what| wait(&what))
        } else if !agent.is_up() {
            wait("its agent to connect")
        } else if voter_of(&self.observed.voters, node).is_some_and(|voter| !voter.is_current) {
            wait("its master to catch up")
        } else {
            Next::Go(UpgradeStep::Recovering, Some(boot))
        }
    }

    fn while_recovering(&self) -> Next {
        // Instances may be waiting for a node that has failed.
        if self.upgrade.is_stopped() {
            return Next::Go(UpgradeStep::Done, None);
        }
        if let Some(other) = self.upgrade.wave().find(|other| other.step != UpgradeStep::Recovering) {
            return Next::Wait(format!("{}, which is {}", other.host, other.step.as_str()), self.now);
        }
        self.unhealthy_app().map_or(Next::Go(UpgradeStep::Done, None), |what| Next::Wait(what, self.upgrade.changed_at))
    }

    /// Kills what would hold up the drain of a node for ever: instances of unhealthy apps, immediately if they are not up, and runs.
    fn kills(&self, node: &UpgradedNode) -> Vec<Command> {
        let Self { state, upgrade, now, .. } = *self;
        if node.step != UpgradeStep::Draining
            || state.agents.get(&node.agent).and_then(|agent| node.current_drain(agent)).is_none()
        {
            return Vec::new();
        }
        let is_overdue = now.since(node.since) >= upgrade.settings.deadline;
        let is_killed = |task: &&Task| match task.spec.instance_of() {
            Some(app) => {
                let is_down = |app: &App| !Settling::of(state, app).is_up(Instance::of(task), now);
                let record = state.apps.get(app).filter(|_| upgrade.unhealthy.contains_key(app));
                record.is_some_and(|record| missing_count(state, &record.app, now) > 0 && (is_overdue || is_down(&record.app)))
            }
            _ => is_overdue,
        };
        let killed = state.tasks_of_agent(&node.agent).filter(|task| task.is_active()).filter(is_killed);
        killed
            .map(|task| Command::KillDrained { task: task.id.clone(), why: "its node is upgraded".to_owned(), at: now })
            .collect_vec()
    }

    /// The master that a node with a master has to wait for.
    fn other_master(&self, node: &UpgradedNode) -> Option<String> {
        let own = voter_of(&self.observed.voters, node)?;
        let other = self.observed.voters.iter().find(|other| other.name != own.name && !other.is_current)?;
        Some(format!("the master {} to respond and catch up", other.name))
    }

    /// An app that is less healthy than at the start.
    fn unhealthy_app(&self) -> Option<String> {
        self.unhealthy.get_or_init(|| self.find_unhealthy_app()).clone()
    }

    fn find_unhealthy_app(&self) -> Option<String> {
        self.state.apps.values().map(|record| &record.app).find_map(|app| {
            let missing = missing_count(self.state, app, self.now);
            let is_worse = missing > self.upgrade.unhealthy.get(&app.id).copied().unwrap_or(0);
            is_worse.then(|| {
                format!("{} to be healthy, with {} of {} instances up", app.id, app.instances - missing, app.instances)
            })
        })
    }
}

/// Why a node cannot be upgraded, with the remedy.
fn obstacle(state: &ClusterState, agent: &Agent, has_closure: bool) -> Option<String> {
    let [runs_command, switches] = [RUNS_COMMAND, SWITCHES_CLOSURE].map(|name| agent.info.abilities.contains(name));
    let why = match (has_closure, runs_command, switches) {
        (_, false, false) => {
            "it has not opted in, or its drover is too old: set `command` or `unit` in [agent.upgrade] there and restart droverd-agent \
             (NixOS: services.drover.agent.upgrade)"
        }
        (true, _, false) => "it accepts no closure: set services.drover.agent.upgrade.trustedKeys there, or name no closure",
        (false, false, _) => "it only switches to closures: name one with --closure",
        _ if agent.cordon.is_some() && agent.drain().is_none() => {
            let app = apps_with_data(state, &agent.info.id).pop_first()?;
            return Some(format!(
                "it is cordoned, so {app} could not return to its data there: resume it, or name the other nodes"
            ));
        }
        _ => return None,
    };
    Some(why.to_owned())
}

/// The apps whose instances on a node stop with it, because they cannot move.
pub fn apps_with_data<'a>(state: &'a ClusterState, agent: &AgentId) -> BTreeSet<&'a AppId> {
    let apps = state.tasks_of_agent(agent).filter_map(|task| state.apps.get(task.spec.instance_of()?));
    apps.filter(|record| has_data(&record.app)).map(|record| &record.app.id).collect()
}

/// Instances of an app with `everyNode` do not move either, but they also run on cordoned nodes, and a wave always stops several.
fn has_data(app: &App) -> bool {
    app.stays_on_its_nodes() && !app.every_node
}

/// How many instances of an app are not up, whatever their version.
fn missing_count(state: &ClusterState, app: &App, now: Timestamp) -> u32 {
    let settling = Settling::of(state, app);
    let up = state.instances_of_app(&app.id).filter(|&instance| settling.is_up(instance, now)).count();
    state.wanted(app).saturating_sub(u32::try_from(up).unwrap_or(u32::MAX))
}

fn voter_of<'a>(voters: &'a [Voter], node: &UpgradedNode) -> Option<&'a Voter> {
    voters.iter().find(|voter| voter.name.eq_ignore_ascii_case(&node.host))
}

fn removed() -> Next {
    Next::Fail("it was removed from the cluster".to_owned(), Vec::new())
}

fn drain_ended() -> Next {
    Next::Fail("another command has ended its drain".to_owned(), Vec::new())
}
