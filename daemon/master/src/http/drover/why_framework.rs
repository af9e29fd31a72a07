//! `GET /drover/v1/why/frameworks/…`: why a framework gets no offers. The reasons follow from the subscriptions, the filters and the free
//! resources at the leader's last decision.

use crate::clock;
use crate::http::api::Api;
use crate::http::listing::count;
use crate::http::problem::ProblemResponse;
use drover_api::drover::{ApiVersion, FrameworkState, FrameworkWhy, NodesWithoutOffer, Time};
use drover_core::leader::frameworks::{AgentsWithoutOffer, NoOfferReason};
use drover_core::model::frameworks::framework::Framework;
use drover_core::model::ids::{AgentId, FrameworkId, Role};
use drover_core::model::time::Now;
use drover_core::state::ClusterState;
use itertools::Itertools;
use std::collections::{BTreeMap, BTreeSet};

type Reasons = BTreeMap<NoOfferReason, AgentsWithoutOffer>;

/// Examines every agent, so this must not run on an async thread.
pub(super) fn explain(api: &Api, id: &FrameworkId) -> Result<FrameworkWhy, ProblemResponse> {
    let (offers, subscribed, queue) = (api.frameworks.offers(), api.frameworks.subscribed(), api.launch_queue.borrow().clone());
    api.read(|state| {
        let framework = state.frameworks.get(id)?;
        let own = count(offers.iter().filter(|offer| offer.framework == *id));
        let reasons = subscribed.no_offer_reasons(framework, &queue, &offers);
        Some(to_api(state, framework, own, subscribed.suppressed_roles(id), reasons, clock::time_and_monotonic()))
    })
    .ok_or_else(|| ProblemResponse::not_found(format!("framework {id}")).remedy("drover frameworks list"))
}

/// `offers`: the number of its outstanding offers. `suppressed`: `None` if it has no subscription at this master.
fn to_api(
    state: &ClusterState,
    framework: &Framework,
    offers: u32,
    suppressed: Option<&BTreeSet<Role>>,
    reasons: Reasons,
    now: Now,
) -> FrameworkWhy {
    let (summary, next) = summary(framework, offers, suppressed, &reasons);
    FrameworkWhy {
        api_version: ApiVersion,
        framework: framework.id.to_string(),
        name: framework.info.name.clone(),
        state: if framework.disconnected.is_none() { FrameworkState::Connected } else { FrameworkState::Disconnected },
        offers,
        nodes: reasons.iter().map(|(reason, group)| nodes_to_api(state, reason, group, now)).collect_vec(),
        summary,
        next,
    }
}

/// Why the framework has no offers or no others, and what would help.
fn summary(
    framework: &Framework,
    offers: u32,
    suppressed: Option<&BTreeSet<Role>>,
    reasons: &Reasons,
) -> (String, Option<String>) {
    let roles = &framework.info.roles;
    let is_suppressed = !roles.is_empty() && suppressed.is_some_and(|suppressed| roles.is_subset(suppressed));
    let (summary, next) = if let Some(disconnection) = framework.disconnected {
        let next = format!("It is removed at {}, unless it subscribes again.", disconnection.remove_at);
        return ("it has lost its subscription".to_owned(), Some(next));
    } else if suppressed.is_none() {
        ("its subscription is new, or this master does not lead".to_owned(), "Try again in a moment.")
    } else if offers > 0 {
        let resources = if offers == 1 { "an offer".to_owned() } else { format!("{offers} offers") };
        (format!("it has {resources} that it has neither accepted nor declined"), "")
    } else if is_suppressed {
        ("it has sent SUPPRESS for all its roles".to_owned(), "It gets offers after it sends REVIVE.")
    } else if roles.is_empty() {
        ("it has subscribed without a role".to_owned(), "It must subscribe with at least one.")
    } else {
        match reasons.iter().next() {
            None => ("no node has joined the cluster".to_owned(), ""),
            Some((reason, group)) => {
                let nodes = if group.agents.len() == 1 { "1 node".to_owned() } else { format!("{} nodes", group.agents.len()) };
                (sentence(reason, &nodes), remedy(reason))
            }
        }
    };
    (summary, Some(next.to_owned()).filter(|next| !next.is_empty()))
}

fn nodes_to_api(state: &ClusterState, reason: &NoOfferReason, group: &AgentsWithoutOffer, now: Now) -> NodesWithoutOffer {
    let host = |id: &AgentId| state.agents.get(id).map_or_else(|| id.to_string(), |agent| agent.info.host.clone());
    NodesWithoutOffer {
        kind: kind(reason).to_owned(),
        message: message(reason),
        count: count(group.agents.iter()),
        names: group.agents.iter().take(NodesWithoutOffer::NAMES_MAX).map(host).collect_vec(),
        until: group.until.map(|until| Time::from(now.after(until))),
    }
}

fn kind(reason: &NoOfferReason) -> &'static str {
    match reason {
        NoOfferReason::NextRound => "next",
        NoOfferReason::OfferedToOthers => "others",
        NoOfferReason::Declined => "declined",
        NoOfferReason::Quota(_) => "quota",
        NoOfferReason::FewResources => "resources",
        NoOfferReason::TaskCount => "tasks",
        NoOfferReason::Gpus => "gpus",
        NoOfferReason::Cordoned => "cordoned",
        NoOfferReason::Unreachable => "unreachable",
        NoOfferReason::OldRelease => "unsupported",
    }
}

