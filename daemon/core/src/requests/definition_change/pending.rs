//! Makes a set of files one change: the new definition of a job waits for the apps of its group that the same files change.
//! [`crate::decide::pending_jobs`] ends the wait.
//!
//! Jobs of one chain wait for the same apps, because a part of a new chain may form a cycle with the rest of the old one.

use crate::decide::change;
use crate::decide::runs::{self, PastStart};
use crate::model::apps::app::App;
use crate::model::cluster::feature::Feature;
use crate::model::ids::{AppId, JobName};
use crate::model::jobs::job::{AwaitedApps, Job, JobRecord, PendingChange, Trigger};
use crate::model::time::Timestamp;
use crate::model::volumes::volume::VolumeOwner;
use crate::requests::job_change::{drop_policies_of_parents, parents_of};
use crate::state::{AppRecord, ClusterState, Command, JobChange, JobEntry};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// Most pairs of a job and an app that it waits for, in one request. Each is part of the command.
const WAITS_MAX: usize = 20_000;

/// An app of the request, as it is afterwards.
struct DefinedApp<'a> {
    app: &'a App,
    /// Whether it gets a new configuration, or has one that is not up yet.
    is_changing: bool,
    is_new: bool,
}

/// Lets the definitions among the `commands` of jobs wait, and removes those that do so already. Returns a warning if there are too many.
/// `apps` and `jobs` are all in the request.
pub(super) fn defer(
    state: &ClusterState,
    apps: &[&AppId],
    jobs: &[Job],
    plan: &change::Plan,
    commands: &mut Vec<Command>,
) -> Option<String> {
    let redefined = commands.iter().filter_map(|command| match command {
        Command::PutJob { job, .. } if state.has(Feature::PendingJobs) && may_wait(state, job) => Some((&job.name, &**job)),
        _ => None,
    });
    let redefined: BTreeMap<&JobName, &Job> = redefined.collect();
    if redefined.values().all(|job| job.options.group.is_none()) {
        return None;
    }
    let (apps, mut waits, mut count) = (defined_apps(state, apps, plan), BTreeMap::<JobName, AwaitedApps>::new(), 0);
    for chain in chains(state, jobs) {
        let jobs = chain.iter().filter_map(|name| redefined.get(name).copied()).collect_vec();
        let awaited = awaited_by(state, &jobs, &apps);
        count += jobs.len() * awaited.len();
        if count > WAITS_MAX {
            return Some(format!(
                "the jobs get their new definitions without waiting for the apps, because that would be more than {WAITS_MAX} \
                 pairs of a job and an app; use smaller groups"
            ));
        }
        waits.extend(jobs.iter().filter(|_| !awaited.is_empty()).map(|job| (job.name.clone(), awaited.clone())));
    }
    commands.retain_mut(|command| {
        let Command::PutJob { job, pending, .. } = command else { return true };
        let Some(apps) = waits.remove(&job.name) else { return true };
        let is_needed = !waits_already(state, job, &apps, plan.at);
        *pending = Some(PendingChange::Await(apps));
        is_needed
    });
    detach_from_removed_parents(state, commands);
    None
}

/// Whether a definition changes more than what takes effect immediately. A new job only waits if it would start by itself.
fn may_wait(state: &ClusterState, job: &Job) -> bool {
    match state.jobs.get(&job.name).filter(|entry| !entry.record.is_held()) {
        Some(entry) => !is_same(state, &Job { disabled: job.disabled, notify: job.notify.clone(), ..entry.job.clone() }, job),
        None => !job.disabled && !job.is_on_request(),
    }
}

/// Whether an earlier definition only differs in its version and those of its secrets.
fn is_same(state: &ClusterState, earlier: &Job, job: &Job) -> bool {
    let mut earlier = Job { changed_at: job.changed_at, ..earlier.clone() };
    if state.replaced_secrets(&earlier.options).next().is_some() {
        state.fill_in_secrets(&mut earlier.options);
    }
    earlier == *job
}

fn defined_apps<'a>(state: &'a ClusterState, ids: &[&AppId], plan: &'a change::Plan) -> Vec<DefinedApp<'a>> {
    let is_unproven = |it: &AppRecord| it.fallback().is_some() || it.preparation().is_some() || it.has_failed_rollout();
    let defined = ids.iter().filter_map(|&id| {
        let (record, planned) = (state.apps.get(id), plan.app(id));
        let is_changing =
            planned.is_some_and(|app| app.last_config_change_at == app.version) || record.is_some_and(is_unproven);
        Some(DefinedApp { app: planned.or(record.map(|record| &record.app))?, is_changing, is_new: record.is_none() })
    });
    defined.collect_vec()
}

