//! Injects the faults of the plan, and ends them.

use super::{Event, Network, World, note};
use crate::master::Master;
use crate::master::NEWEST;
use crate::plan::{Crash, Fault, Ms, Place};

impl World {
    pub(super) fn inject_fault(&mut self, number: usize) {
        let fault = self.plan.faults[number].1.clone();
        note!(self, "FAULT {fault:?}");
        *self.coverage.faults.entry(fault_name(&fault)).or_default() += 1;
        let until = |span: Ms| self.now + span;
        match fault {
            Fault::BadNetwork { loss, duplication, delay, span } => {
                (self.network.loss, self.network.duplication, self.network.delay) = (loss, duplication, delay);
                self.network.bad_until = until(span);
            }
            Fault::Cut { from, to, span } => self.cut(&[(from, to)], span),
            Fault::Isolate { place, span } => {
                let pairs: Vec<_> =
                    self.places().into_iter().filter(|other| *other != place).flat_map(|o| [(place, o), (o, place)]).collect();
                self.cut(&pairs, span);
            }
            Fault::Partition { masters, agents, span } => {
                let side = |place: &Place| match place {
                    Place::Master(master) => *master < masters,
                    Place::Agent(agent) => *agent < agents,
                };
                let places = self.places();
                let pairs: Vec<_> = places
                    .iter()
                    .flat_map(|a| places.iter().map(move |b| (*a, *b)))
                    .filter(|(a, b)| side(a) != side(b))
                    .collect();
                self.cut(&pairs, span);
            }
            Fault::Disconnect { agent } => self.break_connections(agent),
            Fault::Deposed { span } => {
                if let Some(leader) = self.masters.iter().position(leads) {
                    self.pause_master(leader, span);
                    self.after(span, Event::DisconnectAll);
                }
            }
            Fault::Kill { place: Place::Master(master), down, .. } => self.terminate_master(master, false, down),
            Fault::KillLeader { down } => self.kill_leader(down),
            Fault::KillLeaderAfter { entries, delay, down } => {
                self.fatal_entry = Some((self.reference.index() + entries, delay, down));
            }
            Fault::StopAgent { agent, is_shutdown, down } => self.stop_agent(agent, is_shutdown, down),
            Fault::PowerCut { place: Place::Master(master), down, .. } => self.terminate_master(master, true, down),
            Fault::Kill { place: Place::Agent(agent), crash, down } => self.crash_agent(agent, crash, false, down),
            Fault::PowerCut { place: Place::Agent(agent), crash, down } => self.crash_agent(agent, crash, true, down),
            Fault::Blackout { down } => {
                (0..self.masters.len()).for_each(|master| self.terminate_master(master, true, down));
                (0..self.agents.len()).for_each(|agent| self.crash_agent(agent, Crash::Now, true, down));
            }
            Fault::Pause { place: Place::Master(master), span } => self.pause_master(master, span),
            Fault::Pause { place: Place::Agent(agent), span } => {
                // A shorter pause must not end a longer one early: new events would overtake those that wait.
                self.agents[agent].impair(until(span));
                let paused = &mut self.agents[agent].paused_until;
                *paused = (*paused).max(until(span));
            }
            Fault::DiskFails { place: Place::Master(master), span } => self.masters[master].disk_fails_until = until(span),
            Fault::DiskFails { place: Place::Agent(agent), span } => self.agents[agent].disk_fails_until = until(span),
            Fault::DiskSlow { master, sync, span } => self.masters[master].slow_disk = (sync, until(span)),
            Fault::ClockStep { place: Place::Master(master), by } => self.masters[master].clock_offset += by,
            Fault::ClockStep { place: Place::Agent(agent), by } => self.agents[agent].clock_offset += by,
            Fault::SlowClock { agent, lost, span } => self.stand_still(agent, lost, self.now + span),
            Fault::Reload { agent, span } => self.reload_systemd(agent, span),
            Fault::BusLost { agent, span } => self.lose_bus(agent, span),
            Fault::SignalsLost { agent, span } => self.agents[agent].signals_lost_until = until(span),
            Fault::JournalUnavailable { agent, span } => self.agents[agent].journal_unavailable_until = until(span),
            Fault::StopUnit { agent, nth } => {
                let random = self.rng.range(0, 999);
                let output = self.agents[agent].systemd.operator_stop(nth, random);
                self.handle_operator_command(agent, output);
            }
            Fault::KillUnit { agent, nth } => {
                let output = self.agents[agent].systemd.operator_kill(nth);
                self.handle_operator_command(agent, output);
            }
            Fault::RestartUnit { agent, nth } => {
                let output = self.agents[agent].systemd.operator_restart(nth);
                self.handle_operator_command(agent, output);
            }
            Fault::FreezeUnit { agent, nth, span } => {
                let until = until(span);
                self.agents[agent].impair(until);
                self.agents[agent].systemd.operator_freeze(nth, until);
            }
            Fault::Upgrade { master } => self.replace_master(master, NEWEST, 1000),
            Fault::Downgrade { master } => self.replace_master(master, NEWEST - 1, 1000),
        }
    }

