//! Starts, runs and stops the process of a simulated master, and writes its disk.

use super::{Outcome, Phase, Proc, Proposer, decode};
use crate::Mutant;
use crate::client::Response;
use crate::mutated_apply;
use crate::plan::{Ms, Place, millis};
use crate::raft::{Message, Snapshot};
use crate::world::{Direction, Event, World, note};
use drover_core::state::{Applied, Rejection};

impl World {
    pub(crate) fn start_master(&mut self, number: usize, incarnation: u64) {
        let count = self.masters.len();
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
        let proc = Proc::new(number, count, master.supported_version, master.disk.clone(), self.now, &mut self.rng);
        master.proc = Some(Box::new(proc));
        note!(self, "master {number} starts");
        self.run_master(number);
    }

    /// Terminates a master's process, and starts it again after `down`.
    pub(crate) fn terminate_master(&mut self, number: usize, is_power_cut: bool, down: Ms) {
        let choice = self.rng.range(0, 2);
        let master = &mut self.masters[number];
        if let Some(proc) = master.proc.take() {
            // The write in progress may or may not be on disk. No message depends on it yet.
            let syncing = master.syncing.take().map(|(_, persistent)| persistent);
            match choice {
                0 => {}
                1 => master.disk = syncing.unwrap_or_else(|| master.disk.clone()),
                _ => master.disk = proc.raft.persistent,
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
        proc.raft.wake(self.now, &mut self.rng);
        self.run_master(number);
    }

    pub(crate) fn receive_raft(&mut self, from: usize, to: usize, message: Message) {
        let supported_version = self.masters[to].supported_version;
        if let Message::Append { entries, .. } = &message
            && entries.iter().any(|entry| entry.version > supported_version)
            && self.masters[to].proc.is_some()
        {
            // Decoding the entry could succeed and silently drop new fields.
            return self.stop_unsupported(to);
        }
        let Some(proc) = &mut self.masters[to].proc else { return };
        proc.raft.receive(from, message, self.now, &mut self.rng);
        self.run_master(to);
    }

    pub(crate) fn write_synced(&mut self, number: usize, incarnation: u64, write: u64) {
        let master = &mut self.masters[number];
        if master.incarnation != incarnation {
            return;
        }
        let Some((syncing, persistent)) = master.syncing.take() else { return };
        if master.disk_fails_until > self.now {
            note!(self, "master {number} stops: disk error");
            self.coverage.disk_failures += 1;
            return self.terminate_master(number, false, RESTART);
        }
        debug_assert_eq!(syncing, write, "one write at a time");
        let last = persistent.last();
        master.disk = persistent;
        let proc = master.proc.as_mut().expect("the process of this incarnation runs");
        proc.synced = write;
        proc.raft.on_synced(last);
        self.run_master(number);
    }

    pub(crate) fn master_now(&self, number: usize) -> drover_core::time::Now {
        let started_at = self.masters[number].proc.as_ref().map_or(self.now, |proc| proc.started_at);
        self.clock(Place::Master(number), started_at)
    }

    /// Applies all committed entries. Returns whether there were any.
    fn apply(&mut self, number: usize) -> bool {
        let mut any = false;
        loop {
            let supported_version = self.masters[number].supported_version;
            let Some(proc) = &mut self.masters[number].proc else { return any };
            if proc.applied >= proc.raft.commit {
                return any;
            }
            any = true;
            let index = proc.applied + 1;
            let Some(entry) = proc.raft.persistent.entry(index).cloned() else {
                let snapshot = proc.raft.persistent.snapshot().expect("a committed entry is in the log or in the snapshot");
                if snapshot.version > supported_version {
                    self.stop_unsupported(number);
                    return any;
                }
                proc.state = decode(snapshot);
                proc.applied = snapshot.index;
                self.coverage.snapshots_installed += 1;
                let (index, state) = (proc.applied, &proc.state);
                let verdict = self.reference.compare_state(index, state);
                self.check(verdict);
                continue;
            };
            if entry.version.max(proc.state.version_after(&entry.commands).0) > supported_version {
                self.stop_unsupported(number);
                return any;
            }
            let results: Vec<Applied> =
                entry.commands.iter().map(|command| mutated_apply::apply(&mut proc.state, command, self.mutant)).collect();
            proc.applied = index;
            let outcome: Vec<Result<(), Rejection>> = results.iter().map(|applied| applied.result.clone()).collect();
            let verdict = self.reference.applied(index, &entry, results, &proc.state);
            self.check(verdict);
            if self.dies_after_entry(number, index) {
                return any;
            }
            let proposer = self.masters[number].proc.as_mut().and_then(|proc| proc.proposals.remove(&entry.proposal));
            if let Some((_, proposer)) = proposer {
                self.finish_proposal(number, entry.proposal, proposer, Outcome::Applied(index, outcome));
            }
            self.take_snapshot(number);
        }
    }

    /// Stops a master that has received an entry or snapshot of a version that it does not support.
    fn stop_unsupported(&mut self, number: usize) {
        note!(self, "master {number} stops: unsupported version");
        self.coverage.unsupported_versions += 1;
        self.terminate_master(number, false, RESTART);
    }

    fn take_snapshot(&mut self, number: usize) {
        let proc = self.masters[number].proc.as_mut().expect("the master runs");
        let before = proc.raft.persistent.snapshot().map_or(0, |snapshot| snapshot.index);
        if proc.applied >= before + SNAPSHOT_EVERY {
            let bytes = serde_json::to_vec(&proc.state).expect("the state is plain data");
            let (index, term, version) = (proc.applied, proc.raft.term_of(proc.applied), proc.state.version.0);
            proc.raft.store_snapshot(Snapshot { index, term, version, bytes }, KEPT_ENTRIES);
            self.coverage.snapshots += 1;
        }
    }

    /// Runs a master after an event, until nothing changes any more. Then starts the next write to disk.
    pub(crate) fn run_master(&mut self, number: usize) {
        let mut steps = 0;
        loop {
            let mut any = self.apply(number);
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
            steps += 1;
            if steps == STEPS_MAX {
                self.check(Err(("a master does not loop for ever", format!("master {number}: {steps} steps after one event"))));
            }
            if !any || self.failure.is_some() {
                break;
            }
        }
        self.write(number);
        self.schedule_master(number);
    }

    /// Starts the next write to disk, and sends the messages that do not depend on unsynced data.
    pub(super) fn write(&mut self, number: usize) {
        let (sync, until) = self.masters[number].slow_disk;
        let sync = if until > self.now { sync } else { self.rng.range(1, 8) };
        let master = &mut self.masters[number];
        let proc = master.proc.as_mut().expect("the master runs");
        if std::mem::take(&mut proc.raft.is_dirty) {
            proc.writes += 1;
        }
        let writes = proc.writes;
        proc.unsent.extend(proc.raft.take_messages().into_iter().map(|(to, message)| (writes, to, message)));
        let ignores_syncs = self.mutant == Some(Mutant::VotesUnsynced);
        let mut ready = Vec::new();
        while proc.unsent.front().is_some_and(|(needed, _, _)| *needed <= proc.synced || ignores_syncs) {
            ready.extend(proc.unsent.pop_front().map(|(_, to, message)| (to, message)));
        }
        if master.syncing.is_none() && proc.synced < writes {
            master.syncing = Some((writes, proc.raft.persistent.clone()));
            let incarnation = master.incarnation;
            self.after(sync, Event::Synced { master: number, incarnation, number: writes });
        }
        for (to, message) in ready {
            self.send_raft(number, to, message);
        }
    }

    fn schedule_master(&mut self, number: usize) {
        let place = Place::Master(number);
        let proc = self.masters[number].proc.as_ref().expect("the master runs");
        let mut at = proc.raft.wake_at();
        let sessions = proc.sessions.values().filter(|open| !open.is_proposing);
        at = sessions.map(|open| proc.started_at + millis(open.session.next_deadline())).fold(at, Ms::min);
        at = proc.proposals.values().map(|(until, _)| *until).fold(at, Ms::min);
        if let Some((_, until)) = proc.confirming {
            at = at.min(until);
        }
        at = proc.version_raises.iter().map(|raise| raise.until).fold(at, Ms::min);
        if let Phase::Waiting { until, .. } = &proc.phase {
            at = at.min(*until);
        }
        if proc.raft.is_leader() {
            // The master checks its leadership at each heartbeat.
            at = at.min(proc.raft.wake_at());
        }
        let at = at.max(self.now + 1);
        let proc = self.masters[number].proc.as_mut().expect("the master runs");
        if proc.wake_at.is_none_or(|current| current > at) {
            proc.wake_at = Some(at);
            self.at(at, Event::Wake(place));
        }
    }
}

/// Maximum number of steps of a master after one event. More of them are an endless loop.
const STEPS_MAX: u32 = 10_000;

/// Number of entries between two snapshots.
const SNAPSHOT_EVERY: u64 = 80;

/// Number of entries before a snapshot that stay in the log.
const KEPT_ENTRIES: u64 = 20;

/// Time until systemd restarts a master that has failed.
const RESTART: Ms = 2_000;
