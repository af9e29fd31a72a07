//! Reads app definitions for POST, PUT and PATCH. The members of the document replace those of the existing app (or the
//! defaults), and the result is validated as a whole, so that all errors are reported together.

use super::error::{Error, ValidationErrors};
use super::network::NetworkMembers;
use super::secrets::{self, SecretMembers};
use super::sidecars::{self, SidecarMembers};
use super::{checks, container, every_node, external, fields, own_defaults, persistent, rollout, routes, status_check};
use crate::members::Search;
use crate::notifier::read_notify;
use crate::read::{Dialect, JsonField, Reading};
use crate::template::{SharedMembers, is_configurable, read_seconds, volumes};
use crate::validation::NO_PROGRAM;
use drover_core::decide::services::ServiceDefinition;
use drover_core::decide::services::labels::{self, Labels};
use drover_core::model::app::{App, Backoff, KillSelection, UnreachableStrategy, UpgradeStrategy};
use drover_core::model::feature::Feature;
use drover_core::model::health::{HealthCheck, ReadinessCheck};
use drover_core::model::ids::{AppId, GroupId, Role};
use drover_core::model::kernel_limits::TooLarge;
use drover_core::model::notifier::Notify;
use drover_core::model::one_off::OneOffCommand;
use drover_core::model::rollout::RolloutPolicy;
use drover_core::model::route::Route;
use drover_core::model::task::Program;
use drover_core::model::time::{Millis, Timestamp};
use drover_core::model::volume::{VolumeOwner, VolumeRequest};
use drover_core::model::{app_spec, kernel_limits, sandbox, store_paths};
use drover_core::state::ClusterVersion;
use itertools::Itertools;
use serde_json::Value;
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
    let kept = existing.filter(|_| mode == Mode::Partial);
    let members = AppMembers::read(at, id.as_ref(), existing, kept, errors);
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
    if members.every_node.unwrap_or(kept.is_some_and(|app| app.every_node)) {
        every_node::check_instances(at, members.instances, existing, errors);
    }
    // Without an id the result cannot be used, but the other members are still validated.
    let placeholder = || App::new(AppId::parse("/app").expect("/app is a valid id"), Program::Shell("true".into()));
    let Some(id) = id else {
        let placeholder = placeholder();
        let current = (mode == Mode::Partial).then_some(&placeholder);
        members.complete(placeholder.id.clone(), current, None, at, errors);
        return None;
    };
    let app = match mode {
        Mode::Full => members.complete(id, None, existing, at, errors),
        Mode::Partial => members.complete(id, existing, existing, at, errors),
        Mode::Apply => {
            let instances = members.instances.or(existing.map(|app| app.instances));
            AppMembers { instances, ..members }.complete(id, None, existing, at, errors)
        }
    };
    app.map(|app| AppUpdate::Definition(Box::new(app)))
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

/// The members of a document, before they are combined with an app.
struct AppMembers {
    defines_app: bool,
    has_program: bool,
    secrets: SecretMembers,
    shared: SharedMembers,
    sidecars: SidecarMembers,
    instances: Option<u32>,
    every_node: Option<bool>,
    labels: Option<BTreeMap<String, String>>,
    network: NetworkMembers,
    routes: Option<Vec<Route>>,
    persistent: Option<Vec<VolumeRequest>>,
    has_residency: bool,
    require_ports: Option<bool>,
    backoff_initial: Option<Millis>,
    backoff_factor_milli: Option<u64>,
    backoff_max: Option<Millis>,
    settling: Option<Millis>,
    health: Option<Vec<HealthCheck>>,
    readiness: Option<Option<ReadinessCheck>>,
    /// An empty object removes it.
    status_check: Option<Option<Box<HealthCheck>>>,
    has_terminal: Option<bool>,
    kill_selection: Option<KillSelection>,
    upgrade: Option<UpgradeStrategy>,
    rollout: Option<RolloutPolicy>,
    /// An empty object removes it.
    before_deploy: Option<Option<Box<OneOffCommand>>>,
    unreachable: Option<UnreachableStrategy>,
    accepted_roles: Option<BTreeSet<Role>>,
    role: Option<Role>,
    dependencies: Option<BTreeSet<String>>,
    /// `None` in Marathon's API, which keeps what the app has.
    notify: Option<Notify>,
}

/// Accepted from old clients. They have had no effect since Marathon 0.7.
pub(crate) const OBSOLETE: [&str; 3] = ["storeUrls", "taskRateLimit", "versionsRetained"];

