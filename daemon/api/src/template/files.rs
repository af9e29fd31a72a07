//! Reads and shows `files` of a definition. [`crate::files`] has their contents.

use super::secrets::{FILE_MODE, read_ref, read_template};
use crate::field::Read::{Any, Joint};
use crate::field::{self, Field};
use crate::files::{FILES_MAX, MODE_DEFAULT, as_text, check_sum, decode, hash_of, mode_of};
use crate::read::{JsonField, set};
use crate::schema::parts::{boolean, required, text, word};
use crate::secret::Secret;
use crate::validation::ValidationErrors;
use drover_core::model::cluster::feature::Feature;
use drover_core::model::cluster::permissions::is_within;
use drover_core::model::ids::ContentHash;
use drover_core::model::tasks::file::{FileContent, PATH_BYTES_MAX, TaskFile};
use drover_core::model::tasks::image::Container;
use drover_core::model::tasks::secret_template::TEMPLATE_BYTES_MAX;
use drover_core::model::tasks::store_paths::{PATHS_MAX, in_text};
use drover_core::model::tasks::task_options::TaskOptions;
use drover_core::node::unit::check_file_path;
use itertools::Itertools;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Longest name of a file or directory in Linux, in bytes.
const NAME_BYTES_MAX: usize = 255;

/// Longest name of a user or a group, in bytes.
const OWNER_BYTES_MAX: usize = 32;

/// A file as it is returned. It can be sent back for the same app or job.
#[derive(Debug, Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "ShownFile"))]
pub(crate) struct FileView<'a> {
    path: &'a str,
    /// The hash of its content. It would show whether a guess is right.
    #[serde(skip_serializing_if = "Option::is_none")]
    sha256: Option<Secret<&'a str>>,
    /// The secret that it contains.
    #[serde(skip_serializing_if = "Option::is_none")]
    secret: Option<&'a str>,
    /// Its text, with `${secret.NAME}`.
    #[serde(skip_serializing_if = "Option::is_none")]
    template: Option<Secret<&'a str>>,
    /// Its permissions in octal, `0644`.
    mode: String,
    /// Its user in a system.
    #[serde(skip_serializing_if = "Option::is_none")]
    owner: Option<&'a str>,
    /// Whether it is copied into a volume.
    #[serde(skip_serializing_if = "Option::is_none")]
    writable: Option<bool>,
}

impl<'a> FileView<'a> {
    pub(crate) fn of(TaskFile { path, content, mode, owner, is_writable, .. }: &'a TaskFile) -> Self {
        let (sha256, secret, template) = match content {
            FileContent::Stored(hash) => (Some(Secret(hash.as_str())), None, None),
            FileContent::Secret(secret) => (None, Some(secret.name.as_str()), None),
            FileContent::Template(template) => (None, None, Some(Secret(template.text.as_str()))),
        };
        Self {
            path,
            sha256,
            secret,
            template,
            mode: format!("{mode:04o}"),
            owner: owner.as_deref(),
            writable: is_writable.then_some(true),
        }
    }
}

#[rustfmt::skip]
const FIELDS: &[Field<TaskFile>] = &[
    ("path", text, "Where the task sees the file. Without an image, a relative path is in the task's directory.", Joint),
    ("text", word, "The content, as it is.", Joint),
    ("source", text, "In place of text: a file or directory, relative to this definition. The client reads it.", Joint),
    ("secret", text, "In place of text: the name of a secret.", Joint),
    ("template", text, "In place of text: a text with the values of secrets, as ${secret.NAME}.", Joint),
    ("base64", text, "In place of text: a binary content.", Joint),
    ("sha256", text, "In place of text: the hash of a content that this app or job already has, as the API shows it.", Joint),
    ("mode", || json!({ "type": ["string", "integer"] }), "Permissions in octal. Default: \"0644\", with secrets \"0400\".",
        Any(|at, file, errors| set(&mut file.mode, mode_of(at.value).map_err(|why| at.error(errors, why)).ok()))),
    ("owner", text, "With system: USER or USER:GROUP in it. Default: root.",
        Any(|at, file, errors| file.owner = read_owner(at, errors))),
    ("writable", boolean, "With an image: it is copied into the volume that contains its path, where the task can change it.",
        Any(|at, file, errors| set(&mut file.is_writable, at.boolean(errors)))),
];

/// The schema of one file.
pub(super) fn schema() -> Value {
    required(field::schema(FIELDS), &["path"])
}

