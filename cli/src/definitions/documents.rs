//! Reads definitions of apps and jobs from JSON, TOML and YAML files: one app or job, a list of them, or `{apps: […], jobs: […], notifiers: […]}`. All
//! files are read before anything is changed, and all errors are reported together. Compose files are translated.

mod compose;
mod file_sources;
mod format;
mod shape;
mod skipped;
#[cfg(test)]
mod tests;
mod units;
mod variables;
mod varying;
mod yaml;

use crate::client::own_code;
use crate::exit::{Exit, Failure};
use crate::screen::Screen;
pub(crate) use compose::{ComposeArgs, Project};
use drover_api::drover::ValidationError;
use drover_api::{encoding, members};
use file_sources::NamedSources;
pub(crate) use format::Format;
use serde_json::{Map, Value};
pub(crate) use skipped::Protected;
use skipped::{Skipped, entries_of, is_hidden};
use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};
pub(crate) use variables::VariableArgs;
use variables::Variables;
pub(crate) use varying::Varying;

/// Keys that show, next to an `id` or a `name`, that a YAML file in a directory is meant for drover.
const OWN_KEYS: [&str; 7] = ["cmd", "args", "container", "instances", "command", "schedule", "parents"];

/// The same for a file that cannot be parsed, in which the depth of a key is unknown. Other programs use the rest in nested tables.
const KEYS_OF_BROKEN_FILE: [&str; 5] = ["id", "cmd", "apps", "schedule", "parents"];

/// Why a file or directory is skipped that a definition gives to its tasks.
const IS_SOURCE: &str = "it is the source of a file in a definition";

/// A `mem` below this number of MiB is probably a mistake in its unit.
const USEFUL_MEMORY_MIN: f64 = 4.0;

/// The reading stops after this many errors.
const ERRORS_MAX: usize = 500;

/// The choice between the two versions of writable files.
#[derive(Debug, Clone, Default, PartialEq, clap::Args)]
pub(crate) struct FileChoices {
    /// If both you and a task have changed this writable file, or one in this directory, keep the task's version; may be repeated
    #[arg(long, value_name = "[APP:]PATH")]
    pub(crate) keep_file: Vec<String>,
    /// The same, but take your version, and lose what the task has written there
    #[arg(long, value_name = "[APP:]PATH")]
    pub(crate) overwrite_file: Vec<String>,
}

/// The definitions in the files.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Documents {
    /// Apps by absolute id.
    pub(crate) apps: BTreeMap<String, Value>,
    /// Jobs, in the order of the files.
    pub(crate) jobs: Vec<(String, Value)>,
    /// Notifiers by name.
    pub(crate) notifiers: BTreeMap<String, Value>,
    /// The Compose project, whose apps are among the others.
    pub(crate) project: Option<Project>,
    /// `None`: no file has variables.
    pub(crate) varying: Option<Varying>,
    /// Which version a file gets that a task has changed too.
    pub(crate) choices: FileChoices,
    /// The file of each, by `app /id`, `job NAME` and `notifier NAME`.
    sources: BTreeMap<String, String>,
    /// Entries of directories that were not read.
    skipped: Vec<Skipped>,
    /// What is accepted but probably not intended.
    warnings: Vec<String>,
}

impl Documents {
    /// Prints the skipped files and the warnings.
    pub(crate) fn print_notices(&self, screen: &Screen) {
        // Only a source that looks like a definition is worth a notice.
        let shown = self.skipped.iter().filter(|skipped| skipped.why != IS_SOURCE || Format::of_path(&skipped.path).is_some());
        shown.for_each(|Skipped { path, why, .. }| screen.notice(&format!("skipped {}: {why}", path.display())));
        crate::warning::warn(screen, &self.warnings);
    }

    /// The apps and the jobs. They cannot be confused: the id of an app begins with a slash.
    pub(crate) fn by_name(&self) -> BTreeMap<&str, &Value> {
        let jobs = self.jobs.iter().map(|(name, job)| (name.as_str(), job));
        self.apps.iter().map(|(id, app)| (id.as_str(), app)).chain(jobs).collect()
    }

    /// The name of a Compose project, unless there are other definitions: they would be removed by an apply of the project alone.
    pub(crate) fn own_owner(&self) -> Option<String> {
        let project = self.project.as_ref().filter(|project| self.sources.values().all(|source| *source == project.source))?;
        Some(project.translation.name.clone())
    }

