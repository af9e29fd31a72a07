//! The warnings of `plan` and `apply` about apps: data that gets a second writer or is left behind, apps that stop and cannot
//! start again, ports that lose their instances or their labels, and dependencies without an effect.

use super::fits::{Fits, distance};
use super::other_writers::Writers;
use crate::decide::data_nodes::{allowed_by_name, names, returns, warn_if_shared, with_data};
use crate::decide::services::labels::{Labels, Mode};
use crate::decide::services::{ServiceDefinition, renamed_port};
use crate::model::apps::app::{App, PortDefinition, Program};
use crate::model::cluster::ability::Ability;
use crate::model::cluster::feature::Feature;
use crate::model::ids::AppId;
use crate::model::tasks::system::STATE_DIRECTORY;
use crate::model::tasks::written_paths::{SHARED_LABEL, WrittenPaths};
use crate::requests::data_rollback;
use crate::state::{AppChange, ClusterState};
use std::collections::BTreeSet;
use std::ops::Bound;

/// The warnings about these changes.
pub(super) fn risks(state: &ClusterState, changes: &[AppChange], fits: &mut Fits) -> Vec<String> {
    let mut warnings = Vec::new();
    // Most changes have no dependencies, and most clusters have many apps.
    let apps = std::cell::LazyCell::new(|| {
        let mut apps: BTreeSet<&str> = state.apps.keys().map(AppId::as_str).collect();
        for change in changes {
            _ = if change.to.is_some() { apps.insert(change.id.as_str()) } else { apps.remove(change.id.as_str()) };
        }
        apps
    });
    let writers = std::cell::LazyCell::new(|| Writers::after(state, changes));
    for AppChange { id, to, .. } in changes {
        let before = state.apps.get(id).map(|record| &record.app);
        warnings.extend(before.and_then(|before| left_behind(state, before, to.as_ref())));
        let Some(app) = to else { continue };
        warnings.extend(before.and_then(|before| not_found_again(state, before, app)));
        warnings.extend(unprotected(state, app));
        if app.every_node && app.instances == 0 && !state.agents.is_empty() {
            warnings.push(format!("{id} has no instance until a node fits its constraints"));
        }
        warnings.extend(without_port_variable(app));
        warnings.extend(without_state_directory(app));
        if state.tasks_of_app(id).any(|task| app.is_kept_from_sharing_by(&task.spec)) {
            warnings.push(format!("{id} stops before the other writers of its volume start, and is down until its own turn"));
        }
        warnings.extend(uncounted(state, app));
        warnings.extend(data_rollback::risk(app));
        warnings.extend(unserved(state, app));
        if let Some(before) = before {
            warnings.extend(
                [path_dropped(state, before, app), without_instances(before, app), labels_moved(before, app)]
                    .into_iter()
                    .flatten(),
            );
            let is_replaced = app.stops_first() && app.instances > 0 && !before.can_keep_instances(app);
            if is_replaced && state.instance_count_of_app(id) > 0 {
                warnings.extend(stays_down(state, app, fits));
            }
        }
        let paths = WrittenPaths::of_app(app);
        if !paths.is_empty()
            && !app.shares_volumes()
            && before.is_none_or(|before| WrittenPaths::of_app(before) != paths || before.constraints != app.constraints)
        {
            warnings.extend(writers.warn_about(app, &paths));
        }
        let mut unknown = app.dependencies.iter().filter(|path| !is_app_or_group(&apps, path));
        if let Some(path) = unknown.next() {
            let more =
                Some(unknown.count()).filter(|more| *more > 0).map(|more| format!(" (and {more} more)")).unwrap_or_default();
            warnings.push(format!(
                "{id} does not wait for {path}{more}: dependencies must be apps or groups that exist, and cannot be jobs"
            ));
        }
    }
    warnings
}

/// An edge that is too old for the app's routes.
fn unserved(state: &ClusterState, app: &App) -> Option<String> {
    app.routes.iter().find(|route| route.options.are_required())?;
    let old = state.admitted_edges().find(|agent| !agent.info.can(Ability::RouteOptions))?;
    Some(format!("{}: the edge {} serves no app with {}", app.id, old.info.host, Ability::RouteOptions))
}

