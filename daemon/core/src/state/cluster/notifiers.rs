//! The command that changes a notifier, and the rules that connect notifiers with apps, jobs and secrets.
//!
//! The rules hold for the result of a whole [list](Command::Atomic), so its commands need no order. Planners report the conflicts, and
//! `apply` rejects a command that has any.

use crate::model::apps::app::App;
use crate::model::cluster::notice::Subject;
use crate::model::cluster::notifier::{Channel, NOTIFIERS_MAX, Notifier, Notify, Setting};
use crate::model::event::EventKind;
use crate::model::ids::{AppId, JobName, NotifierName, SecretName};
use crate::model::jobs::job::{Job, Trigger};
use crate::model::time::Timestamp;
use crate::state::{ClusterState, Command, EventSink, Rejection};
use itertools::Itertools;
use std::collections::{BTreeMap, VecDeque};

/// Most apps and jobs in the message about a notifier that is in use.
const USERS_SHOWN: usize = 5;

/// A rule about notifiers that a change would violate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum NotifierConflict {
    /// An app or a job names a notifier that does not exist.
    #[error("there is no notifier {1}: declare it in `notifiers`, or name one that `drover notifiers list` shows")]
    Unknown(Subject, NotifierName),
    /// The `ping` of a job names a secret that does not exist.
    #[error("the secret {1} does not exist: set it with `drover secrets set {1}`")]
    NoPingSecret(JobName, SecretName),
    /// A notifier names a secret that does not exist, in this member.
    #[error("the secret {2} does not exist: set it with `drover secrets set {2}`")]
    NoSecret(NotifierName, &'static str, SecretName),
    /// A notifier names a job that does not exist.
    #[error("there is no job {1}: define it, with or without a schedule")]
    NoJob(NotifierName, JobName),
    /// A notifier names a job that runs the service of an app.
    #[error(
        "job {1} runs a service of an app, which would not get the notices of {0}: give it a command, or a system of its own"
    )]
    JobInApp(NotifierName, JobName),
    /// Apps or jobs name a notifier that is to be removed.
    #[error("notifier {0} cannot be removed: take it out of `notify` of {users} first", users = users(.1))]
    InUse(NotifierName, Vec<Subject>),
    /// A notifier runs a job that is to be removed.
    #[error("job {1} cannot be removed, because notifier {0} runs it: change or delete that notifier first")]
    JobInUse(NotifierName, JobName),
    /// Each of these jobs starts the next one. The notifier runs the first, and the last names it.
    #[error("jobs would notify each other without end: {}; take {} out of `notify` of the last job", cycle(.0, .1), .0)]
    Cycle(NotifierName, Vec<JobName>),
    /// The cluster would have too many notifiers.
    #[error("a cluster may have {NOTIFIERS_MAX} notifiers at most: remove some")]
    TooMany,
}

fn users(all: &[Subject]) -> String {
    let more = (all.len() > USERS_SHOWN).then(|| format!("{} more", all.len() - USERS_SHOWN));
    all.iter().take(USERS_SHOWN).map(ToString::to_string).chain(more).collect::<Vec<_>>().join(", ")
}

fn cycle(notifier: &NotifierName, jobs: &[JobName]) -> String {
    let jobs = jobs.iter().map(JobName::as_str).collect_vec().join(", which starts ");
    format!("notifier {notifier} runs {jobs}, which notifies {notifier}")
}

impl NotifierConflict {
    /// The member with the mistake, in the definition of the app, job or notifier. Empty for a removal.
    pub fn member(&self) -> &'static str {
        match self {
            Self::Unknown(..) => "/notify",
            Self::NoPingSecret(..) => "/ping",
            Self::NoSecret(_, member, _) => member,
            Self::NoJob(..) | Self::JobInApp(..) | Self::Cycle(..) => "/job",
            Self::InUse(..) | Self::JobInUse(..) | Self::TooMany => "",
        }
    }
}

/// A state with the definitions that commands write. `None`: it is removed.
pub(crate) struct Outcome<'a> {
    state: &'a ClusterState,
    pub(crate) apps: BTreeMap<&'a AppId, Option<&'a App>>,
    pub(crate) jobs: BTreeMap<&'a JobName, Option<&'a Job>>,
    notifiers: BTreeMap<&'a NotifierName, Option<&'a Notifier>>,
}

impl ClusterState {
    /// The paths in `covers` of a notifier that have no app and no job.
    pub fn unmatched_covers<'a>(&'a self, notifier: &'a Notifier) -> impl Iterator<Item = &'a str> {
        let paths = notifier.covers.iter().map(|path| path.as_str());
        paths.filter(|path| *path != "/" && !self.apps.contains_key(*path) && !self.has_workloads_in(path))
    }

