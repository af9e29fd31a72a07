//! Orders the tasks of an instance with [`init` or `sidecars`](crate::model::apps::sidecar). Each step is a task of the ledger, with all guarantees of
//! one. This module only decides when it may start and when it must stop, and what the masters learn of it.
//!
//! ```text
//!  all have fetched ─▶ each init succeeds ─▶ each sidecar runs ─▶ the app's program runs
//!                           │ one fails            │ one exits            │ it exits, or is killed
//!                           └──────────────────────┴─▶ KILLING: the program stops, then the steps from the last ─▶ terminal
//! ```
//!
//! The status of the instance records the first failure before anything is stopped, and is terminal only when no step has a process. So
//! whatever waits for the instance, such as the next writer of its volumes, also waits for its steps.

use super::super::ledger::{LedgerTask, Phase};
use super::super::plan::{UnitsPerSlice, plan};
use super::super::status::DerivedStatus;
use super::{StartCandidate, TaskInput, UnitAction};
use crate::model::apps::sidecar::{StepKind, StepOf};
use crate::model::tasks::task::{Reason, TaskState, TaskStatus};

/// The task of an instance, and its steps in the order of their starts.
pub(super) struct Instance<'a> {
    pub(super) main: TaskInput<'a>,
    pub(super) steps: Vec<(&'a StepOf, TaskInput<'a>)>,
}

impl<'a> Instance<'a> {
    pub(super) fn decide(&self, starts: &mut Vec<StartCandidate<'a>>, actions: &mut Vec<UnitAction>) {
        let main = self.main;
        let is_ending = main.task.is_terminal() || main.task.kill_reason().is_some() || is_killing(main.task);
        // The reply to a start must come first: with a recorded exit, a task without a unit counts as gone.
        let failure = self.first_failure().filter(|_| !is_ending && !matches!(main.task.phase, Phase::Starting { .. }));
        if let Some(failure) = failure {
            return self.report(&failure, actions);
        }
        let (mut own_start, mut own) = (Vec::new(), Vec::new());
        main.decide(&mut own_start, &mut own);
        let end = own.iter().position(|action| match action {
            UnitAction::Report { status } => status.state.is_terminal(),
            other => matches!(other, UnitAction::RemoveTask { .. }),
        });
        let has_stopped = end.is_some() || main.task.is_terminal();
        if let Some(end) = end.filter(|_| self.steps.iter().any(|(_, step)| may_have_processes(step)))
            && let UnitAction::Report { status } = own.remove(end)
            && !is_killing(main.task)
        {
            let TaskStatus { reason, message, exit, at, .. } = *status;
            let held = DerivedStatus { exit, at: Some(at), ..DerivedStatus::new(TaskState::Killing, reason, message) };
            actions.extend(main.report(&held, main.unit));
        }
        let is_waiting = main.task.phase == Phase::NotStarted && !is_ending;
        for action in own {
            match action {
                // Only the steps report progress from then on.
                UnitAction::Report { status } if status.state == TaskState::Staging && self.has_begun() => {}
                action => actions.push(self.with_steps(action)),
            }
        }
        if has_stopped {
            return self.stop_steps(actions);
        }
        for (_, step) in self.steps.iter().filter(|(_, step)| step.task.phase != Phase::NotStarted || has_unit(step)) {
            step.decide(starts, actions);
        }
        if is_waiting && self.has_begun() && (self.next().is_some() || !main.task.waits_for_steps()) {
            let verb = |of: &StepOf| if of.kind.must_finish() { "finished" } else { "started" };
            let message = self.next().map(|(of, _)| format!("waiting until {} has {}", of.label(), verb(of)));
            self.report(&DerivedStatus::new(TaskState::Starting, Reason::Normal, message.unwrap_or_default()), actions);
            if !main.task.waits_for_steps() {
                return;
            }
        }
        match own_start.pop() {
            Some(start) if is_waiting => self.advance(start, starts, actions),
            // The call to systemd is repeated.
            start => starts.extend(start),
        }
    }

    /// The first step that the next task still waits for.
    fn next(&self) -> Option<&(&'a StepOf, TaskInput<'a>)> {
        self.steps.iter().find(|(of, step)| !is_ready(of.kind, step.task))
    }

    /// Starts the next task, if the one before it is ready. `own_start`: that of the app's program, which waits for nothing else.
    fn advance(&self, own_start: StartCandidate<'a>, starts: &mut Vec<StartCandidate<'a>>, actions: &mut Vec<UnitAction>) {
        let TaskInput { id, task, input, .. } = self.main;
        let has_begun = self.has_begun();
        if !has_begun && let Err(errors) = plan(id, &task.spec, input.facts, &UnitsPerSlice::new()) {
            return actions.extend(self.main.report_invalid(&errors));
        }
        // All fetch together, and before the first starts: no init runs for an instance whose last image is missing.
        let (mut startable, mut fetching) = (Vec::new(), None);
        for (of, step) in self.steps.iter().filter(|(_, step)| step.task.phase == Phase::NotStarted && !has_unit(step)) {
            let before = startable.len();
            step.decide(&mut startable, actions);
            if startable.len() == before {
                fetching = fetching.or(Some((of, step)));
            }
        }
        if let Some((of, step)) = fetching.filter(|_| !has_begun) {
            if let Some(status) = &step.task.status {
                let message = format!("{}: {}", of.label(), status.message);
                self.report(&DerivedStatus::new(TaskState::Staging, Reason::Normal, message), actions);
            }
            return;
        }
        match self.next() {
            Some((_, next)) => starts.extend(startable.into_iter().find(|start| start.task_input.id == next.id)),
            None => starts.push(own_start),
        }
    }

