//! The contents and modes of files, as definitions write them.
//!
//! A definition that has been read only has the hashes of its files, so that responses and events stay small. [`Given`] has the
//! contents that came with the request. A client may also send a hash back, but only for the app or job that already has the content:
//! otherwise a hash would be enough to read the file of another group.

use crate::read::Dialect;
use crate::validation::ValidationErrors;
use data_encoding::{BASE64, HEXLOWER};
use drover_core::model::apps::app::App;
use drover_core::model::ids::ContentHash;
use drover_core::model::jobs::job::Job;
use drover_core::model::tasks::file::{Content, Contents, FileContent, TaskFile};
pub use drover_core::model::tasks::file::{FILE_BYTES_MAX, FILES_BYTES_MAX, FILES_MAX};
use drover_core::model::tasks::task_options::TaskOptions;
pub use drover_core::model::volumes::writable_files::NOT_COPIED;
use drover_core::state::{ClusterState, Command};
use itertools::Itertools;
use serde_json::Value;
use std::borrow::Cow;
use std::collections::BTreeSet;

/// The mode of a file that sets none, unless it is a secret.
pub const MODE_DEFAULT: u32 = 0o644;

/// The contents in the definitions of a request.
#[derive(Debug, Clone, Default)]
pub struct Given(Contents);

impl Given {
    /// Collects the valid contents. The reader of definitions reports the others.
    pub fn in_definitions<'a>(definitions: impl IntoIterator<Item = &'a Value>) -> Self {
        let lists = definitions.into_iter().filter_map(|definition| definition["files"].as_array());
        let mut given = Contents::new();
        for file in lists.filter(|files| files.len() <= FILES_MAX).flatten() {
            if given.is_empty() {
                // The reader takes an invalid content for an empty one, which must not cause a second error.
                given.insert(hash_of(b""), Content::new(Vec::new()));
            }
            if let Some(bytes) = ["text", "base64"].into_iter().find_map(|name| decode(name, &file[name]).ok()) {
                given.insert(hash_of(&bytes), Content::new(&*bytes));
            }
        }
        Self(given)
    }

    /// The command with the contents that the state lacks for it.
    pub fn add_to(&self, command: Command, state: &ClusterState) -> Command {
        state.with_contents(command, &self.0)
    }

    /// Checks that each content of an app is given, or that a kept version of the app has it. `path` is that of the app in the request.
    pub fn check_app(&self, app: &App, state: &ClusterState, path: &str, errors: &mut ValidationErrors) {
        let versions = state.apps.get(&app.id).into_iter().flat_map(|record| record.versions.values().rev());
        self.check(&app.options, &mut versions.map(|version| &version.options), state, Dialect::Marathon, path, errors);
    }

    /// As [`Given::check_app`]. A job has only its current definition.
    pub fn check_job(&self, job: &Job, state: &ClusterState, path: &str, errors: &mut ValidationErrors) {
        let mut current = state.jobs.get(&job.name).into_iter().map(|entry| &*entry.job.options);
        self.check(&job.options, &mut current, state, Dialect::Chronos, path, errors);
    }

    fn check(
        &self,
        options: &TaskOptions,
        earlier: &mut dyn Iterator<Item = &TaskOptions>,
        state: &ClusterState,
        dialect: Dialect,
        path: &str,
        errors: &mut ValidationErrors,
    ) {
        let mut unknown = options.contents().filter(|hash| !self.0.contains_key(*hash)).collect::<BTreeSet<_>>();
        if unknown.is_empty() {
            return;
        }
        let path = format!("{path}/files");
        for hash in earlier.flat_map(TaskOptions::contents) {
            if unknown.remove(hash) && unknown.is_empty() {
                break;
            }
        }
        let mut sum = 0;
        for TaskFile { path: file, content, .. } in &options.files {
            let FileContent::Stored(hash) = content else { continue };
            if unknown.contains(hash) {
                let kind =
                    if dialect == Dialect::Marathon { "no kept version of this app has" } else { "this job does not have" };
                errors
                    .push(&path, format!("{file}: {kind} a file with this sha256; give the content as text, base64 or source"));
            } else {
                sum += self.0.get(hash).or_else(|| state.contents.get(hash)).map_or(0, |content| content.bytes().len());
            }
        }
        check_sum(sum).unwrap_or_else(|why| errors.push(&path, why));
    }
}

/// The SHA-256 of a content.
pub fn hash_of(bytes: &[u8]) -> ContentHash {
    ContentHash::new(HEXLOWER.encode(ring::digest::digest(&ring::digest::SHA256, bytes).as_ref()))
}

/// What a volume keeps of the files that were copied into it, from their paths, contents and modes: a digest of the contents, and one of the
/// modes. Volumes of 0.2.0 have it, so it must not change.
pub fn mark_of<'a>(files: impl Iterator<Item = (&'a str, &'a [u8], u32)>) -> String {
    let (mut contents, mut modes) = (Vec::new(), Vec::new());
    for (path, bytes, mode) in files.sorted_by_key(|(path, ..)| std::path::Path::new(*path)) {
        let mode = mode.to_string();
        modes.extend(format!("{path}\0{}\0{mode}", mode.len()).bytes());
        // Empty files may be mount points.
        if !bytes.is_empty() {
            contents.extend(format!("{path}\0{}\0", bytes.len()).bytes().chain(bytes.iter().copied()));
        }
    }
    format!("{}{}", hash_of(&contents), hash_of(&modes))
}

/// The content as text, unless it is binary.
pub fn as_text(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes).ok().filter(|text| !text.contains('\0'))
}

