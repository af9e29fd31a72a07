//! What `why` and the problems say about a [failover](drover_core::decide::failovers) that is due, has happened, or cannot happen.

use super::problem_list::{Kind, Problems, warning};
use super::words::{sentence, span};
use drover_api::drover::{Severity, SubjectKind, Warning};
use drover_core::decide::failovers::{self, Failover, Obstacle};
use drover_core::model::apps::app::App;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::model::volumes::standby::StandbyId;
use drover_core::model::volumes::volume::{Volume, VolumeOwner};
use drover_core::model::volumes::write_lease::WriteLease;
use drover_core::state::ClusterState;
use itertools::Itertools;

/// For how long a failover is a problem, unless an operator deletes or adopts the data that it has left.
const SHOWN_FOR: Millis = Millis::from_secs(86_400);

pub(super) fn add(state: &ClusterState, now: Timestamp, problems: &mut Problems) {
    for of in state.apps.values().flat_map(|record| instances(state, &record.app)) {
        if let Some(warning) = failovers::plan(state, &of).and_then(|failover| blocked(&failover, now)) {
            problems.add_named(Kind::FailoverBlocked, &of.to_string(), warning);
        } else if let Some(warning) = unprepared(state, &of) {
            problems.add_named(Kind::FailoverUnprepared, &of.to_string(), warning);
        }
    }
    for (copy, warning) in past(state, now) {
        problems.add_named(Kind::FailedOver, copy.id.as_str(), warning);
    }
}

/// The same problems for one app, except for those that [`outlook`] explains.
pub(crate) fn warnings(state: &ClusterState, app: &App, now: Timestamp) -> Vec<Warning> {
    let owner = VolumeOwner::App(app.id.clone());
    let past = past(state, now).filter(|(copy, _)| copy.owner == owner).map(|(_, warning)| warning);
    instances(state, app).filter_map(|of| unprepared(state, &of)).chain(past).collect_vec()
}

/// What becomes of the first instance of an app whose node is not up.
pub(crate) fn outlook(state: &ClusterState, app: &App, now: Timestamp) -> Option<String> {
    let Failover { of, agent, lost_since, wait, promotion } =
        instances(state, app).find_map(|of| failovers::plan(state, &of))?;
    let host = &agent.info.host;
    Some(match promotion {
        Ok(_) if lost_since + wait <= now => format!("{of} fails over soon: a new leader waits the full {} again", span(wait)),
        Ok(_) => format!("{of} fails over in {}, unless {host} answers before", span((lost_since + wait).since(now))),
        Err(obstacle) => format!("{of} does not fail over, because {}", cause(&obstacle, host)),
    })
}

/// The instances of an app with `failover` that have volumes.
fn instances<'a>(state: &'a ClusterState, app: &App) -> impl Iterator<Item = StandbyId> + use<'a> {
    let volumes = app.standby.and_then(|policy| policy.failover).map(|_| state.volumes_of(&VolumeOwner::App(app.id.clone())));
    volumes.into_iter().flatten().filter_map(StandbyId::of).dedup()
}

/// It is only a problem when the failover would be due. Until then, the agent may only be restarting.
fn blocked(Failover { of, agent, lost_since, wait, promotion }: &Failover<'_>, now: Timestamp) -> Option<Warning> {
    let (obstacle, host) = (promotion.as_ref().err().filter(|_| *lost_since + *wait <= now)?, &agent.info.host);
    let next = match obstacle {
        Obstacle::OldAgent | Obstacle::OldPeer(_) | Obstacle::NoLease(_) => {
            format!(
                "Start {host}. Or make sure that it is off, and promote the standby with `drover volumes promote {of} --force`."
            )
        }
        Obstacle::Drained => format!("Start {host}, and resume it. Or promote the standby with `drover volumes promote {of}`."),
        Obstacle::TooOld { .. } => format!("Start {host}. Or accept the loss, with `drover volumes promote {of} --force`."),
        Obstacle::NoRound => format!("Start {host}. `drover why {}` has the other ways out.", of.app),
        Obstacle::Migrated => {
            format!(
                "Start {host}. Or promote the standby with `drover volumes promote {of} --force`, and repeat the migration."
            )
        }
        Obstacle::Misfit(_) => format!("Start {host}, or let the instance fit on the node of its standby."),
        Obstacle::Conflict(_) => format!("Start {host}, or remove that cause."),
    };
    Some(Warning {
        since: Some((*lost_since).into()),
        because: Some(sentence(&cause(obstacle, host))),
        next: Some(next),
        remedy: Some(format!("drover why {}", of.app)),
        ..warning(SubjectKind::App, of.app.as_str(), Severity::Error, format!("{of} cannot fail over from {host}"))
    })
}