/// The reason as a part of a sentence. `nodes`: `3 nodes`.
fn sentence(reason: &NoOfferReason, nodes: &str) -> String {
    match reason {
        NoOfferReason::NextRound => format!("it is about to be offered {nodes}"),
        NoOfferReason::OfferedToOthers => {
            format!("the free resources of {nodes} are offered to other frameworks, which come first")
        }
        NoOfferReason::Declined => format!("it has declined the free resources of {nodes}"),
        NoOfferReason::Quota(why) => why.clone(),
        NoOfferReason::FewResources => format!("too few resources are free on {nodes}"),
        NoOfferReason::TaskCount => format!("no more tasks are accepted on {nodes}"),
        NoOfferReason::Gpus => format!("it lacks the capability GPU_RESOURCES, so it is not offered {nodes} with GPUs"),
        NoOfferReason::Cordoned => format!("an operator has cordoned {nodes}"),
        NoOfferReason::Unreachable => format!("there is no contact with {nodes}"),
        NoOfferReason::OldRelease => format!("the release of drover on {nodes} does not run tasks of frameworks"),
    }
}

/// The reason for each of the nodes.
fn message(reason: &NoOfferReason) -> String {
    let message = match reason {
        NoOfferReason::NextRound => "offered in a moment",
        NoOfferReason::OfferedToOthers => "offered to other frameworks, which come first",
        NoOfferReason::Declined => "the framework has declined the free resources",
        NoOfferReason::Quota(why) => why,
        NoOfferReason::FewResources => "less than 0.01 CPUs and 32 MiB of memory are free",
        NoOfferReason::TaskCount => "no more tasks are accepted",
        NoOfferReason::Gpus => "there are GPUs, and the framework lacks the capability GPU_RESOURCES",
        NoOfferReason::Cordoned => "cordoned by an operator",
        NoOfferReason::Unreachable => "unreachable",
        NoOfferReason::OldRelease => "this release of drover does not run tasks of frameworks",
    };
    message.to_owned()
}

/// What would help, in a sentence; empty if nothing has to be done.
fn remedy(reason: &NoOfferReason) -> &'static str {
    match reason {
        NoOfferReason::NextRound => "",
        NoOfferReason::OfferedToOthers => {
            "It gets offers when the others decline. A higher weight of its role helps: drover roles set."
        }
        NoOfferReason::Declined => "It is offered them again when its filter ends, or when it sends REVIVE.",
        NoOfferReason::Quota(_) => "An administrator can change the quotas: drover quota set.",
        NoOfferReason::FewResources => "It gets offers when tasks terminate or another node joins.",
        NoOfferReason::TaskCount => "To change the number of tasks: [agent.limits] tasks on the nodes.",
        NoOfferReason::Gpus => "It must subscribe with this capability.",
        NoOfferReason::Cordoned => "To use them again: drover nodes resume.",
        NoOfferReason::Unreachable => "To see since when: drover nodes list.",
        NoOfferReason::OldRelease => "They need a newer release.",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use drover_core::model::frameworks::framework::{Disconnection, FrameworkInfo};
    use drover_core::model::time::Timestamp;
    use std::time::Duration;

    fn framework() -> Framework {
        let info = FrameworkInfo { name: "render".into(), roles: [Role::new("eng")].into(), ..FrameworkInfo::default() };
        let (id, at) = (FrameworkId::new("render-1"), Timestamp(0));
        Framework { id, info, registered_at: at, subscribed_at: at, disconnected: None }
    }

    fn declined() -> Reasons {
        let group =
            |agents: &[&str], until| AgentsWithoutOffer { agents: agents.iter().map(|id| AgentId::new(*id)).collect(), until };
        [
            (NoOfferReason::Declined, group(&["a", "b"], Some(Duration::from_secs(7)))),
            (NoOfferReason::Unreachable, group(&["c"], None)),
        ]
        .into()
    }

    #[test]
    fn the_summary_has_the_first_reason_that_applies() {
        let (none, all) = (BTreeSet::new(), BTreeSet::from([Role::new("eng")]));
        let disconnected =
            Framework { disconnected: Some(Disconnection { since: Timestamp(0), remove_at: Timestamp(0) }), ..framework() };
        for (framework, offers, suppressed, reasons, expected) in [
            (disconnected, 1, None, declined(), "it has lost its subscription"),
            (framework(), 0, None, Reasons::new(), "its subscription is new, or this master does not lead"),
            (framework(), 1, Some(&all), Reasons::new(), "it has an offer that it has neither accepted nor declined"),
            (framework(), 0, Some(&all), Reasons::new(), "it has sent SUPPRESS for all its roles"),
            (framework(), 0, Some(&none), Reasons::new(), "no node has joined the cluster"),
            (framework(), 0, Some(&none), declined(), "it has declined the free resources of 2 nodes"),
        ] {
            assert_eq!(summary(&framework, offers, suppressed, &reasons).0, expected);
        }
    }

    #[test]
    fn nodes_have_the_end_of_the_first_filter() {
        let now = Now { time: Timestamp(60_000), monotonic: Duration::from_secs(2) };
        let none = BTreeSet::new();
        let why = to_api(&ClusterState::default(), &framework(), 0, Some(&none), declined(), now);
        let nodes: Vec<(&str, u32, Option<Time>)> =
            why.nodes.iter().map(|nodes| (nodes.kind.as_str(), nodes.count, nodes.until)).collect();
        assert_eq!(nodes, [("declined", 2, Some(Timestamp(65_000).into())), ("unreachable", 1, None)]);
        assert_eq!(why.nodes[0].names, ["a", "b"], "the agents have been removed in the meantime");
    }
}
