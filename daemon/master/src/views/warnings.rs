//! Warnings for operators: the problem (`message`), a few more words about it (`detail`), its cause (`because`), what happens
//! next (`next`), and a command that helps (`remedy`).

use super::app_states::{AppRow, AppStates, given_up};
use super::closest_match::{ClosestMatch, DATA_WAY_OUT, way_out_of};
use super::job_notes;
use super::job_states::awaited;
use super::problem_list::{Kind, Problems, warning};
use super::routing_errors::{blocked_warning, routing_errors};
use super::volume_warnings::lost_volumes;
use super::words::{self, sentence};
use drover_api::drover::{AppState, JobState, Master, NotServed, Severity, SubjectKind, Warning, health_cause};
use drover_core::decide::entrances::Entrances;
use drover_core::decide::runs::{self, Wait};
use drover_core::decide::{alarms, scaling, ways_back};
use drover_core::leader::edges::Edges;
use drover_core::leader::{LaunchKey, LaunchQueue, QueuedLaunch, drains};
use drover_core::model::apps::deployment::ActionKind;
use drover_core::model::cluster::agent::{Agent, Reachability};
use drover_core::model::ids::{AppId, JobName};
use drover_core::model::jobs::job::{Run, RunState};
use drover_core::model::tasks::health::Verdict;
use drover_core::model::tasks::task::{Task, TaskState, Workload};
use drover_core::model::time::{Millis, Timestamp};
use drover_core::model::volumes::volume::Volume;
use drover_core::state::{AppRecord, ClusterState, JobEntry, VolumeWait};
use itertools::Itertools;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// An app whose instances are still starting is down after this time.
const STARTING_WARNING: Millis = Millis::from_secs(60);

/// An app that has other instances is degraded after this time.
const SHORTFALL_WARNING: Millis = Millis::from_secs(300);

/// A queued run leads to a warning after this time, unless it is in back-off.
const QUEUED_WARNING: Millis = Millis::from_secs(30);

/// A node that is cordoned for this time leads to a warning.
const CORDONED_WARNING: Millis = Millis::from_secs(86_400);

/// A node leads to a warning if it has tasks this long after the start of its drain, or after the deadline.
const DRAINING_WARNING: Millis = Millis::from_secs(60);

/// The size of the state leads to a warning from this percentage of its maximum.
const STATE_SIZE_WARNING_PERCENT: u64 = 80;

/// Masters that do not respond, voters first.
pub(super) fn add_masters(masters: &[Master], problems: &mut Problems) {
    let mut unresponsive: Vec<&Master> = masters.iter().filter(|master| !master.responds()).collect_vec();
    unresponsive.sort_by_key(|master| !master.is_voter());
    let voters = masters.iter().filter(|master| master.is_voter()).count();
    let responding = masters.iter().filter(|master| master.is_voter() && master.responds()).count();
    let majority = voters / 2 + 1;
    problems.add(Kind::MasterLost, unresponsive, |master| {
        let (severity, message, next) = match master.is_voter() {
            true => {
                let next = match responding.checked_sub(majority) {
                    None => "Nothing can be changed until a majority of the masters responds.".to_owned(),
                    Some(0) => "If one more fails, nothing can be changed.".to_owned(),
                    Some(n) => format!("The cluster can lose {n} more."),
                };
                (Severity::Unreachable, format!("master {} does not answer", master.name), next)
            }
            false => {
                let next = "It gets a vote once it answers and has caught up.".to_owned();
                (Severity::Warning, format!("master {} cannot join", master.name), next)
            }
        };
        let because = master.reason.as_deref().map(sentence);
        let remedy = Some("drover masters list".to_owned());
        Some(Warning { because, next: Some(next), remedy, ..warning(SubjectKind::Master, &master.name, severity, message) })
    });
}

