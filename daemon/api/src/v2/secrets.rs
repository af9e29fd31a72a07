//! Marathon's spelling of secrets: the names in `secrets`, and the entries of `container.volumes` that are files with a secret.
//!
//! An app is returned as it was written. Marathon's clients expect each secret in `secrets`, so one without a name of its own is there under
//! its path.

use super::error::ValidationErrors;
use crate::read::{JsonField, SecretScope};
use crate::secret::Secret;
use crate::template::files::normalised;
use crate::template::secrets::{FILE_MODE, RefView, ValueView, read_aliases, read_ref};
use drover_core::model::apps::app::App;
use drover_core::model::cluster::secret::SecretRef;
use drover_core::model::ids::SecretName;
use drover_core::model::tasks::container::HostVolume;
use drover_core::model::tasks::file::{FileContent, TaskFile};
use drover_core::model::tasks::image::SANDBOX;
use drover_core::model::tasks::secret_template::SecretVariable;
use itertools::Itertools;
use serde::Serialize;
use std::collections::BTreeMap;

/// The beginning of the paths of a [`placeholder`].
const PLACEHOLDER: &str = "/.drover-secret";

/// An entry of `secrets`.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonSecret"))]
pub(super) struct SourceView<'a> {
    source: &'a str,
}

/// An entry of `container.volumes` for a secret.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "MarathonSecretVolume"))]
#[serde(rename_all = "camelCase")]
pub(super) struct SecretVolumeView<'a> {
    container_path: &'a str,
    secret: &'a str,
}

/// Reads `secrets` of the app `at` into `app`, before all other members that name secrets. Returns the secrets of its volumes by their
/// `containerPath`. They are not among its files until [`add_volumes`], so that `files` replaces only the others.
pub(super) fn read(at: &JsonField<'_>, app: &mut App, errors: &mut ValidationErrors) -> Vec<(String, SecretRef)> {
    if let Some(secrets) = at.get("secrets") {
        set_aliases(app, read_aliases(&secrets, errors));
    }
    at.set_secret_scope(SecretScope { group: app.id.group(), aliases: app.secret_notation.aliases.clone() });
    let kept = in_volumes(app).map(|(path, secret)| (path.to_owned(), secret.clone())).collect_vec();
    let written = std::mem::take(&mut app.secret_notation.volumes);
    app.options.files.retain(|file| !written.contains_key(&file.path));
    let Some(container) = at.get("container") else { return kept };
    // The reader of the container reports a wrong list.
    let items = container.get("volumes").and_then(|list| list.list(&mut ValidationErrors::default()));
    items.iter().flatten().filter_map(|item| read_volume(item, errors)).collect_vec()
}

/// Adds the files of volumes to an app. A relative path of a volume in an image is in its sandbox.
pub(super) fn add_volumes(app: &mut App, volumes: Vec<(String, SecretRef)>) {
    for (container_path, secret) in volumes {
        let is_in_sandbox = app.container.is_some() && !container_path.starts_with('/');
        let path = if is_in_sandbox { format!("{SANDBOX}/{container_path}") } else { container_path.clone() };
        app.secret_notation.volumes.insert(path.clone(), container_path);
        app.options.files.push(TaskFile {
            path,
            content: FileContent::Secret(secret),
            mode: FILE_MODE,
            owner: None,
            is_writable: false,
            store_paths: Vec::new(),
        });
    }
    app.options.files.sort_by(|a, b| a.path.cmp(&b.path));
}

/// If an entry of `container.volumes` is a secret: a valid path of the node that keeps its position until [`remove_entries`].
pub(super) fn placeholder(item: &JsonField<'_>) -> Option<HostVolume> {
    item.get("secret").filter(|secret| !secret.is_blank())?;
    let path = format!("{PLACEHOLDER}-{}", item.name());
    Some(HostVolume { container_path: path.clone(), host_path: path, is_writable: false })
}

/// Removes the entries for secrets from the paths of the node, after the errors of the others have been reported with their positions.
pub(super) fn remove_entries(app: &mut App) {
    if let Some(container) = &mut app.container {
        container.options.volumes.retain(|volume| !volume.container_path.starts_with(PLACEHOLDER));
    }
}

/// The `env` of an app.
pub(super) fn env(app: &App) -> BTreeMap<&str, ValueView<'_>> {
    let plain = app.env.iter().map(|(name, value)| (name.as_str(), ValueView::Plain(Secret(value.as_str()))));
    let named = app
        .options
        .secret_env
        .iter()
        .map(|(name, secret)| (name.as_str(), ValueView::of(secret, |secret| reference(app, secret))));
    plain.chain(named).collect()
}

/// How an app names a secret.
pub(super) fn reference<'a>(app: &'a App, secret: &'a SecretRef) -> RefView<'a> {
    RefView { secret: name_in(&app.secret_notation.aliases, secret) }
}

