//! Replaces `source` in the `files` of a definition by the contents of that file or directory. Symbolic links are followed, because trees
//! in the Nix store consist of them.

use drover_api::files::{self, FILE_BYTES_MAX, FILES_MAX, MODE_DEFAULT};
use serde_json::Value;
use std::fs::{File, Metadata};
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use walkdir::WalkDir;

/// Most files and directories that are visited below one source.
const ENTRIES_MAX: usize = 16 * FILES_MAX;

/// Definitions in it can come from a remote flake, and must not read the files of the user.
pub(super) const NIX_STORE: &str = "/nix/store";

/// The sources that definitions name: each with the file of its definition, both as real paths.
#[derive(Debug, Clone, Default)]
pub(super) struct NamedSources(Vec<(PathBuf, PathBuf)>);

impl NamedSources {
    /// Adds the sources of a definition in the file `origin`.
    pub(super) fn add(&mut self, definition: &Value, origin: &Path) {
        let sources = definition["files"].as_array().into_iter().flatten().filter_map(|file| file["source"].as_str());
        let real = |source| Some((beside(origin, source).canonicalize().ok()?, origin.canonicalize().ok()?));
        self.0.extend(sources.filter_map(real));
    }

    /// Whether it is a source, or a part of one. A source that contains its own definition says nothing about other files.
    pub(super) fn contains(&self, path: &Path) -> bool {
        let Some(path) = (!self.0.is_empty()).then(|| path.canonicalize().ok()).flatten() else { return false };
        self.0.iter().any(|(source, origin)| path.starts_with(source) && !origin.starts_with(source))
    }
}

/// Reads the sources of a definition in the file `origin`; `None`: it is in a pipe. Returns all errors. An entry keeps its index, for
/// the errors of the masters: further files of a directory are added at the end.
pub(super) fn replace(definition: &mut Value, origin: Option<&Path>) -> Vec<String> {
    // As in the errors of the masters.
    let is_app = definition.get("id").is_some();
    let item = |index: usize| if is_app { format!("files({index})") } else { format!("files/{index}") };
    let mounts = ["files", "volumes"].iter().filter_map(|list| definition[list].as_array()).flatten();
    let mounts: Vec<(PathBuf, bool)> = mounts.map(|mount| (path_of(mount).to_owned(), mount["writable"] == true)).collect();
    let Some(entries) = definition.get_mut("files").and_then(Value::as_array_mut) else { return Vec::new() };
    if entries.len() > FILES_MAX {
        return Vec::new();
    }
    let (mut errors, mut more, mut totals) = (Vec::new(), Vec::new(), Totals { files: entries.len(), bytes: 0 });
    let mut hidden = Vec::new();
    for (index, entry) in entries.iter_mut().enumerate() {
        // The reader of definitions reports an entry with two contents.
        let has_another = ["text", "base64", "secret", "template", "sha256"].iter().any(|name| !entry[name].is_null());
        if entry["source"].is_null() || has_another {
            continue;
        }
        let source = entry["source"].take();
        let mut read = read_source(entry, &source, origin, &mut totals).unwrap_or_else(|found| {
            errors.extend(found.iter().map(|why| format!("{}/{why}", item(index))));
            // So that the rest of the definition can be checked.
            let path = entry["path"].as_str().map_or(entry["path"].clone(), |path| path.trim_end_matches('/').into());
            vec![serde_json::json!({ "path": path, "text": "" })]
        });
        // As in Docker, an inner mount hides what an outer one has there.
        let (outer, is_writable) = (path_of(entry), entry["writable"] == true);
        let inner =
            mounts.iter().filter(|(path, writable)| (is_writable || *writable) && path != outer && path.starts_with(outer));
        read.retain(|file| !inner.clone().any(|(path, _)| path_of(file).starts_with(path)));
        if read.is_empty() {
            hidden.push(index);
            continue;
        }
        *entry = read.remove(0);
        more.extend(read);
    }
    hidden.into_iter().rev().for_each(|index| _ = entries.remove(index));
    entries.extend(more);
    errors
}

fn path_of(entry: &Value) -> &Path {
    Path::new(entry["path"].as_str().unwrap_or_default())
}

/// What a definition has so far.
struct Totals {
    files: usize,
    bytes: usize,
}

