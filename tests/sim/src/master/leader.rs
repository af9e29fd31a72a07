//! The leader's loop of a simulated master.

use super::frameworks::framework_launches;
use super::{Input, Outcome, PEER_TIMEOUT, Phase, Proc, Proposer};
use crate::Mutant;
use crate::plan::millis;
use crate::reference::every_node::instances_are_replaced_in_waves;
use crate::reference::{
    Violation, every_queued_launch_has_reasons, frameworks_launch_only_with_valid_offers,
    health_checks_kill_no_more_than_allowed, no_app_falls_below_its_minimum, offers_and_tasks_fit_together,
    offers_stay_within_limits, runs_follow_their_policies,
};
use crate::world::{AGENT_TIMEOUT, RESTART_PAUSE, SILENCE_TIMEOUT, World, note};
use drover_core::decide::failovers;
use drover_core::leader::frameworks::FrameworkEvent;
use drover_core::leader::offers::Offer;
use drover_core::leader::{Decision, Next, REJECTED_PAUSE, Scheduler};
use drover_core::model::cluster::network::NetworkSettings;
use drover_core::model::ids::{AgentId, OfferId};
use drover_core::model::time::{Millis, Now};
use drover_core::state::{ClusterState, Command};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

impl World {
    pub(super) fn finish_decision(&mut self, number: usize, outcome: &Outcome) {
        let now = self.master_now(number);
        let Some(proc) = &mut self.masters[number].proc else { return };
        let phase = std::mem::replace(&mut proc.phase, Phase::Idle);
        let Phase::Proposing { mut scheduler, decision, launches, input, is_in_doubt } = phase else { return };
        let is_in_doubt = match outcome {
            Outcome::Applied(..) => false,
            Outcome::NotLeader => is_in_doubt,
            Outcome::Unavailable => is_in_doubt || !launches.is_empty(),
        };
        if is_in_doubt {
            proc.phase = Phase::Proposing { scheduler, decision, launches: Vec::new(), input, is_in_doubt };
            return;
        }
        let applied = match outcome {
            Outcome::Applied(_, results) => {
                for (position, launch) in &launches {
                    if let Err(rejection) = &results[*position] {
                        scheduler.reject_framework_launch(launch, rejection.to_string());
                    }
                }
                results.iter().filter(|result| result.is_ok()).count()
            }
            Outcome::NotLeader | Outcome::Unavailable => 0,
        };
        proc.phase = match decision.next_step(applied, now) {
            Next::Decide => Phase::Waiting { scheduler, until: self.now, input },
            Next::Wait(wait) => Phase::Waiting { scheduler, until: self.now + millis(wait), input },
        };
    }