/// Problems of the cluster as a whole.
pub(super) fn add_cluster(state: &ClusterState, problems: &mut Problems) {
    if state.agents.is_empty() {
        let message = "the cluster has no nodes: nothing can run".to_owned();
        problems.add_named(
            Kind::NoNodes,
            "",
            Warning {
                next: Some("A machine joins with a token.".to_owned()),
                remedy: Some("drover token create --role agent".to_owned()),
                ..warning(SubjectKind::Cluster, "", Severity::Error, message)
            },
        );
    }
    let size = state.size();
    // Old versions of apps do not count, because they are removed when the state reaches its maximum.
    let percent = size.max.map_or(0, |max| size.needed.saturating_mul(100) / max.max(1));
    if percent >= STATE_SIZE_WARNING_PERCENT {
        let message = format!("the cluster state has reached {percent} % of its maximum size");
        problems.add_named(
            Kind::StateFull,
            "",
            Warning {
                because: Some(format!("The largest: {}.", state.largest_apps_and_jobs())),
                next: Some("At 100 % nothing can be added. Remove some, or raise [master.limits] state.".to_owned()),
                ..warning(SubjectKind::Cluster, "", Severity::Warning, message)
            },
        );
    }
}

/// Edges that are stuck or whose HAProxy is not running, and the apps that they do not serve.
pub(super) fn add_edges(state: &ClusterState, edges: &Edges, problems: &mut Problems) {
    let entrances = Entrances::new(state, state.agents.values(), |id| edges.report(id));
    let reports = edges.reports().map(|(id, report, _)| (id, report)).collect_vec();
    let has_reported = |edge: &&Agent| reports.iter().any(|(id, report)| **id == edge.info.id && report.revision > 0);
    let missing = state.admitted_edges().filter(|agent| !has_reported(agent)).collect_vec();
    for edge in &missing {
        problems.keep_open(Kind::EdgeBroken, Some(edge.info.host.as_str()));
        if edge.is_up() || reports.is_empty() {
            problems.keep_open(Kind::AppNotServed, None);
            problems.keep_open(Kind::CertificateNeeded, None);
        }
    }
    let mut apps: BTreeSet<&AppId> = reports.iter().flat_map(|(_, report)| report.routing_errors.keys()).collect();
    // No edge reports an app that none serves. In a cluster that has never had edges, labels may be meant for marathon-lb.
    if reports.iter().all(|(_, report)| report.haproxy_groups.is_some()) {
        let all = state.apps.values().map(|record| &record.app);
        let has_edges = !reports.is_empty() || !missing.is_empty();
        let published = all.filter(|app| !app.routes.is_empty() || (has_edges && !app.labels.is_empty()));
        apps.extend(published.filter(|app| !routing_errors(state, &entrances, app, &reports).is_empty()).map(|app| &app.id));
    }
    // The others are down.
    let apps = apps.into_iter().filter_map(|id| state.apps.get(id)).filter(|it| entrances.blocks(state, &it.app).is_none());
    problems.add(Kind::AppNotServed, apps.collect_vec(), |record| {
        routing_warning(&record.app.id, &routing_errors(state, &entrances, &record.app, &reports))
    });
    problems.add(Kind::EdgeNotAdmitted, state.waiting_edges().filter(|agent| agent.is_up()).collect_vec(), |agent| {
        let host = &agent.info.host;
        Some(Warning {
            next: Some(
                "It serves no app. Admit it if it may have the keys of all certificates, or delete its [edge].".to_owned(),
            ),
            remedy: Some(format!("drover proxy admit {}", shlex::try_quote(host).ok()?)),
            ..warning(SubjectKind::Node, host, Severity::Warning, format!("edge {host} is not admitted"))
        })
    });
    let affected = edges.reports().filter(|(_, report, _)| report.error.is_some() || report.is_down);
    problems.add(Kind::EdgeBroken, affected.collect_vec(), |(id, report, _)| {
        let host = &state.agents.get(id)?.info.host;
        let (message, next, command) = match report.error {
            Some(_) => (
                format!("edge {host} cannot apply changes"),
                "It tries again. Until then it may not serve new apps and instances.",
                "journalctl -e -u droverd-agent -u droverd-haproxy",
            ),
            None => (
                format!("HAProxy is not running on edge {host}"),
                "The edge accepts no connection until HAProxy is started. After a planned stop, it first finishes its requests.",
                "systemctl status droverd-haproxy",
            ),
        };
        Some(Warning {
            because: report.error.as_deref().map(sentence),
            next: Some(next.to_owned()),
            remedy: Some(format!("{command}   # on {host}")),
            ..warning(SubjectKind::Node, host, Severity::Error, message)
        })
    });
}

