//! Plans `drover apply`: makes apps, jobs, notifiers and their owners match a set of definitions, as one command. Called by the leader's HTTP
//! handlers of `apply` and `plan`. It combines [`change`], [`job_change`](crate::requests::job_change), [`secret_change`] and [`declaration`].
//!
//! *Configuration* that a definition leaves out has its default, so a line that is removed from a file has no effect any more. How
//! things *run* stays unless the definition sets it: `instances` of an app, `disabled` of a job.

mod copies;
pub mod fits;
mod other_writers;
mod pending;
mod risks;
mod shared_ports;
mod standbys;
pub mod volumes;

use crate::decide::change::{self, ChangeError, Edit};
use crate::decide::ways_back::warn_of_newer_data;
use crate::model::apps::app::App;
use crate::model::apps::rollout::RolloutStep;
use crate::model::cluster::feature::Feature;
use crate::model::cluster::notifier::Notifier;
use crate::model::cluster::ownership::Ownership;
use crate::model::cluster::secret::SealedValue;
use crate::model::ids::{AppId, DeploymentId, GroupId, JobName, NotifierName, OwnerName, SecretName};
use crate::model::jobs::job::{Job, Trigger};
use crate::model::time::{Millis, Timestamp};
use crate::model::volumes::volume::VolumeOwner;
use crate::requests::declaration::{self, Declaration};
use crate::requests::job_change::{JobChangeError, plan_removals, plan_set};
use crate::requests::notifier_change;
use crate::requests::secret_change;
use crate::state::{AppChange, ClusterState, Command, NotifierConflict, Outcome};
use fits::Fits;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// The valid definitions of a request.
#[derive(Debug, Clone)]
pub struct Request {
    /// The new definitions of apps.
    pub apps: Vec<App>,
    /// Whether no definition of an app is missing there because it is invalid.
    pub has_all_apps: bool,
    /// Apps that return to the configuration of an earlier version. They keep their number of instances.
    pub rollbacks: Vec<(AppId, Timestamp)>,
    /// The new definitions of jobs. `None` if one is invalid: it may be the parent of another, so none can be checked.
    pub jobs: Option<Vec<Job>>,
    /// The jobs whose definition says whether they are disabled.
    pub says_disabled: BTreeSet<JobName>,
    /// The new definitions of notifiers. `None` if one is invalid: then the names in `notify` cannot be checked.
    pub notifiers: Option<Vec<Notifier>>,
    /// Everything that belongs to the owner, if the request names one. It includes invalid definitions.
    pub declaration: Option<Declaration>,
    /// Cancel conflicting deployments, and let a copy of files take the jobs of the original.
    pub force: bool,
    /// How long the request has waited for a leader.
    pub waited: Option<Millis>,
    /// When the definitions were read.
    pub now: Timestamp,
}

/// What a request changes on one state.
#[derive(Debug)]
pub struct Plan {
    /// What to propose: [at most one command](ClusterState::atomic), unless the cluster's version is too old for that.
    pub commands: Vec<Command>,
    /// The changes of apps, and their deployment.
    pub apps: change::Plan,
    /// What the user may not have intended.
    pub warnings: Vec<String>,
    /// A command that changes everything of the owner. It is never proposed: the caller must have the access that it requires.
    pub owner_scope: Option<Command>,
    /// What is known about the nodes on which the new definitions fit.
    pub fits: Fits,
}

/// Why a request is not possible.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Error {
    /// The version to which this app is to return is not kept.
    UnknownVersion(AppId),
    /// Definitions belong to other owners.
    OtherOwners {
        /// The apps with their owners.
        apps: BTreeMap<AppId, OwnerName>,
        /// The jobs with their owners.
        jobs: BTreeMap<JobName, OwnerName>,
    },
    /// A notifier belongs to this other owner.
    OtherNotifierOwner(NotifierName, OwnerName),
    /// Notifiers, apps and jobs do not fit together.
    Notifier(NotifierConflict),
    /// This secret cannot get its value.
    Secret(SecretName, secret_change::Error),
    /// The apps cannot be changed.
    Apps(ChangeError),
    /// The job with this index cannot be defined.
    Job(usize, JobChangeError),
    /// An entry of `volumes` has an `of` that cannot be satisfied.
    Volume(volumes::BadLoan),
    /// This job runs a service of this app, which is no system.
    NoSystem(JobName, AppId),
    /// The request may be a copy of other files, and would change their job. With the group that the job would leave.
    TakenJob(JobName, Option<GroupId>),
    /// A job of the owner cannot be removed.
    Removal(JobChangeError),
    /// While the request waited, newer files of this owner were applied at this time.
    Outdated(OwnerName, Timestamp),
}

