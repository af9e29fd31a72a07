//! Starts, runs and stops the process of a simulated master, and writes its disk.

use super::{Outcome, Phase, Proc, Proposer, Write, decode};
use crate::Mutant;
use crate::client::Response;
use crate::mutated_apply;
use crate::plan::{Ms, Place, millis};
use crate::raft::{Entry, Message, Snapshot, Step};
use crate::world::{Direction, Event, World, note};
use drover_core::state::{Applied, Rejection};

impl World {
    pub(crate) fn start_master(&mut self, number: usize, incarnation: u64) {
        let master = &mut self.masters[number];
        if master.proc.is_some() || master.incarnation != incarnation {
            return;
        }
        master.is_powered = true;
        if master.disk_fails_until > self.now {
            return self.after(RESTART, Event::Start { place: Place::Master(number), incarnation });
        }
        if master.disk.snapshot().is_some_and(|snapshot| snapshot.version > master.supported_version) {
            return;
        }
        master.incarnation += 1;
        let proc = Proc::new(master, self.now, self.rng.range(0, u64::MAX - 1));
        master.proc = Some(Box::new(proc));
        note!(self, "master {number} starts");
        self.run_master(number);
    }

    /// Terminates a master's process, and starts it again after `down`.
    pub(crate) fn terminate_master(&mut self, number: usize, is_power_cut: bool, down: Ms) {
        let choice = self.rng.range(0, 2);
        let master = &mut self.masters[number];
        if let Some(proc) = master.proc.take() {
            // The write in progress may or may not be on disk. openraft does not count on it yet.
            let syncing = master.syncing.take().map(|write| write.persistent);
            match choice {
                0 => {}
                1 => master.disk = syncing.unwrap_or_else(|| master.disk.clone()),
                _ => master.disk = proc.raft.persistent(),
            }
            for id in proc.sessions.into_keys() {
                self.close(id, Direction::ToMaster, !is_power_cut);
            }
            let clients = proc.proposals.into_values().filter_map(|(_, proposer)| match proposer {
                Proposer::Client(client) => Some(client),
                Proposer::Leader | Proposer::Session(_) | Proposer::Subscription(_) | Proposer::Nobody => None,
            });
            for client in clients.chain(proc.version_raises.into_iter().map(|raise| raise.client)) {
                self.receive_response(client, Response::Unavailable);
            }
        }
        self.break_streams_of(number);
        let master = &mut self.masters[number];
        // Events for the terminated process are ignored from now on.
        master.incarnation += 1;
        master.is_powered &= !is_power_cut;
        let incarnation = master.incarnation;
        self.after(down, Event::Start { place: Place::Master(number), incarnation });
    }

    pub(crate) fn wake_master(&mut self, number: usize) {
        let Some(proc) = &mut self.masters[number].proc else { return };
        if proc.wake_at.is_none_or(|at| at <= self.now) {
            proc.wake_at = None;
        }
        self.run_master(number);
    }

    pub(crate) fn receive_raft(&mut self, from: usize, to: usize, message: Message) {
        if message.version() > self.masters[to].supported_version && self.masters[to].proc.is_some() {
            // Decoding the entry could succeed and silently drop new fields.
            return self.stop_unsupported(to);
        }
        let Some(proc) = &mut self.masters[to].proc else { return };
        proc.raft.receive(from, message);
        self.run_master(to);
    }

    pub(crate) fn write_synced(&mut self, number: usize, incarnation: u64) {
        let master = &mut self.masters[number];
        if master.incarnation != incarnation {
            return;
        }
        let Some(write) = master.syncing.take() else { return };
        if master.disk_fails_until > self.now {
            note!(self, "master {number} stops: disk error");
            self.coverage.disk_failures += 1;
            return self.terminate_master(number, false, RESTART);
        }
        master.disk = write.persistent;
        write.on_synced.into_iter().for_each(|on_synced| on_synced());
        self.run_master(number);
    }

    pub(crate) fn master_now(&self, number: usize) -> drover_core::model::time::Now {
        let started_at = self.masters[number].proc.as_ref().map_or(self.now, |proc| proc.started_at);
        self.clock(Place::Master(number), started_at)
    }

    /// Runs consensus, and does what it asks for. Returns whether there was anything.
    fn run_consensus(&mut self, number: usize) -> bool {
        let mut any = false;
        while let Some(proc) = &mut self.masters[number].proc
            && let Some(step) = proc.raft.next_step(self.now)
        {
            any = true;
            match step {
                Step::Apply(index, entry) => self.apply(number, index, &entry),
                Step::Install(snapshot) => {
                    (proc.state, proc.applied) = (decode(&snapshot), snapshot.index);
                    self.coverage.snapshots_installed += 1;
                    let verdict = self.reference.compare_state(snapshot.index, &proc.state);
                    self.check(verdict);
                }
                Step::TakeSnapshot(builder) => {
                    let bytes = drover_core::model::json::to_vec(&proc.state);
                    builder.send(Snapshot { index: proc.applied, version: proc.state.version.0, bytes }).ok();
                    self.coverage.snapshots += 1;
                }
                Step::Refused(proposal) => self.answer_proposal(number, proposal, Outcome::NotLeader),
            }
        }
        any
    }