/// Members that the API adds to a definition. Clients may send them back; they are ignored.
pub(crate) const READ_ONLY: [&str; 13] = [
    "deployments",
    "lastTaskFailure",
    "readinessCheckResults",
    "taskStats",
    "tasks",
    "tasksHealthy",
    "tasksRunning",
    "tasksStaged",
    "tasksStats",
    "tasksUnhealthy",
    "tasksUp",
    "version",
    "versionInfo",
];

/// Memory of an app that is defined with 0 MiB, which means "no limit" in Mesos.
const MEM_BYTES_WITHOUT_LIMIT: u64 = 32 << 20;

impl AppMembers {
    /// `kept`: the `existing` app, if its members stay that are left out.
    fn read(
        at: &JsonField<'_>,
        id: Option<&AppId>,
        existing: Option<&App>,
        kept: Option<&App>,
        errors: &mut ValidationErrors,
    ) -> Self {
        fields::reject_unsupported(at, errors);
        OBSOLETE.into_iter().for_each(|member| drop(at.get(member)));
        let seconds = |key: &'static str, errors: &mut ValidationErrors| read_seconds(&at.get(key)?, errors);
        Self {
            has_program: at.get("cmd").or(at.get("args")).is_some(),
            // Before the members that name secrets.
            secrets: SecretMembers::read(at, id, kept, errors),
            shared: SharedMembers::read(at, container::read, errors),
            sidecars: SidecarMembers::read(at, errors),
            instances: at
                .get("instances")
                .filter(|value| is_configurable(value, INSTANCES_MAX.into(), "instances", errors))
                .and_then(|value| value.whole(errors, 0..=INSTANCES_MAX)),
            every_node: at.get("everyNode").and_then(|value| value.boolean(errors)),
            labels: at.get("labels").and_then(|labels| labels.texts(errors)),
            network: NetworkMembers::read(at, id, existing, errors),
            routes: at.get("routes").and_then(|list| routes::read(&list, errors)),
            persistent: persistent::read(at, errors),
            has_residency: persistent::read_residency(at, errors),
            require_ports: at.get("requirePorts").and_then(|value| value.boolean(errors)),
            backoff_initial: seconds("backoffSeconds", errors),
            backoff_factor_milli: at.get("backoffFactor").and_then(|value| value.scaled(errors, 1000.0, 1.0..=1000.0)),
            backoff_max: seconds("maxLaunchDelaySeconds", errors),
            settling: seconds("settlingSeconds", errors),
            health: at.get("healthChecks").and_then(|value| checks::health_checks(&value, errors)),
            readiness: at.get("readinessChecks").and_then(|value| checks::readiness_checks(&value, errors)),
            status_check: at.get("check").map(|value| status_check::read(&value, errors)),
            has_terminal: at.get("tty").and_then(|value| value.boolean(errors)),
            kill_selection: at.get("killSelection").and_then(|value| fields::kill_selection(&value, errors)),
            before_deploy: at.get("beforeDeploy").map(|value| crate::template::one_off::read(&value, errors).map(Box::new)),
            rollout: at.get("rollout").and_then(|value| rollout::read(&value, errors)),
            upgrade: at.get("upgradeStrategy").and_then(|value| fields::upgrade(&value, errors)),
            unreachable: at.get("unreachableStrategy").and_then(|value| fields::unreachable(&value, errors)),
            accepted_roles: at.get("acceptedResourceRoles").and_then(|value| fields::accepted_roles(&value, errors)),
            role: at.get("role").filter(|role| !role.is_empty_text()).and_then(|value| fields::role(&value, errors)),
            dependencies: at.get("dependencies").and_then(|value| read_dependencies(&value, id, errors)),
            notify: at.is_own().then(|| read_notify(at, errors)),
            // Last, because it depends on the members that were asked for.
            defines_app: at.has_any("id"),
        }
    }

