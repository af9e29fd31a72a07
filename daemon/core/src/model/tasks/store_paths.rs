//! Paths of the Nix store that a task names. The node fetches them before it starts the task, and keeps them while the
//! task exists.
//!
//! They are recognised by their format in all texts of a task: command, arguments, environment, unit properties, files and the
//! commands of checks. Nix detects references in the same way. A definition that was rendered by NixOS therefore needs
//! no separate list, which could be out of date. Derivations (`….drv`) are ignored, because nodes do not build.

use crate::model::apps::app::App;
use crate::model::apps::app_spec;
use crate::model::apps::sidecar::INIT_TIMEOUT_DEFAULT;
use crate::model::jobs::job::Job;
use crate::model::tasks::download::Source;
use crate::model::tasks::health::Probe;
use crate::model::tasks::nix_path::{HASH_BYTES, STORE};
use crate::model::tasks::sandbox;
use crate::model::tasks::system::BOOT_TIMEOUT;
use crate::model::tasks::task::{Program, TaskSpec};
use crate::model::tasks::template::Template;
use crate::model::time::Millis;
use std::collections::BTreeSet;

pub use crate::model::tasks::nix_path::{StorePath, in_text, is_whole_path};

/// Maximum number of paths that a task may name. Their references do not count.
pub const PATHS_MAX: usize = 256;

/// How long a node may take to fetch the paths of a task with all references.
pub const FETCH_TIMEOUT: Millis = Millis::from_secs(3600);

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

/// The paths in a template and in `more` texts. A program in an image only has the archive of that, if any: its other paths are
/// in the image. A system sees the node's store.
fn of<'a>(template: Template<'a>, more: &mut dyn Iterator<Item = &'a str>) -> BTreeSet<StorePath> {
    let mut paths = template.images().filter_map(|source| source.store_path()).collect::<BTreeSet<_>>();
    let has_image = template.image.is_some();
    let on_node = || template.options.all_sidecars().filter(|one| !one.has_image(has_image));
    let sees_store = !has_image || template.system().is_some();
    if !sees_store && on_node().next().is_none() {
        return paths;
    }
    let own = of_program(template.program).chain(of_checks(template)).chain(template.properties.values());
    let of_sidecars = on_node().flat_map(|one| of_program(&one.program).chain(one.env.values()).chain(one.properties.values()));
    let own = own.filter(|_| sees_store).chain(of_sidecars);
    let downloads = template.options.downloads.iter().chain(on_node().flat_map(|one| &one.downloads));
    let sources = downloads.filter_map(|download| download.source().ok());
    let copied = sources.filter_map(|source| if let Source::Node(path) = source { Some(path) } else { None });
    // Most texts have no path, and a search for all of them takes time to prepare.
    for text in own
        .map(String::as_str)
        .chain(copied)
        .chain(template.options.templates().map(|with_secrets| with_secrets.text.as_str()))
        .chain(template.options.files.iter().flat_map(|file| &file.store_paths).map(String::as_str))
        .chain(more)
        .filter(|text| text.len() > STORE.len() + HASH_BYTES && text.contains(STORE))
    {
        paths.extend(in_text(text));
    }
    paths
}

/// Additional time that a task may take to start, to fetch its store paths, to pull its image, and for its downloads.
pub fn fetch_time(spec: &TaskSpec) -> Millis {
    let steps = [!of_task(spec).is_empty(), spec.image.is_some(), !spec.options.downloads.is_empty()];
    Millis(FETCH_TIMEOUT.0 * steps.into_iter().map(u64::from).sum::<u64>())
}

/// Additional time that an instance may take for its `init`, its `sidecars` and its boot. Its node enforces each of these timeouts itself.
pub fn steps_time(spec: &TaskSpec) -> Millis {
    let init = spec.options.init.iter().map(|one| one.timeout.unwrap_or(INIT_TIMEOUT_DEFAULT));
    let starts = spec.options.all_sidecars().filter_map(|one| sandbox::start_timeout(&one.properties));
    // They fetch together: images or store paths, and then downloads.
    let fetches = [FETCH_TIMEOUT; 2].into_iter().filter(|_| spec.options.has_steps());
    let boot = spec.template().system().map(|_| BOOT_TIMEOUT);
    Millis(init.chain(starts).chain(fetches).chain(boot).fold(0, |sum, time| u64::saturating_add(sum, time.0)))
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

fn of_checks(template: Template<'_>) -> impl Iterator<Item = &String> {
    template.checks.health.iter().chain(template.options.status_check.as_deref()).filter_map(|check| match &check.probe {
        Probe::Command(line) => Some(line),
        Probe::Http { .. } | Probe::Tcp(_) => None,
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::model::ids::AppId;
    use crate::model::tasks::health::HealthCheck;
    use crate::model::tasks::nix_path::NAME_BYTES_MAX;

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
    fn only_a_whole_store_path_is_an_archive() {
        let archive = path('a', "web.tar.gz");
        assert_eq!(crate::model::tasks::image::check_reference(&archive), Ok(()));
        for text in
            ["/etc/shadow", "/nix/store/web.tar", &format!("{archive}/x"), &format!("{archive}/../../x"), &path('a', "web.drv")]
        {
            assert!(
                crate::model::tasks::image::check_reference(text).unwrap_err().contains("a whole path of the Nix store"),
                "{text}"
            );
        }
    }

    #[test]
    fn the_number_of_paths_is_limited() {
        let many = |count: usize| (0..count).map(|number| path('a', &number.to_string())).collect::<Vec<_>>().join(" ");
        assert_eq!(super::check(&in_text(&many(PATHS_MAX)).collect()), None);
        assert!(super::check(&in_text(&many(PATHS_MAX + 1)).collect()).unwrap().contains("257 are named"));
    }
}
