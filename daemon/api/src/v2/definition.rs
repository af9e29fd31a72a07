//! Reads app definitions for POST, PUT and PATCH. The members of the document replace those of the existing app (or the
//! defaults), and the result is validated as a whole, so that all errors are reported together.

use super::error::{Error, ValidationErrors};
use super::network::{self, NetworkMembers};
use super::{
    checks, container, every_node, external, fields, own_defaults, persistent, rollout, routes, secrets, sidecars, standby,
    status_check,
};
use crate::field::Read::{Any, Joint};
use crate::field::{self, Field};
use crate::members::Search;
use crate::notifier::read_notify;
use crate::read::{Dialect, JsonField, Reading, set};
use crate::schema::parts::{boolean, duration, list, map, object, text, whole, word, words};
use crate::template::secrets::aliases_schema;
use crate::template::{SharedMembers, backup, is_configurable, one_off, read_seconds, system, volumes};
use crate::validation::NO_PROGRAM;
use drover_core::decide::services::ServiceDefinition;
use drover_core::decide::services::Tolerance;
use drover_core::decide::services::labels::Labels;
use drover_core::model::apps::app::{App, UpgradeStrategy};
use drover_core::model::apps::app_spec;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::secret::SecretRef;
use drover_core::model::ids::{AppId, GroupId};
use drover_core::model::tasks::kernel_limits::TooLarge;
use drover_core::model::tasks::task::Program;
use drover_core::model::tasks::{kernel_limits, sandbox, store_paths};
use drover_core::model::time::Timestamp;
use drover_core::model::volumes::volume::{VolumeOwner, VolumeRequest};
use drover_core::state::ClusterVersion;
use itertools::Itertools;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Most instances of one app.
pub const INSTANCES_MAX: u32 = 100_000;

/// How a document is combined with the existing app.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// The document is the whole definition; missing members get their defaults (`POST`, and `PUT` with `partialUpdate=false`).
    Full,
    /// The document replaces members of the existing app. Without an existing app, as [`Mode::Full`] (`PUT`).
    Partial,
    /// As [`Mode::Full`], but the number of instances is not part of the configuration: without `instances` it stays as it is.
    /// A document with only `id` and `version` restores the configuration of that version. Unknown members are errors
    /// (`drover apply`).
    Apply,
}

/// A requested change of one app.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AppUpdate {
    /// A new definition, without version information. Service ports may be 0.
    Definition(Box<App>),
    /// Restore the configuration of this version.
    Version(AppId, Timestamp),
}

impl AppUpdate {
    /// Id of the app.
    pub fn app(&self) -> &AppId {
        match self {
            Self::Definition(app) => &app.id,
            Self::Version(id, _) => id,
        }
    }
}

/// Reads one app. `url` is the id in the path of the request, if there is one; `current` returns the existing app. `search` gets
/// the members that are ignored.
///
/// # Errors
/// The document is not an object, or the definition has errors; all of them are returned.
pub fn read_app<'a>(
    document: &Value,
    url: Option<&AppId>,
    mode: Mode,
    current: impl Fn(&AppId) -> Option<&'a App>,
    search: &mut Search,
) -> Result<AppUpdate, Error> {
    let mut errors = ValidationErrors::default();
    let mut updates =
        read_all(vec![(String::new(), document)], url, mode, &current, ClusterVersion::NEWEST, search, &mut errors);
    if !document.is_object() {
        return Err(Error::WrongType(errors));
    }
    errors.check()?;
    Ok(updates.pop().expect("a document without errors is an update"))
}

