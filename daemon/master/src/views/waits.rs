//! Problems of apps and jobs that wait for something else: a dependency that does not come up, or a restore.

use super::app_states::{AppRow, AppStates};
use super::problem_list::{Kind, Problems, warning};
use drover_api::drover::{AppState, Severity, SubjectKind, Warning};
use drover_core::model::ids::AppId;
use drover_core::model::volumes::volume::{Volume, VolumeOwner};
use drover_core::model::volumes::volume_transfer::Source;
use drover_core::state::ClusterState;
use itertools::Itertools;

/// `rows`: all apps, in the order of their ids.
pub(super) fn add(states: &AppStates<'_>, rows: &[AppRow<'_>], problems: &mut Problems) {
    let row_of = |id: &AppId| rows.get(rows.binary_search_by(|row| row.record.app.id.cmp(id)).ok()?);
    let is_broken = |id: &AppId| {
        row_of(id).is_some_and(|row| match row.state {
            // Deployments do not wait for edges.
            AppState::Unreachable => states.blocked(row.record).is_none() || row.tasks.up() < row.record.wanted(),
            state => matches!(state, AppState::Failing | AppState::Waiting),
        })
    };
    let held_up = states.state.deployments.values().flat_map(|deployment| deployment.held_up(&is_broken));
    problems.add(Kind::AppHeldUp, held_up.collect_vec(), |(id, cause)| {
        let row = row_of(cause)?;
        let reason = states.reason(row).map(|reason| format!(": {reason}")).unwrap_or_default();
        Some(Warning {
            because: Some(format!("{cause} is {}{reason}.", row.state.label())),
            next: Some(format!("Its deployment continues when {cause} is up.")),
            remedy: Some(format!("drover why {cause}")),
            ..warning(SubjectKind::App, id.as_str(), Severity::Warning, format!("{id} is held up by {cause}"))
        })
    });
    problems.add(Kind::RestoreRunning, restored(states.state), |volume| {
        let (owner, transfer) = (&volume.owner, volume.phase.transfer()?);
        let kind = if let VolumeOwner::App(_) = owner { SubjectKind::App } else { SubjectKind::Job };
        let running = if volume.phase.allows_tasks() { "What it writes until the switch is replaced. " } else { "" };
        Some(Warning {
            since: Some(transfer.since.into()),
            next: Some(format!("{running}It starts with the data of the backup when that has arrived.")),
            remedy: Some("drover backups list".to_owned()),
            ..warning(kind, owner.as_str(), Severity::Warning, format!("{owner} is being restored on {}", transfer.host))
        })
    });
}

/// One volume of each app and job that is being restored.
fn restored(state: &ClusterState) -> Vec<&Volume> {
    let volumes = state.transfers().flat_map(|id| state.volumes_in_transfer(id));
    volumes
        .filter(|volume| matches!(volume.phase.source(), Some(Source::Backup(_))))
        .unique_by(|volume| volume.owner.as_str())
        .collect_vec()
}
