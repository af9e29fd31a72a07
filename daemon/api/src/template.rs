//! Reads what apps and jobs have in common: what a task runs, and where. A field that both have is read here, and only here.
//!
//! drover's own API has one name for each such field, which is Marathon's. A job may also use Chronos' name, and must in Chronos'
//! API.

pub(crate) mod backup;
mod constraints;
pub(crate) mod downloads;
pub(crate) mod egress;
pub(crate) mod files;
pub(crate) mod network;
pub(crate) mod one_off;
pub(crate) mod options;
pub(crate) mod program;
pub(crate) mod resources;
pub(crate) mod secrets;
pub(crate) mod system;
#[cfg(test)]
mod tests;
pub(crate) mod volumes;

use crate::field::Read::{Any, Joint};
use crate::field::{self, Field};
use crate::read::{JsonField, SecretScope, set};
use crate::schema::parts::{Member, duration, list, map, object, required, text, word, words};
use crate::validation::ValidationErrors;
use drover_core::model::apps::app::Constraint;
use drover_core::model::ids::GroupId;
use drover_core::model::tasks::image::Container;
use drover_core::model::tasks::resources::Scalars;
use drover_core::model::tasks::sandbox;
use drover_core::model::tasks::secret_template::SecretVariable;
use drover_core::model::tasks::task::Program;
use drover_core::model::tasks::task_options::TaskOptions;
use drover_core::model::time::Millis;
use drover_core::model::volumes::volume::VolumeRequest;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Longest time span, in seconds: a century.
pub(crate) const SECONDS_MAX: f64 = 3_153_600_000.0;

/// The shared members of a definition, without its resources and most of its options. `None`: the member is missing or invalid, or asks
/// for the default.
pub(crate) struct SharedMembers {
    /// That of a job contains `arguments`.
    pub(crate) program: Option<Program>,
    /// The arguments of a job.
    pub(crate) arguments: Vec<String>,
    pub(crate) user: Option<String>,
    /// `Some(None)`: a container without an image.
    pub(crate) container: Option<Option<Container>>,
    pub(crate) env: Option<BTreeMap<String, String>>,
    pub(crate) constraints: Option<Vec<Constraint>>,
    pub(crate) kill_grace: Option<Millis>,
    pub(crate) volumes: Option<Vec<VolumeRequest>>,
    pub(crate) properties: Option<BTreeMap<String, String>>,
}

/// The fields of both apps and jobs, besides those in [`options`].
#[rustfmt::skip]
const FIELDS: &[Field<SharedMembers>] = &[
    ("cmd", text, "A command line for /bin/sh -c.", Joint),
    ("args", || list(word()), "A program with its arguments, in place of cmd. With an image, the arguments of the image's entry point.", Joint),
    ("user", text, "The user account that runs the program: an account of the node, or with an image an account in the image. Default: a dynamic user, or the user of the image.", Joint),
    ("env", env_schema, "Environment variables. A value may be { secret = \"/shop/password\" }, or a template with secrets.", Joint),
    ("fetch", || list(downloads::schema()), "Files that are downloaded into each task's directory before it starts. Archives are unpacked.", Joint),
    ("uris", || list(text()), "An older form of fetch, which lists only the addresses of the files to download.", Joint),
    ("image", text, "An OCI image to run in: [REGISTRY/]NAME[:TAG][@DIGEST].", Joint),
    ("system", text, "In place of a program: the store path of a NixOS system, which each task boots.", Joint),
    ("network", || words("cluster host bridge none"), "The network in which the tasks run. An existing app or job stays in the host network unless its definition names another. Default: cluster with image or system, otherwise host.", Joint),
    ("reachableFrom", || list(text()), "The groups, apps and jobs that may connect to the tasks on the cluster network, besides those of the same top-level group. / means all.", Joint),
    ("volumes", || list(volumes::schema()), "Directories whose data outlives the tasks. Each instance has its own, on the node where it first runs.", Joint),
    ("taskKillGracePeriodSeconds", duration, "When a task is stopped, the time that it gets between SIGTERM and SIGKILL. Default: 10 s.", Joint),
    ("constraints", || list(constraints::schema()), "Rules that limit the nodes on which the tasks run. Each is a list of hostname or an attribute, an operator, and usually a value.",
        Any(|at, shared, errors| shared.constraints = constraints::read(at, errors))),
    ("unit", || map(word()), "Properties of the systemd unit, by name.",
        Any(|at, shared, errors| shared.properties = at.texts(errors))),
];