    fn apply(&mut self, number: usize, index: u64, entry: &Entry) {
        let master = &mut self.masters[number];
        let proc = master.proc.as_mut().expect("the master runs");
        if entry.version.max(proc.state.version_after(&entry.commands).0) > master.supported_version {
            return self.stop_unsupported(number);
        }
        let results: Vec<Applied> =
            entry.commands.iter().map(|command| mutated_apply::apply(&mut proc.state, command, self.mutant)).collect();
        proc.applied = index;
        let outcome: Vec<Result<(), Rejection>> = results.iter().map(|applied| applied.result.clone()).collect();
        let verdict = self.reference.applied(index, entry, results, &proc.state);
        self.check(verdict);
        if !self.dies_after_entry(number, index) {
            self.answer_proposal(number, entry.proposal, Outcome::Applied(index, outcome));
        }
    }

    /// Passes on the outcome of a proposal, if its proposer waits at this master.
    fn answer_proposal(&mut self, number: usize, proposal: u64, outcome: Outcome) {
        if let Some((_, proposer)) = self.masters[number].proc.as_mut().and_then(|proc| proc.proposals.remove(&proposal)) {
            self.finish_proposal(number, proposal, proposer, outcome);
        }
    }

    /// Stops a master that has received an entry or snapshot of a version that it does not support.
    fn stop_unsupported(&mut self, number: usize) {
        note!(self, "master {number} stops: unsupported version");
        self.coverage.unsupported_versions += 1;
        self.terminate_master(number, false, RESTART);
    }

    /// Runs a master after an event, until nothing changes any more. Then starts the next write to disk, and sends its messages.
    pub(crate) fn run_master(&mut self, number: usize) {
        let mut steps = 0;
        loop {
            let mut any = self.run_consensus(number);
            if self.masters[number].proc.is_none() {
                return;
            }
            any |= self.check_leadership(number);
            any |= self.time_out_proposals(number);
            any |= self.finish_reads(number);
            any |= self.finish_version_raise(number);
            if self.masters[number].proc.is_none() {
                return;
            }
            let proc = self.masters[number].proc.as_ref().expect("the master runs");
            let ids: Vec<u64> = proc.sessions.keys().copied().collect();
            for id in ids {
                while self.handle_message(number, id) {
                    any = true;
                }
                self.update_session(number, id);
            }
            any |= self.decide(number);
            self.send_notices(number);
            self.run_work(number);
            any |= self.masters[number].proc.as_ref().is_some_and(|proc| proc.raft.is_busy());
            steps += 1;
            if steps == STEPS_MAX {
                self.check(Err(("a master does not loop for ever", format!("master {number}: {steps} steps after one event"))));
            }
            if !any || self.failure.is_some() {
                break;
            }
        }
        self.write(number);
        for (to, message) in self.masters[number].proc.as_ref().expect("the master runs").raft.take_messages() {
            self.send_raft(number, to, message);
        }
        self.schedule_master(number);
    }

    /// Starts the next write to disk.
    fn write(&mut self, number: usize) {
        let master = &mut self.masters[number];
        let raft = &master.proc.as_ref().expect("the master runs").raft;
        let mut on_synced = if master.syncing.is_none() { raft.take_unsynced() } else { Vec::new() };
        if on_synced.is_empty() {
            return;
        }
        if self.mutant == Some(Mutant::VotesUnsynced) {
            on_synced.drain(..).for_each(|on_synced| on_synced());
        }
        master.syncing = Some(Write { persistent: raft.persistent(), on_synced });
        let ((sync, until), incarnation) = (master.slow_disk, master.incarnation);
        let sync = if until > self.now { sync } else { self.rng.range(1, 8) };
        self.after(sync, Event::Synced { master: number, incarnation });
    }

    fn schedule_master(&mut self, number: usize) {
        let place = Place::Master(number);
        let proc = self.masters[number].proc.as_ref().expect("the master runs");
        let mut at = proc.raft.wake_at().unwrap_or(Ms::MAX);
        let sessions = proc.sessions.values().filter(|open| !open.is_proposing);
        at = sessions.map(|open| proc.started_at + millis(open.session.next_deadline())).fold(at, Ms::min);
        at = proc.proposals.values().map(|(until, _)| *until).fold(at, Ms::min);
        if let Some((_, until)) = &proc.confirming {
            at = at.min(*until);
        }
        at = proc.version_raises.iter().map(|raise| raise.until).fold(at, Ms::min);
        if let Phase::Waiting { until, .. } = &proc.phase {
            at = at.min(*until);
        }
        let at = if proc.raft.is_busy() { self.now } else { at }.max(self.now + 1);
        let proc = self.masters[number].proc.as_mut().expect("the master runs");
        if proc.wake_at.is_none_or(|current| current > at) {
            proc.wake_at = Some(at);
            self.at(at, Event::Wake(place));
        }
    }
}

/// Maximum number of steps of a master after one event. More of them are an endless loop.
const STEPS_MAX: u32 = 10_000;

/// Time until systemd restarts a master that has failed.
const RESTART: Ms = 2_000;
