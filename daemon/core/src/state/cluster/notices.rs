//! How notices enter and leave the [outbox](crate::model::cluster::notice::Outbox), and which ones other commands cause.
//!
//! Nothing here has an effect in a cluster without notifiers and pings, so logs of earlier versions lead to the same state as before.
//! The constants are part of the replicated behaviour: they may only change with the cluster version.

use crate::model::apps::rehearsal_path::is_copy;
use crate::model::cluster::feature::Feature;
use crate::model::cluster::notice::{Alarm, Cause, Notice, PROBLEMS_MAX, Queue, Receipt, Subject};
use crate::model::cluster::notifier::{NAMED_MAX, Notifier, is_mail_address, without_name};
use crate::model::ids::{AgentId, JobName, NotifierName};
use crate::model::jobs::job::{Job, Run};
use crate::model::json::json_bytes;
use crate::model::tasks::run_spec;
use crate::model::time::{Millis, Timestamp};
use crate::state::{ClusterState, Rejection, RunOutcome};
use itertools::Itertools;
use std::collections::BTreeSet;

/// Most waiting notices of one notifier.
pub const NOTICES_MAX: usize = 2000;

/// Their largest size in bytes, and that of all notifiers together.
const QUEUE_BYTES_MAX: u64 = 1 << 20;
const OUTBOX_BYTES_MAX: u64 = 16 << 20;

/// Most waiting pings of all jobs, and their largest size in bytes.
const PINGS_MAX: usize = 10_000;
const PING_BYTES_MAX: u64 = 4 << 20;

/// A recipient gets this many messages without a pause.
pub(crate) const BURST: u64 = 5;

/// After those, the time between two messages. It is also the time in which the recipient earns one more.
pub(crate) const PACE: Millis = Millis::from_secs(20);

/// A notifier, and the address of an owner if that gets the notice.
type Addressee = (NotifierName, Option<String>);

impl ClusterState {
    /// The alarm of an app, a job or a node.
    pub fn alarm(&self, subject: &Subject) -> Option<Alarm> {
        if self.alarms.is_empty() { None } else { self.alarms.get(&subject.to_string()).copied() }
    }

    /// Whether any notifier gets the notices of a subject.
    pub fn has_addressees(&self, subject: &Subject) -> bool {
        self.addressees(subject).next().is_some()
    }

    /// The addresses in the contact of a job that get mail, each with the first notifier that serves its domain.
    fn owners_of<'a>(&'a self, job: &'a Job) -> impl Iterator<Item = Addressee> + 'a {
        let is_separator = move |letter: char| letter == ',' || (letter == ';' && self.has(Feature::OwnerLists));
        let addresses = job.contact.split(is_separator).map(without_name).filter(|text| is_mail_address(text)).take(NAMED_MAX);
        addresses.filter_map(move |address| {
            let notifier = self.notifiers.values().find(|notifier| notifier.serves_owner(address))?;
            let gets_it_anyway = notifier.lists(address) && self.gets_notices(notifier, &Subject::Job(job.name.clone()));
            (!gets_it_anyway).then(|| (notifier.name.clone(), Some(address.to_owned())))
        })
    }

    fn addressees<'a>(&'a self, subject: &'a Subject) -> impl Iterator<Item = Addressee> + 'a {
        let notifiers = self.notifiers.values().filter(move |notifier| self.gets_notices(notifier, subject));
        let job = if let Subject::Job(name) = subject { self.jobs.get(name) } else { None };
        let owners = job.into_iter().flat_map(move |entry| self.owners_of(&entry.job));
        notifiers.map(|notifier| (notifier.name.clone(), None)).chain(owners)
    }

    /// Whether a subject names the notifier, or the notifier covers it.
    fn gets_notices(&self, notifier: &Notifier, subject: &Subject) -> bool {
        match subject {
            Subject::App(id) if is_copy(id.as_str()) => false,
            Subject::App(id) => self.apps.get(id).is_some_and(|record| {
                record.app.notify.notifiers.contains(&notifier.name) || notifier.covers_path(id.as_str())
            }),
            Subject::Job(name) => self.jobs.get(name).is_some_and(|entry| {
                let group = entry.job.options.group.as_ref().map_or("/", |group| group.as_str());
                let may_loop = || notifier.job().is_some() && self.is_started_by_notices(name);
                entry.job.notify.notifiers.contains(&notifier.name) || (notifier.covers_path(group) && !may_loop())
            }),
            Subject::Node(_) => notifier.nodes || notifier.covers_path("/"),
            Subject::Cluster => notifier.covers_path("/"),
        }
    }

