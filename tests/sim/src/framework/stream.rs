//! The streams of subscriptions. What is sent on a stream arrives in order, until the stream breaks. Each end notices that at
//! another time, perhaps only because nothing arrives any more.

use super::{Item, Step, Stream};
use crate::Mutant;
use crate::master::{Outcome, Proposer};
use crate::plan::Ms;
use crate::world::{Event, World};
use drover_core::leader::frameworks::FrameworkEvent;
use drover_core::model::ids::FrameworkTaskId;
use drover_core::state::Command;

/// Maximum time until an end of a broken stream notices it. Real clients need up to 75 s (Mesos).
const NOTICED_WITHIN: Ms = 30_000;

impl World {
    fn is_connected(&self, stream: &Stream) -> bool {
        let runs = |(number, incarnation): (usize, u64)| {
            let master = &self.masters[number];
            master.proc.is_some() && master.incarnation == incarnation
        };
        !stream.is_over
            && runs(stream.leader)
            && runs(stream.contacted)
            && self.is_reachable(stream.contacted.0, stream.leader.0)
    }

    /// The leader sends an event of its scheduler. It waits until the subscription is committed.
    pub(crate) fn send_framework_event(&mut self, number: u64, event: FrameworkEvent) {
        match event {
            FrameworkEvent::Removed => self.end_stream(number),
            // A master reads these states when it sends them.
            FrameworkEvent::Reconcile(tasks) => {
                let Some(stream) = self.frameworks.streams.get(&number) else { return };
                let Some(proc) = &self.masters[stream.leader.0].proc else { return };
                let is_unknown = |task: &FrameworkTaskId| proc.state.status_updates_of_task(&stream.id, task).next().is_none();
                let tasks = tasks.iter().filter_map(|task| FrameworkTaskId::parse(&task.name).ok());
                let unknown: Vec<FrameworkTaskId> = tasks.filter(is_unknown).collect();
                self.reference.frameworks.tasks_are_unknown(&stream.id, unknown);
            }
            FrameworkEvent::Update(task, updates) => {
                if self.mutant == Some(Mutant::AcknowledgesUnread)
                    && let (Some(stream), Some(first)) = (self.frameworks.streams.get(&number), updates.unacknowledged.first())
                {
                    let (master, at) = (stream.leader.0, self.true_time());
                    let acknowledge = Command::AcknowledgeUpdate { task: task.clone(), number: first.number, at };
                    self.propose(master, vec![acknowledge], Proposer::Nobody);
                }
                self.send_to_framework(number, Item::Event(FrameworkEvent::Update(task, updates)));
            }
            event => self.send_to_framework(number, Item::Event(event)),
        }
    }

    fn send_to_framework(&mut self, number: u64, item: Item) {
        let Some(stream) = self.frameworks.streams.get_mut(&number) else { return };
        if !stream.is_committed {
            return stream.unsent.push(item);
        }
        let stream = &self.frameworks.streams[&number];
        if !self.is_connected(stream) {
            return self.break_stream(number);
        }
        let delay = self.delay();
        let stream = self.frameworks.streams.get_mut(&number).expect("the stream exists");
        stream.last_at = stream.last_at.max(self.now + delay);
        let at = stream.last_at;
        self.at(at, Event::Framework(Step::Receive { stream: number, item }));
    }

    /// Proposes the registration of a framework. Called when the scheduler has got its subscription.
    pub(crate) fn commit_subscription(&mut self, master: usize, number: u64) {
        let at = self.master_now(master).time;
        let stream = &self.frameworks.streams[&number];
        let command = Command::SubscribeFramework { id: stream.id.clone(), info: Box::new(stream.info.clone()), at };
        self.propose(master, vec![command], Proposer::Subscription(number));
    }

    /// `outcome`: that of the registration.
    pub(crate) fn finish_subscription(&mut self, master: usize, number: u64, outcome: &Outcome) {
        let is_applied = matches!(outcome, Outcome::Applied(_, results) if results.iter().all(Result::is_ok));
        if !is_applied {
            return self.end_stream(number);
        }
        // A former leader may not have noticed yet that another one leads.
        let is_only_leader = self.leader().is_some() && self.masters[master].proc.as_ref().is_some_and(|proc| proc.leads);
        let stream = self.frameworks.streams.get_mut(&number).expect("the stream exists");
        stream.is_committed = true;
        let (id, unsent) = (stream.id.clone(), std::mem::take(&mut stream.unsent));
        if is_only_leader && self.is_connected(&self.frameworks.streams[&number]) && self.has_right_clocks() {
            self.reference.frameworks.connected(&id);
        }
        self.send_to_framework(number, Item::Subscribed(id));
        unsent.into_iter().for_each(|item| self.send_to_framework(number, item));
    }

    /// The leader ends a stream.
    pub(crate) fn end_stream(&mut self, number: u64) {
        let Some(stream) = self.frameworks.streams.get(&number) else { return };
        if !self.is_connected(stream) {
            return self.break_stream(number);
        }
        let at = stream.last_at.max(self.now + 1);
        self.mark_over(number);
        self.at(at, Event::Framework(Step::StreamEnded(number)));
        self.at(self.now, Event::Framework(Step::FrameworkLeft(number)));
    }

    /// Nothing gets through a stream any more.
    pub(super) fn break_stream(&mut self, number: u64) {
        if self.frameworks.streams.get(&number).is_none_or(|stream| stream.is_over) {
            return;
        }
        self.mark_over(number);
        for step in [Step::StreamEnded(number), Step::FrameworkLeft(number)] {
            let longest = if self.rng.chance(700) { 500 } else { NOTICED_WITHIN };
            let delay = self.rng.range(5, longest);
            self.after(delay, Event::Framework(step));
        }
    }

    /// Breaks the streams that a master has sent or forwarded.
    pub(crate) fn break_streams_of(&mut self, master: usize) {
        let streams = self.frameworks.streams.iter();
        let is_affected = |stream: &Stream| !stream.is_over && (stream.leader.0 == master || stream.contacted.0 == master);
        let affected: Vec<u64> = streams.filter(|(_, stream)| is_affected(stream)).map(|(number, _)| *number).collect();
        affected.into_iter().for_each(|number| self.break_stream(number));
    }

    fn mark_over(&mut self, number: u64) {
        let at = self.true_time();
        let stream = self.frameworks.streams.get_mut(&number).expect("the stream exists");
        stream.is_over = true;
        self.reference.frameworks.disconnected(&stream.id, at);
    }

    /// The leader notices that nobody reads a stream.
    pub(super) fn notice_framework_left(&mut self, number: u64) {
        let stream = &self.frameworks.streams[&number];
        let (master, incarnation) = stream.leader;
        if self.masters[master].incarnation != incarnation || self.mutant == Some(Mutant::KeepsSubscriptions) {
            return;
        }
        let Some(proc) = &mut self.masters[master].proc else { return };
        proc.subscriptions.remove(&stream.id, number);
        self.run_master(master);
    }
}
