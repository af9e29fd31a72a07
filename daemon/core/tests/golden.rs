//! What masters replicate, and what agents keep on disk.

use drover_core::node::unit::Record;
use drover_core::state::{ClusterState, Command};
use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
#[allow(clippy::large_enum_variant, reason = "it is made once")]
enum Replicated {
    Command(Command),
    State(ClusterState),
}

#[test]
fn golden_replicated_state() {
    drover_golden::check::<Replicated>("golden/replicated.json");
}

#[test]
fn golden_ledger() {
    drover_golden::check::<Record>("golden/ledger.json");
}

#[test]
fn golden_members_need_their_cluster_version() {
    drover_golden::check_versions("golden/replicated.json", "golden/members.txt", |replicated: &Replicated| match replicated {
        Replicated::Command(command) => Some(command.since()),
        // `apply` sets what only the state has.
        Replicated::State(_) => None,
    });
}
