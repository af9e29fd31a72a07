//! Translates a [Compose](https://compose-spec.io) project into definitions of apps. It knows drover only by the names in definitions, and
//! changes nothing. Every key is translated, reported or refused (`keys`).
//!
//! ```text
//! find ─ syntax ─ variables ─ forms ─ merge ─▶ load::Model ─┬─ keys ─▶ findings
//!                                                           └─ services ─ program, deploy, network, traefik, mounts ─ volumes ─▶ apps, secrets
//! ```

mod aliases;
mod app;
mod content;
mod deploy;
mod field;
mod find;
mod findings;
mod forms;
mod input;
mod keys;
mod load;
mod merge;
mod mounts;
mod names;
mod network;
mod node_paths;
mod program;
mod protections;
mod restart;
mod service;
mod services;
mod syntax;
mod traefik;
mod variables;
mod volumes;
mod volumes_from;
mod words;
pub mod yaml;

pub use find::{Found, find, override_of};
pub use findings::Finding;
pub use input::{Input, Source};
pub use mounts::{Origin, Secret};
pub use names::{PATH_PREFIX, are_nested, is_system_path, volume_for_path};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
pub use volumes::{Stored, keep_volumes};

/// What a project becomes.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Translation {
    /// The name of the project, as that of its group and its owner.
    pub name: String,
    /// The definitions, by the names of their services. The `source` of a file is relative to the project.
    pub apps: BTreeMap<String, Value>,
    /// The secrets whose values the project has, by their paths.
    pub secrets: BTreeMap<String, Secret>,
    /// The names of the volumes that belong to the project, and not to one service. Each has the file or directory that must be imported
    /// before its first use, if definitions cannot carry that.
    pub volumes: BTreeMap<String, Option<PathBuf>>,
    /// Those that stand for a path which does not exist, and so is taken for a directory. Each has the last name of its path.
    pub missing: BTreeMap<String, String>,
    /// Those that stand for an absolute path.
    pub paths: BTreeMap<String, PathBuf>,
    /// What the nodes must grant, in several lines, if services mount their paths.
    pub grant: Option<String>,
    /// By the ids of apps, how many of their first routes lead to the only port of the image. Until that is known they have port 80.
    pub portless_routes: BTreeMap<String, usize>,
    /// The services that have an empty `egress` only because all their networks are `internal`. It is left out where drover cannot enforce it.
    pub internal: BTreeSet<String>,
    /// What differs from Compose.
    pub reports: Vec<Finding>,
    /// With any of these the project must not be applied.
    pub refusals: Vec<Finding>,
}

/// Reads a file of variables as Compose reads `.env`, without the variables of the environment.
///
/// # Errors
/// All its mistakes, also a `$` whose variable the file does not set.
pub fn read_variables(text: &str, file: &str) -> Result<variables::Variables, Vec<Finding>> {
    let (findings, mut own) = (findings::Findings::default(), variables::Variables::new());
    variables::read_file(text, file, false, &[], &mut own, &findings);
    let unset = findings.reports.take().into_iter().filter(|report| report.key.starts_with('$'));
    let mistakes: Vec<Finding> = findings.refusals.take().into_iter().chain(unset).collect();
    if mistakes.is_empty() { Ok(own) } else { Err(mistakes) }
}

/// Whether a text is a Compose file or an override, even one with errors.
pub fn is_compose(text: &str) -> bool {
    let is_project = |document: &Value| {
        let has = |key: &&str| document.get(key).is_some();
        let is_own = ["id", "apps", "jobs", "notifiers"].iter().any(has);
        !is_own && (["services", "include"].iter().any(has) || (load::SECTIONS.iter().any(has) && has_only_sections(document)))
    };
    match syntax::parse(text, &findings::Findings::default()) {
        Ok(documents) => documents.iter().any(is_project),
        Err(_) => text.lines().any(|line| line.starts_with("services:")),
    }
}

/// Whether a text can follow a Compose file as its override, although it may have only a name, a version or comments.
pub fn is_override(text: &str) -> bool {
    syntax::parse(text, &findings::Findings::default()).is_ok_and(|documents| documents.iter().all(has_only_sections))
}

/// Reads the further files of a project, and translates it.
pub fn translate(input: &Input) -> Translation {
    let findings = findings::Findings::default();
    let model = load::load(input, &findings);
    let mut translation = Translation { name: app::segment(&model.name), ..Translation::default() };
    if translation.name.is_empty() {
        findings.refuse("name", "the project needs a name with letters or digits; set name, or use --project-name");
    }
    // An incomplete model would only add errors that follow from the first.
    if findings.refusals.borrow().is_empty() {
        let (project, group) = (field::Field::root(&model.value, &findings), format!("/{}", translation.name));
        keys::check(&project, keys::PROJECT);
        aliases::check_addresses(&project);
        let mut mounts = mounts::Mounts::new(project.clone(), &group, input, &model.variables);
        translation.apps = services::translate(&project, &mut mounts, &mut translation.portless_routes);
        translation.internal = network::limit_internal(&project, &mut translation.apps);
        translation.grant = mounts.grant(translation.apps.values());
        translation.paths = mounts.directories.into_iter().filter(|(_, path)| path.is_absolute()).collect();
        (translation.secrets, translation.volumes, translation.missing) = (mounts.secrets, mounts.volumes, mounts.missing);
    }
    translation.reports = findings.reports.take().into_iter().collect();
    translation.refusals = findings.refusals.take().into_iter().collect();
    translation
}

fn has_only_sections(document: &Value) -> bool {
    let is_section = |key: &str| load::SECTIONS.contains(&key) || ["name", "version", syntax::ONE_NETWORK].contains(&key);
    document.as_object().is_some_and(|members| members.keys().all(|key| is_section(key)))
}