    /// Whether a notifier runs this job, or one before it.
    fn is_started_by_notices(&self, job: &JobName) -> bool {
        let (mut open, mut seen) = (self.notifiers.values().filter_map(Notifier::job).collect_vec(), BTreeSet::new());
        while let Some(next) = open.pop() {
            if seen.insert(next) {
                open.extend(self.children_of(next));
            }
        }
        seen.contains(job)
    }

    /// Adds a notice for each of those that get the notices of its subject.
    pub(in crate::state) fn notify(&mut self, notice: &Notice) {
        let addressees: BTreeSet<Addressee> = self.addressees(&notice.subject).collect();
        for addressee in addressees {
            self.enqueue(addressee, notice);
        }
    }

    /// Adds the open problems that the new definition of a notifier gets, and its present one does not.
    pub(in crate::state) fn notify_of_open_problems(&mut self, to: &Notifier, at: Timestamp) {
        let had = |subject: &Subject| self.notifiers.get(&to.name).is_some_and(|from| self.gets_notices(from, subject));
        let new = self.problems.values().filter(|start| self.gets_notices(to, &start.subject) && !had(&start.subject));
        for start in new.cloned().collect_vec() {
            self.enqueue((to.name.clone(), None), &Notice { at, ..start });
        }
    }

    fn enqueue(&mut self, (name, owner): Addressee, notice: &Notice) {
        if self.backups.is_rehearsal {
            return;
        }
        let bytes_max = QUEUE_BYTES_MAX.min(OUTBOX_BYTES_MAX / self.notifiers.len().max(1) as u64);
        self.outbox.last_number += 1;
        let notice = Notice { number: self.outbox.last_number, owner, ..notice.clone() };
        self.outbox.queues.get_or_insert_with(name, Queue::default).push(notice, NOTICES_MAX, bytes_max);
    }

    /// Adds a ping, if the job has a watchdog.
    pub(in crate::state) fn ping(&mut self, job: &JobName, run: Option<&Run>, cause: Cause, at: Timestamp) {
        if self.jobs.get(job).is_some_and(|entry| entry.job.notify.ping.is_some()) && !self.backups.is_rehearsal {
            self.outbox.last_number += 1;
            let notice = Notice { number: self.outbox.last_number, ..self.notice_of_job(job, run, cause, at) };
            self.outbox.pings.push(notice, PINGS_MAX, PING_BYTES_MAX);
        }
    }

    /// Adds the notices for the result of a run, or for a success that a client has marked. To be called before it is counted.
    pub(in crate::state) fn notify_of_outcome(&mut self, job: &JobName, run: Option<&Run>, outcome: RunOutcome, at: Timestamp) {
        let Some(before) = self.jobs.get(job).map(|entry| entry.record.errors_since_success) else { return };
        let (ping, notice) = match outcome {
            RunOutcome::Succeeded => (Cause::Succeeded, (before > 0).then_some((Cause::Recovered, before))),
            RunOutcome::Failed => (Cause::Failed, Some((Cause::Failed, before + 1))),
            RunOutcome::Cancelled => return,
        };
        self.ping(job, run, ping, at);
        if let Some((cause, failures)) = notice.filter(|_| !self.notifiers.is_empty()) {
            self.notify(&Notice { failures, ..self.notice_of_job(job, run, cause, at) });
        }
    }

    fn notice_of_job(&self, job: &JobName, run: Option<&Run>, cause: Cause, at: Timestamp) -> Notice {
        let notice = Notice::new(Subject::Job(job.clone()), cause, at);
        let Some(run) = run else { return notice.because("a client has marked it as successful") };
        Notice {
            since: Some(run.slot),
            run: Some(run.id.clone()),
            task: Some(run_spec::task_id(run)),
            agent: run.host.as_ref().and_then(|host| self.agent_by_host(host)).map(|agent| agent.info.id.clone()),
            host: run.host.clone(),
            exit: run.exit,
            ..notice.because(&run.message)
        }
    }

    /// Adds the notice for a lost node. An operator who has cordoned a node expects it to stop.
    pub(in crate::state) fn notify_of_loss(&mut self, id: &AgentId, why: &str, at: Timestamp) {
        let is_wanted = self.notifiers.values().any(|notifier| notifier.nodes || notifier.covers_path("/"));
        let Some(agent) = self.agents.get(id).filter(|agent| is_wanted && agent.cordon.is_none()) else { return };
        let notice = notice_of_node(id, &agent.info.host, Cause::Lost, at, at).because(why);
        self.alarms.insert(notice.subject.to_string(), Alarm { since: at, is_notified: true, calm_since: None });
        self.notify(&notice);
    }

