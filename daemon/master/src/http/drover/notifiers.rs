//! `/drover/v1/notifiers`: what waits for each notifier, how its last attempts went, and test messages. `drover apply` defines them.

use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::decision::Decision;
use crate::http::listing::count;
use crate::http::problem::ProblemResponse;
use drover_api::drover::{ApiVersion, NotifierDetail, NotifierItem, NotifierTest, Notifiers, WaitingNotice};
use drover_api::notifier::NotifierDefinition;
use drover_core::decide::outbox;
use drover_core::model::cluster::notice::{Cause, Notice, Subject};
use drover_core::model::cluster::notifier::{Channel, Notifier};
use drover_core::model::ids::NotifierName;
use drover_core::requests::notifier_change;
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;

/// Number of waiting notices that are shown.
const NOTICES_SHOWN: usize = 20;

pub(super) fn list(api: &Api) -> Notifiers {
    let notifiers = api.read(|state| state.notifiers.values().map(|notifier| item(api, state, notifier)).collect_vec());
    Notifiers { api_version: ApiVersion, notifiers }
}

pub(super) fn show(api: &Api, name: &str) -> Result<NotifierDetail, ProblemResponse> {
    api.read(|state| {
        let notifier = find(state, name)?;
        let waiting: Vec<&Notice> = waiting(state, &notifier.name).collect_vec();
        let shown = |notice: &&Notice| WaitingNotice { id: notice.id(), at: notice.at.into(), headline: notice.headline() };
        Ok(NotifierDetail {
            api_version: ApiVersion,
            notifier: item(api, state, notifier),
            definition: drover_core::model::json::to_value(&NotifierDefinition::from(notifier)),
            notices: waiting[waiting.len().saturating_sub(NOTICES_SHOWN)..].iter().map(shown).collect_vec(),
        })
    })
}

/// Sends a test message and waits for the receiver, or starts a run of the notifier's job.
pub(super) async fn test(api: &Api, caller: &Caller, name: &str) -> Result<NotifierTest, ProblemResponse> {
    let (_, state) = api.consensus.copy();
    let notifier = find(&state, name)?;
    let mut notice = Notice::new(Subject::Node(api.config.name.clone()), Cause::Test, clock::now());
    notice.detail = format!("the notifier {name} works");
    let (result, run) = match &notifier.channel {
        Channel::Job(job) => match outbox::run_for(&state, job, &[notice], 0, clock::now()) {
            Some(command) => {
                let run = if let Command::StartRun { run, .. } = &command { Some(run.id.to_string()) } else { None };
                api.propose(caller, command).await?;
                (Ok(format!("a run of the job {job} is queued")), run)
            }
            None => (Err(format!("the job {job} cannot be run now")), None),
        },
        Channel::Webhook { .. } | Channel::Mail(_) => (api.deliveries.test(&state, notifier, notice).await, None),
    };
    let delivered = result.is_ok();
    Ok(NotifierTest { api_version: ApiVersion, delivered, response: result.unwrap_or_else(|error| error), run })
}

pub(super) async fn delete(api: &Api, caller: &Caller, name: &str) -> Result<Notifiers, ProblemResponse> {
    let decide = |state: &ClusterState| -> Result<Decision<()>, ProblemResponse> {
        let commands = notifier_change::plan(state, &find(state, name)?.name, None, clock::now()).map_err(|errors| {
            let reasons: Vec<String> = errors.iter().map(ToString::to_string).collect_vec();
            ProblemResponse::conflict(format!("the notifier {name} cannot be deleted"))
                .because(reasons.join("; "))
                .remedy(format!("drover notifiers show {name}"))
        })?;
        Ok(Decision::Propose { commands, response: () })
    };
    api.decide_exclusively(caller, decide).await?;
    Ok(list(api))
}

fn find<'a>(state: &'a ClusterState, name: &str) -> Result<&'a Notifier, ProblemResponse> {
    let notifier = NotifierName::parse(name).ok().and_then(|name| state.notifiers.get(&name));
    notifier.ok_or_else(|| ProblemResponse::not_found(format!("notifier {name}")).remedy("drover notifiers list"))
}

/// Oldest first.
fn waiting<'a>(state: &'a ClusterState, name: &NotifierName) -> impl Iterator<Item = &'a Notice> + use<'a> {
    state.outbox.queues.get(name).into_iter().flat_map(|queue| queue.notices.values())
}

fn item(api: &Api, state: &ClusterState, notifier: &Notifier) -> NotifierItem {
    let name = &notifier.name;
    let (apps, jobs) = state.users_of_notifier(name);
    let record = api.deliveries.record(name);
    let kind = match notifier.channel {
        Channel::Webhook { .. } => "webhook",
        Channel::Mail(_) => "mail",
        Channel::Job(_) => "job",
    };
    NotifierItem {
        name: name.to_string(),
        kind: kind.to_owned(),
        owner: notifier.owner.as_ref().map(ToString::to_string),
        apps: apps.iter().map(ToString::to_string).collect_vec(),
        jobs: jobs.iter().map(ToString::to_string).collect_vec(),
        nodes: notifier.nodes,
        covers: notifier.covers.iter().map(ToString::to_string).collect_vec(),
        waiting: count(waiting(state, name)),
        waiting_since: waiting(state, name).next().map(|notice| notice.at.into()),
        dropped: state.outbox.queues.get(name).map_or(0, |queue| queue.dropped),
        failing: record.is_failing,
        last_delivery: record.last_delivery,
        last_error: record.last_error,
    }
}