/// Plans a request. `secrets`: new values, sealed for [their next versions](ClusterState::next_secret_version). All apps that name them
/// are part of the deployment, also those that the request lacks. `deployment`: the id for a new deployment.
///
/// # Errors
/// All problems that can be found together, and at least one.
pub fn plan(
    state: &ClusterState,
    request: &Request,
    secrets: &BTreeMap<SecretName, SealedValue>,
    limits: change::Limits,
    jobs_max: usize,
    deployment: DeploymentId,
) -> Result<Plan, Vec<Error>> {
    let (declaration, now) = (request.declaration.as_ref(), request.now);
    let (before, mut with_values, mut puts) = (state, None, Vec::new());
    for (name, value) in secrets {
        let put = secret_change::put(with_values.get_or_insert_with(|| before.clone()), name, value.clone(), now);
        puts.push(put.map_err(|error| vec![Error::Secret(name.clone(), error)])?);
    }
    let state = with_values.as_ref().unwrap_or(before);
    let mut errors = Vec::new();
    let mut edits = edits(state, request, &mut errors);
    for (id, edit) in secrets.keys().flat_map(|name| secret_change::edits_of_apps(state, name)) {
        edits.entry(id).or_insert(edit);
    }
    errors.extend(declaration.and_then(|declaration| other_owners(state, declaration)));
    let change = change::Request { edits, force: request.force, kill_first: BTreeSet::new(), deployment, now };
    let apps = plan_apps(state, declaration, limits, change).map_err(|error| errors.push(Error::Apps(error)));
    let mut jobs = plan_jobs(state, request, jobs_max, &mut errors);
    if !request.force && errors.is_empty() && !declaration.is_some_and(|declaration| declaration.take_over) {
        let taken = copies::taken_jobs(state, &request.apps, declaration, &jobs);
        errors.extend(taken.into_iter().map(|(name, group)| Error::TakenJob(name, group)));
    }
    errors.extend(bad_loans(state, request));
    errors.extend(missing_systems(state, request));
    // `apply` checks notifiers before the first command of a list, so their secrets must exist by then.
    let notifiers = plan_notifiers(before, request, &mut errors);
    let (Ok(apps), true) = (apps, errors.is_empty()) else { return Err(errors) };

    let mut fits = Fits::default();
    let mut warnings: Vec<String> = request.jobs.iter().flatten().filter_map(ignored_offset).collect_vec();
    warnings.extend(risks::risks(state, &apps.changes, &mut fits));
    warnings.extend(shared_ports::warnings(state, &apps.changes));
    warnings.extend(standbys::warnings(state, &apps.changes));
    warnings.extend(request.rollbacks.iter().filter_map(|(id, version)| newer_secrets(state, id, *version)));
    warnings.extend(jobs.iter().filter_map(|command| never_due(state, request, command)));
    let ids = request.apps.iter().map(|app| &app.id).chain(request.rollbacks.iter().map(|(id, _)| id)).collect_vec();
    warnings.extend(pending::defer(state, &ids, request.jobs.as_deref().unwrap_or_default(), &apps, &mut jobs));

    let set_owners = declaration.and_then(|declaration| declaration.set_owners_command(state, now));
    let change_apps = (!apps.changes.is_empty()).then(|| apps.command());
    let mut commands: Vec<Command> =
        puts.into_iter().chain(set_owners).chain(change_apps).chain(jobs).chain(notifiers).collect();
    warnings.extend(losses(state, &commands));
    warnings.extend(warn_of_newer_data(state, &commands));
    warnings.extend(volumes::warn_if_left(state, &commands));
    match declaration {
        Some(declaration) if !commands.is_empty() => {
            let is_newer = |declared_at: &&Timestamp| request.waited.is_some_and(|waited| **declared_at > now - waited);
            if let Some(declared_at) = state.declared.get(&declaration.owner).filter(is_newer) {
                return Err(vec![Error::Outdated(declaration.owner.clone(), *declared_at)]);
            }
            declaration.add_owner_to(&mut commands);
        }
        Some(_) => {}
        None => warnings.extend(declaration::warn_if_owned(state, &commands)),
    }
    commands.extend(other_jobs(state, request, secrets));
    commands.extend(accepted_rollbacks(state, request, &apps));
    let owner_scope = declaration.map(|declaration| declaration.all_of_owner(state, now));
    Ok(Plan { commands: state.atomic(commands), apps, warnings, owner_scope, fits })
}