    /// The secrets whose values the files have, by their paths.
    pub(crate) fn secrets(&self) -> impl Iterator<Item = (&String, &drover_compose::Secret)> {
        self.project.iter().flat_map(|project| &project.translation.secrets)
    }

    /// What must not be removed, because a skipped file may define it.
    pub(crate) fn protected(&self) -> Protected {
        Protected::by(&self.skipped)
    }

    /// Replaces the position in a request (`/apps/3/mem: …`) by the file and the name (`shop.toml: app /shop/web: mem: …`).
    pub(crate) fn with_source(&self, ValidationError { path, message }: &ValidationError) -> String {
        let located = || {
            let (kind, rest) = path.strip_prefix('/')?.split_once('/')?;
            let (index, field) = rest.split_once('/').unwrap_or((rest, ""));
            let index: usize = index.parse().ok()?;
            let what = match kind {
                "apps" => format!("app {}", self.apps.keys().nth(index)?),
                "jobs" => format!("job {}", self.jobs.get(index)?.0),
                "notifiers" => format!("notifier {}", self.notifiers.keys().nth(index)?),
                _ => return None,
            };
            let source = self.sources.get(&what)?;
            // A Compose file has no list of parameters in which a position could be found.
            let of_parameter = || {
                self.project.as_ref().filter(|project| project.source == *source)?;
                let position = field.strip_prefix("container/docker/parameters(")?.strip_suffix(')')?;
                let parameter =
                    &self.apps.values().nth(index)?["container"]["docker"]["parameters"][position.parse::<usize>().ok()?];
                Some(format!("{} {}", parameter["key"].as_str()?, parameter["value"]))
            };
            Some(match of_parameter().as_deref().unwrap_or(field) {
                "" => format!("{source}: {what}: {message}"),
                field => format!("{source}: {what}: {field}: {message}"),
            })
        };
        located().unwrap_or_else(|| format!("{path}: {message}"))
    }
}

/// [`read_with`], without options.
#[cfg(test)]
pub(crate) fn read(paths: &[PathBuf], recursive: bool, may_be_empty: bool) -> (Documents, Vec<String>) {
    read_with(paths, recursive, may_be_empty, &ComposeArgs::default(), &VariableArgs::default())
}

/// Reads files, the JSON, TOML and YAML files in directories, and standard input for `-`. Returns the valid definitions, and all errors. No
/// definitions at all is an error unless `may_be_empty`.
pub(crate) fn read_with(
    paths: &[PathBuf],
    recursive: bool,
    may_be_empty: bool,
    compose: &ComposeArgs,
    variables: &VariableArgs,
) -> (Documents, Vec<String>) {
    let mut errors = Vec::new();
    let variables = Variables::new(variables, &mut errors);
    let Reader { seen_sources: named_sources, read_before, .. } = find_sources(paths, recursive, variables.clone());
    let mut reader = Reader { named_sources, read_before, variables, errors, ..Reader::default() };
    for path in paths {
        match path.as_os_str() == "-" {
            true => reader.standard_input(),
            false if path.is_dir() => reader.directory(path, recursive),
            false => reader.file(path, true),
        }
    }
    reader.project(compose);
    let Reader { mut found, mut errors, variables, has_unparsed, .. } = reader;
    errors.extend(variables.undeclared().filter(|_| !has_unparsed));
    found.varying = variables.varying;
    if errors.len() > ERRORS_MAX {
        errors.truncate(ERRORS_MAX);
        errors.push(format!("there are more than {ERRORS_MAX} errors"));
    }
    if errors.is_empty() && !may_be_empty && found.sources.is_empty() {
        errors.push("they contain no app and no job".to_owned());
    }
    (found, errors)
}

/// The failure for invalid files.
pub(crate) fn invalid_files(errors: Vec<String>) -> Failure {
    let mut failure = Failure::new(Exit::Usage, "the files are invalid; nothing was changed").code(own_code::BAD_FILE);
    failure.because = errors;
    failure
}

