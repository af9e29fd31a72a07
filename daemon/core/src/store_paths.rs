//! Paths of the Nix store that a task names. The node fetches them before it starts the task, and keeps them while the
//! task exists.
//!
//! They are recognised by their format in all texts of a task: command, arguments, environment, unit properties and the
//! commands of checks. Nix detects references in the same way. A definition that was rendered by NixOS therefore needs
//! no separate list, which could be out of date. Derivations (`….drv`) are ignored, because nodes do not build.

use crate::app::App;
use crate::app_spec;
use crate::download::Source;
use crate::health::{Checks, Probe};
use crate::job::Job;
use crate::task::{Program, TaskSpec};
use crate::template::Template;
use crate::time::Millis;
use std::collections::BTreeSet;
use std::fmt;

/// Location of the store. Another location would mean another store with other paths.
const STORE: &str = "/nix/store/";

/// Length of the hash at the start of a path, and its alphabet, which lacks `e`, `o`, `t` and `u`.
const HASH_BYTES: usize = 32;
const HASH_ALPHABET: &[u8] = b"0123456789abcdfghijklmnpqrsvwxyz";

/// Maximum length of the name after the hash.
const NAME_BYTES_MAX: usize = 211;

/// Maximum number of paths that a task may name. Their references do not count.
pub const PATHS_MAX: usize = 256;

/// How long a node may take to fetch the paths of a task with all references.
pub const FETCH_TIMEOUT: Millis = Millis::from_secs(3600);

/// A path directly below `/nix/store`. Its format is always valid, so it is safe on a command line.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct StorePath(String);

impl StorePath {
    /// The last component: `<hash>-<name>`.
    pub fn name(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for StorePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{STORE}{}", self.0)
    }
}

/// Returns the store paths in a text, including those that are followed by more components
/// (`/nix/store/…-hello/bin/hello`).
pub fn in_text(text: &str) -> impl Iterator<Item = StorePath> {
    text.match_indices(STORE).filter_map(|(at, _)| {
        let rest = &text[at + STORE.len()..];
        let end = rest.bytes().position(|byte| !is_of_a_name(byte)).unwrap_or(rest.len());
        let name = &rest[..end];
        is_path(name).then(|| StorePath(name.to_owned()))
    })
}

/// Whether a text is one store path, and nothing else.
pub fn is_whole_path(text: &str) -> bool {
    in_text(text).next().is_some_and(|path| path.to_string() == text)
}

fn is_of_a_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"+-._?=".contains(&byte)
}

fn is_path(name: &str) -> bool {
    let Some((hash, name)) = name.as_bytes().split_at_checked(HASH_BYTES) else { return false };
    let is_hash = hash.iter().all(|byte| HASH_ALPHABET.contains(byte));
    is_hash && (2..=NAME_BYTES_MAX + 1).contains(&name.len()) && name[0] == b'-' && !name.ends_with(b".drv")
}

/// Returns the store paths that a task names.
pub fn of_task(spec: &TaskSpec) -> BTreeSet<StorePath> {
    of(spec.template(), &mut spec.env.iter().map(|(_, value)| value))
}

/// Returns the store paths that the instances of an app name. Its labels are part of their environment.
pub fn of_app(app: &App) -> BTreeSet<StorePath> {
    let labels = app.labels.iter().filter(|(key, value)| app_spec::reaches_instances(key, value)).map(|(_, value)| value);
    of(app.template(), &mut app.env.values().chain(labels).map(String::as_str))
}

/// Returns the store paths that a run of a job with these additional `arguments` names.
pub fn of_run(job: &Job, arguments: &[String]) -> BTreeSet<StorePath> {
    of(job.template(), &mut job.env.values().chain(arguments).chain([&job.contact]).map(String::as_str))
}

/// The paths in a template and in `more` texts. A task with an image has none: its paths are those of the image.
fn of<'a>(template: Template<'a>, more: &mut dyn Iterator<Item = &'a str>) -> BTreeSet<StorePath> {
    if template.image.is_some() {
        return BTreeSet::new();
    }
    let own = of_program(template.program).chain(of_checks(template.checks)).chain(template.properties.values());
    let sources = template.options.downloads.iter().filter_map(|download| download.source().ok());
    let copied = sources.filter_map(|source| if let Source::Node(path) = source { Some(path) } else { None });
    let mut paths = BTreeSet::new();
    // Most texts are shorter than any path, and a search takes time to prepare.
    for text in own.map(String::as_str).chain(copied).chain(more).filter(|text| text.len() > STORE.len() + HASH_BYTES) {
        paths.extend(in_text(text));
    }
    paths
}

