//! Which apps need [reflinks](drover_core::model::cluster::reflinks) on a node that has none.

use drover_core::model::apps::app::App;
use drover_core::model::cluster::agent::AgentInfo;
use drover_core::model::volumes::backup::BackupSubject;
use drover_core::model::volumes::volume::{Volume, VolumeOwner};
use drover_core::state::ClusterState;
use drover_volumes::WITH_REFLINKS;
use itertools::Itertools;

/// Maximum number of apps that are named for one node.
const APPS_MAX: usize = 20;

/// The apps with a task on a node whose volumes there need the reflinks that it lacks.
pub(super) fn needed_on(state: &ClusterState, node: &AgentInfo) -> Vec<String> {
    if node.has_reflinks() {
        return Vec::new();
    }
    let with_volumes = state.tasks_of_agent(&node.id).filter(|task| !task.spec.options.volumes.is_empty());
    let ids = with_volumes.filter_map(|task| task.spec.instance_of()).sorted().dedup();
    let needs = |app: &&App| {
        let is_copied = app.standby.is_some() || app.rollout.keep_data.is_some_and(|time| time.0 > 0);
        let mut here = state.volumes_of(&VolumeOwner::App(app.id.clone())).filter(|volume| volume.agent == node.id);
        here.any(|volume| is_copied || has_failed_backup(state, app, volume))
    };
    let apps = ids.filter_map(|id| state.apps.get(id)).map(|record| &record.app);
    apps.filter(needs).map(|app| app.id.to_string()).take(APPS_MAX).collect_vec()
}

/// The names of the nodes on which the last backup of an app has failed for lack of reflinks, and which still lack them.
pub(crate) fn missed_by_backups<'a>(state: &'a ClusterState, app: &App) -> Vec<&'a str> {
    let failed = state.volumes_of(&VolumeOwner::App(app.id.clone())).filter(|volume| has_failed_backup(state, app, volume));
    let nodes = failed.filter_map(|volume| state.agents.get(&volume.agent)).filter(|agent| !agent.info.has_reflinks());
    nodes.map(|agent| agent.info.host.as_str()).collect_vec()
}

fn has_failed_backup(state: &ClusterState, app: &App, volume: &Volume) -> bool {
    let subject = BackupSubject::Instance { owner: volume.owner.clone(), instance: volume.instance };
    let failure = state.backups.record_of(&subject).and_then(|record| record.failure.as_ref());
    !app.backup.is_off && app.backup.command.is_none() && failure.is_some_and(|failure| failure.why.contains(WITH_REFLINKS))
}
