//! Tells the agent which names are in use, and decides whether a response waits for one that the node's copy lacks.

use drover_core::decide::services::{Services, Topic};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// How long a response waits for a topic. musl repeats its query after 2.5 s.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(2);

/// How often the agent is told that a topic is still in use.
const PERIOD: Duration = Duration::from_secs(60);

/// With more topics, the period ends early.
const REMEMBERED_MAX: usize = 10 * Topic::ASKED_MAX;

/// Sends a topic to the agent, and returns whether that has worked.
pub type Ask = Box<dyn Fn(&Topic) -> bool + Send>;

/// Whether the node's copy of the services had everything that a response needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Knowledge {
    /// The copy had everything.
    Complete,
    /// The copy may lack a topic, and an earlier wait for the leader has timed out. So the response is sent without waiting.
    Incomplete,
    /// The copy may lack a topic, and the leader has been asked for it. The response waits for the reply.
    Awaited,
}

pub(super) struct Questions {
    ask: Ask,
    period_start: Instant,
    /// The topics whose use was reported in this period.
    reported: BTreeSet<Topic>,
    /// That of the last response.
    copy: Weak<Services>,
    /// Whether a wait has timed out since a leader last changed the copy.
    has_timed_out: bool,
}

impl Questions {
    pub(super) fn new(ask: Ask) -> Self {
        Self { ask, period_start: Instant::now(), reported: BTreeSet::new(), copy: Weak::new(), has_timed_out: false }
    }

    /// `lookups`: the topics of a response, and whether `services` have something for each.
    pub(super) fn judge(&mut self, lookups: BTreeMap<Topic, bool>, services: &Arc<Services>) -> Knowledge {
        if self.period_start.elapsed() >= PERIOD || self.reported.len() > REMEMBERED_MAX {
            (self.period_start, self.reported) = (Instant::now(), BTreeSet::new());
        }
        if self.copy.as_ptr() != Arc::as_ptr(services) {
            (self.copy, self.has_timed_out) = (Arc::downgrade(services), false);
        }
        let mut knowledge = Knowledge::Complete;
        for (topic, is_found) in lookups {
            if !is_found && !services.covers(&topic) {
                // Each attempt asks again: the agent may have been busy or restarting.
                (self.ask)(&topic);
                knowledge = if self.has_timed_out { Knowledge::Incomplete } else { Knowledge::Awaited };
            // Also with a whole copy, so that the name stays when the cluster grows.
            } else if (is_found || services.is_partial) && !self.reported.contains(&topic) && (self.ask)(&topic) {
                self.reported.insert(topic);
            }
        }
        knowledge
    }

    /// No further response waits until the copy changes. Without a leader, each domain of a search would take [`WAIT_MAX`].
    pub(super) fn time_out(&mut self) {
        self.has_timed_out = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_a_timeout_no_name_waits_until_the_copy_changes() {
        let copy = || Arc::new(Services { is_partial: true, ..Services::default() });
        let lookup = |name| BTreeMap::from([(Topic::app(name), false)]);
        let (mut questions, stale) = (Questions::new(Box::new(|_| true)), copy());
        assert_eq!(questions.judge(lookup("shop.cache"), &stale), Knowledge::Awaited);
        questions.time_out();
        assert_eq!(questions.judge(lookup("cache"), &stale), Knowledge::Incomplete);
        assert_eq!(questions.judge(lookup("shop.cache"), &copy()), Knowledge::Awaited);
    }
}