/// Whoever applies the definition to which an app was rolled back has taken the failed one back.
fn accepted_rollbacks(state: &ClusterState, request: &Request, plan: &change::Plan) -> Vec<Command> {
    let accept = |app: &App| {
        let record = state.apps.get(&app.id).filter(|record| state.has(Feature::Ends) && record.is_rolled_back())?;
        // Another configuration ends the rollback by itself, and another number of instances does not.
        let version = plan.app(&app.id).map_or(Some(&record.app), |to| record.app.same_config(to).then_some(to))?.version;
        Some(Command::ChangeRollout { app: app.id.clone(), version, step: RolloutStep::AcceptRollback, at: request.now })
    };
    request.apps.iter().filter_map(accept).collect_vec()
}

/// The warnings that a user confirms: these commands stop an instance whose data no volume keeps, or take a job from a group that keeps
/// apps, as a copy of its file for another group does.
pub fn losses(state: &ClusterState, commands: &[Command]) -> Vec<String> {
    let changes = commands.iter().flat_map(Command::app_changes);
    let unkept = |AppChange { id, to, .. }: &AppChange| {
        let before = state.apps.get(id).map(|record| &record.app).filter(|app| app.has_own_volumes())?;
        let paths = state.tasks_of_app(id).find_map(|task| task.health.unkept_paths.as_deref())?;
        let stays = to.as_ref().is_some_and(|to| to.instances >= before.instances && before.grows_into(to));
        (!stays).then(|| {
            format!("this deletes what {id} has written to {paths}, which no volume covers; `drover cp` saves it before")
        })
    };
    let of_data = changes.clone().filter_map(unkept);
    let removed: BTreeSet<&AppId> = changes.filter(|change| change.to.is_none()).map(|change| &change.id).collect();
    let warning = |command: &Command| {
        let Command::PutJob { job, .. } = command else { return None };
        let (name, to) = (&job.name, VolumeOwner::of_job(job).group());
        let from = state.jobs.get(name)?.job.options.group.as_ref().filter(|from| **from != to)?;
        state.apps.keys().any(|app| from.contains(app) && !removed.contains(app)).then(|| {
            format!(
                "{from} loses its job {name} to {to}: it no longer runs for the apps of {from}. Names of jobs are cluster-wide, so \
                 rename it to have both"
            )
        })
    };
    of_data.chain(commands.iter().flat_map(Command::members).filter_map(warning)).collect_vec()
}

/// The changes of the apps in the request, and the removals of the owner's other apps.
fn edits(state: &ClusterState, request: &Request, errors: &mut Vec<Error>) -> BTreeMap<AppId, Edit> {
    let restored = request.rollbacks.iter().filter_map(|(id, version)| {
        let record = state.apps.get(id);
        let app =
            record.and_then(|record| Some(App { instances: record.app.instances, ..record.versions.get(version)?.clone() }));
        errors.extend(app.is_none().then(|| Error::UnknownVersion(id.clone())));
        app
    });
    let defined = request.apps.iter().cloned().chain(restored).map(|app| (app.id.clone(), Edit::Put(Box::new(app))));
    let removed = request.declaration.iter().flat_map(|declaration| declaration.removed_apps(state));
    defined.chain(removed.map(|id| (id.clone(), Edit::Remove))).collect()
}

/// The commands that give new values of secrets to the jobs that the request neither defines nor removes.
fn other_jobs(state: &ClusterState, request: &Request, secrets: &BTreeMap<SecretName, SealedValue>) -> Vec<Command> {
    let users = secrets.keys().flat_map(|name| state.users_of_secret(name).1);
    let mut others: BTreeSet<&JobName> = users.map(|job| &job.name).collect();
    let removed = request.declaration.iter().flat_map(|declaration| declaration.removed_jobs(state));
    request.jobs.iter().flatten().map(|job| &job.name).chain(removed).for_each(|name| _ = others.remove(name));
    others.into_iter().filter_map(|name| secret_change::update_job(state, name, request.now)).collect_vec()
}