/// Reads a list of apps, each with its `id`.
///
/// # Errors
/// The document is not a list of objects, or the definitions have errors; all of them are returned.
pub fn read_apps<'a>(
    document: &Value,
    mode: Mode,
    current: impl Fn(&AppId) -> Option<&'a App>,
    search: &mut Search,
) -> Result<Vec<AppUpdate>, Error> {
    let mut errors = ValidationErrors::default();
    let Value::Array(items) = document else {
        errors.push("", "must be a list of apps");
        return Err(Error::WrongType(errors));
    };
    let documents = items.iter().enumerate().map(|(index, item)| (Dialect::Marathon.item_path("/", index), item));
    if !items.iter().all(Value::is_object) {
        read_all(
            documents.filter(|(_, item)| !item.is_object()).collect_vec(),
            None,
            mode,
            &current,
            ClusterVersion::NEWEST,
            search,
            &mut errors,
        );
        return Err(Error::WrongType(errors));
    }
    let updates = read_all(documents.collect_vec(), None, mode, &current, ClusterVersion::NEWEST, search, &mut errors);
    errors.check()?;
    Ok(updates)
}

/// Reads the apps of a `drover apply` request; the paths of errors start with `/apps/0`. If there are no errors, the result has
/// an update for each app.
pub fn read_applied<'a>(apps: &[Value], current: impl Fn(&AppId) -> Option<&'a App>) -> (Vec<AppUpdate>, ValidationErrors) {
    read_applied_for(apps, &current, ClusterVersion::NEWEST)
}

/// As [`read_applied`], for a cluster of any version.
pub fn read_applied_for<'a>(
    apps: &[Value],
    current: &dyn Fn(&AppId) -> Option<&'a App>,
    version: ClusterVersion,
) -> (Vec<AppUpdate>, ValidationErrors) {
    let mut errors = ValidationErrors::default();
    let documents = apps.iter().enumerate().map(|(index, app)| (format!("/apps/{index}"), app));
    let updates = read_all(documents.collect_vec(), None, Mode::Apply, current, version, &mut Search::default(), &mut errors);
    (updates, errors)
}

/// Reads documents with their paths, until there are too many errors.
pub(super) fn read_all<'a>(
    documents: Vec<(String, &Value)>,
    url: Option<&AppId>,
    mode: Mode,
    current: &dyn Fn(&AppId) -> Option<&'a App>,
    version: ClusterVersion,
    search: &mut Search,
    errors: &mut ValidationErrors,
) -> Vec<AppUpdate> {
    let mut updates: Vec<AppUpdate> = Vec::new();
    let mut ids: BTreeSet<AppId> = BTreeSet::new();
    let has_several = documents.len() > 1;
    for (path, document) in documents {
        if errors.is_full() {
            break;
        }
        let reading = if mode == Mode::Apply { Reading::own(Dialect::Marathon) } else { Reading::original(Dialect::Marathon) };
        let reading = reading.for_version(version);
        let at = reading.root(document, path);
        if !at.is_object(errors) {
            continue;
        }
        let update = read(&at, url, mode, current, errors);
        for unknown in reading.unknown_in(document, search) {
            if mode == Mode::Apply || unknown.is_rejected {
                errors.push(&format!("{}{}", at.path, unknown.path), unknown.why());
            } else {
                search.ignored.push(unknown);
            }
        }
        let Some(update) = update else { continue };
        if has_several && !ids.insert(update.app().clone()) {
            errors.push(&format!("{}/id", at.path), "must not be in the list twice");
        }
        updates.push(update);
    }
    updates
}

