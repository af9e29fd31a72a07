//! Why a queued launch waits: the node that comes closest to accepting it, and what that node lacks.

use super::words;
use drover_core::decide::matcher::NoMatchReason;
use drover_core::model::ids::AgentId;
use drover_core::model::tasks::resources::Scalars;
use drover_core::state::{ClusterState, VolumeWait};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// What an operator can do if an app waits for the node with its data.
pub(crate) const DATA_WAY_OUT: &str = "It waits for that node. To start it elsewhere without the data, exclude the \
    node with a constraint on hostname, or remove it with `drover nodes remove`.";

/// What an operator can do if a task does not fit on the node with its volumes.
pub(crate) const VOLUME_WAY_OUT: &str = "It waits for that node. `drover volumes move` takes its volumes to another one.";

/// What an operator can do about a wait for a volume, as a sentence.
pub(crate) fn way_out_of(wait: &VolumeWait) -> Option<String> {
    let age = wait.last_backup_at().map(|at| words::span(crate::clock::now().since(at)));
    let age = age.map(|age| format!(" The last backup that the masters know is {age} old."));
    let standby =
        wait.standby().map(|it| format!(" The data of the standby is {} old.", words::span(crate::clock::now().since(it.at))));
    wait.way_out().map(|way_out| words::sentence(&way_out) + &standby.unwrap_or_default() + &age.unwrap_or_default())
}

/// The best node for a queued launch, and a reason why it does not match.
pub(crate) struct ClosestMatch<'a> {
    node: &'a str,
    reason: &'a NoMatchReason,
    is_only_reason: bool,
    /// The next reason of the node.
    second: Option<&'a NoMatchReason>,
    /// Whether the app waits for this node, because it has its data.
    has_data: bool,
    /// Whether that data is in volumes.
    has_volumes: bool,
}

/// A resource of which no node has enough.
struct MissingResource {
    /// `memory`.
    resource: &'static str,
    /// The word between an amount and the resource: `2 GiB of memory`, but `2 CPUs`.
    of: &'static str,
    wanted: String,
    free: String,
}

impl<'a> ClosestMatch<'a> {
    /// `None` if there is no node, or if one matches.
    pub(crate) fn new(state: &'a ClusterState, reasons: &'a BTreeMap<AgentId, Vec<NoMatchReason>>) -> Option<Self> {
        let suitability = |(_, reasons): &(&AgentId, &'a Vec<NoMatchReason>)| {
            let is_usable = !reasons.contains(&NoMatchReason::Unreachable) && !reasons.contains(&NoMatchReason::Cordoned);
            let is_held_by_old = matches!(reasons.first(), Some(NoMatchReason::OldInstance { .. }));
            // A node that is cordoned or full can take it later. One that its definition or its data excludes cannot.
            let is_allowed =
                (!reasons.iter().any(is_data_elsewhere), !reasons.iter().any(excludes), !reasons.iter().any(is_taken));
            (
                reasons.is_empty(),
                is_held_by_old,
                is_allowed,
                is_usable,
                Reverse(reasons.len()),
                reasons.first().map(available_share),
            )
        };
        let (agent, own) = reasons.iter().max_by_key(suitability)?;
        let info = &state.agents.get(agent)?.info;
        let (node, total) = (&info.host, info.resources.total());
        let has_data = reasons.values().flatten().any(is_data_elsewhere) && !own.iter().any(is_data_elsewhere);
        let has_volumes = reasons.values().flatten().any(|reason| matches!(reason, NoMatchReason::VolumeElsewhere { .. }));
        let reason = own
            .iter()
            .find(|reason| matches!(reason, NoMatchReason::Volume(_) | NoMatchReason::OldInstance { .. }))
            .or_else(|| own.iter().find(|reason| excludes(reason)))
            .or_else(|| own.iter().find(|reason| exceeds(reason, &total)))
            .or(own.first())?;
        Some(Self { node, reason, is_only_reason: own.len() == 1, second: own.get(1), has_data, has_volumes })
    }

    /// Whether the constraints exclude even this node.
    pub(crate) fn is_excluded(&self) -> bool {
        excludes(self.reason)
    }

