//! Finds the files of a project as `docker compose` does without `-f`.

use crate::findings::{Finding, Findings};
use crate::input::Input;
use crate::load;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Of each list, Compose reads the first that exists.
const NAMES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
const OVERRIDES: [&str; 4] =
    ["compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml"];

/// The result of a search.
#[derive(Debug, Clone)]
pub struct Found {
    /// Each overrides those before it. Empty if there is no project.
    pub files: Vec<PathBuf>,
    /// The environment, with the `.env` where the search has started. That takes precedence over one beside the files.
    pub environment: BTreeMap<String, String>,
    /// Warnings about that `.env`.
    pub reports: Vec<Finding>,
}

/// The files in `$COMPOSE_FILE`, or else the usual ones in the directory of `input` or the nearest one above it.
///
/// # Errors
/// The mistakes in the files of variables.
pub fn find(input: &Input) -> Result<Found, Vec<Finding>> {
    let findings = Findings::default();
    let environment = load::project_variables(input, &findings);
    let variable = |name: &str| environment.get(name).map(String::as_str).filter(|value| !value.is_empty());
    let files = match variable("COMPOSE_FILE") {
        Some(all) => all.split(variable("COMPOSE_PATH_SEPARATOR").unwrap_or(":")).map(PathBuf::from).collect(),
        None => {
            let start = input.locate(Path::new(".")).canonicalize().unwrap_or_default();
            let mut directories = [input.directory.as_path()].into_iter().chain(start.ancestors().skip(1));
            let file = directories.find_map(|directory| first_of(NAMES, directory));
            file.clone().into_iter().chain(file.as_deref().and_then(override_of)).collect()
        }
    };
    let (refusals, reports) = (findings.refusals.take(), findings.reports.take().into_iter().collect());
    if refusals.is_empty() { Ok(Found { files, environment, reports }) } else { Err(refusals.into_iter().collect()) }
}

/// The override that Compose reads with a file that it has found.
pub fn override_of(file: &Path) -> Option<PathBuf> {
    first_of(OVERRIDES, file.parent().filter(|_| NAMES.iter().any(|name| file.ends_with(name)))?)
}

fn first_of(names: [&str; 4], directory: &Path) -> Option<PathBuf> {
    names.into_iter().map(|name| directory.join(name)).find(|path| path.is_file())
}
