//! Notices: the facts that [notifiers](crate::model::cluster::notifier) get, the queues in which they wait, and the alarms that keep a lasting
//! problem from causing more than one.
//!
//! ```text
//! apply of FinishRun, ChangeApps, MarkAgentUnreachable, … ─┐                    ┌▶ the leader sends a message ─┐
//!                                                          ├▶ Outbox ─▶ Batch ──┤                              ├▶ AcknowledgeNotices
//! alarms::decide ─▶ SetAlarm; SetProblem ──────────────────┘                    └▶ a run of the notifier's job ┘
//! ```
//!
//! Invariant: the command that causes a notice also records it. The notice stays in the outbox until its receiver has accepted
//! it, or has accepted the report of its loss. So a new leader can repeat a message, but cannot lose it.
//!
//! For a problem that is measured, the masters only write its start and its end, and only if a notifier gets them. A missing report
//! of a node ends no problem. Only administrators decide where masters connect, so only they define notifiers and pings.

use crate::model::ids::{AgentId, AppId, JobName, NotifierName, RunId, TaskId};
use crate::model::table::Table;
use crate::model::tasks::task::Exit;
use crate::model::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Most problems whose start has had a notice, and whose end has not.
pub const PROBLEMS_MAX: usize = 2000;

/// Longest [`Notice::detail`], in bytes.
const DETAIL_BYTES_MAX: usize = 300;

/// One fact for one recipient.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    /// Its position among all notices of the cluster; 0 until it is in the outbox.
    pub number: u64,
    /// When it was recorded.
    pub at: Timestamp,
    /// What it is about.
    pub subject: Subject,
    /// What has happened.
    pub cause: Cause,
    /// The address in the contact of a job that gets it, in place of the notifier's recipients.
    pub owner: Option<String>,
    /// The slot of the run, or the start of the problem.
    pub since: Option<Timestamp>,
    /// The run.
    pub run: Option<RunId>,
    /// The task whose log is of interest.
    pub task: Option<TaskId>,
    /// The agent of that task, or the node.
    pub agent: Option<AgentId>,
    /// Its host name.
    pub host: Option<String>,
    /// The exit status of the task.
    pub exit: Option<Exit>,
    /// The number of consecutive failures; for a recovery, of those before it.
    pub failures: u64,
    /// The reason, as one line.
    pub detail: String,
    /// For [`Cause::Problem`] and [`Cause::Resolved`]: which one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<Box<Problem>>,
}

/// A row of the leader's list of problems.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// Its kind: `disk_full`.
    pub code: String,
    /// What is wrong, as one line.
    pub message: String,
    /// A command that helps.
    pub remedy: Option<String>,
}

/// What a notice is about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Subject {
    /// An app.
    App(AppId),
    /// A job.
    Job(JobName),
    /// A node, by its host name.
    Node(String),
    /// The cluster, a master or a notifier.
    Cluster,
}

/// What has happened.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename = "NoticeCause", rename_all = "snake_case")]
pub enum Cause {
    /// A run has failed after its last retry, or the rollout of an app has.
    Failed,
    /// A job has succeeded after a failure.
    Recovered,
    /// A run has not started in time, or slots keep being skipped because a run does not finish.
    Late,
    /// Slots of a job were skipped although its definition does not expect that.
    Skipped,
    /// A job is not late any more.
    OnTime,
    /// An app has no instance that runs and passes its checks.
    Down,
    /// An app is not down any more.
    Up,
    /// An app has returned to an earlier version.
    RolledBack,
    /// The certificate of one of an app's host names expires soon.
    Expiring,
    /// That certificate has been replaced.
    Renewed,
    /// A node is unreachable, or was shut down without a cordon.
    Lost,
    /// A lost node has connected again.
    Back,
    /// The upgrade of a node has failed.
    UpgradeFailed,
    /// A problem without a cause of its own has started.
    Problem,
    /// It has ended.
    Resolved,
    /// A run was launched. Only for pings.
    Started,
    /// A run has succeeded. Only for pings.
    Succeeded,
    /// An operator tests the notifier. Such a notice is not replicated.
    Test,
}

/// A problem that lasts: an app is down, a job is late, or a node is lost.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alarm {
    /// When it started.
    pub since: Timestamp,
    /// Whether it has had its notice.
    pub is_notified: bool,
    /// Since when the problem has been absent. The alarm stays for a while, because the problem may come back.
    pub calm_since: Option<Timestamp>,
}

/// The notices that have not been delivered yet.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outbox {
    /// The number of the last notice.
    pub last_number: u64,
    /// The queue of each notifier that has had a notice. So a receiver that is down takes nothing from the others.
    pub queues: Table<NotifierName, Queue>,
    /// The pings of all jobs.
    pub pings: Queue,
}

/// Waiting notices. If they exceed its limits, the oldest are dropped.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Queue {
    /// The notices by number.
    pub notices: Table<u64, Notice>,
    /// Their size in bytes of JSON.
    pub bytes: u64,
    /// The number of dropped notices that no message has mentioned yet.
    pub dropped: u64,
    /// When recipients that have had messages recently have their whole allowance again. The key is the address of an owner, or empty.
    pub busy_until: Table<String, Timestamp>,
}

