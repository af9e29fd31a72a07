//! Plans `drover delete`: removes the definitions that a set of files names, as one command, and finds their data. Called by the leader's
//! HTTP handler. The client deletes the data afterwards.
//!
//! Everything is found by the names in the files, and not through definitions in the state. So a repeated request finds what is left.
//! Whatever something outside the stack uses is kept, or else the request is rejected.

use crate::decide::change::{self, Edit};
use crate::model::cluster::notifier::{Notifier, Setting, without_name};
use crate::model::cluster::ownership::Ownership;
use crate::model::cluster::permissions::is_within;
use crate::model::cluster::principal::Grant;
use crate::model::ids::{AppId, DeploymentId, GroupId, JobName, NotifierName, OwnerName, SecretName};
use crate::model::jobs::job::Job;
use crate::model::time::Timestamp;
use crate::model::volumes::backup::BackupRecord;
use crate::model::volumes::volume::{Volume, VolumeOwner};
use crate::requests::job_change::plan_removals;
use crate::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

/// Why something in a group of the stack is kept.
const NOT_NAMED: &str = "the files do not name it";

/// What a set of files names. It need not exist.
#[derive(Debug, Clone, Default)]
pub struct Stack {
    /// Its apps, and its jobs with their groups.
    pub workloads: BTreeSet<VolumeOwner>,
    /// Its notifiers.
    pub notifiers: BTreeSet<NotifierName>,
    /// The secrets that its definitions name.
    pub secrets: BTreeSet<SecretName>,
    /// Further groups whose contents are listed as kept.
    pub groups: BTreeSet<GroupId>,
    /// The owner with which it was applied.
    pub owner: Option<OwnerName>,
}

