//! The requests about the group `/shop`.

use crate::plan::{GroupAction, Program};
use drover_core::decide::change::{self, Limits};
use drover_core::model::apps::app::App;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::ids::{AppId, DeploymentId, GroupId};
use drover_core::model::tasks::resources::Scalars;
use drover_core::model::tasks::task;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::requests::group_change::{self, GroupEdit, Outline};
use drover_core::state::{ClusterState, Command};
use std::collections::{BTreeMap, BTreeSet};

const KILL_GRACE: Millis = Millis::from_secs(5);
const LIMITS: Limits = Limits { apps: 100, instances: 100, instances_total: 1000, kill_grace: KILL_GRACE };

/// The command for a request; `None` if the handler would reject it.
pub(super) fn plan(state: &ClusterState, action: GroupAction, now: Timestamp, number: u64) -> Option<Command> {
    let (id, deployment) = (group("/shop"), DeploymentId::new(format!("d{number}")));
    let edit = match action {
        _ if !state.has(Feature::Groups) => return None,
        GroupAction::Define { data, front, instances, release } => {
            let paths = (0..data).map(|n| format!("/shop/data/db{n}")).chain((0..front).map(|n| format!("/shop/front/web{n}")));
            // A second chain, which is slower than the first.
            let paths =
                paths.chain(["/shop/side/queue", "/shop/side/worker"].into_iter().filter(|_| release == 2).map(str::to_owned));
            let app = |path: String| App {
                instances,
                dependencies: path.ends_with("/worker").then(|| "/shop/side/queue".to_owned()).into_iter().collect(),
                settling: path.ends_with("/queue").then_some(Millis::from_secs(8)),
                resources: Scalars { cpus_milli: 10, mem_bytes: 8 << 20, ..Scalars::default() },
                kill_grace: Some(KILL_GRACE),
                env: BTreeMap::from([("RELEASE".to_owned(), release.to_string())]),
                ..App::new(
                    AppId::parse(&path).expect("the name is valid"),
                    task::Program::Shell(Program::Forever.command_line()),
                )
            };
            let outline = |after: Option<&str>| Outline {
                lists_apps: true,
                lists_groups: true,
                dependencies: Some(after.into_iter().map(str::to_owned).collect()),
            };
            let outlines = [("/shop", None), ("/shop/data", None), ("/shop/front", Some("/shop/data"))];
            GroupEdit::Define(outlines.map(|(path, after)| (group(path), outline(after))).into(), paths.map(app).collect())
        }
        GroupAction::Restore { nth } => {
            let versions = state.group_versions(&id);
            GroupEdit::Restore(versions[nth % versions.len()])
        }
        GroupAction::Revert => {
            let reverted = state.deployments.values().next()?;
            let edits = change::edits_to_revert(state, reverted);
            let request = change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now };
            return Some(group_change::plan_revert(state, LIMITS, reverted, request).ok()?.command());
        }
        GroupAction::Remove => GroupEdit::Remove,
    };
    Some(group_change::plan(state, LIMITS, group_change::Request { id, edit, force: true, deployment, now }).ok()?.command())
}

fn group(path: &str) -> GroupId {
    GroupId::parse(path).expect("the name is valid")
}
