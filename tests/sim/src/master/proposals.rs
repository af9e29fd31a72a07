//! Proposals and linearizable reads of a simulated master.

use super::{Outcome, PEER_TIMEOUT, Proposer, Read};
use crate::Mutant;
use crate::client::Response;
use crate::plan::Ms;
use crate::raft::Entry;
use crate::world::World;
use drover_core::state::Command;

impl World {
    pub(crate) fn propose(&mut self, number: usize, commands: Vec<Command>, proposer: Proposer) {
        self.proposals += 1;
        let proposal = self.proposals;
        let (now, supported_version) = (self.now, self.masters[number].supported_version);
        let Some(proc) = &mut self.masters[number].proc else { return };
        let version = if self.mutant == Some(Mutant::WritesNewest) { supported_version } else { proc.state.version.0 };
        if !proc.raft.is_leader() {
            return self.finish_proposal(number, proposal, proposer, Outcome::NotLeader);
        }
        proc.raft.propose(Entry { version, proposal, commands: commands.into() });
        proc.proposals.insert(proposal, (now + PROPOSAL_TIMEOUT, proposer));
        let verdict = self.reference.entry_written(version);
        self.check(verdict);
    }

    pub(super) fn finish_proposal(&mut self, number: usize, proposal: u64, proposer: Proposer, outcome: Outcome) {
        if let Outcome::Applied(index, _) = &outcome {
            let verdict = self.reference.acknowledge(*index, proposal);
            self.check(verdict);
        }
        match proposer {
            Proposer::Leader => self.finish_decision(number, &outcome),
            Proposer::Session(id) => {
                let is_applied = matches!(&outcome, Outcome::Applied(_, results) if results.iter().all(Result::is_ok));
                let Some(proc) = &mut self.masters[number].proc else { return };
                let Some(open) = proc.sessions.get_mut(&id) else { return };
                open.is_proposing = false;
                match open.session.proposed(is_applied, &proc.state) {
                    Ok(messages) => self.send_all(number, id, messages),
                    Err(_closed) => self.close_session(number, id, true),
                }
            }
            Proposer::Client(client) => {
                let response = match outcome {
                    Outcome::Applied(index, results) => Response::Decided(index, results),
                    Outcome::NotLeader => Response::NotLeader,
                    Outcome::Unavailable => Response::Unavailable,
                };
                self.receive_response(client, response);
            }
            Proposer::Subscription(stream) => self.finish_subscription(number, stream, &outcome),
            Proposer::Nobody => {}
        }
    }

    /// Starts a linearizable read.
    pub(crate) fn read(&mut self, number: usize) {
        let (now, acknowledged) = (self.now, self.reference.newest_acknowledged());
        let Some(proc) = &mut self.masters[number].proc else { return };
        proc.reads.push(Read { confirmation: proc.raft.read(), acknowledged, until: now + PEER_TIMEOUT });
    }

    /// Finishes proposals that have timed out or whose master is no longer the leader. They may still be committed. Returns
    /// whether there were any.
    pub(super) fn time_out_proposals(&mut self, number: usize) -> bool {
        let now = self.now;
        let proc = self.masters[number].proc.as_mut().expect("the master runs");
        let leads = proc.raft.is_leader();
        let expired = proc.proposals.iter().filter(|(_, (until, _))| !leads || *until <= now).map(|(proposal, _)| *proposal);
        let expired: Vec<u64> = expired.collect();
        for proposal in &expired {
            let Some(proc) = &mut self.masters[number].proc else { break };
            if let Some((_, proposer)) = proc.proposals.remove(proposal) {
                self.finish_proposal(number, *proposal, proposer, Outcome::Unavailable);
            }
        }
        !expired.is_empty()
    }

    pub(super) fn finish_reads(&mut self, number: usize) -> bool {
        let now = self.now;
        let proc = self.masters[number].proc.as_mut().expect("the master runs");
        let mut verdict = Ok(());
        proc.reads.retain(|read| {
            let is_confirmed = read.confirmation.get().is_some();
            if is_confirmed {
                self.coverage.reads += 1;
                if proc.applied < read.acknowledged {
                    let details = format!("master {number} is at {}, {} was acknowledged", proc.applied, read.acknowledged);
                    verdict = Err(("a read sees all acknowledged writes", details));
                }
            }
            !is_confirmed && read.until > now && proc.raft.is_leader()
        });
        self.check(verdict);
        false
    }
}

/// How long a proposer waits for a result.
const PROPOSAL_TIMEOUT: Ms = 10_000;