/// The first pass. It finds the sources that the definitions name, which are no definitions themselves. Only a directory needs it.
fn find_sources(paths: &[PathBuf], recursive: bool, variables: Variables) -> Reader {
    let mut reader = Reader { only_finds_sources: true, variables, ..Reader::default() };
    if paths.iter().any(|path| path.is_dir()) {
        // A pipe can only be read once.
        paths.iter().filter(|path| path.is_file()).for_each(|path| reader.file(path, true));
        paths.iter().filter(|path| path.is_dir()).for_each(|path| reader.directory(path, recursive));
    }
    reader
}

/// The documents in a file, or its syntax error.
type Parsed = Result<Vec<Value>, String>;

#[derive(Default)]
struct Reader {
    found: Documents,
    errors: Vec<String>,
    /// The file that is being read; `None` for a pipe.
    origin: Option<PathBuf>,
    /// What is skipped in directories.
    named_sources: NamedSources,
    /// Whether this is the first pass, whose only results are `seen_sources` and `read_before`.
    only_finds_sources: bool,
    seen_sources: NamedSources,
    /// The files that the first pass has parsed, so that the second neither reads nor parses them again.
    read_before: BTreeMap<PathBuf, (String, Parsed)>,
    compose_files: compose::Files,
    variables: Variables,
    /// Whether a file cannot be parsed, so that its variables are unknown.
    has_unparsed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    App,
    Job,
    Notifier,
}

impl Reader {
    fn standard_input(&mut self) {
        let mut bytes = Vec::new();
        let read = std::io::stdin().read_to_end(&mut bytes).map_err(|error| error.to_string());
        let parsed = read.and_then(|_| match encoding::decode(&bytes)? {
            // The program before the pipe has probably failed.
            text if text.trim().is_empty() => Err("it is empty; {\"apps\": []} means no apps and no jobs".to_owned()),
            text if self.compose_files.take("standard input", None, Format::of_text(&text), &text) => Ok(Vec::new()),
            text => Format::of_text(&text).parse(&text),
        });
        self.origin = None;
        self.parsed("standard input", parsed);
    }

    fn directory(&mut self, path: &Path, recursive: bool) {
        let entries = match entries_of(path) {
            Ok(entries) => entries,
            Err(error) => return self.errors.push(format!("{}: {error}", path.display())),
        };
        let is_read = |entry: &&PathBuf| !is_hidden(entry) && Format::of_path(entry).is_some();
        let read: Vec<&PathBuf> = entries.iter().filter(is_read).collect();
        for entry in &entries {
            let why = match entry.is_dir() {
                _ if entry.ends_with(".git") => continue,
                _ if self.named_sources.contains(entry) => IS_SOURCE,
                _ if is_hidden(entry) => "it is hidden",
                true if recursive => {
                    self.directory(entry, recursive);
                    continue;
                }
                true => "it is a directory, which only -R reads",
                // The other file is probably made from this one.
                false if Format::of_path(entry) == Some(Format::Yaml) && self.is_candidate(&entry.with_extension("json")) => {
                    "a JSON file has the same name"
                }
                false if is_read(&entry) => {
                    self.file(entry, false);
                    continue;
                }
                false => "its name does not end in .json, .toml, .yaml or .yml",
            };
            self.found.skipped.push(Skipped::beside(entry, why, &read));
        }
    }

    /// Whether a file exists and can contain definitions. The first pass cannot know that yet.
    fn is_candidate(&self, path: &Path) -> bool {
        !self.only_finds_sources && path.is_file() && !self.named_sources.contains(path)
    }