/// Requests that `maxErrors` does not see.
fn uncounted(state: &ClusterState, app: &App) -> Option<String> {
    app.rollout.max_errors?;
    if !Labels::read(&ServiceDefinition::of(app)).rules.iter().any(|rule| rule.mode == Mode::Http) {
        return Some(format!(
            "{}: maxErrors has no effect, because it counts HTTP requests at edges; give the app a route",
            app.id
        ));
    }
    let old = state.admitted_edges().find(|agent| !agent.info.can(Ability::RequestCounts))?;
    Some(format!("{}: the edge {} counts no requests for {}", app.id, old.info.host, Ability::RequestCounts))
}

/// A system whose list of volumes has replaced the default one.
fn without_state_directory(app: &App) -> Option<String> {
    app.template().system()?;
    let is_kept = app.options.volumes.iter().any(|volume| volume.path.trim_end_matches('/') == STATE_DIRECTORY);
    (!is_kept && !app.options.volumes.is_empty()).then(|| {
        format!(
            "{} loses the state of its services and the ids of its users at each start: add {{ name = \"var\", path = \"/var\" }} to volumes",
            app.id
        )
    })
}

/// A command that expects a port, in an app whose list of ports is empty.
fn without_port_variable(app: &App) -> Option<String> {
    let is_used = matches!(&app.program, Program::Shell(line) if line.contains("$PORT0") || line.contains("${PORT0}"));
    (is_used && app.options.network.is_some() && app.ports.is_empty() && !app.env.contains_key("PORT0")).then(|| {
        format!(
            "{} uses $PORT0, which is not set, because it declares no port: on the cluster network it can listen on any fixed port",
            app.id
        )
    })
}

/// Data that the app no longer finds after the change. `after`: `None` if the app is removed.
fn left_behind(state: &ClusterState, before: &App, after: Option<&App>) -> Option<String> {
    let (id, paths) = (&before.id, WrittenPaths::of_app(before));
    if paths.is_empty() {
        return None;
    }
    let was_allowed = allowed_by_name(before);
    let mut nodes = with_data(state, before);
    nodes.retain(|agent| was_allowed(agent));
    nodes.truncate(before.instances.max(1) as usize);
    let why = match after {
        None if before.is_exclusive() && state.has(Feature::LeftData) => {
            "a renamed app only finds it with a constraint on hostname"
        }
        None => "a new or renamed app only finds it with a constraint on hostname",
        Some(after) if before.is_exclusive() && !after.is_exclusive() => "it no longer stays on the nodes that have it",
        Some(after) if (1..nodes.len()).contains(&(after.instances as usize)) && after.is_exclusive() => {
            return Some(format!(
                "{id} leaves its data in {paths} behind on those of {} that lose their instance",
                names(&nodes)
            ));
        }
        Some(after) => {
            let is_allowed = allowed_by_name(after);
            nodes.retain(|agent| !is_allowed(agent));
            "its constraints move it, and drover copies no data"
        }
    };
    let verb = if after.is_some_and(|after| !after.is_exclusive()) { "may leave" } else { "leaves" };
    (!nodes.is_empty()).then(|| format!("{id} {verb} its data in {paths} behind on {}: {why}", names(&nodes)))
}

/// Data in a path that the app no longer writes.
fn path_dropped(state: &ClusterState, before: &App, after: &App) -> Option<String> {
    let (old, new) = (WrittenPaths::of_app(before), WrittenPaths::of_app(after));
    // Otherwise the path is shared now, or `left_behind` has reported it.
    let is_comparable = before.labels.get(SHARED_LABEL) == after.labels.get(SHARED_LABEL) && !new.is_empty();
    let path = old.iter().find(|path| is_comparable && !new.contains(path))?;
    let nodes = Some(with_data(state, before)).filter(|nodes| !nodes.is_empty())?;
    Some(format!(
        "{} leaves its data in {path} behind on {}: it writes {new} now, and drover copies no data",
        after.id,
        names(&nodes)
    ))
}