    /// Stops the last step that may have processes. Those that were not started never will be.
    fn stop_steps(&self, actions: &mut Vec<UnitAction>) {
        let last = self.steps.iter().rposition(|(_, step)| may_have_processes(step));
        for (index, (_, step)) in self.steps.iter().enumerate() {
            if Some(index) == last || !may_have_processes(step) {
                let killed = LedgerTask { kill: Some("its instance stops".to_owned()), ..step.task.clone() };
                // It computes no predecessors, because it starts nothing.
                let predecessors = &Default::default();
                let TaskInput { id, name, unit, has_operation, input, .. } = *step;
                TaskInput { id, task: &killed, name, unit, has_operation, input, predecessors }
                    .decide(&mut Vec::new(), actions);
            } else {
                step.decide(&mut Vec::new(), actions);
            }
        }
    }

    /// The status with which the instance ends because of a step, in the form of an exit that leaves processes (`reported_exit`).
    fn first_failure(&self) -> Option<DerivedStatus> {
        let has_started = self.main.task.phase != Phase::NotStarted;
        self.steps.iter().find_map(|(of, step)| {
            let failed =
                |reason, message: &str| DerivedStatus::new(TaskState::Killing, reason, format!("{}: {message}", of.label()));
            let may_finish = !of.kind.must_run();
            if step.task.phase == Phase::NotStarted && has_started && !may_finish && !has_unit(step) {
                return Some(failed(Reason::UnitMissing, "the node's ledger was lost, and systemd does not have its unit"));
            }
            let status =
                step.task.status.as_ref().filter(|status| status.state.is_terminal() || status.state == TaskState::Killing)?;
            let failure = match status.reason {
                Reason::Normal if may_finish => return None,
                Reason::Normal => failed(Reason::ExitCode, "exited with success, but must keep running"),
                Reason::StoppedOnNode | Reason::KillRequested => failed(Reason::UnitMissing, &status.message),
                reason => failed(reason, &status.message),
            };
            Some(DerivedStatus { exit: status.exit, at: Some(status.at), ..failure })
        })
    }

    /// Whether systemd may have been asked to start a step.
    fn has_begun(&self) -> bool {
        self.steps.iter().any(|(_, step)| step.task.phase != Phase::NotStarted)
    }

    fn report(&self, derived: &DerivedStatus, actions: &mut Vec<UnitAction>) {
        actions.extend(self.main.report(derived, None).map(|action| self.with_steps(action)));
    }

    /// Adds to a status of the instance what only its steps have.
    fn with_steps(&self, mut action: UnitAction) -> UnitAction {
        let UnitAction::Report { status } = &mut action else { return action };
        // An invocation shows the masters that the volumes may have been written. Until the app's program has one, that of a step does.
        if status.invocation.is_none() {
            // Only the last preparation shows that all directories exist.
            let last = self.steps.iter().rfind(|(of, _)| of.kind == StepKind::Volumes);
            let succeeded = last.or(self.steps.first()).filter(|(of, step)| is_ready(of.kind, step.task));
            status.invocation = succeeded.and_then(|(_, step)| step.task.phase.invocation()).map(str::to_owned);
        }
        for (of, own) in self.steps.iter().filter_map(|(of, step)| Some((of, step.task.status.as_ref()?))) {
            own.health.start_notes.iter().for_each(|note| status.health.add_start_note(&format!("{}: {note}", of.label())));
            if own.health.is_stop_forced && status.state.is_terminal() && !status.health.is_stop_forced {
                status.health.is_stop_forced = true;
                status.message = format!("{}; {} did not exit in time and was killed", status.message, of.label());
            }
        }
        action
    }
}

/// Whether the next task may start.
fn is_ready(kind: StepKind, step: &LedgerTask) -> bool {
    match step.status.as_ref().map(|status| status.state) {
        Some(TaskState::Running) => !kind.must_finish(),
        Some(TaskState::Finished) => !kind.must_run(),
        _ => false,
    }
}

fn is_killing(task: &LedgerTask) -> bool {
    task.status.as_ref().is_some_and(|status| status.state == TaskState::Killing)
}

fn has_unit(step: &TaskInput<'_>) -> bool {
    step.unit.is_some_and(|unit| unit.is_loaded && step.is_own(unit))
}

fn may_have_processes(step: &TaskInput<'_>) -> bool {
    match step.task.phase {
        Phase::NotStarted => has_unit(step),
        Phase::Starting { .. } | Phase::Started { .. } => true,
        Phase::Terminated { .. } => has_unit(step) && step.unit.is_some_and(|unit| !unit.has_exited()),
    }
}