    /// `is_named`: the file is an argument, and was not just found in a directory.
    fn file(&mut self, path: &Path, is_named: bool) {
        let source = path.display().to_string();
        // `/dev/stdin` is a link to a file if the shell has redirected it, but nothing is beside it.
        self.origin =
            (path.is_file() && !path.starts_with("/dev/fd") && path != Path::new("/dev/stdin")).then(|| path.to_owned());
        if self.only_finds_sources && self.origin.is_none() {
            return;
        }
        let (text, parsed) = match self.read_before.remove(path) {
            Some((text, parsed)) => (text, Some(parsed)),
            None => match encoding::read_file(path) {
                Ok(text) => (text, None),
                Err(error) => return self.errors.push(format!("{source}: {error}")),
            },
        };
        if self.only_finds_sources {
            // Errors of the first pass must not stop it.
            self.errors.clear();
            if !text.contains("files") || !text.contains("source") {
                return;
            }
        }
        let format = Format::of_path(path).unwrap_or_else(|| Format::of_text(&text));
        // This is what a failed `PROGRAM > apps.json` leaves.
        if text.trim().is_empty() || (format == Format::Yaml && text.trim() == "null") {
            return self.found.skipped.push(Skipped::lost(path, "it is empty"));
        }
        // The output of a remote flake must not read the variables and files of the user.
        if is_named
            && !path.starts_with(file_sources::NIX_STORE)
            && self.compose_files.take(&source, self.origin.as_deref(), format, &text)
        {
            return;
        }
        let parsed = parsed.unwrap_or_else(|| format.parse(&text));
        if self.only_finds_sources {
            self.read_before.insert(path.to_owned(), (text.clone(), parsed.clone()));
        }
        let is_of_another_program = match &parsed {
            _ if is_named || format != Format::Yaml => false,
            Ok(values) => !values.is_empty() && !values.iter().any(has_definitions),
            Err(_) => {
                let mut keys = text.split([' ', '\t', '\n', '{']).filter_map(|word| word.strip_suffix(':'));
                !keys.any(|key| KEYS_OF_BROKEN_FILE.contains(&key))
            }
        };
        if is_of_another_program {
            let has_lost_name =
                |value: &Value| ["cmd", "instances", "schedule", "parents"].iter().any(|key| value.get(key).is_some());
            return self.found.skipped.push(match parsed {
                _ if text.contains('\0') => Skipped::lost(path, "it is not text"),
                Ok(values) if values.iter().any(has_lost_name) => Skipped::lost(path, "it has neither \"id\" nor \"name\""),
                _ if drover_compose::is_compose(&text) => {
                    Skipped::beside(path, "a Compose file is only read if -f names it", &[])
                }
                _ => Skipped::beside(path, "it contains no app and no job", &[]),
            });
        }
        self.parsed(&source, parsed);
    }

    /// Translates the Compose files, and reads the result like a file in the directory of the project.
    fn project(&mut self, args: &ComposeArgs) {
        if let Some(path) = self.compose_files.unread_override(args) {
            self.found.warnings.push(format!("{} is not read; as in Compose, name it too", path.display()));
        }
        let Some(project) = std::mem::take(&mut self.compose_files).translate(args) else {
            return self
                .errors
                .extend(args.is_used().then(|| "an option for Compose files is given, but no such file".to_owned()));
        };
        let Project { source, directory, translation } = &project;
        let line = |finding: &drover_compose::Finding| match source.split(", ").any(|file| file == finding.key) {
            true => finding.to_string(),
            false => format!("{source}: {finding}"),
        };
        self.found.warnings.extend(translation.reports.iter().map(line));
        self.found.warnings.extend(translation.grant.clone());
        self.errors.extend(translation.refusals.iter().map(line));
        self.origin = Some(directory.join("compose.yaml"));
        for (service, app) in &translation.apps {
            // What is left of a refused service would only add errors that follow from the first.
            let key = format!("services.{service}.");
            if !translation.refusals.iter().any(|refusal| format!("{}.", refusal.key).starts_with(&key)) {
                self.value(source, app.clone(), Some(Kind::App));
            }
        }
        self.found.project = Some(project);
    }

    fn parsed(&mut self, source: &str, parsed: Parsed) {
        self.has_unparsed |= parsed.is_err();
        match parsed {
            Ok(mut values) => {
                let errors = self.variables.substitute(&mut values);
                if errors.is_none() && values.iter().any(|value| variables::is_mentioned(&value.to_string())) {
                    self.found.warnings.push(format!("{source}: it has no vars, so ${{var.NAME}} stays as it is"));
                }
                match errors.filter(|errors| !errors.is_empty()) {
                    // The rest of the file would only add errors that follow from these.
                    Some(errors) => self.errors.extend(errors.iter().map(|why| format!("{source}: {why}"))),
                    None => values.into_iter().for_each(|value| self.value(source, value, None)),
                }
            }
            // TOML errors show the position in several lines.
            Err(error) => self.errors.extend(error.trim_end().lines().map(|line| format!("{source}: {line}"))),
        }
    }

    /// `list` is the kind of the list that contains the value.
    fn value(&mut self, source: &str, value: Value, list: Option<Kind>) {
        match value {
            _ if self.errors.len() > ERRORS_MAX => {}
            Value::Array(items) => items.into_iter().for_each(|item| self.value(source, item, list)),
            Value::Object(map) => {
                if let Err(why) = self.object(source, map, list) {
                    self.errors.push(format!("{source}: {why}"));
                }
            }
            _ => self.errors.push(format!("{source}: expected an app or a job, found {value}")),
        }
    }

