//! The warnings of `plan` and `apply` about apps: data that gets a second writer or is left behind, ports that lose their
//! instances, and dependencies without an effect.

use drover_core::app::{App, PortDefinition};
use drover_core::data_nodes::{allowed_by_name, names, warn_if_shared, with_data};
use drover_core::ids::AppId;
use drover_core::services::renamed_port;
use drover_core::state::{AppChange, ClusterState, DATA_NODES_SINCE};
use drover_core::written_paths::WrittenPaths;
use std::collections::BTreeSet;
use std::ops::Bound;

/// The warnings about these changes.
pub(in crate::http::drover) fn risks(state: &ClusterState, changes: &[AppChange]) -> Vec<String> {
    let mut warnings = Vec::new();
    // Most changes have no dependencies, and most clusters have many apps.
    let apps = std::cell::LazyCell::new(|| {
        let mut apps: BTreeSet<&str> = state.apps.keys().map(AppId::as_str).collect();
        for change in changes {
            _ = if change.to.is_some() { apps.insert(change.id.as_str()) } else { apps.remove(change.id.as_str()) };
        }
        apps
    });
    for AppChange { id, to, .. } in changes {
        let before = state.apps.get(id).map(|record| &record.app);
        warnings.extend(before.and_then(|before| left_behind(state, before, to.as_ref())));
        let Some(app) = to else { continue };
        warnings.extend(before.and_then(|before| not_found_again(state, before, app)));
        warnings.extend(unprotected(state, app));
        warnings.extend(before.and_then(|before| without_instances(before, app)));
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
        None => "a new app with this id only finds it with a constraint on hostname",
        Some(after) if before.is_exclusive() && !after.is_exclusive() => "it no longer stays on the nodes that have it",
        Some(after) if (1..nodes.len()).contains(&(after.instances as usize)) && after.is_exclusive() => {
            return Some(format!(
                "{id} leaves its data in {paths} behind on those of {} that lose their instance",
                names(nodes.into_iter())
            ));
        }
        Some(after) => {
            let is_allowed = allowed_by_name(after);
            nodes.retain(|agent| !is_allowed(agent));
            "its constraints move it, and drover copies no data"
        }
    };
    let verb = if after.is_some_and(|after| !after.is_exclusive()) { "may leave" } else { "leaves" };
    (!nodes.is_empty()).then(|| format!("{id} {verb} its data in {paths} behind on {}: {why}", names(nodes.into_iter())))
}

/// Paths that drover cannot keep for one instance.
fn unprotected(state: &ClusterState, app: &App) -> Option<String> {
    let (id, paths) = (&app.id, WrittenPaths::of_app(app));
    warn_if_shared(app).or_else(|| {
        (!paths.is_empty() && state.version < DATA_NODES_SINCE).then(|| {
            format!(
                "{id} may start on a node without its data in {paths}, unless a constraint prevents that: drover remembers its node \
                 from cluster version {} on",
                DATA_NODES_SINCE.0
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
            names(nodes.into_iter()),
            names(unused.into_iter())
        )
    })
}

/// A service port whose running instances get no more traffic.
fn without_instances(before: &App, after: &App) -> Option<String> {
    let PortDefinition { port, name, .. } = renamed_port(before, after).filter(|_| before.instances > 0)?;
    let (id, name) = (&after.id, name.as_deref()?);
    Some(format!("{id} serves nobody on port {port} until a new instance is ready: the old ones have no port named {name}"))
}

fn is_app_or_group(apps: &BTreeSet<&str>, path: &str) -> bool {
    let group = format!("{}/", path.trim_end_matches('/'));
    let below = apps.range::<str, _>((Bound::Excluded(group.as_str()), Bound::Unbounded)).next();
    apps.contains(path) || below.is_some_and(|id| id.starts_with(&group))
}