fn bad_loans(state: &ClusterState, request: &Request) -> Vec<Error> {
    // An invalid definition may be that of the owner.
    let Some(jobs) = request.jobs.as_ref().filter(|_| request.has_all_apps) else { return Vec::new() };
    let apps = request.declaration.iter().flat_map(|declaration| declaration.removed_apps(state));
    let removed = request.declaration.iter().flat_map(|declaration| declaration.removed_jobs(state));
    // A job of the request may leave its group.
    let before = removed.chain(jobs.iter().map(|job| &job.name)).filter_map(|name| state.jobs.get(name));
    let removed = apps.cloned().map(VolumeOwner::App).chain(before.map(|entry| VolumeOwner::of_job(&entry.job)));
    volumes::errors(state, &request.apps, jobs, removed).into_iter().map(Error::Volume).collect()
}

/// A job that exists stays valid if its app goes away: its runs wait.
fn missing_systems(state: &ClusterState, request: &Request) -> Vec<Error> {
    let missing = |job: &Job| {
        let id = job.options.app_of_service()?;
        let is_new = state.jobs.get(&job.name).is_none_or(|entry| entry.job.options.app_of_service() != Some(id));
        let app = request.apps.iter().find(|app| app.id == *id).or(state.apps.get(id).map(|record| &record.app));
        (is_new && app.is_none_or(|app| app.template().system().is_none()))
            .then(|| Error::NoSystem(job.name.clone(), id.clone()))
    };
    request.jobs.iter().flatten().filter(|_| request.has_all_apps).filter_map(missing).collect()
}

fn other_owners(state: &ClusterState, declaration: &Declaration) -> Option<Error> {
    let other = |current: &Option<Ownership>| declaration.conflict(current.as_ref()).cloned();
    let apps = declaration.apps.keys().filter_map(|id| Some((id.clone(), other(&state.apps.get(id)?.ownership)?)));
    let jobs = declaration.jobs.keys().filter_map(|name| Some((name.clone(), other(&state.jobs.get(name)?.record.ownership)?)));
    let (apps, jobs): (BTreeMap<_, _>, BTreeMap<_, _>) = (apps.collect::<BTreeMap<_, _>>(), jobs.collect::<BTreeMap<_, _>>());
    (!apps.is_empty() || !jobs.is_empty()).then_some(Error::OtherOwners { apps, jobs })
}

/// Plans the change of apps. If only deployments of this owner's apps are in conflict with it, it replaces them without `force`: the
/// files contain the newest definitions of these apps, and a fix must be able to replace a version that never becomes healthy. The
/// new deployment continues the steps of the old one for apps that do not change.
fn plan_apps(
    state: &ClusterState,
    declaration: Option<&Declaration>,
    limits: change::Limits,
    change: change::Request,
) -> Result<change::Plan, ChangeError> {
    let Some(declaration) = declaration else { return change::plan_within(state, limits, change) };
    let planned = change::plan_within(state, limits, change.clone());
    let Err(ChangeError::Locked(_)) = &planned else { return planned };
    // An app that does not exist is being removed by the deployment, and the new one continues that.
    let is_own = |app: &AppId| state.apps.get(app).is_none_or(|record| declaration.owns(&record.ownership));
    let mut forced = change::plan_within(state, limits, change::Request { force: true, ..change })?;
    if !state.locks_of(forced.deployment.apps()).iter().flat_map(|deployment| deployment.apps()).all(is_own) {
        return planned;
    }
    forced.take_over_steps(state, |_| true);
    Ok(forced)
}

/// The commands that define the jobs that change, and then those that remove the owner's other jobs.
fn plan_jobs(state: &ClusterState, request: &Request, jobs_max: usize, errors: &mut Vec<Error>) -> Vec<Command> {
    let Some(jobs) = &request.jobs else { return Vec::new() };
    let complete = |job: &Job| {
        let current = state.jobs.get(&job.name).filter(|_| !request.says_disabled.contains(&job.name));
        Job { disabled: current.map_or(job.disabled, |it| it.job.disabled && !it.record.is_held()), ..job.clone() }
    };
    let removed: BTreeSet<&JobName> =
        request.declaration.iter().flat_map(|declaration| declaration.removed_jobs(state)).collect();
    let mut commands = Vec::new();
    match plan_set(state, jobs.iter().map(complete).collect(), &removed, jobs_max, request.now) {
        Ok(definitions) => commands.extend(definitions.into_iter().flatten()),
        Err(rejected) => errors.extend(rejected.into_iter().map(|(index, error)| Error::Job(index, error))),
    }
    match plan_removals(state, &removed, &jobs.iter().map(|job| &job.name).collect::<BTreeSet<_>>(), request.now) {
        Ok(removals) => commands.extend(removals),
        Err(rejected) => errors.extend(rejected.into_iter().map(Error::Removal)),
    }
    commands
}