    /// One step of the leader's loop. Returns whether it changed anything.
    pub(super) fn decide(&mut self, number: usize) -> bool {
        let now = self.master_now(number);
        let Some(proc) = &mut self.masters[number].proc else { return false };
        let input = Input { term: proc.terms, applied: proc.applied, registrations: proc.registrations };
        let is_unchanged = matches!(&proc.phase, Phase::Waiting { input: previous, .. } if *previous == input);
        let mut scheduler = match std::mem::replace(&mut proc.phase, Phase::Idle) {
            Phase::Idle if proc.leads => {
                let mut scheduler = Box::new(Scheduler::new(Millis(AGENT_TIMEOUT), Millis(RESTART_PAUSE), now));
                scheduler.set_silence_timeout(Some(Millis(SILENCE_TIMEOUT)));
                // With 28 addresses on a node, they are reused during a run.
                scheduler.set_network(NetworkSettings { node_prefix: 27, ..NetworkSettings::default() });
                scheduler
            }
            Phase::Idle => return false,
            Phase::Proposing { is_in_doubt: true, .. } if !proc.leads => {
                proc.proposals.retain(|_, (_, proposer)| !matches!(proposer, Proposer::Leader));
                proc.last_contact.clear();
                return true;
            }
            phase @ Phase::Proposing { is_in_doubt, .. } => {
                proc.phase = phase;
                let is_proposing = proc.proposals.values().any(|(_, proposer)| matches!(proposer, Proposer::Leader));
                let must_flush = is_in_doubt && !is_proposing && proc.raft.is_leader();
                if must_flush {
                    self.propose(number, Vec::new(), Proposer::Leader);
                }
                return must_flush;
            }
            Phase::Waiting { .. } if !proc.leads => {
                proc.last_contact.clear();
                return true;
            }
            // The leadership was lost and regained while the master waited for its proposals.
            Phase::Waiting { input: previous, .. } if previous.term != input.term => return true,
            Phase::Waiting { scheduler, until, input: previous } => {
                if previous == input && until > self.now && !proc.subscriptions.has_calls() && proc.silences.is_empty() {
                    proc.phase = Phase::Waiting { scheduler, until, input };
                    return false;
                }
                scheduler
            }
        };
        let ids = &mut self.ids;
        let mut new_id = || {
            *ids += 1;
            format!("i{ids}")
        };
        self.coverage.decisions += 1;
        scheduler.set_spread_after(self.spread_after.filter(|_| self.now < self.plan.faults_end_at).map(Millis));
        let subscribed = proc.subscriptions.pass_to(&mut scheduler);
        let offers: Vec<Arc<Offer>> = scheduler.offers().cloned().collect();
        proc.silences.drain(..).for_each(|(agent, at)| scheduler.record_silence(agent, at));
        let last_contact = |agent: &AgentId| proc.last_contact.get(agent).copied();
        if self.drops_wakeups && self.rng.chance(333) {
            scheduler.drop_wakeups(&proc.state, now);
        }
        let mut decision = scheduler.decide(&proc.state, &last_contact, now, &mut new_id);
        if self.mutant == Some(Mutant::FailsOverEarly) {
            decision.commands.extend(early_failovers(&proc.state, now));
        }
        self.coverage.missed_wakeups += decision.missed.len() as u64;
        let ended = without_outstanding(offers, &scheduler);
        // A decision may also end offers that it has made itself.
        let has_rescinds = decision.framework_events.iter().any(|(_, event)| matches!(event, FrameworkEvent::Rescind(_)));
        let is_prompt = || {
            every_queued_launch_has_reasons(&proc.state, &decision, has_rescinds || !ended.is_empty())?;
            runs_follow_their_policies(&proc.state, &decision, scheduler.clock())?;
            the_sweep_finds_nothing(&decision)?;
            // What was overlooked stays so until the leader wakes up by itself. Checking only then saves time.
            match is_unchanged && decision.commands.is_empty() && proc.state.frameworks.is_empty() {
                true => a_waiting_leader_has_overlooked_nothing(&proc.state, &scheduler, &last_contact, now),
                false => Ok(()),
            }
        };
        let verdict = (if self.drops_wakeups { Ok(()) } else { is_prompt() })
            .and_then(|()| offers_and_tasks_fit_together(&proc.state, &scheduler, &decision))
            .and_then(|()| offers_stay_within_limits(&proc.state, &scheduler))
            .and_then(|()| frameworks_launch_only_with_valid_offers(&ended, &decision))
            .and_then(|()| no_app_falls_below_its_minimum(&proc.state, &decision, scheduler.clock()))
            .and_then(|()| instances_are_replaced_in_waves(&proc.state, &decision))
            .and_then(|()| health_checks_kill_no_more_than_allowed(&proc.state, &decision))
            .and_then(|()| match proc.applied == self.reference.index() {
                true => (self.reference.no_instance_is_replaced_by_the_same(&decision))
                    .and_then(|()| self.reference.rollouts.a_trial_replaces_nothing(&proc.state, &decision)),
                false => Ok(()),
            });
        let is_unhealthy = |command: &&Command| matches!(command, Command::KillUnhealthy { .. });
        self.coverage.unhealthy += decision.commands.iter().filter(is_unhealthy).count() as u64;
        let is_drained = |command: &&Command| matches!(command, Command::KillDrained { .. });
        self.coverage.drained_tasks += decision.commands.iter().filter(is_drained).count() as u64;
        let (events, commands) = (std::mem::take(&mut decision.framework_events), decision.take_commands());
        proc.launch_queue = std::mem::take(&mut decision.queue);
        proc.phase = if commands.is_empty() {
            let Next::Wait(wait) = decision.next_step(0, now) else { unreachable!("no command was applied") };
            Phase::Waiting { scheduler, until: self.now + millis(wait), input }
        } else {
            let launches = framework_launches(&commands);
            self.coverage.framework_tasks += launches.len() as u64;
            Phase::Proposing { scheduler, decision: Box::new(decision), launches, input, is_in_doubt: false }
        };
        self.check(verdict);
        self.send_framework_events(number, events);
        if !commands.is_empty() {
            if self.trace.is_some() {
                let texts: Vec<String> = commands.iter().map(describe).collect();
                note!(self, "master {number} proposes {}", texts.join(", "));
            }
            self.propose(number, commands, Proposer::Leader);
        }
        subscribed.into_iter().for_each(|stream| self.commit_subscription(number, stream));
        true
    }