/// Nodes that are not up, the latest first, and those that restored masters have not heard from.
pub(super) fn add_nodes(state: &ClusterState, now: Timestamp, problems: &mut Problems) {
    if let Some(awaited) = awaited_warning(state) {
        problems.add_named(Kind::NodesAwaited, "", awaited);
    }
    let mut not_up: Vec<&Agent> =
        state.agents.values().filter(|agent| !agent.is_up() && !state.is_awaited(agent)).collect_vec();
    not_up.sort_by_key(|agent| Reverse(agent.reachability.since()));
    problems.add(Kind::NodeLost, not_up, |agent| node_warning(state, agent, now));
}

fn awaited_warning(state: &ClusterState) -> Option<Warning> {
    let first = &state.awaited_agents().next()?.info.host;
    let nodes = match state.awaited_agents().count() {
        1 => format!("node {first} has"),
        n => format!("{n} nodes have"),
    };
    Some(Warning {
        because: Some("What is shown of the tasks and volumes there is from before the restore.".to_owned()),
        next: Some("A node that does not connect soon counts as unreachable. Start those that still exist.".to_owned()),
        remedy: Some("drover nodes list".to_owned()),
        ..warning(SubjectKind::Cluster, "", Severity::Warning, format!("{nodes} not connected since the masters were restored"))
    })
}

/// Nodes whose tasks the other nodes cannot reach.
pub(super) fn add_loopback_nodes(state: &ClusterState, problems: &mut Problems) {
    // A node finds its address when another one connects, so those that restored masters only know from their backup do not count.
    let known = || state.agents.values().filter(|agent| !state.has_not_connected(&agent.info.id));
    let has_several = known().nth(1).is_some();
    let is_affected = |agent: &&Agent| has_several && agent.info.address.is_some_and(|address| address.is_loopback());
    problems.add(Kind::NodeOnLoopback, known().filter(is_affected).collect_vec(), |agent| {
        let host = &agent.info.host;
        let message = format!("node {host} publishes the loopback address {}", agent.info.address?);
        Some(Warning {
            because: Some("Names and edges lead to this address, at which other nodes do not reach its tasks.".to_owned()),
            next: Some("Set [agent] address in its drover.toml to an address that they reach.".to_owned()),
            remedy: Some(format!("systemctl restart droverd-agent   # on {host}, after that")),
            ..warning(SubjectKind::Node, host, Severity::Error, message)
        })
    });
}

/// It does not advise removing a node that has volumes, because that leaves their tasks waiting.
fn node_warning(state: &ClusterState, agent: &Agent, now: Timestamp) -> Option<Warning> {
    let host = &agent.info.host;
    let is_duplicate = state.agent_by_host(host).is_some();
    let is_there = |volume: &&Volume| volume.agent == agent.info.id && state.is_volume_named(volume);
    let volumes = state.volumes.values().chain(state.copies.found.values()).filter(is_there).count() as u64;
    let tasks: Vec<&Task> = state.tasks_of_agent(&agent.info.id).collect_vec();
    let detail = (!tasks.is_empty()).then(|| format!("with {}", words::count(tasks.len() as u64, "task")));
    let build = |severity, message: String, because: String, next: String, remedy: String| {
        let (next, remedy) = match volumes > 0 && !agent.tasks_count_as_running() {
            true => (
                format!(
                    "Tasks that need its {} wait; others start elsewhere. `drover volumes show` has the way out for a volume.",
                    words::count(volumes, "volume")
                ),
                format!("drover volumes list --node {}", if is_duplicate { agent.info.id.as_str() } else { host }),
            ),
            false => (next, remedy),
        };
        Warning {
            since: agent.reachability.since().map(Into::into),
            detail,
            because: Some(because),
            next: Some(next),
            remedy: Some(remedy),
            ..warning(SubjectKind::Node, host, severity, message)
        }
    };
    if is_duplicate {
        return Some(build(
            Severity::Warning,
            format!("node {host} is registered twice"),
            "Its machine was reinstalled or replaced, and the former node is still listed.".to_owned(),
            "Remove the one that does not answer.".to_owned(),
            format!("drover nodes remove {host}   # removes the one that does not answer"),
        ));
    }
    Some(match agent.reachability {
        Reachability::Up => return None,
        Reachability::Unreachable(_) => build(
            Severity::Unreachable,
            format!("node {host} does not answer"),
            "The machine, its agent or its network is down.".to_owned(),
            next_start(state, &tasks, now),
            format!("drover nodes show {host}"),
        ),
        Reachability::Absent(since) => {
            let left = (since + agent.absence).since(now);
            build(
                Severity::Warning,
                format!("the agent of node {host} is stopped"),
                "Its tasks continue to run, but no new ones start there.".to_owned(),
                format!("In {} its tasks are started elsewhere, if it is not back.", words::span(left)),
                format!("systemctl start droverd-agent   # on {host}"),
            )
        }
        Reachability::Down(_) => build(
            Severity::Unreachable,
            format!("node {host} is shut down"),
            "Its tasks ended with it.".to_owned(),
            "They are started elsewhere, unless their data is there. Remove the node if it does not come back.".to_owned(),
            format!("drover nodes remove {host} --gone   # if it does not come back"),
        ),
    })
}

