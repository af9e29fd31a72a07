//! Events of the cluster, as `/events` sends them.

use super::{ApiVersion, NodeState, Run, RunState, Skipped, TaskHealth, TaskState, Time, health_cause};
use crate::units::count;
use drover_core::model::event::EventKind;
use drover_core::model::ids::FrameworkId;
use drover_core::model::tasks::exec::ExecUse;
use drover_core::model::tasks::task;
use drover_core::model::volumes::volume::VolumeOwner;
use drover_core::model::volumes::volume_change::VolumeEvent;
use drover_core::model::volumes::volume_transfer::Phase;
use itertools::Itertools;
use serde::{Deserialize, Serialize};

/// An event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct Event {
    /// Always `drover/v1`.
    pub api_version: ApiVersion,
    /// Raft index of the command that caused the event.
    pub index: u64,
    /// Time of the event.
    pub at: Time,
    /// Principal that requested the change; `None` if drover made it by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// Type of the event.
    #[serde(rename = "type")]
    pub kind: EventType,
    /// App id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app: Option<String>,
    /// The apps of a deployment, if it has several.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub apps: Vec<String>,
    /// Deployment id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deployment: Option<String>,
    /// Job name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// Run id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<String>,
    /// Name of the secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<String>,
    /// Name of the notifier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notifier: Option<String>,
    /// Framework id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub framework: Option<String>,
    /// Task id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task: Option<String>,
    /// `before-deploy`, `prefetch` or `requested`, if that is a one-off task.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub one_off: Option<String>,
    /// Whether that is an instance that has finished, and is not replaced.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub final_exit: bool,
    /// The version of its app that the task runs. During a rollout, a new task can have an earlier one. In `app-changed`, the new
    /// version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub app_version: Option<Time>,
    /// In `app-changed`, the desired number of instances.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instances: Option<u32>,
    /// Why the task is being killed, if the message says no more than that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ending: Option<String>,
    /// Host name of the node, or name of the master.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// New state of the subject.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<String>,
    /// Details as text.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// The command or the path of `exec-opened`. A viewer gets `(hidden)`.
    #[serde(default, skip_serializing_if = "Option::is_none", serialize_with = "as_secret")]
    pub command: Option<String>,
}

/// Types of events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs, reason = "drover_core::model::event::EventKind documents them")]
pub enum EventType {
    AppChanged,
    AppRemoved,
    DeploymentStarted,
    DeploymentStepSucceeded,
    DeploymentSucceeded,
    DeploymentFailed,
    RolloutChanged,
    TaskChanged,
    HealthChanged,
    NodeChanged,
    CordonChanged,
    UpgradeChanged,
    VolumeChanged,
    JobChanged,
    JobRemoved,
    OwnerChanged,
    SecretChanged,
    ExecOpened,
    NotifierChanged,
    FrameworkSubscribed,
    FrameworkDisconnected,
    FrameworkRemoved,
    RunChanged,
    SlotsSkipped,
    MasterRemoved,
    VersionRaised,
    NetworkChanged,
    CertificateChanged,
    /// A type that only later versions have.
    #[serde(other)]
    Unknown,
}

impl EventType {
    /// All types that this release sends.
    pub const ALL: [Self; 28] = [
        Self::AppChanged,
        Self::AppRemoved,
        Self::DeploymentStarted,
        Self::DeploymentStepSucceeded,
        Self::DeploymentSucceeded,
        Self::DeploymentFailed,
        Self::RolloutChanged,
        Self::TaskChanged,
        Self::HealthChanged,
        Self::NodeChanged,
        Self::CordonChanged,
        Self::UpgradeChanged,
        Self::VolumeChanged,
        Self::JobChanged,
        Self::JobRemoved,
        Self::OwnerChanged,
        Self::SecretChanged,
        Self::ExecOpened,
        Self::NotifierChanged,
        Self::FrameworkSubscribed,
        Self::FrameworkDisconnected,
        Self::FrameworkRemoved,
        Self::RunChanged,
        Self::SlotsSkipped,
        Self::MasterRemoved,
        Self::VersionRaised,
        Self::NetworkChanged,
        Self::CertificateChanged,
    ];

