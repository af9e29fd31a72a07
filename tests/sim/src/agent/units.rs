//! Executes the effects of a simulated agent: its calls to systemd, and the signals that it receives.

use crate::plan::Ms;
use crate::systemd::{CallId, Output, Scheduled};
use crate::world::{EPOCH, Event, World, note};
use drover_core::model::ids::TaskId;
use drover_core::model::tasks::task::Usage;
use drover_core::model::time::Timestamp;
use drover_core::node::unit::{LedgerTask, UnitChange, read_ledger, unit_name};
use drover_core::node::{CallError, Completion, Effect, FetchOutcome, Input, StartOutcome};

impl World {
    pub(super) fn execute(&mut self, number: usize, effect: Effect) {
        let latency = self.rng.range(1, 4);
        let journal_latency = self.rng.range(5, 60);
        let machine = &mut self.agents[number];
        let (incarnation, boot) = (machine.incarnation, machine.systemd.boot);
        let proc = machine.proc.as_mut().expect("the agent runs");
        machine.calls_made += 1;
        let call = machine.calls_made;
        proc.calls.insert(call, effect.clone());
        match effect {
            Effect::QueryJournal { task, unit, invocation, .. } => {
                let is_unavailable = machine.journal_unavailable_until > self.now;
                let completion =
                    match machine.systemd.observe(&unit).filter(|observed| observed.is_start(invocation.as_deref())) {
                        Some(observed) => Completion::Observed { unit, outcome: Ok(Some(observed)) },
                        None => {
                            self.coverage.journal_queries += 1;
                            let result =
                                (!is_unavailable).then(|| machine.systemd.journal_result(&unit, invocation.as_deref()));
                            Completion::JournalQueried { task, unit, invocation, result }
                        }
                    };
                self.after(journal_latency, Event::Completed { agent: number, incarnation, call, completion });
            }
            Effect::PrepareVolumes { task } => {
                let completion = Completion::VolumesPrepared { task, outcome: FetchOutcome::Present, unkept_paths: None };
                self.after(latency, Event::Completed { agent: number, incarnation, call, completion });
            }
            Effect::JoinNetwork { task } => {
                let completion = Completion::NetworkJoined { task, outcome: FetchOutcome::Present };
                self.after(latency, Event::Completed { agent: number, incarnation, call, completion });
            }
            Effect::Fetch { task, plan } => {
                // Most paths exist already. Before the faults are over, fetching may also fail, or have an unknown result.
                let outcome = match call % 9 {
                    0 if self.now < self.plan.faults_end_at => FetchOutcome::Failed("no cache has them".into()),
                    1 if self.now < self.plan.faults_end_at => FetchOutcome::NotRun,
                    _ => FetchOutcome::Present,
                };
                let duration = if call.is_multiple_of(5) { journal_latency * 100 } else { latency };
                note!(self, "agent {number} fetches the store paths of {task}: {outcome:?} after {duration} ms");
                self.coverage.fetches += 1;
                let completion = Completion::Fetched { paths: plan.paths, outcome };
                self.after(duration, Event::Completed { agent: number, incarnation, call, completion });
            }
            effect => {
                if let Effect::Start { task, reason, .. } = &effect {
                    note!(self, "agent {number} starts {task}: {reason}");
                }
                if let Effect::Stop { unit, reason, .. } = &effect {
                    note!(self, "agent {number} stops {unit}: {reason}");
                }
                self.after(latency, Event::Call { agent: number, boot, incarnation, call, effect });
            }
        }
    }

    pub(crate) fn receive_call(&mut self, number: usize, boot: u64, incarnation: u64, call: CallId, effect: Effect) {
        let random = self.rng.range(0, 999);
        let latency = self.rng.range(1, 4);
        let machine = &mut self.agents[number];
        if !machine.is_powered || machine.systemd.boot != boot {
            return;
        }
        if machine.reloading_until > self.now {
            let until = machine.reloading_until;
            return self.at(until, Event::Call { agent: number, boot, incarnation, call, effect });
        }
        if machine.bus_lost_until > self.now {
            if effect == Effect::Connect {
                // The agent retries until it is connected.
                let retry_delay = self.rng.range(100, 5_000);
                return self.after(retry_delay, Event::Call { agent: number, boot, incarnation, call, effect });
            }
            let completion = failed(effect);
            return self.after(latency, Event::Completed { agent: number, incarnation, call, completion });
        }
        if effect == Effect::Connect {
            if machine.incarnation != incarnation {
                return;
            }
            let proc = machine.proc.as_mut().expect("the process of this incarnation runs");
            proc.is_subscribed = true;
            proc.changes.clear();
            let completion = Completion::Connected {
                manager_started_at: machine.systemd.manager_started_at,
                units: machine.systemd.observe_all(),
            };
            return self.after(latency, Event::Completed { agent: number, incarnation, call, completion });
        }
        // systemd executes the call even if the agent has exited since.
        let output = machine.systemd.call(call, effect, random);
        self.handle_output(number, Some(incarnation), output);
    }

