//! What each [cluster version](crate::state::ClusterVersion) has added to the replicated log, to the state or to what `apply` does. Code asks
//! for a feature ([`ClusterState::has`](crate::state::ClusterState::has)), never for a number.

/// Something that masters only use from one cluster version on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Feature {
    /// What every cluster has.
    Base,
    /// The settings of the cluster, and which of them the configurations of nodes set themselves.
    Settings,
    /// Cron lines and `OnCalendar=`.
    Calendars,
    /// Runs are killed on a node that has lost contact with the masters.
    Leases,
    /// `settlingSeconds`.
    SettlingTimes,
    /// The ports that other programs use on a node.
    UsedPorts,
    /// Failures are counted by agent, and as consecutive for a minimum time.
    FailuresByAgent,
    /// Since when a task runs and when a run has ended. A kill is one event.
    TaskTimes,
    /// Versions of an app that were only scaled are removed first.
    SupersededVersions,
    /// The start of a job resets its successes for the jobs that depend on it.
    ParentCycles,
    /// API tokens, and who has requested a command.
    Principals,
    /// API tokens and join tokens record their creators.
    TokenCreators,
    /// Removed nodes, whose certificates are rejected, and the recovery of a cluster.
    Revocations,
    /// Agents announce that they stop.
    Absences,
    /// What nodes grant their tasks.
    Grants,
    /// Health and readiness checks.
    HealthChecks,
    /// The addresses of nodes, and which of them are edges.
    Addresses,
    /// Instances stay if a new definition only differs in what masters use.
    KeptInstances,
    /// The limit of the state's size.
    StateSizeLimit,
    /// The names of removed masters.
    RemovedMasters,
    /// A recovery removes the join tokens, and a few expired tokens are kept.
    TokenUpkeep,
    /// Owners of apps and jobs.
    Owners,
    /// Which nodes have Nix.
    NixStore,
    /// Which credentials nodes grant.
    Credentials,
    /// An attempt that was never executed uses up no retry.
    Relaunches,
    /// Registered frameworks.
    Frameworks,
    /// Changes that were planned on a wrong prediction are rejected.
    PredictedPlans,
    /// Quotas, and the roles of the tasks of apps.
    Quotas,
    /// Cordons and drains.
    Drains,
    /// Mesos' maintenance schedule.
    Maintenance,
    /// Upgrades of nodes in waves.
    NodeUpgrades,
    /// Dynamic reservations and persistent volumes.
    Reservations,
    /// Executors of frameworks.
    Executors,
    /// After a recovery, the assignments of new agents start with a higher generation.
    FirstGeneration,
    /// Status updates for frameworks have the container of their task, and all that an executor has sent.
    WholeStatuses,
    /// Executors in images.
    ExecutorImages,
    /// The directories that nodes share with roles, as volumes of tasks without an image.
    SharedDirectories,
    /// Task groups of frameworks.
    TaskGroups,
    /// Tokens that are restricted to resource roles.
    ResourceRoles,
    /// Apps and jobs in images.
    Images,
    /// Images from files of the Nix store.
    ImageArchives,
    /// Custom resources.
    CustomResources,
    /// Task groups that an executor runs.
    ExecutorGroups,
    /// Networks, volumes and parameters of containers.
    ContainerOptions,
    /// Tasks of frameworks in images.
    FrameworkImages,
    /// The nodes on which an app has its data.
    DataNodes,
    /// The parameters `init` and `pid` of containers.
    Init,
    /// The named [abilities](crate::model::cluster::ability) of agents.
    Abilities,
    /// Jobs belong to groups.
    JobGroups,
    /// Jobs have their own time between SIGTERM and SIGKILL.
    JobKillGrace,
    /// The constraints of a job count its runs: `UNIQUE`, `MAX_PER`, `CLUSTER` and `GROUP_BY`.
    CountedRuns,
    /// Jobs without a schedule and without parents.
    JobsOnRequest,
    /// Notifiers, pings, and their notices.
    Notifiers,
    /// Notifiers cover paths, and get the start and the end of all problems.
    Problems,
    /// Semicolons separate the addresses in the contact of a job, like commas.
    OwnerLists,
    /// The reboot of a node does not count towards the failures of its apps.
    UncountedReboots,
    /// A list of commands is applied wholly or not at all.
    AtomicChanges,
    /// Limits above the reserved resources.
    ResourceLimits,
    /// Devices that tasks ask for by name.
    Devices,
    /// Volumes of apps and jobs.
    Volumes,
    /// Volumes with several writers, mounts of a part of a volume, and files that are copied into one.
    SharedVolumes,
    /// `nocopy` of volumes.
    EmptyVolumes,
    /// Directories of volumes that were replaced, or that agents have found.
    VolumeCopies,
    /// Tasks report the `VOLUME`s of their image that nothing covers.
    UnkeptPaths,
    /// Backups of volumes and of the masters.
    Backups,
    /// The destination of backups can be removed.
    RemovedDestinations,
    /// Volumes, their copies and their backups record the version of the app that has had their data last.
    DataVersions,
    /// `standby` of apps, its rounds, and their promotion.
    Standbys,
    /// The pins of nodes, and the rotation of keys.
    Rotations,
    /// The configurations of machines.
    Configurations,
    /// Downloads of tasks.
    Downloads,
    /// Secrets.
    Secrets,
    /// The right to open streams into tasks, and the record of each.
    Exec,
    /// Files in definitions.
    Files,
    /// Runs have their attempts and the slot of their chain, skipped slots are events, and a start with a wrong count is rejected.
    RunRecords,
    /// The policies of jobs, and reports about attempts.
    JobPolicies,
    /// Reruns and backfills.
    Repairs,
    /// The cluster's private network.
    ClusterNetwork,
    /// Its range can grow while tasks have addresses.
    GrownNetworks,
    /// `egress`, and clusters that are sealed.
    Egress,
    /// Apps on that network have addresses of their own.
    AppAddresses,
    /// So have the apps outside that network, once it is in use.
    AddressesOfAllApps,
    /// Instances get other resources without a restart.
    Resizes,
    /// Nodes restart instances while the masters are away.
    Restarts,
    /// Rollouts with canaries, deadlines and pauses.
    Rollouts,
    /// One-off tasks of apps.
    OneOffs,
    /// The `init` and the `sidecars` of apps, and scratch directories.
    Sidecars,
    /// The routes of apps.
    Routes,
    /// Apps with one instance on each node.
    EveryNode,
    /// Apps that were defined as Marathon's pods.
    Pods,
    /// Groups that were written as groups.
    Groups,
    /// Instances are moved to other nodes on request.
    Rebalancing,
    /// The leader moves an instance by itself. An older master would neither know where it must go, nor end a move that fails.
    Spreading,
    /// `highPriority` of apps.
    AppPriorities,
    /// Marathon's `check`, and its result.
    StatusChecks,
    /// Containers with a terminal.
    Terminals,
    /// Certificates from an ACME authority.
    Certificates,
    /// Only admitted nodes are edges.
    EdgeAdmission,
    /// Routes for wildcards, and orders with a challenge in the DNS.
    Wildcards,
    /// Passwords, redirects, headers, compression and stripped prefixes of routes.
    RouteOptions,
    /// A status that its agent has sent before it was marked unreachable does not make the task reachable.
    LateStatuses,
    /// A job remembers the id of a run before its creation, also when that run has left its history.
    RunNumbers,
    /// It also remembers those shortly after its creation.
    EarlyRunNumbers,
    /// A new app from Marathon's API loses the `user` of its Docker container, unless the cluster has [`Feature::OptionalUsers`].
    DroppedUsers,
    /// A change completes the deployments of its apps that only wait for the settling time.
    EarlyCompletion,
    /// A container whose image lacks the `user` of its app runs as the image's user.
    OptionalUsers,
    /// Apps in drover's own formats have other defaults than Marathon's. An older master would undo them when it reads the same file.
    OwnDefaults,
    /// An action of a deployment waits only for the actions of its own dependencies, and not for all earlier steps.
    OwnDependencies,
    /// Apps record which of Marathon's defaults their file has named.
    NamedDefaults,
    /// Files record the store paths in their text.
    PathsInFiles,
    /// A held rollout stays held when its app is scaled, or its deployment cancelled. Apps record which versions have never come up.
    FirmHolds,
    /// `rollout.maxErrors`.
    ErrorLimits,
    /// `rollout.keepData`, its default for systems, and copies that expire.
    KeptData,
    /// Changes are tried on sealed copies of apps and volumes.
    Rehearsals,
    /// A node fetches what the replacement of an instance needs before that instance stops.
    Prefetches,
    /// Agents report how many containers their bridge takes.
    BridgeSizes,
    /// The nodes with the data of a deleted app are kept for the next app with its id.
    LeftData,
    /// A job that the results of its parents rule out counts for the `runOn` of its children.
    RuledOutJobs,
    /// So does one that a repair rules out, for the children that it has left to the regular cycle.
    RuledOutInRepairs,
    /// The result of a parent for a slot that the job has already run for does not join the next run of another parent.
    LateResults,
    /// Tasks that boot a system, the nodes that grant that, and jobs that run its services.
    Systems,
    /// Masters keep the closures of store paths, and agents fetch from them.
    Closures,
    /// `template` in variables and files.
    SecretTemplates,
    /// `restart = "on-failure"`.
    FinalExits,
    /// A restart runs the `beforeDeploy` of an app that has never had instances.
    RepeatedCommands,
    /// Definitions keep Docker's parameters for limits and signals.
    UnitParameters,
    /// `portVariables = false`.
    OmittedVariables,
    /// The new definition of a job can wait for apps.
    PendingJobs,
    /// Nodes publish ports that they do not offer.
    PortsOnRequest,
    /// The state records which changes the masters' backup lacks, and which backups an operator has cancelled.
    PromptBackups,
    /// Backups are in parts, which earlier masters do not list.
    BackupParts,
    /// Agents report that their machine shuts down, while its tasks still run.
    Withdrawals,
    /// Agents report the routed ports on which an instance does not listen yet.
    PortChecks,
    /// Agents report that an instance has run for its settling time.
    ConfirmedSettling,
    /// Tasks have a write lease, and the leader promotes a standby when that has ended.
    Failovers,
    /// A failed rollout records whether it has only waited for another app.
    FailureCauses,
    /// Apps record how their instances have ended, and tasks and runs have the notes of their start.
    Ends,
    /// `restart = "never"`, and a number of restarts.
    RestartLimits,
    /// The `beforeDeploy` of an app without instances runs again when one of its volumes was deleted.
    Reruns,
    /// A transfer names the backup that it reads, so a restore survives an election and stops its tasks only for the switch.
    Restores,
}

