//! `/drover/v1/losses`: what the loss of a node would cost, now or after a change. It computes on a copy of the state, and
//! [`DryRun`] limits its time, so a large cluster needs several requests.

use super::effect::reason_lines;
use crate::clock;
use crate::http::api::Api;
use crate::http::caller::Caller;
use crate::http::drover::apply;
use crate::http::listing::count;
use crate::http::preconditions::Preconditions;
use crate::http::problem::{ProblemResponse, parse};
use crate::views;
use drover_api::drover::{
    ApiVersion, LossOutcome, Losses, LostApp, LostJob, LostVolume, Master, NodeLoss, Remaining, ValidationError,
};
use drover_core::decide::failovers;
use drover_core::leader::LaunchQueue;
use drover_core::model::cluster::agent::Agent;
use drover_core::model::ids::{AgentId, AppId};
use drover_core::model::tasks::written_paths::WrittenPaths;
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::standby::StandbyId;
use drover_core::model::volumes::volume::Volume;
use drover_core::requests::definition_change::fits::Fit;
use drover_core::requests::dry_run::DryRun;
use drover_core::requests::dry_run::loss::{AppLoss, Loss, Obstacle, Outcome};
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;
use std::collections::BTreeMap;

/// Maximum number of nodes that a request names, and of those in a response.
const NODES_MAX: usize = 200;

/// A node, or a master without an agent.
#[derive(Clone, Copy)]
struct Machine<'a> {
    name: &'a str,
    agent: Option<&'a Agent>,
}

/// `body`: the definitions that are applied first.
pub(in crate::http::drover) fn handle(
    api: &Api,
    caller: &Caller,
    parameters: &[(String, String)],
    body: Option<&[u8]>,
) -> Result<Losses, ProblemResponse> {
    let (request, masters) = (body.map(parse).transpose()?, views::masters(api).masters);
    let queue = api.launch_queue.borrow().clone();
    api.read(|state| {
        let plan =
            request.map(|request| apply::preview(api, caller, &request, &Preconditions::default(), state)).transpose()?;
        describe(state, &queue, &plan.map(|plan| plan.commands).unwrap_or_default(), &masters, parameters, clock::now())
    })
}

/// The losses after these commands.
pub(in crate::http::drover) fn describe(
    state: &ClusterState,
    queue: &LaunchQueue,
    commands: &[Command],
    masters: &[Master],
    parameters: &[(String, String)],
    now: Timestamp,
) -> Result<Losses, ProblemResponse> {
    let too_large = || {
        ProblemResponse::conflict("the loss cannot be predicted")
            .because("the change, the cluster or the node has too many instances to place them all")
    };
    let machines = machines(state, masters, parameters)?;
    let run = DryRun::like(queue, state, commands, now).ok_or_else(too_large)?;
    let first = &machines[..machines.len().min(NODES_MAX)];
    let with_agents = first.iter().filter_map(|one| Some((&one.agent?.info.id, voters(masters, *one).is_enough())));
    let mut losses = run.losses(&with_agents.collect_vec()).into_iter();
    let nodes = first.iter().map_while(|&machine| {
        let voters = voters(masters, machine);
        let loss =
            if machine.agent.is_some() { losses.next()? } else { Loss::of_machine(run.state(), None, voters.is_enough()) };
        Some(to_api(run.state(), machine, voters, &loss))
    });
    let nodes = nodes.collect_vec();
    if nodes.is_empty() && !machines.is_empty() {
        return Err(too_large());
    }
    Ok(Losses { api_version: ApiVersion, more: count(machines[nodes.len()..].iter()), nodes })
}

/// The machines that the query means, by name.
fn machines<'a>(
    state: &'a ClusterState,
    masters: &'a [Master],
    parameters: &[(String, String)],
) -> Result<Vec<Machine<'a>>, ProblemResponse> {
    let invalid = |path: &str, message: String| ProblemResponse::invalid(vec![ValidationError { path: path.into(), message }]);
    let values = |name: &'static str| parameters.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str());
    let offset = values("offset").next().map_or(Ok(0), str::parse::<usize>);
    let offset = offset.map_err(|_| invalid("offset", "must be a whole number".to_owned()))?;
    if values("node").count() > NODES_MAX {
        return Err(invalid("node", format!("must be given at most {NODES_MAX} times; leave it out for each node")));
    }
    let of_agent = |agent: &'a Agent| Machine { name: &agent.info.host, agent: Some(agent) };
    let of_master = |master: &'a Master| Machine { name: &master.name, agent: None };
    let find = |text: &str| {
        let agent = state.agents.get(text).or_else(|| state.agent_by_host(text)).or_else(|| state.agents_named(text).next());
        agent.map(of_agent).or_else(|| masters.iter().find(|master| master.name.eq_ignore_ascii_case(text)).map(of_master))
    };
    let unknown = values("node").filter(|text| find(text).is_none()).map(|text| format!("{text:.255}")).join(", ");
    if !unknown.is_empty() {
        return Err(ProblemResponse::not_found(format!("node {unknown}")).remedy("drover nodes list"));
    }
    let mut machines = values("node").filter_map(find).collect_vec();
    if machines.is_empty() {
        machines.extend(state.agents.values().filter(|agent| agent.tasks_count_as_running()).map(of_agent));
        let has_agent = |master: &Master| state.agents_named(&master.name).any(Agent::tasks_count_as_running);
        machines.extend(masters.iter().filter(|master| master.responds() && !has_agent(master)).map(of_master));
    }
    let key = |machine: &Machine<'a>| (machine.name, machine.agent.map(|agent| &agent.info.id));
    Ok(machines.into_iter().sorted_by_key(key).unique_by(key).skip(offset).collect_vec())
}

