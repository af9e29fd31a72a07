//! `/v2/queue`: instances that wait for resources, and why no agent can run them.

use super::Time;
use super::app::App;
use super::embed::Embed;
use drover_core::decide::matcher::NoMatchReason;
use drover_core::leader::{LaunchKey, LaunchQueue};
use drover_core::model::ids::AgentId;
use drover_core::model::time::Timestamp;
use drover_core::state::ClusterState;
use itertools::Itertools;
use serde::Serialize;
use std::collections::BTreeMap;

/// The launch queue.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonQueue"))]
pub struct Queue<'a> {
    queue: Vec<Entry<'a>>,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonQueueEntry"))]
#[serde(rename_all = "camelCase")]
struct Entry<'a> {
    count: u32,
    delay: Delay,
    since: Time,
    processed_offers_summary: Summary,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_unused_offers: Option<Vec<UnusedOffer>>,
    app: App<'a>,
}

#[derive(Debug, Clone, Copy, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonDelay"))]
#[serde(rename_all = "camelCase")]
struct Delay {
    time_left_seconds: u64,
    /// Whether the back-off is over, and the launch waits for an agent that can run it.
    overdue: bool,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonOffersSummary"))]
#[serde(rename_all = "camelCase")]
struct Summary {
    processed_offers_count: usize,
    unused_offers_count: usize,
    #[serde(skip_serializing_if = "Option::is_none")]
    last_unused_offer_at: Option<Time>,
    reject_summary_last_offers: Vec<Rejections>,
    reject_summary_launch_attempt: Vec<Rejections>,
}

#[derive(Debug, Clone, Copy, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonRejections"))]
struct Rejections {
    reason: &'static str,
    declined: usize,
    processed: usize,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonUnusedOffer"))]
struct UnusedOffer {
    offer: OfferedAgent,
    reason: Vec<&'static str>,
    timestamp: Time,
}

#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonOfferedAgent"))]
#[serde(rename_all = "camelCase")]
struct OfferedAgent {
    id: String,
    hostname: String,
    agent_id: String,
    resources: [(); 0],
    attributes: [(); 0],
}

/// Marathon's reasons, in the order in which it checks them. Only the first reason of an offer is counted.
const REASONS: [&str; 10] = [
    "UnfulfilledRole",
    "UnfulfilledConstraint",
    "NoCorrespondingReservationFound",
    "AgentMaintenance",
    "InsufficientCpus",
    "InsufficientMemory",
    "InsufficientDisk",
    "InsufficientGpus",
    "InsufficientPorts",
    "DeclinedScarceResources",
];

impl<'a> Queue<'a> {
    /// Converts the launches of apps in the leader's launch queue.
    pub fn of(state: &'a ClusterState, queue: &LaunchQueue, embed: QueueEmbed, now: Timestamp) -> Self {
        let entries = queue.iter().filter_map(|(key, entry)| {
            let app = match key {
                LaunchKey::App(id) => &state.apps.get(id)?.app,
                // The replacement of a lost instance has the definition of the old version.
                LaunchKey::Lost(id) => state.definition_of_replacement(id)?,
                LaunchKey::OneOff(..) | LaunchKey::Run(_) => return None,
            };
            let reasons = queue.no_match_reasons(state, key);
            let left = entry.delayed_until.map_or(0, |until| until.since(now).0.div_ceil(1000));
            Some(Entry {
                count: entry.count,
                delay: Delay { time_left_seconds: left, overdue: left == 0 },
                since: Time(entry.since),
                processed_offers_summary: Summary::new(&reasons, now),
                last_unused_offers: embed.last_unused_offers.then(|| unused_offers(state, &reasons, now)),
                app: App::definition(app, &Embed::default()),
            })
        });
        Self { queue: entries.collect_vec() }
    }
}

/// Why each agent cannot run another instance of an app.
type Reasons = BTreeMap<AgentId, Vec<NoMatchReason>>;

/// The values of `embed` for the queue.
#[derive(Debug, Clone, Copy, Default)]
pub struct QueueEmbed {
    /// `lastUnusedOffers`.
    pub last_unused_offers: bool,
}

impl Summary {
    /// drover only keeps the result of the last decision, so both summaries contain it, with one offer for each agent.
    fn new(by_agent: &Reasons, now: Timestamp) -> Self {
        let declined_offers: Vec<Vec<&'static str>> =
            by_agent.values().filter(|why| !why.is_empty()).map(|why| reasons(why)).collect_vec();
        let mut processed = by_agent.len();
        let mut funnel = Vec::with_capacity(REASONS.len());
        for reason in REASONS {
            let declined = declined_offers.iter().filter(|reasons| reasons.first() == Some(&reason)).count();
            funnel.push(Rejections { reason, declined, processed });
            processed -= declined;
        }
        Self {
            processed_offers_count: by_agent.len(),
            unused_offers_count: declined_offers.len(),
            last_unused_offer_at: (!declined_offers.is_empty()).then_some(Time(now)),
            reject_summary_last_offers: funnel.clone(),
            reject_summary_launch_attempt: funnel,
        }
    }
}

fn unused_offers(state: &ClusterState, by_agent: &Reasons, now: Timestamp) -> Vec<UnusedOffer> {
    let declined_offers = by_agent.iter().filter(|(_, why)| !why.is_empty());
    declined_offers
        .map(|(id, why)| UnusedOffer {
            offer: OfferedAgent {
                id: format!("{id}-present"),
                hostname: state.agents.get(id).map(|agent| agent.info.host.clone()).unwrap_or_default(),
                agent_id: id.to_string(),
                resources: [],
                attributes: [],
            },
            reason: reasons(why),
            timestamp: Time(now),
        })
        .collect_vec()
}

/// Marathon's reasons why an agent cannot run an instance, in the order of [`REASONS`].
fn reasons(why: &[NoMatchReason]) -> Vec<&'static str> {
    let name = |reason: &NoMatchReason| match reason {
        // An unreachable agent makes no offers. Marathon's closest reason is maintenance.
        NoMatchReason::Unreachable | NoMatchReason::Cordoned | NoMatchReason::Tasks { .. } => "AgentMaintenance",
        // Mesos makes no offers beyond a quota. That what is free is for other roles is closest.
        NoMatchReason::Role { .. } | NoMatchReason::Quota { .. } | NoMatchReason::Offered => "UnfulfilledRole",
        NoMatchReason::Device { name, .. } if name == drover_core::model::tasks::device::GPUS => "InsufficientGpus",
        NoMatchReason::Constraint { .. }
        | NoMatchReason::DataElsewhere { .. }
        | NoMatchReason::DataHeld
        | NoMatchReason::VolumeElsewhere { .. }
        | NoMatchReason::Volume(_)
        | NoMatchReason::OldInstance { .. }
        | NoMatchReason::Systemd { .. }
        | NoMatchReason::Privilege { .. }
        | NoMatchReason::Device { .. }
        | NoMatchReason::Lacks(_)
        | NoMatchReason::Network(_)
        | NoMatchReason::Seal(_)
        | NoMatchReason::Nix => "UnfulfilledConstraint",
        NoMatchReason::Cpus { .. } => "InsufficientCpus",
        NoMatchReason::Memory { .. } => "InsufficientMemory",
        NoMatchReason::Disk { .. } => "InsufficientDisk",
        NoMatchReason::Gpus { .. } => "InsufficientGpus",
        NoMatchReason::Ports { .. }
        | NoMatchReason::PortsNotOffered { .. }
        | NoMatchReason::PortsKept { .. }
        | NoMatchReason::PortsUsed { .. }
        | NoMatchReason::PortsReleased { .. } => "InsufficientPorts",
    };
    // That only explains the other reasons.
    let why = why.iter().filter(|reason| !matches!(reason, NoMatchReason::OldInstance { .. }));
    let mut names: Vec<&'static str> = why.map(name).collect_vec();
    names.sort_by_key(|name| REASONS.iter().position(|reason| reason == name));
    names.dedup();
    names
}
