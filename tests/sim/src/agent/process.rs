//! Starts, runs and stops the process of a simulated agent.

use super::{Fatal, Phase, Proc};
use crate::Mutant;
use crate::plan::{Crash, Ms, Place, millis};
use crate::reference::terminated_tasks_have_no_process;
use crate::world::{Direction, EPOCH, Event, Item, World, note};
use drover_core::leader::session::SessionInput;
use drover_core::model::tasks::health::{Probe, ProbeResult};
use drover_core::model::time::Millis;
use drover_core::node::unit::{FORMAT, NodeFacts, Record, ledger_text, read_ledger};
use drover_core::node::{AgentState, Input, MasterDetector, ProbeRequest, ProbeSchedule, TICK};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

impl World {
    pub(crate) fn start_agent(&mut self, number: usize, incarnation: u64) {
        let now = self.now;
        let masters: Vec<String> = (0..self.masters.len()).map(|master| format!("m{master}")).collect();
        let machine = &mut self.agents[number];
        if machine.proc.is_some() || machine.incarnation != incarnation {
            return;
        }
        if !machine.is_powered {
            machine.is_powered = true;
            (machine.booted_at, machine.last_contact) = (now, None);
            let manager_started_at = u64::try_from(EPOCH + now as i64 + machine.clock_offset).unwrap_or(0);
            machine.systemd.reboot(manager_started_at);
            machine.leases.clear();
            (machine.reloading_until, machine.bus_lost_until) = (0, 0);
        }
        machine.incarnation += 1;
        let read = read_ledger(&machine.written).expect("only the last line of a ledger can be incomplete");
        machine.written.truncate(read.valid_bytes);
        machine.disk.clone_from(&machine.written);
        machine.lines = read.lines;
        let mut ledger = read.ledger;
        if ledger.agent.is_none() {
            let first = Record::Opened { format: FORMAT, agent: machine.id() };
            ledger.apply(&first);
            if machine.disk_fails_until > now {
                return self.restart_agent(number);
            }
            machine.written.extend(ledger_text(&[first]));
            machine.disk.clone_from(&machine.written);
            machine.lines += 1;
        }
        let facts = NodeFacts { nix_store: Some("/usr/bin/nix-store".into()), ..NodeFacts::example() };
        let (id, boot_id) = (machine.id(), machine.boot_id());
        let verdict = self.reference.ledger_saved(&id, &ledger);
        self.check(verdict);
        let clock_start = self.agents[number].booted_at;
        // The absence that the leader granted to the previous process is over.
        self.agents[number].last_contact = self.agents[number].last_contact.map(|at| at.min(now));
        let last_contact = self.agents[number].last_contact.map(|at| Duration::from_millis(at - clock_start));
        let state = AgentState::new(ledger, facts, boot_id, last_contact, self.clock(Place::Agent(number), clock_start));
        let state = state.with_leases(self.agents[number].leases.clone());
        note!(self, "agent {number} starts");
        self.agents[number].proc = Some(Box::new(Proc {
            state,
            probes: ProbeSchedule::default(),
            detector: MasterDetector::new(masters),
            phase: Phase::Idle,
            clock_start,
            started_at: now,
            tick_at: now,
            calls: BTreeMap::new(),
            is_subscribed: false,
            has_bus: false,
            changes: BTreeMap::new(),
            must_relist: false,
            is_signal_scheduled: false,
            wake_at: None,
            stopping: None,
        }));
        self.coverage.agent_starts += 1;
        self.run_agent(number);
    }

    /// Crashes the agent now or at its next write.
    pub(crate) fn crash_agent(&mut self, number: usize, crash: Crash, is_power_cut: bool, down: Ms) {
        match crash {
            Crash::Now => self.terminate_agent(number, is_power_cut, down),
            _ => self.agents[number].pending_crash = Some((crash, is_power_cut, down)),
        }
    }