/// Reads the list. The result is sorted by path, so that the order in a definition changes nothing.
pub(super) fn read(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<Vec<TaskFile>> {
    let mut sum = 0;
    let items = at.list_up_to(FILES_MAX, errors)?;
    let mut files: Vec<TaskFile> = items.iter().filter_map(|item| read_file(item, &mut sum, errors)).collect_vec();
    check_sum(sum).unwrap_or_else(|why| at.error(errors, why));
    let bytes = |file: &TaskFile| if let FileContent::Template(template) = &file.content { template.text.len() } else { 0 };
    if files.iter().map(bytes).sum::<usize>() > TEMPLATE_BYTES_MAX {
        at.error(
            errors,
            format!("must have at most {TEMPLATE_BYTES_MAX} bytes of templates; move what has no secrets to other files"),
        );
    }
    files.sort_by(|a, b| a.path.cmp(&b.path));
    Some(files)
}

/// Checks the paths of the files against each other and against the rest of a definition, which is at `path`.
pub(crate) fn check(
    options: &TaskOptions,
    container: Option<&Container>,
    properties: &BTreeMap<String, String>,
    path: &str,
    errors: &mut ValidationErrors,
) {
    let mut error = |file: &TaskFile, why: String| errors.push(&format!("{path}/files"), format!("{}: {why}", file.path));
    let of_node = container.into_iter().flat_map(|container| &container.options.volumes).map(|volume| &volume.container_path);
    let volumes = options.volumes.iter().map(|volume| &volume.path).chain(of_node).map(|path| path.trim_end_matches('/'));
    for (index, file) in options.files.iter().enumerate() {
        if container.is_some() && !file.path.starts_with('/') {
            error(file, "must be an absolute path, because the task runs in an image".to_owned());
        }
        if let (None, Err(why)) = (container, check_file_path(&file.path, &options.volumes, properties)) {
            error(file, why);
        }
        if options.files[..index].iter().any(|other| other.path == file.path) {
            error(file, "is in the list twice; remove one".to_owned());
        } else if let Some(inner) =
            options.files.iter().find(|other| other.path != file.path && is_within(&other.path, &file.path))
        {
            error(file, format!("cannot be a file and also the directory of {}; remove one", inner.path));
        }
        let around = options.volumes.iter().filter(|volume| is_within(&file.path, &volume.path));
        let home = around.max_by_key(|volume| volume.path.len()).filter(|volume| volume.is_own() || volume.is_shared);
        let is_plain = matches!(file.content, FileContent::Stored(_)) && file.owner.is_none();
        if file.is_writable && (container.is_none() || home.is_none() || !is_plain) {
            let why =
                "can only be writable with an image, in a volume that is its own or shared, and without secrets or an owner";
            error(file, why.to_owned());
        }
        let is_part = file.is_writable && home.is_some_and(|volume| volume.sub_path.is_some() && volume.path == file.path);
        if let Some(volume) = volumes.clone().find(|volume| !is_part && is_within(volume, &file.path)) {
            error(file, format!("is needed for the volume at {volume}; give the file another path"));
        }
    }
}

/// A file with a valid path is returned despite other errors, so that its path is checked too. Adds its size to `sum`.
fn read_file(at: &JsonField<'_>, sum: &mut usize, errors: &mut ValidationErrors) -> Option<TaskFile> {
    if !at.is_object(errors) {
        return None;
    }
    // A misspelt mode must not be ignored.
    at.reject_unknown();
    let given =
        ["text", "base64", "source", "secret", "template", "sha256"].into_iter().filter_map(|name| at.get(name)).collect_vec();
    let content = match given.as_slice() {
        [only] => read_content(only, sum, errors),
        several => {
            let names: Vec<&str> = several.iter().map(JsonField::name).collect_vec();
            let has = if names.is_empty() { "none".to_owned() } else { names.join(" and ") };
            at.error(errors, format!("must have exactly one of text, source, secret, template and base64, and has {has}"));
            None
        }
    };
    let content = content.unwrap_or_else(|| FileContent::Stored(hash_of(b"")));
    let mode = if matches!(content, FileContent::Stored(_)) { MODE_DEFAULT } else { FILE_MODE };
    let mut file = TaskFile { path: String::new(), content, mode, owner: None, is_writable: false, store_paths: Vec::new() };
    if at.cluster_has(Feature::PathsInFiles) {
        let bytes =
            given.iter().filter(|it| ["text", "base64"].contains(&it.name())).find_map(|it| decode(it.name(), it.value).ok());
        let paths = in_text(bytes.as_deref().and_then(as_text).unwrap_or_default()).unique();
        // One more than the limit is enough for its error.
        file.store_paths = paths.take(PATHS_MAX + 1).map(|path| path.to_string()).collect_vec();
    }
    field::read(FIELDS, at, &mut file, errors);
    let Some(path) = at.get("path") else {
        at.error(errors, "must have a path, where the task sees the file");
        return None;
    };
    file.path = normalised(path.text(errors)?).map_err(|why| path.error(errors, why)).ok()?;
    Some(file)
}

fn read_owner(at: &JsonField<'_>, errors: &mut ValidationErrors) -> Option<String> {
    let owner = at.word(errors)?;
    let is_name = |name: &str| {
        (1..=OWNER_BYTES_MAX).contains(&name.len())
            && !name.starts_with('-')
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c))
    };
    if !owner.splitn(2, ':').all(is_name) {
        at.error(
            errors,
            format!("must be USER or USER:GROUP, each at most {OWNER_BYTES_MAX} letters, digits, '_', '.' and '-'"),
        );
    }
    Some(owner)
}