/// The `secrets` of an app.
pub(super) fn sources(app: &App) -> BTreeMap<&str, SourceView<'_>> {
    let used =
        app.options.secret_variables().chain(app.options.pull_secrets()).chain(in_volumes(app).map(|(_, secret)| secret));
    let used = used.map(|secret| (reference(app, secret).secret, &secret.name));
    let aliases = app.secret_notation.aliases.iter().map(|(alias, name)| (alias.as_str(), name));
    aliases.chain(used).map(|(alias, name)| (alias, SourceView { source: name.as_str() })).collect()
}

/// The secrets in `container.volumes` of an app.
pub(super) fn volumes(app: &App) -> impl Iterator<Item = SecretVolumeView<'_>> {
    in_volumes(app).map(|(container_path, secret)| SecretVolumeView { container_path, secret: reference(app, secret).secret })
}

/// Changes an app that still has the secrets of its current definition: a name with another source now stands for that.
fn set_aliases(app: &mut App, new: BTreeMap<String, SecretName>) {
    let (options, notation) = (&mut app.options, &mut app.secret_notation);
    let volumes = options.files.iter_mut().filter(|file| notation.volumes.contains_key(&file.path));
    let volumes =
        volumes.filter_map(|file| if let FileContent::Secret(secret) = &mut file.content { Some(secret) } else { None });
    let of_sidecars = options.init.iter_mut().chain(&mut options.sidecars);
    let of_sidecars = of_sidecars.flat_map(|one| whole(&mut one.secret_env).chain(&mut one.pull_secret));
    for secret in whole(&mut options.secret_env).chain(&mut options.pull_secret).chain(volumes).chain(of_sidecars) {
        if let Some(source) = new.get(name_in(&notation.aliases, secret)) {
            secret.name = source.clone();
        }
    }
    notation.aliases = new;
}

fn whole(env: &mut BTreeMap<String, SecretVariable>) -> impl Iterator<Item = &mut SecretRef> {
    env.values_mut().filter_map(|value| if let SecretVariable::Whole(secret) = value { Some(secret) } else { None })
}

fn in_volumes(app: &App) -> impl Iterator<Item = (&str, &SecretRef)> {
    app.options.files.iter().filter_map(|file| match &file.content {
        FileContent::Secret(secret) => Some((app.secret_notation.volumes.get(&file.path)?.as_str(), secret)),
        FileContent::Stored(_) | FileContent::Template(_) => None,
    })
}

fn name_in<'a>(aliases: &'a BTreeMap<String, SecretName>, secret: &'a SecretRef) -> &'a str {
    aliases.iter().find(|(_, name)| **name == secret.name).map_or(secret.name.as_str(), |(alias, _)| alias.as_str())
}

