//! The session of a simulated agent with its leader.

use super::{Phase, ToAgent};
use crate::plan::millis;
use crate::world::{DialReply, Direction, Item, World};
use drover_core::leader::session::SessionInput;
use drover_core::node::{DisconnectReason, Input, Keepalive, Next, Timer};

impl World {
    /// Connects to the leader, sends heartbeats and handles timeouts.
    pub(super) fn run_session(&mut self, number: usize) {
        let clock_start = self.agents[number].proc.as_ref().map_or(self.now, |proc| proc.clock_start);
        let now = self.agent_now(number);
        loop {
            let random = u32::try_from(self.rng.range(0, 999)).expect("below a thousand");
            let Some(proc) = &mut self.agents[number].proc else { return };
            match &mut proc.phase {
                Phase::Waiting(until) if *until > self.now => return,
                Phase::Idle | Phase::Waiting(_) => match proc.detector.next(now.monotonic, random) {
                    Next::Wait(wait) => proc.phase = Phase::Waiting(self.now + millis(wait)),
                    Next::Connect { master, timeout } => {
                        let until = self.now + millis(timeout);
                        let to = master[1..].parse().expect("the name of a master contains its number");
                        let conn = self.dial(number, to);
                        let proc = self.agents[number].proc.as_mut().expect("the agent runs");
                        proc.phase = Phase::Connecting { conn, master, until };
                    }
                },
                Phase::Connecting { conn, until, .. } => {
                    if *until > self.now {
                        return;
                    }
                    let conn = *conn;
                    self.disconnect(number, conn, DisconnectReason::Failed);
                }
                Phase::Connected { conn, keepalive, is_welcomed, .. } => {
                    let conn = *conn;
                    let is_welcomed = *is_welcomed;
                    if clock_start + millis(keepalive.next_deadline()) > self.now {
                        return;
                    }
                    match keepalive.poll(now.monotonic) {
                        Some(Timer::Heartbeat) => self.send(conn, Direction::ToMaster, Item::ToMaster(SessionInput::Heartbeat)),
                        Some(Timer::TimedOut(_)) => {
                            self.disconnect(
                                number,
                                conn,
                                if is_welcomed { DisconnectReason::LeaderLost } else { DisconnectReason::Failed },
                            );
                        }
                        None => return,
                    }
                }
            }
        }
    }

    /// Closes the connection to a master.
    fn disconnect(&mut self, number: usize, conn: u64, reason: DisconnectReason) {
        let now = self.agent_now(number);
        self.close(conn, Direction::ToAgent, true);
        let Some(proc) = &mut self.agents[number].proc else { return };
        let (Phase::Connecting { master, .. } | Phase::Connected { master, .. }) =
            std::mem::replace(&mut proc.phase, Phase::Idle)
        else {
            return;
        };
        let is_lost = reason == DisconnectReason::LeaderLost;
        proc.detector.disconnected(&master, reason, now.monotonic);
        if let Some((is_shutdown, down)) = proc.stopping {
            return self.terminate_agent(number, is_shutdown, down);
        }
        if is_lost {
            let since = self.agents[number].leader_until;
            self.handle_input(number, Input::LeaderLost { since });
        }
    }

    pub(crate) fn receive_dial_reply(&mut self, conn: u64, reply: DialReply) {
        let Some(number) = self.conns.get(&conn).map(|conn| conn.agent) else { return };
        let now = self.agent_now(number);
        let is_current = self.agents[number].incarnation == self.conns[&conn].agent_incarnation;
        let Some(proc) = &mut self.agents[number].proc else { return };
        let Phase::Connecting { conn: own, master, .. } = &proc.phase else { return };
        if *own != conn || !is_current {
            return;
        }
        match reply {
            DialReply::Accepted => {
                let (master, keepalive) = (master.clone(), Keepalive::new(now.monotonic));
                proc.phase = Phase::Connected { conn, master, keepalive, is_welcomed: false };
            }
            DialReply::NotLeader(leader) => {
                self.disconnect(number, conn, DisconnectReason::NotLeader(leader.map(|leader| format!("m{leader}"))));
            }
            DialReply::Refused => self.disconnect(number, conn, DisconnectReason::Failed),
        }
        self.run_agent(number);
    }