/// The commands that change notifiers. Also checks what apps and jobs say about them, even if these have other errors.
fn plan_notifiers(state: &ClusterState, request: &Request, errors: &mut Vec<Error>) -> Vec<Command> {
    let (declaration, at) = (request.declaration.as_ref(), request.now);
    if let Some(declaration) = declaration.filter(|declaration| !declaration.take_over) {
        let owners = declaration.notifiers.iter().filter_map(|name| Some((name, state.notifiers.get(name)?.owner.as_ref()?)));
        let others = owners.filter(|(_, owner)| **owner != declaration.owner);
        errors.extend(others.map(|(name, owner)| Error::OtherNotifierOwner(name.clone(), owner.clone())));
    }
    let Some(notifiers) = &request.notifiers else { return Vec::new() };
    let commands = notifier_change::plan_set(state, notifiers, declaration, at);
    let mut outcome = Outcome::of(state, &commands);
    outcome.apps.extend(request.apps.iter().map(|app| (&app.id, Some(app))));
    outcome.jobs.extend(request.jobs.iter().flatten().map(|job| (&job.name, Some(job))));
    if let Some(declaration) = declaration {
        outcome.apps.extend(declaration.removed_apps(state).map(|id| (id, None)));
        outcome.jobs.extend(declaration.removed_jobs(state).map(|name| (name, None)));
    }
    // An invalid definition may be the job of a notifier, or one that no longer names it.
    let is_complete = request.has_all_apps && request.jobs.is_some();
    let is_certain = |conflict: &NotifierConflict| {
        is_complete
            || !matches!(conflict, NotifierConflict::NoJob(..) | NotifierConflict::InUse(..) | NotifierConflict::Cycle(..))
    };
    errors.extend(outcome.conflicts().into_iter().filter(is_certain).map(Error::Notifier));
    commands
}

/// A warning if an app returns to a version whose secrets have been replaced since.
fn newer_secrets(state: &ClusterState, id: &AppId, version: Timestamp) -> Option<String> {
    let names: BTreeSet<_> = state.replaced_secrets(&state.apps.get(id)?.versions.get(&version)?.options).collect();
    let first = names.first()?;
    let names = names.iter().map(|name| name.as_str()).collect_vec().join(", ");
    Some(format!(
        "app {id}: it keeps the current value of {names}, because a rollback brings no replaced value back; for that, run `drover \
         secrets rollback {first}`"
    ))
}

/// A warning if the time zone in the start of a job's schedule has no effect.
fn ignored_offset(job: &Job) -> Option<String> {
    match &job.trigger {
        Trigger::Schedule(schedule) => Some(format!("job {}: {}", job.name, schedule.ignored_offset()?)),
        Trigger::Parents(_) => None,
    }
}

/// A warning if a job gets a new schedule or new parents that will not start it, unless the file disables the job.
fn never_due(state: &ClusterState, request: &Request, command: &Command) -> Option<String> {
    let Command::PutJob { job, next, .. } = command else { return None };
    let name = &job.name;
    let is_new = state.jobs.get(name).is_none_or(|before| before.job.trigger != job.trigger);
    let is_intended = job.disabled && request.says_disabled.contains(name);
    if !is_new || is_intended {
        return None;
    }
    let when = match &job.trigger {
        // `R0` means no slots.
        Trigger::Schedule(schedule) if schedule.repeats() == Some(0) => return None,
        Trigger::Schedule(_) if next.is_none() => {
            return Some(format!("job {name}: all times of its schedule are in the past; it only runs manually"));
        }
        Trigger::Schedule(_) => "by its new schedule",
        Trigger::Parents(_) if job.is_on_request() => {
            let mut notifiers = request.notifiers.iter().flatten().chain(state.notifiers.values());
            let is_notified = notifiers.any(|notifier| notifier.job() == Some(name));
            return (!is_notified)
                .then(|| format!("job {name}: it has neither a schedule nor parents, so it only runs on request"));
        }
        Trigger::Parents(_) => "after its new parents",
    };
    let warning = || format!("job {name}: it is disabled, so it will not run {when}; set \"disabled\": false to run it");
    job.disabled.then(warning)
}
