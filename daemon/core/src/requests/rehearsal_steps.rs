//! Plans the steps of a [rehearsal](crate::model::apps::rehearsal) that its client requests. Each starts from the commands that would make
//! the change in production, which are planned but not proposed.

use crate::decide::change::{self, ChangeError, Edit};
use crate::model::apps::app::App;
use crate::model::apps::rehearsal::{LEASE, Rehearsal, RehearsalChange, RehearsalStage};
use crate::model::apps::rehearsal_path::is_copy;
use crate::model::cluster::network::Egress;
use crate::model::ids::{AppId, DeploymentId, GroupId, NAME_BYTES_MAX, VolumeId};
use crate::model::time::{Millis, Timestamp};
use crate::model::volumes::volume::{Volume, VolumeOwner};
use crate::model::volumes::volume_change::VolumeConflict;
use crate::state::{AppChange, AppRecord, ClusterState, Command};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// The longest time for which an old instance is kept after a migration, to see the result of its checks.
const CHECK_TIME_MAX: Millis = Millis::from_secs(120);

/// The deadline of an app whose old instance is kept so, if it has none.
const DEADLINE_DEFAULT: Millis = Millis::from_secs(300);

/// Why a rehearsal cannot start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StartError {
    /// The files have no apps, and remove none.
    NoApps,
    /// These apps cannot be copied: all reasons, each with its remedy.
    Obstacles(Vec<(AppId, String)>),
    /// A volume cannot be copied now.
    Volume(VolumeConflict),
    /// The node with this name has a volume and is cordoned or drained, so no task could start with the copy.
    Cordoned(String),
}

/// The command that starts a rehearsal of `commands`. `named`: the apps in the files.
///
/// # Errors
/// All that cannot be sealed, or else the first volume that cannot be copied.
pub fn start(
    state: &ClusterState,
    named: &[AppId],
    commands: &[Command],
    group: GroupId,
    egress: Egress,
    now: Timestamp,
) -> Result<Command, StartError> {
    let changes = changes_in(commands);
    let members = members(state, named, &changes);
    if members.is_empty() {
        return Err(StartError::NoApps);
    }
    let (mut obstacles, mut volumes) = (Vec::new(), BTreeMap::<VolumeId, &Volume>::new());
    for id in members.iter().copied() {
        let old = state.apps.get(id).map(running);
        let new = changes.get(id).and_then(|change| change.to.as_ref());
        let of_new = new.map(App::obstacles_to_seal).unwrap_or_default();
        let of_old = old.map(App::obstacles_to_seal).unwrap_or_default();
        let when = if new.is_some() { "in the version that runs, " } else { "" };
        let mut reasons =
            of_new.iter().cloned().chain(of_old.difference(&of_new).map(|why| format!("{when}{why}"))).collect_vec();
        let length_max = NAME_BYTES_MAX - group.as_str().len();
        reasons.extend((id.as_str().len() > length_max).then(|| format!("its id must have at most {length_max} bytes")));
        reasons.extend(is_copy(id.as_str()).then(|| "it is part of a rehearsal; name the original".to_owned()));
        obstacles.extend(reasons.into_iter().map(|why| (id.clone(), why)));
        volumes
            .extend(old.into_iter().chain(new).flat_map(|app| data_of(state, app)).map(|volume| (volume.id.clone(), volume)));
    }
    if !obstacles.is_empty() {
        return Err(StartError::Obstacles(obstacles));
    }
    volumes.values().try_for_each(|volume| state.check_copyable(volume)).map_err(StartError::Volume)?;
    let is_cordoned = |volume: &&Volume| state.agents.get(&volume.agent).is_some_and(|agent| agent.cordon.is_some());
    if let Some(volume) = volumes.values().copied().find(is_cordoned) {
        return Err(StartError::Cordoned(volume.host.clone()));
    }
    let version = |id: &AppId| state.apps.get(id).map(|record| record.app.version);
    let rehearsal = Rehearsal {
        group,
        originals: members.into_iter().map(|id| (id.clone(), version(id))).collect(),
        egress,
        started_at: now,
        until: now + LEASE,
        stage: RehearsalStage::Copying,
        why: String::new(),
        report: None,
    };
    let change = Box::new(RehearsalChange::StartRehearsal { rehearsal, volumes: volumes.into_keys().collect_vec() });
    Ok(Command::ChangeRehearsal { change, at: now })
}

/// The apps for which a rehearsal no longer stands: they have changed since its start, or `commands` change them and it has no copy.
pub fn outdated<'a>(state: &'a ClusterState, rehearsal: &'a Rehearsal, commands: &'a [Command]) -> BTreeSet<&'a AppId> {
    let others = changes_in(commands).into_keys().filter(|id| !rehearsal.originals.contains_key(*id));
    state.changed_originals(rehearsal).chain(others).collect()
}

/// The edits that create the copies of the running apps. Their data has had its migrations, so they have no `beforeDeploy`.
pub fn copies(state: &ClusterState, rehearsal: &Rehearsal) -> BTreeMap<AppId, Edit> {
    let originals = rehearsal.originals.keys().filter_map(|id| state.apps.get(id)).map(running);
    let copies = originals.map(|app| App { before_deploy: None, ..copy_of(state, rehearsal, app) });
    copies.map(|copy| (copy.id.clone(), Edit::Put(Box::new(copy)))).collect()
}

