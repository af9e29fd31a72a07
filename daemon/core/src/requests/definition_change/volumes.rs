//! The errors and warnings of `plan` and `apply` about volumes: an `of` that can never be satisfied, and data that a definition no
//! longer names.

use crate::model::apps::app::App;
use crate::model::jobs::job::Job;
use crate::model::volumes::volume::{Volume, VolumeOwner, VolumeRequest};
use crate::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of volumes that a warning names.
const NAMED_MAX: usize = 3;

/// An invalid `of`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BadLoan {
    /// The app or job with the entry.
    pub user: VolumeOwner,
    /// The index of the entry in its `volumes`.
    pub index: usize,
    /// What is wrong.
    pub why: String,
}

/// The volumes of all definitions after a request.
struct After<'a> {
    state: &'a ClusterState,
    /// Those that the request defines or removes.
    changed: BTreeMap<VolumeOwner, &'a [VolumeRequest]>,
}

impl<'a> After<'a> {
    fn requests_of(&self, owner: &VolumeOwner) -> &'a [VolumeRequest] {
        self.changed.get(owner).copied().unwrap_or_else(|| self.state.requests_of(owner))
    }

    /// The apps and jobs that `of` can mean, and that have or will have the volume.
    fn lenders(&self, user: &VolumeOwner, request: &VolumeRequest) -> Vec<VolumeOwner> {
        let mut owners = request.of.as_deref().map(|of| user.neighbours(of)).unwrap_or_default();
        owners.retain(|owner| !request.is_shared || matches!(owner, VolumeOwner::App(_)));
        owners.retain(|owner| {
            let is_defined = self.requests_of(owner).iter().any(|own| own.is_own() && own.name == request.name);
            owner != user && (is_defined || self.state.volume_of(owner, 0, &request.name).is_some())
        });
        owners
    }

    /// Those that must run before `user` can.
    fn awaited_by(&self, user: &VolumeOwner, request: &VolumeRequest) -> Vec<VolumeOwner> {
        let exists = self.state.borrowed_volume(user, request).is_some_and(|volume| !volume.is_new);
        if exists || request.is_shared { Vec::new() } else { self.lenders(user, request) }
    }

    /// The apps and jobs that would never run, because they wait for each other's first run or for those that do.
    fn deadlocked(&self) -> BTreeSet<VolumeOwner> {
        let mut open: Vec<VolumeOwner> =
            self.changed.iter().filter(|(_, all)| !all.is_empty()).map(|(user, _)| user.clone()).collect_vec();
        // How many owners each one waits for, and the reverse.
        let mut waits: BTreeMap<VolumeOwner, usize> = BTreeMap::new();
        let mut borrowers: BTreeMap<VolumeOwner, Vec<VolumeOwner>> = BTreeMap::new();
        while let Some(user) = open.pop() {
            if waits.contains_key(&user) {
                continue;
            }
            let owners: Vec<VolumeOwner> =
                self.requests_of(&user).iter().flat_map(|request| self.awaited_by(&user, request)).collect_vec();
            owners.iter().for_each(|owner| borrowers.entry(owner.clone()).or_default().push(user.clone()));
            waits.insert(user, owners.len());
            open.extend(owners);
        }
        open.extend(waits.iter().filter(|(_, count)| **count == 0).map(|(user, _)| user.clone()));
        while let Some(owner) = open.pop() {
            for user in borrowers.remove(&owner).into_iter().flatten() {
                let count = waits.entry(user.clone()).or_default();
                *count = count.saturating_sub(1);
                open.extend((*count == 0).then_some(user));
            }
        }
        waits.into_iter().filter(|(_, count)| *count > 0).map(|(user, _)| user).collect()
    }
}