    /// Stops the agent as systemd does. If the agent is connected to a leader, it exits when the leader has replied to its
    /// goodbye or the connection is lost.
    pub(crate) fn stop_agent(&mut self, number: usize, is_shutdown: bool, down: Ms) {
        let Some(proc) = &mut self.agents[number].proc else { return };
        match proc.phase {
            Phase::Connected { conn, is_welcomed: true, .. } => {
                if proc.stopping.replace((is_shutdown, down)).is_none() {
                    let absence = (!is_shutdown).then_some(ABSENCE);
                    self.send(conn, Direction::ToMaster, Item::ToMaster(SessionInput::Goodbye(absence)));
                }
            }
            _ => self.terminate_agent(number, is_shutdown, down),
        }
    }

    pub(crate) fn terminate_agent(&mut self, number: usize, is_power_cut: bool, down: Ms) {
        let machine = &mut self.agents[number];
        machine.pending_crash = None;
        if let Some(proc) = machine.proc.take()
            && let Phase::Connecting { conn, .. } | Phase::Connected { conn, .. } = proc.phase
        {
            self.close(conn, Direction::ToAgent, !is_power_cut);
        }
        let machine = &mut self.agents[number];
        if is_power_cut {
            machine.is_powered = false;
            machine.written.clone_from(&machine.disk);
        }
        machine.incarnation += 1;
        let incarnation = machine.incarnation;
        note!(self, "agent {number} stops{}", if is_power_cut { " with its machine" } else { "" });
        self.after(down, Event::Start { place: Place::Agent(number), incarnation });
    }

    fn restart_agent(&mut self, number: usize) {
        self.terminate_agent(number, false, RESTART);
    }

    pub(crate) fn wake_agent(&mut self, number: usize) {
        let now = self.agent_now(number);
        let Some(proc) = &mut self.agents[number].proc else { return };
        if proc.wake_at.is_none_or(|at| at <= self.now) {
            proc.wake_at = None;
        }
        if proc.tick_at <= self.now {
            proc.tick_at = self.now + millis(TICK);
            self.handle_input(number, Input::Tick);
        }
        self.run_probes(number);
        let Some(proc) = &mut self.agents[number].proc else { return };
        proc.state.reconcile_if_due(now);
        self.run_agent(number);
    }

    /// Runs the health checks that are due. They take no time.
    fn run_probes(&mut self, number: usize) {
        let now = self.agent_now(number);
        let faults_are_over = self.now >= self.plan.faults_end_at;
        let Some(proc) = &mut self.agents[number].proc else { return };
        for ProbeRequest { task, check, probe, .. } in proc.probes.take_due(now) {
            let Probe::Command(line) = probe else { unreachable!("simulated apps have no other checks") };
            let passes = faults_are_over
                || match line.split_once(' ') {
                    Some((_, fails_from)) => fails_from.parse::<Ms>().is_ok_and(|at| self.now < at),
                    None => line == "right" || self.rng.chance(500),
                };
            self.coverage.probes += 1;
            proc.probes.record(&task, check, ProbeResult::Exited(i32::from(!passes)), now);
        }
        for (task, health) in proc.probes.take_changes(now) {
            self.handle_input(number, Input::Health { task, health: Box::new(health) });
        }
    }

    pub(super) fn agent_now(&self, number: usize) -> drover_core::model::time::Now {
        let clock_start = self.agents[number].proc.as_ref().map_or(self.now, |proc| proc.clock_start);
        self.clock(Place::Agent(number), clock_start)
    }

    pub(super) fn handle_input(&mut self, number: usize, input: Input) {
        let now = self.agent_now(number);
        let Some(proc) = &mut self.agents[number].proc else { return };
        let input = match input {
            Input::Assigned(mut assignment) if self.mutant == Some(Mutant::TakesOldAssignments) => {
                let current = proc.state.ledger().generation;
                assignment.generation = if assignment.generation > current { assignment.generation } else { current + 1 };
                Input::Assigned(assignment)
            }
            Input::Assigned(mut assignment) if self.mutant == Some(Mutant::IgnoresLeases) => {
                assignment.tasks.iter_mut().for_each(|task| Arc::make_mut(&mut task.spec).lease = None);
                Input::Assigned(assignment)
            }
            input => input,
        };
        if let Err(ignored) = proc.state.handle(input, now) {
            self.coverage.stale_assignments += 1;
            note!(self, "agent {number}: {ignored}");
        }
        let machine = &mut self.agents[number];
        if let Some(proc) = machine.proc.as_ref().filter(|proc| proc.state.has_leader()) {
            machine.last_contact = Some(self.now.min(proc.clock_start + millis(machine.leader_until)));
        }
    }

