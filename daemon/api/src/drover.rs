//! The types of drover's own HTTP API, `/drover/v1`: JSON in camelCase. The top object of each response contains `apiVersion`.
//! Within a version, fields are only added, so clients ignore unknown fields and servers leave out what they do not have.
//!
//! [`crate::routes`] has the routes, each with its types.
//!
//! Lists of apps, tasks, nodes and jobs accept `search=`, `state=` (repeatable), `order=` or `order=-` (`trouble`, `name` and
//! others; the error for an unknown order lists them), `offset=` and `limit=`. Without `limit` they are complete.
//! [`ListCounts`] contains the number of items.
//!
//! `app`, `job`, `run`, `task` and `node` of `/logs` may be repeated: the stream has the entries of all of them, merged by
//! time. `since` is RFC 3339. With `follow=1` and a `task` or `run`, the last line is [`LogItem::Ended`], and the stream
//! closes.
//!
//! `/events`: the id of an event is its Raft index. One command can cause several events, and only the last of them has an id
//! line. A client that is disconnected between them and resumes with `Last-Event-ID` therefore receives all of them again.
//! Without that header the stream starts with the next event. With `follow=0` it closes after the buffered events
//! (`drover events`). With `interval=250`, the events of 250 ms are sent together. The SSE event name is the text of [`EventType`]. If the given id is no longer buffered, or is not from
//! this cluster, the first event is `resync`, without data.
//!
//! Errors of all routes: `application/problem+json`, [`Problem`].

mod access;
mod app;
mod apply;
mod backup;
mod certificate;
mod closure;
mod cluster;
mod data_rollback;
mod deletion;
mod drain;
mod end;
mod event;
mod file;
mod framework;
mod graph;
mod history;
mod image;
mod job;
mod list;
mod log;
mod loss;
mod machine;
mod network;
mod notification;
mod notifier;
mod one_offs;
mod plan;
mod progress;
mod rebalance;
mod rehearsal;
mod repair;
pub(crate) mod resource_limits;
mod role;
mod rollout;
mod rotation;
mod schedule;
mod secret;
mod services;
mod session;
mod settings;
mod standby;
mod task;
mod timeline;
mod traffic;
mod upgrade;
mod url;
mod usage;
mod volume;
mod warning;
mod why;