/// The entries for one source, at least one; or its errors, which start with the name of a member.
fn read_source(entry: &Value, source: &Value, origin: Option<&Path>, totals: &mut Totals) -> Result<Vec<Value>, Vec<String>> {
    let fail = |why: &str| vec![format!("source: {why}")];
    let source =
        source.as_str().filter(|source| !source.is_empty()).ok_or_else(|| fail("must be the path of a file or directory"))?;
    let origin =
        origin.ok_or_else(|| fail("needs a definition in a file: save the definition and use -f FILE, or use text"))?;
    let root = beside(origin, source);
    let mode = entry.get("mode").filter(|mode| !mode.is_null()).map(files::mode_of).transpose();
    let mut errors: Vec<String> = Vec::new();
    let mode = mode.map_err(|why| errors.push(format!("mode: {why}"))).unwrap_or_default();
    let mut entries = Vec::new();
    for (path, metadata) in list(&root, totals, &mut errors) {
        let bytes = match read_file(&path, &metadata, origin.starts_with(NIX_STORE)) {
            Ok(bytes) => bytes,
            Err(why) => {
                errors.push(format!("source: {}: {why}", path.display()));
                continue;
            }
        };
        totals.bytes += bytes.len();
        if let Err(why) = files::check_sum(totals.bytes) {
            errors.push(format!("source: {}: {why}", root.display()));
            break;
        }
        let (mut entry, (member, content)) = (entry.clone(), files::encode(&bytes));
        entry[member] = content.into();
        let inner = path.strip_prefix(&root).ok().and_then(Path::to_str).filter(|_| path != root);
        if let (Some(inner), Some(directory)) = (inner, entry["path"].as_str().filter(|directory| !directory.is_empty())) {
            entry["path"] = format!("{}/{inner}", directory.trim_end_matches('/')).into();
        }
        // The mode of a single file is exact. In a directory, whoever may read an executable file may run it.
        let is_executable = metadata.permissions().mode() & 0o100 != 0 && (mode.is_none() || inner.is_some());
        let mode = mode.unwrap_or(MODE_DEFAULT);
        entry["mode"] = format!("{:04o}", if is_executable { mode | ((mode & 0o444) >> 2) } else { mode }).into();
        entry.as_object_mut().into_iter().for_each(|members| _ = members.remove("source"));
        entries.push(entry);
    }
    match (errors.is_empty(), entries.is_empty()) {
        (true, false) => Ok(entries),
        (true, true) => Err(fail(&format!("{} contains no file; add one, or remove the entry", root.display()))),
        (false, _) => Err(errors),
    }
}

/// What is at or below `root` and is not a directory, sorted. Nothing if that is too much.
fn list(root: &Path, totals: &mut Totals, errors: &mut Vec<String>) -> Vec<(PathBuf, Metadata)> {
    let mut found = Vec::new();
    let walk = WalkDir::new(root).follow_links(true).into_iter().filter_entry(|entry| entry.file_name() != ".git");
    for (visited, entry) in walk.enumerate() {
        match entry.and_then(|entry| Ok((entry.metadata()?, entry.into_path()))) {
            Ok((metadata, _)) if metadata.is_dir() => {}
            Ok((metadata, path)) => found.push((path, metadata)),
            Err(error) => {
                let why = error.io_error().map_or("it is a link to a directory above it".to_owned(), ToString::to_string);
                errors.push(format!("source: {}: {why}", error.path().unwrap_or(root).display()));
            }
        }
        // The entry of the source is counted already.
        if totals.files + found.len() > FILES_MAX + 1 || visited >= ENTRIES_MAX {
            let limit = format!("an app or job may have {FILES_MAX} files; put large trees into an image or the Nix store");
            errors.push(format!("source: {} has too many entries: {limit}", root.display()));
            return Vec::new();
        }
    }
    totals.files += found.len().saturating_sub(1);
    found.sort_by(|(a, _), (b, _)| a.cmp(b));
    found
}

fn read_file(path: &Path, metadata: &Metadata, must_be_in_store: bool) -> Result<Vec<u8>, String> {
    if !metadata.is_file() {
        return Err("is a device, a pipe or a socket; only files and directories can be sources".to_owned());
    }
    if path.to_str().is_none() {
        return Err("has a name that is not UTF-8; rename it".to_owned());
    }
    if must_be_in_store && !path.canonicalize().is_ok_and(|real| real.starts_with(NIX_STORE)) {
        return Err(
            "is outside the Nix store, and its definition is inside; write it as a path of Nix, without quotes".to_owned()
        );
    }
    files::check_size(metadata.len())?;
    // Files in /proc have no size.
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes))
        .map_err(|error| error.to_string())?;
    files::check_size(bytes.len() as u64).map(|()| bytes)
}