/// A replacement that does not fit although the old instance stops first.
fn stays_down(state: &ClusterState, app: &App, fits: &mut Fits) -> Option<String> {
    let (host, reasons) = fits.of_app(state, app, true)?.iter().min_by_key(|(_, reasons)| distance(reasons))?;
    let (id, reason) = (&app.id, reasons.first()?);
    if app.every_node {
        return Some(format!("{id} keeps running its old version until the new one fits on its nodes ({host}: {reason})"));
    }
    if app.has_own_volumes() && state.tasks_of_app(id).any(|task| task.spec.instance_number().is_some()) {
        return Some(format!(
            "{id} keeps running its old version until the new one fits beside its volumes ({host}: {reason})"
        ));
    }
    if state.tasks_of_app(id).any(|task| returns(state, app, task)) {
        return Some(format!("{id} keeps running its old version until the new one fits beside its data ({host}: {reason})"));
    }
    Some(format!("{id} stops and cannot start again ({host}: {reason}). To undo that: drover apps rollback {id}"))
}

/// Paths that drover cannot keep for one instance.
fn unprotected(state: &ClusterState, app: &App) -> Option<String> {
    let (id, paths) = (&app.id, WrittenPaths::of_app(app));
    let written = app
        .options
        .volumes
        .iter()
        .find(|volume| !volume.is_read_only && !volume.is_shared)
        .filter(|_| app.before_deploy.is_some());
    let unwritable = written.map(|volume| {
        format!(
            "{id}: beforeDeploy cannot write the volume {}, which belongs to the instances, and does not have it before the first has \
             started. Migrate such data in `init`, or at the start of `cmd`",
            volume.name
        )
    });
    warn_if_shared(app).or(unwritable).or_else(|| {
        (!paths.is_empty() && !state.has(Feature::DataNodes)).then(|| {
            format!(
                "{id} may start on a node without its data in {paths}, unless a constraint prevents that: drover remembers its node \
                 from cluster version {} on",
                Feature::DataNodes.version()
            )
        })
    })
}

/// Data on a node that the app's constraints allow again. The app stays with its latest data, also in a rollback.
fn not_found_again(state: &ClusterState, before: &App, after: &App) -> Option<String> {
    if !after.is_exclusive() {
        return None;
    }
    let (was_allowed, is_allowed) = (allowed_by_name(before), allowed_by_name(after));
    let mut nodes = with_data(state, before);
    nodes.retain(|agent| is_allowed(agent));
    let mut unused = nodes.split_off(nodes.len().min(after.instances.max(1) as usize));
    unused.retain(|agent| !was_allowed(agent));
    (!unused.is_empty()).then(|| {
        format!(
            "{} stays on {}, and does not return to its older data on {}: a constraint on hostname chooses the node",
            after.id,
            names(&nodes),
            names(&unused)
        )
    })
}

/// A service port whose running instances get no more traffic.
fn without_instances(before: &App, after: &App) -> Option<String> {
    let PortDefinition { port, name, .. } = renamed_port(before, after).filter(|_| before.instances > 0)?;
    let (id, name) = (&after.id, name.as_deref()?);
    Some(format!("{id} serves nobody on port {port} until a new instance is ready: the old ones have no port named {name}"))
}

/// Labels that keep their number although their port has moved.
fn labels_moved(before: &App, after: &App) -> Option<String> {
    after.labels.iter().filter(|(key, value)| before.labels.get(*key) == Some(value)).find_map(|(key, _)| {
        let (number, subject) = key.strip_prefix("HAPROXY_")?.split_once('_')?;
        let index: usize = number.parse().ok()?;
        let (old, new) = (before.ports.get(index)?.name.as_ref()?, after.ports.get(index)?.name.as_ref()?);
        let moved_to = after.ports.iter().position(|port| old != new && port.name.as_ref() == Some(old))?;
        // Both ports may have had the same label.
        let renumbered = format!("HAPROXY_{moved_to}_{subject}");
        (after.labels.get(&renumbered) != after.labels.get(key))
            .then(|| format!("{}: {key} now applies to the port {new}, not {old}: for {old}, write {renumbered}", after.id))
    })
}

fn is_app_or_group(apps: &BTreeSet<&str>, path: &str) -> bool {
    let group = format!("{}/", path.trim_end_matches('/'));
    let below = apps.range::<str, _>((Bound::Excluded(group.as_str()), Bound::Unbounded)).next();
    apps.contains(path) || below.is_some_and(|id| id.starts_with(&group))
}