fn read_content(at: &JsonField<'_>, sum: &mut usize, errors: &mut ValidationErrors) -> Option<FileContent> {
    let is_hash = |text: &&str| text.len() == 64 && text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
    let hash = match at.name() {
        "secret" => return read_ref(at, errors).map(FileContent::Secret),
        "template" => return read_template(at, errors).map(FileContent::Template),
        "source" => Err("is read by the client: use `drover apply -f FILE`, or send the content as text or base64".to_owned()),
        "sha256" => {
            let hash = at.value.as_str().filter(is_hash).map(ContentHash::new);
            hash.ok_or_else(|| "must be the hash that the API shows for this file; or replace it by text or source".to_owned())
        }
        name => decode(name, at.value).inspect(|bytes| *sum += bytes.len()).map(|bytes| hash_of(&bytes)),
    };
    hash.map(FileContent::Stored).map_err(|why| at.error(errors, why)).ok()
}

/// The path without `.` and `//`.
pub(crate) fn normalised(text: &str) -> Result<String, String> {
    if text.len() > PATH_BYTES_MAX || text.split('/').any(|name| name.len() > NAME_BYTES_MAX) {
        return Err(format!("must have at most {PATH_BYTES_MAX} bytes, and each name in it at most {NAME_BYTES_MAX}"));
    }
    let names: Vec<&str> = text.split('/').filter(|name| !["", "."].contains(name)).collect_vec();
    let path = format!("{}{}", if text.starts_with('/') { "/" } else { "" }, names.join("/"));
    let why = match () {
        () if text.contains(char::is_control) => "must not contain control characters",
        () if names.contains(&"..") => "must not contain '..'; write the path without it",
        () if matches!(text.rsplit('/').next(), Some("" | ".")) => "must end with the name of the file",
        () if text.starts_with("~/") => "must not start with '~', which only a shell replaces; write the whole path",
        () if ["/proc", "/sys", "/dev"].iter().any(|kernel| is_within(&path, kernel)) => "must not be in /proc, /sys or /dev",
        () => return Ok(path),
    };
    Err(format!("{text:?} {why}"))
}

#[cfg(test)]
mod tests {
    use crate::chronos;
    use crate::files::{FILE_BYTES_MAX, FILES_MAX};
    use crate::secret::reveal;
    use crate::template::options::OptionsView;
    use crate::v2::definition::{AppUpdate, read_applied};
    use drover_core::model::time::Timestamp;
    use serde_json::{Value, json};

    /// Reads the members as a part of an app and of a job. Returns the files as they are shown, or the errors of the job.
    fn check(members: &Value, may_read: bool) -> Result<Value, Vec<String>> {
        let [app, job] =
            [json!({"id": "/a", "cmd": "x"}), json!({"name": "a", "cmd": "x", "schedule": "@daily"})].map(|mut all| {
                all.as_object_mut().unwrap().extend(members.as_object().unwrap().clone());
                all
            });
        let ((apps, of_app), (jobs, errors)) = (read_applied(&[app], |_| None), chronos::read_applied(&[job], Timestamp(0)));
        assert_eq!(of_app.iter().count(), errors.iter().count(), "{of_app:?} and {errors:?}");
        if !errors.is_empty() {
            return Err(errors.iter().map(|(path, why)| format!("{}: {why}", path.trim_start_matches("/jobs/0/"))).collect());
        }
        assert!(matches!(&apps[0], AppUpdate::Definition(app) if app.options.files == jobs[0].job.options.files));
        Ok(reveal(may_read, || json!(OptionsView::of(jobs[0].job.template()))["files"].clone()))
    }