/// The name and the value of the member that has a content in a definition: `text` or `base64`.
pub fn encode(bytes: &[u8]) -> (&'static str, String) {
    as_text(bytes).map_or_else(|| ("base64", BASE64.encode(bytes)), |text| ("text", text.to_owned()))
}

/// The content in the member `text` or `base64`.
pub(crate) fn decode<'a>(name: &str, value: &'a Value) -> Result<Cow<'a, [u8]>, String> {
    let text = value.as_str().ok_or("must be a string")?;
    if name == "text" {
        return check_size(text.len() as u64).map(|()| Cow::Borrowed(text.as_bytes()));
    }
    // Programs break base64 into lines.
    let letters: Vec<u8> = text.bytes().filter(|byte| !byte.is_ascii_whitespace()).collect_vec();
    let bytes = BASE64.decode(&letters).map_err(|error| format!("must be base64 with padding: {error}"))?;
    check_size(bytes.len() as u64).map(|()| Cow::Owned(bytes))
}

/// Checks the size of one file.
///
/// # Errors
/// The message, with its remedy.
pub fn check_size(bytes: u64) -> Result<(), String> {
    if bytes > FILE_BYTES_MAX as u64 {
        return Err(format!("has {bytes} bytes, and a file may have {} MiB; {LARGE_REMEDY}", FILE_BYTES_MAX >> 20));
    }
    Ok(())
}

/// Checks the size of all files of a definition.
///
/// # Errors
/// The message, with its remedy.
pub fn check_sum(bytes: usize) -> Result<(), String> {
    if bytes > FILES_BYTES_MAX {
        return Err(format!("the files of an app or job may have {} MiB together; {LARGE_REMEDY}", FILES_BYTES_MAX >> 20));
    }
    Ok(())
}

const LARGE_REMEDY: &str = "put large files into an image, the Nix store or a volume";

/// Reads a mode. With `0` or `0o` in front it is octal. Other digits can be octal (644) or the number itself, which JSON needs (420):
/// the reading counts in which the owner may read, the group may do no more than the owner, and others no more than the group.
///
/// # Errors
/// The message, with its remedy.
pub fn mode_of(value: &Value) -> Result<u32, String> {
    let text = match value.as_f64() {
        Some(number) => number.to_string(),
        None => value.as_str().unwrap_or_default().trim().to_owned(),
    };
    let digits = text.strip_prefix("0o").unwrap_or(&text);
    let invalid = || "must be permissions in octal, such as \"0644\" or \"0755\"".to_owned();
    if !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return Err(invalid());
    }
    let octal = u32::from_str_radix(digits, 8).ok();
    if octal.is_some_and(|mode| (0o1000..=0o7777).contains(&mode)) {
        return Err("must be at most \"0777\": a file cannot be setuid, setgid or sticky".to_owned());
    }
    let octal = octal.filter(|mode| *mode <= 0o777);
    if text.starts_with('0') {
        return octal.ok_or_else(invalid);
    }
    let is_usual = |mode: &u32| {
        let [owner, group, others] = [mode >> 6, (mode >> 3) & 7, mode & 7];
        let only_writes = [group, others].iter().any(|bits| bits & 6 == 2);
        (4..=7).contains(&owner) && group & !owner == 0 && others & !group == 0 && !only_writes
    };
    match (octal.filter(is_usual), digits.parse().ok().filter(is_usual)) {
        (Some(octal), Some(number)) if value.is_number() => {
            Err(format!("is ambiguous; write \"{octal:04o}\" or \"{number:04o}\""))
        }
        (Some(mode), _) | (None, Some(mode)) => Ok(mode),
        (None, None) => Err(octal.map_or_else(invalid, |octal| format!("is unusual; if you mean it, write \"{octal:04o}\""))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn modes_are_read_as_people_write_them() {
        for (mode, forms) in [
            (0o644, json!(["0644", "644", "0o644", " 644 ", "00644", 644, 420, 420.0, "420"])),
            (0o755, json!(["0755", 755, 493])),
            (0o600, json!([600, 384])),
            (0o400, json!([400, 256, "400"])),
            (0o440, json!([440, 288])),
            (0o444, json!([444, 292])),
            (0o500, json!(["500", 320])),
            (0o604, json!(["0604"])),
        ] {
            forms.as_array().unwrap().iter().for_each(|form| assert_eq!(mode_of(form), Ok(mode), "{form}"));
        }
        for (part, forms) in [
            ("setuid", json!(["4755", "02755", "0o1777", 4755, 2541])),
            ("ambiguous; write \"0500\" or \"0764\"", json!([500])),
            ("if you mean it", json!([604, "44"])),
            ("in octal", json!(["", "0o", "rw-r--r--", "u+x", "0648", "+644", -1, 6.5, true, [], "77777777777777"])),
        ] {
            for form in forms.as_array().unwrap() {
                assert!(mode_of(form).is_err_and(|why| why.contains(part)), "{form}: {:?}", mode_of(form));
            }
        }
        (0..=0o777).for_each(|mode| assert_eq!(mode_of(&json!(format!("{mode:04o}"))), Ok(mode)));
    }

    #[test]
    fn every_content_survives_its_encoding() {
        for (bytes, member) in [(&b""[..], "text"), (b"a\r\n\xc3\xbc", "text"), (b"a\0", "base64"), (b"\xff", "base64")] {
            let (name, value) = encode(bytes);
            assert_eq!((name, &*decode(name, &json!(value)).unwrap()), (member, bytes));
        }
        assert_eq!(&*decode("base64", &json!("YW\nI=\n")).unwrap(), b"ab");
        assert_eq!(hash_of(b"a\n").as_str(), "87428fc522803d31065e7bce3cf03fe475096631e5e07bbd7a0fde60c4cf25c7");
    }
}