/// Nodes that are cordoned for long, and those that cannot be drained now.
pub(super) fn add_cordoned_nodes(state: &ClusterState, now: Timestamp, problems: &mut Problems) {
    let cordoned = state.agents.values().filter(|agent| agent.cordon.is_some());
    problems.add(Kind::NodeCordoned, cordoned.filter_map(|agent| cordon_warning(state, agent, now)).collect_vec(), Some);
}

fn cordon_warning(state: &ClusterState, agent: &Agent, now: Timestamp) -> Option<Warning> {
    let (host, cordon) = (&agent.info.host, agent.cordon.as_ref()?);
    let build = |message: String, since: Timestamp, because: &str, next: String, remedy: &str| Warning {
        since: Some(since.into()),
        because: Some(because.to_owned()),
        next: Some(next),
        remedy: Some(format!("drover nodes {remedy} {host}")),
        ..warning(SubjectKind::Node, host, Severity::Warning, message)
    };
    let tasks = || state.tasks_of_agent(&agent.info.id);
    let Some(drain) = cordon.drain.filter(|_| tasks().next().is_some()) else {
        let because = "Nothing is started there, because an operator has requested that.";
        let next = "If its maintenance is over, let it run tasks again.".to_owned();
        let is_long = now.since(cordon.since) >= CORDONED_WARNING;
        return is_long.then(|| build(format!("node {host} is cordoned"), cordon.since, because, next, "resume"));
    };
    if now > drain.deadline + DRAINING_WARNING {
        let message = format!("node {host} still has {} after its drain", words::count(tasks().count() as u64, "task"));
        let (because, next) = match agent.is_up() {
            true => ("They take long to stop.", "Each is killed when its grace period is over."),
            false => ("The node does not answer.", "They are stopped when it answers again."),
        };
        return Some(build(message, drain.deadline, because, next.to_owned(), "show"));
    }
    let awaited = drains::waits_for(state, &agent.info.id, now).filter(|_| now.since(drain.since) >= DRAINING_WARNING)?;
    let next = format!("What is left there is stopped in {}.", words::span(drain.deadline.since(now)));
    Some(build(format!("node {host} is not drained yet"), drain.since, &format!("It waits for {awaited}."), next, "show"))
}

/// When the tasks of an unreachable node start elsewhere.
fn next_start(state: &ClusterState, tasks: &[&Task], now: Timestamp) -> String {
    let replaced_at = |task: &&Task| match &task.spec.workload {
        Workload::App { .. } => {
            state.apps.get(task.spec.instance_of()?)?.app.unreachable_strategy().inactive_at(task.unreachable_since?)
        }
        Workload::Run { .. } | Workload::Framework { .. } => None,
    };
    let first = tasks.iter().filter_map(replaced_at).filter(|at| *at > now).min();
    match first {
        Some(at) => format!("In {} its instances start elsewhere, if it is not back.", words::span(at.since(now))),
        None if tasks.is_empty() => "What ran there runs elsewhere, or is about to.".to_owned(),
        None => "Tasks that may run on other nodes start there. The others wait for this node.".to_owned(),
    }
}