    /// What the launch waits for: `memory`, `a node`, `its quota`.
    pub(crate) fn awaited(&self) -> &'static str {
        match self.reason {
            NoMatchReason::Quota { .. } => "its quota",
            NoMatchReason::OldInstance { .. } => "its old instance",
            NoMatchReason::Volume(_) => "a volume",
            _ if self.has_data => "the node with its data",
            _ => self.missing_resource().map_or("a node", |missing| missing.resource),
        }
    }

    /// `needs 16 GiB, n04 has 11.2 GiB`.
    pub(crate) fn summary(&self) -> String {
        match self.missing_resource() {
            Some(MissingResource { resource, of: "", wanted, free }) => {
                format!("needs {wanted} {resource}, {} has {free}", self.node)
            }
            Some(MissingResource { wanted, free, .. }) => format!("needs {wanted}, {} has {free}", self.node),
            // It is the same for all nodes.
            None if matches!(self.reason, NoMatchReason::Quota { .. } | NoMatchReason::Volume(_)) => self.reason.to_string(),
            None if excludes(self.reason) && !self.has_data => "no node satisfies its constraints".to_owned(),
            None => format!("{}: {}", self.node, self.reason),
        }
    }

    /// The same in sentences.
    pub(crate) fn explanation(&self) -> String {
        let Self { node, reason, .. } = self;
        match self.missing_resource() {
            _ if let (NoMatchReason::OldInstance { .. }, Some(held)) = (reason, self.second) => {
                format!("On {node}, {reason} ({held}).")
            }
            _ if let NoMatchReason::Volume(wait) = reason => words::sentence(&format!("it waits, because {wait}")),
            _ if self.has_data && !matches!(reason, NoMatchReason::Quota { .. }) => format!("Its data is on {node}: {reason}."),
            Some(MissingResource { resource, of, wanted, free }) if !self.is_only_reason => {
                format!("It needs {wanted} {of}{resource} on one node, and more. {} has {free}.", self.node)
            }
            Some(MissingResource { resource, of, wanted, free }) => {
                format!("It needs {wanted} {of}{resource} on one node. The most that is free is {free}, on {}.", self.node)
            }
            None if matches!(self.reason, NoMatchReason::Quota { .. }) => words::sentence(&self.reason.to_string()),
            None if excludes(reason) => format!("No node satisfies its constraints. For example {node}: {reason}."),
            None if is_taken(reason) => format!("No node may have another instance. For example {node}: {reason}."),
            None => format!("No node takes it. The closest match is {node}: {reason}."),
        }
    }

    /// What an operator can do, if drover itself has decided to wait.
    pub(crate) fn way_out(&self) -> Option<String> {
        let of_data = if self.has_volumes { VOLUME_WAY_OUT } else { DATA_WAY_OUT };
        match self.reason {
            NoMatchReason::Volume(wait) => way_out_of(wait),
            NoMatchReason::OldInstance { is_stopping: false } => {
                Some("Lower upgradeStrategy.minimumHealthCapacity, so that an old instance stops first.".to_owned())
            }
            NoMatchReason::OldInstance { .. } | NoMatchReason::Quota { .. } => None,
            NoMatchReason::Cordoned if self.has_data => {
                Some(format!("`drover nodes resume {}` starts it. {of_data}", self.node))
            }
            NoMatchReason::Cordoned if self.is_only_reason => Some(format!("`drover nodes resume {}` starts it.", self.node)),
            _ => self.has_data.then(|| of_data.to_owned()),
        }
    }

    /// When the launch happens.
    pub(crate) fn next_step(&self) -> String {
        match self.missing_resource() {
            _ if let Some(way_out) = self.way_out() => way_out,
            Some(MissingResource { resource, of, wanted, free }) if self.is_only_reason => {
                let when = format!("Starts when {wanted} {of}{resource} are free on one node.");
                if matches!(free.as_str(), "0" | "0 B") { when } else { format!("{when} With {free} it would start now.") }
            }
            _ if matches!(self.reason, NoMatchReason::Quota { .. }) => "Starts as soon as the quotas allow it.".to_owned(),
            _ if matches!(self.reason, NoMatchReason::Volume(VolumeWait::Busy { .. })) => {
                "Starts as soon as its volume is ready.".to_owned()
            }
            _ => "Starts as soon as a node takes it.".to_owned(),
        }
    }

    fn missing_resource(&self) -> Option<MissingResource> {
        let (resource, wanted, free) = match self.reason {
            NoMatchReason::Cpus { wanted_milli, free_milli } => ("CPUs", words::cpus(*wanted_milli), words::cpus(*free_milli)),
            NoMatchReason::Memory { wanted, free } => ("memory", words::bytes(*wanted), words::bytes(*free)),
            NoMatchReason::Disk { wanted, free } => ("disk", words::bytes(*wanted), words::bytes(*free)),
            NoMatchReason::Gpus { wanted, free } => ("GPUs", wanted.to_string(), free.to_string()),
            _ => return None,
        };
        let of = if matches!(resource, "CPUs" | "GPUs") { "" } else { "of " };
        Some(MissingResource { resource, of, wanted, free })
    }
}

fn is_data_elsewhere(reason: &NoMatchReason) -> bool {
    matches!(reason, NoMatchReason::DataElsewhere { .. } | NoMatchReason::VolumeElsewhere { .. })
}

/// Whether a constraint excludes the node, whatever runs there.
fn excludes(reason: &NoMatchReason) -> bool {
    matches!(reason, NoMatchReason::Constraint { excludes: true, .. })
}

/// Whether the task needs more of a resource than the node has in all.
fn exceeds(reason: &NoMatchReason, total: &Scalars) -> bool {
    match *reason {
        NoMatchReason::Cpus { wanted_milli, .. } => wanted_milli > total.cpus_milli,
        NoMatchReason::Memory { wanted, .. } => wanted > total.mem_bytes,
        NoMatchReason::Disk { wanted, .. } => wanted > total.disk_bytes,
        NoMatchReason::Gpus { wanted, .. } => wanted > total.gpus,
        NoMatchReason::Device { ref name, wanted, .. } => wanted > drover_core::model::tasks::device::count_in(total, name),
        _ => false,
    }
}

/// Whether the node has as many instances as it may have.
fn is_taken(reason: &NoMatchReason) -> bool {
    matches!(reason, NoMatchReason::Constraint { .. } | NoMatchReason::DataHeld)
}

/// The free part of the wanted amount, in thousandths.
fn available_share(reason: &NoMatchReason) -> u128 {
    let (wanted, free) = match reason {
        NoMatchReason::Cpus { wanted_milli, free_milli } => (*wanted_milli, *free_milli),
        NoMatchReason::Memory { wanted, free }
        | NoMatchReason::Disk { wanted, free }
        | NoMatchReason::Device { wanted, free, .. }
        | NoMatchReason::Gpus { wanted, free } => (*wanted, *free),
        NoMatchReason::Offered => return 1000,
        _ => return 0,
    };
    u128::from(free) * 1000 / u128::from(wanted.max(1))
}