/// The members of the schemas of both apps and jobs.
pub(crate) fn members() -> impl Iterator<Item = Member> {
    field::members(options::RESOURCES).chain(field::members(options::FIELDS)).chain(field::members(FIELDS))
}

/// Reads `container` in the form of Marathon or Chronos, with the `image` beside it.
type ReadContainer = for<'a> fn(&JsonField<'a>, Option<JsonField<'a>>, &mut ValidationErrors) -> Option<Container>;

impl SharedMembers {
    /// `at` is the app or job. What it has of `reserved` and `options` replaces that; the rest of them stays, except the group.
    pub(crate) fn read(
        at: &JsonField<'_>,
        reserved: &mut Scalars,
        options: &mut TaskOptions,
        read_container: ReadContainer,
        errors: &mut ValidationErrors,
    ) -> Self {
        // The options report an invalid group.
        if at.is_job()
            && let Some(group) = at.get_own("group").and_then(|group| GroupId::parse(group.value.as_str()?).ok())
        {
            at.set_secret_scope(SecretScope { group, aliases: BTreeMap::new() });
        }
        let given = at.get("container");
        let system = system::member(at);
        if let Some(system) = system.as_ref().filter(|_| at.get_own("image").is_some()) {
            system.error(errors, "must not be combined with 'image'");
        }
        let image = system.clone().or(at.get_own("image"));
        let mut container = match (given.as_ref().filter(|container| !container.is_blank()), image) {
            (Some(container), image) => Some(read_container(container, image, errors)),
            (None, Some(image)) => Some(Some(crate::container::of_image(&image, errors))),
            (None, None) => given.is_some().then_some(None),
        };
        if let (Some(system), Some(Some(container))) = (&system, &mut container) {
            system::complete(system, container, errors);
        }
        options.service = system::read_service(at, errors);
        let (program, arguments) = match at.is_job() {
            true => program::of_job(at, matches!(container, Some(Some(_))) || options.service.is_some(), errors),
            false => (program::of_app(at, errors), Vec::new()),
        };
        let kill_grace =
            if at.is_job() { at.get_own("taskKillGracePeriodSeconds") } else { at.get("taskKillGracePeriodSeconds") };
        let pull_secret = given.and_then(|container| secrets::read_pull_config(&container, errors));
        set(&mut options.pull_secret, container.is_some().then_some(pull_secret));
        let (env, secret_env) = read_environment(at, errors).unzip();
        set(&mut options.secret_env, secret_env);
        // Some clients send all members, and leave unused ones empty.
        let user = spelled(at, "user", "runAsUser", errors).and_then(|user| user.text(errors)).filter(|user| !user.is_empty());
        options::read(at, reserved, options, errors);
        set(&mut options.downloads, downloads::read(at, errors));
        let mut members = Self {
            program,
            arguments,
            user: user.map(str::to_owned),
            container,
            env,
            constraints: None,
            kill_grace: kill_grace
                .filter(|value| is_configurable(value, SECONDS_MAX, "kill_grace", errors))
                .and_then(|value| read_seconds(&value, errors)),
            volumes: volumes::read(at, errors),
            properties: None,
        };
        field::read(FIELDS, at, &mut members, errors);
        options.group = options::read_group(at, errors);
        members
    }
}

