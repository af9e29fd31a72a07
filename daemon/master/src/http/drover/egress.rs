//! What `egress` has refused, for `why`, and what it does not limit, for restores. Only nodes know the refusals, so the leader asks them.

use crate::http::api::Api;
use crate::views::warning;
use drover_api::agent::{NodeQuery, NodeReply, TaskRefusals};
use drover_api::drover::{RefusedTarget, Severity, Subject, SubjectKind, Warning, Why};
use drover_core::model::cluster::ability::Ability;
use drover_core::model::cluster::network::{Egress, Scope};
use drover_core::model::ids::AgentId;
use drover_core::model::tasks::template::Template;
use drover_core::model::volumes::volume::VolumeOwner;
use drover_core::state::ClusterState;
use futures_util::future::join_all;
use itertools::Itertools;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Most nodes that are asked. A task that has terminated may have run on any.
const ASKED_MAX: usize = 32;

/// Most targets in a response.
const TARGETS_MAX: usize = 64;

/// Most targets, nodes or apps that a sentence names.
const NAMED_MAX: usize = 5;

/// The code of the warnings in `why`.
const CODE: &str = "egress_refused";

/// The tasks of an app or a job that have a rule, or one such task.
struct Limited<'a> {
    scope: Scope,
    egress: Egress,
    /// The nodes on which they run or have run, as far as the state has them.
    hosts: BTreeSet<&'a str>,
}

/// Adds what the present `egress` of the subject has refused.
pub(super) async fn explain(api: &Api, why: &mut Why) {
    let Some((scope, egress, nodes)) = api.read(|state| {
        let Limited { scope, egress, hosts } = limited(state, &why.subject)?;
        let able = state.agents.values().filter(|agent| agent.info.can(Ability::Egress) && agent.addresses.is_some());
        let (own, others): (Vec<_>, Vec<_>) = able.partition(|agent| hosts.contains(agent.info.host.as_str()));
        let nodes = own.into_iter().chain(others.into_iter().filter(|agent| api.agents.is_connected(&agent.info.id)));
        Some((scope, egress, nodes.take(ASKED_MAX).map(|agent| (agent.info.id.clone(), agent.info.host.clone())).collect_vec()))
    }) else {
        return;
    };
    let (mut tasks, failures) = collect(api, &scope, &nodes).await;
    let is_task = why.subject.kind == SubjectKind::Task;
    tasks.retain(|one| one.scope == scope && one.egress == egress && (!is_task || one.task.as_str() == why.subject.name));
    let (refused, is_sealed) = api.read(|state| (merge(state, &tasks), state.seal().is_some()));
    why.warnings.extend(about_refusals(&why.subject, &egress, is_sealed, &refused));
    if !failures.is_empty() {
        let message = format!("the list of what its egress has refused is incomplete: {}", named(failures));
        why.warnings.push(new_warning(&why.subject, message));
    }
    why.refused = refused;
}

/// Warns that data which is restored into `target` can reach the outside: through that app or job, or through the others of its zone,
/// which may read it there.
pub(super) fn about_copy(state: &ClusterState, target: &VolumeOwner) -> Option<String> {
    let scope = match target {
        VolumeOwner::App(id) => Scope::of_app(id),
        VolumeOwner::Job { name, group } => Scope::of_job(name, group.as_ref()),
    };
    let apps = state.apps.values().map(|record| (Scope::of_app(&record.app.id), record.app.template()));
    let jobs = state
        .jobs
        .values()
        .map(|entry| (Scope::of_job(&entry.job.name, entry.job.options.group.as_ref()), entry.job.template()));
    let zone = apps.chain(jobs).filter(|(other, _)| other.zone() == scope.zone()).collect_vec();
    let is_open = |template: Template<'_>| {
        !template.opens_no_connections() && state.egress_of(template).is_none_or(|egress| !egress.is_empty())
    };
    let open = zone.iter().filter(|(_, template)| is_open(*template)).map(|(other, _)| other);
    let undefined = (state.seal().is_none() && zone.iter().all(|(other, _)| *other != scope)).then_some(&scope);
    let open = open.chain(undefined).sorted_by_key(|other| **other != scope).map(Scope::to_string).collect_vec();
    (!open.is_empty()).then(|| {
        format!(
            "{} can reach the outside, so an app with the copied data could mail real users or overwrite the original's archives: \
             `egress = []` prevents that",
            named(open)
        )
    })
}