    /// `incarnation`: the agent's process that made the call, if there was one.
    pub(super) fn handle_output(&mut self, number: usize, incarnation: Option<u64>, output: Output) {
        let id = self.agents[number].id();
        if let Some(task) = &output.started {
            self.coverage.starts += 1;
            let recorded = || read_ledger(&self.agents[number].written).ok()?.ledger.tasks.remove(task);
            let verdict = self.reference.unit_started(&id, task, &recorded);
            self.check(verdict);
            let others = self.agents.iter().filter(|machine| machine.enforces_leases(self.now));
            // A unit that an operator has restarted is not a run.
            let runs =
                others.flat_map(|machine| machine.systemd.up().filter(|run| !machine.changed_by_operator.contains(*run)));
            let runs: Vec<_> = runs.collect();
            let of_command = self.reference.before_deploys.an_app_runs_one_at_a_time(task, &runs);
            let verdict = self.reference.runs_do_not_overlap(task, runs.into_iter());
            self.check(verdict.and(of_command));
            let verdict = self.reference.steps.an_instance_starts_in_order(task);
            self.check(verdict);
            // Each unit of an instance may write its data, and has its address.
            let (unit, task) = (task, &self.reference.steps.instance_of(task).clone());
            let machine = &self.agents[number];
            let neighbours = machine.systemd.up().filter(|other| !machine.changed_by_operator.contains(*other));
            let neighbours = neighbours.map(|other| self.reference.steps.instance_of(other));
            let verdict = self.reference.writers.data_has_one_writer(task, neighbours);
            self.check(verdict);
            let machines = self.agents.iter().filter(|machine| machine.is_powered && machine.stands_until <= self.now);
            let all =
                machines.flat_map(|machine| machine.systemd.up().filter(|other| !machine.changed_by_operator.contains(*other)));
            let all: Vec<_> = all.collect();
            let of_rollout = if unit == task { self.reference.rollout_allows_start(task, &all) } else { Ok(()) };
            let all: Vec<TaskId> = all.into_iter().map(|other| self.reference.steps.instance_of(other).clone()).collect();
            let of_address = self.reference.addresses.no_other_has_it(task, &mut all.iter());
            // The step that makes the volumes writes no data.
            let verdict = match unit.as_str().ends_with("._volumes") {
                true => Ok(()),
                false => self.reference.volumes.a_volume_has_one_writer(&id, task, all.iter()),
            };
            self.check(verdict.and(of_address).and(of_rollout));
        }
        if let Some(task) = &output.succeeded {
            self.reference.process_succeeded(task);
        }
        if let Some(task) = &output.stopped {
            self.coverage.stops += 1;
            let machine = &self.agents[number];
            // The agent records each kill in its ledger first. It may have exited since.
            let written = read_ledger(&machine.written).expect("only the last line of a ledger can be incomplete").ledger;
            let is_allowed = machine.changed_by_operator.contains(task)
                || written.tasks.get(task).is_some_and(LedgerTask::is_killed_by_node);
            let verdict = self.reference.unit_stopped(&id, task, is_allowed, &machine.systemd.up().collect::<Vec<_>>());
            self.check(verdict);
        }
        let (machine, now) = (&mut self.agents[number], self.now);
        let boot = machine.systemd.boot;
        let incarnation = incarnation.unwrap_or(machine.incarnation);
        let receives_signals = machine.signals_lost_until <= now;
        let mut must_schedule = false;
        if let Some(proc) = &mut machine.proc
            && proc.is_subscribed
            && receives_signals
        {
            for (unit, change) in output.signals {
                proc.changes.entry(unit).or_default().merge(change);
            }
            must_schedule = !std::mem::replace(&mut proc.is_signal_scheduled, true);
        }
        if must_schedule {
            let (delay, incarnation) = (self.rng.range(1, 5), self.agents[number].incarnation);
            self.after(delay, Event::Signals { agent: number, incarnation });
        }
        for action in output.scheduled {
            self.after(action.after, Event::Unit { agent: number, boot, action });
        }
        for (call, completion) in output.replies {
            // After the signals that systemd sent before the reply.
            let delay = self.rng.range(5, 9);
            self.after(delay, Event::Completed { agent: number, incarnation, call, completion });
        }
    }

    pub(crate) fn run_unit_action(&mut self, number: usize, boot: u64, action: &Scheduled) {
        let machine = &mut self.agents[number];
        if machine.systemd.boot != boot || !machine.is_powered {
            return;
        }
        let time = Timestamp(EPOCH + self.now as i64 + machine.clock_offset);
        let output = machine.systemd.run_action(action, self.now, time);
        self.coverage.executed += u64::from(output.executed);
        self.coverage.left_processes += u64::from(output.left_process);
        self.handle_output(number, None, output);
    }

