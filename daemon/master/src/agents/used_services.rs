//! Finds out which services the agent of a session uses, and tells its subscription.

use crate::services::ServiceSubscription;
use drover_core::decide::services::{Interest, Topic};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// A node keeps what its tasks have needed for at least this long. Otherwise each run of a short job would fetch all that it may reach.
const KEPT_FOR: Duration = Duration::from_secs(15 * 60);

/// For an agent that lists its services.
#[derive(Debug, Default)]
pub(super) struct UsedServices {
    /// Whether the agent has been told to list them.
    pub(super) is_requested: bool,
    /// Whether its tasks, its subnet or its subscription have changed since [`UsedServices::update`].
    pub(super) is_outdated: bool,
    /// `None` until it has replied.
    asked: Option<BTreeSet<Topic>>,
    /// What it gets without asking, and since when it has not needed that.
    kept: BTreeMap<Topic, Option<Instant>>,
}

impl UsedServices {
    pub(super) fn is_known(&self) -> bool {
        self.asked.is_some()
    }

    pub(super) fn set_asked(&mut self, topics: BTreeSet<Topic>) {
        let allowed = topics.into_iter().filter(|topic| topic.as_str().len() <= Topic::BYTES_MAX).take(Topic::ASKED_MAX);
        (self.asked, self.is_outdated) = (Some(allowed.collect()), true);
    }

    pub(super) fn update(&mut self, subscription: &mut ServiceSubscription, needed: impl FnOnce() -> BTreeSet<Topic>) {
        if let Some(asked) = self.asked.as_ref().filter(|_| std::mem::take(&mut self.is_outdated)).cloned() {
            subscription.set_interest(Interest { asked, needed: self.keep(needed(), Instant::now()) });
        }
    }

    fn keep(&mut self, needed: BTreeSet<Topic>, now: Instant) -> BTreeSet<Topic> {
        self.kept.retain(|_, unused_since| now - *unused_since.get_or_insert(now) < KEPT_FOR);
        self.kept.extend(needed.into_iter().map(|topic| (topic, None)));
        self.kept.keys().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_keeps_what_it_has_needed_until_the_next_run_of_a_job() {
        let (mut used, start, topics) = (UsedServices::default(), Instant::now(), BTreeSet::from([Topic::app("db")]));
        for (periods, is_needed, is_kept) in [(0, true, true), (5, false, true), (5, false, true), (6, false, false)] {
            let needed = topics.iter().filter(|_| is_needed).cloned().collect();
            assert_eq!(used.keep(needed, start + KEPT_FOR * periods) == topics, is_kept, "{periods}");
        }
    }
}