    /// The apps and the jobs that name a notifier. Looks at all definitions.
    pub fn users_of_notifier(&self, name: &NotifierName) -> (Vec<&AppId>, Vec<&JobName>) {
        let apps = self.apps.iter().filter(|(_, record)| record.app.notify.notifiers.contains(name));
        let jobs = self.jobs.iter().filter(|(_, entry)| entry.job.notify.notifiers.contains(name));
        (apps.map(|(id, _)| id).collect_vec(), jobs.map(|(name, _)| name).collect_vec())
    }

    /// The notifiers that name a secret, and the jobs whose `ping` does. Looks at all jobs.
    pub fn destinations_of_secret(&self, name: &SecretName) -> (Vec<&NotifierName>, Vec<&JobName>) {
        let notifiers = self.notifiers.iter().filter(|(_, notifier)| notifier.secrets().any(|secret| secret == name));
        let jobs = self.jobs.iter().filter(|(_, entry)| entry.job.notify.ping.as_ref().and_then(Setting::secret) == Some(name));
        (notifiers.map(|(name, _)| name).collect_vec(), jobs.map(|(name, _)| name).collect_vec())
    }

    /// Whether a secret decides where masters connect, or as whom.
    pub(crate) fn is_destination(&self, name: &SecretName) -> bool {
        self.destinations_of_secret(name) != (Vec::new(), Vec::new())
    }

    /// The rules that the state would violate after these plain commands.
    pub fn notifier_conflicts(&self, commands: &[Command]) -> Vec<NotifierConflict> {
        // Every command is checked, and most clusters have no notifiers.
        let notifies = |job: &Job| !crate::is_default(&job.notify);
        let may_conflict = |command: &Command| match command {
            Command::ChangeApps { changes, .. } => {
                changes.iter().any(|change| change.to.as_ref().is_some_and(|app| !app.notify.notifiers.is_empty()))
            }
            Command::PutJob { job, .. } => !self.notifiers.is_empty() || notifies(job),
            Command::RemoveJob { .. } | Command::ChangeNotifier { .. } => true,
            _ => false,
        };
        if commands.iter().any(may_conflict) { Outcome::of(self, commands).conflicts() } else { Vec::new() }
    }

    pub(in crate::state) fn change_notifier(
        &mut self,
        name: &NotifierName,
        based_on: Option<Timestamp>,
        to: Option<&Notifier>,
        events: &mut EventSink,
    ) -> Result<(), Rejection> {
        if self.notifiers.get(name).map(|notifier| notifier.changed_at) != based_on {
            return Err(Rejection::Stale(format!("notifier {name}")));
        }
        match to {
            Some(notifier) => {
                self.notify_of_open_problems(notifier, events.at);
                self.notifiers.insert(name.clone(), notifier.clone());
            }
            None => {
                self.notifiers.remove(name);
                self.outbox.queues.remove(name);
            }
        }
        events.push(EventKind::NotifierChanged { name: name.clone(), is_removed: to.is_none() });
        Ok(())
    }
}

impl<'a> Outcome<'a> {
    pub(crate) fn of(state: &'a ClusterState, commands: &'a [Command]) -> Self {
        let mut after = Outcome { state, apps: BTreeMap::new(), jobs: BTreeMap::new(), notifiers: BTreeMap::new() };
        for command in commands {
            match command {
                Command::ChangeApps { changes, .. } => after.apps.extend(changes.iter().map(|one| (&one.id, one.to.as_ref()))),
                Command::PutJob { job, .. } => _ = after.jobs.insert(&job.name, Some(job)),
                Command::RemoveJob { name, children, .. } => {
                    after.jobs.insert(name, None);
                    after.jobs.extend(children.iter().map(|child| (&child.job.name, Some(&child.job))));
                }
                Command::ChangeNotifier { name, to, .. } => _ = after.notifiers.insert(name, to.as_deref()),
                _ => {}
            }
        }
        after
    }

    pub(crate) fn conflicts(&self) -> Vec<NotifierConflict> {
        let mut conflicts = Vec::new();
        self.check_users(&mut conflicts);
        self.check_notifiers(&mut conflicts);
        if !self.jobs.is_empty() || !self.notifiers.is_empty() {
            self.check_jobs_of_notifiers(&mut conflicts);
        }
        conflicts
    }