    /// Combines the members with `current`, or with the defaults, and validates the result. `before` is the app that it
    /// replaces.
    fn complete(
        mut self,
        id: AppId,
        current: Option<&App>,
        before: Option<&App>,
        at: &JsonField<'_>,
        errors: &mut ValidationErrors,
    ) -> Option<App> {
        let path = at.path.as_str();
        let SharedMembers {
            program,
            arguments: _,
            user,
            container,
            cpus_milli,
            mem_bytes,
            disk_bytes,
            is_disk_enforced,
            resources,
            env,
            secret_env,
            pull_secret,
            files,
            downloads,
            constraints,
            kill_grace,
            volumes,
            properties,
            options,
        } = self.shared;
        let host_volumes = container.as_ref().map(|new| if new.is_none() { container::paths_of_node(at) } else { Vec::new() });
        let container = container.map_or_else(|| current.and_then(|app| app.container.clone()), |new| new.map(Box::new));
        let none = Program::Argv(Vec::new());
        if container.is_none() && program.as_ref() == Some(&none) {
            errors.push(&format!("{path}/args"), "must not be empty");
        }
        let program = program.or_else(|| current.map(|app| app.program.clone()));
        // An image has a program of its own.
        let program = if container.is_some() { program.or(Some(none)) } else { program.filter(|program| *program != none) };
        if program.is_none() && !self.has_program {
            errors.push(path, NO_PROGRAM);
        }
        // Without a program the result cannot be used, but the other members are still validated.
        let is_app = program.is_some();
        let program = program.unwrap_or_else(|| Program::Argv(Vec::new()));
        let mut app = match current {
            Some(current) => App { program, container, ..current.clone() },
            None => App { ports: vec![fields::default_port()], container, ..App::new(id, program) },
        };
        fn set<T>(field: &mut T, new: Option<T>) {
            if let Some(new) = new {
                *field = new;
            }
        }
        if user.is_some() {
            app.user = user;
        }
        if kill_grace.is_some() {
            app.kill_grace = kill_grace;
        }
        if self.settling.is_some() {
            app.settling = self.settling;
        }
        set(&mut app.checks.health, self.health);
        set(&mut app.checks.readiness, self.readiness.map(|check| check.map(Box::new)));
        let Backoff { initial, factor_milli, max } = &mut app.backoff;
        set(initial, self.backoff_initial);
        set(factor_milli, self.backoff_factor_milli);
        set(max, self.backoff_max);
        set(&mut app.instances, self.instances);
        set(&mut app.every_node, self.every_node);
        if app.every_node && !current.is_some_and(|current| current.every_node) {
            app.upgrade = every_node::UPGRADE_DEFAULT;
        }
        set(&mut app.resources.cpus_milli, cpus_milli);
        if at.is_own() && at.cluster_has(Feature::OwnDefaults) {
            own_defaults::set(&mut app, before, at);
        }
        set(&mut app.resources.mem_bytes, mem_bytes.map(|bytes| if bytes == 0 { MEM_BYTES_WITHOUT_LIMIT } else { bytes }));
        set(&mut app.resources.disk_bytes, disk_bytes);
        set(&mut app.env, env);
        set(&mut app.labels, self.labels);
        set(&mut app.routes, self.routes);
        set(&mut app.require_ports, self.require_ports);
        set(&mut app.constraints, constraints);
        set(&mut app.kill_selection, self.kill_selection);
        set(&mut app.upgrade, self.upgrade);
        set(&mut app.rollout, self.rollout);
        set(&mut app.before_deploy, self.before_deploy.clone());
        set(&mut app.unreachable, self.unreachable);
        set(&mut app.role, self.role);
        if let Some(mut roles) = self.accepted_roles {
            fields::drop_foreign_roles(&mut roles, &app.role, at, errors);
            app.accepted_roles = roles;
        }
        set(&mut app.dependencies, self.dependencies);
        set(&mut app.notify, self.notify.or_else(|| before.map(|before| before.notify.clone())));
        set(&mut app.properties, properties);
        set(&mut app.options, options);
        app.options.is_user_optional = container::is_user_optional(&app, before, at, errors);
        set(&mut app.options.host_volumes, host_volumes);
        set(&mut app.options.is_disk_enforced, is_disk_enforced);
        set(&mut app.options.status_check, self.status_check);
        set(&mut app.options.has_terminal, self.has_terminal);
        if app.options.has_terminal && app.container.is_none() {
            errors.push(
                &format!("{path}/tty"),
                "needs an image: leave it out, and use `drover exec` for a shell beside the task",
            );
        }
        resources.set(&mut app.resources, &mut app.options);
        crate::template::resources::check(&app.options.limits, &app.resources, &app.properties, path, errors);
        crate::template::check_disk(&app.options, app.resources.disk_bytes, path, errors);
        persistent::set_volumes(&mut app, volumes, self.persistent);
        self.secrets.set_aliases(&mut app);
        self.secrets.set_files(&mut app, files);
        self.sidecars.set(&mut app);
        set(&mut app.options.downloads, downloads);
        if app.container.is_some() && !at.is_own() {
            crate::template::downloads::drop_registry_credentials(&mut app.options.downloads, at, errors);
        }
        crate::template::downloads::check(&app.options, app.container.is_some(), path, errors);
        set(&mut app.options.secret_env, secret_env);
        set(&mut app.options.pull_secret, pull_secret);
        crate::template::files::check(&app.options, app.container.as_deref(), &app.properties, path, errors);
        container::drop_name(&mut app, at, errors, |app, errors| self.network.apply(app, current, at, errors));
        persistent::remove_entries(&mut app);
        secrets::remove_entries(&mut app);
        every_node::check(&app, path, errors);
        rollout::check(&app, path, errors);
        check_volumes(&app, self.has_residency, path, errors);
        checks::resolve_ports(&mut app, path, errors);
        routes::check(&app, path, errors);
        sidecars::check(&app, path, errors);
        check_combinations(&app, path, errors);
        check_labels(&app, before, at, errors);
        is_app.then_some(app)
    }
}