/// Reads one app, which is an object.
pub(crate) fn read<'a>(
    at: &JsonField<'_>,
    url: Option<&AppId>,
    mode: Mode,
    current: &dyn Fn(&AppId) -> Option<&'a App>,
    errors: &mut ValidationErrors,
) -> Option<AppUpdate> {
    let id = read_id(at, url, errors);
    let existing = id.as_ref().and_then(current);
    // Without an id the result cannot be used, but the other members are still validated.
    let any_id = id.clone().unwrap_or_else(|| AppId::parse("/app").expect("/app is a valid id"));
    let placeholder = id.is_none().then(|| App::new(any_id.clone(), Program::Shell("true".into())));
    let kept = existing.or(placeholder.as_ref()).filter(|_| mode == Mode::Partial);
    let new = || App { ports: vec![fields::default_port()], ..App::new(any_id, Program::Argv(Vec::new())) };
    let mut app = kept.map_or_else(new, App::clone);
    set(&mut app.instances, existing.filter(|_| mode == Mode::Apply).map(|existing| existing.instances));
    let members = AppMembers::read(at, id.as_ref(), existing, &mut app, errors);
    at.ignore(&READ_ONLY);
    if let Some(mem) = at.get_own("mem").filter(|mem| mem.as_number() == Some(0.0)) {
        mem.error(errors, "must be greater than 0: a task needs memory");
    }
    let version = match mode {
        Mode::Full => None,
        Mode::Apply if members.defines_app => None,
        Mode::Partial | Mode::Apply => at.get("version").map(|version| read_version(&version, errors)),
    };
    if let Some(version) = version {
        if members.defines_app {
            errors.push(&format!("{}/version", at.path), "The 'version' field may only be combined with the 'id' field.");
        }
        return version.zip(id).map(|(version, id)| AppUpdate::Version(id, version));
    }
    if let Some(pod) = kept.filter(|app| app.pod.is_some()) {
        reject_change_of_pod(at, &pod.id, errors);
    }
    if app.every_node {
        every_node::check_instances(at, members.instances, existing, errors);
    }
    members.complete(app, kept, existing, at, errors).filter(|_| id.is_some()).map(|app| AppUpdate::Definition(Box::new(app)))
}

/// An app keeps the text of its pod, which a partial update would make untrue.
fn reject_change_of_pod(at: &JsonField<'_>, id: &AppId, errors: &mut ValidationErrors) {
    let is_allowed = |name: &str| ["id", "instances"].contains(&name) || READ_ONLY.contains(&name);
    if at.value.as_object().into_iter().flatten().any(|(name, value)| !value.is_null() && !is_allowed(name)) {
        at.error(errors, format!("must only have 'instances', because {id} is a pod: change it with PUT /v2/pods{id}"));
    }
}

/// Reads the id of the document, which is optional if the URL contains it.
fn read_id(at: &JsonField<'_>, url: Option<&AppId>, errors: &mut ValidationErrors) -> Option<AppId> {
    let Some(given) = at.get("id") else {
        if url.is_none() {
            errors.push(&format!("{}/id", at.path), "must not be empty");
        }
        return url.cloned();
    };
    match (AppId::parse(given.text(errors)?), url) {
        (Ok(id), None) => Some(id),
        (Ok(id), Some(url)) => {
            if id != *url {
                given.error(errors, format!("must be the id in the URL, {url}, or be left out"));
            }
            Some(url.clone())
        }
        (Err(error), url) => {
            given.error(errors, error.0);
            url.cloned()
        }
    }
}