fn read_volume(item: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<(String, SecretRef)> {
    let secret = read_ref(&item.get("secret").filter(|secret| !secret.is_blank())?, errors);
    for other in ["hostPath", "persistent"].into_iter().filter_map(|name| item.get(name)).filter(|other| !other.is_blank()) {
        other.error(errors, "must be left out in an entry with `secret`");
    }
    let path = item.get("containerPath").and_then(|path| path.value.as_str()).unwrap_or_default();
    let path = normalised(path).map_err(|why| errors.push(&format!("{}/containerPath", item.path), why));
    path.ok().zip(secret)
}

#[cfg(test)]
mod tests {
    use crate::chronos;
    use crate::members::Search;
    use crate::secret::reveal;
    use crate::v2::app::App as AppView;
    use crate::v2::definition::{AppUpdate, Mode, read_app};
    use crate::v2::embed::Embed;
    use drover_core::model::apps::app::App;
    use drover_core::model::jobs::job::JobRecord;
    use drover_core::model::tasks::task_options::TaskOptions;
    use drover_core::model::time::Timestamp;
    use drover_core::state::JobEntry;
    use serde_json::{Value, json};

    fn read(mut document: Value, mode: Mode, current: Option<&App>) -> Result<App, Vec<String>> {
        document["id"] = "/shop/web".into();
        document["version"].take();
        match read_app(&document, None, mode, |_| current, &mut Search::default()) {
            Ok(AppUpdate::Definition(app)) => Ok(*app),
            Err(crate::v2::Error::Invalid(errors)) => Err(errors.iter().map(|(path, _)| path.to_owned()).collect()),
            other => panic!("{other:?}"),
        }
    }

    fn shown(app: &App) -> Value {
        reveal(true, || json!(AppView::definition(app, &Embed::default())))
    }

    fn names(options: &TaskOptions) -> String {
        options.secrets().map(|secret| secret.name.as_str()).collect::<Vec<_>>().join(" ")
    }

    fn of_marathon() -> Value {
        json!({
            "env": {"A": "1", "B": {"secret": "db"}},
            "secrets": {"db": {"source": "/shop/db"}, "pull": {"source": "/registry"}, "tls": {"source": "/shop/tls.key"}},
            "container": {
                "type": "MESOS",
                "docker": {"image": "nginx", "pullConfig": {"secret": "pull"}},
                "volumes": [{"containerPath": "/srv", "hostPath": "/srv", "mode": "RO"}, {"containerPath": "key", "secret": "tls"}],
            },
        })
    }

    #[test]
    fn an_app_is_returned_as_it_was_written_and_can_be_sent_back() {
        let volumes = json!([{"containerPath": "key", "secret": "tls"}]);
        for (document, mode, expected) in [
            (of_marathon(), Mode::Full, "/shop/db /registry /shop/tls.key"),
            (
                json!({"cmd": "x", "container": {"type": "MESOS", "volumes": volumes}, "secrets": {"tls": {"source": "/tls"}}}),
                Mode::Full,
                "/tls",
            ),
            (
                json!({"cmd": "x", "env": {"A": {"secret": "a"}, "B": {"secret": "../B"}}, "files": [{"path": "c", "secret": "c"}]}),
                Mode::Apply,
                "/shop/a /B /shop/c",
            ),
        ] {
            let app = read(document.clone(), mode, None).unwrap();
            assert_eq!(names(&app.options), expected);
            for member in ["/env", "/secrets", "/container/volumes", "/container/docker/pullConfig", "/files"] {
                assert!(
                    mode == Mode::Apply || shown(&app).pointer(member) == document.pointer(member),
                    "{member}: {}",
                    shown(&app)
                );
            }
            for mode in [Mode::Full, Mode::Partial, Mode::Apply] {
                assert_eq!(read(shown(&app), mode, Some(&app)).as_ref(), Ok(&app), "{mode:?}");
            }
        }
    }

    #[test]
    fn a_partial_update_changes_only_the_secrets_of_its_members() {
        let app = read(of_marathon(), Mode::Full, None).unwrap();
        assert_eq!(app.options.files[0].path, "/mnt/mesos/sandbox/key");
        for (update, expected) in [
            (json!({"instances": 2}), "/shop/db /registry /shop/tls.key"),
            (json!({"files": []}), "/shop/db /registry /shop/tls.key"),
            (json!({"env": {}}), "/registry /shop/tls.key"),
            (json!({"env": {"C": {"secret": "tls"}}}), "/shop/tls.key /registry /shop/tls.key"),
            (json!({"container": {"docker": {"image": "nginx"}}}), "/shop/db"),
            (json!({"secrets": {"db": {"source": "new/db"}, "tls": {"source": "/tls"}}}), "/new/db /registry /tls"),
        ] {
            assert_eq!(names(&read(update.clone(), Mode::Partial, Some(&app)).unwrap().options), expected, "{update}");
        }
    }

    #[test]
    fn all_errors_are_reported_together() {
        let document = json!({
            "cmd": "x",
            "env": {"A": {"secret": "a b"}, "B": {}, "C": {"secret": "c", "key": "k"}, "D=": {"secret": "d"}},
            "secrets": {"/x": {"source": "/y"}, "e": {}, "f": {"source": "/"}},
            "container": {"docker": {"image": "nginx", "pullConfig": {"secret": 1}}, "volumes": [{"secret": "s", "hostPath": "/a"}]},
        });
        let mut paths = read(document, Mode::Full, None).unwrap_err();
        paths.sort();
        let expected = "/container/docker/pullConfig/secret /container/volumes(0)/containerPath /container/volumes(0)/hostPath \
                        /env/A/secret /env/B /env/C /env/D= /secrets//x /secrets/e /secrets/f/source";
        assert_eq!(paths.join(" "), expected);
    }

    #[test]
    fn a_job_keeps_its_secrets_when_it_is_sent_back() {
        let read = |document: Value| {
            let (mut jobs, errors) = chronos::read_applied(&[document], Timestamp(0));
            assert!(errors.is_empty(), "{errors:?}");
            jobs.remove(0).job
        };
        let job = read(json!({
            "name": "a", "group": "/shop", "parents": ["b"], "env": {"A": "1", "B": {"secret": "db"}},
            "container": {"image": "postgres", "pullConfig": {"secret": "/registry"}},
        }));
        assert_eq!(names(&job.options), "/shop/db /registry");
        let entry = JobEntry { job: job.clone(), record: JobRecord::default() };
        let document = reveal(true, || json!(chronos::job(&entry, chronos::Version::Three)));
        assert_eq!(read(document.clone()), job);
        let (kind, now) = (chronos::Kind::Dependent, Timestamp(0));
        assert_eq!(chronos::keep_own_members(chronos::read_job(&document, kind, now), &document, kind, &entry, now), Ok(job));
    }
}