/// Additional time that a task may take to start, to fetch its store paths or to pull its image, and for its downloads.
pub fn fetch_time(spec: &TaskSpec) -> Millis {
    let has_paths_or_image = spec.image.is_some() || !of_task(spec).is_empty();
    Millis(FETCH_TIMEOUT.0 * (u64::from(has_paths_or_image) + u64::from(!spec.options.downloads.is_empty())))
}

/// Returns an error if a task names too many paths.
pub fn check(paths: &BTreeSet<StorePath>) -> Option<String> {
    let count = paths.len();
    (count > PATHS_MAX).then(|| format!("must name at most {PATHS_MAX} paths of the Nix store; {count} are named"))
}

fn of_program(program: &Program) -> impl Iterator<Item = &String> {
    match program {
        Program::Shell(line) => std::slice::from_ref(line),
        Program::Argv(words) => words,
    }
    .iter()
}

fn of_checks(checks: &Checks) -> impl Iterator<Item = &String> {
    checks.health.iter().filter_map(|check| match &check.probe {
        Probe::Command(line) => Some(line),
        Probe::Http { .. } | Probe::Tcp(_) => None,
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::health::HealthCheck;
    use crate::ids::AppId;

    /// Returns a path whose hash consists of one character.
    pub(crate) fn path(hash: char, name: &str) -> String {
        format!("{STORE}{}-{name}", hash.to_string().repeat(HASH_BYTES))
    }

    fn check(text: &str, expect: &[&str]) {
        let found: Vec<String> = in_text(text).map(|path| path.to_string()).collect();
        assert_eq!(found, expect, "{text}");
    }

    #[test]
    fn paths_are_found_anywhere_in_a_text() {
        let (hello, bash) = (path('a', "hello-2.12.1"), path('b', "bash_x+y"));
        check(&format!("exec {hello}/bin/hello --greeting=hi"), &[&hello]);
        check(&format!("-I{hello}/include:{bash}/bin,'{bash}'"), &[&hello, &bash, &bash]);
        check(&format!("file://{hello}"), &[&hello]);
        check(&hello, &[&hello]);
    }

    #[test]
    fn invalid_paths_are_ignored() {
        for text in [
            "/nix/store/",
            "/nix/store/.links",
            "/nix/store/hello",
            // References that were removed from a program on purpose have such a hash.
            &path('e', "hello"),
            &path('a', ""),
            &path('a', "hello").replace("a-", "a/"),
            &path('a', "hello").replace("/nix", "/gnu"),
            &path('a', &"x".repeat(NAME_BYTES_MAX + 1)),
            // Nodes do not build derivations.
            &path('a', "hello.drv"),
            &format!("{}!out", path('a', "hello.drv")),
            "/nix/store/ääääääääääääääääääää-x",
        ] {
            check(text, &[]);
        }
        check(&path('a', &"x".repeat(NAME_BYTES_MAX)), &[&path('a', &"x".repeat(NAME_BYTES_MAX))]);
    }

    fn names(paths: &BTreeSet<StorePath>) -> Vec<String> {
        paths.iter().map(|path| path.name()[HASH_BYTES + 1..].to_owned()).collect()
    }

    #[test]
    fn masters_and_nodes_find_the_same_paths_in_an_app() {
        let mut app = App::new(AppId::parse("/web").unwrap(), Program::Shell(path('a', "command")));
        app.env.insert("A".into(), path('b', "variable"));
        app.labels.insert("A".into(), path('c', "label"));
        app.labels.insert("B".into(), format!("{}{}", path('d', "left-out"), " ".repeat(512)));
        app.properties.insert("ReadOnlyPaths".into(), path('f', "property"));
        let probe = Probe::Command(path('g', "check"));
        let health =
            HealthCheck { probe, grace: Millis(0), interval: Millis(0), timeout: Millis(0), max_failures: 3, delay: Millis(0) };
        app.checks.health.push(health);
        let found = of_app(&app);
        assert_eq!(names(&found), ["command", "variable", "label", "property", "check"]);
        assert_eq!(of_task(&app_spec::largest_spec(&app)), found);
    }

    #[test]
    fn the_number_of_paths_is_limited() {
        let many = |count: usize| (0..count).map(|number| path('a', &number.to_string())).collect::<Vec<_>>().join(" ");
        assert_eq!(super::check(&in_text(&many(PATHS_MAX)).collect()), None);
        assert!(super::check(&in_text(&many(PATHS_MAX + 1)).collect()).unwrap().contains("257 are named"));
    }
}