/// Reads a time span in seconds.
pub(crate) fn read_seconds(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Millis> {
    at.scaled(errors, 1000.0, 0.0..=SECONDS_MAX).map(Millis)
}

/// Rejects a number above `max`, which no configuration allows. The error names the key of the limit that applies, which is usually far lower.
pub(crate) fn is_configurable(value: &JsonField<'_>, max: f64, key: &str, errors: &mut ValidationErrors) -> bool {
    let is_above = value.as_number().is_some_and(|number| number > max);
    if is_above {
        value.error(errors, format!("must be at most [master.limits] {key}, and never more than {max}"));
    }
    !is_above
}

/// The member `name`, which Chronos calls `in_chronos`.
fn spelled<'a>(
    at: &JsonField<'a>,
    name: &'static str,
    in_chronos: &'static str,
    errors: &mut ValidationErrors,
) -> Option<JsonField<'a>> {
    if at.is_job() { JsonField::either(at.get_own(name), at.get(in_chronos), in_chronos, errors) } else { at.get(name) }
}

/// The variables with plain values, and those with secrets.
type Environment = (BTreeMap<String, String>, BTreeMap<String, SecretVariable>);

/// Reads the variables of the app or job `at`. Chronos' list cannot name secrets, so a job may have an `env` with only those beside it.
fn read_environment(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Environment> {
    let (env, list) = if at.is_job() { (at.get_own("env"), at.get("environmentVariables")) } else { (at.get("env"), None) };
    let Some(list) = list else { return read_env(&env?, errors) };
    let plain = read_variables(&list, errors);
    let Some(env) = env else { return Some((plain?, BTreeMap::new())) };
    if env.value.as_object().is_none_or(|values| values.is_empty() || values.values().any(|value| !value.is_object())) {
        JsonField::either(Some(env.clone()), Some(list), "environmentVariables", errors);
    }
    let ((_, secret), plain) = (read_env(&env, errors)?, plain?);
    for name in secret.keys().filter(|name| plain.contains_key(*name)) {
        errors.push(&format!("{}/{name}", env.path), "is also in 'environmentVariables'; remove one of them");
    }
    Some((plain, secret))
}

fn env_schema() -> Value {
    map(json!({ "anyOf": [word(), secrets::schema(), secrets::template_schema()] }))
}

/// Reads `{NAME: VALUE}`, where a value may be `{secret: NAME}` or `{template: TEXT}`.
pub(crate) fn read_env(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Environment> {
    let (mut plain, mut secret) = Environment::default();
    for (name, value) in at.entries(errors)? {
        match value.value.is_object() {
            true => secret.extend(secrets::read_variable(&value, errors).map(|found| (name.to_owned(), found))),
            false => plain.extend(value.text(errors).map(|text| (name.to_owned(), text.to_owned()))),
        }
    }
    let values = plain.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    for error in sandbox::check_env(values.chain(secret.keys().map(|name| (name.as_str(), "")))) {
        errors.push(&format!("{}/{}", at.path, error.property), error.why);
    }
    Some((plain, secret))
}

pub(crate) fn variables_schema() -> Value {
    list(required(object([("name", word(), "Its name."), ("value", word(), "Its value.")]), &["name"]))
}

/// Reads Chronos' `[{name, value}]`.
fn read_variables(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<BTreeMap<String, String>> {
    let mut env = BTreeMap::new();
    for item in at.list(errors)? {
        if !item.is_object(errors) {
            continue;
        }
        let value = item.get("value");
        let Some(name) = item.get("name") else {
            item.error(errors, "must have a name");
            continue;
        };
        let Some(name) = name.text(errors) else { continue };
        let value = value.and_then(|at| at.word(errors)).unwrap_or_default();
        for error in sandbox::check_env([(name, value.as_str())]) {
            item.error(errors, error.why);
        }
        env.insert(name.to_owned(), value);
    }
    Some(env)
}