/// The apps that the changed jobs of one chain wait for.
fn awaited_by(state: &ClusterState, jobs: &[&Job], apps: &[DefinedApp<'_>]) -> AwaitedApps {
    let awaits = |job: &Job, DefinedApp { app, is_changing, is_new }: &DefinedApp<'_>| {
        let entry = state.jobs.get(&job.name);
        let has_waited = entry.and_then(|it| it.record.pending.as_ref()).is_some_and(|it| it.apps.contains_key(&app.id));
        // Such an app has no version to return to and no migration that could fail, and it may need the job to come up.
        let start_together = entry.is_none_or(|it| it.record.is_held()) && *is_new && app.before_deploy.is_none();
        job.options.group.as_ref().is_some_and(|group| group.contains(&app.id))
            && (has_waited || (*is_changing && !start_together))
    };
    // An app waits for the run that makes the volume which it mounts.
    let needs = |app: &App, job: &Job| {
        let lenders = app.options.volumes.iter().filter_map(|request| request.of.as_deref());
        lenders.flat_map(|of| VolumeOwner::App(app.id.clone()).neighbours(of)).contains(&VolumeOwner::of_job(job))
    };
    let awaited = apps.iter().filter(|it| jobs.iter().any(|job| awaits(job, it)) && !jobs.iter().any(|job| needs(it.app, job)));
    awaited.map(|it| (it.app.id.clone(), it.app.last_config_change_at)).collect()
}

/// The sets of jobs that their present or their new parents connect.
fn chains<'a>(state: &'a ClusterState, jobs: &'a [Job]) -> Vec<Vec<&'a JobName>> {
    let mut neighbours: BTreeMap<&JobName, Vec<&JobName>> = jobs.iter().map(|job| (&job.name, Vec::new())).collect();
    for job in jobs.iter().chain(jobs.iter().filter_map(|job| Some(&state.jobs.get(&job.name)?.job))) {
        for parent in parents_of(job) {
            neighbours.entry(parent).or_default().push(&job.name);
            neighbours.entry(&job.name).or_default().push(parent);
        }
    }
    let mut chains = Vec::new();
    while let Some((first, mut open)) = neighbours.pop_first() {
        let mut chain = vec![first];
        while let Some(name) = open.pop() {
            if let Some(more) = neighbours.remove(name) {
                chain.push(name);
                open.extend(more);
            }
        }
        chains.push(chain);
    }
    chains
}

/// Whether the same files are applied again.
fn waits_already(state: &ClusterState, job: &Job, apps: &AwaitedApps, now: Timestamp) -> bool {
    let entry = state.jobs.get(&job.name).filter(|entry| state.replaced_secrets(&entry.job.options).next().is_none());
    let Some(pending) = entry.and_then(|it| it.record.pending.as_ref()).filter(|it| it.apps == *apps) else { return false };
    // A schedule without a start has got another one.
    let (earlier, mut job) = (JobEntry { job: pending.job.clone(), record: JobRecord::default() }, job.clone());
    runs::redefine(Some(&earlier), &mut job, PastStart::Waits, now);
    is_same(state, &earlier.job, &job)
}

/// Removals do not wait, so a definition that stays in effect loses the parents that the files no longer have.
fn detach_from_removed_parents(state: &ClusterState, commands: &mut [Command]) {
    let (mut removed, mut changed_at, mut replaced) = (BTreeSet::new(), BTreeMap::new(), BTreeSet::new());
    for command in &*commands {
        match command {
            Command::RemoveJob { name, .. } => _ = removed.insert(name.clone()),
            Command::PutJob { job, pending: Some(PendingChange::Await(_)), .. } => {
                changed_at.insert(job.name.clone(), (job.changed_at, job.notify.clone()));
            }
            Command::PutJob { job, .. } => _ = replaced.insert(job.name.clone()),
            _ => {}
        }
    }
    let detach = |name: &JobName| {
        let stays = |entry: &&JobEntry| !entry.record.is_held() && !removed.contains(name) && !replaced.contains(name);
        let mut job = state.jobs.get(name).filter(stays)?.job.clone();
        if let Some((at, notify)) = changed_at.get(name) {
            (job.changed_at, job.notify) = (*at, notify.clone());
        }
        job.trigger = Trigger::Parents(parents_of(&job).into_iter().filter(|it| !removed.contains(*it)).cloned().collect());
        drop_policies_of_parents(&mut job);
        state.fill_in_secrets(&mut job.options);
        Some(JobChange { based_on: job.changed_at, job, next: None, remaining: None })
    };
    for command in commands {
        if let Command::RemoveJob { name, children, .. } = command {
            children.extend(state.children_of(name).filter_map(detach));
        }
    }
}