    /// Runs an agent after an event: session, ledger, effects and statuses.
    pub(super) fn run_agent(&mut self, number: usize) {
        self.run_session(number);
        if self.persist(number).is_err() {
            return;
        }
        self.send_statuses(number);
        self.schedule_agent(number);
    }

    fn persist(&mut self, number: usize) -> Result<(), ()> {
        let Some(mut proc) = self.agents[number].proc.take() else { return Err(()) };
        let (now, mutant) = (self.now, self.mutant);
        let machine = &mut self.agents[number];
        let pending_crash = machine.pending_crash;
        let mut saved = None;
        let mut has_written = false;
        let result = proc.state.persist(|records, ledger| {
            has_written = true;
            if mutant == Some(Mutant::ActsFirst) && matches!(pending_crash, Some((Crash::AfterWrite(_), ..))) {
                // This mutant crashes after the effects and before the write.
            } else {
                machine.write(records, ledger, pending_crash.map(|(crash, ..)| crash), now, mutant)?;
            }
            saved = Some(ledger.clone());
            Ok::<_, Fatal>(())
        });
        self.agents[number].proc = Some(proc);
        let effects = match result {
            Ok(effects) => effects,
            Err(Fatal::DiskFailed) => {
                note!(self, "agent {number} stops: disk error");
                self.coverage.disk_failures += 1;
                self.restart_agent(number);
                return Err(());
            }
            Err(Fatal::Crash) => {
                let (_, is_power_cut, down) = pending_crash.expect("a crash was pending_crash");
                self.coverage.crashes_during_writes += 1;
                self.terminate_agent(number, is_power_cut, down);
                return Err(());
            }
        };
        if let Some(ledger) = saved {
            let machine = &self.agents[number];
            let verdict = self.reference.ledger_saved(&machine.id(), &ledger);
            let verdict = verdict.and_then(|()| terminated_tasks_have_no_process(&ledger, &machine.systemd));
            self.check(verdict);
        }
        self.tend_leases(number);
        let crash_after = match pending_crash {
            Some((Crash::AfterWrite(count), is_power_cut, down)) if has_written => Some((count, is_power_cut, down)),
            _ => None,
        };
        for (at, effect) in effects.into_iter().enumerate() {
            if crash_after.is_some_and(|(count, ..)| at >= count) {
                break;
            }
            self.execute(number, effect);
        }
        if let Some((_, is_power_cut, down)) = crash_after {
            self.coverage.crashes_during_writes += 1;
            self.terminate_agent(number, is_power_cut, down);
            return Err(());
        }
        Ok(())
    }

    fn schedule_agent(&mut self, number: usize) {
        let now = self.agent_now(number);
        let Some(proc) = &mut self.agents[number].proc else { return };
        proc.probes.update(proc.state.ledger(), now);
        let clock_start = proc.clock_start;
        let mut at = proc.tick_at;
        for deadline in [proc.state.reconcile_at(), proc.state.send_at(), proc.probes.next_at()].into_iter().flatten() {
            at = at.min(clock_start + millis(deadline));
        }
        at = match &proc.phase {
            Phase::Idle => self.now,
            Phase::Waiting(until) | Phase::Connecting { until, .. } => at.min(*until),
            Phase::Connected { keepalive, .. } => at.min(clock_start + millis(keepalive.next_deadline())),
        };
        let at = at.max(self.now + 1);
        let proc = self.agents[number].proc.as_mut().expect("the agent runs");
        if proc.wake_at.is_none_or(|current| current > at) {
            proc.wake_at = Some(at);
            self.at(at, Event::Wake(Place::Agent(number)));
        }
    }
}

/// Time until systemd restarts an agent that has failed.
const RESTART: Ms = 1_000;

/// How long the tasks of a stopped agent count as running.
const ABSENCE: Millis = Millis::from_secs(20);
