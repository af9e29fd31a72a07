//! The agents that probably have the Nix store paths or the image of a task, because this leader has recently launched another task
//! with the same there, or has passed on an operator's pull. A new leader starts without this information. It is only a
//! preference, so the agents are not queried.

use crate::model::ids::AgentId;
use crate::model::tasks::image::ImageName;
use crate::model::tasks::store_paths::StorePath;
use imbl::OrdMap;
use std::collections::{BTreeSet, VecDeque};

/// Maximum number of images and sets of paths. The one that was recorded longest ago is removed first.
const ENTRIES_MAX: usize = 1000;

/// Maximum number of agents for each, the most recent ones.
const AGENTS_MAX: usize = 100;

/// What a node fetches before it starts a task.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fetched {
    /// Not empty.
    Paths(BTreeSet<StorePath>),
    /// An image.
    Image(ImageName),
}

/// The agents for each recent image and set of store paths. Copies take constant time.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FetchLocations {
    entries: OrdMap<Fetched, Locations>,
    /// Number of calls of `record`.
    records: u64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Locations {
    agents: VecDeque<AgentId>,
    /// Number of the last record of this entry.
    last_record: u64,
}

impl FetchLocations {
    /// The agents that probably have this.
    pub(super) fn agents_with(&self, fetched: &Fetched) -> BTreeSet<AgentId> {
        self.entries.get(fetched).into_iter().flat_map(|entry| entry.agents.iter().cloned()).collect()
    }

    /// Records that `agent` has this, or is about to fetch it.
    pub(super) fn record(&mut self, fetched: Fetched, agent: &AgentId) {
        self.records += 1;
        let entry = self.entries.entry(fetched).or_default();
        entry.last_record = self.records;
        entry.agents.retain(|known| known != agent);
        entry.agents.push_back(agent.clone());
        if entry.agents.len() > AGENTS_MAX {
            entry.agents.pop_front();
        }
        if self.entries.len() > ENTRIES_MAX
            && let Some(oldest) = self.entries.iter().min_by_key(|(_, entry)| entry.last_record).map(|(key, _)| key.clone())
        {
            self.entries.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::apps::app::App;
    use crate::model::ids::AppId;
    use crate::model::tasks::store_paths;
    use crate::model::tasks::task::Program;

    fn paths(number: usize) -> Fetched {
        let path = format!("/nix/store/{}-{number}", "a".repeat(32));
        Fetched::Paths(store_paths::of_app(&App::new(AppId::parse("/web").unwrap(), Program::Shell(path))))
    }

    #[test]
    fn the_oldest_locations_are_removed() {
        let mut locations = FetchLocations::default();
        let mut launch = |number: usize, agent: usize| {
            locations.record(paths(number), &AgentId::new(format!("{agent:03}")));
            locations.clone()
        };
        (0..AGENTS_MAX + 2).for_each(|agent| _ = launch(0, agent));
        let agents = launch(0, 3).agents_with(&paths(0));
        assert_eq!(agents.len(), AGENTS_MAX);
        assert_eq!(agents.first(), Some(&AgentId::new("002")));
        (1..ENTRIES_MAX).for_each(|number| _ = launch(number, 0));
        launch(0, 0);
        let locations = launch(ENTRIES_MAX, 0);
        assert_eq!(locations.entries.len(), ENTRIES_MAX);
        assert!(!locations.agents_with(&paths(0)).is_empty(), "it has just been launched again");
        assert!(locations.agents_with(&paths(1)).is_empty());
    }
}
