//! How the `writable` files of a definition reach a volume that tasks write too. Each file has three versions: the one that was copied last, the
//! one that the definition wants, and what the volume has. A file that only the definition has changed is copied, and one that only a task has
//! changed stays. If both have changed a file, no file is copied until an operator has chosen a side.

use crate::model::ids::ContentHash;
use crate::model::tasks::file::{FileContent, TaskFile};
use crate::model::tasks::task_options::TaskOptions;
use crate::model::volumes::volume::VolumeRequest;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// These words are in the status text of a container that has started without the changed files, also on a node of 0.2.0.
pub const NOT_COPIED: &str = "files are not copied";

/// A database and its journals count as one file, because a journal of another moment would ruin it.
const JOURNALS: [&str; 4] = ["-wal", "-journal", "-shm", ".wal"];

/// A content with its permission bits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version(pub ContentHash, pub u32);

/// Files by their paths in a volume.
pub type Versions = BTreeMap<String, Version>;

/// The files that both sides have changed, each with the content that the volume has.
pub type Conflicts = BTreeMap<String, Option<ContentHash>>;

/// What a volume has at a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Found {
    /// There is no entry.
    Nothing,
    /// A file without content, which may be a mount point.
    Empty(ContentHash),
    /// Another regular file.
    File(ContentHash),
    /// The paths of what is in the way: the files in a directory, or a file in place of a directory above.
    Files(Vec<String>),
    /// A link, a device, or something that cannot be read.
    Other,
}

/// What a start does with the files of a volume.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// The files that are written or removed, each with the content that it must still have then.
    pub contents: BTreeMap<String, Option<ContentHash>>,
    /// The files that only get their mode.
    pub modes: Vec<String>,
    /// With any of these, it changes nothing.
    pub conflicts: Conflicts,
}

impl Found {
    fn hash(&self) -> Option<&ContentHash> {
        if let Self::Empty(hash) | Self::File(hash) = self { Some(hash) } else { None }
    }
}

/// Where a path of a container is in the volume that it mounts at `mount`.
pub fn path_in(mount: &str, sub_path: Option<&str>, path: &str) -> Option<String> {
    let inner = Path::new(path).strip_prefix(mount).ok()?;
    Some(Path::new(sub_path.unwrap_or_default()).iter().chain(inner).collect::<PathBuf>().to_str()?.to_owned())
}

/// The writable files of a definition that belong into one of its volumes.
pub fn wanted_in(options: &TaskOptions, volume: &VolumeRequest) -> Versions {
    let place = |file: &TaskFile| {
        let FileContent::Stored(hash) = &file.content else { return None };
        let around = options.volumes.iter().filter(|other| Path::new(&file.path).starts_with(&other.path));
        around.max_by_key(|other| other.path.len()).filter(|home| *home == volume)?;
        Some((path_in(&volume.path, volume.sub_path.as_deref(), &file.path)?, Version(hash.clone(), file.mode)))
    };
    options.files.iter().filter(|file| file.is_writable).filter_map(place).collect()
}

/// Compares the three versions. `find` is only asked for the files that the definition has changed, and for their journals.
pub fn compare(copied: &Versions, wanted: &Versions, is_shared: bool, find: &dyn Fn(&str) -> Found) -> Changes {
    let nothing = Versions::new();
    let copied = if is_own(copied, wanted, is_shared) { copied } else { &nothing };
    let hashes = |path: &str| [copied, wanted].map(|all| all.get(path).map(|version| &version.0));
    let is_changed = |path: &str| matches!(hashes(path), [before, after] if before != after);
    let is = |found: &Found, hash: Option<&ContentHash>| match found {
        Found::Empty(own) => hash.is_none_or(|hash| hash == own),
        Found::File(own) => hash == Some(own),
        Found::Nothing => hash.is_none(),
        Found::Files(all) => hash.is_none() && all.iter().all(|it| copied.contains_key(it) != wanted.contains_key(it)),
        Found::Other => false,
    };
    let mut changes = Changes::default();
    let paths: BTreeSet<&String> = copied.keys().chain(wanted.keys()).collect();
    for path in paths.into_iter().filter(|path| copied.get(*path) != wanted.get(*path)) {
        let (found, [before, after]) = (find(path), hashes(path));
        if before == after || (is(&found, after) && (before.is_none() || found.hash() != before)) {
            changes.modes.extend(found.hash().and(after).map(|_| path.clone()));
            continue;
        }
        let database = JOURNALS.iter().find_map(|suffix| path.strip_suffix(suffix)).unwrap_or(path);
        let family = JOURNALS.iter().map(|suffix| format!("{database}{suffix}")).chain([database.to_owned()]);
        let family: Vec<(Found, String)> = family.map(|member| (find(&member), member)).collect();
        let is_of_task = |(found, member): &(Found, String)| match member == path {
            true => !is(found, before),
            false => {
                !matches!(found, Found::Files(_) | Found::Other) && !hashes(member).into_iter().any(|hash| is(found, hash))
            }
        };
        if family.iter().any(is_of_task) {
            let touched = family.iter().filter(|member| is_of_task(member) || is_changed(&member.1));
            changes.conflicts.extend(touched.map(|(found, member)| (member.clone(), found.hash().cloned())));
        } else {
            changes.contents.insert(path.clone(), found.hash().cloned());
        }
    }
    changes
}

