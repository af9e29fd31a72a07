//! Tests for cordoned agents.

use crate::model::cluster::agent::{Cordon, Drain, test_agent};
use crate::model::event::EventKind;
use crate::model::ids::AgentId;
use crate::model::time::Timestamp;
use crate::state::{ClusterState, Command, Rejection};

#[test]
fn an_agent_is_cordoned_until_it_is_resumed() {
    let admit = |at| Command::AdmitAgent { info: Box::new(test_agent("a")), at: Timestamp(at) };
    let cordon = |at, deadline: Option<i64>| {
        let drain = deadline.map(|deadline| Drain { since: Timestamp(at), deadline: Timestamp(deadline) });
        let cordon = Some(Box::new(Cordon { since: Timestamp(at), drain }));
        Command::CordonAgent { agent: AgentId::new("a"), cordon, at: Timestamp(at) }
    };
    let resume = |at| Command::CordonAgent { agent: AgentId::new("a"), cordon: None, at: Timestamp(at) };
    let lose = |at| Command::MarkAgentUnreachable { agent: AgentId::new("a"), at: Timestamp(at) };

    let mut state = ClusterState::at_newest_version();
    assert_eq!(state.apply(&cordon(0, None)).result, Err(Rejection::NotFound("agent a".into())));
    // Each command with the time of the cordon afterwards, that of the drain with its deadline, and whether that is an event.
    for (command, expect, is_event) in [
        (admit(1), None, false),
        (resume(2), None, false),
        (cordon(3, None), Some((3, None)), true),
        (cordon(4, None), Some((3, None)), false),
        (cordon(5, Some(70)), Some((3, Some((5, 70)))), true),
        (cordon(6, Some(80)), Some((3, Some((5, 80)))), true),
        (lose(7), Some((3, Some((5, 80)))), false),
        (admit(8), Some((3, Some((5, 80)))), false),
        (cordon(9, None), Some((3, None)), true),
        (cordon(10, Some(0)), Some((3, Some((10, 0)))), true),
        (resume(11), None, true),
    ] {
        let applied = state.apply(&command);
        assert_eq!(applied.result, Ok(()), "{command:?}");
        let agent = &state.agents["a"];
        let drain = |drain: Drain| (drain.since.0, drain.deadline.0);
        let now = agent.cordon.as_ref().map(|cordon| (cordon.since.0, cordon.drain.map(drain)));
        assert_eq!(now, expect, "{command:?}");
        assert_eq!(state.is_draining(&agent.info.id), agent.drain().is_some(), "{command:?}");
        let has_event = applied.events.iter().any(|event| matches!(event.kind, EventKind::AgentCordoned { .. }));
        assert_eq!(has_event, is_event, "{command:?}");
        let mut rebuilt = state.clone();
        rebuilt.rebuild_indexes();
        assert_eq!(rebuilt, state, "the indexes are wrong after {command:?}");
    }
}