/// A part of a stack, or something beside it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Part<'a> {
    /// An app.
    App(&'a AppId),
    /// A job.
    Job(&'a JobName),
    /// A notifier.
    Notifier(&'a NotifierName),
    /// A volume, or a copy of one.
    Volume(&'a Volume),
    /// The backups of an instance. There may be none, but still data that an interrupted deletion has left.
    Backups(&'a BackupRecord),
    /// A secret.
    Secret(&'a SecretName),
}

/// What the deletion of a stack does on one state.
#[derive(Debug, Default)]
pub struct Plan<'a> {
    /// What to propose: [at most one command](ClusterState::atomic).
    pub commands: Vec<Command>,
    /// The definitions that it removes.
    pub definitions: Vec<Part<'a>>,
    /// The data that only the stack uses, in an order in which it can be deleted.
    pub data: Vec<Part<'a>>,
    /// What the files name or their groups contain, and what stays even so. Each has its reason.
    pub kept: Vec<(Part<'a>, String)>,
    /// The number of the stack's tasks on reachable nodes.
    pub tasks: usize,
}

/// Plans the deletion. `deployment`: the id for a new deployment.
///
/// # Errors
/// All reasons why a definition cannot be removed, as sentences.
pub fn plan<'a>(
    state: &'a ClusterState,
    stack: &Stack,
    grant: &Grant,
    limits: change::Limits,
    deployment: DeploymentId,
    now: Timestamp,
) -> Result<Plan<'a>, Vec<String>> {
    let (finder, mut plan) = (Finder::new(state, stack), Plan::default());
    finder.add_workloads(&mut plan);
    let notifiers = finder.add_notifiers(grant, &mut plan);
    finder.add_volumes_and_backups(&mut plan);
    finder.add_secrets(&notifiers, &mut plan);
    let reachable = state.tasks.values().filter(|task| task.unreachable_since.is_none());
    plan.tasks =
        reachable.filter_map(|task| VolumeOwner::of_task(&task.spec)).filter(|it| stack.workloads.contains(it)).count();

    let mut errors = finder.conflicts();
    let edits: BTreeMap<AppId, Edit> = finder.apps().map(|id| (id.clone(), Edit::Remove)).collect();
    if !edits.is_empty() {
        let request = change::Request { edits, force: true, kill_first: BTreeSet::new(), deployment, now };
        match change::plan_within(state, limits, request) {
            Ok(mut apps) => {
                // A deployment that it cancels may also have apps of others.
                apps.take_over_steps(state, |_| true);
                plan.commands.push(apps.command());
            }
            Err(error) => errors.push(error.to_string()),
        }
    }
    match plan_removals(state, &finder.jobs().map(|job| &job.name).collect::<BTreeSet<_>>(), &BTreeSet::new(), now) {
        Ok(removals) => plan.commands.extend(removals),
        Err(rejected) => errors.extend(rejected.iter().map(ToString::to_string)),
    }
    plan.commands.extend(notifiers.iter().map(|notifier| {
        let (name, based_on) = (notifier.name.clone(), Some(notifier.changed_at));
        Command::ChangeNotifier { name, based_on, to: None, owner: None, at: now }
    }));
    errors.extend(state.notifier_conflicts(&plan.commands).iter().map(ToString::to_string));
    plan.commands = state.atomic(plan.commands);
    if errors.is_empty() { Ok(plan) } else { Err(errors) }
}

struct Finder<'a, 's> {
    state: &'a ClusterState,
    stack: &'s Stack,
    /// The groups of the stack's apps and jobs. A job without a group adds none.
    groups: BTreeSet<GroupId>,
    /// The apps and jobs that stay.
    others: Vec<VolumeOwner>,
}

impl<'a, 's> Finder<'a, 's> {
    fn new(state: &'a ClusterState, stack: &'s Stack) -> Self {
        let grouped = stack.workloads.iter().filter(|it| !matches!(it, VolumeOwner::Job { group: None, .. }));
        let apps = state.apps.keys().cloned().map(VolumeOwner::App);
        let all = apps.chain(state.jobs.values().map(|entry| VolumeOwner::of_job(&entry.job)));
        let others = all.filter(|it| !stack.workloads.contains(it)).collect_vec();
        Self { state, stack, groups: grouped.map(VolumeOwner::group).collect(), others }
    }

    /// The stack's apps that exist.
    fn apps(&self) -> impl Iterator<Item = &'a AppId> {
        self.state.apps.keys().filter(|id| self.stack.workloads.contains(&VolumeOwner::App(AppId::clone(id))))
    }

    /// The stack's jobs that exist. A job with the same name in another group is that of another copy of the files.
    fn jobs(&self) -> impl Iterator<Item = &'a Job> {
        self.state.jobs.values().map(|entry| &entry.job).filter(|job| self.stack.workloads.contains(&VolumeOwner::of_job(job)))
    }

    /// Whether a path is worth naming if it stays. The root group would name the whole cluster.
    fn is_near(&self, path: &str) -> bool {
        self.groups.iter().chain(&self.stack.groups).any(|group| *group != GroupId::root() && is_within(path, group.as_str()))
    }

    fn add_workloads(&self, plan: &mut Plan<'a>) {
        plan.definitions.extend(self.apps().map(Part::App).chain(self.jobs().map(|job| Part::Job(&job.name))));
        let named: BTreeSet<&str> = self.stack.workloads.iter().map(VolumeOwner::as_str).collect();
        for other in &self.others {
            let reason = match named.contains(other.as_str()) {
                true => format!("it belongs to the group {}", other.group()),
                false if self.is_near(other.group().as_str()) => NOT_NAMED.to_owned(),
                false => continue,
            };
            let part = match other {
                VolumeOwner::App(id) => self.state.apps.get(id).map(|record| Part::App(&record.app.id)),
                VolumeOwner::Job { name, .. } => self.state.jobs.get(name).map(|entry| Part::Job(&entry.job.name)),
            };
            plan.kept.extend(part.map(|part| (part, reason)));
        }
    }

    /// Returns those that are removed.
    fn add_notifiers(&self, grant: &Grant, plan: &mut Plan<'a>) -> Vec<&'a Notifier> {
        let mut removed = Vec::new();
        for notifier in self.stack.notifiers.iter().filter_map(|name| self.state.notifiers.get(name)) {
            let (apps, jobs) = self.state.users_of_notifier(&notifier.name);
            let users: BTreeSet<&str> =
                apps.iter().map(|id| id.as_str()).chain(jobs.iter().map(|name| name.as_str())).collect();
            let is_served = |other: &&VolumeOwner| match other {
                _ if users.contains(other.as_str()) => true,
                VolumeOwner::App(id) => notifier.covers_path(id.as_str()),
                VolumeOwner::Job { name, .. } => {
                    let contact = self.state.jobs.get(name).map_or("", |entry| entry.job.contact.as_str());
                    notifier.covers_path(other.group().as_str())
                        || contact.split([',', ';']).any(|address| notifier.serves_owner(without_name(address)))
                }
            };
            let reason = match notifier.owner.as_ref().filter(|owner| Some(*owner) != self.stack.owner.as_ref()) {
                Some(owner) => format!("it belongs to the owner {owner}"),
                None if notifier.covers_path("/") => "it covers the whole cluster".to_owned(),
                None if let Some(other) = self.others.iter().find(is_served) => format!("it also serves {other}"),
                None if *grant != Grant::Admin => "only an administrator may delete it".to_owned(),
                None => {
                    plan.definitions.push(Part::Notifier(&notifier.name));
                    removed.push(notifier);
                    continue;
                }
            };
            plan.kept.push((Part::Notifier(&notifier.name), reason));
        }
        removed
    }

    /// The volumes of the stack that others mount, each with one of these.
    fn loans(&self) -> impl Iterator<Item = (&'a Volume, &VolumeOwner)> {
        let requests = self.others.iter().flat_map(|user| self.state.requests_of(user).iter().map(move |it| (user, it)));
        let loans = requests.filter_map(|(user, request)| Some((self.state.borrowed_volume(user, request)?, user)));
        loans.filter(|(volume, _)| self.stack.workloads.contains(&volume.owner))
    }

    fn add_volumes_and_backups(&self, plan: &mut Plan<'a>) {
        let state = self.state;
        // A backup has all volumes of an instance, so they only go together.
        let borrowers: BTreeMap<&VolumeOwner, &VolumeOwner> =
            self.loans().map(|(volume, user)| (&volume.owner, user)).collect();
        let volumes = state.copies.all().chain(state.volumes.values()).map(|volume| (&volume.owner, Part::Volume(volume)));
        let backups =
            state.backups.records.values().filter_map(|record| Some((record.subject.owner()?, Part::Backups(record))));
        let others: BTreeSet<&VolumeOwner> = self.others.iter().collect();
        for (owner, part) in volumes.chain(backups) {
            let is_empty = matches!(part, Part::Backups(record) if record.newest().is_none());
            let reason = match borrowers.get(owner) {
                Some(user) => format!("{user} mounts a volume of {owner}"),
                None if self.stack.workloads.contains(owner) => {
                    plan.data.push(part);
                    continue;
                }
                None if !self.is_near(owner.group().as_str()) => continue,
                None if others.contains(owner) => format!("{owner} uses it"),
                None => NOT_NAMED.to_owned(),
            };
            plan.kept.extend((!is_empty).then_some((part, reason)));
        }
        for (address, removed) in state.backups.removed.iter() {
            let is_own = |record: &&BackupRecord| record.subject.owner().is_some_and(|it| self.stack.workloads.contains(it));
            let records = removed.records.values().filter(is_own).filter(|record| record.newest().is_some());
            plan.kept.extend(records.map(|it| (Part::Backups(it), format!("they are in the removed destination {address}"))));
        }
    }

    /// A secret is only the stack's own in one of its groups: its copies may all name the login of a registry.
    fn add_secrets(&self, notifiers: &[&Notifier], plan: &mut Plan<'a>) {
        let (state, staying) = (self.state, self.others.iter().map(VolumeOwner::as_str).collect::<BTreeSet<_>>());
        let is_in = |group: &GroupId, name: &SecretName| match *group == GroupId::root() {
            true => name.as_str().matches('/').count() == 1,
            false => is_within(name.as_str(), group.as_str()),
        };
        let user_of = |name: &SecretName| {
            let ((apps, jobs), (destinations, pinging)) = (state.users_of_secret(name), state.destinations_of_secret(name));
            let jobs = jobs.into_iter().map(|job| &job.name).chain(pinging).map(JobName::as_str);
            let workload = apps.into_iter().map(|app| app.id.as_str()).chain(jobs).find(|user| staying.contains(user));
            let notifier = destinations.into_iter().find(|name| notifiers.iter().all(|removed| removed.name != **name));
            let setting = || state.settings_with_secret(name).next().map(|key| format!("the setting {key}"));
            workload.map(str::to_owned).or_else(|| Some(format!("notifier {}", notifier?))).or_else(setting)
        };
        for name in state.secrets.keys().filter(|name| self.stack.secrets.contains(*name) || self.is_near(name.as_str())) {
            let reason = match user_of(name) {
                Some(user) => format!("{user} uses it"),
                None if !self.stack.secrets.contains(name) => NOT_NAMED.to_owned(),
                None if !self.groups.iter().any(|group| is_in(group, name)) => {
                    "it is outside the groups of the files".to_owned()
                }
                None => {
                    plan.data.push(Part::Secret(name));
                    continue;
                }
            };
            plan.kept.push((Part::Secret(name), reason));
        }
    }

    /// Why apps and jobs cannot be removed. [`plan_removals`] finds the children of jobs.
    fn conflicts(&self) -> Vec<String> {
        let state = self.state;
        let of_other = |what: &str, ownership: &Option<Ownership>| {
            let owner = ownership.as_ref().map(|it| &it.owner).filter(|owner| Some(*owner) != self.stack.owner.as_ref())?;
            Some(format!("{what} belongs to the owner {owner}; if these are its files, add --owner {owner}"))
        };
        let apps = self.apps().collect_vec();
        let mut errors = apps.iter().filter_map(|id| of_other(id.as_str(), &state.apps.get(*id)?.ownership)).collect_vec();
        errors.extend(self.jobs().filter_map(|job| of_other(job.name.as_str(), &state.jobs.get(&job.name)?.record.ownership)));
        for other in &self.others {
            let needed = apps.iter().find(|id| match other {
                VolumeOwner::App(own) => state.apps.get(own).is_some_and(|record| state.depends_on(&record.app, id.as_str())),
                VolumeOwner::Job { name, .. } => {
                    state.jobs.get(name).is_some_and(|it| it.job.options.app_of_service() == Some(**id))
                }
            });
            errors.extend(needed.map(|id| format!("{other} depends on {id}, and is not in the files")));
        }
        let loans = self.loans().filter(|(volume, _)| state.options_of(&volume.owner).is_some());
        errors.extend(loans.map(|(volume, user)| format!("{user} mounts {volume}, and is not in the files")));
        errors
    }
}

/// The secrets that a job names, including that of its `ping`.
pub fn secrets_of_job(job: &Job) -> impl Iterator<Item = &SecretName> {
    job.options.secrets().map(|secret| &secret.name).chain(job.notify.ping.as_ref().and_then(Setting::secret))
}
