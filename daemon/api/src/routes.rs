//! The table of all routes. The master finds the route of each request in it, and a request without one reaches no handler. Clients build
//! their requests from it ([`Call`]), and the OpenAPI document is generated from it.
//!
//! A row has a summary, a name, methods, [patterns](pattern) and a [`Rule`]. The parameters of the path and the types of the request and the
//! response may follow, and then the fields of [`Route`] that differ from the defaults. The first row that matches is the route. `HEAD` is
//! `GET`, and a row without a method matches all.

pub mod pattern;
mod terms;

#[cfg(test)]
mod tests;

pub use terms::{BodyLimit, Kind, Parameter, Rule, ValueType};

use crate::v2::{self, DeploymentResult, envelope};
use crate::{chronos, drover as d};
use http::Method;
use serde_json::Value;
use std::fmt;
use std::marker::PhantomData;
use terms::ValueType::{Flag, Number, OneOf, Text};
use terms::{many, one};

/// A row of the table.
#[derive(Debug)]
pub struct Route {
    /// What handlers match on.
    pub id: Id,
    /// What it does, in one line.
    pub summary: &'static str,
    /// Clients use the first.
    pub methods: &'static [Method],
    /// Clients use the first.
    pub patterns: &'static [&'static str],
    /// A segment that may precede the patterns, with its slash, or nothing. Clients send it.
    pub prefix: &'static str,
    /// The access that it requires.
    pub rule: Rule,
    /// How it is served.
    pub kind: Kind,
    /// How large the body of a request may be.
    pub body_limit: BodyLimit,
    /// Whether a request may leave its body out.
    pub is_body_optional: bool,
    /// Whether it changes nothing although its method is not `GET`, so that a client may repeat it.
    pub only_reads: bool,
    /// Whether the response can take minutes, because it waits for the destination of backups.
    pub is_slow: bool,
    /// The parameters of the query.
    pub query: &'static [Parameter],
    /// The statuses of success.
    pub statuses: &'static [u16],
    /// The media type of the response. For a stream, [`Call::Response`] is the type of one line or event.
    pub content_type: &'static str,
}

const LOSSES: &[Parameter] = &[
    many("node", "The name or id of a node, or the name of a master. Default: each that is up."),
    one("offset", Number, "How many of these to leave out."),
];

const DEFAULTS: Route = Route {
    id: Id::Open(Open::Ping),
    summary: "",
    methods: &[],
    patterns: &[],
    prefix: "",
    rule: Rule::WriteCluster,
    kind: Kind::Plain,
    body_limit: BodyLimit::Body,
    is_body_optional: false,
    only_reads: false,
    is_slow: false,
    query: &[],
    statuses: &[200],
    content_type: "application/json",
};

impl Id {
    /// Its row.
    pub fn route(self) -> &'static Route {
        ROUTES.iter().find(|route| route.id == self).expect("ids are made from the rows")
    }
}

/// A route with its types. `()` stands for no body.
pub trait Call {
    /// The route.
    const ID: Id;
    /// The name of the row.
    const NAME: &'static str;
    /// The body of the request.
    type Request;
    /// The body of a successful response.
    type Response;
}

/// The path and query of a request for a route, percent-encoded.
#[derive(Debug, Clone)]
pub struct Target<C>(String, PhantomData<C>);

impl<C: Call> Target<C> {
    fn new(parameters: &[&str]) -> Self {
        let route = C::ID.route();
        let mut path = route.prefix.to_owned();
        pattern::fill(route.patterns[0], parameters, &mut path);
        Self(path, PhantomData)
    }

    /// Adds a parameter to the query.
    #[must_use]
    pub fn with(mut self, name: &str, value: impl fmt::Display) -> Self {
        pattern::add_to_query(name, &value.to_string(), &mut self.0);
        self
    }

    /// Adds a parameter to the query for each value.
    #[must_use]
    pub fn with_all(self, name: &str, values: impl IntoIterator<Item: fmt::Display>) -> Self {
        values.into_iter().fold(self, |target, value| target.with(name, value))
    }

