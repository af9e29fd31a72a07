//! The warnings about an entry of `reachableFrom` that names nothing, so that a client would only time out, or both a job and a group.

use drover_core::model::cluster::network::Scope;
use drover_core::model::jobs::job::Job;
use drover_core::model::tasks::task_options::TaskOptions;
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::BTreeSet;

/// The warnings about the changed apps and jobs.
pub(super) fn of(state: &ClusterState, commands: &[Command]) -> Vec<String> {
    let of_job = |job: &Job| Scope::of_job(&job.name, job.options.group.as_ref());
    let mut changed: Vec<(Scope, &TaskOptions)> = Vec::new();
    for command in commands.iter().flat_map(Command::members) {
        match command {
            Command::ChangeApps { changes, .. } => {
                let apps = changes.iter().filter_map(|change| change.to.as_ref());
                changed.extend(apps.map(|app| (Scope::of_app(&app.id), &app.options)));
            }
            Command::PutJob { job, .. } => changed.push((of_job(job), &job.options)),
            _ => {}
        }
    }
    if changed.iter().all(|(_, options)| paths(options).next().is_none()) {
        return Vec::new();
    }
    let existing = state.apps.keys().map(Scope::of_app).chain(state.jobs.values().map(|entry| of_job(&entry.job)));
    let all: BTreeSet<String> =
        existing.chain(changed.iter().map(|(scope, _)| scope.clone())).map(|scope| format!("{scope}/")).collect();
    let names_nothing = |path: &&str| {
        let start = format!("{path}/");
        all.range(start.clone()..).next().is_none_or(|first| !first.starts_with(&start))
    };
    let warnings = changed.iter().filter_map(|(scope, options)| {
        let unknown = paths(options).filter(names_nothing).collect_vec().join(", ");
        (!unknown.is_empty()).then(|| {
            format!(
                "{scope}: reachableFrom names {unknown}, where no app or job is yet; check the spelling with `drover apps list`"
            )
        })
    });
    let is_ambiguous = |path: &&str| {
        let start = format!("{path}/");
        all.contains(&start) && all.range(start.clone()..).nth(1).is_some_and(|below| below.starts_with(&start))
    };
    let ambiguous = changed.iter().filter_map(|(scope, options)| {
        let path = paths(options).find(is_ambiguous)?;
        Some(format!(
            "{scope}: reachableFrom admits both the group {path} and the job or app with that path; rename one of them"
        ))
    });
    warnings.chain(ambiguous).collect_vec()
}

/// The entries that are paths below the root. A role has no tasks until a framework launches some.
fn paths(options: &TaskOptions) -> impl Iterator<Item = &str> {
    let entries = options.network.iter().flat_map(|network| &network.reachable_from);
    entries.map(Scope::as_str).filter(|entry| entry.starts_with('/') && *entry != "/")
}

#[cfg(test)]
mod tests {
    use crate::http::drover::apply::plan_on;
    use crate::http::drover::tests::{NOW, apply, cluster};
    use serde_json::json;

    #[test]
    fn an_entry_that_names_nothing_gets_a_warning() {
        let mut state = cluster(&[]);
        apply(&mut state, json!([{"name": "sums", "cmd": "true", "schedule": "@daily", "group": "/reports"}]));
        for (entries, unknown) in [
            (json!(["/reports", "/reports/sums", "/mail", "/mail/out", "/", "role:spark"]), None),
            (json!(["/report", "/reports", "/mail/in"]), Some(["/report", "/mail/in"])),
        ] {
            let db = json!({"id": "/shop/db", "cmd": "db", "network": "cluster", "reachableFrom": entries});
            let body = json!({"apps": [db, {"id": "/mail/out", "cmd": "mail"}]}).to_string();
            let mut warnings = plan_on(&state, body.as_bytes(), NOW).unwrap().response.warnings;
            warnings.retain(|warning| warning.starts_with("/shop/db: reachableFrom names "));
            assert_eq!(warnings.len(), usize::from(unknown.is_some()), "{warnings:?}");
            assert!(unknown.into_iter().flatten().all(|path| warnings[0].contains(&format!(" {path},"))), "{warnings:?}");
            assert!(warnings.iter().all(|warning| !warning.contains("/reports")), "{warnings:?}");
        }
    }

    #[test]
    fn an_entry_that_names_a_job_and_a_group_gets_a_warning() {
        let mut state = cluster(&[]);
        apply(&mut state, json!([{"name": "reports", "cmd": "true", "schedule": "@daily"}]));
        for (other, warns) in [("/reports/web", true), ("/reports2/web", false)] {
            let db = json!({"id": "/shop/db", "cmd": "db", "network": "cluster", "reachableFrom": ["/reports"]});
            let body = json!({"apps": [db, {"id": other, "cmd": "web"}]}).to_string();
            let warnings = plan_on(&state, body.as_bytes(), NOW).unwrap().response.warnings;
            assert_eq!(warnings.iter().any(|warning| warning.contains("admits both")), warns, "{warnings:?}");
        }
    }
}