    pub(crate) fn receive_from_master(&mut self, conn: u64, message: ToAgent) {
        let Some(number) = self.conns.get(&conn).map(|conn| conn.agent) else { return };
        let now = self.agent_now(number);
        let masters = (0..self.masters.len()).map(|master| format!("m{master}")).collect();
        let Some(proc) = &mut self.agents[number].proc else { return };
        let Phase::Connected { conn: own, master, keepalive, is_welcomed } = &mut proc.phase else { return };
        if *own != conn {
            return;
        }
        if !keepalive.record_data(now.monotonic) {
            let reason = if *is_welcomed { DisconnectReason::LeaderLost } else { DisconnectReason::Failed };
            self.disconnect(number, conn, reason);
            return self.run_agent(number);
        }
        if let ToAgent::Welcome { heartbeat } = &message {
            *is_welcomed = true;
            keepalive.start_heartbeats(*heartbeat, now.monotonic);
            proc.detector.leader_found(master, masters);
        }
        let leader_until = keepalive.expires_at();
        self.agents[number].leader_until = leader_until;
        match message {
            ToAgent::Ping => {}
            ToAgent::Welcome { .. } => self.handle_input(number, Input::LeaderConnected),
            ToAgent::Assign(assignment) => self.handle_input(number, Input::Assigned(assignment)),
            ToAgent::Acknowledge(statuses) => self.handle_input(number, Input::Acknowledged(statuses)),
            ToAgent::LeasesRenewed(renewal) => self.handle_input(number, Input::LeasesRenewed(renewal)),
            ToAgent::Goodbye(absence) => {
                self.coverage.goodbyes += 1;
                let stopping = self.agents[number].proc.as_ref().and_then(|proc| proc.stopping);
                let (is_shutdown, down) = stopping.expect("a master replies only to a goodbye");
                if let Some(absence) = absence {
                    self.agents[number].last_contact = Some(self.now + absence.0);
                }
                return self.terminate_agent(number, is_shutdown, down);
            }
        }
        self.run_agent(number);
    }

    pub(crate) fn master_closed(&mut self, conn: u64) {
        let Some(number) = self.conns.get(&conn).map(|conn| conn.agent) else { return };
        let Some(proc) = &mut self.agents[number].proc else { return };
        match &proc.phase {
            Phase::Connected { conn: own, is_welcomed, .. } if *own == conn => {
                let reason = if *is_welcomed { DisconnectReason::LeaderLost } else { DisconnectReason::Failed };
                self.disconnect(number, conn, reason);
            }
            Phase::Connecting { conn: own, .. } if *own == conn => self.disconnect(number, conn, DisconnectReason::Failed),
            _ => self.close(conn, Direction::ToAgent, false),
        }
        self.run_agent(number);
    }

    /// Sends the statuses that are due, if the agent has a leader.
    pub(super) fn send_statuses(&mut self, number: usize) {
        let now = self.agent_now(number);
        let Some(proc) = &mut self.agents[number].proc else { return };
        if proc.state.send_at().is_none_or(|at| at > now.monotonic) {
            return;
        }
        let statuses = proc.state.take_statuses(now);
        if let Phase::Connected { conn, is_welcomed: true, .. } = proc.phase
            && !statuses.is_empty()
        {
            let terminal = statuses.iter().filter(|status| status.state.is_terminal());
            self.reference.reported_terminal.extend(terminal.clone().map(|status| status.task.clone()));
            for status in terminal {
                let machine = &self.agents[number];
                let up: Vec<_> = machine.systemd.up().filter(|unit| !machine.changed_by_operator.contains(*unit)).collect();
                let verdict = self.reference.steps.a_terminated_instance_has_no_unit(&status.task, &up);
                self.check(verdict);
            }
            self.send(conn, Direction::ToMaster, Item::ToMaster(SessionInput::Statuses(statuses)));
        }
    }
}