/// Asks these nodes, each with its host name, for the refusals of all tasks within a scope. Also returns why replies are missing.
async fn collect(api: &Api, within: &Scope, nodes: &[(AgentId, String)]) -> (Vec<TaskRefusals>, Vec<String>) {
    let queries = nodes.iter().map(|(id, _)| api.agents.query(id, NodeQuery::Refusals { within: within.clone() }));
    let (mut all, mut failures) = (Vec::new(), Vec::new());
    for ((_, host), reply) in nodes.iter().zip(join_all(queries).await) {
        match reply {
            Ok(NodeReply::Refusals { tasks }) => all.extend(tasks),
            Ok(_) => failures.push(format!("node {host} sent an invalid reply")),
            Err(why) => failures.push(format!("node {host} {why}")),
        }
    }
    (all, failures)
}

fn limited<'a>(state: &'a ClusterState, subject: &Subject) -> Option<Limited<'a>> {
    let name = subject.name.as_str();
    match subject.kind {
        SubjectKind::App => {
            let app = &state.apps.get(name)?.app;
            let egress = app.options.network.as_ref().and(state.egress_of(app.template()))?;
            let hosts = state.tasks_of_app(&app.id).map(|task| task.host.as_str()).collect();
            Some(Limited { scope: Scope::of_app(&app.id), egress, hosts })
        }
        SubjectKind::Job => {
            let entry = state.jobs.get(name)?;
            let job = &entry.job;
            let egress = job.options.network.as_ref().and(state.egress_of(job.template()))?;
            let last =
                entry.record.history.last().into_iter().flat_map(|run| &run.attempts).map(|attempt| attempt.host.as_str());
            let hosts = state.tasks_of_job(&job.name).map(|task| task.host.as_str()).chain(last).collect();
            Some(Limited { scope: Scope::of_job(&job.name, job.options.group.as_ref()), egress, hosts })
        }
        _ => {
            let task = state.tasks.get(name)?;
            let egress = task.spec.options.egress.clone()?;
            Some(Limited { scope: task.spec.network_scope(), egress, hosts: [task.host.as_str()].into() })
        }
    }
}

/// One entry for each target, the newest first.
fn merge(state: &ClusterState, tasks: &[TaskRefusals]) -> Vec<RefusedTarget> {
    let mut targets = BTreeMap::new();
    for refusal in tasks.iter().flat_map(|task| &task.refusals) {
        let (count, last_at) = targets.entry(&refusal.target).or_insert((0_u64, refusal.last_at));
        (*count, *last_at) = (count.saturating_add(refusal.count), refusal.last_at.max(*last_at));
    }
    let newest = targets.into_iter().sorted_by_key(|(_, (_, last_at))| Reverse(*last_at)).take(TARGETS_MAX);
    let to_api = newest.map(|(target, (count, last_at))| RefusedTarget {
        target: target.clone(),
        node: node_at(state, target),
        count,
        last_at: last_at.into(),
    });
    to_api.collect_vec()
}

/// The host name of the node that has the address of a target.
fn node_at(state: &ClusterState, target: &str) -> Option<String> {
    let address: IpAddr = target.split_once([':', '/'])?.0.parse().ok()?;
    let is_in_range = |id: &AgentId| state.subnet_of(id).is_some_and(|subnet| address == subnet.node());
    let agent = state.agents.values().find(|agent| agent.info.address == Some(address) || is_in_range(&agent.info.id))?;
    Some(agent.info.host.clone())
}