fn unprepared(state: &ClusterState, of: &StandbyId) -> Option<Warning> {
    let (agent, obstacle) = failovers::unprepared(state, of)?;
    let host = &agent.info.host;
    let (next, remedy) = match &obstacle {
        Obstacle::NoLease(task) => (
            "Its replacement gets a lease. Restart the app, or wait for the run to finish.".to_owned(),
            format!("drover why {task}"),
        ),
        Obstacle::OldPeer(peer) => (format!("Upgrade drover on {peer}."), format!("drover nodes show {peer}")),
        _ => (format!("Upgrade drover on {host}, then restart {}.", of.app), format!("drover nodes show {host}")),
    };
    Some(Warning {
        because: Some(sentence(&cause(&obstacle, host))),
        next: Some(next),
        remedy: Some(remedy),
        ..warning(SubjectKind::App, of.app.as_str(), Severity::Warning, format!("{of} would not fail over from {host}"))
    })
}

/// The recent failovers, each with a copy that it has left.
fn past(state: &ClusterState, now: Timestamp) -> impl Iterator<Item = (&Volume, Warning)> {
    state.copies.failed_over.iter().filter_map(move |(id, moment)| {
        let copy = state.copies.superseded.get(id).filter(|copy| now.since(copy.created_at) < SHOWN_FOR)?;
        let (of, host) = (StandbyId::of(copy)?, &copy.host);
        let warning = Warning {
            since: Some(copy.created_at.into()),
            because: Some(format!("{host} did not answer. The instance has started with the data of {moment}, without what it wrote after that.")),
            next: Some(format!(
                "The former data stays on {host}, in superseded copies such as {}. Export what you need, then delete them. This \
                 problem ends then, or after a day.",
                copy.name_as_copy()
            )),
            remedy: Some(format!("drover volumes list {}", of.app)),
            ..warning(SubjectKind::App, of.app.as_str(), Severity::Warning, format!("{of} has failed over from {host}"))
        };
        Some((copy, warning))
    })
}

/// Continues "because". `host` has the volumes.
fn cause(obstacle: &Obstacle, host: &str) -> String {
    match obstacle {
        Obstacle::OldAgent => format!("the drover on {host} is too old to enforce a lease"),
        Obstacle::OldPeer(peer) => format!("the drover on {peer} is too old to close its connections to the old instance"),
        Obstacle::NoLease(task) => format!("the task {task} writes its volumes, and was launched without a lease"),
        Obstacle::Drained => format!("a drain of {host} has stopped it, and its standby may lack its last writes"),
        Obstacle::NoRound => "no round of its standby has been completed".to_owned(),
        Obstacle::Migrated => "its standby may have the data from before the last beforeDeploy".to_owned(),
        Obstacle::TooOld { age, max } => {
            format!("its standby was {} old when {host} was lost, and the limit is {}", span(*age), span(*max))
        }
        Obstacle::Misfit(why) => format!("it could not start on the node of its standby: {why}"),
        Obstacle::Conflict(conflict) => conflict.to_string(),
    }
}

/// What `failover` costs, for the plan of an app that gets it.
pub(crate) fn price(app: &App) -> Option<String> {
    let (every, failover) = (app.standby?.every, app.standby?.failover?);
    Some(format!(
        "app {}: with standby.failover, it stops when its node reaches no leader for {}, and starts again when the node does. If its \
         node is lost, it starts from its standby after at least {}, and loses up to {} of writes",
        app.id,
        span(failover),
        span(failovers::wait_for(WriteLease::new(failover, app.template().kill_grace))),
        span(failovers::age_max(every, failover))
    ))
}