/// The errors of the entries with `of` that these definitions add. `removed`: the apps and jobs that the request removes.
pub(super) fn errors<'a>(
    state: &'a ClusterState,
    apps: &'a [App],
    jobs: &'a [Job],
    removed: impl Iterator<Item = VolumeOwner>,
) -> Vec<BadLoan> {
    let apps = apps.iter().map(|app| (VolumeOwner::App(app.id.clone()), app.options.volumes.as_slice()));
    let defined = apps.chain(jobs.iter().map(|job| (VolumeOwner::of_job(job), job.options.volumes.as_slice())));
    if defined.clone().all(|(_, requests)| requests.iter().all(VolumeRequest::is_own)) {
        return Vec::new();
    }
    let after = After { state, changed: removed.map(|owner| (owner, &[][..])).chain(defined).collect() };
    let deadlocked = after.deadlocked();
    let shares = |own: &VolumeRequest, name: &str| own.is_own() && own.is_shared && own.name == name;
    let mut errors = Vec::new();
    for (user, requests) in &after.changed {
        for (index, request @ VolumeRequest { name, .. }) in requests.iter().enumerate() {
            let Some(of) = request.of.as_deref().filter(|_| !state.requests_of(user).contains(request)) else { continue };
            // The reader reports these.
            if user.neighbours(of).iter().all(|owner| owner == user) {
                continue;
            }
            let why = match after.lenders(user, request).as_slice() {
                [] => format!("no other app or job {of} of the group {} has a volume {name}; define that too", user.group()),
                [app, _] => {
                    format!("both the app {app} and the job {of} have a volume {name}; write {app} for the app, or rename one")
                }
                [app] if request.is_shared && !after.requests_of(app).iter().any(|own| shares(own, name)) => {
                    format!("{app} does not share its volume {name}; set shared there too")
                }
                _ if after.awaited_by(user, request).iter().any(|owner| deadlocked.contains(owner)) => {
                    format!("{of} would never make its volume {name}: with `of`, apps and jobs wait for each other's first run")
                }
                _ => continue,
            };
            errors.push(BadLoan { user: user.clone(), index, why });
        }
    }
    errors
}

/// A warning for each app and job whose definition no longer names volumes with data after these commands.
pub fn warn_if_left(state: &ClusterState, commands: &[Command]) -> Vec<String> {
    if state.volumes.is_empty() {
        return Vec::new();
    }
    let owner_of = |name| state.jobs.get(name).map(|entry| VolumeOwner::of_job(&entry.job));
    let mut changed: Vec<(VolumeOwner, Option<&[VolumeRequest]>)> = Vec::new();
    for command in commands.iter().flat_map(Command::members) {
        match command {
            Command::ChangeApps { changes, .. } => changed.extend(changes.iter().map(|change| {
                (VolumeOwner::App(change.id.clone()), change.to.as_ref().map(|app| app.options.volumes.as_slice()))
            })),
            Command::PutJob { job, .. } => changed.extend(owner_of(&job.name).map(|before| {
                let is_same_group = before == VolumeOwner::of_job(job);
                (before, Some(if is_same_group { job.options.volumes.as_slice() } else { &[] }))
            })),
            Command::RemoveJob { name, .. } => changed.extend(owner_of(name).map(|before| (before, None))),
            _ => {}
        }
    }
    changed.into_iter().filter_map(|(owner, after)| left_behind(state, &owner, after)).collect_vec()
}

/// `after`: `None` if the owner is removed.
fn left_behind(state: &ClusterState, owner: &VolumeOwner, after: Option<&[VolumeRequest]>) -> Option<String> {
    let own = || after.into_iter().flatten().filter(|request| request.is_own());
    let is_left = |volume: &&Volume| !volume.is_new && state.is_volume_named(volume) && !own().any(|own| own.names(volume));
    let mut left = state.volumes_of(owner).filter(is_left).peekable();
    let first = left.peek()?.to_string();
    let named: Vec<String> = left.by_ref().take(NAMED_MAX).map(|volume| format!("{volume} on {}", volume.host)).collect_vec();
    let more = Some(left.count()).filter(|more| *more > 0).map(|more| format!(" and {more} more")).unwrap_or_default();
    let added = own().find(|own| state.volumes_of(owner).all(|volume| volume.name != own.name));
    let what = match (after, added) {
        (None, _) => "is removed, and leaves".to_owned(),
        (_, Some(added)) => format!("starts with an empty volume {}, and no longer mounts", added.name),
        (_, None) => "no longer mounts".to_owned(),
    };
    Some(format!("{owner} {what} {}{more}. The data stays; `drover volumes show {first}` shows it", named.join(", ")))
}