    /// Text in JSON, in the output of commands, and in the `event:` line of the SSE stream.
    pub fn label(self) -> &'static str {
        match self {
            Self::AppChanged => "app-changed",
            Self::AppRemoved => "app-removed",
            Self::DeploymentStarted => "deployment-started",
            Self::DeploymentStepSucceeded => "deployment-step-succeeded",
            Self::DeploymentSucceeded => "deployment-succeeded",
            Self::DeploymentFailed => "deployment-failed",
            Self::RolloutChanged => "rollout-changed",
            Self::TaskChanged => "task-changed",
            Self::HealthChanged => "health-changed",
            Self::NodeChanged => "node-changed",
            Self::CordonChanged => "cordon-changed",
            Self::UpgradeChanged => "upgrade-changed",
            Self::VolumeChanged => "volume-changed",
            Self::JobChanged => "job-changed",
            Self::JobRemoved => "job-removed",
            Self::OwnerChanged => "owner-changed",
            Self::ExecOpened => "exec-opened",
            Self::SecretChanged => "secret-changed",
            Self::NotifierChanged => "notifier-changed",
            Self::FrameworkSubscribed => "framework-subscribed",
            Self::FrameworkDisconnected => "framework-disconnected",
            Self::FrameworkRemoved => "framework-removed",
            Self::RunChanged => "run-changed",
            Self::SlotsSkipped => "slots-skipped",
            Self::MasterRemoved => "master-removed",
            Self::VersionRaised => "version-raised",
            Self::NetworkChanged => "network-changed",
            Self::CertificateChanged => "certificate-changed",
            Self::Unknown => "unknown",
        }
    }
}