    fn object(&mut self, source: &str, mut map: Map<String, Value>, list: Option<Kind>) -> Result<(), String> {
        // Editors read it. The schema itself is often kept beside the files.
        if map.remove("$schema").is_some() && map.contains_key("$defs") {
            return Ok(());
        }
        // The output of `drover jobs show -o json`.
        if map.contains_key("apiVersion")
            && let Some(Value::Object(definition)) = map.remove("definition")
        {
            return self.object(source, definition, list);
        }
        let text = |key: &str| match map.get(key) {
            None | Some(Value::Null) => Ok(None),
            Some(Value::String(text)) => Ok(Some(text.clone())),
            Some(other) => Err(format!("{key:?} must be a string, and is {other}")),
        };
        let has = |keys: &[&str]| keys.iter().any(|key| map.contains_key(*key));
        match (text("id")?, text("name")?) {
            (_, Some(name)) if list == Some(Kind::Notifier) => {
                if self.is_new(source, format!("notifier {name}")) {
                    self.found.notifiers.insert(name, Value::Object(map));
                }
            }
            (_, None) if list == Some(Kind::Notifier) => {
                return Err("\"notifiers\" must be a list ([[notifiers]] in TOML) whose items have \"name\"".to_owned());
            }
            (Some(id), None) if list == Some(Kind::Job) => {
                return Err(format!("{id:?} is in \"jobs\", but has an \"id\" as an app has; a job has a \"name\""));
            }
            (Some(_), _) if has(&["apps", "groups"]) => {
                return Err("groups are not supported here; list the apps themselves, or use drover groups deploy".to_owned());
            }
            (Some(id), _) if list != Some(Kind::Job) => {
                let id = format!("/{}", id.trim_matches('/'));
                map.insert("id".to_owned(), Value::String(id.clone()));
                if let Some(app) = self.definition(source, Kind::App, &id, map) {
                    self.found.apps.insert(id, app);
                }
            }
            (_, Some(name)) if has(&["schedule", "parents"]) || list == Some(Kind::Job) => {
                // The API would run it once, immediately, as Chronos does.
                if !has(&["schedule", "parents"]) {
                    map.insert("parents".to_owned(), Value::Array(Vec::new()));
                }
                if list == Some(Kind::App) {
                    self.found.warnings.push(format!("{source}: {name} is a job; move it from \"apps\" to \"jobs\""));
                }
                if let Some(job) = self.definition(source, Kind::Job, &name, map) {
                    self.found.jobs.push((name, job));
                }
            }
            (_, Some(name)) if has(&["webhook", "mail", "job"]) => {
                return Err(format!("notifier {name:?} must be in a list \"notifiers\" ([[notifiers]] in TOML)"));
            }
            (_, Some(name)) => {
                return Err(format!(
                    "job {name:?} needs \"schedule\" or \"parents\", or must be in a list \"jobs\" to run on request; an app needs an \"id\""
                ));
            }
            (_, None) if has(&["apps", "jobs", "notifiers"]) => {
                for (key, kind) in [("apps", Kind::App), ("jobs", Kind::Job), ("notifiers", Kind::Notifier)] {
                    map.remove(key)
                        .filter(|items| !items.is_null())
                        .into_iter()
                        .for_each(|items| self.value(source, items, Some(kind)));
                }
                // As in Compose files, `x-` marks a place for YAML anchors.
                let unknown = map.keys().filter(|key| !key.starts_with("x-"));
                self.errors
                    .extend(unknown.map(|key| format!("{source}: unknown member {key:?} next to \"apps\" and \"jobs\"")));
            }
            (_, None) => return Err(why_unnamed(&map, list)),
        }
        Ok(())
    }

