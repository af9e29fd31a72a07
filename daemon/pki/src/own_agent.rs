//! The id of the agent on a master's machine names that master. No other node can claim such an id: it is in the certificate, and the
//! leader gives a node that joins a random UUID of version 4, while these have version 8.
//!
//! In the same way, the id of an agent that replaces an admitted edge says so. The state has no record of an agent before it connects.

use uuid::{Builder, Uuid};

/// Whether the master with this Raft id has created the agent with this id.
pub fn is_agent_of(agent: &str, master: u64) -> bool {
    Uuid::parse_str(agent).is_ok_and(|id| id == with_master(id, master))
}

/// In place of a master's id, which is never zero.
const HEIR_OF_EDGE: u64 = 0;

/// A new id for an agent that replaces an admitted edge.
pub fn new_heir_of_edge() -> Uuid {
    with_master(Uuid::new_v4(), HEIR_OF_EDGE)
}

/// Whether an agent has such an id.
pub fn is_heir_of_edge(agent: &str) -> bool {
    is_agent_of(agent, HEIR_OF_EDGE)
}

/// Replaces the second half of a random id.
pub(crate) fn with_master(id: Uuid, master: u64) -> Uuid {
    Builder::from_custom_bytes(Uuid::from_u64_pair(id.as_u64_pair().0, master).into_bytes()).into_uuid()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_id_that_a_master_has_made_names_it() {
        let joined = Uuid::new_v4();
        let own = with_master(joined, 7).to_string();
        assert!(is_agent_of(&own, 7) && !is_agent_of(&own, 8));
        assert!(!is_agent_of(&joined.to_string(), joined.as_u64_pair().1));
        assert!(
            is_heir_of_edge(&new_heir_of_edge().to_string()) && !is_heir_of_edge(&own) && !is_heir_of_edge(&joined.to_string())
        );
    }
}