impl Event {
    /// Converts an event of the log entry at `index`.
    pub fn new(index: u64, event: &drover_core::model::event::Event) -> Self {
        let mut view = Self {
            api_version: ApiVersion,
            index,
            at: event.at.into(),
            by: event.by.clone(),
            kind: EventType::Unknown,
            app: None,
            deployment: None,
            job: None,
            run: None,
            secret: None,
            notifier: None,
            framework: None,
            task: None,
            one_off: None,
            final_exit: false,
            app_version: None,
            apps: Vec::new(),
            instances: None,
            ending: None,
            node: None,
            state: None,
            message: String::new(),
            command: None,
        };
        match &event.kind {
            EventKind::AppChanged(app) => {
                view.kind = EventType::AppChanged;
                view.app = Some(app.id.to_string());
                (view.app_version, view.instances) = (Some(app.version.into()), Some(app.instances));
                view.message = format!("version {}, {} wanted", app.version, count(app.instances.into(), "instance"));
            }
            EventKind::AppRemoved(app) => {
                view.kind = EventType::AppRemoved;
                view.app = Some(app.to_string());
            }
            EventKind::DeploymentStarted(deployment) => view.set_deployment(EventType::DeploymentStarted, deployment),
            EventKind::DeploymentStepSucceeded(deployment) => {
                view.set_deployment(EventType::DeploymentStepSucceeded, deployment);
                let step = format!("step {} of {}", deployment.current + 1, deployment.steps.len());
                view.message = if view.app.is_some() { step } else { format!("{step}: {}", view.message) };
            }
            EventKind::DeploymentSucceeded(deployment) => view.set_deployment(EventType::DeploymentSucceeded, deployment),
            EventKind::DeploymentFailed(deployment) => {
                view.set_deployment(EventType::DeploymentFailed, deployment);
                view.state = Some(if deployment.failure.is_some() { "failed" } else { "cancelled" }.to_owned());
                deployment.failure.iter().for_each(|reason| view.message.clone_from(reason));
            }
            EventKind::RolloutChanged { app, state, message } => {
                view.kind = EventType::RolloutChanged;
                (view.app, view.state) = (Some(app.to_string()), Some(state.clone()));
                view.message.clone_from(message);
            }
            EventKind::TaskChanged(task) => {
                view.set_task(EventType::TaskChanged, task);
                let state = if task.has_quit() { TaskState::Failed } else { task.visible_state().into() };
                view.state = Some(state.label().to_owned());
                view.ending = task.kill.as_ref().filter(|_| task.message.is_empty()).map(|kill| kill.why.clone());
                view.message =
                    view.ending.as_ref().map_or_else(|| task.termination_message(), |why| format!("told to end: {why}"));
            }
            EventKind::HealthChanged { task, before: _ } => {
                view.set_task(EventType::HealthChanged, task);
                view.state = Some(TaskHealth::of(task).label().to_owned());
                view.message = health_cause(task).unwrap_or_default().to_owned();
            }
            EventKind::AgentChanged { agent: _, host, reachability } => {
                view.kind = EventType::NodeChanged;
                view.node = Some(host.clone());
                let state = match reachability.map(NodeState::from) {
                    Some(NodeState::Up) => "up",
                    Some(NodeState::Unreachable) => "unreachable",
                    Some(NodeState::Absent) => "absent",
                    Some(NodeState::Down) => "down",
                    Some(NodeState::Gone) | None => "gone",
                };
                view.state = Some(state.to_owned());
            }
            EventKind::AgentCordoned { agent: _, host, cordon } => {
                view.kind = EventType::CordonChanged;
                view.node = Some(host.clone());
                let drain = cordon.as_ref().and_then(|cordon| cordon.drain);
                let state = match (cordon, drain) {
                    (None, _) => "resumed",
                    (Some(_), None) => "cordoned",
                    (Some(_), Some(_)) => "draining",
                };
                view.state = Some(state.to_owned());
                view.message = drain.map(|drain| format!("until {}", drain.deadline)).unwrap_or_default();
            }
            EventKind::UpgradeChanged { host, state, message } => {
                view.kind = EventType::UpgradeChanged;
                (view.node, view.state, view.message) = (host.clone(), Some(state.clone()), message.clone());
            }
            EventKind::VolumeChanged { volume, event } => {
                view.kind = EventType::VolumeChanged;
                match &volume.owner {
                    VolumeOwner::App(app) => view.app = Some(app.to_string()),
                    VolumeOwner::Job { name, .. } => view.job = Some(name.to_string()),
                }
                view.node = Some(volume.host.clone());
                view.state = Some(event.label().to_owned());
                view.message = match &volume.phase {
                    Phase::Aborted(why) if *event == VolumeEvent::Aborted => format!("{volume}: {why}"),
                    Phase::Ready | Phase::Aborted(_) => volume.to_string(),
                    phase => format!("{volume} {phase}"),
                };
            }
            EventKind::JobChanged(job) => {
                view.kind = EventType::JobChanged;
                view.job = Some(job.to_string());
            }
            EventKind::JobRemoved(job) => {
                view.kind = EventType::JobRemoved;
                view.job = Some(job.to_string());
            }
            EventKind::OwnerChanged { owner, apps, jobs } => {
                view.kind = EventType::OwnerChanged;
                view.message = match (apps.as_slice(), jobs.as_slice()) {
                    ([app], []) => {
                        view.app = Some(app.to_string());
                        format!("belongs to {owner}")
                    }
                    ([], [job]) => {
                        view.job = Some(job.to_string());
                        format!("belongs to {owner}")
                    }
                    (apps, jobs) => {
                        format!("{} and {} belong to {owner}", count(apps.len() as u64, "app"), count(jobs.len() as u64, "job"))
                    }
                };
            }
            EventKind::ExecOpened { task, what } => {
                view.set_task(EventType::ExecOpened, task);
                let (state, command) = match what {
                    ExecUse::Command(line) if line.is_empty() => ("shell", None),
                    ExecUse::Command(line) => ("command", Some(line)),
                    ExecUse::CopyFrom(path) => ("copy-from", Some(path)),
                    ExecUse::CopyTo(path) => ("copy-to", Some(path)),
                    ExecUse::Forward(port) => {
                        view.message = format!("port {port}");
                        ("forward", None)
                    }
                };
                (view.state, view.command) = (Some(state.to_owned()), command.cloned());
            }
            EventKind::OneOffQueued { app, task, program } => {
                (view.kind, view.state) = (EventType::ExecOpened, Some("run".to_owned()));
                (view.app, view.task) = (Some(app.to_string()), Some(task.to_string()));
                view.command = Some(drover_core::model::tasks::exec::shortened(&match program {
                    task::Program::Shell(line) => line.clone(),
                    task::Program::Argv(words) => shlex::try_join(words.iter().map(String::as_str)).unwrap_or_default(),
                }));
            }
            EventKind::SecretChanged { name, version } => {
                view.kind = EventType::SecretChanged;
                view.secret = Some(name.to_string());
                view.state = Some(if version.is_some() { "set" } else { "deleted" }.to_owned());
                view.message = version.map(|version| format!("version {version}")).unwrap_or_default();
            }
            EventKind::NotifierChanged { name, is_removed } => {
                view.kind = EventType::NotifierChanged;
                view.notifier = Some(name.to_string());
                view.state = Some(if *is_removed { "deleted" } else { "set" }.to_owned());
            }
            EventKind::FrameworkSubscribed(id) => view.set_framework(EventType::FrameworkSubscribed, id),
            EventKind::FrameworkDisconnected(id) => view.set_framework(EventType::FrameworkDisconnected, id),
            EventKind::FrameworkRemoved(id) => view.set_framework(EventType::FrameworkRemoved, id),
            EventKind::RunChanged(run) => {
                let run = Run::from(run.as_ref());
                view.kind = EventType::RunChanged;
                let state = match (run.state, run.result) {
                    (RunState::Queued, _) => "queued",
                    (RunState::Active, _) => "active",
                    (RunState::Ending, _) => "ending",
                    (RunState::Done, Some(result)) => result.label(),
                    (RunState::Done, None) => "done",
                };
                view.state = Some(state.to_owned());
                view.message = run.message;
                view.job = Some(run.job);
                view.run = Some(run.id);
                view.task = run.task;
                view.node = run.node;
            }
            EventKind::SlotsSkipped(skipped) => {
                view.kind = EventType::SlotsSkipped;
                view.job = Some(skipped.job.to_string());
                view.state = Some(Skipped::from(skipped).reason);
                view.message = match skipped.count {
                    1 => format!("the slot {}", skipped.first),
                    count => format!("{count} slots from {} to {}", skipped.first, skipped.last),
                };
            }
            EventKind::CertificateChanged { message, .. } => {
                view.kind = EventType::CertificateChanged;
                view.message.clone_from(message);
            }
            EventKind::NetworkChanged { node, message } => {
                view.kind = EventType::NetworkChanged;
                view.node = node.as_ref().map(|(_, host)| host.clone());
                view.message.clone_from(message);
            }
            EventKind::MasterRemoved(name) => {
                view.kind = EventType::MasterRemoved;
                view.node = Some(name.clone());
            }
            EventKind::VersionRaised(to) => {
                view.kind = EventType::VersionRaised;
                view.message = format!("the cluster is at version {to}");
            }
        }
        view
    }