pub use access::{
    AccessGrant, AccessList, AccessPrincipal, AccessRequest, AccessRole, CreatedToken, CreatedTokens, TokenKind, WhoAmI,
};
pub use app::{
    AppCells, AppDetail, AppItem, AppState, Apps, Instance, Replacement, Rollout, RolloutStep, StepAction, StepApp, StepState,
};
pub use apply::{APPLY_BYTES_DEFAULT, Applied, ApplyRequest, Change, OwnerChange};
pub use backup::{
    BackupCheck, BackupDeletion, BackupDestination, BackupGeneration, BackupOperation, BackupOperations, BackupRequest,
    BackupSet, BackupState, BackupStatus, Backups, DestinationRemoved, DestinationRequest, DestinationSet, RestoreRequest,
};
pub use certificate::{CertificateItem, CertificateState, Certificates};
pub use closure::{Closure, ClosureOffer, ClosureReceipt, Closures, PathInfo};
pub use cluster::{
    AgentCounts, AppCounts, AppProgress, Capacity, Cell, CustomAmount, HeldState, InstanceCounts, JobCounts, Leader, LogEnd,
    Master, MasterRole, Masters, MostFree, NextRun, Node, NodeRemoval, NodeRole, NodeState, Nodes, RaiseRequest, Resources,
    Room, Status, TaskCounts, Token, TokenRequest, Tokens, UnusedToken,
};
pub use data_rollback::{DataRollback, DataRollbackRequest, KeptData};
pub use deletion::{DeleteRequest, Deletion, StackPart};
pub use drain::{CordonState, DrainPreview, DrainRequest, DrainedApp, NodeCordon, NodeMaintenance};
pub use end::{End, failed_unit};
pub use event::{Event, EventType};
pub use file::{DefinedFile, DefinedFiles, FileChange};
pub use framework::{Framework, FrameworkState, FrameworkWhy, Frameworks, NodesWithoutOffer, Offer, Offers};
pub use graph::{GraphEdge, GraphJob, JobGraph};
pub use history::{
    HISTORY_LIMIT_MAX, HistoryBucket, JobHistory, Percentiles, RecordedChange, RecordedChanges, RunCounts, RunStatistics,
    SkippedSlots,
};
pub use image::{Image, ImageOperation, Images, PullProgress, PullRequest};
pub use job::{
    Attempt, Cause, Job, JobDetail, JobState, Jobs, PendingDefinition, Run, RunRequest, RunStarted, RunState, RunUsage, Skipped,
};
pub use list::ListCounts;
pub use log::{Ended, LogEntry, LogItem, LogPosition, Missing};
pub use loss::{LossOutcome, Losses, LostApp, LostJob, LostVolume, NodeLoss, Remaining};
pub use machine::{Machine, MachineConfiguration, MachineRetirement, SavedMachines, Succession};
pub use network::{Network, NetworkNode, NetworkPath, NetworkTest};
pub use notification::{Notification, NotificationItem};
pub use notifier::{DeliveryAttempt, NotifierDetail, NotifierItem, NotifierTest, Notifiers, WaitingNotice};
pub use one_offs::{OneOff, OneOffCommand, OneOffQueued, kind_name as one_off_kind};
pub use plan::{ChangeKind, FieldChange, Plan, PlannedChange, PlannedPull, changed_fields};
pub use progress::{DeployProgress, InstanceProgress, LastFailure, WayBack};
pub use rebalance::{InstanceMove, RebalancePlan, RebalanceRequest, RebalancedApp};
pub use rehearsal::{
    Rehearsal, RehearsalAction, RehearsalChanged, RehearsalReport, RehearsalRequest, RehearsalStep, RehearsalTest, Rehearsals,
    RehearsedApp,
};
pub use repair::{
    BackfillRequest, PlannedSlot, Repair, RepairCancelled, RepairKind, RepairPlan, RepairState, RerunRequest, SkipRequest,
    SkipResult,
};
pub use resource_limits::{ResourceLimit, ResourceLimits};
pub use role::{QuotaAmounts, QuotaChanges, Role, RoleRequest, Roles, RolesRequest};
pub use rollout::{RolloutAction, RolloutChanged, RolloutRequest, RolloutStatus};
pub use rotation::{Exposed, PendingKey, RecoveryKeyRequest, RotationRequest, RotationStatus, UnsavedKey};
pub use schedule::Upcoming;
pub use secret::{GenerateRequest, SecretChange, SecretItem, SecretOutcome, SecretValue, Secrets};
pub use services::{
    Edge, EdgeList, ServiceItem, ServiceLine, ServiceList, ServiceMark, TargetFilter, TargetGroup, state_word, targets,
};
pub use session::{LinkRequest, LinkToken, LinkUse, SessionLink, SignIn, SignedIn};
pub use settings::{Setting, Settings, SettingsRequest};
pub use standby::{Promotion, StandbyStatus, VolumeStandby};
pub use task::{
    ExitStatus, Stopped, Task, TaskDetail, TaskHealth, TaskProcess, TaskState, TaskUnit, TaskVolume, Tasks, health_cause,
};
pub use timeline::{Slot, Timeline};
pub use traffic::{CanaryTraffic, EdgeTraffic, Traffic, TrafficCounter};
pub use upgrade::{REBOOTS, Upgrade, UpgradeCancellation, UpgradeRequest, UpgradeStatus, UpgradedNode};
pub use url::{AppUrl, Urls};
pub use usage::{Amounts, FileSystem, Pressure, UsageHistory, UsageSeries, Use};
pub use volume::{
    ARCHIVE_START_BYTES, CONSISTENCY_HEADER, KeptFor, MoveRequest, OnlyFile, TAR, Volume, VolumeDetail, VolumeState,
    VolumeTransfer, Volumes,
};
pub use warning::{Severity, Subject, SubjectKind, Warning};
pub use why::{NodeReason, NodeReasons, NotServed, RefusedTarget, Waiting, Why};

// Clients keep a copy of the services, as edges do.
pub use drover_core::decide::services::{InstanceState, ServiceChange, ServiceInstance, Services, Target};

use drover_core::model::time::Timestamp;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;

/// Whether a count is left out.
fn is_zero(count: &u32) -> bool {
    *count == 0
}

/// Media type of [`Problem`].
pub const PROBLEM_JSON: &str = "application/problem+json";

/// The header with the [code] of an error in the format of Marathon or Chronos, if its status does not imply that code.
pub const CODE_HEADER: &str = "drover-code";

/// The header with the newest cluster version that the master supports which has handled the request. Masters up to 0.2.0 lack it.
pub const SUPPORTS_HEADER: &str = "drover-supports";

/// Media type of `/logs`.
pub const NDJSON: &str = "application/x-ndjson";

/// The `apiVersion` of top objects: always the text `drover/v1`. Deserializing any other value is an error.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ApiVersion;

impl ApiVersion {
    /// Value in JSON.
    pub const TEXT: &str = "drover/v1";
}

impl Serialize for ApiVersion {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(Self::TEXT)
    }
}

impl<'de> Deserialize<'de> for ApiVersion {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = std::borrow::Cow::<'de, str>::deserialize(deserializer)?;
        if text == Self::TEXT {
            return Ok(Self);
        }
        Err(D::Error::custom(format!("apiVersion is {text:?}, and this client supports {:?}", Self::TEXT)))
    }
}

/// A time in whole microseconds since 1970. In JSON RFC 3339 in UTC, with three fraction digits, or with six if the
/// microseconds are not zero.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Time(pub i64);

impl Time {
    /// From milliseconds since 1970 and the microseconds within the millisecond.
    pub fn from_parts(ms: i64, us: u32) -> Self {
        Self(ms.saturating_mul(1000).saturating_add(i64::from(us)))
    }