    /// Adds the notice for a node that has connected, if its loss has had one.
    pub(in crate::state) fn notify_of_return(&mut self, id: &AgentId, host: &str, at: Timestamp) {
        if let Some(alarm) = self.remove_alarm(&Subject::Node(host.to_owned())) {
            self.notify(&notice_of_node(id, host, Cause::Back, alarm.since, at));
        }
    }

    pub(in crate::state) fn remove_alarm(&mut self, subject: &Subject) -> Option<Alarm> {
        let alarm = self.alarm(subject)?;
        self.alarms.remove(&subject.to_string());
        Some(alarm)
    }

    pub(in crate::state) fn set_alarm(
        &mut self,
        subject: &Subject,
        from: Option<Alarm>,
        to: Option<Alarm>,
        notice: Option<&Notice>,
    ) -> Result<(), Rejection> {
        let exists = match subject {
            Subject::App(id) => self.apps.contains_key(id),
            Subject::Job(name) => self.jobs.contains_key(name),
            Subject::Node(_) | Subject::Cluster => false,
        };
        if !exists || self.alarm(subject) != from {
            return Err(Rejection::Stale(format!("the alarm of {subject}")));
        }
        match to {
            Some(alarm) => _ = self.alarms.insert(subject.to_string(), alarm),
            None => _ = self.remove_alarm(subject),
        }
        notice.into_iter().for_each(|notice| self.notify(notice));
        Ok(())
    }

    pub(in crate::state) fn set_problem(&mut self, key: &str, notice: &Notice) -> Result<(), Rejection> {
        match (notice.cause, self.problems.get(key)) {
            (Cause::Problem, None) if self.problems.len() < PROBLEMS_MAX => {
                _ = self.problems.insert(key.to_owned(), notice.clone())
            }
            (Cause::Resolved, Some(start)) if start.since == notice.since => _ = self.problems.remove(key),
            _ => return Err(Rejection::Stale(format!("the problem {key}"))),
        }
        self.notify(notice);
        Ok(())
    }

    pub(in crate::state) fn acknowledge_notices(&mut self, receipt: &Receipt, at: Timestamp) -> Result<(), Rejection> {
        let stale = || Rejection::Stale("the outbox".to_owned());
        let queue = match &receipt.notifier {
            Some(name) => self.outbox.queues.get_mut(name).ok_or_else(stale)?,
            None => &mut self.outbox.pings,
        };
        let removed = receipt.numbers.iter().filter(|number| queue.remove(**number)).count() as u64;
        let only_mentions_dropped = receipt.numbers.is_empty() && (1..=queue.dropped).contains(&receipt.dropped);
        if removed == 0 && !only_mentions_dropped {
            return Err(stale());
        }
        if receipt.notifier.is_some() {
            queue.dropped = queue.dropped.saturating_sub(receipt.dropped) + if receipt.is_delivered { 0 } else { removed };
            queue.count_message(receipt.owner.clone().unwrap_or_default(), at);
        }
        Ok(())
    }
}

fn notice_of_node(id: &AgentId, host: &str, cause: Cause, since: Timestamp, at: Timestamp) -> Notice {
    let notice = Notice::new(Subject::Node(host.to_owned()), cause, at);
    Notice { since: Some(since), agent: Some(id.clone()), host: Some(host.to_owned()), ..notice }
}

impl Queue {
    fn push(&mut self, notice: Notice, count_max: usize, bytes_max: u64) {
        self.bytes += json_bytes(&notice);
        self.notices.insert(notice.number, notice);
        while self.notices.len() > count_max || self.bytes > bytes_max {
            let Some(oldest) = self.notices.pop_first() else { break };
            self.bytes = self.bytes.saturating_sub(json_bytes(&*oldest));
            self.dropped += 1;
        }
    }

    /// Whether the notice was there.
    fn remove(&mut self, number: u64) -> bool {
        let Some(notice) = self.notices.remove(&number) else { return false };
        self.bytes = self.bytes.saturating_sub(json_bytes(&*notice));
        true
    }

    /// Takes one message from the allowance of a recipient.
    fn count_message(&mut self, recipient: String, at: Timestamp) {
        let latest = at + Millis(PACE.0 * BURST);
        let until = self.busy_until.get(&recipient).map_or(at, |until| at.max(*until)) + PACE;
        // Later times are from before the clock was set back.
        let idle = self.busy_until.iter().filter(|(_, until)| **until <= at || **until > latest);
        for idle in idle.map(|(idle, _)| idle.clone()).collect_vec() {
            self.busy_until.remove(&idle);
        }
        self.busy_until.insert(recipient, until.min(latest));
    }
}
