//! Waits for the termination of the tasks and runs whose logs a client follows.

use drover_api::drover::Ended;
use drover_consensus::{Consensus, EventSubscriber};
use drover_core::model::event::EventKind;
use drover_core::model::ids::{JobName, RunId, TaskId};
use drover_core::model::jobs::job::{Run, RunState};
use drover_core::state::ClusterState;
use std::time::Duration;
use tokio::time::Instant;

/// After the last task has terminated, the stream stays open until no line has arrived for this long: the status of a task can arrive before its
/// last lines.
const LAST_LINES_TIMEOUT: Duration = Duration::from_millis(1500);

/// A task or run whose logs a client follows.
#[derive(Clone)]
pub(super) enum Followed {
    Task(TaskId),
    Run(RunId),
}

/// Waits until all followed tasks and runs have terminated.
pub(super) struct TerminationWatch {
    consensus: Consensus,
    follower: EventSubscriber,
    running: Vec<Followed>,
    pub(super) terminated: Vec<Ended>,
    /// When the last line arrived, if all have terminated.
    last_line_at: Option<Instant>,
}

impl TerminationWatch {
    /// Without any `running`, waits for ever.
    pub(super) fn new(consensus: &Consensus, running: Vec<Followed>) -> Self {
        let consensus = consensus.clone();
        // Subscribes to events before it reads the state, so that it misses no termination in between.
        let follower = consensus.events().subscribe();
        let mut watch = Self { consensus, follower, running, terminated: Vec::new(), last_line_at: None };
        watch.check_state();
        watch
    }

    fn check_state(&mut self) {
        let consensus = self.consensus.clone();
        consensus.read(|state| self.check(|followed| termination_in_state(state, followed)));
    }

    fn check(&mut self, termination: impl Fn(&Followed) -> Option<Option<Ended>>) {
        if self.running.is_empty() {
            return;
        }
        self.running.retain(|followed| match termination(followed) {
            Some(ended) => {
                self.terminated.extend(ended);
                false
            }
            None => true,
        });
        self.last_line_at = self.running.is_empty().then(Instant::now);
    }

    /// Waits until another task or run may have terminated. Cancel safe.
    pub(super) async fn changed(&mut self) {
        if self.running.is_empty() {
            std::future::pending::<()>().await;
        }
        match self.follower.next().await {
            Ok(entry) => entry.events.iter().for_each(|event| {
                self.check(|followed| termination_in_event(&event.kind, followed).map(Some));
            }),
            // Events are missing, because there were more than the buffer holds.
            Err(_) => {
                self.follower = self.consensus.events().subscribe();
                self.check_state();
            }
        }
    }

    /// Restarts the timeout after a line has arrived.
    pub(super) fn wait_for_more_lines(&mut self) {
        self.last_line_at = self.last_line_at.map(|_| Instant::now());
    }

    /// When the stream closes, unless another line arrives.
    pub(super) fn close_at(&self) -> Option<Instant> {
        self.last_line_at.map(|at| at + LAST_LINES_TIMEOUT)
    }
}

/// `None` if the task or run has not terminated. `Some(None)` if it has, but the state does not have the result any more.
fn termination_in_state(state: &ClusterState, followed: &Followed) -> Option<Option<Ended>> {
    match followed {
        Followed::Task(id) => (!state.tasks.contains_key(id)).then_some(None),
        Followed::Run(id) if state.runs.contains_key(id) => None,
        Followed::Run(id) => {
            let job = id.as_str().rsplit_once('@').and_then(|(job, _)| JobName::parse(job).ok());
            let entry = job.and_then(|job| state.jobs.get(&job));
            let run = entry.and_then(|entry| entry.record.history.iter().find(|run| run.id == *id));
            Some(run.and_then(run_termination))
        }
    }
}

fn termination_in_event(event: &EventKind, followed: &Followed) -> Option<Ended> {
    match (event, followed) {
        (EventKind::TaskChanged(task), Followed::Task(id)) if task.id == *id && task.state.is_terminal() => Some(Ended {
            task: task.id.to_string(),
            state: task.state.into(),
            message: task.termination_message(),
            exit: task.exit.into(),
        }),
        (EventKind::RunChanged(run), Followed::Run(id)) if run.id == *id => run_termination(run),
        _ => None,
    }
}

fn run_termination(run: &Run) -> Option<Ended> {
    let RunState::Done { state, .. } = run.state else { return None };
    let task = TaskId::of_run(&run.job, run.slot.0, run.attempt);
    Some(Ended { task: task.to_string(), state: state.into(), message: run.message.clone(), exit: run.exit.into() })
}