fn voters(masters: &[Master], lost: Machine<'_>) -> Remaining {
    let voters = || masters.iter().filter(|master| master.is_voter());
    let remaining = count(voters().filter(|master| master.responds() && !master.name.eq_ignore_ascii_case(lost.name)));
    let total = count(voters());
    Remaining { total, remaining, needed: total / 2 + 1 }
}

fn to_api(state: &ClusterState, machine: Machine<'_>, masters: Remaining, loss: &Loss) -> NodeLoss {
    let id = machine.agent.map(|agent| &agent.info.id);
    let total = count(0..loss.edges);
    let edges = Remaining { total, remaining: count(0..loss.remaining_edges), needed: total.min(1) };
    let (every_node, apps): (Vec<_>, Vec<_>) = loss.apps.iter().partition(|(_, loss)| loss.needs_no_replacement());
    let apps = apps.into_iter().map(|(app, loss)| lost_app(state, app, loss)).collect_vec();
    let jobs = loss.jobs.iter().map(|(job, it)| LostJob { job: job.to_string(), because: no_room(&it.nodes) }).collect_vec();
    let volumes = loss.volumes.iter().filter_map(|id| state.volumes.get(id)).map(|it| lost_volume(state, it)).collect_vec();
    let outcome = match loss.outcome() {
        Outcome::Recovers => LossOutcome::Recovers,
        Outcome::Waits => LossOutcome::Waits,
        Outcome::Fails => LossOutcome::Fails,
    };
    let tasks = id.into_iter().flat_map(|id| state.tasks_of_agent(id));
    NodeLoss {
        node: machine.name.to_owned(),
        outcome,
        masters,
        edges,
        apps,
        every_node: every_node.into_iter().map(|(app, _)| app.to_string()).collect_vec(),
        jobs,
        volumes,
        other_tasks: count(tasks.filter(|task| task.is_active() && task.spec.instance_of().is_none())),
    }
}

fn lost_app(state: &ClusterState, id: &AppId, loss: &AppLoss) -> LostApp {
    let because = match &loss.obstacle {
        None | Some(Obstacle::Data) => None,
        Some(Obstacle::EveryNode) if loss.failing > 0 => Some("it runs on every node already".to_owned()),
        Some(Obstacle::EveryNode) => {
            Some("it runs on every node that meets its constraints, and no other node does".to_owned())
        }
        Some(Obstacle::NoLeader) => Some("the masters have no majority".to_owned()),
        Some(Obstacle::Strategy) => Some("its unreachableStrategy is disabled".to_owned()),
        Some(Obstacle::Deployment) => Some("its deployment starts no instance now".to_owned()),
        Some(Obstacle::NoRoom(nodes)) => Some(no_room(nodes)),
    };
    let host = |id: &AgentId| state.agents.get(id).map_or_else(|| id.to_string(), |agent| agent.info.host.clone());
    let moves: BTreeMap<String, u32> = loss.moves.iter().map(|(agent, count)| (host(agent), *count)).collect();
    let paths = state.apps.get(id).map(|record| WrittenPaths::of_app(&record.app)).filter(|paths| !paths.is_empty());
    let (waiting, unplaced) = if because.is_none() { (loss.missing(), 0) } else { (0, loss.missing()) };
    LostApp {
        app: id.to_string(),
        lost: loss.lost,
        remaining: loss.remaining,
        failing: loss.failing,
        moves,
        delay_ms: loss.delay.0,
        waiting,
        unplaced,
        because,
        paths: paths.map(|paths| paths.to_string()),
    }
}

fn lost_volume(state: &ClusterState, volume: &Volume) -> LostVolume {
    let newest = state.backups.record_of(&volume.backup_subject()).and_then(|record| record.newest());
    let now = clock::now();
    LostVolume {
        volume: volume.to_string(),
        backed_up_at: newest.map(|backup| backup.at.into()),
        standby: views::standbys::of_volume(state, volume, now).filter(|standby| standby.at.is_some()),
        fails_over: StandbyId::of(volume).is_some_and(|of| failovers::would_fail_over(state, &of, now)),
    }
}

fn no_room(nodes: &Fit) -> String {
    if nodes.is_empty() { "there is no other node".to_owned() } else { reason_lines(nodes).join("; ") }
}