/// Apps that are down, fail or wait. For unreachable instances that others replace, there is a warning about the node.
pub(super) fn add_apps(states: &AppStates<'_>, rows: &[AppRow<'_>], problems: &mut Problems) {
    problems.add(Kind::AppNotServed, rows.iter().filter_map(|row| states.partly_closed(row.record)).collect_vec(), Some);
    let affected = rows.iter().filter(|row| !matches!(row.state, AppState::Healthy | AppState::Suspended | AppState::Finished));
    for row in affected.sorted_by_key(|row| row.state != AppState::Failing) {
        let AppRow { record, tasks, .. } = row;
        // An app that changes from one of these kinds to another has not recovered.
        if tasks.up() < record.wanted() {
            problems.keep_open(Kind::AppDegraded, Some(record.app.id.as_str()));
        }
        problems.add(Kind::AppDegraded, Vec::from_iter(shortfall(states, row)), Some);
        let blocked = states.blocked(record).filter(|_| !is_down(states, row));
        problems.add(Kind::AppDown, Vec::from_iter(blocked), |why| Some(blocked_warning(&record.app.id, &why)));
        let kind = match row.state {
            _ if is_down(states, row) => Kind::AppDown,
            AppState::Failing if record.given_up() > 0 && tasks.up() < record.wanted() => Kind::AppDegraded,
            AppState::Failing if record.has_failed_rollout() => Kind::RolloutFailed,
            AppState::Failing if tasks.are_all(record.wanted()) && !has_adopted(states, row) => Kind::AppRecovering,
            AppState::Failing | AppState::Waiting => Kind::AppDegraded,
            AppState::Unreachable if record.app.has_own_volumes() && tasks.unreachable > 0 => Kind::AppDegraded,
            _ => continue,
        };
        problems.add(kind, vec![row], |row| app_warning(states, row));
    }
}

/// The warning about missing instances that the state of an app does not show: they never get ready, or its rollout has failed.
fn shortfall(states: &AppStates<'_>, row: &AppRow<'_>) -> Option<Warning> {
    let (id, up, wanted) = (&row.record.app.id, row.tasks.up(), row.record.wanted());
    let is_stuck = || {
        let mut starting =
            states.state.instances_of_app(id).filter(|instance| !(instance.is_running() && instance.passes_checks()));
        starting.any(|instance| !instance.is_being_killed() && states.now.since(instance.task().staged_at) >= SHORTFALL_WARNING)
    };
    let is_short = (1..wanted).contains(&up)
        && row.record.given_up() == 0
        && (row.record.has_failed_rollout() || (row.state == AppState::Deploying && is_stuck()));
    is_short.then(|| Warning {
        remedy: Some(format!("drover why {id}")),
        ..warning(SubjectKind::App, id.as_str(), Severity::Warning, format!("{id} has only {up} of {wanted} instances up"))
    })
}

/// Whether no instance of an app works, and not only because they have just started.
fn is_down(states: &AppStates<'_>, row: &AppRow<'_>) -> bool {
    let (state, app) = (states.state, &row.record.app);
    let is_overdue = || {
        let launched_at = state.tasks_of_app(&app.id).filter(|task| task.kill.is_none()).map(|task| task.staged_at).min();
        states.since(row).max(launched_at).is_some_and(|since| states.now.since(since) >= STARTING_WARNING)
    };
    alarms::is_down(state, app) && (row.state != AppState::Deploying || is_overdue())
}