fn read_version(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Timestamp> {
    let version = Timestamp::parse(at.text(errors)?);
    if version.is_none() {
        at.error(errors, "must be a version of this app, such as 2024-01-01T10:00:00.000Z");
    }
    version
}

/// The fields that only apps have, besides their [sidecars] and those about notifications. The order matters: `upgradeStrategy`
/// replaces the default that `everyNode` sets.
#[rustfmt::skip]
pub(crate) const FIELDS: &[Field<App>] = &[
    ("id", text, "A path of lower-case segments, such as /shop/web. The segments above the last are the app's groups.", Joint),
    ("container", container::schema, "Options for the container in which the image runs.", Joint),
    ("secrets", aliases_schema, "Marathon's list of short names for secrets. You do not need it if env names a secret by its path.", Joint),
    ("instances", whole, "How many instances drover keeps running. Default: the current number, or 1.", Joint),
    ("portDefinitions", || list(object(fields::port_members("port"))), "Ports on the node, available as $PORT0 and $PORT_NAME. Default: one; on the cluster network only if it is used.", Joint),
    ("ports", || list(whole()), "An older form of portDefinitions, which lists only the numbers of the service ports.", Joint),
    ("networks", || list(network::network_schema()), "Marathon's form of the field network.", Joint),
    ("ipAddress", network::ip_address_schema, "Marathon's older way to put the app on the cluster network, like networks with the mode container.", Joint),
    ("residency", persistent::residency_schema, "A field of Marathon that drover accepts in an app with volumes. It has no effect.", Joint),
    ("everyNode", boolean, "If true, the app has one instance on each node that fits its constraints. This replaces the field instances.",
        Any(every_node::read)),
    ("labels", || map(word()), "Labels. Those that begin with HAPROXY_ configure how edges serve the app.",
        Any(|at, app, errors| set(&mut app.labels, at.texts(errors)))),
    ("routes", || list(routes::schema()), "The host names and paths under which the cluster's proxies serve the app. A change of them restarts no instance.",
        Any(|at, app, errors| set(&mut app.routes, routes::read(at, errors)))),
    ("requirePorts", boolean, "If true, each instance gets exactly the port numbers of portDefinitions on its node, in place of free ports that drover chooses.",
        Any(|at, app, errors| set(&mut app.require_ports, at.boolean(errors)))),
    ("aliases", || list(word()), "Up to 16 further DNS names of the app within its group. The app must be on the cluster network.",
        Any(|at, app, errors| set(&mut app.aliases, network::aliases(at, &app.id.group(), errors)))),
    ("stableAddress", boolean, "If true, the app's DNS name resolves to one lasting address on the cluster network, even if the app has several instances.",
        Any(|at, app, errors| set(&mut app.has_stable_address, at.boolean(errors).map(|is_set| is_set && is_supported(at, Feature::AppAddresses, errors))))),
    ("portVariables", boolean, "Whether its tasks get HOST, PORT and the other variables of their ports. Default: true.",
        Any(|at, app, errors| app.omits_port_variables = at.boolean(errors) == Some(false) && is_supported(at, Feature::OmittedVariables, errors))),
    ("restart", || json!({ "type": "string", "pattern": "^(never|(always|on-failure)(:[1-9][0-9]*)?)$" }), "Whether an instance that exits is started again: always, on-failure (not after an exit with 0) or never. A number, as in on-failure:3, limits the restarts. Default: always.",
        Any(|at, app, errors| (app.backoff.is_success_final, app.backoff.restarts_max) = read_restart(at, errors))),
    ("backoffSeconds", duration, "The delay before an instance is started again after the app's first failure. Default: 1 s.",
        Any(|at, app, errors| set(&mut app.backoff.initial, read_seconds(at, errors)))),
    ("backoffFactor", || json!({ "type": "number", "minimum": 1 }), "The factor by which the delay before the next start grows with each further failure of the app. Default: 1.15.",
        Any(|at, app, errors| set(&mut app.backoff.factor_milli, at.scaled(errors, 1000.0, 1.0..=1000.0)))),
    ("maxLaunchDelaySeconds", duration, "The longest delay before an instance is started again after repeated failures. Default: 5 min.",
        Any(|at, app, errors| set(&mut app.backoff.max, read_seconds(at, errors)))),
    ("settlingSeconds", duration, "How long an instance must have been running to count as up.",
        Any(|at, app, errors| app.settling = read_seconds(at, errors).or(app.settling))),
    ("healthChecks", || list(checks::health_schema()), "Repeated tests of each instance. An instance gets traffic while it passes all of them, and is replaced if it fails one too often.",
        Any(|at, app, errors| set(&mut app.checks.health, checks::health_checks(at, errors)))),
    ("readinessChecks", || list(checks::readiness_schema()), "HTTP requests that must succeed once before a new instance counts as up.",
        Any(|at, app, errors| set(&mut app.checks.readiness, checks::readiness_checks(at, errors).map(|check| check.map(Box::new))))),
    ("check", status_check::schema, "A probe that has no effect on an instance. Marathon's API shows its result as checkResult of each task.",
        Any(|at, app, errors| app.options.status_check = status_check::read(at, errors))),
    ("tty", boolean, "Whether the input and the output of an app with an image are a terminal.",
        Any(|at, app, errors| set(&mut app.options.has_terminal, at.boolean(errors)))),
    ("highPriority", boolean, "Whether the app's instances are placed before those of the other apps of its role. It stops no running task.",
        Any(|at, app, errors| app.high_priority = at.boolean(errors) == Some(true) && is_supported(at, Feature::AppPriorities, errors))),
    ("killSelection", || words("YOUNGEST_FIRST OLDEST_FIRST"), "Which instances of the fullest nodes are stopped first when the app is scaled down. Default: YOUNGEST_FIRST.",
        Any(|at, app, errors| set(&mut app.kill_selection, fields::kill_selection(at, errors)))),
    ("beforeDeploy", one_off::schema, "A command that runs once for each new version, before any instance is replaced.",
        Any(|at, app, errors| app.before_deploy = one_off::read(at, errors).map(Box::new))),
    ("backup", backup::schema, backup::DESCRIPTION,
        Any(|at, app, errors| app.backup = backup::read(at, errors).into())),
    ("standby", standby::schema, "Keeps a copy of the volumes of each instance on another node, from which the instance can start if its node is lost. Both nodes need reflinks.",
        Any(|at, app, errors| app.standby = standby::read(at, errors).filter(|_| is_supported(at, Feature::Standbys, errors)))),
    ("rollout", rollout::schema, "How a new version is tried out with canaries, and when its rollout counts as failed.",
        Any(|at, app, errors| set(&mut app.rollout, rollout::read(at, errors)))),
    ("upgradeStrategy", fields::upgrade_schema, "How many instances run during a change of version.",
        Any(|at, app, errors| set(&mut app.upgrade, fields::upgrade(at, errors)))),
    ("unreachableStrategy", fields::unreachable_schema, "What happens to instances on an unreachable node.",
        Any(|at, app, errors| set(&mut app.unreachable, fields::unreachable(at, errors)))),
    ("acceptedResourceRoles", || list(text()), "Which resources the app may use: those reserved for its role, unreserved ones (*), or both.",
        Any(|at, app, errors| set(&mut app.accepted_roles, fields::accepted_roles(at, errors)))),
    ("role", text, "The role whose reserved resources the app may use. Default: *.",
        Any(|at, app, errors| if !at.is_empty_text() { set(&mut app.role, fields::role(at, errors)) })),
    ("dependencies", || list(word()), "Apps or groups that must be up before this app is deployed, if one deployment changes them together.",
        Any(|at, app, errors| set(&mut app.dependencies, read_dependencies(at, &app.id.group(), errors)))),
];

/// Whether an exit with 0 is final, and the most restarts of an instance.
fn read_restart(at: &JsonField<'_>, errors: &mut ValidationErrors) -> (bool, Option<u32>) {
    let text = at.value.as_str().unwrap_or_default();
    let (when, count) = text.split_once(':').map_or((text, None), |(when, count)| (when, Some(count.parse::<u32>().ok())));
    let (is_success_final, restarts_max) = match (when, count) {
        ("never", None) => (true, Some(0)),
        ("always" | "on-failure", None | Some(Some(1..))) => (when == "on-failure", count.flatten()),
        _ => {
            at.tolerate(
                errors,
                "must be 'always', 'on-failure' or 'never'; the first two take a number from 1, as in 'on-failure:3'",
            );
            return (false, None);
        }
    };
    let is_supported = match restarts_max {
        Some(_) => is_supported(at, Feature::RestartLimits, errors),
        None => !is_success_final || is_supported(at, Feature::FinalExits, errors),
    };
    if is_supported { (is_success_final, restarts_max) } else { (false, None) }
}

/// The error has the path of the member, so that the client can send a Compose project again without it.
fn is_supported(at: &JsonField<'_>, feature: Feature, errors: &mut ValidationErrors) -> bool {
    if !at.cluster_has(feature) {
        at.error(errors, format!("needs cluster version {}: raise the version, or leave it out", feature.version()));
    }
    at.cluster_has(feature)
}

/// The members of a document that can only be combined with an app when all are read.
struct AppMembers {
    defines_app: bool,
    has_program: bool,
    secret_volumes: Vec<(String, SecretRef)>,
    shared: SharedMembers,
    instances: Option<u32>,
    network: NetworkMembers,
    persistent: Option<Vec<VolumeRequest>>,
    has_residency: bool,
}

/// Accepted from old clients. They have had no effect since Marathon 0.7.
pub(crate) const OBSOLETE: [&str; 3] = ["storeUrls", "taskRateLimit", "versionsRetained"];

/// Members that the API adds to a definition. Clients may send them back; they are ignored.
pub(crate) const READ_ONLY: [&str; 14] = [
    "deployments",
    "lastTaskFailure",
    "readinessCheckResults",
    "taskStats",
    "tasks",
    "tasksFinished",
    "tasksHealthy",
    "tasksRunning",
    "tasksStaged",
    "tasksStats",
    "tasksUnhealthy",
    "tasksUp",
    "version",
    "versionInfo",
];

impl AppMembers {
    /// Reads the other members into `app`, which has the defaults or is a copy of the `existing` one.
    fn read(
        at: &JsonField<'_>,
        id: Option<&AppId>,
        existing: Option<&App>,
        app: &mut App,
        errors: &mut ValidationErrors,
    ) -> Self {
        fields::reject_unsupported(at, errors);
        OBSOLETE.into_iter().for_each(|member| drop(at.get(member)));
        let has_program = at.get("cmd").or(at.get("args")).is_some();
        // Before the members that name secrets.
        let secret_volumes = secrets::read(at, app, errors);
        let shared = SharedMembers::read(at, &mut app.resources, &mut app.options, container::read, errors);
        field::read(sidecars::FIELDS, at, &mut app.options, errors);
        let instances = at.get("instances").filter(|value| is_configurable(value, INSTANCES_MAX.into(), "instances", errors));
        let instances = instances.and_then(|value| value.whole(errors, 0..=INSTANCES_MAX));
        let network = NetworkMembers::read(at, id, existing, errors);
        let (persistent, has_residency) = (persistent::read(at, errors), persistent::read_residency(at, errors));
        field::read(FIELDS, at, app, errors);
        // Marathon's API keeps what the app has.
        set(&mut app.notify, if at.is_own() { Some(read_notify(at, errors)) } else { existing.map(|app| app.notify.clone()) });
        // Last, because it depends on the members that were asked for.
        let defines_app = at.has_any("id");
        Self { defines_app, has_program, secret_volumes, shared, instances, network, persistent, has_residency }
    }

    /// Adds the members to `app`, and validates the result. `current` is the app whose members stay if they are left out, and `before`
    /// the one that it replaces.
    fn complete(
        self,
        mut app: App,
        current: Option<&App>,
        before: Option<&App>,
        at: &JsonField<'_>,
        errors: &mut ValidationErrors,
    ) -> Option<App> {
        let path = at.path.as_str();
        let SharedMembers { program, arguments: _, user, container, env, constraints, kill_grace, mut volumes, properties } =
            self.shared;
        let was_system = app.template().system().is_some();
        if let Some(mut new) = container {
            if let Some(kept) = app.container.as_deref().filter(|_| was_system) {
                new = container::keep_system(new, kept, at, self.has_program);
            }
            app.options.host_volumes = if new.is_none() { container::paths_of_node(at) } else { Vec::new() };
            app.container = new.map(Box::new);
        }
        let none = Program::Argv(Vec::new());
        if app.container.is_none() && program.as_ref() == Some(&none) {
            errors.push(&format!("{path}/args"), "must not be empty");
        }
        set(&mut app.program, program);
        // An image has a program of its own. Without any, the result cannot be used, but the other members are still validated.
        let is_app = app.container.is_some() || app.program != none;
        if !is_app && !self.has_program {
            errors.push(path, NO_PROGRAM);
        }
        app.user = user.or(app.user);
        app.kill_grace = kill_grace.or(app.kill_grace);
        if app.template().system().is_some() && !was_system {
            let default = system::set_defaults(at, &mut app.resources, &mut app.kill_grace);
            // A partial update keeps the volumes that the app has.
            let has_others = !app.options.volumes.is_empty() || self.persistent.as_ref().is_some_and(|all| !all.is_empty());
            volumes = volumes.or((!has_others).then_some(default));
        }
        set(&mut app.instances, self.instances);
        set(&mut app.env, env);
        set(&mut app.constraints, constraints);
        set(&mut app.properties, properties);
        if at.is_own() && at.cluster_has(Feature::OwnDefaults) {
            own_defaults::set(&mut app, before, at);
        }
        if at.get("acceptedResourceRoles").and_then(|roles| roles.list(&mut ValidationErrors::default())).is_some() {
            fields::drop_foreign_roles(&mut app.accepted_roles, &app.role, at, errors);
        }
        app.options.is_user_optional = container::is_user_optional(&app, before, at, errors);
        if app.options.has_terminal && app.container.is_none() {
            errors.push(
                &format!("{path}/tty"),
                "needs an image: leave it out, and use `drover exec` for a shell beside the task",
            );
        }
        crate::template::resources::check(&app.options.limits, &app.resources, &app.properties, path, errors);
        crate::template::options::check(&app.options, &app.resources, path, errors);
        persistent::set_volumes(&mut app, volumes, self.persistent);
        secrets::add_volumes(&mut app, self.secret_volumes);
        if app.container.is_some() && !at.is_own() {
            crate::template::downloads::drop_registry_credentials(&mut app.options.downloads, at, errors);
        }
        crate::template::downloads::check(&app.options, app.container.is_some(), path, errors);
        crate::template::files::check(&app.options, app.container.as_deref(), &app.properties, path, errors);
        let dropped = app.container.as_mut().map(|container| crate::docker::tolerate(&mut container.options, at, errors));
        self.network.apply(&mut app, current, at, errors);
        if let Some((container, dropped)) = app.container.as_mut().zip(dropped) {
            crate::docker::remove(&mut container.options, &dropped);
        }
        persistent::remove_entries(&mut app);
        secrets::remove_entries(&mut app);
        every_node::check(&app, path, errors);
        rollout::check(&app, path, errors);
        check_volumes(&app, self.has_residency, path, errors);
        backup::check(&app.backup, &app.options, path, errors);
        standby::check(&app, path, errors);
        checks::resolve_ports(&mut app, path, errors);
        routes::check(&app, path, errors);
        sidecars::check(&app, path, errors);
        system::check_app(&app, path, errors);
        crate::template::egress::check(app.template(), path, errors);
        check_combinations(&app, path, errors);
        check_labels(&app, before, at, errors);
        is_app.then_some(app)
    }
}

fn check_volumes(app: &App, has_residency: bool, path: &str, errors: &mut ValidationErrors) {
    let requests = &app.options.volumes;
    if !requests.is_empty() {
        let user = VolumeOwner::App(app.id.clone());
        volumes::check(&user, requests, app.container.as_deref(), path, errors);
    }
    if !app.options.host_volumes.is_empty() {
        container::check_without_image(&app_spec::largest_spec(app), path, errors);
    }
    external::check_instances(app, path, errors);
    if has_residency && !app.has_own_volumes() {
        errors.push(&format!("{path}/residency"), "must be left out, or the app needs a persistent volume");
    }
    let needs_it_alone = requests.iter().any(|request| !request.is_own() && !request.is_read_only && !request.is_shared);
    if app.instances > 1 && !app.every_node && needs_it_alone {
        let why = "must be at most 1, because each instance would write the volume that `of` names; or mount that with readOnly or shared";
        errors.push(&format!("{path}/instances"), why);
    }
}

/// Validates members that depend on each other.
fn check_combinations(app: &App, path: &str, errors: &mut ValidationErrors) {
    for why in app.accepted_roles.iter().filter_map(|role| fields::foreign_role(role, &app.role)) {
        errors.push(&format!("{path}/acceptedResourceRoles"), why);
    }
    if app.labels.get("MARATHON_SINGLE_INSTANCE_APP").is_some_and(|value| value == "true") {
        if app.instances > 1 {
            errors.push(&format!("{path}/instances"), "must be at most 1 with the label MARATHON_SINGLE_INSTANCE_APP");
        }
        if app.upgrade != (UpgradeStrategy { min_health_milli: 0, max_over_milli: 0 }) {
            let why =
                "must be {\"minimumHealthCapacity\":0,\"maximumOverCapacity\":0} with the label MARATHON_SINGLE_INSTANCE_APP";
            errors.push(&format!("{path}/upgradeStrategy"), why);
        }
    }
    if app.container.is_none() && app.before_deploy.as_deref().is_some_and(one_off::is_that_of_image) {
        errors.push(&format!("{path}/beforeDeploy"), "must have 'cmd' or 'args'");
    }
    let check_sandbox = if app.container.is_some() { sandbox::check_with_image } else { sandbox::check_with_user };
    for error in check_sandbox(&app.properties, app.user.as_deref()) {
        let parent = if app.properties.contains_key(&error.property) { "/unit" } else { "" };
        errors.push(&format!("{path}{parent}/{}", error.property), error.why);
    }
    if let Some(why) = store_paths::check(&store_paths::of_app(app)) {
        errors.push(path, why);
    }
    for too_large in kernel_limits::check(&app_spec::largest_spec(app)) {
        let bytes =
            |strings: &BTreeMap<String, String>| strings.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>();
        let environment = if bytes(&app.labels) > bytes(&app.env) { "labels" } else { "env" };
        let arguments = if matches!(app.program, Program::Shell(_)) { "cmd" } else { "args" };
        match too_large {
            // Already reported by `SharedMembers::read`.
            TooLarge::Argument => {}
            TooLarge::Variable(name) if app.env.contains_key(&name) => {}
            TooLarge::Variable(name) => {
                let why = format!("make {name} longer than 128 KiB, the limit of the kernel: use fewer or shorter labels");
                errors.push(&format!("{path}/labels"), why);
            }
            TooLarge::Environment(why) => errors.push(&format!("{path}/{environment}"), format!("must be smaller: {why}")),
            TooLarge::Arguments(why) => errors.push(&format!("{path}/{arguments}"), format!("must be smaller: {why}")),
        }
    }
}

/// Validates the labels for edges. Labels that were accepted before this validation existed do not prevent other changes of the
/// app. Labels that only marathon-lb supports are accepted, because it may run in addition to edges.
fn check_labels(app: &App, before: Option<&App>, at: &JsonField<'_>, errors: &mut ValidationErrors) {
    if app.labels.is_empty() {
        return;
    }
    let read = |app: &App| Labels::read(&ServiceDefinition::of(app)).errors;
    let found = read(app);
    if found.is_empty() || before.is_some_and(|before| before.labels == app.labels && read(before) == found) {
        return;
    }
    for error in found {
        match error.tolerance {
            Tolerance::Accepted => {}
            Tolerance::Idle => at.tolerate_below(&error.path, errors, error.message()),
            Tolerance::None => errors.push(&format!("{}{}", at.path, error.path), error.message()),
        }
    }
}

/// Reads the ids of apps or groups, relative to the group of the app.
fn read_dependencies(at: &JsonField<'_>, group: &GroupId, errors: &mut ValidationErrors) -> Option<BTreeSet<String>> {
    let mut dependencies = BTreeSet::new();
    for item in at.list(errors)? {
        let Some(text) = item.text(errors) else { continue };
        match GroupId::resolve(text, group) {
            Ok(path) => {
                dependencies.insert(path.to_string());
            }
            Err(error) => item.error(errors, error.0),
        }
    }
    Some(dependencies)
}