impl Feature {
    /// The first cluster version that has it.
    pub const fn version(self) -> u32 {
        use Feature::*;
        match self {
            Base => 1,
            Settings => 14,
            Calendars | Leases | SettlingTimes | UsedPorts | FailuresByAgent | TaskTimes | SupersededVersions
            | ParentCycles => 2,
            Principals | Revocations | Absences | Grants => 3,
            HealthChecks | Addresses | KeptInstances | StateSizeLimit | RemovedMasters | TokenUpkeep => 4,
            Owners | NixStore | Credentials => 5,
            Relaunches => 6,
            Frameworks | PredictedPlans => 7,
            Quotas | Drains | Reservations | Executors | FirstGeneration => 8,
            TaskGroups | ResourceRoles => 9,
            Images | CustomResources | ExecutorGroups => 10,
            ContainerOptions | FrameworkImages => 11,
            ImageArchives => 12,
            Standbys => 14,
            EmptyVolumes | Spreading | AppPriorities => 14,
            BridgeSizes => 13,
            Failovers => 14,
            Egress | GrownNetworks => 14,
            PendingJobs => 14,
            Configurations => 14,
            OwnDependencies | NamedDefaults | PathsInFiles => 14,
            Maintenance | RepeatedCommands | UnitParameters => 13,
            FinalExits | OmittedVariables | PortsOnRequest => 13,
            LeftData | SharedVolumes | VolumeCopies | UnkeptPaths | Backups | Rotations => 13,
            NodeUpgrades | StatusChecks | Terminals => 12,
            WholeStatuses | ExecutorImages | SharedDirectories => 12,
            ResourceLimits | Devices | Downloads | ClusterNetwork | Routes | Certificates => 12,
            EdgeAdmission | Wildcards | RouteOptions | TokenCreators => 13,
            Resizes | Restarts | Rollouts | OneOffs => 12,
            Sidecars | LateStatuses | RunNumbers | DroppedUsers => 12,
            Problems | OwnerLists | UncountedReboots => 13,
            EveryNode | Groups | Rebalancing | Pods => 12,
            Exec | JobsOnRequest | Notifiers | RunRecords | JobPolicies | Repairs => 12,
            DataNodes | Init | Abilities | JobGroups | JobKillGrace | CountedRuns | AtomicChanges | Volumes | Secrets
            | Files => 12,
            EarlyCompletion | OptionalUsers | OwnDefaults | FirmHolds | ErrorLimits | EarlyRunNumbers | Prefetches
            | RuledOutJobs => 13,
            AddressesOfAllApps | RemovedDestinations | DataVersions => 14,
            RuledOutInRepairs | LateResults => 14,
            KeptData | Rehearsals => 14,
            AppAddresses | Systems | Closures | SecretTemplates => 13,
            Ends | RestartLimits | Reruns => 14,
            Withdrawals | PortChecks | ConfirmedSettling => 14,
            PromptBackups | BackupParts | FailureCauses | Restores => 14,
        }
    }
}

/// The newest of the features that something uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Newest(pub Feature);

impl Default for Newest {
    fn default() -> Self {
        Self(Feature::Base)
    }
}

impl Newest {
    /// Counts a feature that is used.
    pub fn add(&mut self, feature: Feature) {
        if feature.version() > self.0.version() {
            self.0 = feature;
        }
    }

    /// Counts a feature if it is used.
    pub fn add_if(&mut self, is_used: bool, feature: Feature) {
        if is_used {
            self.add(feature);
        }
    }
}
