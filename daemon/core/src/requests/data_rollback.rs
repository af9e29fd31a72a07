//! Plans `drover apps rollback --with-data`, and says in the plan of any other change what
//! [`keepData`](crate::model::volumes::kept_data) will do.

use crate::decide::change::{self, ChangeError, Edit, Limits};
use crate::decide::kept_data::command;
use crate::model::apps::app::App;
use crate::model::cluster::permissions::{is_within, overlaps};
use crate::model::ids::{AppId, DeploymentId};
use crate::model::jobs::job::Job;
use crate::model::tasks::sandbox::notifies_ready;
use crate::model::tasks::written_paths::WrittenPaths;
use crate::model::time::Timestamp;
use crate::model::volumes::kept_data::{KeepChange, OFF};
use crate::model::volumes::volume::{Volume, VolumeOwner};
use crate::model::volumes::volume_change::{VolumeChange, VolumeConflict};
use crate::state::{AppChange, AppRecord, ClusterState, Command, KeptSet};
use itertools::Itertools;
use std::collections::BTreeSet;

/// Most names in a sentence, and most sentences about what is not covered.
const NAMED_MAX: usize = 10;

/// A request to return an app to kept data.
#[derive(Debug, Clone)]
pub struct Request<'a> {
    /// The start of the version, as text; `None`: any.
    pub version: Option<&'a str>,
    /// The set; `None`: the newest.
    pub set: Option<&'a str>,
    /// Whether it may cancel a deployment that has other apps too, and need not stop the tasks on nodes that are not up.
    pub force: bool,
    /// The id of its deployment.
    pub deployment: DeploymentId,
    /// The current time.
    pub now: Timestamp,
}

/// A planned rollback.
#[derive(Debug, Clone)]
pub struct Plan<'a> {
    /// The one command that switches code and data.
    pub command: Command,
    /// The change of the definition. It is empty if the app has the code already.
    pub apps: change::Plan,
    /// The data.
    pub set: KeptSet<'a>,
    /// The other sets to which the app could return.
    pub others: Vec<KeptSet<'a>>,
    /// What stays as it is, and who else is affected.
    pub warnings: Vec<String>,
}

/// Why an app cannot return.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// No set matches. Contains the ids and the versions of those that there are.
    #[error("there is no such kept data")]
    NoData(Vec<(String, Timestamp)>),
    /// No task could start on the node of a copy.
    #[error("{0} has the copy and is cordoned, so no task could start")]
    Cordoned(String),
    /// A task cannot be stopped, because its node is not up. Contains the sentence about it.
    #[error("{0}")]
    MayRun(String),
    /// A volume cannot be replaced now.
    #[error(transparent)]
    Volume(VolumeConflict),
    /// The definition cannot be restored.
    #[error(transparent)]
    Apps(ChangeError),
}

/// Plans the return of an app. It needs no running instance.
///
/// # Errors
/// The first problem found.
pub fn plan<'a>(state: &'a ClusterState, record: &AppRecord, limits: Limits, request: Request<'_>) -> Result<Plan<'a>, Error> {
    let Request { version, set, force, deployment, now } = request;
    let id = &record.app.id;
    let mut others = state.kept_sets(Some(id));
    others.retain(|one| one.is_usable() && record.versions.contains_key(&one.kept.version));
    let is_meant = |one: &KeptSet<'_>| {
        set.is_none_or(|set| one.kept.set == set) && version.is_none_or(|start| one.kept.version.to_string().starts_with(start))
    };
    let Some(index) = others.iter().position(is_meant) else {
        return Err(Error::NoData(others.iter().map(|one| (one.kept.set.clone(), one.kept.version)).collect_vec()));
    };
    let set = others.remove(index);
    let is_cordoned = |copy: &&&Volume| state.agents.get(&copy.agent).is_some_and(|agent| agent.cordon.is_some());
    if let Some(copy) = set.copies.iter().find(is_cordoned) {
        return Err(Error::Cordoned(copy.host.clone()));
    }
    let data = |version| KeepChange::ReturnData { app: id.clone(), version, set: set.kept.set.clone(), is_automatic: false };
    state.check_volume_change(&VolumeChange::Keep(data(record.app.version))).map_err(Error::Volume)?;
    let unstoppable = unstoppable(state, id, &set);
    if let Some(first) = unstoppable.first().filter(|_| !force) {
        return Err(Error::MayRun(first.clone()));
    }

    let restored = App { instances: record.app.instances, ..record.versions[&set.kept.version].clone() };
    let warnings = not_covered(state, &record.app, &set.copies)
        .into_iter()
        .chain(affected(state, id, &set))
        .chain(unstoppable)
        .chain(newer_jobs(state, &set))
        .collect_vec();
    let force = force || state.deployments_of(id).all(|other| other.apps().into_iter().all(|app| app == id));
    let edits = [(id.clone(), Edit::Put(Box::new(restored)))].into();
    let request = change::Request { edits, force, kill_first: BTreeSet::new(), deployment, now };
    let mut apps = change::plan_within(state, limits, request).map_err(Error::Apps)?;
    apps.changes.iter_mut().filter(|change| change.id == *id).for_each(|change| change.notifies_rollback = true);
    let data = command(data(apps.app(id).unwrap_or(&record.app).version), now);
    let command = if apps.changes.is_empty() { data } else { Command::Atomic(vec![apps.command(), data]) };
    Ok(Plan { command, apps, set, others, warnings })
}

