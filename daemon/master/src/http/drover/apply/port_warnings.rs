//! The warnings about ports that a change opens to the outside. A node forwards a published port to its task, so the rules of its
//! firewall for incoming connections do not apply.

use drover_core::model::apps::app::App;
use drover_core::model::jobs::job::Job;
use drover_core::model::tasks::container::PortMapping;
use drover_core::model::tasks::task_options::TaskOptions;
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;

/// One for each changed app and job that publishes a port which it has not published before.
pub(super) fn of(state: &ClusterState, commands: &[Command]) -> Vec<String> {
    let mut warnings = Vec::new();
    for command in commands.iter().flat_map(Command::members) {
        match command {
            Command::ChangeApps { changes, .. } => {
                for app in changes.iter().filter_map(|change| change.to.as_ref()) {
                    let before = state.apps.get(&app.id).map(|record| of_app(&record.app));
                    warnings.extend(opened(app.id.as_str(), before, of_app(app)));
                }
            }
            Command::PutJob { job, .. } => {
                let before = state.jobs.get(&job.name).map(|entry| of_job(&entry.job));
                warnings.extend(opened(job.name.as_str(), before, of_job(job)));
            }
            _ => {}
        }
    }
    warnings
}

fn opened(name: &str, before: Option<Vec<String>>, mut ports: Vec<String>) -> Option<String> {
    for known in before.into_iter().flatten() {
        if let Some(index) = ports.iter().position(|port| *port == known) {
            ports.remove(index);
        }
    }
    (!ports.is_empty()).then(|| {
        format!(
            "{name} opens {} to everybody who reaches its node, past the node's firewall; routes and tasks on the cluster network \
             need no published port",
            ports.join(", ")
        )
    })
}

fn of_app(app: &App) -> Vec<String> {
    published(app.mappings(), &app.options)
}

fn of_job(job: &Job) -> Vec<String> {
    let on_bridge = job.container.as_ref().map_or(&[][..], |container| container.options.network.mappings());
    published(job.options.network.as_ref().map_or(on_bridge, |network| &network.mappings), &job.options)
}

/// In words.
fn published(mappings: &[PortMapping], options: &TaskOptions) -> Vec<String> {
    let is_published = |index: &usize| options.network.as_ref().is_none_or(|network| !network.unpublished.contains(index));
    let describe = |PortMapping { host_port, container_port, protocol }: &PortMapping| match (*host_port, *container_port) {
        (0, 0) => format!("a free port ({protocol})"),
        (0, inner) => format!("its port {inner} ({protocol}) on a free port"),
        (outer, inner) if inner == 0 || inner == outer => format!("port {outer} ({protocol})"),
        (outer, inner) => format!("its port {inner} ({protocol}) on port {outer}"),
    };
    (0..mappings.len()).filter(is_published).map(|index| describe(&mappings[index])).collect_vec()
}

#[cfg(test)]
mod tests {
    use crate::http::drover::apply::plan_on;
    use crate::http::drover::tests::{NOW, cluster};
    use serde_json::{Value, json};

    fn app(mode: &str, mappings: &[Value]) -> Value {
        let container = json!({"type": "DOCKER", "docker": {"image": "db"}, "portMappings": mappings});
        json!({"id": "/db", "networks": [{"mode": mode}], "container": container})
    }

    #[test]
    fn each_port_that_a_change_opens_is_named() {
        let (fixed, inner) = (json!({"containerPort": 5432, "hostPort": 15432}), json!({"containerPort": 80}));
        let free = json!({"containerPort": 53, "hostPort": 0, "protocol": "udp"});
        let first = app("container", std::slice::from_ref(&fixed));
        for (before, after, opened) in [
            (None, first.clone(), Some("its port 5432 (tcp) on port 15432")),
            (Some(first.clone()), app("container", &[free, fixed.clone()]), Some("its port 53 (udp) on a free port")),
            (Some(first), app("container", &[fixed, inner.clone()]), None),
            (None, app("container/bridge", &[inner]), Some("its port 80 (tcp) on a free port")),
            (None, json!({"id": "/db", "cmd": "db", "network": "cluster", "portDefinitions": [{}]}), Some("a free port (tcp)")),
            (None, json!({"id": "/db", "cmd": "db", "portDefinitions": [{}]}), None),
        ] {
            let mut state = cluster(&[]);
            let first = plan_on(&state, json!({"apps": Vec::from_iter(before)}).to_string().as_bytes(), NOW).unwrap();
            first.commands.iter().for_each(|command| assert_eq!(state.apply(command).result, Ok(())));
            let body = json!({"apps": [after], "force": true}).to_string();
            let warnings = plan_on(&state, body.as_bytes(), NOW).unwrap().response.warnings;
            let named = warnings.iter().find_map(|text| Some(text.strip_prefix("/db opens ")?.split_once(" to everybody")?.0));
            assert_eq!(named, opened, "{body}");
        }
    }
}