/// Who gets a message.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Recipient {
    /// Those that the definition of a notifier names.
    Notifier(NotifierName),
    /// An address in the contact of jobs, through the server of a notifier.
    Owner(NotifierName, String),
    /// The watchdog of a job.
    Ping(JobName),
}

/// Notices that leave their queue.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// The notifier; `None` for pings.
    pub notifier: Option<NotifierName>,
    /// The address of the owner, if one was the recipient.
    pub owner: Option<String>,
    /// The numbers of the notices.
    pub numbers: Vec<u64>,
    /// The number of dropped notices that the message has mentioned.
    pub dropped: u64,
    /// If not, the notices count as dropped.
    pub is_delivered: bool,
}

impl Notice {
    /// A notice without details.
    pub fn new(subject: Subject, cause: Cause, at: Timestamp) -> Self {
        Self {
            number: 0,
            at,
            subject,
            cause,
            owner: None,
            since: None,
            run: None,
            task: None,
            agent: None,
            host: None,
            exit: None,
            failures: 0,
            detail: String::new(),
            problem: None,
        }
    }

    /// Sets the reason, as one short line.
    #[must_use]
    pub fn because(self, detail: &str) -> Self {
        Self { detail: short_line(detail), ..self }
    }

    /// Sets the problem, with its texts as short lines.
    #[must_use]
    pub fn about(self, code: &str, message: &str, remedy: Option<&str>) -> Self {
        let problem = Problem { code: code.to_owned(), message: short_line(message), remedy: remedy.map(short_line) };
        Self { problem: Some(Box::new(problem)), ..self }
    }

    /// The id by which a receiver recognises a repeat. It contains the time, because a cluster that is restored from a backup uses
    /// numbers again.
    pub fn id(&self) -> String {
        format!("{}-{}", self.at.0, self.number)
    }

    /// What has happened, in a few words: `job backup failed`.
    pub fn headline(&self) -> String {
        let problem = self.problem.as_ref().map_or("", |problem| problem.message.as_str());
        let what = match self.cause {
            Cause::Problem => return problem.to_owned(),
            Cause::Resolved => return format!("resolved: {problem}"),
            Cause::Failed if matches!(self.subject, Subject::App(_)) => "could not be deployed",
            Cause::Failed => "failed",
            Cause::Recovered => "succeeded again",
            Cause::Late => "is late",
            Cause::Skipped => "did not start",
            Cause::OnTime => "is no longer late",
            Cause::Down => "is down",
            Cause::Up => "is up again",
            Cause::RolledBack => "was rolled back",
            Cause::Expiring => "has a certificate that expires",
            Cause::Renewed => "has a new certificate",
            Cause::Lost => "is lost",
            Cause::Back => "is back",
            Cause::UpgradeFailed => "has failed its upgrade",
            Cause::Started => "started",
            Cause::Succeeded => "succeeded",
            Cause::Test => return "this is a test".to_owned(),
        };
        format!("{} {what}", self.subject)
    }
}

impl Subject {
    /// `app`, `job`, `node` or `cluster`.
    pub fn kind(&self) -> &'static str {
        match self {
            Self::App(_) => "app",
            Self::Job(_) => "job",
            Self::Node(_) => "node",
            Self::Cluster => "cluster",
        }
    }

    /// The id of the app, or the name of the job or the node.
    pub fn name(&self) -> &str {
        match self {
            Self::App(id) => id.as_str(),
            Self::Job(name) => name.as_str(),
            Self::Node(host) => host,
            Self::Cluster => "",
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind(), self.name())
    }
}

impl Cause {
    /// Its name in messages.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Recovered => "recovered",
            Self::Late => "late",
            Self::Skipped => "skipped",
            Self::OnTime => "on_time",
            Self::Down => "down",
            Self::Up => "up",
            Self::RolledBack => "rolled_back",
            Self::Expiring => "expiring",
            Self::Renewed => "renewed",
            Self::Lost => "lost",
            Self::Back => "back",
            Self::UpgradeFailed => "upgrade_failed",
            Self::Problem => "problem",
            Self::Resolved => "resolved",
            Self::Started => "started",
            Self::Succeeded => "succeeded",
            Self::Test => "test",
        }
    }

    /// Whether an operator should act.
    pub fn is_problem(self) -> bool {
        matches!(
            self,
            Self::Failed
                | Self::Late
                | Self::Skipped
                | Self::Down
                | Self::RolledBack
                | Self::Expiring
                | Self::Lost
                | Self::UpgradeFailed
                | Self::Problem
        )
    }
}

impl Outbox {
    /// Whether nothing waits for delivery.
    pub fn is_empty(&self) -> bool {
        self.pings.notices.is_empty() && self.queues.values().all(|queue| queue.notices.is_empty() && queue.dropped == 0)
    }
}

fn short_line(text: &str) -> String {
    text[..text.floor_char_boundary(DETAIL_BYTES_MAX)].replace(char::is_control, " ")
}