    pub(super) fn kill_leader(&mut self, down: Ms) {
        if let Some(leader) = self.masters.iter().position(leads) {
            self.terminate_master(leader, false, down);
        }
    }

    /// A master has applied the entry at `index`, which the leader does first. Returns whether that has killed it.
    pub(crate) fn dies_after_entry(&mut self, master: usize, index: u64) -> bool {
        let Some((_, delay, down)) = self.fatal_entry.take_if(|(fatal, ..)| *fatal == index) else { return false };
        note!(self, "the leader dies {delay} ms after entry {index}");
        self.coverage.fatal_entries += 1;
        match delay {
            0 => self.terminate_master(master, false, down),
            _ => self.after(delay, Event::KillLeader { down }),
        }
        delay == 0
    }

    fn pause_master(&mut self, master: usize, span: Ms) {
        // The master checks its leadership a little after it continues.
        let check_delay = self.rng.range(0, 300);
        // A shorter pause must not end a longer one early: new events would overtake those that wait.
        let until = self.masters[master].paused_until.max(self.now + span);
        self.masters[master].paused_until = until;
        self.masters[master].check_leadership_at = until + check_delay;
    }

    /// Ends all faults. Terminated processes have their restart in the event queue already.
    pub(crate) fn end_faults(&mut self) {
        (self.network, self.fatal_entry) = (Network::default(), None);
        for master in &mut self.masters {
            (master.clock_offset, master.paused_until, master.disk_fails_until, master.slow_disk) = (0, 0, 0, (0, 0));
        }
        for agent in &mut self.agents {
            (agent.clock_offset, agent.paused_until, agent.disk_fails_until) = (0, 0, 0);
            (agent.signals_lost_until, agent.journal_unavailable_until, agent.pending_crash) = (0, 0, None);
        }
        self.send_stalled();
        // The clocks may have changed: wake all processes, so that they set their timers again.
        for place in self.places() {
            self.at(self.now, Event::Wake(place));
        }
        // Complete an upgrade that has started: a downgraded master cannot run if the cluster version was raised.
        if self.plan.faults.iter().any(|(_, fault)| matches!(fault, Fault::Upgrade { .. })) {
            for number in 0..self.masters.len() {
                if self.masters[number].supported_version < NEWEST {
                    self.replace_master(number, NEWEST, 500);
                }
            }
        }
    }

    fn places(&self) -> Vec<Place> {
        let masters = (0..self.masters.len()).map(Place::Master);
        masters.chain((0..self.agents.len()).map(Place::Agent)).collect()
    }
}

fn leads(master: &Master) -> bool {
    master.proc.as_ref().is_some_and(|proc| proc.leads)
}

fn fault_name(fault: &Fault) -> &'static str {
    match fault {
        Fault::BadNetwork { .. } => "bad network",
        Fault::Cut { .. } => "one-direction network failure",
        Fault::Isolate { .. } => "isolation",
        Fault::Partition { .. } => "partition",
        Fault::Disconnect { .. } => "broken connection",
        Fault::Kill { place: Place::Master(_), .. } | Fault::KillLeader { .. } | Fault::KillLeaderAfter { .. } => {
            "master killed"
        }
        Fault::Kill { .. } => "agent killed",
        Fault::StopAgent { is_shutdown: false, .. } => "agent stopped",
        Fault::StopAgent { is_shutdown: true, .. } => "agent's machine shut down",
        Fault::PowerCut { place: Place::Master(_), .. } => "master's power cut",
        Fault::PowerCut { .. } => "agent's power cut",
        Fault::Blackout { .. } => "blackout",
        Fault::Pause { .. } => "pause",
        Fault::Deposed { .. } => "leader deposed unnoticed",
        Fault::DiskFails { .. } => "disk error",
        Fault::DiskSlow { .. } => "slow disk",
        Fault::ClockStep { .. } => "clock step",
        Fault::SlowClock { .. } => "slow clock",
        Fault::Reload { .. } => "daemon-reload",
        Fault::BusLost { .. } => "bus lost",
        Fault::SignalsLost { .. } => "signals lost",
        Fault::JournalUnavailable { .. } => "journal unavailable",
        Fault::StopUnit { .. } => "unit stopped by an operator",
        Fault::KillUnit { .. } => "unit killed by an operator",
        Fault::RestartUnit { .. } => "unit restarted by an operator",
        Fault::FreezeUnit { .. } => "unit frozen by an operator",
        Fault::Upgrade { .. } => "upgrade",
        Fault::Downgrade { .. } => "downgrade",
    }
}