/// Ends conflicts by a change of what counts as copied, and returns that; `None` if nothing is chosen for any of them. `keeps`: whether the
/// operator keeps the volume's version of a path, or overwrites it.
///
/// A directory that is kept stays as a whole, because files of two moments can ruin a database.
pub fn resolve(
    copied: &Versions,
    wanted: &Versions,
    is_shared: bool,
    conflicts: &Conflicts,
    keeps: &dyn Fn(&str) -> Option<bool>,
) -> Option<Versions> {
    conflicts.keys().find_map(|path| keeps(path))?;
    let mut resolved = if is_own(copied, wanted, is_shared) { copied.clone() } else { Versions::new() };
    let paths: BTreeSet<String> = resolved.keys().chain(wanted.keys()).chain(conflicts.keys()).cloned().collect();
    for path in paths {
        let version = match (keeps(&path), conflicts.get(&path)) {
            (Some(true), _) => wanted.get(&path).cloned(),
            (Some(false), Some(found)) => found.clone().map(|hash| Version(hash, 0)),
            _ => continue,
        };
        match version {
            Some(version) => resolved.insert(path, version),
            None => resolved.remove(&path),
        };
    }
    Some(resolved)
}

/// Whether the files that were copied last are an earlier version of `wanted`, and not those of another user of the volume.
fn is_own(copied: &Versions, wanted: &Versions, is_shared: bool) -> bool {
    !is_shared || wanted.keys().any(|path| copied.contains_key(path))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `a=1 b=2`.
    fn versions(text: &str) -> Versions {
        let pairs = text.split_whitespace().map(|pair| pair.split_once('=').unwrap());
        pairs.map(|(path, content)| (path.to_owned(), Version(ContentHash::new(content), 0o644))).collect()
    }

    fn changes(copied: &Versions, wanted: &Versions, volume: &str) -> Changes {
        let volume = versions(volume);
        let find = |path: &str| {
            let is_in_the_way = |other: &&String| Path::new(other).starts_with(path) || Path::new(path).starts_with(other);
            match (volume.get(path), volume.keys().filter(is_in_the_way).cloned().collect::<Vec<_>>()) {
                (Some(Version(hash, _)), _) if hash.as_str().is_empty() => Found::Empty(hash.clone()),
                (Some(Version(hash, _)), _) => Found::File(hash.clone()),
                (None, others) if others.is_empty() => Found::Nothing,
                (None, others) => Found::Files(others),
            }
        };
        compare(copied, wanted, false, &find)
    }

    fn names(paths: &Conflicts) -> String {
        paths.keys().cloned().collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_file_follows_the_definition_unless_a_task_has_changed_that_file() {
        for (copied, wanted, volume, written, conflicts) in [
            ("a=1", "a=2", "a=1 cache=x", "a", ""),
            ("a=1 b=1", "a=2 b=1", "a=1 b=x", "a", ""),
            ("a=1 b=1", "a=2 b=1", "a=1", "a", ""),
            ("a=1 b=1 e=", "a=1 c=1", "a=1 b=1 e=", "b c e", ""),
            ("a=1 b=1", "a=2", "a=2", "", ""),
            ("", "a=1", "a=", "a", ""),
            ("a/b=1", "a=1", "a/b=1", "a a/b", ""),
            ("a=1", "a/b=1", "a=1", "a a/b", ""),
            ("a/b=1", "a=1", "a=1", "", ""),
            ("a=1", "a=2", "a=x", "", "a"),
            ("a=1", "a=2", "a=", "", "a"),
            ("a=1", "a=2", "", "", "a"),
            ("a=1 b=1", "a=1", "a=1 b=x", "", "b"),
            ("", "a=1", "a=x", "", "a"),
            ("a/b=1", "a=1", "a/b=1 a/c=x", "a/b", "a"),
            ("db=1", "db=2", "db=1 db-wal=x", "", "db db-wal"),
            ("db=1", "db=1 db-wal=2", "db=x", "", "db db-wal"),
            ("db=1", "db=2 db-wal=2", "db=2", "db-wal", ""),
        ] {
            let found = changes(&versions(copied), &versions(wanted), volume);
            assert_eq!([names(&found.contents), names(&found.conflicts)], [written, conflicts], "{copied}; {wanted}; {volume}");
        }
    }

    #[test]
    fn a_choice_leaves_the_files_of_other_users_of_the_volume_alone() {
        let (wanted, conflicts) = (versions("a=1"), Conflicts::from([("a".to_owned(), Some(ContentHash::new("x")))]));
        assert_eq!(resolve(&versions("b=1"), &wanted, true, &conflicts, &|_| Some(true)), Some(wanted));
    }

    #[test]
    fn either_side_can_be_chosen() {
        for (before, wanted, volume, overwritten) in [
            ("a=1", "a=2", "a=x", "a"),
            ("a=1", "a=2", "", "a"),
            ("a=1 b=1", "a=1", "a=1 b=x", "b"),
            ("db=1", "db=2", "db=1 db-wal=x", "db db-wal"),
            ("CURRENT=1 5.ldb=1", "CURRENT=2 9.ldb=1", "CURRENT=x 5.ldb=1 7.ldb=x", "5.ldb 9.ldb CURRENT"),
        ] {
            for keeps_volume in [true, false] {
                let (copied, wanted) = (versions(before), versions(wanted));
                let conflicts = changes(&copied, &wanted, volume).conflicts;
                assert_eq!(resolve(&copied, &wanted, false, &conflicts, &|_| None), None);
                let copied = resolve(&copied, &wanted, false, &conflicts, &|_| Some(keeps_volume)).unwrap();
                let after = changes(&copied, &wanted, volume);
                assert_eq!(
                    [names(&after.contents), names(&after.conflicts)],
                    [if keeps_volume { "" } else { overwritten }, ""]
                );
            }
        }
    }
}
