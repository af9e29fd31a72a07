//! Translates a [Compose](https://compose-spec.io) project into definitions of apps. It knows drover only by the names in definitions, and
//! changes nothing. Every key is translated, reported or refused (`keys`).
//!
//! ```text
//! files ─ yaml ─ variables ─ forms ─ merge ─▶ load::Model ─┬─ keys ─▶ findings
//!                                                          └─ services ─ program, deploy, network, traefik, mounts ─ together ─▶ apps, secrets
//! ```

mod app;
mod deploy;
mod field;
mod findings;
mod forms;
mod input;
mod keys;
mod load;
mod merge;
mod mounts;
mod network;
mod program;
mod restart;
mod service;
mod services;
mod together;
mod traefik;
mod variables;
mod words;
pub mod yaml;

pub use findings::Finding;
pub use input::{Input, Source};
pub use mounts::{Origin, Secret};
use serde_json::Value;
use std::collections::BTreeMap;

/// What a project becomes.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Translation {
    /// The name of the project, as that of its group and its owner.
    pub name: String,
    /// The definitions, by the names of their services. The `source` of a file is relative to the project.
    pub apps: BTreeMap<String, Value>,
    /// The secrets whose values the project has, by their paths.
    pub secrets: BTreeMap<String, Secret>,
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
    variables::read_file(text, file, false, &variables::Variables::new(), &mut own, &findings);
    let mistakes: Vec<Finding> = findings.refusals.take().into_iter().chain(findings.reports.take()).collect();
    if mistakes.is_empty() { Ok(own) } else { Err(mistakes) }
}

/// Whether a text is a Compose file or an override, even one with errors.
pub fn is_compose(text: &str) -> bool {
    let is_project = |document: &Value| {
        let has = |key: &&str| document.get(key).is_some();
        let has_only_sections = || {
            let mut keys = document.as_object().into_iter().flatten().map(|(key, _)| key.as_str());
            keys.all(|key| load::SECTIONS.contains(&key) || ["name", "version"].contains(&key))
        };
        let is_own = ["id", "apps", "jobs", "notifiers"].iter().any(has);
        !is_own && (["services", "include"].iter().any(has) || (load::SECTIONS.iter().any(has) && has_only_sections()))
    };
    match load::parse(text) {
        Ok(documents) => documents.iter().any(is_project),
        Err(_) => text.lines().any(|line| line.starts_with("services:")),
    }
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
        let mut mounts = mounts::Mounts::new(project.clone(), &group, input, &model.variables);
        translation.apps = services::translate(&project, &mut mounts);
        translation.secrets = mounts.secrets;
    }
    translation.reports = findings.reports.take().into_iter().collect();
    translation.refusals = findings.refusals.take().into_iter().collect();
    translation
}