/// What `keepData` does in a change, as sentences for its plan; none if it makes no copy.
pub fn preview(state: &ClusterState, change: &AppChange) -> Vec<String> {
    let Some((app, guard)) = change.to.as_ref().zip(state.guard_for(change)) else { return Vec::new() };
    let volumes = state.covered_volumes(app);
    if volumes.is_empty() || guard.set.is_some() {
        return Vec::new();
    }
    let (id, names) = (&app.id, named(volumes.iter().map(ToString::to_string)));
    let when =
        if guard.stops { "between the old instance and the new one" } else { "with a short freeze, before beforeDeploy" };
    let why = if guard.is_default { " (`keepData = false` turns that off)" } else { "" };
    let mut sentences = vec![format!("keepData copies {names} {when}{why}")];
    let is_slow = |volume: &&&Volume| state.agents.get(&volume.agent).is_some_and(|agent| !agent.info.has_reflinks());
    let slow = volumes.iter().filter(is_slow).map(|volume| volume.host.clone()).unique().collect_vec();
    if !slow.is_empty() {
        let has = if slow.len() == 1 { "has" } else { "have" };
        let slow = named(slow.into_iter());
        sentences.push(format!("{slow} {has} no reflinks, so the copy needs as much space as the data, and takes longer"));
    }
    let heals = app.rollout.rollback || app.heals_by_default(&guard);
    sentences.push(match guard.may_return && heals && has_readiness(app) {
        true => "if the new version never becomes ready, code and data return by themselves".to_owned(),
        false => format!("only `drover apps rollback {id} --with-data` returns to that data"),
    });
    sentences.extend(not_covered(state, app, &volumes));
    sentences
}

/// The warning about a definition whose `keepData` does less than its author expects.
pub(super) fn risk(app: &App) -> Option<String> {
    app.rollout.keep_data.filter(|period| *period != OFF && app.before_deploy.is_none())?;
    let why = match () {
        () if !app.has_own_volumes() => "has no effect, because the app has neither volumes nor a beforeDeploy",
        () if app.instances > 1 || app.every_node => {
            "has no effect with several instances, because old data could break their own replication"
        }
        () if app.rollout.rollback && !has_readiness(app) => {
            "never returns the data by itself, because without a check each instance that has started counts as ready; add healthChecks"
        }
        () => return None,
    };
    Some(format!("{}: keepData {why}", app.id))
}

/// Whether an instance can start without being ready.
fn has_readiness(app: &App) -> bool {
    !app.checks.is_empty() || notifies_ready(&app.properties) || app.template().system().is_some()
}

/// What an app can change, and these copies or volumes do not have.
fn not_covered(state: &ClusterState, app: &App, covered: &[&Volume]) -> Vec<String> {
    let lacks = |volume: &&Volume| !volume.is_new && !covered.iter().any(|copy| copy.slot() == volume.slot());
    let of_app = |app: &App| {
        let owner = VolumeOwner::App(app.id.clone());
        let own = state.volumes_of(&owner).filter(|volume| app.options.volumes.iter().any(|request| request.names(volume)));
        let lent = app.options.volumes.iter().filter(|request| !request.is_own() && !request.is_read_only);
        let volumes = own.chain(lent.filter_map(|request| state.borrowed_volume(&owner, request))).filter(lacks);
        let paths = WrittenPaths::of_app(app);
        let paths = (!paths.is_empty()).then(|| format!("{paths} on the nodes of {}", app.id));
        volumes.map(ToString::to_string).chain(paths).collect_vec()
    };
    let names = named([app].into_iter().chain(state.migrated_dependencies(app)).flat_map(of_app).unique());
    let is_unmigrated = |path: &&str| !covered.iter().any(|copy| is_within(copy.owner.as_str(), path));
    let others =
        named(state.dependencies_of(app).filter(is_unmigrated).filter(|_| app.before_deploy.is_none()).map(str::to_owned));
    let others =
        (!others.is_empty()).then(|| format!("not covered, because {} has no beforeDeploy: the data of {others}", app.id));
    (!names.is_empty()).then(|| format!("not covered: {names}")).into_iter().chain(others).collect_vec()
}