/// The warning about an app, if it has a problem.
pub(super) fn app_warning(states: &AppStates<'_>, row: &AppRow<'_>) -> Option<Warning> {
    let id = row.record.app.id.as_str();
    let is_down = is_down(states, row);
    let build =
        |severity, message: String| warning(SubjectKind::App, id, if is_down { Severity::Error } else { severity }, message);
    let since = states.since(row).map(Into::into);
    let with_lost_volumes = |next: String| match lost_volumes(states.state, row.record) {
        Some(volumes) => format!("{next} {}", sentence(&volumes)),
        None => next,
    };
    match row.state {
        AppState::Failing if let Some(given_up) = given_up(row.record) => {
            let failure = row.record.current_failure();
            Some(Warning {
                since: failure.as_ref().map(|end| end.at.into()),
                because: failure.map(|end| format!("{end}.")),
                next: Some("A restart, a change, or applying its definition again starts it.".to_owned()),
                remedy: Some(format!("drover apps restart {id}")),
                ..build(Severity::Error, format!("{id}: {given_up}"))
            })
        }
        AppState::Failing
            if let Some(failure) = row.record.failed_rollout.as_ref().filter(|_| row.record.has_failed_rollout()) =>
        {
            let (next, command) = match failure.is_consequence() {
                true => {
                    ("It does not continue by itself. When that cause is gone, apply it again or restart it.", "apps restart")
                }
                false => ("No further instance is replaced until it is applied again or rolled back.", "why"),
            };
            Some(Warning {
                since: Some(failure.at.into()),
                detail: is_down.then(|| "it is down".to_owned()),
                because: Some(sentence(&failure.reason)),
                next: Some(next.to_owned()),
                remedy: Some(format!("drover {command} {id}")),
                ..build(Severity::Warning, format!("the rollout of {id} has failed"))
            })
        }
        AppState::Failing => Some(failing_app(states, row)),
        _ if let Some(node) = states.left_out(row.record) => Some(Warning {
            because: Some(format!("{node}.")),
            next: Some("It starts there as soon as it can.".to_owned()),
            remedy: Some(format!("drover why {id}")),
            ..build(Severity::Warning, format!("{id} is not on every node"))
        }),
        AppState::Waiting => {
            let entry = row.waiting?;
            let reasons = states.no_match_reasons(&row.record.app.id);
            let closest = ClosestMatch::new(states.state, &reasons);
            let what = closest.as_ref().map_or("a node", ClosestMatch::awaited);
            let message = match entry.count {
                1 => format!("{id} waits for {what}"),
                n => format!("{n} instances of {id} wait for {what}"),
            };
            Some(Warning {
                since,
                detail: is_down.then(|| "it is down".to_owned()),
                because: closest.as_ref().map(ClosestMatch::explanation),
                next: closest.as_ref().map(ClosestMatch::next_step).map(with_lost_volumes),
                remedy: Some(format!("drover why {id}")),
                ..build(Severity::Warning, message)
            })
        }
        AppState::Unreachable => {
            let first = row.tasks.first_unreachable.as_ref()?;
            let wait = states.state.wait_of_unreachable(first);
            let former = if matches!(wait, Some(VolumeWait::NameTaken { .. })) { "The former " } else { "" };
            let message = match row.tasks.unreachable {
                _ if is_down => format!("{id} is down"),
                1 => format!("an instance of {id} is on a node that does not answer"),
                n => format!("{n} instances of {id} are on nodes that do not answer"),
            };
            Some(Warning {
                since,
                because: Some(format!("{former}{} does not answer.", first.host)),
                next: Some(match row.record.app.is_exclusive() {
                    _ if let Some(wait) = &wait => {
                        with_lost_volumes(way_out_of(wait).unwrap_or_else(|| sentence(&wait.to_string())))
                    }
                    _ if row.record.app.every_node => "No other node takes over the instance.".to_owned(),
                    true => format!("Its data is there. {DATA_WAY_OUT}"),
                    false => next_start(states.state, &[first], states.now),
                }),
                remedy: Some(format!("drover nodes show {}", first.host)),
                ..build(Severity::Unreachable, message)
            })
        }
        AppState::Deploying if is_down => Some(Warning {
            since,
            because: states.reason(row).as_deref().map(sentence),
            remedy: Some(format!("drover why {id}")),
            ..build(Severity::Error, format!("{id} is down"))
        }),
        _ => None,
    }
}

/// The warning about an app that edges do not serve as its definition asks, if there are such errors.
pub(super) fn routing_warning(id: &AppId, routing_errors: &[NotServed]) -> Option<Warning> {
    let errors: Vec<String> = routing_errors.iter().map(|error| format!("{}: {}.", error.path, error.message)).collect_vec();
    let what = if routing_errors.iter().any(|error| error.path.starts_with("/routes")) { "routes" } else { "labels" };
    (!errors.is_empty()).then(|| Warning {
        because: Some(errors.join(" ")),
        next: Some(format!("Requests are still routed by its other {what}, if there are any.")),
        remedy: Some(format!("drover why {id}")),
        ..warning(SubjectKind::App, id.as_str(), Severity::Warning, format!("{id} is not served as its {what} ask"))
    })
}

/// Such instances say nothing about the definition, and may not even listen where its routes lead.
fn has_adopted(states: &AppStates<'_>, row: &AppRow<'_>) -> bool {
    states.state.tasks_of_app(&row.record.app.id).any(|task| task.spec.is_adopted())
}