    fn job(&self, name: &JobName) -> Option<&'a Job> {
        self.jobs.get(name).copied().unwrap_or_else(|| self.state.jobs.get(name).map(|entry| &entry.job))
    }

    fn notifier(&self, name: &NotifierName) -> Option<&'a Notifier> {
        self.notifiers.get(name).copied().unwrap_or_else(|| self.state.notifiers.get(name))
    }

    fn all_notifiers(&self) -> impl Iterator<Item = &'a Notifier> {
        let kept = self.state.notifiers.values().filter(|notifier| !self.notifiers.contains_key(&notifier.name));
        kept.chain(self.notifiers.values().copied().flatten())
    }

    /// What the new definitions of apps and jobs name must exist.
    fn check_users(&self, conflicts: &mut Vec<NotifierConflict>) {
        let unknown = |notify: &'a Notify| notify.notifiers.iter().filter(|name| self.notifier(name).is_none()).cloned();
        for app in self.apps.values().copied().flatten() {
            conflicts.extend(unknown(&app.notify).map(|name| NotifierConflict::Unknown(Subject::App(app.id.clone()), name)));
        }
        for job in self.jobs.values().copied().flatten() {
            conflicts.extend(unknown(&job.notify).map(|name| NotifierConflict::Unknown(Subject::Job(job.name.clone()), name)));
            let secret = job.notify.ping.as_ref().and_then(Setting::secret);
            let missing = secret.filter(|name| !self.state.secrets.contains_key(*name));
            conflicts.extend(missing.map(|name| NotifierConflict::NoPingSecret(job.name.clone(), name.clone())));
        }
    }

    /// New notifiers must have their secrets, and removed ones no users.
    fn check_notifiers(&self, conflicts: &mut Vec<NotifierConflict>) {
        for (&name, notifier) in &self.notifiers {
            if let Some(notifier) = notifier {
                let member = if matches!(notifier.channel, Channel::Mail(_)) { "/mail" } else { "/webhook" };
                let missing = notifier.secrets().filter(|secret| !self.state.secrets.contains_key(*secret));
                conflicts.extend(missing.map(|secret| NotifierConflict::NoSecret(name.clone(), member, secret.clone())));
                continue;
            }
            let (apps, jobs) = self.state.users_of_notifier(name);
            let apps = apps.into_iter().filter(|id| !self.apps.contains_key(id)).cloned().map(Subject::App);
            let jobs = jobs.into_iter().filter(|job| !self.jobs.contains_key(job)).cloned().map(Subject::Job);
            let users: Vec<Subject> = apps.chain(jobs).collect_vec();
            conflicts.extend((!users.is_empty()).then(|| NotifierConflict::InUse(name.clone(), users)));
        }
        if !self.notifiers.is_empty() && self.all_notifiers().count() > NOTIFIERS_MAX {
            conflicts.push(NotifierConflict::TooMany);
        }
    }

    /// The job of each notifier must exist, and must not lead back to the notifier.
    fn check_jobs_of_notifiers(&self, conflicts: &mut Vec<NotifierConflict>) {
        let mut new_children = None;
        for (name, job) in
            self.all_notifiers().filter_map(|notifier| Some((&notifier.name, notifier.job()?))).take(NOTIFIERS_MAX)
        {
            conflicts.extend(match self.job(job) {
                None if self.state.jobs.contains_key(job) => Some(NotifierConflict::JobInUse(name.clone(), job.clone())),
                None => Some(NotifierConflict::NoJob(name.clone(), job.clone())),
                Some(found) if found.options.app_of_service().is_some() => {
                    Some(NotifierConflict::JobInApp(name.clone(), job.clone()))
                }
                Some(_) => {
                    let path = self.path_to(name, job, new_children.get_or_insert_with(|| self.new_children()));
                    path.map(|path| NotifierConflict::Cycle(name.clone(), path))
                }
            });
        }
    }

    /// The new definitions of jobs, by each of their parents.
    fn new_children(&self) -> BTreeMap<&'a JobName, Vec<&'a JobName>> {
        let mut children: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for job in self.jobs.values().copied().flatten() {
            if let Trigger::Parents(parents) = &job.trigger {
                parents.iter().for_each(|parent| children.entry(parent).or_default().push(&job.name));
            }
        }
        children
    }

    /// The shortest chain from `first` to a job that names the notifier. A job starts its children, and the jobs of its notifiers.
    fn path_to(
        &self,
        notifier: &NotifierName,
        first: &'a JobName,
        new_children: &BTreeMap<&'a JobName, Vec<&'a JobName>>,
    ) -> Option<Vec<JobName>> {
        let mut started_by: BTreeMap<&JobName, Option<&JobName>> = BTreeMap::new();
        started_by.insert(first, None);
        let mut open = VecDeque::from([first]);
        while let Some(name) = open.pop_front() {
            let Some(job) = self.job(name) else { continue };
            if job.notify.notifiers.contains(notifier) {
                let mut path: Vec<JobName> = std::iter::successors(Some(name), |name| started_by[*name]).cloned().collect();
                path.reverse();
                return Some(path);
            }
            let kept = self.state.children_of(name).filter(|child| !self.jobs.contains_key(child));
            let notified = job.notify.notifiers.iter().filter_map(|name| self.notifier(name)?.job());
            for next in kept.chain(new_children.get(name).into_iter().flatten().copied()).chain(notified) {
                started_by.entry(next).or_insert_with(|| {
                    open.push_back(next);
                    Some(name)
                });
            }
        }
        None
    }
}
