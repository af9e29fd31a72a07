//! The subscriptions of frameworks at a simulated leader. A real master does the same in `master::frameworks`: it queues calls
//! for the scheduler, drops those of earlier subscriptions, and ends all subscriptions with the leadership.

use super::Subscriptions;
use crate::world::World;
use drover_core::leader::Scheduler;
use drover_core::leader::frameworks::{FrameworkCall, FrameworkEvent};
use drover_core::model::frameworks::framework::Launch;
use drover_core::model::ids::{FrameworkId, Role};
use drover_core::model::tasks::task::Workload;
use drover_core::state::Command;
use std::collections::BTreeSet;

impl Subscriptions {
    /// The stream of a framework.
    pub(crate) fn stream_of(&self, framework: &FrameworkId) -> Option<u64> {
        self.current.get(framework).copied()
    }

    /// Adds a subscription. Returns the stream of the one that it replaces.
    pub(crate) fn add(&mut self, framework: &FrameworkId, suppressed: BTreeSet<Role>, stream: u64) -> Option<u64> {
        self.queue(stream, FrameworkCall::Subscribe { framework: framework.clone(), suppressed });
        self.current.insert(framework.clone(), stream)
    }

    /// Removes a subscription whose stream has ended, unless the framework has subscribed again.
    pub(crate) fn remove(&mut self, framework: &FrameworkId, stream: u64) {
        if self.stream_of(framework) == Some(stream) {
            self.current.remove(framework);
            self.queue(stream, FrameworkCall::Disconnect { framework: framework.clone() });
        }
    }

    /// Queues a call for the next decision.
    pub(crate) fn queue(&mut self, stream: u64, call: FrameworkCall) {
        self.calls.push_back((stream, call));
    }

    pub(super) fn has_calls(&self) -> bool {
        !self.calls.is_empty()
    }

    /// Gives the queued calls to the scheduler. Returns the streams of the subscriptions among them.
    pub(super) fn pass_to(&mut self, scheduler: &mut Scheduler) -> Vec<u64> {
        let (mut subscribed, mut has_launches) = (Vec::new(), false);
        if scheduler.has_framework_calls() {
            return subscribed;
        }
        while let Some((stream, call)) = self.calls.pop_front() {
            // The scheduler may leave calls after a launch to a later decision. Until it has this one, its events are for the
            // earlier subscription.
            if has_launches && matches!(call, FrameworkCall::Subscribe { .. }) {
                self.calls.push_front((stream, call));
                break;
            }
            let is_current = match &call {
                FrameworkCall::Subscribe { framework, .. } => {
                    self.scheduled.insert(framework.clone(), stream);
                    subscribed.push(stream);
                    true
                }
                FrameworkCall::Disconnect { framework } => self.scheduled.remove(framework).is_some(),
                FrameworkCall::Accept { framework, operations, .. } => {
                    has_launches |= !operations.is_empty();
                    self.scheduled.get(framework) == Some(&stream)
                }
                FrameworkCall::Revive { framework, .. }
                | FrameworkCall::Suppress { framework, .. }
                | FrameworkCall::Kill { framework, .. }
                | FrameworkCall::Reconcile { framework, .. } => self.scheduled.get(framework) == Some(&stream),
            };
            if is_current {
                scheduler.add_framework_call(call);
            }
        }
        subscribed
    }
}

impl World {
    /// Sends the events of a decision to their frameworks. Drops those for earlier subscriptions.
    pub(super) fn send_framework_events(&mut self, master: usize, events: Vec<(FrameworkId, FrameworkEvent)>) {
        for (framework, event) in events {
            let Some(proc) = &self.masters[master].proc else { return };
            let subscriptions = &proc.subscriptions;
            let stream = subscriptions.stream_of(&framework);
            if let Some(stream) = stream.filter(|stream| subscriptions.scheduled.get(&framework) == Some(stream)) {
                self.send_framework_event(stream, event);
            }
        }
    }

    /// Ends all subscriptions of a master that has lost its leadership.
    pub(super) fn end_subscriptions(&mut self, master: usize) {
        let Some(proc) = &mut self.masters[master].proc else { return };
        let Subscriptions { current, .. } = std::mem::take(&mut proc.subscriptions);
        current.into_values().for_each(|stream| self.end_stream(stream));
    }
}

/// The launches of frameworks among commands, with their positions.
pub(super) fn framework_launches(commands: &[Command]) -> Vec<(usize, Launch)> {
    let launches =
        commands.iter().enumerate().flat_map(|(index, command)| command.launches().map(move |launch| (index, launch)));
    let of_frameworks = launches.filter(|(_, launch)| matches!(launch.spec.workload, Workload::Framework { .. }));
    of_frameworks.map(|(index, launch)| (index, launch.clone())).collect()
}
