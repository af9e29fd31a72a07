//! Warnings about data of the changed apps and jobs that no backup will have.

use crate::views::reflinks::missed_by_backups;
use drover_core::model::cluster::reflinks;
use drover_core::model::tasks::written_paths::WrittenPaths;
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;

pub(super) fn of(state: &ClusterState, commands: &[Command]) -> Vec<String> {
    [of_paths(commands), of_reflinks(state, commands)].concat()
}

fn of_reflinks(state: &ClusterState, commands: &[Command]) -> Vec<String> {
    let changes = commands.iter().flat_map(Command::app_changes);
    let apps = changes.filter_map(|change| change.to.as_ref()).map(|app| (&app.id, missed_by_backups(state, app)));
    let warning = |(id, hosts)| format!("app {id}: its last backup has failed, because {}", reflinks::missing_on(hosts));
    apps.filter(|(_, hosts)| !hosts.is_empty()).map(warning).collect_vec()
}

fn of_paths(commands: &[Command]) -> Vec<String> {
    let written = commands.iter().flat_map(Command::members).flat_map(|command| match command {
        Command::ChangeApps { changes, .. } => {
            let apps = changes.iter().filter_map(|change| change.to.as_ref()).filter(|app| !app.backup.is_off);
            apps.map(|app| (format!("app {}", app.id), WrittenPaths::with_data_of_app(app))).collect_vec()
        }
        Command::PutJob { job, .. } if !job.backup.is_off => {
            vec![(format!("job {}", job.name), WrittenPaths::with_data_of_job(job))]
        }
        _ => Vec::new(),
    });
    let warning = |(name, paths)| {
        format!(
            "{name}: what it writes to {paths} on its node is not backed up; use a volume for that data, or save it in another way"
        )
    };
    written.filter(|(_, paths)| !paths.is_empty()).map(warning).collect_vec()
}

#[cfg(test)]
mod tests {
    use crate::http::drover::apply::plan_on;
    use crate::http::drover::tests::{NOW, cluster};
    use serde_json::json;

    #[test]
    fn written_paths_of_the_node_and_short_retentions_get_a_warning() {
        let mounting = |mode| json!({"volumes": [{"containerPath": "/data", "hostPath": "/srv/photos", "mode": mode}]});
        let volumes = json!([{"name": "data", "path": "data"}]);
        let request = json!({
            "apps": [
                {"id": "/writes", "image": "photos", "container": mounting("RW")},
                {"id": "/reads", "image": "photos", "container": mounting("RO")},
                {"id": "/knows", "image": "photos", "container": mounting("RW"), "backup": false},
                {"id": "/brief", "cmd": "db", "volumes": volumes, "backup": {"keep": {"within": 7}}},
            ],
            "jobs": [{"name": "dump", "cmd": "dump", "unit": {"ReadWritePaths": "/srv/dumps"}}],
        });
        let warnings = plan_on(&cluster(&[]), request.to_string().as_bytes(), NOW).unwrap().response.warnings;
        let own = warnings.iter().filter(|warning| warning.contains("back"));
        let mut starts = own.map(|warning| warning.split(" is ").next().unwrap()).collect::<Vec<_>>();
        starts.sort_unstable();
        let of_paths =
            ["app /writes: what it writes to /srv/photos on its node", "job dump: what it writes to /srv/dumps on its node"];
        assert_eq!(starts, ["app /brief: backup.keep.within = 7", of_paths[0], of_paths[1]]);
    }
}