    /// `output`: what an operator's command did. `None` if there was no running unit.
    pub(crate) fn handle_operator_command(&mut self, number: usize, output: Option<Output>) {
        let Some(output) = output else { return };
        for (unit, _) in &output.signals {
            // A change of one unit affects all of its instance.
            let units = |task: &TaskId| self.reference.steps.units(task).chain([task]).cloned().collect::<Vec<_>>();
            let known = self.agents[number].systemd.up().chain(self.reference.state.tasks.keys());
            let known = known.filter(|task| {
                self.reference.state.tasks.contains_key(*task) || self.reference.steps.instance_of(task) != *task
            });
            let tasks: Vec<TaskId> =
                known.map(units).filter(|all| all.iter().any(|task| unit_name(task) == *unit)).flatten().collect();
            self.agents[number].changed_by_operator.extend(tasks);
        }
        self.handle_output(number, None, output);
    }

    pub(crate) fn receive_signals(&mut self, number: usize, incarnation: u64) {
        let machine = &mut self.agents[number];
        if machine.incarnation != incarnation {
            return;
        }
        let Some(proc) = &mut machine.proc else { return };
        proc.is_signal_scheduled = false;
        if !proc.has_bus {
            return;
        }
        let (units, must_relist) = (std::mem::take(&mut proc.changes), std::mem::take(&mut proc.must_relist));
        if !units.is_empty() || must_relist {
            self.handle_input(number, Input::UnitsChanged { units, must_relist });
        }
        self.run_agent(number);
    }

    pub(crate) fn receive_completion(&mut self, number: usize, incarnation: u64, call: CallId, completion: Completion) {
        let machine = &mut self.agents[number];
        if machine.incarnation != incarnation {
            return;
        }
        let Some(proc) = &mut machine.proc else { return };
        if proc.calls.remove(&call).is_none() {
            return;
        }
        let mut has_changes = false;
        if let Completion::Connected { .. } = &completion {
            proc.has_bus = true;
            has_changes = !proc.changes.is_empty();
        }
        self.handle_input(number, Input::Completed(completion));
        self.run_agent(number);
        if has_changes {
            self.receive_signals(number, incarnation);
        }
    }

    pub(crate) fn reload_systemd(&mut self, number: usize, span: Ms) {
        // A shorter reload must not end a longer one early: calls would overtake those that wait.
        let until = self.agents[number].reloading_until.max(self.now + span);
        let machine = &mut self.agents[number];
        machine.impair(until);
        machine.reloading_until = until;
        let incarnation = machine.incarnation;
        if let Some(proc) = &mut machine.proc
            && proc.is_subscribed
        {
            // systemd signals the removal of every unit.
            for unit in machine.systemd.observe_all() {
                proc.changes.entry(unit.name).or_default().merge(UnitChange::UNKNOWN);
            }
            proc.must_relist = true;
            self.at(until, Event::Signals { agent: number, incarnation });
        }
    }

    /// The agent loses its connection to D-Bus: it receives neither signals nor replies to the calls in progress.
    pub(crate) fn lose_bus(&mut self, number: usize, span: Ms) {
        self.agents[number].bus_lost_until = self.now + span;
        self.agents[number].impair(self.now + span);
        let Some(proc) = &mut self.agents[number].proc else { return };
        proc.is_subscribed = false;
        proc.changes.clear();
        let had_bus = std::mem::replace(&mut proc.has_bus, false);
        let on_bus = |effect: &Effect| {
            !matches!(
                effect,
                Effect::Connect
                    | Effect::QueryJournal { .. }
                    | Effect::Fetch { .. }
                    | Effect::JoinNetwork { .. }
                    | Effect::PrepareVolumes { .. }
            )
        };
        let calls: Vec<CallId> = proc.calls.iter().filter(|(_, effect)| on_bus(effect)).map(|(call, _)| *call).collect();
        let completions: Vec<Completion> = calls.iter().filter_map(|call| proc.calls.remove(call)).map(failed).collect();
        if had_bus {
            self.handle_input(number, Input::BusLost);
        }
        for completion in completions {
            self.handle_input(number, Input::Completed(completion));
        }
        self.run_agent(number);
    }
}

/// The completion of a call that gets no reply.
fn failed(effect: Effect) -> Completion {
    match effect {
        Effect::Start { task, plan, .. } => Completion::Started { task, unit: plan.name, outcome: StartOutcome::Unknown },
        Effect::Stop { unit, .. } | Effect::Unload { unit, .. } => Completion::Stopped { unit, outcome: Err(CallError::Other) },
        Effect::Resize { task, unit, .. } => Completion::Resized { task, unit, outcome: Err(CallError::Other) },
        Effect::QueryUnit { unit } => Completion::Observed { unit, outcome: Err(CallError::Other) },
        Effect::ReadUsage { unit, .. } => Completion::UsageRead { unit, usage: Usage::default() },
        Effect::List => Completion::Listed { units: None },
        Effect::CollectGarbage { tasks, volumes, .. } => Completion::GarbageCollected { tasks, volumes, succeeded: false },
        Effect::Connect
        | Effect::QueryJournal { .. }
        | Effect::Fetch { .. }
        | Effect::JoinNetwork { .. }
        | Effect::PrepareVolumes { .. } => {
            unreachable!("they do not depend on the bus")
        }
        Effect::Pull { .. } | Effect::FetchContents { .. } | Effect::Download { .. } => {
            unreachable!("no simulated task has an image, a secret, a file or a download")
        }
    }
}