    #[test]
    fn files_are_shown_without_contents_and_can_be_sent_back() {
        let files = json!({"files": [
            {"path": "./conf//b", "base64": "YQo=", "mode": 755},
            {"path": "/run/db", "secret": "/shop/db"},
            {"path": "conf/a", "text": "a\n"},
        ]});
        let shown = |hash: &str| {
            json!([
                {"path": "/run/db", "secret": "/shop/db", "mode": "0400"},
                {"path": "conf/a", "sha256": hash, "mode": "0644"},
                {"path": "conf/b", "sha256": hash, "mode": "0755"},
            ])
        };
        let revealed = shown("87428fc522803d31065e7bce3cf03fe475096631e5e07bbd7a0fde60c4cf25c7");
        assert_eq!(check(&files, true).as_ref(), Ok(&revealed));
        assert_eq!(check(&files, false), Ok(shown("(hidden)")));
        assert_eq!(check(&json!({"files": revealed}), true), Ok(revealed));
    }

    #[test]
    fn all_errors_are_reported_together() {
        let at = |path: &str| json!({"path": path, "text": ""});
        let large = |path: &str, more: usize| json!({"path": path, "text": "x".repeat(FILE_BYTES_MAX + more)});
        let volumes = json!({"volumes": [{"containerPath": "/srv/data/", "hostPath": "/srv", "mode": "RO"}]});
        for (members, expect) in [
            (
                json!({"files": [{"path": "a"}, {"path": "a", "text": "", "secret": "/s"}, {"text": ""}, "a"]}),
                vec![
                    "files: a: is in the list twice",
                    "files/0: must have exactly one",
                    "has text and secret",
                    "files/2: must have a path",
                    "files/3: must be an object",
                ],
            ),
            (
                json!({"files": [{"path": "a", "source": "a"}, {"path": "b", "base64": "?"}, {"path": "c", "sha256": "(hidden)"}, {"path": "d", "text": 1, "mod": 1}]}),
                vec![
                    "0/source: is read by the client",
                    "1/base64: must be base64",
                    "2/sha256: must be the hash",
                    "3/mod: is unknown; did you mean 'mode'",
                    "3/text: must be a string",
                ],
            ),
            (
                json!({"files": [at("../a"), at("/a/"), at(""), at("a\nb"), at("//proc/a"), at("~/a"), at(&"a".repeat(256))]}),
                vec![
                    "'..'",
                    "the name of the file",
                    "the name of the file",
                    "control characters",
                    "/proc",
                    "'~'",
                    "at most 255",
                ],
            ),
            (
                json!({"files": [at("a/b"), at("a.b"), at("a"), at("/a/b")]}),
                vec!["files: a: cannot be a file and also the directory of a/b"],
            ),
            (
                json!({"image": "alpine", "container": volumes, "files": [at("a"), at("/srv"), at("/srv/data/in"), at("/srv/d")]}),
                vec!["/srv: cannot be a file", "/srv: is needed for the volume at /srv/data", "a: must be an absolute path"],
            ),
            (
                json!({"files": [at("/etc/passwd"), at("/a")]}),
                vec!["/a: without an image, must be below", "/etc/passwd of the node"],
            ),
            (json!({"files": [{"path": "a", "text": "", "mode": "4755"}]}), vec!["files/0/mode: must be at most \"0777\""]),
            (json!({"files": [large("a", 1)]}), vec!["files/0/text: has 1048577 bytes, and a file may have 1 MiB"]),
            (json!({"files": [large("a", 0), large("b", 0), {"path": "c", "text": "x"}]}), vec!["may have 2 MiB together"]),
            (json!({"files": vec![at("a"); FILES_MAX + 1]}), vec!["files: must have at most 256 items"]),
        ] {
            let errors = check(&members, true).unwrap_err();
            let is_expected =
                errors.len() == expect.len() && errors.iter().zip(&expect).all(|(error, part)| error.contains(part));
            assert!(is_expected, "{errors:#?} instead of {expect:#?}");
        }
    }
}
