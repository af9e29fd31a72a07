//! Runs the scheduler while this master leads: decide, propose, wait for the results, decide again.
//! The decisions are made in [`drover_core::leader`].

use crate::agents::Agents;
use crate::clock;
use crate::command_log::CommandLog;
use crate::config::MasterConfig;
use crate::frameworks::Frameworks;
use crate::metrics;
use drover_consensus::{Consensus, Leadership, ProposeError};
use drover_core::leader::edges::Edges;
use drover_core::leader::{Decision, LaunchQueue, Next, REJECTED_PAUSE, Scheduler};
use drover_core::model::frameworks::framework::Launch;
use drover_core::model::ids::AgentId;
use drover_core::model::tasks::task::Workload;
use drover_core::state::{ClusterState, Command, RunOutcome, weight_milli};
use itertools::Itertools;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tracing::{Level, info, warn};

/// This many routine commands of one decision are logged as one line.
const SUMMARISED_MIN: usize = 100;

/// How often the scheduler learns which disks are nearly full. That takes time for each agent.
const DISKS_INTERVAL: Duration = Duration::from_secs(1);

/// The leader loop, with the data that it uses in addition to the log.
pub(crate) struct LeaderLoop {
    pub(crate) consensus: Consensus,
    pub(crate) agents: Arc<Agents>,
    pub(crate) frameworks: Arc<Frameworks>,
    /// The launch queue after the last decision. Empty on a follower.
    pub(crate) launch_queue: watch::Sender<LaunchQueue>,
    pub(crate) config: Arc<MasterConfig>,
}

impl LeaderLoop {
    /// Runs the scheduler whenever this master is the leader, until shutdown.
    pub(crate) async fn run(self, shutdown: CancellationToken) {
        let mut leadership = self.consensus.leadership();
        loop {
            let is_me = leadership.borrow_and_update().is_me;
            if is_me {
                tokio::select! {
                    () = shutdown.cancelled() => return,
                    () = self.lead() => {}
                }
                self.launch_queue.send_replace(LaunchQueue::default());
            }
            tokio::select! {
                () = shutdown.cancelled() => return,
                changed = leadership.changed(), if !is_me => if changed.is_err() { return },
                () = std::future::ready(()), if is_me => {}
            }
        }
    }

    /// Runs the scheduler until leadership is lost.
    async fn lead(&self) {
        let mut leadership = self.consensus.leadership();
        let term = leadership.borrow_and_update().term;
        // First of all, because agents can connect already: an instance that is to be killed runs until no edge routes requests
        // to it.
        self.consensus.read(|state| self.agents.add_reconnecting_edges(state));
        self.agents.start_leading();
        info!(term, "leading");
        let mut scheduler =
            Scheduler::new(self.config.agent_timeout, self.config.limits.restart_pause, clock::time_and_monotonic());
        scheduler.limit_proposals(self.config.limits.proposal_bytes as u64);
        scheduler.set_spread_after(self.config.spread_after);
        scheduler.set_offer_timeout(self.config.offer_timeout);
        scheduler.set_silence_timeout(self.config.silence_timeout);
        if let Some((name, silence)) = self.consensus.lost_predecessor()
            && self.consensus.read(Agents::ask_for_successor)
            && let Some(agent) = self.consensus.read(|state| Some(state.agent_by_host(&name)?.info.id.clone()))
        {
            scheduler.record_lost_leader(agent, silence);
        }
        scheduler.set_network(self.config.network);
        let mut network_warnings: Vec<String> = Vec::new();
        let mut framework_calls = self.frameworks.lead();
        let mut applied = self.consensus.applied();
        let mut agent_connected = self.agents.agent_connected();
        let mut edges = self.agents.follow_edges();
        let mut disks_read_at = Instant::now();
        loop {
            // Leadership may have been lost and regained while this master waited for its proposals. Then start again.
            if !matches!(*leadership.borrow_and_update(), Leadership { is_me: true, term: current, .. } if current == term) {
                return;
            }
            applied.borrow_and_update();
            agent_connected.borrow_and_update();
            // Each time: the last proposal may have failed, and a newer cluster version may support more settings.
            self.propose(self.settings()).await;
            // A separate statement, so that the edges are not locked during the decision.
            let current_edges = Arc::clone(&edges.borrow_and_update());
            framework_calls.pass_to(&mut scheduler);
            if disks_read_at.elapsed() >= DISKS_INTERVAL {
                disks_read_at = Instant::now();
                let (usage, limit) = (self.agents.usage(), self.config.limits.disk_warning as u64);
                scheduler.set_disks(self.consensus.read(|state| usage.disks(state, limit)));
            }
            let mut decision = self.decide(&mut scheduler, current_edges);
            if network_warnings != scheduler.network_warnings() {
                network_warnings = scheduler.network_warnings().to_vec();
                network_warnings.iter().for_each(|warning| warn!("{warning}"));
            }
            self.launch_queue.send_replace(std::mem::take(&mut decision.queue));
            framework_calls.publish_offers(&scheduler);
            framework_calls.deliver(std::mem::take(&mut decision.framework_events));
            let applied_count = self.propose_decided(&mut scheduler, decision.take_commands(), term).await;
            let Next::Wait(wait) = decision.next_step(applied_count, clock::time_and_monotonic()) else { continue };
            tokio::select! {
                changed = applied.changed() => if changed.is_err() { return },
                changed = agent_connected.changed() => if changed.is_err() { return },
                changed = edges.changed(), if decision.waits_for_edges => if changed.is_err() { return },
                changed = leadership.changed() => if changed.is_err() { return },
                () = self.agents.silence_recorded.notified() => {}
                () = framework_calls.wait() => {}
                () = tokio::time::sleep(wait) => {}
            }
        }
    }