fn beside(origin: &Path, source: &str) -> PathBuf {
    origin.parent().unwrap_or(origin).join(source)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;
    use std::os::unix::fs::symlink;

    /// A directory with sources of all kinds.
    fn sources() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        let at = |name: &str| dir.path().join(name);
        for name in ["conf/bin", "conf/.git", "empty/inner", "loop", "odd", "many", "sum"] {
            std::fs::create_dir_all(at(name)).unwrap();
        }
        let files: [(&str, &[u8]); 4] =
            [("a.ini", b"a\r\n"), ("conf/.b", b"\xff"), ("conf/bin/run", b"#!"), ("conf/.git/HEAD", b"")];
        files.iter().for_each(|(name, bytes)| std::fs::write(at(name), bytes).unwrap());
        std::fs::set_permissions(at("conf/bin/run"), std::fs::Permissions::from_mode(0o500)).unwrap();
        for (target, link) in
            [("../a.ini", "conf/link"), (".", "loop/self"), ("nothing", "odd/dangling"), ("/dev/zero", "odd/zero")]
        {
            symlink(target, at(link)).unwrap();
        }
        (0..=FILES_MAX).for_each(|number| std::fs::write(at(&format!("many/{number}")), "").unwrap());
        for (name, bytes) in [("odd/huge", 1 << 40), ("sum/1", 1 << 20), ("sum/2", 1 << 20), ("sum/3", 1)] {
            File::create(at(name)).unwrap().set_len(bytes).unwrap();
        }
        dir
    }

    fn check(origin: Option<&Path>, files: &Value) -> Result<Value, String> {
        let mut definition = json!({ "files": files });
        let errors = replace(&mut definition, origin);
        if errors.is_empty() { Ok(definition["files"].take()) } else { Err(errors.join("\n")) }
    }

    #[test]
    fn a_directory_keeps_its_tree_and_the_executable_bit() {
        let dir = sources();
        let files = json!([
            {"path": "/etc/shop/", "source": "conf", "mode": "0640"},
            {"path": "run", "source": "conf/bin/run"},
            {"path": "data", "source": dir.path().join("conf/bin/run"), "mode": 600},
            {"path": "both", "source": "a.ini", "text": ""},
        ]);
        let expect = json!([
            {"path": "/etc/shop/.b", "base64": "/w==", "mode": "0640"},
            {"path": "run", "text": "#!", "mode": "0755"},
            {"path": "data", "text": "#!", "mode": "0600"},
            {"path": "both", "source": "a.ini", "text": ""},
            {"path": "/etc/shop/bin/run", "text": "#!", "mode": "0750"},
            {"path": "/etc/shop/link", "text": "a\r\n", "mode": "0640"},
        ]);
        assert_eq!(check(Some(&dir.path().join("shop.toml")), &files), Ok(expect));
    }

    #[test]
    fn what_cannot_be_sent_is_an_error() {
        let dir = sources();
        let origin = dir.path().join("shop.toml");
        let in_store = Path::new("/nix/store/a-apps.json");
        for (origin, source, parts) in [
            (Some(&*origin), json!("missing"), vec!["files/0/source: ", "missing: No such file"]),
            (Some(&*origin), json!(7), vec!["must be the path"]),
            (Some(&*origin), json!("empty"), vec!["contains no file"]),
            (Some(&*origin), json!("loop"), vec!["self: it is a link to a directory above it"]),
            (
                Some(&*origin),
                json!("odd"),
                vec!["dangling: No such file", "zero: is a device", "huge: has 1099511627776 bytes"],
            ),
            (Some(&*origin), json!("many"), vec!["may have 256 files"]),
            (Some(&*origin), json!("sum"), vec!["2 MiB together"]),
            (None, json!("a.ini"), vec!["use -f FILE"]),
            (Some(in_store), json!(dir.path().join("a.ini")), vec!["is outside the Nix store"]),
        ] {
            let errors = check(origin, &json!([{"path": "a", "source": source}])).unwrap_err();
            assert!(parts.iter().all(|part| errors.contains(part)), "{source}: {errors}");
        }
        std::fs::remove_file(dir.path().join("many/0")).unwrap();
        let most = check(Some(&origin), &json!([{"path": "a", "source": "many"}])).unwrap();
        assert_eq!(most.as_array().unwrap().len(), FILES_MAX);
    }
}
