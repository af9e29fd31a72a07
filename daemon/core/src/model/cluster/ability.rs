//! What a task can need of its agent, and an earlier release or a node without some program lacks. Tasks are only placed on agents that have
//! what their [`Template`](crate::model::tasks::template::Template) needs.

use crate::model::cluster::agent::AgentInfo;
use std::collections::BTreeSet;
use std::fmt;

/// Something that not every agent can do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ability {
    /// It runs health checks, and units that may notify systemd.
    HealthChecks,
    /// It runs images.
    Images,
    /// It reads images from files of its Nix store.
    ImageArchives,
    /// It supports the [options of containers](crate::model::tasks::container).
    ContainerOptions,
    /// It connects containers to a bridge.
    Bridge,
    /// It supports the parameters `init` and `pid`.
    Init,
    /// It gives a job the grants of its group.
    JobGroups,
    /// It gives tasks limits above their reservation.
    ResourceLimits,
    /// It changes the limits of running tasks.
    Resizes,
    /// It [restarts](crate::model::apps::restarts) instances while the masters are away.
    Restarts,
    /// It leaves out those that have finished. No task needs this: other agents do not restart such apps at all.
    FinalExits,
    /// It gives tasks the devices that they name.
    Devices,
    /// It makes, mounts and copies the volumes of apps and jobs.
    Volumes,
    /// It supports `shared` and `subPath` of volumes, and `writable` of files.
    SharedVolumes,
    /// It supports `nocopy` of volumes.
    EmptyVolumes,
    /// It copies volumes within its node, and with the state of one moment to another node. No task needs this.
    LocalCopies,
    /// It saves and restores volumes with restic. No task needs this.
    Backups,
    /// It only creates a repository of restic that is missing. No task needs this.
    SafeRepositories,
    /// It makes and reads backups in parts. No task needs this.
    BackupParts,
    /// It pulls with the cluster's settings for registries. No task needs this.
    RegistrySettings,
    /// It changes to a new authority. No task needs this.
    Rotations,
    /// It mounts shared directories for tasks without an image.
    SharedDirectories,
    /// It runs executors in images.
    ExecutorImages,
    /// It downloads files for tasks.
    Downloads,
    /// It runs the `check` of apps.
    StatusChecks,
    /// It gives containers a terminal.
    Terminals,
    /// It gives tasks their secrets.
    Secrets,
    /// It gives tasks the files of their definition.
    Files,
    /// It fetches the store paths that these files name.
    PathsInFiles,
    /// It opens streams into tasks, and runs the one-off tasks that clients request.
    Exec,
    /// It runs the `beforeDeploy` of apps.
    OneOffs,
    /// It takes tasks that only fetch an image or store paths.
    Prefetches,
    /// As an edge, it counts the requests of canaries. No task needs this.
    RequestCounts,
    /// As an edge, it applies the options of routes. No task needs this.
    RouteOptions,
    /// As an edge, it serves the routes of all versions in use. No task needs this.
    RouteVersions,
    /// It checks whether instances listen on their routed ports. No task needs this.
    PortChecks,
    /// It reports that an instance has run for its settling time. No task needs this.
    ConfirmedSettling,
    /// It enforces [write leases](crate::model::volumes::write_lease). A task on another agent gets none, and does not fail over.
    WriteLeases,
    /// It runs the `init` and the `sidecars` of apps, and makes scratch directories.
    Sidecars,
    /// It connects tasks to the [cluster network](crate::model::cluster::network).
    ClusterNetwork,
    /// It asks for the peers that it lacks, reads compressed services, and keeps its tasks connected when the range of that network grows.
    /// No task needs this.
    LargeNetworks,
    /// It limits what those tasks reach outside that network.
    Egress,
    /// It sends heartbeats while it is busy, and announces that it stops. No task needs this: the leader waits less long for such an agent.
    SteadyHeartbeats,
    /// It boots [systems](crate::model::tasks::system), and runs their services for jobs.
    Systems,
    /// It gives tasks variables and files with a `template`.
    SecretTemplates,
}

/// Lists the abilities that agents announce by name, in [`AgentInfo::abilities`]. Every agent of this release has them, unless its
/// configuration turns off `exec`.
macro_rules! named {
    ($($ability:ident $name:literal),*) => {
        impl Ability {
            /// What an agent of this release announces.
            pub fn names_of_this_release() -> BTreeSet<String> {
                [$($name.to_owned()),*].into()
            }

            /// Its name between agents and masters, and as the kind of a reason in the API.
            pub fn as_str(self) -> &'static str {
                match self {
                    Self::HealthChecks => "health-checks",
                    Self::Images | Self::ContainerOptions => "images",
                    Self::Bridge => "bridge",
                    Self::ClusterNetwork => "cluster-network",
                    $(Self::$ability => $name),*
                }
            }
        }
    };
}