    fn set_task(&mut self, kind: EventType, task: &task::Task) {
        self.kind = kind;
        self.task = Some(task.id.to_string());
        self.one_off = task.spec.options.one_off.map(super::one_offs::kind_name);
        self.final_exit = task.reason == task::Reason::FinalExit;
        self.app_version = task.app_version().map(Into::into);
        self.node = Some(task.host.clone());
        match &task.spec.workload {
            task::Workload::App { app, .. } => self.app = Some(app.to_string()),
            task::Workload::Run { job, run, .. } => {
                self.job = Some(job.to_string());
                self.run = Some(run.to_string());
            }
            task::Workload::Framework { framework, .. } => self.framework = Some(framework.to_string()),
        }
    }

    fn set_framework(&mut self, kind: EventType, framework: &FrameworkId) {
        self.kind = kind;
        self.framework = Some(framework.to_string());
    }

    fn set_deployment(&mut self, kind: EventType, deployment: &drover_core::model::apps::deployment::Deployment) {
        self.kind = kind;
        self.deployment = Some(deployment.id.to_string());
        let apps: Vec<&str> = deployment.apps().into_iter().map(|app| app.as_str()).collect_vec();
        match apps.as_slice() {
            [app] => self.app = Some((*app).to_owned()),
            several => self.apps = several.iter().map(|app| (*app).to_owned()).collect(),
        }
        self.message = apps.join(", ");
    }
}

fn as_secret<S: serde::Serializer>(value: &Option<String>, serializer: S) -> Result<S::Ok, S::Error> {
    crate::secret::Secret(value).serialize(serializer)
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::ids::{JobName, RunId, TaskId};
    use drover_core::model::jobs::job;
    use drover_core::model::time::Timestamp;
    use serde_json::json;

    #[test]
    fn word_and_json_are_equal() {
        for state in [TaskState::Running, TaskState::GoneByOperator, TaskState::Unknown] {
            assert_eq!(serde_json::to_value(state).unwrap(), json!(state.label()));
        }
        assert_eq!(EventType::ALL.len(), EventType::Unknown as usize);
        for kind in EventType::ALL {
            assert_eq!(serde_json::to_value(kind).unwrap(), json!(kind.label()));
        }
        assert_eq!(serde_json::from_value::<EventType>(json!("quota-changed")).unwrap(), EventType::Unknown);
    }

    #[test]
    fn a_run_contains_its_state_and_how_it_terminated() {
        let name = JobName::parse("etl").unwrap();
        let mut run = job::Run {
            attempt: 1,
            state: job::RunState::Active { task: TaskId::of_run(&name, 5, 1) },
            host: Some("n1".into()),
            ..job::Run::new(&name, RunId::of(&name, 5), Timestamp(5), job::Cause::Slot, Timestamp(6))
        };
        let view = Run::from(&run);
        assert_eq!((view.state, view.task.as_deref()), (RunState::Active, Some("ct:5:1:etl:")));
        run.state = job::RunState::Done { state: task::TaskState::Failed, at: Timestamp(9) };
        run.exit = Some(task::Exit::Signal(9));
        let view = Run::from(&run);
        assert_eq!((view.state, view.result, view.exit.signal), (RunState::Done, Some(TaskState::Failed), Some(9)));
        let value = serde_json::to_value(&view).unwrap();
        assert_eq!(value["signal"], json!(9));
        assert_eq!(value["endedAt"], json!("1970-01-01T00:00:00.009Z"));
        assert_eq!(serde_json::from_value::<Run>(value).unwrap(), view);
        let event = Event::new(
            4,
            &drover_core::model::event::Event { at: Timestamp(9), by: None, kind: EventKind::RunChanged(Box::new(run)) },
        );
        assert_eq!(
            (event.kind, event.state.as_deref(), event.run.as_deref()),
            (EventType::RunChanged, Some("failed"), Some("etl@5"))
        );
    }
}