fn failing_app(states: &AppStates<'_>, row: &AppRow<'_>) -> Warning {
    let AppRow { record, tasks, .. } = row;
    let AppRecord { app, failures, .. } = record;
    let id = app.id.as_str();
    let is_restart = |action: &drover_core::model::apps::deployment::Action| {
        action.kind == ActionKind::RestartApplication && action.app == app.id
    };
    let is_rolling_out =
        states.state.deployments_of(&app.id).flat_map(|deployment| deployment.steps.iter().flatten()).any(is_restart);
    let fails_checks = tasks.failing > 0;
    let runs_again =
        (1..=tasks.running).contains(&app.instances) && !fails_checks && !is_rolling_out && !record.has_failed_rollout();
    let has_adopted = has_adopted(states, row);
    let recovers_in = states.failing_for(record, row.waiting).filter(|_| runs_again && !has_adopted);
    let message = match () {
        () if has_adopted => format!("the restored definition of {id} fails, so instances stay that are newer than the backup"),
        () if is_rolling_out => format!("{id} does not get past {} of {}", tasks.up_new, app.instances),
        () if fails_checks => format!("{id} fails its health checks"),
        () if recovers_in.is_some() => format!("{id} runs again after repeated failures"),
        () => format!("{id} does not stay up"),
    };
    let last = (failures.count > 0).then(|| {
        let ago = words::span(states.now.since(failures.last_at));
        format!("ended {}, the last {ago} ago", words::count(failures.count.into(), "time"))
    });
    let detail = match (is_rolling_out, fails_checks, last) {
        (true, true, _) => Some(format!("new version, {} of {} fail their health checks", tasks.failing, tasks.running)),
        (false, true, _) => Some(format!("{} of {}", tasks.failing, words::count(tasks.running.into(), "instance"))),
        (true, false, Some(last)) => Some(format!("new version, {last}")),
        (_, _, last) => last,
    };
    let running = states.state.tasks_of_app(&app.id).filter(|task| task.is_running());
    // The verdict of a task is the worst result of its health checks.
    let worst = running.max_by_key(|task| (task.verdict(), health_cause(task).is_some())).filter(|_| fails_checks);
    let because = if fails_checks {
        worst.and_then(|task| Some(format!("{} on {}: {}.", task.id, task.host, health_cause(task)?)))
    } else {
        record.current_failure().map(|end| sentence(&end.to_string()))
    };
    let mut next = match states.next_attempt(row) {
        Some(wait) => format!("Tried again in {}.", words::span(wait)),
        None if worst.is_some_and(|task| task.verdict() == Verdict::Failed) => match scaling::unhealthy_replaced_max(app) {
            1 => "They are replaced one at a time.".to_owned(),
            n => format!("They are replaced, at most {n} at a time."),
        },
        // No check has the verdict `Failed`, so these instances are unhealthy because a check never leads to a replacement.
        None if tasks.unhealthy > 0 => "They are not replaced: maxConsecutiveFailures is 0.".to_owned(),
        None if fails_checks => "They are replaced if more checks in a row fail.".to_owned(),
        None if let Some(time) = recovers_in => {
            format!("It counts as healthy in {}, unless it ends again.", words::span(time))
        }
        None => "The next attempt is in progress.".to_owned(),
    };
    let can_roll_back = is_rolling_out && ways_back::way_back(states.state, record).is_some_and(|way| way.version.is_some());
    let has_copy = record.guard().is_some_and(|guard| guard.set.is_some());
    let remedy = if can_roll_back && has_copy {
        next.push_str(" Or go back to the version before, and to its data.");
        format!("drover apps rollback {id} --with-data")
    } else if can_roll_back {
        next.push_str(" Or go back to the version before.");
        format!("drover apps rollback {id}")
    } else {
        format!("drover logs {id}")
    };
    Warning {
        detail,
        because,
        next: Some(next),
        remedy: Some(remedy),
        ..warning(SubjectKind::App, id, Severity::Error, message)
    }
}

/// Jobs whose last run failed, the latest failure first. `waiting_dependents` returns the number of dependent jobs that wait
/// for one.
pub(super) fn add_jobs(
    state: &ClusterState,
    jobs: &[(&JobEntry, JobState)],
    waiting_dependents: impl Fn(&JobName) -> usize,
    now: Timestamp,
    problems: &mut Problems,
) {
    let mut failed: Vec<&JobEntry> =
        jobs.iter().filter(|(_, state)| *state == JobState::Failed).map(|(entry, _)| *entry).collect_vec();
    failed.sort_by_key(|entry| Reverse(entry.record.last_error));
    problems.add(Kind::JobFailed, failed, |entry| Some(job_warning(state, entry, waiting_dependents(&entry.job.name), now)));
}

