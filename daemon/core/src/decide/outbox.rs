//! Decides which waiting [notices](crate::model::cluster::notice) leave now, and which of them share a message. A decision depends only on the
//! replicated state and `now`.
//!
//! Notices are gathered for a moment, and each recipient has an allowance of messages. What arrives while that is used up shares the
//! next message. So a single failure leaves within a second, and a thousand cause a few messages.

use crate::decide::runs;
use crate::decide::ways_back::newer_data_in;
use crate::model::cluster::notice::{Notice, Queue, Receipt};
use crate::model::cluster::notifier::Notifier;
use crate::model::ids::{JobName, NotifierName};
use crate::model::tasks::task::Exit;
use crate::model::time::{Millis, Timestamp};
use crate::state::{BURST, ClusterState, Command, PACE};
use itertools::Itertools;
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub use crate::model::cluster::notice::Recipient;

/// A message leaves when no notice has been added for this time.
const QUIET: Millis = Millis(500);

/// Or when its first notice has waited for this time.
const GATHER_MAX: Millis = Millis::from_secs(2);

/// A watchdog takes the arrival of a ping for its time, so an older one is dropped.
pub const PING_AGE_MAX: Millis = Millis::from_secs(300);

/// Most waiting pings of one job. Earlier ones are dropped.
const PINGS_OF_JOB_MAX: usize = 4;

/// Largest size of the notices for one run, in bytes of JSON. It is half of what the kernel allows for one variable.
const RUN_BYTES_MAX: usize = 64 << 10;

/// What the leader is to send.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Due {
    /// The messages, at most one for each recipient.
    pub batches: Vec<Batch>,
    /// The command that removes outdated pings.
    pub stale: Option<Command>,
    /// When the result changes even if the state does not.
    pub wake_at: Option<Timestamp>,
}

/// The content of one message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    /// Who gets it.
    pub to: Recipient,
    /// The notices, oldest first. A ping has one. There may be none if `dropped` is not zero.
    pub notices: Vec<Notice>,
    /// The number of notices that were dropped, which the message must mention.
    pub dropped: u64,
}

impl Batch {
    /// The command that removes its notices after their delivery.
    pub fn acknowledge(&self, now: Timestamp) -> Command {
        self.receipt(true, now)
    }

    /// The command that removes its notices because the recipient rejects them permanently. Those of an owner count as dropped, so
    /// that the recipients of the notifier hear of it.
    pub fn give_up(&self, now: Timestamp) -> Command {
        self.receipt(false, now)
    }

    fn receipt(&self, is_delivered: bool, at: Timestamp) -> Command {
        let (notifier, owner) = match self.to.clone() {
            Recipient::Notifier(name) => (Some(name), None),
            Recipient::Owner(name, address) => (Some(name), Some(address)),
            Recipient::Ping(_) => (None, None),
        };
        let numbers = self.notices.iter().map(|notice| notice.number).collect();
        let receipt = Receipt { notifier, owner, numbers, dropped: if is_delivered { self.dropped } else { 0 }, is_delivered };
        Command::AcknowledgeNotices { receipt: Box::new(receipt), at }
    }
}

/// The messages to webhooks, mail servers and watchdogs that are due. The time is proportional to the number of waiting notices.
pub fn due(state: &ClusterState, now: Timestamp) -> Due {
    let mut due = Due::default();
    for (notifier, queue) in queues(state).filter(|(notifier, _)| notifier.job().is_none()) {
        let mut by_owner: BTreeMap<Option<&str>, Vec<&Notice>> = BTreeMap::new();
        by_owner.extend((queue.dropped > 0).then(|| (None, Vec::new())));
        for notice in queue.notices.values() {
            // The notifier may have changed since.
            let owner = notice.owner.as_deref().filter(|address| notifier.serves_owner(address));
            by_owner.entry(owner).or_default().push(notice);
        }
        for (owner, notices) in by_owner {
            if let Some(at) = waits_until(queue, owner, notices.first().copied().zip(notices.last().copied()), now) {
                due.wake(at);
                continue;
            }
            let (to, dropped) = match owner {
                Some(address) => (Recipient::Owner(notifier.name.clone(), address.to_owned()), 0),
                None => (Recipient::Notifier(notifier.name.clone()), queue.dropped),
            };
            due.batches.push(Batch { to, notices: notices.into_iter().cloned().collect(), dropped });
        }
    }
    due.add_pings(state, now);
    due
}

/// The commands that start the jobs of notifiers, and when to decide again. Each removes the notices that its run gets, so these get
/// exactly one. A job has one such run at a time; its notices wait while it is disabled.
pub(crate) fn start_runs(state: &ClusterState, now: Timestamp) -> (Vec<Command>, Option<Timestamp>) {
    let (mut commands, mut due, mut started) = (Vec::new(), Due::default(), Vec::new());
    for (notifier, queue) in queues(state) {
        let Some(job) = notifier.job().filter(|job| !started.contains(job)) else { continue };
        if state.jobs.get(job).is_none_or(|entry| entry.job.disabled) || state.runs_of_job(job).next().is_some() {
            continue;
        }
        if let Some(at) = waits_until(queue, None, queue.notices.values().next().zip(queue.notices.values().next_back()), now) {
            due.wake(at);
            continue;
        }
        let batch = batch_for_run(state, &notifier.name, queue);
        let start = run_for(state, job, &batch.notices, batch.dropped, now);
        if let Some(start) = start.filter(|start| state.check_size_limit(std::slice::from_ref(start)).is_ok()) {
            commands.push(Command::Atomic(vec![batch.acknowledge(now), start]));
            started.push(job);
        }
    }
    (commands, due.wake_at)
}

