//! Tells the agent which names are in use, and decides whether a response waits for one that the node's copy lacks.

use drover_core::decide::services::{Services, Topic};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// How long responses wait for a topic. musl repeats its query after 2.5 s.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(2);

/// How often the agent is told that a topic is still in use, and how often responses wait for one that does not arrive.
const PERIOD: Duration = Duration::from_secs(60);

/// With more topics, the period ends early.
const REMEMBERED_MAX: usize = 10 * Topic::ASKED_MAX;

/// Sends a topic to the agent, and returns whether that has worked.
pub type Ask = Box<dyn Fn(&Topic) -> bool + Send>;

/// What a response is worth, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Knowledge {
    Complete,
    /// The node may lack something for it, and no leader has replied.
    Incomplete,
    /// A better one is expected.
    Awaited,
}

pub(super) struct Questions {
    ask: Ask,
    period_start: Instant,
    /// The topics whose use was reported in this period.
    reported: BTreeSet<Topic>,
    /// Since when each is missing.
    missing: BTreeMap<Topic, Instant>,
}

impl Questions {
    pub(super) fn new(ask: Ask) -> Self {
        Self { ask, period_start: Instant::now(), reported: BTreeSet::new(), missing: BTreeMap::new() }
    }

    /// `lookups`: the topics of a response, and whether `services` have something for each.
    pub(super) fn ask(&mut self, lookups: BTreeMap<Topic, bool>, services: &Services) -> Knowledge {
        if self.period_start.elapsed() >= PERIOD || self.reported.len() + self.missing.len() > REMEMBERED_MAX {
            (self.period_start, self.reported, self.missing) = (Instant::now(), BTreeSet::new(), BTreeMap::new());
        }
        let mut knowledge = Knowledge::Complete;
        for (topic, is_found) in lookups {
            if !is_found && !services.covers(&topic) {
                // Each attempt asks again: the agent may have been busy or restarting.
                (self.ask)(&topic);
                let is_awaited = self.missing.entry(topic).or_insert_with(Instant::now).elapsed() < WAIT_MAX;
                knowledge = knowledge.max(if is_awaited { Knowledge::Awaited } else { Knowledge::Incomplete });
                continue;
            }
            self.missing.remove(&topic);
            // Also with a whole copy, so that the name stays when the cluster grows.
            if (is_found || services.is_partial) && !self.reported.contains(&topic) && (self.ask)(&topic) {
                self.reported.insert(topic);
            }
        }
        knowledge
    }
}
