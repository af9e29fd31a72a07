//! Why frameworks get no offers.

use super::frameworks::{Cluster, agent, info, task};
use super::*;
use crate::leader::frameworks::{FrameworkCall, NoOfferReason};
use crate::leader::offers::Offer;
use crate::model::cluster::agent::Cordon;
use crate::model::frameworks::quota::{Limit, Quota};

/// The agents that are not offered to a framework, by their reason.
fn reasons(cluster: &Cluster, framework: &str) -> Vec<(NoOfferReason, String)> {
    let framework = &cluster.state.frameworks[&FrameworkId::new(framework)];
    let offers: Vec<Arc<Offer>> = cluster.scheduler.offers().cloned().collect();
    let subscribed = cluster.scheduler.subscribed_frameworks();
    let reasons = subscribed.no_offer_reasons(framework, &cluster.scheduler.launch_queue(), &offers);
    let names = |agents: &[AgentId]| agents.iter().map(AgentId::as_str).collect::<Vec<_>>().join(" ");
    reasons.into_iter().map(|(reason, group)| (reason, names(&group.agents))).collect()
}

/// Declines the only offer of a framework for some time.
fn decline(cluster: &mut Cluster, framework: &str, refuse: Millis) {
    let own = |offer: &&Arc<Offer>| offer.framework.as_str() == framework;
    let offer = cluster.scheduler.offers().find(own).cloned().expect("it has an offer");
    cluster.accept(&offer, Vec::new(), refuse);
    cluster.pass(Millis(200));
}

#[test]
fn each_agent_that_is_not_offered_has_a_reason() {
    let mut cluster = Cluster::new(&[("offered", 4, 8), ("empty", 0, 0), ("cordoned", 4, 8), ("lost", 4, 8)]);
    let mut gpus = agent("gpus", 1000, 1);
    gpus.resources.scalars.get_mut(&Pool::unreserved()).expect("it has unreserved resources").gpus = 1;
    for info in [
        gpus,
        AgentInfo { tasks_max: 0, ..agent("full", 1000, 1) },
        AgentInfo { runs_framework_tasks: false, ..agent("old", 1000, 1) },
    ] {
        cluster.admit(info);
    }
    let (at, cordon) = (Timestamp(0), Cordon { since: Timestamp(0), drain: None });
    cluster.apply(Command::CordonAgent { agent: AgentId::new("cordoned"), cordon: Some(Box::new(cordon)), at });
    cluster.apply(Command::MarkAgentUnreachable { agent: AgentId::new("lost"), at });
    cluster.subscribe(info("f", "*"));
    cluster.settle();
    let expected = [
        (NoOfferReason::FewResources, "empty"),
        (NoOfferReason::TaskCount, "full"),
        (NoOfferReason::Gpus, "gpus"),
        (NoOfferReason::Cordoned, "cordoned"),
        (NoOfferReason::Unreachable, "lost"),
        (NoOfferReason::OldRelease, "old"),
    ];
    assert_eq!(reasons(&cluster, "f"), expected.map(|(reason, agents)| (reason, agents.to_owned())));
}

#[test]
fn resources_are_declined_offered_to_others_or_used() {
    let mut cluster = Cluster::new(&[("a", 4, 8)]);
    cluster.subscribe(info("f", "*"));
    cluster.settle();
    assert!(reasons(&cluster, "f").is_empty());
    decline(&mut cluster, "f", Millis::from_secs(60));
    assert_eq!(reasons(&cluster, "f"), [(NoOfferReason::Declined, "a".to_owned())]);
    cluster.subscribe(info("g", "*"));
    cluster.settle();
    assert_eq!(reasons(&cluster, "f"), [(NoOfferReason::OfferedToOthers, "a".to_owned())]);
    let offer = cluster.scheduler.offers().next().cloned().expect("the other framework has an offer");
    cluster.accept(&offer, vec![task("t", "a", 4000, 8)], Millis(0));
    cluster.settle();
    assert_eq!(reasons(&cluster, "f"), [(NoOfferReason::FewResources, "a".to_owned())]);
}

#[test]
fn a_role_at_its_limit_and_a_suppressed_one_are_explained() {
    let mut cluster = Cluster::new(&[("a", 4, 8)]);
    let limit = Limit { cpus_milli: Some(0), mem_bytes: Some(0), ..Limit::default() };
    let quota = Quota { limit, ..Quota::default() };
    cluster.apply(Command::SetQuotas { quotas: [(Role::new("eng"), Some(quota))].into(), at: Timestamp(0) });
    cluster.subscribe(info("f", "eng/web"));
    cluster.settle();
    let why = "role eng has reached its quota: it uses 0 of 0 CPUs".to_owned();
    assert_eq!(reasons(&cluster, "f"), [(NoOfferReason::Quota(why), "a".to_owned())]);
    let framework = FrameworkId::new("f");
    cluster.scheduler.add_framework_call(FrameworkCall::Suppress { framework: framework.clone(), roles: BTreeSet::new() });
    cluster.settle();
    let subscribed = cluster.scheduler.subscribed_frameworks();
    assert_eq!(subscribed.suppressed_roles(&framework), Some(&BTreeSet::from([Role::new("eng/web")])));
    assert!(reasons(&cluster, "f").is_empty() && subscribed.suppressed_roles(&FrameworkId::new("g")).is_none());
}