    fn decide(&self, scheduler: &mut Scheduler, edges: Arc<Edges>) -> Decision {
        let started = Instant::now();
        let events = self.consensus.events();
        // Entries without events do not change the services, so edges confirm no later entry.
        let (state, last_entry_with_events) = self.consensus.read(|state| (state.clone(), events.last_index()));
        scheduler.set_edges(edges, last_entry_with_events);
        self.agents.take_pulls().into_iter().for_each(|(reference, agent)| scheduler.record_pull(reference, &agent));
        self.agents.take_silences().into_iter().for_each(|(agent, at)| scheduler.record_silence(agent, at));
        let last_contact = |agent: &AgentId| self.agents.timeout_start(agent);
        let decision = scheduler.decide(&state, &last_contact, clock::time_and_monotonic(), &mut clock::new_id);
        metrics::DECISION.observe_duration([], started.elapsed());
        metrics::MISSED_WAKEUPS.add([], decision.missed.len() as u64);
        if let Some(first) = decision.missed.first() {
            warn!(
                first,
                count = decision.missed.len(),
                "only the sweep has found work for apps or jobs: please report this bug"
            );
        }
        decision
    }

    /// Proposes the commands of a decision, and waits for the results. Returns the number of applied ones. The scheduler reports
    /// rejected launches and the results of operations to their frameworks.
    async fn propose_decided(&self, scheduler: &mut Scheduler, commands: Vec<Command>, term: u64) -> usize {
        let launches: Vec<Vec<Launch>> = commands.iter().map(framework_launches).collect_vec();
        let results = self.propose(commands).await;
        let mut is_in_doubt = false;
        for (launches, result) in launches.iter().zip(&results) {
            match result {
                Ok(_) => {}
                Err(ProposeError::Unavailable) => is_in_doubt |= !launches.is_empty(),
                Err(error) => launches.iter().for_each(|launch| scheduler.reject_framework_launch(launch, error.to_string())),
            }
        }
        // The task may still be launched, so its framework must not be told that it is unknown.
        if is_in_doubt {
            self.wait_for_outcomes(term).await;
        }
        scheduler.finish_operations(|position| match results.get(position)? {
            Ok(_) => Some(Ok(())),
            // The reservations may still be changed.
            Err(ProposeError::Unavailable) => None,
            Err(error) => Some(Err(error.to_string())),
        });
        results.iter().filter(|result| result.is_ok()).count()
    }

    /// Waits until no earlier proposal can still be applied, or until this master does not lead in `term` any more.
    async fn wait_for_outcomes(&self, term: u64) {
        let mut leadership = self.consensus.leadership();
        let flushed = async {
            while !self.consensus.flush().await {
                tokio::time::sleep(REJECTED_PAUSE).await;
            }
        };
        tokio::select! {
            () = flushed => {}
            _ = leadership.wait_for(|leadership| !leadership.is_me || leadership.term != term) => {}
        }
    }