/// The command that starts a run with notices in its environment. `None` if the job does not exist.
pub fn run_for(state: &ClusterState, job: &JobName, notices: &[Notice], dropped: u64, now: Timestamp) -> Option<Command> {
    let line = |notice: &Notice| {
        let detail = if notice.detail.is_empty() { String::new() } else { format!(": {}", notice.detail) };
        let warning = newer_data_in(state, notice).map(|warning| format!("; {warning}")).unwrap_or_default();
        format!("{}{detail}{warning}", notice.headline())
    };
    let lines = notices.iter().map(line).chain((dropped > 0).then(|| format!("{dropped} notices were dropped")));
    let of_newest = |part: fn(&Notice) -> String| notices.last().map(part).unwrap_or_default();
    let env = [
        ("DROVER_NOTICE_ID", of_newest(Notice::id)),
        ("DROVER_NOTICE_KIND", of_newest(|notice| notice.subject.kind().to_owned())),
        ("DROVER_NOTICE_SUBJECT", of_newest(|notice| notice.subject.name().to_owned())),
        ("DROVER_NOTICE_CAUSE", of_newest(|notice| notice.cause.as_str().to_owned())),
        ("DROVER_NOTICE_TEXT", lines.collect::<Vec<_>>().join("\n")),
        ("DROVER_NOTICE_COUNT", notices.len().to_string()),
        ("DROVER_NOTICE_DROPPED", dropped.to_string()),
        ("DROVER_NOTICES", notices.iter().map(|notice| facts(state, notice)).collect::<Value>().to_string()),
    ];
    let mut command = runs::manual_run(state, job, Vec::new(), now)?;
    if let Command::StartRun { run, .. } = &mut command {
        run.env = env.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
    }
    Some(command)
}

impl Due {
    fn wake(&mut self, at: Timestamp) {
        self.wake_at = Some(self.wake_at.map_or(at, |before| before.min(at)));
    }

    /// Adds the oldest ping of each job, so that a watchdog gets them in their order.
    fn add_pings(&mut self, state: &ClusterState, now: Timestamp) {
        let mut by_job: BTreeMap<&JobName, (&Notice, usize)> = BTreeMap::new();
        let mut numbers = Vec::new();
        for ping in state.outbox.pings.notices.values().rev() {
            let job = state.jobs.get(ping.subject.name()).map(|entry| &entry.job).filter(|job| job.notify.ping.is_some());
            let is_recent = now < ping.at + PING_AGE_MAX;
            match job.filter(|_| is_recent).map(|job| by_job.entry(&job.name).or_insert((ping, 0))) {
                Some((oldest, count)) if *count < PINGS_OF_JOB_MAX => (*oldest, *count) = (ping, *count + 1),
                _ => numbers.push(ping.number),
            }
        }
        for (job, (ping, _)) in by_job {
            self.wake(ping.at + PING_AGE_MAX);
            self.batches.push(Batch { to: Recipient::Ping(job.clone()), notices: vec![ping.clone()], dropped: 0 });
        }
        if !numbers.is_empty() {
            let receipt = Receipt { notifier: None, owner: None, numbers, dropped: 0, is_delivered: false };
            self.stale = Some(Command::AcknowledgeNotices { receipt: Box::new(receipt), at: now });
        }
    }
}

/// The notifiers for which something waits.
fn queues(state: &ClusterState) -> impl Iterator<Item = (&Notifier, &Queue)> {
    let waiting = state.outbox.queues.iter().filter(|(_, queue)| !queue.notices.is_empty() || queue.dropped > 0);
    waiting.filter_map(|(name, queue)| Some((state.notifiers.get(name)?, queue)))
}

/// When the next message to a recipient may leave; `None`: now. `ends`: its first and its last notice.
fn waits_until(queue: &Queue, owner: Option<&str>, ends: Option<(&Notice, &Notice)>, now: Timestamp) -> Option<Timestamp> {
    let gathered = ends.map(|(first, last)| (first.at + GATHER_MAX).min(last.at + QUIET));
    let allowed = queue.busy_until.get(owner.unwrap_or_default()).map(|until| *until - Millis(PACE.0 * (BURST - 1)));
    // A longer wait than possible means that the clock was set back, or that the last leader's was ahead.
    let waits = [gathered.filter(|at| *at <= now + GATHER_MAX), allowed.filter(|at| *at <= now + PACE + GATHER_MAX)];
    waits.into_iter().flatten().max().filter(|at| *at > now)
}

/// The oldest notices that fit into the environment of a run.
fn batch_for_run(state: &ClusterState, name: &NotifierName, queue: &Queue) -> Batch {
    let mut bytes = 0;
    let notices = queue.notices.values().take_while(|notice| {
        bytes += facts(state, notice).to_string().len() + 1;
        bytes <= RUN_BYTES_MAX
    });
    Batch { to: Recipient::Notifier(name.clone()), notices: notices.cloned().collect_vec(), dropped: queue.dropped }
}

/// An item of `DROVER_NOTICES`.
fn facts(state: &ClusterState, notice: &Notice) -> Value {
    let mut facts = json!({
        "id": notice.id(),
        "at": notice.at.to_string(),
        "kind": notice.subject.kind(),
        "subject": notice.subject.name(),
        "cause": notice.cause.as_str(),
        "code": notice.problem.as_ref().map(|problem| &problem.code),
        "since": notice.since.map(|since| since.to_string()),
        "run": notice.run,
        "task": notice.task,
        "node": notice.host,
        "exitCode": notice.exit.and_then(|exit| if let Exit::Code(code) = exit { Some(code) } else { None }),
        "failures": notice.failures,
        "detail": notice.detail,
        "warning": newer_data_in(state, notice),
    });
    facts.as_object_mut().into_iter().for_each(|members| members.retain(|_, value| !value.is_null()));
    facts
}