/// The edits that make the change of `commands` in a rehearsal.
pub fn edits(state: &ClusterState, rehearsal: &Rehearsal, commands: &[Command]) -> BTreeMap<AppId, Edit> {
    let edit = |change: &AppChange| {
        let id = change.id.below(&rehearsal.group);
        let Some(app) = &change.to else { return state.apps.contains_key(&id).then_some((id, Edit::Remove)) };
        let mut copy = copy_of(state, rehearsal, app);
        if state.before_deploy_of(change).is_none() {
            copy.before_deploy = None;
        } else if !copy.stops_first()
            && let Some(time) = state.apps.get(&change.id).and_then(|record| check_time(running(record)))
        {
            // The old instance stays beside a canary until each of its checks has seen the migrated data.
            (copy.rollout.canary, copy.rollout.promote) = (1, Some(time));
            copy.rollout.deadline.get_or_insert(DEADLINE_DEFAULT);
        }
        Some((id, Edit::Put(Box::new(copy))))
    };
    changes_in(commands).into_values().filter_map(edit).collect()
}

/// The copy in which a test runs by default: that of an app with instances that changes, above all one with a migration or with routes.
pub fn tested_app(state: &ClusterState, rehearsal: &Rehearsal, commands: &[Command]) -> Option<AppId> {
    let changes = changes_in(commands);
    let after = rehearsal.originals.keys().filter_map(|id| match changes.get(id) {
        Some(change) => Some((false, change.to.as_ref()?)),
        None => Some((true, running(state.apps.get(id)?))),
    });
    let with_instances = after.filter(|(_, app)| app.instances > 0);
    let best = with_instances.min_by_key(|(is_same, app)| (*is_same, app.before_deploy.is_none(), app.routes.is_empty()));
    best.map(|(_, app)| app.id.below(&rehearsal.group))
}

/// Plans edits of the copies. They cancel what is still in progress there.
///
/// # Errors
/// As for any change of apps.
pub fn deploy(
    state: &ClusterState,
    edits: BTreeMap<AppId, Edit>,
    limits: change::Limits,
    deployment: DeploymentId,
    now: Timestamp,
) -> Result<change::Plan, ChangeError> {
    change::plan_within(state, limits, change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now })
}

fn changes_in(commands: &[Command]) -> BTreeMap<&AppId, &AppChange> {
    commands.iter().flat_map(Command::app_changes).map(|change| (&change.id, change)).collect()
}

/// The apps to copy: the groups of those that change, or of all in the files if none does, and what these depend on. The root is no such
/// group: of its own apps, only those in the files count.
fn members<'a>(
    state: &'a ClusterState,
    named: &'a [AppId],
    changes: &BTreeMap<&'a AppId, &'a AppChange>,
) -> BTreeSet<&'a AppId> {
    let mut open: Vec<&AppId> = if changes.is_empty() { named.iter().collect() } else { changes.keys().copied().collect() };
    for group in open.iter().map(|id| id.group()).collect::<BTreeSet<_>>() {
        match group == GroupId::root() {
            true => open.extend(named.iter().filter(|id| id.group() == group)),
            false => open.extend(state.apps_below(group.as_str()).map(|record| &record.app.id)),
        }
    }
    let mut members = BTreeSet::new();
    while let Some(id) = open.pop() {
        if members.insert(id) {
            let new = changes.get(id).and_then(|change| change.to.as_ref());
            let paths = state.apps.get(id).map(running).into_iter().chain(new).flat_map(|app| state.dependencies_of(app));
            let records = paths.flat_map(|path| state.apps.get(path).into_iter().chain(state.apps_below(path)));
            open.extend(records.map(|record| &record.app.id).filter(|id| !is_copy(id.as_str())));
        }
    }
    members
}

/// The definition that serves. During a rollout, and after one has failed, that is the last healthy one.
fn running(record: &AppRecord) -> &App {
    record.fallback().unwrap_or(&record.app)
}

fn copy_of(state: &ClusterState, rehearsal: &Rehearsal, app: &App) -> App {
    app.copy_in(&rehearsal.group, &rehearsal.egress, state.dependencies_of(app))
}

/// The volumes with data that the copy of a definition mounts.
fn data_of<'a>(state: &'a ClusterState, app: &App) -> Vec<&'a Volume> {
    let (owner, requests) = (VolumeOwner::App(app.id.clone()), &app.options.volumes);
    let is_mounted = |volume: &&Volume| {
        volume.instance < app.instances_in_rehearsal().max(1) && requests.iter().any(|request| request.names(volume))
    };
    let borrowed = requests.iter().filter_map(|request| state.borrowed_volume(&owner, request));
    state.volumes_of(&owner).filter(is_mounted).chain(borrowed).filter(|volume| !volume.is_new).collect_vec()
}

/// The time within which each health check of an app has a new result. `None` without checks, or if that is too long to wait for.
fn check_time(app: &App) -> Option<Millis> {
    let times = app.checks.health.iter().map(|check| Millis(check.interval.0.saturating_add(check.timeout.0)));
    times.max().filter(|time| *time <= CHECK_TIME_MAX)
}