    /// The path and the query.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl<C> fmt::Display for Target<C> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Makes [`ROUTES`], an enum of ids for each group of rows, and a [`Call`] for each row that has types.
macro_rules! table {
    ($(#[doc = $about:literal] $group:ident $prefix:literal {$(
        #[doc = $summary:literal]
        $name:ident $($method:ident)|* $($pattern:literal)|+ $rule:ident
        $(, ($($parameter:ident),*) $request:ty => $response:ty)? $({ $($field:ident: $value:expr),* })?;
    )*})*) => {
        /// A route, in the group of its handler.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum Id { $(#[doc = $about] $group($group)),* }

        $(
            #[doc = $about]
            #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
            pub enum $group { $(#[doc = $summary] $name),* }
        )*

        /// All routes.
        pub static ROUTES: &[Route] = &[$($(Route {
            id: Id::$group($group::$name),
            summary: $summary.trim_ascii(),
            methods: &[$(Method::$method),*],
            patterns: &[$($pattern),+],
            rule: Rule::$rule,
            $($($field: $value,)*)?
            ..Route { prefix: $prefix, ..DEFAULTS }
        },)*)*];

        $($($(
            #[doc = $summary]
            #[derive(Debug, Clone, Copy)]
            pub struct $name;

            impl $name {
                /// The target of a request with these parameters in its path.
                pub fn at($($parameter: &str),*) -> Target<Self> {
                    Target::new(&[$($parameter),*])
                }
            }

            impl Call for $name {
                const ID: Id = Id::$group($group::$name);
                const NAME: &'static str = stringify!($name);
                type Request = $request;
                type Response = $response;
            }
        )?)*)*

        /// Calls a macro with the name of each [`Call`] and the parameters of its path: `ShowStatus() ShowApp(id) …`.
        #[cfg(test)]
        macro_rules! typed_routes {
            ($visit:ident) => { $visit! { $($($($name($($parameter),*))?)*)* } };
        }
        #[cfg(test)]
        pub(crate) use typed_routes;
    };
}

const SEARCH: Parameter = one("search", Text, "Only items that contain this text.");
const STATE: Parameter = many("state", "Only items in this state.");
const ORDER: Parameter = one("order", Text, "`trouble`, `name` or another column; `-` before it reverses the order.");
const OFFSET: Parameter = one("offset", Number, "How many items to skip.");
const LIMIT: Parameter = one("limit", Number, "The largest number of items.");
const EMBED: Parameter = many("embed", "What the response includes, such as `apps.tasks`.");
const FORCE: Parameter = one("force", Flag, "Cancels deployments that are in the way.");
const PARTIAL: Parameter = one("partialUpdate", Flag, "With `false`, members that are left out get their defaults.");
const SCALE: Parameter = one("scale", Flag, "Lowers the number of instances, so that the tasks are not replaced.");
const WIPE: Parameter = one("wipe", Flag, "Also deletes the volumes of the tasks. Rejected together with `scale`.");
const TEST_NETWORK: Parameter = one("test", Flag, "Also tests the cluster network from the nodes of its tasks.");
const PROGRESS: Parameter = one("progress", Flag, "Adds whether each app is deployed, with all its instances.");
const DRY_RUN: Parameter = one("dryRun", Flag, "Only checks the request, and changes nothing.");
const ONLY: Parameter = one("only", OneOf(&["disabled"]), "Changes only whether the job is disabled.");
const EVENT_TYPE: Parameter = many("event_type", "Only events of this type.");
const LOG_QUERY: &[Parameter] = &[
    many("app", "The entries of this app."),
    many("job", "The entries of this job."),
    many("run", "The entries of this run."),
    many("task", "The entries of this task."),
    many("node", "Only entries from this node."),
    one("follow", Flag, "Continues with new entries, until the given tasks and runs have terminated."),
    one("lines", Number, "Only the last entries."),
    one("since", Text, "Only entries from this time on (RFC 3339)."),
    one("priority", Number, "Only entries up to this syslog priority, 0 to 7."),
    one("programs", Flag, "Only what the programs wrote."),
    one("unit", Text, "Only entries of this unit of a system, or of this entry of init or sidecars."),
];
const EVENT_STREAM: &str = "text/event-stream";
const TEXT: &str = "text/plain";
const BYTES: &str = "application/octet-stream";

table! {
    /// Routes that need no token. Each master serves them itself, and only at the path as it is written here.
    Open "" {
        /// Responds with `pong`.
        Ping GET "/ping" Open, () () => String { kind: Kind::Local, content_type: TEXT };
        /// The version of Mesos whose APIs drover has.
        Version GET "/version" Open { kind: Kind::Local };
        /// Signs a browser in, with a session cookie.
        SignIn POST "/drover/v1/session" Open, () d::SignIn => d::SignedIn { kind: Kind::Local };
        /// Removes the session cookie.
        SignOut DELETE "/drover/v1/session" Open, () () => () { kind: Kind::Local, statuses: &[204] };
        /// A session has no other methods.
        NotOnSession "/drover/v1/session" Open { kind: Kind::Rejecting };
    }

    /// Routes that each master serves itself, without reading a body and beside the limit of requests.
    Direct "" {
        /// The metrics of this master, for Prometheus.
        Metrics GET "/metrics" Read, () () => String { kind: Kind::Local, content_type: TEXT };
        /// The OpenAPI document of this master's release.
        OpenApi GET "/drover/v1/openapi.json" Read, () () => Value { kind: Kind::Local };
        /// What happens in the cluster, as server-sent events.
        Events GET "/drover/v1/events" Read, () () => d::Event { kind: Kind::Local, content_type: EVENT_STREAM, query: &[
            EVENT_TYPE,
            one("newest", Number, "Starts with this many of the buffered events."),
            one("follow", OneOf(&["0", "1"]), "With 0, the stream closes after the buffered events."),
            one("interval", Number, "Sends the events of this many milliseconds together."),
        ] };
        /// A WebSocket into a task: runs a command, copies files, or connects to a port.
        Exec GET "/drover/v1/tasks/{id}/exec" Exec, (id) () => () { kind: Kind::Stream, statuses: &[101] };
        /// Marathon's events, as server-sent events.
        MarathonEvents GET "/v2/events" Read { kind: Kind::Local, content_type: EVENT_STREAM, query: &[EVENT_TYPE] };
    }

    /// drover's own API.
    Drover "" {
        /// A summary of the cluster.
        ShowStatus GET "/drover/v1/status" Read, () () => d::Status { kind: Kind::Shared };
        /// The apps.
        ListApps GET "/drover/v1/apps" Read, () () => d::Apps { kind: Kind::SharedList, query: &[
            one("group", Text, "Only apps below this group."), many("app", "Only these apps."), PROGRESS, SEARCH, STATE, ORDER, OFFSET, LIMIT,
        ] };
        /// An app with its instances and its rollout.
        ShowApp GET "/drover/v1/apps/{id+}" Read, (id) () => d::AppDetail { query: &[PROGRESS] };
        /// Promotes the canaries of an app, or pauses or resumes its rollout.
        ChangeRollout POST "/drover/v1/rollouts/{id+}" WriteApps, (id) d::RolloutRequest => d::RolloutChanged;
        /// Returns an app to the data that `rollout.keepData` has kept, and to the version of that data.
        RollBackData POST "/drover/v1/rollbacks/{id+}" WriteApps, (id) d::DataRollbackRequest => d::DataRollback;
        /// Queues a one-off task: a command that runs once, with the definition of an app.
        QueueOneOff POST "/drover/v1/one-offs/{id+}" Exec, (id) d::OneOffCommand => d::OneOffQueued;
        /// Moves instances to other nodes, so that their apps are spread better.
        Rebalance POST "/drover/v1/rebalance" WriteApps, () d::RebalanceRequest => d::RebalancePlan { is_body_optional: true };
        /// What the loss of a node would cost.
        ShowLosses GET "/drover/v1/losses" Read, () () => d::Losses { query: LOSSES };
        /// The same after the definitions were applied.
        PlanLosses POST "/drover/v1/losses" WriteApps, () d::ApplyRequest => d::Losses { body_limit: BodyLimit::Proposal, only_reads: true, query: LOSSES };
        /// The tasks that run or may still run.
        ListTasks GET "/drover/v1/tasks" Read, () () => d::Tasks { kind: Kind::SharedList, query: &[
            many("app", "Only tasks of this app."),
            many("job", "Only tasks of this job."),
            many("framework", "Only tasks of this framework."),
            many("node", "Only tasks on this node."),
            SEARCH, STATE, ORDER, OFFSET, LIMIT,
        ] };
        /// A task with its unit and its processes; their arguments only for callers that may read environments.
        ShowTask GET "/drover/v1/tasks/{id}" Read, (id) () => d::TaskDetail;
        /// Stops a task.
        StopTask POST "/drover/v1/tasks/{id}/stop" WriteApps, (id) () => d::Stopped { statuses: &[202] };
        /// The resources that a task or a node has used.
        ShowUsage GET "/drover/v1/usage" Read, () () => d::UsageHistory { query: &[
            one("task", Text, "The task."),
            one("mayHaveEnded", Flag, "A task that no longer exists is `missing`, and no error."),
            one("node", Text, "The node, in place of a task."),
            one("range", OneOf(&["5m", "1h", "24h"]), "How far back."),
        ] };
        /// The HTTP requests that edges have counted for an app, and for its canaries.
        ShowTraffic GET "/drover/v1/traffic/{id+}" Read, (id) () => d::Traffic;
        /// Applies definitions of apps and jobs.
        Apply POST "/drover/v1/apply" WriteApps, () d::ApplyRequest => d::Applied { body_limit: BodyLimit::Proposal };
        // Writes nothing, but reveals whether a guessed value is that of an environment variable.
        /// What applying the definitions would change.
        Plan POST "/drover/v1/plan" WriteApps, () d::ApplyRequest => d::Plan { body_limit: BodyLimit::Proposal, only_reads: true };
        /// The rehearsals, with their reports.
        ListRehearsals GET "/drover/v1/rehearsals" Read, () () => d::Rehearsals;
        /// Starts the rehearsal of a change: copies the volumes of its apps into a sealed group.
        StartRehearsal POST "/drover/v1/rehearsals" WriteApps, () d::RehearsalRequest => d::RehearsalChanged { body_limit: BodyLimit::Proposal };
        /// Makes a step of a rehearsal.
        ChangeRehearsal POST "/drover/v1/rehearsals/{id}" WriteApps, (id) d::RehearsalStep => d::RehearsalChanged { body_limit: BodyLimit::Proposal };
        /// Deletes the apps, jobs and notifiers that a set of files names, and lists their data.
        DeleteStack POST "/drover/v1/delete" WriteApps, () d::DeleteRequest => d::Deletion { body_limit: BodyLimit::Proposal };
        /// The files of an app or a job with their contents, for a caller that may change it.
        ShowFiles GET "/drover/v1/files" ReadSecrets, () () => d::DefinedFiles { query: &[
            one("app", Text, "The app."),
            one("version", Text, "A kept version of the app, in place of the current one."),
            one("job", Text, "The job, in place of an app."),
        ] };
        /// The jobs.
        ListJobs GET "/drover/v1/jobs" Read, () () => d::Jobs { kind: Kind::SharedList, query: &[SEARCH, STATE, ORDER, OFFSET, LIMIT] };
        /// A job with its runs.
        ShowJob GET "/drover/v1/jobs/{name}" Read, (name) () => d::JobDetail;
        /// The finished runs and skipped slots of a job, with statistics.
        ShowHistory GET "/drover/v1/jobs/{name}/history" Read, (name) () => d::JobHistory { query: &[
            one("since", Text, "Only what has finished at this time or later (RFC 3339)."),
            one("until", Text, "Only what has finished before this time (RFC 3339)."),
            many("result", "Only with this result: succeeded, failed, cancelled or skipped."),
            one("node", Text, "Only runs whose last attempt was on this node."),
            one("limit", Number, "Number of finished runs in a page: 100, at most 1000."),
            one("before", Text, "The `next` of the previous page."),
            one("step", Text, "Adds a bucket for each such time span from `since` on, such as `1d`."),
        ] };
        /// Who has changed what.
        ListChanges GET "/drover/v1/changes" Read, () () => d::RecordedChanges { kind: Kind::Local, query: &[
            one("since", Text, "Only changes at this time or later (RFC 3339)."),
            one("until", Text, "Only changes before this time (RFC 3339)."),
            one("app", Text, "Only changes of this app."),
            one("job", Text, "Only changes of this job."),
            one("by", Text, "Only changes by this principal."),
            one("limit", Number, "Number of changes in a page: 100, at most 1000."),
            one("before", Text, "The `next` of the previous page."),
        ] };
        /// Starts a run of a job.
        RunJob POST "/drover/v1/jobs/{name}/run" WriteJobs, (name) d::RunRequest => d::RunStarted { statuses: &[201], is_body_optional: true };
        /// Continues a chain of jobs from what has failed.
        RerunJob POST "/drover/v1/jobs/{name}/rerun" WriteJobs, (name) d::RerunRequest => d::RepairPlan { is_body_optional: true };
        /// Skips the next slots of a job, or continues the chain behind its failed run.
        SkipJob POST "/drover/v1/jobs/{name}/skip" WriteJobs, (name) d::SkipRequest => d::SkipResult { is_body_optional: true };
        /// Runs past slots of a job and of the jobs that depend on it.
        BackfillJob POST "/drover/v1/jobs/{name}/backfill" WriteJobs, (name) d::BackfillRequest => d::RepairPlan;
        /// Cancels the rerun or the backfill that has this job in its chain.
        CancelRepair DELETE "/drover/v1/jobs/{name}/repair" WriteJobs, (name) () => d::RepairCancelled;
        /// A schedule in words, and its next times.
        ShowSchedule GET "/drover/v1/schedule" Read, () () => d::Upcoming { query: &[
            one("job", Text, "The job whose schedule is meant."),
            one("schedule", Text, "A schedule, in place of a job."),
            one("zone", Text, "The time zone of `schedule`."),
            one("count", Number, "How many times."),
        ] };
        /// Past, current and future runs.
        ListRuns GET "/drover/v1/runs" Read, () () => d::Timeline { query: &[
            one("from", Text, "The start of the range (RFC 3339)."),
            one("to", Text, "The end of the range (RFC 3339)."),
            many("job", "Only runs of this job."),
            LIMIT,
        ] };
        /// Jobs and their dependencies.
        ShowGraph GET "/drover/v1/graph" Read, () () => d::JobGraph { query: &[one("job", Text, "Only jobs connected to this one."), LIMIT] };
        /// The secrets, without their values.
        ListSecrets GET "/drover/v1/secrets" Read, () () => d::Secrets;
        /// Sets the value of a secret, and deploys the apps that name it.
        SetSecret PUT "/drover/v1/secrets/{name+}" WriteApps, (name) d::SecretValue => d::SecretChange;
        /// Gives a secret a random value, unless it exists.
        GenerateSecret POST "/drover/v1/secrets/{name+}" WriteApps, (name) d::GenerateRequest => d::SecretChange { is_body_optional: true };
        /// Deletes a secret that no app or job names.
        DeleteSecret DELETE "/drover/v1/secrets/{name+}" WriteApps, (name) () => d::Secrets;
        /// The notifiers, with the state of their deliveries.
        ListNotifiers GET "/drover/v1/notifiers" Read, () () => d::Notifiers;
        /// A notifier, with its definition and the notices that wait for it.
        ShowNotifier GET "/drover/v1/notifiers/{name}" Read, (name) () => d::NotifierDetail;
        /// Sends a test message, and returns the response of the receiver.
        TestNotifier POST "/drover/v1/notifiers/{name}/test" WriteCluster, (name) () => d::NotifierTest;
        /// Deletes a notifier that no app or job names.
        DeleteNotifier DELETE "/drover/v1/notifiers/{name}" WriteCluster, (name) () => d::Notifiers;
        /// The registered frameworks.
        ListFrameworks GET "/drover/v1/frameworks" Read, () () => d::Frameworks;
        /// Removes a framework and stops its tasks.
        RemoveFramework POST "/drover/v1/frameworks/{id}/remove" WriteCluster, (id) () => d::Frameworks;
        /// The resources that are offered to frameworks.
        ListOffers GET "/drover/v1/offers" Read, () () => d::Offers;
        /// The roles with their weights, quotas and shares of the cluster.
        ListRoles GET "/drover/v1/roles" Read, () () => d::Roles;
        /// Changes weights and quotas.
        ChangeRoles POST "/drover/v1/roles" WriteCluster, () d::RolesRequest => d::Roles;
        /// The cluster network with the subnets of its nodes.
        ShowNetwork GET "/drover/v1/network" Read, () () => d::Network;
        /// Tests the cluster network from node to node.
        TestNetwork GET "/drover/v1/network/test" Read, () () => d::NetworkTest { query: &[
            one("node", Text, "Only the node with this id sends packets."),
        ] };
        /// The edges.
        ListEdges GET "/drover/v1/edges" Read, () () => d::EdgeList;
        /// Lets a node be an edge, which gets all routes, labels and keys of certificates.
        AdmitEdge POST "/drover/v1/edges/{id}/admit" WriteCluster, (id) () => d::EdgeList;
        /// Withdraws that admission. The node stops serving apps.
        WithdrawEdge POST "/drover/v1/edges/{id}/withdraw" WriteCluster, (id) () => d::EdgeList;
        /// The URLs of apps that work, and why others do not.
        ListUrls GET "/drover/v1/urls" Read, () () => d::Urls { query: &[
            many("app", "Only the app with this id."),
        ] };
        /// The settings of the cluster, and the machines whose configuration takes precedence.
        ShowSettings GET "/drover/v1/settings" ReadCluster, () () => d::Settings;
        /// Sets and removes settings of the cluster.
        ChangeSettings POST "/drover/v1/settings" WriteCluster, () d::SettingsRequest => d::Settings;
        /// The certificates of routed host names.
        ListCertificates GET "/drover/v1/certificates" Read, () () => d::Certificates;
        /// Ends the pause after a failed order, unless the authority has asked for it.
        RetryCertificate POST "/drover/v1/certificates/{host}/retry" WriteCluster, (host) () => d::Certificates;
        /// The services with their instances.
        ListServices GET "/drover/v1/services" Read, () () => d::ServiceList { query: &[
            one("follow", OneOf(&["0", "1"]), "With 1, the response is a stream of changes, as `application/x-ndjson`."),
        ] };
        /// The instances as targets for Prometheus' `http_sd_configs`.
        ListTargets GET "/drover/v1/discovery/prometheus" Read, () () => Vec<d::TargetGroup> { query: &[
            many("label", "Only apps with this label, as `NAME` or `NAME=VALUE`."),
            many("port", "Only ports with this name. A number also means that port of instances on the cluster network."),
            one("health", OneOf(&["ready", "any"]), "Which instances."),
        ] };
        /// The masters.
        ListMasters GET "/drover/v1/masters" Read, () () => d::Masters;
        /// Removes a master.
        RemoveMaster POST "/drover/v1/masters/{name}/remove" WriteCluster, (name) () => d::Masters;
        /// The roles and the configuration of the machine with this name.
        ShowMachine GET "/drover/v1/machines/{name}" ReadCluster, (name) () => d::Machine;
        /// Removes the master and the nodes of a machine that is gone. Waits up to 20 s until it is known whether the machine responds.
        RetireMachine POST "/drover/v1/machines/{name}/retire" WriteCluster, (name) d::MachineRetirement => d::Machine { is_body_optional: true };
        /// Raises the cluster version.
        RaiseVersion POST "/drover/v1/version/raise" WriteCluster, () d::RaiseRequest => d::Masters { is_body_optional: true };
        /// What remains of the last rotation of keys, and what compromised machines could read.
        ShowRotation GET "/drover/v1/rotation" ReadCluster, () () => d::RotationStatus;
        /// Replaces the authority and the key of the secrets. The certificates of nodes and of host names follow.
        RotateKeys POST "/drover/v1/rotation" WriteCluster, () d::RotationRequest => d::RotationStatus { is_body_optional: true };
        /// Removes the master and the nodes with this name, and has all keys replaced.
        RemoveCompromised POST "/drover/v1/rotation/compromised/{name}" WriteCluster, (name) () => d::RotationStatus { query: &[
            one("force", Flag, "Also if no machine has this name, because it is removed already."),
        ] };
        /// The recovery key that a rotation has made, until a request confirms it.
        TakeRecoveryKey POST "/drover/v1/rotation/recovery-key" WriteCluster, () d::RecoveryKeyRequest => d::UnsavedKey { is_body_optional: true };
        /// The digest of the leader's state.
        ShowState GET "/drover/v1/state" Read, () () => d::HeldState { query: &[one("stale", Flag, "That of the master that is asked.")] };
        /// The whole state, for a backup. It contains the environments and the hashes of tokens.
        Snapshot GET "/drover/v1/snapshot" ReadCluster, () () => String { kind: Kind::Stream, content_type: BYTES };
        /// The nodes.
        ListNodes GET "/drover/v1/nodes" Read, () () => d::Nodes { kind: Kind::SharedList, query: &[SEARCH, STATE, ORDER, OFFSET, LIMIT] };
        /// Removes a node.
        RemoveNode POST "/drover/v1/nodes/{id}/remove" WriteCluster, (id) d::NodeRemoval => d::Nodes { is_body_optional: true };
        /// Launches nothing more on a node, and stops its drain.
        CordonNode POST "/drover/v1/nodes/{id}/cordon" WriteCluster, (id) () => d::Nodes;
        /// What a drain would move.
        PreviewDrain GET "/drover/v1/nodes/{id}/drain" ReadCluster, (id) () => d::DrainPreview { query: &[
            many("with", "The id of a node that is drained at the same time."),
        ] };
        /// Moves the tasks of a node to other nodes.
        DrainNode POST "/drover/v1/nodes/{id}/drain" WriteCluster, (id) d::DrainRequest => d::Nodes { is_body_optional: true };
        /// Launches tasks on a node again.
        ResumeNode POST "/drover/v1/nodes/{id}/resume" WriteCluster, (id) () => d::Nodes;
        /// The upgrade of nodes that is in progress, or the last one.
        ShowUpgrade GET "/drover/v1/upgrade" ReadCluster, () () => d::UpgradeStatus;
        /// Drains, upgrades and reboots nodes in waves.
        StartUpgrade POST "/drover/v1/upgrade" WriteCluster, () d::UpgradeRequest => d::UpgradeStatus;
        /// Stops the upgrade of nodes.
        CancelUpgrade POST "/drover/v1/upgrade/cancel" WriteCluster, () d::UpgradeCancellation => d::UpgradeStatus { is_body_optional: true };
        /// The images on a node.
        ListImages GET "/drover/v1/nodes/{id}/images" Read, (id) () => d::Images;
        /// Starts to pull an image on a node.
        PullImage POST "/drover/v1/nodes/{id}/images/pull" WriteCluster, (id) d::PullRequest => d::ImageOperation { statuses: &[202] };
        /// Starts to remove the images of a node that no task uses.
        PruneImages POST "/drover/v1/nodes/{id}/images/prune" WriteCluster, (id) () => d::ImageOperation { statuses: &[202] };
        /// The progress of pulling or pruning.
        ShowImageOperation GET "/drover/v1/nodes/{id}/images/operations/{operation}" ReadCluster, (id, operation) () => d::ImageOperation;
        /// The store paths that apps, jobs and tasks name, and whether the masters have their closures.
        ListClosures GET "/drover/v1/closures" Read, () () => d::Closures;
        /// Returns which of these store paths must be uploaded. If none, has a majority of the masters store them.
        OfferClosures POST "/drover/v1/closures" WriteCluster, () d::ClosureOffer => d::ClosureReceipt { body_limit: BodyLimit::Proposal, is_slow: true };
        /// Uploads store paths to the leader: for each its `PathInfo` as a line of JSON and then its NAR, after the paths that it refers to.
        UploadClosures PUT "/drover/v1/closures/archives" WriteCluster, () () => d::ClosureReceipt { kind: Kind::Upload };
        /// The backups of each instance with volumes and of the masters, and the operations in progress.
        ListBackups GET "/drover/v1/backups" Read, () () => d::Backups { query: &[
            one("name", Text, "Only those of this app, `APP:INSTANCE`, job, or `@masters`.")
        ] };
        /// Tests a destination from the nodes, and sends all further backups there.
        SetDestination PUT "/drover/v1/backups/destination" WriteCluster, () d::DestinationRequest => d::DestinationSet { is_slow: true };
        /// A new recovery key, which a client saves before it sets the destination with it. The masters do not keep it.
        MakeRecoveryKey POST "/drover/v1/backups/destination/key" WriteCluster, () () => d::UnsavedKey { only_reads: true };
        /// Stops all backups, and forgets their destination, its credentials and the recovery key. The backups stay there.
        RemoveDestination DELETE "/drover/v1/backups/destination" WriteCluster, () () => d::DestinationRemoved;
        /// Starts backups now.
        CreateBackups POST "/drover/v1/backups/create" WriteApps, () d::BackupRequest => d::BackupOperations { statuses: &[202], is_body_optional: true };
        /// Starts to restore the newest backups into scratch directories.
        CheckBackups POST "/drover/v1/backups/check" WriteApps, () d::BackupCheck => d::BackupOperations { statuses: &[202], is_body_optional: true };
        /// Stops instances, and starts to replace their volumes with a backup. The former content stays as superseded copies.
        RestoreBackup POST "/drover/v1/backups/restore" WriteApps, () d::RestoreRequest => d::BackupOperations { statuses: &[202], is_slow: true };
        /// Ends the backups, checks, restores and deletions in progress, and responds with their results.
        CancelBackups POST "/drover/v1/backups/cancel" WriteApps, () d::BackupRequest => d::BackupOperations { is_body_optional: true };
        /// Starts to delete backups at the destination.
        DeleteBackups POST "/drover/v1/backups/delete" WriteApps, () d::BackupDeletion => d::BackupOperations { statuses: &[202] };
        /// The volumes of apps and jobs, and the directories that their nodes still have to delete.
        ListVolumes GET "/drover/v1/volumes" Read, () () => d::Volumes { kind: Kind::SharedList, query: &[
            many("app", "Only volumes of this app."),
            many("job", "Only volumes of this job."),
            many("node", "Only volumes on the node with this name or id."),
            one("copies", Flag, "Also the copies that are found or superseded."),
            SEARCH, STATE, ORDER, OFFSET, LIMIT,
        ] };
        /// A volume, by its id or as `OWNER:NAME[:INSTANCE]`.
        ShowVolume GET "/drover/v1/volumes/{id}" Read, (id) () => d::VolumeDetail;
        /// Deletes a volume that no task uses, with its data. The response has the volume as it was.
        DeleteVolume DELETE "/drover/v1/volumes/{id}" WriteApps, (id) () => d::VolumeDetail { query: &[
            one("force", Flag, "Gives the data up although its node is unreachable or was removed."), DRY_RUN,
        ] };
        /// Starts to move a volume to another node, with those that must stay beside it.
        MoveVolume POST "/drover/v1/volumes/{id}/move" WriteApps, (id) d::MoveRequest => d::Volumes { statuses: &[202], is_body_optional: true };
        /// Makes a copy the volume of its name, and restarts its tasks; or keeps a volume in spite of found copies. The others are superseded.
        AdoptVolume POST "/drover/v1/volumes/{id}/adopt" WriteApps, (id) () => d::VolumeDetail;
        /// Starts the instance of a volume from its standby. Its former volumes become superseded copies.
        PromoteStandby POST "/drover/v1/volumes/{id}/promote" WriteApps, (id) () => d::Promotion { query: &[
            one("force", Flag, "Vouches that the old instance writes no more, although its node is unreachable."), DRY_RUN,
        ] };
        /// Cancels the move or import of a volume.
        CancelMove DELETE "/drover/v1/volumes/{id}/move" WriteApps, (id) () => d::VolumeDetail;
        /// The content of a volume as a tar archive, for callers that may write its owner. `Drover-Consistency` says how consistent it is.
        ExportVolume GET "/drover/v1/volumes/{id}/export" WriteApps, (id) () => String { kind: Kind::Stream, content_type: d::TAR };
        /// Whether a volume contains just one file, and its name, for callers that may write its owner.
        ShowOnlyFile GET "/drover/v1/volumes/{id}/only-file" WriteApps, (id) () => d::OnlyFile;
        /// Creates a volume from the tar archive in the body, or replaces its content. The tasks that mount it are stopped meanwhile.
        ImportVolume PUT "/drover/v1/volumes/{id}/import" WriteApps, (id) () => d::VolumeDetail { kind: Kind::Upload, query: &[
            one("replace", Flag, "Replaces what the volume contains now, which stays as a superseded copy."),
            one("discard", Flag, "With `replace`: deletes that copy when the import succeeds, and no other."),
            one("node", Text, "The name or id of the node that gets it."),
            DRY_RUN,
        ] };
        /// Why an app is in its state.
        WhyApp GET "/drover/v1/why/apps/{id+}" Read, (id) () => d::Why { query: &[TEST_NETWORK] };
        /// Why a job is in its state.
        WhyJob GET "/drover/v1/why/jobs/{name}" Read, (name) () => d::Why { query: &[TEST_NETWORK] };
        /// Why a task is in its state.
        WhyTask GET "/drover/v1/why/tasks/{id}" Read, (id) () => d::Why { query: &[TEST_NETWORK] };
        /// Why a framework gets no offers.
        WhyFramework GET "/drover/v1/why/frameworks/{id}" Read, (id) () => d::FrameworkWhy;
        /// The unused join tokens.
        ListTokens GET "/drover/v1/tokens" ReadCluster, () () => d::Tokens;
        /// Creates a join token.
        CreateToken POST "/drover/v1/tokens" WriteCluster, () d::TokenRequest => d::Token { statuses: &[201] };
        /// Revokes a join token.
        RevokeToken DELETE "/drover/v1/tokens/{id}" WriteCluster, (id) () => d::Tokens;
        /// Entries of the journals of all nodes, merged by time.
        Logs GET "/drover/v1/logs" Read, () () => d::LogItem { kind: Kind::Stream, content_type: d::NDJSON, query: LOG_QUERY };
        /// The entries after those that the client has read.
        ResumeLogs POST "/drover/v1/logs" Read, () d::LogPosition => d::LogItem {
            kind: Kind::Stream, content_type: d::NDJSON, query: LOG_QUERY, is_body_optional: true, only_reads: true
        };
        /// The caller and its role.
        WhoAmI GET "/drover/v1/whoami" Read, () () => d::WhoAmI;
        /// Creates a link that signs one browser in.
        CreateLink POST "/drover/v1/session/links" Read, () d::LinkRequest => d::SessionLink { statuses: &[201] };
        /// Exchanges a link for its token. Masters send this to the leader.
        RedeemLink POST "/drover/v1/session/links/redeem" Read, () d::LinkUse => d::LinkToken;
        /// The principals.
        ListAccess GET "/drover/v1/access" ReadCluster, () () => d::AccessList;
        /// Creates a principal and its token.
        GrantAccess POST "/drover/v1/access" WriteCluster, () d::AccessRequest => d::AccessGrant { statuses: &[201] };
        /// The valid tokens that were created with a name, directly or not. The name need not have a token any more.
        ListCreatedTokens GET "/drover/v1/access/{name}/created" ReadCluster, (name) () => d::CreatedTokens;
        /// Removes a principal.
        RevokeAccess DELETE "/drover/v1/access/{name}" WriteCluster, (name) () => d::AccessList { query: &[
            one("recursive", Flag, "Also revokes what was created with its token; if it has none, with all its former ones."),
        ] };
    }

    /// Marathon's API. An id is everything before a reserved last segment, so the order of the rows matters.
    Marathon "" {
        /// The apps.
        GetApps GET "/v2/apps" Read, () () => envelope::Apps<'static> { query: &[
            one("id", Text, "Only apps whose id contains this text."),
            one("cmd", Text, "Only apps whose command contains this text."),
            one("label", Text, "Only apps that match this label selector."),
            EMBED,
        ] };
        /// Creates an app.
        CreateApp POST "/v2/apps" WriteApps, () Value => v2::app::App<'static> { statuses: &[201], query: &[FORCE] };
        /// Changes or creates several apps in one deployment.
        PutApps PUT "/v2/apps" WriteApps, () Value => DeploymentResult { query: &[FORCE, PARTIAL] };
        /// Changes several apps in one deployment.
        PatchApps PATCH "/v2/apps" WriteApps, () Value => DeploymentResult { query: &[FORCE] };
        /// The apps below a group.
        GetAppsBelow GET "/v2/apps/{group*}/*" Read, (group) () => envelope::AppsBelow<'static> { query: &[EMBED] };
        /// The tasks of the apps below a group.
        GetTasksBelow GET "/v2/apps/{group*}/*/tasks" Read, (group) () => envelope::Tasks<'static>;
        /// What is below a group can only be read.
        NotOnBelow POST|PUT|PATCH|DELETE "/v2/apps/{group*}/*"|"/v2/apps/{group*}/*/tasks" WriteApps { kind: Kind::Rejecting };
        /// Replaces all instances of an app.
        RestartApp POST "/v2/apps/{id+}/restart" WriteApps, (id) () => DeploymentResult { query: &[FORCE] };
        /// A restart cannot be read.
        NotReadRestart GET "/v2/apps/{id+}/restart" Read { kind: Kind::Rejecting };
        /// A restart has no other methods.
        NotOnRestart PUT|PATCH|DELETE "/v2/apps/{id+}/restart" WriteApps { kind: Kind::Rejecting };
        /// The tasks of an app.
        GetAppTasks GET "/v2/apps/{id+}/tasks" Read, (id) () => envelope::Tasks<'static>;
        /// Kills the tasks of an app.
        KillAppTasks DELETE "/v2/apps/{id+}/tasks" WriteApps, (id) () => envelope::Killed<envelope::Tasks<'static>> { query: &[
            one("host", Text, "Only tasks on this node."), SCALE, WIPE, FORCE,
        ] };
        /// Tasks have no other methods.
        NotOnTasks POST|PUT|PATCH "/v2/apps/{id+}/tasks" WriteApps { kind: Kind::Rejecting };
        /// The versions of an app, newest first.
        GetVersions GET "/v2/apps/{id+}/versions" Read, (id) () => envelope::Versions;
        /// Versions can only be read.
        NotOnVersions POST|PUT|PATCH|DELETE "/v2/apps/{id+}/versions" WriteApps { kind: Kind::Rejecting };
        /// Kills a task of an app.
        KillTask DELETE "/v2/apps/{id+}/tasks/{task}" WriteApps, (id, task) () => envelope::Killed<envelope::OneTask<'static>> {
            query: &[SCALE, WIPE, FORCE]
        };
        /// The definition of an app in one of its versions.
        GetVersion GET "/v2/apps/{id+}/versions/{version}" Read, (id, version) () => v2::app::App<'static> { query: &[EMBED] };
        /// An app.
        GetApp GET "/v2/apps/{id+}" Read, (id) () => envelope::OneApp<'static> { query: &[EMBED] };
        /// Changes, scales or creates an app.
        PutApp PUT "/v2/apps/{id+}" WriteApps, (id) Value => DeploymentResult { statuses: &[200, 201], query: &[FORCE, PARTIAL] };
        /// Changes or scales an app.
        PatchApp PATCH "/v2/apps/{id+}" WriteApps, (id) Value => DeploymentResult { query: &[FORCE] };
        /// Removes an app.
        DeleteApp DELETE "/v2/apps/{id+}" WriteApps, (id) () => DeploymentResult { query: &[FORCE] };
        /// An app has no other methods.
        NotOnApp POST "/v2/apps/{id+}" WriteApps { kind: Kind::Rejecting };
        /// The tasks of all apps.
        GetTasks GET "/v2/tasks" Read, () () => envelope::Tasks<'static> { query: &[many("status", "Only tasks that are `running`, or `staging`.")] };
        /// Kills the listed tasks.
        KillTasks POST "/v2/tasks/delete" WriteApps, () envelope::TaskIds => envelope::Killed<envelope::Tasks<'static>> {
            query: &[SCALE, WIPE, FORCE]
        };
        /// The deployments in progress.
        GetDeployments GET "/v2/deployments" Read, () () => Vec<v2::deployment::Progress<'static>>;
        /// A deployment in progress.
        GetDeployment GET "/v2/deployments/{id}" Read, (id) () => v2::deployment::Progress<'static>;
        /// Reverts a deployment.
        CancelDeployment DELETE "/v2/deployments/{id}" WriteApps, (id) () => DeploymentResult { statuses: &[200, 202], query: &[
            one("force", Flag, "Only stops it; the response is 202 and has no body."),
        ] };
        /// The apps that wait for a launch.
        GetQueue GET "/v2/queue" Read, () () => v2::queue::Queue<'static> { query: &[EMBED] };
        /// Ends the back-off of an app.
        ResetDelay DELETE "/v2/queue/{id+}/delay" WriteApps, (id) () => () { statuses: &[204] };
        /// Nothing else in the queue can be deleted.
        NotInQueue DELETE "/v2/queue/{path+}" WriteApps { kind: Kind::Rejecting };
        /// The apps below a group, as a list.
        GetGroupApps GET "/v2/groups/{group*}/apps" Read { query: &[EMBED] };
        /// The versions of a group, newest first.
        GetGroupVersions GET "/v2/groups/{group*}/versions" Read, (group) () => Vec<String>;
        /// A group in one of its versions.
        GetGroupVersion GET "/v2/groups/{group*}/versions/{version}" Read, (group, version) () => Value { query: &[EMBED] };
        /// Restores a version of a group.
        RestoreGroup PUT "/v2/groups/{group*}/versions/{version}" WriteApps { query: &[FORCE, DRY_RUN] };
        /// A group.
        GetGroup GET "/v2/groups/{group*}" Read, (group) () => Value { query: &[EMBED] };
        /// Creates a group with its apps and subgroups.
        CreateGroup POST "/v2/groups/{group*}" WriteApps, (group) Value => v2::group::GroupResult<'static> {
            statuses: &[201, 200], query: &[FORCE, DRY_RUN]
        };
        /// Changes, scales, restores or creates a group.
        PutGroup PUT "/v2/groups/{group*}" WriteApps, (group) Value => v2::group::GroupResult<'static> { query: &[FORCE, DRY_RUN] };
        /// Removes a group with everything below it.
        DeleteGroup DELETE "/v2/groups/{group*}" WriteApps, (group) () => v2::group::GroupResult<'static> { query: &[FORCE, DRY_RUN] };
        /// A group has no other methods.
        NotOnGroup PATCH "/v2/groups/{group*}" WriteApps { kind: Kind::Rejecting };
        /// The pods.
        GetPods GET "/v2/pods" Read, () () => Vec<Value>;
        /// Creates a pod.
        CreatePod POST "/v2/pods" WriteApps, () Value => Value { statuses: &[201], query: &[FORCE] };
        /// The pods with their instances.
        GetPodStatuses GET "/v2/pods/::status" Read;
        /// A pod with its instances. In all paths of pods, the slash before `::` may be left out.
        GetPodStatus GET "/v2/pods/{id+}/::status" Read;
        /// The versions of a pod, newest first.
        GetPodVersions GET "/v2/pods/{id+}/::versions" Read, (id) () => Vec<String>;
        /// A pod in one of its versions.
        GetPodVersion GET "/v2/pods/{id+}/::versions/{version}" Read, (id, version) () => Value;
        /// Kills the listed instances of a pod.
        KillPodInstances DELETE "/v2/pods/{id+}/::instances" WriteApps, (id) Vec<String> => Vec<Value> { query: &[WIPE] };
        /// Kills an instance of a pod.
        KillPodInstance DELETE "/v2/pods/{id+}/::instances/{instance}" WriteApps, (id, instance) () => Value { query: &[WIPE] };
        /// A pod.
        GetPod GET "/v2/pods/{id+}" Read, (id) () => Value;
        /// Replaces or creates a pod.
        PutPod PUT "/v2/pods/{id+}" WriteApps, (id) Value => Value { query: &[FORCE] };
        /// Removes a pod.
        DeletePod DELETE "/v2/pods/{id+}" WriteApps, (id) () => () { statuses: &[202], query: &[FORCE] };
        /// The version and the settings of the server.
        GetInfo GET "/v2/info" Read, () () => Value;
        /// An empty list.
        GetPlugins GET "/v2/plugins" Read;
        /// The address of the leader.
        GetLeader GET "/v2/leader" Read, () () => Value;
        /// Makes the leader step down, so that another master is elected.
        DeleteLeader DELETE "/v2/leader" WriteCluster, () () => Value;
    }

    /// Chronos' API: version 3 with the prefix, version 2 without.
    Chronos "/v1" {
        /// Creates or changes a job with a schedule.
        PutScheduledJob POST|PUT "/scheduler/iso8601" WriteJobs, () Value => () { statuses: &[204], query: &[ONLY] };
        /// Creates or changes a job with parents.
        PutDependentJob POST|PUT "/scheduler/dependency" WriteJobs, () Value => () { statuses: &[204], query: &[ONLY] };
        /// The jobs.
        GetJobs GET "/scheduler/jobs" Read, () () => Value;
        /// The jobs that match the query.
        SearchJobs GET "/scheduler/jobs/search" Read;
        /// The state of each job.
        GetSummary GET "/scheduler/jobs/summary" Read;
        /// A job.
        GetJob GET "/scheduler/job/{name}" Read, (name) () => Value;
        /// Starts a run of a job.
        StartJob PUT "/scheduler/job/{name}" WriteJobs, (name) () => () { statuses: &[204] };
        /// Removes a job.
        DeleteJob DELETE "/scheduler/job/{name}" WriteJobs, (name) () => () { statuses: &[204], query: &[
            one("children", OneOf(&["inherit", "detach"]), "Whether its dependents get its schedule, or only keep their other parents."),
        ] };
        /// The statistics of a job.
        GetJobStat GET "/scheduler/job/stat/{name}" Read;
        /// Marks a job as successful.
        MarkSuccess PUT "/scheduler/job/success/{name}" WriteJobs { content_type: TEXT };
        /// Kills the tasks of a job.
        KillJob DELETE "/scheduler/task/kill/{name}" WriteJobs, (name) () => () { statuses: &[204] };
        /// Kills the tasks of all jobs that the caller may change.
        KillAllJobs DELETE "/scheduler/task/all" WriteJobs { statuses: &[204] };
        /// Reports the result of an attempt of an `async` job.
        EndAttempt PUT "/scheduler/task/{task}" WriteJobs, (task) chronos::Callback => () { statuses: &[204] };
        /// Adds to the number of elements that a run has processed.
        AddProgress POST "/scheduler/job/{name}/task/{task}/progress" WriteJobs, (name, task) chronos::Progress => () { statuses: &[204] };
        /// A percentile of the durations of each job.
        GetPercentile GET "/scheduler/stats/{percentile}" Read;
        /// The dependencies of jobs, for Graphviz.
        GetGraphDot GET "/scheduler/graph/dot" Read { content_type: TEXT };
        /// The dependencies of jobs, as CSV.
        GetGraphCsv GET "/scheduler/graph/csv" Read { content_type: TEXT };
        /// The address of the leader.
        GetLeader GET "/scheduler/leader" Read;
    }

    /// Mesos' APIs, and its older endpoints for tools.
    Mesos "/master" {
        /// A call of a framework.
        Scheduler POST "/api/v1/scheduler" WriteFrameworks;
        // As in Mesos, all other paths below `/api/v1` have the same meaning; pymesos uses `/api/v1/operator`.
        /// A call of an operator. Calls that change something also need the right to change the cluster.
        Operator POST "/api/v1/{path*}" Read;
        // Mesos ignores the method of a reading endpoint, and the path below it. The master handles such a `POST` as `GET`.
        /// The agents, frameworks and tasks.
        State GET|POST "/state"|"/state/{below+}" Read { kind: Kind::Shared };
        /// The older name of `/state`.
        StateJson GET|POST "/state.json"|"/state.json/{below+}" Read;
        /// The agents and frameworks, with counts of tasks.
        StateSummary GET|POST "/state-summary"|"/state-summary/{below+}" Read;
        /// The frameworks.
        Frameworks GET|POST "/frameworks"|"/frameworks/{below+}" Read;
        /// The agents.
        Agents GET|POST "/slaves"|"/slaves/{below+}" Read;
        /// The tasks.
        Tasks GET|POST "/tasks"|"/tasks/{below+}" Read;
        /// The roles.
        Roles GET|POST "/roles"|"/roles/{below+}" Read;
        /// The weights of roles.
        Weights GET "/weights" Read;
        /// Changes weights.
        PutWeights PUT "/weights" WriteCluster;
        /// The quotas of roles.
        Quota GET "/quota" Read;
        /// Gives a role a quota.
        SetQuota POST "/quota" WriteCluster;
        /// Removes the quota of a role.
        RemoveQuota DELETE "/quota/{role+}" WriteCluster;
        /// The settings of this master.
        Flags GET|POST "/flags"|"/flags/{below+}" Read { kind: Kind::Local };
        /// Succeeds while this master runs.
        Health GET|POST "/health"|"/health/{below+}" Read { kind: Kind::Local };
        /// Redirects to the leader.
        Redirect GET|POST "/redirect"|"/redirect/{below+}" Read { kind: Kind::Local, statuses: &[307] };
        /// The version of Mesos whose APIs drover has.
        Version GET "/master/version" Read { prefix: "" };
        /// The metrics of this master, with Mesos' names.
        Metrics GET|POST "/metrics/snapshot"|"/metrics/snapshot/{below+}" Read { prefix: "", kind: Kind::Local };
        /// Removes a framework.
        Teardown POST "/teardown" WriteCluster;
        /// Reserves resources.
        Reserve POST "/reserve" WriteCluster;
        /// Frees reserved resources.
        Unreserve POST "/unreserve" WriteCluster;
        /// Creates persistent volumes.
        CreateVolumes POST "/create-volumes" WriteCluster;
        /// Destroys persistent volumes.
        DestroyVolumes POST "/destroy-volumes" WriteCluster;
        /// The nodes that are scheduled for maintenance, and those that are down.
        MaintenanceStatus GET "/maintenance/status" Read;
        /// The schedule of maintenance.
        Maintenance GET "/maintenance/schedule" Read;
        /// Replaces the schedule of maintenance, and cordons its nodes.
        ScheduleMaintenance POST "/maintenance/schedule" WriteCluster;
        /// Drains scheduled nodes (`down`), or resumes them (`up`).
        Machine POST "/machine/{action}" WriteCluster;
        /// The level of logging cannot be changed here.
        ToggleLogging POST "/logging/toggle" WriteCluster { prefix: "", kind: Kind::Rejecting };
        /// The resources that the tasks of an agent use.
        Statistics GET|POST "/monitor/statistics"|"/monitor/statistics.json" Read { prefix: "" };
        // For files, the caller must also be allowed to write what the task belongs to.
        /// The paths of the sandboxes.
        Sandboxes GET|POST "/files/debug"|"/files/debug.json" ReadSecrets { prefix: "" };
        /// A directory in the sandbox of a task.
        BrowseFiles GET|POST "/files/browse"|"/files/browse.json" ReadSecrets, () () => Value { prefix: "" };
        /// A part of a file in the sandbox of a task.
        ReadFile GET|POST "/files/read"|"/files/read.json" ReadSecrets { prefix: "" };
        /// A file in the sandbox of a task.
        DownloadFile GET|POST "/files/download"|"/files/download.json" ReadSecrets, () () => String {
            prefix: "", kind: Kind::Stream, content_type: BYTES
        };
    }
}
