//! What agents and masters send each other, and the requests and responses of `/drover/v1`.

use drover_api::agent::{AgentMessage, LogLine, MasterMessage, NodeReply, NotLeader, RegistryAccess, TransferReport};
use drover_api::drover;
use drover_golden::check;
use serde::{Deserialize, Serialize};

#[test]
fn golden_agent_protocol() {
    check::<AgentMessage>("golden/agent-messages.json");
    check::<MasterMessage>("golden/master-messages.json");
    check::<TransferReport>("golden/transfer-reports.json");
    check::<NodeReply>("golden/node-replies.json");
    check::<LogLine>("golden/log-lines.json");
    check::<NotLeader>("golden/not-leading.json");
    check::<RegistryAccess>("golden/registries.json");
}

macro_rules! bodies {
    ($($name:ident)*) => {
        #[derive(Serialize, Deserialize)]
        #[allow(clippy::large_enum_variant, reason = "it only names the examples")]
        enum Body {
            $($name(drover::$name),)*
        }
    };
}

bodies! {
    Status Apps AppDetail Nodes Tasks TaskDetail UsageHistory Stopped Jobs JobDetail RunRequest RunStarted ApplyRequest Applied Plan
    DefinedFiles OnlyFile ServiceList ServiceLine EdgeList TargetGroup Timeline JobGraph Upcoming Masters HeldState NodeRemoval RaiseRequest Why
    DrainRequest DrainPreview Images PullRequest ImageOperation Network NetworkTest Certificates Closures ClosureOffer ClosureReceipt
    Volumes VolumeDetail Promotion MoveRequest RebalanceRequest RebalancePlan RolloutRequest RolloutChanged DataRollbackRequest DataRollback OneOffCommand OneOffQueued
    Backups BackupDeletion BackupOperations BackupRequest DestinationRequest DestinationSet RestoreRequest
    BackupCheck DestinationRemoved
    RotationRequest RotationStatus RecoveryKeyRequest UnsavedKey
    Traffic
    Machine MachineRetirement Succession
    UpgradeRequest UpgradeCancellation UpgradeStatus
    RerunRequest SkipRequest BackfillRequest RepairPlan SkipResult RepairCancelled
    DeleteRequest Deletion
    RehearsalRequest RehearsalStep RehearsalChanged Rehearsals
    JobHistory RecordedChanges Losses
    Secrets SecretValue GenerateRequest SecretChange
    Settings SettingsRequest Urls
    Notifiers NotifierDetail NotifierTest Notification
    TokenRequest Token Tokens AccessList CreatedTokens AccessRequest AccessGrant WhoAmI SignIn SignedIn LinkRequest SessionLink LinkUse LinkToken
    LogItem LogPosition Event Problem Frameworks Offers Roles RolesRequest FrameworkWhy
}

#[test]
fn golden_drover_v1() {
    check::<Body>("golden/drover-v1.json");
}