    /// Proposes commands, and waits for the results. A command may still be applied after [`ProposeError::Unavailable`].
    async fn propose(&self, commands: Vec<Command>) -> Vec<Result<u64, ProposeError>> {
        if commands.is_empty() {
            return Vec::new();
        }
        // So many lines would delay the runs, and journald would drop other lines with them. The history has these runs.
        let is_summarised =
            commands.iter().filter(|command| is_routine(command)).count() >= SUMMARISED_MIN && !tracing::enabled!(Level::DEBUG);
        let logs: Vec<(&'static str, Option<CommandLog>)> = self.consensus.read(|state| {
            let log = |command: &Command| (!is_summarised || !is_routine(command)).then(|| CommandLog::new(command, state));
            commands.iter().map(|command| (metrics::command(command), log(command))).collect_vec()
        });
        logs.iter().filter_map(|(_, log)| log.as_ref()).for_each(CommandLog::log_proposed);
        let results = self.consensus.propose_all(commands).await;
        let mut unlogged = 0_usize;
        for ((command, log), result) in logs.iter().zip(&results) {
            metrics::COMMANDS.inc([command, if result.is_ok() { "applied" } else { "refused" }]);
            match (log, result) {
                (Some(log), Ok(index)) => log.log_applied(*index),
                (Some(log), Err(error)) => log.log_failed(error),
                (None, _) => unlogged += usize::from(result.is_ok()),
            }
        }
        if unlogged > 0 {
            info!("{unlogged} starts, launches and successes of runs were applied");
        }
        if results.iter().all(Result::is_err)
            && let Some(Err(error)) = results.last()
        {
            warn!(%error, proposed = results.len(), "no proposed command was applied");
        }
        results
    }

    /// Commands for configured role weights and limits that differ from the state.
    fn settings(&self) -> Vec<Command> {
        let at = clock::now();
        let changed_settings = |state: &ClusterState| {
            let wanted = self.config.weights_milli.iter();
            let weights = wanted
                .filter(|(role, weight)| weight_milli(state, role.as_str()) != **weight)
                .map(|(role, weight_milli)| Command::SetRoleWeight { role: role.clone(), weight_milli: *weight_milli, at });
            let bounds = self.config.limits.bounds.known_to(state.version);
            let bounds = (state.bounds != bounds).then_some(Command::SetBounds { bounds, at });
            weights.chain(bounds).filter(|command| state.supports(command)).collect_vec()
        };
        self.consensus.read(changed_settings)
    }
}

/// Whether a command is one of those that every successful run has.
fn is_routine(command: &Command) -> bool {
    match command {
        Command::LaunchTask { launch, .. } => matches!(launch.spec.workload, Workload::Run { attempt: 0, .. }),
        _ => matches!(command, Command::StartRun { .. } | Command::FinishRun { outcome: RunOutcome::Succeeded, .. }),
    }
}

/// The tasks of frameworks that a command launches.
fn framework_launches(command: &Command) -> Vec<Launch> {
    command.launches().filter(|launch| matches!(launch.spec.workload, Workload::Framework { .. })).cloned().collect_vec()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster_listener::tests::{Machine, SETTINGS, soon, weight};
    use drover_consensus::Settings;
    use drover_core::model::cluster::join_token::NodeRole;
    use drover_core::model::ids::Role;
    use drover_core::model::time::{Millis, Timestamp};
    use std::time::Duration;

    fn leader_loop(master: &Machine, config: MasterConfig) -> LeaderLoop {
        LeaderLoop {
            consensus: master.consensus().clone(),
            agents: Arc::new(Agents::new(Millis(1000), 1 << 20, 10)),
            frameworks: Arc::new(Frameworks::new(10)),
            launch_queue: watch::Sender::default(),
            config: Arc::new(config),
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn the_wait_for_outcomes_ends_when_an_abandoned_proposal_is_applied_or_the_majority_is_lost() {
        let first = Machine::bootstrap("n1", Settings { election_timeout: Duration::from_secs(10), ..SETTINGS }).await;
        let token = first.token(NodeRole::Master, Timestamp(i64::MAX), 1).await;
        let mut second = Machine::join(&first, &token, "n2").await;
        let (consensus, leader) =
            (first.consensus(), leader_loop(&first, MasterConfig::new("n1", first.data_dir.path().into())));
        let Leadership { term, .. } = *consensus.leadership().borrow();
        second.stop().await;
        let end = consensus.log_end();
        let proposal = consensus.submit(vec![weight(2)]);
        soon("a longer log", first.members_are(|_| consensus.log_end() > end)).await;
        drop(proposal);
        let waited = async {
            leader.wait_for_outcomes(term).await;
            weight_milli(&first.state(), "role-2")
        };
        let (weight, started) = tokio::join!(soon("the outcome", waited), second.start());
        assert_eq!((weight, started.is_ok()), (2, true));

        second.stop().await;
        soon("the loss of the majority", leader.wait_for_outcomes(term)).await;
        assert!(!consensus.leadership().borrow().is_me);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn settings_are_proposed_until_the_state_contains_them() {
        let master = Machine::bootstrap("n1", SETTINGS).await;
        let role = Role::new("role-1");
        let mut config = MasterConfig::new("n1", master.data_dir.path().to_owned());
        config.weights_milli.insert(role.clone(), 2000);
        let leader = leader_loop(&master, config);
        let shutdown = CancellationToken::new();
        let leading = tokio::spawn(leader.run(shutdown.clone()));
        let is_set = async || {
            let mut applied = master.consensus().applied();
            while master.state().roles.get(&role).is_none_or(|record| record.weight_milli != 2000) {
                applied.changed().await.unwrap();
            }
        };
        soon("the weight is set", is_set()).await;
        // The state is the same as after a failed proposal.
        let other_weight = Command::SetRoleWeight { role: role.clone(), weight_milli: 1, at: clock::now() };
        master.consensus().propose(other_weight).await.unwrap();
        soon("the weight is set again", is_set()).await;
        shutdown.cancel();
        soon("the loop ends", leading).await.unwrap();
    }
}
