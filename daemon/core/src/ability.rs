//! What a task can need of its agent, and an earlier release or a node without some program lacks. Tasks are only placed on agents that have
//! what their [`Template`](crate::template::Template) needs.

use crate::agent::AgentInfo;
use std::fmt;

/// Something that not every agent can do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ability {
    /// It runs health checks, and units that may notify systemd.
    HealthChecks,
    /// It gives a job the grants of its group.
    JobGroups,
    /// It runs images. This and all that follow concern containers.
    Images,
    /// It supports the [options of containers](crate::container).
    ContainerOptions,
    /// It connects containers to a bridge.
    Bridge,
    /// It supports the parameter `init`.
    Init,
}

impl Ability {
    /// Those that every agent of this release lists in [`AgentInfo::abilities`]. The others are older than that list, and have fields.
    pub const OF_THIS_RELEASE: [Self; 2] = [Self::JobGroups, Self::Init];

    /// Its name between agents and masters, and as the kind of a reason in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::HealthChecks => "health-checks",
            Self::JobGroups => "job-groups",
            Self::Images | Self::ContainerOptions => "images",
            Self::Bridge => "bridge",
            Self::Init => "init",
        }
    }
}

impl AgentInfo {
    /// Whether the agent has an ability.
    pub fn can(&self, ability: Ability) -> bool {
        match ability {
            Ability::HealthChecks => self.runs_checks,
            Ability::Images => self.runs_images,
            Ability::ContainerOptions => self.supports_container_options,
            Ability::Bridge => self.has_bridge,
            named => self.abilities.contains(named.as_str()),
        }
    }

    /// Those of `needed`, which is sorted, that the agent lacks. Of those for containers only the first, because the others build on it.
    pub fn lacks(&self, needed: &[Ability]) -> impl Iterator<Item = Ability> {
        let (general, containers) = needed.split_at(needed.partition_point(|ability| *ability < Ability::Images));
        let is_missing = |ability: &&Ability| !self.can(**ability);
        general.iter().filter(is_missing).chain(containers.iter().filter(is_missing).take(1)).copied()
    }
}

/// Formats the message that an agent lacks it, with the remedy.
impl fmt::Display for Ability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (subject, missing) = match self {
            Self::HealthChecks => ("health checks", "them"),
            Self::JobGroups => ("group", "groups of jobs"),
            Self::ContainerOptions => ("container", "networks, volumes and parameters"),
            Self::Init => ("container", "the parameter init"),
            Self::Images => {
                return f.write_str(
                    "images: it does not run them; it needs crun, a drover that supports images, and no `enable = false` in \
                     [agent.images]; then restart droverd-agent",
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