fn check_volumes(app: &App, has_residency: bool, path: &str, errors: &mut ValidationErrors) {
    let requests = &app.options.volumes;
    if !requests.is_empty() {
        let user = VolumeOwner::App(app.id.clone());
        let item_path = |index| Dialect::Marathon.item_path(&format!("{path}/volumes"), index);
        volumes::check(&user, requests, app.container.as_deref(), (&item_path, &format!("{path}/container/volumes")), errors);
    }
    if !app.options.host_volumes.is_empty() {
        container::check_without_image(&app_spec::largest_spec(app), path, errors);
    }
    external::check_instances(app, path, errors);
    if has_residency && !app.has_own_volumes() {
        errors.push(&format!("{path}/residency"), "must be left out, or the app needs a persistent volume");
    }
    if app.instances > 1 && !app.every_node && requests.iter().any(|request| !request.is_own() && !request.is_read_only) {
        let why =
            "must be at most 1, because each instance would write the volume that `of` names; or mount that with readOnly";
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
    let check_sandbox = if app.container.is_some() { sandbox::check_with_image } else { sandbox::check_with_user };
    for error in check_sandbox(&app.properties, app.user.as_deref()) {
        let parent = if app.properties.contains_key(&error.property) { "/unit" } else { "" };
        errors.push(&format!("{path}{parent}/{}", error.property), error.why);
    }
    if let Some(why) = store_paths::check(&store_paths::of_app(app)) {
        errors.push(path, why);
    }
    if is_small(app) {
        return;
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

fn is_small(app: &App) -> bool {
    let labels = app.labels.keys().chain(app.labels.values()).map(String::as_str);
    let ports = app.ports.iter().map(|port| port.name.as_deref().unwrap_or_default());
    let image = app.container.iter().map(|container| container.source.reference.as_str());
    crate::template::is_small(&app.program, &app.env, &mut labels.chain(ports).chain(image).chain([app.id.as_str()]))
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
    for error in found.iter().filter(|error| !labels::is_accepted(error)) {
        match labels::is_idle(error) {
            true => at.tolerate_below(&error.path, errors, error.message()),
            false => errors.push(&format!("{}{}", at.path, error.path), error.message()),
        }
    }
}

/// Reads the ids of apps or groups, relative to the group of the app.
fn read_dependencies(at: &JsonField<'_>, id: Option<&AppId>, errors: &mut ValidationErrors) -> Option<BTreeSet<String>> {
    let base = id.map_or_else(GroupId::root, AppId::group);
    let mut dependencies = BTreeSet::new();
    for item in at.list(errors)? {
        let Some(text) = item.text(errors) else { continue };
        match GroupId::resolve(text, &base) {
            Ok(path) => {
                dependencies.insert(path.to_string());
            }
            Err(error) => item.error(errors, error.0),
        }
    }
    Some(dependencies)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn small_apps_exceed_no_limit_of_the_kernel() {
        let texts = |count: usize| (0..count).map(|number| (format!("a.{number:03}"), json!(""))).collect::<Value>();
        let ports: Vec<Value> = (0..190).map(|number| json!({ "name": format!("a-{number:03}") })).collect();
        for (member, value) in [
            ("env", texts(107)),
            ("labels", texts(107)),
            ("portDefinitions", json!(ports)),
            ("ports", json!(vec![0; 250])),
            ("cmd", json!("$".repeat(4000))),
        ] {
            let mut document = json!({ "id": "/a", "cmd": "true" });
            document[member] = value;
            let unit = [("LimitSTACK".to_owned(), "1K".to_owned())].into();
            let update = read_app(&document, None, Mode::Full, |_| None, &mut Search::default()).unwrap();
            let AppUpdate::Definition(app) = update else { panic!("{update:?}") };
            let mut app = App { properties: unit, ..*app };
            assert!(is_small(&app), "{member}");
            assert_eq!(kernel_limits::check(&app_spec::largest_spec(&app)), [], "{member}");
            app.env.insert("MORE".to_owned(), "x".repeat(200));
            assert!(!is_small(&app), "{member}");
        }
    }
}
