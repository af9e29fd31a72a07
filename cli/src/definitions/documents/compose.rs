//! Compose files among the files of a command. Together they are one project, which `drover-compose` translates.

use super::format::Format;
use crate::exit::{Exit, Failure};
use crate::screen::Screen;
use drover_api::encoding;
use drover_api::v2::definition::read_applied;
use drover_compose::{Finding, Found, Input, Source, Translation, override_of};
use std::path::{Path, PathBuf};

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
    /// Make volumes of the absolute paths that services write, except those of the system; data on the nodes is not taken over
    #[arg(long, help_heading = "Compose files")]
    paths_as_volumes: bool,
    #[arg(skip)]
    found: Option<Found>,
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
    /// The files of a command with the options to read them. If it names none, they are those that `docker compose` would find.
    pub(crate) fn or_find(&self, named: Vec<PathBuf>, screen: &Screen) -> Result<(Vec<PathBuf>, Self), Failure> {
        if !named.is_empty() {
            return Ok((named, self.clone()));
        }
        let found = drover_compose::find(&self.input(Vec::new(), None)).map_err(|mistakes| Failure {
            because: mistakes.iter().map(ToString::to_string).collect(),
            ..Failure::new(Exit::Usage, "the variables of the Compose project are invalid")
        })?;
        if found.files.is_empty() {
            let failure = Failure::new(Exit::Usage, "no file is named, and there is no compose.yaml here or above");
            return Err(failure.remedy("run the command again with --file <FILE|DIR>"));
        }
        found.files.iter().for_each(|file| screen.notice(&format!("reading {}", file.display())));
        Ok((found.files.clone(), Self { found: Some(found), ..self.clone() }))
    }

    fn input(&self, files: Vec<Source>, first: Option<&Path>) -> Input {
        let of_process = std::env::vars_os().filter_map(|(name, value)| name.into_string().ok().zip(value.into_string().ok()));
        Input {
            files,
            directory: self.project_directory.clone().or(first.and_then(Path::parent).map(Path::to_owned)).unwrap_or_default(),
            name: self.project_name.clone(),
            profiles: self.profile.clone(),
            env_files: self.env_file.clone(),
            environment: self.found.as_ref().map_or_else(|| of_process.collect(), |found| found.environment.clone()),
            paths_as_volumes: self.paths_as_volumes,
            read_text: encoding::read_file,
        }
    }

    pub(super) fn is_used(&self) -> bool {
        let has_lists = !self.profile.is_empty() || !self.env_file.is_empty();
        self.project_name.is_some() || self.project_directory.is_some() || has_lists || self.paths_as_volumes
    }
}

impl Files {
    /// Keeps a text if it is a Compose file, and returns whether it is.
    pub(super) fn take(&mut self, name: &str, origin: Option<&Path>, format: Format, text: &str) -> bool {
        let can_be = format == Format::Yaml || (format == Format::Json && text.contains("\"services\""));
        if !can_be || !(drover_compose::is_compose(text) || (!self.sources.is_empty() && drover_compose::is_override(text))) {
            return false;
        }
        if self.sources.is_empty() {
            self.first = origin.map(Path::to_owned);
        }
        self.sources.push(Source { name: name.to_owned(), text: text.to_owned() });
        true
    }

    /// An override that Compose would read without `-f`, and that is not among the files.
    pub(super) fn unread_override(&self, args: &ComposeArgs) -> Option<PathBuf> {
        override_of(self.first.as_ref().filter(|_| self.sources.len() == 1 && args.found.is_none())?)
    }

    pub(super) fn translate(self, args: &ComposeArgs) -> Option<Project> {
        let names: Vec<&str> = self.sources.iter().map(|source| source.name.as_str()).collect();
        let source = (!names.is_empty()).then(|| names.join(", "))?;
        let input = args.input(self.sources, self.first.as_deref());
        let mut translation = drover_compose::translate(&input);
        open_what_cannot_be_limited(&mut translation);
        translation.reports.extend(args.found.iter().flat_map(|found| found.reports.clone()));
        translation.reports.sort();
        translation.reports.dedup();
        Some(Project { source, translation, directory: input.directory })
    }
}

/// A service on internal networks that `egress` could not limit still runs, with a report.
fn open_what_cannot_be_limited(Translation { apps, internal, reports, .. }: &mut Translation) {
    for (name, app) in apps.iter_mut().filter(|(name, _)| internal.contains(*name)) {
        let (_, errors) = read_applied(std::slice::from_ref(&*app), |_| None);
        let Some((_, why)) = errors.iter().find(|(path, _)| path.ends_with("/egress")) else { continue };
        let message = format!("are internal, but the service reaches the outside, because that {why}");
        reports.push(Finding { key: format!("services.{name}.networks"), message });
        app.as_object_mut().into_iter().for_each(|members| _ = members.remove("egress"));
    }
}
