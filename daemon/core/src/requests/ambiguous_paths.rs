//! A job `reports` without a group has the path of the group `/reports`, so an entry of `reachableFrom` with that path would admit
//! both. The leader rejects the change that completes this, whether it adds the entry, the job or the first member of the group.

use crate::model::apps::group::paths_upwards;
use crate::model::cluster::network::Scope;
use crate::model::jobs::job::Job;
use crate::model::tasks::task_options::TaskOptions;
use crate::state::{ClusterState, Command, Rejection};
use std::collections::BTreeSet;

/// Checks commands that were planned on `state`. An entry that is ambiguous already, as earlier releases allowed, hinders no change.
///
/// # Errors
/// Names the first entry that becomes ambiguous.
pub fn check(state: &ClusterState, commands: &[Command]) -> Result<(), Rejection> {
    // The paths of new jobs, and of those jobs that a definition names or lies below. Most changes have none.
    let mut paths = BTreeSet::new();
    for command in commands.iter().flat_map(Command::members) {
        match command {
            Command::ChangeApps { changes, .. } => {
                for app in changes.iter().filter_map(|change| change.to.as_ref()) {
                    paths.extend(
                        paths_upwards(app.id.as_str())
                            .chain(entries(&app.options))
                            .filter(|it| is_job(state, it))
                            .map(str::to_owned),
                    );
                }
            }
            Command::PutJob { job, .. } => {
                let own = scope_of(job);
                let others = paths_upwards(own.as_str()).skip(1).chain(entries(&job.options)).filter(|it| is_job(state, it));
                paths.extend(others.chain(Some(own.as_str()).filter(|it| !is_job(state, it))).map(str::to_owned));
            }
            _ => {}
        }
    }
    if paths.is_empty() {
        return Ok(());
    }
    let mut after = state.clone();
    commands.iter().for_each(|command| _ = after.apply(command));
    for path in &paths {
        if let Some(target) = admitting_both(&after, path).difference(&admitting_both(state, path)).next() {
            return Err(Rejection::LimitReached(format!(
                "reachableFrom of {target} would admit both the group {path} and the job with that path; rename the job, or give it \
                 another group"
            )));
        }
    }
    Ok(())
}

/// The apps and jobs that have this entry, if it names both a job and a group.
fn admitting_both(state: &ClusterState, path: &str) -> BTreeSet<Scope> {
    if !is_job(state, path) || !state.has_workloads_in(path) {
        return BTreeSet::new();
    }
    let admits = |options| entries(options).any(|entry| entry == path);
    let apps = state.apps.values().filter(|record| admits(&record.app.options)).map(|record| Scope::of_app(&record.app.id));
    apps.chain(state.jobs.values().filter(|entry| admits(&entry.job.options)).map(|entry| scope_of(&entry.job))).collect()
}

fn is_job(state: &ClusterState, path: &str) -> bool {
    let entry = path.rsplit_once('/').and_then(|(_, name)| state.jobs.get(name));
    entry.is_some_and(|entry| scope_of(&entry.job).as_str() == path)
}

fn scope_of(job: &Job) -> Scope {
    Scope::of_job(&job.name, job.options.group.as_ref())
}

fn entries(options: &TaskOptions) -> impl Iterator<Item = &str> {
    options.network.iter().flat_map(|network| &network.reachable_from).map(Scope::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decide::change::{self, Edit, Limits};
    use crate::model::apps::app::App;
    use crate::model::cluster::network::ClusterNetwork;
    use crate::model::ids::{AppId, DeploymentId, GroupId, JobName};
    use crate::model::jobs::job::Trigger;
    use crate::model::tasks::task::Program;
    use crate::model::time::{Millis, Timestamp};
    use crate::requests::job_change::plan_set;
    use itertools::Itertools;

    /// `/db<-/a` is an app with an entry, `sums@/a` a job with its group.
    fn define(state: &ClusterState, text: &str) -> Command {
        let (now, program) = (state.definitions_changed_at + Millis(1000), Program::Shell("true".into()));
        let mut parts = text.split("<-");
        let name = parts.next().unwrap();
        let reachable_from = parts.map(|entry| Scope::resolve(entry, &GroupId::root()).unwrap()).collect();
        let network = Some(ClusterNetwork { reachable_from, ..ClusterNetwork::default() });
        if let Some((name, group)) = name.split_once('@') {
            let mut job = Job::new(JobName::parse(name).unwrap(), Trigger::Parents(BTreeSet::new()), program);
            (job.options.group, job.options.network) = ((!group.is_empty()).then(|| GroupId::parse(group).unwrap()), network);
            return plan_set(state, vec![job], &BTreeSet::new(), 10, now).unwrap().remove(0).unwrap();
        }
        let mut app = App::new(AppId::parse(name).unwrap(), program);
        app.options.network = network;
        let (edits, deployment) = ([(app.id.clone(), Edit::Put(Box::new(app)))].into(), DeploymentId::new(text));
        let request = change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now };
        let limits = Limits { apps: 10, instances: 10, instances_total: 10, kill_grace: Millis(1000) };
        change::plan_within(state, limits, request).unwrap().command()
    }

    /// Applies the definitions, and returns for each whether it passes.
    fn passes(definitions: &[&str]) -> Vec<bool> {
        let mut state = ClusterState::at_newest_version();
        state.definitions_changed_at = Timestamp(1);
        let pass = |text: &&str| {
            let command = define(&state, text);
            let result = check(&state, std::slice::from_ref(&command));
            assert_eq!(state.apply(&command).result, Ok(()));
            result.is_ok()
        };
        definitions.iter().map(pass).collect()
    }

    #[test]
    fn no_change_makes_an_entry_name_a_job_and_a_group() {
        for (definitions, is_ambiguous) in [
            (["/shop/db<-/reports", "reports@", "/reports/web"], true),
            (["/shop/db<-/reports", "reports@", "sums@/reports"], true),
            (["dump@/shop<-/ops/a", "a@/ops", "sums@/ops/a/b"], true),
            (["/shop/db<-/reports", "reports@", "/reports2/web"], false),
            (["/shop/db<-/reports", "reports@/reports", "/reports/web"], false),
            (["/shop/db<-/reports", "reports@", "/reports"], false),
            (["/shop/db<-/reports/web", "reports@", "/reports/web"], false),
        ] {
            for order in definitions.into_iter().permutations(3) {
                assert_eq!(passes(&order), [true, true, !is_ambiguous], "{order:?}");
            }
        }
    }

    #[test]
    fn an_entry_that_is_ambiguous_already_hinders_no_change() {
        let passed = passes(&["a@", "/a/web", "/db<-/a", "/a/more", "/db<-/a<-/b", "/cache<-/a", "a@/a", "a@"]);
        assert_eq!(passed, [true, true, false, true, true, false, true, false]);
    }
}