named!(Egress "egress", LargeNetworks "large-networks", PathsInFiles "paths-in-files", StatusChecks "status-checks", Terminals "terminals", Init "init", ImageArchives "image-archives", JobGroups "job-groups", ResourceLimits "resource-limits", Resizes "resizes", Restarts "restarts", FinalExits "final-exits", Devices "devices", Volumes "volumes", SharedVolumes "shared-volumes", EmptyVolumes "empty-volumes", LocalCopies "local-copies", Backups "backups", SafeRepositories "safe-repositories", BackupParts "backup-parts", Rotations "rotations", RegistrySettings "registry-settings", SharedDirectories "shared-directories", ExecutorImages "executor-images", Downloads "downloads", Secrets "secrets", Exec "exec", OneOffs "one-offs", Prefetches "prefetches", RequestCounts "request-counts", RouteOptions "route-options", RouteVersions "route-versions", PortChecks "port-checks", ConfirmedSettling "confirmed-settling", WriteLeases "write-leases", Sidecars "sidecars", Files "files", SteadyHeartbeats "steady-heartbeats", Systems "systems", SecretTemplates "secret-templates");

impl AgentInfo {
    /// Whether the agent has an ability. The oldest ones, and those that depend on the node, have fields of their own.
    pub fn can(&self, ability: Ability) -> bool {
        match ability {
            Ability::HealthChecks => self.runs_checks,
            Ability::Images => self.runs_images,
            Ability::ContainerOptions => self.supports_container_options,
            Ability::Bridge => self.has_bridge,
            Ability::ClusterNetwork => self.network.is_some(),
            named => self.abilities.contains(named.as_str()),
        }
    }

    /// Those of `needed` that the agent lacks, without those that build on another one that it lacks.
    pub fn lacks(&self, needed: &[Ability]) -> impl Iterator<Item = Ability> {
        let has_base = |ability: &Ability| match ability {
            Ability::ContainerOptions | Ability::ImageArchives => self.runs_images,
            Ability::Bridge | Ability::Init => self.runs_images && self.supports_container_options,
            _ => true,
        };
        needed.iter().copied().filter(move |ability| !self.can(*ability) && has_base(ability))
    }
}

/// Formats the message that an agent lacks it, with the remedy.
impl fmt::Display for Ability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (subject, missing) = match self {
            Self::HealthChecks => ("health checks", "them"),
            Self::JobGroups => ("group", "groups of jobs"),
            Self::ResourceLimits => ("resourceLimits", "them"),
            Self::Resizes => ("changes without a restart", "them"),
            Self::Restarts => ("restarts without masters", "them"),
            Self::FinalExits => ("restart", "it"),
            Self::Devices => ("devices", "them"),
            Self::Volumes => ("volumes", "them"),
            Self::SharedVolumes => ("shared, subPath and writable", "them"),
            Self::EmptyVolumes => ("nocopy", "it"),
            Self::LocalCopies => ("keepData and standby", "them"),
            Self::Rotations => ("rotations", "them"),
            Self::RegistrySettings => ("settings for registries", "them"),
            Self::Backups | Self::SafeRepositories => ("backups", "them"),
            Self::BackupParts => ("backups in parts", "them"),
            Self::SharedDirectories => ("volumes without an image", "them"),
            Self::ExecutorImages => ("executors in images", "them"),
            Self::Egress => ("egress", "it"),
            Self::LargeNetworks => ("large networks", "them"),
            Self::Downloads => ("downloads", "them"),
            Self::StatusChecks => ("check", "it"),
            Self::Terminals => ("tty", "it"),
            Self::SecretTemplates => ("template", "templates"),
            Self::Secrets => ("secrets", "them"),
            Self::Exec => return f.write_str("commands in tasks: it has `exec = false` in [agent], or its drover is too old"),
            Self::OneOffs => ("beforeDeploy", "it"),
            Self::Prefetches => ("pulls before a stop", "them"),
            Self::RequestCounts => ("maxErrors", "it"),
            Self::RouteOptions => ("options of routes", "them"),
            Self::RouteVersions => ("routes of earlier versions", "them"),
            Self::PortChecks => ("checks of routed ports", "them"),
            Self::ConfirmedSettling => ("reports of settling times", "them"),
            Self::WriteLeases => ("standby.failover", "it"),
            Self::Sidecars => ("init, sidecars and scratch", "them"),
            Self::Files => ("files", "them"),
            Self::PathsInFiles => ("files", "store paths in their text"),
            Self::Systems => ("system", "systems"),
            Self::SteadyHeartbeats => ("steady heartbeats", "them"),
            Self::ContainerOptions => ("container", "networks, volumes and parameters"),
            Self::ImageArchives => ("image", "images from the Nix store"),
            Self::Init => ("container", "the parameter init or pid"),
            Self::Images => {
                return f.write_str(
                    "images: it does not run them; it needs crun, a drover that supports images, and no `enable = false` in \
                     [agent.images]; then restart droverd-agent",
                );
            }
            Self::ClusterNetwork => {
                return f.write_str(
                    "cluster network: it needs iproute2, nftables, conntrack and wireguard-tools, a drover that supports the network, and \
                     no `enable = false` in [agent.network]; then restart droverd-agent",
                );
            }
            Self::Bridge => {
                return f.write_str(
                    "bridge network: it needs the CNI plugins and iptables, and no `enable = false` in [agent.images.bridge]; then \
                     restart droverd-agent",
                );
            }
        };
        write!(f, "{subject}: its drover is too old for {missing}, install the newer one there")
    }
}