/// What the return of a set means for other apps.
fn affected(state: &ClusterState, id: &AppId, set: &KeptSet<'_>) -> Vec<String> {
    let mut warnings = Vec::new();
    for copy in set.copies.iter().unique_by(|copy| copy.owner.as_str()).take(NAMED_MAX) {
        let Some(owner) = state.apps.get(copy.owner.as_str()) else { continue };
        let name = &owner.app.id;
        let current = state.volume_of(&copy.owner, copy.instance, &copy.name);
        if current.is_some_and(|volume| volume.agent != copy.agent) {
            warnings.push(format!("{name} returns to {}, which has the copy", copy.host));
        }
        if current.is_some_and(|volume| state.whole_round_of(volume).is_some()) {
            warnings.push(format!("{name} has no standby until a new round has copied the returned data"));
        }
        let had = copy.version.and_then(|version| owner.versions.range(version..).next());
        if name != id && had.is_some_and(|(_, had)| !state.has_program_of(had, &owner.app)) {
            warnings.push(format!("{name} has got another version since the copy, and keeps it"));
        }
        let clients = state.apps.values().map(|record| &record.app);
        let clients = clients.filter(|app| app.id != *id && app.id != *name && state.depends_on(app, name.as_str()));
        let clients = named(clients.map(|app| app.id.to_string()));
        warnings
            .extend((!clients.is_empty()).then(|| format!("what {clients} wrote to {name} since the copy is replaced too")));
    }
    warnings
}

/// A sentence for each node that is not up, and has a task that the return must stop. An instance with a replaced volume would serve beside
/// its successor, and one of the app could write the returned data with the newer program.
fn unstoppable(state: &ClusterState, id: &AppId, set: &KeptSet<'_>) -> Vec<String> {
    let replaced = set.copies.iter().filter_map(|copy| state.volume_of(&copy.owner, copy.instance, &copy.name));
    let tasks = replaced.flat_map(|volume| state.tasks_of_volume(&volume.id)).chain(state.tasks_of_app(id));
    let lost = tasks.filter(|task| state.agents.get(&task.agent).is_some_and(|agent| !agent.is_up()));
    let sentences = lost.unique_by(|task| task.agent.as_str()).take(NAMED_MAX).map(|task| {
        let (name, host) = (task.spec.workload.name(), &task.host);
        format!("{name} may still run on {host}: make sure that {host} is off, or cut off from all clients and other nodes")
    });
    sentences.collect_vec()
}

/// The warning about the jobs that may write the data of a set with a newer program. Jobs have no history to return to, and no
/// dependencies that would show which data they use.
fn newer_jobs(state: &ClusterState, set: &KeptSet<'_>) -> Option<String> {
    let groups: BTreeSet<_> = set.copies.iter().map(|copy| copy.owner.group()).chain([set.kept.app.group()]).collect();
    let is_near = |job: &&Job| {
        let own = VolumeOwner::of_job(job).group();
        groups.iter().any(|group| overlaps(group.as_str(), own.as_str()))
    };
    let jobs = state.jobs.values().map(|entry| &entry.job).filter(|job| !job.disabled && job.changed_at > set.kept.version);
    let names = named(jobs.filter(is_near).sorted_by_key(|job| job.options.group.is_none()).map(|job| job.name.to_string()));
    (!names.is_empty()).then(|| {
        format!(
            "jobs do not return, and these were defined after that version: {names}. If they write this data, first disable them or \
             apply their earlier definitions"
        )
    })
}

fn named(names: impl Iterator<Item = String>) -> String {
    let names = names.collect_vec();
    let more = if names.len() > NAMED_MAX { format!(" and {} more", names.len() - NAMED_MAX) } else { String::new() };
    format!("{}{more}", names.iter().take(NAMED_MAX).join(", "))
}
