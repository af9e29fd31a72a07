//! The problem of a master or an agent that only keeps writing because of its reserve of disk space.

use super::problem_list::{Kind, Problems, warning};
use crate::agents::UsageOfNodes;
use drover_api::drover::{Severity, SubjectKind, Warning};
use drover_consensus::Member;
use drover_core::state::ClusterState;

pub(super) fn add(state: &ClusterState, masters: &[Member], usage: &UsageOfNodes, problems: &mut Problems) {
    let masters = masters.iter().map(|master| (SubjectKind::Master, "master", master.name.as_str(), master.is_on_reserve));
    let agents = state.agents.iter().map(|(id, agent)| {
        (SubjectKind::Node, "agent", agent.info.host.as_str(), usage.condition_of(id).map(|condition| condition.is_on_reserve))
    });
    for (kind, role, name, is_on_reserve) in masters.chain(agents) {
        let key = || format!("{name} {role}");
        match is_on_reserve {
            None => problems.keep_open(Kind::ReserveInUse, Some(&key())),
            Some(false) => {}
            Some(true) => problems.add_named(Kind::ReserveInUse, &key(), of_daemon(kind, role, name)),
        }
    }
}

fn of_daemon(kind: SubjectKind, role: &str, name: &str) -> Warning {
    Warning {
        because: Some(
            "The disk with its data directory is full, or has too little free space to refill the reserve.".to_owned(),
        ),
        next: Some(format!("The {role} stops when the reserve is used up. Free some space, or stop the task that takes it.")),
        remedy: Some(format!("drover doctor   # on {name}")),
        ..warning(kind, name, Severity::Error, format!("the {role} on {name} writes to its reserve of disk space"))
    }
}