    /// Milliseconds since 1970, rounded down.
    pub fn millis(self) -> i64 {
        self.0.div_euclid(1000)
    }
}

impl From<Timestamp> for Time {
    fn from(at: Timestamp) -> Self {
        Self::from_parts(at.0, 0)
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = Timestamp(self.millis());
        match self.0.rem_euclid(1000) {
            0 => time.fmt(f),
            us => write!(f, "{}{us:03}Z", time.to_string().trim_end_matches('Z')),
        }
    }
}

impl Serialize for Time {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Time {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = std::borrow::Cow::<'de, str>::deserialize(deserializer)?;
        let at: jiff::Timestamp = text.parse().map_err(D::Error::custom)?;
        Ok(Self(at.as_microsecond()))
    }
}

/// An error: the body of each response whose status is 400 or more.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
#[error("{error}")]
pub struct Problem {
    /// What failed, in one line.
    pub error: String,
    /// The cause, if there is more to say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub because: Option<String>,
    /// A command that helps.
    #[serde(rename = "try", default, skip_serializing_if = "Option::is_none")]
    pub remedy: Option<String>,
    /// Permanent code of this type of error, `D1203`.
    pub code: String,
    /// Distinguishes errors with the same code, where a client needs that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<ProblemReason>,
    /// Validation errors of the document in the request.
    #[serde(rename = "faults", default, skip_serializing_if = "Vec::is_empty")]
    pub validation_errors: Vec<ValidationError>,
}

/// A special case of the code of a [`Problem`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ProblemReason {
    /// `D1001`: the master that responds was removed from the cluster.
    Removed,
    /// `D1006`: the leader cannot resolve the address of a new master yet.
    Unresolved,
    /// `D1007`: a new leader has aborted the import, so the archive can be sent again.
    LeaderChanged,
    /// A reason of a later version.
    #[serde(other)]
    Other,
}

/// A validation error of the document in the request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ValidationError {
    /// Path in the document, `/cmd`.
    pub path: String,
    /// What is wrong there.
    pub message: String,
}

/// Codes of [`Problem`]s that clients handle, with their HTTP status.
pub mod code {
    /// 503: no leader is known, or the leader does not respond.
    pub const NO_LEADER: &str = "D1001";
    /// 404: it does not exist.
    pub const NOT_FOUND: &str = "D1004";
    /// 401: the token is missing or invalid.
    pub const UNAUTHENTICATED: &str = "D1020";
    /// 403: the client lacks the permission.
    pub const FORBIDDEN: &str = "D1005";
    /// 400 or 422: the request is invalid; see `faults`.
    pub const BAD_REQUEST: &str = "D1006";
    /// 409: the request conflicts with the current state.
    pub const CONFLICT: &str = "D1007";
    /// 409: without that master the others would have no majority.
    pub const MAJORITY: &str = "D1008";
    /// 409: not every master supports the new cluster version; see `faults`.
    pub const VERSION: &str = "D1011";
    /// 504: the outcome is unknown; the change may still take effect. Check before repeating it.
    pub const UNKNOWN: &str = "D1012";
    /// 409: newer files of the same owner were applied while this request waited.
    pub const OUTDATED: &str = "D1013";
    /// 502: the node that has the data is unreachable.
    pub const NODE_SILENT: &str = "D1009";
    /// 403, 413, 431 or 503: a limit of this cluster is reached; `because` names it.
    pub const LIMIT: &str = "D1010";
    /// 500: a bug in drover.
    pub const INTERNAL: &str = "D1099";
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn times_have_three_digits_or_six_and_read_back() {
        for (time, text) in [
            (Time::from(Timestamp(1_704_103_200_005)), "2024-01-01T10:00:00.005Z"),
            (Time::from_parts(1_704_103_200_000, 7), "2024-01-01T10:00:00.000007Z"),
            (Time::from_parts(-1, 0), "1969-12-31T23:59:59.999Z"),
        ] {
            assert_eq!(serde_json::to_value(time).unwrap(), json!(text));
            assert_eq!(serde_json::from_value::<Time>(json!(text)).unwrap(), time);
        }
    }

    #[test]
    fn another_api_version_is_rejected() {
        let error = serde_json::from_value::<Tasks>(json!({"apiVersion": "drover/v2", "tasks": []})).unwrap_err();
        assert!(error.to_string().contains("drover/v2"), "{error}");
        assert_eq!(
            serde_json::to_value(Tasks::default()).unwrap(),
            json!({"apiVersion": "drover/v1", "tasks": [], "total": 0, "matched": 0, "states": {}})
        );
    }

    #[test]
    fn the_members_of_a_problem_keep_their_names() {
        let problem = Problem {
            error: "no such app".into(),
            because: Some("/x".into()),
            remedy: Some("drover apps list".into()),
            code: code::NOT_FOUND.into(),
            ..Problem::default()
        };
        let value = json!({"error": "no such app", "because": "/x", "try": "drover apps list", "code": "D1004"});
        assert_eq!(serde_json::to_value(&problem).unwrap(), value);
        assert_eq!(serde_json::from_value::<Problem>(value).unwrap(), problem);
    }
}