fn about_refusals(subject: &Subject, egress: &Egress, is_sealed: bool, refused: &[RefusedTarget]) -> Option<Warning> {
    let last_at = refused.first()?.last_at;
    let describe = |RefusedTarget { target, node, count, .. }: &RefusedTarget| {
        let node = node.as_ref().map(|node| format!("node {node}, ")).unwrap_or_default();
        if *count == 1 { format!("{target} ({node}once)") } else { format!("{target} ({node}{count} times)") }
    };
    let message =
        format!("egress has blocked {} from reaching {}", subject.name, named(refused.iter().map(describe).collect_vec()));
    let rule = if is_sealed { "The cluster is sealed.".to_owned() } else { format!("It has egress = {egress}.") };
    let next = "If it needs one of these, add the address or its network to egress. Nodes are not part of \"internet\".";
    Some(Warning {
        because: Some(format!("{rule} The last attempt was at {last_at}.")),
        next: (!is_sealed).then(|| next.to_owned()),
        ..new_warning(subject, message)
    })
}

fn new_warning(subject: &Subject, message: String) -> Warning {
    Warning { code: Some(CODE.to_owned()), ..warning(subject.kind, &subject.name, Severity::Warning, message) }
}

fn named(mut all: Vec<String>) -> String {
    let more = all.split_off(all.len().min(NAMED_MAX)).len();
    if more == 0 { all.join(", ") } else { format!("{} and {more} more", all.join(", ")) }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{apply, cluster};
    use super::*;
    use drover_core::model::ids::AppId;
    use serde_json::json;

    #[test]
    fn a_copy_gets_a_warning_unless_its_whole_zone_has_an_empty_egress() {
        let mut state = cluster(&[]);
        let job = |name: &str, group: &str, egress: Option<&[&str]>| json!({"name": name, "group": group, "cmd": "true", "schedule": "@daily", "network": "cluster", "egress": egress});
        apply(
            &mut state,
            json!([job("a", "/closed", Some(&[])), job("b", "/open", None), job("c", "/open", Some(&["internet"]))]),
        );
        let open = |state: &ClusterState, target: &VolumeOwner| {
            about_copy(state, target).map(|text| text.split_once(" can reach the outside").unwrap().0.to_owned())
        };
        let [closed, of_open] = ["a", "c"].map(|name| VolumeOwner::of_job(&state.jobs[name].job));
        let undefined = VolumeOwner::App(AppId::parse("/closed/db").unwrap());
        assert_eq!(open(&state, &closed), None);
        assert_eq!(open(&state, &of_open).as_deref(), Some("/open/c, /open/b"));
        assert_eq!(open(&state, &undefined).as_deref(), Some("/closed/db"));
        state.backups.is_sealed = true;
        assert_eq!([open(&state, &of_open), open(&state, &undefined)], [None, None]);
    }

    #[test]
    fn the_refusals_by_egress_of_all_tasks_are_added_up() {
        let task =
            |refusals| serde_json::from_value(json!({"task": "t", "scope": "/a", "egress": {}, "refusals": refusals})).unwrap();
        let refusal = |target: &str, count: u64, at: i64| json!({"target": target, "count": count, "lastAt": at});
        let tasks: [TaskRefusals; 2] = [
            task(json!([refusal("192.0.2.9:25/tcp", 2, 1000), refusal("example.org", 1, 2000)])),
            task(json!([refusal("192.0.2.9:25/tcp", 3, 3000)])),
        ];
        let subject = Subject { kind: SubjectKind::App, name: "/a".to_owned() };
        let warning = about_refusals(&subject, &Egress::default(), false, &merge(&cluster(&[]), &tasks)).unwrap();
        assert_eq!(warning.message, "egress has blocked /a from reaching 192.0.2.9:25/tcp (5 times), example.org (once)");
        assert!(warning.because.unwrap().starts_with("It has egress = []. The last attempt was at 1970-01-01T00:00:03"));
    }
}
