//! Compose files among the files of a command. Together they are one project, which `drover-compose` translates.

use super::format::Format;
use drover_api::encoding;
use drover_compose::{Input, Source, Translation};
use std::path::{Path, PathBuf};

/// The files that `docker compose` looks for, each with its override.
pub(crate) const USUAL_NAMES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yaml", "docker-compose.yml"];

/// The options of `docker compose` that decide what a project is.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct ComposeArgs {
    /// The name of the project, its group and its owner [default: name in the files, or that of their directory]
    #[arg(short, long, value_name = "NAME", help_heading = "Compose files")]
    project_name: Option<String>,
    /// Include the services of this profile; may be repeated
    #[arg(long, value_name = "NAME", help_heading = "Compose files")]
    profile: Vec<String>,
    /// Read variables from this file in place of .env; may be repeated
    #[arg(long, value_name = "FILE", help_heading = "Compose files")]
    env_file: Vec<PathBuf>,
    /// Where relative paths start [default: the directory of the first file]
    #[arg(long, value_name = "DIR", help_heading = "Compose files")]
    project_directory: Option<PathBuf>,
}

/// The Compose files of a command, in its order.
#[derive(Debug, Default)]
pub(super) struct Files {
    sources: Vec<Source>,
    /// The first file; `None` for a pipe.
    first: Option<PathBuf>,
}

/// A translated project.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Project {
    /// The names of its files.
    pub(crate) source: String,
    pub(super) directory: PathBuf,
    pub(crate) translation: Translation,
}

impl ComposeArgs {
    pub(super) fn is_used(&self) -> bool {
        self.project_name.is_some() || self.project_directory.is_some() || !self.profile.is_empty() || !self.env_file.is_empty()
    }
}

impl Files {
    /// Keeps a text if it is a Compose file, and returns whether it is.
    pub(super) fn take(&mut self, name: &str, origin: Option<&Path>, format: Format, text: &str) -> bool {
        let can_be = format == Format::Yaml || (format == Format::Json && text.contains("\"services\""));
        if !can_be || !drover_compose::is_compose(text) {
            return false;
        }
        if self.sources.is_empty() {
            self.first = origin.map(Path::to_owned);
        }
        self.sources.push(Source { name: name.to_owned(), text: text.to_owned() });
        true
    }

    /// An override that Compose would read without `-f`, and that is not among the files.
    pub(super) fn unread_override(&self) -> Option<PathBuf> {
        override_of(self.first.as_ref().filter(|_| self.sources.len() == 1)?)
    }

    pub(super) fn translate(self, args: &ComposeArgs) -> Option<Project> {
        let names: Vec<&str> = self.sources.iter().map(|source| source.name.as_str()).collect();
        let source = (!names.is_empty()).then(|| names.join(", "))?;
        let beside_first = self.first.as_deref().and_then(Path::parent).map(Path::to_owned);
        let environment = std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        let input = Input {
            files: self.sources,
            directory: args.project_directory.clone().or(beside_first).unwrap_or_default(),
            name: args.project_name.clone(),
            profiles: args.profile.clone(),
            env_files: args.env_file.clone(),
            environment: environment.collect(),
            read_text: encoding::read_file,
        };
        Some(Project { source, translation: drover_compose::translate(&input), directory: input.directory })
    }
}

/// `compose.override.yaml` beside `compose.yaml`, if it exists.
pub(crate) fn override_of(file: &Path) -> Option<PathBuf> {
    ["override.yaml", "override.yml"].into_iter().map(|ending| file.with_extension(ending)).find(|path| path.is_file())
}
