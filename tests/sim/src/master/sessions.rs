//! The sessions of a simulated master with the agents.

use super::{HEARTBEAT, OpenSession, Proposer};
use crate::Mutant;
use crate::agent::ToAgent;
use crate::plan::Place;
use crate::world::{DialReply, Direction, Item, World};
use drover_core::leader::session::{Session, SessionEffect, SessionInput, SessionOutput};
use std::collections::VecDeque;

impl World {
    pub(crate) fn receive_dial(&mut self, id: u64) {
        let Some(conn) = self.conns.get(&id) else { return };
        let (number, agent) = (conn.master, conn.agent);
        let now = self.masters[number].proc.as_ref().map(|proc| self.clock(Place::Master(number), proc.started_at));
        let (Some(proc), Some(now)) = (&mut self.masters[number].proc, now) else {
            // A machine without power does not respond at all.
            if self.masters[number].is_powered {
                self.reply_to_dial(id, DialReply::Refused);
            }
            return;
        };
        if !proc.leads {
            let leader = proc.raft.other_leader(self.now);
            return self.reply_to_dial(id, DialReply::NotLeader(leader));
        }
        let machine = &self.agents[agent];
        let session = Session::new(machine.id(), HEARTBEAT, now);
        // The request to connect contains the hello.
        let inbox = VecDeque::from([SessionInput::Hello(Box::new(machine.info()))]);
        proc.sessions.insert(id, OpenSession { session, inbox, is_proposing: false, renewals: Vec::new() });
        self.coverage.sessions += 1;
        self.reply_to_dial(id, DialReply::Accepted);
        self.run_master(number);
    }

    pub(crate) fn receive_from_agent(&mut self, id: u64, message: SessionInput) {
        let Some(number) = self.conns.get(&id).map(|conn| conn.master) else { return };
        let Some(proc) = &mut self.masters[number].proc else { return };
        let Some(open) = proc.sessions.get_mut(&id) else { return };
        open.inbox.push_back(message);
        self.run_master(number);
    }

    pub(crate) fn agent_closed(&mut self, id: u64) {
        let Some(number) = self.conns.get(&id).map(|conn| conn.master) else { return };
        self.close_session(number, id, false);
    }

    fn record_silence(&mut self, number: usize, id: u64) {
        let Some(started_at) = self.masters[number].proc.as_ref().map(|proc| proc.started_at) else { return };
        let now = self.clock(Place::Master(number), started_at);
        let Some(proc) = &mut self.masters[number].proc else { return };
        let open = proc.sessions.get(&id).filter(|open| open.session.has_heartbeats());
        proc.silences.extend(open.map(|open| (open.session.agent().clone(), now.monotonic)));
    }

    /// `notify`: whether the agent is informed.
    pub(super) fn close_session(&mut self, number: usize, id: u64, notify: bool) {
        if let Some(proc) = &mut self.masters[number].proc {
            proc.sessions.remove(&id);
        }
        self.close(id, Direction::ToMaster, notify);
    }

    fn send_to_agent(&mut self, id: u64, message: SessionOutput) {
        if let SessionOutput::Acknowledge(statuses) = &message {
            let verdict = self.reference.statuses_acknowledged(statuses);
            self.check(verdict);
        }
        let message = match message {
            SessionOutput::Welcome => ToAgent::Welcome { heartbeat: HEARTBEAT },
            SessionOutput::Ping => ToAgent::Ping,
            SessionOutput::Assign(assignment) => ToAgent::Assign(assignment),
            SessionOutput::Acknowledge(statuses) => ToAgent::Acknowledge(statuses),
            SessionOutput::LeasesRenewed(renewal) => ToAgent::LeasesRenewed(renewal),
            SessionOutput::Withdrawn => unreachable!("simulated agents announce no shutdown before their Goodbye"),
            SessionOutput::Goodbye(absence) => ToAgent::Goodbye(absence),
        };
        self.send(id, Direction::ToAgent, Item::ToAgent(message));
    }

    /// Handles the next message of a session, unless it waits for a proposal. Returns whether there was one.
    pub(super) fn handle_message(&mut self, number: usize, id: u64) -> bool {
        let now = self.master_now(number);
        let Some(proc) = &mut self.masters[number].proc else { return false };
        let Some(open) = proc.sessions.get_mut(&id).filter(|open| !open.is_proposing) else { return false };
        let Some(message) = open.inbox.pop_front() else { return false };
        if let SessionInput::Hello(_) = &message {
            proc.last_contact.insert(open.session.agent().clone(), now.monotonic);
        } else if let Some(at) = proc.last_contact.get_mut(open.session.agent()) {
            *at = now.monotonic;
        }
        match open.session.handle(message, &proc.state, now) {
            Ok(SessionEffect::Send(messages)) => self.send_all(number, id, messages),
            Ok(SessionEffect::Confirm(request)) => open.renewals.push((proc.raft.read(), request)),
            Ok(SessionEffect::Propose(commands)) => {
                open.is_proposing = true;
                if self.mutant == Some(Mutant::AcknowledgesEarly)
                    && let Ok(messages) = open.session.proposed(true, &proc.state)
                {
                    self.send_all(number, id, messages);
                }
                self.propose(number, commands, Proposer::Session(id));
            }
            Err(_closed) => self.close_session(number, id, true),
        }
        true
    }

    pub(super) fn send_all(&mut self, number: usize, id: u64, messages: Vec<SessionOutput>) {
        for message in messages {
            if message == SessionOutput::Welcome
                && let Some(proc) = &mut self.masters[number].proc
            {
                proc.registrations += 1;
            }
            self.send_to_agent(id, message);
        }
    }

    /// Sends the current assignment and the messages that are due.
    pub(super) fn update_session(&mut self, number: usize, id: u64) {
        let now = self.master_now(number);
        let Some(proc) = &mut self.masters[number].proc else { return };
        let Some(open) = proc.sessions.get_mut(&id).filter(|open| !open.is_proposing) else { return };
        let assignment = open.session.applied(&proc.state);
        let due = if open.session.next_deadline() <= now.monotonic { open.session.poll(now) } else { Ok(None) };
        let confirmed = open.renewals.extract_if(.., |(confirmation, _)| confirmation.get().is_some());
        let renewed: Vec<_> = confirmed.map(|(_, request)| open.session.confirmed(request, &proc.state)).collect();
        for message in assignment.into_iter().chain(renewed) {
            self.send_to_agent(id, message);
        }
        match due {
            Ok(Some(ping)) => {
                self.record_silence(number, id);
                self.send_to_agent(id, ping);
            }
            Ok(None) => {}
            Err(_closed) => self.close_session(number, id, true),
        }
    }
}