fn job_warning(state: &ClusterState, JobEntry { job, record }: &JobEntry, waiting: usize, now: Timestamp) -> Warning {
    let name = job.name.as_str();
    // Other runs may have been cancelled at the same time or later.
    let is_last_failure = |run: &&Run| matches!(run.state, RunState::Done { at, state } if Some(at) == record.last_error && state != TaskState::Killed);
    let failed = record.history.iter().rev().find(is_last_failure);
    let others = match waiting {
        0 => String::new(),
        1 => " One dependent job is waiting.".to_owned(),
        n => format!(" {n} dependent jobs are waiting."),
    };
    let cause =
        failed.filter(|run| !run.message.is_empty()).map(|run| sentence(&job_notes::result_of(run))).unwrap_or_default();
    let runs = match record.errors_since_success {
        0 | 1 => failed.map(|run| format!("after {}", words::count(u64::from(run.attempt) + 1, "attempt"))),
        n => Some(format!("{n} runs in a row")),
    };
    let again = record.next.map(|at| format!("Due again in {}. ", words::span(job.due_at(at).since(now))));
    let rerun = job_notes::rerun_command(state, &job.name);
    let action = if rerun.is_some() { "Continue its chain" } else { "Run it now" };
    Warning {
        since: record.failing_since().map(Into::into),
        detail: runs,
        because: Some(format!("{cause}{others}").trim().to_owned()).filter(|text| !text.is_empty()),
        next: Some(format!("{}{action} once the cause is gone.", again.unwrap_or_default())),
        remedy: Some(rerun.unwrap_or_else(|| format!("drover jobs run {name}"))),
        ..warning(SubjectKind::Job, name, Severity::Error, format!("{name} failed"))
    }
}

/// Jobs with a run that has been queued for long, and what it waits for.
pub(super) fn add_runs(state: &ClusterState, queue: &LaunchQueue, now: Timestamp, problems: &mut Problems) {
    let waiting = queue.iter().filter_map(|(key, queued)| match key {
        LaunchKey::Run(_) if queued.delayed_until.is_none() && now.since(queued.since) >= QUEUED_WARNING => {
            Some((queued.job.as_ref()?, key, queued))
        }
        _ => None,
    });
    let mut waiting: Vec<(&JobName, &LaunchKey, &QueuedLaunch)> = waiting.collect_vec();
    // One warning for each job.
    waiting.sort_by_key(|(job, _, queued)| (*job, queued.since));
    waiting.dedup_by_key(|(job, ..)| *job);
    waiting.sort_by_key(|(.., queued)| queued.since);
    problems.add(Kind::JobLate, waiting, |(job, key, queued)| {
        let reasons = queue.no_match_reasons(state, key);
        let closest = ClosestMatch::new(state, &reasons);
        let LaunchKey::Run(run) = key else { return None };
        let wait = state.runs.get(run).and_then(|run| runs::wait_of(state, run));
        let wait = wait.filter(|wait| queued.is_blocked || !matches!(wait, Wait::Pool { kept_for: Some(_), .. }));
        let by_policy = awaited(wait.as_ref());
        let (what, because, next) = match (&closest, queued.is_blocked) {
            _ if matches!(wait, Some(Wait::Pool { .. } | Wait::Nodes)) => {
                (by_policy.as_str(), wait.as_ref().map(|wait| sentence(&wait.to_string())), None)
            }
            (_, true) => {
                let because = "Its runs must not overlap.".to_owned();
                ("the run before it to end", Some(because), Some("Starts when that is over.".to_owned()))
            }
            (Some(closest), _) => (closest.awaited(), Some(closest.explanation()), Some(closest.next_step())),
            (None, _) => ("a node", None, None),
        };
        let message = format!("{job} waits for {what}");
        Some(Warning {
            since: Some(queued.since.into()),
            because,
            next,
            remedy: Some(format!("drover why {job}")),
            ..warning(SubjectKind::Job, job.as_str(), Severity::Warning, message)
        })
    });
}