    /// Updates `leads`: a majority must confirm a new leader, and must keep replying to it. Returns whether anything changed.
    pub(super) fn check_leadership(&mut self, number: usize) -> bool {
        let now = self.now;
        let may_notice = self.masters[number].check_leadership_at <= now;
        let proc = self.masters[number].proc.as_mut().expect("the master runs");
        if proc.leads && !may_notice {
            return false;
        }
        if proc.leads {
            let stays = proc.raft.is_leader() && proc.raft.has_majority(now);
            let clings = self.mutant == Some(Mutant::ClingsToSessions) && !stays;
            proc.leads = stays || clings;
            if clings {
                return false;
            }
            if !stays {
                note!(self, "master {number} is no longer the leader");
                let proc = self.masters[number].proc.as_mut().expect("the master runs");
                let ids: Vec<u64> = proc.sessions.keys().copied().collect();
                ids.into_iter().for_each(|id| self.close_session(number, id, true));
                self.end_subscriptions(number);
            }
            return !stays;
        }
        if !proc.raft.is_leader() {
            proc.confirming = None;
            return false;
        }
        match &proc.confirming {
            None if proc.confirm_again_at <= now => {
                proc.confirming = Some((proc.raft.read(), now + PEER_TIMEOUT));
                true
            }
            None => false,
            Some((confirmation, _)) if confirmation.get().is_some() => {
                proc.confirming = None;
                proc.leads = true;
                proc.terms += 1;
                self.coverage.leaders += 1;
                self.reference.backups.leaders += 1;
                let at = self.true_time();
                self.reference.frameworks.all_disconnected(at);
                note!(self, "master {number} is the leader");
                true
            }
            Some((_, until)) if *until <= now => {
                proc.confirming = None;
                proc.confirm_again_at = now + millis(REJECTED_PAUSE);
                false
            }
            Some(_) => false,
        }
    }

    /// The leader, if there is exactly one.
    pub(crate) fn leader(&self) -> Option<&Proc> {
        let mut leading = self.masters.iter().filter_map(|master| master.proc.as_deref()).filter(|proc| proc.leads);
        let leader = leading.next();
        leader.filter(|_| leading.next().is_none())
    }
}

/// See [`Mutant::FailsOverEarly`].
fn early_failovers(state: &ClusterState, now: Now) -> impl Iterator<Item = Command> {
    state.standbys.values().filter_map(move |standby| {
        let (failover, term) = (failovers::plan(state, &standby.id)?, state.standby_policy(&standby.id)?.failover?);
        failover.command(now.time).filter(|_| now.time.since(failover.lost_since) >= term)
    })
}

fn the_sweep_finds_nothing(decision: &Decision) -> Result<(), Violation> {
    decision.missed.first().map_or(Ok(()), |name| Err(("the sweep finds nothing", name.clone())))
}

/// A scheduler examines only what has changed, waits or is due. One that examines everything finds nothing to do either.
fn a_waiting_leader_has_overlooked_nothing(
    state: &ClusterState,
    scheduler: &Scheduler,
    last_contact: &dyn Fn(&AgentId) -> Option<Duration>,
    now: Now,
) -> Result<(), Violation> {
    let decision = scheduler.without_derived().decide(state, last_contact, now, &mut || "new".to_owned());
    decision.commands.first().map_or(Ok(()), |command| Err(("a waiting leader has overlooked nothing", describe(command))))
}

/// The offers that are not outstanding any more.
fn without_outstanding(offers: Vec<Arc<Offer>>, scheduler: &Scheduler) -> Vec<Arc<Offer>> {
    let outstanding: BTreeSet<&OfferId> = scheduler.offers().map(|offer| &offer.id).collect();
    offers.into_iter().filter(|offer| !outstanding.contains(&offer.id)).collect()
}

/// Text of a command for the trace.
fn describe(command: &Command) -> String {
    match command {
        Command::By { command, .. } => describe(command),
        Command::Atomic(commands) => format!("all or none: {}", commands.iter().map(describe).collect::<Vec<_>>().join(", ")),
        Command::LaunchTask { launch, .. } => format!("launch {} on {}", launch.task, launch.agent),
        Command::LaunchGroup { group, launches, .. } => {
            format!("launch {} tasks in the group of {}", launches.len(), group.first)
        }
        Command::ResizeTask { task, .. } => format!("resize {task}"),
        Command::KillTask { task, why, .. }
        | Command::KillUnhealthy { task, why, .. }
        | Command::KillDrained { task, why, .. } => format!("kill {task} ({why})"),
        Command::ExpungeTask { task, .. } => format!("expunge {task}"),
        Command::MarkAgentUnreachable { agent, .. } => format!("{agent} is unreachable"),
        Command::MarkAgentAbsent { agent, absence, .. } => format!("{agent} is absent for {absence:?}"),
        Command::AdmitAgent { info, .. } => format!("admit {}", info.id),
        Command::AdvanceDeployment { id, from_step, .. } => format!("advance {id} from {from_step}"),
        Command::ChangeRollout { app, step, .. } => format!("rollout of {app}: {step:?}"),
        Command::StartRun { run, .. } => format!("start run {}", run.id),
        Command::SkipSlots { skipped, .. } => format!("skip {} slots of {}: {:?}", skipped.count, skipped.job, skipped.reason),
        Command::StopRun { run, reason, .. } => format!("stop run {run}: {reason:?}"),
        Command::RetryRun { run, attempt, .. } => format!("retry {run} #{attempt}"),
        Command::FinishRun { run, outcome, .. } => format!("finish {run}: {outcome:?}"),
        Command::RecordStatus { status, .. } => format!("{} is {:?} #{}", status.task, status.state, status.seq),
        Command::ChangeApps { changes, .. } => format!("change {} apps", changes.len()),
        Command::PutJob { job, .. } => format!("put job {}", job.name),
        other => format!("{other:?}").chars().take(60).collect(),
    }
}