    /// Converts the units of a definition, reads the sources of its files, and warns about it. `None` if it is a duplicate.
    fn definition(&mut self, source: &str, kind: Kind, name: &str, map: Map<String, Value>) -> Option<Value> {
        let what = format!("{} {name}", if kind == Kind::App { "app" } else { "job" });
        let mut definition = Value::Object(map);
        if self.only_finds_sources {
            self.origin.iter().for_each(|origin| self.seen_sources.add(&definition, origin));
            return None;
        }
        units::convert(&mut definition, shape::Shape::of_file());
        let errors = file_sources::replace(&mut definition, self.origin.as_deref());
        self.errors.extend(errors.iter().map(|why| format!("{source}: {what}: {why}")));
        let mut warn = |why: &str| self.found.warnings.push(format!("{source}: {what}: {why}"));
        for member in ["cmd", "command"] {
            if definition[member].as_str().is_some_and(|command| command.contains("\r\n")) {
                warn(&format!("{member}: has lines that end in \\r\\n; a shell takes the \\r for a part of the last word"));
            }
        }
        for file in definition["files"].as_array().into_iter().flatten() {
            let first = file["text"].as_str().and_then(|text| text.split('\n').next()).unwrap_or_default();
            if first.starts_with("\u{feff}#!") || (first.starts_with("#!") && first.ends_with('\r')) {
                warn(&format!(
                    "files: {} cannot be executed; save it with \\n in place of \\r\\n, and without a byte order mark",
                    file["path"]
                ));
            }
        }
        if kind == Kind::Job && definition["mem"].as_f64() == Some(0.0) {
            warn("mem: 0 means the default, not no limit");
        }
        if let Some(mebibytes) = definition["mem"].as_f64().filter(|mem| *mem > 0.0 && *mem < USEFUL_MEMORY_MIN) {
            let size = crate::text::size((mebibytes * 1048576.0) as u64);
            warn(&format!(
                "mem: {size} is too little for most programs, which are killed at this limit; a number without a unit is in MiB"
            ));
        }
        self.is_new(source, what).then_some(definition)
    }

    fn is_new(&mut self, source: &str, what: String) -> bool {
        match self.found.sources.get(&what) {
            None => {
                self.found.sources.insert(what, source.to_owned());
                true
            }
            Some(first) => {
                self.errors.push(format!("{source}: {what} is already defined in {first}"));
                false
            }
        }
    }
}

/// Whether a document is meant for drover, even if it has errors.
fn has_definitions(value: &Value) -> bool {
    let has = |keys: &[&str]| keys.iter().any(|key| value.get(key).is_some());
    match value {
        Value::Array(items) => items.iter().any(has_definitions),
        // The workflows of several CI systems have a table `jobs`, and many programs have a `name` with an `image`.
        _ => {
            has(&["apps", "app"])
                || value["jobs"].is_array()
                || value["notifiers"].as_array().is_some_and(|all| all.iter().any(is_notifier))
                || (has(&["id", "name"]) && has(&OWN_KEYS))
                || (has(&["id"]) && has(&["image", "system"]))
        }
    }
}

/// Other programs, such as Grafana, have `notifiers` too.
fn is_notifier(value: &Value) -> bool {
    ["webhook", "mail", "job"].iter().any(|key| value.get(key).is_some())
}

/// The error for an object that has no `id`, `name`, `apps` or `jobs`.
fn why_unnamed(map: &Map<String, Value>, list: Option<Kind>) -> String {
    let neither = "an app needs an \"id\", a job needs a \"name\"; this has neither";
    let keys: Vec<String> = map.keys().take(5).map(|key| format!("{key:?}")).collect();
    let near = |key: &String| Some((key.clone(), members::near(key, ["id", "name", "apps", "jobs", "notifiers"].into_iter())?));
    match (list, map.iter().filter(|(_, value)| !value.is_null()).find_map(|(key, _)| near(key))) {
        _ if map.is_empty() || map.contains_key("id") || map.contains_key("name") => neither.to_owned(),
        (Some(kind), _) if map.values().all(Value::is_object) => {
            let (list, key) = if kind == Kind::App { ("apps", "id") } else { ("jobs", "name") };
            format!(
                "\"{list}\" must be a list ([[{list}]] in TOML) whose items have \"{key}\", not a table with {}",
                keys.join(", ")
            )
        }
        _ if map.get("app").is_some_and(Value::is_object) => {
            "\"app\" is unknown; put its members at the top, or into a list \"apps\"".to_owned()
        }
        (_, Some((key, near))) => format!("{neither}, but {key:?}; did you mean {near:?}?"),
        _ => format!("{neither}, but {}", keys.join(", ")),
    }
}
